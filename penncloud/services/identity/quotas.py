"""Quotas: how many bytes of files and mails a user stores, and how many are allowed.

Rows
    files/NAME, mail/NAME   used      sum of the sizes of all files or mails in this row, a counter
                            counted   empty; `used` includes what was stored by version 0.2

Every mutation that adds or removes files or mails also changes `used`. A mutation changes only one row, so
files and mails have separate counters. Only the counter of files has a maximum. Mail is checked before it is
received, so messages that arrive at the same time can exceed the quota. The quota itself is a field of the
account.

Version 0.2 had no counters, so the first cleanup of a user's data computes them.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Mapping
from typing import Final

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.sizes import size_text
from penncloud.services.base.concurrency import gather
from penncloud.services.identity.accounts import find_account
from penncloud.store.table import (
    AddToCell,
    Conflict,
    IfVersion,
    PutCell,
    SubOperation,
    Table,
)
from penncloud.store.wire.limits import MAX_COUNTER

_USED: Final = b"used"
_COUNTED: Final = b"counted"
# The sizes are added up again if they change meanwhile, at most so many times. Then the next cleanup tries.
_ATTEMPTS: Final = 5


class QuotaExceeded(PennCloudError):
    """The user has not enough space. The message tells what to do."""


@frozen
class Usage:
    """Sizes in bytes. A quota of 0 is no limit."""

    files: int
    mails: int
    quota: int

    @property
    def total(self) -> int:
        return self.files + self.mails

    @property
    def free(self) -> int:
        """Free space in bytes."""
        return max(0, self.quota - self.total) if self.quota else MAX_COUNTER

    @property
    def max_files_bytes(self) -> int:
        """The maximum of the counter of files."""
        return min(self.files + self.free, MAX_COUNTER)

    def can_store(self, size_bytes: int) -> bool:
        """Return whether so much can be added. If the quota is used up, not even an empty file can.

        The size is negative if a file is replaced by a smaller one.
        """
        return size_bytes < 0 or (self.free > 0 and size_bytes <= self.free)

    def check(self, size_bytes: int) -> None:
        """Raise QuotaExceeded if so much cannot be added, see `can_store`."""
        if not self.can_store(size_bytes):
            raise self.refusal({"files with versions and trash": self.files, "mail": self.mails})

    def refusal(self, parts: Mapping[str, int]) -> QuotaExceeded:
        """Return the error for the user whose space this is. `parts` names what takes the space."""
        taken = ", ".join(f"{name} {size_text(size)}" for name, size in parts.items() if size)
        if not taken:
            return QuotaExceeded(
                f"there is not enough space: you have {size_text(self.quota)}; ask the "
                "administrator for more"
            )
        return QuotaExceeded(
            f"there is not enough space: {size_text(self.free)} of {size_text(self.quota)} are "
            f"free (used: {taken}); delete what you do not need, or ask the administrator for more"
        )


class Quotas:
    """The quotas of all users. `default_bytes` is for accounts without one of their own (0: no limit)."""

    def __init__(self, table: Table, default_bytes: int = 0) -> None:
        self._table = table
        self._default_bytes = default_bytes

    async def usage(self, name: str) -> Usage:
        files, mails, quota = await gather(
            (self._used(b"files/", name), self._used(b"mail/", name), self._quota(name))
        )
        return Usage(files, mails, quota)

    async def check(self, name: str, size_bytes: int = 0) -> None:
        """Raise QuotaExceeded if the user cannot add so much, see `Usage.can_store`."""
        (await self.usage(name)).check(size_bytes)

    async def can_store(self, name: str, quota: int | None, size_bytes: int) -> bool:
        """Return whether so much can be added, see `Usage.can_store`. `quota` is that of the account."""
        quota = self._default_bytes if quota is None else quota
        if not quota:
            return True
        files, mails = await gather((self._used(b"files/", name), self._used(b"mail/", name)))
        return Usage(files, mails, quota).can_store(size_bytes)

    async def _quota(self, name: str) -> int:
        account = await find_account(self._table, name)
        return self._default_bytes if account is None or account.quota is None else account.quota

    async def _used(self, area: bytes, name: str) -> int:
        cell = await self._table.get(area + name.encode(), _USED)
        # Files that were not counted may have been deleted.
        return 0 if cell is None else max(0, int(cell.value))


def add_to_used(size_bytes: int, maximum: int = MAX_COUNTER) -> list[SubOperation]:
    """Return the operations that count added files or mails, or removed ones if the size is negative.

    Moving files needs them too, with 0, so that `compute_used` notices it.
    """
    return [AddToCell(_USED, size_bytes, maximum)]


async def compute_used(table: Table, row: bytes, sizes: Callable[[], AsyncIterator[int]]) -> None:
    """Compute the counter of a row if that was not done before. `sizes` yields all sizes."""
    if await table.get(row, _COUNTED) is not None:
        return
    for _ in range(_ATTEMPTS):
        used = await table.get(row, _USED)
        total = 0
        async for size in sizes():
            total += size
        operations: list[SubOperation] = [
            IfVersion(_USED, 0 if used is None else used.version),
            PutCell(_USED, str(total).encode()),
            PutCell(_COUNTED, b""),
        ]
        try:
            await table.mutate(row, operations)
        except Conflict:
            continue  # Files or mails were added, moved or removed meanwhile.
        return
