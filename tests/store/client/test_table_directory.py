"""What the directory in the table knows about servers."""

from __future__ import annotations

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.rpc.errors import CallFailed
from penncloud.rpc.registration import Identity
from penncloud.store.client.database_records import RecordsKey
from penncloud.store.client.table_directory import TableDirectory
from penncloud.store.coordinator.machines import survival
from penncloud.store.table import Unavailable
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


class _Database(MemoryTable):
    is_away = False

    async def scan(self, *arguments, **options):
        if self.is_away:
            raise Unavailable("no primary")
        return await super().scan(*arguments, **options)


class MachineTests(SynchronousTestCase):
    """Each machine has a clock of its own. One whose clock stands still has lost power."""

    def setUp(self):
        self.clock, self.table = Clock(), _Database()
        self.reader = self.directory(self.clock)

    def directory(self, clock, machine="", secret=b"key"):
        key = RecordsKey(secret) if secret else None
        return TableDirectory(environment(clock), self.table, machine=machine, key=key)

    def start(self, number, clock, secret=b"key"):
        directory = self.directory(clock, f"machine-{number}", secret)
        for role in ("agent", "http"):
            directory.register(Identity(role, f"{role}-{number}01", "127.0.0.1", 1, 1)).start()

    def view(self, directory=None):
        return self.successResultOf((directory or self.reader).view())

    def agents(self, view):
        return {node.machine: node.state for node in view.nodes if node.role == "agent"}

    def test_agents_without_the_key_are_ignored_and_forgotten(self):
        for number, secret in ((2, b"key"), (3, b"other"), (4, b"")):
            self.start(number, self.clock, secret)
        self.assertEqual(self.agents(self.view()), {"machine-2": "live"})
        self.successResultOf(self.reader.forget_foreign_agents())
        frontend = self.directory(self.clock, secret=b"")
        self.assertEqual(self.agents(self.view(frontend)), {"machine-2": "live"})

    def test_a_command_tells_a_dead_machine_from_a_clock_that_is_behind(self):
        self.start(2, Clock())
        self.start(3, behind := Clock())
        self.clock.advance(20)
        viewing = Deferred.fromCoroutine(self.reader.view())
        behind.advance(3)
        self.clock.advance(3)
        found = self.agents(self.successResultOf(viewing))
        self.assertEqual(found, {"machine-2": "dead", "machine-3": "live"})

    def test_a_failover_of_the_database_makes_no_machine_dead(self):
        self.start(2, Clock())
        self.view()
        self.table.is_away = True
        self.clock.advance(30)
        self.failureResultOf(self.reader.view(), Unavailable)
        self.table.is_away = False
        self.assertEqual(self.agents(self.view()), {"machine-2": "live"})
        self.clock.advance(10)
        self.assertEqual(self.agents(self.view()), {"machine-2": "dead"})

    def test_two_machines_survive_the_loss_of_one_which_stays_listed(self):
        self.start(2, self.clock)
        self.assertEqual(survival(self.view()).level, "unknown")
        self.start(3, Clock())
        self.assertEqual(survival(self.view()).level, "any")
        self.clock.advance(25 * 3600)
        result = survival(self.view())
        self.assertEqual((result.level, result.needed), ("nothing", ("machine-2",)))
        self.assertIn("machine-3 is down", result.sentence)
