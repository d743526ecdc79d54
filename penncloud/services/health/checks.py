"""Runs the cloud's health checks, for `penncloud doctor`, the overview page and the alerting job.

The checks run concurrently and fail independently. A page shows the results that are ready, so an
unresponsive store or name server delays nothing. A *checkup* is the set of results of all checks.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Coroutine, Mapping, Sequence
from functools import partial
from typing import Any, Final
from urllib.parse import urlsplit

import msgspec
from attrs import frozen
from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform import container
from penncloud.platform.addresses import is_loopback
from penncloud.platform.config import Http, Smtp, parse_address
from penncloud.platform.dns.lookups import DnsClient, configured_resolver
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, message_of, split_advice, tr, trc
from penncloud.platform.releases import Release
from penncloud.platform.resources import version
from penncloud.platform.scheduling.cached_call import CALL_TIMEOUT_S, CachedCall
from penncloud.services.base.concurrency import both, gather
from penncloud.services.base.declarations import Feature
from penncloud.services.base.findings import Finding
from penncloud.services.base.migrations import DataTooNew
from penncloud.services.cluster.admin import StoppedServers
from penncloud.services.cluster.certificates import read_certificate, read_renewal_state
from penncloud.services.cluster.feature import ClusterFeature
from penncloud.services.cluster.history import DiskUse
from penncloud.services.common import Common
from penncloud.services.health import (
    cluster_findings,
    data_findings,
    leftovers,
    load_findings,
    mail_findings,
    network_findings,
    proxy_findings,
    scanner_findings,
    server_findings,
    space_findings,
)
from penncloud.services.health.container_advice import for_container
from penncloud.services.health.help_sections import with_help
from penncloud.services.health.reports import ServerReport, machine_releases, read_reports
from penncloud.services.mail.authentication.dns_records import RecordChecker
from penncloud.services.mail.feature import MailFeature
from penncloud.store.client.directory import ClusterView, NodeInfo
from penncloud.store.coordinator.machines import by_machine
from penncloud.store.placement.capacity import Space
from penncloud.store.table import Unavailable

# The names of checks that others refer to. `FAILURES` has the findings about checks that have failed.
SERVERS: Final = "servers"
SPACE: Final = "space"
JOBS: Final = "jobs"
DNS: Final = "dns"
FAILURES: Final = "failures"
MAX_CHECKED: Final = 200
_DNS_TIMEOUT_S: Final = 15.0
_VIEW_KEPT_S: Final = 0.5
_REPORTS_KEPT_S: Final = 5.0
_NETWORKS_KEPT_S: Final = 300.0
# While a check runs again, its previous result counts for this much longer.
_GRACE_S: Final = 5.0
_HOUR_S: Final = 3600.0

_log = Logger()


@frozen
class Result:
    """The findings of a check. `unknown` has the subjects and ids that it could not assess this time."""

    findings: Sequence[Finding] = ()
    unknown: Collection[str] = ()

    def knows(self, finding: Finding) -> bool:
        return finding.subject not in self.unknown and finding.id not in self.unknown

    def for_container(self) -> Result:
        return Result([for_container(each) for each in self.findings], self.unknown)


@frozen
class Check:
    """A health check. `label` names its subject, `keep_s` is its cache time, `every_s` the job's interval."""

    name: str
    label: str
    run: Callable[[], Coroutine[Any, Any, Result]]
    keep_s: float = 0.0
    every_s: float = 0.0


@frozen
class Checkup:
    """The results by the name of their check, and the labels of the checks that are still running."""

    results: Mapping[str, Result]
    running: Sequence[str]

    @property
    def findings(self) -> list[Finding]:
        return [each for result in self.results.values() for each in result.findings]


class _NoView(Unavailable):
    """The list of servers is unavailable from the coordinators or the database."""


class Checks:
    """Runs the health checks and caches their results.

    `http` and `smtp` are this host's configuration sections, if it has them. Mail servers report their own.
    """

    def __init__(self, common: Common, http: Http | None, smtp: Smtp | None = None) -> None:
        self._common = common
        self._http = http
        self._smtp = smtp
        self._now = common.environment.now
        self._clock = clock = common.environment.reactor
        self._stopped = StoppedServers(common.table)
        self._view = CachedCall(clock, self._read_view)
        self._reports = CachedCall(clock, self._read_reports)
        self._networks = CachedCall(clock, self._read_networks)
        self._address = CachedCall(clock, self._probe_address)
        self.all: Sequence[Check] = (
            Check(SERVERS, tr("servers and copies"), self._check_servers),
            Check("machines", cluster_findings.MACHINES, self._check_machines),
            Check("reports", tr("clocks and versions"), self._check_reports, _REPORTS_KEPT_S),
            Check("hosts", tr("disks and certificates"), self._check_hosts, _REPORTS_KEPT_S),
            Check(SPACE, space_findings.SUBJECT, self._check_space, _REPORTS_KEPT_S),
            Check("leftovers", leftovers.SUBJECT, self._check_leftovers, 5, _HOUR_S),
            Check("features", tr("backups and settings"), self._check_features),
            Check("certificate", tr("the public certificate"), self._check_certificate, 5, _HOUR_S),
            Check("data", tr("the version of the data"), self._check_data, 0, _HOUR_S),
            Check("password", tr("the default password"), self._check_password, 0, _HOUR_S),
            Check(JOBS, trc("what is checked", "jobs"), self._check_jobs, 5, 2 * _HOUR_S),
            Check("queue", tr("the mail queue"), self._check_queue, 5, _HOUR_S),
            Check("trust", tr("incoming mail"), self._check_trust, _REPORTS_KEPT_S),
            Check(DNS, tr("DNS records"), self._check_dns, 60, _HOUR_S),
            Check("network", tr("addresses and port 25"), self._check_networks, 5, 6 * _HOUR_S),
            Check("proxy", proxy_findings.SUBJECT, self._check_address, 5, 6 * _HOUR_S),
            Check("rspamd", "rspamd", self._check_rspamd, 30, _HOUR_S / 2),
            Check("clamd", "clamd", self._check_clamd, 30),
            Check("scans", scanner_findings.SUBJECT, self._check_scans, _REPORTS_KEPT_S),
            Check("old-server", mail_findings.OLD_SERVER, self._check_old_server, 30),
            Check("oidc", tr("the provider of logins"), self._check_provider, 300, 6 * _HOUR_S),
        )
        self._latest = {each.name: CachedCall(clock, partial(_logged, each)) for each in self.all}

    async def run(
        self, patience_s: float | None = None, only: Collection[str] | None = None
    ) -> Checkup:
        """Run the checks with stale results, or `only` the named checks. Wait at most `patience_s` each."""
        checks = [each for each in self.all if only is None or each.name in only]
        for ended in [self._latest[x.name].refresh(x.keep_s, patience_s) for x in checks]:
            await ended
        results, failed, running = {}, [], []
        for check in checks:
            latest = self._latest[check.name]
            outcome, late_s = latest.outcome, latest.age_s - check.keep_s
            if patience_s is not None and late_s > _GRACE_S:
                running.append(check.label)
                # A problem stays on the page while a slow check runs again, but an old success does not.
                if late_s > CALL_TIMEOUT_S:
                    outcome = None
                elif isinstance(outcome, Result):
                    outcome = Result([each for each in outcome.findings if each.level != "ok"])
            if isinstance(outcome, Failure):
                failed.append((check, outcome.value))
            elif outcome is not None:
                results[check.name] = outcome
        results[FAILURES] = Result(with_help(FAILURES, self._explain(failed)))
        if container.is_inside():
            results = {name: result.for_container() for name, result in results.items()}
        return Checkup(results, running)

    async def view(self) -> ClusterView:
        """Return the state of the cluster that the checks use. Raises Unavailable."""
        return await self._view.get(_VIEW_KEPT_S)

    async def reports(self) -> tuple[Sequence[NodeInfo], Mapping[str, ServerReport]]:
        """Return all servers, and the reports that the checks use by id. Raises Unavailable."""
        return await self._reports.get(_REPORTS_KEPT_S)

    def releases(self) -> Mapping[str, Release]:
        """Return the release of each machine that has answered the latest checks."""
        outcome = self._reports.outcome
        return machine_releases(*outcome) if isinstance(outcome, tuple) else {}

    def space(self) -> Space | None:
        """Return the space of the cloud as the latest checks have seen it."""
        outcome = self._view.outcome
        return outcome.space if isinstance(outcome, ClusterView) else None

    async def _read_view(self) -> ClusterView:
        assert self._common.directory is not None
        try:
            return await self._common.directory.view()
        except Unavailable as error:
            raise _NoView(message_of(error)) from error

    async def _read_reports(self) -> tuple[Sequence[NodeInfo], Mapping[str, ServerReport]]:
        nodes = (await self.view()).nodes
        return nodes, {x.id: x for x in await read_reports(self._common.environment, nodes)}

    async def _read_networks(self) -> Result:
        return Result(
            *await network_findings.ask_machines(self._common.environment, await self.view())
        )

    def _explain(self, failed: Sequence[tuple[Check, BaseException | None]]) -> list[Finding]:
        """Turn the errors of checks that could not run into findings, one for each distinct cause."""
        cluster, found = self._common.cluster, {}
        others = [each for each in failed if not isinstance(each[1], _NoView | DataTooNew)]
        for _, error in failed:
            if isinstance(error, DataTooNew):
                text, advice = split_advice(message_of(error))
                found["data"] = Finding(
                    "bad", trc("what is checked", "data"), text, advice, "too-new"
                )
            elif isinstance(error, _NoView) and cluster.store.url:
                advice = tr("check that PostgreSQL is running")
                found["view"] = Finding(
                    "bad", trc("what is checked", "database"), message_of(error), advice
                )
            elif isinstance(error, _NoView):
                addresses = ", ".join(cluster.coordinators)
                advice = tr(
                    "check that a majority is running and reachable: {addresses}",
                    addresses=addresses,
                )
                if cluster.machine and len(cluster.coordinators) > 1:
                    advice = tr(
                        "{advice}; if other machines are lost for good, run `penncloud node take-over "
                        "MACHINE`",
                        advice=advice,
                    )
                found["view"] = Finding(
                    "bad",
                    trc("what is checked", "coordinators"),
                    message_of(error),
                    advice,
                    "unreachable",
                )
        if others:
            error = others[0][1]
            reason = (
                message_of(error) if isinstance(error, PennCloudError) else type(error).__name__
            )
            checks = Listed.of((check.label for check, _ in others), ", ")
            text = tr("not possible for {checks}: {reason}", checks=checks, reason=reason)
            advice = tr("solve the other problems first, and check the service logs")
            found["others"] = Finding("warn", trc("what is checked", "checks"), text, advice)
        return list(found.values())

    # -- the checks ------------------------------------------------------------------------------------

    async def _check_servers(self) -> Result:
        view = await self.view()
        lost = cluster_findings.lost_machines(view.nodes)
        stopped = await self._stopped.among([node for node in view.nodes if node.state == "dead"])
        return Result(
            cluster_findings.check_cluster(view, self._common.cluster.replication_factor, stopped),
            {node.id for machine in lost for node in machine.nodes}
            | cluster_findings.effects_of_lost_machines(view)
            # A coordinator that is down does not make too few of them enough.
            | ({"coordinators:few"} if lost else set()),
        )

    async def _check_machines(self) -> Result:
        findings = cluster_findings.check_survival(await self.view())
        is_known = any(each.key != cluster_findings.COPYING for each in findings)
        return Result(findings, () if is_known else [cluster_findings.MACHINES])

    async def _check_reports(self) -> Result:
        nodes, reports = await self.reports()
        # A server that is being stopped closes its metrics port before it counts as dead.
        silent = [node for node in nodes if node.id in reports and reports[node.id].error]
        stopped = await self._stopped.among(silent)
        reports = {id_: report for id_, report in reports.items() if id_ not in stopped}
        findings = server_findings.check_servers(list(reports.values()), version())
        findings += load_findings.check_load(list(reports.values()))
        return Result(findings, {node.id for node in nodes} - reports.keys())

    async def _check_hosts(self) -> Result:
        (nodes, reports), history = await both(self.reports(), self._disk_history())
        view = await self.view()
        found: dict[str, list[Finding]] = {}
        for machine in by_machine(nodes):
            own = [reports[node.id] for node in machine.nodes if node.id in reports]
            disk = tr("disk of {name}", name=machine.name)
            certificates = tr("certificates of {name}", name=machine.name)
            space = space_findings.check_disks(disk, own, history, view.space)
            validity = server_findings.check_certificates(certificates, own, self._now())
            found[disk] = with_help("disks", [space] if space else [])
            found[certificates] = with_help("certificates", [validity] if validity else [])
        return Result(
            [each for findings in found.values() for each in findings],
            [subject for subject, findings in found.items() if not findings],
        )

    async def _check_space(self) -> Result:
        space = (await self.view()).space
        if space is None:
            return Result((), [space_findings.SUBJECT])
        try:
            past = (await self._common.feature(ClusterFeature).history.series("7d")).points
        except PennCloudError:
            past = []  # A full disk may be the cause.
        return Result(space_findings.check_cloud(space, past))

    async def _disk_history(self) -> Mapping[str, Sequence[DiskUse]]:
        """Return the disk usage history, or nothing if the store fails: a full disk may be the cause."""
        try:
            return await self._common.feature(ClusterFeature).history.disks()
        except PennCloudError:
            return {}

    async def _check_features(self) -> Result:
        async def check(feature: Feature) -> list[Finding]:
            return with_help(feature.name, await feature.findings())

        found = await gather(map(check, self._common.features))
        return Result([each for findings in found for each in findings])

    async def _check_certificate(self) -> Result:
        table = self._common.table
        renewal = await read_renewal_state(table)
        if not self._common.cluster.acme_names and renewal is None:
            return Result()
        certificate = await read_certificate(table)
        return Result([data_findings.check_public_certificate(certificate, renewal, self._now())])

    async def _check_data(self) -> Result:
        nodes = (await self.view()).nodes
        if failure := server_findings.check_floor(nodes):
            return Result([failure])
        status = await self._common.job_admin.data_status(nodes)
        return Result([data_findings.check_data(status)])

    async def _check_password(self) -> Result:
        return Result(await data_findings.check_password(self._common))

    async def _check_jobs(self) -> Result:
        jobs, more = await self._common.job_admin.page("", MAX_CHECKED)
        return Result(data_findings.check_jobs(jobs, self._now(), has_more=bool(more)))

    async def _check_queue(self) -> Result:
        items = await self._common.feature(MailFeature).queue_list.following("", MAX_CHECKED + 1)
        has_more = len(items) > MAX_CHECKED
        return Result(
            [mail_findings.check_queue(items[:MAX_CHECKED], self._now(), has_more=has_more)]
        )

    async def _check_trust(self) -> Result:
        nodes, reports = await self.reports()
        answers = {each.id: each for each in reports.values() if not each.error}
        findings = mail_findings.check_trust(list(answers.values()), self._now())
        findings += mail_findings.check_resolvers(list(answers.values()))
        is_known = findings or all(node.id in answers for node in nodes if node.role == "smtp")
        return Result(findings, () if is_known else [mail_findings.INCOMING])

    async def _check_leftovers(self) -> Result:
        survey = await leftovers.survey_leftovers(self._common.environment, await self.view())
        return Result(survey.findings(), [leftovers.SUBJECT] if survey.unchecked else [])

    async def _check_networks(self) -> Result:
        await self.view()  # Its failure must not be kept for as long as a result.
        return await self._networks.get(_NETWORKS_KEPT_S)

    async def _check_address(self) -> Result:
        await self.view()  # Its failure must not be kept for as long as a result.
        has_findings = isinstance(self._address.outcome, Result) and self._address.outcome.findings
        return await self._address.get(_NETWORKS_KEPT_S if has_findings else 0)

    async def _probe_address(self) -> Result:
        nodes, reports = await self.reports()
        return Result(await proxy_findings.check_address(self._common, self._http, nodes, reports))

    async def _check_provider(self) -> Result:
        return Result(await data_findings.check_provider(self._common, self._http or Http()))

    async def _check_rspamd(self) -> Result:
        smtp = await self._mail_settings()
        if smtp is None or not smtp.rspamd:
            return Result(unknown=["spam"] if smtp is None else [])
        if not self._can_reach(urlsplit(smtp.rspamd).hostname or "", smtp):
            return Result(unknown=["spam"])
        return Result(await mail_findings.check_spam_filter(self._clock, smtp))

    async def _check_clamd(self) -> Result:
        scanner, cluster = self._common.virus_scanner, self._common.cluster
        if scanner is None:
            return Result()
        return Result(await scanner_findings.check_clamd(scanner, cluster.max_message_bytes))

    async def _check_scans(self) -> Result:
        if self._common.virus_scanner is None:
            return Result()
        nodes, reports = await self.reports()
        # For this host, `_check_clamd` knows better: clamd may be back since the last scan.
        own = self._common.role.public_host
        others = [x.id for x in nodes if x.host != own and not is_loopback(x.host)]
        elsewhere = [reports[each] for each in others if each in reports]
        return Result(
            scanner_findings.check_failures(elsewhere, self._now())
            + scanner_findings.check_refusals(list(reports.values()), self._now())
        )

    async def _check_old_server(self) -> Result:
        smtp = await self._mail_settings()
        if smtp is not None and not smtp.old_server:
            return Result()
        if smtp is None or not self._can_reach(parse_address(smtp.old_server)[0], smtp):
            return Result(unknown=[mail_findings.OLD_SERVER])
        return Result([await mail_findings.check_old_server(self._clock, smtp.old_server)])

    async def _check_dns(self) -> Result:
        cluster = self._common.cluster
        if "." not in cluster.domain:  # It is not public.
            return Result()
        smtp = await self._mail_settings()
        if smtp is None:
            return Result(unknown=["mail", *cluster.domains])
        findings = mail_findings.check_encryption(smtp)
        checking = Deferred.fromCoroutine(
            gather(self._check_domain(each, smtp) for each in cluster.domains)
        )
        try:
            found = await checking.addTimeout(_DNS_TIMEOUT_S, self._clock)
        except DeferredTimeout:
            text = tr("the DNS records cannot be checked in time")
            advice = tr("check the DNS servers, or `resolver` in [smtp]")
            return Result(
                [*findings, Finding("warn", trc("what is checked", "mail"), text, advice, "dns")],
                cluster.domains,
            )
        return Result([*findings, *(each for records in found for each in records)])

    async def _check_domain(self, domain: str, smtp: Smtp) -> list[Finding]:
        has_resolver = smtp.resolver and self._can_reach(parse_address(smtp.resolver)[0], smtp)
        resolver = smtp.resolver if has_resolver else ""
        dns = DnsClient(configured_resolver(self._clock, resolver, is_public=True))
        http = self._http
        checker = RecordChecker(
            dns,
            self._common.feature(MailFeature).dkim_keys(dns, domain),
            smtp.hostname or self._common.cluster.domain,
            None if http is None else [url for url in (http.imap_url, http.submission_url) if url],
            parse_address(smtp.smart_host)[0] if smtp.smart_host else "",
            old_server=smtp.old_server,
        )
        return await mail_findings.check_records(
            checker, self._common.cluster, domain, http.lb_url if http else ""
        )

    async def _mail_settings(self) -> Smtp | None:
        """Return the settings of a mail server, preferably of one on this host. None if none answers."""
        if self._smtp is not None:
            return self._smtp
        nodes, reports = await self.reports()
        found = [
            msgspec.convert({**labels, "host": node.host}, Smtp)
            for node in nodes
            if node.id in reports
            and (labels := reports[node.id].info("penncloud_smtp_settings_info"))
        ]
        return min(found, key=lambda each: not self._is_here(each), default=None)

    def _can_reach(self, host: str, smtp: Smtp) -> bool:
        """Return whether a host name from a mail server's settings refers to the same host from here."""
        return not is_loopback(host) or self._is_here(smtp)

    def _is_here(self, smtp: Smtp) -> bool:
        own = self._common.role.public_host
        return smtp is self._smtp or is_loopback(smtp.host) or smtp.host == own


async def _logged(check: Check) -> Result:
    try:
        result = await check.run()
        return Result(with_help(check.name, result.findings), result.unknown)
    except PennCloudError, CancelledError, DeferredTimeout:
        raise
    except Exception:
        _log.failure("cannot check {label}", label=str(check.label))
        raise
