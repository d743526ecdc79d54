"""A booking page and its visitor. It is Tuesday, 14 November 2023, 22:13 UTC."""

import email
import email.policy
import re
from datetime import datetime

from penncloud.services.calendars.booking.feature import BookingFeature
from tests.web.api.case import Client, basic
from tests.web.calendars.pages_case import PagesCase

SETTINGS = {"title": "Office hours", "time_zone": "berlin", "hours": ["", "", "9-11", *[""] * 4]}
SETTINGS |= {"duration_minutes": 60, "horizon_days": 3}
NINE = int(datetime.fromisoformat("2023-11-15T09:00+01:00").timestamp())
TEN = NINE + 3600


class BookingCase(PagesCase):
    async def setUp(self):
        await super().setUp()
        self.feature = self.cloud.feature(BookingFeature)
        self.api = Client(self.frontend, basic("ada"))
        self.visitor, self.seen = self.frontend.browser(), set()

    async def new_page(self, **changes):
        self.page = await self.api.call("POST", "/booking-pages", SETTINGS | changes)
        self.path = self.page["path"]

    async def slots(self, query=""):
        page = await self.visitor.get(self.path + query)
        return re.findall(r'start=\d+">([^<]*)<', page.text)

    async def status(self, path=""):
        return (await self.visitor.get(path or self.path)).status

    async def mails(self):
        items = [x async for x in self.cloud.mail.queue.all() if x.id not in self.seen]
        self.seen |= {each.id for each in items}
        raws = [await self.cloud.mail.bodies.read_all(each.message_id, 10**6) for each in items]
        return [email.message_from_bytes(raw, policy=email.policy.default) for raw in raws]

    async def ask(self, start=NINE, address="kim@example.org", name="Kim"):
        await self.visitor.get(f"{self.path}?start={TEN}")
        fields = {"start": str(start), "name": name, "address": address, "zone": "Asia/Tokyo"}
        return await self.visitor.post(self.path, fields)

    async def link(self, *arguments, **options):
        await self.ask(*arguments, **options)
        (self.mail,) = await self.mails()
        return re.search(r"/book/\S+", self.mail.get_body(["plain"]).get_content())[0]

    async def booked(self):
        link = await self.link()
        self.assertEqual((await self.visitor.post(link, {"start": str(NINE)})).status, 303)
        return link

    async def invitation(self):
        (mail,) = await self.mails()
        self.assertIn("kim@example.org", mail["to"])
        return next(x for x in mail.walk() if x.get_content_type() == "text/calendar").get_content()

    async def news(self):
        return [each.title for each in (await self.cloud.notifications.news("ada")).notifications]
