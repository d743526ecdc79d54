"""Snoozed and scheduled messages, also with servers that fail at each write."""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Callable
from email.utils import formatdate
from itertools import count, product

from twisted.trial.unittest import TestCase

from penncloud.services.base.restoration import BACKUPS_ROW, MOVED, Restoration
from penncloud.services.base.rights import SYSTEM
from penncloud.services.formats.addresses import NamedAddress, parse_address
from penncloud.services.identity.accounts import Revocation
from penncloud.services.identity.credentials import REVOKING
from penncloud.services.identity.rows import USER_ROWS
from penncloud.services.mail.later.scheduling import MAX_SCHEDULED
from penncloud.services.mail.later.snoozing import CannotSnooze, snooze
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.cells import DELETED, DRAFT, MAILBOX_ROWS, SEEN
from penncloud.services.mail.mailbox.mailbox import MailboxMessage
from penncloud.services.mail.mailbox.row import LATER
from penncloud.services.mail.mailbox.threads import SNOOZED_THREADS
from penncloud.services.mail.message.summary import summarize
from penncloud.services.mail.queue.items import ITEMS
from penncloud.services.mail.sending.drafts import AlreadySent
from penncloud.services.mail.sending.outbox import UnknownRecipients
from penncloud.services.mail.sending.sending import ForeignSender, InvalidMessage, Recipients
from penncloud.store.table import Unavailable
from tests.harness.memory_table import READS, WRITES
from tests.services.mail.world import START_S, MailWorld

HOUR_S = 3600
DUE = START_S + HOUR_S


class LaterCase(TestCase):
    def setUp(self) -> None:
        self.world = MailWorld()

    async def messages(self, owner: str, folder: str) -> list[MailboxMessage]:
        """Return the messages of the folder with this id or purpose, the newest first."""
        mailbox = self.world.mail.mailbox(owner)
        ids = [
            x.folder.id
            for x in await mailbox.folders()
            if folder in (x.folder.id, x.folder.purpose)
        ]
        return [each for id_ in ids for each in (await mailbox.page(id_, limit=500))[0]]

    async def subjects(self, owner: str, folder: str) -> list[str]:
        return [each.entry.subject for each in await self.messages(owner, folder)]

    async def run_job(self, owner: str = "alice") -> None:
        await self.world.cloud.jobs.handlers[LATER](owner)

    async def crashes(
        self, step: Callable[[], Awaitable[object]], writes: int, is_done: bool
    ) -> bool:
        """Let the server of a step die at a write, before or after it `is_done`. Return whether it did."""
        table, seen = self.world.table, 0

        def before(_: object) -> None:
            nonlocal seen
            seen += 1
            if seen > writes + is_done:
                raise Unavailable("the server is dead")

        def after(*_: object) -> None:
            if seen > writes:
                raise Unavailable("the server is dead")

        hooks = table.before(WRITES, before), table.after(WRITES, after)
        with contextlib.suppress(Unavailable):
            await step()
        for each in hooks:
            each.stop()
        self.world.restart()
        return seen > writes

    async def is_overtaken(self, owner: str, requests: int) -> bool:
        """Run the job, and after some requests to the store all of it on another server, if it makes more."""
        other, seen = self.world.server("http-2"), count()

        async def overtake(_: object) -> None:
            if next(seen) == requests:
                hook.stop()
                await other.jobs.handlers[LATER](owner)

        hook = self.world.table.before(READS + WRITES, overtake)
        await self.run_job(owner)
        hook.stop()
        return next(seen) > requests


class SnoozeTests(LaterCase):
    async def receive(self, subject: str, **more: object) -> None:
        message = self.world.message(subject=subject, message_id=f"<{subject}@penncloud>", **more)
        await self.world.outbox.send(
            subject, self.world.submission("bob@penncloud", message=message)
        )
        self.world.offset_s += 1

    async def snooze(self, uid: int = 1, folder: str = "inbox", until: float = DUE, **more: int):
        return await snooze(self.world.mail.mailbox("bob"), [(folder, uid)], until, **more)

    async def test_a_conversation_returns_to_the_top_with_its_last_message_new(self) -> None:
        await self.receive("first")
        await self.receive("Re: first", in_reply_to="<first@penncloud>")
        await self.receive("other")
        await self.world.mail.mailbox("bob").editor.mark("inbox", [1, 2, 3], unread=False)
        await self.snooze(2, conversations=3)
        await self.world.run_jobs(HOUR_S - 10)
        self.assertEqual(await self.subjects("bob", "inbox"), ["other"])
        self.assertEqual(
            [each.wakes_at for each in await self.messages("bob", "snoozed")], [DUE] * 2
        )
        await self.world.run_jobs(10)
        second, other, first = await self.messages("bob", "inbox")
        self.assertEqual((second.entry.subject, second.flags), ("Re: first", frozenset()))
        self.assertEqual((first.entry.subject, first.flags), ("first", {SEEN}))
        self.assertEqual((second.entry.first_date, other.entry.first_date), (START_S + 1, None))
        [news] = (await self.world.cloud.notifications.news("bob")).notifications
        self.assertIn("Re: first", news.text)

    async def test_a_new_time_replaces_the_old_one(self) -> None:
        await self.receive("a")
        await self.snooze()
        [message] = await self.messages("bob", "snoozed")
        self.assertIsNone((await self.snooze(message.uid, message.folder, DUE + HOUR_S)).undo)
        await self.world.run_jobs(HOUR_S)
        self.assertEqual((await self.world.mail.mailbox("bob").folder(message.folder)).messages, 1)
        await self.world.run_jobs(HOUR_S)
        self.assertEqual(await self.subjects("bob", "inbox"), ["a"])

    async def test_a_message_that_is_moved_out_stays_there_until_it_is_moved_back(self) -> None:
        await self.receive("a")
        await self.snooze()
        [message], editor = (
            await self.messages("bob", "snoozed"),
            self.world.mail.mailbox("bob").editor,
        )
        await editor.move(message.folder, [message.uid], "archive")
        await self.world.run_jobs(2 * HOUR_S)
        self.assertEqual(await self.subjects("bob", "archive"), ["a"])
        await editor.move("archive", [1], message.folder)
        await self.world.run_jobs()
        self.assertEqual(await self.subjects("bob", "inbox"), ["a"])

    async def test_a_folder_of_the_user_with_the_name_is_left_alone(self) -> None:
        await self.receive("a")
        mailbox = self.world.mail.mailbox("bob")
        await mailbox.folder_list.create("snoozed")
        await self.snooze()
        names = [x.folder.name for x in await mailbox.folders() if x.messages]
        self.assertEqual(names, ["Snoozed (2)"])

    async def test_a_message_returns_once_whenever_a_second_server_overtakes_the_first(
        self,
    ) -> None:
        for requests in count():
            self.setUp()
            await self.receive("a")
            await self.snooze()
            self.world.offset_s += HOUR_S
            was_overtaken = await self.is_overtaken("bob", requests)
            self.assertEqual([each.uid for each in await self.messages("bob", "inbox")], [2])
            if not was_overtaken:
                self.assertGreater(requests, 3)
                break

    async def test_a_draft_is_refused(self) -> None:
        with self.assertRaises(CannotSnooze):
            await self.snooze(folder="drafts")

    async def reply(self, fields: str = "", folder: str = "inbox", **more: object) -> None:
        raw = f"{fields}In-Reply-To: <a@penncloud>\r\nSubject: Re: a\r\n\r\nYes".encode()
        id_ = self.world.environment.entropy(16).hex()
        entry = NewEntry(id_, id_, summarize(raw, len(raw)), **{"return_path": "x@y.org", **more})
        await self.world.mail.mailbox("bob").additions.add(folder, entry)

    async def test_a_reply_wakes_its_conversation_at_once_also_through_a_list(self) -> None:
        for uid, subject in enumerate("ab", 1):
            await self.receive(subject)
            await self.snooze(uid)
        await self.world.run_jobs(600)
        await self.reply("List-Id: <x.y.org>\r\nPrecedence: bulk\r\nAuto-Submitted: no (Kim)\r\n")
        await self.world.run_jobs(0)
        self.assertEqual(await self.subjects("bob", "inbox"), ["Re: a", "a"])
        self.assertEqual(await self.subjects("bob", "snoozed"), ["b"])

    async def test_a_reply_ends_the_wait_for_an_answer_to_sent_mail(self) -> None:
        await self.receive("a")
        await self.world.mail.mailbox("bob").editor.move("inbox", [1], "sent")
        await self.snooze(folder="sent")
        await self.reply()
        await self.run_job("bob")
        self.assertEqual(await self.subjects("bob", "inbox"), ["Re: a", "a"])
        self.assertEqual(await self.subjects("bob", "sent"), ["a"])

    async def test_junk_automatic_replies_imports_and_own_mail_wake_nothing(self) -> None:
        await self.receive("a")
        await self.snooze()
        await self.reply("Message-ID: <own@penncloud>\r\n", "sent", return_path=None)
        for field in (
            "Message-ID: <own@penncloud>",
            "Auto-Submitted: auto-replied",
            "X-Autoreply: yes",
            "Precedence: auto_reply",
            "From: mailer-daemon@y.org",
        ):
            await self.reply(f"{field}\r\n")
        for more in ({"folder": "junk"}, {"folder": "trash"}, {"return_path": ""}, {"date": 1}):
            await self.reply(**more)
        await self.run_job("bob")
        self.assertEqual(await self.subjects("bob", "snoozed"), ["a"])

    async def test_a_reply_does_not_wake_what_is_snoozed_after_it(self) -> None:
        await self.receive("a")
        await self.snooze()
        await self.reply()
        await self.snooze(2)
        await self.run_job("bob")
        self.assertEqual(await self.subjects("bob", "snoozed"), ["Re: a"])

    async def test_a_reply_wakes_what_an_older_server_has_snoozed(self) -> None:
        await self.receive("a")
        await self.snooze()
        await self.world.mail.mailbox("bob").row.write([SNOOZED_THREADS.delete()])
        await self.run_job("bob")
        await self.reply()
        await self.run_job("bob")
        self.assertEqual(await self.subjects("bob", "snoozed"), [])

    async def test_a_stored_reply_wakes_whenever_its_server_dies(self) -> None:
        for writes in count():
            self.setUp()
            await self.receive("a")
            await self.snooze()
            await self.world.run_jobs(600)
            has_died = await self.crashes(self.reply, writes, is_done=True)
            await self.world.run_jobs(600)
            self.assertIn(await self.subjects("bob", "inbox"), ([], ["Re: a", "a"]))
            if not has_died:
                break

    async def test_a_message_returns_once_whenever_a_server_dies(self) -> None:
        for is_waking, is_done in product((False, True), repeat=2):
            for writes in count():
                self.setUp()
                await self.receive("a")
                await self.world.run_jobs()
                if is_waking:
                    await self.snooze()
                    self.world.offset_s += HOUR_S
                step = (lambda: self.run_job("bob")) if is_waking else self.snooze
                has_died = await self.crashes(step, writes, is_done)
                await self.world.run_jobs(HOUR_S)
                self.assertEqual(await self.subjects("bob", "inbox"), ["a"])
                self.assertEqual(await self.subjects("bob", "snoozed"), [])
                if not has_died:
                    self.assertGreater(writes, 0)
                    break


class ScheduleTests(LaterCase):
    async def schedule(
        self, token: str = "t", sender: str = "", to: str = "bob@penncloud", at: float = DUE
    ) -> bool:
        addresses = to, "carol@penncloud"
        named = [(NamedAddress("", each),) for each in addresses]
        recipients = Recipients(named[0], (), named[1], tuple(map(parse_address, addresses)))
        return await self.world.mail.scheduling.schedule(
            "alice", token, sender, recipients, self.world.message(), send_at=at, requester=SYSTEM
        )

    async def cancel(self) -> None:
        for message in await self.messages("alice", "scheduled"):
            await self.world.mail.scheduling.cancel(self.world.mail.mailbox("alice"), message)

    async def text(self, owner: str, folder: str) -> str:
        [message] = await self.messages(owner, folder)
        return (await self.world.bodies.read_all(message.entry.id, 10**6)).decode()

    async def counts(self) -> list[int]:
        """Return the messages of the recipient, and those of the author in Sent, Scheduled and Drafts."""
        places = [("bob", "inbox"), *(("alice", each) for each in ("sent", "scheduled", "drafts"))]
        return [len(await self.messages(*each)) for each in places]

    async def recover(self) -> None:
        """Let the time pass, and do the work of the jobs and of a mail server."""
        await self.world.run_jobs(HOUR_S)
        queue = self.world.queue
        for item in [each async for each in queue.all()]:
            stored = await queue.row_of(item.id).read(ITEMS[item.id])
            await self.world.outbox.process(await queue.claim(item, stored.version))

    async def assert_returned(self, reason: str = "") -> None:
        await self.world.run_jobs(HOUR_S)
        self.assertEqual(await self.counts(), [0, 0, 0, 1])
        self.assertIn(DRAFT, (await self.messages("alice", "drafts"))[0].flags)
        self.assertEqual(await self.subjects("alice", "inbox"), ["Not sent: hi"] if reason else [])
        if reason:
            self.assertIn(reason, (await self.text("alice", "inbox")).replace("=\r\n", ""))

    async def test_it_is_sent_at_its_time_with_that_date_and_without_bcc(self) -> None:
        self.assertEqual([await self.schedule(), await self.schedule()], [True, False])
        await self.world.run_jobs(HOUR_S - 1)
        self.assertEqual(await self.counts(), [0, 0, 1, 0])
        self.assertIn("Bcc: carol@penncloud", await self.text("alice", "scheduled"))
        await self.world.run_jobs(61)
        self.assertEqual(await self.counts(), [1, 1, 0, 0])
        text = await self.text("carol", "inbox")
        self.assertEqual([x for x in text.split("\r\n") if x.startswith(("Date", "Bcc"))],
                         [f"Date: {formatdate(DUE + 60)}"])  # fmt: skip
        self.assertTrue(text.endswith("\r\n\r\nhello\r\n"))
        self.assertFalse(await self.schedule())

    async def test_mistakes_are_refused_at_once(self) -> None:
        for error, options in (
            (UnknownRecipients, {"to": "nobody@penncloud"}),
            (ForeignSender, {"sender": "bob@penncloud"}),
            (InvalidMessage, {"at": START_S + 367 * 24 * HOUR_S}),
        ):
            with self.assertRaises(error):
                await self.schedule(**options)
        self.assertEqual(await self.counts(), [0, 0, 0, 0])

    async def test_the_number_is_limited_and_deleted_ones_do_not_count(self) -> None:
        for number in range(MAX_SCHEDULED):
            await self.schedule(str(number))
        with self.assertRaises(InvalidMessage):
            await self.schedule()
        message = (await self.messages("alice", "scheduled"))[0]
        await self.world.mail.mailbox("alice").editor.delete(message.folder, [message.uid])
        await self.world.run_jobs()
        self.assertTrue(await self.schedule())

    async def test_it_is_sent_once_whenever_a_server_dies(self) -> None:
        for is_due, is_done in product((False, True), repeat=2):
            for writes in count():
                self.setUp()
                if is_due:
                    await self.schedule()
                    self.world.offset_s += HOUR_S
                has_died = await self.crashes(
                    self.run_job if is_due else self.schedule, writes, is_done
                )
                # Without an answer, the client repeats its request unless it sees the message.
                if not is_due and not await self.messages("alice", "scheduled"):
                    await self.schedule()
                await self.recover()
                self.assertEqual(await self.counts(), [1, 1, 0, 0], (is_due, is_done, writes))
                columns = self.world.table.columns(MAILBOX_ROWS.row("alice"))
                self.assertEqual([x for x in columns if x.startswith(b"scheduled/")], [])
                if not has_died:
                    self.assertGreater(writes, 3)
                    break

    async def test_a_repeated_request_makes_up_for_the_job_that_was_not_stored(self) -> None:
        hook = self.world.table.refuse(WRITES, lambda each: each.row.startswith(b"jobs/"))
        with self.assertRaises(Unavailable):
            await self.schedule()
        hook.stop()
        self.assertFalse(await self.schedule())
        await self.world.run_jobs(HOUR_S)
        self.assertEqual(await self.counts(), [1, 1, 0, 0])

    async def test_it_is_either_sent_or_a_draft_whenever_cancelling_dies(self) -> None:
        outcomes = []
        for writes in count():
            self.setUp()
            await self.schedule()
            has_died = await self.crashes(self.cancel, writes, is_done=False)
            await self.recover()
            outcomes.append(tuple(await self.counts()))
            if not has_died:
                break
        self.assertEqual(list(dict.fromkeys(outcomes)), [(1, 1, 0, 0), (0, 0, 0, 1)])

    async def test_cancelling_is_refused_once_sending_has_begun(self) -> None:
        outcomes = set()
        for writes in range(6):
            self.setUp()
            await self.schedule()
            self.world.offset_s += HOUR_S
            await self.crashes(self.run_job, writes, is_done=False)
            try:
                await self.cancel()
                expected = 0, 0, 0, 1
            except AlreadySent:
                expected = 1, 1, 0, 0
            await self.recover()
            self.assertEqual(tuple(await self.counts()), expected)
            outcomes.add(expected)
        self.assertEqual(len(outcomes), 2)

    async def test_the_author_is_told_once_whenever_a_server_dies(self) -> None:
        for writes in count():
            self.setUp()
            await self.schedule()
            await self.world.accounts.set_enabled("bob", False)
            self.world.offset_s += HOUR_S
            has_died = await self.crashes(self.run_job, writes, is_done=True)
            await self.recover()
            await self.assert_returned("no active account with the address bob@penncloud")
            if not has_died:
                break

    async def test_after_days_without_servers_it_is_not_sent_again(self) -> None:
        await self.schedule()
        self.world.offset_s += HOUR_S
        hook = self.world.table.refuse(WRITES, lambda each: each.row.startswith(b"message/"))
        with self.assertRaises(Unavailable):
            await self.run_job()
        hook.stop()
        self.world.offset_s += 72 * HOUR_S
        await self.assert_returned("Look in Sent")

    async def test_the_daily_limit_applies_when_it_is_due(self) -> None:
        self.world.restart(daily_limit=1)
        await self.schedule()
        await self.assert_returned("at most 1 recipients a day")

    async def test_it_ends_with_a_revocation(self) -> None:
        await self.schedule()
        revoked = await self.world.cloud.revocations.revoke("admin", "alice")
        self.assertEqual(revoked.ended, {"scheduled_messages": 1})
        await self.assert_returned("access to your account was revoked")

    async def test_it_ends_with_disabling_also_if_that_is_undone(self) -> None:
        for is_undone in (False, True):
            self.setUp()
            await self.schedule()
            account = await self.world.accounts.set_enabled("alice", False)
            if is_undone:
                await self.world.cloud.revocations.follow_disabling(account)
                await self.world.accounts.set_enabled("alice", True)
            await self.assert_returned("disabled" if is_undone else "")

    async def test_it_ends_with_the_membership_in_the_group_that_it_is_from(self) -> None:
        groups = self.world.cloud.groups
        await groups.create("lab", members=["alice", "admin"])
        await groups.update("lab", has_mailbox=True)
        await self.schedule("early", "lab@penncloud", "admin@penncloud", START_S + 10)
        await self.schedule("late", "lab@penncloud")
        await self.world.run_jobs(10)
        self.assertEqual(await self.subjects("lab", "sent"), ["hi"])
        await groups.remove("lab", "alice")
        await self.assert_returned("you cannot send mail from lab@penncloud")

    async def test_a_restored_cloud_sends_no_scheduled_message(self) -> None:
        """After the backup, the user may have cancelled it, or sent it early."""
        await self.schedule("overdue", at=START_S + 10)
        await self.schedule("future")
        self.world.offset_s += 20
        await self.world.mail.repair_restored(MAILBOX_ROWS.row("alice"))
        await self.world.run_jobs(HOUR_S)
        self.assertEqual(await self.counts(), [0, 0, 0, 2])

    async def test_a_moved_cloud_keeps_its_scheduled_messages(self) -> None:
        await self.schedule()
        before = await self.counts()
        await BACKUPS_ROW.open(self.world.table).mark(MOVED)
        await self.world.mail.repair_restored(MAILBOX_ROWS.row("alice"))
        await self.world.run_jobs(10)
        self.assertEqual(await self.counts(), before)

    async def test_an_owner_from_a_backup_gets_snoozed_mail_back_and_sends_nothing(self) -> None:
        await self.schedule()
        await self.world.outbox.send("own", self.world.submission("alice@penncloud"))
        await snooze(self.world.mail.mailbox("alice"), [("inbox", 1)], DUE)
        saved, self.world = self.world.mail, MailWorld()
        for expected in (3, 0):
            restoration = Restoration("alice", "2026-01-02", lambda *_: None)
            await self.world.mail.restore(saved, restoration)
            self.assertEqual(restoration.restored, expected)
            await self.world.run_jobs(HOUR_S)
            self.assertEqual(await self.counts(), [0, 1, 0, 1])
            self.assertEqual(await self.subjects("alice", "inbox"), ["hi"])

    async def test_mail_programs_can_cancel_but_not_schedule(self) -> None:
        await self.schedule("moved")
        await self.schedule("deleted")
        first, second = await self.messages("alice", "scheduled")
        editor = self.world.mail.mailbox("alice").editor
        await editor.move(first.folder, [first.uid], "trash")
        await editor.change_flags(second.folder, [second.uid], frozenset({DELETED}).union)
        await self.world.run_jobs(HOUR_S)
        await editor.move("trash", [1], first.folder)
        await self.world.run_jobs(HOUR_S)
        self.assertEqual(await self.counts(), [0, 0, 1, 1])
        await editor.move("drafts", [1], first.folder)
        await self.world.run_jobs(HOUR_S)
        self.assertEqual(await self.counts(), [0, 0, 2, 0])

    async def test_it_ends_with_a_revocation_by_a_server_that_knows_no_plans(self) -> None:
        await self.schedule()
        await self.world.accounts.revoke("alice", Revocation())
        await USER_ROWS.open(self.world.table, "alice").delete(REVOKING)
        await self.assert_returned("access to your account")

    async def test_it_is_sent_once_whenever_a_second_server_overtakes_the_first(self) -> None:
        for requests in count():
            self.setUp()
            await self.schedule()
            self.world.offset_s += HOUR_S
            was_overtaken = await self.is_overtaken("alice", requests)
            await self.recover()
            self.assertEqual(await self.counts(), [1, 1, 0, 0], requests)
            self.assertEqual(await self.subjects("alice", "inbox"), [])
            if not was_overtaken:
                self.assertGreater(requests, 10)
                break

    async def test_it_is_sent_whenever_it_arrives_while_the_job_runs(self) -> None:
        async def arrives_after(requests: int) -> bool:
            seen = count()

            async def arrive(_: object) -> None:
                if next(seen) == requests:
                    hook.stop()
                    await self.schedule(at=START_S + 1)
                    self.world.offset_s += 2

            hook = self.world.table.before(READS + WRITES, arrive)
            await self.run_job()
            hook.stop()
            return next(seen) > requests

        for requests in count():
            self.world = MailWorld()
            await self.schedule("next week", at=DUE + 168 * HOUR_S)
            if not await arrives_after(requests):
                break
            await self.recover()
            self.assertEqual(await self.counts(), [1, 1, 1, 0], requests)
        self.assertGreater(requests, 2)
