"""Health checks for saturated cores, limits on connections and dying workers. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from penncloud.platform.i18n import Number, tr, trc
from penncloud.platform.monitoring.saturation import (
    CPU_METRIC,
    FAILING_WORKERS_METRIC,
    LIMIT_METRIC,
    OPEN_METRIC,
    ConnectionKind,
)
from penncloud.services.base.findings import Finding
from penncloud.services.health.reports import ServerReport

# Shares of a core, and of a limit.
CPU_WARN_PERCENT: Final = 80
CONNECTIONS_WARN_PERCENT: Final = 80

_MORE_WORKERS: Final = tr("raise `workers` in [http], or add a machine")
_MORE_MACHINES: Final = tr("add a machine, and publish its address in DNS")
_HIGHER_LIMIT: Final = tr("raise `max_connections`, or add a machine")
_PER_CLIENT: Final = tr("raise `max_mail_connections_per_client` in [lb]")
# The name and the advice.
_KINDS: Final[Mapping[ConnectionKind, tuple[str, str]]] = {
    "web": (tr("web connections"), _MORE_WORKERS),
    "web_per_address": (tr("web connections from one IP address"), _MORE_WORKERS),
    "mail": (tr("mail client connections"), _MORE_MACHINES),
    "mail_per_address": (tr("mail client connections from one IP address"), _PER_CLIENT),
    "event_streams": (tr("pages with live updates"), _MORE_WORKERS),
    "sync_clients": (tr("sync clients that wait for changes"), _MORE_WORKERS),
    "editors": (tr("editors of documents"), _MORE_WORKERS),
    "imap": (tr("IMAP connections"), _HIGHER_LIMIT),
    "smtp": (tr("SMTP connections"), _HIGHER_LIMIT),
}


def check_load(reports: Sequence[ServerReport]) -> list[Finding]:
    """Warn of processes that saturate a core, are close to a limit on connections, or keep dying."""
    findings = list(_check_cpu(reports))
    for report in reports:
        findings += _check_connections(report)
        findings += _check_workers(report)
    return findings


def _check_cpu(reports: Sequence[ServerReport]) -> Iterator[Finding]:
    # One finding for all, because the servers of one process report the same.
    percents = {report.id: 100 * report.highest(CPU_METRIC) for report in reports}
    if saturated := [name for name, percent in percents.items() if percent >= CPU_WARN_PERCENT]:
        text = tr(
            "a process has needed {percent}% of a core for several minutes: {servers}",
            percent=Number(round(max(percents.values()))),
            servers=", ".join(saturated),
        )
        advice = tr(
            "unless an import or an upgrade is running, give the machine more cores and workers, or "
            "add a machine"
        )
        yield Finding("warn", trc("what is checked", "CPU"), text, advice, "saturated")


def _check_connections(report: ServerReport) -> Iterator[Finding]:
    for kind, (name, advice) in _KINDS.items():
        # Each worker has its own limit.
        usages = [
            (used, report.samples[key.replace(OPEN_METRIC, LIMIT_METRIC)])
            for key, used in report.samples.items()
            if key.startswith(f'{OPEN_METRIC}{{kind="{kind}"')
        ]
        used, limit = max(usages, default=(0, 0))
        if used and 100 * used >= CONNECTIONS_WARN_PERCENT * limit:
            text = tr(
                "{connections}: {used} of at most {limit} in a process",
                connections=name,
                used=Number(used),
                limit=Number(limit),
            )
            yield Finding("warn", report.id, text, advice, f"connections-{kind}")


def _check_workers(report: ServerReport) -> Iterator[Finding]:
    if count := round(report.highest(FAILING_WORKERS_METRIC)):
        text = tr("workers that keep dying: {number}", number=Number(count))
        advice = tr("find the reason in the log; if memory is short, lower `workers` in [http]")
        yield Finding("warn", report.id, text, advice, "workers")
