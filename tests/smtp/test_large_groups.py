"""Mail to a large group is acknowledged when it is stored, and a job delivers it to the members."""

from attrs import evolve

from penncloud.services.mail.delivery.postponed import (
    BATCHES,
    GROUP_DELIVERY,
    MAX_MEMBERS_AT_ONCE,
    MAX_WAITING_BATCHES,
)
from penncloud.services.mail.maintenance.garbage_collector import STALE_S
from penncloud.services.mail.storage.bodies import MessageExpired
from penncloud.store.table import Unavailable
from tests.harness.memory_table import WRITES
from tests.services.backups.case import incomplete
from tests.services.calendars.invitations import deliver, mail_with, vcalendar, vevent
from tests.smtp.forwarding_case import DAY_S, ForwardingCase, letter
from tests.smtp.sample_messages import STRANGER

MEMBERS = [f"m{number:03}" for number in range(MAX_MEMBERS_AT_ONCE + 2)]
FIRST, SECOND, *_, LAST = MEMBERS


class LargeGroupTests(ForwardingCase):
    async def setUp(self):
        super().setUp()
        self.cloud, self.table = self.world.cloud, self.world.table
        self.postponed = self.world.local_delivery.postponed
        for name in MEMBERS:
            await self.cloud.accounts.create_invited(name, f"{name}@far.org")
        await self.cloud.groups.create("staff", members=MEMBERS)

    async def run_job(self):
        async for key, _ in self.cloud.jobs.all(GROUP_DELIVERY):
            await self.cloud.jobs.handlers[GROUP_DELIVERY](key)

    async def waiting(self):
        return [x for each in await self.postponed.row.values(BATCHES) for x in each.owners]

    async def holders(self):
        [row] = self.world.rows(b"message/")
        references = await self.world.bodies.references(row.decode().partition("/")[2])
        return [each.removeprefix("inbox/") for each in references]

    async def test_reply_waits_only_for_the_recipients_who_are_named(self):
        writes = self.table.record(WRITES)
        await self.receive("staff", "bob")
        self.assertLess(len(writes), 15)
        self.assertEqual(await self.counts("bob", FIRST), [1, 0])
        self.restart()
        await self.world.run_jobs(0)
        self.assertEqual(set(await self.counts("bob", *MEMBERS)), {1})
        self.assertEqual(await self.waiting(), [])

    async def test_reply_waits_for_other_addresses_of_one_person(self):
        await self.world.mail.aliases.put("boss", [FIRST])
        await self.receive("staff", "bob+news", "boss")
        self.assertEqual(await self.counts("bob", FIRST, LAST), [1, 1, 0])

    async def test_members_get_what_an_immediate_delivery_gives(self):
        """The oracle is the entry and the origin that reach `bob` without the job."""
        calls, delivery = [], self.world.local_delivery
        receive = delivery.receive

        def spy(owners, entry, origin, *others):
            evidence = entry.evidence
            facts = evidence.head, evidence.is_unproven, evidence.failed_check, evidence.start
            common = evolve(entry, evidence=None, delivered_to={}, named=None)
            calls.append((common, facts, entry.summary.headers.fields, evolve(origin, counted=0)))
            return receive(owners, entry, origin, *others)

        delivery.receive = spy
        await self.receive("staff", "bob", message=letter(body=b"text/calendar\r\n" * 5000))
        await self.run_job()
        # A failing `assertEqual` would take minutes to compare the long bodies.
        self.assertEqual([each == calls[0] for each in calls], [True] * 3)
        self.assertEqual(self.inbox(LAST)[0].entry.delivered_to, "staff@penncloud")

    async def test_forged_mail_goes_to_junk_and_is_not_forwarded(self):
        await self.forward(FIRST, "kim@far.org")
        self.zone.records["_dmarc.x.org"] = [("TXT", "v=DMARC1; p=quarantine")]
        await self.receive("staff", client=STRANGER)
        await self.run_job()
        self.assertEqual(await self.counts(FIRST, LAST, folder="junk"), [1, 1])
        self.assertEqual(await self.recipients(), [])

    async def test_repeated_message_and_repeated_batch_double_nothing(self):
        await self.forward(FIRST, "kim@far.org")
        await self.forward(SECOND, f"{LAST}@penncloud")
        await self.receive("staff")
        hook = self.table.refuse(WRITES, lambda request: request.row == self.postponed.row.name)
        with self.assertRaises(Unavailable):
            await self.run_job()
        hook.stop()
        await self.run_job()
        await self.receive("staff")
        await self.run_job()
        self.assertEqual(await self.counts(*MEMBERS), [0, 0] + [1] * (len(MEMBERS) - 2))
        self.assertEqual(await self.recipients(), ["kim@far.org"])
        self.assertEqual(await self.holders(), MEMBERS[2:])

    async def test_unavailable_mailbox_delays_nobody_else(self):
        await self.receive("staff")
        mailbox = self.world.mail.mailbox(FIRST).row.name
        hook = self.table.refuse(WRITES, lambda request: request.row == mailbox)
        with self.assertRaises(Unavailable):
            await self.run_job()
        self.assertEqual(await self.waiting(), [FIRST])
        hook.stop()
        self.world.offset_s += 5 * DAY_S
        await self.run_job()
        self.assertEqual(set(await self.counts(*MEMBERS)), {1})

    async def test_message_is_not_acknowledged_without_its_batches(self):
        self.table.refuse(WRITES, lambda request: request.row == self.postponed.row.name)
        with self.assertRaises(Unavailable):
            await self.receive("staff")

    async def test_garbage_collector_keeps_the_message_and_requests_a_lost_job(self):
        await self.receive("staff")
        [(key, _)] = [each async for each in self.cloud.jobs.all(GROUP_DELIVERY)]
        await self.cloud.jobs.cancel(GROUP_DELIVERY, key)
        self.world.offset_s += 2 * STALE_S
        await self.world.mail.garbage_collector.collect_all()
        await self.run_job()
        self.assertEqual(set(await self.counts(*MEMBERS)), {1})

    async def test_backup_needs_the_body_of_a_message_that_waits(self):
        await self.receive("staff", message=letter(body=b"a long text\r\n" * 10_000))
        self.assertEqual(incomplete(self.table), set())
        await self.table.delete(self.table.chunk_rows()[0], b"data")
        self.assertEqual(incomplete(self.table), {"mail to staff@penncloud"})

    async def test_writer_that_is_slower_than_the_garbage_collector_fails(self):
        async def collect(request):
            if request.row == GROUP_DELIVERY.row:
                hook.stop()
                self.world.offset_s += 2 * STALE_S
                await self.world.mail.garbage_collector.collect_all()

        hook = self.table.before(WRITES, collect)
        with self.assertRaises(MessageExpired):
            await self.receive("staff")

    async def test_member_who_is_deleted_meanwhile_gets_no_mailbox(self):
        await self.receive("staff")
        await self.cloud.accounts.delete(FIRST)
        await self.run_job()
        self.assertFalse(await self.world.mail.mailbox(FIRST).row.is_in_use())
        self.assertEqual(await self.holders(), MEMBERS[1:])

    async def delete(self, user, new_owner=""):
        await self.cloud.deletions.start(user, new_owner, actor="admin", erase_now=True)
        await self.cloud.deletions.complete(user)

    async def test_mail_of_a_deleted_member_goes_to_the_heir_and_not_to_a_namesake(self):
        await self.receive("staff")
        await self.delete(FIRST, new_owner="bob")
        await self.delete(SECOND)
        await self.cloud.deletions.release(SECOND, actor="admin")
        await self.cloud.accounts.create_invited(SECOND, "new@far.org")
        await self.run_job()
        self.assertEqual(await self.counts("bob", SECOND, LAST), [1, 0, 1])
        self.assertEqual(await self.holders(), ["bob", *MEMBERS[2:]])

    async def test_mail_of_a_user_is_postponed_too(self):
        await self.world.outbox.send("t", self.world.submission("staff@penncloud", "bob@penncloud"))
        self.assertEqual(await self.counts("bob", LAST), [1, 0])
        await self.run_job()
        self.assertEqual(set(await self.counts(*MEMBERS)), {1})
        self.assertFalse(self.inbox(LAST)[0].entry.is_external)

    async def test_sender_waits_behind_a_long_backlog(self):
        for number in range(MAX_WAITING_BATCHES):
            await self.table.put(self.postponed.row.name, BATCHES["other", number].name, b"")
        await self.receive("staff")
        self.assertEqual(set(await self.counts(*MEMBERS)), {1})

    async def test_cancellation_for_one_member_can_overtake_the_invitation(self):
        def mail(method, *lines):
            event = vevent("ORGANIZER:mailto:ann@x.org", "ATTENDEE:mailto:staff@penncloud", *lines)
            return mail_with(vcalendar(event, method=method), "ann@x.org")

        await self.receive("staff", message=mail("REQUEST"))
        await deliver(self.cloud, FIRST, mail("CANCEL", "SEQUENCE:1"), author="ann@x.org")
        await self.run_job()
        items = [await (await self.cloud.calendars.open(x)).find("meeting") for x in (FIRST, LAST)]
        self.assertEqual([each.content.main.word("STATUS") for each in items], ["CANCELLED", ""])
