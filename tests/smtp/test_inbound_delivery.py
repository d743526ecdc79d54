"""Received messages: what they cost, and which equal ones are retries."""

from __future__ import annotations

from twisted.trial.unittest import TestCase

from penncloud.platform.cache import ENTRY_BYTES
from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.delivery.local_delivery import LocalDelivery
from penncloud.smtp.inbound_delivery import Envelope, InboundDelivery, IncomingMessage
from tests.services.dns_zone import Zone
from tests.services.mail.world import MailWorld

DAY_S = 86_400


class DeliveryCase(TestCase):
    def setUp(self) -> None:
        self.world = MailWorld()
        self.connect(self.world.local_delivery)

    def connect(self, local_delivery: LocalDelivery) -> None:
        self.delivery = InboundDelivery(
            self.world.environment,
            local_delivery,
            self.world.outbox,
            "mx.penncloud",
            DnsClient(Zone({})),
        )

    async def receive(self, user: str, number: int = 1) -> IncomingMessage:
        """Receive a message for this user. Those with the same number are equal."""
        recipient = parse_address(f"{user}@penncloud")
        recipients = {recipient: await self.delivery.resolve(recipient)}
        envelope = Envelope(
            parse_address("ann@x.org"), recipients, "127.0.0.1", "mail.x.org", "ESMTP"
        )
        message = await self.delivery.begin(envelope)
        await message.write(b"Message-ID: <%d@x.org>\r\nSubject: s\r\n\r\nx\r\n" % number)
        await message.deliver()
        return message

    async def count(self, user: str) -> int:
        return len((await self.world.local_delivery.mailbox(user).page("inbox"))[0])


class RequestTests(DeliveryCase):
    async def rows_used(self, user: str, number: int) -> list[bytes]:
        """Receive a message, and return the kind of the row of each request to the store."""
        rows: list[bytes] = []
        self.world.table.is_row_unavailable = lambda row: bool(rows.append(row))
        await self.receive(user, number)
        return [row.partition(b"/")[0] for row in rows]

    async def test_one_read_and_two_writes_at_any_size_of_the_mailbox(self) -> None:
        await self.receive("bob", 0)
        requests = [await self.rows_used("bob", number) for number in range(1, 13)]
        self.assertEqual(requests, [[b"user", b"message", b"mail"]] * 12)

    async def test_settings_of_the_least_recently_used_mailbox_are_read_again(self) -> None:
        cloud, mail = self.world.cloud, self.world.mail
        parts = mail.addresses, mail.mailbox, mail.bodies, mail.queue
        self.connect(LocalDelivery(cloud, *parts, max_settings_bytes=2 * ENTRY_BYTES))
        for number, user in enumerate(("bob", "carol", "bob", "alice")):
            await self.receive(user, number)
        self.assertEqual((await self.rows_used("bob", 4)).count(b"mail"), 1)
        self.assertEqual((await self.rows_used("carol", 5)).count(b"mail"), 2)


class EqualMessagesTests(DeliveryCase):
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
