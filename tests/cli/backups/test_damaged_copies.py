"""A backup does not build on an earlier one in which a repair has found damage."""

from pathlib import Path

from twisted.internet.defer import succeed

from penncloud.cli.backups import _source
from penncloud.services.backups.storage.lookup import newest_first
from penncloud.services.backups.storage.repository import Repository, pack_path
from penncloud.services.damage.copies import list_copies
from tests.cli.exporting.case import ExportCase
from tests.harness.memory_connector import MemoryConnector
from tests.services.backups.case import MemorySnapshot


class DamagedCopyTests(ExportCase):
    def setUp(self):
        super().setUp()
        self.table = self.world.table
        self.connector = MemoryConnector(self.world.cloud, finish=self.world.run)
        self.patch(_source, "take_snapshot", lambda *_: succeed(MemorySnapshot(self.table, 1)))
        self.world.clock.addSystemEventTrigger = lambda *_: None
        before = set(self.table.rows())
        self.upload("a.jpg", 50_000)
        row = min(x for x in set(self.table.rows()) - before if x.startswith(b"blob/"))
        self.chunk = row, b"data"
        self.command(0, "backup", self.backups)
        self.table.damage(*self.chunk)
        self.damage_copy()
        self.assertIn("Not in these backups", self.command(1, "damage", "repair", self.backups))

    def damage_copy(self):
        packed = next(newest_first(Repository(Path(self.backups)))).get(*self.chunk).packed
        with Path(self.backups, pack_path(packed.pack)).open("r+b") as pack:
            pack.seek(packed.offset + 10)
            pack.write(b"damaged")

    def test_the_next_backup_names_the_file_that_both_have_lost(self):
        self.assertIn("file 'a.jpg'", self.command(1, "backup", self.backups))
        self.command(1, "damage", "repair", self.backups)
        output = self.command(1, "backup", self.backups)
        self.assertIn("file 'a.jpg'", output)
        self.assertNotIn("everything is read again", output)

    def test_the_next_backup_in_that_target_stores_a_readable_value_again(self):
        self.table.repair(*self.chunk)
        self.command(0, "backup", self.mktemp())
        self.command(0, "backup", self.backups)
        latest = Repository(Path(self.backups)).latest().name
        self.command(0, "backup", self.backups, "--verify", latest)
        self.assertEqual(self.world.run(list_copies(self.table)), ())
