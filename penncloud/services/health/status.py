"""The cloud's health status for administrators: a one-line summary, findings and accepted warnings.

An *accepted* warning is one that an administrator has dismissed. The module also reports the setup
progress, for a new administrator's checklist.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import Final

import msgspec
from twisted.internet.defer import Deferred
from twisted.python.failure import Failure

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, tr, trn
from penncloud.platform.scheduling.cached_call import CachedCall
from penncloud.services.base.concurrency import both
from penncloud.services.base.findings import LEVELS, Finding, Level, worst_level
from penncloud.services.base.records import MARK, TEXT, RowKind, valid_until
from penncloud.services.cluster.dns_report import read_dns_report
from penncloud.services.common import Common
from penncloud.services.cooperation import ClusterSetup
from penncloud.services.health.checks import DNS, Checks
from penncloud.store.coordinator.machines import by_machine

HEALTH: Final = RowKind("health", "The problems of the cloud.")
ACCEPTED: Final = HEALTH.columns(
    "accepted/ID", TEXT, "the administrator who has accepted this warning"
)
_DNS_PASSED: Final = HEALTH.column("dns-passed", MARK, "the DNS records for mail have been right")
MAX_ACCEPTED: Final = 100
_MARK_AGAIN_S: Final = 3600.0

# The home page waits no longer for the coordinators.
_PATIENCE_S: Final = 0.5


class NoSuchWarning(PennCloudError):
    """There is no such warning to accept or to reopen. The message tells why."""


class Entry(msgspec.Struct, frozen=True):
    """The result of a check. `level` is bad, warn or ok, and `advice` says what to do.

    `id` names the problem. `url` is the path of a page that helps, or empty. `help` is the path of its
    section of the manual. `details` names the affected items, such as damaged files.
    """

    level: Level
    subject: str
    text: str
    advice: str
    id: str
    url: str
    accepted: bool
    help: str = ""
    details: tuple[str, ...] = ()

    @property
    def is_problem(self) -> bool:
        return self.level != "ok" and not self.accepted


class Status(msgspec.Struct, frozen=True):
    """The cloud's health: a one-sentence `summary`, and the worst `level` among the open problems.

    `findings` has the worst first. `checking` names the checks that have no result yet.
    """

    level: Level
    summary: str
    findings: list[Entry]
    checking: list[str]

    @property
    def problems(self) -> list[Entry]:
        return [each for each in self.findings if each.is_problem]

    def including(self, findings: Iterable[Finding]) -> Status:
        return _status([*self.findings, *map(_entry, findings)], self.checking).in_english()

    def in_english(self) -> Status:
        """Return a copy with plain English strings instead of translatable messages."""
        return msgspec.convert(msgspec.to_builtins(self, enc_hook=str), Status)


def is_accepted(finding: Finding, accepted: Collection[str]) -> bool:
    """Return whether a finding is a dismissed warning. It counts again if it becomes serious."""
    return finding.level == "warn" and finding.id in accepted


def _entry(finding: Finding, accepted: Collection[str] = ()) -> Entry:
    return Entry(
        level=finding.level,
        subject=finding.message("subject"),
        text=finding.message("text"),
        advice=finding.message("advice"),
        id=finding.id,
        url=finding.url,
        accepted=is_accepted(finding, accepted),
        help=finding.help,
        details=finding.details,
    )


def _status(entries: Iterable[Entry], checking: Sequence[str]) -> Status:
    ordered = sorted(entries, key=lambda each: LEVELS.index(each.level))
    problems = [each for each in ordered if each.is_problem]
    level = problems[0].level if problems else "ok"
    return Status(level, _summary(problems, checking), ordered, list(checking))


def _summary(problems: Sequence[Entry], checking: Sequence[str]) -> str:
    serious = sum(each.level == "bad" for each in problems)
    warnings = len(problems) - serious
    if serious:
        counted = [trn("{count} critical problem", "{count} critical problems", serious)]
        if warnings:
            counted.append(trn("{count} warning", "{count} warnings", warnings))
        return tr("The cloud needs attention now: it has {problems}.", problems=Listed.of(counted))
    if warnings:
        return trn(
            "The cloud works, but it has {count} warning.",
            "The cloud works, but it has {count} warnings.",
            warnings,
        )
    return (
        tr("No problem so far, but some checks are still running.")
        if checking
        else tr("All is well.")
    )


class Health:
    """Computes the cloud's health status from its checks, and stores which warnings are dismissed."""

    def __init__(self, common: Common, checks: Checks) -> None:
        self.checks = checks
        self._common = common
        self._row = HEALTH.open(common.table)
        self._reading = CachedCall(common.environment.reactor, self.accepted)
        self._accepted: Collection[str] = ()
        self._marking = CachedCall(common.environment.reactor, lambda: self._row.mark(_DNS_PASSED))

    async def status(self, patience_s: float | None = None) -> Status:
        """Return the health status, even if the store is unavailable. See `Checks.run`."""
        return (await self.worded_status(patience_s)).in_english()

    async def worded_status(self, patience_s: float | None = None) -> Status:
        """Like `status`, but with translatable messages instead of plain strings, for a page."""
        checking = Deferred.fromCoroutine(self.checks.run(patience_s))
        await self._reading.refresh(0, patience_s)
        if not isinstance(self._reading.outcome, Failure | None):
            self._accepted = self._reading.outcome
        checkup = await checking
        dns = checkup.results.get(DNS)
        if dns and dns.findings and worst_level(dns.findings) == "ok":
            await self._marking.refresh(_MARK_AGAIN_S, patience_s)
        return _status((_entry(x, self._accepted) for x in checkup.findings), checkup.running)

    async def has_passed_dns(self) -> bool:
        """Return whether `status` has ever found the DNS records right. Raises Unavailable."""
        return bool(await self._row.read(_DNS_PASSED))

    async def accepted(self) -> set[str]:
        """Return the ids of the accepted warnings. Raises Unavailable."""
        return {each.key for each in await self._row.page(ACCEPTED, MAX_ACCEPTED)}

    async def accept(self, actor: str, name: str, patience_s: float | None = None) -> list[str]:
        """Dismiss the warnings with this id or subject until they are resolved, and return their ids.

        Raises NoSuchWarning, Unavailable.
        """
        findings = (await self.checks.run(patience_s)).findings
        named = [each for each in findings if name.strip() in (each.id, each.subject)]
        ids = sorted({each.id for each in named if each.level == "warn"})
        if not ids and worst_level(named) == "bad":
            raise NoSuchWarning(f"“{name}” is a serious problem; only warnings can be accepted")
        if not ids:
            known = ", ".join(sorted({each.id for each in findings if each.level == "warn"}))
            raise NoSuchWarning(f"there is no warning “{name}”; the cloud has {known or 'none'}")
        if len(await self.accepted() | set(ids)) > MAX_ACCEPTED:
            raise NoSuchWarning(f"at most {MAX_ACCEPTED} warnings can be accepted")
        for each in ids:
            await self._row.put(ACCEPTED[each], actor)
            await self._common.audit.record(actor, "accept warning", each)
        return ids

    async def reopen(self, actor: str, name: str) -> list[str]:
        """Undo `accept`, and return the ids. Raises NoSuchWarning, Unavailable."""
        accepted = sorted(await self.accepted())
        ids = [each for each in accepted if name.strip() in (each, each.rpartition(":")[0] or each)]
        if not ids:
            known = ", ".join(accepted) or "none"
            raise NoSuchWarning(f"“{name}” is not accepted; accepted warnings: {known}")
        for each in ids:
            await self._row.delete(ACCEPTED[each])
            await self._common.audit.record(actor, "reopen warning", each)
        return ids


class Setup(ClusterSetup):
    """Reports the progress of the setup, for the checklist of a new administrator."""

    def __init__(self, common: Common, health: Health) -> None:
        self._common = common
        self._health = health
        self._cluster = CachedCall(common.environment.reactor, self._read_cluster)

    async def progress(self) -> tuple[bool, bool]:
        valid_until(0)  # The coordinators have no rows.
        has_records = await self._health.has_passed_dns()
        await self._cluster.refresh(0, _PATIENCE_S)
        outcome = self._cluster.outcome
        has_provider, has_machines = outcome if isinstance(outcome, tuple) else (False, False)
        return has_provider or has_records, has_machines

    async def _read_cluster(self) -> tuple[bool, bool]:
        """Return whether a DNS provider is connected, and whether the cloud has several machines."""
        directory = self._common.directory
        assert directory is not None
        report, view = await both(read_dns_report(directory), directory.view())
        return report is not None, len(by_machine(view.nodes)) > 1
