"""Gives the table reader (`formats.tables`) the texts that a spreadsheet displays, such as "$1,200.50"."""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_bytes import stream_of
from penncloud.services.formats.csv_tables import NotATable
from penncloud.services.formats.tables.sources import TableFile, file_of_rows, is_workbook
from penncloud.services.previews.renderer import CannotRender, Renderer


class DisplayedSheet(NamedTuple):
    name: str
    rows: list[list[str]]
    hidden_rows: list[int]  # by hand or by a filter


async def as_displayed(
    environment: Environment, renderer: Renderer, client: str, file: TableFile, sheet_name: str = ""
) -> TableFile:
    """Return a sheet of an xlsx file in the reader's number formats, and any other file as it is.

    Without a name, it is the first sheet with several email addresses, or else the first sheet. Its hidden
    rows are empty, because people filter a list to choose who gets a message.
    Raises NotATable, RenderingFailed, QueueFull.
    """
    if not is_workbook(file.data):
        return file
    try:
        output = await renderer.render(client, "cells", "", stream_of(file.data))
        return await environment.run_in_thread(_chosen_sheet, output, sheet_name)
    except (CannotRender, msgspec.DecodeError) as error:
        raise NotATable(tr("this spreadsheet is damaged, encrypted or too large")) from error


def _chosen_sheet(output: bytes, name: str) -> TableFile:
    sheets = msgspec.json.decode(output, type=list[DisplayedSheet])
    if not sheets:
        raise NotATable(tr("this workbook is empty"))
    fitting = [each for each in sheets if not name or each.name.casefold() == name.casefold()]
    if not fitting:
        raise NotATable(tr("this spreadsheet has no such sheet"))
    sheet = next(filter(_has_addresses, fitting), fitting[0])
    remark = tr("Only the sheet “{name}” is read.", name=sheet.name) if len(fitting) > 1 else ""
    filled = [index for index, row in enumerate(sheet.rows) if any(row)]
    # The first row can have the headings, which are needed even if they are hidden.
    left_out = set(sheet.hidden_rows).intersection(filled[1:])
    rows = [[] if index in left_out else row for index, row in enumerate(sheet.rows)]
    return TableFile(file_of_rows(rows), remark=remark, hidden_count=len(left_out))


def _has_addresses(sheet: DisplayedSheet) -> bool:
    return sum("@" in cell for row in sheet.rows for cell in row) > 1
