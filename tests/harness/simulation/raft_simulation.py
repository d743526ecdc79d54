"""Simulation of the Raft core alone: no clock, sockets or disk, thousands of steps per second.

Messages are lost, duplicated, delayed and reordered; links are cut in one direction; nodes crash between any
two steps of a `Ready`, lag behind, take snapshots, join and leave. After every step the five properties of
the Raft paper (figure 3) are checked, and every read must return at least the commands that were
applied when it was requested.
"""

from __future__ import annotations

import hashlib
import random
from collections.abc import Callable
from contextlib import suppress
from typing import Final, Literal

from attrs import define, field, frozen

from penncloud.store.raft.log import RaftLog
from penncloud.store.raft.messages import (
    Entry,
    HardState,
    InstallSnapshot,
    Membership,
    Message,
    Ready,
    Snapshot,
)
from penncloud.store.raft.node import (
    InvalidMembershipChange,
    NotLeader,
    Options,
    Overloaded,
    RaftNode,
)
from tests.harness.simulation.raft_invariants import RaftLogInvariants
from tests.harness.simulation.scenario import NO_LIMITS, Limits, Result

# Situations that random histories seldom reach: very short terms (figure 8 of the paper), and
# leaders that change the membership before their term has a committed entry.
Focus = Literal["", "short-terms", "membership"]

MESSAGE_BYTES: Final = 24


class Violation(AssertionError):
    """A property of Raft does not hold."""


@define
class Host:
    """Durable state of one node, and the running node (None: crashed)."""

    id: str
    hard_state: HardState
    snapshot: Snapshot
    entries: list[Entry]
    node: RaftNode | None = None
    applied: list[tuple[int, int, bytes]] = field(factory=list)
    ready: Ready | None = None
    stage: int = 0
    reads: dict[int, int] = field(factory=dict)


class RaftSimulation:
    """`step` performs one random action and checks the properties."""

    def __init__(
        self,
        seed: int,
        size: int = 3,
        note: Callable[[str], None] | None = None,
        *,
        focus: Focus = "",
        node_type: type[RaftNode] = RaftNode,
    ) -> None:
        self.node_type = node_type
        self.note = note
        self.rng = random.Random(seed)
        self.names = [f"n{i}" for i in range(size + 1)]
        first = Membership(frozenset(self.names[:size]))
        self.hosts = {
            name: Host(name, HardState(), Snapshot(0, 0, first, b""), []) for name in self.names
        }
        self.network: list[Message] = []
        self.cut: set[tuple[str, str]] = set()
        self.is_healed = False
        self.slow = self.names[0]
        # Each seed has its own mix of faults and rates (swarm testing).
        self.fault_rate = self.rng.choice((0.003, 0.01, 0.05))
        self.start_all = self.rng.random() < 0.5
        self.loss_rate = self.rng.choice((0.0, 0.03, 0.1))
        self.fault_weights = [self.rng.random() for _ in range(6)]
        self.message_entries = self.rng.choice((1, 4))
        self.membership_rate = self.rng.choice((0.0, 0.07, 0.2))
        self.tick_rate = self.rng.choice((0.14, 0.14, 0.3))
        # Probability that a leader crashes after it wrote entries to disk or applied them, and that
        # any node crashes before it persists a `Ready`.
        self.leader_crash_rate = self.rng.choice((0.0, 0.0, 0.0, 0.3))
        self.crash_before_persist_rate = self.rng.choice((0.0, 0.0, 0.1))
        self.changes_membership_early = focus == "membership"
        if focus == "short-terms":
            self.fault_rate, self.start_all, self.message_entries = 0.03, False, 1
            self.fault_weights = [0.0, 1.0, 0.0, 0.0, 0.3, 0.1]
            self.leader_crash_rate, self.tick_rate, self.membership_rate = 0.7, 0.2, 0.0
        elif focus == "membership":
            self.fault_rate = self.rng.choice((0.005, 0.01, 0.02))
            self.fault_weights = [0.2, 1.0, 0.2, 1.0, 1.0, 0.2]
            self.leader_crash_rate, self.tick_rate, self.membership_rate = 0.5, 0.3, 0.5
            self.loss_rate = 0.0
        self.proposed = 0
        self.leaders: dict[int, str] = {}
        self.committed: dict[int, Entry] = {}
        self.commit_terms: dict[int, int] = {}
        self.done_index = 0
        self.next_read = 0
        self.reads_answered = 0
        self.elections = 0
        self.crashes = 0
        # Snapshot chunks received, without the first of each snapshot.
        self.pieces = 0
        self.logs = RaftLogInvariants()
        for host in self.hosts.values():
            self.start(host)

    @property
    def voters(self) -> frozenset[str]:
        """Return the voters known to the latest leader."""
        leader = max((h for h in self.hosts.values() if h.node), key=_leadership)
        assert leader.node is not None
        return leader.node.membership.voters

    # -- machines --------------------------------------------------------------------------------

    def start(self, host: Host) -> None:
        host.node = self.node_type(
            host.id,
            RaftLog(host.snapshot, host.entries),
            host.hard_state,
            random.Random(self.rng.random()),
            Options(
                max_message_bytes=MESSAGE_BYTES,
                max_message_entries=self.message_entries,
                election_ticks=5,
            ),
        )
        host.applied = [
            (entry.index, entry.term, entry.data) for entry in self._decoded(host.snapshot.data)
        ]
        host.ready = None

    def _note(self, what: str) -> None:
        if self.note is not None:
            self.note(what)

    def crash(self, host: Host) -> None:
        self.crashes += 1
        self._note(f"{host.id} crashes")
        host.node = None
        host.ready = None
        host.reads.clear()

    def persist(self, host: Host, ready: Ready) -> None:
        if ready.hard_state is not None:
            host.hard_state = ready.hard_state
        if ready.snapshot is not None:
            host.snapshot = ready.snapshot
            host.entries = []
        if ready.entries:
            keep = ready.entries[0].index - host.snapshot.index - 1
            host.entries[keep:] = ready.entries

    def work(self, host: Host) -> None:
        """Perform the next step of a node's `Ready`: persist, send, apply, advance."""
        node = host.node
        assert node is not None
        if host.ready is None:
            self.take_ready(host, node)
            return
        ready = host.ready
        if host.stage == 0 and self.roll(self.crash_before_persist_rate):
            self.crash(host)
            return
        if (
            host.stage == 1
            and ready.entries
            and node.role == "leader"
            and self.roll(self.leader_crash_rate)
        ):
            self.crash(host)
            return
        if host.stage == 0:
            self.persist(host, ready)
        elif host.stage == 1:
            self.send(ready)
        elif host.stage == 2:
            self.apply(host, ready)
            if ready.committed and node.role == "leader" and self.roll(self.leader_crash_rate):
                self.crash(host)
                return
        elif host.stage == 3:
            node.advance(ready)
            host.ready = None
            self.answer_reads(host, ready)
        host.stage += 1

    def take_ready(self, host: Host, node: RaftNode) -> None:
        host.ready = node.ready()
        host.stage = 0

    def send(self, ready: Ready) -> None:
        self.network.extend(ready.messages)

    def apply(self, host: Host, ready: Ready) -> None:
        if ready.snapshot is not None:
            host.applied = [
                (entry.index, entry.term, entry.data)
                for entry in self._decoded(ready.snapshot.data)
            ]
        for entry in ready.committed:
            known = self.committed.setdefault(entry.index, entry)
            assert host.node is not None
            # The entry was committed in this term or earlier.
            self.commit_terms.setdefault(entry.index, host.node.term)
            if known != entry:
                raise Violation(f"state machine safety: {known} and {entry}")
            host.applied.append((entry.index, entry.term, entry.data))
            self.done_index = max(self.done_index, entry.index)

    def answer_reads(self, host: Host, ready: Ready) -> None:
        for read in ready.reads:
            floor = host.reads.pop(read.context, None)
            if read.index and floor is not None:
                self.reads_answered += 1
                if read.index < floor:
                    raise Violation(f"stale read: index {read.index}, but {floor} was done")

    def _decoded(self, data: bytes) -> list[Entry]:
        return [self.committed[i] for i in range(1, int(data or b"0") + 1)]

    # -- one random step -------------------------------------------------------------------------

    def step(self) -> None:
        rng = self.rng
        if not self.is_healed and rng.random() < self.fault_rate:
            self.inject_fault()
        up = [host for host in self.hosts.values() if host.node is not None]
        roll = rng.random() * (0.86 + self.tick_rate)
        if roll < 0.45 and self.network:
            self.deliver()
        elif roll < 0.80 and up:
            self.work(rng.choice(up))
        elif roll < 0.80 + self.tick_rate and up:
            self.tick(rng.choice(up))
        elif up:
            self.client(rng.choice(up))
        if self.changes_membership_early and not self.is_healed:
            self.change_membership_early()
        self.check()

    def change_membership_early(self) -> None:
        """Propose membership changes to leaders that have committed nothing in their term."""
        for host in self.hosts.values():
            node = host.node
            begun = node is None or node.log.term(node.log.commit) == node.term
            if node is not None and node.role == "leader" and not begun and self.roll(0.1):
                with suppress(NotLeader, Overloaded, InvalidMembershipChange):
                    self.change_membership(node)

    def tick(self, host: Host) -> None:
        # Safety must not depend on clocks: one node's clock runs at a quarter of the usual rate.
        if self.is_healed or host.id != self.slow or self.rng.random() < 0.25:
            assert host.node is not None
            host.node.tick()

    def deliver(self) -> None:
        message = self.network.pop(self.rng.randrange(len(self.network)))
        host = self.hosts[message.to]
        if (message.sender, message.to) in self.cut or host.node is None:
            return
        if not self.is_healed:
            roll = self.rng.random()
            if roll < self.loss_rate:
                return
            if roll < 2 * self.loss_rate:
                self.network.append(message)
        self._note(f"{message}")
        self.pieces += isinstance(message, InstallSnapshot) and message.offset > 0
        host.node.step(message)
        if len(self.network) > 400:
            del self.network[:200]

    def client(self, host: Host) -> None:
        node = host.node
        assert node is not None
        roll = self.rng.random()
        if self.is_healed and roll > 0.05:
            return
        try:
            if roll < 0.62 - self.membership_rate:
                self.proposed += 1
                node.propose(b"c%d" % self.proposed)
            elif roll < 0.87 - self.membership_rate:
                self.next_read += 1
                host.reads[self.next_read] = self.done_index
                node.read(self.next_read)
            elif roll < 0.95 - self.membership_rate:
                self.snapshot(host)
            elif roll < 1.0 - self.membership_rate:
                node.transfer(self.rng.choice(self.names))
            else:
                self.change_membership(node)
        except NotLeader, Overloaded, InvalidMembershipChange:
            pass

    def snapshot(self, host: Host) -> None:
        node = host.node
        assert node is not None
        if host.ready is not None or not host.applied:
            return
        index, term, _ = host.applied[-1]
        # A snapshot from the leader may not be on disk yet.
        if index <= node.log.snapshot.index or index > node.log.stable_index:
            return
        membership = host.snapshot.membership
        for entry in host.entries:
            if entry.index <= index and entry.membership is not None:
                membership = entry.membership
        # Large enough for several chunks.
        state = (b"%d" % index).ljust(3 * MESSAGE_BYTES)
        snapshot = Snapshot(index, term, membership, state)
        host.entries = [entry for entry in host.entries if entry.index > index]
        host.snapshot = snapshot
        node.compact(snapshot)

    def change_membership(self, node: RaftNode) -> None:
        now = node.membership
        name = self.rng.choice(self.names)
        if name in now.learners:
            new = Membership(now.voters | {name}, now.learners - {name})
        elif name in now.voters:
            new = Membership(now.voters - {name}, now.learners)
        else:
            new = Membership(now.voters, now.learners | {name})
        if len(new.voters) >= 2:
            node.propose_membership(new)

    def inject_fault(self) -> None:
        """Crash or start a node, cut a link, isolate a node, or restore all links.

        Leaders are preferred victims.
        """
        leads = [h.id for h in self.hosts.values() if h.node and h.node.role == "leader"]
        name, other = self.rng.choice(self.names), self.rng.choice(self.names)
        victim = self.rng.choice(leads or self.names)
        kind = self.rng.choices(
            ("crash", "start", "cut", "isolate", "mend", "behead"), self.fault_weights
        )[0]
        self._note(f"fault: {kind} {name} {other} {victim}")
        if kind == "crash" and self.hosts[name].node is not None:
            self.crash(self.hosts[name])
        elif kind == "behead" and leads:
            self.crash(self.hosts[victim])
        elif kind == "start":
            for host in self.hosts.values():
                if host.node is None and (self.start_all or host.id == name):
                    self.start(host)
        elif kind == "cut":
            self.cut.add((name, other))
        elif kind == "isolate":
            self.slow = victim
            self.cut |= {(victim, peer) for peer in self.names}
            self.cut |= {(peer, victim) for peer in self.names}
        else:
            self.cut.clear()

    def roll(self, rate: float) -> bool:
        return not self.is_healed and self.rng.random() < rate

    def heal(self) -> None:
        """End all faults: all nodes run, all links work, and clients send few requests."""
        self.is_healed = True
        self.tick_rate = 0.14
        self.cut.clear()
        for host in self.hosts.values():
            if host.node is None:
                self.start(host)

    # -- the properties --------------------------------------------------------------------------

    def check(self) -> None:
        for host in self.hosts.values():
            node = host.node
            if node is None:
                continue
            if wrong := self.logs.check_node(host.id, node):
                raise Violation(wrong)
            if node.role != "leader":
                continue
            known = self.leaders.setdefault(node.term, host.id)
            if known != host.id:
                raise Violation(f"election safety: {known} and {host.id} lead term {node.term}")
            for index, entry in self.committed.items():
                if index > node.log.snapshot.index and self.commit_terms[index] < node.term:
                    found = node.log.term(index)
                    if found != entry.term:
                        raise Violation(f"leader completeness: {host.id} lacks {entry}")
        self.elections = len(self.leaders)

    def check_logs(self) -> None:
        """Check log matching between the present logs.

        If two logs have an entry with the same index and term, all earlier entries are equal.
        """
        logs = [host.node.log for host in self.hosts.values() if host.node is not None]
        for one in logs:
            for two in logs:
                first = max(one.first_index, two.first_index)
                last = min(one.last_index, two.last_index)
                agree = False
                for index in range(last, first - 1, -1):
                    same = one.term(index) == two.term(index)
                    if agree and not same:
                        raise Violation(f"log matching: {index}")
                    agree = agree or same

    def converge(self, steps: int = 30_000) -> None:
        """End all faults and check that all voters apply the leader's whole log within `steps`."""
        self.heal()
        for _ in range(steps):
            self.step()
            leaders = [h for h in self.hosts.values() if h.node and h.node.role == "leader"]
            if not leaders:
                continue
            leader = max(leaders, key=lambda h: h.node.term if h.node else 0)
            node = leader.node
            assert node is not None
            term_begun = node.log.term(node.log.commit) == node.term
            voters = [self.hosts[name] for name in node.membership.voters]
            if term_begun and all(
                h.node and h.node.log.applied == node.log.last_index for h in voters
            ):
                self.check_logs()
                return
        raise Violation("liveness: no convergence after the faults ended")

    def check_deaf_leader_replaced(self, steps: int = 6_000) -> None:
        """Cut all links to the leader and check that another leader is elected."""
        deaf = max((h for h in self.hosts.values() if h.node), key=_leadership)
        self._note(f"fault: {deaf.id} receives no messages")
        self.cut = {(peer, deaf.id) for peer in self.names}
        for _ in range(steps):
            self.step()
            for host in self.hosts.values():
                node = host.node
                if node is None or host is deaf or node.role != "leader":
                    continue
                if node.log.term(node.log.commit) == node.term:
                    return
        raise Violation(f"liveness: {deaf.id} receives no messages and is not replaced")


def _leadership(host: Host) -> tuple[bool, int]:
    assert host.node is not None
    return host.node.role == "leader", host.node.term


STEPS: Final = 3000
# Steps per "second" of `Limits.until_s`: this simulation has no clock.
STEPS_PER_S: Final = 100


@frozen
class RaftScenario:
    """Part of `SCENARIOS`. Faults are drawn step by step, so only the duration can be limited."""

    name: str = "raft"
    about: str = "the Raft core alone, with all its properties checked at every step"
    focus: Focus = ""

    def simulate(
        self,
        seed: int,
        limits: Limits = NO_LIMITS,
        keep_trace: bool = False,
    ) -> Result:
        steps = STEPS if limits.until_s is None else int(limits.until_s * STEPS_PER_S)
        result = Result(self.name, seed, fault_phase_s=steps / STEPS_PER_S)
        size = 4 if self.focus == "membership" else 3 + 2 * (seed % 2)
        world = RaftSimulation(
            seed, size, result.trace.append if keep_trace else None, focus=self.focus
        )
        result.plan = [f"{size} voters, {steps} steps with faults, then convergence"]
        try:
            for _ in range(steps):
                world.step()
            world.check_logs()
            world.converge()
            if len(world.voters) >= 3:
                world.check_deaf_leader_replaced()
                world.converge()
        except Violation as violation:
            result.violations.append(str(violation))
        except ValueError as error:
            # The core raises ValueError for impossible messages.
            result.violations.append(f"internal error: {error}")
        history = sorted(
            (entry.index, entry.term, entry.data) for entry in world.committed.values()
        )
        result.digest = hashlib.blake2b(repr(history).encode(), digest_size=16).hexdigest()
        result.counts = {
            "elections": world.elections,
            "crashes": world.crashes,
            "committed": len(world.committed),
            "reads": world.reads_answered,
        }
        return result
