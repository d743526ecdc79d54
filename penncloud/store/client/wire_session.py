"""Sends single requests of the key-value protocol to the right servers, and returns their replies unchanged.

This is for people who try the protocol. Programs use `cluster_table`, which turns replies into results.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import cycle
from typing import Final

from twisted.internet.task import deferLater

from penncloud.platform.environment import Environment
from penncloud.rpc.errors import RpcError
from penncloud.store.client.connection import ServerConnection
from penncloud.store.client.locator import TabletLocator
from penncloud.store.client.request_ids import Session
from penncloud.store.table import Unavailable
from penncloud.store.wire.messages import (
    Busy,
    Changed,
    Error,
    Malformed,
    Map,
    Moved,
    Mutation,
    Ok,
    Reply,
    Request,
    RequestId,
    ScanTablet,
    Stamps,
    TraceId,
    Unknown,
    Unwatch,
    Watch,
    Where,
)
from penncloud.store.wire.requests import encode_request

RETRY_S: Final = 0.1
_MISPLACED_ID: Final = Error("RQID", "RQID must be followed by a mutation")


class WireSession:
    """Executes one request at a time, and retries it for up to `deadline_s`. `on_change` gets notifications.

    A mutation without RQID gets one, so that it can be repeated.
    """

    def __init__(
        self,
        environment: Environment,
        coordinators: Sequence[str],
        deadline_s: float,
        on_change: Callable[[Changed], None],
    ) -> None:
        self._environment = environment
        self._clock = environment.reactor
        self._deadline_s = deadline_s
        self._on_change = on_change
        self._locator = TabletLocator(environment, coordinators)
        self._coordinators = cycle(coordinators)
        self._connections: dict[str, ServerConnection] = {}
        self._ids = Session(b"shell-" + environment.entropy(12).hex().encode())
        # Prefixes of the next request.
        self._request_id: RequestId | None = None
        self._trace_id: TraceId | None = None
        # The server of each watched row.
        self._watches: dict[bytes, str] = {}

    def close(self) -> None:
        self._watches.clear()
        self._locator.close()
        for connection in self._connections.values():
            connection.close()

    async def execute(self, request: Request | Malformed) -> Reply | None:
        """Return the reply to a request, or None for a prefix. Raises Unavailable."""
        if isinstance(request, TraceId):
            self._trace_id = request
            return None
        if isinstance(request, RequestId):
            earlier, self._request_id = self._request_id, request
            return None if earlier is None else _MISPLACED_ID
        request_id, self._request_id = self._request_id, None
        trace_id, self._trace_id = self._trace_id, None
        if isinstance(request, Malformed):
            return Error(request.code, request.text)
        if isinstance(request, Mutation):
            request_id = request_id or self._ids.next_id()
        elif request_id is not None:
            return _MISPLACED_ID
        if isinstance(request, Where | Map):
            trace_id = None  # Coordinators take no prefixes.
        parts = [encode_request(one) for one in (trace_id, request_id, request) if one is not None]
        return await self._deliver(request, parts)

    async def _deliver(self, request: Request, parts: list[bytes]) -> Reply:
        deadline = self._clock.seconds() + self._deadline_s
        moved_to, may_be_done = "", False
        while True:
            address, moved_to = moved_to, ""
            try:
                address = address or await self._find_server(request)
                reply = await self._connection(address, request).request(*parts)
            except Unavailable as error:
                problem = str(error)
            except RpcError as error:
                problem, may_be_done = f"{address}: {error}", True
            else:
                if not isinstance(reply, Moved | Busy | Unknown):
                    self._note_watch(request, reply, address)
                    return reply
                problem = f"{address} replies -{type(reply).__name__.upper()}"
                moved_to = reply.address if isinstance(reply, Moved) else ""
                may_be_done = may_be_done or isinstance(reply, Unknown)
            self._locator.invalidate()
            if self._clock.seconds() >= deadline:
                if may_be_done and isinstance(request, Mutation):
                    problem += "; the write may have been executed"
                raise Unavailable(problem)
            await deferLater(self._clock, RETRY_S)

    async def _find_server(self, request: Request) -> str:
        """Return the address of the server for a request. Raises Unavailable."""
        match request:
            case Where() | Map() | RequestId() | TraceId():
                return next(self._coordinators)
            case ScanTablet():
                return await self._locator.primary(request.tablet)
            case Stamps():
                return await self._locator.primary(request.rows[0])
            case Unwatch(row) if row in self._watches:
                return self._watches[row]
            case _:
                return await self._locator.primary(request.row)

    def _connection(self, address: str, request: Request) -> ServerConnection:
        if address not in self._connections:
            self._connections[address] = ServerConnection(
                self._environment,
                address,
                ("coordinator" if isinstance(request, Where | Map) else "storage",),
                on_change=self._on_change,
                on_lost=lambda: self._end_watches(address),
            )
        return self._connections[address]

    def _note_watch(self, request: Request, reply: Reply, address: str) -> None:
        if isinstance(request, Watch) and isinstance(reply, Ok):
            self._watches[request.row] = address
        elif isinstance(request, Unwatch):
            self._watches.pop(request.row, None)

    def _end_watches(self, address: str) -> None:
        """Report the rows of a lost connection as moved, because their changes no longer arrive."""
        for row in [row for row, server in self._watches.items() if server == address]:
            del self._watches[row]
            self._on_change(Changed(row, 0))
