"""A new leader can take a dead coordinator for live, and a live one for dead."""

from types import SimpleNamespace

from twisted.internet.task import Clock
from twisted.logger import Logger
from twisted.trial.unittest import TestCase

from penncloud.store.coordinator.group import CoordinatorGroup
from penncloud.store.placement.seats import Change
from penncloud.store.raft.messages import Membership


class FollowingTests(TestCase):
    async def voters_after(self, change):
        """The leader b has heard from c, but not from a."""

        async def change_membership(membership):
            raft.membership = membership

        raft = SimpleNamespace(
            id="b",
            membership=Membership(frozenset("abc")),
            node=SimpleNamespace(caught_up="c".__eq__),
            change_membership=change_membership,
        )
        group = SimpleNamespace(_raft=raft, _clock=Clock(), log=Logger())
        await CoordinatorGroup._follow(group, change)
        return "".join(sorted(raft.membership.voters))

    async def test_a_voter_stays_if_the_others_have_not_answered(self):
        self.assertEqual(await self.voters_after(Change("demote", "c")), "abc")

    async def test_a_silent_voter_is_removed(self):
        self.assertEqual(await self.voters_after(Change("remove", "a")), "bc")
