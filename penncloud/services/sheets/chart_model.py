"""The charts of a sheet. They are a part of the model in model.py.

All data are formulas, also fixed ones such as `"Costs"` or `{1,2}`. So they follow operations as names
do, and the page draws the current values. A colour is "#rrggbb", "none", or "" for the automatic one.
"""

from __future__ import annotations

from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

MAX_CHARTS: Final = 100  # of a sheet
MAX_SERIES: Final = 255  # as in Excel
MAX_CHART_ID: Final = 2**31 - 1
_COMBINABLE: Final = {"column", "line", "area"}

SeriesKind = Literal["column", "bar", "line", "area", "pie", "doughnut", "scatter"]
_Pixels = Annotated[int, Meta(ge=0, lt=2**30)]
# A row, a column, and the pixels down and to the right within that cell.
Corner = tuple[
    Annotated[int, Meta(ge=0, lt=2**21)], Annotated[int, Meta(ge=0, lt=2**15)], _Pixels, _Pixels
]
Legend = Literal["", "top", "right", "bottom", "left"]
# "other" is a trend line that the page does not draw, such as a moving average.
Trend = Literal["", "linear", "exp", "log", "power", "other"]
_Color = Annotated[str, Meta(pattern=r"^(#[0-9a-fA-F]{6}|none)?\Z")]


class Anchor(Struct, omit_defaults=True):
    start: Corner
    end: Corner | None = None
    size: tuple[_Pixels, _Pixels] = (0, 0)  # the height and width, if there is no `end`
    # What follows when rows or columns are inserted.
    moves: Literal["both", "start", "nothing"] = "both"


class Series(Struct, omit_defaults=True):
    kind: SeriesKind
    values: str
    categories: str = ""  # or the x values
    name: str = ""
    color: _Color = ""
    point_colors: list[tuple[Annotated[int, Meta(ge=0, lt=2**31)], _Color]] = []
    stacking: Literal["", "stacked", "percent"] = ""
    is_secondary: bool = False  # It uses `Chart.second_axis`.
    has_line: bool = False
    has_markers: bool = False
    is_smooth: bool = False
    labels: list[Literal["category", "value", "percent"]] = []  # what each point shows
    trend: Trend = ""
    shows_equation: bool = False  # of the trend line, with R²


def can_combine(series: list[Series]) -> bool:
    """Return whether one chart can show these series."""
    kinds = {each.kind for each in series}
    if all(each.is_secondary for each in series) or len(series) > MAX_SERIES:
        return False
    if not kinds.isdisjoint(("pie", "doughnut")) and any(each.is_secondary for each in series):
        return False
    return len(kinds) == 1 or kinds <= _COMBINABLE


class ChartAxis(Struct, omit_defaults=True, frozen=True):
    title: str = ""
    minimum: float | None = None
    maximum: float | None = None
    format: str = ""  # if it is not that of the cells
    is_logarithmic: bool = False
    is_reversed: bool = False
    is_hidden: bool = False
    has_dates: bool = False


class Chart(Struct, omit_defaults=True):
    anchor: Anchor
    id: int = 0  # unique in its sheet. It stays the same when we save.
    title: str = ""
    description: str = ""  # the author's text alternative
    # The kind or feature for which the page shows a notice instead, such as "radar" or "pivot".
    unsupported: str = ""
    is_incomplete: bool = False  # It has error bars or other additions that are not drawn.
    has_extras: bool = False  # The file has more than this model, such as fonts.
    series: list[Series] = []
    palette: list[str] = []
    category_axis: ChartAxis = ChartAxis()
    value_axis: ChartAxis = ChartAxis()
    second_axis: ChartAxis = ChartAxis()
    legend: Legend = ""
    blanks: str = "gap"  # or "zero" or "span"
    includes_hidden: bool = False  # rows and columns

    def is_writable(self) -> bool:
        return not self.unsupported and can_combine(self.series)
