"""`MemoryDisk`: a disk in memory with crashes and faults. It passes the same contract tests as the real disk.

Files: readers see only synced bytes. Appended bytes wait in `unsynced` until a sync completes,
which takes `sync_s` of the given clock. As on the real disk, a file has one sync at a time, and
later appends share the next one.

Directories: names are kept twice, as the running process sees them and as they would be after a power cut.
`sync_dir` makes both equal for one directory.

Crashes: `crash()` returns the disk that a restarted process finds. A random part of the unsynced
data survives: bytes are cut off anywhere, single sectors are missing, new names are lost, removed
names are back. The old disk object then ignores everything.

Faults: operations are numbered by `operations`. `faults` maps a number to a fault, and `unplug_at`
is the number at which the power fails.
"""

from __future__ import annotations

import enum
import random
import re
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from typing import Final, TypeVar

import zstandard
from attrs import define, field
from twisted.internet.defer import Deferred, fail
from twisted.internet.interfaces import IReactorTime

from penncloud.platform.errors import DiskError, DiskFailed, DiskFull

_SECTOR_BYTES: Final = 512


class Fault(enum.Enum):
    """Faults of single operations."""

    FULL = "no space left"
    FAIL = "input/output error"
    SLOW = "a thousand times slower"
    FLIP = "one bit of what is written is flipped"


class Decay(enum.Enum):
    """Damage to data that is already on the disk."""

    FLIP = "a bit is flipped"
    ZERO = "a sector is zeroed"
    UNREADABLE = "a sector cannot be read"
    TRUNCATE = "the file is truncated"
    REMOVE = "the file is removed"


@define(eq=False)
class _Inode:
    data: bytearray = field(factory=bytearray)
    # Appended bytes that are not synced. They follow `data`.
    unsynced: list[bytes] = field(factory=list)
    # Preallocated size. The space behind `data` reads as zeros.
    reserved: int = 0
    # Content that is being overwritten from the beginning.
    old: bytes = b""
    # Bytes in holes.
    freed: int = 0
    # Ranges [start, end) of bad sectors.
    unreadable: list[tuple[int, int]] = field(factory=list)

    def content(self) -> bytes:
        return (bytes(self.data) + self.old[len(self.data) :]).ljust(self.reserved, b"\0")

    @property
    def size_bytes(self) -> int:
        return max(len(self.data), len(self.old), self.reserved)

    def after_crash(self, rng: random.Random) -> _Inode:
        data = bytearray(self.data)
        tail = bytearray(b"".join(self.unsynced))
        if tail and rng.random() < 0.5:
            for start in range(0, len(tail), _SECTOR_BYTES):
                if rng.random() < 0.3:
                    lost = tail[start : start + _SECTOR_BYTES]
                    tail[start : start + _SECTOR_BYTES] = bytes(len(lost))
        kept = rng.choice((0, len(tail), rng.randint(0, len(tail))))
        data += tail[:kept]
        reserved = self.reserved if rng.random() < 0.8 else 0
        return _Inode(
            data,
            reserved=reserved,
            old=self.old,
            freed=self.freed,
            unreadable=list(self.unreadable),
        )


@define
class _Name:
    """A change of a directory: added names (None: a directory) and removed names."""

    directory: str
    added: dict[str, _Inode | None]
    removed: tuple[str, ...] = ()

    def apply(self, names: dict[str, _Inode | None]) -> None:
        for path in self.removed:
            names.pop(path, None)
        names.update(self.added)


@define(eq=False)
class _MemoryAppendFile:
    path: str
    _disk: MemoryDisk
    _inode: _Inode
    _flight: list[Deferred[None]] | None = None
    _waiting: list[Deferred[None]] = field(factory=list)
    _uncovered: bool = False
    _lost: bool = False
    _closed: bool = False

    @property
    def size_bytes(self) -> int:
        return len(self._inode.data) + sum(map(len, self._inode.unsynced))

    def append(self, data: bytes | Sequence[bytes]) -> int:
        self._disk.check()
        if self._closed:
            raise ValueError(f"{self.path} is closed")
        offset = self.size_bytes
        if not self._disk.dead:
            self._inode.unsynced.append(data if isinstance(data, bytes) else b"".join(data))
        self._uncovered = True
        return offset

    def sync(self) -> Deferred[None]:
        if self._closed:
            raise ValueError(f"{self.path} is closed")
        return self._sync()

    def _sync(self) -> Deferred[None]:
        if (failure := self._disk.failure) is not None:
            return fail(failure)
        self._uncovered = False
        if self._lost:
            self._lost = False
            return fail(DiskFull(f"{self.path}: no space left"))
        waiter: Deferred[None] = Deferred()
        self._waiting.append(waiter)
        if self._flight is None:
            self._start()
        return waiter

    def close(self) -> Deferred[None]:
        synced = self.sync()
        self._closed = True

        def closed(result: object) -> object:
            self._inode.reserved = 0
            return result

        return synced.addBoth(closed)

    def _start(self) -> None:
        self._flight, self._waiting = self._waiting, []
        chunks = len(self._inode.unsynced)
        fault = self._disk.begin(f"sync {self.path}")
        self._disk.later(fault, lambda: self._complete(chunks, fault))

    def _complete(self, chunks: int, fault: Fault | None) -> None:
        inode, flight = self._inode, self._flight or []
        written = bytearray(b"".join(inode.unsynced[:chunks]))
        grows = len(inode.data) + len(written) - inode.size_bytes
        if fault is Fault.FAIL or self._disk.failure is not None:
            failed = self._disk.fail(self.path)
            waiters, self._waiting = flight + self._waiting, []
            for waiter in waiters:
                waiter.errback(failed)
            return
        if fault is Fault.FULL or (grows > 0 and grows > self._disk.free_bytes()):
            inode.unsynced.clear()
            self._lost = self._uncovered
            waiters, self._waiting = flight + self._waiting, []
            self._flight = None
            for waiter in waiters:
                waiter.errback(DiskFull(f"{self.path}: no space left"))
            return
        if fault is Fault.FLIP:
            self._disk.flip(written)
        del inode.unsynced[:chunks]
        inode.data += written
        self._flight = None
        if self._waiting:
            self._start()
        for waiter in flight:
            waiter.callback(None)


@define(eq=False)
class _MemoryReadFile:
    _path: str
    _disk: MemoryDisk
    _inode: _Inode
    size_bytes: int

    def pread(self, offset: int, size: int) -> bytes:
        if self._disk.begin(f"read {self._path}") is Fault.FAIL:
            raise DiskError(f"{self._path}: cannot be read: {Fault.FAIL.value}")
        if any(offset < end and start < offset + size for start, end in self._inode.unreadable):
            raise DiskError(f"{self._path}: cannot be read: {Fault.FAIL.value}")
        if offset + size <= len(self._inode.data):
            return bytes(self._inode.data[offset : offset + size])
        return self._inode.content()[offset : offset + size]

    def pread_cached(self, offset: int, size: int) -> bytes | None:
        if not self._disk.is_cached():
            return None
        with suppress(DiskError):
            if len(data := self.pread(offset, size)) == size:
                return data
        return None

    def evict(self, offset: int, size: int) -> None:
        self._disk.evicted_bytes += size

    def close(self) -> None:
        self._disk.open_files[self._path] -= 1


_DiskT = TypeVar("_DiskT", bound="MemoryDisk")


class MemoryDisk:
    """Implements `platform.disks.disk.Disk`."""

    def __init__(
        self,
        clock: IReactorTime,
        rng: random.Random,
        sync_s: float = 0.001,
        capacity_bytes: int = 2**40,
    ) -> None:
        self.operations = 0
        self.evicted_bytes = 0
        # How often each path is open for reading.
        self.open_files: Counter[str] = Counter()
        self.faults: dict[int, Fault] = {}
        # Number of the first operation that has no effect, because the power failed.
        self.unplug_at: int | None = None
        # Descriptions of all operations, for messages of failing tests.
        self.trace: list[str] = []
        self.capacity_bytes = capacity_bytes
        self.file_system = ""
        self.dead = False
        self.failure: DiskFailed | None = None
        self._clock = clock
        self._rng = rng
        self._sync_s = sync_s
        self._names: dict[str, _Inode | None] = {"": None}
        self._durable: dict[str, _Inode | None] = {"": None}
        self._changes: list[_Name] = []
        # Replacements in flight. After a crash the file has the old or the new content.
        self._replacing: dict[str, bytes] = {}
        self._callbacks: list[Callable[[BaseException], None]] = []

    # -- crashes and faults -------------------------------------------------------------------

    def crash(self) -> MemoryDisk:
        """Cut the power. Return the disk that the restarted process finds."""
        return self._crash_into(
            MemoryDisk(self._clock, self._rng, self._sync_s, self.capacity_bytes)
        )

    def _crash_into(self, after: _DiskT) -> _DiskT:
        """Cut the power. Make `after`, an empty disk, the disk that the restarted process finds."""
        self.dead = True
        rng = self._rng
        names = dict(self._durable)
        lossy = {change.directory: rng.randint(0, len(self._changes)) for change in self._changes}
        for number, change in enumerate(self._changes):
            if number < lossy[change.directory]:
                change.apply(names)
        for path, data in self._replacing.items():
            if rng.random() < 0.5:
                names[path] = _Inode(bytearray(data))
            elif rng.random() < 0.5:
                names[path + ".tmp"] = _Inode(unsynced=[data])
        inodes: dict[int, _Inode] = {}
        for path in sorted(names):
            if path and names.get(_directory(path), path) is not None:
                continue  # Its directory was lost.
            inode = names[path]
            if inode is not None:
                inode = inodes.setdefault(id(inode), inode.after_crash(rng))
            after._names[path] = inode
        after._durable = dict(after._names)
        return after

    def files_with(self, marker: bytes) -> list[str]:
        """Return the paths of the files that contain `marker`. This is no operation of the disk."""
        return [
            path
            for path, inode in self._names.items()
            if inode and has_marker(bytes(inode.content()), marker)
        ]

    def flip_bit(self, path: str, bit: int) -> None:
        """Flip one durable bit of a file."""
        inode = self._names[path]
        assert inode is not None
        if bit // 8 < len(inode.data):
            inode.data[bit // 8] ^= 1 << bit % 8

    def written_bytes(self, path: str) -> int:
        """Return the size of a file's durable data, without preallocated space."""
        return len(self._file(path).data)

    def damage(self, path: str, how: Decay, offset: int) -> None:
        """Damage the durable data of a file at `offset`. This is no operation of the disk."""
        inode = self._file(path)
        start = offset - offset % _SECTOR_BYTES
        end = start + _SECTOR_BYTES
        if how is Decay.FLIP:
            self.flip_bit(path, 8 * offset)
        elif how is Decay.ZERO:
            inode.data[start:end] = bytes(len(inode.data[start:end]))
        elif how is Decay.UNREADABLE:
            inode.unreadable.append((start, end))
        elif how is Decay.TRUNCATE:
            del inode.data[offset:]
            inode.old, inode.reserved = b"", 0
        else:
            del self._names[path]
            self._durable.pop(path, None)
            for change in self._changes:
                change.added.pop(path, None)

    def flip(self, data: bytearray) -> None:
        if data:
            data[self._rng.randrange(len(data))] ^= 1 << self._rng.randrange(8)

    def begin(self, what: str) -> Fault | None:
        """Count an operation and return its fault, if any."""
        if self.unplug_at is not None and self.operations >= self.unplug_at:
            self.dead = True
        self.trace.append(what)
        self.operations += 1
        return None if self.dead else self.faults.get(self.operations - 1)

    def later(self, fault: Fault | None, f: Callable[[], None]) -> None:
        """Complete a slow operation, unless the power fails before."""
        delay = self._sync_s * (1000 if fault is Fault.SLOW else 1)
        self._clock.callLater(delay, lambda: None if self.dead else f())

    def check(self) -> None:
        if self.failure is not None:
            raise self.failure

    def fail(self, path: str) -> DiskFailed:
        failed = DiskFailed(f"{path}: {Fault.FAIL.value}")
        if self.failure is None:
            self.failure = failed
            for callback in self._callbacks:
                callback(failed)
        return failed

    def _change(self, what: str, change: _Name) -> None:
        self.check()
        fault = self.begin(what)
        if fault is Fault.FULL:
            raise DiskFull(f"{what}: no space left")
        if fault is Fault.FAIL:
            raise self.fail(what)
        change.apply(self._names)
        if not self.dead:
            self._changes.append(change)

    def _file(self, path: str) -> _Inode:
        inode = self._names.get(path)
        if inode is None:
            raise FileNotFoundError(path)
        return inode

    # -- Disk ---------------------------------------------------------------------------------

    def makedirs(self, path: str) -> None:
        parts = path.split("/")
        for end in range(1, len(parts) + 1):
            part = "/".join(parts[:end])
            if part not in self._names:
                self._change(f"makedirs {part}", _Name(_directory(part), {part: None}))

    def listdir(self, path: str) -> list[str]:
        return sorted(
            name.rpartition("/")[2] for name in self._names if name and _directory(name) == path
        )

    def exists(self, path: str) -> bool:
        return path in self._names

    def size_bytes(self, path: str) -> int:
        return self._file(path).size_bytes

    def allocated_bytes(self, path: str) -> int:
        inode = self._file(path)
        return inode.size_bytes - inode.freed

    def free_bytes(self) -> int:
        inodes = {id(inode): inode for inode in self._names.values() if inode is not None}
        used = sum(inode.size_bytes - inode.freed for inode in inodes.values())
        return max(0, self.capacity_bytes - used)

    def create(
        self, path: str, preallocate_bytes: int = 0, background: bool = False
    ) -> _MemoryAppendFile:
        self.check()
        if path in self._names:
            raise FileExistsError(path)
        if _directory(path) not in self._names:
            raise FileNotFoundError(_directory(path))
        if self.free_bytes() == 0:
            raise DiskFull(f"{path}: no space left")
        inode = _Inode(reserved=min(preallocate_bytes, self.free_bytes()))
        self._change(f"create {path}", _Name(_directory(path), {path: inode}))
        return _MemoryAppendFile(path, self, inode)

    def open_overwrite(self, path: str) -> _MemoryAppendFile:
        inode = self._file(path)
        self._change(f"open_overwrite {path}", _Name(_directory(path), {path: inode}))
        if not self.dead:
            inode.old, inode.data = inode.content(), bytearray()
            inode.unreadable = []  # Disks replace bad sectors when they are written.
        return _MemoryAppendFile(path, self, inode)

    def open_read(self, path: str) -> _MemoryReadFile:
        inode = self._file(path)
        self.open_files[path] += 1
        return _MemoryReadFile(path, self, inode, inode.size_bytes)

    def read(self, path: str) -> bytes:
        with closing(self.open_read(path)) as file:
            return file.pread(0, file.size_bytes)

    def is_cached(self) -> bool:
        """Return whether the next read finds its data in the page cache."""
        return True

    def read_in_thread(self, path: str, offset: int, size: int) -> Deferred[bytes]:
        def read(_: None) -> bytes:
            with closing(self.open_read(path)) as file:
                return file.pread(offset, size)

        due: Deferred[None] = Deferred()
        self.later(None, lambda: due.callback(None))
        return due.addCallback(read)

    def replace(self, path: str, data: bytes) -> Deferred[None]:
        if self.failure is not None:
            return fail(self.failure)
        done: Deferred[None] = Deferred()
        fault = self.begin(f"replace {path}")
        changes = self._changes_of(_directory(path))
        if not self.dead:
            self._replacing[path] = data

        def complete() -> None:
            if fault is Fault.FAIL or self.failure is not None:
                # It stays in `_replacing`, because either content may survive.
                done.errback(self.fail(path))
                return
            self._replacing.pop(path, None)
            if fault is Fault.FULL or len(data) > self.free_bytes():
                done.errback(DiskFull(f"{path}: no space left"))
                return
            content = bytearray(data)
            if fault is Fault.FLIP:
                self.flip(content)
            self._make_durable(changes)
            self._names[path] = self._durable[path] = _Inode(content)
            done.callback(None)

        self.later(fault, complete)
        return done

    def rename(self, old: str, new: str) -> None:
        inode = self._file(old)
        self._change(f"rename {old} {new}", _Name(_directory(new), {new: inode}, (old,)))

    def remove(self, path: str) -> None:
        if path not in self._names:
            return
        if self._names[path] is None and self.listdir(path):
            raise DiskError(f"{path}: directory not empty")
        self._change(f"remove {path}", _Name(_directory(path), {}, (path,)))

    def punch_holes(self, path: str, ranges: Sequence[tuple[int, int]]) -> Deferred[None]:
        inode = self._file(path)
        done: Deferred[None] = Deferred()
        fault = self.begin(f"punch_holes {path}")

        def complete() -> None:
            if fault is not None:
                done.errback(DiskError(f"{path}: cannot free space: {fault.value}"))
                return
            for start, end in ranges:
                inode.freed += end - start - inode.data[start:end].count(0)
                inode.data[start:end] = bytes(end - start)
            done.callback(None)

        self.later(fault, complete)
        return done

    def overwrite(self, path: str, offset: int, data: bytes) -> Deferred[None]:
        done: Deferred[None] = Deferred()
        fault = self.begin(f"overwrite {path}")

        def complete() -> None:
            if fault in (Fault.FULL, Fault.FAIL):
                done.errback(DiskError(f"{path}: cannot be written: {fault.value}"))
                return
            inode = self._names.get(path) or _Inode()
            self._names[path] = self._durable[path] = inode
            written = bytearray(data)
            if fault is Fault.FLIP:
                self.flip(written)
            inode.data = inode.data.ljust(offset, b"\0")
            inode.data[offset : offset + len(written)] = written
            inode.unreadable = [
                (start, end)
                for start, end in inode.unreadable
                if start < offset or offset + len(data) < end  # Only whole sectors are replaced.
            ]
            done.callback(None)

        self.later(fault, complete)
        return done

    def sync_dir(self, path: str) -> Deferred[None]:
        if self.failure is not None:
            return fail(self.failure)
        done: Deferred[None] = Deferred()
        fault = self.begin(f"sync_dir {path}")
        changes = self._changes_of(path)

        def complete() -> None:
            if fault is Fault.FAIL or self.failure is not None:
                done.errback(self.fail(path))
                return
            if fault is Fault.FULL:
                done.errback(DiskFull(f"{path}: no space left"))
                return
            self._make_durable(changes)
            done.callback(None)

        self.later(fault, complete)
        return done

    def _changes_of(self, directory: str) -> list[_Name]:
        return [change for change in self._changes if change.directory == directory]

    def _make_durable(self, changes: list[_Name]) -> None:
        for change in changes:
            change.apply(self._durable)
        gone = {id(change) for change in changes}
        self._changes = [change for change in self._changes if id(change) not in gone]

    def on_failure(self, callback: Callable[[BaseException], None]) -> None:
        self._callbacks.append(callback)

    def close(self) -> Deferred[None]:
        done: Deferred[None] = Deferred()
        # After all operations in flight.
        self._clock.callLater(self._sync_s, done.callback, None)
        return done


def _directory(path: str) -> str:
    return path.rpartition("/")[0]


def has_marker(content: bytes, marker: bytes) -> bool:
    """Search a file, including its compressed blocks."""
    for frame in re.finditer(re.escape(zstandard.FRAME_HEADER), content):
        with suppress(zstandard.ZstdError):
            if marker in zstandard.decompress(memoryview(content)[frame.start() :]):
                return True
    return marker in content
