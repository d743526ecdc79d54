"""The cores and the memory that this process may use, also in a container or a systemd service."""

from __future__ import annotations

import math
import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path


def usable_memory_bytes(root: Path = Path("/")) -> int:
    """Return the memory of the machine, or the limit of this process's control groups if that is lower."""
    limits = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
    for group in _control_groups(root, "memory"):
        # Above `memory.high`, the kernel stalls the processes. The last name is that of version 1.
        for name in ("memory.max", "memory.high", "memory.limit_in_bytes"):
            with suppress(OSError, ValueError):  # Without a limit, it is missing or says "max".
                limits.append(int((group / name).read_text()))
    return min(limits)


def usable_cores(root: Path = Path("/")) -> int:
    """Return the number of cores that this process may run on, or its CPU quota, rounded up, if lower."""
    limits = [len(os.sched_getaffinity(0))]
    for group in _control_groups(root, "cpu"):
        for names in (["cpu.max"], ["cpu.cfs_quota_us", "cpu.cfs_period_us"]):
            with suppress(OSError, ValueError):  # Without a limit, the quota is "max" or -1.
                text = " ".join((group / name).read_text() for name in names)
                quota, period = map(int, text.split())
                if quota > 0 and period > 0:
                    limits.append(math.ceil(quota / period))
    return min(limits)


def _control_groups(root: Path, controller: str) -> Iterator[Path]:
    """Yield the directories of this process's control groups and their ancestors, see cgroups(7)."""
    try:
        lines = (root / "proc/self/cgroup").read_text(errors="replace").splitlines()
    except OSError:
        return
    for line in lines:
        _, controllers, name = line.split(":", 2)
        # Version 2 has one hierarchy, without a name.
        if not controllers or controller in controllers.split(","):
            top = root / "sys/fs/cgroup" / (controller if controllers else "")
            group = Path(name.lstrip("/"))
            yield from (top / each for each in (group, *group.parents))
