"""The menus of a spreadsheet, its colours in dark mode, and its bars on a phone."""

from io import BytesIO

from PIL import Image
from playwright.sync_api import expect

from penncloud.services.sheets.model import SetStyle, Style
from tests.journeys.browser import wait_for
from tests.journeys.document_case import DocumentJourney
from tests.journeys.sheet_page import choose, press, run_in_grid, wait_for_grid
from tests.services.sheets.sample_charts import MEASURED
from tests.services.sheets.workbooks import apply
from tests.tiers import second_tier

_BOLD = "view.session.workbook.styles[view.sheet().cells[1][0].s]?.bold"
# Each item, with what is true afterwards. The active cell is A2.
_EFFECTS = (
    ("Data", "Sort descending", "view.sheet().cells[1][0] === 4"),
    ("Data", "Sort ascending", "view.sheet().cells[1][0] === 1"),
    ("Data", "Add or remove a filter", "view.sheet().filter"),
    ("Format", "Bold", _BOLD),
    ("Format", "Clear formatting", f"!{_BOLD}"),
    ("Format", "Freeze the first row", "view.sheet().frozen?.[0] === 1"),
    ("Format", "Unfreeze", "view.sheet().frozen[0] === 0"),
    ("Insert", "Row below", "view.sheet().cells.length === 5"),
    ("Edit", "Delete rows", "view.sheet().cells.length === 4"),
    ("Insert", "Column on the left", "view.sheet().cells[0].length === 3"),
    ("Edit", "Undo", "view.sheet().cells[0].length === 2"),
    ("Insert", "New sheet", "view.session.workbook.sheets.length === 2"),
)


@second_tier
class SheetMenuJourney(DocumentJourney):
    def open(self, visitor, content):
        self.call(visitor, "PUT", "/dav/a.xlsx", content)
        visitor.page.goto(self.origin(visitor) + "/files/a.xlsx?open=1")
        wait_for_grid(visitor.page)
        return visitor.page

    def test_the_menus_edit_the_workbook(self):
        page = self.open(self.new_user("ann.chooses"), MEASURED)
        commands = page.locator("[data-command]").evaluate_all(
            "all => all.map(x => x.dataset.command)"
        )
        self.assertEqual(
            run_in_grid(page, f"{commands}.filter(x => !view.commands.hasCommand(x))"), []
        )
        press(page, "ArrowDown", "A2")
        for menu, item, effect in _EFFECTS:
            choose(page, menu, item)
            wait_for(page, lambda effect=effect: run_in_grid(page, effect), item)

    def test_cells_keep_their_colours_in_dark_mode(self):
        visitor = self.new_user("ann.darkens")
        visitor.page.emulate_media(color_scheme="dark")
        page = self.open(visitor, apply(b"", SetStyle(1, (0, 0, 30, 3), Style(fill="#ffff00"))))
        image = Image.open(BytesIO(page.locator("canvas[data-u-unit-id]").screenshot())).convert(
            "RGB"
        )
        colors = {image.getpixel((x, 110)) for x in range(100, 700)}
        self.assertLessEqual({(255, 255, 0), (255, 255, 255)}, colors)
        expect(page.locator("html")).to_contain_class("univer-dark")

    def test_a_phone_has_one_bar_above_the_cells(self):
        visitor = self.new_user("ann.taps")
        visitor.page.set_viewport_size({"width": 390, "height": 844})
        visitor.context.new_cdp_session(visitor.page).send(
            "Emulation.setTouchEmulationEnabled", {"enabled": True}
        )
        page = self.open(visitor, MEASURED)
        expect(page.locator("[data-formula]")).to_be_visible()
        head, cells = (
            page.locator(x).bounding_box() for x in (".document-head", "canvas[data-u-unit-id]")
        )
        self.assertLess(cells["y"] - head["height"], 3)
        visitor.check_accessibility()
        page.get_by_role("button", name="More actions").click()
        page.get_by_role("button", name="Insert").click()
        page.get_by_role("button", name="Chart", exact=True).click()
        expect(page.get_by_role("dialog", name="Edit chart")).to_be_visible()
