"""The replication trace: its events, and the tracer that keeps them on a server until a listener reads them.

A listener repeats the call `ReadTrace`. Its first call turns the tracer on. It is forgotten when its
connection ends, or when it stops calling. The server sends nothing unasked, so a slow listener delays nobody.

Events have no rows, columns or values. The events of writes (PREP, ACK, COMMIT) are sampled by tablet and
version, so all servers keep the same writes. Other events are never sampled.

`client.cluster_trace` is the listener. docs/running/trace.md describes the kinds of events.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final, Protocol

import msgspec
from attrs import define, field

from penncloud.rpc.errors import CallFailed
from penncloud.rpc.protocol import Calls, RpcProtocol
from penncloud.store.lsm.entry import Entry
from penncloud.store.placement.tablets import row_hash

# A frontend shows the trace in the admin console.
LISTENER_ROLES: Final = ("admin", "http")
MAX_LISTENERS: Final = 32
# A listener that does not read for this long is forgotten.
ABANDONED_S: Final = 10.0
# Unread events of a listener. Beyond the first limit fewer writes are sampled, beyond the second one events
# are counted as lost.
MAX_WRITE_EVENTS: Final = 1000
MAX_OTHER_EVENTS: Final = 10_000
MAX_ONE_IN: Final = 2**20
WRITE_KINDS: Final = frozenset(("PREP", "ACK", "COMMIT"))


class TraceEvent(msgspec.Struct, frozen=True):
    """Something that `server` did or noticed at `time`, in seconds since 1970.

    `peer` is the other server that it concerns. `detail` is for people, and names the peer too. Numbers that
    do not apply are 0.
    """

    time: float
    server: str
    kind: str
    tablet: int = 0
    epoch: int = 0
    version: int = 0
    peer: str = ""
    detail: str = ""


class TraceFilter(msgspec.Struct, frozen=True):
    """The events that a listener wants. Those without a tablet, such as DEAD, always match.

    `row` selects the writes to a row, and the other events of its tablet. Without `writes`, there are no
    PREP, ACK and COMMIT events.
    """

    row: bytes = b""
    tablet: int = 0
    writes: bool = True


class ReadTrace(msgspec.Struct, tag="read-trace", frozen=True):
    """Call: get the events since the last call on this connection; the response is TraceRead.

    Until the next call, the server keeps one write in `one_in`, which is a power of two. Errors: TOO_MANY.
    """

    filter: TraceFilter = TraceFilter()
    one_in: int = 1


class TraceRead(msgspec.Struct, frozen=True):
    """Events, and the server's time. `one_in` is higher than requested if there were too many writes.

    `is_first`: the server has not kept events for this connection before.
    """

    now: float
    events: list[TraceEvent]
    one_in: int = 1
    lost: int = 0
    is_first: bool = False


class TracedTablet(Protocol):
    """A tablet, which has the rows with lo <= hash < hi."""

    @property
    def id(self) -> int: ...

    @property
    def lo(self) -> int: ...

    @property
    def hi(self) -> int: ...


def is_sampled(tablet: int, version: int, one_in: int) -> bool:
    """Return whether a write is in the sample. A sample includes those of all higher powers of two."""
    return (tablet + version) % one_in == 0


@define(eq=False)
class _Listener:
    """The unread events of one connection. `expiry` is the timer that forgets it."""

    filter: TraceFilter
    one_in: int
    expiry: Any
    writes: list[TraceEvent] = field(factory=list)
    others: list[TraceEvent] = field(factory=list)
    lost: int = 0

    def wants_tablet(self, tablet: TracedTablet) -> bool:
        if self.filter.tablet not in (0, tablet.id):
            return False
        return not self.filter.row or tablet.lo <= row_hash(self.filter.row) < tablet.hi

    def wants_entry(self, entry: Entry) -> bool:
        row = self.filter.row
        return not row or any(effect.row == row for effect in entry.effects)

    def add_write(self, event: TraceEvent) -> None:
        if len(self.writes) >= MAX_WRITE_EVENTS and self.one_in < MAX_ONE_IN:
            self.one_in *= 2
            self.writes = [e for e in self.writes if is_sampled(e.tablet, e.version, self.one_in)]
        if not is_sampled(event.tablet, event.version, self.one_in):
            return
        if len(self.writes) < MAX_WRITE_EVENTS:
            self.writes.append(event)
        else:
            self.lost += 1

    def add_other(self, event: TraceEvent) -> None:
        if len(self.others) < MAX_OTHER_EVENTS:
            self.others.append(event)
        else:
            self.lost += 1


class Tracer:
    """Keeps the events of one server for its listeners. Callers test `is_on` before they describe an event.

    `clock` provides IReactorTime, and `now` returns the time of day.
    """

    def __init__(self, server_id: str, clock: Any, now: Callable[[], float]) -> None:
        self.is_on = False
        # Called when the first listener arrives.
        self.on_start: Callable[[], None] = lambda: None
        self._server_id = server_id
        self._clock = clock
        self._now = now
        self._listeners: dict[RpcProtocol, _Listener] = {}

    # -- events -------------------------------------------------------------------------------

    def event(
        self,
        kind: str,
        detail: str,
        tablet: TracedTablet | None = None,
        *,
        epoch: int = 0,
        version: int = 0,
        peer: str = "",
    ) -> None:
        """Record an event that is never sampled out."""
        event = TraceEvent(
            time=self._now(),
            server=self._server_id,
            kind=kind,
            tablet=0 if tablet is None else tablet.id,
            epoch=epoch,
            version=version,
            peer=peer,
            detail=detail,
        )
        for listener in self._listeners.values():
            if tablet is None or listener.wants_tablet(tablet):
                listener.add_other(event)

    def writes(
        self, kind: str, detail: str, tablet: TracedTablet, entries: Sequence[Any], peer: str = ""
    ) -> None:
        """Record an event for each log entry that is in a listener's sample."""
        for listener in self._listeners.values():
            if not listener.filter.writes or not listener.wants_tablet(tablet):
                continue
            for entry in entries:
                is_kept = is_sampled(tablet.id, entry.version, listener.one_in)
                if is_kept and listener.wants_entry(entry):
                    event = TraceEvent(
                        time=self._now(),
                        server=self._server_id,
                        kind=kind,
                        tablet=tablet.id,
                        epoch=entry.entry_epoch,
                        version=entry.version,
                        peer=peer,
                        detail=detail,
                    )
                    listener.add_write(event)

    # -- listeners ----------------------------------------------------------------------------

    def serve(self, calls: Calls) -> None:
        calls.on_call(ReadTrace, self.read, LISTENER_ROLES)

    def read(self, connection: RpcProtocol, call: ReadTrace) -> TraceRead:
        """Return a listener's events, and keep the following ones. Raises CallFailed."""
        listener = self._listeners.get(connection)
        if listener is None:
            if len(self._listeners) >= MAX_LISTENERS:
                raise CallFailed("TOO_MANY", f"{MAX_LISTENERS} traces are running")
            answer = TraceRead(self._now(), [], is_first=True)
        else:
            listener.expiry.cancel()
            events = listener.others + listener.writes
            answer = TraceRead(self._now(), events, listener.one_in, listener.lost)
        expiry = self._clock.callLater(ABANDONED_S, self.forget, connection)
        one_in = min(max(1, call.one_in), MAX_ONE_IN)
        self._listeners[connection] = _Listener(call.filter, one_in, expiry)
        if not self.is_on:
            self.is_on = True
            self.on_start()
        return answer

    def forget(self, connection: RpcProtocol) -> None:
        """End the trace of a connection, if it has one."""
        listener = self._listeners.pop(connection, None)
        if listener is not None and listener.expiry.active():
            listener.expiry.cancel()
        self.is_on = bool(self._listeners)
