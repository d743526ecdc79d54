"""`penncloud app`."""

import json

from penncloud.services.applications.clients import BadApplication
from tests.cli.people.test_accounts import CommandCase


class AppTests(CommandCase):
    def app(self, *arguments):
        return json.loads(self.run_command("app", *arguments, "--json"))

    def test_add_change_and_remove(self):
        added = self.app("add", "Wiki", "--redirect-uri", "https://wiki.test/callback")
        self.assertRegex(self.run_command("app", "list"), f"Wiki +{added['client_id']} +all +- ")
        self.run_command("group", "create", "lab")
        self.run_command("app", "set", "wiki", "--group", "lab")
        self.run_command("app", "set", "wiki", "--guests")
        [listed] = self.app("list")["applications"]
        self.assertEqual((listed["groups"], listed["allows_all_users"]), (["lab"], False))
        self.assertTrue(listed["allows_guests"])
        self.assertNotEqual(self.app("new-secret", "Wiki")["client_secret"], added["client_secret"])
        self.assertRaises(BadApplication, self.run_command, "app", "release", "Wiki", "ada")
        self.run_command("app", "remove", "Wiki")
        self.assertEqual(self.app("list"), {"applications": []})

    def test_spaces_around_pasted_addresses_are_dropped(self):
        self.run_command(
            "app",
            "add",
            "Wiki",
            "--redirect-uri",
            " https://wiki.test/back ",
            "--home-url",
            " https://wiki.test/home\r",
        )
        self.assertIn('"https://wiki.test/back"', self.run_command("app", "list", "--json"))
