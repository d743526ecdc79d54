"""Health checks of servers, coordinators, tablets and machines, based on the coordinators' view. No I/O.

Each check returns *findings*: results with a severity, a description and advice.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from penncloud.platform.i18n import Listed, Number, tr, trc, trn
from penncloud.platform.text.durations import duration_message
from penncloud.services.base.findings import Finding, Level
from penncloud.services.cluster.space_texts import LARGER_DISKS
from penncloud.services.health.container_advice import UP, or_in_container
from penncloud.store.client.directory import ClusterView, NodeInfo, TabletInfo
from penncloud.store.coordinator.machines import Machine, by_machine, survival

MACHINES: Final = trc("what is checked", "machines")
_COORDINATORS: Final = trc("what is checked", "coordinators")
_SERVERS: Final = trc("what is checked", "servers")
_TABLETS: Final = trc("what is checked", "tablets")
COPYING: Final = "copying"
DOWN: Final = "down"
# The ids of the warnings that last until missing copies are restored.
MISSING_COPIES: Final = ("tablets:degraded", "copies", "lag")
_ENTRANCES: Final = ("lb", "http")
_LAG_WARN: Final = 10_000
_SERVERS_PAGE: Final = "/admin/servers"
_TABLETS_PAGE: Final = "/admin/tablets"
_WAIT: Final = tr("wait, and keep all machines running; `penncloud status` shows the progress")


def check_cluster(
    view: ClusterView, replication_factor: int, stopped: Collection[str] = ()
) -> list[Finding]:
    """Check servers, coordinators and tablets. An administrator has stopped the servers in `stopped`."""
    findings = [*_check_nodes(view, stopped)]
    # A cloud that stores its data in PostgreSQL has no coordinators.
    if view.coordinators:
        is_single = len({(node.host, node.pid) for node in view.nodes}) == 1 < len(view.nodes)
        findings += _check_coordinators(view, 1 if is_single else 3, stopped)
        findings += _check_tablets(view, 1 if is_single else replication_factor)
    effects = effects_of_lost_machines(view)
    return [each for each in findings if each.id not in effects]


def check_survival(view: ClusterView) -> list[Finding]:
    """Check whether the cloud survives the loss of a machine."""
    result, machines = survival(view), by_machine(view.nodes)
    if result.level == "unknown":
        return []
    if result.level == "any":
        return [Finding("ok", MACHINES, result.sentence)]
    if lost_machines(view.nodes):
        return []  # The finding about the lost machine already reports this.
    if result.level == "copying":
        return [
            Finding(
                level="warn",
                subject=MACHINES,
                text=result.sentence,
                advice=_WAIT,
                key=COPYING,
                url=_TABLETS_PAGE,
            )
        ]
    running = sum(each.state != "dead" for each in machines)
    if running < len(machines):
        advice = tr("start the machines that are down, or replace them")
    elif running < 3:
        advice = tr(
            "add machines with `penncloud node invite`, or dismiss this warning and keep backups"
        )
    elif view.space is not None and view.space.optional:
        advice = LARGER_DISKS
    else:
        advice = tr("run a service of each role on three machines")
    # Dismissing the single-machine warning must not dismiss "two of three are down".
    key = f"{running}-of-{len(machines)}"
    return [Finding("warn", MACHINES, result.sentence, advice, key)]


def lost_machines(nodes: Sequence[NodeInfo]) -> list[Machine]:
    """Return the named machines with no running server. Each counts as one problem, not one per server."""
    return [each for each in by_machine(nodes) if each.state == "dead" and each.nodes[0].machine]


def effects_of_lost_machines(view: ClusterView) -> set[str]:
    """Return the ids of the findings that would only repeat that a machine is down."""
    lost = [node for machine in lost_machines(view.nodes) for node in machine.nodes]

    def explains(role: str) -> bool:
        dead = [node for node in view.nodes if node.role == role and node.state == "dead"]
        return bool(dead) and all(node in lost for node in dead)

    effects = set(MISSING_COPIES if explains("storage") else ())
    if explains("coordinator") and any(each.role == "leader" for each in view.coordinators):
        effects.add(f"coordinators:{DOWN}")
    return effects


def _largest_lag(tablet: TabletInfo) -> int:
    """Return the largest lag of a replica. Learners do not count, because they are still copying."""
    return max((lag for id_, lag in tablet.lag.items() if id_ not in tablet.learners), default=0)


def _growth_advice(view: ClusterView) -> str:
    """Return the advice to add a third machine if the cloud has exactly two named machines, or ""."""
    names = {node.machine for node in view.nodes}
    if len(names) != 2 or "" in names:
        return ""
    return tr("add a third machine with `penncloud node invite`, or dismiss this warning")


def _check_coordinators(
    view: ClusterView, minimum: int, stopped: Collection[str]
) -> Iterable[Finding]:
    count = len(view.coordinators)
    leaders = [each.id for each in view.coordinators if each.role == "leader"]
    dead = {node.id for node in view.nodes if node.role == "coordinator" and node.state == "dead"}
    if not leaders:
        yield Finding(
            level="bad",
            subject=_COORDINATORS,
            text=tr("no leader"),
            advice=tr(
                "start more coordinators: {majority} of {total} have to be running",
                majority=count // 2 + 1,
                total=count,
            ),
            key=DOWN,
            url=_SERVERS_PAGE,
        )
    elif dead:
        advice = tr("run `penncloud node start {server}`", server=min(dead))
        has_no_spare = len(dead) >= (count - 1) // 2 and count > 1
        level: Level = "bad" if has_no_spare and not dead.issubset(stopped) else "warn"
        yield Finding(
            level=level,
            subject=_COORDINATORS,
            text=tr("{servers} down", servers=", ".join(sorted(dead))),
            advice=advice,
            key=DOWN,
            url=_SERVERS_PAGE,
        )
    elif count < minimum:
        yield Finding(
            "warn",
            _COORDINATORS,
            tr("there is only one, so none can take over if it fails")
            if count == 1
            else tr("{count} are too few to go on if one fails", count=count),
            _growth_advice(view) or tr("run three coordinators on three hosts"),
            "few",
        )
    else:
        yield Finding(
            "ok", _COORDINATORS, tr("{count}, leader {leader}", count=count, leader=leaders[0])
        )


def _check_nodes(view: ClusterView, stopped: Collection[str]) -> Iterable[Finding]:
    nodes = view.nodes
    missing = [node for node in nodes if node.state in ("dead", "suspected")]
    if len(missing) == len(nodes):
        advice = or_in_container(
            tr("run `penncloud up`, or with systemd `systemctl start penncloud.target`"),
            tr("run `{command}` on the host", command=UP),
        )
        yield Finding("bad", _SERVERS, tr("none is running"), advice)
        return
    available = {node.role for node in nodes if node not in missing}

    def level_of(node: NodeInfo) -> Level:
        if node.id in stopped:
            # Unavailable tablets and a missing leader have their own findings.
            return "bad" if node.role in _ENTRANCES and node.role not in available else "warn"
        return "bad" if node.role == "storage" or node.role not in available else "warn"

    lost = lost_machines(nodes)
    for machine in lost:
        is_bad = any(x.role == "coordinator" or level_of(x) == "bad" for x in machine.nodes)
        level: Level = "bad" if is_bad else "warn"
        since_s = min(node.seen_s for node in machine.nodes)
        servers = ", ".join(node.id for node in machine.nodes)
        text = tr(
            "down for {duration}, with {servers}",
            duration=duration_message(since_s),
            servers=servers,
        )
        if view.coordinators:
            rest = replace(view, nodes=[node for node in nodes if node.state != "dead"])
            text = Listed.of((text, survival(rest).sentence), ". ")
        advice = or_in_container(
            tr(
                "check the power and the network of {host}, and start its service or `penncloud up` "
                "there; replace it if it is broken, and run `penncloud node remove {name}`",
                host=machine.host,
                name=machine.name,
            ),
            tr(
                "check the power and the network of {host}, and run `{command}` there; replace it if "
                "it is broken, and run `penncloud node remove {name}`",
                host=machine.host,
                command=UP,
                name=machine.name,
            ),
        )
        yield Finding(
            level=level,
            subject=machine.name,
            text=str(text).removesuffix("."),
            advice=advice,
            key=DOWN,
            url=_SERVERS_PAGE,
            wordings={"text": text.wording},
        )
    for node in missing:
        if not any(node in machine.nodes for machine in lost):
            duration = duration_message(node.seen_s)
            text = (
                tr("dead for {duration}", duration=duration)
                if node.state == "dead"
                else tr("suspected for {duration}", duration=duration)
            )
            advice = tr(
                "run `penncloud node start {server}`, or check its log on {host}",
                server=node.id,
                host=node.host,
            )
            if node.id in stopped:
                text = tr("stopped by an administrator {duration} ago", duration=duration)
                advice = tr("run `penncloud node start {server}`", server=node.id)
            yield Finding(
                level=level_of(node),
                subject=node.id,
                text=text,
                advice=advice,
                key=DOWN,
                url=_SERVERS_PAGE,
            )
    if not missing:
        yield Finding("ok", _SERVERS, trn("all {count} running", "all {count} running", len(nodes)))


def _check_tablets(view: ClusterView, replication_factor: int) -> Iterable[Finding]:
    by_state: dict[str, list[int]] = {}
    for tablet in view.tablets:
        # Starting servers does not help a tablet whose replicas are all damaged.
        is_lost = bool(tablet.damaged) and tablet.damaged == tablet.members
        by_state.setdefault("damaged" if is_lost else tablet.state, []).append(tablet.id)
    advice = {
        "unavailable": tr("start the storage servers that have them (see `penncloud status`)"),
        "damaged": tr("replicas repair each other; on a single machine, run `penncloud recover`"),
        "degraded": tr("start the missing storage servers or add one; replicas are then restored"),
    }
    lacks_room = view.balanced and view.space is not None and bool(view.space.optional)
    all_run = all(node.state != "dead" for node in view.nodes)
    is_copying = all_run and any(tablet.learners for tablet in view.tablets)
    if lacks_room and all_run:
        advice["degraded"] = LARGER_DISKS
    elif is_copying:
        advice["degraded"] = _WAIT
    for state, text in advice.items():
        if ids := by_state.get(state):
            level: Level = "warn" if state == "degraded" else "bad"
            yield Finding(
                level=level,
                subject=_TABLETS,
                text=_tablets_text(state, ids),
                advice=text,
                key=state,
                url=_TABLETS_PAGE,
            )
    few = [tablet.id for tablet in view.tablets if len(tablet.members) < replication_factor]
    if few:
        yield Finding(
            "warn",
            trc("what is checked", "copies"),
            trn(
                "{count} tablet has fewer than {copies} replicas: {tablets}",
                "{count} tablets have fewer than {copies} replicas: {tablets}",
                len(few),
                copies=replication_factor,
                tablets=_join(few),
            ),
            (LARGER_DISKS if lacks_room else _growth_advice(view))
            or (_WAIT if is_copying else "")
            or tr(
                "run at least {copies} storage servers on separate hosts", copies=replication_factor
            ),
            url=_TABLETS_PAGE,
        )
    late = [tablet.id for tablet in view.tablets if _largest_lag(tablet) > _LAG_WARN]
    if late:
        yield Finding(
            "warn",
            trc("what is checked", "lag"),
            tr(
                "replicas of tablets {tablets} are more than {limit} writes behind",
                tablets=_join(late),
                limit=Number(_LAG_WARN, has_commas=True),
            ),
            tr("check the disks and the network of the storage servers (see `penncloud status`)"),
            url=_TABLETS_PAGE,
        )
    if not view.tablets:
        yield Finding("bad", _TABLETS, trc("no tablets", "none"), tr("start the storage servers"))
    elif set(by_state) == {"ok"}:
        yield Finding(
            "ok", _TABLETS, trn("all {count} available", "all {count} available", len(view.tablets))
        )


def _tablets_text(state: str, ids: Sequence[int]) -> str:
    count, tablets = len(ids), _join(ids)
    if state == "unavailable":
        return trn(
            "{count} unavailable: {tablets}",
            "{count} unavailable: {tablets}",
            count,
            tablets=tablets,
        )
    if state == "damaged":
        return trn(
            "{count} damaged: {tablets}", "{count} damaged: {tablets}", count, tablets=tablets
        )
    return trn("{count} degraded: {tablets}", "{count} degraded: {tablets}", count, tablets=tablets)


def _join(ids: Sequence[int]) -> str:
    text = ", ".join(map(str, ids[:8]))
    return text if len(ids) <= 8 else f"{text}, ..."
