"""Simulated runs of all scenarios, and regression tests for seeds that once failed."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

from attrs import evolve

from tests.harness.checkers.workloads import Registers
from tests.harness.mutants import mutant
from tests.harness.simulation import nemeses
from tests.harness.simulation import scenario as scenario_module
from tests.harness.simulation.case import SimulationCase
from tests.harness.simulation.scenario import ClusterScenario, Limits
from tests.harness.simulation.scenarios import SCENARIOS
from tests.harness.simulation.shrink import shrink
from tests.long import IS_LONG
from tests.tiers import second_tier

# Fewer seconds than usual, because many runs follow each other.
_PRINT_DIGESTS = """
import gc, sys
from twisted.logger import globalLogBeginner
globalLogBeginner.beginLoggingTo([], redirectStandardIO=False, discardBuffer=True)
from tests.harness.simulation.scenario import Limits
from tests.harness.simulation.scenarios import SCENARIOS
for name in sys.argv[1:]:
    gc.freeze()
    print(name, SCENARIOS[name].simulate(5, Limits(until_s=3.0)).digest)
"""


@second_tier
class DeterminismTests(SimulationCase):
    def test_same_digest_everywhere(self) -> None:
        """The digest of a seed does not depend on the process or the hash seed, in any scenario."""
        root = Path(__file__).parents[3]
        names = list(SCENARIOS)
        processes = [
            subprocess.Popen(
                [sys.executable, "-c", _PRINT_DIGESTS, *names],
                env={**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": str(root)},
                cwd=root,
                stdout=subprocess.PIPE,
                text=True,
            )
            for hash_seed in ("0", "4711")
        ]
        first, second = (process.communicate()[0].splitlines() for process in processes)
        self.assertEqual([line.split()[0] for line in first], names)
        self.assertEqual(first, second)

    def test_seeds_differ(self) -> None:
        self.assertNotEqual(self.simulate("storage", 0).digest, self.simulate("storage", 8).digest)


class SeedTests(SimulationCase):
    def assert_no_violations(self, scenario: str, seeds: Iterable[int]) -> None:
        """Run seeds, and check that operations succeeded during faults.

        Only long tests run further seeds when there were enough of both.
        """
        answered = faults = 0.0
        for seed in seeds:
            if answered > 30 and faults > 5 and not IS_LONG:
                break
            result = self.simulate(scenario, seed)
            self.assertEqual(result.violations, [], f"{scenario} {seed}")
            answered += result.counts["answered during faults"]
            faults += result.counts["faults"]
        self.assertGreater(answered, 30)
        self.assertGreater(faults, 5)

    def test_storage(self) -> None:
        self.assert_no_violations("storage", range(3, 6))

    def test_replicas(self) -> None:
        """The runs include takeovers and rejoins."""
        takeovers = rejoins = 0.0
        for seed in (1, 7, 16, 17, 18):
            if takeovers > 3 and rejoins > 3 and not IS_LONG:
                break
            result = self.simulate("replicas", seed)
            self.assertEqual(result.violations, [], f"replicas {seed}")
            takeovers += result.counts["takeovers"]
            rejoins += result.counts["rejoins"]
            self.assertGreater(result.counts["answered during faults"], 0)
        self.assertGreater(takeovers, 3)
        self.assertGreater(rejoins, 3)

    @second_tier
    def test_joins(self) -> None:
        self.assert_no_violations("joins", (2, 4, 6))

    @second_tier
    def test_moves(self) -> None:
        self.assert_no_violations("moves", range(1, 3))

    def test_splits(self) -> None:
        """The runs include splits."""
        splits = 0.0
        for seed in (1, 4, 5):
            if splits > 5 and not IS_LONG:
                break
            result = self.simulate("splits", seed)
            self.assertEqual(result.violations, [], f"splits {seed}")
            splits += result.counts["splits"]
        self.assertGreater(splits, 5)

    @second_tier
    def test_restores(self) -> None:
        """A restore succeeds while there are faults, and its splits set the versions."""
        for scenario, seed in ("restores", 4), ("async-restores", 2):
            result = self.simulate(scenario, seed)
            self.assertEqual(result.violations, [], f"{scenario} {seed}")
            for name in "answered during faults", "splits", "takeovers":
                self.assertGreater(result.counts[name], 0, f"{scenario} {seed}: {name}")

    @second_tier
    def test_restore_ends_soon_although_the_store_splits_a_tablet_first(self) -> None:
        impatient = evolve(SCENARIOS["restores"], stop_within_s=30.0)
        self.assertEqual(impatient.simulate(80248).violations, [])

    @second_tier
    def test_restore_ends_on_stalling_disks(self) -> None:
        self.assertEqual(self.simulate("restores", 930000).violations, [])

    @second_tier
    def test_restore_waits_for_a_series_of_splits(self) -> None:
        self.assertEqual(self.simulate("async-restores", 942099).violations, [])

    def test_purges(self) -> None:
        self.assert_no_violations("purges", range(5, 9))

    @second_tier
    def test_async(self) -> None:
        """Confirmed writes that are lost in async mode are in quarantine."""
        result = self.simulate("async", 22)
        self.assertEqual(result.violations, [])
        self.assertGreater(result.counts["confirmed writes lost"], 0)
        self.patch(scenario_module, "quarantined_files", lambda _disk: [])
        self.assertIn("in no quarantine", " ".join(self.simulate("async", 22).violations))

    def test_write_after_timeout(self) -> None:
        """A write whose client timed out may be executed after the final writes."""
        self.assertEqual(self.simulate("async", 15).violations, [])

    def test_unreplicated_writes_of_a_dropped_tablet(self) -> None:
        """A primary with unreplicated confirmed writes is removed, and its tablet split and dropped."""
        self.assertEqual(self.simulate("async", 800826).violations, [])

    def test_checkpoint_after_refused_truncation(self) -> None:
        """A full disk refuses to truncate the log, then a fetched checkpoint replaces the log."""
        self.assertEqual(self.simulate("storage", 850450).violations, [])

    def test_stale_reads(self) -> None:
        """Replaced primaries do not return old values."""
        self.assert_no_violations("stale-reads", range(1, 3))

    @second_tier
    def test_network(self) -> None:
        self.assert_no_violations("network", range(2))

    def test_commit_and_step_down_in_one_event(self) -> None:
        """A primary commits entries and learns of its successor from the same received data."""
        self.assertEqual(self.simulate("network", 740151).violations, [])

    @second_tier
    def test_coordinators(self) -> None:
        """Coordinators that lag behind receive snapshots."""
        self.assert_no_violations("coordinators", range(13, 15))
        result = self.simulate("coordinators", 12)
        self.assertEqual(result.violations, [])
        self.assertGreater(result.counts["snapshots installed"], 0)

    @second_tier
    def test_late_attempt_to_disable(self) -> None:
        """Disabling an unknown frontend fails, also if an earlier attempt arrives when it is known."""
        self.assertEqual(self.simulate("elections", 800378, limits=Limits(1, 2.62)).violations, [])

    def test_corruption(self) -> None:
        """Damaged tablets are fetched from other servers, and no data is lost."""
        self.assert_no_violations("decay", (2, 12))

    def test_status_request_during_refetch(self) -> None:
        """A server reports its status while a checkpoint replaces a damaged tablet."""
        self.assertEqual(self.simulate("decay", 127).violations, [])

    def test_wiped_disk_during_pause(self) -> None:
        """A paused primary commits entries that another member had stored before its disk was wiped."""
        self.assertEqual(self.simulate("decay", 93664, limits=Limits(2, 5.24)).violations, [])

    def test_wiped_disk_with_old_clock(self) -> None:
        """A server whose incarnation decreased can rejoin."""
        wiped = ClusterScenario("w", "", (Registers,), (nemeses.wipes,), fault_phase_s=(8.0, 12.0))
        for seed in (3, 6):
            result = wiped.simulate(seed)
            self.collect_garbage()
            self.assertEqual(result.violations, [])
            self.assertGreater(result.counts["rejoins"], 1)

    @second_tier
    def test_elections(self) -> None:
        self.assert_no_violations("elections", range(2))

    @second_tier
    def test_services(self) -> None:
        self.assert_no_violations("services", range(1, 5))

    @second_tier
    def test_hot(self) -> None:
        self.assert_no_violations("hot", range(2))

    def test_raft(self) -> None:
        """The runs include elections."""
        for scenario in ("raft", "short-terms", "membership"):
            elections = 0.0
            for seed in range(10):
                result = self.simulate(scenario, seed)
                self.assertEqual(result.violations, [], f"{scenario} {seed}")
                elections += result.counts["elections"]
            self.assertGreater(elections, 10)

    @second_tier
    def test_disks(self) -> None:
        self.assert_no_violations("disks", range(2))

    def test_replica_recovers_from_full_disk(self) -> None:
        """A replica whose checkpoint did not fit on the disk continues when there is space."""
        self.assertEqual(self.simulate("disks", 720030).violations, [])


@second_tier
class ShrinkTests(SimulationCase):
    def test_shrink(self) -> None:
        """The result has fewer faults or a shorter fault phase, and fails again."""
        rule = "answer-when-durable"
        failing = self.simulate("storage", 4, rule)
        self.assertTrue(failing.failed)
        with mutant(rule):
            shrunk = shrink(SCENARIOS["storage"], failing, max_runs=8)
        self.assertTrue(shrunk.result.failed)
        self.assertLess(
            shrunk.result.fault_count + shrunk.result.fault_phase_s,
            failing.fault_count + failing.fault_phase_s,
        )
        again = self.simulate("storage", 4, rule, shrunk.limits)
        self.assertEqual(again.digest, shrunk.result.digest)
        self.collect_garbage()
