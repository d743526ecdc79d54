"""Writing in chat with an input method."""

from playwright.sync_api import expect

from tests.journeys.chat_case import ChatCase
from tests.tiers import second_tier


@second_tier
class InputMethodTests(ChatCase):
    def compose(self, page, text):
        """Press Enter during a composition, and after its end as Safari reports it."""
        session = page.context.new_cdp_session(page)
        enter = {"type": "rawKeyDown", "key": "Enter"}
        session.send(
            "Input.imeSetComposition", {"text": "ni", "selectionStart": 2, "selectionEnd": 2}
        )
        session.send("Input.dispatchKeyEvent", enter | {"windowsVirtualKeyCode": 13})
        session.send("Input.insertText", {"text": text})
        session.send("Input.dispatchKeyEvent", enter | {"windowsVirtualKeyCode": 229})

    def test_enter_of_a_composition_neither_sends_nor_chooses(self):
        page = self.open_channel(self.with_channel("ime-enter"))
        field = page.get_by_role("textbox", name="Message", exact=True)
        self.compose(page, "你好")
        expect(field).to_have_value("你好")
        page.get_by_role("button", name="Insert an emoji").click()
        search = page.get_by_label("Search emoji")
        search.fill("tad")
        expect(page.get_by_role("dialog").get_by_text("🎉")).to_be_visible()
        self.compose(page, "a")
        expect(search).to_be_visible()
        search.press("Enter")
        expect(field).to_have_value("你好🎉")
        field.press("Enter")
        expect(page.locator(".messages .message-text")).to_have_text(["你好🎉"])
