"""A user imports a table from Files as contacts, and corrects the meaning of a column."""

from __future__ import annotations

from playwright.sync_api import expect

from tests.journeys.journey import Journey
from tests.tiers import second_tier

TABLE = b"Nr;Wer;E-Mail;Ort\n1;Kim Lee;kim@partner.example;Ulm\n2;Bo Berg;bo@partner.example;Bonn\n"


class TableImportJourney(Journey):
    @second_tier
    def test_a_table_from_files_becomes_contacts(self) -> None:
        user = self.new_user("tabea")
        page = user.page
        page.goto(self.origin(user) + "/files")
        file = {"name": "people.csv", "mimeType": "text/csv", "buffer": TABLE}
        page.locator("input[type=file]").first.set_input_files(file)
        expect(page.get_by_role("link", name="people.csv")).to_be_visible()

        page.goto(self.origin(user) + "/contacts/books")
        page.get_by_role("button", name="Choose from Files").click()
        page.get_by_label("people.csv").check()
        page.get_by_role("button", name="Choose", exact=True).click()
        expect(page.get_by_label("Or a link")).not_to_be_empty()
        self.check_page(user)
        page.get_by_role("button", name="Import", exact=True).click()

        expect(page.get_by_label("E-Mail")).to_have_value("email")
        page.locator("[name=column-1]").select_option(label="Name")
        self.check_page(user)
        page.get_by_role("button", name="Import", exact=True).click()
        page.get_by_role("link", name="Show the contacts").click()
        expect(page.get_by_role("link", name="Kim Lee")).to_be_visible()
