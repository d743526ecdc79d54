"""Transfers a checkpoint of a tablet to another server, as a sequence of pieces.

The pieces contain cells, not files, so they depend only on the content of the checkpoint:

    header      the fields of `Header`, 8 bytes each, little-endian
    meta        the owner's data in the checkpoint, in pieces of up to `PIECE_BYTES`
    cells       cells in the order of keys, encoded as in a `block`, with their large values. A piece ends
                with the cell that reaches `PIECE_BYTES`
    end         after the last cell: two zero bytes, and the number of cells (8 bytes, little-endian)

Offsets count the bytes of all pieces. The sender can start at any piece, so an interrupted transfer
continues.

The receiver builds tables of its own. The manifest lists finished tables (`IncomingTablet`), with the number
of bytes that they represent. After a restart, the transfer continues there.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from struct import Struct
from typing import Final, NamedTuple

import msgspec
from twisted.internet.task import deferLater

from penncloud.platform.errors import DiskFull
from penncloud.store.lsm.background import Pacer
from penncloud.store.lsm.block import (
    RawCell,
    decode_cells,
    reference_of,
    value_bytes_of,
    value_of,
    with_reference,
    with_value,
)
from penncloud.store.lsm.entry import size_of
from penncloud.store.lsm.errors import StoreDamaged
from penncloud.store.lsm.keys import hash_key
from penncloud.store.lsm.manifest import IncomingTablet, Manifest, TableRef, TabletState
from penncloud.store.lsm.merge_job import surviving
from penncloud.store.lsm.store import Store, build_table, meta_path, read_blob, reference
from penncloud.store.lsm.table import Table

PIECE_BYTES: Final = 256 * 1024
# A table of the receiver is finished when its cells, or its large values, have this size.
_TABLE_BYTES: Final = 8 * 1024 * 1024
_TABLE_VALUE_BYTES: Final = 64 * 1024 * 1024
_HEADER: Final = Struct("<7Q")
_END_MARK: Final = b"\0\0"
_END_BYTES: Final = 10
# Known offsets of pieces. Others are found by reading the cells after the nearest one.
_MAX_OFFSETS: Final = 1000
# Cells that are read in one turn of the reactor, and that are given to the table writer together.
_RUN: Final = 500


class Header(NamedTuple):
    """The first piece. `size_bytes` is an estimate."""

    tablet: int
    lo: int
    hi: int
    version: int
    entry_epoch: int
    meta_bytes: int
    size_bytes: int


class Piece(msgspec.Struct, frozen=True):
    data: bytes
    is_last: bool


class _PieceStart(NamedTuple):
    """Where a piece with cells begins. `key` is that of its first cell."""

    offset: int
    key: bytes
    cells_before: int


class CheckpointExport:
    """Sender of a checkpoint. It holds the tables until it is closed."""

    def __init__(self, store: Store, tablet: int, state: TabletState, tables: list[Table]) -> None:
        """Take over one reference to each of `tables`. Raises TableDamaged."""
        self._store = store
        self._tables = tables
        self._high = hash_key(state.hi)
        self._meta = read_blob(store.disk, state.meta)
        size = sum(table.size_bytes + sum(table.properties.values.values()) for table in tables)
        self._header = _HEADER.pack(
            *Header(
                *(tablet, state.lo, state.hi, state.version, state.entry_epoch),
                *(len(self._meta), size),
            )
        )
        self._starts = [_PieceStart(len(self._header) + len(self._meta), hash_key(state.lo), 0)]

    async def read(self, offset: int) -> Piece:
        """Return the piece at `offset`. Raises ValueError if none starts there, TableDamaged."""
        if offset == 0:
            return Piece(self._header, False)
        start = offset - len(self._header)
        if 0 <= start < len(self._meta):
            return Piece(self._meta[start : start + PIECE_BYTES], False)
        first = await self._find(offset)
        cells, size, following = await self._cells_from(first.key)
        data = [self._with_value(cell) for cell in cells]
        count = first.cells_before + len(cells)
        if following is None:
            data.append(_END_MARK + count.to_bytes(8, "little"))
        else:
            self._remember(_PieceStart(offset + size, following, count))
        return Piece(b"".join(data), following is None)

    async def _find(self, offset: int) -> _PieceStart:
        """Return the start of the piece at `offset`."""
        index = bisect_right(self._starts, offset, key=lambda start: start.offset) - 1
        start = self._starts[max(index, 0)]
        pacer = Pacer(self._store.clock)
        while start.offset < offset:
            cells, size, following = await self._cells_from(start.key)
            if following is None:
                break
            start = _PieceStart(start.offset + size, following, start.cells_before + len(cells))
            if pacer.due():
                await pacer.rest()
                self._check_open()
        if start.offset != offset:
            raise ValueError(f"no piece of the checkpoint starts at {offset}")
        return start

    async def _cells_from(self, key: bytes) -> tuple[list[bytes], int, bytes | None]:
        """Return the cells of a piece, their size with values, and the first key of the next piece."""
        cells: list[bytes] = []
        size = 0
        for run in surviving(self._tables, key, self._high, drop_tombstones=True):
            for following, cell in run:
                if size >= PIECE_BYTES:
                    return cells, size, following
                cells.append(cell)
                size += len(cell)
                if (value := reference_of(cell)) is not None:
                    size += size_of(value) - len(value)
                if len(cells) % _RUN == 0:
                    # Not the pause of a `Pacer`, which would halve the speed of a repair.
                    await deferLater(self._store.clock, 0)
                    self._check_open()
        return cells, size, None

    def _check_open(self) -> None:
        if not self._tables:
            # Without tables, the next piece would seem to be the last one.
            raise ValueError("the transfer was closed")

    def _with_value(self, cell: bytes) -> bytes:
        value = reference_of(cell)
        return cell if value is None else with_value(cell, self._store.values.read(value))

    def _remember(self, start: _PieceStart) -> None:
        if start.offset <= self._starts[-1].offset:
            return
        if len(self._starts) >= _MAX_OFFSETS:
            del self._starts[1::2]
        self._starts.append(start)

    def close(self) -> None:
        tables, self._tables = self._tables, []
        for table in tables:
            self._store.release_table(table)


class CheckpointImport:
    """Receiver of a checkpoint of `tablet`. `received_bytes` is the offset of the next piece."""

    def __init__(self, store: Store, tablet: int, state: IncomingTablet) -> None:
        """Continue a transfer that the manifest has. Raises TableDamaged, NewerFormat."""
        self.state = state
        self.received_bytes = state.received_bytes
        self._store = store
        self.tablet = tablet
        self._meta = b""
        self._tables: list[Table] = []
        # Cells of the next table, and references to their values.
        self._cells: list[RawCell] = []
        self._cell_bytes = 0
        self._references: list[bytes] = []
        self._is_complete = False
        try:
            for ref in state.tables:
                self._tables.append(store.open_table(ref.file))
        except BaseException:
            self.close()
            raise

    @classmethod
    async def begin(
        cls, store: Store, source: str, checkpoint_no: int, data: bytes
    ) -> CheckpointImport:
        """Start a transfer from `source` with its first piece. Raises StoreDamaged, DiskError."""
        if len(data) != _HEADER.size:
            raise StoreDamaged("invalid header of a checkpoint")
        header = Header(*_HEADER.unpack(data))
        if store.disk.free_bytes() < header.size_bytes + store.options.reserve_bytes:
            raise DiskFull(f"no space for a checkpoint of {header.size_bytes} bytes")
        state = IncomingTablet(
            source,
            checkpoint_no,
            header.version,
            header.entry_epoch,
            header.lo,
            header.hi,
            header.meta_bytes,
            received_bytes=len(data),
        )
        await store.edit(lambda manifest: manifest.with_incoming(header.tablet, state))
        return cls(store, header.tablet, state)

    async def write(self, data: bytes) -> None:
        """Store the next piece.

        Raises StoreDamaged and DiskError. The transfer then continues from an earlier offset.
        """
        if 2 * self._store.disk.free_bytes() < self._store.options.reserve_bytes:
            raise DiskFull("not enough space left for a checkpoint")
        try:
            await self._write(data)
        except BaseException:
            self._forget_unfinished()
            raise

    async def _write(self, data: bytes) -> None:
        if self.state.meta_bytes and not self.state.meta:
            self._meta += data
            self.received_bytes += len(data)
            if len(self._meta) >= self.state.meta_bytes:
                await self._write_meta()
            return
        cells, end = decode_cells(data)
        await self._add(cells)
        self.received_bytes += len(data)
        if end is not None:
            # The last table is finished when the tablet is added to the engine.
            self._check_end(data[end:])
        elif self._cell_bytes >= _TABLE_BYTES or (
            sum(map(size_of, self._references)) >= _TABLE_VALUE_BYTES
        ):
            await self._finish_table()

    async def _write_meta(self) -> None:
        if len(self._meta) != self.state.meta_bytes:
            raise StoreDamaged("the pieces of a checkpoint do not match its header")
        number = await self._store.write_meta(self._meta)
        self._meta = b""
        try:
            await self._save(msgspec.structs.replace(self.state, meta=number))
        except BaseException:
            self._store.discard(meta_path(number))
            raise

    async def _add(self, cells: list[RawCell]) -> None:
        limit = self._store.options.large_value_bytes
        large = [index for index, cell in enumerate(cells) if value_bytes_of(cell[1]) >= limit]
        if large:
            references = await self._store.values.write([value_of(cells[i][1]) for i in large])
            self._references += references
            for index, value in zip(large, references, strict=True):
                key, cell = cells[index]
                cells[index] = key, with_reference(cell, value)
        self._cells += cells
        self._cell_bytes += sum(len(cell) for _key, cell in cells)

    def _check_end(self, end: bytes) -> None:
        cells = sum(ref.cells for ref in self.state.tables) + len(self._cells)
        if len(end) != _END_BYTES or int.from_bytes(end[2:], "little") != cells:
            raise StoreDamaged("cells of a checkpoint are missing")
        self._is_complete = True

    async def _finish_table(self) -> None:
        async with self._new_table() as tables:
            await self._save(msgspec.structs.replace(self.state, tables=tables))

    @asynccontextmanager
    async def _new_table(self) -> AsyncIterator[tuple[TableRef, ...]]:
        """Build a table of the received cells. The block must add the returned tables to the manifest."""
        cells = self._cells
        runs = (cells[start : start + _RUN] for start in range(0, len(cells), _RUN))
        table = await build_table(self._store, runs, len(cells))
        try:
            if table is not None:
                await table.check_in_slices(Pacer(self._store.clock))
            yield self.state.tables if table is None else (*self.state.tables, reference(table))
        except BaseException:
            if table is not None:
                self._store.release_table(table)
                self._store.discard(table.path)
            raise
        if table is not None:
            self._tables.append(table)
        self._store.values.logged(self._references, self._store.wal.position)
        self._cells, self._cell_bytes, self._references = [], 0, []

    async def _save(self, state: IncomingTablet) -> None:
        state = msgspec.structs.replace(state, received_bytes=self.received_bytes)
        await self._store.edit(lambda manifest: manifest.with_incoming(self.tablet, state))
        self.state = state

    def _forget_unfinished(self) -> None:
        """Return to the last table that the manifest has."""
        self.received_bytes = self.state.received_bytes
        self._is_complete = False
        self._store.values.logged(self._references, 0)
        self._meta = b""
        self._cells, self._cell_bytes, self._references = [], 0, []

    async def finish(self, replace: Callable[[int], None]) -> None:
        """Make the tablet a part of the engine. `replace(tablet)` removes an existing one of that number.

        Raises StoreDamaged if pieces are missing, TableDamaged, DiskError.
        """
        if not self._is_complete:
            raise StoreDamaged(f"the checkpoint of tablet {self.tablet} is not complete")
        try:
            read_blob(self._store.disk, self.state.meta)
            async with self._new_table() as tables:
                await self._add_to_engine(tables, replace)
        except BaseException:
            # The tables stay open, because they have the only references to their large values.
            self._forget_unfinished()
            raise
        self.close()

    async def _add_to_engine(
        self, tables: tuple[TableRef, ...], replace: Callable[[int], None]
    ) -> None:
        store, tablet, incoming = self._store, self.tablet, self.state
        state = TabletState(
            incoming.lo,
            incoming.hi,
            incoming.checkpoint_no,
            incoming.version,
            incoming.entry_epoch,
            log_position=store.wal.position,
            meta=incoming.meta,
            tables=tables,
        )

        def change(manifest: Manifest) -> Manifest:
            return manifest.with_tablet(tablet, state).with_incoming(tablet, None)

        def add() -> None:
            replace(tablet)
            # The tables are still open, so they are not read again.
            store.add_tablet(tablet, state)

        await store.edit(change, then=add)

    async def discard(self) -> None:
        """Delete everything that was received. Raises DiskError."""
        await self._store.edit(lambda manifest: manifest.with_incoming(self.tablet, None))
        self.close()

    def close(self) -> None:
        """Close the tables. The transfer can be continued after a restart."""
        self._forget_unfinished()
        tables, self._tables = self._tables, []
        for table in tables:
            self._store.release_table(table)
