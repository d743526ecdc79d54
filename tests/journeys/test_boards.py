"""The board of a task list: dragging, the keyboard, touch and live updates."""

from __future__ import annotations

from playwright.sync_api import expect

from tests.journeys.browser import PHONE
from tests.journeys.calendar_case import CalendarCase
from tests.tiers import second_tier

BOARD = "/tasks?list=default&board=1"


def titles(page, column):
    return page.get_by_role("region", name=column).locator(".cards [data-depth='0'] .title")


def middle(locator):
    box = locator.bounding_box()
    return box["x"] + box["width"] / 2, box["y"] + box["height"] / 2


class BoardJourney(CalendarCase):
    def open_board(self, visitor):
        page = visitor.page
        page.goto(self.origin(visitor) + "/tasks?list=default")
        page.get_by_role("link", name="Board").click()
        page.get_by_label("New task in “To do”").click()
        page.keyboard.type("Poster\nBudget\nRooms\n")
        expect(titles(page, "To do")).to_have_text(["Poster", "Budget", "Rooms"])
        return page

    @second_tier
    def test_cards_move_by_mouse_and_keyboard_and_another_tab_follows(self):
        visitor = self.new_user("bea.board")
        page, other = self.open_board(visitor), visitor.page.context.new_page()
        other.goto(self.origin(visitor) + BOARD)
        other.get_by_label("New task in “In progress”").fill("Half a tit")
        page.bring_to_front()
        visitor.slow_down()

        page.mouse.move(*middle(page.get_by_role("link", name="Budget")))
        page.mouse.down()
        page.mouse.move(*middle(page.locator("#cards-of-doing")), steps=4)
        page.mouse.up()
        expect(titles(other, "In progress")).to_have_text(["Budget"])
        expect(other.get_by_label("New task in “In progress”")).to_have_value("Half a tit")
        expect(page.get_by_role("dialog")).to_have_count(0)

        page.get_by_role("link", name="Rooms").focus()
        for key in ("Up", "Right", "Down"):
            page.keyboard.press(f"Shift+Arrow{key}")
        expect(titles(other, "In progress")).to_have_text(["Budget", "Rooms"])
        page.keyboard.press("Shift+ArrowRight")
        expect(titles(other, "Done")).to_have_text(["Rooms"])
        self.assertIn("STATUS:COMPLETED", self.exported(visitor))
        page.keyboard.press("z")
        expect(titles(page, "In progress")).to_have_text(["Budget", "Rooms"])

        page.get_by_role("button", name="Add a column").click()
        page.keyboard.type("Review\n")
        page.get_by_role("button", name="Actions for Review").click()
        page.get_by_role("button", name="Move before “In progress”").click()
        expect(other.locator(".board header h2")).to_have_text(
            ["To do", "Review", "In progress", "Done"]
        )
        self.check_page(visitor)

    @second_tier
    def test_cards_move_by_touch_and_a_swipe_scrolls(self):
        viewport = {"width": PHONE[0], "height": PHONE[1]}
        owner = self.new_user("ben.board")
        visitor = self.new_visitor("phone", viewport=viewport, has_touch=True, is_mobile=True)
        visitor.context.add_cookies(owner.context.cookies())
        visitor.page.goto(owner.page.url)
        page = self.open_board(visitor)
        session = page.context.new_cdp_session(page)

        def touch(kind, *points):
            fingers = [{"x": x, "y": y} for x, y in points]
            session.send("Input.dispatchTouchEvent", {"type": kind, "touchPoints": fingers})

        x, y = middle(page.get_by_role("link", name="Rooms"))
        top = page.get_by_role("link", name="Poster").bounding_box()["y"]
        touch("touchStart", (x, y))
        expect(page.locator(".dragged-card")).to_be_visible()
        for step in range(1, 5):
            touch("touchMove", (x, y + (top - y) * step / 4))
        touch("touchEnd")
        expect(page.get_by_text("Moved to “To do”, position 1")).to_be_visible()

        page.get_by_role("button", name="Actions for Poster").tap()
        page.get_by_role("button", name="Move to “In progress”").tap()
        self.wait_until_stored(visitor, "X-PENNCLOUD-COLUMN:doing")
        page.reload()
        expect(titles(page, "To do")).to_have_text(["Rooms", "Budget"])

        x, y = middle(page.get_by_role("link", name="Budget"))
        # On a slow machine, the finger would rest long enough to lift the card.
        page.clock.pause_at(page.evaluate("Date.now() / 1000") + 60)
        touch("touchStart", (x, y))
        for step in range(1, 5):
            touch("touchMove", (x - 25 * step, y))
        touch("touchEnd")
        page.clock.resume()
        expect(page.locator(".board")).not_to_have_js_property("scrollLeft", 0)
        self.check_page(visitor)
