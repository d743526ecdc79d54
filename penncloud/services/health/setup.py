"""How far the cloud is set up, for the checklist of a new administrator."""

from __future__ import annotations

from typing import Final

from penncloud.services.base.concurrency import both
from penncloud.services.base.records import valid_until
from penncloud.services.cluster.dns_report import read_dns_report
from penncloud.services.common import Common
from penncloud.services.cooperation import ClusterSetup
from penncloud.services.health.latest import Latest
from penncloud.services.health.status import Health
from penncloud.store.coordinator.machines import by_machine

# The home page waits no longer for the coordinators.
_PATIENCE_S: Final = 0.5


class Setup(ClusterSetup):
    def __init__(self, common: Common, health: Health) -> None:
        self._common = common
        self._health = health
        self._cluster = Latest(common.environment.reactor, self._read_cluster)

    async def progress(self) -> tuple[bool, bool]:
        valid_until(0)  # The coordinators have no rows.
        has_records = await self._health.has_passed_dns()
        await self._cluster.refresh(0, _PATIENCE_S)
        outcome = self._cluster.outcome
        has_provider, has_machines = outcome if isinstance(outcome, tuple) else (False, False)
        return has_provider or has_records, has_machines

    async def _read_cluster(self) -> tuple[bool, bool]:
        """Return whether a DNS provider is connected, and whether the cloud has several machines."""
        directory = self._common.directory
        assert directory is not None
        report, view = await both(read_dns_report(directory), directory.view())
        return report is not None, len(by_machine(view.nodes)) > 1
