from __future__ import annotations

import os
import resource
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.capacity import usable_cores
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.resources import (
    MAX_WORKERS,
    connection_limit,
    raise_descriptor_limit,
    single_worker_count,
    static_dir,
    worker_count,
)


class ConnectionLimitTests(SynchronousTestCase):
    def test_the_limit_follows_the_memory_of_each_process(self):
        machines = {(1, 0.5): 4096, (2, 2): 8192, (2, 4): 16_384, (2, 64): 16_384, (5, 8): 8192}
        for (cores, memory_gib), limit in machines.items():
            self.assertEqual(connection_limit(cores, int(memory_gib * 2**30)), limit)


class WorkerCountTests(SynchronousTestCase):
    def machine(self, cores: int, memory_mib: int) -> None:
        self.patch(os, "sched_getaffinity", lambda pid: set(range(cores)))
        pages = memory_mib * 1024 * 1024 // 4096
        sizes = {"SC_PHYS_PAGES": pages, "SC_PAGE_SIZE": 4096}
        self.patch(os, "sysconf", lambda name: sizes[name])

    def test_automatic_worker_count(self) -> None:
        for cores, memory_mib, count in (
            (4, 16_000, 4),
            (1, 16_000, 1),
            (8, 2048, 4),
            (2, 1024, 2),
            (2, 1000, 1),
            (2, 500, 0),
            (256, 500_000, MAX_WORKERS),
        ):
            self.machine(cores, memory_mib)
            self.assertEqual(worker_count("auto"), count, (cores, memory_mib))

    def test_only_a_larger_machine_has_workers_beside_its_single_process(self) -> None:
        for cores, memory_mib, count in (
            (1, 16_000, 0),
            (2, 16_000, 0),
            (8, 500, 0),
            (8, 1950, 0),
            (3, 16_000, 2),
            (8, 3900, 5),
            (8, 16_000, 7),
            (256, 500_000, 8),
        ):
            self.assertEqual(
                single_worker_count(cores, memory_mib << 20), count, (cores, memory_mib)
            )

    def test_cpu_quota_of_a_control_group_limits_the_cores(self) -> None:
        self.machine(8, 16_000)
        for line, files, cores in (
            ("0::/a/b", {"a/b/cpu.max": "max 100000"}, 8),
            ("0::/a/b", {"a/b/cpu.max": "max 100000", "a/cpu.max": "250000 100000"}, 3),
            ("0::/", {"cpu.max": "50000 100000"}, 1),
            ("0::/", {"cpu.max": "1600000 100000"}, 8),
            (
                "4:cpu,cpuacct:/x",
                {"cpu/cpu.cfs_quota_us": "200", "cpu/cpu.cfs_period_us": "100"},
                2,
            ),
            ("4:cpu,cpuacct:/", {"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100"}, 8),
        ):
            root = Path(self.mktemp())
            contents = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
            for name, text in (contents | {"proc/self/cgroup": line}).items():
                (root / name).parent.mkdir(parents=True, exist_ok=True)
                (root / name).write_text(f"{text}\n")
            self.assertEqual(usable_cores(root), cores, files)

    def test_configured_worker_count(self) -> None:
        self.machine(1, 500)
        for count in (0, 1, 8, MAX_WORKERS):
            self.assertEqual(worker_count(count), count)
        for count in (-1, MAX_WORKERS + 1):
            with self.assertRaisesRegex(ConfigurationError, "workers"):
                worker_count(count)


class DescriptorTests(SynchronousTestCase):
    def limit(self, soft: int, hard: int) -> list[tuple[int, int]]:
        """Simulate the initial limits. Return the limits that the process sets."""
        found: list[tuple[int, int]] = []
        self.patch(resource, "getrlimit", lambda _: (soft, hard))
        self.patch(resource, "setrlimit", lambda _, limits: found.append(limits))
        return found

    def test_soft_limit_is_raised_to_the_hard_limit(self) -> None:
        changed = self.limit(1024, 65_536)
        clients = raise_descriptor_limit()
        self.assertEqual(changed, [(65_536, 65_536)])
        self.assertGreater(clients, 1024)

    def test_low_hard_limit_leaves_descriptors_for_other_uses(self) -> None:
        """Each client may need a second connection, and the rest is for files and internal connections."""
        self.limit(1024, 1024)
        clients = raise_descriptor_limit()
        self.assertGreater(clients, 100)
        self.assertLess(2 * clients, 1000)


class StaticTests(SynchronousTestCase):
    def test_static_files_are_found(self) -> None:
        self.assertTrue((Path(static_dir()) / "js" / "core" / "page.js").is_file())
