from __future__ import annotations

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.harness.torture.clock_skew import set_clock, skewed_clock


class ClockSkewTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.file = Path(self.mktemp())
        self.moment_s = 0.0
        self.now = skewed_clock(self.file, lambda: 1000.0, lambda: self.moment_s)

    def _later(self) -> float:
        self.moment_s += 1.0
        return self.now()

    def test_clock_jumps(self) -> None:
        shown = []
        for ahead_s in (0, 3600, -300, 0):
            set_clock(self.file, ahead_s)
            shown.append(self._later())
        self.assertEqual(shown, [1000.0, 4600.0, 700.0, 1000.0])

    def test_missing_offset_keeps_the_clock(self) -> None:
        """If the file is missing or empty, the last offset stays."""
        self.assertEqual(self._later(), 1000.0)
        set_clock(self.file, 5)
        self.assertEqual(self._later(), 1005.0)
        self.file.write_text("")
        self.assertEqual(self._later(), 1005.0)
