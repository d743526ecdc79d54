"""Format of a directory with backups.

    FORMAT                     "penncloud backup 1"
    LOCK                       held while the directory is written to
    backups/NAME/ID.cells      the cells of one tablet, in frames
    backups/NAME/manifest.json written last; a backup without it is incomplete
    packs/NAME.pack            values of at least `MIN_PACKED_BYTES` that backup NAME has added

A frame consists of the length and the CRC-32C of its payload (4 bytes each, big-endian) and the payload, a
zstd-compressed msgpack list of up to `_FRAME_CELLS` `SavedCell`. A value in a pack is preceded by its CRC-32C
(4 bytes).

Backups share data: a cell that has not changed refers to the value in an older pack, and the cells of a
tablet that has not changed are a hard link to the file of the previous backup. Nevertheless each backup can
be restored, verified and removed without the others. A pack is deleted when no backup refers to it.

All other files are synced before the manifest is written.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import shutil
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import BinaryIO, Final

import google_crc32c
import msgspec
import zstandard

from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.lockfile import DirectoryLock

# Smaller values are stored with their cells.
MIN_PACKED_BYTES: Final = 4096
_FORMAT: Final = "penncloud backup 1\n"
_FRAME_CELLS: Final = 1000
_MAX_FRAME_BYTES: Final = 64 * 1024 * 1024
_FRAME_HEADER_BYTES: Final = 8
_CHECKSUM_BYTES: Final = 4


class BackupDamaged(PennCloudError):
    """A file of the backup is missing or damaged. The message names it."""


class NoSuchBackup(PennCloudError):
    """The directory does not contain this backup, or no backup at all."""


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


class SavedTablet(msgspec.Struct, frozen=True):
    """A tablet at the time of the backup. `version` is the version of its latest mutation."""

    id: int
    lo: int
    hi: int
    epoch: int
    version: int


class Manifest(msgspec.Struct, frozen=True):
    """Description of a backup. `at` is the time in Unix seconds, `packs` are all packs that it uses.

    Cells with the same version have the same value only if `cluster` is the same, too.
    """

    name: str
    at: float
    cluster: str
    tablets: list[SavedTablet]
    cells: int
    bytes: int
    digest: str
    packs: list[str]
    new_bytes: int
    missing: int = 0  # files and messages whose contents are lost


class Digest:
    """Digest of a set of cells, independent of their order and versions.

    It is the sum of the SHA-256 of all cells, modulo 2**256. The hashed data of a cell are the row and the
    column, each preceded by its length, and the SHA-256 of the value.
    """

    def __init__(self) -> None:
        self.cells = 0
        self.bytes = 0
        self._sum = 0

    def add(self, row: bytes, col: bytes, size: int, value_hash: bytes) -> None:
        """Add a cell whose value has `size` bytes and the SHA-256 `value_hash`."""
        name = len(row).to_bytes(4, "big") + row + len(col).to_bytes(4, "big") + col
        cell_hash = hashlib.sha256(name + value_hash).digest()
        self._sum = (self._sum + int.from_bytes(cell_hash, "big")) % 2**256
        self.cells += 1
        self.bytes += size

    def add_saved(self, cell: SavedCell) -> None:
        """Add a cell without reading its packed value."""
        value_hash = cell.value_hash or hashlib.sha256(cell.value).digest()
        self.add(cell.row, cell.col, cell.size, value_hash)

    def hex(self) -> str:
        return f"{self._sum:064x}"


class Repository:
    """A directory with backups."""

    def __init__(self, directory: Path) -> None:
        self.root = directory
        self._lock: DirectoryLock | None = None

    def open_to_write(self) -> None:
        """Lock the directory, and create it if necessary.

        Raises ConfigurationError if it is not writable or contains other files, and DirectoryLocked.
        """
        # A new ext4 file system already has the directory lost+found.
        names = {path.name for path in self.root.glob("*")} - {"lost+found", "LOCK"}
        if "FORMAT" in names:
            self.check()
        elif names:
            raise ConfigurationError(
                f"{self.root} contains other files than PennCloud backups; choose an empty directory"
            )
        self._lock = DirectoryLock(str(self.root))
        try:
            (self.root / "backups").mkdir(mode=0o700, exist_ok=True)
            (self.root / "packs").mkdir(mode=0o700, exist_ok=True)
            if not (self.root / "FORMAT").exists():
                _write_atomically(self.root / "FORMAT", _FORMAT.encode())
        except OSError as error:
            raise ConfigurationError(f"{self.root}: not writable: {error.strerror}") from error
        self.remove_incomplete()

    def close(self) -> None:
        if self._lock is not None:
            self._lock.release()
            self._lock = None

    def check(self) -> None:
        """Raise ConfigurationError if this is not a directory with backups."""
        try:
            found = (self.root / "FORMAT").read_text("ascii", "replace")
        except OSError:
            found = ""
        if found != _FORMAT:
            raise ConfigurationError(f"{self.root} does not contain PennCloud backups")

    def remove_incomplete(self) -> None:
        """Delete incomplete backups, and packs that no backup uses."""
        used: set[str] = set()
        for path in (self.root / "backups").iterdir():
            if (path / "manifest.json").exists():
                used.update(self.manifest(path.name).packs)
            else:
                shutil.rmtree(path)
        for pack in (self.root / "packs").iterdir():
            if pack.stem not in used:
                pack.unlink()

    def remove(self, name: str) -> None:
        """Delete a backup. Call `open_to_write` before. Raises NoSuchBackup."""
        try:
            (self._path(name) / "manifest.json").unlink()
        except FileNotFoundError as error:
            raise NoSuchBackup(f"{self.root} contains no complete backup {name}") from error
        self.remove_incomplete()

    def names(self) -> list[str]:
        """Return the names of all complete backups, oldest first."""
        with contextlib.suppress(OSError):
            paths = (self.root / "backups").iterdir()
            return sorted(path.name for path in paths if (path / "manifest.json").exists())
        return []

    def latest(self) -> Manifest:
        """Return the manifest of the latest backup. Raises NoSuchBackup, BackupDamaged."""
        names = self.names()
        if not names:
            raise NoSuchBackup(f"{self.root} contains no complete backup")
        return self.manifest(names[-1])

    def manifest(self, name: str) -> Manifest:
        """Return the manifest of a backup. Raises NoSuchBackup, BackupDamaged."""
        path = self._path(name) / "manifest.json"
        try:
            return msgspec.json.decode(path.read_bytes(), type=Manifest)
        except FileNotFoundError as error:
            raise NoSuchBackup(f"{self.root} contains no complete backup {name}") from error
        except OSError as error:
            raise BackupDamaged(f"{path}: {error.strerror}") from error
        except msgspec.MsgspecError as error:
            raise BackupDamaged(f"{path}: {error}") from error

    def cells(self, name: str, tablet: int) -> Iterator[SavedCell]:
        """Yield the cells of a tablet. Raises BackupDamaged."""
        path = self._path(name) / f"{tablet}.cells"
        decoder = msgspec.msgpack.Decoder(list[SavedCell])
        decompressor = zstandard.ZstdDecompressor()
        try:
            with path.open("rb") as file:
                while header := file.read(_FRAME_HEADER_BYTES):
                    size = int.from_bytes(header[:4], "big")
                    payload = file.read(size) if size <= _MAX_FRAME_BYTES else b""
                    if len(header) < _FRAME_HEADER_BYTES or len(payload) != size:
                        raise BackupDamaged(f"{path}: incomplete frame")
                    if google_crc32c.value(payload) != int.from_bytes(header[4:], "big"):
                        raise BackupDamaged(f"{path}: wrong checksum")
                    yield from decoder.decode(
                        decompressor.decompress(payload, max_output_size=_MAX_FRAME_BYTES)
                    )
        except OSError as error:
            raise BackupDamaged(f"{path}: {error.strerror}") from error
        except (zstandard.ZstdError, msgspec.MsgspecError) as error:
            raise BackupDamaged(f"{path}: {error}") from error

    def all_cells(self, name: str, tablets: Iterable[SavedTablet]) -> Iterator[SavedCell]:
        """Yield the cells of several tablets. Raises BackupDamaged."""
        for tablet in tablets:
            yield from self.cells(name, tablet.id)

    def value(self, cell: SavedCell) -> bytes:
        """Return the value of a cell. Raises BackupDamaged."""
        if cell.packed is None:
            return cell.value
        path = self.root / "packs" / f"{cell.packed.pack}.pack"
        try:
            with path.open("rb") as file:
                file.seek(cell.packed.offset)
                checksum, value = file.read(_CHECKSUM_BYTES), file.read(cell.size)
        except OSError as error:
            raise BackupDamaged(f"{path}: {error.strerror}") from error
        if len(value) != cell.size or google_crc32c.value(value) != int.from_bytes(checksum, "big"):
            raise BackupDamaged(f"{path}: the value at offset {cell.packed.offset} is damaged")
        return value

    def verify(self, manifest: Manifest) -> Digest:
        """Read a backup completely and return its digest. Raises BackupDamaged."""
        digest = Digest()
        for cell in self.all_cells(manifest.name, manifest.tablets):
            digest.add(cell.row, cell.col, cell.size, hashlib.sha256(self.value(cell)).digest())
        self._check_digest(manifest, digest)
        return digest

    def verify_cells(self, manifest: Manifest) -> None:
        """Like `verify`, but check only that the packs are long enough, without reading them."""
        digest = Digest()
        ends: dict[str, int] = {}
        for cell in self.all_cells(manifest.name, manifest.tablets):
            digest.add_saved(cell)
            if cell.packed is not None:
                end = cell.packed.offset + _CHECKSUM_BYTES + cell.size
                ends[cell.packed.pack] = max(end, ends.get(cell.packed.pack, 0))
        self._check_digest(manifest, digest)
        for pack, end in ends.items():
            path = self.root / "packs" / f"{pack}.pack"
            if not path.is_file() or path.stat().st_size < end:
                raise BackupDamaged(f"{path}: missing or truncated")

    def _check_digest(self, manifest: Manifest, digest: Digest) -> None:
        if digest.hex() != manifest.digest:
            raise BackupDamaged(f"{self.root}: the contents of backup {manifest.name} have changed")

    def create(self, name: str) -> BackupWriter:
        """Return a writer for a new backup. Call `open_to_write` before."""
        path = self._path(name)
        path.mkdir()
        return BackupWriter(self.root, path)

    def _path(self, name: str) -> Path:
        if not name.isalnum():
            raise NoSuchBackup(f"{name!r} is not the name of a backup")
        return self.root / "backups" / name


class BackupWriter:
    """Writes one backup, tablet by tablet. Every method raises OSError if the disk is full or fails."""

    def __init__(self, root: Path, path: Path) -> None:
        self.name = path.name
        self.new_bytes = 0
        self._root = root
        self._path = path
        self._pack_path = root / "packs" / f"{path.name}.pack"
        self._pack: BinaryIO = self._pack_path.open("xb")
        self._used_packs: set[str] = set()
        self._cells: BinaryIO | None = None
        self._frame: list[SavedCell] = []
        self._compressor = zstandard.ZstdCompressor(level=3)

    def start_tablet(self, tablet: int) -> None:
        self._cells = (self._path / f"{tablet}.cells").open("xb")

    def finish_tablet(self) -> None:
        assert self._cells is not None
        self._write_frame()
        _sync_and_close(self._cells)
        self._cells = None
        # From now on, the repository can read the values of the tablet.
        self._pack.flush()

    def discard_tablets(self) -> None:
        """Delete the finished tablets. Their packed values can be used by the next ones."""
        for path in self._path.glob("*.cells"):
            path.unlink()
        self._used_packs.clear()

    def add(self, cell: SavedCell) -> None:
        """Add a cell to the current tablet."""
        self._frame.append(cell)
        self.use_pack_of(cell)
        if len(self._frame) >= _FRAME_CELLS:
            self._write_frame()

    def use_pack_of(self, cell: SavedCell) -> None:
        """Record that the backup needs the pack with the cell's value."""
        if cell.packed is not None:
            self._used_packs.add(cell.packed.pack)

    def link_tablet(self, previous: str, tablet: int) -> None:
        """Use the cells of a tablet from a previous backup. Copy them if the disk has no hard links."""
        source = self._path.parent / previous / f"{tablet}.cells"
        target = self._path / source.name
        try:
            os.link(source, target)
        except OSError:
            with source.open("rb") as old, target.open("xb") as new:
                shutil.copyfileobj(old, new)
                self.new_bytes += new.tell()
                _sync(new)

    def pack(self, value: bytes) -> PackedValue:
        """Write a value to the pack of this backup and return its location."""
        location = PackedValue(self._path.name, self._pack.tell())
        self._pack.write(_checksum(value) + value)
        self.new_bytes += len(value)
        return location

    def finish(self, manifest: Manifest) -> Manifest:
        """Complete the backup. Return its manifest with `packs` and `new_bytes` filled in."""
        is_pack_empty = not self._pack.tell()
        _sync_and_close(self._pack)
        if is_pack_empty:
            self._pack_path.unlink()
        manifest = msgspec.structs.replace(
            manifest, packs=sorted(self._used_packs), new_bytes=self.new_bytes
        )
        for directory in (self._root / "packs", self._path, self._root / "backups"):
            _sync_directory(directory)
        text = msgspec.json.format(msgspec.json.encode(manifest), indent=2)
        _write_atomically(self._path / "manifest.json", text + b"\n")
        return manifest

    def abort(self) -> None:
        """Delete the incomplete backup."""
        for file in (self._pack, self._cells):
            if file is not None:
                file.close()
        self._pack_path.unlink(missing_ok=True)
        shutil.rmtree(self._path)

    def _write_frame(self) -> None:
        assert self._cells is not None
        frame, self._frame = self._frame, []
        if frame:
            payload = self._compressor.compress(msgspec.msgpack.encode(frame))
            self._cells.write(len(payload).to_bytes(4, "big") + _checksum(payload) + payload)
            self.new_bytes += len(payload)


def _checksum(data: bytes) -> bytes:
    checksum: int = google_crc32c.value(data)
    return checksum.to_bytes(4, "big")


def _sync(file: BinaryIO) -> None:
    file.flush()
    os.fsync(file.fileno())


def _sync_and_close(file: BinaryIO) -> None:
    with file:
        _sync(file)


def _sync_directory(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _write_atomically(path: Path, content: bytes) -> None:
    temporary = path.with_name(path.name + ".new")
    with temporary.open("wb") as file:
        file.write(content)
        _sync(file)
    temporary.replace(path)
    _sync_directory(path.parent)
