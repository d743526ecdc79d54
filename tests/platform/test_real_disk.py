from __future__ import annotations

import errno
import os
import threading
from collections.abc import Awaitable, Sequence
from types import SimpleNamespace
from typing import TypeVar

from twisted.internet import reactor
from twisted.internet.defer import Deferred, gatherResults

from penncloud.platform.disks.real_disk import RealDisk, SystemCalls
from penncloud.platform.errors import DiskError, DiskFailed, DiskFull
from tests.platform import disk_contract

_T = TypeVar("_T")


class FaultySystemCalls(SystemCalls):
    """System calls that can be counted, delayed, and made to fail."""

    def __init__(self) -> None:
        self.write_error: int | None = None
        self.sync_error: int | None = None
        self.truncate_error: Exception | None = None
        self.short_writes = False
        self.syncs = 0
        self.gate = threading.Event()
        self.gate.set()

    def write(self, fd: int, chunks: Sequence[bytes], offset: int) -> int:
        if self.write_error is not None:
            error, self.write_error = self.write_error, None
            os.pwrite(fd, b"partly", offset)
            raise OSError(error, os.strerror(error))
        if self.short_writes:
            return os.pwrite(fd, b"".join(chunks)[:7], offset)
        return super().write(fd, chunks, offset)

    def sync(self, fd: int) -> None:
        self.gate.wait()
        self.syncs += 1
        if self.sync_error is not None:
            error, self.sync_error = self.sync_error, None
            raise OSError(error, os.strerror(error))
        super().sync(fd)

    def truncate(self, fd: int, size: int) -> None:
        if self.truncate_error is not None:
            raise self.truncate_error
        super().truncate(fd, size)


class RealDiskTests(disk_contract.DiskContract):
    def setUp(self) -> None:
        directory = self.mktemp()
        os.mkdir(directory)
        self.calls = FaultySystemCalls()
        self.disk: RealDisk = RealDisk(directory, reactor, self.calls)
        self.addCleanup(self.disk.close)

    def settle(self, result: Deferred[_T]) -> Awaitable[_T]:
        return result

    def fail_next_write(self) -> None:
        self.calls.write_error = errno.ENOSPC

    def fail_next_sync(self) -> None:
        self.calls.sync_error = errno.EIO

    async def test_group_commit(self) -> None:
        """Data appended during a sync shares the next one."""
        file = self.disk.create("log")
        self.calls.gate.clear()
        file.append(b"first")
        waiting = [file.sync()]
        for _ in range(100):
            file.append(b"gathered")
            waiting.append(file.sync())
        self.calls.gate.set()
        await gatherResults(waiting)
        # One sync for the data that the thread took first, and one for the rest.
        self.assertLessEqual(self.calls.syncs, 2)
        await file.close()

    async def test_only_small_append_waits_for_the_end_of_the_turn(self) -> None:
        due = []
        prompt = SimpleNamespace(callFromThread=reactor.callFromThread, call_before_poll=due.append)
        disk = RealDisk(self.disk.directory, prompt)
        self.addCleanup(disk.close)
        file = disk.create("log")
        file.append(bytes(100_000))
        await file.sync()
        self.assertEqual(due, [])
        file.append(b"record")
        synced = [file.sync(), file.close()]
        (wake,) = due
        wake()
        await gatherResults(synced)
        self.assertEqual(disk.read("log"), bytes(100_000) + b"record")

    async def test_partial_writes_are_continued(self) -> None:
        self.calls.short_writes = True
        file = self.disk.create("log")
        file.append([b"0123456789", b"abcdefghij"])
        await file.close()
        await self.disk.replace("small", b"0123456789")
        self.assertEqual(self.disk.read("log"), b"0123456789abcdefghij")
        self.assertEqual(self.disk.read("small"), b"0123456789")

    async def test_large_write_reaches_the_device_in_parts(self) -> None:
        parts = []
        self.calls.start_writeback = lambda _fd, offset, size: parts.append((offset, size))
        chunks = [bytes([number]) * 1_500_000 for number in range(5)]
        file = self.disk.create("values")
        file.append(chunks)
        await file.close()
        self.assertEqual(parts, [(0, 3_000_000), (3_000_000, 3_000_000)])
        self.assertEqual(self.disk.read("values"), b"".join(chunks))

    async def test_preallocation_writes_zeros(self) -> None:
        file = self.disk.create("log", preallocate_bytes=3_000_000)
        for _ in range(6):
            await file.sync()
            await self.disk.create(f"x{_}", background=True).close()
        self.assertEqual(self.disk.size_bytes("log"), 3_000_000)
        await file.close()

    async def test_small_append_to_preallocated_space_writes_one_page(self) -> None:
        def written_bytes() -> int:
            with open("/proc/self/io", encoding="ascii") as counters:
                return int(counters.read().partition("\nwrite_bytes:")[2].split()[0])

        if not os.path.exists("/proc/self/io"):
            self.skipTest("the kernel does not count written bytes")
        file = self.disk.create("log", preallocate_bytes=500_000)
        await self.disk.create("marker", background=True).close()
        sizes = []
        for _ in range(20):
            before = written_bytes()
            file.append(b"record")
            await file.sync()
            sizes.append(written_bytes() - before)
        await file.close()
        # Now and then, the file system writes data of its own.
        self.assertLessEqual(min(sizes), 2 * os.sysconf("SC_PAGE_SIZE"))

    async def test_full_disk_ends_preallocation(self) -> None:
        file = self.disk.create("log", preallocate_bytes=2_000_000)
        self.calls.write_error = errno.EDQUOT
        file.append(b"refused")
        with self.assertRaises(DiskFull):
            await file.sync()
        file.append(b"taken")
        await file.close()
        self.assertEqual(self.disk.read("log"), b"taken")

    async def test_any_error_in_the_thread_fails_the_disk(self) -> None:
        for error in (OSError(errno.EIO, "Input/output error"), RuntimeError("unexpected")):
            directory = self.mktemp()
            os.mkdir(directory)
            calls = FaultySystemCalls()
            disk = RealDisk(directory, reactor, calls)
            failures: list[BaseException] = []
            disk.on_failure(failures.append)
            # Closing the file truncates it, because it has unused preallocated space.
            file = disk.create("log", preallocate_bytes=1000)
            await disk.create("marker", background=True).close()
            calls.truncate_error = error
            await file.close()
            await disk.close()
            self.assertEqual([type(failure) for failure in failures], [DiskFailed])

    async def test_large_buffers_are_written_before_a_sync(self) -> None:
        file = self.disk.create("table", background=True)
        file.append(b"x" * 2_000_000)
        # This is in the same queue, after the write.
        await self.disk.create("marker", background=True).close()
        self.assertEqual(self.disk.size_bytes("table"), 2_000_000)
        await file.close()
        self.assertEqual(self.disk.size_bytes("table"), 2_000_000)

    def test_unreadable_file(self) -> None:
        self.disk.makedirs("directory/inner")
        with self.assertRaisesRegex(DiskError, "directory"):
            self.disk.read("directory")
        with self.assertRaisesRegex(DiskError, "directory"):
            self.disk.remove("directory")
