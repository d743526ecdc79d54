"""The client that implements the key-value `Table` on a PennCloud cluster.

A request goes to the primary of the row's tablet. If that fails, it is sent again until the deadline, to
the new primary if there is one. All attempts of a mutation have the same request id, so it is executed
once.

A server replies in the order of the requests. So reads, mutations and the chunks of blobs have separate
connections: a read does not wait for the disk, and a web page does not wait for an upload. A server
in this process is called directly.

If that server has a chunk as a secondary, the primary is asked only for its version. So the read is as
linearizable as any other, but the chunk does not cross the network. With `tls.transport`, that saves two
fifths of the CPU time of a download in `bench.files --setup machines`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from contextlib import suppress
from operator import attrgetter
from typing import Any, Final

from attrs import define
from twisted.internet.defer import CancelledError, Deferred, DeferredList
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.task import LoopingCall, deferLater

from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.platform.monitoring import tracing
from penncloud.rpc.backoff import Backoff
from penncloud.rpc.errors import Disconnected, RpcBusy
from penncloud.store.client.connection import ServerConnection
from penncloud.store.client.damage import list_damage
from penncloud.store.client.locator import TabletLocator
from penncloud.store.client.mutations import MutationMethods
from penncloud.store.client.reads import ReadMethods
from penncloud.store.client.replies import expect_ok, expect_page, unexpected
from penncloud.store.client.request_ids import SessionPool
from penncloud.store.client.watches import Watches
from penncloud.store.damage import NO_COPY, Damage, DamagedCell
from penncloud.store.joint_writer import JointWriter
from penncloud.store.neighbour import StorageNeighbour
from penncloud.store.placement.tablets import TabletMap
from penncloud.store.table import (
    BLOB_ROWS,
    PAGE_CELLS,
    Cell,
    MutationResult,
    Page,
    PutCell,
    SubOperation,
    Subscription,
    Unavailable,
    check_cell_name,
    check_mutation,
    check_scan,
)
from penncloud.store.wire.limits import MAX_HEADER_BYTES, MAX_STAMP_ROWS
from penncloud.store.wire.messages import (
    Busy,
    CellLine,
    Cells,
    Error,
    Get,
    GetMany,
    Missing,
    Moved,
    Mutate,
    Mutation,
    Ok,
    Put,
    Read,
    Reply,
    RequestId,
    Scan,
    ScanTablet,
    Stamps,
    TraceId,
    Unknown,
    Value,
)
from penncloud.store.wire.requests import encode_parts, encode_request

# Longer than a failover takes, and shorter than browsers wait.
DEFAULT_DEADLINE_S: Final = 15.0
FIRST_PAUSE_S: Final = 0.01
LONGEST_PAUSE_S: Final = 0.5
# Time without a reply after which the client checks whether the tablet has another primary.
SLOW_REQUEST_S: Final = 0.5
CHECK_INTERVAL_S: Final = 0.1
# Time for another server to take over a tablet whose files are damaged at the primary.
DAMAGED_TIMEOUT_S: Final = 3.0
# Connections for each server and kind of request. The second one is used while the first one is stalled.
CONNECTIONS: Final = 2
# Replies after which a request is never sent again.
_FINAL: Final = frozenset((Value, Missing, Cells, Ok))


@define(eq=False)
class _Attempt:
    """A request that is waiting for its reply. `target` is its row, or the id of its tablet."""

    target: bytes | int
    address: str  # empty if it cannot be sent again
    started_at: float
    deadline: float
    reply: Deferred[Reply]
    # Why the client has stopped waiting for the reply.
    error: Exception | None = None

    def abandon(self, error: Exception) -> None:
        self.error = error
        self.reply.cancel()


class ClusterTable(ReadMethods, MutationMethods, JointWriter):
    """Implements `table.Table`. One instance per process is enough."""

    def __init__(self, environment: Environment, cluster: Cluster) -> None:
        self._environment = environment
        self._cluster = cluster
        self._reactor = environment.reactor
        self._locator = TabletLocator(environment, cluster.coordinators)
        self._sessions = SessionPool(environment.entropy(12).hex().encode())
        # By address, whether they are for mutations, and whether they are for blobs.
        self._connections: dict[tuple[str, bool, bool], list[ServerConnection]] = {}
        self._watches = Watches(environment, self._locator, follows_map=bool(cluster.machine))
        # A dict as an ordered set.
        self._attempts: dict[_Attempt, None] = {}
        # One timer for all attempts, which is due at or before their first deadline.
        self._timeout: Any = None
        self._timeout_at = math.inf
        self._primary_check = LoopingCall(self._check_primaries)
        self._primary_check.clock = self._reactor
        self._is_stopped = False

    def start(self) -> None:
        """Do nothing: connections are made when there are requests."""

    def use_coordinators(self, addresses: Sequence[str]) -> None:
        """Set the coordinators' addresses (host:port). An empty list selects the configured addresses."""
        self._locator.use_coordinators(addresses)

    def stop(self) -> None:
        """Close all connections. Calls in progress raise Unavailable."""
        self._is_stopped = True
        if self._primary_check.running:
            self._primary_check.stop()
        self._time_out_at(math.inf)
        self._watches.stop()
        self._locator.close()
        for connections in self._connections.values():
            for connection in connections:
                connection.close()

    # -- Table -----------------------------------------------------------------------------------

    async def get(self, row: bytes, col: bytes, *, deadline_s: float | None = None) -> Cell | None:
        check_cell_name(row, col)
        read = self._get_chunk if row.startswith(BLOB_ROWS) else self._request
        reply = await read(row, Get(row, col), deadline_s)
        if isinstance(reply, Missing):
            return None
        if isinstance(reply, Value):
            return Cell(col, reply.version, reply.value, len(reply.value))
        raise unexpected(reply)

    async def _get_chunk(self, row: bytes, request: Get, deadline_s: float | None) -> Reply:
        """Read a blob chunk from the in-process replica if the primary confirms its version.

        Otherwise return the primary's reply.
        """
        deadline = self._reactor.seconds() + _timeout_s(deadline_s)

        async def ask_primary(read: Get | GetMany) -> Reply:
            return await self._request(row, read, max(deadline - self._reactor.seconds(), 0))

        if (copy := await self._local_copy(request)) is not None:
            latest = await ask_primary(GetMany(row, (request.col,), max_value=0))
            expected = CellLine(row, request.col, copy.version, len(copy.value), b"")
            if isinstance(latest, Cells) and expected in latest.cells:
                return copy
        return await ask_primary(request)

    async def _local_copy(self, request: Get) -> Value | None:
        neighbours = self._environment.local_servers
        if neighbours is None:
            return None
        for server in neighbours.all(StorageNeighbour):  # type: ignore[type-abstract]
            if (copy := await server.read_copy(request)) is not None:
                return copy
        return None

    async def _read_cells(self, request: GetMany, deadline_s: float | None) -> Page:
        return expect_page(await self._request(request.row, request, deadline_s))

    async def scan(
        self,
        row: bytes,
        start: bytes = b"",
        stop: bytes = b"",
        *,
        limit: int = 100,
        reverse: bool = False,
        max_value: int | None = None,
        deadline_s: float | None = None,
    ) -> Page:
        check_scan(row, limit)
        request = Scan(
            row=row, start=start, stop=stop, limit=limit, reverse=reverse, max_value=max_value
        )
        page = expect_page(await self._request(row, request, deadline_s))
        if page.more and len(page.cells) >= PAGE_CELLS:
            # It is part of a long scan.
            await self._environment.give_way()
        return page

    async def row_stamps(
        self, rows: Sequence[bytes], *, deadline_s: float | None = None
    ) -> list[int]:
        by_server: dict[str, list[bytes]] = {}
        for row in rows:
            by_server.setdefault(self._locator.last_known_primary(row), []).append(row)
        parts = [part for each in by_server.values() for part in _lines_of(each)]
        if len(parts) == 1:
            return await self._stamps(parts[0], deadline_s)
        asked = [Deferred.fromCoroutine(self._stamps(each, deadline_s)) for each in parts]
        outcomes: list[Any] = await DeferredList(asked, consumeErrors=True)
        found: dict[bytes, int] = {}
        for part, (has_succeeded, outcome) in zip(parts, outcomes, strict=True):
            if not has_succeeded:
                outcome.raiseException()
            found.update(zip(part, outcome, strict=True))
        return [found[row] for row in rows]

    async def _stamps(self, rows: Sequence[bytes], deadline_s: float | None) -> list[int]:
        reply = await self._request(rows[0], Stamps(tuple(rows)), deadline_s)
        if isinstance(reply, Ok):
            if not all(reply.sums):
                self._locator.invalidate(older_than_s=SLOW_REQUEST_S)
            return list(reply.sums)
        raise unexpected(reply)

    def watch(self, row: bytes, callback: Callable[[int], None]) -> Subscription:
        return self._watches.watch(row, callback)

    async def list_damage(self, after: DamagedCell | None = None) -> Damage:
        coordinators = self._locator.coordinators
        return await list_damage(self._environment, self._cluster, coordinators, after)

    # -- JointWriter -----------------------------------------------------------------------------

    def may_write_jointly(self, row: bytes) -> bool:
        return self._sole_holder(row) is not None

    async def write_jointly(
        self, new: Put, row: bytes, operations: Sequence[SubOperation]
    ) -> MutationResult | None:
        check_mutation(new.row, (PutCell(new.col, new.value),))
        check_mutation(row, operations)
        if (server := self._sole_holder(row)) is None:
            return None
        now = self._reactor.seconds()
        sent = server.write_jointly(new, Mutate(row, tuple(operations)))
        try:
            reply = await self._wait_for(_Attempt(row, "", now, now + DEFAULT_DEADLINE_S, sent))
        except DeferredTimeout as error:
            raise Unavailable(f"no reply within {DEFAULT_DEADLINE_S:g} s") from error
        if isinstance(reply, Unknown):
            raise Unavailable(_retry_reason(reply))
        if isinstance(reply, Busy):
            return None
        result = expect_ok(reply)
        return MutationResult(result.version, result.sums)

    def _sole_holder(self, row: bytes) -> StorageNeighbour | None:
        neighbours = self._environment.local_servers
        if neighbours is not None and not self._is_stopped:
            for server in neighbours.all(StorageNeighbour):  # type: ignore[type-abstract]
                if server.is_only_here(row):
                    return server
        return None

    # -- cells by tablet -------------------------------------------------------------------------

    async def tablet_map(self) -> TabletMap:
        """Fetch the current tablet map. `Tablet.primary` is an address (host:port)."""
        self._locator.invalidate()
        return await self._locator.map()

    async def advance_version(self, tablet: int, minimum: int) -> bool:
        """Do nothing and return False: in a cluster, only mutations increase a tablet's version."""
        return False

    async def scan_tablet(
        self,
        tablet: int,
        row: bytes,
        col: bytes,
        limit: int,
        max_value: int,
        *,
        deadline_s: float | None = None,
    ) -> Cells:
        """Return cells of a tablet from (row, col) on, in the order of (hash of the row, row, column).

        An empty row is the start of the tablet. Values are truncated to `max_value` bytes.
        """
        request = ScanTablet(tablet, row, col, limit, max_value)
        reply = await self._request(tablet, request, deadline_s)
        if not isinstance(reply, Cells):
            raise unexpected(reply)
        return reply

    # -- requests --------------------------------------------------------------------------------

    async def _mutate(self, request: Mutation, deadline_s: float | None) -> Reply:
        session = self._sessions.acquire()
        try:
            return await self._request(request.row, request, deadline_s, session.next_id())
        finally:
            self._sessions.release(session)

    async def _request(
        self,
        target: bytes | int,
        request: Read | Mutation,
        deadline_s: float | None,
        request_id: RequestId | None = None,
    ) -> Reply:
        """Send a request until there is a final reply. Raises Unavailable at the deadline.

        `target` is the row, or the id of the tablet. Mutations have a `request_id`.
        """
        timeout_s = _timeout_s(deadline_s)
        now = self._reactor.seconds()
        deadline = now + timeout_s
        backoff: Backoff | None = None
        damaged_deadline: float | None = None
        reason = "no reply"
        while not self._is_stopped:
            if now >= deadline:
                raise Unavailable(f"{reason} within {timeout_s:g} s")
            pause_s = 0.0
            try:
                reply = await self._attempt(target, request, request_id, now, deadline)
            except DeferredTimeout:
                now = self._reactor.seconds()
                continue
            except (Disconnected, RpcBusy, Unavailable) as error:
                reason = str(error)
                self._locator.invalidate()
            else:
                if type(reply) in _FINAL or not (reason := _retry_reason(reply)):
                    return reply
                if isinstance(reply, Busy):
                    pause_s = reply.retry_ms / 1000
                else:
                    self._locator.invalidate()
                if isinstance(reply, Error):
                    now = self._reactor.seconds()
                    damaged_deadline = damaged_deadline or now + DAMAGED_TIMEOUT_S
                    if now >= damaged_deadline:
                        return reply
            backoff = backoff or Backoff(self._environment.random, FIRST_PAUSE_S, LONGEST_PAUSE_S)
            pause_s = max(pause_s, backoff.next_s())
            remaining_s = max(deadline - self._reactor.seconds(), 0)
            await deferLater(self._reactor, min(pause_s, remaining_s))
            now = self._reactor.seconds()
        raise Unavailable("the client has been stopped")

    async def _attempt(
        self,
        target: bytes | int,
        request: Read | Mutation,
        request_id: RequestId | None,
        now: float,
        deadline: float,
    ) -> Reply:
        """Send a request once. Raises DeferredTimeout, Disconnected, RpcBusy, Unavailable."""
        address = self._locator.last_known_primary(target) if self._locator.is_valid else ""
        if not address:
            locating = Deferred.fromCoroutine(self._locator.primary(target))
            address = await locating.addTimeout(deadline - now, self._reactor)
            if self._is_stopped:
                raise Unavailable("the client has been stopped")
            now = self._reactor.seconds()
        reply = self._send(address, target, request, request_id)
        if type(reply) is not Deferred:  # `isinstance` is slow for its abstract base class.
            return reply  # type: ignore[return-value]
        if not self._primary_check.running:
            self._primary_check.start(CHECK_INTERVAL_S, now=False)
        return await self._wait_for(_Attempt(target, address, now, deadline, reply))

    async def _wait_for(self, attempt: _Attempt) -> Reply:
        """Return the reply to an attempt. Raises DeferredTimeout, Disconnected."""
        self._attempts[attempt] = None
        if attempt.deadline < self._timeout_at:
            self._time_out_at(attempt.deadline)
        try:
            return await attempt.reply
        except CancelledError as cancelled:
            raise attempt.error or cancelled from None
        finally:
            del self._attempts[attempt]

    def _send(
        self, address: str, target: bytes | int, request: Any, request_id: RequestId | None
    ) -> Reply | Deferred[Reply]:
        neighbours = self._environment.local_servers
        if neighbours is not None and (local := neighbours.find(address, StorageNeighbour)):  # type: ignore[type-abstract]
            return local.read(request) if request_id is None else local.mutate(request, request_id)
        parts = encode_parts(request)
        if request_id is not None:
            parts = (encode_request(request_id), *parts)
        if trace_id := tracing.current_id():
            parts = (encode_request(TraceId(trace_id.encode())), *parts)
        return self._connection(address, target, request_id is not None).request(*parts)

    def _time_out_at(self, moment: float) -> None:
        """Reschedule the timer that all attempts share. Infinity stops it."""
        if self._timeout is not None and self._timeout.active():
            self._timeout.cancel()
        self._timeout_at = moment
        if moment < math.inf:
            delay_s = max(moment - self._reactor.seconds(), 0)
            self._timeout = self._reactor.callLater(delay_s, self._time_out)

    def _time_out(self) -> None:
        now = max(self._timeout_at, self._reactor.seconds())
        later = [attempt.deadline for attempt in self._attempts if attempt.deadline > now]
        self._time_out_at(min(later, default=math.inf))
        for attempt in [attempt for attempt in self._attempts if attempt.deadline <= now]:
            if attempt in self._attempts:
                attempt.abandon(DeferredTimeout())

    def _connection(self, address: str, target: bytes | int, is_mutation: bool) -> ServerConnection:
        """Return the connection for a request. Concurrent requests of one kind are sent together."""
        kind = address, is_mutation, isinstance(target, bytes) and target.startswith(BLOB_ROWS)
        connections = self._connections.get(kind)
        if connections is None:
            connections = self._connections[kind] = [
                ServerConnection(self._environment, address, ("storage",))
                for _ in range(CONNECTIONS)
            ]
        if connections[0].is_stalled:
            return min(connections, key=attrgetter("is_stalled", "load"))
        return connections[0]

    async def _check_primaries(self) -> None:
        """Cancel slow attempts at servers that are no longer primary.

        An unreachable server is replaced long before its connection times out.
        """
        if not self._attempts:
            self._primary_check.stop()
            return
        started_before = self._reactor.seconds() - SLOW_REQUEST_S
        slow = [attempt for attempt in self._attempts if attempt.started_at <= started_before]
        if not slow:
            return
        self._locator.invalidate(older_than_s=SLOW_REQUEST_S)
        with suppress(Unavailable):
            await self._locator.map()
        for attempt in slow:
            address = self._locator.last_known_primary(attempt.target)
            has_moved = attempt.address and address not in ("", attempt.address)
            if attempt in self._attempts and has_moved:
                reason = f"{attempt.address} does not reply and is no longer primary"
                attempt.abandon(Disconnected(reason))


def _lines_of(rows: list[bytes]) -> list[list[bytes]]:
    """Split rows into batches that each fit in a STAMPS request, even if fully percent-encoded."""
    longest_field = 3 * max(map(len, rows)) + 1
    count = max(min((MAX_HEADER_BYTES - len("STAMPS")) // longest_field, MAX_STAMP_ROWS), 1)
    return [rows[at : at + count] for at in range(0, len(rows), count)]


def _timeout_s(deadline_s: float | None) -> float:
    return DEFAULT_DEADLINE_S if deadline_s is None else deadline_s


def _retry_reason(reply: Reply) -> str:
    """Return why the request has to be sent again, or "" if the reply is final."""
    match reply:
        case Moved():
            return "the tablet has moved"
        case Busy():
            return "the store is busy"
        case Unknown():
            return "the outcome is unknown"
        case Error("DAMAGED", text) if not text.startswith(NO_COPY):
            return "the tablet is damaged"
    return ""
