"""The tools of the Word editor change the stored file, and a file's content cannot act on the page."""

import re
from io import BytesIO
from zipfile import ZipFile

import pypdfium2
from PIL import Image
from playwright.sync_api import expect

from tests.journeys.browser import paste
from tests.journeys.document_case import wait_for_state
from tests.journeys.word_case import DRAWING, PATH, PREFIXES, WordJourney, click, text_box, texts_of
from tests.journeys.word_pages import word_file
from tests.services.word.documents import FOOTNOTE, SCHEMAS, paragraph, run
from tests.tiers import second_tier

RELATIONSHIP_ID = f"{{{SCHEMAS}/officeDocument/2006/relationships}}id"
PAGE_BREAK = '<w:r><w:br w:type="page"/></w:r>'
LINKED_PICTURE = f"""<w:r><w:drawing><wp:inline xmlns:wp="{PREFIXES["wp"]}">
<wp:extent cx="900000" cy="900000"/><wp:docPr id="1" name="Linked"/>
<a:graphic xmlns:a="{DRAWING}/main"><a:graphicData uri="{DRAWING}/picture">
<pic:pic xmlns:pic="{DRAWING}/picture"><pic:blipFill><a:blip r:link="picture"/></pic:blipFill></pic:pic>
</a:graphicData></a:graphic></wp:inline></w:drawing></w:r>"""
PRINT_AT_ONCE = """new MutationObserver((_, observer) => {
  if (document.querySelector("[data-word-toolbar] [data-command=print]:enabled")) {
    observer.disconnect();
    dispatchEvent(new Event("beforeprint"));
    window.lastPage = document.querySelector(".word-printout").lastChild.textContent;
    dispatchEvent(new Event("afterprint"));
  }
}).observe(document, { subtree: true, childList: true, attributes: true });"""


def field(instruction, result):
    begin, separate, end = (
        f'<w:r><w:fldChar w:fldCharType="{kind}"/></w:r>' for kind in ("begin", "separate", "end")
    )
    return f"{begin}<w:r><w:instrText>{instruction}</w:instrText></w:r>{separate}{run(result)}{end}"


class WordEditorTests(WordJourney):
    @second_tier
    def test_formats_and_replacements_reach_the_file(self):
        ann = self.new_user("wordformats")
        page = self.open_file(ann, word_file(paragraph("Plan"), paragraph("one cat, two cats")))
        page.get_by_role("combobox", name="Style").select_option(label="Heading 1")
        page.keyboard.press("Control+End")
        page.keyboard.press("Enter")
        click(page, "Bulleted list", "Bold", "Text color", "Red")
        page.keyboard.type("Milk")
        expect(page.get_by_role("button", name="Bold")).to_have_attribute("aria-pressed", "true")
        page.keyboard.press("Control+f")
        page.keyboard.type("cat")
        expect(page.locator(".document-find output")).to_have_text("1 of 2")
        page.get_by_label("Replace with").fill("dog")
        click(page, "Replace all")

        find = self.stored(ann)
        self.assertEqual(texts_of(find("w:p")), ["Plan", "one dog, two dogs", "Milk"])
        self.assertEqual(texts_of(find("w:pStyle[@w:val='Heading1']/../..")), ["Plan"])
        for path in ("w:numPr", "w:r/w:rPr/w:b", "w:r/w:rPr/w:color[@w:val='C00000']"):
            self.assertEqual("".join(texts_of(find(f"{path}/../.."))), "Milk", path)
        self.check_page(ann)

    @second_tier
    def test_what_is_deleted_is_in_no_part_and_counts_as_no_loss(self):
        ann = self.new_user("worddeletes")
        link = f'<w:hyperlink r:id="link">{run("Secret link")}</w:hyperlink>'
        content = word_file(
            paragraph("Stays"),
            paragraph("Secret text", FOOTNOTE, link, field("DATE", "Secret date")),
            external=[("link", "hyperlink", "https://example.org/Secret")],
            footnote=paragraph("Secret note"),
        )
        page = self.open_file(ann, content)
        page.keyboard.press("Control+End")
        picture = BytesIO()
        Image.new("RGB", (40, 20)).save(picture, "PNG")
        with page.expect_file_chooser() as choice:
            click(page, "Image")
        choice.value.set_files(
            {"name": "a.png", "mimeType": "image/png", "buffer": picture.getvalue()}
        )
        expect(text_box(page).locator("img")).to_be_visible()
        self.assertEqual(len(self.stored(ann)("wp:extent")), 1)
        for key in ("Control+Home", "End", "Control+Shift+End", "Backspace"):
            page.keyboard.press(key)
        wait_for_state(page, "saving")

        self.assertEqual(texts_of(self.stored(ann)("w:p")), ["Stays"])
        package = ZipFile(BytesIO(self.call(ann, "GET", PATH).body()))
        everything = b"".join(map(package.read, package.namelist()))
        self.assertEqual([b"Secret" in everything, b"PNG" in everything], [False, False])

    def test_a_save_that_loses_something_waits_for_a_confirmation(self):
        ann = self.new_user("wordloses")
        page = self.open_file(ann, word_file(paragraph("Plan"), paragraph("Budget")))
        # The server is told of no deletion, as if the editor had dropped the letters by itself.
        page.route(
            "**/word/content?*",
            lambda route: route.continue_(
                url=re.sub(r"deleted=\d+", "deleted=0", route.request.url)
            ),
        )
        self.enterContext(ann.ignoring("409"))
        for key in ("Control+End", "Backspace", "Backspace"):
            page.keyboard.press(key)
        expect(page.get_by_role("alert")).to_contain_text("2 characters of text are missing.")
        ann.check_accessibility()
        stored = ZipFile(BytesIO(self.call(ann, "GET", PATH).body()))
        self.assertIn(b"Budget", stored.read("word/document.xml"))
        click(page, "Save anyway")
        expect(page.get_by_role("link", name="View or restore that version")).to_be_visible()
        self.assertEqual(texts_of(self.stored(ann)("w:p")), ["Plan", "Budg"])

    @second_tier
    def test_tables_pictures_links_and_footers_are_inserted(self):
        ann = self.new_user("wordinserts")
        page = self.open_file(ann, word_file(paragraph()))
        page.keyboard.press("Control+k")
        page.keyboard.type("example.org\n")
        page.keyboard.type("!!")
        page.keyboard.press("Enter")
        picture = BytesIO()
        Image.new("RGB", (40, 20)).save(picture, "PNG")
        with page.expect_file_chooser() as choice:
            click(page, "Image")
        choice.value.set_files(
            {"name": "a.png", "mimeType": "image/png", "buffer": picture.getvalue()}
        )
        text_box(page).locator("img").click(force=True)
        click(page, "Image")
        page.get_by_label("Width in centimeters").fill("4")
        ann.check_accessibility()
        click(page, "Apply")
        page.keyboard.press("Control+End")
        click(page, "Table", "Insert table", "Table", "Add row below", "Table", "Delete column")
        click(page, "Insert", "Footer", "Insert", "Page number", "Back to the text")

        find = self.stored(ann)
        self.assertEqual(texts_of(find("w:hyperlink")), ["example.org"])
        self.assertEqual("".join(texts_of(find("w:r/w:rPr/w:u[@w:val='none']/../.."))), "!!")
        self.assertEqual(find("wp:extent")[0].attrib, {"cx": "1440000", "cy": "720000"})
        self.assertEqual((len(find("w:tr")), len(find("w:gridCol"))), (4, 2))
        self.assertIn("PAGE", texts_of(self.stored(ann, "footer1")("w:p"))[0])

    @second_tier
    def test_an_input_method_and_pasting_write_text(self):
        ann = self.new_user("wordinput")
        page = self.open_file(ann, word_file(paragraph()))
        session = ann.context.new_cdp_session(page)
        composition = {"text": "ni", "selectionStart": 2, "selectionEnd": 2}
        session.send("Input.imeSetComposition", composition)
        session.send("Input.insertText", {"text": "你"})
        paste(text_box(page), {"text/html": "<b>bold</b>", "text/plain": "bold"})
        paste(text_box(page), {"text/plain": "\nplain"})

        find = self.stored(ann)
        self.assertEqual(texts_of(find("w:p")), ["你bold", "plain"])
        self.assertEqual(texts_of(find("w:p[1]/w:r/w:rPr/w:b/../..")), ["bold"])

    @second_tier
    def test_pasted_styles_arrive_without_violating_the_policy(self):
        ann = self.new_user("wordstyles")
        page = self.open_file(ann, word_file(paragraph()))
        html = (
            "<style>p.MsoTitle {text-align: center}</style><p class=MsoTitle>Title</p>"
            '<p><span title="a style=b" STYLE="color: #cc0000">red</span> style=plain</p>'
        )
        paste(text_box(page), {"text/html": html, "text/plain": "Title\nred style=plain"})

        find = self.stored(ann)
        self.assertEqual(texts_of(find("w:p"))[:2], ["Title", "red style=plain"])
        self.assertEqual(texts_of(find("w:jc[@w:val='center']/../..")), ["Title"])
        self.assertEqual(texts_of(find("w:r/w:rPr/w:color[@w:val='CC0000']/../..")), ["red"])
        ann.check()

    @second_tier
    def test_cut_and_paste_keeps_citations_and_links_to_files_but_no_active_field(self):
        ann = self.new_user("wordmoves")
        targets = {"near": "Budget%202027.xlsx", "far": "file:///C:/lab/plan.pdf"}
        links = (f'<w:hyperlink r:id="{name}">{run(name)}</w:hyperlink>' for name in targets)
        fields = field("ADDIN ZOTERO_ITEM {}", "(Smith)"), field("INCLUDETEXT a.txt", "text")
        content = word_file(
            paragraph("Aims", *fields, *links, FOOTNOTE, "."),
            paragraph("Second"),
            external=[(name, "hyperlink", url) for name, url in targets.items()],
            footnote=paragraph(field("ADDIN EN.CITE", "(Jones)")),
        )
        page = self.open_file(ann, content)
        for key in ("Shift+End", "Control+x", "Control+s"):
            page.keyboard.press(key)
        self.assertEqual(texts_of(self.stored(ann)("w:p")), ["", "Second"])
        page.keyboard.press("Control+End")
        page.keyboard.press("Control+v")
        expect(text_box(page)).to_contain_text("SecondAims")

        find = self.stored(ann)
        self.assertEqual(texts_of(find("w:instrText")), ["ADDIN ZOTERO_ITEM {}"])
        ids = [each.get(RELATIONSHIP_ID) for each in find("w:hyperlink")]
        self.assertEqual(ids, list(targets))
        self.assertEqual(texts_of(self.stored(ann, "footnotes")("w:instrText")), ["ADDIN EN.CITE"])

    @second_tier
    def test_a_phone_shows_the_first_line_and_no_hint_about_a_double_click(self):
        ann = self.new_user("wordtouch")
        ann.page.set_viewport_size({"width": 390, "height": 700})
        session = ann.context.new_cdp_session(ann.page)
        session.send("Emulation.setTouchEmulationEnabled", {"enabled": True})
        self.call(ann, "PUT", PATH, word_file(*(paragraph(f"Line{x}.") for x in range(100))))
        ann.page.goto(self.origin(ann) + "/files/Plan.docx?open=1")
        wait_for_state(ann.page, "saved")
        expect(text_box(ann.page).get_by_text("Line0.")).to_be_in_viewport()

        header = ann.page.locator(".docx-hf--placeholder").first
        header.hover()  # A tap leaves the pointer there.
        self.assertEqual(header.evaluate("x => getComputedStyle(x, '::after').display"), "none")

    @second_tier
    def test_links_run_no_script_pictures_are_not_fetched_and_refusals_are_shown(self):
        ann = self.new_user("wordguards")
        binding = '<w:sdtPr><w:dataBinding w:xpath="/a" w:storeItemID="{1}"/><w:text/></w:sdtPr>'
        content = word_file(
            paragraph(f'<w:hyperlink r:id="link">{run("Prize")}</w:hyperlink>', LINKED_PICTURE),
            f"<w:sdt>{binding}<w:sdtContent>{paragraph('Company')}</w:sdtContent></w:sdt>",
            external=[
                ("link", "hyperlink", "javascript:alert(1)"),
                ("picture", "image", self.origin(ann) + "/healthz?picture"),
            ],
        )
        requests = []
        ann.page.on("request", lambda request: requests.append(request.url))
        page = self.open_file(ann, content)
        expect(text_box(page).locator(".docx-drawing")).to_be_visible()
        text_box(page).get_by_text("Prize").click()
        expect(page.get_by_text("This link cannot be opened here.")).to_be_visible()
        expect(page.locator("[href^=javascript]")).to_have_count(0)
        page.keyboard.press("Escape")
        text_box(page).get_by_text("Company").click()
        page.keyboard.type("x")
        expect(page.locator("#notices")).to_contain_text("cannot be edited")
        self.assertEqual([each for each in requests if "?picture" in each], [])

    @second_tier
    def test_all_pages_are_printed_at_their_size_whatever_the_zoom(self):
        ann = self.new_user("wordprints")
        texts = [f"Page{number}" for number in range(8)]
        blocks = [paragraph(each, PAGE_BREAK) for each in texts[:-1]]
        page = self.open_file(ann, word_file(*blocks, paragraph(texts[-1])))
        page.get_by_role("combobox", name="Zoom").select_option("1.5")

        printed = pypdfium2.PdfDocument(page.pdf(prefer_css_page_size=True))
        self.addCleanup(printed.close)
        self.assertEqual([each.get_textpage().get_text_range().strip() for each in printed], texts)
        self.assertEqual([round(each) for each in printed[0].get_size()], [612, 792])

    @second_tier
    def test_a_long_file_is_printed_whole_while_its_later_pages_are_not_laid_out(self):
        ann = self.new_user("wordlong")
        ann.page.add_init_script(PRINT_AT_ONCE)
        blocks = [paragraph(f"Line{number}") for number in range(400)]
        # The library lays out a file of less than 512 KiB at once.
        page = self.open_file(ann, word_file(*blocks, " " * 600_000))

        self.assertIn("Line399", page.evaluate("lastPage"))

    @second_tier
    def test_the_text_fills_the_width_of_a_phone(self):
        ann = self.new_user("wordphone")
        page = self.open_file(ann, word_file(paragraph("word " * 60)))
        page.set_viewport_size({"width": 390, "height": 700})

        fills = """() => {
          const { left, right } = document.querySelector(".docx-page-content").getBoundingClientRect();
          return left > 0 && left < 30 && right > 360 && right < 390;
        }"""
        page.wait_for_function(fills)
