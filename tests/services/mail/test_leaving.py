"""The transfer and the deletion of the mail of an owner who leaves."""

from __future__ import annotations

import copy
import itertools
import random

import msgspec
from attrs import evolve
from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail import leaving
from penncloud.services.mail.addresses.aliases import BadAlias
from penncloud.services.mail.conversations.members import thread_around
from penncloud.services.mail.delivery.local_delivery import RecipientsLeft
from penncloud.services.mail.mailbox import folders
from penncloud.services.mail.mailbox.apart import KEYWORDS, MUTED
from penncloud.services.mail.mailbox.cells import FLAGGED, SEEN
from penncloud.services.mail.mailbox.folders import BadFolder, Folder
from penncloud.services.mail.mailbox.row import MailboxClosed
from penncloud.services.mail.sending.outbox import UnknownRecipients
from penncloud.services.mail.settings.mail_settings import set_allows_images
from penncloud.services.mail.settings.signatures import Signature, set_main_signature
from penncloud.smtp.client import Reply
from penncloud.store.table import Unavailable
from tests.services.mail.leaving_steps import add, leave, letter, lock, store, subjects
from tests.services.mail.world import START_S, MailWorld
from tests.services.unreliable_table import UnreliableTable
from tests.smtp.outbound_fixtures import RunnerCase

LARGE = random.Random(1).randbytes(70_000)


def mentions(world, name):
    """Return the cells of mail whose row or column contains a name."""
    return [
        (row, column)
        for row, cells in world.table.rows().items()
        for column in cells
        if row.startswith((b"mail", b"message/")) and name.encode() in row + column
    ]


class LeavingCase(TestCase):
    """Bob leaves."""

    def setUp(self):
        self.world = MailWorld(other_domains=["example.net"])
        self.mail = self.world.mail
        self.bob, self.carol = self.mail.mailbox("bob"), self.mail.mailbox("carol")

    async def fill(self):
        world = self.world
        await world.outbox.send("t", world.submission("bob@penncloud", "carol@penncloud"))
        own = evolve(world.submission("alice@penncloud"), user="bob")
        await world.outbox.send("t", own)
        await add(world, "bob", "inbox", letter("large", text=LARGE), flags=frozenset({FLAGGED}))
        lab = await self.bob.folder_list.create("Lab/2026")
        for number in range(21):
            await add(world, "bob", lab.id, letter(str(number)))
        await self.bob.editor.copy("inbox", [2], "archive")
        await self.bob.editor.move("archive", [1], "trash")
        await self.bob.editor.move("trash", [1], "archive")
        await self.bob.label_list.create("Taxes")
        await set_main_signature(self.bob, Signature.from_html("<b>Bob</b>"))
        await self.bob.folder_list.create("Empty")
        await set_allows_images(self.bob, "a@x.org", is_allowed=True)
        await self.mail.aliases.put("solo", ["bob"])
        await self.mail.aliases.put("both", ["bob", "alice"])
        await world.run_jobs()

    async def aliases(self):
        return {str(each): each.targets for each in await self.mail.aliases.all()}

    async def receivers(self, address):
        found = await self.mail.addresses.find_users(parse_address(address))
        return [each.user for each in found if not each.is_disabled]


class TransferTests(LeavingCase):
    async def test_folders_arrive_below_the_name_of_the_leaver(self):
        await self.fill()
        bodies = self.world.rows(b"message/") + self.world.rows(b"blob/")
        before, used = await subjects(self.world, "bob"), await self.mail.usage("carol")
        size = await self.mail.check_transfer("bob", "carol")
        await self.mail.hand_over("bob", "carol")
        self.assertEqual(
            await subjects(self.world, "carol"),
            {"INBOX": ["hi"], "bob": [], **{f"bob/{name}": each for name, each in before.items()}},
        )
        self.assertEqual(await subjects(self.world, "bob"), before)
        self.assertEqual(await self.mail.usage("carol"), used + size)
        await leave(self.mail, "bob", "carol")
        self.assertEqual(self.world.rows(b"message/") + self.world.rows(b"blob/"), bodies)
        self.assertEqual(mentions(self.world, "bob"), [(b"mail-aliases", b"bob\0")])

    async def test_bodies_go_when_the_heir_deletes_them(self):
        await self.fill()
        await leave(self.mail, "bob", "carol")
        for each in reversed(await self.carol.folders()):
            if each.messages and not each.folder.role:
                await self.carol.editor.delete_folder(each.folder.id)
        self.assertEqual(len(self.world.rows(b"message/")), 2)  # those of alice
        self.assertEqual(self.world.rows(b"blob/"), [])

    async def test_flags_dates_and_threads_are_kept(self):
        flags = frozenset({SEEN, "work"})
        await add(self.world, "bob", "inbox", letter("q"), flags=flags, date=START_S - 99)
        await add(self.world, "bob", "sent", letter("Re:q", b"In-Reply-To: <q@x>\r\n"))
        await leave(self.mail, "bob", "carol")
        await add(self.world, "carol", "inbox", letter("AW:q", b"In-Reply-To: <Re:q@x>\r\n"))
        thread = await thread_around(self.carol, await self.carol.get("inbox", 1))
        self.assertEqual({each.entry.subject for each in thread}, {"q", "Re:q", "AW:q"})
        self.assertEqual((thread[0].flags, thread[0].entry.date), (flags, START_S - 99))
        unread = {each.folder.name: each.unread for each in await self.carol.folders()}
        self.assertEqual((unread["bob/INBOX"], unread["bob/Sent"]), (0, 1))

    async def test_muting_does_not_pass_to_the_heir(self):
        await add(self.world, "bob", "inbox", letter("q"), flags=frozenset({SEEN, KEYWORDS[MUTED]}))
        await leave(self.mail, "bob", "carol")
        [copy] = [x.folder for x in await self.carol.folders() if x.folder.name == "bob/INBOX"]
        self.assertEqual((await self.carol.get(copy.id, 1)).flags, {SEEN})

    async def test_taken_name_gets_a_number(self):
        await self.carol.folder_list.create("Bob")
        await add(self.world, "bob", "inbox", letter("a"))
        await leave(self.mail, "bob", "carol")
        expected = {"Bob": [], "bob (2)": [], "bob (2)/INBOX": ["a"]}
        self.assertEqual(await subjects(self.world, "carol"), expected)

    async def test_long_names_stay_different(self):
        for last in "ab":
            folder = await self.bob.folder_list.create("x" * 199 + last)
            await add(self.world, "bob", folder.id, letter(last))
        await leave(self.mail, "bob", "carol")
        self.assertEqual(sorted((await subjects(self.world, "carol")).values()), [[], ["a"], ["b"]])

    async def test_no_mail_makes_no_folder(self):
        await leave(self.mail, "bob", "carol")
        self.assertEqual(self.world.rows(b"mail/"), [])
        self.assertEqual(await self.aliases(), {"bob": ("carol",)})

    async def test_folder_that_the_heir_deletes_meanwhile_is_copied_again(self):
        await add(self.world, "bob", "inbox", letter("a"))
        await self.mail.hand_over("bob", "carol")
        await self.carol.editor.delete_folder((await self.carol.folders())[-1].folder.id)
        await self.mail.hand_over("bob", "carol")
        self.assertEqual((await subjects(self.world, "carol"))["bob/INBOX"], ["a"])

    async def test_mail_goes_to_the_archive_if_the_heir_has_no_room_for_its_folder(self):
        for room, expected in (
            (0, {"Archive": ["a", "b"]}),
            (2, {"Archive": ["b"], "bob": [], "bob/INBOX": ["a"]}),
        ):
            world = MailWorld()
            await add(world, "bob", "inbox", letter("a"))
            await add(world, "bob", "sent", letter("b"))
            self.patch(folders, "MAX_FOLDERS", len(folders.DEFAULT_FOLDERS) + room)
            await leave(world.mail, "bob", "carol")
            self.assertEqual(await subjects(world, "carol"), expected)
            self.assertEqual(len(world.rows(b"message/")), 2)

    async def test_body_stays_if_the_heir_deletes_their_own_copy(self):
        """The release of the heir's copy is slow, and ends at any step of the transfer."""
        for steps in range(32):
            world = MailWorld()
            table, carol = world.table, world.mail.mailbox("carol")
            new_entry = await store(world, letter("a"), "bob", "carol")
            await world.local_delivery.deliver(["bob", "carol"], new_entry)
            table.hold = lambda row: row.startswith(b"message/")
            deleting = Deferred.fromCoroutine(carol.editor.delete("inbox", [1]))
            table.hold = lambda row: row == b"mail/carol"
            transferring = Deferred.fromCoroutine(world.mail.hand_over("bob", "carol"))
            for _ in range(steps):
                if len(table.held) > 1:
                    table.release_one(1)
            table.hold = lambda row: False
            table.release(len(table.held))
            self.successResultOf(deleting)
            self.successResultOf(transferring)
            await world.mail.delete("bob")
            self.assertEqual(await world.bodies.references(new_entry.id), ["inbox/carol"], steps)

    async def test_heir_gets_the_addresses(self):
        await self.fill()
        await lock(self.world, "bob", "carol")
        self.assertEqual(await self.receivers("bob@penncloud"), ["carol"])
        self.assertEqual(await self.receivers("solo@penncloud"), ["carol"])
        await leave(self.mail, "bob", "carol")
        await self.world.accounts.delete("bob")
        self.assertEqual(await self.receivers("bob+tag@example.net"), ["carol"])
        expected = {"bob": ("carol",), "both": ("carol", "alice"), "solo": ("carol",)}
        self.assertEqual(await self.aliases(), expected)
        await self.mail.aliases.put("bob", ["alice"])
        await leave(self.mail, "bob", "carol")
        self.assertEqual(await self.receivers("bob@penncloud"), ["alice"])

    async def test_heir_is_a_group(self):
        await self.world.cloud.groups.create("lab", members=["alice", "carol"])
        await add(self.world, "bob", "inbox", letter("a"))
        await self.mail.check_transfer("bob", "lab")
        await leave(self.mail, "bob", "lab")
        await self.world.accounts.delete("bob")
        self.assertEqual(await subjects(self.world, "lab"), {"bob": [], "bob/INBOX": ["a"]})
        self.assertEqual(await self.receivers("bob@penncloud"), ["alice", "carol"])

    async def test_limits_are_checked_without_changes(self):
        await self.fill()
        version = self.world.table.version
        self.patch(leaving, "MAX_FOLDERS", 13)
        await self.mail.check_transfer("bob", "admin")
        self.patch(leaving, "MAX_FOLDERS", 12)
        with self.assertRaisesRegex(BadFolder, "admin would have 13 mail folders"):
            await self.mail.check_transfer("bob", "admin")
        self.assertEqual(self.world.table.version, version)


class DeletionTests(LeavingCase):
    async def test_only_what_others_have_stays(self):
        await self.fill()
        await lock(self.world, "bob")
        await leave(self.mail, "bob")
        await self.world.run_jobs(86400)
        self.assertEqual(mentions(self.world, "bob"), [])
        self.assertEqual(self.world.rows(b"blob/"), [])
        ids = [
            (await self.mail.mailbox("alice").get(each, 1)).entry.id for each in ("sent", "inbox")
        ]
        self.assertEqual(self.world.rows(b"message/"), [f"message/{x}".encode() for x in ids])
        self.assertEqual(await self.aliases(), {"both": ("alice",)})
        await self.world.accounts.delete("bob")
        with self.assertRaisesRegex(BadAlias, "reserved"):
            await self.mail.aliases.put("bob", ["alice"])

    async def test_nothing_brings_the_mailbox_back(self):
        await self.fill()
        await lock(self.world, "bob")
        await leave(self.mail, "bob")
        for attempt in (
            self.bob.folders(),
            set_allows_images(self.bob, "b@x.org", is_allowed=True),
        ):
            with self.assertRaises(MailboxClosed):
                await attempt
        with self.assertRaises(UnknownRecipients):
            await self.world.outbox.send("u", self.world.submission("bob@penncloud"))
        new_entry = await store(self.world, letter("late"), "bob", "carol")
        with self.assertRaises(RecipientsLeft):
            await self.mail.delivery.deliver(["bob", "carol"], new_entry)
        self.assertEqual((await subjects(self.world, "carol"))["INBOX"], ["hi", "late"])
        await self.world.run_jobs(2 * 86400)
        await self.mail.garbage_collector.collect()
        self.assertEqual(mentions(self.world, "bob"), [])

    async def test_delivery_in_flight_reaches_the_heir_once(self):
        for steps in itertools.count():
            world = MailWorld()
            await add(world, "bob", "inbox", letter("a"))
            new_entry = await store(world, letter("late"), "bob")
            await lock(world, "bob", "carol")
            world.table.hold = lambda row: row == b"mail/bob"
            deletion = Deferred.fromCoroutine(leave(world.mail, "bob", "carol"))
            for _ in range(steps):
                world.table.release()
            world.table.hold = lambda row: False
            is_last = not world.table.held
            await world.local_delivery.deliver(["bob"], new_entry)
            world.table.release(len(world.table.held))
            self.successResultOf(deletion)
            found = sorted(itertools.chain(*(await subjects(world, "carol")).values()))
            self.assertEqual(found, ["a", "late"], steps)
            self.assertEqual(mentions(world, "bob"), [(b"mail-aliases", b"bob\0")], steps)
            if is_last:
                break


class InterruptionTests(LeavingCase):
    def setUp(self):
        super().setUp()
        self.restarts = itertools.count(1)

    def restarted(self, world):
        """Return another server with a copy of the store."""
        rows = {row: copy.copy(cells) for row, cells in world.table.rows().items()}
        other = MailWorld(table=UnreliableTable(version=world.table.version, rows=rows), users=())
        other.offset_s = world.offset_s
        other.environment.entropy(1000 * next(self.restarts))  # for other ids
        return other

    def contents(self, world):
        """Return all cells, with names for the random ids of the heir's folders."""
        rows = world.table.rows()
        text = repr(
            [
                # A repetition gives the name of a deleted alias yet another tag.
                (row, column, b"" if column.startswith(b"tag/") else value)
                for row, cells in rows.items()
                for column, (_, value) in cells.items()
                if not row.startswith(b"jobs/")
            ]
        )
        listed = msgspec.json.decode(rows[b"mail/carol"][b"folders"][1], type=list[Folder])
        for folder in sorted(listed, key=lambda each: -len(each.id)):
            text = text if folder.role else text.replace(folder.id, folder.name)
        return sorted(text[2:-2].split("), ("))

    async def check(self, new_owner):
        await self.fill()
        await lock(self.world, "bob", new_owner)
        whole = self.restarted(self.world)
        await leave(whole.mail, "bob", new_owner)
        expected, writes = self.contents(whole), whole.table.version - self.world.table.version
        for done in range(writes):
            world = self.restarted(self.world)
            world.table.mutations_left = done
            with self.assertRaises(Unavailable):
                await leave(world.mail, "bob", new_owner)
            world = self.restarted(world)
            await leave(world.mail, "bob", new_owner)
            self.assertEqual(self.contents(world), expected, f"after {done} writes")

    async def test_transfer_is_completed_after_any_write(self):
        await self.check("carol")

    async def test_deletion_is_completed_after_any_write(self):
        await self.check("")


class QueuedMailTests(RunnerCase):
    """Alice has sent a message that waits in the queue, or for the time in which she can undo that."""

    async def send_then_leave(self, owner, new_owner, *recipients, delay_s=10.0):
        submission = evolve(self.world.submission(*recipients), delay_s=delay_s)
        await self.world.outbox.send("t", submission)
        await lock(self.world, owner, new_owner)
        await leave(self.world.mail, owner, new_owner)
        await self.world.accounts.delete(owner)
        self.runner()
        self.pass_time(15)
        self.assertEqual([item async for item in self.world.queue.all()], [])

    def refuse(self, address):
        self.relay.replies[address] = Reply(550, "5.1.1", "No such user")

    async def test_it_is_sent_after_she_has_left(self):
        self.refuse("x@x.org")
        await self.send_then_leave("alice", "", "x@x.org", "y@y.org", delay_s=0.0)
        self.assertEqual(len(self.relay.attempts), 2)
        self.assertEqual(self.world.rows(b"mail/") + self.world.rows(b"message/"), [])

    async def test_her_heir_gets_the_bounce(self):
        self.refuse("x@x.org")
        await self.send_then_leave("alice", "carol", "x@x.org", delay_s=0.0)
        self.assertEqual(self.world.rows(b"mail/"), [b"mail/carol"])
        [bounce] = self.inbox("carol")
        self.assertIn(b"No such user", self.raw(bounce))

    async def test_heir_of_the_recipient_gets_it(self):
        await self.send_then_leave("bob", "carol", "bob@penncloud")
        self.assertEqual([each.entry.subject for each in self.inbox("carol")], ["hi"])
        self.assertEqual(self.inbox("alice"), [])

    async def test_it_returns_if_the_recipient_has_no_heir(self):
        await self.send_then_leave("bob", "", "bob@penncloud", "carol@penncloud")
        [bounce] = self.inbox("alice")
        self.assertIn(b"<bob@penncloud>\r\n    5.1.1 550 The account has been", self.raw(bounce))
        self.assertEqual((len(self.inbox("carol")), self.relay.attempts), (1, []))
        self.assertEqual(mentions(self.world, "bob"), [])
