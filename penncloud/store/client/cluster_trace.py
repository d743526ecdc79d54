"""Reads the traces of all storage servers and coordinators, and merges them in the order of time.

Each server is asked on its own, so one that hangs delays no other. Events wait for `HOLD_S`, until the other
servers have sent those of the same moment. This client chooses the sample of writes for all servers.

Besides the servers' events (see `store.trace`), it makes two kinds: SAMPLING when the share of shown writes
changes, and NOTE about the trace itself, such as a server that cannot be reached.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import Any, Final

import msgspec
from twisted.internet.defer import Deferred, DeferredList
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.periodic import Periodic
from penncloud.rpc.client import RpcClient
from penncloud.rpc.errors import CallFailed, RpcError
from penncloud.store.client.directory import NodeInfo, ServerDirectory
from penncloud.store.table import Subscription
from penncloud.store.trace import (
    MAX_ONE_IN,
    WRITE_KINDS,
    ReadTrace,
    TraceEvent,
    TraceFilter,
    TraceRead,
    is_sampled,
)

__all__ = ["ClusterTrace", "TraceEvent", "TraceFilter", "format_event"]

POLL_S: Final = 0.2
HOLD_S: Final = 0.3
CALL_TIMEOUT_S: Final = 3.0
MAX_RECONNECT_PAUSE_S: Final = 0.5
# More writes than this within `SAMPLE_S` are sampled. With three replicas, a write has seven events.
MAX_WRITES: Final = 50
SAMPLE_S: Final = 2.0
TRACED_ROLES: Final = ("storage", "coordinator")

_TRACED: Final = "is traced"
_UNREACHABLE: Final = "cannot be reached"
_EVERYTHING: Final = TraceFilter()


class ClusterTrace:
    """Calls `on_events` with the cluster's next events, a few times a second, between `start` and `stop`.

    It follows the servers in `directory`, which the caller starts and stops. The first NOTE says that the
    trace is on. `on_refused` gets the error if the certificate's role may not read the trace.
    """

    def __init__(
        self,
        environment: Environment,
        directory: ServerDirectory,
        on_events: Callable[[list[TraceEvent]], None],
        filter_: TraceFilter = _EVERYTHING,
        *,
        on_refused: Callable[[CallFailed], None] = lambda _: None,
    ) -> None:
        self._environment = environment
        self._directory = directory
        self._on_events = on_events
        self._filter = filter_
        self._on_refused = on_refused
        self._sample = _Sample(environment.reactor)
        self._streams: dict[str, _Stream] = {}
        self._held: list[TraceEvent] = []
        # The last state of each server that was reported. None before the first NOTE.
        self._states: dict[str, str] | None = None
        self._reported_one_in = 1
        self._subscription: Subscription | None = None
        self._loop = Periodic(environment.reactor, POLL_S, self._poll)

    @property
    def one_in(self) -> int:
        """One write in so many is shown at the moment."""
        return self._sample.one_in

    def start(self) -> None:
        self._subscription = self._directory.subscribe(self._follow)
        self._loop.start()

    async def stop(self) -> None:
        """Close the connections, which ends the trace on the servers. `on_events` is not called again."""
        self._loop.stop()
        if self._subscription is not None:
            self._subscription.stop()
        streams, self._streams = self._streams, {}
        await DeferredList([stream.stop() for stream in streams.values()])

    def _follow(self, nodes: Sequence[NodeInfo]) -> None:
        """Keep a stream for each server, also for a dead one, so that it is traced soon after its return."""
        wanted = {node.id: node for node in nodes if node.role in TRACED_ROLES}
        for server_id, stream in list(self._streams.items()):
            node = wanted.get(server_id)
            if node is None or (node.host, node.port) != stream.address:
                self._streams.pop(server_id).stop()
        for node in wanted.values():
            if node.id not in self._streams:
                stream = _Stream(self._environment, node, self._receive, self._on_refused)
                self._streams[node.id] = stream
                stream.read(ReadTrace(self._filter, self.one_in))

    def _receive(self, server_id: str, read: TraceRead) -> None:
        self._held += read.events
        self._sample.add(read.events, read.one_in)
        if read.lost:
            self._note("NOTE", f"{server_id} had too many events, and lost {read.lost}", server_id)

    def _poll(self) -> None:
        self._sample.relax()
        self._report_sampling()
        self._report_states()
        for stream in list(self._streams.values()):
            stream.read(ReadTrace(self._filter, self.one_in))
        self._release()

    def _release(self) -> None:
        now = self._environment.now()
        due: list[TraceEvent] = []
        held, self._held = self._held, []
        for event in filter(self._sample.has, held):
            # An event is far in the future if this machine's clock was set back.
            is_recent = abs(now - event.time) < HOLD_S
            (self._held if is_recent else due).append(event)
        if due:
            self._on_events(sorted(due, key=lambda event: event.time))

    # -- the trace's own events ---------------------------------------------------------------

    def _note(self, kind: str, detail: str, peer: str = "") -> None:
        self._held.append(TraceEvent(self._environment.now(), "", kind, peer=peer, detail=detail))

    def _report_sampling(self) -> None:
        one_in = self.one_in
        if one_in != self._reported_one_in:
            self._reported_one_in = one_in
            self._note("SAMPLING", "all writes" if one_in == 1 else f"1 write in {one_in}")

    def _report_states(self) -> None:
        states = {server_id: stream.state for server_id, stream in self._streams.items()}
        if self._states is None:
            if not states or not all(states.values()):
                return
            self._states = {one: state for one, state in states.items() if state == _TRACED}
            self._note("NOTE", f"tracing {len(self._states)} of {len(states)} servers")
        for server_id, state in states.items():
            if state and state != self._states.get(server_id):
                self._note("NOTE", f"{server_id} {state}", server_id)
        self._states = states


class _Sample:
    """Chooses the share of writes that keeps the trace readable. `clock` provides IReactorTime."""

    def __init__(self, clock: Any) -> None:
        self.one_in = 1
        self._clock = clock
        # Tablet and version of the sampled writes since `_counted_from`.
        self._writes: set[tuple[int, int]] = set()
        self._counted_from = clock.seconds()

    def has(self, event: TraceEvent) -> bool:
        return event.kind not in WRITE_KINDS or is_sampled(event.tablet, event.version, self.one_in)

    def add(self, events: list[TraceEvent], one_in: int) -> None:
        """Count the writes of a server that has kept one in `one_in`. Shrink the sample if necessary."""
        writes = {(event.tablet, event.version) for event in events if event.kind in WRITE_KINDS}
        if not writes:
            return
        self._writes |= writes
        self._shrink_to(max(self.one_in, one_in))
        while len(self._writes) > MAX_WRITES and self.one_in < MAX_ONE_IN:
            self._shrink_to(2 * self.one_in)

    def _shrink_to(self, one_in: int) -> None:
        self.one_in = one_in
        self._writes = {write for write in self._writes if is_sampled(*write, one_in)}

    def relax(self) -> None:
        """Enlarge the sample if there were few writes. A margin keeps it from changing back and forth."""
        now = self._clock.seconds()
        if now - self._counted_from < SAMPLE_S:
            return
        all_writes = len(self._writes) * self.one_in
        while self.one_in > 1 and all_writes / (self.one_in // 2) <= MAX_WRITES / 2:
            self.one_in //= 2
        self._writes, self._counted_from = set(), now


class _Stream:
    """Reads the trace of one server. `state` is for people, and empty before the first call has ended."""

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        node: NodeInfo,
        on_read: Callable[[str, TraceRead], None],
        on_refused: Callable[[CallFailed], None],
    ) -> None:
        self.address = node.host, node.port
        self.state = _UNREACHABLE if node.state == "dead" else ""
        self._id = node.id
        self._now = environment.now
        self._on_read = on_read
        self._on_refused = on_refused
        # The least and the most that must be added to the server's clock to get ours.
        self._offsets_s = -math.inf, math.inf
        self._is_reading = False
        self._client = RpcClient(environment, *self.address, longest_pause_s=MAX_RECONNECT_PAUSE_S)
        self._client.start()

    def stop(self) -> Deferred[None]:
        return Deferred.fromCoroutine(self._client.stop()).addErrback(self._log_failure)

    def read(self, call: ReadTrace) -> None:
        """Ask for the next events, unless the last call is still in progress."""
        if not self._is_reading:
            self._is_reading = True
            Deferred.fromCoroutine(self._read(call)).addErrback(self._log_failure)

    async def _read(self, call: ReadTrace) -> None:
        try:
            if self.state and self._client.connection is None:
                self.state = _UNREACHABLE
            connection = await self._client.when_connected(CALL_TIMEOUT_S)
            sent_at = self._now()
            read = await connection.call(call, TraceRead, CALL_TIMEOUT_S)
        except CallFailed as error:
            self.state = f"refuses: {error.text}"
            if error.code == "FORBIDDEN":
                self._on_refused(error)
        except RpcError:
            self.state = _UNREACHABLE
        else:
            # A server that has forgotten this listener has dropped events.
            has_gap = read.is_first and self.state == _TRACED
            self.state = "was not traced for a while" if has_gap else _TRACED
            self._on_read(self._id, self._in_our_time(read, sent_at))
        finally:
            self._is_reading = False

    def _in_our_time(self, read: TraceRead, sent_at: float) -> TraceRead:
        """Correct a server's clock if it is surely wrong. It was read between the call and its response."""
        least, most = sent_at - read.now, self._now() - read.now
        known_least, known_most = self._offsets_s
        if (
            known_least <= most and least <= known_most
        ):  # Otherwise a clock has drifted, or was set.
            least, most = max(least, known_least), min(most, known_most)
        self._offsets_s = least, most
        offset_s = 0.0 if least <= 0 <= most else (least + most) / 2
        replace = msgspec.structs.replace
        events = [replace(event, time=event.time + offset_s) for event in read.events]
        return replace(read, events=events)

    def _log_failure(self, failure: Failure) -> None:
        self.log.failure("cannot read the trace of {id}", failure, id=self._id)


def format_event(event: TraceEvent) -> str:
    """Return an event as a line without its time."""
    numbers = {"tablet": event.tablet, "epoch": event.epoch, "version": event.version}
    words = [f"{name} {number}" for name, number in numbers.items() if number]
    return (
        f"{event.server or '-':<13} {event.kind:<10} {'  '.join([*words, event.detail])}".rstrip()
    )
