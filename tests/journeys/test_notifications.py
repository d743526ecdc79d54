"""Notifications in two browsers."""

from __future__ import annotations

import re

from playwright.sync_api import expect

from tests.journeys.browser import PHONE, wait_for
from tests.journeys.mail_case import MailCase
from tests.journeys.scriptless import (
    signed_up,
)

# Makes the pages act as if they were in the background. Reports each alert to the test.
_WATCH_ALERTS = """
document.hasFocus = () => false;
// On a busy machine, a change of the storage reaches other tabs later than the release of a lock.
const setItem = Storage.prototype.setItem;
Storage.prototype.setItem = function (key, value) {
  const store = () => setItem.call(this, key, value);
  key.startsWith("announced") && this.getItem(key) ? setTimeout(store, 300) : store();
};
globalThis.Notification = class extends Notification {
  constructor(title, options) {
    super(title, options);
    alerted(`${title}: ${options.body}`);
  }
};
"""


class NotificationJourney(MailCase):
    needs_full_browser = True

    def test_what_is_new_reaches_every_tab_once_and_reading_clears_it(self) -> None:
        yara, yusuf = self.new_user("yara"), signed_up(self.cluster.url, "yusuf")
        alerts: list[str] = []
        yara.context.grant_permissions(["notifications"])
        yara.context.expose_function("alerted", alerts.append)
        yara.context.add_init_script(_WATCH_ALERTS)
        page, other = yara.page, yara.context.new_page()
        page.goto(self.origin(yara) + "/notifications/settings")
        page.locator("#notifications-switch").click()
        expect(page.locator("#notifications-switch")).to_be_checked()
        self.check_page(yara)
        page.goto(self.origin(yara) + "/notifications")
        other.goto(self.origin(yara) + "/files/")

        self.deliver("yara@penncloud", ["Invoice"])
        # The alerts come in the order in which a tab learns of them.
        wait_for(page, lambda: alerts, "the alert for the mail")
        yusuf.post_chat("@yara freezer alarm!", "a" * 32)
        expect(page).to_have_title("(1) Notifications · PennCloud")
        expect(other.locator(".apps [data-count=chat]")).to_have_text("1")
        wait_for(page, lambda: len(alerts) >= 2, "alerts")
        self.check_page(yara)
        self.assertEqual(
            alerts,
            [
                "nils@example.org: Invoice · Text",
                "yusuf mentioned you in #general: @yara freezer alarm!",
            ],
        )

        expect(other.locator(".apps [data-count=mail]")).to_have_text("1")
        expect(other.locator(".bell [data-count]")).to_have_text("1")
        expect(page.locator("#notifications li")).to_have_text([re.compile("freezer")])
        page.get_by_role("button", name="Clear: yusuf").click()
        expect(other.locator(".bell [data-count]")).to_be_hidden()
        expect(page.get_by_text("Nothing new")).to_be_visible()
        expect(page).to_have_title("Notifications · PennCloud")
        other.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        mail = other.get_by_role("navigation", name="Quick access").get_by_role("link", name="Mail")
        expect(mail.locator("[data-count]")).to_have_text("1")
        mail.click()
        expect(other).to_have_title(re.compile(r"^\(1\) Inbox"))
        other.goto(self.origin(yara) + "/mail/inbox/1")
        expect(page.locator(".apps [data-count=mail]")).to_be_hidden()
