"""Removes from pivot caches what their source cells no longer have (ECMA-376 part 1, 18.10.1)."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import date, datetime, timedelta
from itertools import count, filterfalse
from typing import Final
from xml.etree.ElementTree import Element

from penncloud.services.sheets.model import Value
from penncloud.services.sheets.references import quote_sheet
from penncloud.services.sheets.xlsx import markup
from penncloud.services.sheets.xlsx.leftovers.sources import Source, Sources
from penncloud.services.sheets.xlsx.package import Package

_BOUNDS: Final = {"n": ("minValue", "maxValue"), "d": ("minDate", "maxDate")}


def clean_caches(package: Package, sources: Sources) -> None:
    for part, kind in package.reachable().items():
        if kind != "pivotCacheDefinition":
            continue
        root = package.tree(part)
        places = [x for x in root.iter() if x.tag in ("worksheetSource", "rangeSet")]
        if not places or any(map(markup.relationship_id, places)):
            continue  # Its data is from another file, or from a database.
        has_records = bool(package.related(part, "pivotCacheRecords"))
        package.unlink(part, "pivotCacheRecords")
        _replace_items(root, sources)
        if places[0].tag == "worksheetSource":
            _replace_names(root, sources.find(formula_of(places[0])), sources)
        if has_records or package.is_changed(part):
            sheet_names = {None, *(each.entry.get("name") for each in sources.sheets)}
            _mark_as_empty(root, can_refresh=all(x.get("sheet") in sheet_names for x in places))


def formula_of(place: Element) -> str:
    sheet = quote_sheet(markup.decode_text(place.get("sheet", "")))
    return place.get("name") or f"{sheet}!{place.get('ref')}"


def _mark_as_empty(root: Element, *, can_refresh: bool) -> None:
    """Say that a cache has no copy of its source rows, as Excel does without "Save source data with file"."""
    root.attrib = {x: y for x, y in root.items() if x != "recordCount" and not x.endswith(":id")}
    root.attrib |= {"saveData": "0", "missingItemsLimit": "0"}
    if can_refresh:
        root.set("refreshOnLoad", "1")


def _replace_items(root: Element, sources: Sources) -> None:
    """Give the items that no cell has other values. They have to stay, because tables refer to positions."""
    taken = {each.get("v") for each in root.iter()}
    unused = {kind: filterfalse(taken.__contains__, _placeholders(kind)) for kind in "snd"}
    replaced: dict[tuple[str, str], str] = {}
    for shared in root.iterfind("cacheFields/cacheField/sharedItems"):
        for item in shared:
            key = item.tag, item.get("v", "")
            if item.tag in unused and not _is_in_cells(*key, sources):
                item.set("v", replaced.setdefault(key, next(unused[item.tag])))
                item.set("u", "1")  # unused
        _drop_bounds(shared, sources)
    # A field of groups repeats the items that are in no group.
    for item in root.iterfind("cacheFields/cacheField/fieldGroup/groupItems/*"):
        if placeholder := replaced.get((item.tag, item.get("v", ""))):
            item.set("v", placeholder)


def _drop_bounds(shared: Element, sources: Sources) -> None:
    for kind, names in _BOUNDS.items():
        if any(
            not _is_in_cells(kind, shared.attrib[x], sources) for x in names if x in shared.attrib
        ):
            shared.attrib = {x: value for x, value in shared.items() if x not in names}


def _placeholders(kind: str) -> Iterator[str]:
    for number in count(1):
        if kind == "d":
            yield f"{date(1901, 1, 1) + timedelta(days=number)}T00:00:00"
        else:
            yield f"({number})" if kind == "s" else str(-number)


def _is_in_cells(kind: str, text: str, sources: Sources) -> bool:
    value: Value = markup.decode_text(text)
    try:
        if kind == "n":
            value = float(text)
        elif kind == "d":
            since_epoch = datetime.fromisoformat(text[:19]) - sources.sheets[0].shared.epoch
            value = since_epoch / timedelta(days=1)
    except ValueError:
        return False
    return sources.has(value)


def _replace_names(root: Element, source: Source | None, sources: Sources) -> None:
    """Rename the fields whose headings are gone."""
    if source:
        top, left, _, right = source.area
        headings = source.sheet.within((top, left, top, right))
        if any(not isinstance(cell.value, str | None) for _, _, cell in headings):
            return  # Their fields are named as these numbers are displayed.
    fields = root.findall("cacheFields/cacheField")
    formulas = " ".join(each.get("formula", "") for each in fields)
    for number, field in enumerate(fields, 1):
        name = markup.decode_text(field.get("name", ""))
        # Excel numbers headings that are repeated.
        has_heading = sources.has(name) or sources.has(name.rstrip("0123456789"))
        if not has_heading and field.get("databaseField") != "0" and name not in formulas:
            field.set("name", f"Field ({number})")
