"""A run executes each test once, and passes only if all have passed."""

import io
import os
import re
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.running.budget import budget_warnings
from tests.running.phases import (
    CI,
    ROOT,
    Phase,
    all_phases,
    every_module,
    mentions_disasters,
    source_of,
)
from tests.running.report import Report, Times
from tests.running.run import Run
from tests.tiers import second_tier

SAMPLES = "tests.running.samples."


class RunTests(SynchronousTestCase):
    def run_phases(self, *phases, cores=1, is_first_tier=False):
        """Return the results as they were printed during the run."""
        self.directory, output = Path(self.mktemp()).absolute(), io.StringIO()
        self.directory.mkdir()
        self.report = Report(output)
        variables = {"PYTHONPATH": str(ROOT), "PENNCLOUD_FIRST_TIER": "1" if is_first_tier else ""}
        Run(self.directory, os.environ | variables, self.report).run(phases, cores)
        results = re.findall(r"^(.*) \.\.\. \[(\w+)\]$", output.getvalue(), re.MULTILINE)
        self.report.finish(1)
        self.output = output.getvalue()
        return sorted((test.rpartition(".")[2], outcome) for test, outcome in results)

    def test_workers_share_the_tests_and_report_each_outcome(self):
        results = self.run_phases(Phase("a", modules=(SAMPLES + "outcomes",), only_computes=False))
        expected = [("test_fails", "FAIL"), ("test_is_skipped", "SKIPPED")]
        expected += [("test_logs_an_error", "ERROR"), ("test_passes", "OK")]
        self.assertEqual(results, expected)
        self.assertFalse(self.report.has_passed)
        for text in ("2 != 3", "KeyError: 'logged'", "no such program"):
            self.assertIn(text, self.output)
        self.assertTrue(
            self.output.endswith("FAILED (skips=1, failures=1, errors=1, successes=1)\n")
        )

    def test_disasters_have_their_own_phase(self):
        phase = Phase("a", modules=(SAMPLES + "outcomes",), has_disasters=True)
        self.assertEqual(self.run_phases(phase), [("test_disaster", "OK")])
        self.assertTrue(self.report.has_passed)

    def test_the_first_tier_leaves_out_what_is_marked_and_takes_samples(self):
        results = self.run_phases(Phase("a", modules=(SAMPLES + "tiers",)), is_first_tier=True)
        expected = [("test_of_a_marked_class", "OK"), ("test_tries_a_sample", "OK")]
        self.assertEqual(results, [*expected, ("test_tries_all_cases", "FAIL")])
        self.assertIn("Unmarked.test_of_a_marked_class", self.output)

    def test_both_tiers_have_all_tests_and_cases(self):
        results = self.run_phases(Phase("a", modules=(SAMPLES + "tiers",)))
        expected = [("test_marked", "OK"), *[("test_of_a_marked_class", "OK")] * 2]
        expected += [("test_tries_a_sample", "FAIL"), ("test_tries_all_cases", "OK")]
        self.assertEqual(results, expected)

    @second_tier
    def test_a_worker_that_ends_within_a_test_fails_the_run_and_is_replaced(self):
        later = Phase("b", modules=(SAMPLES + "outcomes",), has_disasters=True)
        results = self.run_phases(Phase("a", modules=(SAMPLES + "crash",)), later)
        self.assertEqual(results, [("test_disaster", "OK"), ("test_ends_the_process", "ERROR")])

    def test_a_failed_command_shows_its_output_and_the_others_still_run(self):
        results = self.run_phases(Phase("a", ("ls /nowhere", "true")))
        self.assertEqual(results, [("ls /nowhere", "FAIL"), ("true", "OK")])
        self.assertRegex(self.output, "ls: .*/nowhere")

    def test_a_run_without_tests_fails(self):
        self.assertEqual(self.run_phases(Phase("a")), [])
        self.assertFalse(self.report.has_passed)

    @second_tier
    def test_a_detached_server_is_counted_and_ended(self):
        later = Phase("later", modules=(SAMPLES + "outcomes",), has_disasters=True)
        self.run_phases(Phase("serving", modules=(SAMPLES + "detached",)), later)
        self.assertTrue(self.report.has_passed, self.output)
        module = float(re.search(rf"(\S+)  {SAMPLES}detached\n", self.output)[1])
        phase = float(re.search(r"(\S+)  serving\n", self.output)[1])
        self.assertTrue(0.25 <= module <= phase, self.output)
        self.assertLess(float(re.search(r"(\S+)  later\n", self.output)[1]), phase)
        self.assertFalse(Path(f"/proc/{int((self.directory / 'server.pid').read_text())}").exists())


class BudgetTests(SynchronousTestCase):
    def test_only_the_share_of_a_module_counts(self):
        for scale in (1, 100):
            modules = {f"small{n}": Times(processor_s=scale) for n in range(91)}
            modules["large"] = Times(processor_s=9 * scale)
            self.assertEqual(budget_warnings(modules), [])
            modules["large"] = Times(processor_s=13 * scale)
            [warning] = budget_warnings(modules)
            self.assertIn("large takes 12.5% of the CPU time, and the budget is 10%.", warning)

    def test_a_run_over_its_budget_warns_and_passes(self):
        output = io.StringIO()
        report = Report(output)
        report.add_result("a", "OK")
        report.add_module("a", 1, 1)
        report.finish(1, budget_warnings(report.modules))
        self.assertIn("WARNING: a takes 100.0%", output.getvalue())
        self.assertTrue(output.getvalue().endswith("PASSED (successes=1)\n"))


class PhaseTests(SynchronousTestCase):
    def test_each_test_is_in_one_phase_of_ci(self):
        phases = [phase for name, phase in all_phases().items() if name in CI]
        usual = [x for phase in phases if not phase.has_disasters for x in phase.modules]
        disasters = [x for phase in phases if phase.has_disasters for x in phase.modules]
        self.assertEqual(sorted(usual), every_module())
        self.assertEqual(sorted(disasters), list(filter(mentions_disasters, every_module())))

    def test_no_server_with_real_timers_runs_at_low_priority(self):
        sources = {x: source_of(x) for x in every_module()}
        starting = r"(?m)^from tests\.processes\.role_process import"
        with_servers = {name for name, text in sources.items() if re.search(starting, text)}
        self.assertEqual(with_servers.intersection(all_phases()["unit"].modules), set())

    def test_the_workflow_runs_the_first_tier_for_a_change_and_both_every_night(self):
        workflow = (ROOT / ".github/workflows/ci.yml").read_text()
        self.assertRegex(workflow, r"== 'push'.*\n +run: \.ci/run\n")
        self.assertRegex(workflow, r"== 'schedule'.*\n +run: scripts/test --all\n")
