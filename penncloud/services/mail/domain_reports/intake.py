"""Processes the DMARC and TLS reports that arrive at the cloud's report address."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from heapq import nlargest
from typing import Final

from twisted.internet.defer import Deferred, DeferredLock, TimeoutError

from penncloud.platform.addresses import is_public, parse_ip
from penncloud.platform.config import parse_address
from penncloud.platform.dns.lookups import DnsClient, LookupFailed
from penncloud.platform.errors import PennCloudError
from penncloud.services.base.concurrency import gather
from penncloud.services.common import Common
from penncloud.services.formats.addresses import BadAddress, ascii_domain
from penncloud.services.mail.addresses.old_system import OldSystem
from penncloud.services.mail.authentication.dkim import DNS_NAME
from penncloud.services.mail.authentication.dkim_keys import DkimKeys
from penncloud.services.mail.authentication.dmarc import is_within
from penncloud.services.mail.domain_reports.parsing import BadReport, Record, Report, read_message
from penncloud.services.mail.domain_reports.senders import OwnServers, ReportedSender, add_up
from penncloud.services.mail.domain_reports.store import DomainReports, Reporter
from penncloud.services.mail.domain_reports.summary import MAX_CAUSES, ReportTotals

MAX_MESSAGE_BYTES: Final = 1024 * 1024
# Maximum total size of the unpacked files in a message.
MAX_PROVIDER_BYTES: Final = 10 * 1024 * 1024
MAX_OTHER_BYTES: Final = 1024 * 1024
MAX_WAITING: Final = 4
# The largest records of a report, whose addresses get a name.
_MAX_LOOKUPS: Final = 30
_LOOKUP_TIMEOUT_S: Final = 3.0


class NotNow(PennCloudError):
    """The reporter should send the message again later."""


class ReportIntake:
    """Parses and stores incoming reports. `hostname` is our mail server.

    At any time, it reads at most one message from a well-known provider and one from any other sender.
    """

    def __init__(
        self, common: Common, old_system: OldSystem, dns: DnsClient, hostname: str
    ) -> None:
        self._common = common
        self._environment = common.environment
        self._reports = DomainReports(common)
        self._old_system = old_system
        self._dns = dns
        self._hostname = hostname
        self._providers_lock, self._others_lock = DeferredLock(), DeferredLock()

    async def take(self, message: bytes, size_bytes: int, reporter: Reporter) -> None:
        """Store the reports of a message, which may be cut after `MAX_MESSAGE_BYTES`.

        Raises BadReport, NotNow, Unavailable.
        """
        if not reporter.address:  # RFC 7489, 7.2.1.1; RFC 8460, 3
            raise BadReport("neither SPF nor DKIM confirms the address in From")
        if size_bytes > MAX_MESSAGE_BYTES:
            raise BadReport(f"the message has over {MAX_MESSAGE_BYTES} bytes")
        lock = self._providers_lock if reporter.is_provider else self._others_lock
        if len(lock.waiting) >= MAX_WAITING:
            raise NotNow("too many reports are waiting")
        async with lock:
            max_bytes = MAX_PROVIDER_BYTES if reporter.is_provider else MAX_OTHER_BYTES
            reports = await self._environment.run_in_thread(read_message, message, max_bytes)
            ours = [(domain, x) for x in reports if (domain := self._our_domain(x.domain))]
            if not ours:
                raise BadReport("it is about none of our domains")
            for domain, report in ours:
                if await self._reports.is_new(domain, reporter, report):
                    totals = await self._totals(domain, reporter, report)
                    await self._reports.add(domain, reporter, report, totals)

    def _our_domain(self, reported: str) -> str:
        """Return the closest of our domains that contains a name, or ""."""
        try:
            name = ascii_domain(reported.removesuffix(".")[-255:]).lower()
        except BadAddress:
            return ""
        return max((x for x in self._reports.domains if is_within(name, x)), key=len, default="")

    async def _totals(self, domain: str, reporter: Reporter, report: Report) -> ReportTotals:
        causes: Counter[str] = Counter()
        for cause, count in report.failures:
            causes[cause] += count
        return ReportTotals(
            reports=1,
            reporters={reporter.site: 1},
            senders=await self._senders(domain, report.records) if report.records else [],
            tls_sessions=report.good_sessions + report.failed_sessions,
            tls_failed=report.failed_sessions,
            tls_causes=dict(causes.most_common(MAX_CAUSES)),
        )

    async def _senders(self, domain: str, records: Sequence[Record]) -> list[ReportedSender]:
        """Identify the senders of a DMARC report's records, and return their totals.

        This happens when the report arrives, because addresses, keys and the old system change.
        """
        own = await self._own_servers(domain)
        largest = sorted({x.address for x in nlargest(_MAX_LOOKUPS, records, lambda x: x.count)})
        hosts = dict(zip(largest, await gather(map(self._name_of, largest)), strict=True))
        senders = (own.sender_of(each, hosts.get(each.address, "")) for each in records)
        return await self._environment.run_in_thread(add_up, senders)

    async def _own_servers(self, domain: str) -> OwnServers:
        try:
            addresses = await self._addresses_of(ascii_domain(self._hostname))
        except LookupFailed as error:
            raise NotNow("DNS does not answer") from error
        old_host, old_addresses = "", set[str]()
        if server := await self._old_system.server():
            old_host = parse_address(server)[0].lower().removesuffix(".")
            with suppress(LookupFailed):  # Public name servers may not know it.
                old_addresses = await self._addresses_of(old_host)
        keys = DkimKeys(self._common.table, self._environment, self._dns, domain)
        return OwnServers(addresses, await keys.selectors(), old_host, old_addresses)

    async def _addresses_of(self, host: str) -> set[str]:
        if address := parse_ip(host):
            return {str(address)}
        found = [*await self._dns.ipv4_addresses(host), *await self._dns.ipv6_addresses(host)]
        return set(map(str, found))

    async def _name_of(self, address: str) -> str:
        if not (address and is_public(address)):
            return ""
        finding = Deferred.fromCoroutine(self._dns.confirmed_name(address))
        try:
            name = await finding.addTimeout(_LOOKUP_TIMEOUT_S, self._environment.reactor)
        except LookupFailed, TimeoutError:
            return ""
        return name if DNS_NAME.fullmatch(name) else ""
