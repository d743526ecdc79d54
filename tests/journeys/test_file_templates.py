"""A Word document is created from a template."""

from __future__ import annotations

import re

from playwright.sync_api import expect

from tests.journeys.files_case import FilesCase, choose_new
from tests.services.previews.office_files import changed
from tests.tiers import second_tier


class TemplateJourney(FilesCase):
    @second_tier
    def test_a_template_creates_a_document(self) -> None:
        template = changed("report.docx", "[Content_Types].xml", "document.main", "template.main")
        visitor = self.open_folder(
            "temperance", {"Templates/": b"", "Templates/Letter.dotx": template}
        )
        page = visitor.page
        choose_new(page, "Letter.dotx")
        expect(page.get_by_label("Name", exact=True)).to_have_value("Letter.docx")
        page.get_by_role("button", name="Create", exact=True).click()
        expect(page).to_have_title(re.compile(r"Letter\.docx"))
