"""Reads the objects, the index and the log of one collection.

The index has the entries with which a feature finds objects, for example by time or by word. The log has
the latest change of each object, from which clients synchronize.
"""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from typing import Final, TypeVar

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.blobs import is_lost, skipping_lost
from penncloud.services.base.damaged_items import readable_pages
from penncloud.services.base.records import TEXT, ChangeLog, Codec, ReadOnlyRow
from penncloud.services.collections.cells import INDEX, LOG, NAMES, OBJECTS
from penncloud.services.collections.collections import (
    Changes,
    Collection,
    Entry,
    Header,
    StoredObject,
    UnknownToken,
    is_name,
)
from penncloud.store.table import PAGE_CELLS, StorageFailed
from penncloud.store.wire.limits import MAX_SCAN_CELLS

_TOKEN: Final = re.compile(r"([0-9a-f]*)-([0-9]{1,14})(?:-([0-9]{1,14}))?")
_V = TypeVar("_V")


@frozen
class Contents:
    """A read-only view of the items in a calendar or address book. The methods raise Unavailable."""

    _row: ReadOnlyRow
    collection: Collection

    async def objects(self, names: Sequence[str]) -> list[StoredObject]:
        """Return the objects with these names, skipping missing ones.

        A damaged one is skipped among several. Alone, it raises StorageFailed.
        """
        return await (self._read(names) if len(names) == 1 else self.readable_objects(names))

    async def find(self, name: str) -> StoredObject | Entry | None:
        """Return an object, or None if it is missing. Of a damaged one, return its entry in the log."""
        try:
            return next(iter(await self._read([name])), None)
        except StorageFailed as error:
            if is_lost(error) and (found := [x async for x in self.entries() if x.name == name]):
                return found[-1]
            raise

    async def damaged_entry(self, name: str) -> Entry | None:
        """Return the entry of an object if it is damaged."""
        found = await self.find(name)
        return found if isinstance(found, Entry) else None

    async def readable_objects(self, names: Sequence[str]) -> list[StoredObject]:
        """Return the objects with these names, skipping missing and damaged ones."""
        with skipping_lost():
            return await self._read(names)
        found = []
        for name in names:
            with skipping_lost():
                found += await self._read([name])
        return found

    async def _read(self, names: Sequence[str]) -> list[StoredObject]:
        objects, names = OBJECTS.under(self.collection.id), list(filter(is_name, names))
        found = await self._row.get_many([objects[name] for name in names])
        return [_object(name, *x) for name, x in zip(names, found, strict=True) if x]

    async def data_of(self, name: str) -> bytes:
        """Return the bytes of an object, which are empty if it does not exist."""
        return b"".join(each.data for each in await self.objects([name]))

    async def all_objects(self) -> AsyncIterator[StoredObject]:
        """Yield all objects, except damaged ones."""
        async for page in readable_pages(self._row, OBJECTS.under(self.collection.id)):
            for name, (header, data) in zip(page.keys(), page.values(), strict=True):
                yield _object(name, header, data)

    async def damaged_names(self) -> AsyncIterator[str]:
        """Yield the names of the objects that `all_objects` skips."""
        span = OBJECTS.under(self.collection.id)
        async for page in self._row.pages(span, max_value=0):
            names = page.keys()
            if not await self._are_readable(names):
                for name in names:
                    if not await self._are_readable([name]):
                        yield name

    async def _are_readable(self, names: Sequence[str]) -> bool:
        with skipping_lost():
            await self._read(names)
            return True
        return False

    async def names_of(self, uids: Sequence[str]) -> dict[str, str]:
        """Return the names of the objects with these UIDs, keyed by UID."""
        names = NAMES.under(self.collection.id)
        found = await self._row.get_many([names[uid] for uid in uids])
        return {uid: name for uid, name in zip(uids, found, strict=True) if name is not None}

    async def entries(self) -> AsyncIterator[Entry]:
        """Yield an entry for each object. One that changes meanwhile can appear twice."""
        async for page in self._row.pages(LOG.under(self.collection.id)):
            for entry in page.values():
                if entry.etag:
                    yield entry

    async def index(
        self, codec: Codec[_V], start: str, stop: str
    ) -> AsyncGenerator[tuple[str, str, _V]]:
        """Yield key, name and value of the index entries with `start` <= key < `stop`, in this order."""
        span = INDEX.under(self.collection.id).since(start).before(stop)
        async for page in self._row.pages(span):
            for position, value in zip(page.keys(), page.values(), strict=True):
                key, _, name = position.partition("\0")
                yield key, name, codec.decode(value)

    async def index_ranges(
        self,
        codec: Codec[_V],
        ranges: Sequence[tuple[str, str]],
        expected: int = PAGE_CELLS,
        heads: Sequence[tuple[str, str, int]] = (),
    ) -> AsyncIterator[tuple[str, str, _V]]:
        """Yield the index entries of several key ranges. One request reads `expected` entries of each.

        `heads` are additional ranges for that request, each with the most entries that it yields.
        """
        index = INDEX.under(self.collection.id)
        spans = [index.since(start).before(stop) for start, stop in ranges]
        limit = min(expected, PAGE_CELLS, MAX_SCAN_CELLS // (len(spans) + len(heads)))
        limits = [limit] * len(spans) + [min(limit, most) for _, _, most in heads]
        spans += [index.since(start).before(stop) for start, stop, _ in heads]
        loaded = await self._row.load([], [x.first(y) for x, y in zip(spans, limits, strict=True)])
        for number, span in enumerate(spans):
            page = loaded.page(span)
            while True:
                for position, value in zip(page.keys(), page.values(), strict=True):
                    key, _, name = position.partition("\0")
                    yield key, name, codec.decode(value)
                if not page.more or number >= len(ranges):
                    break
                page = await self._row.page(span.after(page[-1] if page else None), PAGE_CELLS)

    async def index_after(
        self, prefix: str, position: str, limit: int, *, is_inclusive: bool = False
    ) -> list[tuple[str, str, str]]:
        """Return up to `limit` index entries whose keys have a prefix. Fewer than `limit` means no more.

        They follow `position`, which is empty or has the rest of a key, a NUL and a name. The keys that are
        returned lack the prefix, too. The values are strings.
        """
        span = INDEX.under(self.collection.id).starting_with(prefix)
        span = span.since(prefix + position) if is_inclusive else span.after(prefix + position)
        page = await self._row.take(span, limit)
        found = zip(page.keys(), map(TEXT.decode, page.values()), strict=True)
        parts = ((each.removeprefix(prefix).partition("\0"), value) for each, value in found)
        return [(key, name, value) for (key, _, name), value in parts]

    async def first_key(self, start: str, stop: str) -> str:
        """Return the first index key in a range, or ""."""
        found = await self._row.first(INDEX.under(self.collection.id).since(start).before(stop))
        return "" if found is None else found.key.partition("\0")[0]

    async def index_values(self, codec: Codec[_V], key: str, names: Sequence[str]) -> dict[str, _V]:
        """Return the value of one index key for each of the given objects, keyed by object name."""
        index, names = INDEX.under(self.collection.id), list(filter(is_name, names))
        found = await self._row.get_many([index[f"{key}\0{name}"] for name in names])
        return {
            name: codec.decode(x) for name, x in zip(names, found, strict=True) if x is not None
        }

    async def changes(self, token: str, limit: int) -> Changes:
        """Return up to `limit` changes after a token; for "", all objects. Raises UnknownToken."""
        collection = self.collection
        match = _TOKEN.fullmatch(token or f"{collection.epoch}-0-{collection.floor}")
        if match is None:
            raise UnknownToken(tr("the sync token is unknown"))
        # A first synchronization needs none of the deletions that were forgotten when it began.
        last, floor = int(match[2]), int(match[3] or match[2])
        is_ours = match[1] == collection.epoch or last == 0
        if not is_ours or last > collection.sequence or floor < collection.floor:
            raise UnknownToken(tr("the sync token is unknown or too old"))
        if last == collection.sequence:
            return Changes((), collection.token, more=False)
        log = ChangeLog(LOG.under(collection.id))
        page = await log.read(self._row, last, min(limit + 1, MAX_SCAN_CELLS))
        more, found = page.more or len(page) > limit, page.values()[:limit]
        latest = {each.name: each for each in found}
        reached = page[len(found) - 1].key if found else last
        if not more:
            reached = max(reached, collection.sequence)
        entries = [each for each in latest.values() if each.etag or token]
        suffix = f"-{floor}" if reached < floor else ""
        return Changes(entries, f"{collection.epoch}-{reached}{suffix}", more)


def _object(name: str, header: Header, data: bytes) -> StoredObject:
    return StoredObject(
        name=name,
        uid=header.uid,
        etag=header.etag,
        modified=header.modified,
        data=data,
        notes=header.notes,
        header=header,
    )
