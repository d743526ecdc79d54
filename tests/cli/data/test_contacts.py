"""`penncloud import contacts`, and the contacts of the sample cloud."""

import contextlib
import io
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._main import run
from penncloud.cli.demo.samples import add_contacts
from penncloud.services.contacts.finding import all_groups
from tests.harness.memory_connector import MemoryConnector
from tests.services.contacts.cards import card
from tests.services.mail.world import MailWorld


class ImportTests(SynchronousTestCase):
    def setUp(self):
        self.cloud, self.do = MailWorld().cloud, self.successResultOf

    def command(self, *words):
        with contextlib.redirect_stdout(io.StringIO()) as out, contextlib.redirect_stderr(out):
            code = run(["import", "contacts", *map(str, words)], MemoryConnector(self.cloud))
        return code, out.getvalue().splitlines()

    def test_import_into_a_new_address_book_can_be_repeated(self):
        (file := Path(self.mktemp())).write_bytes(card("FN:Kim") + b"BEGIN:VCARD\r\nFN:Cut")
        problem = "Line 5 (Cut) is not imported: the card is cut off: END:VCARD is missing."
        for result in ("1", "0, there already: 1"):
            self.assertEqual(
                self.command("bob", file, "--book", "Work"),
                (1, [problem, f"Imported contacts: {result}, failed: 1"]),
            )
        books = self.do(self.cloud.address_books.own("bob"))
        self.assertEqual([(x.title, x.collection.count) for x in books[1:]], [("Work", 1)])

    def test_a_check_names_what_is_missing_and_creates_nothing(self):
        (file := Path(self.mktemp())).write_bytes(card("FN:Kim"))
        code, lines = self.command("bob", file, "--book", "Work", "--check")
        self.assertEqual((code, lines[0]), (1, f"{file}: Kim is missing"))
        self.assertEqual(len(self.do(self.cloud.address_books.own("bob"))), 1)
        self.command("bob", file)
        self.assertEqual(
            self.command("bob", file, "--book", "Work", "--check"),
            (0, ["Found here: 1.", "Everything has arrived."]),
        )

    def test_sample_contacts_are_in_groups(self):
        self.do(add_contacts(self.cloud, "bob"))
        books = self.do(self.cloud.address_books.own("bob"))
        self.assertEqual(self.do(all_groups(books)), ["Friends", "Partners", "Suppliers"])
