"""Reads the charts of a sheet (ECMA-376 part 1, 20.5 and 21.2), without their cached data."""

from __future__ import annotations

import colorsys
import math
import re
from collections.abc import Iterator
from itertools import count, islice
from typing import Final, Literal, NamedTuple
from xml.etree.ElementTree import Element

from penncloud.services.sheets.chart_model import (
    MAX_CHART_ID,
    MAX_CHARTS,
    MAX_SERIES,
    Anchor,
    Chart,
    ChartAxis,
    Corner,
    Series,
    SeriesKind,
    Trend,
)
from penncloud.services.sheets.model import MAX_COLUMNS, MAX_ROWS
from penncloud.services.sheets.xlsx import formulas, markup
from penncloud.services.sheets.xlsx.markup import attribute, integer, is_true, number
from penncloud.services.sheets.xlsx.package import Link, Package
from penncloud.services.sheets.xlsx.worksheet import Worksheet

_FIRST_SPARE_ID: Final = 50_000
_MAX_FIXED_POINTS: Final = 2000
_MAX_TEXT_LENGTH: Final = 1000
EMU_PER_PIXEL: Final = 9525
_ANCHORS: Final = ("twoCellAnchor", "oneCellAnchor", "absoluteAnchor")
# Those in three dimensions are drawn flat.
_KINDS: Final[dict[str, SeriesKind]] = {
    "bar": "column",
    "line": "line",
    "area": "area",
    "pie": "pie",
    "doughnut": "doughnut",
    "scatter": "scatter",
}
_COMBINABLE: Final = {"column", "line", "area"}
_ADDITIONS: Final = ("errBars", "upDownBars", "hiLowLines", "userShapes")
_TRENDS: Final[tuple[Trend, ...]] = ("linear", "exp", "log", "power")
_LABELS: Final[dict[str, Literal["category", "value", "percent"]]] = {
    "showCatName": "category",
    "showVal": "value",
    "showPercent": "percent",
}
_LEGENDS: Final[dict[str, Literal["top", "bottom", "left"]]] = {
    "t": "top",
    "b": "bottom",
    "l": "left",
}
_SCHEME_NAMES: Final = {"tx1": "dk1", "tx2": "dk2", "bg1": "lt1", "bg2": "lt2"}


class Frame(NamedTuple):
    """The place of a chart in a sheet's drawing."""

    id: int
    drawing: str
    anchor: Element
    link: Link  # from the drawing to the chart


def count_charts(package: Package) -> int:
    """Return the number of all charts, also of those that are sheets of their own."""
    return sum(kind in ("chart", "chartEx") for kind in package.reachable().values())


def read_theme(package: Package, workbook_part: str) -> dict[str, str]:
    """Return the colours of the theme by their names, without "#"."""
    return {
        slot.tag: color.get("lastClr", "") or color.get("val", "")
        for part in package.related(workbook_part, "theme")
        for slot in package.tree(part).iterfind("themeElements/clrScheme/*")
        for color in slot
    }


def frames_of(sheet: Worksheet) -> list[Frame]:
    """Return where the visible charts of a sheet are.

    Some programs give all charts the same id. These get new ones in the XML, for operations to name.
    """
    frames: dict[int, Frame] = {}
    for drawing, anchor, link in islice(_anchors_of_charts(sheet), MAX_CHARTS):
        chart_id = integer(attribute(anchor, ".//cNvPr", "id"), -1)
        if chart_id in frames or not 0 <= chart_id <= MAX_CHART_ID:
            chart_id = next(each for each in count(_FIRST_SPARE_ID) if each not in frames)
            for names in anchor.findall(".//cNvPr")[:1]:
                names.set("id", str(chart_id))
        frames[chart_id] = Frame(chart_id, drawing, anchor, link)
    return list(frames.values())


def _anchors_of_charts(sheet: Worksheet) -> Iterator[tuple[str, Element, Link]]:
    package = sheet.package
    for drawing in package.related(sheet.part, "drawing"):
        links = {x.id: x for x in package.links(drawing) if x.kind in ("chart", "chartEx")}
        for anchor in (each for each in package.tree(drawing).iter() if each.tag in _ANCHORS):
            ids = [markup.relationship_id(each) for each in anchor.iter("chart")]
            link = links.pop(ids[0], None) if ids else None
            if link and not is_true(attribute(anchor, ".//cNvPr", "hidden")):
                yield drawing, anchor, link


def read_chart(package: Package, frame: Frame, theme: dict[str, str]) -> Chart:
    description = attribute(frame.anchor, ".//cNvPr", "descr")[:_MAX_TEXT_LENGTH]
    root = package.tree(frame.link.part)
    chart = Chart(_anchor(frame.anchor), frame.id, _text(root.find("chart/title/tx")), description)
    if len(frame.anchor.findall(".//chart")) > 1:
        chart.unsupported = "group"
    elif frame.link.kind == "chartEx":
        chart.unsupported = attribute(root, ".//series", "layoutId")[:40] or "other"
    else:
        fill(chart, root, theme)
    return chart


def editable_references(sheet: Worksheet) -> Iterator[Element]:
    """Yield the formulas of a sheet's charts that `EditChart` sets, so that undo restores them."""
    for frame in frames_of(sheet):
        root = sheet.package.tree(frame.link.part)
        plot = root.find("chart/plotArea")
        if plot is None or read_chart(sheet.package, frame, {}).unsupported:
            continue
        yield from root.iterfind("chart/title/tx//f")
        for axis in axis_pairs(plot)[0]:
            yield from () if axis is None else axis.iterfind("title/tx//f")
        for series, _ in series_elements(plot):
            for tag in ("tx", "cat", "val", "xVal", "yVal"):
                yield from series.iterfind(f"{tag}/*/f")


def _pixels(emu: str | None) -> int:
    return max(round(number(emu) / EMU_PER_PIXEL), 0)


def _corner(marker: Element) -> Corner:
    row = min(max(integer(marker.findtext("row")), 0), MAX_ROWS - 1)
    column = min(max(integer(marker.findtext("col")), 0), MAX_COLUMNS - 1)
    return row, column, _pixels(marker.findtext("rowOff")), _pixels(marker.findtext("colOff"))


def _anchor(element: Element) -> Anchor:
    start, end = element.find("from"), element.find("to")
    size = _pixels(attribute(element, "ext", "cy")), _pixels(attribute(element, "ext", "cx"))
    if start is None:
        top, left = (_pixels(attribute(element, "pos", name)) for name in "yx")
        return Anchor((0, 0, top, left), size=size, moves="nothing")
    anchor = Anchor(_corner(start), None if end is None else _corner(end), size)
    if element.get("editAs") == "absolute":
        anchor.moves = "nothing"
    elif element.get("editAs") == "oneCell":
        anchor.moves = "start"
    return anchor


def _setting(parent: Element, path: str, default: str = "") -> str:
    return attribute(parent, path, "val", default)


def _is_on(parent: Element, path: str) -> bool:
    """Return whether a boolean XML element is present and true. Without a value, it is true."""
    found = parent.find(path)
    return found is not None and is_true(found.get("val", "1"))


def _groups(plot: Element) -> list[Element]:
    return [each for each in plot if each.find("ser") is not None]


def _axes_of(group: Element, plot: Element) -> list[Element | None]:
    axes = {_setting(each, "axId"): each for each in plot if each.tag.endswith("Ax")}
    return [*(axes.get(x.get("val", "")) for x in group.findall("axId")), None, None][:2]


def axis_pairs(plot: Element) -> tuple[list[Element | None], list[Element | None]]:
    """Return a plot's first and second pair of axes, each with that of the categories first."""
    missing: list[Element | None] = [None, None]
    pairs = [_axes_of(each, plot) for each in _groups(plot)] or [missing]
    first = next(filter(_shows_categories, pairs), pairs[0])
    return first, next((each for each in pairs if each != first), missing)


def series_elements(plot: Element) -> list[tuple[Element, Element]]:
    """Return the elements of `Chart.series`, each with its group."""
    return [
        (element, group)
        for group in _groups(plot)
        for element in sorted(group.findall("ser"), key=lambda x: integer(_setting(x, "order")))
    ]


def read_plot(plot: Element, theme: dict[str, str]) -> list[Series]:
    (_, value_axis), _ = axis_pairs(plot)
    found = []
    for element, group in series_elements(plot):
        series = read_series(element, group, theme)
        series.is_secondary = _axes_of(group, plot)[1] is not value_axis
        found.append(series)
    return found


def fill(chart: Chart, root: Element, theme: dict[str, str]) -> None:
    """Set a chart's fields from its `chartSpace` element."""
    chart.title = _text(root.find("chart/title/tx"))
    plot = root.find("chart/plotArea")
    if plot is None or not _groups(plot):
        chart.unsupported = "empty"
        return
    first, second = axis_pairs(plot)
    chart.unsupported = _obstacle(root, _groups(plot), second)
    if chart.unsupported:
        return
    chart.category_axis, chart.value_axis = map(read_axis, first)
    chart.second_axis = read_axis(second[1])
    chart.series = read_plot(plot, theme)
    if not chart.title and len(chart.series) == 1 and not _is_on(root, "chart/autoTitleDeleted"):
        chart.title = chart.series[0].name
    if root.find("chart/legend") is not None:
        chart.legend = _LEGENDS.get(_setting(root, "chart/legend/legendPos"), "right")
    accents = (_color_of(Element("schemeClr", val=f"accent{at}"), theme) for at in range(1, 7))
    chart.palette = [each for each in accents if each]
    chart.blanks = _setting(root, "chart/dispBlanksAs", "gap")[:10]
    chart.includes_hidden = not _is_on(root, "chart/plotVisOnly")
    has_more_trends = any(len(each.findall("trendline")) > 1 for each in plot.iter("ser"))
    chart.is_incomplete = has_more_trends or any(each.tag in _ADDITIONS for each in root.iter())


def _shows_categories(axes: list[Element | None]) -> bool:
    return any(each is not None and not _is_on(each, "delete") for each in axes[:1])


def _name(group: Element) -> str:
    return group.tag.removesuffix("Chart").removesuffix("3D")


def _kind(group: Element) -> SeriesKind:
    return "bar" if _setting(group, "barDir") == "bar" else _KINDS[_name(group)]


def _obstacle(root: Element, groups: list[Element], second_axes: list[Element | None]) -> str:
    """Return the reason why a chart cannot be drawn faithfully, or ""."""
    if root.find("pivotSource") is not None:
        return "pivot"
    if unknown := [_name(each) for each in groups if _name(each) not in _KINDS]:
        return unknown[0][:40]
    kinds = set(map(_kind, groups))
    if len(kinds) > 1 and not kinds <= _COMBINABLE:
        return "combination"
    if len(groups) > 1 and not kinds.isdisjoint(("pie", "doughnut")):
        return "combination"
    if _shows_categories(second_axes):
        return "second_categories"
    is_large = sum(len(each.findall("ser")) for each in groups) > MAX_SERIES or any(
        integer(each.get("idx")) >= _MAX_FIXED_POINTS
        for tag in ("numLit", "strLit")
        for each in root.iterfind(f".//{tag}/pt")
    )
    return "size" if is_large else ""


def read_axis(element: Element | None) -> ChartAxis:
    if element is None:
        return ChartAxis()
    is_linked = is_true(attribute(element, "numFmt", "sourceLinked"))
    return ChartAxis(
        title=_text(element.find("title/tx")),
        minimum=_finite(_setting(element, "scaling/min")),
        maximum=_finite(_setting(element, "scaling/max")),
        format="" if is_linked else attribute(element, "numFmt", "formatCode")[:255],
        is_logarithmic=element.find("scaling/logBase") is not None,
        is_reversed=_setting(element, "scaling/orientation") == "maxMin",
        is_hidden=_is_on(element, "delete"),
        has_dates=element.tag == "dateAx",
    )


def _finite(text: str) -> float | None:
    try:
        value = float(text)
    except ValueError:
        return None
    return value if math.isfinite(value) else None


def read_series(element: Element, group: Element, theme: dict[str, str]) -> Series:
    kind = _kind(group)
    is_scatter = kind == "scatter"
    series = Series(
        kind,
        values=_data(element.find("yVal" if is_scatter else "val")),
        categories=_data(element.find("xVal" if is_scatter else "cat")),
        name=_text(element.find("tx")),
        color=_fill_color(element.find("spPr"), theme),
    )
    if kind in ("line", "scatter"):
        line = _fill_color(element.find("spPr/ln"), theme)
        series.has_line = line != "none"
        series.has_markers = _setting(element, "marker/symbol") != "none"
        series.is_smooth = _is_on(element, "smooth")
        series.color = line if series.has_line else _fill_color(element.find("marker/spPr"), theme)
    for point in element.findall("dPt")[:_MAX_FIXED_POINTS]:
        index, color = integer(_setting(point, "idx")), _fill_color(point.find("spPr"), theme)
        if color and 0 <= index < MAX_ROWS:
            series.point_colors.append((index, color))
    if _setting(group, "grouping") == "stacked":
        series.stacking = "stacked"
    elif _setting(group, "grouping") == "percentStacked":
        series.stacking = "percent"
    labelled = group if element.find("dLbls") is None else element
    series.labels = [name for tag, name in _LABELS.items() if _is_on(labelled, f"dLbls/{tag}")]
    if (trend := element.find("trendline")) is not None:
        series.trend = _trend(trend)
        series.shows_equation = _is_on(trend, "dispEq") or _is_on(trend, "dispRSqr")
    return series


def _trend(line: Element) -> Trend:
    is_extended = any(number(_setting(line, tag)) for tag in ("forward", "backward"))
    if is_extended or line.find("intercept") is not None:
        return "other"
    kind = _setting(line, "trendlineType", "linear")
    return next((each for each in _TRENDS if each == kind), "other")


def _quoted(text: str) -> str:
    return '"' + markup.decode_text(text)[:_MAX_TEXT_LENGTH].replace('"', '""') + '"'


def _reference(source: Element) -> str:
    return formulas.as_typed(formulas.tokenize(markup.decode_text(source.findtext("*/f", ""))))


def _text(source: Element | None) -> str:
    """Return the formula of a title or a name."""
    if source is None:
        return ""
    lines = ("".join(x.text or "" for x in each.iter("t")) for each in source.iterfind("rich/p"))
    text = " ".join(lines) or source.findtext(".//v", "")
    return _reference(source) or (text and _quoted(text))


def _data(source: Element | None) -> str:
    """Return the formula of categories or values."""
    if source is None:
        return ""
    items = {}
    for point in source.iterfind("strLit/pt"):
        items[integer(point.get("idx"))] = _quoted(point.findtext("v", ""))
    for point in source.iterfind("numLit/pt"):
        if (value := _finite(point.findtext("v", ""))) is not None:
            items[integer(point.get("idx"))] = repr(value)
    if not items:
        return _reference(source)
    return "{" + ",".join(items.get(at, "#N/A") for at in range(max(items) + 1)) + "}"


def _fill_color(properties: Element | None, theme: dict[str, str]) -> str:
    if properties is None:
        return ""
    if properties.find("noFill") is not None:
        return "none"
    colors = [*properties.iterfind("solidFill/*"), *properties.iterfind("gradFill/gsLst/gs/*")]
    return _color_of(colors[0], theme) if colors else ""


def _color_of(color: Element, theme: dict[str, str]) -> str:
    code = color.get("lastClr", "") or color.get("val", "")
    if color.tag == "schemeClr":
        code = theme.get(_SCHEME_NAMES.get(code, code), "")
    if not re.fullmatch("[0-9a-fA-F]{6}", code):
        return ""
    hue, light, saturation = colorsys.rgb_to_hls(*(x / 255 for x in bytes.fromhex(code)))
    for change in color:  # 20.1.2.3
        share = number(change.get("val")) / 100_000
        if change.tag in ("lumMod", "shade"):
            light *= share
        elif change.tag == "lumOff":
            light += share
        elif change.tag == "tint":
            light = 1 - (1 - light) * share
        light = min(max(light, 0), 1)
    return "#" + bytes(round(x * 255) for x in colorsys.hls_to_rgb(hue, light, saturation)).hex()
