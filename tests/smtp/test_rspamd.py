"""Received mail and training with the spam filter rspamd."""

from __future__ import annotations

import re

from twisted.internet.protocol import Factory, Protocol

from penncloud.platform.errors import ConfigurationError
from penncloud.services.formats.addresses import parse_address
from penncloud.services.identity.accounts import Accounts
from penncloud.services.identity.logins.authentication import Authenticator
from penncloud.services.mail.addresses.destinations import Destination
from penncloud.services.mail.junk.training import TrainingRequests
from penncloud.smtp import rspamd
from penncloud.smtp.commands import Refusal
from penncloud.smtp.inbound_delivery import Envelope
from penncloud.smtp.rspamd import MAX_SCANNED_BYTES, SpamFilterFailed, SpamTrainer
from penncloud.smtp.submission import SubmissionService
from tests.processes.ports import free_ports
from tests.services.mail.world import PASSWORD
from tests.smtp.rspamd_case import HEAD, LETTER, RspamdCase, reactor
from tests.smtp.rspamd_server import GTUBE, MISSING, shared_server
from tests.tiers import second_tier

PHASE = "servers"


# The test patterns of rspamd for other actions than to reject the message.
ADD_HEADER, REWRITE_SUBJECT = (letter + GTUBE[1:] for letter in (b"Y", b"Z"))
ADVERTISEMENT = (
    b"Cheap replica watches for every gentleman, lottery winner bonus number %d waiting, click now and"
    b" claim your million dollars from our generous casino before midnight tonight.\r\n"
)


@second_tier
class RspamdTests(RspamdCase):
    skip = MISSING or None

    def setUp(self) -> None:
        super().setUp()
        server = shared_server()
        self.use(server.url, server.controller_url)

    async def test_rejected_message_is_not_stored(self) -> None:
        with self.assertRaises(Refusal) as caught:
            await self.receive(GTUBE + b"\r\n")
        self.assertEqual(caught.exception.code, 554)
        text = b"--b\r\n\r\n" + GTUBE + b"\r\n--b\r\nContent-Type: image/png\r\n\r\n"
        attachment = b"x\r\n" * MAX_SCANNED_BYTES
        with self.assertRaises(Refusal):
            await self.receive(
                text + attachment, fields=b"Content-Type: multipart/mixed; boundary=b\r\n"
            )
        self.assertEqual(self.world.rows(b"message/"), [])

    async def test_greylisted_message_is_deferred(self) -> None:
        with self.assertRaises(Refusal) as caught:
            await self.receive(LETTER % 1, fields=b"X-Priority: 1\r\n")
        self.assertEqual(caught.exception.code, 451)

    async def test_spam_goes_to_junk(self) -> None:
        for pattern in (ADD_HEADER, REWRITE_SUBJECT):
            await self.receive(pattern + b"\r\n", fields=b"X-Spam-Status: No\r\n")
            header = await self.newest("junk")
            self.assertIn("\r\nX-Spam-Flag: YES\r\nX-Spam-Status: Yes, score=", header)
            self.assertNotIn("X-Spam-Status: No", header)
            await self.box.editor.delete("junk", [1, 2])

    async def test_other_mail_goes_to_the_inbox(self) -> None:
        await self.receive(LETTER % 1, fields=b"X-Spam-Flag: YES\r\n")
        header = await self.newest("inbox")
        self.assertIn("\r\nX-Spam-Status: No, score=", header)
        self.assertNotIn("X-Spam-Flag", header)

    async def scan(self, message: bytes, *, is_complete: bool = True, user: str = "") -> str:
        """Return the fields that the filter adds to a message."""
        verdict = await self.rspamd.scan(
            message,
            is_complete=is_complete,
            client="8.8.8.8",
            helo="mail.x.org",
            sender="",
            recipients=["bob@penncloud"],
            user=user,
        )
        return verdict.fields.decode()

    async def score(self, message: bytes) -> float:
        found = re.search(r"score=([-0-9.]+)", await self.scan(message))
        assert found is not None
        return float(found[1])

    async def test_spam_of_a_user_is_refused(self) -> None:
        environment, table = self.world.environment, self.world.table
        service = SubmissionService(
            environment,
            Authenticator(table, environment, Accounts(table, environment)),
            self.world.local_delivery,
            self.world.outbox,
            "mx.penncloud",
            self.rspamd,
        )
        recipients = (parse_address("friend@example.org"),)
        sender = parse_address("alice@penncloud")
        envelope = Envelope(
            sender, dict.fromkeys(recipients, Destination()), "8.8.8.8", "laptop", "ESMTPSA"
        )

        async def submit(body: bytes) -> None:
            message = await (await service.log_in("alice", PASSWORD, "::1")).begin(envelope)
            await message.write(b"From: alice@penncloud\r\nSubject: s\r\n\r\n" + body)
            await message.deliver()

        with self.assertRaises(Refusal) as caught:
            await submit(GTUBE + b"\r\n")
        self.assertEqual(caught.exception.code, 554)
        await submit(LETTER % 1)
        self.assertEqual(len([item async for item in self.world.queue.all()]), 1)

    async def test_senders_of_users_are_not_checked(self) -> None:
        message = HEAD % 1 + b"\r\n" + LETTER % 1
        self.assertNotIn("DMARC_DNSFAIL", await self.scan(message, user="alice"))

    async def test_signatures_of_incomplete_messages_are_not_checked(self) -> None:
        """Signatures cover the whole message, so they would fail for a part of it."""
        message = HEAD % 1 + b"\r\n" + LETTER % 1
        self.assertIn("DMARC_DNSFAIL", await self.scan(message))
        self.assertNotIn("DMARC_DNSFAIL", await self.scan(message, is_complete=False))

    async def test_training_changes_the_score(self) -> None:
        advertisement = HEAD % 10 + b"\r\n" + ADVERTISEMENT % 10
        before = await self.score(advertisement)
        for number in range(3):
            await self.receive(ADVERTISEMENT % number, number)
            await self.receive(LETTER % number, 5 + number)
        await self.box.editor.move("inbox", range(1, 7), "junk")
        await self.box.editor.move("junk", [2, 4, 6], "inbox")
        trainer = SpamTrainer(self.rspamd, self.world.mail)
        await trainer.train("bob")
        self.assertEqual(await TrainingRequests(self.box).oldest(1), [])
        self.assertGreater(await self.score(advertisement), before + 3)
        # Requests to learn a message again, or a deleted one, are finished, too.
        await self.box.editor.move("inbox", [7], "junk")
        await self.box.editor.move("junk", [7], "inbox")
        await self.box.editor.move("inbox", [8], "junk")
        await self.box.editor.delete("junk", [8])
        await trainer.train("bob")
        self.assertEqual(await TrainingRequests(self.box).oldest(1), [])


class Silent(Protocol):
    """Accepts a request and never answers."""


class UnavailableRspamdTests(RspamdCase):
    """Without an answer of the filter, mail is deferred."""

    async def check(self, url: str) -> None:
        self.use(url, url)
        with self.assertRaisesRegex(Refusal, "^451 4.3.0"):
            await self.receive(GTUBE + b"\r\n")
        self.assertEqual((await self.box.page("inbox"))[0], [])
        self.delivery.rspamd = None
        await self.receive(GTUBE + b"\r\n")
        await self.box.editor.move("inbox", [1], "junk")
        with self.assertRaises(SpamFilterFailed):
            await SpamTrainer(self.rspamd, self.world.mail).train("bob")
        self.assertEqual(len(await TrainingRequests(self.box).oldest(10)), 1)

    async def test_connection_refused(self) -> None:
        await self.check(f"http://127.0.0.1:{free_ports(1)}")

    async def test_no_answer(self) -> None:
        def connected() -> Silent:
            self.world.clock.advance(rspamd._TIMEOUT_S)
            return Silent()

        port = reactor.listenTCP(0, Factory.forProtocol(connected), interface="127.0.0.1")
        self.addCleanup(port.stopListening)
        await self.check(f"http://127.0.0.1:{port.getHost().port}")

    def test_invalid_url(self) -> None:
        with self.assertRaisesRegex(ConfigurationError, "rspamd: expected"):
            self.use("127.0.0.1:11333")
        with self.assertRaisesRegex(ConfigurationError, "rspamd_controller: expected"):
            self.use("", "127.0.0.1:11334")

    async def test_scheme_in_capitals(self) -> None:
        await self.check(f"HTTP://127.0.0.1:{free_ports(1)}/")
