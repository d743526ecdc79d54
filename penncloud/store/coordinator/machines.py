"""Groups servers into machines, and determines which machine failures the cloud survives. Pure."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, Literal

import msgspec

from penncloud.platform.i18n import Listed, tr, trn
from penncloud.platform.tls.removed_machines import IDS_PER_MACHINE
from penncloud.rpc.registration import Identity
from penncloud.store.coordinator.messages import ClusterView, NodeInfo, TabletInfo

MachineState = Literal["live", "degraded", "dead"]
Level = Literal["any", "some", "nothing", "copying", "unknown"]

# Users need a server of each of these roles, if the cloud has the role at all.
_SERVING_ROLES: Final = ("lb", "http")


class Machine(msgspec.Struct, frozen=True):
    """Servers that fail together. `state` is `degraded` if some of them are dead, and `dead` if all are."""

    name: str
    host: str
    state: MachineState
    nodes: list[NodeInfo]


class Survival(msgspec.Struct, frozen=True):
    """Which running machines the cloud can afford to lose now. `sentence` says so to an administrator.

    `needed` names the running machines without which the cloud would stop. `level` is one of:

    - "any": the cloud keeps running, with all data, after the loss of any one machine.
    - "some": it survives the loss of one machine only if that machine is not in `needed`.
    - "nothing": it cannot afford to lose any machine, or some data is already unavailable.
    - "copying": it is not ready for a loss yet, because data is being replicated or coordinators are moving.
    - "unknown": the data is in PostgreSQL and no second machine has joined, so PostgreSQL decides.
    """

    level: Level
    sentence: str
    needed: tuple[str, ...] = ()


def id_numbers(machine: int) -> range:
    """Return the numbers in the ids of a machine's servers."""
    first = 0 if machine == 1 else machine * IDS_PER_MACHINE
    return range(first + 1, (machine + 1) * IDS_PER_MACHINE)


def server_id(role: str, machine: int, index: int = 0) -> str:
    """Return the id of the first server of a role on a machine, or of a later one."""
    return f"{role}-{id_numbers(machine)[index]}"


def machine_of(node: NodeInfo | Identity) -> str:
    """Return the name of a server's machine. Without one in its configuration, return its host."""
    return node.machine or node.host


def by_machine(nodes: Iterable[NodeInfo]) -> list[Machine]:
    """Group the servers of a view (`ClusterView.nodes`) by machine, in the order of the names."""
    groups: dict[str, list[NodeInfo]] = {}
    for node in nodes:
        groups.setdefault(machine_of(node), []).append(node)
    return [_machine(name, groups[name]) for name in sorted(groups, key=natural_order)]


def natural_order(name: str) -> list[str | int]:
    """Return a key that sorts machine-2 before machine-10."""
    return [int(part) if i % 2 else part for i, part in enumerate(re.split(r"([0-9]+)", name))]


def _machine(name: str, nodes: list[NodeInfo]) -> Machine:
    live = [node for node in nodes if node.state != "dead"]
    state: MachineState = "dead" if not live else "live" if live == nodes else "degraded"
    host, _ = Counter(node.host for node in live or nodes).most_common(1)[0]
    return Machine(name, host, state, nodes)


def survival(view: ClusterView) -> Survival:
    """Return which machine failures the cloud survives, according to a view."""
    if not view.coordinators and sum(node.role == "agent" for node in view.nodes) < 2:
        return Survival("unknown", tr("The data is in PostgreSQL, which decides what it survives."))
    machines = by_machine(view.nodes)
    running = [one.name for one in machines if one.state != "dead"]
    dead = [one.name for one in machines if one.state == "dead"]
    prefix = (
        trn("{machines} is down.", "{machines} are down.", len(dead), machines=Listed.of(dead))
        if dead
        else ""
    )
    live = {node.id: machine_of(node) for node in view.nodes if node.state != "dead"}
    needed = tuple(name for name in running if not _works_without(name, view, live))
    spare = [name for name in running if name not in needed]
    if not view.coordinators:
        return _survival_with_database(prefix, needed, spare)
    if not view.tablets or any(tablet.state == "unavailable" for tablet in view.tablets):
        return Survival(
            "nothing", _sentences(prefix, tr("Some data is not available now.")), needed
        )
    if waiting := _waiting_for(view, live):
        text: str = tr(
            "The cloud is not ready for the loss of a machine yet: {reason}.", reason=waiting
        )
        return Survival("copying", _sentences(prefix, text), needed)
    if not needed:
        return Survival(
            "any", _sentences(prefix, tr("The cloud survives the loss of any one machine."))
        )
    text = _what_is_needed(needed, spare)
    if len(running) < 3:
        text = _sentences(
            text, tr("With three running machines it can survive the loss of any one.")
        )
    else:
        text = _sentences(text, _why_needed(needed[0], view, live))
    return Survival("some" if spare else "nothing", _sentences(prefix, text), needed)


def _survival_with_database(prefix: str, needed: tuple[str, ...], spare: Sequence[str]) -> Survival:
    if needed:
        return Survival(
            "some" if spare else "nothing",
            _sentences(prefix, _what_is_needed(needed, spare)),
            needed,
        )
    if not spare:
        return Survival("nothing", prefix)
    return Survival(
        "any",
        _sentences(
            prefix, tr("The cloud survives the loss of any one machine, if PostgreSQL does.")
        ),
    )


def removal_hints(view: ClusterView) -> list[str]:
    """Return advice on how to remove each dead machine that `up` or `join` set up."""
    return [
        f"If {one.name} does not return: penncloud node remove {one.name}"
        for one in by_machine(view.nodes)
        if one.state == "dead" and one.nodes[0].machine.startswith("machine-")
    ]


def _what_is_needed(needed: Sequence[str], spare: Sequence[str]) -> str:
    needed_machines, spare_machines = Listed.of(needed, "or"), Listed.of(spare, "or")
    if spare:
        return tr(
            "The cloud survives the loss of {spare_machines}, but not of {needed_machines}.",
            spare_machines=spare_machines,
            needed_machines=needed_machines,
        )
    if len(needed) == 1:
        return tr("The cloud runs on one machine and does not survive its loss.")
    return tr(
        "The cloud does not survive the loss of {needed_machines}.", needed_machines=needed_machines
    )


def _works_without(machine: str, view: ClusterView, live: Mapping[str, str]) -> bool:
    return not _why_needed(machine, view, live)


def _why_needed(machine: str, view: ClusterView, live: Mapping[str, str]) -> str:
    """Return why the cloud would stop without a machine, or "". `live`: machines of live servers, by id."""
    left = {node_id for node_id, name in live.items() if name != machine}
    if any(not left & _usable(tablet) for tablet in view.tablets):
        return tr("{machine} has the only replica of some data.", machine=machine)
    voters = set(view.voters or (one.id for one in view.coordinators if one.role != "learner"))
    if view.coordinators and 2 * len(voters & left) <= len(voters):
        return tr("Without {machine}, too few coordinators are left.", machine=machine)
    for role in _SERVING_ROLES:
        servers = {node.id for node in view.nodes if node.role == role}
        if servers and not servers & left:
            return tr(
                "Only {machine} runs a service with the role {role}.", machine=machine, role=role
            )
    return ""


def _usable(tablet: TabletInfo) -> set[str]:
    return set(tablet.members) - set(tablet.unusable)


def _waiting_for(view: ClusterView, live: Mapping[str, str]) -> str:
    """Return a message on what is not yet replicated across enough machines, or "" if everything is."""
    storing = {
        live[node.id]
        for node in view.nodes
        if node.role == "storage" and node.id in live and not node.draining
    }
    wanted = min(view.copies, len(storing))
    behind = sum(
        len({live[one] for one in _usable(tablet) if one in live}) < wanted
        for tablet in view.tablets
    )
    # Replicas for which a small machine has no room will not come.
    lacks_room = view.balanced and view.space is not None and bool(view.space.optional)
    if behind and wanted > 1 and not lacks_room:
        return trn(
            "{count} of {total} tablets is still to be replicated",
            "{count} of {total} tablets are still to be replicated",
            behind,
            total=len(view.tablets),
        )
    return tr("its coordinators are being moved") if view.regrouping else ""


def _sentences(*texts: str) -> str:
    return Listed.of(filter(None, texts), " ")
