"""A large group is kept in memory, and never used after it has changed."""

import json

from twisted.trial.unittest import TestCase

from penncloud.services.base.read_ahead import ReadAhead
from penncloud.services.identity.groups import GroupFull, find_group
from penncloud.services.identity.rows import GROUP_ROW, GROUPS, Group
from penncloud.store.wire.limits import MAX_VALUE_BYTES
from tests.harness.clouds import cloud_on
from tests.harness.memory_table import READS, MemoryTable

MANY = tuple(f"person{number:04}" for number in range(300))


async def table_with(*members):
    table = MemoryTable()
    await GROUP_ROW.open(table).put(GROUPS["staff"], Group((*MANY, *members)))
    return table


async def bytes_of_a_check(table):
    sizes = []

    def count(request, answer):
        cells = [answer] if request.kind == "get" else answer.cells
        sizes.extend(len(each.value) for each in cells)

    await find_group(table, "staff")
    hook = table.after(READS, count)
    assert MANY[-1] in (await find_group(table, "staff")).members
    hook.stop()
    return sum(sizes)


class LargeGroupTests(TestCase):
    async def test_check_reads_only_the_beginning_of_the_cell(self):
        self.assertLessEqual(await bytes_of_a_check(await table_with()), 1024)

    async def test_request_that_reads_ahead_asks_once(self):
        table = await table_with()
        await find_group(table, "staff")
        view, reads = ReadAhead(table), table.record(READS)
        view.keep(GROUP_ROW.open(view))
        self.assertEqual(await find_group(view, "staff"), await find_group(view, "staff"))
        self.assertEqual(len(reads), 1)

    async def test_tables_with_the_same_version_and_size_are_told_apart(self):
        present, saved = await table_with("zara"), await table_with("zeno")
        for table, member in [(present, "zara"), (saved, "zeno")] * 2:
            groups = cloud_on(table).groups
            self.assertEqual((await groups.get("staff")).members[-1], member)
        for table, member in [(present, "zara"), (saved, "zeno")] * 2:
            self.assertEqual((await cloud_on(table).groups.all())[0].members[-1], member)

    async def test_change_without_a_digest_applies_at_once(self):
        table = await table_with("zara")
        groups = cloud_on(table).groups
        self.assertIn("zara", (await groups.get("staff")).members)
        for member in ("zeno", "zita"):
            await table.put(b"groups", b"staff", json.dumps({"members": [*MANY, member]}).encode())
            self.assertEqual((await groups.find_all(["staff"]))[0].members, (*MANY, member))

    async def test_group_that_shrinks_or_is_deleted(self):
        table = await table_with()
        groups = cloud_on(table).groups
        await groups.get("staff")
        await groups.update("staff", members=MANY[:2])
        self.assertEqual((await groups.get("staff")).members, MANY[:2])
        await groups.delete("staff")
        self.assertEqual(await groups.all(), [])

    async def test_full_group_refuses_a_member_and_lets_one_leave(self):
        cloud = cloud_on(MemoryTable())
        await cloud.accounts.create_invited("newcomer", "n@far.org")
        room = MAX_VALUE_BYTES - len(
            json.dumps({"members": MANY, "description": ""}, separators=",:")
        )
        full = Group(MANY, "x" * room)
        await GROUP_ROW.open(cloud.table).put(GROUPS["staff"], full)
        with self.assertRaisesRegex(GroupFull, "The group staff is full"):
            await cloud.groups.add("staff", "newcomer")
        await cloud.groups.remove("staff", MANY[0])
        self.assertIn("newcomer", (await cloud.groups.add("staff", "newcomer")).members)
