"""The list of the owners of a shared blob. The last one to leave deletes the chunks.

A blob without a list has only its first owner. Each copy is a cell, and not a count, so every step can be
repeated. The first owner has no cell while it keeps the blob. So a copy that comes too late cannot bring it
back into the list.

    copy      add the cell of the copy, and then check that the reference that was copied still exists
    leave     after the reference is gone: delete the cell of the copy, or as the first owner add `left`
    delete    if only `left` remains, delete the chunks and then `left`

Copying and leaving both write first and then read. So if they overlap, at least one sees the other.
"""

from __future__ import annotations

from typing import Final

from penncloud.services.base.records import MARK, WHOLE_ROW, RowKind
from penncloud.store.table import Table

BLOB_OWNER_ROWS: Final = RowKind(
    "blob-owners/{blob}", "The copies that share the chunks of a blob. Most blobs have none."
)
_COPIES: Final = BLOB_OWNER_ROWS.columns("copy/BLOB", MARK, "this blob reads the same chunks")
_LEFT: Final = BLOB_OWNER_ROWS.column("left", MARK, "the blob itself has been deleted")


class BlobOwners:
    """The owners of the chunks that are stored under `content_id`. An owner is given by its blob's id."""

    def __init__(self, table: Table, content_id: str) -> None:
        self._content_id = content_id
        self._row = BLOB_OWNER_ROWS.open(table, content_id)
        self._has_left = False

    async def is_shared(self) -> bool:
        return await self._row.has_any()

    async def add(self, blob_id: str) -> None:
        """Make sure that a blob counts as an owner."""
        if blob_id != self._content_id:
            await self._row.mark(_COPIES[blob_id])
        elif await self.is_shared():
            await self._row.delete(_LEFT)

    async def remove(self, blob_id: str) -> bool:
        """Remove an owner. Return whether none is left; then delete the chunks and call `forget`."""
        is_first = blob_id == self._content_id
        if not is_first:
            await self._row.delete(_COPIES[blob_id])
        has_copies = await self._read()
        if is_first and has_copies:
            await self._row.mark(_LEFT)
            has_copies = await self._read()
        return not has_copies and (is_first or self._has_left)

    async def forget(self) -> None:
        """Delete the list, after the chunks."""
        if self._has_left:
            await self._row.delete(_LEFT)

    async def _read(self) -> bool:
        """Return whether there are copies. If not, the same read finds `left`, which follows them."""
        first = await self._row.first(WHOLE_ROW, max_value=0)
        self._has_left = first is not None and first.column.name == _LEFT.name
        return first is not None and not self._has_left
