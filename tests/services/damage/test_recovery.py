"""The writing of a recovery: interruptions, and the server's files beside the engine's."""

from contextlib import closing

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import ConfigurationError, DiskFull, PennCloudError
from penncloud.rpc.registration import Assign, TabletAssignment
from penncloud.services.base.access_rules import Choices
from penncloud.services.base.declarations import Feature
from penncloud.services.base.records import RowKind
from penncloud.services.base.restoration import BACKUPS_ROW, RESTORED
from penncloud.services.damage.recovery import Recovery
from penncloud.store.lsm.keys import HASH_SPACE, pack, unpack
from penncloud.store.lsm.salvage import Salvage
from penncloud.store.lsm.store import MANIFEST, TABLES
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

    def test_lost_manifest_is_written_again_from_the_list_of_tablets(self):
        cells, _ = self.state_of(self.disk)
        for path in (MANIFEST, f"{MANIFEST}.copy"):
            self.machine.run(self.disk.replace(path, b"damaged"))
        self.assertRaises(ConfigurationError, self.recover, self.disk)
        self.assign("storage-1")
        self.recover(self.disk)
        self.assertEqual(self.state_of(self.disk), (cells, False))

    def test_missing_file_of_replicas_is_written_again_once(self):
        self.assign("storage-1")
        problems = [self.recover(self.disk) for _ in range(2)]
        self.assertEqual(problems, [["replicas: missing or incomplete"], []])


class Notes(Feature):
    """Records its repairs. That of the owner "0" fails."""

    name = "notes"
    rows = (RowKind("notes/{owner}", "Notes."), RowKind("notes-index/{owner}", "Their index."))

    def __init__(self, table):
        super().__init__(table)
        self.repaired_rows, self.repaired_owners = [], []

    async def repair_restored(self, row):
        self.repaired_rows.append(row)

    async def repair_after_loss(self, owner):
        self.repaired_owners.append(owner)
        if owner == "0":
            raise PennCloudError("stuck")


class DraftTests(SynchronousTestCase):
    def setUp(self):
        self.machine = machine = Machine()
        stopped, self.cells = stopped_server(0, prefix="notes/")
        self.disk = stopped._crash_into(MemoryDisk(machine.clock, machine.random))

    def recover(self, change):
        """Write a draft after `change`, and return the cells of the disk by their keys."""
        with closing(Salvage(self.disk)) as salvage:
            recovery = Recovery(self.disk, salvage, None, (Notes,))
            with closing(recovery.new_draft()) as draft:
                self.machine.run(change(recovery, draft))
                self.machine.run(recovery.write(draft, SMALL, self.machine.random.randbytes))
        with closing(Salvage(self.disk)) as salvage:
            return {pack(each.row, each.col): each for each in salvage.cells()}

    async def adapt(self, recovery, draft):
        self.notes = Notes(draft)
        self.consequences = await recovery.adapt(draft, [self.notes], Choices(), 5.0)

    def test_changes_reach_an_intact_tablet_with_versions_that_were_never_used(self):
        deleted, replaced, *_ = sorted(self.cells)

        async def change(_, draft):
            await draft.delete(*unpack(deleted))
            await draft.put(*unpack(replaced), b"new")

        found = self.recover(change)
        del self.cells[deleted]
        self.assertEqual({k: x.value for k, x in found.items()}, self.cells | {replaced: b"new"})
        self.assertEqual([k for k, x in found.items() if x.version > 1_000_000], [replaced])

    def test_nothing_is_adapted_without_a_loss(self):
        self.assertEqual(self.recover(self.adapt).keys(), self.cells.keys())
        self.assertEqual(self.notes.repaired_owners, [])

    def test_features_repair_all_rows_of_their_owners_after_a_loss(self):
        self.disk.damage(paths_in(self.disk, TABLES, ".table")[-1], Decay.FLIP, 100)
        found = self.recover(self.adapt)
        self.assertIn(pack(BACKUPS_ROW.row(), RESTORED.name), found)
        self.assertEqual(self.notes.repaired_owners, sorted(map(str, range(12))))
        self.assertEqual([each.subject for each in self.consequences], ["0"])
        owners = {row.partition(b"/")[2].decode() for row in self.notes.repaired_rows}
        self.assertTrue(owners)
        expected = [kind.row(owner) for owner in sorted(owners) for kind in Notes.rows]
        self.assertEqual(self.notes.repaired_rows, expected)
