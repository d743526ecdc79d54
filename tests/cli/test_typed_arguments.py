"""Arguments of commands as people type and paste them."""

import contextlib
import io
import sys
from pathlib import Path

from penncloud.cli._main import run
from tests.cli.command_case import CommandCase


class TypedArgumentsTests(CommandCase):
    def setUp(self):
        super().setUp()
        self.config = Path(self.mktemp())
        self.config.write_text(
            '[cluster]\ndomain = "a.test"\nother_domains = ["b.test"]', "utf-8-sig"
        )
        for name in ("Ada@A.test", "grace", " linus "):
            self.patch(sys, "stdin", io.StringIO("correct horse\n"))
            self.command("user", "add", name)

    def command(self, *words):
        return self.run_command(*words, f"--config={self.config}")

    def problem(self, *words):
        with contextlib.redirect_stderr(io.StringIO()) as output:
            self.assertNotEqual(run(words, self.connector), 0)
        return output.getvalue()

    def test_quota_with_a_unit_for_an_address(self):
        self.command("user", "quota", "ada@b.test", "--set", "500 MB")
        self.assertIn("quota: 0.5\n", self.command("user", "quota", "ada"))

    def test_groups_and_aliases_take_lists_of_addresses(self):
        self.command("group", "create", "Board@a.test")
        self.command("group", "add", "Board", "Ada,", "grace@a.test;", "Linus T <linus@b.test>")
        self.command("group", "remove", "board@a.test", "Grace@b.test")
        self.assertRegex(self.command("group", "list"), r"board +ada linus\n")
        self.command("alias", "set", " Info@a.test", "ada@a.test, Board; grace")
        self.assertRegex(self.command("alias", "list"), r"info@a.test +ada board grace\n")

    def test_an_address_in_another_domain_is_not_a_user(self):
        self.command("group", "create", "board")
        adding = "group add --url https://cloud.example board grace"  # Guests are turned off.
        for command in "user disable", adding, "group remove board":
            problem = self.problem(*command.split(), "ada@c.test", f"--config={self.config}")
            self.assertIn("ada@c.test", problem)
        self.assertNotIn("disabled", self.command("user", "list"))
        self.assertNotIn("grace", self.command("group", "list"))
        self.command("alias", "set", "x", "ada@c.test")
        self.assertRegex(self.command("alias", "list"), r"x +ada@c.test\n")

    def test_an_address_needs_the_domains(self):
        problem = self.problem("user", "admin", "ada@a.test", "--coordinators=127.0.0.1:1")
        self.assertIn("do not know the domains", problem)

    def test_pasted_characters_are_named(self):
        self.assertIn("long dash", self.problem("user", "list", "\u2013config", "x"))
        self.assertIn("non-breaking space", self.problem("user\xa0list"))
        self.assertIn("curly quote", self.problem("user", "list", "--data", "“/srv/cloud”"))
