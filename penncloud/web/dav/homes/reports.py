"""The CalDAV and CardDAV reports that list objects: multiget, sync-collection (RFC 6578), and queries."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Any, Final
from xml.etree.ElementTree import Element

from penncloud.platform.scheduling.long_work import Pace, chunks, paced
from penncloud.services.collections.collections import (
    Entry,
    NoSuchCollection,
    UnknownToken,
)
from penncloud.web.core.errors import ClientGone, WebError, sentence
from penncloud.web.dav.core.call import Call
from penncloud.web.dav.core.errors import DavError
from penncloud.web.dav.core.propfind import Listing
from penncloud.web.dav.core.xml import PropertyQuery, property_query
from penncloud.web.dav.homes.names import status_response
from penncloud.web.dav.homes.properties import TOKEN_PREFIX
from penncloud.web.dav.homes.tree import Folder, Home, Node, Stored

MAX_REPORT_ELEMENTS: Final = 40_000
# Objects that are read at once. Listings know the sizes, and a multiget has to expect large objects.
_BATCH_OBJECTS: Final = 200
_BATCH_BYTES: Final = 2_000_000
_MULTIGET_OBJECTS: Final = 50
_NOT_FOUND: Final = "404 Not Found"

# Returns an object in the form that the client has asked for.
Render = Callable[[Any], Awaitable[str]]


class ObjectListing:
    """Streams the events or contacts that a CalDAV or CardDAV REPORT returns, as a multistatus body.

    `renderer` gets the element that asks for the contents, if there is one.
    """

    def __init__(self, call: Call, body: Element, renderer: Callable[[Element], Render]) -> None:
        assert isinstance(call.tree, Home)
        self.call = call
        self.home: Home[Any] = call.tree
        self._listing = Listing(call, property_query(body) or PropertyQuery("allprop"))
        wanted = body.find(f"{{DAV:}}prop/{self.home.data_property}")
        self._render = None if wanted is None else renderer(wanted)
        self._stream = self._listing.stream

    async def add(self, folder: Folder, stored: Stored) -> None:
        node = Node.of_object(folder, stored)
        if self._render:
            node.content = await self._render(stored)
        await self._listing.add([node])

    async def add_entries(self, folder: Folder, entries: Sequence[Entry]) -> None:
        """Add objects, which are read only if the client wants their contents."""
        if self._render is None:
            await self._listing.add([Node.of_entry(folder, each) for each in entries])
        else:
            async for stored in _read(folder, entries):
                await self.add(folder, stored)

    async def add_missing(self, address: str) -> None:
        await self._stream.add(status_response(address, _NOT_FOUND))

    async def finish(self, *, is_truncated: bool = False, last: str = "") -> None:
        if is_truncated:
            address = self.home.root.href(self.call.path, is_collection=True)
            condition = "<d:number-of-matches-within-limits/>"
            await self._stream.add(status_response(address, "507 Insufficient Storage", condition))
        await self._stream.add(last)
        await self._stream.finish()


async def multiget(listing: ObjectListing, top: Node[Any], body: Element) -> None:
    """Handle a multiget report: list the objects at the given URLs (RFC 4791, 7.9 and RFC 6352, 8.7)."""
    call, home = listing.call, listing.home
    wanted: dict[str, dict[str, str]] = {}
    addresses = ((each.text or "").strip() for each in body.iterfind("{DAV:}href"))
    async for address in paced(call.request.environment, dict.fromkeys(addresses)):
        path: tuple[str, ...] = ()
        with suppress(WebError):
            path = home.root.path_of_url(call.request, address.encode())
        if len(path) == 2 and path[: len(call.path)] == call.path:
            wanted.setdefault(path[0], {})[path[1]] = address
        else:
            await listing.add_missing(address)
    for key, missing in wanted.items():
        with suppress(NoSuchCollection):
            folder = top.folder or await home.folder(key)
            for names in chunks(list(missing), _MULTIGET_OBJECTS):
                for stored in await folder.readable_objects(names):
                    del missing[stored.name]
                    await listing.add(folder, stored)
        for address in missing.values():
            await listing.add_missing(address)
    await listing.finish()


async def sync_collection(listing: ObjectListing, top: Node[Any], body: Element) -> None:
    if top.folder is None or not top.is_collection:
        raise DavError(403, "Only collections in the home have changes.", "<d:supported-report/>")
    folder: Folder = top.folder
    first = (body.findtext("{DAV:}sync-token") or "").strip()
    token, limit = first.removeprefix(TOKEN_PREFIX), result_limit(body, "{DAV:}")
    # A client that begins has to hear only of the deletion of what this response has listed.
    listed: set[str] = set()
    more = True
    while more and len(listed) != limit:
        room = folder.page_size if limit is None else min(folder.page_size, limit - len(listed))
        try:
            page = await folder.changes(token, room)
        except UnknownToken as error:
            raise DavError(403, sentence(error), "<d:valid-sync-token/>") from error
        await listing.add_entries(folder, [each for each in page.entries if each.etag])
        for entry in page.entries:
            if entry.etag:
                listed.add(entry.name)
            elif first or entry.name in listed:
                listed.add(entry.name)
                path = folder.key, entry.name
                await listing.add_missing(listing.home.root.href(path, is_collection=False))
        token, more = page.token, page.more
    last = f"<d:sync-token>{TOKEN_PREFIX}{token}</d:sync-token>"
    await listing.finish(is_truncated=more, last=last)


async def query(
    listing: ObjectListing,
    top: Node[Any],
    candidates: Callable[[Any], AsyncIterator[Stored]],
    is_match: Callable[[Any], bool],
    limit: int | None = None,
) -> None:
    """List the objects that match a query: the object at the URL, or a collection's `candidates`.

    The `Depth` header is ignored, because some clients omit it and still mean the members.
    """
    call, count = listing.call, 0
    if top.folder is not None and top.stored is not None:
        if is_match(top.stored):
            await listing.add(top.folder, top.stored)
        await listing.finish()
        return
    pace = Pace(call.request.environment, free_steps=10)
    for folder in [top.folder] if top.folder else await listing.home.folders():
        async for stored in candidates(folder):
            await pace.step()
            if call.request.is_gone:
                raise ClientGone("the client closed the connection")
            if is_match(stored):
                if count == limit:
                    await listing.finish(is_truncated=True)
                    return
                count += 1
                await listing.add(folder, stored)
    await listing.finish()


def result_limit(body: Element, namespace: str) -> int | None:
    """Return how many results the client wants at most. Raises WebError."""
    text = body.findtext(f"{namespace}limit/{namespace}nresults")
    if text is None:
        return None
    if not re.fullmatch(r"0*[1-9][0-9]{0,9}", text.strip()):
        raise WebError(400, "The limit must be a positive number.")
    return int(text.strip().lstrip("0"))


async def _read(folder: Folder, entries: Sequence[Entry]) -> AsyncIterator[Stored]:
    names: list[str] = []
    size = 0
    for entry in entries:
        names.append(entry.name)
        size += entry.size
        if len(names) == _BATCH_OBJECTS or size > _BATCH_BYTES or entry is entries[-1]:
            for stored in await folder.readable_objects(names):
                yield stored
            names, size = [], 0
