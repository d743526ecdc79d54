"""Declares the damage feature: its job, its notifications and its findings."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from twisted.internet.defer import Deferred, TimeoutError
from twisted.internet.task import LoopingCall

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr, trc, trn
from penncloud.services.backups.plan.agent_calls import RunRepair, run_at_agent
from penncloud.services.backups.plan.feature import BackupPlanFeature
from penncloud.services.backups.plan.plan import Plan
from penncloud.services.base.blobs import skipping_lost
from penncloud.services.base.damaged_items import ItemFinder, ItemSearch
from penncloud.services.base.declarations import Feature
from penncloud.services.base.findings import Finding
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.notifications import Source
from penncloud.services.common import Common
from penncloud.services.damage.cells import list_cells
from penncloud.services.damage.job import Cells, DamageJob, is_given_up
from penncloud.services.damage.naming import find_listed_items
from penncloud.services.damage.notifications import SOURCE, DamageNotifications
from penncloud.services.damage.report import (
    CLEARED,
    DAMAGE_ROW,
    FOLLOW_DAMAGE,
    ITEMS,
    MAX_SHOWN,
    STATE,
    Cleared,
    ClearedItems,
    State,
    key_of,
)
from penncloud.store.table import Unavailable

POLL_S: Final = 15.0
# A check searches for items that the job has not named yet only for so long.
_SEARCH_S: Final = 2.0
_SUBJECT: Final = trc("what is checked", "damaged data")


class DamageFeature(Feature, ItemFinder):
    """Names the items that the store cannot read, and repairs them from the backups."""

    name = SOURCE
    needs = ("backup_plan",)
    rows = (DAMAGE_ROW,)

    def __init__(
        self, common: Common, run_repair: Callable[[Plan], Awaitable[None]] | None = None
    ) -> None:
        super().__init__(common.table)
        self._common = common
        self._row = DAMAGE_ROW.open(common.table)
        self._backups = common.feature(BackupPlanFeature)
        self.job = DamageJob(common, self._backups.plans, run_repair or self._repair_at_agent)
        self._poll = LoopingCall(lambda: Deferred.fromCoroutine(self._schedule_if_due()))
        self._poll.clock = common.environment.reactor

    def offers(self) -> Sequence[object]:
        return (self,)

    def jobs(self) -> Mapping[JobKind, Handler | None]:
        return {FOLLOW_DAMAGE: self.job.run if self._common.directory else None}

    def notification_source(self) -> Source:
        return DamageNotifications(self._common)

    def start_polling(self) -> None:
        """Ask the store for damage from now on, because any process or the scrub may find some."""
        self._poll.start(POLL_S, now=False)

    async def stop(self) -> None:
        if self._poll.running:
            self._poll.stop()

    async def _schedule_if_due(self) -> None:
        with suppress(PennCloudError):
            await self.job.schedule_if_due()

    async def _repair_at_agent(self, plan: Plan) -> None:
        agent = await self._backups.find_agent(plan)
        await run_at_agent(self._common.environment, agent, RunRepair)

    async def find_items(self, search: ItemSearch) -> None:
        for _, cells in search.rows_of(DAMAGE_ROW):
            search.add_derived(cells)

    async def findings(self) -> Sequence[Finding]:
        found = []
        with suppress(Unavailable):  # Other checks report that.
            if cells := await list_cells(self._table):
                found += await self._damage_findings(cells)
        with skipping_lost():
            if cleared := (await self._row.get(CLEARED, ClearedItems())).items:
                found.append(_cleared_finding(cleared))
        return found

    async def _damage_findings(self, cells: Cells) -> list[Finding]:
        state = await self._row.get(STATE, State())
        if await self.job.is_current(cells):
            count = len(await self._row.keys(ITEMS))
            labels = [each.label for each in (await self._row.take(ITEMS, MAX_SHOWN)).values()]
            return [_finding(count, sorted(labels), state)] if count else []
        search = Deferred.fromCoroutine(self._search_labels(cells, state))
        try:
            labels = await search.addTimeout(_SEARCH_S, self._common.environment.reactor)
        except TimeoutError:
            text = tr("some data cannot be read, and the search for the affected items is running")
            return [Finding("bad", _SUBJECT, text, _advice(state))]
        return [_finding(len(labels), sorted(labels)[:MAX_SHOWN], state)] if labels else []

    async def _search_labels(self, cells: Cells, state: State) -> list[str]:
        """Return the labels of the items that will remain after the next run of the job."""
        now, labels = self._common.environment.now(), []
        for item in await find_listed_items(self._common, cells):
            known = await self._row.get(ITEMS[key_of(item)]) if item.retired_at else None
            if item.is_needed and not is_given_up(item, known.found_at if known else now, state):
                labels.append(item.label)
        return labels


def _finding(count: int, labels: Sequence[str], state: State) -> Finding:
    text = trn("{count} item cannot be read", "{count} items cannot be read", count)
    details = list(labels)
    if count > len(labels):
        details.append(tr("`penncloud damage list` names all."))
    return Finding("bad", _SUBJECT, text, _advice(state), details=tuple(details))


def _advice(state: State) -> str:
    if state.problem:
        return tr(
            "the backups could not be read: {reason}. Fix that, and run `penncloud damage repair`",
            reason=state.problem,
        )
    return tr(
        "check the disk. Run `penncloud damage repair TARGET` if you have another backup, or let the"
        " owners replace or delete the items"
    )


def _cleared_finding(cleared: Sequence[Cleared]) -> Finding:
    text = trn(
        "{count} damaged item was repaired or removed in the last week, so check the disk",
        "{count} damaged items were repaired or removed in the last week, so check the disk",
        len(cleared),
    )
    details = tuple(each.description for each in reversed(cleared[-MAX_SHOWN:]))
    return Finding("ok", trc("what is checked", "repairs"), text, details=details)
