"""The writing of a recovery: interruptions, and the server's files beside the engine's."""

from contextlib import closing

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import ConfigurationError, DiskFull
from penncloud.rpc.registration import Assign, TabletAssignment
from penncloud.services.damage.recovery import Recovery
from penncloud.store.lsm.keys import HASH_SPACE
from penncloud.store.lsm.salvage import Salvage
from penncloud.store.lsm.store import TABLES
from penncloud.store.server.assignment import AssignmentFile
from penncloud.store.server.replica_metadata import ReplicaMetadata, ReplicaMetadataFile
from tests.harness.memory_disk import Decay, Fault, MemoryDisk
from tests.store.lsm.machine import SMALL, Machine, Stuck
from tests.store.lsm.stopped import paths_in, stopped_server


class RecoveryTests(SynchronousTestCase):
    def setUp(self):
        self.machine = machine = Machine()
        self.disk = stopped_server(0)[0]._crash_into(MemoryDisk(machine.clock, machine.random))

    def recover(self, disk):
        with closing(Salvage(disk)) as salvage:
            recovery = Recovery(disk, salvage, None, ())
            with closing(recovery.new_draft()) as draft:
                self.machine.run(recovery.write(draft, SMALL, self.machine.random.randbytes))
            return recovery.problems

    def state_of(self, disk):
        with closing(Salvage(disk)) as salvage:
            return [(x.row, x.col, x.value) for x in salvage.cells()], bool(salvage.losses())

    def assign(self, *members):
        tablet = TabletAssignment(1, 0, HASH_SPACE, 7, members[0], list(members), confirmed=True)

        async def create(_tablets):
            pass

        self.machine.run(AssignmentFile(self.disk).update(Assign(1, [tablet]), create))

    def test_interrupted_recovery_changes_all_or_nothing(self):
        self.disk.damage(paths_in(self.disk, TABLES, ".table")[-1], Decay.FLIP, 100)
        cells, _ = self.state_of(self.disk)
        outcomes = set()
        for is_power_cut in (False, True):
            for number in range(100):
                disk, writes = self.disk.crash(), iter(range(1000))

                def begin(what, disk=disk, writes=writes, number=number, is_cut=is_power_cut):
                    if what.startswith("read") or next(writes) != number:
                        return None
                    disk.dead = is_cut
                    return Fault.FULL

                disk.begin = begin
                try:
                    self.recover(disk)
                except DiskFull, Stuck:
                    pass
                else:
                    if next(writes) <= number:
                        break
                disk = disk.crash()
                found, is_damaged = self.state_of(disk)
                self.assertEqual(found, cells)
                outcomes.add(is_damaged)
                self.recover(disk)
                self.assertEqual(self.state_of(disk), (cells, False))
        self.assertEqual(outcomes, {True, False})

    def test_damaged_file_of_replicas_is_written_again(self):
        self.assign("storage-1")
        self.machine.run(self.disk.replace("replicas", b"damaged"))
        self.assertEqual(self.recover(self.disk), ["replicas: checksum mismatch"])
        self.assertEqual(ReplicaMetadataFile(self.disk)[1], ReplicaMetadata(7, uninitialized=False))

    def test_tablets_with_other_replicas_are_refused(self):
        self.assign("storage-1", "storage-2")
        self.assertRaises(ConfigurationError, self.recover, self.disk)
