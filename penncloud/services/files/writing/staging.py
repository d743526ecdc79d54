"""Builds the copy of a file or folder out of sight, and keeps it up to date with its original.

The copy lies in the *stage*, a folder of the target that has no entry and no node. It counts in the quota.

The id of a copy follows from the id and the version of its original. So `update` needs no stored progress: it
compares the two trees, writes what is missing, and discards what is outdated.
"""

from __future__ import annotations

import hashlib
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from attrs import define, field
from msgspec.structs import replace

from penncloud.platform.i18n import Number, tr
from penncloud.platform.scheduling.long_work import chunks
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.blobs import BlobRef
from penncloud.services.base.concurrency import gather
from penncloud.services.base.rights import Read
from penncloud.services.files.history.past import visible_versions
from penncloud.services.files.history.trash import detach
from penncloud.services.files.history.versions import append_version
from penncloud.services.files.tree.cells import (
    FILE_ID_END,
    MAX_DEPTH,
    VERSIONS,
    delete_entry,
    new_id,
    put_entry,
)
from penncloud.services.files.tree.changes import Change, record
from penncloud.services.files.tree.document_marks import is_markdown
from penncloud.services.files.tree.entries import (
    Entry,
    FileVersion,
    Moment,
    TooDeep,
    with_unknown_of,
)
from penncloud.services.files.tree.folder_sizes import put_counter, size_columns
from penncloud.services.files.tree.index import MAX_INDEX_CELLS
from penncloud.services.files.tree.rows import FILES
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.copying import Copier, DamagedFile, Original
from penncloud.services.files.writing.space import Space
from penncloud.services.identity.quotas import QuotaExceeded, add_to_used
from penncloud.store.table import PAGE_CELLS, SubOperation

# An entry takes up to four of the 256 sub-operations of a mutation, and its index.
ENTRIES_AT_ONCE: Final = 248 // (4 + MAX_INDEX_CELLS)
_DISCARDED_AT_ONCE: Final = 248 // (5 + 2 * MAX_INDEX_CELLS)
# If bytes have to be copied, a crash or an error costs at most these, or one file.
_BYTES_AT_ONCE: Final = 256 * 1024 * 1024
_ID_CHARS: Final = 24

# Executes operations in the target, if the stage is still hidden. It is told the entries that they add.
Write = Callable[[Sequence[SubOperation], Sequence[Entry]], Awaitable[object]]


class _File(NamedTuple):
    """What is remembered of each copied file."""

    id: str
    copy_id: str
    name: str
    has_versions: bool

    @property
    def outline(self) -> Entry:
        return Entry(self.id, self.name, "file", 0.0, has_versions=self.has_versions)


@define
class _Contents:
    """What has been copied of a folder."""

    size: int = 0
    files: list[_File] = field(factory=list)


def staged_id(original: Entry, parent_id: str) -> str:
    """Return the id of the copy of an entry in a folder of the stage."""
    digest = hashlib.sha256(f"{parent_id}/{original.id}/{original.version}".encode()).hexdigest()
    end = "" if original.is_folder else FILE_ID_END
    return digest[: _ID_CHARS - len(end)] + end


def unstage(staged: Entry) -> list[SubOperation]:
    """Return operations that take an entry out of its folder in the stage. Its node stays."""
    columns = size_columns(staged.folder, staged.name) if staged.is_folder else ()
    return [*delete_entry(staged), *(each.delete() for each in columns)]


@define
class Staging:
    """The copy of one file or folder in the stage `_stage_id`.

    `_keeps_history`: the copy gets the versions and the document of its original.
    """

    _copier: Copier
    _stage_id: str
    _write: Write
    _keeps_history: bool
    # The first file that a copy had to leave out. A move leaves out none.
    damage: DamagedFile | None = None
    has_all_versions: bool = True
    # By the ids of their copies: the folders that were complete at a `tree_version`, and the files.
    _folders: dict[str, tuple[int, _Contents]] = field(factory=dict)
    _histories: set[str] = field(factory=set)
    _versioned: list[_File] = field(factory=list)

    async def update(self, original: Entry, depth: int) -> None:
        """Make the stage contain a copy of `original`, for a folder that has this depth.

        Raises TooDeep, QuotaExceeded, DamagedFile, and Conflict if it should be called again.
        """
        contents = await self._fill(self._stage_id, _only(original), depth)
        self._note(contents.files)
        # They come last, because they may be left out for lack of space.
        for files in chunks(self._versioned, ENTRIES_AT_ONCE):
            if new := [each for each in files if each.copy_id not in self._histories]:
                self.has_all_versions &= await self._copy_versions(new)
                self._histories.update(each.copy_id for each in new)

    async def recall(self, original: Entry) -> None:
        """Tell the copier what an earlier `update` has copied. The original is in the trash."""
        self._note([each async for each in self._files_in(original, self._stage_id)])

    async def orphaned_versions(self) -> list[tuple[str, FileVersion]]:
        """Return the copied versions whose originals have been deleted, with the ids of their files."""
        found = []
        for files in chunks(self._versioned, ENTRIES_AT_ONCE):
            for orphans in await gather(map(self._orphans_of, files)):
                found += orphans
        return found

    async def _orphans_of(self, file: _File) -> list[tuple[str, FileVersion]]:
        originals = await self._copier.source.versions(file.outline)
        times = {(each.replaced, each.modified) for each in originals}
        copied = await self._copier.target.row.values(VERSIONS.under(file.copy_id))
        return [(file.copy_id, x) for x in copied if (x.replaced, x.modified) not in times]

    async def _files_in(self, original: Entry, parent_id: str) -> AsyncIterator[_File]:
        copy_id = staged_id(original, parent_id)
        if not original.is_folder:
            yield _File(original.id, copy_id, original.name, original.has_versions)
            return
        async for child in self._copier.source.children(original.id):
            async for each in self._files_in(child, copy_id):
                yield each

    def _note(self, files: Sequence[_File]) -> None:
        self._versioned = [each for each in files if each.has_versions]
        copier = self._copier
        copier.markdown_files = {x.id: x.copy_id for x in files if is_markdown(x.name)}
        if copier.is_move:
            copier.moved = {x.id: x.copy_id if self._keeps_history else None for x in files}

    async def _fill(
        self, folder_id: str, pages: AsyncIterator[Sequence[Entry]], depth: int
    ) -> _Contents:
        """Make a folder of the stage contain copies of these entries, and nothing else."""
        unseen = {x.name: x async for page in _pages(self._copier.target, folder_id) for x in page}
        contents, names = _Contents(), set[str]()
        async for page in pages:
            # While the pages are read, a file can take the name of a folder.
            originals = [each for each in page if each.name not in names]
            names.update(each.name for each in originals)
            copies = {x.name: unseen.pop(x.name) for x in originals if x.name in unseen}
            expected = {staged_id(each, folder_id) for each in originals}
            outdated = [each for each in copies.values() if each.id not in expected]
            await self._discard(outdated)
            copies = {name: each for name, each in copies.items() if each.id in expected}
            for batch in _batches([each for each in originals if each.name not in copies]):
                copies |= {x.name: x for x in await self._copy_readable(batch, folder_id, depth)}
            for original in (each for each in originals if each.name in copies):
                await self._add(contents, original, copies[original.name], depth)
        await self._discard(list(unseen.values()))
        return contents

    async def _add(self, contents: _Contents, original: Entry, copy: Entry, depth: int) -> None:
        """Add a copy to the contents of its folder. If it is a folder, fill it."""
        if not original.is_folder:
            contents.size += copy.size
            contents.files.append(_File(original.id, copy.id, original.name, original.has_versions))
            return
        version, below = self._folders.pop(copy.id, (None, _Contents()))
        if version != original.tree_version:
            below = await self._fill(copy.id, _pages(self._copier.source, original.id), depth + 1)
        if (copy.size, copy.modified) != (below.size, original.modified):
            changed = replace(copy, size=below.size, modified=original.modified)
            await self._write([*put_entry(changed, copy), put_counter(changed)], ())
        self._folders[copy.id] = original.tree_version, below
        contents.size += below.size
        contents.files += below.files

    async def _discard(self, copies: Sequence[Entry]) -> None:
        """Move entries to a folder that is deleted permanently."""
        for batch in chunks(copies, _DISCARDED_AT_ONCE):
            bin_id = new_id(self._copier.target.environment)
            operations: list[SubOperation] = [detach(bin_id)]
            for each in batch:
                operations += [*unstage(each), *put_entry(replace(each, folder=bin_id))]
            await self._write(operations, ())

    async def _copy_readable(
        self, originals: Sequence[Entry], folder_id: str, depth: int
    ) -> list[Entry]:
        try:
            return await self._copy(originals, folder_id, depth)
        except DamagedFile as error:
            if self._copier.is_move or folder_id == self._stage_id:
                raise
            if len(originals) == 1:
                self.damage = self.damage or error
                return []
        return [
            x for each in originals for x in await self._copy_readable([each], folder_id, depth)
        ]

    async def _copy(self, originals: Sequence[Entry], folder_id: str, depth: int) -> list[Entry]:
        """Copy files, and folders without their contents, with one mutation."""
        target = self._copier.target
        files = [each for each in originals if not each.is_folder]
        if len(files) < len(originals) and depth >= MAX_DEPTH:
            raise TooDeep(
                tr("folders can be nested up to {limit} levels deep", limit=Number(MAX_DEPTH))
            )
        copies = [self._new_folder(each, folder_id) for each in originals if each.is_folder]
        operations: list[SubOperation] = [put_counter(each) for each in copies]
        if files:
            operations += await self._charge(sum(each.size for each in files))
        async with self._copier.contents([Original.of_file(each) for each in files]) as contents:
            for original, content in zip(files, contents, strict=True):
                copies.append(await self._new_file(original, content.ref, folder_id))
                operations += content.blob.publish_operations()
            operations += (step for each in copies for step in put_entry(each))
            if folder_id != self._stage_id:
                author, now = await target.author(), target.now()
                operations.append(record([Change.of("added", x, author, now) for x in copies]))
            await self._write(operations, copies)
        return copies

    async def _charge(self, size_bytes: int) -> list[SubOperation]:
        """Make room like an upload, and return the operations that count bytes in the quota."""
        space = Space(self._copier.target)
        usage = await space.room_for(size_bytes)
        if size_bytes > usage.free:
            usage = await space.make_room(usage, size_bytes)
        return add_to_used(size_bytes, usage.maximum(FILES))

    def _new_folder(self, original: Entry, folder_id: str) -> Entry:
        copy = Entry(
            staged_id(original, folder_id),
            original.name,
            "folder",
            original.modified,
            original.size,
            folder=folder_id,
            properties=original.properties,
            created=self._created(original),
        )
        return keep_unknown(original, copy)

    async def _new_file(self, original: Entry, content: BlobRef, folder_id: str) -> Entry:
        copy = Entry(
            id=staged_id(original, folder_id),
            name=original.name,
            kind="file",
            modified=original.modified,
            size=content.size,
            blob=content,
            folder=folder_id,
            checksum=original.checksum,
            has_versions=original.has_versions and self._keeps_history,
            properties=original.properties,
            created=self._created(original),
            uploaded=self._copier.target.now(),
            author=await self._copier.target.author(),
        )
        return with_unknown_of(original, copy)

    def _created(self, original: Entry) -> float:
        if self._copier.is_move and original.created is not None:
            return original.created
        return self._copier.target.now()

    async def _copy_versions(self, files: Sequence[_File]) -> bool:
        """Give copies the versions that the acting user may see. Return whether they have all."""
        if not self._keeps_history:
            return False
        found = await gather(map(self._missing_versions, files))
        with suppress(QuotaExceeded, DamagedFile):
            # A version gets its number from its mutation, so each mutation can add one to a file.
            for number in range(max(len(missing) for missing, _ in found)):
                pairs = zip(files, (missing for missing, _ in found), strict=True)
                await self._add_versions([(x, y[number]) for x, y in pairs if number < len(y)])
            return all(sees_all for _, sees_all in found)
        return False

    async def _missing_versions(self, file: _File) -> tuple[list[FileVersion], bool]:
        """Return the versions to copy, and whether the acting user sees all versions of the file."""
        source = self._copier.source
        visible = await visible_versions(source, file.outline)
        copied = await self._copier.target.row.values(VERSIONS.under(file.copy_id))
        missing, times = [], [(each.replaced, each.modified) for each in copied]
        for each in visible:
            if (each.replaced, each.modified) in times:
                times.remove((each.replaced, each.modified))
            else:
                missing.append(each)
        return missing, len(visible) == len(await source.versions(file.outline))

    async def _add_versions(self, versions: Sequence[tuple[_File, FileVersion]]) -> None:
        copier, size_bytes = self._copier, sum(each.size for _, each in versions)
        usage = await Space(copier.target).usage()
        usage.check(size_bytes)
        operations = add_to_used(size_bytes, usage.maximum(FILES))
        originals = [Original.of_version(file.id, file.name, each) for file, each in versions]
        async with copier.contents(originals) as contents:
            for (file, version), content in zip(versions, contents, strict=True):
                old = replace(version.of(file.outline), id=file.copy_id, blob=content.ref)
                # Nobody else gets to see them.
                moment = Moment.for_owner(file.id, await copier.source.author())
                operations.append(append_version(old, version.replaced, moment=moment))
                operations += content.blob.publish_operations()
            await self._write(operations, ())


async def _only(entry: Entry) -> AsyncIterator[Sequence[Entry]]:
    yield [entry]


async def _pages(tree: Tree[Read], folder_id: str) -> AsyncIterator[Sequence[Entry]]:
    listing = await tree.list(folder_id, limit=PAGE_CELLS)
    yield listing.entries
    while listing.cursor is not None:
        listing = await tree.list(folder_id, listing.cursor, PAGE_CELLS)
        yield listing.entries


def _batches(entries: Sequence[Entry]) -> Iterator[list[Entry]]:
    batch: list[Entry] = []
    for entry in entries:
        batch.append(entry)
        size_bytes = sum(each.size for each in batch if not each.is_folder)
        if len(batch) == ENTRIES_AT_ONCE or size_bytes >= _BYTES_AT_ONCE:
            yield batch
            batch = []
    if batch:
        yield batch
