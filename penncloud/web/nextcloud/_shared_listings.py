"""Lists a shared folder once for all its recipients, whose sync clients ask for it at the same time.

Each request checks its own login and rights, and reads the folder's version, which changes with everything
in it. Only then does it look for the XML of the members at that version. So no listing is outdated.

In `bench.team_folder`, this saves a quarter of the CPU time for each sync client.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from typing import Final, NamedTuple, cast

from attrs import evolve

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.rights import Read
from penncloud.services.files.home.places import Place
from penncloud.services.files.tree.entries import NoSuchEntry, share_of
from penncloud.store.table import PAGE_CELLS
from penncloud.web.core.errors import ClientGone
from penncloud.web.dav.core.call import Call
from penncloud.web.dav.core.properties import response_start
from penncloud.web.dav.core.propfind import Listing, send_listing
from penncloud.web.dav.core.xml import parse_propfind
from penncloud.web.dav.files.properties import File
from penncloud.web.nextcloud._files import PERSONAL_PROPERTIES, SyncedFiles
from penncloud.web.nextcloud._paging import Page, propfind_in_pages

# A member takes about 900 bytes.
MAX_LISTING_BYTES: Final = 16 * 1024 * 1024
_RECIPIENTS_BYTES: Final = 300


class _Members(NamedTuple):
    """A page of members. Their `response` elements lack their start, up to the end of the folder's URL."""

    responses: Sequence[str]
    cursor: str | None


class SharedListings:
    """Handles PROPFIND, with a cache of the members of shared folders."""

    def __init__(self) -> None:
        self._cache: Cache[Hashable, _Members] = Cache("shared_listings", MAX_LISTING_BYTES)

    async def propfind(self, call: Call) -> None:
        files = cast(SyncedFiles, call.tree)
        if (
            Page.of(call.request)
            or call.depth("1") != "1"
            or not files.home.own.seems_shared(call.path)
        ):
            await propfind_in_pages(call)
            return
        listing = Listing(call, parse_propfind(call.request))
        is_personal = not PERSONAL_PROPERTIES.isdisjoint(listing.names)
        files.expect_listing(listing.names, has_members=is_personal)
        files.needs_only_entry = not is_personal
        top = cast(File, await call.resource())
        # Without a version, the folder has not been counted yet.
        if is_personal or not (top.share and top.is_collection and top.entry.tree_version):
            await send_listing(call, listing, top, "1")
            return
        await listing.add([top])
        start = response_start(files.root.href(top.path, is_collection=True))
        cursor: str | None = None
        while True:
            responses, cursor = await self._members(files, listing, top, cursor)
            if responses:
                await listing.stream.add(start + start.join(responses))
            if cursor is None:
                break
            if call.request.is_gone:
                raise ClientGone("the client closed the connection")
            files.forget()  # A share can end while the client receives a page.
        await listing.stream.finish()

    async def _members(
        self, files: SyncedFiles, listing: Listing, top: File, cursor: str | None
    ) -> _Members:
        """Check the user's rights, and return a page of the folder. Raises NoSuchEntry."""
        folder = top.entry
        if team := files.teams.get(share_of(folder)):
            place = evolve(team.place, folder_id=team.entry.id)
        else:
            place = await files.home.places.place(folder.id)
        rights = place.can_edit, place.denied, place.access.inherent
        key = place.tree.user, folder.id, cursor, rights, files.request.data
        state = folder.tree_version, folder.modified, folder.size
        members = self._cache.get(key, (state, files.prepared_values))
        if members is None:
            members = await _read_members(files, listing, top, place, cursor)
            size_bytes = sum(each.__sizeof__() for each in members.responses)
            size_bytes += len(files.request.data) + _RECIPIENTS_BYTES * len(files.recipients)
            self._cache.put(key, members, (state, files.prepared_values), size_bytes=size_bytes)
        return members


async def _read_members(
    files: SyncedFiles, listing: Listing, top: File, place: Place[Read], cursor: str | None
) -> _Members:
    page = await place.tree.list(place.folder_id, cursor, PAGE_CELLS)
    place.tree.remember_listed(page.entries)
    members = [File.at((*top.path, each.name), place.seen(each)) for each in page.entries]
    prepared = await listing.prepare(members)
    if len(prepared) < len(members):
        raise NoSuchEntry(tr("this is no longer shared with you"))
    start = response_start(files.root.href(top.path, is_collection=True))
    responses: list[str] = []
    async for some in paced(files.request.environment, chunks(prepared, files.listed_together)):
        responses += [listing.response(each).removeprefix(start) for each in some]
    return _Members(responses, page.cursor)
