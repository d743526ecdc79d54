"""Tests of blocks, Bloom filters, the block cache and table files."""

from __future__ import annotations

import random
from bisect import bisect_left

import google_crc32c
from hypothesis import given
from hypothesis import strategies as st
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.lsm.block import Block, decode_part, encode_block, encode_cell, encode_part
from penncloud.store.lsm.bloom import build_filter, may_contain, probe_of
from penncloud.store.lsm.cache import BlockCache, Cached
from penncloud.store.lsm.errors import NewerFormat, TableDamaged
from penncloud.store.lsm.keys import ABOVE_ALL
from penncloud.store.lsm.memtable import Slot, StoredCell, Tombstone
from penncloud.store.lsm.options import EngineOptions
from penncloud.store.lsm.table import FOOTER, Table
from penncloud.store.lsm.table_writer import TableWriter
from tests.harness.memory_disk import Fault, MemoryDisk

_slots = st.one_of(
    st.builds(StoredCell, st.integers(0, 2**63), st.binary(max_size=300)),
    st.builds(Tombstone, st.integers(0, 2**63)),
)
_cells = st.dictionaries(st.binary(min_size=1, max_size=20), _slots, max_size=60)


_names = st.text("ab", min_size=1, max_size=4).map(str.encode)
# Keys that are prefixes of other keys, and values that contain keys and encoded cells.
_confusing: st.SearchStrategy[dict[bytes, Slot]] = st.dictionaries(
    _names,
    st.builds(
        StoredCell,
        st.integers(0, 3),
        st.one_of(_names, _names.map(lambda name: encode_cell(name, StoredCell(1, name)))),
    ),
    max_size=40,
)


def _encoded(cells: dict[bytes, Slot]) -> bytes:
    return encode_block([encode_cell(key, cells[key]) for key in sorted(cells)])


def _scanned(
    table: Table, first: bytes = b"", last: bytes = ABOVE_ALL, reverse: bool = False
) -> list[tuple[bytes, Slot]]:
    return [cell for run in table.runs(first, last, reverse) for cell in run]


class BlockTests(SynchronousTestCase):
    @given(_cells)
    def test_get(self, cells: dict[bytes, Slot]) -> None:
        """`get` returns the slot of each key, and None for similar keys."""
        block = Block(_encoded(cells))
        for key, slot in cells.items():
            self.assertEqual(block.get(key), slot)
            for other in (key + b"\0", key[:-1], b"\0" + key):
                self.assertEqual(block.get(other), cells.get(other))

    def test_keys_inside_values(self) -> None:
        """Lookups are correct if values and other keys contain the key."""
        names = [b"a", b"aa", b"ab", b"b", b"ba", b"bab", b"c"]
        inside = b"".join(encode_cell(name, StoredCell(9, b"wrong")) for name in names)
        cells: dict[bytes, Slot] = {name: StoredCell(1, inside + name) for name in names}
        for missing in names:
            block = Block(_encoded({key: cells[key] for key in cells if key != missing}))
            for name in names:
                expected = None if name == missing else cells[name]
                self.assertEqual(block.get(name), expected, (missing, name))

    @given(_confusing, st.lists(_names, min_size=1, max_size=5))
    def test_repeated_lookups(self, cells: dict[bytes, Slot], names: list[bytes]) -> None:
        """The first and later lookups return the same results."""
        block = Block(_encoded(cells))
        keys = sorted(cells)
        for used in (False, True, True):
            block.used = used
            for name in names:
                self.assertEqual(block.find(name), bisect_left(keys, name))
                self.assertEqual(block.get(name), cells.get(name))

    @given(_cells, st.binary(max_size=20))
    def test_runs(self, cells: dict[bytes, Slot], bound: bytes) -> None:
        """`forward` and `backward` return the cells of a range, and `raw` all encoded cells."""
        block = Block(_encoded(cells))
        expected = sorted(cells.items())
        self.assertEqual(block.raw(), [(key, encode_cell(key, slot)) for key, slot in expected])
        start = block.find(bound)
        self.assertEqual(start, sum(key < bound for key in cells))
        self.assertEqual(block.forward(start, ABOVE_ALL, 9), expected[start:][:9])
        self.assertEqual(block.forward(0, bound, 9), expected[:start][:9])
        self.assertEqual(block.backward(start, b"", 9), expected[:start][::-1][:9])
        self.assertEqual(block.backward(len(block), bound, 9), expected[start:][::-1][:9])

    @given(st.binary(max_size=2000), st.booleans())
    def test_encode_part(self, content: bytes, compress: bool) -> None:
        """A part is only valid with its salt and offset. Compression makes it smaller."""
        content = content * 3
        data = b"".join(encode_part(content, 7, 100, compress))
        self.assertEqual(decode_part(data, 7, 100, "t"), content)
        for salt, offset in ((8, 100), (7, 101)):
            with self.assertRaises(TableDamaged):
                decode_part(data, salt, offset, "t")
        if compress and len(content) > 3000:
            self.assertLess(len(data), len(content))

    def test_flipped_bits(self) -> None:
        """Every flipped bit is detected."""
        for compress in (False, True):
            data = b"".join(encode_part(b"content " * 20, 7, 100, compress))
            for bit in range(len(data) * 8):
                broken = bytearray(data)
                broken[bit // 8] ^= 1 << bit % 8
                with self.assertRaises(TableDamaged):
                    decode_part(bytes(broken), 7, 100, "t")


class BloomTests(SynchronousTestCase):
    def test_false_positives(self) -> None:
        """With 12 bits per key, all added keys are found, and about 1 % of others."""
        words = build_filter([b"key %d" % number for number in range(10_000)], 12)
        self.assertTrue(all(may_contain(words, probe_of(b"key %d" % n)) for n in range(10_000)))
        wrong = sum(may_contain(words, probe_of(b"other %d" % n)) for n in range(20_000))
        self.assertLess(wrong, 20_000 * 0.012)

    def test_more_bits(self) -> None:
        """More bits per key lead to fewer false positives."""

        def wrong(bits: int) -> int:
            words = build_filter([b"key %d" % number for number in range(2000)], bits)
            return sum(may_contain(words, probe_of(b"other %d" % n)) for n in range(5000))

        self.assertGreater(wrong(4), 3 * wrong(8))
        self.assertGreater(wrong(8), 3 * wrong(16))

    def test_empty(self) -> None:
        """An empty filter contains no keys."""
        self.assertFalse(may_contain(build_filter([], 12), probe_of(b"key")))


class CacheTests(SynchronousTestCase):
    def test_evicts_unused_items(self) -> None:
        """Unused items are evicted first, and the last item is always kept."""
        cache = BlockCache(1000)
        tables: list[dict[int, Cached]] = [{}, {}]
        items = [Cached(10) for _ in range(120)]
        for number, item in enumerate(items):
            cache.put(tables[number % 2], number, item)
            items[0].used = True
        self.assertEqual(cache.size_bytes, 1000)
        self.assertEqual(set(tables[1]), {n for n in range(21, 120) if n % 2})
        self.assertEqual(set(tables[0]), {0} | {n for n in range(22, 120) if n % 2 == 0})
        self.assertTrue(cache.accepts(15))
        self.assertFalse(cache.accepts(16))
        cache.remove_all(tables[0])
        self.assertEqual((tables[0], cache.size_bytes), ({}, len(tables[1]) * 10))
        cache.put(tables[0], 2, Cached(5000))
        self.assertEqual((list(tables[0]), tables[1]), ([2], {}))

    def test_limit_if_all_items_are_used(self) -> None:
        """The size is also limited if all items are used."""
        cache = BlockCache(1000)
        table: dict[int, Cached] = {}
        for number in range(300):
            cache.put(table, number, Cached(10))
            for item in table.values():
                item.used = True
            self.assertLessEqual(cache.size_bytes, 1000)
        self.assertEqual(len(table), 100)
        self.assertIn(299, table)


class TableTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.disk = MemoryDisk(self.clock, random.Random(0))
        self.options = EngineOptions(block_bytes=200)
        self.cells: dict[bytes, Slot] = {
            b"key %04d" % n: StoredCell(n, b"v" * (n % 50)) if n % 7 else Tombstone(n)
            for n in range(0, 400, 2)
        }

    def _write(self, cells: dict[bytes, Slot], options: EngineOptions | None = None) -> bytes:
        parts: list[bytes] = []
        writer = TableWriter(parts.extend, 99, options or self.options)
        for key in sorted(cells):
            writer.add([(key, encode_cell(key, cells[key]))])
        writer.finish()
        return b"".join(parts)

    def _open(self, content: bytes) -> Table:
        self.disk.replace("t", content)
        self.clock.advance(1)
        return Table(self.disk, "t", 1, BlockCache(100_000))

    def test_round_trip(self) -> None:
        """Lookups, scans and `verify` are correct, with and without compression."""
        for compression in ("none", "zstd"):
            options = EngineOptions(block_bytes=200, compression=compression)
            table = self._open(self._write(self.cells, options))
            for number in range(400):
                key = b"key %04d" % number
                self.assertEqual(table.get(key, probe_of(key)), self.cells.get(key))
            expected = sorted(self.cells.items())
            self.assertEqual(_scanned(table), expected)
            self.assertEqual(_scanned(table, reverse=True), expected[::-1])
            for first, last in ((b"key 0101", b"key 0105"), (b"z", ABOVE_ALL), (b"", b"a")):
                inside = [cell for cell in expected if first <= cell[0] < last]
                self.assertEqual(_scanned(table, first, last), inside)
                self.assertEqual(_scanned(table, first, last, True), inside[::-1])
            self.assertEqual(table.properties.cells, 200)
            self.assertEqual(table.properties.tombstones, 29)
            table.verify()

    def test_large_and_empty_values(self) -> None:
        """A table can have a value of 1 MiB and an empty one."""
        cells: dict[bytes, Slot] = {
            b"large": StoredCell(1, bytes(range(256)) * 4096),
            b"empty": StoredCell(2, b""),
        }
        table = self._open(self._write(cells))
        self.assertEqual(dict(_scanned(table)), cells)
        table.verify()

    def test_no_cells(self) -> None:
        """`finish` returns None if no cells were added."""
        writer = TableWriter(lambda parts: None, 1, self.options)
        self.assertIsNone(writer.finish())

    def test_flipped_bits_in_file(self) -> None:
        """Every flipped bit is detected by reads or by `verify`."""
        content = self._write(dict(list(self.cells.items())[:40]))
        expected = _scanned(self._open(content))
        for bit in range(0, len(content) * 8, 5):
            broken = bytearray(content)
            broken[bit // 8] ^= 1 << bit % 8
            with self.assertRaises((TableDamaged, NewerFormat), msg=f"bit {bit}"):
                table = self._open(bytes(broken))
                found = _scanned(table)
                self.assertEqual(found, expected)
                table.verify()

    def test_damage_to_open_table(self) -> None:
        """`places` and `check_block` detect damage to any byte of an open table."""
        content = self._write(dict(list(self.cells.items())[:40]))
        table = self._open(content)
        for offset in range(len(content)):
            self.disk.flip_bit("t", 8 * offset + offset % 8)
            with self.assertRaises(TableDamaged, msg=f"byte {offset}"):
                for place in table.places():
                    table.check_block(place)
            self.disk.flip_bit("t", 8 * offset + offset % 8)
        self.assertEqual(dict(_scanned(table)), dict(list(self.cells.items())[:40]))

    def test_invalid_files(self) -> None:
        """Incomplete, foreign and missing files raise TableDamaged."""
        content = self._write(self.cells)
        for length in (0, 10, 80, len(content) - 1):
            with self.assertRaises(TableDamaged):
                self._open(content[:length])
        with self.assertRaises(TableDamaged):
            self._open(b"something else " * 20)
        with self.assertRaises(TableDamaged):
            Table(self.disk, "nothing", 1, BlockCache(1))

    def test_read_error(self) -> None:
        """Read errors of the disk raise TableDamaged."""
        table = self._open(self._write(self.cells))
        self.disk.faults[self.disk.operations] = Fault.FAIL
        with self.assertRaises(TableDamaged):
            table.get(b"key 0002", probe_of(b"key 0002"))

    def test_newer_format(self) -> None:
        """A table with a newer format version raises an error with this version."""
        content = bytearray(self._write(self.cells))
        start = len(content) - FOOTER.size - 4
        content[start + 8] = 9
        crc = google_crc32c.value(bytes(content[start:-4]))
        content[-4:] = crc.to_bytes(4, "little")
        with self.assertRaisesRegex(NewerFormat, "version 9"):
            self._open(bytes(content))

    def test_references(self) -> None:
        """The file is closed when the last reference is released."""
        table = self._open(self._write(self.cells))
        table.retain()
        self.assertFalse(table.release())
        self.assertTrue(table.release())
