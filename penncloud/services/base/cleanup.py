"""Periodic cleanup: deletes data that is no longer used, for one account after the other.

Every frontend does this. Cleanup functions can run on several servers at the same time; random delays spread
the load.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import Any, Final

from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.task import deferLater
from twisted.logger import Logger

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError

_ROUND_S: Final = 300.0
_PAUSE_S: Final = 0.05


class PeriodicCleanup:
    """Calls each of `functions` with the name of every account, again and again.

    `names` yields the names. `round_s` is the mean time between two rounds, `pause_s` the time between two
    accounts.
    """

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        names: Callable[[], AsyncIterator[str]],
        functions: Sequence[Callable[[str], Awaitable[Any]]],
        *,
        round_s: float = _ROUND_S,
        pause_s: float = _PAUSE_S,
    ) -> None:
        self._environment = environment
        self._names = names
        self._functions = functions
        self._round_s = round_s
        self._pause_s = pause_s
        self._running: Deferred[None] | None = None
        self._is_stopped = False

    def start(self) -> None:
        self._running = Deferred.fromCoroutine(self._run())
        self._running.addErrback(lambda failure: failure.trap(CancelledError))
        self._running.addErrback(lambda failure: self.log.failure("cleanup stopped", failure))

    def stop(self) -> None:
        """Cancel the current round. The next server that starts a round does the rest."""
        self._is_stopped = True
        running, self._running = self._running, None
        if running is not None:
            running.cancel()

    async def _run(self) -> None:
        while True:
            await self._sleep(self._round_s * self._environment.random.uniform(0.5, 1.5))
            try:
                async for name in self._names():
                    await self._clean_up(name)
                    await self._sleep(self._pause_s)
            except PennCloudError as error:
                self.log.info("cleanup interrupted until the next round: {error}", error=error)

    async def _clean_up(self, name: str) -> None:
        for function in self._functions:
            try:
                await function(name)
            except PennCloudError as error:
                self.log.warn("cleanup for {name} failed: {error}", name=name, error=error)
            except CancelledError:
                raise
            except Exception:  # noqa: BLE001 - damaged data of one user must not stop it for all others
                self.log.failure("cleanup for {name} failed", name=name)

    async def _sleep(self, seconds: float) -> None:
        if self._is_stopped:
            # The cancelled function has raised another error than CancelledError, as clients of networks do.
            raise CancelledError
        await deferLater(self._environment.reactor, seconds, lambda: None)
