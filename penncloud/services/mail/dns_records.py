"""DNS records that the mail domain needs, and checks whether they exist."""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import IPv4Address, IPv6Address
from typing import Final, Literal
from urllib.parse import urlsplit

from attrs import frozen

from penncloud.platform.addresses import is_loopback
from penncloud.platform.dns import DnsClient, LookupFailed
from penncloud.services.mail.addresses import ascii_domain
from penncloud.services.mail.dkim import SigningKey
from penncloud.services.mail.dkim_keys import DkimKeys
from penncloud.services.mail.dmarc import find_policy
from penncloud.services.mail.spf import check_sender

# Services that mail programs look up (RFC 6186, RFC 8314), and their usual ports.
SERVICE_PORTS: Final = {"imap": 143, "imaps": 993, "submission": 587, "submissions": 465}
# A string in a TXT record.
_STRING_CHARS: Final = 255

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
    mail server with the usual ports for TLS.
    """

    def __init__(
        self,
        dns: DnsClient,
        keys: DkimKeys,
        hostname: str,
        service_urls: Sequence[str] | None = None,
    ) -> None:
        self._dns = dns
        self._keys = keys
        self._domain = keys.domain
        self._hostname = ascii_domain(hostname).lower()
        if service_urls is None:
            service_urls = [f"imaps://{self._hostname}", f"submissions://{self._hostname}"]
        self._service_urls = service_urls

    async def check(self) -> list[RecordCheck]:
        """Check all records. Raises Unavailable if the signing keys cannot be read."""
        addresses: list[IPv4Address | IPv6Address] = []
        try:
            addresses += await self._dns.ipv4_addresses(self._hostname)
            addresses += await self._dns.ipv6_addresses(self._hostname)
            error = ""
        except LookupFailed as failure:
            error = str(failure)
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
        policies = [text for text in texts if text.lower().startswith("v=spf1")]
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


def _compare(record: tuple[str, str, str], expected: str, found: list[str]) -> RecordCheck:
    if expected in found:
        return RecordCheck(*record, "ok")
    return RecordCheck(*record, "wrong" if found else "missing", ", ".join(found))


def _quoted(text: str) -> str:
    """Return a text as in a zone file, where long texts consist of several strings."""
    parts = [text[at : at + _STRING_CHARS] for at in range(0, len(text), _STRING_CHARS)]
    return " ".join(f'"{part}"' for part in parts)
