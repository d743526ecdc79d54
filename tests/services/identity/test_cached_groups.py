"""A cached result depends on the groups that it has read, and on no others."""

from functools import partial
from random import Random

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.records import CachedReads, RowCache, current_reading
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.rows import GROUP_ROW, GROUPS, Group, read_all_groups
from tests.harness.memory_table import READS, MemoryTable

MANY = tuple(f"member{number:03}" for number in range(200))


class CachedGroupTests(SynchronousTestCase):
    def setUp(self):
        self.table = MemoryTable()
        self.row = GROUP_ROW.open(self.table)
        self.cache = RowCache("test", self.table, 10**6, lambda: 0)
        self.reads = CachedReads(self.table, lambda: 0)

    def store(self, name, *members):
        self.successResultOf(self.row.put(GROUPS[name], Group(members)))

    async def members(self, name):
        group = await find_group(self.table, name)
        return group and list(group.members)

    def get(self, compute, times=1):
        return [self.successResultOf(self.cache.get("key", compute)) for _ in range(times)][-1]

    def test_change_of_another_group_keeps_a_result(self):
        self.store("lab", "ann")
        read = partial(self.members, "lab")
        result = self.get(read, times=3)
        self.store("other", "bob")
        requests = self.table.record(READS)
        self.assertIs(self.get(read, times=2), result)
        self.assertEqual([each.kind for each in requests], ["stamps", "get_many", "stamps"])

    def test_result_that_saw_a_group_appear_ends_when_the_group_is_gone(self):
        async def compute():
            await self.members("lab")
            if appearing:
                self.store("lab", appearing.pop())
            return await self.members("lab")

        appearing = []
        self.get(compute)
        appearing.append("ann")
        self.assertEqual(self.get(compute), ["ann"])
        self.successResultOf(self.row.delete(GROUPS["lab"]))
        self.assertIsNone(self.get(compute))

    def test_result_from_too_many_groups_to_remember_is_not_kept(self):
        async def compute():
            others = {(self.row.name, b"other%d" % n): (0, 0) for n in range(10_000)}
            current_reading().add_cells(others)
            return await self.members("lab")

        self.cache = RowCache("test", self.table, 10**8, lambda: 0)
        self.store("lab", "ann")
        self.get(compute, times=2)
        self.store("lab")
        self.assertEqual(self.get(compute), [])

    def test_groups_are_read_each_time_while_their_row_has_no_stamp(self):
        async def no_stamps(rows, **_):
            return [0] * len(rows)

        self.store("lab", "ann")
        self.get(read := partial(self.members, "lab"), times=3)
        self.table.row_stamps = no_stamps
        self.get(read)
        self.store("lab")
        self.assertEqual(self.get(read), [])

    def test_restored_cloud_that_repeats_a_version_ends_a_result(self):
        for members in ((), MANY):
            self.store("lab", *members, "yan")
            read = partial(self.members, "lab")
            self.get(read, times=3)
            cells = self.table._rows[self.row.name]
            cells[b"lab"] = cells[b"lab"][0], GROUPS["lab"].encode(Group((*members, "zoe")))
            self.assertEqual(self.get(read)[-1], "zoe")

    def test_large_group_without_a_digest_depends_on_the_whole_row(self):
        def restore(last):
            value = b'{"members":["%b"]}' % '","'.join((*MANY, last)).encode()
            self.table._rows[self.row.name][b"lab"] = 1, value

        self.store("lab")
        restore("yan")
        self.get(read := partial(self.members, "lab"), times=3)
        restore("zoe")
        self.assertEqual(self.get(read)[-1], "zoe")

    def test_results_equal_fresh_reads_after_any_changes(self):
        """The groups are missing, small or large, and some change in the middle of a computation."""
        chance, names = Random(1), ["a", "b", "c", "d"]

        def change(*_):
            name = chance.choice(names)
            if chance.random() < 0.2:
                self.successResultOf(self.row.delete(GROUPS[name]))
            else:
                self.store(name, *chance.choice(((), MANY)), f"user{chance.randrange(3)}")

        async def nested(chosen, with_all, is_disturbed=False):
            found = await self.reads.map(self.members, chosen)
            if is_disturbed:
                change()
            found += [await self.members(each) for each in chosen[:1]]
            return found + ([len(await read_all_groups(self.table))] if with_all else [])

        async def fresh(chosen, with_all):
            found = [await self.members(each) for each in (*chosen, *chosen[:1])]
            return found + ([len(await read_all_groups(self.table))] if with_all else [])

        for _ in range(2000):
            key = chance.choice([("a",), ("a", "b"), ("c", "b")]), chance.random() < 0.2
            if chance.random() < 0.3:
                change()
            if chance.random() < 0.2:
                self.successResultOf(self.cache.get(key, partial(nested, *key, True)))
            cached = self.successResultOf(self.cache.get(key, partial(nested, *key)))
            self.assertEqual(cached, self.successResultOf(fresh(*key)))
