"""Two users of one browser, one after the other."""

from __future__ import annotations

from playwright.sync_api import expect

from tests.journeys.journey import PASSWORD
from tests.journeys.mail_case import MailCase
from tests.journeys.scriptless import signed_up
from tests.tiers import second_tier


@second_tier
class SharedBrowserJourney(MailCase):
    def test_a_colleagues_login_closes_tabs_that_have_heard_nothing_from_the_server(self):
        visitor = self.new_user("odalys")
        signed_up(self.cluster.url, "oskar")
        origin, context = self.origin(visitor), visitor.context
        self.enterContext(visitor.ignoring("Failed to load resource"))
        context.add_init_script("delete globalThis.SharedWorker")
        context.route("**/events?*", lambda route: None)
        chat, mail, questions = context.new_page(), context.new_page(), []
        for tab, path, field in ((chat, "/chat", "Message"), (mail, "/mail/compose", "Subject")):
            tab.on("dialog", lambda dialog: (questions.append(dialog.type), dialog.dismiss()))
            tab.goto(origin + path)
            tab.evaluate("addEventListener('beforeunload', (event) => event.preventDefault())")
            tab.get_by_role("textbox", name=field).first.press_sequentially("zebra")

        context.clear_cookies()
        self.log_in(visitor, "oskar", PASSWORD)
        for tab in (chat, mail):
            expect(tab.locator("meta[name=user]")).to_have_attribute("content", "oskar")
            self.assertNotIn("zebra", tab.content())
        self.assertEqual(questions, [])
