"""Removes from a saved file what the document no longer shows, so that the file does not reveal it.

The editor keeps a deleted picture, note or link target in the package, in case the deletion is undone.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from copy import copy
from io import BytesIO
from itertools import pairwise
from typing import Final
from xml.etree.ElementTree import Element
from xml.parsers import expat
from zipfile import ZIP_DEFLATED, ZipFile

from penncloud.services.word.package import (
    CONTENT_TYPES,
    Package,
    attribute,
    part_name,
    relationships_part,
)

_STORY_KINDS: Final = ("header", "footer", "footnotes", "endnotes", "comments")
# Relationships that have no effect unless an element names them.
_NAMED_KINDS: Final = frozenset(
    {
        "image",
        "hdphoto",
        "hyperlink",
        "chart",
        "chartEx",
        "oleObject",
        "package",
        "control",
        "aFChunk",
    }
    | {"video", "audio", "media", "header", "footer"}
    | {"diagramData", "diagramLayout", "diagramQuickStyle", "diagramColors", "diagramDrawing"}
)
_COMMENT_MARKS: Final = ("commentReference", "commentRangeStart")


def without_leftovers(package: Package) -> bytes | None:
    """Return the file without what nothing refers to, or None if it has nothing of that kind."""
    cleaner = _Cleaner(package)
    cleaner.clean()
    return cleaner.result()


class _Cleaner:
    def __init__(self, package: Package) -> None:
        self._package = package
        # By part, the children of its root that are left out.
        self._removed: dict[str, set[Element]] = {}
        self._parts = set(package.parts)

    def clean(self) -> None:
        package = self._package
        self._remove_relationships(package.main)  # first the headers, which can have comments
        self._remove_notes("footnote")
        self._remove_notes("endnote")
        self._remove_comments()
        for story in self._stories()[1:]:
            self._remove_relationships(story)
        thumbnails = [
            x for x, each in package.relationships("").items() if each.kind == "thumbnail"
        ]
        self._unlink("", thumbnails)
        needed = package.reachable([""])
        self._parts &= {CONTENT_TYPES, *needed, *map(relationships_part, needed)}
        gone = package.parts.keys() - self._parts
        types = package.tree(CONTENT_TYPES)
        self._remove(CONTENT_TYPES, (x for x in types if part_name(x.get("PartName", "")) in gone))

    def result(self) -> bytes | None:
        package = self._package
        if not self._removed and len(self._parts) == len(package.parts):
            return None
        result = BytesIO()
        with ZipFile(result, "w", ZIP_DEFLATED) as archive:
            for part, entry in package.parts.items():
                if part in self._parts:
                    archive.writestr(copy(entry), self._content(part))
        return result.getvalue()

    def _content(self, part: str) -> bytes:
        content = self._package.read(part)
        if part not in self._removed:
            return content
        # The bytes are cut, because writing the tree would rename the prefixes that Word depends on.
        offsets = _offsets_of_children(content)
        spans = zip(self._package.tree(part), pairwise(offsets), strict=True)
        kept = [content[start:end] for x, (start, end) in spans if x not in self._removed[part]]
        return b"".join([content[: offsets[0]], *kept, content[offsets[-1] :]])

    def _remove(self, part: str, children: Iterable[Element]) -> None:
        for each in children:
            self._removed.setdefault(part, set()).add(each)

    def _stories(self) -> list[str]:
        main = self._package.main
        return [main, *self._package.related(main, *_STORY_KINDS)]

    def _elements(self, parts: Iterable[str]) -> list[Element]:
        return [
            element
            for part in parts
            for child in self._package.tree(part)
            if child not in self._removed.get(part, ())
            for element in child.iter()
        ]

    def _ids_of(self, *tags: str) -> set[str]:
        return {attribute(x, "id") for x in self._elements(self._stories()) if x.tag in tags}

    def _remove_notes(self, tag: str) -> None:
        for part in self._package.related(self._package.main, f"{tag}s"):
            used = self._ids_of(f"{tag}Reference")
            # The other types are the lines above the notes.
            notes = [
                x for x in self._package.tree(part) if attribute(x, "type", "normal") == "normal"
            ]
            self._remove(
                part, (x for x in notes if x.tag == tag and attribute(x, "id") not in used)
            )

    def _remove_comments(self) -> None:
        package = self._package
        for part in package.related(package.main, "comments"):
            used = self._ids_of(*_COMMENT_MARKS)
            comments = package.tree(part).findall("comment")
            shown = _paragraph_ids(x for x in comments if attribute(x, "id") in used)
            # A reply needs no mark of its own.
            replies = {
                attribute(each, "paraId")
                for each in package.tree_of("commentsExtended")
                if attribute(each, "paraIdParent") in shown
            }
            unmarked = [x for x in comments if attribute(x, "id") not in used]
            gone = [x for x in unmarked if replies.isdisjoint(_paragraph_ids([x]))]
            self._remove(part, gone)
            gone_ids = _paragraph_ids(gone)
            for other in package.related(package.main, "commentsExtended", "commentsIds"):
                entries = package.tree(other)
                self._remove(other, (x for x in entries if attribute(x, "paraId") in gone_ids))

    def _remove_relationships(self, source: str) -> None:
        relationships = self._package.relationships(source)
        named = self._values_in([source])
        # The data of a SmartArt diagram names one more relationship of its document.
        diagrams = [
            x for key, x in relationships.items() if x.kind == "diagramData" and key in named
        ]
        named |= self._values_in(each.part for each in diagrams if each.part)
        unused = [
            key for key, x in relationships.items() if x.kind in _NAMED_KINDS and key not in named
        ]
        self._unlink(source, unused)

    def _values_in(self, parts: Iterable[str]) -> set[str]:
        return {value for each in self._elements(parts) for value in each.attrib.values()}

    def _unlink(self, source: str, ids: Collection[str]) -> None:
        if not ids:
            return
        part, gone = relationships_part(source), set(ids)
        self._remove(part, (each for each in self._package.tree(part) if each.get("Id") in gone))
        for each in gone:
            del self._package.relationships(source)[each]


def _paragraph_ids(comments: Iterable[Element]) -> set[str]:
    return {attribute(each, "paraId") for comment in comments for each in comment.iter("p")} - {""}


def _offsets_of_children(xml: bytes) -> list[int]:
    """Return where each child of the root element begins, and where the root's end tag does."""
    parser = expat.ParserCreate()
    offsets: list[int] = []
    depth = 0

    def start(*_: object) -> None:
        nonlocal depth
        if depth == 1:
            offsets.append(parser.CurrentByteIndex)
        depth += 1

    def end(_: str) -> None:
        nonlocal depth
        depth -= 1
        if depth == 0:
            offsets.append(parser.CurrentByteIndex)

    parser.StartElementHandler = start
    parser.EndElementHandler = end
    parser.Parse(xml, True)
    return offsets
