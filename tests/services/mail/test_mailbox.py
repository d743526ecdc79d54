"""Mailboxes with an in-memory table."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Any

from twisted.trial.unittest import TestCase

from penncloud.services.base.concurrency import gather
from penncloud.services.mail.conversations.members import thread_around
from penncloud.services.mail.junk.training import TrainingRequests
from penncloud.services.mail.mailbox import listings
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.cells import SEEN
from penncloud.services.mail.mailbox.folders import BadFolder, FolderExists, NoSuchFolder
from penncloud.services.mail.mailbox.mailbox import NoSuchEntry
from penncloud.services.mail.maintenance.cleanup import clean_up
from penncloud.services.mail.message.summary import summarize
from penncloud.services.mail.sending.drafts import Drafts
from penncloud.services.mail.sending.outbox import TooLarge
from penncloud.services.mail.settings.mail_settings import (
    MAX_IMAGE_SENDERS,
    allows_images,
    set_allows_images,
)
from penncloud.services.mail.storage.bodies import NoSuchMessage
from penncloud.store.table import Unavailable
from tests.harness.memory_table import READS, WRITES
from tests.services.mail.world import MailWorld

DAY_S = 86400
FLAGGED = "\\Flagged"


class MailboxTests(TestCase):
    def setUp(self) -> None:
        self.world = MailWorld()
        self.box = self.world.local_delivery.mailbox("bob")

    async def deliver(
        self, token: str, raw: bytes = b"Subject: s\r\n\r\nx", folder: Any = "inbox", **more: Any
    ) -> str:
        reference: Any = "sent" if folder == "sent" else "inbox"
        writer = await self.world.bodies.open()
        await writer.write(raw)
        await writer.finish([f"{reference}/bob"])
        summary = summarize(raw, len(raw))
        new_entry = NewEntry(token, writer.message_id, summary, "x@y", reference=reference, **more)
        await self.box.additions.add(folder, new_entry)
        return writer.message_id

    async def test_marks_of_imported_messages_are_read_without_scans(self) -> None:
        entries = [NewEntry(f"{x}/inbox", x, summarize(b"", 0)) for x in "abc"]
        await self.box.additions.add_imported("inbox", entries[:1])
        reads = self.world.table.record(READS)
        self.assertEqual(await self.box.additions.add_imported("inbox", entries), {"b", "c"})
        self.assertTrue(await self.box.additions.was_imported("b/inbox"))
        # One of these asks whether the owner lists newsletters apart.
        self.assertEqual([each.kind for each in reads], ["get_many", "get", "get"])

    async def test_a_large_stored_listing_is_decoded_once(self) -> None:
        self.patch(listings, "_THREAD_BYTES", 0)
        for count in (1, 2):
            await self.deliver(str(count))
            await listings.store_listings(self.box)
            folders = await self.box.folders()
            one, other = [await listings.read_listings(self.box, folders) for _ in range(2)]
            self.assertIs(one["inbox"].uids, other["inbox"].uids)
            self.assertEqual(len(one["inbox"].uids), count)

    async def test_a_large_folder_opens_without_a_scan_after_a_restore(self) -> None:
        self.patch(listings, "_LARGE_FOLDER", 2)
        for token in "ab":
            await self.deliver(token)
        await self.world.mail.repair_restored(b"mail/bob")
        status = await self.box.folder("inbox")
        scans = self.world.table.record(["scan"])
        listing = await listings.Listings().read(self.box, status)
        self.assertEqual((list(listing.uids), scans), ([1, 2], []))

    async def subjects(self, folder: str = "inbox") -> list[str]:
        return [each.entry.subject for each in (await self.box.page(folder))[0]]

    async def uids(self, folder: str = "inbox") -> list[int]:
        return [each.uid async for each in self.box.flags(folder)]

    async def counts(self, folder: str) -> tuple[int, int, int]:
        found = await self.box.folder(folder)
        return found.last_uid, found.messages, found.unread

    async def test_pages_are_newest_first(self) -> None:
        for n in range(5):
            await self.deliver(str(n), b"Subject: %d\r\n\r\n" % n)
        first, more = await self.box.page("inbox", limit=3)
        self.assertEqual([each.entry.subject for each in first], ["4", "3", "2"])
        self.assertTrue(more)
        rest, more = await self.box.page("inbox", before=first[-1].position, limit=3)
        self.assertEqual([each.entry.subject for each in rest], ["1", "0"])
        self.assertFalse(more)

    # -- drafts ----------------------------------------------------------------------------------

    async def save_draft(self, text: str) -> int:
        async def content() -> AsyncIterator[bytes]:
            yield b"Message-ID: <a@x>\r\nSubject: " + text.encode() + b"\r\n\r\nx"

        world = self.world
        return await Drafts(world.cloud.quotas, 1000).save(world.mail.mailbox("bob"), content())

    async def test_concurrently_saved_versions_leave_one_draft(self) -> None:
        await gather(self.save_draft(str(number)) for number in range(5))
        self.assertEqual(len(await self.subjects("drafts")), 1)
        self.assertEqual((await self.counts("drafts"))[1:], (1, 0))
        self.assertEqual(len(self.world.rows(b"message/")), 1)

    async def test_previous_version_stays_if_a_draft_cannot_be_saved(self) -> None:
        await self.save_draft("old")
        with self.assertRaises(TooLarge):
            await self.save_draft("new" * 1000)
        self.world.table.unavailable = True
        with self.assertRaises(Unavailable):
            await self.save_draft("new")
        self.world.table.unavailable = False
        self.assertEqual(await self.subjects("drafts"), ["old"])

    # -- deliveries ------------------------------------------------------------------------------

    async def test_repeated_delivery_adds_one_entry(self) -> None:
        await self.deliver("t")
        self.world.clock.advance(DAY_S)
        await self.deliver("t")
        await self.deliver("u")
        self.assertEqual(await self.counts("inbox"), (2, 2, 2))

    async def test_repeated_delivery_by_a_server_with_a_slow_clock(self) -> None:
        await self.deliver("t")
        self.world.offset_s -= DAY_S
        await self.deliver("t")
        self.assertIsNotNone(await self.box.additions.delivered.find("t"))
        self.assertEqual(await self.uids(), [1])

    async def test_expired_marks_are_deleted_by_the_cleanup(self) -> None:
        for n in range(5):
            await self.deliver(f"old{n}")
        self.world.clock.advance(5 * DAY_S)
        await self.deliver("new")
        await clean_up(self.box)
        page = await self.world.table.scan(b"mail/bob", b"delivered/", b"delivered0")
        self.assertEqual(len(page.cells), 1)

    async def test_delivery_takes_two_writes(self) -> None:
        """A delivery writes the body and the entry. Other writes are shared by many messages."""
        await self.deliver("first")
        self.world.table.mutations_left = 20
        for n in range(10):
            await self.deliver(f"t{n}")
        self.assertEqual(self.world.table.mutations_left, 0)

    async def test_message_with_many_flags(self) -> None:
        flags = frozenset(f"keyword-{n}" for n in range(50))
        await self.deliver("1", flags=flags)
        self.assertEqual([each.flags async for each in self.box.flags("inbox")], [flags])

    async def test_replies_are_threaded(self) -> None:
        """Messages are threaded by In-Reply-To or References, including sent mail."""
        root = await self.deliver("1", b"Message-ID: <1@x>\r\nSubject: a\r\n\r\n")
        self.world.clock.advance(1)
        mine = await self.deliver("2", b"Message-ID: <2@x>\r\nIn-Reply-To: <1@x>\r\n\r\n", "sent")
        self.world.clock.advance(1)
        await self.deliver("3", b"Message-ID: <3@x>\r\nReferences: <1@x> <2@x> <gone@x>\r\n\r\n")
        await self.deliver("4", b"Message-ID: <4@x>\r\n\r\n")
        found = await thread_around(self.box, await self.box.get("inbox", 2))
        self.assertEqual([each.folder for each in found], ["inbox", "sent", "inbox"])
        self.assertEqual([each.entry.parent for each in found], ["0", root, mine])

    async def test_replies_may_arrive_before_their_parents(self) -> None:
        many = b" ".join(b"<%d@x>" % number for number in (1, 2, *range(10, 70)))
        headers = (
            b"Message-ID: <3@x>\r\nReferences: %b\r\nSubject: AW: [lab] Plan:  May" % many,
            b"Message-ID: <2@x>\r\nIn-Reply-To: <1@x>\r\nSubject: Re: Plan: May",
            b"Message-ID: <1@x>\r\nSubject: Plan: May",
            b"Message-ID: <4@x>\r\nSubject: Plan: May",
            b"Message-ID: <1@x>\r\nSubject: A script that repeats its Message-ID",
        )
        for number, header in enumerate(headers):
            await self.deliver(str(number), header + b"\r\n\r\n")
        found = await thread_around(self.box, await self.box.get("inbox", 3))
        self.assertEqual([each.uid for each in found], [1, 2, 3])

    async def test_copy_keeps_its_thread(self) -> None:
        """A reply finds its parent until the last copy of the parent is deleted."""
        root = await self.deliver("1", b"Message-ID: <1@x>\r\n\r\n")
        await self.box.editor.copy("inbox", [1], "archive")
        await self.box.editor.delete("inbox", [1])
        await self.deliver("2", b"In-Reply-To: <1@x>\r\n\r\n")
        self.assertEqual((await self.box.get("inbox", 2)).entry.parent, root)
        await self.box.editor.delete("archive", [1])
        await self.deliver("3", b"In-Reply-To: <1@x>\r\n\r\n")
        self.assertEqual((await self.box.get("inbox", 3)).entry.parent, "0")

    # -- flags -----------------------------------------------------------------------------------

    async def test_message_is_unread_until_it_is_marked(self) -> None:
        for n in range(3):
            await self.deliver(str(n))
        await self.box.editor.mark("inbox", [1, 2, 9], unread=False)
        self.assertFalse((await self.box.get("inbox", 1)).unread)
        self.assertEqual([each.uid for each in await self.box.unread(5)], [3])
        self.assertEqual(await self.counts("inbox"), (3, 3, 1))
        await self.box.editor.mark("inbox", [1], unread=True)
        await self.box.editor.mark("inbox", [1], unread=True)
        self.assertEqual(await self.counts("inbox"), (3, 3, 2))

    async def test_many_flags(self) -> None:
        """Changes of many messages need several mutations."""
        for n in range(300):
            await self.deliver(str(n))
        changed, refused = await self.box.editor.change_flags(
            "inbox", range(1, 301), lambda flags: flags | {SEEN, FLAGGED}
        )
        self.assertEqual([each.uid for each in changed], list(range(1, 301)))
        self.assertEqual((refused, await self.counts("inbox")), ([], (300, 300, 0)))

    async def test_flags_that_were_changed_since(self) -> None:
        """RFC 7162, 3.1.3"""
        await self.deliver("1")
        await self.deliver("2")
        modseq = (await self.box.folder("inbox")).modseq
        await self.box.editor.mark("inbox", [2], unread=False)
        changed, refused = await self.box.editor.change_flags(
            "inbox", [1, 2], lambda flags: flags | {FLAGGED}, unchanged_since=modseq
        )
        self.assertEqual(([each.uid for each in changed], refused), ([1], [2]))
        self.assertEqual((await self.box.get("inbox", 2)).flags, {SEEN})

    async def test_changes(self) -> None:
        """Programs learn which flags have changed and which messages were deleted since their last visit."""
        for n in range(4):
            await self.deliver(str(n))
        before = (await self.box.folder("inbox")).modseq
        await self.box.editor.mark("inbox", [1, 2], unread=False)
        await self.box.editor.delete("inbox", [2])
        await self.box.editor.move("inbox", [4], "archive")
        found = await self.box.changes("inbox", before)
        self.assertEqual((found.changed, found.deleted), ({1}, {2, 4}))
        self.assertEqual(found.modseq, (await self.box.folder("inbox")).modseq)
        again = await self.box.changes("inbox", found.modseq)
        self.assertEqual((again.changed, again.deleted, again.is_complete), (set(), set(), True))

        self.world.clock.advance(31 * DAY_S)
        await clean_up(self.box)
        self.assertFalse((await self.box.changes("inbox", before)).is_complete)
        self.assertTrue((await self.box.changes("inbox", found.modseq)).is_complete)

    async def test_old_changes_of_another_folder(self) -> None:
        """After one incomplete answer, the changes of a folder are known again."""
        await self.deliver("1")
        since = (await self.box.folder("inbox")).modseq
        await self.deliver("2", folder="archive")
        await self.box.editor.mark("archive", [1], unread=False)
        self.world.clock.advance(31 * DAY_S)
        await clean_up(self.box)
        found = await self.box.changes("inbox", since)
        self.assertFalse(found.is_complete)
        self.assertTrue((await self.box.changes("inbox", found.modseq)).is_complete)

    async def test_listing_a_folder_does_not_change_it(self) -> None:
        """Otherwise mail programs would look for changes after each visit."""
        await self.deliver("1")
        before = await self.box.folder("inbox")
        await self.box.folder_list.set_listed(before.folder.id, before.last_uid)
        after = await self.box.folder("inbox")
        self.assertEqual((after.listed_uid, after.modseq), (1, before.modseq))

    # -- folders ---------------------------------------------------------------------------------

    async def test_folders(self) -> None:
        names = ["INBOX", "Drafts", "Sent", "Archive", "Junk", "Trash"]
        self.assertEqual([each.folder.name for each in await self.box.folders()], names)
        work = await self.box.folder_list.create("Work")
        await self.box.folder_list.create("Work/2026")
        await self.box.folder_list.rename(work.id, "Job")
        self.assertEqual(
            [each.folder.name for each in await self.box.folders()], [*names, "Job", "Job/2026"]
        )

    async def test_missing_parents(self) -> None:
        """Missing parent folders are added, because mail programs may list only one level at a time."""
        work = await self.box.folder_list.create("Old/Work")
        for name, parents in (
            ("New/Work", {"New"}),
            ("A/B/Work", {"A", "A/B"}),
            ("Old/Work", {"Old"}),
        ):
            await self.box.folder_list.rename(work.id, name)
            folders = [each.folder for each in await self.box.folders()]
            self.assertEqual(len({each.id for each in folders}), len(folders))
            self.assertLessEqual({name, *parents}, {each.name for each in folders})

    async def test_refused_folders(self) -> None:
        work = await self.box.folder_list.create("Work")
        await self.box.folder_list.create("Other")
        for name in ("", "/", "a//b", "a/", "a\r\nb", "x" * 300):
            with self.assertRaises(BadFolder, msg=name):
                await self.box.folder_list.create(name)
        for name in ("Work", "inbox", "Trash"):
            with self.assertRaises(FolderExists, msg=name):
                await self.box.folder_list.create(name)
        for name in ("Work/inside", "Other"):
            with self.assertRaises(BadFolder):
                await self.box.folder_list.rename(work.id, name)
        for refused in (
            self.box.editor.delete_folder("sent"),
            self.box.folder_list.rename("sent", "x"),
        ):
            with self.assertRaises(BadFolder):
                await refused
        with self.assertRaises(NoSuchFolder):
            await self.box.editor.delete_folder("0123456789")

    async def test_move(self) -> None:
        """Moved messages keep their order, flags and body, and get new UIDs."""
        for n in range(60):
            await self.deliver(str(n), b"Subject: %d\r\n\r\n" % n)
        await self.box.editor.mark("inbox", [3], unread=False)
        work = await self.box.folder_list.create("Work")
        moved = await self.box.editor.move("inbox", [*range(1, 51), 99], work.id)
        self.assertEqual(moved, {uid: uid for uid in range(1, 51)})
        self.assertEqual(await self.counts(work.id), (50, 50, 49))
        self.assertEqual(await self.counts("inbox"), (60, 10, 10))
        self.assertEqual((await self.subjects(work.id))[:2], ["49", "48"])
        self.assertEqual((await self.box.get(work.id, 3)).flags, {SEEN})
        await clean_up(self.box)
        moved_message = await self.box.get(work.id, 1)
        self.assertIn(b"Subject: 0", await self.world.bodies.read_all(moved_message.entry.id, 99))

    async def test_copy(self) -> None:
        """The body is deleted with the last copy."""
        message_id = await self.deliver("1")
        self.assertEqual(await self.box.editor.copy("inbox", [1], "archive"), {1: 1})
        await self.box.editor.delete("inbox", [1])
        self.assertEqual((await self.world.bodies.find(message_id)).size, 15)
        await self.box.editor.delete("archive", [1])
        with self.assertRaises(NoSuchMessage):
            await self.world.bodies.find(message_id)

    async def training(self) -> list[tuple[str, bool]]:
        return [
            (each.message_id, each.is_spam) for each in await TrainingRequests(self.box).oldest(100)
        ]

    async def test_moving_to_and_from_junk_trains_the_spam_filter(self) -> None:
        ids = [await self.deliver(str(n)) for n in range(50)]
        await self.box.editor.move("inbox", range(1, 51), "junk")
        self.assertEqual(await self.training(), [(each, True) for each in ids])
        (request, *_) = await TrainingRequests(self.box).oldest(1)
        await self.box.editor.copy("junk", [1, 2], "inbox")
        self.assertEqual(
            (await self.training())[:3], [(ids[0], False), (ids[1], False), (ids[2], True)]
        )
        # The request has been replaced while the filter was learning.
        await TrainingRequests(self.box).finish(request)
        self.assertEqual((await self.training())[0], (ids[0], False))
        await TrainingRequests(self.box).finish((await TrainingRequests(self.box).oldest(1))[0])
        self.assertEqual((await self.training())[0], (ids[1], False))

    async def test_moves_that_do_not_train_the_spam_filter(self) -> None:
        await self.deliver("t", folder="junk")
        await self.box.editor.copy("junk", [1], "junk")
        await self.box.editor.move("junk", [1], "trash")
        await self.box.editor.move("trash", [1], "inbox")
        self.assertEqual(await self.training(), [])

    async def test_training_requests_expire(self) -> None:
        await self.deliver("t")
        await self.box.editor.move("inbox", [1], "junk")
        self.world.clock.advance(7 * DAY_S)
        await clean_up(self.box)
        self.assertEqual(len(await self.training()), 1)
        self.world.clock.advance(DAY_S)
        await clean_up(self.box)
        self.assertEqual(await self.training(), [])

    async def test_messages_in_junk_and_trash_expire(self) -> None:
        """Messages expire 30 days after their move to Junk or Trash, whatever their date."""
        for n in range(50):
            await self.deliver(str(n))
        await self.deliver("old", folder="junk", date=0.0)
        spam = await self.deliver("spam", folder="junk")
        self.world.clock.advance(29 * DAY_S)
        await self.box.editor.move("inbox", range(1, 50), "trash")
        await clean_up(self.box)
        self.assertEqual((await self.counts("junk"))[1:], (2, 2))
        self.world.clock.advance(2 * DAY_S)
        await clean_up(self.box)
        self.assertEqual((await self.counts("junk"))[1:], (0, 0))
        self.assertFalse(await self.world.bodies.exists(spam))
        self.assertEqual((await self.counts("trash"))[1:], (49, 49))
        self.world.clock.advance(29 * DAY_S)
        await clean_up(self.box)
        self.assertEqual((await self.counts("trash"))[1:], (0, 0))
        self.assertEqual(await self.uids("inbox"), [50])

    async def test_deleted_folder(self) -> None:
        """A deleted folder accepts no messages, and is emptied even after an interruption."""
        work = await self.box.folder_list.create("Work")
        message_id = await self.deliver("1", folder=work.id)
        self.world.table.mutations_left = 1
        with self.assertRaises(Unavailable):
            await self.box.editor.delete_folder(work.id)
        self.world.table.mutations_left = None
        with self.assertRaises(NoSuchFolder):
            await self.deliver("2", folder=work.id)
        await self.deliver("3")
        with self.assertRaises(NoSuchFolder):
            await self.box.editor.move("inbox", [1], work.id)
        await clean_up(self.box)
        with self.assertRaises(NoSuchMessage):
            await self.world.bodies.find(message_id)
        cells = (await self.world.table.scan(b"mail/bob", limit=1000)).cells
        self.assertEqual([cell for cell in cells if work.id.encode() in cell.col], [])

    # -- deletion --------------------------------------------------------------------------------

    async def test_delete_removes_entry_indexes_and_body(self) -> None:
        message_id = await self.deliver("1", b"Message-ID: <1@x>\r\n\r\n")
        self.assertEqual(await self.box.editor.delete("inbox", [1, 2]), [1])
        self.assertEqual(await self.box.editor.delete("inbox", [1]), [])
        with self.assertRaises(NoSuchMessage):
            await self.world.bodies.find(message_id)
        with self.assertRaises(NoSuchEntry):
            await self.box.get("inbox", 1)
        page = await self.world.table.scan(b"mail/bob")
        left = {cell.col.partition(b"/")[0] for cell in page.cells}
        self.assertEqual(left, {b"change", b"delivered", b"folders", b"format", b"used"})

    async def test_delete_releases_an_unavailable_body_later(self) -> None:
        message_id = await self.deliver("1")
        outage = self.world.table.refuse(
            READS + WRITES, lambda each: each.row.startswith(b"message/")
        )
        await self.box.editor.delete("inbox", [1])
        outage.stop()
        self.assertTrue(await self.world.bodies.exists(message_id))
        self.assertEqual(await self.uids(), [])
        await clean_up(self.box)
        with self.assertRaises(NoSuchMessage):
            await self.world.bodies.find(message_id)

    async def test_unavailable_bodies_do_not_prevent_the_release_of_others(self) -> None:
        world = self.world
        ids = [await self.deliver(str(n)) for n in range(60)]
        world.table.is_row_unavailable = lambda row: row.startswith(b"message/")
        await self.box.editor.delete("inbox", range(1, 61))
        unavailable = {b"message/" + each.encode() for each in ids[:30]}
        world.table.is_row_unavailable = lambda row: row in unavailable
        with self.assertRaises(Unavailable):
            await clean_up(self.box)
        self.assertEqual(set(world.rows(b"message/")), unavailable)
        world.table.is_row_unavailable = lambda row: False
        await clean_up(self.box)
        self.assertEqual(world.rows(b"message/"), [])


class ImageSendersTests(TestCase):
    async def test_the_oldest_senders_are_forgotten(self) -> None:
        box = MailWorld().mail.mailbox("bob")
        for n in range(MAX_IMAGE_SENDERS + 1):
            await set_allows_images(box, f"{n}@example.org", is_allowed=True)
        self.assertFalse(await allows_images(box, "0@example.org"))
        self.assertTrue(await allows_images(box, "1@example.org"))
