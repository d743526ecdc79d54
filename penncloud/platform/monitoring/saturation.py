"""Metrics that show how close a process is to its limits: one core, and its numbers of connections."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final, Literal

from attrs import frozen
from prometheus_client import CollectorRegistry
from prometheus_client.metrics_core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

CPU_METRIC: Final = "penncloud_event_loop_cpu_ratio"
OPEN_METRIC: Final = "penncloud_connections_open"
LIMIT_METRIC: Final = "penncloud_connections_limit"
FAILING_WORKERS_METRIC: Final = "penncloud_http_workers_failing"
# A little less than the interval of the health checks, so that each one sees the time since the last.
CPU_WINDOW_S: Final = 240.0
_SAMPLE_S: Final = 10.0

ConnectionKind = Literal[
    "web",
    "web_per_address",
    "mail",
    "mail_per_address",
    "event_streams",
    "sync_clients",
    "editors",
    "imap",
    "smtp",
]


def runnable_seconds(statistics: Path = Path("/proc/thread-self/schedstat")) -> float:
    """Return the time for which this thread has used a core, or has waited for one.

    Under a CPU quota, or on a machine whose cores are all busy, an overloaded thread mostly waits.
    """
    try:
        waiting_ns = int(statistics.read_text().split()[1])
    except OSError, ValueError, IndexError:  # Not every kernel has these statistics.
        waiting_ns = 0
    return time.thread_time() + waiting_ns / 1e9


class EventLoopCpu(Collector):
    """The share of a core that the collecting thread has recently needed; 0 in the first `CPU_WINDOW_S`.

    Other threads are left out, because they can use other cores. It has no timer: the period begins at the
    latest collection that is `CPU_WINDOW_S` old.
    """

    def __init__(
        self,
        seconds: Callable[[], float] = time.monotonic,
        cpu_seconds: Callable[[], float] = runnable_seconds,
    ) -> None:
        self._seconds = seconds
        self._cpu_seconds = cpu_seconds
        self._samples = deque([(seconds(), cpu_seconds())])

    def collect(self) -> Iterable[Metric]:
        now_s, cpu_s = self._seconds(), self._cpu_seconds()
        samples = self._samples
        if now_s - samples[-1][0] >= _SAMPLE_S:
            samples.append((now_s, cpu_s))
        while len(samples) > 1 and now_s - samples[1][0] >= CPU_WINDOW_S:
            samples.popleft()
        began_s, earlier_cpu_s = samples[0]
        period_s = now_s - began_s
        ratio = (cpu_s - earlier_cpu_s) / period_s if period_s >= CPU_WINDOW_S else 0.0
        return [GaugeMetricFamily(CPU_METRIC, "Recent share of a core.", ratio)]


def report_connections(
    registry: CollectorRegistry, kind: ConnectionKind, usage: Callable[[], tuple[int, int]]
) -> None:
    """Add metrics for a kind of connections. `usage` returns how many are open, and their limit."""
    registry.register(_Connections(kind, usage))


@frozen(eq=False)
class _Connections(Collector):
    _kind: str
    _usage: Callable[[], tuple[int, int]]

    def collect(self) -> Iterable[Metric]:
        families = (
            GaugeMetricFamily(OPEN_METRIC, "Connections that count for a limit.", labels=["kind"]),
            GaugeMetricFamily(LIMIT_METRIC, "The limit for these connections.", labels=["kind"]),
        )
        for family, value in zip(families, self._usage(), strict=True):
            family.add_metric([self._kind], value)
        return families
