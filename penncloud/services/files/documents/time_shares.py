"""Limits the time that the updates of one user or link take in all rooms of a process."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from penncloud.platform.cache import ENTRY_BYTES, Cache
from penncloud.services.files.documents.access import Visitor
from penncloud.services.files.documents.shared_text import TextSpoiled

_SHARE: Final = 0.2
_BURST_S: Final = 0.25
# A spoiled text has to be loaded again.
_RELOAD_S: Final = 1.0
_LONGEST_WAIT_S: Final = 30.0
_MAX_VISITORS: Final = 5000


class TimeShares:
    """A leaky bucket for each visitor. `seconds` is the reactor's clock."""

    def __init__(self, seconds: Callable[[], float]) -> None:
        self._seconds = seconds
        self._busy: set[Visitor] = set()
        self._next_s: Cache[Visitor, float] = Cache("document_rates", _MAX_VISITORS * ENTRY_BYTES)

    def must_wait(self, visitor: Visitor) -> bool:
        return visitor in self._busy or (self._next_s.get(visitor) or 0.0) > self._seconds()

    @contextmanager
    def spending(self, visitor: Visitor, free_s: float) -> Iterator[None]:
        """Count the time that an update takes beyond `free_s`."""
        began_s, extra_s = self._seconds(), 0.0
        self._busy.add(visitor)
        try:
            yield
        except TextSpoiled:
            extra_s = _RELOAD_S
            raise
        finally:
            self._busy.remove(visitor)
            now_s = self._seconds()
            spent_s = max(0.0, now_s - began_s - free_s) + extra_s
            next_s = max(self._next_s.get(visitor) or 0.0, began_s - _BURST_S / _SHARE)
            self._next_s.put(visitor, min(next_s + spent_s / _SHARE, now_s + _LONGEST_WAIT_S))
