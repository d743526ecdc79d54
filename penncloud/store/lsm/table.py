"""Table files (SSTables): immutable, sorted by key, with an index and a Bloom filter.

Format (integers little-endian). `block` describes blocks, and the trailer at the end of each part.

    data blocks
    filter      Bloom filter, see `bloom`
    index       block with a cell for each data block: its first key, version 0, and as value its offset
                (8 bytes) and length (4) in the file
    properties  msgpack map of `Properties`
    footer      72 bytes, without trailer: b"PCTABLE1"; format version (4 bytes), 2; salt (8); offset (8) and
                length (8) of filter, index and properties; CRC-32C of the previous 68 bytes

All lengths include the trailer. Cells are not divided, so a block with a large cell is larger than others.
Format version 1 has no references to large values.

The filter and the index are read at the first lookup, and cached like data blocks.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterator
from struct import Struct
from typing import TYPE_CHECKING, Any, Final, Protocol

import google_crc32c
import msgspec

from penncloud.platform.errors import DiskError
from penncloud.store.lsm.block import (
    Block,
    RawCell,
    decode_part,
    is_tombstone,
    reference_of,
    references_in,
    verify_part,
)
from penncloud.store.lsm.bloom import Probe, may_contain, probe_of
from penncloud.store.lsm.cache import BlockCache, Cached
from penncloud.store.lsm.errors import NewerFormat, TableDamaged
from penncloud.store.lsm.memtable import FIRST_RUN_CELLS, MAX_RUN_CELLS, Slot

if TYPE_CHECKING:
    # The child process of a merge starts faster without Twisted.
    from penncloud.platform.disks.disk import ReadFile
    from penncloud.store.lsm.background import Pacer

MAGIC: Final = b"PCTABLE1"
FORMAT_VERSION: Final = 2
FOOTER: Final = Struct("<8sIQ6Q")
FOOTER_CRC: Final = Struct("<I")
FOOTER_BYTES: Final = FOOTER.size + FOOTER_CRC.size
BLOCK_AT: Final = Struct("<QI")
# Parts into which `spread` divides a table.
_MAX_SPREAD: Final = 1000
# Key of the index in `Table._cached`. Data blocks have their number.
_INDEX: Final = -1


def count_reference(values: Counter[int], reference: bytes) -> None:
    """Add a reference to `Properties.values`."""
    values[int.from_bytes(reference[:4], "little")] += int.from_bytes(reference[8:12], "little")


class OpensFiles(Protocol):
    """The part of `Disk` that tables use."""

    def open_read(self, path: str) -> ReadFile:
        """Raises FileNotFoundError, DiskError."""
        ...


class Properties(msgspec.Struct, frozen=True):
    """Statistics of a table. `data_bytes` is the uncompressed size of its cells.

    `values` maps each value file to the total size of the values to which the cells refer.
    """

    cells: int
    tombstones: int
    data_bytes: int
    first_key: bytes
    last_key: bytes
    values: dict[int, int] = {}


class _Index(Cached):
    """Filter and index of a table. Requests wait while it is read, so only the keys are decoded at once.

    A wrong place of a data block is noticed by the block's checksum, which includes its offset.
    """

    __slots__ = ("_block", "keys", "words")

    def __init__(self, words: bytes, block: Block) -> None:
        self.words = words
        # Unlike a list, a tuple of bytes is not visited by each full garbage collection.
        self.keys = tuple(block.fixed_keys(BLOCK_AT.size))
        self._block = block
        super().__init__(len(words) + 2 * block.size_bytes + 20 * len(block))

    def place(self, number: int) -> tuple[int, int]:
        """Return the offset and length of a data block."""
        place: tuple[int, int] = self._block.fixed_value(number, BLOCK_AT)
        return place

    def places(self) -> Iterator[tuple[int, int]]:
        return map(self.place, range(len(self.keys)))


class Table:
    """An open table file. `number` identifies the file in the manifest.

    All methods that read raise TableDamaged if the file is damaged or cannot be read.
    """

    def __init__(self, disk: OpensFiles, path: str, number: int, cache: BlockCache) -> None:
        """Open the file and read its footer and properties. Raises NewerFormat, TableDamaged."""
        self.path = path
        self.number = number
        # The manifest no longer has it. It stays open for its readers.
        self.is_removed = False
        self._cache = cache
        # The parts of this table that are in the cache: data blocks by number, and the index.
        self._cached: dict[int, Any] = {}
        self._references = 1
        try:
            self.file: ReadFile = disk.open_read(path)
        except FileNotFoundError:
            raise TableDamaged(path, 0, "missing") from None
        except DiskError as error:
            raise TableDamaged(path, 0, str(error)) from error
        try:
            self._read_footer()
        except (TableDamaged, NewerFormat):
            self.file.close()
            raise

    def _read_footer(self) -> None:
        self.size_bytes = self.file.size_bytes
        start = self.size_bytes - FOOTER_BYTES
        data = self._pread(start, FOOTER_BYTES) if start >= 0 else b""
        if len(data) != FOOTER_BYTES or data[: len(MAGIC)] != MAGIC:
            raise TableDamaged(self.path, max(0, start), "not a table, or incomplete")
        if google_crc32c.value(data[: FOOTER.size]) != FOOTER_CRC.unpack_from(data, FOOTER.size)[0]:
            raise TableDamaged(self.path, start, "the checksum does not match")
        _magic, version, self._salt, *places = FOOTER.unpack_from(data)
        if version > FORMAT_VERSION:
            raise NewerFormat(
                f"{self.path}: unsupported format version {version} "
                f"(supported: up to {FORMAT_VERSION})"
            )
        self._filter_at = (places[0], places[1])
        self._index_at = (places[2], places[3])
        self.properties = msgspec.msgpack.decode(
            self._content(places[4], places[5]), type=Properties
        )

    # -- reading blocks -----------------------------------------------------------------------

    def _pread(self, offset: int, size: int) -> bytes:
        try:
            return self.file.pread(offset, size)
        except DiskError as error:
            raise TableDamaged(self.path, offset, str(error)) from error

    def _content(self, offset: int, size: int) -> bytes:
        return decode_part(self._pread(offset, size), self._salt, offset, self.path)

    def _load_index(self) -> _Index:
        index: _Index | None = self._cached.get(_INDEX)
        if index is None:
            index = self._read_index()
            self._cache.put(self._cached, _INDEX, index)
        index.used = True
        return index

    def _read_index(self) -> _Index:
        words = self._content(*self._filter_at)
        block = Block(self._content(*self._index_at))
        return _Index(words, block)

    def _block(self, index: _Index, number: int) -> Block:
        block: Block | None = self._cached.get(number)
        if block is not None:
            block.used = True
            self._cache.hits += 1
            return block
        return self._read_block(index, number)

    def _read_block(self, index: _Index, number: int) -> Block:
        self._cache.misses += 1
        block = Block(self._content(*index.place(number)))
        if self._cache.accepts(block.size_bytes):
            self._cache.put(self._cached, number, block)
        return block

    # -- reading cells ------------------------------------------------------------------------

    def get(self, key: bytes, probe: Probe) -> Slot | None:
        """Return the slot of a key, or None. `probe` is `bloom.probe_of(key)`."""
        cached = self._cached
        index: _Index = cached.get(_INDEX) or self._load_index()
        index.used = True
        if not may_contain(index.words, probe):
            return None
        number = bisect_right(index.keys, key) - 1
        if number < 0:
            return None
        block: Block | None = cached.get(number)
        if block is None:
            block = self._read_block(index, number)
        else:
            block.used = True
            self._cache.hits += 1
        return block.get(key)

    def block_bytes(self, key: bytes, probe: Probe) -> int:
        """Return the stored size of the block that may contain a key, or 0 if none does."""
        index = self._load_index()
        if not may_contain(index.words, probe):
            return 0
        number = bisect_right(index.keys, key) - 1
        return 0 if number < 0 else index.place(number)[1]

    def runs(
        self, first: bytes, last: bytes, reverse: bool = False
    ) -> Iterator[list[tuple[bytes, Slot]]]:
        """Return the slots with first <= key < last as lists, in ascending or descending order."""
        if last <= self.properties.first_key or first > self.properties.last_key:
            return
        index = self._load_index()
        start = max(0, bisect_right(index.keys, first) - 1)
        stop = bisect_left(index.keys, last)
        if reverse:
            yield from self._backward(index, range(start, stop), first, last)
        else:
            yield from self._forward(index, range(start, stop), first, last)

    def _forward(
        self, index: _Index, numbers: range, first: bytes, last: bytes
    ) -> Iterator[list[tuple[bytes, Slot]]]:
        limit = FIRST_RUN_CELLS
        for number in numbers:
            block = self._block(index, number)
            position = block.find(first) if number == numbers.start else 0
            while run := block.forward(position, last, limit):
                yield run
                position += len(run)
                if len(run) < limit and position < len(block):
                    return
                limit = min(2 * limit, MAX_RUN_CELLS)

    def _backward(
        self, index: _Index, numbers: range, first: bytes, last: bytes
    ) -> Iterator[list[tuple[bytes, Slot]]]:
        limit = FIRST_RUN_CELLS
        for number in reversed(numbers):
            block = self._block(index, number)
            position = block.find(last) if number == numbers.stop - 1 else len(block)
            while run := block.backward(position, first, limit):
                yield run
                position -= len(run)
                if len(run) < limit and position > 0:
                    return
                limit = min(2 * limit, MAX_RUN_CELLS)

    def raw_runs(self, first: bytes, last: bytes) -> Iterator[list[RawCell]]:
        """Return the encoded cells with first <= key < last as lists, in order. Bypasses the cache."""
        index = self._load_index()
        start = max(0, bisect_right(index.keys, first) - 1)
        stop = bisect_left(index.keys, last)
        for number in range(start, stop):
            raw = Block(self._content(*index.place(number))).raw()
            if number in (start, stop - 1):
                raw = [cell for cell in raw if first <= cell[0] < last]
            if raw:
                yield raw

    def references(self) -> Iterator[list[bytes]]:
        """Return the references of each data block to large values. Bypasses the cache."""
        return map(self.references_at, self._load_index().places())

    def references_at(self, place: tuple[int, int]) -> list[bytes]:
        """Return the references of one data block."""
        content = self._content(*place)
        return references_in(content, [cell for _key, cell in Block(content).raw()])

    def spread(self, first: bytes, last: bytes) -> list[tuple[bytes, int]]:
        """Return the first key and stored size of each data block that may have keys in [first, last).

        Of very many blocks, neighbours are returned as one.
        """
        index = self._load_index()
        start = max(0, bisect_right(index.keys, first) - 1)
        stop = bisect_left(index.keys, last)
        step = 1 + max(stop - start, 0) // _MAX_SPREAD
        found = []
        for number in range(start, stop, step):
            offset, size = index.place(min(number + step, stop) - 1)
            found.append((index.keys[number], offset + size - index.place(number)[0]))
        return found

    def verify(self) -> None:
        """Verify all blocks, the order of keys, filter, index and properties. Raises TableDamaged."""
        for _cells in self.verified():
            pass

    def places(self) -> list[tuple[int, int]]:
        """Return the offset and length of each data block, and verify all other parts of the file."""
        self._read_footer()
        return list(self._read_index().places())

    def check_block(self, place: tuple[int, int]) -> None:
        """Verify the checksum of a data block in the file. Bypasses the cache."""
        verify_part(self._pread(*place), self._salt, place[0], self.path)

    async def check_in_slices(self, pacer: Pacer) -> None:
        """Verify only the checksums, with pauses. Needs a fifth of the time of `verify`."""
        for place in self.places():
            self.check_block(place)
            if pacer.due():
                await pacer.rest()

    def verified(self) -> Iterator[list[RawCell]]:
        """Return the encoded cells of each block, and do the checks of `verify` meanwhile."""
        index = self._read_index()
        first, previous = b"", b""
        cells = tombstones = data_bytes = 0
        values: Counter[int] = Counter()
        for first_key, place in zip(index.keys, index.places(), strict=True):
            block = Block(self._content(*place)).raw()
            if not block or block[0][0] != first_key:
                raise TableDamaged(self.path, place[0], "the index does not match the block")
            for key, raw in block:
                if key <= previous and cells:
                    raise TableDamaged(self.path, place[0], "keys are out of order")
                if not may_contain(index.words, probe_of(key)):
                    raise TableDamaged(self.path, place[0], "a key is missing in the filter")
                first = first if cells else key
                previous, cells = key, cells + 1
                tombstones += is_tombstone(raw)
                data_bytes += len(raw)
                if (reference := reference_of(raw)) is not None:
                    count_reference(values, reference)
            yield block
        found = Properties(cells, tombstones, data_bytes, first, previous, values)
        for what, name in (
            ("number of cells", "cells"),
            ("number of tombstones", "tombstones"),
            ("size of the data", "data_bytes"),
            ("first or last key", "first_key"),
            ("first or last key", "last_key"),
            ("size of the large values", "values"),
        ):
            if getattr(found, name) != getattr(self.properties, name):
                raise TableDamaged(self.path, 0, f"the {what} does not match")

    # -- references -----------------------------------------------------------------------------

    def retain(self) -> Table:
        """Add a reference. Each reference must be released once."""
        self._references += 1
        return self

    def release(self) -> bool:
        """Release a reference. Returns True if it was the last one, which closes the file."""
        self._references -= 1
        if self._references:
            return False
        self._cache.remove_all(self._cached)
        self.file.close()
        return True
