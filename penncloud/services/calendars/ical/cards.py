"""The place of a task on its list's board: the ID of a column, and a number that orders the column.

iCalendar has no property for either, so both are extensions (RFC 5545, 3.8.8.2). The order is a decimal
fraction, so that a task fits between any two others without changing them.
"""

from __future__ import annotations

import re
import zlib
from contextlib import suppress
from decimal import Decimal
from fractions import Fraction
from math import ceil, floor
from typing import Final

from attrs import frozen

from penncloud.services.calendars.ical.components import BadCalendarData, Property
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.series_changes import rebuilt
from penncloud.services.calendars.ical.times import instant, parse_time

COLUMN: Final = "X-PENNCLOUD-COLUMN"
ORDER: Final = "X-PENNCLOUD-ORDER"
# Enough for about 3,000 moves into the same shrinking gap.
MAX_DECIMALS: Final = 1000
_NUMBER: Final = re.compile(rf"-?[0-9]{{1,30}}(\.[0-9]{{1,{MAX_DECIMALS}}})?")
# Apple Reminders, Nextcloud Tasks and Tasks.org sort by this. It defaults to CREATED in seconds since 2001.
_ORDER_OF_APPS: Final = "X-APPLE-SORT-ORDER"
_APPLE_EPOCH_S: Final = 978_307_200
# Each UID has its own offset in a gap, so that tasks which enter it at the same time get different orders.
_OFFSETS: Final = 1_000_000


@frozen
class Place:
    """The column and order of an open task. `column` can be empty, or name a deleted column."""

    column: str
    order: Decimal


def place_of(content: CalendarObject) -> Place:
    """Return a task's place. Until it is moved on the board, it is ordered as in task apps."""
    task = content.main
    if _NUMBER.fullmatch(task.word(ORDER)):
        return Place(task.text(COLUMN), Decimal(task.word(ORDER)))
    whole = 0
    if _NUMBER.fullmatch(task.word(_ORDER_OF_APPS)):
        whole = int(Decimal(task.word(_ORDER_OF_APPS)))
    else:
        with suppress(BadCalendarData):
            whole = int(instant(parse_time(task.text("CREATED")))) - _APPLE_EPOCH_S
    return Place(task.text(COLUMN), _decimal(whole * 10**10 + _hash(content.uid), 10))


def placed(content: CalendarObject, place: Place) -> CalendarObject:
    """Return a task with another place. All occurrences get it, because any of them can become the master."""
    components = [each.copy() for each in content.components]
    for task in components:
        task.set_text(COLUMN, place.column)
        task.set(Property(ORDER, f"{place.order:f}"))
    return rebuilt(content, components)


def keeping_place(stored: bytes, new: CalendarObject) -> CalendarObject:
    """Return a new version of a task with the place of the stored one, if an app has dropped it."""
    if new.kind != "VTODO" or (new.main.get(COLUMN) and new.main.get(ORDER)):
        return new
    old = CalendarObject(stored)
    return placed(new, place_of(old)) if old.main.get(ORDER) else new


def order_between(above: Decimal | None, below: Decimal | None, uid: str) -> Decimal | None:
    """Return an order for a task between two others, or None if there is no room. None is a column's end."""
    if below is None:
        low = Fraction(above or 0)
        high = low + 2
    else:
        high = Fraction(below)
        low = high - 2 if above is None else Fraction(above)
    if (high - low) * 10**MAX_DECIMALS < 4 * _OFFSETS:
        return None
    min_scale = ceil(4 * _OFFSETS / (high - low))
    decimals = 0
    while 10**decimals < min_scale:
        decimals += 1
    middle = floor((low + high) / 2 * 10**decimals)
    return _decimal(middle + _hash(uid) % _OFFSETS - _OFFSETS // 2, decimals)


def _hash(uid: str) -> int:
    return zlib.crc32(uid.encode())


def _decimal(digits: int, decimals: int) -> Decimal:
    return Decimal(f"{digits}e-{decimals}")  # Arithmetic would round it.
