"""Restoring a backup into a running cluster of any size. For a new data directory, see `ingestion`.

The steps are: delete the contents of the cluster, prepare its tablets, write all cells, read everything and
compare the digest. After an interruption, the first step keeps the cells that are as in the backup, and they
are not written again.

The cells arrive in the order of their hashes. If tablets split only when they are full, each split would copy
cells again, and leave a half that gets no more. So the empty tablets are first split like the saved ones.

Versions are assigned by the store and start again in a new cluster. But appended cells are sorted by the
version in their column, so new ones must get greater versions than the restored ones. Therefore each tablet
must reach the greatest version of the saved tablets with the same rows. A split can set the version of its
halves. Otherwise the tablet executes additional mutations.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import closing, suppress
from functools import cached_property, partial
from hashlib import sha256
from itertools import compress, count
from typing import Final

from attrs import field, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.rpc.registration import DATA_VERSION
from penncloud.services.backups.plan.state import ADVANCE, JOURNAL_OF, RESTORE_ROWS
from penncloud.services.backups.storage.backup_cells import check_reachable
from penncloud.services.backups.storage.changes import is_saved
from penncloud.services.backups.storage.checking import add_unread, batches, hash_of, identity_of
from penncloud.services.backups.storage.files import BackupDamaged
from penncloud.services.backups.storage.layers import CellName, SavedCell
from penncloud.services.backups.storage.repository import (
    MIN_PACKED_BYTES,
    CellObserver,
    Digest,
    Manifest,
    Repository,
    SavedCells,
    ShowProgress,
    no_progress,
)
from penncloud.services.backups.storage.scratch import Scratch
from penncloud.services.backups.storage.writing import CellWriter
from penncloud.services.base import migrations
from penncloud.services.base.concurrency import gather, gather_limited
from penncloud.services.base.declarations import Feature, convert_old_data
from penncloud.services.base.records import Row
from penncloud.services.base.restoration import (
    BACKUPS_ROW,
    MOVED,
    RESTORE_CHECK,
    RESTORE_WRITES,
    RESTORED,
)
from penncloud.store.client.loader import DEADLINE_S, Loader
from penncloud.store.client.snapshot import Snapshot
from penncloud.store.lsm.entry import DeleteEffect, PutEffect
from penncloud.store.lsm.keys import pack
from penncloud.store.placement.tablets import HASH_SPACE, Tablet, TabletMap, row_hash
from penncloud.store.server.backup_messages import SnapshotCell
from penncloud.store.table import BLOB_ROWS, MOVE_CREDENTIALS, StorageFailed, Table
from penncloud.store.wire.limits import MAX_VALUE_BYTES

# Tablets that are prepared at the same time, and mutations of each that advance its version.
_CONCURRENT_TABLETS: Final = 8
_CONCURRENT_ADVANCES: Final = 256
# So many mutations take about as long as a split, and leave a small cloud its single tablet.
_MAX_ADVANCES: Final = 10_000
# How often a tablet is split only to set its version. Once is enough, unless the store splits it first.
_MAX_HALVINGS: Final = 3
# Saved tablets with a smaller total size share a tablet.
_SPLIT_BYTES: Final = 32_000_000

# By row and column, the values to write instead of those in the backup. None leaves a cell out.
Substitutes = Mapping[tuple[bytes, bytes], bytes | None]


class NotEmpty(PennCloudError):
    """The cluster contains data, and replacing them was not requested."""


class VerificationFailed(PennCloudError):
    """The restored data differ from the backup."""


@frozen
class Target:
    """The cluster to restore into. `take_snapshot` returns a snapshot of its current contents.

    `advance_version(tablet, minimum)` increases the version of a tablet. It returns False if only mutations
    can do that. `now` returns Unix seconds. `features` repair their rows afterwards.
    """

    table: Table
    tablet_map: Callable[[], Awaitable[TabletMap]]
    take_snapshot: Callable[[], Awaitable[Snapshot]]
    report: Callable[[str], None]
    advance_version: Callable[[int, int], Awaitable[bool]]
    now: Callable[[], float]
    features: Sequence[Feature]
    progress: ShowProgress = no_progress
    loader: Loader = field(factory=Loader)

    def writer(self) -> CellWriter:
        return CellWriter(self.table, self.loader, self.report)


async def restore_backup(
    repository: Repository,
    manifest: Manifest,
    target: Target,
    *,
    replace: bool,
    substitutes: Substitutes | None = None,
    kept_rows: Collection[bytes] = (),
    has_journal: bool = False,
    min_begun: int = 0,
    is_move: bool = False,
    lost: Collection[CellName] = (),
) -> None:
    """Make the contents of the cluster equal to the backup, except for `substitutes` and `kept_rows`.

    No other client may write during that time. With `has_journal`, the journal is tied to this restore.
    `min_begun` is the version of the data that an interrupted restore has deleted. For `is_move`, see
    `was_moved`. The `lost` cells are left out, because their values are damaged.

    Raises DataTooNew, and NotEmpty if the cluster contains data and `replace` is false. After BackupDamaged,
    VerificationFailed and Unavailable the cluster contains a part of the backup. Restoring again with
    `replace` continues, except after VerificationFailed.
    """
    check_data_version(repository, manifest, target.features)
    if not replace:
        await check_empty(target)
    versions = migrations.Migrations(target.table)
    begun = min_begun
    with suppress(migrations.DataTooNew):  # A restore also repairs a damaged version.
        begun = max(begun, (await versions.version(DEADLINE_S)).begun)
    # Before all other changes, because an interrupted restore has deleted files, too.
    columns = [RESTORED, JOURNAL_OF] if has_journal else [RESTORED]
    restore_id = f"{target.now():f}"
    backups_row = BACKUPS_ROW.open(target.table).with_deadline(DEADLINE_S)
    moved = MOVED.mark() if is_move else MOVED.delete()
    await backups_row.mutate([moved, *(each.put(restore_id) for each in columns)])
    substitutes = substitutes or {}
    with closing(_Written(repository, manifest, substitutes)) as written:
        is_resumed = await backups_row.get(RESTORE_WRITES) == identity_of(manifest)
        if not is_resumed:
            await backups_row.delete(RESTORE_WRITES)
        await _delete_contents(target, kept_rows, written if is_resumed else None)
        await backups_row.put(RESTORE_WRITES, identity_of(manifest))
        await _prepare_tablets(manifest, target)
        await _write_substitutes(target, substitutes)
        owned = OwnedRows(target.features)
        owned.add_rows(row for (row, _), value in substitutes.items() if value is not None)
        digest = Digest()  # of the backup's cells that are not written
        left_out = {*substitutes, *lost}
        special_rows = {*kept_rows, *(row for row, _ in left_out)}

        def wanted(cell: SavedCell) -> bool:
            row = cell.row
            if row in special_rows and (row in kept_rows or (row, cell.col) in left_out):
                add_unread(digest, [cell])
                return False
            return not written.has(cell)

        try:
            await _write_cells(repository, manifest, target, wanted, owned.add)
        except BackupDamaged:
            check_reachable(repository)
            await backups_row.delete(RESTORE_CHECK)  # The next check finds the damage.
            raise
    # In async replication, a failover can have lost the mutations that advanced a version.
    await _advance_versions(manifest, target)
    try:
        await _verify(manifest, target, substitutes, kept_rows, digest)
    except VerificationFailed, StorageFailed:
        await backups_row.delete(RESTORE_WRITES)
        raise
    # The moment of the backup can be in the middle of a conversion or a job.
    await versions.start_over(min(begun, DATA_VERSION))
    await convert_old_data(target.features)
    await owned.repair()
    await backups_row.mutate([RESTORE_WRITES.delete(), RESTORE_CHECK.delete()])


class _Written:
    """The cells that an interrupted restore of a backup has written, and that are unchanged. Close it."""

    def __init__(
        self, repository: Repository, manifest: Manifest, substitutes: Substitutes
    ) -> None:
        self.cells = 0
        self._repository = repository
        self._indexed = [each for each in manifest.tablets if each.index is not None]
        self._substitutes = substitutes
        self._keys = Scratch(bool)

    @cached_property
    def _saved(self) -> SavedCells:
        return self._repository.indexed(self._indexed)

    async def add(self, cell: SnapshotCell, read: Callable[[], Awaitable[bytes]]) -> bool:
        """Record a cell of the cluster if it is as in the backup, and return whether it is."""
        saved = self._saved.get(cell.row, cell.col) if self._indexed else None
        if saved is None or saved.size != cell.size or (cell.row, cell.col) in self._substitutes:
            return False
        # A chunk is written only once, so it need not be read.
        if not cell.row.startswith(BLOB_ROWS):
            try:
                value = cell.value if len(cell.value) == cell.size else await read()
            except StorageFailed:
                return False
            if sha256(value).digest() != hash_of(saved):
                return False
        self._keys.add([(pack(cell.row, cell.col), True)])
        self.cells += 1
        return True

    def has(self, cell: SavedCell) -> bool:
        return self.cells > 0 and self._keys.get(pack(cell.row, cell.col)) is not None

    def close(self) -> None:
        self._keys.close()


async def _write_cells(
    repository: Repository,
    manifest: Manifest,
    target: Target,
    wanted: Callable[[SavedCell], bool],
    observe: CellObserver,
) -> None:
    writer, done_bytes = target.writer(), 0
    for batch in batches(repository.all_cells(manifest.name, manifest.tablets), manifest):
        observe(batch)
        cells = list(filter(wanted, batch))
        values = repository.values(cells)
        await writer.add(
            PutEffect(x.row, x.col, value) for x, value in zip(cells, values, strict=True)
        )
        done_bytes += sum(each.size for each in batch)
        target.progress("Restoring", done_bytes / max(1, manifest.bytes))
    await writer.finish()
    target.report(f"{writer.cells:,} cells written")


class OwnedRows:
    """Collects the rows that features repair after a restore."""

    def __init__(self, features: Sequence[Feature]) -> None:
        self._features: dict[bytes, Feature] = {}
        self._all = features
        kinds = [kind for feature in features for kind in feature.rows if kind.is_owned]
        self._prefixes = tuple(kind.pattern.partition("{")[0].encode() for kind in kinds)

    def add(self, cells: Sequence[SavedCell]) -> None:
        self.add_rows(cell.row for cell in cells)

    def add_rows(self, rows: Iterable[bytes]) -> None:
        for row in dict.fromkeys(rows):
            if row.startswith(self._prefixes) and row not in self._features:
                self._features.update((row, each) for each in self._all if each.has_owned_row(row))

    async def repair(self) -> None:
        for row in sorted(self._features):
            await self._features[row].repair_restored(row)


def check_data_version(
    repository: Repository, manifest: Manifest, features: Sequence[Feature]
) -> None:
    """Raise DataTooNew if a later release has converted the data of a backup. Raises BackupDamaged."""
    latest = max((each.number for feature in features for each in feature.migrations()), default=0)
    begun = saved_data_version(repository, manifest)
    if begun > latest:
        raise migrations.DataTooNew(
            f"{manifest.name} has data of version {begun}, but this release of PennCloud knows"
            f" only versions up to {latest}; install the release that has made the backup, or"
            " restore an older one. Nothing was changed"
        )


def saved_data_version(repository: Repository, manifest: Manifest) -> int:
    """Return the data version that a release needs for a backup. Raises BackupDamaged, DataTooNew."""
    row, column = migrations.MIGRATIONS_ROW.row(), migrations.VERSION.name
    for saved in manifest.tablets:
        if not saved.lo <= row_hash(row) < saved.hi:
            continue
        cells = repository.cells(manifest.name, saved)
        if saved.index is not None:
            cells = filter(None, [repository.indexed([saved]).get(row, column)])
        for cell in cells:
            if (cell.row, cell.col) == (row, column):
                return migrations.decode_version(repository.value(cell)).begun
    return 0


async def check_empty(target: Target) -> None:
    """Raise NotEmpty if the cluster contains data."""
    version_row = migrations.MIGRATIONS_ROW.row()  # Every command writes it.
    snapshot = await target.take_snapshot()
    try:
        for tablet in snapshot.tablets:
            async for page in snapshot.cells(tablet, 0):
                if any(is_saved(cell) and cell.row != version_row for cell in page):
                    raise NotEmpty("the cluster is not empty; use --replace to delete its contents")
    finally:
        await snapshot.close()


async def _delete_contents(
    target: Target, kept_rows: Collection[bytes], written: _Written | None
) -> None:
    writer = target.writer()
    snapshot = await target.take_snapshot()
    try:
        for tablet in snapshot.tablets:
            async for page in snapshot.cells(tablet, MIN_PACKED_BYTES if written else 0):
                cells = [
                    cell
                    for cell in page
                    # The jobs that would delete these credentials are deleted too.
                    if (is_saved(cell) or cell.col.startswith(MOVE_CREDENTIALS))
                    and cell.row not in kept_rows
                ]
                if written:
                    read = partial(snapshot.value, tablet)
                    cells = [
                        x for x in cells if not await written.add(x, partial(read, x.row, x.col))
                    ]
                await writer.add(DeleteEffect(cell.row, cell.col) for cell in cells)
    finally:
        await writer.finish()
        await snapshot.close()
    if writer.cells:
        target.report(f"{writer.cells:,} cells deleted")
    if written:
        target.report(f"Continuing: {written.cells:,} cells are restored already")


async def _write_substitutes(target: Target, substitutes: Substitutes) -> None:
    writer = target.writer()
    await writer.add(
        PutEffect(*address, value) for address, value in substitutes.items() if value is not None
    )
    await writer.finish()


def minimum_version(manifest: Manifest, tablet: Tablet) -> int:
    """Return the version that a restored tablet must reach: the highest of the overlapping saved ones."""
    versions = [
        saved.version for saved in manifest.tablets if saved.lo < tablet.hi and tablet.lo < saved.hi
    ]
    return max(versions, default=0)


def unused_row(tablet: Tablet) -> bytes:
    """Return the name of a row that belongs to this tablet and is not used otherwise."""
    rows = (RESTORE_ROWS.row(str(number)) for number in count())
    return next(row for row in rows if tablet.lo <= row_hash(row) < tablet.hi)


def split_point(manifest: Manifest, tablet: Tablet) -> int | None:
    """Return the hash at which a tablet should be split before it gets its cells, or None."""
    within = [
        saved
        for saved in manifest.tablets
        if saved.id > 0 and tablet.lo <= saved.lo and saved.hi <= tablet.hi
    ]
    # `cell_bytes` lacks the values in packs, which are spread evenly.
    average_bytes = manifest.bytes * (tablet.hi - tablet.lo) // HASH_SPACE
    size_bytes = max(average_bytes, sum(saved.cell_bytes for saved in within))
    if len(within) < 2 or size_bytes < _SPLIT_BYTES:
        return None
    return sorted(saved.lo for saved in within)[len(within) // 2]


async def _prepare_tablets(manifest: Manifest, target: Target) -> None:
    """Give the tablets their versions, and divide them like those of the backup."""
    tablets: Sequence[Tablet] = (await target.tablet_map()).tablets
    halvable = set(tablets)
    rounds = 0
    while tablets:
        preparations = (
            _prepare_tablet(manifest, target, each, may_halve=each in halvable) for each in tablets
        )
        results = await gather_limited(_CONCURRENT_TABLETS, preparations)
        split = list(compress(tablets, results))
        tablets = [
            each
            for each in (await target.tablet_map()).tablets
            if any(old.lo <= each.lo < old.hi for old in split)
        ]
        rounds += 1
        halvable = _parts_of_unhalved(split, tablets) if rounds < _MAX_HALVINGS else set()


def _parts_of_unhalved(split: Sequence[Tablet], parts: Sequence[Tablet]) -> set[Tablet]:
    """Return the parts of the tablets that were not split in the middle, as when the store split them."""
    starts = {each.lo for each in parts}
    unhalved = [old for old in split if (old.lo + old.hi) // 2 not in starts]
    return {each for each in parts if any(old.lo <= each.lo < old.hi for old in unhalved)}


async def _prepare_tablet(
    manifest: Manifest, target: Target, tablet: Tablet, *, may_halve: bool
) -> bool:
    """Split a tablet and return True, or advance its version."""
    minimum, at = minimum_version(manifest, tablet), split_point(manifest, tablet)
    if await target.advance_version(tablet.id, minimum):
        return False
    if at is None and may_halve and await _is_far_below(target, tablet, minimum):
        at = (tablet.lo + tablet.hi) // 2
    if at is not None and await target.loader.split(tablet, at, minimum):
        return True
    await _advance_version(target, tablet, minimum)
    return False


async def _is_far_below(target: Target, tablet: Tablet, minimum: int) -> bool:
    row = Row(target.table, unused_row(tablet), DEADLINE_S)
    version = await row.mark(ADVANCE)
    await row.delete(ADVANCE)
    return minimum - version > _MAX_ADVANCES


async def _advance_versions(manifest: Manifest, target: Target) -> None:
    tablets = (await target.tablet_map()).tablets
    advances = (_advance_version(target, x, minimum_version(manifest, x)) for x in tablets)
    await gather_limited(_CONCURRENT_TABLETS, advances)


async def _advance_version(target: Target, tablet: Tablet, minimum: int) -> None:
    if await target.advance_version(tablet.id, minimum):
        return
    row = Row(target.table, unused_row(tablet), DEADLINE_S)

    version = await row.mark(ADVANCE)
    if version < minimum:
        target.report(f"tablet {tablet.id}: advancing the version from {version:,} to {minimum:,}")
    while version < minimum:
        writes = min(_CONCURRENT_ADVANCES, minimum - version)
        version = max(await gather(row.mark(ADVANCE) for _ in range(writes)))
    await row.delete(ADVANCE)


async def _verify(
    manifest: Manifest,
    target: Target,
    substitutes: Substitutes,
    kept_rows: Collection[bytes],
    digest: Digest,
) -> None:
    """Compare the cluster with the backup. `digest` already has its cells that were not written."""
    unseen = {address: value for address, value in substitutes.items() if value is not None}
    snapshot = await target.take_snapshot()
    try:
        for tablet in snapshot.tablets:
            async for page in snapshot.cells(tablet, MAX_VALUE_BYTES):
                cells = []
                for cell in filter(is_saved, page):
                    if cell.row in kept_rows:
                        continue
                    if unseen and unseen.get((cell.row, cell.col)) == cell.value:
                        del unseen[cell.row, cell.col]
                    else:
                        cells.append(cell)
                digest.add_values(cells, [cell.value for cell in cells])
                target.progress("Comparing", digest.bytes / max(1, manifest.bytes))
    finally:
        await snapshot.close()
    if unseen or digest.hex() != manifest.digest:
        raise VerificationFailed(
            f"the cluster contains {digest.cells:,} cells with {digest.bytes:,} bytes, the backup"
            f" {manifest.cells:,} cells with {manifest.bytes:,} bytes, or their contents differ;"
            " check that frontends and mail servers are stopped"
        )
    target.report(describe_verified(manifest))


def describe_verified(manifest: Manifest) -> str:
    sizes = f"{manifest.cells:,} cells, {manifest.bytes:,} bytes"
    return f"verified: {sizes}, digest {manifest.digest[:16]}"
