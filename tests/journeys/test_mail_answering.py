"""Conversations in browsers: their draft, the kinds of answer, and writing beside other pages."""

import re
import smtplib
from email.message import EmailMessage

from playwright.sync_api import expect

from tests.journeys.browser import PHONE, wait_for
from tests.journeys.mail_case import MailCase
from tests.tiers import second_tier

_SHOW_KEYBOARD = """(height) => {
  Object.defineProperty(visualViewport, "height", { value: height, configurable: true });
  visualViewport.dispatchEvent(new Event("resize"));
}"""


@second_tier
class AnsweringJourney(MailCase):
    def start(self, name):
        """Open a conversation of two messages, each with a file."""
        visitor = self.new_user(name)
        with smtplib.SMTP("127.0.0.1", self.cluster.smtp_port) as smtp:
            for number, sender in enumerate(("Nils <nils@example.org>", "Olga <olga@example.org>")):
                message = EmailMessage()
                message["From"], message["Subject"] = sender, "Trip"
                message["To"], message["Cc"] = f"{name}@penncloud", "per@example.org"
                message["Message-ID"], message["References"] = f"<t{number}@x>", "<t0@x>"
                message.set_content(f"Map {number} is attached.")
                message.add_attachment("North", filename=f"map{number}.txt")
                smtp.send_message(message, to_addrs=message["To"])
        self.open(visitor, "Trip")
        return visitor

    def test_a_draft_changes_its_kind_and_follows_to_another_device(self):
        user = self.start("switching")
        page = user.page
        expect(page.get_by_role("link", name="Download map0.txt")).to_be_visible()
        self.check_page(user)
        page.keyboard.type("rSee my attachment")
        form = self.reply_form(page)
        expect(form.get_by_text("Map 1 is attached.").last).to_be_hidden()
        page.keyboard.press("Escape")
        page.keyboard.press("a")
        expect(form.locator("#summary")).to_contain_text("olga@example.org, per@example.org")
        page.keyboard.type("!")
        self.check_page(user)
        form.get_by_role("button", name="Type of response").click()
        form.get_by_role("link", name="Forward").click()
        expect(form.get_by_label("To", exact=True)).to_be_focused()
        expect(form.get_by_text("Draft saved")).to_be_visible()

        other = self.new_visitor(
            "phone", viewport={"width": PHONE[0], "height": PHONE[1]}, has_touch=True
        )
        other.context.add_cookies(user.context.cookies())
        phone = other.page
        phone.goto(page.url)
        form = self.reply_form(phone)
        editor = form.locator("#editor")
        expect(editor).to_have_text(re.compile(r"^See my attachment!-+ Forwarded"))
        expect(form.locator("#attachments bdi")).to_have_text(["map1.txt"])
        phone.locator(".folded").click()
        phone.locator(".thread").get_by_role("button", name="More").click()
        phone.get_by_role("link", name="Reply", exact=True).click()
        expect(editor).to_have_text(
            re.compile(r"^See my attachment!On .* wrote:Map 0 is attached.$")
        )
        phone.evaluate(_SHOW_KEYBOARD, 300)
        send = form.get_by_role("button", name="Send", exact=True)
        wait_for(phone, lambda: send.bounding_box()["y"] < 260, "Send above the keyboard")
        send.click()
        expect(form.get_by_text("You wrote “attachment”")).to_be_visible()
        form.get_by_role("button", name="Cancel").click()
        phone.evaluate(_SHOW_KEYBOARD, PHONE[1])
        form.get_by_role("button", name="Discard").click()
        expect(phone.get_by_role("link", name="Reply all")).to_be_visible()

    def test_the_summary_marks_hidden_recipients(self):
        self.new_user("hidden")
        user = self.new_user("hiding")
        page = user.page
        page.goto(self.origin(user) + "/mail/compose")
        page.get_by_role("button", name="Cc Bcc").click()
        page.get_by_label("To", exact=True).fill("admin@penncloud")
        page.get_by_label("Bcc", exact=True).fill("hidden@penncloud")
        page.get_by_label("Subject").fill("Plan")
        page.get_by_role("button", name="Send", exact=True).click()
        expect(page.get_by_role("status").filter(has_text="Message sent")).to_be_visible()
        page.goto(self.origin(user) + "/mail/sent")
        self.line(page, "Plan").click()
        page.get_by_role("link", name="Reply all").last.click()
        summary = self.reply_form(page).locator("#summary")
        expect(summary).to_contain_text("admin@penncloud; Bcc: hidden@penncloud")

    def test_a_window_covers_nothing_and_stays_in_other_parts(self):
        user = self.start("besides")
        page, form = user.page, user.page.frame_locator(".docked iframe")
        page.keyboard.type("cbesides")
        expect(page.locator(".docked .early")).to_have_count(0)
        form.get_by_label("Subject").fill("Anbei")
        message, window = (page.locator(each).bounding_box() for each in ("#message", ".docked"))
        self.assertLessEqual(message["x"] + message["width"], window["x"])
        self.check_page(user)
        page.locator(".apps").get_by_role("link", name="Calendar").click()
        page.wait_for_url(re.compile("/calendar"))
        expect(form.get_by_label("Subject")).to_have_value("Anbei")
        expect(page.locator(".docked .early")).to_have_count(0)
        self.assertGreater(page.locator(".period > .toolbar h1").bounding_box()["width"], 120)
        self.check_page(user)
        form.get_by_role("button", name="Send", exact=True).click()
        form.get_by_role("button", name="Send anyway").click()
        expect(page.locator("#notices")).to_contain_text("Message sent.")
