"""Restores an owner's files from a backup. Nothing is deleted, and repeating it adds nothing.

A file or folder is recognized by its id, also if it was renamed or moved, and otherwise by its path. A text
file comes back with the comments, the pictures and the unsaved edits of its document.

If the trash has a newer version of a file, that version is copied back first, and the file then counts as
changed. It is not taken out of the trash, because its shares and public links would work again.

A damaged file that has not changed since the backup is replaced, and its content is not kept as a version.

This module also finds the blobs that a backup must contain for that.
"""

from __future__ import annotations

import hashlib
from contextlib import suppress
from typing import Final

from attrs import evolve, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.blobs import BlobRef, chunk_cells, is_lost, is_readable, skipping_lost
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.records import Row
from penncloud.services.base.references import BackupCell, Reference, ReferenceFinder
from penncloud.services.base.restoration import Restoration
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.contents.text_formats import NotEditable
from penncloud.services.files.documents.comments import copy_comments
from penncloud.services.files.documents.pasted_pictures import copy_pictures
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.documents.unsaved import document_rows
from penncloud.services.files.history.trash import TRASHED, all_trashed
from penncloud.services.files.history.versions import delete_versions
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.partial_uploads import PARTS, UPLOADS
from penncloud.services.files.home.team_folders import ensure_team_folder, top_folder_id
from penncloud.services.files.sheets.service import Sheets
from penncloud.services.files.tree.cells import ENTRIES, VERSIONS
from penncloud.services.files.tree.entries import (
    ROOT,
    Entry,
    FilesError,
    NoSuchEntry,
    numbered_name,
)
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.editing import Editor
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.quotas import QuotaExceeded

_Path = tuple[str, ...]
_CONFIRMED_AT_ONCE: Final = 16


@frozen
class _DeletedFiles:
    """The files in the trash, including those in deleted folders. `documents` is keyed by their ids."""

    by_id: dict[str, tuple[_Path, Entry]]
    by_path: dict[_Path, Entry]
    documents: dict[str, Row]

    @classmethod
    async def read(cls, tree: Tree[Read]) -> _DeletedFiles:
        found = []
        async for trashed in all_trashed(tree):
            top = (*trashed.path, trashed.entry.name)
            found.append((top, trashed.entry))
            if trashed.entry.is_folder and not trashed.entry.owner:
                found += [
                    ((*top, *path), x) async for path, x in tree.descendants(trashed.entry.id)
                ]
        files = [(path, each) for path, each in found if each.is_own_file]
        documents = await document_rows(tree) if files else {}
        return cls({each.id: (path, each) for path, each in files}, dict(files), documents)

    def successor(self, path: _Path, saved: Entry) -> tuple[_Path, Entry] | None:
        """Return the deleted file that a file of the backup has become, with its last path."""
        latest = self.by_path.get(path)
        if latest and latest.modified > saved.modified:
            return path, latest
        return self.by_id.get(saved.id)


@frozen
class FileRestore:
    _saved: Tree[Read]
    _tree: Tree[Edit]
    _restoration: Restoration
    _documents: Documents
    _sheets: Sheets

    async def run(self) -> None:
        """Restore the requested folders and files, and report each. Raises QuotaExceeded, Unavailable."""
        wanted = self._restoration
        folders = {ROOT: ROOT}  # the current folder ids by the saved ones
        has_wanted = False
        async for path, entry in self._saved.descendants(ROOT):
            if wanted.includes(path):
                has_wanted = True
                wanted.total += 0 if entry.is_folder else entry.size
        if wanted.folder and not has_wanted:
            return
        await self._prepare_team_folder()
        documents = await document_rows(self._saved)
        deleted = await _DeletedFiles.read(self._tree)
        async for path, entry in self._saved.descendants(ROOT):
            if entry.folder not in folders or not (
                wanted.includes(path) or wanted.leads_to_folder(path)
            ):
                continue
            try:
                if entry.is_folder:
                    folders[entry.id] = await self._folder(entry, folders[entry.folder])
                    continue
                wanted.done += entry.size
                folder_id, document = folders[entry.folder], documents.get(entry.id)
                await self._copy_newer(path, entry, folder_id, document, deleted)
                if written := await self._file(entry, folder_id, document):
                    wanted.add("/".join(path))
                    if written.name != entry.name:
                        remark = f"The version of the backup gets the name “{written.name}”."
                        wanted.remark("/".join(path), remark)
                else:
                    wanted.present += 1
            except PennCloudError as error:
                if not isinstance(error, FilesError) and not is_lost(error):
                    raise
                wanted.add("/".join(path), str(error))

    async def _prepare_team_folder(self) -> None:
        """Create a group's team folder, if it is missing, before files are restored into it.

        A new group may have none yet. An ordinary folder with its name would block it forever.
        """
        tree = self._tree
        if await top_folder_id(self._saved) == ROOT or await tree.find(ROOT, tree.user):
            return
        if await find_group(tree.table, tree.user):
            await ensure_team_folder(tree)

    async def _find(self, saved: Entry, folder_id: str) -> Entry | None:
        with suppress(NoSuchEntry):
            return (await self._tree.find_id(saved.id))[1]
        return await self._tree.find(folder_id, saved.name)

    def _other_name(self, saved: Entry, present: Entry) -> str:
        return numbered_name(present.name, f"backup of {self._restoration.day}", saved.kind)

    async def _folder(self, saved: Entry, parent_id: str) -> str:
        name, present = saved.name, await self._find(saved, parent_id)
        if present is not None and (present.owner or not present.is_folder):
            name = self._other_name(saved, present)
            present = await self._tree.find(parent_id, name)
        if present is None or present.owner or not present.is_folder:
            present = await Editor(self._tree).create_folder(
                parent_id, name, modified=saved.modified, created=saved.created, original=saved
            )
        return present.id

    async def _copy_newer(
        self,
        path: _Path,
        saved: Entry,
        folder_id: str,
        document: Row | None,
        deleted: _DeletedFiles,
    ) -> None:
        """If a missing file has a newer version in the trash, copy that into its place, or else name it."""
        successor = deleted.successor(path, saved)
        if successor is None or await self._find(saved, folder_id):
            return
        last_path, newer = successor
        newer_document = deleted.documents.get(newer.id)
        from_trash = evolve(self, saved=self._tree)
        edited = await self._unsaved_content(saved, document)
        remark = f"A newer version is in the trash, as “{'/'.join(last_path)}”."
        try:
            if (
                newer_edited := await from_trash._unsaved_content(newer, newer_document)
            ) is not None:
                if newer_edited == edited:
                    return
            elif await self._is_same(saved, newer, edited):
                return
            # The old folder of a moved file may be shared with people who have never seen this version.
            if last_path == path and not self._restoration.replaces:
                await from_trash._file(newer, folder_id, newer_document)
                remark = "The newer version from the trash has this name. That of the backup is beside it."
        except PennCloudError as error:
            if not isinstance(error, QuotaExceeded) and not is_lost(error):
                raise
        self._restoration.remark("/".join(path), remark)

    async def _unsaved_content(self, saved: Entry, document: Row | None) -> bytes | None:
        if document is None:
            return None
        return await self._sheets.unsaved_content(self._saved, saved, document)

    async def _file(self, saved: Entry, folder_id: str, document: Row | None) -> Entry | None:
        """Restore a file and return it, or return None if its content is already there."""
        edited = await self._unsaved_content(saved, document)
        file, is_new = await self._content(saved, folder_id, edited)
        if document:
            with suppress(NotEditable):
                document_id = await self._documents.ensure(Address(self._tree.user, file.id))
                await copy_comments(document, self._documents.row(document_id))
                await copy_pictures(document, self._documents.row(document_id))
        return file if is_new else None

    async def _content(
        self, saved: Entry, folder_id: str, edited: bytes | None
    ) -> tuple[Entry, bool]:
        """Write a backed-up file's content, or `edited` if given, unless an identical file is there.

        Return the file, and whether it was written.
        """
        name, replaced, is_damaged = saved.name, None, False
        if present := await self._find(saved, folder_id):
            is_damaged = await self._is_damaged(present)
            if not is_damaged and await self._is_same(saved, present, edited):
                return present, False
            folder_id, name = present.folder, present.name
            is_repair = is_damaged and present.blob.content_id == saved.blob.content_id
            if is_repair or (self._restoration.replaces and present.is_own_file):
                replaced = present.version
            else:
                name = self._other_name(saved, present)
                beside = await self._tree.find(folder_id, name)
                if beside is not None and await self._is_same(saved, beside, edited):
                    return beside, False
        upload = await Uploads(self._tree).start(
            folder_id,
            name,
            size_bytes=saved.size if edited is None else len(edited),
            replace=replaced,
            keep_both=replaced is None,
            modified=saved.modified,
            created=saved.created,
            checksum=saved.checksum if edited is None else "",
            properties=saved.properties,
            copy_of=saved,
        )
        try:
            if edited is None:
                async for piece in self._saved.read(saved):
                    await upload.write(piece)
            else:
                await upload.write(edited)
            file = await upload.finish()
        except BaseException:
            await upload.abort()
            raise
        if present and is_damaged:
            versions = await self._tree.versions(file)
            await delete_versions(
                self._tree, [(file.id, each) for each in versions if each.blob == present.blob]
            )
        return file, True

    async def _is_damaged(self, present: Entry) -> bool:
        if not (present.is_own_file and self._restoration.checks_contents):
            return False
        return not await is_readable(self._tree.read(present))

    async def _is_same(self, saved: Entry, present: Entry, edited: bytes | None) -> bool:
        if edited is not None:
            fits = present.is_own_file and present.size == len(edited)
            return fits and await self._has_digest(present, hashlib.sha256(edited).digest())
        if not present.is_own_file or present.size != saved.size:
            return False
        if present.blob.content_id == saved.blob.content_id:
            return True
        if hashes := await self._saved_hashes(saved):
            return await self._has_pieces(present, hashes)
        return await self._has_digest(present, await _digest(self._saved, saved))

    async def _saved_hashes(self, saved: Entry) -> list[tuple[int, bytes]]:
        """Return the size and SHA-256 of each chunk if all are known, so that nothing is downloaded."""
        hashes = []
        for part in await self._saved.blobs.parts(saved.blob):
            for row, column, size in chunk_cells(part):
                if part.is_compressed or not (known := self._restoration.saved_hash(row, column)):
                    return []
                hashes.append((size, known))
        return hashes

    async def _has_pieces(self, present: Entry, hashes: list[tuple[int, bytes]]) -> bool:
        offset = 0
        with skipping_lost():
            for size, expected in hashes:
                if await _digest(self._tree, present, offset, size) != expected:
                    return False
                offset += size
            return True
        return False

    async def _has_digest(self, present: Entry, digest: bytes) -> bool:
        with skipping_lost():
            return await _digest(self._tree, present) == digest
        return False


async def _digest(
    tree: Tree[Read], file: Entry, offset: int = 0, length: int | None = None
) -> bytes:
    digest = hashlib.sha256()
    async for piece in tree.read(file, offset, length):
        digest.update(piece)
    return digest.digest()


async def confirm_owners(tree: Tree[Read]) -> None:
    """Put the blobs of a restored tree into the lists of owners, which were saved at another moment."""

    async def confirm(blobs: list[BlobRef]) -> None:
        await gather_limited(_CONFIRMED_AT_ONCE, map(tree.blobs.confirm_owner, blobs))

    async for entries in tree.row.pages(ENTRIES):
        await confirm([each.blob for each in entries.values()])
    async for trashed in tree.row.pages(TRASHED):
        await confirm([each.entry.blob for each in trashed.values()])
    async for versions in tree.row.pages(VERSIONS):
        await confirm([each.blob for each in versions.values()])


class FileReferences(ReferenceFinder):
    """The blobs that a backup needs for files, their versions, the trash and unfinished uploads."""

    referring = (ENTRIES, TRASHED, VERSIONS, PARTS)
    remembered = (UPLOADS,)

    def __init__(self) -> None:
        # Owners and keys. The parts of other uploads belong to a file, or are being deleted.
        self._open_uploads: set[tuple[str, str]] = set()

    def remember(self, cell: BackupCell) -> None:
        owner = cell.row_of(FILE_ROWS)
        if owner and (upload := cell.value(UPLOADS)) and upload.state == "open":
            self._open_uploads.add((owner, upload.key))

    def find(self, cell: BackupCell) -> Reference | None:
        owner = cell.row_of(FILE_ROWS)
        if owner is None:
            return None
        if entry := cell.value(ENTRIES):
            return _reference(owner, "file", entry.blob, entry.name)
        if trashed := cell.value(TRASHED):
            return _reference(owner, "file in the trash", trashed.entry.blob, trashed.entry.name)
        if version := cell.value(VERSIONS):
            return _reference(owner, "earlier version of a file", version.blob)
        key = cell.key(PARTS)
        if key and (owner, key[0]) in self._open_uploads and (part := cell.value(PARTS)):
            return _reference(owner, "part of an upload", part.blob, part.name)
        return None


def _reference(owner: str, kind: str, blob: BlobRef, name: str = "") -> Reference | None:
    if not blob.id:
        return None  # It is a folder, or a file of another owner.
    what = f"{kind} {name!r}" if name else kind
    return Reference(f"{owner}: {what} (blob {blob.content_id})", blob)
