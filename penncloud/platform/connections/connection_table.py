"""Open client connections of a server, and which one to close when there are too many. No I/O."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from ipaddress import IPv4Address, IPv6Address, ip_network
from typing import TypeVar

from attrs import define, field

from penncloud.platform.addresses import NAT64

C = TypeVar("C", bound=Hashable)


def client_key(address: str) -> str:
    """Return the key of a client in limits: its IPv4 address, or its IPv6 network.

    Providers assign at least a /64 network to each customer (RFC 6177).
    """
    if ":" not in address:
        return address
    try:
        parsed = IPv6Address(address)
    except ValueError:
        return address
    if parsed in NAT64:  # Otherwise all clients behind a translator would count as one.
        return str(IPv4Address(parsed.packed[-4:]))
    return str(parsed.ipv4_mapped or ip_network((parsed, 64), strict=False))


@define
class _Client[C: Hashable]:
    """The connection count and idle connections of one client, with the longest idle first."""

    key: tuple[str, str]  # address and user
    count: int = 0
    silent: dict[C, None] = field(factory=dict)
    spare: dict[C, None] = field(factory=dict)


class ConnectionTable[C: Hashable]:
    """Limits the number of connections, in total and per client.

    Beyond a limit, the connection that has been silent for the longest time is closed, so idle
    connections never keep new clients out. A client at its own limit loses its spare connections first.
    At the total limit they get no such preference, because one client could then close everybody else's.
    """

    def __init__(self, limit: int, limit_per_client: int | None = None) -> None:
        """Set the limits on connections.

        By default, one client can have half of the connections, since an office may share an address.
        """
        self.limit = limit
        self.limit_per_client = limit_per_client or max(1, limit // 2)
        self._connections: dict[C, _Client[C]] = {}
        self._silent: dict[C, None] = {}
        self._clients: dict[tuple[str, str], _Client[C]] = {}

    def __len__(self) -> int:
        return len(self._connections)

    def __iter__(self) -> Iterator[C]:
        return iter(self._connections)

    def __contains__(self, connection: C) -> bool:
        return connection in self._connections

    def add(self, connection: C, address: str, user: str = "") -> C | None:
        """Add a connection. Return the connection that the caller must close, or None if there is room.

        This is `connection` itself if the server is working for all others. Each `user` at an address
        counts as a client of its own.
        """
        key = client_key(address), user
        client = self._clients.setdefault(key, _Client(key))
        surplus: C | None = None
        if client.count >= self.limit_per_client:
            surplus = next(iter(client.spare or client.silent), connection)
        elif len(self._connections) >= self.limit:
            surplus = next(iter(self._silent), connection)
        client.count += 1
        self._connections[connection] = client
        self.set_silent(connection, True)
        if surplus is not None:
            self.remove(surplus)
        return surplus

    def usage(self) -> tuple[int, int]:
        """Return the number of connections, and its limit."""
        return len(self), self.limit

    def usage_per_client(self) -> tuple[int, int]:
        """Return the highest number of connections of one client, and its limit."""
        return max((x.count for x in self._clients.values()), default=0), self.limit_per_client

    def has_room_for(self, address: str) -> bool:
        """Return whether the connections without a user from this address are below their limit."""
        client = self._clients.get((client_key(address), ""))
        return client is None or client.count < self.limit_per_client

    def longest_silent(self, address: str) -> C | None:
        """Return the longest-idle anonymous connection from an address: the one closed to make room."""
        client = self._clients.get((client_key(address), ""))
        return None if client is None else next(iter(client.silent), None)

    def set_silent(self, connection: C, silent: bool, *, is_spare: bool = False) -> None:
        """Record whether a connection is idle: the server is waiting for the client, not working for it.

        An idle connection is spare if closing it interrupts nothing, as between two HTTP requests.
        """
        client = self._connections.get(connection)
        if client is None:
            return
        for order in (self._silent, client.silent):
            order.pop(connection, None)
            if silent:
                order[connection] = None
        client.spare.pop(connection, None)
        if silent and is_spare:
            client.spare[connection] = None

    def remove(self, connection: C) -> None:
        """Remove a connection, if it is in the table."""
        self.set_silent(connection, False)
        client = self._connections.pop(connection, None)
        if client is not None:
            client.count -= 1
            if not client.count:
                del self._clients[client.key]
