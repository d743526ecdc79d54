"""Files of the storage engine: directory layout, manifest, open tablets and tables.

The modules that append, flush, compact and transfer data share one `Store`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec
from attrs import define, field
from prometheus_client import CollectorRegistry, Counter
from twisted.internet.defer import Deferred, DeferredLock
from twisted.logger import Logger

from penncloud.platform.disks.disk import AppendFile, Disk
from penncloud.platform.environment import Environment
from penncloud.platform.errors import DiskError, DiskFull
from penncloud.store.lsm.background import Pacer
from penncloud.store.lsm.block import RawCell
from penncloud.store.lsm.cache import BlockCache
from penncloud.store.lsm.cleared import Clearing
from penncloud.store.lsm.disk_space import ServerSpace, Space
from penncloud.store.lsm.entry import Entry, PutReference, encode_note
from penncloud.store.lsm.errors import NoSuchTablet, StoreDamaged, TableDamaged
from penncloud.store.lsm.legacy import OLD_DIRECTORIES
from penncloud.store.lsm.manifest import (
    Manifest,
    TableRef,
    TabletState,
    decode_manifest,
    encode_manifest,
)
from penncloud.store.lsm.memtable import Memtable
from penncloud.store.lsm.options import EngineOptions
from penncloud.store.lsm.record import decode, encode
from penncloud.store.lsm.table import Table
from penncloud.store.lsm.table_writer import TableWriter
from penncloud.store.lsm.tablet import TabletStore
from penncloud.store.lsm.values import ValueFiles, file_of
from penncloud.store.lsm.wal import WriteAheadLog, close_quietly

ROOT: Final = "lsm"
MANIFEST: Final = f"{ROOT}/MANIFEST"
_MANIFEST_COPY: Final = f"{MANIFEST}.copy"
LOG: Final = f"{ROOT}/log"
TABLES: Final = f"{ROOT}/tables"
VALUES: Final = f"{ROOT}/values"
_OLD_DIRECTORIES: Final = tuple(f"{ROOT}/{name}" for name in OLD_DIRECTORIES)
# Bytes after which a new table is synced. Limits the memory, and the time that a sync of the log has to wait.
_SYNC_BYTES: Final = 1024 * 1024


@define(eq=False)
class Batch:
    """Entries that were appended to the log together, at or after `position`."""

    entries: Sequence[Entry]
    position: int
    size_bytes: int
    done: Deferred[Sequence[Entry]] = field(factory=Deferred)


def table_path(number: int) -> str:
    return f"{TABLES}/{number:08x}.table"


def meta_path(number: int) -> str:
    return f"{TABLES}/{number:08x}.meta"


def read_blob(disk: Disk, number: int) -> bytes:
    """Return the application metadata of a checkpoint, from the file `number`. Raises TableDamaged."""
    if not number:
        return b""
    path = meta_path(number)
    try:
        data = disk.read(path)
    except FileNotFoundError:
        raise TableDamaged(path, 0, "missing") from None
    except DiskError as error:
        raise TableDamaged(path, 0, str(error)) from error
    record = decode(data, 0, 0)
    if record is None or record.end != len(data):
        raise TableDamaged(path, 0, "checksum mismatch")
    return record.payload


def read_manifest(disk: Disk) -> Manifest | None:
    """Return the manifest, from its copy if it is damaged. Return None if the directory has no data.

    Raises StoreDamaged, NewerFormat, DiskError.
    """
    try:
        return decode_manifest(disk.read(MANIFEST), MANIFEST)
    except (FileNotFoundError, StoreDamaged, DiskError) as error:
        if (copy := _read_manifest_copy(disk)) is not None:
            return copy
        if not isinstance(error, FileNotFoundError):
            raise
    if disk.listdir(LOG) or disk.listdir(TABLES):
        raise StoreDamaged(f"{MANIFEST}: missing, but the directory has other files")
    return None


def _read_manifest_copy(disk: Disk) -> Manifest | None:
    """Return the copy, unless it is damaged, or outdated because an older release has run since."""
    try:
        copy = decode_manifest(disk.read(_MANIFEST_COPY), _MANIFEST_COPY)
    except FileNotFoundError, StoreDamaged, DiskError:
        return None
    needed = [*map(table_path, copy.tables()), *map(meta_path, copy.metas())]
    if copy.log_from:
        needed.append(f"{LOG}/{copy.log_from:08x}.log")
    return copy if all(map(disk.exists, needed)) else None


async def write_manifest(disk: Disk, manifest: Manifest) -> None:
    """Replace the manifest, and then its copy. Raises DiskFull (nothing was changed), DiskFailed."""
    content = encode_manifest(manifest)
    await disk.replace(MANIFEST, content)
    try:
        await disk.replace(_MANIFEST_COPY, content)
    except DiskFull:
        with suppress(DiskFull):
            disk.remove(_MANIFEST_COPY)
            await disk.sync_dir(ROOT)


class Counters:
    """Counters of the storage engine."""

    def __init__(self, registry: CollectorRegistry) -> None:
        def counter(name: str, description: str) -> Counter:
            return Counter(f"penncloud_lsm_{name}_total", description, registry=registry)

        self.stalls = counter("stalls", "Appends that had to wait for a flush")
        self.checkpoints = counter("checkpoints", "Checkpoints created by flushes")
        self.flushed_bytes = counter("flushed_bytes", "Bytes written by flushes")
        self.compacted_bytes = counter("compacted_bytes", "Bytes written by compactions")
        self.logged_bytes = counter("logged_bytes", "Bytes written to the log")
        self.repaired_values = counter("repaired_values", "Damaged values repaired from a replica")


class Store:
    """The engine's directory on `disk`, with its open tablets and tables.

    With a `content_disk`, the value files are there.
    """

    log = Logger()

    def __init__(
        self,
        disk: Disk,
        environment: Environment,
        options: EngineOptions,
        registry: CollectorRegistry,
        content_disk: Disk | None = None,
    ) -> None:
        self.disk = disk
        self.content_disk = content_disk or disk
        self.clock: Any = environment.reactor
        self.options = options
        self.metrics = Counters(registry)
        self.wal = WriteAheadLog(disk, LOG, self.clock, options.segment_bytes, self._last_entries)
        self.manifest = Manifest()
        self.tablets: dict[int, TabletStore] = {}
        self.tables: dict[int, Table] = {}
        # Total size of the open tables.
        self.table_bytes = 0
        self.cache = BlockCache(options.block_cache_bytes)
        self.values = ValueFiles(self.content_disk, VALUES, self.new_file, options.value_file_bytes)
        self.values.keeps_cached = options.keeps_values_cached
        # Number of open snapshots.
        self.snapshots = 0
        # Entries that are in the log but not yet durable.
        self.in_flight: deque[Batch] = deque()
        # Total size of the memtables.
        self.memory_bytes = 0
        # Called with each new checkpoint.
        self.on_checkpoint: Callable[[int, TabletState], None] = lambda _tablet, _state: None
        # Called with the tablet and the reason when damage is found.
        self.on_damage: Callable[[int, str], None] = lambda _tablet, _reason: None
        # See `Manifest`. Each edit stores it.
        self.purged_at = environment.now()
        # Unused files whose removal has failed.
        self._leftovers: list[str] = []
        self._entropy = environment.entropy
        self._lock = DeferredLock()
        self._next_file = 1

    # -- manifest -----------------------------------------------------------------------------

    async def open_manifest(self) -> None:
        """Read the manifest, or create it in an empty directory. Raises StoreDamaged, NewerFormat."""
        disk = self.disk
        if (manifest := read_manifest(disk)) is not None:
            self.manifest = manifest
            # This repairs a damaged file, and completes an interrupted edit.
            with suppress(DiskFull):
                await write_manifest(disk, manifest)
            self._next_file = self.manifest.next_file
            self.purged_at = self.manifest.purged_at or 0
            self._remove_unused_files()
            if not self.content_disk.exists(VALUES):
                # Written by a version without value files.
                await self._make_value_directory()
            return
        disk.makedirs(LOG)
        disk.makedirs(TABLES)
        self.content_disk.makedirs(VALUES)
        await disk.sync_dir("")
        # The directories must be durable before the manifest, which implies that they exist.
        await disk.sync_dir(ROOT)
        self.manifest = Manifest(purged_at=int(self.purged_at) or msgspec.UNSET)
        await write_manifest(disk, self.manifest)

    async def _make_value_directory(self) -> None:
        self.content_disk.makedirs(VALUES)
        await self.content_disk.sync_dir(ROOT)

    def open_values(self, logged: Iterable[Entry]) -> None:
        """Register the existing value files. The log must be open, and has the entries `logged`."""
        names = self.content_disk.listdir(VALUES)
        numbers = [int(name.partition(".")[0], 16) for name in names]
        self.values.open(numbers, self.wal.position - 1)
        # The number of a missing file must not be used again, because its values are repaired in place.
        effects = (effect for entry in logged for effect in entry.effects)
        numbers += [file_of(each.reference) for each in effects if type(each) is PutReference]
        self._next_file = max([self._next_file, *(number + 1 for number in numbers)])

    def _remove_unused_files(self) -> None:
        """Remove files of interrupted flushes and compactions, and of old versions."""
        for old in _OLD_DIRECTORIES:
            for directory in self.disk.listdir(old):
                for name in self.disk.listdir(f"{old}/{directory}"):
                    self.discard(f"{old}/{directory}/{name}")
                self.discard(f"{old}/{directory}")
        needed = {table_path(ref) for ref in self.manifest.tables()}
        needed |= {meta_path(number) for number in self.manifest.metas()}
        for name in self.disk.listdir(TABLES):
            if f"{TABLES}/{name}" not in needed:
                self.discard(f"{TABLES}/{name}")

    async def edit(
        self,
        change: Callable[[Manifest], Manifest],
        flushed: Collection[Memtable] = (),
        then: Callable[[], None] = lambda: None,
    ) -> None:
        """Replace the manifest with `change(manifest)`, and remove the files that it no longer needs.

        `change` may raise an exception. `flushed` are the memtables whose cells are in the new tables.
        `then` is called before the next edit. Raises DiskFull (nothing was changed), DiskFailed.
        """
        async with self._lock:
            await self._edit(change, flushed)
            then()

    async def _edit(
        self, change: Callable[[Manifest], Manifest], flushed: Collection[Memtable]
    ) -> None:
        old = self.manifest
        new = msgspec.structs.replace(
            self._with_known_damage(old, change(old)),
            next_file=self._next_file,
            purged_at=int(self.purged_at) or msgspec.UNSET,
            log_from=self.wal.floor(self.needed_from(flushed)),
        )
        await write_manifest(self.disk, new)
        self.manifest = new
        for tablet, store in self.tablets.items():
            store.state = new.tablets.get(tablet, store.state)
        self.wal.remove_before(new.log_from << 32)
        for number in old.tables() - new.tables():
            self.discard(table_path(number))
            if number in self.tables:
                self.tables[number].is_removed = True
        for number in old.metas() - new.metas():
            self.discard(meta_path(number))

    def _with_known_damage(self, old: Manifest, new: Manifest) -> Manifest:
        """Add damage that could not be stored earlier because the disk was full.

        This edit may remove the part of the log in which the damage was found.
        """
        for tablet, store in self.tablets.items():
            state = new.tablets.get(tablet)
            if store.damaged and state is old.tablets.get(tablet) and state and not state.damaged:
                state = msgspec.structs.replace(state, damaged=store.damaged)
                new = new.with_tablet(tablet, state)
        return new

    def needed_from(self, flushed: Collection[Memtable] = ()) -> int:
        """Return the oldest log position that is still needed. For `flushed`, see `edit`."""
        needed = [self.wal.position]
        if self.in_flight:
            needed.append(self.in_flight[0].position)
        for store in self.tablets.values():
            if store.damaged:
                # Its entries cannot be used any more, so they must not keep the log.
                continue
            position = store.needed_from(flushed)
            if position is not None:
                needed.append(position)
        for tablet, state in self.manifest.tablets.items():
            if tablet not in self.tablets and not state.damaged:
                # The tablet is not open yet. Only the log has the entries after its checkpoint.
                needed.append(state.log_position)
        return min(needed)

    def uncommitted_from(self, store: TabletStore) -> int:
        """Return the position from which the log has the uncommitted entries of a tablet."""
        if store.pending:
            return store.pending[0].position
        return self.in_flight[0].position if self.in_flight else self.wal.position

    def _last_entries(self) -> bytes:
        """Return a write-ahead log record that names the last entry of each tablet.

        If the log is damaged, recovery uses it to find out which tablets have lost entries.
        """
        note = {
            tablet: store.last_durable
            for tablet, store in self.tablets.items()
            # While entries are being made void, `pending` may differ from the log.
            if not store.damaged and not store.voiding
        }
        for batch in self.in_flight:
            for entry in batch.entries:
                if entry.tablet in note:
                    note[entry.tablet] = (entry.version, entry.entry_epoch)
        return encode_note(note)

    # -- files --------------------------------------------------------------------------------

    def space(self) -> ServerSpace:
        data = Space.of(self.disk, self.options.reserve_bytes)
        if self.content_disk is self.disk:
            return ServerSpace(data)
        return ServerSpace(data, Space.of(self.content_disk, self.options.content_reserve_bytes))

    @property
    def space_is_low(self) -> bool:
        """Whether a disk has less free space than its reserve."""
        return self.space().is_low

    def discard(self, path: str) -> None:
        """Remove an unused file. If that fails, it is removed at the next start or purge."""
        try:
            self.disk.remove(path)
        except DiskError as error:
            self.log.warn("cannot remove unused file {path}: {error}", path=path, error=error)
            self._leftovers.append(path)

    def remove_leftovers(self) -> None:
        """Remove unused files whose removal has failed. Raises DiskError."""
        self.wal.remove_leftovers()
        while self._leftovers:
            self.disk.remove(self._leftovers[0])
            del self._leftovers[0]

    def new_file(self) -> int:
        """Allocate the number of a new table, value or meta file."""
        number, self._next_file = self._next_file, self._next_file + 1
        return number

    def salt(self) -> int:
        """Return a random 64-bit number for the checksums of a new table."""
        return int.from_bytes(self._entropy(8), "little")

    def open_table(self, number: int) -> Table:
        """Return an open table. The caller must release it. Raises TableDamaged, NewerFormat."""
        table = self.tables.get(number)
        if table is None:
            table = Table(self.disk, table_path(number), number, self.cache)
            self.tables[number] = table
            self._add_table_bytes(table.size_bytes)
            return table
        return table.retain()

    def release_table(self, table: Table) -> None:
        if table.release():
            self.tables.pop(table.number, None)
            self._add_table_bytes(-table.size_bytes)

    def _add_table_bytes(self, size_bytes: int) -> None:
        self.table_bytes += size_bytes
        self.cache.limit_bytes = self.options.cache_bytes(self.table_bytes)

    async def write_meta(self, blob: bytes) -> int:
        """Write a checkpoint's application metadata to a new file, and return the file's number.

        Return 0 if `blob` is empty.
        """
        if not blob:
            return 0
        number = self.new_file()
        file = self.disk.create(meta_path(number))
        try:
            file.append(encode([blob], 0, 0))
            await file.sync()
            await self.disk.sync_dir(TABLES)
        except BaseException:
            self.discard(meta_path(number))
            raise
        finally:
            close_quietly(file)
        return number

    # -- tablets ------------------------------------------------------------------------------

    def tablet(self, tablet: int) -> TabletStore:
        """Return an open tablet. Raises NoSuchTablet."""
        store = self.tablets.get(tablet)
        if store is None:
            raise NoSuchTablet(tablet)
        return store

    def is_open(self, tablet: TabletStore) -> bool:
        """Return whether a tablet has been neither dropped nor replaced."""
        return self.tablets.get(tablet.tablet) is tablet

    def add_tablet(self, tablet: int, state: TabletState) -> TabletStore:
        """Open a tablet of the manifest. It is marked as damaged if a table is. Raises NewerFormat."""
        store = TabletStore.from_checkpoint(tablet, state, self._on_damage, self.values)
        self.tablets[tablet] = store
        try:
            for ref in state.tables:
                store.tables.append(self.open_table(ref.file))
        except TableDamaged as error:
            store.mark_damaged(str(error))
        return store

    def remove_tablet(self, tablet: int) -> None:
        """Close a tablet that is no longer in the manifest."""
        for table in self.tablets.pop(tablet).tables:
            self.release_table(table)
        self.update_memory_bytes()

    def _on_damage(self, store: TabletStore, reason: str) -> None:
        """Report damage, and store it in the manifest."""
        self.log.critical(
            "tablet {tablet} is damaged: {reason}", tablet=store.tablet, reason=reason
        )
        if reason != store.damage:
            # The manifest only has the first corrupt block.
            return
        self.on_damage(store.tablet, reason)

        def change(manifest: Manifest) -> Manifest:
            state = manifest.tablets.get(store.tablet)
            if state is None or not self.is_open(store):
                return manifest
            known = msgspec.structs.replace(state, damaged=store.damaged, spoiled=store.spoiled)
            return manifest.with_tablet(store.tablet, known)

        # If the disk is full, the next edit stores `damaged`. A corrupt block will be found again.
        Deferred.fromCoroutine(self.edit(change)).addErrback(
            lambda failure: failure.trap(DiskError)
        )

    def update_memory_bytes(self) -> None:
        """Recompute `memory_bytes` after memtables were removed."""
        self.memory_bytes = sum(store.memory_bytes for store in self.tablets.values())


def reference(table: Table, after: int = 0) -> TableRef:
    """Return the `TableRef` that describes a table file in the manifest."""
    return TableRef(table.number, table.size_bytes, table.properties.cells, after)


async def build_table(
    store: Store, runs: Iterator[list[RawCell]], clearing: Clearing | None = None
) -> Table | None:
    """Write cells, in the order of keys, to a new table file. Return None if there are none.

    Raises DiskError, TableDamaged if the new file cannot be read, and the exceptions of `runs`. The file is
    then removed.
    """
    number = store.new_file()
    path = table_path(number)
    file = store.disk.create(path, background=True)
    try:
        writer = TableWriter(file.append, store.salt(), store.options)
        await _write_cells(file, writer, runs, Pacer(store.clock))
        properties = writer.finish(clearing)
        await file.sync()
        await store.disk.sync_dir(TABLES)
    except BaseException:
        close_quietly(file)
        store.discard(path)
        raise
    close_quietly(file)
    if properties is None:
        store.discard(path)
        return None
    try:
        return store.open_table(number)
    except BaseException:
        store.discard(path)
        raise


async def _write_cells(
    file: AppendFile, writer: TableWriter, runs: Iterator[list[RawCell]], pacer: Pacer
) -> None:
    synced = 0
    for run in runs:
        writer.add(run)
        if writer.size_bytes - synced >= _SYNC_BYTES:
            synced = writer.size_bytes
            await file.sync()
            pacer.restart()
        elif pacer.due():
            await pacer.rest()
