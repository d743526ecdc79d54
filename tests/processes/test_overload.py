"""Overloaded storage servers refuse requests early, and keep their memory bounded."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Any, Final

from attrs import evolve
from twisted.internet import reactor as real_reactor
from twisted.internet.defer import Deferred, gatherResults
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.protocol import Factory, Protocol
from twisted.internet.task import deferLater
from twisted.trial.unittest import TestCase

from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.tls import Credentials
from penncloud.rpc.endpoints import internal_endpoint
from penncloud.store.client.cluster_table import ClusterTable
from penncloud.store.client.directory import CoordinatorClient, TabletInfo
from penncloud.store.placement.tablets import row_hash
from penncloud.store.table import PutCell, Unavailable, scan_all
from tests.harness.environment import environment
from tests.harness.torture.network import LoopbackNetwork
from tests.harness.torture.testbed import Size, Testbed
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S

reactor: Any = real_reactor

# Limit for the memory of a server, relative to the idle server.
MAX_GROWTH: Final = 6
# A write without a reply after this time has been accepted, and waits for the paused secondary.
ACCEPTED_AFTER_S: Final = 5.0
VALUE: Final = b"x" * 65_536


class Connection(Protocol):
    """Collects all received data."""

    def __init__(self) -> None:
        self.received = b""
        self._waiting: list[tuple[int, Deferred[bytes]]] = []

    def wait_for_lines(self, count: int) -> Deferred[bytes]:
        """Fires with the received data when it has `count` lines."""
        result: Deferred[bytes] = Deferred()
        self._waiting.append((count, result))
        self.dataReceived(b"")
        return result

    def dataReceived(self, data: bytes) -> None:
        self.received += data
        lines = self.received.count(b"\r\n")
        ready = [result for count, result in self._waiting if lines >= count]
        self._waiting = [waiting for waiting in self._waiting if lines < waiting[0]]
        for result in ready:
            result.callback(self.received)

    def connectionLost(self, reason: Any = None) -> None:
        waiting, self._waiting = self._waiting, []
        for _, result in waiting:
            result.errback(reason)


def is_healthy(tablets: list[TabletInfo]) -> bool:
    return bool(tablets) and all(
        tablet.state == "ok" and len(tablet.members) == 3 for tablet in tablets
    )


@second_tier
class OverloadTests(TestCase):
    async def start(self) -> None:
        layout = Layout.at(self.mktemp())
        self.testbed = Testbed(reactor, layout, LoopbackNetwork(), Size(1, 3, 0), now=time.time)
        self.testbed.make()
        self.addCleanup(lambda: Deferred.fromCoroutine(self.testbed.remove()))
        self.testbed.start()
        credentials = Credentials.at(str(layout.tls), self.testbed.auditor)
        self.environment = evolve(environment(reactor, seed=5), credentials=credentials)
        self.table = ClusterTable(self.environment, self.testbed.cluster)
        self.table.start()
        self.addCleanup(self.table.stop)
        self.directory = CoordinatorClient(self.environment, self.testbed.cluster)
        self.directory.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(self.directory.stop()))
        await self.wait_until_healthy()
        self.idle_memory = {server: self.memory(server) for server in self.testbed.of("storage")}

    async def tablets(self) -> list[TabletInfo]:
        try:
            return (await self.directory.view()).tablets
        except Unavailable:
            return []

    async def wait_until_healthy(self) -> None:
        deadline = reactor.seconds() + PATIENCE_S
        while not is_healthy(tablets := await self.tablets()):
            self.assertLess(reactor.seconds(), deadline, f"not healthy: {tablets}")
            await deferLater(reactor, 0.2)

    async def tablet(self, row: bytes) -> TabletInfo:
        position = row_hash(row)
        return next(one for one in await self.tablets() if one.lo <= position < one.hi)

    async def connect(self, server: str) -> Connection:
        station = self.testbed.servers[server]
        endpoint = internal_endpoint(self.environment, station.address, station.server.port, 10.0)
        tls: Any = await endpoint.connect(Factory.forProtocol(Connection))
        self.addCleanup(tls.transport.abortConnection)
        connection: Connection = tls
        return connection

    def memory(self, server: str) -> int:
        """Return the resident memory of a server in bytes."""
        status = Path(f"/proc/{self.testbed.servers[server].process.pid}/status").read_text()
        [line] = [line for line in status.splitlines() if line.startswith("VmRSS:")]
        return int(line.split()[1]) * 1024

    def check_memory(self, server: str) -> None:
        self.assertLess(self.memory(server), MAX_GROWTH * self.idle_memory[server])

    async def test_overload(self) -> None:
        await self.start()
        await self.check_large_scans()
        await self.check_paused_secondary()
        await self.check_full_queue()

    async def check_large_scans(self) -> None:
        """Small reads of a tablet succeed while other clients read a row of 24 MB."""
        row = b"large"
        for page in range(24):
            cells = [PutCell(b"cell/%d.%d" % (page, n), b"y" * 15_000) for n in range(64)]
            await self.table.mutate(row, cells)
        await self.table.put(row, b"small", b"value")
        scanning = True
        scans = 0

        async def scan() -> None:
            nonlocal scans
            while scanning:
                found = [cell async for cell in scan_all(self.table, row, b"cell/")]
                self.assertEqual(len(found), 24 * 64)
                scans += 1

        scanners = [Deferred.fromCoroutine(scan()) for _ in range(4)]
        for _ in range(100):
            cell = await self.table.get(row, b"small", deadline_s=PATIENCE_S)
            assert cell is not None
            self.assertEqual(cell.value, b"value")
        scanning = False
        await gatherResults(scanners)
        self.assertGreaterEqual(scans, 4)
        self.check_memory((await self.tablet(row)).primary)

    async def check_paused_secondary(self) -> None:
        """A secondary that does not respond is removed from the tablet, and returns later."""
        row = b"paused"
        tablet = await self.tablet(row)
        secondary = next(member for member in tablet.members if member != tablet.primary)
        self.testbed.pause(secondary)
        await self.table.put(row, b"v", b"without secondary", deadline_s=PATIENCE_S)
        self.assertNotIn(secondary, (await self.tablet(row)).members)
        self.testbed.resume(secondary)
        await self.wait_until_healthy()

    async def check_full_queue(self) -> None:
        """While a tablet cannot commit writes, its primary refuses those that exceed its queue at once."""
        row = b"full"
        tablet = await self.tablet(row)
        secondary = next(member for member in tablet.members if member != tablet.primary)
        [coordinator] = self.testbed.of("coordinator")
        # Without a coordinator the secondary cannot be removed, so the primary has to wait for it.
        self.testbed.pause(coordinator)
        self.testbed.pause(secondary)
        writes = b"".join(b"PUTV;%b;c%d;%d;%b\r\n" % (row, n, 65_536, VALUE) for n in range(128))
        connections = [await self.connect(tablet.primary) for _ in range(8)]
        for connection in connections:
            assert connection.transport is not None
            connection.transport.write(writes)
        await self.wait_for_refusal(tablet.primary, row)
        self.check_memory(tablet.primary)
        self.testbed.resume(secondary)
        self.testbed.resume(coordinator)
        await self.wait_until_healthy()
        for connection in connections:
            replies = await connection.wait_for_lines(128).addTimeout(PATIENCE_S, reactor)
            for line in replies.split(b"\r\n")[:128]:
                self.assertTrue(line.startswith((b"+OK;", b"-BUSY;", b"-UNKNOWN", b"-MOVED")), line)
        await self.table.put(row, b"v", b"after", deadline_s=PATIENCE_S)

    async def wait_for_refusal(self, server: str, row: bytes) -> None:
        """Send writes until one is refused because the queue is full."""
        deadline = reactor.seconds() + PATIENCE_S
        accepted = 0
        connection = await self.connect(server)
        while True:
            self.assertLess(reactor.seconds(), deadline, connection.received[-100:])
            assert connection.transport is not None
            connection.transport.write(b"PUTV;%b;own;%d;%b\r\n" % (row, len(VALUE), VALUE))
            lines = connection.received.count(b"\r\n")
            try:
                await connection.wait_for_lines(lines + 1).addTimeout(ACCEPTED_AFTER_S, reactor)
            except DeferredTimeout:
                accepted += 1
                self.assertLess(accepted, 100)
                connection = await self.connect(server)
            else:
                if b"-BUSY;" in connection.received:
                    return
