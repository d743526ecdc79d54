"""The cells of a sheet, and the properties of its rows and columns (ECMA-376 part 1, 18.3).

- They are held in dictionaries, and not in the XML tree. `save` writes them back.
- A place without a cell has the style of its row, or else that of its column.
- Rows and columns can share their `Properties`, so these are replaced and never changed.
- Each formula has its own text, also if the file shares one between cells.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from copy import copy
from datetime import datetime, timedelta
from itertools import product
from typing import Final
from xml.etree.ElementTree import Element

from attrs import define
from msgspec import Struct

from penncloud.services.sheets.model import (
    MAX_COLUMNS,
    MAX_ROWS,
    Delete,
    Insert,
    Range,
    Reorder,
    Value,
)
from penncloud.services.sheets.protocol import Refused
from penncloud.services.sheets.references import (
    column_index,
    column_name,
    copy_formula,
    overlap,
    parse_range,
    range_name,
    shift_range,
    size_of,
)
from penncloud.services.sheets.xlsx import markup
from penncloud.services.sheets.xlsx.markup import decode_text, encode_text, escape, integer, is_true
from penncloud.services.sheets.xlsx.package import Package
from penncloud.services.sheets.xlsx.plain_rows import PlainCell, split_rows
from penncloud.services.sheets.xlsx.strings import Strings, is_rich, text_of

EVERYTHING: Final = (0, 0, MAX_ROWS - 1, MAX_COLUMNS - 1)
# Excel stores its newer errors as #VALUE!.
ERRORS: Final = ("#NULL!", "#DIV/0!", "#VALUE!", "#REF!", "#NAME?", "#NUM!", "#N/A")
_ORDER: Final = """
    sheetPr dimension sheetViews sheetFormatPr cols sheetData sheetCalcPr sheetProtection protectedRanges
    scenarios autoFilter sortState dataConsolidate customSheetViews mergeCells phoneticPr
    conditionalFormatting dataValidations hyperlinks printOptions pageMargins pageSetup headerFooter
    rowBreaks colBreaks customProperties cellWatches ignoredErrors smartTags drawing legacyDrawing
"""
Properties = dict[str, str]


class Formula(Struct):
    text: str  # as in the file; "" for a data table
    properties: Properties = {}
    array: tuple[int, int] | None = None  # the height and width of its results
    spills: bool = False  # The array finds its own size.
    is_kept: bool = False  # Its cell has the file's value instead of our result.
    is_new: bool = False  # An operation has set it, so it may become an array formula.
    is_uncertain: bool = False  # It is kept or random, or depends on such a formula.
    may_spill: bool = True  # if it were an array formula
    disputed: str = ""  # see `Cell.disputed`

    def range_at(self, row: int, column: int) -> Range:
        height, width = self.array or (1, 1)
        return row, column, min(row + height, MAX_ROWS) - 1, min(column + width, MAX_COLUMNS) - 1


class StoredCell(Struct, gc=False):
    style: int = 0
    value: Value = None
    is_error: bool = False
    formula: Formula | None = None
    is_result: bool = False  # of the array formula in another cell
    string: int | None = None  # index in `Strings`
    rich_text: str = ""  # XML
    properties: Properties | None = None  # such as the index of a picture in the cell


Cells = dict[int, dict[int, StoredCell]]  # by row and column


@define
class WorkbookContext:
    """The state that all sheets of a workbook share."""

    package: Package
    strings: Strings
    style_count: int
    is_from_1904: bool
    cells_left: int

    @property
    def epoch(self) -> datetime:
        return datetime(1904, 1, 1) if self.is_from_1904 else datetime(1899, 12, 30)


class Worksheet:
    """One sheet of an xlsx file, with its cells. `entry` is its element in the workbook.

    Whoever changes cells, rows or columns sets `is_changed`, or adds their rows to `changed_rows`.
    """

    def __init__(self, shared: WorkbookContext, entry: Element, part: str) -> None:
        self.shared = shared
        self.package = shared.package
        self.entry = entry
        self.part = part
        self.id = integer(entry.get("sheetId"))
        self.cells: Cells = {}
        self.rows: dict[int, Properties] = {}
        self.columns: dict[int, Properties] = {}
        self.is_changed = False
        self.changed_rows: set[int] = set()
        # The cells that have been set since the last calculation. With None, any result may be outdated.
        self.edits: set[tuple[int, int]] | None = None
        self._has_arrays = False
        self._last_row_number = 0  # while the rows are read
        self._shared_formulas: dict[str, tuple[int, int, str]] = {}
        self._plain = split_rows(self.package.open(part))
        rest = self._plain.extract_cells(self._read_plain_cells) if self._plain else None
        self.root = self.package.tree(part, "sheetData", self._read_row, rest)
        for each in self.root.iterfind("cols/col"):
            first = max(integer(each.get("min")), 1)
            last = min(integer(each.get("max")), MAX_COLUMNS)
            properties = {name: x for name, x in each.items() if name not in ("min", "max")}
            self.columns |= dict.fromkeys(range(first - 1, last), properties)
        for row, column, cell, formula in self.formulas():
            if formula.properties.get("t") == "shared":
                self._unshare(row, column, cell, formula)
            elif formula.array:
                self._has_arrays = True
                self.mark_results(formula.range_at(row, column), is_result=True)

    @property
    def name(self) -> str:
        return decode_text(self.entry.get("name", ""))

    @property
    def is_hidden(self) -> bool:
        return self.entry.get("state", "visible") != "visible"

    def element(self, tag: str) -> Element:
        return markup.child(self.root, tag, _ORDER.split())

    def _read_plain_cells(self, row: int, found: Iterable[PlainCell]) -> None:
        """Load the cells of a row that the fast path has found.

        `_read_row` adds the other cells later, and checks the row.
        """
        cells = self.cells[row] = {}
        texts = self.shared.strings.texts
        style_count = self.shared.style_count
        for column, style, is_text, value in found:
            if is_text:
                index = abs(int(value))
                cell = StoredCell(0, texts[index], string=index)
            else:
                cell = StoredCell(0, _read_number(value))
            if style and (index := int(style)) < style_count:
                cell.style = index
            cells[column_index(column)] = cell
        self.shared.cells_left -= len(cells)
        if self.shared.cells_left < 0:
            raise Refused("too_large")

    def _read_row(self, element: Element) -> None:
        """Read the cells `c` of a row. The attributes that are left over stay as `Properties`.

        A cell has the attributes `r` (address), `s` (style), `t` (type) and `cm` (metadata, here of a
        spill). Its children are `v` (value), `f` (formula) and `is` (inline text).
        """
        properties = element.attrib
        # A row or cell without an address follows the one before it.
        self._last_row_number = int(properties.pop("r", self._last_row_number + 1))
        row = self._last_row_number - 1
        properties.pop("spans", None)
        if properties:
            self.rows[row] = properties
        cells = self.cells.pop(row, {})  # It is added again, so that the rows stay in order.
        style_count = self.shared.style_count
        column = -1
        for each in element.findall("c"):
            properties = each.attrib
            name = properties.pop("r", "")
            column = column_index(name.rstrip("0123456789")) if name else column + 1
            style = int(properties.pop("s", 0) or 0)
            kind = properties.pop("t", "n")
            cell = cells[column] = StoredCell(style if 0 <= style < style_count else 0)
            cell.properties = properties or None
            for item in each:
                if item.tag == "v":
                    self._read_value(cell, kind, item.text or "")
                elif item.tag == "f":
                    cell.formula = self._read_formula(row, column, item, spills="cm" in properties)
                elif item.tag == "is":
                    cell.value = text_of(item)
                    cell.rich_text = markup.serialize(item) if is_rich(item) else ""
        if cells:
            self.cells[row] = cells
        self.shared.cells_left -= len(element)
        if element.tag != "row" or row < 0 or min(cells, default=0) < 0:
            raise Refused("damaged")
        if self.shared.cells_left < 0 or row >= MAX_ROWS or max(cells, default=0) >= MAX_COLUMNS:
            raise Refused("too_large")

    def _read_value(self, cell: StoredCell, kind: str, text: str) -> None:
        """Set a cell's value from its XML text and type.

        The kinds are `n` (number), `s` (shared text), `b` (boolean), `d` (date), `e` (error), `str`.
        """
        if not text:
            if kind == "str":
                cell.value = ""
        elif kind == "n":
            cell.value = _read_number(text)
        elif kind == "s":
            cell.string = abs(int(text))
            cell.value = self.shared.strings.texts[cell.string]
        elif kind == "b":
            cell.value = is_true(text)
        elif kind == "d":
            cell.value = self._read_date(text)
        else:
            cell.value = decode_text(text)
            cell.is_error = kind == "e"

    def _read_date(self, text: str) -> Value:
        """Return the number for a date or time in ISO 8601. Anything else stays a text."""
        epoch = self.shared.epoch
        with_date = text if "-" in text else f"{epoch.date()}T{text.lstrip('T')}"
        try:
            moment = datetime.fromisoformat(with_date)
        except ValueError:
            return decode_text(text)
        return shortest((moment.replace(tzinfo=None) - epoch) / timedelta(days=1))

    def _read_formula(
        self, row: int, column: int, item: Element, *, spills: bool
    ) -> Formula | None:
        formula = Formula(decode_text(item.text or "").removeprefix("="), item.attrib)
        kind = item.get("t")
        name = formula.properties.pop("ref", "")
        formula.is_uncertain = formula.is_kept = is_true(formula.properties.pop("ca", ""))
        if kind in ("array", "dataTable"):
            formula.array = size_of(parse_range(name) or (0, 0, 0, 0))
            formula.spills = spills
        elif kind == "shared" and formula.text:
            self._shared_formulas.setdefault(item.get("si", ""), (row, column, formula.text))
        return formula if formula.text or kind in ("shared", "dataTable") else None

    def _unshare(self, row: int, column: int, cell: StoredCell, formula: Formula) -> None:
        """Give a cell its own formula, because the cell that holds the shared one may change."""
        del formula.properties["t"]
        top, left, text = self._shared_formulas.get(formula.properties.pop("si", ""), (0, 0, ""))
        formula.text = formula.text or copy_formula(text, row - top, column - left)
        cell.formula = formula if formula.text else None

    def get(self, row: int, column: int) -> StoredCell | None:
        return self.cells[row].get(column) if row in self.cells else None

    def within(self, area: Range = EVERYTHING) -> Iterator[tuple[int, int, StoredCell]]:
        top, left, bottom, right = area
        # A range can have a million rows, so the shorter of the two is searched.
        rows = range(top, bottom + 1) if bottom - top < len(self.cells) else self.cells
        for row in rows:
            if top <= row <= bottom and row in self.cells:
                for column, cell in self.cells[row].items():
                    if left <= column <= right:
                        yield row, column, cell

    def formulas(self) -> list[tuple[int, int, StoredCell, Formula]]:
        return [
            (row, column, cell, cell.formula)
            for row, cells in self.cells.items()
            for column, cell in cells.items()
            if cell.formula
        ]

    def _arrays(self) -> list[tuple[int, int, StoredCell, Formula]]:
        """Return the array formulas and data tables."""
        if not self._has_arrays:
            return []
        return [(row, column, cell, x) for row, column, cell, x in self.formulas() if x.array]

    def row_style(self, row: int) -> int | None:
        properties = self.rows.get(row, {})
        return self._style(properties.get("s")) if is_true(properties.get("customFormat")) else None

    def column_style(self, column: int) -> int:
        return self._style(self.columns.get(column, {}).get("style"))

    def _style(self, index: str | None) -> int:
        return integer(index) if index and 0 <= integer(index) < self.shared.style_count else 0

    def inherited_style(self, row: int, column: int) -> int:
        style = self.row_style(row)
        return self.column_style(column) if style is None else style

    def require(self, row: int, column: int) -> StoredCell:
        cells = self.cells.setdefault(row, {})
        if column not in cells:
            cells[column] = StoredCell(self.inherited_style(row, column))
            self.shared.cells_left -= 1
        return cells[column]

    def put(self, row: int, column: int, cell: StoredCell) -> None:
        """Replace the content of a cell, and keep its style."""
        self.changed_rows.add(row)
        self._has_arrays |= bool(cell.formula and cell.formula.array)
        old = self.require(row, column)
        if _is_in_array(old) or _is_in_array(cell):
            self.is_changed = True
            self.edits = None
        elif self.edits is not None:
            self.edits.add((row, column))
        cell.style = old.style
        self.cells[row][column] = cell
        if (
            cell.value is None
            and not cell.formula
            and cell.style == self.inherited_style(row, column)
        ):
            del self.cells[row][column]
            self.shared.cells_left += 1

    def copy_from(self, source: Worksheet) -> None:
        """Copy the cells, rows and columns of another sheet into this one."""
        self.is_changed = True
        self._has_arrays = source._has_arrays
        self.rows, self.columns = dict(source.rows), dict(source.columns)
        for row, column, cell in source.within():
            own = self.cells.setdefault(row, {})[column] = copy(cell)
            self.shared.cells_left -= 1
            if cell.formula:
                own.formula = copy(cell.formula)
                own.formula.properties = dict(cell.formula.properties)

    def mark_results(self, area: Range, *, is_result: bool) -> None:
        for _, _, cell in self.within(area):
            cell.is_result = is_result and not cell.formula

    def dissolve_arrays(self, is_hit: Callable[[Range], object]) -> None:
        """Replace by their values the fixed-size array formulas that an edit would split."""
        for row, column, cell, formula in self._arrays():
            area = formula.range_at(row, column)
            if not formula.spills and is_hit(area):
                self.is_changed = True
                self.edits = None
                cell.formula = None
                self.mark_results(area, is_result=False)

    def restyle(self, area: Range, patch: Callable[[int], int]) -> None:
        """Change the styles in a range. Whole rows and columns get a style instead of new cells."""
        self.is_changed = True
        top, left, bottom, right = area
        rows, columns = range(top, bottom + 1), range(left, right + 1)
        has_all_rows = len(rows) == MAX_ROWS
        has_all_columns = len(columns) == MAX_COLUMNS
        # Where styled rows and columns cross, only a cell can have both styles.
        # So cells are created where `own_rows` and `own_columns` cross, if they fit into the limit.
        own_rows: Sequence[int] = rows
        own_columns: Sequence[int] = columns
        if has_all_rows:
            own_rows = [row for row in self.rows if self.row_style(row) is not None]
        if has_all_rows and has_all_columns:
            own_columns = []
        elif has_all_columns:
            usual = self.column_style(MAX_COLUMNS - 1)
            own_columns = [column for column in columns if self.column_style(column) != usual]
        missing = len(own_rows) * len(own_columns) - sum(1 for _ in self.within(area))
        if missing <= self.shared.cells_left:
            for row, column in product(own_rows, own_columns):
                self.require(row, column)
        for _, _, cell in self.within(area):
            cell.style = patch(cell.style)
        if has_all_columns and len(own_rows) <= self.shared.cells_left:
            for row in own_rows:
                style = patch(self.inherited_style(row, MAX_COLUMNS - 1))
                self.rows[row] = self.rows.get(row, {}) | {"s": str(style), "customFormat": "1"}
        if has_all_rows:
            for column in columns:
                style = patch(self.column_style(column))
                self.columns[column] = self.columns.get(column, {}) | {"style": str(style)}

    def shift(self, shift: Insert | Delete) -> None:
        """Move the cells for an insertion or deletion of rows or columns. Formulas stay as they are."""
        self.is_changed = True
        for row, column, _, formula in self._arrays():
            if area := shift_range(formula.range_at(row, column), shift):
                formula.array = size_of(area)
            _shift_inputs(formula, shift)
        if shift.axis == "rows":
            self.cells, self.rows = _shifted(self.cells, shift), _shifted(self.rows, shift)
        else:
            self.columns = _shifted(self.columns, shift)
            self.cells = {row: _shifted(cells, shift) for row, cells in self.cells.items()}

    def reorder(self, operation: Reorder) -> None:
        self.is_changed = True
        area = operation.range
        targets = operation.targets()

        def is_torn(array: Range) -> bool:
            sorted_part = overlap(array, area)
            height, _ = size_of(array)
            return sorted_part is not None and (height > 1 or sorted_part != array)

        self.dissolve_arrays(is_torn)
        moving = list(self.within(area))
        for row, column, _ in moving:
            del self.cells[row][column]
        for row, column, cell in moving:
            self.cells.setdefault(targets[row], {})[column] = cell
            if formula := cell.formula:
                formula.text = copy_formula(formula.text, targets[row] - row, 0, self.name)

    def default_width(self) -> float:
        """Return the width of columns, in digits. `baseColWidth` lacks the padding."""
        base = markup.number(markup.attribute(self.root, "sheetFormatPr", "baseColWidth"), 8)
        return (
            markup.number(markup.attribute(self.root, "sheetFormatPr", "defaultColWidth"))
            or base + 1.140625
        )

    def _unchanged_rows(self) -> dict[int, str]:
        """Return the XML of the rows that can be copied, which is much faster than writing them."""
        if self._plain is None or self.is_changed or self._shared_formulas:
            return {}
        rows = self._plain.rows
        return {row: each for row, each in rows.items() if row not in self.changed_rows}

    def save(self, strings: dict[str, int]) -> None:
        unchanged = self._unchanged_rows()
        pieces = []
        bottom = right = 0
        for row in sorted(self.cells.keys() | self.rows.keys()):
            cells, properties = self.cells.get(row, {}), self.rows.get(row, {})
            if row in unchanged:
                pieces.append(unchanged[row])
            elif cells or properties:
                content = "".join([_write_cell(row, x, cells[x], strings) for x in sorted(cells)])
                pieces.append(f'<row r="{row + 1}"{markup.attributes(properties)}>{content}</row>')
            if cells:
                bottom, right = row, max(right, *cells)
        # The line break makes a sheet that has lost all cells differ from its parsed tree.
        self.element("sheetData").set(markup.CONTENT, "".join(pieces) or "\n")
        self.element("dimension").set("ref", range_name((0, 0, bottom, right)))
        markup.remove(self.root, "cols")
        usual = {"width": str(self.default_width())}  # Without one, Excel hides a column.
        for at, count, properties in runs(self.columns):
            self.element("cols").append(
                Element("col", {"min": str(at + 1), "max": str(at + count)} | usual | properties)
            )


def _is_in_array(cell: StoredCell) -> bool:
    """Return whether a cell belongs to an array formula with several results."""
    return cell.is_result or (cell.formula is not None and cell.formula.array not in (None, (1, 1)))


def _read_number(text: str) -> Value:
    """Parse a cell's number. Anything but a finite number stays a string."""
    try:
        number = float(text)
    except ValueError:
        return text
    if number.is_integer():
        return shortest(number)
    return number if math.isfinite(number) else text


def shortest(number: float) -> int | float:
    return int(number) if number.is_integer() and abs(number) < 1e15 else number


def runs[T](items: dict[int, T]) -> Iterator[tuple[int, int, T]]:
    """Yield the first index, the count and the value of adjacent items that are equal."""
    count = 0
    for index in sorted(items):
        count += 1
        if items.get(index + 1) != items[index]:
            yield index + 1 - count, count, items[index]
            count = 0


def _shift_inputs(formula: Formula, shift: Insert | Delete) -> None:
    """Move the input cells of a data table, or mark them as deleted."""
    for name, deleted in (("r1", "del1"), ("r2", "del2")):
        if name in formula.properties:
            source = parse_range(formula.properties[name])
            if source and (moved := shift_range(source, shift)):
                formula.properties[name] = range_name(moved)
            else:
                formula.properties[deleted] = "1"


def _shifted[T](items: dict[int, T], shift: Insert | Delete) -> dict[int, T]:
    """Re-key items by their new row or column, dropping those deleted or pushed off the grid."""
    end = MAX_ROWS if shift.axis == "rows" else MAX_COLUMNS
    step = shift.count if isinstance(shift, Insert) else -shift.count
    moved = {}
    for line, item in items.items():
        if line < shift.at:
            moved[line] = item
        elif shift.at <= line + step < end:
            moved[line + step] = item
    return moved


def _write_formula(row: int, column: int, formula: Formula) -> str:
    properties = formula.properties
    if formula.is_uncertain:
        properties = properties | {"ca": "1"}  # "calculate always"
    if formula.array:
        properties = {"t": "array", "ref": range_name(formula.range_at(row, column))} | properties
    return f"<f{markup.attributes(properties)}>{escape(encode_text(formula.text))}</f>"


def _write_cell(row: int, column: int, cell: StoredCell, strings: dict[str, int]) -> str:
    start = f'<c r="{column_name(column)}{row + 1}"'
    if cell.style:
        start += f' s="{cell.style}"'
    if cell.properties:
        start += markup.attributes(cell.properties)
    content = _write_formula(row, column, cell.formula) if cell.formula else ""
    value = cell.value
    if value is None:
        return f"{start}>{content}</c>" if content else f"{start}/>"
    if isinstance(value, bool):
        return f'{start} t="b">{content}<v>{value:d}</v></c>'
    if not isinstance(value, str):
        return f"{start}>{content}<v>{value}</v></c>"
    if cell.is_error:
        code = value if value in ERRORS else "#VALUE!"
        return f'{start} t="e">{content}<v>{code}</v></c>'
    if cell.formula or cell.is_result:
        space = ' xml:space="preserve"' if value != value.strip() else ""
        return f'{start} t="str">{content}<v{space}>{escape(encode_text(value))}</v></c>'
    if cell.rich_text:
        return f'{start} t="inlineStr">{cell.rich_text}</c>'
    index = strings[value] if cell.string is None else cell.string
    return f'{start} t="s"><v>{index}</v></c>'
