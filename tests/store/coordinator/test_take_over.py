"""A coordinator continues alone, after the loss of the machine with the vote."""

from __future__ import annotations

import random

import msgspec
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.rpc.registration import Identity
from penncloud.store.coordinator.commands import CreateTablets, RegisterNode, TabletRecord
from penncloud.store.coordinator.invitations import RECORD, Invitations
from penncloud.store.coordinator.raft_store import RaftStore
from penncloud.store.coordinator.state import decode_state
from penncloud.store.coordinator.take_over import StoredCoordinator
from penncloud.store.placement.tablets import HASH_SPACE
from penncloud.store.raft.messages import Entry, HardState, Membership
from tests.harness.memory_disk import MemoryDisk


class TakeOverTests(SynchronousTestCase):
    def test_the_stored_group_has_one_voter_and_no_lost_server(self):
        # With the real reactor, background work of the disk could outlast the test.
        clock = Clock()
        checking = Deferred.fromCoroutine(self.check_take_over(clock))
        while not checking.called:
            clock.advance(min(call.getTime() for call in clock.getDelayedCalls()) - clock.seconds())
        self.successResultOf(checking)

    async def check_take_over(self, clock):
        commands = [
            RegisterNode(0, Identity(role, f"{role}-{n}", "h", 1, 1, machine=f"machine-{n}"), 1)
            for n in (1, 2)
            for role in ("coordinator", "storage", "lb", "agent")
        ]
        both = ["storage-1", "storage-2"]
        tablets = [
            TabletRecord(1, 0, 9, 3, "storage-1", both, both),
            TabletRecord(2, 9, HASH_SPACE, 3, "storage-1", both[:1], both[:1]),
        ]
        entries = [
            Entry(index, 1, "command", msgspec.msgpack.encode(command))
            for index, command in enumerate([*commands, CreateTablets(0, tablets)], 1)
        ]
        disk = MemoryDisk(clock, random.Random(1))
        store = RaftStore(disk, clock)
        await store.initialize(Membership(frozenset({"coordinator-1"})))
        await store.save(HardState(1, ""), None, entries)
        await store.close()

        store = RaftStore(disk, clock)
        coordinator = StoredCoordinator(await store.open())
        self.assertEqual(coordinator.tablets_only_on(["machine-1"]), 1)
        await coordinator.forget("machine-1", 1, "storage-2")
        await coordinator.save(store, "coordinator-2")
        await store.close()

        store = RaftStore(disk.crash(), clock)
        snapshot = (await store.open()).snapshot
        await store.close()
        state = decode_state(snapshot.data)
        self.assertEqual(snapshot.membership, Membership(frozenset({"coordinator-2"})))
        self.assertEqual({one.node.machine for one in state.nodes.values()}, {"machine-2"})
        self.assertEqual([one.members for one in state.tablets.values()], [["storage-2"]] * 2)
        self.assertEqual(Invitations.decode(state.records[RECORD].value).barred, [1])
        # The lost coordinator may have begun epochs that this log does not have.
        self.assertGreater(state.tablets[1].epoch, 100)
