"""`bench.features` has a row for everything, and marks what grows too fast."""

import re
import subprocess
import sys
from contextlib import redirect_stderr
from io import StringIO
from pathlib import Path

from attrs import evolve
from twisted.trial.unittest import SynchronousTestCase

from bench.features import cases, report, sizes
from bench.features.__main__ import main
from bench.features.completeness import gaps
from bench.features.costs import Cost
from bench.features.measuring import CHANGED, JOBS, REPEATED, Result
from bench.features.metered_table import MeteredTable
from bench.features.sizes import USUAL
from tests.processes.cluster import ROOT, program_environment
from tests.rights.attempts import world
from tests.rights.servers import Snapshot
from tests.tiers import second_tier

COST = Cost(ms=4, reads=5, cells=100, writes=0, output=1000)


class CompletenessTests(SynchronousTestCase):
    def test_each_route_command_and_job_has_a_row(self):
        self.assertEqual(list(gaps(world(), cases.everything())), [])

    def test_missing_rows_are_named(self):
        removed = "GET /file/recent", "COMMAND user list", "JOB chat-index"
        left = [each for each in cases.everything() if each.row.request not in removed]
        self.assertEqual(
            [each.partition(" has no row")[0] for each in gaps(world(), left)],
            ["The route GET /file/recent", "The command user list", "The job chat-index"],
        )


class OptionTests(SynchronousTestCase):
    def test_bad_values_are_refused_before_a_cloud_is_built(self):
        for option in ("--only=GET (", "--samples=0", "--processes=0", f"--keep={__file__}"):
            with redirect_stderr(StringIO()) as printed:
                error = self.assertRaises(SystemExit, main, ["--list", option])
            self.assertEqual(error.code, 2)
            self.assertIn(f"argument {option.partition('=')[0]}: ", printed.getvalue())

    def test_an_unreadable_cloud_is_named(self):
        keep = Path(self.mktemp())
        keep.mkdir()
        (keep / "usual-1.pickle").write_bytes(b"cmodule_of_an_earlier_commit\nWorld\n.")
        error = self.assertRaises(SystemExit, sizes.build, [], 1, keep)
        self.assertRegex(error.code, r"usual-1\.pickle cannot be read .* Empty the directory")


class MarkTests(SynchronousTestCase):
    def is_marked(self, **large):
        return report.Growth("row", "items", REPEATED, COST, evolve(COST, **large)).is_marked

    def test_time_and_counts(self):
        for large in ({"ms": 7}, {"reads": 50}, {"cells": 1000}, {"writes": 9}):
            self.assertTrue(self.is_marked(**large), large)
        self.assertFalse(self.is_marked(ms=5.9, reads=8, cells=149))

    def test_growth_of_only_the_stamps_has_a_lesser_mark(self):
        def mark(**large):
            return report.Growth("row", "groups", REPEATED, COST, evolve(COST, **large)).mark

        self.assertEqual(
            [mark(stamps=59), mark(stamps=100), mark(stamps=100, ms=7)], ["", "s", "!"]
        )

    def test_cost_may_follow_the_output(self):
        self.assertFalse(self.is_marked(ms=20, cells=1000, output=5000))
        self.assertTrue(self.is_marked(ms=40, cells=1000, output=5000))

    def test_a_slow_moment_is_measured_again(self):
        def result(**large):
            return Result("row", {USUAL: {JOBS: COST}, "items": {JOBS: evolve(COST, **large)}})

        self.assertTrue(report.worst([result(ms=9)])[0].is_doubtful)
        self.assertFalse(report.worst([result(ms=9, reads=50)])[0].is_doubtful)
        self.assertFalse(report.worst([result(ms=9).with_faster(result(ms=5))])[0].is_marked)

    def test_a_cache_does_not_hide_a_scan(self):
        usual = {REPEATED: COST, CHANGED: COST, JOBS: COST}
        large = usual | {CHANGED: evolve(COST, ms=40), JOBS: evolve(COST, ms=8)}
        ranked = report.worst([Result("row", {USUAL: usual, "items": large})])
        self.assertEqual([(x.state, x.factor) for x in ranked], [(CHANGED, 10), (JOBS, 2)])


class TableTests(SynchronousTestCase):
    def test_roll_back_restores_cells_and_stamps(self):
        table, do = MeteredTable(Snapshot({})), self.successResultOf

        def state():
            return do(table.scan(b"row")).cells, do(table.row_stamps([b"row", b"new"]))

        do(table.put(b"row", b"a", b"1"))
        do(table.put(b"row", b"b", b"1"))
        table.keep_changes()
        before = state()
        for row, column in ((b"row", b"a"), (b"row", b"a"), (b"row", b"c"), (b"new", b"a")):
            do(table.put(row, column, b"2"))
        do(table.delete(b"row", b"b"))
        self.assertNotEqual(state()[1], before[1])
        table.roll_back()
        self.assertEqual(state(), before)


@second_tier
class RunTests(SynchronousTestCase):
    def run_bench(self, *arguments):
        done = subprocess.run(
            [sys.executable, "-m", "bench.features", "--dimension=people", *arguments],
            cwd=ROOT,
            env=program_environment(),
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done

    def test_commands_and_jobs_succeed_and_clouds_are_reused(self):
        keep = f"--keep={Path(self.mktemp()).resolve()}"
        first = self.run_bench(keep, "--only=^(commands|jobs|post):", "--samples=1", "--top=999")
        self.assertIn("built people", first.stderr)
        self.assertRegex(first.stdout, r"\| people \| jobs \|.* \| post: SMTP ")
        second = self.run_bench(keep, "--only=GET /admin/users.csv", "--show")
        self.assertNotIn("built", second.stderr)
        self.assertRegex(second.stdout, r"people, changed: .* calls\n  (get|scan|stamps)")
        usual, large = re.search(r"→.* \| ([\d,]+) → ([\d,]+) \| console", second.stdout).groups()
        self.assertGreater(int(large.replace(",", "")), 5 * int(usual.replace(",", "")))
