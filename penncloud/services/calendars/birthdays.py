"""The read-only calendar with the birthdays of a user's contacts. It exists while there are any."""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from datetime import date, timedelta
from typing import Final

from attrs import frozen

from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.ical.components import (
    Component,
    Property,
    new_calendar,
    text_property,
)
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.importing import mirror
from penncloud.services.calendars.view import (
    BIRTHDAY_OF,
    BIRTHDAYS_TITLE,
    COLOR,
    FROM_CONTACTS,
    SOURCE,
)
from penncloud.services.collections.collections import BadCollection, NoSuchCollection, etag_of
from penncloud.services.cooperation import BirthdayCalendar
from penncloud.services.identity.quotas import QuotaExceeded

KEY: Final = "contact-birthdays"
# A series without a known year, or with an earlier one, begins in this leap year. Some apps refuse old dates.
_FIRST_YEAR: Final = 1904


@frozen
class Birthdays(BirthdayCalendar):
    _calendars: Calendars

    async def show(self, user: str, birthdays: Collection[tuple[str, int, int, int]]) -> None:
        with suppress(BadCollection, QuotaExceeded):
            try:
                view = await self._calendars.as_owner(user, KEY)
            except NoSuchCollection:
                if not birthdays:
                    return
                properties = {SOURCE: FROM_CONTACTS, COLOR: "#a8327a"}
                view = await self._calendars.create(
                    user, str(BIRTHDAYS_TITLE), name=KEY, properties=properties
                )
            if view.collection.properties.get(SOURCE) != FROM_CONTACTS:
                return  # An app has made a calendar with this name.
            if birthdays:
                await mirror(view, (_event(*each) for each in birthdays))
            else:
                await self._calendars.delete(view)


def _event(name: str, year: int, month: int, day: int) -> CalendarObject:
    start = date(min(max(year, _FIRST_YEAR), 9996), month, day)
    # Outside leap years, 29 February becomes the 28th.
    rule = "FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=-1" if (month, day) == (2, 29) else "FREQ=YEARLY"
    properties = [
        Property("UID", f"birthday-{etag_of(f'{name} {year}-{month}-{day}'.encode())}"),
        Property("DTSTAMP", "20000101T000000Z"),
        Property("DTSTART", f"{start:%Y%m%d}", ";VALUE=DATE"),
        Property("DTEND", f"{start + timedelta(days=1):%Y%m%d}", ";VALUE=DATE"),
        Property("RRULE", rule),
        text_property("SUMMARY", BIRTHDAY_OF + name + (f" ({year})" if year else "")),
        Property("TRANSP", "TRANSPARENT"),
    ]
    return CalendarObject.build(new_calendar([Component("VEVENT", properties)]))
