"""Lists the parts of a file that undo cannot restore, with the operations that damage them.

A `Part` here is an element that the file preserves but the grid does not show, such as a sparkline. The
page uses the list to warn before an edit damages one.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator
from typing import Final
from xml.etree.ElementTree import Element

from penncloud.services.sheets.model import (
    MAX_COLUMNS,
    MAX_ROWS,
    Name,
    Part,
    PartKind,
    Range,
)
from penncloud.services.sheets.references import (
    column_name,
    ranges_in,
    size_of,
)
from penncloud.services.sheets.xlsx import markup
from penncloud.services.sheets.xlsx.attachments import (
    COMMENTS,
    PARTS_WITH_FORMULAS,
    pivot_sources,
    ranges_of,
    trees_of,
)
from penncloud.services.sheets.xlsx.layout import range_of
from penncloud.services.sheets.xlsx.package import Package
from penncloud.services.sheets.xlsx.worksheet import Worksheet

_MAX_RANGES: Final = 100  # of one kind of parts; more are joined
_REMOVAL: Final = ["remove_sheet"]
_DELETION: Final = ["delete", *_REMOVAL]
_SHIFTS: Final = ["insert", *_DELETION]
_EDITS: Final = ["set", "reorder", "merge", *_SHIFTS]
_ANYTHING: Final = [
    *_EDITS,
    *("style", "resize", "freeze", "filter"),
    *("add_sheet", "copy_sheet", "rename_sheet", "move_sheet", "hide_sheet"),
]
_RANGED: Final[dict[str, PartKind]] = {
    "conditionalFormatting": "conditional_format",
    "dataValidation": "validation",
    "hyperlink": "link",
    "sparkline": "sparkline",
    "threadedComment": "comment",
    "protectedRange": "protection",
    "table": "table",
}
# These linked parts need no warning of their own: their elements cause one, or they are unimportant.
_KNOWN_LINKS: Final = (
    *COMMENTS,
    *("drawing", "vmlDrawing", "image", "table", "pivotTable", "ctrlProp", "control"),
    "printerSettings",
)
_UNPLACED: Final[dict[str, Part]] = {
    "chart": Part("chart", _REMOVAL),
    "pic": Part("picture", _REMOVAL),
    "picture": Part("picture", _REMOVAL),
    "sp": Part("shape", _REMOVAL),
    **dict.fromkeys(("cxnSp", "relIds", "contentPart"), Part("shape", _REMOVAL)),
    "control": Part("control", _REMOVAL),
    "oleObject": Part("other", _REMOVAL),
    "sheetProtection": Part("protection", _REMOVAL),
    "scenarios": Part("other", _REMOVAL),
    "customSheetViews": Part("other", _REMOVAL),
    **dict.fromkeys(("brk", "oddHeader", "oddFooter"), Part("print_setup", _REMOVAL)),
    "slicerList": Part("other", ["copy_sheet", *_DELETION]),
    "timelineRefs": Part("other", ["copy_sheet", *_REMOVAL]),
    **dict.fromkeys(("dataRef", "webPublishItem", "smartTags"), Part("other", _SHIFTS)),
    **dict.fromkeys(
        ("customFilters", "top10", "dynamicFilter", "colorFilter", "iconFilter", "dateGroupItem"),
        Part("other", ["filter", *_REMOVAL]),
    ),
}


def list_parts(
    package: Package, sheets: list[Worksheet], names: Iterable[Name], shown: Container[Element]
) -> dict[int, list[Part]]:
    """Return, by sheet id, the features that the file keeps but the editor does not show.

    This parses all that an operation can change, so that a file that opens can also be saved.

    The rules and the ranges of charts that are `shown` are left out.
    """
    by_sheet = defaultdict(
        list, {each.name.lower(): list(_parts_of(each, shown)) for each in sheets}
    )
    everywhere = []
    for part, kind in package.reachable().items():
        if kind in (
            *PARTS_WITH_FORMULAS,
            *COMMENTS,
            "tableSingleCells",
            "namedSheetView",
            "sheetMetadata",
        ):
            for each in package.tree(part).iter("f"):
                for name, area in ranges_in(each.text or ""):
                    at_risk = Part("chart", _DELETION, area, whole=True)
                    by_sheet[name.lower()].append(_UNPLACED["chart"] if each in shown else at_risk)
        elif kind in ("origin", "revisionHeaders"):
            everywhere.append(
                Part("signature" if kind == "origin" else "tracked_changes", _ANYTHING)
            )
    for source in pivot_sources(package):
        if data := range_of(source):
            headings = (*data[:2], data[0], data[3])
            by_sheet[source.get("sheet", "").lower()] += [
                Part("pivot_table", _SHIFTS, headings),
                Part("pivot_table", _DELETION, data, whole=True),
            ]
    for name, named in (*_parts_of_names(names, sheets), *_sources_of_rules(sheets, shown)):
        by_sheet[name.lower()].append(named)
    return {each.id: _shortened(by_sheet[each.name.lower()]) + everywhere for each in sheets}


def _sources_of_rules(
    sheets: list[Worksheet], shown: Container[Element]
) -> Iterator[tuple[str, Part]]:
    for sheet in sheets:
        for rule in sheet.root.iter():
            if rule.tag in _RANGED and rule not in shown:
                for name, area in _sources_of(rule):
                    yield name or sheet.name, Part(_RANGED[rule.tag], _DELETION, area, whole=True)


def _sources_of(rule: Element) -> Iterator[tuple[str, Range]]:
    """Yield the other cells that a validation or conditional format refers to, such as a list's choices.

    A limit in $B$1 is another example.
    """
    for text in rule.itertext():
        if "!" not in text and "$" not in text:
            continue
        for sheet_name, area in ranges_in(text):
            top, left, _, _ = area
            is_fixed = f"${column_name(left)}${top + 1}" in text
            if sheet_name or is_fixed or size_of(area) != (1, 1):
                yield sheet_name, area


def _parts_of_names(names: Iterable[Name], sheets: list[Worksheet]) -> Iterator[tuple[str, Part]]:
    """Yield the sheets and ranges whose deletion would break a defined name, as (sheet name, `Part`)."""
    homes = {each.id: each.name for each in sheets}
    for each in names:
        kind: PartKind = "print_setup" if each.name.startswith("_xlnm.Print") else "name"
        if kind == "name" and each.name.startswith("_xl"):
            continue
        if each.sheet is not None:
            yield homes.get(each.sheet, ""), Part(kind, _REMOVAL)
        for sheet, area in ranges_in(each.formula):
            yield sheet, Part(kind, _DELETION, area, whole=True)


def _parts_of(sheet: Worksheet, shown: Container[Element]) -> Iterator[Part]:
    if any(each.kind not in _KNOWN_LINKS for each in sheet.package.links(sheet.part)):
        yield Part("other", _REMOVAL)
    if sheet.root.find("pageSetup[@orientation='landscape']") is not None or markup.is_true(
        markup.attribute(sheet.root, "sheetPr/pageSetUpPr", "fitToPage")
    ):
        yield Part("print_setup", _REMOVAL)
    for root in (sheet.root, *trees_of(sheet, "drawing", "table", "pivotTable", *COMMENTS)):
        for each in root.iter():
            if each.tag in _UNPLACED:
                yield _UNPLACED[each.tag]
            elif each.tag == "location":
                yield Part("pivot_table", _EDITS, range_of(each))
            elif each.tag == "table" and (area := range_of(each)):
                yield Part("table", _REMOVAL)  # The page knows what else does harm.
                if each.get("tableType") == "queryTable":
                    yield Part("table", ["copy_sheet", *_SHIFTS], (*area[:2], area[0], area[3]))
            elif each.tag in _RANGED and each not in shown:
                yield from (
                    Part(_RANGED[each.tag], _DELETION, x, whole=True) for x in ranges_of(each)
                )
    yield from _parts_of_cells(sheet)


def _parts_of_cells(sheet: Worksheet) -> Iterator[Part]:
    for at, properties in sheet.rows.items():
        if properties.get("outlineLevel", "0") != "0":
            yield Part("group", _DELETION, (at, 0, at, MAX_COLUMNS - 1), whole=True)
    for at, properties in sheet.columns.items():
        if properties.get("outlineLevel", "0") != "0":
            yield Part("group", _DELETION, (0, at, MAX_ROWS - 1, at), whole=True)
    markup_of = sheet.shared.strings.markup_of
    for row, cells in sheet.cells.items():
        for column, cell in cells.items():
            if formula := cell.formula:
                if formula.array not in (None, (1, 1)) and not formula.spills:
                    yield Part(
                        "array_formula" if formula.text else "data_table",
                        _EDITS,
                        formula.range_at(row, column),
                    )
            elif cell.properties and "vm" in cell.properties and not cell.is_result:
                yield Part("picture", ["set", *_DELETION], (row, column, row, column))
            elif "rPr" in (cell.rich_text if cell.string is None else markup_of(cell.string)):
                yield Part("rich_text", ["set", *_DELETION], (row, column, row, column))


def _around(areas: list[Range]) -> Range:
    tops, lefts, bottoms, rights = zip(*areas, strict=True)
    return min(tops), min(lefts), max(bottoms), max(rights)


def _shortened(parts: list[Part]) -> list[Part]:
    groups: dict[tuple[object, ...], dict[Range | None, Part]] = defaultdict(dict)
    for part in parts:
        groups[part.kind, part.whole, *part.damaged_by][part.range] = part
    result: list[Part] = []
    for group in groups.values():
        if len(group) <= _MAX_RANGES:
            result += group.values()
        else:
            first = next(iter(group.values()))
            result.append(
                Part(first.kind, first.damaged_by, _around([each for each in group if each]))
            )
    return result
