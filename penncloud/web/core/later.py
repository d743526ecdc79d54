"""Reads the time that a user has chosen with the macro of `later.html`."""

from __future__ import annotations

from datetime import date, datetime, time, timedelta, tzinfo
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone

_HOURS: Final = {"hour": 1, "hours": 3}
_MORNING: Final = time(8)
_MAX_AHEAD_S: Final = 366 * 86_400


def read_later(request: WebRequest, now: float) -> float:
    """Return the Unix time that the form of a request names. Raises WebError."""
    form = request.form()
    return later_time(form.text("later", ""), form.text("later_at", ""), time_zone(request), now)


def later_time(preset: str, typed: str, zone: tzinfo, now: float) -> float:
    """Return the Unix time for the fields `later` and `later_at`. Raises WebError."""
    today = datetime.fromtimestamp(now, zone).date()
    if preset in _HOURS:
        return now // 60 * 60 + _HOURS[preset] * 3600
    if preset == "tomorrow":
        return _morning(today + timedelta(days=1), zone)
    if preset == "monday":
        return _morning(today + timedelta(days=7 - today.weekday()), zone)
    try:
        chosen = datetime.fromisoformat(typed.strip())
        unix_s = chosen.replace(tzinfo=chosen.tzinfo or zone).timestamp()
    except (ValueError, OverflowError) as error:
        raise WebError(422, tr("Choose a date and a time.")) from error
    if unix_s <= now:
        raise WebError(422, tr("This time has passed. Choose a later one."))
    if unix_s > now + _MAX_AHEAD_S:
        raise WebError(422, tr("Choose a time within a year."))
    return unix_s


def _morning(day: date, zone: tzinfo) -> float:
    return datetime.combine(day, _MORNING, zone).timestamp()
