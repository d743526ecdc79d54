"""Attempts, retries, notifications, and failover between servers."""

from __future__ import annotations

import itertools
from collections.abc import AsyncIterator, Callable
from typing import Any

import dkim
from attrs import evolve
from twisted.internet.defer import Deferred

from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.authentication.dkim import BodyHash
from penncloud.services.mail.authentication.dkim_keys import DkimKeys
from penncloud.services.mail.message.mime import content, parse
from penncloud.services.mail.queue.items import RENEW_S
from penncloud.services.mail.sending.outbox import Submission
from penncloud.smtp.data import DataEncoder
from penncloud.smtp.signer import Signer
from penncloud.store.table import Unavailable
from tests.harness.memory_table import READS, WRITES, Request
from tests.smtp.outbound_fixtures import LATER, UNKNOWN, FakeRelay, RunnerCase


class SigningTests(RunnerCase):
    async def sent_message(self, token: str = "t") -> bytes:
        """Send a message and return its content as the other server receives it."""
        await self.send("b@x.org", token=token)
        self.pass_time(1)
        _, transaction = self.relay.attempts.pop()
        prepared = await transaction.prepare({})
        message = b"".join([piece async for piece in prepared.read()])
        self.assertEqual(prepared.size_bytes, len(message))
        return message

    async def test_messages_are_signed(self) -> None:
        (key,) = await self.keys.all()
        self.zone.records[key.dns_name] = [("TXT", key.dns_record)]
        self.runner()
        message = await self.sent_message()
        self.assertTrue(message.startswith(b"DKIM-Signature: "))
        self.assertTrue(dkim.verify(message, dnsfunc=lambda *_, **__: key.dns_record.encode()))

    async def test_signature_matches_the_sent_line_ends(self) -> None:
        """A bare CR or LF in the stored message is sent as CRLF."""

        async def write(message_id: str) -> AsyncIterator[bytes]:
            yield b"From: alice@penncloud\r\nSubject: a\n b\r\n\r\none\ntwo\r"
            yield b"three"

        (key,) = await self.keys.all()
        self.zone.records[key.dns_name] = [("TXT", key.dns_record)]
        self.runner()
        recipients = (parse_address("b@x.org"),)
        await self.world.outbox.send("t", Submission("alice", "a@penncloud", recipients, write))
        self.pass_time(1)
        _, transaction = self.relay.attempts.pop()
        encoder = DataEncoder()
        prepared = await transaction.prepare({})
        sent = b"".join([encoder.feed(piece) async for piece in prepared.read()])
        sent += encoder.finish().removesuffix(b".\r\n")
        self.assertTrue(sent.endswith(b"one\r\ntwo\r\nthree\r\n"))
        self.assertTrue(dkim.verify(sent, dnsfunc=lambda *_, **__: key.dns_record.encode()))

    async def test_international_domain_signs_with_its_own_key(self) -> None:
        world = self.world
        keys = DkimKeys(world.table, world.environment, DnsClient(self.zone), "maße.test")
        (key,) = await keys.all()
        self.zone.records[key.dns_name] = [("TXT", key.dns_record)]
        signer = Signer(world.environment, [self.keys, keys])
        for sender in ("kim@maße.test", "kim@XN--MAE-6KA.test"):
            signature = await signer.sign(sender, [], BodyHash("relaxed").finish())
            self.assertIn(b"d=xn--mae-6ka.test;", signature)

    async def test_key_must_be_in_dns(self) -> None:
        """The record is looked up every ten minutes. If that fails, the last result remains valid."""
        self.runner()
        self.assertTrue((await self.sent_message("1")).startswith(b"Date: "))
        (key,) = await self.keys.all()
        self.zone.records[key.dns_name] = [("TXT", key.dns_record)]
        self.assertTrue((await self.sent_message("2")).startswith(b"Date: "))
        self.pass_time(600)
        self.assertTrue((await self.sent_message("3")).startswith(b"DKIM-Signature: "))
        self.zone.records[key.dns_name] = [("TIMEOUT", "TIMEOUT")]
        self.pass_time(600)
        self.assertTrue((await self.sent_message("4")).startswith(b"DKIM-Signature: "))


class OutcomeTests(RunnerCase):
    async def test_delivered_message_leaves_the_queue(self) -> None:
        """The body of a delivered message remains for the copy in the Sent folder."""
        self.runner()
        await self.send("b@x.org", "c@x.org", "d@y.org")
        self.pass_time(1)
        self.assertEqual(
            sorted(
                (domain, tuple(transaction.recipients))
                for domain, transaction in self.relay.attempts
            ),
            [("x.org", ("b@x.org", "c@x.org")), ("y.org", ("d@y.org",))],
        )
        (row,) = self.world.rows(b"message/")
        self.assertEqual(await self.world.bodies.references(row[8:].decode()), ["sent/alice"])
        self.pass_time(3600)
        self.assertEqual(len(self.relay.attempts), 2)
        self.assertEqual(self.inbox(), [])

    async def test_rejection_creates_a_bounce(self) -> None:
        """The bounce belongs to the conversation of the message."""
        self.relay.replies["b@x.org"] = UNKNOWN
        self.runner()
        await self.send("b@x.org", "c@x.org")
        self.pass_time(60)
        (bounce,) = self.inbox()
        self.assertEqual(bounce.entry.return_path, "")
        raw = self.raw(bounce)
        found = parse(raw)
        self.assertEqual(found.headers.text("auto-submitted"), "auto-replied")
        kind = found.headers.raw("content-type") or b""
        self.assertIn(b"report-type=delivery-status", kind)
        text, status, original = found.parts
        self.assertIn(b"<b@x.org>\r\n    5.1.1 mx.x.org said: 550 no such user", content(raw, text))
        self.assertNotIn(b"c@x.org", content(raw, text))
        self.assertEqual(status.content_type, "message/delivery-status")
        self.assertIn(
            b"Final-Recipient: rfc822; b@x.org\r\nAction: failed\r\nStatus: 5.1.1\r\n", raw
        )
        self.assertIn(b"Diagnostic-Code: smtp; 550 no such user", raw)
        self.assertEqual(original.content_type, "text/rfc822-headers")
        self.assertIn(b"Subject: hi", content(raw, original))
        (sent,) = (await self.world.local_delivery.mailbox("alice").page("sent"))[0]
        self.assertEqual(bounce.entry.parent, sent.entry.id)

    async def test_retry_intervals_and_expiry(self) -> None:
        self.relay.replies["b@x.org"] = LATER
        self.runner()
        await self.send("b@x.org")
        times: list[float] = []
        count = 0
        for _ in range(5 * 24 * 60):
            self.pass_time(60, 20)
            if len(self.relay.attempts) > count:
                count = len(self.relay.attempts)
                times.append(self.world.clock.seconds())
        pauses = [b - a for a, b in itertools.pairwise(times)]
        for pause, planned in zip(
            pauses, (60, 300, 900, 1800, 3600, 7200, 14400, 14400), strict=False
        ):
            self.assertLess(abs(pause - planned), planned * 0.1 + 61)
        self.assertGreater(times[-1], 4 * 86400)
        notice, bounce = reversed(self.inbox())
        self.assertIn(b"Action: delayed\r\n", self.raw(notice))
        self.assertIn(b"Action: failed\r\nStatus: 4.4.7\r\n", self.raw(bounce))
        self.assertEqual(len(self.world.rows(b"message/")), 3)  # sent copy and two reports

    async def test_attempts_go_on_when_the_clock_is_set_back(self) -> None:
        self.relay.replies["b@x.org"] = LATER
        self.runner()
        await self.send("b@x.org")
        self.pass_time(1)
        self.world.offset_s -= 7200
        self.pass_time(40)
        self.assertEqual(len(self.relay.attempts), 2)

    async def test_correcting_a_clock_that_was_behind_bounces_nothing(self) -> None:
        self.relay.replies["b@x.org"] = LATER
        self.world.offset_s -= 365 * 86400
        self.runner()
        await self.send("b@x.org")
        self.pass_time(1)
        self.world.offset_s += 365 * 86400
        self.pass_time(40)
        self.assertEqual(len(self.relay.attempts), 2)
        self.assertEqual(self.inbox(), [])
        self.pass_time(5 * 86400, 1800)
        self.assertIn(b"Action: failed\r\nStatus: 4.4.7\r\n", self.raw(self.inbox()[0]))

    async def test_only_delayed_recipients_are_retried(self) -> None:
        self.relay.replies["b@x.org"] = LATER
        self.runner()
        await self.send("b@x.org", "c@x.org")
        self.pass_time(90)
        self.assertEqual(
            [transaction.recipients for _, transaction in self.relay.attempts],
            [["b@x.org", "c@x.org"], ["b@x.org"]],
        )

    async def test_unavailable_mailbox_of_the_sender(self) -> None:
        """Recipients that have the message do not receive it again while the bounce waits."""
        self.relay.replies["b@x.org"] = UNKNOWN
        self.runner()
        self.relay.held = []
        await self.send("b@x.org", "c@x.org")
        self.pass_time(1)
        outage = self.world.table.refuse(READS + WRITES, lambda each: each.row == b"mail/alice")
        [attempt], self.relay.held = self.relay.held, None
        attempt.callback(None)
        self.pass_time(60)
        outage.stop()
        self.assertEqual(self.inbox(), [])
        self.pass_time(60)
        self.assertEqual(len(self.inbox()), 1)
        sent = [
            address for _, transaction in self.relay.attempts for address in transaction.recipients
        ]
        self.assertEqual(sent.count("c@x.org"), 1)

    async def test_repeated_attempt_with_another_rejection(self) -> None:
        """Each rejected recipient is reported, although a bounce for another one exists."""
        self.relay.replies.update({"b@x.org": UNKNOWN, "c@x.org": LATER})

        def die_after_the_bounce(request: Request) -> None:
            if request.row.startswith(b"queue/") and self.inbox():
                raise ZeroDivisionError

        dying = self.world.table.before(WRITES, die_after_the_bounce)
        self.runner()
        await self.send("b@x.org", "c@x.org")
        self.pass_time(2)
        dying.stop()
        self.assertTrue(self.flushLoggedErrors(ZeroDivisionError))
        self.relay.replies["c@x.org"] = UNKNOWN
        self.pass_time(30)
        reports = b"".join(map(self.raw, self.inbox()))
        self.assertIn(b"Final-Recipient: rfc822; c@x.org\r\nAction: failed\r\n", reports)

    async def test_internal_errors_delay_the_message(self) -> None:
        self.relay.error = ZeroDivisionError
        self.runner()
        await self.send("b@x.org")
        self.pass_time(3600)
        self.assertEqual(len(self.relay.attempts), len(self.flushLoggedErrors(ZeroDivisionError)))
        self.assertLess(len(self.relay.attempts), 7)
        self.pass_time(5 * 86400, 120)
        self.flushLoggedErrors(ZeroDivisionError)
        self.assertIn(b"Action: failed\r\nStatus: 4.4.7\r\n", self.raw(self.inbox()[0]))
        self.assertEqual(await self.remaining_columns(), [])

    async def test_no_bounce_to_the_null_sender(self) -> None:
        self.relay.replies["b@x.org"] = UNKNOWN
        self.runner()
        queue = self.world.queue
        out = self.world.submission("b@x.org")
        await self.world.outbox.send("t", type(out)(out.user, "", out.recipients, out.write))
        self.pass_time(60)
        self.assertEqual(len(self.relay.attempts), 1)
        self.assertEqual(self.inbox(), [])
        self.assertEqual((await queue.due(0, 9))[0], [])

    async def test_missing_body_creates_a_bounce(self) -> None:
        await self.send("b@x.org")
        (row,) = self.world.rows(b"message/")
        for col in (b"body", b"raw"):
            await self.world.table.delete(row, col)
        self.runner()
        self.pass_time(1)
        self.assertEqual(self.relay.attempts, [])
        (bounce,) = self.inbox()
        self.assertIn(b"Status: 5.3.0", self.raw(bounce))


class AdministratorTests(RunnerCase):
    """Messages that an administrator holds or deletes while they wait for the next attempt."""

    async def delayed(self) -> str:
        """Send a message that the other server does not accept yet. Return the id of its item."""
        self.relay.replies["b@x.org"] = LATER
        await self.send("b@x.org", "c@x.org")
        self.pass_time(1)
        (item,) = [item async for item in self.world.queue.all()]
        self.relay.attempts.clear()
        self.relay.replies.clear()
        return item.id

    async def test_released_message_gets_the_whole_time_for_attempts(self) -> None:
        self.runner()
        item_id = await self.delayed()
        await self.world.queue.hold(item_id)
        self.pass_time(10 * 86400, 3600)
        self.relay.replies["b@x.org"] = LATER
        await self.world.queue.release(item_id)
        self.pass_time(1)
        self.assertEqual((await self.world.queue.has(item_id), self.inbox()), (True, []))
        self.pass_time(5 * 86400, 3600)
        self.assertFalse(await self.world.queue.has(item_id))

    async def test_held_message_is_not_sent_and_does_not_expire(self) -> None:
        """Another server respects the hold, too. A released message is tried at least once."""
        runner = self.runner()
        item_id = await self.delayed()
        await self.world.queue.hold(item_id)
        self.end(runner)
        self.runner("smtp-2")
        self.pass_time(10 * 86400, 3600)
        self.assertEqual(self.relay.attempts, [])
        self.assertEqual(self.inbox(), [])
        await self.world.queue.release(item_id)
        self.pass_time(1)
        self.assertEqual([each.recipients for _, each in self.relay.attempts], [["b@x.org"]])
        self.assertEqual(self.inbox(), [])

    async def test_deleted_message_is_returned_to_the_author(self) -> None:
        self.runner()
        item_id = await self.delayed()
        await self.world.queue.hold(item_id)
        await self.world.queue.delete(item_id)
        self.pass_time(1)
        (notice,) = self.inbox()
        raw = self.raw(notice)
        self.assertIn(b"<b@x.org>\r\n    5.7.1 554 An administrator deleted the message", raw)
        self.assertNotIn(b"c@x.org\r\nAction", raw)
        self.assertEqual(self.relay.attempts, [])
        self.assertEqual(await self.remaining_columns(), [])

    async def test_deletion_without_a_notice(self) -> None:
        self.runner()
        await self.world.queue.delete(await self.delayed(), notify=False)
        self.pass_time(1)
        self.assertEqual(self.inbox(), [])
        self.assertEqual(self.relay.attempts, [])
        self.assertEqual(await self.remaining_columns(), [])

    async def test_deleted_submission_is_not_delivered(self) -> None:
        """A message is deleted before it has been delivered to local recipients and divided by domains."""

        await self.submit_and_die("bob@penncloud", "b@x.org")
        (item,) = [item async for item in self.world.queue.all()]
        deleting = Deferred.fromCoroutine(self.world.queue.delete(item.id))
        self.pass_time(10)
        self.successResultOf(deleting)
        self.runner()
        self.pass_time(1)
        self.assertEqual((self.inbox("bob"), self.relay.attempts), ([], []))
        (notice,) = self.inbox()
        self.pass_time(26 * 3600, 600)
        await self.world.mail.garbage_collector.collect()
        self.assertEqual(self.world.rows(b"message/"), [b"message/" + notice.entry.id.encode()])

    async def test_deleted_delayed_message(self) -> None:
        """The body is deleted too, although no local recipient has received the message."""
        delayed = evolve(self.world.submission("bob@penncloud", "b@x.org"), delay_s=10.0)
        await self.world.outbox.send("t", delayed)
        (item,) = [item async for item in self.world.queue.all()]
        await self.world.queue.delete(item.id, notify=False)
        # The next message has another intent, so that the first one is deleted.
        self.pass_time(3700, 600)
        await self.send("carol@penncloud", token="next")
        self.runner()
        self.pass_time(30)
        self.pass_time(4 * 86400, 600)
        await self.world.mail.garbage_collector.collect()
        self.assertEqual((self.inbox("bob"), self.relay.attempts), ([], []))
        self.assertFalse(await self.world.bodies.exists(item.message_id))


class LimitTests(RunnerCase):
    async def test_active_items_per_domain(self) -> None:
        self.relay.held = []
        self.runner()
        for n in range(7):
            await self.send("b@x.org", token=f"x{n}")
        await self.send("b@y.org", token="y")
        self.pass_time(1)
        self.assertEqual(
            sorted(domain for domain, _ in self.relay.attempts), ["x.org"] * 4 + ["y.org"]
        )
        for _ in range(8):
            if self.relay.held:
                self.relay.held.pop(0).callback(None)
            self.pass_time(1)
        self.assertEqual(len(self.relay.attempts), 8)
        self.assertEqual(self.relay.most_at_once, 5)

    async def test_active_items(self) -> None:
        self.relay.held = []
        self.runner()
        for n in range(30):
            await self.send(f"b@x{n}.org", token=f"{n}")
        self.pass_time(2)
        self.assertEqual(self.relay.at_once, 20)
        while self.relay.held:
            self.relay.held.pop(0).callback(None)
            self.pass_time(1)
        self.assertEqual(len(self.relay.attempts), 30)


class FailoverTests(RunnerCase):
    async def test_only_one_server_sends(self) -> None:
        other = FakeRelay()
        self.relay.held = []
        self.runner("smtp-1")
        self.runner("smtp-2", other)
        other.held = []
        await self.send("b@x.org")
        self.pass_time(120)
        self.assertEqual(len(self.relay.attempts) + len(other.attempts), 1)

    async def test_crashed_server_is_replaced(self) -> None:
        self.relay.held = []
        table = UnreliableTable(self.world.table)
        self.runner("smtp-1", table=table)
        await self.send("b@x.org")
        self.pass_time(5)
        self.assertEqual(len(self.relay.attempts), 1)
        table.is_dead = True
        other = FakeRelay()
        self.runner("smtp-2", other)
        self.pass_time(20)
        self.assertEqual(len(other.attempts), 1)
        # The crashed server must not commit the message if it continues.
        self.assertFalse(self.relay.attempts[0][1].may_commit())

    async def test_result_was_not_recorded(self) -> None:
        """If a server cannot record a delivery, another server sends the message once more, but only once."""
        self.relay.held = []
        table = UnreliableTable(self.world.table)
        self.runner("smtp-1", table=table)
        await self.send("b@x.org")
        self.pass_time(5)
        table.is_away = True
        self.relay.held.pop(0).callback(None)
        other = FakeRelay()
        self.runner("smtp-2", other)
        self.pass_time(200)
        self.assertEqual([len(self.relay.attempts), len(other.attempts)], [1, 1])
        self.assertEqual(self.inbox(), [])

    async def test_renewal_without_a_reply(self) -> None:
        """A renewal that succeeded without a reply does not lose the lease."""
        self.relay.held = []
        table = UnreliableTable(self.world.table)
        self.runner("smtp-1", table=table)
        await self.send("b@x.org")
        self.pass_time(1)
        table.is_mute = True
        self.pass_time(RENEW_S + 1)
        table.is_mute = False
        self.relay.held.pop(0).callback(None)
        self.pass_time(200)
        self.assertEqual(len(self.relay.attempts), 1)
        self.assertEqual(await self.remaining_columns(), [])

    async def test_submission_of_a_crashed_frontend_is_completed(self) -> None:
        await self.submit_and_die("bob@penncloud", "b@x.org")
        self.assertEqual(self.inbox("bob"), [])
        self.runner()
        self.pass_time(30)
        self.assertEqual(len(self.inbox("bob")), 1)
        self.assertEqual(len((await self.world.local_delivery.mailbox("alice").page("sent"))[0]), 1)
        self.assertEqual(len(self.relay.attempts), 1)

    async def test_result_is_recorded_when_the_store_is_back(self) -> None:
        self.relay.held = []
        self.runner()
        await self.send("b@x.org")
        self.pass_time(1)
        self.world.table.unavailable = True
        self.relay.held.pop(0).callback(None)
        self.pass_time(5)
        self.world.table.unavailable = False
        self.pass_time(300)
        self.assertEqual(len(self.relay.attempts), 1)
        self.assertEqual([item async for item in self.world.queue.all()], [])


class UnreliableTable:
    """A server's connection to the store.

    If it is dead, operations never end; if it is away, they fail; if it is mute, they succeed, but
    the reply is lost.
    """

    def __init__(self, table: Any) -> None:
        self.is_dead = False
        self.is_away = False
        self.is_mute = False
        self._table = table

    def watch(self, row: bytes, callback: Callable[[int], None]) -> Any:
        return self._table.watch(row, lambda version: None if self.is_dead else callback(version))

    def __getattr__(self, name: str) -> Any:
        method = getattr(self._table, name)

        async def call(*args: Any, **kwargs: Any) -> Any:
            if self.is_away:
                raise Unavailable("away")
            if self.is_dead:
                await Deferred()
            result = await method(*args, **kwargs)
            if self.is_mute:
                raise Unavailable("no answer")
            return result

        return call
