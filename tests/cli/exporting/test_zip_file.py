"""`penncloud user export` continues after an interruption. The oracles are `zipfile` and `unzip`."""

import shutil
import subprocess
import zipfile

from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.store.table import BLOB_ROWS, Unavailable
from tests.cli.exporting.case import MB, ExportCase
from tests.harness.memory_connector import MemoryConnector


class ZipTests(ExportCase):
    def setUp(self):
        super().setUp()
        self.connector = MemoryConnector(self.world.cloud, finish=self.world.run)
        self.path = self.directory / "leavy.zip"
        self.contents = {"b": self.upload("b", 3 * MB), "video": self.upload("video", 40 * MB)}
        self.chunks, self.limit = 0, None
        self.world.table.before(["get"], self.count)

    def count(self, request):
        if request.row.startswith(BLOB_ROWS):
            if self.chunks == self.limit:
                raise Unavailable("no network")
            self.chunks += 1

    def export(self, code=0, limit=None):
        self.limit = limit
        return self.command(
            code, "user", "export", "leavy", self.path, "--coordinators=127.0.0.1:1"
        )

    def check(self):
        self.assertEqual(list(self.directory.iterdir()), [self.path])
        with zipfile.ZipFile(self.path) as archive:
            self.assertIsNone(archive.testzip())
            self.assertEqual(len(archive.namelist()), len(set(archive.namelist())))
            for name, content in self.contents.items():
                self.assertTrue(archive.read(f"files/home/{name}") == content, name)
        self.assertLess(self.path.stat().st_size, sum(map(len, self.contents.values())) + MB)
        if shutil.which("unzip"):
            subprocess.run(["unzip", "-tq", self.path], check=True, capture_output=True)

    def test_it_continues_within_a_file(self):
        self.export(3, limit=15)
        self.assertFalse(self.path.exists())
        self.export(3, limit=30)
        self.assertIn("Continuing", self.export())
        self.check()
        self.assertLessEqual(self.chunks, 44 + 4)

    def test_file_that_was_added_meanwhile_is_included(self):
        self.export(3, limit=15)
        self.contents["a"] = self.upload("a", 5000)
        self.export()
        self.check()

    def test_file_that_was_deleted_meanwhile_is_only_in_the_trash(self):
        self.export(3, limit=15)
        self.world.run(self.world.cloud.files.home("leavy").delete([Item(ROOT, "b")]))
        self.export()
        with zipfile.ZipFile(self.path) as archive:
            self.assertIsNone(archive.testzip())
            found = [name for name in archive.namelist() if name.endswith("/b")]
        self.assertEqual(found, ["files/trash/1/b"])

    def test_after_a_day_it_starts_again(self):
        self.export(3, limit=15)
        self.world.clock_error_s = 25 * 3600
        self.assertNotIn("Continuing", self.export())
        self.check()

    def test_a_link_in_place_of_the_hidden_directory_is_refused(self):
        elsewhere = self.directory / "elsewhere"
        elsewhere.mkdir()
        (self.directory / ".penncloud-export-leavy.zip").symlink_to(elsewhere)
        self.export(code=1)
        self.assertEqual((self.path.exists(), list(elsewhere.iterdir())), (False, []))
