"""Streams a zip file as it is built, in a form that programs can also read while it arrives.

The section numbers are those of PKWARE's APPNOTE 6.3.10.

The checksum of a file is known only after its content, so it follows in a data descriptor. Readers such as
Java's ZipInputStream then need a content that marks its own end, which a stored member does not. So contents
are in the format Deflate, in blocks without compression: most large files are compressed already.

These readers also expect ZIP64 sizes in a descriptor exactly if a size needs more than 32 bits. The module
`zipfile` writes them from 2 GB on, so it cannot be used.

The directory, without which no program takes the file for complete, is written only if nothing has failed.

Names are chosen by other people, and Windows reads `..\\x` as a path. So each goes through `safe_name`, and
the comment of a renamed member has its original path.
"""

from __future__ import annotations

import hashlib
import math
import re
import struct
import time
import zlib
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Callable
from contextlib import aclosing
from tempfile import SpooledTemporaryFile
from typing import Final
from urllib.parse import unquote

import msgspec
from attrs import evolve, frozen

from penncloud.platform.errors import PennCloudError

MAX_PATH_BYTES: Final = 0xFFFE
# Smaller parts are joined. So an error at the beginning can still set the status of a response.
_PIECE_BYTES: Final = 64 * 1024
# A larger directory waits in a temporary file.
_DIRECTORY_MEMORY_BYTES: Final = 4 * 1024 * 1024
# In a field for a count, a size or an offset, these values mean that the real one is in a ZIP64 record.
_MAX_16: Final = 0xFFFF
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
# What Windows refuses in a name or takes for something else: some characters, its end, and names of devices.
_UNSAFE: Final = re.compile(
    r'[\x00-\x1f\\/:*?"<>|]|[. ]\Z|\A(?=(con|prn|aux|nul|(com|lpt)[0-9¹²³]|con(in|out)\$) *(\.|\Z)).',
    re.IGNORECASE,
)
_MAX_NAME_BYTES: Final = 255


class BadMember(PennCloudError):
    """The path of a member is too long, or its content does not have the announced size."""


@frozen
class Member:
    """A file in a zip file, or a folder if it has no `content`.

    path: with slashes between the names. modified: Unix seconds. size: in bytes; None if it is unknown.
    is_withdrawn: is asked after the content. If it is true, the directory omits the member, so that programs
        do not extract it.
    """

    path: str
    content: AsyncIterator[bytes] | None
    modified: float
    size: int | None = None
    is_withdrawn: Callable[[], bool] = lambda: False

    @property
    def has_descriptor(self) -> bool:
        return self.content is not None and self.size != 0

    @property
    def is_zip64(self) -> bool:
        """Whether it is known in advance that a size needs more than 32 bits."""
        size = self.size if self.content is not None and self.size else 0
        return size + _BLOCK.size * -(-size // _BLOCK_BYTES) > _MAX_32


def safe_name(name: str) -> str:
    """Return a name that every system can extract, with percent-encoding if it needs any.

    A name that looks like the encoding of another is encoded too, so different names stay different.
    """
    decoded = name
    while not _UNSAFE.search(decoded):
        if unquote(decoded) == decoded:
            return name
        decoded = unquote(decoded)
    encoded = _UNSAFE.sub(lambda found: f"%{ord(found[0]):02X}", name.replace("%", "%25"))
    if len(encoded.encode()) <= _MAX_NAME_BYTES:
        return encoded
    ending = f"~{hashlib.sha256(name.encode()).hexdigest()[:16]}~{encoded[-8:]}"
    start = encoded.encode()[: _MAX_NAME_BYTES - len(ending.encode())]
    return start.decode(errors="ignore") + ending


def safe_path(path: str) -> str:
    return "/".join(map(safe_name, path.split("/")))


async def zip_pieces(members: AsyncIterable[Member]) -> AsyncGenerator[bytes]:
    """Yield a zip file in pieces, with bounded memory. Raises BadMember and the errors of the contents."""
    pending: list[bytes | memoryview] = []
    pending_bytes = 0
    async with aclosing(_parts(members)) as parts:
        async for more in parts:
            pending += more
            pending_bytes += sum(map(len, more))
            if pending_bytes >= _PIECE_BYTES:
                yield b"".join(pending)
                pending, pending_bytes = [], 0
    if pending:
        yield b"".join(pending)


class Encoded(msgspec.Struct):
    """The offset of a member's header, and the checksum and sizes of the content that is written so far."""

    offset: int
    crc: int = 0
    size: int = 0
    packed_size: int = 0


class MemberEncoder:
    """Encodes one member, whose `content` it does not read. It can continue from an earlier `encoded`.

    The methods raise BadMember.
    """

    def __init__(self, given: Member, encoded: Encoded) -> None:
        self._member = member = evolve(given, path=safe_path(given.path))
        self._comment = b"" if member.path == given.path else given.path.encode()
        if max(len(member.path.encode()), len(self._comment)) > MAX_PATH_BYTES:
            raise BadMember(f"“{member.path[:100]}…” is nested too deeply for a zip file")
        self.encoded = encoded

    def header(self) -> bytes:
        return _local_header(self._member)

    def blocks(self, piece: bytes) -> list[bytes | memoryview]:
        encoded = self.encoded
        blocks = _blocks(piece, encoded.size, self._member.size)
        encoded.crc = zlib.crc32(piece, encoded.crc)
        encoded.size += len(piece)
        encoded.packed_size += sum(map(len, blocks))
        return blocks

    def end(self) -> bytes:
        """Return what follows the content."""
        member, encoded = self._member, self.encoded
        if not member.has_descriptor:
            return b""
        if member.size not in (None, encoded.size):
            raise BadMember(f"“{member.path}” has {encoded.size} instead of {member.size} bytes")
        last_block = _BLOCK.pack(True, 0, 0xFFFF) if member.size is None else b""
        encoded.packed_size += len(last_block)
        layout = "<4sLQQ" if encoded.packed_size > _MAX_32 else "<4sLLL"  # 4.3.9
        sizes = encoded.packed_size, encoded.size
        return last_block + struct.pack(layout, b"PK\7\10", encoded.crc, *sizes)

    def directory_entry(self) -> bytes:
        """Return the member's part of the central directory. Call `end` before."""
        return _central_header(self._member, self.encoded, self._comment)


async def _parts(members: AsyncIterable[Member]) -> AsyncGenerator[list[bytes | memoryview]]:
    offset = count = 0
    with SpooledTemporaryFile(_DIRECTORY_MEMORY_BYTES) as directory:
        async for member in members:
            encoder = MemberEncoder(member, Encoded(offset))
            header = encoder.header()
            yield [header]
            if member.content is not None and member.has_descriptor:
                try:
                    async for piece in member.content:
                        yield encoder.blocks(piece)
                finally:
                    if isinstance(member.content, AsyncGenerator):
                        await member.content.aclose()
            offset += len(header) + encoder.encoded.packed_size
            ending = encoder.end()
            yield [ending]
            offset += len(ending)
            if not member.is_withdrawn():
                directory.write(encoder.directory_entry())
                count += 1
        end = end_of_directory(count, directory.tell(), offset)
        directory.seek(0)
        while piece := directory.read(_PIECE_BYTES):
            yield [piece]
        yield [end]


def _blocks(piece: bytes, position: int, size: int | None) -> list[bytes | memoryview]:
    """Return a piece of a file's content with the headers of the Deflate blocks that begin within it."""
    parts: list[bytes | memoryview] = []
    rest = memoryview(piece)
    if size is None:
        # Each piece has blocks of its own, and none of them is the last one.
        position = 0
    end = max(size or 0, position + len(piece))
    while rest:
        in_block = position % _BLOCK_BYTES
        if not in_block:
            length = min(end - position, _BLOCK_BYTES)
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


def _central_header(member: Member, encoded: Encoded, comment: bytes) -> bytes:
    """Return the header in the central directory (4.3.12)."""
    offset, crc, size, packed_size = msgspec.structs.astuple(encoded)
    large = []
    if max(packed_size, offset) >= _MAX_32:
        large = [size, packed_size, offset]
        size = packed_size = offset = _MAX_32
    fields, name_and_extra = _common_fields(member, crc, packed_size, size, large)
    attributes = _FOLDER_ATTRIBUTES if member.content is None else _FILE_ATTRIBUTES
    start = struct.pack("<4sH", b"PK\1\2", _MADE_ON_UNIX)
    more = struct.pack("<HHHLL", len(comment), 0, 0, attributes, offset)
    return start + fields + more + name_and_extra + comment


def _common_fields(
    member: Member, crc: int, packed_size: int, size: int, large: list[int]
) -> tuple[bytes, bytes]:
    """Return the fixed and the variable fields of both headers. `large` has the values for ZIP64 (4.5.3)."""
    name = (member.path + "/" * (member.content is None)).encode()
    seconds = math.floor(member.modified)
    extra = struct.pack(f"<HH{len(large)}Q", _ZIP64, 8 * len(large), *large) if large else b""
    if -(2**31) <= seconds < 2**32:
        extra += struct.pack("<HHBL", _TIMESTAMP, 5, 1, seconds % 2**32)
    dos = time.gmtime(min(max(seconds, _FIRST_DOS_TIME), _LAST_DOS_TIME))
    fields = struct.pack(
        "<HHHHHLLLHH",
        _VERSION_ZIP64 if large else _VERSION,
        _UTF8 | (_HAS_DESCRIPTOR if member.has_descriptor else 0),
        _DEFLATED if member.has_descriptor else _STORED,
        dos.tm_hour << 11 | dos.tm_min << 5 | dos.tm_sec // 2,
        (dos.tm_year - 1980) << 9 | dos.tm_mon << 5 | dos.tm_mday,
        crc,
        packed_size,
        size,
        len(name),
        len(extra),
    )
    return fields, name + extra


def end_of_directory(count: int, size: int, offset: int) -> bytes:
    """Return the records after the central directory (4.3.14 to 4.3.16)."""
    records = b""
    if max(size, offset) >= _MAX_32 or count >= _MAX_16:
        versions = (_MADE_ON_UNIX, _VERSION_ZIP64)
        records = struct.pack(
            "<4sQHHLLQQQQ", b"PK\6\6", 44, *versions, 0, 0, count, count, size, offset
        )
        records += struct.pack("<4sLQL", b"PK\6\7", 0, offset + size, 1)
    count, size, offset = min(count, _MAX_16), min(size, _MAX_32), min(offset, _MAX_32)
    return records + struct.pack("<4sHHHHLLH", b"PK\5\6", 0, 0, count, count, size, offset, 0)
