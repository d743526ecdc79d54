"""The audit log has an entry for each action of an administrator, with the values that it has set."""

from tests.web.api.case import PASSWORD
from tests.web.api.joining_case import JoiningCase


class DetailsTests(JoiningCase):
    async def logged(self):
        entries = (await self.admin.call("GET", "/audit?kind=actions"))["entries"]
        return [(each["action"], each["target"], each["details"]) for each in entries]

    async def test_quota(self):
        await self.admin.call("PATCH", "/users/ada", {"quota_bytes": 50_000})
        self.assertIn(("change quota", "ada", "50 kB"), await self.logged())
        browser = await self.console()
        for address in ("/admin/audit", "/admin/audit.csv"):
            self.assertIn("50 kB", (await browser.get(address)).text)
        self.assertIn('value="50 kB"', (await browser.get("/admin/users/ada")).text)

    async def test_groups(self):
        admin = self.cloud.user_admin
        await admin.create_group("admin", "lab", members=["ada"])
        await admin.update_group("admin", "lab", {"has_folder": True, "managers": ["ada"]})
        await admin.set_members("admin", "lab", ["admin"])
        await admin.set_groups("admin", "ada", ["lab"])
        self.assertEqual(
            [details for _, _, details in (await self.logged())[:4]],
            [
                "added lab",
                "added admin, removed ada",
                "managers: added ada; folder: on",
                "added ada",
            ],
        )

    async def test_own_password(self):
        fields = {"old": PASSWORD, "new": "another horse", "again": "another horse"}
        browser = await self.console()
        await browser.get("/account")
        await browser.post("/account/password", fields)
        entries = (await self.cloud.audit.page()).entries
        self.assertIn(("admin", "change password"), [(x.actor, x.action) for x in entries])

    async def test_revoked_invitation(self):
        await self.cloud.invitations.create("admin", "Kim")
        [invitation] = await self.cloud.invitations.all()
        browser = await self.console()
        await browser.get("/admin/add-user")
        await browser.post("/admin/users/revoke", {"id": invitation.id})
        self.assertIn(("revoke invitation", "Kim", "of admin"), await self.logged())
        self.assertEqual(await self.cloud.invitations.all(), [])

    async def test_alias_and_room(self):
        await self.admin.call("PUT", "/aliases/info", {"targets": ["ada"]})
        await self.admin.call("PUT", "/rooms/hall", {"title": "Great Hall"})
        self.assertEqual([x for _, _, x in (await self.logged())[:2]], ["room: Great Hall", "ada"])
