"""Compare the answers from the index of files with a plain walk, after random changes."""

from penncloud.services.files import finding
from penncloud.services.files.lifecycle import inheritance
from penncloud.services.files.tree.cells import MAX_DEPTH
from penncloud.services.files.tree.entries import ROOT, Item
from tests.services.files.case import INDEX_PREFIXES, ROW
from tests.services.files.index_case import IndexCase


class ModelTests(IndexCase):
    def test_with_the_index(self):
        self.run_now(self.play(1))

    def test_with_small_pages_of_the_store(self):
        self.patch(finding, "_PAGE_ENTRIES", 2)
        self.patch(finding, "_MAX_NAMED", 2)
        self.run_now(self.play(2))

    def test_an_heir_gets_the_index(self):
        rng = self.run_now(self.play(3, rounds=1))
        self.run_now(inheritance.hand_over(self.files.trees, "ann", "carl"))
        self.run_now(self.check(rng, ["carl", "bob"]))

    def test_a_file_can_replace_another_between_the_deepest_folders(self):
        """A mutation then has the most operations: it also deletes superfluous versions."""
        options, folders = {"overwrite": True}, []
        for name in ("a", "b"):
            folder_id = ROOT
            for _ in range(MAX_DEPTH):
                folder_id = self.run_now(self.home.create_folder(folder_id, name)).id
            for _ in range(15):
                self.world.time += 61
                self.run_now(self.home.create_file(folder_id, name, b"x", **options))
            folders.append(folder_id)
        self.world.time += 86_400
        moving = self.home.move([Item(folders[0], "a")], folders[1], "b", overwrite=True)
        self.run_now(moving).single()
        self.run_now(self.world.check_index())

    def test_purging_a_folder_deletes_its_index(self):
        folder = self.run_now(self.home.create_folder(ROOT, "folder"))
        for number in range(60):
            self.run_now(self.home.create_file(folder.id, f"{number}", b"x"))
        self.run_now(self.home.delete([Item(ROOT, "folder")]))
        self.run_now(self.home.trash.empty())
        self.run_now(self.files.clean_up("ann"))
        self.assertFalse([c for c in self.world.table.columns(ROW) if c.startswith(INDEX_PREFIXES)])
