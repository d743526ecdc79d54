"""All workloads on the key-value store and the coordinators."""

from __future__ import annotations

import random
from collections.abc import Awaitable
from functools import partial

from twisted.internet.defer import Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.task import deferLater

from penncloud.platform.environment import Environment
from penncloud.rpc.errors import Disconnected, RpcBusy
from penncloud.store.client.cluster_table import ClusterTable
from penncloud.store.client.connection import ServerConnection
from penncloud.store.table import (
    AddToCell,
    AppendCell,
    Conflict,
    IfVersion,
    LimitExceeded,
    MutationResult,
    PutCell,
    StorageFailed,
    Unavailable,
    appended_column,
    scan_all,
)
from penncloud.store.wire.messages import CompareAndPut, Error, Mismatch, Ok
from penncloud.store.wire.requests import encode_request
from tests.harness.checkers import linearizability
from tests.harness.checkers.history import Operation, Outcome
from tests.harness.checkers.linearizability import Undecided
from tests.harness.checkers.workload import SETTLE_S, LivenessError, User, Workload, must_succeed


class Registers(Workload):
    """Cells with reads, writes and compare-and-put. Each cell must be linearizable."""

    name = "registers"

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        super().__init__(rng, prefix)
        self._keys = [f"{prefix}register/{n}" for n in range(rng.choice((1, 3, 8)))]
        self._reads = rng.choice((0.2, 0.5, 0.7))
        self._puts = rng.choice((0.1, 0.3))

    async def step(self, user: User) -> None:
        key = user.rng.choice(self._keys)
        roll = user.rng.random()
        table, deadline_s = user.access.table, user.deadline_s
        if roll < self._reads or key not in user.seen:
            await self._get(user, key, deadline_s)
            return
        value = user.unique_value()
        if user.rng.random() < 0.1:
            value = value.ljust(200, b".")
        row, expected = key.encode(), user.seen[key]
        if roll < self._reads + self._puts or expected is None:
            await self.invoke(user, key, "put", (value,), self._write(user, key, value, deadline_s))
            return
        swapping = table.compare_and_put(row, b"v", expected, value, deadline_s=deadline_s)
        done = await self.invoke(user, key, "cput", (expected, value), _nothing(swapping))
        user.seen[key] = done.result[0] if isinstance(done.result, tuple) else value

    async def read(self, user: User) -> None:
        await self._get(user, user.rng.choice(self._keys), user.deadline_s)

    async def _write(self, user: User, key: str, value: bytes, deadline_s: float) -> None:
        await user.access.table.put(key.encode(), b"v", value, deadline_s=deadline_s)

    async def _read(self, user: User, key: str, deadline_s: float) -> bytes | None:
        table, row = user.access.table, key.encode()
        if user.written % 2:
            _, cell = await table.get_many(row, (b"none", b"v"), deadline_s=deadline_s)
        else:
            cell = await table.get(row, b"v", deadline_s=deadline_s)
        return None if cell is None else cell.value

    async def _get(self, user: User, key: str, deadline_s: float) -> Operation:
        read = await self.invoke(user, key, "get", (), self._read(user, key, deadline_s))
        if read.outcome is Outcome.DONE:
            user.seen[key] = read.result
        return read

    async def settle(self, user: User) -> None:
        for key in self._keys:
            value = user.unique_value()
            operation = self.history.begin(user.name, user.now_s(), key, "put", value)
            await must_succeed(f"put {key}", self._write(user, key, value, SETTLE_S))
            self.history.done(operation)
            if (await self._get(user, key, SETTLE_S)).outcome is not Outcome.DONE:
                raise LivenessError(f"get {key}")

    def check(self) -> list[str]:
        for key, operations in self.history.by_key().items():
            useful = linearizability.drop_unobserved_writes(operations)
            try:
                found = linearizability.check(useful, linearizability.register, None)
            except Undecided as undecided:
                self.undecided.append(f"{self.name}: {key}: {undecided}")
            else:
                if found is not None:
                    self.report(f"{key} is not linearizable: {found}")
        return self.violations


class HotRegister(Registers):
    """One cell for all users. Some mutations have no request id, as in a plain text session."""

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        super().__init__(rng, prefix)
        self._keys = self._keys[:1]

    async def step(self, user: User) -> None:
        key = self._keys[0]
        expected = user.seen.get(key)
        if expected is not None and user.rng.random() < 0.2:
            await self._compare_without_id(user, key, expected)
        else:
            await super().step(user)

    async def read(self, user: User) -> None:
        """Read the cell, or compare it to a value that was never written.

        The conflict returns the actual value.
        """
        if user.rng.random() < 0.5:
            await self._compare_without_id(user, self._keys[0], b"never written")
        else:
            await super().read(user)

    async def _compare_without_id(self, user: User, key: str, expected: bytes) -> None:
        value = user.unique_value()
        request = CompareAndPut(key.encode(), b"v", expected, value)
        access = user.access
        asking = _compare_and_put_without_id(
            access.environment, access.table, request, user.deadline_s
        )
        await self.invoke(user, key, "cput", (expected, value), _nothing(asking))


class StaleReadRegister(HotRegister):
    """One cell for all users. Clients with an even number only read it.

    A client that only reads does not wait for other members, so nothing makes it look for a new primary.
    """

    async def step(self, user: User) -> None:
        if self._only_reads(user):
            await self._get(user, self._keys[0], user.deadline_s)
        else:
            await super().step(user)

    async def read(self, user: User) -> None:
        await self._get(user, self._keys[0], user.deadline_s)

    @staticmethod
    def _only_reads(user: User) -> bool:
        number = user.name.partition("/")[0].rpartition("-")[2]
        return number.isdecimal() and int(number) % 2 == 0


class Bank(Workload):
    """Accounts in one row. Transfers keep the total amount constant."""

    name = "bank"

    _ACCOUNTS = tuple(b"account/%d" % n for n in range(5))
    _EACH = 100

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        super().__init__(rng, prefix)
        self._row = b"%bbank" % prefix.encode()

    async def step(self, user: User) -> None:
        table, deadline_s = user.access.table, user.deadline_s
        try:
            cells = (await table.scan(self._row, deadline_s=deadline_s)).cells
        except Unavailable, StorageFailed:
            return
        if not cells:
            opening = [IfVersion(account, 0) for account in self._ACCOUNTS]
            filling = [PutCell(account, b"%d" % self._EACH) for account in self._ACCOUNTS]
            asking = table.mutate(self._row, (*opening, *filling), deadline_s=deadline_s)
            await self.invoke(user, "bank", "open", (), _version(asking))
            return
        self._audit(user, [int(cell.value) for cell in cells])
        source, target = user.rng.sample(cells, 2)
        amount = user.rng.randint(0, max(0, int(source.value)))
        moving = (
            IfVersion(source.col, source.version),
            IfVersion(target.col, target.version),
            PutCell(source.col, b"%d" % (int(source.value) - amount)),
            PutCell(target.col, b"%d" % (int(target.value) + amount)),
        )
        asking = table.mutate(self._row, moving, deadline_s=deadline_s)
        await self.invoke(user, "bank", "move", (amount,), _version(asking))

    async def read(self, user: User) -> None:
        table = user.access.table
        try:
            cells = await table.get_many(self._row, self._ACCOUNTS, deadline_s=user.deadline_s)
        except Unavailable, StorageFailed:
            return
        if any(cells):
            self._audit(user, [int(cell.value) for cell in cells if cell])

    def _audit(self, user: User, amounts: list[int]) -> None:
        if len(amounts) != len(self._ACCOUNTS) or sum(amounts) != self._EACH * len(amounts):
            self.report(f"{user.name} saw {amounts} at {user.now_s():.3f} s")

    async def settle(self, user: User) -> None:
        page = await must_succeed(
            "scan bank", user.access.table.scan(self._row, deadline_s=SETTLE_S)
        )
        if page.cells:
            self._audit(user, [int(cell.value) for cell in page.cells])
        elif any(
            o.outcome is Outcome.DONE and isinstance(o.result, int) for o in self.history.operations
        ):
            self.report("the accounts are missing")

    def check(self) -> list[str]:
        return self.violations


class Appends(Workload):
    """A log to which all users append. Each confirmed entry exists once, at its version and in order."""

    name = "appends"

    _PREFIX = b"entry/"

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        super().__init__(rng, prefix)
        self._keys = [f"{prefix}log"]
        self._pad = rng.choice((0, 0, 1000, 5000))
        self._final: dict[str, list[tuple[bytes, bytes]]] = {}

    async def step(self, user: User) -> None:
        key = user.rng.choice(self._keys)
        value = user.unique_value()
        padded = value + b" " + b"." * user.rng.randint(0, self._pad)
        asking = user.access.table.mutate(
            key.encode(), [AppendCell(self._PREFIX, padded)], deadline_s=user.deadline_s
        )
        await self.invoke(user, key, "append", (value,), _version(asking))

    async def settle(self, user: User) -> None:
        for key in self._keys:
            self._final[key] = await must_succeed(f"scan {key}", self._read_log(user, key))

    async def _read_log(self, user: User, key: str) -> list[tuple[bytes, bytes]]:
        cells = scan_all(user.access.table, key.encode(), self._PREFIX)
        return [(cell.col, cell.value.partition(b" ")[0]) async for cell in cells]

    def check(self) -> list[str]:
        by_key = self.history.by_key()
        for key in self._keys:
            self._check_log(by_key.get(key, []), self._final.get(key, []))
        return self.violations

    def _check_log(self, operations: list[Operation], final: list[tuple[bytes, bytes]]) -> None:
        columns: dict[bytes, list[bytes]] = {}
        for col, value in final:
            columns.setdefault(value, []).append(col)
        newest = -1
        for operation in operations:
            value = operation.arguments[0]
            found = columns.pop(value, [])
            if len(found) > 1:
                self.report(f"{operation} exists {len(found)} times")
            elif found and operation.outcome is Outcome.FAILED:
                self.report(f"{operation} is at {found}")
            elif operation.outcome is Outcome.DONE:
                expected = appended_column(self._PREFIX, operation.result)
                if found != [expected]:
                    self.report(f"{operation} is at {found}, not at {expected!r}")
        for value, found in columns.items():
            self.report(f"{value!r} at {found} was never appended")
        done = [o for o in operations if o.outcome is Outcome.DONE]
        events = [(o.invoked, 0, o) for o in done] + [(o.returned or 0, 1, o) for o in done]
        after: dict[int, int] = {}
        for _, ends, operation in sorted(events, key=lambda event: event[:2]):
            if ends:
                newest = max(newest, operation.result)
                if operation.result <= after[id(operation)]:
                    self.report(f"{operation} is before an entry that was confirmed earlier")
            else:
                after[id(operation)] = newest


class Counters(Appends):
    """Logs whose entries have consecutive numbers and an amount. The sum of the amounts has a maximum.

    Each confirmed entry exists once, at its number, and the counters agree with the entries.
    """

    name = "counters"

    _MAXIMUM = 20

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        super().__init__(rng, prefix)
        self._keys = [f"{prefix}counter/{n}" for n in range(rng.choice((1, 4)))]

    async def step(self, user: User) -> None:
        key, value = user.rng.choice(self._keys), user.unique_value()
        amount = user.rng.randint(-6, 9)
        await self.invoke(user, key, "append", (value,), self._append(user, key, value, amount))

    async def _append(self, user: User, key: str, value: bytes, amount: int) -> int:
        operations = (
            AddToCell(b"last", 1),
            AppendCell(self._PREFIX, b"%b %d" % (value, amount), counter=b"last"),
            AddToCell(b"sum", amount, maximum=self._MAXIMUM),
        )
        table = user.access.table
        result: MutationResult
        try:
            result = await table.mutate(key.encode(), operations, deadline_s=user.deadline_s)
        except LimitExceeded as error:
            if error.value + amount <= self._MAXIMUM:
                self.report(f"{user.name} could not add {amount} to {error.value}")
            raise
        number, total = result.sums
        if amount > 0 and total > self._MAXIMUM:
            self.report(f"{user.name} could add {amount}, and the sum is {total}")
        return number

    async def read(self, user: User) -> None:
        """Compare the counters with the newest entry."""
        key, table = user.rng.choice(self._keys), user.access.table
        try:
            page = await table.scan(key.encode(), limit=3, reverse=True, deadline_s=user.deadline_s)
        except Unavailable, StorageFailed:
            return
        if page.cells:
            _, last, newest = page.cells
            if newest.col != appended_column(self._PREFIX, int(last.value)):
                self.report(f"{key} has the counter {last.value!r} and the entry {newest.col!r}")

    async def settle(self, user: User) -> None:
        await super().settle(user)
        for key in self._keys:
            scan = user.access.table.scan(key.encode(), limit=1000, deadline_s=SETTLE_S)
            page = await must_succeed(f"scan {key}", scan)
            # Only cells of the same page were read at the same moment.
            if page.cells and not page.more:
                *entries, last, total = [cell.value for cell in page.cells]
                expected = len(entries), sum(int(entry.split()[1]) for entry in entries)
                if (int(last), int(total)) != expected:
                    self.report(f"{key} has the counters {(int(last), int(total))}, not {expected}")


class Logs(Appends):
    """Many large logs, so that tablets split."""

    name = "logs"

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        super().__init__(rng, prefix)
        self._keys = [f"{prefix}logs/{n}" for n in range(rng.choice((12, 40)))]
        self._pad = rng.choice((4000, 12000))


class AsyncLogs(Logs):
    """Logs in async mode. Confirmed entries may be lost with their primary; the others must be correct."""

    name = "async logs"

    def _check_log(self, operations: list[Operation], final: list[tuple[bytes, bytes]]) -> None:
        there = {value for _, value in final}
        kept = []
        for operation in operations:
            value = operation.arguments[0]
            if operation.outcome is Outcome.DONE and value not in there:
                self.lost.append(value)
            else:
                kept.append(operation)
        super()._check_log(kept, final)


class Watched(Workload):
    """Watched rows: after its last change every client must be notified and read the last value."""

    name = "watched"

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        super().__init__(rng, prefix)
        count = rng.choice((1, 1, 5))
        self._rows = [b"%bwatched/%d" % (prefix.encode(), n) for n in range(count)]
        # (client, row) -> last value read, and the number of that read, because reads may return
        # out of order.
        self._seen: dict[tuple[str, bytes], bytes | None] = {}
        self._read_in: dict[tuple[str, bytes], int] = {}
        self._reads = 0

    def start(self, user: User) -> None:
        # After a restart the watches of the new program replace those of the old one.
        client = user.name.partition("/")[0]
        for row in self._rows:
            user.access.table.watch(row, partial(self._changed, client, user, row))

    def _changed(self, client: str, user: User, row: bytes, _version: int) -> None:
        reading = Deferred.fromCoroutine(self._read(client, user, row))
        reading.addErrback(lambda failure: failure.trap(Unavailable, StorageFailed) and None)

    async def _read(self, client: str, user: User, row: bytes) -> None:
        self._reads += 1
        number = self._reads
        cell = await user.access.table.get(row, b"v", deadline_s=SETTLE_S)
        if number > self._read_in.get((client, row), 0):
            self._read_in[client, row] = number
            self._seen[client, row] = None if cell is None else cell.value

    async def step(self, user: User) -> None:
        row = user.rng.choice(self._rows)
        asking = user.access.table.put(row, b"v", user.unique_value(), deadline_s=user.deadline_s)
        await self.invoke(user, "watched", "put", (), asking)

    async def settle(self, user: User) -> None:
        last: dict[bytes, bytes] = {}
        for row in self._rows:
            last[row] = user.unique_value()
            writing = user.access.table.put(row, b"v", last[row], deadline_s=SETTLE_S)
            await must_succeed("put watched", writing)
        clock = user.access.environment.reactor
        for _ in range(60):
            if all(seen == last[row] for (_, row), seen in self._seen.items()):
                return
            await deferLater(clock, 0.5)
            for row in self._rows:
                # A write whose client timed out may be executed after the final write.
                cell = await user.access.table.get(row, b"v", deadline_s=SETTLE_S)
                if cell is not None:
                    last[row] = cell.value
        blind = {client for (client, row), seen in self._seen.items() if seen != last[row]}
        raise LivenessError(
            f"{', '.join(sorted(blind))} did not hear of the last change of a watched row"
        )

    def check(self) -> list[str]:
        return self.violations


class Flags(Workload):
    """A frontend that administrators enable and disable. The flag must be linearizable."""

    name = "flags"

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        super().__init__(rng, prefix)
        self._node = f"{prefix}http-1"

    async def step(self, user: User) -> None:
        directory = user.access.directory
        if user.rng.random() < 0.5:
            await self._get(user)
            return
        enabled = user.rng.random() < 0.5
        asking = directory.set_enabled(self._node, enabled)
        await self.invoke(user, "enabled", "put", (enabled,), asking)

    async def read(self, user: User) -> None:
        await self._get(user)

    async def _get(self, user: User) -> Operation:
        return await self.invoke(user, "enabled", "get", (), self._look(user))

    async def _look(self, user: User) -> bool:
        """Return whether the frontend is enabled. Unknown frontends are enabled."""
        view = await user.access.directory.view()
        return all(node.enabled for node in view.nodes if node.id == self._node)

    async def settle(self, user: User) -> None:
        clock = user.access.environment.reactor
        until_s = clock.seconds() + SETTLE_S
        while (await self._get(user)).outcome is not Outcome.DONE:
            if clock.seconds() > until_s:
                raise LivenessError("the coordinators do not answer")
            await deferLater(clock, 0.2)

    def check(self) -> list[str]:
        try:
            found = linearizability.check(self.history.operations, linearizability.register, True)
        except Undecided as undecided:
            self.undecided.append(f"{self.name}: {undecided}")
        else:
            if found is not None:
                self.report(f"enabled is not linearizable: {found}")
        return self.violations


class Deletions(Workload):
    """Cells are written, and deleted some steps later. Purges must remove their columns and values."""

    name = "deletions"

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        super().__init__(rng, prefix)
        self._written: list[bytes] = []

    async def step(self, user: User) -> None:
        table, deadline_s = user.access.table, user.deadline_s
        asking: Awaitable[object]
        if len(self._written) > 5:
            marker, kind, confirmed = self._written.pop(0), "delete", self.deleted
            asking = table.delete(marker, marker, deadline_s=deadline_s)
        else:
            marker, kind, confirmed = b"<secret %b>" % user.unique_value(), "put", self._written
            asking = table.put(
                marker, marker, marker * user.rng.randint(1, 9), deadline_s=deadline_s
            )
        if (await self.invoke(user, marker.decode(), kind, (), asking)).outcome is Outcome.DONE:
            confirmed.append(marker)

    async def settle(self, user: User) -> None:
        for marker in self._written + self.deleted:
            reading = user.access.table.get(marker, marker, deadline_s=SETTLE_S)
            if (await must_succeed(f"get {marker!r}", reading) is None) != (marker in self.deleted):
                self.report(f"{marker!r} is lost, or has returned")

    def check(self) -> list[str]:
        return self.violations


class Drains(Workload):
    """Administrators drain storage servers one at a time and enable them again."""

    name = "drains"

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        super().__init__(rng, prefix)
        self._every_s = rng.choice((2.0, 5.0))
        self._next_s = 3.0
        self._drained: list[str] = []

    async def step(self, user: User) -> None:
        if user.now_s() < self._next_s:
            return
        self._next_s = user.now_s() + self._every_s
        directory = user.access.directory
        if self._drained:
            await self._set(user, self._drained[0], False)
            return
        try:
            nodes = (await directory.view()).nodes
        except Unavailable:
            return
        servers = sorted(node.id for node in nodes if node.role == "storage")
        if servers and not self._drained:
            self._drained.append(user.rng.choice(servers))
            await self._set(user, self._drained[0], True)

    async def _set(self, user: User, server: str, draining: bool) -> None:
        asking = user.access.directory.drain_server(server, draining)
        operation = await self.invoke(user, server, "drain", (draining,), asking)
        if not draining and operation.outcome is Outcome.DONE and self._drained == [server]:
            self._drained.clear()

    async def settle(self, user: User) -> None:
        clock = user.access.environment.reactor
        until_s = clock.seconds() + SETTLE_S
        while self._drained:
            await self._set(user, self._drained[0], False)
            if clock.seconds() > until_s:
                raise LivenessError(f"{self._drained[0]} cannot be enabled again")
            await deferLater(clock, 0.2)

    def check(self) -> list[str]:
        return self.violations


async def _compare_and_put_without_id(
    environment: Environment, table: ClusterTable, request: CompareAndPut, deadline_s: float
) -> None:
    """Send a compare-and-put without request id on a connection of its own, without retries.

    Raises Conflict, StorageFailed, InvalidRequest; Unavailable if the outcome is unknown.
    """
    tablet = (await table.tablet_map()).find(request.row)
    if tablet is None or not tablet.primary:
        raise Unavailable("the tablet has no primary")
    connection = ServerConnection(environment, tablet.primary, ("storage",))
    answer = connection.request(encode_request(request))
    answer.addTimeout(deadline_s, environment.reactor)
    try:
        reply = await answer
    except (Disconnected, RpcBusy, DeferredTimeout) as error:
        raise Unavailable(str(error)) from error
    finally:
        connection.close()
    if isinstance(reply, Mismatch):
        raise Conflict(reply.version, reply.value)
    if isinstance(reply, Error):
        raise StorageFailed(reply.code, reply.text)
    if not isinstance(reply, Ok):
        raise Unavailable(f"answered {type(reply).__name__}")


async def _nothing(asking: Awaitable[object]) -> None:
    await asking


async def _version(asking: Awaitable[MutationResult]) -> int:
    return (await asking).version
