"""Templates, text colors and emoji while writing mail."""

from __future__ import annotations

import re

from playwright.sync_api import expect

from tests.journeys.mail_case import MailCase
from tests.tiers import second_tier

_PASTE_IMAGE = """async (editor) => {
  const image = await new Promise((resolve) => document.createElement("canvas").toBlob(resolve));
  const clipboardData = new DataTransfer();
  clipboardData.items.add(new File([image], "image.png", { type: "image/png" }));
  editor.dispatchEvent(new ClipboardEvent("paste", { clipboardData, bubbles: true, cancelable: true }));
}"""
_RED = "rgb(192, 0, 0)"


class TemplateJourney(MailCase):
    @second_tier
    def test_saving_inserting_and_editing(self) -> None:
        tessa = self.new_user("tessa")
        page, press, write = tessa.page, tessa.page.keyboard.press, tessa.page.keyboard.type
        page.goto(self.origin(tessa) + "/mail/settings#signature")
        page.locator("form.signature .editor").fill("Yours, Tessa")
        page.locator("form.signature").get_by_role("button", name="Save").click()
        expect(page.get_by_text("Signature saved.")).to_be_visible()

        page.goto(self.origin(tessa) + "/mail/compose")
        page.get_by_label("To", exact=True).fill("private@example.org")
        page.locator("#subject").fill("Opening hours")
        press("Tab")
        page.get_by_role("button", name="Text color").click()
        page.get_by_role("button", name="Red", exact=True).click()
        write("Open at ten")
        page.locator("#editor").evaluate(_PASTE_IMAGE)
        file = {"name": "plan.txt", "mimeType": "text/plain", "buffer": b"the plan"}
        page.locator("#files").set_input_files(file)
        page.get_by_role("button", name="Templates").click()
        page.get_by_role("button", name="Save as template…").click()
        self.check_page(tessa)
        page.locator("#save-template").get_by_label("Subject").press("Enter")
        expect(page.locator("#status")).to_have_text("Template saved.")

        self.deliver("tessa@penncloud", ["Question"])
        self.open(tessa, "Question")
        page.get_by_role("link", name="Reply", exact=True).click()
        form = self.reply_form(page)
        editor = form.locator("#editor")
        expect(editor).to_be_focused()
        write("Hello Nils")
        press("Shift+Home")  # The selected text must stay.
        form.get_by_role("button", name="Templates").click()
        write("hours\n")
        expect(editor).to_have_text(
            re.compile(r"^Hello NilsOpen at ten\s*Yours, Tessa\s*On .*Text\s*$")
        )
        expect(editor).to_be_focused()
        expect(form.locator("#subject")).to_have_value("Re: Question")
        expect(form.locator("#status")).to_have_text("Draft saved")
        page.reload()
        expect(editor.get_by_text("Open at ten")).to_have_css("color", _RED)
        expect(editor.locator("img[src^=blob]")).to_have_count(1)
        expect(form.locator("#attachments bdi")).to_have_text(["plan.txt"])

        page.get_by_role("link", name="Templates").click()
        self.line(page, "Opening hours").click()
        page.get_by_role("link", name="Edit template").click()
        expect(page.locator("#editor img[src^=blob]")).to_have_count(1)
        page.locator("#subject").fill("Times")
        press("Control+Enter")
        expect(page.get_by_text("Template saved.")).to_be_visible()
        expect(page.locator(".message-row")).to_have_count(1)
        self.line(page, "Times").click()
        self.check_page(tessa)

        page.get_by_role("link", name="New message from template").click()
        window = page.frame_locator(".docked iframe")
        expect(window.locator("#editor")).to_have_text(re.compile(r"^Open at ten\s*Yours, Tessa$"))
        expect(window.locator("#compose")).not_to_contain_text("private@example.org")
        window.get_by_label("To", exact=True).fill("tessa")
        window.get_by_role("button", name="Send", exact=True).click()
        expect(page.get_by_text("Message sent.")).to_be_visible()

    @second_tier
    def test_colors_emoji_and_links_in_the_dark(self) -> None:
        ulla = self.new_user("ulla")
        page, press, write = ulla.page, ulla.page.keyboard.press, ulla.page.keyboard.type
        page.emulate_media(color_scheme="dark")
        page.goto(self.origin(ulla) + "/mail/compose?to=ulla&subject=Colors")
        editor = page.locator("#editor")

        def choose(color: str) -> None:
            page.get_by_role("button", name="Text color").press("Enter")
            page.get_by_role("button", name=color, exact=True).press("Enter")

        expect(editor).to_be_focused()
        choose("Red")
        write("Alarm")
        choose("Automatic")
        write("\nCalm ")
        expect(editor.get_by_text("Alarm")).to_have_css("color", _RED)
        expect(editor.get_by_text("Calm")).not_to_have_css("color", _RED)
        expect(editor).to_have_css("background-color", "rgb(255, 255, 255)")
        page.get_by_role("button", name="Insert an emoji").click()
        page.get_by_label("Search emoji").fill("rocket")
        press("Enter")
        expect(editor).to_contain_text("Calm 🚀")
        write("!")
        russian_k = {"key": "л", "code": "KeyK", "ctrlKey": True}
        editor.dispatch_event("keydown", russian_k)
        write("example.org\n")
        expect(editor.get_by_role("link")).to_have_attribute("href", "https://example.org")
        expect(page.locator("#status")).to_have_text("Draft saved")
        self.check_page(ulla)

        page.reload()
        expect(editor).to_contain_text("Calm 🚀!")
        expect(editor.get_by_text("Alarm")).to_have_css("color", _RED)
        editor.press("Control+a")
        choose("Automatic")
        expect(editor.get_by_text("Alarm")).not_to_have_css("color", _RED)
        press("Control+z")
        expect(editor.get_by_text("Alarm")).to_have_css("color", _RED)
        press("Control+Enter")
        self.line(page, "Colors").click(timeout=30_000)
        received = page.frame_locator("iframe.html")
        expect(received.get_by_text("Alarm")).to_have_css("color", _RED)

    @second_tier
    def test_adding_changing_and_removing_a_link_at_the_cursor(self) -> None:
        ottoline = self.new_user("ottoline")
        page, press, write = (
            ottoline.page,
            ottoline.page.keyboard.press,
            ottoline.page.keyboard.type,
        )
        page.goto(self.origin(ottoline) + "/mail/compose?to=ottoline&subject=Links")
        editor = page.locator("#editor")
        link = editor.get_by_role("link")

        def open_dialog_inside_the_link() -> None:
            for key in ("Home", "ArrowRight", "ArrowRight", "Control+k"):
                press(key)

        expect(editor).to_be_focused()
        press("Control+k")
        write("one.org\n")
        expect(link).to_have_text("one.org")
        write(", see")
        expect(editor).to_have_text("one.org, see")
        expect(link).to_have_text("one.org")

        open_dialog_inside_the_link()
        page.get_by_label("URL or email address").fill("two.org")
        press("Enter")
        expect(link).to_have_attribute("href", "https://two.org")
        expect(editor).to_have_text("one.org, see")

        open_dialog_inside_the_link()
        page.get_by_role("button", name="Remove link").click()
        expect(link).to_have_count(0)
        expect(editor).to_have_text("one.org, see")
