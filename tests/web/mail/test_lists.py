"""The pages and the API of mailing lists."""

import re
from email import message_from_bytes, policy

from tests.harness.jobs import run_due_jobs
from tests.web.api.case import DAY_S, ApiCase

LIST = "/account/groups/club/list"


class ListPageTests(ApiCase):
    async def create_accounts(self):
        await super().create_accounts()
        for name in ("club", "other"):
            await self.admin.call("POST", "/groups", {"name": name, "members": ["ada"]})
            await self.admin.call(
                "PATCH", f"/groups/{name}", {"mailing_list": True, "managers": ["ada"]}
            )
            await self.ada.call("PATCH", f"/account/groups/{name}/list", {"public": True})
        self.visitor = self.frontend.browser()
        await self.visitor.get("/lists/club")

    async def link(self, action):
        answer = await self.visitor.post(
            "/lists/club", {"address": " Kim <kim@far.org>", "action": action}
        )
        self.assertEqual(answer.header("location"), "/lists/club?sent=1")
        await run_due_jobs(self.cloud.jobs, self.cloud.table, self.cloud.environment)
        async for item in self.cloud.mail.queue.all():
            raw = await self.cloud.mail.bodies.read_all(item.message_id, 10_000)
            text = message_from_bytes(raw, policy=policy.default).get_content()
            if found := re.search(rf"/lists/club/{action}/\S+", text):
                return found[0]
        return None

    async def states(self):
        found = (await self.ada.call("GET", f"{LIST}/subscribers"))["subscribers"]
        return [each["state"] for each in found if not each["member"]]

    async def test_the_public_page_is_that_of_the_cloud_instead_of_one_frontend(self):
        await self.visitor.log_in("ada")
        page = await self.visitor.get(LIST, Host="127.0.0.1:8001")
        self.assertIn("http://localhost:8080/lists/club", page.text)

    async def test_joining_and_leaving_with_one_click(self):
        self.assertIsNone(await self.link("unsubscribe"))
        provider = self.frontend.browser()
        for action, before, after in (
            ("subscribe", [], ["active"]),
            ("unsubscribe", ["active"], ["left"]),
        ):
            link = await self.link(action)
            self.assertIn("kim@far.org", (await provider.get(link)).text)
            for wrong in (link[:-1], link + "%C3%A9", link.replace("club", "other")):
                self.assertEqual((await provider.send("POST", wrong)).status, 404)
            self.assertEqual(await self.states(), before)
            answer = await provider.send("POST", link, b"List-Unsubscribe=One-Click")
            self.assertEqual((answer.status, await self.states()), (200, after))

    async def test_link_ends_with_time_and_with_the_openness_of_the_list(self):
        link = await self.link("subscribe")
        await self.ada.call("PATCH", LIST, {"public": False})
        self.assertEqual((await self.visitor.post(link)).status, 404)
        await self.ada.call("PATCH", LIST, {"public": True})
        self.now += 4 * DAY_S
        self.assertIn("Request a new link", (await self.visitor.post(link)).text)
        self.assertEqual(await self.states(), [])

    async def test_a_confirmed_request_stops_counting_once(self):
        link = await self.link("subscribe")
        for _ in range(2):
            await self.visitor.post("/lists/other", {"address": "kim@far.org"})
        for _ in range(2):
            await self.frontend.browser().send("POST", link)
        answers = [
            await self.visitor.post("/lists/other", {"address": "kim@far.org"}) for _ in range(2)
        ]
        self.assertEqual([each.status for each in answers], [303, 429])

    async def test_refusals_of_the_public_page(self):
        wrong = ["kim", "a@x.org, b@x.org", '"buy pills"@x.org', "a@[192.0.2.1]"]
        typed = [*wrong, *(f"kim+{n}@far.org" for n in range(4))]
        answers = [await self.visitor.post("/lists/club", {"address": each}) for each in typed]
        self.assertEqual([each.status for each in answers], [400] * 4 + [303] * 3 + [429])

    async def test_manager_adds_finds_and_pages(self):
        text = "\n".join(["nobody", *(f"P{n:03}@far.org" for n in range(101))])
        added = await self.ada.call("POST", f"{LIST}/subscribers", {"text": text})
        self.assertEqual(
            (added["added"], added["problems"]), (101, ["Line 1: “nobody” is not an email address"])
        )
        await self.visitor.log_in("ada")
        first = (await self.visitor.get(f"{LIST}?start=P")).text
        following = re.search(r'rel="next" href="([^"#]*)', first)[1].replace("&amp;", "&")
        self.assertEqual(
            set(re.findall(r"P\d+@", (await self.visitor.get(following)).text)), {"P100@"}
        )
