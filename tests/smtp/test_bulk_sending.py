"""What a message to many recipients costs, and that each still gets its own correct copy."""

import random
from collections import Counter

import dkim
from twisted.internet.task import deferLater

from penncloud.services.mail.message.summary import HEAD_BYTES
from penncloud.services.mail.queue.items import DONE, SHARDS, Item, Recipient, shard_of
from penncloud.smtp import queue_runner, stored_message
from penncloud.smtp.outgoing import OutgoingContent
from penncloud.smtp.stored_message import StoredMessage
from tests.harness.memory_table import READS, WRITES
from tests.smtp.forwarding_case import DAY_S, MODERN
from tests.smtp.list_case import ANN, KIM, ListCase, post, read
from tests.smtp.outbound_fixtures import FakeRelay, RunnerCase
from tests.smtp.sample_messages import signed

SUBSCRIBERS = [ANN, KIM, *(f"p{number}@d{number % 3}.org" for number in range(88))]


def by_kind(requests):
    return Counter(each.row.partition(b"/")[0].decode() for each in requests)


class CostTests(ListCase):
    async def post_to_many(self, body=b"hello\r\n"):
        await self.list.add("\n".join(SUBSCRIBERS).encode())
        await self.receive("team", message=signed(post(body=body)))

    async def test_copies_are_queued_with_one_mutation_for_each_shard(self):
        await self.post_to_many()
        writes = self.world.table.record(WRITES)
        await self.distribute()
        self.assertEqual(by_kind(writes)["queue"], SHARDS)
        self.assertLess(by_kind(writes)["message"], 10)

    async def test_a_copy_takes_two_mutations_and_less_than_one_read(self):
        await self.post_to_many()
        await self.distribute()
        self.world.table.before(WRITES, lambda _: deferLater(self.world.clock, 0.001))
        reads, writes = self.world.table.record(READS), self.world.table.record(WRITES)
        self.runner()
        self.pass_time(0.2, 0.001)
        self.assertEqual(len(self.relay.attempts), len(SUBSCRIBERS))
        self.assertEqual(by_kind(writes), {"queue": 2 * len(SUBSCRIBERS), "message": 1})
        self.assertEqual(by_kind(reads)["message"], 2)
        self.assertLess(by_kind(reads)["queue"], len(SUBSCRIBERS))
        [row] = self.world.rows(b"message/")
        references = await self.world.bodies.references(row[8:].decode())
        self.assertEqual(references, ["inbox/alice", "inbox/bob"])

    async def test_copies_share_one_conversion_and_have_their_own_signatures(self):
        [key] = await self.keys.all()
        self.keys.published = key
        conversions, convert = [], stored_message.convert
        self.patch(
            stored_message, "convert", lambda x, **how: conversions.append(x) or convert(x, **how)
        )
        await self.post_to_many(b"x" * 2000 + b"\r\n")
        await self.distribute()
        self.relay.held = []
        self.runner()
        copies = []
        while self.relay.held:
            content = await self.relay.attempts[len(copies)][1].prepare(MODERN)
            copies.append(b"".join([piece async for piece in content.read()]))
            self.relay.held.pop(0).callback(None)
        self.assertEqual(len(conversions), 1)
        self.assertEqual(len({read(x)["list-unsubscribe"] for x in copies}), len(SUBSCRIBERS))
        for copy in copies[::30]:
            self.assertTrue(dkim.verify(copy, dnsfunc=lambda *_, **__: key.dns_record.encode()))
            self.assertIn("list-unsubscribe:list-unsubscribe-post", read(copy)["dkim-signature"])

    async def test_finished_copies_are_collected_together(self):
        await self.post_to_many()
        await self.copies()
        self.world.offset_s += 4 * DAY_S
        writes = self.world.table.record(WRITES)
        await self.world.mail.garbage_collector.collect_all()
        self.assertLess(len(writes), 4 * SHARDS)
        self.assertEqual(await self.world.queue.row(0).keys(DONE), [])
        self.assertEqual(await self.counts("alice", "bob"), [1, 1])

    async def test_a_member_takes_one_mutation(self):
        members = [f"member{number}" for number in range(40)]
        for name in members:
            await self.world.cloud.accounts.create_without_password(name)
            await self.world.mail.mailbox(name).row.open()
        await self.world.cloud.groups.update("team", members=["alice", *members])
        await self.receive("team", message=signed(post()))
        writes = self.world.table.record(WRITES)
        await self.distribute()
        self.assertEqual(await self.counts(*members), [1] * 40)
        self.assertLess(len(writes), 40 + 20)


class BacklogTests(RunnerCase):
    async def queue(self, domains):
        """Queue an item for each of some domains. Return their recipients."""
        writer = await self.world.bodies.open()
        await writer.write(b"Subject: s\r\n\r\nx\r\n")
        now, name = self.world.environment.now(), writer.message_id
        items = [
            Item(f"{name}-{n}", name, "", "", [Recipient(f"{name}-{n}@{x}")], now, now, x)
            for n, x in enumerate(domains)
        ]
        await writer.finish([each.reference for each in items])
        await self.world.queue.schedule_all(items)
        self.items = items
        return [each.recipients[0].address for each in items]

    def reached(self, *relays):
        return sorted(to for x in relays for _, each in x.attempts for to in each.recipients)

    async def test_two_servers_send_a_backlog_once_in_any_order(self):
        self.patch(queue_runner, "_SCAN_LIMIT", 3)
        self.patch(queue_runner, "_MAX_WAITING", 4)
        chance, relays, queued = random.Random(1), (self.relay, FakeRelay()), []
        for number, relay in enumerate(relays):
            relay.held = []
            self.runner(f"smtp-{number}", relay)
        for _ in range(3):
            queued += await self.queue(f"d{int(chance.paretovariate(0.5))}.org" for _ in range(100))
            for _ in range(60):
                held = chance.choice([each.held for each in relays if each.held])
                held.pop(chance.randrange(len(held))).callback(None)
                self.pass_time(0.1)
        # No periodic scan may be needed.
        for _ in range(40):
            for relay in relays:
                for _ in range(len(relay.held)):
                    relay.held.pop(0).callback(None)
            self.pass_time(0.3)
        self.assertEqual(self.reached(*relays), sorted(queued))
        self.assertEqual(self.world.rows(b"message/"), [])

    async def test_backlog_of_a_silent_domain_hides_no_other_mail(self):
        self.patch(queue_runner, "_SCAN_LIMIT", 3)
        await self.queue(["silent.org"] * 80)
        self.relay.held = []
        self.runner()
        self.pass_time(1, 0.25)
        [other] = await self.queue(["other.org"])
        self.pass_time(0.25)
        self.assertIn(other, self.reached(self.relay))

    async def test_item_that_is_put_on_hold_while_it_waits_is_not_sent(self):
        await self.queue(["x.org"] * 5)
        self.relay.held = []
        self.runner()
        [waiting] = [each async for each in self.world.queue.all() if each.lease is None]
        await self.world.queue.hold(waiting.id)
        while self.relay.held:
            self.relay.held.pop().callback(None)
        self.pass_time(60)
        self.assertEqual(len(self.relay.attempts), 4)

    async def test_shard_that_refuses_claims_backs_off_and_delays_no_other(self):
        queued = await self.queue(f"d{number}.org" for number in range(80))
        refused = []
        outage = self.world.table.refuse(
            WRITES, lambda each: each.row == b"queue/00" and not refused.append(each)
        )
        self.runner()
        self.pass_time(5)
        self.assertEqual(len(self.relay.attempts), sum(shard_of(x.id) > 0 for x in self.items))
        self.assertLess(len(refused), 5)
        outage.stop()
        self.pass_time(3)
        self.assertEqual(self.reached(self.relay), sorted(queued))

    async def test_repeated_batch_adds_only_what_was_never_queued(self):
        queued = await self.queue(["x.org"] * 40)
        runner = self.runner()
        self.end(runner)
        first = self.items
        queued += await self.queue(["x.org"] * 40)
        await self.world.queue.schedule_all([*first, *self.items])
        self.runner()
        self.assertEqual(self.reached(self.relay), sorted(queued))


class SharedMessageTests(RunnerCase):
    async def stored(self, content):
        writer = await self.world.bodies.open()
        await writer.write(content)
        await writer.finish([])
        return StoredMessage(self.world.environment, self.world.bodies, writer.message_id)

    async def prepared(self, message, extensions, fields=b""):
        outgoing = OutgoingContent(message, None, "", list_fields=fields, may_sign=False)
        content = await outgoing.prepare(extensions)
        data = b"".join([piece async for piece in content.read()])
        return data, content.size_bytes, content.is_8bit, content.has_utf8_header

    async def test_a_copy_equals_a_message_that_is_stored_with_its_fields(self):
        chance = random.Random(2)
        for _ in range(25):
            subject, text = (chance.choice(["hi", "Grüße", "x" * 1200]) for _ in range(2))
            rest = f"From: <a@penncloud>\r\nSubject: {subject}\r\n\r\n{text}\r\n".encode()
            rest += b"more text\r\n" * chance.choice([0, HEAD_BYTES // 11 - 5, HEAD_BYTES // 9])
            shared = await self.stored(b"List-Unsubscribe: <https://for.members>\r\n" + rest)
            for number in range(4):
                host = chance.choice(["x.org", "chör.org"])
                fields = f"List-Unsubscribe: <https://{host}/{number}>\r\n".encode()
                extensions = chance.choice([(), ("8BITMIME",), MODERN])
                self.assertEqual(
                    await self.prepared(shared, extensions, fields),
                    await self.prepared(await self.stored(fields + rest), extensions),
                )
