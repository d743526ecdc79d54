"""The consequences of removing a machine or a service from the cloud. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from penncloud.platform.i18n import Size, tr, trn
from penncloud.services.base.consequences import Consequence, Preview
from penncloud.store.coordinator.machines import machine_of, survival
from penncloud.store.coordinator.messages import ClusterView, NodeInfo
from penncloud.store.placement.capacity import space_of


def nodes_named(view: ClusterView, name: str) -> list[NodeInfo]:
    """Return the service with an id, or else the services of the machine with that name."""
    return [x for x in view.nodes if x.id == name] or [
        x for x in view.nodes if machine_of(x) == name
    ]


def preview_removal(view: ClusterView, name: str, backups: tuple[str, str] | None) -> Preview:
    """Describe the removal of a service or machine. `backups` are the machine and directory of the plan."""
    removed = nodes_named(view, name)
    ids = {each.id for each in removed}
    left = [each for each in view.nodes if each.id not in ids]
    if removed and not left:
        text = tr(
            "{machine} is the only machine, so it cannot be removed from the cloud.", machine=name
        )
        return Preview.of([Consequence("loss", "cloud", name, text)])
    found = [
        *_replicas(view, name, ids),
        *_space(view, name, ids),
        *_quorum(view, name, ids),
        *_roles(name, removed, left),
    ]
    if backups is not None and backups[0] == name:
        text = tr(
            "The automatic backups are in {target} on {machine}. No more are made until you choose"
            " another machine or target. Keep that directory.",
            target=backups[1],
            machine=name,
        )
        found.append(Consequence("loss", "backups", backups[1], text))
    if removed and name not in ids:
        text = tr("{machine} can never rejoin the cloud.", machine=name)
        found.append(Consequence("change", "machine", name, text))
        if left and all(each.state == "dead" for each in removed):
            found.append(
                Consequence(
                    "change", "survival", name, survival(replace(view, nodes=left)).sentence
                )
            )
    elif removed:
        text = tr("The cloud forgets the service {server}.", server=name)
        found.append(Consequence("change", "service", name, text))
    return Preview.of(found)


def _replicas(view: ClusterView, name: str, ids: set[str]) -> Iterator[Consequence]:
    held = [each for each in view.tablets if ids.intersection(each.members)]
    lost = sum(set(each.members) - set(each.unusable) <= ids for each in held)
    if lost:
        text = trn(
            "{name} has the only current replica of {count} tablet. That data is lost.",
            "{name} has the only current replica of {count} tablets. That data is lost.",
            lost,
            name=name,
        )
        yield Consequence("loss", "data", name, text)
    if len(held) > lost:
        text = trn(
            "{count} tablet loses a replica, and gets a new one if another storage server can take it.",
            "{count} tablets lose a replica, and get a new one if another storage server can take it.",
            len(held) - lost,
        )
        yield Consequence("change", "replicas", name, text)


def _space(view: ClusterView, name: str, ids: set[str]) -> Iterator[Consequence]:
    if view.space is None:
        return
    left = [disk for disk in view.space.disks if disk.server not in ids]
    after = space_of(left, view.space.used_bytes, view.space.copies)
    if 0 < len(left) < len(view.space.disks) and after.replicated_bytes < after.used_bytes:
        text = tr(
            "The other disks can replicate only {size}, and the cloud has {used} of data.",
            size=Size(after.replicated_bytes),
            used=Size(after.used_bytes),
        )
        yield Consequence("loss", "space", name, text)


def _quorum(view: ClusterView, name: str, ids: set[str]) -> Iterator[Consequence]:
    voters = set(view.voters or (each.id for each in view.coordinators if each.role != "learner"))
    if voters & ids and voters - ids:
        left = len(voters - ids)
        text = tr(
            "Voting coordinators that remain: {left}. The cloud stops unless {needed} of them run.",
            left=left,
            needed=left // 2 + 1,
        )
        yield Consequence("loss" if left < 3 else "change", "quorum", name, text)


def _roles(
    name: str, removed: Sequence[NodeInfo], left: Sequence[NodeInfo]
) -> Iterator[Consequence]:
    for role in sorted({each.role for each in removed} - {each.role for each in left}):
        text = tr("Only {machine} runs a service with the role {role}.", machine=name, role=role)
        yield Consequence("loss", "role", role, text)
