"""Threads, saved messages, reminders, forwarding and previews of links in a browser."""

from __future__ import annotations

import json
import re

from playwright.sync_api import expect

from tests.journeys.journey import PASSWORD, Journey
from tests.journeys.test_calendar_planning import WEEK, CalendarCase
from tests.journeys.test_chat import choose, message, post, press_on_last, stored
from tests.web.api.case import basic


class ViewsJourney(Journey):
    def api(self, visitor, path, method="POST", part="chat", **body):
        url = f"{self.cluster.url.rstrip('/')}/api/v1/{part}/{path}"
        headers = {
            "authorization": basic(visitor.name, PASSWORD),
            "content-type": "application/json",
        }
        response = visitor.context.request.fetch(
            url, method=method, data=json.dumps(body), headers=headers
        )
        self.assertTrue(response.ok, response.text())
        return response.json() if response.body() else None

    def meet(self, first, second):
        """Return two users in a channel with the name of the first, who has written "Plan" there."""
        one, other = self.new_user(first), self.new_user(second)
        self.api(one, "channels", name=first)
        self.api(other, f"channels/{first}/messages", text="Hello")
        root = self.api(one, f"channels/{first}/messages", text="Plan")
        return one, other, root

    def go(self, visitor, path):
        visitor.page.goto(self.cluster.url.rstrip("/") + path)

    def test_a_reply_marks_its_channel_and_is_read_in_threads(self):
        tara, ugo, root = self.meet("tara", "ugo")
        page, replies = tara.page, "channels/tara/messages"
        self.api(tara, "channels/tara/read", "PUT")
        self.go(tara, "/chat/channels")
        channel = page.locator("#channels").get_by_role("link", name="tara")
        expect(channel).to_have_accessible_name("tara")
        tara.slow_down()
        self.api(ugo, replies, text="@tara look", thread=root["id"])
        expect(channel).to_have_accessible_name("tara new replies")
        threads = page.get_by_role("link", name="Threads 1 new")
        threads.click()
        expect(page.locator(".message-card")).to_contain_text("1 new")
        self.api(ugo, replies, text="And this", thread=root["id"])
        expect(page.locator(".message-card")).to_contain_text("2 new")
        self.check_page(tara)
        page.get_by_role("button", name="Mark as read").press("Enter")
        expect(threads).to_be_hidden()
        expect(channel).to_have_accessible_name("tara")

        page.get_by_role("link", name="Reply", exact=True).click()
        panel = page.locator(".side-panel")
        panel.get_by_label("Also send to").check()
        post(panel, "Decided")
        copy = message(page.locator(".message-column"), "Decided")
        expect(message(panel, "Decided")).to_contain_text("Also sent to the channel")
        panel.get_by_role("link", name="Close").click()
        copy.get_by_role("link", name="Replied in a thread").click()
        expect(stored(panel)).to_have_count(4)
        self.check_page(tara)

    def test_messages_are_saved_and_forwarded_by_keys(self):
        vito, wanda, _ = self.meet("vito", "wanda")
        page = vito.page
        self.go(vito, "/chat/c/vito")
        vito.slow_down()
        notice = page.locator("[data-notice]")
        press_on_last(page, "s")
        expect(notice).to_contain_text("Saved for later")
        choose(page, "Hello", "Remind me")
        vito.check_accessibility()
        page.get_by_role("button", name="Tomorrow").click()
        expect(notice).to_contain_text("You will be reminded on")

        press_on_last(page, "f")
        page.keyboard.type("wanda")
        expect(page.get_by_role("option").first).to_contain_text("wanda")
        vito.check_accessibility()
        page.keyboard.press("Enter")
        expect(page.get_by_label("Note")).to_be_focused()
        vito.check_accessibility()
        page.keyboard.type("For you\n")
        expect(notice).to_contain_text("Forwarded to wanda")
        self.go(wanda, "/chat/with/vito")
        expect(message(wanda.page, "For you").locator("blockquote")).to_contain_text("Plan")

        page.get_by_role("link", name="Saved").click()
        cards = page.locator(".message-card:visible")
        expect(cards).to_contain_text(["Reminder:", "Plan"])
        self.check_page(vito)
        with page.expect_response("**/chat/saved/remove"):
            cards.first.get_by_role("button", name="Done").press("Enter")
        expect(cards.get_by_role("button", name="Done")).to_be_focused()
        with page.expect_response(lambda x: x.url.endswith("/saved") and x.request.method == "GET"):
            page.keyboard.press("z")
        page.reload()
        expect(cards).to_contain_text(["Reminder:", "Plan"])

        page.locator("#channels").get_by_role("link", name="vito").click()
        marks = page.locator(".saved-mark")
        expect(marks).to_have_text(["Saved, with a reminder", "Saved"])
        choose(page, "Hello", "Remove from Saved")
        expect(marks).to_have_text(["Saved"])
        with page.expect_response(lambda x: x.url.endswith("/saved")):
            page.keyboard.press("z")
        page.reload()
        expect(marks).to_have_text(["Saved, with a reminder", "Saved"])

    def test_a_link_has_a_preview_only_for_those_who_may_see_it(self):
        xena, yves, root = self.meet("xena", "yves")
        self.api(xena, "channels", name="xena-private", private=True)
        secret = self.api(xena, "channels/xena-private/messages", text="Salaries")
        for each in (xena, yves):
            self.go(each, "/chat/c/xena")
        origin = self.origin(xena)
        post(xena.page, f"See {origin}{secret['url']} and {origin}{root['url']}")
        expect(xena.page.locator(".link-preview")).to_contain_text(["Salaries", "Plan"])
        expect(yves.page.locator(".link-preview")).to_have_text(["xena in #xena Plan"])
        self.check_page(xena)
        xena.page.locator(".link-preview").first.click()
        expect(message(xena.page, "Salaries")).to_be_focused()

    def test_the_addresses_of_an_event_have_previews_for_readers_of_its_calendar(self):
        zora, zeno, _ = self.meet("zora-plans", "zeno-reads")
        page = zora.page
        CalendarCase.store(self, zora, "Tea", "DTSTART:20370304T100000", "DURATION:PT1H")
        self.api(zora, "default/shares/zeno-reads", "PUT", "calendars", right="read")
        zora.context.grant_permissions(["clipboard-read", "clipboard-write"])
        self.go(zora, WEEK)
        page.get_by_role("button", name="Tea").click()
        page.get_by_role("link", name="Copy link").click()
        expect(page.get_by_text("Link copied")).to_be_visible()
        copied = page.evaluate("navigator.clipboard.readText()")
        page.goto(copied)
        expect(page).to_have_url(copied)
        for each in (zora, zeno):
            self.go(each, "/chat/c/zora-plans")
        post(page, f"See {copied}")
        expect(zeno.page.locator(".link-preview")).to_contain_text("Tea")

    def test_the_profile_card_has_the_clock_of_the_browser(self):
        wanda, walt, _ = self.meet("wanda-far", "walt-near")
        self.api(wanda, "profile", "PATCH", "account", time_zone="Asia/Kolkata")
        self.go(walt, "/chat/c/wanda-far")
        message(walt.page, "Plan").locator(".author").click()
        expect(walt.page.get_by_role("dialog", name="Profile")).to_contain_text(
            re.compile(r"\d:\d\d\s[AP]M local time \(Kolkata\)")
        )
