"""Base class of the tests in which a new user gets the name of the deleted user bob."""

from penncloud.services.base.rights import SYSTEM
from tests.web.team_case import TeamCase

FORMER = "bob (former member)"


class SuccessorCase(TeamCase):
    async def release(self):
        await self.cloud.deletions.start("bob", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("bob")
        await self.cloud.deletions.release("bob", actor="admin")

    async def add_successor(self, group="lab"):
        await self.cloud.accounts.create("bob", "correct horse")
        self.passwords["bob"] = await self.cloud.authenticator.app_passwords.create(
            "bob", "sync", requester=SYSTEM
        )
        await self.cloud.people.update("bob", full_name="Bob Newman")
        await self.cloud.groups.add(group, "bob")

    async def replace(self):
        await self.release()
        await self.add_successor()

    async def write(self, name):
        await self.dav("bob", 201, "PUT", f"lab/{name}", b"1")

    async def assert_actors(self, **expected):
        changes = (await self.api("ann").call("GET", "/activity?path=/lab"))["activity"]
        found = {each["path"]: each["actor"] for each in changes}
        self.assertEqual({name: found[f"/lab/{name}"] for name in expected}, expected)
