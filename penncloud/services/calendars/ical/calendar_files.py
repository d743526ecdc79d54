"""Splits an iCalendar file into objects (one per event, task or journal entry), and joins objects again.

Reading repairs what it can, and notes each guess with its line. What cannot be read is reported for its
event alone.
"""

from __future__ import annotations

import hashlib
import re
from array import array
from collections.abc import (
    AsyncGenerator,
    AsyncIterable,
    AsyncIterator,
    Awaitable,
    Callable,
    Container,
)
from contextlib import suppress
from datetime import UTC, datetime, tzinfo
from typing import Final

from attrs import define, field

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import Number, message_of, tr
from penncloud.platform.scheduling.long_work import chunks, paced, threaded_if_large
from penncloud.services.calendars.ical.components import (
    MAX_LINES,
    TOO_MANY_LINES,
    BadCalendarData,
    Component,
    Property,
    new_calendar,
    parse_line,
    text_property,
)
from penncloud.services.calendars.ical.line_repairs import (
    FileComponent,
    RawComponent,
    decode_line,
    unfolded,
)
from penncloud.services.calendars.ical.objects import (
    KINDS,
    CalendarObject,
    NotOneObject,
    UnsupportedComponent,
)
from penncloud.services.calendars.ical.series import sequence_of
from penncloud.services.calendars.ical.times import parse_time, time_property
from penncloud.services.calendars.ical.value_repairs import (
    TIME_NAMES,
    end_after_midnight,
    repair_end,
    repair_values,
    standardize,
)
from penncloud.services.calendars.ical.zone_definitions import used_zones, zone_definition
from penncloud.services.calendars.ical.zones import Zones
from penncloud.services.collections.collections import MAX_OBJECT_BYTES, BadObject, ObjectTooLarge
from penncloud.services.formats.content_lines import in_utf8_if_wide, undeclared_text
from penncloud.services.formats.import_notes import ImportNotes
from penncloud.services.formats.readings import CODECS, readings_of
from penncloud.services.formats.times import day_message
from penncloud.services.formats.zone_names import find_named_zone

MAX_FILE_BYTES: Final = 50_000_000
MAX_FILE_OBJECTS: Final = 200_000
_PARTS: Final = tuple(each.encode() for each in (*KINDS, "VTIMEZONE", "VFREEBUSY", "VAVAILABILITY"))
_BOUNDARY: Final = re.compile(rb"(?:\xef\xbb\xbf)?(BEGIN|END):\s*([A-Z]+)\s*", re.IGNORECASE)
_IDENTITY: Final = re.compile(rb"(?:UID|TZID)[;:]", re.IGNORECASE)
_TITLE: Final = re.compile(rb"(?:X-WR-CALNAME|NAME)[;:]", re.IGNORECASE)
_MAX_OTHER_HEADERS: Final = 30
_SINGLE_NAMES: Final = ("DTSTART", "DTEND", "DUE", "SUMMARY", "LOCATION")
_COLOR: Final = "X-APPLE-CALENDAR-COLOR"
_HEADERS: Final = ("VERSION", "X-WR-TIMEZONE", "X-WR-CALNAME", "NAME", "X-WR-CALDESC", _COLOR)


@define
class Unreadable:
    """An event, or another part of a file, that cannot be read."""

    what: str
    reason: str
    line: int


@define
class _Source:
    """A VCALENDAR of the file: its own properties, and the text of its time zones by TZID."""

    header: Component = field(factory=lambda: Component("VCALENDAR"))
    zones: dict[str, RawComponent] = field(factory=dict)
    noted: set[str] = field(factory=set)  # the zones whose repairs are in the notes


class CalendarFile:
    """An iCalendar file, split into objects by UID. Created by `read`; `objects` fills in `notes`."""

    def __init__(self, environment: Environment, codec: str, *, is_joined: bool) -> None:
        self._is_joined = is_joined
        self._environment = environment
        self._codec = codec
        self.notes = ImportNotes()
        self.line = 0  # where the object begins that `objects` has yielded last
        self._title_lines: list[bytes] = []
        self._source_count = 0
        self._first = self._source = _Source()
        self._groups: dict[tuple[int, bytes], tuple[_Source, list[RawComponent]]] = {}
        self._lines: list[bytes] = []  # of the open component
        self._numbers = array("I")
        self._kind = self._identity = b""
        self._is_calendar = self._has_ended = self._has_lost_part = False

    @classmethod
    async def read(
        cls, environment: Environment, data: bytes, codec: str = "", *, is_joined: bool = False
    ) -> CalendarFile:
        """Parse the bytes of an iCalendar file. Raises BadObject if it is not a calendar at all.

        `codec` is for text that is not UTF-8 and names no charset. By default, a note names a detected one.
        `is_joined`: each VCALENDAR is an object of a server, and so no part or version of another.
        """
        if len(data) > MAX_FILE_BYTES:
            raise ObjectTooLarge(
                tr("it is larger than {limit} MB", limit=MAX_FILE_BYTES // 1000000)
            )
        data = in_utf8_if_wide(data, codec)
        readings = await threaded_if_large(
            environment, lambda text: readings_of(undeclared_text(text), codec), data
        )
        file = cls(environment, readings[0].codec if readings else "", is_joined=is_joined)
        if readings and not codec:
            file.notes.add(0, readings[0].note)
        async for lines in paced(environment, chunks(unfolded(data, file.notes))):
            for number, line in lines:
                file._add(number, line)
        file._close()
        if not file._is_calendar:
            raise BadCalendarData(tr("it is not an iCalendar file"))
        if file._first.header.word("VERSION") == "1.0":
            raise BadCalendarData(tr("it has the old format vCalendar 1.0; export it as iCalendar"))
        if not file._has_ended:
            file.notes.add(0, tr("the file may be cut off: END:VCALENDAR is missing"))
        return file

    @property
    def title(self) -> str:
        return (self._first.header.text("X-WR-CALNAME") or self._first.header.text("NAME")).strip()

    @property
    def other_titles(self) -> list[str]:
        """The titles that an import with another encoding has read."""
        lines = (decode_line(line, codec) for line in self._title_lines for codec in CODECS)
        return [found.text for found in map(parse_line, lines) if found] if self._codec else []

    @property
    def description(self) -> str:
        return self._first.header.text("X-WR-CALDESC")[:2000]

    @property
    def color(self) -> str:
        match = re.match(r"#[0-9A-F]{6}", self._first.header.word(_COLOR))
        return match[0].lower() if match else ""

    async def objects(
        self,
        find_stored: Callable[[str], Awaitable[CalendarObject | None]] | None = None,
        find_known: Callable[[list[str]], Awaitable[Container[str]]] | None = None,
    ) -> AsyncIterator[CalendarObject | Unreadable]:
        """Yield each object, validated and with a unique UID. The same file always gives the same UIDs.

        Of different events with one UID, the first keeps it, unless `find_stored` returns another one for it.
        `find_known` tells which UIDs are stored. An object gets the one that another encoding has given it.
        """
        async for source, groups in self._namesakes():
            if isinstance(groups, Unreadable):
                yield groups
                continue
            holder = groups[0]
            if find_stored and len(groups) > 1:
                stored = await find_stored(holder[0].component.text("UID"))
                holder = max(groups, key=lambda each: _likeness(each[0].component, stored))
            async for parts in paced(self._environment, groups):
                if parts is not holder:
                    _set_uid(parts, _content_uid(parts[0].component.properties))
                if find_known and self._codec and (uids := _uids_by_encoding(parts[0])):
                    known = await find_known(uids)
                    _set_uid(parts, next((each for each in uids if each in known), uids[0]))
                yield self._checked(source, parts)

    async def objects_as_given(self) -> AsyncIterator[tuple[CalendarObject, str] | Unreadable]:
        """Yield each object like `objects`, but without making the UIDs unique.

        Each comes with a UID derived from its content, for use if different events share a UID.
        """
        async for source, groups in self._namesakes():
            if isinstance(groups, Unreadable):
                yield groups
                continue
            async for parts in paced(self._environment, groups):
                content_uid = _content_uid(parts[0].component.properties)
                content = self._checked(source, parts)
                yield content if isinstance(content, Unreadable) else (content, content_uid)

    async def _namesakes(
        self,
    ) -> AsyncIterator[tuple[_Source, list[list[FileComponent]] | Unreadable]]:
        """Yield the file's objects, grouped by UID."""
        async for source, raws in paced(self._environment, self._groups.values()):
            try:
                yield source, _separated(self._parts(raws))
            except BadObject as error:
                what = self._describe(raws[0])
                yield source, Unreadable(what, message_of(error), raws[0].numbers[0])

    def _checked(self, source: _Source, parts: list[FileComponent]) -> CalendarObject | Unreadable:
        self.line = parts[0].line
        try:
            return self._object(source, parts, find_named_zone(source.header.text("X-WR-TIMEZONE")))
        except BadObject as error:
            return Unreadable(describe(parts[0].component), message_of(error), self.line)

    def only_object(self, spare_uid: str) -> CalendarObject:
        """Return the one object that an app has sent, with the properties of its VCALENDAR.

        It gets `spare_uid` if it has no UID. Raises BadObject.
        """
        if not self._groups:
            raise UnsupportedComponent(tr("it has no event, task or journal entry"))
        # Otherwise the app would replace its complete copy by the incomplete one.
        if self._has_lost_part or not self._has_ended:
            raise BadCalendarData(tr("it is cut off, or a part of it has no beginning"))
        source, raws = next(iter(self._groups.values()))
        parts, *others = _separated(self._parts(raws), spare_uid)
        if others or len(self._groups) > 1:
            raise NotOneObject(tr("it has more than one event, task or journal entry"))
        calendar = self._object(source, parts, None).calendar
        for each in source.header.properties:
            calendar.set(each)
        return CalendarObject.build(calendar)

    def _add(self, number: int, line: bytes) -> None:
        match = _BOUNDARY.fullmatch(line)
        word, kind = (match[1].upper(), match[2].upper()) if match else (b"", b"")
        if kind == b"VCALENDAR" or (word == b"BEGIN" and kind in _PARTS):
            self._close()
            if kind != b"VCALENDAR":
                self._kind = kind
            elif word == b"BEGIN" and self._is_calendar:
                self._source = _Source()
                self._source_count += 1
            self._is_calendar, self._has_ended = True, word == b"END"
        if self._kind:
            self._lines.append(line)
            self._numbers.append(number)
            if not self._identity and _IDENTITY.match(line) and not self._is_in_alarm():
                self._identity = line.partition(b":")[2].strip()
            if (word, kind) == (b"END", self._kind):
                self._close()
        elif word == b"END" and kind != b"VCALENDAR":
            self.notes.add(
                number,
                tr("the {component} that ends here is left out", component=kind[:40].decode()),
            )
            self._has_lost_part |= kind in _PARTS
        elif not word:
            self._add_header(number, self._decode(line[:10_000]))
            if self._source is self._first and _TITLE.match(line):
                self._title_lines[1:] = [line[:10_000]]

    def _add_header(self, number: int, line: str) -> None:
        found, header = parse_line(line), self._source.header
        if found is None or found.name in ("BEGIN", "END", "UID", *_SINGLE_NAMES):
            if line.strip():
                self.notes.add(number, tr("a line outside of the events is left out"))
        elif found.name in _HEADERS or len(header.properties) < _MAX_OTHER_HEADERS:
            header.set(found)
            if found.name == "X-WR-TIMEZONE" and found.value and not find_named_zone(found.text):
                self.notes.add(
                    number, tr("the unknown time zone “{zone}” is ignored", zone=found.text[:60])
                )

    def _is_in_alarm(self) -> bool:
        for line in reversed(self._lines[-100:]):
            if match := _BOUNDARY.fullmatch(line):
                return match[1].upper() == b"BEGIN" and match[2].upper() != self._kind
        return False

    def _close(self) -> None:
        text = b"\n".join(self._lines)
        raw = RawComponent(text, self._numbers)
        if self._kind == b"VTIMEZONE":
            self._source.zones[Property("", self._decode(self._identity)).text] = raw
        elif self._kind.decode() in KINDS:
            # Without a UID, the content names it. DTSTAMP is often the time of the export.
            key = self._identity or hashlib.sha256(re.sub(rb"\nDTSTAMP.*", b"", text)).digest()
            scope = self._source_count if self._is_joined else 0
            self._groups.setdefault((scope, key), (self._source, []))[1].append(raw)
            if len(self._groups) > MAX_FILE_OBJECTS:
                raise ObjectTooLarge(
                    tr(
                        "it has more than {limit} events",
                        limit=Number(MAX_FILE_OBJECTS, has_commas=True),
                    )
                )
        elif self._kind:
            self.notes.add(
                raw.numbers[0], tr("a {component} is left out", component=self._kind.decode())
            )
        self._lines, self._numbers, self._kind, self._identity = [], array("I"), b"", b""

    def _decode(self, line: bytes) -> str:
        return decode_line(line, self._codec)

    def _parts(self, raws: list[RawComponent]) -> list[FileComponent]:
        if sum(len(each.text) for each in raws) > MAX_OBJECT_BYTES:
            raise ObjectTooLarge(
                tr(
                    "it has more than {limit} bytes",
                    limit=Number(MAX_OBJECT_BYTES, has_commas=True),
                )
            )
        if sum(len(each.numbers) - 1 for each in raws) > MAX_LINES:
            raise ObjectTooLarge(TOO_MANY_LINES)
        return [FileComponent(each, self._codec, self.notes) for each in raws]

    def _object(
        self, source: _Source, parts: list[FileComponent], zone: tzinfo | None
    ) -> CalendarObject:
        """Repair components and build one validated object from them. `zone` is the X-WR-TIMEZONE."""
        components = [each.component for each in parts]
        for part, component in zip(parts, components, strict=True):
            repair_values(component, zone, part.note)
            if zone:
                component.properties = [_in_zone(each, zone) for each in component.properties]
            standardize(component, self._codec)
        # Known zones get a short definition of ours. That of the file can list a century of changes.
        names = [x for x in used_zones(components) if x in source.zones and not find_named_zone(x)]
        if sum(len(source.zones[name].text) for name in names) > MAX_OBJECT_BYTES:
            raise ObjectTooLarge(tr("its time zones are too large"))
        # A zone is read for each of its events, but needs its notes only once.
        defined = [
            FileComponent(
                source.zones[x], self._codec, ImportNotes() if x in source.noted else self.notes
            )
            for x in names
        ]
        source.noted.update(names)
        calendar = new_calendar([each.component for each in defined] + components)
        zones = Zones(calendar)
        for part in parts:
            repair_end(part.component, zones, describe(part.component), part.note)
            _note_guesses(part, zones)
        content = CalendarObject.build(calendar)
        content.check()
        return content

    def _describe(self, raw: RawComponent) -> str:
        lines = (parse_line(self._decode(each)) for each in raw.text[:20_000].split(b"\n"))
        return describe(Component("", [each for each in lines if each]))


async def read_sent(environment: Environment, data: bytes, spare_uid: str) -> CalendarObject:
    """Parse and validate the object that a CalDAV client sends. Raises BadObject.

    A valid object keeps its bytes; any other is repaired like a file. Without a UID, it gets `spare_uid`.
    """
    with suppress(BadCalendarData, NotOneObject):
        content = CalendarObject(data)
        content.check()
        events = content.calendar.named("VEVENT")
        if not any(end_after_midnight(each, content.zones) for each in events):
            # Other apps cannot guess a zone, so they get its definition.
            return CalendarObject.build(content.calendar) if content.zones.guessed else content
    return (await CalendarFile.read(environment, data)).only_object(spare_uid)


def describe(component: Component) -> str:
    """Return an event's title and date, which identify it to the user in import reports."""
    words = (component.text("SUMMARY") or component.text("UID")).split()
    title = " ".join(words)[:80] or tr("Untitled")
    with suppress(BadCalendarData):
        day = day_message(parse_time(component.text("DTSTART")))
        return tr("“{title}” of {date}", title=title, date=day)
    return tr("“{title}”", title=title)


async def join_objects(
    objects: AsyncIterable[CalendarObject], title: str, description: str = "", color: str = ""
) -> AsyncGenerator[bytes]:
    """Yield one file with all objects. Each time zone precedes its first use."""
    header = new_calendar()
    for name, text in (
        ("X-WR-CALNAME", title),
        ("X-WR-CALDESC", description),
        (_COLOR, color),
    ):
        header.set_text(name, text)
    end = b"END:VCALENDAR\r\n"
    yield header.encode().removesuffix(end)
    written: dict[
        tuple[str, bytes], str
    ] = {}  # the TZID in this file, by that of an object and its meaning
    async for content in objects:
        pieces, renamed = [], {}
        given = {each.text("TZID").strip(): each for each in content.calendar.named("VTIMEZONE")}
        for name in used_zones(content.components):
            own = None if find_named_zone(name) else given.get(name)
            key = name, own.encode() if own else b""
            if key not in written:
                written[key] = f"{name} {len(written)}" if name in written.values() else name
                if own or find_named_zone(name):
                    zone = own.copy() if own else zone_definition(name, 1970)
                    zone.set(text_property("TZID", written[key]))
                    pieces.append(zone.encode())
            if written[key] != name:
                renamed[name] = written[key]
        for component in content.components:
            lines = [_renamed(each, renamed) for each in component.properties]
            pieces.append(Component(component.name, lines, component.children).encode())
        yield b"".join(pieces)
    yield end


def _renamed(source: Property, zones: dict[str, str]) -> Property:
    name = zones.get(source.parameter("TZID").strip()) if zones else None
    return source.with_parameters(tzid=name) if name else source


def _note_guesses(part: FileComponent, zones: Zones) -> None:
    """Add import notes for values that are kept as written but are ambiguous."""
    first: dict[str, Property] = {}
    for line in part.component.properties:
        if line.name in _SINGLE_NAMES and first.setdefault(line.name, line) != line:
            part.note(line, tr("only the first {property} of an event counts", property=line.name))
        if line.name in TIME_NAMES and (name := line.parameter("TZID")):
            with suppress(BadCalendarData):  # `check` decides whether the line matters.
                if zones.find(name) and (meant := str(zones.guessed.get(name, name))) != name:
                    part.note(
                        line,
                        tr(
                            "the undefined time zone “{name}” is read as {zone}",
                            name=name[:80],
                            zone=meant,
                        ),
                    )


def _separated(parts: list[FileComponent], spare_uid: str = "") -> list[list[FileComponent]]:
    """Group components that share a UID, or have none, into separate objects.

    Of several versions of an event, the latest counts. Some programs give different events the same UID;
    these have the same SEQUENCE. Those without a UID get one.
    """
    masters = [each for each in parts if not each.component.word("RECURRENCE-ID")]
    latest = max((sequence_of(each.component) for each in masters), default=0)
    distinct = {
        (x.component.name, x.component.text("DTSTART"), x.component.text("SUMMARY")): x
        for x in masters
        if sequence_of(x.component) == latest
    }
    for each in set(masters).difference(distinct.values()):
        each.note(None, tr("a duplicate or an older version of another event is left out"))
    first, *others = [[each] for each in distinct.values()] or [[]]
    first += [each for each in parts if each.component.word("RECURRENCE-ID")]
    has_uid = first[0].component.text("UID").strip()
    for group in others if has_uid else [first, *others]:
        group[0].note(
            None,
            tr("an event with a duplicate UID gets a new one")
            if has_uid
            else tr("an event without a UID gets one of its own"),
        )
        if not has_uid:
            _set_uid(group, spare_uid or _content_uid(group[0].component.properties))
    uid_line = first[0].component.all("UID")[0]
    for each in first:
        each.component.set(uid_line)
    return [first, *others]


def _content_uid(lines: list[Property]) -> str:
    kept = [each for each in lines if each.name != "DTSTAMP"]
    return hashlib.sha256(Component("", kept).encode()).hexdigest()[:32]


def _uids_by_encoding(part: FileComponent) -> list[str]:
    """Return a component's UID, followed by its UIDs in other encodings; [] if there are none."""
    raw, uid = part.raw, part.component.text("UID")
    is_given = any(_IDENTITY.match(line) and uid.encode() in line for line in raw.text.split(b"\n"))
    if is_given or raw.text.isascii():
        return []
    uids = [uid]
    for codec in CODECS:
        with suppress(BadCalendarData):
            other = FileComponent(raw, codec, ImportNotes()).component
            uids.append(_content_uid(other.properties) if uid.isascii() else other.text("UID"))
    return list(dict.fromkeys(uids))


def _set_uid(parts: list[FileComponent], uid: str) -> None:
    for each in parts:
        each.component.set(text_property("UID", uid))


def _likeness(component: Component, stored: CalendarObject | None) -> int:
    if stored is None:
        return 0
    return sum(component.text(name) == stored.main.text(name) for name in ("SUMMARY", "DTSTART"))


def _in_zone(source: Property, zone: tzinfo) -> Property:
    """Apply Google's X-WR-TIMEZONE to a property, so that UTC times recur in that zone's local time."""
    if (
        source.name not in TIME_NAMES
        or source.parameter("TZID")
        or "/" in source.value
        or zone is UTC
    ):
        return source
    lines = []
    for value in map(parse_time, filter(str.strip, source.value.split(","))):
        if not isinstance(value, datetime):
            return source
        lines.append(
            time_property(
                "", value.astimezone(zone) if value.tzinfo else value.replace(tzinfo=zone)
            )
        )
    if not lines or not all(each.parameters for each in lines):
        return source
    return source._replace(value=",".join(x.value for x in lines)).with_parameters(tzid=str(zone))
