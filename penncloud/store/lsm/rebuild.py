"""Replaces tablets of a stopped storage server with new tables, which have cells that the caller supplies.

Large values stay in their files, so the space and time follow the size of the tables. Only the new manifest
makes the change, so an interruption changes nothing. The server removes the old files when it starts.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from itertools import count
from typing import Final

from msgspec.structs import replace

from penncloud.platform.disks.disk import Disk
from penncloud.store.lsm.block import encode_cell
from penncloud.store.lsm.keys import hash_key
from penncloud.store.lsm.manifest import Manifest, TableRef, TabletState
from penncloud.store.lsm.memtable import LargeCell, StoredCell
from penncloud.store.lsm.options import EngineOptions
from penncloud.store.lsm.store import LOG, ROOT, TABLES, VALUES, table_path, write_manifest
from penncloud.store.lsm.table_writer import TableWriter
from penncloud.store.lsm.values import ValueFiles

_SYNC_BYTES: Final = 8 * 1024 * 1024

Cells = Iterator[tuple[bytes, StoredCell | LargeCell]]


class Rebuild:
    """Writes to the directory whose manifest is `manifest`. `entropy` returns random bytes."""

    def __init__(
        self,
        disk: Disk,
        manifest: Manifest,
        options: EngineOptions,
        entropy: Callable[[int], bytes],
    ) -> None:
        self._disk = disk
        self._manifest = manifest
        self._options = options
        self._entropy = entropy
        names = disk.listdir(TABLES) + disk.listdir(VALUES)
        used = (int(name.partition(".")[0], 16) for name in names)
        self._numbers = count(max([manifest.next_file, *(number + 1 for number in used)]))
        self._values = ValueFiles(disk, VALUES, self._numbers.__next__, options.value_file_bytes)

    async def run(
        self, states: Mapping[int, TabletState], cells: Callable[[bytes, bytes], Cells]
    ) -> None:
        """Give tablets these states, and the cells that `cells(first, last)` yields for their key ranges.

        Raises DiskError, and the errors of `cells`.
        """
        disk, manifest = self._disk, self._manifest
        for directory in (LOG, TABLES, VALUES):
            disk.makedirs(directory)
        await disk.sync_dir(ROOT)
        before = {directory: set(disk.listdir(directory)) for directory in (TABLES, VALUES)}
        try:
            for tablet, state in states.items():
                tables = await self._write_table(cells(hash_key(state.lo), hash_key(state.hi)))
                manifest = manifest.with_tablet(tablet, replace(state, tables=tables))
            await self._values.close_active()
            await disk.sync_dir(TABLES)
        except Exception:
            for directory, names in before.items():
                for name in set(disk.listdir(directory)) - names:
                    disk.remove(f"{directory}/{name}")
            raise
        await write_manifest(disk, replace(manifest, next_file=next(self._numbers)))

    async def _write_table(self, cells: Cells) -> tuple[TableRef, ...]:
        number = next(self._numbers)
        file = self._disk.create(table_path(number))
        writer = TableWriter(file.append, int.from_bytes(self._entropy(8), "little"), self._options)
        synced = 0
        try:
            for key, cell in cells:
                writer.add([(key, encode_cell(key, await self._with_reference(cell)))])
                if writer.size_bytes - synced >= _SYNC_BYTES:
                    synced = writer.size_bytes
                    await file.sync()
            properties = writer.finish()
        finally:
            await file.close()
        # The server removes a file without cells, because the manifest does not list it.
        return (
            () if properties is None else (TableRef(number, writer.size_bytes, properties.cells),)
        )

    async def _with_reference(self, cell: StoredCell | LargeCell) -> StoredCell | LargeCell:
        if isinstance(cell, LargeCell) or len(cell.value) < self._options.large_value_bytes:
            return cell
        [reference] = await self._values.write([cell.value])
        return LargeCell(cell.version, reference)
