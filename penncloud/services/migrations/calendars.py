"""The conversions of calendars and task lists."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property, partial

from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.calendars.calendars import ROOMS
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.migrations.calendars_access import (
    add_missing_makers,
    convert_kept_shares,
    delete_birthdays_of_group,
)
from penncloud.services.migrations.calendars_booking import ask_about_night_hours
from penncloud.services.migrations.calendars_index import complete_indexes
from penncloud.services.migrations.calendars_meetings import (
    PRIVATE_MEETINGS,
    STALE_INVITATIONS,
    PrivateMeetings,
    remove_stale_invitations,
)
from penncloud.services.migrations.converter import Converter
from penncloud.services.migrations.failures import run_steps


class CalendarsConverter(Converter):
    feature = "calendars"

    @cached_property
    def _feature(self) -> CalendarsFeature:
        return self._common.feature(CalendarsFeature)

    @cached_property
    def _private_meetings(self) -> PrivateMeetings:
        feature = self._feature
        return PrivateMeetings(
            self._common, feature.calendars.collections, feature.scheduling.reception
        )

    async def convert_old_cloud(self, version: int) -> None:
        await complete_indexes(self._feature.calendars.collections, ROOMS)

    async def convert_old_owner(self, owner: str, version: int) -> None:
        common, calendars = self._common, self._feature.calendars
        await run_steps(
            partial(add_missing_makers, common.table, owner),
            partial(convert_kept_shares, common.table, calendars.collections, owner),
            partial(delete_birthdays_of_group, common.table, calendars, owner),
            partial(complete_indexes, calendars.collections, owner),
        )

    async def convert_finalized(self, owner: str) -> None:
        await self._private_meetings.hide_copies(owner, "after")
        await ask_about_night_hours(self._common, owner)

    def jobs(self) -> Mapping[JobKind, Handler]:
        calendars = self._feature.calendars
        return {
            PRIVATE_MEETINGS: self._private_meetings.run,
            STALE_INVITATIONS: partial(remove_stale_invitations, self._common, calendars),
        }
