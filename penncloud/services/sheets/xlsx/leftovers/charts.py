"""Updates the copies of cells in charts and in linked text boxes (ECMA-376 part 1, 21.2.2.120)."""

from __future__ import annotations

import re
from typing import Final
from xml.etree.ElementTree import Element, SubElement

from penncloud.services.sheets.model import Value
from penncloud.services.sheets.references import quote_sheet, size_of
from penncloud.services.sheets.xlsx import markup
from penncloud.services.sheets.xlsx.leftovers.sources import Source, Sources
from penncloud.services.sheets.xlsx.package import Package

_CACHES: Final = ("numCache", "strCache", "dlblRangeCache", "dlblFieldTableCache")
# Programs rebuild these from the cells. `lvl` is the cache of the chart types of Excel 2016.
_OTHER_CACHES: Final = ("multiLvlStrCache", "lvl", "v")
_OTHER_WORKBOOK: Final = re.compile(r"\[[1-9]\d*\]")
_LABEL_FIELDS: Final = ("CELLRANGE", "CELLREF", "CATEGORYNAME", "SERIESNAME", "VALUE")


def refresh_caches(package: Package, sources: Sources) -> None:
    for part, kind in package.reachable().items():
        if kind in ("chart", "chartEx"):
            _refresh_chart(package.tree(part), sources)
        elif kind == "chartUserShapes":
            _refresh_boxes(package.tree(part), "", sources)
    for sheet in sources.sheets:
        for part in package.related(sheet.part, "drawing"):
            _refresh_boxes(package.tree(part), f"{quote_sheet(sheet.name)}!", sources)


def _refresh_chart(root: Element, sources: Sources) -> None:
    for reference in root.findall(".//f/.."):
        formula = markup.decode_text(reference.findtext("f", ""))
        if not formula or _OTHER_WORKBOOK.search(formula):
            continue
        markup.remove(reference, *_OTHER_CACHES)
        source = sources.find(formula)
        for cache in [each for each in reference if each.tag in _CACHES]:
            if source and min(size_of(source.area)) == 1:
                _fill(cache, source)
            else:
                reference.remove(cache)
    # A label that shows a cell has its text once more. Excel writes such placeholders too.
    for field in root.iter("fld"):
        if (kind := field.get("type")) in _LABEL_FIELDS:
            for text in field.iterfind("t"):
                text.text = f"[{kind}]"


def _fill(cache: Element, source: Source) -> None:
    top, left, _, _ = source.area
    values = {
        row - top + column - left: _text_of(cell.value)
        for row, column, cell in source.sheet.within(source.area)
        if cell.value is not None and not (cache.tag == "numCache" and isinstance(cell.value, str))
    }
    old = {markup.integer(each.get("idx")): each for each in cache.iterfind("pt")}
    count = cache.find("ptCount")
    if count is None:
        markup.remove(cache, "pt")
        return
    count.set("val", str(max(size_of(source.area))))
    points = []
    for index, text in sorted(values.items()):
        # `count` has the namespace prefix that a new point needs.
        point = (
            old[index] if index in old else Element("pt", markup.prefix_of(count), idx=str(index))
        )
        value = point.find("v")
        (SubElement(point, "v") if value is None else value).text = text
        points.append(point)
    markup.remove(cache, "pt")
    at = list(cache).index(count) + 1
    cache[at:at] = points


def _refresh_boxes(root: Element, own_sheet: str, sources: Sources) -> None:
    for shape in root.iter("sp"):
        link = shape.get("textlink", "").removeprefix("=")
        if not link or _OTHER_WORKBOOK.search(link):
            continue
        source = sources.find(link) or sources.find(own_sheet + link)
        cell = source.sheet.get(*source.area[:2]) if source else None
        for text in shape.iterfind(".//fld/t"):
            text.text = _text_of(cell.value if cell else None)


def _text_of(value: Value) -> str:
    if isinstance(value, bool):
        return str(int(value))
    return "" if value is None else markup.encode_text(str(value))
