"""Linearizable reads of a tablet, and pages of scans.

After reading, the primary verifies that its leases are valid, so the data was the latest. With
`read_mode = "confirm"`, it exchanges a round of messages with the members before it reads.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, Final, TypeAlias, TypeVar

from twisted.internet.defer import Deferred

from penncloud.store.lsm.tablet import ScannedCell
from penncloud.store.lsm.values import NotCached, ValueDamaged
from penncloud.store.replication.primary import NotAccepted
from penncloud.store.replication.replica import Replica
from penncloud.store.wire.limits import MAX_SCAN_BYTES
from penncloud.store.wire.messages import Busy, CellLine, Cells, Reply

# Time after which clients should try again: if the server is overloaded, and if there is no primary.
RETRY_MS: Final = 20
NOT_SERVING_RETRY_MS: Final = 50

ReadResult: TypeAlias = Reply | Deferred[Reply]
_R = TypeVar("_R")


class LinearizableReads:
    """Executes linearizable reads on one replica. `schedule` is called when it has work to do."""

    def __init__(self, clock: Any, replica: Replica, schedule: Callable[[], None]) -> None:
        self._clock = clock
        self._replica = replica
        self._schedule = schedule
        # Reads that wait for a confirmation, by number.
        self._waiting: dict[int, tuple[Deferred[Reply], Callable[[], Reply]]] = {}
        self._last_number = 0

    def may_watch(self) -> bool:
        """Return whether a client can start a watch here, because it will be notified of all changes."""
        replica = self._replica
        if replica.needs_confirmation:
            return replica.primary is not None
        return replica.may_read(self._clock.seconds())

    def read(self, execute: Callable[[_R], Reply], request: _R) -> ReadResult:
        """Return `execute(request)`, or Busy if the result may be outdated.

        Passes on exceptions of `execute`.
        """
        replica = self._replica
        if replica.primary is None:
            return Busy(NOT_SERVING_RETRY_MS)
        if replica.needs_confirmation:
            return self._confirm(lambda: execute(request))
        reply = execute(request)
        if replica.may_read(self._clock.seconds()):
            return reply
        return Busy(NOT_SERVING_RETRY_MS)

    def _confirm(self, execute: Callable[[], Reply]) -> ReadResult:
        primary = self._replica.primary
        assert primary is not None
        number = self._last_number = self._last_number + 1
        try:
            primary.confirm(number)
        except NotAccepted:
            return Busy(RETRY_MS)
        result: Deferred[Reply] = Deferred()
        self._waiting[number] = (result, execute)
        self._schedule()
        return result

    def confirmed(self, number: int) -> None:
        """Execute a read whose confirmation has arrived."""
        if number not in self._waiting:
            return
        result, execute = self._waiting.pop(number)
        try:
            reply = execute()
        except Exception:  # noqa: BLE001 - the caller of `read` handles it
            result.errback()
        else:
            result.callback(reply)

    def refuse(self) -> None:
        """Reply Busy to all waiting reads, because the replica is no longer primary."""
        waiting, self._waiting = self._waiting, {}
        for result, _ in waiting.values():
            result.callback(Busy(RETRY_MS))


def page(
    cells: Iterator[ScannedCell], limit: int, max_value: int | None, *, is_scan: bool = False
) -> Cells:
    """Return the first cells of a scan, up to `limit` and MAX_SCAN_BYTES, but at least one.

    A page ends before a damaged value. If it would begin with one, it raises ValueDamaged. A scan
    also ends when it has waited for many values from the disk. GETM does not, because it is atomic.
    """
    lines: list[CellLine] = []
    size = 0
    try:
        for cell in cells:
            value = cell.value if max_value is None else cell.value[:max_value]
            if len(lines) == limit or (lines and size + len(value) > MAX_SCAN_BYTES):
                return Cells(tuple(lines), True)
            lines.append(CellLine(cell.row, cell.col, cell.version, cell.size_bytes, value))
            size += len(value)
    except ValueDamaged:
        if not lines:
            raise
        return Cells(tuple(lines), True)
    except NotCached as missing:
        if not (is_scan and missing.ends_page):
            raise
        return Cells(tuple(lines), True)
    return Cells(tuple(lines), False)
