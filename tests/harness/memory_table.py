"""An in-memory implementation of `store.table.Table` for tests. It passes the same contract tests."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from functools import lru_cache
from inspect import isawaitable
from itertools import islice
from typing import Any, Literal

import google_crc32c
from attrs import define, field
from sortedcontainers import SortedDict

from penncloud.store.client.reads import ReadMethods
from penncloud.store.damage import DAMAGED, Damage, DamagedCell, DamagedRange, first_cells
from penncloud.store.table import (
    AddToCell,
    AppendCell,
    Cell,
    Conflict,
    DeleteCell,
    IfValue,
    IfVersion,
    InvalidRequest,
    LimitExceeded,
    MutationResult,
    Page,
    PutCell,
    StorageFailed,
    SubOperation,
    Unavailable,
    appended_column,
    check_cell_name,
    check_mutation,
    check_scan,
)
from penncloud.store.wire.fields import InvalidField, parse_signed_number, quote
from penncloud.store.wire.limits import MAX_COUNTER, MAX_SCAN_BYTES
from penncloud.store.wire.messages import GetMany

READS = ("get", "get_many", "scan", "stamps")
WRITES = ("mutate",)
SCANS = ("scan",)

_TABLES = ("tests.harness.", "tests.services.unreliable_table", "penncloud.store.")
_PRODUCT = ("penncloud.services.", "penncloud.web.", "penncloud.smtp.", "penncloud.imap.")
_NO_CELLS = SortedDict()


def _check_declared(row: bytes) -> None:
    """Fail the test if a service or a page writes a row that no feature declares."""
    frame = sys._getframe()
    while frame and (module := frame.f_globals.get("__name__", "")).startswith(_TABLES):
        frame = frame.f_back
    # A restore writes all rows of a backup, also those of other programs.
    if module.startswith(_PRODUCT) and module != "penncloud.services.backups.storage.writing":
        assert _is_declared(row), f"{module} writes the row {row!r}, which no feature declares"


@lru_cache(10_000)
def _is_declared(row: bytes) -> bool:
    from penncloud.services.base.declarations import Feature
    from penncloud.services.cloud import find_row_kind

    # The subclasses include the features that tests define.
    kinds = (kind for each in Feature.__subclasses__() for kind in each.rows)
    return find_row_kind(row) is not None or any(kind.matches(row) for kind in kinds)


@define
class _Watch:
    table: MemoryTable
    row: bytes
    callback: Callable[[int], None]

    def stop(self) -> None:
        watches = self.table._watches.get(self.row, [])
        if any(watch is self for watch in watches):
            watches[:] = [watch for watch in watches if watch is not self]


@define
class Request:
    """One round trip to the store. `col` is the column of a get or the start of a scan."""

    kind: Literal["get", "get_many", "scan", "stamps", "mutate"]
    row: bytes
    col: bytes = b""
    stop: bytes = b""
    operations: Sequence[SubOperation] = ()


@define
class Hook:
    function: Callable[..., Any]
    kinds: Sequence[str]

    def stop(self) -> None:
        self.kinds = ()


async def _run(hooks: list[Hook], request: Request, *answer: object) -> None:
    for hook in hooks:
        if request.kind in hook.kinds and isawaitable(result := hook.function(request, *answer)):
            await result


@define
class MemoryTable(ReadMethods):
    """A store whose calls raise Unavailable while `unavailable` is true.

    Tables that are created with the same `rows` share their content. While `is_silent` is true,
    new watches are never established.
    """

    unavailable: bool = False
    _version: int = 0
    _rows: dict[bytes, SortedDict] = field(factory=dict)
    _watches: dict[bytes, list[_Watch]] = field(factory=dict)
    is_silent: bool = field(default=False, kw_only=True)
    _changed_at: dict[bytes, int] = field(factory=dict, init=False)
    _before: list[Hook] = field(factory=list, init=False)
    _after: list[Hook] = field(factory=list, init=False)
    _damaged: dict[tuple[bytes, bytes], DamagedCell] = field(factory=dict, init=False)
    # Tests add what `list_damage` should report. Reads are not affected.
    damaged_ranges: list[DamagedRange] = field(factory=list, init=False)

    def damage(self, row: bytes, col: bytes) -> DamagedCell:
        """Make the value of a cell unreadable until it is overwritten, deleted, or `repair` is called."""
        version, value = self._rows[row][col]
        cell = DamagedCell(row, col, version, len(value), google_crc32c.value(value))
        self._damaged[row, col] = cell
        return cell

    def repair(self, row: bytes, col: bytes) -> None:
        """Make a damaged value readable again, as an intact replica would."""
        del self._damaged[row, col]

    def damaged_cell(self, row: bytes, col: bytes) -> DamagedCell | None:
        return self._damaged.get((row, col))

    async def list_damage(self, after: DamagedCell | None = None) -> Damage:
        self._check_available()
        cells, more = first_cells(list(self._damaged.values()), after)
        return Damage(cells, tuple(self.damaged_ranges), more)

    def _check_readable(self, row: bytes, col: bytes) -> None:
        if (row, col) in self._damaged:
            raise StorageFailed(DAMAGED, "the checksum of a value does not match")

    def _readable(self, row: bytes, page: Page, max_value: int | None) -> Page:
        """End a page before its first damaged cell. Raises StorageFailed if it begins with one."""
        for index, cell in enumerate(page.cells if self._damaged and max_value != 0 else ()):
            if index and (row, cell.col) in self._damaged:
                return Page(page.cells[:index], True)
            self._check_readable(row, cell.col)
        return page

    def start(self) -> None: ...

    def stop(self) -> None: ...

    def before(self, kinds: Sequence[str], function: Callable[[Request], Any]) -> Hook:
        """Call `function` before each such request. It may wait, raise or use the table."""
        self._before.append(hook := Hook(function, kinds))
        return hook

    def after(self, kinds: Sequence[str], function: Callable[[Request, Any], Any]) -> Hook:
        """Call `function` with each such request and its answer, which is lost if it raises."""
        self._after.append(hook := Hook(function, kinds))
        return hook

    def record(self, kinds: Sequence[str]) -> list[Request]:
        """Return a list that gets each later request of these kinds."""
        requests: list[Request] = []
        self.before(kinds, requests.append)
        return requests

    def refuse(
        self, kinds: Sequence[str], when: Callable[[Request], bool] = lambda _: True
    ) -> Hook:
        """Let such requests raise Unavailable without being executed."""

        def check(request: Request) -> None:
            if when(request):
                raise Unavailable("no answer within the deadline")

        return self.before(kinds, check)

    async def get(self, row: bytes, col: bytes, *, deadline_s: float | None = None) -> Cell | None:
        await _run(self._before, sent := Request("get", row, col))
        self._check_available()
        check_cell_name(row, col)
        self._check_readable(row, col)
        found = self._rows.get(row, {}).get(col)
        cell = None if found is None else Cell(col, found[0], found[1], len(found[1]))
        await _run(self._after, sent, cell)
        return cell

    async def _read_cells(self, request: GetMany, deadline_s: float | None) -> Page:
        await _run(self._before, sent := Request("get_many", request.row))
        self._check_available()
        cells = self._rows.get(request.row, _NO_CELLS)
        cols = [col for col in request.cols if col in cells]
        for each in request.ranges:
            cols += islice(cells.irange(each.start, each.stop or None, (True, False)), each.limit)
        page = _page(cells, cols, len(cols), request.max_value)
        page = self._readable(request.row, page, request.max_value)
        await _run(self._after, sent, page)
        return page

    async def row_stamps(
        self, rows: Sequence[bytes], *, deadline_s: float | None = None
    ) -> list[int]:
        await _run(self._before, sent := Request("stamps", rows[0] if rows else b""))
        self._check_available()
        # With the cells, because tests and other tables change them directly.
        stamps = [
            hash((self._changed_at.get(row), *dict.items(self._rows.get(row, {})))) for row in rows
        ]
        await _run(self._after, sent, stamps)
        return stamps

    async def put(
        self, row: bytes, col: bytes, value: bytes, *, deadline_s: float | None = None
    ) -> int:
        return (await self.mutate(row, [PutCell(col, value)])).version

    async def compare_and_put(
        self,
        row: bytes,
        col: bytes,
        expected: bytes,
        value: bytes,
        *,
        deadline_s: float | None = None,
    ) -> int:
        operations = IfValue(col, expected), PutCell(col, value)
        return (await self.mutate(row, operations)).version

    async def put_if_version(
        self, row: bytes, col: bytes, version: int, value: bytes, *, deadline_s: float | None = None
    ) -> int:
        operations = IfVersion(col, version), PutCell(col, value)
        return (await self.mutate(row, operations)).version

    async def delete(self, row: bytes, col: bytes, *, deadline_s: float | None = None) -> bool:
        self._check_available()
        check_cell_name(row, col)
        if col not in self._rows.get(row, {}):
            return False
        await self.mutate(row, [DeleteCell(col)])
        return True

    async def mutate(
        self, row: bytes, operations: Sequence[SubOperation], *, deadline_s: float | None = None
    ) -> MutationResult:
        await _run(self._before, sent := Request("mutate", row, operations=operations))
        self._check_available()
        check_mutation(row, operations)
        if not all(isinstance(operation, DeleteCell) for operation in operations):
            _check_declared(row)
        cells = self._rows.get(row, {})
        for operation in operations:
            if self._damaged and _needs_value(operation, cells):
                self._check_readable(row, operation.col)
            _check_condition(operation, cells)
        version = self._next_version(row)
        changes, sums = _execute(operations, cells, version)
        self._version += 1
        self._store(row, changes, version)
        if changes:
            self._changed_at[row] = self._version
        for watch in list(self._watches.get(row, ())):
            watch.callback(version)
        result = MutationResult(version, tuple(sums))
        await _run(self._after, sent, result)
        return result

    def _next_version(self, row: bytes) -> int:
        return self._version + 1

    def _store(self, row: bytes, changes: dict[bytes, bytes | None], version: int) -> None:
        if row not in self._rows:
            self._rows[row] = SortedDict()
        cells = self._rows[row]
        for col, new_value in changes.items():
            self._damaged.pop((row, col), None)
            if new_value is None:
                cells.pop(col, None)
            else:
                cells[col] = (version, new_value)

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
        await _run(self._before, sent := Request("scan", row, start, stop))
        self._check_available()
        check_scan(row, limit)
        cells = self._rows.get(row, _NO_CELLS)
        cols = cells.irange(start, stop or None, (True, False), reverse)
        page = self._readable(row, _page(cells, cols, limit, max_value), max_value)
        await _run(self._after, sent, page)
        return page

    def watch(self, row: bytes, callback: Callable[[int], None]) -> _Watch:
        watch = _Watch(self, row, callback)
        if not self.is_silent:
            self._watches.setdefault(row, []).append(watch)
            callback(self._version)
        return watch

    @property
    def version(self) -> int:
        """The version of the last mutation."""
        return self._version

    def rows(self) -> dict[bytes, SortedDict]:
        """Return row -> column -> (version, value)."""
        return self._rows

    def watched_rows(self) -> list[bytes]:
        return [row for row, watches in self._watches.items() if watches]

    def _check_available(self) -> None:
        if self.unavailable:
            raise Unavailable("the store does not answer")


def _page(cells, cols, limit: int, max_value: int | None) -> Page:
    found: list[Cell] = []
    held = 0
    for col in cols:
        version, value = cells[col]
        shown = value if max_value is None else value[:max_value]
        if len(found) == limit or (found and held + len(shown) > MAX_SCAN_BYTES):
            return Page(tuple(found), True)
        found.append(Cell(col, version, shown, len(value)))
        held += len(shown)
    return Page(tuple(found), False)


def _needs_value(operation: SubOperation, cells: dict[bytes, tuple[int, bytes]]) -> bool:
    if isinstance(operation, IfVersion):  # A conflict has the value.
        return cells.get(operation.col, (0, None))[0] != operation.version
    return isinstance(operation, IfValue | AddToCell)


def _check_condition(operation: SubOperation, cells: dict[bytes, tuple[int, bytes]]) -> None:
    if isinstance(operation, IfVersion | IfValue):
        version, value = cells.get(operation.col, (0, None))
        expected = operation.version if isinstance(operation, IfVersion) else operation.value
        if expected != (version if isinstance(operation, IfVersion) else value):
            raise Conflict(version, value)


def _execute(
    operations: Sequence[SubOperation], cells: dict[bytes, tuple[int, bytes]], version: int
) -> tuple[dict[bytes, bytes | None], list[int]]:
    """Return the new values of the changed cells (None: deleted), and the sums of all additions."""
    changes: dict[bytes, bytes | None] = {}
    sums = []
    numbers = {}
    for operation in operations:
        match operation:
            case PutCell(col, value):
                changes[col] = value
            case DeleteCell(col):
                changes[col] = None
            case AddToCell(col, amount, maximum):
                present = changes[col] if col in changes else cells.get(col, (0, None))[1]
                try:
                    number = parse_signed_number(b"0" if present is None else present)
                except InvalidField as error:
                    raise InvalidRequest(
                        f"the value is not an integer: {quote(col).decode()}"
                    ) from error
                numbers[col] = number + amount
                if (
                    numbers[col] > (maximum if amount > 0 else MAX_COUNTER)
                    or numbers[col] < -MAX_COUNTER
                ):
                    raise LimitExceeded(col, number)
                sums.append(numbers[col])
                changes[col] = b"%d" % numbers[col]
            case AppendCell(prefix, value, counter):
                number = version if counter is None else numbers[counter]
                changes[appended_column(prefix, number)] = value
    return changes, sums
