"""Parses and writes XML while keeping its namespace prefixes.

ElementTree's own parser renames them and drops unused declarations. Excel then refuses the file, because
attributes such as `mc:Ignorable` name prefixes. Here a tag is its local name, declarations are ordinary
attributes, and a new element is in the namespace of its parent.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from typing import IO, Final, NoReturn
from xml.etree.ElementTree import Element, TreeBuilder
from xml.parsers import expat

from penncloud.services.sheets.protocol import Refused

DECLARATION: Final = '<?xml version="1.0" encoding="UTF-8" standalone="yes"?>\n'
# Attributes that no file can have: an element's prefix if its parent has another, and finished content.
_PREFIX: Final = " prefix"
CONTENT: Final = " content"
_CHUNK_BYTES: Final = 65_536
_ENCODED: Final = re.compile("_x([0-9A-Fa-f]{4})_")
_TO_ENCODE: Final = re.compile("[\0-\x08\x0b-\x1f\ufffe\uffff]|_(?=x[0-9A-Fa-f]{4})")


def parse(
    stream: IO[bytes], long_list: str = "", take: Callable[[Element], None] = lambda _: None
) -> Element:
    """Parse XML, and return the root element.

    To save memory, `take` gets the children of `long_list`, which stays empty.
    """
    builder, parser = TreeBuilder(), expat.ParserCreate()
    document = builder.start("", {})
    parser.buffer_text = True
    parser.StartElementHandler, parser.EndElementHandler = builder.start, builder.end
    parser.CharacterDataHandler, parser.StartDoctypeDeclHandler = builder.data, _refuse
    parent, is_done = None, False
    while not is_done:
        chunk = stream.read(_CHUNK_BYTES)
        is_done = not chunk
        parser.Parse(chunk, is_done)
        if long_list and parent is None:
            parent = next(
                (x for x in document.iter() if x.tag.rpartition(":")[2] == long_list), None
            )
        if parent is not None:
            complete, prefix = parent[: None if is_done else -1], parent.tag.removesuffix(long_list)
            del parent[: len(complete)]
            for each in complete:
                if prefix:
                    _remove_prefixes(each, prefix)
                take(each)
    _remove_prefixes(document[0], "")
    return document[0]


def _refuse(*_: object) -> NoReturn:
    raise Refused("damaged")  # Packages have no DTD, whose entities could be huge.


def _remove_prefixes(element: Element, inherited: str) -> None:
    prefix, colon, element.tag = element.tag.rpartition(":")
    if prefix + colon != inherited:
        element.set(_PREFIX, prefix + colon)
    for each in element:
        _remove_prefixes(each, prefix + colon)


def prefix_of(element: Element) -> dict[str, str]:
    """Return the attributes that put a new sibling of an element into the same namespace."""
    return {_PREFIX: element.attrib[_PREFIX]} if _PREFIX in element.attrib else {}


def serialize(element: Element, prefix: str = "") -> str:
    prefix = element.get(_PREFIX, prefix)
    content = element.get(CONTENT)
    if content is None:
        content = escape(element.text or "") + "".join(
            serialize(x, prefix) + escape(x.tail or "") for x in element
        )
    elif prefix:
        content = re.sub(r"(</?)(?=\w+[ />])", rf"\g<1>{prefix}", content)
    start = f"<{prefix}{element.tag}{attributes(element.attrib)}"
    return f"{start}>{content}</{prefix}{element.tag}>" if content else f"{start}/>"


def attributes(values: Mapping[str, str]) -> str:
    def quoted(value: str) -> str:
        return escape(value).replace('"', "&quot;").replace("\n", "&#10;").replace("\t", "&#9;")

    return "".join(f' {name}="{quoted(value)}"' for name, value in values.items() if name[0] != " ")


def escape(text: str) -> str:
    return (
        text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;").replace("\r", "&#13;")
    )


def encode_text(text: str) -> str:
    """Write the characters that XML lacks as `_x0001_` (ECMA-376 part 1, 22.9.2.19)."""
    return _TO_ENCODE.sub(lambda match: f"_x{ord(match[0]):04X}_", text)


def decode_text(text: str) -> str:
    if "_x" not in text:
        return text
    text = _ENCODED.sub(lambda match: chr(int(match[1], 16)), text)
    return text.encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def is_true(value: str | None) -> bool:
    return value in ("1", "true")


def number(value: str | None, default: float = 0) -> float:
    return (
        float(value) if value and re.fullmatch(r"-?\d{1,12}(\.\d*)?([eE]-\d+)?", value) else default
    )


def integer(value: str | None, default: int = 0) -> int:
    return int(number(value, default))


def attribute(parent: Element, path: str, name: str, default: str = "") -> str:
    found = parent.find(path)
    return default if found is None else found.get(name, default)


def relationship_id(element: Element) -> str:
    return next((value for name, value in element.items() if name.endswith(":id")), "")


def child(parent: Element, tag: str, order: Sequence[str] = ()) -> Element:
    """Return an element's child with a tag, adding it if needed in the schema's `order`, as Excel insists."""
    found = parent.find(tag)
    if found is None:
        found, earlier = Element(tag), order[: order.index(tag)] if order else ()
        parent.insert(
            max((at for at, x in enumerate(parent, 1) if x.tag in earlier), default=0), found
        )
    return found


def remove(parent: Element, *tags: str) -> None:
    parent[:] = [each for each in parent if each.tag not in tags]


def recount(parent: Element, items: Element) -> None:
    """Update the `count` attribute of a list element, or remove an empty list, which the schema forbids."""
    if not len(items):
        parent.remove(items)
    elif "count" in items.attrib:
        items.set("count", str(len(items)))
