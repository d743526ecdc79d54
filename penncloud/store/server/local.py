"""In-process access to a storage server: the key-value requests, without a connection.

A read of cached data is answered at once. The replies to mutations and the notifications come in the
reactor's next turn, so that no client runs in the middle of a commit. So do the replies to the reads of a
request that has run long in this turn: loops that read rely on other requests running meanwhile. Each request
has its own allowance. With one for all, every read on a busy server would wait for a whole turn.

Compared with a connection, this saves a fifth of the CPU time in `bench.everyday` with changing data.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import chain
from typing import Any, Final, cast

from attrs import define
from msgspec.structs import astuple
from twisted.internet.defer import Deferred, succeed

from penncloud.platform.errors import PennCloudError
from penncloud.platform.monitoring import tracing
from penncloud.store.neighbour import StorageNeighbour
from penncloud.store.request_receiver import RequestReceiver
from penncloud.store.server.errors import error_reply
from penncloud.store.server.protocol import log_slow
from penncloud.store.server.reads import RETRY_MS, ReadResult
from penncloud.store.server.router import RequestRouter
from penncloud.store.wire.messages import (
    Busy,
    Changed,
    Error,
    Get,
    Malformed,
    Mutate,
    Mutation,
    Put,
    Read,
    Reply,
    RequestId,
    Unknown,
    Unwatch,
    Value,
    Watch,
)
from penncloud.store.wire.requests import encode_request

# A request's reads are answered at once for so long after its first one in a turn, and up to this number.
TURN_S: Final = 0.004
TURN_READS: Final = 100
MAX_UNANSWERED: Final = 4096
# A client waits so long for the disk of a secondary, and then asks the primary.
COPY_TIMEOUT_S: Final = 1.0
_WIRE_TYPES: Final = frozenset((bytes, int, type(None)))


@define
class _Allowance:
    """The deadline and the remaining number of a request's immediate reads in this reactor turn."""

    ends_at: float
    reads: int = TURN_READS


class LocalStorage(StorageNeighbour):
    """Executes the key-value requests of clients in the same process, without a network connection.

    It behaves like `KeyValueProtocol`. Requests slower than `slow_s` are logged.
    """

    def __init__(self, clock: Any, router: RequestRouter, slow_s: float) -> None:
        self.slow_s = slow_s
        self.router = router
        # Dicts as ordered sets.
        self.watchers: dict[LocalWatcher, None] = {}
        self._unanswered: dict[Deferred[Reply], None] = {}
        self._clock = clock
        self._due: list[tuple[Callable[[Any], None], object]] = []
        self._next_turn: Any = None
        # By trace id. All work without one shares an allowance.
        self._allowances: dict[str, _Allowance] = {}

    def read(self, request: Read) -> ReadResult:
        started_at = self._clock.seconds()
        trace_id = tracing.current_id()
        allowance = self._allowances.get(trace_id)
        if allowance is None:
            allowance = self._allowances[trace_id] = _Allowance(started_at + TURN_S)
            self._begin_turn()
        allowance.reads -= 1
        result: Any
        try:
            result = self.router.read(request)
        except Exception as error:  # noqa: BLE001 - the client gets the same reply as others
            result = error_reply(error, type(request).__name__)
        if type(result) is Deferred:
            reply, respond = self._expect(request, started_at)
            result.addErrback(lambda failure: error_reply(failure.value, type(request).__name__))
            result.addCallback(respond)
            return reply
        now = self._clock.seconds()
        if now < allowance.ends_at and allowance.reads >= 0 and now - started_at < self.slow_s:
            return result  # type: ignore[no-any-return]
        reply, respond = self._expect(request, started_at)
        respond(result)
        return reply

    async def read_copy(self, request: Get) -> Value | None:
        try:
            copy = self.router.get_copy(request)
            if isinstance(copy, Deferred):
                return await copy.addTimeout(COPY_TIMEOUT_S, self._clock, lambda *_: None)
            return copy
        except PennCloudError:
            return None  # The engine has reported the damage, and the client asks the primary.

    def mutate(self, mutation: Mutation, request_id: RequestId) -> ReadResult:
        if len(self._unanswered) >= MAX_UNANSWERED:
            return Busy(RETRY_MS)
        if not _has_wire_types(mutation):
            # A string or a float in the log would damage the tablet, and a buffer could change later.
            [decoded] = RequestReceiver().feed(encode_request(mutation))
            if isinstance(decoded, Malformed):
                return Error(decoded.code, decoded.text)
            mutation = cast("Mutation", decoded)
        reply, respond = self._expect(mutation, self._clock.seconds())
        try:
            self.router.mutate(mutation, request_id, respond)
        except Exception as error:  # noqa: BLE001
            respond(error_reply(error, type(mutation).__name__))
        return reply

    def is_only_here(self, row: bytes) -> bool:
        return self.router.joint_writes.is_only_here(row)

    def write_jointly(self, new: Put, mutation: Mutation) -> Deferred[Reply]:
        is_full = len(self._unanswered) >= MAX_UNANSWERED
        if is_full or not (_has_wire_types(new) and _has_wire_types(mutation)):
            return succeed(Busy(RETRY_MS))
        reply, respond = self._expect(mutation, self._clock.seconds())
        self.router.counts["mutate"] += 1
        self.router.joint_writes.write(new, mutation, respond)
        return reply

    def watcher(
        self, on_change: Callable[[Changed], None], on_lost: Callable[[], None]
    ) -> LocalWatcher:
        return LocalWatcher(self, on_change, on_lost)

    def call_soon(self, function: Callable[[Any], None], argument: object) -> None:
        self._due.append((function, argument))
        self._begin_turn()

    def stop(self) -> None:
        """Answer all requests, and end the watches. Clients must not find this object any more."""
        if self._next_turn is not None:
            self._next_turn.cancel()
            self._end_turn()
        unanswered, self._unanswered = self._unanswered, {}
        for reply in unanswered:
            reply.callback(Unknown())
        for watcher in list(self.watchers):
            watcher.close()

    def _expect(
        self, request: object, started_at: float
    ) -> tuple[Deferred[Reply], Callable[[Reply], None]]:
        """Return a Deferred for a request's reply, and a callback that fires it in the next reactor turn."""
        later: Deferred[Reply] = Deferred()
        self._unanswered[later] = None
        trace_id = tracing.current_id()

        def respond(reply: Reply) -> None:
            if later in self._unanswered:
                del self._unanswered[later]
                if (duration_s := self._clock.seconds() - started_at) >= self.slow_s:
                    log_slow(type(request), trace_id, duration_s, reply)
                self.call_soon(later.callback, reply)  # A cancelled Deferred ignores its result.

        return later, respond

    def _begin_turn(self) -> None:
        if self._next_turn is None:
            self._next_turn = self._clock.callLater(0, self._end_turn)

    def _end_turn(self) -> None:
        self._next_turn = None
        self._allowances.clear()
        due, self._due = self._due, []
        for function, argument in due:
            function(argument)


def _has_wire_types(mutation: Mutation) -> bool:
    """Return whether all fields have types that the decoder of a connection could return."""
    parts = mutation.operations if isinstance(mutation, Mutate) else (mutation,)
    fields = chain((mutation.row,), *map(astuple, parts))
    return _WIRE_TYPES.issuperset(map(type, fields))


class LocalWatcher:
    """The watches of one client, in place of a `ServerConnection`."""

    def __init__(
        self,
        storage: LocalStorage,
        on_change: Callable[[Changed], None],
        on_lost: Callable[[], None],
    ) -> None:
        self._storage = storage
        self._on_change = on_change
        self._on_lost = on_lost
        self._rows: set[bytes] = set()
        storage.watchers[self] = None

    @property
    def is_connected(self) -> bool:
        return self in self._storage.watchers

    def send(self, request: Watch | Unwatch) -> Deferred[Reply]:
        router = self._storage.router
        try:
            if isinstance(request, Watch):
                self._rows.add(request.row)
                reply = router.watch(request, self)
            else:
                self._rows.discard(request.row)
                reply = router.unwatch(request, self)
        except Exception as error:  # noqa: BLE001
            reply = error_reply(error, type(request).__name__)
        later: Deferred[Reply] = Deferred()
        self._storage.call_soon(later.callback, reply)
        return later

    def changed(self, row: bytes, version: int) -> None:
        """Notify the client in the next reactor turn that a watched row has changed."""
        self._storage.call_soon(self._on_change, Changed(row, version))

    def close(self) -> None:
        if self.is_connected:
            del self._storage.watchers[self]
            for row in self._rows:
                self._storage.router.unwatch(Unwatch(row), self)
            self._on_lost()
