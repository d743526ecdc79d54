"""`penncloud app`."""

import contextlib
import io
import json

from penncloud.deploy.data_directory.layout import Layout
from penncloud.services.applications.settings import BadApplication
from tests.cli.command_case import CommandCase
from tests.cli.running.stolen_case import StolenCase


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
        self.assertTrue(listed["uses_directory_address"])
        self.run_command("app", "set", "wiki", "--email-claim", "cloud")
        self.assertIn("email claim: cloud", self.run_command("app", "show", "wiki"))
        self.assertNotEqual(self.app("new-secret", "Wiki")["client_secret"], added["client_secret"])
        self.assertRaises(BadApplication, self.run_command, "app", "release", "Wiki", "ada")
        self.run_command("app", "remove", "Wiki")
        self.assertEqual(self.app("list"), {"applications": []})

    def test_a_public_client_has_no_secret_and_shows_who_can_get_in(self):
        self.run_command("group", "create", "lab")
        self.run_command("settings", "--sign-up", "open", "--guests", "users")
        options = ("--public", "--redirect-uri", "org.example.app:/a", "--group", "lab", "--guests")
        with contextlib.redirect_stderr(io.StringIO()) as warnings:
            added = self.app("add", "Wiki", *options)
            self.assertIn("Anybody, by signing up", self.run_command("app", "show", "Wiki"))
        self.assertIn("add their own address as a guest", warnings.getvalue())
        self.assertIsNone(added["client_secret"])
        self.assertTrue(added["admission"]["is_open_to_anybody"])
        self.assertEqual(self.app("list")["applications"], [self.app("show", "Wiki")])
        self.assertNotIn("Anybody", self.run_command("app", "set", "Wiki", "--no-guests"))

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

    def test_adding_and_opening_warn_unless_the_sign_up_is_closed(self):
        def warning(*arguments):
            with contextlib.redirect_stderr(io.StringIO()) as output:
                self.run_command("app", *arguments)
            return output.getvalue()

        self.assertIn("anybody", warning("add", "Wiki", "--redirect-uri", "https://wiki.test/"))
        self.run_command("settings", "--sign-up", "open")
        self.assertIn("anybody can sign up", warning("set", "Wiki", "--all-users"))
        self.run_command("settings", "--sign-up", "closed")
        self.assertEqual(warning("set", "Wiki", "--all-users"), "")

    def test_admitting_everybody_at_the_provider_is_a_choice(self):
        def is_chosen():
            return json.loads(self.run_command("app", "show", "Wiki", "--json"))[
                "allows_provider_users"
            ]

        self.run_command("app", "add", "Wiki", "--redirect-uri", "https://wiki.test/")
        self.assertFalse(is_chosen())
        self.run_command("app", "set", "Wiki", "--provider-users")
        self.run_command("app", "set", "Wiki", "--all-users")
        self.assertTrue(is_chosen())
        self.run_command("app", "set", "Wiki", "--no-provider-users")
        self.assertFalse(is_chosen())


class DoctorTests(StolenCase):
    def test_sign_up_that_only_the_configuration_opens_is_reported(self):
        with contextlib.redirect_stderr(io.StringIO()):
            self.penncloud("app", "add", "Wiki", "--redirect-uri", "https://wiki.test/")
        data = self.mktemp()
        path = Layout.at(data).first_configuration("http")
        path.parent.mkdir(parents=True)
        for keys, is_open in (("", True), ('sign_up = "closed"', False)):
            path.write_text(f"[http]\n{keys}\n")
            report = self.penncloud("doctor", "--data", data)
            self.assertEqual("and then log in to Wiki" in report, is_open)
