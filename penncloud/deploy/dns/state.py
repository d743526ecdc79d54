"""The stored DNS state: the provider's key, the administrator's choices, and the records the cloud owns."""

from __future__ import annotations

from collections.abc import Callable

from penncloud.deploy.dns import STATE_RECORD
from penncloud.deploy.dns.addresses import Rotation
from penncloud.deploy.dns.plan import Owned
from penncloud.platform.i18n.encoding import decode_worded, encode_worded
from penncloud.platform.stored import Stored
from penncloud.services.cluster.dns_report import DEFAULT_TTL_S, PROVIDERS, Provider
from penncloud.store.coordinator.cluster_records import (
    ClusterRecords,
    RecordReader,
    read_record,
    update_record,
)


class Connection(Stored, frozen=True):
    """The settings for the DNS provider.

    ttl_s: the TTL of address records.
    spf_includes: the domains of third parties that send the cloud's mail.
    """

    provider: Provider
    ttl_s: int = DEFAULT_TTL_S
    spf_includes: tuple[str, ...] = ()

    @property
    def permitted_ttl_s(self) -> int:
        return max(self.ttl_s, PROVIDERS[self.provider.name].min_ttl_s)


class Challenges(Stored, frozen=True):
    """The ACME challenge values by host name, and the Unix times of their recent changes."""

    texts: dict[str, list[str]] = {}
    changed_at: tuple[float, ...] = ()


class DnsState(Stored, frozen=True):
    """The state of DNS management, stored in one cluster record.

    revision: increases with each use case, so that an agent notices that its plan is outdated.
    addresses: the public addresses that machines were given.
    owned: the records that the cloud has made or was given, by `DnsRecord.key`.
    consents: the ids of entries to publish although they would wait for other records.
    withdrawn: why machines are going away.
    failures: those of the provider in a row. It gets no request before the Unix time `retry_at`.
    """

    connection: Connection | None = None
    revision: int = 0
    addresses: dict[str, list[str]] = {}
    owned: dict[str, Owned] = {}
    consents: tuple[str, ...] = ()
    challenges: Challenges = Challenges()
    rotation: Rotation = Rotation()
    withdrawn: dict[str, str] = {}
    failures: int = 0
    retry_at: float = 0.0


async def read_state(records: RecordReader) -> DnsState:
    return _decode((await read_record(records, STATE_RECORD)).value)


async def update_state(records: ClusterRecords, change: Callable[[DnsState], DnsState]) -> DnsState:
    """Apply `change` to the stored DNS state and return the new state. See `update_record`."""

    def changed(data: bytes) -> bytes:
        return encode_worded(change(_decode(data)), order="sorted")

    return _decode(await update_record(records, STATE_RECORD, changed))


def _decode(data: bytes) -> DnsState:
    return decode_worded(data or b"{}", DnsState)
