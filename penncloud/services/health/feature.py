"""Declares the health feature: its checks, alerts and jobs."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from penncloud.services.base.access_rules import AccessRule, keep_present
from penncloud.services.base.declarations import Feature
from penncloud.services.base.findings import Finding
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.notifications import Source
from penncloud.services.common import Common
from penncloud.services.health.announcements import HealthNotifications
from penncloud.services.health.checks import Checks
from penncloud.services.health.recent_trace import RecentTrace
from penncloud.services.health.status import HEALTH, Health, Setup
from penncloud.services.health.thefts import FOLLOW_THEFTS, THEFTS_ROW, Thefts
from penncloud.services.health.watch import WATCH, Watch


class HealthFeature(Feature):
    """The feature that detects the cloud's problems and tracks which ones administrators were told about."""

    name = "health"
    needs = ("mail", "cluster")
    access_rules = tuple(
        AccessRule(THEFTS_ROW, pattern, keep_present, sees_new=True)
        for pattern in ("machine/NAME", "open/KIND", "stolen/DIGEST")
    )
    rows = (HEALTH, THEFTS_ROW)

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self._common = common
        self.health = Health(common, Checks(common, common.http))
        self._setup = Setup(common, self.health)
        # With PostgreSQL, there are no servers to trace.
        self.trace: RecentTrace | None = None
        if common.directory is not None and not common.cluster.store.url:
            self.trace = RecentTrace(common.environment, common.directory)

    async def stop(self) -> None:
        if self.trace is not None:
            await self.trace.stop()

    def offers(self) -> Sequence[object]:
        return (self._setup,)

    def notification_source(self) -> Source:
        return HealthNotifications(self._common)

    def jobs(self) -> Mapping[JobKind, Handler | None]:
        has_directory = self._common.directory is not None
        return {
            WATCH: Watch(self._common, self.health).run if has_directory else None,
            FOLLOW_THEFTS: Thefts(self._common).follow,
        }

    async def findings(self) -> Sequence[Finding]:
        return await Thefts(self._common).findings()
