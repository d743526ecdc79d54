"""The interface of a storage server for the clients in its own process. `server.local` implements it.

Clients know only this interface, so that they do not import the code of storage servers.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Protocol

from twisted.internet.defer import Deferred

from penncloud.store.wire.messages import (
    Changed,
    Get,
    Mutation,
    Put,
    Read,
    Reply,
    RequestId,
    Unwatch,
    Value,
    Watch,
)


class WatchConnection(Protocol):
    """Carries the watches of one client to one server."""

    @property
    def is_connected(self) -> bool: ...

    def send(self, request: Watch | Unwatch) -> Deferred[Reply]: ...

    def close(self) -> None: ...


class StorageNeighbour(ABC):
    """An in-process storage server, which handles key-value requests without a connection."""

    @abstractmethod
    def read(self, request: Read) -> Reply | Deferred[Reply]: ...

    @abstractmethod
    async def read_copy(self, request: Get) -> Value | None:
        """Return a committed cell of a healthy secondary, or None. It may be outdated."""

    @abstractmethod
    def mutate(self, mutation: Mutation, request_id: RequestId) -> Reply | Deferred[Reply]: ...

    @abstractmethod
    def is_only_here(self, row: bytes) -> bool:
        """Return whether this server has the only copy of a row, which `write_jointly` needs."""

    @abstractmethod
    def write_jointly(self, new: Put, mutation: Mutation) -> Deferred[Reply]:
        """Execute a mutation and create a cell of another row atomically, see `server.joint_writes`."""

    @abstractmethod
    def watcher(
        self, on_change: Callable[[Changed], None], on_lost: Callable[[], None]
    ) -> WatchConnection:
        """Return an in-process connection over which a client subscribes to changes of rows."""
