"""The compatibility floor: a release can run side by side only with the release before it."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Final

from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_ROLES
from penncloud.store.coordinator.messages import NodeInfo

_STEPS: Final = "docs/running/upgrade-old.md"
# Balancers and coordinators report no version of the data.
_VERSIONED_ROLES: Final = (*DATA_ROLES, "storage", "agent")


def below_floor(nodes: Sequence[NodeInfo]) -> list[NodeInfo]:
    """Return the servers that are too old to run beside this release, and are not known to be dead."""
    running = [node for node in nodes if node.state != "dead" and node.role in _VERSIONED_ROLES]
    return [node for node in running if node.data_version < COMPATIBILITY_FLOOR]


def floor_problem(nodes: Sequence[NodeInfo], own_ids: Collection[str]) -> str:
    """Return why the servers `own_ids` cannot run this release beside the others, or ""."""
    old = [node.id for node in below_floor(nodes) if node.id not in own_ids]
    if not old:
        return ""
    return (
        f"these servers run a release that is too old to work beside this one: {', '.join(old)}. Upgrade"
        " all machines one release at a time, or stop all machines before you start one with this"
        f" release. See {_STEPS}"
    )
