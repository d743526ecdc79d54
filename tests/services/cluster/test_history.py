"""The history that the graphs show, from the metrics of servers that restart, fall silent and stop."""

from attrs import define, field
from prometheus_client import Counter, Gauge, Histogram
from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.platform.monitoring.metrics import (
    WAIT_BOUNDS_MS,
    exposition,
    families_of,
    process_registry,
)
from penncloud.services.cluster.history import RANGES, DiskUse, History
from penncloud.services.health.reports import parse_metrics
from penncloud.store.client.directory import NodeInfo
from tests.harness.costs import CountingTable

HOUR_S, DAY_S = 3600, 86_400
MIDNIGHT = 1_700_006_400.0


class Process:
    """The metrics of a server or worker of any role."""

    def __init__(self, now):
        self.registry = registry = process_registry(now)
        buckets = [each / 1000 for each in WAIT_BOUNDS_MS]
        self.waits = Histogram(
            "penncloud_http_wait_seconds", "", buckets=buckets, registry=registry
        )

    def counter(self, name, *labels):
        return Counter(f"penncloud_{name}", "", labels, registry=self.registry)

    def gauges(self, **values):
        for name, value in values.items():
            Gauge(f"penncloud_storage_{name}", "", registry=self.registry).set(value)

    def answer(self, count, wait_s=0.004):
        for _ in range(count):
            self.waits.observe(wait_s)


@define
class RecordingTable(CountingTable):
    mutations: list = field(factory=list)
    pause: Deferred | None = None

    async def mutate(self, row, operations, **options):
        pause, self.pause = self.pause, None
        if pause is not None:
            await pause
        self.mutations.append(operations)
        return await CountingTable.mutate(self, row, operations, **options)


class HistoryTests(TestCase):
    def setUp(self):
        self.now, self.table = MIDNIGHT + 10, RecordingTable()
        self.history = History(self.table, lambda: self.now)
        self.servers, self.workers, self.silent, self.dead = {}, {}, set(), set()
        self.http = self.start("http-1")

    def start(self, name, worker="", clock_offset_s=0):
        self.now += 0.001
        process = Process(lambda: self.now + clock_offset_s)
        if worker:
            self.workers.setdefault(name, {})[worker] = process
        else:
            self.servers[name] = process
        return process

    def scrape(self):
        nodes = [
            NodeInfo(
                name.partition("-")[0], name, "", 0, 0, "dead" if name in self.dead else "live"
            )
            for name in self.servers
        ]
        samples = {}
        for name in self.servers.keys() - self.silent - self.dead:
            workers = {k: families_of(v.registry) for k, v in self.workers.get(name, {}).items()}
            samples[name] = parse_metrics(exposition(self.servers[name].registry, workers).decode())
        return nodes, samples

    async def read(self, after_s=300):
        self.now += after_s
        await self.history.record(*self.scrape())

    async def requests(self):
        """Return the total, which has to be the same in all ranges."""
        [total] = {(await self.history.series(name)).total.requests for name in RANGES}
        return total

    async def last(self, count, figure="requests", name="3h"):
        return [getattr(each, figure) for each in (await self.history.series(name)).points[-count:]]

    async def test_all_machines_and_workers_are_added(self):
        self.http.answer(1)
        self.start("http-201", clock_offset_s=-5 * HOUR_S).answer(20)
        self.start("http-201", "1").answer(300)
        self.start("http-201", "2").answer(400)
        await self.read()
        self.http.answer(2)
        await self.read()
        await self.read()
        self.assertEqual(await self.requests(), 723)

    async def test_restarted_server_is_counted_from_zero_also_if_it_has_passed_its_old_count(self):
        self.http.answer(10)
        await self.read()
        self.start("http-1").answer(3)
        await self.read()
        self.start("http-1").answer(50)
        await self.read()
        self.assertEqual(await self.requests(), 63)

    async def test_replaced_worker_is_counted_once_under_its_new_label(self):
        old = self.start("http-1", "1")
        old.answer(10)
        await self.read()
        self.workers["http-1"]["1 retiring"] = old
        old.answer(1)
        self.start("http-1", "1").answer(100)
        await self.read()
        self.assertEqual(await self.requests(), 111)

    async def test_counts_of_a_silent_server_are_spread_over_its_silence(self):
        await self.read(290)
        self.silent.add("http-1")
        await self.read(2 * HOUR_S + 300)
        self.silent.clear()
        self.http.answer(26 * 7)
        await self.read()
        self.assertEqual(await self.last(28), [0, *[7] * 26, 0])

    async def test_server_that_returns_to_the_list_is_not_counted_again(self):
        self.http.answer(10)
        await self.read()
        for absence_s in (600, 2 * HOUR_S):
            del self.servers["http-1"]
            await self.read(absence_s)
            self.servers["http-1"] = self.http
            await self.read()
            self.assertEqual((await self.history.series("24h")).total.requests, 10)

    async def test_time_in_which_the_cloud_was_down_is_a_gap_and_idle_time_is_zero(self):
        self.http.answer(5)
        await self.read(100)
        self.now += 900
        self.start("http-1")
        await self.read()
        self.assertEqual(await self.last(6), [None, 5, None, None, 0, 0])

    async def test_overlapping_readings_count_once(self):
        self.http.answer(5)
        await self.read()
        self.http.answer(1)
        stale, pause = self.scrape(), Deferred()
        self.table.pause = pause
        slow = Deferred.fromCoroutine(self.history.record(*stale))
        self.http.answer(10)
        await self.read(1)
        pause.callback(None)
        await slow
        await self.history.record(*stale)
        await self.read()
        self.assertEqual(await self.requests(), 16)

    async def test_clock_that_is_set_back_loses_and_repeats_nothing(self):
        await self.read(HOUR_S)
        self.http.answer(5)
        await self.read()
        self.http.answer(2)
        await self.read(-1000)
        await self.read(1300)
        self.assertEqual(await self.requests(), 7)

    async def test_errors_and_mail(self):
        statuses = self.http.counter("http_requests", "method", "status")
        for status in ("200", "404", "500", "503"):
            statuses.labels("GET", status).inc()
        self.http.answer(4)
        answers = self.start("lb-1").counter("lb_answers", "outcome")
        for outcome in ("proxied", "health", "unavailable", "bad_gateway"):
            answers.labels(outcome).inc(10)
        smtp = self.start("smtp-1")
        messages = smtp.counter("smtp_messages", "code")
        messages.labels("250").inc(3)
        messages.labels("552").inc()
        recipients = smtp.counter("smtp_relay_recipients", "outcome")
        for count, outcome in enumerate(("put_off", "delivered", "refused", "expired"), 1):
            recipients.labels(outcome).inc(count)
        await self.read()
        total = (await self.history.series("30d")).total
        self.assertEqual((total.requests, total.errors), (24, 22))
        self.assertEqual((total.mail_received, total.mail_sent, total.mail_undelivered), (3, 2, 7))

    async def test_percentiles_are_those_of_all_requests(self):
        self.http.answer(80, 0.004)
        self.start("http-2").answer(20, 0.7)
        await self.read(100)
        self.http.answer(1, 60)
        self.now += 200
        await self.read(0)
        self.assertEqual(await self.last(2, "median_ms"), [3.9, None])
        self.assertEqual(await self.last(1, "p95_ms", "30d"), [898.7])

    async def test_sizes(self):
        for name, free in (("storage-1", 750), ("storage-201", 400)):
            self.start(name).gauges(data_bytes=30, disk_free_bytes=free, disk_capacity_bytes=1000)
        await self.read()
        self.silent.add("storage-201")
        await self.read(3 * HOUR_S)
        self.assertEqual(await self.last(2, "data_bytes", "7d"), [60, None])
        self.assertEqual(await self.last(2, "disk_percent", "7d"), [60, 25])
        first, second = (DiskUse(int(self.now) - age_s, 750, 1000) for age_s in (3 * HOUR_S, 0))
        self.assertEqual((await self.history.disks())["storage-1"], [first, second])
        self.assertEqual(await self.history.disks(0.1), {"storage-1": [second]})
        self.dead.add("storage-201")
        await self.read()
        self.assertEqual((await self.history.series("30d")).total.data_bytes, 30)

    async def test_history_is_bounded_and_forgets_what_is_older_than_30_days(self):
        self.http.answer(1000)
        await self.read()
        for _ in range(3):
            self.start("http-1")
            await self.read(20 * DAY_S)
        self.assertEqual((await self.history.series("30d")).total.requests, 0)
        cells = (await self.table.scan(b"history", limit=1000)).cells
        self.assertEqual(len(cells), 255)
        self.assertLess(sum(cell.size for cell in cells), 6000)

    async def test_reading_of_an_idle_cloud_costs_two_reads_and_one_small_write(self):
        self.start("storage-1").gauges(data_bytes=30, disk_free_bytes=1, disk_capacity_bytes=2)
        await self.read(30 * DAY_S)
        await self.read()
        self.table.cost.clear()
        self.table.mutations.clear()
        await self.read()
        [operations] = self.table.mutations
        self.assertLess(sum(len(getattr(each, "value", b"")) for each in operations), 500)
        self.assertEqual(self.table.cost["requests"], 2)
        await self.history.series("30d")
        self.assertEqual(self.table.cost["requests"], 3)
