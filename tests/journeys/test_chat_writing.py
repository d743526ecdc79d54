"""Writing in chat: completion, drafts, emoji and files."""

import re
from io import BytesIO

from PIL import Image
from playwright.sync_api import expect

from tests.journeys.browser import paste
from tests.journeys.chat_case import ChatCase
from tests.tiers import second_tier

PASTE = """(field, bytes) => {
  const clipboardData = new DataTransfer();
  clipboardData.items.add(new File([new Uint8Array(bytes)], "freezer.png", { type: "image/png" }));
  field.dispatchEvent(new ClipboardEvent("paste", { clipboardData, bubbles: true, cancelable: true }));
}"""


class ChatWritingTests(ChatCase):
    @second_tier
    def test_message_with_a_mention_code_and_a_picture(self):
        writer = self.with_channel("wilma-writes", private=True)
        self.add_accounts("otto-outside")
        page = self.open_channel(writer)
        field = page.get_by_role("textbox", name="Message", exact=True)

        field.press_sequentially("@otto-o")
        expect(page.get_by_role("option")).to_have_text([re.compile("Not a member")])
        writer.check_accessibility()
        field.press("Enter")
        expect(page.get_by_text("otto-outside cannot see this channel")).to_be_visible()
        for word in ("cold", " :snowfl"):
            field.press("Control+b")
            field.press_sequentially(word)
        page.get_by_role("option", name=":snowflake:").click()
        page.get_by_role("button", name="Insert an emoji").click()
        page.get_by_label("Search emoji").fill("tada")
        page.keyboard.press("Enter")
        expect(field).to_have_value("@otto-outside **cold** ❄️ 🎉")
        picture = BytesIO()
        Image.new("RGB", (200, 100)).save(picture, "PNG")
        field.evaluate(PASTE, list(picture.getvalue()))
        expect(page.locator(".composer-files img")).to_be_visible()

        page.reload()
        expect(page.get_by_role("button", name="Remove freezer.png")).to_be_visible()
        field.press("Control+End")
        field.press("Shift+Enter")
        field.press_sequentially("```py\nimport os\n```\n")
        message = page.locator("article.message[data-id]")
        expect(message.locator(".message-text strong")).to_have_text("cold")
        expect(message.locator("pre .kn")).to_have_text("import")
        expect(field).to_have_value("")
        self.check_page(writer)
        message.get_by_role("link", name="freezer.png").click()
        expect(page.get_by_role("dialog").get_by_role("img", name="freezer.png")).to_be_visible()
        size = page.viewport_size
        page.set_viewport_size({"width": 375, "height": 740})
        expect(page.locator(".viewer h1")).to_be_in_viewport(ratio=1)
        page.set_viewport_size(size)
        page.keyboard.press("Escape")
        expect(page.get_by_role("dialog")).to_be_hidden()

        field.fill("\n  if a:\n    b")
        field.press("Enter")
        expect(message).to_have_count(2)
        self.assertEqual(message.last.locator(".message-text p").inner_text(), "  if a:\n    b")
        field.press("ArrowUp")
        expect(page.get_by_label("Edit message")).to_have_value("  if a:\n    b")
        page.get_by_label("Edit message").fill("warm")
        page.keyboard.press("Enter")
        expect(message.last).to_contain_text("(edited)")
        expect(field).to_be_focused()
        message.get_by_role("link", name="freezer.png").click()
        expect(page.get_by_role("dialog")).to_be_visible()
        page.go_back()
        expect(page.get_by_role("dialog")).to_be_hidden()

        link = '<a href="https://example.org/a">plan</a>'
        styled = f'<style>p{{color:red}}</style><p style="margin:0">{link}'
        paste(field, {"text/plain": "plan", "text/html": styled})
        expect(field).to_have_value("[plan](https://example.org/a)")

        field.fill("https://example.org/")
        for key in ("Control+a", "Control+x"):
            field.press(key)
        field.fill("minutes")
        for key in ("Control+Shift+ArrowLeft", "Control+v"):
            field.press(key)
        expect(field).to_have_value("[minutes](https://example.org/)")

        field.fill("x" * 4002)
        field.press("Enter")
        expect(page.get_by_text("Remove 2 characters")).to_be_visible()
        expect(field).to_have_value("x" * 4002)
