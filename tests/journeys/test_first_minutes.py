"""The checklist, the counts of the bar, the sections of the console, and the places of it and of contacts."""

from __future__ import annotations

from playwright.sync_api import expect

from tests.journeys.browser import DESKTOP, PHONE
from tests.journeys.journey import Journey
from tests.journeys.scriptless import (
    in_session_of,
)
from tests.tiers import second_tier
from tests.web.mail.sample_messages import MBOX

# Sets each badge to its longest count. Returns the badges that cover a symbol or overflow the window or rail.
_MISPLACED_COUNTS = """() => {
  const counts = [...document.querySelectorAll(":is(.bar, .apps) [data-count]")];
  counts.forEach((each) => Object.assign(each, {hidden: false, textContent: "99+"}));
  const symbols = [...document.querySelectorAll(":is(.bar, .apps) :is(.icon, .avatar)")];
  const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
  return counts.filter((each) => {
    const box = each.getBoundingClientRect();
    const rail = each.closest(".apps")?.getBoundingClientRect();
    return box.top < 0 || box.right > Math.min(innerWidth, rail?.right ?? Infinity)
      || symbols.some((symbol) => overlap(box, symbol.getBoundingClientRect()));
  }).map((each) => each.dataset.count);
}"""


@second_tier
class FirstMinutesJourney(Journey):
    def test_a_new_user_follows_the_checklist_and_hides_it(self) -> None:
        visitor = self.new_user("novice", at_home=True)
        page = visitor.page
        checklist = page.get_by_role("region", name="Make yourself at home")
        for width in (PHONE[0], 900, DESKTOP[0]):
            page.set_viewport_size({"width": width, "height": DESKTOP[1]})
            self.assertEqual(page.evaluate(_MISPLACED_COUNTS), [], width)
        checklist.get_by_role("link", name="Import your old mail").click()
        file = {"name": "old.mbox", "mimeType": "application/mbox", "buffer": MBOX}
        page.locator("[name=file]").set_input_files(file)  # type: ignore[arg-type]
        page.get_by_role("button", name="Import").click()
        expect(page.get_by_text("Messages imported: 2.")).to_be_visible()
        self.check_page(visitor)
        page.get_by_role("link", name="PennCloud").click()
        expect(checklist).to_contain_text("1 of 4 done")
        self.check_page(visitor)

        visitor.slow_down()
        hide = checklist.get_by_role("button", name="Hide")
        with page.expect_response(lambda each: "undo" in (each.request.post_data or "")):
            hide.click()
            expect(checklist).to_be_hidden()
            page.keyboard.press("z")
        page.reload()
        with page.expect_response("**/checklists/hide"):
            hide.click()
        page.reload()
        expect(checklist).to_have_count(0)

    def test_the_console_has_sections_and_opens_where_it_was_left(self) -> None:
        admin = self.administrator(at_home=True)
        page = admin.page
        parts = page.get_by_role("navigation", name="Main")
        sections = page.get_by_role("navigation", name="Admin")
        parts.get_by_role("link", name="Admin").click()
        warning = page.locator('[data-finding="admin:password"]')
        expect(warning).to_contain_text("Has the default password.")
        expect(page.get_by_role("link", name="Change password")).to_have_count(1)
        warning.get_by_role("link", name="Change password").click()
        expect(page.locator("#password")).to_be_visible()
        page.go_back()
        page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        menu = page.get_by_role("button", name="Menu", exact=True)
        menu.click()
        expect(page.get_by_role("link", name="PennCloud")).to_be_visible()
        sections.get_by_role("link", name="Groups").click()
        page.get_by_text("New group").click()
        self.check_page(admin)
        page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        admin.slow_down()
        menu.click()
        parts.get_by_role("link", name="Contacts").click()
        page.wait_for_url("**/contacts")
        menu.click()
        parts.get_by_role("link", name="Admin").click()
        page.wait_for_url("**/admin/groups")
        menu.click()
        expect(sections.get_by_role("link", name="Groups")).to_have_attribute(
            "aria-current", "page"
        )

    def test_cards_change_without_a_reload_and_the_list_keeps_its_position(self) -> None:
        visitor = self.new_user("networker")
        page, origin = visitor.page, self.origin(visitor)
        cards = "".join(
            f"BEGIN:VCARD\nVERSION:3.0\nFN:Singer {number}\nCATEGORIES:Choir\nEND:VCARD\n"
            for number in range(10, 70)
        )
        user = in_session_of(visitor)
        user.go("/contacts/books")
        user.submit("Import", file=cards.encode())
        page.goto(f"{origin}/contacts?group=Choir")
        visitor.slow_down()
        page.evaluate("window.isSamePage = true")
        card = page.get_by_role("region", name="Contact", exact=True)
        page.get_by_role("link", name="Singer 58").click()
        page.keyboard.press("ArrowDown")
        page.keyboard.press("ArrowDown")
        singer = page.get_by_role("link", name="Singer 60")
        expect(card.get_by_role("heading")).to_have_text("Singer 60")
        expect(singer).to_be_focused()
        expect(singer).to_have_attribute("aria-current", "true")
        visitor.check_accessibility()
        page.go_back()
        expect(card).to_have_count(0)
        expect(singer).to_be_in_viewport()
        page.go_forward()
        expect(card.get_by_role("heading")).to_have_text("Singer 60")
        self.assertTrue(page.evaluate("window.isSamePage"))

        parts = page.get_by_role("navigation", name="Main")
        parts.get_by_role("link", name="Files").click()
        page.wait_for_url("**/files**")
        parts.get_by_role("link", name="Contacts").click()
        expect(card.get_by_role("heading")).to_have_text("Singer 60")
        expect(singer).to_be_in_viewport()

        page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        card.get_by_role("link", name="Contacts").click()
        expect(page).to_have_url(f"{origin}/contacts?group=Choir")
        last = page.get_by_role("link", name="Singer 69")
        last.click()
        expect(card).to_be_focused()
        expect(last).to_be_hidden()
        page.go_back()
        expect(last).to_be_focused()
        expect(last).to_be_in_viewport()
