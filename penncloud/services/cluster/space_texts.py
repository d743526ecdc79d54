"""Describes the space of a cloud to administrators, and says what adds space. Pure."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from penncloud.platform.i18n import Listed, Size, tr
from penncloud.platform.text.sizes import size_text
from penncloud.store.placement.capacity import Space, file_systems, space_of

LARGER_DISKS: Final = tr("enlarge the smallest disks, or replace their machines with larger ones")


def describe_space(space: Space, dead: Collection[str]) -> list[str]:
    """Return the lines of `penncloud status` about the space, which includes that of the `dead` servers."""
    used, free = size_text(space.used_bytes), size_text(space.free_bytes)
    lines = [f"Space: {used} used, {free} free."]
    live = [disk for disk in space.disks if disk.server not in dead]
    left_bytes = space_of(live, space.used_bytes, space.copies).free_bytes if live else 0
    if len(live) < len(space.disks) and left_bytes < space.free_bytes:
        down = [disk.server for disk in space.disks if disk.server in dead]
        condition = f"{', '.join(down)} {'is' if len(down) == 1 else 'are'} down"
        lines = [
            f"Space: {used} used, {size_text(left_bytes)} free while {condition}, otherwise {free}."
        ]
    if space.optional:
        lines.append(f"Note: {replica_limit(space)}.")
    return lines


def replica_limit(space: Space) -> str:
    """Say which machines are too small for all the data that the cloud can hold."""
    machines = sorted({disk.machine for disk in space.disks if disk.server in space.optional})
    return tr(
        "{machines}: too little disk space to replicate more than {size}; further data has fewer"
        " replicas",
        machines=Listed.of(machines),
        size=Size(space.replicated_bytes),
    )


def advice_for_full_cloud(space: Space | None) -> str:
    """Say how a cloud gets more space."""
    if space is None:
        return tr("delete files, or enlarge the disk")
    if not _grows_with_a_machine(space):
        return tr(
            "delete files, enlarge the disk, or move file contents to a larger one with"
            " `penncloud contents move`; another machine would add no space"
        )
    return tr("delete files, enlarge the fullest disks, or add a machine: its disk adds space")


def _grows_with_a_machine(space: Space) -> bool:
    """Whether a machine like the largest one would add a noticeable amount of space."""
    room_bytes = max(each.room_bytes for each in file_systems(space.disks))
    after = space.with_machine(room_bytes)
    return after.capacity_bytes > 1.05 * space.capacity_bytes


def preview_join(before: Space, after: Space) -> list[str]:
    """Return the lines in which `penncloud join` says how a new machine changes the space."""
    line = (
        f"With this machine, the cloud can hold {size_text(after.capacity_bytes)}"
        f" (now {size_text(before.capacity_bytes)}, of which {size_text(before.used_bytes)} are used)."
    )
    if after.optional:
        return [
            line,
            f"The disks allow all replicas for {size_text(after.replicated_bytes)} only. Further data"
            " is accepted, but has fewer replicas.",
        ]
    if after.capacity_bytes <= before.capacity_bytes and len(before.disks) < before.copies:
        return [line, "This machine adds a replica of the data, but no space."]
    return [line]
