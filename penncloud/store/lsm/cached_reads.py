"""Reads of cells that do not make the reactor wait for the disk with the large values.

Within `with engine.cached_reads:`, a read raises NotCached if it needs a large value that is not in the page
cache. `CachedReads.repeat` then loads the value in a thread, and executes the whole request again.

Only that last execution counts, and it runs in one turn of the reactor. So it sees one state of the tablet,
and passes the same checks as a request that has just arrived. A reference always means the same bytes, so
a loaded value cannot be outdated.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Final, TypeVar

from twisted.internet.defer import Deferred

from penncloud.store.lsm.errors import Overloaded, TableDamaged
from penncloud.store.lsm.values import NotCached, ValueReader

# Requests that wait for the disk.
MAX_WAITING: Final = 256
# What one request may load, with at least `_MIN_BYTES` for each value. No page needs so much, unless its
# cells are overwritten faster than the disk reads them.
MAX_LOADED_BYTES: Final = 16 * 1024 * 1024
_MIN_BYTES: Final = 4096

_T = TypeVar("_T")


class CachedReads:
    """A context in which reads use only cached large values. It must not contain an `await`."""

    def __init__(self, values: ValueReader) -> None:
        self._values = values
        self._waiting = 0
        # How many waiting requests need each item of `values.loaded`.
        self._users: Counter[tuple[bytes, int]] = Counter()

    def __enter__(self) -> None:
        self._values.may_block = False
        self._values.used_loads = 0

    def __exit__(self, kind: object, error: object, traceback: object) -> None:
        self._values.may_block = True

    async def repeat(
        self,
        execute: Callable[[], _T | Deferred[_T]],
        missing: NotCached,
        *,
        may_refuse: bool = True,
    ) -> _T:
        """Return the result of `execute`, which has raised `missing`, once it has all its values.

        With `may_refuse`, the number of waiting requests is limited. Raises Overloaded, and the other
        exceptions of `execute`.
        """
        if may_refuse and self._waiting >= MAX_WAITING:
            raise Overloaded("too many reads wait for the disk")
        self._waiting += 1
        held: list[tuple[bytes, int]] = []
        loaded_bytes = 0
        try:
            while loaded_bytes < MAX_LOADED_BYTES:
                part = missing.reference, missing.size_bytes
                await self._load(part)
                held.append(part)
                loaded_bytes += max(missing.size_bytes, _MIN_BYTES)
                try:
                    result = execute()
                    return await result if isinstance(result, Deferred) else result
                except NotCached as error:
                    missing = error
            raise Overloaded("the cells change faster than the disk reads them")
        finally:
            self._waiting -= 1
            for part in held:
                self._release(part)

    async def _load(self, part: tuple[bytes, int]) -> None:
        reference, size_bytes = part
        try:
            value = await self._values.read_in_thread(reference)
        except TableDamaged as error:
            # It is damage only if a cell still has the value. Otherwise its space may have been freed.
            self._values.loaded[part] = error
        else:
            self._values.loaded[part] = value[:size_bytes]
        self._users[part] += 1

    def _release(self, part: tuple[bytes, int]) -> None:
        self._users[part] -= 1
        if not self._users[part]:
            del self._users[part]
            del self._values.loaded[part]
