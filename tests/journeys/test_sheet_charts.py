"""Creating, editing and copying charts in a spreadsheet."""

from playwright.sync_api import expect

from tests.journeys.document_case import DocumentJourney, wait_for_state
from tests.journeys.sheet_page import choose, run_in_grid, wait_for_grid
from tests.services.sheets.sample_charts import MEASURED
from tests.tiers import second_tier

_COPIED_SIZE = """async () => {
  const [item] = await navigator.clipboard.read();
  const image = await createImageBitmap(await item.getType("image/png"));
  return [image.width, image.height];
}"""


def _anchor(page):
    return run_in_grid(page, "view.sheet().charts[0].anchor")


def _drag(page, x, y, right, down):
    page.mouse.move(x, y)
    page.mouse.down()
    page.mouse.move(x + right, y + down, steps=2)
    page.mouse.up()


class SheetChartJourney(DocumentJourney):
    def open(self, visitor, name, content):
        self.call(visitor, "PUT", f"/dav/{name}", content)
        visitor.page.goto(self.origin(visitor) + f"/files/{name}?open=1")
        wait_for_grid(visitor.page)
        return visitor.page

    @second_tier
    def test_measurements_become_a_chart_that_is_edited_moved_copied_and_deleted(self):
        visitor = self.new_user("ann.plots")
        page = self.open(visitor, "Spring.xlsx", MEASURED)
        described = page.locator("[data-charts]")
        choose(page, "Insert", "Chart")
        expect(described).to_contain_text("Scatter chart: Length. Length: 1 2.5; 2 4.25; 4 8.5.")
        page.get_by_label("Title", exact=True).fill("Spring")
        page.get_by_label("Trend line").select_option("linear")
        page.get_by_label("Show the equation").check()
        expect(described).to_contain_text("y = 2.01786x + 0.375; R² = 0.9979")
        visitor.check_accessibility()
        page.get_by_role("button", name="Done").click()

        frame = page.get_by_role("group", name="Scatter chart: Spring")
        expect(frame).to_be_focused()
        box = frame.bounding_box()
        _drag(page, box["x"] + 50, box["y"] + 50, 90, 40)
        _drag(page, box["x"] + box["width"] + 90, box["y"] + box["height"] + 40, -80, -100)
        self.assertEqual(_anchor(page)["start"][:2], [2, 3])
        self.assertEqual(_anchor(page)["size"], [200, 400])

        page.context.grant_permissions(["clipboard-read", "clipboard-write"])
        page.keyboard.press("Control+c")
        expect(page.get_by_text("The chart is copied as an image.")).to_be_visible()
        self.assertEqual(page.evaluate(_COPIED_SIZE), [800, 400])

        page.keyboard.press("Delete")
        expect(frame).to_have_count(0)
        choose(page, "Edit", "Undo")
        choose(page, "Insert", "Row above")
        wait_for_state(page, "saved")
        page.reload()
        expect(described).to_contain_text("At D4: Scatter chart: Spring. Length: 1 2.5;")

    @second_tier
    def test_a_chart_appears_for_another_editor(self):
        page = self.open(self.new_user("ann.shows"), "Spring.xlsx", MEASURED)
        other = page.context.new_page()
        other.goto(page.url)
        wait_for_grid(other)
        choose(page, "Insert", "Chart")
        page.get_by_label("Chart type").select_option("pie")
        expect(other.locator("[data-charts]")).to_contain_text("Pie chart: Length.")

    @second_tier
    def test_a_csv_file_offers_a_copy_that_can_have_charts(self):
        page = self.open(self.new_user("ann.converts"), "Rain.csv", b"Month,mm\nMay,3.5\nJune,4\n")
        choose(page, "Insert", "Chart")
        page.get_by_role("dialog").get_by_role("button", name="Edit a copy as xlsx").click()
        expect(page.get_by_role("heading", name="Rain.xlsx")).to_be_visible()
        wait_for_grid(page)
        choose(page, "Insert", "Chart")
        expect(page.locator("[data-charts]")).to_contain_text(
            "Column chart: mm. mm: May 3.5; June 4."
        )
