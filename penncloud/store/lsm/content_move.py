"""Moves the value files of a storage server to another disk. It continues after a crash at any point.

1. `begin` creates the new place, as `lsm/values.new`.
2. `copy` brings it up to date. The server may run meanwhile.
3. `switch` copies the rest while the server is stopped. It renames `values` to `values.old`, which decides
   the move, and `values.new` to `values`.
4. `delete_old` deletes the old place.

Each of these three names is a directory, or a link to a second disk (see `content_directory`). They are the
whole state of a move. A copy is complete if it has the size and the modification time of its original.

Functions raise ConfigurationError and OSError.
"""

from __future__ import annotations

import errno
import os
import shlex
import shutil
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, Final
from zlib import crc32

from penncloud.platform.disks.disk_problems import mount_advice
from penncloud.platform.disks.plain_files import as_owner_of, sync_directory
from penncloud.platform.errors import ConfigurationError
from penncloud.store.lsm.content_directory import (
    NEW_VALUES,
    OLD_VALUES,
    content_root,
    is_missing,
    is_moving,
    is_switching,
    require_contents,
    root_name,
)
from penncloud.store.lsm.store import ROOT, VALUES

_PIECE_BYTES: Final = 1024 * 1024
_BLOCK_BYTES: Final = 4096
# A file that has changed within this time could change again and keep its modification time.
_SETTLED_S: Final = 2.0
# The new disk must have so much more space than the contents need (a divisor), for the server's reserve.
_SPARE_SHARE: Final = 20
_MAX_SPARE_BYTES: Final = 1024**3

Progress = Callable[[float], None]


class ContentMove:
    """Moves the value files of the data directory `data` below `directory`, or back into `data` if None.

    With `accepts_loss`, whatever cannot be read is left behind. The server then reports it as damaged.
    """

    def __init__(self, data: Path, directory: Path | None, *, accepts_loss: bool = False) -> None:
        self._data = data
        self._directory = directory
        self._accepts_loss = accepts_loss
        self._values = data / VALUES
        self._new = data / NEW_VALUES
        # The files in which unreadable blocks were skipped.
        self.damaged: set[str] = set()

    @property
    def is_due(self) -> bool:
        """Whether the value files are not yet in the new place."""
        return not self._is_in_place(VALUES)

    def _is_in_place(self, link: str) -> bool:
        root = content_root(self._data, link)
        if root is None or self._directory is None:
            return root is None and self._directory is None
        return root.parent.resolve() == self._directory.resolve()

    def follow_mount(self) -> bool:
        """Use the files in the new place if their disk is now mounted there. Return whether it is."""
        root = content_root(self._data)
        if root is None or self._directory is None or not is_missing(self._values):
            return False
        found = self._directory / root.name / VALUES
        if not found.is_dir():
            return False
        with as_owner_of(self._data):
            link = self._values.with_suffix(".link")
            link.unlink(missing_ok=True)
            link.symlink_to(found)
            link.replace(self._values)
            sync_directory(self._data / ROOT)
        return True

    def begin(self, server_id: str, entropy: Callable[[int], bytes]) -> None:
        """Create the new place, unless an interrupted move has done that."""
        if not self._accepts_loss:
            require_contents(self._data)
        if os.path.lexists(self._new) and self._is_in_place(NEW_VALUES):
            if is_missing(self._new):
                raise ConfigurationError(
                    f"the copy in {self._directory} is missing, probably because its disk is not mounted."
                    " Mount it, or run `penncloud contents cancel`"
                )
            return
        delete_copy(self._data)
        with as_owner_of(self._data):
            (self._data / ROOT).mkdir(mode=0o700, exist_ok=True)
        if self._directory is None:
            with as_owner_of(self._data):
                self._new.mkdir(mode=0o700)
        else:
            self._create_root(self._directory / root_name(server_id, entropy(8)))
        sync_directory(self._data / ROOT)

    def _create_root(self, root: Path) -> None:
        require_directory(root.parent)
        root.mkdir(mode=0o700)
        if os.geteuid() == 0:
            owner = self._data.stat()
            os.chown(root, owner.st_uid, owner.st_gid, follow_symlinks=False)
        sync_directory(root.parent)
        with as_owner_of(self._data):
            for directory in (root / ROOT, root / VALUES):
                directory.mkdir(mode=0o700)
                sync_directory(directory.parent)
            self._new.symlink_to(root / VALUES)

    def copy(self, progress: Progress = lambda _: None) -> int:
        """Copy the files that are new or have changed, and return their size."""
        with as_owner_of(self._data):
            return self._copy_changes(progress, is_stopped=False)

    def switch(self, progress: Progress = lambda _: None) -> None:
        """Copy the rest, and use the new place from now on. The caller has locked the data directory."""
        with as_owner_of(self._data):
            self._copy_changes(progress, is_stopped=True)
            sync_directory(self._new)
            if os.path.lexists(self._values):
                self._values.rename(self._data / OLD_VALUES)
                sync_directory(self._data / ROOT)
            self._new.rename(self._values)
            sync_directory(self._data / ROOT)

    def _originals(self) -> dict[str, os.stat_result]:
        is_lost = self._accepts_loss and is_missing(self._values)
        return {} if is_lost or not os.path.lexists(self._values) else _files_in(self._values)

    def _copy_changes(self, progress: Progress, *, is_stopped: bool) -> int:
        originals, copies = self._originals(), _files_in(self._new)
        for name, copy in list(copies.items()):
            if name not in originals or _stamp(copy) != _stamp(originals[name]):
                (self._new / name).unlink()
                del copies[name]
        due = {
            name: found.st_blocks * 512 for name, found in originals.items() if name not in copies
        }
        total_bytes, copied_bytes = sum(due.values()), 0
        if total_bytes:
            self._require_space(total_bytes)
        for name, size_bytes in due.items():
            progress(copied_bytes / (total_bytes or 1))
            try:
                self._copy_file(name, is_stopped)
            except FileNotFoundError:
                # A running server removes files.
                if is_stopped or (self._values / name).exists():
                    raise
            copied_bytes += size_bytes
        return total_bytes

    def _require_space(self, size_bytes: int) -> None:
        usage = shutil.disk_usage(self._new)
        needed_bytes = size_bytes + min(usage.total // _SPARE_SHARE, _MAX_SPARE_BYTES)
        if usage.free < needed_bytes:
            raise ConfigurationError(
                f"{self._directory or self._data} has {usage.free // 10**6:,} MB free, but the move needs"
                f" {needed_bytes // 10**6 + 1:,} MB. Make room and run the command again, or run"
                " `penncloud contents cancel`"
            )

    def _copy_file(self, name: str, is_stopped: bool) -> None:
        """Copy a file with its holes, and compare the copy with what was read."""
        with (self._values / name).open("rb") as original:
            found = os.fstat(original.fileno())
            is_settled = is_stopped or self._now() - found.st_mtime > _SETTLED_S
            pieces = list(_pieces(original, found.st_size))
            with open(self._new / name, "xb+", opener=_open_private) as copy:
                checksum = 0
                for offset, size in pieces:
                    data = self._read(original, name, offset, size)
                    checksum = crc32(data, checksum)
                    copy.seek(offset)
                    copy.write(data)
                copy.truncate(found.st_size)
                copy.flush()
                os.fsync(copy.fileno())
                if _checksum_on_disk(copy, pieces) != checksum:
                    raise ConfigurationError(
                        f"the copy {(self._new / name).resolve()} differs from its original, so do not"
                        " use that disk. Run `penncloud contents cancel`"
                    )
            _evict(original)
        # A skipped block must be accepted again by the next run.
        if is_settled and name not in self.damaged:
            os.utime(self._new / name, ns=(found.st_atime_ns, found.st_mtime_ns))

    def _now(self) -> float:
        """Return the modification time that a file would get now."""
        os.utime(self._data / ROOT)
        return (self._data / ROOT).stat().st_mtime

    def _read(self, file: BinaryIO, name: str, offset: int, size: int) -> bytes:
        try:
            # A running server truncates a file after a failed write. It is then copied again.
            return os.pread(file.fileno(), size, offset).ljust(size, b"\0")
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            if not self._accepts_loss:
                raise ConfigurationError(
                    f"{(self._values / name).resolve()} cannot be read: {error.strerror}. Try again,"
                    " or add --accept-data-loss to move what can be read"
                ) from error
        if size <= _BLOCK_BYTES:
            self.damaged.add(name)
            return bytes(size)
        blocks = _split(offset, offset + size, _BLOCK_BYTES)
        return b"".join(self._read(file, name, *block) for block in blocks)


def require_directory(directory: Path) -> None:
    """Raise ConfigurationError unless a directory exists, on the disk that `/etc/fstab` names for it."""
    if not directory.is_absolute():
        raise ConfigurationError(f"content_dir: {directory} is not an absolute path")
    if advice := mount_advice(directory):
        raise ConfigurationError(f"{directory}: {advice}")
    if not directory.is_dir():
        raise ConfigurationError(f"{directory} is not a directory: mount its disk, or create it")


def complete_switch(data: Path) -> None:
    """Use the new place if an interrupted move has decided that."""
    if is_switching(data):
        # Without a new place, `give_up_new_place` was interrupted.
        name = NEW_VALUES if os.path.lexists(data / NEW_VALUES) else OLD_VALUES
        (data / name).rename(data / VALUES)
        sync_directory(data / ROOT)


def give_up_new_place(data: Path) -> None:
    """Return to what is left of the old place, if the new one was lost before the move had ended."""
    if is_missing(data / VALUES) and os.path.lexists(data / OLD_VALUES):
        (data / VALUES).unlink()
        complete_switch(data)


def open_contents(
    data: Path, server_id: str, content_dir: str, entropy: Callable[[int], bytes]
) -> Path | None:
    """Return the `content_root` of a server that starts, and create it if there is nothing to move."""
    complete_switch(data)
    move = ContentMove(data, Path(content_dir))
    if content_dir:
        move.follow_mount()
    require_contents(data)
    if content_dir and move.is_due:
        if not (data / VALUES).exists() or not _files_in(data / VALUES):
            delete_old(data)
            move.begin(server_id, entropy)
            move.switch()
            delete_old(data)
        elif not is_moving(data):
            raise ConfigurationError(
                f"content_dir is {content_dir}, but the contents of files are in"
                f" {content_root(data) or data}. To move them, run `penncloud contents move"
                f" {shlex.quote(content_dir)}`"
            )
    return content_root(data)


def delete_copy(data: Path) -> Path | None:
    """Delete the new place of an unfinished move. Return its path if it cannot be reached."""
    complete_switch(data)
    return _delete(data, NEW_VALUES)


def delete_old(data: Path) -> Path | None:
    """Delete the old place of a move. Return its path if it cannot be reached."""
    complete_switch(data)
    if os.path.lexists(data / OLD_VALUES):
        require_contents(data)
    return _delete(data, OLD_VALUES)


def _delete(data: Path, name: str) -> Path | None:
    place = data / name
    if not os.path.lexists(place):
        return None
    root = content_root(data, name)
    with as_owner_of(data):
        unreachable = place.resolve() if is_missing(place) else None
        if unreachable is None:
            for each in _files_in(place):
                (place / each).unlink()
            sync_directory(place)
        if place.is_symlink():
            place.unlink()
        else:
            place.rmdir()
        sync_directory(data / ROOT)
    if root is not None:
        with suppress(OSError):  # Only empty directories remain.
            with as_owner_of(data):
                (root / "LOCK").unlink(missing_ok=True)
                (root / VALUES).rmdir()
                (root / ROOT).rmdir()
            root.rmdir()
    return unreachable


def _files_in(directory: Path) -> dict[str, os.stat_result]:
    files = {}
    for name in sorted(os.listdir(directory)):
        if name.endswith(".values"):
            try:
                files[name] = (directory / name).stat()
            except FileNotFoundError:
                directory.stat()  # A running server removes files, but never the directory.
    return files


def _stamp(file: os.stat_result) -> tuple[int, int]:
    return file.st_size, file.st_mtime_ns


def _pieces(file: BinaryIO, size_bytes: int) -> Iterator[tuple[int, int]]:
    """Yield the offsets and sizes of the parts of a file that are not holes."""
    end = 0
    while end < size_bytes:
        try:
            start = os.lseek(file.fileno(), end, os.SEEK_DATA)
            end = min(os.lseek(file.fileno(), start, os.SEEK_HOLE), size_bytes)
        except OSError as error:
            if error.errno != errno.ENXIO:  # Only a hole follows.
                raise
            return
        yield from _split(start, end, _PIECE_BYTES)


def _split(start: int, end: int, size: int) -> Iterator[tuple[int, int]]:
    return ((offset, min(size, end - offset)) for offset in range(start, end, size))


def _checksum_on_disk(file: BinaryIO, pieces: list[tuple[int, int]]) -> int:
    _evict(file)
    checksum = 0
    for offset, size in pieces:
        checksum = crc32(os.pread(file.fileno(), size, offset), checksum)
    _evict(file)
    return checksum


def _evict(file: BinaryIO) -> None:
    with suppress(OSError):  # It is only advice.
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def _open_private(path: str, flags: int) -> int:
    return os.open(path, flags, 0o600)
