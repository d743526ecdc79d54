"""Adds, changes and removes the charts in a sheet's drawing (ECMA-376 part 1, 20.5)."""

from __future__ import annotations

from typing import Final
from xml.etree.ElementTree import Element

from msgspec.structs import replace

from penncloud.services.sheets.chart_model import MAX_CHARTS, Anchor, Chart, Corner
from penncloud.services.sheets.model import AddChart, ChartOperation, EditChart
from penncloud.services.sheets.xlsx import chart_markup, charts, markup
from penncloud.services.sheets.xlsx.chart_markup import parse
from penncloud.services.sheets.xlsx.charts import EMU_PER_PIXEL, Frame
from penncloud.services.sheets.xlsx.package import Package
from penncloud.services.sheets.xlsx.worksheet import Worksheet

# The fields of `EditChart` that are stored in the chart's own part. The others belong to its frame.
_EDITED_FIELDS: Final = tuple(
    name
    for name in EditChart.__struct_fields__
    if name not in (*ChartOperation.__struct_fields__, "anchor")
)
_CACHE_TAGS: Final = {"pt", "v", "ptCount", "formatCode", "numCache", "strCache"}

# The colours that programs assume for a workbook without a theme.
_THEME_COLORS: Final = {
    "dk1": "000000",
    "lt1": "FFFFFF",
    "dk2": "44546A",
    "lt2": "E7E6E6",
    "accent1": "4472C4",
    "accent2": "ED7D31",
    "accent3": "A5A5A5",
    "accent4": "FFC000",
    "accent5": "5B9BD5",
    "accent6": "70AD47",
    "hlink": "0563C1",
    "folHlink": "954F72",
}


def read(sheet: Worksheet, theme: dict[str, str]) -> list[Chart]:
    """Return the charts of a sheet."""
    found = []
    for frame in charts.frames_of(sheet):
        chart = charts.read_chart(sheet.package, frame, theme)
        chart.has_extras = _has_extras(sheet, frame, chart, theme)
        found.append(chart)
    return found


def _has_extras(sheet: Worksheet, frame: Frame, chart: Chart, theme: dict[str, str]) -> bool:
    """Return whether a chart has kinds of elements that it would lack if it were added again."""
    if not chart.is_writable() or sheet.package.links(frame.link.part):
        return True
    again = parse(f"<chartSpace>{chart_markup.EMPTY}</chartSpace>")
    chart_markup.update(again, chart, theme)
    written = _CACHE_TAGS | {each.tag for each in again.iter()}
    return any(each.tag not in written for each in sheet.package.tree(frame.link.part).iter())


def apply(sheet: Worksheet, workbook_part: str, operation: ChartOperation) -> None:
    theme = charts.read_theme(sheet.package, workbook_part)
    frames = charts.frames_of(sheet)
    frame = next((each for each in frames if each.id == operation.id), None)
    if isinstance(operation, AddChart):
        if frame is None and len(frames) < MAX_CHARTS and operation.chart.is_writable():
            _add(sheet, operation, theme)
            _require_theme(sheet.package, workbook_part)
    elif frame and isinstance(operation, EditChart):
        _edit(sheet, frame, operation, theme)
    elif frame:
        _remove(sheet, frame)


def _add(sheet: Worksheet, operation: AddChart, theme: dict[str, str]) -> None:
    package, chart = sheet.package, operation.chart
    drawing = _require_drawing(sheet)
    link = package.add_drawing(drawing, "chart", chart_markup.EMPTY)
    chart_markup.update(package.tree(link.part), chart, theme)
    namespace = package.drawing_namespace("chart")
    names = {
        "id": str(operation.id),
        "name": f"Chart {len(package.related(drawing, 'chart'))}",
        "descr": markup.encode_text(chart.description),
    }
    anchor = parse(
        f'<oneCellAnchor><graphicFrame macro="" xmlns:a="{package.drawing_namespace("main")}">'
        f"<nvGraphicFramePr><cNvPr{markup.attributes(names)}/><cNvGraphicFramePr/></nvGraphicFramePr>"
        '<xfrm><a:off x="0" y="0"/><a:ext cx="0" cy="0"/></xfrm>'
        f'<a:graphic><a:graphicData uri="{namespace}"><c:chart xmlns:c="{namespace}"'
        f' xmlns:r="{package.link_namespace}" r:id="{link.id}"/></a:graphicData></a:graphic>'
        "</graphicFrame><clientData/></oneCellAnchor>"
    )
    _place(anchor, chart.anchor)
    package.tree(drawing).append(anchor)


def _require_theme(package: Package, workbook_part: str) -> None:
    """Add a plain theme. Without one, LibreOffice leaves out the slices and series with automatic colours."""
    if package.related(workbook_part, "theme"):
        return
    colors = "".join(f'<{name}><srgbClr val="{x}"/></{name}>' for name, x in _THEME_COLORS.items())
    font = '<latin typeface="Calibri"/><ea typeface=""/><cs typeface=""/>'
    fill = '<solidFill><schemeClr val="phClr"/></solidFill>'
    line = f'<ln w="9525">{fill}</ln>'
    effect = "<effectStyle><effectLst/></effectStyle>"
    content = (
        f'<themeElements><clrScheme name="Plain">{colors}</clrScheme><fontScheme name="Plain">'
        f"<majorFont>{font}</majorFont><minorFont>{font}</minorFont></fontScheme>"
        f'<fmtScheme name="Plain"><fillStyleLst>{fill * 3}</fillStyleLst>'
        f"<lnStyleLst>{line * 3}</lnStyleLst><effectStyleLst>{effect * 3}</effectStyleLst>"
        f"<bgFillStyleLst>{fill * 3}</bgFillStyleLst></fmtScheme></themeElements>"
    )
    package.add_drawing(workbook_part, "theme", content)


def _require_drawing(sheet: Worksheet) -> str:
    package, element = sheet.package, sheet.element("drawing")
    for link in package.links(sheet.part):
        if link.kind == "drawing" and link.id == markup.relationship_id(element):
            return link.part
    link = package.add_drawing(sheet.part, "drawing")
    sheet.root.attrib.setdefault("xmlns:r", package.link_namespace)
    element.attrib = {"r:id": link.id}
    return link.part


def _edit(sheet: Worksheet, frame: Frame, edit: EditChart, theme: dict[str, str]) -> None:
    package = sheet.package
    if edit.anchor:
        _place(frame.anchor, edit.anchor)
    changes = {name: x for name in _EDITED_FIELDS if (x := getattr(edit, name)) is not None}
    wanted = replace(charts.read_chart(package, frame, theme), **changes)
    if changes and wanted.is_writable():
        root = package.tree(frame.link.part)
        root.attrib.setdefault("xmlns:a", package.drawing_namespace("main"))
        chart_markup.update(root, wanted, theme)


def _remove(sheet: Worksheet, frame: Frame) -> None:
    """Remove a chart. If it is grouped with shapes or pictures, those stay."""
    package = sheet.package
    root = package.tree(frame.drawing)
    parent, removed = root, next(each for each in root if frame.anchor in each.iter())
    holders = [
        (group, each)
        for group in frame.anchor.iter("grpSp")
        for each in group.findall("graphicFrame")
        if each.find(".//chart") is not None
    ]
    if len(holders) == 1:
        parent, removed = holders[0]
    parent.remove(removed)
    package.unlink(frame.drawing, *(_link_ids(removed) - _link_ids(root)))
    if not len(root):
        markup.remove(sheet.root, "drawing")
        package.unlink(sheet.part, "drawing")


def _link_ids(element: Element) -> set[str]:
    names = (":id", ":embed", ":link")
    return {x for each in element.iter() for name, x in each.items() if name.endswith(names)}


def _marker(tag: str, corner: Corner) -> Element:
    row, column, down, right = corner
    return parse(
        f"<{tag}><col>{column}</col><colOff>{right * EMU_PER_PIXEL}</colOff>"
        f"<row>{row}</row><rowOff>{down * EMU_PER_PIXEL}</rowOff></{tag}>"
    )


def _place(element: Element, anchor: Anchor) -> None:
    height, width = (each * EMU_PER_PIXEL for each in anchor.size)
    size = Element("ext", cx=str(width), cy=str(height))
    markup.remove(element, "from", "to", "pos", "ext")
    element.attrib.pop("editAs", None)
    if anchor.end:
        element.tag = "twoCellAnchor"
        element[:0] = [_marker("from", anchor.start), _marker("to", anchor.end)]
        if anchor.moves != "both":
            element.set("editAs", "oneCell" if anchor.moves == "start" else "absolute")
    elif anchor.moves == "nothing":
        top, left = (str(each * EMU_PER_PIXEL) for each in anchor.start[2:])
        element.tag = "absoluteAnchor"
        element[:0] = [Element("pos", x=left, y=top), size]
    else:
        element.tag = "oneCellAnchor"
        element[:0] = [_marker("from", anchor.start), size]
