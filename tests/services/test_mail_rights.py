"""The checks of who opens a mailbox, sends from an address, and gets its mail."""

from penncloud.services.base.addresses import parse_address
from penncloud.services.mail.shared_mailboxes import NoSuchMailbox
from tests.services.rights_case import RightsCase


class SharedMailboxTests(RightsCase):
    async def owners(self, user):
        return [each.access.owner for each in await self.cloud.mail.shared.all(user)]

    async def test_former_member_loses_the_mailbox_before_the_cleanup(self):
        await self.groups.update("lab", has_mailbox=True)
        self.assertEqual(await self.owners("bob"), ["bob", "lab"])
        await self.change_lab_without_cleanup(members=["alice"])
        self.assertEqual(await self.owners("bob"), ["bob"])

    async def test_member_cannot_open_a_mailbox_that_the_group_never_had(self):
        await self.refuses(NoSuchMailbox, self.cloud.mail.shared.open("lab", "bob"))


class DisabledUserTests(RightsCase):
    async def setUp(self):
        await super().setUp()
        await self.accounts.set_enabled("bob", False)
        self.delivery = self.cloud.mail.delivery

    async def test_cannot_send_from_their_address(self):
        self.assertFalse(await self.delivery.can_send_from("bob", parse_address("bob@penncloud")))

    async def test_gets_no_mail_of_a_group(self):
        self.assertEqual(
            (await self.delivery.resolve(parse_address("lab@penncloud"))).owners, ["alice"]
        )

    async def test_gets_no_invitation_to_a_group_with_a_mailbox(self):
        await self.groups.update("lab", has_mailbox=True)
        route = await self.cloud.scheduling.addresses.route("lab@penncloud", "alice")
        self.assertEqual(list(route.users), ["alice"])
