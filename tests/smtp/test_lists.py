"""Mailing lists, from the arrival of a post to the next server."""

import itertools
import re
from io import BytesIO
from zipfile import ZipFile

from attrs import evolve

from penncloud.services.base.restoration import Restoration
from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.addresses.destinations import MembersOnly
from penncloud.services.mail.lists import distribution, intake, roster
from penncloud.services.mail.lists.leaving_posts import asks_to_leave
from penncloud.services.mail.lists.management import NoSuchPost
from penncloud.services.mail.message.summary import summarize
from penncloud.services.mail.sending.outbox import MailboxesFull
from penncloud.smtp.client import Reply
from penncloud.smtp.queue_runner import MAX_ACTIVE_COPIES
from penncloud.store.table import Unavailable
from tests.harness.memory_table import WRITES
from tests.smtp.forwarding_case import DAY_S, letter
from tests.smtp.list_case import ANN, KIM, ListCase, post, read
from tests.smtp.outbound_fixtures import UNKNOWN
from tests.smtp.sample_messages import KEY, STRANGER, signed


def report(action="failed", status="5.1.1"):
    return (
        "From: mailer-daemon@far.org\r\nContent-Type: multipart/report; boundary=b\r\n\r\n"
        "--b\r\nContent-Type: message/delivery-status\r\n\r\nReporting-MTA: dns; far.org\r\n\r\n"
        f"Final-Recipient: rfc822; {ANN}\r\nAction: {action}\r\nStatus: {status}\r\n\r\n--b--\r\n"
    ).encode()


class PostTests(ListCase):
    async def test_post_reaches_members_subscribers_and_the_archive(self):
        await self.world.cloud.groups.update(
            "team", has_mailbox=True, outside=["Kim@far.org", "o@far.org"]
        )
        await self.world.run_jobs()
        await self.receive(
            "team", message=signed(post(fields=f"Disposition-Notification-To: {ANN}\r\n"))
        )
        await self.world.run_jobs(0)
        self.assertEqual(await self.counts("alice", "bob", "carol", "team"), [1, 1, 0, 1])
        copies = await self.copies()
        self.assertEqual(set(copies), {ANN, KIM, "o@far.org"})
        copy = read(copies[KIM][1])
        self.assertEqual(
            [
                copy[x]
                for x in (
                    "from",
                    "reply-to",
                    "list-id",
                    "disposition-notification-to",
                    "dkim-signature",
                )
            ],
            ["ann via team <team@penncloud>", ANN, "<team.penncloud>", None, None],
        )
        self.assertEqual(len(copy.get_all("list-unsubscribe")), 1)
        self.assertNotEqual(copy["list-unsubscribe"], read(copies[ANN][1])["list-unsubscribe"])
        self.assertEqual(len(self.world.rows(b"message/")), 1)

    async def test_names_subjects_and_bodies_survive(self):
        await self.choose(subject_prefix="[Chör]")
        body = "<p>Grüße 🎉</p>\r\n".encode()
        for subject, expected in (
            ("=?iso-8859-1?q?Gr=FC=DFe?=", "[Chör] Grüße"),
            ("AW: =?utf-8?q?=5BCh=C3=B6r=5D?= x", "AW: [Chör] x"),
        ):
            fields = (
                "Cc: c@y.org\r\nReply-To: r@y.org\r\nContent-Type: text/html; charset=utf-8\r\n"
            )
            message = post("ANN@x.org", subject, fields, body=body)
            name = b"From: =?utf-8?q?M=C3=BCller=2C_Ann?=\r\n "
            await self.receive("team", message=message.replace(b"From: ", name))
            _, raw = (await self.copies())[KIM]
            copy = read(raw)
            self.assertEqual(
                [x.display_name for x in copy["from"].addresses], ["Müller, Ann via team"]
            )
            self.assertEqual(
                [copy["subject"], copy["cc"], copy["reply-to"]], [expected, "c@y.org", "r@y.org"]
            )
            self.assertTrue(raw.endswith(b"\r\n\r\n" + body))

    async def test_doubtful_posts_are_held_and_only_verified_senders_get_mail(self):
        await self.receive("team", message=post("eve@y.org"), sender="eve@y.org")
        await self.receive("team", message=post(KIM), sender=KIM, client=STRANGER)
        await self.receive("team", message=signed(post(to="bob")), client=STRANGER)
        await self.receive("team", message=post(fields="List-Id: <other.x.org>\r\n"))
        self.assertEqual(
            await self.held(), ["not_allowed", "unproven", "not_addressed", "automatic"]
        )
        self.assertIn("junk", await self.refusal("team", message=post(), client=STRANGER))
        self.assertEqual((await self.copies(), await self.counts("bob")), ({}, [0]))
        await self.world.run_jobs(15 * DAY_S)
        self.assertEqual(await self.held(), [])
        self.assertEqual(await self.recipients(), [ANN, "eve@y.org"])  # They are verified.
        await self.world.run_jobs(31 * DAY_S)
        [reminder] = self.inbox("alice")  # of the notifications that she has missed
        self.assertEqual(self.world.rows(b"message/"), [f"message/{reminder.entry.id}".encode()])

    async def test_expired_post_goes_to_the_trash_of_the_managers_who_are_told(self):
        await self.receive("team", message=post(KIM, "lost?"), sender=KIM, client=STRANGER)
        await self.world.run_jobs(15 * DAY_S)
        self.assertEqual(await self.counts("alice", "bob", folder="trash"), [1, 0])
        [notification] = (await self.world.cloud.notifications.news("alice")).notifications
        self.assertIn("lost?", notification.text)
        self.assertEqual(await self.sent(), [])  # The sender may be forged.

    async def test_author_is_told_of_a_discarded_post(self):
        await self.write("carol")
        await self.distribute()
        [held] = (await self.list.overview()).held
        await self.list.decide(held.id, is_approved=False)
        await self.distribute()
        subjects = [each.entry.subject for each in self.inbox("carol")]
        self.assertIn("Your post to team was not sent", subjects)
        self.assertEqual(await self.counts("alice", folder="trash"), [0])

    async def test_a_decision_deletes_the_notifications_that_quote_the_post(self):
        notifications = self.world.cloud.notifications
        await self.write("carol")
        await self.distribute()
        self.assertEqual(len((await notifications.stored("alice")).notifications), 1)
        [held] = (await self.list.overview()).held
        await self.list.decide(held.id, is_approved=False)
        await self.distribute()
        self.assertEqual((await notifications.stored("alice")).notifications, [])

    async def test_author_is_told_of_a_post_that_expires_while_the_list_is_off(self):
        await self.receive("team", message=post())
        await self.world.cloud.groups.update("team", is_list=False)
        await self.world.run_jobs(15 * DAY_S)
        self.assertEqual(await self.recipients(), [ANN])
        self.assertEqual(await self.counts("alice", folder="trash"), [1])

    async def test_signed_mail_with_added_fields_is_held(self):
        private = b"Cc: team@penncloud\r\n" + signed(post(to="bob"))
        other = evolve(KEY, domain="y.org")
        self.zone.records[other.dns_name] = [("TXT", other.dns_record)]
        for message in (
            private,
            signed(private, other),
            b"Subject: Buy pills\r\n" + signed(post()),
            b"Reply-To: eve@y.org\r\n" + signed(post()),
        ):
            await self.receive("team", message=message, sender="eve@y.org")
        self.assertEqual((await self.held(), await self.copies()), (["unproven"] * 4, {}))
        leaving = b"To: team+unsubscribe@penncloud\r\n" + signed(letter())
        await self.receive("team+unsubscribe", message=leaving, client=STRANGER)
        self.assertEqual(await self.state(ANN), "active")

    async def test_signed_post_that_somebody_sends_again_goes_out_once(self):
        message = signed(post(fields="Date: Mon, 4 Jan 2027 10:00:00 +0000\r\n"))
        await self.receive("team", message=message)
        self.assertIn(KIM, await self.copies())
        for field in (b"X-Copy: 2\r\n", b"Message-ID: <new@y.org>\r\n"):
            await self.receive("team", message=field + message, sender="eve@y.org")
        self.assertEqual((await self.held(), await self.copies()), (["unproven"], {}))

    async def test_either_spf_or_a_signature_proves_the_recipients(self):
        field = b"Cc: team@penncloud\r\n"
        await self.receive("team", message=field + signed(letter()))
        self.assertIn(KIM, await self.copies())
        await self.receive("team", message=signed(field + letter()), client=STRANGER)
        self.assertIn(KIM, await self.copies())

    async def test_newsletter_needs_the_login_of_a_manager(self):
        await self.choose("managers")
        key = evolve(KEY, domain="penncloud")
        self.zone.records[key.dns_name] = [("TXT", key.dns_record)]
        await self.receive("team", message=signed(post("alice@penncloud"), key))
        await self.forward("carol", "team@penncloud")
        await self.write("alice", to="carol")
        await self.write("bob")
        self.assertEqual(await self.held(), ["unproven", "unproven", "not_allowed"])
        self.assertEqual(await self.copies(), {})
        self.assertIn("is awaiting approval", self.inbox("bob")[0].entry.subject)
        await self.write("alice")
        copy = read((await self.copies())[KIM][1])
        self.assertEqual((copy["from"], copy["list-post"]), ("alice@penncloud", "NO"))

    async def test_the_successor_of_a_manager_is_told_of_held_posts(self):
        await self.receive("team", message=post("eve@y.org"), sender="eve@y.org")
        await self.distribute()
        await self.world.cloud.groups.update("team", managers=["bob"])
        await self.distribute()
        news = await self.world.cloud.notifications.news("bob")
        self.assertEqual([each.kind for each in news.notifications], ["held_post"])

    async def test_post_held_by_two_lists_outlasts_one_decision_and_the_collector(self):
        other = await self.create("other")
        await self.receive("team", "other", message=post("eve@y.org"), sender="eve@y.org")
        [held] = (await other.overview()).held
        await other.decide(held.id, is_approved=False)
        await self.distribute("other")
        self.assertEqual(await self.recipients(), ["eve@y.org"])
        await self.world.bodies.collect_later(held.id)
        await self.world.mail.garbage_collector.collect_all()
        await self.list.decide(held.id, is_approved=True)
        with self.assertRaises(NoSuchPost):
            await self.list.decide(held.id, is_approved=True)
        self.assertEqual(set(await self.copies()), {ANN, KIM})

    async def test_malformed_headers_neither_stop_a_post_nor_add_a_field(self):
        await self.choose("anybody", subject_prefix="[t]")
        for head in (
            b"Subject: x",
            b"From: =?utf-8?q?a=0D=0ABcc:_b?= <a@z.org>\r\nSubject: =?x?q?=FF=0A?=",
            b"From: \xff\xe2\x80\xa8 <\xe2\x80\xa8\xc3\xbc@\xe2\x98\x83-.org>",
            b'From: "a b"@z.org\r\nIn-Reply-To: x\rBcc: b\r\nSubject: ' + b"x" * 2000,
        ):
            await self.receive("team", message=b"To: team@penncloud\r\n" + head + b"\r\n\r\nx\r\n")
            copy = read((await self.copies())[KIM][1])
            self.assertEqual(
                (copy["from"].addresses[0].addr_spec, copy["bcc"]), ("team@penncloud", None)
            )

    async def test_loops_end(self):
        await self.choose("anybody")
        await self.forward("bob", "team@penncloud")
        await self.receive("team", message=post())
        _, copy = (await self.copies())[KIM]
        returned = copy.replace(b"<team.penncloud>", b"<o.x.org>").replace(
            b"team <team@penncloud", b"o <o@x.org"
        )
        await self.receive("team", message=returned)
        await self.receive("team", message=post(fields="Auto-Submitted: auto-replied\r\n"))
        self.assertEqual(
            (await self.copies(), await self.held(), await self.counts("bob")), ({}, [], [1])
        )
        self.assertEqual((await self.list.add(b"team+x@penncloud")).skipped, 1)
        for number in range(intake.PER_AUTHOR.events):
            await self.receive("team", message=post(subject=f"ticket {number}"))
        self.assertEqual(await self.held(), ["too_many"])

    async def test_simultaneous_posts_cannot_exceed_the_rate_limit(self):
        async def post_first(request):
            if request.row.startswith(b"throttle/list-author"):
                hook.stop()
                await self.receive("team", message=post(subject="first"))

        self.patch(intake, "PER_AUTHOR", evolve(intake.PER_AUTHOR, events=1))
        hook = self.world.table.before(WRITES, post_first)
        await self.receive("team", message=post(subject="second"))
        self.assertEqual(await self.held(), ["too_many"])

    async def test_strangers_fill_only_the_room_for_held_posts(self):
        self.patch(intake, "MAX_POSTS", 1)
        await self.receive("team", message=post("eve@x.org"))
        self.assertIn("full", await self.refusal("team", message=post("eve@x.org", "more")))
        with self.assertRaises(MailboxesFull):
            await self.write("carol")
        await self.receive("team", message=post())
        self.assertIn(KIM, await self.copies())
        await self.world.cloud.groups.update("team", quota=10)
        self.assertIn("full", await self.refusal("team", message=post(subject="more")))

    async def test_list_for_members_only_refuses_others_and_is_closed(self):
        await self.world.cloud.groups.update("team", members_only=True)
        self.assertIn("Only members", await self.refusal("team", message=post("eve@x.org")))
        with self.assertRaises(MembersOnly):
            await self.write("carol")
        await self.receive("team+subscribe", message=post("eve@x.org"))
        await self.receive("team", message=post())
        self.assertEqual(set(await self.copies()), {ANN, KIM})

    async def test_other_addresses_of_a_list(self):
        await self.receive("team+owner")
        self.assertEqual(await self.counts("alice", "bob"), [1, 0])
        self.assertTrue(
            await self.world.mail.addresses.can_send_from("bob", parse_address("team@penncloud"))
        )
        await self.receive("team+topic", message=post(to="team+topic"))
        self.assertIn(KIM, await self.copies())


class SubscriberTests(ListCase):
    async def ask(self, address):
        """Ask for a subscription by mail, and return the Reply-To of the answer."""
        await self.receive("team+subscribe", message=post(address, to="team+subscribe"))
        return read((await self.copies())[address][1])["reply-to"]

    async def test_new_list_is_closed(self):
        await self.receive("team+subscribe", message=post("eve@x.org", to="team+subscribe"))
        self.assertEqual(await self.copies(), {})

    async def test_reply_confirms_a_request_by_mail(self):
        await self.choose(public=True)
        to = await self.ask("new@x.org")
        await self.receive(to, message=post("new@x.org", fields="Auto-Submitted: auto-replied\r\n"))
        self.assertIsNone(await self.state("new@x.org"))
        self.world.offset_s += 3 * DAY_S - 60
        await self.receive(to.upper(), message=post("New@x.org"))
        self.assertEqual(await self.state("New@x.org"), "active")
        self.assertIn("subscribed", read((await self.copies())["New@x.org"][1])["subject"])
        await self.receive(to, message=post("new@x.org"))
        self.assertEqual(await self.copies(), {})

    async def test_replies_that_confirm_nothing(self):
        await self.choose(public=True)
        self.assertEqual(await self.ask("unproven@far.org"), "team+owner@penncloud")
        to = await self.ask("new@x.org")
        await self.receive(to, message=post("other@x.org"))
        await self.choose(public=False)
        await self.receive(to, message=post("new@x.org"))
        await self.choose(public=True)
        self.world.offset_s += 4 * DAY_S
        await self.receive(to, message=post("new@x.org"))
        self.assertEqual((await self.list.overview()).subscribers, 4)

    async def test_request_by_mail_gets_few_links_and_none_of_its_text(self):
        await self.choose(public=True)
        message = post("new@x.org", "Buy pills").replace(
            b"From: ", b"From: =?utf-8?q?pills=2C_A?= "
        )
        await self.receive("team+subscribe", message=b"Auto-Submitted: auto-replied\r\n" + message)
        self.assertEqual(await self.copies(), {})
        answers = []
        for _ in range(4):
            await self.receive("Team+Subscribe", message=message)
            answers += [raw for _, raw in (await self.copies()).values()]
        self.assertEqual(len(answers), 3)
        self.assertIn("/lists/team/subscribe/", read(answers[0]).get_content())
        self.assertNotIn(b"pills", answers[0])
        self.assertIsNone(await self.state("new@x.org"))

    async def test_leaving_by_mail_needs_a_proof_and_outlasts_an_import(self):
        await self.receive("team+unsubscribe", message=post(KIM, to="team+unsubscribe"))
        self.assertEqual((list(await self.copies()), await self.state(KIM)), ([KIM], "active"))
        await self.write("alice")
        field = read((await self.copies())[KIM][1])["list-unsubscribe"]
        await self.receive(re.search("mailto:(.*)>", field)[1].upper())
        self.assertEqual((await self.state(KIM), await self.state(ANN)), ("left", "active"))
        await self.receive("team+unsubscribe", message=post(to="team+unsubscribe"))
        await self.write("bob", to="team+unsubscribe")
        self.assertEqual((await self.list.add(KIM.encode())).known, 1)
        answers = {to: read(raw)["subject"] for to, (_, raw) in (await self.copies()).items()}
        self.assertEqual(answers, dict.fromkeys((ANN, KIM), "You have left team@penncloud"))
        await self.write("alice")
        self.assertEqual((await self.copies(), await self.counts("alice", "bob")), ({}, [2, 2]))

    async def test_post_that_only_says_unsubscribe_is_a_request(self):
        await self.receive("team", message=post(subject="Unsubscribe"))
        self.assertEqual((list(await self.copies()), await self.state(ANN)), ([ANN], "left"))
        self.assertEqual((await self.held(), await self.counts("bob")), ([], [0]))

    def test_requests_to_leave_are_told_from_posts(self):
        for subject, text, expected in (
            ("Re: Trip", "unsubscribe", True),
            ("", "Please unsubscribe me. Thanks!", True),
            ("Re: Trip", "UNSUBSCRIBE\n\nOn 3 May 2026, Al wrote:\n> Who comes?", True),
            ("Re: Trip", "Abmelden\n\nVon meinem iPhone gesendet", True),
            ("Re: Trip", "Unsubscribe\n\nKim Lee", True),
            ("Re: Trip", "Hi,\nplease unsubscribe me.\n\nBest regards,\nKim", True),
            ("Re: Trip", "退订", True),
            ("Re: Trip", '"unsubscribe"', True),
            ("Re: Trip", "unsubscribe kl@far.org", True),
            ("Re: Trip", "Please remove me from this list", True),
            ("Re: Trip", "unsubscribe\n\n-----Original Message-----\nFrom: Al\n\nWho comes?", True),
            ("Re: Trip", "unsubscribe\n\nAl Ash <al@x.org> schrieb am 3. Mai 2026:\n> Wer?", True),
            ("Re: Trip", "unsubscribe\n\nAl wrote:\n> Who comes?", True),
            ("Re: Trip", "On 3 May 2026 10:00, Al wrote:\n> Who comes?\n\nunsubscribe", True),
            ("Re: [team] unsubscribe", "", True),
            ("Unsubscribe", "I have moved away.\n-- \n" + "This is confidential. " * 9, True),
            ("Re: Unsubscribe", "Thanks", False),
            ("Re: Trip", "Please unsubscribe Al", False),
            ("Re: Trip", "Unsubscribe?", False),
            ("Re: Trip", "Unsubscribe is broken\n\nAl wrote:\n> Who comes?", False),
            ("Re: Trip", "Abmelden am 3. Mai 2027 nicht vergessen!", False),
            ("Abmelden", "Wer nicht zur Probe kommt, bitte bis Freitag.", False),
            ("Re: Trip", "Unsubscribe links are broken", False),
            ("Unsubscribe", "How does that work?", False),
            ("Re: Trip", "Yes\n> unsubscribe", False),
        ):
            raw = f"From: Kim Lee <kl@far.org>\r\nSubject: {subject}\r\n\r\n{text}\r\n".encode()
            self.assertEqual(asks_to_leave(summarize(raw, len(raw))), expected, text)

    async def test_stranger_who_wants_to_leave_learns_that_the_address_is_another(self):
        await self.receive("team", message=post("new@x.org", "unsubscribe"))
        [(_, raw)] = (await self.copies()).values()
        self.assertIn("not subscribed", read(raw)["subject"])
        self.assertEqual(read(raw)["reply-to"], "team+owner@penncloud")

    async def test_refusals_on_three_days_suspend_unless_they_are_of_the_message(self):
        self.relay.replies = {KIM: UNKNOWN, ANN: Reply(550, "5.7.1", "DMARC")}
        for days in (0, 0, 30, 30):
            self.world.offset_s += days * DAY_S
            await self.write("alice")
            self.assertIn(KIM, await self.copies())
        await self.write("alice")
        self.assertEqual((list(await self.copies()), await self.counts("alice")), ([ANN], [5]))
        await self.list.resume(KIM)
        self.assertEqual(await self.state(KIM), "active")

    async def test_only_real_bounces_count(self):
        senders = []
        for _ in range(3):
            self.world.offset_s += DAY_S
            await self.write("alice")
            senders.append((await self.copies())[KIM][0])
        vacation = post(KIM, fields="Auto-Submitted: auto-replied\r\n")
        for each in senders:
            forged = f"{each.rpartition('-')[0]}-{senders[0].rpartition('-')[2]}"
            await self.receive(forged, "team+bounce", message=report(), sender="")
            for message in (vacation, report("delayed", "4.4.1"), report(status="5.7.26")):
                await self.receive(each, message=message, sender="")
        self.assertEqual(await self.state(KIM), "active")
        for each in senders:
            await self.receive(each, message=report(), sender="")
        self.assertEqual((await self.state(KIM), await self.state(ANN)), ("suspended", "active"))
        self.assertEqual(len(self.world.rows(b"message/")), 3)

    async def test_subscriptions_end_with_the_membership_and_the_account(self):
        await self.list.add(b"carol@penncloud")
        await self.world.cloud.groups.remove("team", "bob")
        await self.write("carol")
        await self.distribute()
        self.assertEqual(await self.counts("bob", "carol"), [0, 1])
        await self.world.cloud.deletions.start("carol", actor="admin", erase_now=True)
        await self.world.cloud.deletions.complete("carol")
        self.assertEqual((await self.list.overview()).subscribers, 3)

    async def test_full_list_still_takes_members(self):
        self.patch(roster, "MAX_SUBSCRIBERS", 4)
        with self.assertRaises(roster.TooManySubscribers):
            await self.list.add(b"new@x.org")
        await self.world.cloud.groups.add("team", "carol")
        self.assertEqual(await self.state("carol@penncloud"), "active")


class DataTests(ListCase):
    async def test_export_and_deletion(self):
        cloud = self.world.cloud
        await self.receive("team", message=post("eve@x.org"))
        files = ZipFile(
            BytesIO(b"".join([x async for x in cloud.exports.zip("team", actor="admin")]))
        )
        self.assertIn(KIM.encode(), files.read("lists/subscribers.csv"))
        self.assertTrue(any(each.startswith("lists/held/") for each in files.namelist()))
        await cloud.deletions.start_group("team", "", actor="admin", erase_now=True)
        await cloud.deletions.complete("team")
        self.assertEqual(self.world.rows(b"mail-list/") + self.world.rows(b"message/"), [])

    async def test_restores_send_nothing_again_and_respect_who_has_left(self):
        saved = self.lists
        self.setUp()
        await self.list.remove(KIM)
        await self.receive("team+unsubscribe", message=post(to="team+unsubscribe"))
        await self.lists.restore(saved, Restoration("team", "", lambda *_: None))
        self.assertEqual((await self.state(KIM), await self.state(ANN)), ("active", "left"))
        await self.write("alice")
        await self.lists.repair_restored(b"mail-list/team")
        self.assertEqual((await self.copies(), await self.held()), ({}, ["restored"]))


class RenamedMemberTests(ListCase):
    async def test_the_subscription_is_the_same_under_both_addresses(self):
        await self.lists.group_changed("team")
        await self.world.cloud.renaming.rename("admin", "bob", "rob")
        await self.write("alice")
        await self.copies()
        self.assertEqual(await self.counts("bob"), [1])
        roster = self.lists.subscriptions.roster(await self.lists.subscriptions.open("team"))
        await roster.unsubscribe("rob@penncloud")
        self.assertEqual(await self.state("rob@penncloud"), "left")
        self.assertIsNone(await self.state("bob@penncloud"))
        await self.write("alice")
        await self.copies()
        self.assertEqual(await self.counts("bob"), [1])


class RestoreTests(ListCase):
    """In the backup, ANN and the member bob have left. In the cloud, both were added again."""

    BOB = "bob@penncloud"

    async def roster(self):
        return self.lists.subscriptions.roster(await self.lists.subscriptions.open("team"))

    async def back_up(self):
        self.world.offset_s += DAY_S
        await self.lists.group_changed("team")
        for address in (ANN, self.BOB):
            await (await self.roster()).unsubscribe(address)
        self.saved = self.lists
        self.setUp()
        await self.lists.group_changed("team")

    async def restore(self):
        restoration = Restoration("team", "", lambda *_: None)
        await self.lists.restore(self.saved, restoration)
        return restoration.restored, await self.state(ANN), await self.state(self.BOB)

    async def test_those_whom_others_have_added_again_get_no_posts(self):
        await self.back_up()
        self.world.offset_s += 2 * DAY_S
        await self.list.remove(ANN)
        await self.list.add(ANN.encode())
        for count in (2, 0):
            self.assertEqual(await self.restore(), (count, "left", "left"))
        self.assertEqual((await self.list.overview()).subscribers, 2)
        await self.write("alice")
        self.assertEqual((set(await self.copies()), await self.counts("bob")), ({KIM}, [0]))

    async def test_only_their_own_later_consent_keeps_them(self):
        await self.back_up()
        for expected in ((2, "left", "left"), (0, "active", "active")):
            for address in (ANN, self.BOB):
                await (await self.roster()).subscribe(address)
            self.assertEqual(await self.restore(), expected)
            self.world.offset_s += 2 * DAY_S

    async def test_they_are_remembered_after_changes_of_membership(self):
        await self.back_up()
        groups = self.world.cloud.groups
        await self.list.remove(ANN)
        await groups.remove("team", "bob")
        await groups.update("team", outside=[ANN])
        await self.lists.group_changed("team")
        await self.list.add(self.BOB.encode())
        await self.restore()
        await groups.update("team", outside=[])
        await self.lists.group_changed("team")
        self.assertEqual((await self.state(ANN), await self.state(self.BOB)), ("left", "left"))


class DistributionTests(ListCase):
    async def test_each_gets_a_post_once_wherever_the_server_dies(self):
        table = self.world.table
        for count in itertools.count():
            message = post(subject=str(count))
            self.world.offset_s += 600
            table.mutations_left = count
            try:
                await self.receive("team", message=message)
                await self.distribute()
                break
            except Unavailable:
                table.mutations_left = None
            before = await self.recipients()
            await self.receive("team", message=message)
            self.assertEqual(sorted([*before, *await self.copies()]), [ANN, KIM], count)
            self.assertEqual(await self.counts("alice", "bob"), [count + 1] * 2)
        self.assertGreater(count, 20)

    async def test_other_mail_passes_a_large_post(self):
        addresses = [f"p{n}@d{n % 5}.org" for n in range(250)]
        await self.list.add("\n".join(addresses).encode())
        await self.write("alice")
        await self.distribute()
        self.assertEqual(len([x async for x in self.world.queue.all()]), distribution.WINDOW)
        self.relay.held = waiting = []
        self.runner()
        self.pass_time(1)
        self.assertEqual(len(waiting), MAX_ACTIVE_COPIES)
        urgent = [f"urgent@d{n}.org" for n in range(5)]
        await self.send(*urgent)
        self.pass_time(1)
        self.assertEqual(len(waiting), MAX_ACTIVE_COPIES + 5)
        self.relay.held = None
        for each in waiting:
            each.callback(None)
        self.pass_time(1)
        await self.distribute()
        self.pass_time(1)
        reached = [to for _, each in self.relay.attempts for to in each.recipients]
        self.assertEqual(sorted(reached), sorted([*addresses, *urgent, ANN, KIM]))

    async def test_copies_beyond_the_daily_limit_wait(self):
        self.patch(distribution, "MAX_COPIES_PER_DAY", 1)
        await self.write("alice")
        self.assertEqual(list(await self.copies()), [ANN])
        self.world.offset_s += DAY_S
        self.assertEqual(list(await self.copies()), [KIM])
