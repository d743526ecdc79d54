"""Copying files and their versions, also between the trees of two owners. For folders, see `staging`.

A copy shares the chunks of its original. Until an upgrade is finalized, it gets its own.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import aclosing, asynccontextmanager
from functools import partial
from typing import Any, NamedTuple, Unpack

from attrs import define, field

from penncloud.platform.i18n import tr
from penncloud.services.base.blobs import BlobDamaged, BlobRef, NewBlob, UploadExpired
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.records import Column
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.history.versions import publish_version
from penncloud.services.files.tree.cells import VERSIONS, entry_column
from penncloud.services.files.tree.document_marks import is_markdown
from penncloud.services.files.tree.entries import Entry, FilesError, FileVersion, clean_name
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.uploads import FileOptions, NewFile, Uploads, scanner_for
from penncloud.store.table import Conflict


class DamagedFile(FilesError):
    def __init__(self, name: str) -> None:
        super().__init__(tr("“{name}” is damaged on the server, and cannot be copied", name=name))


class Original(NamedTuple):
    """A content to copy, and the cell that refers to it."""

    blob: BlobRef
    column: Column[Any]
    cell_version: int
    name: str

    @staticmethod
    def of_file(file: Entry) -> Original:
        column = entry_column(file.folder, file.kind, file.name)
        return Original(file.blob, column, file.version, file.name)

    @staticmethod
    def of_version(file_id: str, name: str, version: FileVersion) -> Original:
        return Original(version.blob, VERSIONS[file_id, version.number], version.cell_version, name)


class CopiedContent(NamedTuple):
    ref: BlobRef
    blob: NewBlob


async def can_share(tree: Tree[Read]) -> bool:
    """Return whether copies share their chunks. The previous release would delete them too early."""
    return await tree.storage.common.migrations.is_finalized(NEW_FORMATS)


@define
class Copier:
    """Copies files, possibly to another owner, and remembers which.

    `is_move`: the copies will replace their originals. `count_bytes` is told the bytes that are really
    copied, and can raise an error to stop that.
    """

    source: Tree[Read]
    target: Tree[Edit]
    is_move: bool = False
    count_bytes: Callable[[int], None] = lambda _: None
    # Of a move: the ids of the copies by those of their originals; None if one continues another file.
    moved: dict[str, str | None] = field(factory=dict)
    # The ids of the copies of Markdown files, by those of their originals.
    markdown_files: dict[str, str] = field(factory=dict)

    @retry_on_conflict
    async def copy_file(
        self, file: Entry, target_id: str, name: str, **options: Unpack[FileOptions]
    ) -> Entry:
        """Copy a file as it is now, with its time, checksum and properties.

        Raises DamagedFile and the errors of `Uploads.start`.
        """
        self.source.forget()
        _, original = await self.source.find_id(file.id)
        options["modified"] = original.modified
        options["checksum"] = original.checksum
        options["properties"] = original.properties
        options["copy_of"] = original
        new = NewFile(target_id, clean_name(name), started=self.target.now(), **options)
        uploads = Uploads(self.target)
        await uploads.check(new, original.size)
        async with self.contents([Original.of_file(original)]) as [content]:
            try:
                copy = await uploads.store(new, "", content.ref, content.blob)
            except UploadExpired as error:  # A purge has collected it.
                raise Conflict(0, None) from error
        if is_markdown(original.name):
            self.markdown_files[original.id] = copy.id
        return copy

    async def copy_version(self, file: Entry, version: FileVersion, copy_id: str) -> None:
        """Give the copy of a file one of its versions. Raises NoSuchEntry, DamagedFile, Conflict."""
        async with self.contents([Original.of_version(file.id, file.name, version)]) as [content]:
            await publish_version(self.target, copy_id, version, content.ref, content.blob)

    @asynccontextmanager
    async def contents(self, originals: Sequence[Original]) -> AsyncIterator[list[CopiedContent]]:
        """Yield copies of contents, to be published in the target. An error deletes unpublished ones.

        Raises DamagedFile, the errors of the virus scanner, and Conflict if an original has changed.
        """
        copies: dict[Original, CopiedContent] = {}
        try:
            try:
                await self._copy_contents(originals, copies)
            except DamagedFile:
                await self._check_unchanged(originals)  # Perhaps it has only been deleted.
                raise
            await self._check_unchanged(originals)
            self.target.forget()
            yield [copies[each] for each in originals]
        except BaseException:
            for each in copies.values():
                await each.blob.abort()
            raise

    async def _copy_contents(
        self, originals: Sequence[Original], copies: dict[Original, CopiedContent]
    ) -> None:
        blobs, row = self.target.blobs, self.target.writable_row()
        await self.target.expect_change()
        chunked = [each for each in originals if each.blob.chunks]
        if chunked and await can_share(self.target):
            shared = await blobs.share(row, [each.blob for each in chunked])
            copies.update(
                (x, CopiedContent(y.ref, y)) for x, y in zip(chunked, shared, strict=True)
            )
        small = await blobs.read_inline([each.blob for each in originals])
        for original in originals:
            try:
                await self._scan(original)
                if original.blob in small or not original.blob.size:
                    inline = blobs.create_inline(row, small.get(original.blob, b""))
                    copies[original] = CopiedContent(inline.ref, inline)
                elif original not in copies:
                    copies[original] = await self._copy_bytes(original.blob)
            except BlobDamaged as error:
                raise DamagedFile(original.name) from error

    async def _scan(self, original: Original) -> None:
        tree = self.target
        if scanner := scanner_for(tree):
            content, client = (
                partial(tree.blobs.read, original.blob),
                f"{tree.actor} for {tree.user}",
            )
            await scanner.check(content, original.blob.size, name=original.name, client=client)

    async def _copy_bytes(self, blob: BlobRef) -> CopiedContent:
        writer = await self.target.create_blob()
        try:
            async with aclosing(self.source.blobs.read(blob)) as pieces:
                async for piece in pieces:
                    self.count_bytes(len(piece))
                    await writer.write(piece)
            return CopiedContent(await writer.finish(), writer)
        except BaseException:
            await writer.abort()
            raise

    async def _check_unchanged(self, originals: Sequence[Original]) -> None:
        """Raise Conflict unless the originals are still referred to, see `Blobs.share`."""
        row = FILE_ROWS.open(self.source.storage.common.table, self.source.user)
        slots = await row.read_many([each.column for each in originals], max_value=0)
        if [each.version for each in slots] != [each.cell_version for each in originals]:
            raise Conflict(0, None)
