from __future__ import annotations

import html
import re

from penncloud.platform.config import Cluster
from penncloud.services.formats.addresses import parse_address
from penncloud.web.admin import _addresses
from tests.web.core.case import FrontendCase
from tests.web.frontend import Answer


class AddressPagesTests(FrontendCase):
    async def setUp(self) -> None:  # type: ignore[override]
        super().setUp()
        cluster = Cluster(domain="example.org", other_domains=["example.net"])
        self.frontend = self.start(cluster=cluster)
        accounts = self.frontend.context.cloud.accounts
        for name in ("admin", "ada", "grace"):
            await accounts.create(name, "correct horse", reserved_names=True)
        self.admin = self.frontend.browser()
        await self.admin.log_in("admin")

    async def post(self, kind: str, action: str, name: str, members: str = "") -> Answer:
        return await self.admin.post(
            f"/admin/addresses/{kind}", {"action": action, "name": name, "members": members}
        )

    async def receivers(self, address: str) -> list[str]:
        found = await self.frontend.context.cloud.mail.addresses.find_users(parse_address(address))
        return [each.user for each in found]

    async def test_groups(self) -> None:
        """Mail to a group goes to the members that an administrator has entered."""
        await self.post("group", "create", "Board", "ada, grace")
        self.assertEqual(await self.receivers("board@example.org"), ["ada", "grace"])
        self.assertIn("2 members", (await self.admin.get("/admin/groups")).text)
        await self.post("group", "save", "board", "grace")
        self.assertEqual(await self.receivers("board@example.org"), ["grace"])
        await self.post("group", "delete", "board")
        self.assertEqual(await self.receivers("board@example.org"), [])

    async def test_long_lists_have_pages_on_which_changes_stay(self) -> None:
        self.patch(_addresses, "PER_PAGE", 2)
        for number in "123":
            await self.post("group", "create", f"g{number}", "ada")
            await self.post("alias", "create", f"a{number}@example.net", "ada")
        address, shown = "/admin/groups", []
        for _ in range(4):
            page = html.unescape((await self.admin.get(address)).text)
            shown.append(
                re.findall(r'(?:"/admin/groups/|type="hidden" name="name" value=")(\w+)', page)
            )
            link = re.search('href="([^"]+)">More ', page)
            address = link[1] if link else "/admin/addresses"
        self.assertEqual(shown, [["g1", "g2"], ["g3"], ["a1", "a2"], ["a3"]])
        self.assertIsNone(link)
        form = re.findall(r'action="(/admin/addresses/alias[^"]*)"', page)[0]
        saved = await self.admin.post(
            form, {"action": "save", "name": "a3@example.net", "members": "grace"}
        )
        self.assertIn('value="grace"', (await self.admin.get(saved.header("location"))).text)

    async def test_aliases(self) -> None:
        await self.post("alias", "create", "info@example.net", "ada")
        await self.post("alias", "create", "*", "grace")
        self.assertEqual(await self.receivers("info@example.net"), ["ada"])
        page = (await self.admin.get("/admin/addresses")).text
        self.assertIn("All other addresses in all domains", page)
        asked = await self.post("alias", "delete", "info@example.net")
        self.assertIn("Its mail no longer goes to ada.", asked.text)
        self.assertEqual(await self.receivers("info@example.net"), ["ada"])
        confirmed = {"action": "delete", "name": "info@example.net", "confirmed": "yes"}
        await self.admin.post("/admin/addresses/alias", confirmed)
        self.assertEqual(await self.receivers("info@example.net"), ["grace"])

    async def test_refused_changes(self) -> None:
        """The page names the problem and keeps the entered text. Nothing is changed."""
        await self.post("group", "create", "board", "ada")
        await self.post("alias", "create", "info", "ada")
        for kind, action, name, members, problem in (
            ("group", "create", "ada", "grace", "There is already a user ada."),
            ("group", "create", "info", "grace", "There is already an alias info."),
            ("group", "create", "staff", "ada linus", "There is no account linus."),
            ("alias", "create", "board", "grace", "There is already a group board."),
            ("alias", "create", "info", "grace", "There is already an alias info."),
            ("alias", "save", "info", "linus", "linus"),
            ("alias", "create", "info@x.org", "grace", "This cloud has no addresses in x.org"),
        ):
            answer = await self.post(kind, action, name, members)
            self.assertEqual(answer.status, 400, name)
            self.assertIn(problem, answer.text)
            self.assertIn(f'value="{members}"', answer.text)
        self.assertEqual(await self.receivers("board@example.org"), ["ada"])
        self.assertEqual(await self.receivers("info@example.org"), ["ada"])

    async def test_invalid_requests(self) -> None:
        for kind, action in (("user", "create"), ("group", "rename")):
            self.assertEqual((await self.post(kind, action, "x")).status, 404)
        ada = self.frontend.browser()
        await ada.log_in("ada")
        self.assertEqual((await ada.get("/admin/addresses")).status, 403)
