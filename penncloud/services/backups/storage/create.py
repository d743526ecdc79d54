"""Creating a backup from a snapshot of the cluster.

Only new data are read from the cluster. Within one epoch of a tablet every mutation increases its version, so
a tablet with the same epoch and version as in the previous backup has not changed. Of other tablets, only the
changed cells are read (see `changes`) and stored (see `layers`). The totals of the manifest follow them.

A bucket has no snapshots, so a file or mail that is deleted during the backup can lack its content. Then the
backup continues with a new snapshot, and reads only what has changed. If contents are deleted again, it has
them from the snapshot before. A content that two snapshots in a row lack is lost, and the backup fails.
"""

from __future__ import annotations

import hashlib
import math
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from contextlib import closing
from datetime import UTC, datetime
from typing import Final

from attrs import define, evolve, field
from msgspec.structs import replace

from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.long_work import Pace, chunks
from penncloud.platform.text.sizes import size_text
from penncloud.services.backups.plan.plan import NAME_FORMAT
from penncloud.services.backups.plan.state import CLUSTER_ID, StoredPlan
from penncloud.services.backups.storage.changes import (
    Change,
    HistoryDiffers,
    changes_since,
    compare_all,
    is_same,
)
from penncloud.services.backups.storage.contents import (
    ChangedReferences,
    ContentsMissing,
    Gap,
    GapSearch,
    describe_gaps,
    find_gaps,
)
from penncloud.services.backups.storage.files import BackupDamaged
from penncloud.services.backups.storage.layers import (
    NO_INDEX,
    CellName,
    Run,
    SavedCell,
    Stack,
    size_of,
)
from penncloud.services.backups.storage.repository import (
    MIN_PACKED_BYTES,
    BackupWriter,
    Manifest,
    NoSuchBackup,
    Repository,
    SavedTablet,
    ShowProgress,
    Totals,
    no_progress,
)
from penncloud.services.backups.storage.scratch import Scratch
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.base.declarations import Feature
from penncloud.services.base.restoration import BACKUPS_ROW
from penncloud.store.client.snapshot import CellDeleted, Snapshot, SnapshotLost, TabletSnapshot
from penncloud.store.lsm.history import agree
from penncloud.store.lsm.keys import hash_of, pack
from penncloud.store.server.backup_messages import DELETED, SnapshotCell
from penncloud.store.table import BLOB_ROWS, Table

_CLUSTER_ID_BYTES: Final = 16
# Large values that are read at the same time, of up to 1 MiB each.
_CONCURRENT_READS: Final = 8
_MAX_REPORTS: Final = 10
_MAX_RECENT_CELLS: Final = 20_000
_MAX_SNAPSHOTS: Final = 5
# After this time, all cells of a changed tablet are compared, so that no error is passed on for ever.
_COMPARE_AFTER_S: Final = 90 * 86400
# Has the chunks that only the snapshot before had. Its range of rows is empty.
_DELETED_CHUNKS: Final = SavedTablet(id=-1, lo=0, hi=0, epoch=0, version=0)


@retry_on_conflict
async def get_cluster_id(table: Table, environment: Environment) -> str:
    """Return the id of the cluster. The first call creates it."""
    row = BACKUPS_ROW.open(table)
    if (cluster_id := await row.get(CLUSTER_ID)) is None:
        cluster_id = environment.entropy(_CLUSTER_ID_BYTES).hex()
        await row.put_if_version(CLUSTER_ID, 0, cluster_id)
    return cluster_id


async def create_backup(
    snapshot: Snapshot,
    repository: Repository,
    environment: Environment,
    cluster_id: str,
    report: Callable[[str], None],
    *,
    features: Sequence[type[Feature]],
    take_snapshot: Callable[[], Awaitable[Snapshot]] | None = None,
    allow_missing: bool = False,
    is_full: bool = False,
    configuration: str = "",
    plan: StoredPlan | None = None,
    domains: tuple[str, ...] = (),
    is_private: bool = False,
    progress: ShowProgress = no_progress,
) -> Manifest:
    """Write a backup of a snapshot and return its manifest. `report` receives messages about the progress.

    `take_snapshot` returns a later snapshot, which is needed if contents are missing in the first. With
    `is_full`, nothing is shared with earlier backups. `configuration` is saved only with a key, and `plan`
    only with its own. Raises ContentsMissing unless `allow_missing`, SnapshotLost, and the errors of `Files`.
    Then there is no new backup.
    """
    now = environment.now()
    name = _unused_name(repository, now)
    trusts_versions = True
    while True:
        writer = repository.create(name)
        backup = _Backup(
            repository=repository,
            writer=writer,
            environment=environment,
            report=report,
            progress=progress,
            features=features,
        )
        try:
            previous = None if is_full else _find_previous(repository, cluster_id)
            gaps = await backup.write(snapshot, previous, trusts_versions=trusts_versions)
            break
        except BaseException as error:
            writer.abort()
            if isinstance(error, HistoryDiffers):
                report("The cloud lacks changes that the previous backup has; comparing everything")
                trusts_versions = False
            elif isinstance(error, BackupDamaged) and not is_full:
                report(f"The previous backup is damaged, so everything is read again: {error}")
                is_full = True
            else:
                raise
    try:
        lost: set[CellName] = set()
        for _ in range(_MAX_SNAPSHOTS - 1):
            if take_snapshot is None or gaps.keys() <= lost:
                break
            report("Some contents are missing or were just deleted; continuing with a new snapshot")
            earlier, now = gaps, environment.now()
            gaps = await backup.write_again(await take_snapshot())
            lost = gaps.keys() & earlier.keys()
        if gaps and not allow_missing:
            raise ContentsMissing(
                gaps, "No backup was made. To back up everything else, use --allow-missing."
            )
        if gaps:
            report(describe_gaps(gaps))
        return writer.finish(
            Manifest(
                name=name,
                at=now,
                cluster=cluster_id,
                tablets=backup.tablets,
                cells=backup.totals.cells,
                bytes=backup.totals.bytes,
                digest=backup.totals.hex(),
                packs=[],
                new_bytes=0,
                missing=len({gap.needed_by for gap in gaps.values()}),
                configuration=configuration if repository.key else "",
                plan=plan if plan and plan.key == repository.key else None,
                domains=domains,
                is_private=is_private,
                pack_uses=backup.totals.pack_uses,
            )
        )
    except BaseException:
        writer.abort()
        raise


def _unused_name(repository: Repository, now: float) -> str:
    taken = set(repository.names())
    times = (datetime.fromtimestamp(now + extra_s, UTC) for extra_s in range(len(taken) + 1))
    return next(name for at in times if (name := at.strftime(NAME_FORMAT)) not in taken)


def _find_previous(repository: Repository, cluster_id: str) -> Manifest | None:
    """Return the latest backup if it is of the same cluster. Raises BackupDamaged."""
    try:
        manifest = repository.latest()
    except NoSuchBackup:
        return None
    return manifest if manifest.cluster == cluster_id else None


def _state(tablet: TabletSnapshot | SavedTablet) -> tuple[int, int, int, int, int]:
    """Return a tablet's id, range, epoch and version. If these and the history match, so do the cells."""
    return tablet.id, tablet.lo, tablet.hi, tablet.epoch, tablet.version


def _find_origins(
    tablets: Sequence[TabletSnapshot], before: Sequence[SavedTablet]
) -> dict[int, SavedTablet]:
    """Map each tablet id to its predecessor in the previous backup: itself, or its parent in a split."""
    same = {(each.id, each.lo, each.hi): each for each in before}
    origins: dict[int, SavedTablet] = {}
    covered: Counter[int] = Counter()
    for tablet in tablets:
        # The tablet that stands for a bucket has the lowest id, and its range contains all others.
        containing = (t for t in before if t.lo <= tablet.lo and tablet.hi <= t.hi)
        if origin := same.get((tablet.id, tablet.lo, tablet.hi)) or max(
            containing, key=lambda t: t.id, default=None
        ):
            origins[tablet.id] = origin
            covered[origin.id] += tablet.hi - tablet.lo
    # The totals stay right only if each saved cell is continued exactly once.
    return {number: t for number, t in origins.items() if covered[t.id] == t.hi - t.lo}


def _with_layers(tablet: SavedTablet, stack: Stack, cell_bytes: int) -> SavedTablet:
    if not stack.layers:
        return replace(tablet, layer="", index=NO_INDEX)
    top = stack.layers[0]
    if len(stack.layers) == 1 and (top.lo, top.hi) == (tablet.lo, tablet.hi):
        cell_bytes = top.index.cell_bytes
    return replace(tablet, layer=top.name, index=top.index, cell_bytes=cell_bytes)


@define
class _Backup:
    """A backup that is being written. `tablets` and `totals` begin as those of the previous one."""

    _repository: Repository
    _writer: BackupWriter
    _environment: Environment
    _report: Callable[[str], None]
    _progress: ShowProgress
    _features: Sequence[type[Feature]]
    tablets: list[SavedTablet] = field(factory=list)
    totals: Totals = field(factory=Totals)
    # Finds the packed cells of an earlier backup whose layers are not continued.
    _find_packed: Callable[[bytes], SavedCell | None] | None = None
    _references: ChangedReferences = field(init=False)
    # While a first backup is written, this gets all its cells, so that they need not be read again.
    _search: GapSearch | None = None
    # Between slices, the snapshot is kept alive and the next page arrives.
    _pace: Pace = field(init=False)

    def __attrs_post_init__(self) -> None:
        self._references = ChangedReferences(self._features)
        self._pace = Pace(self._environment)

    async def write(
        self, snapshot: Snapshot, previous: Manifest | None, *, trusts_versions: bool
    ) -> dict[CellName, Gap]:
        """Write all tablets, and return the missing cells."""
        if previous is None:
            return await self._write_first(snapshot)
        if previous.pack_uses is None or previous.missing:
            self._references.give_up()
        with closing(Scratch(SavedCell)) as packed:
            if previous.pack_uses is None:
                await self._collect_packed(previous.name, previous.tablets, packed, 1)
                self._repository.check_totals(previous, self.totals)
                self.totals = Totals()
            else:
                await self._repository.check_sample(previous, self._environment.random, self._pace)
                self.tablets, self.totals = previous.tablets, Totals(previous)
            await self._write_tablets(snapshot, packed, trusts_versions)
        return self._find_gaps()

    async def _write_first(self, snapshot: Snapshot) -> dict[CellName, Gap]:
        self._references.give_up()
        with closing(GapSearch(self._features)) as search, closing(Scratch(SavedCell)) as packed:
            self._search = search
            await self._write_tablets(snapshot, packed, trusts_versions=True)
            self._search = None
            return search.finish(self._repository.value)

    async def write_again(self, snapshot: Snapshot) -> dict[CellName, Gap]:
        """Update the backup from a later snapshot, close the snapshot, and return the cells still missing."""
        earlier = self._repository.indexed(self.tablets)
        self._references.give_up()
        try:
            with closing(Scratch(SavedCell)) as packed:
                await self._write_tablets(snapshot, packed, trusts_versions=True)
        except HistoryDiffers:
            raise SnapshotLost("a tablet has lost changes during the backup") from None
        finally:
            await snapshot.close()
        gaps = self._find_gaps()
        deleted = sorted(
            (pack(*name), cell)
            for name, gap in gaps.items()
            if gap.is_absent and name[0].startswith(BLOB_ROWS) and (cell := earlier.get(*name))
        )
        if not deleted:
            return gaps
        empty = earlier.stack(_DELETED_CHUNKS)
        layer = self._writer.start_layer(_DELETED_CHUNKS.id, empty, 0, self._pace)
        await layer.add(deleted)
        self.totals.add_saved([cell for _, cell in deleted])
        self.tablets.append(_with_layers(_DELETED_CHUNKS, await layer.finish(), 0))
        return self._find_gaps()

    def _find_gaps(self) -> dict[CellName, Gap]:
        repository = self._repository
        if self._references.are_intact(repository.indexed(self.tablets).get, repository.value):
            return {}
        cells = repository.all_cells(self._writer.name, self.tablets)
        return find_gaps(cells, repository.value, self._features)

    async def _collect_packed(
        self, name: str, tablets: Sequence[SavedTablet], packed: Scratch[SavedCell], times: int
    ) -> None:
        """Remember where an earlier backup stored its large values, so that this backup can reuse them.

        The packed cells of `tablets` go into `packed`, and all cells are added `times` to the totals.
        """
        for cells in chunks(self._repository.all_cells(name, tablets)):
            packed.add((pack(c.row, c.col), c) for c in cells if c.packed is not None)
            self._find_packed = packed.get
            self.totals.add_saved(cells, times)
            self._references.add(cells, [])
            await self._pace.step()

    async def _write_tablets(
        self, snapshot: Snapshot, packed: Scratch[SavedCell], trusts_versions: bool
    ) -> None:
        origins = _find_origins(snapshot.tablets, self.tablets)
        continued = {each.id for each in origins.values()}
        ended = [each for each in self.tablets if each.id not in continued]
        await self._collect_packed(self._writer.name, ended, packed, -1)
        before, self.tablets = self._repository.indexed(self.tablets), []
        report_every = math.ceil(len(snapshot.tablets) / _MAX_REPORTS)
        for number, tablet in enumerate(snapshot.tablets, 1):
            saved = origins.get(tablet.id)
            if (
                saved is None
                or _state(saved) != _state(tablet)
                or saved.history != tablet.history
                or not trusts_versions
            ):
                origin = saved or SavedTablet(*_state(tablet))
                stack = evolve(before.stack(origin), lo=tablet.lo, hi=tablet.hi)
                saved = await self._write_tablet(snapshot, tablet, origin, stack, trusts_versions)
            self.tablets.append(saved)
            self._show_progress(snapshot, 0)
            if number % report_every == 0:
                total, cells = len(snapshot.tablets), self.totals.cells
                self._report(f"tablet {number} of {total}: {cells:,} cells so far")
        self._writer.finish_pack()
        self._find_packed = None

    def _show_progress(self, snapshot: Snapshot, part_of_tablet: float) -> None:
        part = (len(self.tablets) + part_of_tablet) / len(snapshot.tablets)
        self._progress(f"Backing up: {size_text(self.totals.bytes)}", part)

    async def _write_tablet(
        self,
        snapshot: Snapshot,
        tablet: TabletSnapshot,
        origin: SavedTablet,
        before: Stack,
        trusts_versions: bool,
    ) -> SavedTablet:
        compared_at, width = self._environment.now(), tablet.hi - tablet.lo
        if (
            trusts_versions
            and before.layers
            and tablet.floors
            and origin.version <= tablet.version
            and agree(origin.history, tablet.history, origin.version)
            and abs(compared_at - origin.compared_at) < _COMPARE_AFTER_S
        ):
            compared_at = origin.compared_at
            pages = changes_since(snapshot, tablet, before, origin)
        else:
            is_new = not before.layers and self._find_packed is None
            pages = compare_all(snapshot, tablet, before, origin, needs_values=is_new)
        cell_bytes = origin.cell_bytes * width // (origin.hi - origin.lo)
        layer = self._writer.start_layer(tablet.id, before, cell_bytes, self._pace)
        # The next backup compares the cells above the floor. Among the others, they would be in every frame.
        floor = 0 if before.layers else max(tablet.floors, default=0)
        recent: Run = []
        async for changes in pages:
            await self._pace.step()
            run = await self._save_values(snapshot, tablet, changes)
            removed = [old for _, old, _ in changes if old is not None]
            added = [cell for _, cell in run if cell.size != DELETED]
            self.totals.add_saved(removed, -1)
            self.totals.add_saved(added)
            cell_bytes += sum(map(size_of, added)) - sum(map(size_of, removed))
            self._references.add(removed, added)
            if self._search is not None:
                self._search.add(added)
            if floor and len(recent) < _MAX_RECENT_CELLS:
                recent += [item for item in run if item[1].version > floor]
                run = [item for item in run if item[1].version <= floor]
            await layer.add(run)
            if run:
                self._show_progress(snapshot, (hash_of(run[-1][0]) - tablet.lo) / width)
        if recent:
            layer = self._writer.start_layer(
                tablet.id, await layer.finish(), cell_bytes, self._pace
            )
            await layer.add(recent)
        saved = SavedTablet(*_state(tablet), compared_at=compared_at, history=tablet.history)
        return _with_layers(saved, await layer.finish(), cell_bytes)

    async def _save_values(
        self, snapshot: Snapshot, tablet: TabletSnapshot, changes: Sequence[Change]
    ) -> Run:
        """Convert changed cells to backup entries and tombstones, writing large values to pack files."""

        async def read(cell: SnapshotCell) -> bytes | None:
            try:
                return await snapshot.value(tablet, cell.row, cell.col)
            except CellDeleted:
                return None

        saved: dict[bytes, SavedCell] = {}
        unread: list[tuple[bytes, SnapshotCell]] = []
        for key, old, cell in changes:
            if cell is None:
                if old is not None:
                    saved[key] = SavedCell(old.row, old.col, tablet.version, DELETED)
            elif cell.size < MIN_PACKED_BYTES:
                saved[key] = SavedCell(cell.row, cell.col, cell.version, cell.size, cell.value)
            elif self._find_packed and (known := self._find_packed(key)) and is_same(known, cell):
                saved[key] = known
            elif len(cell.value) == cell.size:
                saved[key] = self._pack(cell, cell.value)
            else:
                saved[key] = SavedCell(
                    cell.row, cell.col, tablet.version, DELETED
                )  # unless it can be read
                unread.append((key, cell))
        for part in chunks(unread, _CONCURRENT_READS):
            values = await gather(read(cell) for _, cell in part)
            for (key, cell), value in zip(part, values, strict=True):
                if value is not None:
                    saved[key] = self._pack(cell, value)
        return list(saved.items())

    def _pack(self, cell: SnapshotCell, value: bytes) -> SavedCell:
        packed, value_hash = self._writer.pack(value), hashlib.sha256(value).digest()
        return SavedCell(
            row=cell.row,
            col=cell.col,
            version=cell.version,
            size=len(value),
            value=b"",
            packed=packed,
            value_hash=value_hash,
        )
