"""Writes the XML of a chart (ECMA-376 part 1, 21.2).

`update` reads the chart with `charts`, and changes only the elements that differ from the wanted model. So
all that the model lacks, such as fonts and error bars, stays. A new chart is an update of `EMPTY`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from io import BytesIO
from itertools import groupby
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from penncloud.services.sheets.chart_model import Chart, ChartAxis, Series
from penncloud.services.sheets.references import ranges_in, size_of
from penncloud.services.sheets.xlsx import charts, formulas, markup
from penncloud.services.sheets.xlsx.markup import attribute, integer

# Excel takes some missing elements for "true", so these are explicit.
EMPTY: Final = (
    '<roundedCorners val="0"/><chart><autoTitleDeleted val="1"/><plotArea><layout/></plotArea>'
    '<plotVisOnly val="1"/><dispBlanksAs val="gap"/></chart>'
    '<spPr><a:solidFill><a:srgbClr val="FFFFFF"/></a:solidFill></spPr>'
)
_ORDERS: Final = {
    "chart": """title autoTitleDeleted pivotFmts view3D floor sideWall backWall plotArea legend
        plotVisOnly dispBlanksAs""",
    "title": "tx layout overlay",
    "legend": "legendPos legendEntry layout overlay",
    "ser": """idx order tx spPr invertIfNegative pictureOptions marker explosion dPt dLbls trendline
        errBars cat val xVal yVal smooth""",
    "marker": "symbol size spPr",
    "trendline": """name spPr trendlineType order period forward backward intercept dispRSqr
        dispEq""",
    "scaling": "logBase orientation max min",
    "axis": """axId scaling delete axPos majorGridlines minorGridlines title numFmt majorTickMark
        minorTickMark tickLblPos spPr txPr crossAx crosses crossesAt crossBetween""",
}
# The elements of a series that only some kinds can have.
_KINDS_WITH: Final = {
    "invertIfNegative": ("column", "bar"),
    "pictureOptions": ("column", "bar", "area"),
    "marker": ("line", "scatter"),
    "smooth": ("line", "scatter"),
    "explosion": ("pie", "doughnut"),
    "trendline": ("column", "bar", "line", "area", "scatter"),
    "errBars": ("column", "bar", "line", "area", "scatter"),
    "shape": (),
}
_GROUPINGS: Final = {"stacked": "stacked", "percent": "percentStacked"}
_LEGEND_POSITIONS: Final = {"top": "t", "right": "r", "bottom": "b", "left": "l"}
_LABEL_FLAGS: Final = {
    "showLegendKey": "",
    "showVal": "value",
    "showCatName": "category",
    "showSerName": "",
    "showPercent": "percent",
    "showBubbleSize": "",
}
_GRID_LINES: Final = (
    '<majorGridlines><spPr><a:ln><a:solidFill><a:srgbClr val="D9D9D9"/></a:solidFill></a:ln></spPr>'
    "</majorGridlines>"
)
# An attribute that is never written. It marks a series that is new in its group.
_NEW: Final = " new"
_STRING: Final = re.compile(r'"(?:[^"]|"")*"')
_ARRAY_ITEM: Final = re.compile(rf'{_STRING.pattern}|[^,{{}}"]+')


def parse(text: str) -> Element:
    return markup.parse(BytesIO(text.encode()))


def update(root: Element, wanted: Chart, theme: dict[str, str]) -> None:
    """Make a `chartSpace` element show a chart. `root` has to declare the prefix "a" for DrawingML."""
    chart = markup.child(root, "chart")
    plot = _child(chart, "plotArea")
    elements = _arrange(chart, plot, wanted.series)
    for (element, group), series in zip(elements, wanted.series, strict=True):
        _update_series(element, charts.read_series(element, group, theme), series, wanted)
        _update_labels(element, group, series.labels)
    first, second = charts.axis_pairs(plot)
    if first[0] is not None:
        _set_axis_type(first[0], wanted)
    elements_of_axes = (*first, second[1])
    axes = (wanted.category_axis, wanted.value_axis, wanted.second_axis)
    for axis_element, axis in zip(elements_of_axes, axes, strict=True):
        if axis_element is not None:
            _update_axis(axis_element, axis)
    current = Chart(wanted.anchor)
    charts.fill(current, root, theme)
    if current.title != wanted.title:
        _set_title(chart, wanted.title)
        _set(chart, "autoTitleDeleted", not wanted.title)
    if current.legend != wanted.legend:
        _set_legend(chart, wanted.legend)
    if current.blanks != wanted.blanks and wanted.blanks in ("gap", "zero", "span"):
        _set(chart, "dispBlanksAs", wanted.blanks)
    if current.includes_hidden != wanted.includes_hidden:
        _set(chart, "plotVisOnly", not wanted.includes_hidden)


def _child(parent: Element, tag: str) -> Element:
    kind = "axis" if parent.tag.endswith("Ax") else parent.tag
    return markup.child(parent, tag, _ORDERS[kind].split())


def _set(parent: Element, tag: str, value: str | float) -> None:
    _child(parent, tag).set("val", str(int(value) if isinstance(value, bool) else value))


def _replace(parent: Element, tag: str, elements: Iterable[Element]) -> None:
    """Replace all children that have a tag."""
    first = _child(parent, tag)
    at = list(parent).index(first)
    markup.remove(parent, tag)
    parent[at:at] = list(elements)


def _group_key(series: Series) -> tuple[str, str, bool]:
    return series.kind, series.stacking, series.is_secondary


def _arrange(chart: Element, plot: Element, wanted: list[Series]) -> list[tuple[Element, Element]]:
    """Give a plot one element for each series, in a group of the right kind. Return these pairs."""
    found = charts.series_elements(plot)
    taken = {integer(x.get("val")) for x in plot.iterfind(".//ser/*") if x.tag in ("idx", "order")}
    first_free = max(taken, default=-1) + 1
    old_keys = [_group_key(each) for each in charts.read_plot(plot, {})]
    keys = list(map(_group_key, wanted))
    elements = [element for element, _ in found[: len(wanted)]]
    for number in range(first_free, first_free + len(wanted) - len(found)):
        elements.append(parse(f'<ser><idx val="{number}"/><order val="{number}"/></ser>'))
        elements[-1].set(_NEW, "")
    continued = old_keys + old_keys[-1:] * len(keys)
    if keys != continued[: len(keys)] or set(keys) != set(old_keys):
        markup.remove(chart, "view3D", "floor", "sideWall", "backWall")
        _regroup(plot, elements, wanted)
        return charts.series_elements(plot)
    for element, group in found[len(wanted) :]:
        group.remove(element)
        if group.find("ser") is None:
            plot.remove(group)
    last_group = found[-1][1]
    for element in elements[len(found) :]:
        last_group.insert(list(last_group).index(last_group.findall("ser")[-1]) + 1, element)
    return charts.series_elements(plot)


def _regroup(plot: Element, elements: list[Element], wanted: list[Series]) -> None:
    """Move the series into new groups. The first pair of axes stays, if the new kind has axes."""
    kind = wanted[0].kind
    old_axes, _ = charts.axis_pairs(plot)
    was_scatter = plot.find("scatterChart") is not None
    groups = []
    pairs = zip(elements, wanted, strict=True)
    for _, members in groupby(pairs, key=lambda pair: _group_key(pair[1])):
        own = list(members)
        group = _new_group(own[0][1])
        at = list(group).index(markup.child(group, "varyColors")) + 1
        group[at:at] = [_converted(element, series) for element, series in own]
        groups.append(group)
    for order, element in enumerate(elements):
        _set(element, "order", order)
    axes: list[Element] = []
    if kind not in ("pie", "doughnut"):
        axes = [_placed_axis(old, at, kind) for at, old in enumerate(old_axes)]
        if any(each.is_secondary for each in wanted):
            axes += [_placed_axis(None, at, kind) for at in (2, 3)]
        if was_scatter and kind != "scatter":
            markup.remove(axes[0], "majorGridlines", "minorGridlines")
    rest = [each for each in plot if not each.tag.endswith(("Chart", "Ax"))]
    plot[:] = [
        *(each for each in rest if each.tag == "layout"),
        *groups,
        *axes,
        *(each for each in rest if each.tag != "layout"),
    ]
    if kind in ("pie", "doughnut", "scatter"):
        markup.remove(plot, "dTable")


def _new_group(series: Series) -> Element:
    """Return an empty group for the series of a kind. Its axes have the ids of `_placed_axis`."""
    kind = series.kind
    ids = (3, 4) if series.is_secondary else (1, 2)
    axes = "".join(f'<axId val="{each}"/>' for each in ids)
    plain = '<varyColors val="0"/>'
    if kind in ("column", "bar"):
        return parse(
            f'<barChart><barDir val="{"col" if kind == "column" else "bar"}"/>'
            f'<grouping val="{_GROUPINGS.get(series.stacking, "clustered")}"/>{plain}'
            f'<gapWidth val="80"/><overlap val="{100 if series.stacking else 0}"/>{axes}</barChart>'
        )
    grouping = f'<grouping val="{_GROUPINGS.get(series.stacking, "standard")}"/>'
    varied = '<varyColors val="1"/><firstSliceAng val="0"/>'
    content = {
        "line": f'{grouping}{plain}<marker val="1"/>{axes}',
        "area": f"{grouping}{plain}{axes}",
        "scatter": f'<scatterStyle val="lineMarker"/>{plain}{axes}',
        "pie": varied,
        "doughnut": f'{varied}<holeSize val="50"/>',
    }[kind]
    return parse(f"<{kind}Chart>{content}</{kind}Chart>")


def _converted(element: Element, series: Series) -> Element:
    """Remove from a series what its new kind cannot have, for which Excel would refuse the file."""
    kind = series.kind
    element.set(_NEW, "")
    markup.remove(element, *(tag for tag, kinds in _KINDS_WITH.items() if kind not in kinds))
    for labels in (*element.iter("dLbls"), *element.iter("dLbl")):
        markup.remove(labels, "dLblPos", "showLeaderLines", "leaderLines")
    if kind != "scatter":
        element[:] = [each for each in element if attribute(each, "errDir", "val") != "x"]
    for bars in element.findall("errBars"):
        markup.remove(bars, "errDir")
        if kind not in ("column", "bar"):
            bars.insert(0, Element("errDir", val="y"))
    tags = {"cat": "xVal", "val": "yVal"} if kind == "scatter" else {"xVal": "cat", "yVal": "val"}
    for each in element:
        each.tag = tags.get(each.tag, each.tag)
    return element


def _placed_axis(old: Element | None, index: int, kind: str) -> Element:
    """Return the axis of the categories (0), the values (1), or one of the second pair (2 and 3)."""
    is_of_values = index % 2 == 1
    axis = old
    if axis is None:
        tag = "valAx" if is_of_values or kind == "scatter" else "catAx"
        has_grid = index < 2 and tag == "valAx"
        axis = parse(
            f'<{tag}><scaling><orientation val="minMax"/></scaling><delete val="{int(index == 2)}"/>'
            f'{_GRID_LINES if has_grid else ""}<numFmt formatCode="General" sourceLinked="1"/>'
            '<majorTickMark val="out"/><minorTickMark val="none"/>'
            f'<tickLblPos val="{"low" if index < 2 else "nextTo"}"/>'
            f'<crosses val="{"max" if index == 3 else "autoZero"}"/></{tag}>'
        )
    _set(axis, "axId", index + 1)
    _set(axis, "crossAx", index if is_of_values else index + 2)
    _set(axis, "axPos", ("lblt" if kind == "bar" else "blbr")[index])
    if axis.tag == "valAx":
        _set(axis, "crossBetween", "midCat" if kind == "scatter" else "between")
    return axis


def _set_axis_type(axis: Element, chart: Chart) -> None:
    """Make the first axis one of categories, dates or numbers."""
    tag = "dateAx" if chart.category_axis.has_dates else "catAx"
    if chart.series[0].kind == "scatter":
        tag = "valAx"
    if axis.tag != tag:
        axis.tag = tag
        shared = _ORDERS["axis"].split()[:-1]
        axis[:] = [each for each in axis if each.tag in shared]
        if tag == "valAx":
            _set(axis, "crossBetween", "midCat")


def _update_axis(element: Element, wanted: ChartAxis) -> None:
    current = charts.read_axis(element)
    if current.title != wanted.title:
        _set_title(element, wanted.title)
    if current.is_hidden != wanted.is_hidden:
        _set(element, "delete", wanted.is_hidden)
    if current.format != wanted.format:
        _child(element, "numFmt").attrib |= {
            "formatCode": markup.encode_text(wanted.format or "General"),
            "sourceLinked": str(int(not wanted.format)),
        }
    settings: list[tuple[str, bool, str | float | None]] = [
        ("logBase", current.is_logarithmic != wanted.is_logarithmic, wanted.is_logarithmic and 10),
        ("orientation", current.is_reversed != wanted.is_reversed, wanted.is_reversed and "maxMin"),
        ("max", current.maximum != wanted.maximum, wanted.maximum),
        ("min", current.minimum != wanted.minimum, wanted.minimum),
    ]
    for tag, differs, value in settings:
        if differs:
            scaling = _child(element, "scaling")
            markup.remove(scaling, tag)
            if value is not None and value is not False:
                _set(scaling, tag, value)


def _set_title(parent: Element, formula: str) -> None:
    """Replace the title of a chart or an axis. It keeps its position, and the font of its beginning."""
    if not formula:
        markup.remove(parent, "title")
        return
    title = _child(parent, "title")
    if not len(title):
        _set(title, "overlay", value=False)
    source = _child(title, "tx")
    if not _STRING.fullmatch(formula):
        source[:] = [_reference("str", formula)]
        return
    rich = source.find("rich")
    run = None if rich is None else rich.find("p/r")
    if rich is None or run is None:
        is_upright = attribute(parent, "axPos", "val") in ("l", "r")
        rotation = ' rot="-5400000" vert="horz"' if is_upright else ""
        font = 'sz="1400" b="1"' if parent.tag == "chart" else 'sz="1000" b="0"'
        rich = parse(f"<rich><a:bodyPr{rotation}/><a:p><a:r><a:rPr {font}/></a:r></a:p></rich>")
        run = rich[1][0]
        source[:] = [rich]
        markup.remove(title, "txPr")  # Excel refuses a title with both.
    paragraph = next(each for each in rich if run in list(each))
    rich[:] = [each for each in rich if each.tag != "p" or each is paragraph]
    paragraph[:] = [x for x in paragraph if x is run or x.tag in ("pPr", "endParaRPr")]
    markup.child(run, "t", ("rPr", "t")).text = _unquoted(formula)


def _set_legend(chart: Element, position: str) -> None:
    if not position:
        markup.remove(chart, "legend")
        return
    legend = _child(chart, "legend")
    markup.remove(legend, "layout")  # It would keep the legend where it was dragged.
    _set(legend, "legendPos", _LEGEND_POSITIONS[position])
    _set(legend, "overlay", value=False)


def _update_series(element: Element, current: Series, wanted: Series, chart: Chart) -> None:
    is_scatter = wanted.kind == "scatter"
    if current.name != wanted.name:
        _replace(element, "tx", [_name(wanted.name)] if wanted.name else [])
    if current.values != wanted.values:
        _set_data(element, "yVal" if is_scatter else "val", "num", wanted.values)
    category_tag = "xVal" if is_scatter else "cat"
    is_numeric = is_scatter or chart.category_axis.has_dates
    has_texts = element.find(f"{category_tag}/strRef") is not None
    if current.categories != wanted.categories or (is_numeric and has_texts and _is_new(element)):
        _set_data(element, category_tag, "num" if is_numeric else "str", wanted.categories)
    looks = [(x.color.lower(), x.has_line, x.has_markers) for x in (current, wanted)]
    if looks[0] != looks[1]:
        _set_look(element, wanted)
    if current.point_colors != wanted.point_colors:
        _replace(element, "dPt", (_point(*each) for each in wanted.point_colors))
    if (current.trend, current.shows_equation) != (wanted.trend, wanted.shows_equation):
        _set_trend(element, wanted)
    # Without these, Excel would draw negative columns in white, and lines as curves.
    if _is_new(element) and wanted.kind in _KINDS_WITH["invertIfNegative"]:
        _set(element, "invertIfNegative", value=False)
    is_line = wanted.kind in _KINDS_WITH["smooth"]
    if is_line and (_is_new(element) or current.is_smooth != wanted.is_smooth):
        _set(element, "smooth", wanted.is_smooth)
    element.attrib.pop(_NEW, None)


def _update_labels(element: Element, group: Element, labels: Sequence[str]) -> None:
    if set(charts.read_series(element, group, {}).labels) == set(labels):
        return
    markup.remove(element, "dLbls")
    if labels or group.find("dLbls") is not None:
        flags = (f'<{tag} val="{int(name in labels)}"/>' for tag, name in _LABEL_FLAGS.items())
        _replace(element, "dLbls", [parse(f"<dLbls>{''.join(flags)}</dLbls>")])


def _is_new(element: Element) -> bool:
    return _NEW in element.attrib


def _fill(color: str) -> str:
    if color == "none":
        return "<a:noFill/>"
    return color and f'<a:solidFill><a:srgbClr val="{color[1:].upper()}"/></a:solidFill>'


def _point(index: int, color: str) -> Element:
    return parse(f'<dPt><idx val="{index}"/><spPr>{_fill(color)}</spPr></dPt>')


def _set_look(element: Element, series: Series) -> None:
    fill = _fill(series.color)
    if series.kind not in _KINDS_WITH["marker"]:
        _replace(element, "spPr", [parse(f"<spPr>{fill}</spPr>")] if fill else [])
        return
    line = fill if series.has_line else _fill("none")
    _replace(element, "spPr", [parse(f'<spPr><a:ln w="22225">{line}</a:ln></spPr>')])
    marker = '<symbol val="none"/>'
    if series.has_markers:
        marker = f'<symbol val="circle"/><size val="5"/><spPr>{fill}<a:ln>{fill}</a:ln></spPr>'
    _replace(element, "marker", [parse(f"<marker>{marker}</marker>")])


def _set_trend(element: Element, series: Series) -> None:
    if not series.trend or series.kind not in _KINDS_WITH["trendline"]:
        markup.remove(element, "trendline")
    elif series.trend != "other":
        line = _child(element, "trendline")
        if not len(line):
            dashed = f'<a:ln w="19050">{_fill(series.color)}<a:prstDash val="dash"/></a:ln>'
            line.append(parse(f"<spPr>{dashed}</spPr>"))
        markup.remove(line, "order", "period", "forward", "backward", "intercept")
        if attribute(line, "trendlineType", "val") != series.trend or not series.shows_equation:
            markup.remove(line, "trendlineLbl")  # It can have the old equation as text.
        _set(line, "trendlineType", series.trend)
        _set(line, "dispRSqr", series.shows_equation)
        _set(line, "dispEq", series.shows_equation)


def _unquoted(formula: str) -> str:
    return markup.encode_text(formula[1:-1].replace('""', '"'))


def _name(formula: str) -> Element:
    name = Element("tx")
    if _STRING.fullmatch(formula):
        SubElement(name, "v").text = _unquoted(formula)
    else:
        name.append(_reference("str", formula))
    return name


def _reference(kind: str, formula: str) -> Element:
    """Return a reference to texts ("str") or numbers ("num"). `leftovers.charts` fills its cache."""
    if not formulas.is_well_formed(formulas.tokenize(formula)):
        formula = "#REF!"
    if kind == "str" and any(min(size_of(area)) > 1 for _, area in ranges_in(formula)):
        reference = parse("<multiLvlStrRef><f/></multiLvlStrRef>")
    else:
        code = "<formatCode>General</formatCode>" if kind == "num" else ""
        cache = f'<{kind}Cache>{code}<ptCount val="0"/></{kind}Cache>'
        reference = parse(f"<{kind}Ref><f/>{cache}</{kind}Ref>")
    reference[0].text = markup.encode_text(formula)
    return reference


def _set_data(element: Element, tag: str, kind: str, formula: str) -> None:
    if not formula:
        markup.remove(element, tag)
    elif not formula.startswith("{"):
        _child(element, tag)[:] = [_reference(kind, formula)]
    else:
        items = _ARRAY_ITEM.findall(formula)
        has_texts = '"' in formula and tag in ("cat", "xVal")
        literal = Element("strLit" if has_texts else "numLit")
        SubElement(literal, "ptCount", val=str(len(items)))
        for index, item in enumerate(items):
            if item != "#N/A":
                text = _unquoted(item) if item.startswith('"') else markup.encode_text(item)
                SubElement(SubElement(literal, "pt", idx=str(index)), "v").text = text
        _child(element, tag)[:] = [literal]
