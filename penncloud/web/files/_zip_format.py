"""Writes a zip file while it is sent, in a form that programs can also read while it arrives.

The section numbers are those of PKWARE's APPNOTE 6.3.10.

The checksum of a file is known only after its content, so it follows in a data descriptor. Readers such as
Java's ZipInputStream then need a content that marks its own end, which a stored member does not. So contents
are in the format Deflate, in blocks without compression: most large files are compressed already.

These readers also expect ZIP64 sizes in a descriptor exactly if a size needs more than 32 bits. The module
`zipfile` writes them from 2 GB on, so it cannot be used.
"""

from __future__ import annotations

import math
import struct
import time
import zlib
from collections.abc import AsyncGenerator, Callable, Iterable
from contextlib import aclosing
from typing import Final

from attrs import frozen

from penncloud.services.files import Entry

MAX_PATH_BYTES: Final = 0xFFFE
# In a field for a size or an offset, this value means that the real one is in a ZIP64 record.
_MAX_32: Final = 0xFFFFFFFF
# A block of Deflate without compression (RFC 1951, 3.2.4): is it the last, its length, and the complement.
_BLOCK: Final = struct.Struct("<?HH")
_BLOCK_BYTES: Final = 0xFFFF
_STORED, _DEFLATED = 0, 8
_HAS_DESCRIPTOR, _UTF8 = 1 << 3, 1 << 11
_VERSION, _VERSION_ZIP64 = 20, 45
_MADE_ON_UNIX: Final = 3 << 8 | _VERSION_ZIP64
# Unix file types and permissions, and the MS-DOS attribute of folders.
_FOLDER_ATTRIBUTES: Final = 0o40755 << 16 | 0x10
_FILE_ATTRIBUTES: Final = 0o100644 << 16
# Extra fields: 64-bit sizes, and the time of modification in UTC. The ordinary time has no time zone.
_ZIP64, _TIMESTAMP = 0x0001, 0x5455
# The ordinary time is between 1980 and 2107. In Unix seconds:
_FIRST_DOS_TIME, _LAST_DOS_TIME = 315_532_800, 4_354_819_198


@frozen
class Member:
    """A file or folder in a zip file. `path` has slashes between the names."""

    path: str
    entry: Entry

    @property
    def size(self) -> int:
        return 0 if self.entry.is_folder else self.entry.size

    @property
    def packed_size(self) -> int:
        return self.size + _BLOCK.size * -(-self.size // _BLOCK_BYTES)

    @property
    def is_zip64(self) -> bool:
        return self.packed_size > _MAX_32


async def zip_pieces(
    members: Iterable[Member], read: Callable[[Entry], AsyncGenerator[bytes, None]]
) -> AsyncGenerator[bytes, None]:
    """Yield a zip file in pieces, with fewer than 65,535 members. `read` yields the content of a file."""
    directory: list[bytes] = []
    offset = 0
    # Sent with the next content, so that an error in the first file can still set the status.
    pending = bytearray()
    for member in members:
        header, descriptor, crc = _local_header(member), b"", 0
        pending += header
        if member.size:
            position = 0
            async with aclosing(read(member.entry)) as pieces:
                async for piece in pieces:
                    crc = zlib.crc32(piece, crc)
                    yield b"".join((pending, *_blocks(piece, position, member.size)))
                    pending.clear()
                    position += len(piece)
            layout = "<4sLQQ" if member.is_zip64 else "<4sLLL"  # 4.3.9
            descriptor = struct.pack(layout, b"PK\7\10", crc, member.packed_size, member.size)
            pending += descriptor
        directory.append(_central_header(member, crc, offset))
        offset += len(header) + member.packed_size + len(descriptor)
    end = _end_of_directory(len(directory), sum(map(len, directory)), offset)
    yield b"".join((pending, *directory, end))


def _blocks(piece: bytes, position: int, size: int) -> list[bytes | memoryview]:
    """Return the piece at a position of a content, with the headers of the blocks that begin in it."""
    parts: list[bytes | memoryview] = []
    rest = memoryview(piece)
    while rest:
        in_block = position % _BLOCK_BYTES
        if not in_block:
            length = min(size - position, _BLOCK_BYTES)
            parts.append(_BLOCK.pack(position + length == size, length, length ^ 0xFFFF))
        part = rest[: _BLOCK_BYTES - in_block]
        parts.append(part)
        rest = rest[len(part) :]
        position += len(part)
    return parts


def _local_header(member: Member) -> bytes:
    """Return the header before the content (4.3.7). Checksum and sizes are 0 or in the descriptor."""
    size, large = (_MAX_32, [0, 0]) if member.is_zip64 else (0, [])
    fields, name_and_extra = _common_fields(member, 0, size, size, large)
    return b"PK\3\4" + fields + name_and_extra


def _central_header(member: Member, crc: int, offset: int) -> bytes:
    """Return the header in the central directory (4.3.12)."""
    size, packed_size, large = member.size, member.packed_size, []
    if max(packed_size, offset) >= _MAX_32:
        large = [size, packed_size, offset]
        size = packed_size = offset = _MAX_32
    fields, name_and_extra = _common_fields(member, crc, packed_size, size, large)
    attributes = _FOLDER_ATTRIBUTES if member.entry.is_folder else _FILE_ATTRIBUTES
    start = struct.pack("<4sH", b"PK\1\2", _MADE_ON_UNIX)
    return start + fields + struct.pack("<HHHLL", 0, 0, 0, attributes, offset) + name_and_extra


def _common_fields(
    member: Member, crc: int, packed_size: int, size: int, large: list[int]
) -> tuple[bytes, bytes]:
    """Return the fixed and the variable fields of both headers. `large` has the values for ZIP64 (4.5.3)."""
    name = (member.path + "/" * member.entry.is_folder).encode()
    seconds = math.floor(member.entry.modified)
    extra = struct.pack(f"<HH{len(large)}Q", _ZIP64, 8 * len(large), *large) if large else b""
    if -(2**31) <= seconds < 2**32:
        extra += struct.pack("<HHBL", _TIMESTAMP, 5, 1, seconds % 2**32)
    dos = time.gmtime(min(max(seconds, _FIRST_DOS_TIME), _LAST_DOS_TIME))
    fields = struct.pack(
        "<HHHHHLLLHH",
        _VERSION_ZIP64 if large else _VERSION,
        _UTF8 | (_HAS_DESCRIPTOR if member.size else 0),
        _DEFLATED if member.size else _STORED,
        dos.tm_hour << 11 | dos.tm_min << 5 | dos.tm_sec // 2,
        (dos.tm_year - 1980) << 9 | dos.tm_mon << 5 | dos.tm_mday,
        crc,
        packed_size,
        size,
        len(name),
        len(extra),
    )
    return fields, name + extra


def _end_of_directory(count: int, size: int, offset: int) -> bytes:
    """Return the records after the central directory (4.3.14 to 4.3.16)."""
    records = b""
    if offset >= _MAX_32:
        versions = (_MADE_ON_UNIX, _VERSION_ZIP64)
        records = struct.pack(
            "<4sQHHLLQQQQ", b"PK\6\6", 44, *versions, 0, 0, count, count, size, offset
        )
        records += struct.pack("<4sLQL", b"PK\6\7", 0, offset + size, 1)
    end = struct.pack("<4sHHHHLLH", b"PK\5\6", 0, 0, count, count, size, min(offset, _MAX_32), 0)
    return records + end
