"""`damage list` names the contents that a backup or a restore has found missing."""

from contextlib import closing

from twisted.internet.defer import succeed

from penncloud.cli._connector import Connector
from penncloud.cli.backups import _source, restore
from penncloud.platform.disks.real_disk import RealDisk
from penncloud.store.client.loader import Loader
from penncloud.store.lsm.salvage import Salvage
from penncloud.store.placement.tablets import HASH_SPACE, Tablet, TabletMap
from tests.cli.exporting.case import ExportCase
from tests.harness.memory_connector import MemoryConnector
from tests.services.backups.case import MemorySnapshot

NAMED = "leavy: the file “a.jpg”\n"


class MissingContentTests(ExportCase):
    def setUp(self):
        super().setUp()
        self.table = self.world.table
        self.connector = MemoryConnector(self.world.cloud, finish=self.world.run)
        for module in (_source, restore):
            self.patch(module, "take_snapshot", lambda *_: succeed(MemorySnapshot(self.table, 1)))
        before = set(self.table.rows())
        self.upload("a.jpg", 500_000)
        self.chunk = (
            min(x for x in set(self.table.rows()) - before if x.startswith(b"blob/")),
            b"data",
        )

    def back_up_with_damage(self):
        self.table.damage(*self.chunk)
        self.back_up()

    def test_after_a_backup_that_has_failed_for_them(self):
        self.world.run(self.table.delete(*self.chunk))
        self.world.clock.addSystemEventTrigger = lambda *_: None
        self.assertIn("No backup was made", self.command(1, "backup", self.backups))
        self.assertEqual(self.command(1, "damage", "list"), NAMED)
        output = self.command(1, "damage", "repair", self.backups)
        self.assertEqual(output, f"Missing, so it needs `penncloud restore --user`: {NAMED}")

    def test_after_a_restore_of_the_running_cloud(self):
        self.back_up_with_damage()
        tablets = TabletMap(1, [Tablet(1, 0, HASH_SPACE, 1, "s", ("s",))])
        self.table.tablet_map = lambda: succeed(tablets)
        self.table.advance_version = lambda *_: succeed(True)
        self.patch(restore, "connect_loader", lambda *_: Loader())
        options = "--replace", "--allow-missing", "--yes", "--coordinators=127.0.0.1:1"
        self.command(0, "restore", self.backups, *options)
        self.assertEqual(self.world.run(self.table.list_damage()).cells, ())
        self.assertEqual(self.command(1, "damage", "list"), NAMED)

    def test_after_a_restore_into_a_new_directory(self):
        self.back_up_with_damage()
        self.connector = Connector()
        self.restore_offline(1, "--single")
        self.connector = MemoryConnector(finish=self.world.run)
        with closing(Salvage(RealDisk(str(self.data / "storage-1"), None))) as salvage:
            for cell in salvage.cells():
                self.world.run(self.connector.table.put(cell.row, cell.col, cell.value))
        self.assertEqual(self.command(1, "damage", "list"), NAMED)
