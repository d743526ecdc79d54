"""A `RowCache` returns what reading again would return."""

import contextlib
from functools import partial

from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.cache import usage_by_name
from penncloud.services.base.concurrency import both
from penncloud.services.base.records import TEXT, RowCache, RowKind, current_reading, valid_until
from penncloud.store.client.reads import ReadMethods
from penncloud.store.table import Unavailable
from tests.harness.memory_table import READS, MemoryTable

ROWS = RowKind("cached/{name}", "Rows of a test.")
WORDS = ROWS.columns("word/ID", TEXT, "a word", key=TEXT)
WORD = WORDS["a"]


class RowCacheTests(SynchronousTestCase):
    def setUp(self):
        self.now = 100.0
        self.use(MemoryTable())

    def use(self, table):
        self.table = table
        self.cache = RowCache("test", table, 100_000, lambda: self.now)
        self.first, self.second = ROWS.open(table, "1"), ROWS.open(table, "2")

    def write(self, row, word):
        self.successResultOf(row.put(WORD, word))

    def get(self, compute, key="key"):
        return self.successResultOf(self.cache.get(key, compute))

    def warm(self, compute, key="key"):
        return [self.get(compute, key) for _ in range(3)][-1]

    def read_both(self):
        return both(self.first.get(WORD), self.second.get(WORD))

    def test_unchanged_rows_take_one_round_trip(self):
        result = self.warm(self.read_both)
        requests = self.table.record(READS)
        self.assertIs(self.get(self.read_both), result)
        self.assertEqual([each.kind for each in requests], ["stamps"])

    def test_result_after_a_change_is_kept_at_once(self):
        self.warm(self.read_both)
        self.write(self.second, "new")
        result = self.get(self.read_both)
        self.assertEqual(result, (None, "new"))
        self.assertIs(self.get(self.read_both), result)

    def test_an_outdated_result_counts_as_a_miss(self):
        name = self.mktemp()
        self.cache = RowCache(name, self.table, 100_000, lambda: self.now)
        self.warm(self.read_both)
        self.write(self.second, "new")
        self.get(self.read_both)
        usage = usage_by_name()[name]
        self.assertEqual((usage.hits, usage.misses), (1, 3))

    def test_each_kind_of_read_counts(self):
        row = self.first
        for read in (
            partial(row.read, WORD),
            partial(row.get_many, [WORD]),
            partial(row.load, [], [WORDS.first(1)]),
            partial(row.values, WORDS),
        ):
            result = self.warm(read, read)
            self.assertIs(self.get(read, read), result)
            self.write(row, "new")
            self.assertIsNot(self.get(read, read), result)

    def test_change_during_the_computation_is_not_missed(self):
        for earlier_calls in range(3):
            for _ in range(earlier_calls):
                self.get(self.read_both, earlier_calls)
            self.write(self.first, "old")
            hook = self.table.after(["get"], lambda *_: self.write(self.first, "new"))
            self.assertEqual(self.get(self.read_both, earlier_calls), ("old", None))
            hook.stop()
            self.assertEqual(self.get(self.read_both, earlier_calls), ("new", None))

    def test_concurrent_computations_have_their_own_rows(self):
        gates = []
        hook = self.table.before(["get"], lambda _: gates.append(Deferred()) or gates[-1])
        for _ in range(2):
            waiting = Deferred.fromCoroutine(self.cache.get("key", self.read_both))
            constant = self.get(partial(ROWS.open(self.table, "3").values, WORDS), "other")
            while gates:
                gates.pop().callback(None)
            result = self.successResultOf(waiting)
        hook.stop()
        self.assertIs(self.get(self.read_both), result)
        self.write(self.first, "new")
        self.assertEqual(self.get(self.read_both), ("new", None))
        self.assertIs(self.get(None, "other"), constant)

    def test_outer_result_depends_on_the_rows_of_a_kept_inner_one(self):
        self.warm(self.read_both, "inner")
        outer = partial(self.cache.get, "inner", self.read_both)
        self.warm(outer)
        self.write(self.first, "new")
        self.assertEqual(self.get(outer), ("new", None))

    def test_outer_result_depends_on_the_rows_of_a_refusal(self):
        async def inner():
            return {"allowed": True}[await self.first.get(WORD)]

        async def outer():
            with contextlib.suppress(KeyError):
                return await self.cache.get("inner", inner)

        self.assertIsNone(self.warm(outer))
        self.write(self.first, "allowed")
        self.assertTrue(self.get(outer))

    def test_result_ends_at_its_time_with_all_that_contain_it(self):
        async def inner():
            valid_until(self.now + 10)
            return self.now

        self.warm(inner, "inner")
        outer = partial(self.cache.get, "inner", inner)
        self.now = 109
        self.assertEqual(self.warm(outer), 100)
        self.now = 110
        self.assertEqual(self.get(outer), 110)

    def test_each_of_several_results_ends_at_its_own_time(self):
        async def compute(lifetime_s):
            valid_until(self.now + lifetime_s)
            return self.now

        for self.now, expected in ((100, [100, 100]), (109, [100, 100]), (110, [110, 100])):
            self.assertEqual(self.successResultOf(self.cache.get_each([10, 20], compute)), expected)

    def test_result_from_too_many_rows_to_remember_is_not_kept(self):
        async def compute():
            current_reading().add((b"cached/other%d" % n for n in range(10_000)), 0)
            return await self.first.get(WORD)

        self.cache = RowCache("test", self.table, 10**8, lambda: self.now)
        self.warm(compute)
        self.write(self.first, "new")
        self.assertEqual(self.get(compute), "new")

    def test_result_without_an_unavailable_part_is_not_kept(self):
        async def compute():
            with contextlib.suppress(Unavailable):
                return await self.first.get(WORD)

        self.write(self.first, "word")
        hook = self.table.refuse(["get"])
        self.assertIsNone(self.warm(compute))
        hook.stop()
        self.assertEqual(self.get(compute), "word")

    def test_nothing_is_returned_without_the_store(self):
        self.warm(self.read_both)
        self.table.unavailable = True
        self.failureResultOf(self.cache.get("key", self.read_both), Unavailable)

    def test_rows_are_read_if_their_stamps_are_unavailable(self):
        self.warm(self.read_both)
        self.table.refuse(["stamps"])
        self.write(self.first, "new")
        self.assertEqual(self.get(self.read_both), ("new", None))

    def test_store_without_stamps_is_read_each_time(self):
        class Unstamped(MemoryTable):
            row_stamps = ReadMethods.row_stamps

        self.use(Unstamped())
        self.warm(self.read_both)
        self.write(self.first, "new")
        self.assertEqual(self.get(self.read_both), ("new", None))

    def test_large_results_and_keys_push_others_out(self):
        for word, key in (("x" * 10_000, ""), ("", "x" * 20_000)):
            self.write(self.first, word)
            oldest = self.warm(self.read_both)
            for number in range(5):
                self.warm(self.read_both, (key, number))
            self.assertLessEqual(self.cache.size_bytes, 100_000)
            self.assertIsNot(self.get(self.read_both), oldest)
