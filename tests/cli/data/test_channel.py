"""`penncloud channel`."""

import json

from penncloud.platform.errors import ConfigurationError
from penncloud.services.base.trash import CannotRestore
from penncloud.services.chat.model import CHANNEL_ROWS
from penncloud.services.identity.accounts import NoSuchAccount
from tests.cli.command_case import CommandCase


class ChannelTests(CommandCase):
    def setUp(self):
        super().setUp()
        for name in ("ada", "grace"):
            self.successResultOf(self.world.cloud.accounts.create_without_password(name))

    def channel(self, *words):
        return self.run_command("channel", *words)

    def test_added_members_are_notified(self):
        self.channel("create", "lab", "--members", "ada")
        self.channel("add", "lab", "grace", "ada")
        for name in ("ada", "grace"):
            news = self.successResultOf(self.world.cloud.notifications.news(name))
            titles = [each.title for each in news.notifications]
            self.assertEqual(titles, ["An administrator added you to #lab"])

    def test_a_channel_is_created_changed_and_deleted(self):
        self.assertRaises(NoSuchAccount, self.channel, "create", "open-jobs", "--members", "adda")
        created = self.channel("create", "#Open Jobs", "--private", "--members", "Ada")
        self.assertEqual(created, "Created #open-jobs.\n")
        self.channel("add", "open-jobs", "grace")
        self.channel("set", "open-jobs", "--name=hiring", "--topic=Who?", "--managers", "grace")
        self.channel("remove", "hiring", "ada")
        self.channel("archive", "hiring")
        self.assertRegex(
            self.channel("list"), r"general +public +all.*\nhiring +private,archived +1 +0 +Who"
        )
        self.channel("unarchive", "hiring")
        shown = json.loads(self.channel("show", "hiring", "--json"))
        self.assertEqual((shown["members"], shown["channel"]["archived"]), (["grace"], False))
        self.assertRaises(ConfigurationError, self.channel, "delete", "hiring")
        self.assertIn("managers: grace\n", self.channel("show", "hiring"))
        self.channel("delete", "hiring", "--yes")
        self.assertRegex(self.channel("trash"), f"hiring +{shown['channel']['id']} ")
        self.assertEqual(self.channel("restore", "#Hiring"), "Restored #hiring.\n")
        self.assertEqual(json.loads(self.channel("show", "hiring", "--json")), shown)
        self.assertEqual(json.loads(self.channel("trash", "--json")), {"channels": []})
        self.assertRaises(CannotRestore, self.channel, "restore", "hiring")
        self.channel("delete", "hiring", "--yes")
        self.successResultOf(self.world.cloud.chat.empty_trash(shown["channel"]["id"]))
        self.successResultOf(self.world.cloud.chat.purge(shown["channel"]["id"], is_urgent=True))
        left = self.successResultOf(self.world.table.scan(CHANNEL_ROWS.row(shown["channel"]["id"])))
        self.assertFalse(left.cells)
        self.assertRegex(self.run_command("audit"), r"delete channel +hiring +done")

    def test_a_group_gets_a_channel(self):
        self.run_command("group", "create", "lab")
        self.run_command("group", "add", "lab", "ada")
        self.run_command("group", "set", "lab", "--channel")
        self.assertRegex(self.channel("list"), r"lab +group:lab +1 ")
        self.assertIn("channel: yes", self.run_command("group", "show", "lab"))
