"""Forwarded mail from its arrival to the next server: envelopes, bounces, loops, junk and failures."""

import contextlib
import itertools

import dkim
from attrs import evolve
from cryptography.hazmat.primitives.asymmetric.rsa import generate_private_key
from msgspec.structs import replace

from penncloud.services.base.rights import SYSTEM
from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.addresses.destinations import MembersOnly
from penncloud.services.mail.authentication.dkim import SigningKey
from penncloud.services.mail.authentication.srs import VALID_DAYS
from penncloud.services.mail.delivery.forwarding import MAX_CHAIN, MAX_HOPS
from penncloud.services.mail.settings.filters import FilterCondition, MailFilter
from penncloud.services.mail.settings.mail_settings import Vacation, change_settings
from penncloud.smtp.commands import Refusal
from penncloud.smtp.submission import SubmissionService, UserDelivery
from penncloud.store.table import Unavailable
from tests.services.mail.world import MailWorld
from tests.smtp.forwarding_case import DAY_S, PRIVATE, ForwardingCase, letter
from tests.smtp.outbound_fixtures import UNKNOWN
from tests.smtp.sample_messages import KEY, STRANGER, signed


class UserTests(ForwardingCase):
    async def test_with_a_copy(self):
        await self.forward("bob", "bob@far.org", "b@far.org", "b@other.org", keep_copy=True)
        await self.receive("bob")
        sent = sorted(await self.sent(), key=lambda each: each[1])
        self.assertEqual(
            [each[1] for each in sent], [["b@other.org"], ["bob@far.org", "b@far.org"]]
        )
        self.assertRegex(sent[0][0], r"^SRS0=\w+=\w\w=x\.org=ann@penncloud$")
        [copy] = self.inbox("bob")
        self.assertEqual(sent[0][2], b"Delivered-To: bob@penncloud\r\n" + self.raw(copy))

    async def test_without_a_copy_nothing_remains(self):
        await self.forward("bob", "bob@far.org")
        await self.receive("bob")
        self.assertEqual(await self.recipients(), ["bob@far.org"])
        self.assertEqual(self.world.rows(b"message/"), [])
        self.assertEqual(self.inbox("bob"), [])

    async def test_changes_apply_to_the_next_message(self):
        for number, addresses in enumerate(([], ["bob@far.org"], [])):
            await self.forward("bob", *addresses)
            await self.receive("bob", message=letter(subject="x" * number))
        self.assertEqual(await self.recipients(), ["bob@far.org"])
        self.assertEqual(await self.counts("bob"), [2])

    async def test_signature_survives_what_we_would_convert_in_our_own_mail(self):
        await self.forward("bob", "bob@far.org")
        body = "Grüße ".encode() * 200 + b"\r\n.\r\n" + b"more\r\n" * 12_000
        key = SigningKey("x.org", "rsa", generate_private_key(65537, 1024))
        message = signed(letter(subject="Grüße", body=body), key)
        await self.receive("bob", message=message)
        [(_, _, forwarded)] = await self.sent(["8BITMIME"])
        self.assertTrue(forwarded.endswith(message))
        self.assertTrue(dkim.verify(forwarded, dnsfunc=lambda *_, **__: key.dns_record.encode()))

    async def test_server_without_8_bit_gets_a_conversion(self):
        await self.forward("bob", "bob@far.org")
        await self.receive("bob", message=signed(letter(body="Grüße\r\n".encode())))
        [(_, _, forwarded)] = await self.sent([])
        self.assertTrue(forwarded.isascii())

    async def test_only_our_own_mail_is_signed(self):
        self.keys.published = SigningKey("penncloud", "ours", KEY.private_key)
        await self.forward("bob", "bob@far.org")
        await self.receive("bob", message=letter("alice@penncloud"), client=PRIVATE)
        [(_, _, foreign)] = await self.sent()
        self.assertNotIn(b"DKIM-Signature", foreign)
        await self.send("bob@penncloud")
        [(sender, _, own)] = await self.sent()
        self.assertRegex(sender, r"^SRS0=\w+=\w\w=penncloud=alice@penncloud$")
        self.assertIn(b"s=ours", own)

    async def test_to_users_and_groups(self):
        await self.group(members=["alice", "carol"], outside=["kim@far.org"])
        await self.forward("bob", "carol", "team")
        await self.receive("bob", "carol")
        self.assertEqual(await self.counts("alice", "bob", "carol"), [1, 0, 1])
        [(_, recipients, message)] = await self.sent()
        self.assertEqual(recipients, ["kim@far.org"])
        self.assertTrue(message.startswith(b"Delivered-To: team@penncloud\r\nDelivered-To: bob@"))

    async def test_kept_if_a_local_target_cannot_take_it(self):
        await self.forward("bob", "carol")
        await self.world.accounts.set_enabled("carol", False)
        await self.receive("bob")
        self.assertEqual(await self.counts("bob", "carol"), [1, 0])

    async def test_filters_forward_move_and_mark(self):
        invoice = [FilterCondition("subject", "invoice")]
        rule = MailFilter(invoice, move_to="Archive", star=True, forward_to=["books@far.org"])
        await self.world.mail.rules.set_filters(
            "bob", self.world.mail.mailbox("bob"), [rule], SYSTEM
        )
        await self.receive("bob")
        await self.receive("bob", message=letter(subject="Your invoice"))
        self.assertEqual(await self.recipients(), ["books@far.org"])
        [moved], _ = await self.world.mail.mailbox("bob").page("archive")
        self.assertEqual((moved.entry.subject, moved.flags), ("Your invoice", {"\\Flagged"}))

    async def test_vacation_reply_without_a_copy(self):
        await self.forward("bob", "bob@far.org")
        away = Vacation("Back in May", self.world.environment.now() + DAY_S)
        await change_settings(
            self.world.mail.mailbox("bob"), lambda old: replace(old, vacation=away)
        )
        await self.receive("bob", message=letter(fields=b"To: bob@penncloud\r\n"))
        self.assertEqual(await self.recipients(), ["ann@x.org", "bob@far.org"])


class JunkTests(ForwardingCase):
    async def test_stays_in_the_folder_junk(self):
        await self.forward("bob", "bob@far.org", "carol")
        await self.group(members=["alice"], outside=["kim@far.org"])
        await self.receive("bob", "team", client=STRANGER)
        self.assertEqual(await self.sent(), [])
        self.assertEqual(await self.counts("alice", "bob", "carol", folder="junk"), [1, 1, 0])

    async def test_by_a_filter(self):
        await self.forward("bob", "bob@far.org")
        rule = MailFilter([FilterCondition("from", "ann@")], move_to="Junk")
        await self.world.mail.rules.set_filters(
            "bob", self.world.mail.mailbox("bob"), [rule], SYSTEM
        )
        await self.receive("bob")
        self.assertEqual(await self.sent(), [])
        self.assertEqual(await self.counts("bob", folder="junk"), [1])

    async def test_refused_if_no_mailbox_could_keep_it(self):
        await self.world.mail.aliases.put("old", ["kim@far.org"])
        for to in (["old"], ["bob", "old"]):
            self.assertRegex(await self.refusal(*to, client=STRANGER), "^550 .*old@penncloud.*junk")
        self.assertEqual(self.world.rows(b"message/"), [])

    async def test_forged_mail_of_our_domain_does_not_get_our_spf(self):
        self.zone.records["_dmarc.penncloud"] = [("TXT", "v=DMARC1; p=none")]
        await self.forward("bob", "bob@far.org")
        await self.receive("bob", message=letter("alice@penncloud"))
        self.assertEqual(await self.sent(), [])
        self.assertEqual(await self.counts("bob"), [1])


class FullMailboxTests(ForwardingCase):
    async def setUp(self):
        super().setUp()
        await self.fill("bob")
        await self.forward("bob", "bob@far.org", "carol")

    async def fill(self, user):
        await self.receive(user, message=letter(subject="the first one"))
        await self.world.accounts.set_quota(user, 1)

    async def test_takes_what_it_only_forwards(self):
        await self.receive("bob")
        await self.send("bob@penncloud")
        self.assertEqual(await self.recipients(), ["bob@far.org"] * 2)
        self.assertEqual(await self.counts("bob", "carol"), [1, 2])

    async def test_refuses_messages_that_it_would_keep(self):
        looping = letter(fields=b"Delivered-To: bob@penncloud\r\n")
        for options in ({"client": STRANGER}, {"sender": ""}, {"message": looping}):
            self.assertRegex(await self.refusal("bob+tag", **options), "^452 4.2.2")

    async def test_refuses_all_if_its_settings_keep_some(self):
        await self.forward("bob", "bob@far.org", keep_copy=True)
        self.assertRegex(await self.refusal("bob"), "^452 4.2.2")
        await self.forward("bob", "bob@far.org")
        rule = MailFilter([FilterCondition("from", "ann@")], move_to="Archive")
        await self.world.mail.rules.set_filters(
            "bob", self.world.mail.mailbox("bob"), [rule], SYSTEM
        )
        self.assertRegex(await self.refusal("bob"), "^452 4.2.2")

    async def test_refuses_all_if_a_local_target_could_refuse(self):
        await self.group(members=["alice"], members_only=True)
        await self.fill("carol")
        for target in ("carol", "team"):
            await self.forward("bob", target)
            self.assertRegex(await self.refusal("bob"), "^452 4.2.2")


class LeaverTests(ForwardingCase):
    async def setUp(self):
        super().setUp()
        await self.forward("bob", "bob@far.org")

    async def test_disabled_user_forwards_nothing_until_enabled(self):
        await self.group(members=["bob", "carol"])
        await self.world.accounts.set_enabled("bob", False)
        self.assertRegex(await self.refusal("bob"), "^550 5.2.1")
        await self.receive("team")

        async def report():
            yield letter("mailer-daemon@penncloud")

        await self.world.outbox.send_notice(parse_address("team@penncloud"), report())
        self.assertEqual(await self.sent(), [])
        await self.world.accounts.set_enabled("bob", True)
        await self.receive("bob", message=letter(subject="welcome back"))
        self.assertEqual(await self.recipients(), ["bob@far.org"])

    async def test_mail_on_its_way_goes_to_the_heir(self):
        submission = self.world.submission("bob@penncloud")
        await self.world.outbox.send("t", evolve(submission, delay_s=1.0))
        await self.world.cloud.deletions.start("bob", "carol", actor="admin", erase_now=True)
        await self.world.mail.hand_over("bob", "carol")
        await self.world.outbox.process(await self.world.outbox.claim_unsent("alice", "t"))
        self.assertEqual(await self.sent(), [])
        self.assertEqual(await self.counts("carol"), [1])

    async def test_mail_on_its_way_is_returned_without_an_heir(self):
        submission = self.world.submission("bob@penncloud")
        await self.world.outbox.send("t", evolve(submission, delay_s=1.0))
        await self.world.cloud.deletions.start("bob", actor="admin", erase_now=True)
        await self.world.mail.mailbox("bob").row.close()
        await self.world.outbox.process(await self.world.outbox.claim_unsent("alice", "t"))
        self.assertEqual(await self.sent(), [])
        self.assertIn("Undelivered", self.inbox("alice")[0].entry.subject)


class BounceTests(ForwardingCase):
    async def return_address(self, sender="Ann@x.org"):
        await self.forward("bob", "bob@far.org")
        await self.receive("bob", sender=sender, message=signed(letter()))
        [(address, _, _)] = await self.sent()
        return address

    async def test_refusal_of_the_next_server_goes_to_the_sender(self):
        self.relay.replies["bob@far.org"] = UNKNOWN
        await self.forward("bob", "bob@far.org")
        await self.receive("bob")
        _, (sender, recipients, report) = await self.sent()
        self.assertEqual((sender, recipients), ("", ["ann@x.org"]))
        self.assertIn(b"Final-Recipient: rfc822; bob@penncloud\r\nAction: failed", report)
        kept = sorted(f"message/{each.entry.id}".encode() for each in self.inbox("bob"))
        self.assertEqual(self.world.rows(b"message/"), kept)

    async def test_refusal_goes_to_a_local_author(self):
        self.relay.replies["bob@far.org"] = UNKNOWN
        await self.forward("bob", "bob@far.org")
        await self.send("bob@penncloud")
        await self.sent()
        self.assertIn("Undelivered", self.inbox("alice")[0].entry.subject)

    async def test_later_bounce_reaches_the_sender_through_any_of_our_servers(self):
        address = await self.return_address()
        mail = self.world.server("smtp-2").mail
        self.delivery.local_delivery, self.delivery.outbox = mail.delivery, mail.outbox
        for to, expected in ((address, "Ann@x.org"), (address.lower(), "ann@x.org")):
            await self.receive(to, sender="", message=letter("mailer-daemon@far.org", expected * 2))
            self.assertEqual([each[:2] for each in await self.sent()], [("", [expected])])

    async def test_bounce_goes_to_the_first_forwarder(self):
        address = await self.return_address("SRS0=hash=AB=x.org=a%b@first.org")
        await self.receive(address, sender="", message=letter("mailer-daemon@far.org"))
        self.assertEqual(await self.recipients(), ["SRS0=hash=AB=x.org=a%b@first.org"])

    async def test_forged_and_old_addresses_are_refused_despite_a_catch_all(self):
        await self.world.mail.aliases.put("*", ["alice"])
        address = await self.return_address()
        for forged in (address.replace("Ann", "eve"), "SRS1=aaaaaaaa=x.org==h=AB=y.org=eve"):
            self.assertRegex(await self.refusal(forged, sender=""), "^550 5.1.1 .*not valid")
        self.world.offset_s += (VALID_DAYS + 1) * DAY_S
        self.assertRegex(await self.refusal(address, sender=""), "^550 5.1.1 .*expired")

    async def test_message_without_a_sender_is_kept_and_causes_no_bounce(self):
        self.relay.replies["bob@far.org"] = UNKNOWN
        await self.forward("bob", "bob@far.org")
        await self.receive("bob", sender="")
        self.assertEqual([each[:2] for each in await self.sent()], [("", ["bob@far.org"])])
        self.assertEqual(await self.counts("bob"), [1])


class LoopTests(ForwardingCase):
    async def bounce_around(self, to, *, change=lambda message: message):
        """Let the other server forward everything back to us. Return how often it did."""
        rounds = 0
        while sent := await self.sent():
            [(sender, _, message)] = sent
            await self.receive(to, sender=sender, message=change(message))
            rounds += 1
            self.assertLess(rounds, 2 * MAX_HOPS)
        return rounds

    async def test_two_users(self):
        await self.forward("bob", "carol")
        await self.forward("carol", "bob")
        await self.receive("bob")
        self.assertEqual(await self.counts("bob", "carol"), [0, 1])
        await self.receive("bob", "carol", message=letter(subject="both"))
        self.assertEqual(await self.counts("bob", "carol"), [0, 2])

    async def test_members_who_forward_to_their_group(self):
        names = ["alice", "bob", "carol"]
        await self.group(members=names, outside=["kim@far.org"])
        for name in names:
            await self.forward(name, "team")
        await self.receive("team")
        self.assertEqual(await self.counts(*names), [1, 1, 1])
        self.assertEqual(await self.recipients(), ["kim@far.org"])

    async def test_long_chain_ends_in_a_mailbox(self):
        names = [f"u{number}" for number in range(MAX_CHAIN + 2)]
        for name in names:
            await self.world.accounts.create_without_password(name)
        for name, following in itertools.pairwise(names):
            await self.forward(name, following)
        await self.receive(names[0])
        self.assertEqual(await self.counts(*names), [0] * MAX_CHAIN + [1, 0])

    async def test_through_another_server(self):
        await self.forward("bob", "bob@far.org")
        await self.receive("bob", message=signed(letter()))
        self.assertEqual(await self.bounce_around("Bob+far"), 1)
        self.assertEqual(await self.counts("bob"), [1])

    async def test_through_a_server_that_removes_delivered_to(self):
        await self.forward("bob", "bob@far.org")
        await self.receive("bob", message=signed(letter()))
        rounds = await self.bounce_around("bob", change=lambda m: m.partition(b"\r\n")[2])
        self.assertEqual(rounds, MAX_HOPS)
        self.assertEqual(await self.counts("bob"), [1])

    async def test_alias_without_a_mailbox_refuses(self):
        await self.world.mail.aliases.put("old", ["kim@far.org"])
        await self.receive("old", message=signed(letter()))
        [(sender, _, message)] = await self.sent()
        self.assertRegex(await self.refusal("OLD", sender=sender, message=message), "^554 5.4.6")


class ListTests(ForwardingCase):
    async def test_each_outside_address_gets_it_once(self):
        await self.group(members=["bob"], outside=["kim@far.org", "lee@near.org"])
        await self.world.mail.aliases.put("info", ["team", "KIM@far.org", "max@far.org"])
        await self.forward("bob", "lee@near.org", keep_copy=True)
        await self.receive("info", "team+news")
        self.assertEqual(await self.recipients(), ["kim@far.org", "lee@near.org", "max@far.org"])
        self.assertEqual(await self.counts("bob"), [1])

    async def test_from_a_user_to_a_group_with_a_mailbox(self):
        await self.group(members=["bob"], outside=["kim@far.org"], has_mailbox=True)
        await self.send("team@penncloud")
        [(sender, recipients, _)] = await self.sent()
        self.assertRegex(sender, r"^SRS0=\w+=\w\w=penncloud=alice@penncloud$")
        self.assertEqual(recipients, ["kim@far.org"])
        self.assertEqual(await self.counts("team", "bob"), [1, 0])

    async def test_only_outside_members(self):
        await self.group(outside=["kim@far.org"])
        await self.world.mail.aliases.put("postmaster", ["team"])
        await self.receive("postmaster")
        self.assertEqual(await self.recipients(), ["kim@far.org"])
        self.assertEqual(self.world.rows(b"message/"), [])


class MembersOnlyTests(ForwardingCase):
    async def setUp(self):
        super().setUp()
        outside = ["ann@x.org", "kim@y.org"]
        await self.group(members=["bob", "carol"], outside=outside, members_only=True)

    async def test_proven_outside_members(self):
        await self.receive("team")
        await self.receive("team", message=letter("Kim@y.org"), sender="bounces@y.org")  # no DMARC
        await self.receive("team", message=signed(letter()), sender="a@shop.org", client=STRANGER)
        await self.receive("team", message=signed(letter(subject="gateway")), client=PRIVATE)
        self.assertEqual(await self.counts("bob"), [4])

    async def test_strangers_and_former_members(self):
        await self.world.mail.aliases.put("info", ["team"])
        await self.world.cloud.groups.update("team", outside=["kim@y.org"])
        for to in ("team", "info", "team+tag"):
            self.assertEqual(
                await self.refusal(to), f"550 5.7.2 Only members can write to {to}@penncloud"
            )
        self.assertEqual(self.world.rows(b"message/"), [])

    async def test_forged_members(self):
        for author, client in itertools.product(
            ("ann@x.org", "kim@y.org", "bob@penncloud"), (STRANGER, PRIVATE)
        ):
            refusal = await self.refusal(
                "team", message=letter(author), sender=author, client=client
            )
            self.assertRegex(refusal, "^550 5.7.2 Only members .* neither SPF nor DKIM")
        # The envelope is genuine, but not the author.
        for message in (
            letter("bob@penncloud"),
            letter("eve@x.org", fields=b"From: ann@x.org\r\n"),
        ):
            self.assertRegex(await self.refusal("team", message=message), "^550 5.7.2")
        self.assertRegex(await self.refusal("team", message=letter("bob@x.org")), "^550 5.7.2")

    async def test_failed_lookup_is_no_verdict(self):
        self.zone.records["x.org"] = [("TXT", "TIMEOUT")]
        self.assertRegex(await self.refusal("team"), "^451")

    async def test_other_recipients_get_it_and_the_sender_is_told_once(self):
        for _ in range(2):
            await self.receive("team", "alice", message=letter("eve@x.org"), sender="eve@x.org")
        self.assertEqual(await self.counts("alice", "bob"), [1, 0])
        [(sender, recipients, report)] = await self.sent()
        self.assertEqual((sender, recipients), ("", ["eve@x.org"]))
        self.assertIn(b"Only members can write to team@penncloud", report)
        self.assertEqual(len(self.world.rows(b"message/")), 1)

    async def test_no_notification_goes_to_a_sender_that_may_be_forged(self):
        self.zone.records["slow.org"] = [("TXT", "TIMEOUT")]
        message = signed(letter("eve@x.org"))
        for sender, reply in (("a@y.org", "550"), ("a@no-spf.org", "550"), ("a@slow.org", "451")):
            options = {"message": message, "sender": sender, "client": STRANGER}
            self.assertRegex(await self.refusal("team", "alice", **options), f"^{reply}")
        self.assertEqual(self.world.rows(b"message/"), [])

    async def test_users(self):
        world, team = self.world, parse_address("team@penncloud")
        service = SubmissionService(
            world.environment, None, world.local_delivery, world.outbox, "mx"
        )
        program = UserDelivery(service, "alice", "", "")
        await world.cloud.groups.add("team", "alice")
        await program.resolve(team)
        await self.send("team@penncloud")
        await world.cloud.groups.remove("team", "alice")
        with self.assertRaisesRegex(Refusal, "550 5.7.2 Only members"):
            await program.resolve(team)
        with self.assertRaises(MembersOnly):
            await self.send("team@penncloud", token="again")
        self.assertEqual(await self.counts("bob"), [1])

    async def test_no_way_in_through_a_member_who_forwards_or_is_away(self):
        await self.forward("bob", "team")
        away = Vacation("Back in May", self.world.environment.now() + DAY_S)
        await change_settings(
            self.world.mail.mailbox("bob"), lambda old: replace(old, vacation=away)
        )
        message = letter("eve@z.org", fields=b"To: bob@penncloud\r\n")
        await self.receive("bob", message=message, sender="team@penncloud")
        self.assertEqual(await self.counts("bob", "carol"), [1, 0])
        self.assertEqual(await self.sent(), [])


class FailureTests(ForwardingCase):
    async def prepare(self):
        self.world = MailWorld(users=())
        self.start_server()
        for name in ("alice", "bob", "carol"):
            await self.world.accounts.create_without_password(name)
        await self.group(outside=["kim@near.org"])
        await self.forward("bob", "bob@far.org", "carol")
        await self.forward("carol", "carol@far.org", keep_copy=True)

    async def check_once(self):
        self.world.table.is_row_unavailable = lambda _: False
        self.pass_time(20, 10)
        self.assertEqual(await self.recipients(), ["bob@far.org", "carol@far.org", "kim@near.org"])
        self.assertEqual(await self.counts("bob", "carol"), [0, 1])

    def fail_after(self, count):
        requests = itertools.count()
        self.world.table.is_row_unavailable = lambda _: next(requests) >= count

    async def test_repeated_delivery_forwards_once(self):
        await self.prepare()
        for _ in range(2):
            await self.receive("bob", "team")
        await self.check_once()
        await self.receive("bob", "team")
        self.assertEqual(await self.sent(), [])
        self.assertEqual(len(self.world.rows(b"message/")), 1)

    async def test_store_fails_at_each_request(self):
        """The client repeats a message until it is accepted."""
        for count in itertools.count():
            await self.prepare()
            self.fail_after(count)
            try:
                await self.receive("bob", "team")
            except Unavailable:
                self.world.table.is_row_unavailable = lambda _: False
                await self.receive("bob", "team")
                await self.check_once()
            else:
                await self.check_once()
                break
        self.assertGreater(count, 20)

    async def test_mail_server_completes_the_forwards_of_a_submission(self):
        for count in itertools.count():
            await self.prepare()
            submission = self.world.submission("bob@penncloud", "team@penncloud")
            await self.world.outbox.send("t", evolve(submission, delay_s=1.0))
            claimed = await self.world.outbox.claim_unsent("alice", "t")
            self.fail_after(count)
            with contextlib.suppress(Unavailable):
                await self.world.outbox.process(claimed)
                break
            self.world.table.is_row_unavailable = lambda _: False
            runner = self.runner()
            self.pass_time(20, 5)
            self.end(runner)
            sent = [each for _, attempt in self.relay.attempts for each in attempt.recipients]
            self.relay.attempts.clear()
            self.assertEqual(sorted(sent), ["bob@far.org", "carol@far.org", "kim@near.org"])
            self.assertEqual(await self.counts("bob", "carol"), [0, 1])
        self.assertGreater(count, 20)
