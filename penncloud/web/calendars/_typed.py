"""Parses and fills the fields of the event form.

A form also carries its original values. So only the fields that the user changed are written, and concurrent
changes by others are detected.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Sequence
from datetime import UTC, date, datetime, timedelta, tzinfo
from typing import Any, Final
from zoneinfo import ZoneInfo

import msgspec
from msgspec.structs import replace

from penncloud.platform.cache import memoized
from penncloud.platform.i18n import message_of, tr, translate, trn
from penncloud.services.calendars.ical.fields import Alarm, BadEvent, alarms_of
from penncloud.services.calendars.ical.links import (
    Attachment,
    attachments_of,
    meeting_of,
    without_meeting,
)
from penncloud.services.calendars.ical.locations import place_of
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.rules import WEEKDAYS
from penncloud.services.calendars.ical.series import Occurrence
from penncloud.services.calendars.ical.times import Time, zone_of
from penncloud.services.calendars.view import BOOKING_PREFIX
from penncloud.services.formats.times import read_clock
from penncloud.services.identity.profiles import BadProfile, check_time_zone, find_zone
from penncloud.web.calendars._dates import date_text
from penncloud.web.calendars._repetition import KEPT, Repetition, days_ahead, repetition_of
from penncloud.web.core.edits import Shown
from penncloud.web.core.errors import WebError
from penncloud.web.core.forms import Form, parse_number

_YEARS: Final = range(1000, 9990)
# The fields of `Typed` that have lists of people.
PEOPLE_FIELDS: Final = ("attendees", "optional")


def read_day(text: str) -> date | None:
    """Parse the value of a `date` input. Return None if it is empty or invalid."""
    try:
        day = date.fromisoformat(unicodedata.normalize("NFKC", text).strip())
    except ValueError:
        return None
    return day if day.year in _YEARS else None


def read_choice[T](text: str, choices: Sequence[T], refusal: str) -> T:
    for each in choices:
        if each == text:
            return each
    raise WebError(400, refusal)


def read_json[T](form: Form, name: str, kind: type[T]) -> T:
    """Decode a hidden JSON field, such as the form's original values in `opened`. Raises WebError."""
    try:
        return msgspec.json.decode(form.text(name), type=kind)
    except msgspec.DecodeError:
        raise WebError(400, tr("The form data is invalid. Please open the form again.")) from None


class When(msgspec.Struct, frozen=True):
    """The date, time and zone fields of the event form. For all-day events, `end_date` is inclusive."""

    start_date: str
    start_time: str
    end_date: str
    end_time: str
    all_day: bool
    zone: str

    @classmethod
    def of(cls, start: Time, end: Time, reader: tzinfo) -> When:
        """Return the form fields for a start and end.

        Times in a named zone keep it; others use the reader's zone.
        """
        if not isinstance(start, datetime) or not isinstance(end, datetime):
            last = max(start, end - timedelta(1)).isoformat()
            return cls(
                start_date=start.isoformat(),
                start_time="09:00",
                end_date=last,
                end_time="10:00",
                all_day=True,
                zone=str(reader),
            )
        is_named = isinstance(start.tzinfo, ZoneInfo) and str(start.tzinfo) != "UTC"
        zone = start.tzinfo if is_named else reader
        start, end = (x.astimezone(zone) if x.tzinfo else x for x in (start, end))
        first, last = start.date().isoformat(), end.date().isoformat()
        return cls(
            start_date=first,
            start_time=f"{start:%H:%M}",
            end_date=last,
            end_time=f"{end:%H:%M}",
            all_day=False,
            zone=str(zone),
        )

    @classmethod
    def read(cls, form: Form) -> When:
        texts = (form.text(x, "") for x in ("start_date", "start_time", "end_date", "end_time"))
        start_date, start_time, end_date, end_time = texts
        is_all_day, zone = bool(form.text("all_day", "")), form.text("zone", "")
        return cls(
            start_date=start_date,
            start_time=start_time,
            end_date=end_date,
            end_time=end_time,
            all_day=is_all_day,
            zone=zone.replace(" ", "_"),
        )

    @property
    def weekday(self) -> str:
        day = read_day(self.start_date)
        return WEEKDAYS[day.weekday()] if day else ""

    def time_zone(self, reader: tzinfo) -> tzinfo:
        """Return the chosen time zone, or else the reader's. Raises BadEvent."""
        try:
            return find_zone(self.zone) or find_zone(check_time_zone(self.zone)) or reader
        except BadProfile as error:
            raise BadEvent(message_of(error)) from None

    def times(self, reader: tzinfo) -> tuple[Time, Time]:
        """Parse the fields into the start and the exclusive end. Raises BadEvent."""
        first, last = read_day(self.start_date), read_day(self.end_date or self.start_date)
        if first is None or last is None:
            raise BadEvent(tr("enter the start and end dates, such as 2027-01-31"))
        if last < first:
            raise BadEvent(tr("the event ends before it starts"))
        if self.all_day:
            return first, last + timedelta(1)
        zone = self.time_zone(reader)
        return _moment(first, self.start_time, zone), _moment(last, self.end_time, zone)


def _moment(day: date, clock: str, zone: tzinfo) -> datetime:
    try:
        moment = datetime.combine(day, read_clock(clock), zone)
    except ValueError, OverflowError:
        raise BadEvent(tr("enter the start and end times, such as 14:30")) from None
    if moment.astimezone(UTC).astimezone(zone).time() != moment.time():
        raise BadEvent(
            tr(
                "{clock} does not exist on {day} in {zone}, because the clocks go forward",
                clock=clock,
                day=date_text(day, "yMMMd"),
                zone=zone,
            )
        )
    return moment


def in_zone_of(old: Time, new: Time) -> Time:
    """Convert a new time to the old time's zone, so that a series keeps following daylight saving time."""
    if not isinstance(new, datetime) or not isinstance(old, datetime):
        return new
    return new.astimezone(old.tzinfo) if zone_of(old) else new.replace(tzinfo=None)


class Typed(msgspec.Struct, frozen=True):
    """The values of the event form.

    Each attribute is compared and changed as a whole. `calendar` is a calendar's key.
    """

    calendar: str
    when: When
    title: str = ""
    repetition: Repetition = Repetition()
    place: str = ""
    description: str = ""
    attendees: str = ""
    rooms: tuple[str, ...] = ()
    reminders: tuple[Alarm, ...] = ()
    is_private: bool = False
    is_free: bool = False
    attachments: tuple[Attachment, ...] = ()  # only those with web addresses
    meeting: str = ""
    optional: str = ""  # like `attendees`

    @classmethod
    def of(cls, key: str, content: CalendarObject, occurrence: Occurrence, reader: tzinfo) -> Typed:
        """Return the form values for an occurrence, without attendees and rooms."""
        # The weekdays of the form are those of the rule, so its date has to be that of the rule, too.
        if content.series.rules and days_ahead(occurrence.start, reader):
            reader = UTC if str(zone_of(occurrence.start)) == "UTC" else reader
        start, end = occurrence.start, occurrence.end
        # A booking can have the zone of its visitor, which the owner has never chosen.
        if content.uid.startswith(BOOKING_PREFIX) and not content.series.rules:
            start, end = (
                x.astimezone(UTC) if isinstance(x, datetime) and x.tzinfo else x
                for x in (start, end)
            )
        event, when = occurrence.component, When.of(start, end, reader)
        meeting = meeting_of(event)
        texts = place_of(event), event.text("DESCRIPTION").strip()
        place, description = without_meeting(*texts, meeting)
        return cls(
            calendar=key,
            when=when,
            title=one_line(event.text("SUMMARY")),
            repetition=repetition_of(content.series, date.fromisoformat(when.start_date)),
            place=one_line(place),
            description=description,
            reminders=tuple(alarms_of(event)),
            is_private=content.is_private,
            is_free=event.word("TRANSP") == "TRANSPARENT",
            attachments=tuple(each for each in attachments_of(event) if each.url),
            meeting=meeting,
        )

    @property
    def has_attendees(self) -> bool:
        return bool(self.attendees or self.optional or self.rooms)

    def edited(self, form: Form) -> Typed:
        """Return a copy of these event form values with the submitted form's edits applied.

        An invitation's form has only some of the fields.
        """
        reminders = zip(form.all("reminder"), form.all("reminder_action"), strict=False)
        personal = replace(
            self,
            calendar=form.text("calendar", self.calendar),
            reminders=tuple(Alarm(_minutes(x), action) for x, action in reminders if x),
            is_free=bool(form.text("is_free", "")),
        )
        if "title" not in form.fields:
            return personal
        when, attachments = When.read(form), self.attachments
        if "attachments" in form.fields:
            attachments = read_json(form, "attachments", tuple[Attachment, ...])
        return replace(
            personal,
            when=when,
            title=form.text("title").strip(),
            repetition=self._repetition(form, when),
            place=form.text("place", "").strip(),
            description=form.text("description", "").strip(),
            attendees=form.text("attendees", "").strip(),
            optional=form.text("optional", self.optional).strip(),
            rooms=tuple(sorted(set(filter(None, form.all("rooms"))))),
            is_private=bool(form.text("is_private", "")),
            attachments=attachments,
            meeting=form.text("meeting", self.meeting).strip(),
        )

    def changes(self, earlier: Typed) -> dict[str, Any]:
        values = msgspec.structs.asdict(self)
        return {name: value for name, value in values.items() if value != getattr(earlier, name)}

    def _repetition(self, form: Form, when: When) -> Repetition:
        """Parse the recurrence fields.

        Fields that do not apply get their defaults, so that they count as no change.
        """
        repeat, ends, plain = form.text("repeat", ""), form.text("ends", "never"), Repetition()
        if repeat in ("", KEPT):
            return Repetition(repeat)
        days: Sequence[str] = [x for x in WEEKDAYS if x in form.all("days") and repeat == "weekly"]
        # Without scripts, the checked day does not follow the start.
        if days == [when.weekday] or (days == [self.when.weekday] and not self.repetition.days):
            days = ()
        return Repetition(
            repeat=repeat,
            interval=form.text("interval", "") or plain.interval,
            days=tuple(days),
            monthly=form.text("monthly", plain.monthly) if repeat == "monthly" else plain.monthly,
            ends=ends,
            until=form.text("until", "") if ends == "on" else plain.until,
            count=form.text("count", "") if ends == "after" else plain.count,
            month_day=self.repetition.month_day if repeat == self.repetition.repeat else 0,
        )


def one_line(text: str) -> str:
    """Join the lines of a text with commas, for a single-line input.

    Browsers remove line breaks from an input's value, which would otherwise count as a change.
    """
    return ", ".join(line.strip() for line in text.splitlines() if line.strip())


def _minutes(text: str) -> int:
    number = parse_number(text.removeprefix("-"))
    if number is None:
        raise WebError(400, tr("The time of a reminder is not a number."))
    return -number if text.startswith("-") else number


def chosen_minutes(form: Form) -> list[int]:
    """Return the reminders selected in a form, in minutes. Raises WebError."""
    return [_minutes(each) for each in form.all("reminder") if each]


@memoized(100)
def reminder_text(minutes: int) -> str:
    """Describe a reminder in words, such as "2 hours before"."""
    if not minutes:
        return tr("At the start")
    unit = next(each for each in (7 * 24 * 60, 24 * 60, 60, 1) if not minutes % each)
    count = abs(minutes) // unit
    if minutes > 0:
        texts = {
            7 * 24 * 60: trn("{count} week before", "{count} weeks before", count),
            24 * 60: trn("{count} day before", "{count} days before", count),
            60: trn("{count} hour before", "{count} hours before", count),
            1: trn("{count} minute before", "{count} minutes before", count),
        }
    else:
        texts = {
            7 * 24 * 60: trn(
                "{count} week after the start", "{count} weeks after the start", count
            ),
            24 * 60: trn("{count} day after the start", "{count} days after the start", count),
            60: trn("{count} hour after the start", "{count} hours after the start", count),
            1: trn("{count} minute after the start", "{count} minutes after the start", count),
        }
    return texts[unit]


REMINDER_LABELS: Final = {
    "minutes": Shown(
        tr("Reminders"), lambda chosen: "\n".join(translate(reminder_text(x)) for x in chosen)
    )
}
