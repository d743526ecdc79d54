"""Checks for an upgrade, without I/O: can the cloud spare a machine, is there a backup, is it up again?"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from penncloud.deploy.upgrade.programs import UpgradeFailed
from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_ROLES
from penncloud.services.backups.plan.state import State, is_in_future
from penncloud.store.client.compatibility import below_floor
from penncloud.store.client.directory import ClusterView, NodeInfo
from penncloud.store.coordinator.machines import by_machine, machine_of, survival

# A daily backup, and the time that the next one takes.
MAX_BACKUP_AGE_S: Final = 26 * 3600.0


def backup_problem(state: State, now: float) -> str:
    """Return why the latest backup is not enough for a rollback, or ""."""
    latest = state.latest
    if latest is None:
        return "the cloud has no backup"
    if is_in_future(latest.at, now):
        return f"the latest backup, {latest.name}, is dated in the future"
    if now - latest.at > MAX_BACKUP_AGE_S:
        return f"the latest backup is {(now - latest.at) / 3600:,.0f} hours old"
    if state.check is not None and state.check.problem and state.check.name == latest.name:
        return f"the latest backup, {latest.name}, is damaged"
    return ""


def release_problem(view: ClusterView, own_ids: Collection[str]) -> str:
    """Return why the releases of the cloud's servers forbid upgrading the servers `own_ids`, or ""."""
    if old := [node.id for node in below_floor(view.nodes)]:
        return (
            f"these servers run a release that is too old for `penncloud upgrade`: {', '.join(old)}. Make a"
            " backup, stop all machines, install this release on each, and start them. See"
            " docs/running/upgrade-old.md"
        )
    servers = [node for node in view.nodes if node.role in (*DATA_ROLES, "storage")]
    has_previous = any(x.id in own_ids and x.data_version == COMPATIBILITY_FLOOR for x in servers)
    stopped = [x.id for x in servers if x.state == "dead" and x.data_version < COMPATIBILITY_FLOOR]
    if has_previous and stopped:
        return (
            f"the last upgrade still waits for these stopped servers: {', '.join(stopped)}. So this one"
            " could not be rolled back. Upgrade them, or remove them with `penncloud node remove ID`"
        )
    return ""


def require_previous_release(data_version: int) -> None:
    """Raise UpgradeFailed if a release with this data version is too old for a rollback."""
    if data_version < COMPATIBILITY_FLOOR:
        raise UpgradeFailed(
            "a rollback goes only to the previous release. To return to an older one, restore one of its"
            " backups. See docs/running/upgrade-old.md#return-to-the-old-release"
        )


def _is_needed(view: ClusterView, machine: str) -> bool:
    if view.coordinators:
        return machine in survival(view).needed
    own = {x.role for x in view.nodes if machine_of(x) == machine}
    left = {x.role for x in view.nodes if machine_of(x) != machine and x.state == "live"}
    return bool(own & {"lb", "http"} - left)


def obstacle(view: ClusterView, machine: str) -> str:
    """Return why the cloud cannot spare a machine now, or "". Unavoidable downtime does not count."""
    others = [each for each in by_machine(view.nodes) if each.name != machine]
    survives = survival(view)
    if others and survives.level == "copying":
        return str(survives.sentence)
    if not _is_needed(view, machine):
        return ""
    if down := [each.name for each in others if each.state != "live"]:
        return f"Servers on {', '.join(down)} are down."
    if len(others) < 2:
        return ""
    return str(survives.sentence) if view.coordinators else "No other machine serves pages."


def require_spare(view: ClusterView, machine: str) -> None:
    """Raise UpgradeFailed if the cloud cannot do without this machine during a restart."""
    if reason := obstacle(view, machine):
        raise UpgradeFailed(
            f"the cloud cannot spare {machine} now. {reason} See `penncloud doctor`, or"
            " accept an interruption with --force"
        )


def expected_pause(view: ClusterView, machine: str) -> str:
    """Return a sentence about what users notice of a restart."""
    if not _is_needed(view, machine):
        return f"The cloud goes on without {machine}; requests can pause for a few seconds."
    is_alone = len(by_machine(view.nodes)) == 1
    cause = "This is the only machine" if is_alone else f"The cloud needs {machine}"
    return (
        f"{cause}, so the cloud is unavailable while it restarts, usually for less than a minute."
        " Nobody is logged out, and other mail servers try again."
    )


def start_of(node: NodeInfo) -> str:
    """Return a string that identifies a server's current run, and changes when it restarts."""
    return f"{node.pid}/{node.incarnation}"


def missing_servers(view: ClusterView, before: Mapping[str, str]) -> list[str]:
    """Return the servers that have not restarted yet. `before` maps ids to their earlier `start_of`."""
    nodes = {node.id: node for node in view.nodes}
    return [
        name
        for name, start in before.items()
        # The cloud moves the coordinator of a machine that is away for long.
        if (name not in nodes and not name.startswith("coordinator-"))
        or (name in nodes and (nodes[name].state == "dead" or start_of(nodes[name]) == start))
    ]


def next_step(view: ClusterView, done: Collection[str], *, is_rollback: bool = False) -> str:
    """Return the administrator's next instruction, given the machines already upgraded or rolled back."""
    left = [f"{x.name} ({x.host})" for x in by_machine(view.nodes) if x.name not in done]
    if left:
        order = ", one after the other" if len(left) > 1 else ""
        return f"Next, run the same command on {', '.join(left)}{order}."
    if is_rollback:
        return "All machines are rolled back. Next, run `penncloud doctor`."
    return (
        "All machines are upgraded. Next, run `penncloud doctor`. `penncloud upgrade --dry-run` lists"
        " the remaining steps."
    )
