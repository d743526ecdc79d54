"""A row that is typed below a list belongs to its filter."""

from penncloud.services.sheets.model import Filter, SetFilter
from tests.journeys.browser import wait_for
from tests.journeys.document_case import DocumentJourney
from tests.journeys.sheet_page import enter, press, run_in_grid, shown, wait_for_grid
from tests.services.sheets.workbooks import apply, typed, workbook
from tests.tiers import second_tier

# The filter's button is painted on the canvas.
_OPEN_PANEL = """view.commands.executeCommand(
    "sheet.operation.open-filter-panel", {unitId: "workbook", subUnitId: "1", col: 0})"""


@second_tier
class SheetFilterJourney(DocumentJourney):
    def test_a_typed_row_is_sorted_listed_and_filtered(self):
        visitor = self.new_user("ann.filters")
        page = visitor.page
        cells = typed(A1="Price", A2=20, A3=30, A5="=SUBTOTAL(9,A2:A4)")
        content = apply(workbook(), cells, SetFilter(1, Filter((0, 0, 2, 0))))
        self.call(visitor, "PUT", "/dav/List.xlsx", content)
        page.goto(self.origin(visitor) + "/files/List.xlsx?open=1")
        wait_for_grid(page)
        for cell in ("A2", "A3", "A4"):
            press(page, "ArrowDown", cell)
        enter(page, "17.", "A5")

        run_in_grid(page, _OPEN_PANEL)
        page.get_by_text("Ascending", exact=True).click()
        wait_for(page, lambda: shown(page)[1][0] == 17, "the sorted list")

        run_in_grid(page, _OPEN_PANEL)
        item = page.get_by_text("30", exact=True)
        item.hover()
        page.get_by_text("Filter Only").locator("visible=true").click()
        page.get_by_role("button", name="Confirm").click()
        total = "view.worksheet(1).getCell(4, 0).v"
        wait_for(page, lambda: run_in_grid(page, total) == 30, "the subtotal")
