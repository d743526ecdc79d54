"""Removes the links of cells that were cleared or replaced, and the unused copies of other workbooks."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from urllib.parse import unquote
from xml.etree.ElementTree import Element

from penncloud.services.sheets.xlsx import attachments, markup
from penncloud.services.sheets.xlsx.layout import range_of
from penncloud.services.sheets.xlsx.package import Package
from penncloud.services.sheets.xlsx.worksheet import StoredCell, Worksheet


def remove_from_empty_cells(sheet: Worksheet) -> None:
    """Remove the URLs of empty cells and of removed links, and the links' copies of earlier texts."""
    empty = []
    for link in sheet.root.iterfind("hyperlinks/hyperlink"):
        cells = [cell for _, _, cell in sheet.within(area)] if (area := range_of(link)) else []
        is_filled = any(cell.value is not None or cell.formula for cell in cells)
        if markup.relationship_id(link) and not is_filled:
            empty.append(link)
        elif all(str(cell.value) != markup.decode_text(link.get("display", "")) for cell in cells):
            link.attrib.pop("display", None)
    _remove(sheet, empty)
    used = {markup.relationship_id(each) for each in sheet.root.iter("hyperlink")}
    if unused := sheet.package.urls(sheet.part).keys() - used:
        sheet.package.unlink(sheet.part, *unused)


def remove_from_replaced_cells(
    sheet: Worksheet, cells: Mapping[tuple[int, int], StoredCell]
) -> None:
    """Remove the links whose target repeats their cell's text. Call this before the cells get new values."""
    links = {range_of(each): each for each in sheet.root.iterfind("hyperlinks/hyperlink")}
    if not links:
        return
    urls = sheet.package.urls(sheet.part)
    repeating = []
    for place, new in cells.items():
        link, cell = links.get((*place, *place)), sheet.get(*place)
        if link is not None and cell and isinstance(cell.value, str) and cell.value != new.value:
            url = unquote(urls.get(markup.relationship_id(link), ""))
            if url and cell.value.strip().lower() in url.lower():
                repeating.append(link)
    _remove(sheet, repeating)


def _remove(sheet: Worksheet, links: Sequence[Element]) -> None:
    gone = set(links)
    for parent in sheet.root.findall("hyperlinks"):
        parent[:] = [each for each in parent if each not in gone]
        markup.recount(sheet.root, parent)


def empty_unused_workbooks(
    package: Package, workbook_part: str, sheets: Sequence[Worksheet]
) -> None:
    """Remove the copied cells of the other workbooks to which no formula refers."""
    workbook = package.tree(workbook_part)
    entries = workbook.findall("externalReferences/externalReference")
    if not entries:
        return
    texts = [formula.text for sheet in sheets for _, _, _, formula in sheet.formulas()]

    def collect(text: str) -> str:
        texts.append(text)
        return text

    for root in (workbook, *(each.root for each in sheets)):
        attachments.rewrite_tree(root, collect)
    attachments.rewrite_parts(package, workbook_part, collect)
    used = set(re.findall(r"\[(\d+)\]", "\n".join(texts)))
    parts = {each.id: each.part for each in package.links(workbook_part)}
    for number, entry in enumerate(entries, 1):
        if str(number) not in used and (part := parts.get(markup.relationship_id(entry))):
            for cells in package.tree(part).iterfind("externalBook/sheetDataSet/sheetData"):
                del cells[:]
