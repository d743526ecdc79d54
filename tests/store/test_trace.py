"""The limits of a server's tracer, and the roles that can read it."""

from __future__ import annotations

import random
from types import SimpleNamespace

from attrs import evolve
from prometheus_client import CollectorRegistry
from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase, TestCase

from penncloud.platform import config
from penncloud.rpc.client import RpcClient
from penncloud.rpc.errors import CallFailed
from penncloud.store import trace
from penncloud.store.coordinator.node import CoordinatorNode
from penncloud.store.server.backup_messages import CloseSnapshots
from penncloud.store.server.node import StorageNode
from penncloud.store.trace import ReadTrace, Tracer, TraceRead
from tests.certificates import TestAuthority
from tests.harness.environment import environment
from tests.harness.memory_disk import MemoryDisk

TABLET = SimpleNamespace(id=3, lo=0, hi=2**32)


class TracerTests(SynchronousTestCase):
    def setUp(self):
        self.clock = Clock()
        self.tracer = Tracer("storage-1", self.clock, self.clock.seconds)
        self.read()

    def read(self, listener="first"):
        return self.tracer.read(listener, ReadTrace())

    def test_many_writes_are_sampled_and_other_events_are_not(self):
        versions = range(1, 10 * trace.MAX_WRITE_EVENTS)
        entries = [SimpleNamespace(version=version, entry_epoch=1) for version in versions]
        self.tracer.event("REJECT", "", TABLET, version=2)
        self.tracer.writes("COMMIT", "", TABLET, entries)
        read = self.read()
        self.assertEqual((read.one_in, read.lost, read.events[0].kind), (16, 0, "REJECT"))
        self.assertEqual([event.version for event in read.events[1:]], list(versions[12::16]))

    def test_events_beyond_the_limit_are_counted(self):
        for _ in range(trace.MAX_OTHER_EVENTS + 5):
            self.tracer.event("CHECKPOINT", "")
        read = self.read()
        self.assertEqual((len(read.events), read.lost), (trace.MAX_OTHER_EVENTS, 5))
        self.assertEqual(self.read(), TraceRead(0.0, []))

    def test_listener_that_does_not_read_is_forgotten(self):
        self.clock.advance(trace.ABANDONED_S - 1)
        self.read("second")
        self.clock.advance(1)
        self.assertTrue(self.tracer.is_on)
        self.tracer.forget("second")
        self.assertFalse(self.tracer.is_on)
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_number_of_listeners_is_limited(self):
        for number in range(trace.MAX_LISTENERS - 1):
            self.read(number)
        self.assertEqual(self.assertRaises(CallFailed, self.read, "last").code, "TOO_MANY")
        self.assertFalse(self.read().is_first)


class RoleTests(TestCase):
    def setUp(self):
        self.ca = TestAuthority(self.mktemp())

    def as_(self, role):
        return evolve(environment(reactor), credentials=self.ca.issue(role, f"{role}-1"))

    async def start(self, kind, name, role, coordinator_port=1):
        addresses = [f"127.0.0.1:{coordinator_port}"]
        cluster = config.Cluster(coordinators=addresses, tls_dir=str(self.ca.out))
        disk = MemoryDisk(reactor, random.Random(3))
        node = kind(self.as_(name), cluster, role, CollectorRegistry(), disk)
        await node.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(node.stop()))
        return node.port

    async def ask(self, role, port, call):
        client = RpcClient(self.as_(role), "127.0.0.1", port)
        client.start()
        try:
            await client.call(call, TraceRead, 10)
        except CallFailed as error:
            return error.code
        finally:
            await client.stop()
        return "allowed"

    async def test_only_administrators_and_their_console_read_the_trace(self):
        role = config.Coordinator(id="coordinator-1", port=0)
        coordinator = await self.start(CoordinatorNode, "coordinator", role)
        role = config.Storage(id="storage-1", port=0, data_dir="data")
        storage = await self.start(StorageNode, "storage", role, coordinator)
        for port in (coordinator, storage):
            for role in ("admin", "http"):
                self.assertEqual(await self.ask(role, port, ReadTrace()), "allowed")
            for role in ("storage", "coordinator"):
                self.assertEqual(await self.ask(role, port, ReadTrace()), "FORBIDDEN")
        for role in ("smtp", "imap", "lb", "agent"):
            self.assertEqual(await self.ask(role, coordinator, ReadTrace()), "FORBIDDEN")
        self.assertEqual(await self.ask("http", storage, CloseSnapshots(1)), "FORBIDDEN")
