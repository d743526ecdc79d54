"""The client's copy of the tablet map, which tells the address of each tablet's primary.

The map is fetched from a coordinator when it is needed after `invalidate`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.task import deferLater

from penncloud.platform.environment import Environment
from penncloud.rpc.errors import Disconnected, RpcBusy
from penncloud.store.client.connection import ServerConnection
from penncloud.store.placement.tablets import Tablet, TabletMap
from penncloud.store.table import Unavailable
from penncloud.store.wire.messages import Map, Tablets
from penncloud.store.wire.requests import encode_request

MIN_INTERVAL_S: Final = 0.05  # between two fetches
# Time to wait for a coordinator. It doubles after each round without an answer.
REPLY_TIMEOUT_S: Final = 0.4
MAX_ROUNDS: Final = 3


class TabletLocator:
    """Finds each tablet's primary. `coordinators` are the configured addresses (host:port)."""

    def __init__(self, environment: Environment, coordinators: Sequence[str]) -> None:
        self._environment = environment
        self._reactor = environment.reactor
        self._configured = tuple(coordinators)
        # Sorted by priority.
        self._coordinators: dict[str, ServerConnection] = {}
        self._map: TabletMap | None = None
        self.is_valid = False
        self._fetched_at = float("-inf")
        self._fetch: Deferred[None] | None = None
        self._waiters: list[Deferred[None]] = []
        self.use_coordinators(())

    def use_coordinators(self, addresses: Sequence[str]) -> None:
        """Set the coordinators' addresses. An empty list selects the configured addresses."""
        wanted = dict.fromkeys(addresses or self._configured)
        for address in [each for each in self._coordinators if each not in wanted]:
            self._coordinators.pop(address).close()
        for address in wanted:
            if address not in self._coordinators:
                connection = ServerConnection(self._environment, address, ("coordinator",))
                self._coordinators[address] = connection

    @property
    def coordinators(self) -> list[str]:
        return list(self._coordinators)

    @property
    def has_several_hosts(self) -> bool:
        return len({address.rpartition(":")[0] for address in self._coordinators}) > 1

    @property
    def version(self) -> int:
        return 0 if self._map is None else self._map.version

    def close(self) -> None:
        if self._fetch is not None:
            self._fetch.addErrback(lambda failure: failure.trap(CancelledError) and None)
            self._fetch.cancel()
        for connection in self._coordinators.values():
            connection.close()

    async def map(self) -> TabletMap:
        """Return the tablet map. `Tablet.primary` is an address (host:port), or empty.

        Raises Unavailable if no coordinator has ever answered.
        """
        if not self.is_valid:
            await self.refresh()
        if self._map is None:
            raise Unavailable("no coordinator answers")
        return self._map

    async def primary(self, target: bytes | int) -> str:
        """Return the address of the server that is primary for a row or tablet id. Raises Unavailable."""
        await self.map()
        address = self.last_known_primary(target)
        if not address:
            self.invalidate()
            raise Unavailable("no storage server is ready for this data")
        return address

    def last_known_primary(self, target: bytes | int) -> str:
        """Return the address of the primary according to the last map, or ""."""
        if self._map is None:
            return ""
        if isinstance(target, bytes):
            if self._map.only_primary:
                return self._map.only_primary
            tablet = self._map.find(target)
        else:
            tablet = next((each for each in self._map.tablets if each.id == target), None)
        return "" if tablet is None else tablet.primary

    def invalidate(self, older_than_s: float = 0.0) -> None:
        """Mark the tablet map for refetching before its next use, unless the last fetch is too recent."""
        if self._reactor.seconds() - self._fetched_at >= older_than_s:
            self.is_valid = False

    def refresh(self) -> Deferred[None]:
        """Fetch the map, and fire when that has succeeded or failed. Concurrent callers share one fetch."""
        waiter: Deferred[None] = Deferred()
        self._waiters.append(waiter)
        if self._fetch is None:
            self._fetch = Deferred.fromCoroutine(self._fetch_map())
            self._fetch.addBoth(self._fetch_ended)
        return waiter

    def _fetch_ended(self, result: object) -> object:
        self._fetch = None
        waiters, self._waiters = self._waiters, []
        for waiter in waiters:
            waiter.callback(None)
        return result

    async def _fetch_map(self) -> None:
        wait_s = self._fetched_at + MIN_INTERVAL_S - self._reactor.seconds()
        if wait_s > 0:
            await deferLater(self._reactor, wait_s)
        self._fetched_at = self._reactor.seconds()
        for attempt in range(MAX_ROUNDS):
            has_timed_out = False
            for address, connection in list(self._coordinators.items()):
                reply = connection.request(encode_request(Map()))
                reply.addTimeout(REPLY_TIMEOUT_S * 2**attempt, self._reactor)
                try:
                    if self._accept(await reply):
                        return
                except DeferredTimeout:
                    has_timed_out = True
                except Disconnected, RpcBusy:
                    pass
                if address in self._coordinators:  # ask it last from now on
                    self._coordinators[address] = self._coordinators.pop(address)
            if not has_timed_out:
                return

    def _accept(self, reply: object) -> bool:
        """Use the map in the reply, unless the reply is an error."""
        if not isinstance(reply, Tablets):
            return False
        tablets = [
            Tablet(id=t.tablet, lo=t.lo, hi=t.hi, epoch=t.epoch, primary=t.address, members=())
            for t in reply.tablets
        ]
        if self._map is None or reply.version >= self._map.version:
            self._map = TabletMap(reply.version, tablets)
            self.is_valid = True
        return True
