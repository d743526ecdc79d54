"""Linearizability checker: the algorithm of Wing and Gong with Lowe's cache of visited configurations.

See "Testing for linearizability" (Lowe, 2017). The search tries operations in every order that their
invocations and returns allow, and remembers each visited pair (set of linearized operations, state).
Operations with unknown outcome may be linearized anywhere after their invocation, or never.

Four rules keep the search small:

- A read-only operation that matches the present state is linearized at once, without alternatives: in any
  valid order it can be moved to this place. (A write of the present value cannot: it may be needed later.)
- An operation with unknown outcome is skipped where it would not change the state.
- Of several equal operations with unknown outcome, the one invoked first is linearized first.
- A value is not replaced while a remaining `get` has read it, unless a remaining operation can restore it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final

from attrs import define, frozen

from tests.harness.checkers.history import Operation, Outcome

# Visited configurations after which the search is abandoned.
MAX_STEPS: Final = 1_000_000

# Returns the state after an operation, or IMPOSSIBLE if its result does not fit the state.
Model = Callable[[Any, Operation], Any]
IMPOSSIBLE: Final = object()


@frozen
class NotLinearizable:
    """No order explains `operation` after those of `explained`, the longest valid order found."""

    operation: Operation
    explained: tuple[Operation, ...]

    def __str__(self) -> str:
        around = [o for o in self.explained if (o.returned or 0) > self.operation.invoked - 40]
        lines = "\n".join(f"    {operation}" for operation in around[-12:])
        return f"no order of operations explains\n    {self.operation}\n  after\n{lines}"


class Undecided(Exception):
    """The search was abandoned, because too many operations are concurrent."""


@define(eq=False)
class _Entry:
    """Invocation or return of an operation, in a doubly linked list."""

    operation: Operation
    number: int
    is_call: bool
    before: Any = None
    after: Any = None
    end: Any = None

    def remove(self) -> None:
        for entry in (self, self.end):
            if entry is not None:
                entry.before.after = entry.after
                if entry.after is not None:
                    entry.after.before = entry.before

    def restore(self) -> None:
        for entry in (self.end, self):
            if entry is not None:
                entry.before.after = entry
                if entry.after is not None:
                    entry.after.before = entry


def _is_read_only(operation: Operation) -> bool:
    """Return whether a successful operation leaves every state unchanged."""
    if operation.kind == "get":
        return True
    return operation.kind == "cput" and operation.result is not None


def _equal_predecessors(operations: Sequence[Operation]) -> dict[int, int]:
    """Map each operation of unknown outcome to the bit of the previous equal one (0: none)."""
    last: dict[Any, int] = {}
    predecessors: dict[int, int] = {}
    for number, operation in sorted(enumerate(operations), key=lambda pair: pair[1].invoked):
        if operation.outcome is Outcome.UNKNOWN:
            alike = operation.kind, operation.arguments
            predecessors[number] = last.get(alike, 0)
            last[alike] = 1 << number
    return predecessors


def _readers_and_writers(operations: Sequence[Operation]) -> tuple[dict[Any, int], dict[Any, int]]:
    """Return bit masks of the reads and of the possible writes of each value."""
    readers: dict[Any, int] = defaultdict(int)
    writers: dict[Any, int] = defaultdict(int)
    for number, operation in enumerate(operations):
        if operation.kind != "get":
            writers[None if operation.kind == "delete" else operation.arguments[-1]] |= 1 << number
        elif operation.outcome is Outcome.DONE:
            readers[operation.result] |= 1 << number
    return readers, writers


def _build_list(operations: Sequence[Operation]) -> _Entry:
    """Return the head of a list of all invocations and returns, in order."""
    events: list[tuple[int, _Entry]] = []
    for number, operation in enumerate(operations):
        begin = _Entry(operation, number, True)
        events.append((operation.invoked, begin))
        if operation.outcome is Outcome.DONE:
            assert operation.returned is not None
            begin.end = _Entry(operation, number, False)
            events.append((operation.returned, begin.end))
    events.sort(key=lambda event: event[0])
    head = last = _Entry(operations[0], -1, False)
    for _, entry in events:
        last.after, entry.before = entry, last
        last = entry
    return head


def check(
    operations: Sequence[Operation], model: Model, state: Any, max_steps: int = MAX_STEPS
) -> NotLinearizable | None:
    """Return None if the operations are linearizable, else the operation that no order explains.

    All operations use one key. Raises Undecided.
    """
    operations = [o for o in operations if o.outcome is not Outcome.FAILED]
    if not operations:
        return None
    found = _search(operations, model, state, max_steps, looks_ahead=True)
    if found is not None:
        # Looking ahead ends at the write before a stale read. The read is the better report.
        with suppress(Undecided):
            return _search(operations, model, state, max_steps, looks_ahead=False) or found
    return found


def _search(
    operations: Sequence[Operation], model: Model, state: Any, max_steps: int, *, looks_ahead: bool
) -> NotLinearizable | None:
    remaining = sum(operation.outcome is Outcome.DONE for operation in operations)
    head = _build_list(operations)
    predecessors = _equal_predecessors(operations)
    readers, writers = _readers_and_writers(operations)
    placed = 0
    stack: list[tuple[_Entry, Any, bool]] = []
    visited: set[tuple[int, Any]] = set()
    best: tuple[Operation, ...] = ()
    failed = operations[0]
    entry: _Entry = head.after

    def is_irreplaceable() -> bool:
        return looks_ahead and readers[state] & ~placed != 0 and writers[state] & ~placed == 0

    while remaining:
        if entry.is_call:
            next_state = model(state, entry.operation)
            bit = 1 << entry.number
            is_redundant = entry.end is None and (
                next_state == state or predecessors[entry.number] & ~placed != 0
            )
            if (
                not is_redundant
                and next_state is not IMPOSSIBLE
                and (next_state == state or not is_irreplaceable())
                and (placed | bit, next_state) not in visited
            ):
                visited.add((placed | bit, next_state))
                if len(visited) > max_steps:
                    raise Undecided(f"{len(operations)} operations")
                is_forced = entry.end is not None and _is_read_only(entry.operation)
                stack.append((entry, state, is_forced))
                state = next_state
                placed |= bit
                remaining -= entry.end is not None
                entry.remove()
                entry = head.after
            else:
                entry = entry.after
            continue
        # An operation returned before it could be linearized, so an earlier choice was wrong:
        # backtrack.
        if len(stack) >= len(best):
            best = tuple(placed_entry.operation for placed_entry, _, _ in stack)
            failed = entry.operation
        is_forced = True
        while is_forced:
            if not stack:
                return NotLinearizable(failed, best)
            entry, state, is_forced = stack.pop()
            placed &= ~(1 << entry.number)
            remaining += entry.end is not None
            entry.restore()
        entry = entry.after
    return None


def register(state: Any, operation: Operation) -> Any:
    """Model of one cell: `get`, `put(value)`, `cput(expected, value)` and `delete`.

    Results: `get` the value or None; `cput` None if it succeeded, else a tuple of the actual value;
    `delete` whether the cell existed.
    """
    known = operation.outcome is Outcome.DONE
    if operation.kind == "get":
        return state if not known or operation.result == state else IMPOSSIBLE
    if operation.kind == "put":
        return operation.arguments[0]
    if operation.kind == "delete":
        return None if not known or operation.result is (state is not None) else IMPOSSIBLE
    expected, value = operation.arguments
    if known and operation.result is not None:
        return state if operation.result == (state,) and state != expected else IMPOSSIBLE
    if state == expected:
        return value
    return IMPOSSIBLE if known else state


def drop_unobserved_writes(operations: Sequence[Operation]) -> list[Operation]:
    """Leave out writes of unknown outcome whose value was never observed, to keep the search small.

    Correct only for histories with unique values and without `delete`.
    """
    seen: set[Any] = set()
    for operation in operations:
        if operation.outcome is Outcome.FAILED:
            continue
        if operation.kind == "get":
            seen.add(operation.result)
        elif operation.kind == "cput":
            seen.add(operation.arguments[0])
            if isinstance(operation.result, tuple):
                seen.add(operation.result[0])
    return [
        operation
        for operation in operations
        if operation.outcome is Outcome.DONE
        or (operation.kind in ("put", "cput") and operation.arguments[-1] in seen)
    ]
