"""When a follower reads."""

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.follower import RETRY_S, Follower
from penncloud.store.table import Unavailable
from tests.harness.costs import CountingTable

INTERVAL_S = 0.25


class FollowerTests(SynchronousTestCase):
    """Each test begins during the first read."""

    def setUp(self):
        self.table, self.clock, self.reads, self.failures = CountingTable(), Clock(), [], []
        self.follower = Follower(
            self.table, self.clock, self.read, INTERVAL_S, failed=self.failures.append
        )
        self.follower.watch([b"a"])
        self.assertEqual(self.reads_after(0), 1)

    def read(self):
        self.reads.append(Deferred())
        return self.reads[-1]

    def write(self, row=b"a"):
        return self.successResultOf(self.table.put(row, b"column", b""))

    def reads_after(self, seconds):
        self.clock.advance(seconds)
        return len(self.reads)

    def test_changes_during_a_read_share_the_next_one(self):
        for _ in range(3):
            self.write()
        self.follower.read_soon(5)
        self.assertEqual(self.reads_after(1), 1)
        self.reads[0].callback(None)
        self.assertEqual(self.reads_after(0), 2)
        self.reads[1].callback(None)
        self.assertEqual(self.reads_after(60), 2)

    def test_reads_keep_their_interval(self):
        self.reads[0].callback(None)
        self.write()
        self.assertEqual([self.reads_after(INTERVAL_S / 2) for _ in range(2)], [1, 2])

    def test_own_write_causes_no_read_but_that_of_another_does(self):
        self.follower.skip_own_write(b"a", self.write())
        self.write()
        self.reads[0].callback(None)
        self.assertEqual(self.reads_after(1), 2)
        self.follower.skip_own_write(b"a", self.write())
        self.reads[1].callback(None)
        self.assertEqual(self.reads_after(1), 2)

    def test_late_reports_of_own_writes_cause_no_read(self):
        reports = []
        self.patch(self.table, "watch", lambda row, callback: reports.append(callback))
        self.follower.watch([b"b"])
        for version in (1, 2):
            self.follower.skip_own_write(b"b", version)
        self.reads[0].callback(None)
        self.reads_after(1)
        reports[0](1)
        reports[0](2)
        self.assertEqual(self.reads_after(1), 1)
        reports[0](3)
        self.assertEqual(self.reads_after(1), 2)

    def test_only_a_temporary_error_repeats_the_read(self):
        self.reads[0].errback(Unavailable("down"))
        self.assertEqual([self.reads_after(RETRY_S / 2) for _ in range(2)], [1, 2])
        self.reads[1].errback(ValueError())
        self.assertEqual(self.reads_after(60), 2)
        self.assertEqual([each.type for each in self.failures], [ValueError])

    def test_row_that_is_no_longer_watched_causes_no_read(self):
        self.reads[0].callback(None)
        self.follower.watch([])
        self.write()
        self.assertEqual(self.reads_after(60), 1)

    def test_stopping_during_a_read_leaves_no_timer(self):
        self.write()
        self.follower.stop()
        self.reads[0].callback(None)
        self.assertEqual(self.clock.getDelayedCalls(), [])
