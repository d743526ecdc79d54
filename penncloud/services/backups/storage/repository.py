"""Format of a target with backups: a directory or a bucket.

    FORMAT                     "penncloud backup 1", or "penncloud encrypted backup 1" and the id of the key
    LOCK                       held while the target is written to
    LATEST                     if encrypted: the name of the latest backup, so that its loss is noticed
    backups/NAME/manifest.json written last; a backup without it is incomplete
    layers/NAME.ID.cells       the cells of tablet ID that backup NAME has added, see `layers`
    packs/NAME[.N].pack        values of at least `MIN_PACKED_BYTES` that backup NAME has added
    backups/NAME/ID.cells      instead of layers in backups of 0.3 and before: all cells of tablet ID

A value in a pack is preceded by its CRC-32C (4 bytes). With a key, all files but FORMAT and LOCK are
encrypted, see `encryption`.

Backups share layers and packs. Nevertheless each backup can be restored, verified and removed without the
others. A layer or pack is deleted when no backup refers to it.

All other files are synced before the manifest is written.
"""

from __future__ import annotations

import contextlib
import hashlib
import re
from collections.abc import Callable, Container, Iterable, Iterator
from itertools import chain
from pathlib import Path
from typing import Final, TypeAlias

import msgspec

from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.services.backups.plan.recovery_key import RecoveryKey
from penncloud.services.backups.plan.state import StoredPlan
from penncloud.services.backups.storage.encryption import EncryptedFiles
from penncloud.services.backups.storage.files import (
    FOLDERS,
    BackupDamaged,
    Directory,
    Files,
    NewFile,
    read_file,
    read_part,
    write_file,
)
from penncloud.services.backups.storage.layers import (
    LayerWriter,
    PackedValue,
    SavedCell,
    checksum,
    current_cells,
    find_layers,
    layer_path,
    read_frames,
)

# Smaller values are stored with their cells.
MIN_PACKED_BYTES: Final = 4096
# A pack ends after so much. It is uploaded with one request, and freed when none of its values is needed.
PACK_BYTES: Final = 32 * 1024 * 1024
_FORMAT: Final = b"penncloud backup 1\n"
_ENCRYPTED_FORMAT: Final = b"penncloud encrypted backup 1\nkey %s\n"
_LATEST: Final = "LATEST"
_CHECKSUM_BYTES: Final = 4

# Receives the name of the current step, and the part of it that is done, from 0 to 1.
ShowProgress: TypeAlias = Callable[[str, float], None]


def no_progress(step: str, part: float) -> None:
    """Show nothing."""


class WrongKey(PennCloudError):
    """The backups are encrypted with another key."""


class NoSuchBackup(PennCloudError):
    """The target does not contain this backup, or no backup at all."""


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
    # The configuration of the cloud and its plan of backups. They have secrets, so only if encrypted.
    configuration: str = ""
    plan: StoredPlan | None = None
    domains: tuple[str, ...] = ()  # of mail, the main one first; none if they were not known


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
    """A target with backups, which are encrypted if there is a `key`. The methods block."""

    def __init__(self, target: Path | Files, key: RecoveryKey | None = None) -> None:
        self._plain = Directory(target) if isinstance(target, Path) else target
        self._files = self._plain if key is None else EncryptedFiles(self._plain, key)
        self.key = key
        self.label = self._plain.label

    def exists(self) -> bool:
        return read_file(self._plain, "FORMAT") is not None

    def open_to_write(self) -> None:
        """Lock the target until `close`, and create it if necessary.

        Raises as `check`, ConfigurationError if it is not writable or has other files, and DirectoryLocked.
        """
        if not self.exists() and self._plain.has_other_files():
            raise ConfigurationError(
                f"{self.label} contains other files than PennCloud backups; choose an empty directory"
            )
        self._files.lock()
        try:
            if not self.exists():
                write_file(self._plain, "FORMAT", self._format)
            self.check()
            self.remove_incomplete()
        except OSError as error:
            raise ConfigurationError(f"{self.label}: not writable: {error.strerror}") from error

    def advice(self) -> list[str]:
        """See `Files.advice`."""
        return self._files.advice()

    def close(self) -> None:
        self._files.close()

    @property
    def _format(self) -> bytes:
        return _FORMAT if self.key is None else _ENCRYPTED_FORMAT % self.key.id.encode()

    def check(self) -> None:
        """Raise ConfigurationError if the target has no backups of this kind, or WrongKey."""
        found = read_file(self._plain, "FORMAT") or b""
        if found == self._format:
            return
        if found == _FORMAT:
            # Otherwise, whoever can write to the target could make a restore accept any data.
            raise ConfigurationError(
                f"the backups in {self.label} are not encrypted: use them without a key, and choose"
                " another target for encrypted ones"
            )
        encrypted = re.fullmatch(_ENCRYPTED_FORMAT % b"([0-9a-f]+)", found)
        if encrypted is None:
            reason = ": its file FORMAT is damaged, or of a later release" if found else ""
            raise ConfigurationError(f"{self.label} does not contain PennCloud backups{reason}")
        if self.key is None:
            raise ConfigurationError(
                f"the backups in {self.label} are encrypted: give their recovery key with --key-file"
            )
        raise WrongKey(
            f"wrong recovery key: the backups in {self.label} need the key with the id"
            f" {encrypted[1].decode()}, but this one has {self.key.id}"
        )

    def prove_key(self) -> None:
        """Like `check`, but also refuse a key that somebody has made to have the same short id."""
        self.check()
        names = self.names()
        for path in (_LATEST, *map(_manifest_path, names)):
            with contextlib.suppress(BackupDamaged):
                if not names or read_file(self._files, path) is not None:
                    return
        raise WrongKey(f"the recovery key opens none of the backups in {self.label}")

    def remove_incomplete(self) -> None:
        """Delete incomplete backups, and packs and layers that no backup uses."""
        stored = {name for folder in FOLDERS for name in self._files.sizes(folder)}
        used: set[str] = set()
        try:
            for manifest in map(self.manifest, _complete(stored)):
                used.update(each for each in stored if each.startswith(f"backups/{manifest.name}/"))
                used.update(map(_pack_path, manifest.packs))
                for tablet in manifest.tablets:
                    if layer_path(tablet.layer or "") in used:
                        continue
                    for layer in find_layers(self._files, tablet.layer or ""):
                        if layer_path(layer.name) in used:
                            break  # It has been reached from another top layer.
                        used.add(layer_path(layer.name))
        except BackupDamaged:
            return  # The damaged backup may need any file, once it has been repaired.
        for name in sorted(stored - used):
            self._files.delete(name)

    def remove(self, *names: str) -> None:
        """Delete backups. Call `open_to_write` before. Raises NoSuchBackup."""
        present = self.names()
        for name in set(names) - set(present):
            raise NoSuchBackup(f"{self.label} contains no complete backup {name}")
        if present and present[-1] in names:
            self._record_latest(max(set(present) - set(names), default=""))
        for name in names:
            self._files.delete(_manifest_path(name))
        self.remove_incomplete()

    def names(self) -> list[str]:
        """Return the names of all complete backups, oldest first. Raises ConfigurationError."""
        try:
            return _complete(self._files.sizes("backups"))
        except OSError as error:
            raise ConfigurationError(f"{self.label}: {error.strerror}") from error

    def latest(self) -> Manifest:
        """Return the manifest of the latest backup. Raises NoSuchBackup, BackupDamaged."""
        self.check_latest()
        names = self.names()
        if not names:
            raise NoSuchBackup(f"{self.label} contains no complete backup")
        return self.manifest(names[-1])

    def check_latest(self) -> None:
        """Raise BackupDamaged if the latest of the encrypted backups has been taken away."""
        if self.key is None:
            return
        recorded, names = read_file(self._files, _LATEST), self.names()
        if recorded is None and names:
            raise BackupDamaged.of(self._files, _LATEST, "missing, so later backups may be lost")
        if recorded and recorded.decode() > max(names, default=""):
            raise BackupDamaged.of(self._files, _manifest_path(recorded.decode()), "missing")

    def _record_latest(self, name: str) -> None:
        if self.key is not None:
            write_file(self._files, _LATEST, name.encode())

    def manifest(self, name: str) -> Manifest:
        """Return the manifest of a backup. Raises NoSuchBackup, BackupDamaged."""
        if not name.isalnum():
            raise NoSuchBackup(f"{name!r} is not the name of a backup")
        text = read_file(self._files, _manifest_path(name))
        if text is None:
            raise NoSuchBackup(f"{self.label} contains no complete backup {name}")
        try:
            layered = msgspec.json.decode(text, type=_ManifestFile).layered
            manifest = layered or msgspec.json.decode(text, type=Manifest)
        except (msgspec.MsgspecError, UnicodeError) as error:
            raise BackupDamaged.of(self._files, _manifest_path(name), str(error)) from error
        if self.key is None:
            # Without a key, these fields are not authenticated.
            manifest = msgspec.structs.replace(manifest, configuration="", plan=None)
        # Its directory may have been renamed.
        return msgspec.structs.replace(manifest, name=name)

    def cells(self, name: str, tablet: SavedTablet) -> Iterator[SavedCell]:
        """Yield the cells of a tablet, in no particular order. Raises BackupDamaged."""
        if tablet.layer is None:
            path = f"backups/{name}/{tablet.id}.cells"
            return chain.from_iterable(read_frames(self._files, path, list[SavedCell]))
        layers = list(find_layers(self._files, tablet.layer))
        return current_cells(layers, tablet.lo, tablet.hi)

    def all_cells(self, name: str, tablets: Iterable[SavedTablet]) -> Iterator[SavedCell]:
        """Yield the cells of several tablets. Raises BackupDamaged."""
        for tablet in tablets:
            yield from self.cells(name, tablet)

    def value(self, cell: SavedCell) -> bytes:
        """Return the value of a cell. Raises BackupDamaged."""
        if cell.packed is None:
            return cell.value
        path, offset = _pack_path(cell.packed.pack), cell.packed.offset
        stored = read_part(self._files, path, offset, _CHECKSUM_BYTES + cell.size)
        value = stored[_CHECKSUM_BYTES:]
        if len(value) != cell.size or checksum(value) != stored[:_CHECKSUM_BYTES]:
            raise BackupDamaged.of(self._files, path, f"the value at offset {offset} is damaged")
        return value

    def verify(self, manifest: Manifest, progress: ShowProgress = no_progress) -> Digest:
        """Read a backup completely and return its digest. Raises BackupDamaged."""
        digest, step = Digest(), f"Checking {manifest.name}"
        for cell in self.all_cells(manifest.name, manifest.tablets):
            digest.add(cell.row, cell.col, cell.size, hashlib.sha256(self.value(cell)).digest())
            progress(step, digest.bytes / max(1, manifest.bytes))
        self._check_digest(manifest, digest)
        return digest

    def verify_cells(self, manifest: Manifest, read_packs: Container[str] = ()) -> None:
        """Like `verify`, but of other packs than `read_packs`, check only that they are long enough."""
        digest = Digest()
        ends: dict[str, int] = {}
        for cell in self.all_cells(manifest.name, manifest.tablets):
            if cell.packed is not None and cell.packed.pack in read_packs:
                digest.add(cell.row, cell.col, cell.size, hashlib.sha256(self.value(cell)).digest())
                continue
            digest.add_saved(cell)
            if cell.packed is not None:
                end = cell.packed.offset + _CHECKSUM_BYTES + cell.size
                ends[cell.packed.pack] = max(end, ends.get(cell.packed.pack, 0))
        self._check_digest(manifest, digest)
        sizes = self._files.sizes("packs")
        for pack, end in ends.items():
            if sizes.get(_pack_path(pack), 0) < end:
                raise BackupDamaged.of(self._files, _pack_path(pack), "missing or truncated")

    def _check_digest(self, manifest: Manifest, digest: Digest) -> None:
        if digest.hex() != manifest.digest:
            raise BackupDamaged(
                f"{self.label}: the contents of backup {manifest.name} have changed"
            )

    def create(self, name: str) -> BackupWriter:
        """Return a writer for a new backup whose name is unused. Call `open_to_write` before."""
        if not self.names():
            self._record_latest("")
        return BackupWriter(self._files, name, self._record_latest)


def _manifest_path(name: str) -> str:
    return f"backups/{name}/manifest.json"


def _pack_path(pack: str) -> str:
    return f"packs/{pack}.pack"


def _complete(files: Iterable[str]) -> list[str]:
    """Return the sorted names of the backups whose manifests are among these files."""
    found = (re.fullmatch(_manifest_path("([0-9A-Za-z]+)"), each) for each in files)
    return sorted(each[1] for each in found if each)


class BackupWriter:
    """Writes one backup, tablet by tablet. Every method raises the errors of `Files`."""

    def __init__(self, files: Files, name: str, on_complete: Callable[[str], None]) -> None:
        self.name = name
        self._files = files
        self._on_complete = on_complete
        self._layer_sizes = files.sizes("layers")
        self._packed_bytes = 0
        # The last one is being written, if there is a `_pack`.
        self._new_packs: list[str] = []
        self._pack: NewFile | None = None
        self._offset = 0
        self._used_packs: set[str] = set()
        # The last one is that of the current tablet.
        self._layers: list[LayerWriter] = []

    def start_tablet(self, tablet: SavedTablet, previous_layer: str = "") -> None:
        """Begin a tablet. Only its differences from `previous_layer` are stored. Raises BackupDamaged."""
        previous = list(find_layers(self._files, previous_layer))
        name = f"{self.name}.{tablet.id}"
        self._layers.append(
            LayerWriter(
                self._files,
                name,
                tablet.lo,
                tablet.hi,
                previous=previous,
                file_sizes=self._layer_sizes,
            )
        )

    def finish_tablet(self) -> str:
        """Return the top layer of the current tablet."""
        return self._layers[-1].finish()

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
        """Write a value to a pack of this backup and return its location."""
        if self._pack is None:
            number = len(self._new_packs)
            self._new_packs.append(f"{self.name}.{number}" if number else self.name)
            self._pack, self._offset = self._files.create(_pack_path(self._new_packs[-1])), 0
        location = PackedValue(self._new_packs[-1], self._offset)
        self._pack.write(checksum(value) + value)
        self._offset += _CHECKSUM_BYTES + len(value)
        self._packed_bytes += len(value)
        if self._offset >= PACK_BYTES:
            self.finish_pack()
        return location

    def finish_pack(self) -> None:
        """Complete the current pack, so that its values can be read."""
        if self._pack is not None:
            self._pack.commit()
            self._pack = None

    def finish(self, manifest: Manifest) -> Manifest:
        """Complete the backup. Return its manifest with `packs` and `new_bytes` filled in."""
        self.finish_pack()
        new_bytes = self._packed_bytes + sum(layer.written_bytes for layer in self._layers)
        manifest = msgspec.structs.replace(
            manifest, packs=sorted(self._used_packs), new_bytes=new_bytes
        )
        text = msgspec.json.format(msgspec.json.encode(_ManifestFile(manifest)), indent=2)
        # If the write fails, the manifest may exist nevertheless. Then `abort` must not delete its files.
        self._layers, self._new_packs = [], []
        write_file(self._files, _manifest_path(self.name), text + b"\n")
        self._on_complete(self.name)
        return manifest

    def abort(self) -> None:
        """Delete the incomplete backup. What cannot be deleted now is left to the next writer."""
        with contextlib.suppress(OSError, PennCloudError):
            if self._pack is not None:
                self._pack.abort()
            self.discard_tablets()
            for pack in self._new_packs:
                self._files.delete(_pack_path(pack))
