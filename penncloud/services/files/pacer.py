"""Spaces out the notifications of sync clients, each of which answers with several requests.

A team can have thousands of members. If their clients kept the process busy, every step of any other request
would wait in a queue. So the pace adapts to the machine and to its other work.
"""

from __future__ import annotations

from collections.abc import Sized
from typing import Final, Protocol

from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater

from penncloud.platform.environment import Environment
from penncloud.services.base.follower import Follower

# The least time for each client. Apps react after a while, so the load cannot be the only brake.
NOTIFICATION_PAUSE_S: Final = 0.006
# A pause lasts until the process has been idle for this fraction of it.
IDLE_SHARE: Final = 0.25
# The most time for each client to which a busy process extends a pause.
MAX_PAUSE_S: Final = 0.05
_PRECISION_S: Final = 0.001  # of timers
# The clients of all workers read from the same store, which can keep up with this many at full pace.
_WORKERS_AT_FULL_PACE: Final = 2


class Recipient(Protocol):
    """A user whose `follower` reads what has changed, and then notifies the `listeners`."""

    follower: Follower

    @property
    def listeners(self) -> Sized: ...


class Pacer:
    """Lets recipients read one after the other. Owners take turns, so a large team delays no other share."""

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._pause_s = NOTIFICATION_PAUSE_S * max(1, environment.workers / _WORKERS_AT_FULL_PACE)
        # The recipients by the owner of the changed files. Both dicts are in the order of the turns.
        self._waiting: dict[str, dict[Recipient, None]] = {}
        self._is_running = False

    def add(self, owner: str, recipient: Recipient) -> None:
        self._waiting.setdefault(owner, {})[recipient] = None
        if not self._is_running:
            self._is_running = True
            Deferred.fromCoroutine(self._run())

    async def _run(self) -> None:
        try:
            while self._waiting:
                recipient = self._take_next()
                if clients := len(recipient.listeners):
                    recipient.follower.read_soon()
                    await self._pause(clients)
        finally:
            self._is_running = False

    def _take_next(self) -> Recipient:
        owner = next(iter(self._waiting))
        recipients = self._waiting.pop(owner)
        recipient = next(iter(recipients))
        del recipients[recipient]
        if recipients:
            self._waiting[owner] = recipients
        return recipient

    async def _pause(self, clients: int) -> None:
        clock, busy_s = self._environment.reactor, self._environment.busy_s
        began_s, was_busy_s = clock.seconds(), busy_s()
        await deferLater(clock, self._pause_s * clients)
        while True:
            needed_s = min((busy_s() - was_busy_s) / (1 - IDLE_SHARE), MAX_PAUSE_S * clients)
            missing_s = began_s + needed_s - clock.seconds()
            if missing_s < _PRECISION_S:
                return
            await deferLater(clock, missing_s)
