"""The limits of a small virtual machine, enforced by a control group of version 1 or 2. Needs root."""

from __future__ import annotations

import os
import shlex
import signal
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

_TOP: Final = Path("/sys/fs/cgroup")
_CONTROLLERS: Final = ("memory", "cpu")
# Xen, on which T2 instances run, accounts for CPU time at this interval.
_PERIOD_US: Final = 30_000
# A group competes with other work like one process. With this factor, it does like those of a cloud.
_WEIGHT: Final = 10
_SAMPLE_S: Final = 0.05
_END_S: Final = 30.0


class Instance:
    """A control group without swap. `peak_bytes` is sampled, and excludes the cache of files."""

    def __init__(self, memory: Path, cpu: Path, limit_bytes: int) -> None:
        self.peak_bytes = 0
        self._memory = memory
        self._cpu = cpu
        self._is_unified = (memory / "memory.max").exists()
        self._limit_bytes = limit_bytes
        self._reserved_bytes = 0
        self._limit_memory()
        if self._is_unified:
            (cpu / "cpu.weight").write_text(str(100 * _WEIGHT))
            with suppress(FileNotFoundError):  # The kernel may have no swap.
                (memory / "memory.swap.max").write_text("0")
        else:
            (cpu / "cpu.shares").write_text(str(1024 * _WEIGHT))
            (memory / "memory.swappiness").write_text("0")

    def write_launcher(self, path: Path, *program: str) -> str:
        """Create a script that runs `program` with its own arguments in this group, on one core."""
        core = max(os.sched_getaffinity(0))
        lines = ["#!/bin/sh -e"]
        lines += [f"echo $$ > {shlex.quote(str(each))}" for each in self._member_lists()]
        lines.append(f'exec taskset --cpu-list {core} {shlex.join(program)} "$@"\n')
        path.write_text("\n".join(lines))
        path.chmod(0o755)
        return str(path)

    def reserve_like(self, pid: int) -> None:
        """Count as much memory as used as a process has now, including what it shares."""
        pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
        self._reserved_bytes += pages * os.sysconf("SC_PAGE_SIZE")
        self._limit_memory()

    def throttle(self, percent: int) -> None:
        """Allow this share of a core."""
        quota_us = _PERIOD_US * percent // 100
        if self._is_unified:
            (self._cpu / "cpu.max").write_text(f"{quota_us} {_PERIOD_US}")
        else:
            (self._cpu / "cpu.cfs_period_us").write_text(str(_PERIOD_US))
            (self._cpu / "cpu.cfs_quota_us").write_text(str(quota_us))

    @property
    def oom_kills(self) -> int:
        name = "memory.events" if self._is_unified else "memory.oom_control"
        return self._counters(name)["oom_kill"]

    def sample(self) -> None:
        counters = self._counters("memory.stat")
        used = counters["anon" if self._is_unified else "rss"] + counters["shmem"]
        self.peak_bytes = max(self.peak_bytes, self._reserved_bytes + used)

    def _counters(self, name: str) -> dict[str, int]:
        lines = (self._memory / name).read_text().splitlines()
        return {key: int(value) for key, value in map(str.split, lines)}

    def _limit_memory(self) -> None:
        left = self._limit_bytes - self._reserved_bytes
        if left <= 0:
            raise SystemExit("the servers of an instance need more than its memory")
        name = "memory.max" if self._is_unified else "memory.limit_in_bytes"
        (self._memory / name).write_text(str(left))

    def _member_lists(self) -> set[Path]:
        return {self._memory / "cgroup.procs", self._cpu / "cgroup.procs"}


@contextmanager
def instance(limit_bytes: int) -> Iterator[Instance]:
    """Yield a new group. At the end, kill what is left in it, and remove it. Raises SystemExit."""
    with ExitStack() as stack:
        parents = [_parent(controller) for controller in _CONTROLLERS]
        groups = {parent: stack.enter_context(_group(parent)) for parent in set(parents)}
        created = Instance(groups[parents[0]], groups[parents[1]], limit_bytes)
        ended = threading.Event()

        def watch() -> None:
            while not ended.wait(_SAMPLE_S):
                created.sample()

        watcher = threading.Thread(target=watch)
        watcher.start()
        stack.callback(watcher.join)
        stack.callback(ended.set)
        yield created


def _parent(controller: str) -> Path:
    """Return the innermost group of this process that can have a child with the controller."""
    lines = Path("/proc/self/cgroup").read_text().splitlines()
    own = {names: path.lstrip("/") for _, names, path in (line.split(":", 2) for line in lines)}
    for names, path in own.items():
        if controller in names.split(","):
            return _TOP / names / path
    # In version 2, a group that has processes cannot pass on controllers.
    innermost = Path(own.get("", ""))
    for each in (innermost, *innermost.parents):
        with suppress(OSError):
            if set(_CONTROLLERS) <= set(
                (_TOP / each / "cgroup.subtree_control").read_text().split()
            ):
                return _TOP / each
    raise SystemExit("no control group has the controllers for memory and CPU")


@contextmanager
def _group(parent: Path) -> Iterator[Path]:
    try:
        group = Path(tempfile.mkdtemp(prefix="penncloud-bench-", dir=parent))
    except OSError as error:
        raise SystemExit(f"cannot create a control group, which needs root: {error}") from None
    try:
        yield group
    finally:
        deadline = time.monotonic() + _END_S
        while (
            pids := (group / "cgroup.procs").read_text().split()
        ) and time.monotonic() < deadline:
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)
            time.sleep(_SAMPLE_S)
        group.rmdir()
