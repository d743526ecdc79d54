"""Repairs the values of imported events: times, lengths, rules and encodings. No I/O.

What `series` would refuse or misread is rewritten instead of tolerated, so that apps read it, too.
`standardize` also rewrites the lines that we can read but that break RFC 5545.
Apps are stricter: one such line can hide an event from them, or stop their synchronization.
"""

from __future__ import annotations

import binascii
import re
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime, time, timedelta, tzinfo
from typing import Final, TypeAlias

from penncloud.platform.i18n import tr
from penncloud.platform.text.decoding import is_utf8
from penncloud.services.calendars.ical.components import (
    BadCalendarData,
    Component,
    Property,
    text_property,
)
from penncloud.services.calendars.ical.rules import rule_parts, rule_text
from penncloud.services.calendars.ical.times import (
    instant,
    later,
    parse_time,
    time_property,
    time_text,
    wall_clock,
    zone_of,
)
from penncloud.services.calendars.ical.zones import Zones
from penncloud.services.formats.mail_charsets import decode_bytes
from penncloud.services.formats.zone_names import find_named_zone, guess_zone

# Gets the line that was repaired, and a clause that says how.
Note: TypeAlias = Callable[[Property, str], None]

TIME_NAMES: Final = ("DTSTART", "DTEND", "DUE", "RECURRENCE-ID", "RDATE", "EXDATE")
STAMP_NAMES: Final = ("DTSTAMP", "CREATED", "LAST-MODIFIED", "COMPLETED")
_LENGTH_NAMES: Final = ("DURATION", "TRIGGER")
_REPAIRED_NAMES: Final = frozenset((*TIME_NAMES, *STAMP_NAMES, *_LENGTH_NAMES, "RRULE"))
_LONGEST_NIGHT: Final = timedelta(hours=12)
_DAY: Final = timedelta(days=1)
_ISO_TIME: Final = re.compile(
    r"(?P<day>\d{4}-?\d\d-?\d\d)[T ](?P<hour>\d\d)(?P<rest>:?\d\d(?::?\d\d)?)(?:\.\d{1,9})?"
    r" ?(?:(?P<utc>ZZ?|UTC)|(?P<hours>[+-]\d\d)(?::?(?P<minutes>\d\d))?)?",
    re.ASCII | re.IGNORECASE,
)
_DAYS_AFTER_T: Final = re.compile(r"PT(\d{1,6}[DW])$")
_NO_INTERVAL: Final = re.compile(r";INTERVAL=0(?=;|$)", re.IGNORECASE)


def repair_values(component: Component, file_zone: tzinfo | None, note: Note) -> None:
    """Repair invalid values in a component and its alarms. What cannot be repaired stays as it is."""
    repeats = component.get("RRULE") is not None
    lines = []
    for line in component.properties:
        if line.name not in _REPAIRED_NAMES:
            lines.append(line)
        elif line.value.strip():
            lines.append(_repaired(line, file_zone, note, repeats=repeats))
        else:
            note(line, tr("an empty {property} is left out", property=line.name))
    component.properties = lines
    for alarm in component.children:
        repair_values(alarm, None, note)


def _repaired(line: Property, file_zone: tzinfo | None, note: Note, *, repeats: bool) -> Property:
    if line.name in _LENGTH_NAMES:
        value = _DAYS_AFTER_T.sub(r"P\1", line.value).removesuffix("T")
    elif line.name == "RRULE":
        value = _NO_INTERVAL.sub("", line.text.replace("\n", "").removeprefix("RRULE:"))
        value = re.sub(r"(?<=UNTIL=)[^;]+", lambda found: _until(found[0]), value)
    else:
        return _with_standard_times(line, file_zone, note, repeats=repeats)
    if value != line.value:
        note(
            line, tr("“{written}” is read as “{value}”", written=line.value[:80], value=value[:80])
        )
    return line._replace(value=value)


def _until(text: str) -> str:
    return time_text(value) if (value := _odd_time(text)) else text


def _with_standard_times(
    line: Property, file_zone: tzinfo | None, note: Note, *, repeats: bool
) -> Property:
    texts = line.value.split(",")
    if (first := _odd_time(texts[0])) is None:
        return line
    values = [each for each in map(_odd_time, texts) if each]
    if len(values) < len(texts) or len({each.tzinfo is None for each in values}) > 1:
        return line
    note(line, tr("a time in a form that iCalendar does not have is converted"))
    if first.tzinfo is None:
        return line._replace(value=",".join(map(time_text, values)))
    zone = find_named_zone(line.parameter("TZID")) or file_zone
    if zone is None and repeats:
        zone = first.tzinfo  # In UTC, the weekdays of its rule could be others.
    if zone is None or line.name in STAMP_NAMES:
        zone = UTC
    written = [time_property("", each.astimezone(zone)) for each in values]
    line = line._replace(value=",".join(each.value for each in written))
    return line.with_parameters(tzid=max(each.parameter("TZID") for each in written))


def _odd_time(text: str) -> datetime | None:
    """Parse a time that `parse_time` rejects: one with an offset, a fraction, a space or the hour 24."""
    with suppress(BadCalendarData):
        parse_time(text)
        return None
    if (found := _ISO_TIME.fullmatch(text.strip())) is None:
        return None
    zone: tzinfo | None = UTC if found["utc"] else None
    if found["hours"]:
        zone = guess_zone(f"UTC{found['hours']}:{found['minutes'] or '00'}")
        if zone is None:
            return None
    is_midnight = found["hour"] == "24" and not found["rest"].strip(":0")
    with suppress(BadCalendarData):
        value = parse_time(
            f"{found['day']}T{'00' if is_midnight else found['hour']}{found['rest']}"
        )
        return wall_clock(later(value, is_midnight * _DAY)).replace(tzinfo=zone)
    return None


def end_after_midnight(component: Component, zones: Zones) -> Property | None:
    """Return the DTEND that is meant by an event from 22:00 to 01:00 of the same day, or else None."""
    begin, finish = component.get("DTSTART"), component.get("DTEND")
    if begin is None or finish is None:
        return None
    start, end = zones.time(begin), zones.time(finish)
    if not isinstance(start, datetime) or not isinstance(end, datetime):
        return None
    if start.tzinfo != end.tzinfo or not timedelta() < end - start + _DAY <= _LONGEST_NIGHT:
        return None
    return finish._replace(value=time_text(later(parse_time(finish.value), _DAY)))


def repair_end(component: Component, zones: Zones, title: str, note: Note) -> None:
    """Give an event at most one end, which is not before its start. Raises BadCalendarData."""
    begin, finish = component.get("DTSTART"), component.get("DTEND")
    if begin is None or finish is None or component.name != "VEVENT":
        return
    if length := component.get("DURATION"):
        note(length, tr("a DURATION beside a DTEND is left out"))
        component.remove("DURATION")
    start, end = zones.time(begin), zones.time(finish)
    zone = zone_of(start) or zone_of(end) or UTC
    if instant(end, zone) < instant(start, zone):
        if meant := end_after_midnight(component, zones):
            note(
                finish,
                tr(
                    "{title} ends before its start, so its end is moved to the next day",
                    title=title,
                ),
            )
            component.set(meant)
        else:
            note(finish, tr("{title} ends before its start, so the two are swapped", title=title))
            component.set(finish._replace(name="DTSTART"))
            component.set(begin._replace(name="DTEND"))
    elif start == end and not isinstance(start, datetime):
        note(finish, tr("an event with the same start and end date lasts that one day"))
        component.remove("DTEND")


def standardize(component: Component, codec: str = "") -> None:
    """Rewrite a component's nonstandard lines to conform to RFC 5545. Unreadable lines stay as they are.

    `codec` is that of quoted-printable text that is not UTF-8 and names no charset.
    """
    start_at = next((at for at, x in enumerate(component.properties) if x.name == "DTSTART"), None)
    for index, line in enumerate(component.properties):
        with suppress(BadCalendarData):
            if line.name in TIME_NAMES + STAMP_NAMES:
                component.properties[index] = _times(line)
            elif line.name == "RRULE":
                start = None if start_at is None else component.properties[start_at]
                component.properties[index] = _rule(line, start)
            elif line.parameter("ENCODING").upper() == "QUOTED-PRINTABLE":
                component.properties[index] = _unquoted(line, codec)


def _times(line: Property) -> Property:
    values = [parse_time(each) for each in line.value.split(",") if each.strip()]
    kinds = {isinstance(each, datetime) for each in values}
    if len(kinds) != 1:
        return line
    line = line._replace(value=",".join(map(time_text, values)))
    return line.with_parameters(value="" if True in kinds else "DATE")


def _rule(line: Property, start: Property | None) -> Property:
    parts = rule_parts(line.value)
    if parts.get("UNTIL") and start:
        until, name = parse_time(parts["UNTIL"]), start.parameter("TZID")
        first = parse_time(start.value, find_named_zone(name))
        # Apps take a date for the beginning of its day, and lose the last event.
        is_clear = isinstance(first, datetime) and (zone_of(first) or not name)
        if is_clear and not isinstance(until, datetime):
            until = datetime.combine(until, time(23, 59, 59), zone_of(first))
        parts["UNTIL"] = time_text(until)
    if parts.get("COUNT") in ("0", "-1"):
        del parts["COUNT"]
    return line._replace(value=rule_text(parts))


def _unquoted(line: Property, codec: str) -> Property:
    data = binascii.a2b_qp(line.text.encode())
    text = decode_bytes(data, line.parameter("CHARSET") or ("" if is_utf8(data) else codec))
    plain = text_property(line.name, text)._replace(parameters=line.parameters)
    return plain.with_parameters(encoding="", charset="")
