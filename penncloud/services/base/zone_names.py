"""The names that calendar programs give to time zones."""

from __future__ import annotations

import re
from datetime import UTC, timedelta, timezone, tzinfo
from functools import cache, lru_cache
from importlib import resources
from typing import Final
from zoneinfo import ZoneInfo

_FIXED: Final = re.compile(r"(?:UTC|GMT) ?([+-])(0?[0-9]|1[0-4])(?::?([0-5][0-9]))?", re.IGNORECASE)
_MAX_NAME_CHARACTERS: Final = 200


def find_named_zone(name: str) -> tzinfo | None:
    """Return the zone for a name such as Europe/Berlin, /mozilla.org/1/Europe/Berlin or that of Windows."""
    return _named_zone(name.strip().lower()) if len(name) <= _MAX_NAME_CHARACTERS else None


@cache
def _iana_names() -> dict[str, str]:
    names = resources.files("tzdata").joinpath("zones").read_text().split()
    return {name.lower(): name for name in names}


@lru_cache(maxsize=256)
def _named_zone(name: str) -> tzinfo | None:
    if name in ("utc", "z", "etc/utc"):
        return UTC
    parts, names = name.split("/"), _iana_names()
    endings = ["/".join(parts[-size:]) for size in (3, 2)]
    if found := next((names[each] for each in endings if each in names), None):
        return ZoneInfo(found)
    from tzlocal.windows_tz import win_tz

    found = next((zone for windows, zone in win_tz.items() if windows.lower() == name), None)
    return ZoneInfo(found) if found and found.lower() in names else None


def guess_zone(name: str) -> tzinfo | None:
    """Return the zone for GMT+02:00, or for a label such as "(UTC+01:00) Amsterdam, Berlin"."""
    if match := _FIXED.fullmatch(name):
        offset = timedelta(hours=int(match[2]), minutes=int(match[3] or 0))
        return timezone(-offset if match[1] == "-" else offset, name)
    if name.startswith(("(UTC", "(GMT")):
        places = name[:_MAX_NAME_CHARACTERS].partition(")")[2].lower().split(",")
        endings = tuple("/" + place.strip().replace(" ", "_") for place in places)
        return next(
            (ZoneInfo(x) for key, x in _iana_names().items() if key.endswith(endings)), None
        )
    return None
