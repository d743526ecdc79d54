"""An old form of a calendar's or booking page's link lifts no limit that somebody has set meanwhile."""

from twisted.internet import reactor
from twisted.trial.unittest import TestCase

from penncloud.services.calendars.booking.feature import BookingFeature
from penncloud.services.calendars.feature import CalendarsFeature
from tests.edits.open_form import OpenForm
from tests.web.frontend import start_frontend


class LinkEditTests(TestCase):
    async def test_an_old_form_lifts_no_limit(self):
        frontend = start_frontend(reactor)
        self.addCleanup(frontend.stop)
        browser, cloud = frontend.browser(), frontend.context.cloud
        await browser.sign_up("ada")
        settings = {"title": "Hours", "time_zone": "UTC", "hours": ("09:00-12:00",) * 7}
        await cloud.feature(BookingFeature).pages.create("ada", "default", settings)
        view = await cloud.calendars.open("ada")
        await cloud.feature(CalendarsFeature).sharing.set_link(view, "read")
        for path in ("/calendar/booking", "/calendar/default/sharing"):
            first, second = [await OpenForm.load(browser, path, "expires") for _ in range(2)]
            self.assertEqual((await first.fill("expires", "2040-01-01").submit()).status, 303)
            self.assertEqual((await second.submit()).status, 303)
            self.assertEqual((await second.fill("expires", "2041-01-01").submit()).status, 409)
            shown = await OpenForm.load(browser, path, "expires")
            self.assertEqual(shown.value("expires"), "2040-01-01")
