"""Background work of an agent that repeats, and survives its errors."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.task import deferLater
from twisted.logger import Logger

from penncloud.platform.errors import PennCloudError
from penncloud.rpc.errors import RpcError
from penncloud.store.table import Unavailable


class Loop:
    """Calls `step` between `start` and `stop`, with `pause_s` after each call. `subject` is for the log."""

    log = Logger()

    def __init__(
        self, clock: Any, subject: str, pause_s: float, step: Callable[[], Awaitable[None]]
    ) -> None:
        self._clock = clock
        self._subject = subject
        self.pause_s = pause_s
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
                # Others report that the cloud does not answer.
                with suppress(CancelledError, Unavailable, RpcError):
                    await self._step()
            except PennCloudError as error:
                if str(error) != logged and not self._is_stopped:
                    logged = str(error)
                    self.log.warn("{subject}: {why}", subject=self._subject, why=logged)
            except Exception:  # noqa: BLE001 - the next call may succeed
                self.log.failure("{subject}: a step has failed", subject=self._subject)
            if not self._is_stopped:
                with suppress(CancelledError):
                    await deferLater(self._clock, self.pause_s)
