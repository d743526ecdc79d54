"""Members answer mail of the group info with a mail program, which may also save its own copy by IMAP."""

from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.queue.items import Recipient
from penncloud.smtp.commands import Refusal
from penncloud.smtp.dsn import StatusNotifier
from penncloud.smtp.inbound_delivery import Envelope
from penncloud.smtp.submission import SubmissionService
from tests.imap.shared_case import SharedCase, append
from tests.services.mail.world import PASSWORD

QUESTION = b"From: x@example.org\r\nMessage-ID: <q@example.org>\r\nSubject: Hours\r\n\r\nWhen?\r\n"
ANSWER = (
    b"From: Lab <info@penncloud>\r\nTo: x@example.org\r\nBcc: y@example.org\r\nSubject: Re: Hours\r\n"
    b"Message-ID: <a@penncloud>\r\nIn-Reply-To: <q@example.org>\r\n\r\nAt nine\r\n"
)


class SendingAsGroupTests(SharedCase):
    async def setUp(self):
        await super().setUp()
        await self.world.deliver(QUESTION, "info")
        self.info = self.world.mailbox("info")

    async def submit(self, raw=ANSWER, user="bob", sender="info@penncloud"):
        mail = self.world.mail
        service = SubmissionService(
            mail.environment, mail.cloud.authenticator, mail.local_delivery, mail.outbox, "mx.test"
        )
        delivery = await service.log_in(user, PASSWORD, "127.0.0.1")
        await delivery.authorize_sender(parse_address(sender))
        recipient = parse_address("x@example.org")
        recipients = {recipient: await delivery.resolve(recipient)}
        envelope = Envelope(parse_address(sender), recipients, "127.0.0.1", "pc", "ESMTP")
        message = await delivery.begin(envelope)
        await message.write(raw)
        await message.deliver()

    async def flags(self, folder):
        return [set(each.flags) async for each in self.info.flags(folder)]

    async def test_copy_is_kept_and_the_question_marked_wherever_it_is(self):
        await self.info.editor.move("inbox", [2], "archive")
        await self.submit(sender="bob@penncloud")
        await self.submit(ANSWER.replace(b"<a@", b"<b@"), "alice")
        self.assertEqual(
            await self.flags("sent"), [{"\\Seen", f"$sent-by-{x}"} for x in ("bob", "alice")]
        )
        self.assertEqual(
            await self.flags("archive"), [{"\\Answered", "$answered-by-bob", "$answered-by-alice"}]
        )

    async def test_copy_names_the_hidden_recipients_whatever_their_names_are(self):
        for number, name in enumerate(
            (b"", b'"=?utf-8?q?=3D=3Futf-8=3Fq=3F=3D0A=3F=3D?=" ', b"\xff\x01 ")
        ):
            raw = ANSWER.replace(b"y@example.org", name + b"<y@example.org>, nobody")
            await self.submit(raw.replace(b"<a@", b"<%d@" % number))
            copy = await self.info.get("sent", number + 1)
            stored = await self.info.bodies.read_all(copy.entry.id, 10_000)
            self.assertRegex(stored, rb"(?s)^Bcc: [^:]*y@example.org>?\r\nReceived:")

    async def test_copy_of_the_program_takes_the_place_of_ours(self):
        await self.submit()
        self.assertIn("APPENDUID", (await self.bob.command(append("Shared/info/Sent", ANSWER)))[-1])
        (copy,) = [each async for each in self.info.all("sent")]
        self.assertEqual((copy.entry.size, copy.flags), (len(ANSWER), {"\\Seen", "$sent-by-bob"}))

    async def test_program_saves_its_copy_first(self):
        await self.bob.command(append("Shared/info/Sent", ANSWER))
        await self.submit()
        self.assertEqual(await self.flags("sent"), [{"$sent-by-bob"}])

    async def test_other_message_with_the_same_id_is_kept(self):
        await self.submit()
        await self.bob.command(append("Shared/info/Sent", ANSWER.replace(b"nine", b"ten")))
        self.assertEqual(len(await self.flags("sent")), 2)

    async def test_forwarding_is_no_answer(self):
        await self.submit(ANSWER.replace(b"Re:", b"Fwd:"))
        self.assertEqual(await self.flags("inbox"), [set(), set()])

    async def test_report_of_a_failure_goes_to_the_group(self):
        await self.submit()
        mail = self.world.mail
        (item,) = [each async for each in mail.queue.all()]
        reports = StatusNotifier(mail.environment, mail.local_delivery, mail.outbox, "mx.test")
        await reports.notify(item, [Recipient("x@example.org", "5.1.1")], "failed")
        self.assertEqual(
            (await self.counts("info"), await self.counts("bob")), ({"inbox": 3, "sent": 1}, {})
        )

    async def test_readers_strangers_and_former_members_are_refused(self):
        await self.groups.remove("info", "bob")
        for user in ("carol", "admin", "bob"):
            for sender in ("info@penncloud", f"{user}@penncloud"):
                with self.assertRaises(Refusal):
                    await self.submit(user=user, sender=sender)
