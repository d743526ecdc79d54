"""Background work that repeats, and survives its errors."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.task import deferLater
from twisted.logger import Logger

from penncloud.platform.errors import PennCloudError


class Loop:
    """Calls `step` between `start` and `stop`, with a pause after each call."""

    log = Logger()

    def __init__(self, clock: Any, pause_s: float, step: Callable[[], Awaitable[None]]) -> None:
        self._clock = clock
        self._pause_s = pause_s
        self._step = step
        self._running: Deferred[None] | None = None
        # A call can turn the cancellation into its own error.
        self._is_stopped = False

    def start(self) -> None:
        self._running = Deferred.fromCoroutine(self._run())

    def stop(self) -> None:
        self._is_stopped = True
        if self._running is not None:
            self._running.cancel()

    async def _run(self) -> None:
        logged = ""
        while not self._is_stopped:
            try:
                with suppress(CancelledError):
                    await self._step()
            except PennCloudError as error:
                if str(error) != logged and not self._is_stopped:
                    logged = str(error)
                    self.log.info("DNS: {why}", why=logged)
            except Exception:  # noqa: BLE001 - the next call may succeed
                self.log.failure("keeping the DNS records has failed")
            if not self._is_stopped:
                with suppress(CancelledError):
                    await deferLater(self._clock, self._pause_s)
