"""Reads what the rows and columns of pivot tables stand for (ECMA-376 part 1, 18.10), for GETPIVOTDATA."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element

from penncloud.services.sheets.model import Pivot, PivotAxis, PivotField, PivotItem, PivotLine
from penncloud.services.sheets.references import parse_range
from penncloud.services.sheets.xlsx.markup import decode_text, integer
from penncloud.services.sheets.xlsx.worksheet import Worksheet

_MAX_LEVELS: Final = 32


def read_pivots(sheet: Worksheet) -> Iterator[Pivot]:
    package = sheet.package
    for part in package.related(sheet.part, "pivotTable"):
        root = package.tree(part)
        location = root.find("location")
        if location is None or not (area := parse_range(location.get("ref", ""))):
            continue
        pivot = Pivot(
            area,
            rows=_axis(root, "row", integer(location.get("firstDataRow"))),
            columns=_axis(root, "col", integer(location.get("firstDataCol"))),
        )
        is_shallow = len(pivot.rows.fields) + len(pivot.columns.fields) <= _MAX_LEVELS
        for cache in map(package.tree, package.related(part, "pivotCacheDefinition")[:1]):
            is_cube = cache.find("cacheHierarchies") is not None
            if is_shallow and not is_cube:
                _add_fields(pivot, root, cache)
        yield pivot


def _add_fields(pivot: Pivot, root: Element, cache: Element) -> None:
    pivot.fields = list(
        map(_field, root.findall("pivotFields/*"), cache.findall("cacheFields/*"), strict=False)
    )
    for each in root.iterfind("dataFields/*"):
        pivot.values.append((_name(each), integer(each.get("fld"))))
    for each in root.iterfind("pageFields/*"):
        pivot.filters.append((integer(each.get("fld")), integer(each.get("item"), -1)))


def _name(element: Element) -> str:
    return decode_text(element.get("name", ""))


def _field(shown: Element, cached: Element) -> PivotField:
    field = PivotField([name for name in (_name(shown), _name(cached)) if name])
    if (grouping := cached.find("fieldGroup/rangePr")) is not None:
        field.grouped_by = grouping.get("groupBy", "range")
    sources = cached.findall("fieldGroup/groupItems/*") or cached.findall("sharedItems/*")
    for each in shown.iterfind("items/item") if shown.get("axis") else ():
        index = integer(each.get("x"), -1)
        if not 0 <= index < len(sources):
            break  # The subtotals follow the items.
        value = decode_text(sources[index].get("v", ""))
        caption = decode_text(each.get("n", ""))
        field.items.append(PivotItem(sources[index].tag, value, caption, index))
    return field


def _axis(root: Element, prefix: str, start: int) -> PivotAxis:
    fields = [integer(each.get("x")) for each in root.iterfind(f"{prefix}Fields/*")]
    lines = []
    items: list[int] = []
    for each in root.iterfind(f"{prefix}Items/*"):
        repeated = items[: integer(each.get("r"))]
        items = (repeated + [integer(member.get("v")) for member in each])[:_MAX_LEVELS]
        kind = each.get("t", "data")
        lines.append(PivotLine(kind, [] if kind == "grand" else items, integer(each.get("i"))))
    return PivotAxis(start, fields, lines)
