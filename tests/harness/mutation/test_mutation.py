"""Tests of `scripts/mutate`, with a small module and tests for it."""

import subprocess
import sys
from collections import Counter
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.harness.mutation.command import changed_lines, nearest_tests, summary, usable_modules
from tests.harness.mutation.mutants import Mutant, Target
from tests.harness.mutation.runner import Outcome, Runner, Verdict

SOURCE = """\
def fee(age, notes):
    if age < 18:
        return 0
    notes.append(
        "adult"
    )
    return 5

class Fees(list):
    def clear(self):
        super().clear()
"""
TESTS = """\
from twisted.internet.defer import maybeDeferred
from twisted.trial.unittest import SynchronousTestCase
from fees import fee

class Tests(SynchronousTestCase):
    def test_child(self):
        self.assertEqual(fee(10, []), 0)

    def test_adult(self):
        self.assertEqual(self.successResultOf(maybeDeferred(fee, 30, [])), 5)

    def test_broken(self):
        self.assertEqual(fee(30, []), 4)
"""


def mutant(old, new, **options):
    start = SOURCE.index(old)
    return Mutant("fees", f"{old} -> {new}", 0, start, start + len(old), new, **options)


class RunnerTests(SynchronousTestCase):
    def setUp(self):
        self.directory = Path(self.mktemp()).resolve()
        self.directory.mkdir()
        self.patch(sys, "path", [str(self.directory), *sys.path])
        for name, source in ("fees", SOURCE), ("fees_tests", TESTS):
            (self.directory / f"{name}.py").write_text(source)
            self.addCleanup(sys.modules.pop, name)
        case = import_module("fees_tests").Tests
        tests = {each: case(f"test_{each}") for each in ("child", "adult", "broken")}
        self.runner = Runner({"fees": Target("fees")}, tests, slack_s=0.3)

    def test_finds_the_tests_that_can_notice_a_mutant(self):
        expected = {
            mutant("age < 18", "False", forced=False): ["child"],
            mutant("age < 18", "True", forced=True): ["adult"],
            mutant("18", "19"): ["child", "adult"],
            mutant('notes.append(\n        "adult"\n    )', "pass", is_statement=True): ["adult"],
        }
        self.assertEqual(self.runner.find_reaching(list(expected), ["child", "adult"]), expected)

    def test_tells_assertions_from_crashes_and_timeouts(self):
        tests = ["child", "adult"]
        self.runner.find_reaching([], tests)
        for changed, verdict in (
            (mutant("5", "6"), Verdict(Outcome.ASSERTION, "adult")),
            (mutant("18", "None"), Verdict(Outcome.CRASH, "child")),
            (mutant("5", "age.missing"), Verdict(Outcome.CRASH, "adult")),
            (mutant("5", "all(True for _ in iter(int, 1))"), Verdict(Outcome.TIMEOUT)),
            (mutant("18", "19"), Verdict(Outcome.SURVIVED)),
        ):
            self.assertEqual(self.runner.judge(changed, tests), verdict, changed.name)
        self.assertEqual(self.runner.judge(mutant("5", "6"), []), Verdict(Outcome.UNREACHED))

    def test_a_test_that_fails_anyway_kills_nothing(self):
        verdict = self.runner.judge(mutant("18", "19"), ["broken", "child"])
        self.assertEqual(verdict, Verdict(Outcome.SURVIVED))

    def test_mutant_that_would_change_a_closure_has_no_effect(self):
        changed = mutant("super().clear()", "pass", is_statement=True)
        self.assertEqual(self.runner.judge(changed, ["child"]), Verdict(Outcome.SURVIVED))

    def test_neither_the_file_nor_this_process_changes(self):
        self.runner.judge(mutant("5", "6"), ["adult"])
        self.assertEqual((self.directory / "fees.py").read_text(), SOURCE)
        self.assertEqual(sys.modules["fees"].fee(30, []), 5)


class OperatorTests(SynchronousTestCase):
    skip = None if find_spec("mutmut") else "scripts/mutate has not installed mutmut"

    def test_mutants_of_a_function(self):
        from tests.harness.mutation.operators import mutants_of

        self.assertEqual(
            [(each.line, each.name) for each in mutants_of("fees", f"LIMIT = 1\n{SOURCE}")],
            [
                (3, "fee: age < 18 -> True"),
                (3, "fee: age < 18 -> False"),
                (3, "fee: age < 18 -> age <= 18"),
                (3, "fee: 18 -> 19"),
                (4, "fee: 0 -> 1"),
                (5, 'fee: notes.append( "adult" ) -> pass'),
                (8, "fee: 5 -> 6"),
                (12, "Fees.clear: super().clear() -> pass"),
            ],
        )


class CommandTests(SynchronousTestCase):
    def test_changed_lines(self):
        root = Path(self.mktemp())
        (root / "penncloud").mkdir(parents=True)
        (root / "penncloud/fees.py").write_text(SOURCE)
        for command in (
            "init -q",
            "add .",
            "-c user.name=a -c user.email=a@example.org commit -qm a",
        ):
            subprocess.run(["git", *command.split()], cwd=root, check=True)
        changed = SOURCE.replace("18", "16").replace("        return 0\n", "").replace("5", "(\n6)")
        (root / "penncloud/fees.py").write_text(changed)
        (root / "penncloud/new.py").write_text("a = 1\nb = 2\n")
        expected = {"penncloud.fees": {2, 6, 7}, "penncloud.new": {1, 2}}
        self.assertEqual(changed_lines(root, "HEAD"), expected)

    def test_nearest_tests(self):
        tests = nearest_tests("penncloud.services.identity.logins.revocation")
        self.assertEqual(tests, "tests.services.identity")

    def test_recorded_results_and_other_processes_kill_nothing(self):
        names = ["tests.cells", "tests.processes", "tests/rights/test_table.py"]
        self.assertEqual(usable_modules(names), ["tests.rights.test_table"])

    def test_crashes_and_timeouts_are_no_part_of_the_score(self):
        outcomes = {mutant("5", str(n)): x for n, x in enumerate([*Outcome, Outcome.ASSERTION])}
        rows = list(summary(outcomes, Counter(fees=3)))
        self.assertEqual(rows[-1], "| all | 2 | 1 | 1 | 1 | 1 | 3 | 50.0% |")
