"""The order in which people expect names: `run2` before `run10`, and `Étude` between `eta` and `Eva`."""

from __future__ import annotations

import re
import unicodedata
from typing import Final

from penncloud.services.base.folding import fold

_NUMBER: Final = re.compile(r"\d+")
_SIGN: Final = re.compile(r"[^\w.]|_")


def natural_key(name: str) -> bytes:
    """Return a key for sorting. It is different for different names, and not the beginning of another key.

    Points come first, so that `a.txt` is before `a 2.txt`. Other signs, numbers and letters follow.
    """
    marked = _NUMBER.sub(_number_key, _SIGN.sub(_sign_key, fold(name)).replace(".", "\1"))
    return f"{marked}\0{name.casefold()}\0{name}\0".encode()


def _sign_key(sign: re.Match[str]) -> str:
    # The vowel signs of Indian and other scripts are parts of words.
    return sign[0] if unicodedata.category(sign[0])[0] == "M" else "\2" + sign[0]


def _number_key(number: re.Match[str]) -> str:
    """Return a number with its length before it, because longer numbers are larger."""
    digits = number[0].lstrip("0")
    return f"\3{chr(len(digits) + 1)}{digits}"
