"""Tests of single replicas, to which messages are passed directly."""

from __future__ import annotations

from typing import Any
from zlib import crc32

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.replication.leases import Heartbeat, LeaseTimes, Servers
from penncloud.store.replication.messages import (
    Ack,
    Checkpoint,
    Configuration,
    Offer,
    Piece,
    Prep,
    Ready,
    Reason,
    Reject,
    Sync,
)
from penncloud.store.replication.primary import NotAccepted
from penncloud.store.replication.replica import Replica
from penncloud.store.replication.state import Durable, Options
from tests.harness.mutants import mutant
from tests.store.replication.application import Operation, noop, primary_of

MEMBERS = ("a", "b", "c")


def new_replica(name: str, tablet: int, durable: Durable, now: float, **more: Any) -> Replica:
    servers = Servers(durable.incarnation)
    return Replica(name, tablet, durable, noop, now, servers=servers, **more)


def grant_leases(replica: Replica, now: float) -> None:
    """Let the other servers acknowledge a heartbeat that was sent now."""
    for name in ("b", "c", "d"):
        heartbeat = Heartbeat(9, now, (1, now), [], 0)
        replica.state.servers.receive(name, heartbeat, now)


def work(replica: Replica) -> list[Ready]:
    """Finish the work of a replica. Return what was done."""
    done = []
    while (ready := replica.ready()) is not None:
        replica.advance(ready)
        done.append(ready)
    return done


def propose(replica: Replica, entry: Operation, now: float) -> None:
    primary_of(replica, now).propose(entry)


def write(version: int, epoch: int) -> Operation:
    return Operation(version, epoch, version, 0, version, (version, 0))


class PrimaryTests(SynchronousTestCase):
    def primary(self, epoch: int, options: Options | None = None) -> Replica:
        durable = Durable(1, False, epoch - 1)
        replica = new_replica("a", 1, durable, 0.0, options=options)
        replica.configure(Configuration(1, epoch, "a", MEMBERS, 1), 0.0)
        work(replica)
        replica.tick(0.6)
        work(replica)
        return replica

    def ack(self, replica: Replica, sender: str, epoch: int, version: int, round_: int = 1) -> None:
        replica.step(Ack(sender, "a", 1, epoch, version, 0, round_), 0.6)
        work(replica)

    def test_commits_with_every_ack(self) -> None:
        """A new primary needs the acknowledgements of all members for its empty entry."""
        replica = self.primary(3)
        self.ack(replica, "b", 3, 1)
        self.assertEqual((replica.log.committed, replica.role_name), (0, "taking over"))
        self.ack(replica, "c", 3, 1)
        self.assertEqual((replica.log.committed, replica.role_name), (1, "primary"))

    def test_earlier_acks(self) -> None:
        """An ACK from before the takeover is ignored: the sender may have removed the entries."""
        replica = self.primary(3)
        self.ack(replica, "b", 3, 1)
        self.ack(replica, "c", 1, 40)
        self.assertEqual(replica.log.committed, 0)

    def test_mutant_acks_since_takeover(self) -> None:
        replica = self.primary(3)
        with mutant("acks-since-takeover"):
            self.ack(replica, "b", 3, 1)
            self.ack(replica, "c", 1, 40)
        self.assertEqual(replica.log.committed, 1)

    def test_leases_after_takeover(self) -> None:
        """A lease covers the tablet when the member has acknowledged a PREP of the new primary."""
        replica = self.primary_serving()
        grant_leases(replica, 0.6)
        self.assertFalse(replica.may_read(0.7), "the ACKs came before")
        work(replica)
        self.ack(replica, "b", 3, 1, round_=4)
        self.assertFalse(replica.may_read(0.7), "the lease of c is missing")
        self.ack(replica, "c", 3, 1, round_=4)
        self.assertTrue(replica.may_read(0.7))
        self.assertFalse(replica.may_read(1.1), "the leases are over")

    def is_accepted(self, acked: int) -> bool:
        """Return whether a learner with `acked` of three committed entries becomes a member."""
        replica = self.primary(3)
        replica.step(Sync("d", "a", 1, 77, 0, 0, True), 0.6)
        for version in (1, 2, 3):
            for sender in ("b", "c"):
                self.ack(replica, sender, 3, version)
            if version < 3:
                propose(replica, write(version + 1, 3), 0.6)
                work(replica)
        self.assertEqual(replica.log.committed, 3)
        self.ack(replica, "d", 3, acked)
        replica.tick(0.71)
        proposals = [ready.proposal for ready in work(replica) if ready.proposal is not None]
        return any("d" in proposal.members for proposal in proposals)

    def test_learner_joins(self) -> None:
        """A learner becomes a member only with all committed entries, since it can become the only member."""
        self.assertFalse(self.is_accepted(2))
        self.assertTrue(self.is_accepted(3))

    def test_mutant_joint_at_committed(self) -> None:
        with mutant("joint-at-committed"):
            self.assertTrue(self.is_accepted(2))

    def test_one_batch_for_disk_and_members(self) -> None:
        """Entries that are proposed during a write share the next one, and one message to each member."""
        replica = self.primary_serving()
        for version in (2, 3, 4):
            propose(replica, write(version, 3), 0.6)
            self.assertIsNone(replica.ready(hold=True))
            self.assertTrue(replica.holds_back)
        [ready] = work(replica)
        self.assertFalse(replica.holds_back)
        self.assertEqual([entry.version for entry in ready.entries], [2, 3, 4])
        self.assertEqual(ready.entries_bytes, sum(entry.size_bytes for entry in ready.entries))
        sent = [(said.to, said.entries) for said in ready.prompt if isinstance(said, Prep)]
        self.assertEqual(sent, [("b", ready.entries), ("c", ready.entries)])

    def test_commit_while_holding_entries(self) -> None:
        """Earlier entries are committed while new ones wait for the disk."""
        replica = self.primary_serving()
        propose(replica, write(2, 3), 0.6)
        work(replica)
        propose(replica, write(3, 3), 0.6)
        for sender, due in (("b", False), ("c", True)):
            self.assertIs(replica.step(Ack(sender, "a", 1, 3, 2, 0, 1), 0.6), due)
        ready = replica.ready(hold=True)
        assert ready is not None
        self.assertEqual((ready.committed, ready.entries), (2, ()))
        self.assertTrue(replica.holds_back)

    def test_commit_notification(self) -> None:
        """The next PREP contains the committed version. Without further entries, an empty one follows."""
        replica = self.primary_serving()

        def announced(now: float) -> list[int]:
            replica.tick(now)
            sent = [said for ready in work(replica) for said in ready.prompt]
            return [said.committed for said in sent if isinstance(said, Prep)]

        self.assertEqual([announced(0.61), announced(0.63), announced(0.65)], [[], [1, 1], []])
        propose(replica, write(2, 3), 0.65)
        work(replica)
        for sender in ("b", "c"):
            replica.step(Ack(sender, "a", 1, 3, 2, 0, 1), 0.66)
        work(replica)
        propose(replica, write(3, 3), 0.67)
        [ready] = work(replica)
        carried = [said.committed for said in ready.prompt if isinstance(said, Prep)]
        self.assertEqual(carried, [2, 2])
        self.assertEqual(announced(0.69), [])

    def test_limit(self) -> None:
        """Too many uncommitted entries are refused."""
        replica = self.primary(3, options=Options(max_in_flight=2))
        self.ack(replica, "b", 3, 1)
        self.ack(replica, "c", 3, 1)
        propose(replica, write(2, 3), 0.6)
        propose(replica, write(3, 3), 0.6)
        self.assertRaises(NotAccepted, propose, replica, write(4, 3), 0.6)
        self.assertRaises(ValueError, propose, self.primary_serving(), write(9, 3), 0.6)

    def primary_serving(self) -> Replica:
        replica = self.primary(3)
        self.ack(replica, "b", 3, 1)
        self.ack(replica, "c", 3, 1)
        return replica

    def offers(self, replica: Replica, now: float) -> list[int]:
        replica.tick(now)
        sent = [said for ready in work(replica) for said in (*ready.prompt, *ready.messages)]
        return [said.checkpoint.number for said in sent if isinstance(said, Offer)]

    def test_offered_checkpoint(self) -> None:
        """A new checkpoint does not restart a transfer, but one that was deleted is replaced."""
        replica = self.primary(3)
        for version in (1, 2, 3):
            for sender in ("b", "c"):
                self.ack(replica, sender, 3, version)
            if version < 3:
                propose(replica, write(version + 1, 3), 0.6)
                work(replica)
        replica.set_checkpoint(Checkpoint(1, 2, 3))
        replica.step(Sync("d", "a", 1, 77, 0, 0, True), 0.6)
        replica.step(Reject("d", "a", 1, 3, Reason.GAP, 2, 0), 0.6)
        self.assertEqual(self.offers(replica, 0.8), [1])
        replica.set_checkpoint(Checkpoint(2, 3, 3))
        self.assertEqual(self.offers(replica, 1.4), [1])
        replica.on_checkpoint_deleted("d", 9, 1.4)
        self.assertEqual(self.offers(replica, 2.0), [1])
        replica.on_checkpoint_deleted("d", 1, 2.0)
        self.assertEqual(self.offers(replica, 2.6), [2])
        # The log still reaches back to what was offered first.
        self.assertEqual(replica.log.base_version, 2)

    def test_stale(self) -> None:
        """A primary stops when a member has a higher epoch."""
        replica = self.primary_serving()
        replica.step(Reject("b", "a", 1, 4, Reason.STALE, 1, 0), 0.7)
        done = work(replica)
        self.assertTrue(done[0].stepped_down and done[0].ask)
        self.assertIsNone(replica.primary)

    def test_disk_full(self) -> None:
        """A primary with a full disk steps down, and reports that to the coordinators."""
        replica = self.primary_serving()
        propose(replica, write(2, 3), 0.6)
        replica.ready()
        replica.refuse()
        self.assertTrue(work(replica)[0].stepped_down)
        self.assertEqual((replica.tip().eligible, replica.tip().declined), (False, 3))
        self.assertEqual(replica.log.last_version, 1)
        replica.has_space()
        self.assertTrue(replica.tip().eligible)

    def test_member_without_progress(self) -> None:
        """The primary removes a member that stores no entries for 5 s, or does not answer for 0.5 s."""
        for answers, after_s in ((True, 5.0), (False, 0.5)):
            replica = self.primary_serving()
            propose(replica, write(2, 3), 0.6)
            work(replica)
            left: list[tuple[float, tuple[str, ...]]] = []
            for step in range(60):
                now = 0.7 + step * 0.101
                replica.step(Ack("c", "a", 1, 3, 2, 0, 1), now)
                if answers:
                    replica.step(Ack("b", "a", 1, 3, 1, 0, 1), now)
                replica.tick(now)
                proposed = [ready.proposal for ready in work(replica) if ready.proposal is not None]
                left += [(now, proposal.members) for proposal in proposed]
            at, members = left[0]
            self.assertEqual(members, ("a", "c"))
            self.assertGreater(at, 0.6 + after_s - 0.1)
            self.assertLess(at, 0.6 + after_s + 0.3)
            self.assertEqual(replica.log.committed, 1)

    def delay_acks(self, who: tuple[str, ...], seconds: int) -> list[tuple[str, ...]]:
        """Acknowledge one write per second, with a delay for the members `who`.

        Return the proposed members.
        """
        replica = self.primary_serving()
        proposed: list[tuple[str, ...]] = []
        for second in range(1, seconds + 1):
            version = second + 1
            propose(replica, write(version, 3), float(second))
            work(replica)
            for tenth in range(10):
                now = second + tenth / 10 + 0.05
                for peer in ("b", "c"):
                    have = version - 1 if peer in who and tenth < 9 else version
                    replica.step(Ack(peer, "a", 1, 3, have, 0, 1), now)
                replica.tick(now)
                for ready in work(replica):
                    if ready.proposal is not None:
                        proposed.append(ready.proposal.members)
        return proposed

    def test_slow_member(self) -> None:
        """The primary removes a member that delays all writes for 10 s."""
        self.assertEqual(self.delay_acks(("b",), 10), [])
        self.assertEqual(self.delay_acks(("b",), 13)[0], ("a", "c"))

    def test_slow_learner(self) -> None:
        """A learner with all entries does not become a member while it is slow."""
        for until, joins in ((4.0, False), (9.0, True)):
            replica = self.primary_serving()
            replica.step(Sync("d", "a", 1, 77, 0, 0, True), 0.6)
            replica.tick(0.6)
            work(replica)
            replica.step(Ack("d", "a", 1, 3, 0, 0, 0), 0.7)
            propose(replica, write(2, 3), 1.0)
            work(replica)
            for tenth in range(11, 19):
                for peer in ("b", "c"):
                    replica.step(Ack(peer, "a", 1, 3, 2, 0, 0), tenth / 10)
            proposed = []
            for tenth in range(19, int(until * 10)):
                now = tenth / 10
                for peer in ("b", "c", "d"):
                    replica.step(Ack(peer, "a", 1, 3, 2, 0, 0), now)
                replica.tick(now)
                proposed += [
                    ready.proposal for ready in work(replica) if ready.proposal is not None
                ]
            self.assertEqual(bool(proposed), joins)

    def test_all_members_are_slow(self) -> None:
        """If all members are slow, none is removed."""
        self.assertEqual(self.delay_acks(("b", "c"), 20), [])

    def test_configuration_of_an_earlier_process(self) -> None:
        """A replica ignores a configuration that was made for an earlier process of its server."""
        replica = new_replica("a", 1, Durable(2, False, 3), 0.0)
        replica.configure(Configuration(1, 4, "a", MEMBERS, 1), 0.0)
        self.assertEqual(replica.role_name, "secondary")


class SecondaryTests(SynchronousTestCase):
    def prep(
        self, epoch: int, prev: tuple[int, int], *entries: Operation, committed: int = 0
    ) -> Prep:
        return Prep("a", "b", 1, epoch, *prev, entries, committed, 1, 0)

    def test_committed_conflict(self) -> None:
        """A replica stops with an alarm if a PREP differs from committed entries."""
        replica = new_replica("b", 1, Durable(1, False), 0.0)
        replica.step(self.prep(1, (0, 0), write(1, 1)), 0.0)
        work(replica)
        replica.step(self.prep(1, (1, 1), committed=1), 0.1)
        work(replica)
        self.assertEqual(replica.log.committed, 1)
        replica.step(Prep("c", "b", 1, 2, 0, 0, (write(1, 2),), 0, 1, 0), 0.2)
        work(replica)
        self.assertIn("committed", replica.state.alarm)
        self.assertFalse(replica.tip().eligible)

    def test_ack_after_sync(self) -> None:
        """The ACK is sent when the entries and the epoch are on disk."""
        replica = new_replica("b", 1, Durable(1, False), 0.0)
        replica.step(self.prep(1, (0, 0), write(1, 1)), 0.0)
        ready = replica.ready()
        assert ready is not None
        self.assertEqual((ready.seal, len(ready.entries), ready.prompt), (1, 1, []))
        self.assertIsInstance(ready.messages[0], Ack)

    def test_full_disk_before_installation(self) -> None:
        """With a full disk, a learner receives nothing. Later it removes its entries before it installs.

        If the entries were removed last, that would remove committed ones of the checkpoint.
        """
        entries = (write(1, 1), write(2, 1))
        replica = new_replica("b", 1, Durable(1, False, 1, entries=entries), 0.0)
        replica.configure(Configuration(1, 3, "a", ("a", "c"), 1), 0.1)
        work(replica)
        offered = Checkpoint(1, 5, 3)

        def receive() -> list[Ready]:
            replica.step(Offer("a", "b", 1, 3, offered), 0.2)
            work(replica)
            replica.step(Piece("a", "b", 1, 3, 1, 0, b"all", crc32(b"all"), True), 0.2)
            ready = replica.ready()
            return [] if ready is None else [ready]

        [refused] = receive()
        removed = 1, list(entries)
        self.assertEqual((refused.cut, refused.quarantine, refused.install), (*removed, offered))
        replica.refuse()
        self.assertEqual([ready.install for ready in receive()], [])
        replica.has_space()
        [removal] = work(replica)
        self.assertEqual((removal.cut, removal.quarantine, removal.install), (*removed, None))
        [installation] = receive()
        self.assertEqual((installation.cut, installation.install), (None, offered))
        replica.advance(installation)
        self.assertEqual(replica.log.committed, 5)

    def test_promises_after_a_split(self) -> None:
        """The new tablets keep the promises of the old one."""
        whole = new_replica("b", 1, Durable(5, False), 0.0)
        servers = whole.state.servers
        servers.receive("a", Heartbeat(1, 0.0, (0, 0.0), [], 0), 1.0)
        whole.step(self.prep(1, (0, 0)), 1.0)
        work(whole)
        half = new_replica("b", 2, Durable(5, False, 1), 1.0, promised_until=whole.stop())
        half.configure(Configuration(2, 2, "b", MEMBERS, 5), 1.1)
        for now, prepared in ((1.4, 0), (1.6, 1)):
            half.tick(now)
            work(half)
            self.assertEqual(half.log.last_version, prepared)

    def test_lease_times(self) -> None:
        """Options are refused if a lease can be longer than the promise on slow and fast clocks."""
        self.assertRaises(ValueError, LeaseTimes, 0.48, 0.5, 0.05)


class SteadySecondaryTests(SynchronousTestCase):
    NEXT = Prep("a", "b", 1, 3, 1, 3, (write(2, 3),), 1, 7, 0)

    def setUp(self):
        self.replica = new_replica("b", 1, Durable(1, False), 0.0)
        self.replica.step(Prep("a", "b", 1, 3, 0, 0, (write(1, 3),), 0, 1, 0), 0.0)
        self.assertFalse(self.replica.is_steady, "the epoch is not stored")
        work(self.replica)
        self.assertTrue(self.replica.is_steady)

    def test_appends_the_next_entries(self):
        ack, _ = self.replica.role.on_next_prep(self.NEXT)
        self.assertEqual(ack, Ack("b", "a", 1, 3, 2, 0, 7))
        log = self.replica.log
        self.assertEqual((log.last_version, log.stable), (2, 1))
        log.stored()
        self.assertEqual([(r.committed, r.entries) for r in work(self.replica)], [(1, ())])

    def test_leaves_other_preps_to_a_round(self):
        for change in (
            {"sender": "c"},
            {"epoch": 2},
            {"epoch": 4},
            {"prev_version": 0},
            {"prev_version": 2},
            {"prev_entry_epoch": 2},
            {"entries": ()},
        ):
            self.assertIsNone(self.replica.role.on_next_prep(replace(self.NEXT, **change)), change)

    def test_new_process_of_the_primary_needs_a_new_promise(self):
        self.replica.state.servers.receive("a", Heartbeat(9, 0.0, (1, 0.0), [], 0), 0.0)
        self.assertIsNone(self.replica.role.on_next_prep(self.NEXT))
