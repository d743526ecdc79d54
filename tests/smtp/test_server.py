"""The SMTP server on real sockets."""

from __future__ import annotations

import smtplib
from collections.abc import Callable
from typing import Any

from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.internet.testing import StringTransport
from twisted.protocols.policies import ProtocolWrapper, WrappingFactory

from penncloud.platform.config import Smtp
from penncloud.platform.scheduling.long_work import IdleQueue
from penncloud.platform.text.sizes import GB
from penncloud.store.server.space import SMALL_BYTES
from tests.harness.memory_table import READS, Request
from tests.smtp.inbound_fixtures import ServerCase
from tests.tiers import second_tier


class CommandTests(ServerCase):
    async def test_extensions(self) -> None:
        client = await self.connect()
        client.send(b"EHLO me\r\n")
        await client.replies(2)
        for name in (
            b"PIPELINING",
            b"8BITMIME",
            b"SMTPUTF8",
            b"ENHANCEDSTATUSCODES",
            b"SIZE 35000000",
        ):
            self.assertIn(name + b"\r\n", client.received)
        for name in (b"AUTH", b"STARTTLS", b"CHUNKING", b"DSN"):
            self.assertNotIn(name, client.received)

    async def test_simple_and_unknown_commands(self) -> None:
        replies = await self.send_commands(
            b"NOOP x", b"RSET", b"VRFY bob", b"HELP", b"AUTH", b"AUTH PLAIN !", b"STARTTLS", b"EXPN x",
            b"\xff\xfe", b"", b"FOO", b"QUIT",
        )  # fmt: skip
        self.assertEqual(
            [reply[:3] for reply in replies],
            ["250", "250", "252", "214", "502", "502", "502", "502", "500", "500", "500", "221"],
        )

    async def test_commands_out_of_order(self) -> None:
        client = await self.connect()
        client.send(b"RCPT TO:<bob@penncloud>\r\nEHLO\r\nRCPT TO:<bob@penncloud>\r\nDATA\r\n")
        replies = await client.replies(5)
        self.assertEqual([r[:3] for r in replies[1:]], ["503", "501", "503", "503"])
        replies = await self.send_commands(b"MAIL FROM:<a@b>", b"MAIL FROM:<a@b>", b"DATA")
        self.assertEqual([r[:3] for r in replies], ["250", "503", "503"])

    async def test_recipients(self) -> None:
        replies = await self.send_commands(
            b"MAIL FROM:<>",
            b"RCPT TO:<Bob@PennCloud>",
            b"RCPT TO:<postmaster>",
            b"RCPT TO:<postmaster@penncloud>",
            b"RCPT TO:<zoe@penncloud>",
            b"RCPT TO:<bob@example.org>",
            b"RCPT TO:<bob%example.org@penncloud>",
            b"RCPT TO:<@penncloud:bob@example.org>",
            b"RCPT TO:<example.org!bob@penncloud>",
            b"RCPT TO:<bob@[127.0.0.1]>",
            b"RCPT TO:<bob@example.org@penncloud>",
            b'RCPT TO:<"bob@example.org"@penncloud>',
            b'RCPT TO:<"bob@example.org">',
            b"RCPT TO:<bob%example.org>",
        )
        self.assertEqual(
            [reply[:9] for reply in replies],
            ["250 2.1.0"] + ["250 2.1.5"] * 3 + ["550 5.1.1"] + ["550 5.7.1"] * 9,
        )

    async def test_role_addresses(self) -> None:
        """The administrator receives mail for role addresses that have no account."""
        await self.world.accounts.create("webmaster", "a long password", reserved_names=True)
        replies = await self.send_commands(
            b"MAIL FROM:<>",
            b"RCPT TO:<postmaster>",
            b"RCPT TO:<PostMaster@PennCloud>",
            b"RCPT TO:<Abuse@penncloud>",
            b"RCPT TO:<mailer-daemon@penncloud>",
        )
        self.assertEqual([reply[:3] for reply in replies], ["250"] * 4 + ["550"])

        def run(client: smtplib.SMTP) -> Any:
            to = ["abuse@penncloud", "webmaster@penncloud"]
            return client.sendmail("x@y.org", to, "Subject: s\r\n\r\nx\r\n")

        await self.smtplib(run)
        self.assertEqual([len(await self.inbox(name)) for name in ("admin", "webmaster")], [1, 1])

    async def test_full_mailbox(self) -> None:
        """The sender's server is asked to try again later, also if only this message is too large."""
        self.world.restart(quota_gb=100 / GB)
        await self.restart()
        replies = await self.send_commands(
            b"MAIL FROM:<x@y> SIZE=101",
            b"RCPT TO:<bob@penncloud>",
            b"RSET",
            b"MAIL FROM:<x@y> SIZE=100",
            b"RCPT TO:<bob@penncloud>",
        )
        self.assertEqual(replies[1][:9], "452 4.2.2")
        self.assertEqual(replies[4][:3], "250")

    async def test_disabled_account(self) -> None:
        """A disabled account receives mail only if RCPT was accepted before it was disabled."""
        client = await self.connect()
        client.send(b"EHLO me\r\nMAIL FROM:<x@y>\r\nRCPT TO:<bob@penncloud>\r\n")
        await client.replies(4)
        await self.world.accounts.set_enabled("bob", False)
        client.send(b"RCPT TO:<bob@penncloud>\r\nDATA\r\n")
        replies = await client.replies(6)
        self.assertEqual([reply[:9] for reply in replies[4:]], ["550 5.2.1", "354 End d"])
        client.send(b"Subject: s\r\n\r\n.\r\n")
        self.assertEqual((await client.replies(7))[-1][:3], "250")
        self.assertEqual(len(await self.inbox()), 1)

    async def test_local_senders_are_accepted_but_cannot_relay(self) -> None:
        replies = await self.send_commands(
            b"MAIL FROM:<alice@penncloud>", b"RCPT TO:<bob@penncloud>", b"RCPT TO:<bob@example.org>"
        )
        self.assertEqual([reply[:9] for reply in replies], ["250 2.1.0", "250 2.1.5", "550 5.7.1"])

    async def test_bare_newlines_and_nul_in_commands(self) -> None:
        client = await self.connect()
        client.send(b"EHLO me\r\nNOOP\nMAIL FROM:<a\rb@c>\r\nNO\x00OP\r\nNOOP\r\n")
        replies = await client.replies(6)
        self.assertEqual([r[:3] for r in replies[2:]], ["250", "500", "500", "250"])

    async def test_many_commands_at_once_give_way(self) -> None:
        queue, pauses = IdleQueue(reactor), []
        await self.restart(give_way=lambda: pauses.append(None) or queue.wait())
        for count in (10, 100, 1000):
            pauses.clear()
            client = await self.connect()
            client.send(b"NOOP\r\n" * count)
            self.assertEqual(
                [each[:3] for each in await client.replies(count + 1)][1:], ["250"] * count
            )
            self.assertEqual(len(pauses), count // 32)

    async def test_replies_keep_the_order_of_pipelined_commands(self) -> None:
        waiting: list[Deferred[None]] = []

        asked: set[bytes] = set()

        async def hold_first_read_of_a_user(request: Request) -> None:
            if request.row.startswith(b"user/") and request.row not in asked:
                asked.add(request.row)
                waiting.append(Deferred())
                await waiting[-1]

        names = [b"u%d" % n for n in range(5)]
        for name in names:
            await self.world.accounts.create_without_password(name.decode())
        self.world.table.before(READS, hold_first_read_of_a_user)
        client = await self.connect()
        client.send(
            b"EHLO me\r\nMAIL FROM:<a@b>\r\n"
            + b"".join(b"RCPT TO:<" + name + b"@penncloud>\r\nVRFY x\r\n" for name in names)
            + b"QUIT\r\n"
        )
        await client.replies(3)
        for n in range(5):
            await self.wait_for(lambda n=n: len(waiting) == n + 1)  # type: ignore[misc]
            waiting[n].callback(None)
        await client.closed
        codes = [reply[:3] for reply in client.final_lines()]
        self.assertEqual(codes, ["220", "250", "250", *["250", "252"] * 5, "221"])

    @second_tier
    async def test_input_is_not_read_while_the_store_is_slow(self) -> None:
        turn: Deferred[None] = Deferred()
        slow = self.world.table.before(READS, lambda _: slow.stop() or turn)
        sizes = []

        class Counting(ProtocolWrapper):
            def dataReceived(self, data: bytes) -> None:
                sizes.append(len(data))
                super().dataReceived(data)

        await self.port.stopListening()
        counting = WrappingFactory.forProtocol(Counting, self.server)
        self.port = reactor.listenTCP(0, counting, interface="127.0.0.1")
        client = await self.connect()
        client.send(b"EHLO me\r\nMAIL FROM:<a@b>\r\nRCPT TO:<bob@penncloud>\r\n")
        session = next(iter(self.server.sessions))
        client.send(b"NOOP\r\n" * 100_000)
        await self.wait_for(lambda: session.transport.transport not in reactor.getReaders())
        self.assertLess(sum(sizes), 300_000)
        turn.callback(None)
        client.send(b"QUIT\r\n")
        await client.closed
        self.assertEqual(len(client.final_lines()), 100_000 + 5)

    def test_client_that_does_not_read_replies(self) -> None:
        """The server stops executing commands, so that the replies do not fill the memory."""
        transport: Any = StringTransport()
        session = self.server.buildProtocol(None)
        session.makeConnection(transport)
        transport.clear()
        transport.producer.pauseProducing()
        session.dataReceived(b"NOOP\r\n" * 1000)
        self.assertEqual(transport.value().count(b"250"), 1)
        transport.producer.resumeProducing()
        self.assertEqual(transport.value().count(b"250"), 1000)
        session.connectionLost()

    async def test_long_command(self) -> None:
        """The server sends a single error for a command line of any length."""
        client = await self.connect()
        for _ in range(20):
            client.send(b"x" * 5000)
        client.send(b"\r\nNOOP\r\n")
        replies = await client.replies(3)
        self.assertEqual([r[:3] for r in replies[1:]], ["500", "250"])

    async def test_store_unavailable(self) -> None:
        client = await self.connect()
        client.send(b"EHLO me\r\nMAIL FROM:<a@b>\r\nRCPT TO:<bob@penncloud>\r\n")
        await client.replies(4)
        self.world.table.unavailable = True
        client.send(b"RCPT TO:<carol@penncloud>\r\nDATA\r\n")
        replies = await client.replies(6)
        self.assertEqual([r[:9] for r in replies[4:]], ["451 4.3.0", "451 4.3.0"])
        self.world.table.unavailable = False

    async def test_too_many_errors(self) -> None:
        client = await self.connect()
        client.send(b"X\r\n" * 500)
        await client.closed
        self.assertEqual(client.final_lines()[-1][:3], "421")
        self.assertLess(len(client.final_lines()), 110)

    async def test_message_sent_with_refused_data_command(self) -> None:
        """The message is not executed as commands."""
        client = await self.connect()
        client.send(b"EHLO me\r\nDATA\r\nMAIL FROM:<a@b>\r\n.\r\n")
        await client.closed
        self.assertEqual([r[:3] for r in client.final_lines()[2:]], ["503", "421"])


class DeliveryTests(ServerCase):
    async def test_content_is_unchanged(self) -> None:
        body = b"Subject: hi\r\n\r\n.dot\r\n" + bytes(range(128, 256)) + b"\x00\r\n"
        raw = body.replace(b"\r\n.", b"\r\n..")
        (reply,) = await self.send_message(raw + b".\r\n")
        self.assertEqual(reply[:9], "250 2.0.0")
        (received,) = await self.inbox()
        stored = await self.raw(received)
        self.assertRegex(
            stored.decode("latin-1"),
            r"^Received: from me \(\[127\.0\.0\.1\]\)\r\n\tby mx\.penncloud \(PennCloud\) with ESMTP id "
            r"\w+\r\n\tfor <bob@penncloud>;\r\n\t\w{3}, ",
        )
        self.assertTrue(stored.endswith(b"\r\n" + body))
        self.assertEqual((received.entry.subject, received.entry.return_path), ("hi", "x@y.org"))
        self.assertTrue(received.unread)

    async def test_large_messages_are_parsed_in_a_thread(self) -> None:
        parsing: list[Callable[[], None]] = []

        def run_in_thread(f: Any, *args: Any) -> Deferred[Any]:
            result: Deferred[Any] = Deferred()
            parsing.append(lambda: result.callback(f(*args)))
            return result

        await self.restart(run_in_thread=run_in_thread)
        message = b"Subject: s\r\n\r\n" + b"line of text\r\n" * 2000
        reply = Deferred.fromCoroutine(self.send_message(message + b".\r\n"))
        await self.wait_for(lambda: bool(parsing))
        self.assertEqual(await self.send_commands(b"NOOP"), ["250 2.0.0 Ok"])
        self.assertFalse(reply.called)
        parsing.pop()()
        self.assertEqual((await reply)[0][:3], "250")
        self.assertEqual(len(await self.inbox()), 1)

    async def test_several_recipients(self) -> None:
        text = "Subject: s\r\n\r\n" + "line\r\n" * 10

        def run(client: smtplib.SMTP) -> Any:
            return client.sendmail(
                "a@b.c", ["bob@penncloud", "no@penncloud", "carol@penncloud"], text
            )

        refused = await self.smtplib(run)
        self.assertEqual({who: code for who, (code, _) in refused.items()}, {"no@penncloud": 550})
        for name in ("bob", "carol"):
            (received,) = await self.inbox(name)
            self.assertNotIn(b"for <", await self.raw(received))

    async def test_postmaster_and_null_sender(self) -> None:
        def run(client: smtplib.SMTP) -> Any:
            return client.sendmail("<>", ["postmaster"], "Subject: s\r\n\r\nx\r\n")

        await self.smtplib(run)
        (received,) = await self.inbox("admin")
        self.assertEqual(received.entry.return_path, "")

    async def test_input_in_single_bytes(self) -> None:
        client = await self.connect()
        client.transport.setTcpNoDelay(True)
        lines = (
            b"EHLO me\r\nMAIL FROM:<x@y>\r\nRCPT TO:<bob@penncloud>\r\nDATA\r\n"
            b"A: b\r\n\r\n..x\r\n\r\n.\r\nNOOP\r\n"
        )
        session = next(iter(self.server.sessions))
        for byte in lines:
            session.dataReceived(bytes((byte,)))
        replies = await client.replies(7)
        self.assertEqual(
            [r[:3] for r in replies], ["220", "250", "250", "250", "354", "250", "250"]
        )
        (received,) = await self.inbox()
        self.assertTrue((await self.raw(received)).endswith(b"A: b\r\n\r\n.x\r\n\r\n"))

    async def test_pipelined_messages(self) -> None:
        envelope = b"MAIL FROM:<x@y>\r\nRCPT TO:<bob@penncloud>\r\nDATA\r\n"
        client = await self.connect()
        client.send(b"EHLO me\r\n" + envelope + b"S: 1\r\n\r\n1\r\n.\r\n" + envelope)
        await client.replies(9)
        client.send(b"S: 2\r\n\r\n2\r\n.\r\nQUIT\r\n")
        await client.closed
        codes = [reply[:3] for reply in client.final_lines()[2:]]
        self.assertEqual(codes, ["250", "250", "354", "250", "250", "250", "354", "250", "221"])
        self.assertEqual(len(await self.inbox()), 2)

    async def test_message_smuggling(self) -> None:
        """No other sequence than CRLF.CRLF ends a message."""
        evil = (
            b"MAIL FROM:<evil@x>\r\nRCPT TO:<carol@penncloud>\r\nDATA\r\nSubject: evil\r\n\r\nx\r\n"
        )
        for fake in (b"\n.\n", b"\n.\r\n", b"\r\n.\n", b"\r.\r", b"\r\n.\r", b"\r.\r\n"):
            replies = await self.send_message(
                b"Subject: s\r\n\r\nx" + fake + evil + b".\r\nNOOP\r\n", count=1
            )
            with self.subTest(fake=fake):
                self.assertEqual([r[:3] for r in replies], ["554", "250"])
        self.assertEqual(await self.inbox("carol"), [])
        self.assertEqual(await self.inbox("bob"), [])
        self.assertEqual(self.world.rows(b"message/"), [])

    async def test_long_line_in_message(self) -> None:
        body = b"S: s\r\n\r\n" + b"x" * 200_000 + b"\r\nRSET\r\nMAIL FROM:<a@b>\r\n.\r\nNOOP\r\n"
        replies = await self.send_message(body, count=1)
        self.assertEqual([r[:3] for r in replies], ["250", "250"])
        (received,) = await self.inbox()
        self.assertTrue((await self.raw(received)).endswith(body.removesuffix(b".\r\nNOOP\r\n")))

    async def test_mail_loop(self) -> None:
        body = b"Received: from a by b; x\r\n" * 100 + b"\r\nx\r\n.\r\n"
        (reply,) = await self.send_message(body)
        self.assertEqual(reply[:9], "554 5.4.6")

    async def test_forged_fields_are_removed(self) -> None:
        await self.send_message(
            b"Return-Path: <fake@x>\r\nAuthentication-Results: mx.penncloud; spf=pass\r\n\r\nx\r\n.\r\n"
        )
        (received,) = await self.inbox()
        stored = await self.raw(received)
        self.assertNotIn(b"fake", stored)
        self.assertNotIn(b"spf=pass", stored)

    async def test_store_fails_during_delivery(self) -> None:
        """After the message is sent again, each recipient has it once."""
        message = b"Message-ID: <1@x>\r\nSubject: s\r\n\r\nx\r\n.\r\n"
        client = await self.connect()
        envelope = (
            b"MAIL FROM:<x@y>\r\nRCPT TO:<bob@penncloud>\r\nRCPT TO:<carol@penncloud>\r\nDATA\r\n"
        )
        client.send(b"EHLO me\r\n" + envelope)
        await client.replies(6)
        self.world.table.is_row_unavailable = lambda row: row == b"mail/carol"
        client.send(message)
        self.assertEqual((await client.replies(7))[-1][:9], "451 4.3.0")
        self.world.table.is_row_unavailable = lambda row: False
        client.send(envelope)
        await client.replies(11)
        client.send(message)
        self.assertEqual((await client.replies(12))[-1][:3], "250")
        self.assertEqual([len(await self.inbox(name)) for name in ("bob", "carol")], [1, 1])

    async def test_equal_messages_are_delivered(self) -> None:
        message = b"Message-ID: <1@x>\r\nSubject: s\r\n\r\nx\r\n.\r\n"
        for end in (b"QUIT\r\n", b"", b""):
            (reply,) = await self.send_message(message)
            self.assertEqual(reply[:3], "250")
            self.clients[-1].send(end)
            if end:
                await self.clients[-1].closed
            (received,) = await self.inbox()
            await self.world.local_delivery.mailbox("bob").editor.delete("inbox", [received.uid])
        for _ in range(2):
            await self.send_message(message + b"QUIT\r\n", count=1)
        self.assertEqual(len(await self.inbox()), 2)

    async def test_repeated_message_is_delivered_once(self) -> None:
        """The client did not receive the first 250."""
        message = b"Message-ID: <1@x>\r\nSubject: s\r\n\r\nx\r\n.\r\n"
        for _ in range(3):
            await self.send_message(message)
            self.clients[-1].transport.abortConnection()
        await self.send_message(message + b"QUIT\r\n", count=1)
        (received,) = await self.inbox()
        self.assertEqual(self.world.rows(b"message/"), [b"message/" + received.entry.id.encode()])

    async def test_store_fails_during_transfer(self) -> None:
        client = await self.connect()
        client.send(b"EHLO me\r\nMAIL FROM:<x@y>\r\nRCPT TO:<bob@penncloud>\r\nDATA\r\n")
        await client.replies(5)
        self.world.table.unavailable = True
        client.send(b"S: s\r\n\r\n" + b"line of text\r\n" * 200_000 + b".\r\n")
        self.assertEqual((await client.replies(6))[-1][:9], "451 4.3.0")
        self.world.table.unavailable = False
        client.send(b"NOOP\r\n")
        self.assertEqual((await client.replies(7))[-1][:3], "250")

    async def test_storage_full(self) -> None:
        """While disk space is low, large messages are put off with 452 and small ones are delivered."""
        self.world.table.accepted_bytes = SMALL_BYTES
        envelope = b"MAIL FROM:<x@y>\r\nRCPT TO:<bob@penncloud>\r\nDATA\r\n"
        client = await self.connect()
        client.send(b"EHLO me\r\n" + envelope)
        await client.replies(5)
        incompressible = b"".join(b"%d\r\n" % pow(3, each, 2**61 - 1) for each in range(100_000))
        client.send(b"Subject: large\r\n\r\n" + incompressible + b".\r\n")
        self.assertEqual((await client.replies(6))[-1][:9], "452 4.3.1")
        client.send(envelope)
        await client.replies(9)
        client.send(b"Subject: small\r\n\r\nhello\r\n.\r\n")
        self.assertEqual((await client.replies(10))[-1][:3], "250")
        self.assertEqual(len(await self.inbox("bob")), 1)

    async def test_incomplete_message_is_removed(self) -> None:
        client = await self.connect()
        client.send(b"EHLO me\r\nMAIL FROM:<x@y>\r\nRCPT TO:<bob@penncloud>\r\nDATA\r\n")
        await client.replies(5)
        session = next(iter(self.server.sessions))
        session.dataReceived(b"S: s\r\n\r\n" + b"line of text\r\n" * 100_000)
        self.assertNotEqual(self.world.rows(b"blob/"), [])
        session.transport.abortConnection()
        await client.closed
        await self.wait_for(lambda: not self.server.sessions)
        self.assertEqual(self.world.rows(b"message/") + self.world.rows(b"blob/"), [])


class LimitTests(ServerCase):
    config = Smtp(max_recipients=3, max_connections_per_client=3, max_connections=4)
    max_message_bytes = 300_000

    async def test_announced_size(self) -> None:
        replies = await self.send_commands(
            b"MAIL FROM:<a@b> SIZE=300001", b"MAIL FROM:<a@b> SIZE=300000"
        )
        self.assertEqual([r[:9] for r in replies], ["552 5.3.4", "250 2.1.0"])

    async def test_actual_size(self) -> None:
        body = b"S: s\r\n\r\n" + b"0123456789\r\n" * 100_000 + b".\r\nNOOP\r\n"
        replies = await self.send_message(body, count=1)
        self.assertEqual([r[:9] for r in replies], ["552 5.3.4", "250 2.0.0"])
        self.assertEqual(self.world.rows(b"blob/") + self.world.rows(b"message/"), [])

    async def test_recipients(self) -> None:
        replies = await self.send_commands(b"MAIL FROM:<a@b>", *[b"RCPT TO:<bob@penncloud>"] * 4)
        self.assertEqual([r[:9] for r in replies[1:]], ["250 2.1.5"] * 3 + ["452 4.5.3"])

    async def test_connections_per_client(self) -> None:
        first, *_ = [await self.connect() for _ in range(3)]
        self.assertEqual((await self.connect()).final_lines()[0][:3], "220")
        await first.closed
        self.assertEqual(first.final_lines()[-1][:9], "421 4.7.0")

    async def test_new_client_replaces_an_idle_connection(self) -> None:
        transferring = await self.connect("127.0.0.2")
        transferring.send(b"EHLO me\r\nMAIL FROM:<x@y>\r\nRCPT TO:<bob@penncloud>\r\nDATA\r\n")
        await transferring.replies(5)
        first, *others = [
            await self.connect("127.0.0.2"),
            await self.connect(),
            await self.connect(),
        ]
        self.assertEqual((await self.connect("127.0.0.3")).final_lines()[0][:3], "220")
        await first.closed
        self.assertEqual(first.final_lines()[-1][:9], "421 4.7.0")
        self.assertEqual((await self.connect("127.0.0.4")).final_lines()[0][:3], "220")
        await others[0].closed
        for client in (transferring, others[1]):
            self.assertFalse(client.closed.called)

        transferring.send(b"Subject: s\r\n\r\n.\r\n")
        self.assertEqual((await transferring.replies(6))[-1][:3], "250")

    async def test_stop_notifies_clients(self) -> None:
        client = await self.connect()
        await self.server.stop()
        await client.closed
        self.assertEqual(client.final_lines()[-1][:9], "421 4.3.2")


class TimeoutTests(ServerCase):
    config = Smtp(idle_timeout_s=30.0, data_timeout_s=60.0)

    async def setUp(self) -> None:  # type: ignore[override]
        await super().setUp()
        self.fake = Clock()
        await self.restart(reactor=self.fake)

    async def test_idle_timeout(self) -> None:
        client = await self.connect()
        self.fake.advance(29)
        client.send(b"NOOP\r\n")
        await client.replies(2)
        self.fake.advance(29)
        self.fake.advance(2)
        await client.closed
        self.assertEqual([r[:3] for r in client.final_lines()], ["220", "250", "421"])

    async def test_data_timeout(self) -> None:
        client = await self.connect()
        session = next(iter(self.server.sessions))
        client.send(b"EHLO me\r\nMAIL FROM:<x@y>\r\nRCPT TO:<bob@penncloud>\r\nDATA\r\n")
        await client.replies(5)
        for _ in range(4):
            self.fake.advance(14)
            session.dataReceived(b"X: y\r\n")
        self.fake.advance(10)
        await client.closed
        self.assertEqual(client.final_lines()[-1][:9], "421 4.4.2")
        self.assertEqual(await self.inbox(), [])
