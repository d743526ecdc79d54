from __future__ import annotations

from twisted.trial.unittest import SynchronousTestCase

from bench.write_path import Cost, measure
from tests.tiers import second_tier


@second_tier
class WritePathTests(SynchronousTestCase):
    def test_counts(self) -> None:
        """One client's write takes three disk operations, concurrent writes share them.

        Runs are repeatable.
        """

        def counted(clients: int) -> Cost:
            return measure(clients, 0.1)

        alone, several = counted(1), counted(16)
        self.assertLess(abs(alone.disk_operations - 3), 0.3)
        self.assertLess(several.disk_operations, alone.disk_operations / 2)
        again = counted(16)
        self.assertEqual((again.writes, again.events), (several.writes, several.events))
