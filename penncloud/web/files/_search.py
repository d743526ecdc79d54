"""Pages with files of all folders: search results, recent and starred files, and the file picker."""

from __future__ import annotations

from bisect import bisect_right
from datetime import datetime
from typing import Final

from attrs import evolve

from penncloud.platform.i18n import tr
from penncloud.services.base.text_index.query import BadQuery, SearchQuery, highlight, parse_search
from penncloud.services.files.home.addresses import address_of, find_ids
from penncloud.services.files.home.favourites import Favourites
from penncloud.services.files.home.searches import recent_files, search_names
from penncloud.services.files.home.sorting import list_sorted
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.files.word_search import Hits, search_files
from penncloud.services.formats.collation import name_order
from penncloud.services.formats.media_types import media_type
from penncloud.web.core.application import json_response, see_other
from penncloud.web.core.errors import sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone
from penncloud.web.files._arguments import existing_entry, read_arguments
from penncloud.web.files._entries import FilePages, describe_found
from penncloud.web.files._search_filters import filter_menus

_MAX_SHOWN: Final = 200  # by the picker
_PAGE_STARS: Final = 500
_MAX_RESULTS: Final = 100
_MAX_RECENT: Final = 50
_MAX_QUERY_CHARS: Final = 255


class SearchPages(FilePages):
    """Shows file search results (`/file/search`) and recent files (`/file/recent`)."""

    async def search(self, request: WebRequest) -> bytes:
        """Return the page with the files whose names or contents have the words of `q`."""
        text = request.query.text("q", "")[:_MAX_QUERY_CHARS]
        try:
            query = parse_search(text)
        except BadQuery:
            query = SearchQuery(text)  # Names can still match.
        query = evolve(query, is_for_page=True)
        try:
            found = await search_files(self._cloud.files, request.login.name, query, _MAX_RESULTS)
        except BadQuery as error:
            found = Hits((), note=sentence(error))
        today = datetime.fromtimestamp(self._context.environment.now(), time_zone(request))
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
            menus=filter_menus(query, found, today.year, self._cloud.parts),
            has_more=found.has_more,
            note=found.note,
            has_contents=self._context.cloud.cluster.search_file_contents,
        )

    async def recent(self, request: WebRequest) -> bytes:
        """Return the page with the files that were uploaded or changed last."""
        home = self._home(request)
        entries = await describe_found(home, await recent_files(home, _MAX_RECENT))
        return self._context.page(request, "files/recent.html", path="/files", entries=entries)


class Stars(FilePages):
    """Lists, stars and unstars files at `/file/starred`, `/file/star` and `/file/unstar`.

    Nextcloud's apps call starred files favourites.
    """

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


class FilePicker(FilePages):
    """The dialog in which users of any page choose files or a folder. js/files/picker.js loads it."""

    async def show(self, request: WebRequest) -> bytes:
        """List a page of `folder` in the file picker, or the files below it whose names match `q`."""
        home, query = self._home(request), request.query
        text = query.text("q", "").strip()[:_MAX_QUERY_CHARS]
        only_folders = bool(query.text("folders", ""))
        folder = await home.folder(query.text("folder", ROOT))
        place, cursor = await home.places.place(folder.id), None
        if text:
            found = await search_names(
                home, text, _MAX_SHOWN, with_hidden=False, folder_id=folder.id
            )
        else:
            start = query.text("from", "") or None
            listing = await list_sorted(home, folder.id, "name", cursor=start, limit=_MAX_SHOWN)
            found, cursor = [(folder, each) for each in listing.entries], listing.cursor
        is_cut = bool(text) and len(found) == _MAX_SHOWN
        if only_folders and not all(entry.is_folder for _, entry in found):
            found, cursor = [each for each in found if each[1].is_folder], None
        entries = [
            described | {"id": entry.id, "type": media_type(entry.name)}
            for (_, entry), described in zip(found, await describe_found(home, found), strict=True)
        ]
        return self._context.page(
            request,
            "files/picker.html",
            folder=folder,
            link="/files/" if folder.id == ROOT else address_of(place.tree.user, folder.id).url,
            can_add=place.can_edit and "add" not in place.denied,
            folders=((ROOT, tr("Files")), *folder.path),
            entries=entries,
            only_folders=only_folders,
            cursor=cursor,
            is_cut=is_cut,
            text=text,
        )
