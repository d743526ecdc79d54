"""Pages, the API and commands have the same defaults for actions on users, tokens and imports."""

import contextlib
import io
import re
import sys
from pathlib import Path

from penncloud.platform.errors import PennCloudError
from penncloud.services.identity.logins.api_tokens import DEFAULT_DAYS
from tests.harness.memory_connector import MemoryConnector
from tests.web.api.case import DAY_S, PASSWORD, ApiCase

GUEST_ROW = "username,email,role\n{0},{0}@example.net,Guest\n"


class DefaultsTests(ApiCase):
    async def create_accounts(self):
        await super().create_accounts()
        self.console = self.frontend.browser()
        await self.console.log_in("admin")

    async def command(self, *words):
        connector = MemoryConnector(self.cloud, finish=lambda coroutine: coroutine)
        with contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO()):
            self.assertEqual(await connector.call(*words), 0)

    async def lifetimes(self, name):
        tokens = await self.cloud.api_tokens.all(name)
        return {x.label: x.expires and (x.expires - x.created).days for x in tokens}

    async def test_token_expires(self):
        page = (await self.console.get("/account/tokens")).text
        self.assertIn(f'<option value="{DEFAULT_DAYS}" selected>', page)
        fields = {"label": "page", "scope": "mail", "password": PASSWORD}
        await self.console.post("/account/tokens", fields)
        await self.admin.call("POST", "/tokens", {"label": "api", "scopes": ["mail"]})
        await self.command("token", "create", "admin", "--scope=mail", "--label=command")
        expected = dict.fromkeys(("page", "api", "command"), 90)
        self.assertEqual(await self.lifetimes("admin"), {"test": None, **expected})

    async def test_token_without_an_end_must_be_asked_for(self):
        fields = {"label": "page", "scope": "mail", "password": PASSWORD, "days": "0"}
        await self.console.post("/account/tokens", fields)
        body = {"label": "api", "scopes": ["mail"], "expires_in_days": None}
        await self.admin.call("POST", "/tokens", body)
        await self.command("token", "create", "admin", "--scope=mail", "--days=never")
        self.assertEqual(list((await self.lifetimes("admin")).values()), [None] * 4)

    async def test_token_without_an_end_expires_when_it_is_forgotten(self):
        used, forgotten = [await self.with_token("ada", "account") for _ in range(2)]
        for _ in range(2):
            self.now += 201 * DAY_S
            await used.call("GET", "/account")
        self.assertEqual((await forgotten.send("GET", "/account")).status, 401)
        ends = [each.expires for each in await self.cloud.api_tokens.all("ada")]
        self.assertEqual([bool(each) for each in ends], [False, True])

    async def test_import_skips_guests(self):
        page = (await self.console.get("/admin/import")).text
        self.assertEqual(re.findall('<option value="(?:keep|on)" selected', page), [])
        await self.admin.call("POST", "/user-imports", {"text": GUEST_ROW.format("api")})
        path = Path(self.mktemp())
        path.write_text(GUEST_ROW.format("command"))
        command = "user", "import", str(path), "--no-mail", "--url=https://cloud.test"
        await self.command(*command)
        self.assertEqual([x async for x in self.cloud.accounts.names()], ["ada", "admin", "grace"])
        await self.command(*command, "--admit-guests")
        self.assertTrue(await self.cloud.accounts.exists("command"))

    async def test_mail_of_a_disabled_user_is_kept(self):
        for disable in (
            lambda: self.console.post("/admin/users/ada/disable"),
            lambda: self.admin.call("PATCH", "/users/ada", {"enabled": False}),
            lambda: self.command("user", "disable", "ada"),
        ):
            await disable()
            self.assertEqual((await self.admin.call("GET", "/users/ada"))["mail"], "keep")
            await self.cloud.accounts.set_enabled("ada", True)

    async def test_disabling_again_keeps_the_choice(self):
        await self.command("user", "disable", "ada", "--mail=refuse")
        await self.command("user", "disable", "ada")
        self.assertEqual((await self.cloud.accounts.get("ada")).mail, "refuse")

    async def test_each_way_to_recover_an_account_revokes_access(self):
        self.patch(sys, "stdin", io.StringIO("battery staple\n"))
        for recover in (
            lambda: self.console.post("/admin/users/ada/reset"),
            lambda: self.admin.call("POST", "/users/ada/reset-link"),
            lambda: self.command("user", "reset", "ada", "--url=https://cloud.test"),
            lambda: self.admin.call("PUT", "/users/ada/password", {"password": PASSWORD}),
            lambda: self.command("user", "passwd", "ada"),
        ):
            await self.cloud.user_admin.create_app_password("admin", "ada", "thief")
            await self.cloud.accounts.set_recovery_address("ada", "eve@example.net")
            await recover()
            self.assertEqual(await self.cloud.authenticator.app_passwords.all("ada"), [])
            self.assertEqual((await self.cloud.accounts.get("ada")).recovery_address, "")

    async def test_no_invitation_link_while_sign_up_is_closed(self):
        await self.cloud.settings.change("admin", sign_up="closed")
        with self.assertRaises(PennCloudError):
            await self.command("user", "invite", "--url=https://cloud.test")
        self.assertEqual((await self.console.post("/admin/users/invite")).status, 409)
        self.assertEqual(await self.cloud.invitations.all(), [])
