"""Faults that a simulation injects: kills, power cuts, partitions, disk errors and so on.

A fault is a value with a start time, a duration and a victim.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from typing import Final, Protocol

from attrs import frozen

from penncloud.store.coordinator.commands import TabletRecord
from penncloud.store.coordinator.node import CoordinatorNode
from penncloud.store.raft.node import RaftNode
from penncloud.store.replication.primary import Primary
from tests.harness.simulation.cluster import Cluster, Settings, mail_servers
from tests.harness.simulation.host import Host
from tests.harness.simulation.raft_invariants import raft_of
from tests.harness.simulation.replication_invariants import replicas_on

# An operator checks a corrupted server at this interval and replaces its disk after this many
# failed starts.
CHECK_INTERVAL_S: Final = 1.0
MAX_FAILED_STARTS: Final = 2


class Fault(Protocol):
    """`begin` runs at `at_s`, `end` after `duration_s`."""

    @property
    def at_s(self) -> float: ...

    @property
    def duration_s(self) -> float: ...

    def begin(self, cluster: Cluster) -> None: ...

    def end(self, cluster: Cluster) -> None: ...


@frozen
class Kill:
    """Kills a process (SIGKILL), or with `power` switches off its host."""

    at_s: float
    duration_s: float
    host: str
    power: bool

    def begin(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].kill(self.power)

    def end(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].start()


@frozen
class KillAll:
    """Switches off several hosts at once, as a power failure of a rack does."""

    at_s: float
    duration_s: float
    hosts: tuple[str, ...]

    def begin(self, cluster: Cluster) -> None:
        for name in self.hosts:
            cluster.world.hosts[name].kill(power=True)

    def end(self, cluster: Cluster) -> None:
        for name in self.hosts:
            cluster.world.hosts[name].start()


@frozen
class PowerCutAfter:
    """Cuts the power during a disk operation: the last of `operations` from now."""

    at_s: float
    duration_s: float
    host: str
    operations: int

    def begin(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].disk.operations_until_power_cut = self.operations

    def end(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].disk.operations_until_power_cut = None


@frozen
class Restart:
    """Stops a process cleanly and starts it again."""

    at_s: float
    duration_s: float
    host: str

    def begin(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].restart()

    def end(self, cluster: Cluster) -> None:
        """Do nothing: the host restarts the process."""


@frozen
class Pause:
    """Pauses a process (SIGSTOP, SIGCONT)."""

    at_s: float
    duration_s: float
    host: str

    def begin(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].pause()

    def end(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].resume()


@frozen
class Cut:
    """Cuts the links from `sources` to `targets`, with `both_ways` also in the other direction."""

    at_s: float
    duration_s: float
    sources: tuple[str, ...]
    targets: tuple[str, ...]
    both_ways: bool

    def _links(self) -> set[tuple[str, str]]:
        there = {(a, b) for a in self.sources for b in self.targets}
        return there | {(b, a) for a, b in there} if self.both_ways else there

    def begin(self, cluster: Cluster) -> None:
        cluster.world.network.cut_links |= self._links()

    def end(self, cluster: Cluster) -> None:
        cluster.world.network.cut_links -= self._links()


@frozen
class SlowLink:
    """Adds `by_s` seconds of latency from `source` to `target`."""

    at_s: float
    duration_s: float
    source: str
    target: str
    by_s: float

    def begin(self, cluster: Cluster) -> None:
        cluster.world.network.extra_latency_s[self.source, self.target] = self.by_s

    def end(self, cluster: Cluster) -> None:
        cluster.world.network.extra_latency_s.pop((self.source, self.target), None)


@frozen
class NarrowLink:
    """Limits the bandwidth from `source` to `target`."""

    at_s: float
    duration_s: float
    source: str
    target: str
    bytes_per_s: float

    def begin(self, cluster: Cluster) -> None:
        cluster.world.network.bandwidth_limits[self.source, self.target] = self.bytes_per_s

    def end(self, cluster: Cluster) -> None:
        cluster.world.network.end_bandwidth_limit((self.source, self.target))


@frozen
class PacketLoss:
    """Makes a share of all segments be retransmitted."""

    at_s: float
    duration_s: float
    rate: float

    def begin(self, cluster: Cluster) -> None:
        cluster.world.network.quality.loss_rate = self.rate

    def end(self, cluster: Cluster) -> None:
        cluster.world.network.quality.loss_rate = 0.0


@frozen
class Resets:
    """Resets a random connection of a host every `every_s` seconds."""

    at_s: float
    duration_s: float
    host: str
    every_s: float

    def begin(self, cluster: Cluster) -> None:
        self._break_one(cluster, cluster.world.timeline.now_s + self.duration_s)

    def _break_one(self, cluster: Cluster, until_s: float) -> None:
        if cluster.is_healed:
            return
        process = cluster.world.hosts[self.host].process
        if process is not None and process.sockets:
            cluster.world.network.rng.choice(list(process.sockets)).reset()
        if cluster.world.timeline.now_s + self.every_s < until_s:
            cluster.world.timeline.after(self.every_s, self._break_one, cluster, until_s)

    def end(self, cluster: Cluster) -> None:
        """Do nothing: `begin` has scheduled the end."""


@frozen
class SlowDisk:
    """Makes syncs take `factor` times as long."""

    at_s: float
    duration_s: float
    host: str
    factor: float

    def begin(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].disk.slowdown = self.factor

    def end(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].disk.slowdown = 1.0


@frozen
class FailSync:
    """Makes the next sync fail, after which the process must exit."""

    at_s: float
    duration_s: float
    host: str

    def begin(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].disk.fail_next_sync = True

    def end(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].disk.fail_next_sync = False


@frozen
class FullDisk:
    """Leaves no free space on a disk."""

    at_s: float
    duration_s: float
    host: str

    def begin(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].set_disk_full(True)

    def end(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].set_disk_full(False)


@frozen
class ClockJump:
    """Sets the wall clock of a host wrong, and right again at the end."""

    at_s: float
    duration_s: float
    host: str
    by_s: float

    def begin(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].wall_skew_s += self.by_s

    def end(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].wall_skew_s -= self.by_s


@frozen
class CorruptCoordinator:
    """Flips one bit on a coordinator's disk, at `position` (0 to 1) of all bytes.

    The host is off meanwhile, so that the bit is read from disk. Nothing happens before the cluster is
    initialized, because that needs every coordinator.
    """

    at_s: float
    duration_s: float
    host: str
    position: float

    def begin(self, cluster: Cluster) -> None:
        host = cluster.world.hosts[self.host]
        rafts = [raft_of(coordinator) for coordinator in cluster.coordinators]
        if not any(raft is not None and raft.log.commit for raft in rafts):
            return
        _corrupt_disk(cluster, host, self.position)

    def end(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].start()


def _corrupt_disk(cluster: Cluster, host: Host, position: float) -> None:
    """Switch a host off and flip one bit on its disk."""
    host.kill(power=True)
    path = host.disk.flip_random_bit(position)
    cluster.world.trace.record(host.name, f"has a wrong bit in {path or 'nothing'}")


@frozen
class CorruptStorage:
    """Flips one bit on a storage server's disk, if the other servers have all its data.

    If the program then refuses to start, an operator replaces the disk by an empty one, as soon as the other
    servers have all data.
    """

    at_s: float
    duration_s: float
    host: str
    position: float

    def begin(self, cluster: Cluster) -> None:
        host = cluster.world.hosts[self.host]
        if not can_lose_disk(cluster, host):
            return
        _corrupt_disk(cluster, host, self.position)
        host.is_corrupted = True

    def end(self, cluster: Cluster) -> None:
        host = cluster.world.hosts[self.host]
        host.start()
        self._replace_if_needed(cluster, host)

    def _replace_if_needed(self, cluster: Cluster, host: Host) -> None:
        if host.failed_starts >= MAX_FAILED_STARTS and can_lose_disk(cluster, host):
            host.kill(power=True)
            host.wipe()
            host.start()
        elif host.failed_starts or not host.is_serving:
            cluster.world.timeline.after(CHECK_INTERVAL_S, self._replace_if_needed, cluster, host)


@frozen
class Wipe:
    """Replaces the disk of a storage server by an empty one, if the other servers have all its data.

    The clock of the replaced machine is `back_s` seconds behind.
    """

    at_s: float
    duration_s: float
    host: str
    back_s: float = 0.0

    def begin(self, cluster: Cluster) -> None:
        host = cluster.world.hosts[self.host]
        if not can_lose_disk(cluster, host):
            return
        host.kill(power=True)
        host.wipe()
        host.wall_skew_s -= self.back_s

    def end(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].start()


@frozen
class RollingKill:
    """Kills hosts one after the other. Each restarts when the next one is killed."""

    at_s: float
    duration_s: float
    hosts: tuple[str, ...]
    power: bool

    def begin(self, cluster: Cluster) -> None:
        each_s = self.duration_s / len(self.hosts)
        for number, name in enumerate(self.hosts):
            cluster.world.timeline.after(number * each_s, self._next, cluster, name, each_s)

    def _next(self, cluster: Cluster, name: str, each_s: float) -> None:
        if not cluster.is_healed:
            cluster.world.hosts[name].kill(self.power, back_in_s=each_s)

    def end(self, cluster: Cluster) -> None:
        """Do nothing: the hosts restart by themselves."""


@frozen
class PowerCutWhileSlow:
    """Slows a disk down and then cuts the power, so that many writes are in flight.

    With `others`, clients that wait for the writes lose power too. Nobody then repeats the lost writes.
    """

    at_s: float
    duration_s: float
    host: str
    factor: float
    others: tuple[str, ...]

    def begin(self, cluster: Cluster) -> None:
        cluster.world.hosts[self.host].disk.slowdown = self.factor

    def end(self, cluster: Cluster) -> None:
        host = cluster.world.hosts[self.host]
        host.disk.slowdown = 1.0
        host.kill(power=True, back_in_s=0.1)
        for name in self.others:
            cluster.world.hosts[name].kill(power=True, back_in_s=0.1)


@frozen
class IsolatePrimary:
    """Cuts a tablet's primary off from all servers, while some clients still reach it.

    After `clients_cut_after_s` every other client loses its connections to it. These clients write to the new
    primary while the rest still read from the old one. With `restart_others` the other storage servers are
    killed first and restart at once, so that they have forgotten their promises.
    """

    at_s: float
    duration_s: float
    tablet: int
    clients_cut_after_s: float
    restart_others: bool

    def begin(self, cluster: Cluster) -> None:
        record = cluster.tablets().get(self.tablet)
        network = cluster.world.network
        if record is None or record.primary not in cluster.world.hosts or network.cut_links:
            return  # Two isolated primaries would leave no majority.
        primary = record.primary
        network.cut_links |= _links(
            (primary,), [h.name for h in cluster.servers if h.name != primary]
        )
        if self.restart_others:
            for host in cluster.storages:
                if host.name != primary:
                    host.kill(power=False, back_in_s=0.01)
        cluster.world.timeline.after(self.clients_cut_after_s, self._cut_clients, cluster, primary)

    def _cut_clients(self, cluster: Cluster, primary: str) -> None:
        process = cluster.world.hosts[primary].process
        leavers = [host.name for host in cluster.clients[::2]]
        if cluster.is_healed or process is None:
            return
        cluster.world.network.cut_links |= _links((primary,), leavers)
        for name in leavers:
            client = cluster.world.hosts[name].process
            for socket in list(client.sockets) if client is not None else ():
                socket.reset()

    def end(self, cluster: Cluster) -> None:
        all_hosts = [host.name for host in cluster.hosts]
        for host in cluster.storages:
            cluster.world.network.cut_links -= _links((host.name,), all_hosts)


def _links(some: Sequence[str], others: Sequence[str]) -> set[tuple[str, str]]:
    """Return all links between two groups of hosts, in both directions."""
    there = {(a, b) for a in some for b in others}
    return there | {(b, a) for a, b in there}


def can_lose_disk(cluster: Cluster, host: Host) -> bool:
    """Return whether every tablet of a server has another running member with all data.

    No membership change may be in progress: all coordinators run (a stopped one may know a later
    configuration), the leader has applied its whole log with an entry of its own term, and the primaries
    serve and have proposed no change.
    """
    nodes = [coordinator.node for coordinator in cluster.coordinators]
    if not all(isinstance(node, CoordinatorNode) for node in nodes):
        return False
    leaders = [c for c in cluster.coordinators if _has_applied_all(raft_of(c))]
    if not leaders:
        return False
    leader = max(leaders, key=_term_of)
    assert isinstance(leader.node, CoordinatorNode)
    if _term_of(leader) < max(_term_of(coordinator) for coordinator in cluster.coordinators):
        return False
    tablets = leader.node.raft.state.tablets
    return all(
        not _is_joining(cluster, host.name, tablet)
        and (
            host.name not in record.members
            or (
                _is_settled(cluster, record)
                and any(
                    name != host.name and _has_data(cluster, name, tablet)
                    for name in record.members
                )
            )
        )
        for tablet, record in tablets.items()
    )


def _has_applied_all(raft: RaftNode | None) -> bool:
    if raft is None or raft.role != "leader":
        return False
    log = raft.log
    return log.applied == log.last_index and log.last_term == raft.term


def _term_of(coordinator: Host) -> int:
    raft = raft_of(coordinator)
    return raft.term if raft is not None else 0


def _is_settled(cluster: Cluster, record: TabletRecord) -> bool:
    """Return whether the primary serves in the given configuration and has proposed no other."""
    primary = cluster.world.hosts.get(record.primary)
    member = replicas_on(primary).get(record.id) if primary is not None else None
    part = member.replica.role if member is not None else None
    return (
        isinstance(part, Primary)
        and part.is_serving
        and part.config.epoch == record.epoch
        and part.membership.pending is None
    )


def _is_joining(cluster: Cluster, name: str, tablet: int) -> bool:
    """Return whether a primary already requires the ACKs of this learner."""
    for host in cluster.storages:
        member = replicas_on(host).get(tablet)
        part = member.replica.role if member is not None else None
        if isinstance(part, Primary) and part.membership.joining == name:
            return True
    return False


def _has_data(cluster: Cluster, name: str, tablet: int) -> bool:
    member = replicas_on(cluster.world.hosts[name]).get(tablet)
    return member is not None and not member.uninitialized


@frozen
class Victims:
    """Names of the hosts of a run, from which nemeses choose."""

    coordinators: tuple[str, ...]
    storages: tuple[str, ...]
    frontends: tuple[str, ...]  # and mail servers
    clients: tuple[str, ...]

    @classmethod
    def of(cls, settings: Settings) -> Victims:
        def names(role: str, count: int) -> tuple[str, ...]:
            return tuple(f"{role}-{n + 1}" for n in range(count))

        return cls(
            names("coordinator", settings.coordinators),
            names("storage", settings.storages),
            names("http", settings.frontends) + mail_servers(settings),
            names("client", settings.clients),
        )

    def any_server(self, rng: random.Random) -> str:
        """Return a storage server, coordinator or frontend, with decreasing probability."""
        roles = [self.storages, self.coordinators, self.frontends]
        return rng.choice(rng.choices(roles, (6, 3, 1))[0])

    def any_with_disk(self, rng: random.Random) -> str:
        """Return a storage server or coordinator."""
        return rng.choice(rng.choices([self.storages, self.coordinators], (2, 1))[0])

    @property
    def all_hosts(self) -> tuple[str, ...]:
        return self.coordinators + self.storages + self.frontends + self.clients
