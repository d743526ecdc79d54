"""The month of a booking page, and the form in which its hours are chosen."""

import html
import re

from tests.web.calendars.booking_case import BookingCase

FORM = "/calendar/booking-page"
WEDNESDAYS = ["", "", "09:00-11:00", "", "", "", ""]


class MonthTests(BookingCase):
    """It is Tuesday, 14 November 2023, 22:13 UTC."""

    async def month(self, query=""):
        """Return the days that have slots, the chosen one, and the links to other months."""
        page = (await self.visitor.get(self.path + query)).text
        days = re.findall(r'data-day="2\d{3}-([^"]*)"', page)
        chosen = re.findall(r'data-day="2\d{3}-([^"]*)" aria-current', page)
        return days, "".join(chosen), re.findall(r'<a [^>]*"(\w+) month"', page)

    async def test_the_month_has_the_days_with_slots_up_to_the_horizon(self):
        await self.new_page(hours=WEDNESDAYS, horizon_days=25)
        self.assertEqual(await self.month(), (["11-15", "11-22", "11-29"], "11-15", ["Next"]))
        self.assertEqual(await self.month("?from=2023-12-01"), (["12-06"], "12-06", ["Previous"]))

    async def test_a_day_without_slots_leads_to_the_nearest_one(self):
        await self.new_page(hours=WEDNESDAYS, horizon_days=25)
        for asked, chosen in (
            ("2023-11-22", "11-22"),
            ("2023-11-23", "11-29"),
            ("2023-11-30", "11-29"),
            ("0001-01-01", "11-15"),
            ("9999-12-31", "12-06"),
        ):
            self.assertEqual((await self.month(f"?from={asked}"))[1], chosen, asked)

    async def test_the_days_are_those_of_the_visitor(self):
        await self.new_page(hours=WEDNESDAYS, horizon_days=25)
        days, _, _ = await self.month("?zone=Pacific/Honolulu")
        self.assertEqual(days, ["11-14", "11-21", "11-28"])

    async def test_the_page_opens_with_the_first_month_that_has_slots(self):
        await self.new_page(hours=WEDNESDAYS, horizon_days=60)
        await self.store("DTSTART:20231114T000000Z", "DTEND:20240101T000000Z")
        self.assertEqual(await self.month(), (["01-03", "01-10"], "01-03", ["Previous"]))
        page = await self.visitor.get(f"{self.path}?from=2023-12-01")
        self.assertIn("No free times in this month", page.text)

    async def test_a_taken_slot_leads_to_the_others_of_its_day(self):
        await self.new_page(hours=WEDNESDAYS, horizon_days=25)
        await self.store("DTSTART:20231122T080000Z", "DTEND:20231122T090000Z")
        self.assertEqual((await self.month("?start=1700640000"))[1], "11-22")
        self.assertEqual(await self.slots("?start=1700640000"), ["10:00"])


class HoursFormTests(BookingCase):
    async def rows(self, page):
        """Return the values of the time and date inputs, as a browser would send them."""
        fields = {}
        for name, value in re.findall(
            r'type="(?:time|date)" name="(\w+-\w+)" value="([^"]*)"', page.text
        ):
            fields.setdefault(name, []).append(value)
        return fields

    async def fields(self, path):
        page = await self.browser.get(path)
        base = html.unescape(re.search(r'name="base" value="([^"]*)"', page.text)[1])
        return {"title": "Lab", "time_zone": "UTC", "base": base} | await self.rows(page)

    async def submit(self, changes, path=FORM):
        return await self.browser.post(path, await self.fields(path) | changes)

    async def stored(self):
        [page] = await self.feature.pages.of("ada")
        return list(page.settings.hours), list(page.settings.dates)

    async def test_chosen_times_mean_what_the_inputs_show(self):
        closed = {f"{name}-{day}": [""] for name in ("start", "end") for day in range(7)}
        week = {"start-0": ["10:00", "02:00", ""], "end-0": ["12:00", "04:00", ""]}
        week |= {"start-4": ["22:00"], "end-4": ["02:00"], "start-6": ["18:00"], "end-6": ["00:00"]}
        dates = {"date-dates": ["2023-12-04", "2023-12-05", "2023-12-05", ""]}
        dates |= {
            "start-dates": ["", "16:00", "19:00", ""],
            "end-dates": ["", "18:00", "20:10", ""],
        }
        self.assertEqual((await self.submit(closed | week | dates)).status, 303)
        hours = ["02:00-04:00, 10:00-12:00", "", "", "", "22:00-02:00", "", "18:00-24:00"]
        self.assertEqual(
            await self.stored(), (hours, ["2023-12-04", "2023-12-05 16:00-18:00, 19:00-20:10"])
        )

    async def test_saving_the_form_keeps_the_hours_and_can_remove_the_last_date(self):
        hours = ["00:00-24:00", "09:05-09:50, 23:00-01:00", "", "", "08:00-08:00", "", ""]
        dates = ["2023-12-04", "2023-12-05 16:00-18:00, 19:00-24:00"]
        await self.new_page(hours=hours, dates=dates)
        path = f"{FORM}?key={self.page['key']}"
        self.assertEqual((await self.submit({}, path)).status, 303)
        self.assertEqual(await self.stored(), (hours, dates))
        await self.submit({f"{name}-dates": [""] for name in ("date", "start", "end")}, path)
        self.assertEqual(await self.stored(), (hours, []))

    async def test_an_old_form_keeps_the_hours_that_somebody_else_has_changed(self):
        await self.new_page(
            hours=["18:00-24:00", *[""] * 6], dates=["2023-12-04", "2023-12-05 16-18, 19-24"]
        )
        path = f"{FORM}?key={self.page['key']}"
        opened = await self.fields(path)
        changes = {"start-0": "", "end-0": "", "start-2": "09:00", "end-2": "11:00"}
        changes |= {"date-dates": "2023-12-06", "start-dates": "", "end-dates": ""}
        await self.submit(changes, path)
        self.assertEqual((await self.browser.post(path, opened)).status, 303)
        self.assertEqual(await self.stored(), (WEDNESDAYS, ["2023-12-06"]))

    async def test_an_incomplete_row_is_refused_and_shown_again(self):
        for changes, cause in (
            ({"start-5": ["10:00", ""], "end-5": ["", ""]}, "both a start and an end"),
            ({"start-dates": ["10:00", ""], "end-dates": ["11:00", ""]}, "Choose the date"),
            ({"start-5": ["10:00", "11:00", ""], "end-5": ["12:00", "13:00", ""]}, "overlap"),
        ):
            page = await self.submit(changes)
            self.assertEqual(page.status, 422)
            self.assertIn(cause, page.text)
            shown = await self.rows(page)
            self.assertEqual({name: shown[name] for name in changes}, changes)
