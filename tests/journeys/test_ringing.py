"""What both sides see before a call connects."""

from playwright.sync_api import expect

from tests.journeys.call_window import CallWindow
from tests.journeys.journey import Journey
from tests.journeys.scriptless import in_session_of
from tests.tiers import second_tier

_WITHOUT_DEVICES = """navigator.mediaDevices.getUserMedia = async ({ video }) => {
  throw new DOMException("", video ? "NotFoundError" : "NotAllowedError");
};"""


class RingingJourney(Journey):
    @second_tier
    def test_a_ring_stays_in_reach_and_the_caller_learns_that_nobody_answers(self):
        caller, callee = self.new_user("ringo"), self.new_user("ringa")
        page, dialog = callee.page, callee.page.locator("#shortcuts")
        page.goto(f"{self.origin(callee)}/mail")
        page.get_by_role("link", name="Drafts").focus()
        caller.page.goto(f"{self.origin(caller)}/chat/with/ringa")
        caller.context.clock.install()
        calling = CallWindow.open(caller, "Start a call")
        calling.click("Join without video")
        answer = page.get_by_role("button", name="Answer the call")
        expect(answer).to_be_visible()
        page.keyboard.press("Tab")
        expect(answer).to_be_focused()
        page.keyboard.press("Shift+Tab")
        page.keyboard.press("?")
        expect(dialog).to_be_visible()
        answer.click(trial=True)
        page.keyboard.press("Escape")
        expect(dialog).to_be_hidden()
        page.get_by_role("button", name="Decline the call").click()
        expect(calling.page.get_by_text("Calling…")).to_be_visible()
        caller.context.clock.fast_forward(45_000)
        expect(calling.page.get_by_text("No answer.")).to_be_visible()

    @second_tier
    def test_each_failed_device_is_named_until_it_works(self):
        user = self.new_user("ringwald")
        user.context.add_init_script(_WITHOUT_DEVICES)
        window = CallWindow.visit(user, in_session_of(user).call("/call/rooms")["url"])
        problem = user.page.locator("[data-problem] > span")
        expect(problem).to_contain_text("No camera was found.")
        expect(problem).to_contain_text("blocks the microphone")
        window.click("Join without video")
        user.page.evaluate("delete navigator.mediaDevices.getUserMedia")
        window.click("Microphone")
        expect(problem).to_have_text("No camera was found.")

    @second_tier
    def test_nobody_can_click_join_before_the_script_has_loaded(self):
        user = self.new_user("ringhild")
        user.page.route(
            "**/*js/calls/main*.js*",
            lambda route: route.fulfill(content_type="text/javascript", body=""),
        )
        CallWindow.visit(user, in_session_of(user).call("/call/rooms")["url"])
        expect(user.page.get_by_role("button", name="Join with video")).to_be_disabled()
