"""The settings of groups, and their managers."""

from tests.web.api.case import PASSWORD, ApiCase, basic


class GroupCase(ApiCase):
    """The group `lab` has the manager ada and the member grace. linus is a stranger."""

    async def create_accounts(self):
        await super().create_accounts()
        await self.cloud.accounts.create("linus", PASSWORD)
        await self.cloud.groups.create("lab", members=["ada", "grace"])
        await self.cloud.groups.update("lab", managers=["ada"])

    async def group(self):
        return await self.cloud.groups.get("lab")


class SettingsTests(GroupCase):
    async def test_only_the_given_settings_change(self):
        change = {"folder": True, "readers": ["Grace@penncloud"], "quota_bytes": 5000}
        await self.admin.call("PATCH", "/groups/lab", change)
        self.assertEqual(
            await self.audited(1), ["admin: change readers, folder, quota_bytes of group: lab"]
        )
        change = {"mailbox": True, "members_only": True, "outside": ["Kim <kim@example.org>"]}
        self.assertEqual(
            await self.admin.call("PATCH", "/groups/lab", change | {"quota_bytes": None}),
            {
                "name": "lab",
                "description": "",
                "members": ["ada", "grace"],
                "readers": ["grace"],
                "managers": ["ada"],
                "outside": ["kim@example.org"],
                "folder": True,
                "mailbox": True,
                "channel": False,
                "calendar": False,
                "address_book": False,
                "members_only": True,
                "mailing_list": False,
                "quota_bytes": None,
            },
        )

    async def test_refusals_change_nothing(self):
        before = await self.group()
        for change in (
            {"managers": ["linus"]},
            {"outside": ["ada@penncloud"]},
            {"outside": ["a@"]},
        ):
            refusal = await self.admin.refusal("PATCH", "/groups/lab", change | {"folder": True})
            self.assertEqual(refusal, (409, "bad_group"))
        refusal = await self.ada.refusal("PATCH", "/groups/lab", {"folder": True})
        self.assertEqual(refusal, (403, "insufficient_scope"))
        self.assertEqual(await self.group(), before)


class ManagerTests(GroupCase):
    path = "/account/groups/lab/members"

    async def test_manager_adds_and_removes_members(self):
        await self.ada.call("PUT", f"{self.path}/Linus")
        await self.ada.call("DELETE", f"{self.path}/grace")
        [group] = (await self.ada.call("GET", "/account/groups"))["groups"]
        self.assertEqual((group["members"], group["managers"]), (["ada", "linus"], ["ada"]))
        self.assertIn("ada: add linus to group: lab", await self.audited(2))
        self.assertEqual(await self.ada.refusal("DELETE", f"{self.path}/ada"), (403, "not_allowed"))

    async def test_manager_cannot_write_any_text_into_the_audit_log(self):
        before = await self.audited(5)
        await self.ada.call("DELETE", f"{self.path}/linus")
        self.assertEqual(await self.audited(5), before)

    async def test_others_cannot(self):
        old_token = await self.with_token("ada", "account")
        for method in ("PUT", "DELETE"):
            for client, refusal in (
                (self.client(basic("grace")), (403, "not_allowed")),
                (self.client(basic("linus")), (404, "no_such_group")),
                (old_token, (403, "insufficient_scope")),
            ):
                self.assertEqual(await client.refusal(method, f"{self.path}/linus"), refusal)
        await self.cloud.groups.remove("lab", "ada")
        self.assertEqual(await self.ada.refusal("PUT", f"{self.path}/ada"), (404, "no_such_group"))
        self.assertEqual((await self.ada.call("GET", "/account/groups"))["groups"], [])
        self.assertEqual((await self.group()).members, ("grace",))


class PageTests(GroupCase):
    async def browser(self, name):
        browser = self.frontend.browser()
        await browser.log_in(name)
        return browser

    async def test_administrator_changes_members_and_settings(self):
        admin = await self.browser("admin")
        await admin.post("/admin/groups/lab/add", {"members": "Linus"})
        await admin.post("/admin/groups/lab/remove", {"member": "grace"})
        form = {
            "description": "",
            "managers": "linus",
            "outside": "kim@uni.example",
            "quota": "2",
            "folder": "on",
        }
        answer = await admin.post("/admin/groups/lab/settings", form | {"readers": "grace"})
        self.assertIn("is not a member of lab", answer.text)
        self.assertIn('value="kim@uni.example"', answer.text)
        await admin.post("/admin/groups/lab/settings", form | {"readers": "ada"})
        group = await self.group()
        self.assertEqual(
            (group.members, group.managers, group.readers, group.outside, group.quota),
            (("ada", "linus"), ("linus",), ("ada",), ("kim@uni.example",), 2 * 10**9),
        )
        self.assertEqual((group.has_folder, group.has_mailbox), (True, False))

    async def test_only_managers_change_members(self):
        for name, seen, changed in (("grace", 200, 403), ("linus", 404, 404), ("ada", 200, 303)):
            browser = await self.browser(name)
            page = await browser.get("/account/groups/lab")
            self.assertEqual((page.status, "Add members" in page.text), (seen, name == "ada"))
            for action, form in (("add", {"members": "linus"}), ("remove", {"member": "grace"})):
                answer = await browser.post(f"/account/groups/lab/{action}", form)
                self.assertEqual(answer.status, changed)
        self.assertEqual((await self.group()).members, ("ada", "linus"))
