"""Reads a write-ahead log: finds its end, the part that is known to be durable, and damage.

`wal` describes the files, and `record` how damage is distinguished from an incomplete end.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import closing
from struct import Struct
from typing import Final

import msgspec
from attrs import define, field, frozen

from penncloud.platform.disks.disk import Disk, ReadFile
from penncloud.platform.errors import DiskError
from penncloud.store.lsm.errors import NewerFormat, StoreDamaged
from penncloud.store.lsm.record import BadRange, DiskRecord, decode, encode, read_records

FORMAT_VERSION: Final = 1
HEADER: Final = Struct("<cHI")
_NAME: Final = re.compile(r"([0-9a-f]{8})\.log")

# Maps a segment to the offset where it ends, and the next segment. See `wal`.
Ends = dict[int, tuple[int, int]]
# The key in `Ends` of the offset and segment at which the log was last closed. No segment has this number.
CLOSED_AT: Final = 0
_SECTOR_BYTES: Final = 512


@frozen
class Damage:
    """A range of positions [start, end) with records that were synced and cannot be read."""

    start: int
    end: int
    reason: str


@define
class Survey:
    """What a scan of the write-ahead log found: its end, its segments and its damaged ranges."""

    # Position after the last record.
    end: int = 0
    # All records below this position are known to be durable.
    synced: int = 0
    segments: list[int] = field(factory=list)
    damages: list[Damage] = field(factory=list)


@define
class _Segment:
    """One segment. `sealed`: it is known where the segment ends. `next`: the segment after it."""

    number: int
    bad_ranges: list[BadRange]
    end: int
    sealed: bool
    next: int


def segment_of(position: int) -> int:
    """Return the number of the segment that contains `position`."""
    return position >> 32


def read_around_errors(file: ReadFile, offset: int, size: int) -> bytes:
    """Read a part of a file. Sectors that cannot be read are filled with FF, which no checksum accepts."""
    size = min(size, file.size_bytes - offset)
    try:
        return file.pread(offset, size)
    except DiskError:
        middle = (offset + size // 2) // _SECTOR_BYTES * _SECTOR_BYTES
        if middle <= offset:
            middle += _SECTOR_BYTES
        if middle >= offset + size:
            return b"\xff" * size
    rest = offset + size - middle
    return read_around_errors(file, offset, middle - offset) + read_around_errors(
        file, middle, rest
    )


def encode_ends(ends: Ends) -> bytes:
    return b"".join(encode([msgspec.msgpack.encode(ends)], 0, 0))


@define
class LogReader:
    """Reads the files of a log that is not open for appending."""

    _disk: Disk
    _directory: str
    ends: Ends = field(factory=dict, init=False)
    present: list[int] = field(factory=list, init=False)
    # Why `ends` cannot be read. Without it, the ends of segments look like damage.
    ends_damage: str = field(default="", init=False)
    # For each segment that was read, whether it has unreadable sectors.
    _has_bad_sectors: dict[int, bool] = field(factory=dict, init=False)

    def open(self) -> None:
        """List the segments and read `ends`. Raises DiskError."""
        names = (_NAME.fullmatch(name) for name in self._disk.listdir(self._directory))
        self.present = [int(match.group(1), 16) for match in names if match]
        path = f"{self._directory}/ends"
        if not self._disk.exists(path):
            return
        with closing(self._disk.open_read(path)) as file:
            data = read_around_errors(file, 0, file.size_bytes)
        record = decode(data, 0, 0)
        if record is None or record.end != len(data):
            self.ends_damage = f"{path}: the checksum does not match"
        else:
            self.ends = msgspec.msgpack.decode(record.payload, type=Ends)

    def path(self, number: int) -> str:
        return f"{self._directory}/{number:08x}.log"

    def _read(self, number: int) -> bytes:
        """Read a segment. Raises DiskError only for an error that the first reading did not have."""
        with closing(self._disk.open_read(self.path(number))) as file:
            try:
                data = file.pread(0, file.size_bytes)
            except DiskError:
                if not self._has_bad_sectors.setdefault(number, True):
                    raise
                return read_around_errors(file, 0, file.size_bytes)
        self._has_bad_sectors.setdefault(number, False)
        return data

    def items(self, number: int) -> Iterator[DiskRecord | BadRange]:
        """Return the records and invalid ranges of a segment, up to its end if that is known."""
        data = self._read(number)
        if number in self.ends:
            data = data[: self.ends[number][0]]
        for item in read_records(data, number << 32):
            yield item
            if isinstance(item, DiskRecord) and item.payload[:1] == b"S":
                return

    def records(self, survey: Survey) -> Iterator[tuple[int, bool, bytes]]:
        """Yield the data records and notes: their position, whether they are notes, and their content."""
        for number in survey.segments:
            for item in self.items(number):
                if isinstance(item, DiskRecord) and item.position < survey.end:
                    kind, content = item.payload[:1], item.payload[1:]
                    if kind == b"D" or (kind != b"H" and content):
                        yield item.position, kind != b"D", content

    def survey(self, first: int) -> Survey:
        """Read all segments from `first` on (0: the oldest one) and find the end of the log.

        The log ends at the first invalid data that was not synced. Invalid data before that is damage.
        Raises StoreDamaged, NewerFormat, DiskError.
        """
        offset, closed_in = self.ends.get(CLOSED_AT, (0, 0))
        survey = Survey(synced=(closed_in << 32) + offset)
        chain: list[_Segment] = []
        number = first or min(self.present, default=0)
        while True:
            later = min((one for one in self.present if one >= number), default=None)
            if later is None:
                break
            if later > number:
                gap = BadRange(number << 32, later << 32)
                chain.append(_Segment(number, [gap], gap.end, True, later))
            segment = self._read_segment(later, survey)
            chain.append(segment)
            number = segment.next
        for segment in chain:
            if segment.number not in self.present:
                # A segment is sealed only after the next one was created durably, so this one did exist.
                self._add_damage(survey, segment.bad_ranges[0].start, segment.end, "missing")
                continue
            survey.segments.append(segment.number)
            for bad in segment.bad_ranges:
                # A crash does not leave unreadable sectors.
                if bad.start >= survey.synced and self._has_bad_sectors[segment.number]:
                    survey.synced = bad.end
                if bad.start >= survey.synced:
                    survey.end = bad.start
                    return survey
                self._add_damage(survey, bad.start, bad.end, "invalid record")
            if not segment.sealed:
                if segment.end >= survey.synced:
                    survey.end = segment.end
                    return survey
                self._add_damage(survey, segment.end, segment.next << 32, "incomplete segment")
        if number:
            survey.end = number + 1 << 32
            self._add_damage(survey, number << 32, survey.end, "missing")
        return survey

    def next_segment(self, survey: Survey) -> int:
        """Return the number of the segment in which the log continues after it is opened."""
        return max([*self.present, segment_of(survey.end)]) + 1

    def _read_segment(self, number: int, survey: Survey) -> _Segment:
        following = self.ends[number][1] if number in self.ends else number + 1
        segment = _Segment(number, [], number << 32, number in self.ends, following)
        for item in self.items(number):
            if isinstance(item, BadRange):
                segment.bad_ranges.append(item)
                continue
            if item.position == number << 32:
                self._check_header(number, item)
            survey.synced = max(survey.synced, item.synced)
            segment.end = item.end
            segment.sealed = segment.sealed or item.payload[:1] == b"S"
        end = (number << 32) + self.ends.get(number, (0, 0))[0]
        if segment.end < end:
            # The file is truncated, or ends with zeros.
            survey.synced = max(survey.synced, end)
            segment.bad_ranges = [bad for bad in segment.bad_ranges if bad.start < segment.end]
            segment.bad_ranges.append(BadRange(segment.end, end))
        return segment

    def _add_damage(self, survey: Survey, start: int, end: int, what: str) -> None:
        path = self.path(segment_of(start))
        reason = f"{path}: {what} (offset {start & 0xFFFFFFFF})"
        survey.damages.append(Damage(start, end, reason))

    def _check_header(self, number: int, record: DiskRecord) -> None:
        if record.payload[:1] != b"H" or len(record.payload) != HEADER.size:
            raise StoreDamaged(f"{self.path(number)}: missing header")
        version = HEADER.unpack(record.payload)[1]
        if version > FORMAT_VERSION:
            raise NewerFormat(
                f"{self.path(number)}: unsupported format version {version} "
                f"(supported: up to {FORMAT_VERSION})"
            )
