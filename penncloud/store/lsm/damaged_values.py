"""The large values that this server cannot read, and the local steps of their repair.

A reference keeps the size and checksum of its value. So a damaged value does not affect any table, and is
repaired by writing the right bytes to the same place. `server.repair` gets them from other servers.

Damage seldom comes alone, so the other values in the file of a damaged one are checked at once.

The file `lsm/DAMAGED` keeps the list over a restart. It is one record (see `record`) with a msgpack array of
`DamagedValue`. It only saves a search: all its values are read again, and a damaged file is ignored.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from typing import Final

import msgspec
from twisted.internet.defer import Deferred, DeferredLock
from twisted.internet.task import deferLater
from twisted.logger import Logger

from penncloud.platform.errors import DiskError
from penncloud.store.damage import DamagedCell
from penncloud.store.lsm.background import Pacer
from penncloud.store.lsm.block import large_cells
from penncloud.store.lsm.entry import PutReference, size_of
from penncloud.store.lsm.errors import StoreDamaged, TableDamaged, TabletDamaged
from penncloud.store.lsm.keys import ABOVE_ALL, hash_of, pack, unpack
from penncloud.store.lsm.memtable import LargeCell, Slot, StoredCell
from penncloud.store.lsm.record import decode, encode
from penncloud.store.lsm.store import ROOT, VALUES, Store
from penncloud.store.lsm.table import Table
from penncloud.store.lsm.tablet import TabletStore, get_slot
from penncloud.store.lsm.values import DamagedValue, file_of

PATH: Final = f"{ROOT}/DAMAGED"
# Rate at which the other values of a file are checked.
_CHECK_BYTES_PER_S: Final = 32 * 1024 * 1024
# Files whose values are searched in one pass over the tables.
_MAX_FILES: Final = 16
_VALUE_FILE: Final = re.compile(rf"{VALUES}/([0-9a-f]{{8}})\.values: ")


def _tablets_with(store: Store, key: bytes) -> list[TabletStore]:
    """Return the tablets for a key. An outdated one can still exist beside the halves of its split."""
    place = hash_of(key)
    return [each for each in store.tablets.values() if each.state.lo <= place < each.state.hi]


def _slots(store: Store, row: bytes, col: bytes) -> Iterator[Slot]:
    """Yield the committed state of a cell, and the large values that uncommitted entries give it."""
    key = pack(row, col)
    for tablet in _tablets_with(store, key):
        with suppress(TabletDamaged):
            if (slot := get_slot(tablet.memtables, tablet.tables, key, tablet)) is not None:
                yield slot
        for pending in tablet.pending:
            for effect in pending.entry.effects:
                if type(effect) is PutReference and (effect.row, effect.col) == (row, col):
                    yield LargeCell(pending.entry.version, effect.reference)


def find_copy(store: Store, cell: DamagedCell) -> bytes | None:
    """Return the value that `cell` has lost, if it is intact in this store."""
    for slot in _slots(store, cell.row, cell.col):
        value = None
        if type(slot) is StoredCell:
            value = slot.value
        elif type(slot) is LargeCell and slot.version == cell.version:
            value = store.values.try_read(cell.row, cell.col, slot)
        if value is not None and slot.version == cell.version and cell.matches(value):
            return value
    return None


class DamagedValues:
    """Checks, repairs and stores the values that reads of `store` have reported as damaged."""

    _log = Logger()

    def __init__(self, store: Store) -> None:
        self._store = store
        self._values = store.values
        # By reference. A value leaves when it is read successfully.
        self.found = store.values.damaged
        self._saved: set[bytes] = set()
        self._saving = DeferredLock()
        self._unchecked_files: set[int] = set()
        self._checking = DeferredLock()
        self._is_closed = False

    def load(self) -> None:
        """Read the stored list. Call this after the manifest is open, and before its tablets are."""
        store = self._store
        for number, state in store.manifest.tablets.items():
            # 0.8 marks the whole tablet for a damaged value, and so does a failed repair.
            if named := _VALUE_FILE.match(state.spoiled):
                self._unchecked_files.add(int(named[1], 16))
                unmarked = msgspec.structs.replace(state, spoiled="")
                store.manifest = store.manifest.with_tablet(number, unmarked)
        if not store.disk.exists(PATH):
            return
        self._saved = {b""}  # Differs from any list, so that the file is replaced.
        with suppress(DiskError, msgspec.DecodeError):
            if (record := decode(store.disk.read(PATH), 0, 0)) is not None:
                for value in msgspec.msgpack.decode(record.payload, type=list[DamagedValue]):
                    value.is_file_checked = False  # The check may have been interrupted.
                    self.found[value.reference] = value

    async def save(self) -> None:
        """Store the list if it has changed. Raises DiskError."""
        async with self._saving:
            references = set(self.found)
            if references == self._saved or self._is_closed:
                return
            if references:
                data = msgspec.msgpack.encode(list(self.found.values()))
                await self._store.disk.replace(PATH, b"".join(encode([data], 0, 0)))
            else:
                self._store.disk.remove(PATH)
            self._saved = references

    async def purge(self) -> None:
        """Remove the keys of deleted cells from the stored list. Raises DiskError."""
        pacer = Pacer(self._store.clock)
        for value in list(self.found.values()):
            self.forget_if_unused(value)
            if pacer.due():
                await pacer.rest()
        await self.save()

    async def close(self) -> None:
        self._is_closed = True
        for lock in (self._checking, self._saving):
            async with lock:
                pass

    # -- single values ------------------------------------------------------------------------

    def is_current(self, value: DamagedValue) -> bool:
        """Return whether the cell still has this value."""
        return value.slot in _slots(self._store, value.row, value.col)

    def forget_if_unused(self, value: DamagedValue) -> bool:
        """Forget a value that was overwritten or deleted. Return whether it was."""
        if self.is_current(value) or self._may_be_arriving(value):
            return False
        self.found.pop(value.reference, None)
        return True

    def _may_be_arriving(self, value: DamagedValue) -> bool:
        """Return whether the value may belong to a tablet that is being received."""
        store, number = self._store, file_of(value.reference)
        refs = [ref for state in store.manifest.incoming.values() for ref in state.tables]
        tables = [store.tables[ref.file] for ref in refs if ref.file in store.tables]
        return self._values.is_pinned(number) or any(number in t.properties.values for t in tables)

    async def is_readable(self, value: DamagedValue) -> bool:
        """Read a value again, from the disk itself."""
        self._values.reopen(value.reference)
        return await self._values.try_load(value.row, value.col, value.slot) is not None

    def find_copy(self, cell: DamagedCell) -> bytes | None:
        """Return the value that `cell` has lost at another server, if it is intact here."""
        return find_copy(self._store, cell)

    async def restore(self, value: DamagedValue, data: bytes) -> bool:
        """Write the intact `data` in place of a value. Return whether the damage is gone."""
        if self._is_closed or self.forget_if_unused(value):
            return True
        try:
            await self._values.overwrite(value.reference, data, self._store.wal.position)
        except DiskError as error:
            self._log.warn("cannot repair a value: {error}", error=error)
            return False
        if self._is_closed or not await self.is_readable(value):
            return False
        self._store.metrics.repaired_values.inc()
        return True

    def mark_tablets(self, value: DamagedValue) -> None:
        """Mark the value's whole tablet as damaged, so that another replica takes over and replaces it."""
        for tablet in _tablets_with(self._store, pack(value.row, value.col)):
            tablet.add_corrupt_block(StoreDamaged(value.reason))

    # -- whole files --------------------------------------------------------------------------

    def check_file_of(self, value: DamagedValue) -> None:
        """Check the other values in the file of a damaged one, in the background."""
        if not value.is_file_checked:
            value.is_file_checked = True
            self._unchecked_files.add(file_of(value.reference))
            self.check_files()

    def check_files(self) -> None:
        """Start to check the files that wait for it."""
        if self._unchecked_files and not self._checking.locked:
            checked = Deferred.fromCoroutine(self._check_files())
            checked.addErrback(lambda failure: self._log.failure("cannot check values", failure))

    async def _check_files(self) -> None:
        async with self._checking:
            while self._unchecked_files and not self._is_closed:
                files = set(sorted(self._unchecked_files)[:_MAX_FILES])
                try:
                    with suppress(DiskError):  # The next write reports it.
                        await self._values.stop_appending_to(files)
                    for key, slot in await self._find_cells(files):
                        await self._check(key, slot)
                finally:
                    self._unchecked_files -= files

    async def _check(self, key: bytes, slot: LargeCell) -> None:
        if self._is_closed:
            return
        if slot.reference not in self.found:
            await self._values.try_load(*unpack(key), slot)
        if slot.reference in self.found:
            self.found[slot.reference].is_file_checked = True
        await deferLater(self._store.clock, size_of(slot.reference) / _CHECK_BYTES_PER_S)

    async def _find_cells(self, files: Collection[int]) -> list[tuple[bytes, LargeCell]]:
        """Return the cells whose values are in `files`."""
        store, pacer = self._store, Pacer(self._store.clock)
        memtables = [each for tablet in store.tablets.values() for each in tablet.memtables]
        cells = [cell for each in memtables for cell in each.large_cells()]
        cells = [(key, slot) for key, slot in cells if file_of(slot.reference) in files]
        tables = [
            table.retain()
            for table in store.tables.values()
            if not table.properties.values.keys().isdisjoint(files)
        ]
        try:
            for run in (run for table in tables for run in _large_cells(table)):
                cells += [(key, slot) for key, slot in run if file_of(slot.reference) in files]
                if pacer.due():
                    await pacer.rest()
                    if self._is_closed:
                        break
        finally:
            for table in tables:
                store.release_table(table)
        return cells


def _large_cells(table: Table) -> Iterator[list[tuple[bytes, LargeCell]]]:
    with suppress(TableDamaged):  # The scrub reports it, and reads the rest.
        yield from map(large_cells, table.raw_runs(b"", ABOVE_ALL))
