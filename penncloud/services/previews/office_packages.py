"""Reads the XML parts of an office file, for `office_html` and `office_sheets`. Runs only in `render_child`.

Elements and attributes are named without their namespaces, which differ between versions of a format.
"""

from __future__ import annotations

import posixpath
import re
import time
from collections.abc import Callable, Collection, Iterator
from io import BytesIO
from typing import Final
from urllib.parse import unquote
from xml.etree.ElementTree import Element, iterparse
from zipfile import ZipFile

from penncloud.platform.cache import memoized
from penncloud.services.formats.xml_prolog import check_prolog
from penncloud.services.previews.office import COMPOUND_FILE, Encrypted, is_encrypted

# Copies for older programs, deleted and moved text, pronunciations, comments, styles and descriptions.
_SKIPPED: Final = frozenset(
    {"Fallback", "del", "moveFrom", "rPh", "rt", "pPr", "tracked-changes", "annotation"}
    | {
        "binary-data",
        "note-citation",
        "ruby-text",
        "title",
        "desc",
        "notes",
        "page-number",
        "number",
    }
)
_MAX_CPU_S: Final = 10.0
TRUE: Final = ("1", "true", "on")
_CHARACTERS: Final = {
    "tab": "\t",
    "ptab": "\t",
    "br": "\n",
    "cr": "\n",
    "line-break": "\n",
    "s": " ",
    "noBreakHyphen": "-",
}

# Returns the number or bullet that precedes a paragraph.
Label = Callable[[Element], str]


class OldFormat(Exception):
    """The file is RTF or from Office 2003, whatever its name says. Only LibreOffice reads it."""


class TooLong(Exception):
    """The CPU time for reading the file is used up."""


class Package:
    """A file in Office Open XML (ECMA-376) or OpenDocument.

    Raises Encrypted, OldFormat, and whatever the libraries raise for a damaged file.
    """

    def __init__(self, content: bytes) -> None:
        if content.startswith((COMPOUND_FILE, b"{\\rtf")):
            raise Encrypted if "EncryptedPackage".encode("utf-16-le") in content else OldFormat
        self._end_s = time.process_time() + _MAX_CPU_S
        self._archive = ZipFile(BytesIO(content))
        if is_encrypted(self._archive):
            raise Encrypted
        self._names = {name.lower().replace("\\", "/"): name for name in self._archive.namelist()}
        self.is_open_document = "content.xml" in self._names
        self.main = (
            "content.xml" if self.is_open_document else self.related("", "officeDocument")[0]
        )

    def elements(
        self, part: str, whole: Collection[str], begun: Collection[str] = ()
    ) -> Iterator[Element]:
        """Stream the elements of an XML file: complete for tags in `whole`, start tag only for `begun`.

        The part is read as a stream, so an element is valid only until the next one is requested.
        Raises TooLong.

        Of nested elements, only the outermost is yielded.
        """
        outer = None
        stream = self._archive.open(self._names[part.lower()])
        check_prolog(stream, allows_doctype=True)
        stream.seek(0)
        for event, element in iterparse(stream, ("start", "end")):
            if event == "start":
                element.tag = _local(element.tag)
                if "}" in "".join(element.keys()):  # not those of cells, which are the most
                    element.attrib = {_local(name): value for name, value in element.items()}
                if outer is None and (element.tag in whole or element.tag in _SKIPPED):
                    outer = element
                elif outer is None and element.tag in begun:
                    yield element
            elif outer is not None and element is outer:
                if element.tag in whole:
                    yield element
                if time.process_time() > self._end_s:
                    raise TooLong
                element.clear()
                outer = None

    def styles(self, tags: Collection[str]) -> Iterator[Element]:
        """Yield the styles of an OpenDocument file that have these tags, like `elements`."""
        for part in filter(self._names.__contains__, ("styles.xml", self.main)):
            for each in self.elements(part, tags, {"body"}):
                if each.tag == "body":
                    break
                yield each

    def relationships(self, part: str, kind: str) -> dict[str, str]:
        """Return the parts of one kind to which a part refers, by the ids that it uses for them."""
        folder, name = posixpath.split(part)
        listing = posixpath.join(folder, "_rels", f"{name}.rels")
        if listing.lower() not in self._names:
            return {}
        found = {}
        for each in self.elements(listing, {"Relationship"}):
            path = posixpath.join("/", folder, unquote(each.get("Target", "")))
            target = posixpath.normpath(path).lstrip("/")
            if each.get("Type", "").endswith(f"/{kind}") and target.lower() in self._names:
                found[each.get("Id", "")] = target
        return found

    def related(self, part: str, kind: str) -> list[str]:
        return list(self.relationships(part, kind).values())

    def text(self, element: Element, label: Label = lambda _: "") -> str:
        """Return the text of a paragraph or cell, with a line for each paragraph within it."""
        text = "".join(self._pieces(element, label))
        return text.rstrip().lstrip(" \t\r\n")  # Labels are indented with other spaces.

    def _pieces(self, element: Element, label: Label) -> Iterator[str]:
        hiding = element.find("rPr/vanish") if element.tag == "r" else None
        if element.tag in _SKIPPED or (hiding is not None and hiding.get("val", "1") in TRUE):
            return
        is_paragraph = element.tag in ("p", "h")
        is_mixed = self.is_open_document and (is_paragraph or element.tag in ("span", "a", "meta"))
        yield "\n" + label(element) if is_paragraph else _CHARACTERS.get(element.tag, "")
        if is_mixed or element.tag == "t" or (self.is_open_document and not len(element)):
            yield element.text or ""
        for child in element:
            if child.tag == "note":
                yield f" [{self.text(child)}]"
            else:
                yield from self._pieces(child, label)
            if is_mixed:
                yield child.tail or ""


def value_of(element: Element, path: str) -> str:
    found = element.find(path)
    return "" if found is None else found.get("val", "")


def integer(text: str | None, default: int) -> int:
    return int(text) if text and re.fullmatch("[0-9]{1,9}", text) else default


@memoized(1000)
def _local(name: str) -> str:
    # A slide has both `id` and `r:id`.
    return "r:id" if name.endswith("/relationships}id") else name.rpartition("}")[2]
