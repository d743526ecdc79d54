"""What `penncloud backup` does with the files of an unfinished backup."""

import contextlib
import io

from twisted.internet.defer import Deferred
from twisted.python.failure import Failure

from penncloud.cli.backups import _source, backup
from penncloud.platform.errors import ConfigurationError
from tests.harness.memory_connector import MemoryConnector
from tests.services.backups.case import Killed, MemorySnapshot, MeteredDirectory, TargetTestCase


class UnfinishedBackupTests(TargetTestCase):
    is_disk_shared = False

    def setUp(self):
        super().setUp()
        self.repository.close()
        self.connector = MemoryConnector(finish=self.run_and_shut_down)
        self.connector.table, self.connector.environment = self.table, self.environment
        self.at_shutdown = []
        self.environment.reactor.addSystemEventTrigger = lambda *x: self.at_shutdown.append(x[2])
        for number in range(100):
            self.put(b"row%d" % number, b"col", self.environment.entropy(10_000))

        async def take_snapshot(*_):
            return MemorySnapshot(self.table, 1)

        async def shares_disk(*_):
            return self.is_disk_shared

        self.patch(_source, "take_snapshot", take_snapshot)
        self.patch(_source, "shares_disk", shares_disk)

    def run_and_shut_down(self, command):
        outcome = []
        Deferred.fromCoroutine(command).addBoth(outcome.append)
        for trigger in self.at_shutdown:
            trigger()
        if isinstance(outcome[0], Failure):
            outcome[0].raiseException()
        return outcome[0]

    def back_up(self, *words, **faults):
        """Run the command on a `MeteredDirectory` with the attributes `faults`."""

        def open_target(_, traffic):
            self.files = MeteredDirectory(self.directory, traffic)
            vars(self.files).update(faults)
            return self.files

        self.now += 60
        self.patch(backup, "open_target", open_target)
        with contextlib.redirect_stdout(io.StringIO()):
            self.connector.call("backup", str(self.directory), "--data=cloud", *words)

    def test_data_that_was_deleted_between_the_attempts_is_pruned(self):
        self.assertRaises(
            Killed, self.back_up, is_killed=lambda: self.files.written_bytes > 900_000
        )
        for number in range(80):
            self.run_now(self.table.delete(b"row%d" % number, b"col"))
        self.back_up()
        self.assertLess(self.target_bytes(), 1.25 * 200_000)

    def test_backup_continues_when_a_full_disk_has_room_again(self):
        self.assertRaisesRegex(ConfigurationError, "No space", self.back_up, capacity=800_000)
        self.back_up()
        self.assertLess(self.files.written_bytes, 350_000)

    def test_backup_does_not_leave_the_disk_of_the_cloud_full(self):
        self.is_disk_shared = True
        self.assertRaisesRegex(ConfigurationError, "No space", self.back_up, capacity=800_000)
        self.assertLess(self.target_bytes(), 1000)

    def test_shutdown_ends_the_transfers_also_without_a_limit(self):
        self.back_up()
        self.assertRaises(KeyboardInterrupt, self.files.read, "FORMAT", 0, 1)
        file = self.files.create("packs/new.pack")
        self.addCleanup(file.abort)
        self.assertRaises(KeyboardInterrupt, file.write, b"data")
