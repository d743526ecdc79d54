"""`--encoding`, and the question about a file that is not Unicode."""

import io
import json
import sys
from pathlib import Path

from penncloud.platform.errors import ConfigurationError
from penncloud.services.moving.plans.systems import BadMigration
from tests.cli.command_case import CommandCase
from tests.services.calendars.case import component, ics

NAME = "Jürgen Möller"
TABLE = f"Name,Email\r\n{NAME},jm@other.test\r\n"


class Terminal(io.StringIO):
    def isatty(self):
        return True


class EncodingTests(CommandCase):
    def setUp(self):
        super().setUp()
        self.patch(sys, "stdin", io.StringIO())
        self.patch(sys, "stderr", io.StringIO())

    def file(self, text, codec):
        (path := Path(self.mktemp())).write_bytes(text.encode(codec))
        return str(path)

    def in_terminal(self, typed):
        self.patch(sys, "stdin", Terminal(typed))
        self.patch(sys, "stderr", Terminal())

    def previewed_name(self, codec, *options):
        words = ("user", "import", self.file(TABLE, codec), "--dry-run", "--json", *options)
        return json.loads(self.run_command(*words))["people"][0]["full_name"]

    def test_a_script_goes_on_and_names_the_encoding(self):
        self.assertEqual(self.previewed_name("cp1252"), NAME)
        self.assertRegex(sys.stderr.getvalue(), f"as Windows-1252: “{NAME}”\n.*--encoding")

    def test_unicode_and_the_option_need_no_question(self):
        self.in_terminal("")
        self.assertEqual(self.previewed_name("utf-16"), NAME)
        self.assertEqual(self.previewed_name("mac-roman", "--encoding=macintosh"), NAME)
        self.assertEqual(sys.stderr.getvalue(), "")

    def test_a_terminal_confirms_or_chooses(self):
        for codec, typed in (("cp1252", "\n"), ("cp850", "n\n99\n2\n"), ("cp850", "no\nibm437\n")):
            self.in_terminal(typed)
            self.assertEqual(self.previewed_name(codec), NAME, typed)
        self.assertRegex(sys.stderr.getvalue(), rf"2 +CP850 \(DOS\) +{NAME}")

    def test_nothing_is_stored_without_an_answer(self):
        self.in_terminal("")
        words = ("import", "contacts", "bob", self.file(TABLE, "cp850"), "--book=New")
        self.assertRaises(ConfigurationError, self.run_command, *words)
        books = self.successResultOf(self.world.cloud.address_books.own("bob"))
        self.assertEqual([each.collection.count for each in books], [0])

    def test_an_import_and_its_check_read_alike(self):
        event = ics(component("DTSTART:20260105T090000Z", f"SUMMARY:{NAME}", uid="")).decode()
        for kind, text in (("contacts", TABLE), ("calendar", event)):
            self.run_command("import", kind, "bob", self.file(text, "cp850"), "--encoding=cp850")
            self.run_command("import", kind, "bob", self.file(text, "utf-8"), "--check")
            words = ("import", kind, "bob", self.file(text, "cp850"), "--check", "--encoding=cp850")
            self.assertIn("Found here: 1", self.run_command(*words))

    def test_the_passwords_of_a_migration_are_neither_guessed_nor_shown(self):
        def create(login, password, *options):
            people = self.file(f"account,login,password\nbob,{login},{password}", "cp1252")
            return self.run_command("move", "create", people, "--imap", "old.test", *options)

        self.assertRaises(BadMigration, create, "bob", "pässword")
        create("bob", "pässword", "--encoding=windows-1252")
        self.assertEqual(sys.stderr.getvalue(), "")

    def test_a_text_file_is_shown_and_saved_in_the_given_encoding(self):
        home = self.world.cloud.files.home("bob")
        self.successResultOf(home.create_file("root", "a.txt", NAME.encode("cp850")))
        self.patch(sys, "stdin", io.TextIOWrapper(io.BytesIO("Köln".encode())))
        words = ("bob", "/a.txt", "--encoding=cp850")
        self.assertEqual(self.run_command("note", "show", *words), NAME)
        self.run_command("note", "save", *words)
        self.assertEqual(self.run_command("note", "show", *words), "Köln")
        self.run_command("note", "show", "bob", "/a.txt")
        self.assertIn("/a.txt is read as", sys.stderr.getvalue())
