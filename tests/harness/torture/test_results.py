from __future__ import annotations

import random
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from tests.harness.checkers.history import History, Operation
from tests.harness.checkers.workloads import Registers
from tests.harness.torture.chart import svg
from tests.harness.torture.client import TimedHistory
from tests.harness.torture.client_protocol import (
    ClientReport,
    TabletStatus,
    WorkloadReport,
    from_record,
    to_record,
)
from tests.harness.torture.results import (
    FaultRecord,
    Results,
    longest_gap,
    merge_histories,
    read_reports,
    verdict,
)


class _ManualClock:
    """A clock that tests set, in seconds."""

    now_s = 0.0

    def __call__(self) -> float:
        return self.now_s


def _done(
    history: TimedHistory, clock: _ManualClock, span_s: tuple[float, float], *what: Any, result: Any
) -> Operation:
    clock.now_s = span_s[0]
    operation = history.begin("user", span_s[0], *what)
    clock.now_s = span_s[1]
    history.done(operation, result)
    return operation


def _reports(*histories: History, name: str = "registers") -> list[WorkloadReport]:
    return [
        WorkloadReport(name, [to_record(o) for o in history.operations], [])
        for history in histories
    ]


class MergeTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = _ManualClock()
        self.one = TimedHistory(clock=self.clock)
        self.other = TimedHistory(clock=self.clock)

    def _judge(self) -> list[str]:
        workload = Registers(random.Random(1))
        workload.history = merge_histories(_reports(self.one, self.other))
        return workload.check()

    def test_stale_read_in_another_process_is_found(self) -> None:
        _done(self.one, self.clock, (1.0, 2.0), "r", "put", b"new", result=None)
        _done(self.other, self.clock, (2.5, 3.0), "r", "get", result=None)
        self.assertEqual(len(self._judge()), 1)

    def test_read_at_the_same_time_may_be_early(self) -> None:
        """A read that is concurrent with a write may return the old value."""
        _done(self.one, self.clock, (1.0, 2.0), "r", "put", b"new", result=None)
        _done(self.other, self.clock, (1.5, 3.0), "r", "get", result=None)
        self.assertEqual(self._judge(), [])

    def test_same_instant_is_concurrent(self) -> None:
        """A return and an invocation at the same time count as concurrent."""
        _done(self.one, self.clock, (1.0, 2.0), "r", "put", b"new", result=None)
        _done(self.other, self.clock, (2.0, 3.0), "r", "get", result=None)
        self.assertEqual(self._judge(), [])

    def test_serialization(self) -> None:
        """Serialization keeps bytes, tuples and unknown outcomes."""
        conflict = _done(
            self.one, self.clock, (1.0, 2.0), "r", "cput", b"a", b"b", result=(b"\xff",)
        )
        self.one.begin("user", 3.0, "r", "put", b"c")
        path = self.mktemp()
        Path(path).write_bytes(msgspec.msgpack.encode(ClientReport(_reports(self.one))))
        [reports] = read_reports([path])
        back = [from_record(one) for one in reports.operations]
        self.assertEqual(list(map(str, back)), list(map(str, self.one.operations)))
        self.assertEqual(back[0].result, conflict.result)
        self.assertIsNone(back[1].returned)


class ResultsTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = _ManualClock()
        self.history = TimedHistory(clock=self.clock)
        self.results = Results()

    def test_gap_at_the_end(self) -> None:
        """The time after the last answer counts as a gap too."""
        for end_s in (1.0, 1.5, 4.0):
            _done(self.history, self.clock, (end_s - 0.1, end_s), "r", "put", b"", result=None)
        operations = self.history.operations
        self.assertEqual(longest_gap(operations, 0.0, 4.5), (1.5, 4.0))
        self.assertEqual(longest_gap(operations, 0.0, 9.0), (4.0, 9.0))

    def test_a_gap_is_explained(self) -> None:
        """The verdict names the faults during the longest gap."""
        for end_s in (1.0, 2.0, 9.0):
            _done(self.history, self.clock, (end_s - 0.1, end_s), "r", "put", b"", result=None)
        self.results.faults = [
            FaultRecord("kill", "kill all", 2.5, 8.0),
            FaultRecord("pause", "pause one", 0.0, 1.5),
        ]
        self.results.add_round(_reports(self.history), 0.0, 9.0)
        lines = verdict(self.results)
        self.assertIn("longest gap: 2.0 s to 9.0 s, during: kill all (2.5 s to 8.0 s)", lines)

    def test_a_takeover_is_a_new_primary(self) -> None:
        """A new epoch with the same primary, or without one, is not a takeover."""
        for epoch, primary in ((1, "a"), (1, "a"), (2, "a"), (3, ""), (4, "b"), (5, "a")):
            self.results.record_tablets([TabletStatus(7, epoch, primary, 3, "ok")], float(epoch))
        self.assertEqual(self.results.takeovers, [4.0, 5.0])

    def test_counts_and_chart(self) -> None:
        """Operations during faults are counted separately. The chart is valid XML and shows both outcomes."""
        _done(self.history, self.clock, (1.0, 1.1), "r", "put", b"", result=None)
        _done(self.history, self.clock, (5.0, 5.1), "r", "put", b"", result=None)
        self.history.begin("user", 5.5, "r", "put", b"lost")
        self.results.faults.append(FaultRecord("kill", "kill <storage-1>", 4.0, 6.0))
        self.results.takeovers.append(4.5)
        self.results.add_round(_reports(self.history), 0.0, 8.0)
        self.assertEqual(
            self.results.counts,
            {"operations": 3, "ok": 2, "ok during faults": 1, "unknown": 1},
        )
        self.assertIn("all checks passed", verdict(self.results)[-1])
        drawn = ElementTree.fromstring(svg(self.results, "a < b"))
        texts = [text for element in drawn.iter() if (text := element.text)]
        self.assertIn("a < b", texts)
        self.assertIn("kill <storage-1>, 4.0 to 6.0 s", texts)
        colours = [element.get("fill") for element in drawn.iter()]
        self.assertEqual([colours.count("#27ae60"), colours.count("#e74c3c")], [2, 1])

    def test_a_violation_is_the_verdict(self) -> None:
        self.results.add_violations(["round 1: the sum is wrong"])
        lines = verdict(self.results)
        self.assertIn("VIOLATION round 1: the sum is wrong", lines)
        self.assertEqual(lines[-1], "verdict: 1 violations")

    def test_skipped_faults_are_named(self) -> None:
        self.results.counts["faults skipped"] = 9
        self.assertIn("9 faults skipped, because a tablet lacked replicas", verdict(self.results))

    def test_chart_of_an_empty_run(self) -> None:
        ElementTree.fromstring(svg(self.results, "nothing"))
