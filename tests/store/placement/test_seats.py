"""Which machines have a coordinator, and which coordinators vote."""

import random

from attrs import evolve
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.placement.seats import Change, Machine, Member, plan_group
from tests.long import IS_LONG


class Group:
    """Carries out plans. A machine is a letter, with which the ids of its coordinators begin."""

    def __init__(self, machines, *voters):
        self.machines = list(machines)
        self.members = {one: Member(one, one[0]) for one in voters}
        self.leader = voters[-1]
        self.dead = set()
        self.started = 0

    def kill(self, machine, is_lost=True):
        self.dead.add(machine)
        self._set(machine, is_live=False, is_lost=is_lost)
        self.leader = next((one.id for one in self.voters() if one.is_live), "")

    def revive(self, machine):
        self.dead.discard(machine)
        self._set(machine, is_live=True, is_lost=False)

    def _set(self, machine, **changes):
        for one in self.members.values():
            if one.machine == machine:
                self.members[one.id] = evolve(one, **changes)

    def voters(self):
        return [one for one in self.members.values() if one.is_voter]

    def has_majority(self, without=""):
        live = sum(one.is_live and one.machine != without for one in self.voters())
        return 2 * live > len(self.voters())

    def plan(self):
        machines = [Machine(name, name not in self.dead) for name in self.machines]
        return plan_group(machines, list(self.members.values()), self.leader)

    def step(self):
        plan = self.plan()
        if plan.change is not None:
            one, action = self.members[plan.change.member], plan.change.action
            if action == "lead":
                self.leader = one.id
            elif action == "remove":
                del self.members[one.id]
            else:
                self.members[one.id] = evolve(one, is_voter=action == "promote")
            assert self.members[self.leader].is_voter, plan
            assert self.has_majority(), plan
        for name in plan.seats:
            if all(one.machine != name for one in self.members.values()):
                self.started += 1
                new = Member(f"{name}+{self.started}", name, is_voter=False)
                self.members[new.id] = new
                break
        return plan.is_pending

    def settle(self):
        """Return the machines of the voters, and those of the learners."""
        assert not all(self.step() for _ in range(30)), self.members
        learners = [one for one in self.members.values() if not one.is_voter]
        return tuple("".join(sorted(m.machine for m in part)) for part in (self.voters(), learners))


class SeatTests(SynchronousTestCase):
    def test_the_second_machine_has_no_vote(self):
        self.assertEqual(Group("ab", "a1").settle(), ("a", "b"))
        self.assertEqual(Group("ab", "a1", "a2", "a3").settle(), ("aaa", "b"))

    def test_three_machines_have_one_voter_each(self):
        self.assertEqual(Group("abc", "a1").settle(), ("abc", ""))
        group = Group("abcd", "a1", "a2", "a3")
        self.assertEqual(group.settle(), ("abc", ""))
        self.assertIn("a1", group.members)

    def test_nobody_is_promoted_before_both_learners_have_caught_up(self):
        group = Group("abc", "a1")
        group.members["b1"] = Member("b1", "b", is_voter=False)
        group.members["c1"] = Member("c1", "c", is_voter=False, is_caught_up=False)
        self.assertEqual((group.plan().change, group.plan().is_pending), (None, True))

    def test_a_dead_machine_keeps_its_vote_until_another_one_comes(self):
        group = Group("abc", "a1", "b1", "c1")
        group.kill("a")
        self.assertEqual(group.settle(), ("abc", ""))
        group.machines.append("d")
        self.assertEqual(group.settle(), ("bcd", ""))
        group.revive("a")
        self.assertEqual(group.settle(), ("bcd", ""))

    def test_a_restart_changes_nothing(self):
        group = Group("abcd", "a1", "b1", "c1")
        group.kill("a", is_lost=False)
        self.assertEqual(group.settle(), ("abc", ""))

    def test_machines_leave(self):
        group = Group("bc", "a1", "b1", "c1")
        self.assertEqual(group.settle(), ("b", "c"))
        group.machines.remove("b")
        self.assertEqual(group.settle(), ("c", ""))

    def test_a_lost_learner_is_replaced_only_on_a_running_machine(self):
        members = [Member("a1", "a"), Member("b1", "b", False, is_live=False, is_lost=True)]
        for second, change in (
            (Machine("b"), Change("remove", "b1")),
            (Machine("b", is_stable=False), None),
            (Machine("b", is_live=False), None),
        ):
            self.assertEqual(plan_group([Machine("a"), second], members, "a1").change, change)

    def test_any_history_ends_with_three_machines_or_one_that_vote(self):
        for seed in range(20_000 if IS_LONG else 200):
            chance = random.Random(seed)
            group = Group("a", *["a1", "a2", "a3", "a4", "a5"][: chance.choice((1, 3, 5))])
            for new in "bcdefghi":
                kind, name = chance.choice("jjkrl"), chance.choice(group.machines)
                if kind == "j":
                    group.machines.append(new)
                elif kind == "k" and group.has_majority(without=name):
                    group.kill(name, chance.random() < 0.7)
                elif kind == "r":
                    group.revive(name)
                elif kind == "l" and set(group.machines) - group.dead - {name}:
                    group.machines.remove(name)
                for _ in range(chance.randrange(6)):
                    group.step()
            for name in list(group.dead):
                group.revive(name)
            voters, learners = group.settle()
            self.assertLessEqual(set(voters + learners), set(group.machines), seed)
            if len(group.machines) >= 3:
                self.assertEqual((len(voters), len(set(voters)), learners), (3, 3, ""), seed)
            else:
                found = len(voters) % 2, len(set(voters)), len(learners)
                self.assertEqual(found, (1, 1, len(group.machines) - 1), seed)
