"""The files and folders that a user has marked as favourites, also in folders that others share.

A mark refers to an id, so it survives renames, moves and the trash, and no other user sees it.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import compress
from typing import Final

from penncloud.services.base.records import MARK
from penncloud.services.base.rights import Edit
from penncloud.services.files.tree.entries import Entry, stored_id
from penncloud.services.files.tree.rows import FILE_ROWS
from penncloud.services.files.tree.tree import Tree

FAVOURITES: Final = FILE_ROWS.columns(
    "favourite/ID", MARK, "this file or folder is a favourite of the user"
)
# Up to this many favourites are read with one scan. Additional ones are looked up for each entry.
_SCANNED: Final = 1000


class Favourites:
    """The favourites of the owner of a tree, for one request. Entries are given as `Home` returns them."""

    def __init__(self, tree: Tree[Edit]) -> None:
        self._tree = tree
        self._marked: set[str] = set()
        # All marks up to this id are in `_marked`; with None, all are.
        self._read_until: str | None = ""

    @property
    def ids(self) -> list[str]:
        """The ids of the favourite files and folders that have been loaded so far."""
        return sorted(self._marked)

    def includes(self, entry: Entry) -> bool:
        """Return whether an entry is a favourite. Call `load` or `load_all` first."""
        return stored_id(entry.id) in self._marked

    async def load(self, entries: Sequence[Entry]) -> None:
        """Load from the store which of these files and folders are favourites."""
        row = self._tree.row
        if self._read_until == "":
            page = await row.page(FAVOURITES, _SCANNED)
            self._marked.update(page.keys())
            self._read_until = page[-1].key if page.more else None
        if self._read_until is not None:
            ids = (stored_id(entry.id) for entry in entries)
            unknown = [each for each in ids if each > self._read_until]
            self._marked.update(
                compress(unknown, await row.get_many([FAVOURITES[each] for each in unknown]))
            )

    async def load_all(self) -> None:
        """Read all marks, to search through many entries."""
        self._marked = set(await self._tree.row.keys(FAVOURITES))
        self._read_until = None

    async def candidates(self) -> list[str]:
        """Return the ids of all favourites of the user. Some of these entries may be gone."""
        await self.load_all()
        return self.ids

    async def mark(self, entry: Entry, *, is_favourite: bool) -> None:
        """Add an entry to the favourites, or remove it."""
        row, column = self._tree.writable_row(), FAVOURITES[stored_id(entry.id)]
        if is_favourite:
            await row.mark(column)
        else:
            await row.delete(column)
