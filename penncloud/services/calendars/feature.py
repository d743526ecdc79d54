"""The declaration of calendars."""

from __future__ import annotations

from collections.abc import Mapping

from penncloud.services.base.declarations import Feature
from penncloud.services.base.jobs import Handler, JobKind
from penncloud.services.calendars.calendars import CALENDAR_ROWS, CLEANUP, FEATURE, Calendars
from penncloud.services.common import Common


class CalendarsFeature(Feature):
    """Calendars with events, tasks and journal entries."""

    name = FEATURE
    rows = (CALENDAR_ROWS,)
    group_switch = "has_calendar"

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self.calendars = Calendars(common)

    def jobs(self) -> Mapping[JobKind, Handler | None]:
        return {CLEANUP: self.calendars.collections.clean_up}

    async def repair_restored(self, row: bytes) -> None:
        await self.calendars.collections.invalidate_tokens(row.decode().partition("/")[2])
