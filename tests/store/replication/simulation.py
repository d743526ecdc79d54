"""Random simulations of one tablet: replicas, network, coordinators and clients with many kinds of faults.

Hosts crash and lose data that was not synced, or only a part of it. Their disks are wiped, slow or full,
their clocks run up to 5 % too fast or slow, and their processes are suspended. Connections deliver messages
in order, but they are slow, stall in one direction, or are reset. Clients repeat requests with the same
request id. After the faults, all members must become consistent again. `checker` verifies the guarantees.
"""

from __future__ import annotations

import heapq
import random
from collections import Counter, deque
from collections.abc import Callable
from typing import Any
from zlib import crc32

from attrs import define, evolve, field
from msgspec.structs import replace

from penncloud.store.replication.leases import Heartbeat, Servers
from penncloud.store.replication.messages import (
    Checkpoint,
    Configuration,
    Entry,
    Message,
    Piece,
    ReadPiece,
    Ready,
    Staged,
)
from penncloud.store.replication.primary import NotAccepted, Primary
from penncloud.store.replication.replica import Replica
from penncloud.store.replication.state import Durable, Options
from tests.store.replication.application import (
    Application,
    Operation,
    Request,
    Result,
    noop,
    primary_of,
)
from tests.store.replication.checker import Checker, Violation
from tests.store.replication.coordinators import Coordinators

TICK_S = 0.05
HEARTBEAT_S = 0.1
PING_S = 0.1
KEYS = 3


@define(eq=False)
class Disk:
    """The data of a replica that survives a crash."""

    incarnation: int = 0
    uninitialized: bool = True
    sealed: int = 0
    checkpoint: Checkpoint = field(factory=Checkpoint)
    state: bytes = b""
    entries: list[Operation] = field(factory=list)
    quarantine: list[Operation] = field(factory=list)
    staged: Staged | None = None
    staged_data: bytearray = field(factory=bytearray)

    def persist(self, ready: Ready) -> None:
        if ready.seal is not None:
            self.sealed = ready.seal
        if ready.cut is not None:
            self.quarantine.extend(e for e in ready.quarantine if isinstance(e, Operation))
            del self.entries[max(0, ready.cut - self.checkpoint.version - 1) :]
        for piece in ready.stage:
            del self.staged_data[piece.offset :]
            self.staged_data += piece.data
            self.staged = Staged(piece.source, piece.checkpoint, len(self.staged_data))
        if ready.install is not None:
            self.checkpoint, self.state = ready.install, bytes(self.staged_data)
            self.entries.clear()
            self.staged = None
        self.append(ready.entries)

    def append(self, entries: tuple[Entry, ...]) -> None:
        for entry in entries:
            assert isinstance(entry, Operation)
            if entry.version <= self.checkpoint.version:
                continue
            last = self.checkpoint.version + len(self.entries)
            if entry.version != last + 1:
                raise Violation(f"{entry} is appended behind {last}")
            self.uninitialized = False
            self.entries.append(entry)
        if self.checkpoint.version:
            self.uninitialized = False

    def has(self, entry: Operation) -> bool:
        """Return whether a committed entry is in the log or in the checkpoint."""
        place = entry.version - self.checkpoint.version - 1
        if place < 0:
            return True
        return place < len(self.entries) and self.entries[place] == entry


@define(eq=False)
class Host:
    """A server: its disk, its clock and its process (`replica`, None after a crash)."""

    id: str
    rate: float
    offset: float
    disk: Disk = field(factory=Disk)
    replica: Replica | None = None
    servers: Servers = field(factory=lambda: Servers(0))
    app: Application = field(factory=Application)
    # Changes with every crash. Events for an earlier process are ignored.
    process_no: int = 0
    unfinished: deque[Ready] = field(factory=deque)
    syncing: bool = False
    stopped_until: float = 0.0
    hangs_until: float = 0.0
    full_until: float = 0.0
    applied: dict[int, Operation] = field(factory=dict)
    role: str = ""


@define(eq=False)
class Connection:
    """The connection from one host to another, in one direction."""

    reset_no: int = 0
    last_at: float = 0.0
    stalled: list[Message | Heartbeat] = field(factory=list)


@define(eq=False)
class Client:
    """Sends one request after the other. `number` identifies the attempt.

    Some clients ask the coordinators for the primary, others (`keeps_target`) only after a timeout.
    """

    name: int
    keeps_target: bool
    only_reads: bool
    request: Request | None = None
    key: int = 0
    min_version: int = 0
    started_at: float = 0.0
    number: int = 0
    busy: bool = False
    last_seen: dict[int, int] = field(factory=dict)
    # The host to which it sends requests.
    target: str = "a"


class Simulation:
    """Call `run`, and then `converge`."""

    def __init__(
        self,
        seed: int,
        options: Options | None = None,
        focus: str = "",
    ) -> None:
        self.seed = seed
        self.rng = random.Random(seed)
        self.options = options or self._some_options()
        self.now = 0.0
        self.counts: Counter[str] = Counter()
        self._queue: list[tuple[float, int, Callable[..., None], tuple[Any, ...]]] = []
        self._serial = 0
        self._next_request = 0
        self.is_calm = False
        self.names = ["a", "b", "c", "d"]
        self.cut: set[tuple[str, str]] = set()
        self.are_coordinators_down = False
        self.checker = Checker(self.options.mode == "2pc")
        rng = self.rng
        # Each seed has its own mix of faults and rates (swarm testing).
        self.fault_interval_s = rng.choice((0.3, 0.8, 2.0))
        self.slow_rate = rng.choice((0.0, 0.01, 0.05))
        self.timeout_s = rng.choice((0.2, 0.6, 2.5))
        self.pause_s = rng.choice((0.02, 0.1, 0.3))
        self.checkpoint_every = rng.choice((5, 20, 200))
        kinds = (
            "crash", "start", "crash_all", "stop", "cut", "isolate", "coordinators", "mend", "reset",
            "hang", "wipe", "full", "move", "hand_over", "stop_primary", "hide_primary",
            "stale_primary", "quiet_takeover", "late_ack",
        )  # fmt: skip
        self.weights = {kind: rng.random() ** 2 for kind in kinds}
        self.weights["start"] += 0.5
        self.weights["mend"] += 0.5
        if focus:
            # Some rules matter only in rare situations. Tests of their mutants inject only these faults.
            self.weights = {kind: float(focus.split().count(kind)) for kind in kinds}
            self.fault_interval_s, self.pause_s = 1.5, 0.02
        self.hosts = {
            name: Host(name, rng.uniform(0.95, 1.05), rng.uniform(0, 1000)) for name in self.names
        }
        self.connections = {(a, b): Connection() for a in self.names for b in self.names if a != b}
        first = ("a", "b", "c")
        self.coordinators = Coordinators(Configuration(1, 1, "a", first, 1))
        for host in self.hosts.values():
            host.disk.uninitialized = host.id not in first
            self.start(host)
        self.clients = [Client(i, i >= 2, i == 3) for i in range(4)]
        for client in self.clients:
            self.schedule(rng.uniform(0, 0.5), self.start_request, client)
        self.schedule(PING_S, self.ping)
        self.schedule(1.0, self.inject_fault)

    def _some_options(self) -> Options:
        return Options(
            max_message_entries=self.rng.choice((2, 256)),
            window=self.rng.choice((2, 16)),
            stuck_s=2.0,
            late_s=0.1,
            slow_for_s=1.0,
            min_members=self.rng.choice((1, 1, 2)),
            read_mode=self.rng.choice(("lease", "lease", "lease", "confirm")),
        )

    # -- time ------------------------------------------------------------------------------------

    def schedule(self, delay: float, what: Callable[..., None], *args: Any) -> None:
        self._serial += 1
        heapq.heappush(self._queue, (self.now + delay, self._serial, what, args))

    def run(self, seconds: float) -> None:
        """Simulate this number of seconds."""
        end = self.now + seconds
        queue = self._queue
        while queue and queue[0][0] <= end:
            self.now, _, what, args = heapq.heappop(queue)
            what(*args)
        self.now = end

    def clock_of(self, host: Host) -> float:
        return host.offset + host.rate * self.now

    # -- hosts -----------------------------------------------------------------------------------

    def start(self, host: Host) -> None:
        disk = host.disk
        disk.incarnation += 1
        durable = Durable(
            disk.incarnation,
            disk.uninitialized,
            disk.sealed,
            disk.checkpoint,
            tuple(disk.entries),
            disk.staged,
        )
        host.app = Application()
        if disk.state:
            host.app.restore(disk.state)
        host.servers = Servers(disk.incarnation, self.options.leases)
        host.replica = Replica(
            host.id,
            1,
            durable,
            noop,
            self.clock_of(host),
            servers=host.servers,
            options=self.options,
        )
        host.unfinished.clear()
        host.syncing = False
        self.schedule(self.rng.uniform(0, TICK_S), self.tick, host, host.process_no)
        self.schedule(self.rng.uniform(0, HEARTBEAT_S), self.heartbeat, host, host.process_no)
        for other in self.hosts.values():
            if other.replica is not None and other is not host:
                other.replica.reconnected(host.id, self.clock_of(other))

    def crash(self, host: Host) -> None:
        """End the process. Some of the unfinished writes reach the disk, in their order."""
        if host.replica is None:
            return
        self.counts["crashes"] += 1
        for ready in host.unfinished:
            if self.rng.random() < 0.5:
                torn = self.rng.randrange(len(ready.entries) + 1)
                host.disk.persist(replace(ready, entries=ready.entries[:torn]))
                if torn < len(ready.entries):
                    break
            else:
                break
        host.process_no += 1
        host.replica = None
        host.unfinished.clear()
        host.stopped_until = host.hangs_until = host.full_until = 0.0
        for a, b in self.connections:
            if b == host.id or (a == host.id and self.rng.random() < 0.5):
                self.reset(a, b)
        self.check_members()

    def tick(self, host: Host, process_no: int) -> None:
        if host.process_no != process_no or host.replica is None:
            return
        self.schedule(TICK_S, self.tick, host, process_no)
        if self.now >= host.stopped_until and not host.replica.is_idle:
            host.replica.tick(self.clock_of(host))
            self.work(host)

    def heartbeat(self, host: Host, process_no: int) -> None:
        if host.process_no != process_no or host.replica is None:
            return
        self.schedule(HEARTBEAT_S, self.heartbeat, host, process_no)
        if self.now >= host.stopped_until:
            for name in self.names:
                if name != host.id:
                    was_silent = host.servers[name].is_silent
                    self.transmit(
                        host.id, name, host.servers.next_heartbeat(name, self.clock_of(host))
                    )
                    if host.servers[name].is_silent > was_silent:
                        self.work_with(host, name)

    def work_with(self, host: Host, other: str) -> None:
        """Run a primary after the state of the host `other` has changed."""
        assert host.replica is not None
        if host.replica.leads_with(other):
            host.replica.tick(self.clock_of(host))
            self.work(host)

    def receive_heartbeat(self, host: Host, sender: str, heartbeat: Heartbeat) -> None:
        assert host.replica is not None
        is_complete = host.servers.receive(sender, heartbeat, self.clock_of(host))
        for _, sealed in heartbeat.revoked:
            host.replica.on_lease_revoked(sender, sealed, self.clock_of(host))
            self.work(host)
        if not is_complete:
            self.work_with(host, sender)

    def work(self, host: Host) -> None:
        """Handle everything that the replica returns from `ready`, and write the rest to the disk."""
        replica = host.replica
        assert replica is not None
        while True:
            while (ready := replica.ready()) is not None:
                host.unfinished.append(ready)
                self.handle_ready(host, ready)
            if host.syncing or not host.unfinished or host.unfinished[0].must_be_stored:
                break
            self.finish_ready(host, host.unfinished[0])
        if host.unfinished and not host.syncing:
            self.sync(host)
        self.checkpoint(host, replica)
        self.check_role(host, replica)

    def handle_ready(self, host: Host, ready: Ready) -> None:
        app, checker = host.app, self.checker
        assert host.replica is not None
        if ready.stepped_down:
            app.forget_uncommitted()
        if ready.withdrawn:
            app.prepared.clear()
        if ready.aborted:
            checker.check_aborted(e for e in ready.aborted if isinstance(e, Operation))
            app.aborted(ready.aborted)
        self.commit(host, ready)
        for context in ready.confirmed:
            self.read_confirmed(host, context)
        for message in ready.prompt:
            self.send(message)
        if ready.proposal is not None:
            self.send_proposal(host, ready.proposal)
        for wanted in ready.pieces:
            self.send_piece(host, wanted)

    def commit(self, host: Host, ready: Ready) -> None:
        app, replica = host.app, host.replica
        assert replica is not None
        if ready.committed > app.applied:
            entries = replica.log.between(app.applied, ready.committed)
            for entry in entries:
                assert isinstance(entry, Operation)
                primary = isinstance(replica.role, Primary)
                if self.checker.check_applied(host.id, entry, primary):
                    self.check_durable(entry)
                    self.check_leases(host, entry)
                app.apply(entry)
                app.answer(entry)
        if ready.answered > app.applied:
            for entry in replica.log.between(app.applied, ready.answered):
                assert isinstance(entry, Operation)
                if (entry.version, entry.entry_epoch) in app.waiting:
                    self.checker.answered_early[entry.request] = entry
                    app.answer(entry)

    def sync(self, host: Host) -> None:
        host.syncing = True
        delay = self.rng.uniform(0.0002, 0.003)
        if host.hangs_until > self.now:
            delay += host.hangs_until - self.now
        self.schedule(delay, self.synced, host, host.process_no, len(host.unfinished))

    def synced(self, host: Host, process_no: int, count: int) -> None:
        if host.process_no != process_no or host.replica is None:
            return
        if self.now < host.stopped_until:
            self.schedule(host.stopped_until - self.now, self.synced, host, process_no, count)
            return
        host.syncing = False
        if host.full_until > self.now and any(r.must_be_stored for r in host.unfinished):
            self.counts["disk full"] += 1
            host.unfinished.clear()
            host.replica.refuse()
            host.app.forget_uncommitted()
            self.schedule(host.full_until - self.now, self.space_freed, host, host.process_no)
        else:
            for _ in range(count):
                ready = host.unfinished[0]
                host.disk.persist(ready)
                if ready.install is not None:
                    host.app.restore(host.disk.state)
                    self.counts["checkpoints installed"] += 1
                self.finish_ready(host, ready)
        self.work(host)

    def space_freed(self, host: Host, process_no: int) -> None:
        if host.process_no == process_no and host.replica is not None:
            host.replica.has_space()

    def finish_ready(self, host: Host, ready: Ready) -> None:
        assert host.replica is not None
        host.unfinished.popleft()
        for message in ready.messages:
            self.send(message)
        host.replica.advance(ready)

    def checkpoint(self, host: Host, replica: Replica) -> None:
        app, disk = host.app, host.disk
        log = replica.log
        if (
            app.applied < disk.checkpoint.version + self.checkpoint_every
            or replica.state.is_installing
        ):
            return
        if host.unfinished or app.applied > log.stable:
            return
        epoch = log.epoch_at(app.applied)
        assert epoch is not None
        drop = app.applied - disk.checkpoint.version
        disk.checkpoint = Checkpoint(disk.checkpoint.number + 1, app.applied, epoch)
        disk.state = app.encode()
        del disk.entries[:drop]
        replica.set_checkpoint(disk.checkpoint)

    def check_role(self, host: Host, replica: Replica) -> None:
        """Check the guarantees about primaries whenever a role changes."""
        if replica.state.alarm:
            raise Violation(f"{host.id} raises an alarm: {replica.state.alarm}")
        role = replica.role_name
        if role == host.role:
            return
        if host.role == "learner" and role == "secondary":
            self.counts["rejoins"] += 1
        host.role = role
        part = replica.role
        if isinstance(part, Primary):
            self.checker.check_primary(host.id, part.config.epoch)
            if host.id not in part.config.members:
                raise Violation(f"{host.id} is no member and primary of {part.config}")
            if role == "primary":
                self.counts["takeovers"] += 1
                log = replica.log
                self.checker.check_takeover(
                    host.id,
                    part.takeover.since,
                    lambda e: log.matches(e.version, e.entry_epoch) or e.version == 0,
                )

    def check_durable(self, entry: Operation) -> None:
        members = self.coordinators.config.members
        hosts = [self.hosts[member] for member in members]
        self.checker.check_durable(
            entry, [(h.id, h.disk.uninitialized or h.disk.has(entry)) for h in hosts]
        )

    def check_leases(self, primary: Host, entry: Operation) -> None:
        """No other replica may answer reads, because it lacks an entry that was just committed."""
        for other in self.hosts.values():
            replica = None if other is primary else other.replica
            if replica is not None and replica.may_read(self.clock_of(other)):
                raise Violation(f"{other.id} may read without {entry}")

    def check_members(self) -> None:
        """All members must have all committed entries on their disks."""
        for entry in self.checker.committed[-30:]:
            self.check_durable(entry)

    # -- network ---------------------------------------------------------------------------------

    def send(self, message: Message) -> None:
        self.transmit(message.sender, message.to, message)

    def transmit(self, sender: str, to: str, message: Message | Heartbeat) -> None:
        connection = self.connections[sender, to]
        delay = self.rng.uniform(0.0001, 0.002)
        if not self.is_calm and self.rng.random() < self.slow_rate:
            delay = self.rng.choice((0.05, 0.3, 1.0))
        at = max(self.now + delay, connection.last_at)
        connection.last_at = at
        self.schedule(at - self.now, self.arrive, sender, to, message, connection.reset_no)

    def arrive(self, sender: str, to: str, message: Message | Heartbeat, reset_no: int) -> None:
        connection = self.connections[sender, to]
        if connection.reset_no != reset_no:
            return
        if (sender, to) in self.cut or connection.stalled:
            connection.stalled.append(message)
            return
        self.deliver(sender, to, message)

    def deliver(self, sender: str, to: str, message: Message | Heartbeat) -> None:
        host = self.hosts[to]
        if host.replica is None:
            return
        if self.now < host.stopped_until:
            connection = self.connections[sender, to]
            wait = host.stopped_until - self.now
            connection.last_at = max(connection.last_at, host.stopped_until)
            self.schedule(wait, self.arrive, sender, to, message, connection.reset_no)
            return
        if isinstance(message, Heartbeat):
            self.receive_heartbeat(host, sender, message)
            return
        host.replica.step(message, self.clock_of(host))
        self.work(host)

    def reset(self, a: str, b: str) -> None:
        connection = self.connections[a, b]
        connection.reset_no += 1
        connection.last_at = self.now
        connection.stalled.clear()
        replica = self.hosts[a].replica
        if replica is not None:
            replica.reconnected(b, self.clock_of(self.hosts[a]))

    def repair_links(self) -> None:
        """Repair all connections: stalled messages are delivered late, or the connection is reset."""
        self.cut.clear()
        self.are_coordinators_down = False
        for pair, connection in self.connections.items():
            if connection.stalled and self.rng.random() < 0.6:
                self.deliver_stalled(*pair)
            elif connection.stalled:
                self.reset(*pair)

    def deliver_stalled(self, a: str, b: str) -> None:
        """Repair one direction. Stalled messages are delivered late."""
        self.cut.discard((a, b))
        connection = self.connections[a, b]
        stalled, connection.stalled = connection.stalled, []
        connection.last_at = self.now
        for message in stalled:
            self.transmit(a, b, message)

    def send_piece(self, host: Host, wanted: ReadPiece) -> None:
        disk = host.disk
        if disk.checkpoint.number != wanted.number:
            assert host.replica is not None
            host.replica.on_checkpoint_deleted(wanted.to, wanted.number, self.clock_of(host))
            return
        size = max(256, len(disk.state) // 3)
        data = disk.state[wanted.offset : wanted.offset + size]
        done = wanted.offset + len(data) == len(disk.state)
        about = 1, wanted.epoch, wanted.number, wanted.offset, data
        self.send(Piece(host.id, wanted.to, *about, crc32(data), done))

    # -- coordinators ----------------------------------------------------------------------------

    def reaches_coordinators(self, host: Host) -> bool:
        return (
            not self.are_coordinators_down
            and not {(host.id, "coordinators"), ("coordinators", host.id)} & self.cut
        )

    def ping(self) -> None:
        self.schedule(PING_S, self.ping)
        if self.are_coordinators_down:
            return
        coordinators = self.coordinators
        reached = []
        for host in self.hosts.values():
            up = host.replica is not None and self.now >= host.stopped_until
            if up and self.reaches_coordinators(host):
                assert host.replica is not None
                coordinators.pong(host.id, host.replica.tip(), self.now)
                reached.append(host)
        primary = coordinators.config.primary
        coordinators.check_primary(self.now)
        if coordinators.config.primary != primary and self.when_replaced is not None:
            self.when_replaced()
            self.when_replaced = None
        for host in reached:
            known = host.replica.config if host.replica is not None else None
            if known is None or known.epoch < coordinators.config.epoch:
                self.send_configuration(host)

    def send_configuration(self, host: Host) -> None:
        delay = self.rng.uniform(0.001, 0.02)
        if not self.is_calm and self.rng.random() < 0.1:
            delay = self.rng.uniform(0.1, 1.5)
        dead = tuple(self.coordinators.dead)
        self.schedule(
            delay, self.receive_configuration, host, host.process_no, self.coordinators.config, dead
        )

    def receive_configuration(
        self, host: Host, process_no: int, config: Configuration, dead: tuple[str, ...]
    ) -> None:
        up = host.replica is not None and host.process_no == process_no
        if not up or not self.reaches_coordinators(host):
            return
        if self.now < host.stopped_until:
            self.schedule(
                host.stopped_until - self.now,
                self.receive_configuration,
                host,
                process_no,
                config,
                dead,
            )
            return
        assert host.replica is not None
        join = len(config.members) < 3 or host.id == self.joining
        for name in self.names:
            host.servers[name].is_suspected = name in dead
        host.replica.configure(config, self.clock_of(host), join)
        self.work(host)

    joining = ""
    writes_from = 0.0
    # Called when the coordinators replace a primary to which they have no connection.
    when_replaced: Callable[[], None] | None = None

    def send_proposal(self, host: Host, proposal: Configuration) -> None:
        delay = self.rng.uniform(0.001, 0.02)
        if not self.is_calm and self.rng.random() < 0.15:
            delay = self.rng.uniform(0.1, 2.0)
        self.schedule(delay, self.receive_proposal, host, proposal)

    def receive_proposal(self, host: Host, proposal: Configuration) -> None:
        if not self.reaches_coordinators(host):
            return
        self.coordinators.propose(proposal)
        if self.is_calm or self.rng.random() < 0.8:
            self.send_configuration(host)

    # -- clients ---------------------------------------------------------------------------------

    def start_request(self, client: Client) -> None:
        client.key = self.rng.randrange(KEYS)
        client.min_version = self.checker.min_version
        client.started_at = self.now
        client.busy = True
        roll = 1.0 if client.only_reads or self.now < self.writes_from else self.rng.random()
        client.request = None
        if roll < 0.6:
            self._next_request += 1
            expect = client.last_seen.get(client.key, 0) if roll < 0.25 else None
            client.request = Request(self._next_request, client.key, self._next_request, expect)
        self.send_request(client)

    def send_request(self, client: Client) -> None:
        client.number += 1
        number = client.number
        if not client.keeps_target:
            client.target = self.coordinators.config.primary
        target = self.hosts[client.target]
        delay = self.rng.uniform(0.0005, 0.01)
        if not self.is_calm and self.rng.random() < self.slow_rate:
            delay = self.rng.uniform(0.1, 3.0)
        self.schedule(delay, self.receive_request, target, client, number, client.request)
        self.schedule(self.timeout_s, self.request_timed_out, client, number)

    def request_timed_out(self, client: Client, number: int) -> None:
        if client.number != number or not client.busy:
            return
        if self.now - client.started_at > 8.0 and not self.is_calm:
            self.counts["unknown"] += 1
            self.finish_request(client)
        else:
            client.target = self.coordinators.config.primary
            if self.rng.random() < 0.1:
                client.target = self.rng.choice(self.names)
            self.send_request(client)

    def finish_request(self, client: Client) -> None:
        client.busy = False
        client.number += 1
        self.schedule(self.rng.expovariate(1 / self.pause_s), self.start_request, client)

    def receive_request(
        self, host: Host, client: Client, number: int, request: Request | None
    ) -> None:
        """Execute a request. The client may have stopped waiting for it."""
        if host.replica is None:
            return
        if self.now < host.stopped_until:
            self.schedule(
                host.stopped_until - self.now, self.receive_request, host, client, number, request
            )
            return
        if request is None:
            self.read(host, client, number)
            return

        def answer(result: Result) -> None:
            self.schedule(
                self.rng.uniform(0.0005, 0.01), self.receive_answer, client, request, result
            )

        try:
            host.app.mutate(host.replica, request, self.clock_of(host), answer)
        except NotAccepted:
            self.counts["refused"] += 1
        self.work(host)

    def receive_answer(self, client: Client, request: Request, result: Result) -> None:
        if not client.busy or client.request is not request:
            return
        if self.rng.random() < 0.05 and not self.is_calm:
            return  # The answer is lost, and the client repeats the request.
        self.checker.check_write(request, result, client.min_version)
        self.counts["writes"] += 1
        client.last_seen[request.key] = request.value if result[0] else result[1]
        self.finish_request(client)

    def read(self, host: Host, client: Client, number: int) -> None:
        replica = host.replica
        assert replica is not None
        if self.options.read_mode == "confirm" and not replica.may_read(self.clock_of(host)):
            try:
                primary_of(replica, self.clock_of(host)).confirm(client.name * 1_000_000 + number)
            except NotAccepted:
                self.counts["refused"] += 1
            self.work(host)
            return
        found = (host.app.cells.get(client.key, (0, 0)), host.app.applied)
        # The process can be suspended between reading the cell and checking the leases.
        if not self.is_calm and self.rng.random() < 0.02:
            late = self.rng.uniform(0.1, 2.0)
            host.stopped_until = max(host.stopped_until, self.now + late)
            self.schedule(late, self.finish_read, host, host.process_no, client, number, found)
        else:
            self.finish_read(host, host.process_no, client, number, found)

    def finish_read(
        self,
        host: Host,
        process_no: int,
        client: Client,
        number: int,
        found: tuple[tuple[int, int], int],
    ) -> None:
        replica = host.replica
        if host.process_no != process_no or replica is None:
            return
        if not replica.may_read(self.clock_of(host)):
            return
        self.read_answered(host, client, number, found)

    def read_confirmed(self, host: Host, context: int) -> None:
        client = self.clients[context // 1_000_000]
        found = (host.app.cells.get(client.key, (0, 0)), host.app.applied)
        self.read_answered(host, client, context % 1_000_000, found)

    def read_answered(
        self, host: Host, client: Client, number: int, found: tuple[tuple[int, int], int]
    ) -> None:
        if client.number != number or not client.busy:
            return
        seen, at = found
        self.checker.check_read(host.id, client.key, seen, at, client.min_version)
        self.counts["reads"] += 1
        client.last_seen[client.key] = seen[1]
        self.finish_request(client)

    # -- faults ----------------------------------------------------------------------------------

    def inject_fault(self) -> None:
        """Inject a random fault, or end one, and schedule the next."""
        if self.is_calm:
            return
        self.schedule(self.rng.expovariate(1 / self.fault_interval_s), self.inject_fault)
        kind = self.rng.choices(list(self.weights), list(self.weights.values()))[0]
        # Faults of the primary find most errors.
        name = self.rng.choice([self.coordinators.config.primary, *self.names])
        getattr(self, f"_fault_{kind}")(self.hosts[name])

    def _fault_crash(self, host: Host) -> None:
        self.crash(host)
        if self.rng.random() < 0.5:
            self.schedule(self.rng.uniform(0.01, 1.0), self._restart, host)

    def _restart(self, host: Host) -> None:
        if host.replica is None:
            self.start(host)

    def _fault_start(self, host: Host) -> None:
        for each in self.hosts.values():
            if self.rng.random() < 0.7:
                self._restart(each)

    def _fault_crash_all(self, host: Host) -> None:
        for each in self.hosts.values():
            self.crash(each)
            self.schedule(self.rng.uniform(0.01, 1.0), self._restart, each)

    def _fault_stop(self, host: Host) -> None:
        host.stopped_until = self.now + self.rng.uniform(0.1, 2.0)

    def _fault_stop_primary(self, host: Host) -> None:
        self._fault_stop(self.hosts[self.coordinators.config.primary])

    def _fault_hide_primary(self, host: Host) -> None:
        """Disconnect the primary from the coordinators only."""
        self.cut.add((self.coordinators.config.primary, "coordinators"))

    def _fault_stale_primary(self, host: Host) -> None:
        """Disconnect the primary from the coordinators, and from the others when it has been replaced.

        In half of the cases, the others restart before that. The old primary must not answer reads.
        """
        primary = self.hosts[self.coordinators.config.primary]
        self.cut.add((primary.id, "coordinators"))
        self.when_replaced = lambda: self._fault_isolate(primary)
        if self.rng.random() < 0.5:
            for other in self.hosts.values():
                if other is not primary:
                    at = self.rng.uniform(0.5, 0.55)
                    self.schedule(at, self._crash_planned, other)
                    self.schedule(at + self.rng.uniform(0.01, 0.05), self._restart, other)

    def _fault_quiet_takeover(self, host: Host) -> None:
        """Replace a primary while there are no writes, so that it is only informed by heartbeats.

        The first of them may be lost, and later the connection is cut.
        """
        primary = self.coordinators.config.primary
        self.cut.add((primary, "coordinators"))
        self.writes_from = self.now + 0.7

        def replaced() -> None:
            self.writes_from = self.now
            for client in self.clients:
                client.keeps_target = client.only_reads
            link = self.coordinators.config.primary, primary
            if self.rng.random() < 0.5:
                self.cut.add(link)
                self.schedule(0.15, self._drop_stalled, link)
            self.schedule(self.rng.uniform(0.45, 0.52), self._cut_planned, link)

        self.when_replaced = replaced

    def _drop_stalled(self, link: tuple[str, str]) -> None:
        """Repair a connection, and lose its stalled messages."""
        self.cut.discard(link)
        self.reset(*link)

    def _fault_late_ack(self, host: Host) -> None:
        """Delay an ACK until the primary has been replaced and is primary again.

        The acknowledged entries have been removed in the meantime.
        """
        config = self.coordinators.config
        others = [member for member in config.members if member != config.primary]
        if len(others) < 2:
            return
        between, late = self.rng.sample(others, 2)
        self.cut |= {(config.primary, between), (late, config.primary)}
        self.schedule(0.2, self._set_primary, between, (config.primary, between))
        back = self.rng.uniform(0.72, 0.85)
        self.schedule(back, self._set_primary, config.primary, None)
        self.schedule(back, self._cut_planned, (config.primary, late))
        self.schedule(self.rng.uniform(0.9, 1.5), self.deliver_stalled, late, config.primary)

    def _set_primary(self, name: str, mend: tuple[str, str] | None) -> None:
        """Change the primary, as an administrator can."""
        if self.is_calm:
            return
        if mend is not None:
            self.cut.discard(mend)
            self.reset(*mend)
        config = self.coordinators.config
        if name in config.members:
            self.coordinators.propose(evolve(config, epoch=config.epoch + 1, primary=name))

    def _cut_planned(self, pair: tuple[str, str]) -> None:
        if not self.is_calm:
            self.cut.add(pair)

    def _crash_planned(self, host: Host) -> None:
        if not self.is_calm:
            self.crash(host)

    def _fault_cut(self, host: Host) -> None:
        self.cut.add((host.id, self.rng.choice([*self.names, "coordinators"])))

    def _fault_isolate(self, host: Host) -> None:
        if self.is_calm:
            return
        others = list(self.names)
        if self.rng.random() < 0.5:
            others.append("coordinators")
        for other in others:
            self.cut |= {(host.id, other), (other, host.id)}

    def _fault_coordinators(self, host: Host) -> None:
        self.are_coordinators_down = True

    def _fault_mend(self, host: Host) -> None:
        self.repair_links()

    def _fault_reset(self, host: Host) -> None:
        other = self.rng.choice([name for name in self.names if name != host.id])
        self.reset(host.id, other)
        self.reset(other, host.id)

    def _fault_hang(self, host: Host) -> None:
        host.hangs_until = self.now + self.rng.uniform(0.1, 3.0)

    def _fault_full(self, host: Host) -> None:
        host.full_until = self.now + self.rng.uniform(0.1, 2.0)

    def _fault_wipe(self, host: Host) -> None:
        """Lose a disk, but never the last one with all data."""
        config = self.coordinators.config
        others = [self.hosts[m] for m in config.members if m != host.id]
        if config.primary == host.id or all(other.disk.uninitialized for other in others):
            return
        self.crash(host)
        self.counts["wipes"] += 1
        host.disk = Disk(incarnation=host.disk.incarnation)
        if host.id in config.members:
            # Lose no other disk before the replica is replaced.
            self.weights["wipe"] = 0.0
            self.schedule(3.0, self._wipe_again)
        self.schedule(self.rng.uniform(0.01, 1.0), self._restart, host)

    def _wipe_again(self) -> None:
        if not any(self.hosts[m].disk.uninitialized for m in self.coordinators.config.members):
            self.weights["wipe"] = 0.5
        else:
            self.schedule(3.0, self._wipe_again)

    def _fault_move(self, host: Host) -> None:
        """Add a replica on a server that has none."""
        outside = [name for name in self.names if name not in self.coordinators.config.members]
        if outside:
            self.joining = self.rng.choice(outside)

    def _fault_hand_over(self, host: Host) -> None:
        primary = self.hosts[self.coordinators.config.primary]
        if primary.replica is not None and primary.replica.role_name == "primary":
            to = self.rng.choice(self.coordinators.config.members)
            try:
                primary_of(primary.replica, self.clock_of(primary)).hand_over(to)
            except NotAccepted:
                return
            self.counts["hand-overs"] += 1

    # -- the end ---------------------------------------------------------------------------------

    def converge(self, seconds: float = 30.0) -> None:
        """After the faults, all three members must be consistent, and answer every client."""
        self.is_calm = True
        self.repair_links()
        for host in self.hosts.values():
            host.stopped_until = host.hangs_until = host.full_until = 0.0
            if host.replica is not None:
                host.replica.has_space()
            self._restart(host)
        writes = self.counts["writes"]
        end = self.now + seconds
        while self.now < end:
            self.run(0.5)
            if self.counts["writes"] > writes + 5 and self.is_whole():
                self.check_members()
                return
        raise Violation(f"no convergence: {self.coordinators.config}, {self.describe()}")

    def is_whole(self) -> bool:
        config = self.coordinators.config
        if len(config.members) < 3:
            return False
        for member in config.members:
            host = self.hosts[member]
            if (
                host.replica is None
                or host.replica.log.committed < len(self.checker.committed) - 20
            ):
                return False
        return True

    def describe(self) -> str:
        """Describe the state of all replicas, for the report of a violation."""
        return "; ".join(
            f"{h.id} {h.replica.role_name} epoch {h.replica.config and h.replica.config.epoch}"
            f" sealed {h.replica.state.sealed} {h.replica.log.committed}/{h.replica.log.last_version}"
            if h.replica
            else f"{h.id} down"
            for h in self.hosts.values()
        )
