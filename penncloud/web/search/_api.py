"""The endpoint for the search in all features."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from penncloud.services.base.search import MAX_RESULTS, Report, report
from penncloud.services.base.text_index.query import MAX_CHARS, BadQuery, parse_search
from penncloud.web.core.api import ANY_SCOPE, Call, Endpoints
from penncloud.web.core.endpoints import Refusal

api = Endpoints(ANY_SCOPE)


@api.route("GET", "/search", Refusal(409, "bad_query", BadQuery))
async def search(
    call: Call,
    q: Annotated[str, Meta(max_length=MAX_CHARS)] = "",
    kind: Annotated[str, Meta(max_length=100, description="only results of this kind")] = "",
    limit: Annotated[int, Meta(ge=1, le=MAX_RESULTS, description="most results of a kind")] = 20,
    cursor: Annotated[str, Meta(max_length=1000, description="`next_cursor` of `kind`")] = "",
) -> Report:
    """Search in all features for which the token has the scope.

    People and groups need the scope `account`. If a feature is slow or unavailable, the others still answer,
    and its entry in `kinds` says so.
    """
    sections = await call.cloud.search.find(
        call.user, parse_search(q), limit, kind=kind, after=cursor, scopes=call.rights.scopes
    )
    return report(sections)
