"""Index of a table: a B-tree of small pages, so that a lookup reads little of a table of any size.

A page is a part of the file (see `block`) that follows its children. Its content is a msgpack array:

    keys     for each child, a key above all keys of the earlier children, and not above any of its own
    offsets  of the children in the file
    lengths  of the children
    totals   stored size of the data blocks below each child. Empty in a leaf, whose children are these blocks
    filter   in a leaf, a Bloom filter of its cells' keys, and of the rows' hashes with which they start

A table that would need only one page has a flat index and one filter instead (see `table`).
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Sequence
from struct import Struct
from typing import Final, NamedTuple, Protocol, TypeAlias

import msgspec

from penncloud.store.lsm.block import Block, encode_block, encode_cell
from penncloud.store.lsm.bloom import build_filter
from penncloud.store.lsm.cache import Cached
from penncloud.store.lsm.memtable import StoredCell

# Offset and length of a part of the file.
Place: TypeAlias = tuple[int, int]
# Adds a part with this content to the file.
Append: TypeAlias = Callable[[bytes], Place]

BLOCK_AT: Final = Struct("<QI")
HASH_BYTES: Final = 4
# A leaf ends when it has so many blocks or cells. It then has about 4 KiB.
LEAF_BLOCKS: Final = 64
_LEAF_CELLS: Final = 2048
_BRANCH_CHILDREN: Final = 128
# Memory of a page and of each child, besides the bytes of keys and filter.
_PAGE_BYTES: Final = 700
_CHILD_BYTES: Final = 64
# Unlike a list, a tuple of bytes is not visited by each full garbage collection.
_DECODER: Final = msgspec.msgpack.Decoder(
    tuple[tuple[bytes, ...], list[int], list[int], list[int], bytes]
)


class Parts(Protocol):
    """Reads checksummed sections of a table file, such as index pages. Methods raise TableDamaged."""

    path: str

    def read_bytes(self, offset: int, size: int) -> bytes: ...

    def read_part(self, offset: int, size: int) -> bytes:
        """Read the section of the table file at `offset`, verify its checksum, and return its content."""
        ...


class Page(Cached):
    """A page of an index. A wrong child offset is detected by the child's checksum, which includes it."""

    __slots__ = ("is_leaf", "keys", "lengths", "offsets", "totals", "words")

    is_index = True

    def __init__(
        self,
        keys: tuple[bytes, ...],
        offsets: Sequence[int],
        lengths: Sequence[int],
        totals: Sequence[int],
        words: bytes,
    ) -> None:
        self.keys = keys
        self.offsets = array("Q", offsets)
        self.lengths = array("I", lengths)
        self.totals = array("Q", totals) if totals else self.lengths
        self.is_leaf = not totals
        # Empty if the page has no filter.
        self.words = words
        super().__init__(_PAGE_BYTES + len(words) + len(b"".join(keys)) + _CHILD_BYTES * len(keys))

    def place(self, number: int) -> Place:
        return self.offsets[number], self.lengths[number]

    def between(self, first: bytes, last: bytes) -> range:
        """Return the numbers of the children that may have keys in [first, last)."""
        return range(bisect_right(self.keys, first, 1) - 1, bisect_left(self.keys, last))

    def read_child(self, parts: Parts, number: int) -> Page:
        return read_page(parts, self.place(number))


def read_page(parts: Parts, place: Place) -> Page:
    return Page(*_DECODER.decode(parts.read_part(*place)))


def flat_page(index: Block, words: bytes) -> Page:
    """Return a flat index as a single leaf."""
    places = [index.fixed_value(number, BLOCK_AT) for number in range(len(index))]
    offsets, lengths = zip(*places, strict=True)
    return Page(tuple(index.fixed_keys(BLOCK_AT.size)), offsets, lengths, (), words)


class _Child(NamedTuple):
    key: bytes
    offset: int
    length: int
    total: int


class IndexWriter:
    """Writes the index and the filters of a table."""

    def __init__(self, bits_per_key: int) -> None:
        self._bits_per_key = bits_per_key
        # The cells of the flat index, until the first page is full.
        self._flat: list[bytes] = []
        # Children of the unfinished page of each level, from the leaf up, and the keys in that leaf.
        self._levels: list[list[_Child]] = [[]]
        self._keys: list[bytes] = []
        self._last_key = b""

    def add(self, keys: Sequence[bytes], place: Place, append: Append) -> None:
        """Add the next data block."""
        if len(self._levels) == 1:
            self._flat.append(encode_cell(keys[0], StoredCell(0, BLOCK_AT.pack(*place))))
        key = _separator(self._last_key, keys[0]) if self._last_key else keys[0]
        self._levels[0].append(_Child(key, *place, place[1]))
        self._keys += keys
        self._last_key = keys[-1]
        if len(self._levels[0]) >= LEAF_BLOCKS or len(self._keys) >= _LEAF_CELLS:
            self._finish_page(0, append)

    def _finish_page(self, level: int, append: Append) -> None:
        keys, offsets, lengths, totals = zip(*self._levels[level], strict=True)
        self._levels[level] = []
        words = b""
        if not level:
            self._keys += {key[:HASH_BYTES] for key in self._keys}
            words, self._keys = build_filter(self._keys, self._bits_per_key), []
        page = keys, offsets, lengths, totals if level else (), words
        place = append(msgspec.msgpack.encode(page))
        if level + 1 == len(self._levels):
            self._levels.append([])
        self._levels[level + 1].append(_Child(keys[0], *place, sum(totals)))
        if len(self._levels[level + 1]) >= _BRANCH_CHILDREN:
            self._finish_page(level + 1, append)

    def finish(self, append: Append) -> tuple[Place | None, Place, Place]:
        """Write the rest of the index, and return the file locations of its root, filter and flat index.

        The root is None if the index is too small to be a tree.
        """
        if len(self._levels) > 1:
            return self._finish_tree(append), append(b""), append(b"")
        words = build_filter(self._keys, self._bits_per_key)
        return None, append(words), append(encode_block(self._flat))

    def _finish_tree(self, append: Append) -> Place:
        levels, level = self._levels, 0
        while level + 1 < len(levels) or len(levels[level]) > 1:
            if levels[level]:
                self._finish_page(level, append)
            level += 1
        (root,) = levels[level]
        return root.offset, root.length


def _separator(below: bytes, key: bytes) -> bytes:
    """Return the shortest prefix of `key` that is greater than `below` and includes the whole row hash."""
    size = min(len(below), len(key))
    difference = int.from_bytes(below[:size], "big") ^ int.from_bytes(key[:size], "big")
    common = size - (difference.bit_length() + 7) // 8
    return key[: max(common + 1, HASH_BYTES)]
