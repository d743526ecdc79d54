"""Mail merges: the checks of rows, the snapshot, and that each row gets its message exactly once."""

from email import message_from_bytes, policy
from itertools import count

from attrs import evolve
from twisted.internet.defer import maybeDeferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import PennCloudError
from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.base.migrations import DataVersion, UpgradePending
from penncloud.services.base.rights import SYSTEM
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.formats.tables.sources import TableFile
from penncloud.services.identity.accounts import ACCOUNT, REVOCATION_ID, Account
from penncloud.services.identity.rows import USER_ROWS
from penncloud.services.mail.mailbox.folders import DRAFTS
from penncloud.services.mail.merge.feature import MailMergeFeature
from penncloud.services.mail.merge.merges import MAX_MERGES, Source
from penncloud.services.mail.merge.records import MERGE_JOB, BadMerge
from penncloud.services.mail.merge.tables import MergeTable
from penncloud.services.mail.message.compose import Attachment, OutgoingMessage, compose
from penncloud.services.mail.queue.items import ITEMS
from tests.harness.clouds import cloud_on
from tests.harness.environment import environment
from tests.harness.jobs import count_jumps_as_time
from tests.services.unreliable_table import UnreliableTable

TABLE = "Name,Email\nAnn,ann@a.test\nBob,bob@penncloud\nCy,cy@c.test\n"
EVERYBODY = ["ann@a.test", "bob@penncloud", "cy@c.test"]
DAY_S = 86_400


async def _each(*items):
    for each in items:
        yield each


class MergeCase(SynchronousTestCase):
    def setUp(self):
        self.clock, self.table, self.do = Clock(), UnreliableTable(), self.successResultOf
        self.cloud = cloud_on(
            self.table, evolve(environment(self.clock), run_in_thread=maybeDeferred)
        )
        self.mail, self.feature = self.cloud.mail, self.cloud.feature(MailMergeFeature)
        self.merges = self.feature.merges
        for name in ("ada", "bob"):
            self.set_account(name)

    def set_account(self, name, **fields):
        self.do(USER_ROWS.open(self.table, name).put(ACCOUNT, Account("", created=1, **fields)))

    def draft(self, subject="For {{name}}", text="Dear {{ NAME }}", author="ada", **more):
        message = OutgoingMessage(
            NamedAddress("A", f"{author}@penncloud"), (), subject, text, 0, "<d@x>", **more
        )
        uid = self.do(self.mail.drafts.save(self.mail.mailbox("ada"), compose(message, "b")))
        return Source("ada", DRAFTS, uid)

    def preparing(self, table=TABLE, source=None, **options):
        read = MergeTable.read(TableFile(table.encode()))
        return self.merges.prepare("ada", source or self.draft(), read, **options)

    def start(self, table=TABLE, accepted=(), **options):
        self.merge = self.do(self.preparing(table, **options))
        self.resume(accepted)

    def resume(self, accepted=()):
        self.do(self.merges.start("ada", self.merge.id, accepted, SYSTEM))

    def job(self):
        return self.feature.jobs()[MERGE_JOB]("ada")

    def state(self):
        return self.do(self.merges.get("ada", self.merge.id))

    def statuses(self):
        merge = self.state()
        return [merge.status(each) for each in self.do(self.merges.rows("ada", merge, 0, 100))]

    async def _delivered(self):
        """Return the recipient and the content of each message in the queue and in Bob's inbox."""
        ids = []
        for item in [each async for each in self.mail.queue.all() if not each.domain]:
            slot = await self.mail.queue.row_of(item.id).read(ITEMS[item.id])
            await self.mail.outbox.process(await self.mail.queue.claim(item, slot.version))
        async for item in self.mail.queue.all():
            ids += [(each.address, item.message_id) for each in item.recipients]
        ids += [("bob@penncloud", x.entry.id) async for x in self.mail.mailbox("bob").all("inbox")]
        return [(to, await self.mail.bodies.read_all(each, 10**7)) for to, each in sorted(ids)]

    def delivered(self):
        found = self.do(self._delivered())
        return [(to, message_from_bytes(raw, policy=policy.default)) for to, raw in found]

    def recipients(self):
        return [to for to, _ in self.delivered()]


class PreviewTests(MergeCase):
    UNTIDY = (
        "Donors 2026\n\nName;E-Mail;Note\n;ann@a.test;\nAnn;Ann <ANN@A.test>;\nAnne;ann@a.test;\n"
        "#REF!;bo@b.test;\nCy;none;\nDi;d@d.test, e@d.test;\nEd;ed@e.test;x;y\nFay;fay@f.test;\n"
    )

    def test_rows_with_problems_are_skipped_unless_they_are_accepted(self):
        self.start(self.UNTIDY)
        rows = self.do(self.merges.rows("ada", self.merge, 0, 100))
        self.assertEqual(
            [(each.line, *each.problems) for each in rows],
            [
                (4, "empty", "duplicate"),
                (5,),
                (6, "duplicate"),
                (7, "empty"),
                (8, "address"),
                (9, "address"),
                (10, "misfit"),
                (11,),
            ],
        )
        self.do(self.job())
        self.assertEqual([each.lower() for each in self.recipients()], ["ann@a.test", "fay@f.test"])
        self.start(self.UNTIDY, ["empty", "address", "misfit"])
        self.do(self.job())
        self.assertEqual((self.state().sent, self.state().wanted), (3, 3))

    def test_a_draft_keeps_its_signature(self):
        marked = '<p>Hi</p><div class="moz-signature">Treasurer</div>'
        for body in ({"text": "Hi\n-- \nTreasurer"}, {"html": marked}):
            self.start("Name,Email\nAnn,ann@a.test\n", source=self.draft(**body))
            self.do(self.job())
        texts = [message.get_body("plain").get_content() for _, message in self.delivered()]
        self.assertEqual([each.split()[-1] for each in texts], ["Treasurer"] * 2)

    def test_replies_go_where_the_draft_says(self):
        reply_to = b"Reply-To: =?utf-8?q?B=C3=BCro=2C_Ost?= <office@a.test>, b@b.test\r\n"
        self.start(source=self.draft(kept_headers=reply_to))
        self.do(self.job())
        self.assertEqual(
            [str(message["Reply-To"]) for _, message in self.delivered()],
            ['"Büro, Ost" <office@a.test>, b@b.test'] * 3,
        )

    def test_addresses_that_would_be_dropped_are_refused(self):
        boss = (NamedAddress("", "boss@a.test"),)
        for more, problem in (
            ({"cc": boss}, "Cc or Bcc"),
            ({"bcc": boss}, "Cc or Bcc"),
            ({"kept_headers": b"Reply-To: {{Email}}\r\n"}, "Reply-To"),
            ({"kept_headers": b"Reply-To: {{Name}}@a.test\r\n"}, "Reply-To"),
        ):
            failure = self.failureResultOf(self.preparing(source=self.draft(**more)), BadMerge)
            self.assertIn(problem, str(failure.value))

    def test_a_field_without_a_column_is_named(self):
        for text, problem in (
            ("{{Town}}", "“Town”; its columns are Name, Email"),
            ("{{Name}", "braces"),
        ):
            failure = self.failureResultOf(self.preparing(source=self.draft(text=text)), BadMerge)
            self.assertIn(problem, str(failure.value))

    def test_what_was_previewed_is_sent_and_values_stay_text(self):
        data = bytes(range(256)) * 2000
        files = _each(Attachment("a.bin", "application/octet-stream", _each(data)))
        source = self.draft(html="<p>Dear <b>{{Na</b>me}}</p>", attachments=files)
        self.start('Name,Email\n"<i>Ann\nBcc: x@x.test",ann@a.test\n', source=source)
        row = self.do(self.merges.one_row("ada", self.merge, 0))
        preview = self.do(self.merges.messages.filled("ada", self.merge, row))
        self.draft("Changed", "Changed")
        self.do(self.job())
        [(_, sent)] = self.delivered()
        self.assertEqual((sent["subject"], sent["bcc"]), ("For <i>Ann Bcc: x@x.test", None))
        self.assertEqual(preview.html, "<p>Dear <b>&lt;i&gt;Ann<br>Bcc: x@x.test</b></p>")
        self.assertIn(preview.html, sent.get_body(["html"]).get_content())
        self.assertEqual([each.get_content() for each in sent.iter_attachments()], [data])

    def test_the_sender_is_that_of_the_draft_if_the_user_may_use_it(self):
        for author, sender in (("ada+gifts", "ada+gifts@penncloud"), ("bob", "ada@penncloud")):
            merge = self.do(self.preparing(source=self.draft(author=author)))
            self.assertEqual(merge.sender, sender)

    def test_a_test_mail_goes_only_to_its_author(self):
        self.merge = self.do(self.preparing())
        for _ in range(2):
            self.do(self.merges.send_test("ada", self.merge.id, 2, "token"))
        self.do(self.job())
        inbox, _ = self.do(self.mail.mailbox("ada").page("inbox", limit=5))
        self.assertEqual(([x.entry.subject for x in inbox], self.recipients()), (["For Cy"], []))

    def test_old_previews_make_room_and_all_expires(self):
        count_jumps_as_time(self.cloud.jobs, self.table, self.cloud.environment)
        self.start()
        self.do(self.job())
        for _ in range(MAX_MERGES):
            self.do(self.preparing())
        self.assertEqual((len(self.do(self.merges.all("ada"))), self.state().sent), (MAX_MERGES, 3))
        self.clock.advance(31 * DAY_S)
        self.assertIsNone(self.do(self.job()))
        self.assertEqual(self.table.columns(b"mail-merges/ada"), [])

    def test_merges_wait_for_the_finalization(self):
        self.do(self.cloud.migrations.advance(DataVersion(*[COMPATIBILITY_FLOOR] * 3)))
        self.failureResultOf(self.preparing(), UpgradePending)


class SendingTests(MergeCase):
    def crashes(self):
        """Yield after each run of the job that has failed at another write, in a new cloud."""
        for loses_responses in (False, True):
            for writes in count():
                self.setUp()
                self.start()
                self.table.mutations_left, self.table.loses_responses = writes, loses_responses
                failures = []
                maybeDeferred(self.job).addErrback(
                    lambda x, to=failures: to.append(x.trap(PennCloudError))
                )
                self.table.mutations_left = None
                self.flushLoggedErrors(PennCloudError)
                if not failures:
                    self.assertGreater(writes, 20)
                    break
                yield

    def test_each_row_is_sent_once_whichever_write_fails(self):
        for _ in self.crashes():
            self.clock.advance(3600)
            self.do(self.job())
            self.assertEqual((self.recipients(), self.statuses()), (EVERYBODY, ["sent"] * 3))

    def test_no_row_is_sent_twice_after_a_week_without_the_job(self):
        results = set()
        for _ in self.crashes():
            self.clock.advance(3600)
            self.delivered()
            self.clock.advance(7 * DAY_S)
            self.do(self.job())
            recipients, statuses = self.recipients(), self.statuses()
            self.assertEqual(len(recipients), len(set(recipients)))
            for address, status in zip(EVERYBODY, statuses, strict=True):
                results.add((status, address in recipients))
        self.assertEqual(results, {("sent", True), ("unknown", True), ("unknown", False)})

    def test_a_stop_at_any_moment_leaves_true_results_and_can_be_resumed(self):
        counts = set()
        for steps in range(30):
            self.setUp()
            self.start()
            stop = lambda: self.merges.stop("ada", self.merge.id)  # noqa: E731
            for each in self.table.interleave(b"mail-merges/ada", self.job, steps, stop):
                self.do(each)
            sent = [to for to, x in zip(EVERYBODY, self.statuses(), strict=True) if x == "sent"]
            self.assertEqual(self.recipients(), sent)
            counts.add(len(sent))
            self.resume()
            self.do(self.job())
            self.assertEqual(self.recipients(), EVERYBODY)
        self.assertEqual(counts, {0, 1, 2, 3})

    def test_a_refused_row_does_not_stop_the_others(self):
        self.start(TABLE.replace("ann@a.test", "nobody@penncloud"))
        self.do(self.job())
        self.assertEqual(self.statuses(), ["failed", "sent", "sent"])
        self.assertIn(
            "no active account", self.do(self.merges.one_row("ada", self.merge, 0)).reason
        )
        [notice], _ = self.do(self.mail.mailbox("ada").page("inbox", limit=5))
        self.assertEqual(notice.entry.subject, "Not sent to all rows: For {{name}}")

    def test_it_waits_within_the_daily_limit_and_leaves_a_tenth(self):
        self.mail.outbox.max_recipients_per_day = 10
        self.start("Name,Email\n" + "".join(f"N,{x}@a.test\n" for x in range(20)))
        for sent in (9, 18, 20):
            next_run = self.do(self.job())
            self.assertEqual((len(self.recipients()), self.state().sent), (sent, sent))
            self.clock.advance(next_run - self.cloud.environment.now())

    def test_it_stops_with_the_right_to_send(self):
        def leave_group():
            self.do(self.cloud.groups.remove("office", "ada"))

        def revoke():
            self.do(USER_ROWS.open(self.table, "ada").put(REVOCATION_ID, b"new"))

        for end in (leave_group, revoke, lambda: self.set_account("ada", disabled=True)):
            self.setUp()
            self.do(self.cloud.groups.create("office", members=["ada"]))
            self.do(self.cloud.groups.update("office", has_mailbox=True))
            self.start(sender="office@penncloud")
            end()
            self.do(self.job())
            self.assertEqual((self.state().state, self.recipients()), ("stopped", []))

    def test_nothing_is_sent_after_a_restore(self):
        self.merge = self.do(self.preparing())
        self.do(self.feature.repair_restored(b"mail-merges/ada"))
        self.assertEqual(self.statuses(), ["unknown"] * 3)
        self.failureResultOf(self.merges.start("ada", self.merge.id, (), SYSTEM), BadMerge)
