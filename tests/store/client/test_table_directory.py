"""What the directory in the table knows about the releases of servers."""

from __future__ import annotations

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.rpc.errors import CallFailed
from penncloud.rpc.registration import Identity
from penncloud.store.client.table_directory import TableDirectory
from tests.harness.environment import environment
from tests.harness.memory_table import MemoryTable


class ReleaseTests(SynchronousTestCase):
    def setUp(self):
        self.clock = Clock()
        self.directory = TableDirectory(environment(self.clock), MemoryTable())

    def do(self, coroutine):
        return self.successResultOf(Deferred.fromCoroutine(coroutine))

    def start(self, role, data_version):
        identity = Identity(role, f"{role}-1", "127.0.0.1", 1, 1, data_version=data_version)
        registration = self.directory.register(identity)
        registration.start()
        return registration

    def listed(self):
        return {node.id: node.data_version for node in self.do(self.directory.view()).nodes}

    def test_a_dead_server_of_an_older_release_stays_until_it_is_removed(self):
        self.start("http", 4)
        for role, data_version in (("imap", 0), ("smtp", 4), ("lb", 0)):
            self.do(self.start(role, data_version).stop())
        self.clock.advance(25 * 3600)
        self.assertEqual(self.listed(), {"http-1": 4, "imap-1": 0})
        self.do(self.directory.remove_server("imap-1"))
        self.assertEqual(self.listed(), {"http-1": 4})

    def test_only_a_stopped_server_can_be_removed(self):
        self.start("http", 4)
        for name, code in (("http-1", "STILL_RUNS"), ("http-2", "NO_SUCH_NODE")):
            removing = Deferred.fromCoroutine(self.directory.remove_server(name))
            self.assertEqual(self.failureResultOf(removing, CallFailed).value.code, code)
