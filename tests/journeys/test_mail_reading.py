"""Reading mail in browsers: right-to-left text, and attached messages."""

from __future__ import annotations

import smtplib

from playwright.sync_api import expect

from tests.journeys.mail_case import MailCase
from tests.services.mail.forms import PDF, encoded, message, multi, part
from tests.tiers import second_tier

HEBREW = "שלום לכולם, מה נשמע?"
ARABIC = "مرحبا بكم!"
# Whether the first character of an element's text is to the right of the last one.
_RUNS_LEFT = """(element) => {
  const text = element.lastChild, range = document.createRange();
  const left = (at) => {
    range.setStart(text, at);
    range.setEnd(text, at + 1);
    return range.getBoundingClientRect().left;
  };
  return left(0) > left(text.data.trimEnd().length - 1);
}"""


@second_tier
class ReadingJourney(MailCase):
    def test_right_to_left_text_in_a_message_and_in_an_attached_one(self) -> None:
        """The punctuation at the end of the text is on its left."""
        noa = self.new_user("noa")
        page = noa.page
        html = part("text/html; charset=utf-8", f"<p>Hello!</p><p>{ARABIC}</p>")
        file = encoded(f'application/pdf; name="{ARABIC}.pdf"', PDF)
        attached = part("message/rfc822", message(multi("mixed", html, file), "Old"))
        body = multi("mixed", part("text/plain; charset=utf-8", HEBREW), attached)
        with smtplib.SMTP("127.0.0.1", self.cluster.smtp_port) as smtp:
            raw = message(body, HEBREW, f"{ARABIC} <nils@example.org>")
            smtp.sendmail("nils@example.org", "noa", raw)
        page.goto(self.origin(noa) + "/mail")
        for name in ("subject", "snippet", "correspondent"):
            expect(page.locator(f".message-list .{name}")).to_have_css("direction", "rtl")
        self.open(noa, HEBREW)
        frame = page.frame_locator(".enclosed iframe")
        for element in (
            page.get_by_role("heading", name=HEBREW),
            page.get_by_role("region", name="Text of the message"),
            page.locator(".sender p strong"),
            frame.get_by_text(ARABIC),
        ):
            self.assertTrue(element.evaluate(_RUNS_LEFT), element)
        self.assertFalse(frame.get_by_text("Hello!").evaluate(_RUNS_LEFT))
        expect(page.locator(".enclosed .name")).to_have_css("direction", "rtl")
        self.check_page(noa)
