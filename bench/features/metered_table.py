"""A store in memory that counts what it is asked, and whose own time does not depend on a row's size."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from tests.harness.memory_table import READS, WRITES, MemoryTable, Request
from tests.rights.servers import Snapshot


class MeteredTable(MemoryTable):
    """Writes to the very rows of a snapshot, until `roll_back` restores them."""

    def __init__(self, snapshot: Snapshot) -> None:
        super().__init__(rows=snapshot.rows)
        self.versions = snapshot.versions
        self.originals: dict[bytes, Any] = {}  # Only the table of rights compares rows.
        self.requests = self.record((*READS, *WRITES))
        self.cells_read = 0
        self.stamps_read = 0
        # Row, column, and the version and value that the cell had before.
        self.written: list[tuple[bytes, bytes, tuple[int, bytes] | None]] = []
        self._earlier_versions: dict[bytes, int] = {}
        self.after(READS, self._count_cells)

    def _count_cells(self, request: Request, answer: Any) -> None:
        if request.kind == "get":
            self.cells_read += answer is not None
        else:
            self.cells_read += len(answer.cells)

    async def row_stamps(self, rows: Sequence[bytes], **_: Any) -> list[int]:
        self.requests.append(Request("stamps", b" ".join(rows)))
        self.stamps_read += len(rows)
        return [1 + self.versions.get(row, 0) for row in rows]  # 0 would mean "unknown".

    def _next_version(self, row: bytes) -> int:
        return self.versions.get(row, 0) + 1

    def _store(self, row: bytes, changes: dict[bytes, bytes | None], version: int) -> None:
        self._earlier_versions.setdefault(row, version - 1)
        self.versions[row] = version
        cells = self.rows().get(row, {})
        self.written += [(row, column, cells.get(column)) for column in changes]
        super()._store(row, changes, version)

    def keep_changes(self) -> None:
        self.written.clear()
        self._earlier_versions.clear()

    def roll_back(self) -> None:
        """Undo all writes. The servers that have made them are useless afterwards."""
        for row, column, earlier in reversed(self.written):
            if earlier is None:
                self.rows()[row].pop(column, None)
            else:
                self.rows()[row][column] = earlier
        self.versions.update(self._earlier_versions)
        self.keep_changes()
