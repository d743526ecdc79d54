"""Interface of a server's disk. It has a real and a simulated implementation.

Logs and tables are *append files*: they are written at the end and read by offset.
`AppendFile.append` buffers data, which is durable when a later `sync` fires. Data appended during a
sync shares the next one (group commit). Small files, such as manifests, are replaced as a whole.

When the disk is full, a file loses all data since its last successful sync. The syncs for this data
fail with DiskFull, and the file can be appended to again. After any other error (DiskFailed) the
whole disk must not be used any more.

Operations on directories and reads are short and run in the caller's thread. Writes, syncs and
`read_in_thread` do not.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from twisted.internet.defer import Deferred


class AppendFile(Protocol):
    @property
    def path(self) -> str: ...

    @property
    def size_bytes(self) -> int:
        """Size including data that is not yet synced."""
        ...

    def append(self, data: bytes | Sequence[bytes]) -> int:
        """Append data, which must not change afterwards, and return its offset. Raises DiskFailed."""
        ...

    def sync(self) -> Deferred[None]:
        """Fire when all data appended so far is durable. Fails with DiskFull or DiskFailed."""
        ...

    def close(self) -> Deferred[None]:
        """Sync the file, release unused preallocated space, and close the file. Fails as `sync` does."""
        ...


class ReadFile(Protocol):
    """File opened for reading. It remains readable after it was removed."""

    @property
    def size_bytes(self) -> int:
        """Size when the file was opened, including preallocated space (zeros)."""
        ...

    def pread(self, offset: int, size: int) -> bytes:
        """Read `size` bytes, or fewer at the end of the file. Raises DiskError."""
        ...

    def pread_cached(self, offset: int, size: int) -> bytes | None:
        """Read `size` bytes without waiting for the disk. Return None if that is not possible."""
        ...

    def evict(self, offset: int, size: int) -> None:
        """Advise the system to remove a part of the file from its page cache."""
        ...

    def close(self) -> None: ...


class Disk(Protocol):
    """Directory tree of one server. Paths are relative.

    Methods raise FileNotFoundError, FileExistsError, DiskFull, DiskFailed, or DiskError for other
    errors.
    """

    def makedirs(self, path: str) -> None: ...

    def listdir(self, path: str) -> list[str]:
        """Return the names in a directory in sorted order, or [] if it does not exist."""
        ...

    def exists(self, path: str) -> bool: ...

    def size_bytes(self, path: str) -> int: ...

    def allocated_bytes(self, path: str) -> int:
        """Space that a file takes on the disk, without holes."""
        ...

    @property
    def capacity_bytes(self) -> int:
        """Size of the disk."""
        ...

    def free_bytes(self) -> int: ...

    @property
    def file_system(self) -> str:
        """A name that is the same for the disks of a machine that share their space; or empty."""
        ...

    def create(self, path: str, preallocate_bytes: int = 0, background: bool = False) -> AppendFile:
        """Create a file, and return it opened for appending.

        Preallocated space is filled with zeros in the background, which makes later syncs cheaper.
        The writes and syncs of a `background` file yield to those of other files.
        """
        ...

    def open_overwrite(self, path: str) -> AppendFile:
        """Open a file for writing from its beginning, over what it contains.

        The rest of the old content remains. Syncs are cheap, because the file has its space already.
        """
        ...

    def open_read(self, path: str) -> ReadFile: ...

    def read(self, path: str) -> bytes:
        """Read a whole file."""
        ...

    def read_in_thread(self, path: str, offset: int, size: int) -> Deferred[bytes]:
        """Read like `ReadFile.pread`, without delaying the caller or any write.

        Fails with FileNotFoundError or DiskError. The rest of the disk can then still be used.
        """
        ...

    def replace(self, path: str, data: bytes) -> Deferred[None]:
        """Replace the content of a file atomically and durably.

        After DiskFull the file has its old content, after DiskFailed the old or the new one.
        """
        ...

    def rename(self, old: str, new: str) -> None:
        """Rename a file. This is durable after the next `sync_dir`."""
        ...

    def remove(self, path: str) -> None:
        """Remove a file or an empty directory, if it exists."""
        ...

    def punch_holes(self, path: str, ranges: Sequence[tuple[int, int]]) -> Deferred[None]:
        """Durably free the space of the ranges [start, end) of a file, which then reads as zeros there.

        Fails with DiskError where the file system has no such operation.
        """
        ...

    def overwrite(self, path: str, offset: int, data: bytes) -> Deferred[None]:
        """Durably write `data` at `offset` of a damaged file, which is created or extended if necessary.

        Fails with DiskError. The rest of the disk can then still be used.
        """
        ...

    def sync_dir(self, path: str) -> Deferred[None]: ...

    def on_failure(self, callback: Callable[[BaseException], None]) -> None:
        """Call `callback` once when the disk has failed."""
        ...

    def close(self) -> Deferred[None]:
        """Complete queued operations. The disk must not be used afterwards."""
        ...
