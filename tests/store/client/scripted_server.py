"""A server of the key-value protocol that misbehaves as a test wants it to.

It is coordinator and storage server at once. Its cells are in a MemoryTable, and it executes each request
id once.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Any

from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IAddress
from twisted.internet.protocol import Factory, Protocol, connectionDone
from twisted.python.failure import Failure

from penncloud.platform.environment import Environment
from penncloud.store.placement.tablets import even_ranges
from penncloud.store.request_receiver import RequestReceiver
from penncloud.store.table import Conflict, InvalidRequest, LimitExceeded, Page, Subscription
from penncloud.store.wire.messages import (
    CellLine,
    Cells,
    Changed,
    CompareAndPut,
    CompareVersionAndPut,
    Delete,
    Error,
    Get,
    GetMany,
    Malformed,
    Map,
    Mismatch,
    Missing,
    Mutate,
    Ok,
    OutOfRange,
    Put,
    Reply,
    Request,
    RequestId,
    Scan,
    Stamps,
    TabletLine,
    Tablets,
    TraceId,
    Unwatch,
    Value,
    Watch,
)
from penncloud.store.wire.replies import encode_reply
from tests.harness.memory_table import MemoryTable

DROP = "close the connection without executing the request"
LOSE = "execute the request and close the connection without a reply"
SILENT = "do not reply"


class ScriptedServer(Factory):
    """`script` selects the behavior for each request except MAP: None executes it, a Reply is sent instead.

    The tablet map names `address` as the primary of all tablets.
    """

    noisy = False

    def __init__(self) -> None:
        self.table = MemoryTable()
        self.address = ""
        self.map_version = 1
        self.maps_asked = 0
        self.seen: list[Request | Malformed] = []
        self.done: dict[tuple[bytes, int], Reply] = {}
        self.connections: list[ScriptedConnection] = []
        self.script: Callable[[Request], Reply | str | None] = lambda _: None

    def buildProtocol(self, addr: IAddress | None) -> ScriptedConnection:
        return ScriptedConnection(self)

    def tablet_map(self) -> Tablets:
        self.maps_asked += 1
        tablets = [
            TabletLine(i + 1, lo, hi, 1, self.address) for i, (lo, hi) in enumerate(even_ranges(3))
        ]
        return Tablets(self.map_version, tuple(tablets))


class ScriptedConnection(Protocol):
    transport: Any

    def __init__(self, server: ScriptedServer) -> None:
        self._server = server
        self._decoder = RequestReceiver()
        self._request_id: RequestId | None = None
        self._watches: dict[bytes, Subscription] = {}

    def connectionMade(self) -> None:
        self._server.connections.append(self)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self._server.connections.remove(self)
        for subscription in self._watches.values():
            subscription.stop()

    def dataReceived(self, data: bytes) -> None:
        for request in self._decoder.feed(data):
            self._server.seen.append(request)
            if isinstance(request, RequestId):
                self._request_id = request
            elif isinstance(request, TraceId):
                pass
            else:
                self._answer(request)

    def _answer(self, request: Request | Malformed) -> None:
        if isinstance(request, Malformed):
            self._send(Error(request.code, request.text))
            return
        if isinstance(request, Map):
            self._send(self._server.tablet_map())
            return
        behavior = self._server.script(request)
        if behavior == DROP:
            self.transport.abortConnection()
        elif behavior == LOSE:
            self._execute_once(request)
            self.transport.abortConnection()
        elif isinstance(behavior, str):
            return
        else:
            self._send(behavior if behavior is not None else self._execute_once(request))

    def _send(self, reply: Reply) -> None:
        self.transport.write(encode_reply(reply))

    def _execute_once(self, request: Request) -> Reply:
        request_id, self._request_id = self._request_id, None
        key = (request_id.client, request_id.seq) if request_id else (b"", -1)
        if key not in self._server.done:
            result: list[Reply] = []
            execution = Deferred.fromCoroutine(self._execute(request))
            execution.addCallback(result.append)
            if request_id is None:
                return result[0]
            self._server.done[key] = result[0]
        return self._server.done[key]

    async def _execute(self, request: Request) -> Reply:
        try:
            return await self._run(request)
        except Conflict as conflict:
            return Mismatch(conflict.version, conflict.value)
        except LimitExceeded as error:
            return OutOfRange(error.col, error.value)
        except InvalidRequest as error:
            return Error("INTEGER", str(error))

    async def _run(self, request: Request) -> Reply:  # noqa: PLR0912
        table = self._server.table
        match request:
            case Get(row, col):
                cell = await table.get(row, col)
                return Missing() if cell is None else Value(cell.version, cell.value)
            case Put(row, col, value):
                return Ok(await table.put(row, col, value))
            case CompareAndPut(row, col, expected, value):
                return Ok(await table.compare_and_put(row, col, expected, value))
            case CompareVersionAndPut(row, col, version, value):
                return Ok(await table.put_if_version(row, col, version, value))
            case Delete(row, col):
                return Ok(1) if await table.delete(row, col) else Missing()
            case Mutate(row, operations):
                result = await table.mutate(row, operations)
                return Ok(result.version, sums=result.sums)
            case Scan(row, start, stop, limit, reverse, max_value):
                page = await table.scan(
                    row, start, stop, limit=limit, reverse=reverse, max_value=max_value
                )
                return _cells(row, page)
            case GetMany(row):
                return _cells(row, await table._read_cells(request, None))
            case Stamps(rows):
                return Ok(0, sums=tuple(await table.row_stamps(rows)))
            case Watch(row):
                if row not in self._watches:
                    self._watches[row] = table.watch(row, lambda version: self._push(row, version))
                return Ok(1)
            case Unwatch(row):
                if row in self._watches:
                    self._watches.pop(row).stop()
                return Ok(1)
        return Error("COMMAND", "not here")

    def _push(self, row: bytes, version: int) -> None:
        if row in self._watches:
            self._send(Changed(row, version))


def _cells(row: bytes, page: Page) -> Cells:
    lines = [CellLine(row, c.col, c.version, c.size, c.value) for c in page.cells]
    return Cells(tuple(lines), page.more)


def environment() -> Environment:
    seeded = random.Random(1)
    return Environment(
        reactor=reactor,
        now=lambda: 0.0,
        random=seeded,
        entropy=seeded.randbytes,
        run_in_thread=lambda f, *a, **k: Deferred(),
    )
