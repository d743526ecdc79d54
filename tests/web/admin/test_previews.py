"""The console and the API show what an action will do, and offer the choice for a disabled user's mail."""

from __future__ import annotations

from tests.web.api.case import ApiCase
from tests.web.core.case import FrontendCase


class PageTests(FrontendCase):
    async def setUp(self):
        super().setUp()
        self.frontend = self.start()
        self.cloud = self.frontend.context.cloud
        for name in ("admin", "ann", "bob"):
            await self.cloud.accounts.create(name, "correct horse", reserved_names=True)
        await self.cloud.groups.create("lab", members=["ann", "bob"])
        await self.cloud.mail.aliases.put("treasurer", ["ann"])
        self.admin = self.frontend.browser()
        await self.admin.log_in("admin")

    async def text(self, path):
        return (await self.admin.get(path)).text

    async def test_the_preview_follows_the_new_owner(self):
        path = "/admin/deletions/ann"
        self.assertIn("treasurer@penncloud is rejected", await self.text(path))
        self.assertIn("treasurer@penncloud goes to bob", await self.text(f"{path}?new_owner=Bob"))
        self.assertIn("There is no account nobody", await self.text(f"{path}?new_owner=nobody"))

    async def test_disabling_offers_to_keep_the_mail_and_stores_a_forward(self):
        path = "/admin/users/ann/disable"
        self.assertIn('value="keep" checked', await self.text(path))
        refused = await self.admin.post(path, {"mail": "forward", "forward_to": "nobody"})
        self.assertIn("no user or group nobody", refused.text)
        self.assertFalse((await self.cloud.accounts.get("ann")).disabled)
        await self.admin.post(path, {"mail": "forward", "forward_to": " Bob@penncloud "})
        self.assertIn("forwarded to bob", await self.text("/admin/users/ann?section=access"))
        self.assertIn('value="forward" checked', await self.text(path))

    async def test_removing_a_member_asks_first(self):
        told = "ann leaves the group lab"
        self.assertIn(told, await self.text("/admin/groups/lab/remove?member=ann"))
        self.assertIn(told, await self.text("/admin/deletions/lab"))
        self.assertIn(told, (await self.admin.post("/admin/users/ann/groups", {"ask": "yes"})).text)
        self.assertEqual(await self.cloud.groups.of("ann"), ["lab"])

    async def test_a_manager_sees_no_aliases(self):
        await self.cloud.groups.update("lab", managers=["bob"])
        await self.cloud.mail.aliases.put("secret", ["lab"])
        bob = self.frontend.browser()
        await bob.log_in("bob")
        page = (await bob.get("/account/groups/lab/remove?member=ann")).text
        self.assertIn("ann leaves the group lab", page)
        self.assertNotIn("secret@", page)
        self.assertIn("secret@", await self.text("/admin/groups/lab/remove?member=ann"))


class ApiTests(ApiCase):
    async def address(self, query):
        found = (await self.admin.call("GET", f"/preview?name=ada&{query}"))["consequences"]
        return [(x["effect"], x["text"]) for x in found if x["kind"] == "address"]

    async def test_a_preview_and_a_forward(self):
        rejected = [("loss", "Mail to ada@penncloud is rejected.")]
        self.assertEqual(await self.address("action=disable_user&mail=refuse"), rejected)
        self.assertIn("is kept", (await self.address("action=disable_user"))[0][1])
        change = {"mail": "forward", "forward_to": "grace"}
        self.assertEqual(
            await self.admin.refusal("PATCH", "/users/ada", change), (409, "bad_forward")
        )
        user = await self.admin.call("GET", "/users/ada")
        self.assertEqual((user["mail"], user["forward_to"]), (None, None))
        user = await self.admin.call("PATCH", "/users/ada", {"enabled": False, **change})
        self.assertEqual({key: user[key] for key in change}, change)
        self.assertIn(user, (await self.admin.call("GET", "/users"))["users"])
        self.assertEqual(await self.address("action=disable_user"), [])
        self.assertEqual(await self.address("action=delete_user"), rejected)

    async def test_a_preview_is_refused_like_its_action(self):
        path = "/preview?action=delete_user&name=ada&transfer_to=nobody"
        self.assertEqual(await self.admin.refusal("GET", path), (409, "deletion_refused"))
