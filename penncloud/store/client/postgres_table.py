"""The client that implements the key-value `Table` in PostgreSQL (see `postgres_session`).

Reads run in the reactor (see `postgres_reader`). Connecting and mutations block, so they run in threads.

Watches poll the versions of their shards (see `postgres_changes`): `NOTIFY` takes a lock that all commits
wait for, and other databases lack it. A frontend also polls before it sends live updates, so that no message
overtakes a logout.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final, TypeVar

from attrs import define
from twisted.internet.defer import Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.task import LoopingCall, deferLater
from twisted.internet.threads import deferToThreadPool
from twisted.logger import Logger
from twisted.python.threadpool import ThreadPool

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.logged_failures import failures_logged
from penncloud.rpc.backoff import Backoff
from penncloud.store.client.loader import DEADLINE_S, Loader
from penncloud.store.client.mutations import MutationMethods
from penncloud.store.client.postgres_changes import CHANGES, Stamps, marks_since
from penncloud.store.client.postgres_reader import Query, Rows
from penncloud.store.client.postgres_session import (
    FROM_CELL,
    FROM_COLUMN,
    GET,
    IN_COLUMNS,
    SCAN_RECORDS,
    SHARDS,
    Retry,
    Session,
    cells_of,
    row_mark,
    scan_query,
    shard_of,
)
from penncloud.store.client.reads import ReadMethods
from penncloud.store.client.replies import expect_ok, expect_page
from penncloud.store.client.turns import Turns
from penncloud.store.lsm.entry import PutEffect
from penncloud.store.placement.tablets import HASH_SPACE, Tablet, TabletMap
from penncloud.store.server.backup_messages import CellChange
from penncloud.store.table import (
    Cell,
    Page,
    Subscription,
    Unavailable,
    check_cell_name,
    check_scan,
)
from penncloud.store.wire.messages import (
    Cells,
    DeleteCell,
    GetMany,
    IfVersion,
    Mutate,
    Mutation,
    PutCell,
    Reply,
)

# Connections of one process, each with a thread.
CONNECTIONS: Final = 8
DEFAULT_DEADLINE_S: Final = 15.0
# Interval at which the versions of watched rows are read.
WATCH_INTERVAL_S: Final = 0.25
_FIRST_PAUSE_S: Final = 0.01
_LONGEST_PAUSE_S: Final = 0.5

T = TypeVar("T")
_log = Logger()


@define(eq=False)
class _Watch:
    """A watched row. `seen` is the version of its shard that was checked last, or -1."""

    _watches: dict[_Watch, None]
    shard: int
    mark: bytes
    callback: Callable[[int], None]
    seen: int = -1

    def stop(self) -> None:
        self._watches.pop(self, None)

    def may_have_changed(self, version: int, marks: bytes) -> bool:
        """Return whether the watched row may have changed since the version `seen`.

        `marks` are the row marks of the last mutations up to `version`, the latest first.
        """
        changed = marks_since(self.seen, version, marks)
        return changed is None or self.mark in changed


class PostgresTable(ReadMethods, MutationMethods):
    """Implements `table.Table`. `url` is a connection string of libpq, possibly with several hosts."""

    def __init__(self, environment: Environment, url: str) -> None:
        self._environment = environment
        self._reactor = environment.reactor
        self._threads = ThreadPool(minthreads=0, maxthreads=CONNECTIONS, name="postgresql")
        self._sessions = [
            Session(url, lambda: environment.entropy(12).hex()) for _ in range(CONNECTIONS)
        ]
        self._idle = list(self._sessions)
        self._turns = Turns(self._reactor, CONNECTIONS, "the database")
        self._stamps = Stamps(self._reactor, self._read_shared)
        self._is_stopped = False
        self._trigger: object = None
        # A dict as an ordered set.
        self._watches: dict[_Watch, None] = {}
        self._awaiting_poll: list[Deferred[None]] = []
        self._is_polling = False
        self._watching = LoopingCall(self._check_watches)
        self._watching.clock = self._reactor

    def start(self) -> None:
        """Start the table. A second call does nothing."""
        if self._trigger is not None:
            return
        self._threads.start()
        # An interrupted command does not reach `stop`, and Python would wait for the threads.
        self._trigger = self._reactor.addSystemEventTrigger("during", "shutdown", self._abort)

    def use_coordinators(self, addresses: Sequence[str]) -> None:
        """Do nothing: there are no coordinators."""

    async def stop(self) -> None:
        """Close all connections. Calls in progress raise Unavailable. Stopping again does nothing."""
        if self._is_stopped:
            return
        self._is_stopped = True
        if self._watching.running:
            self._watching.stop()
        for session in self._sessions:
            session.abort()
        await self._turns.close()
        for session in self._sessions:
            session.close()
        if self._trigger is not None:
            self._reactor.removeSystemEventTrigger(self._trigger)
        self._threads.stop()

    def _abort(self) -> None:
        self._is_stopped = True
        for session in self._sessions:
            session.abort()
        self._threads.stop()

    # -- Table -----------------------------------------------------------------------------------

    async def get(self, row: bytes, col: bytes, *, deadline_s: float | None = None) -> Cell | None:
        check_cell_name(row, col)
        [rows] = await self._read([(GET, (shard_of(row), row, col))], deadline_s)
        for version, value in rows:
            return Cell(col, version, value, len(value))
        return None

    async def _read_cells(self, request: GetMany, deadline_s: float | None) -> Page:
        row, cols, max_value = request.row, list(request.cols), request.max_value
        queries = []
        if cols:
            arguments = shard_of(row), row, cols
            queries.append(scan_query("true", arguments, len(cols), max_value, source=IN_COLUMNS))
        for each in request.ranges:
            queries.append(scan_query(*_within(row, each.start, each.stop), each.limit, max_value))
        results = await self._read(queries, deadline_s)
        found = cells_of(results.pop(0) if cols else [], len(cols))
        for each, rows in zip(request.ranges, results, strict=True):
            if found.more:
                break
            page = cells_of(rows, each.limit)
            found = Cells(found.cells + page.cells, page.more and len(page.cells) < each.limit)
        return expect_page(found)

    async def row_stamps(
        self, rows: Sequence[bytes], *, deadline_s: float | None = None
    ) -> list[int]:
        return await self._stamps.of(rows, DEFAULT_DEADLINE_S if deadline_s is None else deadline_s)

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
        query = scan_query(*_within(row, start, stop), limit, max_value, reverse=reverse)
        [rows] = await self._read([query], deadline_s)
        return expect_page(cells_of(rows, limit))

    def watch(self, row: bytes, callback: Callable[[int], None]) -> Subscription:
        watch = _Watch(self._watches, shard_of(row), row_mark(row), callback)
        self._watches[watch] = None
        if not self._watching.running:
            self._watching.start(WATCH_INTERVAL_S)
        return watch

    async def poll_watches(self) -> None:
        """Poll the watched rows for changes now. Calls made during a poll share the next poll."""
        polled: Deferred[None] = Deferred()
        self._awaiting_poll.append(polled)
        if not self._is_polling:
            Deferred.fromCoroutine(self._poll_while_awaited())
        await polled

    async def _check_watches(self) -> None:
        if self._watches:
            await self.poll_watches()
        else:
            self._watching.stop()

    async def _poll_while_awaited(self) -> None:
        self._is_polling = True
        while self._awaiting_poll:
            waiting, self._awaiting_poll = self._awaiting_poll, []
            with failures_logged(_log, "cannot check watched rows"):
                await self._poll()
            for each in waiting:
                each.callback(None)
        self._is_polling = False

    async def _poll(self) -> None:
        """Call the callbacks of the rows that may have changed."""
        shards = list({watch.shard for watch in self._watches})
        if not shards:
            return
        try:
            [rows] = await self._read_shared([(CHANGES, [shards])])
        except PennCloudError as error:
            _log.warn("cannot check watched rows: {error}", error=str(error))
            return
        changes = {shard: (version, marks) for shard, version, marks in rows}
        for watch in list(self._watches):
            version, marks = changes.get(watch.shard, (watch.seen, b""))
            has_changed = version != watch.seen and watch.may_have_changed(version, marks)
            watch.seen = version
            if has_changed and watch in self._watches:
                with _log.failuresHandled("a watch callback failed"):
                    watch.callback(version)

    # -- cells by tablet -------------------------------------------------------------------------

    async def advance_version(self, tablet: int, minimum: int) -> bool:
        """Increase the version of a tablet to at least `minimum`."""
        query = "update shards set version = greatest(version, %s) where id = %s"
        await self._read([(query, (minimum, tablet - 1))])
        return True

    async def load(self, shard: int, puts: Sequence[PutEffect], deadline_s: float) -> None:
        """Write different cells of any rows of a shard, in one transaction."""
        await self._request(
            lambda session, is_repeated: deferToThreadPool(
                self._reactor, self._threads, session.load, shard, puts, is_repeated=is_repeated
            ),
            deadline_s,
        )

    async def tablet_map(self) -> TabletMap:
        """Return the shards as tablets."""
        size = HASH_SPACE // SHARDS
        return TabletMap(
            1,
            [
                Tablet(
                    id=number + 1,
                    lo=number * size,
                    hi=(number + 1) * size,
                    epoch=1,
                    primary="PostgreSQL",
                    members=(),
                )
                for number in range(SHARDS)
            ],
        )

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
        """Return cells of a tablet from (row, col) on, in the order of (row, column)."""
        query = scan_query(FROM_CELL, (tablet - 1, row, col), limit, max_value)
        [rows] = await self._read([query], deadline_s)
        return cells_of(rows, limit)

    # -- database_records.RecordCells ------------------------------------------------------------

    async def scan_records(self, key_id: bytes, prefix: bytes, deadline_s: float) -> list[Cell]:
        [rows] = await self._read([(SCAN_RECORDS, (prefix, prefix + b"\xff", key_id))], deadline_s)
        return [Cell(col, version, value, len(value)) for col, version, value in rows]

    async def put_record(
        self, key_id: bytes, name: bytes, version: int, value: bytes, deadline_s: float
    ) -> None:
        change = PutCell(name, value) if value else DeleteCell(name)
        request = Mutate(key_id, (IfVersion(name, version), change))
        expect_ok(await self._mutate(request, deadline_s, is_record=True))

    # -- requests --------------------------------------------------------------------------------

    async def _read_shared(self, queries: Sequence[Query]) -> list[Rows]:
        """Run queries whose result many callers share, ahead of the waiting requests."""
        return await self._read(queries, is_urgent=True)

    async def _read(
        self, queries: Sequence[Query], deadline_s: float | None = None, *, is_urgent: bool = False
    ) -> list[Rows]:
        async def attempt(session: Session) -> list[Rows]:
            if not session.is_open:
                await deferToThreadPool(self._reactor, self._threads, session.run, lambda _: None)
            return await session.read(self._reactor, queries)

        return await self._request(
            lambda session, _: Deferred.fromCoroutine(attempt(session)),
            deadline_s,
            is_urgent=is_urgent,
        )

    async def _mutate(
        self, request: Mutation, deadline_s: float | None, *, is_record: bool = False
    ) -> Reply:
        return await self._request(
            lambda session, is_repeated: deferToThreadPool(
                self._reactor,
                self._threads,
                session.mutate,
                request,
                is_repeated=is_repeated,
                is_record=is_record,
            ),
            deadline_s,
        )

    async def _request(
        self,
        attempt: Callable[[Session, bool], Deferred[T]],
        deadline_s: float | None,
        *,
        is_urgent: bool = False,
    ) -> T:
        """Call `attempt(session, is_repeated)` until it succeeds. Raises Unavailable."""
        timeout_s = DEFAULT_DEADLINE_S if deadline_s is None else deadline_s
        deadline = self._reactor.seconds() + timeout_s
        if self._is_stopped:
            raise Unavailable("the client has been stopped")
        await self._turns.acquire(timeout_s, is_urgent=is_urgent)
        session = self._idle.pop()
        running: Deferred[T] | None = None
        try:
            backoff = Backoff(self._environment.random, _FIRST_PAUSE_S, _LONGEST_PAUSE_S)
            is_repeated = False
            while True:
                if self._is_stopped:
                    raise Unavailable("the client has been stopped")
                remaining_s = deadline - self._reactor.seconds()
                running = attempt(session, is_repeated)
                try:
                    result = await _with_timeout(running, max(remaining_s, 0.0), self._reactor)
                except DeferredTimeout:
                    session.abort()
                    raise Unavailable(f"no reply within {timeout_s:g} s") from None
                except Retry as error:
                    reason = str(error)
                else:
                    self._turns.answered()
                    return result
                # The server may be back in an earlier state, such as a snapshot of its virtual machine.
                self._stamps.forget()
                is_repeated = True
                pause_s = backoff.next_s()
                if self._reactor.seconds() + pause_s >= deadline:
                    session.abort()
                    raise Unavailable(f"{reason} (for {timeout_s:g} s)")
                await deferLater(self._reactor, pause_s)
        finally:
            if running is None or running.called:
                self._release(session)
            else:
                self._release_after(running, session, deadline)

    def _release_after(self, running: Deferred[Any], session: Session, deadline: float) -> None:
        """Wait for an attempt whose request has timed out or was cancelled. Its deadline still applies."""
        timer = self._reactor.callLater(max(deadline - self._reactor.seconds(), 0.0), session.abort)

        def ended(_: object) -> None:
            if timer.active():
                timer.cancel()
            self._release(session)

        running.addBoth(ended)

    def _release(self, session: Session) -> None:
        session.finish()
        self._idle.append(session)
        self._turns.release()


class PostgresLoader(Loader):
    """Writes the cells of many rows with one statement. It leaves deletions to mutations."""

    def __init__(self, environment: Environment, url: str) -> None:
        self._table = PostgresTable(environment, url)

    def start(self) -> None:
        self._table.start()

    async def stop(self) -> None:
        await self._table.stop()

    async def load(self, changes: Sequence[CellChange]) -> Sequence[CellChange]:
        by_shard: dict[int, list[PutEffect]] = {}
        for change in changes:
            if isinstance(change, PutEffect):
                by_shard.setdefault(shard_of(change.row), []).append(change)
        for shard, puts in by_shard.items():
            await self._table.load(shard, puts, DEADLINE_S)
        return [change for change in changes if not isinstance(change, PutEffect)]


def _within(row: bytes, start: bytes, stop: bytes) -> tuple[str, list[object]]:
    """Return the condition for a range of columns, and its arguments."""
    if stop:
        return FROM_COLUMN + " and col < %b", [shard_of(row), row, start, stop]
    return FROM_COLUMN, [shard_of(row), row, start]


def _with_timeout[T](running: Deferred[T], timeout_s: float, clock: Any) -> Deferred[T]:
    """Return a Deferred with the result of `running`, which is not cancelled at the timeout."""
    relay: Deferred[T] = Deferred()

    def forward(result: Any) -> None:
        if not relay.called:
            relay.callback(result)

    running.addBoth(forward)
    return relay.addTimeout(timeout_s, clock)
