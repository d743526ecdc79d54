"""Conversations in browsers."""

from __future__ import annotations

import re
import smtplib

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.mail_case import MailCase
from tests.tiers import second_tier


@second_tier
class LongConversationJourney(MailCase):
    def test_messages_are_loaded_when_they_are_opened(self) -> None:
        thea = self.new_user("thea")
        page = thea.page
        with smtplib.SMTP("127.0.0.1", self.cluster.smtp_port) as smtp:
            for number in range(12):
                head = f"Subject: Re: Plans\r\nMessage-ID: <{number}@x>\r\nReferences: <0@x>\r\n"
                text = f"Letter {number}.\r\n" + "more\r\n" * 60
                smtp.sendmail("nils@example.org", "thea@penncloud", f"{head}\r\n{text}")
        page.goto(self.origin(thea) + "/mail")
        page.get_by_role("button", name="List options").click()
        page.get_by_role("switch", name="Conversations").click()
        expect(page.locator(".message-row")).to_have_count(12)
        self.line(page, "Re: Plans").first.click()
        entries = page.locator(".thread .folded")
        expect(entries).to_have_count(11)
        texts = page.locator(".thread .text")
        expect(texts).to_have_count(0)
        for _ in range(3):
            entries.nth(3).click()
        expect(texts).to_contain_text("Letter 3.")
        wait_for(page, lambda: texts.evaluate("it => it.clientHeight > 1000"), "the full height")

    def test_list_has_one_row_for_each_conversation(self) -> None:
        """Selection and focus stay when a reply arrives. Keys and undo apply to all its messages."""
        thekla = self.new_user("thekla")
        page, press = thekla.page, thekla.page.keyboard.press
        rows = page.locator(".message-row")

        def send(sender: str, number: int, topic: str = "Trip") -> None:
            head = f"From: {sender} Berg <{sender}@example.org>\r\nSubject: {topic}\r\n"
            ids = f"Message-ID: <{topic}{number}@x>\r\nReferences: <{topic}0@x>\r\n"
            with smtplib.SMTP("127.0.0.1", self.cluster.smtp_port) as smtp:
                smtp.sendmail("a@example.org", "thekla@penncloud", f"{head}{ids}\r\nNote {number}")

        send("Nils", 0)
        send("Olga", 1)
        send("Nils", 0, "Other")
        page.goto(self.origin(thekla) + "/mail")
        for key in "jjx":
            press(key)
        send("Per", 2)
        expect(rows.first).to_contain_text("Nils, Olga, Per 3 messages")
        expect(rows.first.get_by_role("checkbox")).to_be_checked()
        self.check_page(thekla)
        press("e")
        expect(page.get_by_text("1 conversation moved to Archive")).to_be_visible()
        expect(rows).to_have_count(1)
        page.get_by_role("button", name="Undo").click()
        expect(rows.first).to_contain_text("3 messages")

        self.line(page, "Trip").click()
        expect(page.locator(".thread .text", has_text="Note 0")).to_be_visible()
        expect(page.locator(".message-row.unread")).to_have_count(1)
        page.locator("#message").get_by_role("button", name="More").click()
        page.get_by_role("button", name="Delete only this message").click()
        expect(rows.last).to_contain_text("Nils, Olga 2 messages")
        self.line(page, "Trip").click()
        expect(page.get_by_role("heading", name="Trip")).to_be_visible()
        send("Per", 3)
        expect(rows.first.locator("a")).to_have_attribute("aria-current", "true")
        press("#")
        expect(page.get_by_text("1 conversation moved to Trash")).to_be_visible()
        # The reply that was not shown stays, and the next conversation is read.
        expect(page.get_by_role("heading", name="Other")).to_be_visible()
        expect(page.locator(".message-row.unread")).to_have_text([re.compile("Per.*Note 3", re.S)])
