"""Commenting on a document."""

import json

from playwright.sync_api import expect

from tests.journeys.document_case import DocumentJourney, run_in_editor, text_box, wait_for_state
from tests.journeys.shared import SHARED

TEXT = "# Plan 😀\n\nWe meet on Monday in the lab.\n\nBring the **samples** and a pen.\n"


def select(page, text):
    at = f"view.state.doc.toString().indexOf({json.dumps(text)})"
    text_box(page).focus()
    run_in_editor(page, f"view.dispatch({{selection: {{anchor: {at}, head: {at} + {len(text)}}}}})")


def panel(page):
    return page.get_by_role("region", name="Comments")


def press(page, name):
    panel(page).get_by_role("button", name=name, exact=True).click()


def field(page):
    return panel(page).get_by_role("textbox")


def send(page, text):
    field(page).fill(text)
    field(page).press("Control+Enter")
    expect(field(page)).to_have_count(0)


def comment(page, quote, text):
    expect(page.get_by_title("Comments", exact=True)).to_be_enabled()
    select(page, quote)
    page.keyboard.press("Control+Alt+m")
    send(page, text)


def check_highlights(texts, *pages):
    for page in pages:
        expect(page.locator("mark.commented")).to_have_text(texts)


class CommentJourney(DocumentJourney):
    def test_discussion_from_mention_to_deletion(self):
        ann, bob = self.open_together(TEXT, "quinta", "quorin")
        select(ann.page, "Monday")
        ann.page.get_by_role("button", name="Comment on the selection").click()
        ann.page.keyboard.type("Is <b> fine, @quor")
        expect(panel(ann.page).get_by_role("option", name="quorin")).to_be_visible()
        self.check_page(ann)
        ann.page.keyboard.press("Enter")
        expect(field(ann.page)).to_have_value("Is <b> fine, @quorin ")
        press(ann.page, "Comment")
        expect(field(ann.page)).to_have_count(0)
        check_highlights(["Monday"], bob.page)

        bob.page.goto(self.origin(bob) + "/notifications")
        bob.page.get_by_role("link", name="quinta mentioned you").click()
        expect(panel(bob.page).get_by_role("article")).to_be_focused()
        press(bob.page, "Reply")
        bob.page.keyboard.type("Tues")
        press(ann.page, "Edit")
        expect(field(ann.page)).to_have_value("Is <b> fine, @quorin")
        field(ann.page).fill("Which day, @quorin")
        expect(panel(ann.page).get_by_role("option", name="quorin")).to_be_visible()
        press(ann.page, "Save")
        expect(panel(bob.page)).to_contain_text("Which day")
        bob.page.keyboard.type("day")
        with self.offline(bob):
            press(bob.page, "Reply")
            expect(panel(bob.page)).to_contain_text("cannot be reached")
        bob.page.reload()
        expect(field(bob.page)).to_have_value("Tuesday")
        press(bob.page, "Reply")
        expect(panel(ann.page)).to_contain_text("Tuesday")
        self.check_page(ann)

        press(ann.page, "Resolve")
        check_highlights([], ann.page)
        panel(bob.page).locator("summary").click()
        press(bob.page, "Reopen")
        check_highlights(["Monday"], ann.page, bob.page)
        press(bob.page, "Reply")
        bob.page.keyboard.type("Late")
        ann.page.once("dialog", lambda dialog: dialog.accept())
        panel(ann.page).get_by_role("button", name="Delete").first.click()
        expect(bob.page.get_by_text("This thread has been deleted")).to_be_visible()
        expect(field(bob.page)).to_have_value("Late")

    def test_comments_follow_their_text(self):
        ann, bob = self.open_together(TEXT, "fenna", "folke")
        pages = ann.page, bob.page
        comment(ann.page, "Monday", "When?")
        comment(ann.page, "the", "Which?")
        select(ann.page, "the")
        ann.page.keyboard.press("Delete")
        check_highlights(["Monday"], *pages)
        bob.page.reload()
        expect(bob.page.get_by_text("This text has been deleted").last).to_be_visible()
        ann.page.keyboard.press("Control+z")
        check_highlights(["Monday", "the"], *pages)

        select(ann.page, "in the lab")
        ann.page.keyboard.press("Control+b")
        self.wait_for_text(TEXT.replace("in the lab", "**in the lab**"), bob.page)
        check_highlights(["Monday", "the"], *pages)

        select(ann.page, "Monday")
        for key in ("Control+x", "Control+End", "Control+v"):
            ann.page.keyboard.press(key)
        check_highlights(["the", "Monday"], *pages)
        # Only a new anchor finds the passage after this.
        select(ann.page, "ond")
        ann.page.keyboard.insert_text("😀")
        wait_for_state(ann.page, "saved")
        self.renew(ann.page)
        bob.page.reload()
        check_highlights(["the", "M😀ay"], *pages)

    def test_comment_returns_with_a_restored_text(self):
        ann, bob = self.open_together(TEXT, "rieke", "rasmus")
        pages = ann.page, bob.page
        comment(ann.page, "Monday", "When?")
        check_highlights(["Monday"], *pages)
        self.type_at(ann.page, "Control+a", "y")
        check_highlights([], *pages)
        ann.page.get_by_role("button", name="History").click()
        ann.page.get_by_role("button", name="Initial state").click()
        expect(ann.page.get_by_role("region", name="Changes")).not_to_contain_text("rieke")
        ann.page.get_by_role("button", name="Restore", exact=True).click()
        self.wait_for_text(TEXT, *pages)
        check_highlights(["Monday"], *pages)

    def test_guest_comments_on_a_phone(self):
        [ann] = self.open_together(TEXT, "gesine")
        link = self.call(
            ann, "POST", "/api/v1/links", {"path": "/Plan.md", "can_edit": True}
        ).json()
        guest = SHARED.browser.visitor(
            "guest", viewport={"width": 375, "height": 700}, has_touch=True, is_mobile=True
        )
        self.addCleanup(guest.close)
        page = guest.page
        guest.slow_down()
        page.goto(f"{self.origin(ann)}/s/{link['id']}?edit=1")
        page.get_by_label("Your name").fill("Zoë")
        select(page, "samples")
        page.get_by_role("button", name="Comment on the selection").tap()
        send(page, "All of them?")
        ann.page.locator("mark.commented").click()
        expect(panel(ann.page)).to_contain_text("Zoë (guest)")
        page.reload()
        page.locator("mark.commented").tap()
        press(page, "Edit")
        send(page, "Which ones?")
        expect(panel(ann.page)).to_contain_text("Which ones?")
        self.check_page(guest)
