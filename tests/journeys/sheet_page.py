"""Types in the page of a spreadsheet, and reads what it shows and prints."""

import pypdfium2
from playwright.sync_api import expect

from tests.journeys.document_case import wait_for_state

_OPENED = "(await pageModule('js/sheets/main.js')).opened"
# The canvas has no elements for its cells.
_SHOWN = """[0, 1, 2, 3].map((row) => [0, 1, 2].map(
  (column) => view.book.getActiveSheet().getCellRaw(row, column)?.v ?? null))"""


def run_in_grid(page, expression):
    return page.evaluate(
        f"async () => {{ const {{view}} = await {_OPENED}; return {expression}; }}"
    )


def wait_for_grid(page):
    wait_for_state(page, "saved")
    run_in_grid(page, "null")


def shown(page):
    return run_in_grid(page, _SHOWN)


def press(page, key, active_cell):
    page.keyboard.press(key)
    expect(page.locator("[data-active-cell]")).to_contain_text(active_cell)


def enter(page, text, next_cell):
    page.keyboard.type(text)
    press(page, "Enter", next_cell)


def printed_pages(page):
    return list(pypdfium2.PdfDocument(page.pdf(prefer_css_page_size=True)))


def text_of(printed):
    return printed.get_textpage().get_text_range()


def choose(page, menu, item):
    page.get_by_role("group", name="Menus").get_by_role("button", name=menu).click()
    page.locator(".menu:popover-open").get_by_role("button", name=item, exact=True).click()
