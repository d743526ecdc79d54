"""Lists, conditional colours and comments, in the browsers of two editors."""

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.document_case import DocumentJourney, wait_for_state
from tests.journeys.sheet_page import choose, enter, press, run_in_grid, wait_for_grid
from tests.services.sheets.workbooks import LEDGER, read
from tests.tiers import second_tier


def _cell(page, row, column):
    return run_in_grid(page, f"view.book.getActiveSheet().getCell({row}, {column})") or {}


def _fill(page, row, column):
    style = _cell(page, row, column).get("s")
    return isinstance(style, dict) and (style.get("bg") or {}).get("rgb")


def _open_tool(page, name):
    choose(page, "Data" if name == "Data validation" else "Format", name)
    return page.get_by_role("dialog", name=name)


def _back_in_grid(page):
    wait_for(
        page, lambda: page.evaluate("!!document.activeElement.closest('[data-grid]')"), "the grid"
    )


@second_tier
class RuleJourney(DocumentJourney):
    def test_lists_colours_and_comments_are_used_changed_and_saved(self):
        ann, bob = self.new_user("ann.rules"), self.new_user("bob.rules")
        self.call(ann, "PUT", "/dav/Ledger.xlsx", LEDGER)
        share = {"path": "/Ledger.xlsx", "recipient": bob.name, "can_edit": True}
        self.call(ann, "POST", "/api/v1/shares", share)
        for each in (bob, ann):
            each.page.goto(self.origin(each) + "/files/Ledger.xlsx?open=1")
            wait_for_grid(each.page)
        self.use_lists(ann.page)
        self.add_colours(ann.page, bob.page)
        self.comment_at_once(ann.page, bob.page)

        def saved():
            sheet = read(self.call(ann, "GET", "/dav/Ledger.xlsx").body()).sheets[0]
            return len(sheet.rules), {each.text for each in sheet.comments}

        wait_for_state(ann.page, "saved")
        self.call(ann, "PUT", "/api/v1/cells?path=/Ledger.xlsx&range=G9", {"values": [["saved"]]})
        wait_for(ann.page, lambda: saved() == (4, {"Blue", "Mine"}), "the file")

    def use_lists(self, page):
        press(page, "ArrowDown", "A2")
        page.get_by_role("button", name="Choose a value").click()
        page.get_by_role("button", name="Bus").click()
        expect(page.locator("[data-active-cell]")).to_contain_text("A2 Bus")
        _back_in_grid(page)
        enter(page, "Cake", "A3")
        alert = page.get_by_role("dialog", name="Invalid value for A2")
        expect(alert).to_contain_text("Tea, Ink, Bus")
        expect(alert.get_by_role("button")).to_have_text(["Discard it"])
        page.keyboard.press("Enter")
        _back_in_grid(page)
        self.assertEqual(_cell(page, 1, 0)["v"], "Bus")
        expect(page.locator("[data-cell-card]")).to_have_text("Blue")

        press(page, "ArrowRight", "B3")
        dialog = _open_tool(page, "Data validation")
        dialog.get_by_label("Options").fill("1,5")
        dialog.get_by_role("button", name="Save").click()
        expect(dialog.get_by_role("alert")).to_contain_text("one option per line")
        dialog.get_by_label("Options").fill("=Sums!B2:B3")
        dialog.get_by_label("If the data is invalid").select_option("warning")
        dialog.get_by_role("button", name="Save").click()
        _back_in_grid(page)
        page.keyboard.press("Alt+ArrowDown")
        expect(page.locator("[data-choices] button").first).to_be_focused()
        page.keyboard.press("Escape")
        _back_in_grid(page)
        enter(page, "99", "B4")
        page.get_by_role("button", name="Keep it anyway").click()
        wait_for(page, lambda: _cell(page, 0, 7)["v"] == 129, "the total")

    def add_colours(self, page, other):
        dialog = _open_tool(page, "Conditional formatting")
        expect(dialog.get_by_role("listitem")).to_contain_text("greater than 25")
        dialog.get_by_label("Cells", exact=True).fill("A2:A4")
        dialog.get_by_label("Condition").select_option("expression")
        dialog.get_by_role("textbox", name="Formula").fill("=b2>50")
        dialog.get_by_role("button", name="Save").click()
        wait_for(other, lambda: _fill(other, 2, 0) == "#ffc7ce", "the colour")
        _back_in_grid(page)
        page.keyboard.press("Control+z")
        wait_for(other, lambda: _fill(other, 2, 0) != "#ffc7ce", "the undo")
        page.keyboard.press("Control+y")
        enter(page, "70", "B5")
        wait_for(other, lambda: _fill(other, 3, 0) == "#ffc7ce", "the colour of the new value")
        press(page, "ArrowUp", "B4")
        run_in_grid(
            page, 'view.commands.executeCommand("sheet.command.insert-row-before", {value: 1})'
        )
        wait_for(other, lambda: _fill(other, 4, 0) == "#ffc7ce", "the inserted row")
        styles = run_in_grid(page, "view.session.workbook.styles")
        self.assertEqual([each for each in styles if "fill" in each], [])

    def comment_at_once(self, page, other):
        for each, text in ((page, "Mine"), (other, "Theirs")):
            press(each, "Control+Home", "A1")
            each.keyboard.press("Shift+F2")
            each.get_by_role("textbox", name="Comment on A1").fill(text)
        other.keyboard.press("Control+Enter")
        expect(page.locator("[data-cell-card]")).to_have_text("bob.rulesTheirs")
        page.get_by_role("button", name="Save").click()
        expect(page.get_by_role("dialog")).to_contain_text("Theirs")
        page.get_by_role("button", name="Save").click()
        expect(other.locator("[data-cell-card]")).to_have_text("ann.rulesMine")
