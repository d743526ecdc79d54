"""What acts for an account pauses while its access through the identity provider has lapsed."""

from urllib.parse import urlsplit

from msgspec.structs import replace

from penncloud.services.identity.accounts import ProviderLink
from tests.web.api.case import DAY_S, ApiCase, basic

SETTINGS = {"title": "Office hours", "time_zone": "berlin", "hours": ["9-11"] * 7}
FORM = {"title": "Poll", "questions": [{"id": "q", "kind": "text", "title": "Why?"}]}


class LapseTests(ApiCase):
    async def create_accounts(self):
        await super().create_accounts()
        self.link = ProviderLink("https://id.example", "7", ends=self.now + DAY_S)
        await self.cloud.accounts.set_link("ada", self.link)

    async def check_pause(self, works):
        outcomes = [await works()]
        self.now += 2 * DAY_S
        outcomes.append(await works())
        await self.cloud.accounts.set_link("ada", replace(self.link, ends=self.now + DAY_S))
        self.assertEqual([*outcomes, await works()], [True, False, True])

    async def check_url(self, url, browser=None):
        async def works():
            return (
                await (browser or self.frontend.browser()).get(urlsplit(url).path)
            ).status == 200

        await self.check_pause(works)

    async def test_file_link(self):
        await self.ada.browser.send("PUT", "/dav/a.txt", b"abc")
        await self.check_url((await self.ada.call("POST", "/links", {"path": "/a.txt"}))["url"])

    async def test_link_in_a_team_folder(self):
        await self.admin.call("POST", "/groups", {"name": "lab", "members": ["ada"]})
        await self.admin.call("PATCH", "/groups/lab", {"folder": True})
        await self.ada.browser.send("PUT", "/dav/lab/a.txt", b"abc")
        await self.check_url((await self.ada.call("POST", "/links", {"path": "/lab/a.txt"}))["url"])

    async def test_share(self):
        await self.ada.browser.send("PUT", "/dav/a.txt", b"abc")
        await self.ada.call("POST", "/shares", {"path": "/a.txt", "recipient": "grace"})
        await self.check_url("/dav/a.txt", self.client(basic("grace")).browser)

    async def test_calendar_link(self):
        link = await self.ada.call("PUT", "/calendars/default/link", {"right": "read"})
        await self.check_url(link["path"])

    async def test_form(self):
        form = await self.ada.call("POST", "/forms", {"design": FORM})
        grace = self.client(basic("grace"))

        async def works():
            return (await grace.send("GET", f"/forms/{form['id']}")).status == 200

        await self.check_pause(works)

    async def test_booking_page(self):
        await self.check_url((await self.ada.call("POST", "/booking-pages", SETTINGS))["path"])

    async def test_forwarding(self):
        script = await self.with_token("ada", "forwarding")
        await script.call("PUT", "/mail/forwarding", {"addresses": ["grace"]})

        async def works():
            before = (await self.cloud.notifications.news("grace")).counts["mail"]
            await self.admin.call(
                "POST", "/mail/send", {"to": ["ada"], "subject": "Hi", "text": "Hi"}
            )
            return (await self.cloud.notifications.news("grace")).counts["mail"] > before

        await self.check_pause(works)
