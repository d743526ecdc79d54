"""Data directories on small tmpfs file systems, which can be filled.

A mount left by a killed run is removed by the next run on the same data directory.
"""

from __future__ import annotations

import errno
import os
import shutil
import subprocess
from pathlib import Path
from typing import Final

from attrs import define, field

from penncloud.platform.errors import PennCloudError

_COMMAND_S: Final = 20.0
# Size limit per server. Only used space takes memory.
DISK_BYTES: Final = 2 * 2**30
_BALLAST: Final = "ballast"
# The kernel allocates a piece completely or not at all, and the server writes to the disk meanwhile.
_LARGEST_PIECE_BYTES: Final = 16 * 2**20
_PAGE_BYTES: Final = 4096


class MountError(PennCloudError):
    """A file system cannot be mounted."""


@define
class TmpfsDisks:
    """The file systems mounted over the servers' data directories."""

    # The size of each.
    _mounted: dict[Path, int] = field(factory=dict)

    def add(self, directory: Path, size_bytes: int = DISK_BYTES) -> None:
        """Mount an empty file system over a directory. Raises MountError."""
        unmount(directory)
        options = f"size={size_bytes},mode=0700"
        _run("mount", "-t", "tmpfs", "-o", options, "penncloud-torture", str(directory))
        self._mounted[directory] = size_bytes

    def check_available(self, directory: Path) -> None:
        """Raise MountError if file systems cannot be mounted on this machine."""
        probe = directory / "probe"
        probe.mkdir(exist_ok=True)
        try:
            self.add(probe)
            self.remove()
        finally:
            probe.rmdir()

    def shrink(self, directory: Path) -> None:
        """Shrink the file system so that `fill` is fast. `free_disk` restores its size."""
        used_bytes = shutil.disk_usage(directory).used
        _resize(directory, min(self._mounted[directory], used_bytes + _LARGEST_PIECE_BYTES))

    def fill(self, directory: Path) -> None:
        """Use all free space."""
        descriptor = os.open(directory / _BALLAST, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600)
        piece_bytes = _LARGEST_PIECE_BYTES
        try:
            while piece_bytes >= _PAGE_BYTES:
                try:
                    os.posix_fallocate(descriptor, os.fstat(descriptor).st_size, piece_bytes)
                except OSError as error:
                    if error.errno != errno.ENOSPC:
                        raise
                    piece_bytes //= 2
        finally:
            os.close(descriptor)

    def free_disk(self, directory: Path) -> None:
        (directory / _BALLAST).unlink(missing_ok=True)
        _resize(directory, self._mounted[directory])

    def remove(self) -> None:
        """Unmount everything. No process may have open files any more."""
        while self._mounted:
            unmount(self._mounted.popitem()[0])


def unmount(directory: Path) -> None:
    """Unmount everything that is mounted over a directory."""
    while directory.is_mount():
        # A killed process keeps its files for a moment after its command line is gone.
        _run("umount", "--lazy", str(directory))


def _resize(directory: Path, size_bytes: int) -> None:
    _run("mount", "-o", f"remount,size={size_bytes}", str(directory))


def _run(*command: str) -> None:
    try:
        done = subprocess.run(
            command, capture_output=True, timeout=_COMMAND_S, check=False, text=True
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise MountError(f"{' '.join(command)}: {error}") from error
    if done.returncode != 0:
        raise MountError(f"{' '.join(command)}: {done.stderr.strip()}")
