"""A list is sorted from the context menu, and the download right afterwards has the result."""

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.document_case import DocumentJourney
from tests.journeys.sheet_page import enter, press, run_in_grid, wait_for_grid
from tests.services.sheets.workbooks import apply, typed, values, workbook
from tests.tiers import second_tier

_ITEMS = "[2, 3, 4, 5].map((row) => view.book.getActiveSheet().getCellRaw(row, 0).v).join(' ')"


@second_tier
class SheetSortingJourney(DocumentJourney):
    def choose(self, page, item):
        """Choose a sort in the context menu of the cell B4."""
        page.locator("[data-grid] canvas[data-u-unit-id]").first.click(
            button="right", position={"x": 150, "y": 90}
        )
        page.get_by_text("Sort", exact=True).locator("visible=true").hover()
        expect(page.get_by_text("Expand Ascending")).to_have_count(0)
        page.get_by_text(item, exact=True).locator("visible=true").click()

    def test_a_budget_is_sorted_renamed_and_downloaded(self):
        visitor = self.new_user("ann.sorting")
        page = visitor.page
        items = typed(A1="Budget 2027", A2="Item", A3="Rent", A4="Bus", A5="Food", A6="Gas")
        costs = typed(B2="Cost", B3=500, B4=40, B5=310, B6=80, B7="=SUM(B3:B6)", E1="=B3")
        self.call(visitor, "PUT", "/dav/Budget.xlsx", apply(workbook(), items, costs))
        page.goto(self.origin(visitor) + "/files/Budget.xlsx?open=1")
        wait_for_grid(page)

        self.choose(page, "Ascending")
        wait_for(page, lambda: run_in_grid(page, _ITEMS) == "Bus Gas Food Rent", "the sorted rows")

        self.choose(page, "Custom Sort")
        dialog = page.get_by_role("dialog", name="Sort rows")
        expect(dialog.get_by_label("Cells")).to_have_value("A2:B6")
        expect(dialog.get_by_label("The first row is a header Item | Cost")).to_be_checked()
        visitor.check_accessibility()
        dialog.get_by_label("Cells").fill("A2")
        dialog.get_by_role("button", name="Sort", exact=True).click()
        expect(dialog.get_by_role("alert")).to_contain_text("at least two rows")
        dialog.get_by_label("Cells").fill("A2:B6")
        expect(dialog.get_by_label("Sort by")).to_have_value("1")
        dialog.get_by_label("Sort by").select_option(label="Item (A)")
        dialog.get_by_role("button", name="Add another sort column").click()
        dialog.get_by_role("button", name="Sort", exact=True).click()
        wait_for(page, lambda: run_in_grid(page, _ITEMS) == "Bus Food Gas Rent", "the other order")

        press(page, "ArrowRight", "C4")
        enter(page, "last", "C5")
        page.keyboard.type("open")
        page.get_by_role("button", name="More actions").click()
        with page.expect_download() as download:
            page.get_by_role("link", name="Download", exact=True).click()
        rows = values(download.value.path().read_bytes())
        self.assertEqual([rows[0][4], *rows[3][:3], rows[6][1]], [500, "Food", 310, "last", 930])
        self.assertEqual(rows[4][2], "open")

        page.keyboard.press("Escape")
        page.locator("h1 bdi").click()
        page.get_by_role("dialog").get_by_role("textbox").fill("Costs")
        page.keyboard.press("Enter")
        expect(page.locator("h1 bdi")).to_have_text("Costs.xlsx")
