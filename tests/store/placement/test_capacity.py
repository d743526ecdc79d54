"""Tests of the space of a cloud, and of how much of it the planner's placements reach."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Sequence

from attrs import evolve
from hypothesis import given
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.placement.capacity import ServerDisk, Space, space_of
from penncloud.store.placement.planner import (
    Limits,
    MovePrimary,
    Replicas,
    Server,
    is_balanced,
    plan,
)
from tests.long import IS_LONG
from tests.store.placement.disks import GB, disks


def allowed(sizes: Sequence[int]) -> int:
    """Return what three replicas allow: the k largest disks hold one each, and the others the rest."""
    ordered = sorted(sizes, reverse=True)
    return min(sum(ordered[k:]) // (3 - k) for k in range(3))


class SpaceTests(SynchronousTestCase):
    @given(st.lists(st.integers(0, 10**13), min_size=3, max_size=9))
    def test_replicated_bytes_agree_with_the_closed_form(self, sizes: list[int]) -> None:
        self.assertEqual(space_of(disks(*sizes), 0, 3).replicated_bytes, allowed(sizes))

    def test_second_and_third_machine_add_no_space(self) -> None:
        found = [space_of(disks(*[300] * n), 0, 3).capacity_bytes for n in range(1, 6)]
        self.assertEqual(found, [300, 300, 300, 400, 500])

    def test_room_is_what_is_held_and_free_without_the_reserve(self) -> None:
        space = space_of([ServerDisk("s", "m", 100, reserve_bytes=30, held_bytes=50)], 50, 3)
        self.assertEqual((space.capacity_bytes, space.free_bytes), (120, 70))
        full = space_of([ServerDisk("s", "m", 10, reserve_bytes=30, held_bytes=50)], 50, 3)
        self.assertEqual(full.free_bytes, 0)

    def test_servers_on_one_file_system_share_it(self) -> None:
        shared = [ServerDisk(name, "m", 240, held_bytes=20, file_system="1") for name in "abc"]
        self.assertEqual(space_of(shared, 20, 3).capacity_bytes, 100)
        apart = [ServerDisk(name, "m", 240, file_system=name) for name in "abc"]
        self.assertEqual(space_of(apart, 0, 3).capacity_bytes, 240)
        second = ServerDisk("d", "m2", 1000, joined=2)
        self.assertEqual(space_of([*shared, second], 20, 3).capacity_bytes, 150)

    def test_small_machine_that_joins_later_is_optional(self) -> None:
        for sizes, optional in (
            ((400, 120), ("s2",)),
            ((400, 400, 120), ("s3",)),
            ((400, 120, 400), ("s2", "s3")),
            ((400, 400, 120, 120), ("s3", "s4")),
        ):
            space = space_of(disks(*sizes), 0, 3)
            self.assertEqual((space.capacity_bytes, space.optional), (400, optional), sizes)
            self.assertLess(space.replicated_bytes, 400)

    def test_no_machine_is_optional_if_the_capacity_hardly_falls(self) -> None:
        for sizes in ((120, 400, 400), (400, 390, 380), (400, 400, 400, 120)):
            self.assertEqual(space_of(disks(*sizes), 0, 3).optional, (), sizes)

    def test_tablets_are_limited_only_if_they_can_be_placed(self) -> None:
        self.assertEqual(space_of(disks(*[160 * GB] * 3), 0, 3).tablet_bytes, 0)
        self.assertApproximates(space_of(disks(*[160 * GB] * 4), 0, 3).tablet_bytes, 10 * GB, 1)


class Cloud:
    """Machines whose tablets grow in proportion to their ranges, split, and follow the plans."""

    def __init__(self, chance: random.Random, sizes: Sequence[int]) -> None:
        self.chance = chance
        self.sizes: dict[str, int] = {}
        self.dead: set[str] = set()
        self.tablets = {1: Replicas(1, "s1", ("s1",), usable=frozenset({"s1"}))}
        self.shares = {1: 1.0}
        self.copied_bytes = 0
        self.limits = Limits(repair_after_s=0)
        for size in sizes:
            self.join(size)

    def join(self, size: int) -> None:
        self.sizes[f"s{len(self.sizes) + 1}"] = size
        self.settle()

    def lose(self, name: str) -> None:
        self.dead.add(name)
        for one in self.tablets.values():
            self._set_members(one, [each for each in one.members if each != name])
        self.settle()

    @property
    def used_bytes(self) -> int:
        return sum(one.size_bytes for one in self.tablets.values())

    @property
    def replicas(self) -> set[int]:
        return {len(one.members) for one in self.tablets.values()}

    def held(self) -> Counter[str]:
        held: Counter[str] = Counter()
        for one in self.tablets.values():
            held.update(dict.fromkeys(one.members, one.size_bytes))
        return held

    def space(self) -> Space:
        held = self.held()
        live = [
            ServerDisk(name, name, size - held[name], held_bytes=held[name], joined=number)
            for number, (name, size) in enumerate(self.sizes.items())
            if name not in self.dead
        ]
        return space_of(live, self.used_bytes, 3)

    def fill(self, until_bytes: float = float("inf")) -> None:
        """Write until a disk is full, or the cloud has so much data."""
        step = self.space().capacity_bytes / 100
        # A step can be larger than the room of a small disk, which the planner sees filling up gradually.
        while self.used_bytes < until_bytes and any(self._grow(step / 4**n) for n in range(4)):
            self.settle()

    def _grow(self, size_bytes: float) -> bool:
        """Add data if it fits."""
        before = dict(self.tablets)
        for number, one in before.items():
            more = int(size_bytes * self.shares[number] * self.chance.uniform(0.5, 1.5))
            self.tablets[number] = evolve(one, size_bytes=one.size_bytes + more)
        if self._has_overflow():
            self.tablets = before
        return self.tablets is not before

    def _has_overflow(self) -> bool:
        return any(size > self.sizes[name] for name, size in self.held().items())

    def settle(self) -> None:
        self._split()
        servers = [Server(name, name not in self.dead, machine=name) for name in self.sizes]
        for _ in range(500):
            steps = plan(servers, list(self.tablets.values()), self.limits, self.space())
            if not steps:
                tablets = list(self.tablets.values())
                self.is_balanced = is_balanced(servers, tablets, self.limits, self.space())
                return
            for step in steps:
                one = self.tablets[step.tablet]
                if isinstance(step, MovePrimary):
                    self.tablets[one.id] = evolve(one, primary=step.to)
                    continue
                self.copied_bytes += one.size_bytes * len(step.learners)
                staying = [name for name in one.members if name not in step.leaving]
                self._set_members(one, [*staying, *step.learners])
            assert not self._has_overflow(), "a copy does not fit on its disk"
        raise AssertionError(f"replicas keep moving: {self.sizes}")

    def _set_members(self, one: Replicas, members: list[str]) -> None:
        primary = one.primary if one.primary in members else members[0]
        self.tablets[one.id] = evolve(
            one, primary=primary, members=tuple(members), usable=frozenset(members)
        )

    def _split(self) -> None:
        limit = self.space().tablet_bytes
        while limit and (large := [x for x in self.tablets.values() if x.size_bytes > limit]):
            for one in large:
                part, new = self.chance.uniform(0.45, 0.55), len(self.tablets) + 1
                size = int(one.size_bytes * part)
                self.tablets[new] = evolve(one, id=new, size_bytes=size)
                self.tablets[one.id] = evolve(one, size_bytes=one.size_bytes - size)
                self.shares[new] = self.shares[one.id] * part
                self.shares[one.id] -= self.shares[new]


def random_sizes(chance: random.Random, count: int) -> list[int]:
    return [int(20 * GB * 100 ** chance.random()) for _ in range(count)]


class FillingTests(SynchronousTestCase):
    SEEDS = range(200 if IS_LONG else 6)

    def test_small_disk_among_four_does_not_decide(self) -> None:
        cloud = Cloud(random.Random(1), [size * GB for size in (120, 400, 400, 400)])
        cloud.fill()
        self.assertGreater(cloud.used_bytes, 0.95 * 440 * GB)
        self.assertEqual(cloud.replicas, {3})

    def test_random_disks_hold_85_percent_with_three_replicas(self) -> None:
        for seed in self.SEEDS:
            chance = random.Random(seed)
            sizes = random_sizes(chance, chance.randint(4, 7))
            cloud = Cloud(chance, sizes)
            cloud.fill(0.85 * allowed(sizes))
            self.assertGreaterEqual(cloud.used_bytes, 0.85 * allowed(sizes), seed)
            self.assertEqual(cloud.replicas, {3}, seed)
            self.assertLess(cloud.copied_bytes, 1.5 * cloud.used_bytes, seed)

    def test_machine_that_joins_stops_no_writes(self) -> None:
        for seed in self.SEEDS:
            chance = random.Random(seed)
            sizes = random_sizes(chance, chance.randint(1, 4))
            cloud = Cloud(chance, sizes)
            capacity = cloud.space().capacity_bytes
            cloud.fill(chance.uniform(0, 0.8) * capacity)
            cloud.join(int(min(sizes) * chance.uniform(0.01, 0.8)))
            cloud.fill()
            self.assertGreater(cloud.used_bytes, 0.85 * capacity, seed)

    def test_small_third_machine_holds_what_fits(self) -> None:
        cloud = Cloud(random.Random(1), [400 * GB, 400 * GB])
        cloud.fill(50 * GB)
        cloud.join(120 * GB)
        self.assertEqual(cloud.replicas, {3})
        cloud.fill()
        self.assertGreater(cloud.used_bytes, 390 * GB)
        self.assertEqual(cloud.replicas, {2, 3})
        self.assertGreater(cloud.held()["s3"], 80 * GB)
        self.assertTrue(cloud.is_balanced)

    def test_repair_does_not_fill_a_small_machine(self) -> None:
        cloud = Cloud(random.Random(1), [size * GB for size in (400, 400, 400, 120)])
        cloud.fill(200 * GB)
        cloud.lose("s1")
        cloud.fill()
        self.assertGreater(cloud.used_bytes, 390 * GB)
        self.assertEqual(cloud.replicas, {2, 3})
