"""`penncloud user revoke`, and the same by `user passwd`."""

import io
import json
import sys

from penncloud.services.identity.accounts import NoSuchAccount
from tests.cli.command_case import CommandCase


class RevokeTests(CommandCase):
    def setUp(self):
        super().setUp()
        self.successResultOf(self.world.cloud.accounts.create_without_password("ada"))
        self.run_command("user", "app-password", "ada")

    def test_says_what_has_ended_and_what_is_left_to_do(self):
        self.assertEqual(
            self.run_command("user", "revoke", "Ada"),
            "Ended: app passwords (1).\nada has no password, and needs a link to choose one.\n",
        )
        self.assertEqual(
            json.loads(self.run_command("user", "revoke", "ada", "--json"))["ended"], {}
        )
        self.assertRaises(NoSuchAccount, self.run_command, "user", "revoke", "nobody")

    def test_passwd_always_revokes(self):
        for options in ([], ["--revoke"]):
            self.patch(sys, "stdin", io.TextIOWrapper(io.BytesIO(b"battery staple\n")))
            output = self.run_command("user", "passwd", "ada", *options)
            self.assertEqual(output, "Ended: app passwords (1).\n")
            self.run_command("user", "app-password", "ada")
