"""The page of results, and the suggestions below the search field."""

from __future__ import annotations

from typing import Any, Final

from attrs import evolve

from penncloud.platform.i18n import message_of, translate
from penncloud.services.base.text_index.highlights import highlight
from penncloud.services.base.text_index.query import BadQuery, parse_search
from penncloud.web.core.context import Pages
from penncloud.web.core.request import WebRequest

# Results of each kind.
_SUGGESTED: Final = 4
_ON_OVERVIEW: Final = 8
_ON_PAGE: Final = 50


class SearchPages(Pages):
    async def page(self, request: WebRequest) -> bytes:
        """Return some results of each kind, or a page of one `kind`."""
        kind, after = request.query.text("kind", ""), request.query.text("after", "")
        kinds = self._cloud.search.kinds()
        values = await self._find(request, _ON_PAGE if kind else _ON_OVERVIEW, kind, after)
        return self._context.page(
            request, "search/results.html", kinds=kinds, kind=kind, after=after, **values
        )

    async def suggestions(self, request: WebRequest) -> bytes:
        """Return a part of a page with a few results of each kind, those of the feature `first` on top."""
        values = await self._find(request, _SUGGESTED)
        first, features = request.query.text("first", ""), self._cloud.search.kinds()
        values["sections"].sort(key=lambda each: features[each.kind].name != first)
        return self._context.page(request, "search/suggestions.html", **values)

    async def _find(
        self, request: WebRequest, limit: int, kind: str = "", after: str = ""
    ) -> dict[str, Any]:
        text = request.query.text("q", "")
        try:
            query, notes = evolve(parse_search(text), is_for_page=True), []
        except BadQuery as error:
            query, notes = parse_search(""), [message_of(error)]
        sections = await self._cloud.search.find(
            request.login.name, query, limit, kind=kind, after=after
        )
        return {
            "query": text,
            "sections": [each for each in sections if each.found.results or each.found.has_more],
            "notes": [*notes, *dict.fromkeys(x.found.note for x in sections if x.found.note)],
            "has_failed": bool(notes) or any(each.has_failed for each in sections),
            "highlight": lambda shown: highlight(translate(shown), query),
        }
