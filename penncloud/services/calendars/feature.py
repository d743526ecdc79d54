"""The declaration of calendars."""

from __future__ import annotations

from collections.abc import Mapping

from penncloud.services.base.declarations import Feature
from penncloud.services.base.jobs import Handler, JobKind
from penncloud.services.calendars.alarms import REMIND
from penncloud.services.calendars.calendars import (
    CALENDAR_ROWS,
    CLEANUP,
    FEATURE,
    PERSONAL_ROWS,
    Calendars,
)
from penncloud.services.calendars.notifications import CalendarNotifications
from penncloud.services.calendars.reminders import Reminders
from penncloud.services.calendars.sharing import CalendarSharing
from penncloud.services.common import Common


class CalendarsFeature(Feature):
    """Calendars with events, tasks and journal entries."""

    name = FEATURE
    rows = (CALENDAR_ROWS, PERSONAL_ROWS)
    group_switch = "has_calendar"

    def __init__(self, common: Common) -> None:
        super().__init__(common.table)
        self.calendars = Calendars(common)
        self.sharing = CalendarSharing(common, self.calendars)
        self.reminders = Reminders(common, self.calendars)
        common.notifications.sources.append(CalendarNotifications(self.calendars))

    def jobs(self) -> Mapping[JobKind, Handler | None]:
        return {CLEANUP: self.calendars.collections.clean_up, REMIND: self.reminders.run}

    async def repair_restored(self, row: bytes) -> None:
        await self.calendars.collections.invalidate_tokens(row.decode().partition("/")[2])
