"""Creating a backup from a snapshot of the cluster.

Only new data are read from the cluster. Within one epoch of a tablet every mutation increases its version, so
a tablet with the same epoch and version as in the previous backup has not changed. In other tablets, large
values are read only if the version of their cell has changed, and only changed cells are stored (see
`layers`).

A bucket has no snapshots, so a file or mail that is deleted during the backup can lack its content. Then the
backup continues with a new snapshot, and reads only what has changed. If contents are deleted again, it has
them from the snapshot before. A content that two snapshots in a row lack is lost, and the backup fails.
"""

from __future__ import annotations

import hashlib
import math
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from datetime import UTC, datetime
from typing import Final

from attrs import define, field
from msgspec.structs import replace

from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.long_work import chunks
from penncloud.platform.text.sizes import size_text
from penncloud.services.backups.plan.plan import NAME_FORMAT
from penncloud.services.backups.plan.state import CLUSTER_ID, StoredPlan
from penncloud.services.backups.storage.contents import (
    ContentsMissing,
    Gap,
    describe_gaps,
    find_gaps,
)
from penncloud.services.backups.storage.files import BackupDamaged
from penncloud.services.backups.storage.layers import CellName, SavedCell
from penncloud.services.backups.storage.repository import (
    MIN_PACKED_BYTES,
    BackupWriter,
    Digest,
    Manifest,
    NoSuchBackup,
    Repository,
    SavedTablet,
    ShowProgress,
    no_progress,
)
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.base.declarations import Feature
from penncloud.services.base.restoration import BACKUPS_ROW
from penncloud.store.client.snapshot import CellDeleted, Snapshot, TabletSnapshot
from penncloud.store.client.table_directory import ROW as SERVERS
from penncloud.store.placement.tablets import row_hash
from penncloud.store.server.backup_messages import SnapshotCell
from penncloud.store.table import BACKUP_ROW, BLOB_ROWS, Table

_CLUSTER_ID_BYTES: Final = 16
# Large values that are read at the same time, of up to 1 MiB each.
_CONCURRENT_READS: Final = 8
_MAX_REPORTS: Final = 10
_MAX_SNAPSHOTS: Final = 5
# Has the chunks that only the snapshot before had. Its range of rows is empty.
_DELETED_CHUNKS: Final = SavedTablet(id=-1, lo=0, hi=0, epoch=0, version=0)


def is_saved(cell: SnapshotCell) -> bool:
    """Return whether a cell is part of backups: it does not describe the cluster and its servers."""
    return cell.row not in (BACKUP_ROW, SERVERS)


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
    progress: ShowProgress = no_progress,
) -> Manifest:
    """Write a backup of a snapshot and return its manifest. `report` receives messages about the progress.

    `take_snapshot` returns a later snapshot, which is needed if contents are missing in the first. With
    `is_full`, nothing is shared with earlier backups. `configuration` is saved only with a key, and `plan`
    only with its own. Raises ContentsMissing unless `allow_missing`,
    SnapshotLost, and the errors of `Files`. Then there is no new backup.
    """
    now = environment.now()
    name = _unused_name(repository, now)
    previous = None if is_full else _find_previous(repository, cluster_id, report)
    writer = repository.create(name)
    try:
        backup = _Backup(repository, previous, writer, report, progress, features)
        gaps = await backup.write(snapshot)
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
                cells=backup.digest.cells,
                bytes=backup.digest.bytes,
                digest=backup.digest.hex(),
                packs=[],
                new_bytes=0,
                missing=len({gap.needed_by for gap in gaps.values()}),
                configuration=configuration if repository.key else "",
                plan=plan if plan and plan.key == repository.key else None,
                domains=domains,
            )
        )
    except BaseException:
        writer.abort()
        raise


def _unused_name(repository: Repository, now: float) -> str:
    taken = set(repository.names())
    times = (datetime.fromtimestamp(now + extra_s, UTC) for extra_s in range(len(taken) + 1))
    return next(name for at in times if (name := at.strftime(NAME_FORMAT)) not in taken)


def _find_previous(
    repository: Repository, cluster_id: str, report: Callable[[str], None]
) -> Manifest | None:
    """Return the latest backup if it is of the same cluster, and its data can be used again."""
    try:
        manifest = repository.latest()
        if manifest.cluster != cluster_id:
            return None
        repository.verify_cells(manifest)
    except NoSuchBackup:
        return None
    except BackupDamaged as error:
        report(f"The previous backup is damaged, so everything is read again: {error}")
        return None
    return manifest


def _state(tablet: TabletSnapshot | SavedTablet) -> tuple[int, int, int, int, int]:
    """Return what is equal only for tablets with the same cells."""
    return tablet.id, tablet.lo, tablet.hi, tablet.epoch, tablet.version


def _previous_layer(tablet: TabletSnapshot, before: Iterable[SavedTablet]) -> str:
    """Return the top layer of the tablet in the previous backup, or of that from which it was split."""
    # The tablet that stands for a bucket has the lowest id, and its range contains all others.
    containing = [t for t in before if t.lo <= tablet.lo and tablet.hi <= t.hi]
    found = max(containing, key=lambda t: (t.id == tablet.id, t.id), default=None)
    return (found and found.layer) or ""


def _position(tablet: TabletSnapshot, cell: SnapshotCell) -> float:
    """Return the part of a tablet that comes before a cell, in the order of the hashes of the rows."""
    return (row_hash(cell.row) - tablet.lo) / (tablet.hi - tablet.lo)


@define
class _Backup:
    """A backup that is being written."""

    _repository: Repository
    _previous: Manifest | None
    _writer: BackupWriter
    _report: Callable[[str], None]
    _progress: ShowProgress
    _features: Sequence[type[Feature]]
    tablets: list[SavedTablet] = field(factory=list)
    digest: Digest = field(factory=Digest)
    # Cells that need not be read again if they have not changed.
    _known: dict[CellName, SavedCell] = field(factory=dict)

    async def write(self, snapshot: Snapshot) -> dict[CellName, Gap]:
        """Write all tablets, and return the missing cells."""
        self.tablets, self.digest = [], Digest()
        before = self._previous.tablets if self._previous else []
        states = set(map(_state, snapshot.tablets))
        unchanged = {_state(t): t for t in before if _state(t) in states and t.layer is not None}
        for cell in self._previous_cells(t for t in before if _state(t) not in unchanged):
            if cell.packed is not None:
                self._known.setdefault((cell.row, cell.col), cell)
        report_every = math.ceil(len(snapshot.tablets) / _MAX_REPORTS)
        for number, tablet in enumerate(snapshot.tablets, 1):
            if _state(tablet) in unchanged:
                self._keep_tablet(unchanged[_state(tablet)])
            else:
                await self._add_tablet(snapshot, tablet, _previous_layer(tablet, before))
            self._show_progress(snapshot, 0)
            if number % report_every == 0:
                total, cells = len(snapshot.tablets), self.digest.cells
                self._report(f"tablet {number} of {total}: {cells:,} cells so far")
        self._writer.finish_pack()
        return find_gaps(self._cells, self._repository.value, self._features)

    async def write_again(self, snapshot: Snapshot) -> dict[CellName, Gap]:
        """Replace all tablets by those of a later snapshot, close it, and return the missing cells."""
        try:
            saved = {
                (cell.row, cell.col): cell
                for cell in self._cells()
                if cell.packed is not None or cell.row.startswith(BLOB_ROWS)
            }
            self._known |= saved
            self._writer.discard_tablets()
            gaps = await self.write(snapshot)
        finally:
            await snapshot.close()
        deleted = [saved[name] for name, gap in gaps.items() if gap.is_absent and name in saved]
        if not deleted:
            return gaps
        self._add_deleted_chunks(deleted)
        return find_gaps(self._cells, self._repository.value, self._features)

    def _show_progress(self, snapshot: Snapshot, part_of_tablet: float) -> None:
        part = (len(self.tablets) + part_of_tablet) / len(snapshot.tablets)
        self._progress(f"Backing up: {size_text(self.digest.bytes)}", part)

    def _cells(self) -> Iterator[SavedCell]:
        return self._repository.all_cells(self._writer.name, self.tablets)

    def _previous_cells(self, tablets: Iterable[SavedTablet]) -> Iterable[SavedCell]:
        previous = self._previous
        return self._repository.all_cells(previous.name, tablets) if previous else ()

    def _add_deleted_chunks(self, cells: Iterable[SavedCell]) -> None:
        self._writer.start_tablet(_DELETED_CHUNKS)
        for cell in cells:
            self._add(cell)
        self.tablets.append(replace(_DELETED_CHUNKS, layer=self._writer.finish_tablet()))

    def _keep_tablet(self, tablet: SavedTablet) -> None:
        for saved in self._previous_cells([tablet]):
            self._writer.use_pack_of(saved)
            self.digest.add_saved(saved)
        self.tablets.append(tablet)

    async def _add_tablet(
        self, snapshot: Snapshot, tablet: TabletSnapshot, previous_layer: str
    ) -> None:
        saved = SavedTablet(*_state(tablet))
        self._writer.start_tablet(saved, previous_layer)
        async for page in snapshot.cells(tablet, MIN_PACKED_BYTES):
            unread: list[SnapshotCell] = []
            for cell in filter(is_saved, page):
                known = self._known.get((cell.row, cell.col))
                if cell.size < MIN_PACKED_BYTES:
                    self._add(SavedCell(cell.row, cell.col, cell.version, cell.size, cell.value))
                elif known is not None and (known.version, known.size) == (cell.version, cell.size):
                    self._add(known)
                else:
                    unread.append(cell)
            for cells in chunks(unread, _CONCURRENT_READS):
                await self._read_and_add(snapshot, tablet, cells)
                self._show_progress(snapshot, _position(tablet, cells[0]))
            if page:
                self._show_progress(snapshot, _position(tablet, page[-1]))
        self.tablets.append(replace(saved, layer=self._writer.finish_tablet()))

    async def _read_and_add(
        self, snapshot: Snapshot, tablet: TabletSnapshot, cells: Sequence[SnapshotCell]
    ) -> None:
        async def read(cell: SnapshotCell) -> bytes | None:
            try:
                return await snapshot.value(tablet, cell.row, cell.col)
            except CellDeleted:
                return None

        for cell, value in zip(cells, await gather(map(read, cells)), strict=True):
            if value is not None:
                packed, value_hash = self._writer.pack(value), hashlib.sha256(value).digest()
                self._add(
                    SavedCell(cell.row, cell.col, cell.version, len(value), b"", packed, value_hash)
                )

    def _add(self, cell: SavedCell) -> None:
        self._writer.add(cell)
        self.digest.add_saved(cell)
