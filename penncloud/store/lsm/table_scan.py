"""Finds the intact data blocks of a damaged table file, without its index and footer.

The parts of a table do not state their length, so blocks are recognized by their structure, and confirmed by
their checksum. The checksum depends on the table's salt, which is in the footer. If that is lost, an
equivalent salt is calculated from a block, and accepted when a second block agrees.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from struct import Struct
from typing import Final, NamedTuple

import zstandard

from penncloud.platform.disks.disk import ReadFile
from penncloud.store.lsm.block import TRAILER_BYTES, verify_part
from penncloud.store.lsm.errors import TableDamaged
from penncloud.store.lsm.keys import pack, unpack
from penncloud.store.lsm.table import FOOTER, FOOTER_BYTES
from penncloud.store.lsm.table_index import Place
from penncloud.store.lsm.wal_reader import read_around_errors

# No block is larger. Twice as much of the file is in memory.
_MAX_BLOCK_BYTES: Final = 8 * 1024 * 1024
# The index pages between two data blocks are smaller.
_MAX_PAGES_BYTES: Final = 256 * 1024
_CELL_HEADER: Final = Struct("<HIQ")
_VALUE_BYTES: Final = {0xFFFFFFFF: 0, 0xFFFFFFFE: 16}
_ZSTD_MAGIC: Final = b"\x28\xb5\x2f\xfd"
# The start of a zstd frame, or of a cell whose key is not empty and whose value is below 16 MiB or elsewhere.
_POSSIBLE_START: Final = re.compile(
    _ZSTD_MAGIC.replace(b"(", b"\\(") + rb"|(?!\0\0).[\0-\x80](...\0|[\xfe\xff]\xff\xff\xff)",
    re.DOTALL,
)
_COMPRESSION_BYTE: Final = re.compile(rb"[\0\x01]")
_CRC32C_POLYNOMIAL: Final = 0x82F63B78
# The search for the salt ends after so many blocks that disagree.
_MAX_SALTS: Final = 64


class FoundBlock(NamedTuple):
    """An intact data block. `follows_damage`: something between the previous one and it is unreadable."""

    first_key: bytes
    last_key: bytes
    cells: int
    place: Place
    follows_damage: bool


def find_salt(file: ReadFile) -> int | None:
    """Return a salt with which the checksums of the file's intact parts are valid, or None."""
    salts = []
    if file.size_bytes >= FOOTER_BYTES:
        footer = read_around_errors(file, file.size_bytes - FOOTER_BYTES, FOOTER.size)
        salts.append(FOOTER.unpack(footer)[2])
    for offset, part, _keys in _candidates(file):
        for salt in salts:
            if _is_valid(part, salt, offset):
                return int(salt)
        if len(salts) < _MAX_SALTS:
            salts.append(_solve_salt(part, offset))
    return None


def find_blocks(file: ReadFile, salt: int) -> Iterator[FoundBlock]:
    """Yield the intact data blocks, in order."""
    end = 0
    for offset, part, keys in _candidates(file, salt):
        if keys:
            follows_damage = not _has_only_valid_parts(file, salt, end, offset)
            yield FoundBlock(keys[0], keys[-1], len(keys), (offset, len(part)), follows_damage)
            end = offset + len(part)


def _candidates(
    file: ReadFile, salt: int | None = None
) -> Iterator[tuple[int, bytes, list[bytes]]]:
    """Yield the offset, bytes and keys of all that looks like a block, and is valid if `salt` is given."""
    offset = 0
    while offset < file.size_bytes:
        base, window = offset, read_around_errors(file, offset, 2 * _MAX_BLOCK_BYTES)
        while match := _POSSIBLE_START.search(window, offset - base, _MAX_BLOCK_BYTES + 8):
            offset = base + match.start()
            size, keys = _block_at(window, match.start())
            part = window[match.start() : match.start() + size + TRAILER_BYTES]
            is_whole = size > 0 and len(part) == size + TRAILER_BYTES
            if is_whole and (salt is None or _is_valid(part, salt, offset)):
                yield offset, part, keys
                offset += len(part)
            else:
                offset += 1
        offset = max(offset, base + _MAX_BLOCK_BYTES)


def _block_at(data: bytes, start: int) -> tuple[int, list[bytes]]:
    """Return the stored size of the block that seems to begin at `start` (0: none), and its keys."""
    if not data.startswith(_ZSTD_MAGIC, start):
        return _walk_cells(data, start)
    decompressor = zstandard.ZstdDecompressor().decompressobj()
    content, end = b"", start
    try:
        while not decompressor.eof and end < len(data) and len(content) < _MAX_BLOCK_BYTES:
            piece = data[end : end + 4096]
            content += decompressor.decompress(piece)
            end += len(piece)
    except zstandard.ZstdError:
        return 0, []
    size, keys = _walk_cells(content, 0)
    if not size or size != len(content):
        return 0, []
    return end - len(decompressor.unused_data) - start, keys


def _walk_cells(data: bytes, start: int) -> tuple[int, list[bytes]]:
    """Like `_block_at`, for an uncompressed block. A flat index, whose cells have version 0, has no keys."""
    keys, count, at = [], 0, start
    # The list of offsets after the cells begins with 0, which is not the length of any key.
    while not data.startswith(b"\0\0", at):
        if at + _CELL_HEADER.size > len(data):
            return 0, []
        key_bytes, value_bytes, version = _CELL_HEADER.unpack_from(data, at)
        at += _CELL_HEADER.size
        key = data[at : at + key_bytes]
        if not count and not _is_key(key):
            return 0, []
        if version:
            keys.append(key)
        count += 1
        at += key_bytes + _VALUE_BYTES.get(value_bytes, value_bytes)
    end = at + 4 * count + 4
    if not count or data[end - 4 : end] != count.to_bytes(4, "little"):
        return 0, []
    return end - start, keys


def _is_key(key: bytes) -> bool:
    try:
        return pack(*unpack(key)) == key
    except ValueError:
        return False


def _is_valid(part: bytes, salt: int, offset: int) -> bool:
    try:
        verify_part(part, salt, offset, "")
    except TableDamaged:
        return False
    return True


def _has_only_valid_parts(file: ReadFile, salt: int, start: int, end: int) -> bool:
    """Return whether the range [start, end) of the file is empty, or a series of intact index pages."""
    if end - start > _MAX_PAGES_BYTES:
        return False
    data, at = read_around_errors(file, start, end - start) if end > start else b"", 0
    for match in _COMPRESSION_BYTE.finditer(data):
        part_end = match.start() + TRAILER_BYTES
        if match.start() >= at and _is_valid(data[at:part_end], salt, start + at):
            at = part_end
    return at == len(data)


def _solve_salt(part: bytes, offset: int) -> int:
    """Return the salt below 2^32 with which the checksum of `part` is valid, by running the CRC backwards."""
    content, compression, crc = part[:-TRAILER_BYTES], part[-TRAILER_BYTES:-4], part[-4:]
    register = int.from_bytes(crc, "little") ^ 0xFFFFFFFF
    for byte in reversed(bytes(8) + offset.to_bytes(8, "little") + compression + content):
        for _ in range(8):
            if register & 0x80000000:
                register = (register ^ _CRC32C_POLYNOMIAL) << 1 | 1
            else:
                register <<= 1
        register ^= byte
    return register ^ 0xFFFFFFFF
