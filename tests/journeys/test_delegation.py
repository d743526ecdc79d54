"""One user covers the mail of another."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from playwright.sync_api import expect

from tests.journeys.mail_case import MailCase


class DelegationJourney(MailCase):
    def test_covering_for_a_colleague(self) -> None:
        owner, delegate = self.new_user("ortrud"), self.new_user("dagfinn")
        self.deliver("ortrud@penncloud", ["Grant report"])
        settings = owner.page
        settings.goto(self.origin(owner) + "/mail/settings")
        settings.get_by_role("link", name="Mail delegation").click()
        settings.get_by_label("Colleague", exact=True).fill("dagfinn")
        settings.get_by_label("Last day").fill(str(datetime.now(UTC).date() + timedelta(days=7)))
        settings.get_by_role("button", name="Give access").click()
        expect(settings.get_by_role("button", name="End access")).to_be_visible()
        expect(settings.get_by_text("Saved.")).to_be_visible()

        page = delegate.page
        page.goto(self.origin(delegate) + "/mail")
        page.get_by_role("link", name="ortrud").click()
        self.line(page, "Grant report").click()
        page.get_by_label("New internal note").fill("They agreed to Friday.")
        page.get_by_role("button", name="Add note").click()
        expect(page.locator(".internal-note")).to_contain_text("They agreed to Friday.")
        page.get_by_label("Assigned to").select_option("dagfinn")
        page.get_by_role("button", name="Assign", exact=True).click()
        expect(page.locator(".conversation")).to_contain_text("@dagfinn")
        self.check_page(delegate)
        page.get_by_role("link", name="Reply", exact=True).click()
        form = self.reply_form(page)
        expect(form.get_by_label("From", exact=True)).to_have_value("ortrud@penncloud")

        settings.reload()
        expect(settings.get_by_role("main")).to_contain_text("dagfinn read:")
        expect(settings.get_by_text("Saved.")).to_have_count(0)
        self.check_page(owner)
        page.goto(self.origin(delegate) + "/mail/@ortrud")
        with delegate.ignoring("404"):
            settings.get_by_role("button", name="End access").click()
            expect(page).to_have_url(self.origin(delegate) + "/mail")
