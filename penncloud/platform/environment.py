"""The clock, network and random numbers of a server.

Production code and tests create an `Environment` and pass it down. Other code does not use the
global reactor, the system clock or the `random` module, so that the simulation can control them.
"""

from __future__ import annotations

import os
import random
from collections.abc import Awaitable, Callable
from typing import Any, Protocol, TypeVar

from attrs import Factory, frozen

from penncloud.platform.shared_cache import SharedMemory
from penncloud.platform.shared_log import SharedLog
from penncloud.platform.tls import Credentials
from penncloud.platform.tls.removed_machines import Removals, is_removed

_T = TypeVar("_T")


class LocalServers:
    """The servers of one process, which call each other without a connection, by their host:port.

    Callers choose a server as they do without neighbours, and then look up its address for each request.
    So a server that has stopped is simply one that cannot be reached.
    """

    def __init__(self) -> None:
        self._servers: dict[str, object] = {}
        # Each request asks for some kinds, and `isinstance` is slow for abstract classes.
        self._by_kind: dict[type, dict[str, Any]] = {}

    def add(self, address: str, server: object) -> None:
        self._servers[address] = server
        self._by_kind = {}

    def remove(self, server: object) -> None:
        self._servers = {key: each for key, each in self._servers.items() if each is not server}
        self._by_kind = {}

    def find(self, address: str, kind: type[_T]) -> _T | None:
        return self._of_kind(kind).get(address)

    def all(self, kind: type[_T]) -> list[_T]:
        return list(self._of_kind(kind).values())

    def _of_kind(self, kind: type[_T]) -> dict[str, _T]:
        if kind not in self._by_kind:
            servers = self._servers.items()
            self._by_kind[kind] = {key: each for key, each in servers if isinstance(each, kind)}
        return self._by_kind[kind]


class RunInThread(Protocol):
    """Runs a blocking function in a thread. Fails immediately (retryable) if too many calls are waiting."""

    def __call__(self, f: Callable[..., _T], *args: Any, **kwargs: Any) -> Awaitable[_T]: ...


def _never_busy() -> float:
    return 0.0


async def _continue() -> None:
    """Return at once instead of yielding, for a process that serves no other requests."""


@frozen
class Environment:
    reactor: Any  # `seconds()` is monotonic: use it for intervals only
    now: Callable[[], float]  # wall clock in Unix time: for timestamps and expiry
    random: random.Random  # for jitter
    entropy: Callable[[int], bytes]  # secure random bytes
    run_in_thread: RunInThread
    pid: int = Factory(os.getpid)
    max_clients: int = 1000  # client connections that the process has file descriptors for
    max_connections: int = 4096  # client connections of one kind that it has memory for
    credentials: Credentials | None = None  # None: internal connections are not encrypted
    # For password hashes. Separate from `run_in_thread`, so that other work cannot delay logins.
    hash_in_thread: RunInThread = Factory(lambda self: self.run_in_thread, takes_self=True)
    # Lets other requests run first. Loops use it through `scheduling.long_work`.
    give_way: Callable[[], Awaitable[None]] = _continue
    # Returns for how long the reactor has been busy in all. Work that has given way does not count.
    busy_s: Callable[[], float] = _never_busy
    # The other servers of this process, if it has several.
    local_servers: LocalServers | None = None
    # In a worker: what it shares with the other workers of its frontend.
    shared_memory: SharedMemory | None = None
    shared_log: SharedLog | None = None
    # In a worker: how many its frontend has.
    workers: int = 0

    def refuse_machines(self, removals: Removals) -> None:
        """Reject the TLS certificates of machines that were removed from the cloud, from now on.

        A server that was itself removed refuses nobody.
        """
        own = self.credentials
        if removals and own is not None and not is_removed(removals, own.name.id):
            own.removed.add(removals, self.now(), self.entropy)

    def refuses(self, node_id: str) -> bool:
        """Return whether a server is on a machine that was removed from the cloud."""
        return self.credentials is not None and bool(self.credentials.removed.refusal(node_id))

    def proxy_tokens(self, secret: str) -> list[str]:
        """Return the tokens that prove that a request came through one of the cloud's load balancers.

        There are none without a secret. See `RemovedMachines`.
        """
        if not secret or self.credentials is None:
            return [secret] if secret else []
        return self.credentials.removed.proxy_tokens(secret, self.now())
