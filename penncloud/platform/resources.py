"""Static files, manual and version of the installation, and resources of the machine."""

from __future__ import annotations

import importlib.metadata
import resource
from functools import cache
from pathlib import Path
from typing import Final

from penncloud.platform.capacity import usable_cores, usable_memory_bytes
from penncloud.platform.errors import ConfigurationError

MAX_WORKERS: Final = 64
_WORKER_BYTES: Final = 512 * 1024 * 1024
# For a process that runs all servers, with its backups and previews.
_MAIN_PROCESS_BYTES: Final = 1024 * 1024 * 1024
# More would only wait for that process, which has the store.
MAX_AUTOMATIC_WORKERS: Final = 8
# The range of `connection_limit`.
LOWEST_CONNECTION_LIMIT: Final = 4096
HIGHEST_CONNECTION_LIMIT: Final = 16_384
# A connection for HTTP may hold about 50 KiB before its request is complete, which is a fifth of this.
_MEMORY_PER_CONNECTION_BYTES: Final = 256 * 1024


def static_dir() -> Path:
    """Return the directory with style sheets, scripts and images. Raises ConfigurationError."""
    return _data_dir("static", "css/penncloud.css")


def manual_dir() -> Path:
    """Return the directory with the manual and its pictures. Raises ConfigurationError."""
    return _data_dir("docs", "using/account.md")


def _data_dir(name: str, known_file: str) -> Path:
    """Find a directory by a file in one of its subdirectories.

    In a checkout it is next to the package. A wheel installs it with its data files, which are
    listed in RECORD.
    """
    checkout = Path(__file__).resolve().parents[2] / name
    if (checkout / known_file).is_file():
        return checkout
    try:
        installed = importlib.metadata.files("penncloud") or []
    except importlib.metadata.PackageNotFoundError:
        installed = []
    for path in installed:
        if path.as_posix().endswith(f"/penncloud/{name}/{known_file}"):
            return Path(str(path.locate())).resolve().parents[1]
    raise ConfigurationError(
        f"{name} files are missing: neither {checkout} nor the installation has {known_file};"
        " reinstall penncloud"
    )


@cache
def version() -> str:
    """Return the version of the installed package, or "unknown" if it runs without installation."""
    try:
        return importlib.metadata.version("penncloud")
    except importlib.metadata.PackageNotFoundError:
        return "unknown"


def worker_count(configured: int | str) -> int:
    """Return the number of worker processes of a frontend.

    "auto" stands for one per CPU, but at most one per 512 MiB of memory. Raises
    ConfigurationError.
    """
    if not isinstance(configured, str):
        if not 0 <= configured <= MAX_WORKERS:
            raise ConfigurationError(f"[http]: workers: from 0 to {MAX_WORKERS}, or auto")
        return configured
    return min(usable_cores(), usable_memory_bytes() // _WORKER_BYTES, MAX_WORKERS)


def workers_that_fit(memory_bytes: int) -> int:
    """Return how many workers have enough memory beside a process that runs all servers."""
    count = (memory_bytes - _MAIN_PROCESS_BYTES) // _WORKER_BYTES
    return min(max(count, 0), MAX_WORKERS)


def single_worker_count(cores: int, memory_bytes: int) -> int:
    """Return the number of workers beside a process that runs all servers, and needs a core itself."""
    count = min(cores - 1, workers_that_fit(memory_bytes), MAX_AUTOMATIC_WORKERS)
    # One worker would gain little more than the connection to the store costs.
    return count if count > 1 else 0


def connection_limit(cores: int, memory_bytes: int) -> int:
    """Return for how many client connections of one kind, such as HTTP, a process has memory."""
    # Every core but the first can have a worker, which has a limit of its own.
    processes = max(1, cores - 1)
    count = memory_bytes // processes // _MEMORY_PER_CONNECTION_BYTES
    return min(max(count, LOWEST_CONNECTION_LIMIT), HIGHEST_CONNECTION_LIMIT)


# Descriptors for files, and for connections inside the cluster.
_RESERVED_DESCRIPTORS: Final = 256


def raise_descriptor_limit() -> int:
    """Raise this process's limit on open files and sockets. Return how many client connections it allows.

    The usual limit, 1,024, is kept low by Linux distributions for programs that use select().
    """
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    # A balancer needs a second connection, to a frontend, for each client.
    return max(1, (hard - _RESERVED_DESCRIPTORS) // 2)
