"""After a rollback, the previous release reads and continues a target that this one has written."""

import sys
from unittest import mock

from twisted.internet.defer import Deferred

from penncloud.services.backups.storage import checkpoints
from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.pruning import prune
from tests.packaging.builds import run
from tests.packaging.releases import PREVIOUS
from tests.services.backups.case import KEY, Killed, MemorySnapshot, TargetTestCase

# Verifies all backups, and adds one in which a tablet has lost all its cells. Prints the cells of each.
_CONTINUE = """
import sys
from pathlib import Path
from random import Random
from twisted.internet.defer import Deferred, succeed
from twisted.internet.task import Clock
from penncloud.platform.environment import Environment
from penncloud.services.backups.plan.recovery_key import RecoveryKey
from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.repository import Repository
from penncloud.store.client.snapshot import TabletSnapshot

repository = Repository(Path(sys.argv[1]), RecoveryKey.parse(sys.argv[2]))
repository.open_to_write()
latest = repository.latest()

class Snapshot:
    tablets = [
        TabletSnapshot(t.id, t.lo, t.hi, t.epoch, t.version + (t.id == 1), "", 1)
        for t in latest.tablets
    ]

    async def cells(self, tablet, max_value):
        yield []

environment = Environment(
    reactor=Clock(), now=lambda: latest.at + 600, random=Random(1), entropy=bytes, run_in_thread=None
)
work = create_backup(Snapshot(), repository, environment, "c1", len, features=[])
Deferred.fromCoroutine(work).addErrback(lambda failure: print(failure))
print(*(repository.verify(repository.manifest(name)).cells for name in repository.names()))
"""


class RollbackTests(TargetTestCase):
    key = KEY

    def write(self, numbers):
        for number in numbers:
            self.put(b"row%d" % number, b"col", self.environment.entropy(10_000))

    def test_pruned_target_with_an_unfinished_backup(self):
        self.write(range(100))
        # Smaller packs would often be wholly unneeded.
        with mock.patch.object(checkpoints, "MIN_INTERVAL_BYTES", 100_000):
            first = self.save()
        for number in range(70):
            self.run_now(self.table.delete(b"row%d" % number, b"col"))
        self.write([100])
        second = self.save()
        self.repository.remove(first.name)
        self.assertGreater(prune(self.repository, lambda: self.now), 500_000)
        self.write(range(200, 240))
        self.files.is_killed = (self.directory / "backups/checkpoint").exists
        snapshot = MemorySnapshot(self.table, 3)
        work = create_backup(snapshot, self.repository, self.environment, "c1", len, features=[])
        self.failureResultOf(Deferred.fromCoroutine(work), Killed)
        self.repository.close()

        command = sys.executable, "-P", "-c", _CONTINUE, self.directory.absolute(), KEY.text
        counts = list(map(int, run(*command, PYTHONPATH=str(PREVIOUS.source())).split()))
        self.assertEqual(counts[0], second.cells)
        self.assertIn(counts[1], range(1, second.cells))

        self.now += 3600
        self.restart()
        self.assertEqual(self.saved(self.save().name), self.contents(self.table))
