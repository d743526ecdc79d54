"""A repeatable `Environment` for tests."""

from __future__ import annotations

import random
from typing import Any

from twisted.internet.address import IPv4Address
from twisted.internet.defer import Deferred, fail
from twisted.internet.testing import MemoryReactorClock

from penncloud.platform.environment import Environment


def environment(reactor: Any, seed: int = 7) -> Environment:
    """Return an environment whose random numbers depend on `seed` and whose wall clock on the reactor."""
    rng = random.Random(seed)
    return Environment(
        reactor=reactor,
        now=lambda: 1_700_000_000 + reactor.seconds(),
        random=rng,
        entropy=rng.randbytes,
        run_in_thread=_no_threads,
    )


def _no_threads(*_: Any, **__: Any) -> Deferred[Any]:
    return fail(AssertionError("threads are not available in this test"))


class ReactorWithLookups(MemoryReactorClock):
    """A reactor in memory whose lookups of host names wait for `finish_lookup`."""

    def __init__(self) -> None:
        super().__init__()
        self._lookups: list[tuple[Any, int]] = []
        self.nameResolver: Any = self

    def resolveHostName(self, receiver: Any, _: str, portNumber: int = 0, **__: Any) -> None:
        self._lookups.append((receiver, portNumber))

    def finish_lookup(self, address: str) -> None:
        """Answer the oldest lookup."""
        receiver, port = self._lookups.pop(0)
        receiver.addressResolved(IPv4Address("TCP", address, port))
        receiver.resolutionComplete()
