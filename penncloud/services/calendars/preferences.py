"""A user's choices for all calendars.

These are which calendars make the user busy, which one gets the invitations (RFC 6638, 9.1 and 9.2), the
default reminder and the working hours.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import time
from typing import Annotated, Any, Final

import msgspec

from penncloud.platform.i18n import tr, trc
from penncloud.platform.stored import Stored, decode_json, known_fields
from penncloud.services.base.declarations import ExportedFile, json_file
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.fields import Field, Fields, Integer
from penncloud.services.base.rights import Edit
from penncloud.services.calendars.calendars import Calendars, SettingsChange
from penncloud.services.calendars.ical.fields import MAX_ALARM_MINUTES, Alarm
from penncloud.services.calendars.view import SOURCE, BusyTimes, CalendarView
from penncloud.services.collections.collections import BadCollection
from penncloud.services.formats.times import read_clock

TRANSPARENCY: Final = "transparency"  # a key of `CalendarView.properties`, with one of these:
OPAQUE: Final = "opaque"
TRANSPARENT: Final = "transparent"
_INVITATIONS: Final = "invitations"  # a property of the default calendar: the id of the chosen one
_PREFERENCES: Final = "preferences"  # a property of the default calendar


class _Clock(Field):
    """A time of day. `parse` raises BadCollection."""

    def parse(self, texts: Sequence[str]) -> time:
        try:
            return read_clock(texts[-1])
        except ValueError, OverflowError:
            raise BadCollection(tr("Enter the working hours as times, such as 09:00.")) from None

    def format(self, value: time) -> str:
        return f"{value:%H:%M}"


class Preferences(Stored, frozen=True, omit_defaults=True):
    """A user's calendar preferences. `reminder_minutes` is None for none; in `work_days`, 0 is Monday."""

    reminder_minutes: Annotated[
        int | None, Integer(tr("Notify me"), 0, MAX_ALARM_MINUTES, empty=None)
    ] = None
    work_start: Annotated[time, _Clock(trc("time of day", "From"))] = time(9)
    work_end: Annotated[time, _Clock(trc("time of day", "Until"))] = time(17)
    work_days: Annotated[tuple[int, ...], Field(tr("Days"))] = (0, 1, 2, 3, 4)


PREFERENCE_FIELDS: Final = Fields(Preferences, BadCollection)


async def preferences_of(calendars: Calendars, user: str) -> Preferences:
    return _stored_in(await calendars.open(user))


def _stored_in(default: CalendarView[BusyTimes]) -> Preferences:
    return decode_json(default.properties.get(_PREFERENCES, "{}"), Preferences)


async def exported_preferences(calendars: Calendars, owner: str) -> ExportedFile | None:
    chosen = await preferences_of(calendars, owner)
    if chosen == Preferences():
        return None
    return json_file("preferences.json", known_fields(chosen))


async def set_preferences(
    calendars: Calendars, user: str, values: Mapping[str, Any], base: Base = NO_BASE
) -> None:
    """Change some of a user's `PREFERENCE_FIELDS`. Raises BadCollection and EditConflict."""

    def merge(default: CalendarView[BusyTimes]) -> SettingsChange:
        merged = PREFERENCE_FIELDS.merge(values, _stored_in(default), base)
        if merged.work_end <= merged.work_start:
            raise BadCollection(tr("the working hours end before they start"))
        if not merged.work_days:
            raise BadCollection(tr("choose at least one working day"))
        return SettingsChange(properties={_PREFERENCES: msgspec.json.encode(merged).decode()})

    await calendars.edit(await calendars.open(user), merge)


def transparency_of(view: CalendarView[BusyTimes]) -> str:
    """Return whether a calendar's events count as busy time (`OPAQUE`) or not (`TRANSPARENT`).

    By default, the calendars of the user and the user's groups are opaque, except for subscriptions.
    """
    is_attended = view.is_own or view.is_of_own_group
    usual = OPAQUE if is_attended and SOURCE not in view.collection.properties else TRANSPARENT
    return view.properties.get(TRANSPARENCY, usual)


async def opaque_calendars(calendars: Calendars, user: str) -> list[CalendarView[BusyTimes]]:
    """Return the calendars whose events make a user busy."""
    return [each for each in await calendars.of(user) if transparency_of(each) == OPAQUE]


def takes_invitations(view: CalendarView[BusyTimes]) -> bool:
    return view.is_own and view.can_write and "VEVENT" in view.kinds


async def calendar_for_invitations(calendars: Calendars, user: str) -> CalendarView[Edit]:
    """Return the calendar that the user has chosen while it exists, or else the default one."""
    default = await calendars.as_owner(user)
    chosen = default.properties.get(_INVITATIONS, default.collection.id)
    views = await calendars.owned_by(user) if chosen != default.collection.id else []
    return next((x for x in views if x.collection.id == chosen and takes_invitations(x)), default)


async def choose_for_invitations(calendars: Calendars, view: CalendarView[BusyTimes]) -> None:
    """Set the calendar that receives a user's invitations. It must be one that `takes_invitations`."""
    default = await calendars.open(view.user)
    await calendars.update(default, properties={_INVITATIONS: view.collection.id})


async def default_alarms(calendars: Calendars, user: str) -> list[Alarm]:
    """Return the reminders of a user's new event with a time, unless the user chooses others."""
    minutes = (await preferences_of(calendars, user)).reminder_minutes
    return [] if minutes is None else [Alarm(minutes)]
