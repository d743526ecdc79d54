"""`penncloud status`: show servers, coordinators, tablets and machines, and what the cloud survives."""

from __future__ import annotations

import argparse
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from penncloud.cli._cluster import add_cluster_options, with_directory
from penncloud.cli._command import DONE, add_command, add_json_option, format_json, format_table
from penncloud.platform.environment import Environment
from penncloud.platform.releases import Release
from penncloud.rpc.endpoints import address_text
from penncloud.services.cluster.floating_address import read_placement
from penncloud.services.cluster.space_texts import describe_space
from penncloud.services.health.reports import read_releases
from penncloud.store.client.directory import (
    ClusterView,
    NodeInfo,
    ServerDirectory,
    TabletInfo,
    Worker,
)
from penncloud.store.coordinator.machines import (
    Machine,
    by_machine,
    machine_of,
    removal_hints,
    survival,
)
from penncloud.store.placement.capacity import Space
from penncloud.store.table import Unavailable


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "status",
        "show servers, tablets, machines, free space, and which failures the cloud can survive",
        lambda arguments: with_directory(
            arguments, lambda directory, environment: show(directory, arguments, environment)
        ),
    )
    add_json_option(parser)
    add_cluster_options(parser)


async def show(
    directory: ServerDirectory, arguments: argparse.Namespace, environment: Environment
) -> int:
    view = await directory.view()
    releases, now = await read_releases(environment, view.nodes), environment.now()
    placement = None
    with suppress(Unavailable):  # A minority has a view, but no records.
        if not view.coordinators or any(each.role == "leader" for each in view.coordinators):
            placement = await read_placement(directory)
    if arguments.json:
        floating = {"floating_address": placement.as_document()} if placement else {}
        print(format_json(**as_document(view, releases, now), **floating))
    else:
        print(as_text(view, releases, now))
        if placement:
            print(placement.sentence)
    return DONE


def as_document(
    view: ClusterView, releases: Mapping[str, Release] = {}, now: float = 0
) -> dict[str, object]:
    """Return the cluster's status as the JSON document of `penncloud status`. Scripts rely on its keys."""
    survives = survival(view)
    return {
        "balanced": view.balanced,
        "survives": {
            "level": survives.level,
            "text": str(survives.sentence),
            "needed": survives.needed,
        },
        "space": _space_document(view.space),
        "machines": [
            {
                "name": machine.name,
                "host": machine.host,
                "state": machine.state,
                "copies": _copies(machine, view),
                "servers": [node.id for node in machine.nodes],
                "release": _release_document(releases.get(machine.name), now),
            }
            for machine in by_machine(view.nodes)
        ],
        "nodes": [
            {
                "role": node.role,
                "id": node.id,
                "host": node.host,
                "port": node.port,
                "pid": node.pid,
                "state": node.state,
                "machine": machine_of(node),
                "mail": node.mail,
                "workers": [
                    {"number": one.number, "pid": one.pid, "state": one.state}
                    for one in node.workers
                ],
            }
            for node in view.nodes
        ],
        "coordinators": [
            {
                "id": each.id,
                "host": each.host,
                "port": each.port,
                "pid": each.pid,
                "role": each.role,
                "term": each.term,
            }
            for each in view.coordinators
        ],
        "tablets": [
            {
                "id": tablet.id,
                "range": [tablet.lo, tablet.hi],
                "epoch": tablet.epoch,
                "primary": tablet.primary,
                "members": tablet.members,
                "learners": tablet.learners,
                "leaving": tablet.leaving,
                "lag": tablet.lag,
                "state": tablet.state,
            }
            for tablet in view.tablets
        ],
    }


def _space_document(space: Space | None) -> dict[str, int] | None:
    if space is None:
        return None
    return {
        "used_bytes": space.used_bytes,
        "free_bytes": space.free_bytes,
        "capacity_bytes": space.capacity_bytes,
        "replicated_bytes": space.replicated_bytes,
    }


def _release_document(release: Release | None, now: float) -> dict[str, object] | None:
    if release is None:
        return None
    return {"version": release.version, "build": release.build, "age_days": release.age_days(now)}


def _copies(machine: Machine, view: ClusterView) -> int:
    """Return the number of up-to-date tablet replicas on a machine."""
    servers = {node.id for node in machine.nodes}
    return sum(len(servers.intersection(tablet.members)) for tablet in view.tablets)


def _machines_text(view: ClusterView, releases: Mapping[str, Release], now: float) -> str:
    machines = by_machine(view.nodes)
    rows = [
        (one.name, one.host, one.state, _copies(one, view), " ".join(node.id for node in one.nodes))
        for one in machines
    ]
    table = format_table(("MACHINE", "HOST", "STATE", "COPIES", "SERVERS"), rows)
    # Not a column: scripts take the rest of a row for its servers.
    known = [f"Release of {name}: {each.text(now)}" for name, each in releases.items()]
    dead = {node.id for node in view.nodes if node.state == "dead"}
    space = describe_space(view.space, dead) if view.space else []
    return "\n".join([table, "", *known, *space, survival(view).sentence, *removal_hints(view)])


def _node_state(node: NodeInfo) -> str:
    draining = node.draining and node.state != "drained"
    parts = [node.state, *["disabled"] * (not node.enabled), *["draining"] * draining]
    return ", ".join([*parts, *[node.mail] * bool(node.mail), *workers_text(node.workers)])


def workers_text(workers: Sequence[Worker]) -> list[str]:
    """Return the numbers of a web frontend's workers by state."""
    if not workers:
        return []
    counts = Counter(worker.state for worker in workers)
    serving = counts.pop("serving", 0)
    return [f"{serving} workers", *(f"{counts[state]} {state}" for state in sorted(counts))]


def _secondaries(tablet: TabletInfo) -> str:
    """Format a tablet's non-primary members, with `+` for a joining member and `-` for a leaving one."""
    others = [member for member in tablet.members if member != tablet.primary]
    names = [f"-{one}" if one in tablet.leaving else one for one in others]
    return " ".join([*names, *(f"+{learner}" for learner in tablet.learners)]) or "-"


def as_text(view: ClusterView, releases: Mapping[str, Release] = {}, now: float = 0) -> str:
    nodes = [
        (
            node.role,
            node.id,
            address_text(node.host, node.port),
            node.pid,
            _node_state(node),
        )
        for node in view.nodes
    ]
    coordinators = [
        (each.id, address_text(each.host, each.port), each.pid, each.role, each.term)
        for each in view.coordinators
    ]
    tablets = [
        (
            tablet.id,
            f"{tablet.lo:08x}-{tablet.hi:08x}",
            tablet.epoch,
            tablet.primary or "-",
            _secondaries(tablet),
            " ".join(f"{member}:{lag}" for member, lag in sorted(tablet.lag.items())) or "-",
            tablet.state,
        )
        for tablet in view.tablets
    ]
    parts = [format_table(("ROLE", "ID", "ADDRESS", "PID", "STATE"), nodes)]
    # A cloud that stores its data in PostgreSQL has no coordinators and tablets.
    if coordinators:
        parts += [
            format_table(("COORDINATOR", "ADDRESS", "PID", "ROLE", "TERM"), coordinators),
            format_table(
                ("TABLET", "RANGE", "EPOCH", "PRIMARY", "SECONDARIES", "LAG", "STATE"), tablets
            ),
        ]
    return "\n\n".join([*parts, _machines_text(view, releases, now)])
