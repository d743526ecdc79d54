"""Reading shared files and folders, which sync clients ask for with each poll of their root.

Finding an entry by its id takes a request for each folder above it. But these folders stay where they are
while the cell `tree` is unchanged. So one request reads that cell, and all entries of an owner at the places
where they were last.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from penncloud.platform.cache import Cache
from penncloud.services.base.rights import Read
from penncloud.services.files.tree.entries import Entry, Location
from penncloud.services.files.tree.lookups import Locator, read_with_version
from penncloud.services.files.tree.tree import Tree

MAX_REMEMBERED_BYTES: Final = 16 * 1024 * 1024
_LOCATION_BYTES: Final = 400


class SharedEntries:
    """The locations that this process has read. It knows nothing about rights."""

    def __init__(self) -> None:
        # By owner and id, with the version of `tree`.
        self._known: Cache[tuple[str, str], tuple[int, Location]] = Cache(
            "shared_entries", MAX_REMEMBERED_BYTES
        )

    async def read(self, tree: Tree[Read], entry_ids: Collection[str]) -> dict[str, Entry]:
        """Return those entries of a tree that exist by their ids, folders with their sizes."""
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
