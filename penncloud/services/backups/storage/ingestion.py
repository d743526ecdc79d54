"""Restores a backup into a store whose servers do not run yet, by writing their tables.

The backup is read once, in the order of the store's keys. The digest is that of the cells as they are read
back from the tables, so one comparison checks both the backup and the result.

The tablets are divided as in `restore`, and each gets a version above the saved ones.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing
from itertools import chain
from operator import attrgetter, lt
from typing import Final

from attrs import define, field

from penncloud.platform.scheduling.long_work import chunks
from penncloud.rpc.registration import DATA_VERSION
from penncloud.services.backups.storage.access import (
    AccessCells,
    AccessPlan,
    SavedAccess,
    apply_offline,
)
from penncloud.services.backups.storage.contents import Gap, GapSearch
from penncloud.services.backups.storage.files import BackupDamaged
from penncloud.services.backups.storage.layers import CellName, Cursor, Run, SavedCell, keys_of
from penncloud.services.backups.storage.repository import (
    Digest,
    Manifest,
    Repository,
    ShowProgress,
)
from penncloud.services.backups.storage.restore import (
    OwnedRows,
    VerificationFailed,
    check_data_version,
    describe_verified,
    minimum_version,
    split_point,
)
from penncloud.services.backups.storage.scratch import Scratch
from penncloud.services.base.access_rules import Choices
from penncloud.services.base.declarations import Feature, convert_old_data
from penncloud.services.base.migrations import Migrations
from penncloud.services.base.restoration import BACKUPS_ROW, RESTORED
from penncloud.store.lsm.keys import hash_key
from penncloud.store.lsm.merging import merged_runs
from penncloud.store.offline.table import OfflineTable
from penncloud.store.placement.tablets import Tablet, even_ranges
from penncloud.store.wire.limits import MAX_COL_BYTES, MAX_ROW_BYTES, MAX_VALUE_BYTES

# The values of a batch are in memory together. They are read pack by pack, so larger batches download
# fewer blocks of a bucket twice.
_BATCH_BYTES: Final = 32 * 1024 * 1024
_BATCH_CELLS: Final = 20_000
# Cells that are hashed together, of up to 1 MiB each.
_COMPARED_CELLS: Final = 64

_size: Final = attrgetter("size")


@define
class Ingestion:
    """A restore into a table without tablets. `features` must use that table.

    `on_gaps` gets the contents that the backup lacks, if there are any, and may raise an exception.
    """

    _repository: Repository
    _manifest: Manifest
    _features: Sequence[Feature]
    _report: Callable[[str], None]
    _progress: ShowProgress
    _on_gaps: Callable[[dict[CellName, Gap]], None]
    _written_bytes: int = field(init=False, default=0)

    async def run(
        self, table: OfflineTable, initial_tablets: int, now: float, choices: Choices
    ) -> AccessPlan:
        """Write, compare and repair all cells, and close the access that may have been revoked since.

        Raises DataTooNew, BackupDamaged, VerificationFailed, ConfigurationError if a choice selects nothing,
        and the errors of `table`, which is then useless.
        """
        repository, manifest = self._repository, self._manifest
        check_data_version(repository, manifest, self._features)
        digest = Digest()
        owned = OwnedRows(self._features)
        access = AccessCells(self._features)
        search = GapSearch([type(each) for each in self._features])
        with closing(search), closing(Scratch(SavedCell)) as scratch:
            cursor = Cursor(_sorted_runs(repository, manifest, scratch))
            for tablet in _tablets(manifest, initial_tablets):
                runs = self._read(tablet, cursor, [search.add, owned.add, access.add])
                version = minimum_version(manifest, tablet) + 1
                written = await table.add_tablet(tablet.lo, tablet.hi, version, runs)
                for cells in chunks(written, _COMPARED_CELLS):
                    digest.add_scanned(cells)
            self._compare(digest)
            if gaps := search.finish(repository.value):
                self._on_gaps(gaps)
        await BACKUPS_ROW.open(table).put(RESTORED, f"{now:f}")
        saved = SavedAccess(repository, manifest, self._features, access.found)
        plan = await saved.plan_without_cloud(choices, now)
        await apply_offline(table, plan)
        # A new cloud has no upgrade to roll back.
        await Migrations(table).start_over(DATA_VERSION)
        await convert_old_data(self._features)
        await owned.repair()
        return plan

    def _read(
        self,
        tablet: Tablet,
        cursor: Cursor,
        observers: Sequence[Callable[[Sequence[SavedCell]], None]],
    ) -> Iterator[tuple[list[bytes], list[bytes]]]:
        """Yield the keys and values of a tablet in batches."""
        last_key = hash_key(tablet.lo)
        for batch in _batches(cursor.up_to(hash_key(tablet.hi))):
            keys = [key for key, _ in batch]
            cells = [cell for _, cell in batch]
            is_sorted = all(map(lt, [last_key, *keys], keys))
            if not (is_sorted and _are_within_limits(cells)):
                raise BackupDamaged(
                    f"{self._repository.label}: {self._manifest.name} has invalid or unsorted cells"
                )
            last_key = keys[-1]
            for observe in observers:
                observe(cells)
            yield keys, self._repository.values(cells)
            self._written_bytes += sum(map(_size, cells))
            self._progress("Restoring", self._written_bytes / max(1, self._manifest.bytes))

    def _compare(self, digest: Digest) -> None:
        if digest.hex() != self._manifest.digest:
            self._repository.verify(self._manifest, self._progress)
            raise VerificationFailed(
                "the backup is intact, but the files that were written differ from it; check the disk"
            )
        self._report(describe_verified(digest))


def _tablets(manifest: Manifest, initial_count: int) -> Iterator[Tablet]:
    """Yield the ranges of the new tablets, in order."""
    waiting = even_ranges(initial_count)[::-1]
    while waiting:
        lo, hi = waiting.pop()
        tablet = Tablet(id=0, lo=lo, hi=hi, epoch=0, primary="", members=())
        at = split_point(manifest, tablet)
        if at is None:
            yield tablet
        else:
            waiting += [(at, hi), (lo, at)]


def _sorted_runs(
    repository: Repository, manifest: Manifest, scratch: Scratch[SavedCell]
) -> Iterator[Run]:
    """Return all cells of a backup in order. Those without an index are sorted in `scratch`."""
    unsorted = [each for each in manifest.tablets if each.index is None]
    for cells in chunks(repository.all_cells(manifest.name, unsorted)):
        scratch.add(zip(keys_of(cells), cells, strict=True))
    of_scratch = (list(zip(keys_of(x), x, strict=True)) for x in chunks(scratch.values()))
    indexed = [each for each in manifest.tablets if each.index is not None]
    return merged_runs([of_scratch, repository.indexed(indexed).runs()])


def _batches(runs: Iterable[Run]) -> Iterator[Run]:
    batch: Run = []
    size_bytes = 0
    for item in chain.from_iterable(runs):
        batch.append(item)
        size_bytes += item[1].size
        if size_bytes >= _BATCH_BYTES or len(batch) >= _BATCH_CELLS:
            yield batch
            batch, size_bytes = [], 0
    if batch:
        yield batch


def _are_within_limits(cells: Sequence[SavedCell]) -> bool:
    """Return whether a mutation could have written each of the cells."""
    return all(
        0 < len(cell.row) <= MAX_ROW_BYTES
        and 0 < len(cell.col) <= MAX_COL_BYTES
        and cell.size <= MAX_VALUE_BYTES
        for cell in cells
    )
