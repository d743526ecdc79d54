from twisted.trial.unittest import TestCase

from penncloud.services.base.audit import MAX_TEXT_CHARS, ROW
from penncloud.store.table import StorageFailed
from tests.harness.clouds import cloud_on
from tests.harness.memory_table import MemoryTable


class AuditLogTests(TestCase):
    async def test_entries_of_one_millisecond_keep_their_order(self):
        audit = cloud_on(MemoryTable()).audit
        names = [f"user{number}" for number in range(20)]
        for name in names:
            await audit.record("admin", "create account", name)
        self.assertEqual([entry.target for entry in (await audit.page()).entries], names[::-1])

    async def test_huge_entry_is_cut_and_does_not_block_later_ones(self):
        cloud = cloud_on(MemoryTable())
        await cloud.user_admin.invite("admin", "line\n" * 200_000, "https://cloud.test")
        await cloud.audit.record("admin", "create account", "anna")
        later, huge = (await cloud.audit.page()).entries
        self.assertEqual((later.target, len(huge.target)), ("anna", MAX_TEXT_CHARS))

    async def test_failed_disk_prevents_no_action(self):
        class Failing(MemoryTable):
            has_failed = True

            async def mutate(self, row, operations, *, deadline_s=None):
                if row == ROW and self.has_failed:
                    raise StorageFailed("DISK", "the disk has failed")
                return await super().mutate(row, operations)

        table = Failing()
        audit = cloud_on(table).audit
        await audit.record("admin", "stop", "storage-1")
        self.assertEqual(audit.pending, 1)
        table.has_failed = False
        self.assertEqual([entry.target for entry in (await audit.page()).entries], ["storage-1"])
