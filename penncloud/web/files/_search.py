"""Pages with files of all folders: search results and recent files."""

from __future__ import annotations

from typing import Any, Final

from penncloud.services.files.entries import Entry, Folder
from penncloud.web.core.request import WebRequest
from penncloud.web.files._entries import FilePages, describe, url_of

_MAX_RESULTS: Final = 100
_MAX_RECENT: Final = 50
_MAX_QUERY_CHARS: Final = 255


class SearchPages(FilePages):
    """Routes `/file/search` and `/file/recent`."""

    async def search(self, request: WebRequest) -> bytes:
        """Return the page with the files whose names contain the words of `q`.

        Scripts show a part of this page while the user types.
        """
        query = request.query.text("q", "")[:_MAX_QUERY_CHARS]
        found = await self._home(request).search(query, _MAX_RESULTS)
        return self._context.page(
            request,
            "files/search.html",
            path="/files",
            query=query,
            entries=[_with_folder(*each) for each in found],
            has_more=len(found) >= _MAX_RESULTS,
        )

    async def recent(self, request: WebRequest) -> bytes:
        """Return the page with the files that were uploaded or changed last."""
        home = self._home(request)
        entries = [_with_folder(*each) for each in await home.recent_uploads(_MAX_RECENT)]
        return self._context.page(request, "files/recent.html", path="/files", entries=entries)


def _with_folder(folder: Folder, entry: Entry) -> dict[str, Any]:
    return describe(entry, folder.names) | {
        "folder": folder.names[-1] if folder.names else "Files",
        "folder_id": folder.id,
        "folder_path": " / ".join(("Files", *folder.names)),
        "folder_url": url_of(folder.names),
    }
