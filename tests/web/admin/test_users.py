from __future__ import annotations

import re
from base64 import b64encode
from urllib.parse import urlsplit

from penncloud.platform.config import Http
from tests.web.core.case import FrontendCase
from tests.web.files.case import Client
from tests.web.frontend import Answer, Browser


def basic(name: str, password: str) -> str:
    return "Basic " + b64encode(f"{name}:{password}".encode()).decode()


class UserPagesTests(FrontendCase):
    def setUp(self) -> None:
        super().setUp()
        self.frontend = self.start(config=Http(id="http-1", port=0, sign_up="invitation"))

    async def administrator(self) -> Browser:
        accounts = self.frontend.context.cloud.accounts
        await accounts.create("admin", "correct horse", reserved_names=True)
        browser = self.frontend.browser()
        await browser.log_in("admin")
        return browser

    def link(self, answer: Answer) -> str:
        """Return path and query of the link that a page shows."""
        found = re.search('<code class="secret">([^<]+)</code>', answer.text)
        assert found is not None, answer.text
        url = urlsplit(found[1].replace("&amp;", "&"))
        return f"{url.path}?{url.query}"

    async def post(self, browser: Browser, path: str, **fields: str) -> Answer:
        await browser.get("/admin/users")
        return await browser.post(path, fields)

    async def test_invitation(self) -> None:
        """Only people with a link can sign up, and each link works once."""
        admin, anna, berta = await self.administrator(), *[self.frontend.browser() for _ in "ab"]
        self.assertIn("Sign-up is closed", (await anna.get("/signup")).text)
        link = self.link(await self.post(admin, "/admin/users/invite", note="Anna"))
        self.assertIn("Anna", (await admin.get("/admin/add-user")).text)
        form = {
            "invitation": link.partition("=")[2],
            "password": "good horse",
            "again": "good horse",
        }
        self.assertIn("Confirm password", (await anna.get(link)).text)
        self.assertEqual((await anna.post("/signup", {**form, "name": "admin"})).status, 400)
        # The second time is a login: the response with the session may have been lost.
        cookies = dict(anna.cookies)
        for _ in range(2):
            anna.cookies = dict(cookies)
            self.assertEqual((await anna.post("/signup", {**form, "name": "anna"})).status, 303)
        self.assertIn("invitation is not valid", (await berta.get(link)).text)
        self.assertEqual((await berta.post("/signup", {**form, "name": "berta"})).status, 403)

    async def test_reset_password(self) -> None:
        """With a link from the administrator, a user chooses a new password once."""
        admin = await self.administrator()
        await self.post(admin, "/admin/add-user", name="anna", password="good horse")
        link = self.link(await self.post(admin, "/admin/users/anna/reset"))
        anna = self.frontend.browser()
        self.assertIn("Choose a new password", (await anna.get(link)).text)
        token = link.rpartition("=")[2]
        fields = {"name": "anna", "token": token, "new": "better horse", "again": "better horse"}
        self.assertEqual((await anna.post("/reset", fields)).status, 303)
        self.assertIn("anna", (await anna.get("/account")).text)
        self.assertEqual((await self.frontend.browser().get(link)).status, 410)
        link = self.link(await self.post(admin, "/admin/users/anna/reset"))
        await anna.log_in("anna", "better horse")
        await anna.get("/account")
        form = {"old": "better horse", "new": "other horse", "again": "other horse"}
        await anna.post("/account/password", form)
        self.assertEqual((await self.frontend.browser().get(link)).status, 410)
        self.assertEqual((await self.frontend.browser().log_in("anna", "good horse")).status, 403)
        self.assertEqual((await self.frontend.browser().log_in("anna", "other horse")).status, 303)

    async def test_rights(self) -> None:
        """An administrator can appoint other administrators, but cannot lock out themselves."""
        admin, anna = await self.administrator(), self.frontend.browser()
        await self.post(admin, "/admin/add-user", name="anna", password="correct horse")
        await anna.log_in("anna")
        self.assertEqual((await anna.get("/admin/users")).status, 403)
        await self.post(admin, "/admin/users/anna/promote")
        self.assertEqual((await anna.get("/account")).status, 303)  # logged out
        await anna.log_in("anna")
        page = (await anna.get("/admin/users?q=ann")).text
        self.assertIn("/admin/users/anna", page)
        self.assertNotIn("/admin/users/admin", page)
        self.assertNotIn("/anna/disable", (await anna.get("/admin/users/anna")).text)
        self.assertEqual((await self.post(anna, "/admin/users/anna/demote")).status, 409)
        await self.post(admin, "/admin/users/anna/disable")
        self.assertEqual((await anna.log_in("anna")).status, 403)

    async def test_app_password(self) -> None:
        """The account page shows a new app password once, at the top. Programs can log in with it."""
        admin = await self.administrator()
        await admin.get("/account")
        answer = await admin.post("/account/app-passwords", {"label": "Phone"})
        found = re.search('<code class="secret">([^<]+)</code>', answer.text)
        assert found is not None
        opened_at = answer.text.index("data-asked")
        self.assertIn(found[0], answer.text[opened_at:].partition("<form")[0])
        program = self.frontend.browser()
        answer = await program.get("/session", authorization=basic("admin", found[1]))
        self.assertEqual((answer.status, answer.text), (200, '{"name":"admin"}'))
        page = (await admin.get("/account")).text
        self.assertNotIn(found[1], page)
        self.assertIn("Phone", page)
        answer = await program.get("/session", authorization=basic("admin", "wrong"))
        self.assertEqual(answer.status, 401)
        self.assertIn("Basic", answer.header("www-authenticate"))
        # Pages are for browsers.
        answer = await program.get("/account", authorization=basic("admin", found[1]))
        self.assertEqual(answer.status, 303)

    async def test_devices(self) -> None:
        """A user sees where they are logged in, and can log out other devices."""
        first = await self.administrator()
        second = self.frontend.browser()
        second.headers["User-Agent"] = "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Firefox/140.0"
        await second.log_in("admin")
        page = (await first.get("/account")).text
        self.assertIn("Firefox on Linux", page)
        self.assertIn("this device", page)
        await first.post("/account/sessions/end", {"id": "others"})
        self.assertEqual((await second.get("/account")).status, 303)
        self.assertEqual((await first.get("/account")).status, 200)
        answer = await first.post("/account/sessions/end", {"id": "x" * 2000})
        self.assertEqual(answer.status, 400)

    async def test_quota(self) -> None:
        """An administrator sets a quota, and an upload that exceeds it is refused."""
        admin = await self.administrator()
        answer = await self.post(admin, "/admin/users/admin/quota", quota="much")
        self.assertIn("“much” is not a number of GB", answer.text)
        await self.post(admin, "/admin/users/admin/quota", quota="0.000001")
        self.assertIn("0 B of 1.0 kB used", (await admin.get("/account")).text)
        answer = await Client(admin).put("a", b"x" * 1001)
        self.assertEqual(answer.status, 507)
        self.assertIn("not enough space", answer.text)
        self.assertEqual((await Client(admin).put("a", b"x" * 900)).status, 201)
        self.assertIn("900 B of 1.0 kB used", (await admin.get("/")).text)

    async def test_groups(self) -> None:
        admin = await self.administrator()
        for name in ("board", "staff"):
            await self.post(admin, "/admin/addresses/group", action="create", name=name)
        await self.post(admin, "/admin/users/admin/groups", group="staff")
        page = (await admin.get("/admin/users")).text
        self.assertIn("<td>staff</td>", page)
        await self.post(admin, "/admin/users/admin/groups", group="board")
        self.assertIn("<td>board</td>", (await admin.get("/admin/users")).text)
        for name in ("c", "d", "e", "f"):
            await self.post(
                admin, "/admin/addresses/group", action="create", name=name, members="admin"
            )
        self.assertIn("<td>board, c, d and 2 more</td>", (await admin.get("/admin/users")).text)
