"""The tools of the composer, and the card of a person."""

from __future__ import annotations

import re

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.journey import Journey
from tests.journeys.test_chat import field, message, post, stored, texts
from tests.journeys.test_chat_navigation import Held

_COPY = """(types) => {
  addEventListener("copy", (event) => {
    Object.entries(types).forEach(([type, text]) => event.clipboardData.setData(type, text));
    event.preventDefault();
  }, { once: true });
  document.execCommand("copy");
}"""


class ChatToolsJourney(Journey):
    def open_channel(self, user):
        visitor = self.new_user(user)
        self.cluster.penncloud("channel", "create", user, "--members", user)
        visitor.page.goto(f"{self.origin(visitor)}/chat/c/{user}")
        expect(field(visitor.page)).to_be_focused()
        return visitor

    def test_formatting_pasted_links_and_a_meeting(self):
        page = self.open_channel("tamsin-chats").page
        keys = page.keyboard
        for key, word in (("b", "very cold"), ("i", "ice"), ("Shift+X", "warm"), ("e", "-80")):
            keys.press(f"Control+{key}")
            keys.type(word)
            keys.press(f"Control+{key}")
            keys.type(" ")
        keys.type("manual")
        keys.press("Control+Shift+ArrowLeft")
        keys.press("Control+k")
        keys.type("https://example.org/m\n")
        marked = stored(page).locator(".message-text :is(strong, em, s, del, code, a)")
        expect(marked).to_have_text(["very cold", "ice", "warm", "-80", "manual"])

        keys.type("- one")
        keys.press("Shift+Enter")
        keys.type("- two ")
        keys.press("Control+a")
        page.get_by_role("button", name="Bold").click()
        expect(field(page)).to_have_value("- **one**\n- **two** ")
        page.get_by_role("button", name="Bold").click()
        expect(field(page)).to_have_value("- one\n- two ")

        field(page).fill("")
        html = (
            '<style>p { color: red }</style><p style="margin: 0">The plan is in the '
            '<a href="https://example.org/a_(b)">plan</a>, not <a href="javascript:x">here</a>.'
        )
        page.evaluate(
            _COPY, {"text/plain": "The plan is in the plan, not here.", "text/html": html}
        )
        keys.press("Control+v")
        pasted = "The plan is in the [plan](https://example.org/a_%28b%29), not here."
        expect(field(page)).to_have_value(pasted)
        field(page).fill("minutes")
        page.evaluate(_COPY, {"text/plain": "https://example.org/"})
        keys.press("Control+a")
        keys.press("Control+v")
        expect(field(page)).to_have_value("[minutes](https://example.org/)")

        button = page.get_by_role("button", name="Add a meeting link")
        self.cluster.penncloud("settings", "--meeting-service", "https://meet.example.org")
        self.addCleanup(self.cluster.penncloud, "settings", "--meeting-service", "none")
        field(page).fill("Join:")
        # A frontend keeps the settings for some seconds.
        wait_for(page, lambda: page.reload() and button.count(), "the button")
        button.click()
        expect(field(page)).to_have_value(
            re.compile(r"^Join: https://meet\.example\.org/\S{20,} $")
        )
        field(page).fill("Now:")
        held = Held(page, "/meetings/room")
        button.click()
        keys.press("Enter")
        held.release()
        expect(texts(page).last).to_contain_text("Now: https://meet.example.org/")

    def test_a_file_is_attached_from_files(self):
        visitor = self.open_channel("tilda-chats")
        page = visitor.page
        headers = {"x-csrf-token": page.locator("meta[name=csrf]").get_attribute("content")}
        address = f"{self.origin(visitor)}/file/content?folder=root&name=plan.txt"
        self.assertTrue(page.request.put(address, data="Tea", headers=headers).ok)
        page.get_by_role("button", name="Attach from Files").click()
        dialog = page.get_by_role("dialog", name="Attach from Files")
        dialog.get_by_label("plan.txt").check()
        dialog.get_by_role("button", name="Attach").click()
        expect(page.get_by_role("button", name="Remove plan.txt")).to_be_visible()
        post(page, "The plan")
        expect(message(page, "The plan")).to_contain_text("plan.txt")

    def test_a_name_opens_a_card_and_a_reply_also_goes_to_the_channel(self):
        self.new_user("tancred-chats")
        visitor = self.open_channel("thea-chats")
        page, keys = visitor.page, visitor.page.keyboard
        visitor.slow_down()
        post(page, "Ask @tancred-chats first")
        message(page, "Ask").hover()
        page.get_by_role("button", name="Reply in thread").click()
        panel = page.locator(".side-panel")
        also = panel.get_by_label("Also send to the channel")
        also.check()
        post(panel, "for all")
        expect(also).not_to_be_checked()
        post(panel, "for few")
        expect(texts(panel)).to_have_count(3)
        keys.press("Escape")
        expect(texts(page)).to_contain_text(["Ask", "for all"])
        expect(message(page, "for few")).to_have_count(0)

        card = page.get_by_role("dialog", name="Profile")
        message(page, "Ask").focus()
        keys.press("Tab")
        keys.press("Enter")
        expect(card.get_by_role("link", name="Edit profile")).to_be_visible()
        keys.press("Escape")
        expect(message(page, "Ask").locator(".author")).to_be_focused()
        message(page, "Ask").get_by_text("@tancred-chats").click()
        expect(card).to_contain_text("tancred-chats@")
        self.check_page(visitor)
        card.get_by_role("link", name="Message").click()
        keys.type("Hello\n")
        expect(page.get_by_role("heading", level=1)).to_contain_text("tancred-chats")
        expect(texts(page)).to_have_text(["Hello"])
