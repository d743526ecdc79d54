"""Rewrites the usual calls for which IronCalc 0.9 gives a wrong result. Only the engine sees them."""

from __future__ import annotations

import math
import re
from collections.abc import Callable
from typing import Final

from attrs import define

from penncloud.services.sheets.xlsx.criteria import CONDITIONAL, conditional
from penncloud.services.sheets.xlsx.formulas import SCALAR, Token, join, words

# The arguments in which the engine takes an array for a single value.
_UNMAPPED: Final[dict[str, slice]] = {
    **dict.fromkeys(
        words("""
            DATE EXACT FIND ISBLANK ISERR ISERROR ISNA ISNUMBER ISTEXT MOD NOT ROUND ROUNDDOWN ROUNDUP
            SEARCH SUBSTITUTE TEXT TRIM VALUE
        """),
        slice(None),
    ),
    **dict.fromkeys(words("HLOOKUP LOOKUP MATCH VLOOKUP"), slice(1)),
    **dict.fromkeys(words("AVERAGEIF COUNTIF COUNTIFS LARGE SMALL SUMIF"), slice(1, None, 2)),
    **dict.fromkeys(words("AVERAGEIFS MAXIFS MINIFS SUMIFS"), slice(2, None, 2)),
}
# The engine refuses the day 0, which an empty cell is. Its day 2 is 1 January 1900.
_DAY_ZERO: Final = {
    "YEAR": "YEAR(IF(({0})=0,2,{0}))",
    "MONTH": "MONTH(IF(({0})=0,2,{0}))",
    "DAY": "IF(({0})=0,0,DAY({0}))",
}
_GIVE_ARRAYS: Final = words("FILTER SEQUENCE SORT TRANSPOSE UNIQUE _XLFN.ANCHORARRAY")
_KEEP_ARRAYS: Final = SCALAR | words("COLUMN IF ROW")
_RANGE: Final = re.compile(r"(?:.*!)?[$\w]+:[$\w]+")
_DECIMALS: Final = re.compile(r'"[$€£ ]*[#,0]+(?:\.([#0]+))?(?<!,)(%?)[$€£ ]*"')
_TIME: Final = re.compile(r'"[^"]*(h\]?:m|m:s)[^"]*"', re.IGNORECASE)
# The numbers of arguments before the one that turns the binary search off.
_SEARCHES: Final = {"HLOOKUP": 3, "LOOKUP": 3, "MATCH": 2, "VLOOKUP": 3}
# Gets a reference and the name of a lookup function.
_Shorten = Callable[[str, str], str]


@define
class _Expression:
    text: str = ""
    is_array: bool = False


def corrected(tokens: list[Token], shorten: _Shorten, *, is_array: bool) -> str:
    """Join the tokens of a formula. `is_array` tells that it is an array formula."""
    if not any(each.function in _UNMAPPED or each.function in _DAY_ZERO for each in tokens):
        return join(tokens)
    opened: list[Token] = []
    arguments = [[_Expression()]]  # of the formula, and of each open call
    for token in tokens:
        if token.kind == "open":
            opened.append(token)
            arguments.append([_Expression()])
        elif token.text == "," and opened:
            arguments[-1].append(_Expression())
        else:
            if token.kind == "close" and opened:
                space = opened[-1].space
                part = _call(opened.pop(), arguments.pop(), shorten)
            else:
                is_whole = is_array or "SUMPRODUCT" in token.calls
                space = token.space
                part = _Expression(token.text, is_whole and bool(_RANGE.fullmatch(token.text)))
            arguments[-1][-1].text += space + part.text
            arguments[-1][-1].is_array |= part.is_array and "@" not in space
    return join(tokens) if opened else arguments[0][0].text


def _call(start: Token, arguments: list[_Expression], shorten: _Shorten) -> _Expression:
    name, texts = start.function, [each.text for each in arguments]
    if start.text == "{":
        return _Expression("{" + ",".join(texts) + "}", is_array=True)
    places = range(len(texts))[_UNMAPPED.get(name, slice(0))]
    mapped = [at for at in places if arguments[at].is_array]
    item = f"item_at_depth_{len(start.calls)}"
    if len(mapped) == 1:
        texts[mapped[0]] = item
    if name == "TEXT" and len(texts) == 2 and texts[0] and len(mapped) < 2:
        texts[0] = _rounded(texts[0], texts[1].strip())
    text = f"{start.text}{','.join(texts)})"
    if name in CONDITIONAL:
        text = conditional(name, texts) or text
    if len(texts) >= _SEARCHES.get(name, math.inf):
        text = _search(name, texts, shorten) or text
    if name in _DAY_ZERO and len(texts) == 1 and texts[0]:
        text = _DAY_ZERO[name].format(texts[0])
    if len(mapped) == 1:
        return _Expression(f"MAP({arguments[mapped[0]].text},LAMBDA({item},{text}))", is_array=True)
    keeps_array = name in _KEEP_ARRAYS and any(each.is_array for each in arguments)
    return _Expression(text, keeps_array or name in _GIVE_ARRAYS)


def _search(name: str, texts: list[str], shorten: _Shorten) -> str | None:
    """The engine's binary search gets lost in the empty cells at the end of a range."""
    mode = [each.strip().upper() for each in texts[_SEARCHES[name] :]]
    if (
        mode not in ([], ["1"], ["TRUE"], ["TRUE()"])
        or (area := shorten(texts[1], name)) == texts[1]
    ):
        return None
    if name == "LOOKUP":
        return f"INDEX({texts[2]},MATCH({texts[0]},{area}))"
    return f"{name}({','.join([texts[0], area, *texts[2:]])})"


def _rounded(value: str, code: str) -> str:
    """The engine formats 0.996 as "0.00", 2.5 as "2", and 14:24 as "14:23"."""
    if found := _DECIMALS.fullmatch(code):
        digits = len(found[1] or "") + 2 * len(found[2])
        return f"IF(ISNUMBER({value}),ROUND({value},{digits}),{value})"
    return f"IF(ISNUMBER({value}),({value})+1E-10,{value})" if _TIME.fullmatch(code) else value
