"""The data model of workbooks and of the operations on them, stored and sent as JSON. It is engine-neutral.

Rows and columns count from 0. Sizes are CSS pixels. JSON omits the fields that have their default.
"""

from __future__ import annotations

from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

from penncloud.platform.stored import Stored
from penncloud.services.sheets.chart_model import (
    MAX_CHART_ID,
    Anchor,
    Chart,
    ChartAxis,
    Legend,
    Series,
)
from penncloud.services.sheets.print_setup import PrintSetup

# The grid of xlsx files.
MAX_ROWS: Final = 1_048_576
MAX_COLUMNS: Final = 16_384
MAX_TEXT_LENGTH: Final = 32_767
MAX_FORMULA_LENGTH: Final = 8192
# Of the files that open.
MAX_FILE_BYTES: Final = 20_000_000
MAX_CELLS: Final = 500_000
MAX_PLACES: Final = 20 * MAX_CELLS  # cells, and the gaps before them in their rows
MAX_SHEETS: Final = 200
CSV_SHEET: Final = 1  # the id of the only sheet

Kind = Literal["xlsx", "csv"]
Axis = Literal["rows", "columns"]
# The formulas whose stored values outrank our results.
Trusted = Literal["all", "kept", "none"]
Row = Annotated[int, Meta(ge=0, lt=MAX_ROWS)]
Column = Annotated[int, Meta(ge=0, lt=MAX_COLUMNS)]
Count = Annotated[int, Meta(ge=1, le=MAX_ROWS)]
# First row, first column, last row, last column. Whole columns end at MAX_ROWS - 1, and rows likewise.
Range = tuple[Row, Column, Row, Column]
Text = Annotated[str, Meta(max_length=MAX_TEXT_LENGTH)]
# A date is a number with a date format. A text is never a formula, also if it begins with "=".
Value = Text | int | float | bool | None
SheetName = Annotated[str, Meta(pattern=r"^(?!')[^\x00-\x1f\\/?*:\[\]]{1,31}(?<!')\Z")]
Color = Annotated[str, Meta(pattern=r"^(#[0-9a-fA-F]{6})?\Z")]
_LINES: Final = (
    "thin|medium|thick|double|hair|dotted|dashed|dashDot|dashDotDot"
    "|mediumDashed|mediumDashDot|mediumDashDotDot|slantDashDot"
)
# Such as "thin #000000".
Border = Annotated[str, Meta(pattern=rf"^(({_LINES}) #[0-9a-fA-F]{{6}})?\Z")]


def is_too_long(value: Value) -> bool:
    """Return whether a value is a text that no cell can hold. Excel counts an emoji as two characters."""
    return (
        isinstance(value, str) and len(value.encode("utf-16-le", "replace")) > 2 * MAX_TEXT_LENGTH
    )


class Dialect(Stored, frozen=True, omit_defaults=True):
    """The format of a CSV file. Empty fields are guessed. A byte order mark or `sep=` takes precedence."""

    separator: str = ""
    codec: str = ""


Format = Kind | Dialect


class Cell(Struct, omit_defaults=True, gc=False):
    """A cell with a formula, style or other properties besides its value.

    The field names are short because a workbook has many cells.
    """

    v: Value = None
    # The formula in English, without "=" and without prefixes such as "_xlfn.".
    f: Annotated[str, Meta(max_length=MAX_FORMULA_LENGTH)] = ""
    s: int = 0  # index in `Workbook.styles`
    error: bool = False  # `v` is an error, such as "#N/A"
    kept: bool = False  # the server cannot calculate `f`, so `v` is what the file had
    # How many rows and columns the result of an array formula fills. The other cells have only values.
    array: tuple[Count, Count] | None = None
    spills: bool = False  # the array finds its own size
    result: bool = False  # `v` is what an array formula gave last, so the cell is free
    single: bool = False  # `f` is from a file and no array formula, so it does not spill
    # If the file contradicts our result, a digest of that result. `v` holds until it changes.
    # For a link or a data table, it is a digest of the inputs instead.
    disputed: Annotated[str, Meta(max_length=16)] = ""


Content = Value | Cell


class Style(Struct, omit_defaults=True, frozen=True):
    """The look of a cell. In a patch, None keeps a property, and "", 0 or False resets it."""

    format: Annotated[str, Meta(max_length=255)] | None = None  # such as "0.00%", or see SHORT_DATE
    font: Annotated[str, Meta(max_length=31)] | None = None
    size: Annotated[float, Meta(ge=0, le=409)] | None = None  # points
    bold: bool | None = None
    italic: bool | None = None
    underline: bool | None = None
    strike: bool | None = None
    color: Color | None = None
    fill: Color | None = None
    align: Literal["", "left", "center", "right", "justify"] | None = None
    valign: Literal["", "top", "center", "bottom"] | None = None
    wrap: bool | None = None
    top: Border | None = None
    right: Border | None = None
    bottom: Border | None = None
    left: Border | None = None
    unlocked: bool | None = None  # see `Sheet.protected`


# These two formats stand for the short date of the reader's region (ECMA-376 part 1, 18.8.30).
SHORT_DATE: Final = "mm-dd-yy"
SHORT_DATE_TIME: Final = "m/d/yy h:mm"


class Span(Struct, omit_defaults=True):
    """Adjacent rows or columns with the same properties. `style` is that of their cells that are None."""

    at: int
    count: int
    size: float = 0  # 0 is automatic
    hidden: bool = False  # by hand or by the filter
    style: int = 0


class Filter(Struct, omit_defaults=True):
    """An autofilter: the buttons in the first row of a range. It hides no rows itself; `Resize` does."""

    range: Range
    # For some columns of the sheet, the texts of the cells that pass. "" stands for empty cells.
    columns: list[tuple[Column, list[Text]]] = []


RuleType = Literal[
    # Of validation. With "none", it only has a prompt.
    "none",
    "list",
    "whole",
    "decimal",
    "date",
    "time",
    "textLength",
    "custom",
    # Of conditional formats.
    "cellIs",
    "expression",
    "containsText",
    "notContainsText",
    "beginsWith",
    "endsWith",
    "containsBlanks",
    "notContainsBlanks",
    "containsErrors",
    "notContainsErrors",
    "timePeriod",
    "duplicateValues",
    "uniqueValues",
    "top10",
    "aboveAverage",
    "colorScale",
    "dataBar",
]
_VALIDATION_TYPES: Final = (
    "none",
    "list",
    "whole",
    "decimal",
    "date",
    "time",
    "textLength",
    "custom",
)
_TYPES_WITHOUT_FORMULA: Final = ("none", "duplicateValues", "uniqueValues", "top10", "aboveAverage")
Comparison = Literal[
    "between",
    "notBetween",
    "equal",
    "notEqual",
    "greaterThan",
    "lessThan",
    "greaterThanOrEqual",
    "lessThanOrEqual",
]
Period = Literal[
    "",
    "yesterday",
    "today",
    "tomorrow",
    "last7Days",
    "lastWeek",
    "thisWeek",
    "nextWeek",
    "lastMonth",
    "thisMonth",
    "nextMonth",
]
Threshold = Literal["min", "max", "num", "percent", "percentile", "formula"]
_Title = Annotated[str, Meta(max_length=32)]
_Message = Annotated[str, Meta(max_length=255)]
_Percentage = Annotated[int, Meta(ge=0, le=100)]


class Rule(Struct, omit_defaults=True, forbid_unknown_fields=True):
    """A data validation or a conditional format, in the terms of ECMA-376 part 1, 18.3.1.32 and 18.3.1.10."""

    kind: Literal["validation", "conditional_format"]
    type: RuleType
    ranges: Annotated[list[Range], Meta(min_length=1, max_length=2000)]
    operator: Comparison = "between"
    # They are written for the first row and column of the ranges. A scale has one for each threshold.
    formulas: Annotated[
        list[Annotated[str, Meta(max_length=MAX_FORMULA_LENGTH)]], Meta(max_length=3)
    ] = []
    # Of validation:
    alert: Literal["", "stop", "warning", "information"] = ""  # "" lets all values pass
    title: _Title = ""
    message: _Message = ""
    prompt_title: _Title = ""
    prompt: _Message = ""  # for the active cell
    allows_blank: bool = False
    hides_list: bool = False
    # Of conditional formats:
    priority: Annotated[int, Meta(ge=0, lt=2**31)] = 0  # The lowest wins.
    style: Style = Style()
    stops: bool = False  # Where it applies, later rules do not.
    text: _Message = ""  # that its formula looks for
    period: Period = ""
    rank: Annotated[int, Meta(ge=0, le=1000)] = 0
    percent: bool = False  # `rank` is a percentage
    bottom: bool = False  # the lowest values, or those below the average
    inclusive: bool = False  # the average itself counts
    deviations: Annotated[int, Meta(ge=0, le=3)] = 0  # from the average
    thresholds: list[Threshold] = []
    colors: list[Color] = []
    lengths: tuple[_Percentage, _Percentage] = (10, 90)  # of the shortest and the longest bar
    hides_value: bool = False

    def slot(self) -> tuple[object, ...]:
        """Return the rule's identity: a new rule replaces a cell's existing rule with the same key.

        A cell has one rule for each slot: one validation, but many conditional formats.
        The priority would not do, because files repeat it, and so do editors who add rules at once.
        """
        if self.kind == "validation":
            return ()
        return self.priority, self.type, self.operator, self.style.fill or ""

    def is_complete(self) -> bool:
        """Return whether the rule has all the fields that its type needs."""
        if (self.type in _VALIDATION_TYPES) != (self.kind == "validation"):
            return False
        if self.type in ("colorScale", "dataBar"):
            shapes = ((2, 1),) if self.type == "dataBar" else ((2, 2), (3, 3))
            has_points = (len(self.thresholds), len(self.colors)) in shapes
            return has_points and all(self.colors) and len(self.formulas) == len(self.thresholds)
        if self.type == "timePeriod":
            return bool(self.period)
        return self.type in _TYPES_WITHOUT_FORMULA or any(self.formulas[:1])


class Comment(Struct, omit_defaults=True):
    """A note on a cell, or a thread of comments. No operation changes a thread."""

    row: int
    column: int
    text: str
    author: str = ""
    is_thread: bool = False
    replies: list[tuple[str, str]] = []  # author, text


PartKind = Literal[
    "chart",
    "picture",
    "shape",
    "comment",
    "validation",
    "conditional_format",
    "table",
    "link",
    "pivot_table",
    "control",
    "sparkline",
    "protection",
    "array_formula",
    "data_table",
    "signature",
    "tracked_changes",
    "name",
    "rich_text",
    "print_setup",
    "group",
    "other",
]


class Part(Struct, omit_defaults=True):
    """A feature of a sheet that the file keeps but the editor does not show, and the edits that harm it."""

    kind: PartKind
    damaged_by: list[str] = []  # the tags of operations on this sheet
    # If there is one, only operations within it do harm: an insertion above it does not.
    range: Range | None = None
    # A deletion does harm only if it removes all of the range, or an edge and is then undone.
    whole: bool = False


class PivotItem(Struct, array_like=True):
    type: str  # "s", "n", "d", "b", "e" or "m", as in ECMA-376 part 1, 18.10.1.90
    value: str
    caption: str  # if the user has renamed it
    index: int  # in the pivot cache


class PivotField(Struct):
    names: list[str]  # in the table and in its source
    items: list[PivotItem] = []
    grouped_by: str = ""  # such as "months" or "range"


class PivotLine(Struct, array_like=True):
    """A row or column of results in a pivot table."""

    kind: str  # "data", "blank", "grand", or the function of a subtotal, such as "default"
    items: list[int]  # for the first fields of its axis
    value: int  # index in `Pivot.values`


class PivotAxis(Struct):
    start: int  # This many lines of labels come first.
    fields: list[int]  # indexes in `Pivot.fields`; -2 has `Pivot.values` as its items
    lines: list[PivotLine]  # LibreOffice lists none.


class Pivot(Struct):
    """The layout of a pivot table. `values` is empty if the layout is unknown."""

    range: Range
    rows: PivotAxis
    columns: PivotAxis
    fields: list[PivotField] = []
    values: list[tuple[str, int]] = []  # a caption such as "Sum of Price", and its field
    filters: list[tuple[int, int]] = []  # a field, and its only chosen item or -1


class Sheet(Struct, omit_defaults=True):
    id: int  # stays the same when we save
    name: str
    cells: list[list[Content]]  # by row and column, without the empty cells at the ends
    hidden: bool = False
    rows: list[Span] = []
    columns: list[Span] = []
    row_size: float = 20
    column_size: float = 64
    merges: list[Range] = []
    frozen: tuple[int, int] = (0, 0)  # rows, columns
    filter: Filter | None = None
    is_filtered: bool = False  # by a condition that `filter` does not show
    parts: list[Part] = []
    rules: list[Rule] = []
    comments: list[Comment] = []
    print_setup: PrintSetup | None = None
    charts: list[Chart] = []
    pivots: list[Pivot] = []
    protected: bool = False  # The page asks before it changes a cell that is not `unlocked`.


class Name(Struct, omit_defaults=True):
    name: str
    formula: str
    sheet: int | None = None  # where it is valid, if not everywhere


class Table(Struct):
    """A named table in a sheet, to which formulas such as `SUM(Costs[Price])` refer."""

    name: str
    sheet: int
    range: Range  # with the rows of headings and totals
    columns: list[str]
    has_headings: bool
    has_totals: bool
    color: str = ""  # of its style


class TableEnd(Struct):
    """The name, range and column formulas of a table, for appending rows to it."""

    name: str  # "" for plain cells that end with totals
    range: Range
    # For the row below its data, by column; "" where a column is not calculated.
    formulas: list[str]
    has_totals: bool = False


class Workbook(Struct, omit_defaults=True):
    kind: Kind
    sheets: list[Sheet]
    styles: list[Style]  # the first is the default
    date1904: bool = False
    names: list[Name] = []
    tables: list[Table] = []
    # Some charts are in no `Sheet.charts`, such as those that are sheets of their own.
    has_other_charts: bool = False
    # The code page of a CSV file, and its characters beyond ASCII. Any other makes it a file in UTF-8.
    charset: str = ""
    characters: str = ""
    rounds: bool = (
        False  # Excel rounds each result as it is shown. We do not, so ours are uncertain.
    )


class SheetOutline(Struct):
    """A summary of a sheet (name, size, tables) that the server keeps instead of its cells."""

    id: int
    name: str
    rows: int  # up to the last value or formula
    columns: int
    cells: int  # as MAX_CELLS counts them
    parts: list[Part]
    codec: Annotated[str, Meta(max_length=40)] = ""  # of a CSV file
    tables: list[TableEnd] = []
    hidden: bool = False
    is_plain: bool = False  # It has no formula and no table.


class _Operation(Struct, tag_field="op", omit_defaults=True, forbid_unknown_fields=True):
    """The base class of the edits to a workbook.

    An operation that does not fit the workbook, such as one for a removed sheet, does nothing.
    """

    sheet: int


class SetCells(_Operation, tag="set"):
    """Replace values and formulas, and keep the styles. `Cell.s` is ignored.

    The `v` of a formula is saved only if the server cannot calculate it.
    """

    cells: list[tuple[Row, Column, Content]]


class SetStyle(_Operation, tag="style"):
    """Patch the style of each cell of a range. With `clear`, it begins with the default style."""

    range: Range
    style: Style
    clear: bool = False


class Insert(_Operation, tag="insert"):
    """Insert empty rows or columns before `at`. They do not take the styles of their neighbours."""

    axis: Axis
    at: Row
    count: Count


class Delete(_Operation, tag="delete"):
    axis: Axis
    at: Row
    count: Count


class Reorder(_Operation, tag="reorder"):
    """The edit that sorts the rows of a range, given as the permutation `order`.

    The formulas that move change as if they were copied, except for their references to other sheets.
    References to the range stay as they are.

    Row `i` of the range gets the cells and styles of its row `order[i]`. Both count from its top.
    """

    range: Range
    order: list[Row]

    def is_valid(self) -> bool:
        height = self.range[2] - self.range[0] + 1
        return height == len(self.order) and sorted(self.order) == list(range(height))

    def targets(self) -> dict[int, int]:
        """Return a mapping from each old row index in the sheet to the new one."""
        top = self.range[0]
        return {top + source: target for target, source in enumerate(self.order, top)}


class Resize(_Operation, tag="resize"):
    """Set the size of rows or columns, or hide them. None keeps a property, and the size 0 is automatic."""

    axis: Axis
    at: Row
    count: Count
    size: Annotated[float, Meta(ge=0, le=2000)] | None = None
    hidden: bool | None = None


class Merge(_Operation, tag="merge"):
    """Unmerge the cells that overlap a range, and with `merged` then merge the range. No value changes."""

    range: Range
    merged: bool


class Freeze(_Operation, tag="freeze"):
    rows: Row
    columns: Column


class SetFilter(_Operation, tag="filter"):
    filter: Filter | None


class SetRule(_Operation, tag="rule"):
    """Add a validation or a conditional format, or with `removed` remove it.

    In both cases, its ranges are first taken from the rules with the same slot.
    """

    rule: Rule
    removed: bool = False


class SetComment(_Operation, tag="comment"):
    """Replace the note of a cell. An empty text removes it."""

    row: Row
    column: Column
    text: Text
    author: _Message = ""


class ChartOperation(_Operation):
    """The base of the edits to a chart. They wait until an upgrade is finalized."""

    id: Annotated[int, Meta(ge=0, le=MAX_CHART_ID)]


class AddChart(ChartOperation, tag="add_chart"):
    """Add a chart with an id that its author draws at random, unless the sheet has MAX_CHARTS."""

    chart: Chart


class EditChart(ChartOperation, tag="edit_chart"):
    """Replace some fields of a chart. None keeps a field. An `unsupported` chart can only be moved.

    Each of `series` changes the one at its index, and keeps what the model lacks.
    """

    anchor: Anchor | None = None
    title: str | None = None
    legend: Legend | None = None
    series: list[Series] | None = None
    category_axis: ChartAxis | None = None
    value_axis: ChartAxis | None = None


class RemoveChart(ChartOperation, tag="remove_chart"):
    pass


class _Extension(_Operation):
    """The base of edits that grow a table or formula ranges to include adjacent rows or columns.

    Without `included`, the operation takes them out.
    It names these lines and not the new size, so that two extensions that cross add up.

    These are the rows or columns of `range`.
    """

    axis: Axis
    range: Range
    included: bool


class ExtendTable(_Extension, tag="extend_table"):
    """Move an edge of a table, unless it has headings or totals, or something is in the way."""

    name: Annotated[str, Meta(max_length=255)]


class ExtendRanges(_Extension, tag="extend_ranges"):
    """Move the end of the ranges in formulas, names, charts and rules to the end of `range`.

    That concerns those that include the line `start`, are no wider than `range`, and end right before or
    within it. A running sum stays, such as `SUM(B$2:B9)` in row 9.
    """

    start: Row


class AddSheet(_Operation, tag="add_sheet"):
    """Add a sheet with an id that its author draws at random. A name that is taken gets " (2)"."""

    sheet: Annotated[int, Meta(ge=1, le=32_767)]
    name: SheetName
    at: Row


class CopySheet(AddSheet, tag="copy_sheet"):
    """Add a copy of a sheet. It gets its own tables, and local names for those that refer to the source."""

    source: int


class RenameSheet(_Operation, tag="rename_sheet"):
    """Rename a sheet, unless another has the name in any case."""

    name: SheetName


class MoveSheet(_Operation, tag="move_sheet"):
    at: Row  # its index afterwards


class HideSheet(_Operation, tag="hide_sheet"):
    hidden: bool


class RemoveSheet(_Operation, tag="remove_sheet"):
    """Remove a sheet, unless it is the last."""


Operation = (
    SetCells
    | SetStyle
    | Insert
    | Delete
    | Reorder
    | Resize
    | Merge
    | Freeze
    | SetFilter
    | SetRule
    | SetComment
    | AddChart
    | EditChart
    | RemoveChart
    | ExtendTable
    | ExtendRanges
    | AddSheet
    | CopySheet
    | RenameSheet
    | MoveSheet
    | HideSheet
    | RemoveSheet
)
# A CSV file ignores the others.
CSV_OPERATIONS: Final = (SetCells, Insert, Delete, Reorder)


class Appended(Struct, tag_field="op", tag="appended"):
    """The operations with which one request of a script has appended rows. Only the child process gets it."""

    operations: list[Operation]


class Change(Struct):
    id: Annotated[str, Meta(min_length=1, max_length=64)]  # the same when it is sent again
    base: Annotated[int, Meta(ge=0)]  # the number of the state on which it was made
    operations: list[Operation]
