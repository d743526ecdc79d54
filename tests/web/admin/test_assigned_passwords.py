"""An administrator cannot give somebody a common password."""

import io
import sys

from penncloud.services.identity.passwords import BadPassword
from tests.cli.command_case import CommandCase
from tests.web.api.case import ApiCase

COMMON = "password123"


class CommandTests(CommandCase):
    def give(self, password, *command):
        self.patch(sys, "stdin", io.StringIO(f"{password}\n"))
        self.run_command("user", *command, "ada")

    def test_common_password_is_refused(self):
        self.assertRaises(BadPassword, self.give, "12345678", "add")
        self.give("seven green kettles", "add")
        self.assertRaises(BadPassword, self.give, COMMON, "passwd")
        self.assertRaises(BadPassword, self.give, "Iloveyou", "passwd", "--revoke")
        accounts = self.world.cloud.accounts
        self.assertTrue(self.successResultOf(accounts.verify("ada", "seven green kettles")))

    def test_short_and_default_passwords_are_refused(self):
        for password in ("1234567", "password"):
            self.assertRaises(BadPassword, self.give, password, "add")


class WebTests(ApiCase):
    async def test_console_refuses_it(self):
        browser = self.frontend.browser()
        await browser.log_in("admin")
        answer = await browser.post("/admin/add-user", {"name": "eva", "password": COMMON})
        self.assertIn("most common", answer.text)
        self.assertFalse(await self.cloud.accounts.exists("eva"))

    async def test_api_refuses_it(self):
        refused = await self.admin.refusal("POST", "/users", {"name": "eva", "password": COMMON})
        self.assertEqual(refused, (409, "bad_password"))
        for name in ("ada", "Admin"):
            refused = await self.admin.refusal(
                "PUT", f"/users/{name}/password", {"password": COMMON}
            )
            self.assertEqual(refused, (409, "bad_password"))
