"""The trace that the consoles of a process share, on a simulated cluster."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.health import recent_trace
from penncloud.services.health.recent_trace import IDLE_S, RecentTrace
from tests.store.traced_cluster import TracedCluster


class RecentTraceTests(SynchronousTestCase):
    def setUp(self):
        self.cloud = TracedCluster()

    def start(self):
        trace = RecentTrace(self.cloud.reader.environment, self.cloud.reader.directory)
        self.read(trace)
        self.cloud.run(2)
        return trace

    def read(self, trace, cursor=""):
        pages = []
        self.cloud.hosts["auditor"].process.execute(lambda: pages.append(trace.read(cursor)))
        self.cloud.until(lambda: pages)
        return pages[0]

    def write(self):
        version = self.cloud.put(b"row")
        self.cloud.run(2)
        return version

    def test_it_runs_only_while_somebody_reads(self):
        self.assertEqual(self.cloud.traced_servers(), [])
        trace = self.start()
        for _ in range(3):
            self.read(trace)
            self.cloud.run(IDLE_S - 1)
            self.assertEqual(len(self.cloud.traced_servers()), 4)
        self.cloud.run(5)
        self.assertEqual(self.cloud.traced_servers(), [])
        self.assertEqual(self.read(trace).events, [])
        self.cloud.run(2)
        self.assertEqual([each.kind for each in self.read(trace).events], ["NOTE"])

    def test_a_reader_gets_each_event_once_also_from_another_worker(self):
        first, second = self.start(), self.start()
        self.write()
        cursor = self.read(first).cursor
        for trace in (first, second, second, first):
            version = self.write()
            page = self.read(trace, cursor)
            self.assertEqual([each.version for each in page.events][-7:], [version] * 7)
            # The workers' estimates of a server's clock can differ, which repeats the last events.
            self.assertLessEqual(len(page.events), 9)
            cursor = page.cursor
            self.assertEqual(self.read(trace, cursor).events, [])

    def test_writes_are_bounded_and_displace_no_other_events(self):
        self.patch(recent_trace, "MAX_EVENTS", 7)
        trace = self.start()
        self.write()
        version = self.write()
        for cursor in ("", "a_b_c", "a_1_nan", "_"):
            note, *writes = self.read(trace, cursor).events
            self.assertEqual(
                (note.kind, [each.version for each in writes]), ("NOTE", [version] * 7)
            )
