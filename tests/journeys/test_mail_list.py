"""Reading and organizing many messages in a browser."""

from __future__ import annotations

import re

from playwright.sync_api import Page, expect

from tests.journeys.browser import PHONE, wait_for
from tests.journeys.mail_case import MailCase
from tests.tiers import second_tier


@second_tier
class MailListJourney(MailCase):
    def test_messages_open_next_to_the_list(self) -> None:
        """The reading pane can be turned off."""
        ute = self.new_user("ute")
        page = ute.page
        self.deliver("ute@penncloud", ["One", "Two", "Three"])
        page.goto(self.origin(ute) + "/mail")
        self.line(page, "Three").click()
        self.expect_message(page, "Three", 3)
        self.check_page(ute)
        expect(self.line(page, "Two")).to_be_visible()

        page.goto(self.origin(ute) + "/mail/settings")
        page.get_by_role("switch", name="Show the reading pane").click()
        page.get_by_role("region", name="Reading pane").get_by_role("button", name="Save").click()
        expect(page.get_by_text("Saved.")).to_be_visible()
        page.goto(self.origin(ute) + "/mail")
        self.line(page, "Two").click()
        expect(page.get_by_role("heading", name="Two")).to_be_visible()
        expect(self.line(page, "Two")).not_to_be_visible()

    def expect_only_list(self, page: Page) -> None:
        expect(page).to_have_url(re.compile("/mail$"))
        expect(page).to_have_title(re.compile(r"^(\(\d+\) )?Inbox"))
        expect(page.locator("#message")).to_have_count(0)
        expect(page.locator(".message-row").first).to_be_visible()

    def expect_message(self, page: Page, subject: str, uid: int) -> None:
        """The message is shown, and selected in the list next to it."""
        expect(page.get_by_role("heading", name=subject, exact=True)).to_be_visible()
        expect(page).to_have_url(re.compile(f"/mail/inbox/{uid}$"))
        expect(page).to_have_title(re.compile(rf"^(\(\d+\) )?{subject} · PennCloud$"))
        expect(page.locator('.message-row [aria-current="true"] .subject')).to_have_text(subject)

    def test_messages_are_dragged_to_a_folder(self) -> None:
        """Dragging moves one message or the whole selection. The key `v` opens the list of folders."""
        valentin = self.new_user("valentin")
        page = valentin.page
        self.deliver("valentin@penncloud", ["One", "Two", "Three"])
        page.goto(self.origin(valentin) + "/mail")
        for name in ("One", "Two"):
            self.line(page, name).hover()
            page.get_by_role("checkbox", name=f"Select “{name}”").check()
        archive = page.locator(".mail-folders").get_by_role("link", name="Archive")
        self.line(page, "Two").drag_to(archive)
        expect(page.get_by_text("2 messages moved to Archive.")).to_be_visible()
        expect(page.locator(".message-row")).to_have_count(1)
        page.get_by_role("button", name="Undo").click()
        expect(page.locator(".message-row:not([aria-busy])")).to_have_count(3)
        self.line(page, "Three").drag_to(archive)
        expect(page.get_by_text("1 message moved to Archive.")).to_be_visible()
        expect(self.line(page, "Three")).to_have_count(0)
        page.keyboard.press("j")
        page.keyboard.press("v")
        expect(page.locator("#move-menu").get_by_role("button").first).to_be_focused()
        # It keeps the focus when the list is loaded again.
        self.deliver("valentin@penncloud", ["Four"])
        expect(self.line(page, "Four")).to_be_visible()
        expect(page.locator("#move-menu").get_by_role("button").first).to_be_focused()

    def test_new_mail_does_not_interrupt_a_drag(self) -> None:
        """The list is loaded again between the press of the mouse button and the first movement."""
        vera = self.new_user("vera.dragging")
        page = vera.page
        self.deliver("vera.dragging@penncloud", ["One"])
        page.goto(self.origin(vera) + "/mail")
        self.line(page, "One").hover()
        page.mouse.down()
        with page.expect_response(lambda answer: answer.url == page.url and "Two" in answer.text()):
            self.deliver("vera.dragging@penncloud", ["Two"])
        archive = page.locator(".mail-folders").get_by_role("link", name="Archive")
        box = archive.bounding_box()
        assert box is not None
        page.mouse.move(box["x"] + box["width"] / 2, box["y"] + box["height"] / 2, steps=5)
        page.mouse.up()
        expect(page.get_by_text("1 message moved to Archive.")).to_be_visible()
        expect(self.line(page, "Two")).to_be_visible()
        expect(self.line(page, "One")).to_have_count(0)

    def test_everything_is_archived_although_a_frontend_dies(self) -> None:
        """Archiving includes messages beyond the page, and Undo restores all of them."""
        xenia = self.new_user("xenia")
        page = xenia.page
        self.deliver("xenia@penncloud", [f"Message {number}" for number in range(120)])
        page.goto(self.origin(xenia) + "/mail")
        page.get_by_label("Select all").check()
        self.check_page(xenia)
        page.get_by_role("button", name="Select all 120 messages in Inbox").click()
        page.locator("#list").get_by_role("button", name="Snooze").click()
        expect(page.get_by_text("Only one page of messages can be snoozed")).to_be_visible()
        expect(page.get_by_text("All 120 messages in Inbox are selected.")).to_be_visible()
        cookies = {cookie["name"]: cookie["value"] for cookie in xenia.context.cookies()}
        with xenia.ignoring("status of 50", "ERR_"):
            page.locator("#list").get_by_role("button", name="Archive").click()
            self.cluster.kill(cookies["penncloud_frontend"])
            expect(page.get_by_text("120 messages moved to Archive.")).to_be_visible()
            expect(page.get_by_text("No messages", exact=True)).to_be_visible()
            page.get_by_role("button", name="Undo").click()
            expect(page.get_by_text("Action undone.")).to_be_visible()
        page.goto(self.origin(xenia) + "/mail")
        page.get_by_label("Select all").check()
        expect(page.get_by_role("button", name="Select all 120 messages")).to_be_visible()

    def test_message_has_a_page_of_its_own_on_a_phone(self) -> None:
        """A message page links to the list. After archiving, the back button shows the list too."""
        ilona = self.new_user("ilona")
        page = ilona.page
        self.deliver("ilona@penncloud, nils@example.org", ["One", "Two"])
        page.set_viewport_size({"width": 360, "height": PHONE[1]})
        self.open(ilona, "Two")
        answer = page.locator(".answer")
        boxes = [
            answer.get_by_text(name, exact=True).bounding_box() for name in ("Reply", "Forward")
        ]
        self.assertLess(abs((boxes[0] or {"y": 0})["y"] - (boxes[1] or {"y": 9})["y"]), 9, boxes)
        text = page.get_by_role("region", name="Text of the message")
        self.assertLess(text.evaluate("it => it.getBoundingClientRect().top"), 740 // 3)
        expect(page.get_by_role("banner")).not_to_be_visible()
        expect(page.locator("#changes > :visible")).to_have_count(5)
        page.get_by_role("button", name="Conversation options").click()
        page.get_by_role("button", name="Move to…").click()
        expect(page.locator("#move-menu").get_by_text("Trash")).to_be_in_viewport(ratio=1)
        page.keyboard.press("Escape")
        page.get_by_role("link", name="Back to Inbox").click()
        self.expect_only_list(page)
        self.line(page, "Two").click()
        page.get_by_role("button", name="Archive").click()
        expect(page.get_by_text("1 message moved to Archive.")).to_be_visible()
        page.go_back()
        self.expect_only_list(page)

    def test_compact_rows_are_archived_by_pointer_and_deleted_by_swipe(self) -> None:
        visitor = self.new_user("swiping")
        page = visitor.page
        self.deliver("swiping@penncloud", [f"Note {number}" for number in range(18, 0, -1)])
        page.set_viewport_size({"width": 1366, "height": 800})
        page.goto(self.origin(visitor) + "/mail")
        page.get_by_role("button", name="List options").click()
        page.get_by_role("switch", name="Compact list").click()
        page.reload()
        expect(self.line(page, "Note 18")).to_be_in_viewport(ratio=1)
        self.line(page, "Note 1").hover()
        page.locator(".row-tools").get_by_title("Archive").dblclick()
        expect(page.get_by_text("1 message moved to Archive.")).to_be_visible()
        expect(page.locator(".message-row")).to_have_count(17)

        page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        screen = visitor.context.new_cdp_session(page)
        # A row that the refresh has just replaced has no box.
        y = wait_for(page, self.line(page, "Note 3").bounding_box, "the row")["y"]
        for kind, xs in (("Start", [300]), ("Move", [260]), ("Move", [90]), ("End", [])):
            points = [{"x": x, "y": y} for x in xs]
            screen.send("Input.dispatchTouchEvent", {"type": f"touch{kind}", "touchPoints": points})
        expect(page.get_by_text("1 message moved to Trash.")).to_be_visible()
        expect(self.line(page, "Note 3")).to_have_count(0)
        page.get_by_role("button", name="Undo").click()
        expect(self.line(page, "Note 3")).to_be_visible()

    def test_trash_is_emptied_on_a_phone(self) -> None:
        zoe = self.new_user("zoe")
        page = zoe.page
        self.deliver("zoe@penncloud", ["One", "Two"])
        page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        self.open(zoe, "Two")
        with page.expect_response("**/mail/change"):
            page.get_by_role("button", name="Delete").click()
        expect(page.get_by_text("1 message moved to Trash.")).to_be_visible()
        page.goto(self.origin(zoe) + "/mail/trash")
        expect(page.get_by_text("Messages are deleted after 30 days in Trash.")).to_be_visible()
        page.get_by_role("button", name="Empty Trash").click()
        self.check_page(zoe)
        page.get_by_role("button", name="Delete forever").click()
        expect(page.get_by_text("No messages")).to_be_visible()
