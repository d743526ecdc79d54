"""Writing in a Word file: authorship, autoformat, the page and table tools, and phones."""

from io import BytesIO

from PIL import Image
from playwright.sync_api import expect

from tests.journeys.document_case import wait_for_state
from tests.journeys.word_case import PREFIXES, WordJourney, click, text_box, texts_of
from tests.journeys.word_pages import bound_control, word_file
from tests.services.word.documents import FOOTNOTE, paragraph, tracked
from tests.tiers import second_tier

HEADING = '<w:pPr><w:pStyle w:val="Heading1"/></w:pPr>'
COPY_PICTURE = """async (bytes) => {
  const picture = new Blob([new Uint8Array(bytes)], { type: "image/png" });
  await navigator.clipboard.write([new ClipboardItem({ "image/png": picture })]);
}"""


def copy_picture(visitor):
    """Put a PNG image on the real clipboard."""
    picture = BytesIO()
    Image.new("RGB", (40, 20)).save(picture, "PNG")
    visitor.context.grant_permissions(["clipboard-read", "clipboard-write"])
    visitor.page.evaluate(COPY_PICTURE, list(picture.getvalue()))


def values(element):
    return {name.removeprefix(f"{{{PREFIXES['w']}}}"): value for name, value in element.items()}


def press(page, *keys):
    for key in keys:
        page.keyboard.press(key)


class WordWritingTests(WordJourney):
    @second_tier
    def test_what_is_added_within_a_tracked_insertion_is_not_its_authors(self):
        bob = self.new_user("wordauthor")
        page = self.open_file(bob, word_file(paragraph(tracked("within thirty days"))))
        press(page, "Home", *["ArrowRight"] * len("within "))
        page.keyboard.type("one hundred and ")
        press(page, "End", "ArrowLeft")
        copy_picture(bob)
        press(page, "Control+v")
        expect(text_box(page).locator("img")).to_have_count(1)

        find = self.stored(bob)
        self.assertEqual(texts_of(find("w:ins")), ["within ", "thirty day", "s"])
        self.assertEqual(len({values(each)["id"] for each in find("w:ins")}), 3)
        self.assertEqual(texts_of(find("w:p/w:r")), ["one hundred and ", ""])
        self.assertEqual(len(find("w:p/w:r/w:drawing")), 1)

        # The server's check allows what Undo brings back after a save.
        press(page, "End", "Backspace")
        self.assertEqual(len(self.stored(bob)("w:ins")), 2)
        press(page, "Control+z")
        self.assertEqual(len(self.stored(bob)("w:ins")), 3)

    @second_tier
    def test_moved_text_in_a_footnote_is_split_too(self):
        bob = self.new_user("wordnoteauthor")
        note = paragraph(tracked("Soon", kind="moveTo"))
        content = word_file(paragraph("Pay", FOOTNOTE), footnote=note)
        page = self.open_file(bob, content)
        page.get_by_text("Soon").click()
        press(page, "End", "ArrowLeft")
        page.keyboard.type("12")

        find = self.stored(bob, "footnotes")
        self.assertEqual(texts_of(find("w:moveTo")), ["Soo", "n"])
        self.assertEqual(texts_of(find("w:footnote[@w:id='1']")), ["Soo12n"])

    @second_tier
    def test_the_prompts_of_empty_fields_are_shown_and_kept(self):
        ann = self.new_user("wordprompts")
        prompts = {
            "[Address]": "<w:showingPlcHdr/>",
            "[City]": "",
            "[Phone]": '<w:placeholder><w:docPart w:val="Gone"/></w:placeholder>',
        }
        blocks = [paragraph(bound_control(*each)) for each in prompts.items()]
        page = self.open_file(ann, word_file(paragraph(), *blocks))
        page.keyboard.type("Dear")

        for prompt in prompts:
            expect(text_box(page)).to_contain_text(prompt)
        self.assertEqual(texts_of(self.stored(ann)("w:p")), ["Dear", *prompts])

    @second_tier
    def test_typing_makes_lists_links_and_quotes_and_one_undo_reverts_each(self):
        ann = self.new_user("wordautoformat")
        page = self.open_file(ann, word_file(paragraph(), language="de"))
        for keys in ("1. ", "www.example.org ", '"'):
            page.keyboard.type(keys)
            press(page, "Control+z")
        page.keyboard.type('\n1. "Eins"\n\n- https://example.org/a\nZwei')

        find = self.stored(ann)
        listed = ["„Eins“", "https://example.org/a", "Zwei"]
        self.assertEqual(texts_of(find("w:p")), ['1. www.example.org "', *listed])
        self.assertEqual(texts_of(find("w:numPr/../..")), listed)
        self.assertEqual(texts_of(find("w:hyperlink")), ["https://example.org/a"])

    @second_tier
    def test_page_setup_contents_direction_and_cell_tools_reach_the_file(self):
        ann = self.new_user("wordpagetools")
        page = self.open_file(ann, word_file(paragraph(), paragraph(HEADING, "Aim"), paragraph()))
        click(page, "Insert", "Table of contents")
        press(page, "Control+End")
        click(page, "Table", "Insert table", "Cell color", "Yellow")
        click(page, "Alignment and spacing", "Right-to-left text", "Table", "Split cell", "Apply")
        click(page, "More formatting", "Page setup")
        page.get_by_label("Paper size").select_option("A4")
        page.get_by_label("Orientation").select_option("Landscape")
        page.get_by_label("Left margin").fill("30")
        click(page, "Apply")
        expect(page.get_by_text("These margins leave no room for the text.")).to_be_visible()
        ann.check_accessibility()
        page.get_by_label("Left margin").fill("3")
        click(page, "Apply")

        find = self.stored(ann)
        self.assertEqual(texts_of(find("w:sdt//w:hyperlink//w:t")), ["Aim", "1"])
        self.assertEqual(
            [values(each) for each in find("w:sdt//w:tabs/w:tab")],
            [{"val": "right", "leader": "dot", "pos": "9360"}],
        )
        self.assertEqual(values(find("w:bidiVisual")[0]), {"val": "0"})
        self.assertEqual([values(x)["w"] for x in find("w:tblCellMar/*")], ["108", "108"])
        self.assertEqual([len(row.findall("w:tc", PREFIXES)) for row in find("w:tr")], [4, 3, 3])
        self.assertEqual(values(find("w:tcPr/w:shd")[0])["fill"], "FFF2CC")
        self.assertTrue(find("w:tc/w:p/w:pPr/w:bidi"))
        size, margins = values(find("w:pgSz")[0]), values(find("w:pgMar")[0])
        self.assertEqual(size, {"w": "16838", "h": "11906", "orient": "landscape"})
        self.assertEqual((margins["left"], margins["right"]), ("1701", "1440"))

    @second_tier
    def test_another_paper_size_leaves_each_section_its_orientation(self):
        ann = self.new_user("wordpaper")
        size = '<w:pgSz w:w="15840" w:h="12240" w:orient="landscape"/>'
        wide = paragraph(f"<w:pPr><w:sectPr>{size}</w:sectPr></w:pPr>", "Wide")
        page = self.open_file(ann, word_file(wide, paragraph("Tall")))
        click(page, "More formatting", "Page setup")
        page.get_by_label("Paper size").select_option("A5")
        click(page, "Apply")
        self.assertEqual(
            [values(each) for each in self.stored(ann)("w:pgSz")],
            [{"w": "11906", "h": "8391", "orient": "landscape"}, {"w": "8391", "h": "11906"}],
        )

    @second_tier
    def test_the_cursor_is_not_printed(self):
        page = self.open_file(self.new_user("wordcursor"), word_file(paragraph("Plan")))
        cursors = page.locator("[class*=surface__caret]")
        expect(cursors).to_have_count(1)
        page.evaluate("dispatchEvent(new Event('beforeprint'))")

        printout = page.locator(".word-printout")
        expect(printout).to_contain_text("Plan")
        expect(printout.locator(cursors)).to_have_count(0)

    @second_tier
    def test_a_phone_has_readable_lines_but_the_file_keeps_its_pages(self):
        ann = self.new_user("wordreflow")
        ann.page.set_viewport_size({"width": 390, "height": 700})
        # One page on paper, and two with short lines.
        blocks = [paragraph(), paragraph("Some words. " * 220), paragraph(HEADING, "Last")]
        page = self.open_file(ann, word_file(*blocks))
        expect(page.locator(".docx-page")).to_have_count(2)
        line = text_box(page).get_by_text("Some").first
        self.assertGreaterEqual(line.evaluate("x => parseFloat(getComputedStyle(x).fontSize)"), 16)
        expect(line).to_be_in_viewport(ratio=1)
        for name in ("Undo", "Bold", "Italic", "Bulleted list", "Numbered list"):
            expect(page.get_by_role("button", name=name, exact=True)).to_be_in_viewport(ratio=1)
        click(page, "Insert", "Table of contents")

        find = self.stored(ann)
        self.assertEqual(texts_of(find("w:hyperlink//w:t")), ["Last", "1"])
        self.assertEqual(values(find("w:pgMar")[0])["right"], "1440")
        page.evaluate("dispatchEvent(new Event('beforeprint'))")
        expect(page.locator(".word-printout .docx-page")).to_have_count(1)
        page.evaluate("dispatchEvent(new Event('afterprint'))")

        # Another tab's save arrives.
        self.call(ann, "PUT", "/dav/Other.docx", word_file(*blocks))
        page.goto(self.origin(ann) + "/files/Other.docx?open=1")
        wait_for_state(page, "saved")
        self.call(ann, "PUT", "/dav/Other.docx", word_file(paragraph("New"), *blocks))
        expect(text_box(page)).to_contain_text("New")
        expect(page.locator(".docx-page")).to_have_count(2)

    @second_tier
    def test_a_copied_picture_is_pasted_into_a_markdown_document(self):
        (ann,) = self.open_together("", "picturepaster")
        copy_picture(ann)
        ann.page.get_by_role("textbox", name="Text", exact=True).press("Control+v")
        expect(ann.page.locator(".cm-content img[src]")).to_have_js_property("naturalWidth", 40)
