"""Segments of a search index: sorted terms, each with the documents that contain it.

A term is any short string, usually a word. An index looks up ranges of terms.

A segment covers some documents and is never changed. Its documents are numbered from 0, newest first.
Numbers are stored as differences, which mostly take one byte. All values are compressed MessagePack.

Terms are stored in blocks. Each block has a second cell with only its terms, for searches within words.
A large segment can also have the filters of `grams`, which save reading most of those cells.
"""

from __future__ import annotations

import heapq
from array import array
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import AsyncIterator, Collection, Iterable, Iterator, Mapping, Sequence, Set
from functools import lru_cache, partial
from itertools import accumulate, islice
from operator import sub
from typing import Any, Final

import msgspec
import zstandard
from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.long_work import Pace, chunks, paced
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import BYTES, TEXT, Codec, Columns, Layout, Record, Row, digits
from penncloud.services.base.text_index import grams
from penncloud.store.table import (
    Conflict,
    PutCell,
    SubOperation,
)
from penncloud.store.wire.limits import MAX_MUTATIONS

DOCUMENTS_PER_CELL: Final = 1000
# Approximate size of a block before it is compressed. The numbers of one term are never divided.
_BLOCK_BYTES: Final = 48 * 1024
# Cells and bytes that one mutation writes.
_CELLS_PER_WRITE: Final = 200
_BYTES_PER_WRITE: Final = 1024 * 1024
# Cells of documents or words that one request reads.
_CELLS_PER_READ: Final = 32
# The words of a smaller segment take about as long to read as its filters.
_MIN_FILTERED_DOCUMENTS: Final = 2000
# Up to this many terms, searching a block's bytes is faster than decoding the block.
_MAX_CUT_TERMS: Final = 12
_TERMS_PER_SORT: Final = 5000
_REMEMBERED_LISTS: Final = 4096
_encode: Final = msgspec.msgpack.Encoder().encode
_decode_differences: Final = msgspec.msgpack.Decoder(list[int]).decode

# The time of a document, in a unit that its feature chooses, and its id.
Document = tuple[int, str]
_decode_document: Final = msgspec.msgpack.Decoder(Document).decode
# The numbers of each term as the bytes of an `array("I")`. So many lists would hold up the garbage collector.
Postings = dict[str, bytearray]


@frozen
class TermRange:
    """All terms with start <= term < stop. A document matches if it has one of them."""

    start: str
    stop: str

    @property
    def prefix(self) -> str:
        """A prefix that all terms in the range share."""
        prefix = self.start
        while not self.stop.startswith(prefix):
            prefix = prefix[:-1]
        return prefix


def only(term: str) -> TermRange:
    return TermRange(term, term + "\0")


def beginning_with(prefix: str) -> TermRange:
    return TermRange(prefix, prefix + "\U0010ffff")


def pack(value: object) -> bytes:
    return zstandard.ZstdCompressor(level=3).compress(msgspec.msgpack.encode(value))


def unpack(value: bytes, kind: Any) -> Any:
    return msgspec.msgpack.decode(zstandard.ZstdDecompressor().decompress(value), type=kind)


def blocks_of(firsts: Sequence[str], terms: TermRange) -> range:
    """Return the numbers of the index blocks that may hold terms in a range, given their first terms."""
    return range(max(0, bisect_right(firsts, terms.start) - 1), bisect_left(firsts, terms.stop))


_PACKED: Final = "compressed MessagePack"
SEGMENT_CELLS: Final = Layout()
_DOCUMENTS: Final = SEGMENT_CELLS.columns(
    "2-segment/ID/documents/NUMBER",
    Codec[bytes](_PACKED, bytes, bytes),
    "up to 1,000 documents of a segment, from NUMBER on",
    key=(TEXT, digits(8)),
)
# Blocks are read as they are stored, because large ones are decoded in a thread.
_TERMS: Final = SEGMENT_CELLS.columns(
    "2-segment/ID/terms/TERM",
    Codec[bytes](_PACKED, bytes, bytes),
    "a block of terms from TERM on, each with its documents",
    key=(TEXT, TEXT),
)
_WORDS: Final = SEGMENT_CELLS.columns(
    "2-segment/ID/words/TERM",
    Codec[bytes](_PACKED, bytes, bytes),
    "the terms of that block without their documents",
    key=(TEXT, TEXT),
)
_FIRST_TERMS: Final = SEGMENT_CELLS.columns(
    "2-segment/ID/first-terms",
    Codec[Sequence[str]](_PACKED, pack, lambda data: unpack(data, list[str])),
    "the first term of each block, if the segment has `grams`",
)
_GRAMS: Final = SEGMENT_CELLS.columns(
    "2-segment/ID/grams/NUMBER",
    Codec[bytes](_PACKED, pack, lambda data: unpack(data, bytes)),
    "which blocks may have some parts of words",
    key=(TEXT, digits(3)),
)
# All together, for deleting.
SEGMENTS: Final = Layout().columns("2-segment/ID/PART", BYTES, "", key=(TEXT, TEXT))


@frozen
class SegmentCell:
    """A pending write of one cell of a search index segment, with metadata for `SegmentWriter`."""

    operation: PutCell
    first_term: str | None = None  # if it is a block of terms
    begins: str = ""  # the id of its segment, if it is the first cell
    words: bytes = b""  # if it has the words of a block


@frozen
class Block:
    """A block of an index segment: its word list and its terms, each a compressed cell."""

    words: bytes
    terms: bytes

    def containing(self, texts: Iterable[str]) -> Mapping[str, bytes | msgspec.Raw]:
        """Decode at least the terms that contain one of the substrings, like `decode_block`."""
        words = b"\n%s\n\n" % unpack(self.words, bytes)
        followers: dict[str, str] = {}
        for text in map(str.encode, texts):
            end = 0
            while (at := words.find(text, end)) >= 0:
                if len(followers) == _MAX_CUT_TERMS:
                    return decode_block(self.terms)
                start, end = words.rindex(b"\n", 0, at) + 1, words.index(b"\n", at) + 1
                follower = words[end : words.index(b"\n", end)]
                followers[words[start : end - 1].decode()] = follower.decode()
        data, found = zstandard.decompress(self.terms), {}
        for term, next_term in followers.items():
            _, rest, *again = data.split(_encode(term))
            value, *behind = rest.split(_encode(next_term)) if next_term else [rest]
            if again or len(behind) > 1:  # Numbers can have the same bytes as a term.
                return decode_block(self.terms)
            found[term] = value
        return found


class Segment(Stored, frozen=True):
    """A segment of an index: its id, which begins with its time, and its number of documents.

    `has_more`: it may lack words of some documents. Few do, and searches save a read in the others.
    """

    id: str
    documents: int
    has_more: bool = False


def new_segment_id(environment: Environment) -> str:
    return f"{int(environment.now()):08x}{environment.entropy(5).hex()}"


def add_terms(postings: Postings, start: int, documents: Iterable[Set[str]]) -> None:
    """Add documents, each a set of terms, to the posting lists, numbering them from `start`."""
    for number, terms in enumerate(documents, start):
        encoded = array("I", [number]).tobytes()
        for term in terms:
            postings[term] += encoded


def encode_documents(segment_id: str, documents: Sequence[Document]) -> list[SegmentCell]:
    """Encode an index segment's document list, which is ordered newest first, as cells to write."""
    return [
        SegmentCell(
            _DOCUMENTS[segment_id, start].put(pack(documents[start : start + DOCUMENTS_PER_CELL])),
            begins="" if start else segment_id,
        )
        for start in range(0, len(documents), DOCUMENTS_PER_CELL)
    ]


def encode_terms(segment_id: str, postings: Postings, block_bytes: int = 0) -> list[SegmentCell]:
    """Encode search terms with their posting lists as blocks, and return the cells to write.

    The blocks have the usual size unless `block_bytes` is given.
    """
    cells: list[SegmentCell] = []
    block: dict[str, msgspec.Raw] = {}
    size = 0

    def finish() -> None:
        if block:
            first = next(iter(block))
            cells.append(SegmentCell(_TERMS[segment_id, first].put(pack(block)), first))
            words = "\n".join(block).encode()
            cells.append(SegmentCell(_WORDS[segment_id, first].put(pack(words)), words=words))

    # Most terms are rare, so many have the same documents.
    @lru_cache(_REMEMBERED_LISTS)
    def encode(documents: bytes) -> tuple[msgspec.Raw, int]:
        numbers = sorted(array("I", documents))
        return msgspec.Raw(
            _encode([numbers[0], *map(sub, numbers[1:], numbers, strict=False)])
        ), len(numbers)

    max_size = block_bytes or _BLOCK_BYTES
    # In parts, because other threads wait for `sorted`.
    for term in heapq.merge(*map(sorted, chunks(postings, _TERMS_PER_SORT))):
        value, count = encode(bytes(postings[term]))
        if size + count > max_size:
            finish()
            block, size = {}, 0
        block[term] = value
        size += len(term) + count
    finish()
    return cells


def first_terms(cells: Iterable[SegmentCell]) -> list[str]:
    """Return the first term of each block in the result of `encode_terms`."""
    return [each.first_term for each in cells if each.first_term is not None]


class FilterEncoder:
    """Encodes the Bloom filters that speed up substring searches in a large index segment.

    They are built from all blocks of the segment, and used by `SegmentReader.read_containing`.
    """

    def __init__(self, segment: Segment) -> None:
        self._segment = segment
        self._firsts: list[str] = []
        self._filters = grams.GramFilters()

    @property
    def is_wanted(self) -> bool:
        is_large = self._segment.documents >= _MIN_FILTERED_DOCUMENTS
        return is_large and len(self._firsts) <= grams.MAX_BLOCKS

    def add(self, cells: Sequence[SegmentCell]) -> None:
        self._firsts += first_terms(cells)
        for each in cells:
            if each.words:
                self._filters.add_block(each.words)

    def cells(self) -> list[SegmentCell]:
        id_ = self._segment.id
        puts = [_GRAMS[id_, number].put(each) for number, each in enumerate(self._filters.cells())]
        return [SegmentCell(each) for each in (*puts, _FIRST_TERMS[id_].put(self._firsts))]


def decode_block(block: bytes) -> dict[str, msgspec.Raw]:
    """Return the terms of a block. Their document lists stay encoded until `decode_numbers` is called."""
    terms: dict[str, msgspec.Raw] = unpack(block, dict[str, msgspec.Raw])
    return terms


def decode_numbers(value: bytes | msgspec.Raw) -> Iterator[int]:
    return accumulate(_decode_differences(value))


def decode_terms(blocks: Iterable[bytes], terms: TermRange) -> Iterator[tuple[str, Iterator[int]]]:
    """Yield each search term in a range with the sorted numbers of the documents that contain it.

    `blocks` is the result of `read_terms`.
    """
    return ((term, decode_numbers(value)) for term, value in encoded_terms(blocks, terms))


def encoded_terms(blocks: Iterable[bytes], terms: TermRange) -> Iterator[tuple[str, msgspec.Raw]]:
    """Like `decode_terms`, but leave the document numbers encoded, for `decode_numbers`."""
    prefix = terms.prefix.encode(errors="ignore")
    for data in map(zstandard.ZstdDecompressor().decompress, blocks):
        # Most segments lack a rare word, and decoding a block takes many times as long as this.
        if prefix not in data:
            continue
        block = msgspec.msgpack.decode(data, type=dict[str, msgspec.Raw])
        ordered = list(block)
        for term in ordered[bisect_left(ordered, terms.start) : bisect_left(ordered, terms.stop)]:
            yield term, block[term]


def merge_terms(
    segment_id: str,
    terms: TermRange,
    blocks: Sequence[list[bytes]],
    new_numbers: Sequence[Sequence[int]],
    block_bytes: int,
) -> list[SegmentCell]:
    """Merge the posting lists of several index segments for a term range, and return the encoded cells.

    `new_numbers` has the new number of each document of each segment, or -1 if the document is left out.
    """
    merged: Postings = defaultdict(bytearray)
    for each, renumbered in zip(blocks, new_numbers, strict=True):
        renumber = lru_cache(_REMEMBERED_LISTS)(partial(_renumber, renumbered))
        for term, value in encoded_terms(each, terms):
            if kept := renumber(bytes(value)):
                merged[term] += kept
    return encode_terms(segment_id, merged, block_bytes)


def _renumber(new_numbers: Sequence[int], value: bytes) -> bytes:
    kept = [new for number in decode_numbers(value) if (new := new_numbers[number]) >= 0]
    return array("I", kept).tobytes()


def _has_any(words: bytes, texts: Iterable[str]) -> bool:
    return any(map(unpack(words, bytes).__contains__, map(str.encode, texts)))


class SegmentReader:
    """Reads the segments of one index. A deleted segment has no terms, and reading its documents fails."""

    def __init__(self, row: Row, environment: Environment) -> None:
        self._environment = environment
        self._row = row

    async def documents(
        self, segment: Segment, numbers: Iterable[int]
    ) -> AsyncIterator[tuple[int, Document]]:
        """Yield ascending numbers with their documents. Raises Conflict if the segment is deleted.

        Each read is for more documents than the one before, because most callers stop early.
        """
        remaining, count = iter(numbers), 1
        cells: dict[int, bytes] = {}
        start = -1
        encoded: list[msgspec.Raw] = []
        while part := [*islice(remaining, count)]:
            count = min(4 * count, _CELLS_PER_READ)
            if starts := sorted({each - each % DOCUMENTS_PER_CELL for each in part} - {start}):
                cells = await self._document_cells(segment, starts)
            for number in part:
                if number - number % DOCUMENTS_PER_CELL != start:
                    start = number - number % DOCUMENTS_PER_CELL
                    encoded = unpack(cells[start], list[msgspec.Raw])
                yield number, _decode_document(encoded[number - start])

    async def all_documents(self, segment: Segment) -> list[Document]:
        """Return all documents of a segment. Raises Conflict if the segment is deleted."""
        documents: list[Document] = []
        for starts in chunks(range(0, segment.documents, DOCUMENTS_PER_CELL), _CELLS_PER_READ):
            cells = await self._document_cells(segment, starts)
            async for cell in paced(self._environment, cells.values()):
                documents += unpack(cell, list[Document])
        return documents

    async def ids(self, segment: Segment, groups: Sequence[Sequence[int]]) -> list[list[str]]:
        """Translate lists of ascending document numbers in a segment to lists of document ids.

        Raises Conflict if the segment is deleted.
        """

        def in_cell(start: int, numbers: Sequence[int]) -> Sequence[int]:
            stop = start + DOCUMENTS_PER_CELL
            return numbers[bisect_left(numbers, start) : bisect_left(numbers, stop)]

        found: list[list[str]] = [[] for _ in groups]
        starts = range(0, segment.documents, DOCUMENTS_PER_CELL)
        needed = (start for start in starts if any(in_cell(start, each) for each in groups))
        pace = Pace(self._environment)
        for part in chunks(needed, _CELLS_PER_READ):
            for start, cell in (await self._document_cells(segment, part)).items():
                encoded = unpack(cell, list[msgspec.Raw])
                for ids, numbers in zip(found, groups, strict=True):
                    ids += [
                        _decode_document(encoded[x - start])[1] for x in in_cell(start, numbers)
                    ]
                    await pace.step()
        return found

    async def _document_cells(self, segment: Segment, starts: Sequence[int]) -> dict[int, bytes]:
        found = await self._row.get_many([_DOCUMENTS[segment.id, each] for each in starts])
        cells = {start: cell for start, cell in zip(starts, found, strict=True) if cell}
        if len(cells) < len(starts):
            raise Conflict(0, None)
        return cells

    async def read_terms(self, segment: Segment, terms: TermRange) -> list[bytes]:
        """Return the blocks that contain the terms of a range. Most words take one read."""
        return [each.value for each in await self._covering(_TERMS.under(segment.id), terms)]

    async def read_blocks(self, segment: Segment, firsts: Sequence[str]) -> dict[str, bytes]:
        """Return blocks by their first terms, with one read. Raises Conflict if the segment is deleted."""
        found = await self._row.get_many([_TERMS[segment.id, each] for each in firsts])
        blocks = {first: block for first, block in zip(firsts, found, strict=True) if block}
        if len(blocks) < len(firsts):
            raise Conflict(0, None)
        return blocks

    async def read_with_words(
        self, segment: Segment, words: Mapping[TermRange, Collection[str]]
    ) -> list[Block]:
        """Read the index blocks that may match a substring search, given the substrings per term range."""
        ranges = await gather(self._covering(_WORDS.under(segment.id), each) for each in words)
        pace, found = Pace(self._environment), {}
        for records, searched in zip(ranges, words.values(), strict=True):
            for record in records:
                if _has_any(record.value, searched):
                    found[record.key] = record.value
                await pace.step()
        return await self._with_terms(segment, found)

    async def read_containing(
        self, segment: Segment, words: Mapping[TermRange, Collection[str]]
    ) -> list[Block]:
        """Return the blocks whose words may contain the given substrings.

        This is `read_with_words` for long ranges: Bloom filters rule out blocks before they are read.
        """
        if segment.documents < _MIN_FILTERED_DOCUMENTS:
            return await self.read_with_words(segment, words)
        texts = set[str]().union(*words.values())
        columns = {x: _GRAMS[segment.id, x] for text in texts for x in grams.cells_for(text)}
        loaded = await self._row.load([_FIRST_TERMS[segment.id], *columns.values()])
        firsts = loaded[_FIRST_TERMS[segment.id]].value
        if firsts is None:
            return await self.read_with_words(segment, words)
        pace = Pace(self._environment)
        cells = {number: loaded[column].value_or(b"") for number, column in columns.items()}
        candidates: dict[str, list[str]] = defaultdict(list)
        for terms, searched in words.items():
            for text in searched:
                blocks = grams.blocks_with(text, cells)
                for number in blocks_of(firsts, terms):
                    if blocks >> number & 1:
                        candidates[firsts[number]].append(text)
                await pace.step()
        found = {}
        for part in chunks(candidates, _CELLS_PER_READ):
            values = await self._row.get_many([_WORDS[segment.id, first] for first in part])
            for first, value in zip(part, values, strict=True):
                if value and _has_any(value, candidates[first]):
                    found[first] = value
                await pace.step()
        return await self._with_terms(segment, found)

    async def _with_terms(self, segment: Segment, words: Mapping[str, bytes]) -> list[Block]:
        terms = await self._row.get_many([_TERMS[segment.id, first] for first in words])
        return [Block(one, two) for one, two in zip(words.values(), terms, strict=True) if two]

    async def _covering(
        self, blocks: Columns[str, bytes], terms: TermRange
    ) -> list[Record[str, bytes]]:
        """Read the index blocks that may contain terms of a range. Each is keyed by its first term."""
        last = await self._row.page(blocks.before(terms.stop), 1, reverse=True)
        if not last or last[0].key <= terms.start:
            return [*last]
        first = await self._row.page(blocks.through(terms.start), 1, reverse=True)
        between = self._row.scan(blocks.after(terms.start).before(last[0].key))
        return [*first, *[each async for each in between], *last]

    async def read_ranges(
        self, segment: Segment, ranges: Collection[TermRange]
    ) -> dict[TermRange, list[bytes]]:
        """Read the index blocks for several term ranges concurrently, and return them by range."""
        blocks = await gather(self.read_terms(segment, each) for each in ranges)
        return dict(zip(ranges, blocks, strict=True))

    async def next_block(self, segment: Segment, start: str, count: int) -> str | None:
        """Return the first term of the block that is `count` blocks after `start`, or None at the end."""
        page = await self._row.page(_TERMS.under(segment.id).after(start), count, max_value=1)
        return page[-1].key if page.more else None


class SegmentWriter:
    """Writes segments in as few mutations as possible, and publishes them with the last one."""

    def __init__(self, row: Row) -> None:
        self._row = row
        self._held: list[SegmentCell] = []
        self._conditions: list[SubOperation] = []

    async def add(self, cells: Iterable[SegmentCell]) -> None:
        """Queue cells for writing. A segment's document cells must come before its other cells."""
        for cell in cells:
            size = sum(len(each.operation.value) for each in (*self._held, cell))
            if len(self._held) == _CELLS_PER_WRITE or size > _BYTES_PER_WRITE:
                await self._write_held()
            self._held.append(cell)

    async def publish(self, *operations: SubOperation) -> None:
        """Write the remaining cells together with `operations`. Raises Conflict."""
        if self._held and len(self._conditions) + len(self._held) + len(operations) > MAX_MUTATIONS:
            await self._write_held()
        held = (each.operation for each in self._held)
        await self._row.mutate([*self._conditions, *held, *operations])

    async def _write_held(self) -> None:
        version = (await self._row.mutate([each.operation for each in self._held])).version
        # Detects that the cleanup has deleted an unfinished segment, beginning with this cell.
        self._conditions += [
            _DOCUMENTS[each.begins, 0].if_version(version) for each in self._held if each.begins
        ]
        self._held = []
