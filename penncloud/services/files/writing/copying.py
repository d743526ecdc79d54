"""Copying files and folders, also between the trees of two owners."""

from __future__ import annotations

from contextlib import aclosing, suppress
from typing import NamedTuple, Unpack

from attrs import define, field
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.base.blobs import BlobDamaged
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.history.past import visible_versions
from penncloud.services.files.history.versions import add_version
from penncloud.services.files.tree.document_marks import is_markdown
from penncloud.services.files.tree.entries import (
    Entry,
    FilesError,
    IntoItself,
    Item,
    Moment,
    NameTaken,
    clean_name,
)
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.editing import Editor
from penncloud.services.files.writing.space import Space
from penncloud.services.files.writing.uploads import FileOptions, Uploads
from penncloud.services.identity.quotas import QuotaExceeded


class DamagedFile(FilesError):
    def __init__(self, file: Entry) -> None:
        super().__init__(
            tr("“{name}” is damaged on the server, and cannot be copied", name=file.name)
        )


class CopiedFile(NamedTuple):
    id: str
    etag: str
    original_etag: str


@define
class Copier:
    """Copies one file or folder tree, possibly to another owner.

    `is_move`: the copy will replace the original, so it keeps the times of creation.
    """

    source: Tree[Read]
    target: Tree[Edit]
    is_move: bool = False
    # Of a move: the copies by the ids of their originals; None if the content went into an existing file.
    moved: dict[str, CopiedFile | None] = field(factory=dict)
    # The ids of the copies of Markdown files, by those of their originals.
    markdown_files: dict[str, str] = field(factory=dict)
    # Files with versions, and their copies; None if the content went into an existing file.
    _with_versions: list[tuple[Entry, Entry | None]] = field(factory=list)

    async def copy(self, item: Item, target_id: str, name: str, *, overwrite: bool) -> Entry:
        """Copy a file, or a folder with its contents, into the folder `target_id`.

        With `overwrite`, a file becomes the new content of a file with that name. Other entries with that
        name are moved to the trash. If an error interrupts the copy of a folder, the copied part remains.

        Raises BadName, NameTaken, NoSuchEntry, Changed, IntoItself, TooDeep, QuotaExceeded. Raises
        DamagedFile after it has copied all other files.
        """
        folder, entry = await self.source.find_item(item)
        name = clean_name(name)
        if entry.is_folder and (await self.target.folder(target_id)).is_within(entry.id):
            raise IntoItself(entry)
        existing = await self.target.find(target_id, name)
        if existing is not None:
            if not overwrite:
                raise NameTaken(existing)
            if existing.id == entry.id or folder.is_within(existing.id):
                raise IntoItself(entry)
            if existing.is_own_file and not entry.is_folder:
                self._with_versions.append((entry, None))
                self.moved[entry.id] = None
                return await self.copy_file(entry, target_id, name, overwrite=True)
        if entry.size:
            await Space(self.target).check(entry.size)
        if existing is not None:
            (await Editor(self.target).delete([Item(target_id, name)])).single()
        return await self._copy_entry(entry, target_id, name)

    async def copy_file(
        self, original: Entry, target_id: str, name: str, **options: Unpack[FileOptions]
    ) -> Entry:
        """Copy a file with its time, checksum and properties."""
        options["modified"] = original.modified
        options["checksum"] = original.checksum
        options["properties"] = original.properties
        options["copy_of"] = original
        upload = await Uploads(self.target).start(
            target_id, name, size_bytes=original.size, **options
        )
        try:
            async with aclosing(self.source.read(original)) as pieces:
                async for piece in pieces:
                    await upload.write(piece)
            copy = await upload.finish()
        except BaseException as error:
            await upload.abort()
            if isinstance(error, BlobDamaged):
                raise DamagedFile(original) from error
            raise
        if is_markdown(original.name):
            self.markdown_files[original.id] = copy.id
        return copy

    async def copy_versions(self) -> bool:
        """Give the new files the versions of their originals. Return whether all were copied.

        It takes those that the acting user may see, and nobody else gets to see them.
        """
        with suppress(QuotaExceeded, FilesError, BlobDamaged):
            has_all = True
            for original, copy in self._with_versions:
                versions = await visible_versions(self.source, original)
                has_all &= len(versions) == len(await self.source.versions(original))
                moment = Moment.for_owner(original.id, await self.source.author())
                for version in versions:
                    if copy is None:
                        return False
                    await add_version(self.target, copy.id, replace(version, moment=moment))
            return has_all
        return False

    async def _copy_entry(self, original: Entry, target_id: str, name: str) -> Entry:
        created = original.created if self.is_move else None
        if not original.is_folder:
            copy = await self.copy_file(original, target_id, name, created=created)
            # If the copy already has versions, it continues another file, see `aside`.
            if self.is_move and original.has_versions:
                self._with_versions.append((original, None if copy.has_versions else copy))
            if self.is_move:
                copied = CopiedFile(copy.id, copy.etag, original.etag)
                self.moved[original.id] = None if copy.has_versions else copied
            return copy
        copy = await Editor(self.target).create_folder(
            target_id, name, created=created, original=original
        )
        damaged = None
        async for entry in self.source.children(original.id):
            try:
                await self._copy_entry(entry, copy.id, entry.name)
            except DamagedFile as error:
                damaged = damaged or error
        if damaged:
            raise damaged
        return await Editor(self.target).change(
            Item(target_id, name), modified=original.modified, properties=original.properties
        )
