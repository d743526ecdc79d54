import time
from pathlib import Path

from prometheus_client import CollectorRegistry
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.monitoring.metrics import exposition, families_of
from penncloud.platform.monitoring.saturation import (
    EventLoopCpu,
    report_connections,
    runnable_seconds,
)
from penncloud.services.health.load_findings import check_load
from penncloud.services.health.reports import ServerReport, parse_metrics


def report(server, registry, *workers):
    families = {str(number): families_of(each) for number, each in enumerate(workers, 1)}
    return ServerReport(server, samples=parse_metrics(exposition(registry, families).decode()))


def with_connections(**usages):
    registry = CollectorRegistry()
    for kind, usage in usages.items():
        report_connections(registry, kind, lambda usage=usage: usage)
    return registry


class LoadTests(SynchronousTestCase):
    def test_saturated_core_is_reported_only_while_it_lasts(self):
        seconds = cpu_seconds = 0.0
        worker = CollectorRegistry()
        worker.register(EventLoopCpu(lambda: seconds, lambda: cpu_seconds))

        def after(minutes, share):
            nonlocal seconds, cpu_seconds
            seconds += 60 * minutes
            cpu_seconds += 60 * minutes * share
            return [x.text for x in check_load([report("http-1", CollectorRegistry(), worker)])]

        self.assertEqual(after(1, 1.0), [], "a busy start")
        self.assertEqual(after(60, 0.1), [])
        self.assertEqual(after(1, 0.95), [], "a short peak")
        self.assertEqual(
            after(4, 0.95), ["a process has needed 95% of a core for several minutes: http-1"]
        )
        self.assertEqual(after(5, 0.5), [])

    def test_each_limit_is_judged_for_the_fullest_process(self):
        main = with_connections(web=(10, 4096), mail=(10, 4096), mail_per_address=(1700, 2048))
        workers = [with_connections(web=(count, 4096)) for count in (3000, 3300)]
        found = check_load([report("lb-1", main, *workers)])
        self.assertEqual(
            [(each.level, each.subject, each.text) for each in found],
            [
                ("warn", "lb-1", "web connections: 3300 of at most 4096 in a process"),
                (
                    "warn",
                    "lb-1",
                    "mail client connections from one IP address: 1700 of at most 2048 in a process",
                ),
            ],
        )
        self.assertEqual(check_load([report("lb-1", workers[0], workers[0])]), [])

    def test_time_in_which_a_thread_waits_for_a_core_counts(self):
        statistics = Path(self.mktemp())
        for text, waiting_s in (("7 90000000000 12\n", 90), ("", 0)):
            statistics.write_text(text)
            earliest = time.thread_time() + waiting_s
            found = runnable_seconds(statistics)
            self.assertTrue(earliest <= found <= time.thread_time() + waiting_s, text)

    def test_workers_that_keep_dying(self):
        reports = [
            ServerReport(f"http-{count}", samples={"penncloud_http_workers_failing": count})
            for count in (0, 2)
        ]
        found = [(each.level, each.subject, each.text) for each in check_load(reports)]
        self.assertEqual(found, [("warn", "http-2", "workers that keep dying: 2")])
