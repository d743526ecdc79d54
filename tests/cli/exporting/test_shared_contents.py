"""`penncloud extract` writes each copy of a shared content, also after its original is gone."""

from penncloud.services.files.tree.entries import ROOT, Item
from tests.cli.exporting.case import MB, ExportCase, tree_of


class SharedContentTests(ExportCase):
    def test_copies_of_a_purged_file(self):
        content, files = self.upload("original", MB + 9000), self.world.cloud.files
        home = files.home("leavy")
        for name in ("one", "two"):
            self.world.run(home.copy(Item(ROOT, "original"), ROOT, name))
        self.world.run(home.delete_forever(Item(ROOT, "original")))
        self.world.run(files.purge("leavy", is_urgent=True))
        self.back_up()
        self.extract()
        found = tree_of(self.output / "leavy/files/home")
        self.assertEqual(
            (found["one"], found["two"], found.get("original")), (content, content, None)
        )
