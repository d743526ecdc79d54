"""Metrics of a storage server for Prometheus."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from attrs import frozen
from prometheus_client import CollectorRegistry
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from penncloud.store.server.checkpoints import CheckpointTransfers
from penncloud.store.server.factory import KeyValueFactory
from penncloud.store.server.lifecycle import ReplicaLifecycle
from penncloud.store.server.quarantine import Quarantine
from penncloud.store.server.replicas import Replicas
from penncloud.store.server.router import RequestRouter
from penncloud.store.server.space import DiskSpace


@frozen
class StorageCollector(Collector):
    """Reads the state of the server when metrics are requested."""

    router: RequestRouter
    connections: KeyValueFactory
    replicas: Replicas
    lifecycle: ReplicaLifecycle
    transfers: CheckpointTransfers
    quarantine: Quarantine
    space: DiskSpace

    def describe(self) -> Iterable[Metric]:
        return self.collect()

    def collect(self) -> Iterable[Metric]:
        served = self.router.served_tablets
        drivers = self.replicas.drivers.values()
        space = self.space.of_disks()
        yield _counter("requests", "Requests by kind", "kind", self.router.counts)
        for name, description, value in (
            ("tablets", "Tablets of which this server is primary", len(served)),
            (
                "in_flight_bytes",
                "Size of the mutations that are not committed yet",
                sum(tablet.in_flight_bytes for tablet in served),
            ),
            (
                "data_bytes",
                "Size of the tablets of which this server is primary",
                sum(driver.size_bytes for driver in drivers if driver.tablet.is_serving),
            ),
            ("disk_free_bytes", "Free space on the disk", space.data.free_bytes),
            ("disk_capacity_bytes", "Size of the disk", space.data.capacity_bytes),
            ("content_free_bytes", "Free space for contents", space.for_contents.free_bytes),
            (
                "content_capacity_bytes",
                "Size of the disk with the contents",
                space.for_contents.capacity_bytes,
            ),
            ("connections", "Connections of clients", len(self.connections.connections)),
            ("watched_rows", "Watched rows", self.router.watched_rows),
            ("replicas", "Replicas of tablets on this server", len(drivers)),
            (
                "uninitialized_replicas",
                "Replicas without valid data, which are copied from other servers",
                sum(driver.uninitialized for driver in drivers),
            ),
            (
                "frozen_tablets",
                "Tablets that refuse mutations because they are being split",
                sum(tablet.is_frozen for tablet in served),
            ),
            ("transfers", "Copies of tablets in progress", self.transfers.in_progress),
            ("quarantine_bytes", "Size of the quarantine", self.quarantine.size_bytes),
            (
                "space_level",
                "Free disk space. 0: enough, 1: large writes are refused, 2: only small writes are accepted",
                self.space.level,
            ),
        ):
            yield GaugeMetricFamily(f"penncloud_storage_{name}", description, value=value)
        transferred = {
            "sent": self.transfers.sent_bytes,
            "received": self.transfers.received_bytes,
        }
        yield _counter("transferred_bytes", "Copied bytes by direction", "direction", transferred)
        for name, description, value in (
            ("splits", "Tablets that were split on this server", self.lifecycle.splits),
            (
                "quarantined_entries",
                "Log entries that were moved to the quarantine",
                self.quarantine.entries_kept,
            ),
        ):
            yield CounterMetricFamily(f"penncloud_storage_{name}_total", description, value=value)


def _counter(name: str, description: str, label: str, values: Mapping[str, int]) -> Metric:
    """Return counters with one label."""
    family = CounterMetricFamily(f"penncloud_storage_{name}_total", description, labels=[label])
    for key, value in values.items():
        family.add_metric([key], value)
    return family


def export(registry: CollectorRegistry, collector: StorageCollector) -> None:
    registry.register(collector)
