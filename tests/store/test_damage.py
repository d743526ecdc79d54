"""The description of damage, and the memory table's imitation of it."""

from twisted.trial.unittest import TestCase

from penncloud.store.damage import MAX_LISTED_CELLS, Damage
from penncloud.store.table import StorageFailed
from tests.harness.memory_table import MemoryTable


class MemoryDamageTests(TestCase):
    async def test_a_damaged_cell_is_listed_until_it_is_healed(self):
        table = MemoryTable()
        await table.put(b"row", b"col", b"value")
        table.damage(b"row", b"col")
        with self.assertRaises(StorageFailed):
            await table.get(b"row", b"col")
        self.assertEqual((await table.scan(b"row", max_value=0)).cells[0].size, 5)
        (cell,) = (await table.list_damage()).cells
        self.assertEqual((cell.matches(b"value"), cell.matches(b"valuf")), (True, False))
        await table.put_if_version(cell.row, cell.col, cell.version, b"value")
        self.assertEqual(await table.list_damage(), Damage())

    async def test_a_long_list_comes_in_pages(self):
        table = MemoryTable()
        cols = [b"%05d" % number for number in range(MAX_LISTED_CELLS + 1)]
        for col in reversed(cols):
            await table.put(b"row", col, b"value")
            table.damage(b"row", col)
        first = await table.list_damage()
        second = await table.list_damage(after=first.cells[-1])
        self.assertEqual((first.more, second.more), (True, False))
        self.assertEqual([cell.col for cell in first.cells + second.cells], cols)
