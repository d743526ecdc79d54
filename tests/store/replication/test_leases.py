"""Tests of leases between servers: duration, scope and revocation."""

from __future__ import annotations

from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.replication.leases import Heartbeat, LeaseTimes, Servers
from penncloud.store.replication.messages import Ack, Configuration, Entry, Prep, Reject
from penncloud.store.replication.replica import Replica
from penncloud.store.replication.state import Durable
from tests.harness.mutants import mutant
from tests.store.replication.application import noop

MEMBERS = ("a", "b")
INTERVAL_S = 0.1


class LeaseTests(SynchronousTestCase):
    """Server a is the primary of a tablet without writes, and b is a secondary."""

    def setUp(self) -> None:
        self.now = 0.0
        self.a, self.b = Servers(1), Servers(1)
        self.primary, self.secondary = self.start("a", self.a), self.start("b", self.b)
        configuration = Configuration(1, 1, "a", MEMBERS, 1)
        self.primary.configure(configuration, 0.0)
        self.secondary.configure(configuration, 0.0)
        for _ in range(10):
            self.beat()

    def start(self, name: str, servers: Servers, *entries: Entry) -> Replica:
        durable = Durable(1, False, len(entries), entries=entries)
        return Replica(name, 1, durable, noop, self.now, servers=servers)

    def work(self, replica: Replica) -> list[object]:
        """Finish the work of a replica. Return its messages."""
        sent: list[object] = []
        while (ready := replica.ready()) is not None:
            replica.advance(ready)
            sent += [*ready.prompt, *ready.messages]
        return sent

    def exchange(self) -> None:
        """Deliver messages until there are no more."""
        while messages := [*self.work(self.primary), *self.work(self.secondary)]:
            for message in messages:
                assert isinstance(message, Prep | Ack | Reject)
                to = self.primary if message.to == "a" else self.secondary
                to.step(message, self.now)

    def beat(self, *, lost: bool = False) -> Heartbeat:
        """Exchange heartbeats, and return the one from b to a, which can be lost."""
        self.now += INTERVAL_S
        self.b.receive("a", self.a.next_heartbeat("b", self.now), self.now)
        heartbeat = self.b.next_heartbeat("a", self.now)
        if not lost:
            self.a.receive("b", heartbeat, self.now)
            for _, sealed in heartbeat.revoked:
                self.primary.on_lease_revoked("b", sealed, self.now)
        for replica in (self.primary, self.secondary):
            replica.tick(self.now)
        self.exchange()
        return heartbeat

    def may_read(self, after_s: float = 0.0) -> bool:
        return self.primary.may_read(self.now + after_s)

    def replace_primary(self) -> None:
        """Make b the primary. a is not informed."""
        self.secondary.configure(Configuration(1, 2, "b", MEMBERS, 1), self.now)
        self.work(self.secondary)

    def test_heartbeats_renew_the_lease(self) -> None:
        """The lease of an idle tablet lasts as long as the servers exchange heartbeats."""
        self.assertTrue(self.primary.is_idle and self.secondary.is_idle)
        for _ in range(20):
            self.beat()
            self.assertTrue(self.may_read())
        times = LeaseTimes()
        self.assertTrue(self.may_read(times.lease_s - 0.01))
        self.assertFalse(self.may_read(times.lease_s + 0.01))

    def test_silence(self) -> None:
        """A server that acknowledges no heartbeats for half a second counts as silent."""
        for _ in range(5):
            self.a.next_heartbeat("b", self.now)
            self.assertFalse(self.a["b"].is_silent)
        self.a.next_heartbeat("b", self.now)
        self.assertTrue(self.a["b"].is_silent)
        self.assertFalse(self.primary.is_idle)

    def test_revocation(self) -> None:
        """The next heartbeat informs the old primary about the new one."""
        self.replace_primary()
        self.assertEqual(self.beat().revoked, [(1, 2)])
        self.assertFalse(self.may_read())
        self.assertEqual(self.primary.role_name, "secondary")

    def test_mutant_revocation(self) -> None:
        with mutant("revocation"):
            self.replace_primary()
            for _ in range(4):
                self.beat()
        self.assertTrue(self.may_read())

    def lose_revocation(self) -> None:
        self.replace_primary()
        self.assertEqual(self.beat(lost=True).revoked, [(1, 2)])
        self.assertTrue(self.may_read())
        self.beat()

    def test_lost_revocation(self) -> None:
        """The next heartbeat shows that a revocation was lost, so the lease covers no tablets."""
        self.lose_revocation()
        self.assertFalse(self.may_read())

    def test_mutant_lost_revocation(self) -> None:
        with mutant("lost-revocation"):
            self.lose_revocation()
        self.assertTrue(self.may_read())

    def receive_late_ack(self) -> None:
        """Lose a revocation. Then an earlier ACK arrives late."""
        self.replace_primary()
        self.beat(lost=True)
        self.a.receive("b", self.b.next_heartbeat("a", self.now), self.now)
        self.primary.step(Ack("b", "a", 1, 1, 1, 1, 1), self.now)

    def test_late_ack(self) -> None:
        """A late ACK does not show that the sender still follows this primary."""
        self.receive_late_ack()
        self.assertFalse(self.may_read())

    def test_mutant_ack_round(self) -> None:
        with mutant("ack-round"):
            self.receive_late_ack()
        self.assertTrue(self.may_read())

    def test_restarted_follower(self) -> None:
        """After a restart, the lease does not cover a tablet before its replica has acknowledged a PREP."""
        self.b = Servers(2)
        self.secondary = self.start("b", self.b, noop(1, 1))
        heartbeat = self.b.next_heartbeat("a", self.now)
        self.assertTrue(self.may_read())
        self.assertFalse(self.a.receive("b", heartbeat, self.now))
        self.assertFalse(self.may_read())
        self.assertFalse(self.primary.is_idle)
        self.beat()
        self.assertTrue(self.may_read())

    def test_acknowledgement_of_an_earlier_process(self) -> None:
        """The clock of an earlier process can have been ahead, so the acknowledgement is ignored."""
        earlier = Servers(0)
        self.b.receive("a", earlier.next_heartbeat("b", self.now + 1000), self.now)
        self.a.receive("b", self.b.next_heartbeat("a", self.now), self.now)
        self.assertFalse(self.may_read(LeaseTimes().lease_s))

    def test_promise_to_a_process_that_has_ended(self) -> None:
        """Heartbeats of a restarted server do not extend the promise to its earlier process."""
        ended_at = self.now
        self.a = Servers(2)
        for _ in range(3):
            self.now += INTERVAL_S
            self.b.receive("a", self.a.next_heartbeat("b", self.now), self.now)
        self.assertAlmostEqual(self.secondary.stop(), ended_at + LeaseTimes().promise_s)

    def test_prep_before_the_first_heartbeat(self) -> None:
        """A secondary that follows a restarted primary before its first heartbeat keeps its promise, too."""
        self.a = Servers(2)
        self.primary = self.start("a", self.a, noop(1, 1))
        for replica in (self.primary, self.secondary):
            replica.configure(Configuration(1, 2, "a", MEMBERS, 1), self.now)
        self.a.receive("b", self.b.next_heartbeat("a", self.now), self.now)
        for _ in range(10):
            self.now += INTERVAL_S
            for replica in (self.primary, self.secondary):
                replica.tick(self.now)
            self.exchange()
        for _ in range(10):
            self.beat()
        self.assertTrue(self.may_read())
        promised_until = self.secondary.stop()
        self.assertGreater(promised_until, self.now)
        self.assertFalse(self.primary.may_read(promised_until))
