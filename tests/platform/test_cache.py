from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.cache import ENTRY_BYTES, Budget, Cache, memoized
from penncloud.platform.capacity import usable_memory_bytes
from penncloud.platform.monitoring.metrics import process_registry


class CacheTests(SynchronousTestCase):
    def test_value_is_found_only_with_its_version(self):
        cache = Cache("test", ENTRY_BYTES)
        cache.put("a", "old", 1)
        cache.put("a", "new", 2)
        self.assertEqual([cache.get("a", each) for each in (None, 1, 2)], [None, None, "new"])

    def test_least_recently_used_values_make_room(self):
        cache = Cache("test", 3 * ENTRY_BYTES)
        for key in "abc":
            cache.put(key, key)
        cache.get("a")
        cache.put("d", "d", size_bytes=1)
        self.assertEqual(list(filter(cache.get, "abcd")), ["a", "d"])
        self.assertEqual(cache.size_bytes, 2 * ENTRY_BYTES + 1)

    def test_too_large_value_drops_only_its_predecessor(self):
        cache = Cache("test", 3 * ENTRY_BYTES)
        for key in "ab":
            cache.put(key, key)
        cache.put("b", "large", size_bytes=3 * ENTRY_BYTES)
        self.assertEqual(list(filter(cache.get, "ab")), ["a"])


class MemoryTests(SynchronousTestCase):
    def test_lowest_limit_of_the_control_groups(self) -> None:
        for line, limited in (
            ("0::/a/b", "a/memory.max"),
            ("0::/a/b", "a/b/memory.high"),
            ("4:memory:/a/b", "memory/memory.limit_in_bytes"),
        ):
            root = Path(self.mktemp())
            self.assertGreater(usable_memory_bytes(root), 5000)
            for name, text in (
                ("proc/self/cgroup", line),
                ("sys/fs/cgroup/a/b/memory.max", "max"),
                (f"sys/fs/cgroup/{limited}", "5000"),
            ):
                (root / name).parent.mkdir(parents=True, exist_ok=True)
                (root / name).write_text(text + "\n")
            self.assertEqual(usable_memory_bytes(root), 5000)


class BudgetTests(SynchronousTestCase):
    def test_caches_stay_within_a_fifth_of_a_small_machine_and_small_ones_lose_nothing(self):
        budget = Budget.for_machine(512_000_000, cores=1)
        small, *large = caches = [Cache("test", 16_000_000, budget) for _ in range(30)]
        small.put("session", True)
        for cache in large:
            for key in range(200):
                cache.put(key, True, size_bytes=100_000)
                self.assertLessEqual(sum(each.size_bytes for each in caches), 102_400_000)
        self.assertGreater(min(each.size_bytes for each in large), 3_000_000)
        self.assertTrue(small.get("session") and all(each.get(199) for each in large))

    def test_caches_are_bounded_on_a_large_machine(self):
        cache = Cache("test", 10**9, Budget.for_machine(10**11, cores=2))
        for key in range(500):
            cache.put(key, True, size_bytes=1_000_000)
        self.assertLess(cache.size_bytes, 170_000_000)

    def test_replaced_values_and_dropped_caches_take_no_room(self):
        budget = Budget(4 * ENTRY_BYTES)
        cache = Cache("test", 4 * ENTRY_BYTES, budget)
        for key in "abbbbbbbb":
            cache.put(key, key)
            Cache("test", ENTRY_BYTES, budget).put(key, key)
        self.assertEqual(len(cache), 2)

    def test_caches_share_a_budget_by_default(self):
        caches = [Cache("test", 2**60), Cache("test", 2**60, budget=None)]
        for each in caches:
            each.put("a", "larger than any machine", size_bytes=2**50)
        self.assertEqual(list(map(len, caches)), [0, 1])


class MetricsTests(SynchronousTestCase):
    def figures(self, name):
        read = process_registry(float).get_sample_value
        kinds = ("hits_total", "misses_total", "entries", "bytes")
        return [read(f"penncloud_cache_{kind}", {"cache": name}) for kind in kinds]

    def test_caches_of_one_name_are_added_up_and_their_counts_outlive_them(self):
        name = self.mktemp()
        first, second = Cache(name, 10_000), Cache(name, 10_000)
        self.assertEqual(self.figures(name), [None] * 4)
        first.put("a", 1, size_bytes=7)
        second.put("a", 1, "old")
        self.assertEqual([first.get("a"), first.get("b"), second.get("a", "new")], [1, None, None])
        self.assertEqual(self.figures(name), [1, 2, 2, 2 * ENTRY_BYTES + 7])
        del first
        self.assertEqual(self.figures(name), [1, 2, 1, ENTRY_BYTES])

    def test_a_function_has_metrics_under_its_name(self):
        @memoized(2)
        def double(number):
            return 2 * number

        self.assertEqual([double(x) for x in (1, 1, 2, 3)], [2, 2, 4, 6])
        self.assertEqual(self.figures("test_cache.double"), [1, 3, 2, None])
