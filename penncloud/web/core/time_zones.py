"""The user's time zone: the one in the profile, or the one that `static/js/times.js` reports in a cookie."""

from __future__ import annotations

from contextvars import ContextVar
from datetime import UTC, tzinfo
from typing import Final

from penncloud.services.identity.profiles import find_zone
from penncloud.web.core.request import WebRequest

_COOKIE: Final = "penncloud_zone"
# The zone for the present request. Macros format times, and cannot see the variables of their page.
reader_zone: Final[ContextVar[tzinfo]] = ContextVar("reader_zone", default=UTC)


def time_zone(request: WebRequest) -> tzinfo:
    """Return the time zone of the user or the browser, or UTC if it is not known."""
    chosen = request.session.person.time_zone if request.session else ""
    return find_zone(chosen) or browser_zone(request) or UTC


def browser_zone(request: WebRequest) -> tzinfo | None:
    return find_zone(request.cookie(_COOKIE))
