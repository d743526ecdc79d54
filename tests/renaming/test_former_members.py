"""What a renamed user leaves behind keeps their last username, and does not return to the first one."""

from tests.web.successor_case import FORMER, SuccessorCase

LAST = "rob (former member)"


class FormerMemberTests(SuccessorCase):
    async def rename(self):
        await self.cloud.renaming.rename("admin", "bob", "rob")

    async def test_each_owner_of_a_name_has_their_own_last_username(self):
        await self.write("first")
        await self.rename()
        await self.release()
        await self.assert_actors(first=LAST)
        await self.add_successor()
        await self.write("second")
        await self.replace()
        await self.assert_actors(first=LAST, second=FORMER)

    async def test_a_shared_file_names_its_renamed_owner(self):
        await self.dav("bob", 201, "PUT", "plan.txt", b"1")
        await self.api("bob").call("POST", "/shares", {"path": "/plan.txt", "recipient": "ann"})
        await self.rename()
        self.assertIn("shared by rob", await self.words("ann", "/file/recent"))
