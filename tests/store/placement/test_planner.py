from __future__ import annotations

import random
from collections import Counter
from typing import Any

from attrs import define, evolve, field
from hypothesis import example, given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.placement.planner import (
    TABLET_OVERHEAD_BYTES,
    Limits,
    MovePrimary,
    Replicas,
    Server,
    SetReplicas,
    Step,
    is_balanced,
    plan,
    wanted_copies,
)
from tests.long import IS_LONG

A, B, C, D, E = "abcde"
MEMBERS = (A, B, C)
MIB = 2**20


def servers(*names: str, dead: str = "", draining: str = "", unstable: str = "") -> list[Server]:
    return [
        Server(name, name not in dead, name in draining, name not in unstable) for name in names
    ]


def tablet(number: int = 1, members: tuple[str, ...] = MEMBERS, **more: Any) -> Replicas:
    """Return a healthy tablet whose first member is the primary."""
    usable = frozenset(members)
    usual = Replicas(number, members[0], members, usable=usable, holders=usable)
    return evolve(usual, **more)


class RepairTests(SynchronousTestCase):
    def _plan(self, available: list[Server], *tablets: Replicas) -> list[Step]:
        return plan(available, tablets, Limits())

    def test_complete_tablets_stay(self) -> None:
        self.assertEqual(self._plan(servers(A, B, C), tablet()), [])
        self.assertEqual(self._plan(servers(A, B), tablet(members=(A, B))), [])
        self.assertEqual(self._plan(servers(A, B, dead=B), tablet(members=(A,))), [])
        self.assertEqual(self._plan([]), [])

    def test_missing_server_is_replaced_after_repair_time(self) -> None:
        short = tablet(members=(A, B), short_for_s=59.0)
        available = servers(A, B, C, D, dead=C)
        self.assertEqual(self._plan(available, short), [])
        self.assertEqual(
            self._plan(available, evolve(short, short_for_s=60.0)), [SetReplicas(1, (D,), ())]
        )

    def test_server_with_an_old_copy_joins_immediately(self) -> None:
        short = tablet(members=(A, B), short_for_s=0.1, holders=frozenset({A, B, C}))
        self.assertEqual(
            self._plan(servers(A, B, C, D, E, dead=E), short), [SetReplicas(1, (C,), ())]
        )

    def test_short_tablet_is_repaired_immediately_if_all_servers_are_live(self) -> None:
        short = tablet(members=(A, B), short_for_s=0.1)
        self.assertEqual(self._plan(servers(A, B, C), short), [SetReplicas(1, (C,), ())])

    def test_tablet_without_a_usable_primary(self) -> None:
        headless = tablet(members=(A, B), usable=frozenset({B}), short_for_s=999.0)
        self.assertEqual(self._plan(servers(A, B, C, dead=A), headless), [])

    def test_new_copies_of_a_server_are_limited(self) -> None:
        short = [tablet(n, (A, B), short_for_s=99.0) for n in range(1, 9)]
        self.assertEqual(len(self._plan(servers(A, B, C), *short)), 2)
        held = [evolve(one, holders=frozenset(MEMBERS)) for one in short]
        self.assertEqual(len(self._plan(servers(A, B, C), *held)), 8)

    def test_dead_learner_is_replaced(self) -> None:
        short = tablet(members=(A, B), learners=(C,), short_for_s=1.0)
        self.assertEqual(self._plan(servers(A, B, C, D, dead=C), short), [SetReplicas(1, (), ())])
        late = evolve(short, short_for_s=61.0)
        self.assertEqual(self._plan(servers(A, B, C, D, dead=C), late), [SetReplicas(1, (D,), ())])

    def test_member_to_remove(self) -> None:
        """An unusable member is removed first, then the one with the highest load."""
        four = tablet(members=(A, B, C, D))
        other = tablet(2, members=(C, A, B), size_bytes=9 * MIB)
        self.assertEqual(self._plan(servers(A, B, C, D), four, other), [SetReplicas(1, (), (B,))])
        unusable = evolve(four, usable=frozenset({A, B, C}))
        self.assertEqual(
            self._plan(servers(A, B, C, D), unusable, other), [SetReplicas(1, (), (D,))]
        )

    def test_new_member_has_time_to_report_its_copy(self) -> None:
        joined = tablet(members=(A, B, C, D), usable=frozenset(MEMBERS), unchanged_for_s=0.1)
        self.assertEqual(self._plan(servers(A, B, C, D), joined), [])

    def test_leaving_primary_is_replaced_first(self) -> None:
        four = tablet(members=(A, B, C, D))
        others = [tablet(n, (A, B, C), primary=B) for n in (2, 3)]
        available = servers(A, B, C, D, draining=A)
        self.assertEqual(self._plan(available, four, *others)[0], MovePrimary(1, C))

    def test_leaving_member_stays_if_another_one_fails(self) -> None:
        four = tablet(members=(A, B, C, D), leaving=(B,), usable=frozenset({A, B, C}))
        self.assertEqual(
            self._plan(servers(A, B, C, D, E, dead=D), four), [SetReplicas(1, (), (D,))]
        )

    def test_drained_server_is_replaced_before_it_leaves(self) -> None:
        available = servers(A, B, C, D, draining=B)
        self.assertEqual(self._plan(available, tablet()), [SetReplicas(1, (D,), ())])
        joined = tablet(members=(A, B, C, D))
        self.assertEqual(self._plan(available, joined), [SetReplicas(1, (), (B,))])

    def test_drain_waits_for_enough_servers(self) -> None:
        self.assertEqual(self._plan(servers(A, B, C, D, dead=D, draining=C), tablet()), [])


class BalancingTests(SynchronousTestCase):
    def test_new_server_receives_a_few_replicas_at_a_time(self) -> None:
        tablets = [tablet(n, (A, B, C)) for n in range(1, 9)]
        steps = plan(servers(A, B, C, D), tablets, Limits())
        self.assertEqual([type(step) for step in steps], [SetReplicas, SetReplicas])
        self.assertEqual({step.learners for step in steps if isinstance(step, SetReplicas)}, {(D,)})

    def test_repair_comes_before_balancing(self) -> None:
        tablets = [tablet(n, (A, B, C)) for n in range(1, 9)]
        tablets.append(tablet(9, (A, B), short_for_s=1.0))
        self.assertEqual(plan(servers(A, B, C, D, E, dead=E), tablets, Limits()), [])

    def test_unstable_server_receives_no_replicas(self) -> None:
        tablets = [tablet(n, (A, B, C)) for n in range(1, 9)]
        tablets = [evolve(one, unchanged_for_s=0.0) for one in tablets]
        self.assertEqual(plan(servers(A, B, C, D, unstable=D), tablets, Limits()), [])

    def test_is_balanced(self) -> None:
        def balanced(available: list[Server], *tablets: Replicas) -> bool:
            return is_balanced(available, tablets, Limits())

        eight = [tablet(n, (A, B, C)) for n in range(1, 9)]
        self.assertTrue(balanced(servers(A, B, C), *eight))
        self.assertTrue(balanced(servers(A, B, C, D, dead=D), *eight))
        self.assertFalse(balanced(servers(A, B, C, D), *eight))
        self.assertFalse(balanced(servers(A, B, C, D, unstable=D), *eight))
        self.assertFalse(balanced(servers(A, B, C, D, draining=A), *eight))
        self.assertFalse(balanced(servers(A, B, C), tablet(1, (A, B), short_for_s=1.0)))
        self.assertFalse(balanced(servers(A, B, C), tablet(1, learners=(D,))))
        self.assertFalse(balanced(servers(A, B, C, D), tablet(1, (A, B, C, D))))
        self.assertFalse(balanced(servers(A, B, C), tablet(usable=frozenset({A, B}))))
        self.assertFalse(balanced([], tablet()))

    def test_large_tablets_weigh_as_much_as_many_small_ones(self) -> None:
        large = [tablet(n, (A,), size_bytes=100 * MIB) for n in (1, 2)]
        small = [tablet(n, (B,)) for n in range(3, 23)]
        [step] = plan(servers(A, B), [*large, *small], Limits(copies=1, moves_at_once=1))
        self.assertEqual(step, SetReplicas(1, (B,), ()))

    def test_primaries_are_balanced_except_recently_changed_ones(self) -> None:
        tablets = [tablet(n) for n in (1, 2, 3)]
        recent = evolve(tablets[0], unchanged_for_s=1.0)
        steps = plan(servers(A, B, C), [recent, *tablets[1:]], Limits())
        self.assertEqual(steps, [MovePrimary(2, B)])
        spread = [recent, evolve(tablets[1], primary=B), tablets[2]]
        self.assertEqual(plan(servers(A, B, C), spread, Limits()), [MovePrimary(3, C)])

    def test_primaries_move_over_a_third_server(self) -> None:
        tablets = [
            *(tablet(n, (A, B)) for n in (1, 2, 3)),
            tablet(4, (B, C), primary=B),
            tablet(5, (B, C), primary=B),
            tablet(6, (B, C), primary=C),
        ]
        steps = plan(servers(A, B, C), tablets, Limits(copies=2, moves_at_once=0))
        self.assertEqual(steps, [MovePrimary(1, B), MovePrimary(4, C)])


def on_machines(names: str, **more: str) -> list[Server]:
    """Return servers like `servers`. Spaces separate the machines."""
    return [
        evolve(server, machine=group)
        for group in names.split()
        for server in servers(*group, **more)
    ]


class MachineTests(SynchronousTestCase):
    def _plan(self, available: list[Server], *tablets: Replicas) -> list[Step]:
        return plan(available, tablets, Limits())

    def test_second_machine_gets_a_copy_and_the_first_gives_one_up(self) -> None:
        available = on_machines("abc d", unstable=D)
        self.assertEqual(self._plan(available, tablet()), [SetReplicas(1, (D,), ())])
        self.assertEqual(
            self._plan(available, tablet(members=(A, D, B, C))), [SetReplicas(1, (), (B,))]
        )
        self.assertEqual(self._plan(available, tablet(members=(A, C, D))), [])

    def test_copies_spread_although_some_other_server_is_dead(self) -> None:
        self.assertEqual(
            self._plan(on_machines("abc d e", dead=E), tablet()), [SetReplicas(1, (D,), ())]
        )

    def test_no_second_copy_on_a_machine_while_one_of_three_is_dead(self) -> None:
        short = tablet(members=(A, D), short_for_s=999.0, holders=frozenset({A, B, D}))
        self.assertEqual(self._plan(on_machines("abc d e", dead=E), short), [])

    def test_dead_server_is_replaced_on_its_own_machine(self) -> None:
        short = tablet(members=(C, E), short_for_s=60.0)
        self.assertEqual(
            self._plan(on_machines("cd ab e", dead=A), short), [SetReplicas(1, (B,), ())]
        )

    def test_machine_that_joins_after_a_loss_gets_the_copy_at_once(self) -> None:
        short = tablet(members=(A, B), short_for_s=5.0)
        *three, fourth = (evolve(one, since_s=5.0) for one in on_machines("a b c d", dead=C))
        self.assertEqual(self._plan([*three, fourth], short), [])
        self.assertEqual(
            self._plan([*three, evolve(fourth, since_s=1.0)], short), [SetReplicas(1, (D,), ())]
        )

    def test_new_leader_does_not_wait_again_for_a_lost_machine(self) -> None:
        available = [evolve(one, since_s=60.0) for one in on_machines("a b c d", dead=C)]
        short = tablet(members=(A, B), short_for_s=0.1)
        self.assertEqual(self._plan(available, short), [SetReplicas(1, (D,), ())])

    def test_one_of_three_machines_can_leave(self) -> None:
        self.assertEqual(
            self._plan(on_machines("a b c", draining=C), tablet()), [SetReplicas(1, (), (C,))]
        )

    def test_drained_copy_on_another_machine_stays_until_it_is_replaced_there(self) -> None:
        self.assertEqual(
            self._plan(on_machines("abc de", draining=D), tablet(members=(A, B, C, D))),
            [SetReplicas(1, (E,), ())],
        )


# -- sequences of plans ------------------------------------------------------------------------------------


@define
class _Simulation:
    """Simulates servers and tablets that carry out the plans."""

    chance: random.Random
    servers: dict[str, Server]
    tablets: dict[int, Replicas]
    limits: Limits = field(factory=lambda: Limits(repair_after_s=3.0, primary_interval_s=2.0))
    copies_made: int = 0

    def live(self, name: str) -> bool:
        return self.servers[name].is_live

    def machines(self, names) -> int:
        return len({self.servers[name].machine for name in names})

    def run_second(self) -> list[Step]:
        """Apply the previous plan, and make the next one."""
        for number in self.tablets:
            self._settle(number)
        servers, tablets = list(self.servers.values()), list(self.tablets.values())
        steps = plan(servers, tablets, self.limits)
        if is_balanced(servers, tablets, self.limits):
            assert all(isinstance(step, MovePrimary) for step in steps), steps
        for step in steps:
            one = self.tablets[step.tablet]
            if isinstance(step, MovePrimary):
                assert step.to in one.usable, step
                self.tablets[one.id] = evolve(one, primary=step.to, unchanged_for_s=0.0)
            else:
                assert one.primary not in step.leaving, step
                stay = set(one.members) - set(step.leaving)
                wanted = wanted_copies(self.servers.values(), self.limits.copies)
                if step.leaving:
                    assert len(stay & one.usable) >= min(wanted, len(one.usable)), (step, one)
                    spread = min(wanted, self.machines(self.able()), self.machines(one.usable))
                    assert self.machines(stay & one.usable) >= spread, (step, one)
                self.tablets[one.id] = evolve(one, learners=step.learners, leaving=step.leaving)
        return steps

    def _settle(self, number: int) -> None:
        one = self.tablets[number]
        before = one.members
        members = [name for name in one.members if self.live(name)]
        if not members:
            self.tablets[number] = evolve(one, usable=frozenset())
            return
        primary = one.primary if one.primary in members else members[0]
        members = [name for name in members if name not in one.leaving or name == primary]
        learners = list(one.learners)
        for name in one.learners:
            if self.live(name) and self.chance.random() < 0.5:
                learners.remove(name)
                members.append(name)
                self.copies_made += 1
        short = len(members) < min(
            self.limits.copies, sum(not one.is_draining for one in self.servers.values())
        )
        changed = tuple(members) != before or primary != one.primary
        self.tablets[number] = Replicas(
            number,
            primary,
            tuple(members),
            tuple(learners),
            tuple(name for name in one.leaving if name in members and name != primary),
            frozenset(members),
            frozenset(name for name in (*members, *one.holders) if self.live(name)),
            one.size_bytes,
            one.short_for_s + 1.0 if short else 0.0,
            0.0 if changed else one.unchanged_for_s + 1.0,
        )

    def until_stable(self) -> None:
        quiet = 0
        for _ in range(600):
            quiet = 0 if self.run_second() or self._is_moving() else quiet + 1
            if quiet > 6:
                return
        raise AssertionError(f"not stable: {self.tablets}")

    def _is_moving(self) -> bool:
        return any(one.learners or one.leaving for one in self.tablets.values())

    def load(self) -> Counter[str]:
        found: Counter[str] = Counter(dict.fromkeys(self.able(), 0))
        for one in self.tablets.values():
            for member in one.members:
                found[member] += one.weight
        return found

    def able(self) -> list[str]:
        return [one.id for one in self.servers.values() if one.is_live and not one.is_draining]

    def primaries(self) -> Counter[str]:
        found: Counter[str] = Counter(dict.fromkeys(self.able(), 0))
        found.update(one.primary for one in self.tablets.values())
        return found


def _simulation(seed: int, count: int, tablets: int, sizes: bool) -> _Simulation:
    chance = random.Random(seed)
    names = [f"storage-{n}" for n in range(1, count + 1)]
    copies = min(3, count)
    return _Simulation(
        chance,
        {name: Server(name) for name in names},
        {
            n: tablet(
                n,
                tuple(chance.sample(names, copies)),
                size_bytes=chance.randrange(50 * MIB) if sizes else 0,
            )
            for n in range(1, tablets + 1)
        },
    )


class HistoryTests(SynchronousTestCase):
    """Sequences of plans that are carried out, from random placements."""

    def _in_order(self, simulation: _Simulation) -> None:
        able = simulation.able()
        wanted = min(3, len(able))
        for one in simulation.tablets.values():
            self.assertEqual(len(one.members), wanted, one)
            self.assertLessEqual(set(one.members), set(able), one)
        load = simulation.load()
        heaviest = max((one.weight for one in simulation.tablets.values()), default=0)
        gap = max(load.values()) - min(load.values())
        slack = 0.1 * sum(load.values()) / len(load)
        self.assertLessEqual(gap, max(2 * heaviest, slack + 1), load)
        if len(able) == wanted:
            primaries = simulation.primaries()
            self.assertLessEqual(max(primaries.values()) - min(primaries.values()), 1)

    @given(st.integers(0, 2**32), st.integers(1, 7), st.integers(1, 24), st.booleans())
    @settings(max_examples=60, deadline=None)
    def test_any_placement_becomes_balanced(
        self, seed: int, count: int, number: int, sizes: bool
    ) -> None:
        simulation = _simulation(seed, count, number, sizes)
        simulation.until_stable()
        self._in_order(simulation)
        made = simulation.copies_made
        for _ in range(20):
            self.assertEqual(simulation.run_second(), [])
        self.assertEqual(simulation.copies_made, made)
        servers, tablets = list(simulation.servers.values()), list(simulation.tablets.values())
        self.assertTrue(is_balanced(servers, tablets, simulation.limits))

    @given(st.integers(0, 2**32), st.integers(3, 6), st.integers(1, 16))
    @example(196, 3, 16)  # The next server would fail before the copies are repaired.
    @settings(max_examples=60 if IS_LONG else 12, deadline=None)
    def test_servers_fail_return_and_are_drained(self, seed: int, count: int, number: int) -> None:
        """One server at a time fails, and no tablet is ever without a usable copy."""
        simulation = _simulation(seed, count, number, sizes=True)
        for event in range(8):
            able = simulation.able()
            kind = simulation.chance.choice(("kill", "add", "drain"))
            has_spare = all(len(one.members) > 1 for one in simulation.tablets.values())
            if kind == "kill" and len(able) == len(simulation.servers) and has_spare:
                victim = simulation.chance.choice(able)
                simulation.servers[victim] = evolve(simulation.servers[victim], is_live=False)
                for _ in range(simulation.chance.randrange(10)):
                    simulation.run_second()
                    for one in simulation.tablets.values():
                        self.assertTrue(one.usable, one)
                simulation.servers[victim] = evolve(simulation.servers[victim], is_live=True)
            elif kind == "add":
                name = f"storage-{10 + event}"
                simulation.servers[name] = Server(name)
            elif kind == "drain" and len(able) > 3:
                victim = simulation.chance.choice(able)
                simulation.servers[victim] = evolve(simulation.servers[victim], is_draining=True)
            for _ in range(simulation.chance.randrange(20)):
                simulation.run_second()
        simulation.until_stable()
        self._in_order(simulation)

    @given(st.integers(0, 2**32), st.sampled_from((1, 3)), st.integers(1, 10))
    @settings(max_examples=1000 if IS_LONG else 15, deadline=None)
    def test_copies_follow_the_machines(self, seed: int, count: int, number: int) -> None:
        """Machines and servers come, fail and are drained, and tablets split, at any stage of a move."""
        simulation = _simulation(seed, count, number, sizes=True)
        chance, known, tablets = simulation.chance, simulation.servers, simulation.tablets
        for event in range(8):
            kind = chance.choice(
                ("machine", "machine", "server", "kill", "return", "drain", "split")
            )
            name, victim = f"storage-{10 + event}", known[chance.choice(simulation.able())]
            neighbours = {one for one in known if known[one].machine == victim.machine}
            if kind in ("machine", "server"):
                known[name] = Server(name, machine=name if kind == "machine" else victim.machine)
            elif kind == "kill" and set(simulation.able()) - neighbours:
                if all(one.usable - neighbours for one in tablets.values()):
                    known.update({one: evolve(known[one], is_live=False) for one in neighbours})
            elif kind == "return":
                known.update({one: evolve(known[one], is_live=True) for one in known})
            elif kind == "drain" and len(simulation.able()) > 3:
                known[victim.id] = evolve(victim, is_draining=True)
            elif kind == "split":
                tablets[100 + event] = evolve(chance.choice(list(tablets.values())), id=100 + event)
            for _ in range(chance.randrange(1, 12)):
                simulation.run_second()
        simulation.until_stable()
        able = simulation.able()
        for one in tablets.values():
            staying = set(one.members) & set(able)
            self.assertEqual(simulation.machines(staying), min(3, simulation.machines(able)), one)
            if simulation.machines(able) >= 3:
                self.assertEqual(len(one.members), 3, one)

    @given(st.integers(0, 2**32), st.integers(1, 6), st.integers(1, 12))
    @settings(max_examples=30, deadline=None)
    def test_order_of_arguments_does_not_matter(self, seed: int, count: int, number: int) -> None:
        simulation = _simulation(seed, count, number, sizes=True)
        available, tablets = list(simulation.servers.values()), list(simulation.tablets.values())
        expected = plan(available, tablets, Limits())
        simulation.chance.shuffle(available)
        simulation.chance.shuffle(tablets)
        self.assertEqual(plan(available, tablets, Limits()), expected)

    def test_empty_tablet_has_a_weight(self) -> None:
        self.assertEqual(tablet().weight, TABLET_OVERHEAD_BYTES)
