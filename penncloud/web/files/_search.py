"""Pages with files of all folders: search results and recent files."""

from __future__ import annotations

from typing import Final

from attrs import evolve

from penncloud.services.base.text_index.highlights import highlight
from penncloud.services.base.text_index.query import BadQuery, SearchQuery, parse_search
from penncloud.services.files.home.searches import recent_files
from penncloud.services.files.word_search import search_files
from penncloud.web.core.request import WebRequest
from penncloud.web.files._entries import FilePages, describe_found

_MAX_RESULTS: Final = 100
_MAX_RECENT: Final = 50
_MAX_QUERY_CHARS: Final = 255


class SearchPages(FilePages):
    """Routes `/file/search` and `/file/recent`."""

    async def search(self, request: WebRequest) -> bytes:
        """Return the page with the files whose names or contents have the words of `q`."""
        text = request.query.text("q", "")[:_MAX_QUERY_CHARS]
        try:
            query = parse_search(text)
        except BadQuery:
            query = SearchQuery(text)  # Names can still match.
        found = await search_files(
            self._context.cloud.files,
            request.login.name,
            evolve(query, is_for_page=True),
            _MAX_RESULTS,
        )
        entries = await describe_found(
            self._home(request), [(x.folder, x.entry) for x in found.hits]
        )
        for entry, hit in zip(entries, found.hits, strict=True):
            entry["snippet"] = highlight(hit.snippet, query)
        return self._context.page(
            request,
            "files/search.html",
            path="/files",
            query=text,
            entries=entries,
            has_more=found.has_more,
            note=found.note,
            has_contents=self._context.cloud.cluster.search_file_contents,
        )

    async def recent(self, request: WebRequest) -> bytes:
        """Return the page with the files that were uploaded or changed last."""
        home = self._home(request)
        entries = await describe_found(home, await recent_files(home, _MAX_RECENT))
        return self._context.page(request, "files/recent.html", path="/files", entries=entries)
