"""Implementation of `platform.disks.disk.Disk` on a directory, with one thread for writes and syncs.

Appended data is buffered in memory. The thread writes everything that is buffered for a file with
one system call, and then makes one fdatasync for all waiting syncs. Meanwhile the next batch is
buffered, so group commit needs no timer.

The thread has two queues. Logs, small files and directories have priority over `background` files
and over preallocation, which is done in small pieces, so a log waits for at most one of them.

For a small append to a log, the thread is woken when the reactor has sent the output of its turn. Otherwise
it would interrupt the reactor, only to wait for the interpreter's lock. See `prompt_reactor`.

`read_in_thread` has a few threads of its own.

Preallocated space is filled with zeros, because an fdatasync of blocks that were written before
does not need the journal of the file system, which halves its cost. fallocate(2) alone has no such
effect.
"""

from __future__ import annotations

import ctypes
import errno
import os
import threading
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from functools import partial
from queue import SimpleQueue
from typing import Any, Final

from twisted.internet.defer import Deferred, fail
from twisted.logger import Logger

from penncloud.platform.disks.file_owners import give_to_owner
from penncloud.platform.disks.plain_files import NO_SPACE, PlainFiles, PlainReadFile
from penncloud.platform.errors import DiskError, DiskFailed, DiskFull

# Work of the thread. Its result, if any, is called in the reactor thread.
_Work = Callable[[], Callable[[], None] | None]

# Buffered data that is written before the next sync.
_WRITE_BYTES: Final = 1024 * 1024
# Larger writes start at once, so that they overlap with the reactor's work.
_SMALL_BYTES: Final = 64 * 1024
# Larger writes are passed to the device in parts of this size.
_WRITEBACK_BYTES: Final = 2 * 1024 * 1024
# Size of one step of preallocation.
_PREALLOCATE_BYTES: Final = 1024 * 1024
# Linux honours a request to read ahead up to at least this size.
_ZEROS: Final = bytes(128 * 1024)
# Reads that the system gets at the same time, so that it can sort them or use several drives.
_READING_THREADS: Final = 4
# IOV_MAX on Linux
_MAX_BUFFERS: Final = 1024
# Python has no function for holes in files. Flags of fallocate(2):
_LIBC: Final = ctypes.CDLL(None, use_errno=True)
_KEEP_SIZE: Final = 1
_PUNCH_HOLE: Final = 2
# SYNC_FILE_RANGE_WRITE of sync_file_range(2)
_START_WRITING: Final = 2


class SystemCalls:
    """System calls that can fail because of a full or broken disk. Tests replace them."""

    def write(self, fd: int, chunks: Sequence[bytes], offset: int) -> int:
        """Write some of `chunks` at `offset`, and return the number of bytes."""
        return os.pwritev(fd, chunks, offset)

    def sync(self, fd: int) -> None:
        os.fdatasync(fd)

    def start_writeback(self, fd: int, offset: int, size: int) -> None:
        """Start the writeback of a byte range, and do not wait for it. The next sync reports any error."""
        _LIBC.sync_file_range(fd, ctypes.c_int64(offset), ctypes.c_int64(size), _START_WRITING)

    def sync_directory(self, fd: int) -> None:
        os.fsync(fd)

    def truncate(self, fd: int, size: int) -> None:
        os.ftruncate(fd, size)

    def punch_hole(self, fd: int, offset: int, size: int) -> None:
        mode = _PUNCH_HOLE | _KEEP_SIZE
        if _LIBC.fallocate(fd, mode, ctypes.c_int64(offset), ctypes.c_int64(size)):
            error = ctypes.get_errno()
            raise OSError(error, os.strerror(error))


class _RealAppendFile:
    def __init__(self, disk: RealDisk, path: str, fd: int, size: int, background: bool) -> None:
        self.path = path
        self.background = background
        self._disk = disk
        self._size = size
        self._closed = False
        self._has_unsynced_data = False  # appended after the last call of `sync`
        self._lost_data = False  # the next `sync` must fail, because its data was discarded
        # Protected by the disk's lock:
        self._buffer: list[bytes] = []
        self._buffered_bytes = 0
        self._waiters: list[Deferred[None]] = []
        self._queued = False
        # The thread has discarded data, and the reactor thread does not know yet. Buffered data
        # follows the discarded data, so it must not be written.
        self._is_truncated = False
        # Used by the disk thread only:
        self._fd = fd
        self._written = size
        self._synced = size
        self._filled = size
        self._fill_to = 0

    @property
    def size_bytes(self) -> int:
        return self._size

    def append(self, data: bytes | Sequence[bytes]) -> int:
        self._disk.check()
        if self._closed:
            raise ValueError(f"{self.path} is closed")
        chunks = (data,) if isinstance(data, bytes) else data
        offset = self._size
        size = sum(map(len, chunks))
        with self._disk.lock:
            self._buffer.extend(chunks)
            self._buffered_bytes += size
        self._size += size
        self._has_unsynced_data = True
        if self._buffered_bytes >= _WRITE_BYTES:
            self._enqueue()
        return offset

    def sync(self) -> Deferred[None]:
        if self._closed:
            raise ValueError(f"{self.path} is closed")
        return self._sync()

    def _sync(self) -> Deferred[None]:
        if (failure := self._disk.failure) is not None:
            return fail(failure)
        self._has_unsynced_data = False
        if self._lost_data:
            self._lost_data = False
            return fail(DiskFull(f"{self.path}: no space left"))
        waiter: Deferred[None] = Deferred()
        with self._disk.lock:
            self._waiters.append(waiter)
        self._enqueue()
        return waiter

    def close(self) -> Deferred[None]:
        if self._closed:
            raise ValueError(f"{self.path} is closed")
        self._closed = True
        synced = self._sync()
        self._disk.enqueue(self._close_file, self.background)
        return synced

    def _enqueue(self) -> None:
        with self._disk.lock:
            if self._queued:
                return
            self._queued = True
        is_small = not self.background and self._buffered_bytes < _SMALL_BYTES
        self._disk.enqueue(self._flush, self.background, after_turn=is_small)

    def preallocate(self, size: int) -> None:
        self._fill_to = size
        self._disk.enqueue(self._fill, True)

    # -- disk thread --------------------------------------------------------------------------------

    def _flush(self) -> Callable[[], None] | None:
        """Write the buffer, and sync the file if a Deferred waits for it."""
        with self._disk.lock:
            self._queued = False
            if self._is_truncated:
                return None
            chunks, self._buffer = self._buffer, []
            waiters, self._waiters = self._waiters, []
            size, self._buffered_bytes = self._buffered_bytes, 0
        if (failure := self._disk.failure) is not None:
            return lambda: _fail_all(waiters, failure)
        try:
            if size > _WRITEBACK_BYTES:
                self._write_in_parts(chunks)
            else:
                self._write(chunks)
        except Exception as error:  # noqa: BLE001 - after any error, the content is unknown
            if _is_full(error) and self._truncate_to_synced():
                self._is_truncated = True
                return lambda: self._discard_buffer(waiters)
            failed = self._disk.fail(self.path, error)
            return lambda: _fail_all(waiters, failed)
        if not waiters:
            return None
        try:
            self._disk.calls.sync(self._fd)
        except Exception as error:  # noqa: BLE001
            failed = self._disk.fail(self.path, error)
            return lambda: _fail_all(waiters, failed)
        self._synced = self._written
        return lambda: _fire_all(waiters)

    def _write_in_parts(self, chunks: list[bytes]) -> None:
        """Write much data, and let the device store each part while the next one is copied to the cache."""
        part: list[bytes] = []
        size = 0
        for chunk in chunks:
            part.append(chunk)
            size += len(chunk)
            if size >= _WRITEBACK_BYTES:
                self._write(part)
                self._disk.calls.start_writeback(self._fd, self._written - size, size)
                part, size = [], 0
        self._write(part)

    def _write(self, chunks: list[bytes]) -> None:
        position = 0
        while position < len(chunks):
            buffers = chunks[position : position + _MAX_BUFFERS]
            written = self._disk.calls.write(self._fd, buffers, self._written)
            self._written += written
            if written < sum(map(len, buffers)):
                # Rare: the disk is nearly full, or a signal arrived. The next call reports the
                # error.
                chunks[position : position + _MAX_BUFFERS] = [b"".join(buffers)[written:]]
            else:
                position += len(buffers)

    def _truncate_to_synced(self) -> bool:
        """Discard data since the last sync. Return False if that fails."""
        try:
            self._disk.calls.truncate(self._fd, self._synced)
            self._disk.calls.sync(self._fd)
        except OSError:
            return False
        self._written = self._filled = self._synced
        self._fill_to = 0
        return True

    def _fill(self) -> None:
        """Preallocate the next chunk of the file by writing zeros, and queue the chunk after it."""
        start = max(self._filled, self._written)
        if self._fd < 0 or start >= self._fill_to or self._disk.failure is not None:
            return
        stop = min(start + _PREALLOCATE_BYTES, self._fill_to)
        self._filled = start
        try:
            os.ftruncate(self._fd, stop)
            while self._filled < stop:
                zeros = memoryview(_ZEROS)[: stop - self._filled]
                # This puts single pages into the cache. The write would create one large unit, all of
                # which each later append marks as dirty.
                with suppress(OSError):
                    os.posix_fadvise(self._fd, self._filled, len(zeros), os.POSIX_FADV_WILLNEED)
                self._filled += os.pwrite(self._fd, zeros, self._filled)
            self._disk.calls.sync(self._fd)
        except OSError as error:
            # A full disk is no error here. A later append reports it.
            if error.errno not in NO_SPACE:
                self._disk.fail(self.path, error)
            return
        self._disk.enqueue(self._fill, True)

    def _close_file(self) -> Callable[[], None] | None:
        callback = self._flush()
        try:
            if self._filled > self._written:
                self._disk.calls.truncate(self._fd, self._written)
        except OSError as error:
            # On a full disk the file keeps its preallocated space, as after a crash.
            if error.errno not in NO_SPACE:
                self._disk.fail(self.path, error)
        finally:
            fd, self._fd = self._fd, -1
            os.close(fd)
        return callback

    # -- reactor thread -----------------------------------------------------------------------------

    def _discard_buffer(self, waiters: list[Deferred[None]]) -> None:
        """Discard the buffered data, after the disk thread has discarded the data that preceded it."""
        with self._disk.lock:
            waiters = waiters + self._waiters
            self._waiters = []
            self._buffer = []
            self._buffered_bytes = 0
            self._size = self._synced
            self._lost_data = self._has_unsynced_data
            self._is_truncated = False
        _fail_all(waiters, DiskFull(f"{self.path}: no space left"))


class _RealReadFile(PlainReadFile):
    def __init__(self, disk: RealDisk, path: str, fd: int) -> None:
        super().__init__(path, fd)
        self._disk = disk

    def close(self) -> None:
        """Close the file in the thread, because this frees the blocks of a removed file, which takes time."""
        if self._disk.has_thread:
            self._disk.enqueue(super().close, True)
        else:
            super().close()


class RealDisk:
    _log = Logger()

    def __init__(self, directory: str, reactor: Any, calls: SystemCalls | None = None) -> None:
        """Use the existing `directory` as a disk. The I/O thread starts with the first write."""
        self.directory = directory
        self.calls = SystemCalls() if calls is None else calls
        self.lock = threading.Lock()
        self.failure: DiskFailed | None = None
        # Contains one item for each operation in the other queues, and one for the end of the
        # thread. A SimpleQueue waits without running Python code.
        self._available: SimpleQueue[None] = SimpleQueue()
        self._urgent: deque[_Work] = deque()
        self._background: deque[_Work] = deque()
        self._reactor = reactor
        # Only `PromptReactor` has this method.
        self._after_turn = getattr(reactor, "call_before_poll", lambda function: function())
        self._thread: threading.Thread | None = None
        self._readers = ThreadPoolExecutor(_READING_THREADS, "disk-read")
        self._stopping = False
        self._callbacks: list[Callable[[BaseException], None]] = []

    # -- thread -------------------------------------------------------------------------------------

    def check(self) -> None:
        """Raise DiskFailed if the disk has failed."""
        if self.failure is not None:
            raise self.failure

    @property
    def has_thread(self) -> bool:
        return self._thread is not None and not self._stopping

    def enqueue(self, work: _Work, background: bool, *, after_turn: bool = False) -> None:
        (self._background if background else self._urgent).append(work)
        if after_turn:
            self._after_turn(lambda: self._available.put(None))
        else:
            self._available.put(None)
        if self._thread is None:
            self._thread = threading.Thread(target=self._run, name="disk", daemon=True)
            self._thread.start()

    def fail(self, path: str, error: Exception) -> DiskFailed:
        """Mark the disk as failed, and notify the server. Can be called in any thread."""
        reason = error.strerror if isinstance(error, OSError) else repr(error)
        failed = DiskFailed(f"{path}: {reason}")
        if self.failure is None:
            self.failure = failed
            self._reactor.callFromThread(self._report_failure)
        return failed

    def _report_failure(self) -> None:
        assert self.failure is not None
        self._log.critical("disk failed: {error}", error=str(self.failure))
        for callback in self._callbacks:
            callback(self.failure)

    def _run(self) -> None:
        while True:
            self._available.get()
            queue = self._urgent or self._background
            if not queue:
                return
            try:
                callback = queue.popleft()()
            except Exception as error:  # noqa: BLE001 - without the thread, `close` would never end
                self.fail("disk thread", error)
                continue
            if callback is not None:
                self._reactor.callFromThread(callback)

    def _in_thread(self, path: str, f: Callable[[], None]) -> Deferred[None]:
        """Run `f` in the thread. A full disk fails the call, any other error the whole disk."""
        done: Deferred[None] = Deferred()

        def work() -> Callable[[], None]:
            error: DiskError | None = self.failure
            if error is None:
                try:
                    f()
                except Exception as reason:  # noqa: BLE001 - the caller waits for the result
                    if _is_full(reason):
                        error = DiskFull(f"{path}: no space left")
                    else:
                        error = self.fail(path, reason)
            if error is None:
                return lambda: done.callback(None)
            failed = error
            return lambda: done.errback(failed)

        self.enqueue(work, False)
        return done

    @contextmanager
    def _changing(self, path: str) -> Iterator[str]:
        """Yield the real path for a change, and translate OS errors to the errors of `Disk`."""
        self.check()
        try:
            yield os.path.join(self.directory, path)
        except FileNotFoundError, FileExistsError:
            raise
        except OSError as error:
            if error.errno in NO_SPACE:
                raise DiskFull(f"{path}: no space left") from error
            if error.errno == errno.EIO:
                raise self.fail(path, error) from error
            raise DiskError(f"{path}: {error.strerror}") from error

    # -- interface ----------------------------------------------------------------------------------
    def makedirs(self, path: str) -> None:
        with self._changing(path) as real:
            os.makedirs(real, mode=0o700, exist_ok=True)
        give_to_owner(real)

    def listdir(self, path: str) -> list[str]:
        try:
            return sorted(os.listdir(os.path.join(self.directory, path)))
        except FileNotFoundError:
            return []

    def exists(self, path: str) -> bool:
        return os.path.exists(os.path.join(self.directory, path))

    def size_bytes(self, path: str) -> int:
        return os.stat(os.path.join(self.directory, path)).st_size

    def allocated_bytes(self, path: str) -> int:
        return os.stat(os.path.join(self.directory, path)).st_blocks * 512

    @property
    def capacity_bytes(self) -> int:
        found = self._measure()
        return found.f_blocks * found.f_frsize if found else 0

    @property
    def file_system(self) -> str:
        return str(os.stat(self.directory).st_dev)

    def free_bytes(self) -> int:
        found = self._measure()
        return found.f_bavail * found.f_frsize if found else 0

    def _measure(self) -> os.statvfs_result | None:
        """Return the numbers of the file system. Without its directory, the disk has failed."""
        try:
            return os.statvfs(self.directory)
        except OSError as error:
            self.fail(self.directory, error)
            return None

    def create(
        self, path: str, preallocate_bytes: int = 0, background: bool = False
    ) -> _RealAppendFile:
        with self._changing(path) as real:
            fd = os.open(real, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        give_to_owner(real)
        file = _RealAppendFile(self, path, fd, 0, background)
        if preallocate_bytes:
            file.preallocate(preallocate_bytes)
        return file

    def open_overwrite(self, path: str) -> _RealAppendFile:
        with self._changing(path) as real:
            fd = os.open(real, os.O_WRONLY | os.O_CLOEXEC)
        return _RealAppendFile(self, path, fd, 0, False)

    def open_read(self, path: str) -> _RealReadFile:
        real = os.path.join(self.directory, path)
        try:
            return _RealReadFile(self, path, os.open(real, os.O_RDONLY | os.O_CLOEXEC))
        except FileNotFoundError:
            raise
        except OSError as error:
            raise DiskError(f"{path}: cannot open: {error.strerror}") from error

    def read(self, path: str) -> bytes:
        file = self.open_read(path)
        try:
            return file.pread(0, file.size_bytes)
        finally:
            file.close()

    def read_in_thread(self, path: str, offset: int, size: int) -> Deferred[bytes]:
        if self._stopping:
            return fail(DiskError(f"{path}: the disk is closed"))
        done: Deferred[bytes] = Deferred()

        def read() -> bytes:
            # With a descriptor of its own, because the caller may close others meanwhile.
            with closing(PlainFiles(self.directory).open_read(path)) as file:
                return file.pread(offset, size)

        def deliver(future: Future[bytes]) -> None:
            if error := future.exception():
                done.errback(error)
            else:
                done.callback(future.result())

        future = self._readers.submit(read)
        future.add_done_callback(partial(self._reactor.callFromThread, deliver))
        return done

    def replace(self, path: str, data: bytes) -> Deferred[None]:
        real = os.path.join(self.directory, path)
        temporary = real + ".tmp"

        def work() -> None:
            fd = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW, 0o600)
            give_to_owner(temporary)
            try:
                self._write_all(fd, data, 0)
                self.calls.sync(fd)
            except OSError:
                os.unlink(temporary)
                raise
            finally:
                os.close(fd)
            os.rename(temporary, real)
            self._sync_directory(os.path.dirname(real))

        return self._in_thread(path, work)

    def rename(self, old: str, new: str) -> None:
        with self._changing(old) as real:
            os.rename(real, os.path.join(self.directory, new))

    def remove(self, path: str) -> None:
        try:
            with self._changing(path) as real:
                if os.path.isdir(real):
                    os.rmdir(real)
                    return
                # The blocks of a file are freed when its last descriptor is closed. This takes
                # milliseconds for a large file, so the thread does it.
                fd = os.open(real, os.O_RDONLY | os.O_CLOEXEC)
                try:
                    os.unlink(real)
                finally:
                    self.enqueue(lambda: os.close(fd), True)
        except FileNotFoundError:
            return

    def punch_holes(self, path: str, ranges: Sequence[tuple[int, int]]) -> Deferred[None]:
        def punch(fd: int) -> None:
            for start, end in ranges:
                self.calls.punch_hole(fd, start, end - start)

        return self._change_in_place(path, 0, punch, "cannot free space")

    def overwrite(self, path: str, offset: int, data: bytes) -> Deferred[None]:
        real = os.path.join(self.directory, path)

        def write(fd: int) -> None:
            give_to_owner(real)
            self._write_all(fd, data, offset)
            self._sync_directory(os.path.dirname(real))

        return self._change_in_place(path, os.O_CREAT | os.O_NOFOLLOW, write, "cannot be written")

    def _write_all(self, fd: int, data: bytes, offset: int) -> None:
        written = 0
        while written < len(data):
            written += self.calls.write(fd, [data[written:]], offset + written)

    def _change_in_place(
        self, path: str, flags: int, change: Callable[[int], None], problem: str
    ) -> Deferred[None]:
        """Open, change and sync a file in the thread. An error fails only the call."""
        real = os.path.join(self.directory, path)
        done: Deferred[None] = Deferred()

        def work() -> Callable[[], None]:
            try:
                fd = os.open(real, os.O_WRONLY | os.O_CLOEXEC | flags, 0o600)
                try:
                    change(fd)
                    self.calls.sync(fd)
                finally:
                    os.close(fd)
            except OSError as reason:
                error = DiskError(f"{path}: {problem}: {reason.strerror}")
                return lambda: done.errback(error)
            return lambda: done.callback(None)

        self.enqueue(work, True)
        return done

    def sync_dir(self, path: str) -> Deferred[None]:
        real = os.path.join(self.directory, path)
        return self._in_thread(path, lambda: self._sync_directory(real))

    def _sync_directory(self, real: str) -> None:
        fd = os.open(real, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            self.calls.sync_directory(fd)
        finally:
            os.close(fd)

    def on_failure(self, callback: Callable[[BaseException], None]) -> None:
        self._callbacks.append(callback)

    def close(self) -> Deferred[None]:
        done: Deferred[None] = Deferred()

        def last() -> Callable[[], None]:
            return lambda: done.callback(None)

        # In the background queue, so that both queues are empty when it runs.
        self.enqueue(last, True)
        self._readers.shutdown(wait=False)
        self._stopping = True
        self._available.put(None)
        return done


def _is_full(error: Exception) -> bool:
    return isinstance(error, OSError) and error.errno in NO_SPACE


def _fire_all(waiters: list[Deferred[None]]) -> None:
    for waiter in waiters:
        waiter.callback(None)


def _fail_all(waiters: list[Deferred[None]], error: DiskError) -> None:
    for waiter in waiters:
        waiter.errback(error)
