"""The zip file of a workbook, with its parts and their relationships (ECMA-376 part 2).

A *part* is one file in the archive. A *relationship* links a part, or the package itself, to another part.
The *stamp* is an archive comment by which we recognize an unchanged file that we have saved.
"""

from __future__ import annotations

import hashlib
import posixpath
import re
from collections.abc import Callable, Container
from io import BytesIO
from itertools import count
from typing import IO, Final, NamedTuple
from urllib.parse import unquote
from xml.etree.ElementTree import Element, SubElement
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

from penncloud.services.previews.office import COMPOUND_FILE, is_encrypted
from penncloud.services.sheets.protocol import Refused
from penncloud.services.sheets.xlsx import markup

MAX_UNPACKED_BYTES: Final = 200_000_000
_TYPES: Final = "[content_types].xml"
_SCHEMAS: Final = "http://schemas.openxmlformats.org"
_MEDIA_TYPE: Final = "application/vnd.openxmlformats-officedocument.spreadsheetml"
_VML_TYPE: Final = "application/vnd.openxmlformats-officedocument.vmlDrawing"
# The path, root element, namespace and media type of each kind of DrawingML part.
_DRAWING_PARTS: Final = {
    "drawing": ("../drawings/drawing", "wsDr", "spreadsheetDrawing", "drawing"),
    "chart": ("../charts/chart", "chartSpace", "chart", "drawingml.chart"),
    "theme": ("theme/theme", "theme", "main", "theme"),
}
_STRICT: Final = "http://purl.oclc.org/ooxml"
_EMPTY_TYPES: Final = (
    f'<Types xmlns="{_SCHEMAS}/package/2006/content-types"><Default Extension="rels"'
    ' ContentType="application/vnd.openxmlformats-package.relationships+xml"/>'
    '<Default Extension="xml" ContentType="application/xml"/></Types>'
)
_STAMP_PREFIX: Final = b"PennCloud "


class Link(NamedTuple):
    id: str
    kind: str  # the last word of its type, such as "worksheet"
    part: str


class Package:
    """The zip archive of an xlsx file, with its parts and their relationships.

    Parts are named in lower case, and the package itself is "". Changes to their trees are saved.
    """

    def __init__(self, content: bytes) -> None:
        if content.startswith(COMPOUND_FILE):
            raise Refused(
                "password" if "EncryptedPackage".encode("utf-16-le") in content else "old_format"
            )
        self._archive = ZipFile(BytesIO(content), "r" if content else "w")
        if is_encrypted(self._archive):
            raise Refused("password")
        _check_size(self._archive)
        # A damaged picture would otherwise be found only when changes have to be saved.
        if self._archive.testzip():
            raise Refused("damaged")
        self._names = {_key(name): name for name in self._archive.namelist()}
        self._written: dict[str, bytes] = {}
        self._trees: dict[str, tuple[Element, str]] = {}
        if not content:
            self.write("[Content_Types].xml", _EMPTY_TYPES.encode())
        self.tree(_TYPES)
        is_strict = any(x.get("Type", "").startswith(_STRICT) for x in self._listing(""))
        base = f"{_STRICT}/%s/" if is_strict else f"{_SCHEMAS}/%s/2006/"
        self._namespace = base % "spreadsheetml" + "main"
        self._drawing_base = base % "drawingml"
        self.link_namespace = base % "officeDocument" + "relationships"

    def open(self, part: str) -> IO[bytes]:
        return (
            BytesIO(self._written[part])
            if part in self._written
            else self._archive.open(self._names[part])
        )

    def write(self, name: str, content: bytes) -> None:
        part = name if name in self._names else _key(name)
        self._names.setdefault(part, name)
        self._written[part] = content

    def tree(
        self,
        part: str,
        long_list: str = "",
        take: Callable[[Element], None] = lambda _: None,
        stream: IO[bytes] | None = None,
    ) -> Element:
        """Return the parsed XML root of a part. The other arguments are those of `markup.parse`."""
        if part not in self._trees:
            root = markup.parse(stream or self.open(part), long_list, take)
            self._trees[part] = root, markup.serialize(root)
        return self._trees[part][0]

    def is_changed(self, part: str) -> bool:
        root, original = self._trees[part]
        return markup.serialize(root) != original

    def links(self, source: str) -> list[Link]:
        found = []
        for each in self._listing(source):
            target = each.get("Target", "").replace("\\", "/")
            part = _key(posixpath.normpath(posixpath.join("/", posixpath.dirname(source), target)))
            if part in self._names and each.get("TargetMode") != "External":
                found.append(
                    Link(each.get("Id", ""), each.get("Type", "").rpartition("/")[2], part)
                )
        return found

    def urls(self, source: str) -> dict[str, str]:
        """Return the targets of a part's hyperlinks by their ids."""
        links = (x for x in self._listing(source) if x.get("Type", "").endswith("/hyperlink"))
        return {each.get("Id", ""): each.get("Target", "") for each in links}

    def related(self, source: str, *kinds: str) -> list[str]:
        return [each.part for each in self.links(source) if each.kind in kinds]

    def reachable(self, source: str = "") -> dict[str, str]:
        """Return all parts that are reachable from `source` through relationships, each with its kind."""
        found: dict[str, str] = {}
        waiting = [source]
        while waiting:
            for link in self.links(waiting.pop()):
                if link.part not in found:
                    found[link.part] = link.kind
                    waiting.append(link.part)
        return found

    def add(self, source: str, kind: str, stem: str, tag: str, content: str = "") -> Link:
        """Add an XML file with the root element `tag` to the xlsx archive, and link it from `source`.

        `stem` is its path from the source's folder, without ".xml".
        """
        name = self._free_name(source, stem, ".xml", is_numbered=kind in ("worksheet", "comments"))
        self.write(
            name, f'{markup.DECLARATION}<{tag} xmlns="{self._namespace}">{content}</{tag}>'.encode()
        )
        media = f"{_MEDIA_TYPE}.{kind if source else 'sheet.main'}+xml"
        self._forget_type(_key(name))
        SubElement(self.tree(_TYPES), "Override", PartName=f"/{name}", ContentType=media)
        return self.link(source, kind, name)

    def drawing_namespace(self, name: str) -> str:
        return self._drawing_base + name

    def add_drawing(self, source: str, kind: str, content: str = "") -> Link:
        """Add a "drawing", "chart" or "theme", in which the prefix "a" stands for DrawingML."""
        stem, tag, namespace, media = _DRAWING_PARTS[kind]
        name = self._free_name(source, stem, ".xml", is_numbered=True)
        own, shared = self.drawing_namespace(namespace), self.drawing_namespace("main")
        text = f'{markup.DECLARATION}<{tag} xmlns="{own}" xmlns:a="{shared}">{content}</{tag}>'
        self.write(name, text.encode())
        self._forget_type(_key(name))
        media = f"application/vnd.openxmlformats-officedocument.{media}+xml"
        SubElement(self.tree(_TYPES), "Override", PartName=f"/{name}", ContentType=media)
        return self.link(source, kind, name)

    def add_vml(self, source: str) -> Link:
        """Add an empty VML drawing."""
        name = self._free_name(source, "../drawings/vmlDrawing", ".vml", is_numbered=True)
        self.write(name, b"")
        types = self.tree(_TYPES)
        if all(each.get("Extension", "").lower() != "vml" for each in types):
            types.insert(0, Element("Default", Extension="vml", ContentType=_VML_TYPE))
        return self.link(source, "vmlDrawing", name)

    def _free_name(self, source: str, stem: str, ending: str, *, is_numbered: bool) -> str:
        folder = posixpath.dirname(self._names.get(source, "").replace("\\", "/"))
        start = posixpath.normpath(posixpath.join("/", folder, stem)).lstrip("/")
        names = (f"{start}{each or ''}{ending}" for each in count(int(is_numbered)))
        return next(each for each in names if _key(each) not in self._names)

    def link(self, source: str, kind: str, name: str) -> Link:
        """Add a relationship to the part with this name."""
        folder = posixpath.dirname(self._names.get(source, "").replace("\\", "/"))
        target = posixpath.relpath(f"/{name}", f"/{folder}")
        if _listing_of(source) not in self._names:
            self.write(
                _listing_of(source),
                f'<Relationships xmlns="{_SCHEMAS}/package/2006/relationships"/>'.encode(),
            )
        listing = self._listing(source)
        # Some programs list parts that they do not write.
        listing[:] = [x for x in listing if x.get("Target") not in (target, f"/{name}")]
        taken = {each.get("Id") for each in listing}
        link_id = next(f"rId{each}" for each in count(1) if f"rId{each}" not in taken)
        SubElement(
            listing, "Relationship", Id=link_id, Type=f"{self.link_namespace}/{kind}", Target=target
        )
        return Link(link_id, kind, _key(name))

    def copy(self, part: str, shared: Container[str], copies: dict[str, str]) -> str:
        """Duplicate a file in the xlsx archive and the files that it links to. Return the copy's name.

        copies: the names of the copies that have been made, by their originals.

        Linked files of the `shared` kinds are not copied.
        """
        if part in copies:
            return copies[part]
        stem, ending = posixpath.splitext(self._names[part].replace("\\", "/").lstrip("/"))
        names = (re.sub(r"\d+$", "", stem) + f"{each}{ending}" for each in count(1))
        name = copies[part] = next(each for each in names if _key(each) not in self._names)
        self.write(name, self._content(part))
        self._forget_type(_key(name))
        types = self.tree(_TYPES)
        for each in [x for x in types if _key(x.get("PartName", "")) == part]:
            SubElement(types, "Override", each.attrib, PartName=f"/{name}")
        if _listing_of(part) in self._names:
            self.write(_listing_of(name), self._content(_listing_of(part)))
            elements = {each.get("Id"): each for each in self._listing(_key(name))}
            for link in self.links(part):
                if link.kind not in shared:
                    target = self.copy(link.part, shared, copies)
                    folder = posixpath.dirname(f"/{name}")
                    elements[link.id].set("Target", posixpath.relpath(f"/{target}", folder))
        return name

    def _content(self, part: str) -> bytes:
        if part in self._trees:
            return (markup.DECLARATION + markup.serialize(self._trees[part][0])).encode()
        return self.open(part).read()

    def require(self, source: str, kind: str, stem: str, tag: str, content: str = "") -> str:
        """Return the name of the XML file of this kind that `source` links to, creating it if missing."""
        return (self.related(source, kind) or [self.add(source, kind, stem, tag, content).part])[0]

    def unlink(self, source: str, *ids_or_kinds: str) -> None:
        """Remove relationships, and the parts that only they needed."""
        before, listing = self.reachable(), self._listing(source)
        gone = set(ids_or_kinds)
        listing[:] = [
            x
            for x in listing
            if gone.isdisjoint((x.get("Id"), x.get("Type", "").rpartition("/")[2]))
        ]
        for part in before.keys() - self.reachable().keys():
            for each in (part, _listing_of(part)):
                self._names.pop(each, None)
                self._trees.pop(each, None)
                self._forget_type(each)

    def has_stamp(self, writer: bytes) -> bool:
        """Return whether the zip comment shows that `writer` saved the file and nothing changed since."""
        return self._archive.comment == _stamp(self._archive, writer)

    def has_any_stamp(self) -> bool:
        """Return whether any version of this program saved the file, judging by its zip comment.

        Rewriting the archive drops the comment.
        """
        return self._archive.comment.startswith(_STAMP_PREFIX)

    def save(self, writer: bytes = b"") -> bytes:
        for part, (root, original) in self._trees.items():
            if (text := markup.serialize(root)) != original:
                self._written[part] = (markup.DECLARATION + text).encode()
        result = BytesIO()
        with ZipFile(result, "w") as archive:
            for part, name in self._names.items():
                archive.writestr(ZipInfo(name), self.open(part).read(), ZIP_DEFLATED, 4)
            if writer:
                archive.comment = _stamp(archive, writer)
        _check_size(archive)
        return result.getvalue()

    def _listing(self, source: str) -> Element:
        return self.tree(_listing_of(source)) if _listing_of(source) in self._names else Element("")

    def _forget_type(self, part: str) -> None:
        types = self.tree(_TYPES)
        types[:] = [each for each in types if _key(each.get("PartName", "")) != part]


def _stamp(archive: ZipFile, writer: bytes) -> bytes:
    """Return the zip comment that proves that we saved this xlsx file and that it is unchanged.

    It hashes the parts, because other programs may keep the comment.
    """
    parts = [(each.filename, each.CRC, each.file_size) for each in archive.infolist()]
    return _STAMP_PREFIX + hashlib.sha256(writer + ascii(parts).encode()).hexdigest().encode()


def _check_size(archive: ZipFile) -> None:
    if sum(each.file_size for each in archive.infolist()) > MAX_UNPACKED_BYTES:
        raise Refused("too_large")


def _key(name: str) -> str:
    return unquote(name).replace("\\", "/").lstrip("/").lower()


def _listing_of(part: str) -> str:
    folder, name = posixpath.split(part)
    return posixpath.join(folder, "_rels", f"{name}.rels")
