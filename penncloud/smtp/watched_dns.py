"""The DNS client of a mail server, which tells the health checks when its resolver does not answer."""

from __future__ import annotations

from typing import Any, Final

from prometheus_client import CollectorRegistry, Gauge

from penncloud.platform.dns.lookups import DnsClient, LookupFailed, NoSuchName, is_valid_name
from penncloud.platform.dns.resolver import RecordType

_MAX_DOMAINS: Final = 100


class WatchedDns(DnsClient):
    """Counts the domains whose lookups have failed since the last answer.

    A single domain says nothing about the resolver, because its own name servers can be broken.
    """

    def __init__(self, resolver: Any, registry: CollectorRegistry) -> None:
        super().__init__(resolver)
        self._failing: set[str] = set()
        Gauge(
            "penncloud_smtp_failing_dns_domains",
            "Domains whose lookups have failed since the resolver last answered.",
            registry=registry,
        ).set_function(lambda: len(self._failing))

    async def lookup(self, name: str, record_type: RecordType) -> list[Any]:
        try:
            records = await super().lookup(name, record_type)
        except NoSuchName:
            if is_valid_name(name):
                self._failing.clear()
            raise
        except LookupFailed:
            labels = name.lower().removesuffix(".").split(".")
            if labels[-1] != "arpa" and len(self._failing) < _MAX_DOMAINS:
                self._failing.add(".".join(labels[-2:]))
            raise
        self._failing.clear()
        return records
