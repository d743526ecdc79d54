"""Tests of the encoding of rows and columns as keys."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.lsm.keys import (
    HASH_SPACE,
    hash_key,
    hash_of,
    pack,
    row_interval,
    unpack,
)
from penncloud.store.placement.tablets import row_hash

# Names with many bytes that affect escaping.
_names = st.lists(st.sampled_from([b"\0", b"\1", b"\2", b"\xff", b"a"]), max_size=5).map(b"".join)


class KeyTests(SynchronousTestCase):
    @given(_names, _names)
    def test_round_trip(self, row: bytes, col: bytes) -> None:
        """`unpack` returns the row and column of `pack`."""
        self.assertEqual(unpack(pack(row, col)), (row, col))

    @given(st.tuples(_names, _names), st.tuples(_names, _names))
    def test_order(self, one: tuple[bytes, bytes], two: tuple[bytes, bytes]) -> None:
        """Keys are ordered by hash, row and column."""
        self.assertEqual(
            pack(*one) < pack(*two), (row_hash(one[0]), *one) < (row_hash(two[0]), *two)
        )

    @given(_names, _names, _names, _names, _names)
    def test_interval(
        self, row: bytes, start: bytes, stop: bytes, other: bytes, col: bytes
    ) -> None:
        """The interval of a row contains exactly its cells with start <= column < stop."""
        first, last = row_interval(row, start, stop)
        inside = first <= pack(other, col) < last
        self.assertEqual(inside, other == row and start <= col and (col < stop or not stop))

    @given(_names, st.integers(0, HASH_SPACE))
    def test_hash_key(self, row: bytes, edge: int) -> None:
        """`hash_key` is a boundary between the rows below and from a hash on."""
        self.assertEqual(pack(row, b"") >= hash_key(edge), row_hash(row) >= edge)
        self.assertEqual(hash_of(pack(row, b"x")), row_hash(row))

    @given(st.binary(max_size=30))
    def test_same_hash_as_the_tablet_map(self, row: bytes) -> None:
        """The tablet map uses the same hash."""
        self.assertEqual(hash_of(pack(row, b"")), row_hash(row))

    def test_invalid_key(self) -> None:
        """`unpack` raises ValueError for invalid keys."""
        with self.assertRaises(ValueError):
            unpack(b"1234row without an end")
