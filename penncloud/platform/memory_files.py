"""Files that have no name and exist only in memory."""

from __future__ import annotations

import ctypes
import os
from typing import Final

# Portable builds of Python are made for an old C library, and lack `os.memfd_create`.
_LIBC: Final = ctypes.CDLL(None, use_errno=True)
_MFD_CLOEXEC: Final = 1


def create_memory_file(label: str) -> int:
    """Return the descriptor of a new, empty file. `label` appears in /proc. Raises OSError."""
    descriptor: int = _LIBC.memfd_create(label.encode(), _MFD_CLOEXEC)
    if descriptor < 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
    return descriptor
