"""Prometheus metrics and health checks of a process.

Each server has its own registry, so that several servers in one process do not mix. Names begin
with `penncloud_` and end in their unit or `_total`. Labels never contain user names or paths.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec
from attrs import frozen
from prometheus_client import (
    CollectorRegistry,
    Gauge,
    GCCollector,
    Info,
    PlatformCollector,
    ProcessCollector,
)
from prometheus_client.exposition import CONTENT_TYPE_LATEST, generate_latest
from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector
from twisted.web.resource import Resource
from twisted.web.server import Request, Site

from penncloud.platform.cache import usage_by_name
from penncloud.platform.monitoring.saturation import EventLoopCpu
from penncloud.platform.releases import outdated_libraries, own_release

# The buckets of `penncloud_http_wait_seconds`. The stored history of the graphs has them, too.
WAIT_BOUNDS_MS: Final = (1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000)


def clock_registry(now: Callable[[], float]) -> CollectorRegistry:
    """Return a registry with the clock and the start time, from which the rates of its counters follow."""
    registry = CollectorRegistry()
    clock = Gauge("penncloud_clock_seconds", "Wall clock, in Unix time.", registry=registry)
    clock.set_function(now)
    start = Gauge("penncloud_start_seconds", "When the counters were 0.", registry=registry)
    start.set(now())
    return registry


def process_registry(now: Callable[[], float]) -> CollectorRegistry:
    """Return a registry with general metrics of the process, its version, libraries and clock."""
    registry = clock_registry(now)
    info = Info("penncloud_build", "The running program.", registry=registry)
    release = own_release()
    info.info({"version": release.version})
    date = Gauge("penncloud_release_seconds", "Date of the release.", ["build"], registry=registry)
    date.labels(release.build).set(release.date)
    # Read once, because a process keeps its libraries until it restarts.
    outdated = outdated_libraries(sys.path)
    text = "Libraries that are older than the tested versions."
    libraries = Gauge("penncloud_outdated_libraries", text, ["names"], registry=registry)
    libraries.labels(",".join(outdated)).set(len(outdated))
    ProcessCollector(registry=registry)
    PlatformCollector(registry=registry)
    GCCollector(registry=registry)
    registry.register(_CacheMetrics())
    registry.register(EventLoopCpu())
    return registry


class _CacheMetrics(Collector):
    def collect(self) -> Iterable[Metric]:
        labels = ["cache"]
        hits = CounterMetricFamily("penncloud_cache_hits", "Values found.", labels=labels)
        misses = CounterMetricFamily("penncloud_cache_misses", "Values not found.", labels=labels)
        entries = GaugeMetricFamily("penncloud_cache_entries", "Values kept.", labels=labels)
        size = GaugeMetricFamily("penncloud_cache_bytes", "Estimated memory.", labels=labels)
        for name, usage in usage_by_name().items():
            hits.add_metric([name], usage.hits)
            misses.add_metric([name], usage.misses)
            entries.add_metric([name], usage.entries)
            if usage.size_bytes is not None:
                size.add_metric([name], usage.size_bytes)
        return hits, misses, entries, size


class Sample(msgspec.Struct, array_like=True, frozen=True):
    name: str
    labels: dict[str, str]
    value: str  # text, because JSON has neither NaN nor infinity


class Family(msgspec.Struct, array_like=True, frozen=True):
    """Metric with its samples, as it is sent from one process to another."""

    name: str
    text: str
    kind: str
    samples: list[Sample]


# Returns the metrics of worker processes by the value of their label `worker`.
WorkerMetrics = Callable[[], Mapping[str, Sequence[Family]]]


def families_of(registry: CollectorRegistry) -> list[Family]:
    """Return the current values of a registry."""
    return [
        Family(
            metric.name,
            metric.documentation,
            metric.type,
            [Sample(each.name, dict(each.labels), repr(each.value)) for each in metric.samples],
        )
        for metric in registry.collect()
    ]


@frozen
class _MergedRegistry:
    """Implements the part of CollectorRegistry that `generate_latest` uses."""

    _registry: CollectorRegistry
    _workers: Mapping[str, Sequence[Family]]

    def collect(self) -> Iterable[Metric]:
        merged: dict[str, Metric] = {}
        for metric in self._registry.collect():
            if metric.name not in merged:
                merged[metric.name] = Metric(metric.name, metric.documentation, metric.type)
            merged[metric.name].samples += metric.samples
        for worker, families in self._workers.items():
            for family in families:
                if family.name not in merged:
                    merged[family.name] = Metric(family.name, family.text, family.kind)
                for sample in family.samples:
                    labels = {**sample.labels, "worker": worker}
                    merged[family.name].add_sample(sample.name, labels, float(sample.value))
        return list(merged.values())


def exposition(registry: CollectorRegistry, workers: Mapping[str, Sequence[Family]]) -> bytes:
    """Return the metrics of this process and its workers in Prometheus's text format."""
    merged: Any = _MergedRegistry(registry, workers)
    return generate_latest(merged)


class _MetricsSite(Site):
    def log(self, request: Any) -> None:
        """Skip the access log, because there is a request every few seconds."""


class _Metrics(Resource):
    isLeaf = True

    def __init__(self, registry: CollectorRegistry, worker_metrics: WorkerMetrics) -> None:
        super().__init__()
        self._registry = registry
        self._worker_metrics = worker_metrics

    def render_GET(self, request: Request) -> bytes:
        request.setHeader(b"content-type", CONTENT_TYPE_LATEST.encode())
        return exposition(self._registry, self._worker_metrics())


class _Text(Resource):
    """Page with the status code and the text that a function returns."""

    isLeaf = True

    def __init__(self, render: Callable[[], tuple[int, str]]) -> None:
        super().__init__()
        self._render = render

    def render_GET(self, request: Request) -> bytes:
        code, text = self._render()
        request.setResponseCode(code)
        request.setHeader(b"content-type", b"text/plain; charset=utf-8")
        return text.encode() + b"\n"


def metrics_site(
    registry: CollectorRegistry,
    reactor: Any,
    readiness_error: Callable[[], str] = lambda: "",
    worker_metrics: WorkerMetrics = dict,
) -> Site:
    """Return a site with `/metrics`, `/healthz` and `/readyz`.

    `/healthz` answers while the reactor runs. `/readyz` answers 503 with the text of
    `readiness_error`, if there is one.
    """

    def readiness() -> tuple[int, str]:
        error = readiness_error()
        return (503, error) if error else (200, "ready")

    root = Resource()
    root.putChild(b"metrics", _Metrics(registry, worker_metrics))
    root.putChild(b"healthz", _Text(lambda: (200, "ok")))
    root.putChild(b"readyz", _Text(readiness))
    return _MetricsSite(root, reactor=reactor)
