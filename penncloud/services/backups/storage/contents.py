"""Checks that a backup has every content to which its cells refer, see `base.references`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.services.backups.storage.layers import CellName, SavedCell
from penncloud.services.backups.storage.repository import (
    Manifest,
    Repository,
    ShowProgress,
    no_progress,
)
from penncloud.services.base.blobs import INLINE_CONTENTS, BlobRef, chunk_cells
from penncloud.services.base.declarations import Feature
from penncloud.services.base.references import BackupCell
from penncloud.store.table import BLOB_ROWS

_MAX_LISTED: Final = 20


@frozen
class Gap:
    """A cell that is absent or has the wrong size. `needed_by` describes the file or message."""

    needed_by: str
    is_absent: bool = True


class ContentsMissing(PennCloudError):
    """The contents of some files or messages are missing. The message lists them."""

    def __init__(self, gaps: dict[CellName, Gap], consequence: str) -> None:
        super().__init__(f"{describe_gaps(gaps)}\n{consequence}")


def describe_gaps(gaps: dict[CellName, Gap]) -> str:
    """Return lines with the number of incomplete files and messages, and the first of them."""
    names = sorted({gap.needed_by for gap in gaps.values()})
    lines = [f"files and messages with missing contents: {len(names):,}"]
    lines += [f"  {name}" for name in names[:_MAX_LISTED]]
    if len(names) > _MAX_LISTED:
        lines.append(f"  and {len(names) - _MAX_LISTED:,} more")
    return "\n".join(lines)


def find_gaps(
    cells: Callable[[], Iterable[SavedCell]],
    read: Callable[[SavedCell], bytes],
    features: Sequence[type[Feature]],
) -> dict[CellName, Gap]:
    """Return the missing cells. `cells` is called twice, and `read` returns the value of a cell."""
    search = _Search(read, features)
    for cell in cells():
        search.remember(cell)
    for cell in cells():
        search.check(cell)
    return search.gaps


def verify_backup(
    repository: Repository,
    manifest: Manifest,
    features: Sequence[type[Feature]],
    progress: ShowProgress = no_progress,
) -> dict[CellName, Gap]:
    """Read a backup completely, and return its missing cells. Raises BackupDamaged."""
    repository.verify(manifest, progress)
    return find_gaps(
        lambda: repository.all_cells(manifest.name, manifest.tablets), repository.value, features
    )


def typed_cells(repository: Repository, manifest: Manifest) -> Iterator[BackupCell]:
    """Yield all cells of a backup as features read them."""
    for cell in repository.all_cells(manifest.name, manifest.tablets):
        yield BackupCell(cell.row, cell.col, partial(repository.value, cell))


class _Search:
    def __init__(
        self, read: Callable[[SavedCell], bytes], features: Sequence[type[Feature]]
    ) -> None:
        self.gaps: dict[CellName, Gap] = {}
        self._read = read
        self._chunks: dict[CellName, SavedCell] = {}
        self._finders = [each.references() for each in features if each.references]

    def remember(self, cell: SavedCell) -> None:
        """Record a cell to which others can refer."""
        row, col = cell.row, cell.col
        if row.startswith(BLOB_ROWS):
            self._chunks[row, col] = cell
        elif INLINE_CONTENTS.has(col):
            # An inline blob. Only the size is needed, and all of them together may not fit into memory.
            self._chunks[row, col] = SavedCell(row, col, cell.version, cell.size)
        else:
            typed = BackupCell(cell.row, cell.col, partial(self._read, cell))
            for finder in self._finders:
                finder.remember(typed)

    def check(self, cell: SavedCell) -> None:
        """Record the gaps in the content to which a cell refers."""
        typed = BackupCell(cell.row, cell.col, partial(self._read, cell))
        for finder in self._finders:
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
            text = b"".join(self._read(self._chunks[name]) for name in names)
            try:
                parts = msgspec.json.decode(text, type=list[BlobRef])
            except (msgspec.MsgspecError, UnicodeDecodeError):
                parts = []
                self.gaps[names[0]] = Gap(needed_by, is_absent=False)
            for part in parts:
                self._check_chunks(part, needed_by)

    def _check_chunks(self, ref: BlobRef, needed_by: str) -> bool:
        """Return whether the blob's own chunks are complete."""
        is_complete = True
        for row, col, size in chunk_cells(ref):
            chunk = self._chunks.get((row, col))
            if chunk is None or chunk.size > size or (chunk.size < size and not ref.is_compressed):
                self.gaps[row, col] = Gap(needed_by, is_absent=chunk is None)
                is_complete = False
        return is_complete
