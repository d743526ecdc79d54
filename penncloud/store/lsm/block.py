"""Blocks, the units in which table files are read and verified.

Content of a block (integers little-endian)

    for each cell, in the order of keys:
        2 bytes  length of the key
        4 bytes  length of the value. FFFFFFFF: the cell is a tombstone and has no value. FFFFFFFE: the value
                 is a reference of 16 bytes to a large value, see `values`
        8 bytes  version
        ...      key, value
    4 bytes for each cell   its offset in the content
    4 bytes                 number of cells

In the file, the content of blocks and of other parts is followed by a trailer:

    1 byte   0: uncompressed, 1: compressed with zstd
    4 bytes  CRC-32C of the salt (8 bytes), the offset of the part in the file (8), the previous byte, and the
             content as stored

The salt is a random number of the table file, so that a block of another file is detected.

A `Block` keeps the bytes that were read, and decodes only the cells that are needed. The first lookup
searches for the key in all bytes. Later lookups use a list of every 16th key, and search between two of
these.
"""

from __future__ import annotations

import sys
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate, pairwise
from struct import Struct
from typing import Any, Final, TypeAlias

import google_crc32c
import zstandard

from penncloud.store.lsm.cache import Cached
from penncloud.store.lsm.errors import StoreDamaged, TableDamaged
from penncloud.store.lsm.keys import ABOVE_ALL
from penncloud.store.lsm.memtable import LargeCell, Slot, StoredCell, Tombstone

# A key and its cell, encoded.
RawCell: TypeAlias = tuple[bytes, bytes]

TRAILER_BYTES: Final = 5
_TOMBSTONE: Final = 0xFFFFFFFF
_REFERENCE: Final = 0xFFFFFFFE
_TOMBSTONE_MARK: Final = b"\xff\xff\xff\xff"
_REFERENCE_MARK: Final = b"\xfe\xff\xff\xff"
_VALUE_LENGTH_AT: Final = 2
_LOST: Final = 0x80000000
_LOST_AT: Final = 5
_REFERENCE_BYTES: Final = 16
_CELL_HEADER: Final = Struct("<HIQ")
_TRAILER: Final = Struct("<BI")
_COUNT: Final = Struct("<I")
_CRC_PREFIX: Final = Struct("<QQB")
_CELL_HEADER_BYTES: Final = _CELL_HEADER.size
_UNCOMPRESSED: Final = 0
_ZSTD: Final = 1
# Content is stored uncompressed if compression saves less than an eighth.
_MAX_COMPRESSED_SHARE: Final = 7 / 8
# All blocks share these, so only one thread may use tables. Level 3 would save 2 % of mail.
_COMPRESSOR: Final = zstandard.ZstdCompressor(level=1)
_DECOMPRESSOR: Final = zstandard.ZstdDecompressor()
# Cells between two entries of `Block._group_keys`.
_GROUP_CELLS: Final = 16
# Looking at so many cells takes less time than searching the bytes of their block.
_FEW_CELLS: Final = 24
# Size of the batches of `encode_runs`.
_BATCH_BYTES: Final = 16 * 1024


def encode_cell(key: bytes, slot: Slot) -> bytes:
    """Return a cell as encoded in a block."""
    if isinstance(slot, StoredCell):
        value = slot.value
        return _CELL_HEADER.pack(len(key), len(value), slot.version) + key + value
    if isinstance(slot, LargeCell):
        return _CELL_HEADER.pack(len(key), _REFERENCE, slot.version) + key + slot.reference
    return _CELL_HEADER.pack(len(key), _TOMBSTONE, slot.version) + key


def encode_values(keys: Sequence[bytes], values: Sequence[bytes], version: int) -> list[RawCell]:
    """Encode cells that have the same version."""
    header = _CELL_HEADER.pack
    return [
        (key, header(len(key), len(value), version) + key + value)
        for key, value in zip(keys, values, strict=True)
    ]


def encode_runs(runs: Iterable[list[tuple[bytes, Slot]]]) -> Iterator[list[RawCell]]:
    """Encode cells, in batches that need little time and memory."""
    cells: list[RawCell] = []
    size = 0
    for run in runs:
        for key, slot in run:
            cell = encode_cell(key, slot)
            cells.append((key, cell))
            size += len(cell)
            if size >= _BATCH_BYTES:
                yield cells
                cells, size = [], 0
    yield cells


def is_tombstone(cell: bytes) -> bool:
    """Return whether an encoded cell is a tombstone."""
    return cell.startswith(_TOMBSTONE_MARK, _VALUE_LENGTH_AT)


def reference_of(cell: bytes) -> bytes | None:
    """Return the reference to the value of an encoded cell, or None if the value is in the cell."""
    return cell[-_REFERENCE_BYTES:] if cell.startswith(_REFERENCE_MARK, _VALUE_LENGTH_AT) else None


def references_in(content: bytes, cells: Sequence[bytes]) -> list[bytes]:
    """Return the large-value references in `cells`. `content` is the block that encodes these cells."""
    if len(cells) > _FEW_CELLS and _REFERENCE_MARK not in content:
        return []
    return [reference for cell in cells if (reference := reference_of(cell)) is not None]


def large_cells(cells: Iterable[RawCell]) -> list[tuple[bytes, LargeCell]]:
    """Return the cells whose values are in value files, decoded."""
    return [
        (key, LargeCell(version_of(cell), reference))
        for key, cell in cells
        if (reference := reference_of(cell))
    ]


def with_lost_value(cell: bytes, size: int, crc32c: int) -> bytes:
    """Return an encoded cell that stands for one with a damaged value, for another server.

    It is as long as with the value. The length of the value has its highest bit set, and the value is the
    checksum (4 bytes), followed by zeros. Tables never have such cells.
    """
    return _with_content(cell, _LOST | size, _COUNT.pack(crc32c).ljust(size, b"\0"))


def lost_value_of(cell: bytes) -> tuple[int, int] | None:
    """Return the size and checksum in a cell from `with_lost_value`, or None for other cells."""
    if cell[_LOST_AT] != _LOST >> 24:
        return None
    return value_bytes_of(cell) - _LOST, _COUNT.unpack_from(value_of(cell))[0]


def with_value(cell: bytes, value: bytes) -> bytes:
    """Return an encoded cell with `value` in place of its reference."""
    return _with_content(cell, len(value), value)


def with_reference(cell: bytes, reference: bytes) -> bytes:
    """Return an encoded cell with a reference in place of its value."""
    return _with_content(cell, _REFERENCE, reference)


def _with_content(cell: bytes, length: int, content: bytes) -> bytes:
    key = key_of(cell)
    return _CELL_HEADER.pack(len(key), length, version_of(cell)) + key + content


def key_of(cell: bytes) -> bytes:
    """Return the key of an encoded cell."""
    return cell[_CELL_HEADER_BYTES : _CELL_HEADER_BYTES + int.from_bytes(cell[:2], "little")]


def value_bytes_of(cell: bytes) -> int:
    """Return the size of an encoded cell's inline value."""
    return int.from_bytes(cell[2:6], "little")


def value_of(cell: bytes) -> bytes:
    """Return an encoded cell's inline value."""
    return cell[_CELL_HEADER_BYTES + int.from_bytes(cell[:2], "little") :]


def decode_cells(data: bytes) -> tuple[list[RawCell], int | None]:
    """Split a sequence of encoded cells with values.

    Also returns the offset of an empty key, where the sequence ends, or None. Raises StoreDamaged.
    """
    cells: list[RawCell] = []
    offset = 0
    while offset < len(data):
        if data.startswith(b"\0\0", offset):
            return cells, offset
        key = offset + _CELL_HEADER_BYTES
        if key > len(data):
            raise StoreDamaged("a cell is incomplete")
        key_bytes, value_bytes, _ = _CELL_HEADER.unpack_from(data, offset)
        end = key + key_bytes + (value_bytes & ~_LOST)
        if end > len(data):
            raise StoreDamaged("a cell is incomplete")
        cells.append((data[key : key + key_bytes], data[offset:end]))
        offset = end
    return cells, None


def _slot(value_bytes: int, version: int, content: bytes, start: int) -> Slot:
    """Decode a tombstone or a reference to a large value. `start` is the offset of the cell's value."""
    if value_bytes == _TOMBSTONE:
        return Tombstone(version)
    return LargeCell(version, content[start : start + _REFERENCE_BYTES])


def version_of(cell: bytes) -> int:
    """Return the version of an encoded cell."""
    version: int = _CELL_HEADER.unpack_from(cell)[2]
    return version


def count_tombstones(content: bytes, cells: Sequence[bytes]) -> int:
    """Return the number of tombstones in `cells`. `content` is the block that encodes these cells."""
    # Most blocks have none, which a single search shows.
    if len(cells) > _FEW_CELLS and _TOMBSTONE_MARK not in content:
        return 0
    return sum(map(is_tombstone, cells))


def encode_block(cells: Sequence[bytes]) -> bytes:
    """Return the content of a block with encoded cells, which must be in the order of keys."""
    offsets = array("I", accumulate(map(len, cells), initial=0))
    offsets.pop()
    return b"".join((*cells, _little_endian(offsets).tobytes(), _COUNT.pack(len(cells))))


def _little_endian(offsets: array[int]) -> array[int]:
    """Convert between the CPU's byte order and the file's."""
    if sys.byteorder == "big":
        offsets.byteswap()
    return offsets


def encode_part(content: bytes, salt: int, offset: int, compress: bool) -> list[bytes]:
    """Encode `content` as a section of a table file at `offset`: optionally compressed, with a checksum."""
    compression = _UNCOMPRESSED
    if compress:
        compressed = _COMPRESSOR.compress(content)
        if len(compressed) <= len(content) * _MAX_COMPRESSED_SHARE:
            content, compression = compressed, _ZSTD
    crc = google_crc32c.extend(
        google_crc32c.value(_CRC_PREFIX.pack(salt, offset, compression)), content
    )
    return [content, _TRAILER.pack(compression, crc)]


def verify_part(data: bytes, salt: int, offset: int, path: str) -> tuple[int, bytes]:
    """Verify the checksum of a section of a table file, and return its compression type and raw content.

    Raises TableDamaged.
    """
    if len(data) < TRAILER_BYTES:
        raise TableDamaged(path, offset, "the file is too short")
    compression, crc = _TRAILER.unpack_from(data, len(data) - TRAILER_BYTES)
    content = data[:-TRAILER_BYTES]
    if (
        google_crc32c.extend(
            google_crc32c.value(_CRC_PREFIX.pack(salt, offset, compression)), content
        )
        != crc
    ):
        raise TableDamaged(path, offset, "the checksum does not match")
    if compression not in (_UNCOMPRESSED, _ZSTD):
        raise TableDamaged(path, offset, f"unknown compression {compression}")
    return compression, content


def decode_part(data: bytes, salt: int, offset: int, path: str) -> bytes:
    """Verify and decompress a section of a table file, and return its content. Raises TableDamaged."""
    compression, content = verify_part(data, salt, offset, path)
    return content if compression == _UNCOMPRESSED else _DECOMPRESSOR.decompress(content)


class Block(Cached):
    """The cells of a block."""

    __slots__ = ("_content", "_count", "_group_keys", "_offsets")

    def __init__(self, content: bytes) -> None:
        size = len(content)
        end = size - 4
        count = int.from_bytes(content[end:], "little")
        cells_end = end - 4 * count
        self._content = content
        self._count: int = count
        # Start of each cell, and end of the last one.
        self._offsets = _little_endian(array("I", content[cells_end:end]))
        self._offsets.append(cells_end)
        # Every 16th key, after the first lookup.
        self._group_keys: list[bytes] = []
        # Approximate size in memory, with `_group_keys`.
        super().__init__(size + (4 + 100 // _GROUP_CELLS) * count + 300)

    def __len__(self) -> int:
        return self._count

    def key(self, index: int) -> bytes:
        content = self._content
        offset = self._offsets[index]
        start = offset + _CELL_HEADER_BYTES
        return content[start : start + content[offset] + (content[offset + 1] << 8)]

    def slot(self, index: int) -> Slot:
        content = self._content
        offset = self._offsets[index]
        key_bytes, value_bytes, version = _CELL_HEADER.unpack_from(content, offset)
        start = offset + _CELL_HEADER_BYTES + key_bytes
        if value_bytes >= _REFERENCE:
            return _slot(value_bytes, version, content, start)
        return StoredCell(version, content[start : start + value_bytes])

    def _index_groups(self) -> list[bytes]:
        self._group_keys = [self.key(index) for index in range(0, self._count, _GROUP_CELLS)]
        return self._group_keys

    def find(self, key: bytes) -> int:
        """Return the index of the first cell at or above `key`."""
        if not self._group_keys:
            # Usually, `key` is the prefix of a row that is in this block.
            start = self._content.find(key, _CELL_HEADER_BYTES, self._offsets[-1])
            if start >= 0:
                index = bisect_left(self._offsets, start - _CELL_HEADER_BYTES)
                if self._offsets[index] == start - _CELL_HEADER_BYTES and len(
                    self.key(index)
                ) >= len(key):
                    return index
        low = (
            bisect_right(self._group_keys or self._index_groups(), key) * _GROUP_CELLS
            - _GROUP_CELLS
        )
        if low < 0:
            return 0
        high = min(low + _GROUP_CELLS, self._count)
        return bisect_left(range(self._count), key, low, high, key=self.key)

    def get(self, key: bytes) -> Slot | None:
        content, offsets, groups = self._content, self._offsets, self._group_keys
        low, high = 0, self._count
        if groups:
            low = bisect_right(groups, key) * _GROUP_CELLS - _GROUP_CELLS
            if low < 0:
                return None
            high = min(low + _GROUP_CELLS, high)
        elif self.used:
            self._index_groups()
        start = content.find(key, offsets[low] + _CELL_HEADER_BYTES, offsets[high])
        if start < 0:
            return None
        offset = start - _CELL_HEADER_BYTES
        if offsets[bisect_left(offsets, offset, low, high)] == offset:
            key_bytes, value_bytes, version = _CELL_HEADER.unpack_from(content, offset)
            if key_bytes == len(key):
                start += key_bytes
                if value_bytes >= _REFERENCE:
                    return _slot(value_bytes, version, content, start)
                return StoredCell(version, content[start : start + value_bytes])
        # The search found the same bytes in a value or in a longer key.
        index = bisect_left(range(self._count), key, low, high, key=self.key)
        return self.slot(index) if index < high and self.key(index) == key else None

    def forward(self, index: int, last: bytes, limit: int) -> list[tuple[bytes, Slot]]:
        """Return up to `limit` cells with keys below `last`, from `index` on."""
        content = self._content
        unpack = _CELL_HEADER.unpack_from
        cells: list[tuple[bytes, Slot]] = []
        for offset in self._offsets[index : min(index + limit, self._count)]:
            key_bytes, value_bytes, version = unpack(content, offset)
            start = offset + _CELL_HEADER_BYTES
            end = start + key_bytes
            key = content[start:end]
            if key >= last:
                break
            if value_bytes >= _REFERENCE:
                cells.append((key, _slot(value_bytes, version, content, end)))
            else:
                cells.append((key, StoredCell(version, content[end : end + value_bytes])))
        return cells

    def backward(self, index: int, first: bytes, limit: int) -> list[tuple[bytes, Slot]]:
        """Return up to `limit` cells before `index` with keys from `first` on, in descending order."""
        low = max(index - limit, 0)
        if low < index and self.key(low) < first:
            low = bisect_left(range(self._count), first, low, index, key=self.key)
        return self.forward(low, ABOVE_ALL, index - low)[::-1]

    def fixed_keys(self, value_bytes: int) -> list[bytes]:
        """Return all keys of a block whose values have this size. It is twice as fast as `key`."""
        content = self._content
        return [
            content[start + _CELL_HEADER_BYTES : end - value_bytes]
            for start, end in pairwise(self._offsets)
        ]

    def fixed_value(self, index: int, layout: Struct) -> Any:
        """Return the unpacked value of a cell in a block whose values all have the size of `layout`."""
        return layout.unpack_from(self._content, self._offsets[index + 1] - layout.size)

    def raw(self) -> list[RawCell]:
        """Return all keys and encoded cells."""
        content = self._content
        raw: list[RawCell] = []
        for start, end in pairwise(self._offsets):
            key = start + _CELL_HEADER_BYTES
            key_bytes = content[start] + (content[start + 1] << 8)
            raw.append((content[key : key + key_bytes], content[start:end]))
        return raw
