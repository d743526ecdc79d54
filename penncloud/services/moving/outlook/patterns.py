"""Parses Outlook's binary recurrence patterns (MS-OXOCAL, 2.2.1.44) and time zones (2.2.1.39, 2.2.1.41).

All times of a series are local ones. The functions raise Damaged.
"""

from __future__ import annotations

import struct
import zlib
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from attrs import define, field, frozen

from penncloud.services.calendars.ical.components import Component, Property
from penncloud.services.formats.mail_charsets import decode_bytes
from penncloud.services.moving.outlook.items import EPOCH, Damaged

_DAYS: Final = ("SU", "MO", "TU", "WE", "TH", "FR", "SA")
_DAILY, _WEEKLY, _MONTHLY, _NTH_WEEKDAY, _MONTH_END, _HIJRI_NTH_WEEKDAY = 0, 1, 2, 3, 4, 11
_YEARLY: Final = 0x200D
_ENDS_AT_DATE, _ENDS_AFTER_COUNT = 0x2021, 0x2022
_WITH_GREGORIAN_MONTHS: Final = (0, 1, 2, 3, 4, 5, 7, 9, 10, 11, 12)
_WITH_HIGHLIGHT: Final = 0x3009
# The bits of what an exception changes.
SUBJECT, REMINDER_MINUTES, HAS_REMINDER, LOCATION, BUSY, ALL_DAY = 1, 4, 8, 16, 32, 128


@define
class _Fields:
    data: bytes
    at: int = 0

    def take(self, size: int) -> bytes:
        self.at += size
        if self.at > len(self.data):
            raise Damaged
        return self.data[self.at - size : self.at]

    def numbers(self, form: str) -> tuple[int, ...]:
        return struct.unpack(f"<{form}", self.take(struct.calcsize(f"<{form}")))

    def number(self, form: str = "I") -> int:
        return self.numbers(form)[0]

    def time(self) -> datetime:
        return EPOCH.replace(tzinfo=None) + timedelta(minutes=self.number())

    def skip_block(self) -> None:
        """Skip a length-prefixed block of bytes."""
        self.take(self.number())

    def wide_text(self) -> str:
        return self.take(2 * self.number("H")).decode("utf-16-le", "replace")


@frozen
class Change:
    start: datetime
    end: datetime
    original: datetime
    texts: dict[int, str] = field(factory=dict)
    numbers: dict[int, int] = field(factory=dict)


@frozen
class Pattern:
    """A parsed Outlook recurrence pattern.

    `rule` is the RRULE without its end, or "" if iCalendar cannot express it. `removed` includes the changed
    days.
    """

    rule: str
    count: int
    first_day: datetime
    last_day: datetime | None
    removed: list[datetime]
    rest: bytes


def read_pattern(data: bytes) -> Pattern:
    fields = _Fields(data)
    frequency, kind, calendar, period, is_sliding = fields.numbers("4x3H4x2I")
    days = fields.number() if kind != _DAILY else 0
    nth = fields.number() if kind in (_NTH_WEEKDAY, _HIJRI_NTH_WEEKDAY) else 0
    end, count, week_start = fields.numbers("3I")
    removed = [fields.time() for _ in range(fields.number())]
    fields.take(4 * fields.number())  # the new days of the changed occurrences
    first, last = fields.time(), fields.time()
    weekdays = ",".join(name for bit, name in enumerate(_DAYS) if days >> bit & 1)
    has_other_months = kind > _WEEKLY and calendar not in _WITH_GREGORIAN_MONTHS
    is_hijri = kind > _MONTH_END
    # A sliding series repeats some time after each completion of its task.
    if is_sliding or is_hijri or has_other_months:
        rule = ""
    elif kind == _DAILY:
        rule = f"FREQ=DAILY;INTERVAL={period // 1440 or 1}"
    elif kind == _WEEKLY:
        rule = f"FREQ=WEEKLY;INTERVAL={period or 1};BYDAY={weekdays};WKST={_DAYS[week_start % 7]}"
    else:
        rule = f"FREQ=MONTHLY;INTERVAL={period or 1}"
        if frequency == _YEARLY:
            rule = f"FREQ=YEARLY;INTERVAL={period // 12 or 1};BYMONTH={first.month}"
        if (frequency, kind) == (_YEARLY, _MONTHLY) and first.month != 2:
            rule += f";BYMONTHDAY={first.day}"
        else:
            rule += f";{_day_in_month(kind, days, weekdays, _position(nth))}"
    if end != _ENDS_AFTER_COUNT:
        count = 0
    ends = end in (_ENDS_AT_DATE, _ENDS_AFTER_COUNT)
    return Pattern(
        rule=rule,
        count=count,
        first_day=first,
        last_day=last if ends else None,
        removed=removed,
        rest=data[fields.at :],
    )


def _position(nth: int) -> int:
    return -1 if nth == 5 else nth


def _day_in_month(kind: int, day: int, weekdays: str, nth: int) -> str:
    if kind == _NTH_WEEKDAY:
        return f"BYDAY={weekdays};BYSETPOS={nth}" if "," in weekdays else f"BYDAY={nth}{weekdays}"
    if kind == _MONTH_END or day >= 31:
        return "BYMONTHDAY=-1"
    # Outlook takes the last day of a shorter month, which iCalendar would skip.
    return f"BYMONTHDAY={day},-1;BYSETPOS=1" if day > 28 else f"BYMONTHDAY={day}"


def read_times(pattern: Pattern, charset: str) -> tuple[timedelta, timedelta, list[Change]]:
    """Return a recurring appointment's start and end as offsets from midnight, and its exceptions."""
    fields = _Fields(pattern.rest)
    version, start, end, count = fields.numbers("4x3IH")
    changes = []
    for _ in range(count):
        change = Change(fields.time(), fields.time(), fields.time())
        flags = fields.number("H")
        for bit in (1 << each for each in range(9) if flags >> each & 1):
            if bit in (SUBJECT, LOCATION):
                change.texts[bit] = decode_bytes(fields.take(fields.number("2xH")), charset)
            else:
                change.numbers[bit] = fields.number()
        changes.append(change)
    # Since Outlook 2003, the texts follow again in Unicode.
    if len(fields.data) > fields.at + 8:
        fields.skip_block()
        for change in changes:
            if version >= _WITH_HIGHLIGHT:
                fields.skip_block()
            fields.skip_block()
            if change.texts:
                fields.take(12)  # the three times again
                change.texts.update({bit: fields.wide_text() for bit in change.texts})
                fields.skip_block()
    return timedelta(minutes=start), timedelta(minutes=end), changes


class _Transition(NamedTuple):
    """A yearly daylight saving transition. The month 0 means that there is none."""

    month: int = 0
    weekday: int = 0
    nth: int = 0
    hour: int = 0
    minute: int = 0


@frozen
class Zone:
    """An Outlook time zone.

    `rule` has three biases in minutes, and month, weekday, week, hour and minute of both daylight saving
    transitions.
    """

    name: str
    rule: tuple[int, ...]

    @property
    def offset(self) -> timedelta:
        bias, standard_bias, *_ = self.rule
        return -timedelta(minutes=bias + standard_bias)

    def component(self) -> Component:
        bias, standard_bias, daylight_bias, *_ = self.rule
        standard = _offset_text(-bias - standard_bias)
        daylight = _offset_text(-bias - daylight_bias)
        to_standard = _Transition(*self.rule[3:8])
        to_daylight = _Transition(*self.rule[8:])
        if to_standard.month and to_daylight.month:
            parts = [
                _observance("STANDARD", daylight, standard, to_standard),
                _observance("DAYLIGHT", standard, daylight, to_daylight),
            ]
        else:
            parts = [_observance("STANDARD", standard, standard, _Transition())]
        zone = Component("VTIMEZONE", children=parts)
        zone.set_text("TZID", self.name)
        return zone


def _offset_text(minutes: int) -> str:
    return f"{'-' if minutes < 0 else '+'}{abs(minutes) // 60:02}{abs(minutes) % 60:02}"


def _observance(name: str, before: str, after: str, change: _Transition) -> Component:
    month, weekday, nth, hour, minute = change
    lines = {
        "DTSTART": f"16010101T{hour:02}{minute:02}00",
        "TZOFFSETFROM": before,
        "TZOFFSETTO": after,
    }
    if month:
        lines["RRULE"] = f"FREQ=YEARLY;BYMONTH={month};BYDAY={_position(nth)}{_DAYS[weekday % 7]}"
    return Component(name, [Property(*each) for each in lines.items()])


def read_zone(definition: bytes, structure: bytes = b"") -> Zone | None:
    """Parse a time zone from its binary definition and structure, or return None if there is none.

    Old versions of Outlook update only the structure, so that decides if the two differ.
    """
    own = _Fields(structure).numbers("3i" + "4x5H4x" * 2) if structure else ()
    if definition:
        fields = _Fields(definition, 6)
        name = fields.wide_text()
        rules = [fields.numbers("22x3i" + "2x5H4x" * 2) for _ in range(fields.number("H"))]
        if rules and not own:
            own = rules[-1]
        if name and own in rules:
            return Zone(name, own)
    return Zone(f"Outlook {zlib.crc32(repr(own).encode()):08x}", own) if own else None
