"""Accounts in the browser: sign-up, login and password."""

from __future__ import annotations

from playwright.sync_api import expect

from tests.journeys.journey import PASSWORD, Journey
from tests.journeys.scriptless import (
    ScriptlessUser,
    signed_up,
)
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S


class AccountJourney(Journey):
    def test_sign_up_log_in_and_change_the_password(self) -> None:
        """After the change, the old password is rejected."""
        visitor = self.new_visitor("ada")
        page = visitor.page
        page.goto(self.cluster.url)
        page.get_by_role("link", name="Sign up").click()
        expect(page.locator("input[name=again]")).to_be_visible()
        self.check_page(visitor)
        # The first page after the login already needs the zone.
        self.assertIn("penncloud_zone=", page.evaluate("document.cookie"))
        for field, value in (("name", "ada"), ("password", PASSWORD), ("again", PASSWORD)):
            page.locator(f"input[name={field}]").fill(value)
        page.get_by_role("button", name="Sign up").click()
        expect(page.get_by_role("heading", name="Hello, ada")).to_be_visible()
        self.assertEqual(self.origin(visitor) + "/", self.cluster.url)
        self.check_page(visitor)
        self.log_out(page)
        expect(page.get_by_role("heading", name="Log in")).to_be_visible()
        self.check_page(visitor)
        self.log_in(visitor, "ada", PASSWORD)

        page.goto(self.origin(visitor) + "/account")
        self.check_page(visitor)
        page.get_by_role("link", name="Devices and apps").click()
        page.get_by_role("link", name="Connect a mail app").click()
        expect(page.get_by_role("heading", name="Incoming mail")).to_be_visible()
        self.check_page(visitor)
        page.get_by_role("link", name="one profile").click()
        self.check_page(visitor)
        with page.expect_download() as download:
            page.get_by_role("link", name="Download profile").click()
        self.assertIn("com.apple.caldav.account", download.value.path().read_text())
        page.get_by_role("link", name="Create app password").click()
        expect(page.get_by_label("Name of the app or device")).to_be_visible()
        page.goto(self.origin(visitor) + "/account#password")
        expect(page.locator(".sidebar [aria-current], h1")).to_have_text(["Security"] * 2)
        expect(page.get_by_label("Name of the app or device")).to_be_hidden()
        page.locator("input[name=old]").fill(PASSWORD)
        page.locator("input[name=new]").fill("an even better one")
        page.locator("input[name=again]").fill("an even better one")
        page.get_by_role("button", name="Change password").click()
        expect(page.get_by_role("status").filter(has_text="Password changed")).to_be_visible()
        self.log_out(page)

        with visitor.ignoring("403"):
            page.get_by_label("Name").fill("ada")
            page.get_by_label("Password").fill(PASSWORD)
            page.get_by_role("button", name="Log in", exact=True).click()
            expect(page.get_by_role("alert")).to_contain_text("Incorrect username or password")
        page.get_by_label("Password").fill("an even better one")
        page.get_by_role("button", name="Log in", exact=True).click()
        expect(page.get_by_role("heading", name="Hello, ada")).to_be_visible()

    @second_tier
    def test_every_frontend_knows_a_session(self) -> None:
        """Login and logout apply to all frontends."""
        first = signed_up(self.cluster.frontend_url(1), "bela")
        second = ScriptlessUser(
            self.cluster.frontend_url(2), "bela", dict(first.cookies), timeout_s=PATIENCE_S
        )
        self.assertIn("Hello, bela", second.go("/"))
        self.assertIn("Log in ·", second.submit("Log out"))
        self.assertIn("Log in ·", first.go("/account"))
