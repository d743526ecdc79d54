"""A table on saved cells, through which the services read a backup or the files of a stopped server.

Cells are read from their source when they are needed. The table can be changed, because services convert old
data when they open it: the row is then copied to a temporary database without a name, but not its large
values. The source is never changed.

A cell that is damaged counts as absent, so that all others can be read, and its row is reported.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Iterable, Iterator
from itertools import chain, islice
from typing import Final, TypeAlias

import msgspec

from penncloud.services.backups.storage.layers import SavedCell
from penncloud.store.client.mutations import MutationMethods
from penncloud.store.client.reads import ReadMethods
from penncloud.store.damage import DAMAGED
from penncloud.store.lsm import keys
from penncloud.store.lsm.entry import PutEffect
from penncloud.store.server.decide import NO_CELL, CellState, decide
from penncloud.store.table import BLOB_ROWS, Cell, Page, StorageFailed, Subscription
from penncloud.store.wire.limits import MAX_SCAN_BYTES, MAX_SCAN_CELLS
from penncloud.store.wire.messages import GetMany, Mutation, Reply

_DECODER: Final = msgspec.msgpack.Decoder(SavedCell)
_SELECT: Final = "SELECT cell FROM cells WHERE row = ? AND col "
# A source is read forward. To scan a longer range in reverse, its row is copied.
_MAX_REVERSED_CELLS: Final = 2000

# Receives a row that may lack cells, and the reason. The row is empty if it is not known.
OnDamage: TypeAlias = Callable[[bytes, str], None]


def refuse_damage(_row: bytes, reason: str) -> None:
    """Raise StorageFailed. It is the `OnDamage` of callers that need all cells."""
    raise StorageFailed(DAMAGED, reason)


def describe_damage(row: bytes, reason: str) -> str:
    records = f"records of {row.decode(errors='replace')}" if row else "records"
    return f"{records} are unreadable, so items may be missing ({reason})"


class CellSource:
    """The saved cells of a `SavedTable`. This base class has none.

    The methods block, and raise Unavailable if the source cannot be reached.
    """

    def get(self, row: bytes, col: bytes) -> SavedCell | None:
        """Return a cell, or None if it does not exist. Raises StorageFailed if that cannot be told."""
        return None

    def between(
        self, low: bytes, high: bytes, on_gap: Callable[[str], None]
    ) -> Iterator[SavedCell]:
        """Yield the cells with low <= key < high in order, and give `on_gap` the reason if some may lack."""
        return iter(())

    def value(self, cell: SavedCell) -> bytes:
        """Return a value that is not in its cell. Raises StorageFailed if it is damaged."""
        raise NotImplementedError


class SavedTable(ReadMethods, MutationMethods):
    """Implements `Table`. It must be closed. The methods block, and raise the errors of `on_damage`."""

    def __init__(
        self, source: CellSource | None = None, on_damage: OnDamage = refuse_damage
    ) -> None:
        self._source = source or CellSource()
        self._on_damage = on_damage
        self._version = 0
        # SQLite keeps it in memory until it is large.
        self._database = sqlite3.connect("")
        self._database.execute("CREATE TABLE cells (row, col, cell, PRIMARY KEY (row, col))")
        self._database.execute("CREATE TABLE copied (row PRIMARY KEY)")

    def add(self, cells: Iterable[SavedCell]) -> None:
        """Store cells as they are. Their rows are no longer read from the source."""
        row = b""
        for cell in cells:
            if cell.row != row:
                row = cell.row
                self._database.execute("REPLACE INTO copied VALUES (?)", (row,))
            self._version = max(self._version, cell.version)
            values = row, cell.col, msgspec.msgpack.encode(cell)
            self._database.execute("REPLACE INTO cells VALUES (?, ?, ?)", values)

    def rows(self) -> Iterator[bytes]:
        """Yield the names of all rows, some of them repeatedly. This reads every cell of the source."""
        yield from (row for (row,) in self._database.execute("SELECT row FROM copied"))
        yield from (cell.row for cell in self._source.between(b"", keys.ABOVE_ALL, lambda _: None))

    def close(self) -> None:
        self._database.close()

    async def get(self, row: bytes, col: bytes, *, deadline_s: float | None = None) -> Cell | None:
        return next(self._with_values(self._find(row, col), None), None)

    async def scan(
        self,
        row: bytes,
        start: bytes = b"",
        stop: bytes = b"",
        *,
        limit: int = 100,
        reverse: bool = False,
        max_value: int | None = None,
        deadline_s: float | None = None,
    ) -> Page:
        saved = self._reversed(row, start, stop) if reverse else self._range(row, start, stop)
        return _page(self._with_values(saved, max_value), limit)

    def watch(self, row: bytes, callback: Callable[[int], None]) -> Subscription:
        raise NotImplementedError("nobody waits for changes of a backup")

    async def _read_cells(self, request: GetMany, deadline_s: float | None) -> Page:
        row, max_value = request.row, request.max_value
        named = (cell for col in request.cols for cell in self._find(row, col))
        of_ranges = (
            islice(self._with_values(self._range(row, x.start, x.stop), max_value), x.limit)
            for x in request.ranges
        )
        cells = chain(self._with_values(named, max_value), chain.from_iterable(of_ranges))
        return _page(cells, len(request.cols) + MAX_SCAN_CELLS)

    async def _mutate(self, request: Mutation, deadline_s: float | None) -> Reply:
        def state(col: bytes) -> CellState:
            found = next(self._with_values(self._find(request.row, col), None), None)
            return NO_CELL if found is None else (found.version, found.value)

        self._copy(request.row)
        version = self._version = self._version + 1
        decision = decide(request, state, version)
        for effect in decision.effects:
            row, col = effect.row, effect.col
            if isinstance(effect, PutEffect):
                self.add([SavedCell(row, col, version, len(effect.value), effect.value)])
            else:
                self._database.execute("DELETE FROM cells WHERE row = ? AND col = ?", (row, col))
        return decision.reply

    def _is_copied(self, row: bytes) -> bool:
        return bool(self._database.execute("SELECT 1 FROM copied WHERE row = ?", (row,)).fetchone())

    def _copy(self, row: bytes) -> None:
        if not self._is_copied(row):
            self.add(self._range(row, b"", b""))
            self._database.execute("REPLACE INTO copied VALUES (?)", (row,))

    def _find(self, row: bytes, col: bytes) -> Iterable[SavedCell]:
        if self._is_copied(row):
            return self._select("= ?", row, col)
        try:
            return filter(None, [self._source.get(row, col)])
        except StorageFailed as error:
            self._report(row, error)
            return ()

    def _range(self, row: bytes, start: bytes, stop: bytes, order: str = "") -> Iterator[SavedCell]:
        if not self._is_copied(row):
            low, high = keys.row_interval(row, start, stop)
            return self._source.between(low, high, lambda reason: self._on_damage(row, reason))
        end, bounds = ("AND col < ?", (start, stop)) if stop else ("", (start,))
        return self._select(f">= ? {end} ORDER BY col {order}", row, *bounds)

    def _reversed(self, row: bytes, start: bytes, stop: bytes) -> Iterator[SavedCell]:
        if not self._is_copied(row):
            cells = list(islice(self._range(row, start, stop), _MAX_REVERSED_CELLS))
            if len(cells) < _MAX_REVERSED_CELLS:
                return reversed(cells)
            self._copy(row)
        return self._range(row, start, stop, "DESC")

    def _select(self, condition: str, *values: bytes) -> Iterator[SavedCell]:
        found = self._database.execute(_SELECT + condition, values)
        return (_DECODER.decode(cell) for (cell,) in found)

    def _with_values(self, saved: Iterable[SavedCell], max_value: int | None) -> Iterator[Cell]:
        for each in saved:
            is_at_hand = max_value == 0 or len(each.value) == each.size
            try:
                value = each.value if is_at_hand else self._source.value(each)
            except StorageFailed as error:
                self._report(each.row, error)
            else:
                yield Cell(each.col, each.version, value[:max_value], each.size)

    def _report(self, row: bytes, error: StorageFailed) -> None:
        # The services notice a missing chunk, and name its file or message.
        if not row.startswith(BLOB_ROWS):
            self._on_damage(row, str(error).removeprefix(f"{error.code}: "))


def _page(found: Iterator[Cell], limit: int) -> Page:
    cells: list[Cell] = []
    size_bytes = 0
    for cell in found:
        size_bytes += len(cell.value)
        if len(cells) == limit or (cells and size_bytes > MAX_SCAN_BYTES):
            return Page(tuple(cells), more=True)
        cells.append(cell)
    return Page(tuple(cells), more=False)
