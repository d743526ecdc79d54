"""Quarantine: possibly uncommitted log entries that were removed from a replica.

In async replication, a client may have received an answer to such an entry. An administrator can read the
entries with `penncloud lsm quarantine`.

Each removal creates a file `quarantine/TABLET-NUMBER.entries`. Both numbers are hexadecimal with 8 digits,
and the second one increases with each file of the server. The file consists of records (see `lsm.record`).
The position of a record is its offset, and its synced position is 0. Payloads:

    first record   msgpack map {format, tablet, why, at, first, last, answered}: format version 1, the reason
                   as text, Unix time, the versions of the first and last entry, and whether clients may
                   have received answers (missing if unknown)
    others         one log entry each (see `lsm.entry`), ordered by version

If the files are larger than `max_bytes`, the oldest ones are deleted, but never the latest. A purge deletes
the files without answered entries.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Final

import msgspec
from attrs import frozen
from twisted.internet.defer import DeferredLock
from twisted.logger import Logger

from penncloud.platform.disks.disk import Disk
from penncloud.store.lsm.entry import Entry
from penncloud.store.lsm.errors import StoreDamaged, TableDamaged
from penncloud.store.lsm.record import BadRange, encode, read_records

DIRECTORY: Final = "quarantine"
FORMAT_VERSION: Final = 1
_NAME: Final = re.compile(r"([0-9a-f]{8})-([0-9a-f]{8})\.entries")
_ENTRY: Final = msgspec.msgpack.Decoder(Entry)


class Header(msgspec.Struct, frozen=True, rename={"version": "format"}):
    """The payload of a quarantine file's first record."""

    tablet: int
    why: str
    at: float
    first: int
    last: int
    version: int = FORMAT_VERSION
    answered: bool = False


@frozen
class QuarantinedFile:
    """A file of log entries that were removed from a replica and kept for an administrator to inspect.

    `damaged` describes its damage, or is "". A damaged file has no `header`.
    """

    name: str
    size_bytes: int
    header: Header | None
    damaged: str = ""


class Quarantine:
    """Keeps log entries that were removed from replicas in files, for an administrator to inspect.

    `now` returns the Unix time.
    """

    _log = Logger()

    def __init__(
        self,
        disk: Disk,
        now: Callable[[], float],
        max_bytes: int,
        read_values: Callable[[Sequence[Entry]], Sequence[Entry]] = lambda entries: entries,
        *,
        answers_early: bool = False,
    ) -> None:
        """Use the quarantine directory on `disk`.

        `read_values` replaces references in entries by the values. `answers_early`: async replication.
        """
        self._answers_early = answers_early
        self._disk = disk
        self._now = now
        self._max_bytes = max_bytes
        self._read_values = read_values
        self._lock = DeferredLock()
        # Positions in the latest file of each tablet, so that a retry does not write a duplicate.
        self._last: dict[int, tuple[tuple[int, int], ...]] = {}
        # Number of entries since the start.
        self.entries_kept = 0

    @property
    def size_bytes(self) -> int:
        """Total size of all files."""
        return sum(self._disk.size_bytes(f"{DIRECTORY}/{name}") for name in _names(self._disk))

    async def keep(self, tablet: int, entries: Sequence[Entry], why: str) -> None:
        """Save removed log entries to a new file, with a reason for the administrator.

        Raises DiskFull, DiskFailed.
        """
        positions = tuple((entry.version, entry.entry_epoch) for entry in entries)
        async with self._lock:
            if not entries or self._last.get(tablet) == positions:
                return
            disk = self._disk
            names = _names(disk)
            if not names:
                disk.makedirs(DIRECTORY)
                await disk.sync_dir("")
            number = 1 + max((_number(name) for name in names), default=0)
            path = f"{DIRECTORY}/{tablet:08x}-{number:08x}.entries"
            entries = list(map(self._with_values, entries))
            first, last = positions[0][0], positions[-1][0]
            header = Header(tablet, why, self._now(), first, last, answered=self._answers_early)
            data = _encode(header, entries)
            self._make_room(names, len(data))
            await disk.replace(path, data)
            self._last[tablet] = positions
            self.entries_kept += len(entries)
            self._log.warn(
                "tablet {tablet}: moved {count} uncommitted entries to {path}: {why}",
                tablet=tablet,
                count=len(entries),
                path=path,
                why=why,
            )

    async def purge(self, except_tablets: Collection[int]) -> bool:
        """Delete the files that cannot have the only copy of a confirmed write.

        Return whether others remain. Raises DiskError.
        """
        async with self._lock:
            # The entries of a temporary file were not removed from the log.
            names = [name for name in self._disk.listdir(DIRECTORY) if name.endswith(".tmp")]
            for name in () if self._answers_early else _names(self._disk):
                header, _, _ = _read(self._disk, name)
                if int(name[:8], 16) not in except_tablets and not (header and header.answered):
                    names.append(name)
            for name in names:
                self._disk.remove(f"{DIRECTORY}/{name}")
            if names:
                await self._disk.sync_dir(DIRECTORY)
            return bool(_names(self._disk))

    def _with_values(self, entry: Entry) -> Entry:
        try:
            return self._read_values([entry])[0]
        except TableDamaged as error:
            self._log.error("large values of removed entries are lost: {error}", error=error)
            return entry

    def _make_room(self, names: list[str], size: int) -> None:
        sizes = {name: self._disk.size_bytes(f"{DIRECTORY}/{name}") for name in names}
        total_bytes = sum(sizes.values())
        for name in sorted(names, key=_number):
            if total_bytes + size <= self._max_bytes:
                return
            self._log.warn(
                "the quarantine is larger than {size} bytes: deleting {name}",
                size=self._max_bytes,
                name=name,
            )
            self._disk.remove(f"{DIRECTORY}/{name}")
            total_bytes -= sizes[name]


def _names(disk: Disk) -> list[str]:
    return [name for name in disk.listdir(DIRECTORY) if _NAME.fullmatch(name)]


def _number(name: str) -> int:
    return int(name[9:17], 16)


def _encode(header: Header, entries: Sequence[Entry]) -> bytes:
    parts: list[bytes] = []
    position = 0
    for payload in (header, *entries):
        record = encode([msgspec.msgpack.encode(payload)], position, 0)
        position += sum(map(len, record))
        parts += record
    return b"".join(parts)


def quarantined_files(disk: Disk) -> list[QuarantinedFile]:
    """Return all files, ordered by age."""
    found = []
    for name in sorted(_names(disk), key=_number):
        size = disk.size_bytes(f"{DIRECTORY}/{name}")
        header, _, damaged = _read(disk, name)
        found.append(QuarantinedFile(name, size, None if damaged else header, damaged))
    return found


def quarantined_entries(disk: Disk, name: str) -> Iterator[Entry]:
    """Return the entries of a file, in order.

    If the file is damaged, the iterator returns the intact entries, and then raises StoreDamaged. Raises
    FileNotFoundError, DiskError.
    """
    if not _NAME.fullmatch(name):
        raise FileNotFoundError(name)
    _, entries, damaged = _read(disk, name)
    return _yield_then_raise(entries, damaged)


def _yield_then_raise(entries: list[Entry], damaged: str) -> Iterator[Entry]:
    yield from entries
    if damaged:
        raise StoreDamaged(damaged)


def _read(disk: Disk, name: str) -> tuple[Header | None, list[Entry], str]:
    """Return the header and the intact entries of a file, and why others cannot be read."""
    path = f"{DIRECTORY}/{name}"
    header: Header | None = None
    entries: list[Entry] = []
    errors: list[str] = []
    for record in read_records(disk.read(path), 0):
        if isinstance(record, BadRange):
            errors.append(f"bytes {record.start} to {record.end} are damaged")
            continue
        try:
            if record.position:
                entries.append(_ENTRY.decode(record.payload))
                continue
            header = msgspec.msgpack.decode(record.payload, type=Header)
        except msgspec.DecodeError as error:
            errors.append(str(error))
            continue
        if header.version > FORMAT_VERSION:
            supported = f"(supported: up to {FORMAT_VERSION})"
            return None, [], f"{path}: unsupported format version {header.version} {supported}"
    if not errors and (header is None or len(entries) != header.last - header.first + 1):
        errors.append("entries are missing")
    return header, entries, f"{path}: {', '.join(errors)}" if errors else ""
