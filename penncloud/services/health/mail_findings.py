"""Health checks of the outgoing mail queue, sender verification, mail DNS records, and rspamd."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final
from urllib.parse import urlsplit

from penncloud.platform.config import Cluster, Smtp, parse_address
from penncloud.platform.i18n import Listed, tr, trc, trn
from penncloud.rpc.endpoints import can_connect
from penncloud.services.base.findings import Finding
from penncloud.services.health.container_advice import UP, or_in_container
from penncloud.services.health.reports import ServerReport
from penncloud.services.mail.authentication.dns_records import RecordChecker
from penncloud.services.mail.queue.items import Item

# Greylisting and short outages of other servers delay mail for less than this.
QUEUE_WARN_S: Final = 4 * 3600.0
# A running mail server takes a message as soon as it is due.
_OVERDUE_S: Final = 900.0
_CONNECT_TIMEOUT_S: Final = 5.0
# A message from a hidden address is reported for this long.
HIDDEN_WARN_S: Final = 7 * 86_400.0
INCOMING: Final = tr("incoming mail")
OLD_SERVER: Final = tr("the old mail server")
_PRIVATE_CLIENT: Final = "penncloud_smtp_private_client_seconds"
_SPAM: Final = trc("what is checked", "spam")
_QUEUE: Final = tr("mail queue")
_QUEUE_PAGE: Final = "/admin/mail-queue"


def check_queue(oldest: Sequence[Item], now: float, *, has_more: bool) -> Finding:
    """Check the oldest messages of the queue. Messages that an administrator has held are ignored."""

    def counted(items: Sequence[Item]) -> str:
        if has_more and len(items) == len(oldest):
            return trn("more than {count} message", "more than {count} messages", len(items))
        return trn("{count} message", "{count} messages", len(items))

    if undecided := [each for each in oldest if each.is_held and each.is_restored]:
        text = tr("a restore has put {messages} on hold", messages=counted(undecided))
        advice = tr("release or delete the messages on hold")
        return Finding("warn", _QUEUE, text, advice, url=_QUEUE_PAGE)
    active = [each for each in oldest if not each.is_held]
    if has_more and not active:
        text = tr("the oldest messages are all on hold, so the later ones are not checked")
        advice = tr("release or delete the messages on hold")
        return Finding("warn", _QUEUE, text, advice, url=_QUEUE_PAGE)
    if late := [each for each in active if now - each.due > _OVERDUE_S and each.lease is None]:
        text = tr("no mail server has taken {messages}", messages=counted(late))
        advice = tr("check that a mail server is running, and its log")
        return Finding("warn", _QUEUE, text, advice, url=_QUEUE_PAGE)
    if stuck := [each for each in active if now - each.created > QUEUE_WARN_S]:
        first = stuck[0]
        reply = next((each.reply for each in first.recipients if each.reply), tr("no attempt yet"))
        text = trn(
            "{messages} not delivered for up to {count} hour, such as to {domain}: {reply}",
            "{messages} not delivered for up to {count} hours, such as to {domain}: {reply}",
            round((now - first.created) / 3600),
            messages=counted(stuck),
            domain=first.domain,
            reply=reply,
        )
        advice = tr(
            "see `penncloud mail queue`; if all domains fail, check that outbound port 25 is "
            "open, or set `smart_host` in [smtp]"
        )
        return Finding("warn", _QUEUE, text, advice, url=_QUEUE_PAGE)
    return Finding(
        "ok", _QUEUE, tr("{messages} waiting", messages=counted(oldest)) if oldest else tr("empty")
    )


def check_trust(reports: Sequence[ServerReport], now: float) -> list[Finding]:
    """Warn about mail whose senders are not fully verified because it arrives from private IP addresses."""
    recent = (each for each in reports if each.highest(_PRIVATE_CLIENT) > now - HIDDEN_WARN_S)
    addresses = {each.info(_PRIVATE_CLIENT).get("address", "") for each in recent}
    clients = ", ".join(sorted(addresses - {""}))
    if any(each.highest("penncloud_smtp_trusts_private_networks") for each in reports):
        text = tr(
            "is not checked for forged senders if it comes from any private address or a trusted "
            "network"
        )
        if clients:
            text = tr(
                "is not checked for forged senders if it comes from any private address or a trusted "
                "network, as it has from {addresses}",
                addresses=clients,
            )
        advice = tr(
            "name only your own servers and devices in `trusted_networks` in [smtp], or none: "
            "`penncloud settings --set smtp.trusted_networks=`"
        )
        return [Finding("warn", INCOMING, text, advice, "trusted-networks")]
    if not clients:
        return []
    text = tr(
        "has come from {addresses}, which hides the addresses of senders: DKIM is checked, "
        "but not SPF",
        addresses=clients,
    )
    advice = or_in_container(
        tr(
            "let the NAT or the container's network pass on the addresses of clients; if it is "
            "your own device, or a mail server that checks senders, add it to `trusted_networks` "
            "in [smtp]"
        ),
        tr(
            "write `PENNCLOUD_NETWORK=host` into .env and run `{command}`, and let a NAT pass on the "
            "addresses of clients; if it is your own device, or a mail server that checks senders, "
            "add it to `trusted_networks` in [smtp]",
            command=UP,
        ),
    )
    return [Finding("warn", INCOMING, text, advice, "hidden-addresses")]


def check_resolvers(reports: Sequence[ServerReport]) -> list[Finding]:
    """Report the mail servers whose last DNS lookups have failed for several domains."""
    failing = sorted(x.id for x in reports if x.highest("penncloud_smtp_failing_dns_domains") > 1)
    if not failing:
        return []
    text = tr(
        "is deferred, and outgoing mail waits, because the DNS resolver of {servers} does not answer",
        servers=", ".join(failing),
    )
    advice = tr("check the DNS servers, or `resolver` in [smtp]")
    return [Finding("bad", INCOMING, text, advice, "resolver")]


def check_encryption(smtp: Smtp) -> list[Finding]:
    if smtp.relay_tls != "off" or smtp.smart_host:
        return []
    text = tr("is sent without encryption, which Gmail refuses")
    return [
        Finding(
            "warn",
            trc("what is checked", "mail"),
            text,
            tr("remove `relay_tls` from [smtp]"),
            "encryption",
        )
    ]


async def check_spam_filter(reactor: Any, smtp: Smtp) -> list[Finding]:
    """Check that the configured rspamd accepts connections."""
    if not smtp.rspamd:
        return []
    url = urlsplit(smtp.rspamd)
    with suppress(ValueError):  # The port is invalid.
        port = url.port or (443 if url.scheme == "https" else 80)
        if await can_connect(reactor, url.hostname or "", port, _CONNECT_TIMEOUT_S):
            return [Finding("ok", _SPAM, tr("rspamd answers at {url}", url=smtp.rspamd))]
    text = tr("rspamd does not answer at {url}, so mail is deferred", url=smtp.rspamd)
    advice = tr("start rspamd, or correct `rspamd` in [smtp]")
    return [Finding("bad", _SPAM, text, advice, "rspamd")]


async def check_old_server(reactor: Any, server: str) -> Finding:
    if await can_connect(reactor, *parse_address(server), _CONNECT_TIMEOUT_S):
        return Finding("ok", OLD_SERVER, tr("answers at {server}", server=server))
    text = tr(
        "does not respond at {server}, so mail for those who have not migrated is waiting",
        server=server,
    )
    advice = tr(
        "start it, or correct `old_server` in [smtp]; remove that key if the migration is over"
    )
    return Finding("warn", OLD_SERVER, text, advice, "old-server")


def _record_text(record: str, status: str) -> str:
    texts = {
        "missing": tr("{record} (missing)", record=record),
        "wrong": tr("{record} (wrong)", record=record),
        "unknown": tr("{record} (unknown)", record=record),
    }
    return texts.get(status, f"{record} ({status})")


async def check_records(
    checker: RecordChecker, cluster: Cluster, domain: str, url: str
) -> list[Finding]:
    """Check the DNS records that large mail providers require of senders. `url` is the cloud's web URL."""
    faulty = [x for x in await checker.check() if x.status != "ok" and x.type != "SRV"]
    findings = [
        Finding("warn", domain, tr("other servers may refuse mail"), each, "refusal")
        for each in await checker.advice()
    ]
    # Without these, users only have to type the server's name. Wrong ones send their apps elsewhere.
    faulty += [x for x in await checker.check_calendar_records(url) if x.status == "wrong"]
    advice = tr("`penncloud mail dns --domain {domain}` shows the records to add", domain=domain)
    findings += [
        Finding(
            "warn",
            domain,
            tr("{name} is wrong: {found}", name=each.name, found=each.found),
            advice,
            "mta-sts",
        )
        for each in await checker.check_mta_sts(cluster, url)
        if each.type == "TXT" and each.status == "wrong"
    ]
    if faulty:
        records = Listed.of((_record_text(f"{x.type} {x.name}", x.status) for x in faulty), ", ")
        text = tr("DNS records: {records}", records=records)
        advice = tr("{advice}. DNS servers can cache old records for a few hours", advice=advice)
        findings.append(Finding("warn", domain, text, advice, "records"))
    return findings or [Finding("ok", domain, tr("has the DNS records for mail"))]
