"""The editors ask for the encoding of a file that is not Unicode."""

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.document_case import DocumentJourney, wait_for_state
from tests.journeys.sheet_page import enter, shown, wait_for_grid
from tests.tiers import second_tier

TABLE = "Jürgen;Köln\r\n"


class EncodingJourney(DocumentJourney):
    @second_tier
    def test_a_table_from_a_mac_is_edited_in_its_encoding(self):
        visitor = self.new_user("ann.encoding")
        page = visitor.page
        self.call(visitor, "PUT", "/dav/People.csv", TABLE.encode("mac-roman"))
        page.goto(self.origin(visitor) + "/files/People.csv?open=1")
        wait_for_grid(page)
        dialog = page.get_by_role("dialog", name="Check the encoding")
        expect(dialog.get_by_label("Encoding")).to_be_focused()
        dialog.get_by_label("Encoding").select_option("mac-roman")
        self.check_page(visitor)
        dialog.get_by_role("button", name="Continue").click()
        expect(page.get_by_text("read as MAC-ROMAN: “Jürgen Köln”")).to_be_visible()
        wait_for_grid(page)
        self.assertEqual(shown(page)[0][:2], ["Jürgen", "Köln"])
        expect(dialog).to_be_hidden()

        page.evaluate("sessionStorage.clear()")
        page.reload()
        wait_for_grid(page)
        expect(dialog.get_by_label("Encoding")).to_have_value("mac-roman")
        page.get_by_role("button", name="Continue").click()
        expect(page.locator("[data-grid] :focus")).to_be_attached()
        enter(page, "Jörg", "A2")
        wait_for_state(page, "saved")
        expected = TABLE.replace("Jürgen", "Jörg").encode("mac-roman")
        wait_for(
            page,
            lambda: self.call(visitor, "GET", "/dav/People.csv").body() == expected,
            "the file",
        )
