"""Records with checksums, the format of the log and of other files.

Format (integers little-endian)

    offset  bytes   content
    0       4       b"PCR1"
    4       4       length of the payload, at least 1
    8       4       CRC-32C of position (8 bytes), length (4), synced (8), payload
    12      8       synced: everything below this position in the log was durable when the record was written
    20      length  payload

The position of a record in the log is the segment number times 2^32, plus the offset in the segment. It is
never reused. The checksum includes it, so a record is invalid at any other position: for example a copy in a
value, a block that the disk wrote to the wrong place, or an old record in a reused file.

After a crash, the end of the log that was not synced can have any content: it can be cut, or lack some
sectors. It was never acknowledged, so it is removed. An invalid record that was synced is damage: to remove
it could silently lose acknowledged writes. Both look the same. They are distinguished by the field `synced`
of later records: if it is higher than the position of the invalid record, that one was synced.

Segments are preallocated, so zeros after the last record are normal.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from struct import Struct
from typing import Final

import google_crc32c
from attrs import frozen

MAGIC: Final = b"PCR1"
HEADER_BYTES: Final = 20
_LENGTH_LIMIT: Final = 2**30

_HEADER: Final = Struct("<4sIIQ")
_CRC_PREFIX: Final = Struct("<QIQ")
_ZEROS: Final = bytes(64 * 1024)


@frozen
class DiskRecord:
    """A valid record. `end` is the position after it."""

    position: int
    synced: int
    payload: bytes

    @property
    def end(self) -> int:
        return self.position + HEADER_BYTES + len(self.payload)


@frozen
class BadRange:
    """A range of positions [start, end) with invalid data, which is not only zeros."""

    start: int
    end: int


def encode(payload: Sequence[bytes], position: int, synced: int) -> list[bytes]:
    """Return a record as a list of buffers: the header and the parts of `payload`."""
    length = sum(map(len, payload))
    if not 0 < length < _LENGTH_LIMIT:
        raise ValueError(f"invalid length of a payload: {length} bytes")
    crc = google_crc32c.value(_CRC_PREFIX.pack(position, length, synced))
    for part in payload:
        crc = google_crc32c.extend(crc, part)
    return [_HEADER.pack(MAGIC, length, crc, synced), *payload]


def decode(data: bytes, offset: int, position: int) -> DiskRecord | None:
    """Return the record at `offset` of `data`, or None if it is not valid at `position`."""
    start = offset + HEADER_BYTES
    if start > len(data):
        return None
    magic, length, crc, synced = _HEADER.unpack_from(data, offset)
    if magic != MAGIC or not 0 < length <= len(data) - start or synced > position:
        return None
    payload = data[start : start + length]
    prefix_crc = google_crc32c.value(_CRC_PREFIX.pack(position, length, synced))
    if google_crc32c.extend(prefix_crc, payload) != crc:
        return None
    return DiskRecord(position, synced, payload)


def read_records(data: bytes, base: int) -> Iterator[DiskRecord | BadRange]:
    """Return the records and the invalid ranges of `data`, whose first byte has position `base`."""
    offset = 0
    while True:
        record = decode(data, offset, base + offset)
        if record is None:
            if _only_zeros(data, offset):
                return
            start, offset = offset, _next_record(data, offset + 1, base)
            yield BadRange(base + start, base + offset)
            if offset == len(data):
                return
            continue
        yield record
        offset = record.end - base


def _only_zeros(data: bytes, offset: int) -> bool:
    """Return whether `data` has only zeros from `offset` on."""
    for start in range(offset, len(data), len(_ZEROS)):
        piece = data[start : start + len(_ZEROS)]
        if piece != _ZEROS[: len(piece)]:
            return False
    return True


def _next_record(data: bytes, offset: int, base: int) -> int:
    """Return the offset of the next valid record, or the end of the data."""
    while (offset := data.find(MAGIC, offset)) >= 0:
        if decode(data, offset, base + offset) is not None:
            return offset
        offset += 1
    return len(data)
