"""Searching mail in a browser."""

from __future__ import annotations

import re

from playwright.sync_api import expect

from tests.journeys.mail_case import MailCase
from tests.tiers import second_tier


@second_tier
class MailSearchJourney(MailCase):
    def test_results_appear_while_typing(self) -> None:
        mia = self.new_user("mia")
        page = mia.page
        self.deliver("mia@penncloud", ["Garden party", "Invoice"])
        page.goto(self.origin(mia) + "/mail/search")
        self.check_page(mia)
        field = page.get_by_role("searchbox", name="Search mail")
        field.press_sequentially("in:inbox gard")
        results = page.locator("#list .message-row")
        expect(results).to_have_count(1)
        expect(results).to_contain_text("Garden party")
        expect(page).to_have_url(re.compile(r"/mail/search\?q=in%3Ainbox\+gard$"))
        self.check_page(mia)
