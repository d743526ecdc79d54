"""DNS records in memory, in the format of the SPF test suite."""

from __future__ import annotations

import socket
from ipaddress import ip_address
from typing import Any

from twisted.internet.defer import Deferred, fail, succeed
from twisted.names import dns
from twisted.names.common import ResolverBase
from twisted.names.error import DNSNameError, DNSServerError


class Zone(ResolverBase):
    """Resolver for records such as `{"x.org": [{"A": "192.0.2.1"}, {"TXT": "text"}]}`.

    "TIMEOUT" instead of a record or value makes lookups fail. Records of type SPF are also TXT records,
    unless the name has its own. `asked` has the names that were looked up. While `is_silent`,
    none is answered. It serves both a `DnsClient` and Twisted's name server.
    """

    def __init__(self, data: dict[str, list[Any]]) -> None:
        super().__init__()
        self.asked: set[str] = set()
        self.is_silent = False
        self.records: dict[str, list[tuple[str, Any]]] = {}
        for name, entries in data.items():
            pairs = [
                (kind, value)
                for entry in entries
                for kind, value in (entry.items() if isinstance(entry, dict) else [(entry, entry)])
            ]
            if not any(kind == "TXT" for kind, _ in pairs):
                pairs += [("TXT", value) for kind, value in pairs if kind == "SPF"]
            self.records[name.lower()] = pairs

    async def find(self, name: str, record_type: str) -> list[Any]:
        answers, _, _ = await self._lookup(name.encode(), dns.IN, dns.REV_TYPES[record_type], None)
        return [_value(record_type, each.payload) for each in answers]

    def _lookup(self, name: bytes, cls: int, kind: int, timeout: Any) -> Deferred[Any]:
        text = name.decode().lower().rstrip(".")
        self.asked.add(text)
        if self.is_silent:
            return Deferred()
        if text not in self.records:
            return fail(DNSServerError() if text.startswith("error.") else DNSNameError())
        answers: list[dns.RRHeader] = []
        has_type = False
        for each, value in self.records[text]:
            if dns.QUERY_TYPES[kind] == each and value != "NONE":
                if value == "TIMEOUT":
                    return fail(DNSServerError())
                has_type = True
                answers.append(dns.RRHeader(name, kind, payload=_record(each, value)))
            elif each == "CNAME":
                if timeout == "after CNAME":
                    return fail(DNSServerError())
                return self._lookup(value.encode(), cls, kind, "after CNAME")
        if not has_type and any(each == "TIMEOUT" for each, _ in self.records[text]):
            return fail(DNSServerError())
        return succeed((answers, [], []))


def _value(kind: str, record: Any) -> Any:
    """Return a record as the real resolver does."""
    match kind:
        case "TXT":
            return b"".join(record.data).decode("ascii", "surrogateescape")
        case "A" | "AAAA":
            return ip_address(record.address)
        case "MX":
            return record.preference, _host(record.name)
        case "SRV":
            return _host(record.target), record.port
        case _:
            return _host(record.name)


def _host(name: dns.Name) -> str:
    return str(name).rstrip(".").lower()


def _record(kind: str, value: Any) -> Any:
    match kind:
        case "TXT":
            parts = [value] if isinstance(value, str) else value
            return dns.Record_TXT(*(part.encode() for part in parts))
        case "A":
            return dns.Record_A(value)
        case "AAAA":
            record = dns.Record_AAAA()
            record.address = socket.inet_pton(socket.AF_INET6, value)
            return record
        case "MX":
            return dns.Record_MX(*value)
        case "NS":
            return dns.Record_NS(value)
        case "SRV":
            return dns.Record_SRV(*value)
        case _:
            return dns.Record_PTR(value)
