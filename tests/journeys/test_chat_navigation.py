"""Moving around in chat, and actions that show at once, on a slow network."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta

from playwright.sync_api import expect

from tests.journeys.browser import intercept
from tests.journeys.journey import PASSWORD, Journey
from tests.journeys.test_chat import POST_MANY, choose, field, message, post, press_on_last, texts
from tests.web.api.case import basic


def listed(page, name):
    return page.locator("#channels").get_by_role("link", name=name)


class Held:
    """Keeps back the requests to an address, until the test lets them pass."""

    def __init__(self, page, pattern):
        self._routes = []
        self._is_holding = True
        intercept(page, re.compile(pattern), self._hold)

    def _hold(self, route):
        if self._is_holding:
            self._routes.append(route)
        else:
            route.continue_()

    def release(self):
        self._is_holding = False
        for route in self._routes:
            route.continue_()


class ChatNavigationJourney(Journey):
    def open_channels(self, user, *names):
        """Return a user on a slow network. Each channel has the message "in NAME"; the first is open."""
        visitor = self.new_user(user)
        api = f"{self.origin(visitor)}/api/v1/chat/channels"
        headers = {"authorization": basic(user, PASSWORD)}
        for name in names:
            for url, data in (
                (api, {"name": name}),
                (f"{api}/{name}/messages", {"text": f"in {name}"}),
            ):
                self.assertTrue(visitor.context.request.post(url, data=data, headers=headers).ok)
        visitor.page.goto(f"{self.origin(visitor)}/chat/c/{names[0]}")
        expect(field(visitor.page)).to_be_focused()
        return visitor

    def test_text_goes_to_what_was_chosen(self):
        visitor = self.open_channels("nadia-moves", "nav-a", "nav-b")
        page, keys = visitor.page, visitor.page.keyboard
        page.evaluate("window.isSamePage = true")
        visitor.slow_down()
        keys.type("draft of a")
        held = Held(page, r"/chat/c/nav-b$")
        keys.press("Alt+ArrowDown")
        keys.type("for b\nhalf")
        expect(page.get_by_role("heading", level=1)).to_have_text("nav-b")
        expect(listed(page, "nav-a")).to_have_accessible_name("nav-a draft")
        held.release()
        expect(texts(page)).to_have_text(["in nav-b", "for b"])
        keys.type(" done")
        expect(field(page)).to_have_value("half done")
        expect(page).to_have_title(re.compile("#nav-b"))

        held = Held(page, "/panel")
        message(page, "in nav-b").hover()
        page.get_by_role("button", name="Reply in thread").click()
        keys.type("a reply\nand more")
        held.release()
        panel = page.locator(".side-panel")
        expect(texts(panel)).to_have_text(["in nav-b", "a reply"])
        keys.press("Escape")
        expect(message(page, "in nav-b")).to_contain_text("Draft of a reply")
        page.go_back()
        expect(field(panel)).to_have_value("and more")
        self.check_page(visitor)

        # Only the server knows which conversation this is.
        keys.press("Control+k")
        keys.type("nadia-moves")
        held = Held(page, "/chat/with/")
        page.get_by_role("option", name="nadia-moves").click()
        keys.type("a note\nunsent")
        held.release()
        expect(texts(page)).to_have_text(["a note"])
        expect(field(page)).to_have_value("unsent")

        listed(page, "nav-b").click()
        listed(page, "nav-a").click()
        expect(texts(page)).to_have_text(["in nav-a"])
        expect(field(page)).to_have_value("draft of a")
        expect(field(page)).to_be_focused()
        page.go_back()
        expect(texts(page)).to_have_text(["in nav-b", "for b"])
        self.assertTrue(page.evaluate("window.isSamePage"))

    def test_the_arrow_edits_a_message_that_is_still_being_sent(self):
        page = self.open_channels("nora-moves", "typos").page
        keys = page.keyboard
        # Enter comes before the message is stored, or after it.
        for word, early, late in (("one", "!\n", ""), ("two", "?", "!\n")):
            held = Held(page, "/messages$")
            keys.type(f"{word}\n")
            keys.press("ArrowUp")
            keys.type(early)
            held.release()
            expect(page.locator(".is-waiting")).to_have_count(0)
            keys.type(late)
        expect(page.locator(".edited")).to_have_count(2)
        expect(texts(page)).to_have_text(["in typos", "one!", "two?!"])
        expect(field(page)).to_be_focused()

    def test_a_channel_opens_where_it_was_left(self):
        visitor = self.open_channels("norbert-moves", "place-a", "place-b")
        page = visitor.page
        page.evaluate(POST_MANY, [[f"n{number}." for number in range(90)], ""])
        expect(message(page, "n89.")).to_be_in_viewport()
        seen = message(page, "n10.")
        seen.scroll_into_view_if_needed()
        expect(page.get_by_role("button", name="Jump to newest")).to_be_visible()
        top = seen.bounding_box()["y"]
        visitor.slow_down()

        listed(page, "place-b").click()
        expect(texts(page)).to_have_text(["in place-b"])
        listed(page, "place-a").click()
        expect(seen).to_be_in_viewport()
        self.assertAlmostEqual(seen.bounding_box()["y"], top, delta=1.5)

        apps = page.get_by_role("navigation", name="Main")
        apps.get_by_role("link", name="Contacts").click()
        expect(page.locator("#channels")).to_have_count(0)
        page.wait_for_load_state()
        apps.get_by_role("link", name="Chat").click()
        expect(seen).to_be_in_viewport()
        self.assertAlmostEqual(seen.bounding_box()["y"], top, delta=1.5)

    def test_nothing_written_is_lost_when_a_place_cannot_be_opened(self):
        visitor = self.open_channels("nelson-moves", "lost-a", "lost-b")
        page, keys = visitor.page, visitor.page.keyboard
        held = Held(page, "/attachments")
        file = {"name": "late.txt", "mimeType": "text/plain", "buffer": b"late"}
        page.locator(".composer input[type=file]").set_input_files(file)
        with visitor.ignoring("503"):
            intercept(page, "**/chat/c/lost-b", lambda route: route.fulfill(status=503))
            listed(page, "lost-b").click()
            keys.type("kept")
            retry = page.get_by_role("link", name="Try again")
            expect(retry).to_be_visible()
            page.unroute("**/chat/c/lost-b")
            retry.click()
            expect(texts(page)).to_have_text(["in lost-b"])
        expect(field(page)).to_have_value("kept")
        held.release()
        expect(listed(page, "lost-a")).to_have_accessible_name("lost-a draft")
        listed(page, "lost-a").click()
        expect(page.get_by_role("button", name="Remove late.txt")).to_be_visible()

        post(page, "See [this](/chat/c/lost-a?thread=00000000000000aa) and [that](/chat/c/gone)")
        with visitor.ignoring("404"):
            held = Held(page, "/panel")
            page.get_by_role("link", name="this", exact=True).click()
            keys.type("too late")
            held.release()
            expect(page.locator(".side-panel")).to_have_count(0)
            expect(field(page)).to_have_value("too late")
            page.get_by_role("link", name="that", exact=True).click()
            expect(page.get_by_role("heading", name="Channel not found")).to_be_visible()
        page.go_back()
        message(page, "See").get_by_role("link", name="late.txt").first.click()
        expect(page.get_by_role("dialog")).to_contain_text("late")
        page.go_back()
        expect(page.get_by_role("dialog")).to_be_hidden()
        expect(field(page)).to_have_value("too late")

    def test_actions_show_at_once_and_are_taken_back(self):
        visitor = self.open_channels("nuria-moves", "acts")
        page, keys = visitor.page, visitor.page.keyboard
        visitor.slow_down()
        first, notice = message(page, "in acts"), page.locator("[data-notice]")
        # The time to undo must not run out.
        page.clock.install()
        page.clock.pause_at(datetime.now(UTC) + timedelta(hours=1))
        held = Held(page, r"/messages/\w+")
        press_on_last(page, "p")
        expect(first).to_contain_text("Pinned by you")
        keys.press("z")
        expect(first).not_to_contain_text("Pinned")
        keys.press("r")
        keys.type("pizza\n")
        expect(page.get_by_role("button", name="🍕 1", pressed=True)).to_be_visible()

        # The keys come before the text that they change.
        field(page).press("ArrowUp")
        keys.type(", **too**")
        keys.press("Enter")
        held.release()
        expect(first.locator(".message-text strong")).to_have_text("too")
        page.reload()
        expect(texts(page)).to_have_text(["in acts, too"])
        expect(first).to_contain_text("🍕 1")
        expect(first).not_to_contain_text("Pinned")

        refusal = {"status": 403, "json": {"error": "Not now."}}
        page.route(
            re.compile(r"/messages/\w+"),
            lambda route: (
                route.fulfill(**refusal) if route.request.post_data else route.continue_()
            ),
        )
        with visitor.ignoring("403"):
            page.get_by_role("button", name="🍕 1").click()
            expect(notice).to_contain_text("Not now.")
            expect(page.get_by_role("button", name="🍕 1", pressed=True)).to_be_visible()
            choose(page, "in acts", "Edit")
            page.get_by_label("Edit message").fill("refused")
            with page.expect_response(lambda response: response.status == 403):
                keys.press("Enter")
            expect(page.get_by_label("Edit message")).to_have_value("refused")
            page.get_by_role("button", name="Cancel").click()
            expect(texts(page)).to_have_text(["in acts, too"])
        post(page, "by mistake")
        expect(message(page, "by mistake")).to_be_visible()
        press_on_last(page, "Delete")
        expect(texts(page)).to_have_count(1)
        keys.press("z")
        expect(texts(page)).to_have_count(2)
