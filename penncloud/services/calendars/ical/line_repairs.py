"""Parses the lines of an imported iCalendar component, repairing common syntax errors. No I/O."""

from __future__ import annotations

import re
from array import array
from collections.abc import Iterable, Iterator
from io import BytesIO
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.platform.text.decoding import is_utf8
from penncloud.services.calendars.ical.components import (
    CONTROLS,
    Component,
    Property,
    clean_lines,
    parse_calendar,
    parse_line,
)
from penncloud.services.formats.content_lines import (
    BROKEN_TEXT,
    CONTROL_CHARACTERS,
    FOLDED_BYTES,
    INDENTED,
    LOST_CHARACTERS,
    declared_codec,
    unindented,
)
from penncloud.services.formats.import_notes import ImportNotes

_TEXT_NAMES: Final = ("SUMMARY", "DESCRIPTION", "LOCATION", "COMMENT", "X-ALT-DESC")
_PROSE: Final = re.compile(r"[A-Za-z][a-z]+:(?: |//)")  # text that looks like a property
# A zone whose name has a colon, such as GMT+02:00 or (UTC-05:00) Eastern Time.
_UNQUOTED_ZONE: Final = re.compile(
    r"^([A-Z-]+(?:;VALUE=DATE-TIME)?;TZID=)"
    r'((?:GMT|UTC)[+-]\d\d?:\d\d|\((?:GMT|UTC) ?[+-]\d\d?:\d\d\)[^":;]*|tzone://[\w/]+)(?=[:;])'
)


@frozen
class RawComponent:
    """The unfolded lines of a component, and the number that each has in its file."""

    text: bytes
    numbers: array[int]


class FileComponent:
    """A component that knows its line numbers in a file. Building it raises BadCalendarData."""

    def __init__(self, raw: RawComponent, codec: str, notes: ImportNotes) -> None:
        self.raw = raw
        self.line = raw.numbers[0]
        self._notes = notes
        self._lines = _repaired(_decoded_lines(raw, codec, notes), notes)
        self._numbers: dict[Property | str, int] = {}
        texts = ["BEGIN:VCALENDAR", *(text for _, text in self._lines), "END:VCALENDAR"]
        self.component: Component = parse_calendar("\n".join(texts).encode()).children[0]

    def note(self, about: Property | None, text: str) -> None:
        """Add an import note at a property's line, or else at the first line with the property's name."""
        if about is None:
            self._notes.add(self.line, text)
            return
        for number, line in () if self._numbers else reversed(self._lines):
            if found := parse_line(line):
                self._numbers[found] = self._numbers[found.name] = number
        self._notes.add(self._numbers.get(about) or self._numbers.get(about.name, self.line), text)


def unfolded(data: bytes, notes: ImportNotes) -> Iterator[tuple[int, bytes]]:
    """Yield the lines of a file with their numbers."""
    pieces: list[bytes] = []
    first = 1
    file = BytesIO(data if b"\n" in data[:100_000].rstrip() else data.replace(b"\r", b"\n"))
    for number, (text, was_indented) in enumerate(unindented(x.rstrip(b"\r\n") for x in file), 1):
        if not text:
            continue
        if was_indented:
            notes.add(number, INDENTED)
        if text[:1] in b" \t" and pieces:
            pieces.append(text[1:])
        else:
            if pieces:
                yield first, b"".join(pieces).replace(b"\r", b"\\n")
            first, pieces = number, [text.lstrip()]
    yield first, b"".join(pieces)


def decode_line(line: bytes, codec: str) -> str:
    """Decode a line and drop its control characters. `codec` is that of its file's undeclared text."""
    return clean_lines(line.decode(_codec_of(line, codec), "replace"))


def _codec_of(line: bytes, codec: str) -> str:
    try:
        line.decode()
    except UnicodeDecodeError:
        return declared_codec(line) or codec or "utf-8"
    return "utf-8"


def _decoded_lines(raw: RawComponent, codec: str, notes: ImportNotes) -> Iterator[tuple[int, str]]:
    # A short line in an old charset can be valid UTF-8 by chance, so the whole component decides.
    is_old = bool(codec) and codec != "cp1252" and not is_utf8(raw.text)
    for number, line in zip(raw.numbers, raw.text.split(b"\n"), strict=True):
        used = (declared_codec(line) or codec) if is_old else _codec_of(line, codec)
        text = line.decode(used, "replace")
        if "\ufffd" in text:
            notes.add(number, LOST_CHARACTERS)
        if CONTROLS.search(text):
            notes.add(number, CONTROL_CHARACTERS)
            text = clean_lines(text)
        yield number, text


def _repaired(lines: Iterable[tuple[int, str]], notes: ImportNotes) -> list[tuple[int, str]]:
    joined: list[tuple[int, list[str]]] = []
    pieces = [""]
    names: list[str] = []  # of the open components
    previous = ""
    for number, given in lines:
        line = _UNQUOTED_ZONE.sub(r'\1"\2"', given)
        found = parse_line(line)
        if previous in _TEXT_NAMES and (found is None or _PROSE.match(line)):
            notes.add(number, BROKEN_TEXT)
            pieces.append("\\n" + line)
        elif found is None and len(pieces[-1]) > FOLDED_BYTES:  # a fold without its space
            notes.add(number, BROKEN_TEXT)
            pieces.append(line)
        else:
            previous = found.name if found else ""
            if found and found.name == "BEGIN":
                names.append(found.value)
            elif found and found.name == "END" and names:
                line = f"END:{names.pop()}"
                if line.upper().split() != given.upper().split():
                    notes.add(number, tr("this is read as {text}", text=line[:40]))
            joined.append((number, pieces := [line]))
    return [(number, "".join(each)) for number, each in joined]
