"""Lists and reads a directory tree of this machine, and decides what an import leaves out. All calls block.

The command usually runs as root, while other people can write to the tree. So a path is opened one name at
a time, and no symbolic link below the root is followed, not even one that has just replaced a folder.
"""

from __future__ import annotations

import os
import re
import stat
from collections.abc import Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cached_property
from pathlib import Path
from typing import Final

from attrs import define, field, frozen

from penncloud.platform.disks.devices import Devices
from penncloud.services.files.tree.cells import MAX_DEPTH
from penncloud.services.files.tree.entries import storable_name
from penncloud.services.formats.sources import Skipped, SourceError
from penncloud.services.moving.directory.readers import Readers, find_readers
from penncloud.services.moving.failures import UnreadableNow, failure
from penncloud.services.moving.moved_files import is_utf8, shown_path

# The path of an item below the root. Bytes that are not UTF-8 are surrogate escapes.
Names = tuple[str, ...]

# Thumbnails and view settings, which a NAS or a file manager puts into every folder.
_LITTER: Final = frozenset(
    {"@eaDir", ".@__thumb", ".AppleDouble", ".DS_Store", "Thumbs.db", "desktop.ini", "Desktop.ini"}
)
# macOS keeps the attributes of NAME in `._NAME`, which begins with these bytes. See RFC 1740.
_APPLE_DOUBLE: Final = b"\x00\x05\x16\x07"
_SYSTEM_FOLDERS: Final = {
    "it is a recycle bin": re.compile(
        r"#recycle|@Recycle|\.recycle|\$(RECYCLE\.BIN|Recycle\.Bin)|\.Trash(es|-\d+)?"
    ),
    "it contains snapshots": re.compile(r"#snapshot|@Recently-Snapshot|\.snapshots?|\.zfs"),
    "it belongs to the operating system": re.compile(
        r"lost\+found|System Volume Information|\.Spotlight-V100|\.fseventsd|\.TemporaryItems"
    ),
}
_KERNEL_FILE_SYSTEMS: Final = frozenset({"proc", "sysfs", "devtmpfs"})
_CLOUD_DATA: Final = "it contains a cloud's own data or keys"
_RESTRICTED: Final = (
    "fewer people may read it than the rest, but all members would see it here;"
    " import it separately, or add --ignore-permissions"
)
_SAMPLE_NAMES: Final = 500


class FileChanged(Exception):
    """A file is no longer as it was listed."""


@frozen
class LocalFile:
    """A regular file. `changed_ns` changes with every write, even if a program then resets the time."""

    path: Names
    size: int
    modified: float
    changed_ns: int

    @classmethod
    def of(cls, path: Names, status: os.stat_result) -> LocalFile:
        return cls(path, status.st_size, status.st_mtime, status.st_ctime_ns)


@define
class LocalFolder:
    """What a folder contains. `litter` has a name or pattern for each thumbnail cache or the like."""

    path: Names
    modified: float
    files: list[LocalFile] = field(factory=list)
    subfolders: list[str] = field(factory=list)
    litter: list[str] = field(factory=list)
    left_out: list[Skipped] = field(factory=list)


@define
class Inventory:
    """The number and size of a tree's files, and some of its names that are not UTF-8."""

    files: int = 0
    size: int = 0
    legacy_names: list[bytes] = field(factory=list)


class LocalTree:
    """The directory `path` with all that it contains, except the directories in `private`.

    Raises SourceError if it is no readable directory, or lies in a cloud's data.
    """

    def __init__(self, path: Path, private: Collection[Path] = ()) -> None:
        self.root = Path(os.path.realpath(path))
        self._private = [each.stat() for each in private if os.path.exists(each)]
        try:
            os.scandir(self.root).close()
            for each in (self.root, *self.root.parents):
                with _opened(each, os.O_PATH) as descriptor:
                    if self._is_cloud_data(descriptor):
                        raise SourceError(f"{each} cannot be imported: {_CLOUD_DATA}")
        except OSError as error:
            raise SourceError(f"{path}: {error.strerror}") from error

    @cached_property
    def inventory(self) -> Inventory:
        found = Inventory()
        for folder in self.walk():
            if isinstance(folder, Skipped):
                continue
            found.files += len(folder.files)
            found.size += sum(each.size for each in folder.files)
            for name in (*folder.subfolders, *(each.path[-1] for each in folder.files)):
                if len(found.legacy_names) < _SAMPLE_NAMES and not is_utf8(name):
                    found.legacy_names.append(_raw(name))
        return found

    def walk(self, *, is_for_team: bool = False) -> Iterator[LocalFolder | Skipped]:
        """Yield each folder before its subfolders, or why it is left out.

        `is_for_team` refuses the items that some readers of the root may not read. Raises SourceError.
        """
        model = self._root_readers() if is_for_team else None
        # Each path comes with the identities of the folders above it.
        waiting: list[tuple[Names, tuple[object, ...]]] = [((), ())]
        while waiting:
            path, above = waiting.pop()
            try:
                with self._open(path, os.O_DIRECTORY) as descriptor:
                    identity = _identity(os.fstat(descriptor))
                    if identity in above:
                        found: LocalFolder | Skipped = _note(path, "it repeats a folder above it")
                    else:
                        found = self._why_left_out(path, descriptor) or _list(
                            path, descriptor, model
                        )
            except UnreadableNow as error:
                found = failure(shown_path(path) or str(self.root), error, is_folder=True)
            yield found
            if isinstance(found, LocalFolder):
                chain = (*above, identity)
                waiting += [((*path, name), chain) for name in reversed(found.subfolders)]

    def look_again(self, file: LocalFile) -> LocalFile:
        """Return a file as it is now. Raises UnreadableNow."""
        with self._open(file.path, os.O_PATH) as descriptor:
            status = os.fstat(descriptor)
        if not stat.S_ISREG(status.st_mode):
            raise UnreadableNow("it is no longer a regular file")
        return LocalFile.of(file.path, status)

    def read(self, file: LocalFile, offset: int, size: int) -> bytes:
        """Return a part of a file. Raises FileChanged, UnreadableNow."""
        # Without O_NONBLOCK, a pipe that has taken the file's place would block for ever.
        with self._open(file.path, os.O_NONBLOCK) as descriptor:
            data = os.pread(descriptor, size, offset)
            if LocalFile.of(file.path, os.fstat(descriptor)) != file:
                raise FileChanged
        if size and not data:
            raise UnreadableNow("it is shorter than its size says")
        return data

    def _root_readers(self) -> Readers:
        try:
            return find_readers(os.fsencode(self.root), self.root.stat())
        except OSError as error:
            raise SourceError(f"{self.root}: {error.strerror}") from error

    @contextmanager
    def _open(self, path: Names, flags: int) -> Iterator[int]:
        """Open an item. An OSError, also one within the block, becomes UnreadableNow."""
        *parents, last = [os.fsencode(self.root), *map(_raw, path)]
        try:
            with ExitStack() as stack:
                parent = None
                for name in parents:
                    parent = stack.enter_context(_opened(name, os.O_PATH | os.O_DIRECTORY, parent))
                yield stack.enter_context(_opened(last, flags, parent))
        except OSError as error:
            raise _unreadable(error) from error

    def _why_left_out(self, path: Names, descriptor: int) -> Skipped | None:
        if len(path) > MAX_DEPTH:
            problem = f"folders can be nested up to {MAX_DEPTH} levels deep"
            return Skipped(shown_path(path), problem, verdict="refused", is_folder=True)
        if self._is_cloud_data(descriptor):
            return _note(path, _CLOUD_DATA)
        if _is_kernel_mount(descriptor):
            return _note(path, "it belongs to the operating system")
        return None

    def _is_cloud_data(self, descriptor: int) -> bool:
        """Return whether a directory is private, or is the data directory of any cloud."""
        status = os.fstat(descriptor)
        if any(os.path.samestat(status, each) for each in self._private):
            return True
        return all(os.access(x, os.F_OK, dir_fd=descriptor) for x in ("LOCK", "etc", "logs"))


def _list(path: Names, descriptor: int, model: Readers | None) -> LocalFolder:
    folder = LocalFolder(path, os.fstat(descriptor).st_mtime)
    # The locale must not decide how names are read.
    names = (os.fsencode(x).decode(errors="surrogateescape") for x in os.listdir(descriptor))
    # A corrected name must not displace a name that is valid as it is.
    for name in sorted(names, key=lambda x: (storable_name(x) != x, x)):
        try:
            _add_entry(folder, name, descriptor, model)
        except OSError as error:
            folder.left_out.append(failure(shown_path((*path, name)), _unreadable(error)))
    return folder


def _add_entry(folder: LocalFolder, name: str, parent: int, model: Readers | None) -> None:
    """Add an item to the list where it belongs. It must be as readable as `model`, if there is one."""
    if name in _LITTER:
        folder.litter.append(name)
        return
    path = (*folder.path, name)
    status = os.lstat(_raw(name), dir_fd=parent)
    is_folder = stat.S_ISDIR(status.st_mode)
    if stat.S_ISLNK(status.st_mode):
        target = shown_path([os.fsdecode(os.readlink(_raw(name), dir_fd=parent))])
        folder.left_out.append(_note(path, f"it is a symbolic link to {target}"))
    elif is_folder and (reason := _why_system_folder(name)):
        folder.left_out.append(_note(path, reason))
    elif not is_folder and not stat.S_ISREG(status.st_mode):
        folder.left_out.append(_note(path, "it is a socket, pipe or device"))
    elif not is_folder and name.startswith("._") and _is_apple_double(name, parent):
        folder.litter.append("._*")
    elif model and _readers_of(name, parent, status).are_fewer_than(model):
        folder.left_out.append(Skipped(shown_path(path), _RESTRICTED, verdict="refused"))
    elif is_folder:
        folder.subfolders.append(name)
    else:
        folder.files.append(LocalFile.of(path, status))


def _why_system_folder(name: str) -> str:
    return next((reason for reason, names in _SYSTEM_FOLDERS.items() if names.fullmatch(name)), "")


def _readers_of(name: str, parent: int, status: os.stat_result) -> Readers:
    # No call reads an extended attribute relative to a directory's descriptor.
    return find_readers(b"/proc/self/fd/%d/%b" % (parent, _raw(name)), status)


def _is_apple_double(name: str, parent: int) -> bool:
    with _opened(_raw(name), os.O_NONBLOCK, parent) as descriptor:
        return os.read(descriptor, len(_APPLE_DOUBLE)) == _APPLE_DOUBLE


def _is_kernel_mount(descriptor: int) -> bool:
    with suppress(OSError, ValueError):
        if os.fstat(descriptor).st_dev != os.stat("..", dir_fd=descriptor).st_dev:
            path = Path(f"/proc/self/fd/{descriptor}").readlink()
            return Devices().mount_of(path).kind in _KERNEL_FILE_SYSTEMS
    return False


def _identity(folder: os.stat_result) -> object:
    """Return what tells folders apart. A network share can give different ones the same inode number."""
    return folder.st_dev, folder.st_ino, folder.st_mtime_ns, folder.st_ctime_ns


@contextmanager
def _opened(name: bytes | Path, flags: int, parent: int | None = None) -> Iterator[int]:
    descriptor = os.open(name, flags | os.O_NOFOLLOW | os.O_NOCTTY, dir_fd=parent)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _raw(name: str) -> bytes:
    return name.encode(errors="surrogateescape")


def _unreadable(error: OSError) -> UnreadableNow:
    if isinstance(error, FileNotFoundError):
        return UnreadableNow("it was moved or deleted during the import")
    return UnreadableNow(f"it cannot be read: {error.strerror}")


def _note(path: Names, reason: str) -> Skipped:
    return Skipped(shown_path(path), reason, is_failure=False)
