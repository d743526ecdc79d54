"""The supported DNS providers, and the agents' report on the records that they manage there."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Literal

import msgspec
from attrs import frozen

from penncloud.platform.i18n import Listed, tr
from penncloud.platform.i18n.encoding import decode_worded
from penncloud.platform.stored import Stored
from penncloud.services.base.findings import Finding
from penncloud.store.coordinator.cluster_records import PUBLIC, RecordReader, read_record

RECORD: Final = f"{PUBLIC}dns"
SUBJECT: Final = "DNS"
DEFAULT_TTL_S: Final = 30
MAX_TTL_S: Final = 86_400
_SHOWN_KEY_CHARS: Final = 50

EntryState = Literal["ok", "change", "foreign", "waiting", "failed"]


@frozen
class ProviderKind:
    """The requirements and limits of a provider. `server_help` is empty if its address is fixed.

    check_every_s: the interval at which the zone is read although the cloud has not changed.
    """

    title: str
    key_help: str
    server_help: str = ""
    needs_server: bool = False
    min_ttl_s: int = 1
    check_every_s: float = 300.0


PROVIDERS: Final = {
    "rfc2136": ProviderKind(
        tr("a DNS server with dynamic updates"),
        tr("a TSIG key as tsig-keygen writes it"),
        tr("HOST:PORT of the primary name server"),
        needs_server=True,
        check_every_s=30.0,
    ),
    "powerdns": ProviderKind(
        "PowerDNS", tr("the API key"), tr("URL of the API"), needs_server=True, check_every_s=60.0
    ),
    "route53": ProviderKind(
        "Amazon Route 53",
        tr("the lines aws_access_key_id=ID and aws_secret_access_key=SECRET"),
        tr("URL of an endpoint other than Amazon's"),
    ),
    "cloudflare": ProviderKind(
        "Cloudflare", tr("an API token that can read zones and edit DNS"), min_ttl_s=60
    ),
    "google": ProviderKind("Google Cloud DNS", tr("the JSON key of a service account")),
    "hetzner": ProviderKind("Hetzner", tr("an API token of the project"), min_ttl_s=60),
    "gandi": ProviderKind("Gandi", tr("a personal access token"), min_ttl_s=300),
}


class Provider(Stored, frozen=True):
    """An account at a DNS provider: a name in `PROVIDERS`, and the contents of the API key file."""

    name: str
    key: str
    server: str = ""

    def __repr__(self) -> str:
        return f"{self.name} {self.server}".strip()


class Entry(msgspec.Struct, frozen=True):
    """The DNS records of one name that serve one purpose. The lists hold strings like `TYPE value`.

    foreign: records that the cloud has not made, and that consent would remove.
    reason: why it is "waiting" for other records or for the administrator, or why the change has "failed".
    """

    id: str
    name: str
    state: EntryState
    wanted: list[str] = []
    add: list[str] = []
    remove: list[str] = []
    foreign: list[str] = []
    reason: str = ""

    @property
    def needs_consent(self) -> bool:
        return bool(self.foreign)

    def lines(self) -> list[tuple[str, str]]:
        """Return a (status word, record) pair for each record, for display by commands and pages."""
        unchanged = {"foreign": "wanted", "waiting": "waiting"}.get(self.state, "ok")
        lines = [("foreign", each) for each in self.foreign]
        lines += [("remove", each) for each in self.remove]
        lines += [("add" if each in self.add else unchanged, each) for each in self.wanted]
        if self.id.startswith("DKIM:"):
            lines = [(what, f"{text[:_SHOWN_KEY_CHARS]}...") for what, text in lines]
        if self.state == "failed" or (self.reason and not lines):
            lines.append((self.state, self.reason))
        elif self.reason:
            lines[-1] = ("waiting", Listed.of((lines[-1][1], " (", self.reason, ")"), ""))
        return lines


def parse_includes(texts: Iterable[str]) -> tuple[str, ...]:
    """Return the domains of other senders, as typed or as copied from an SPF record."""
    words = " ".join(texts).lower().replace(",", " ").split()
    return tuple(each.removeprefix("include:").removesuffix(".") for each in words)


class MachineEntry(msgspec.Struct, frozen=True):
    """A machine with its public addresses.

    is_published: whether DNS has an address because of it.
    problem: why it should not. is_planned: the cause is an upgrade, or that it leaves.
    """

    addresses: list[str]
    is_published: bool
    problem: str = ""
    is_planned: bool = False


class DnsReport(msgspec.Struct, frozen=True):
    """The state of the cloud's records at the DNS provider. It contains no secrets.

    ttl_s: the longest TTL that the addresses have there.
    revision: that of the administrator's latest change which the agents have dealt with.
    error: why the latest attempt has failed. The other fields are older then.
    notes: warnings with their remedies.
    floating: the floating address or that of its router, if it is wanted instead of the machines' own.
    """

    provider: str
    ttl_s: int
    revision: int = 0
    entries: list[Entry] = []
    machines: dict[str, MachineEntry] = {}
    error: str = ""
    notes: list[str] = []
    floating: list[str] = []

    @property
    def has_failed(self) -> bool:
        return bool(self.error) or any(each.state == "failed" for each in self.entries)

    def findings(self) -> list[Finding]:
        status = tr("see `penncloud dns status`")
        problems: list[tuple[str, str, str]] = []
        if self.error:
            advice = tr(
                "the cloud tries again; if the key has changed, repeat `penncloud dns connect`"
            )
            problems.append(
                (tr("the records cannot be kept: {reason}", reason=self.error), advice, "provider")
            )
        if failed := [each for each in self.entries if each.state == "failed"]:
            text = tr(
                "cannot change {records}: {reason}",
                records=", ".join(each.id for each in failed),
                reason=failed[0].reason,
            )
            problems.append(
                (text, tr("check the rights of the key, and see `penncloud dns status`"), "refused")
            )
        # Many domains need policies of their own. The checks of mail say whether these work.
        entries = [
            each for each in self.entries if not each.id.startswith(("SPF:", "DMARC:", "TLSRPT:"))
        ]
        if foreign := [each.id for each in entries if each.needs_consent]:
            text = tr(
                "the cloud leaves records of others alone: {records}", records=", ".join(foreign)
            )
            problems.append(
                (
                    text,
                    tr(
                        "see `penncloud dns status`; `penncloud dns replace` lets the cloud replace them"
                    ),
                    "foreign",
                )
            )
        for name, machine in self.machines.items():
            if machine.problem and not machine.is_planned:
                text = (
                    tr("{name} is still in DNS: {problem}", name=name, problem=machine.problem)
                    if machine.is_published
                    else tr("{name} is out of DNS: {problem}", name=name, problem=machine.problem)
                )
                problems.append((text, status, name))
        if self.notes:
            problems.append(("; ".join(self.notes), status, "notes"))
        return [Finding("warn", SUBJECT, *each, url="/admin/dns") for each in problems] or [
            Finding(
                "ok",
                SUBJECT,
                tr("the cloud keeps its records with {provider}", provider=self.provider),
            )
        ]


def challenge_name(host: str) -> str:
    return f"_acme-challenge.{host}"  # RFC 8555, 8.4


def decode_dns_report(data: bytes) -> DnsReport | None:
    return decode_worded(data, DnsReport) if data else None


async def read_dns_report(records: RecordReader | None) -> DnsReport | None:
    """Return the latest DNS report, or None if no provider is connected. Raises Unavailable."""
    if records is None:
        return None
    return decode_dns_report((await read_record(records, RECORD)).value)
