"""The method PROPFIND (RFC 4918, 9.1)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import aclosing

from attrs import evolve

from penncloud.services.files import ROOT, Entry, NoSuchEntry
from penncloud.services.files.favourites import FAVOURITE, is_shared
from penncloud.services.files.locks import Path
from penncloud.web.core.conditions import check_conditions
from penncloud.web.dav.core.call import Call
from penncloud.web.dav.core.depth import covered
from penncloud.web.dav.core.properties import (
    LOCKDISCOVERY,
    OWNER_ID,
    OWNER_NAME,
    QUOTA_AVAILABLE,
    QUOTA_USED,
    Context,
    Property,
    Responses,
    requested_names,
)
from penncloud.web.dav.core.xml import MultistatusStream, PropertyQuery


class Describer:
    """Reads what the requested properties need besides the entries, and writes the `response` elements.

    Owner, locks and free space are read once for the user's own files, and once for each shared folder.
    """

    def __init__(
        self,
        call: Call,
        properties: Mapping[str, Property],
        query: PropertyQuery,
        context: Context,
    ) -> None:
        self._call = call
        self._query = query
        self._context = context
        self._properties = properties
        self._names = frozenset(requested_names(properties, query))
        # By the name of the shared file or folder in the root; "" for the user's own files.
        self._responses: dict[str, Responses] = {}

    async def describe(
        self, found: Sequence[tuple[Path, Entry]], stream: MultistatusStream
    ) -> None:
        """Write the elements for files and folders with their paths."""
        if FAVOURITE in self._names and self._context.favourites is not None:
            await self._context.favourites.load([entry for _, entry in found])
        for path, entry in found:
            share = path[0] if is_shared(entry) else ""
            if share not in self._responses:
                try:
                    context = await self._load(share)
                except NoSuchEntry:
                    continue  # The share has just ended.
                self._responses[share] = Responses(self._properties, self._query, context)
            await stream.add(self._responses[share].response(entry, path))

    async def _load(self, share: str) -> Context:
        home, context = self._call.home, self._context
        needs_usage = not self._names.isdisjoint((QUOTA_AVAILABLE, QUOTA_USED))
        needs_owner = not self._names.isdisjoint((OWNER_ID, OWNER_NAME))
        folder_id: str | None = ROOT
        if share and (needs_usage or needs_owner):
            top = await home.lookup((share,))
            context = evolve(context, sharer=top.owner)
            folder_id = top.id if top.is_folder else None
        if needs_usage and folder_id is not None:
            context = evolve(context, usage=await home.usage(folder_id))
        if LOCKDISCOVERY in self._names:
            context = evolve(context, locks=await self._call.locks_for((share,) if share else ()))
        return context


async def propfind(call: Call, describer: Describer) -> None:
    request = call.request
    # Without the header, the RFC recommends infinity. Clients that omit it expect one level, as in Nextcloud.
    depth = call.depth("1")
    entry = await call.entry()
    check_conditions(request, entry)
    stream = MultistatusStream(request)
    async with aclosing(covered(call.home, call.path, entry, depth)) as pages:
        async for found in pages:
            await describer.describe(found, stream)
    await stream.finish()
