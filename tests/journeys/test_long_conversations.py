"""Long conversations in browsers."""

from __future__ import annotations

import smtplib

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.mail_case import MailCase


class LongConversationJourney(MailCase):
    def test_messages_get_their_frame_when_they_are_opened(self) -> None:
        thea = self.new_user("thea")
        page = thea.page
        with smtplib.SMTP("127.0.0.1", self.cluster.smtp_port) as smtp:
            for number in range(12):
                head = f"Subject: Re: Plans\r\nMessage-ID: <{number}@x>\r\nReferences: <0@x>\r\n"
                text = f"Letter {number}.\r\n" + "more\r\n" * 60
                smtp.sendmail("nils@example.org", "thea@penncloud", f"{head}\r\n{text}")
        page.goto(self.origin(thea) + "/mail")
        self.line(page, "Re: Plans").first.click()
        entries = page.locator(".thread summary")
        expect(entries).to_have_count(11)
        frames = page.locator(".thread iframe")
        expect(frames).to_have_count(0)
        for _ in range(3):
            entries.nth(3).click()
        expect(frames.content_frame.get_by_text("Letter 3.")).to_be_visible()
        wait_for(page, lambda: frames.evaluate("it => it.clientHeight > 1000"), "the full height")
