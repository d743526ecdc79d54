"""Scans incoming mail and outsiders' uploads for viruses with clamd (ClamAV).

A content is scanned when it is stored completely, and before anybody can read it. So a slow client holds no
connection to clamd. Only a content that clamd has scanned to its end passes.
"""

from __future__ import annotations

import io
import zipfile
from collections.abc import AsyncGenerator, Coroutine, Iterable
from functools import cache, partial
from typing import Any, ClassVar, Final, TypeVar

from prometheus_client.metrics_core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector
from twisted.internet.defer import Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.logger import Logger

from penncloud.platform.connections.clamd import Clamd, ClamdFailed, Content, Verdict
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.fair_queue import FairQueue, QueueFull

_T = TypeVar("_T")

# Connections of one process. clamd has 10 threads by default.
MAX_SCANS: Final = 4
# For waiting and scanning together. Load balancers wait 120 s for a response.
TIMEOUT_S: Final = 100.0
_PROBE_TIMEOUT_S: Final = 10.0
# The MaxFileSize of Debian. A clamd that hides its limits is believed only up to this size.
_USUAL_LIMIT_BYTES: Final = 25 * 1024 * 1024
# More than MaxRecursion can be.
_PROBE_DEPTH: Final = 101

ANSWER_METRIC: Final = "penncloud_scanner_answer_seconds"
FAILURE_METRIC: Final = "penncloud_scanner_failure_seconds"
INCOMPLETE_METRIC: Final = "penncloud_scanner_incomplete_seconds"
_METRICS: Final = {
    ANSWER_METRIC: "Unix time of the last scan that clamd has answered.",
    FAILURE_METRIC: "Unix time of the last scan that has failed.",
    INCOMPLETE_METRIC: "Unix time of the last scan that has reached a limit of clamd.",
}

_log = Logger()


class ScanRefused(PennCloudError):
    """The virus scan has rejected the content. Retrying does not help."""


class VirusFound(ScanRefused):
    """clamd has found a virus or, with AlertEncrypted, encrypted content that it cannot read."""

    def __init__(self, name: str, signature: str) -> None:
        self.is_encrypted = signature.startswith("Heuristics.Encrypted.")
        if self.is_encrypted:
            text = tr(
                "“{name}” was rejected because it is encrypted and cannot be checked for "
                "viruses. Send it without a password.",
                name=name,
            )
        else:
            text = tr(
                "“{name}” was rejected because it contains a virus ({signature}).",
                name=name,
                signature=signature,
            )
        super().__init__(text)
        self.signature = signature


class ScanIncomplete(ScanRefused):
    def __init__(self, name: str) -> None:
        super().__init__(
            tr(
                "“{name}” was rejected because it is too large to be checked for viruses, or "
                "contains too much. Send it in smaller parts.",
                name=name,
            )
        )


class ScannerUnavailable(PennCloudError):
    retryable: ClassVar[bool] = True

    def __init__(self) -> None:
        super().__init__(
            tr("Files cannot be checked for viruses right now. Please try again in a few minutes.")
        )


class VirusScanner(Collector):
    """Scans content with the clamd at `address`. Its metrics report the scanner's state to other servers."""

    def __init__(self, environment: Environment, address: str) -> None:
        self.address = address
        self._environment = environment
        self._clamd = Clamd(environment.reactor, address)
        self._queue = FairQueue(MAX_SCANS)
        self._times = dict.fromkeys(_METRICS, 0.0)

    async def check(self, content: Content, size_bytes: int, *, name: str, client: str) -> None:
        """Scan content for viruses. Raises ScanRefused, ScannerUnavailable, and errors of `content`.

        `name` is for the texts of errors. Clients take turns, and the log names them.
        """
        scan = partial(self._scan, content, size_bytes)
        try:
            verdict = await self._within(TIMEOUT_S, self._queue.run(client, "", scan))
        except QueueFull as error:
            raise ScannerUnavailable from error
        except ClamdFailed as error:
            self._times[FAILURE_METRIC] = self._environment.now()
            _log.warn("clamd at {address}: {error}", address=self.address, error=str(error))
            raise ScannerUnavailable from error
        self._times[ANSWER_METRIC] = self._environment.now()
        if verdict.kind == "passed":
            return
        _log.warn(
            "refused {size} bytes ({client}): {kind}, {name}",
            size=size_bytes,
            client=client,
            kind=verdict.kind,
            name=verdict.name,
        )
        if verdict.kind == "infected":
            raise VirusFound(name, verdict.name)
        self._times[INCOMPLETE_METRIC] = self._environment.now()
        raise ScanIncomplete(name)

    async def reports_limits(self) -> bool:
        """Return whether clamd has the option `AlertExceedsMax` enabled. Raises ClamdFailed.

        Without it, clamd replies "OK" to what it has not scanned. No command tells its configuration, so
        it gets a harmless archive that is nested too deeply.
        """
        archive = await self._environment.run_in_thread(_nested_archive)

        async def content() -> AsyncGenerator[bytes]:
            yield archive

        verdict = await self._within(_PROBE_TIMEOUT_S, self._clamd.scan(content, len(archive)))
        return verdict.kind == "incomplete"

    async def takes(self, size_bytes: int) -> bool:
        """Return whether clamd accepts a content of this size. Raises ClamdFailed."""
        return await self._within(_PROBE_TIMEOUT_S, self._clamd.takes(size_bytes))

    def collect(self) -> Iterable[Metric]:
        return [GaugeMetricFamily(name, _METRICS[name], time) for name, time in self._times.items()]

    async def _scan(self, content: Content, size_bytes: int) -> Verdict:
        verdict = await self._clamd.scan(content, size_bytes)
        may_be_skipped = verdict.kind == "passed" and size_bytes > _USUAL_LIMIT_BYTES
        if may_be_skipped and not await self.reports_limits():
            return Verdict("incomplete", "AlertExceedsMax is off")
        return verdict

    async def _within(self, timeout_s: float, work: Coroutine[Any, Any, _T]) -> _T:
        running = Deferred.fromCoroutine(work)
        try:
            return await running.addTimeout(timeout_s, self._environment.reactor)
        except DeferredTimeout as error:
            raise ClamdFailed(f"no reply within {timeout_s:.0f} s") from error


@cache
def _nested_archive() -> bytes:
    content = b"PennCloud tests whether clamd reports its limits."
    for _ in range(_PROBE_DEPTH):
        packed = io.BytesIO()
        with zipfile.ZipFile(packed, "w", zipfile.ZIP_DEFLATED) as archive:
            archive.writestr("probe", content)
        content = packed.getvalue()
    return content
