"""Stars, which are the favourites of Nextcloud's apps."""

from __future__ import annotations

from bisect import bisect_right
from typing import Final

from penncloud.services.files.home.addresses import find_ids
from penncloud.services.files.home.favourites import Favourites
from penncloud.services.formats.collation import name_order
from penncloud.web.core.application import json_response, see_other
from penncloud.web.core.request import WebRequest
from penncloud.web.files._arguments import existing_entry, read_arguments
from penncloud.web.files._entries import FilePages, describe_found

_PAGE_STARS: Final = 500


class Stars(FilePages):
    """Routes `/file/starred`, `/file/star` and `/file/unstar`."""

    async def page(self, request: WebRequest) -> bytes:
        """List the starred files and folders that the user can read now."""
        home = self._home(request)
        favourites = Favourites(home.own)
        ids = await favourites.candidates()
        start = bisect_right(ids, request.query.text("from", ""))
        end = start + _PAGE_STARS
        found = [
            x for x in await find_ids(home.places, ids[start:end]) if favourites.includes(x[1])
        ]
        found.sort(key=lambda each: (not each[1].is_folder, name_order()(each[1].name)))
        return await self._context.long_page(
            request,
            "files/starred.html",
            path="/files",
            entries=await describe_found(home, found),
            cursor=ids[end - 1] if end < len(ids) else "",
        )

    async def add(self, request: WebRequest) -> bytes:
        return await self._mark(request, is_starred=True)

    async def remove(self, request: WebRequest) -> bytes:
        return await self._mark(request, is_starred=False)

    async def _mark(self, request: WebRequest, *, is_starred: bool) -> bytes:
        home = self._home(request)
        favourites, items = Favourites(home.own), read_arguments(request).selected()
        for item in items:
            entry = await existing_entry(home, item.folder, item.name)
            await favourites.mark(entry, is_favourite=is_starred)
        if request.wants_page:
            return see_other(request, "/file/starred")
        return json_response(request, {"done": len(items)})
