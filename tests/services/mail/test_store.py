from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Coroutine
from typing import Any

from attrs import evolve
from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.services.base.blobs import CHUNK_BYTES
from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.maintenance.cleanup import clean_up
from penncloud.services.mail.maintenance.garbage_collector import STALE_S
from penncloud.services.mail.message.compose import (
    Attachment,
    BadHeader,
    ForwardedPart,
    compose,
    headers,
)
from penncloud.services.mail.message.mime import content, parse, text
from penncloud.services.mail.message.summary import summarize
from penncloud.services.mail.queue.items import shard_of, submission_id
from penncloud.services.mail.sending.outbox import (
    Submission,
    TooLarge,
    UnknownRecipients,
    max_attachment_bytes,
)
from penncloud.services.mail.sending_limits import SendingLimits, TooManyRecipients, TooManyToday
from penncloud.services.mail.storage.bodies import (
    INLINE_BYTES,
    TOMBSTONE_S,
    MessageExpired,
    NoSuchMessage,
)
from penncloud.store.table import MutationResult, PutCell, Unavailable
from tests.harness.memory_table import WRITES
from tests.services.mail.world import MailWorld
from tests.services.unreliable_table import UnreliableTable
from tests.tiers import sample


class BodiesTests(TestCase):
    def setUp(self) -> None:
        self.world = MailWorld()
        self.bodies = self.world.bodies

    async def write(self, data: bytes, *references: str) -> str:
        writer = await self.bodies.open()
        for at in range(0, len(data), 10_000):
            await writer.write(data[at : at + 10_000])
        await writer.finish(references)
        await writer.settle()
        return writer.message_id

    async def test_body_of_any_size_is_read_back(self) -> None:
        for size in (0, 1, INLINE_BYTES, INLINE_BYTES + 1, 1_300_000):
            data = bytes(range(256)) * (size // 256 + 1)
            data = data[:size]
            message_id = await self.write(data, "inbox/a")
            self.assertEqual(await self.bodies.read_all(message_id, 10_000_000), data)
            part = b"".join([piece async for piece in self.bodies.read(message_id, 5, 70_000)])
            self.assertEqual(part, data[5:70_005])

    async def test_body_is_deleted_with_its_last_reference(self) -> None:
        for size in (100, 1_300_000):
            message_id = await self.write(b"x" * size, "inbox/a", "inbox/b")
            await self.bodies.release(message_id, "inbox/a")
            await self.bodies.release(message_id, "inbox/a")
            self.assertEqual((await self.bodies.find(message_id)).size, size)
            await self.bodies.release(message_id, "inbox/b")
            await self.bodies.release(message_id, "inbox/b")
            with self.assertRaises(NoSuchMessage):
                await self.bodies.find(message_id)
            self.assertEqual(self.world.rows(b"message/") + self.world.rows(b"blob/"), [])

    async def test_body_can_have_a_thousand_references(self) -> None:
        references = [f"inbox/u{n}" for n in range(1000)]
        message_id = await self.write(b"x", *references)
        self.assertEqual(sorted(await self.bodies.references(message_id)), sorted(references))

    async def test_abort_deletes_chunks_and_intent(self) -> None:
        writer = await self.bodies.open()
        await writer.write(b"x" * 1_300_000)
        await writer.abort()
        self.assertEqual(self.world.rows(b"message/") + self.world.rows(b"blob/"), [])

    async def test_aborted_message_is_collected_if_the_body_is_unavailable(self) -> None:
        world = self.world
        writer = await self.bodies.open()
        await writer.write(b"x" * 1_300_000)
        world.table.is_row_unavailable = lambda row: row.startswith(b"message/")
        await writer.abort()
        world.table.is_row_unavailable = lambda _: False
        self.assertEqual(len(world.rows(b"mail-intents/")), 1)
        self.assertNotEqual(world.rows(b"blob/"), [])
        garbage_collector = world.mail.garbage_collector
        world.clock.advance(STALE_S + 3 * 86400)
        await garbage_collector.collect()
        left = world.rows(b"message/") + world.rows(b"blob/") + world.rows(b"mail-intents/")
        self.assertEqual(left, [])


class OutboxTests(TestCase):
    def setUp(self) -> None:
        self.world = MailWorld()

    async def inbox(self, name: str, box: Any = "inbox") -> list[Any]:
        return (await self.world.local_delivery.mailbox(name).page(box))[0]

    async def test_message_to_local_users_is_delivered_when_send_returns(self) -> None:
        out = self.world.submission("bob@penncloud", "Carol@PennCloud", "bob@penncloud")
        self.assertTrue(await self.world.outbox.send("t1", out))
        for name in ("bob", "carol"):
            (mine,) = await self.inbox(name)
            self.assertEqual(
                (mine.entry.subject, mine.entry.return_path), ("hi", "alice@penncloud")
            )
        (sent,) = await self.inbox("alice", "sent")
        self.assertEqual(sent.entry.id, mine.entry.id)
        self.assertEqual(
            sorted(await self.world.bodies.references(sent.entry.id)),
            ["inbox/bob", "inbox/carol", "sent/alice"],
        )

    async def test_body_of_a_notice_is_deleted_with_it(self) -> None:
        """A notice is a message that the cloud itself sends to a user."""
        world = self.world
        content = compose(world.message(), "b")
        await world.outbox.send_notice(parse_address("bob@penncloud"), content)
        [message] = (await world.local_delivery.mailbox("bob").page("inbox"))[0]
        await world.local_delivery.mailbox("bob").editor.delete("inbox", [message.uid])
        with self.assertRaises(NoSuchMessage):
            await world.bodies.find(message.entry.id)

    async def test_external_recipients_are_queued_per_domain(self) -> None:
        out = self.world.submission("x@a.org", "y@b.org", "z@a.org", "bob@penncloud")
        await self.world.outbox.send("t1", out)
        other = self.world.queue_of("smtp-1")
        due = [item for n in range(8) for item, _ in (await other.due(n, 50))[0]]
        self.assertEqual(
            sorted((item.domain, [r.address for r in item.recipients]) for item in due),
            [("a.org", ["x@a.org", "z@a.org"]), ("b.org", ["y@b.org"])],
        )

    async def test_repeated_form_sends_one_message(self) -> None:
        out = self.world.submission("bob@penncloud", "x@a.org")
        self.assertTrue(await self.world.outbox.send("t1", out))
        self.assertFalse(await self.world.outbox.send("t1", out))
        self.world.clock.advance(3600 * 30)
        self.assertFalse(await self.world.outbox.send("t1", out))
        self.world.offset_s -= 3600 * 54
        self.assertFalse(await self.world.outbox.send("t1", out))
        self.assertEqual(len(await self.inbox("bob")), 1)
        self.assertEqual(len(await self.inbox("alice", "sent")), 1)
        self.assertEqual(len(self.world.rows(b"message/")), 1)

    async def test_unknown_local_recipient_is_refused(self) -> None:
        """The message is not delivered to the other recipients."""
        with self.assertRaises(UnknownRecipients) as caught:
            await self.world.outbox.send(
                "t", self.world.submission("bob@penncloud", "zoe@penncloud")
            )
        self.assertEqual(caught.exception.addresses, ["zoe@penncloud"])
        self.assertEqual(await self.inbox("bob"), [])

    async def test_disabled_recipient_is_refused(self) -> None:
        await self.world.accounts.set_enabled("bob", False)
        with self.assertRaises(UnknownRecipients):
            await self.world.outbox.send("t", self.world.submission("bob@penncloud"))
        self.assertEqual(await self.inbox("bob"), [])

    async def test_recipients_per_day_are_limited(self) -> None:
        """The daily limit applies to all frontends together."""
        world = self.world
        world.restart(daily_limit=3)
        other = world.server("http-2", daily_limit=3).mail.outbox
        two = world.submission("bob@penncloud", "x@a.org")
        self.assertTrue(await world.outbox.send("t1", two))
        self.assertFalse(await world.outbox.send("t1", two))
        with self.assertRaisesRegex(
            TooManyToday, "at most 3 recipients a day; today you have 1 left"
        ):
            await other.send("t2", two)
        self.assertEqual(len(await self.inbox("bob")), 1)
        self.assertTrue(await other.send("t3", world.submission("bob@penncloud")))
        with self.assertRaisesRegex(TooManyToday, "you have 0 left"):
            await world.outbox.send("t4", world.submission("bob@penncloud"))
        world.clock.advance(86400)
        self.assertTrue(await world.outbox.send("t4", two))

    async def test_concurrent_messages_do_not_exceed_the_daily_limit(self) -> None:
        self.world.restart(daily_limit=2)
        turn: Deferred[None] = Deferred()

        async def slow(message_id: str) -> AsyncIterator[bytes]:
            await turn
            yield b"Subject: s\r\n\r\n"

        base = self.world.submission("bob@penncloud")
        out = Submission(base.user, base.sender, base.recipients, slow)
        sending = [Deferred.fromCoroutine(self.world.outbox.send(f"t{n}", out)) for n in range(3)]
        turn.callback(None)
        self.assertEqual([self.successResultOf(each) for each in sending[:2]], [True, True])
        self.failureResultOf(sending[2], TooManyToday)
        self.assertEqual(len(await self.inbox("bob")), 2)

    async def test_delayed_message_is_sent_by_another_server(self) -> None:
        """A delayed message is sent even if the first server fails while the user undoes sending."""
        world = self.world
        other = world.queue_of("smtp-1")
        shard = shard_of(submission_id("alice", "t"))
        delayed = evolve(world.submission("bob@penncloud"), delay_s=10.0)
        self.assertTrue(await world.outbox.send("t", delayed))
        self.assertFalse(await world.outbox.send("t", delayed))
        self.assertEqual((await other.due(shard, 10))[0], [])
        world.clock.advance(9)
        self.assertEqual((await other.due(shard, 10))[0], [])
        self.assertIsNone(await world.outbox.claim_unsent("bob", "t"))
        self.assertIsNotNone(await world.outbox.claim_unsent("alice", "t"))
        self.assertIsNone(await world.outbox.claim_unsent("alice", "t"))
        for _ in range(2):  # The first time, it sees the lease.
            world.clock.advance(10)
            found, _ = await other.due(shard, 10)
        claimed = await other.claim(*found[0])
        assert claimed is not None
        await world.outbox_of(other).process(claimed)
        self.assertEqual(len(await self.inbox("bob")), 1)

    async def test_cancelled_message_is_deleted(self) -> None:
        world = self.world
        delayed = evolve(world.submission("bob@penncloud", "x@a.org"), delay_s=10.0)
        world.restart(daily_limit=9)
        await world.outbox.send("t", delayed)
        claimed = await world.outbox.claim_unsent("alice", "t")
        assert claimed is not None
        # The user has sent more messages, and the administrator has set a lower limit.
        mailbox = world.local_delivery.mailbox("alice")
        await SendingLimits(mailbox).count_recipients(7, 9)
        await world.outbox_of(world.queue, max_recipients_per_day=1).cancel(claimed, "undone")
        with self.assertRaisesRegex(TooManyRecipients, "you have 2 left"):
            await SendingLimits(mailbox).check_recipients(3, 9)
        world.restart()
        self.assertFalse(await world.outbox.send("t", delayed))
        world.clock.advance(STALE_S + 3 * 86400)
        await world.mail.garbage_collector.collect()
        self.assertEqual(world.rows(b"message/") + world.rows(b"mail-intents/"), [])
        self.assertEqual(await self.inbox("bob"), [])

    async def test_too_large_message_is_refused_and_deleted(self) -> None:
        self.world.outbox = self.world.outbox_of(self.world.queue, max_bytes=100_000)

        async def endless(message_id: str) -> AsyncIterator[bytes]:
            while True:
                yield b"x" * 60_000

        base = self.world.submission("bob@penncloud")
        out = Submission(base.user, base.sender, base.recipients, endless)
        with self.assertRaises(TooLarge):
            await self.world.outbox.send("t", out)
        self.assertEqual(self.world.rows(b"message/") + self.world.rows(b"blob/"), [])
        self.assertEqual(await self.inbox("bob"), [])

    async def test_maximum_attachment_size(self) -> None:
        self.world.outbox = self.world.outbox_of(self.world.queue, max_bytes=700_000)

        def with_attachment(size: int) -> Submission:
            async def attachments() -> AsyncIterator[Attachment]:
                async def content() -> AsyncIterator[bytes]:
                    yield b"x" * size

                yield Attachment("a.bin", "application/octet-stream", content())

            message = self.world.message("text " * 1000, attachments=attachments())
            return self.world.submission("bob@penncloud", message=message)

        most = max_attachment_bytes(700_000)
        self.assertTrue(await self.world.outbox.send("t1", with_attachment(most)))
        with self.assertRaisesRegex(TooLarge, r"larger than 0\.5 MB"):
            await self.world.outbox.send("t2", with_attachment(most + 20_000))

    async def test_refusal_does_not_wait_for_the_deletion(self) -> None:
        async def content(message_id: str) -> AsyncIterator[bytes]:
            yield bytes(2 * CHUNK_BYTES)
            self.world.table.hold = lambda _: True
            yield b"x"

        outbox = self.world.outbox_of(self.world.queue, max_bytes=2 * CHUNK_BYTES)
        submission = evolve(self.world.submission("bob@penncloud"), write=content)
        self.failureResultOf(Deferred.fromCoroutine(outbox.send("t", submission)), TooLarge)
        self.assertTrue(self.world.table.held)

    async def test_message_is_sent_once_whichever_write_fails(self) -> None:
        """The form is sent again, and another server processes the queue."""
        for fail_at in range(1, 18):
            table = _FailingTable()
            world = MailWorld(table=table)
            table.mutations, table.fail_at = 0, fail_at
            out = world.submission("bob@penncloud", "x@a.org")
            try:
                await world.outbox.send("t", out)
            except Unavailable:
                await world.outbox.send("t", out)
            world.clock.advance(60)
            other = world.queue_of("smtp-1")
            world.outbox = world.outbox_of(other)
            await self.work(world, other)
            world.clock.advance(60)
            await self.work(world, other)
            with self.subTest(fail_at=fail_at):
                self.assertEqual(
                    len((await world.local_delivery.mailbox("bob").page("inbox"))[0]), 1
                )
                self.assertEqual(
                    len((await world.local_delivery.mailbox("alice").page("sent"))[0]), 1
                )
                items = [i for n in range(8) for i, _ in (await other.due(n, 9))[0]]
                self.assertEqual([item.domain for item in items], ["a.org"])

    async def test_one_copy_has_the_hidden_recipients_whichever_write_fails(self) -> None:
        for fail_at in range(1, 24):
            table = _FailingTable()
            world = MailWorld(table=table)
            table.mutations, table.fail_at = 0, fail_at
            out = evolve(world.submission("bob@penncloud"), bcc="bob@penncloud")
            try:
                await world.outbox.send("t", out)
            except Unavailable:
                await world.outbox.send("t", out)
            other = world.queue_of("smtp-1")
            world.outbox = world.outbox_of(other)
            for _ in range(2):
                world.clock.advance(60)
                await self.work(world, other)
            for user, folder in (("alice", "sent"), ("bob", "inbox")):
                (message,), _ = await world.local_delivery.mailbox(user).page(folder)
                raw = await world.bodies.read_all(message.entry.id, 10_000)
                self.assertEqual(b"Bcc:" in raw, user == "alice", fail_at)

    async def work(self, world: MailWorld, queue: Any) -> None:
        for shard in range(8):
            for item, version in (await queue.due(shard, 9))[0]:
                if not item.domain:
                    claimed = await queue.claim(item, version)
                    await world.outbox.process(claimed)

    async def test_unused_bodies_are_collected_after_a_day(self) -> None:
        world = self.world
        await world.outbox.send("kept", world.submission("bob@penncloud"))
        (kept,) = await self.inbox("bob")
        writer = await world.bodies.open()
        await writer.write(b"x" * 700_000)
        await writer.finish(["sent/alice", "queue/none"])
        half = await world.bodies.open()
        await half.write(b"x" * 700_000)
        garbage_collector = world.mail.garbage_collector
        self.assertEqual(await garbage_collector.collect(), 0)
        world.clock.advance(STALE_S + 3 * 86400)
        self.assertEqual(await garbage_collector.collect(), 1)
        self.assertEqual(world.rows(b"message/"), [b"message/" + kept.entry.id.encode()])
        self.assertEqual(world.rows(b"blob/") + world.rows(b"mail-intents/"), [])
        world.clock.advance(TOMBSTONE_S)
        await garbage_collector.collect()
        self.assertEqual(world.rows(b"queue/"), [])

    async def test_body_of_a_queued_submission_is_not_collected(self) -> None:
        world = self.world
        outage = world.table.refuse(WRITES, lambda write: write.row == b"mail/alice")
        with self.assertRaises(Unavailable):
            await world.outbox.send("t", world.submission("bob@penncloud", "x@a.org"))
        world.clock.advance(STALE_S + 3600)
        await self.world.mail.garbage_collector.collect()
        outage.stop()
        other = world.queue_of("smtp-1")
        world.outbox = world.outbox_of(other)
        await self.work(world, other)
        world.clock.advance(60)
        await self.work(world, other)
        (received,) = await self.inbox("bob")
        self.assertIn(b"hello", await world.bodies.read_all(received.entry.id, 10_000))
        references = sorted(await world.bodies.references(received.entry.id))
        self.assertEqual(
            references, ["inbox/bob", f"queue/{submission_id('alice', 't')}.0", "sent/alice"]
        )

    async def test_collector_processes_all_pages(self) -> None:
        world = self.world
        for n in range(250):
            await world.table.put(b"queue/00", b"done/000001/%03d" % n, b'{"message_id":"00"}')
            await world.table.put(b"mail-intents/0", b"0000000001/%04x" % n, b"[]")
        await self.world.mail.garbage_collector.collect()
        self.assertEqual(world.rows(b"queue/") + world.rows(b"mail-intents/"), [])

    async def test_unavailable_row_does_not_prevent_the_collection_of_others(self) -> None:
        world = self.world
        for away in ("message/", "queue/", "mail-intents/"):
            for n in range(40):
                writer = await world.bodies.open()
                lost = writer.message_id
                await writer.write(b"x")
                await writer.finish(["inbox/bob", "inbox/carol"])
                done = b'{"message_id":"%s"}' % lost.encode()
                await world.table.put(b"queue/%02d" % (n % 8), b"done/000001/%03d" % n, done)
            world.clock.advance(STALE_S + 3600)
            rows = [row for row in world.rows(b"") if row.startswith(away.encode())]
            unlucky = rows[len(rows) // 2]
            world.table.is_row_unavailable = {unlucky}.__contains__
            await self.world.mail.garbage_collector.collect()
            world.table.is_row_unavailable = lambda row: False
            with self.subTest(away=unlucky):
                left = [cell.col for row in rows for cell in await self.cells(row, unlucky)]
                self.assertEqual(left, [])
                await self.world.mail.garbage_collector.collect()
                for prefix in (b"message/", b"queue/", b"mail-intents/"):
                    self.assertEqual(world.rows(prefix), [])

    async def cells(self, row: bytes, but: bytes) -> Any:
        """Return all cells of a row, or none for the row `but`."""
        return () if row == but else (await self.world.table.scan(row)).cells


class SlowWriterTests(TestCase):
    """The garbage collector runs while a message is still being written."""

    def setUp(self) -> None:
        self.world = MailWorld()

    async def test_large_message_that_takes_a_day_has_to_be_sent_again(self) -> None:
        async def slow(message_id: str) -> AsyncIterator[bytes]:
            yield b"Subject: hi\r\n\r\n" + b"x" * INLINE_BYTES
            self.world.clock.advance(STALE_S + 3600)
            await self.collect_garbage()
            yield b"the end"

        base = self.world.submission("bob@penncloud")
        sending = Submission(base.user, base.sender, base.recipients, slow)
        with self.assertRaises(MessageExpired) as caught:
            await self.world.outbox.send("t", sending)
        self.assertTrue(caught.exception.retryable)
        self.assertTrue(await self.world.outbox.send("t", base))
        await self.check(has=["sent/alice", "inbox/bob"])

    async def test_sending_during_the_collection(self) -> None:
        """Either the message is sent with its body, or it is refused and can be sent again."""
        outcomes = set()
        for sent in sample(range(24), every=3):
            for collected in range(0, 24, 4):
                self.setUp()

                async def send() -> bool:
                    out = self.world.submission("bob@penncloud", "x@a.org")
                    return await self.world.outbox.send("t", out)

                outcome = await self.interleave(send, sent, collected)
                outcomes.add(outcome)
                self.assertEqual(await send(), outcome == "expired")
                item = f"queue/{submission_id('alice', 't')}.0"
                await self.check(has=["sent/alice", "inbox/bob", item])
        self.assertEqual(outcomes, {"done", "expired"})

    async def test_receiving_during_the_collection(self) -> None:
        """Either the message is delivered with its body, or it is refused and can be sent again."""
        outcomes = set()
        for received in sample(range(16), every=3):
            for collected in range(0, 24, 2):
                self.setUp()
                outcome = await self.interleave(self.receive, received, collected)
                outcomes.add(outcome)
                if outcome == "expired":
                    await self.receive()
                await self.check(has=["inbox/bob", "inbox/carol"])
        self.assertEqual(outcomes, {"done", "expired"})

    async def test_old_tombstones_are_deleted(self) -> None:
        world = self.world
        writer = await world.bodies.open()
        await writer.finish(["inbox/bob"])
        world.clock.advance(STALE_S + 1)
        await self.collect_garbage()
        tombstone = b"given-up/" + writer.message_id.encode()
        box = world.local_delivery.mailbox("bob")
        await clean_up(box)
        self.assertIn(tombstone, world.table.columns(b"mail/bob"))
        world.clock.advance(TOMBSTONE_S)
        await clean_up(box)
        self.assertNotIn(tombstone, world.table.columns(b"mail/bob"))

    async def receive(self) -> None:
        """Store and deliver a message like the SMTP server."""
        world, raw = self.world, b"Subject: hi\r\n\r\nhello\r\n"
        writer = await world.bodies.open()
        await writer.write(raw)
        await writer.finish(["inbox/bob", "inbox/carol"])
        new_entry = NewEntry("smtp-1", writer.message_id, summarize(raw, len(raw)), "x@y")
        await world.local_delivery.deliver(["bob", "carol"], new_entry)
        await writer.settle()

    async def collect_garbage(self) -> None:
        await self.world.mail.garbage_collector.collect()

    async def interleave(
        self, write: Callable[[], Coroutine[Any, Any, Any]], written: int, collected: int
    ) -> str:
        """Run the writer and the collector alternately, and return "done" or "expired".

        The writer makes `written` calls to the table. A day later the collector makes `collected` calls. Then
        the writer finishes, and after it the collector.
        """
        table = self.world.table
        table.hold = lambda row: True
        writing = Deferred.fromCoroutine(write())
        for _ in range(written):
            if table.held:
                table.release()
        mine = len(table.held)
        self.world.clock.advance(STALE_S + 3600)
        collecting = Deferred.fromCoroutine(self.collect_garbage())
        for _ in range(collected):
            if len(table.held) > mine:
                table.release_one(mine)
        theirs = table.held[mine:]
        del table.held[mine:]
        while table.held:
            table.release()
        table.hold = lambda row: False
        for gate in theirs:
            gate.callback(None)
        await collecting
        try:
            await writing
        except MessageExpired:
            return "expired"
        return "done"

    async def check(self, has: list[str]) -> None:
        """Check that exactly these references exist, to one message with a body, even after another day."""
        world = self.world
        for _ in range(2):
            held: dict[str, list[str]] = {}
            message_id = ""
            for reference in has:
                kind, _, name = reference.partition("/")
                if kind == "queue":
                    held.setdefault(message_id, []).append(reference)
                    continue
                box: Any = kind
                (received,) = (await world.local_delivery.mailbox(name).page(box))[0]
                message_id = received.entry.id
                self.assertIn(b"h", await world.bodies.read_all(message_id, 10_000))
                held.setdefault(message_id, []).append(reference)
            world.clock.advance(STALE_S + 3600)
            await self.collect_garbage()
        rows = [b"message/" + message_id.encode() for message_id in held]
        self.assertEqual(world.rows(b"message/"), sorted(rows))
        for message_id, references in held.items():
            self.assertEqual(await world.bodies.references(message_id), sorted(references))
        self.assertEqual(world.rows(b"blob/"), [])


class _FailingTable(UnreliableTable):
    """The mutation with the number `fail_at` has no response. It is executed only if that is odd."""

    fail_at = 0
    mutations = 0

    async def mutate(self, *args: Any, **kwargs: Any) -> MutationResult:
        self.mutations += 1
        if self.mutations == self.fail_at:
            if self.fail_at % 2 == 1:
                await super().mutate(*args, **kwargs)
            raise Unavailable("the answer was lost")
        return await super().mutate(*args, **kwargs)


class QueueTests(TestCase):
    def setUp(self) -> None:
        self.world = MailWorld()

    async def queued(self) -> Any:
        await self.world.outbox.send("t", self.world.submission("x@a.org"))
        self.shard = shard_of(submission_id("alice", "t"))

    async def test_only_one_server_can_claim_an_item(self) -> None:
        await self.queued()
        one, two = self.world.queue_of("smtp-1"), self.world.queue_of("smtp-2")
        ((item, version),) = (await one.due(self.shard, 9))[0]
        self.assertIsNotNone(await one.claim(item, version))
        self.assertIsNone(await two.claim(item, version))

    async def test_item_is_taken_over_when_its_lease_is_not_renewed(self) -> None:
        await self.queued()
        one, two = self.world.queue_of("smtp-1"), self.world.queue_of("smtp-2")
        ((item, version),) = (await one.due(self.shard, 9))[0]
        claimed = await one.claim(item, version)
        assert claimed is not None
        for _ in range(10):
            self.world.clock.advance(2.5)
            await one.renew(claimed)
            self.assertEqual((await two.due(self.shard, 9))[0], [])
        self.assertTrue(one.holds(claimed))
        self.world.clock.advance(8.1)
        self.assertFalse(one.holds(claimed))
        free, again = await two.due(self.shard, 9)
        self.assertEqual(free, [])
        self.assertIsNotNone(again)
        self.world.clock.advance(8.1)
        ((item, version),) = (await two.due(self.shard, 9))[0]
        self.assertIsNotNone(await two.claim(item, version))
        with self.assertRaises(Exception) as caught:
            await one.renew(claimed)
        self.assertEqual(type(caught.exception).__name__, "LeaseLost")

    async def test_many_messages_to_a_slow_domain(self) -> None:
        """A backlog for one domain does not hide queued messages for other domains."""
        await self.queued()
        ((item, _),) = (await self.world.queue.due(self.shard, 9))[0]
        row, column = b"queue/%02d" % shard_of(item.id), b"due/%012x/" % 0
        for start in range(0, 2000, 200):
            puts = [PutCell(column + b"%d" % n, b"slow.org") for n in range(start, start + 200)]
            await self.world.table.mutate(row, puts)
        found, _ = await self.world.queue.due(self.shard, 9, lambda key: key == "slow.org")
        self.assertEqual([each.id for each, _ in found], [item.id])

    async def test_fast_wall_clock_does_not_take_over_leases(self) -> None:
        await self.queued()
        one, two = self.world.queue_of("smtp-1"), self.world.queue_of("smtp-2")
        ((item, version),) = (await one.due(self.shard, 9))[0]
        claimed = await one.claim(item, version)
        assert claimed is not None
        self.world.offset_s += 3600
        for _ in range(6):
            self.assertEqual((await two.due(self.shard, 9))[0], [])
            self.world.clock.advance(2.5)
            await one.renew(claimed)

    async def test_restarted_server_can_claim_its_items_immediately(self) -> None:
        await self.queued()
        one, again = self.world.queue_of("smtp-1"), self.world.queue_of("smtp-1", 2)
        ((item, version),) = (await one.due(self.shard, 9))[0]
        await one.claim(item, version)
        self.world.clock.advance(8.1)
        self.assertEqual(len((await again.due(self.shard, 9))[0]), 1)

    async def test_finished_item_is_not_queued_again(self) -> None:
        await self.queued()
        self.assertFalse(await self.world.queue.has(submission_id("alice", "t")))
        page = await self.world.table.scan(b"queue/%02d" % self.shard, b"done/", b"done0")
        self.assertEqual(len(page.cells), 1)


class ComposeTests(TestCase):
    async def raw(self, **more: Any) -> bytes:
        pieces = compose(MailWorld().message(**more), "B")
        return b"".join([piece async for piece in pieces])

    async def test_any_text_is_encoded_in_short_ascii_lines(self) -> None:
        body = "Grüße\n.dot\n..two\nFrom here\n" + "x" * 5000 + " \n\t\n--B\n--=_B\n"
        raw = await self.raw(text=body, subject="Süß " * 40)
        self.assertEqual(raw.count(b"\n"), raw.count(b"\r\n"))
        self.assertLess(max(map(len, raw.split(b"\r\n"))), 999)
        self.assertTrue(raw.isascii())
        found = parse(raw)
        self.assertEqual(text(raw, found.parts[0], 10_000)[0], body)
        self.assertEqual(found.headers.text("subject"), ("Süß " * 40).strip())

    async def test_attachments_with_any_content_and_name(self) -> None:
        data = bytes(range(256)) * 50

        async def pieces() -> AsyncIterator[bytes]:
            for at in range(0, len(data), 777):
                yield data[at : at + 777]

        names = ["a.bin", 'quo"te.txt', "bü cher;.pdf"]

        async def attachments() -> AsyncIterator[Attachment]:
            for name in names:
                yield Attachment(name, "application/x-y", pieces())

        raw = await self.raw(attachments=attachments())
        found = parse(raw).attachments
        self.assertEqual([content(raw, part) for part in found], [data] * 3)
        self.assertEqual(
            [part.download_name for part in found], ["a.bin", "quo_te.txt", "bü cher_.pdf"]
        )
        self.assertEqual(found[0].content_type, "application/x-y")

    async def test_forwarded_parts_are_copied_unchanged(self) -> None:
        """RFC 2046, 5.2.1 forbids encoding message/rfc822."""
        original = (
            b"Content-Type: multipart/mixed; boundary=b\r\n\r\n"
            b"--b\r\nContent-Type: message/rfc822\r\nX-Other: x\r\n\r\nSubject: inner\r\n\r\n--b2\r\n"
            b'--b\r\nContent-Type: text/plain; charset=koi8-r;\r\n name="a.txt"\r\n'
            b"Content-Transfer-Encoding: quoted-printable\r\n\r\n=C1\r\n"
            b"--b--\r\n"
        )

        async def attachments() -> AsyncIterator[ForwardedPart]:
            for part in parse(original).attachments:
                yield ForwardedPart(original, part)

        raw = await self.raw(attachments=attachments())
        message, file = parse(raw).attachments
        self.assertEqual((message.content_type, message.encoding), ("message/rfc822", "7bit"))
        self.assertEqual(content(raw, message), b"Subject: inner\r\n\r\n--b2")
        self.assertEqual(
            (file.download_name, text(raw, file, 10)),
            ("a.txt", ("\N{CYRILLIC SMALL LETTER A}", False)),
        )
        self.assertNotIn(b"X-Other", raw)

    def test_line_breaks_in_header_values_are_refused(self) -> None:
        world = MailWorld()
        for more in (
            {"subject": "a\r\nBcc: x"},
            {"subject": "a\nb"},
            {"in_reply_to": "<a>\r\nB: c"},
        ):
            self.assertRaises(BadHeader, headers, world.message(**more))
