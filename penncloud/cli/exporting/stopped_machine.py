"""Reads the cells in the data directory of a stopped machine, without changing a file.

A machine can have several storage servers. Each key is read from the most recent replica of its tablet, and a
damaged large value from any replica that has the same version of the cell.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from itertools import pairwise
from pathlib import Path
from typing import Final

from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.disks.real_disk import RealDisk
from penncloud.platform.errors import ConfigurationError, DiskError
from penncloud.services.backups.storage.layers import SavedCell
from penncloud.services.backups.storage.saved_table import CellSource
from penncloud.store.damage import DAMAGED
from penncloud.store.lsm import keys
from penncloud.store.lsm.content_directory import is_missing, require_contents
from penncloud.store.lsm.entry import size_of
from penncloud.store.lsm.memtable import LargeCell, StoredCell
from penncloud.store.lsm.salvage import Salvage, SalvagedTablet
from penncloud.store.lsm.store import ROOT, VALUES
from penncloud.store.server.assignment import AssignmentFile
from penncloud.store.table import BACKUP_ROW, BUCKET_MARK, StorageFailed, Unavailable

_NO_REPLICA: Final = "this machine has no replica of it"


def storage_directories(root: Path) -> list[Path]:
    """Return the directories of the storage servers in a data directory, or `root` if it is one itself."""
    return [each for each in (root, *sorted(root.glob("storage-*"))) if (each / ROOT).is_dir()]


@contextmanager
def open_machine(root: Path) -> Iterator[StoppedMachine]:
    """Yield the cells of a data directory. No server can start meanwhile. Raises ConfigurationError."""
    if Layout(root).unfinished_tables.exists():
        raise ConfigurationError(
            f"a restore has not finished in {root}; extract its backup instead"
        )
    directories = storage_directories(root)
    if not directories:
        raise ConfigurationError(
            f"{root} has no storage server, so its data is on other machines or in PostgreSQL; extract a"
            " backup instead"
        )
    with ExitStack() as stack:
        for directory in dict.fromkeys((root, *directories)):
            _hold_lock(stack, directory, root)
        for directory in directories:
            require_contents(directory)
        disks = [RealDisk(str(each), None) for each in directories]
        servers = [stack.enter_context(closing(Salvage(each))) for each in disks]
        yield StoppedMachine(directories, servers, _other_servers(directories, disks))


def _hold_lock(stack: ExitStack, directory: Path, root: Path) -> None:
    """Share a `DirectoryLock` with other readers, without writing its file."""
    try:
        file = stack.enter_context((directory / "LOCK").open("rb"))
        fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except FileNotFoundError:
        pass
    except BlockingIOError:
        raise ConfigurationError(
            f"the cloud in {root} is running. Stop it with `penncloud down`, or use a backup or"
            " `penncloud user export`"
        ) from None


def _other_servers(directories: Sequence[Path], disks: Sequence[RealDisk]) -> set[str]:
    names: set[str] = set()
    for disk in disks:
        with suppress(DiskError):
            names.update(
                x for tablet in AssignmentFile(disk).latest.tablets for x in tablet.members
            )
    # A server's own directory may have been copied under another name.
    return names - {each.name for each in directories} if len(names) > 1 else set()


class StoppedMachine(CellSource):
    """The cells of some storage servers. `others` are the servers of the cloud that are not among them."""

    def __init__(
        self, directories: Sequence[Path], servers: Sequence[Salvage], others: set[str]
    ) -> None:
        self._directories = directories
        self._servers = servers
        self._others = others
        if len(servers) > 1:  # To prefer an intact replica.
            for server in servers:
                server.check()
        replicas = [(_rank(x), x) for server in servers for x in server.tablets]
        replicas.sort(key=lambda each: each[0], reverse=True)
        bounds = [(each.bounds, each) for _, each in replicas]
        ends = {keys.hash_key(0), keys.ABOVE_ALL, *(key for pair, _ in bounds for key in pair)}
        self._ranges = list(pairwise(sorted(ends)))
        self._ends = [end for _, end in self._ranges]
        self._tablets = [
            next((each for (low, high), each in bounds if low <= start < high), None)
            for start, _ in self._ranges
        ]

    def fingerprint(self) -> str:
        """Return a text that changes when a server has run."""
        digest = hashlib.sha256()
        for directory in self._directories:
            for path in sorted((directory / ROOT).rglob("*")):
                with suppress(OSError):  # The reader reports it if it matters.
                    found = path.stat()
                    digest.update(f"{path.name} {found.st_size} {found.st_mtime_ns}".encode())
        return digest.hexdigest()

    def doubts(self) -> Iterator[str]:
        """Yield the reasons for which any item may be missing or outdated."""
        if self._others:
            yield (
                f"this is one machine of several, so {', '.join(sorted(self._others))} may have later"
                " changes"
            )
        if None in self._tablets:
            yield "this machine has no replica of a part of the data"
        for tablet in filter(None, self._tablets):
            for loss in tablet.known_losses:
                yield f"{loss.reason}, so items may be missing or outdated, or deleted ones may be back"
        with suppress(StorageFailed):
            if self.get(BACKUP_ROW, BUCKET_MARK):
                yield "the contents of files and large messages are in a bucket; extract a backup instead"

    def get(self, row: bytes, col: bytes) -> SavedCell | None:
        key, gaps = keys.pack(row, col), list[str]()
        found = list(self.between(key, key + b"\0", gaps.append))
        if gaps:
            raise StorageFailed(DAMAGED, gaps[0])
        return found[0] if found else None

    def between(
        self, low: bytes, high: bytes, on_gap: Callable[[str], None]
    ) -> Iterator[SavedCell]:
        for number in range(bisect_right(self._ends, low), len(self._ranges)):
            (start, end), tablet = self._ranges[number], self._tablets[number]
            if start >= high:
                return
            if tablet is None:
                on_gap(_NO_REPLICA)
            else:
                yield from _cells(tablet, max(low, start), min(high, end), on_gap)

    def value(self, cell: SavedCell) -> bytes:
        damage = ""
        for server in self._servers:
            found = server.get(cell.row, cell.col)
            if found is not None and (found.version, found.size_bytes) == (cell.version, cell.size):
                if found.value is not None:
                    return found.value
                damage = found.damage
        for directory in self._directories:
            if not os.path.isdir(directory / ROOT) or is_missing(directory / VALUES):
                raise Unavailable(f"{directory} can no longer be read")
        raise StorageFailed(DAMAGED, damage)


def _rank(tablet: SalvagedTablet) -> tuple[tuple[int, int], bool]:
    """Return a key by which the best replica is the greatest: its last entry, and whether it is intact."""
    return tablet.last_entry, not any(tablet.losses())


def _cells(
    tablet: SalvagedTablet, low: bytes, high: bytes, on_gap: Callable[[str], None]
) -> Iterator[SavedCell]:
    """Yield the cells of a replica, except those that a damaged table may have replaced.

    A damaged log or manifest makes all cells uncertain. They are used, and `doubts` says so.
    """

    def report_losses(first: bytes, last: bytes) -> bool:
        found = [x for x in tablet.losses() if x.kind == "table" and x.overlaps(first, last)]
        if found and first < last:
            on_gap(found[0].reason)
        return bool(found)

    for key, slot, is_certain in tablet.slots(low, high):
        report_losses(low, key)
        low = key + b"\0"
        if not is_certain and report_losses(key, low):
            continue
        if isinstance(slot, StoredCell):
            yield SavedCell(*keys.unpack(key), slot.version, len(slot.value), slot.value)
        elif isinstance(slot, LargeCell):
            yield SavedCell(*keys.unpack(key), slot.version, size_of(slot.reference))
    report_losses(low, high)
