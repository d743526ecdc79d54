"""Invariants of replication, checked after every event of every storage server.

The checker sees the state of all servers at once.
It verifies the invariants of docs/developing/replication.md:

    I1  The primary commits an entry first, when all members have it on disk, by its own configuration and
        by that of the coordinators. The members still have it after a crash.
    I2  A primary is a member of its configuration.
    I3  A configuration has one primary.
    I4  All replicas commit the same entry at the same version.

When the primary commits an entry, no other server may answer reads (`lease`).

A split is carried out only after its entry was committed, and both halves start with all entries up to it.
At the end of a run all members of a tablet have identical contents.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, cast

import google_crc32c
from attrs import define, field, frozen

from penncloud.store.coordinator.commands import TabletRecord
from penncloud.store.coordinator.node import CoordinatorNode
from penncloud.store.lsm import entry as lsm
from penncloud.store.lsm.errors import TabletDamaged
from penncloud.store.lsm.values import REFERENCE
from penncloud.store.replication.primary import Primary
from penncloud.store.server.dedup import EXPIRED
from penncloud.store.server.node import StorageNode
from penncloud.store.server.replica_driver import ReplicaDriver
from penncloud.store.server.split import Split, split_of
from penncloud.store.server.tablet import decode_meta
from tests.harness.simulation.host import Host
from tests.harness.simulation.process import Process

# Number of a tablet's last entries that a restarted server must still have.
_CHECKED_AFTER_CRASH: Final = 200
_MAX_VIOLATIONS: Final = 10


def replicas_on(host: Host) -> dict[int, ReplicaDriver]:
    """Return the replicas that run on a host, by tablet."""
    return host.node.replicas.drivers if isinstance(host.node, StorageNode) else {}


@frozen
class _Committed:
    """An entry, and the members that had it on disk when it was committed."""

    entry: Any
    members: tuple[str, ...]


@define
class _LastSeen:
    """State of one replica after the previous event."""

    replica: Any
    committed: int
    role: Any = None
    config: Any = None
    role_name: str = ""
    epoch: int = 0
    installing: bool = False


@define(eq=False)
class ReplicationInvariants:
    """`hosts` are the storage servers. `current` returns the tablets known to the coordinators."""

    hosts: Sequence[Host]
    replication_factor: int
    current: Callable[[], Mapping[int, TabletRecord]]
    violations: list[str] = field(factory=list)
    takeovers: int = 0
    rejoins: int = 0
    checkpoints_fetched: int = 0
    splits: int = 0
    _by_name: dict[str, Host] = field(factory=dict)
    _history: dict[int, list[_Committed]] = field(factory=dict)
    _primaries: dict[tuple[int, int], str] = field(factory=dict)
    _last_primary: dict[int, str] = field(factory=dict)
    _last_seen: dict[str, dict[int, _LastSeen]] = field(factory=dict)
    # Logs of replicas whose disk was wiped.
    _wiped_logs: dict[tuple[str, int], Any] = field(factory=dict)
    # (host, tablet) -> version up to which the disk may have lost committed entries.
    _may_lack: dict[tuple[str, int], int] = field(factory=dict)
    # Half of a committed split -> the original tablet and the split.
    _halves: dict[int, tuple[int, Split]] = field(factory=dict)
    # Host with a corrupt disk -> its engine, and completed scrubs when it was last found damaged.
    _scrubs: dict[str, tuple[object, int]] = field(factory=dict)
    # Latest configuration of each tablet that any coordinator has applied.
    _configurations: dict[int, TabletRecord] = field(factory=dict)

    def __attrs_post_init__(self) -> None:
        self._by_name = {host.name: host for host in self.hosts}
        self._last_seen = {host.name: {} for host in self.hosts}

    def observe(self, process: Process) -> None:
        """Check the invariants after an event of `process`."""
        host = process.host
        if isinstance(host.node, CoordinatorNode):
            self._check_configurations(host.node)
        last_seen = self._last_seen.get(host.name)
        if last_seen is None or process.dead:
            return
        for tablet, member in replicas_on(host).items():
            replica = member.replica
            state, seen = replica.state, last_seen.get(tablet)
            # Most events change no replica, and this runs after each of them.
            if (
                seen is None
                or seen.committed != state.log.committed
                or seen.role is not replica.role
                or seen.config is not state.config
                or seen.installing != state.is_installing
                or seen.replica is not replica
            ):
                self._check_replica(host.name, tablet, member, seen)

    def _check_replica(
        self, name: str, tablet: int, member: ReplicaDriver, seen: _LastSeen | None
    ) -> None:
        replica = member.replica
        if seen is None or seen.replica is not replica:
            if seen is not None and member.uninitialized and not seen.replica.state.uninitialized:
                self._wiped_logs[name, tablet] = seen.replica.log
            seen = self._last_seen[name][tablet] = _LastSeen(replica, replica.log.committed)
            self._check_start(name, tablet, member)
        config = seen.config = replica.config
        old_role, seen.role = seen.role, replica.role
        epoch = config.epoch if config is not None else 0
        role_name, old_role_name = replica.role_name, seen.role_name
        if (role_name, epoch) != (old_role_name, seen.epoch):
            self._check_role(name, tablet, member, old_role_name)
            seen.role_name, seen.epoch = role_name, epoch
        if replica.state.is_installing != seen.installing:
            seen.installing = replica.state.is_installing
            self.checkpoints_fetched += not seen.installing
            if seen.installing:
                # The checkpoint replaces the learner's log: after a crash it may have neither.
                self._may_lack[name, tablet] = len(self._entries(tablet))
        if replica.log.committed != seen.committed:
            # The event that committed the entries may also have ended the replica's time as primary.
            primary = replica.role if isinstance(replica.role, Primary) else old_role
            self._check_commits(name, tablet, member, seen.committed, primary)
            seen.committed = replica.log.committed

    # -- checks of single events -----------------------------------------------------------------

    def _entries(self, tablet: int) -> list[_Committed]:
        """Return all committed entries of a tablet, including those from before a split."""
        if tablet not in self._history:
            inherited: list[_Committed] = []
            if tablet in self._halves:
                parent, split = self._halves[tablet]
                inherited = self._entries(parent)[: split.version]
                # The entry of the split stands for the versions that it skips.
                inherited += inherited[-1:] * (split.raised_version - split.version)
                self.splits += tablet == split.left
            self._history[tablet] = inherited
        return self._history[tablet]

    def _check_start(self, name: str, tablet: int, member: ReplicaDriver) -> None:
        """Check that a new replica has the committed entries that its disk must have."""
        base = member.replica.log.base_version
        is_unknown = tablet not in self._history and tablet not in self._halves
        if is_unknown and base and not member.uninitialized:
            self._report(f"{name} has tablet {tablet} of a split that is not committed")
        entries = self._entries(tablet)
        if tablet in self._halves:
            parent, split = self._halves[tablet]
            self._may_lack.setdefault((name, tablet), self._may_lack.get((name, parent), 0))
            if not member.uninitialized and base < max(split.version, split.raised_version):
                self._report(f"{name} starts tablet {tablet} at {base}, before {split}")
        if member.uninitialized or self._by_name[name].is_corrupted:
            # An uninitialized replica is not a member. On a corrupt disk the end of the log may look
            # like an unsynced write; the primary then sends the missing entries again.
            self._may_lack[name, tablet] = len(entries)
            return
        first = max(self._may_lack.get((name, tablet), 0), len(entries) - _CHECKED_AFTER_CRASH)
        for committed in entries[first:]:
            if name in committed.members and not _has(member, committed.entry):
                self._report(f"I1: {name} lost {_format(committed.entry)} of tablet {tablet}")
                return

    def _check_configurations(self, node: CoordinatorNode) -> None:
        """Check that the members of newly applied configurations have all committed entries."""
        for tablet, record in node.raft.state.tablets.items():
            known = self._configurations.get(tablet)
            if known is not None and record.epoch <= known.epoch:
                continue
            self._configurations[tablet] = record
            entries = self._entries(tablet)
            for name in record.members if entries else ():
                # A member with a corrupt disk may still wait for its last entries.
                if not self._by_name[name].is_corrupted:
                    self._check_member_has(name, tablet, entries[-1].entry)

    def _check_member_has(self, name: str, tablet: int, entry: Any) -> None:
        host = self._by_name.get(name)
        member = replicas_on(host).get(tablet) if host is not None else None
        if member is None or member.uninitialized:
            return
        if not _has_durably(member, entry):
            self._report(f"I1: {_format(entry)} of tablet {tablet} is not on the disk of {name}")

    def _check_role(self, name: str, tablet: int, member: ReplicaDriver, old_role: str) -> None:
        config, role, part = member.replica.config, member.replica.role_name, member.replica.role
        if old_role == "learner" and role in ("secondary", "primary"):
            self.rejoins += 1
        if not isinstance(part, Primary) or config is None:
            return
        if name not in config.members:
            self._report(f"I2: primary {name} is not a member of {config}")
        known = self._primaries.setdefault((tablet, part.config.epoch), name)
        if known != name:
            self._report(f"I3: {known} and {name} are primary of tablet {tablet}, {config}")
        if self._last_primary.setdefault(tablet, name) != name:
            self._last_primary[tablet] = name
            self.takeovers += 1

    def _check_commits(
        self, name: str, tablet: int, member: ReplicaDriver, old_committed: int, role: object
    ) -> None:
        """Check the entries that a replica has committed in this role."""
        replica = member.replica
        entries = self._entries(tablet)
        log = replica.log
        first = max(old_committed, log.base_version) + 1
        for entry in log.between(first - 1, replica.log.committed):
            if entry.version <= len(entries):
                known = entries[entry.version - 1].entry
                if known is not entry and _content(known) != _content(entry):
                    self._report(f"I4: {name} commits {_format(entry)}, others {_format(known)}")
                continue
            if entry.version != len(entries) + 1:
                self._report(f"I4: {name} commits {_format(entry)} after {len(entries)}")
                return
            if not isinstance(role, Primary):
                self._report(f"I1: {name} commits {_format(entry)} before the primary")
            config = replica.config
            members = tuple(config.members) if config is not None else ()
            entries.append(_Committed(entry, members))
            split = split_of(cast(lsm.Entry, entry))
            if split is not None:
                self._halves[split.left] = self._halves[split.right] = (tablet, split)
            for other in members:
                self._check_durable(other, tablet, entry, role)
            self._check_leases(name, tablet, entry)
            decided = self._configurations.get(tablet)
            for other in decided.members if decided is not None else ():
                self._check_member_has(other, tablet, entry)

    def _check_leases(self, primary: str, tablet: int, entry: Any) -> None:
        """Check that no other server answers reads without a newly committed entry."""
        for host in self.hosts:
            member = replicas_on(host).get(tablet)
            if host.name == primary or host.process is None or member is None:
                continue
            replica, state = member.replica, member.replica.state
            known_now = state.now
            if replica.may_read(host.process.seconds()):
                self._report(f"lease: {host.name} may read without {_format(entry)} of {tablet}")
            state.now = known_now

    def _check_durable(self, name: str, tablet: int, entry: Any, primary: object) -> None:
        """Check that a running member has a newly committed entry on disk.

        A member whose disk was wiped must have had it, unless the primary already knows of the loss.
        """
        host = self._by_name.get(name)
        member = replicas_on(host).get(tablet) if host is not None else None
        if member is None:
            return
        if member.uninitialized and isinstance(primary, Primary):
            wiped = self._wiped_logs.get((name, tablet))
            peer = primary.peers.get(name)
            is_known = peer is not None and peer.state == "refused"
            if wiped is not None and not is_known and wiped.stable >= entry.version:
                return
        if member.uninitialized or not _has_durably(member, entry):
            self._report(f"I1: {_format(entry)} of tablet {tablet} is not on the disk of {name}")

    # -- checks at the end of a run --------------------------------------------------------------

    def has_converged(self) -> bool:
        """Return whether every tablet has a serving primary and identical members.

        Corrupt disks must have been scrubbed first, because damaged tablets are fetched again.
        """
        groups = self._groups()
        is_scrubbed = all(self._is_scrubbed(host) for host in self.hosts if host.is_corrupted)
        return is_scrubbed and bool(groups) and all(map(self._is_consistent, groups.values()))

    def _is_scrubbed(self, host: Host) -> bool:
        """Return whether a complete scrub found no damage since the first call."""
        if not isinstance(host.node, StorageNode):
            return False
        engine = host.node.engine
        is_damaged = any(engine.damage(t) for t in replicas_on(host) if engine.has(t))
        is_damaged |= bool(engine.damaged_values.found)
        known = self._scrubs.get(host.name)
        if is_damaged or known is None or known[0] is not engine:
            self._scrubs[host.name] = engine, engine.scrubs
            return False
        return engine.scrubs >= known[1] + 2

    def describe_differences(self) -> str:
        """Return the replicas of all tablets that have not converged."""
        return "; ".join(
            f"tablet {tablet}: " + ", ".join(_describe(*each) for each in group)
            for tablet, group in self._groups().items()
            if not self._is_consistent(group)
        )

    def check(self) -> list[str]:
        """Compare the contents of all members, and return all violations of the run."""
        for tablet, group in self._groups().items():
            if not self._is_consistent(group):
                continue
            # Each replica expires the replies that quote cells at its own time.
            is_purged = any(EXPIRED in member.tablet.encode() for _, member in group)
            contents = [self._content(name, tablet, member, is_purged) for name, member in group]
            if any(content != contents[0] for content in contents):
                names = ", ".join(sorted(name for name, _ in group))
                nodes: list[Any] = [self._by_name[name].node for name, _ in group]
                damage = "".join(
                    f"; {why}" for node in nodes if (why := node.engine.damage(tablet))
                )
                self._report(
                    f"agreement: the contents of tablet {tablet} differ on {names}{damage}"
                )
        return self.violations

    def _content(self, name: str, tablet: int, member: ReplicaDriver, is_purged: bool) -> Any:
        """Return cells and request ids, or None if they are damaged."""
        node = self._by_name[name].node
        assert isinstance(node, StorageNode)
        encoded = member.tablet.encode()
        if is_purged:
            meta = decode_meta(encoded, tablet)
            meta.request_ids.expire(meta.request_ids.find_quoting())
            encoded = meta.encode()
        try:
            return encoded, list(node.engine.scan_tablet(tablet))
        except TabletDamaged:
            return None

    def _groups(self) -> dict[int, list[tuple[str, ReplicaDriver]]]:
        """Return the running members of each tablet by the latest configuration on any server."""
        latest: dict[int, Any] = {}
        for host in self.hosts:
            for tablet, member in replicas_on(host).items():
                config = member.replica.config
                if config is not None and config.epoch > getattr(latest.get(tablet), "epoch", 0):
                    latest[tablet] = config
        groups: dict[int, list[tuple[str, ReplicaDriver]]] = {}
        for tablet in sorted(self.current()):
            config = latest.get(tablet)
            groups[tablet] = []
            for name in config.members if config is not None else ():
                host_ = self._by_name.get(name)
                running = replicas_on(host_).get(tablet) if host_ is not None else None
                if running is not None:
                    groups[tablet].append((name, running))
        return groups

    def _is_consistent(self, group: list[tuple[str, ReplicaDriver]]) -> bool:
        if len(group) != self.replication_factor or any(
            member.uninitialized for _, member in group
        ):
            return False
        replicas = [member.replica for _, member in group]
        applied = {member.tablet.committed for _, member in group}
        config = max((r.config for r in replicas if r.config is not None), key=lambda c: c.epoch)
        ends = {replica.log.committed for replica in replicas}
        ends |= {replica.log.last_version for replica in replicas}
        return (
            len(config.members) == self.replication_factor
            and len(applied | ends) == 1
            and any(replica.role_name == "primary" for replica in replicas)
        )

    def _report(self, violation: str) -> None:
        if violation not in self.violations and len(self.violations) < _MAX_VIOLATIONS:
            self.violations.append(violation)


def _has(member: ReplicaDriver, entry: Any) -> bool:
    return bool(member.replica.log.matches(entry.version, entry.entry_epoch))


def _has_durably(member: ReplicaDriver, entry: Any) -> bool:
    return member.replica.log.stable >= entry.version and _has(member, entry)


def _content(entry: Any) -> tuple[Any, ...]:
    """Return what replicas must agree on. Some have references to large values, others the values."""
    changes: list[tuple[Any, ...]] = []
    for effect in entry.effects:
        change: tuple[Any, ...] = (effect.row, effect.col)
        if isinstance(effect, lsm.PutEffect):
            change += (len(effect.value), google_crc32c.value(effect.value))
        elif isinstance(effect, lsm.PutReference):
            change += REFERENCE.unpack(effect.reference)[2:]
        changes.append(change)
    return entry.version, entry.entry_epoch, entry.client, entry.seq, entry.result, changes


def _describe(name: str, member: ReplicaDriver) -> str:
    replica = member.replica
    blank = " blank" if member.uninitialized else ""
    versions = f"{replica.log.committed}/{replica.log.last_version}"
    return f"{name}{blank} {replica.role_name} {versions} {replica.config}"


def _format(entry: Any) -> str:
    return f"entry {entry.version} of epoch {entry.entry_epoch}"
