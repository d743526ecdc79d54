"""Filling in, signing and presenting PDF files."""

import shutil

from playwright.sync_api import expect

from tests.journeys.files_case import FilesCase, replace_file
from tests.journeys.scriptless import in_session_of
from tests.services.previews.pdf_forms import (
    AGREES,
    NAME,
    form_file,
    has_ink,
    has_ink_in_poppler,
    poppler_text,
)
from tests.services.previews.sample_files import pdf_with_pages
from tests.tiers import second_tier

BELOW_FIELDS = (0, 0, 600, 620)


class PdfJourney(FilesCase):
    def open_form(self, name, **options):
        visitor = self.open_folder(name, {"form.pdf": form_file(**options)})
        visitor.page.get_by_role("link", name="form.pdf", exact=True).click()
        visitor.page.get_by_role("link", name="Fill in and sign").click()
        return visitor

    def save(self, visitor):
        page = visitor.page
        expect(page.locator("[data-state]")).to_have_text("Unsaved changes")
        page.get_by_role("button", name="Save", exact=True).click()
        expect(page.locator("[data-state]")).to_have_text("Saved")
        return in_session_of(visitor).request("GET", "/files/form.pdf").body

    @second_tier
    def test_a_form_is_filled_in_and_signed(self):
        visitor = self.open_form("pernilla")
        page = visitor.page
        page.locator(".annotationLayer [name=name]").fill("Zoë (Müller)")
        page.locator("input[name=agrees]").check()
        filled = self.save(visitor)
        self.assertFalse(has_ink(form_file(), NAME) or has_ink(form_file(), AGREES))
        self.assertTrue(has_ink(filled, NAME) and has_ink(filled, AGREES))
        self.assertFalse(has_ink(filled, BELOW_FIELDS))

        page.get_by_role("button", name="Sign").click()
        expect(page.get_by_text("It is not a digital certificate")).to_be_visible()
        visitor.check_accessibility()
        pad = page.get_by_role("img", name="Or draw your signature").bounding_box()
        page.mouse.move(pad["x"] + 20, pad["y"] + 20)
        page.mouse.down()
        for step in range(1, 8):
            page.mouse.move(pad["x"] + 20 + 30 * step, pad["y"] + 20 + 60 * (step % 2), steps=3)
        page.mouse.up()
        page.get_by_role("button", name="Add", exact=True).click()
        signed = self.save(visitor)
        self.assertTrue(has_ink(signed, NAME) and has_ink(signed, BELOW_FIELDS))

    @second_tier
    def test_poppler_shows_values_and_added_text(self):
        if not shutil.which("pdftotext"):
            self.skipTest("needs Poppler")
        visitor = self.open_form("poppy")
        page = visitor.page
        page.locator(".annotationLayer [name=name]").fill("Zoë (Müller)")
        page.get_by_role("button", name="Add text").click()
        page.locator(".annotationEditorLayer.freetextEditing").click(position={"x": 99, "y": 400})
        page.keyboard.type("Paid 23.40 €")
        text = poppler_text(self.save(visitor))
        self.assertIn("Zoë (Müller)", text)
        self.assertIn("Paid 23.40 €", text)

    @second_tier
    def test_letters_that_the_font_of_the_file_lacks_are_shown(self):
        visitor = self.open_form("pelagia")
        page = visitor.page
        page.locator(".annotationLayer [name=name]").fill("Иван")
        page.get_by_role("button", name="Add text").click()
        page.locator(".annotationEditorLayer.freetextEditing").click(position={"x": 99, "y": 400})
        page.keyboard.type("Иван")
        saved = self.save(visitor)
        self.assertTrue(has_ink(saved, NAME) and has_ink(saved, BELOW_FIELDS))
        self.assertNotIn(b"/NeedAppearances true", saved)
        page.reload()
        expect(page.locator(".annotationLayer [name=name]")).to_have_value("Иван")

    @second_tier
    def test_a_list_box_is_not_saved_with_other_letters(self):
        """PDF.js would write the low byte of each letter, which turns Łódź into Aódz."""
        if not shutil.which("pdftotext"):
            self.skipTest("needs Poppler")
        city = "\ufeffŁódź".encode("utf-16-be").hex()
        visitor = self.open_form("przemek", kind=f"/FT/Ch/Opt[<{city}>]")
        visitor.page.locator(".annotationLayer [name=name]").select_option("Łódź")
        saved = self.save(visitor)
        self.assertEqual(poppler_text(saved).split(), ["Name", "Agrees"])
        self.assertTrue(has_ink_in_poppler(saved, NAME))

    @second_tier
    def test_poppler_shows_all_values_of_a_form_that_asks_programs_to_draw_them(self):
        """LibreOffice writes such forms."""
        if not shutil.which("pdftoppm"):
            self.skipTest("needs Poppler")
        visitor = self.open_form("philippa", flags="/NeedAppearances true", value="Earlier")
        visitor.page.locator("input[name=agrees]").check()
        saved = self.save(visitor)
        self.assertIn(b"(Earlier) Tj", saved)
        self.assertTrue(has_ink_in_poppler(saved, AGREES))
        visitor.page.locator(".annotationLayer [name=name]").fill("Жук")
        saved = self.save(visitor)
        self.assertTrue(has_ink(saved, NAME) and has_ink_in_poppler(saved, NAME))

    @second_tier
    def test_a_click_beside_a_check_box_does_not_tick_it(self):
        """Another one is often there."""
        page = self.open_form("prudence").page
        box = page.locator("input[name=agrees]")
        area = box.bounding_box()
        page.mouse.click(area["x"] + area["width"] / 2, area["y"] - 5)
        expect(box).not_to_be_checked()

    @second_tier
    def test_a_save_after_a_replacement_is_refused_and_can_be_downloaded(self):
        visitor = self.open_form("philomena")
        page = visitor.page
        page.locator(".annotationLayer [name=name]").fill("Mine")
        replace_file(in_session_of(visitor), "form.pdf", pdf_with_pages([["Other"]]))
        with visitor.ignoring("409"):
            page.keyboard.press("Control+s")
            expect(page.get_by_role("alert")).to_contain_text("Somebody has changed this file")
        with page.expect_download() as download:
            page.get_by_role("button", name="Download your version").click()
        self.assertTrue(has_ink(download.value.path().read_bytes(), NAME))

    @second_tier
    def test_arrow_keys_turn_the_pages_of_a_presentation(self):
        slides = pdf_with_pages([[f"Slide {number}"] for number in range(1, 6)])
        visitor = self.open_folder("presley", {"a.pdf": slides, "b.txt": b"b"})
        page = visitor.page
        page.get_by_role("link", name="a.pdf", exact=True).click()
        page.get_by_role("button", name="Present", exact=True).click()
        status = page.locator(".presenting [role=status]")
        expect(status).to_have_text("Page 1 of 5")
        page.wait_for_function("() => document.fullscreenElement")
        for key, number in (("ArrowRight", 2), ("End", 5), ("ArrowRight", 5), ("PageUp", 4)):
            page.keyboard.press(key)
            expect(status).to_have_text(f"Page {number} of 5")
        page.evaluate("document.exitFullscreen()")
        expect(page.get_by_label("Page", exact=True)).to_have_value("4")
        expect(page.locator("#viewed-name")).to_have_text("a.pdf")
