"""Reads a document as one sequence of words and items, without its formatting.

An *item* is anything but text that a save could lose: a picture, a bookmark, the mark of a footnote. Equal
items have equal keys before and after a save, however the editor has split the runs around them.

The body comes first, then headers, footers and notes, and last the text boxes. The text of a note or a box
is kept apart from its item. Otherwise, losing both would look as if the user had deleted them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import lru_cache
from typing import Final, NamedTuple
from xml.etree.ElementTree import Element

from penncloud.services.word.package import Package, attribute, is_xml
from penncloud.services.word.protocol import ItemKind

PARAGRAPH_END: Final = "\n"
_STORY_KINDS: Final = ("header", "footer", "footnotes", "endnotes")
# Languages without spaces have a token for each character.
_WORD: Final = re.compile(r"[^\W\u0e00-\u0eff\u3000-\u9fff]+ ?|.", re.DOTALL)
_CHARACTERS: Final = {"tab": "\t", "ptab": "\t", "br": "\v", "cr": "\v", "noBreakHyphen": "-"}
_GRAPHICS: Final = frozenset({"drawing", "pict", "object", "altChunk", "contentPart", "subDoc"})
_REVISIONS: Final = frozenset({"ins", "del", "moveFrom", "moveTo", "cellIns", "cellDel"})
_NOTES: Final[dict[str, ItemKind]] = {
    "footnoteReference": "footnote",
    "endnoteReference": "endnote",
}
# `Fallback` is a copy for older programs. The `tab` elements in `tabs` are tab stops.
_SKIPPED: Final = frozenset({"Fallback", "tabs", "sdtPr"})
# Word keeps the last position of the cursor in it.
_CURSOR_BOOKMARK: Final = "_GoBack"


class Item(NamedTuple):
    kind: ItemKind
    key: str = ""


Token = str | Item


class Contents:
    """The words and items of a document.

    paragraphs: the tokens of each paragraph, including those between it and the previous one.
    stories: the parts that have text.
    linked_parts: the parts to which relationships lead. Word ignores the others.
    definitions: the ids of the styles and lists, with the formatting of each style.
    comments: the author and the text of each comment, by its id.
    bound_texts: the texts of the content controls that are linked to data, by their id or else their link.
    item_parts: the parts that belong to items, such as the file of a picture.
    """

    def __init__(self, package: Package) -> None:
        self.package = package
        self.stories = [package.main, *package.related(package.main, *_STORY_KINDS)]
        self.paragraphs: list[tuple[Token, ...]] = []
        self.linked_parts = package.reachable([""]) - {""}
        self.definitions = _definitions(package)
        self.comments = {
            attribute(each, "id"): (attribute(each, "author"), text_of(each))
            for each in package.tree_of("comments").iterfind("comment")
        }
        self.bound_texts: dict[str, set[str]] = {}
        self.item_parts = set(package.related(package.main, "comments", "footnotes", "endnotes"))
        self._tokens: list[Token] = []
        self._text: list[str] = []
        self._boxes: list[tuple[str, Element]] = []
        self._notes = {
            (note.tag, attribute(note, "id"))
            for kind in ("footnotes", "endnotes")
            for note in package.tree_of(kind)
        }
        self._parts_of = lru_cache(maxsize=None)(self._describe_parts)
        for part in self.stories:
            self._read(part, package.tree(part))
            self._end_paragraph()
        for part, box in self._boxes:  # The list grows if boxes are nested.
            self._read(part, box)
        self._end_paragraph()

    def items(self) -> Iterator[Item]:
        return (x for paragraph in self.paragraphs for x in paragraph if isinstance(x, Item))

    def _read(self, part: str, parent: Element) -> None:
        for element in parent:
            tag = element.tag
            if tag == "t":
                self._text.append(element.text or "")
            elif tag in _CHARACTERS:
                self._text.append(_CHARACTERS[tag])
            elif tag in _GRAPHICS:
                self._add(self._graphic(part, element))
                self._boxes += ((part, each) for each in _text_boxes(element))
            elif tag == "oMath":
                self._add(Item("equation", text_of(element)))
            elif tag not in _SKIPPED:
                if item := self._item(part, element):
                    self._add(item)
                self._read(part, element)
                if tag == "p":
                    self._end_paragraph()

    def _item(self, part: str, element: Element) -> Item | None:
        tag = element.tag
        if tag == "bookmarkStart":
            name = attribute(element, "name")
            return None if name == _CURSOR_BOOKMARK else Item("bookmark", name)
        if tag in _NOTES:
            kind, number = _NOTES[tag], attribute(element, "id")
            return Item(kind, number) if (kind, number) in self._notes else None
        if tag == "commentReference":
            return Item("comment", attribute(element, "id"))
        if tag in ("headerReference", "footerReference"):
            target = self.package.relationships(part).get(attribute(element, "id"))
            if not target or not target.part:
                return None
            self.item_parts.add(target.part)
            return Item("header", target.part)
        if is_revision(element):
            return Item("tracked_change", f"{tag} {attribute(element, 'author')}")
        if tag == "fldSimple" or (
            tag == "fldChar" and attribute(element, "fldCharType") == "begin"
        ):
            return Item("field")
        if tag == "sdt":
            binding = element.find("sdtPr/dataBinding")
            if binding is not None:
                key = attribute(element.find("sdtPr/id"), "val") or attribute(binding, "xpath")
                self.bound_texts.setdefault(key, set()).add(text_of(element))
            return Item("control")
        return Item("link") if tag == "hyperlink" else None

    def _graphic(self, part: str, element: Element) -> Item:
        relationships = self.package.relationships(part)
        targets = {
            relationships[value].part
            for each in element.iter()
            for name, value in each.items()
            if "/relationships}" in name and value in relationships
        }
        key = " ".join(map(self._parts_of, sorted(targets - {""})))
        return Item(_kind_of_graphic(element), key)

    def _describe_parts(self, start: str) -> str:
        """Return a key for a part and all that it needs. An editor may rewrite XML, and rename a picture."""
        parts = self.package.reachable([start])
        self.item_parts |= parts
        keys = (each if is_xml(each) else str(self.package.parts[each].CRC) for each in parts)
        return " ".join(sorted(keys))

    def _add(self, token: Token) -> None:
        self._tokens += _WORD.findall("".join(self._text))
        self._text.clear()
        self._tokens.append(token)

    def _end_paragraph(self) -> None:
        self._add(PARAGRAPH_END)
        self.paragraphs.append(tuple(self._tokens))
        self._tokens.clear()


def is_revision(element: Element) -> bool:
    """Return whether an element is a tracked change of text, of a table or of formatting (17.13.5)."""
    return element.tag in _REVISIONS or element.tag.endswith("PrChange")


def descendants(parent: Element) -> Iterator[Element]:
    """Yield the elements within `parent` in document order, without the copies for older programs."""
    waiting = list(reversed(parent))
    while waiting:
        element = waiting.pop()
        if element.tag != "Fallback":
            yield element
            if element.tag != "tabs":
                waiting += reversed(element)


def characters_of(element: Element) -> str:
    """Return the text for which an element itself stands. A paragraph begins with a line break."""
    if element.tag == "t":
        return element.text or ""
    return "\n" if element.tag == "p" else _CHARACTERS.get(element.tag, "").replace("\v", "\n")


def text_of(parent: Element) -> str:
    return "".join(map(characters_of, descendants(parent))).strip()


def _definitions(package: Package) -> set[tuple[str, str]]:
    styles = package.tree_of("styles").iterfind("style")
    lists = package.tree_of("numbering").iterfind("num")
    return {
        *((attribute(each, "styleId"), _formatting_of(each)) for each in styles),
        *((f"#{attribute(each, 'numId')}", "") for each in lists),
    }


def _formatting_of(style: Element) -> str:
    """Return a key for the properties of a style. The editor may change their order."""
    groups = (each for each in style if each.tag.endswith("Pr"))
    properties = (each for group in groups for each in group.iterfind(".//*"))
    return str(sorted((each.tag, sorted(each.items())) for each in properties))


def _text_boxes(parent: Element) -> Iterator[Element]:
    for child in parent:
        if child.tag == "txbxContent":
            yield child
        elif child.tag != "Fallback":
            yield from _text_boxes(child)


def _kind_of_graphic(element: Element) -> ItemKind:
    tags = {each.tag for each in element.iter()}
    if element.tag not in ("drawing", "pict") or tags & {"OLEObject", "control"}:
        return "object"
    if "txbxContent" in tags:
        return "shape"
    if tags & {"chart", "relIds"}:  # The latter is SmartArt.
        return "chart"
    return "picture" if tags & {"pic", "imagedata"} else "shape"
