"""Value files: large values, which are written only once.

A value of at least `large_value_bytes` is appended to a value file before the log entry that writes it. The
log, the memtable and the tables contain a reference instead, so flushes, compactions and splits do not copy
the value.

A reference has 16 bytes: number of the file, offset, size and CRC-32C of the value (4 bytes each,
little-endian). Value files contain only values. `value_collector` frees the space of values without
references. `damaged_values` deals with those that cannot be read.
"""

from __future__ import annotations

from collections import Counter, OrderedDict
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from struct import Struct
from typing import Final

import google_crc32c
import msgspec
from twisted.internet.defer import DeferredLock

from penncloud.platform.disks.disk import AppendFile, Disk, ReadFile
from penncloud.platform.errors import DiskError
from penncloud.store.damage import DamagedCell
from penncloud.store.lsm.entry import Entry, PutEffect, PutReference, size_of
from penncloud.store.lsm.errors import TableDamaged, TabletDamaged
from penncloud.store.lsm.memtable import LargeCell

REFERENCE: Final = Struct("<IIII")
# Files that are kept open for reading.
_MAX_OPEN: Final = 64
# Damaged values that are remembered. Others are found again when these are repaired or deleted.
MAX_DAMAGED: Final = 100_000
# Beginnings of values whose checksums are remembered.
_MAX_STARTS: Final = 4096
# Values for which one page waits, so that it is ready before its client gives up. With the default sizes,
# only a page of truncated values can have so many.
MAX_LOADS: Final = 48


def path_of(directory: str, number: int) -> str:
    return f"{directory}/{number:08x}.values"


def file_of(reference: bytes) -> int:
    """Return the number of the file with a value."""
    return int.from_bytes(reference[:4], "little")


class DamagedValue(msgspec.Struct, eq=False):
    """A cell's value that this server could not read, and the state of its repair.

    `is_read_error`: the disk gave an error instead of wrong data, which may pass.
    `is_final`: the last attempt has shown that no member has a copy, so clients need not wait for a repair.
    """

    row: bytes
    col: bytes
    version: int
    reference: bytes
    reason: str = ""
    is_read_error: bool = False
    failed_attempts: int = 0
    attempted_at: float = float("-inf")
    is_file_checked: bool = False
    is_final: bool = False

    @property
    def slot(self) -> LargeCell:
        return LargeCell(self.version, self.reference)

    @property
    def cell(self) -> DamagedCell:
        _, _, size, crc = REFERENCE.unpack(self.reference)
        return DamagedCell(self.row, self.col, self.version, size, crc)


class ValueDamaged(TabletDamaged):
    """One large value cannot be read. The rest of its tablet is not affected."""

    def __init__(self, tablet: int, value: DamagedValue) -> None:
        super().__init__(tablet, value.reason)
        self.args = (f"a value in tablet {tablet} is damaged: {value.reason}",)
        self.value = value


class NotCached(Exception):
    """A read needs the first `size_bytes` of a value from the disk, see `cached_reads`.

    `ends_page`: the request has waited for so many values that it should return the cells before this one.
    """

    def __init__(self, reference: bytes, size_bytes: int, ends_page: bool = False) -> None:
        self.ends_page = ends_page
        self.reference = reference
        self.size_bytes = size_bytes


class ValueReader:
    """Reads values by their references.

    `damaged` has the values that were reported and not read since, by reference. `on_damage` is called with
    each report, and with whether a client wants the value. Unless `keeps_cached`, a value leaves the page
    cache when it has been read.
    """

    def __init__(self, disk: Disk, directory: str) -> None:
        self._disk = disk
        self._directory = directory
        self._open: OrderedDict[int, ReadFile] = OrderedDict()
        self._start_checksums: dict[tuple[bytes, int], int] = {}
        # Set by `cached_reads`: whether `read` may wait for the disk, and the results of reads in threads,
        # by reference and size.
        self.may_block = True
        self.loaded: dict[tuple[bytes, int], bytes | TableDamaged] = {}
        self.keeps_cached = True
        # How many of these the current request has used.
        self.used_loads = 0
        self.damaged: dict[bytes, DamagedValue] = {}
        self.on_damage: Callable[[DamagedValue, bool], None] = lambda _value, _is_wanted: None

    def path(self, number: int) -> str:
        return path_of(self._directory, number)

    def read(self, reference: bytes) -> bytes:
        """Return a value. Raises TableDamaged if it cannot be read or has changed, NotCached."""
        return self._read(reference, self.may_block)

    async def load(self, reference: bytes) -> bytes:
        """Return a value from the page cache, or else read it in a thread. Raises TableDamaged."""
        with suppress(NotCached):
            return self._read(reference, may_block=False)
        return await self.read_in_thread(reference)

    async def read_in_thread(self, reference: bytes) -> bytes:
        """Return a value. Raises TableDamaged."""
        number, offset, size, _ = REFERENCE.unpack(reference)
        with self._reading(number, offset):
            data = await self._disk.read_in_thread(self.path(number), offset, size)
        return self._verified(reference, data)

    def _read(self, reference: bytes, may_block: bool) -> bytes:
        number, offset, size, _ = REFERENCE.unpack(reference)
        with self._reading(number, offset):
            file = self._file(number)
            data = file.pread(offset, size) if may_block else file.pread_cached(offset, size)
        if data is None:
            raise NotCached(reference, size)
        return self._verified(reference, data)

    @contextmanager
    def _reading(self, number: int, offset: int) -> Iterator[None]:
        try:
            yield
        except FileNotFoundError:
            raise TableDamaged(self.path(number), offset, "missing") from None
        except DiskError as error:
            raise TableDamaged(self.path(number), offset, str(error)) from error

    def _verified(self, reference: bytes, data: bytes) -> bytes:
        number, offset, size, crc = REFERENCE.unpack(reference)
        if len(data) != size:
            raise TableDamaged(self.path(number), offset, "the file is too short")
        if google_crc32c.value(data) != crc:
            raise TableDamaged(self.path(number), offset, "the checksum of a value does not match")
        if self.damaged:
            self.damaged.pop(reference, None)
        if not self.keeps_cached:
            # Only whole blocks of the cache go, and these can be larger than a value.
            self._file(number).evict(0, offset + size)
        return data

    def read_start(self, reference: bytes, size_bytes: int) -> bytes:
        """Return the first bytes of a value. Raises TableDamaged, NotCached."""
        size_bytes = min(size_bytes, size_of(reference))
        loaded = self.loaded.get((reference, size_bytes))
        if isinstance(loaded, TableDamaged):
            raise loaded
        if loaded is not None:
            self.used_loads += 1
            return loaded
        try:
            return self._read_start(reference, size_bytes)
        except NotCached:
            raise NotCached(reference, size_bytes, self.used_loads >= MAX_LOADS) from None

    def _read_start(self, reference: bytes, size_bytes: int) -> bytes:
        """Read the first bytes of a value. The checksum covers all of it, so the first call reads all."""
        if size_bytes >= size_of(reference):
            return self.read(reference)
        if not size_bytes:
            return b""
        checksums = self._start_checksums
        if (crc := checksums.get((reference, size_bytes))) is not None:
            number, offset, _, _ = REFERENCE.unpack(reference)
            with suppress(TableDamaged):
                return self.read(REFERENCE.pack(number, offset, size_bytes, crc))
        start = self.read(reference)[:size_bytes]
        if len(checksums) >= _MAX_STARTS:
            checksums.clear()
        checksums[reference, size_bytes] = google_crc32c.value(start)
        return start

    def try_read(self, row: bytes, col: bytes, slot: LargeCell) -> bytes | None:
        """Return the value of a cell, or report it as damaged and return None."""
        try:
            return self.read(slot.reference)
        except TableDamaged as error:
            self.report(row, col, slot, error)
            return None

    async def try_load(self, row: bytes, col: bytes, slot: LargeCell) -> bytes | None:
        """Like `try_read`, but the reactor does not wait for the disk."""
        try:
            return await self.load(slot.reference)
        except TableDamaged as error:
            self.report(row, col, slot, error)
            return None

    def report(
        self, row: bytes, col: bytes, slot: LargeCell, error: TableDamaged, is_wanted: bool = False
    ) -> DamagedValue:
        """Record that the value of a cell cannot be read."""
        value = self.damaged.get(slot.reference)
        if value is None:
            value = DamagedValue(row, col, slot.version, slot.reference)
            if len(self.damaged) >= MAX_DAMAGED:
                if not is_wanted:
                    return value
                self.damaged.popitem()
            self.damaged[slot.reference] = value
        value.reason = str(error)
        value.is_read_error = isinstance(error.__cause__, DiskError)
        self.on_damage(value, is_wanted)
        return value

    def evict(self, entries: Sequence[Entry]) -> None:
        """Remove the large values of entries from the page cache."""
        for entry in entries:
            for effect in entry.effects:
                if type(effect) is PutReference:
                    self._evict(effect.reference)

    def _evict(self, reference: bytes) -> None:
        number, offset, size, _ = REFERENCE.unpack(reference)
        with suppress(FileNotFoundError, DiskError):  # The next read reports it.
            self._file(number).evict(offset, size)

    def reopen(self, reference: bytes) -> None:
        """Make the next read of a value use the disk, and the file that has its path now."""
        self.forget(file_of(reference))
        self._evict(reference)

    def _file(self, number: int) -> ReadFile:
        file = self._open.get(number)
        if file is None:
            file = self._disk.open_read(self.path(number))
            self._open[number] = file
            if len(self._open) > _MAX_OPEN:
                self._open.popitem(last=False)[1].close()
        else:
            self._open.move_to_end(number)
        return file

    def forget(self, number: int) -> None:
        """Close a file that is removed."""
        file = self._open.pop(number, None)
        if file is not None:
            file.close()

    def close(self) -> None:
        for number in list(self._open):
            self.forget(number)


class ValueFiles(ValueReader):
    """All value files of a server. Values are appended to the active one, until it has `file_bytes`."""

    def __init__(
        self, disk: Disk, directory: str, new_number: Callable[[], int], file_bytes: int
    ) -> None:
        super().__init__(disk, directory)
        self._new_number = new_number
        self._file_bytes = file_bytes
        self._active: AppendFile | None = None
        self._active_number = 0
        # For each file, the last log position of an entry that refers to it.
        self._used_until: dict[int, int] = {}
        # Files with new values whose references are not yet in the log or a table of the manifest.
        self._pins: Counter[int] = Counter()
        self._lock = DeferredLock()

    def open(self, numbers: Sequence[int], log_end: int) -> None:
        """Register the files that exist. Entries up to `log_end` can refer to them."""
        self._used_until = dict.fromkeys(numbers, log_end)

    @property
    def count(self) -> int:
        return len(self._used_until)

    @property
    def numbers(self) -> set[int]:
        return set(self._used_until)

    async def write(self, values: Sequence[bytes]) -> list[bytes]:
        """Make values durable and return their references. Call `logged` with these afterwards.

        Raises DiskError.
        """
        async with self._lock:
            return await self._write(values)

    async def _write(self, values: Sequence[bytes]) -> list[bytes]:
        references: list[bytes] = []
        position = 0
        try:
            while position < len(values):
                file = await self._writable_file()
                number = self._active_number
                while position < len(values) and file.size_bytes < self._file_bytes:
                    value = values[position]
                    offset = file.append(value)
                    references.append(
                        REFERENCE.pack(number, offset, len(value), google_crc32c.value(value))
                    )
                    self._pins[number] += 1
                    position += 1
                await file.sync()
        except BaseException:
            self.logged(references, 0)
            raise
        return references

    async def _writable_file(self) -> AppendFile:
        file = self._active
        if file is not None and file.size_bytes < self._file_bytes:
            return file
        if file is not None:
            self._active = None
            await file.close()
        number = self._new_number()
        file = self._disk.create(self.path(number))
        self._used_until[number] = 0
        # From now on, because the file must not be removed during the sync.
        self._active_number = number
        try:
            await self._disk.sync_dir(self._directory)
        except BaseException:
            self._active_number = 0
            # Nothing refers to it, so it is removed later.
            file.close().addErrback(lambda failure: failure.trap(DiskError))
            raise
        self._active = file
        return file

    def logged(self, references: Sequence[bytes], position: int) -> None:
        """Stop protecting freshly written large values from cleanup, once their log write has ended.

        The references are now in the log up to `position`, in a table, or abandoned.
        """
        for reference in references:
            number = file_of(reference)
            self._used_until[number] = max(self._used_until[number], position)
            self._pins[number] -= 1

    def is_pinned(self, number: int) -> bool:
        """Return whether a file has new values whose references are not yet stored."""
        return self._pins[number] > 0

    async def overwrite(self, reference: bytes, value: bytes, log_position: int) -> None:
        """Write a damaged value to its place again, even if its file is missing. Raises DiskError."""
        number, offset, _, _ = REFERENCE.unpack(reference)
        self._used_until.setdefault(number, log_position)
        self._pins[number] += 1
        try:
            await self._disk.overwrite(self.path(number), offset, value)
        finally:
            self._pins[number] -= 1

    def relocated(self, entries: Sequence[Entry], position: int) -> None:
        """Record that entries have been written to the log again, at `position`."""
        for entry in entries:
            for effect in entry.effects:
                if type(effect) is PutReference:
                    number = file_of(effect.reference)
                    self._used_until[number] = max(self._used_until.get(number, 0), position)

    def unused_by_log(self, needed_from: int) -> list[int]:
        """Return the files to which no entry at or above a log position refers, or will refer."""
        return [
            number
            for number, position in self._used_until.items()
            if position < needed_from and not self._pins[number] and number != self._active_number
        ]

    def used_until(self, numbers: Collection[int]) -> int:
        """Return the last log position of an entry that refers to one of these files."""
        return max(self._used_until[number] for number in numbers)

    def allocated_bytes(self, number: int) -> int:
        """Return the space that a file takes, or 0 if it is missing."""
        try:
            return self._disk.allocated_bytes(self.path(number))
        except FileNotFoundError:
            return 0

    def size_bytes(self, number: int) -> int:
        """Return the size of a file, or 0 if it is missing."""
        try:
            return self._disk.size_bytes(self.path(number))
        except FileNotFoundError:
            return 0

    def remove(self, number: int) -> None:
        """Remove a file without references. Raises DiskError."""
        self.forget(number)
        self._disk.remove(self.path(number))
        del self._used_until[number]
        self._pins.pop(number, None)

    async def stop_appending_to(self, numbers: Collection[int]) -> None:
        """Write no more values to these files. Raises DiskError."""
        if self._active_number in numbers:
            await self.close_active()

    async def close_active(self) -> None:
        """Start a new file with the next value."""
        async with self._lock:
            file, self._active, self._active_number = self._active, None, 0
            if file is not None:
                await file.close()


def large_values(entries: Sequence[Entry], at_least: int) -> list[bytes]:
    """Return the values in `entries` that belong in value files."""
    return [
        effect.value
        for entry in entries
        for effect in entry.effects
        if type(effect) is PutEffect and len(effect.value) >= at_least
    ]


def has_references(entry: Entry) -> bool:
    """Return whether `entry` refers to large values."""
    return any(type(effect) is PutReference for effect in entry.effects)


def with_values(entry: Entry, read: Callable[[bytes], bytes]) -> Entry:
    """Return the entry with values in place of references. Raises TableDamaged."""
    if not has_references(entry):
        return entry
    return entry.with_effects(
        tuple(
            PutEffect(effect.row, effect.col, read(effect.reference))
            if type(effect) is PutReference
            else effect
            for effect in entry.effects
        )
    )


def with_references(
    entries: Sequence[Entry], references: Sequence[bytes], at_least: int
) -> list[Entry]:
    """Return the entries with references in place of their large values, which `large_values` returned."""
    remaining = iter(references)
    result: list[Entry] = []
    for entry in entries:
        effects = tuple(
            PutReference(effect.row, effect.col, next(remaining))
            if type(effect) is PutEffect and len(effect.value) >= at_least
            else effect
            for effect in entry.effects
        )
        result.append(entry.with_effects(effects) if effects != entry.effects else entry)
    return result
