from __future__ import annotations

from typing import cast

import msgspec
from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram
from prometheus_client.parser import text_string_to_metric_families
from twisted.internet.task import Clock
from twisted.internet.testing import StringTransport
from twisted.logger import ILogObserver, LogEvent, globalLogPublisher
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.monitoring.metrics import (
    Family,
    exposition,
    families_of,
    metrics_site,
)


class MetricsSiteTests(SynchronousTestCase):
    def setUp(self) -> None:
        registry = CollectorRegistry()
        Counter("penncloud_things", "Things.", registry=registry).inc(3)
        self.readiness_error = ""
        self.site = metrics_site(registry, Clock(), lambda: self.readiness_error)
        self.site.startFactory()
        self.addCleanup(self.site.stopFactory)

    def _get(self, path: str) -> str:
        channel = self.site.buildProtocol(None)
        assert channel is not None
        transport = StringTransport()
        channel.makeConnection(transport)
        request = f"GET {path} HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n"
        channel.dataReceived(request.encode())
        return bytes(transport.value()).decode()

    def test_pages(self) -> None:
        self.assertIn("penncloud_things_total 3.0", self._get("/metrics"))
        self.assertIn("200 OK", self._get("/healthz"))
        self.assertIn("404", self._get("/nothing"))

    def test_requests_are_not_logged(self) -> None:
        events: list[LogEvent] = []
        observer = cast(ILogObserver, events.append)
        globalLogPublisher.addObserver(observer)
        self.addCleanup(globalLogPublisher.removeObserver, observer)
        self._get("/metrics")
        self.assertEqual(events, [])

    def test_readiness(self) -> None:
        self.assertIn("200 OK", self._get("/readyz"))
        self.readiness_error = "no coordinator leads"
        answer = self._get("/readyz")
        self.assertIn("503", answer)
        self.assertIn("no coordinator leads", answer)
        self.assertIn("200 OK", self._get("/healthz"))


class WorkerMetricsTests(SynchronousTestCase):
    def _registry(self, count: int) -> CollectorRegistry:
        registry = CollectorRegistry()
        Counter("penncloud_things", "Things.", ["kind"], registry=registry).labels("a").inc(count)
        Histogram("penncloud_wait_seconds", "Waits.", registry=registry).observe(count)
        return registry

    def test_samples_of_workers_have_a_label(self) -> None:
        others = {
            "1": families_of(self._registry(1)),
            "2 retiring": families_of(self._registry(2)),
        }
        text = exposition(self._registry(5), others).decode()
        self.assertEqual(text.count("# TYPE penncloud_things_total counter"), 1)
        self.assertIn('penncloud_things_total{kind="a"} 5.0', text)
        self.assertIn('penncloud_things_total{kind="a",worker="1"} 1.0', text)
        self.assertIn('penncloud_things_total{kind="a",worker="2 retiring"} 2.0', text)
        self.assertIn('penncloud_wait_seconds_bucket{le="+Inf",worker="1"} 1.0', text)
        self.assertTrue(list(text_string_to_metric_families(text)))

    def test_special_numbers(self) -> None:
        registry = CollectorRegistry()
        for name, value in (("up", float("inf")), ("none", float("nan")), ("tiny", 1e-300)):
            Gauge(name, "", registry=registry).set(value)
        told = msgspec.json.encode(families_of(registry))
        again = msgspec.json.decode(told, type=list[Family])
        text = exposition(CollectorRegistry(), {"1": again}).decode()
        for line in ('up{worker="1"} +Inf', 'none{worker="1"} NaN', 'tiny{worker="1"} 1e-300'):
            self.assertIn(line, text)
