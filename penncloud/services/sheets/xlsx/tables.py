"""Tables, and references to them such as `Costs[Price]` (ECMA-376 part 1, 18.5).

Excel refuses a file in which the columns of a table differ from the cells of its headings.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable
from itertools import count
from typing import Final
from xml.etree.ElementTree import Element

from penncloud.services.sheets import model
from penncloud.services.sheets.references import (
    BRACKETS,
    BROKEN,
    QUOTED,
    TEXT,
    WORD,
    column_name,
    copy_formula,
    overlap,
    quote_sheet,
    range_name,
    shift_range,
    shift_span,
    span_of,
    with_span,
)
from penncloud.services.sheets.xlsx import formulas, markup
from penncloud.services.sheets.xlsx.layout import range_of
from penncloud.services.sheets.xlsx.package import Link
from penncloud.services.sheets.xlsx.styles import Styles
from penncloud.services.sheets.xlsx.worksheet import StoredCell, Worksheet

# The last alternative skips the name of a function or a sheet, which would be tried again at each letter.
_REFERENCE: Final = re.compile(rf"{TEXT}|{QUOTED}|{BRACKETS}|({WORD})({BRACKETS})?(?![(!])|{WORD}")
_ITEM: Final = re.compile(r"\[((?:'.|[^\[\]'])++)\]")
_SPECIFIERS: Final = ("#all", "#data", "#headers", "#totals", "#this row")
_MAX_NAME_LENGTH: Final = 255
_SAMPLED_ROWS: Final = 20
# The new names of columns by the old ones in lower case. A deleted column has None.
Renamed = dict[str, str | None]


class Table:
    def __init__(self, sheet: Worksheet, link: Link) -> None:
        self.sheet = sheet
        self._link = link
        self.root = sheet.package.tree(link.part)
        self.name = self.root.get("displayName", "") or self.root.get("name", "")
        self.range = range_of(self.root) or (0, 0, 0, 0)
        self._columns = markup.child(self.root, "tableColumns")
        # Excel 2007 omits the name of a table within it.
        for _, _, cell in sheet.within(self.range):
            if cell.formula and "[" in cell.formula.text:
                cell.formula.text = self._with_name(cell.formula.text)

    def _with_name(self, formula: str) -> str:
        # A number in brackets is another workbook.
        return _REFERENCE.sub(
            lambda x: self.name + x[0] if re.match(r"\[(?!\d+\])", x[0]) else x[0], formula
        )

    @property
    def has_headings(self) -> bool:
        return self.root.get("headerRowCount") != "0"

    @property
    def has_totals(self) -> bool:
        return self.root.get("totalsRowCount", "0") != "0"

    def _data_in(self, area: model.Range) -> model.Range:
        """Return a range of the table without its headings and totals."""
        top, left, bottom, right = area
        return top + int(self.has_headings), left, bottom - int(self.has_totals), right

    def columns(self) -> list[str]:
        return [markup.decode_text(each.get("name", "")) for each in self._columns]

    def describe(self, styles: Styles) -> model.Table:
        color = styles.table_color(markup.attribute(self.root, "tableStyleInfo", "name"))
        return model.Table(
            name=self.name,
            sheet=self.sheet.id,
            range=self.range,
            columns=self.columns(),
            has_headings=self.has_headings,
            has_totals=self.has_totals,
            color=color,
        )

    def end(self) -> model.TableEnd:
        first, left, last, right = self._data_in(self.range)
        usual = [next_formula(self.sheet, first, last, x) for x in range(left, right + 1)]
        return model.TableEnd(self.name, self.range, usual, self.has_totals)

    def resolve(self, brackets: str, row: int) -> str:
        """Convert the brackets after the table name to A1 notation for a formula in `row`."""
        _, left, _, right = self.range
        items = _ITEM.findall(brackets.lower())
        specifiers = [each for each in items if each in _SPECIFIERS] or ["#data"]
        rows = [edge for each in specifiers for edge in self._edges_of(each, row)]
        wanted = [_unescape(each) for each in items if each not in _SPECIFIERS]
        names = [each.lower() for each in self.columns()]
        if not rows or not set(wanted) <= set(names):
            return BROKEN
        columns = [left + names.index(each) for each in wanted] or [left, right]
        sign = "" if "#this row" in items else "$"
        ends = (f"${column_name(end(columns))}{sign}{end(rows) + 1}" for end in (min, max))
        return f"{quote_sheet(self.sheet.name)}!{':'.join(dict.fromkeys(ends))}"

    def _edges_of(self, specifier: str, own_row: int) -> tuple[int, ...]:
        """Return the first and the last row of a part of the table, or nothing if it lacks that part."""
        top, _, bottom, _ = self.range
        match specifier:
            case "#all":
                return top, bottom
            case "#data":
                return span_of(self._data_in(self.range), "rows")
            case "#headers" if self.has_headings:
                return top, top
            case "#totals" if self.has_totals:
                return bottom, bottom
            case "#this row" if top <= own_row <= bottom:
                return own_row, own_row
        return ()

    def rename_columns(self, formula: str, renamed: Renamed) -> str:
        def rename(item: re.Match[str]) -> str:
            name = renamed.get(_unescape(item[1]).lower())
            return "[" + re.sub(r"(?=[\[\]#'@])", "'", name) + "]" if name else item[0]

        def replace(brackets: str) -> str:
            if any(renamed.get(_unescape(x), "") is None for x in _ITEM.findall(brackets.lower())):
                return BROKEN
            return self.name + _ITEM.sub(rename, brackets)

        return replace_references(formula, self.name, replace)

    def survives(self, shift: model.Insert | model.Delete) -> bool:
        """Return whether the table keeps some data, and its headings, which are also its columns' names."""
        top, left, _, right = self.range
        if self.has_headings and not shift_range((top, left, top, right), shift):
            return False
        return shift_range(self._data_in(self.range), shift) is not None

    def shift(self, shift: model.Insert | model.Delete) -> Renamed:
        """Adjust the table to inserted or deleted rows or columns. The cells have moved already."""
        _, left, bottom, _ = self.range
        self.range = shift_range(self.range, shift) or self.range
        self.root.set("ref", range_name(self.range))
        if shift.axis == "rows":
            if not shift_span(bottom, bottom, shift):
                self.root.attrib.pop("totalsRowCount", None)
            self._fit_filter()
            return {}
        kept = {
            span[0]: x
            for at, x in enumerate(self._columns, left)
            if (span := shift_span(at, at, shift))
        }
        return self._fit_columns(kept)

    def forget_removed_cells(self) -> None:
        """Remove the columns' copies of the totals and formulas that their cells no longer have."""
        first, left, last, _ = self._data_in(self.range)
        for column, element in enumerate(self._columns, left):
            if not self.has_totals:
                _describe_total(element, StoredCell())
            cells = self.sheet.within((first, column, last, column))
            has_copy = element.find("calculatedColumnFormula") is not None
            if has_copy and not any(cell.formula for _, _, cell in cells):
                markup.remove(element, "calculatedColumnFormula")

    def extend(self, extension: model.ExtendTable, others: list[Table]) -> Renamed:
        area = self._extended(extension)
        left = self.range[1]
        elements = [
            *self.sheet.root.findall("mergeCells/*"),
            *self.sheet.root.findall("autoFilter"),
        ]
        obstacles = [*filter(None, map(range_of, elements)), *(each.range for each in others)]
        if area == self.range or any(overlap(area, each) for each in obstacles):
            return {}
        self.range = area
        self.root.set("ref", range_name(area))
        self._fit_filter()
        markup.remove(self.root, "sortState")
        for parent in self.root.findall("autoFilter"):
            markup.remove(parent, "sortState")
            for each in parent.findall("filterColumn"):
                column = left + markup.integer(each.get("colId"))
                each.set("colId", str(column - area[1]))
                if not area[1] <= column <= area[3]:
                    parent.remove(each)
        return self._fit_columns(dict(enumerate(self._columns, left)))

    def _extended(self, extension: model.ExtendTable) -> model.Range:
        """Return the new range, or the old one if the table would lose its data, headings or totals."""
        start, end = span_of(self.range, extension.axis)
        first, last = span_of(extension.range, extension.axis)
        if extension.included:
            start, end = min(start, first), max(end, last)
        elif first <= end <= last:
            end = first - 1
        elif first <= start <= last:
            start = last + 1
        area = with_span(self.range, extension.axis, start, end)
        if extension.axis == "columns":
            return area if start <= end else self.range
        top, _, bottom, _ = self.range
        loses_edge = (self.has_headings and start != top) or (self.has_totals and end != bottom)
        first_data, _, last_data, _ = self._data_in(area)
        return area if first_data <= last_data and not loses_edge else self.range

    def _fit_filter(self) -> None:
        top, left, bottom, right = self.range
        for each in self.root.findall("autoFilter"):
            each.set("ref", range_name((top, left, bottom - self.has_totals, right)))

    def _fit_columns(self, kept: dict[int, Element]) -> Renamed:
        """Add or remove column definitions so that they match the table's range after a resize.

        `kept` has the old definitions by their new column indexes.
        """
        columns = range(self.range[1], self.range[3] + 1)
        before = self.columns()
        if len(columns) == len(before):
            return {}
        self.detach_query()
        ids = count(max((markup.integer(each.get("id")) for each in self._columns), default=0) + 1)
        self._columns[:] = [
            kept[x] if x in kept else Element("tableColumn", id=str(next(ids))) for x in columns
        ]
        self._columns.set("count", str(len(columns)))
        self._name_columns([each for each in columns if each not in kept])
        return {each.lower(): None for each in set(before) - set(self.columns())}

    def detach_query(self) -> None:
        if self.root.get("tableType") == "queryTable":
            self.sheet.package.unlink(self._link.part, "queryTable")
            for each in (self.root, *self._columns):
                for name in ("tableType", "connectionId", "queryTableFieldId", "uniqueName"):
                    each.attrib.pop(name, None)

    def follow_cells(self, is_changed: Callable[[int, int], object]) -> Renamed:
        """Update the table's column names and totals from the heading and total cells that have changed."""
        top, left, bottom, _ = self.range
        for column, element in enumerate(self._columns, left):
            if self.has_totals and is_changed(bottom, column):
                _describe_total(element, self.sheet.get(bottom, column) or StoredCell())
        before = self.columns()
        if self.has_headings:
            self._name_columns([x for x in range(left, left + len(before)) if is_changed(top, x)])
        return {
            old.lower(): new for old, new in zip(before, self.columns(), strict=True) if old != new
        }

    def _name_columns(self, columns: list[int]) -> None:
        top, left = self.range[:2]
        taken = {name.lower() for at, name in enumerate(self.columns(), left) if at not in columns}
        for column in columns:
            name = _free_name(self._heading(column), taken)
            taken.add(name.lower())
            self._columns[column - left].set(
                "name", markup.encode_text(name).replace("\n", "_x000a_")
            )
            if self.has_headings:
                self.sheet.put(top, column, StoredCell(value=name))

    def _heading(self, column: int) -> str:
        cell = self.sheet.get(self.range[0], column)
        if not self.has_headings or cell is None or cell.value is None:
            return ""
        if isinstance(cell.value, bool):
            return str(cell.value).upper()
        return str(cell.value)

    def remove(self) -> None:
        self.sheet.package.unlink(self.sheet.part, self._link.id)
        for items in self.sheet.root.findall("tableParts"):
            items[:] = [each for each in items if markup.relationship_id(each) != self._link.id]
            markup.recount(self.sheet.root, items)


def next_formula(sheet: Worksheet, first: int, last: int, column: int) -> str:
    """Return the formula to autofill in a column of a new row after the rows `first` to `last`, or "".

    It is the one that most of the last rows have. See growth.js.
    """
    rows = range(last, first - 1, -1)[:_SAMPLED_ROWS]
    candidates = Counter(
        copy_formula(cell.formula.text, last + 1 - row, 0)
        for row in rows
        if (cell := sheet.get(row, column)) and cell.formula
    )
    for text, times in candidates.most_common(1):
        # An amount such as =12+7 is no rule for its column.
        uses_row = "[" in text or copy_formula(text, 1, 0) != text
        is_everywhere = times == len(rows) > 1
        if 2 * times >= len(rows) and (uses_row or is_everywhere):
            return formulas.typed_text(text)
    return ""


def _free_name(heading: str, taken: set[str]) -> str:
    """Return a name for a column, such as "Price", "Price2" or "Column1"."""
    name = heading[:_MAX_NAME_LENGTH] or "Column1"
    stem = heading[: _MAX_NAME_LENGTH - 5] or "Column"
    numbers = count(2)
    while name.lower() in taken:
        name = f"{stem}{next(numbers)}"
    return name


def _describe_total(column: Element, cell: StoredCell) -> None:
    """Set a table column's totals formula or label from its cell in the totals row."""
    column.attrib.pop("totalsRowLabel", None)
    column.attrib.pop("totalsRowFunction", None)
    markup.remove(column, "totalsRowFormula")
    if cell.formula:
        column.set("totalsRowFunction", "custom")
        order = ("calculatedColumnFormula", "totalsRowFormula")
        markup.child(column, "totalsRowFormula", order).text = markup.encode_text(cell.formula.text)
    elif isinstance(cell.value, str):
        column.set("totalsRowLabel", markup.encode_text(cell.value))


def tables_of(sheet: Worksheet) -> list[Table]:
    return [Table(sheet, link) for link in sheet.package.links(sheet.part) if link.kind == "table"]


def replace_references(formula: str, table_name: str, replace: Callable[[str], str]) -> str:
    """Return a formula with its references to a table replaced.

    `replace` gets the brackets of each reference, and returns the whole new reference.
    """
    name = table_name.lower()
    if name not in formula.lower():
        return formula
    return _REFERENCE.sub(
        lambda x: replace(x[2] or "") if (x[1] or "").lower() == name else x[0], formula
    )


def _unescape(item: str) -> str:
    return re.sub("'(.)", r"\1", item)
