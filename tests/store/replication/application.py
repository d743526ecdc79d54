"""The state machine that is replicated in these tests: registers with PUT and CPUT.

Like a tablet of a storage server, it decides mutations against uncommitted values, stores results by request
id, and applies committed entries.
"""

from __future__ import annotations

import pickle
from collections.abc import Callable, Iterable

from attrs import define, field, frozen

from penncloud.store.replication.messages import Entry
from penncloud.store.replication.primary import NotAccepted, Primary
from penncloud.store.replication.replica import Replica

# Version of a successful mutation or 0, and the value that caused a CPUT to fail.
Result = tuple[int, int]


@frozen(slots=True)
class Operation:
    """A log entry. `value` is None if nothing changes."""

    version: int
    entry_epoch: int
    request: int
    key: int
    value: int | None
    result: Result

    @property
    def size_bytes(self) -> int:
        return 64


def primary_of(replica: Replica, now: float) -> Primary:
    """Return the role of a replica that is primary. Raises NotAccepted if it is not."""
    replica.tick(now)
    if replica.primary is None:
        raise NotAccepted("this replica is not the primary")
    return replica.primary


def noop(version: int, entry_epoch: int) -> Operation:
    return Operation(version, entry_epoch, 0, 0, None, (0, 0))


@frozen
class Request:
    """A mutation: PUT if `expect` is None, otherwise CPUT."""

    id: int
    key: int
    value: int
    expect: int | None


@define(eq=False)
class Application:
    """The state machine of one replica."""

    applied: int = 0
    # key -> (version, value)
    cells: dict[int, tuple[int, int]] = field(factory=dict)
    results: dict[int, Result] = field(factory=dict)
    prepared: dict[int, tuple[int, int]] = field(factory=dict)
    by_request: dict[int, Operation] = field(factory=dict)
    waiting: dict[tuple[int, int], list[Callable[[Result], None]]] = field(factory=dict)

    def mutate(
        self, replica: Replica, request: Request, now: float, answer: Callable[[Result], None]
    ) -> None:
        """Execute a mutation, once for each request id. Raises NotAccepted."""
        if self.repeat_answer(request.id, answer):
            return
        primary = primary_of(replica, now)
        version, epoch = primary.next_position()
        cell = self.find_prepared(request.key) or self.cells.get(request.key, (0, 0))
        fails = request.expect is not None and request.expect != cell[1]
        value = None if fails else request.value
        result = (0, cell[1]) if fails else (version, 0)
        entry = Operation(version, epoch, request.id, request.key, value, result)
        primary.propose(entry)
        if value is not None:
            self.prepared[request.key] = (version, value)
        self.by_request[request.id] = entry
        self.waiting[version, epoch] = [answer]

    def repeat_answer(self, request_id: int, answer: Callable[[Result], None]) -> bool:
        """Answer a request that was executed before. Return False if it was not."""
        if request_id in self.results:
            answer(self.results[request_id])
            return True
        if request_id not in self.by_request:
            return False
        entry = self.by_request[request_id]
        waiting = self.waiting.get((entry.version, entry.entry_epoch))
        if waiting is None:
            answer(entry.result)  # In async mode, it was answered before the commit.
        else:
            waiting.append(answer)
        return True

    def find_prepared(self, key: int) -> tuple[int, int] | None:
        return self.prepared.get(key)

    def apply(self, entry: Entry) -> None:
        """Apply a committed entry."""
        assert isinstance(entry, Operation)
        if entry.version != self.applied + 1:
            raise AssertionError(f"{entry.version} applied after {self.applied}")
        self.applied = entry.version
        if entry.value is not None:
            self.cells[entry.key] = (entry.version, entry.value)
        if self.prepared.get(entry.key, (0, 0))[0] == entry.version:
            del self.prepared[entry.key]
        if entry.request:
            self.results[entry.request] = entry.result
            self.by_request.pop(entry.request, None)

    def answer(self, entry: Entry) -> None:
        """Answer the clients that wait for an entry."""
        assert isinstance(entry, Operation)
        for told in self.waiting.pop((entry.version, entry.entry_epoch), ()):
            told(entry.result)

    def forget_uncommitted(self) -> None:
        """The replica is not primary any more. Clients get no answer."""
        self.prepared.clear()
        self.by_request.clear()
        self.waiting.clear()

    def aborted(self, entries: Iterable[Entry]) -> None:
        """Discard refused entries. Clients repeat their requests."""
        for entry in entries:
            assert isinstance(entry, Operation)
            self.waiting.pop((entry.version, entry.entry_epoch), None)
            if self.by_request.get(entry.request) == entry:
                del self.by_request[entry.request]

    def encode(self) -> bytes:
        """Return the content of a checkpoint."""
        return pickle.dumps((self.applied, self.cells, self.results))

    def restore(self, data: bytes) -> None:
        self.applied, self.cells, self.results = pickle.loads(data)
        self.forget_uncommitted()
