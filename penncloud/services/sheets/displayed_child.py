"""Returns the cells of a workbook as the editor displays them. This runs only in `previews.render_child`.

The result is JSON: the visible sheets that have cells, as `displayed_sheets.DisplayedSheet`.
"""

from __future__ import annotations

from typing import Final

import msgspec

from penncloud.platform.i18n import reader_locale
from penncloud.services.previews.office_format_codes import built_in_code
from penncloud.services.previews.office_numbers import format_number, format_text
from penncloud.services.sheets.child import perform
from penncloud.services.sheets.model import (
    SHORT_DATE,
    SHORT_DATE_TIME,
    Cell,
    Content,
    Sheet,
    Workbook,
)
from penncloud.services.sheets.protocol import Request

# The `numFmtId` of the formats that stand for the date of the reader's region.
_REGIONAL_FORMATS: Final = {SHORT_DATE: 14, SHORT_DATE_TIME: 22}


def answer(content: bytes) -> bytes:
    result = perform(Request("read", "xlsx", msgspec.Raw(b"[]")), content)
    workbook = msgspec.json.decode(result.data, type=Workbook)
    sheets = [
        (sheet.name, _displayed_rows(sheet, workbook), _hidden_rows(sheet))
        for sheet in workbook.sheets
        if sheet.cells and not sheet.hidden
    ]
    return msgspec.json.encode(sheets)


def _displayed_rows(sheet: Sheet, workbook: Workbook) -> list[list[str]]:
    return [[_displayed(each, workbook) for each in row] for row in sheet.cells]


def _hidden_rows(sheet: Sheet) -> list[int]:
    indexes = range(len(sheet.cells))
    spans = [each for each in sheet.rows if each.hidden]
    return [index for span in spans for index in indexes[span.at : span.at + span.count]]


def _displayed(content: Content, workbook: Workbook) -> str:
    cell = content if isinstance(content, Cell) else Cell(content)
    code = workbook.styles[cell.s].format or "General"
    match cell.v:
        case None:
            return ""
        case bool():
            return str(cell.v).upper()
        case str():
            return cell.v if cell.error else format_text(cell.v, code)
    region = reader_locale.get().region
    if code in _REGIONAL_FORMATS:
        code = built_in_code(_REGIONAL_FORMATS[code], region)
    return format_number(str(cell.v), code, region, is_from_1904=workbook.date1904)
