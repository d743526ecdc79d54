"""What the store cannot read: single values, and parts of its files.

Reading the value of a damaged cell raises `StorageFailed` with the code `DAMAGED`. Nothing else is affected.
The cell can be listed with `max_value=0`, deleted, and overwritten, also under `IfVersion`. If a replica has
the value, the store repairs it by itself. `Table.list_damage` returns the others:

    damage = await table.list_damage()
    for cell in damage.cells:
        value = ...  # from a backup
        if cell.matches(value):
            await table.put_if_version(cell.row, cell.col, cell.version, value)
    if damage.more:
        damage = await table.list_damage(after=damage.cells[-1])

The list has what reads, backups and the scrub have found. It survives restarts. A cell leaves it when it is
overwritten, deleted, or readable again. A snapshot for a backup yields a damaged cell without its value (see
`SnapshotCell.damaged`), and goes on.

PostgreSQL and a bucket protect and repair their own data, and report no damage here. Their errors reach the
reader as `StorageFailed` with another code, and a missing object is a missing cell. With a bucket, the list
has the damage of the other cells.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import google_crc32c
import msgspec

# The code of `StorageFailed`.
DAMAGED: Final = "DAMAGED"
# The text of such an error begins with this if no replica has the value, so that a retry does not help.
NO_COPY: Final = "no intact copy: "
# Cells in one `Damage`.
MAX_LISTED_CELLS: Final = 1000


class DamagedCell(msgspec.Struct, frozen=True, order=True):
    """A cell whose value cannot be read. `size` and `crc32c` are those of the value that was written."""

    row: bytes
    col: bytes
    version: int
    size: int
    crc32c: int

    def matches(self, value: bytes) -> bool:
        """Return whether `value` is the one that was written."""
        return len(value) == self.size and google_crc32c.value(value) == self.crc32c


class DamagedRange(msgspec.Struct, frozen=True):
    """An unreadable part of a table or log at one storage server. Its cells are unknown.

    `path` is relative to the server's data directory, or empty if it is unknown.
    """

    server: str
    tablet: int
    path: str
    reason: str


class Damage(msgspec.Struct, frozen=True):
    """The known damage of a store.

    `cells` are those that no running replica can read, ordered by row and column. With `more`, others follow.
    `unanswered` has the storage servers that could not be asked, whose damage is missing.
    """

    cells: tuple[DamagedCell, ...] = ()
    ranges: tuple[DamagedRange, ...] = ()
    more: bool = False
    unanswered: tuple[str, ...] = ()


def first_cells(
    cells: Sequence[DamagedCell], after: DamagedCell | None
) -> tuple[tuple[DamagedCell, ...], bool]:
    """Return the page of `cells` that follows `after`, and whether there are more."""
    start = (b"", b"") if after is None else (after.row, after.col)
    following = sorted({cell for cell in cells if (cell.row, cell.col) > start})
    return tuple(following[:MAX_LISTED_CELLS]), len(following) > MAX_LISTED_CELLS
