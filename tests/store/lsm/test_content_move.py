"""Moving the value files to a second disk, with interruptions, a running server and missing mounts."""

from __future__ import annotations

import errno
import os
import random
import signal
import sys
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import ConfigurationError
from penncloud.store.lsm import content_move
from penncloud.store.lsm.content_directory import content_root, is_moving, require_contents
from penncloud.store.lsm.content_move import (
    ContentMove,
    delete_copy,
    delete_old,
    give_up_new_place,
    open_contents,
)
from penncloud.store.lsm.store import VALUES
from tests.tiers import sample, second_tier

_HOLE_BYTES = 4 * 1024 * 1024


class MoveCase(SynchronousTestCase):
    def setUp(self) -> None:
        self.random = random.Random(1)
        self.begin()

    def begin(self) -> None:
        self.root = Path(self.mktemp()).absolute()
        self.data, self.big, self.bigger = (self.root / x for x in ("data", "big", "bigger"))
        for directory in (self.data / VALUES, self.big, self.bigger):
            directory.mkdir(parents=True)
        self.files: dict[str, bytes] = {}
        for number in range(3):
            self.write(number)

    def write(self, number: int) -> None:
        """Write a file, as the server did some time ago."""
        name = f"{number:08x}.values"
        self.files[name] = self.random.randbytes(10_000)
        (self.data / VALUES / name).write_bytes(self.files[name])
        os.utime(self.data / VALUES / name, (0, self.random.randrange(10**9)))

    def move(self, directory: Path | None, accepts_loss: bool = False) -> ContentMove:
        """Take the steps of `penncloud contents move`."""
        delete_old(self.data)
        move = ContentMove(self.data, directory, accepts_loss=accepts_loss)
        if move.is_due:
            move.begin("storage-1", os.urandom)
            move.copy()
            move.switch()
            delete_old(self.data)
        return move

    def start(self, content_dir: Path | str = "") -> Path | None:
        return open_contents(self.data, "storage-1", str(content_dir), os.urandom)

    def assert_has_all(self) -> None:
        found = {path.name: path.read_bytes() for path in (self.data / VALUES).iterdir()}
        self.assertTrue(found == self.files)

    def assert_only_in(self, directory: Path) -> None:
        self.assert_has_all()
        self.assertFalse(is_moving(self.data))
        paths = [Path(parent, name) for parent, _, names in os.walk(self.root) for name in names]
        self.assertEqual(len(paths), len(self.files))
        self.assertTrue(all(path.is_relative_to(directory) for path in paths))


class InterruptionTests(MoveCase):
    def is_killed(self, directory: Path | None, line: int) -> bool:
        """Move in a child process, which gets SIGKILL when it has executed so many lines of the move."""
        if child := os.fork():
            status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
            self.assertIn(status, (0, -signal.SIGKILL))
            return status != 0

        def trace(frame, event, _argument):
            nonlocal line
            if frame.f_code.co_filename != content_move.__file__:
                return None
            line -= event == "line"
            if line < 0:
                os.kill(os.getpid(), signal.SIGKILL)
            return trace

        try:
            sys.settrace(trace)
            self.move(directory)
            os._exit(0)
        finally:
            os._exit(1)

    def test_killed_while_the_server_works(self) -> None:
        """A server can start after every kill. What it then changes arrives too, and nothing is left."""
        self.patch(os, "fsync", lambda _: None)  # The kill of a process loses no writes.
        for seed, name in sample(enumerate(["big", "bigger", "data"]), every=3):
            self.random = random.Random(seed)
            target = self.root / name
            directory = None if name == "data" else target
            kills = 0
            # Each attempt runs a little longer. The first ones repeat what they have done before.
            while self.is_killed(directory, 7 * kills + self.random.randrange(7)):
                kills += 1
                self.start()
                self.assert_has_all()
                self.write(self.random.randrange(3))
            self.assertGreater(kills, 20)
            self.assert_only_in(target)

    @second_tier
    def test_killed_at_every_line_of_the_switch(self) -> None:
        self.patch(os, "fsync", lambda _: None)
        seen, line, is_killed = set(), 0, True
        while is_killed:
            self.begin()
            self.move(self.big)
            move = ContentMove(self.data, self.bigger)
            move.begin("storage-1", os.urandom)
            move.copy()
            is_killed = self.is_killed(self.bigger, line)
            seen.add(tuple(sorted(os.listdir(self.data / "lsm"))))
            if line % 2:
                self.start(self.big if is_moving(self.data) else self.bigger)
                self.assert_has_all()
            self.move(self.bigger)
            self.assert_only_in(self.bigger)
            line += 1
        self.assertIn(("values.new", "values.old"), seen)


class MoveTests(MoveCase):
    def test_only_changes_are_copied_again(self) -> None:
        move = ContentMove(self.data, self.big)
        move.begin("storage-1", os.urandom)
        total_bytes = move.copy()
        self.write(0)
        (self.data / VALUES / self.files.popitem()[0]).unlink()
        self.assertEqual(move.copy(), total_bytes / 3)
        self.assertEqual(move.copy(), 0)
        move.switch()
        delete_old(self.data)
        self.assert_only_in(self.big)

    def test_change_that_keeps_size_and_time(self) -> None:
        path = self.data / VALUES / "00000000.values"
        path.touch()
        move = ContentMove(self.data, self.big)
        move.begin("storage-1", os.urandom)
        self.patch(content_move, "_SETTLED_S", 3600)
        move.copy()
        before = path.stat()
        self.write(0)
        os.utime(path, ns=(0, before.st_mtime_ns))
        move.switch()
        self.assert_has_all()

    def test_holes_take_no_space(self) -> None:
        name = "00000000.values"
        with (self.data / VALUES / name).open("r+b") as file:
            file.seek(_HOLE_BYTES)
            file.write(b"used")
            file.truncate(2 * _HOLE_BYTES)
        self.files[name] = (self.data / VALUES / name).read_bytes()
        self.move(self.big)
        self.assert_only_in(self.big)
        self.assertLess((self.data / VALUES / name).stat().st_blocks * 512, _HOLE_BYTES)

    def test_cancel(self) -> None:
        move = ContentMove(self.data, self.big)
        move.begin("storage-1", os.urandom)
        move.copy()
        delete_copy(self.data)
        self.assert_only_in(self.data)
        self.assertEqual(os.listdir(self.big), [])

    def test_unreadable_block_is_left_behind_only_on_request(self) -> None:
        pread = os.pread

        def failing(descriptor: int, size: int, offset: int) -> bytes:
            path = Path(os.readlink(f"/proc/self/fd/{descriptor}"))
            if path == self.data / VALUES / "00000001.values" and offset <= 5000 < offset + size:
                raise OSError(errno.EIO, "Input/output error")
            return pread(descriptor, size, offset)

        self.patch(os, "pread", failing)
        error = self.assertRaises(ConfigurationError, self.move, self.big)
        self.assertIn("--accept-data-loss", str(error))
        self.assert_has_all()
        [name] = self.move(self.big, accepts_loss=True).damaged
        self.files[name] = self.files[name][:4096] + bytes(4096) + self.files[name][8192:]
        self.assert_only_in(self.big)

    def test_disk_that_changes_the_copy(self) -> None:
        self.patch(os, "fsync", lambda file: os.path.isfile(file) and os.pwrite(file, b"wrong", 0))
        error = self.assertRaises(ConfigurationError, self.move, self.big)
        self.assertIn("differs from its original", str(error))
        self.assert_has_all()


class MountTests(MoveCase):
    def unmount(self, directory: Path) -> Path:
        """Leave an empty mount point. Return where the files are now."""
        elsewhere = directory.rename(self.root / "elsewhere")
        directory.mkdir()
        return elsewhere

    def test_new_server(self) -> None:
        self.data = self.root / "new"
        self.data.mkdir()
        self.assertRaises(ConfigurationError, self.start, self.root / "missing")
        self.assertRaises(ConfigurationError, self.start, "relative")
        root = self.start(self.big)
        self.assertEqual(list(self.big.iterdir()), [root])
        self.assertEqual(self.start(self.big), root)

    def test_key_alone_does_not_hide_the_contents(self) -> None:
        error = self.assertRaises(ConfigurationError, self.start, self.big)
        self.assertIn(f"penncloud contents move {self.big}", str(error))
        self.assert_only_in(self.data)

    def test_missing_mount_is_refused(self) -> None:
        self.move(self.big)
        self.unmount(self.big)
        for attempt in (
            self.start,
            lambda: self.start(self.big),
            lambda: self.start(self.bigger),
            lambda: self.move(self.bigger),
            lambda: require_contents(self.data),
        ):
            self.assertIn("not mounted", str(self.assertRaises(ConfigurationError, attempt)))
        self.assertEqual(os.listdir(self.big) + os.listdir(self.bigger), [])

    def test_mounted_elsewhere(self) -> None:
        self.move(self.big)
        elsewhere = self.unmount(self.big)
        self.start(elsewhere)
        self.assert_only_in(elsewhere)

    def test_new_disk_is_missing_when_the_move_continues(self) -> None:
        ContentMove(self.data, self.big).begin("storage-1", os.urandom)
        self.unmount(self.big)
        self.assertRaises(ConfigurationError, self.move, self.big)
        self.assertEqual(os.listdir(self.big), [])

    def test_old_place_stays_while_the_new_disk_is_missing(self) -> None:
        move = ContentMove(self.data, self.big)
        move.begin("storage-1", os.urandom)
        move.switch()
        self.unmount(self.big)
        self.assertRaises(ConfigurationError, delete_old, self.data)
        give_up_new_place(self.data)
        self.assertIsNone(content_root(self.data))
        self.assert_has_all()
