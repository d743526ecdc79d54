"""Conditional requests: `If-Match`, `If-None-Match` and the date-based headers (RFC 9110, 13)."""

from __future__ import annotations

import math
from typing import Protocol

from penncloud.platform.i18n import tr
from penncloud.services.formats.times import parse_http_date
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest


class Validators(Protocol):
    """The ETag of a resource without quotes, and the Unix time of its last change."""

    @property
    def etag(self) -> str: ...

    @property
    def modified(self) -> float: ...


def check_conditions(request: WebRequest, current: Validators | None) -> None:
    """Raise WebError (412) unless a resource is in the state that the client expects (RFC 9110, 13.2.2).

    `current` is None if it does not exist. If-None-Match of GET and HEAD has another status, see `is_cached`.
    """
    if_match = _list_header(request, "if-match")
    if if_match is not None:
        is_changed = current is None or not has_etag(if_match, current.etag)
    else:
        since = request.getHeader("if-unmodified-since")
        is_changed = current is not None and _is_modified_since(since, current.modified) is True
    if is_changed:
        raise WebError(412, tr("The file has been changed in the meantime."))
    if request.method not in (b"GET", b"HEAD") and current and _is_known(request, current):
        raise WebError(412, tr("The file already exists."))


def is_cached(request: WebRequest, current: Validators) -> bool:
    """Return whether the client's cached copy is still current (RFC 9110, 13.1.2 and 13.1.3)."""
    if request.getHeader("if-none-match") is not None:
        return _is_known(request, current)
    return _is_modified_since(request.getHeader("if-modified-since"), current.modified) is False


def has_etag(header: str, etag: str) -> bool:
    """Return whether a list of ETags, or "*", includes an ETag.

    The quotes can be missing, because some libraries remove them from the ETags that they return.
    """
    tags = [tag.strip() for tag in header.split(",")]
    return f'"{etag}"' in tags or etag in tags or tags == ["*"]


def _is_known(request: WebRequest, current: Validators) -> bool:
    """Return whether If-None-Match has the ETag. Weak ones match, too (RFC 9110, 13.1.2)."""
    header = _list_header(request, "if-none-match")
    return header is not None and has_etag(header.replace("W/", ""), current.etag)


def _list_header(request: WebRequest, name: str) -> str | None:
    """Return a header whose list of values can be spread over several lines (RFC 9110, 5.3)."""
    lines = request.requestHeaders.getRawHeaders(name.encode())
    return None if lines is None else b",".join(lines).decode("utf-8", "replace")


def _is_modified_since(header: str | None, modified: float) -> bool | None:
    """Return whether a time is later than the date in a header, or None without a valid date."""
    since = parse_http_date(header) if header else None
    return None if since is None else math.floor(modified) > since
