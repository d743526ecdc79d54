"""The job that follows the store's list of damaged cells.

A run names the items, rebuilds derived data, has the agent repair what the backups have, removes the damaged
contents that their owners have replaced or deleted, and tells the owners about the rest.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from attrs import frozen
from msgspec.structs import replace
from twisted.logger import Logger

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import message_of
from penncloud.platform.stored import keep_unknown
from penncloud.services.backups.plan.agent_calls import BackupFailed
from penncloud.services.backups.plan.plan import Plan, is_bucket
from penncloud.services.backups.plan.plans import BackupPlans
from penncloud.services.backups.plan.state import State as BackupState
from penncloud.services.backups.plan.state import StoredPlan
from penncloud.services.base.damaged_items import CellName, DamagedItem, scan_readable
from penncloud.services.base.records import Row
from penncloud.services.common import Common
from penncloud.services.damage.cells import (
    are_unchanged,
    delete_cells,
    is_any_unreadable,
    is_missing,
    list_cells,
)
from penncloud.services.damage.naming import find_listed_items
from penncloud.services.damage.notifications import tell_damaged, tell_removed
from penncloud.services.damage.report import (
    DAMAGE_ROW,
    FOLLOW_DAMAGE,
    ITEMS,
    MAX_SHOWN,
    STATE,
    Cleared,
    KnownItem,
    State,
    digest_of,
    key_of,
    record_cleared,
)
from penncloud.store.damage import DamagedCell

# The backoff doubles, so the last attempt is after about eight hours. Each new backup allows further ones.
FIRST_BACKOFF_S: Final = 30.0
MAX_ATTEMPTS: Final = 11
# Somebody who cannot open a file may replace or delete it before the job has seen the damage.
_UNSEEN_S: Final = 120.0
# `is_current` looks only at the first items.
_REFRESH_S: Final = 6 * 3600.0

Cells = Mapping[CellName, DamagedCell]

_log = Logger()


class _Backups(NamedTuple):
    """Where the backups are, if there are any, and the name of the latest."""

    plan: Plan | None
    latest: str


@frozen
class DamageJob:
    """`run_repair` runs `penncloud damage repair` at the machine with the backups of a plan."""

    _common: Common
    _plans: BackupPlans
    _run_repair: Callable[[Plan], Awaitable[None]]

    @property
    def _row(self) -> Row:
        return DAMAGE_ROW.open(self._common.table)

    async def is_current(self, cells: Cells) -> bool:
        """Return whether the stored items are those of the cells, under their present names."""
        if (await self._row.get(STATE, State())).cells != _digest(cells.values()):
            return False
        shown = (await self._row.take(ITEMS, MAX_SHOWN)).values() if cells else []
        return await are_unchanged(self._common.table, [x for each in shown for x in each.sources])

    async def schedule_if_due(self) -> None:
        """Request a run if the damage, its items or the backups have changed. Raises Unavailable."""
        cells = await list_cells(self._common.table)
        is_due = not await self.is_current(cells)
        if cells and not is_due:
            state = await self._row.get(STATE, State())
            is_due = state.tried != _attempt_key(cells.values(), await self._backups())
        if is_due:
            await self._common.jobs.schedule_within(FOLLOW_DAMAGE, "", 0.0)

    async def run(self, _: str) -> float | None:
        """Run the job `FOLLOW_DAMAGE`."""
        table, backups = self._common.table, await self._backups()
        cells, items = await self._survey()
        tried = set(cells.values())
        # Without a checksum, nothing shows that a backup has the right value of a missing cell.
        is_repairable = bool(items) and not all(map(is_missing, tried))
        state = await self._repair(tried, backups) if is_repairable else State()
        if await list_cells(table) != cells:
            cells, items = await self._survey()
        if await self._remove_given_up(items, state):
            cells, items = await self._survey()
        await tell_damaged(self._common, items)
        if cells:
            key = _attempt_key(tried.intersection(cells.values()), backups)
            await self._row.put(STATE, replace(state, cells=_digest(cells.values()), tried=key))
        else:
            await self._row.delete(STATE)
        now = self._common.environment.now()
        times = [await record_cleared(table, now)]
        if cells:
            times += [state.retry_at, now + _REFRESH_S]
        return min(filter(None, times), default=None)

    async def _survey(self) -> tuple[Cells, list[DamagedItem]]:
        """Clear the damage that loses nothing. Store and return the other items, with their cells."""
        table = self._common.table
        cells = await list_cells(table)
        items = await find_listed_items(self._common, cells) if cells else []
        for item in items:
            if not item.is_needed and await _try_remove(item):
                await delete_cells(table, [cells.pop(x) for x in item.cells if x in cells])
        needed = [each for each in items if each.is_needed]
        await self._store(needed)
        return cells, needed

    async def _store(self, items: Sequence[DamagedItem]) -> None:
        now = self._common.environment.now()
        known = {each.key: each.value async for each in scan_readable(self._row, ITEMS)}
        for key, item in {key_of(each): each for each in items}.items():
            old = known.pop(key, None)
            new = KnownItem.of(item, old.found_at if old else now)
            if new != old:
                await self._row.put(ITEMS[key], keep_unknown(old, new))
        for key in known:
            await self._row.delete(ITEMS[key])

    async def _backups(self) -> _Backups:
        stored, state = await self._plans.read()
        return _Backups(repair_plan(stored, state), state.latest.name if state.latest else "")

    async def _repair(self, cells: Iterable[DamagedCell], backups: _Backups) -> State:
        """Try to repair the cells from the backups, if that is due. Return the state afterwards."""
        state, now = await self._row.get(STATE, State()), self._common.environment.now
        if state.tried != _attempt_key(cells, backups):
            state = State()
        elif state.retry_at is None or now() < state.retry_at:
            return state
        try:
            if backups.plan is not None:
                await self._run_repair(backups.plan)
        except BackupFailed as error:
            attempts = state.attempts + 1
            retry_at = now() + FIRST_BACKOFF_S * 2**state.attempts
            return State(
                attempts=attempts,
                retry_at=retry_at if attempts < MAX_ATTEMPTS else None,
                problem=message_of(error),
            )
        return State()

    async def _remove_given_up(self, items: Sequence[DamagedItem], state: State) -> bool:
        """Remove the damaged contents that their owners have given up. Return whether there were any."""
        common, has_removed = self._common, False
        for item in items:
            known = await self._row.get(ITEMS[key_of(item)])
            if known is None or not is_given_up(item, known.found_at, state):
                continue
            if await is_any_unreadable(common.table, item.cells) and await _try_remove(item):
                now = common.environment.now()
                await record_cleared(common.table, now, [Cleared(item.label, "removed", now)])
                await tell_removed(common, item)
                has_removed = True
        return has_removed


def repair_plan(stored: StoredPlan | None, state: BackupState) -> Plan | None:
    """Return where the backups for a repair are: the backup plan, or the directory of the last manual one."""
    if stored is not None:
        return stored.plan
    if state.latest is None:
        return None
    # The record of a backup lacks the endpoint of a bucket, and its credentials.
    return None if is_bucket(state.latest.target) else Plan(target=state.latest.target)


def is_given_up(item: DamagedItem, found_at: float, state: State) -> bool:
    """Return whether an item became an earlier version, or went into the trash, when it was damaged.

    What was retired before stays, because its owner may still want it back from a backup.
    """
    unseen_s = 0.0 if state.problem else _UNSEEN_S
    return item.retired_at is not None and item.retired_at >= found_at - unseen_s


async def _try_remove(item: DamagedItem) -> bool:
    """Remove an item, and return whether that has worked. A failure must not hold up the other items."""
    try:
        if item.remove is not None:
            await item.remove()
    except PennCloudError as error:
        if error.retryable:
            raise
        _log.warn("cannot remove a damaged item: {error}", error=str(error))
        return False
    return True


def _digest(cells: Iterable[DamagedCell]) -> str:
    ordered = sorted(cells)
    return digest_of(ordered) if ordered else ""


def _attempt_key(cells: Iterable[DamagedCell], backups: _Backups) -> str:
    return digest_of((_digest(cells), backups))
