"""Repeats the body of a Word file for each row of a table. This runs only in `previews.render_child`.

Each letter is a section, which begins a page and numbers its pages and lists from the start. Headers and
footers with fields get a copy for each letter. The section numbers are those of ECMA-376 part 1.

The XML is changed once, with *marks* wherever the letters differ. Each letter then only replaces the marks.
`minidom` keeps the prefixes of namespaces, on which Word depends.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from html import escape
from io import BytesIO
from typing import Final, cast
from xml.dom import expatbuilder
from xml.dom.minidom import Document, Element, Text
from zipfile import ZIP_DEFLATED, ZipFile

import msgspec

from penncloud.services.formats.merge_fields import BrokenField, field_key, fill_runs, plain_value
from penncloud.services.word.letter_protocol import LettersRequest, LettersResponse
from penncloud.services.word.package import CONTENT_TYPES, Package, relationships_part
from penncloud.services.word.protocol import Refused

_OPEN, _CLOSE = "\ufdd0", "\ufdd1"  # Unicode reserves these for the internal use of programs.
_MARK: Final = re.compile(f"{_OPEN}([0-9]+){_CLOSE}")
# These must be unique in a document, or would replace a field's value. A printout does not show them.
_REMOVED: Final = (
    "bookmarkStart",
    "bookmarkEnd",
    "commentRangeStart",
    "commentRangeEnd",
    "commentReference",
    "dataBinding",
)
_BEFORE_PAGE_NUMBERS: Final = frozenset(
    {"headerReference", "footerReference", "footnotePr", "endnotePr", "type"}
    | {"pgSz", "pgMar", "paperSrc", "pgBorders", "lnNumType"}
)
_BEFORE_NUMBERING: Final = frozenset(
    {"pStyle", "keepNext", "keepLines", "pageBreakBefore", "framePr", "widowControl"}
)


def answer(message: bytes) -> bytes:
    """Handle an encoded request, and return the encoded response."""
    line, _, content = message.partition(b"\n")
    file = b""
    try:
        letters = _Letters(Package(content), msgspec.json.decode(line, type=LettersRequest))
        if letters.has_notes:
            response = LettersResponse(has_notes=True)
        else:
            file = letters.write()
            response = LettersResponse(sorted(letters.fields))
    except BrokenField as error:
        response = LettersResponse(broken=error.args[0])
    except Refused as error:
        response = LettersResponse(problem=error.problem)
    except MemoryError:
        raise
    except Exception:  # noqa: BLE001 - libraries raise anything for damaged files
        response = LettersResponse(problem="damaged")
    return msgspec.json.encode(response) + b"\n" + file


class _Letters:
    def __init__(self, package: Package, request: LettersRequest) -> None:
        self.fields: set[str] = set()
        self._package, self._rows = package, request.rows
        self._columns = {field_key(each): at for at, each in enumerate(request.headings)}
        self._marks: list[
            Callable[[int], str]
        ] = []  # Each returns its XML for the index of a letter.
        self._documents: dict[str, Document] = {}  # the parts that are written again
        self._added: dict[str, str | bytes] = {}
        self._root = self._open(package.main)
        self._namespace = self._root.namespaceURI or ""
        [self._body] = _children(self._root, "body")

    @property
    def has_notes(self) -> bool:
        return any(self._all(self._body, x) for x in ("footnoteReference", "endnoteReference"))

    def write(self) -> bytes:
        self._mark_fields(self._body)
        self._make_repeatable(self._body)
        self._restart_lists()
        last_section = self._prepare_sections()
        self._copy_headers(last_section)
        last_letter = self._contents() + last_section.toxml()
        self._end_with(last_section)
        letter, count = self._contents(), len(self._rows)
        body = "".join(
            self._filled(letter if x < count - 1 else last_letter, x) for x in range(count)
        )
        self._body.childNodes.clear()
        self._body.appendChild(_text(_OPEN + _CLOSE))
        result = BytesIO()
        with ZipFile(result, "w", ZIP_DEFLATED) as archive:
            for part, entry in self._package.parts.items():
                content: str | bytes = self._package.read(part)
                if part in self._documents:
                    content = self._documents[part].toxml().replace(_OPEN + _CLOSE, body, 1)
                archive.writestr(entry.filename, content)
            for name, content in self._added.items():
                archive.writestr(name, content)
        return result.getvalue()

    def _open(self, part: str) -> Element:
        """Return the root of a part that is going to change."""
        if part not in self._documents:
            self._documents[part] = self._parse(part)
        return cast("Element", self._documents[part].documentElement)

    def _parse(self, part: str) -> Document:
        self._package.tree(part)  # This checks the limits, and refuses entities.
        document: Document = expatbuilder.parseString(self._package.read(part))
        root = cast("Element", document.documentElement)
        if _OPEN in root.toxml():
            raise Refused("damaged")
        if root.localName in ("document", "hdr", "ftr", "numbering"):
            root.setAttribute("xmlns:w", root.namespaceURI or "")
        return document

    def _mark(self, xml_of_letter: Callable[[int], str]) -> str:
        self._marks.append(xml_of_letter)
        return f"{_OPEN}{len(self._marks) - 1}{_CLOSE}"

    def _filled(self, xml: str, letter: int) -> str:
        return _MARK.sub(lambda mark: self._marks[int(mark[1])](letter), xml)

    def _contents(self) -> str:
        return "".join(each.toxml() for each in self._body.childNodes)

    def _mark_fields(self, root: Element) -> None:
        by_paragraph: dict[Element, list[Element]] = {}
        for each in self._all(root, "t"):
            # A text box has paragraphs within a paragraph.
            paragraph = next(x for x in _ancestors(each) if x.localName == "p")
            by_paragraph.setdefault(paragraph, []).append(each)
        for elements in by_paragraph.values():
            runs = ["".join(getattr(x, "data", "") for x in each.childNodes) for each in elements]
            filled = fill_runs(runs, self._mark_field)
            for element, old, new in zip(elements, runs, filled, strict=True):
                if new != old:
                    element.tagName = "w:t"
                    element.setAttribute("xml:space", "preserve")
                    element.childNodes.clear()
                    element.appendChild(_text(new))

    def _mark_field(self, name: str) -> str:
        self.fields.add(name)
        column = self._columns.get(field_key(name))
        return self._mark(
            lambda letter: "" if column is None else _as_xml(self._rows[letter][column])
        )

    def _make_repeatable(self, root: Element) -> None:
        unique = [x for each in self._all(root, "sdtPr") for x in _children(each, "id")]
        for each in (*unique, *(x for name in _REMOVED for x in self._all(root, name))):
            cast("Element", each.parentNode).removeChild(each)
        for each in (*self._all(root, "p"), *self._all(root, "tr")):
            for name in [
                x for x, _ in each.attributes.items() if x.endswith((":paraId", ":textId"))
            ]:
                each.removeAttribute(name)
        for each in root.getElementsByTagNameNS("*", "docPr"):  # 20.4.2.5
            each.setAttribute("id", self._mark(self._numbers(1)))

    def _numbers(self, first: int) -> Callable[[int], str]:
        """Return a function that gives each letter a number which no other mark has."""
        start = first + len(self._marks) * len(self._rows)
        return lambda letter: str(start + letter)

    def _restart_lists(self) -> None:
        """Give each letter its own instances of the lists (17.9.15), which would otherwise count on."""
        for part in self._package.related(self._package.main, "numbering"):
            root = self._open(part)
            lists = {self._value(each, "numId"): each for each in _children(root, "num")}
            first = max(map(int, lists), default=0) + 1
            self._number_styled_paragraphs()
            marks: dict[str, str] = {}
            for reference in self._all(self._body, "numId"):
                old = self._value(reference)
                if old not in lists:
                    continue
                if old not in marks:
                    ids = [str(first + each) for each in range(len(self._rows))]
                    first += len(ids)
                    marks[old] = self._mark(ids.__getitem__)
                    self._copy_list(root, lists[old], ids)
                self._set(reference, "val", marks[old])

    def _number_styled_paragraphs(self) -> None:
        """Name the list in the paragraphs that get it from their style."""
        styles = {
            self._value(style, "styleId"): numbering
            for part in self._package.related(self._package.main, "styles")
            for style in self._all(self._parse(part), "style")
            for numbering in self._all(style, "numPr")
        }
        for each in self._all(self._body, "pStyle"):
            properties, numbering = cast("Element", each.parentNode), styles.get(self._value(each))
            if numbering and not _children(properties, "numPr"):
                own = self._new("numPr")
                for name in ("ilvl", "numId"):
                    value = next(map(self._value, _children(numbering, name)), "0")
                    own.appendChild(self._new(name, val=value))
                _insert_after(properties, _BEFORE_NUMBERING, own)

    def _copy_list(self, root: Element, original: Element, ids: Sequence[str]) -> None:
        restarted = cast("Element", original.cloneNode(True))
        if not self._all(restarted, "startOverride"):
            [abstract_id] = map(self._value, _children(original, "abstractNumId"))
            abstracts = _children(root, "abstractNum")
            used = [x for x in abstracts if self._value(x, "abstractNumId") == abstract_id]
            starts = [self._value(x) for each in used for x in self._all(each, "start")]
            overrides = _children(restarted, "lvlOverride")
            override = next((x for x in overrides if self._value(x, "ilvl") == "0"), None)
            if override is None:
                override = self._new("lvlOverride", ilvl="0")
                _insert_after(restarted, frozenset({"abstractNumId"}), override)
            start = self._new("startOverride", val=starts[0] if starts else "1")
            override.insertBefore(start, override.firstChild)
        for name in [x for x, _ in restarted.attributes.items() if x.endswith(":durableId")]:
            restarted.removeAttribute(name)
        last = next(iter(_children(root, "numIdMacAtCleanup")), None)
        for each in ids:
            copy = cast("Element", restarted.cloneNode(True))
            self._set(copy, "numId", each)
            root.insertBefore(copy, last)

    def _prepare_sections(self) -> Element:
        """Let a letter begin with page 1 on a new page. Take out the last section's properties (17.6.17)."""
        if not _children(self._body, "sectPr"):
            self._body.appendChild(self._new("sectPr"))
        last = _children(self._body, "sectPr")[-1]
        first = next(iter(self._all(self._body, "sectPr")), last)
        for each in _children(first, "type"):
            if self._value(each) in ("continuous", "nextColumn"):
                first.removeChild(each)
        if not _children(first, "pgNumType"):
            _insert_after(first, _BEFORE_PAGE_NUMBERS, self._new("pgNumType"))
        for each in _children(first, "pgNumType"):
            self._set(each, "start", self._value(each, "start") or "1")
        self._body.removeChild(last)
        return last

    def _end_with(self, section: Element) -> None:
        """End the body with a section break. An additional paragraph could need another page."""
        last = next((x for x in reversed(self._body.childNodes) if isinstance(x, Element)), None)
        if last is None or last.localName != "p" or self._all(last, "sectPr"):
            last = self._body.appendChild(self._new("p"))
        if not _children(last, "pPr"):
            last.insertBefore(self._new("pPr"), last.firstChild)
        properties = _children(last, "pPr")[0]
        properties.insertBefore(section, next(iter(_children(properties, "pPrChange")), None))

    def _copy_headers(self, last_section: Element) -> None:
        package = self._package
        marks: dict[str, str] = {}
        for section in (*self._all(self._body, "sectPr"), last_section):
            for reference in _children(section, "headerReference", "footerReference"):
                for name, old in reference.attributes.items():
                    if name.endswith(":id") and package.relationships(package.main)[old].part:
                        marks[old] = marks.get(old) or self._copy_header(old)
                        reference.setAttribute(name, marks[old])

    def _copy_header(self, relationship_id: str) -> str:
        """Add a header or footer for each letter if it has fields. Return the id to refer to it by."""
        package = self._package
        kind, part = package.relationships(package.main)[relationship_id]
        document, marks_before = self._parse(part), len(self._marks)
        self._mark_fields(cast("Element", document.documentElement))
        if len(self._marks) == marks_before:
            return relationship_id
        self._make_repeatable(cast("Element", document.documentElement))
        xml, relationships = document.toxml(), self._open(relationships_part(package.main))
        links = _children(relationships, "Relationship")
        link = next(each for each in links if each.getAttribute("Id") == relationship_id)
        name_of = partial("{}-{}-{}".format, kind, marks_before)
        for letter in range(len(self._rows)):
            name = posixpath.join(posixpath.dirname(part), f"{name_of(letter)}.xml")
            self._added[name] = self._filled(xml, letter)
            if relationships_part(part) in package.parts:
                self._added[relationships_part(name)] = package.read(relationships_part(part))
            copy = cast("Element", link.cloneNode(False))
            copy.setAttribute("Id", name_of(letter))
            copy.setAttribute(
                "Target", posixpath.relpath(f"/{name}", f"/{posixpath.dirname(package.main)}")
            )
            relationships.appendChild(copy)
            self._add_content_type(name, kind)
        return self._mark(name_of)

    def _add_content_type(self, name: str, kind: str) -> None:
        types = self._open(CONTENT_TYPES)
        override = Document().createElement(types.tagName.replace("Types", "Override"))
        override.setAttribute("PartName", f"/{name}")
        content_type = f"application/vnd.openxmlformats-officedocument.wordprocessingml.{kind}+xml"
        override.setAttribute("ContentType", content_type)
        types.appendChild(override)

    def _all(self, root: Element | Document, name: str) -> list[Element]:
        return list(root.getElementsByTagNameNS(self._namespace, name))

    def _value(self, element: Element, name: str = "val") -> str:
        return element.getAttributeNS(self._namespace, name)

    def _set(self, element: Element, name: str, value: str) -> None:
        if attribute := element.getAttributeNodeNS(self._namespace, name):
            attribute.value = value
        else:
            element.setAttributeNS(self._namespace, f"w:{name}", value)

    def _new(self, name: str, **attributes: str) -> Element:
        element = Document().createElementNS(self._namespace, f"w:{name}")
        for key, value in attributes.items():
            self._set(element, key, value)
        return element


def _children(parent: Element, *names: str) -> list[Element]:
    return [x for x in parent.childNodes if isinstance(x, Element) and x.localName in names]


def _ancestors(element: Element) -> Iterator[Element]:
    while isinstance(element.parentNode, Element):
        element = element.parentNode
        yield element


def _insert_after(parent: Element, earlier: frozenset[str], new: Element) -> None:
    """Insert an element after those that precede it in the schema. Word refuses another order."""
    elements = (each for each in parent.childNodes if isinstance(each, Element))
    parent.insertBefore(new, next((x for x in elements if x.localName not in earlier), None))


def _text(data: str) -> Text:
    return Document().createTextNode(data)


def _as_xml(value: str) -> str:
    """Return a value for its place within `w:t`. Line breaks and tabs are elements beside that (17.3.3)."""
    xml = escape(plain_value(value), quote=False)
    for character, name in (("\n", "br"), ("\t", "tab")):
        xml = xml.replace(character, f'</w:t><w:{name}/><w:t xml:space="preserve">')
    return xml
