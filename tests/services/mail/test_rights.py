"""The checks of who opens a mailbox, sends from an address, and gets its mail."""

from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.addresses.destinations import Destination
from penncloud.services.mail.delivery.local_delivery import RecipientsLeft
from penncloud.services.mail.sharing.shared_mailboxes import NoSuchMailbox
from penncloud.smtp.commands import Refusal
from penncloud.smtp.inbound_delivery import Envelope
from penncloud.smtp.submission import SubmissionService
from tests.services.calendars.invitations import deliver
from tests.services.mail.world import PASSWORD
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
        self.assertFalse(
            await self.delivery.addresses.can_send_from("bob", parse_address("bob@penncloud"))
        )

    async def test_gets_no_mail_of_a_group(self):
        self.assertEqual(
            (await self.delivery.addresses.resolve(parse_address("lab@penncloud"))).owners,
            ["alice"],
        )

    async def test_gets_no_invitation_to_a_group_with_a_mailbox(self):
        await self.groups.update("lab", has_mailbox=True)
        route = await self.cloud.scheduling.addresses.route("lab@penncloud", "alice")
        self.assertEqual(list(route.users), ["alice"])

    async def test_gets_no_mail_that_was_on_its_way_to_a_deleted_user(self):
        await self.delete_user("alice", new_owner="carol")
        await self.accounts.set_enabled("carol", False)
        with self.assertRaises(RecipientsLeft):
            await deliver(self.cloud, "alice", b"Subject: Late\r\n\r\ntext\r\n")

    async def test_forwards_nothing(self):
        self.assertTrue(await self.delivery.addresses.can_forward("alice"))
        self.assertFalse(await self.delivery.addresses.can_forward("bob"))


class SubmissionTests(RightsCase):
    async def begin(self):
        world = self.world
        service = SubmissionService(
            world.environment, self.cloud.authenticator, world.local_delivery, world.outbox, "mx"
        )
        program = await service.log_in("bob", PASSWORD, "::1")
        recipients = {parse_address("friend@far.example"): Destination()}
        return await program.begin(
            Envelope(parse_address("bob@penncloud"), recipients, "::1", "pc", "ESMTPA")
        )

    async def test_own_name_at_a_foreign_domain_is_refused_as_the_author(self):
        message = await self.begin()
        await self.refuses(
            Refusal, message.write(b"From: bob@far.example\r\n\r\ntext\r\n"), "5.7.1"
        )

    async def test_author_of_a_message_without_a_body_is_checked(self):
        message = await self.begin()
        await message.write(b"From: bob@far.example\r\n")
        await self.refuses(Refusal, message.deliver(), "5.7.1")
