"""Renders the text of an office file as HTML: paragraphs, slides or sheets. Runs only in `render_child`."""

from __future__ import annotations

import re
from collections.abc import Iterator
from html import escape
from typing import Final
from xml.etree.ElementTree import Element

from penncloud.platform.i18n import Number, tr, trc
from penncloud.services.previews import remarks
from penncloud.services.previews.office_numbering import (
    OpenNumbering,
    SlideNumbering,
    WordNumbering,
)
from penncloud.services.previews.office_packages import Label, Package, TooLong, value_of
from penncloud.services.previews.office_sheets import Row, Uncertain, read_sheets
from penncloud.services.previews.tables import MAX_CELLS, MAX_ROWS, NUMBER

MAX_COLUMNS: Final = 1000
MAX_HTML_CHARS: Final = 3_000_000
_SHEET: Final = trc("of a spreadsheet", "Sheet")
_TOO_LONG: Final = tr("This file is too long to be shown in full.")
# About what fits across a printed page, and the least that a column takes of it.
_PAGE_CHARS, _COLUMN_CHARS = 80, 12
_HEADING: Final = re.compile(r"title|heading ?([1-9])", re.IGNORECASE)
_EMPTY_CELL: Final = "<td></td>"
_BODIES: Final = ("document", "workbook", "presentation", "text", "spreadsheet", "drawing")


def render(content: bytes) -> bytes:
    """Render an office file as HTML without scripts or links. Raises the errors of `Package`.

    A sheet that is wider than a page has the class `wide`.
    """
    package = Package(content)
    # Styles precede the body, and also have elements named `text`.
    beginning = package.elements(package.main, {"automatic-styles"}, _BODIES)
    body = next(each.tag for each in beginning if each.tag in _BODIES)
    is_workbook = body in ("workbook", "spreadsheet")
    if is_workbook:
        blocks = _sheets(package)
    elif package.is_open_document:
        blocks = _open_document(package, has_slides=body == "presentation")
    else:
        blocks = _slides(package) if body == "presentation" else _word_document(package)
    html, problem = _collect(blocks)
    note = remarks.paragraph("problem", problem) if problem else ""
    kind = "workbook" if is_workbook else "markdown office"
    return (note + (html and f'<div class="{kind}">{html}</div>')).encode("utf-8", "replace")


def _collect(blocks: Iterator[str]) -> tuple[str, str]:
    """Join HTML blocks up to the limits. Return them, and a notice if the result is cut off or empty."""
    kept: list[str] = []
    size = 0
    try:
        for block in blocks:
            size += len(block)
            if size > MAX_HTML_CHARS:
                return "".join(kept), _TOO_LONG
            kept.append(block)
    except TooLong, MemoryError:
        return "".join(kept), _TOO_LONG
    except Exception:
        if not size:
            raise
        return "".join(kept), tr("This file is damaged. Only its beginning can be read.")
    return "".join(kept), "" if size else tr("This file has no text.")


def _word_document(package: Package) -> Iterator[str]:
    numbering = WordNumbering(package)
    notes = package.related(package.main, "footnotes") + package.related(package.main, "endnotes")
    for part in (package.main, *notes):
        for each in package.elements(part, {"p", "tbl"}):
            # The ids of styles are translated, and their names are not.
            names = [value_of(style, "name") for style in numbering.styles(each)]
            found = map(_HEADING.fullmatch, names or [value_of(each, "pPr/pStyle")])
            heading = next(filter(None, found), None)
            tag = _heading_tag(heading[1] or "1") if heading else "p"
            yield _block(package, each, numbering.label, tag)


def _slides(package: Package) -> Iterator[str]:
    parts = package.relationships(package.main, "slide")
    numbering = SlideNumbering(package)
    listed = (each.get("r:id", "") for each in package.elements(package.main, {"sldId"}))
    for number, key in enumerate(filter(None, listed), 1):
        for each in package.elements(parts[key], {"sp", "tbl"}, {"sld"}):
            if each.get("show") in ("0", "false"):
                break
            if each.tag == "sld":
                yield remarks.heading(tr("Slide {number}", number=number))
                continue
            numbering.begin_shape(parts[key], each)
            for block in (each,) if each.tag == "tbl" else each.iterfind("txBody/p"):
                yield _block(package, block, numbering.label)


def _open_document(package: Package, *, has_slides: bool) -> Iterator[str]:
    hiding_styles = set()
    number, is_shown, numbering = 0, True, OpenNumbering(package)
    for each in package.elements(package.main, {"p", "h", "table", "list", "style"}, {"page"}):
        if each.tag == "style":
            if each.find("drawing-page-properties[@visibility='hidden']") is not None:
                hiding_styles.add(each.get("name"))
        elif each.tag == "page":
            number, is_shown = number + 1, each.get("style-name") not in hiding_styles
            if is_shown:
                yield (
                    remarks.heading(tr("Slide {number}", number=number))
                    if has_slides
                    else remarks.heading(tr("Page {number}", number=number))
                )
        elif is_shown:
            numbering.count(each)
            for block in _outermost(each, ("p", "h")) if each.tag == "list" else (each,):
                tag = _heading_tag(block.get("outline-level", "1")) if block.tag == "h" else "p"
                yield _block(package, block, numbering.label, tag)


def _heading_tag(level: str) -> str:
    # The name of the file is the page's heading of level 1.
    return f"h{min(max(int(level or 1), 1) + 1, 6)}"


def _block(package: Package, element: Element, label: Label, tag: str = "p") -> str:
    """Render a paragraph or table as HTML."""
    if element.tag not in ("tbl", "table"):
        text = escape(package.text(element, label))
        if text.strip() in ("", "•"):
            return ""
        return f'<{tag} dir="auto">{text if tag == "p" else text.lstrip()}</{tag}>'
    rows = []
    for row in _outermost(element, ("tr", "table-row")):
        cells = []
        for cell in _outermost(row, ("tc", "table-cell", "covered-table-cell")):
            span = min(int(value_of(cell, "tcPr/gridSpan") or 1), MAX_COLUMNS)
            count = min(int(cell.get("number-columns-repeated", "1")), MAX_COLUMNS)
            cells += [_cell(package.text(cell, label))] * count + [_EMPTY_CELL] * (span - 1)
        rows.append(f"<tr>{''.join(cells)}</tr>")
    return f'<table tabindex="0">{"".join(rows)}</table>'


def _outermost(element: Element, tags: tuple[str, ...]) -> Iterator[Element]:
    for child in element:
        yield from (child,) if child.tag in tags else _outermost(child, tags)


def _cell(text: str) -> str:
    if not text:
        return _EMPTY_CELL
    attribute = 'class="number"' if NUMBER.fullmatch(text) else 'dir="auto"'
    mark = "<sup>†</sup>" if isinstance(text, Uncertain) else ""
    return f"<td {attribute}>{escape(text)}{mark}</td>"


def _sheets(package: Package) -> Iterator[str]:
    free_chars = MAX_HTML_CHARS
    for name, rows in read_sheets(package):
        # A large sheet leaves room for those after it.
        html = _sheet(name, rows, free_chars // 2)
        free_chars -= len(html)
        yield html


def _sheet(name: str, rows: Iterator[Row], max_chars: int) -> str:
    """Render a sheet as HTML, without its empty rows and columns."""
    shown: list[tuple[int, dict[int, str]]] = []  # with the HTML of the cells
    widths: dict[int, int] = {}
    size, notes, has_uncertain = 0, [], False
    for number, cells in rows:
        if len(shown) == MAX_ROWS or len(shown) * len(widths) >= MAX_CELLS or size > max_chars:
            notes.append(
                tr(
                    "The rows after row {number} are not shown.",
                    number=Number(shown[-1][0], has_commas=True),
                )
            )
            break
        html = {}
        for column, text in cells.items():
            html[column] = _cell(text)
            widths[column] = max(widths.get(column, _COLUMN_CHARS), len(text))
            has_uncertain |= isinstance(text, Uncertain)
        shown.append((number, html))
        size += sum(map(len, html.values())) + (len(widths) - len(html)) * len(_EMPTY_CELL)
    if not shown:
        return ""
    if has_uncertain:
        notes.append(tr("† marks the results of formulas that may be outdated."))
    columns = sorted(widths)[:MAX_COLUMNS]
    if len(widths) > MAX_COLUMNS:
        notes.append(
            tr("The columns after column {letter} are not shown.", letter=_letters(columns[-1]))
        )
    head = "".join(f'<th scope="col">{_letters(column)}</th>' for column in columns)
    body = "".join(
        f'<tr><th scope="row">{number}</th>{"".join([html.get(at, _EMPTY_CELL) for at in columns])}</tr>'
        for number, html in shown
    )
    width = sum(widths.values()) + (max(widths) - len(widths)) * _COLUMN_CHARS
    kind = "sheet wide" if width > _PAGE_CHARS else "sheet"
    return (
        f"<h2><bdi>{remarks.escaped(name.strip() or _SHEET)}</bdi></h2>"
        + "".join(remarks.paragraph("problem", note) for note in notes)
        + f'<div class="{kind}" tabindex="0" role="group" aria-label="{escape(name)}">'
        + f"<table><thead><tr><td></td>{head}</tr></thead><tbody>{body}</tbody></table></div>"
    )


def _letters(column: int) -> str:
    rest, last = divmod(column - 1, 26)
    return (_letters(rest) if rest > 0 else "") + chr(ord("A") + last)
