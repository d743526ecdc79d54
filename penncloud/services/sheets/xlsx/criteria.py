"""Rewrites SUMIF and its relatives for IronCalc 0.9, as a part of `corrections`.

The engine refuses a range of one cell, and ignores that ranges differ in size. For "<>paid" it takes only
texts, and leaves out numbers and empty cells.
"""

from __future__ import annotations

import re
from itertools import product
from typing import Final

from penncloud.services.sheets.model import MAX_COLUMNS, MAX_ROWS, Range
from penncloud.services.sheets.references import AREA, SHEET, cell_name, parse_range
from penncloud.services.sheets.xlsx.formulas import words

CONDITIONAL: Final = words("AVERAGEIF AVERAGEIFS COUNTIF COUNTIFS MAXIFS MINIFS SUMIF SUMIFS")
_REFERENCE: Final = re.compile(rf"((?:(?:{SHEET})!)?)({AREA})")
_NEGATION: Final = re.compile(r'"<>(?![-\d.]*"\Z)')
_EMPTY_CELL: Final = "XFD1048576:XFD1048576"
_MAX_NEGATED: Final = 5  # ranges; each doubles the formula


def conditional(name: str, arguments: list[str]) -> str | None:
    """Return a call that the engine gets right, or None if the arguments are incomplete."""
    texts, (total, _, plural) = [each.strip() for each in arguments], name.partition("IF")
    if not all(texts) or len(texts) < 2 or (not plural and len(texts) > 3):
        return None
    values: list[str] = []  # the range to sum
    if total != "COUNT" and plural:
        values = [texts.pop(0)]
    elif total != "COUNT":
        values = [_resized(texts.pop(), texts[0]) if texts[2:] else texts[0]]
    if len(texts) % 2:
        return None
    if plural and len({_size(area) for each in values + texts[::2] if (area := _area(each))}) > 1:
        return "#VALUE!"
    values = [_as_range(each) for each in values]
    tests = list(zip(map(_as_range, texts[::2]), texts[1::2], strict=True))
    return _joined(total, values, _cases(tests))


def _area(text: str) -> Range | None:
    return parse_range(found[2]) if (found := _REFERENCE.fullmatch(text)) else None


def _size(area: Range) -> tuple[int, int]:
    top, left, bottom, right = area
    return bottom - top + 1, right - left + 1


def _as_range(text: str) -> str:
    found = _REFERENCE.fullmatch(text)
    return f"{text}:{found[2]}" if found and ":" not in found[2] else text


def _resized(values: str, tested: str) -> str:
    """Only the first cell of SUMIF's last range counts. Its size is that of the first range."""
    if (area := _area(values)) is None:
        return values
    if (wanted := _area(tested)) is None:
        return f"OFFSET({values},0,0,ROWS({tested}),COLUMNS({tested}))"
    (height, width), (sheet, mark, _) = _size(wanted), values.rpartition("!")
    end = min(area[0] + height, MAX_ROWS) - 1, min(area[1] + width, MAX_COLUMNS) - 1
    return values if end == area[2:] else f"{sheet}{mark}{cell_name(*area[:2])}:{cell_name(*end)}"


def _cases(tests: list[tuple[str, str]]) -> list[str]:
    """Return arguments that divide the matching cells: a negated range has a text there, or not."""
    negated = sorted({area for area, test in tests if _NEGATION.match(test)})[:_MAX_NEGATED]
    cases = []
    for patterns in product(('"*"', '"<>*"'), repeat=len(negated)):
        chosen = dict(zip(negated, patterns, strict=True))
        adapted = [
            (x, _for_no_text(test) if chosen.get(x) == '"<>*"' else test) for x, test in tests
        ]
        cases.append(",".join(f"{area},{test}" for area, test in (*adapted, *chosen.items())))
    return cases


def _for_no_text(test: str) -> str:
    """If a negation fails for an empty cell, it names a text. Then all cells without one pass."""
    if not _NEGATION.match(test):
        return test
    return f'IF(OR(({test})="<>",COUNTIF({_EMPTY_CELL},{test})),{test},"<>*")'


def _joined(total: str, values: list[str], cases: list[str]) -> str:
    def calls(function: str) -> list[str]:
        return [f"{function}IFS({','.join([*values, each])})" for each in cases]

    if len(cases) == 1:
        return calls(total)[0]
    if total in ("SUM", "COUNT"):
        return f"({'+'.join(calls(total))})"
    counts = [f'COUNTIFS({values[0]},">-1E308",{each})' for each in cases]
    if total == "AVERAGE":
        return f"(({'+'.join(calls('SUM'))})/({'+'.join(counts)}))"
    neutral = "-1E308" if total == "MAX" else "1E308"
    found = (f"IF({count},{x},{neutral})" for count, x in zip(counts, calls(total), strict=True))
    return f"IF({'+'.join(counts)},{total}({','.join(found)}),0)"
