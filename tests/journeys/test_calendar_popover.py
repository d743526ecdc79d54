"""The popover of the calendar: quick entry, details, keys, and the bottom sheet of a phone."""

from __future__ import annotations

from playwright.sync_api import expect

from tests.journeys.browser import PHONE, wait_for
from tests.journeys.calendar_case import CalendarCase
from tests.journeys.scriptless import in_session_of
from tests.tiers import second_tier


@second_tier
class PopoverJourney(CalendarCase):
    def assert_beside(self, page, anchor):
        def is_beside():
            box, popover = anchor.bounding_box(), page.locator("#panel").bounding_box()
            if not (box and popover):
                return False
            gaps = (
                popover["x"] - box["x"] - box["width"],
                box["x"] - popover["x"] - popover["width"],
            )
            return 0 <= max(gaps) < 20

        wait_for(page, is_beside, "the popover beside its anchor")
        expect(page.locator(":modal")).to_have_count(0)

    def test_an_event_is_entered_read_and_duplicated_beside_its_time(self):
        visitor = self.new_user("quinn.quick")
        page, keys = visitor.page, visitor.page.keyboard
        self.add(in_session_of(visitor), "Review", "DTSTART:20370304T100000", "DURATION:PT1H")
        self.open_week(visitor)
        review, panel = page.get_by_role("button", name="Review"), page.locator("#panel")
        box = wait_for(page, review.locator("..").bounding_box, "the event")
        x, y = box["x"] - box["width"] / 2, box["y"] + 5
        visitor.slow_down()

        held = self.hold(page, "**/calendar/new?*")
        page.mouse.move(x, y)
        page.mouse.down()
        page.mouse.move(x, y + 1.5 * box["height"], steps=3)
        page.mouse.up()
        keys.type("Lunch")
        expect(page.get_by_label("Start time")).to_have_value("10:00")
        self.assert_beside(page, page.locator(".draft", has_text="Lunch"))
        visitor.check_accessibility()
        keys.press("Enter")
        self.wait_until_stored(visitor, "SUMMARY:Lunch")
        self.assertEqual(held, [])
        page.unroute("**/calendar/new?*")

        page.mouse.click(x, y + 4 * box["height"])
        expect(panel).to_be_visible()
        page.mouse.click(x - box["width"], y + 4 * box["height"])
        expect(panel).to_be_hidden()
        expect(page.locator(".draft")).to_have_count(0)

        keys.type("qTea")
        page.get_by_label("Start time").fill("15:00")
        review.click(position={"x": 3, "y": 3})
        expect(panel.get_by_role("link", name="Edit")).to_be_focused()
        self.assert_beside(page, review.locator(".."))
        visitor.check_accessibility()
        keys.press("Escape")
        expect(review).to_be_focused()

        keys.press("q")
        expect(page.get_by_label("Title")).to_have_value("Tea")
        page.get_by_label("Start time").fill("15:00")
        panel.get_by_role("button", name="More options").click()
        expect(page.get_by_label("Location")).to_be_visible()
        expect(page.get_by_label("Title")).to_have_value("Tea")
        expect(page.get_by_label("Start time")).to_have_value("15:00")
        visitor.check_accessibility()
        page.get_by_role("link", name="Cancel").click()
        expect(review).to_be_focused()

        keys.press("Enter")
        panel.get_by_role("link", name="Duplicate").click()
        page.get_by_label("Start time").fill("13:00")
        page.get_by_role("button", name="Save").click()
        expect(review).to_have_count(2)

        page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        page.get_by_role("button", name="Lunch").click()
        expect(panel.get_by_role("link", name="Edit")).to_be_focused()
        sheet = panel.bounding_box()
        self.assertEqual((sheet["width"], round(sheet["y"] + sheet["height"])), PHONE)
        keys.press("Delete")
        expect(page.get_by_role("button", name="Lunch")).to_be_hidden()
        visitor.check()

    def test_an_invitation_is_sent_from_the_short_form_and_accepted_by_keyboard(self):
        host, guest = self.new_user("hedda.short"), self.new_user("gustav.short")
        page, keys = host.page, host.page.keyboard
        self.open_week(host)
        for title in ("Tea", "Lunch"):
            expect(page.locator("#grid .ec-body")).to_be_visible()
            keys.type(f"q{title}")
            keys.press("Tab")
            keys.type("gustav.short,")
            expect(page.locator("#panel .chip")).to_have_count(1)
            page.get_by_label("Location").fill("Attic")
            if title == "Lunch":
                page.get_by_role("button", name="More options").click()
                expect(page.get_by_label("Description")).to_be_visible()
                expect(page.get_by_label("Location")).to_have_value("Attic")
            else:
                day_width = page.locator("#grid .ec-col-head").first.bounding_box()["width"]
                self.assertLess(page.locator("#panel").bounding_box()["width"], 2.5 * day_width)
                host.check_accessibility()
            page.get_by_role("button", name="Save").click()
            self.wait_until_stored(guest, f"SUMMARY:{title}")
        self.assertEqual(self.exported(guest).count("LOCATION:Attic"), 2)

        guest.page.goto(self.origin(guest) + "/")
        self.check_page(guest)
        lunch = guest.page.locator("#notifications li", has_text="Lunch")
        lunch.get_by_role("button", name="Maybe").click()
        expect(guest.page.get_by_text("Response sent")).to_be_visible()
        expect(lunch).to_have_count(0)
        self.wait_until_stored(guest, "PARTSTAT=TENTATIVE")

        self.open_week(guest)
        guest.page.get_by_role("button", name="Tea").press("Enter")
        expect(guest.page.get_by_role("button", name="Yes")).to_be_focused()
        guest.page.keyboard.press("Enter")
        self.wait_until_stored(guest, "PARTSTAT=ACCEPTED")

    def test_the_week_of_a_phone_shows_the_whole_title_of_a_task(self):
        visitor = self.new_user("tamsin.narrow")
        title = "Return the library books today"
        self.add(in_session_of(visitor), title, "DUE;VALUE=DATE:20370304", kind="VTODO")
        visitor.page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        self.open_week(visitor)
        shown = visitor.page.locator("#grid .title", has_text=title)
        self.assertEqual(shown.evaluate("each => each.scrollHeight - each.clientHeight"), 0)
