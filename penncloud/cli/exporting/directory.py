"""Writes exported files into a directory, which only the caller can read.

Users choose the names. A file keeps its name if the file system accepts it and no other file has it, which
may differ only in case. Otherwise it gets a similar one, and `RENAMED.txt` lists that. Nothing is ever
written to a path that the journal has not assigned to the same file.
"""

from __future__ import annotations

import ctypes
import errno
import hashlib
import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from itertools import count, islice
from pathlib import Path
from typing import BinaryIO, Final

from penncloud.cli.exporting.journal import Journal, Record, make_private_directory
from penncloud.platform.errors import ConfigurationError
from penncloud.services.base.declarations import ExportedFile
from penncloud.services.files.tree.entries import numbered_name
from penncloud.services.formats.zip_format import safe_name
from penncloud.services.leaving.exports import MISSING, loss_line

STATE: Final = ".penncloud-extract"
RENAMED: Final = "RENAMED.txt"
# The suffix of a file that lacks a part of its content, so that nobody takes it for the original.
_DAMAGED: Final = ".damaged"
# Has the files and folders whose paths would be too long. No owner has a name with a space.
_TOO_DEEP: Final = "too deep"
_MAX_PATH_BYTES: Final = 3500
_NAME_ERRORS: Final = (errno.ENAMETOOLONG, errno.EINVAL, errno.EILSEQ, errno.EEXIST, errno.EISDIR)
_SHORT_NAME_CHARACTERS: Final = 30


def open_journal(root: Path) -> Journal:
    """Create the directory, or open that of an earlier run. Raises ConfigurationError, OSError."""
    root.mkdir(0o700, parents=True, exist_ok=True)
    state = root / STATE
    if not state.is_dir() and any(each.name != "lost+found" for each in root.iterdir()):
        raise ConfigurationError(f"{root} is not empty; choose a new directory")
    with suppress(PermissionError):  # Some file systems have no permissions.
        root.chmod(0o700)
    make_private_directory(state)
    return Journal(state / "journal")


class DirectoryOutput:
    """Implements `Output`. The place of a file is its path below `root`, and is committed before it is used.

    Files without a time of their own get `default_time`.
    """

    def __init__(self, root: Path, journal: Journal, default_time: float) -> None:
        self._root = os.fsencode(root)
        self._journal = journal
        self._default_time = default_time
        self._path = ""
        self._file: BinaryIO | None = None
        self._was_finished = bool(journal.note("finished"))
        journal.set_note("finished", "")

    def has(self, key: str, record: Record) -> bool:
        if self._was_finished and self._journal.has_losses(key):
            return False  # A failing disk may be readable this time.
        try:
            size = os.lstat(self._full(record.place) if record.is_done else self._part(key)).st_size
        except FileNotFoundError:
            return False
        # Files are synced only at the end, so a power failure can have shortened them.
        return (self._was_finished and record.is_done) or size >= record.written_bytes

    def begin(self, key: str, file: ExportedFile, record: Record) -> None:
        self.close()
        self._path = file.path
        if file.content is not None:
            flags = os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW
            self._file = os.fdopen(os.open(self._part(key), flags, 0o600), "wb")
            self._file.seek(record.written_bytes)
            self._file.truncate()

    def write(self, piece: bytes) -> None:
        assert self._file is not None
        self._file.write(piece)

    def pause(self, record: Record) -> None:
        """Do nothing, because `record.written_bytes` is enough."""

    def sync(self) -> None:
        if self._file is not None:
            self._file.flush()

    def end(self, key: str, record: Record) -> None:
        if self._file is None:
            record.place = self._folder(self._path)
            return
        self.close()
        part = self._part(key)
        self._set_time(part, record.modified)
        is_damaged = record.size is not None and self._journal.has_losses(key)
        parent, _, name = self._path.rpartition("/")
        if is_damaged:
            name += _DAMAGED
        earlier = record.place
        if earlier.endswith(_DAMAGED.encode()) != name.endswith(_DAMAGED):
            earlier = b""
        for place in self._places(self._folder(parent), name, earlier):
            record.place = place
            self._journal.put(key, record)
            self._journal.commit()
            if _is_accepted(os.rename, part, self._full(place)):
                return

    def _folder(self, path: str) -> bytes:
        """Create a folder with its parents, and return its place."""
        missing = []
        place = b""
        while path:
            record = self._journal.get(path + "/")
            if record is not None and os.path.isdir(self._full(record.place)):
                place = record.place
                break
            missing.append((path, record.place if record else b""))
            path = path.rpartition("/")[0]
        for path, earlier in reversed(missing):
            places = self._places(place, path.rpartition("/")[2], earlier)
            for place in places:
                self._journal.put(path + "/", Record(None, None, place=place))
                self._journal.commit()
                if _is_accepted(os.mkdir, self._full(place), 0o700):
                    break
        return place

    def _places(self, folder: bytes, name: str, earlier: bytes) -> Iterator[bytes]:
        """Yield the places to try for a name in a folder. Raises OSError after the last one."""
        if earlier:
            yield earlier
        if len(self._full(folder)) > _MAX_PATH_BYTES:
            folder = self._folder(_TOO_DEEP)
        places = (os.path.join(folder, each.encode()) for each in _alternatives(name))
        yield from islice((x for x in places if not os.path.lexists(self._full(x))), 10)
        raise OSError(errno.EINVAL, f"the file system accepts no name for {name!r}")

    def finish(self) -> int:
        """Write the lists, give the folders their times, and sync. Return the number of renamed items."""
        self._write_list(MISSING, self._journal.losses())
        renamed = self._write_list(RENAMED, self._renamed())
        for _, record in self._journal.records():
            if record.is_done and record.size is None and os.path.isdir(self._full(record.place)):
                self._set_time(self._full(record.place), record.modified)
        for part in Path(os.fsdecode(self._root), STATE).glob("*.part"):
            part.unlink()
        _sync_file_system(self._root)
        self._journal.set_note("finished", "yes")
        self._journal.commit()
        return renamed

    def _renamed(self) -> Iterator[str]:
        for key, record in self._journal.records():
            path, place = key.rstrip("\n").removesuffix("/"), record.place.decode()
            is_moved = place.rpartition("/")[0] == _TOO_DEEP
            has_other_name = place.rpartition("/")[2] != path.rpartition("/")[2]
            is_duplicate = not key.endswith("/") and os.path.isdir(self._full(record.place))
            if place and (is_moved or has_other_name) and not is_duplicate:
                yield loss_line(path, f"written as {place}")

    def _write_list(self, name: str, lines: Iterable[str]) -> int:
        """Write a file that exists only if it has lines, and return their number."""
        path, written = self._full(name.encode()), 0
        flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW
        with os.fdopen(os.open(path, flags, 0o600), "w", encoding="utf-8") as file:
            for line in lines:
                file.write(line + "\n")
                written += 1
        if not written:
            os.unlink(path)
        return written

    def close(self) -> None:
        file, self._file = self._file, None
        if file is not None:
            file.close()

    def _set_time(self, path: bytes, modified: float | None) -> None:
        time = self._default_time if modified is None else modified
        with suppress(OverflowError, ValueError, PermissionError):  # Clients can send any time.
            os.utime(path, (time, time))

    def _full(self, place: bytes) -> bytes:
        return self._root + b"/" + place

    def _part(self, key: str) -> bytes:
        return self._full(f"{STATE}/{hashlib.sha256(key.encode()).hexdigest()}.part".encode())


def _alternatives(name: str) -> Iterator[str]:
    """Yield a name and ever plainer forms of it. None of them leaves its folder."""
    if name not in ("", ".", "..") and "\0" not in name:
        yield name
    safe = safe_name(name) or "_"
    yield safe
    yield numbered_name(safe, 2)
    plain = "".join(x if x.isascii() and (x.isalnum() or x == ".") else "_" for x in name)
    short = safe_name(plain[-_SHORT_NAME_CHARACTERS:]) or "_"
    yield from (numbered_name(short, number) for number in count(3))


def _is_accepted(create: Callable[..., None], *arguments: object) -> bool:
    """Call a function that creates a file. Return False if the file system refuses its name."""
    try:
        create(*arguments)
    except OSError as error:
        if error.errno not in _NAME_ERRORS:
            raise
        return False
    return True


def _sync_file_system(path: bytes) -> None:
    """Make all files durable, which is much faster than a sync of each."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        if ctypes.CDLL(None, use_errno=True).syncfs(descriptor):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    finally:
        os.close(descriptor)
