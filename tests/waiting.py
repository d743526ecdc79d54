"""Waiting for other processes."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

# Long enough for a busy machine. Only tests that fail wait for so long.
PATIENCE_S: Final = 180
_LOOK_S = 0.05
_MAX_LOOK_S = 0.5


def wait_until(
    condition: Callable[[], bool],
    what: str | Callable[[], str],
    within_s: float,
    look_s: float = _LOOK_S,
) -> None:
    """Return when `condition()` is true. Raises AssertionError with the text `what` if that takes too long.

    `look_s`: minimum of seconds between two calls of `condition`.
    """
    deadline = time.monotonic() + within_s
    while True:
        started = time.monotonic()
        if condition():
            return
        if time.monotonic() >= deadline:
            raise AssertionError(what if isinstance(what, str) else what())
        # A condition that runs a command must not take the processor from what it waits for.
        time.sleep(max(look_s, min(2 * (time.monotonic() - started), _MAX_LOOK_S)))
