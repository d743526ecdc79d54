"""Search for files by name, and folders sorted by size and time."""

from __future__ import annotations

import contextlib
from random import Random
from unicodedata import normalize

import zstandard
from attrs import evolve

from penncloud.services.files.history.recent import trim_logs
from penncloud.services.files.home.searches import search_names
from penncloud.services.files.home.sorting import list_sorted
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.search import name_search
from penncloud.services.files.search.name_search import NameSearch
from penncloud.services.files.service import Files
from penncloud.services.files.tree.cells import NODES
from penncloud.services.files.tree.changes import KEPT_RECORDS
from penncloud.services.files.tree.entries import ROOT, FilesError, Item, NoSuchEntry
from penncloud.services.files.tree.index import Order
from tests.harness.clouds import cloud_on
from tests.harness.costs import count_reads
from tests.harness.memory_disk import has_marker
from tests.harness.memory_table import SCANS, WRITES
from tests.services.files.case import ROW, FilesCase


class SearchTests(FilesCase):
    def setUp(self) -> None:
        super().setUp()
        self.photos = self.run_now(self.home.create_folder(ROOT, "Photos")).id
        self.turin = self.run_now(self.home.create_folder(self.photos, "Turin")).id

    def search(self, query: str, limit: int = 100) -> list[str]:
        """Return the paths of the results."""
        found = self.run_now(search_names(self.home, query, limit))
        return ["/".join((*folder.names, entry.name)) for folder, entry in found]

    def upload(self, folder: str, *names: str) -> None:
        for name in names:
            self.run_now(self.world.upload(folder, name, b"x"))

    def test_finds_names_with_all_words(self) -> None:
        """Case, accents and the order of the words do not matter."""
        self.upload(self.turin, "Café Torino 2026.jpg", "cafe.txt", "Torino.txt")
        for query in ("cafe torino", "TORINO CAFÉ", "  2026 caf ", "Torino/Café"):
            self.assertEqual(self.search(query), ["Photos/Turin/Café Torino 2026.jpg"], query)
        self.assertEqual(self.search("tur"), ["Photos/Turin"])
        for query in ("", " ", "none", "cafe none", "d/", "\n", "f"):
            self.assertEqual([path for path in self.search(query) if "Turin/" not in path], [])

    def test_names_are_folded_like_mail(self) -> None:
        names = (
            "Łódź.jpg",
            "Søren Kierkegaard.pdf",
            "ΟΔΌΣ.txt",
            "\u304b\u3099き.txt",
            "かき.txt",
            "🎉.png",
        )
        self.upload(ROOT, *names)
        for query, expected in {
            "lodz": ["Łódź.jpg"],
            "soren": ["Søren Kierkegaard.pdf"],
            "οδος": ["ΟΔΌΣ.txt"],
            "か": ["かき.txt"],
            "が": ["がき.txt"],
            "🎉": ["🎉.png"],
            "“soren kier”": ["Søren Kierkegaard.pdf"],
            '"kier soren"': [],
            "s o r e n k i g a d x": [],
        }.items():
            self.assertEqual(
                [normalize("NFC", each) for each in self.search(query)], expected, query
            )

    def save_all_names(self) -> None:
        trees, names = (
            self.world.files.trees,
            NameSearch(self.world.environment.run_in_thread, saved_bytes=0),
        )
        self.home = Files(Trees(trees.storage, evolve(trees.memory, names=names))).home("ann")

    def test_cleanup_saves_the_names_for_the_first_search(self) -> None:
        self.patch(name_search, "_SAMPLE", NODES)
        self.patch(name_search, "MAX_VALUE_BYTES", 40)
        reads, costs = count_reads(self.world.table, ROW), []
        for numbers in (range(60), range(60, 120)):
            self.fill(self.turin, numbers)
            self.run_now(self.world.files.clean_up("ann"))
            self.upload(self.turin, name := f"new{numbers.stop}")
            writes = self.world.table.record(WRITES)
            self.run_now(self.world.files.clean_up("ann"))
            self.assertNotIn(b"file-names/ann", [each.row for each in writes])
            self.home = cloud_on(self.world.table, self.world.environment).files.home("ann")
            reads.clear()
            self.assertEqual(self.search(name), [f"Photos/Turin/{name}"])
            costs.append(dict(reads))
        self.assertEqual(*costs)

    def test_purge_removes_a_name_that_has_left_without_a_record(self) -> None:
        self.patch(name_search, "_UNSAVED_FILES", 0)
        self.save_all_names()
        self.upload(ROOT, "secret")
        self.upload(self.turin, "secret")
        self.fill(self.turin, range(60))
        self.run_now(self.home.move([Item(self.turin, "secret")], ROOT, overwrite=True))
        self.run_now(self.home.delete([Item(ROOT, "secret")]))
        names = self.world.files.trees.memory.names
        for step, is_left in ((names.keep_up, True), (names.purge, False)):
            self.run_now(step(self.home.own))
            _, copy = self.world.table.rows()[b"file-names/ann"].values()[0]
            self.assertEqual(has_marker(zstandard.decompress(copy), b"secret"), is_left)

    def test_rearranged_folders_give_the_results_of_a_new_server(self) -> None:
        chance, home, ids, trash_ids = Random(1), self.home, [ROOT, self.photos, self.turin], []

        async def change(name: str) -> None:
            _, entry = await home.own.find_id(chance.choice(ids[1:]))
            item, target = Item(entry.folder, entry.name), chance.choice(ids)
            match chance.choice("ffffummrd"):
                case "f":
                    ids.append((await home.create_folder(target, name)).id)
                case "u":
                    await self.world.upload(target, name, b"x")
                case "m":
                    await home.move([item], target)
                case "r":
                    await home.rename(item, name)
                case "d":
                    trash_ids.extend((await home.delete([item])).trash_ids)

        async def compare() -> None:
            threads = self.world.environment.run_in_thread
            kept = NameSearch(threads)
            for step in range(100):
                with contextlib.suppress(FilesError):
                    await (home.restore(trash_ids.pop()) if trash_ids else change(f"n{step}"))
                if step % 3:
                    arguments = home.own, chance.choice((ROOT, chance.choice(ids))), "n", 200
                    expected = await NameSearch(threads).search(*arguments)
                    self.assertEqual(await kept.search(*arguments), expected, step)

        self.run_now(compare())

    def test_best_results_first(self) -> None:
        """Names that start with the word come first, and then those near the root."""
        self.upload(self.turin, "old plan.txt", "plan b.txt")
        self.upload(ROOT, "my plan.txt")
        self.assertEqual(
            self.search("plan"),
            ["Photos/Turin/plan b.txt", "my plan.txt", "Photos/Turin/old plan.txt"],
        )
        self.assertEqual(self.search("plan", 1), ["Photos/Turin/plan b.txt"])

    def test_sees_every_change(self) -> None:
        """A search after a change has the new names and folders."""
        self.upload(self.turin, "a.txt")
        self.assertEqual(self.search("a.txt"), ["Photos/Turin/a.txt"])
        self.run_now(self.home.rename(Item(self.photos, "Turin"), "Milan"))
        self.assertEqual(self.search("a.txt"), ["Photos/Milan/a.txt"])
        archive = self.run_now(self.home.create_folder(ROOT, "Archive")).id
        self.run_now(self.home.move([Item(self.photos, "Milan")], archive))
        self.assertEqual(self.search("a.txt"), ["Archive/Milan/a.txt"])
        self.upload(self.turin, "aa.txt")
        self.assertEqual(self.search("a.txt"), ["Archive/Milan/a.txt", "Archive/Milan/aa.txt"])
        deleted = self.run_now(self.home.delete([Item(ROOT, "Archive")]))
        self.assertEqual(self.search("a.txt"), [])
        self.run_now(self.home.restore(deleted.trash_ids[0]))
        self.assertEqual(self.search("aa"), ["Archive/Milan/aa.txt"])

    def fill(self, folder: str, numbers: range) -> None:
        """Make a folder large, and let the server read its names."""
        self.upload(folder, *(f"a{number}" for number in numbers))
        self.search("a", 1)

    def test_upload_to_a_large_folder_costs_the_same_at_any_size(self) -> None:
        reads, costs = count_reads(self.world.table, ROW), []
        for numbers in (range(60), range(60, 300)):
            self.fill(ROOT, numbers)
            self.upload(ROOT, name := f"new{numbers.stop}")
            reads.clear()
            self.assertEqual(self.search(name), [name])
            costs.append(dict(reads))
        self.assertEqual(*costs)

    def test_changes_of_large_folders_give_the_results_of_a_new_server(self) -> None:
        self.run_now(self.compare_after_random_changes())

    async def compare_after_random_changes(self) -> None:
        self.save_all_names()
        chance, home, trash_ids = Random(3), self.home, []
        folders, names = (ROOT, self.turin), ("a", "A", "a.b", "a1", "ä", "Äa", "a b", "za", "0a")
        for folder in folders:
            self.fill(folder, range(70))
        for step in range(150):
            item, name = Item(chance.choice(folders), chance.choice(names)), chance.choice(names)
            with contextlib.suppress(FilesError):
                match chance.choice("uuufrmmdt"):
                    case "u":
                        await self.world.upload(item.folder, name, b"x")
                    case "f":
                        await home.create_folder(item.folder, f"a folder {step}")
                    case "r":
                        await home.rename(item, name)
                    case "m":  # Replacing a file leaves no record of the old place.
                        await home.move([item], chance.choice(folders), overwrite=True)
                    case "d":
                        trash_ids += (await home.delete([item])).trash_ids
                    case "t" if trash_ids:
                        await home.restore(trash_ids.pop())
            limit = chance.choice((1, 20, 200))
            found = self.run_now(search_names(home, name, limit))
            if step % 2:
                self.world.table.rows().pop(b"file-names/ann", None)
            other = cloud_on(self.world.table, self.world.environment).files.home("ann")
            self.assertEqual(found, self.run_now(search_names(other, name, limit)), step)

    def test_file_that_has_left_without_a_record_takes_no_place_in_the_results(self) -> None:
        self.upload(self.turin, "a0")
        self.fill(ROOT, range(60))
        self.run_now(self.home.move([Item(ROOT, "a0")], self.turin, overwrite=True))
        self.assertEqual(self.search("a", 1), ["a1"])

    def test_large_folder_has_new_files_without_records(self) -> None:
        files = self.world.files
        for name in ("ann", "bob"):
            self.run_now(self.world.cloud.accounts.create(name, "correct horse"))
        self.fill(ROOT, range(60))
        file = self.run_now(files.home("bob").create_file(ROOT, "shared", b"x"))
        self.run_now(files.shares("bob").share(file, "ann", can_edit=False))
        self.assertEqual(self.search("shared"), ["shared"])
        self.upload(ROOT, "trimmed")
        self.upload(self.turin, *map(str, range(KEPT_RECORDS)))
        self.run_now(trim_logs(files.as_owner("ann"), []))
        self.assertEqual(self.search("trimmed"), ["trimmed"])

    def test_reads_only_what_has_changed(self) -> None:
        """After the first search, names of unchanged folders are not read again, also by another server."""
        self.save_all_names()
        self.upload(self.turin, "a.txt")
        self.search("a")
        self.upload(self.photos, "b.txt")
        self.home = cloud_on(self.world.table, self.world.environment).files.home("ann")
        scans: list[bytes] = []
        self.world.table.before(SCANS, lambda scan: scans.append(scan.col))
        self.assertEqual(self.search("b.txt"), ["Photos/b.txt"])
        self.assertNotIn(f"e/{self.turin}/".encode(), scans)
        self.assertNotIn(b"e/", scans)
        self.assertIn(f"e/{self.photos}/".encode(), scans)
        self.assertEqual(self.search("a.txt"), ["Photos/Turin/a.txt"])

    def test_damaged_copy_is_ignored(self) -> None:
        """The names are read again."""
        self.save_all_names()
        self.upload(self.turin, "a.txt")
        self.search("a")
        row = b"file-names/ann"
        [part, _] = self.world.table.columns(row)
        self.run_now(self.world.table.put(row, part, b"x"))
        self.home = cloud_on(self.world.table, self.world.environment).files.home("ann")
        self.assertEqual(self.search("a.txt"), ["Photos/Turin/a.txt"])


class SortingTests(FilesCase):
    def sorted(self, order: Order, *, descending: bool = False, limit: int = 2) -> list[str]:
        """Return the names in the root, read in pages."""
        names: list[str] = []
        cursor: str | None = None
        while True:
            page = self.run_now(
                list_sorted(
                    self.home, ROOT, order, descending=descending, cursor=cursor, limit=limit
                )
            )
            names += [entry.name for entry in page.entries]
            cursor = page.cursor
            if cursor is None:
                return names

    def test_orders(self) -> None:
        """Folders come first in every order. Equal ones are in alphabetical order."""
        for name, size in (("b", 3), ("a", 1), ("ab", 2), ("C", 2), ("big", 40)):
            self.world.time += 1
            self.run_now(self.world.upload(ROOT, name, b"x" * size))
        for name in ("empty", "full"):
            folder = self.run_now(self.home.create_folder(ROOT, name))
        self.run_now(self.world.upload(folder.id, "file", b"x"))
        self.assertEqual(self.sorted("name"), ["empty", "full", "a", "ab", "b", "big", "C"])
        self.assertEqual(
            self.sorted("name", descending=True), ["full", "empty", "C", "big", "b", "ab", "a"]
        )
        self.assertEqual(self.sorted("size"), ["empty", "full", "a", "ab", "C", "b", "big"])
        self.assertEqual(
            self.sorted("size", descending=True), ["full", "empty", "big", "b", "ab", "C", "a"]
        )
        self.assertEqual(
            self.sorted("modified", descending=True),
            ["empty", "full", "big", "C", "ab", "a", "b"],
        )

    def test_invalid_cursor(self) -> None:
        for cursor in ("é", "x", "AAAA"):
            self.fails(list_sorted(self.home, ROOT, "size", cursor=cursor), NoSuchEntry)

    def test_row_is_not_changed_by_searches(self) -> None:
        self.run_now(self.world.upload(ROOT, "a", b""))
        columns = self.world.table.columns(ROW)
        self.run_now(search_names(self.home, "a", 10))
        self.assertEqual(self.world.table.columns(ROW), columns)
