"""Going from one part to another, with 300 ms of latency."""

from playwright.sync_api import expect

from tests.journeys.mail_case import MailCase
from tests.tiers import second_tier


@second_tier
class LeavingJourney(MailCase):
    def start(self, name):
        visitor = self.new_user(name)
        self.deliver(f"{name}@penncloud", list("DCBA"))
        self.open(visitor, "A")
        visitor.slow_down()
        return visitor

    def go_to(self, page, part):
        page.locator(f".apps a[href='{part}']").click()
        expect(page.locator(".apps [aria-current]")).to_have_attribute("href", part)
        page.wait_for_load_state()

    def test_actions_reach_the_server_before_another_part_opens(self):
        page = self.start("hasty.leaver").page
        page.keyboard.type("###")
        self.go_to(page, "/chat")
        self.go_to(page, "/mail")
        expect(page.get_by_role("heading", name="D", exact=True)).to_be_visible()
        expect(page.locator(".message-row")).to_have_count(1)

    def test_a_part_opens_at_its_beginning_if_its_place_is_gone(self):
        visitor = self.start("lost.place")
        page = visitor.page
        self.go_to(page, "/chat")
        page.evaluate("localStorage.setItem('place:/mail', '/mail/inbox/99')")
        with visitor.ignoring("404"):
            page.locator(".apps a[href='/mail']").click()
            expect(page.locator(".message-row")).to_have_count(4)
        self.assertNotIn("99", page.url.partition("/mail")[2])

    def test_the_login_page_is_not_taken_for_a_chosen_page(self):
        """Over plain HTTP, and with this `mode`, the server redirects a script to the login page."""
        page = self.new_user("ended.session", at_home=True).page
        with page.expect_navigation():
            page.evaluate(
                """async () => {
                    const { loadPage } = await pageModule("js/core/navigation.js");
                    loadPage("/mail", { mode: "same-origin", credentials: "omit" }).catch(() => {});
                }"""
            )
        expect(page.get_by_role("heading", name="Hello, ended.session")).to_be_visible()
