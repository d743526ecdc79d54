"""A store in memory that can write a chunk jointly with the mutation that refers to it."""

from penncloud.store.joint_writer import JointWriter
from penncloud.store.table import Unavailable
from tests.services.unreliable_table import UnreliableTable


class JointTable(UnreliableTable, JointWriter):
    """`fate` returns what happens to the next joint write."""

    def fate(self):
        return "done"

    def may_write_jointly(self, row):
        return True

    async def write_jointly(self, new, row, operations):
        fate = self.fate()
        if fate == "refused" or await self.get(new.row, new.col):
            return None
        if fate != "lost":
            result = await self.mutate(row, operations)
            await self.put(new.row, new.col, new.value)
        if fate != "done":
            raise Unavailable(fate)
        return result
