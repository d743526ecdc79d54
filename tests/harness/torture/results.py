"""Results of a torture run: merged histories, statistics and the printed verdict."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Final

import msgspec
from attrs import define, field, frozen

from tests.harness.checkers.history import History, Operation, Outcome
from tests.harness.torture.client_protocol import (
    ClientReport,
    TabletStatus,
    WorkloadReport,
    from_record,
)

# Operations that change nothing. The longest time without an answered write shows the cost of a
# takeover.
_READS: Final = ("get",)
# The longest gap is explained from this length on, with at most this number of faults.
TOLD_GAP_S: Final = 1.0
_MOST_FAULTS: Final = 4


def read_reports(files: Iterable[str]) -> list[WorkloadReport]:
    """Return the contents of report files."""
    reports: list[WorkloadReport] = []
    for file in files:
        reports += msgspec.msgpack.decode(Path(file).read_bytes(), type=ClientReport).workloads
    return reports


def merge_histories(reports: Iterable[WorkloadReport]) -> History:
    """Merge the histories of several processes by time.

    If one operation returns at the time of another's invocation, they count as concurrent, so that
    no correct history is rejected.
    """
    operations = [from_record(record) for report in reports for record in report.operations]
    operations.sort(key=lambda operation: operation.invoked)
    moments = [(operation.invoked, 0, n) for n, operation in enumerate(operations)]
    moments += [
        (operation.returned, 1, n)
        for n, operation in enumerate(operations)
        if operation.returned is not None
    ]
    moments.sort()
    for tick, (_, ends, number) in enumerate(moments, 1):
        if ends:
            operations[number].returned = tick
        else:
            operations[number].invoked = tick
    return History(operations, len(moments))


@frozen
class FaultRecord:
    """A fault that was applied. Times are seconds since the start of the run."""

    kind: str
    text: str
    from_s: float
    until_s: float

    def __str__(self) -> str:
        return f"{self.text} ({self.from_s:.1f} s to {self.until_s:.1f} s)"


@define
class Results:
    """Data collected during a run. Times are seconds since its start."""

    # Answered and unanswered operations by the second of their invocation.
    answered: Counter[int] = field(factory=Counter)
    unanswered: Counter[int] = field(factory=Counter)
    counts: Counter[str] = field(factory=Counter)
    faults: list[FaultRecord] = field(factory=list)
    takeovers: list[float] = field(factory=list)
    # Longest interval (from, until) without an answered write, and the longest duration of a write.
    longest_gap: tuple[float, float] = (0.0, 0.0)
    slowest_write_s: float = 0.0
    violations: list[str] = field(factory=list)
    notes: list[str] = field(factory=list)
    rounds: int = 0
    _primaries: dict[int, tuple[int, str]] = field(factory=dict)

    # -- collecting -----------------------------------------------------------------------------

    def record_tablets(self, tablets: Sequence[TabletStatus], at_s: float) -> None:
        """Count takeovers by comparing with the previous state of the tablets."""
        for tablet in tablets:
            epoch, primary = self._primaries.get(tablet.id, (0, ""))
            if tablet.epoch <= epoch:
                continue
            if primary and tablet.primary and tablet.primary != primary:
                self.takeovers.append(at_s)
            self._primaries[tablet.id] = tablet.epoch, tablet.primary or primary

    def add_violations(self, texts: Iterable[str]) -> None:
        self.violations += texts

    def add_round(
        self, reports: Sequence[WorkloadReport], begun_s: float, fault_phase_s: float
    ) -> None:
        """Add the reports of a round whose faults began at `begun_s` and lasted `fault_phase_s`."""
        self.rounds += 1
        operations = [from_record(record) for report in reports for record in report.operations]
        faults = [fault for fault in self.faults if fault.until_s >= begun_s]
        for operation in operations:
            self._count(operation, faults)
        writes = [operation for operation in operations if _is_answered_write(operation)]
        gap = longest_gap(writes, begun_s, begun_s + fault_phase_s)
        self.longest_gap = max(self.longest_gap, gap, key=_length_s)
        self.slowest_write_s = max(self.slowest_write_s, *map(_took_s, writes), 0.0)

    def _count(self, operation: Operation, faults: Sequence[FaultRecord]) -> None:
        counts, second = self.counts, int(operation.at_s)
        counts["operations"] += 1
        if operation.outcome is Outcome.UNKNOWN:
            self.unanswered[second] += 1
            counts["unknown"] += 1
        elif operation.outcome is Outcome.FAILED:
            counts["failed"] += 1
        else:
            self.answered[second] += 1
            counts["ok"] += 1
            if isinstance(operation.result, tuple):
                counts["conflicts"] += 1
            if any(fault.from_s <= operation.at_s <= fault.until_s for fault in faults):
                counts["ok during faults"] += 1


def _is_answered_write(operation: Operation) -> bool:
    return operation.outcome is Outcome.DONE and operation.kind not in _READS


def _took_s(operation: Operation) -> float:
    """Return the duration of an operation. Ticks are nanoseconds."""
    assert operation.returned is not None
    return (operation.returned - operation.invoked) / 1e9


def longest_gap(
    answered: Iterable[Operation], from_s: float, until_s: float
) -> tuple[float, float]:
    """Return the longest interval without an answer, including the end of the period."""
    ends = sorted(operation.at_s + _took_s(operation) for operation in answered)
    moments = [from_s, *(end for end in ends if from_s <= end <= until_s), until_s]
    return max(pairwise(moments), key=_length_s)


def _length_s(gap: tuple[float, float]) -> float:
    return gap[1] - gap[0]


def _gap_in_words(results: Results) -> list[str]:
    """Return when the longest gap was and which faults were active."""
    begun_s, ended_s = results.longest_gap
    if ended_s - begun_s < TOLD_GAP_S:
        return []
    then = [f"{f}" for f in results.faults if f.from_s < ended_s and f.until_s > begun_s]
    during = "; ".join(then[:_MOST_FAULTS]) or "no fault"
    more = f"; and {len(then) - _MOST_FAULTS} more" if len(then) > _MOST_FAULTS else ""
    return [f"longest gap: {begun_s:.1f} s to {ended_s:.1f} s, during: {during}{more}"]


def verdict(results: Results) -> list[str]:
    """Return the summary of a run as lines of text."""
    counts = results.counts
    kinds = Counter(fault.kind for fault in results.faults)
    lines = [
        f"{counts['operations']:,} operations in {results.rounds} rounds: {counts['ok']:,} ok"
        f" ({counts['ok during faults']:,} of them during faults, {counts['conflicts']:,} conflicts),"
        f" {counts['unknown']:,} unknown, {counts['failed']:,} failed",
        f"{len(results.faults)} faults"
        + (": " + ", ".join(f"{n} {kind}" for kind, n in sorted(kinds.items())) if kinds else ""),
        f"{len(results.takeovers)} takeovers; longest time without an answered write:"
        f" {_length_s(results.longest_gap):.2f} s;"
        f" slowest answered write: {results.slowest_write_s:.2f} s",
        *_gap_in_words(results),
        *results.notes,
    ]
    if skipped := counts["faults skipped"]:
        lines.append(f"{skipped} faults skipped, because a tablet lacked replicas")
    if results.violations:
        lines += [f"VIOLATION {text}" for text in results.violations]
        lines.append(f"verdict: {len(results.violations)} violations")
    else:
        lines.append("verdict: all checks passed")
    return lines
