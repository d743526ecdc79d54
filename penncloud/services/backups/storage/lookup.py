"""Finds single cells and key ranges in the backups of a target, without reading the rest.

A cell costs the index of its tablet, one block of cells and its value. Only very old backups
have no index, so that a whole tablet is read. The functions block, and need no lock on the target.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator
from itertools import chain
from operator import itemgetter
from typing import Protocol

import google_crc32c

from penncloud.services.backups.storage.files import BackupDamaged
from penncloud.services.backups.storage.layers import CellName, Run, SavedCell
from penncloud.services.backups.storage.repository import (
    Manifest,
    NoSuchBackup,
    Repository,
    SavedTablet,
)
from penncloud.store.lsm import keys
from penncloud.store.lsm.merging import merged_runs


class Wanted(Protocol):
    """A cell whose value is known only by its size and checksum."""

    @property
    def row(self) -> bytes: ...

    @property
    def col(self) -> bytes: ...

    @property
    def size(self) -> int: ...

    @property
    def crc32c(self) -> int: ...


class SavedBackup:
    """The cells of one backup, by key. The methods raise BackupDamaged and the errors of `Files`."""

    def __init__(self, repository: Repository, manifest: Manifest) -> None:
        self.manifest = manifest
        self._repository = repository
        self._indexed = repository.indexed([t for t in manifest.tablets if t.index is not None])
        self._unindexed = [t for t in manifest.tablets if t.index is None]

    def get(self, row: bytes, col: bytes) -> SavedCell | None:
        if not self._unindexed:
            return self._indexed.get(row, col)
        key = keys.pack(row, col)
        return next(self.between(key, key + b"\0"), None)

    def between(self, low: bytes, high: bytes) -> Iterator[SavedCell]:
        """Yield the cells with low <= key < high, in order. See `store.lsm.keys` for the keys."""
        sources = [self._indexed.runs_between(low, high)]
        sources += [self._search(tablet, low, high) for tablet in self._unindexed]
        return map(itemgetter(1), chain.from_iterable(merged_runs(sources)))

    def value(self, cell: SavedCell) -> bytes:
        return self._repository.value(cell)

    def check_cells(self, names: Iterable[CellName]) -> None:
        """Read those of the cells that the backup has."""
        for name in names:
            if (cell := self.get(*name)) is not None:
                self.value(cell)

    def _search(self, tablet: SavedTablet, low: bytes, high: bytes) -> Iterator[Run]:
        if not tablet.may_have(low, high):
            return
        cells = self._repository.cells(self.manifest.name, tablet)
        keyed = ((keys.pack(cell.row, cell.col), cell) for cell in cells)
        if run := sorted(item for item in keyed if low <= item[0] < high):
            yield run


def newest_first(repository: Repository) -> Iterator[SavedBackup]:
    """Yield the backups of a target, newest first, except those with a damaged manifest."""
    for name in reversed(repository.names()):
        try:
            manifest = repository.manifest(name)
        except BackupDamaged, NoSuchBackup:
            continue
        yield SavedBackup(repository, manifest)


def find_values[W: Wanted](
    repository: Repository,
    wanted: Iterable[W],
    note_damage: Callable[[W, Manifest], None] = lambda *_: None,
) -> Iterator[tuple[W, Manifest, bytes]]:
    """Yield each cell that a backup has with the same size and checksum, with that backup and the value.

    The newest backup with an intact copy is used. Versions are not compared, because a restore changes them.
    `note_damage` gets each cell that a backup cannot read.
    """
    missing = sorted(wanted, key=lambda cell: keys.pack(cell.row, cell.col))
    backups = newest_first(repository)
    while missing and (backup := next(backups, None)):
        searched, missing = missing, []
        for cell in searched:
            try:
                value = _matching_value(backup, cell)
            except BackupDamaged:
                note_damage(cell, backup.manifest)
                value = None
            if value is None:
                missing.append(cell)
            else:
                yield cell, backup.manifest, value


def intact_value(backup: SavedBackup, wanted: Wanted) -> bytes | None:
    """Return the value of a cell if a backup has it with the same size and checksum."""
    with contextlib.suppress(BackupDamaged):
        return _matching_value(backup, wanted)
    return None


def _matching_value(backup: SavedBackup, wanted: Wanted) -> bytes | None:
    cell = backup.get(wanted.row, wanted.col)
    if cell is None or cell.size != wanted.size:
        return None
    value = backup.value(cell)
    return value if google_crc32c.value(value) == wanted.crc32c else None
