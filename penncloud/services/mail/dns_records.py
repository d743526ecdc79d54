"""DNS records that the mail domain needs, and checks whether they exist."""

from __future__ import annotations

import re
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Final, Literal
from urllib.parse import urlsplit

from attrs import frozen

from penncloud.platform.addresses import is_loopback
from penncloud.platform.dns import DnsClient, LookupFailed
from penncloud.services.base.addresses import ascii_domain
from penncloud.services.mail.dkim import SigningKey
from penncloud.services.mail.dkim_keys import DkimKeys
from penncloud.services.mail.dmarc import find_policy
from penncloud.services.mail.spf import check_sender

# Services that mail programs look up (RFC 6186, RFC 8314), and their usual ports.
SERVICE_PORTS: Final = {"imap": 143, "imaps": 993, "submission": 587, "submissions": 465}
# A string in a TXT record.
_STRING_CHARS: Final = 255
# Terms of an SPF record that name other hosts than the domain's own.
_OTHER_SENDERS = re.compile(r" \+?(?:include|ip4|ip6|a|mx|exists):| redirect=", re.I)

Status = Literal["ok", "missing", "wrong", "unknown"]


@frozen
class RecordCheck:
    """A record to publish, and the result of its check.

    `found` describes a record with another value, or the error if the status is unknown.
    """

    type: str
    name: str
    value: str
    status: Status
    found: str = ""


class RecordChecker:
    """Checks the records of the domain of `keys`, whose mail server is `hostname`.

    `service_urls` are the addresses for mail programs, such as imaps://cloud.example.org. The default is the
    mail server with the usual ports for TLS. `smart_host` is the name or address of the server that sends all
    mail, if there is one.
    """

    def __init__(
        self,
        dns: DnsClient,
        keys: DkimKeys,
        hostname: str,
        service_urls: Sequence[str] | None = None,
        smart_host: str = "",
    ) -> None:
        self._dns = dns
        self._keys = keys
        self._domain = keys.domain
        self._hostname = ascii_domain(hostname).lower()
        if service_urls is None:
            service_urls = [f"imaps://{self._hostname}", f"submissions://{self._hostname}"]
        self._service_urls = service_urls
        self._smart_host = smart_host

    async def check(self) -> list[RecordCheck]:
        """Check all records. Raises Unavailable if the signing keys cannot be read."""
        try:
            addresses, error = await self._addresses(self._hostname), ""
        except LookupFailed as failure:
            addresses, error = [], str(failure)
        checks = [await self._check_mx()]
        if not addresses:
            value = "public address of the mail server"
            status: Status = "unknown" if error else "missing"
            checks.append(RecordCheck("A", self._hostname, value, status, error))
        checks += [await self._check_ptr(address) for address in addresses]
        checks.append(await self._check_spf(addresses))
        checks += [await self._check_dkim(key) for key in await self._keys.all()]
        checks.append(await self._check_dmarc())
        for url in self._service_urls:
            parts = urlsplit(url)
            host = parts.hostname or ""
            if not is_loopback(host):  # Programs on this machine need no record.
                port = parts.port or SERVICE_PORTS[parts.scheme]
                checks.append(await self._check_service(parts.scheme, host, port))
        return checks

    async def advice(self) -> list[str]:
        """Return further reasons why Gmail, Yahoo or Microsoft may refuse mail, each with its remedy."""
        try:
            addresses = await self._addresses(self._hostname)
            if await self._has_public_smart_host():
                return await self._smart_host_advice()
        except LookupFailed:
            return []  # `check` reports it.
        advice = [
            f"{self._hostname} has the private address {each}, which other servers cannot reach."
            " If DNS has another address for them, set `resolver` in [smtp] to a public name server."
            for each in addresses
            if not each.is_global
        ]
        # Automatic replies have no envelope sender, so SPF checks the server's name (RFC 7208, 2.4).
        results = [await check_sender(self._dns, str(a), "", self._hostname) for a in addresses]
        if self._hostname != self._domain and set(results) - {"pass", "temperror"}:
            advice.append(
                f'Add the record TXT {self._hostname} "v=spf1 a -all", so that automatic replies pass SPF.'
            )
        return advice

    async def _smart_host_advice(self) -> list[str]:
        """Only the provider knows its sending addresses. So this notices only a record without others."""
        policies = [each for each in await self._dns.texts(self._domain) if _is_spf(each)]
        if any(_OTHER_SENDERS.search(each) for each in policies):
            return []
        return [
            f"Mail is sent through {self._smart_host}, but the SPF record of {self._domain} does not permit"
            ' that. Add the term that the provider names, as in "v=spf1 mx include:PROVIDER -all".'
        ]

    async def _has_public_smart_host(self) -> bool:
        """A smart host in the private network probably sends from the mail server's public address."""
        try:
            return ip_address(self._smart_host).is_global
        except ValueError:
            found = await self._addresses(self._smart_host) if "." in self._smart_host else []
            return any(each.is_global for each in found)

    async def _addresses(self, host: str) -> list[IPv4Address | IPv6Address]:
        return [*await self._dns.ipv4_addresses(host), *await self._dns.ipv6_addresses(host)]

    async def _check_mx(self) -> RecordCheck:
        record = "MX", self._domain, f"10 {self._hostname}."
        try:
            hosts = [host for _, host in await self._dns.mail_servers(self._domain)]
        except LookupFailed as error:
            return RecordCheck(*record, "unknown", str(error))
        return _compare(record, self._hostname, hosts)

    async def _check_ptr(self, address: IPv4Address | IPv6Address) -> RecordCheck:
        record = "PTR", address.reverse_pointer, f"{self._hostname}."
        try:
            names = await self._dns.names(str(address))
        except LookupFailed as error:
            return RecordCheck(*record, "unknown", str(error))
        return _compare(record, self._hostname, names)

    async def _check_spf(self, addresses: list[IPv4Address | IPv6Address]) -> RecordCheck:
        record = "TXT", self._domain, _quoted("v=spf1 mx -all")
        try:
            texts = await self._dns.texts(self._domain)
        except LookupFailed as error:
            return RecordCheck(*record, "unknown", str(error))
        policies = [text for text in texts if _is_spf(text)]
        if not policies:
            return RecordCheck(*record, "missing")
        sender = f"postmaster@{self._domain}"
        for address in addresses:
            result = await check_sender(self._dns, str(address), sender, self._hostname)
            if result != "pass":
                found = f"{' '.join(policies)} (result for {address}: {result})"
                return RecordCheck(*record, "unknown" if result == "temperror" else "wrong", found)
        return RecordCheck(*record, "ok")

    async def _check_dkim(self, key: SigningKey) -> RecordCheck:
        record = "TXT", key.dns_name, _quoted(key.dns_record)
        try:
            texts = await self._dns.texts(key.dns_name)
        except LookupFailed as error:
            return RecordCheck(*record, "unknown", str(error))
        if any(key.is_published_in(text) for text in texts):
            return RecordCheck(*record, "ok")
        return _compare(record, key.dns_record, texts)

    async def _check_dmarc(self) -> RecordCheck:
        record = "TXT", f"_dmarc.{self._domain}", _quoted("v=DMARC1; p=quarantine")
        try:
            policy = await find_policy(self._dns, self._domain)
            texts = await self._dns.texts(record[1])
        except LookupFailed as error:
            return RecordCheck(*record, "unknown", str(error))
        return RecordCheck(*record, "ok") if policy else _compare(record, "", texts)

    async def _check_service(self, service: str, host: str, port: int) -> RecordCheck:
        record = "SRV", f"_{service}._tcp.{self._domain}", f"0 1 {port} {host}."
        try:
            services = await self._dns.services(record[1])
        except LookupFailed as error:
            return RecordCheck(*record, "unknown", str(error))
        found = [f"{found_port} {found_host}" for found_host, found_port in services]
        return _compare(record, f"{port} {host}", found)


def _is_spf(text: str) -> bool:
    return text.lower().startswith("v=spf1")


def _compare(record: tuple[str, str, str], expected: str, found: list[str]) -> RecordCheck:
    if expected in found:
        return RecordCheck(*record, "ok")
    return RecordCheck(*record, "wrong" if found else "missing", ", ".join(found))


def _quoted(text: str) -> str:
    """Return a text as in a zone file, where long texts consist of several strings."""
    parts = [text[at : at + _STRING_CHARS] for at in range(0, len(text), _STRING_CHARS)]
    return " ".join(f'"{part}"' for part in parts)
