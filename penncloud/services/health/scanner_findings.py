"""Health checks of the virus scanner (clamd)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from penncloud.platform.connections.clamd import ClamdFailed
from penncloud.platform.i18n import Size, tr
from penncloud.services.base.findings import Finding
from penncloud.services.base.virus_scanner import (
    ANSWER_METRIC,
    FAILURE_METRIC,
    INCOMPLETE_METRIC,
    VirusScanner,
)
from penncloud.services.health.reports import ServerReport

SUBJECT: Final = tr("virus scanner")
# A failed scan, and a content that was too large, are reported for this long.
FAILURE_WARN_S: Final = 3600.0
INCOMPLETE_WARN_S: Final = 86_400.0


async def check_clamd(scanner: VirusScanner, max_message_bytes: int) -> list[Finding]:
    """Check from this host that clamd scans, reports its limits, and accepts the maximum message size."""
    address = scanner.address
    try:
        reports_limits = await scanner.reports_limits()
        takes_messages = await scanner.takes(max_message_bytes)
    except ClamdFailed as error:
        text = tr(
            "clamd does not answer at {address}, so incoming mail waits, and outsiders cannot "
            "upload files: {reason}",
            address=address,
            reason=error,
        )
        advice = tr("start clamd, or correct `clamd` in [cluster]")
        return [Finding("bad", SUBJECT, text, advice, "unreachable")]
    findings = []
    if not reports_limits:
        text = tr("clamd lets files and archives pass unchecked if they exceed its limits")
        advice = tr("set `AlertExceedsMax yes` and `ScanArchive yes` in clamd.conf, and restart it")
        findings.append(Finding("warn", SUBJECT, text, advice, "hidden-limits"))
    if not takes_messages:
        text = tr(
            "clamd does not take {size}, so the largest messages are refused",
            size=Size(max_message_bytes),
        )
        advice = tr("raise `StreamMaxLength` in clamd.conf, and restart it")
        findings.append(Finding("warn", SUBJECT, text, advice, "stream-length"))
    return findings or [Finding("ok", SUBJECT, tr("clamd answers at {address}", address=address))]


def check_failures(reports: Sequence[ServerReport], now: float) -> list[Finding]:
    """Warn about servers whose last virus scan failed. Each machine can have its own clamd."""
    failing = [
        each.id
        for each in reports
        if each.highest(FAILURE_METRIC) > max(each.highest(ANSWER_METRIC), now - FAILURE_WARN_S)
    ]
    if not failing:
        return []
    text = tr("the last scan has failed at {servers}", servers=", ".join(sorted(failing)))
    advice = tr("check that clamd is running there, and see the logs of these servers")
    return [Finding("warn", SUBJECT, text, advice, "failures")]


def check_refusals(reports: Sequence[ServerReport], now: float) -> list[Finding]:
    """Warn about messages or files that were refused because clamd could not scan them completely."""
    servers = [x.id for x in reports if x.highest(INCOMPLETE_METRIC) > now - INCOMPLETE_WARN_S]
    if not servers:
        return []
    text = tr("a message or file was refused in the last day, because it exceeds a limit of clamd")
    advice = tr(
        "the log of {servers} names the limit; raise it in clamd.conf if you expect such files",
        servers=", ".join(sorted(servers)),
    )
    return [Finding("warn", SUBJECT, text, advice, "incomplete")]
