"""The in-memory table passes the table's contract, and can be told to fail."""

from __future__ import annotations

from penncloud.store.table import Table, Unavailable
from tests.harness.memory_table import MemoryTable
from tests.store.table_contract import TableContract, raised


class MemoryTableTests(TableContract):
    """See TableContract."""

    def make_table(self) -> Table:
        return MemoryTable()

    async def test_unavailable(self) -> None:
        """An unavailable table raises errors and keeps its data."""
        table = MemoryTable()
        await table.put(b"r", b"c", b"v")
        table.unavailable = True
        await raised(Unavailable, table.get(b"r", b"c"))
        await raised(Unavailable, table.put(b"r", b"c", b"w"))
        table.unavailable = False
        cell = await table.get(b"r", b"c")
        assert cell is not None
        self.assertEqual(cell.value, b"v")


del TableContract
