"""The conversions of the users, groups and grants of earlier releases."""

import json

from msgspec.structs import replace

from penncloud.services.base.records import lacks_digest
from penncloud.services.base.rights import Right
from penncloud.services.identity.accounts import ACCOUNT
from penncloud.services.identity.profiles import DIRECTORY_ROW
from penncloud.services.identity.rows import DELETION_ROW, GROUP_ROW, GROUPS, TAGS, USER_ROWS
from penncloud.services.leaving.deletions import LATE_ROUND_S
from penncloud.store.table import delete_all
from tests.services.identity.owners_case import OwnersCase
from tests.services.leaving_world import KeptCase
from tests.services.migrations.converting import convert_again
from tests.web.successor_case import FORMER, SuccessorCase


class IndexTests(OwnersCase):
    def test_a_group_of_0_3_is_found_by_its_members(self):
        self.run_now(self.table.put(b"groups", b"choir", b'{"members": ["bob"]}'))
        self.run_now(convert_again(self.cloud))
        self.assertEqual(self.run_now(self.groups.of("bob")), ["choir", "lab"])

    def test_an_account_of_0_3_is_found_by_its_name(self):
        self.run_now(DIRECTORY_ROW.open(self.table).delete_all())
        self.run_now(convert_again(self.cloud))
        self.assertEqual([x.name for x in self.run_now(self.cloud.people.suggest("do"))], ["dora"])

    def test_a_large_group_gets_a_digest(self):
        stored = json.dumps({"members": ["bob"], "description": "x" * 2000}).encode()
        self.run_now(self.table.put(b"groups", b"choir", stored))
        self.run_now(convert_again(self.cloud))
        self.assertFalse(
            lacks_digest(self.run_now(GROUP_ROW.open(self.table).read(GROUPS["choir"])))
        )


class DeletionTests(KeptCase):
    def test_the_grants_of_0_3_end_with_their_grantee(self):
        self.assertTrue(self.do(self.cloud.grants.received("files", "leavy")))
        for row in self.world.rows(b"grants/"):
            self.do(delete_all(self.world.table, row, b"from/files", b"from/filet"))
        self.do(convert_again(self.cloud))
        self.do(self.world.delete("leavy"))
        self.assertEqual([x for x in self.world.mentions("leavy") if x[1].startswith("grant/")], [])

    def test_an_account_that_0_3_has_created_under_a_reserved_name_is_kept(self):
        cell = self.do(self.world.table.get(b"user/leavy", b"account"))
        self.do(self.world.delete("leavy"))
        self.do(self.world.table.put(b"user/leavy", b"account", cell.value))
        self.do(self.world.upload("leavy", "new.txt", b"new"))
        self.do(convert_again(self.cloud))
        self.world.serve(LATE_ROUND_S + 100)
        self.assertEqual(self.do(self.world.read("leavy", "new.txt")), b"new")
        self.assertFalse(self.do(self.cloud.accounts.get("leavy")).disabled)

    def test_other_deletions_stay(self):
        self.delete("leavy")
        self.do(self.deletions.start("other", actor="admin"))
        self.do(convert_again(self.cloud))
        self.assertEqual(len(self.do(self.deletions.all())), 2)


class TagTests(SuccessorCase):
    """Version 0.5 knows no tags."""

    async def release(self):
        row = DELETION_ROW.open(self.table)
        tag = await row.get(TAGS["bob"])
        await super().release()
        await row.update(TAGS["bob"], lambda _: tag)

    async def drop_tag(self):
        await USER_ROWS.open(self.table, "bob").update(ACCOUNT, lambda old: replace(old, tag=""))

    async def upgrade(self):
        await convert_again(self.cloud)

    async def test_a_name_that_it_has_released_gets_a_tag_that_it_cannot_remove(self):
        await self.write("first")
        await self.release()
        await self.upgrade()
        await self.add_successor()
        await self.drop_tag()
        await self.upgrade()
        await self.write("second")
        await self.assert_actors(first=FORMER, second="bob")
        await self.release()
        await self.upgrade()
        await self.add_successor()
        await self.assert_actors(second=FORMER)

    async def test_a_share_gives_a_maker_without_the_tag_nothing(self):
        await self.cloud.groups.create("choir")
        await self.release()
        await self.upgrade()
        await self.add_successor()
        await self.cloud.groups.add("choir", "bob")
        await self.drop_tag()
        await self.api("bob").call("POST", "/shares", {"path": "/lab/data", "recipient": "choir"})
        await self.cloud.grants.give("calendars", "lab", "a", "choir", can_edit=True, maker="bob")
        await self.cloud.groups.remove("lab", "bob")
        await self.upgrade()
        self.assertTrue((await self.cloud.accounts.get("bob")).tag)
        self.assertEqual(await self.rights_of_bob(), [Right.NONE, Right.NONE])

    async def test_a_successor_is_not_the_maker_of_an_earlier_share(self):
        await self.cloud.groups.create("choir")
        await self.api("bob").call("POST", "/shares", {"path": "/lab/data", "recipient": "choir"})
        self.now += 1
        await self.release()
        await self.upgrade()
        await self.add_successor("choir")
        await self.upgrade()
        self.assertEqual(await self.rights_of_bob(), [Right.READ])

    async def rights_of_bob(self):
        grants = self.cloud.grants
        return [
            await grants.right(feature, "lab", each.item, "bob")
            for feature in ("files", "calendars")
            for each in await grants.given(feature, "lab")
        ]

    async def test_its_successor_keeps_their_own_link_and_gets_no_other(self):
        old = await self.link("bob", "/lab/data")
        self.now += 1
        await self.replace()
        own = await self.link("bob", "/lab/data")
        await self.upgrade()
        self.assertEqual((await self.link_status(old), await self.link_status(own)), (404, 200))
