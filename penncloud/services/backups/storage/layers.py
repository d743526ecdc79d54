"""The cells of a tablet in a backup, as layers of changes that backups share.

A layer is a file that is never changed. Its first frame is a `_Header`, which names the layer below. The
other frames have the cells that differ from the layers below, and marks for the deleted ones. A backup names
the top layer of each tablet. Both parts of a split tablet continue on its layers, each with its own rows.

The cells are sorted by the store's keys, and the last frames have an index of the others. So merging needs
little memory, and finding a cell reads about one frame. The index is the value of deletion marks without
a row.

A new layer also takes the place of the upper ones if they have become many, and of all if most of their
content is outdated. So reading stays cheap, and space is freed when the old backups are removed.

A frame consists of the length and the CRC-32C of its payload (4 bytes each, big-endian) and the payload,
which is zstd-compressed msgpack.
"""

from __future__ import annotations

import heapq
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from operator import attrgetter, itemgetter
from typing import Any, Final, TypeAlias
from zlib import crc32

import google_crc32c
import msgspec
import zstandard
from attrs import evolve, frozen

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_work import chunks
from penncloud.services.backups.storage.files import BackupDamaged, Files, NewFile, read_part
from penncloud.store.lsm.cleared import Cleared
from penncloud.store.lsm.keys import ABOVE_ALL, hash_key, pack
from penncloud.store.lsm.merging import merged_runs
from penncloud.store.server.backup_messages import DELETED, SnapshotCell

_MAX_FRAME_BYTES: Final = 64 * 1024 * 1024
_FRAME_HEADER_BYTES: Final = 8


# Limits for the layers of a tablet. In the first, all layers of one backup count as one.
MAX_LAYERS: Final = 32
_MAX_PIECES: Final = 256
# Outdated bytes in the layers of a tablet, relative to the current ones. A split makes half of them outdated.
MAX_OUTDATED: Final = 2
# A frame ends at this `size_of` its cells. Larger ones compress better, but make lookups slower.
_FRAME_BYTES: Final = 64 * 1024
_CELL_BYTES: Final = 16
_INDEXED_PER_FRAME: Final = 1000
_CACHE_BYTES: Final = 48 * 1024 * 1024

CellName: TypeAlias = tuple[bytes, bytes]


def encode_frame(content: object) -> bytes:
    payload = zstandard.compress(msgspec.msgpack.encode(content), level=3)
    return len(payload).to_bytes(4, "big") + checksum(payload) + payload


def read_frames[T](
    files: Files, name: str, kind: type[T], *, skip: int = 0, offset: int = 0
) -> Iterator[T]:
    """Yield the contents of the frames from `offset` on, without the first `skip`. Raises BackupDamaged."""
    decoder = msgspec.msgpack.Decoder(kind)
    try:
        while header := read_part(files, name, offset, _FRAME_HEADER_BYTES):
            size = int.from_bytes(header[:4], "big")
            offset += _FRAME_HEADER_BYTES
            payload = read_part(files, name, offset, size) if size <= _MAX_FRAME_BYTES else b""
            offset += size
            if len(header) < _FRAME_HEADER_BYTES or len(payload) != size:
                raise BackupDamaged.of(files, name, "incomplete frame")
            if checksum(payload) != header[4:]:
                raise BackupDamaged.of(files, name, tr("wrong checksum"))
            if skip:
                skip -= 1
            else:
                yield decoder.decode(zstandard.decompress(payload, _MAX_FRAME_BYTES))
    except (zstandard.ZstdError, msgspec.MsgspecError) as error:
        raise BackupDamaged.of(files, name, str(error)) from error


def checksum(data: bytes) -> bytes:
    crc: int = google_crc32c.value(data)
    return crc.to_bytes(4, "big")


class PackedValue(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """Location of a value: the name of the pack and the offset of the checksum."""

    pack: str
    offset: int
    compressed_size: int = 0  # 0 if it is not compressed


class SavedCell(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """A database cell in a backup, with its value either inline (`value`) or in a pack file (`packed`).

    `value_hash` is the SHA-256 of a packed value.
    """

    row: bytes
    col: bytes
    version: int
    size: int
    value: bytes = b""
    packed: PackedValue | None = None
    value_hash: bytes = b""


# Cells with their keys, in order.
Run: TypeAlias = list[tuple[bytes, SavedCell]]


class IndexPlace(msgspec.Struct, frozen=True):
    """The location and size of the index within an incremental backup file (layer).

    `frames` is the number of frames that the index lists, and `cell_bytes` the `size_of` their cells.
    """

    offset: int
    frames: int
    cell_bytes: int


class Frame(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """The index entry for one block of cells in a backup file: its last key and its offset.

    `newest` is the greatest version in the block, and `tags` has the `_tag` of each key.
    """

    last_key: bytes
    offset: int
    newest: int
    tags: bytes

    def may_have(self, key: bytes) -> bool:
        return _tag(key) in self.tags


class _Header(msgspec.Struct, frozen=True):
    """The header of an incremental backup file: the file that it builds on, and its row hash range.

    `below` is "" for the lowest layer. The range is that of the tablet for which the layer was written.
    """

    below: str
    lo: int
    hi: int
    below_index: IndexPlace | None = None


NO_INDEX: Final = IndexPlace(0, 0, 0)


@frozen
class Layer:
    name: str
    lo: int
    hi: int
    index: IndexPlace


_key: Final = itemgetter(0)
_last_key: Final = attrgetter("last_key")


def layer_path(name: str) -> str:
    return f"layers/{name}.cells"


def find_layers(files: Files, top: str, index: IndexPlace | None = None) -> Iterator[Layer]:
    """Yield a chain of incremental backup files (layers), from the newest, `top`, to the oldest.

    Nothing is yielded if `top` is "". Raises BackupDamaged.
    """
    seen = set()
    while top:
        header = next(read_frames(files, layer_path(top), _Header), None)
        if header is None or top in seen:
            raise BackupDamaged.of(files, layer_path(top), "not a valid layer")
        yield Layer(top, header.lo, header.hi, index or NO_INDEX)
        seen.add(top)
        top, index = header.below, header.below_index


def keys_of(cells: Iterable[SavedCell | SnapshotCell]) -> list[bytes]:
    keys, row, prefix = [], None, b""
    for cell in cells:
        if cell.row != row:
            row, prefix = cell.row, pack(cell.row, b"")
        keys.append(prefix + cell.col)
    return keys


def _key_of(cell: SavedCell) -> bytes:
    return pack(cell.row, cell.col)


def size_of(cell: SavedCell) -> int:
    """Return the approximate size of a cell in a layer, before compression."""
    return _CELL_BYTES + len(cell.row) + len(cell.col) + len(cell.value or cell.value_hash)


def _tag(key: bytes) -> bytes:
    """Return a 2-byte hash of a key, with which the index rules out frames that lack the key.

    Most changed cells are new, so most lookups need not read a frame.
    """
    return (crc32(key) & 0xFFFF).to_bytes(2, "big")


class LayerReader:
    """Reads and caches the indexes and cell blocks of incremental backup files (layers).

    The methods raise BackupDamaged.
    """

    def __init__(self, files: Files) -> None:
        self._files = files
        self._cache: Cache[tuple[str, int], Any] = Cache("backup_layers", _CACHE_BYTES, budget=None)

    def index(self, layer: Layer) -> list[Frame]:
        place, path = layer.index, layer_path(layer.name)
        frames: list[Frame] | None = self._cache.get((path, place.offset))
        if frames is None:
            frames = []
            try:
                for part in read_frames(self._files, path, list[SavedCell], offset=place.offset):
                    for mark in part:
                        frames += msgspec.msgpack.decode(mark.value, type=list[Frame])
            except msgspec.MsgspecError as error:
                raise BackupDamaged.of(self._files, path, str(error)) from error
            if len(frames) != place.frames:
                raise BackupDamaged.of(self._files, path, "incomplete index")
            size = sum(200 + len(each.last_key) + len(each.tags) for each in frames)
            # An index that did not fit would be read again for each cell.
            self._cache.put((path, place.offset), frames, size_bytes=min(size, _CACHE_BYTES // 4))
        return frames

    def cells(self, layer: Layer, frame: Frame) -> list[SavedCell]:
        path = layer_path(layer.name)
        for cells in read_frames(self._files, path, list[SavedCell], offset=frame.offset):
            return cells
        raise BackupDamaged.of(self._files, path, "incomplete frame")

    def find(self, layer: Layer, key: bytes, tag: bytes) -> SavedCell | None:
        """Return the cell or the deletion mark that one layer has for a key."""
        frames = self.index(layer)
        number = bisect_left(frames, key, key=_last_key)
        if number == len(frames) or tag not in frames[number].tags:
            return None
        place = layer.name, frames[number].offset
        cells: list[SavedCell] | None = self._cache.get(place)
        if cells is None:
            cells = self.cells(layer, frames[number])
            self._cache.put(place, cells, size_bytes=_FRAME_BYTES + 200 * len(cells))
        cell = cells[bisect_left(cells, key, key=_key_of)]
        return cell if pack(cell.row, cell.col) == key else None


@frozen
class Stack:
    """Reads one tablet's cells in a backup, by overlaying its incremental files (layers), newest first.

    It is limited to rows with lo <= hash < hi. Methods raise BackupDamaged.
    """

    reader: LayerReader
    layers: Sequence[Layer]
    lo: int
    hi: int

    def get(self, key: bytes) -> SavedCell | None:
        """Return the newest saved cell for a key, or None if it is missing or deleted.

        The key must be in the range of this stack.
        """
        tag = _tag(key)
        for layer in self.layers:
            if (cell := self.reader.find(layer, key, tag)) is not None:
                return None if cell.size == DELETED else cell
        return None

    def runs(self, floor: int = -1) -> Iterator[Run]:
        """Yield the saved cells with versions above `floor` in sorted batches, omitting tombstones."""
        for run in self.runs_with_marks(floor):
            yield [item for item in run if item[1].size != DELETED]

    def runs_with_marks(self, floor: int = -1) -> Iterator[Run]:
        return merged_runs([self._runs(layer, self.frames(layer), floor) for layer in self.layers])

    def runs_within(self, ranges: Sequence[Cleared]) -> Iterator[Run]:
        """Yield, in batches, the saved cells and tombstones whose keys lie in the given sorted ranges."""
        return merged_runs([self._runs_within(layer, ranges) for layer in self.layers])

    def _runs_within(self, layer: Layer, ranges: Sequence[Cleared]) -> Iterator[Run]:
        frames, (first, last) = self.frames(layer), self._bounds(layer)
        read: Frame | None = None
        cells: list[SavedCell] = []
        for each in ranges:
            bounds = max(each.low, first), min(each.end, last)
            start, stop = (bisect_left(frames, key, key=_last_key) for key in bounds)
            for frame in frames[start : stop + 1] if bounds[0] < bounds[1] else ():
                if frame is not read:
                    read, cells = frame, self.reader.cells(layer, frame)
                low, high = (bisect_left(cells, key, key=_key_of) for key in bounds)
                if found := cells[low:high]:
                    yield list(zip(keys_of(found), found, strict=True))

    def newest(self, count: int, at_most: int) -> dict[bytes, SavedCell]:
        """Return a sample of the newest cells whose versions are at most `at_most`."""
        frames = ((layer, frame) for layer in self.layers for frame in self.frames(layer))
        found: Run = []
        for layer, frame in heapq.nsmallest(count, frames, lambda x: abs(x[1].newest - at_most)):
            for run in self._runs(layer, [frame], -1):
                found += [x for x in run if x[1].version <= at_most and x[1].size != DELETED]
        newest = heapq.nlargest(count, found, key=lambda item: item[1].version)
        return {key: cell for key, cell in newest if self.get(key) == cell}

    def frames(self, layer: Layer) -> list[Frame]:
        """Return the index entries of those blocks of a backup file that may hold this stack's rows."""
        frames, (low, high) = self.reader.index(layer), self._bounds(layer)
        start = bisect_left(frames, low, key=_last_key)
        return frames[start : bisect_left(frames, high, key=_last_key) + 1]

    def _runs(self, layer: Layer, frames: Iterable[Frame], floor: int) -> Iterator[Run]:
        low, high = self._bounds(layer)
        for frame in frames:
            if frame.newest <= floor:
                continue
            cells = [cell for cell in self.reader.cells(layer, frame) if cell.version > floor]
            keys = keys_of(cells)
            part = slice(bisect_left(keys, low), bisect_left(keys, high))
            if run := list(zip(keys[part], cells[part], strict=True)):
                yield run

    def _bounds(self, layer: Layer) -> tuple[bytes, bytes]:
        if (layer.lo, layer.hi) == (self.lo, self.hi):
            return b"", ABOVE_ALL
        return hash_key(self.lo), hash_key(self.hi)


class Cursor:
    """Consumes a sorted stream of cells in batches, each up to a given key."""

    def __init__(self, runs: Iterator[Run]) -> None:
        self._runs = filter(None, runs)
        self._run: Run = []

    def up_to(self, last: bytes) -> Iterator[Run]:
        """Consume the cells with keys up to and including `last`, and yield them in non-empty batches."""
        while run := self._run or next(self._runs, []):
            end = bisect_right(run, last, key=_key)
            self._run = run[end:]
            if not end:
                return
            yield run[:end]


def _count_replaced(layers: Sequence[Layer], current_bytes: int) -> int:
    """Return how many of the newest incremental backup files to compact into the one being written."""
    sizes = [layer.index.cell_bytes for layer in layers]
    if sum(sizes) - current_bytes > MAX_OUTDATED * current_bytes:
        return len(layers)
    # The layers between the checkpoints of one backup count as one, or it would send them all again.
    groups = [list(group) for _, group in groupby(layers, lambda x: x.name.partition(".")[0])]
    if len(layers) >= _MAX_PIECES:
        groups = [[layer] for layer in layers]
    if len(groups) < MAX_LAYERS:
        return 0
    sizes = [sum(layer.index.cell_bytes for layer in group) for group in groups]
    # A layer is only written again if those above it have reached its size together.
    count = 2
    while count < len(groups) and sizes[count] <= sum(sizes[:count]):
        count += 1
    return sum(map(len, groups[:count]))


class LayerWriter:
    """Writes one incremental backup file (layer): a tablet's changes since the backup `previous`.

    All methods block, and raise the errors of `Files`, and BackupDamaged.

    `name` names the layer. `current_bytes` is the `size_of` the tablet's cells.
    """

    def __init__(self, files: Files, name: str, previous: Stack, current_bytes: int) -> None:
        count = _count_replaced(previous.layers, current_bytes)
        self.written_bytes = 0
        self._files = files
        self._name = name
        self._kept = evolve(previous, layers=previous.layers[count:])
        self._replaced = Cursor(evolve(previous, layers=previous.layers[:count]).runs_with_marks())
        self._frame: Run = []
        self._frame_bytes = self._cell_bytes = 0
        self._index: list[Frame] = []
        self._file: NewFile | None = None

    def add(self, changes: Run) -> None:
        """Add cells and deletion marks, whose keys must be greater than all keys added before."""
        for run in self._replaced.up_to(changes[-1][0]) if changes else ():
            end = bisect_right(changes, run[-1][0], key=_key)
            self._append(sorted(dict(run + changes[:end]).items()))
            changes = changes[end:]
        self._append(changes)

    def finish(self) -> Stack:
        """Complete the layer and return the tablet's layers. Without changes, no layer is added."""
        for run in self._replaced.up_to(ABOVE_ALL):
            self._append(run)
        self._write_frame()
        if self._file is None:
            return self._kept
        index, self._index = self._index, []
        place = IndexPlace(self.written_bytes, len(index), self._cell_bytes)
        for frames in chunks(index, _INDEXED_PER_FRAME):
            self._write([SavedCell(b"", b"", 0, DELETED, msgspec.msgpack.encode(frames))])
        self._file.commit()
        top = Layer(self._name, self._kept.lo, self._kept.hi, place)
        return evolve(self._kept, layers=[top, *self._kept.layers])

    def delete(self) -> None:
        """Abort the layer and delete its file."""
        if self._file is not None:
            self._file.abort()
            self._files.delete(layer_path(self._name))

    def _append(self, run: Run) -> None:
        for item in run:
            key, cell = item
            if cell.size == DELETED and self._kept.get(key) is None:
                continue
            self._frame.append(item)
            self._frame_bytes += size_of(cell)
            if self._frame_bytes >= _FRAME_BYTES:
                self._write_frame()

    def _write_frame(self) -> None:
        if not self._frame:
            return
        if self._file is None:
            self._file = self._files.create(layer_path(self._name))
            lo, hi, below = self._kept.lo, self._kept.hi, self._kept.layers
            self._write(
                _Header(below[0].name, lo, hi, below[0].index) if below else _Header("", lo, hi)
            )
        keys, cells = zip(*self._frame, strict=True)
        newest = max(map(attrgetter("version"), cells))
        self._index.append(Frame(keys[-1], self.written_bytes, newest, b"".join(map(_tag, keys))))
        self._write(cells)
        self._cell_bytes += self._frame_bytes
        self._frame, self._frame_bytes = [], 0

    def _write(self, content: object) -> None:
        assert self._file is not None
        data = encode_frame(content)
        self._file.write(data)
        self.written_bytes += len(data)
