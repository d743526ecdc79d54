"""Checks that a backup contains the content of every file and message that its cells refer to.

See `base.references`. A missing or truncated content cell is called a *gap*.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from functools import partial
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.scheduling.long_work import chunks
from penncloud.platform.stored import decode_json
from penncloud.services.backups.storage.layers import CellName, SavedCell, size_of
from penncloud.services.backups.storage.repository import (
    CellObserver,
    Manifest,
    Repository,
    ShowProgress,
    no_progress,
)
from penncloud.services.backups.storage.scratch import Scratch, Spool
from penncloud.services.base.blobs import INLINE_CONTENTS, BlobRef, chunk_cells
from penncloud.services.base.declarations import Feature
from penncloud.services.base.references import BackupCell, prefixes_of
from penncloud.store.table import BLOB_ROWS
from penncloud.store.wire.fields import quote

_MAX_LISTED: Final = 20
# With more changes in memory, all references are checked instead.
_MAX_CHANGED_BYTES: Final = 48 * 1024 * 1024
_OBJECT_BYTES: Final = 200
# The ids of blobs and messages.
_ID: Final = re.compile(rb"[0-9a-f]{32,}")


@frozen
class Gap:
    """A piece of file or message content that is absent from a backup, or has the wrong size.

    `needed_by` describes the file or message. Without `is_content`, it is any other cell that was damaged.
    """

    needed_by: str
    is_absent: bool = True
    is_content: bool = True


class ContentsMissing(PennCloudError):
    """The contents of some files or messages are missing. The message lists them."""

    def __init__(self, gaps: dict[CellName, Gap], consequence: str) -> None:
        super().__init__(f"{describe_gaps(gaps)}\n{consequence}")


def describe_gaps(gaps: dict[CellName, Gap], limit: int = _MAX_LISTED) -> str:
    """Return report lines: the number of incomplete files and messages, and the first few names."""
    names = sorted({gap.needed_by for gap in gaps.values()})
    lines = [f"files and messages with missing contents: {len(names):,}"]
    lines += [f"  {name}" for name in names[:limit]]
    if len(names) > limit:
        lines.append(f"  and {len(names) - limit:,} more")
    return "\n".join(lines)


def with_lacking(gaps: dict[CellName, Gap], lacking: Iterable[CellName]) -> dict[CellName, Gap]:
    """Add the cells that a backup lacks to its gaps. Chunks matter only if they are gaps already."""
    names = (name for name in lacking if not name[0].startswith(BLOB_ROWS))
    others = {name: Gap(_describe(*name), is_content=False) for name in names}
    return others | gaps


def _describe(row: bytes, col: bytes) -> str:
    return f"the column “{quote(col).decode()}” of the row “{quote(row).decode()}”"


class GapSearch:
    """Finds the contents that a backup refers to but lacks, in one pass over its cells. It must be closed.

    The contents, and the cells that refer to them, wait in temporary files.
    """

    def __init__(self, features: Sequence[type[Feature]]) -> None:
        self._finders = _Finders(features)
        self._contents = Scratch(SavedCell)
        self._referring = Spool(SavedCell)
        self._remembered = Spool(SavedCell)

    def add(self, cells: Sequence[SavedCell]) -> None:
        """Add cells of the backup, in any order."""
        finders = self._finders
        self._contents.add(
            (cell.row + b"\0" + cell.col, content)
            for cell in cells
            if (content := finders.as_content(cell)) is not None
        )
        self._referring.add([cell for cell in cells if cell.col.startswith(finders.referring)])
        self._remembered.add([cell for cell in cells if cell.col.startswith(finders.remembered)])

    def finish(self, read: Callable[[SavedCell], bytes]) -> dict[CellName, Gap]:
        """Return the missing cells. `read` returns the value of a cell."""
        search = _Search(
            lambda row, col: self._contents.get(row + b"\0" + col), read, self._finders
        )
        for cell in self._remembered.items():
            search.remember(cell)
        search.check(self._referring.items())
        return search.gaps

    def close(self) -> None:
        self._contents.close()
        self._referring.close()
        self._remembered.close()


def find_gaps(
    cells: Iterable[SavedCell],
    read: Callable[[SavedCell], bytes],
    features: Sequence[type[Feature]],
) -> dict[CellName, Gap]:
    """Return the cells of file and message contents that a backup refers to but lacks, see `GapSearch`."""
    with closing(GapSearch(features)) as search:
        for part in chunks(cells):
            search.add(part)
        return search.finish(read)


class ChangedReferences:
    """Checks that a new backup has lost no file or message content, by examining only the changed cells.

    New references are followed. An old one breaks only if its content goes. Services delete a content after
    the cell that refers to it or lists it as garbage, so its id must be in another cell that has gone.
    """

    def __init__(self, features: Sequence[type[Feature]]) -> None:
        self._finders = _Finders(features)
        self._added: list[SavedCell] = []
        self._removed_ids: set[bytes] = set()
        self._released_ids: set[bytes] = set()
        self._free_bytes = _MAX_CHANGED_BYTES

    def give_up(self) -> None:
        self._added, self._removed_ids, self._released_ids = [], set(), set()
        self._free_bytes = -1

    def add(self, removed: Iterable[SavedCell], added: Iterable[SavedCell]) -> None:
        """Record removed and added cells. A replaced cell counts as both."""
        if self._free_bytes < 0:
            return
        finders = self._finders
        for cell in removed:
            if finders.as_content(cell) is None:
                ids = _ID.findall(cell.col + b" " + cell.value)
            else:
                self._removed_ids.update(_ID.findall(cell.row + b" " + cell.col)[-1:] or [b""])
                self._free_bytes -= _OBJECT_BYTES
                ids = _ID.findall(cell.value)
            self._free_bytes -= _OBJECT_BYTES * len(set(ids) - self._released_ids)
            self._released_ids.update(ids)
        for cell in added:
            if cell.col.startswith(finders.referring) or cell.col.startswith(finders.remembered):
                self._added.append(cell)
                self._free_bytes -= _OBJECT_BYTES + size_of(cell)
        if self._free_bytes < 0:
            self.give_up()

    def are_intact(
        self, find: Callable[[bytes, bytes], SavedCell | None], read: Callable[[SavedCell], bytes]
    ) -> bool:
        """Return True if the changed cells prove that no content is missing; False if a full check is due.

        The full check is `find_gaps`. `find` looks up a cell in the new backup.
        """
        if self._free_bytes < 0 or not self._removed_ids <= self._released_ids:
            return False
        search = _Search(find, read, self._finders)
        for cell in self._added:
            search.remember(cell)
        search.check(self._added)
        return not search.gaps


def verify_backup(
    repository: Repository,
    manifest: Manifest,
    features: Sequence[type[Feature]],
    progress: ShowProgress = no_progress,
    observers: Sequence[CellObserver] = (),
) -> dict[CellName, Gap]:
    """Read a backup completely, and return its missing cells. See `Repository.verify`."""
    with closing(GapSearch(features)) as search:
        repository.verify(manifest, progress, [search.add, *observers])
        return with_lacking(search.finish(repository.value), manifest.lacking)


def typed_cells(repository: Repository, manifest: Manifest) -> Iterator[BackupCell]:
    """Yield all cells of a backup as `BackupCell` objects, whose values are read on demand."""
    for cell in repository.all_cells(manifest.name, manifest.tablets):
        yield BackupCell(cell.row, cell.col, partial(repository.value, cell))


class _Finders:
    """Holds each feature's `ReferenceFinder`, used to check that a backup has all referenced content.

    It also has the column prefixes that the finders handle.
    """

    def __init__(self, features: Sequence[type[Feature]]) -> None:
        self.all = [each.references() for each in features if each.references]
        self.referring = tuple(x for each in self.all for x in prefixes_of(each.referring))
        self.remembered = tuple(x for each in self.all for x in prefixes_of(each.remembered))
        self._contents = prefixes_of([INLINE_CONTENTS, *(x for f in self.all for x in f.contents)])
        self._links = prefixes_of([x for each in self.all for x in each.links])

    def as_content(self, cell: SavedCell) -> SavedCell | None:
        """Return what the completeness check keeps of a content cell, or None if nothing can refer to it."""
        if cell.col.startswith(self._contents):
            return SavedCell(b"", b"", 0, cell.size)
        return cell if cell.col.startswith(self._links) or cell.row.startswith(BLOB_ROWS) else None


class _Search:
    def __init__(
        self,
        find: Callable[[bytes, bytes], SavedCell | None],
        read: Callable[[SavedCell], bytes],
        finders: _Finders,
    ) -> None:
        self.gaps: dict[CellName, Gap] = {}
        self._find = find
        self._read = read
        self._finders = finders

    def remember(self, cell: SavedCell) -> None:
        for finder in self._finders.all:
            finder.remember(self._typed(cell.row, cell.col, cell))

    def check(self, cells: Iterable[SavedCell]) -> None:
        """Record the gaps in the contents to which the cells refer."""
        referring = self._finders.referring
        for cell in cells:
            if cell.col.startswith(referring):
                self._check(self._typed(cell.row, cell.col, cell))

    def _typed(self, row: bytes, col: bytes, cell: SavedCell) -> BackupCell:
        return BackupCell(row, col, partial(self._read, cell), self._find_typed)

    def _find_typed(self, row: bytes, col: bytes) -> BackupCell | None:
        cell = self._find(row, col)
        return None if cell is None else self._typed(row, col, cell)

    def _check(self, typed: BackupCell) -> None:
        for finder in self._finders.all:
            found = finder.find(typed)
            if found is None:
                continue
            if isinstance(found.content, BlobRef):
                self._check_blob(found.content, found.needed_by)
            else:
                self.gaps[found.content] = Gap(found.needed_by)

    def _check_blob(self, ref: BlobRef, needed_by: str) -> None:
        if self._check_chunks(ref, needed_by) and ref.parts_bytes:
            names = [(row, col) for row, col, _ in chunk_cells(ref)]
            text = b"".join(self._read(cell) for name in names if (cell := self._find(*name)))
            try:
                parts = decode_json(text, list[BlobRef])
            except msgspec.MsgspecError, UnicodeDecodeError:
                parts = []
                self.gaps[names[0]] = Gap(needed_by, is_absent=False)
            for part in parts:
                self._check_chunks(part, needed_by)

    def _check_chunks(self, ref: BlobRef, needed_by: str) -> bool:
        """Return whether the blob's own chunks are complete."""
        is_complete = True
        for row, col, size in chunk_cells(ref):
            chunk = self._find(row, col)
            if chunk is None or chunk.size > size or (chunk.size < size and not ref.is_compressed):
                self.gaps[row, col] = Gap(needed_by, is_absent=chunk is None)
                is_complete = False
        return is_complete
