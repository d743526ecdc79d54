"""Senders whose messages may load images from other servers. They are one cell of the user's mailbox."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.mail.mailbox_reader import mailbox_row
from penncloud.store.table import Table

# The oldest senders are forgotten.
MAX_SENDERS: Final = 500
_COLUMN: Final = b"image-senders"


class ImageSenders:
    """The senders that one user allows. Addresses are in lower case."""

    def __init__(self, table: Table, user: str) -> None:
        self._table = table
        self._row = mailbox_row(user)

    async def contains(self, address: str) -> bool:
        return bool(address) and address in (await self._read())[0]

    async def add(self, address: str) -> None:
        await self._change(lambda old: [*(each for each in old if each != address), address])

    async def remove(self, address: str) -> None:
        await self._change(lambda old: [each for each in old if each != address])

    @retry_on_conflict
    async def _change(self, change: Callable[[list[str]], list[str]]) -> None:
        senders, version = await self._read()
        value = msgspec.json.encode(change(senders)[-MAX_SENDERS:])
        await self._table.put_if_version(self._row, _COLUMN, version, value)

    async def _read(self) -> tuple[list[str], int]:
        """Return the senders and the version of the cell."""
        cell = await self._table.get(self._row, _COLUMN)
        if cell is None:
            return [], 0
        return msgspec.json.decode(cell.value, type=list[str]), cell.version
