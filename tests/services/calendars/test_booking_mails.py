"""The mails that tell a visitor about a booking."""

from datetime import UTC, datetime

from penncloud.platform.i18n import Locale, speaking
from penncloud.platform.i18n.locales import choose_locale, language_tag
from penncloud.services.calendars.booking.feature import BookingFeature
from penncloud.services.calendars.booking.visits import booking_path
from tests.services.calendars.invitations import TrashCase

NINE = int(datetime(2027, 3, 8, 9, tzinfo=UTC).timestamp())
SETTINGS = {"title": "Tea", "time_zone": "UTC", "hours": ("9-12", *[""] * 6)}


class BookingMailTests(TrashCase):
    async def setUp(self):
        await super().setUp()
        self.booking = self.cloud.feature(BookingFeature)
        self.bookings, self.visits = self.booking.bookings, self.booking.visits

    async def last_text(self):
        (mail,) = await self.sent()
        return mail.get_body(("plain",)).get_content()

    async def book(self):
        """Book a slot, and return the visitor's secret."""
        page = await self.booking.pages.create("ada", "default", SETTINGS)
        opened = await self.booking.pages.open_link(page.owner, page.secret)
        await self.bookings.request(
            opened, NINE, name="Kim", address="kim@far.example", time_zone="UTC", client="10.0.0.1"
        )
        secret = (await self.last_text()).partition(booking_path("ada", ""))[2].split()[0]
        await self.bookings.book(await self.visits.open("ada", secret), NINE)
        return secret

    async def test_they_are_in_the_visitors_language_also_if_the_host_acts(self):
        with speaking(Locale("de", "de-DE")):
            secret = await self.book()
        self.assertIn("Wann: Mo., 8. März 2027, 09:00", await self.last_text())
        await self.delete("ada", (await self.visits.open("ada", secret)).uid)
        self.assertIn("Ihre Buchung „Tea: Kim“ ist abgesagt.", await self.last_text())

    async def test_they_do_not_attribute_the_visitors_changes_to_the_host(self):
        secret = await self.book()
        self.assertIn("Your booking “Tea: Kim” is confirmed.", await self.last_text())
        await self.bookings.book(await self.visits.open("ada", secret), NINE + 3600)
        self.assertIn("Your booking “Tea: Kim” has changed.", await self.last_text())
        await self.bookings.cancel(await self.visits.open("ada", secret))
        self.assertIn("Your booking “Tea: Kim” is canceled.", await self.last_text())

    def test_the_stored_tag_keeps_the_language(self):
        for accepted in ("de-CH", "zh-CN", "zh", "sv-SE, de;q=0.5", "en-GB", "sv", ""):
            locale = choose_locale(accepted)
            self.assertEqual(
                choose_locale(language_tag(locale)).language, locale.language, accepted
            )
