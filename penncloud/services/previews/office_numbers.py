"""Formats the values of cells with numfmt, the editor's library. This runs only in `render_child`.

The library is loaded at the import, so that the children of one fork server share that work. It gets the
separators and names from CLDR, because its own tables lack many regions.
"""

from __future__ import annotations

import json
import math
import re
from decimal import Decimal
from typing import Any, Final

import quickjs
from babel.numbers import get_decimal_symbol, get_group_symbol

from penncloud.platform.cache import memoized
from penncloud.services.previews import javascript
from penncloud.services.previews.office_format_codes import (
    region_data,
    region_of_names,
    regional_code,
)

_CONTEXT: Final = javascript.load(javascript.read_program("js/sheets/engine/viewer.js"))
_add_locale: Final = _CONTEXT.get("addLocale")
_cell_formatter: Final = _CONTEXT.get("cellFormatter")
# Colours, regions, fills and margins do not change the text.
_PLAIN_CODE: Final = re.compile(
    r"(\[(black|blue|cyan|green|magenta|red|white|yellow|color ?\d+|\$-(?!f[48]00)[0-9a-f]+)\]|[*_].|\s)*+"
    r"(general|@)?\s*",
    re.IGNORECASE,
)
# Only an empty section and optional digits are meant to show nothing.
_MAY_HIDE: Final = re.compile("[;#?]")
_SPACES: Final = re.compile("  +")


@memoized(10_000)  # Columns repeat their dates and prices, and the library is slow.
def format_number(value: str, code: str, region: str = "", *, is_from_1904: bool = False) -> str:
    """Return the text of a cell with a number. A value that does not fit its format is shown without it."""
    try:
        number = float(value)
    except ValueError:
        return value
    if not math.isfinite(number):
        return value
    text = _formatted(number, code, region, is_from_1904)
    if text is None or not (text or _MAY_HIDE.search(code)):
        return _plain(number, region)
    return _SPACES.sub(" ", text)  # The library aligns digits with spaces.


def format_text(text: str, code: str) -> str:
    """Return the text of a cell that has no number."""
    has_section = "@" in code or code.count(";") >= 3
    formatted = _formatted(text, code, "", False) if has_section else None
    return text if formatted is None else formatted


def _formatted(value: float | str, code: str, region: str, is_from_1904: bool) -> str | None:
    """Return a value in its format, or None if it has none that fits."""
    if _is_plain(code):
        return None
    try:
        text: str | None = _formatter(code, region, is_from_1904)(value)
    except quickjs.JSException:
        return None
    return text and text.strip()


@memoized(1000)
def _is_plain(code: str) -> bool:
    return _PLAIN_CODE.fullmatch(code) is not None


def _plain(number: float, region: str) -> str:
    """Return a number with Excel's 15 digits. The library's `General` has 11, too few for a bar code."""
    rounded = Decimal(f"{number + 0.0:.15g}")
    text = f"{rounded:f}" if -10 < rounded.adjusted() < 15 else f"{rounded:E}"
    return text.replace(".", _separators(region)["decimal"])


@memoized(100)
def _separators(region: str) -> dict[str, str]:
    data = region_data(region)
    return {"decimal": get_decimal_symbol(data), "group": get_group_symbol(data)}


@memoized(1000)
def _formatter(code: str, region: str, is_from_1904: bool) -> Any:
    """Return the script's function that shows values in a format."""
    regional = regional_code(code, region)
    has_day = re.search(r"\bdd?\b", regional, re.IGNORECASE) is not None
    locale = _locale(region, region_of_names(code, region), has_day, "上午/下午" in code)
    return _cell_formatter(regional, locale, is_from_1904)


@memoized(100)
def _locale(region: str, names_region: str, has_day: bool, has_chinese_clock: bool) -> str:
    """Define a locale in the library, and return its name."""
    names = region_data(names_region)
    # Slavic languages decline the month after a day.
    months = names.months["format" if has_day else "stand-alone"]["wide"]
    short_months = names.months["stand-alone"]["abbreviated"]
    days = names.days["format"]
    from_sunday = (6, 0, 1, 2, 3, 4, 5)
    settings = {
        **_separators(region),
        "mmmm": [months[each] for each in range(1, 13)],
        "mmm": [short_months[each] for each in range(1, 13)],
        "dddd": [days["wide"][each] for each in from_sunday],
        "ddd": [days["abbreviated"][each] for each in from_sunday],
        "ampm": ["上午", "下午"] if has_chinese_clock else ["AM", "PM"],
    }
    return str(_add_locale(json.dumps(settings)))
