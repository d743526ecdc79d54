"""Random simulations: all guarantees hold, and broken rules are detected.

`python -m tests.store.replication.test_random FIRST LAST` runs longer simulations with these seeds, and
prints statistics.
"""

from __future__ import annotations

import sys
from collections import Counter
from time import process_time

from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.replication.state import Options
from tests.harness.mutants import mutant
from tests.long import IS_LONG
from tests.store.replication.checker import Violation
from tests.store.replication.simulation import Simulation


def run(seed: int, seconds: float, focus: str = "") -> Simulation:
    """Simulate faults for a time, and then the recovery."""
    simulation = Simulation(seed, focus=focus)
    try:
        simulation.run(seconds)
        simulation.converge()
    except Violation as violation:
        raise Violation(f"seed {seed} at {simulation.now:.4f} s: {violation}") from violation
    return simulation


class PropertyTests(SynchronousTestCase):
    def test_guarantees_hold(self) -> None:
        """No guarantee is violated, and there were enough faults of each kind."""
        seen: Counter[str] = Counter()
        for seed in range(60 if IS_LONG else 32):
            seen += run(seed, 20.0).counts
        self.assertGreater(seen["writes"], 3000)
        self.assertGreater(seen["reads"], 2000)
        for kind in (
            "takeovers",
            "crashes",
            "rejoins",
            "checkpoints installed",
            "wipes",
            "hand-overs",
        ):
            self.assertGreater(seen[kind], 10, kind)

    def test_reproducible(self) -> None:
        """A failing seed can be repeated."""
        self.assertEqual(run(7, 10.0).counts, run(7, 10.0).counts)

    def test_async_mode(self) -> None:
        """Acknowledged writes are committed or in quarantine."""
        lost = 0
        for seed in range(25):
            simulation = Simulation(
                seed, options=Options(mode="async", async_max_lag=20, stuck_s=2.0)
            )
            simulation.weights["wipe"] = 0.0
            simulation.run(15.0)
            simulation.converge()
            simulation.run(1.0)
            kept = {entry.request for entry in simulation.checker.committed}
            disks = [host.disk for host in simulation.hosts.values()]
            on_disk = {e.request for disk in disks for e in (*disk.quarantine, *disk.entries)}
            for request in simulation.checker.answered_early:
                if request not in kept:
                    lost += 1
                    self.assertIn(request, on_disk, f"seed {seed}: request {request} vanished")
        self.assertGreater(lost, 0, "no acknowledged write was lost")

    def test_abort(self) -> None:
        """With fewer than `min_members` members, writes are refused and never committed."""
        aborted = 0
        for seed in range(40 if IS_LONG else 15):
            simulation = Simulation(
                seed, options=Options(min_members=2, stuck_s=2.0), focus="crash cut start mend"
            )
            simulation.run(15.0)
            simulation.converge()
            aborted += simulation.checker.aborted
        self.assertGreater(aborted, 0)


class MutantTests(SynchronousTestCase):
    """Simulations with one broken rule must find a violation."""

    def check_detected(self, rule: str, seeds: int, seconds: float = 20.0, focus: str = "") -> None:
        with mutant(rule):
            for seed in range(seeds):
                try:
                    run(seed, seconds, focus)
                except Violation:
                    return
        self.fail(f"{rule} was broken and not detected with {seeds} seeds")

    def test_dedup(self) -> None:
        """Broken rule: retries are executed again."""
        self.check_detected("dedup", 5)

    def test_seal(self) -> None:
        """Broken rule: members accept entries from a replaced primary."""
        self.check_detected("seal", 5)

    def test_ack_after_sync(self) -> None:
        """Broken rule: members acknowledge entries that are not on disk."""
        self.check_detected("ack-after-sync", 5)

    def test_every_member(self) -> None:
        """Broken rule: a majority is enough to commit, so a member without the entry can become primary."""
        self.check_detected("every-member", 5)

    def test_own_sync(self) -> None:
        """Broken rule: the primary commits entries that are not on its own disk."""
        self.check_detected("own-sync", 5)

    def test_promise(self) -> None:
        """Broken rule: a new primary does not wait for the leases of the old one."""
        self.check_detected("promise", 20, 10.0, "stale_primary mend")

    def test_restart_wait(self) -> None:
        """Broken rule: a restarted replica does not wait for leases that it may have granted."""
        self.check_detected("restart-wait", 40, 10.0, "stale_primary mend")

    def test_lease(self) -> None:
        """Broken rule: a primary answers reads without leases."""
        self.check_detected("lease", 5, 10.0, "stale_primary mend")

    def test_revocation(self) -> None:
        """Broken rule: a replica that follows a new primary extends the lease of the old one."""
        self.check_detected("revocation", 40, 10.0, "quiet_takeover mend")

    def test_lost_revocation(self) -> None:
        """Broken rule: a primary does not notice that a revocation was lost."""
        self.check_detected("lost-revocation", 100, 10.0, "quiet_takeover mend")

    def test_joint(self) -> None:
        """Broken rule: entries are committed without a learner while it becomes a member."""
        self.check_detected("joint", 20)

    def test_members_only(self) -> None:
        """Broken rule: a replica that is no member becomes primary."""
        self.check_detected("members-only", 20)

    def test_compare_and_set(self) -> None:
        """Broken rule: there are two configurations with the same epoch."""
        self.check_detected("compare-and-set", 20)

    def test_uninitialized_is_no_member(self) -> None:
        """Broken rule: a replica that has lost its disk counts as member with an empty log."""
        self.check_detected(
            "uninitialized-is-no-member", 40, 15.0, "wipe wipe crash crash stop start"
        )

    def test_decide_on_prepared(self) -> None:
        """Broken rule: a CPUT ignores uncommitted values."""
        self.check_detected("decide-on-prepared", 20)


def main(first: int, last: int) -> None:
    seen: Counter[str] = Counter()
    simulated_s, began = 0.0, process_time()
    for seed in range(first, last):
        simulation = run(seed, 60.0)
        seen += simulation.counts
        simulated_s += simulation.now
    spent_s = process_time() - began
    print(
        f"{last - first} seeds, {simulated_s / 3600:.1f} simulated hours, {spent_s:.0f} CPU seconds"
    )
    print(", ".join(f"{kind} {count}" for kind, count in sorted(seen.items())))


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
