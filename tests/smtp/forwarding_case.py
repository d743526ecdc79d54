"""Base classes of the tests of forwarding and of vacation replies."""

from email import message_from_bytes
from types import SimpleNamespace

from penncloud.platform.config import Smtp
from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.base.rights import SYSTEM
from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.authentication.dkim_keys import DkimKeys
from penncloud.services.mail.settings.mail_settings import MailSettings, Vacation, change_settings
from penncloud.smtp.client import Reply
from penncloud.smtp.commands import Refusal
from penncloud.smtp.inbound_delivery import Envelope, InboundDelivery
from penncloud.smtp.submission import SubmissionService
from tests.services.mail.world import PASSWORD, START_S
from tests.smtp.outbound_fixtures import RunnerCase
from tests.smtp.sample_messages import KEY, SERVER

DAY_S = 86_400
PRIVATE = "10.0.0.1"
MODERN = ("8BITMIME", "SMTPUTF8")

SECRET = "secret@far.org"
REFUSED = Reply(550, "5.1.1", f"<{SECRET}> is unknown")


def letter(author="ann@x.org", subject="hi", body=b"hello\r\n", fields=b""):
    head = f"From: <{author}>\r\nSubject: {subject}\r\nMessage-ID: <{len(subject)}@x.org>\r\n"
    return fields + head.encode() + b"\r\n" + body


class ReadyKeys(DkimKeys):
    """Creating a key takes long, so only tests of signatures set one."""

    published = None

    async def find_published(self):
        return self.published


class ForwardingCase(RunnerCase):
    def setUp(self, **settings):
        super().setUp(**settings)
        self.start_server()

    def start_server(self):
        self.zone.records |= {
            "x.org": [("TXT", f"v=spf1 ip4:{SERVER} -all")],
            "_dmarc.x.org": [("TXT", "v=DMARC1; p=reject")],
            KEY.dns_name: [("TXT", KEY.dns_record)],
            "y.org": [("TXT", f"v=spf1 ip4:{SERVER} -all")],
        }
        world = self.world
        self.delivery = InboundDelivery(
            world.environment,
            world.local_delivery,
            world.outbox,
            "mx.penncloud",
            DnsClient(self.zone),
        )
        self.delivery.trust.configure(Smtp(trusted_networks=["private"]))
        self.keys = ReadyKeys(world.table, world.environment, DnsClient(self.zone), "penncloud")

    def restart(self, **settings):
        self.world.restart(**settings)
        self.start_server()

    async def forward(self, user, *addresses, keep_copy=False):
        await self.world.mail.rules.set_forwarding(
            user, self.world.mail.mailbox(user), addresses, keep_copy=keep_copy, requester=SYSTEM
        )

    async def group(self, name="team", **settings):
        await self.world.cloud.groups.create(name)
        await self.world.cloud.groups.update(name, **settings)

    async def receive(self, *to, message=None, sender="ann@x.org", client=SERVER):
        addresses = [parse_address(each if "@" in each else f"{each}@penncloud") for each in to]
        recipients = {each: await self.delivery.resolve(each) for each in addresses}
        origin = parse_address(sender) if sender else None
        incoming = await self.delivery.begin(Envelope(origin, recipients, client, "x.org", "ESMTP"))
        try:
            await incoming.write(message or letter())
            await incoming.deliver()
        finally:
            await incoming.abort()

    async def refusal(self, *to, **options):
        with self.assertRaises(Refusal) as caught:
            await self.receive(*to, **options)
        return str(caught.exception)

    async def sent(self, extensions=MODERN):
        """Send the queue. Return sender, recipients and content of each message that has left."""
        found = []

        async def send_and_read(domain, transaction):
            content = await transaction.prepare(extensions)
            message = b"".join([piece async for piece in content.read()])
            self.assertEqual(content.size_bytes, len(message))
            found.append((transaction.sender, transaction.recipients, message))
            return await self.relay.send(domain, transaction)

        runner = self.runner(relay=SimpleNamespace(send=send_and_read))
        self.pass_time(1)
        self.end(runner)
        self.assertEqual(await self.remaining_columns(), [])
        return found

    async def recipients(self):
        return sorted(each for _, recipients, _ in await self.sent() for each in recipients)

    async def counts(self, *owners, folder="inbox"):
        return [len((await self.world.mail.mailbox(each).page(folder))[0]) for each in owners]


class FailureCase(ForwardingCase):
    def texts(self, user):
        return [self.raw(each) for each in reversed(self.inbox(user))]

    def assert_discreet(self, report, address="bob@penncloud"):
        self.assertIn(f"Final-Recipient: rfc822; {address}\r\n".encode(), report)
        self.assertNotRegex(report, rb"secret|far\.org|mx\.x\.org")

    async def reports(self):
        return [message for _, to, message in await self.sent() if to == ["ann@x.org"]]


class ProgramCase(ForwardingCase):
    async def submit(self, message, *to):
        """Send a message with Alice's mail program."""
        world = self.world
        service = SubmissionService(
            world.environment, world.cloud.authenticator, world.local_delivery, world.outbox, "mx"
        )
        program = await service.log_in("alice", PASSWORD, PRIVATE)
        recipients = {x: await program.resolve(x) for x in map(parse_address, to)}
        sender = parse_address("alice@penncloud")
        submitted = await program.begin(Envelope(sender, recipients, PRIVATE, "pc", "ESMTPA"))
        try:
            for start in range(0, len(message), 100):
                await submitted.write(message[start : start + 100])
            await submitted.deliver()
        finally:
            await submitted.abort()


class VacationCase(ForwardingCase):
    async def setUp(self):
        super().setUp(other_domains=("other.test",))
        await self.world.mail.aliases.put("sales", ["bob"])
        await self.leave()

    async def leave(self, owner="bob", text="Away", filters=(), **options):
        settings = MailSettings(list(filters), Vacation(text, START_S + 30 * DAY_S, **options))
        await change_settings(self.world.mail.mailbox(owner), lambda _: settings)

    async def reply(self, *to, message=None, client=PRIVATE, **options):
        """Receive a message, and return the reply to it, if any."""
        named = ", ".join(x if "@" in x else f"{x}@penncloud" for x in to)
        message = message or f"From: ann@x.org\r\nTo: {named}\r\n\r\n".encode()
        before = set(self.world.rows(b"message/"))
        await self.receive(*to, message=message, client=client, **options)
        ids = (x.decode().split("/")[1] for x in set(self.world.rows(b"message/")) - before)
        new = [message_from_bytes(await self.world.bodies.read_all(x, 9999)) for x in ids]
        return next((each for each in new if "Received" not in each), None)

    async def reply_to(self, case):
        await self.leave(text=repr(case))
        return await self.reply(case.recipient, message=case.message, sender=case.sender)
