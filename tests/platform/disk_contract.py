"""Tests that the real and the simulated disk have in common."""

from __future__ import annotations

from collections.abc import Awaitable
from typing import TypeVar

from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.platform.disks.disk import Disk
from penncloud.platform.errors import DiskFailed, DiskFull

_T = TypeVar("_T")


class DiskContract(TestCase):
    """Subclasses create `disk`, and implement the faults."""

    disk: Disk

    def settle(self, result: Deferred[_T]) -> Awaitable[_T]:
        """Run disk operations until `result` fires."""
        raise NotImplementedError

    def fail_next_write(self) -> None:
        """Make the next write fail because the disk is full."""
        raise NotImplementedError

    def fail_next_sync(self) -> None:
        """Make the next sync fail with an I/O error."""
        raise NotImplementedError

    async def _fails(self, kind: type[BaseException], result: Deferred[None]) -> None:
        try:
            await self.settle(result)
        except kind:
            return
        raise AssertionError(f"expected {kind.__name__}")

    async def test_append_and_read_back(self) -> None:
        file = self.disk.create("log")
        self.assertEqual(file.append(b"one"), 0)
        self.assertEqual(file.append([b"two", b"", b"three"]), 3)
        self.assertEqual(file.size_bytes, 11)
        await self.settle(file.sync())
        reader = self.disk.open_read("log")
        self.assertEqual(reader.size_bytes, 11)
        self.assertEqual(reader.pread(3, 3), b"two")
        self.assertEqual(reader.pread(6, 100), b"three")
        self.assertEqual(reader.pread(50, 5), b"")
        reader.close()
        await self.settle(file.close())

    async def test_several_syncs(self) -> None:
        file = self.disk.create("log")
        fired: list[int] = []
        waiting = []

        def note(_ignored: None, number: int) -> None:
            fired.append(number)

        for number in range(20):
            file.append(b"%02d" % number)
            waiting.append(file.sync().addCallback(note, number))
        await self.settle(waiting[-1])
        self.assertEqual(fired, list(range(20)))
        self.assertEqual(self.disk.read("log"), b"".join(b"%02d" % n for n in range(20)))
        await self.settle(file.close())

    async def test_large_appends(self) -> None:
        file = self.disk.create("table", background=True)
        pieces = [bytes([n % 251]) * 1000 for n in range(5000)]
        file.append(pieces)
        file.append(b"end")
        await self.settle(file.close())
        self.assertEqual(self.disk.read("table"), b"".join(pieces) + b"end")

    async def test_sync_without_data(self) -> None:
        file = self.disk.create("log")
        await self.settle(file.sync())
        await self.settle(file.close())

    async def test_preallocation(self) -> None:
        """Readers see zeros in the preallocated space until the file is closed."""
        file = self.disk.create("log", preallocate_bytes=10_000)
        self.assertEqual(file.size_bytes, 0)
        self.assertEqual(file.append(b"abc"), 0)
        await self.settle(file.sync())
        content = self.disk.read("log")
        self.assertEqual(content.rstrip(b"\0"), b"abc")
        await self.settle(file.close())
        await self.settle(self.disk.sync_dir(""))
        self.assertEqual(self.disk.read("log"), b"abc")

    async def test_append_beyond_the_preallocated_space(self) -> None:
        file = self.disk.create("log", preallocate_bytes=10)
        file.append(b"x" * 5000)
        await self.settle(file.close())
        self.assertEqual(self.disk.read("log"), b"x" * 5000)

    async def test_create_needs_a_new_name_and_a_directory(self) -> None:
        await self.settle(self.disk.create("log").close())
        with self.assertRaises(FileExistsError):
            self.disk.create("log")
        with self.assertRaises(FileNotFoundError):
            self.disk.create("nowhere/log")

    async def test_closed_files_cannot_be_used(self) -> None:
        file = self.disk.create("log")
        await self.settle(file.close())
        for use in (file.sync, file.close, lambda: file.append(b"x")):
            with self.assertRaises(ValueError):
                use()

    async def test_replace(self) -> None:
        await self.settle(self.disk.replace("manifest", b"one"))
        self.assertEqual(self.disk.read("manifest"), b"one")
        await self.settle(self.disk.replace("manifest", b""))
        self.assertEqual(self.disk.read("manifest"), b"")
        self.assertEqual(self.disk.listdir(""), ["manifest"])

    async def test_missing_files(self) -> None:
        with self.assertRaises(FileNotFoundError):
            self.disk.read("nothing")
        with self.assertRaises(FileNotFoundError):
            self.disk.open_read("nothing")
        self.disk.remove("nothing")
        self.assertEqual(self.disk.listdir("nothing"), [])
        self.assertEqual(self.disk.exists("nothing"), False)

    async def test_directories(self) -> None:
        self.disk.makedirs("a/b")
        self.disk.makedirs("a/b")
        for name in ("z", "y"):
            await self.settle(self.disk.create(f"a/b/{name}").close())
        await self.settle(self.disk.sync_dir("a/b"))
        self.assertEqual(self.disk.listdir("a/b"), ["y", "z"])
        self.assertEqual(self.disk.listdir("a"), ["b"])
        self.disk.remove("a/b/y")
        self.disk.remove("a/b/z")
        self.disk.remove("a/b")
        self.assertEqual(self.disk.listdir("a"), [])

    async def test_rename(self) -> None:
        file = self.disk.create("one")
        file.append(b"content")
        await self.settle(file.close())
        self.disk.rename("one", "two")
        self.assertEqual(self.disk.listdir(""), ["two"])
        self.assertEqual(self.disk.read("two"), b"content")
        self.disk.remove("two")
        with self.assertRaises(FileNotFoundError):
            self.disk.rename("two", "three")

    async def test_removed_file_remains_readable(self) -> None:
        file = self.disk.create("one")
        file.append(b"content")
        await self.settle(file.close())
        reader = self.disk.open_read("one")
        self.disk.remove("one")
        self.assertEqual(reader.pread(0, 7), b"content")
        reader.close()

    async def test_overwrite(self) -> None:
        file = self.disk.create("log")
        file.append(b"old content")
        await self.settle(file.close())
        file = self.disk.open_overwrite("log")
        self.assertEqual(file.size_bytes, 0)
        file.append(b"new")
        await self.settle(file.sync())
        self.assertEqual(self.disk.read("log"), b"new content")
        await self.settle(file.close())

    async def test_overwrite_creates_extends_and_changes_a_file(self) -> None:
        for offset, data in ((2, b"cd"), (5, b"fg"), (1, b"BC")):
            await self.settle(self.disk.overwrite("values", offset, data))
        self.assertEqual(self.disk.read("values"), b"\0BCd\0fg")

    async def test_punch_holes(self) -> None:
        """The space of a hole is free, and the rest of the file remains."""
        file = self.disk.create("values")
        file.append(b"x" * 65536)
        await self.settle(file.close())
        full = self.disk.allocated_bytes("values")
        await self.settle(self.disk.punch_holes("values", [(8192, 16384), (32768, 65536)]))
        content = self.disk.read("values")
        self.assertEqual(content, b"x" * 8192 + bytes(8192) + b"x" * 16384 + bytes(32768))
        self.assertEqual(full - self.disk.allocated_bytes("values"), 40960)

    async def test_reads_that_do_not_block(self) -> None:
        await self.settle(self.disk.replace("values", b"content"))
        self.assertEqual(await self.settle(self.disk.read_in_thread("values", 3, 100)), b"tent")
        with self.assertRaises(FileNotFoundError):
            await self.settle(self.disk.read_in_thread("other", 0, 1))
        file = self.disk.open_read("values")
        self.addCleanup(file.close)
        # Some file systems cannot tell what is cached.
        self.assertIn(file.pread_cached(3, 4), (b"tent", None))
        self.assertIsNone(file.pread_cached(3, 5))

    async def test_free_bytes(self) -> None:
        self.assertEqual(self.disk.free_bytes() > 0, True)
        self.assertGreaterEqual(self.disk.capacity_bytes, self.disk.free_bytes())

    async def test_full_disk_discards_unsynced_data(self) -> None:
        file = self.disk.create("log")
        file.append(b"kept")
        await self.settle(file.sync())
        self.fail_next_write()
        file.append(b"refused")
        first = file.sync()
        file.append(b"behind it")
        second = file.sync()
        await self._fails(DiskFull, first)
        await self._fails(DiskFull, second)
        self.assertEqual(file.size_bytes, 4)
        self.assertEqual(file.append(b"!"), 4)
        await self.settle(file.sync())
        self.assertEqual(self.disk.read("log"), b"kept!")
        await self.settle(file.close())

    async def test_discarded_data_fails_the_next_sync(self) -> None:
        file = self.disk.create("log")
        self.fail_next_write()
        file.append(b"refused")
        first = file.sync()
        file.append(b"not yet synced")
        await self._fails(DiskFull, first)
        await self._fails(DiskFull, file.sync())
        await self.settle(file.sync())
        self.assertEqual(self.disk.read("log"), b"")
        await self.settle(file.close())

    async def test_replace_on_a_full_disk_keeps_the_content(self) -> None:
        await self.settle(self.disk.replace("manifest", b"old"))
        self.fail_next_write()
        await self._fails(DiskFull, self.disk.replace("manifest", b"new"))
        self.assertEqual(self.disk.read("manifest"), b"old")
        self.assertEqual(self.disk.listdir(""), ["manifest"])

    async def test_failed_sync_fails_the_disk(self) -> None:
        failures: list[BaseException] = []
        self.disk.on_failure(failures.append)
        file = self.disk.create("log")
        other = self.disk.create("other")
        self.fail_next_sync()
        file.append(b"doubtful")
        await self._fails(DiskFailed, file.sync())
        await self._fails(DiskFailed, file.sync())
        await self._fails(DiskFailed, other.sync())
        with self.assertRaises(DiskFailed):
            file.append(b"more")
        with self.assertRaises(DiskFailed):
            self.disk.create("third")
        await self._fails(DiskFailed, self.disk.replace("manifest", b"new"))
        await self._fails(DiskFailed, self.disk.sync_dir(""))
        self.assertEqual([type(failure) for failure in failures], [DiskFailed])
