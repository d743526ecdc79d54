"""Fields and addresses that get a mail address for a username, a list of members, or a size with a unit."""

from penncloud.platform.config import Cluster
from penncloud.services.files.tree.entries import ROOT
from tests.web.nextcloud.client import ClientCase

SHARES = "apps/files_sharing/api/v1/shares"


class TypedFieldsTests(ClientCase):
    cluster = Cluster(domain="a.test", other_domains=["b.test"])

    async def setUp(self):
        await super().setUp()
        self.context = self.frontend.context
        for name in ("admin", "ada", "grace", "linus"):
            await self.context.cloud.accounts.create(name, "correct horse", reserved_names=True)
        self.admin = self.frontend.browser()
        self.assertEqual((await self.admin.log_in(" Admin@B.test\xa0")).status, 303)
        await self.admin.get("/admin/users")

    async def address(self, kind, name, members):
        fields = {"action": "create", "name": name, "members": members}
        return await self.admin.post(f"/admin/addresses/{kind}", fields)

    async def test_members_and_targets_can_be_pasted(self):
        await self.address("group", "Board@a.test", "Ada, grace@b.test; Linus T <linus@a.test>")
        await self.address("alias", "Info <info@a.test>", "board@a.test\r\nADA")
        page = (await self.admin.get("/admin/addresses")).text
        board = await self.context.cloud.groups.get("board")
        self.assertEqual(board.members, ("ada", "grace", "linus"))
        self.assertIn('value="board, ada"', page)

    async def test_a_refused_list_is_kept_as_it_was_typed(self):
        for members, reason in (
            ("ada; grase@b.test", "There is no account grase"),
            ("Grace, Ada (ada@a.test)", "one person or several"),
        ):
            answer = await self.address("group", "board", members)
            self.assertEqual(answer.status, 400)
            self.assertIn(reason, answer.text)
            self.assertIn(f'value="{members}"', answer.text)

    async def test_quotas_can_have_a_comma_or_a_unit(self):
        for typed, expected in (("1,5", 15 * 10**8), ("500 MB", 5 * 10**8), ("Unlimited", 0)):
            await self.admin.post("/admin/users/Ada@a.test/quota", {"quota": typed})
            self.assertEqual((await self.context.cloud.accounts.get("ada")).quota, expected)
        answer = await self.admin.post("/admin/users/ada/quota", {"quota": "1,500"})
        self.assertIn("1500 or 1.5?", answer.text)
        self.assertIn('value="1,500"', answer.text)

    async def test_accounts_are_created_and_found_by_address(self):
        for name, status in (("Kim@a.test", 303), ("lee@c.test", 400)):
            fields = {"name": name, "password": "correct horse"}
            self.assertEqual((await self.admin.post("/admin/add-user", fields)).status, status)
        self.assertFalse(await self.context.cloud.accounts.exists("lee"))
        self.assertIn("/admin/users/kim", (await self.admin.get("/admin/users?q=kim@a.test")).text)

    async def test_administrators_cannot_disable_themselves_by_their_address(self):
        self.assertEqual((await self.admin.post("/admin/users/Admin@a.test/disable")).status, 409)

    async def test_a_login_in_another_domain_is_refused(self):
        self.assertEqual((await self.frontend.browser().log_in("ada@c.test")).status, 403)

    async def test_apps_can_use_the_address_in_paths(self):
        self.log_in("Ann@a.test", self.password)
        for user in ("ann@a.test", "ann%40b.test", "Ann"):
            await self.check(207, "PROPFIND", f"/remote.php/dav/files/{user}/", depth="1")
            await self.check(207, "PROPFIND", f"/remote.php/dav/trashbin/{user}/trash", depth="1")
        await self.check(201, "MKCOL", "/remote.php/dav/uploads/ann@a.test/upload-1")
        answer = await self.send("PROPFIND", "/remote.php/dav/files/ann@c.test/", depth="0")
        self.assertIn(answer.status, (403, 404))

    async def test_apps_can_share_with_an_address(self):
        await self.put("a.txt", b"a")
        fields = {"path": "/a.txt", "shareType": 0}
        share = await self.ocs("POST", SHARES, shareWith="Ada@b.test", **fields)
        self.assertEqual(share["share_with"], "ada")
        _, problem = await self.ocs_status("POST", SHARES, shareWith="grace@c.test", **fields)
        self.assertIn("grace@c.test", problem)

    async def test_pages_can_share_with_a_list_of_addresses(self):
        await self.put("a.txt", b"a")
        ann = self.frontend.browser()
        await ann.log_in("ann")
        await ann.get("/files/")
        fields = {"folder": ROOT, "name": "a.txt", "do": "share"}
        await ann.post("/file/share", {**fields, "user": "Ada L <ada@b.test>; Grace"})
        await ann.post("/file/share", {**fields, "user": "linus@c.test"})
        grants = await self.context.cloud.files.shares("ann").grants()
        self.assertEqual({grant.user for grant in grants}, {"ada", "grace"})
