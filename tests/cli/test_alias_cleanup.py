"""A script can delete a group and its aliases in either order."""

from penncloud.services.mail.addresses.aliases import BadAlias
from tests.cli.command_case import CommandCase


class AliasCleanupTests(CommandCase):
    def test_alias_that_ended_with_its_group_can_be_removed_once(self):
        self.successResultOf(self.world.cloud.accounts.create_without_password("ada"))
        for line in (
            "group create lab",
            "group add lab ada",
            "alias set info lab",
            "group delete lab --yes",
        ):
            self.run_command(*line.split(), "--coordinators=127.0.0.1:1")
        self.assertNotIn("info", self.run_command("alias", "list"))
        self.run_command("alias", "remove", "info")
        self.assertRaises(BadAlias, self.run_command, "alias", "remove", "info")
