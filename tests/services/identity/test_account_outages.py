"""Changes of an account while one row is unavailable."""

import pyotp

from penncloud.services.base.notifications import NOTIFICATIONS
from penncloud.services.base.rights import SYSTEM
from penncloud.services.identity.logins.app_passwords import NewAppPassword
from penncloud.services.identity.rows import USER_ROWS
from penncloud.services.mail.settings.filters import FilterCondition, MailFilter
from penncloud.store.table import Unavailable
from tests.harness.jobs import run_due_jobs
from tests.services.rights_case import RightsCase


class OutageTests(RightsCase):
    def lose(self, row):
        self.world.table.is_row_unavailable = lambda each: each == row

    async def recover(self):
        self.lose(None)
        self.world.offset_s += 300
        await run_due_jobs(self.cloud.jobs, self.world.table, self.cloud.environment)

    async def test_failed_change_keeps_the_old_filter(self):
        rules, conditions = self.cloud.mail.rules, [FilterCondition("subject", "hi")]
        old, new = (MailFilter(conditions, forward_to=[f"{x}@far.example"]) for x in "ab")
        await rules.set_filters("bob", self.world.mail.mailbox("bob"), [old], SYSTEM)
        built = await rules.build_filter(self.world.mail.mailbox("bob"), new)
        self.lose(USER_ROWS.row("bob"))
        await self.refuses(
            Unavailable,
            rules.change_filters("bob", self.world.mail.mailbox("bob"), lambda _: [built], SYSTEM),
        )
        await self.recover()
        self.assertEqual(await rules.filters(self.world.mail.mailbox("bob")), [old])

    async def test_secrets_are_returned_at_once_and_announced_later(self):
        cloud, secret = self.cloud, "A" * 32
        session = await cloud.sessions.start(await self.accounts.get("bob"))
        code = pyotp.TOTP(secret).at(int(cloud.environment.now()))
        self.lose(NOTIFICATIONS.row("bob"))
        self.assertTrue(
            await cloud.credential_issuer.add(
                cloud.authenticator.app_passwords, "bob", NewAppPassword("a"), session
            )
        )
        self.assertTrue(
            await cloud.api_tokens.create("bob", "b", ["files"], actor="bob", requester=SYSTEM)
        )
        self.assertTrue(await cloud.credential_issuer.set_up_app(session, secret, code))
        await self.recover()
        self.assertCountEqual(
            [each.title for each in (await cloud.notifications.news("bob")).notifications],
            ["New app password “a”", "New API token “b”", "New authenticator app"],
        )

    async def test_job_names_the_successor_of_a_disabled_manager(self):
        channels = self.cloud.chat.channels
        access = await channels.create("bob", "talks", members=["carol"])
        self.lose(access.channel.row)
        await self.cloud.user_admin.set_enabled("admin", "bob", False)
        await self.recover()
        self.assertEqual((await channels.open(SYSTEM, "talks")).channel.managers, ("bob", "carol"))
