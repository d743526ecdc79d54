"""What the libraries for Word files and spreadsheets make of a paste. The others are in tests/static."""

from __future__ import annotations

import json
import re
from io import BytesIO
from pathlib import Path
from typing import Final
from xml.etree import ElementTree
from zipfile import ZipFile

from playwright.sync_api import Locator, Page, expect

from tests.journeys.browser import Visitor, paste, wait_for
from tests.journeys.document_case import DocumentJourney, wait_for_state
from tests.journeys.sheet_page import run_in_grid, shown, wait_for_grid
from tests.journeys.word_pages import word_file
from tests.services.sheets.workbooks import workbook
from tests.services.word.documents import SCHEMAS, paragraph
from tests.tiers import second_tier

_FOLDER: Final = Path(__file__).parents[1] / "static/paste/samples"
_SAMPLES: Final = json.loads((_FOLDER / "index.json").read_text())
_TYPES: Final = {"html": "text/html", "txt": "text/plain", "rtf": "text/rtf"}
_W: Final = f"{{{SCHEMAS}/wordprocessingml/2006/main}}"
_NO_IMAGES: Final = "Some images could not be pasted."
_DROP: Final = """(element, texts) => {
  const dataTransfer = new DataTransfer();
  Object.entries(texts).forEach(([type, text]) => dataTransfer.setData(type, text));
  const { right, top } = element.getBoundingClientRect();
  const options = { dataTransfer, bubbles: true, cancelable: true, clientX: right + 20, clientY: top + 5 };
  element.dispatchEvent(new DragEvent("drop", options));
}"""
_COPY: Final = """(texts) => {
  const write = (event) => {
    event.stopImmediatePropagation();
    event.preventDefault();
    Object.entries(texts).forEach(([type, text]) => event.clipboardData.setData(type, text));
  };
  addEventListener("copy", write, { capture: true, once: true });
  document.execCommand("copy");
}"""
_TAKE_NOTICE: Final = """(notice) => {
  const text = notice.firstChild?.textContent ?? "";
  notice.replaceChildren();
  return text;
}"""
_CELLS: Final = """Object.values(view.book.getActiveSheet().getCellMatrix().getMatrix())
  .flatMap((row) => Object.values(row).map((cell) => String(cell?.v ?? "")))"""


def _clipboard(name: str) -> dict[str, str]:
    paths = {kind: _FOLDER / f"{name}.{suffix}" for suffix, kind in _TYPES.items()}
    return {kind: path.read_text() for kind, path in paths.items() if path.exists()}


def _tidy_lines(text: str) -> list[str]:
    return [" ".join(line.split()) for line in text.split("\n") if line.strip()]


def _lines_of(element: ElementTree.Element) -> list[str]:
    signs = {f"{_W}p": "\n", f"{_W}br": "\n", f"{_W}tab": " "}
    return _tidy_lines("".join(signs.get(x.tag, x.text or "") for x in element.iter()))


def _table(*rows: str) -> str:
    """Return a table that has a cell for each letter."""
    cells = ("".join(f"<w:tc>{paragraph(letter)}</w:tc>" for letter in row) for row in rows)
    grid = '<w:gridCol w:w="2000"/>' * len(rows[0])
    return (
        f"<w:tbl><w:tblGrid>{grid}</w:tblGrid>{''.join(f'<w:tr>{x}</w:tr>' for x in cells)}</w:tbl>"
    )


def _take_notice(page: Page) -> str:
    return str(page.locator("#notices > [data-notice]").evaluate(_TAKE_NOTICE))


class _WordJourney(DocumentJourney):
    def open_file(self, name: str, *blocks: str) -> Locator:
        self.visitor: Visitor = self.new_user(name)
        self.page = self.visitor.page
        self.call(self.visitor, "PUT", "/dav/Plan.docx", word_file(*blocks))
        self.page.goto(self.origin(self.visitor) + "/files/Plan.docx?open=1")
        wait_for_state(self.page, "saved")
        text = self.page.get_by_role("textbox", name="Document content")
        expect(text).to_be_focused()
        return text

    def stored(self) -> ElementTree.Element:
        self.page.keyboard.press("Control+s")
        wait_for_state(self.page, "saved")
        package = ZipFile(BytesIO(self.call(self.visitor, "GET", "/dav/Plan.docx").body()))
        return ElementTree.fromstring(package.read("word/document.xml"))

    def stored_rows(self) -> list[list[str]]:
        rows = self.stored().iter(f"{_W}tr")
        return [["/".join(_lines_of(cell)) for cell in row.findall(f"{_W}tc")] for row in rows]


class WordPastingTests(_WordJourney):
    @second_tier
    def test_google_docs_keeps_its_paragraphs_and_google_sheets_fills_a_table(self) -> None:
        text = self.open_file("pastecells", _table("ab", "cd"), paragraph())
        text.get_by_text("d", exact=True).click()
        paste(text, _clipboard("google-sheets"))
        self.assertEqual(self.stored_rows(), [["a", "b", ""], ["c", "12", "50"], ["", "3", "75"]])

        self.page.keyboard.press("Control+End")
        paste(text, _clipboard("google-docs"))
        stored = self.stored()
        self.assertEqual(_lines_of(stored)[7:], _SAMPLES["google-docs"]["lines"])
        styles = [each.get(f"{_W}val") for each in stored.iter(f"{_W}pStyle")]
        self.assertEqual(styles, ["Heading1"])


@second_tier
class MoreWordPastingTests(_WordJourney):
    def test_each_program(self) -> None:
        text = self.open_file("pasteall", paragraph())
        for name, sample in _SAMPLES.items():
            paste(text, _clipboard(name))
            stored = self.stored()
            lines = sample["lines"]
            if name == "word":  # Its footnote becomes a real one.
                lines = [line.removesuffix("[1]") for line in lines[:-1]]
                self.assertEqual(len(stored.findall(f".//{_W}footnoteReference")), 1)
                self.assertEqual(len(stored.findall(f".//{_W}numPr")), 3)
            self.assertEqual(_lines_of(stored), lines, name)
            images = stored.findall(f".//{_W}drawing")
            self.assertEqual(len(images), 1 if sample["image"] == "embedded" else 0, name)
            notice = _NO_IMAGES if sample["image"] == "missing" else ""
            self.assertEqual(_take_notice(self.page), notice, name)
            self.page.keyboard.press("Control+z")
            self.assertEqual(_lines_of(self.stored()), [], name)
        self.visitor.check()

    def test_its_own_cells_fill_a_table_and_one_cell_is_text(self) -> None:
        text = self.open_file("pasteown", _table("ab", "cd"), paragraph())
        text.get_by_text("a", exact=True).hover()
        self.page.mouse.down()
        text.get_by_text("c", exact=True).hover()
        self.page.mouse.up()
        self.page.keyboard.press("Control+c")
        text.get_by_text("b", exact=True).click()
        self.page.keyboard.press("Control+v")
        expect(text.get_by_text("a", exact=True)).to_have_count(2)
        text.get_by_text("c", exact=True).last.click()
        self.page.keyboard.press("End")
        paste(text, {"text/html": "<table><tr><td>7</td></tr></table>", "text/plain": "7"})
        self.assertEqual(self.stored_rows(), [["a", "a"], ["c", "c7"]])

    def test_no_cell_is_lost_to_a_merged_cell(self) -> None:
        merged = '<w:tc><w:tcPr><w:gridSpan w:val="2"/></w:tcPr>'
        table = _table("ab", "c").replace(f"<w:tc>{paragraph('c')}", merged + paragraph("c"))
        text = self.open_file("pastemerged", table, paragraph())
        paste(text, _clipboard("google-sheets"))
        self.assertEqual(_lines_of(self.stored()), ["12", "50", "3", "75", "a", "b", "c"])

    def test_spaces_around_links_and_formats_stay(self) -> None:
        text = self.open_file("pastespaces", paragraph())
        tags = ["a href='https://example.org/'", "b", "ins", "sup", "code", "font"]
        parts = (f"a<{tag}><span> </span>1<span> </span></{tag.split()[0]}>" for tag in tags)
        words = " ".join("a 1" for _ in tags) + " b"
        paste(text, {"text/html": f"<p>{''.join(parts)}b</p>", "text/plain": words})
        self.assertEqual(_lines_of(self.stored()), [words])
        self.assertEqual(_take_notice(self.page), "")

    def test_dropped_text_keeps_its_paragraphs(self) -> None:
        text = self.open_file("pastedrop", paragraph("Before"))
        text.get_by_text("Before").evaluate(_DROP, _clipboard("google-docs"))
        first, *others = _SAMPLES["google-docs"]["lines"]
        expect(text).to_contain_text(others[-1])
        self.assertEqual("|".join(_lines_of(self.stored())), "|".join([f"Before{first}", *others]))

    def test_what_the_library_loses_is_pasted_as_plain_text(self) -> None:
        text = self.open_file("pasteplain", paragraph())
        # The library reads nothing below 64 levels.
        html = f"<p>We pay</p>{'<div>' * 70}10{'</div>' * 70}<p>20 are left</p>"
        paste(text, {"text/html": html, "text/plain": "We pay\n10\n20 are left"})
        self.assertEqual(_lines_of(self.stored()), ["We pay", "10", "20 are left"])
        self.assertRegex(_take_notice(self.page), "^Pasted as plain text")


@second_tier
class SpreadsheetPastingTests(DocumentJourney):
    def test_each_program(self) -> None:
        visitor = self.new_user("pastegrid")
        page = visitor.page
        self.call(visitor, "PUT", "/dav/Sums.xlsx", workbook())
        page.goto(self.origin(visitor) + "/files/Sums.xlsx?open=1")
        wait_for_grid(page)
        cells = {
            "google-sheets": [[12, 50, None], [3, 75, None]],
            "excel": [["Tents and poles", 1250.5, None], ["007", 75, None]],
            "penncloud-spreadsheet": [["Tents", 12.5, None], ["007", 75, None]],
            "libreoffice-calc": [["Tents", 12, 50], ["Cake\nand tea", 3, 75]],
        }

        def lines() -> list[str]:
            return _tidy_lines("\n".join(run_in_grid(page, _CELLS)))

        for name, sample in _SAMPLES.items():
            clipboard = _clipboard(name)
            paste(page.locator(":focus"), clipboard)
            wait_for(page, lines, f"the cells of {name}")
            if name in cells:
                self.assertEqual(shown(page)[:2], cells[name])
            elif "<table" in clipboard["text/html"]:
                self.assertEqual(lines(), sample["lines"], name)
            else:
                words = re.findall(r"[A-Za-z]+", clipboard["text/plain"])
                self.assertEqual(re.findall(r"[A-Za-z]+", " ".join(lines())), words, name)
            self.assertEqual(_NO_IMAGES in _take_notice(page), sample["image"] != "none", name)
            page.keyboard.press("Control+z")
            wait_for(page, lambda: not lines(), "the undone paste")
        visitor.check()

    def test_the_menu_pastes_the_same_as_the_keys(self) -> None:
        visitor = self.new_user("pastemenu")
        page = visitor.page
        visitor.context.grant_permissions(["clipboard-read", "clipboard-write"])
        self.call(visitor, "PUT", "/dav/Sums.xlsx", workbook())
        page.goto(self.origin(visitor) + "/files/Sums.xlsx?open=1")
        wait_for_grid(page)
        # Only the style sheet tells that this is a German number.
        style = '<style>table{mso-displayed-decimal-separator:"\\,"}</style>'
        html = f"{style}<table><tr><td>Tents</td><td>1.250</td></tr></table>"
        page.evaluate(_COPY, {"text/html": html, "text/plain": "Tents\t1.250"})
        page.locator("canvas[id^=univer-sheet-main-canvas]").click(
            button="right", position={"x": 80, "y": 30}
        )
        page.get_by_role("button", name="Paste", exact=True).click()
        wait_for(page, lambda: shown(page)[0][0], "the pasted cells")
        self.assertEqual(shown(page)[0], ["Tents", 1250, None])
