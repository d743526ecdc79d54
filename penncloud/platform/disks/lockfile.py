"""Lock that prevents two processes from using the same data directory."""

from __future__ import annotations

import contextlib
import fcntl
import os
from pathlib import Path

from penncloud.platform.disks.file_owners import give_to_owner
from penncloud.platform.errors import ConfigurationError, DirectoryLocked


class DirectoryLock:
    """Advisory lock on DIR/LOCK. It is held until `release`, or until the process ends.

    The file contains the pid of the process, for error messages.
    """

    def __init__(self, directory: str) -> None:
        """Create the directory if necessary, and lock it. Raises ConfigurationError, DirectoryLocked."""
        path = Path(directory) / "LOCK"
        is_new = not os.path.exists(directory)
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            self._fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
        except OSError as error:
            raise ConfigurationError(
                f"data directory {directory}: not writable: {error.strerror}"
            ) from error
        if is_new:
            give_to_owner(directory)
        give_to_owner(path)
        try:
            fcntl.flock(self._fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            pid = os.pread(self._fd, 32, 0).decode("ascii", "replace").strip() or "unknown"
            os.close(self._fd)
            raise DirectoryLocked(
                f"data directory {directory}: in use by another process (pid {pid})"
            ) from None
        with contextlib.suppress(OSError):  # the disk may be full
            os.ftruncate(self._fd, 0)
            os.pwrite(self._fd, f"{os.getpid()}\n".encode(), 0)

    def release(self) -> None:
        os.close(self._fd)


def is_locked(directory: Path) -> bool:
    """Return whether a process has locked the directory. Changes no file. Raises ConfigurationError."""
    try:
        with (directory / "LOCK").open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    except FileNotFoundError, NotADirectoryError:
        return False
    except OSError as error:
        raise ConfigurationError(f"data directory {directory}: {error.strerror}") from error
    return False
