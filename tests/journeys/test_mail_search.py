"""Searching mail in a browser."""

from __future__ import annotations

import re

from playwright.sync_api import expect

from tests.journeys.journey import Journey

_REFRESH = """async () => {
    const script = document.querySelector('script[src$="mail-search.js"]');
    window.refreshed = (await import(new URL("mail-list.js", script.src))).refresh();
}"""


class MailSearchJourney(Journey):
    def test_results_appear_while_typing(self) -> None:
        mia = self.new_user("mia")
        page = mia.page
        for subject in ("Garden party", "Invoice"):
            page.goto(self.origin(mia) + "/mail/compose")
            page.get_by_label("To", exact=True).fill("mia@penncloud")
            page.get_by_label("Subject").fill(subject)
            page.get_by_role("button", name="Send").click()
            expect(page.get_by_role("status").filter(has_text="Message sent")).to_be_visible()
        page.goto(self.origin(mia) + "/mail/search")
        self.check_page(mia)
        field = page.get_by_role("searchbox", name="Search mail")
        field.press_sequentially("in:inbox gard")
        results = page.locator("#list .message-row")
        expect(results).to_have_count(1)
        expect(results).to_contain_text("Garden party")
        expect(page).to_have_url(re.compile(r"/mail/search\?q=in%3Ainbox\+gard$"))
        self.check_page(mia)
        # A refresh of this list is answered after the next search, and must not replace its results.
        held = []
        page.route(re.compile("gard$"), lambda route: held.append(route))  # noqa: PLW0108
        with page.expect_request(re.compile("gard$")):
            page.evaluate(_REFRESH)
        field.fill("nothing")
        expect(page.get_by_text("No messages found")).to_be_visible()
        with page.expect_response(re.compile("gard$")) as answered:
            held[0].continue_()
        answered.value.finished()
        page.evaluate("window.refreshed")
        self.assertEqual(results.count(), 0)
        field.fill("invoice")
        field.press("Enter")
        results.first.get_by_role("link").click()
        expect(page.get_by_role("heading", name="Invoice")).to_be_visible()
        page.goto(self.origin(mia) + "/mail/trash")
        page.get_by_role("combobox", name="Search mail and more").fill("garden")
        page.get_by_role("option", name="Garden party").first.click()
        expect(results.filter(has=page.locator("[aria-current]"))).to_contain_text("Garden party")
