"""Sizes and quotas as people read and type them: `1,5`, `500 MB`, `2GiB`, `unlimited`."""

from __future__ import annotations

import re
import unicodedata
from typing import Final

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Number, tr, translate, trc

GB: Final = 10**9
_MAX_BYTES: Final = 10**18
_NO_LIMIT: Final = frozenset({"none", "unlimited", "no limit", "infinite", "∞"})
_NONE: Final = trc("typed as a quota", "none")
_UNLIMITED: Final = trc("typed as a quota", "unlimited")
_DEFAULT: Final = trc("typed as a quota", "default")
_MB: Final = 1_000_000
_PREFIXES: Final = ("kilo kibi", "mega mebi", "giga gibi", "tera tebi", "peta pebi")
_SIZE: Final = re.compile(r"\+?([\d.,][\d.,_' ]*+(?:e[+-]?\d+)?) ?([a-z]*)")
# Whole numbers with separators between thousands, and a fraction after another separator.
_GROUPED: Final = re.compile(r"([1-9]\d{0,2}([.,' ])\d{3}(?:\2\d{3})*)(?:(?!\2)[.,](\d+))?")


class BadSize(PennCloudError):
    """The text is not a size or quota. The message tells how to write it."""


def _units() -> dict[str, int]:
    units = dict.fromkeys(("b", "byte", "bytes"), 1)
    for power, prefixes in enumerate(_PREFIXES, 1):
        decimal, binary = prefixes.split()
        # French has "o" for "byte".
        for short, long, base in ((decimal[0], decimal, 1000), (binary[0] + "i", binary, 1024)):
            names = (short, short + "b", short + "o", short + "byte", long + "byte", long + "bytes")
            units |= dict.fromkeys(names, base**power)
    return units


_UNITS: Final = _units()


def parse_size(text: str, unit_bytes: int = 1) -> float:
    """Parse a size such as "2 GB" into bytes. `unit_bytes` is the default unit. Raises BadSize."""
    shown = text.strip()[:50]
    found = _SIZE.fullmatch(_plain(text))
    if found is None:
        raise BadSize(tr("“{text}” is not a size such as 2.5 GB or 500 MB", text=shown))
    number, unit = found[1].strip(), found[2]
    if unit and unit not in _UNITS:
        raise BadSize(tr("“{text}” has an unknown unit: use kB, MB, GB or TB", text=shown))
    factor = _UNITS[unit] if unit else unit_bytes
    if grouped := _GROUPED.fullmatch(number):
        whole, separator, fraction = grouped.groups()
        digits = whole.replace(separator, "")
        if fraction or separator in "' " or whole.count(separator) > 1 or factor == 1:
            number = f"{digits}.{fraction or 0}"
        # `penncloud user quota` prints GB with a point and three decimals.
        elif separator == "," or factor != GB:
            decimal = whole.replace(",", ".").rstrip("0").rstrip(".")
            if decimal == whole.replace(",", "."):
                decimal += "0"
            raise BadSize(
                tr(
                    "does “{text}” mean {digits} or {decimal}? Write one of these numbers",
                    text=shown,
                    digits=digits,
                    decimal=decimal,
                )
            )
    try:
        size_bytes = float(number.replace(",", ".")) * factor
    except ValueError:
        raise BadSize(tr("“{text}” is not a size such as 2.5 GB or 500 MB", text=shown)) from None
    if size_bytes > _MAX_BYTES:
        raise BadSize(tr("“{text}” is too large", text=shown))
    return size_bytes


def parse_quota(text: str) -> int | None:
    """Return the bytes for a size (GB without a unit), "none" (0) or "default" (None). Raises BadSize.

    The words can also be in the reader's language.
    """
    if _plain(text) in ("default", _plain(translate(_DEFAULT))):
        return None
    if _plain(text) in _NO_LIMIT | {_plain(translate(each)) for each in (_NONE, _UNLIMITED)}:
        return 0
    if not _SIZE.fullmatch(_plain(text)) or not (size_bytes := parse_size(text, GB)):
        raise BadSize(
            tr(
                "“{text}” is not a number of GB above 0 (such as 2.5), a size (such as 500 MB), “{none}” or"
                " “{default}”",
                text=text[:50],
                none=_NONE,
                default=_DEFAULT,
            )
        )
    return max(1, round(size_bytes))


def quota_text(quota: int | None) -> str:
    """Format a quota so that `parse_quota` can read it back: in GB, or with its unit if it is below 1 MB."""
    if not quota:
        return "default" if quota is None else "none"
    if quota < _MB:
        return f"{quota} B" if quota % 1000 else f"{quota // 1000} kB"
    return f"{quota / GB:.15g}"


def quota_with_unit(quota: int | None) -> str:
    """Format a quota for people to read."""
    return size_text(quota) if quota else quota_text(quota)


def quota_message(quota: int | None) -> str:
    """Format a storage quota for a form field, like `quota_text` but localized."""
    if not quota:
        return _DEFAULT if quota is None else _NONE
    text = quota_text(quota)
    whole, _, fraction = text.partition(".")
    # Three decimals after a comma could be thousands.
    if fraction.isdecimal() and "," in str(Number(0.5, 1)):
        return f"{whole},{fraction}{'0' * (len(fraction) == 3)}"
    return text


def size_text(size_bytes: int) -> str:
    """Return a size in decimal units, for example "1.5 MB"."""
    if size_bytes < 1000:
        return f"{size_bytes} B"
    size = float(size_bytes)
    for unit in ("kB", "MB", "GB", "TB"):
        size /= 1000
        if size < 999.5:
            return f"{size:.1f} {unit}" if size < 9.95 else f"{size:.0f} {unit}"
    return f"{size / 1000:.1f} PB"


def _plain(text: str) -> str:
    """Return a string in lower case, with plain spaces and digits, and without surrounding quotes."""
    # NFKC would turn 2² into 22.
    normal = "".join(
        each if unicodedata.category(each) == "No" else unicodedata.normalize("NFKC", each)
        for each in text[:100]
        if unicodedata.category(each) != "Cf"
    )
    return " ".join(normal.replace("\u2019", "'").lower().split()).strip("\"'“”„\u2018«»「」 ")
