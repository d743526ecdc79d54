"""Uploads to the same name take turns within a process.

Otherwise only one of them would succeed in each round of reading and writing, and the same one could lose
every round.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final
from weakref import WeakValueDictionary

from twisted.internet.defer import DeferredLock
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.interfaces import IReactorTime

from penncloud.store.table import Unavailable

MAX_TURN_WAIT_S: Final = 30.0


class UploadTurns:
    """A lock for each name to which this process is storing a file."""

    def __init__(self, clock: IReactorTime) -> None:
        self._clock = clock
        self._turns: WeakValueDictionary[tuple[str, str, str], DeferredLock]
        self._turns = WeakValueDictionary()

    @asynccontextmanager
    async def turn(self, owner: str, folder_id: str, name: str) -> AsyncIterator[bool]:
        """Wait for the earlier uploads to a name, and yield whether there were any. Raises Unavailable."""
        lock = self._turns.setdefault((owner, folder_id, name), DeferredLock())
        has_to_wait, acquired = lock.locked, lock.acquire()
        try:
            await (acquired.addTimeout(MAX_TURN_WAIT_S, self._clock) if has_to_wait else acquired)
        except DeferredTimeout as error:
            raise Unavailable("earlier uploads of this file are still being stored") from error
        try:
            yield has_to_wait
        finally:
            lock.release()
