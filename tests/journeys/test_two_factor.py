"""Two-factor authentication with an authenticator app and a passkey."""

from __future__ import annotations

import time

from playwright.sync_api import Page, expect
from pyotp import TOTP

from tests.journeys.browser import Visitor
from tests.journeys.journey import PASSWORD, Journey

_VIRTUAL_AUTHENTICATOR = {
    "protocol": "ctap2",
    "transport": "internal",
    "hasResidentKey": True,
    "hasUserVerification": True,
    "isUserVerified": True,
    "automaticPresenceSimulation": True,
}


class TwoFactorJourney(Journey):
    def test_app_and_passkey(self) -> None:
        """A user adds an authenticator app and a passkey, and keeps them while the account changes."""
        visitor = self.new_user("tove")
        page = visitor.page
        devices = visitor.context.new_cdp_session(page)
        devices.send("WebAuthn.enable")
        devices.send("WebAuthn.addVirtualAuthenticator", {"options": _VIRTUAL_AUTHENTICATOR})

        page.goto(self.origin(visitor) + "/account/two-factor")
        self.check_page(visitor)
        page.get_by_label("Current password").fill(PASSWORD)
        page.get_by_role("button", name="Continue").click()
        page.get_by_role("link", name="Set up").click()
        expect(page.get_by_alt_text("QR code")).to_be_visible()
        self.check_page(visitor)
        app = TOTP(page.locator("input[name=secret]").input_value())
        page.get_by_label("Verification code").fill(app.at(time.time()))
        page.get_by_role("button", name="Continue").click()
        expect(page.get_by_role("heading", name="Recovery codes")).to_be_visible()
        self.check_page(visitor)
        page.reload()
        expect(page.get_by_role("heading", name="Already done")).to_be_visible()
        self.check_page(visitor)
        page.get_by_role("link", name="Back").click()
        page.get_by_role("button", name="Create passkey").click()
        expect(page.get_by_role("status").filter(has_text="Passkey created")).to_be_visible()
        self.check_page(visitor)

        self.log_out(page)
        self._enter_password(page)
        self.check_page(visitor)
        # The code of the present step was used above.
        page.get_by_label("Verification code").fill(app.at(time.time() + 30))
        page.get_by_role("button", name="Continue").click()
        expect(page.get_by_role("heading", name="Hello, tove")).to_be_visible()

        self.log_out(page)
        self.check_page(visitor)
        page.get_by_role("button", name="Log in with a passkey").click()
        expect(page.get_by_role("heading", name="Hello, tove")).to_be_visible()

        # After a new password, a passkey that was not kept needs the password once.
        page.goto(self.origin(visitor) + "/account?section=security")
        page.locator("summary", has_text="Change password").click()
        form = page.locator("form#password")
        for field in ("old", "new", "again"):
            form.locator(f"input[name={field}]").fill(PASSWORD)
        expect(form.get_by_label("Login with only the passkey")).not_to_be_checked()
        self.check_page(visitor)
        form.get_by_role("button", name="Change password").click()
        expect(page.get_by_role("status").filter(has_text="Password changed")).to_be_visible()
        self.log_out(page)
        self._enter_password(page)
        page.get_by_role("button", name="passkey").click()
        expect(page.get_by_role("heading", name="Hello, tove")).to_be_visible()

        # The passkey follows a new username, and does not work while the account is disabled.
        console = self.administrator().page
        console.goto(self.origin(visitor) + "/admin/renames/tove")
        console.get_by_label("New username").fill("tova")
        console.get_by_role("button", name="Continue").click()
        console.get_by_role("button", name="Rename").click()
        expect(console.get_by_role("heading", name="tova")).to_be_visible()
        self._use_passkey(visitor)
        expect(page.get_by_role("heading", name="Hello, tova")).to_be_visible()

        page.goto(self.origin(visitor) + "/healthz")
        console.goto(self.origin(visitor) + "/admin/users/tova/disable")
        console.get_by_role("button", name="Disable account").click()
        expect(console.get_by_text("Disabled", exact=True)).to_be_visible()
        with visitor.ignoring("403"):
            self._use_passkey(visitor)
            expect(page.get_by_text("This account is disabled")).to_be_visible()
        console.goto(self.origin(visitor) + "/admin/users/tova?section=access")
        console.get_by_role("switch", name="Account is enabled").click()
        expect(console.get_by_text("Disabled", exact=True)).to_have_count(0)
        self._use_passkey(visitor)
        expect(page.get_by_role("heading", name="Hello, tova")).to_be_visible()

    def _use_passkey(self, visitor: Visitor) -> None:
        visitor.page.goto(self.origin(visitor) + "/healthz")
        visitor.context.clear_cookies()
        visitor.page.goto(self.origin(visitor) + "/login")
        visitor.page.get_by_role("button", name="Log in with a passkey").click()

    def _enter_password(self, page: Page) -> None:
        page.get_by_label("Username").fill("tove")
        page.get_by_label("Password").fill(PASSWORD)
        page.get_by_role("button", name="Log in", exact=True).click()
