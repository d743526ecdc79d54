"""Two people see each other's votes in a channel."""

from playwright.sync_api import expect

from tests.journeys.chat_case import ChatCase
from tests.tiers import second_tier


class PollJourney(ChatCase):
    @second_tier
    def test_votes_show_at_once(self):
        author, voter = self.with_channel("polly"), self.new_user("volker")
        self.say("volker", "polly", "Hello")
        page, other = self.open_channel(author), self.open_channel(voter, "polly")
        self.api(
            "polly",
            "chat/channels/polly/polls",
            question="Lunch?",
            options=["Soup", "Rice"],
            is_multiple=True,
        )
        voter.slow_down()
        other.get_by_role("checkbox", name="Soup").check()
        other.get_by_role("checkbox", name="Rice").check()
        page.get_by_role("checkbox", name="Rice").check()
        page.keyboard.press("Enter")
        for each in (page, other):
            expect(each.locator(".poll strong")).to_have_text(["1", "2"])
        expect(other.get_by_role("checkbox", name="Rice")).to_be_focused()
        self.check_page(author)
        other.get_by_role("button", name="Withdraw vote").click()
        expect(page.locator(".poll strong")).to_have_text(["0", "1"])
        page.get_by_role("button", name="Close poll").click()
        expect(other.get_by_role("checkbox", name="Soup")).to_be_disabled()
