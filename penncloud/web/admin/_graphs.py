"""The metrics graphs on the admin overview, and the page that shows their data as a table."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import Number, Size, tr
from penncloud.services.cluster.feature import ClusterFeature
from penncloud.services.cluster.history import DEFAULT_RANGE, RANGES, Figures, Range, Series
from penncloud.store.table import StorageFailed, Unavailable
from penncloud.web.admin import _plots
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import reader_zone

# The overview is needed most while the store does not answer.
_DEADLINE_S: Final = 1.0


def _count_text(count: float) -> str:
    return str(Number(count, has_commas=True))


def _time_text(ms: float) -> str:
    digits = f"{ms / 1000:.3g}" if ms >= 999.5 else f"{ms:.{1 + (ms >= 1) + (ms >= 100)}g}"
    number = Number(float(digits), len(digits.partition(".")[2]))
    return (
        tr("{seconds} s", seconds=number)
        if ms >= 999.5
        else tr("{milliseconds} ms", milliseconds=number)
    )


@frozen
class Quantity:
    """One data series of an admin graph: the metric to plot, its heading and its CSS class.

    `field` is a field of `Figures`. `look` is a class in graphs.css.
    """

    field: str
    heading: str
    look: str = "first"
    format: Callable[[float], str] = _count_text

    def of(self, figures: Figures) -> float | None:
        value: float | None = getattr(figures, self.field)
        return value

    def text(self, figures: Figures) -> str:
        value = self.of(figures)
        return "" if value is None else self.format(value)


@frozen
class _Kind:
    """A kind of graph. Counts are drawn as stacked bars, and other values as lines."""

    title: str
    quantities: Sequence[Quantity]
    is_count: bool = True
    top: int | None = None


_TRAFFIC: Final = (
    _Kind(tr("Requests"), [Quantity("requests", tr("Requests"))]),
    _Kind(
        tr("Response time"),
        [
            Quantity("median_ms", tr("Median time"), "first", _time_text),
            Quantity("p95_ms", tr("95th percentile"), "second", _time_text),
        ],
        is_count=False,
    ),
    _Kind(tr("Errors"), [Quantity("errors", tr("Errors"), "failure")]),
    _Kind(
        tr("Mail"),
        [
            Quantity("mail_received", tr("Mail received")),
            Quantity("mail_sent", tr("Mail sent"), "second"),
            Quantity("mail_undelivered", tr("Not delivered"), "failure"),
        ],
    ),
)
_STORAGE: Final = (
    _Kind(
        tr("Stored data"),
        [
            Quantity(
                "data_bytes",
                tr("Stored data"),
                "first",
                lambda size: str(Size(int(size))),
            )
        ],
        is_count=False,
    ),
    _Kind(
        tr("Fullest disk"),
        [
            Quantity(
                "disk_percent",
                tr("Fullest disk"),
                "first",
                "{:.0f} %".format,
            )
        ],
        is_count=False,
        top=100,
    ),
)


@frozen
class Graph:
    """One graph, ready to render.

    `scale` has the top and middle labels of its axis, and `maximum` is the highest value, for screen readers.
    """

    title: str
    is_count: bool
    scale: tuple[str, str]
    paths: Sequence[tuple[Quantity, str]]
    maximum: str


@frozen
class Graphs:
    """The template values for `admin/graphs.html`. `series` is None if the store did not respond."""

    range: Range
    series: Series | None = None
    graphs: Sequence[Graph] = ()
    gaps: str = ""
    times: Sequence[tuple[float, str]] = ()
    ranges: Sequence[Range] = tuple(RANGES.values())


async def graphs_of(context: WebContext, request: WebRequest) -> Graphs:
    """Return the graphs for the time range in the request's `range` parameter."""
    chosen = _range_of(request)
    try:
        series = await context.cloud.feature(ClusterFeature).history.series(
            chosen.name, _DEADLINE_S
        )
    except Unavailable, StorageFailed:
        return Graphs(chosen)
    start = series.points[0].start.timestamp()
    return Graphs(
        chosen,
        series,
        [_graph(kind, series) for kind in _kinds(context)],
        # The last point may still wait for its first reading.
        _plots.gaps([each.requests is None for each in series.points[:-1]]),
        _plots.time_labels(start, start + chosen.slots * chosen.step_s, reader_zone.get()),
    )


class HistoryPages(AdminPages):
    tab = "overview"

    async def show(self, request: WebRequest) -> bytes:
        chosen = _range_of(request)
        series = await self._cloud.feature(ClusterFeature).history.series(chosen.name)
        return self._page(
            request,
            "history",
            graphs=Graphs(chosen, series),
            quantities=[each for kind in _kinds(self._context) for each in kind.quantities],
        )


def _range_of(request: WebRequest) -> Range:
    return RANGES.get(request.query.text("range", ""), RANGES[DEFAULT_RANGE])


def _kinds(context: WebContext) -> Sequence[_Kind]:
    # PostgreSQL has no storage servers that could tell these sizes.
    return _TRAFFIC if context.cluster.store.url else (*_TRAFFIC, *_STORAGE)


def _graph(kind: _Kind, series: Series) -> Graph:
    rows = [[each.of(point) for point in series.points] for each in kind.quantities]
    combine: Callable[[list[float]], float] = sum if kind.is_count else max
    heights = [combine([value or 0 for value in column]) for column in zip(*rows, strict=True)]
    top = kind.top or _plots.scale_top(max(heights))
    paths, below = [], [0.0] * len(series.points)
    for values in rows:
        paths.append(_plots.bars(values, top, below) if kind.is_count else _plots.line(values, top))
        below = [base + (value or 0) for base, value in zip(below, values, strict=True)]
    text = kind.quantities[0].format
    return Graph(
        kind.title,
        kind.is_count,
        (text(top), text(top / 2)),
        list(zip(kind.quantities, paths, strict=True)),
        text(max(heights)),
    )
