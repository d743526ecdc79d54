"""Changes of queued messages by administrators, while servers work on the queue."""

from __future__ import annotations

import msgspec
from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.services.mail.queue.items import (
    LEASE_S,
    RENEW_S,
    Claimed,
    Item,
    LeaseLost,
    NotChanged,
    Queue,
    shard_of,
)
from tests.harness.costs import CountingTable
from tests.services.mail.world import MailWorld


class DueTests(TestCase):
    async def test_one_users_other_account_does_not_hold_up_another_users(self) -> None:
        world = MailWorld()
        await world.outbox.send("t", world.submission("b@x.org"))
        (model,) = [item async for item in world.queue.all()]
        model = msgspec.structs.replace(model, domain="uni.test", is_from_other_account=True)
        ids = [name for name in map(str, range(1000, 2000)) if shard_of(name) == 0]
        hanging = msgspec.structs.replace(model, id=ids[0], user="eve")
        queue = Queue(CountingTable(), world.environment, "smtp-1", 1)
        for each in (hanging, msgspec.structs.replace(model, id=ids[1], user="bob")):
            await queue.schedule(each)
        found, _ = await queue.due(0, 10, lambda key: key == hanging.concurrency_key)
        self.assertEqual([item.user for item, _ in found], ["bob"])

    async def test_items_are_read_together(self) -> None:
        """Items that cannot be claimed yet do not count for the limit."""
        world = MailWorld()
        await world.outbox.send("t", world.submission("b@x.org"))
        (model,) = [item async for item in world.queue.all()]
        table = CountingTable()
        queue = Queue(table, world.environment, "smtp-1", 1)
        ids = [name for name in map(str, range(1000, 2000)) if shard_of(name) == 0][:40]
        for name in ids:
            delay_s = 5 if name == ids[1] else 0
            await queue.schedule(msgspec.structs.replace(model, id=name, delay_s=delay_s))
        del ids[1]
        now = world.environment.now()
        for limit, requests, again in ((3, 3, now), (30, 3, now), (50, 2, now + 5)):
            table.cost.clear()
            found, retry_at = await queue.due(0, limit)
            self.assertEqual([item.id for item, _ in found], ids[:limit])
            self.assertEqual((table.cost["requests"], retry_at), (requests, again))


class AdministratorTests(TestCase):
    def setUp(self) -> None:
        self.world = MailWorld()
        self.queue = self.world.queue_of("")
        self.server = self.world.queue_of("smtp-1")

    async def queued(self) -> Item:
        """Send a message to another domain and return its item."""
        await self.world.outbox.send("t", self.world.submission("b@x.org"))
        return await self.item()

    async def item(self) -> Item:
        (item,) = [item async for item in self.queue.all()]
        return item

    async def due(self, server: Queue, item: Item) -> list[tuple[Item, int]]:
        return (await server.due(shard_of(item.id), 9))[0]

    async def claimed(self, item: Item) -> Claimed:
        ((found, version),) = await self.due(self.server, item)
        claimed = await self.server.claim(found, version)
        assert claimed is not None
        return claimed

    async def test_held_item_is_not_due_until_it_is_released(self) -> None:
        item = await self.queued()
        await self.queue.hold(item.id)
        self.world.clock.advance(30 * 86400)
        self.assertEqual(await self.due(self.server, item), [])
        self.assertTrue((await self.item()).is_held)
        await self.queue.release(item.id)
        self.assertEqual(len(await self.due(self.server, item)), 1)

    async def test_item_is_held_while_a_server_looks_for_work(self) -> None:
        """The server has already seen that the item is due, but not yet read it."""
        item = await self.queued()
        table = self.world.table
        table.hold = lambda row: True
        looking = Deferred.fromCoroutine(self.due(self.server, item))
        table.hold = lambda row: False
        await self.queue.hold(item.id)
        table.release()
        self.assertEqual(await looking, [])

    async def test_retry_makes_an_item_due(self) -> None:
        item = await self.queued()
        claimed = await self.claimed(item)
        later = self.world.environment.now() + 3600
        await self.server.put_back(claimed, msgspec.structs.replace(item, due=later))
        self.assertEqual(await self.due(self.server, item), [])
        await self.queue.retry(item.id)
        self.assertEqual(len(await self.due(self.server, item)), 1)

    async def test_retry_does_not_release_an_item(self) -> None:
        item = await self.queued()
        await self.queue.hold(item.id)
        with self.assertRaisesRegex(NotChanged, "on hold"):
            await self.queue.retry(item.id)
        self.assertEqual(await self.due(self.server, item), [])

    async def test_item_in_progress_is_not_changed(self) -> None:
        """The error names the server."""
        item = await self.queued()
        claimed = await self.claimed(item)
        for change in (self.queue.hold, self.queue.retry, self.queue.delete):
            changing = Deferred.fromCoroutine(change(item.id))
            self.world.clock.advance(RENEW_S)
            await self.server.renew(claimed)
            self.world.clock.advance(1)
            error = self.failureResultOf(changing, NotChanged)
            self.assertIn("the server smtp-1 is sending", str(error.value))
        await self.server.finish(claimed)

    async def test_change_waits_for_the_end_of_an_attempt(self) -> None:
        item = await self.queued()
        claimed = await self.claimed(item)
        holding = Deferred.fromCoroutine(self.queue.hold(item.id))
        self.assertNoResult(holding)
        await self.server.put_back(claimed, item)
        self.world.clock.advance(1)
        self.successResultOf(holding)
        self.assertTrue((await self.item()).is_held)

    async def test_item_of_a_crashed_server_can_be_changed(self) -> None:
        """If the server continues, it cannot send or change the message."""
        item = await self.queued()
        claimed = await self.claimed(item)
        holding = Deferred.fromCoroutine(self.queue.hold(item.id))
        self.world.clock.pump([1] * int(LEASE_S))
        self.successResultOf(holding)
        self.assertFalse(self.server.holds(claimed))
        with self.assertRaises(LeaseLost):
            await self.server.renew(claimed)
        self.assertTrue((await self.item()).is_held)

    async def test_finished_item(self) -> None:
        item = await self.queued()
        await self.server.finish(await self.claimed(item))
        with self.assertRaisesRegex(NotChanged, "not in the queue"):
            await self.queue.retry(item.id)
