"""The servers of one process, which call each other without a connection."""

from __future__ import annotations

from typing import TypeVar

_T = TypeVar("_T")


class LocalServers:
    """What each server offers to its neighbours, by the address (host:port) with which it registers.

    Callers choose a server as they do without neighbours, and then look up its address for each request.
    So a server that has stopped is simply one that cannot be reached.
    """

    def __init__(self) -> None:
        self._servers: dict[str, object] = {}

    def add(self, address: str, server: object) -> None:
        self._servers[address] = server

    def remove(self, server: object) -> None:
        self._servers = {key: each for key, each in self._servers.items() if each is not server}

    def find(self, address: str, kind: type[_T]) -> _T | None:
        server = self._servers.get(address)
        return server if isinstance(server, kind) else None
