"""Large tables of releases up to 0.5, which have only a flat index."""

from __future__ import annotations

from array import array
from itertools import pairwise
from typing import Final

import google_crc32c

from penncloud.store.lsm.block import Block, decode_cells
from penncloud.store.lsm.errors import TableDamaged
from penncloud.store.lsm.table_index import BLOCK_AT, LEAF_BLOCKS, Page, Parts

# Releases before 0.3 had these for transfers and damaged files.
OLD_DIRECTORIES: Final = ("incoming", "aside")


class FlatIndexRoot(Page):
    """A root whose leaves are pieces of an uncompressed flat index, which starts at `offset` of the file.

    The file has one checksum for the whole index, so those of the pieces are computed here.
    """

    __slots__ = ("_checksums",)

    def __init__(self, content: bytes, offset: int, words: bytes) -> None:
        index = Block(content)
        numbers = range(0, len(index), LEAF_BLOCKS)
        cells_end = len(content) - 4 * (len(index) + 1)
        fields = [cells_end + 4 * number for number in numbers]
        starts = [int.from_bytes(content[at : at + 4], "little") for at in fields]
        pieces = list(pairwise([*starts, cells_end]))
        data = [index.fixed_value(number, BLOCK_AT)[0] for number in numbers]
        data.append(sum(index.fixed_value(len(index) - 1, BLOCK_AT)))
        super().__init__(
            tuple(map(index.key, numbers)),
            [offset + start for start in starts],
            [end - start for start, end in pieces],
            [end - start for start, end in pairwise(data)],
            words,
        )
        self._checksums = array("I", [google_crc32c.value(content[a:b]) for a, b in pieces])

    def read_child(self, parts: Parts, number: int) -> Page:
        piece = parts.read_bytes(*self.place(number))
        if google_crc32c.value(piece) != self._checksums[number]:
            raise TableDamaged(parts.path, self.offsets[number], "the checksum does not match")
        keys, cells = zip(*decode_cells(piece)[0], strict=True)
        places = [BLOCK_AT.unpack_from(cell, -BLOCK_AT.size) for cell in cells]
        offsets, lengths = zip(*places, strict=True)
        return Page(keys, offsets, lengths, (), b"")
