"""Row stamps: numbers that change whenever a row changes. See `Table.row_stamps`.

A row gets a new number when a client asks for its stamp, and loses it when it changes. Nothing is stored
or replicated, and forgetting is always correct. Each start of a server begins at a random number. So stamps
do not come back after a failover or a restore, as the versions of a tablet can.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import count
from typing import Final

from penncloud.store.lsm.entry import Entry

MAX_STAMPS_BYTES: Final = 16 * 1024 * 1024
_STAMP_BYTES: Final = 120  # besides the name of its row


class RowStamps:
    """Gives each row of a server a number (stamp) that is replaced whenever the row changes."""

    def __init__(self, first: int = 1) -> None:
        self._numbers = count(first)
        self._stamps: dict[bytes, int] = {}
        self._size_bytes = 0

    def of(self, row: bytes) -> int:
        stamp = self._stamps.get(row)
        if stamp is None:
            if self._size_bytes >= MAX_STAMPS_BYTES:
                self.clear()
            stamp = self._stamps[row] = next(self._numbers)
            self._size_bytes += len(row) + _STAMP_BYTES
        return stamp

    def forget_changed(self, entries: Iterable[Entry]) -> None:
        if self._stamps:
            for row in {effect.row for entry in entries for effect in entry.effects}:
                if self._stamps.pop(row, 0):
                    self._size_bytes -= len(row) + _STAMP_BYTES

    def clear(self) -> None:
        self._stamps.clear()
        self._size_bytes = 0
