"""A failed login names a restore that has closed all access."""

from penncloud.services.backups.plan.state import CLOSED, ClosedAccess
from penncloud.services.base.restoration import BACKUPS_ROW
from tests.web.api.case import DAY_S, ApiCase


class ClosedAccessTests(ApiCase):
    async def names_restore(self, name):
        browser = self.frontend.browser()
        await browser.get("/login")
        answer = await browser.post("/login", {"name": name, "password": "not the password"})
        self.assertEqual(answer.status, 403)
        return "after a restore from a backup" in answer.text

    async def close(self, days_ago, *reopened):
        closed = ClosedAccess("monday", "", self.now - days_ago * DAY_S, reopened)
        await BACKUPS_ROW.open(self.cloud.table).put(CLOSED, closed)

    async def test_every_name_gets_the_cause(self):
        self.assertFalse(await self.names_restore("ada"))
        await self.close(40)
        self.assertTrue(await self.names_restore("ada"))
        self.assertTrue(await self.names_restore("nobody"))

    async def test_it_ends_with_the_reopening(self):
        for days, reopened, is_named in (
            (1, "account", True),
            (40, "account", False),
            (1, "all", False),
        ):
            await self.close(days, reopened)
            self.assertEqual(await self.names_restore("ada"), is_named, (days, reopened))
