"""Tests of ClusterTable against a scripted server on the loopback interface."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from twisted.internet import reactor
from twisted.internet.defer import CancelledError, Deferred
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.platform.monitoring import tracing
from penncloud.store.client import cluster_table
from penncloud.store.client.cluster_table import ClusterTable
from penncloud.store.client.connection import SILENCE_TIMEOUT_S, STALLED_S
from penncloud.store.table import (
    InvalidRequest,
    PutCell,
    StorageFailed,
    StorageFull,
    Table,
    Unavailable,
    scan_all,
)
from penncloud.store.wire.messages import (
    Busy,
    Error,
    Map,
    Moved,
    Put,
    Reply,
    Request,
    RequestId,
    TraceId,
    Unknown,
)
from tests.harness.slices import Slices
from tests.store.client.scripted_server import DROP, LOSE, SILENT, ScriptedServer, environment
from tests.store.table_contract import TableContract, raised


class _ServerTestCase(TestCase):
    def serve(self, given: Environment | None = None) -> ClusterTable:
        """Start a scripted server and return a table that uses it."""
        self.server = ScriptedServer()
        net: Any = reactor
        port: Any = net.listenTCP(0, self.server, interface="127.0.0.1")
        self.server.address = f"127.0.0.1:{port.getHost().port}"
        self.addCleanup(port.stopListening)
        table = ClusterTable(given or environment(), Cluster(coordinators=[self.server.address]))
        table.start()
        self.addCleanup(self._wait_for_disconnection)
        self.addCleanup(table.stop)
        return table

    def _wait_for_disconnection(self) -> Deferred[None]:
        """Wait until the server has no connections, so that none outlives the test."""
        done: Deferred[None] = Deferred()
        net: Any = reactor

        def check() -> None:
            if self.server.connections:
                net.callLater(0, check)
            else:
                done.callback(None)

        check()
        return done

    def for_first(
        self, count: int, behavior: Reply | str
    ) -> Callable[[Request], Reply | str | None]:
        """Return a script that applies `behavior` to the first `count` requests and executes the others."""
        left = [count]

        def script(request: Request) -> Reply | str | None:
            left[0] -= 1
            return behavior if left[0] >= 0 else None

        return script


class ClusterTableContract(_ServerTestCase, TableContract):
    def make_table(self) -> Table:
        return self.serve()

    async def test_a_text_as_value_does_not_take_the_reply_to_the_next_write(self) -> None:
        await self.table.put(b"row", b"a", b"first")
        with self.assertRaises(TypeError):
            await self.table.put(b"row", b"a", "text")
        self.server.script = self.for_first(1, Error("FULL", "no space"))
        with self.assertRaises(StorageFull):
            await self.table.put(b"row", b"a", b"second")


class LongScanTests(_ServerTestCase):
    async def test_only_long_scans_give_way_between_their_pages(self) -> None:
        slices = Slices(environment())
        table = self.serve(slices.environment)
        for pages in (1, 2, 4):
            row = b"%d" % pages
            for page in range(pages):
                await table.mutate(row, [PutCell(b"%d/%d" % (page, n), b"") for n in range(250)])
            slices.reset()
            async for _ in scan_all(table, row):
                slices.count()
            await table.scan(row, limit=50)
            self.assertEqual(slices.pauses, pages - 1)
            self.assertLessEqual(slices.longest, 500)


class RetryTests(_ServerTestCase):
    """Tests of repeated attempts after failures of a server."""

    async def _check_retry(self, behavior: Reply | str) -> None:
        table = self.serve()
        self.server.script = self.for_first(2, behavior)
        version = await table.put(b"r", b"c", b"v")
        cell = await self.server.table.get(b"r", b"c")
        assert cell is not None
        self.assertEqual((cell.version, cell.value), (version, b"v"))
        self.assertEqual(version, 1, "executed more than once")
        ids = {seen for seen in self.server.seen if isinstance(seen, RequestId)}
        self.assertEqual(len(ids), 1, "a retry has to use the same request id")

    async def test_trace(self) -> None:
        """Each attempt sends the trace id, if there is one."""
        table = self.serve()
        self.server.script = self.for_first(1, DROP)
        with tracing.context("abc"):
            await table.put(b"r", b"c", b"v")
            await table.get(b"r", b"c")
        await table.get(b"r", b"c")
        traced = [seen.id for seen in self.server.seen if isinstance(seen, TraceId)]
        self.assertEqual(traced, [b"abc"] * 3)
        kinds = [type(seen).__name__ for seen in self.server.seen if not isinstance(seen, Map)]
        self.assertEqual(kinds[-3:], ["TraceId", "Get", "Get"])

    async def test_dropped(self) -> None:
        """The request is repeated if the connection is lost before its execution."""
        await self._check_retry(DROP)

    async def test_reply_lost(self) -> None:
        """If only the reply was lost, the retry returns the first result and executes nothing."""
        await self._check_retry(LOSE)

    async def test_silent_former_primary(self) -> None:
        """The new primary gets the request before the connection to the silent one times out."""
        table = self.serve()
        other = ScriptedServer()
        net: Any = reactor
        port: Any = net.listenTCP(0, other, interface="127.0.0.1")
        self.addCleanup(port.stopListening)

        def become_silent(_request: Request) -> str:
            self.server.address = f"127.0.0.1:{port.getHost().port}"
            self.server.map_version = 2
            return SILENT

        self.server.script = become_silent
        await table.put(b"r", b"c", b"v", deadline_s=SILENCE_TIMEOUT_S - 1)
        asked = [s for server in (self.server, other) for s in server.seen]
        ids = [seen for seen in asked if isinstance(seen, RequestId)]
        self.assertEqual(
            (len(ids), len(set(ids))), (2, 1), "a retry has to use the same request id"
        )

    async def test_busy(self) -> None:
        """The request is repeated after -BUSY."""
        await self._check_retry(Busy(1))

    async def test_unknown(self) -> None:
        """The request is repeated with the same id after -UNKNOWN."""
        await self._check_retry(Unknown())

    async def test_damaged(self) -> None:
        """After -ERR;DAMAGED the map is fetched again, to find a new primary with an intact copy."""
        await self._check_retry(Error("DAMAGED", "no such block"))
        self.assertGreater(self.server.maps_asked, 1)

    async def test_storage_full(self) -> None:
        """-ERR;FULL is not retried."""
        table = self.serve()
        self.server.script = lambda request: Error("FULL", "storage is full")
        await raised(StorageFull, table.put(b"r", b"c", b"v"))
        self.assertEqual(len([seen for seen in self.server.seen if isinstance(seen, Put)]), 1)

    async def test_damaged_everywhere(self) -> None:
        """If no server has an intact copy, StorageFailed is raised before the deadline."""
        self.patch(cluster_table, "DAMAGED_TIMEOUT_S", 0.01)
        table = self.serve()
        self.server.script = lambda request: Error("DAMAGED", "no such block")
        error = await raised(StorageFailed, table.get(b"r", b"c"))
        self.assertEqual(error.code, "DAMAGED")

    async def test_moved(self) -> None:
        """The map is fetched again after -MOVED."""
        table = self.serve()
        await table.put(b"r", b"c", b"0")
        before = self.server.maps_asked
        self.server.script = self.for_first(1, Moved("", 2))
        await table.put(b"r", b"c", b"v")
        self.assertGreater(self.server.maps_asked, before)

    async def test_map_is_cached(self) -> None:
        """The map is fetched once if nothing fails."""
        table = self.serve()
        for _ in range(5):
            await table.get(b"r", b"c")
        self.assertEqual(self.server.maps_asked, 1)

    async def test_deadline(self) -> None:
        """Unavailable is raised at the deadline if the server does not reply."""
        table = self.serve()
        self.server.script = lambda request: SILENT
        await raised(Unavailable, table.put(b"r", b"c", b"v", deadline_s=0.1))
        await raised(Unavailable, table.get(b"r", b"c", deadline_s=0.1))

    async def test_each_request_has_its_own_deadline(self) -> None:
        table = self.serve()
        await table.get(b"r", b"c")
        self.server.script = lambda _: SILENT
        long, second, first = (
            Deferred.fromCoroutine(raised(Unavailable, table.get(b"r", b"c", deadline_s=seconds)))
            for seconds in (None, 0.02, 0.01)
        )
        self.assertIn("within 0.01 s", str(await first))
        self.assertIn("within 0.02 s", str(await second))
        self.assertFalse(long.called)
        table.stop()
        await long

    async def test_requests_share_their_timers(self) -> None:
        table = self.serve()
        await table.get(b"r", b"c")
        delays, call_later = [], reactor.callLater
        self.patch(reactor, "callLater", lambda s, *a: delays.append(s) or call_later(s, *a))
        for _ in range(50):
            await table.get(b"r", b"c")
        self.assertLess(len([delay for delay in delays if delay > 1]), 10)

    async def test_no_primary(self) -> None:
        """A request waits until its tablet has a primary."""
        table = self.serve()
        address, self.server.address = self.server.address, ""
        getting = Deferred.fromCoroutine(table.put(b"r", b"c", b"v"))
        await raised(Unavailable, table.get(b"r", b"c", deadline_s=0.1))
        self.server.address = address
        self.assertEqual(await getting, 1)

    async def test_no_coordinator(self) -> None:
        """Unavailable is raised at the deadline if there is no coordinator."""
        self.server = ScriptedServer()
        net: Any = reactor
        port: Any = net.listenTCP(0, self.server, interface="127.0.0.1")
        address = f"127.0.0.1:{port.getHost().port}"
        await port.stopListening()
        table = ClusterTable(environment(), Cluster(coordinators=[address]))
        self.addCleanup(table.stop)
        await raised(Unavailable, table.get(b"r", b"c", deadline_s=0.2))

    async def test_pipelined(self) -> None:
        """Concurrent calls share connections, and each gets its own reply."""
        table = self.serve()
        puts = [
            Deferred.fromCoroutine(table.put(b"row%d" % i, b"c", b"%d" % i)) for i in range(500)
        ]
        for put in puts:
            await put
        for i in range(0, 500, 50):
            cell = await table.get(b"row%d" % i, b"c")
            assert cell is not None
            self.assertEqual(cell.value, b"%d" % i)
        self.assertLessEqual(len(self.server.connections), 3)
        self.assertEqual(sum(isinstance(seen, Put) for seen in self.server.seen), 500)

    def start_unanswered_puts(self, table: ClusterTable, row: bytes) -> None:
        """Start several writes of a row. The server answers only requests for other rows."""
        self.server.script = lambda request: SILENT if getattr(request, "row", b"") == row else None
        for _ in range(4):
            put = Deferred.fromCoroutine(table.put(row, b"c", b"v"))
            put.addErrback(lambda failure: failure.trap(CancelledError))
            self.addCleanup(put.cancel)

    async def test_read_does_not_wait_for_mutations(self) -> None:
        table = self.serve()
        self.start_unanswered_puts(table, b"slow")
        self.assertIsNone(await table.get(b"r", b"c", deadline_s=SILENCE_TIMEOUT_S - 1))

    async def test_mutation_does_not_wait_for_blobs(self) -> None:
        table = self.serve()
        self.start_unanswered_puts(table, b"blob/1/0")
        self.assertEqual(await table.put(b"r", b"c", b"v", deadline_s=SILENCE_TIMEOUT_S - 1), 1)

    async def test_stalled_connection_is_avoided(self) -> None:
        table = self.serve()
        await table.put(b"r", b"c", b"v")
        self.start_unanswered_puts(table, b"slow")
        await raised(Unavailable, table.get(b"slow", b"c", deadline_s=2 * STALLED_S))
        self.assertEqual(await table.put(b"r", b"c", b"v", deadline_s=SILENCE_TIMEOUT_S - 1), 2)

    async def test_watch_after_lost_connection(self) -> None:
        """A watch is established again after its connection was lost, and the callback is called."""
        table = self.serve()
        heard: list[int] = []
        waiting: list[Deferred[None]] = [Deferred()]

        def callback(version: int) -> None:
            heard.append(version)
            if not waiting[0].called:
                waiting[0].callback(None)

        subscription = table.watch(b"r", callback)
        await waiting[0]
        waiting[0] = Deferred()
        for connection in list(self.server.connections):
            connection.transport.abortConnection()
        await waiting[0]
        waiting[0] = Deferred()
        await table.put(b"r", b"c", b"v")
        await waiting[0]
        subscription.stop()

    async def test_invalid_request(self) -> None:
        """Invalid requests are not sent."""
        table = self.serve()
        await table.get(b"r", b"c")
        seen = len(self.server.seen)
        await raised(InvalidRequest, table.mutate(b"r", []))
        self.assertEqual(len(self.server.seen), seen)


del TableContract, _ServerTestCase
