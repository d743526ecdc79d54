"""Tests that every implementation of `store.table.Table` has to pass."""

from __future__ import annotations

import random
from collections.abc import Awaitable
from types import SimpleNamespace
from typing import Any

from twisted.internet import reactor
from twisted.internet.defer import Deferred, gatherResults
from twisted.internet.task import LoopingCall
from twisted.trial.unittest import TestCase

from penncloud.store.table import (
    AddToCell,
    AppendCell,
    Cell,
    Conflict,
    DeleteCell,
    IfValue,
    IfVersion,
    InvalidRequest,
    LimitExceeded,
    PutCell,
    Range,
    SubOperation,
    Table,
    after,
    appended_column,
    delete_all,
    prefix_stop,
    scan_all,
)
from penncloud.store.wire.limits import (
    MAX_COUNTER,
    MAX_GET_CELLS,
    MAX_MUTATIONS,
    MAX_ROW_BYTES,
    MAX_VALUE_BYTES,
)
from tests.harness.checkers.workload import Access, User
from tests.harness.checkers.workloads import Registers
from tests.harness.environment import environment


async def raised[E: BaseException](kind: type[E], call: Awaitable[Any]) -> E:
    """Await a call that must raise an error of this kind, and return the error."""
    try:
        result = await call
    except kind as error:
        return error
    raise AssertionError(f"expected {kind.__name__}, got {result!r}")


class TableContract(TestCase):
    """Subclasses implement `make_table`."""

    def make_table(self) -> Table:
        raise NotImplementedError

    def lose_connections(self) -> None:
        """Close the table's connections, if it has some. Called repeatedly during requests."""

    def setUp(self) -> None:
        self.table = self.make_table()

    async def test_missing(self) -> None:
        """`get` returns None for a cell that does not exist, and `delete` returns False."""
        self.assertIsNone(await self.table.get(b"missing", b"c"))
        self.assertFalse(await self.table.delete(b"missing", b"c"))

    async def _stamps(self, rows):
        """Return the stamps. A primary has none while it lacks a lease, for which a read waits."""
        stamps = dict.fromkeys(rows, 0)
        for _ in range(5):
            unknown = [row for row in rows if not stamps[row]]
            for row in unknown:
                await self.table.get(row, b"c")
            stamps.update(zip(unknown, await self.table.row_stamps(unknown), strict=True))
        self.assertNotIn(0, stamps.values())
        return list(stamps.values())

    async def test_stamps_change_with_their_row(self) -> None:
        """Each change gives a stamp that the row never had, also if the cells are as before."""
        rows = [b"stamped/a;%\r\n", b"stamped/b"]
        seen = [await self._stamps(rows)]
        for change in (PutCell(b"c", b"1"), AddToCell(b"c", 1), DeleteCell(b"c")):
            await self.table.mutate(rows[0], [change])
            seen.append(await self._stamps(rows))
            self.assertEqual(await self._stamps(rows), seen[-1])
        self.assertEqual([len(set(stamps) - {0}) for stamps in zip(*seen, strict=True)], [4, 1])

    async def test_stamps_of_any_number_of_rows(self) -> None:
        rows = [b"%0*d" % (MAX_ROW_BYTES, number) for number in range(600)]
        before = await self._stamps(rows)
        await self.table.put(rows[500], b"c", b"")
        now = await self._stamps(rows)
        self.assertEqual([at for at in range(600) if now[at] != before[at]], [500])
        self.assertEqual(await self.table.row_stamps([]), [])

    async def test_put_get(self) -> None:
        """`get` returns the written value and the version that `put` returned."""
        for value in (b"", b"x", b"\r\n;\x00\xff%", bytes(range(256)) * 4096):
            version = await self.table.put(b"r\r\n;%\xff", b"c;\x00", value)
            cell = await self.table.get(b"r\r\n;%\xff", b"c;\x00")
            assert cell is not None
            self.assertEqual((cell.version, cell.value, cell.size), (version, value, len(value)))

    async def test_delete_all(self) -> None:
        """`delete_all` deletes a range, and reads neither a value nor a part of the range twice."""
        cols = [b"%03d" % n for n in range(250)]
        await self.table.mutate(b"all", [PutCell(col, b"value") for col in cols])
        scans = []

        async def scan(row, start, *args, **options):
            page = await self.table.scan(row, start, *args, **options)
            scans.append((start, {cell.value for cell in page.cells}))
            return page

        table = SimpleNamespace(scan=scan, mutate=self.table.mutate)
        await delete_all(table, b"all", b"001", b"249")
        self.assertEqual(
            [cell.col async for cell in scan_all(self.table, b"all")], [b"000", b"249"]
        )
        self.assertEqual(scans, [(b"001", {b""}), (after(b"200"), {b""})])

    async def test_get_many(self) -> None:
        """`get_many` returns a cell or None for each column, in the given order, also for repeated ones."""
        odd = b"c;\x00%\r\n"
        first = Cell(b"z", await self.table.put(b"many;", b"z", b"one"), b"one", 3)
        second = Cell(odd, await self.table.put(b"many;", odd, b""), b"", 0)
        await self.table.put(b"many;", b"deleted", b"x")
        await self.table.delete(b"many;", b"deleted")
        await self.table.put(b"many", b"other", b"x")
        cells = await self.table.get_many(b"many;", [b"z", b"other", odd, b"deleted", b"z"])
        self.assertEqual(cells, [first, None, second, None, first])
        self.assertEqual(await self.table.get_many(b"many;", []), [])
        self.assertEqual(await self.table.get_many(b"none", [b"z"]), [None])
        cells = await self.table.get_many(b"many;", [b"z"], max_value=2)
        self.assertEqual(cells, [Cell(b"z", first.version, b"on", 3)])
        await raised(InvalidRequest, self.table.get_many(b"many;", [b"z", b""]))

    async def test_get_many_beyond_one_request(self) -> None:
        """`get_many` returns all cells, however many and long the columns, and however large the values."""
        cols = [b"%04d" % n + b";" * 20 for n in range(MAX_GET_CELLS + 10)]
        await self.table.mutate(b"wide", [PutCell(col, col) for col in cols[::2]])
        cells = await self.table.get_many(b"wide", cols)
        self.assertEqual([cell.value for cell in cells[::2]], cols[::2])
        self.assertEqual(set(cells[1::2]), {None})
        values = {col: col * MAX_VALUE_BYTES for col in (b"c", b"b", b"a")}
        for col, value in values.items():
            await self.table.put(b"large", col, value)
        cells = await self.table.get_many(b"large", list(values))
        self.assertTrue([cell.value for cell in cells] == list(values.values()))
        cells = await self.table.get_many(b"large", [b"a"], max_value=1)
        self.assertEqual((cells[0].value, cells[0].size), (b"a", MAX_VALUE_BYTES))

    async def test_get_with_ranges(self) -> None:
        """Each range gets its first cells, even if it overlaps with other ranges and with the columns."""
        await self.table.mutate(b"ranges", [PutCell(bytes([col]), b"12") for col in b"abcdef"])
        ranges = [
            Range(b"", b"", 2),
            Range(b"b", b"e", 9),
            Range(b"e", b"", 3),
            Range(b"x", b";", 1),
        ]
        for cols in ([b"f", b"none", b"c"], []):
            cells, pages = await self.table.get_with_ranges(b"ranges", cols, ranges, max_value=1)
            self.assertEqual(cells, await self.table.get_many(b"ranges", cols, max_value=1))
            self.assertEqual(
                [(b"".join(cell.col for cell in page.cells), page.more) for page in pages],
                [(b"ab", True), (b"bcd", False), (b"ef", False), (b"", False)],
            )
            self.assertEqual({(cell.value, cell.size) for cell in pages[1].cells}, {(b"1", 2)})
        _, pages = await self.table.get_with_ranges(b"ranges", [], [Range(b"f", b"", 1000)] * 9)
        self.assertEqual([len(page.cells) for page in pages], [1] * 9)

    async def test_get_with_ranges_of_large_values(self) -> None:
        """A range that fills a page does not displace the columns or the other ranges."""
        for col in (b"a", b"b", b"c"):
            await self.table.put(b"full", col, bytes(MAX_VALUE_BYTES))
        ranges = [Range(b"", b"", 9), Range(b"c", b"", 9)]
        (cell,), pages = await self.table.get_with_ranges(b"full", [b"c"], ranges)
        self.assertEqual(cell.size, MAX_VALUE_BYTES)
        self.assertEqual([(len(page.cells), page.more) for page in pages], [(2, True), (1, False)])

    async def test_get_many_reads_at_one_moment(self) -> None:
        """`get_many` sees all changes of a concurrent mutation, or none."""
        cols = [b"%d" % n for n in range(8)]

        async def write() -> None:
            for _ in range(15):
                await self.table.mutate(b"moment", [AddToCell(col, 1) for col in cols])

        writing = Deferred.fromCoroutine(write())
        for _ in range(15):
            cells = await self.table.get_many(b"moment", cols)
            self.assertEqual(len({cell and cell.value for cell in cells}), 1)
        await writing

    async def test_versions_grow(self) -> None:
        """Each mutation of a row has a higher version than the previous one."""
        versions = [await self.table.put(b"row", b"c", b"%d" % i) for i in range(5)]
        self.assertEqual(versions, sorted(set(versions)))

    async def test_delete(self) -> None:
        """`delete` removes one cell, which can be written again."""
        await self.table.put(b"del", b"a", b"1")
        await self.table.put(b"del", b"b", b"2")
        self.assertTrue(await self.table.delete(b"del", b"a"))
        self.assertIsNone(await self.table.get(b"del", b"a"))
        self.assertIsNotNone(await self.table.get(b"del", b"b"))
        await self.table.put_if_version(b"del", b"a", 0, b"3")
        self.assertFalse(await self.table.delete(b"del", b"zz"))

    async def test_compare_and_put(self) -> None:
        """`compare_and_put` writes only if the value is the expected one. Conflict has the present cell."""
        version = await self.table.put(b"cas", b"c", b"one")
        conflict = await raised(
            Conflict, self.table.compare_and_put(b"cas", b"c", b"two", b"three")
        )
        self.assertEqual((conflict.version, conflict.value), (version, b"one"))
        await self.table.compare_and_put(b"cas", b"c", b"one", b"two")
        cell = await self.table.get(b"cas", b"c")
        assert cell is not None
        self.assertEqual(cell.value, b"two")

    async def test_compare_with_missing(self) -> None:
        """A missing cell is different from an empty one."""
        conflict = await raised(Conflict, self.table.compare_and_put(b"cas0", b"c", b"", b"x"))
        self.assertEqual((conflict.version, conflict.value), (0, None))

    async def test_put_if_version(self) -> None:
        """`put_if_version` writes only if the cell has this version; 0 means that it must not exist."""
        version = await self.table.put_if_version(b"ver", b"c", 0, b"first")
        conflict = await raised(Conflict, self.table.put_if_version(b"ver", b"c", 0, b"again"))
        self.assertEqual((conflict.version, conflict.value), (version, b"first"))
        second = await self.table.put_if_version(b"ver", b"c", version, b"second")
        await raised(Conflict, self.table.put_if_version(b"ver", b"c", version, b"third"))
        self.assertGreater(second, version)

    async def test_mutate_is_atomic(self) -> None:
        """A failed condition prevents all changes. Conditions see the row as it was before the mutation."""
        version = await self.table.put(b"atom", b"a", b"1")
        failing: list[SubOperation] = [PutCell(b"b", b"2"), IfVersion(b"a", version + 1)]
        await raised(Conflict, self.table.mutate(b"atom", failing))
        self.assertIsNone(await self.table.get(b"atom", b"b"))
        done = await self.table.mutate(
            b"atom",
            [PutCell(b"a", b"2"), IfValue(b"a", b"1"), IfVersion(b"b", 0), DeleteCell(b"none")],
        )
        cell = await self.table.get(b"atom", b"a")
        assert cell is not None
        self.assertEqual((cell.version, cell.value), (done.version, b"2"))

    async def test_append_orders(self) -> None:
        """Appended cells are in the order of their mutations, at the column of `appended_column`."""
        versions = []
        for i in range(3):
            result = await self.table.mutate(b"app", [AppendCell(b"m/", b"%d" % i)])
            versions.append(result.version)
        page = await self.table.scan(b"app", b"m/", prefix_stop(b"m/"))
        self.assertEqual([cell.value for cell in page.cells], [b"0", b"1", b"2"])
        self.assertEqual(
            [cell.col for cell in page.cells], [appended_column(b"m/", v) for v in versions]
        )

    async def test_add(self) -> None:
        """`sums` has the new value of the counter for each addition. Later additions see earlier changes."""
        operations = [AddToCell(b"n", 5), AddToCell(b"m", -7), AddToCell(b"n", 1)]
        result = await self.table.mutate(b"add", operations)
        self.assertEqual(result.sums, (5, -7, 6))
        cell = await self.table.get(b"add", b"n")
        assert cell is not None
        self.assertEqual((cell.version, cell.value), (result.version, b"6"))
        await self.table.put(b"add", b"n", b"-10")
        changes: list[SubOperation] = [
            IfValue(b"n", b"-10"),
            AddToCell(b"n", 0),
            PutCell(b"n", b"40"),
            AddToCell(b"n", 2),
            DeleteCell(b"m"),
            AddToCell(b"m", 1),
        ]
        self.assertEqual((await self.table.mutate(b"add", changes)).sums, (-10, 42, 1))

    async def test_add_concurrently(self) -> None:
        """Concurrent additions do not conflict, and each one counts."""
        additions = [
            Deferred.fromCoroutine(self.table.mutate(b"sum", [AddToCell(b"n", 1)]))
            for _ in range(20)
        ]
        results = [await addition for addition in additions]
        self.assertEqual(sorted(result.sums for result in results), [(n,) for n in range(1, 21)])

    async def test_lost_connections(self) -> None:
        """Each mutation is executed once, although connections are lost at any moment."""
        operations: list[SubOperation] = [
            AddToCell(b"n", 1),
            AppendCell(b"m/", b"", counter=b"n"),
        ]
        await self.table.put(b"once", b"c", b"")
        running = gatherResults(
            [
                Deferred.fromCoroutine(self.table.mutate(b"once", operations, deadline_s=60))
                for _ in range(100)
            ]
        )
        losing = LoopingCall(self.lose_connections)
        losing.start(0.02)
        try:
            results = await running
        finally:
            losing.stop()
        self.assertEqual(sorted(each.sums[0] for each in results), list(range(1, 101)))

    async def test_linearizable(self) -> None:
        """Concurrent reads, writes and comparisons of a few cells are linearizable."""
        rng = random.Random(self.id())
        registers = Registers(rng)
        access = Access(environment(reactor), self.table)

        async def use(number: int) -> None:
            user = User(f"user-{number}", access, random.Random(number), lambda: 0.0, 60.0)
            for _ in range(50):
                await registers.step(user)

        await gatherResults([Deferred.fromCoroutine(use(number)) for number in range(8)])
        self.assertEqual(registers.check(), [])
        self.assertEqual(registers.counts()[0], 400)

    async def test_add_with_maximum(self) -> None:
        """An addition that exceeds the maximum prevents all changes. Subtractions are always possible."""

        async def add(amount: int) -> int:
            operations = PutCell(b"last", b"%d" % amount), AddToCell(b"n", amount, maximum=10)
            return (await self.table.mutate(b"quota", operations)).sums[0]

        self.assertEqual(await add(10), 10)
        error = await raised(LimitExceeded, add(1))
        self.assertEqual((error.col, error.value), (b"n", 10))
        cell = await self.table.get(b"quota", b"last")
        assert cell is not None
        self.assertEqual(cell.value, b"10")
        await self.table.put(b"quota", b"n", b"20")
        self.assertEqual([await add(0), await add(-5)], [20, 15])

    async def test_add_beyond_64_bits(self) -> None:
        """Counters are between -MAX_COUNTER and MAX_COUNTER."""
        for sign in (1, -1):
            largest = AddToCell(b"n", sign * MAX_COUNTER)
            self.assertEqual((await self.table.mutate(b"max", [largest])).sums, (largest.amount,))
            error = await raised(LimitExceeded, self.table.mutate(b"max", [AddToCell(b"n", sign)]))
            self.assertEqual(error.value, largest.amount)
            await self.table.delete(b"max", b"n")
        for invalid in (AddToCell(b"n", MAX_COUNTER + 1), AddToCell(b"n", 1, -MAX_COUNTER - 1)):
            await raised(InvalidRequest, self.table.mutate(b"max", [invalid]))

    async def test_add_to_text(self) -> None:
        """Adding to a cell that is not a number raises InvalidRequest and changes nothing."""
        for value in (b"", b"x", b"1.5", b"+1", b" 1", b"1\n", b"%d" % (MAX_COUNTER + 1)):
            await self.table.put(b"text", b"n", value)
            addition = self.table.mutate(b"text", [PutCell(b"a", b""), AddToCell(b"n", 1)])
            error = await raised(InvalidRequest, addition)
            self.assertEqual(str(error), "the value is not an integer: n")
        self.assertIsNone(await self.table.get(b"text", b"a"))

    async def test_append_under_counter(self) -> None:
        """Cells are appended under the sum of the last addition to their counter."""
        operations: list[SubOperation] = [
            AddToCell(b"last", 1),
            AppendCell(b"m/", b"one", counter=b"last"),
            AppendCell(b"flags/", b"seen", counter=b"last"),
            AddToCell(b"last", 1),
            AppendCell(b"m/", b"two", counter=b"last"),
        ]
        for first in (1, 3):
            result = await self.table.mutate(b"box", operations)
            self.assertEqual(result.sums, (first, first + 1))
        page = await self.table.scan(b"box", b"m/", prefix_stop(b"m/"))
        expected = [(appended_column(b"m/", n), (b"two", b"one")[n % 2]) for n in range(1, 5)]
        self.assertEqual([(cell.col, cell.value) for cell in page.cells], expected)
        self.assertIsNotNone(await self.table.get(b"box", appended_column(b"flags/", 3)))

    async def test_append_without_addition(self) -> None:
        """The addition must be before the appended cell, which would replace another one otherwise."""
        append = AppendCell(b"m/", b"", counter=b"last")
        for operations in (
            (append,),
            (append, AddToCell(b"last", 1)),
            (AddToCell(b"other", 1), append),
        ):
            await raised(InvalidRequest, self.table.mutate(b"box", operations))

    async def test_scan(self) -> None:
        """`scan` returns the cells in [start, stop) in both directions and in pages."""
        for col in (b"a", b"b", b"b\x00", b"c", b"d"):
            await self.table.put(b"scan", col, col * 3)
        page = await self.table.scan(b"scan", b"b", b"d", limit=2)
        self.assertEqual([cell.col for cell in page.cells], [b"b", b"b\x00"])
        self.assertTrue(page.more)
        page = await self.table.scan(b"scan", after(b"b\x00"), b"d", limit=2)
        self.assertEqual(([cell.col for cell in page.cells], page.more), ([b"c"], False))
        page = await self.table.scan(b"scan", limit=2, reverse=True, max_value=1)
        self.assertEqual(
            [(c.col, c.value, c.size) for c in page.cells], [(b"d", b"d", 3), (b"c", b"c", 3)]
        )
        self.assertTrue(page.more)
        page = await self.table.scan(b"scan", b"x")
        self.assertEqual((page.cells, page.more), ((), False))

    async def test_scan_bounds_bytes(self) -> None:
        """The size of a page is limited. `scan_all` returns all cells."""
        for i in range(5):
            await self.table.put(b"large", b"%d" % i, b"x" * MAX_VALUE_BYTES)
        page = await self.table.scan(b"large")
        self.assertTrue(page.more)
        self.assertEqual(len([cell async for cell in scan_all(self.table, b"large")]), 5)

    async def test_invalid_requests(self) -> None:
        """Requests beyond a limit raise InvalidRequest, and do not affect later ones."""
        await raised(InvalidRequest, self.table.put(b"r" * (MAX_ROW_BYTES + 1), b"c", b""))
        await raised(InvalidRequest, self.table.put(b"", b"c", b""))
        await raised(InvalidRequest, self.table.put(b"r", b"", b""))
        await raised(InvalidRequest, self.table.put(b"r", b"c", b"x" * (MAX_VALUE_BYTES + 1)))
        await raised(InvalidRequest, self.table.scan(b"r", limit=0))
        many = [DeleteCell(b"%d" % i) for i in range(MAX_MUTATIONS + 1)]
        await raised(InvalidRequest, self.table.mutate(b"r", many))
        await raised(InvalidRequest, self.table.mutate(b"r", []))
        await self.table.put(b"r" * MAX_ROW_BYTES, b"c", b"x")

    async def test_watch(self) -> None:
        """The callback is called after a mutation of the row, until the subscription is stopped."""
        versions_seen: list[int] = []
        established: Deferred[None] = Deferred()
        changed: Deferred[None] = Deferred()
        expected_version: list[int] = []

        def callback(version: int) -> None:
            versions_seen.append(version)
            if not established.called:
                established.callback(None)
            if expected_version and version >= expected_version[0] and not changed.called:
                changed.callback(None)

        subscription = self.table.watch(b"watched", callback)
        await established
        before = await self.table.put(b"watched", b"c", b"0")
        expected_version.append(before + 1)
        version = await self.table.put(b"watched", b"c", b"1")
        await changed
        self.assertIn(version, versions_seen)
        subscription.stop()
        subscription.stop()
        count = len(versions_seen)
        await self.table.put(b"watched", b"c", b"2")
        await self.table.get(b"watched", b"c")
        self.assertEqual(len(versions_seen), count)
