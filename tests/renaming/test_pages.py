"""Tests that pages show the new name of a renamed user."""

from __future__ import annotations

from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.objects import CalendarObject
from tests.services.calendars.invitations import vcalendar, vevent
from tests.web.core.case import FrontendCase


class PageTests(FrontendCase):
    async def log_in(self, name):
        await self.frontend.context.cloud.accounts.create(
            name, "correct horse", reserved_names=True
        )
        browser = self.frontend.browser()
        await browser.log_in(name)
        return browser

    async def test_an_empty_mailbox_tells_the_new_address(self):
        browser = await self.log_in("miller")
        await self.frontend.context.cloud.renaming.rename("admin", "miller", "king")
        for url in ("/", "/mail/inbox"):
            self.assertIn("Your address is king@", (await browser.get(url)).text, url)

    async def test_the_owner_of_a_calendar_and_of_a_link_has_the_new_name(self):
        cloud, admin = self.frontend.context.cloud, await self.log_in("admin")
        await self.log_in("miller")
        sharing = cloud.feature(CalendarsFeature).sharing
        await sharing.share(await cloud.calendars.open("miller"), ["admin"], "read")
        await sharing.set_link(await cloud.calendars.open("miller"), "read")
        await cloud.renaming.rename("admin", "miller", "king")
        settings = await admin.get("/calendar/miller~default/settings")
        self.assertIn("This calendar belongs to king.", settings.text)
        links = await admin.get("/admin/links")
        self.assertIn(">king</a>", links.text)
        self.assertIn("owned by king", links.text)
        # A preview reads the links page by page, in the order of the keys.
        self.assertIn("public link", (await admin.get("/admin/deletions/king")).text)

    async def test_what_exists_at_the_rename_shows_the_new_name(self):
        cloud, ann = self.frontend.context.cloud, await self.log_in("ann")
        await self.log_in("miller")
        await cloud.people.update("miller", full_name="Robin Example")
        await cloud.people.follow("miller")
        await cloud.renaming.rename("admin", "miller", "quondam")
        meeting = vevent(
            "ORGANIZER:mailto:quondam@penncloud", "ATTENDEE:mailto:ann@penncloud", uid="talk"
        )
        calendar = await cloud.calendars.open("miller")
        await calendar.put("talk.ics", CalendarObject(vcalendar(meeting).encode()))
        copy = await (await cloud.calendars.open("ann")).find("talk")
        await cloud.renaming.rename("admin", "miller", "king")
        conversation = (await ann.get("/chat/with/king")).header("location")
        for url, expected in (
            (conversation, "<small>king</small>"),
            ("/contacts?book=people", "/cards/king.vcf"),
            ("/contacts/books/people/cards/king.vcf", "Robin Example"),
            ("/contacts/books/people/cards/miller.vcf", "Robin Example"),
            (f"/calendar/default/events/{copy.name}", "<small>king@penncloud</small>"),
            (f"/calendar/default/duplicate/{copy.name}", "king@penncloud"),
        ):
            page = (await ann.get(url)).text
            self.assertTrue(expected in page, url)
            self.assertNotRegex(page, "quondam|>miller<|miller.vcf", url)

    async def test_a_refused_login_does_not_tell_the_old_name(self):
        await self.log_in("miller")
        await self.frontend.context.cloud.renaming.rename("admin", "miller", "king")
        browser = self.frontend.browser()
        await browser.get("/login")
        page = await browser.post("/login", {"name": "king", "password": "wrong"})
        self.assertIn('value="king"', page.text)
        self.assertNotIn("miller", page.text)

    async def test_an_administrator_hides_and_releases_names(self):
        cloud, admin = self.frontend.context.cloud, await self.log_in("admin")
        await self.log_in("miller")
        await admin.get("/admin/renames/miller")
        await admin.post("/admin/renames/miller", {"new": "meant"})
        await admin.post("/admin/renames/meant", {"new": "king", "hide": "on"})
        self.assertTrue(cloud.renamed.hides_old("miller"))
        self.assertIn("Release name: meant", (await admin.get("/admin/renames/king")).text)
        await admin.post("/admin/renames/king", {"release": "meant"})
        self.assertEqual(cloud.renamed.all_names("miller"), ["king", "miller"])
