"""Reloading a page that shows a new secret does not repeat its action."""

import html
import re

from pyotp import TOTP

from tests.web.api.case import PASSWORD
from tests.web.api.joining_case import JoiningCase

SECRET = re.compile(r'<code(?: class="secret")?>([^<]{19,})</code>')


class ReloadTests(JoiningCase):
    async def setUp(self):
        await super().setUp()
        self.browser = await self.console()

    async def hidden_fields(self, page, action):
        text = (await self.browser.get(page)).text
        [form] = re.findall(rf'(?s)<form method="post" action="{action}".*?</form>', text)
        found = re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', form)
        return {name: html.unescape(value) for name, value in found}

    async def check(self, page, action, **typed):
        fields = await self.hidden_fields(page, action) | typed
        first = await self.browser.post(action, fields)
        self.assertEqual(first.status, 200)
        self.assertNotIn("Already done", first.text)
        before = self.cells()
        again = await self.browser.post(action, fields)
        self.assertIn("Already done", again.text)
        self.assertEqual(self.cells(), before)
        fresh = await self.browser.post(action, await self.hidden_fields(page, action) | typed)
        self.assertTrue(set(SECRET.findall(fresh.text)) - set(SECRET.findall(first.text)))

    def cells(self):
        return {row: dict(cells) for row, cells in self.frontend.table.rows().items()}

    async def test_recovery_codes(self):
        await self.browser.get("/account")
        await self.browser.post("/account/two-factor/password", {"password": PASSWORD})
        fields = await self.hidden_fields("/account/two-factor/app", "/account/two-factor/app")
        fields["code"] = TOTP(fields["secret"]).at(self.now)
        for expected in ("Recovery codes", "Already done"):
            self.assertIn(
                expected, (await self.browser.post("/account/two-factor/app", fields)).text
            )
        await self.check("/account/two-factor", "/account/two-factor/recovery-codes")

    async def test_app_password(self):
        await self.check("/account?section=devices", "/account/app-passwords", label="Phone")

    async def test_token(self):
        await self.check("/account/tokens", "/account/tokens", scope="files", password=PASSWORD)

    async def test_reset_link(self):
        await self.check("/admin/users/ada?section=access", "/admin/users/ada/reset")

    async def test_invitation(self):
        await self.cloud.settings.change("admin", sign_up="invitation")
        await self.check("/admin/add-user", "/admin/users/invite")

    async def test_a_refused_form_can_be_sent_again(self):
        fields = await self.hidden_fields("/account/tokens", "/account/tokens")
        for _ in range(2):
            answer = await self.browser.post("/account/tokens", fields | {"password": "wrong"})
            self.assertEqual(answer.status, 403)
