"""Creating a backup from a snapshot of the cluster.

Only new data are read from the cluster. Within one epoch of a tablet every mutation increases its version, so
a tablet with the same epoch and version as in the previous backup has not changed. Of other tablets, only the
changed cells are read (see `changes`) and stored (see `layers`). The totals of the manifest follow them.

A bucket has no snapshots, so a file or mail that is deleted during the backup can lack its content. Then the
backup continues with a new snapshot, and reads only what has changed. If contents are deleted again, it has
them from the snapshot before. A content that two snapshots in a row lack is lost, and the backup fails.

A damaged value is taken from an earlier backup that has it, or else left out and listed. For a damaged block
of a table, see `holes`. An interrupted backup continues from its last checkpoint, see `checkpoints`.
"""

from __future__ import annotations

import hashlib
import math
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from itertools import chain
from typing import Any, Final, TypeAlias, TypeVar

from attrs import define, field
from msgspec.structs import replace
from twisted.internet.defer import succeed

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.scheduling.long_work import Pace, chunks
from penncloud.platform.text.sizes import size_text
from penncloud.services.backups.plan.state import CLUSTER_ID, StoredPlan
from penncloud.services.backups.storage.changes import (
    Change,
    HistoryDiffers,
    changes_since,
    compare_all,
    is_same,
)
from penncloud.services.backups.storage.checkpoints import Checkpoints
from penncloud.services.backups.storage.contents import (
    ChangedReferences,
    ContentsMissing,
    Gap,
    GapSearch,
    describe_gaps,
    find_gaps,
    with_lacking,
)
from penncloud.services.backups.storage.files import BackupDamaged
from penncloud.services.backups.storage.holes import (
    FilledSnapshot,
    SourceDamaged,
    describe_holes,
    find_source,
    is_earlier_state,
)
from penncloud.services.backups.storage.layers import (
    CellName,
    LayerWriter,
    Run,
    SavedCell,
    Stack,
    size_of,
)
from penncloud.services.backups.storage.lookup import SavedBackup, intact_value, newest_first
from penncloud.services.backups.storage.origins import NO_EPOCH, find_origins, narrowed, with_layers
from penncloud.services.backups.storage.repository import (
    MIN_PACKED_BYTES,
    BackupWriter,
    Checkpoint,
    Hole,
    Manifest,
    NoSuchBackup,
    Repository,
    SavedTablet,
    ShowProgress,
    Totals,
    no_progress,
    stored_size,
)
from penncloud.services.backups.storage.scratch import Scratch
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.base.declarations import Feature
from penncloud.services.base.restoration import BACKUPS_ROW
from penncloud.store.client.snapshot import (
    CellDamaged,
    CellDeleted,
    Snapshot,
    SnapshotDamaged,
    SnapshotLost,
    TabletSnapshot,
)
from penncloud.store.damage import DAMAGED, DamagedCell
from penncloud.store.lsm.history import agree
from penncloud.store.lsm.keys import hash_of, pack
from penncloud.store.server.backup_messages import DELETED, SnapshotCell
from penncloud.store.table import BLOB_ROWS, StorageFailed, Table

_CLUSTER_ID_BYTES: Final = 16
# Large values that are read at the same time, of up to 1 MiB each.
_CONCURRENT_READS: Final = 8
_MAX_REPORTS: Final = 10
_MAX_RECENT_CELLS: Final = 20_000
_MAX_SNAPSHOTS: Final = 5
_MAX_LACKING: Final = 1000
# After this time, all cells of a changed tablet are compared, so that no error is passed on for ever.
_COMPARE_AFTER_S: Final = 90 * 86400
# Has the chunks that only the snapshot before had. Its range of rows is empty.
_DELETED_CHUNKS: Final = SavedTablet(id=-1, lo=0, hi=0, epoch=0, version=0)

_T = TypeVar("_T")
# Changed cells by key, in order: each as it is saved, or with a value that has to be packed.
_Values: TypeAlias = dict[bytes, SavedCell | tuple[SnapshotCell, bytes]]


@retry_on_conflict
async def get_cluster_id(table: Table, environment: Environment) -> str:
    """Return the id of the cluster. The first call creates it."""
    row = BACKUPS_ROW.open(table)
    if (cluster_id := await row.get(CLUSTER_ID)) is None:
        cluster_id = environment.entropy(_CLUSTER_ID_BYTES).hex()
        await row.put_if_version(CLUSTER_ID, 0, cluster_id)
    return cluster_id


async def cluster_id_for(
    table: Table, environment: Environment, snapshot: Snapshot, repository: Repository
) -> str:
    """Like `get_cluster_id`. If the id is unreadable, return that of an earlier backup, or a new one."""
    try:
        return await get_cluster_id(table, environment)
    except StorageFailed as error:
        if error.code != DAMAGED:
            raise
    unfinished = [checkpoint.manifest] if (checkpoint := repository.checkpoint()) else []
    for manifest in chain(unfinished, (each.manifest for each in newest_first(repository))):
        if is_earlier_state(manifest, snapshot):
            return manifest.cluster
    return environment.entropy(_CLUSTER_ID_BYTES).hex()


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
    note_missing: Callable[[dict[CellName, Gap]], Awaitable[None]] = lambda _: succeed(None),
    recheck: Sequence[CellName] = (),
) -> Manifest:
    """Write a backup of a snapshot and return its manifest. `report` receives messages about the progress.

    `take_snapshot` returns a later snapshot, which is needed if contents are missing in the first. With
    `is_full`, nothing is shared with earlier backups. `configuration` is saved only with a key, and `plan`
    only with its own. `note_missing` gets the contents that the store does not have, even if there are none.
    If the previous backup cannot read a cell in `recheck`, nothing is shared with it.
    Raises ContentsMissing unless `allow_missing` or the store is damaged, the errors of `Snapshot`, and
    those of `Files`. Then there is no new backup, but the next call continues.
    """
    approach = _Approach(is_full)
    while True:
        is_full = approach.is_full
        checkpoint = (
            _find_checkpoint(repository, cluster_id, is_full) if approach.may_resume else None
        )
        if checkpoint is None:
            repository.discard_checkpoint()
        name = repository.unused_name(environment.now())
        blank = Manifest(
            name=name,
            at=environment.now(),
            cluster=cluster_id,
            tablets=[],
            cells=0,
            bytes=0,
            digest="0",
            packs=[],
            new_bytes=0,
        )
        writer = repository.create(name)
        checkpoints = Checkpoints(
            environment, repository, writer, blank, checkpoint, is_full=is_full
        )
        backup = _Backup(
            repository=repository,
            writer=writer,
            checkpoints=checkpoints,
            environment=environment,
            report=report,
            progress=progress,
            features=features,
            at=blank.at,
        )
        try:
            if checkpoint is not None:
                report(f"Continuing the unfinished backup at {checkpoint.part:.0%}")
                previous: Manifest | None = checkpoint.manifest
            else:
                previous = None if is_full else _find_previous(repository, cluster_id)
            await backup.check_cells(previous, recheck)
            if approach.has_damaged_blocks:
                await backup.skip_damaged_blocks(snapshot, may_fill=approach.may_fill)
            gaps = await backup.write(snapshot, previous, trusts_versions=approach.trusts_versions)
            break
        except BaseException as error:
            writer.abort()
            reason = approach.adapt_to(error, is_resumed=checkpoint is not None)
            if not reason:
                raise
            report(reason)
    try:
        if take_snapshot is not None:
            gaps = await backup.close_gaps(gaps, take_snapshot)
        if backup.holes:  # Any gap can be their result, and the store may still have its cell.
            report(describe_holes(backup.holes))
        else:
            await _check_missing(gaps, backup.damaged, note_missing, allow_missing=allow_missing)
        if gaps:
            report(describe_gaps(gaps))
        manifest = replace(
            backup.totals.written_to(blank),
            at=backup.at,
            tablets=backup.tablets,
            new_bytes=checkpoints.new_bytes,
            missing=len({gap.needed_by for gap in gaps.values()}) + len(backup.holes),
            holes=tuple(backup.holes),
            lacking=tuple(sorted(gaps)) if len(gaps) <= _MAX_LACKING else (),
            configuration=configuration if repository.key else "",
            plan=plan if plan and plan.key == repository.key else None,
            domains=domains,
            is_private=is_private,
        )
        writer.finish(manifest)
    except BaseException:
        writer.abort()
        raise
    with suppress(
        OSError, PennCloudError
    ):  # The backup is complete, and the next writer cleans up.
        await environment.run_in_thread(repository.discard_checkpoint)
    return manifest


@define
class _Approach:
    """The choices for an attempt to back up. Certain errors change them for the next attempt."""

    is_full: bool
    may_resume: bool = True
    trusts_versions: bool = True
    has_damaged_blocks: bool = False
    may_fill: bool = True  # An earlier backup may supply the cells of these blocks.

    def adapt_to(self, error: BaseException, *, is_resumed: bool) -> str:
        """Prepare another attempt and return its reason, or "" if none would help."""
        if isinstance(error, HistoryDiffers):
            self.trusts_versions = self.may_fill = False
            return "The cloud lacks changes that the previous backup has; comparing everything"
        if isinstance(error, SnapshotDamaged) and not self.has_damaged_blocks:
            self.has_damaged_blocks = True
            return f"Backing up all that is still readable. {error}"
        if isinstance(error, SourceDamaged):
            self.may_fill = False
            return f"An earlier backup cannot supply the unreadable parts: {error}"
        if isinstance(error, BackupDamaged) and (is_resumed or not self.is_full):
            self.is_full, self.may_resume = True, False
            return f"The previous backup is damaged, so everything is read again: {error}"
        return ""


async def _check_missing(
    gaps: dict[CellName, Gap],
    damaged: set[CellName],
    note_missing: Callable[[dict[CellName, Gap]], Awaitable[None]],
    *,
    allow_missing: bool,
) -> None:
    missing = {name: gap for name, gap in gaps.items() if name not in damaged}
    await note_missing(missing)
    if missing and not allow_missing:
        raise ContentsMissing(
            gaps, "No backup was made. To back up everything else, use --allow-missing."
        )


def _find_checkpoint(repository: Repository, cluster_id: str, is_full: bool) -> Checkpoint | None:
    """Return the checkpoint of an unfinished backup that this one can continue."""
    found = repository.checkpoint()
    if found is None or found.manifest.cluster != cluster_id or (is_full and not found.is_full):
        return None
    return found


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


def _begun(tablet: TabletSnapshot, origin: SavedTablet) -> SavedTablet:
    """Return the record of a tablet that has cells both of its origin and of the snapshot."""
    # The history tells the next comparison which versions it cannot trust.
    has_lost_writes = agree(origin.history, tablet.history, origin.version) is False
    return SavedTablet(
        *_state(tablet), history=origin.history if has_lost_writes else tablet.history
    )


def _slices(changes: Sequence[Change], max_bytes: int) -> Iterator[Sequence[Change]]:
    """Divide changes into parts that are not empty, and end when their values reach `max_bytes`."""
    start = size = 0
    for end, (_, _, cell) in enumerate(changes, 1):
        size += cell.size if cell else 0
        if size >= max_bytes or end == len(changes):
            yield changes[start:end]
            start, size = end, 0


class _TabletWriter:
    """Writes the changes of a tablet as layers. The cells above a `floor` other than 0 get their own.

    `cell_bytes` is the `size_of` the cells that it has `before`. The methods block.
    """

    def __init__(
        self, writer: BackupWriter, tablet: int, before: Stack, cell_bytes: int, floor: int
    ) -> None:
        self._start_layer = partial(writer.start_layer, tablet)
        self._cell_bytes = cell_bytes
        self._floor = floor
        self._stack = before
        self._layer: LayerWriter | None = None
        self._recent: Run = []

    @property
    def unwritten(self) -> list[SavedCell]:
        """The cells that were added, but are not in the last `checkpoint`."""
        return [cell for _, cell in self._recent if cell.packed is None and cell.size != DELETED]

    def add(self, run: Run, growth_bytes: int) -> None:
        layer = self._open_layer()
        self._cell_bytes += growth_bytes
        if self._floor and len(self._recent) < _MAX_RECENT_CELLS:
            self._recent += [item for item in run if item[1].version > self._floor]
            run = [item for item in run if item[1].version <= self._floor]
        layer.add(run)

    def checkpoint(self, tablet: SavedTablet) -> SavedTablet:
        """End the layer, and return the tablet with the cells so far. All values in packs are among them."""
        return self._end_layer(tablet, [item for item in self._recent if item[1].packed])

    def finish(self, tablet: SavedTablet) -> SavedTablet:
        return self._end_layer(tablet, self._recent)

    def _open_layer(self) -> LayerWriter:
        if self._layer is None:
            self._layer = self._start_layer(self._stack, self._cell_bytes)
        return self._layer

    def _end_layer(self, tablet: SavedTablet, recent: Run) -> SavedTablet:
        stack = self._stack = self._open_layer().finish()
        self._layer = None
        if recent:
            layer = self._start_layer(stack, self._cell_bytes)
            layer.add(recent)
            stack = layer.finish()
        return with_layers(tablet, stack, self._cell_bytes)


@define
class _Backup:
    """A backup that is being written. `tablets` and `totals` begin as those of the previous one."""

    _repository: Repository
    _writer: BackupWriter
    _checkpoints: Checkpoints
    _environment: Environment
    _report: Callable[[str], None]
    _progress: ShowProgress
    _features: Sequence[type[Feature]]
    at: float  # the time of the snapshot
    tablets: list[SavedTablet] = field(factory=list)
    totals: Totals = field(factory=Totals)
    # The cells that are left out, because neither the store nor a backup can read their values.
    damaged: set[CellName] = field(factory=set)
    holes: list[Hole] = field(factory=list)
    # Wraps each snapshot if the store has damaged blocks.
    _fill: Callable[[Snapshot], FilledSnapshot] | None = None
    _earlier_backups: list[SavedBackup] | None = None
    # The origins of the tablets that are not begun yet.
    _waiting: dict[int, SavedTablet] = field(factory=dict)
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

    async def check_cells(self, previous: Manifest | None, names: Sequence[CellName]) -> None:
        """Raise BackupDamaged if the previous backup cannot read one of some cells."""
        if previous is not None and names:
            await self._in_thread(SavedBackup(self._repository, previous).check_cells, names)

    async def skip_damaged_blocks(self, snapshot: Snapshot, *, may_fill: bool) -> None:
        """Skip unreadable blocks. With `may_fill`, an earlier backup supplies their cells."""
        source = (
            await self._in_thread(find_source, self._repository, snapshot) if may_fill else None
        )
        # It lacks the methods that only tablets with floors need.
        self._fill = partial(FilledSnapshot, source=source)  # type: ignore[abstract]
        self._references.give_up()

    async def write(
        self, snapshot: Snapshot, previous: Manifest | None, *, trusts_versions: bool
    ) -> dict[CellName, Gap]:
        """Write all tablets, and return the missing cells."""
        if previous is None:
            return await self._write_first(snapshot)
        if previous.pack_uses is None or previous.missing or self._checkpoints.is_resumed:
            self._references.give_up()
        with closing(Scratch(SavedCell)) as packed:
            if previous.pack_uses is None:
                await self._collect_packed(previous.name, previous.tablets, packed, 1)
                self._repository.check_totals(previous, self.totals)
                self.totals = Totals()
            else:
                await self._repository.check_sample(previous, self._environment.random, self._pace)
                self.tablets, self.totals = previous.tablets, Totals(previous)
                if previous.packed_bytes is None:
                    cells = self._repository.all_cells(previous.name, previous.tablets)
                    self.totals.packed_bytes = await self._in_thread(sum, map(stored_size, cells))
            await self._write_tablets(snapshot, packed, trusts_versions)
        return await self._in_thread(self._find_gaps)

    async def _write_first(self, snapshot: Snapshot) -> dict[CellName, Gap]:
        self._references.give_up()
        with closing(GapSearch(self._features)) as search, closing(Scratch(SavedCell)) as packed:
            self._search = search
            await self._write_tablets(snapshot, packed, trusts_versions=True)
            self._search = None
            gaps = await self._in_thread(search.finish, self._repository.value)
            return with_lacking(gaps, self.damaged)

    async def close_gaps(
        self, gaps: dict[CellName, Gap], take_snapshot: Callable[[], Awaitable[Snapshot]]
    ) -> dict[CellName, Gap]:
        """Continue with new snapshots until the missing cells are known to be lost, and return them."""
        lost = set(self.damaged)
        for _ in range(_MAX_SNAPSHOTS - 1):
            if gaps.keys() <= lost:
                break
            self._report(
                "Some contents are missing or were just deleted; continuing with a new snapshot"
            )
            earlier, self.at = gaps, self._environment.now()
            gaps = await self._write_again(await take_snapshot())
            lost = (gaps.keys() & earlier.keys()) | self.damaged
        return gaps

    async def _write_again(self, snapshot: Snapshot) -> dict[CellName, Gap]:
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
        gaps = await self._in_thread(self._find_gaps)
        deleted = sorted(
            (pack(*name), cell)
            for name, gap in gaps.items()
            if gap.is_absent and name[0].startswith(BLOB_ROWS) and (cell := earlier.get(*name))
        )
        if not deleted:
            return gaps
        empty = earlier.stack(_DELETED_CHUNKS)
        layer = self._writer.start_layer(_DELETED_CHUNKS.id, empty, 0)
        layer.add(deleted)
        self.totals.add_saved([cell for _, cell in deleted])
        self.tablets.append(with_layers(_DELETED_CHUNKS, layer.finish(), 0))
        return await self._in_thread(self._find_gaps)

    def _find_gaps(self) -> dict[CellName, Gap]:
        repository = self._repository
        if self._references.are_intact(repository.indexed(self.tablets).get, repository.value):
            return {}
        cells = repository.all_cells(self._writer.name, self.tablets)
        return with_lacking(find_gaps(cells, repository.value, self._features), self.damaged)

    async def _in_thread(self, function: Callable[..., _T], *arguments: Any) -> _T:
        """Run what can wait long for the target. Meanwhile, the reactor keeps the snapshot alive."""
        result: _T = await self._environment.run_in_thread(function, *arguments)
        return result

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
        filled = self._fill(snapshot) if self._fill else None
        snapshot = filled or snapshot
        origins = find_origins(snapshot.tablets, self.tablets)
        continued = {each.id for each in origins.values()}
        ended = [each for each in self.tablets if each.id not in continued]
        await self._collect_packed(self._writer.name, ended, packed, -1)
        before, self.tablets = self._repository.indexed(self.tablets), []
        self._waiting = {
            t.id: narrowed(origins[t.id], t) for t in snapshot.tablets if t.id in origins
        }
        self.damaged, self.holes = set(), []
        report_every = math.ceil(len(snapshot.tablets) / _MAX_REPORTS)
        for number, tablet in enumerate(snapshot.tablets, 1):
            saved = self._waiting.pop(tablet.id, None)
            if (
                saved is None
                or _state(saved) != _state(tablet)
                or saved.history != tablet.history
                or not saved.compared_at
                or not trusts_versions
            ):
                origin = saved or SavedTablet(*_state(tablet))
                stack = before.stack(origin)
                saved = await self._write_tablet(snapshot, tablet, origin, stack, trusts_versions)
            if filled and (holes := filled.holes.get(tablet.id)):
                self.holes += holes
                # The next backup compares all cells, also if its release knows no holes.
                saved = replace(saved, epoch=NO_EPOCH, compared_at=0)
            self.tablets.append(saved)
            self._advance(snapshot, 0)
            if number < len(snapshot.tablets) and self._checkpoints.is_due(is_cheap=True):
                await self._save_checkpoint([], [])
            if number % report_every == 0:
                total, cells = len(snapshot.tablets), self.totals.cells
                self._report(f"tablet {number} of {total}: {cells:,} cells so far")
        await self._in_thread(self._writer.finish_pack)
        self._find_packed = None

    def _advance(self, snapshot: Snapshot, hashes: int) -> None:
        """Note that the `tablets` are done, and so many hashes of the next one."""
        done = hashes + sum(each.hi - each.lo for each in self.tablets)
        self._checkpoints.advance(done / sum(each.hi - each.lo for each in snapshot.tablets))
        self._progress(f"Backing up: {size_text(self.totals.bytes)}", self._checkpoints.part)

    async def _save_checkpoint(self, begun: list[SavedTablet], unwritten: list[SavedCell]) -> None:
        tablets = [*self.tablets, *begun, *self._waiting.values()]
        self.totals.add_saved(unwritten, -1)
        await self._checkpoints.save(tablets, self.totals)
        self.totals.add_saved(unwritten)

    async def _write_tablet(
        self,
        snapshot: Snapshot,
        tablet: TabletSnapshot,
        origin: SavedTablet,
        before: Stack,
        trusts_versions: bool,
    ) -> SavedTablet:
        compared_at, damaged_before = self._environment.now(), len(self.damaged)
        if (
            trusts_versions
            and before.layers
            and tablet.floors
            and origin.version <= tablet.version
            and agree(origin.history, tablet.history, origin.version)
            and origin.compared_at
            and abs(compared_at - origin.compared_at) < _COMPARE_AFTER_S
        ):
            compared_at = origin.compared_at
            pages = changes_since(snapshot, tablet, before, origin)
        else:
            is_new = not before.layers and self._find_packed is None
            pages = compare_all(snapshot, tablet, before, origin, needs_values=is_new)
        # The next backup compares the cells above the floor. Among the others, they would be in every frame.
        floor = 0 if before.layers else max(tablet.floors, default=0)
        layers = _TabletWriter(self._writer, tablet.id, before, origin.cell_bytes, floor)
        async for page in pages:
            await self._pace.step()
            for changes in _slices(page, self._checkpoints.step_bytes):
                values = await self._read_values(snapshot, tablet, changes)
                await self._in_thread(self._add, layers, changes, values)
                self._advance(snapshot, hash_of(changes[-1][0]) - tablet.lo)
                if self._checkpoints.is_due():
                    begun = await self._in_thread(layers.checkpoint, _begun(tablet, origin))
                    await self._save_checkpoint([begun], layers.unwritten)
        if len(self.damaged) > damaged_before:
            compared_at = 0  # A repair does not change the version, so only a comparison finds it.
        saved = SavedTablet(*_state(tablet), compared_at=compared_at, history=tablet.history)
        return await self._in_thread(layers.finish, saved)

    def _add(self, layers: _TabletWriter, changes: Sequence[Change], values: _Values) -> None:
        """Write changed cells with their large values, and count them."""
        run = [(key, self._pack(*x) if isinstance(x, tuple) else x) for key, x in values.items()]
        removed = [old for _, old, _ in changes if old is not None]
        added = [cell for _, cell in run if cell.size != DELETED]
        self.totals.add_saved(removed, -1)
        self.totals.add_saved(added)
        self._references.add(removed, added)
        if self._search is not None:
            self._search.add(added)
        layers.add(run, sum(map(size_of, added)) - sum(map(size_of, removed)))

    async def _read_values(
        self, snapshot: Snapshot, tablet: TabletSnapshot, changes: Sequence[Change]
    ) -> _Values:
        """Convert changed cells to backup entries and tombstones, and read the values that are not known."""

        async def read(cell: SnapshotCell) -> bytes | DamagedCell | None:
            try:
                return cell.damaged or await snapshot.value(tablet, cell.row, cell.col)
            except CellDamaged as error:
                return error.cell
            except CellDeleted:
                return None

        saved: _Values = {}
        unread: list[tuple[bytes, SnapshotCell]] = []
        for key, old, cell in changes:
            if cell is None:
                if old is not None:
                    saved[key] = SavedCell(old.row, old.col, tablet.version, DELETED)
            elif cell.size < MIN_PACKED_BYTES and cell.lost_crc32c is None:
                saved[key] = SavedCell(cell.row, cell.col, cell.version, cell.size, cell.value)
            elif self._find_packed and (known := self._find_packed(key)) and is_same(known, cell):
                saved[key] = known
            elif len(cell.value) == cell.size:
                saved[key] = cell, cell.value
            else:
                # It stays a tombstone if it cannot be read.
                saved[key] = SavedCell(cell.row, cell.col, tablet.version, DELETED)
                unread.append((key, cell))
        for part in chunks(unread, _CONCURRENT_READS):
            values = await gather(read(cell) for _, cell in part)
            for (key, cell), found in zip(part, values, strict=True):
                if isinstance(found, DamagedCell):
                    value = await self._in_thread(self._recover, found)
                else:
                    value = found
                if value is not None:
                    saved[key] = cell, value
        return saved

    def _recover(self, cell: DamagedCell) -> bytes | None:
        """Return a damaged value from an earlier backup, or else note that this backup lacks it."""
        if self._earlier_backups is None:
            self._earlier_backups = list(newest_first(self._repository))
        for backup in self._earlier_backups:
            if (value := intact_value(backup, cell)) is not None:
                return value
        self.damaged.add((cell.row, cell.col))
        self._references.give_up()
        return None

    def _pack(self, cell: SnapshotCell, value: bytes) -> SavedCell:
        if len(value) < MIN_PACKED_BYTES:
            return SavedCell(cell.row, cell.col, cell.version, len(value), value)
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
