"""An owner makes a booking page, and a visitor in another time zone books, reschedules and cancels."""

from __future__ import annotations

from playwright.sync_api import expect

from tests.journeys.mail_case import MailCase
from tests.tiers import second_tier


class BookingJourney(MailCase):
    @second_tier
    def test_a_visitor_books_office_hours(self) -> None:
        owner, mailbox = self.new_user("oriana"), self.new_user("kimiko")
        visitor = self.new_visitor("visitor", timezone_id="Asia/Tokyo")
        page, public = owner.page, visitor.page
        page.goto(self.origin(owner) + "/calendar/booking-page")
        page.get_by_label("Title").fill("Office hours")
        page.get_by_label("Time zone").fill("UTC")
        page.get_by_label("Minimum notice").fill("24")
        page.get_by_label("Days that can be booked ahead").fill("120")
        self.check_page(owner)
        page.get_by_role("button", name="Save").click()
        link = page.locator(".booking-link a").get_attribute("href")
        self.check_page(owner)

        public.goto(f"{self.origin(owner)}{link}")
        expect(public.get_by_label("Time zone")).to_have_value("Asia/Tokyo")
        self.check_page(visitor)
        public.locator(".booking-slots a").last.click()
        public.get_by_label("Your name").fill("Kimiko")
        public.get_by_label("Your email address").fill("kimiko@penncloud")
        self.check_page(visitor)
        public.keyboard.press("Enter")
        expect(public.get_by_role("heading", name="Check your email")).to_be_visible()

        self.open(mailbox, "Confirm your booking of “Office hours”")
        mailed = mailbox.page.locator('a[href*="/book/"]').first.inner_text()
        public.goto(self.origin(owner) + mailed[mailed.index("/book/") :])
        public.get_by_role("button", name="Confirm this time").click()
        expect(public.get_by_text("Your booking is confirmed.")).to_be_visible()
        self.check_page(visitor)
        first = public.locator(".booking-time").inner_text()
        public.get_by_role("link", name="Choose another time").click()
        public.get_by_role("link", name="Next month").click()
        expect(public.get_by_role("link", name="Previous month")).to_be_visible()
        public.locator(".booking-slots a").last.click()
        public.get_by_role("button", name="Confirm this time").click()
        expect(public.get_by_text("Your booking is confirmed.")).to_be_visible()
        self.assertNotEqual(public.locator(".booking-time").inner_text(), first)
        page.goto(self.origin(owner) + "/notifications")
        expect(page.get_by_text("Kimiko has rescheduled “Office hours”")).to_be_visible()

        public.get_by_role("link", name="Cancel the booking").click()
        public.get_by_role("button", name="Cancel the booking").click()
        expect(public.get_by_text("This booking is canceled.")).to_be_visible()

    @second_tier
    def test_hours_are_chosen_and_a_colleague_books_by_keyboard(self) -> None:
        owner, colleague = self.new_user("ottilie.hours"), self.new_user("kasimir.keys")
        page, public, keys = owner.page, colleague.page, colleague.page.keyboard
        page.goto(self.origin(owner) + "/calendar")
        page.get_by_role("link", name="Booking pages").click()
        page.get_by_role("link", name="New booking page").click()
        page.get_by_label("Title").fill("Night shifts")
        page.get_by_label("Time zone").fill("UTC")
        page.get_by_label("Duration").fill("120")
        page.get_by_label("Question for the visitor").fill("Which sample?")
        monday, friday = (page.get_by_role("group", name=day) for day in ("Mon", "Fri"))
        monday.get_by_role("button", name="Add hours").click()
        monday.get_by_label("End time").nth(1).fill("02:00")
        monday.get_by_role("button", name="Copy").click()
        expect(friday.get_by_text("Ends on the next day").nth(1)).to_be_visible()
        remove = page.get_by_role("button", name="Remove these hours")
        for _ in range(10):
            remove.first.click()
        expect(friday.get_by_role("button", name="Add hours")).to_be_focused()
        page.get_by_role("button", name="Add a date").click()
        for label, value in (
            ("Date", "2037-03-04"),
            ("Start time", "21:00"),
            ("End time", "01:00"),
        ):
            page.locator("[data-period]").get_by_label(label, exact=True).fill(value)
        page.get_by_role("button", name="Add a date").click()
        self.check_page(owner)
        page.get_by_role("button", name="Save").click()
        link = page.locator(".booking-link a").get_attribute("href")

        public.goto(f"{self.origin(owner)}{link}?zone=UTC")
        colleague.slow_down()
        days, slots = public.locator("[data-day]"), public.locator(".booking-slots a")
        expect(days).to_have_text(["4", "5"])
        days.first.focus()
        keys.press("ArrowRight")
        keys.press("Enter")
        expect(public.get_by_role("heading", name="5 March")).to_be_visible()
        expect(days.last).to_be_focused()
        public.get_by_label("Time zone").select_option("Asia/Tokyo")
        expect(days).to_have_text(["5", "6"])
        expect(slots).to_have_text(["06:00", "08:00"])
        self.check_page(colleague)
        days.first.focus()
        keys.press("Tab")
        expect(slots.first).to_be_focused()
        keys.press("Enter")
        public.get_by_label("Which sample?").fill("Graphene")
        self.check_page(colleague)
        public.get_by_role("button", name="Book this time").press("Enter")
        expect(public.get_by_text("Your booking is confirmed.")).to_be_visible()
        expect(public.locator(".booking-time")).to_contain_text("5 March 2037")
