"""Segments of a search index: sorted terms, each with the documents that contain it.

A segment covers some documents and is never changed. Its documents are numbered from 0, newest first.
Numbers are stored as differences, which mostly take one byte. All values are compressed MessagePack.

Terms are stored in blocks. Each block has a second cell with only its terms, for searches within words.
"""

from __future__ import annotations

import heapq
from array import array
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence, Set
from itertools import accumulate, groupby
from operator import sub
from typing import Any, Final

import msgspec
import zstandard

from penncloud.platform.environment import Environment
from penncloud.platform.long_work import Pace, chunks, paced, paced_sorted
from penncloud.services.base.concurrency import gather
from penncloud.services.base.text_index.terms import TermRange
from penncloud.store.table import (
    Cell,
    Conflict,
    IfVersion,
    PutCell,
    SubOperation,
    Table,
    after,
    prefix_stop,
    scan_all,
)
from penncloud.store.wire.limits import MAX_MUTATIONS

SEGMENTS: Final = b"2-segment/"
DOCUMENTS_PER_CELL: Final = 1000
# Approximate size of a block before it is compressed. The numbers of one term are never divided.
_BLOCK_BYTES: Final = 48 * 1024
# Cells and bytes that one mutation writes.
_CELLS_PER_WRITE: Final = 200
_BYTES_PER_WRITE: Final = 1024 * 1024
_TERMS_PER_SORT: Final = 5000
_encode: Final = msgspec.msgpack.Encoder().encode
_decode_differences: Final = msgspec.msgpack.Decoder(list[int]).decode

_TERMS: Final = b"terms/"
_WORDS: Final = b"words/"

# The time of a document, in a unit that its feature chooses, and its id.
Document = tuple[int, str]
# The numbers of each term as the bytes of an `array("I")`. So many lists would hold up the garbage collector.
Postings = dict[str, bytearray]


class Segment(msgspec.Struct, frozen=True):
    """Id of a segment, which begins with its time, and number of its documents.

    `has_more`: it may lack words of some documents. Few do, and searches save a read in the others.
    """

    id: str
    documents: int
    has_more: bool = False


def new_segment_id(environment: Environment) -> str:
    return f"{int(environment.now()):08x}{environment.entropy(5).hex()}"


def add_terms(postings: Postings, start: int, documents: Iterable[Set[str]]) -> None:
    """Add the terms of documents, whose numbers begin with `start`."""
    for number, terms in enumerate(documents, start):
        encoded = array("I", [number]).tobytes()
        for term in terms:
            postings[term] += encoded


def segment_prefix(segment_id: str) -> bytes:
    return SEGMENTS + segment_id.encode() + b"/"


def encode_documents(segment_id: str, documents: Sequence[Document]) -> list[PutCell]:
    """Return the cells for a segment's documents, newest first."""
    return [
        PutCell(
            _documents_column(segment_id, start),
            pack(documents[start : start + DOCUMENTS_PER_CELL]),
        )
        for start in range(0, len(documents), DOCUMENTS_PER_CELL)
    ]


def encode_terms(segment_id: str, postings: Postings, block_bytes: int = 0) -> list[PutCell]:
    """Return the cells for terms, in blocks of the usual size unless `block_bytes` is given."""
    cells: list[PutCell] = []
    block: dict[str, msgspec.Raw] = {}
    size = 0

    def finish() -> None:
        if block:
            prefix, first = segment_prefix(segment_id), next(iter(block)).encode()
            cells.append(PutCell(prefix + _TERMS + first, pack(block)))
            cells.append(PutCell(prefix + _WORDS + first, pack("\n".join(block).encode())))

    # In parts, because other threads wait for `sorted`.
    for term in heapq.merge(*map(sorted, chunks(postings, _TERMS_PER_SORT))):
        numbers = sorted(array("I", postings[term]))
        if size + len(numbers) > (block_bytes or _BLOCK_BYTES):
            finish()
            block, size = {}, 0
        block[term] = msgspec.Raw(_encode([numbers[0], *map(sub, numbers[1:], numbers)]))
        size += len(term) + len(numbers)
    finish()
    return cells


def first_terms(segment_id: str, cells: Iterable[PutCell]) -> list[str]:
    """Return the first term of each block in the result of `encode_terms`."""
    prefix = segment_prefix(segment_id) + _TERMS
    return [each.col.removeprefix(prefix).decode() for each in cells if each.col.startswith(prefix)]


def decode_block(block: bytes) -> dict[str, msgspec.Raw]:
    """Return the terms of a block. Their values are for `decode_numbers`, which few of them need."""
    terms: dict[str, msgspec.Raw] = unpack(block, dict[str, msgspec.Raw])
    return terms


def decode_numbers(value: bytes | msgspec.Raw) -> Iterator[int]:
    return accumulate(_decode_differences(value))


def decode_terms(blocks: Iterable[bytes], terms: TermRange) -> Iterator[tuple[str, Iterator[int]]]:
    """Yield the terms of a range with their sorted numbers. `blocks` is the result of `read_terms`."""
    for block in map(decode_block, blocks):
        ordered = list(block)
        for term in ordered[bisect_left(ordered, terms.start) : bisect_left(ordered, terms.stop)]:
            yield term, decode_numbers(block[term])


def merge_terms(
    segment_id: str,
    terms: TermRange,
    blocks: Sequence[list[bytes]],
    new_numbers: Sequence[Sequence[int]],
    block_bytes: int,
) -> list[PutCell]:
    """Return the cells for a range of terms of several segments.

    `new_numbers` has the new number of each document of each segment, or -1 if the document is left out.
    """
    merged: Postings = defaultdict(bytearray)
    for each, renumbered in zip(blocks, new_numbers, strict=True):
        for term, numbers in decode_terms(each, terms):
            if kept := [new for number in numbers if (new := renumbered[number]) >= 0]:
                merged[term] += array("I", kept)
    return encode_terms(segment_id, merged, block_bytes)


class SegmentReader:
    """Reads the segments of one index. A deleted segment has no terms, and reading its documents fails."""

    def __init__(self, table: Table, environment: Environment, row: bytes) -> None:
        self._table = table
        self._environment = environment
        self._row = row

    async def documents(self, segment: Segment, start: int) -> list[Document]:
        """Return the documents in the cell that begins with number `start`. Raises Conflict if it is gone."""
        cell = await self._table.get(self._row, _documents_column(segment.id, start))
        if cell is None:
            raise Conflict(0, None)
        documents: list[Document] = unpack(cell.value, list[Document])
        return documents

    async def all_documents(self, segment: Segment) -> list[Document]:
        """Raises Conflict if the segment is deleted."""
        documents: list[Document] = []
        starts = range(0, segment.documents, DOCUMENTS_PER_CELL)
        async for start in paced(self._environment, starts):
            documents += await self.documents(segment, start)
        return documents

    async def ids(self, segment: Segment, numbers: Set[int]) -> dict[int, str]:
        """Return the ids of some documents by number. Raises Conflict if the segment is deleted."""
        ids: dict[int, str] = {}
        ordered = await paced_sorted(self._environment, numbers)
        for cell, wanted in groupby(ordered, lambda number: number // DOCUMENTS_PER_CELL):
            documents = await self.documents(segment, cell * DOCUMENTS_PER_CELL)
            ids.update((number, documents[number % DOCUMENTS_PER_CELL][1]) for number in wanted)
        return ids

    async def read_terms(self, segment: Segment, terms: TermRange) -> list[bytes]:
        """Return the blocks that contain the terms of a range. One term takes one read."""
        cells = await self._cells(segment_prefix(segment.id) + _TERMS, terms)
        return [cell.value for cell in cells]

    async def read_blocks(self, segment: Segment, firsts: Sequence[str]) -> dict[str, bytes]:
        """Return blocks by their first terms, with one read. Raises Conflict if the segment is deleted."""
        prefix = segment_prefix(segment.id) + _TERMS
        cells = await self._table.get_many(self._row, [prefix + each.encode() for each in firsts])
        blocks = {first: cell.value for first, cell in zip(firsts, cells, strict=True) if cell}
        if len(blocks) < len(firsts):
            raise Conflict(0, None)
        return blocks

    async def read_with_words(
        self, segment: Segment, words: Mapping[TermRange, Collection[str]]
    ) -> list[bytes]:
        """Return the blocks in which a term of a range may contain one of the words for this range."""
        prefix = segment_prefix(segment.id)
        ranges = await gather(self._cells(prefix + _WORDS, each) for each in words)
        pace, columns = Pace(self._environment), set()
        for cells, searched in zip(ranges, words.values(), strict=True):
            for cell in cells:
                terms = unpack(cell.value, bytes)
                if any(each.encode() in terms for each in searched):
                    columns.add(prefix + _TERMS + cell.col.removeprefix(prefix + _WORDS))
                await pace.step()
        return [each.value for each in await self._table.get_many(self._row, [*columns]) if each]

    async def _cells(self, prefix: bytes, terms: TermRange) -> list[Cell]:
        """Return the cells for a range of terms. Their columns end with their first term."""
        start, stop = after(prefix + terms.start.encode()), prefix + terms.stop.encode()
        cells = [*(await self._table.scan(self._row, prefix, start, limit=1, reverse=True)).cells]
        if start < stop:
            cells += [
                each async for each in scan_all(self._table, self._row, start=start, stop=stop)
            ]
        return cells

    async def read_ranges(
        self, segment: Segment, ranges: Collection[TermRange]
    ) -> dict[TermRange, list[bytes]]:
        """Return the result of `read_terms` for each range."""
        blocks = await gather(self.read_terms(segment, each) for each in ranges)
        return dict(zip(ranges, blocks, strict=True))

    async def next_block(self, segment: Segment, start: str, count: int) -> str | None:
        """Return the first term of the block that is `count` blocks after `start`, or None at the end."""
        prefix = segment_prefix(segment.id) + _TERMS
        page = await self._table.scan(
            self._row, after(prefix + start.encode()), prefix_stop(prefix), limit=count, max_value=1
        )
        return page.cells[-1].col.removeprefix(prefix).decode() if page.more else None


class SegmentWriter:
    """Writes segments in as few mutations as possible, and publishes them with the last one."""

    def __init__(self, table: Table, row: bytes) -> None:
        self._table = table
        self._row = row
        self._held: list[PutCell] = []
        self._conditions: list[SubOperation] = []

    async def add(self, cells: Iterable[PutCell]) -> None:
        """Add cells. Of each segment, the cells of its documents come first."""
        for cell in cells:
            size = sum(len(each.value) for each in self._held)
            if len(self._held) == _CELLS_PER_WRITE or size + len(cell.value) > _BYTES_PER_WRITE:
                await self._write_held()
            self._held.append(cell)

    async def publish(self, *operations: SubOperation) -> None:
        """Write the remaining cells together with `operations`. Raises Conflict."""
        if self._held and len(self._conditions) + len(self._held) + len(operations) > MAX_MUTATIONS:
            await self._write_held()
        await self._table.mutate(self._row, [*self._conditions, *self._held, *operations])

    async def _write_held(self) -> None:
        version = (await self._table.mutate(self._row, self._held)).version
        # Detects that the cleanup has deleted an unfinished segment, beginning with this cell.
        self._conditions += [
            IfVersion(each.col, version)
            for each in self._held
            if each.col == _documents_column(each.col.split(b"/")[1].decode(), 0)
        ]
        self._held = []


def _documents_column(segment_id: str, start: int) -> bytes:
    return segment_prefix(segment_id) + b"documents/%08d" % start


def pack(value: object) -> bytes:
    return zstandard.ZstdCompressor(level=3).compress(msgspec.msgpack.encode(value))


def unpack(value: bytes, kind: Any) -> Any:
    return msgspec.msgpack.decode(zstandard.ZstdDecompressor().decompress(value), type=kind)
