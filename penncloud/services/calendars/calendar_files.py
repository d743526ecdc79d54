"""Files with whole calendars: dividing one into objects, and joining objects to one.

Reading is more tolerant than for what apps send, because nobody can ask the program that wrote a file to
try again. What cannot be read is reported for its event alone.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Iterator
from contextlib import suppress
from datetime import UTC, datetime, tzinfo
from io import BytesIO
from typing import Final

from attrs import define, field

from penncloud.platform.environment import Environment
from penncloud.platform.long_work import chunks, paced
from penncloud.services.base.charsets import decode_unlabelled, guess_codec
from penncloud.services.base.zone_names import find_named_zone
from penncloud.services.calendars.components import (
    MAX_LINES,
    BadCalendarData,
    Component,
    Property,
    clean_lines,
    new_calendar,
    parse_calendar,
    parse_line,
    text_property,
)
from penncloud.services.calendars.objects import KINDS, CalendarObject
from penncloud.services.calendars.series import sequence_of
from penncloud.services.calendars.standard_forms import TIME_NAMES, standardize
from penncloud.services.calendars.times import parse_time, time_property
from penncloud.services.calendars.zone_definitions import used_zones, zone_definition
from penncloud.services.identity.collections import MAX_OBJECT_BYTES, BadObject, ObjectTooLarge

MAX_FILE_BYTES: Final = 50_000_000
MAX_FILE_OBJECTS: Final = 200_000
_TEXT_NAMES: Final = ("SUMMARY", "DESCRIPTION", "LOCATION", "COMMENT", "X-ALT-DESC")
_PARTS: Final = tuple(each.encode() for each in (*KINDS, "VTIMEZONE", "VFREEBUSY", "VAVAILABILITY"))
_BOUNDARY: Final = re.compile(rb"(?:\xef\xbb\xbf)?(BEGIN|END):\s*([A-Z]+)\s*", re.IGNORECASE)
_IDENTITY: Final = re.compile(rb"(?:UID|TZID)[;:]", re.IGNORECASE)
_PROSE: Final = re.compile(r"[A-Za-z][a-z]+:(?: |//)")  # text that looks like a property
_UNQUOTED_ZONE: Final = re.compile(r"^([A-Z-]+;TZID=)((?:GMT|UTC)[+-]\d\d?:\d\d)(?=[:;])")
_FOLDED_CHARACTERS: Final = 60
_COLOR: Final = "X-APPLE-CALENDAR-COLOR"
_HEADERS: Final = ("VERSION", "X-WR-TIMEZONE", "X-WR-CALNAME", "NAME", "X-WR-CALDESC", _COLOR)


@define
class Unreadable:
    """An event, or another part of a file, that cannot be read."""

    what: str
    reason: str


@define
class _Source:
    """A VCALENDAR of the file: its own properties, and the text of its time zones by TZID."""

    header: Component = field(factory=lambda: Component("VCALENDAR"))
    zones: dict[str, bytes] = field(factory=dict)


class CalendarFile:
    """A file that is divided by UIDs. Use `read` to get one."""

    def __init__(self, environment: Environment, codec: str) -> None:
        self._environment = environment
        self._codec = codec
        self._first = self._source = _Source()
        self._groups: dict[bytes, tuple[_Source, list[bytes]]] = {}
        self._lines: list[bytes] = []  # of the open component
        self._kind = self._identity = b""
        self._is_calendar = False

    @classmethod
    async def read(cls, environment: Environment, data: bytes) -> CalendarFile:
        """Raises BadObject if it is no calendar at all."""
        if len(data) > MAX_FILE_BYTES:
            raise ObjectTooLarge(f"it is larger than {MAX_FILE_BYTES // 1_000_000} MB")
        if b"\0" in data[:100]:  # UTF-16
            data = decode_unlabelled(data).encode()
        sample = re.search(rb"[\x80-\xff]", data[:MAX_OBJECT_BYTES])
        start = max(0, sample.start() - 100) if sample else 0
        file = cls(
            environment, guess_codec(data[start : start + 64_000], is_cut=True) if sample else ""
        )
        async for lines in paced(environment, chunks(_unfolded(data))):
            for line in lines:
                file._add(line)
        file._close()
        if not file._is_calendar:
            raise BadCalendarData("it is not an iCalendar file")
        if file._first.header.word("VERSION") == "1.0":
            raise BadCalendarData("it has the old format vCalendar 1.0; export it as iCalendar")
        return file

    @property
    def title(self) -> str:
        return (self._first.header.text("X-WR-CALNAME") or self._first.header.text("NAME")).strip()

    @property
    def description(self) -> str:
        return self._first.header.text("X-WR-CALDESC")[:2000]

    @property
    def color(self) -> str:
        match = re.match(r"#[0-9A-F]{6}", self._first.header.word(_COLOR))
        return match[0].lower() if match else ""

    async def objects(self) -> AsyncIterator[CalendarObject | Unreadable]:
        """Yield each object, checked. The same file always gives the same ones."""
        async for source, texts in paced(self._environment, self._groups.values()):
            try:
                if sum(map(len, texts)) > MAX_OBJECT_BYTES:
                    raise ObjectTooLarge(f"it has more than {MAX_OBJECT_BYTES:,} bytes")
                if sum(text.count(b"\n") for text in texts) > MAX_LINES:
                    raise ObjectTooLarge(f"it has more than {MAX_LINES:,} lines")
                groups = _separated([self._component(text) for text in texts])
            except BadObject as error:
                yield Unreadable(self._describe(texts[0]), str(error))
                continue
            async for components in paced(self._environment, groups):
                try:
                    yield self._object(source, components)
                except BadObject as error:
                    yield Unreadable(describe(components[0]), str(error))

    def _add(self, line: bytes) -> None:
        match = _BOUNDARY.fullmatch(line)
        word, kind = (match[1].upper(), match[2].upper()) if match else (b"", b"")
        if kind == b"VCALENDAR" or (word == b"BEGIN" and kind in _PARTS):
            self._close()
            if kind != b"VCALENDAR":
                self._kind = kind
            elif word == b"BEGIN" and self._is_calendar:
                self._source = _Source()
            self._is_calendar = True
        if self._kind:
            self._lines.append(line)
            if not self._identity and _IDENTITY.match(line) and not self._is_in_alarm():
                self._identity = line.partition(b":")[2].strip()
            if (word, kind) == (b"END", self._kind):
                self._close()
        elif (found := parse_line(self._decode(line[:10_000]))) and found.name in _HEADERS:
            self._source.header.set(found)

    def _is_in_alarm(self) -> bool:
        for line in reversed(self._lines[-100:]):
            if match := _BOUNDARY.fullmatch(line):
                return match[1].upper() == b"BEGIN" and match[2].upper() != self._kind
        return False

    def _close(self) -> None:
        text = b"\n".join(self._lines)
        if self._kind == b"VTIMEZONE":
            self._source.zones[Property("", self._decode(self._identity)).text] = text
        elif self._kind.decode() in KINDS:
            # Without a UID, the content names it. DTSTAMP is often the time of the export.
            key = self._identity or hashlib.sha256(re.sub(rb"\nDTSTAMP.*", b"", text)).digest()
            self._groups.setdefault(key, (self._source, []))[1].append(text)
            if len(self._groups) > MAX_FILE_OBJECTS:
                raise ObjectTooLarge(f"it has more than {MAX_FILE_OBJECTS:,} events")
        self._lines, self._kind, self._identity = [], b"", b""

    def _decode(self, data: bytes) -> str:
        try:
            text = data.decode()
        except UnicodeDecodeError:
            if self._codec == "utf-8":  # Single lines come from an older program.
                text = "\n".join(map(_utf8_or_western, data.split(b"\n")))
            else:
                text = data.decode(self._codec or "cp1252", "replace")
        return clean_lines(text)

    def _component(self, text: bytes) -> Component:
        lines = ["BEGIN:VCALENDAR", *_repaired(self._decode(text).split("\n")), "END:VCALENDAR"]
        return parse_calendar("\n".join(lines).encode()).children[0]

    def _object(self, source: _Source, components: list[Component]) -> CalendarObject:
        if zone := find_named_zone(source.header.text("X-WR-TIMEZONE")):
            for component in components:
                component.properties = [_in_zone(each, zone) for each in component.properties]
        for component in components:
            standardize(component)
        # Known zones get a short definition of ours. That of the file can list a century of changes.
        names = [x for x in used_zones(components) if x in source.zones and not find_named_zone(x)]
        if sum(len(source.zones[name]) for name in names) > MAX_OBJECT_BYTES:
            raise ObjectTooLarge("its time zones are too large")
        zones = [self._component(source.zones[name]) for name in names]
        content = CalendarObject.build(new_calendar(zones + components))
        content.check()
        return content

    def _describe(self, text: bytes) -> str:
        lines = map(parse_line, self._decode(text[:20_000]).split("\n"))
        return describe(Component("", [each for each in lines if each]))


def describe(component: Component) -> str:
    """Return how a user finds an event in the program that it comes from."""
    title = " ".join((component.text("SUMMARY") or component.text("UID") or "Untitled").split())[
        :80
    ]
    with suppress(BadCalendarData):
        return f"“{title}” of {parse_time(component.text('DTSTART')):%Y-%m-%d}"
    return f"“{title}”"


async def join_objects(
    objects: AsyncIterable[CalendarObject], title: str, description: str = "", color: str = ""
) -> AsyncGenerator[bytes, None]:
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


def _utf8_or_western(line: bytes) -> str:
    text = line.decode(errors="replace")
    return line.decode("cp1252", "replace") if text.replace("\ufffd", "").isascii() else text


def _unfolded(data: bytes) -> Iterator[bytes]:
    pieces: list[bytes] = []
    for line in BytesIO(data if b"\n" in data[:100_000].rstrip() else data.replace(b"\r", b"\n")):
        if not (text := line.rstrip(b"\r\n")):
            continue
        if text[:1] in b" \t" and pieces:
            pieces.append(text[1:])
        else:
            if pieces:
                yield b"".join(pieces).replace(b"\r", b"\\n")
            pieces = [text.lstrip()]
    yield b"".join(pieces)


def _repaired(lines: list[str]) -> list[str]:
    """Return the lines of a component without the mistakes that some programs make."""
    joined: list[list[str]] = []
    names: list[str] = []  # of the open components
    previous = ""
    for line in (_UNQUOTED_ZONE.sub(r'\1"\2"', each) for each in lines):
        found = parse_line(line)
        if previous in _TEXT_NAMES and (found is None or _PROSE.match(line)):
            joined[-1].append("\\n" + line)  # a line break that is not escaped
        elif found is None and joined and len(joined[-1][-1]) > _FOLDED_CHARACTERS:
            joined[-1].append(line)  # a fold without its space
        else:
            previous = found.name if found else ""
            if found and found.name == "BEGIN":
                names.append(found.value)
            joined.append([f"END:{names.pop()}" if previous == "END" and names else line])
    return ["".join(each) for each in joined]


def _separated(components: list[Component]) -> list[list[Component]]:
    """Return the objects among components with one UID, or with none.

    Of several versions of an event, the latest counts. Some programs give different events the same UID;
    these have the same SEQUENCE, and each gets a UID of its own.
    """
    masters = [each for each in components if each.get("RECURRENCE-ID") is None]
    latest = max(map(sequence_of, masters), default=0)
    distinct = {
        (each.name, each.text("DTSTART"), each.text("SUMMARY")): each
        for each in masters
        if sequence_of(each) == latest
    }
    first, *others = [[each] for each in distinct.values()] or [[]]
    first += [each for each in components if each.get("RECURRENCE-ID") is not None]
    for group in others if first[0].text("UID").strip() else [first, *others]:
        lines = [each for each in group[0].properties if each.name != "DTSTAMP"]
        uid = hashlib.sha256(Component("", lines).encode()).hexdigest()[:32]
        for each in group:
            each.set(Property("UID", uid))
    uid_line = first[0].all("UID")[0]
    for each in first:
        each.set(uid_line)
    return [first, *others]


def _in_zone(source: Property, zone: tzinfo) -> Property:
    """Apply X-WR-TIMEZONE, with which Google means that times in UTC repeat on the clock of that zone."""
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
