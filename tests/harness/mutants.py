"""Mutants: deliberately broken rules, to prove that the checkers notice.

Each rule has patches that break it, from outside: production code knows nothing of them. Apply them with

    with mutant("request-ids"):
        result = scenario.play(seed)
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from types import ModuleType
from typing import Any, Final
from unittest.mock import patch

from attrs import evolve, frozen
from msgspec.structs import replace

from penncloud.store.coordinator.raft_driver import RaftDriver
from penncloud.store.lsm.value_collector import ValueCollector
from penncloud.store.lsm.values import ValueFiles
from penncloud.store.raft.log import RaftLog
from penncloud.store.raft.node import RaftNode
from penncloud.store.replication.leases import Server, Servers
from penncloud.store.replication.membership import Membership
from penncloud.store.replication.messages import Ack, Prep
from penncloud.store.replication.peers import Peer
from penncloud.store.replication.primary import Primary
from penncloud.store.replication.replica import Replica
from penncloud.store.replication.secondary import Secondary
from penncloud.store.replication.state import ReplicaState
from penncloud.store.server import decide
from penncloud.store.server.fast_path import FastPath
from penncloud.store.server.replica_driver import ReplicaDriver
from penncloud.store.server.split import last_split
from penncloud.store.server.stamps import RowStamps
from penncloud.store.server.tablet import Tablet
from penncloud.store.server.uncommitted import UncommittedWrites
from penncloud.store.wire.limits import MAX_COUNTER
from penncloud.store.wire.messages import Missing, Value
from tests.harness.simulation.raft_simulation import RaftSimulation
from tests.store.replication.application import Application
from tests.store.replication.coordinators import Coordinators


@frozen
class Patch:
    """Replaces a method, or a property by a constant, of a class, or a function of a module."""

    owner: type | ModuleType
    name: str
    replacement: Any


@contextmanager
def mutant(rule: str) -> Iterator[None]:
    """Break a rule of `MUTANTS` for the duration of a `with` block. An empty name breaks nothing."""
    with _patched(*(MUTANTS[rule] if rule else ())):
        yield


@contextmanager
def _patched(*patches: Patch) -> Iterator[None]:
    with ExitStack() as stack:
        for one in patches:
            stack.enter_context(patch.object(one.owner, one.name, one.replacement))
        yield


def _returning(value: object) -> Callable[..., Any]:
    return lambda *_: value


def _during(owner: type, name: str, *patches: Patch) -> Patch:
    """Apply `patches` only while the method `name` runs."""
    method = getattr(owner, name)

    def patched(*arguments: Any) -> Any:
        with _patched(*patches):
            return method(*arguments)

    return Patch(owner, name, patched)


# -- the storage server --------------------------------------------------------------------------


def _answer_at_once(
    add: Callable[..., Any] = UncommittedWrites.add,
) -> Callable[..., Any]:
    def replacement(writes: Any, write: Any) -> None:
        write.respond()
        add(writes, write)

    return replacement


def _get_uncommitted(tablet: Any, request: Any) -> Any:
    version, value = tablet._latest_cell(request.row, request.col)
    return Missing() if value is None else Value(version, value() if callable(value) else value)


def _split_in_log(tablet: Any) -> Any:
    log = tablet.replica.log
    if tablet._meta.split is None and tablet._is_splitting:
        return last_split(log.between(tablet.committed, log.last_version))
    return tablet._meta.split


def _add_without_maximum(add: Callable[..., Any] = decide._add) -> Callable[..., Any]:
    return lambda operation, value: add(replace(operation, maximum=MAX_COUNTER), value)


def _split_without_request_ids(
    split_tablet: Callable[..., Any] = ReplicaDriver.split,
) -> Callable[..., Any]:
    async def replacement(driver: Any, split: Any) -> Any:
        return [evolve(found, meta=b"") for found in await split_tablet(driver, split)]

    return replacement


def _all_value_files(values: Any, _needed_from: int) -> list[int]:
    return [number for number in values._used_until if number != values._active_number]


# -- Raft and its drivers ------------------------------------------------------------------------


def _answer_read_at_once(begin: Callable[..., Any] = RaftNode._begin_read) -> Callable[..., Any]:
    def replacement(node: Any, context: int, asker: str) -> None:
        begin(node, context, asker)
        node._answer_reads(len(node._reads))

    return replacement


def _send_before_persisting(
    send: Callable[..., Any] = RaftDriver._send, persist: Callable[..., Any] = RaftDriver._persist
) -> Callable[..., Any]:
    async def replacement(driver: Any, ready: Any) -> Any:
        send(driver, ready)
        return await persist(driver, ready)

    return replacement


def _persist_without_vote(persist: Callable[..., Any]) -> Callable[..., Any]:
    return lambda driver, *arguments: persist(
        driver, *arguments[:-1], evolve(arguments[-1], hard_state=None)
    )


def _take_ready_and_send(
    send: Callable[..., Any] = RaftSimulation.send,
    take: Callable[..., Any] = RaftSimulation.take_ready,
) -> Callable[..., Any]:
    def replacement(world: Any, host: Any, node: Any) -> None:
        take(world, host, node)
        if host.ready is not None:
            send(world, host.ready)

    return replacement


async def _persist_nothing(driver: Any, ready: Any) -> bool:
    return True


# -- replication ---------------------------------------------------------------------------------


def _obey_everybody(secondary: Any, sender: str, epoch: int) -> bool:
    secondary.leader, secondary.heard_at = sender, secondary.state.now
    return True


def _step_down_for_everybody(
    handle: Callable[..., Any] = Replica._handle_primary,
) -> Callable[..., Any]:
    def replacement(replica: Any, message: Any) -> None:
        if isinstance(replica.role_name, Primary):
            replica.step_down()
        handle(replica, message)

    return replacement


def _acknowledge_at_once(receive: Callable[..., Any] = FastPath.receive) -> Callable[..., Any]:
    def replacement(path: Any, driver: Any, message: Any, now: float) -> Any:
        is_handled = receive(path, driver, message, now)
        if is_handled and isinstance(message, Prep):
            log = driver.replica.log
            about = message.tablet, message.epoch, log.last_version, log.committed, message.round
            path._context.peers.send(Ack(message.to, message.sender, *about))
        return is_handled

    return replacement


def _durable_on_majority(primary: Any) -> Any:
    acked = [primary.state.log.stable, *(peer.acked for peer in primary.membership.needed)]
    return sorted(acked)[(len(acked) - 1) // 2]


def _durable_on_others(primary: Any) -> Any:
    return min([primary.released, *(peer.acked for peer in primary.membership.needed)])


def _count_every_ack(on_ack: Callable[..., Any] = Primary.on_ack) -> Callable[..., Any]:
    def replacement(primary: Any, ack: Any) -> Any:
        return on_ack(primary, replace(ack, epoch=max(ack.epoch, primary.takeover.since)))

    return replacement


def _read_without_lease(may_read: Callable[..., Any] = Primary.may_read) -> Callable[..., Any]:
    def replacement(primary: Any) -> Any:
        needed, primary.membership.needed = primary.membership.needed, []
        try:
            return may_read(primary)
        finally:
            primary.membership.needed = needed

    return replacement


def _need_members_only(membership: Any) -> None:
    membership.needed = [membership.peers[member] for member in membership.others()]


def _has_almost_caught_up(membership: Any, peer: Any) -> Any:
    return peer.acked > 0 and peer.acked >= membership.state.log.committed - 3


def _initialize_all(
    initialize: Callable[..., Any] = ReplicaState.__attrs_post_init__,
) -> Callable[..., Any]:
    def replacement(state: Any) -> None:
        initialize(state)
        state.uninitialized = False

    return replacement


def _start_without_wait(
    initialize: Callable[..., Any] = ReplicaState.__attrs_post_init__,
) -> Callable[..., Any]:
    def replacement(state: Any) -> None:
        initialize(state)
        state.promised_until = float("-inf")

    return replacement


def _forget_promise(stop: Callable[..., Any] = ReplicaState.stop_following) -> Callable[..., Any]:
    def replacement(state: Any) -> None:
        until = state.promised_until
        stop(state)
        state.promised_until = until

    return replacement


def _ignore_lost_revocations(
    receive: Callable[..., Any] = Servers.receive,
) -> Callable[..., Any]:
    def replacement(servers: Any, sender: str, heartbeat: Any, now: float) -> Any:
        server = servers[sender]
        is_known = server._incarnation == heartbeat.incarnation
        valid_from = server.valid_from
        is_complete = receive(servers, sender, heartbeat, now)
        if is_known:
            server.valid_from = valid_from
        return is_complete or is_known

    return replacement


def _follow_by_any_ack(heard: Callable[..., Any] = Peer.heard) -> Callable[..., Any]:
    return lambda peer, ack: heard(peer, replace(ack, round=peer.server.valid_from))


MUTANTS: Final[Mapping[str, tuple[Patch, ...]]] = {
    # Storage server
    "answer-when-durable": (Patch(UncommittedWrites, "add", _answer_at_once()),),
    "request-ids": (Patch(Tablet, "_is_repeated", _returning(False)),),
    "read-committed": (Patch(Tablet, "_get", _get_uncommitted),),
    "failed-after-what-it-saw": (
        Patch(Tablet, "_respond_after", lambda _tablet, _version, reply, respond: respond(reply)),
    ),
    "split-freezes": (_during(Tablet, "mutate", Patch(Tablet, "is_frozen", False)),),
    "split-when-committed": (Patch(Tablet, "committed_split", property(_split_in_log)),),
    "split-request-ids": (Patch(ReplicaDriver, "split", _split_without_request_ids()),),
    "decide-on-prepared": (
        Patch(UncommittedWrites, "cell", _returning(None)),
        Patch(Application, "find_prepared", _returning(None)),
    ),
    "counter-maximum": (Patch(decide, "_add", _add_without_maximum()),),
    "stamps-change": (Patch(RowStamps, "forget_changed", _returning(None)),),
    "stamps-need-leases": (Patch(Tablet, "stamps", Tablet._stamps),),
    # Storage engine
    "used-values": (Patch(ValueCollector, "_used_bytes", lambda _: Counter()),),
    "values-in-log": (Patch(ValueFiles, "unused_by_log", _all_value_files),),
    # Raft
    "vote-without-log-check": (Patch(RaftLog, "is_up_to_date", _returning(True)),),
    "read-without-quorum": (Patch(RaftNode, "_begin_read", _answer_read_at_once()),),
    "commit-old-term-by-count": (Patch(RaftNode, "_may_commit", _returning(True)),),
    "change-before-noop": (
        _during(RaftNode, "propose_membership", Patch(RaftNode, "has_committed_in_term", True)),
    ),
    "no-check-quorum": (Patch(RaftNode, "_has_active_quorum", _returning(True)),),
    # Drivers of Raft: the coordinator, and the simulation of the core alone
    "decide-when-durable": (Patch(RaftDriver, "_persist", _persist_nothing),),
    "vote-not-persisted": (
        Patch(RaftDriver, "_persist", _persist_without_vote(RaftDriver._persist)),
        Patch(RaftSimulation, "persist", _persist_without_vote(RaftSimulation.persist)),
    ),
    "send-before-persist": (
        Patch(RaftDriver, "_persist", _send_before_persisting()),
        Patch(RaftDriver, "_send", _returning(None)),
        Patch(RaftSimulation, "take_ready", _take_ready_and_send()),
        Patch(RaftSimulation, "send", _returning(None)),
    ),
    # Replication
    "seal": (
        Patch(Secondary, "_accept_primary", _obey_everybody),
        Patch(Replica, "_handle_primary", _step_down_for_everybody()),
    ),
    "ack-after-sync": (
        Patch(ReplicaState, "send_synced", ReplicaState.send),
        Patch(FastPath, "receive", _acknowledge_at_once()),
    ),
    "every-member": (Patch(Primary, "_durable_version", _durable_on_majority),),
    "own-sync": (Patch(Primary, "_durable_version", _durable_on_others),),
    "acks-since-takeover": (Patch(Primary, "on_ack", _count_every_ack()),),
    "lease": (Patch(Primary, "may_read", _read_without_lease()),),
    "promise": (Patch(ReplicaState, "stop_following", _forget_promise()),),
    "restart-wait": (Patch(ReplicaState, "__attrs_post_init__", _start_without_wait()),),
    "revocation": (Patch(Server, "revoke", _returning(None)),),
    "lost-revocation": (Patch(Servers, "receive", _ignore_lost_revocations()),),
    "ack-round": (Patch(Peer, "heard", _follow_by_any_ack()),),
    "joint": (Patch(Membership, "_update_needed", _need_members_only),),
    "joint-at-committed": (Patch(Membership, "_has_caught_up", _has_almost_caught_up),),
    "uninitialized-is-no-member": (Patch(ReplicaState, "__attrs_post_init__", _initialize_all()),),
    # Models that the replication tests use in place of a tablet and the coordinators
    "dedup": (Patch(Application, "repeat_answer", _returning(False)),),
    "members-only": (Patch(Coordinators, "candidates", lambda _, live: tuple(sorted(live))),),
    "compare-and-set": (Patch(Coordinators, "is_next", _returning(True)),),
}
