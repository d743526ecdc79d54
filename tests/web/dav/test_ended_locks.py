"""The lock of somebody who has lost the right to it is in nobody's way."""

from tests.web.dav.client import LOCK
from tests.web.team_case import TeamCase

FILE = "lab/data/run.csv"
EXCLUSIVE = LOCK.format("exclusive").encode()


class EndedLockTests(TeamCase):
    async def test_lock_of_a_disabled_user_prevents_no_change_and_no_lock(self):
        for status, method, body in ((204, "PUT", b"3,4"), (200, "LOCK", EXCLUSIVE)):
            await self.cloud.accounts.set_enabled("bob", True)
            await self.dav("bob", 200, "LOCK", FILE, EXCLUSIVE)
            await self.dav("ann", 423, method, FILE, body)
            await self.cloud.accounts.set_enabled("bob", False)
            await self.dav("ann", status, method, FILE, body)

    async def test_lock_ends_with_its_share_although_nothing_was_cleaned_up(self):
        await self.dav("ann", 201, "PUT", "plan.txt", b"1")
        entry = await self.cloud.files.home("ann").lookup(["plan.txt"])
        await self.cloud.files.shares("ann").share(entry, "sam", can_edit=True)
        await self.dav("sam", 200, "LOCK", "plan.txt", EXCLUSIVE)
        await self.dav("ann", 423, "PUT", "plan.txt", b"2")
        await self.cloud.grants.revoke("files", "ann", entry.id, "sam")
        await self.dav("ann", 204, "PUT", "plan.txt", b"2")
