"""Refuses connections while this machine is cut off from a cloud that keeps its DNS records.

Clients keep their connections and addresses beyond the TTL. They try another one only after a refusal.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import Any, Final

from twisted.internet.defer import Deferred
from twisted.internet.task import LoopingCall
from twisted.logger import Logger

from penncloud.lb.machines import CUT_OFF_AFTER_S
from penncloud.platform.config import Cluster
from penncloud.platform.errors import PennCloudError
from penncloud.services.cluster.dns_report import read_dns_report
from penncloud.store.client.directory import NodeInfo
from penncloud.store.coordinator.cluster_records import RecordReader

POLL_S: Final = 3.0
# The failover of a database looks the same to all machines, and must close no connection.
WITHOUT_DATABASE_S: Final = 60.0
# If the other machines are dead, the administrator needs the console of this one.
REFUSING_S: Final = 180.0

_log = Logger()


class Refusal:
    """Calls `set_refusing` at the beginning and the end. Records need a majority or the database."""

    def __init__(
        self,
        clock: Any,
        cluster: Cluster,
        records: RecordReader,
        set_refusing: Callable[[bool], None],
    ) -> None:
        self._clock = clock
        self._cluster = cluster
        self._records = records
        self._set_refusing = set_refusing
        self._others: list[NodeInfo] = []
        self._read_at_s = -math.inf  # of the last report about DNS
        self._is_refusing = False
        self._loop = LoopingCall(lambda: Deferred.fromCoroutine(self._poll()))
        self._loop.clock = clock

    def update(self, nodes: Sequence[NodeInfo]) -> None:
        self._others = [x for x in nodes if x.machine not in ("", self._cluster.machine)]
        if self._others and not self._loop.running:
            self._loop.start(POLL_S)

    def stop(self) -> None:
        if self._loop.running:
            self._loop.stop()

    async def _poll(self) -> None:
        must_refuse = False
        try:
            is_in_dns = self._others and await read_dns_report(self._records) is not None
            self._read_at_s = self._clock.seconds() if is_in_dns else -math.inf
        except PennCloudError:
            cut_off_s = self._clock.seconds() - self._read_at_s - self._patience_s()
            must_refuse = 0 <= cut_off_s < REFUSING_S
        if must_refuse != self._is_refusing and self._loop.running:
            self._is_refusing = must_refuse
            _log.warn("cut off: refusing clients" if must_refuse else "accepting clients again")
            self._set_refusing(must_refuse)

    def _patience_s(self) -> float:
        if self._cluster.store.url:
            return WITHOUT_DATABASE_S
        # Storage servers go on without the coordinators.
        return CUT_OFF_AFTER_S if all(x.state == "dead" for x in self._others) else math.inf
