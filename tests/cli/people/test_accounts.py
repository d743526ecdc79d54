from __future__ import annotations

import io
import json
import sys

from twisted.internet.defer import Deferred

from penncloud.cli._main import parser
from penncloud.deploy.data_directory.configuration import write_configuration
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import Options, plan_topology
from penncloud.platform.errors import ConfigurationError
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.identity.logins.api_tokens import TokenRefused
from tests.cli.command_case import CommandCase


class ProfileTests(CommandCase):
    def test_profile_is_changed_and_shown(self) -> None:
        self.successResultOf(self.world.cloud.accounts.create_without_password("ada"))
        self.run_command(
            "user",
            "profile",
            "Ada",
            "--full-name=Ada King",
            "--time-zone=london",
            "--language=German",
        )
        shown = self.run_command("user", "profile", "ada")
        self.assertEqual(
            shown,
            "full name: Ada King\ntime zone: Europe/London\nphoto: none\nlanguage: de\n",
        )
        self.assertEqual(
            json.loads(
                self.run_command(
                    "user",
                    "profile",
                    "ada",
                    "--time-zone=",
                    "--region=de_CH",
                    "--pronouns= she ",
                    "--json",
                )
            ),
            {
                "name": "ada",
                "full_name": "Ada King",
                "time_zone": "",
                "language": "de",
                "region": "de-CH",
                "pronouns": "she",
                "has_photo": False,
            },
        )
        with self.assertRaises(ConfigurationError):
            self.run_command("user", "profile", "ada", "--photo=missing.jpg")


class LinkTests(CommandCase):
    def test_address_of_a_local_cluster(self) -> None:
        """Links for users begin with the address of the load balancer, unless there is another one."""
        layout = Layout.at(self.mktemp())
        layout.create()
        write_configuration(layout, plan_topology(Options(), None, lambda *_: True), ())
        data = f"--data={layout.root}"
        link = self.run_command("user", "invite", data)
        self.assertTrue(link.startswith("http://localhost:8080/signup?invitation="), link)
        link = self.run_command("user", "invite", data, "--url=https://example.org")
        self.assertTrue(link.startswith("https://example.org/signup?invitation="), link)

    def test_address_of_another_cluster_is_required(self) -> None:
        parsed = parser("user").parse_args(["user", "invite", "--coordinators=a:1"])
        self.assertRaises(ConfigurationError, parsed.run, parsed)


class ListTests(CommandCase):
    def setUp(self):
        super().setUp()
        self.patch(sys, "stdin", io.StringIO("correct horse\n"))
        self.run_command("user", "add", "ada")

    def listed(self, command):
        return json.loads(self.run_command(*command.split(), "--json"))

    def test_json(self):
        for command in ("group create board", "alias set info ada --coordinators a:1"):
            self.run_command(*command.split())
        self.assertEqual(self.listed("user quota ada --set 2")["quota_bytes"], 2 * 10**9)
        ada = self.listed("user list")["users"][0]
        self.assertEqual(
            (ada["name"], ada["enabled"], ada["quota_bytes"]), ("ada", True, 2 * 10**9)
        )
        group = {"name": "board", "description": "", "members": []}
        [listed] = self.listed("group list")["groups"]
        self.assertEqual({key: listed[key] for key in group}, group)
        alias = {"address": "info", "targets": ["ada"]}
        self.assertEqual(self.listed("alias list"), {"aliases": [alias]})
        self.run_command("user", "delete", "ada", "--yes")
        (deletion,) = self.listed("user deletions")["deletions"]
        self.assertEqual((deletion["name"], deletion["stage"]), ("ada", "deleted"))

    def test_tokens(self):
        token = self.run_command("token", "create", "Ada", "--scope=Mail, files", "--days=1")
        self.assertRegex(token, r"^penncloud_ada_\w+\n$")
        (listed,) = self.listed("token list ada")["tokens"]
        self.assertEqual(listed["scopes"], ["files", "mail"])
        line = f"{listed['id']} +files,mail +{listed['expires']} +never"
        self.assertRegex(self.run_command("token", "list", "ada"), line)
        self.run_command("token", "revoke", "ada", listed["id"])
        self.assertEqual(self.listed("token list ada"), {"tokens": []})
        for option in ("--scope=admin", "--scope=nothing", "--days=0"):
            with self.assertRaises(TokenRefused):
                self.run_command("token", "create", "ada", "--scope=mail", option)


class AuditLogTests(CommandCase):
    def test_changes_are_recorded(self) -> None:
        """The audit log has all changes of accounts, groups and aliases, but no commands that only read."""
        for command in (
            "user add ada",
            "user list",
            "user disable ada",
            "user admin ada",
            "group create board",
            "group add board ada",
            "group list",
            "alias set info board --coordinators a:1",
            "alias remove info",
            "group remove board ada",
            "group delete board --yes",
        ):
            self.patch(sys, "stdin", io.StringIO("correct horse\n"))
            self.run_command(*command.split())
            self.world.clock.advance(1)
        log = AuditLog(self.world.table, self.world.environment)
        entries = self.successResultOf(Deferred.fromCoroutine(log.page())).entries
        self.assertEqual(
            [f"{entry.action}: {entry.target}" for entry in reversed(entries)],
            [
                "create account: ada",
                "disable account: ada",
                "grant administrator rights: ada",
                "create group: board",
                "add ada to group: board",
                "save alias: info",
                "delete alias: info",
                "remove ada from group: board",
                "delete group: board",
            ],
        )


class GroupSettingsTests(CommandCase):
    def test_set_changes_only_what_is_named(self):
        self.patch(sys, "stdin", io.StringIO("correct horse\n"))
        for command in (
            "user add ada",
            "group create lab",
            "group add lab ada",
            "group set Lab --folder --mailbox --managers Ada --readers ada --quota 1,5",
            "group set lab --no-mailbox --members-only --readers --description Lab",
        ):
            self.run_command(*command.split())
        self.assertEqual(
            self.run_command("group", "show", "lab"),
            "description: Lab\nmembers: ada\nreaders: -\nmanagers: ada\noutside: -\nfolder: yes\n"
            "mailbox: no\nchannel: no\ncalendar: no\naddress-book: no\nmembers-only: yes\n"
            "list: no\nquota: 1.5 GB\nused: 0 B\n",
        )
        self.assertRaises(ConfigurationError, self.run_command, "group", "set", "lab")
