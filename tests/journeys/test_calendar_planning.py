"""Moving around in the calendar on a slow network, touch, and the helps of the form of an event."""

from __future__ import annotations

import re

from playwright.sync_api import expect

from tests.journeys.browser import PHONE, wait_for
from tests.journeys.calendar_case import WEEK, CalendarCase
from tests.journeys.journey import ADMIN_PASSWORD
from tests.journeys.scriptless import (
    ScriptlessUser,
    in_session_of,
)
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S

# The titles that end within a line, or have a word on two lines.
CUT_TITLES = """() => [...document.querySelectorAll(".ec-event .title")].filter((title) => {
  const lines = title.getBoundingClientRect().height / parseFloat(getComputedStyle(title).lineHeight);
  const breaksWord = [...title.textContent.matchAll(/[a-z]+/gi)].some(({ 0: word, index }) => {
    const range = new Range();
    range.setStart(title.firstChild, index);
    range.setEnd(title.firstChild, index + word.length);
    return new Set([...range.getClientRects()].map(({ top }) => top)).size > 1;
  });
  return breaksWord || Math.abs(lines - Math.round(lines)) > 0.05;
}).map((title) => title.textContent)"""


@second_tier
class MovingJourney(CalendarCase):
    def test_keys_act_on_what_is_chosen_and_the_place_is_kept(self):
        visitor = self.new_user("mona.moves")
        page, keys = visitor.page, visitor.page.keyboard
        self.add(in_session_of(visitor), "Far", "DTSTART:20370318T100000", "DURATION:PT1H")
        self.add(in_session_of(visitor), "Near", "DTSTART:20370304T100000", "DURATION:PT1H")
        self.open_week(visitor)
        far, near = (page.get_by_role("button", name=x) for x in ("Far", "Near"))
        expect(near).to_be_visible()
        visitor.slow_down()
        page.evaluate("window.isSamePage = true")

        keys.type("jjcDinner with Jack\n")
        expect(page.get_by_role("button", name="Dinner with Jack")).to_contain_text("Mar 18")
        self.wait_until_stored(visitor, "SUMMARY:Dinner with Jack")
        expect(far).to_be_visible()
        hours = page.locator(".ec-main")
        hours.evaluate("(element) => { element.scrollTop = 450; }")
        page.go_back()
        page.go_back()
        expect(near).to_be_visible()
        expect(hours).to_have_js_property("scrollTop", 450)

        page.get_by_role("button", name="Wednesday, March 4, 2037").focus()
        for key in ("ArrowDown", "ArrowDown", "Enter", "d"):
            keys.press(key)
        expect(page.locator("#period")).to_have_text("March 18, 2037")
        expect(far).to_be_visible()
        self.assertTrue(page.evaluate("window.isSamePage"))
        page.locator(".apps").get_by_role("link", name="Contacts").click()
        page.locator(".apps").get_by_role("link", name="Calendar").click()
        expect(page.locator("#period")).to_have_text("March 18, 2037")

    def test_changes_show_at_once_and_are_taken_back(self):
        visitor = self.new_user("ulla.undoes")
        page = visitor.page
        title = "Wednesday seminar on microbiology"
        self.add(in_session_of(visitor), title, "DTSTART:20370304T100000", "DURATION:PT50M")
        self.open_week(visitor)
        event = page.get_by_role("button", name=title)
        expect(event).to_be_visible()
        self.assertEqual(page.locator("article[role=button]").count(), 0)
        visitor.slow_down()

        held = self.hold(page, "**/delete/**")
        event.press("Delete")
        expect(event).to_be_hidden()
        with visitor.ignoring("409"):
            refusal = {"error": "It has changed."}
            wait_for(page, lambda: held, "the request")[0].fulfill(status=409, json=refusal)
            expect(page.locator("[data-notice]")).to_contain_text("It has changed.")
            expect(event).to_be_visible()
        page.unroute("**/delete/**")

        held = self.hold(page, lambda url: url.endswith("/calendar/new"))
        page.keyboard.type("cLunch\n")
        lunch = page.locator(".ec-event", has_text="Lunch")
        expect(lunch).to_be_attached()
        with visitor.ignoring("409"):
            wait_for(page, lambda: held, "the request")[0].fulfill(status=409, json=refusal)
            expect(page.get_by_label("Title")).to_have_value("Lunch")
            expect(page.locator("#panel .problem")).to_have_text("It has changed.")
            expect(lunch).not_to_be_attached()
        page.get_by_role("link", name="Cancel").click()

        with page.expect_response("**/calendar/undo") as undone:
            event.press("Delete")
            page.keyboard.press("z")
            expect(event).to_be_visible()
        self.assertTrue(undone.value.ok)
        for day in ("Thu", "Fri"):
            event.press("Shift+ArrowRight")
            expect(event).to_contain_text(day)
        self.wait_until_stored(visitor, "20370306T100000")
        expect(page.locator("[data-notice]")).to_contain_text("Event moved")
        page.keyboard.press("z")
        self.wait_until_stored(visitor, "20370305T100000")

        page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        for key, view in (("w", ".ec-week-view"), ("m", ".ec-day-grid")):
            page.keyboard.press(key)
            expect(page.locator(f"{view} .ec-event .title")).to_be_visible()
            self.assertEqual(page.evaluate(CUT_TITLES), [])
            if key == "w":  # Each number is below its weekday, however narrow that letter is.
                expect(page.locator(".ec-col-head b").first).to_have_css("display", "block")

    def test_a_finger_turns_pages_moves_events_and_opens_their_menu(self):
        owner = self.new_user("tom.touches")
        self.add(in_session_of(owner), "Call", "DTSTART:20370311T100000", "DURATION:PT1H")
        size = {"width": PHONE[0], "height": PHONE[1]}
        phone = self.new_visitor("phone", viewport=size, has_touch=True, is_mobile=True)
        phone.context.add_cookies(owner.context.cookies())
        page, screen = phone.page, phone.context.new_cdp_session(phone.page)
        page.goto(self.origin(owner) + WEEK)
        event = page.get_by_role("button", name="Call")

        def touch(kind, *points):
            points = [{"x": x, "y": y} for x, y in points]
            screen.send("Input.dispatchTouchEvent", {"type": kind, "touchPoints": points})

        def hold_and_move(*offsets):
            box = wait_for(page, event.bounding_box, "the event")
            x, y = box["x"] + 15, box["y"] + 10
            touch("touchStart", (x, y))
            expect(page.locator(".ec-preview")).to_be_visible()
            for offset in offsets:
                touch("touchMove", (x + offset, y))
            touch("touchEnd")

        self.assertLess(wait_for(page, page.locator(".ec-main").bounding_box, "the grid")["y"], 60)
        touch("touchStart", (320, 20 + PHONE[1] / 2))
        touch("touchMove", (60, PHONE[1] / 2))
        touch("touchEnd")
        expect(event).to_contain_text("Mar 11")
        hold_and_move(-40, -140)
        expect(event).to_contain_text("Mar 8")
        self.wait_until_stored(owner, "20370308T100000")
        page.reload()
        hold_and_move()
        page.locator("#event-menu").get_by_role("button", name="Delete").tap()
        expect(event).to_be_hidden()
        expect(page.locator("#notices")).to_contain_text("Event deleted")

        page.touchscreen.tap(300, PHONE[1] - 250)
        expect(page.locator(".draft")).to_be_attached()
        expect(page.get_by_label("Title")).to_be_focused()
        page.keyboard.type("Walk")
        page.get_by_role("button", name="Save").tap()
        self.wait_until_stored(owner, "SUMMARY:Walk")


@second_tier
class PlanningJourney(CalendarCase):
    def test_times_of_other_zones_and_long_titles_from_right_to_left(self):
        """The time has the format of the others, and the title keeps its beginning."""
        visitor = self.new_user("rivka.reads")
        page, user = visitor.page, in_session_of(visitor)
        self.add(user, "Call", "DTSTART;TZID=Asia/Tokyo:20370304T230000", "DURATION:PT1H")
        self.add(user, " ".join(["משימה ארוכה"] * 14), "DTSTART;VALUE=DATE:20370306")
        self.open_week(visitor)
        page.get_by_role("button", name="Call").click()
        expect(page.locator(".facts dd").first).to_contain_text(
            re.compile(r":00\s[AP]M\s+11:00\sPM in Asia/Tokyo")
        )
        page.keyboard.press("Escape")
        expect(page.get_by_text("in Asia/Tokyo")).to_be_hidden()
        page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        page.keyboard.press("a")
        box = wait_for(page, page.locator("#agenda .title").last.bounding_box, "the title")
        self.assertLess(box["x"] + box["width"], PHONE[0])

    def test_an_event_gets_a_free_time_a_reminder_a_room_and_a_file(self):
        # The frontend that changes the setting knows it at once. Others read it some seconds later.
        url = self.cluster.frontend_url(1)
        admin = ScriptlessUser(url, "admin", timeout_s=PATIENCE_S)
        admin.log_in(ADMIN_PASSWORD)
        admin.post_form("/admin/settings/meetings", {"meeting_service": "meet.example.org"})
        self.addCleanup(admin.post_form, "/admin/settings/meetings", {"meeting_service": ""})
        visitor, guest = self.new_user("pia.plans", url), self.new_user("gus.guest")
        page = visitor.page
        self.add(in_session_of(guest), "Doctor", "DTSTART:20370303T120000Z", "DURATION:P2D")
        self.open_week(guest)
        page.goto(self.origin(visitor) + "/calendar/preferences")
        page.get_by_label("Notify me").select_option("15")
        page.get_by_role("button", name="Save").first.click()
        expect(page.get_by_text("Saved.")).to_be_visible()
        self.check_page(visitor)
        in_session_of(visitor).upload("agenda.txt", b"Tea")

        page.goto(self.origin(visitor) + "/calendar/new?start=2037-03-04T10:00")
        page.get_by_label("Title").fill("Review")
        page.get_by_label("Attendees").fill("gus.guest,")
        expect(page.locator(".free-times .state")).to_have_text(["Free", "Busy"])
        page.get_by_role("group", name="when everyone is free").get_by_role("button").first.click()
        expect(page.locator(".free-times .state")).to_have_text(["Free", "Free"])
        page.get_by_role("button", name="Add a meeting link").click()
        page.get_by_role("button", name="Attach from Files").click()
        page.get_by_role("checkbox", name="agenda.txt").press("Enter")
        expect(page.get_by_role("link", name="agenda.txt")).to_be_visible()
        self.check_page(visitor)
        page.get_by_role("button", name="Save").click()

        guest.page.get_by_role("button", name="Review").click()
        join = guest.page.get_by_role("link", name="Join").get_attribute("href")
        self.assertRegex(join, r"^https://meet\.example\.org/\w{20,}$")
        file = guest.page.get_by_role("link", name="agenda.txt").get_attribute("href")
        self.assertEqual(page.request.get(file + "?download=1").text(), "Tea")
        self.assertIn("TRIGGER:-PT15M", self.exported(visitor))
        self.check_page(guest)
