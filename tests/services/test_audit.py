from twisted.trial.unittest import TestCase

from tests.harness.clouds import cloud_on
from tests.harness.memory_table import MemoryTable


class AuditLogTests(TestCase):
    async def test_entries_of_one_millisecond_keep_their_order(self):
        audit = cloud_on(MemoryTable()).audit
        names = [f"user{number}" for number in range(20)]
        for name in names:
            await audit.record("admin", "create account", name)
        self.assertEqual([entry.target for entry in (await audit.page()).entries], names[::-1])
