"""Forwarding and filters in a browser."""

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.mail_case import MailCase
from tests.journeys.scriptless import signed_up
from tests.tiers import second_tier


@second_tier
class ForwardingJourney(MailCase):
    def test_a_filter_keeps_some_messages_and_the_others_are_forwarded(self):
        fern, finn = self.new_user("fern.forwards"), signed_up(self.cluster.url, "finn.receives")
        page = fern.page
        page.goto(self.origin(fern) + "/mail/settings#forwarding")
        card = page.get_by_role("region", name="Forwarding")
        expect(card.get_by_label("Forward to")).to_be_hidden()
        card.get_by_role("switch", name="Forward new mail").check()
        card.get_by_label("Forward to").fill("finn.receives")
        card.get_by_role("option", name="finn.receives").click()
        card.get_by_label("Keep a copy").uncheck()
        card.get_by_role("button", name="Save").click()
        expect(page.get_by_text("Saved.")).to_be_visible()
        expect(card.get_by_role("switch", name="Forward new mail")).to_be_checked()
        page.get_by_role("link", name="Filters").click()
        page.wait_for_url("**=filters")
        for is_on in (True, False):
            page.get_by_role("switch", name="Use the spam filter", checked=is_on).click()
            with page.expect_event("load"):
                page.get_by_role("button", name="Save").click()
        expect(page.get_by_text("It has learned from 0 junk and 0 good messages")).to_be_visible()

        page.get_by_role("link", name="New filter").click()
        page.get_by_label("Field").select_option("Subject")
        page.get_by_label("Text").fill("invoice")
        page.get_by_label("any condition").check()
        page.get_by_role("button", name="Add condition").click()
        second = page.get_by_role("group", name="Condition 2")
        second.get_by_label("Field").select_option("Subject")
        page.get_by_label("Move it to").select_option("Archive")
        page.get_by_label("Star it").check()
        self.check_page(fern)
        second.get_by_label("Text").fill("receipt")
        second.get_by_label("Text").press("Enter")
        shown = "Subject contains invoice or Subject contains receipt → Archive, star"
        expect(page.get_by_text(shown)).to_be_visible()
        self.check_page(fern)

        self.deliver("fern.forwards@penncloud", ["Your receipt", "Hello"])
        wait_for(page, lambda: "Hello" in finn.inbox(), "the forwarded message")
        page.goto(self.origin(fern) + "/mail/archive")
        expect(self.line(page, "Your receipt")).to_be_visible()
        page.goto(self.origin(fern) + "/mail")
        expect(page.get_by_text("No mail yet")).to_be_visible()
