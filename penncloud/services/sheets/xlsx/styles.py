"""Reads and edits cell styles (ECMA-376 part 1, 18.8). An edit copies a style with all its details."""

from __future__ import annotations

import colorsys
import re
from copy import deepcopy
from typing import Any, Final
from xml.etree.ElementTree import Element, SubElement

from penncloud.services.previews.office_format_codes import built_in_code
from penncloud.services.sheets.model import SHORT_DATE, SHORT_DATE_TIME, Style
from penncloud.services.sheets.xlsx import markup
from penncloud.services.sheets.xlsx.markup import attribute, child, integer, is_true, number
from penncloud.services.sheets.xlsx.package import Package

_MAX_STYLES: Final = 64_000  # Excel refuses more.
_FIRST_OWN_FORMAT: Final = 164
_DEFAULTS: Final = (
    '<fonts count="1"><font><sz val="11"/><name val="Calibri"/><family val="2"/></font></fonts>'
    '<fills count="2"><fill><patternFill patternType="none"/></fill>'
    '<fill><patternFill patternType="gray125"/></fill></fills>'
    '<borders count="1"><border><left/><right/><top/><bottom/><diagonal/></border></borders>'
    '<cellStyleXfs count="1"><xf numFmtId="0" fontId="0" fillId="0" borderId="0"/></cellStyleXfs>'
    '<cellXfs count="1"><xf numFmtId="0" fontId="0" fillId="0" borderId="0" xfId="0"/></cellXfs>'
    '<cellStyles count="1"><cellStyle name="Normal" xfId="0" builtinId="0"/></cellStyles>'
)
_LISTS: Final = (
    "numFmts",
    "fonts",
    "fills",
    "borders",
    "cellStyleXfs",
    "cellXfs",
    "cellStyles",
    "dxfs",
)
_FONT: Final = (
    *("b", "i", "strike", "condense", "extend", "outline", "shadow", "u"),
    *("vertAlign", "sz", "color", "name"),
)
_SWITCHES: Final = {"bold": "b", "italic": "i", "strike": "strike", "underline": "u"}
_SIDES: Final = ("left", "right", "top", "bottom")
_ALIGNMENTS: Final = {"centerContinuous": "center", "distributed": "justify"} | {
    each: each for each in ("left", "center", "right", "justify")
}
_THEME: Final = (
    "lt1",
    "dk1",
    "lt2",
    "dk2",
    *(f"accent{each}" for each in range(1, 7)),
    "hlink",
    "folHlink",
)
# 18.8.27
_PALETTE: Final = """
    000000 ffffff ff0000 00ff00 0000ff ffff00 ff00ff 00ffff 000000 ffffff ff0000 00ff00 0000ff ffff00 ff00ff
    00ffff 800000 008000 000080 808000 800080 008080 c0c0c0 808080 9999ff 993366 ffffcc ccffff 660066 ff8080
    0066cc ccccff 000080 ff00ff ffff00 00ffff 800080 800000 008080 0000ff 00ccff ccffff ccffcc ffff99 99ccff
    ff99cc cc99ff ffcc99 3366ff 33cccc 99cc00 ffcc00 ff9900 ff6600 666699 969696 003366 339966 003300 333300
    993300 993366 333399 333333
"""
_FORMATS: Final = {each: built_in_code(each) for each in (*range(5), 9, 10, 11)} | {
    14: SHORT_DATE,
    22: SHORT_DATE_TIME,
    49: "@",
}


class Styles:
    def __init__(self, package: Package, workbook_part: str) -> None:
        self._root = package.tree(
            package.require(workbook_part, "styles", "styles", "styleSheet", _DEFAULTS)
        )
        self._formats = _FORMATS | {
            integer(each.get("numFmtId")): markup.decode_text(each.get("formatCode", ""))
            for each in self._root.iterfind("numFmts/numFmt")
        }
        palette = [
            each.get("rgb", "") for each in self._root.iterfind("colors/indexedColors/rgbColor")
        ]
        self._colors = {"indexed": dict(enumerate(palette or _PALETTE.split())), "theme": {}}
        for part in package.related(workbook_part, "theme"):
            for index, name in enumerate(_THEME):
                for color in package.tree(part).iterfind(f"themeElements/clrScheme/{name}/*"):
                    self._colors["theme"][index] = color.get("lastClr", "") or color.get("val", "")
        self._patched: dict[tuple[int, Style], int] = {}
        self._indexes: dict[str, dict[str, int]] = {}

    def __len__(self) -> int:
        return len(self._root.findall("cellXfs/*")) or 1

    def read(self, index: int) -> Style:
        style = self._item("cellXfs", "xf", index)
        font, fill, border = (self._piece(style, tag) for tag in ("font", "fill", "border"))
        format_id = integer(style.get("numFmtId"))
        code = self._formats.get(format_id) or built_in_code(format_id)
        vertical = attribute(style, "alignment", "vertical")
        found: dict[str, Any] = {
            "format": code.lower() != "general" and code[:255],
            "font": attribute(font, "name", "val")[:31],
            "size": number(attribute(font, "sz", "val")),
            "color": self.color(font.find("color")),
            "fill": self.color(fill.find("patternFill[@patternType='solid']/fgColor"))
            or self.color(fill.find("gradientFill/stop/color")),
            "align": _ALIGNMENTS.get(attribute(style, "alignment", "horizontal")),
            "valign": vertical in ("top", "center") and vertical,
            "wrap": is_true(attribute(style, "alignment", "wrapText")),
            "unlocked": not is_true(attribute(style, "protection", "locked", "1")),
        }
        for name, tag in _SWITCHES.items():
            found[name] = any(
                each.get("val") not in ("0", "false", "none") for each in font.findall(tag)
            )
        found |= self._borders(border)
        return Style(**{name: value for name, value in found.items() if value})

    def _borders(self, border: Element) -> dict[str, str]:
        return {
            side: f"{line} {self.color(border.find(f'{side}/color')) or '#000000'}"
            for side in _SIDES
            if (line := attribute(border, side, "style")) not in ("", "none")
        }

    def read_differential(self, rule: Element) -> dict[str, Any]:
        """Return the fields of the `Style` that a conditional format lays over a cell's (18.8.14)."""
        style = rule.find("dxf")
        if style is None:
            style = self._item("dxfs", "dxf", integer(rule.get("dxfId"), -1))
        is_filled = attribute(style, "fill/patternFill", "patternType") != "none"
        # Unlike that of a cell, its fill is the background of the pattern.
        paths = ("patternFill/bgColor", "patternFill/fgColor", "gradientFill/stop/color")
        fills = (self.color(style.find(f"fill/{path}")) for path in paths if is_filled)
        texts = {
            "format": markup.decode_text(attribute(style, "numFmt", "formatCode")),
            "color": self.color(style.find("font/color")),
            "fill": next(filter(None, fills), ""),
        }
        found: dict[str, Any] = {name: text for name, text in texts.items() if text}
        for name, tag in _SWITCHES.items():
            for each in style.iterfind(f"font/{tag}"):
                found[name] = each.get("val") not in ("0", "false", "none")
        for border in style.iterfind("border"):
            found |= self._borders(border)
        return found

    def add_differential(self, style: Style) -> int:
        """Return the `dxfId` for the style of a conditional format."""
        font, fill, border = Element("font"), Element("fill"), Element("border")
        for name, tag in _SWITCHES.items():
            if getattr(style, name) is False:
                child(font, tag, _FONT).set("val", "none" if tag == "u" else "0")
            elif getattr(style, name):
                child(font, tag, _FONT)
        if style.color:
            child(font, "color", _FONT).set("rgb", argb(style.color))
        if style.fill:
            SubElement(SubElement(fill, "patternFill"), "bgColor", rgb=argb(style.fill))
        _patch_border(border, style)
        element = Element("dxf")
        element.extend([each for each in (font, fill, border) if len(each)])
        if style.format:
            number_format = child(element, "numFmt", ("font", "numFmt"))
            number_format.set("numFmtId", str(self._format_id(style.format)))
            number_format.set("formatCode", markup.encode_text(style.format))
        return self._add("dxfs", element)

    def _item(self, items: str, tag: str, index: int) -> Element:
        found = self._root.find(items)
        if found is None or not 0 <= index < len(found):
            return Element(tag)
        # Some programs wrap items in mc:AlternateContent.
        return [Element(tag), *found[index].iter(tag)][-1]

    def _piece(self, style: Element, tag: str) -> Element:
        return self._item(f"{tag}s", tag, integer(style.get(f"{tag}Id")))

    def table_color(self, style_name: str) -> str:
        """Return the main colour of a built-in style of tables. They repeat grey and the six accents."""
        match = re.fullmatch(r"TableStyle(?:Light|Medium|Dark)(\d\d?)", style_name)
        accent = (int(match[1]) - 1) % 7 if match else 0
        if not accent:
            return ""
        return self.color(Element("color", theme=str(_THEME.index(f"accent{accent}"))))

    def color(self, color: Element | None) -> str:
        if color is None:
            return ""
        listed = (colors.get(integer(color.get(name), -1)) for name, colors in self._colors.items())
        code = (color.get("rgb") or next(filter(None, listed), ""))[-6:].lower()
        if not re.fullmatch("[0-9a-f]{6}", code):
            return ""
        if 0 < abs(tint := number(color.get("tint"))) <= 1:  # 18.8.19
            hue, light, saturation = colorsys.rgb_to_hls(*(x / 255 for x in bytes.fromhex(code)))
            light = light * (1 - abs(tint)) + max(tint, 0)
            code = bytes(round(x * 255) for x in colorsys.hls_to_rgb(hue, light, saturation)).hex()
        return f"#{code}"

    def patch(self, index: int, patch: Style) -> int:
        """Apply a patch to a style, and return the index of the resulting style."""
        if (index, patch) not in self._patched:
            is_full = len(child(self._root, "cellXfs", _LISTS)) >= _MAX_STYLES
            self._patched[index, patch] = (
                index if is_full else self._add("cellXfs", self._copy(index, patch))
            )
        return self._patched[index, patch]

    def _copy(self, index: int, patch: Style) -> Element:
        style = deepcopy(self._item("cellXfs", "xf", index))
        for tag, change in (
            ("font", self._patch_font),
            ("fill", _patch_fill),
            ("border", _patch_border),
        ):
            piece = deepcopy(self._piece(style, tag))
            change(piece, patch)
            if markup.serialize(piece) != markup.serialize(self._piece(style, tag)):
                style.attrib |= {
                    f"{tag}Id": str(self._add(f"{tag}s", piece)),
                    f"apply{tag.title()}": "1",
                }
        if patch.format is not None:
            style.attrib |= {
                "numFmtId": str(self._format_id(patch.format or "General")),
                "applyNumberFormat": "1",
            }
        wrap = None if patch.wrap is None else "1" * patch.wrap
        for name, value in (
            ("horizontal", patch.align),
            ("vertical", patch.valign),
            ("wrapText", wrap),
        ):
            if value is not None:
                style.set("applyAlignment", "1")
                alignment = child(style, "alignment")
                alignment.attrib = {
                    key: x for key, x in (alignment.attrib | {name: value}).items() if x
                }
        if patch.unlocked is not None:
            style.set("applyProtection", "1")
            protection = child(style, "protection", ("alignment", "protection"))
            protection.set("locked", "0" if patch.unlocked else "1")
        return style

    def _patch_font(self, font: Element, patch: Style) -> None:
        usual = self._item("fonts", "font", 0)
        for name, tag in _SWITCHES.items():
            if (is_on := getattr(patch, name)) is not None:
                markup.remove(font, tag)
                if is_on:
                    child(font, tag, _FONT)
        if patch.size is not None:
            size = f"{max(patch.size, 1):g}" if patch.size else attribute(usual, "sz", "val", "11")
            child(font, "sz", _FONT).set("val", size)
        if patch.font is not None:
            markup.remove(font, "scheme", "family", "charset")  # A scheme overrides the name.
            name = markup.encode_text(patch.font) or attribute(usual, "name", "val", "Calibri")
            child(font, "name", _FONT).set("val", name)
        if patch.color is not None:
            markup.remove(font, "color")
            if patch.color:
                child(font, "color", _FONT).set("rgb", argb(patch.color))

    def _format_id(self, code: str) -> int:
        found = next((each for each, known in self._formats.items() if known == code), None)
        if found is None:
            # Conditional formats take their ids from the same series.
            taken = (integer(each.get("numFmtId")) for each in self._root.iter("numFmt"))
            found = max(_FIRST_OWN_FORMAT, max(taken, default=0) + 1)
            self._formats[found] = code
            self._add(
                "numFmts",
                Element("numFmt", numFmtId=str(found), formatCode=markup.encode_text(code)),
            )
        return found

    def _add(self, tag: str, item: Element) -> int:
        items = child(self._root, tag, _LISTS)
        if tag not in self._indexes:
            # The first item is the default, and Excel ignores what the second fill says.
            items.extend(
                [Element(item.tag)]
                * ({"numFmts": 0, "dxfs": 0, "fills": 2}.get(tag, 1) - len(items))
            )
            self._indexes[tag] = {
                markup.serialize(x): at for at, x in reversed(list(enumerate(items)))
            }
        index = self._indexes[tag].setdefault(markup.serialize(item), len(items))
        if index == len(items):
            items.append(item)
            items.set("count", str(len(items)))
        return index


def _patch_fill(fill: Element, patch: Style) -> None:
    if patch.fill is not None:
        fill[:] = [Element("patternFill", patternType="solid" if patch.fill else "none")]
        if patch.fill:
            SubElement(fill[0], "fgColor", rgb=argb(patch.fill))


def _patch_border(border: Element, patch: Style) -> None:
    for side in _SIDES:
        if (value := getattr(patch, side)) is not None:
            edge = child(border, side, ("start", "end", *_SIDES))
            edge.clear()
            if value:
                line, color = value.split()
                edge.set("style", line)
                SubElement(edge, "color", rgb=argb(color))


def argb(color: str) -> str:
    return "FF" + color[1:].upper()
