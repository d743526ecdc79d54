"""The user's time zone, which `static/js/times.js` reports in a cookie."""

from __future__ import annotations

import re
from datetime import UTC, tzinfo
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from penncloud.web.core.request import WebRequest

_COOKIE: Final = "penncloud_zone"
_NAME: Final = re.compile(r"[A-Za-z0-9_+-]{1,32}(/[A-Za-z0-9_+-]{1,32}){0,2}")


def time_zone(request: WebRequest) -> tzinfo:
    """Return the time zone of the browser, or UTC if it is not known."""
    name = request.cookie(_COOKIE)
    try:
        return ZoneInfo(name) if _NAME.fullmatch(name) else UTC
    except (ZoneInfoNotFoundError, ValueError, OSError):
        return UTC
