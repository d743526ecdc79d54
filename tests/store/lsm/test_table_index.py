"""Tests of large tables: what lookups read, and that their indexes are complete."""

from __future__ import annotations

import random
from functools import cache

import google_crc32c
import msgspec
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.lsm.block import TRAILER_BYTES, Block, encode_block, encode_cell, encode_part
from penncloud.store.lsm.bloom import build_filter, probe_of
from penncloud.store.lsm.cache import BlockCache
from penncloud.store.lsm.errors import TableDamaged
from penncloud.store.lsm.keys import ABOVE_ALL, pack, row_interval
from penncloud.store.lsm.memtable import StoredCell
from penncloud.store.lsm.options import EngineOptions
from penncloud.store.lsm.table import FOOTER, FOOTER_BYTES, FOOTER_CRC, FORMAT_VERSION, MAGIC, Table
from penncloud.store.lsm.table_index import BLOCK_AT
from penncloud.store.lsm.table_writer import TableWriter

# Two cells fill a block, so that all of these need a tree of three levels.
_KEYS = sorted(
    [pack(b"row %d" % (n // 3), b"col %d" % n) for n in range(15_000)]
    + [pack(b"wide", b"col %d" % n) for n in range(2000)]
)
_CELL = StoredCell(1, b"v" * 30)


@cache
def _written(cells: int = len(_KEYS)) -> bytes:
    parts: list[bytes] = []
    writer = TableWriter(parts.extend, 9, EngineOptions(block_bytes=100, compression="none"))
    writer.add([(key, encode_cell(key, _CELL)) for key in _KEYS[:cells]])
    writer.finish()
    return b"".join(parts)


def _without_tree(content: bytes) -> bytes:
    """Return a table with a flat index and one filter, as release 0.5 wrote it."""
    table = _File(content).table
    index = [
        encode_cell(Block(table.read_part(*place)).key(0), StoredCell(0, BLOCK_AT.pack(*place)))
        for place in table.places()
    ]
    properties = msgspec.structs.replace(table.properties, root=msgspec.UNSET)
    places: list[int] = []
    for each in (build_filter(_KEYS, 10), encode_block(index), msgspec.msgpack.encode(properties)):
        part = b"".join(encode_part(each, 9, len(content), False))
        places += len(content), len(part)
        content += part
    footer = FOOTER.pack(MAGIC, FORMAT_VERSION, 9, *places)
    return content + footer + FOOTER_CRC.pack(google_crc32c.value(footer))


class _File:
    """An open table that counts the bytes that are read."""

    def __init__(self, content: bytes, cache_bytes: int = 100_000) -> None:
        self.content = bytearray(content)
        self.size_bytes = len(content)
        self.read_bytes = 0
        self.cache = BlockCache(cache_bytes)
        self.table = Table(self, "t", 1, self.cache)  # type: ignore[arg-type]

    def open_read(self, path: str) -> _File:
        return self

    def pread(self, offset: int, size: int) -> bytes:
        self.read_bytes += size
        return bytes(self.content[offset : offset + size])

    def has(self, key: bytes) -> bool:
        return self.table.get(key, probe_of(key)) is not None

    def scan(self, first: bytes, last: bytes, reverse: bool = False) -> list[bytes]:
        return [key for run in self.table.runs(first, last, reverse) for key, _ in run]


class ContentTests(SynchronousTestCase):
    def test_both_indexes_find_all_cells(self) -> None:
        for content in (_written(), _without_tree(_written())):
            file = _File(content)
            self.assertTrue(all(file.has(key) and not file.has(key + b"\0") for key in _KEYS[::7]))
            self.assertEqual(file.scan(b"", ABOVE_ALL, reverse=True), _KEYS[::-1])
            self.assertEqual(len(file.scan(*row_interval(b"wide", b"", b""))), 2000)
            rng = random.Random(0)
            for _ in range(150):
                start = rng.randrange(len(_KEYS) - 300)
                stop = start + rng.choice((0, 1, 2, 300))
                bounds, inside = (_KEYS[start], _KEYS[stop]), _KEYS[start:stop]
                self.assertEqual(file.scan(*bounds), inside)
                self.assertEqual(file.scan(*bounds, reverse=True), inside[::-1])
                raw = [key for run in file.table.raw_runs(*bounds) for key, _ in run]
                self.assertEqual(raw, inside)

    def test_tables_that_end_with_a_page(self) -> None:
        for cells in (126, 128, 129, 256, 128 * 128):
            _File(_written(cells)).table.verify()
        _File(_without_tree(_written(256))).table.verify()

    def test_damage_is_found_in_all_parts(self) -> None:
        file = _File(_written(129))
        for offset in range(0, file.size_bytes, 23):
            file.content[offset] ^= 1
            with self.assertRaises(TableDamaged):
                for place in file.table.places():
                    file.table.check_block(place)
            file.content[offset] ^= 1

    def test_later_damage_to_a_flat_index_hides_no_cell(self) -> None:
        file = _File(_without_tree(_written(256)))
        file.has(_KEYS[0])
        file.content[file.content.rindex(_KEYS[200]) + 5] ^= 0x80
        self.assertRaises(TableDamaged, file.has, _KEYS[200])

    def test_sizes_of_a_range(self) -> None:
        table = _File(_written()).table
        size = sum(length for _, length in list(table.places())[500:8400])
        spread = [part for _, part in table.spread(_KEYS[1000], _KEYS[16_799])]
        self.assertEqual(table.stored_bytes(_KEYS[1000], _KEYS[16_799]), size)
        self.assertEqual(sum(spread), size)
        self.assertLess(max(spread), size / 32)


class CostTests(SynchronousTestCase):
    def test_a_table_with_a_tree_has_no_second_index(self) -> None:
        *_, index_bytes, _, _ = FOOTER.unpack_from(_written(), -FOOTER_BYTES)
        self.assertEqual(index_bytes, TRAILER_BYTES)

    def test_first_lookup_reads_little(self) -> None:
        for key in (_KEYS[5000], pack(b"missing", b"")):
            file = _File(_written())
            file.has(key)
            file.scan(key, key + b"\xff")
            self.assertLess(file.read_bytes, 8192)

    def test_scan_of_a_missing_row_reads_no_block(self) -> None:
        file = _File(_written())
        for number in range(200):
            self.assertEqual(file.scan(*row_interval(b"missing %d" % number, b"", b"")), [])
        self.assertLess(file.cache.misses, 10)

    def test_flat_index_need_not_fit_into_the_cache(self) -> None:
        file = _File(_without_tree(_written()))
        file.has(_KEYS[0])
        file.read_bytes = 0
        self.assertTrue(all(map(file.has, _KEYS[::170])))
        self.assertLess(file.read_bytes, 100 * 4096)
        self.assertLessEqual(file.cache.size_bytes, 100_000)

    def test_scan_of_all_rows_evicts_nothing(self) -> None:
        file = _File(_written())
        file.has(_KEYS[5000])
        file.scan(b"", ABOVE_ALL)
        file.read_bytes = 0
        file.has(_KEYS[5000])
        self.assertEqual(file.read_bytes, 0)

    def test_blocks_do_not_evict_the_index(self) -> None:
        file = _File(_written(), cache_bytes=250_000)
        file.has(_KEYS[0])
        file.scan(*row_interval(b"wide", b"", b""))
        file.read_bytes = 0
        file.has(_KEYS[0])
        self.assertLess(file.read_bytes, 200)
