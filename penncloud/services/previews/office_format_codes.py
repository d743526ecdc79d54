"""Adapts the format codes of cells, such as `d mmm` (ECMA-376, 1, 18.8.31), to the reader's region.

Files have these codes in American notation. The region, such as `de-CH`, gives the built-in dates and the
separator in dates. Without a region, those dates are in ISO 8601.
"""

from __future__ import annotations

import re
from locale import windows_locale
from typing import Final

import babel
from babel.dates import tokenize_pattern

from penncloud.platform.cache import memoized
from penncloud.platform.i18n.locales import find_region

LONG_DATE: Final = "[$-F800]"
# The formats that a workbook does not have to define (18.8.30). Those of currencies do not tell which.
_BUILT_IN: Final = {
    number: code
    for code, numbers in {
        "0": (1, 59),
        "0.00": (2, 60),
        "#,##0": (3, 5, 6, 37, 38, 41, 42, 61),
        "#,##0.00": (4, 7, 8, 39, 40, 43, 44, 62),
        "0%": (9, 67),
        "0.00%": (10, 68),
        "0.00E+00": (11,),
        "# ?/?": (12, 69),
        "# ??/??": (13, 70),
        "{date}": (14, *range(27, 32), 34, 35, 36, *range(50, 59), 71, 81),
        "d-mmm-yy": (15, 72),
        "d-mmm": (16, 73),
        "mmm-yy": (17, 74),
        "h:mm AM/PM": (18,),
        "h:mm:ss AM/PM": (19,),
        "hh:mm": (20, 32, 75),
        "hh:mm:ss": (21, 33, 76),
        "{date} hh:mm": (22, 77),
        "mm:ss": (45, 78),
        "[h]:mm:ss": (46, 79),
        "mm:ss.0": (47, 80),
        "##0.0E+0": (48,),
    }.items()
    for number in numbers
}
_MAX_CODE_CHARS: Final = 500
_TOKEN: Final = re.compile(
    r'"[^"]*"|[\\_*].|\[[^]]*\]|general|am/pm|上午/下午|a/p|(?<=[s\]])\.0{1,3}|([ymdhs])\1*|.',
    re.IGNORECASE | re.DOTALL,
)
_TIME_FIELD: Final = re.compile(r"([ymdhs])\1*|\[(?:h+|m+|s+)\]", re.IGNORECASE)
# A currency and a region, of which either can be missing.
_TAG: Final = re.compile(r'\[\$([^]"-]*+)-?([^]]*)\]')


def built_in_code(number: int, region: str = "") -> str:
    """Return the format code that a built-in `numFmtId` stands for."""
    code, date = _BUILT_IN.get(number, "General"), short_date_code(region)
    if "mmm" in code and "." in date:
        return code.replace("d-", "dd. ").replace("-", " ")
    return code.format(date=date)


@memoized(100)
def short_date_code(region: str) -> str:
    """Return the format code of a region's numeric date, with a four-digit year."""
    return _from_cldr(region_data(region).date_formats["short"].pattern) if region else "yyyy-mm-dd"


def region_data(region: str) -> babel.Locale:
    return find_region(region or "en") or babel.Locale("en")


def region_of_names(code: str, region: str) -> str:
    """Return the region that a code names for its months and days, or else the reader's."""
    named = (_named_region(tag[2]) for tag in _TAG.finditer(code[:_MAX_CODE_CHARS]))
    return next(filter(None, named), region)


def regional_code(code: str, region: str) -> str:
    """Return a code that shows the same in any region as the given one does in this region."""
    if len(code) > _MAX_CODE_CHARS:
        return "General"
    if re.search(r"\[\$-(f800|x-sysdate)\]", code, re.IGNORECASE):
        return _from_cldr(region_data(region).date_formats["full"].pattern)
    if re.search(r"\[\$-(f400|x-systime)\]", code, re.IGNORECASE):
        return _from_cldr(region_data(region).time_formats["medium"].pattern)
    sections = []
    for tokens in _sections(code):
        separator = _date_separator(tokens, region)
        replaced = {"/": f"\\{separator}" if separator else "/", "上午/下午": "AM/PM"}
        sections.append("".join(_without_region(replaced.get(x, x)) for x in tokens))
    return ";".join(sections)


def escape_kept_slashes(code: str, region: str) -> str:
    """Return a code with a backslash before each slash that must not become the region's separator."""
    if "/" not in code or len(code) > _MAX_CODE_CHARS:
        return code
    sections = []
    for tokens in _sections(code):
        is_kept = _date_separator(tokens, region) == "/"
        sections.append("".join("\\/" if is_kept and x == "/" else x for x in tokens))
    return ";".join(sections)


def _from_cldr(pattern: str) -> str:
    code = ""
    for _, part in tokenize_pattern(pattern):
        if isinstance(part, str):
            code += f'"{part}"'
        elif part[0] in "MdHhms":
            code += part[0].lower() * part[1]
        else:
            code += {"y": "yyyy", "E": "dddd", "c": "dddd", "a": "am/pm", "B": "am/pm"}.get(
                part[0], ""
            )
    return code


def _sections(code: str) -> list[list[str]]:
    """Return the tokens of each section between semicolons."""
    sections: list[list[str]] = [[]]
    for token in _TOKEN.finditer(code):
        if token[0] == ";":
            sections.append([])
        else:
            sections[-1].append(token[0])
    return sections


def _without_region(token: str) -> str:
    tag = _TAG.fullmatch(token)
    return f'"{tag[1]}"' if tag else token


def _named_region(locale: str) -> str:
    """Return the region for a tag or for a hexadecimal id of Windows, or "" if it is unknown."""
    if re.fullmatch(r"[0-9A-Fa-f]{3,8}", locale):
        # Excel writes FC22 instead of 0422 for Ukrainian months in the genitive.
        number = int(re.sub("^FC", "04", locale[-4:].upper()), 16)
        locale = windows_locale.get(number, "").replace("_", "-")
    tag = locale.partition(",")[0]
    return tag if find_region(tag) else ""


def _date_separator(tokens: list[str], region: str) -> str:
    """Return what the slashes in a section stand for, or "" if it is no date."""
    fields = [each.lower() for each in tokens if _TIME_FIELD.fullmatch(each)]
    if not fields or {"0", "#", "?"} & set(tokens):
        return ""
    # After hours and before seconds, "m" means minutes. Weekdays have no fixed place.
    dates = re.sub(r"h\]? mm?\b|\bmm? \[?s|ddd+", "", " ".join(fields))
    given_order = "".join(re.findall(r"\b[ymd]", dates))
    own = short_date_code(region_of_names("".join(tokens), region))
    own_order = "".join(dict.fromkeys(re.findall("[ymd]", own)))
    separator = re.search('"([-.])', own)
    # A German Excel writes dd/mm/yyyy for its dates. But 6/3/2030 as 6.3.2030 would be another day.
    return separator[1] if separator and given_order in own_order else "/"
