"""The cells of a tablet in a backup, as layers of changes that backups share.

A layer is a file that is never changed. Its first frame is a `_Header`, which names the layer below. The
other frames have the cells that differ from the layers below, and marks for the deleted ones. A backup names
the top layer of each tablet. Both parts of a split tablet continue on its layers, each with its own rows.

A new layer also takes the place of the upper ones if they have become many, and of all if most of their
content is outdated. So reading stays cheap, and space is freed when the old backups are removed.

A frame consists of the length and the CRC-32C of its payload (4 bytes each, big-endian) and the payload,
which is zstd-compressed msgpack.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, TypeAlias, TypeVar

import google_crc32c
import msgspec
import zstandard
from attrs import frozen

from penncloud.services.backups.storage.files import BackupDamaged, Files, NewFile, read_part
from penncloud.store.placement.tablets import row_hash

_MAX_FRAME_BYTES: Final = 64 * 1024 * 1024
_FRAME_HEADER_BYTES: Final = 8

_T = TypeVar("_T")

# Layers of a tablet.
MAX_LAYERS: Final = 32
# Outdated bytes in the layers of a tablet, relative to the current ones. A split makes half of them outdated.
MAX_OUTDATED: Final = 2
_FRAME_CELLS: Final = 1000
# The size of a `SavedCell` that marks a deletion.
_DELETED: Final = -1

CellName: TypeAlias = tuple[bytes, bytes]


def encode_frame(content: object) -> bytes:
    payload = zstandard.compress(msgspec.msgpack.encode(content), level=3)
    return len(payload).to_bytes(4, "big") + checksum(payload) + payload


def read_frames(files: Files, name: str, kind: type[_T], *, skip: int = 0) -> Iterator[_T]:
    """Yield the contents of the frames of a file, except for the first `skip`. Raises BackupDamaged."""
    decoder, offset = msgspec.msgpack.Decoder(kind), 0
    try:
        while header := read_part(files, name, offset, _FRAME_HEADER_BYTES):
            size = int.from_bytes(header[:4], "big")
            offset += _FRAME_HEADER_BYTES
            payload = read_part(files, name, offset, size) if size <= _MAX_FRAME_BYTES else b""
            offset += size
            if len(header) < _FRAME_HEADER_BYTES or len(payload) != size:
                raise BackupDamaged.of(files, name, "incomplete frame")
            if checksum(payload) != header[4:]:
                raise BackupDamaged.of(files, name, "wrong checksum")
            if skip:
                skip -= 1
            else:
                yield decoder.decode(zstandard.decompress(payload, _MAX_FRAME_BYTES))
    except (zstandard.ZstdError, msgspec.MsgspecError) as error:
        raise BackupDamaged.of(files, name, str(error)) from error


def checksum(data: bytes) -> bytes:
    crc: int = google_crc32c.value(data)
    return crc.to_bytes(4, "big")


class PackedValue(msgspec.Struct, array_like=True, frozen=True):
    """Location of a value: the name of the pack and the offset of the checksum."""

    pack: str
    offset: int


class SavedCell(msgspec.Struct, array_like=True, frozen=True):
    """A cell with either `value` or `packed`. `value_hash` is the SHA-256 of a packed value."""

    row: bytes
    col: bytes
    version: int
    size: int
    value: bytes = b""
    packed: PackedValue | None = None
    value_hash: bytes = b""


class _Header(msgspec.Struct, frozen=True):
    """The name of the layer below or "", and the range of the tablet for which the layer was written."""

    below: str
    lo: int
    hi: int


@frozen
class Layer:
    files: Files
    name: str
    lo: int
    hi: int


def layer_path(name: str) -> str:
    return f"layers/{name}.cells"


def find_layers(files: Files, top: str) -> Iterator[Layer]:
    """Yield a layer and those below it; none for "". Raises BackupDamaged."""
    seen = set()
    while top:
        header = next(read_frames(files, layer_path(top), _Header), None)
        if header is None or top in seen:
            raise BackupDamaged.of(files, layer_path(top), "not a valid layer")
        yield Layer(files, top, header.lo, header.hi)
        seen.add(top)
        top = header.below


def current_cells(layers: Sequence[Layer], lo: int, hi: int) -> Iterator[SavedCell]:
    """Yield the cells of the rows with lo <= hash < hi. The top layer is the first. Raises BackupDamaged."""
    covered: set[CellName] = set()
    for layer in layers:
        is_wider, is_lowest = (layer.lo, layer.hi) != (lo, hi), layer is layers[-1]
        for cell in _stored_cells(layer):
            name = cell.row, cell.col
            if name in covered or (is_wider and not lo <= row_hash(cell.row) < hi):
                continue
            if not is_lowest:
                covered.add(name)
            if cell.size != _DELETED:
                yield cell


def _stored_cells(layer: Layer) -> Iterator[SavedCell]:
    for frame in read_frames(layer.files, layer_path(layer.name), list[SavedCell], skip=1):
        yield from frame


def _layers_to_keep(
    layers: Sequence[Layer], lo: int, hi: int, file_sizes: Mapping[str, int]
) -> Sequence[Layer]:
    """Return the layers on which the next one is written."""
    stored_bytes = sum(_size(cell) for layer in layers for cell in _stored_cells(layer))
    current_bytes = sum(map(_size, current_cells(layers, lo, hi)))
    if stored_bytes - current_bytes > MAX_OUTDATED * current_bytes:
        return ()
    if len(layers) < MAX_LAYERS:
        return layers
    # A layer is only written again if those above it have reached its size together.
    sizes = [file_sizes.get(layer_path(layer.name), 0) for layer in layers]
    count = 2
    while count < len(layers) and sizes[count] <= sum(sizes[:count]):
        count += 1
    return layers[count:]


def _size(cell: SavedCell) -> int:
    return len(cell.row) + len(cell.col) + len(cell.value) + len(cell.value_hash)


def _fingerprint(cell: SavedCell) -> bytes:
    return hashlib.sha256(msgspec.msgpack.encode(cell)).digest()


class LayerWriter:
    """Receives all cells of a tablet, and writes those that differ from `previous` as the layer `name`.

    `file_sizes` has the sizes of the layers' files. All methods raise the errors of `Files`, and the
    constructor also BackupDamaged.
    """

    def __init__(
        self,
        files: Files,
        name: str,
        lo: int,
        hi: int,
        *,
        previous: Sequence[Layer],
        file_sizes: Mapping[str, int],
    ) -> None:
        kept = _layers_to_keep(previous, lo, hi, file_sizes)
        self.written_bytes = 0
        self._files = files
        self._name = name
        self._header = _Header(kept[0].name if kept else "", lo, hi)
        # The cells of the layers below that have not been added yet. Contents are compared, because a
        # restored database can have a version again with another value.
        self._remaining = {(c.row, c.col): _fingerprint(c) for c in current_cells(kept, lo, hi)}
        self._frame: list[SavedCell] = []
        self._file: NewFile | None = None

    def add(self, cell: SavedCell) -> None:
        before = self._remaining.pop((cell.row, cell.col), None)
        if before is None or before != _fingerprint(cell):
            self._append(cell)

    def finish(self) -> str:
        """Return the name of the top layer. If nothing has changed, there is no new file."""
        for row, col in self._remaining:
            self._append(SavedCell(row, col, 0, _DELETED))
        self._remaining = {}
        self._write_frame()
        if self._file is None:
            return self._header.below
        self._file.commit()
        return self._name

    def delete(self) -> None:
        """Delete what has been written."""
        if self._file is not None:
            self._file.abort()
            self._files.delete(layer_path(self._name))

    def _append(self, cell: SavedCell) -> None:
        self._frame.append(cell)
        if len(self._frame) >= _FRAME_CELLS:
            self._write_frame()

    def _write_frame(self) -> None:
        frame, self._frame = self._frame, []
        if not frame:
            return
        data = encode_frame(frame)
        if self._file is None:
            self._file = self._files.create(layer_path(self._name))
            data = encode_frame(self._header) + data
        self._file.write(data)
        self.written_bytes += len(data)
