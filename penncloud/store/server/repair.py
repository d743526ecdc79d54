"""Repairs damaged large values with the copies of other servers, and lists those that no server has.

An attempt reads the value again, asks the other servers for it, and writes it to its place. A value that a
client wants is tried at once, while the client repeats its request. The others are tried one by one. Failed
attempts are repeated at growing intervals, and when a server returns.

If an intact copy exists but cannot be used here, the whole tablet is marked as damaged. Then another member
becomes primary, and this replica is replaced.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from itertools import islice
from typing import Any, Final, NamedTuple

from twisted.internet.defer import Deferred, DeferredLock
from twisted.internet.task import deferLater
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.errors import DiskError
from penncloud.rpc.errors import CallFailed, RpcError
from penncloud.rpc.protocol import Calls, RpcProtocol
from penncloud.rpc.registration import TabletAssignment
from penncloud.store.damage import MAX_LISTED_CELLS, Damage, DamagedCell, first_cells
from penncloud.store.lsm.values import DamagedValue
from penncloud.store.placement.tablets import row_hash
from penncloud.store.server.context import ServerContext
from penncloud.store.server.damage_messages import ListDamage, ReadValue, ValueCopy
from penncloud.store.server.peers import SENDER_ROLES
from penncloud.store.server.replicas import Replicas

LISTER_ROLES: Final = ("admin", "http")
# Pause after the first failed attempt. It doubles with each one.
FIRST_PAUSE_S: Final = 0.5
LONGEST_PAUSE_S: Final = 3600.0
# An error of the disk counts as lasting after so many attempts. They end before a client gives up.
ATTEMPTS: Final = 3
_MAX_AT_ONCE: Final = 16
_FETCH_S: Final = 4.0
# A backup waits at most about so long for one value.
_SETTLE_S: Final = 5.0
_POLL_S: Final = 0.01
# Attempts after which the list is stored, if more are due.
_ROUND: Final = 1000


class _Fetched(NamedTuple):
    """`has_old_member`: a member is too old to be asked. `lacking`: the servers without a copy."""

    data: bytes | None
    has_old_member: bool
    lacking: set[str]


def _is_lost(value: DamagedValue) -> bool:
    """Return whether attempts have shown that the damage is no passing error, and that no server helps."""
    return value.failed_attempts >= (ATTEMPTS if value.is_read_error else 1)


class ValueRepair:
    """A storage server's repair of its damaged values, and its handlers for `damage_messages`."""

    log = Logger()

    def __init__(self, context: ServerContext, replicas: Replicas) -> None:
        self._context = context
        self._clock = context.clock
        self._replicas = replicas
        self._damaged = context.engine.damaged_values
        # The references of the values with an attempt in progress.
        self._attempts: set[bytes] = set()
        self._round = DeferredLock()
        self._timer: Any = None
        self._is_running = False

    def serve(self, calls: Calls) -> None:
        calls.on_call(ListDamage, self._list, LISTER_ROLES)
        calls.on_call(ReadValue, self._read_value, SENDER_ROLES)

    def start(self) -> None:
        self._is_running = True
        self._context.engine.on_damaged_value(self._reported)
        self._context.peers.on_connected = self._retry_all
        self._retry_all()

    def stop(self) -> None:
        """Begin no more attempts. Those in progress no longer use the engine."""
        self._is_running = False
        if self._timer is not None and self._timer.active():
            self._timer.cancel()

    # -- calls --------------------------------------------------------------------------------

    def _read_value(self, _connection: RpcProtocol, call: ReadValue) -> ValueCopy:
        return ValueCopy(self._damaged.find_copy(call.cell))

    def _list(self, _connection: RpcProtocol, call: ListDamage) -> Damage:
        start = (b"", b"") if call.after is None else (call.after.row, call.after.col)
        values = [each for each in self._damaged.found.values() if (each.row, each.col) > start]
        values.sort(key=lambda each: (each.row, each.col))
        listed = islice(filter(self._is_listed, values), MAX_LISTED_CELLS + 1)
        cells, more = first_cells([each.cell for each in listed], None)
        return Damage(cells, self._context.engine.damaged_ranges(self._context.server_id), more)

    def _is_listed(self, value: DamagedValue) -> bool:
        if self._damaged.forget_if_unused(value) or not _is_lost(value):
            return False
        return self._is_primary(value.row) and self._damaged.is_current(value)

    def _assignment(self, row: bytes) -> TabletAssignment | None:
        place = row_hash(row)
        assignments = filter(None, (each.assignment for each in self._replicas.drivers.values()))
        return next((each for each in assignments if each.lo <= place < each.hi), None)

    def _is_primary(self, row: bytes) -> bool:
        assignment = self._assignment(row)
        return assignment is not None and assignment.primary == self._context.server_id

    # -- schedule -----------------------------------------------------------------------------

    def _reported(self, value: DamagedValue, is_wanted: bool) -> None:
        if is_wanted:
            # Not in this turn of the reactor, which belongs to the failed read.
            self._clock.callLater(0, self._attempt_now, value)
        elif not value.failed_attempts:
            self._run_at(self._clock.seconds())

    def _attempt_now(self, value: DamagedValue) -> None:
        is_recent = self._clock.seconds() - value.attempted_at < FIRST_PAUSE_S
        if is_recent or len(self._attempts) >= _MAX_AT_ONCE:
            self._run_at(self._due_at(value))
            return
        attempt = Deferred.fromCoroutine(self._attempt(value))
        # The round stores the list, and schedules the next attempt.
        attempt.addErrback(self._failed).addCallback(lambda _: self._run_at(self._clock.seconds()))

    def _retry_all(self) -> None:
        for value in self._damaged.found.values():
            value.attempted_at = float("-inf")
            value.is_final = False
        if self._damaged.found:
            self._run_at(self._clock.seconds())

    @staticmethod
    def _due_at(value: DamagedValue) -> float:
        doublings = min(max(value.failed_attempts - 1, 0), 20)
        return value.attempted_at + min(FIRST_PAUSE_S * 2.0**doublings, LONGEST_PAUSE_S)

    def _run_at(self, moment: float) -> None:
        """Begin a round at `moment` or earlier. One that is in progress schedules the next by itself."""
        if not self._is_running or self._round.locked:
            return
        delay_s = max(moment - self._clock.seconds(), 0)
        if self._timer is None or not self._timer.active():
            self._timer = self._clock.callLater(delay_s, self._begin_round)
        elif moment < self._timer.getTime():
            self._timer.reset(delay_s)

    def _begin_round(self) -> None:
        ended = self._round.run(lambda: Deferred.fromCoroutine(self._attempt_due()))
        ended.addErrback(self._failed).addCallback(self._schedule_round)

    def _schedule_round(self, _: object) -> None:
        if self._damaged.found:
            due_at = min(map(self._due_at, self._damaged.found.values()))
            self._run_at(max(due_at, self._clock.seconds() + _POLL_S))

    async def _attempt_due(self) -> None:
        now = self._clock.seconds()
        due = [each for each in self._damaged.found.values() if self._due_at(each) <= now]
        for value in sorted(due, key=self._due_at)[:_ROUND]:
            if not self._is_running:
                return
            await self._attempt(value)
            await deferLater(self._clock, 0)
        with suppress(DiskError):  # The next round stores it.
            await self._damaged.save()

    def _failed(self, failure: Failure) -> None:
        self.log.failure("the repair of a value has failed", failure)

    # -- attempts -----------------------------------------------------------------------------

    async def settle(self, value: DamagedValue) -> bool:
        """Wait for the repair of a value that a read has just reported. Return whether to read it again."""
        deadline = self._clock.seconds() + _SETTLE_S
        while self._is_running and self._clock.seconds() < deadline:
            await deferLater(self._clock, _POLL_S)
            if value.reference not in self._damaged.found:
                return True
            if _is_lost(value) and value.reference not in self._attempts:
                break
        return False

    async def _attempt(self, value: DamagedValue) -> None:
        damaged = self._damaged
        if not self._is_running or value.reference in self._attempts:
            return
        if damaged.found.get(value.reference) is not value:
            return
        self._attempts.add(value.reference)
        try:
            if damaged.forget_if_unused(value) or await damaged.is_readable(value):
                return
            if self._is_running:
                damaged.check_file_of(value)
                await self._repair(value)
        finally:
            value.attempted_at = self._clock.seconds()
            self._attempts.remove(value.reference)

    async def _repair(self, value: DamagedValue) -> None:
        assignment = self._assignment(value.row)
        members = () if assignment is None else assignment.members
        data, has_old_member, lacking = await self._fetch(value.cell, members)
        if not self._is_running:
            return
        if data is not None and await self._damaged.restore(value, data):
            self.log.warn("repaired a value from a replica: {reason}", reason=value.reason)
            return
        was_lost = _is_lost(value)
        value.failed_attempts += 1
        value.is_final = data is None and _is_lost(value) and lacking.issuperset(members)
        if not (self._is_running and self._damaged.is_current(value)):
            return
        if _is_lost(value) and not was_lost:
            self.log.error("a value is damaged: {reason}", reason=value.reason)
        is_elsewhere = data is not None or (has_old_member and self._is_primary(value.row))
        if is_elsewhere and value.failed_attempts >= ATTEMPTS:
            self._damaged.mark_tablets(value)

    async def _fetch(self, cell: DamagedCell, members: Sequence[str]) -> _Fetched:
        """Ask the other servers for a value."""
        has_old_member = False
        lacking = {self._context.server_id}
        connections = self._context.peers.connections
        for server in sorted(connections, key=lambda each: each not in members):
            try:
                copy = await connections[server].call(ReadValue(cell), ValueCopy, _FETCH_S)
            except CallFailed as error:
                has_old_member |= error.code == "BAD_MESSAGE" and server in members
            except RpcError:
                continue
            else:
                if copy.value is not None and cell.matches(copy.value):
                    return _Fetched(copy.value, has_old_member, lacking)
                lacking.add(server)
        return _Fetched(None, has_old_member, lacking)
