from __future__ import annotations

import re
from urllib.parse import urlsplit

from penncloud.services.base.rights import SYSTEM
from penncloud.services.joining.feature import JoiningFeature
from tests.web.core.case import FrontendCase
from tests.web.frontend import Answer, Browser


class RecoveryTests(FrontendCase):
    async def sign_up(self, name: str) -> Browser:
        browser = self.frontend.browser()
        await browser.sign_up(name)
        return browser

    async def set_address(self, browser: Browser, address: str, password: str) -> Answer:
        await browser.get("/account")
        fields = {"address": address, "password": password}
        return await browser.post("/account/recovery", fields)

    async def ask(self, name: str) -> Answer:
        browser = self.frontend.browser()
        await browser.get("/forgot")
        return await browser.post("/forgot", {"name": name})

    async def test_link_by_mail(self) -> None:
        """The user gets a link, with which they can choose a new password once."""
        anna, berta = await self.sign_up("anna"), await self.sign_up("berta")
        answer = await self.set_address(anna, "berta@penncloud", "correct horse")
        self.assertEqual(answer.status, 303)
        self.assertIn("Check your email", (await self.ask("anna")).text)
        found = None
        while found is None:
            inbox = (await berta.get("/mail")).text
            found = re.search('href="(/mail/inbox/[0-9]+)"', inbox)
        mail = (await berta.get(found[1] + "/raw")).text.replace("=\r\n", "").replace("=3D", "=")
        link = re.search(r"http\S+/reset\S+", mail)
        assert link is not None, mail
        url = urlsplit(link[0])
        browser = self.frontend.browser()
        self.assertIn("Choose a new password", (await browser.get(f"/reset?{url.query}")).text)

    async def test_unknown_address(self) -> None:
        """The response does not tell whether the account exists. The number of mails is limited."""
        await self.sign_up("anna")
        texts = [
            re.sub("[0-9A-Za-z_-]{43}", "", (await self.ask(who)).text) for who in ("anna", "x")
        ]
        self.assertEqual(texts[0], texts[1])
        for _ in range(4):
            self.assertEqual((await self.ask("anna")).status, 200)
        self.assertEqual((await self.ask("anna")).status, 429)

    async def test_a_link_that_was_used_does_not_count(self) -> None:
        await self.sign_up("anna")
        cloud = self.frontend.context.cloud
        for _ in range(5):
            await self.ask("anna")
        token = await cloud.accounts.create_reset_token("anna", SYSTEM)
        recovery = cloud.feature(JoiningFeature).recovery
        await recovery.choose_password("anna", token, "another good password", "127.0.0.1")
        self.assertEqual([(await self.ask("anna")).status for _ in range(2)], [200, 429])

    async def test_mail_address_as_name(self) -> None:
        """The user's mail address names the same account, so it has the same limit."""
        await self.sign_up("anna")
        for _ in range(5):
            await self.ask("anna@penncloud")
        self.assertEqual((await self.ask("anna")).status, 429)

    async def test_wrong_input(self) -> None:
        """Setting a recovery address needs the password, because it gives control of the account."""
        anna = await self.sign_up("anna")
        for address, password in (
            ("berta@penncloud", "wrong"),
            ("nobody", "correct horse"),
            ("Anna@penncloud", "correct horse"),  # only readable with the forgotten password
        ):
            answer = await self.set_address(anna, address, password)
            self.assertEqual(answer.status, 400)
        self.assertNotIn("berta@penncloud", (await anna.get("/account")).text)
        # The administrator's own mailbox receives this mail.
        accounts = self.frontend.context.cloud.accounts
        await accounts.create("admin", "correct horse", reserved_names=True)
        admin = self.frontend.browser()
        await admin.log_in("admin")
        answer = await self.set_address(admin, "postmaster@penncloud", "correct horse")
        self.assertEqual(answer.status, 400)
