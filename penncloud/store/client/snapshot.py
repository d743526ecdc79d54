"""Consistent snapshots of all cells of a cluster, for backups.

All primaries pause mutations, take a snapshot of their tablets, and resume. If a client sent a mutation
after an earlier one had returned, a snapshot never has the later one without the earlier one. The pause
takes some milliseconds. A server that is not told to resume does so after `HOLD_S`. The snapshot can then
be read while the cluster is used.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Sequence
from typing import Any, Final, Protocol, TypeVar

from attrs import frozen
from msgspec import Struct
from msgspec.structs import replace
from twisted.internet.defer import Deferred, ensureDeferred, gatherResults
from twisted.internet.task import deferLater
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.config import Cluster, parse_address
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.rpc.client import RpcClient
from penncloud.rpc.errors import CallFailed, Disconnected, RpcError
from penncloud.store.damage import DAMAGED, NO_COPY, DamagedCell
from penncloud.store.lsm.cleared import Cleared
from penncloud.store.lsm.history import History
from penncloud.store.placement.tablets import HASH_SPACE, TabletMap
from penncloud.store.server.backup_messages import (
    DELETED,
    CloseSnapshots,
    Done,
    Held,
    HoldWrites,
    ReadCell,
    ReadSnapshot,
    ReleaseWrites,
    SnapshotCell,
    SnapshotPage,
    SnapshotsTaken,
    TakeSnapshots,
)
from penncloud.store.table import PAGE_CELLS, StorageFailed, Unavailable, after
from penncloud.store.wire.limits import MAX_VALUE_BYTES

HOLD_S: Final = 1.0
# Enough for a series of splits on slow disks, as after a restore.
MAX_ATTEMPTS: Final = 30
_RETRY_S: Final = 1.0
_READ_TIMEOUT_S: Final = 15.0
# A server drops a snapshot that is not read for two minutes, and one tablet can take longer.
_KEEP_ALIVE_S: Final = 20.0

_T = TypeVar("_T")


class MapSource(Protocol):
    """Returns the tablet map, as `client.cluster_table.ClusterTable` does."""

    async def tablet_map(self) -> TabletMap: ...


class SnapshotLost(PennCloudError):
    """A server no longer has its part of the snapshot, because it was restarted. Take a new snapshot."""

    retryable = True


class SnapshotDamaged(PennCloudError):
    """A part of a tablet's only replica cannot be read. A new snapshot would fail in the same way.

    It is no `StorageFailed`, which callers skip: nothing tells which cells and deletions are in that part.
    `Snapshot.readable_pages` reads the rest.
    """


class CellDeleted(PennCloudError):
    """The cell has been deleted since the snapshot was taken."""


class CellDamaged(StorageFailed):
    """No replica can read the value of `cell`. The rest of the snapshot can be read."""

    def __init__(self, cell: DamagedCell) -> None:
        super().__init__(DAMAGED, f"the value of a cell in row {cell.row!r} cannot be read")
        self.cell = cell


class _Incomplete(PennCloudError):
    """The snapshot is incomplete: a tablet has no primary, or its primary has just changed."""


@frozen
class TabletSnapshot:
    """The snapshot of one tablet. `version` is that of the last mutation in it."""

    id: int
    lo: int
    hi: int
    epoch: int
    version: int
    server: str
    snapshot: int
    is_sorted: bool = False  # Its cells come in the order of `lsm.keys`.
    floors: Sequence[int] = ()  # See `Snapshot.changes`.
    history: History = ()
    cleared_floor: tuple[int, int] = (0, 0)  # See `lsm.changes.cleared_floor`.


class Snapshot(Protocol):
    """A consistent snapshot of the whole store. Reading it raises SnapshotLost and SnapshotDamaged.

    Pages have a cell whose value no replica can read as `SnapshotCell.damaged`, with an empty value.
    """

    tablets: list[TabletSnapshot]

    def cells(
        self, tablet: TabletSnapshot, max_value: int
    ) -> AsyncIterator[Sequence[SnapshotCell]]:
        """Yield pages of the tablet's cells. Values above `max_value` bytes are truncated, or empty."""
        ...

    def changes(
        self, tablet: TabletSnapshot, floor: int, known: int
    ) -> AsyncIterator[Sequence[SnapshotCell]]:
        """Yield a tablet's cells and tombstones newer than version `floor`, for an incremental backup.

        `floor` is one of the tablet's `floors`, see `ReadSnapshot`.
        """
        raise NotImplementedError

    async def version(self, tablet: TabletSnapshot, row: bytes, col: bytes) -> int:
        """Return the version of a cell in the snapshot, or 0 if it does not exist.

        The tablet must have `floors`.
        """
        raise NotImplementedError

    async def cleared(self, tablet: TabletSnapshot, known: int) -> list[Cleared]:
        """Return the key ranges from which compactions removed cells after the version `known`.

        They cover the cells up to the version `cleared_floor`.
        """
        raise NotImplementedError

    def readable_pages(self, tablet: TabletSnapshot, max_value: int) -> AsyncIterator[SnapshotPage]:
        """Like `cells`, after SnapshotDamaged: with tombstones, and without the pages' `unreadable` parts."""
        raise NotImplementedError

    async def readable_value(self, tablet: TabletSnapshot, cell: SnapshotCell) -> bytes:
        """Like `value`, for a cell from `readable_pages`."""
        raise NotImplementedError

    def value(self, tablet: TabletSnapshot, row: bytes, col: bytes) -> Coroutine[Any, Any, bytes]:
        """Return the complete value of a cell. Raises CellDeleted, CellDamaged."""
        ...

    async def close(self) -> None: ...


class ClusterSnapshot:
    """A snapshot of a PennCloud cluster. `close` lets the servers delete its files."""

    log = Logger()

    def __init__(self, environment: Environment, cluster: Cluster) -> None:
        self._environment = environment
        self._clients: dict[str, RpcClient] = {}
        self._next_keep_alive: Any = None
        self.tablets: list[TabletSnapshot] = []

    # -- taking a snapshot -----------------------------------------------------------------------

    @classmethod
    async def take(
        cls, environment: Environment, cluster: Cluster, source: MapSource
    ) -> ClusterSnapshot:
        """Take a snapshot. Raises Unavailable if there is no primary for a tablet, or it is too slow."""
        snapshot = cls(environment, cluster)
        try:
            await snapshot._retry(source)
        except BaseException:
            await snapshot.close()
            raise
        snapshot._keep_alive_later()
        return snapshot

    def _keep_alive_later(self) -> None:
        self._next_keep_alive = self._environment.reactor.callLater(_KEEP_ALIVE_S, self._keep_alive)

    def _keep_alive(self) -> None:
        self._keep_alive_later()
        for server, tablet in {each.server: each for each in self.tablets}.items():
            call = ReadCell(tablet.snapshot, tablet.id, b"-", b"-")
            read = ensureDeferred(self._client(server).call(call, SnapshotPage, _READ_TIMEOUT_S))
            read.addErrback(lambda failure: failure.trap(RpcError))

    async def _retry(self, source: MapSource) -> None:
        reason = ""
        for attempt in range(MAX_ATTEMPTS):
            if attempt:
                await deferLater(self._environment.reactor, _RETRY_S)
            try:
                self.tablets = await self._take(source)
            except (RpcError, _Incomplete) as error:
                reason = str(error)
                self.log.info("cannot take a snapshot yet: {reason}", reason=reason)
            else:
                return
        raise Unavailable(f"cannot take a snapshot: {reason}")

    async def _take(self, source: MapSource) -> list[TabletSnapshot]:
        servers = _primaries(await source.tablet_map())
        holds: dict[str, Held] = {}
        taken: dict[str, SnapshotsTaken] = {}

        async def hold(server: str) -> None:
            call = HoldWrites(round(HOLD_S * 1000))
            holds[server] = await self._client(server).call(call, Held, HOLD_S)

        async def take(server: str) -> None:
            held = holds[server]
            call = TakeSnapshots(held.hold, [tablet.id for tablet in held.tablets])
            taken[server] = await self._client(server).call(call, SnapshotsTaken, HOLD_S)

        try:
            try:
                await _for_all(servers, hold)
                _check_ranges(holds.values())
                await _for_all(servers, take)
            finally:
                await self._call_all(
                    (server, ReleaseWrites(held.hold)) for server, held in holds.items()
                )
            snapshots = _combine(holds, taken)
            tablets = (await source.tablet_map()).tablets
            if [(t.id, t.epoch) for t in tablets] != [(s.id, s.epoch) for s in snapshots]:
                # A replaced primary may lack mutations that its successor has already confirmed.
                raise _Incomplete("tablets have moved during the snapshot")
        except BaseException:
            await self._close_snapshots((server, each.snapshot) for server, each in taken.items())
            raise
        return snapshots

    # -- reading ---------------------------------------------------------------------------------

    async def cells(
        self, tablet: TabletSnapshot, max_value: int
    ) -> AsyncIterator[Sequence[SnapshotCell]]:
        """Yield all cells of a tablet in pages. Values above `max_value` bytes are truncated, or empty.

        Raises SnapshotLost.
        """
        # With deletion marks, the server does not step over any number of them for one page.
        async for page in self._pages(tablet, max_value, 0 if tablet.floors else None, 0):
            yield [cell for cell in page.cells if cell.size != DELETED]

    async def changes(
        self, tablet: TabletSnapshot, floor: int, known: int
    ) -> AsyncIterator[Sequence[SnapshotCell]]:
        async for page in self._pages(tablet, MAX_VALUE_BYTES, floor, known):
            yield page.cells

    def readable_pages(self, tablet: TabletSnapshot, max_value: int) -> AsyncIterator[SnapshotPage]:
        return self._pages(tablet, max_value, 0, 0, skips_unreadable=True)

    async def cleared(self, tablet: TabletSnapshot, known: int) -> list[Cleared]:
        call = ReadSnapshot(
            snapshot=tablet.snapshot,
            tablet=tablet.id,
            row=b"",
            col=b"",
            limit=1,
            max_value=0,
            known=known,
            wants_cleared=True,
        )
        return (await self._read(tablet, call)).cleared

    async def _pages(
        self,
        tablet: TabletSnapshot,
        max_value: int,
        floor: int | None,
        known: int,
        *,
        skips_unreadable: bool = False,
    ) -> AsyncIterator[SnapshotPage]:
        """Yield a tablet's cells in pages, prefetching the next page while the caller works."""
        call = ReadSnapshot(
            snapshot=tablet.snapshot,
            tablet=tablet.id,
            row=b"",
            col=b"",
            limit=PAGE_CELLS,
            max_value=max_value,
            floor=floor,
            known=known,
            reports_damage=True,
            skips_unreadable=skips_unreadable,
        )
        page = await self._read(tablet, call)
        while page.more:
            call = replace(call, row=page.cells[-1].row, col=after(page.cells[-1].col))
            client = self._client(tablet.server)
            ahead = ensureDeferred(client.call(call, SnapshotPage, _READ_TIMEOUT_S))
            # The caller may stop, or block for longer than the timeout.
            ahead.addErrback(lambda failure: failure.trap(RpcError) and None)
            await self._environment.give_way()
            yield page
            page = await ahead or await self._read(tablet, call)
        yield page

    async def version(self, tablet: TabletSnapshot, row: bytes, col: bytes) -> int:
        cell = await self._cell(tablet, row, col)
        return 0 if cell is None else cell.version

    async def value(self, tablet: TabletSnapshot, row: bytes, col: bytes) -> bytes:
        """Return the complete value of a cell of the snapshot. Raises SnapshotLost, CellDamaged."""
        return _value_of(tablet, await self._cell(tablet, row, col))

    async def readable_value(self, tablet: TabletSnapshot, cell: SnapshotCell) -> bytes:
        found = await self._cell(tablet, cell.row, cell.col, skips_unreadable=True)
        if found is not None and found.version != cell.version:
            raise SnapshotLost(f"tablet {tablet.id}: a block can be read only at times")
        return _value_of(tablet, found)

    async def _cell(
        self, tablet: TabletSnapshot, row: bytes, col: bytes, *, skips_unreadable: bool = False
    ) -> SnapshotCell | None:
        call = ReadCell(
            tablet.snapshot,
            tablet.id,
            row,
            col,
            reports_damage=True,
            skips_unreadable=skips_unreadable,
        )
        return next(iter((await self._read(tablet, call)).cells), None)

    async def _read(self, tablet: TabletSnapshot, call: ReadSnapshot | ReadCell) -> SnapshotPage:
        try:
            return await self._call(tablet.server, call, SnapshotPage, _READ_TIMEOUT_S)
        except RpcError as error:
            # With a copy, another replica takes over, and a new snapshot is read there.
            if isinstance(error, CallFailed) and error.text.startswith(NO_COPY):
                raise SnapshotDamaged(
                    f"{tablet.server}: {error.text}."
                    " On a single machine, stop the cloud and run `penncloud recover`"
                ) from error
            raise SnapshotLost(f"tablet {tablet.id} at {tablet.server}: {error}") from error

    async def close(self) -> None:
        """Release the snapshot at all servers. Unreachable servers release it by themselves later."""
        if self._next_keep_alive is not None and self._next_keep_alive.active():
            self._next_keep_alive.cancel()
        await self._close_snapshots(sorted({(each.server, each.snapshot) for each in self.tablets}))
        self.tablets = []
        clients, self._clients = self._clients, {}
        await gatherResults([Deferred.fromCoroutine(each.stop()) for each in clients.values()])

    # -- calls -----------------------------------------------------------------------------------

    async def _close_snapshots(self, snapshots: Iterable[tuple[str, int]]) -> None:
        await self._call_all((server, CloseSnapshots(number)) for server, number in snapshots)

    async def _call_all(self, calls: Iterable[tuple[str, ReleaseWrites | CloseSnapshots]]) -> None:
        """Make all calls, and log errors."""

        async def call(server: str, message: ReleaseWrites | CloseSnapshots) -> None:
            try:
                await self._call(server, message, Done, HOLD_S)
            except RpcError as error:
                self.log.info("{server}: {why}", server=server, why=str(error))

        await gatherResults([Deferred.fromCoroutine(call(*each)) for each in calls])

    async def _call(self, server: str, message: Struct, answer: type[_T], timeout_s: float) -> _T:
        """Make an idempotent call, and retry it once if the connection was closed.

        A server closes the connection while the caller computes for some seconds, but keeps the snapshot.
        """
        client = self._client(server)
        try:
            return await client.call(message, answer, timeout_s)
        except Disconnected:
            return await client.call(message, answer, timeout_s)

    def _client(self, server: str) -> RpcClient:
        if server not in self._clients:
            host, port = parse_address(server)
            client = RpcClient(self._environment, host, port, roles=("storage",))
            client.start()
            self._clients[server] = client
        return self._clients[server]


def _value_of(tablet: TabletSnapshot, cell: SnapshotCell | None) -> bytes:
    if cell is None:
        raise SnapshotLost(f"tablet {tablet.id}: a cell of the snapshot is missing")
    if (damaged := cell.damaged) is not None:
        raise CellDamaged(damaged)
    return cell.value


async def _for_all(
    servers: Sequence[str], function: Callable[[str], Coroutine[Any, Any, None]]
) -> None:
    """Call the function for all servers at once. Wait for all calls, and raise the first error."""
    failures: list[Failure] = []
    calls = [Deferred.fromCoroutine(function(server)) for server in servers]
    for call in calls:
        call.addErrback(failures.append)
    await gatherResults(calls)
    if failures:
        failures[0].raiseException()


def _primaries(tablet_map: TabletMap) -> list[str]:
    """Return the addresses of all primaries."""
    if not tablet_map.tablets:
        raise _Incomplete("the cluster has no tablets yet")
    missing = [str(tablet.id) for tablet in tablet_map.tablets if not tablet.primary]
    if missing:
        raise _Incomplete(f"tablets without a primary: {', '.join(missing)}")
    return sorted({tablet.primary for tablet in tablet_map.tablets})


def _check_ranges(holds: Iterable[Held]) -> None:
    """Check that the held tablets cover the hash space without overlap."""
    end = 0
    for lo, hi in sorted((tablet.lo, tablet.hi) for held in holds for tablet in held.tablets):
        if lo != end:
            raise _Incomplete("the primaries are changing")
        end = hi
    if end != HASH_SPACE:
        raise _Incomplete("the primaries are changing")


def _combine(holds: dict[str, Held], taken: dict[str, SnapshotsTaken]) -> list[TabletSnapshot]:
    """Return the snapshots of all servers, ordered by `lo`."""
    snapshots = []
    for server, each in taken.items():
        by_id = {tablet.tablet: tablet for tablet in each.tablets}
        for held in holds[server].tablets:
            found = by_id[held.id]
            snapshots.append(
                TabletSnapshot(
                    *(held.id, held.lo, held.hi, held.epoch, found.version, server, each.snapshot),
                    is_sorted=True,
                    floors=found.floors,
                    history=found.history,
                    cleared_floor=found.cleared_floor,
                )
            )
    return sorted(snapshots, key=lambda snapshot: snapshot.lo)
