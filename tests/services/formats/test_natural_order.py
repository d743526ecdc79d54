"""The order of names in lists, also across the pages of large folders."""

import random

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.files.home import sorting
from penncloud.services.files.home.sorting import list_sorted
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.formats.natural_order import natural_key
from tests.services.files.case import FilesCase


class NaturalKeyTests(SynchronousTestCase):
    def test_names_are_in_the_order_that_people_expect(self):
        for names in (
            [
                "run.txt",
                "run (2).txt",
                "run (10).txt",
                "run1.txt",
                "Run2.txt",
                "run10.txt",
                "runner",
            ],
            ["_draft", "0", "007", "7", "8", "10", "1" + "0" * 200, "a"],
            ["v1.2", "v1.9", "v1.10", "v1.10.1", "v2"],
            ["Apfel", "Äpfel", "apple", "eta", "Étude", "Eva", "Łódź", "London", "Øre", "Zug"],
            ["Strasse", "Straße 2", "Strasse 10"],
            ["ёж", "жук", "икра", "йод"],
            ["第2章", "第\uff19章", "第10章"],
        ):
            self.assertEqual(
                sorted(random.Random(1).sample(names, len(names)), key=natural_key), names
            )


class LargeFolderTests(FilesCase):
    """Before the index is complete."""

    def setUp(self):
        super().setUp()
        self.patch(sorting, "_BLOCK_ENTRIES", 10)
        self.all = [f"run{number}.txt" for number in range(1, 121)]
        for name in random.Random(1).sample(self.all, len(self.all)):
            self.run_now(self.world.upload(ROOT, name, b""))

    def page(self, cursor=None, limit=7, **options):
        listing = self.run_now(
            list_sorted(self.home, ROOT, "name", cursor=cursor, limit=limit, **options)
        )
        return [entry.name for entry in listing.entries], listing.cursor

    def pages(self, cursor=None, **options):
        names, cursor = self.page(cursor, **options)
        return names + (self.pages(cursor, **options) if cursor else [])

    def test_the_order_continues_across_pages(self):
        for limit in (2, 3, 7, 120, 200):
            self.assertEqual(self.pages(limit=limit), self.all)
            self.assertEqual(self.pages(limit=limit, descending=True), self.all[::-1])

    def test_a_file_that_is_added_meanwhile_is_in_its_place(self):
        _, cursor = self.page()
        self.run_now(self.world.upload(ROOT, "run0050b.txt", b""))
        self.assertEqual(self.pages(cursor), [*self.all[7:50], "run0050b.txt", *self.all[50:]])
