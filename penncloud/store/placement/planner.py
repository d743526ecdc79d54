"""Plans where the replicas and primaries of tablets should be. Pure and deterministic.

`plan` compares the current placement with the wanted one and returns a few steps, at most one for each
tablet. It keeps no state between calls, so a new leader can continue the plan of the previous one.

A tablet gets a new replica before an old one is removed. To move a replica, the plan first names a learner,
which copies the tablet and becomes a member; when there is one member too many, the plan names the most
loaded one as leaving. A primary that has to leave is replaced first.

A tablet with too few members gets a new one:

- immediately, if a live server still has a copy, even an old one: it copies only what is missing;
- immediately, if a member is being drained or all servers are live;
- immediately, on a server that has come since the last failure, if there are several machines;
- otherwise after `repair_after_s`, because it is cheaper to wait until the missing server returns.

The members of a tablet are on as many machines as possible. If there are at least as many machines as
copies, live or not, no machine gets a second copy: while one of three is dead, tablets have two members.

A server gets no replica that would fill its disk. An optional server (see `capacity`) that is nearly full
gives up replicas even if no other server can take them: for those tablets, it counts as being drained.

Load is balanced only when no tablet needs repair and no server is being drained. Each server is filled to
the same share of its room; if the disks are unknown, all count as equal. A replica moves only if the target
stays clearly emptier than the source, so that it does not move back. Then primaries move between members
until each server has about the same number. Tablets whose configuration has changed recently and servers
that have returned recently are left alone.

Each rule must lead to a state in which it plans nothing more. Steps are only requests: the primary changes
the members, because it knows which replicas are complete. So a wrong plan costs time, but no data.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from typing import Final

from attrs import define, evolve, field, frozen

from penncloud.store.placement.capacity import FileSystem, Space, file_systems

# Added to the size of each tablet, so that small tablets are distributed by number and large ones by size.
TABLET_OVERHEAD_BYTES: Final = 1024 * 1024
# New copies that a server receives at a time, and old copies that it updates.
MAX_COPYING: Final = 2
MAX_REJOINING: Final = 32
# Differences in load up to this share of the mean are accepted.
TOLERANCE: Final = 0.1
# From this share of its room on, a server accepts only the smaller difference.
TIGHT_FILL: Final = 0.7
TIGHT_TOLERANCE: Final = 0.02
# The share of its room up to which a server gets replicas, and above which an optional one gives some up.
MAX_FILL: Final = 0.91
SURPLUS_FILL: Final = 0.95
# A new member is not removed as unusable before it has had this time to report its copy.
REPORT_DELAY_S: Final = 2.0
MAX_STEPS: Final = 64
# Servers over which primaries can move in one plan (see `_balance_primaries`).
MAX_CHAIN: Final = 4
# A tablet pauses while its primary moves, so a plan balances only one of this many.
TABLETS_PER_MOVE: Final = 32


@frozen
class Server:
    """A storage server. `is_stable`: it has been live for a while.

    `since_s` is the time for which it has been live or dead.
    """

    id: str
    is_live: bool = True
    is_draining: bool = False
    is_stable: bool = True
    machine: str = ""
    since_s: float = 0.0


@frozen
class Replicas:
    """The placement and health of one tablet's replicas, as input for the planner.

    `usable` are the live members whose copy may become primary. `holders` are all live servers with a copy
    of any age. `short_for_s` is the time since the tablet has had too few members, or 0. `unchanged_for_s`
    is the time since its configuration changed.
    """

    id: int
    primary: str
    members: tuple[str, ...]
    learners: tuple[str, ...] = ()
    leaving: tuple[str, ...] = ()
    usable: frozenset[str] = frozenset()
    holders: frozenset[str] = frozenset()
    size_bytes: int = 0
    short_for_s: float = 0.0
    unchanged_for_s: float = 3600.0

    @property
    def weight(self) -> int:
        return self.size_bytes + TABLET_OVERHEAD_BYTES

    @property
    def is_healthy(self) -> bool:
        """Whether all members are usable and none is joining or leaving."""
        return not self.learners and not self.leaving and set(self.members) <= self.usable


@frozen
class Limits:
    copies: int = 3  # members of a tablet, if there are enough servers
    repair_after_s: float = 60.0
    moves_at_once: int = 4  # tablets that are moved at the same time to balance the load
    primary_interval_s: float = 30.0  # time for which a tablet keeps its primary after a change


@frozen
class SetReplicas:
    """Set the learners and the leaving members of a tablet."""

    tablet: int
    learners: tuple[str, ...]
    leaving: tuple[str, ...]


@frozen
class MovePrimary:
    tablet: int
    to: str


Step = SetReplicas | MovePrimary


def wanted_copies(servers: Iterable[Server], copies: int) -> int:
    """Return how many replicas each tablet should have now: `copies`, or fewer if servers are lacking."""
    staying = [server for server in servers if not server.is_draining]
    live = [server.machine for server in staying if server.is_live]
    has_enough_machines = len({server.machine for server in staying}) >= copies
    return min(copies, len(set(live) if has_enough_machines else live))


def plan(
    servers: Sequence[Server],
    tablets: Sequence[Replicas],
    limits: Limits,
    space: Space | None = None,
) -> list[Step]:
    """Return the next changes, at most MAX_STEPS, that repair and balance the tablets' replicas."""
    return _Planner.create(servers, tablets, limits, space).plan()


def is_balanced(
    servers: Sequence[Server],
    tablets: Sequence[Replicas],
    limits: Limits,
    space: Space | None = None,
) -> bool:
    """Whether every tablet has enough replicas, and none would be moved for load balancing.

    All live servers count as stable here.
    Primaries may still move.
    """
    stable = [evolve(server, is_stable=server.is_live) for server in servers]
    return _Planner.create(stable, tablets, limits, space).is_balanced()


@frozen
class _Goal:
    """The replicas that a tablet should have, if the servers in `excluded` must not hold it.

    `wanted` is the number of members that it can have now, and `spread` the number of their machines.
    `complete` is the number of members when all servers are live.
    """

    excluded: frozenset[str]
    wanted: int
    spread: int
    complete: int

    @classmethod
    def without(cls, excluded: frozenset[str], servers: Iterable[Server], copies: int) -> _Goal:
        staying = [one for one in servers if not one.is_draining and one.id not in excluded]
        wanted = wanted_copies(staying, copies)
        spread = min(wanted, len({server.machine for server in staying if server.is_live}))
        # A server without room cannot keep a replica until a dead server returns.
        complete = max(1, wanted) if excluded else min(copies, len(staying))
        return cls(excluded, wanted, spread, complete)


@define
class _Planner:
    """Computes one list of changes that repair and balance the tablets' replicas.

    `disks` is by server, and empty if the disks are unknown. `goals` is by tablet.
    `load`, `size_bytes`, `primaries`, `copying` and `rejoining` are by server and include the steps planned
    so far. `load` is the sum of the tablets' weights, and `size_bytes` that of their sizes.
    """

    servers: Mapping[str, Server]
    tablets: list[Replicas]
    limits: Limits
    disks: Mapping[str, FileSystem]
    mean_room_bytes: float
    optional: frozenset[str]
    goals: dict[int, _Goal] = field(factory=dict)
    load: dict[str, int] = field(factory=dict)
    size_bytes: Counter[str] = field(factory=Counter)
    primaries: dict[str, int] = field(factory=dict)
    copying: dict[str, int] = field(factory=dict)
    rejoining: dict[str, int] = field(factory=dict)

    @classmethod
    def create(
        cls,
        servers: Sequence[Server],
        tablets: Sequence[Replicas],
        limits: Limits,
        space: Space | None,
    ) -> _Planner:
        by_id = {server.id: server for server in sorted(servers, key=lambda server: server.id)}
        ordered = sorted(tablets, key=lambda tablet: tablet.id)
        systems = file_systems(space.disks if space else ())
        planner = cls(
            servers=by_id,
            tablets=ordered,
            limits=limits,
            disks={server: each for each in systems for server in each.servers},
            mean_room_bytes=sum(each.room_bytes for each in systems) / max(1, len(by_id)),
            optional=frozenset(space.optional if space else ()),
        )
        for counts in (planner.load, planner.primaries, planner.copying, planner.rejoining):
            counts.update(dict.fromkeys(by_id, 0))
        for tablet in ordered:
            planner._count(tablet)
        planner._set_goals()
        return planner

    def _count(self, tablet: Replicas) -> None:
        for server in (*tablet.members, *tablet.learners):
            if server in self.servers and server not in tablet.leaving:
                self._add(tablet, server)
        if tablet.primary in self.servers:
            self.primaries[tablet.primary] += 1
        for learner in tablet.learners:
            if learner in self.servers:
                has_copy = learner in tablet.holders
                (self.rejoining if has_copy else self.copying)[learner] += 1

    def _add(self, tablet: Replicas, server_id: str) -> None:
        self.load[server_id] += tablet.weight
        self.size_bytes[server_id] += tablet.size_bytes

    def _set_goals(self) -> None:
        """Set the goal of each tablet, without the servers that have no room for it."""
        surplus = self._surplus()
        known: dict[frozenset[str], _Goal] = {}
        for tablet in self.tablets:
            holding = {*tablet.members, *tablet.learners}.difference(tablet.leaving)
            full = {one for one in self.optional - holding if not self._fits(tablet, one)}
            excluded = frozenset(full | surplus.get(tablet.id, set()))
            if excluded not in known:
                known[excluded] = _Goal.without(excluded, self.servers.values(), self.limits.copies)
            self.goals[tablet.id] = known[excluded]

    def plan(self) -> list[Step]:
        if not self._has_servers():
            return []
        repairs = [step for tablet in self.tablets if (step := self._repair(tablet)) is not None]
        if repairs or not self._is_complete():
            return repairs[:MAX_STEPS]
        return self._balance_replicas() or self._balance_primaries()

    def is_balanced(self) -> bool:
        return (
            self._has_servers()
            and not any(tablet.learners or tablet.leaving for tablet in self.tablets)
            and self._is_complete()
            and not any(self._repair(tablet) for tablet in self.tablets)
            and not self._balance_replicas()
        )

    def _has_servers(self) -> bool:
        return any(map(self._is_available, self.servers))

    def _is_complete(self) -> bool:
        """Whether every tablet has enough members on enough machines, all usable and not drained."""
        return all(
            len(tablet.members) - len(tablet.leaving) >= self.goals[tablet.id].wanted
            and len(self._machines(tablet.members)) >= self.goals[tablet.id].spread
            and set(tablet.members) <= tablet.usable
            and not any(self._must_leave(tablet, member) for member in tablet.members)
            for tablet in self.tablets
        )

    def _machine(self, server_id: str) -> str:
        server = self.servers.get(server_id)
        return "" if server is None else server.machine

    def _machines(self, server_ids: Iterable[str]) -> Counter[str]:
        """Return how many of these servers each machine has."""
        return Counter(map(self._machine, server_ids))

    def _must_leave(self, tablet: Replicas, server_id: str) -> bool:
        """Whether the server is unknown, is being drained, or has no room for the tablet."""
        server = self.servers.get(server_id)
        return server is None or server.is_draining or server_id in self.goals[tablet.id].excluded

    def _is_available(self, server_id: str) -> bool:
        """Whether the server may receive replicas."""
        server = self.servers.get(server_id)
        return server is not None and server.is_live and not server.is_draining

    # -- room ------------------------------------------------------------------------------------

    def _fill(self, server_id: str, more_bytes: int = 0) -> float:
        """Return the share of a server's room that replicas take, or 0 if its disk is unknown."""
        disk = self.disks.get(server_id)
        if disk is None:
            return 0.0
        size = sum(self.size_bytes[one] for one in disk.servers) + more_bytes
        return size / max(1, disk.room_bytes)

    def _fits(self, tablet: Replicas, server_id: str) -> bool:
        """Whether a server can take a missing replica without being the first to refuse writes."""
        fill = self._fill(server_id, tablet.size_bytes)
        if server_id in self.optional:
            return fill <= MAX_FILL
        fullest = max(map(self._fill, tablet.members), default=0.0)
        return fill <= max(MAX_FILL, min(1.0, fullest + TIGHT_TOLERANCE))

    def _surplus(self) -> dict[int, set[str]]:
        """Return the optional servers that have to give up a replica, by tablet."""
        surplus: dict[int, set[str]] = {}
        for server in sorted(self.optional):
            freed = 0
            # A primary would have to be replaced before it can leave.
            for tablet in sorted(self.tablets, key=lambda one: (one.primary == server, one.id)):
                if self._fill(server, -freed) <= SURPLUS_FILL:
                    break
                if server in (*tablet.members, *tablet.learners) and server not in tablet.leaving:
                    surplus.setdefault(tablet.id, set()).add(server)
                    freed += tablet.size_bytes
        return surplus

    def _relative_load(self, server_id: str, more: float = 0) -> float:
        """Return a server's load, scaled as if it had the mean room of all servers."""
        load = self.load.get(server_id, 0) + more
        disk = self.disks.get(server_id)
        if disk is None:
            return load
        return load * self.mean_room_bytes * len(disk.servers) / max(1, disk.room_bytes)

    # -- repair ----------------------------------------------------------------------------------

    def _repair(self, tablet: Replicas) -> Step | None:
        """Give the tablet the right number of members on enough machines, and none on a drained server."""
        if tablet.primary not in tablet.usable:
            return None  # only a primary can add and remove members
        learners = [
            one
            for one in tablet.learners
            if self._is_available(one) and not self._must_leave(tablet, one)
        ]
        staying = [one for one in tablet.members if not self._must_leave(tablet, one)]
        # While a replica is moved, there is one member more than usual.
        learners = learners[: max(0, self.goals[tablet.id].complete + 1 - len(staying))]
        while learner := self._new_learner(tablet, [*staying, *learners]):
            learners.append(learner)
        leaving = self._leaving(tablet)
        if leaving is None:
            return self._replace_primary(tablet)
        step = SetReplicas(tablet.id, tuple(learners), leaving)
        is_changed = (step.learners, step.leaving) != (tablet.learners, tablet.leaving)
        return step if is_changed else None

    def _new_learner(self, tablet: Replicas, planned: Sequence[str]) -> str:
        """Choose a server in addition to the `planned` members, or "" if none is needed or possible now.

        Servers with a copy are preferred, then machines with few copies, then the emptiest server.
        """
        goal = self.goals[tablet.id]
        missing = goal.wanted - len(planned)
        machines = self._machines(planned)
        missing_machines = max(0, goal.spread - len(machines))
        if (missing <= 0 and not missing_machines) or len(planned) > goal.complete:
            return ""
        candidates = [
            one
            for one in self.servers
            if self._is_available(one)
            and one not in (*tablet.members, *planned, *goal.excluded)
            and self._fits(tablet, one)
            and (self._machine(one) not in machines or missing > missing_machines)
        ]
        candidates.sort(
            key=lambda one: (
                one not in tablet.holders,
                machines[self._machine(one)],
                self._relative_load(one, tablet.weight),
                one,
            )
        )
        for one in candidates:
            has_copy = one in tablet.holders
            in_progress = self.rejoining if has_copy else self.copying
            limit = MAX_REJOINING if has_copy else MAX_COPYING
            if in_progress[one] < limit and (has_copy or self._is_new_copy_due(tablet, one)):
                in_progress[one] += 1
                self._add(tablet, one)
                return one
        return ""

    def _is_new_copy_due(self, tablet: Replicas, server_id: str) -> bool:
        goal = self.goals[tablet.id]
        dead = [server for server in self.servers.values() if not server.is_live]
        # A machine that joins while another is dead counts as its replacement.
        has_come_since = all(self.servers[server_id].since_s < server.since_s for server in dead)
        # Unlike `short_for_s`, this time does not start again after a split or with a new leader.
        are_lost = all(server.since_s >= self.limits.repair_after_s for server in dead)
        return (
            are_lost
            or (has_come_since and goal.spread > 1)
            or len(tablet.members) >= goal.complete
            or any(self._must_leave(tablet, member) for member in tablet.members)
            or tablet.short_for_s >= self.limits.repair_after_s
        )

    def _leaving(self, tablet: Replicas) -> tuple[str, ...] | None:
        """Choose the members to remove. None: the primary has to be replaced first."""
        remaining = set(tablet.members)
        is_unreported = any(self._is_available(one) for one in remaining - tablet.usable)
        if is_unreported and tablet.unchanged_for_s < REPORT_DELAY_S:
            return ()
        goal = self.goals[tablet.id]
        while len(remaining) > goal.wanted:
            one = self._most_dispensable(tablet, remaining)
            if not self._can_leave(one, remaining & tablet.usable, goal):
                break
            if one == tablet.primary:
                if len(remaining) == len(tablet.members):
                    return None
                break
            remaining.discard(one)
        return tuple(one for one in tablet.members if one not in remaining)

    def _most_dispensable(self, tablet: Replicas, members: set[str]) -> str:
        machines = self._machines(members)
        return min(
            members,
            key=lambda one: (
                not self._must_leave(tablet, one),
                one in tablet.usable,
                -machines[self._machine(one)],
                one not in tablet.leaving,
                -self._relative_load(one),
                one == tablet.primary,
                one,
            ),
        )

    def _can_leave(self, member: str, usable: set[str], goal: _Goal) -> bool:
        """Whether enough `usable` replicas would remain if this member left."""
        if member not in usable:
            return len(usable) >= goal.wanted
        others = usable - {member}
        spread = min(goal.spread, len(self._machines(usable)))
        # Also while fewer servers are live, a usable copy is removed only if it is one too many.
        return len(others) >= goal.complete and len(self._machines(others)) >= spread

    def _replace_primary(self, tablet: Replicas) -> Step | None:
        candidates = [
            one
            for one in tablet.members
            if one != tablet.primary and one in tablet.usable and self._is_available(one)
        ]
        if not candidates:
            return None
        to = min(candidates, key=lambda one: (self.primaries[one], one))
        self.primaries[to] += 1
        return MovePrimary(tablet.id, to)

    # -- balancing -------------------------------------------------------------------------------

    def _stable_servers(self) -> list[str]:
        return [
            one for one in self.servers if self._is_available(one) and self.servers[one].is_stable
        ]

    def _balance_replicas(self) -> list[Step]:
        steps: list[Step] = []
        moving = sum(bool(tablet.learners or tablet.leaving) for tablet in self.tablets)
        tablets = [tablet for tablet in self.tablets if tablet.is_healthy]
        while moving + len(steps) < self.limits.moves_at_once:
            move = self._best_move(tablets)
            if move is None:
                break
            tablet, source, target = move
            # The bytes stay on the source's disk until the copy is complete.
            self.load[source] -= tablet.weight
            self._add(tablet, target)
            self.copying[target] += 1
            tablets.remove(tablet)
            steps.append(SetReplicas(tablet.id, (target,), ()))
        return steps

    def _best_move(self, tablets: Sequence[Replicas]) -> tuple[Replicas, str, str] | None:
        """Return the tablet, source and target that reduce the greatest difference in load most."""
        servers = self._stable_servers()
        if not servers:
            return None
        load = {one: self._relative_load(one) for one in servers}
        mean_load = sum(self.load[one] for one in servers) / len(servers)
        for source in sorted(servers, key=lambda one: (-load[one], one)):
            is_tight = self._fill(source) >= TIGHT_FILL
            tolerance = mean_load * (TIGHT_TOLERANCE if is_tight else TOLERANCE)
            # The target stays emptier than the source was, even if the tablet is so many times as large.
            margin = 1.1 if is_tight else 4 / 3
            for target in sorted(servers, key=lambda one: (load[one], one)):
                difference = load[source] - load[target]
                if difference <= tolerance or difference < 2 * TABLET_OVERHEAD_BYTES:
                    break
                candidates = [
                    tablet
                    for tablet in tablets
                    if source in tablet.members
                    and target not in tablet.members
                    and self._relative_load(target, margin * tablet.weight) <= load[source]
                    and self._can_move_to(tablet, target)
                    and self._keeps_spread(tablet, source, target)
                ]
                if candidates and self.copying[target] < MAX_COPYING:
                    # A primary would have to be replaced before it can leave.
                    best = min(
                        candidates,
                        key=lambda one: (
                            one.primary == source,
                            abs(2 * one.weight - difference),
                            one.id,
                        ),
                    )
                    return best, source, target
        return None

    def _can_move_to(self, tablet: Replicas, target: str) -> bool:
        """Whether a server has room for a replica that moves there."""
        limit = MAX_FILL if target in self.optional else 1.0
        return self._fill(target, tablet.size_bytes) <= limit

    def _keeps_spread(self, tablet: Replicas, source: str, target: str) -> bool:
        """Whether the members are spread at least as evenly over the machines after a move."""
        old, new = self._machine(source), self._machine(target)
        if old == new:
            return True
        machines = self._machines(tablet.members)
        return machines[new] < machines[old]

    def _balance_primaries(self) -> list[Step]:
        """Shift one primary from a server to a server that has at least two fewer.

        If these servers have no tablet in common, each server on the way between them passes on a primary.
        """
        servers = self._stable_servers()
        # Server with a primary -> other member of the same tablets -> these tablets.
        moves: dict[str, dict[str, list[Replicas]]] = {one: {} for one in servers}
        for tablet in self.tablets:
            is_due = tablet.unchanged_for_s >= self.limits.primary_interval_s
            if tablet.is_healthy and is_due and tablet.primary in moves:
                for member in tablet.members:
                    if member != tablet.primary and member in moves:
                        moves[tablet.primary].setdefault(member, []).append(tablet)
        steps: list[Step] = []
        while len(steps) <= min(len(self.tablets) // TABLETS_PER_MOVE, MAX_STEPS - MAX_CHAIN):
            chains = [
                chain
                for source in sorted(servers, key=lambda one: (-self.primaries[one], one))
                if (chain := self._shortest_chain(source, moves))
            ]
            if not chains:
                break
            shortest = min(chains, key=len)
            for source, target in pairwise(shortest):
                moved = moves[source][target][0]
                steps.append(MovePrimary(moved.id, target))
                self.primaries[source] -= 1
                self.primaries[target] += 1
                moves[source] = {
                    member: others
                    for member, tablets in moves[source].items()
                    if (others := [tablet for tablet in tablets if tablet is not moved])
                }
        return steps

    def _shortest_chain(self, source: str, moves: Mapping[str, Iterable[str]]) -> list[str]:
        """Return the shortest chain of servers from `source` to a server with two or more fewer primaries.

        Return an empty list if there is none.
        """
        queue = deque([[source]])
        reached = {source}
        while queue:
            chain = queue.popleft()
            for server in sorted(moves[chain[-1]], key=lambda one: (self.primaries[one], one)):
                if server in reached:
                    continue
                reached.add(server)
                if self.primaries[source] - self.primaries[server] >= 2:
                    return [*chain, server]
                if len(chain) + 1 < MAX_CHAIN:
                    queue.append([*chain, server])
        return []
