"""Responding to an invitation on the home page and in the event's details."""

import re

from penncloud.services.calendars.view import name_for
from tests.services.calendars.invitations import vcalendar, vevent
from tests.web.calendars.pages_case import JSON, PagesCase


class RespondingTests(PagesCase):
    async def setUp(self):
        await super().setUp()
        self.guest = await self.browser_of("grace")
        await self.create(attendees="grace")
        self.url = (await self.events(self.guest))[0]["url"]

    async def offered(self):
        """Return the URL of each response that the home page offers."""
        page = (await self.guest.get("/")).text
        return dict(re.findall(r'name="answer" value="(\w+)" formaction="([^"]*)"', page))

    async def emphasized(self, browser, url):
        """Return the labels of the buttons of an event that are primary or get the focus."""
        panel = (await browser.get(url)).text.partition("data-panel")[2]
        buttons = re.findall(r"<(?:a|button) ([^>]*)>(.*?)</(?:a|button)>", panel)
        return [
            re.sub("<.*>", "", label).strip()
            for attributes, label in buttons
            if "primary" in attributes or "data-focus" in attributes
        ]

    async def test_an_invitation_is_accepted_on_the_home_page(self):
        offered = await self.offered()
        self.assertEqual(list(offered), ["ACCEPTED", "DECLINED", "TENTATIVE"])
        await self.guest.post(offered["ACCEPTED"], {"answer": "ACCEPTED"}, accept=JSON)
        self.assertIn('value="ACCEPTED" aria-pressed="true"', (await self.guest.get(self.url)).text)
        self.assertEqual(await self.offered(), {})

    async def test_a_canceled_invitation_asks_for_no_response(self):
        [event] = await self.events()
        path = event["url"].replace("/events/", "/delete/")
        await self.browser.post(path, {"etag": event["etag"], "scope": "all"}, accept=JSON)
        self.assertIn("has canceled", (await self.guest.get("/")).text)
        self.assertEqual(await self.offered(), {})

    async def test_yes_is_the_primary_button_until_the_user_responds(self):
        self.assertEqual(await self.emphasized(self.guest, self.url), ["Yes"])
        path = self.url.replace("/events/", "/answer/")
        await self.guest.post(path, {"answer": "DECLINED"}, accept=JSON)
        self.assertEqual(await self.emphasized(self.guest, self.url), [])
        own = (await self.events())[0]["url"]
        self.assertEqual(await self.emphasized(self.browser, own), ["Edit"])

    async def test_an_invitation_that_may_be_forged_is_not_easy_to_accept(self):
        event = vevent("ORGANIZER:mailto:ada@penncloud", "ATTENDEE:mailto:grace@penncloud")
        text, author = vcalendar(event, method="REQUEST"), "kim@penncloud"
        await self.cloud.scheduling.reception.receive_mail(
            "grace", text, author, author, is_named=True
        )
        name = name_for("meeting")
        self.assertNotIn(f"/answer/{name}", (await self.guest.get("/")).text)
        self.assertEqual(await self.emphasized(self.guest, f"/calendar/default/events/{name}"), [])
