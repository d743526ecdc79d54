"""The key-value table in which services store their data.

Data model
    A cell is addressed by a row and a column and holds a value; all three are bytes. Each mutation gets a
    version, which its cells keep. Versions of a row increase; versions of different rows are not
    comparable. Cells of a row are ordered by column. The limits of sizes and counts are in `wire.limits`.

Atomicity
    A mutation changes one row, completely or not at all. `Table.mutate` combines changes and conditions:

        PutCell(col, value)         write a cell
        DeleteCell(col)             delete a cell if it exists
        AddToCell(col, amount)      add to a counter
        AppendCell(prefix, value)   write a cell after all others with this prefix
        IfVersion(col, version)     condition: the cell has this version (0: it does not exist)
        IfValue(col, value)         condition: the cell exists and has this value

    All conditions are checked first, against the row as it was before the mutation. If one fails, nothing is
    changed and Conflict is raised. There is no atomicity across rows.

Counters
    A counter is a cell whose value is a decimal number, such as b"-5". It can be read and written like any
    other cell, and counts as 0 if it does not exist. `AddToCell(col, amount, maximum)` raises LimitExceeded
    if the amount is positive and the sum is greater than `maximum`. Additions need no read before, and never
    conflict. For example, one mutation stores a message and updates its folder and the quota:

        result = await table.mutate(row, [
            AddToCell(b"last/inbox", 1),
            AddToCell(b"unread/inbox", 1),
            AddToCell(b"bytes", size, maximum=quota),
            AppendCell(b"message/inbox/", message, counter=b"last/inbox"),
            AppendCell(b"flags/inbox/", flags, counter=b"last/inbox"),
        ])
        number = result.sums[0]

    The column of an appended cell is `appended_column(prefix, number)`. `number` is the sum of the last
    addition to `counter` before it in the mutation. Without `counter`, it is the version of the mutation,
    which also increases, but has gaps.

Consistency
    When a mutation returns, it is durable. Reads are linearizable: they see every mutation that returned
    before they began. All cells of a page were read at the same moment; the row may change between pages.

Errors
    Conflict          a condition failed; nothing was changed
    LimitExceeded     the maximum of a counter would be exceeded; nothing was changed
    InvalidRequest    a limit is exceeded, or a counter is not a number; nothing was changed
    Unavailable       no result before the deadline. A mutation may have been executed, or may still be.
                      Implementations retry until the deadline, but execute a mutation at most once
    StorageFull       the disks are full; nothing was changed. Deletions are still accepted
    StorageFailed     the data is damaged or a disk has failed, and retries will not help

Deadlines
    `deadline_s` is the time in seconds until a call raises Unavailable; None selects the default of the
    implementation.

An implementation has to pass `tests/store/table_contract.py`.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from typing import ClassVar, Final, Protocol

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.store.damage import Damage, DamagedCell
from penncloud.store.wire.fields import quote
from penncloud.store.wire.limits import (
    MAX_COL_BYTES,
    MAX_COUNTER,
    MAX_MUTATION_BYTES,
    MAX_MUTATIONS,
    MAX_PREFIX_BYTES,
    MAX_ROW_BYTES,
    MAX_SCAN_CELLS,
    MAX_VALUE_BYTES,
)
from penncloud.store.wire.messages import (
    AddToCell,
    AppendCell,
    DeleteCell,
    IfValue,
    IfVersion,
    PutCell,
    Range,
    SubOperation,
    appended_column,
    appends_are_numbered,
)

__all__ = [
    "BACKUP_PLAN",
    "BACKUP_ROW",
    "BLOB_COLUMN",
    "BLOB_ROWS",
    "BUCKET_MARK",
    "MOVE_CREDENTIALS",
    "PAGE_CELLS",
    "AddToCell",
    "AppendCell",
    "Cell",
    "Conflict",
    "DeleteCell",
    "IfValue",
    "IfVersion",
    "InvalidRequest",
    "LimitExceeded",
    "MutationResult",
    "Page",
    "PutCell",
    "Range",
    "StorageFailed",
    "StorageFull",
    "SubOperation",
    "Subscription",
    "Table",
    "Unavailable",
    "after",
    "appended_column",
    "check_cell_name",
    "check_mutation",
    "check_scan",
    "delete_all",
    "prefix_stop",
    "scan_all",
]

# Rows with this prefix are the chunks of large contents (see `services.base.blobs`). Each has one cell,
# which is written once. So an implementation can store them elsewhere, for example as objects in S3.
BLOB_ROWS: Final = b"blob/"
BLOB_COLUMN: Final = b"data"
# The cluster's row for backups, which do not contain it: `id` is a random id, `restored` is the time of the
# last restore, and `bucket` exists if the blobs are in S3.
BACKUP_ROW: Final = b"backup/cluster"
BUCKET_MARK: Final = b"bucket"
# The plan of automatic backups. It has their key, so the admin console does not show it.
BACKUP_PLAN: Final = b"plan"
# The beginning of the columns with the access to old systems, which it does not show either.
MOVE_CREDENTIALS: Final = b"move/"

# Cells in a page of a long scan. Other reads wait while a page is read and decoded, about 2 ms.
PAGE_CELLS: Final = 250
_DELETE_BATCH: Final = 200


@frozen
class Cell:
    """A cell as it was read. `value` may be truncated; `size` is the size of the complete value."""

    col: bytes
    version: int
    value: bytes
    size: int


@frozen
class Page:
    """Result of a scan. `more` is true if there may be further cells in its range."""

    cells: tuple[Cell, ...]
    more: bool


@frozen
class MutationResult:
    """Version of a mutation. `sums` has the new value of the counter for each AddToCell, in their order."""

    version: int
    sums: tuple[int, ...] = ()


class Conflict(PennCloudError):
    """A condition failed. `version` and `value` are those of the cell; 0 and None if it does not exist."""

    def __init__(self, version: int, value: bytes | None) -> None:
        super().__init__(f"the cell has version {version}")
        self.version = version
        self.value = value


class LimitExceeded(PennCloudError):
    """The counter `col` has the value `value`, and an addition would exceed its maximum."""

    def __init__(self, col: bytes, value: int) -> None:
        super().__init__(f"the counter {quote(col).decode()} ({value}) would exceed its limit")
        self.col = col
        self.value = value


class InvalidRequest(PennCloudError):
    """A name, value, limit or number of operations is outside of its bounds, or a counter is not a number."""


class Unavailable(PennCloudError):
    """The store did not answer before the deadline. A mutation may have been executed."""

    retryable: ClassVar[bool] = True


class StorageFull(Unavailable):
    """Disk space is low, and the mutation needs too much of it. Nothing was changed."""


class StorageFailed(PennCloudError):
    """The store cannot execute the request until an administrator acts.

    Codes include DAMAGED (no intact copy of the data is left) and DISK (a disk failed).
    """

    def __init__(self, code: str, text: str) -> None:
        super().__init__(f"{code}: {text}")
        self.code = code


class Subscription(Protocol):
    """Calls a function at each change until it is stopped."""

    def stop(self) -> None:
        """Make no more calls. Stopping again does nothing."""
        ...


class Table(Protocol):
    """The key-value table. The module docstring describes guarantees, errors and deadlines."""

    async def get(self, row: bytes, col: bytes, *, deadline_s: float | None = None) -> Cell | None:
        """Return the cell, or None if it does not exist."""
        ...

    async def get_many(
        self,
        row: bytes,
        cols: Sequence[bytes],
        *,
        max_value: int | None = None,
        deadline_s: float | None = None,
    ) -> list[Cell | None]:
        """Return the cell or None for each of `cols`. Values are truncated to `max_value`.

        Up to MAX_GET_CELLS columns with up to MAX_SCAN_BYTES of values are read in one request, at the same
        moment. More are read in several, each with its own deadline, between which the row may change.
        """
        ...

    async def get_with_ranges(
        self,
        row: bytes,
        cols: Sequence[bytes],
        ranges: Sequence[Range],
        *,
        max_value: int | None = None,
        deadline_s: float | None = None,
    ) -> tuple[list[Cell | None], list[Page]]:
        """Return what `get_many` returns, and the first page of each `Range(start, stop, limit)`, as `scan`.

        One request is enough within the bounds of `get_many`, for up to MAX_GET_RANGES ranges whose limits
        add up to at most MAX_SCAN_CELLS. The pages are read at the same moment as the cells, or later.
        """
        ...

    async def row_stamps(
        self, rows: Sequence[bytes], *, deadline_s: float | None = None
    ) -> list[int]:
        """Return a change token (stamp) for each row, with which callers detect that the row was modified.

        It is 0 if the store cannot tell right now. The call takes one round trip.
        A stamp is read like a cell, and is replaced by each mutation that changes the row. So if a row has
        the same stamp twice, it has not changed in between, whichever servers have failed or were restored.
        A stamp can also change without a mutation. Compare only stamps that the same table has returned.
        """
        ...

    async def put(
        self, row: bytes, col: bytes, value: bytes, *, deadline_s: float | None = None
    ) -> int:
        """Write the cell unconditionally and return its version."""
        ...

    async def compare_and_put(
        self,
        row: bytes,
        col: bytes,
        expected: bytes,
        value: bytes,
        *,
        deadline_s: float | None = None,
    ) -> int:
        """Write the cell if its value is `expected`, and return its version. Raises Conflict."""
        ...

    async def put_if_version(
        self, row: bytes, col: bytes, version: int, value: bytes, *, deadline_s: float | None = None
    ) -> int:
        """Write the cell if it has this version (0: if it does not exist), and return its new version.

        Raises Conflict.
        """
        ...

    async def delete(self, row: bytes, col: bytes, *, deadline_s: float | None = None) -> bool:
        """Delete the cell. Return whether it existed."""
        ...

    async def mutate(
        self, row: bytes, operations: Sequence[SubOperation], *, deadline_s: float | None = None
    ) -> MutationResult:
        """Execute the operations as one atomic mutation. Raises Conflict, LimitExceeded.

        Changes are made in the given order: the last value of a column wins, and an addition adds to it.
        """
        ...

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
        """Return cells with start <= column < stop in column order; an empty `stop` is the end of the row.

        `reverse` starts at the end of the range. Values are truncated to `max_value` bytes. The size of a
        page is bounded, so it may have fewer cells than `limit` although `Page.more` is true. The next
        page starts at `after(last.col)`, or with `reverse` stops at `last.col`.
        """
        ...

    def watch(self, row: bytes, callback: Callable[[int], None]) -> Subscription:
        """Call `callback(version)` after each mutation of the row, until the subscription is stopped.

        The first call is made when the watch is established, perhaps before this method returns. Calls
        may be repeated or combined, and `version` may be 0: read the row to learn its state. No change is
        missed, even if connections break or servers fail.
        """
        ...

    async def poll_watches(self) -> None:
        """If this store polls for changes, poll now and notify the watches of changed rows. Never raises."""
        ...

    async def list_damage(self, after: DamagedCell | None = None) -> Damage:
        """Return what is known to be unreadable, with the cells that follow `after`. See `damage`."""
        ...


# -- columns and pages -------------------------------------------------------------------------------


def after(col: bytes) -> bytes:
    """Return the smallest column greater than `col`, where the next page of a scan starts."""
    return col + b"\x00"


def prefix_stop(prefix: bytes) -> bytes:
    """Return the `stop` of a scan over all columns with this prefix."""
    trimmed = prefix.rstrip(b"\xff")
    return trimmed[:-1] + bytes((trimmed[-1] + 1,)) if trimmed else b""


async def scan_all(table: Table, row: bytes, prefix: bytes = b"") -> AsyncIterator[Cell]:
    """Yield all cells of a row whose column begins with `prefix`.

    The cells are read in pages, between which the row may change.
    """
    start, stop = prefix, prefix_stop(prefix)
    while True:
        page = await table.scan(row, start, stop, limit=PAGE_CELLS)
        for cell in page.cells:
            yield cell
        if not page.more:
            return
        start = after(page.cells[-1].col)


async def delete_all(table: Table, row: bytes, start: bytes, stop: bytes) -> None:
    """Delete the cells of a row with start <= column < stop, in several mutations."""
    while True:
        page = await table.scan(row, start, stop, limit=_DELETE_BATCH, max_value=0)
        if page.cells:
            await table.mutate(row, [DeleteCell(cell.col) for cell in page.cells])
        if not page.more:
            return
        # From the beginning, the scan would step over all cells that have been deleted so far.
        start = after(page.cells[-1].col)


# -- checks that all implementations share -----------------------------------------------------------


def check_cell_name(row: bytes, col: bytes) -> None:
    """Raise InvalidRequest if the row or column is empty or too long."""
    if not 0 < len(row) <= MAX_ROW_BYTES:
        raise InvalidRequest(f"a row must have 1 to {MAX_ROW_BYTES} bytes")
    if not 0 < len(col) <= MAX_COL_BYTES:
        raise InvalidRequest(f"a column must have 1 to {MAX_COL_BYTES} bytes")


def check_scan(row: bytes, limit: int) -> None:
    """Raise InvalidRequest if the row or the limit of a scan is invalid."""
    if not 0 < len(row) <= MAX_ROW_BYTES:
        raise InvalidRequest(f"a row must have 1 to {MAX_ROW_BYTES} bytes")
    if not 0 < limit <= MAX_SCAN_CELLS:
        raise InvalidRequest(f"the limit of a scan must be 1 to {MAX_SCAN_CELLS}, not {limit}")


def check_mutation(row: bytes, operations: Sequence[SubOperation]) -> None:
    """Raise InvalidRequest if the operations exceed a limit."""
    if not 0 < len(operations) <= MAX_MUTATIONS:
        raise InvalidRequest(f"a mutation must have 1 to {MAX_MUTATIONS} operations")
    check_cell_name(row, b"-")
    total_bytes = 0
    for operation in operations:
        if isinstance(operation, AppendCell):
            if len(operation.prefix) > MAX_PREFIX_BYTES:
                raise InvalidRequest(f"a prefix can have at most {MAX_PREFIX_BYTES} bytes")
        elif not 0 < len(operation.col) <= MAX_COL_BYTES:
            check_cell_name(row, operation.col)
        if isinstance(operation, AddToCell) and not (
            abs(operation.amount) <= MAX_COUNTER and abs(operation.maximum) <= MAX_COUNTER
        ):
            raise InvalidRequest(f"a counter must be between -{MAX_COUNTER} and {MAX_COUNTER}")
        if isinstance(operation, (PutCell, AppendCell, IfValue)):
            size = len(operation.value)
            if size > MAX_VALUE_BYTES:
                raise InvalidRequest(f"a value can have at most {MAX_VALUE_BYTES} bytes")
            total_bytes += size
    if total_bytes > MAX_MUTATION_BYTES:
        raise InvalidRequest(
            f"the values of a mutation can have at most {MAX_MUTATION_BYTES} bytes"
        )
    if not appends_are_numbered(operations):
        raise InvalidRequest("add to the counter before a cell is appended under its value")
