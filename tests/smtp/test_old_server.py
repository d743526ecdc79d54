"""A gradual move: mail goes on to the old system, without loops and without bounces to strangers."""

from prometheus_client import CollectorRegistry
from twisted.internet.defer import Deferred

from penncloud.platform.config import Smtp
from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.authentication.wanted_records import dmarc_record, shared_spf_record
from penncloud.services.mail.delivery.forwarding import MAX_HOPS
from penncloud.services.mail.sending.outbox import UnknownRecipients
from penncloud.smtp.client import Reply, Transaction
from penncloud.smtp.commands import Refusal
from penncloud.smtp.inbound_delivery import Envelope
from penncloud.smtp.old_server import KEPT_S, MAX_PROBES, Caller, OldServer
from penncloud.smtp.queue_runner import QueueRunner
from penncloud.smtp.signer import Signer
from penncloud.smtp.submission import SubmissionService
from tests.services.calendars.invitations import mail_with, vcalendar, vevent
from tests.services.mail.world import PASSWORD
from tests.smtp.forwarding_case import MODERN, ForwardingCase, letter
from tests.smtp.outbound_fixtures import LATER, UNKNOWN, FakeRelay
from tests.smtp.sample_messages import SERVER, STRANGER

OLD = "10.0.0.25"
BOB, DAVE = "bob@penncloud", "dave@penncloud"
UNPROVEN = {"sender": "ann@z.org", "message": letter("ann@z.org")}


class ScriptedOldServer(OldServer):
    """Gives the replies of `remote`, and opens no connection."""

    def __init__(self, world, dns):
        config = Smtp(hostname="mx.penncloud", old_server=f"{OLD}:25")
        super().__init__(world.environment, config, dns, world.table, world.mail.old_system)
        self.remote, self.messages = FakeRelay(), {}

    async def send(self, domain, transaction):
        if not self._config.old_server:
            return await super().send(domain, transaction)
        [recipient] = transaction.recipients
        try:
            content = await transaction.prepare(MODERN)
        except Refusal as refusal:
            return {recipient: Reply(refusal.code, refusal.status, refusal.text)}
        if not transaction.is_probe:
            assert recipient not in self.messages
            self.messages[recipient] = b"".join([each async for each in content.read()])
        return await self.remote.send(domain, transaction)


class OldServerCase(ForwardingCase):
    """Bob has not moved, and Dave has no account here."""

    async def setUp(self):
        super().setUp()
        self.old = self.delivery.old_server = ScriptedOldServer(self.world, DnsClient(self.zone))
        self.replies, self.system = self.old.remote.replies, self.world.mail.old_system
        await self.system.mark("bob")
        await self.world.accounts.set_administrator("admin", True)

    async def fill_mailbox(self):
        await self.system.unmark("bob")
        await self.send(BOB)
        await self.system.mark("bob")
        await self.world.accounts.set_quota("bob", 1)

    async def passed_on(self):
        """Send the queue, and return the messages for the old server by their recipients."""
        world, self.old.messages = self.world, {}
        parts = world.environment, world.queue, world.bodies, world.outbox, world.mail.delayed
        signer, notifier = Signer(world.environment, [self.keys]), self.delivery.notifier
        retention = world.cloud.jobs.retention
        runner = QueueRunner(
            *parts, signer, self.relay, notifier, CollectorRegistry(), retention, Smtp(), self.old
        )
        runner.start()
        self.pass_time(20)
        self.end(runner)
        self.assertEqual(await self.remaining_columns(), [])
        return self.old.messages


class RoutingTests(OldServerCase):
    async def test_mail_from_outside_keeps_its_sender_and_hides_other_recipients(self):
        await self.receive("alice", "bob+x", "dave")
        found = await self.passed_on()
        self.assertCountEqual(found, ["bob+x@penncloud", DAVE])
        self.assertEqual({x.sender for _, x in self.old.remote.attempts}, {"ann@x.org"})
        self.assertTrue(found[DAVE].endswith(letter()))
        self.assertNotRegex(found[DAVE], b"bob|Delivered-To")
        self.assertEqual(await self.counts("alice", "bob"), [1, 0])

    async def test_reply_to_a_notice_loses_our_tag_which_the_old_server_may_not_know(self):
        await self.receive("bob+via-cloud")
        self.assertEqual(list(await self.passed_on()), ["bob@penncloud"])

    async def test_nothing_remains_here(self):
        await self.receive("bob", "dave")
        await self.passed_on()
        self.assertEqual(self.world.rows(b"message/"), [])

    async def test_groups_and_forwards_lead_there_once(self):
        await self.group()
        for member in ("bob", "carol"):
            await self.world.cloud.groups.add("team", member)
        await self.forward("carol", BOB, DAVE)
        await self.send("team@penncloud")
        self.assertCountEqual(await self.passed_on(), [BOB, DAVE])
        self.assertEqual(await self.counts("bob", "carol"), [0, 0])

    async def test_alias_leads_to_the_address_there(self):
        await self.system.mark("bob", "robert@penncloud")
        await self.world.mail.aliases.put("info", ["bob"])
        await self.receive("info")
        self.assertCountEqual(await self.passed_on(), ["robert@penncloud"])

    async def test_notices_and_invitations(self):
        mail = self.world.mail
        await mail.notices.send(BOB, "Welcome", "text")
        self.assertCountEqual(await self.passed_on(), [BOB])
        for each in (BOB, DAVE):
            self.assertEqual((await mail.calendar_mail.recipients(each, "alice"))[:2], ([], True))
        self.assertTrue(await mail.calendar_mail.can_send_from("bob", BOB))

    async def test_invitation_of_a_colleague_is_answered_by_mail(self):
        event = vevent(f"ORGANIZER:mailto:{BOB}", "ATTENDEE:mailto:alice@penncloud")
        await self.receive(
            "alice",
            message=mail_with(vcalendar(event, method="REQUEST"), BOB),
            sender=BOB,
            client=OLD,
        )
        view = await self.world.cloud.calendars.open("alice")
        await self.world.cloud.scheduling.answer(
            view, (await view.find("meeting")).name, "ACCEPTED"
        )
        await self.world.run_jobs()
        self.assertIn(b"REPLY", (await self.passed_on())[BOB])

    async def test_mail_program(self):
        world, to = self.world, parse_address(DAVE)
        service = SubmissionService(
            world.environment, world.cloud.authenticator, world.local_delivery, world.outbox, "mx"
        )
        delivery = await service.log_in("alice", PASSWORD, SERVER)
        message = await delivery.begin(
            Envelope(None, {to: await delivery.resolve(to)}, SERVER, "pc", "ESMTP")
        )
        await message.write(letter("alice@penncloud"))
        await message.deliver()
        self.assertCountEqual(await self.passed_on(), [DAVE])

    async def test_move_while_a_message_waits(self):
        await self.submit_and_die(BOB)
        await self.system.unmark("bob")
        self.assertCountEqual(await self.passed_on(), [BOB])
        await self.receive("bob")
        self.assertEqual(await self.counts("bob"), [1])

    async def test_frontends_follow_the_key(self):
        outbox = self.world.server("http-2").mail.outbox
        self.old.start()
        self.addCleanup(self.old.stop)
        await outbox.send("1", self.world.submission(BOB, DAVE))
        self.assertCountEqual(await self.passed_on(), [BOB, DAVE])
        self.old.configure(Smtp())
        self.pass_time(20)
        with self.assertRaises(UnknownRecipients):
            await outbox.send("2", self.world.submission(DAVE))
        await outbox.send("3", self.world.submission(BOB))
        self.assertEqual(await self.counts("bob"), [1])

    async def test_no_relay_and_no_forgeries(self):
        for each in ("a@far.org", "a%far.org", "far.org!a", '"a@far.org"@penncloud'):
            self.assertIn("Relaying denied", await self.refusal(each, client=OLD))
        self.assertIn("junk", await self.refusal("dave", client=STRANGER))
        self.assertIn("junk", await self.refusal("bob", message=letter("alice@penncloud")))

    async def test_colleague_arrives_without_any_proof(self):
        self.delivery.trust.configure(Smtp(trusted_networks=[]))
        await self.receive("alice", "bob", message=letter(DAVE), sender=DAVE, client=OLD)
        [message] = self.inbox()
        self.assertTrue(message.entry.is_external)
        self.assertCountEqual(await self.passed_on(), [BOB])

    def test_records_keep_the_old_senders(self):
        for present, terms in {
            "": "a:new.org ?all",
            "v=spf1 include:_spf.google.com ~all": "a:new.org include:_spf.google.com ~all",
            "v=spf1 mx -all": "a:new.org a:old.org mx -all",
            "v=spf1 a:new.org redirect=y.org": "a:new.org redirect=y.org",
        }.items():
            record = shared_spf_record("x.org", "new.org", present, "old.org")
            self.assertEqual(record.value, f"v=spf1 {terms}")
        self.assertIn("p=none", dmarc_record("x.org", has_old_server=True).value)


class FailureTests(OldServerCase):
    async def test_refused_mail_of_a_stranger_is_kept_and_reported(self):
        self.replies |= {BOB: UNKNOWN, DAVE: UNKNOWN}
        await self.receive("bob", "dave", **UNPROVEN)
        await self.passed_on()
        self.assertEqual(self.relay.attempts, [])
        self.assertEqual(await self.counts("bob", "admin"), [1, 3])

    async def test_mail_for_a_full_mailbox_does_not_reach_administrators(self):
        self.replies[BOB] = UNKNOWN
        await self.receive("bob", **UNPROVEN)
        await self.fill_mailbox()
        await self.passed_on()
        self.assertEqual(await self.counts("bob", "admin"), [2, 1])

    async def test_waiting_mail_arrives_here_when_the_key_is_removed(self):
        await self.receive("bob")
        self.old.configure(Smtp())
        await self.passed_on()
        self.assertEqual((await self.counts("bob"), self.relay.attempts), ([1], []))

    async def test_proven_sender_is_told(self):
        self.replies[DAVE] = UNKNOWN
        await self.receive("dave")
        await self.passed_on()
        self.assertEqual([x.recipients for _, x in self.relay.attempts], [["ann@x.org"]])
        await self.send(DAVE)
        await self.passed_on()
        self.assertIn(b"no such user", self.raw(self.inbox()[0]))
        self.assertEqual(await self.counts("admin"), [0])

    async def test_report_that_fails_too_stays_here(self):
        await self.system.mark("admin")
        self.replies |= {"admin@penncloud": UNKNOWN, DAVE: UNKNOWN}
        await self.receive("dave", sender="")
        await self.passed_on()
        self.assertEqual(await self.counts("admin"), [2])

    async def test_mail_that_comes_back_stays_here(self):
        await self.receive("bob", "dave", **UNPROVEN)
        for address, message in (await self.passed_on()).items():
            await self.receive(address, message=message, sender="ann@z.org", client=OLD)
        self.assertEqual((await self.passed_on(), self.relay.attempts), ({}, []))
        self.assertEqual(await self.counts("bob", "admin"), [1, 2])

    async def test_list_on_the_old_system_is_no_loop(self):
        await self.receive("dave")
        await self.receive("bob", message=(await self.passed_on())[DAVE], client=OLD)
        self.assertCountEqual(await self.passed_on(), [BOB])

    async def test_loop_ends_although_our_field_is_removed(self):
        await self.receive("bob", message=letter(fields=b"Received: by x\r\n" * MAX_HOPS))
        self.assertEqual(await self.passed_on(), {})
        self.assertEqual(await self.counts("bob"), [1])


class VerificationTests(OldServerCase):
    async def answer(self, recipient=DAVE, client=SERVER, helo="x.org"):
        """Return the owners who get the mail here, or the code of the refusal."""
        address = parse_address(recipient)
        found = await self.delivery.resolve(address)
        try:
            return (await self.delivery.verify(address, found, Caller(client, helo))).owners
        except Refusal as refusal:
            return refusal.code

    async def test_answers_are_remembered(self):
        for reply, expected in (
            (Reply(250, "2.1.5", "ok"), []),
            (UNKNOWN, 550),
            (Reply(550, "5.4.1", "Recipient address rejected: Access denied"), 550),
            (Reply(554, "5.7.1", "Client host blocked"), 451),
            (LATER, 451),
        ):
            self.replies[DAVE], self.old.remote.attempts = reply, []
            self.assertEqual([await self.answer(), await self.answer()], [expected] * 2)
            self.assertEqual(len(self.old.remote.attempts), 1)
            self.world.clock.advance(KEPT_S[True])

    async def test_mail_that_nobody_could_keep_has_to_wait(self):
        await self.fill_mailbox()
        await self.world.mail.aliases.put("info", ["bob", "carol"])
        self.assertEqual(await self.answer(BOB), 452)
        self.assertEqual(await self.answer("info@penncloud"), ["carol"])

    async def test_server_without_the_key_leaves_mail_to_the_others(self):
        await self.system.publish()
        self.old.configure(Smtp())
        self.assertEqual([await self.answer(BOB), await self.answer()], [[], 451])
        replies = await self.old.send("penncloud", Transaction.probe(BOB))
        self.assertEqual(replies[BOB].code, 451)

    async def test_catch_all_gets_only_what_the_old_server_lacks(self):
        await self.world.mail.aliases.put("*", ["carol"])
        self.replies["x@penncloud"] = UNKNOWN
        self.assertEqual([await self.answer(), await self.answer("x@penncloud")], [[], ["carol"]])

    async def test_questions_do_not_circle(self):
        self.assertEqual(await self.answer(client=OLD), 550)
        self.assertEqual(await self.answer(client=OLD, helo="mx.penncloud"), 451)
        self.assertEqual(self.old.remote.attempts, [])

    async def test_questions_are_shared_and_limited(self):
        held = self.old.remote.held = []
        addresses = [f"u{number}@penncloud" for number in range(MAX_PROBES)] * 2
        answers = [Deferred.fromCoroutine(self.answer(each)) for each in addresses]
        self.assertEqual((await self.answer(), len(held)), (451, MAX_PROBES))
        for each in held:
            each.callback(None)
        self.assertEqual([self.successResultOf(each) for each in answers], [[]] * len(answers))
