"""A table for dry runs: it reads a cloud's rows, and keeps all changes to itself."""

from __future__ import annotations

from collections.abc import Callable

from twisted.internet.defer import DeferredLock

from penncloud.services.backups.storage.layers import SavedCell
from penncloud.services.backups.storage.saved_table import SavedTable
from penncloud.store.table import BLOB_ROWS, Cell, Page, Subscription, Table, scan_all
from penncloud.store.wire.messages import GetMany, Mutation, Reply


class TrialTable(SavedTable):
    """Copies each row of `source` to a temporary database at its first use.

    It forgets the chunks of large contents at once, so it needs no room for the files of a restore.
    """

    def __init__(self, source: Table) -> None:
        super().__init__()
        self._cloud = source
        self._fetched: set[bytes] = set()
        self._copying = DeferredLock()

    async def get(self, row: bytes, col: bytes, *, deadline_s: float | None = None) -> Cell | None:
        if row.startswith(BLOB_ROWS):
            return await self._cloud.get(row, col, deadline_s=deadline_s)
        await self._fetch(row)
        return await super().get(row, col)

    async def scan(
        self,
        row: bytes,
        start: bytes = b"",
        stop: bytes = b"",
        *,
        limit: int = 100,
        reverse: bool = False,
        max_value: int | None = None,
        deadline_s: float | None = None,
    ) -> Page:
        await self._fetch(row)
        return await super().scan(
            row, start, stop, limit=limit, reverse=reverse, max_value=max_value
        )

    def watch(self, row: bytes, callback: Callable[[int], None]) -> Subscription:
        return self._cloud.watch(row, callback)

    async def _read_cells(self, request: GetMany, deadline_s: float | None) -> Page:
        await self._fetch(request.row)
        return await super()._read_cells(request, deadline_s)

    async def _mutate(self, request: Mutation, deadline_s: float | None) -> Reply:
        await self._fetch(request.row)
        reply = await super()._mutate(request, deadline_s)
        if request.row.startswith(BLOB_ROWS):
            self._database.execute("DELETE FROM cells WHERE row = ?", (request.row,))
        return reply

    async def _fetch(self, row: bytes) -> None:
        if row in self._fetched or row.startswith(BLOB_ROWS):
            return
        async with self._copying:
            if row not in self._fetched:
                async for cell in scan_all(self._cloud, row):
                    self.add([SavedCell(row, cell.col, cell.version, cell.size, cell.value)])
                self._fetched.add(row)
