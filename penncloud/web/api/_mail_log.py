"""Endpoint for the mail log."""

from __future__ import annotations

from datetime import UTC
from typing import Annotated

from msgspec import Meta

from penncloud.services.identity.logins.api_tokens import ADMIN_SCOPE
from penncloud.services.mail.trace.search import LogPage
from penncloud.services.mail.trace.times import BadTime, parse_range
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Refusal

api = Endpoints(ADMIN_SCOPE)

_Text = Annotated[str, Meta(max_length=1000)]


@api.route("GET", "/mail-log", Refusal(409, "bad_time", BadTime))
async def search_mail_log(
    call: Call,
    *,
    q: _Text = "",
    since: _Text = "",
    until: _Text = "",
    limit: Annotated[int, Meta(ge=1, le=1000)] = 100,
    cursor: _Text = "",
) -> LogPage:
    """Trace the mail of the last 30 days by address, domain, Message-ID, or a refused client's IP address.

    `since` and `until` are times (RFC 3339), dates in UTC, or ages such as `2h`. The audit log records the
    search.
    """
    start, end = parse_range(since, until, call.context.environment.now(), UTC)
    return await call.cloud.mail.log.search(
        call.user, q, since=start, until=end, limit=limit, cursor=cursor
    )
