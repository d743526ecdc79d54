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


async def as_displayed(
    environment: Environment, renderer: Renderer, client: str, file: TableFile, sheet_name: str = ""
) -> TableFile:
    """Return a sheet of an xlsx file in the reader's number formats, and any other file as it is.

    Without a name, it is the first sheet with several email addresses, or else the first sheet.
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
    return TableFile(file_of_rows(sheet.rows), remark=remark)


def _has_addresses(sheet: DisplayedSheet) -> bool:
    return sum("@" in cell for row in sheet.rows for cell in row) > 1
