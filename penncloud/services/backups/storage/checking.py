"""Reads a backup for a restore: in batches at which it can continue, and past damaged values."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import closing
from hashlib import sha256
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.services.backups.storage.backup_cells import check_reachable
from penncloud.services.backups.storage.contents import Gap, GapSearch, with_lacking
from penncloud.services.backups.storage.files import BackupDamaged
from penncloud.services.backups.storage.layers import CellName, SavedCell
from penncloud.services.backups.storage.repository import (
    CellObserver,
    Digest,
    Manifest,
    Repository,
    ShowProgress,
)
from penncloud.services.base.declarations import Feature
from penncloud.services.base.restoration import CheckProgress

# The values of a batch are in memory together. They are read pack by pack, so larger batches download
# fewer blocks of a bucket twice.
_MAX_BATCH_BYTES: Final = 32 * 1024 * 1024
_MIN_BATCH_BYTES: Final = 1024 * 1024
_BATCH_CELLS: Final = 20_000
# An interruption repeats a batch, so a backup has at least so many.
_MIN_BATCHES: Final = 256
_MAX_DAMAGED_PACKS: Final = 1000


def batches(cells: Iterable[SavedCell], manifest: Manifest) -> Iterator[list[SavedCell]]:
    limit = min(max(manifest.bytes // _MIN_BATCHES, _MIN_BATCH_BYTES), _MAX_BATCH_BYTES)
    batch: list[SavedCell] = []
    size_bytes = 0
    for cell in cells:
        batch.append(cell)
        size_bytes += cell.size
        if size_bytes >= limit or len(batch) >= _BATCH_CELLS:
            yield batch
            batch, size_bytes = [], 0
    if batch:
        yield batch


def read_intact(
    repository: Repository, cells: list[SavedCell]
) -> tuple[list[SavedCell], list[bytes], list[SavedCell]]:
    """Return the cells whose values are intact, these values, and the other cells. Raises Unavailable."""
    try:
        return cells, repository.values(cells), []
    except BackupDamaged:
        intact, values, lost = [], [], []
    for cell in cells:
        try:
            values.append(repository.value(cell))
        except BackupDamaged:
            lost.append(cell)
        else:
            intact.append(cell)
    check_reachable(repository)
    return intact, values, lost


def hash_of(cell: SavedCell) -> bytes:
    """Return the SHA-256 of a cell's value, without reading a pack."""
    return cell.value_hash or sha256(cell.value).digest()


def add_unread(digest: Digest, cells: Sequence[SavedCell]) -> None:
    digest.add_hashes(cells, map(hash_of, cells))


def identity_of(manifest: Manifest) -> str:
    """Return what a backup keeps even if its files are rewritten."""
    return f"{manifest.name} {manifest.digest}"


@frozen
class Checked:
    """The result of a check. `lost` are the cells whose values are damaged."""

    gaps: dict[CellName, Gap]
    lost: frozenset[CellName]
    progress: CheckProgress


async def check_backup(
    repository: Repository,
    manifest: Manifest,
    features: Sequence[type[Feature]],
    *,
    progress: ShowProgress,
    observe: CellObserver,
    earlier: CheckProgress,
    save: Callable[[CheckProgress], Awaitable[object]],
) -> Checked:
    """Read a backup, except for the values that an `earlier` check has found intact.

    `observe` gets all cells. Raises BackupDamaged if more than values is damaged, and Unavailable.
    """
    digest, damaged_packs = Digest(), set(earlier.damaged_packs)
    lost: list[CellName] = []

    def reached() -> CheckProgress:
        if len(damaged_packs) > _MAX_DAMAGED_PACKS:
            return CheckProgress(earlier.backup)
        return replace(earlier, checked=digest.cells, damaged_packs=tuple(damaged_packs))

    with closing(GapSearch(features)) as search:
        for batch in batches(repository.all_cells(manifest.name, manifest.tablets), manifest):
            if digest.cells > earlier.checked:
                await save(reached())
            observe(batch)
            unread = batch
            if digest.cells + len(batch) <= earlier.checked:
                unread = [x for x in batch if x.packed and x.packed.pack in damaged_packs]
                trusted = [x for x in batch if not (x.packed and x.packed.pack in damaged_packs)]
                add_unread(digest, trusted)
                search.add(trusted)
            intact, values, damaged = read_intact(repository, unread)
            digest.add_values(intact, values)
            add_unread(digest, damaged)
            search.add(intact)
            lost += [(each.row, each.col) for each in damaged]
            damaged_packs.update(each.packed.pack for each in damaged if each.packed)
            progress(f"Checking {manifest.name}", digest.bytes / max(1, manifest.bytes))
        repository.check_digest(manifest, digest)
        gaps = with_lacking(search.finish(repository.value), [*manifest.lacking, *lost])
    return Checked(gaps, frozenset(lost), reached())
