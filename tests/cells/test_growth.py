"""Requests cost about the same with more data, also after a change. `bench.features` prints such counts."""

from twisted.trial.unittest import SynchronousTestCase

from tests.cells import cold
from tests.cells.growth import after_archiving, after_changes
from tests.tiers import second_tier

# The number of segments in a search index goes up and down.
ALLOWED = 1.25


@second_tier
class GrowthTests(SynchronousTestCase):
    def check(self, small, large):
        grown = {
            name: (counts, large[name])
            for name, counts in small.items()
            if any(new > ALLOWED * old for old, new in zip(counts, large[name], strict=True))
        }
        self.assertEqual(grown, {})

    def test_pages_and_searches(self):
        self.check(after_changes(120), after_changes(300))

    def test_cold_caches(self):
        def counts(size):
            snapshot = cold.account(size)
            return {
                name: (each["round trips"], each["cells"], each["calls"])
                for request in cold.REQUESTS
                for name, each in cold.costs(snapshot, request, with_jobs=False).items()
            }

        self.check(counts(400), counts(1200))

    def test_inbox_after_archiving(self):
        self.check(after_archiving(1600), after_archiving(3200))
