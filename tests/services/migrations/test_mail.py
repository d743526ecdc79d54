"""The conversions of mailboxes, their indexes, and the queue."""

import msgspec
from msgspec.structs import replace
from twisted.trial.unittest import TestCase

from penncloud.services.base.declarations import convert_old_data
from penncloud.services.mail.conversations.index import PROGRESS, ConversationIndex
from penncloud.services.mail.conversations.members import thread_around
from penncloud.services.mail.mailbox.cells import DELETED, Entry
from penncloud.services.mail.mailbox.listings import shown_overview
from penncloud.services.mail.queue.items import WAITING, Item, Recipient, queue_position
from penncloud.services.migrations.mail import MailConverter
from penncloud.store.table import Unavailable
from tests.services.mail.leaving_steps import add, leave, letter, lock, store, subjects
from tests.services.mail.world import START_S, MailWorld

KEPT = b"folders/inbox/unread-kept"


class MailCase(TestCase):
    def setUp(self):
        self.world = MailWorld()
        self.box, self.table = self.world.mail.mailbox("bob"), self.world.table

    async def convert(self, owner="bob", version=0):
        await MailConverter(self.world.cloud).convert_old_owner(owner, version)

    async def add(self, count):
        for number in range(count):
            await add(self.world, "bob", "inbox", letter(str(number)))


class OldMailboxTests(MailCase):
    """Mailboxes of version 0.2."""

    async def put_messages(self) -> None:
        """Store 30 received messages, of which every third one is unread, and 2 sent ones."""
        table = self.world.table
        for position in range(1, 33):
            box = "sent" if position > 30 else "inbox"
            place = f"{box[0]}{position:016x}"
            entry = (
                f'{{"id":"m{position}","parent":"0","thread":"t","sender":"a@b","to":"c@d","subject":'
                f'"{position}","date":1.5,"snippet":"x","size":10,"message_id":""}}'
            )
            cells = {
                f"{box}/{place[1:]}": entry,
                f"at/m{position}/{place}": "",
                f"thread/t/{place}": "",
            }
            if box == "inbox" and position % 3 == 0:
                cells[f"unread/{place[1:]}"] = ""
            for col, value in cells.items():
                await table.put(b"mail/bob", col.encode(), value.encode())

    async def check(self) -> None:
        await self.convert()
        inbox, sent = await self.box.folder("inbox"), await self.box.folder("sent")
        self.assertEqual((inbox.messages, inbox.unread), (30, 10))
        self.assertEqual((sent.messages, sent.unread), (2, 0))
        subjects = [entry.subject async for _, entry in self.box.entries("inbox")]
        self.assertEqual(subjects, [str(n) for n in range(1, 31)])
        self.assertEqual(len(await thread_around(self.box, await self.box.get("inbox", 1))), 32)
        self.assertTrue(await self.box.references.has("sent", "m31"))
        usage = await self.world.local_delivery.quotas.usage("bob")
        self.assertEqual(usage.parts["mail"], 320)

    async def test_upgrade(self) -> None:
        await self.put_messages()
        await self.check()

    async def test_interrupted_upgrade(self) -> None:
        """Another server continues after any mutation."""
        for failing in range(4):
            self.setUp()
            await self.put_messages()
            self.world.table.mutations_left = failing
            with self.assertRaises(Unavailable):
                await self.convert()
            self.world.table.mutations_left = None
            await self.check()

    async def test_concurrent_upgrade(self) -> None:
        """Two servers convert the same messages."""
        for steps in range(8):
            self.setUp()
            await self.put_messages()
            upgrades = self.world.table.interleave(b"mail/bob", self.convert, steps, self.convert)
            for each in upgrades:
                await each
            await self.check()

    async def test_mailbox_that_was_used_after_a_failed_conversion(self):
        await self.put_messages()
        await self.box.row.open()
        await self.check()

    async def test_owner_who_is_leaving(self):
        for owner, new_owner in (("bob", "carol"), ("alice", "")):
            id_ = (await store(self.world, letter("old"), owner)).id
            entry = Entry(id_, "0", id_, "a@x", owner, "old", START_S, "", 40, "<old@x>")
            row, position = b"mail/" + owner.encode(), b"%016x" % 1
            await self.world.table.put(row, b"inbox/" + position, msgspec.json.encode(entry))
            await self.world.table.put(row, b"at/%b/i%b" % (id_.encode(), position), b"")
            await lock(self.world, owner, new_owner)
            await self.convert(owner)
            await leave(self.world.mail, owner, new_owner)
        self.assertEqual((await subjects(self.world, "carol"))["bob/INBOX"], ["old"])
        self.assertEqual(self.world.rows(b"mail/"), [b"mail/carol"])
        self.assertEqual(len(self.world.rows(b"message/")), 1)


class LaterMailboxTests(MailCase):
    async def test_data_of_this_release_is_not_written(self):
        await self.add(2)
        await self.box.editor.change_flags("inbox", [1], lambda _: frozenset([DELETED]))
        await self.world.mail.conversations(self.box).page(await self.box.folders(), "inbox")
        rows = self.table.rows()
        for owner in ("bob", "carol"):
            await self.convert(owner)
        self.assertEqual(self.table.rows(), rows)

    async def test_search_index_of_0_3_and_positions_of_0_2_are_deleted(self):
        await self.add(1)
        await self.world.mail.index(self.box).update()
        before = [self.table.columns(x) for x in (b"mail/bob", b"mail-index/bob")]
        for column in (b"state", b"flags", b"segment/1/documents/00000000"):
            await self.table.put(b"mail-index/bob", column, b"old")
        await self.table.put(b"mail/bob", b"converted/inbox/0000000000000001", b"m1")
        await self.convert()
        self.assertEqual([self.table.columns(x) for x in (b"mail/bob", b"mail-index/bob")], before)

    async def unread(self):
        return (await shown_overview(self.box)).folders[0].unread

    async def test_counter_that_0_4_has_not_written(self):
        for version, is_changed_later in ((12, False), (11, True)):
            self.setUp()
            await self.add(3)
            await self.box.editor.change_flags("inbox", [2], lambda _: frozenset([DELETED]))
            await self.table.put(b"mail/bob", KEPT, b"3")
            await self.table.put(b"mail/bob", b"folders/inbox/unread", b"3")
            await self.add(is_changed_later)
            self.assertEqual(await self.unread(), 3 + is_changed_later)
            await self.convert(version=version)
            self.assertEqual(await self.unread(), 2 + is_changed_later)

    async def test_missing_counter(self):
        await self.add(2)
        await self.table.delete(b"mail/bob", KEPT)
        await self.convert(version=12)
        self.assertFalse((await self.box.folder("inbox")).may_have_deleted)

    async def test_conversations_of_0_5_get_their_labels(self):
        await self.add(1)
        await self.box.editor.change_flags("inbox", [1], lambda _: frozenset(["$label2"]))
        await self.world.mail.conversations(self.box).page(await self.box.folders(), "inbox")
        thread = (await self.box.get("inbox", 1)).entry.thread
        column = b"conversation/thread/" + thread.encode()
        parts = msgspec.msgpack.decode((await self.table.get(b"mail-index/bob", column)).value)
        await self.table.put(
            b"mail-index/bob", column, msgspec.msgpack.encode({"inbox": parts["inbox"][:5]})
        )
        await self.box.row.index.update(PROGRESS, lambda old: replace(old, has_labels=False))
        await self.convert(version=12)
        await self.world.run_jobs()
        parts = await ConversationIndex(self.box).parts([thread])
        self.assertEqual(parts[thread]["inbox"].labels, {"$label2": [1]})


class QueueTests(MailCase):
    async def test_what_0_3_has_queued_and_sent(self):
        queue, listed = self.world.queue, self.world.mail.queue_list
        recipients = [Recipient("b@x.org")]
        items = [Item(x, "m", "ann", "a@b.org", recipients, 0.0, 0.0, "x.org") for x in "abc"]
        for item in items:
            await queue.schedule(item)
        await queue.row_of("a").delete(WAITING[queue_position(items[0])])
        await queue.row_of("d").mark(WAITING["0000000000000-d"])
        await convert_old_data(self.world.cloud.features)
        self.assertEqual([each.id for each in await listed.following("", 10)], ["a", "b", "c"])
        self.assertEqual(await listed.count(), (3, False))
