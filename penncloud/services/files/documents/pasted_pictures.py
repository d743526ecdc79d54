"""Pictures that are pasted into a document. They are ordinary files, in a folder beside it.

The row of the document lists them, so that all its readers see them. Somebody who may edit only the document
must learn nothing about the files beside it, so the names of folder and picture end with random digits.
A copy of the document gets a list of its own, and a new folder for the pictures that are not beside it.
"""

from __future__ import annotations

import hashlib
import re
import unicodedata
from collections.abc import AsyncIterator, Mapping
from contextlib import suppress
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import Number, speaking, tr, translate
from penncloud.platform.scheduling.awaiting import next_or_none
from penncloud.platform.scheduling.long_work import chunks
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import COUNTER, Column, ReadOnlyRow, Row, json_of
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.contents.text_formats import NotEditable
from penncloud.services.files.documents.access import Document, Guest
from penncloud.services.files.documents.following import follow
from penncloud.services.files.documents.relative_paths import find_for_owner, parse_path
from penncloud.services.files.documents.replica import NoSuchDocument
from penncloud.services.files.documents.rows import DOCUMENT_ROWS, HEAD
from penncloud.services.files.documents.saving import read_text
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.tree.document_marks import MARKS
from penncloud.services.files.tree.entries import (
    ROOT,
    VISITOR,
    AlreadyStored,
    Entry,
    FilesError,
    Item,
    NameTaken,
    NoSuchEntry,
    team_folder_id,
)
from penncloud.services.files.tree.lookups import Locator
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.copying import Copier
from penncloud.services.files.writing.editing import Editor
from penncloud.services.files.writing.space import Space
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.store.table import PAGE_CELLS

MAX_PICTURE_BYTES: Final = 50 * 1024 * 1024
MAX_PICTURES: Final = 1000
_MAX_STEM: Final = 40
# The name of a group is the extension.
_SIGNATURES: Final = re.compile(
    rb"(?P<png>\x89PNG\r\n\x1a\n)|(?P<jpg>\xff\xd8\xff)|(?P<gif>GIF8[79]a)|(?P<webp>RIFF.{4}WEBP)"
    rb"|(?P<avif>.{4}ftypavi[fs])|(?P<heic>.{4}ftyp(?:hei[cxms]|hev[cx]|m[is]f1))"
    rb"|(?P<bmp>BM.{4}\0{4})|(?P<tiff>II\*\0|MM\0\*)",
    re.DOTALL,
)
_SIGNATURE_BYTES: Final = 12
_ADDRESS: Final = re.compile(r"""[^\s()<>"']+""")


class BadPicture(FilesError):
    """A picture cannot be added. The message tells why."""


class _Pasted(Stored, frozen=True, omit_defaults=True):
    """The record of a pasted picture.

    A move to another owner or a restore changes the id of a file, but not its size and time.
    """

    owner: str
    file_id: str
    size: int
    modified: float
    # Where it was put for a copy of the document, whose text still has the original path.
    copied_to: str = ""

    def matches(self, file: Entry) -> bool:
        """Return whether a file still has the pasted content. Readers may not see any other content."""
        return file.is_own_file and (file.size, file.modified) == (self.size, self.modified)


_PASTED: Final = DOCUMENT_ROWS.columns(
    "picture/DIGEST", json_of(_Pasted), "the file of a pasted picture, by the SHA-256 of its path"
)
_COUNT: Final = DOCUMENT_ROWS.column("pictures", COUNTER, "the number of pasted pictures")


@frozen
class PastedPictures:
    _documents: Documents

    async def store(
        self, document: Document[Edit], name: str, upload_id: str, content: AsyncIterator[bytes]
    ) -> str:
        """Store a picture once for each `upload_id`, and return its path.

        Raises FilesError, QuotaExceeded.
        """
        start, extension = await _read_signature(content)
        key = _digest(f"{document.id} {upload_id}")
        folder_name = _folder_name(document.file, document.id)
        if (await document.row.get(_COUNT) or 0) >= MAX_PICTURES:
            raise BadPicture(
                tr(
                    "at most {limit} images can be added to a document",
                    limit=Number(MAX_PICTURES),
                )
            )
        actor = VISITOR if isinstance(document.visitor, Guest) else document.visitor.name
        tree = self._documents.trees.as_owner(document.address.owner, actor)
        await Space(tree).check(len(start))
        folder = await _ensure_folder(tree, document.address.entry_id, folder_name)
        name = f"{_stem(name) or 'picture'}-{key[:8]}.{extension}"
        try:
            upload = await Uploads(tree).start(folder.id, name, upload_id=key, keep_both=True)
        except AlreadyStored as error:
            file = error.entry
        else:
            try:
                await upload.write(start)
                async for piece in content:
                    await upload.write(piece)
                await upload.scan()
                await self.confirm_editor(document)
                file = await upload.finish()
            except BaseException:
                await upload.abort()
                raise
        path = f"{folder.name}/{file.name}"
        await _note(document.writable_row(), _PASTED[_digest(path)], _pasted(tree.user, file))
        return path

    async def confirm_editor(self, document: Document[Edit]) -> None:
        """Raise FilesError if the right to edit has ended."""
        (await self._documents.open(document.visitor, document.id)).require(Edit)

    async def find(self, document: Document[Read], path: str) -> Entry | None:
        """Return the picture that was pasted with this path, wherever it is now."""
        found = await self._locate(document.id, document.address, path)
        return found[1] if found else None

    async def document_of(self, file: Address) -> str | None:
        """Return the id of a file's document if it has pasted pictures. No access is checked."""
        trees = self._documents.trees
        mark = await trees.tree(file.owner).row.get(MARKS[file.entry_id])
        if mark is None:
            return None
        row = self._documents.row(mark.document_id)
        head = await follow(trees, row) if await row.get(_COUNT) else None
        return mark.document_id if head and head.address == file else None

    async def bring_along(self, copier: Copier) -> None:
        """Copy the pasted pictures that are referenced by the Markdown files that `copier` has written."""
        for original_id, copy_id in copier.markdown_files.items():
            copy = Address(copier.target.user, copy_id)
            original = Address(copier.source.user, original_id)
            # In a move, the document has usually gone to the copy.
            for source in (original, copy) if copier.is_move else (original,):
                if document_id := await self.document_of(source):
                    with suppress(FilesError):  # The copy is no text, or has been deleted.
                        if source == copy:
                            await self._follow_move(document_id, copier)
                        await self._bring(document_id, source, copier.target, copy)
                    break

    async def set_aside_removed(
        self, owner: str, folder_id: str, files: Mapping[str, Entry]
    ) -> None:
        """Move the pictures that no text names out of a folder, before it gets new readers.

        `files` are the folder's files that have documents, by the ids of these. Revisions and copies of a
        document still find the pictures.
        """
        tree = self._documents.trees.as_owner(owner)
        removed = await self._removed_ids(tree, files)
        found = await Locator(tree).entries(removed) if removed else []
        items = [Item(x.folder, x.name) for folder, x in found if folder.is_within(folder_id)]
        if not items:
            return
        team_folder = team_folder_id(owner)
        if folder_id == team_folder:  # Only the trash is outside of it.
            result = await Editor(tree).delete(items)
        else:
            parent_id = team_folder if found[0][0].is_within(team_folder) else ROOT
            result = await Editor(tree).move(items, (await _aside_folder(tree, parent_id)).id)
        if result.failed:
            raise result.failed[0][1]

    async def _removed_ids(self, tree: Tree[Read], files: Mapping[str, Entry]) -> set[str]:
        """Return the ids of the files that were pasted into documents, and that none of them names now."""
        pasted, named = set[str](), set[str]()
        for document_id, file in files.items():
            row = self._documents.row(document_id)
            if not await row.get(_COUNT):
                continue
            with suppress(NotEditable, NoSuchEntry):
                text = (await read_text(tree, (await tree.find_id(file.id))[1])).text
                paths = await self._listed_paths(document_id, text)
                digests = set(map(_digest, paths))
                async for each in row.scan(_PASTED):
                    (named if each.key in digests else pasted).add(each.value.file_id)
        return pasted - named

    async def _follow_move(self, document_id: str, copier: Copier) -> None:
        """Note the new ids of the pictures that have moved together with their document."""
        row = self._documents.row(document_id)
        async for each in row.scan(_PASTED):
            if copy_id := copier.moved.get(each.value.file_id):
                pasted = replace(each.value, owner=copier.target.user, file_id=copy_id)
                await _note(row, each.column, pasted)

    async def _bring(
        self, source_id: str, source: Address, tree: Tree[Edit], copy: Address
    ) -> None:
        tree.forget()
        _, file = await tree.find_id(copy.entry_id)
        paths = await self._listed_paths(source_id, (await read_text(tree, file)).text)
        if not paths:
            return
        row = self._documents.row(await self._documents.ensure(copy))
        for path in paths:
            column = _PASTED[_digest(path)]
            if (await row.get(_COUNT) or 0) >= MAX_PICTURES and not await row.get(column):
                continue
            if found := await self._locate(source_id, source, path):
                pasted, picture = found
                # Without space or a free name, the copy shows the file of the original.
                with suppress(FilesError, QuotaExceeded):
                    if beside := await self._find_beside(pasted, copy, path):
                        pasted, _ = beside
                    else:
                        copier = Copier(self._documents.trees.tree(pasted.owner), tree)
                        pasted = await _put_beside(copier, picture, file, path) or pasted
                await _note(row, column, pasted)

    async def _listed_paths(self, document_id: str, text: str) -> list[str]:
        """Return the paths in a text that belong to pasted pictures of a document."""
        row, listed = self._documents.row(document_id), list[str]()
        named = await self._documents.trees.environment.run_in_thread(_named_paths, text)
        for paths in chunks(named, PAGE_CELLS):
            cells = await row.get_many([_PASTED[_digest(each)] for each in paths])
            listed += (path for path, cell in zip(paths, cells, strict=True) if cell)
        return listed

    async def _locate(
        self, document_id: str, address: Address, path: str
    ) -> tuple[_Pasted, Entry] | None:
        """Return where a pasted picture is now, and its file."""
        trees, owner, column = self._documents.trees, address.owner, _PASTED[_digest(path)]
        row = self._documents.row(document_id)
        pasted = await row.get(column)
        if pasted is None:
            return None
        for each in dict.fromkeys((pasted.owner, owner)):  # A new owner has it with the same id.
            with suppress(NoSuchEntry):
                _, file = await trees.tree(each).find_id(pasted.file_id)
                if pasted.matches(file):
                    return replace(pasted, owner=each), file
        if found := await self._find_beside(pasted, address, path):
            with suppress(FilesError):
                await _note(row, column, found[0])
                return found
        return None

    async def _find_beside(
        self, pasted: _Pasted, address: Address, path: str
    ) -> tuple[_Pasted, Entry] | None:
        """Look for a picture by its paths from the file at `address`."""
        for each in filter(None, (path, pasted.copied_to)):
            with suppress(FilesError):
                file = await find_for_owner(self._documents.trees, address, each)
                if pasted.matches(file):
                    return replace(pasted, owner=address.owner, file_id=file.id), file
        return None


async def copy_pictures(source: ReadOnlyRow, target: Row) -> None:
    """Copy the records of pasted pictures from one document's row to another's."""
    async for each in source.scan(_PASTED):
        if await target.get(each.column) is None:
            await _note(target, each.column, each.value)


def _named_paths(text: str) -> list[str]:
    """Return the strings in a text that may be paths of pasted pictures, in Markdown or HTML syntax."""
    return sorted({parse_path(each) for each in _ADDRESS.findall(text) if "-pictures-" in each})


async def _put_beside(copier: Copier, picture: Entry, file: Entry, path: str) -> _Pasted | None:
    """Copy a picture into a folder named after `file`. Return None if a different file is in the way.

    `path` stays free, because a later request may bring the original folder.
    """
    tree, name = copier.target, path.rpartition("/")[2]
    # A move keeps the id of the document, so the digits come from that of the file.
    folder = await _ensure_folder(tree, file.id, _folder_name(file, _digest(file.id)))
    copy = await tree.find(folder.id, name) or await copier.copy_file(picture, folder.id, name)
    pasted = _Pasted(tree.user, copy.id, picture.size, picture.modified, f"{folder.name}/{name}")
    return pasted if pasted.matches(copy) else None


async def _read_signature(content: AsyncIterator[bytes]) -> tuple[bytes, str]:
    """Return the first bytes of a picture, and the file extension for its type."""
    start = b""
    while len(start) < _SIGNATURE_BYTES and (piece := await next_or_none(content)):
        start += piece
    match = _SIGNATURES.match(start)
    if match is None or match.lastgroup is None:
        raise BadPicture(
            tr("an image must be a PNG, JPEG, GIF, WebP, AVIF, HEIC, BMP or TIFF file")
        )
    return start, match.lastgroup


async def _ensure_folder(tree: Tree[Edit], file_id: str, name: str) -> Entry:
    parent, _ = await tree.find_id(file_id)
    try:
        return await Editor(tree).create_folder(parent.id, name)
    except NameTaken as error:
        if error.entry.owner or not error.entry.is_folder:
            raise BadPicture(
                tr("the folder “{name}” cannot be created: its name is taken", name=name)
            ) from error
        return error.entry


async def _aside_folder(tree: Tree[Edit], parent_id: str) -> Entry:
    """Create a folder for removed pictures. It is a new one, because an existing one may be shared."""
    with speaking(await tree.storage.common.locales.of(tree.user)):
        name = translate(tr("Images removed from documents"))
    return await Editor(tree).create_folder(
        parent_id, await tree.distinct_name(parent_id, name, "folder")
    )


@retry_on_conflict
async def _note(row: Row, column: Column[_Pasted], pasted: _Pasted) -> None:
    head, old = await row.read_many((HEAD, column))
    if not head:
        raise NoSuchDocument
    await row.mutate([head.if_unchanged(), *old.replace(pasted), _COUNT.add(0 if old else 1)])


def _pasted(owner: str, file: Entry) -> _Pasted:
    return _Pasted(owner, file.id, file.size, file.modified)


def _folder_name(file: Entry, digits: str) -> str:
    return f"{_stem(file.name) or 'document'}-pictures-{digits[:6]}"


def _stem(name: str) -> str:
    """Return the words of a file name without its extension, in a form that every file system accepts."""
    stem = unicodedata.normalize("NFC", (name.rpartition(".")[0] or name)[:_MAX_STEM])
    return "-".join(
        "".join(x if unicodedata.category(x)[0] in "LMN" else " " for x in stem).split()
    )


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
