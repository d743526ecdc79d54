"""Base of the tests of single checks of rights and quotas."""

from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.services.identity.accounts import ProviderLink
from penncloud.services.identity.rows import GROUP_ROW
from tests.services.mail.world import MailWorld


class RightsCase(TestCase):
    """A cloud with alice, bob, carol and admin. alice and bob are the group `lab`."""

    async def setUp(self):
        self.world = MailWorld()
        self.cloud = self.world.cloud
        self.accounts, self.groups = self.cloud.accounts, self.cloud.groups
        await self.groups.create("lab", members=["alice", "bob"])

    async def refuses(self, error, awaitable, text=""):
        with self.assertRaises(error) as caught:
            await awaitable
        self.assertIn(text, str(caught.exception))

    async def change_lab_without_cleanup(self, **changes):
        """Change the group, while the store is unavailable for everything that follows."""
        table = self.world.table
        before = table.rows()[GROUP_ROW.row()][b"lab"]
        table.is_row_unavailable = lambda _: table.rows()[GROUP_ROW.row()][b"lab"] != before
        await self.groups.update("lab", **changes)
        table.is_row_unavailable = lambda _: False

    async def let_lapse(self, name):
        """Let the access end that a provider has given to the user. Return the account."""
        link = ProviderLink("https://id.example", name, ends=self.cloud.environment.now() + 1)
        account = await self.accounts.set_link(name, link)
        self.world.offset_s += 2
        return account

    async def delete_user(self, name, new_owner):
        await self.cloud.deletions.start(name, new_owner, actor="admin", erase_now=True)
        ended = []
        Deferred.fromCoroutine(self.cloud.deletions.complete(name)).addBoth(ended.append)
        while not ended:
            self.world.clock.advance(1)
        self.assertFalse(await self.accounts.exists(name), ended)
