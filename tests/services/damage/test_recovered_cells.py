"""Which state of a cell a recovery takes, from the damaged disk or from the backup."""

from types import SimpleNamespace

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.backups.storage.layers import SavedCell
from penncloud.services.backups.storage.repository import SavedTablet
from penncloud.services.damage.recovered_cells import RecoveredCells, is_backup_of
from penncloud.store.lsm import keys
from penncloud.store.lsm.errors import TableDamaged
from penncloud.store.lsm.history import Span
from penncloud.store.lsm.memtable import LargeCell, StoredCell, Tombstone
from penncloud.store.lsm.salvage import Loss, SalvagedSlot
from penncloud.store.table import BACKUP_ROW, StorageFailed

# References to large values.
INTACT, DAMAGED = b"\1" * 12, b"\2" * 12
DISK, BACKUP = (b"disk", False), (b"backup", False)
DOUBTFUL_DISK, DOUBTFUL_BACKUP = (b"disk", True), (b"backup", True)


def on_disk(version):
    return StoredCell(version, b"disk")


def read_value(reference):
    if reference == DAMAGED:
        raise TableDamaged("values", 0, "checksum mismatch")
    return b"large"


def lost(kind="table", first=b"", last=keys.ABOVE_ALL, until=20):
    return Loss(kind, "damaged", 1, first, last, after=10, until=until)


def cells_of(slots, saved, losses, backed_up=20):
    """Return the `RecoveredCells` of a disk's slots and a backup's cells, both in order."""
    salvage = SimpleNamespace(
        losses=lambda: losses,
        slots=lambda first, last: [each for each in slots if first <= each.key < last],
        values=SimpleNamespace(read=read_value),
    )
    backup = SimpleNamespace(
        manifest=SimpleNamespace(
            tablets=[SavedTablet(1, 0, keys.HASH_SPACE, 1, backed_up)], holes=[]
        ),
        between=lambda first, last: [x for x in saved if first <= keys.pack(x.row, x.col) < last],
        value=lambda cell: b"backup",
    )
    return RecoveredCells(salvage, backup if backed_up else None)


class RecoveredCellTests(SynchronousTestCase):
    """By default, the versions 11 to 20 are lost, and the backup has all changes up to 20."""

    def recovered(
        self, slot, saved, *, is_certain=False, backed_up=20, row=b"row", more=(), **loss
    ):
        """Return a cell's value and whether it is doubtful. `saved` is its version in the backup."""
        slots = [SalvagedSlot(keys.pack(row, b"col"), slot, is_certain)] if slot else []
        cells = [SavedCell(row, b"col", saved, 6, b"backup")] if saved else []
        found = cells_of(slots, cells, [lost(**loss), *more], backed_up).recovered(
            b"", keys.ABOVE_ALL
        )
        return next(((getattr(x.cell, "value", b"large"), x.is_doubtful) for x in found), None)

    def test_the_backup_gives_only_the_lost_versions(self):
        found = [self.recovered(None, saved, backed_up=30) for saved in (10, 11, 20, 21)]
        self.assertEqual(found, [None, BACKUP, BACKUP, None])

    def test_the_newer_of_two_states_is_taken(self):
        found = [self.recovered(on_disk(version), 15) for version in (14, 15, 16)]
        self.assertEqual(found, [BACKUP, DISK, DISK])
        self.assertEqual([self.recovered(Tombstone(x), 15) for x in (14, 16)], [BACKUP, None])

    def test_a_certain_state_stays(self):
        for saved in (None, 15):
            self.assertEqual(self.recovered(on_disk(5), saved, is_certain=True, until=None), DISK)

    def test_a_cell_that_a_later_backup_lacks_was_deleted(self):
        self.assertEqual([self.recovered(on_disk(x), None) for x in (20, 21)], [None, DISK])
        self.assertIsNone(self.recovered(LargeCell(5, INTACT), None))

    def test_a_cell_that_backups_leave_out_stays(self):
        self.assertEqual(self.recovered(on_disk(5), None, row=BACKUP_ROW), DISK)
        self.assertEqual(self.recovered(LargeCell(5, DAMAGED), None), (b"large", False))

    def test_cells_are_doubtful_if_the_backup_lacks_lost_versions(self):
        for options in ({"backed_up": 19}, {"until": None}):
            self.assertEqual(self.recovered(on_disk(5), 15, **options), DOUBTFUL_BACKUP)
            self.assertEqual(self.recovered(on_disk(5), 5, **options), DOUBTFUL_DISK)
        self.assertEqual(self.recovered(on_disk(1), None, backed_up=0), DOUBTFUL_DISK)

    def test_a_loss_of_the_manifest_or_of_other_keys_takes_nothing_from_the_backup(self):
        key = keys.pack(b"row", b"col")
        for loss in ({"kind": "manifest"}, {"last": key}, {"first": key + b"\0"}):
            self.assertIsNone(self.recovered(None, 15, **loss), loss)
        self.assertEqual(self.recovered(None, 15, first=key, last=key + b"\0"), BACKUP)

    def test_one_final_loss_makes_a_cell_doubtful(self):
        self.assertEqual(self.recovered(None, 15, more=[lost("log", until=None)]), DOUBTFUL_BACKUP)

    def test_each_cell_of_a_row_has_its_own_value(self):
        slots = {
            b"deleted": Tombstone(30),
            b"large": LargeCell(30, INTACT),
            b"lost": LargeCell(30, DAMAGED),
            b"small": on_disk(30),
        }
        cells = cells_of(
            [SalvagedSlot(keys.pack(b"row", x), slot, True) for x, slot in slots.items()],
            [SavedCell(b"row", b"packed", 15, 6)],
            [lost()],
        )
        found = {each.col: each for each in cells.between(b"", keys.ABOVE_ALL, self.fail)}
        self.assertEqual(list(found), [b"large", b"lost", b"packed", b"small"])
        self.assertEqual([cells.get(b"row", each) for each in found], list(found.values()))
        self.assertRaises(StorageFailed, cells.value, found.pop(b"lost"))
        self.assertEqual(list(map(cells.value, found.values())), [b"large", b"backup", b"disk"])


class OriginTests(SynchronousTestCase):
    """The disk has the versions up to 30, and the backup those up to 20."""

    def is_backup(self, cluster, *marks):
        """`cluster` is the ID on the disk. The backup has a tablet for each mark. The disk's is 1."""

        def history(mark, last):
            return (Span(1, mark, 1, last),) if mark else ()

        state = SimpleNamespace(version=30, history=history(1, 30))
        salvage = SimpleNamespace(
            tablets=[SimpleNamespace(state=state, bounds=(b"", keys.hash_key(100)))],
            get=lambda *_: cluster and StoredCell(1, cluster),
        )
        tablets = [SavedTablet(1, 0, 100, 1, 20, history=history(each, 20)) for each in marks]
        unrelated = SavedTablet(2, 100, 200, 1, 20, history=history(2, 20))
        bucket = replace(unrelated, id=0)
        manifest = SimpleNamespace(cluster="ours", tablets=[*tablets, unrelated, bucket])
        return is_backup_of(SimpleNamespace(manifest=manifest), salvage)

    def test_the_cloud_must_be_the_same_and_no_history_may_differ(self):
        self.assertEqual([self.is_backup(b"ours", x) for x in (1, None, 2)], [True, True, False])
        self.assertFalse(self.is_backup(b"theirs", 1))

    def test_without_the_id_of_the_cloud_a_history_must_agree(self):
        found = [self.is_backup(None, *marks) for marks in ((1,), (1, None), (None,), (1, 2))]
        self.assertEqual(found, [True, True, False, False])
