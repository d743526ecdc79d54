"""Format of a directory with backups.

    FORMAT                     "penncloud backup 1"
    LOCK                       held while the directory is written to
    backups/NAME/manifest.json written last; a backup without it is incomplete
    layers/NAME.ID.cells       the cells of tablet ID that backup NAME has added, see `layers`
    packs/NAME.pack            values of at least `MIN_PACKED_BYTES` that backup NAME has added
    backups/NAME/ID.cells      instead of layers in backups of 0.3 and before: all cells of tablet ID

A value in a pack is preceded by its CRC-32C (4 bytes).

Backups share layers and packs. Nevertheless each backup can be restored, verified and removed without the
others. A layer or pack is deleted when no backup refers to it.

All other files are synced before the manifest is written.
"""

from __future__ import annotations

import contextlib
import hashlib
import shutil
from collections.abc import Iterable, Iterator
from itertools import chain
from pathlib import Path
from typing import BinaryIO, Final

import msgspec

from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.lockfile import DirectoryLock
from penncloud.services.backups.files import (
    BackupDamaged,
    checksum,
    read_frames,
    sync_and_close,
    sync_directory,
    write_atomically,
)
from penncloud.services.backups.layers import (
    LayerWriter,
    PackedValue,
    SavedCell,
    current_cells,
    find_layers,
    layer_path,
)

# Smaller values are stored with their cells.
MIN_PACKED_BYTES: Final = 4096
_FORMAT: Final = "penncloud backup 1\n"
_CHECKSUM_BYTES: Final = 4


class NoSuchBackup(PennCloudError):
    """The directory does not contain this backup, or no backup at all."""


class SavedTablet(msgspec.Struct, frozen=True):
    """A tablet at the time of the backup. `version` is the version of its latest mutation.

    `layer` is the name of its top layer, "" if it has no cells, and None in backups of 0.3 and before.
    """

    id: int
    lo: int
    hi: int
    epoch: int
    version: int
    layer: str | None = None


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


class _ManifestFile(msgspec.Struct, frozen=True):
    """Version 0.3 and earlier wrote the manifest itself, and cannot decode this.

    Otherwise they would begin a restore by deleting all data, and only then miss the files of the cells.
    """

    layered: Manifest | None = None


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
            for name in ("backups", "layers", "packs"):
                (self.root / name).mkdir(mode=0o700, exist_ok=True)
            if not (self.root / "FORMAT").exists():
                write_atomically(self.root / "FORMAT", _FORMAT.encode())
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
        """Delete incomplete backups, and packs and layers that no backup uses."""
        used: set[str] = set()
        top_layers: set[str] = set()
        for path in (self.root / "backups").iterdir():
            if (path / "manifest.json").exists():
                manifest = self.manifest(path.name)
                used.update(manifest.packs)
                top_layers.update(tablet.layer for tablet in manifest.tablets if tablet.layer)
            else:
                shutil.rmtree(path)
        for pack in (self.root / "packs").iterdir():
            if pack.stem not in used:
                pack.unlink()
        self._remove_unused_layers(top_layers)

    def _remove_unused_layers(self, top_layers: Iterable[str]) -> None:
        directory = self.root / "layers"
        unused = set(directory.iterdir())
        try:
            for top in top_layers:
                for layer in find_layers(directory, top):
                    if layer.path not in unused:
                        break  # It has been reached from another top layer.
                    unused.remove(layer.path)
        except BackupDamaged:
            return  # The damaged backup may need any layer, once its file has been repaired.
        for path in unused:
            path.unlink()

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
            text = path.read_bytes()
            layered = msgspec.json.decode(text, type=_ManifestFile).layered
            return layered or msgspec.json.decode(text, type=Manifest)
        except FileNotFoundError as error:
            raise NoSuchBackup(f"{self.root} contains no complete backup {name}") from error
        except OSError as error:
            raise BackupDamaged(f"{path}: {error.strerror}") from error
        except msgspec.MsgspecError as error:
            raise BackupDamaged(f"{path}: {error}") from error

    def cells(self, name: str, tablet: SavedTablet) -> Iterator[SavedCell]:
        """Yield the cells of a tablet, in no particular order. Raises BackupDamaged."""
        if tablet.layer is None:
            frames = read_frames(self._path(name) / f"{tablet.id}.cells", list[SavedCell])
            return chain.from_iterable(frames)
        layers = list(find_layers(self.root / "layers", tablet.layer))
        return current_cells(layers, tablet.lo, tablet.hi)

    def all_cells(self, name: str, tablets: Iterable[SavedTablet]) -> Iterator[SavedCell]:
        """Yield the cells of several tablets. Raises BackupDamaged."""
        for tablet in tablets:
            yield from self.cells(name, tablet)

    def value(self, cell: SavedCell) -> bytes:
        """Return the value of a cell. Raises BackupDamaged."""
        if cell.packed is None:
            return cell.value
        path = self.root / "packs" / f"{cell.packed.pack}.pack"
        try:
            with path.open("rb") as file:
                file.seek(cell.packed.offset)
                stored, value = file.read(_CHECKSUM_BYTES), file.read(cell.size)
        except OSError as error:
            raise BackupDamaged(f"{path}: {error.strerror}") from error
        if len(value) != cell.size or checksum(value) != stored:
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
        self._packed_bytes = 0
        self._root = root
        self._path = path
        self._pack_path = root / "packs" / f"{path.name}.pack"
        self._pack: BinaryIO = self._pack_path.open("xb")
        self._used_packs: set[str] = set()
        # The last one is that of the current tablet.
        self._layers: list[LayerWriter] = []

    def start_tablet(self, tablet: SavedTablet, previous_layer: str = "") -> None:
        """Begin a tablet. Only its differences from `previous_layer` are stored. Raises BackupDamaged."""
        directory = self._root / "layers"
        path = layer_path(directory, f"{self.name}.{tablet.id}")
        previous = list(find_layers(directory, previous_layer))
        self._layers.append(LayerWriter(path, tablet.lo, tablet.hi, previous))

    def finish_tablet(self) -> str:
        """Return the top layer of the current tablet."""
        top = self._layers[-1].finish()
        # From now on, the repository can read the values of the tablet.
        self._pack.flush()
        return top

    def discard_tablets(self) -> None:
        """Delete the tablets. Their packed values can be used by the next ones."""
        while self._layers:
            self._layers.pop().delete()
        self._used_packs.clear()

    def add(self, cell: SavedCell) -> None:
        """Add a cell to the current tablet."""
        self._layers[-1].add(cell)
        self.use_pack_of(cell)

    def use_pack_of(self, cell: SavedCell) -> None:
        """Record that the backup needs the pack with the cell's value."""
        if cell.packed is not None:
            self._used_packs.add(cell.packed.pack)

    def pack(self, value: bytes) -> PackedValue:
        """Write a value to the pack of this backup and return its location."""
        location = PackedValue(self._path.name, self._pack.tell())
        self._pack.write(checksum(value) + value)
        self._packed_bytes += len(value)
        return location

    def finish(self, manifest: Manifest) -> Manifest:
        """Complete the backup. Return its manifest with `packs` and `new_bytes` filled in."""
        is_pack_empty = not self._pack.tell()
        sync_and_close(self._pack)
        if is_pack_empty:
            self._pack_path.unlink()
        new_bytes = self._packed_bytes + sum(layer.written_bytes for layer in self._layers)
        manifest = msgspec.structs.replace(
            manifest, packs=sorted(self._used_packs), new_bytes=new_bytes
        )
        for name in ("packs", "layers", "backups"):
            sync_directory(self._root / name)
        text = msgspec.json.format(msgspec.json.encode(_ManifestFile(manifest)), indent=2)
        write_atomically(self._path / "manifest.json", text + b"\n")
        return manifest

    def abort(self) -> None:
        """Delete the incomplete backup."""
        self.discard_tablets()
        self._pack.close()
        self._pack_path.unlink(missing_ok=True)
        shutil.rmtree(self._path)
