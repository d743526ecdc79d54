"""Collects the results and times of a run, and prints them."""

from __future__ import annotations

import threading
from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final, TextIO

_SLOWEST: Final = 15
_FAILED: Final = ("FAIL", "ERROR")


@dataclass
class Times:
    wall_s: float = 0
    processor_s: float = 0


@dataclass
class _PhaseTimes:
    # From the start to the end of each of its processes, which can overlap.
    spans: list[tuple[float, float]] = field(default_factory=list)
    processor_s: float = 0

    def total(self) -> Times:
        starts, ends = zip(*self.spans, strict=True)
        return Times(max(ends) - min(starts), self.processor_s)


class Report:
    """Several threads can add to a report. A command counts as a test."""

    def __init__(self, output: TextIO) -> None:
        self._output = output
        self._lock = threading.Lock()
        self._outcomes: Counter[str] = Counter()
        self._details: list[tuple[str, str, str]] = []
        self._phases: defaultdict[str, _PhaseTimes] = defaultdict(_PhaseTimes)
        self.modules: defaultdict[str, Times] = defaultdict(Times)

    @property
    def has_passed(self) -> bool:
        return self._outcomes.total() > 0 and not any(self._outcomes[x] for x in _FAILED)

    def add_result(self, test: str, outcome: str, text: str = "") -> None:
        with self._lock:
            self._outcomes[outcome] += 1
            self._print(f"{test} ... [{outcome}]")
            if outcome != "OK":
                self._details.append((outcome, test, text))
            if outcome in _FAILED:
                self._print(text)

    def add_module(self, module: str, wall_s: float, processor_s: float) -> None:
        with self._lock:
            self.modules[module].wall_s += wall_s
            self.modules[module].processor_s += processor_s

    def add_process(self, phase: str, start_s: float, end_s: float, processor_s: float) -> None:
        with self._lock:
            self._phases[phase].spans.append((start_s, end_s))
            self._phases[phase].processor_s += processor_s

    def finish(self, wall_s: float, warnings: Iterable[str] = ()) -> None:
        """Print the summary. The most important part is last, because viewers often show only the end."""
        failed = [each for each in self._details if each[0] in _FAILED]
        for outcome, test, text in [*(x for x in self._details if x not in failed), *failed]:
            self._print(f"{'=' * 79}\n[{outcome}] {test}\n{text}")
        phases = {name: times.total() for name, times in self._phases.items()}
        phases["whole run"] = Times(wall_s, sum(each.processor_s for each in phases.values()))
        slowest = {
            name
            for key in (lambda x: self.modules[x].wall_s, lambda x: self.modules[x].processor_s)
            for name in sorted(self.modules, key=key)[-_SLOWEST:]
        }
        in_order = sorted(slowest, key=lambda name: -self.modules[name].wall_s)
        self._print_table("slowest modules", {name: self.modules[name] for name in in_order})
        self._print_table("phases", phases)
        self._print("")
        for warning in warnings:
            self._print(warning)
        for outcome, test, _ in failed:
            self._print(f"{test} ... [{outcome}]")
        names = {"SKIPPED": "skips", "FAIL": "failures", "ERROR": "errors", "OK": "successes"}
        counts = [f"{name}={self._outcomes[x]}" for x, name in names.items() if self._outcomes[x]]
        self._print(f"Ran {self._outcomes.total()} tests in {wall_s:.3f}s\n")
        self._print(f"{'PASSED' if self.has_passed else 'FAILED'} ({', '.join(counts)})")

    def _print_table(self, title: str, rows: dict[str, Times]) -> None:
        self._print(f"\n{'wall s':>8} {'CPU s':>12}  {title}")
        for name, times in rows.items():
            self._print(f"{times.wall_s:8.1f} {times.processor_s:12.1f}  {name}")

    def _print(self, text: str) -> None:
        print(text, file=self._output, flush=True)
