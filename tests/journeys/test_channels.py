"""A private channel in two browsers."""

from __future__ import annotations

import re

from playwright.sync_api import expect

from tests.journeys.journey import Journey


class ChannelJourney(Journey):
    def test_a_member_is_added_finds_the_channel_and_is_removed(self) -> None:
        rhea, rune = self.new_user("rhea"), self.new_user("rune")
        rune.page.goto(self.origin(rune) + "/chat")
        rhea.page.goto(self.origin(rhea) + "/chat/new")
        rhea.page.get_by_label("Name").fill("Secret Plans")
        rhea.page.get_by_label("Private").check()
        rhea.page.get_by_label("Other members").fill("rune")
        rhea.page.get_by_role("option", name="rune").click()
        rhea.page.get_by_role("button", name="Create channel").click()
        rhea.page.get_by_label("Message", exact=True).fill("At dawn")
        rhea.page.get_by_role("button", name="Send").click()

        listed = rune.page.locator("#channels").get_by_role("link", name="secret-plans")
        expect(listed).to_have_accessible_name("secret-plans 1 unread")
        rune.page.keyboard.press("Control+k")
        rune.page.keyboard.type("plans")
        self.check_page(rune)
        rune.page.keyboard.press("Enter")
        expect(rune.page.get_by_text("At dawn")).to_be_visible()

        rhea.page.get_by_role("link", name="Members and settings").click()
        rhea.page.get_by_label("Topic").fill("The surprise")
        rhea.page.get_by_label("Name", exact=True).fill("secret-plans-2")
        rhea.page.get_by_role("button", name="Save").click()
        expect(rune.page.get_by_text("The surprise")).to_be_visible()
        expect(rune.page).to_have_title(re.compile(r"^(\(\d\) )?#secret-plans-2 · Chat"))
        expect(rune.page.get_by_placeholder("Message #secret-plans-2")).to_be_visible()
        # The page may still be sending its read position.
        with rune.ignoring("404"):
            rhea.page.get_by_role("button", name="Remove rune from the channel").click()
            expect(
                rune.page.get_by_role("heading", name="no longer in this channel")
            ).to_be_visible()
            expect(rune.page.get_by_text("At dawn")).to_have_count(0)
            expect(listed).to_have_count(0)
            rune.page.keyboard.press("Alt+ArrowDown")
            expect(rune.page.get_by_role("heading", name="general")).to_be_visible()
