"""Administrators see and revoke the links of all owners."""

from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.files.writing.uploads import Uploads
from tests.harness.costs import CostCase
from tests.web.team_case import TeamCase


class AllLinksTests(TeamCase):
    async def setUp(self):
        await super().setUp()
        self.client = await self.admin()
        await self.dav("sam", 201, "PUT", "cv", b"")
        await self.dav("ann", 201, "PUT", "gone", b"")
        self.tokens = [await self.link("sam", "/cv") for _ in range(3)]
        self.tokens += [await self.link("bob", "/lab/data"), await self.link("ann", "/gone")]
        await self.dav("ann", 204, "DELETE", "gone")
        await self.cloud.groups.update("lab", readers=["bob"])

    async def listed(self):
        links, cursor = [], ""
        while cursor is not None:
            page = await self.client.call(
                "GET", f"/all-links?limit=2{cursor and '&cursor='}{cursor}"
            )
            links, cursor = links + page["links"], page["next_cursor"]
        self.assertCountEqual([each["id"] for each in links], self.tokens)
        return [(each["owner"], each["creator"], each["path"], each["state"]) for each in links]

    async def test_pages_have_all_links(self):
        expected = [("ann", None, None, "deleted"), ("lab", "bob", "/lab/data", "suspended")]
        expected += [("sam", None, "/cv", "active")] * 3
        self.assertEqual(await self.listed(), expected)

    async def test_links_of_calendars_are_listed_and_revoked_like_those_of_files(self):
        sharing, calendars = self.cloud.feature(CalendarsFeature).sharing, self.cloud.calendars
        views = [await calendars.create(name, "Talks") for name in ("ann", "bob", "bob", "sam")]
        paths = [(await sharing.set_link(view, "read")).path for view in views]
        await calendars.delete(views[0])
        await sharing.set_link(views[1], None)
        self.tokens += ["~".join(path.split("/")[-2:]) for path in (paths[0], *paths[2:])]
        listed = await self.listed()
        self.assertEqual([each[0] for each in listed], ["ann", "ann", "bob", "lab", *["sam"] * 4])
        self.assertEqual(listed[2], ("bob", None, "Talks", "active"))
        self.assertIn(("ann", None, "Talks", "deleted"), listed)

        words = await self.words("admin", f"/admin/links?q=https://cloud.example{paths[2]}.ics")
        self.assertEqual((words.count("Revoke"), "Talks" in words), (1, True))
        await self.client.call("DELETE", f"/all-links/{self.tokens[-2]}")
        statuses = [(await self.frontend.browser().get(path)).status for path in paths[2:]]
        self.assertEqual(statuses, [404, 200])

    async def test_only_administrators_see_and_revoke(self):
        first, second = self.tokens[:2]
        for method, path in (("GET", "/all-links"), ("DELETE", f"/all-links/{first}")):
            self.assertEqual((await self.api("ann").refusal(method, path))[0], 403)
        await self.words("ann", "/files/")
        self.assertEqual(
            (await self.browsers["ann"].post("/admin/links/revoke", {"link": first})).status, 403
        )
        await self.client.call("DELETE", f"/all-links/{first}")
        self.assertEqual((await self.client.refusal("DELETE", f"/all-links/{first}"))[0], 404)

        words = await self.words("admin", f"/admin/links?q=https://cloud.example/s/{second}/a")
        self.assertEqual(words.count("Revoke"), 1)
        self.assertEqual((await self.words("admin", "/admin/links?q=Sam")).count("Revoke"), 2)
        await self.browsers["admin"].post("/admin/links/revoke", {"link": second})
        self.assertEqual(
            [await self.link_status(each) for each in self.tokens[:3]], [404, 404, 200]
        )
        entries = (await self.cloud.audit.page(limit=20)).entries
        self.assertEqual([x.target for x in entries if x.action == "revoke link"], ["sam: /cv"] * 2)


class AllLinksCostTests(CostCase):
    user = "admin"

    async def add(self, number):
        for name in (f"with{number:03}", f"idle{number:03}"):
            await self.cloud.groups.create(name)
        file = await Uploads(self.cloud.files.as_owner(f"with{number:03}")).create_file(
            ROOT, "a", b""
        )
        await self.cloud.files.shares(f"with{number:03}").create_link(file)
        view = await self.cloud.calendars.open(f"with{number:03}")
        await self.cloud.feature(CalendarsFeature).sharing.set_link(view, "busy")

    async def requests(self):
        return {"page": ("More", "GET", "/admin/links")}

    async def test_page_costs_the_same_for_any_number_of_owners(self):
        await self.check_costs(55, 110)
