"""Calls between browsers on one machine."""

from playwright.sync_api import expect

from tests.journeys.call_window import CallWindow
from tests.journeys.journey import Journey
from tests.journeys.scriptless import in_session_of
from tests.tiers import second_tier


class CallJourney(Journey):
    def in_channel(self, name, channel):
        visitor = self.new_user(name)
        visitor.page.goto(f"{self.origin(visitor)}/chat/c/{channel}")
        return visitor

    def call_of_two(self, first, second, channel):
        caller = self.new_user(first)
        user = in_session_of(caller)
        user.go("/chat/new")
        user.submit("Create channel", name=channel)
        caller.page.goto(f"{self.origin(caller)}/chat/c/{channel}")
        calling = CallWindow.open(caller, "Start a call")
        calling.join()
        callee = self.in_channel(second, channel)
        expect(callee.page.get_by_text(f"In the call: {first}")).to_be_visible()
        answering = CallWindow.open(callee, "Join the call")
        answering.join()
        return caller, calling, answering

    def test_two_people_see_and_hear_each_other_while_one_reads_mail(self):
        caller, calling, answering = self.call_of_two("calla", "callum", "calling")
        calling.expect_media()
        caller.page.goto(f"{self.origin(caller)}/mail")
        answering.expect_media()
        calling.click("Microphone")
        expect(answering.page.locator(".is-other [data-muted]")).to_be_visible()
        calling.click("Share your screen")
        expect(answering.page.locator(".is-screen")).to_be_visible()
        answering.expect_media(measures=["screen_frames"])
        calling.page.close()
        expect(answering.page.get_by_text("Nobody else is here.")).to_be_visible()

    @second_tier
    def test_a_visitor_waits_until_a_user_admits_them(self):
        host = self.new_user("callista")
        url = in_session_of(host).call("/call/rooms")["url"]
        hosting = CallWindow.visit(host, url)
        host.check_accessibility()
        hosting.join()
        visitor = self.new_visitor("visitor")
        visiting = CallWindow.visit(visitor, url)
        visitor.page.get_by_label("Your name").fill("Vera <b>")
        visiting.join()
        expect(host.page.get_by_text("Vera <b> wants to join.")).to_be_visible()
        self.assertEqual(visitor.page.evaluate("connections.length"), 0)
        hosting.click("Admit")
        visiting.expect_media()
        host.check_accessibility()
        with visitor.ignoring("410"):
            hosting.click("Remove")
            expect(visitor.page.get_by_text("You are no longer in this call.")).to_be_visible()
        self.assertEqual(hosting.received("frames"), [])

    @second_tier
    def test_it_rings_in_every_tab_until_one_answers(self):
        caller, callee = self.new_user("callan"), self.new_user("callie", at_home=True)
        other_tab = callee.context.new_page()
        other_tab.goto(f"{self.origin(callee)}/files/")
        caller.page.goto(f"{self.origin(caller)}/chat/with/callie")
        CallWindow.open(caller, "Start a call").join()
        expect(other_tab.get_by_role("alert")).to_contain_text("callan is calling")
        answering = CallWindow.open(callee, "Answer the call")
        expect(other_tab.locator(".ringing")).to_have_count(0)
        answering.join()
        answering.expect_media()
