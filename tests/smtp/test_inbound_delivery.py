"""Messages that are received again: retries are ignored, new ones are delivered."""

from __future__ import annotations

from twisted.trial.unittest import TestCase

from penncloud.platform.dns import DnsClient
from penncloud.services.base.addresses import parse_address
from penncloud.smtp.inbound_delivery import Envelope, InboundDelivery, IncomingMessage
from tests.services.dns_zone import Zone
from tests.services.mail_world import MailWorld

DAY_S = 86_400


class EqualMessagesTests(TestCase):
    def setUp(self) -> None:
        self.world = MailWorld()
        self.delivery = InboundDelivery(
            self.world.environment,
            self.world.local_delivery,
            self.world.outbox,
            "mx.penncloud",
            DnsClient(Zone({})),
        )

    async def receive(self, user: str) -> IncomingMessage:
        """Receive the same message as always, for this user."""
        recipient = parse_address(f"{user}@penncloud")
        envelope = Envelope(
            parse_address("ann@x.org"), (recipient,), (user,), "127.0.0.1", "mail.x.org", "ESMTP"
        )
        message = await self.delivery.begin(envelope)
        await message.write(b"Message-ID: <1@x.org>\r\nSubject: s\r\n\r\nx\r\n")
        await message.deliver()
        return message

    async def count(self, user: str) -> int:
        return len((await self.world.local_delivery.mailbox(user).page("inbox"))[0])

    async def test_confirmed_for_two_users_at_the_same_time(self) -> None:
        for message in [await self.receive("bob"), await self.receive("carol")]:
            message.confirm()
        for user in ("bob", "carol"):
            await self.receive(user)
            self.assertEqual(await self.count(user), 2)

    async def test_confirmed_after_midnight(self) -> None:
        self.world.offset_s += DAY_S - self.world.offset_s % DAY_S - 1
        message = await self.receive("bob")
        self.world.clock.advance(2)
        message.confirm()
        await self.receive("bob")
        self.assertEqual(await self.count("bob"), 2)

    async def test_confirmed_while_the_store_is_unavailable(self) -> None:
        (await self.receive("bob")).confirm()
        self.world.table.unavailable = True
        self.world.clock.advance(2)
        self.world.table.unavailable = False
        await self.receive("bob")
        self.assertEqual(await self.count("bob"), 2)
