"""Logs the errors of background work."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from twisted.logger import Logger


@contextmanager
def failures_logged(log: Logger, message: str) -> Iterator[None]:
    """Like `Logger.failuresHandled`, for a block that awaits. Discarding its coroutine is no failure."""
    try:
        yield
    except Exception:  # noqa: BLE001 - nobody else would see it
        log.failure(message)
