from __future__ import annotations

import errno
import os

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.disks.lockfile import DirectoryLock
from penncloud.platform.errors import DirectoryLocked


class LockTests(SynchronousTestCase):
    def test_second_lock_fails(self) -> None:
        directory = self.mktemp()
        first = DirectoryLock(directory)
        refused = self.assertRaises(DirectoryLocked, DirectoryLock, directory)
        self.assertIn(f"pid {os.getpid()}", str(refused))
        first.release()
        DirectoryLock(directory).release()

    def test_lock_on_a_full_disk(self) -> None:
        def no_room(*_: object) -> int:
            raise OSError(errno.ENOSPC, "No space left on device")

        self.patch(os, "pwrite", no_room)
        directory = self.mktemp()
        lock = DirectoryLock(directory)
        refused = self.assertRaises(DirectoryLocked, DirectoryLock, directory)
        self.assertIn("pid unknown", str(refused))
        lock.release()
