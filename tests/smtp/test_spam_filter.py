"""The spam filter: what it learns from a mailbox, and what it does with mail from other servers."""

from __future__ import annotations

from attrs import evolve
from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase, TestCase

from penncloud.platform.config import Cluster, Role
from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.base.migrations import DataVersion
from penncloud.services.base.rights import SYSTEM
from penncloud.services.cloud import Cloud
from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.addresses.destinations import Destination, LocalRecipient
from penncloud.services.mail.bulk_changes import BulkChange
from penncloud.services.mail.junk import judging, learning
from penncloud.services.mail.junk.model import MIN_GOOD, MIN_JUNK
from penncloud.services.mail.junk.storage import SpamFilterStore, read_advisers
from penncloud.services.mail.junk.tokens import digest_of, tokens_of
from penncloud.services.mail.junk.training import TrainingRequests
from penncloud.services.mail.mailbox.cells import UNDO, added_fields
from penncloud.services.mail.mailbox.marks import TRAINING_JOB
from penncloud.services.mail.settings.filters import FilterCondition, MailFilter
from penncloud.services.mail.sharing.exchange import MailFolder
from penncloud.smtp.inbound_delivery import Envelope, InboundDelivery
from penncloud.smtp.rspamd import Rspamd, SpamTrainer
from tests.services.dns_zone import Zone
from tests.services.mail.world import MailWorld

SERVER, STRANGER, GATEWAY = "8.8.8.8", "9.9.9.9", "10.0.0.1"
DAY_S = 86_400


def junk(number, sender="", more=""):
    return (
        f"From: {sender or f'offer{number}@pills.example'}\r\nSubject: Cheap pills {number}!!!\r\n{more}"
        f"Content-Type: text/html; charset=utf-8\r\n\r\n<b>Buy cheap pills now</b>, выигрыш {number}"
        " <a href='http://pills.example/buy'>click here</a>\r\n"
    ).encode()


def good(number):
    return (
        f"From: Kim <kim@lab.example>\r\nTo: bob@penncloud\r\nSubject: Minutes {number}\r\n"
        f"Message-ID: <{number}@lab.example>\r\n\r\nHere are the minutes of meeting {number}.\r\n"
    ).encode()


class SpamCase(TestCase):
    async def setUp(self):
        self.world = MailWorld()
        self.use(self.world.cloud)
        latest = self.world.cloud.migrations.latest
        await self.world.cloud.migrations.advance(DataVersion(begun=latest, complete=latest))
        self.box = self.mail.mailbox("bob")

    def use(self, cloud):
        self.mail = mail = cloud.mail
        zone = Zone({"x.org": [{"TXT": f"v=spf1 ip4:{SERVER} -all"}]})
        environment = self.world.environment
        self.delivery = InboundDelivery(
            environment, mail.delivery, mail.outbox, "mx.penncloud", DnsClient(zone)
        )
        self.train = SpamTrainer(Rspamd(environment, "", ""), mail).train

    async def receive(self, message, *users, client=GATEWAY, sender="ann@x.org"):
        """Return the message as the first of the users has got it."""
        users = users or ("bob",)
        to = {parse_address(f"{x}@penncloud"): Destination([LocalRecipient(x)]) for x in users}
        envelope = Envelope(parse_address(sender), to, client, "mail.x.org", "ESMTP")
        incoming = await self.delivery.begin(envelope)
        await incoming.write(message)
        await incoming.deliver()
        for folder in ("inbox", "junk", "archive"):
            async for each in self.mail.mailbox(users[0]).all(folder):
                if each.entry.id == incoming.id:
                    return each
        return None

    async def folder_of(self, message, *users, **options):
        return (await self.receive(message, *users, **options)).folder

    async def upload(self, message, folder, user="bob", flags=()):
        async def pieces():
            yield message

        box = self.mail.mailbox(user)
        async with box.storing(pieces()) as entry:
            return await box.additions.add(folder, evolve(entry, flags=frozenset(flags)))

    async def teach(self, user="bob", as_junk=junk, as_good=good):
        for number in range(MIN_JUNK):
            await self.upload(as_junk(number), "junk", user)
        for number in range(MIN_GOOD):
            await self.upload(as_good(number), "archive", user)
        await self.train(user)

    async def counts(self):
        await self.train("bob")
        status = await self.mail.junk_filter(self.mail.mailbox("bob")).status()
        return status.junk, status.good

    async def move_and_undo(self, found, target, *, is_learned_between):
        changes = self.mail.bulk_changes(self.box)
        change = BulkChange("move", target, [(found.folder, found.uid)])
        change = await changes.run(await changes.start(change))
        if is_learned_between:
            await self.train("bob")
        await changes.run(replace(change, is_undo=True, is_complete=False))
        await self.train("bob")

    async def is_known(self, address):
        return (await SpamFilterStore(self.world.table, "bob").knowledge()).has_written_to(address)


class JudgingTests(SpamCase):
    async def test_nothing_is_flagged_until_good_mail_is_known(self):
        for number in range(10):
            await self.box.editor.move("inbox", [(await self.receive(junk(number))).uid], "junk")
        self.assertEqual(await self.counts(), (10, 0))
        self.assertEqual(await self.folder_of(good(1)), "inbox")
        self.assertEqual(await self.folder_of(junk(99)), "inbox")

    async def test_junk_tells_why_and_only_to_this_recipient(self):
        await self.teach()
        self.assertEqual(await self.folder_of(good(99)), "inbox")
        found = await self.receive(junk(99), "bob", "carol")
        self.assertEqual(found.folder, "junk")
        self.assertRegex(
            found.junk_reason, r'^It resembles earlier junk .*, with words such as "\w+"'
        )
        self.assertRegex(added_fields(found.entry), rb"\r\nX-Junk-Reason: [ -~\r\n]+\r\n$")
        [other], _ = await self.mail.mailbox("carol").page("inbox")
        self.assertEqual(added_fields(other.entry), b"Return-Path: <ann@x.org>\r\n")

    async def test_sender_cannot_give_a_reason(self):
        found = await self.receive(junk(1, more="x-junk-reason : forged\r\n\tagain\r\n"))
        self.assertNotIn(b"forged", await self.world.bodies.read_all(found.entry.id, 9999))

    async def test_forged_sender_is_a_reason(self):
        forged = junk(1, "alice@penncloud")
        self.assertIn("DMARC", (await self.receive(forged, client=STRANGER)).junk_reason)

    async def test_correspondent_passes_only_if_proven(self):
        await self.upload(b"To: Ann <ANN@x.org>\r\n\r\nHello\r\n", "sent")
        await self.teach()
        message = junk(99, "ann@x.org")
        self.assertEqual(await self.folder_of(message, client=SERVER), "inbox")
        self.assertEqual(await self.folder_of(junk(99, "al@x.org"), client=SERVER), "junk")
        self.assertIn("fails the SPF", (await self.receive(message, client=STRANGER)).junk_reason)
        found = await self.receive(message, client=STRANGER, sender="eve@y.org")
        self.assertIn("names a known sender", found.junk_reason)
        await self.box.editor.move("inbox", [1], "junk")
        await self.train("bob")
        self.assertEqual(await self.folder_of(message, client=SERVER), "junk")

    async def test_not_junk_lets_the_next_message_of_a_proven_sender_pass(self):
        async def move(found):
            await self.box.editor.move("junk", [found.uid], "inbox")

        async def upload_again(found):
            body = await self.world.bodies.read_all(found.entry.id, 9999)
            await self.upload(added_fields(found.entry) + body, "inbox")
            await self.box.editor.delete("junk", [found.uid])

        await self.teach()
        rescues = {"news@x.org": move, "shop@x.org": upload_again}
        for sender, rescue in rescues.items():
            await rescue(await self.receive(junk(97, sender), client=SERVER))
        await self.train("bob")
        knowledge = await SpamFilterStore(self.world.table, "bob").knowledge()
        for sender in rescues:
            self.assertTrue(knowledge.has_written_to(sender), sender)
            self.assertEqual(await self.folder_of(junk(1, sender), client=SERVER), "inbox")

    async def test_moving_back_from_junk_makes_no_sender_known(self):
        moved = await self.box.editor.move("inbox", [(await self.receive(junk(1))).uid], "junk")
        await self.box.editor.move("junk", moved.values(), "inbox")
        await self.train("bob")
        self.assertFalse(await self.is_known("offer1@pills.example"))

    async def test_forged_junk_leaves_its_real_sender_known(self):
        await self.upload(b"To: ann@x.org, al@y.org\r\n\r\nHello\r\n", "sent")
        claim = "Authentication-Results: other; dmarc=pass header.from=x.org\r\n"
        await self.receive(junk(1, "ann@x.org", claim), client=STRANGER)
        await self.receive(junk(2, "al@y.org"), client=SERVER)  # SPF passes for another domain.
        await self.box.editor.move("inbox", [1, 2], "junk")
        self.assertEqual(await self.counts(), (2, 0))
        self.assertTrue(await self.is_known("ann@x.org"))
        self.assertTrue(await self.is_known("al@y.org"))

    async def test_filters_come_first_and_junk_is_not_forwarded(self):
        await self.teach()
        rules = self.mail.rules
        await rules.set_forwarding(
            "bob", self.world.mail.mailbox("bob"), ["carol"], keep_copy=True, requester=SYSTEM
        )
        rule = MailFilter([FilterCondition("subject", "77")], move_to="Archive")
        await rules.set_filters("bob", self.world.mail.mailbox("bob"), [rule], SYSTEM)
        self.assertEqual(await self.folder_of(junk(99)), "junk")
        self.assertEqual((await self.mail.mailbox("carol").folder("inbox")).messages, 0)
        self.assertEqual(await self.folder_of(junk(77)), "archive")

    async def test_it_can_be_turned_off(self):
        await self.teach()
        await self.mail.junk_filter(self.mail.mailbox("bob")).switch(is_on=False)
        self.assertEqual(await self.folder_of(junk(97)), "inbox")
        await self.mail.junk_filter(self.mail.mailbox("bob")).switch(is_on=True)
        self.assertEqual(await self.folder_of(junk(98)), "junk")
        cluster = Cluster(spam_filter=False)
        self.use(Cloud(self.world.table, self.world.environment, cluster, Role(id="smtp-1")))
        self.assertEqual(await self.folder_of(junk(99)), "inbox")

    async def test_model_is_read_once_and_mail_arrives_without_it(self):
        await self.teach()
        await self.receive(junk(97))
        self.world.table.is_row_unavailable = lambda row: row.startswith(b"mail-junk")
        self.assertEqual(await self.folder_of(junk(98)), "junk")
        self.use(self.world.server("smtp-2"))
        self.assertEqual(await self.folder_of(junk(99)), "inbox")


class AdviserTests(SpamCase):
    async def setUp(self):
        await super().setUp()
        for module in (judging, learning):
            self.patch(module, "EXPERIENCED", MIN_JUNK)

    async def folders(self, number):
        self.world.offset_s += judging.ADVISERS_REFRESH_S
        return [await self.folder_of(each) for each in (junk(number), good(number))]

    async def test_three_advisers_outvote_one_and_reveal_no_words(self):
        await self.teach("alice")
        await self.teach("carol", as_junk=good, as_good=junk)
        self.assertEqual(await self.folders(98), ["inbox", "inbox"])
        await self.teach("admin")
        self.assertEqual(await self.folders(99), ["junk", "inbox"])
        reason = (await self.box.get("junk", 1)).junk_reason
        self.assertEqual(reason, "It resembles what several other users have marked as junk.")
        await self.box.editor.move("junk", [1], "inbox")
        await self.train("bob")
        self.assertEqual(await self.folder_of(junk(100)), "inbox")

    async def test_nothing_remains_of_a_deleted_user(self):
        await self.teach()
        self.assertEqual([each.owner for each in await read_advisers(self.world.table)], ["bob"])
        await self.world.cloud.deletions.start("bob", actor="admin", erase_now=True)
        await self.world.cloud.deletions.complete("bob")
        await self.train("bob")
        self.assertEqual(await read_advisers(self.world.table), [])
        self.assertEqual(self.world.rows(b"mail-junk/"), [])


class LearningTests(SpamCase):
    async def test_correction_leaves_no_trace(self):
        await self.teach()
        uid = await self.upload(good(50), "archive")
        await self.train("bob")
        learned = SpamFilterStore(self.world.table, "bob")
        before = await learned.knowledge()
        moved = await self.box.editor.move("archive", [uid], "junk")
        self.assertEqual(await self.counts(), (MIN_JUNK + 1, MIN_GOOD))
        await self.box.editor.move("junk", moved.values(), "inbox")
        await self.train("bob")
        self.assertEqual(await learned.knowledge(), before)

    async def test_undo_teaches_nothing_and_restores_the_known_senders(self):
        await self.upload(b"To: ann@x.org\r\n\r\nHello\r\n", "sent")
        await self.teach()
        learned = SpamFilterStore(self.world.table, "bob")
        before = await learned.knowledge()
        moves = [("ann@x.org", "junk"), ("shop@x.org", "inbox"), ("shop@x.org", "trash")]
        for number, (sender, target) in enumerate(2 * moves):
            found = await self.receive(junk(50 + number, sender), client=SERVER)
            await self.move_and_undo(found, target, is_learned_between=number >= len(moves))
            self.assertEqual(await self.counts(), (MIN_JUNK, MIN_GOOD), number)
            self.assertTrue(await learned.knowledge() == before, number)

    async def test_undo_leaves_what_was_learned_before_the_move(self):
        await self.upload(junk(1), "junk")
        await self.upload(good(1), "inbox")
        self.assertEqual(await self.counts(), (1, 1))
        await self.move_and_undo(await self.box.get("junk", 1), "trash", is_learned_between=True)
        await self.move_and_undo(await self.box.get("inbox", 1), "junk", is_learned_between=False)
        self.assertEqual(await self.counts(), (1, 1))

    async def test_undo_of_a_move_from_another_mailbox_takes_the_lesson_back(self):
        inbox = MailFolder(self.mail.mailbox("alice"), "inbox")
        junk_folder = MailFolder(self.box, "junk")
        await self.receive(good(1), "alice")
        await self.mail.shared.exchange.move(inbox, [1], junk_folder)
        self.assertEqual(await self.counts(), (1, 0))
        await self.mail.shared.exchange.move(junk_folder, [1], inbox, UNDO)
        self.assertEqual(await self.counts(), (0, 0))

    async def test_copies_count_once_and_an_upload_corrects(self):
        await self.receive(junk(1))
        await self.box.editor.copy("inbox", [1], "junk")
        await self.upload(junk(1), "junk")
        await self.box.editor.mark("inbox", [1], unread=False)
        self.assertEqual(await self.counts(), (1, 0))
        self.world.offset_s += 2 * DAY_S
        self.assertEqual(await self.counts(), (1, 0))
        await self.upload(junk(1), "inbox")
        self.assertEqual(await self.counts(), (0, 1))

    async def test_good_mail_is_what_is_answered_or_read_and_kept(self):
        for number in range(4):
            await self.receive(good(number))
        await self.box.editor.mark("inbox", [1, 2], unread=False)
        await self.box.editor.move("inbox", [2], "trash")
        self.assertEqual(await self.counts(), (0, 0))
        await self.upload(b"To: kim@lab.example\r\nIn-Reply-To: <2@lab.example>\r\n\r\nOK", "sent")
        self.assertEqual(await self.counts(), (0, 1))
        self.world.offset_s = await self.train("bob") + 1
        self.assertEqual(await self.counts(), (0, 2))

    async def test_one_statement_causes_a_training_also_if_the_folders_agree(self):
        await self.teach()
        found = await self.receive(good(50))
        await self.box.editor.move("inbox", [found.uid], "archive")
        await TrainingRequests(self.box).add([found.entry.id], is_spam=False)
        self.assertEqual(await self.counts(), (MIN_JUNK, MIN_GOOD + 1))

    async def test_keyword_of_filed_mail_counts_if_it_was_read(self):
        await self.upload(good(1), "archive", flags=["Junk"])
        await self.upload(junk(1), "archive", flags=["Junk", "\\Seen"])
        self.assertEqual(await self.counts(), (1, 0))

    async def test_own_verdicts_teach_nothing(self):
        await self.teach()
        self.assertEqual(await self.folder_of(junk(99)), "junk")
        self.assertEqual(await self.counts(), (MIN_JUNK, MIN_GOOD))

    async def test_examples_are_bounded_and_a_long_backlog_takes_several_runs(self):
        self.patch(learning, "MAX_EXAMPLES", 4)
        self.patch(learning, "MESSAGES_PER_RUN", 4)
        for number in range(6):
            await self.upload(junk(number), "junk")
        self.assertEqual(await self.train("bob"), self.world.environment.now())
        self.assertIsNone(await self.train("bob"))
        self.assertEqual(
            len([x async for x in SpamFilterStore(self.world.table, "bob").lessons()]), 4
        )

    async def test_job_follows_soon_after_marking_and_after_the_upkeep_of_an_import(self):
        jobs = self.world.cloud.jobs
        await self.upload(junk(1), "junk", "carol")
        await self.receive(junk(1))
        await self.world.run_jobs()
        self.assertIsNotNone(await jobs.find(TRAINING_JOB, "carol"))
        self.assertIsNone(await jobs.find(TRAINING_JOB, "bob"))
        await self.box.editor.move("inbox", [1], "junk")
        self.assertLess((await jobs.find(TRAINING_JOB, "bob")).due, self.world.offset_s + 60)


class TokenTests(SynchronousTestCase):
    def test_words_of_any_script_and_disguise(self):
        text = "Vi<!-- x -->a\u200bgra \uff26REE caf&eacute; ВЫИГРЫШ 免费发票 मुफ़्त <style>hidden</style>"
        message = f"Content-Type: text/html; charset=utf-8\r\n\r\n{text}".encode()
        words = {each for each in tokens_of(message).text if " " not in each and ":" not in each}
        self.assertEqual(
            words, {"viagra", "free", "café", "выигрыш", "免费", "费发", "发票", "मुफ़्त"}
        )

    def test_our_received_field_counts_only_for_a_public_client(self):
        def received(address):
            ours = "\tby mx (PennCloud) with ESMTP id 1;\r\n\tThu, 1 Jan 2026 10:00:00 +0000\r\n"
            return tokens_of(f"Received: from gw ([{address}])\r\n{ours}".encode() + good(1))

        self.assertEqual(received(GATEWAY), tokens_of(good(1)))
        self.assertGreater(received(SERVER).route, tokens_of(good(1)).route)

    def test_fields_of_mailboxes_change_nothing(self):
        added = b"Return-Path: <a@b>\r\nX-Junk-Reason: x\r\nX-Mozilla-Status: 1\r\n" + good(1)
        self.assertEqual(tokens_of(added), tokens_of(good(1)))
        self.assertEqual(digest_of(added), digest_of(good(1)))
        self.assertNotEqual(digest_of(good(2)), digest_of(good(1)))
