"""The search field in a browser."""

from __future__ import annotations

import re

from playwright.sync_api import expect

from tests.journeys.browser import intercept
from tests.journeys.journey import Journey
from tests.journeys.scriptless import (
    in_session_of,
    wait_until_indexed,
)
from tests.services.previews.office_files import sample
from tests.tiers import second_tier

_ADMIN_ENTRY = """() => {
    const bar = document.querySelector(".apps");
    bar.append(bar.firstElementChild.cloneNode(true));
    bar.lastElementChild.querySelector("span").textContent = "Admin";
}"""
_FITS = """() => [...document.querySelectorAll(".bar > :not([popover]), .apps a")].every(
    (each) => each.getBoundingClientRect().right <= innerWidth && each.offsetHeight < 60
) && document.querySelector('[role="search"]').offsetWidth > 120"""


class SearchJourney(Journey):
    @second_tier
    def test_find_a_message_with_the_keyboard(self) -> None:
        sabine = self.new_user("sabine.seeks", at_home=True)
        page = sabine.page
        form = {"text": "The Zürich quokka is back", "id": "quokka-1"}
        form["csrf"] = page.locator("meta[name=csrf]").get_attribute("content") or ""
        page.request.post(self.origin(sabine) + "/chat/c/general/messages", form=form)
        held = []
        intercept(page, re.compile(r"q=sabine&"), lambda route, _request: held.append(route))
        page.keyboard.press("/")
        with page.expect_request(re.compile(r"q=sabine&")):
            page.keyboard.type("sabine")
        field = page.get_by_role("combobox", name="Search")
        with page.expect_event("requestfailed"):  # so its answer cannot replace a newer one
            field.fill("zurich quok")
        found = page.get_by_role("group", name="Messages").get_by_role("option")
        expect(found.locator("mark")).to_have_text(["Zürich", "quok"])
        self.check_page(sabine)
        page.keyboard.press("Escape")
        expect(found).to_be_hidden()
        page.keyboard.press("Enter")
        expect(page.get_by_role("link", name="quokka is back")).to_be_visible()
        page.get_by_role("searchbox").fill("sabine.seeks@penncloud")
        expect(page.get_by_role("heading", name="Users and groups")).to_be_visible()
        self.check_page(sabine)

        page.goto(self.origin(sabine) + "/account")
        page.evaluate(_ADMIN_ENTRY)
        for width in (320, 710, 1130):
            page.set_viewport_size({"width": width, "height": 700})
            self.assertTrue(page.evaluate(_FITS), width)
        field.fill("quokka")
        expect(found).to_be_visible()
        page.keyboard.press("ArrowDown")
        expect(found).to_have_attribute("aria-selected", "true")
        page.keyboard.press("Enter")
        expect(page).to_have_url(re.compile(r"/chat/c/\w+\?m="))

    def test_find_a_document_by_its_words(self) -> None:
        dora = self.new_user("dora.documents", at_home=True)
        page = dora.page
        user = in_session_of(dora)
        user.upload("report.pdf", sample("report.pdf"))
        wait_until_indexed(self.cluster, user, "centrifuge")
        page.get_by_role("combobox", name="Search").fill("centrifuge")
        found = page.get_by_role("group", name="Files").get_by_role("option")
        expect(found.locator("mark")).to_have_text("centrifuge")
        page.goto(self.origin(dora) + "/file/search?q=centrifuge")
        expect(page.locator(".found mark")).to_have_text("centrifuge")
        self.check_page(dora)
