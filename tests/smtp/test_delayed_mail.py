"""Mail whose author loses access during the time for "Undo"."""

from attrs import evolve

from tests.smtp.forwarding_case import ForwardingCase


class DelayedMailTests(ForwardingCase):
    async def write(self, to="kim@far.org", **changes):
        submission = self.world.submission(to, "bob@penncloud")
        await self.world.outbox.send("t", evolve(submission, delay_s=0.5, **changes))

    async def assert_taken_back(self, notices=1):
        self.assertEqual(await self.sent(), [])
        self.assertEqual(await self.counts("bob", "alice"), [0, notices])
        self.assertEqual(await self.counts("alice", folder="drafts"), [1])
        self.assertEqual(await self.counts("alice", folder="sent"), [0])

    async def test_disabled_author(self):
        await self.write()
        await self.world.cloud.user_admin.set_enabled("test", "alice", False)
        await self.assert_taken_back(notices=0)

    async def test_revoked_access(self):
        await self.write()
        await self.world.mail.revoke("alice", kept=())
        await self.assert_taken_back()

    async def test_revoked_access_of_somebody_else(self):
        await self.write()
        await self.world.mail.revoke("bob", kept=())
        self.assertEqual(await self.recipients(), ["kim@far.org"])

    async def test_author_who_has_left_the_group(self):
        await self.group(members=["alice", "carol"])
        await self.write(sender="team@penncloud")
        await self.world.cloud.groups.update("team", members=["carol"])
        await self.assert_taken_back()

    async def test_list_that_is_turned_off_does_not_swallow_the_post(self):
        await self.group(members=["alice", "carol"], is_list=True)
        await self.write("team@penncloud")
        await self.world.cloud.groups.update("team", is_list=False)
        await self.assert_taken_back()

    async def test_deleted_author(self):
        await self.write()
        await self.world.mail.delete("alice")
        await self.world.accounts.delete("alice")
        self.assertEqual((await self.sent(), await self.counts("bob")), ([], [0]))
