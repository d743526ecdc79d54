"""Disks for the tests of a cloud's space."""

from __future__ import annotations

from penncloud.store.placement.capacity import ServerDisk

GB = 10**9


def disks(*sizes: int) -> list[ServerDisk]:
    """Return empty disks of machines that have joined in this order."""
    return [ServerDisk(f"s{n}", f"m{n}", size, joined=n) for n, size in enumerate(sizes, 1)]
