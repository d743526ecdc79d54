"""Recovers the damaged tablets of a stopped cloud that has one storage server.

    recovery = Recovery(disk, salvage, backup, DECLARATIONS)
    draft = await recovery.draft(make_features, choices, now)  # changes nothing
    await recovery.write(draft, options, entropy)

If changes are lost for good, the affected data is treated as after a restore: its access is closed, and the
features repair their rows. These changes are drafted first, so that all becomes durable in one step.
"""

from __future__ import annotations

import heapq
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from itertools import groupby
from operator import itemgetter
from typing import Final

from penncloud.platform.disks.disk import Disk
from penncloud.platform.errors import ConfigurationError, DiskError, PennCloudError
from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.backups.storage.access import (
    AccessCells,
    AccessPlan,
    AccessState,
    apply_offline,
)
from penncloud.services.backups.storage.contents import Gap, GapSearch
from penncloud.services.backups.storage.layers import CellName, SavedCell
from penncloud.services.backups.storage.lookup import SavedBackup
from penncloud.services.backups.storage.saved_table import SavedTable
from penncloud.services.base.access_rules import Choices
from penncloud.services.base.consequences import Consequence
from penncloud.services.base.declarations import Feature, convert_old_data
from penncloud.services.base.migrations import Migrations
from penncloud.services.base.restoration import BACKUPS_ROW, RESTORED
from penncloud.services.damage.recovered_cells import RecoveredCells, as_saved
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.lsm import keys
from penncloud.store.lsm.manifest import Manifest, TabletState
from penncloud.store.lsm.memtable import StoredCell
from penncloud.store.lsm.options import EngineOptions
from penncloud.store.lsm.rebuild import Cells, Rebuild
from penncloud.store.lsm.salvage import Loss, Salvage
from penncloud.store.server import replica_metadata
from penncloud.store.server.assignment import AssignmentFile
from penncloud.store.server.replica_metadata import (
    CorruptMetadata,
    ReplicaMetadata,
    ReplicaMetadataFile,
)
from penncloud.store.table import StorageFailed

# More than a log can have lost, so that no version is used twice. Clients and backups rely on that.
_VERSION_JUMP: Final = 100_000_000


class Draft(SavedTable):
    """The recovered cells, with the changes of the services. It must be closed."""

    def __init__(self, cells: RecoveredCells, version: int) -> None:
        super().__init__(cells)
        self._version = self._first_version = version

    @property
    def version(self) -> int:
        return self._version

    def changes(self) -> dict[bytes, StoredCell | None]:
        """Return the written cells by key, and None for the deleted ones."""
        changes: dict[bytes, StoredCell | None] = {}
        for (row,) in self._database.execute("SELECT row FROM copied").fetchall():
            old = self._source.between(*keys.row_interval(row, b"", b""), lambda _: None)
            new = {cell.col: cell for cell in self._range(row, b"", b"")}
            changes |= {keys.pack(row, x.col): None for x in old if x.col not in new}
            for cell in new.values():
                if cell.version > self._first_version:
                    changes[keys.pack(row, cell.col)] = StoredCell(cell.version, cell.value)
        return changes


class Recovery:
    """Examines all tables. Raises ConfigurationError if other servers have replicas, and BackupDamaged.

    problems: why tablets must be written again. There is nothing to do without any.
    rows: for each loss that the backup does not repair, the known rows that it may affect.
    gaps: the missing cells with contents of files and messages.
    """

    def __init__(
        self,
        disk: Disk,
        salvage: Salvage,
        backup: SavedBackup | None,
        features: Sequence[type[Feature]],
    ) -> None:
        self._disk = disk
        self._salvage = salvage
        self._features = features
        self._assigned = AssignmentFile(disk).latest.tablets
        if any(len(tablet.members) > 1 for tablet in self._assigned):
            raise ConfigurationError(
                "other storage servers have replicas of this data, and repair it when the cloud runs"
            )
        if salvage.manifest is None and not self._assigned:
            raise ConfigurationError(
                "both the manifest and the list of tablets are lost. Restore a backup, or save the data"
                " with `penncloud extract`"
            )
        salvage.check()
        self.backup = backup
        self.cells = RecoveredCells(salvage, backup)
        self._damage = {x.number: reason for x in salvage.tablets if (reason := x.damage)}
        self._metadata_damage = self._check_metadata()
        self.problems = list(
            dict.fromkeys(filter(None, [*self._damage.values(), self._metadata_damage]))
        )
        self.rows: dict[Loss, set[bytes]] = defaultdict(set)
        self.gaps: dict[CellName, Gap] = {}
        self._owners: set[str] = set()
        self._access: list[SavedCell] = []
        self._doubtful_access: set[CellName] = set()
        saved = backup.manifest.tablets if backup else ()
        self._version = max(
            (x.version for x in (*saved, *(x.state for x in salvage.tablets))), default=0
        )
        if self.cells.losses:
            self._survey()

    def _check_metadata(self) -> str:
        """Return why the server would not use some of its replicas, although their files are intact."""
        try:
            metadata = ReplicaMetadataFile(self._disk)
        except (CorruptMetadata, DiskError) as error:
            return str(error)
        if any(x.confirmed and metadata[x.id].uninitialized for x in self._assigned):
            return f"{replica_metadata.FILE}: missing or incomplete"
        return ""

    def _survey(self) -> None:
        """Read all cells, without their large values."""
        access, owners = AccessCells(self._features), self._owners
        kinds = [kind for feature in self._features for kind in feature.rows]
        owned = [kind for kind in kinds if kind.is_owned]
        prefixes = tuple(kind.pattern.partition("{")[0].encode() for kind in owned)
        with closing(GapSearch(self._features)) as search:
            for part in chunks(self.cells.recovered(b"", keys.ABOVE_ALL)):
                cells = list(map(as_saved, part))
                search.add(cells)
                first_new = len(access.found)
                access.add(cells)
                doubtful = {keys.unpack(each.key) for each in part if each.is_doubtful}
                self._doubtful_access |= doubtful & {
                    (x.row, x.col) for x in access.found[first_new:]
                }
                self._version = max(self._version, *(cell.version for cell in cells))
                for row in {cell.row for cell in cells}:
                    self._add_row(row)
                    if row.startswith(prefixes):
                        owners.add(row.partition(b"/")[2].decode(errors="replace"))
            self.gaps = search.finish(self._read_or_empty)
        self._access = access.found
        # A loss can have all cells of a row.
        for kind in kinds:
            if "{" not in kind.pattern:
                self._add_row(kind.row())
        for kind in owned:
            for owner in owners:
                self._add_row(kind.row(owner))

    def _add_row(self, row: bytes) -> None:
        interval = keys.row_interval(row, b"", b"")
        for loss in self.cells.final_losses:
            if loss.overlaps(*interval):
                self.rows[loss].add(row)

    def _read_or_empty(self, cell: SavedCell) -> bytes:
        with suppress(StorageFailed):
            return self.cells.value(cell)
        return b""

    def new_draft(self) -> Draft:
        return Draft(self.cells, self._version + _VERSION_JUMP)

    async def adapt(
        self, draft: Draft, features: Sequence[Feature], choices: Choices, now: float
    ) -> list[Consequence]:
        """Close the access that a lost change may have revoked, and let the features repair their rows.

        `features` must use `draft`. Raises ConfigurationError if a choice selects nothing.
        """
        if not self.cells.final_losses:
            return []
        rows = set().union(*self.rows.values())

        def is_doubtful(name: CellName) -> bool:
            # An account is also opened by a lost cell, such as its second factor.
            return name in self._doubtful_access or (name[0] in rows and USER_ROWS.matches(name[0]))

        def read(row: bytes, col: bytes) -> bytes | None:
            cell = self.cells.get(row, col)
            return None if cell is None else self._read_or_empty(cell)

        values = {(cell.row, cell.col): self._read_or_empty(cell) for cell in self._access}
        closure = await AccessState(features, values, read).close(choices, now, is_doubtful)
        await apply_offline(draft, AccessPlan(closure.substitutes, (), {}))
        await BACKUPS_ROW.open(draft).put(RESTORED, f"{now:f}")
        # The frontends then convert what an old backup has brought, and schedule lost jobs again.
        await Migrations(draft).start_over()
        await convert_old_data(features)
        found = list(closure.consequences)
        repairs = [
            (row.decode(errors="replace"), partial(feature.repair_restored, row))
            for feature, row in _owned_rows(features, rows)
        ]
        for owner in sorted(self._owners):
            repairs += [(owner, partial(each.repair_after_loss, owner)) for each in features]
        for name, repair in repairs:
            try:
                await repair()
            except PennCloudError as error:
                found.append(
                    Consequence("unknown", "row", name, f"{name} is inconsistent: {error}")
                )
        return found

    async def write(
        self, draft: Draft, options: EngineOptions, entropy: Callable[[int], bytes]
    ) -> None:
        """Replace the damaged tablets, and those that the draft has changed. Raises DiskError."""
        changes = draft.changes()
        hashes = {keys.hash_of(key) for key in changes}
        states = {
            number: TabletState(
                lo=old.lo,
                hi=old.hi,
                checkpoint_no=old.checkpoint_no + 1,
                version=draft.version,
                entry_epoch=old.entry_epoch,
                log_position=self._salvage.log_end,
            )
            for number, old in self._old_states().items()
            if self._salvage.manifest is None
            or number in self._damage
            or any(old.lo <= each < old.hi for each in hashes)
        }

        def cells(first: bytes, last: bytes) -> Cells:
            changed = sorted(
                (x for x in changes.items() if first <= x[0] < last), key=itemgetter(0)
            )
            merged = heapq.merge(changed, self.cells.stored(first, last), key=itemgetter(0))
            for key, group in groupby(merged, itemgetter(0)):
                if (cell := next(group)[1]) is not None:
                    yield key, cell

        manifest = self._salvage.manifest or Manifest()
        await Rebuild(self._disk, manifest, options, entropy).run(states, cells)
        if self._metadata_damage:
            self._disk.remove(replica_metadata.FILE)
            sealed = {x.id: ReplicaMetadata(x.epoch, uninitialized=False) for x in self._assigned}
            await ReplicaMetadataFile(self._disk).update(sealed)

    def _old_states(self) -> dict[int, TabletState]:
        if self._salvage.manifest is not None:
            return self._salvage.manifest.tablets
        return {
            x.id: TabletState(
                lo=x.lo, hi=x.hi, checkpoint_no=0, version=0, entry_epoch=x.epoch, log_position=0
            )
            for x in self._assigned
        }


def _owned_rows(features: Sequence[Feature], rows: set[bytes]) -> Iterator[tuple[Feature, bytes]]:
    """Yield all rows of each feature and owner that has one of `rows`, because its indexes depend on it."""
    for feature in features:
        owned = [kind for kind in feature.rows if kind.is_owned]
        owners = {name for kind in owned for row in rows for name in kind.values_of(row) or ()}
        for owner in sorted(owners):
            yield from ((feature, kind.row(owner)) for kind in owned)
