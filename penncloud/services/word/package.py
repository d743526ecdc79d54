"""Reads the zip archive of a Word file, within its limits (ECMA-376 part 2).

A *part* is one file in the archive, named here in lower case. A *relationship* links a part, or the package
itself (""), to another part. Elements are named without their namespaces, which differ between the
transitional and the strict format.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable
from io import BytesIO
from typing import Final, NamedTuple
from urllib.parse import unquote
from xml.etree.ElementTree import Element, fromstring
from xml.parsers.expat import ExpatError
from zipfile import ZIP_DEFLATED, ZIP_STORED, ZipFile

from penncloud.services.formats.xml_prolog import check_prolog
from penncloud.services.previews.office import COMPOUND_FILE
from penncloud.services.word.protocol import (
    MAX_DEPTH,
    MAX_PARTS,
    MAX_UNPACKED_BYTES,
    MAX_XML_BYTES,
    Refused,
)

CONTENT_TYPES: Final = "[content_types].xml"
_ENCRYPTED_FLAG: Final = 1
_READ_BYTES: Final = 1024 * 1024


class Relationship(NamedTuple):
    kind: str  # the last word of its type, such as "footnotes"
    part: str  # "" if the target is a URL, or is missing


class Package:
    """A Word file. Raises Refused, and whatever the libraries raise for a damaged file."""

    def __init__(self, content: bytes) -> None:
        if content.startswith((COMPOUND_FILE, b"{\\rtf")):
            is_encrypted = "EncryptedPackage".encode("utf-16-le") in content
            raise Refused("password" if is_encrypted else "old_format")
        if not content.startswith(b"PK"):
            raise Refused("not_word")
        self._archive = ZipFile(BytesIO(content))
        entries = [each for each in self._archive.infolist() if not each.is_dir()]
        self.parts = {part_name(each.filename): each for each in entries}
        if len(self.parts) < len(entries):
            raise Refused("damaged")  # Programs disagree about duplicate names.
        self._check_entries()
        self._trees: dict[str, Element] = {}
        self._relationships: dict[str, dict[str, Relationship]] = {}
        self._xml_bytes = 0
        self.missing_targets: set[str] = set()  # of the relationships that have been read
        self.main = self._find_main()

    def _check_entries(self) -> None:
        entries = self.parts.values()
        if len(entries) > MAX_PARTS or sum(x.file_size for x in entries) > MAX_UNPACKED_BYTES:
            raise Refused("unpacked_size")
        for entry in entries:
            if entry.flag_bits & _ENCRYPTED_FLAG:
                raise Refused("password")
            if entry.compress_type not in (ZIP_STORED, ZIP_DEFLATED):
                raise Refused("damaged")
            # Reading verifies the checksum, and stops at the declared size.
            with self._archive.open(entry) as stream:
                while stream.read(_READ_BYTES):
                    pass

    def _find_main(self) -> str:
        mains = self.related("", "officeDocument")
        if not mains or CONTENT_TYPES not in self.parts:
            has_document = any(each.startswith("word/") for each in self.parts)
            raise Refused("damaged" if has_document else "not_word")
        self.tree(CONTENT_TYPES)
        root = self.tree(mains[0])
        if root.tag != "document":
            raise Refused("not_word")
        if root.find("body") is None:
            raise Refused("damaged")
        return mains[0]

    @property
    def is_strict(self) -> bool:
        types = (each.get("Type", "") for each in self.tree(relationships_part("")))
        return "http://purl.oclc.org/ooxml/officeDocument/relationships/officeDocument" in types

    def read(self, part: str) -> bytes:
        entry = self.parts[part]
        with self._archive.open(entry) as stream:
            return stream.read(entry.file_size)

    def tree(self, part: str) -> Element:
        """Return the root element of an XML part."""
        if part not in self._trees:
            self._xml_bytes += self.parts[part].file_size
            if self._xml_bytes > MAX_XML_BYTES:
                raise Refused("unpacked_size")
            self._trees[part] = _parse(self.read(part))
        return self._trees[part]

    def relationships(self, source: str) -> dict[str, Relationship]:
        """Return the relationships of a part by their ids."""
        if source not in self._relationships:
            part = relationships_part(source)
            self._relationships[source] = {
                each.get("Id", ""): Relationship(
                    each.get("Type", "").rpartition("/")[2], self._target(source, each)
                )
                for each in (self.tree(part) if part in self.parts else ())
            }
        return self._relationships[source]

    def _target(self, source: str, relationship: Element) -> str:
        target = relationship.get("Target", "").replace("\\", "/")
        path = posixpath.join("/", posixpath.dirname(source), target)
        part = part_name(posixpath.normpath(path))
        if relationship.get("TargetMode") == "External":
            return ""
        if part not in self.parts:
            self.missing_targets.add(part)
            return ""
        return part

    def related(self, source: str, *kinds: str) -> list[str]:
        found = self.relationships(source).values()
        return sorted({each.part for each in found if each.part and each.kind in kinds})

    def tree_of(self, kind: str) -> Element:
        """Return the root of the document's part of a kind, such as "settings", or an empty element."""
        parts = self.related(self.main, kind)
        return self.tree(parts[0]) if parts else Element("")

    def reachable(self, starts: Iterable[str]) -> set[str]:
        """Return these parts, and all to which their relationships lead."""
        found = set(starts)
        waiting = list(found)
        while waiting:
            targets = {each.part for each in self.relationships(waiting.pop()).values()}
            waiting += targets - found - {""}
            found.update(targets - {""})
        return found


def is_xml(part: str) -> bool:
    return part.endswith((".xml", ".rels"))


def attribute(element: Element | None, name: str, default: str = "") -> str:
    """Return the value of an attribute, in whichever namespace it is."""
    for key, value in () if element is None else element.items():
        if key.rpartition("}")[2] == name:
            return value
    return default


def is_true(value: str) -> bool:
    return value in ("1", "true", "on")


def is_on(switch: Element | None) -> bool:
    """Return whether an element such as `trackRevisions` exists and is not turned off (17.17.4)."""
    return switch is not None and is_true(attribute(switch, "val", "1"))


def _parse(content: bytes) -> Element:
    try:
        check_prolog(BytesIO(content))
    except ExpatError as error:
        raise Refused("damaged") from error
    root = fromstring(content)
    level = [root]
    for _ in range(MAX_DEPTH):
        for element in level:
            element.tag = element.tag.rpartition("}")[2]
        level = [child for element in level for child in element]
        if not level:
            return root
    raise Refused("nesting")


def part_name(name: str) -> str:
    # Some programs on Windows write backslashes, and Word accepts them.
    return unquote(name).replace("\\", "/").lstrip("/").lower()


def relationships_part(part: str) -> str:
    folder, name = posixpath.split(part)
    return posixpath.join(folder, "_rels", f"{name}.rels")
