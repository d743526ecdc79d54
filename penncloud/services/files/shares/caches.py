"""Caches about shares, so that listings and polls take few reads."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Hashable, Sized
from functools import partial
from typing import Any, Final, TypeVar

from penncloud.platform.cache import Cache
from penncloud.services.base.records import RowCache
from penncloud.services.base.rights import Read
from penncloud.services.files.tree.entries import Entry, Location
from penncloud.services.files.tree.lookups import Locator, read_with_version
from penncloud.services.files.tree.tree import Storage, Tree

MAX_REMEMBERED_BYTES: Final = 16 * 1024 * 1024
_LOCATION_BYTES: Final = 400

MAX_SUMMARY_BYTES: Final = 8 * 1024 * 1024
FEW_SHARED: Final = 20
_OWNERS_BYTES: Final = 1024 * 1024

_S = TypeVar("_S", bound=Sized)


class SharedEntries:
    """Caches where shared entries are in their owners' trees. It checks no rights.

    Sync clients ask for shared entries with each poll of their root. Finding an entry by its id takes a
    request for each folder above it. But these folders stay where they are while the cell `tree` is
    unchanged. So one request reads that cell, and all entries of an owner at the places where they were last.
    """

    def __init__(self) -> None:
        # By owner and id, with the version of `tree`.
        self._known: Cache[tuple[str, str], tuple[int, Location]] = Cache(
            "shared_entries", MAX_REMEMBERED_BYTES
        )

    async def read(self, tree: Tree[Read], entry_ids: Collection[str]) -> dict[str, Entry]:
        """Return the existing entries of a tree with these ids, keyed by id. Folders include their sizes."""
        known = {each: was for each in entry_ids if (was := self._known.get((tree.user, each)))}
        # The version is read before the folders, so that a move in between makes them outdated.
        version, entries = await read_with_version(tree, [each for _, each in known.values()])
        found = {
            entry_id: entry
            for (entry_id, (was_version, _)), entry in zip(known.items(), entries, strict=True)
            if entry is not None and entry.id == entry_id and was_version == version
        }
        if unknown := [each for each in entry_ids if each not in found]:
            found |= {entry.id: entry for _, entry in await Locator(tree).entries(unknown)}
        for entry_id, entry in found.items():
            location = Location(entry.folder, entry.kind, entry.name)
            self._known.put(
                (tree.user, entry_id),
                (version, location),
                size_bytes=_LOCATION_BYTES + len(entry.name),
            )
        return found


class ShareSummaries:
    """Summaries of an owner's shares and links, with which listings mark shared entries.

    Links are stored by their tokens, so a listing needs all of them. A few cost less than asking for a stamp.
    Many are kept, so that a client that goes through all folders reads them once. `storage` does not read
    ahead.
    """

    def __init__(self, storage: Storage) -> None:
        self._storage = storage
        self._kept: RowCache[Hashable, Any] = RowCache(
            "share_summaries", storage.table, MAX_SUMMARY_BYTES, storage.common.environment.now
        )
        self._with_many: Cache[str, bool] = Cache("owners_of_many_shares", _OWNERS_BYTES)

    def is_kept(self, owner: str) -> bool:
        return bool(self._with_many.get(owner))

    async def get(
        self,
        tree: Tree[Read],
        summarize: Callable[[Tree[Read]], Awaitable[_S]],
        *,
        has_many_readers: bool = False,
    ) -> _S:
        """Return `summarize(tree)`, which has an item for each shared entry. Do not change it."""
        if has_many_readers or self.is_kept(tree.user):
            direct: Tree[Read] = Tree(self._storage, tree.user)
            summary: _S = await self._kept.get((tree.user, summarize), partial(summarize, direct))
        elif len(summary := await summarize(tree)) > FEW_SHARED:
            self._with_many.put(tree.user, True)
        return summary
