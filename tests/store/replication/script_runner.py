"""Runs scripts with commands for the replicas of a tablet, and records what happens.

A script has lines with commands (`> ...`), comments (`# ...`) and the expected output. Commands:

    group a b c             start new members with a as their primary
    wait 0.3                let time pass: all replicas work, and all messages are delivered
    write a x               write x at replica a
    read a                  show whether replica a may answer reads
    work a                  do everything that `ready` of replica a returns
    deliver a b             deliver the messages from a to b
    lose a b                drop the messages from a to b
    cut a / mend            disconnect a / connect all replicas again
    crash a / start a       stop a / start it with the data on its disk
    wipe a                  stop a and delete its data
    configure a 2 b: b c    tell a that epoch 2 has primary b and members b and c
    log a                   show the log of a

After each command, the replicas whose role, epoch, or committed or last version has changed are shown.
"""

from __future__ import annotations

from itertools import permutations

from attrs import define, field

from penncloud.store.replication.leases import Servers
from penncloud.store.replication.messages import Configuration, Message, Ready
from penncloud.store.replication.primary import NotAccepted
from penncloud.store.replication.replica import Replica
from penncloud.store.replication.state import Durable
from tests.store.replication.application import Operation, noop, primary_of
from tests.store.replication.simulation import Disk

STEP_S = 0.05


@define(eq=False)
class _Server:
    id: str
    disk: Disk = field(factory=Disk)
    replica: Replica | None = None
    servers: Servers = field(factory=lambda: Servers(0))
    shown: str = ""
    committed: dict[int, str] = field(factory=dict)


class ScriptRunner:
    def __init__(self) -> None:
        self._servers: dict[str, _Server] = {}
        self._network: list[Message] = []
        self._cut: set[str] = set()
        self._now = 0.0
        self._lines: list[str] = []
        self._words: dict[int, str] = {}

    def run(self, script: str) -> str:
        """Execute the commands. Return the script with the actual output."""
        output: list[str] = []
        for line in script.splitlines():
            if line.startswith("> "):
                verb, *words = line[2:].split()
                self._lines = []
                getattr(self, f"_do_{verb}")(*words)
                self._show_changes()
                output.extend([line, *(f"  {text}" for text in self._lines)])
            elif line.startswith("#") or not line:
                output.append(line)
        return "\n".join(output) + "\n"

    # -- commands --------------------------------------------------------------------------------

    def _do_group(self, *names: str) -> None:
        for name in names:
            self._servers[name] = _Server(name)
            self._servers[name].disk.uninitialized = False
            self._do_start(name)
        for name in names:
            self._do_configure(name, "1", f"{names[0]}:", *names)
        self._do_wait("1.0")

    def _do_start(self, name: str) -> None:
        server = self._servers.setdefault(name, _Server(name))
        disk = server.disk
        disk.incarnation += 1
        place = disk.sealed, disk.checkpoint, tuple(disk.entries), disk.staged
        durable = Durable(disk.incarnation, disk.uninitialized, *place)
        server.servers = Servers(disk.incarnation)
        server.replica = Replica(name, 1, durable, noop, self._now, servers=server.servers)

    def _do_crash(self, name: str) -> None:
        self._servers[name].replica = None
        self._network = [m for m in self._network if name not in (m.sender, m.to)]

    def _do_wipe(self, name: str) -> None:
        self._do_crash(name)
        self._servers[name].disk = Disk(incarnation=self._servers[name].disk.incarnation)

    def _do_configure(self, name: str, epoch: str, primary: str, *members: str) -> None:
        primary_id = primary.rstrip(":")
        incarnation = self._servers[primary_id].disk.incarnation
        config = Configuration(1, int(epoch), primary_id, tuple(members), incarnation)
        self._replica(name).configure(config, self._now)

    def _do_wait(self, seconds: str) -> None:
        for step in range(round(float(seconds) / STEP_S)):
            self._now += STEP_S
            if step % 2:
                self._exchange_heartbeats()
            for server in self._servers.values():
                if server.replica is not None:
                    server.replica.tick(self._now)
            self._settle()

    def _exchange_heartbeats(self) -> None:
        for sender, to in permutations(self._servers.values(), 2):
            if sender.replica is None:
                continue
            heartbeat = sender.servers.next_heartbeat(to.id, self._now)
            if to.replica is not None and not {sender.id, to.id} & self._cut:
                to.servers.receive(sender.id, heartbeat, self._now)
                for _, sealed in heartbeat.revoked:
                    to.replica.on_lease_revoked(sender.id, sealed, self._now)

    def _do_write(self, name: str, word: str) -> None:
        replica = self._replica(name)
        try:
            primary = primary_of(replica, self._now)
            version, epoch = primary.next_position()
            number = len(self._words) + 1
            primary.propose(Operation(version, epoch, number, 0, number, (version, 0)))
            self._words[number] = word
        except NotAccepted as refused:
            self._lines.append(f"refused: {refused}")

    def _do_read(self, name: str) -> None:
        replica = self._replica(name)
        may = replica.may_read(self._now)
        self._lines.append(f"{name} may read" if may else f"{name} may not read")

    def _do_work(self, name: str) -> None:
        replica = self._replica(name)
        while (ready := replica.ready()) is not None:
            self._handle(name, ready)
            replica.advance(ready)

    def _do_deliver(self, sender: str, to: str) -> None:
        for message in self._take(sender, to):
            replica = self._servers[to].replica
            if replica is not None:
                replica.step(message, self._now)
                self._do_work(to)

    def _do_lose(self, sender: str, to: str) -> None:
        self._take(sender, to)

    def _do_cut(self, name: str) -> None:
        self._cut.add(name)

    def _do_mend(self) -> None:
        self._cut.clear()
        for one in self._servers.values():
            for two in self._servers.values():
                if one.replica is not None and one is not two:
                    one.replica.reconnected(two.id, self._now)

    def _do_log(self, name: str) -> None:
        disk = self._servers[name].disk
        text = ", ".join(self._describe(entry) for entry in disk.entries) or "nothing"
        quarantine = ", ".join(self._describe(entry) for entry in disk.quarantine)
        self._lines.append(
            f"{name}: {text}" + (f"; in quarantine {quarantine}" if quarantine else "")
        )

    # -- servers ---------------------------------------------------------------------------------

    def _handle(self, name: str, ready: Ready) -> None:
        server, replica = self._servers[name], self._replica(name)
        if ready.stepped_down:
            self._lines.append(f"{name} steps down: waiting clients get UNKNOWN")
        proposal = ready.proposal
        if proposal is not None:
            members = " ".join(proposal.members)
            self._lines.append(f"{name} proposes epoch {proposal.epoch} with {members}")
        server.disk.persist(ready)
        if ready.committed > server.disk.checkpoint.version and replica.role_name == "primary":
            for entry in server.disk.entries:
                known = entry.version in server.committed or entry.version > ready.committed
                if entry.request and not known:
                    server.committed[entry.version] = self._words[entry.request]
                    self._lines.append(f"{name} commits {self._words[entry.request]}")
        self._network.extend((*ready.prompt, *ready.messages))

    def _settle(self) -> None:
        for _ in range(100):
            for server in self._servers.values():
                if server.replica is not None:
                    self._do_work(server.id)
            pairs = sorted({(m.sender, m.to) for m in self._network})
            if not pairs:
                return
            for sender, to in pairs:
                if {sender, to} & self._cut or to not in self._servers:
                    self._take(sender, to)
                else:
                    self._do_deliver(sender, to)
        raise AssertionError("the replicas do not become idle")

    def _describe(self, entry: Operation) -> str:
        return f"{entry.version}/{entry.entry_epoch} {self._words.get(entry.request, 'no-op')}"

    def _replica(self, name: str) -> Replica:
        replica = self._servers[name].replica
        assert replica is not None, f"{name} is down"
        return replica

    def _take(self, sender: str, to: str) -> list[Message]:
        found = [m for m in self._network if (m.sender, m.to) == (sender, to)]
        self._network = [m for m in self._network if (m.sender, m.to) != (sender, to)]
        return found

    def _show_changes(self) -> None:
        for server in self._servers.values():
            replica = server.replica
            if replica is None:
                state = "down"
            else:
                state = f"{replica.role_name}, sealed {replica.state.sealed}"
                state += f", committed {replica.log.committed} of {replica.log.last_version}"
                if replica.state.alarm:
                    state += f", ALARM {replica.state.alarm}"
            if state != server.shown:
                self._lines.append(f"{server.id}: {state}")
                server.shown = state
