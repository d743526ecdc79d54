"""The lease that selects the single agent that may change DNS.

The holder rewrites a record. The others take it when it has not changed for a while on their own clocks, so
the clocks need not agree.
"""

from __future__ import annotations

from typing import Final

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.rpc.errors import CallFailed
from penncloud.store.coordinator.cluster_records import ClusterRecords, read_record, update_record

LEASE_S: Final = 5.0
_RECORD: Final = "dns/lease"


class Superseded(PennCloudError):
    """Another agent has the lease, or the administrator has changed something since the plan was made."""


class Lease:
    """The lease that lets one agent change DNS.

    Methods raise CallFailed, and Unavailable without a coordinator majority.
    """

    def __init__(self, environment: Environment, records: ClusterRecords, machine: str) -> None:
        self._environment = environment
        self._records = records
        self._prefix = f"{machine} ".encode()
        self._seen = b""
        self._seen_at = 0.0

    async def acquire(self, *, is_alone: bool = False) -> bool:
        """Renew the lease, or take it if it is free. Return whether this agent has it."""
        record = await read_record(self._records, _RECORD)
        now = self._environment.reactor.seconds()
        if record.value != self._seen:
            self._seen, self._seen_at = record.value, now
        try:
            if record.value.startswith(self._prefix):
                if not is_alone:
                    await self.confirm()
            elif record.value and now - self._seen_at < LEASE_S:
                return False
            else:
                await self._records.write_record(_RECORD, self._new_value(), record.version)
        except Superseded:
            return False
        except CallFailed as error:
            if error.code != "STALE":
                raise
            return False
        return True

    async def confirm(self) -> None:
        """Renew this agent's DNS lease, proving that it is not cut off from the majority of the cluster.

        Raises Superseded.
        """

        def renew(value: bytes) -> bytes:
            if not value.startswith(self._prefix):
                raise Superseded(tr("another machine keeps the records"))
            return self._new_value()

        await update_record(self._records, _RECORD, renew)

    def _new_value(self) -> bytes:
        return self._prefix + self._environment.entropy(8).hex().encode()
