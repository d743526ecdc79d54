"""The ways to the page of a spreadsheet."""

from penncloud.services.files.tree.entries import ROOT
from tests.services.previews.office_files import CANNOT_CONVERT, WIDE
from tests.services.sheets import workbooks
from tests.tiers import second_tier
from tests.web.files.case import HTML, SharingCase


class SheetPageTests(SharingCase):
    async def post(self, url, name):
        return await self.browser.post(
            url, {"folder": ROOT, "name": name, "csrf": self.browser.csrf}
        )

    async def test_new_spreadsheet_opens_in_the_grid_and_programs_get_the_viewer(self):
        await self.post("/file/sheet", "Budget 2.0")
        url = "/files/Budget%202.0.xlsx"
        self.assertEqual((await self.browser.get(url)).body[:2], b"PK")
        self.assertIn(f"{url}?open=1", (await self.browser.get("/files/")).text)
        self.assertIn("data-grid", (await self.browser.get(f"{url}?open=1", **HTML)).text)
        self.assertIn("data-viewer", (await self.browser.get(f"{url}?open=1")).text)
        self.assertEqual((await self.post("/file/sheet", "Budget 2.0.xlsx")).status, 409)

    async def test_link_for_reading_has_only_the_viewer(self):
        await self.client.put("a.csv", b"1,2", self.photos)
        reading = await self.create_link()
        page = await self.visitor.get(f"{reading}/a.csv?open=1", **HTML)
        self.assertIn("data-viewer", page.text)
        self.assertNotIn("Open as a spreadsheet", page.text)

    async def test_link_for_editing_opens_a_csv_file_in_the_grid_or_as_a_text(self):
        await self.client.put("a.csv", b"1,2", self.photos)
        link = await self.create_link(access="edit")
        for query, editor in (("open", "sheets"), ("edit", "documents")):
            page = await self.visitor.get(f"{link}/a.csv?{query}=1", **HTML)
            self.assertIn(f"js/{editor}/main.js", page.text)

    async def test_csv_file_is_copied_as_a_workbook_with_numbers(self):
        await self.client.put("a.csv", "Größe;PLZ\n1,5;01067\n".encode())
        self.assertEqual((await self.post("/file/sheet/convert", "a.csv")).status, 303)
        copy = await self.browser.get("/files/a.xlsx")
        self.assertEqual(workbooks.values(copy.body), [["Größe", "PLZ"], [1.5, "01067"]])

    @second_tier
    async def test_ods_file_is_converted_beside_its_namesake(self):
        if CANNOT_CONVERT:
            self.skipTest(CANNOT_CONVERT)
        await self.client.put("a.ods", WIDE)
        await self.client.put("a.xlsx", b"other")
        page = await self.browser.get("/files/a.ods?preview=1", **HTML)
        self.assertIn("/file/edit-copy", page.text)
        self.assertEqual((await self.post("/file/edit-copy", "a.ods")).status, 303)
        copy = await self.browser.get("/files/a%20(2).xlsx")
        self.assertIn("Week 52", workbooks.values(copy.body)[0])
        self.assertEqual((await self.post("/file/sheet/convert", "a.xlsx")).status, 409)
