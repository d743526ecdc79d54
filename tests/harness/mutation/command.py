"""Breaks the changed lines or the named modules in small ways, and reports what the tests miss."""

from __future__ import annotations

import argparse
import gc
import json
import re
import subprocess
import sys
import tomllib
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final
from unittest import TestCase

from twisted.trial._asyncrunner import _iterateTests
from twisted.trial.runner import TestLoader

from tests.harness.mutation.mutants import Mutant, Target
from tests.harness.mutation.runner import Outcome, Runner, Verdict
from tests.running.phases import ROOT, all_phases

_EQUIVALENT: Final = Path(__file__).with_name("equivalent.toml")
_KILLERS: Final = ROOT / "build/mutation/killers.json"
# These compare with recorded results, which are regenerated when they differ, or they read the source.
_NO_KILLERS: Final = (
    "tests.cells.",
    "tests.compatibility.",
    "tests.documentation.",
    "tests.structure.",
)
_HUNK: Final = re.compile(r"^@@ -\S+ \+(\d+)(?:,(\d+))? @@", re.MULTILINE)


def main() -> None:
    # Imported here, because only `scripts/mutate` installs mutmut.
    from tests.harness.mutation.operators import mutants_of

    options = _parse_arguments()
    is_whole = options.modules and not options.since
    lines = {} if is_whole else changed_lines(ROOT, options.since or "HEAD")
    modules = [_module_name(each) for each in options.modules] or list(lines)
    killers = json.loads(_KILLERS.read_text()) if _KILLERS.exists() else {}
    named = _load_tests(usable_modules(options.tests or map(nearest_tests, modules)))
    last = {x.rsplit(".", 2)[0] for each in modules for x in killers.get(each, {}).values()}
    tests = _load_tests(usable_modules(last)) | named
    targets = {each: Target(each) for each in modules}
    equivalent = tomllib.loads(_EQUIVALENT.read_text("utf-8"))
    mutants, skipped = [], Counter()
    for module, target in targets.items():
        found, listed = mutants_of(module, target.source), equivalent.get(module, {})
        for name in listed.keys() - {each.name for each in found}:
            print(f"{_EQUIVALENT.name} lists a mutant that does not exist: {module} {name}")
        found = [each for each in found if is_whole or each.line in lines.get(module, ())]
        mutants += [each for each in found if each.name not in listed]
        skipped[module] = sum(each.name in listed for each in found)
    # A collection in a forked process would copy all pages of its parent.
    gc.freeze()

    runner, verdicts = Runner(targets, tests, options.slack), {}
    try:
        for mutant, verdict in _judge_all(runner, mutants, list(named), killers, options.seconds):
            verdicts[mutant] = verdict.outcome
            killers.setdefault(mutant.module, {})[mutant.name] = verdict.killer
            if verdict.outcome < (Outcome.ASSERTION if options.crashes else Outcome.CRASH):
                place = f"{mutant.module.replace('.', '/')}.py:{mutant.line}"
                print(f"{verdict.outcome.name.lower():9} {place} {mutant.name}", flush=True)
    finally:
        _KILLERS.parent.mkdir(parents=True, exist_ok=True)
        _KILLERS.write_text(json.dumps(killers))
    print(*summary(verdicts, skipped), sep="\n")
    sys.exit(any(each <= Outcome.SURVIVED for each in verdicts.values()))


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/mutate", description=__doc__)
    add = parser.add_argument
    add("modules", nargs="*", help="files or modules to mutate (default: the changed lines)")
    add("--since", help="mutate only the lines that differ from this revision")
    add("--tests", nargs="+", help="packages or modules of tests (default: the nearest package)")
    add("--seconds", type=float, default=5, help="CPU time for the tests of a mutant (default: 5)")
    add("--slack", type=float, default=3, help="extra CPU time before a timeout (default: 3)")
    add("--crashes", action="store_true", help="also list the mutants that only crash the tests")
    return parser.parse_args()


def changed_lines(root: Path, revision: str) -> dict[str, set[int]]:
    """Return the lines of each module that differ from a revision. All lines of an untracked file do."""

    def git(*arguments):
        return subprocess.check_output(["git", *arguments], cwd=root, text=True)

    found = {}
    for path in git(
        "diff", "--name-only", "--diff-filter=d", revision, "--", "penncloud/*.py"
    ).split():
        hunks = _HUNK.findall(git("diff", "--unified=0", revision, "--", path))
        found[_module_name(path)] = {
            int(x) + n for x, count in hunks for n in range(int(count or 1))
        }
    for path in git("ls-files", "--others", "--exclude-standard", "penncloud/*.py").split():
        found[_module_name(path)] = set(range(1, (root / path).read_bytes().count(b"\n") + 1))
    return found


def _module_name(path: str) -> str:
    return path.removesuffix(".py").removesuffix("/__init__").strip("/").replace("/", ".")


def nearest_tests(module: str) -> str:
    """Return the package of tests that corresponds to a module's package, or to the nearest one above it."""
    parts = ["tests", *module.split(".")[1:]]
    while not ROOT.joinpath(*parts, "__init__.py").exists():
        parts.pop()
    return ".".join(parts)


def usable_modules(names: Iterable[str]) -> list[str]:
    """Return the named modules, and those in the named packages, that may kill mutants."""
    prefixes = tuple(f"{_module_name(each)}." for each in names)
    # A mutant exists in one process only, so tests that start servers cannot see it.
    modules = (each for each in all_phases()["unit"].modules if not each.startswith(_NO_KILLERS))
    return [each for each in modules if f"{each}.".startswith(prefixes)]


def _load_tests(modules: Sequence[str]) -> dict[str, TestCase]:
    return {each.id(): each for each in _iterateTests(TestLoader().loadByNames(modules))}


def _judge_all(
    runner: Runner,
    mutants: Sequence[Mutant],
    tests: Sequence[str],
    killers: Mapping[str, Mapping[str, str]],
    budget_s: float,
) -> Iterator[tuple[Mutant, Verdict]]:
    """Try each mutant's last killer, and then the cheapest tests that reach it."""
    remaining = {}
    for mutant in mutants:
        verdict = runner.judge(mutant, [killers.get(mutant.module, {}).get(mutant.name, "")])
        if verdict.outcome == Outcome.ASSERTION:
            yield mutant, verdict
        else:
            remaining[mutant] = verdict
    reaching = runner.find_reaching(list(remaining), tests) if remaining else {}
    recent = []
    for mutant, found in reaching.items():
        # A test that has just killed a neighbor is likely to kill this mutant too.
        chosen, left_s = [each for each in recent if each in found], budget_s
        for test in sorted(set(found) - set(chosen), key=runner.cpu_times_s.get):
            if left_s > 0:
                chosen.append(test)
                left_s -= runner.cpu_times_s[test]
        verdict = max(remaining[mutant], runner.judge(mutant, chosen))
        if verdict.outcome == Outcome.ASSERTION:
            recent = list(dict.fromkeys([verdict.killer, *recent]))[:5]
        yield mutant, verdict


def summary(outcomes: Mapping[Mutant, Outcome], equivalent: Counter[str]) -> Iterator[str]:
    """Yield a Markdown table with a row for each module, and one for all.

    The score is the share of kills by an assertion. Crashes and timeouts count neither for nor against it.
    """
    rows, columns = defaultdict(Counter), sorted(Outcome, reverse=True)
    for mutant, outcome in outcomes.items():
        rows[mutant.module][outcome] += 1
    rows = {**dict(sorted(rows.items())), "all": Counter(outcomes.values())}
    equivalent = Counter(equivalent, all=equivalent.total())
    titles = ["module", *(each.name.lower() for each in columns), "equivalent", "score"]
    yield f"| {' | '.join(titles)} |\n{'|---' * len(titles)}|"
    for module, counts in rows.items():
        judged = counts.total() - counts[Outcome.CRASH] - counts[Outcome.TIMEOUT]
        score = f"{counts[Outcome.ASSERTION] / judged:.1%}" if judged else ""
        cells = [module, *(counts[each] for each in columns), equivalent[module], score]
        yield f"| {' | '.join(map(str, cells))} |"
