"""Blanks the pictures that were within cells, after these cells have been cleared ([MS-XLSX] 2.3.6).

A cell names a record of the metadata. That names a *rich value*, whose first field names a relationship.
All of them are found by position, so they stay.
"""

from __future__ import annotations

from base64 import b64decode
from collections.abc import Sequence
from typing import Final
from xml.etree.ElementTree import Element

from penncloud.services.sheets.xlsx import markup
from penncloud.services.sheets.xlsx.package import Package
from penncloud.services.sheets.xlsx.worksheet import Worksheet

_ONE_PIXEL: Final = b64decode(
    "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNkYPhfDwAChwGA60e6kgAAAABJRU5ErkJggg=="
)
_PICTURE_KEY: Final = "_rvRel:LocalImageIdentifier"


def blank_unused(package: Package, workbook_part: str, sheets: Sequence[Worksheet]) -> None:
    kinds = ("richValueRel", "sheetMetadata", "rdRichValue", "rdRichValueStructure")
    parts = [x for kind in kinds for x in package.related(workbook_part, kind)[:1]]
    if len(parts) < len(kinds):
        return
    relationships, metadata, values, structures = map(package.tree, parts)
    keys = {str(at): [each.get("n") for each in x] for at, x in enumerate(structures)}
    used_values = _used_values(metadata, sheets)
    used_positions = set()
    for index, value in enumerate(values):
        fields = dict(zip(keys.get(value.get("s", ""), ()), value, strict=False))
        if _PICTURE_KEY in fields and str(index) in used_values:
            used_positions.add(fields[_PICTURE_KEY].text)
        elif _PICTURE_KEY in fields and "Text" in fields:
            fields["Text"].text = ""  # its description
    ids = {
        markup.relationship_id(x) for at, x in enumerate(relationships) if str(at) in used_positions
    }
    pictures = package.links(parts[0])
    needed = {each.part for each in pictures if each.id in ids}
    for source in package.reachable().keys() - {parts[0]}:
        needed.update(package.related(source, "image"))
    for part in {each.part for each in pictures} - needed:
        package.write(part, _ONE_PIXEL)


def _used_values(metadata: Element, sheets: Sequence[Worksheet]) -> set[str | None]:
    """Return the positions of the rich values that cells have."""
    cells = (cell for sheet in sheets for _, _, cell in sheet.within())
    records = {cell.properties.get("vm") for cell in cells if cell.properties}
    blocks = {
        each.get("v")
        for number, record in enumerate(metadata.iterfind("valueMetadata/bk"), 1)
        if str(number) in records
        for each in record
    }
    return {
        each.get("i")
        for index, block in enumerate(metadata.iterfind("futureMetadata[@name='XLRICHVALUE']/bk"))
        if str(index) in blocks
        for each in block.iter("rvb")
    }
