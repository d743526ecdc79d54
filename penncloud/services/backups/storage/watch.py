"""Watches a run of the backup plan: records its progress, and applies changes of the plan to it."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Final

from msgspec.structs import replace
from twisted.internet.defer import Deferred
from twisted.internet.task import LoopingCall

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.estimate import Estimate
from penncloud.services.backups.plan.plans import BackupPlans
from penncloud.services.backups.plan.state import RunProgress, Step, StoredPlan
from penncloud.services.backups.storage.files import Traffic
from penncloud.services.backups.storage.repository import ShowProgress

INTERVAL_S: Final = 5.0
_ESTIMATE_WINDOW_S: Final = 3600.0


class PlanChanged(PennCloudError):
    def __init__(self) -> None:
        super().__init__(tr("the backup was stopped, because its target is no longer in the plan"))


class Watch:
    """Follows one run of the plan `stored`. `is_alive` is called every few seconds while the run advances."""

    def __init__(
        self,
        environment: Environment,
        plans: BackupPlans,
        stored: StoredPlan,
        show: ShowProgress,
        is_alive: Callable[[], None],
    ) -> None:
        self.traffic = Traffic(stored.plan.upload_limit)
        self._environment = environment
        self._plans = plans
        self._plan = stored.plan
        self._show = show
        self._is_alive = is_alive
        self._is_outdated = False
        self._reports = 0
        self._seen = 0, 0
        self._estimate = Estimate(_ESTIMATE_WINDOW_S)
        # The latest report. Other threads replace it.
        self._latest: RunProgress | None = None

    def progress(self, step: Step) -> ShowProgress:
        """Return the progress callback for a step. It raises PlanChanged."""
        return partial(self._report, step)

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        loop = LoopingCall(lambda: Deferred.fromCoroutine(self._look()))
        loop.clock = self._environment.reactor
        stopped = loop.start(INTERVAL_S, now=False)
        try:
            yield
        finally:
            if loop.running:
                loop.stop()
            await stopped
            with suppress(PennCloudError):
                await self._plans.record_progress(None)

    def _report(self, step: Step, text: str, part: float) -> None:
        if self._is_outdated:
            raise PlanChanged
        if self._latest is not None and self._latest.step != step:
            self._estimate.reset()
        now = self._environment.now()
        self._latest = RunProgress(step, min(part, 1.0), now, self._estimate.update(now, part))
        self._reports += 1
        self._show(text, part)

    async def _look(self) -> None:
        seen = self._reports, self.traffic.bytes
        has_advanced, self._seen = seen != self._seen, seen
        if has_advanced:
            self._is_alive()
        with suppress(PennCloudError):  # The run may not need the store at present.
            stored, _ = await self._plans.read()
            self._is_outdated = stored is None or stored.plan.target != self._plan.target
            if stored is not None:
                self.traffic.upload_limit = stored.plan.upload_limit
            if has_advanced:
                latest = self._latest and replace(self._latest, at=self._environment.now())
                await self._plans.record_progress(latest)
