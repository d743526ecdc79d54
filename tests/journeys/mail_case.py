"""Base class of the browser tests of mail."""

from __future__ import annotations

import re
import smtplib
from email.message import EmailMessage
from email.utils import make_msgid

from playwright.sync_api import FrameLocator, Locator, Page, expect

from tests.journeys.browser import Visitor
from tests.journeys.journey import Journey


class MailCase(Journey):
    def deliver(self, to: str, subjects: list[str]) -> None:
        """Send one message for each subject, in this order."""
        with smtplib.SMTP("127.0.0.1", self.cluster.smtp_port) as smtp:
            for subject in subjects:
                message = EmailMessage()
                message["From"], message["To"], message["Subject"] = "nils@example.org", to, subject
                message["Message-ID"] = make_msgid(domain="example.org")
                message.set_content("Text")
                smtp.send_message(message)

    def line(self, page: Page, subject: str) -> Locator:
        """Return the subject of a message in a list."""
        marks = r"^\s*(Unread:)?\s*(With attachments:)?\s*"
        whole = re.compile(marks + re.escape(subject) + r"\s*$")
        return page.locator(".message-list .subject", has_text=whole)

    def reply_form(self, page: Page) -> FrameLocator:
        """Return the form below the open conversation."""
        expect(page.locator(".reply:not([hidden]) > textarea")).to_have_count(0)
        return page.frame_locator(".reply:not([hidden]) > iframe")

    def open(self, visitor: Visitor, subject: str) -> None:
        visitor.page.goto(self.origin(visitor) + "/mail")
        self.line(visitor.page, subject).click()
        expect(visitor.page.get_by_role("heading", name=subject, exact=True)).to_be_visible()
