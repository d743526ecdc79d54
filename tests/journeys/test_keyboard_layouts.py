"""The shortcuts of each editor work with Russian and Greek layouts, whatever its library compares."""

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.chat_case import ChatCase, field
from tests.journeys.sheet_page import enter, shown, wait_for_grid
from tests.journeys.word_case import WordJourney, texts_of
from tests.journeys.word_pages import word_file
from tests.services.sheets.workbooks import workbook
from tests.services.word.documents import paragraph
from tests.tiers import second_tier

RUSSIAN_A, RUSSIAN_B, RUSSIAN_Z = ("ф", "A"), ("и", "B"), ("я", "Z")
GREEK_U, GREEK_Y = ("θ", "U"), ("\N{GREEK SMALL LETTER UPSILON}", "Y")
CONTROL = 2


def press_with_control(page, *keys):
    """Press keys as the operating system reports them. Playwright knows only the US layout."""
    session = page.context.new_cdp_session(page)
    for letter, position in keys:
        key = {"key": letter, "code": f"Key{position}", "windowsVirtualKeyCode": ord(position)}
        for kind in ("rawKeyDown", "keyUp"):
            session.send("Input.dispatchKeyEvent", {"type": kind, "modifiers": CONTROL, **key})
    session.detach()


class KeyboardLayoutTests(WordJourney, ChatCase):
    @second_tier
    def test_word_file(self):
        ann = self.new_user("layoutword")
        page = self.open_file(ann, word_file(paragraph("Plan")))
        page.keyboard.type("x")
        press_with_control(page, RUSSIAN_Z, RUSSIAN_A, RUSSIAN_B, GREEK_U)

        find = self.stored(ann)
        self.assertEqual(texts_of(find("w:r/w:rPr/w:b/../w:u/../..")), ["Plan"])

    @second_tier
    def test_markdown_document(self):
        (ann,) = self.open_together("Plan", "layoutdocument")
        ann.page.get_by_role("textbox", name="Text", exact=True).focus()
        press_with_control(ann.page, RUSSIAN_A, RUSSIAN_B)
        self.wait_for_text("**Plan**", ann.page)
        press_with_control(ann.page, RUSSIAN_Z)
        self.wait_for_text("Plan", ann.page)

    @second_tier
    def test_mail(self):
        ann = self.new_user("layoutmail")
        ann.page.goto(self.origin(ann) + "/mail/compose?to=layoutmail&subject=Plan")
        editor = ann.page.locator("#editor")
        expect(editor).to_be_focused()
        ann.page.keyboard.type("Plan")
        press_with_control(ann.page, RUSSIAN_A, RUSSIAN_B)
        expect(editor.locator("b")).to_have_text("Plan")
        press_with_control(ann.page, RUSSIAN_Z)
        expect(editor.locator("b")).to_have_count(0)
        press_with_control(ann.page, GREEK_Y)
        expect(editor.locator("b")).to_have_text("Plan")

    @second_tier
    def test_chat(self):
        page = self.open_channel(self.with_channel("layoutchat"))
        page.keyboard.type("Plan")
        press_with_control(page, RUSSIAN_A, RUSSIAN_B)
        expect(field(page)).to_have_value("**Plan**")

    @second_tier
    def test_spreadsheet(self):
        ann = self.new_user("layoutsheet")
        self.call(ann, "PUT", "/dav/Dues.xlsx", workbook())
        ann.page.goto(self.origin(ann) + "/files/Dues.xlsx?open=1")
        wait_for_grid(ann.page)
        before = shown(ann.page)
        enter(ann.page, "Plan", "A2")
        press_with_control(ann.page, RUSSIAN_Z)
        wait_for(ann.page, lambda: shown(ann.page) == before, "the undo")
        press_with_control(ann.page, GREEK_Y)
        wait_for(ann.page, lambda: shown(ann.page)[0][0] == "Plan", "the redo")
