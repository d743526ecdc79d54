"""Lists of conversations agree with the messages, and cost the same at any size."""

import random
from collections import Counter, defaultdict

from attrs import evolve
from msgspec.structs import replace
from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.services.mail.bulk_changes import MAX_SELECTED, BulkChange
from penncloud.services.mail.conversations import lists as conversations
from penncloud.services.mail.conversations.index import MESSAGES_PER_STEP
from penncloud.services.mail.conversations.lists import NotGroupedYet
from penncloud.services.mail.mailbox.additions import MAX_ADDED, NewEntry
from penncloud.services.mail.mailbox.cells import CHANGES, FLAGGED, SEEN
from penncloud.services.mail.message.summary import Summary
from penncloud.store.table import Unavailable
from tests.harness.clouds import cloud_on
from tests.harness.costs import CountingTable
from tests.harness.memory_table import READS
from tests.harness.slices import Slices
from tests.services.mail.world import START_S, MailWorld

FOLDERS = ("inbox", "archive", "sent", "trash")


class ConversationsCase(TestCase):
    def setUp(self):
        self.world = MailWorld(users=["bob"])
        self.use(self.world.mail)

    def use(self, mail):
        self.box, self.count = mail.mailbox("bob"), 0
        self.conversations = mail.conversations(self.box)
        self.changes = mail.bulk_changes(self.box)

    def entry(self, topic, sender="ann", date=None):
        """All messages of a topic have the same Message-ID, and reply to it."""
        self.count += 1
        key, name = f"{self.count:032x}", f"<{topic}@x>"
        summary = Summary(sender, "bob", str(topic), "text", 10, name, (name,))
        return NewEntry(key, key, summary, date=START_S + self.count if date is None else date)

    async def add(self, *topics, folder="inbox", **options):
        for start in range(0, len(topics), MAX_ADDED):
            batch = topics[start : start + MAX_ADDED]
            await self.box.additions.add_all([(folder, self.entry(e, **options)) for e in batch])

    async def page(self, folder="inbox", **options):
        return await self.conversations.page(await self.box.folders(), folder, **options)

    async def rows(self, folder="inbox"):
        """Return subject, messages and unread messages of each conversation."""
        rows, _ = await self.page(folder)
        return [(each.newest.entry.subject, each.messages, each.unread) for each in rows]

    async def check_all(self):
        """All pages of all folders are what the messages themselves give."""
        messages = {folder: [each async for each in self.box.all(folder)] for folder in FOLDERS}
        for folder in FOLDERS:
            counted = ["trash"] if folder == "trash" else FOLDERS[:-1]
            totals = Counter(each.entry.thread for name in counted for each in messages[name])
            threads = defaultdict(list)
            for each in sorted(messages[folder], key=lambda each: each.position, reverse=True):
                listed = evolve(each, entry=replace(each.entry, former_places=()))
                threads[each.entry.thread].append(listed)
            expected = [
                (own[0], totals[thread], sum(e.unread for e in own), any(e.is_starred for e in own))
                for thread, own in threads.items()
            ]
            found, before = await self.page(folder, limit=4)
            while before:
                rows, before = await self.page(folder, before=before, limit=4)
                found += rows
            self.assertEqual(
                [(e.newest, e.messages, e.unread, e.is_starred) for e in found], expected
            )


class ListTests(ConversationsCase):
    async def test_random_changes(self):
        chance = random.Random(1)
        for _ in range(120):
            folder = chance.choice(FOLDERS)
            uids = [each.uid async for each in self.box.flags(folder)]
            some = chance.sample(uids, chance.randint(0, len(uids)))
            match chance.choice("aaamfd"):
                case "a":
                    for topic in chance.choices(range(9), [20, 9, 3, 1, 1, 1, 1, 1, 1], k=9):
                        await self.add(topic, folder=folder, date=chance.randrange(50))
                case "m":
                    await self.box.editor.move(folder, some, chance.choice(FOLDERS))
                case "f":
                    flag = chance.choice((SEEN, FLAGGED))
                    await self.box.editor.change_flags(
                        folder, some, lambda old, flag=flag: old ^ {flag}
                    )
                case "d":
                    await self.box.editor.delete(folder, some)
            if chance.random() < 0.25:
                await self.check_all()
        for folder in FOLDERS:
            await self.box.editor.delete(folder, range(1000))
        await self.check_all()
        self.assertEqual(self.world.table.columns(b"mail-index/bob"), [b"conversations"])

    async def test_participants_are_the_last_senders_in_all_folders(self):
        for sender in ("old", "ann", "cy", "ann"):
            await self.add("plans", sender=sender)
        await self.add("plans", sender="bob", folder="sent")
        await self.add("plans", sender="spammer", folder="junk")
        [row], _ = await self.page()
        self.assertEqual([each.entry.sender for each in row.participants], ["cy", "ann", "bob"])
        self.assertEqual((row.newest.uid, row.messages, row.unread), (4, 5, 4))

    async def test_copies_count_once(self):
        await self.add("plans")
        await self.box.editor.copy("inbox", [1], "archive")
        self.assertEqual(await self.rows(), [("plans", 1, 1)])

    async def test_largest_changes_fit_into_a_step(self):
        await self.add(*range(100), *range(100))
        await self.check_all()
        await self.box.editor.mark("inbox", range(201), unread=False)
        await self.box.editor.move("inbox", range(101, 201), "archive")
        await self.check_all()

    async def test_large_folder_is_grouped_by_a_job(self):
        self.patch(conversations, "MAX_GROUPED_AT_ONCE", 50)
        await self.add(*"ab" * 30, folder="archive")
        await self.add("a")
        self.assertEqual(await self.rows(), [("a", 1, 1)])
        await self.assertFailure(Deferred.fromCoroutine(self.page("archive")), NotGroupedYet)
        await self.world.run_jobs(0)
        self.assertEqual(await self.rows(), [("a", 31, 1)])
        await self.check_all()

    async def test_lists_leave_a_mass_change_to_the_job(self):
        await self.add(*range(1210))
        await self.assertFailure(Deferred.fromCoroutine(self.page()), NotGroupedYet)
        await self.world.run_jobs(0)
        await self.box.editor.move("inbox", range(11, 1211), "archive")
        before = dict(self.world.table.rows()[b"mail-index/bob"])
        await self.assertFailure(Deferred.fromCoroutine(self.page()), NotGroupedYet)
        self.assertTrue(dict(self.world.table.rows()[b"mail-index/bob"]) == before)
        await self.world.run_jobs(0)
        self.assertEqual(len(await self.rows()), 10)

    async def test_job_gives_way_within_its_steps(self):
        await self.add(*range(100))
        await self.page()
        await self.box.editor.move("inbox", range(1, 101), "archive")
        slices, table = Slices(self.world.environment), self.world.table
        table.after(READS, lambda _, answer: slices.count(len(getattr(answer, "cells", ()))))
        self.use(cloud_on(table, slices.environment).mail)
        await self.conversations.group_more()
        self.assertLessEqual(slices.longest, MESSAGES_PER_STEP + 2 * Slices.ITEMS)
        await self.check_all()

    async def test_upkeep_continues_an_index_but_begins_none(self):
        self.patch(conversations, "MAX_GROUPED_AT_ONCE", 5)
        await self.add("a")
        await self.world.run_jobs()
        self.assertNotIn(b"conversations", self.world.table.columns(b"mail-index/bob"))
        await self.page()
        await self.add(*"a" * 9)
        await self.world.run_jobs()
        self.assertEqual(await self.rows(), [("a", 10, 10)])

    async def test_log_that_another_release_has_expired(self):
        await self.add(*"aab")
        await self.page()
        await self.box.editor.move("inbox", [3], "archive")
        changes = [each async for each in self.box.row.scan(CHANGES.entries)]
        await self.world.table.put(b"mail/bob", b"change-start", b"%d" % changes[0].version)
        await self.world.table.delete(b"mail/bob", changes[0].column.name)
        self.assertEqual(await self.rows(), [("a", 2, 2)])

    async def test_restored_index_can_be_newer_than_its_mailbox(self):
        await self.add(*"aab")
        await self.page()
        for column in self.world.table.columns(b"mail/bob"):
            await self.world.table.delete(b"mail/bob", column)
        await self.add("c")
        await self.world.mail.repair_restored(b"mail/bob")
        self.assertEqual(await self.rows(), [("c", 1, 1)])

    async def test_damaged_index_can_be_discarded(self):
        await self.add(*"aab")
        await self.page()
        for column in self.world.table.columns(b"mail-index/bob"):
            if b"/order/" in column:
                await self.world.table.delete(b"mail-index/bob", column)
        self.use(self.world.server("http-2").mail)  # The first server has kept the right rows.
        self.assertEqual(await self.rows(), [])
        await self.conversations.discard()
        await self.check_all()

    async def test_interrupted_steps_are_continued(self):
        await self.add(*"abc" * 40)
        self.world.table.loses_responses = True
        for _ in range(3):
            self.world.table.mutations_left = 0
            await self.assertFailure(Deferred.fromCoroutine(self.page()), Unavailable)
        self.world.table.mutations_left = None
        await self.check_all()

    async def test_two_lists_at_the_same_time(self):
        await self.page()
        for steps in range(8):
            await self.add(*"ab" * 4)
            await self.box.editor.move("inbox", [8 * steps + 8], "archive")
            both = self.world.table.interleave(b"mail-index/bob", self.rows, steps, self.rows)
            self.assertEqual(*map(self.successResultOf, both))
        await self.check_all()

    async def test_full_storage_gives_no_outdated_list(self):
        await self.page()
        await self.add("a")
        self.world.table.accepted_bytes = 0
        await self.assertFailure(Deferred.fromCoroutine(self.page()), NotGroupedYet)


class ChangeTests(ConversationsCase):
    async def change(self, action, uid, last_uid, **fields):
        change = BulkChange(action, messages=[("inbox", uid)], conversations=last_uid, **fields)
        change = await self.changes.start(change)
        while not change.is_complete:
            change = await self.changes.run(change)
        return change

    async def test_later_replies_and_other_folders_stay(self):
        await self.add(*"abaa")
        await self.add("a", folder="sent")
        await self.change("move", 3, 3, target="trash")
        self.assertEqual(await self.rows(), [("a", 2, 1), ("b", 1, 1)])
        self.assertEqual(await self.rows("trash"), [("a", 2, 2)])

    async def test_one_message_gets_the_star_and_all_lose_it(self):
        await self.add(*"aaa")
        await self.change("starred", 2, 3)
        self.assertEqual([e.is_starred async for e in self.box.all("inbox")], [False, True, False])
        await self.change("unstarred", 3, 3)
        self.assertFalse(any([each.is_starred async for each in self.box.all("inbox")]))

    async def test_long_conversation_is_completed_without_the_browser(self):
        count = MAX_SELECTED + 10
        await self.add("c", *"a" * count, "b", "b")
        selected = [("inbox", count), ("inbox", count + 3)]
        change = BulkChange("move", "archive", selected, conversations=count + 3)
        change = await self.changes.run(await self.changes.start(change))
        self.assertFalse(change.is_complete)
        await self.world.run_jobs()
        self.assertEqual(await self.rows(), [("c", 1, 1)])
        self.assertEqual(await self.rows("archive"), [("b", 2, 2), ("a", count, count)])


class CostTests(ConversationsCase):
    async def costs(self, conversations_, length):
        """Return the reads of some lists in a mailbox with a long conversation in the middle of a page."""
        table = CountingTable()
        self.use(cloud_on(table).mail)
        await self.add(*range(conversations_), *["long"] * length, "x", "y")
        await self.assertFailure(Deferred.fromCoroutine(self.page()), NotGroupedYet)
        while await self.conversations.group_more():
            pass
        costs = {}

        async def measure(name, before=""):
            table.cost.clear()
            rows, following = await self.page(before=before, limit=5)
            costs[name] = table.cost["requests"], table.cost["cells"]
            return rows, following

        rows, before = await measure("first page")
        self.assertEqual(rows[2].messages, length)
        await measure("second page", before)
        await self.add("long")
        await measure("after a reply")
        await self.box.editor.mark("inbox", [conversations_ + 1], unread=False)
        await measure("after reading the oldest")
        await self.box.editor.move("inbox", [self.count], "archive")
        await measure("after removing the newest")
        return costs

    async def test_lists(self):
        self.patch(conversations, "MAX_GROUPED_AT_ONCE", 5)
        small = await self.costs(20, 20)
        self.assertEqual(await self.costs(200, 2000), small)
        self.assertEqual(small["first page"][0], 4)

    async def test_delivery_does_not_touch_the_index(self):
        await self.page()
        self.world.table.is_row_unavailable = lambda row: row == b"mail-index/bob"
        await self.add(*"aa")
        self.world.table.is_row_unavailable = lambda row: False
        self.assertEqual(await self.rows(), [("a", 2, 2)])
