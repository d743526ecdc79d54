"""Mail of our users that comes back: posts from mailing lists, and bounced invitations."""

import email
from base64 import encodebytes
from types import SimpleNamespace

from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.scheduling.reception import schedule_tag
from penncloud.services.calendars.view import SEPARATOR
from penncloud.services.mail.mailbox.sent_records import KEPT_DAYS, SENT_RECORDS
from penncloud.services.mail.maintenance.cleanup import clean_up
from penncloud.web.calendars._attendees import guests_of
from tests.services.calendars.invitations import mail_with, vcalendar, vevent
from tests.smtp.forwarding_case import DAY_S, ProgramCase
from tests.smtp.outbound_fixtures import UNKNOWN
from tests.smtp.sample_messages import STRANGER, signed

HEAD = b"From: alice@penncloud\r\nTo: list@x.org\r\nMessage-ID: <1@pc>\r\nSubject: Lunch\r\n"
POST = HEAD + b"\r\nWe meet at 12.\r\n"
RETURNED = POST.replace(b"Lunch", b"[list] Lunch") + b"-- \r\nThe list\r\n"
UID = r"a\,b@pc"


class OwnPostTests(ProgramCase):
    async def setUp(self):
        super().setUp()
        self.zone.records["_dmarc.penncloud"] = [("TXT", "v=DMARC1; p=quarantine")]
        await self.submit(POST, "list@x.org")

    async def is_junk(self, message, **options):
        before = await self.counts("bob", folder="junk")
        await self.receive("bob", message=message, **options)
        return await self.counts("bob", folder="junk") != before

    async def test_author_and_colleagues_get_it_but_the_author_is_not_proven(self):
        await self.forward("bob", "bob@far.org")
        await self.receive("alice", "bob", message=RETURNED)
        self.assertEqual(await self.counts("alice", "bob"), [1, 1])
        self.assertTrue(self.inbox("bob")[0].entry.is_external)
        self.assertEqual(await self.recipients(), ["list@x.org"])
        await self.group(members=["alice"], members_only=True)
        self.assertIn("Only members", await self.refusal("team", message=RETURNED))

    async def test_changes_that_lists_make(self):
        text = encodebytes(b"A banner\n\nWe meet\nat 12.\nA footer").replace(b"\n", b"\r\n")
        for message in (
            HEAD + b"Content-Transfer-Encoding: base64\r\n\r\n" + text,
            HEAD + b"Content-Type: multipart/mixed; boundary=b\r\n\r\n"
            b"--b\r\n\r\nBanner\r\n--b\r\n\r\nWe meet at 12.\r\n--b\r\n\r\nFooter\r\n--b--\r\n",
            RETURNED.replace(b"To: ", b"To: bob@penncloud\r\nList-Post: mailto:"),
        ):
            self.assertFalse(await self.is_junk(message), message)

    async def test_a_list_with_only_dkim_or_without_records(self):
        self.assertFalse(await self.is_junk(signed(RETURNED), sender="bounces@y.org"))
        del self.zone.records["x.org"]
        self.assertFalse(await self.is_junk(RETURNED))

    async def test_a_post_from_the_address_of_a_group(self):
        for name, has_mailbox in (("team", False), ("desk", True)):
            await self.group(name, members=["carol", "alice"], has_mailbox=has_mailbox)
            await self.submit(POST.replace(b"alice", name.encode()), "list@x.org")
            self.assertFalse(await self.is_junk(RETURNED.replace(b"alice", name.encode())))

    async def test_knowing_the_message_is_not_enough(self):
        for message, options in (
            (RETURNED, {"client": STRANGER}),
            (RETURNED, {"sender": "eve@y.org"}),
            (RETURNED, {"sender": "eve@unknown.x.org", "client": STRANGER}),
            (RETURNED.replace(b"x.org", b"y.org"), {"sender": "eve@y.org"}),
            (RETURNED.replace(b"12", b"13"), {}),
            (RETURNED.replace(b"<1@", b"<2@"), {}),
            (RETURNED.replace(b"alice", b"carol"), {}),
            (RETURNED.replace(b"alice", b"alice+other"), {}),
            (RETURNED.replace(b"To:", b"From: carol@penncloud\r\nTo:"), {}),
        ):
            self.assertTrue(await self.is_junk(message, **options), (message, options))

    async def test_the_record_expires(self):
        mailbox = self.world.mail.mailbox("alice")
        for days, is_kept in ((KEPT_DAYS, True), (1, False)):
            self.world.clock.advance(days * DAY_S)
            self.assertEqual(await self.is_junk(RETURNED + b"%d\r\n" % days), not is_kept)
            self.assertEqual(await clean_up(mailbox), is_kept)
            self.assertEqual(await mailbox.row.has_any(SENT_RECORDS), is_kept)


class BouncedInvitationTests(ProgramCase):
    async def invite(self, user="alice", key="default"):
        """Return the Message-ID of the mail to Ann."""
        guests = (f"ATTENDEE:mailto:{each}@x.org" for each in ("Ann", "kim"))
        event = vevent("ORGANIZER:mailto:alice@penncloud", *guests, uid=UID)
        view = await self.world.cloud.calendars.open(user, key)
        await view.put("m.ics", CalendarObject(vcalendar(event).encode()))
        [raw] = [raw for _, to, raw in await self.sent() if to == ["ann@x.org"]]
        return email.message_from_bytes(raw)["Message-ID"]

    async def event(self):
        return await (await self.world.cloud.calendars.open("alice")).get("m.ics")

    async def statuses(self):
        lines = (await self.event()).content.main.all("ATTENDEE")
        return [each.parameter("SCHEDULE-STATUS") for each in lines]

    async def bounce(self, message_id, address="ann@x.org", action="failed", to="alice"):
        message = (
            "From: mailer-daemon@x.org\r\n"
            "Content-Type: multipart/report; report-type=delivery-status; boundary=b\r\n\r\n"
            "--b\r\n\r\nSorry\r\n--b\r\nContent-Type: message/delivery-status\r\n\r\n"
            f"Reporting-MTA: dns; x.org\r\n\r\nFinal-Recipient: rfc822; {address}\r\n"
            f"Action: {action}\r\n\r\n--b\r\nContent-Type: text/rfc822-headers\r\n\r\n"
            f"Message-ID: {message_id}\r\n\r\n--b--\r\n"
        )
        await self.receive(to, message=message.encode(), sender="")

    async def test_a_failure_of_our_queue(self):
        self.relay.replies["ann@x.org"] = UNKNOWN
        await self.invite()
        self.assertEqual(await self.statuses(), ["5.1", "1.1"])
        context = SimpleNamespace(cloud=self.world.cloud, cluster=self.world.cloud.cluster)
        guests = await guests_of(context, (await self.event()).content.main)
        self.assertEqual([x.answer for x in guests[1:]], ["Not delivered", "No response yet"])

    async def test_a_bounce_has_to_name_the_message_and_its_recipient(self):
        message_id = await self.invite()
        tag = schedule_tag(await self.event())
        await self.bounce("<other@penncloud>")
        await self.bounce(message_id, "kim@x.org")
        await self.bounce(message_id, action="delayed")
        await self.bounce(message_id, to="bob")
        self.assertEqual(await self.statuses(), ["1.1", "1.1"])
        await self.bounce(message_id)
        self.assertEqual(await self.statuses(), ["5.1", "1.1"])
        self.assertEqual(schedule_tag(await self.event()), tag)

    async def test_a_guest_cannot_guess_the_message_id_of_another(self):
        own, _, domain = (await self.invite()).strip("<>").partition("@")
        for step in (-1, 1):
            await self.bounce(f"<{int(own, 16) + step:0{len(own)}x}@{domain}>", "kim@x.org")
        self.assertEqual(await self.statuses(), ["1.1", "1.1"])

    async def test_an_answer_outweighs_a_bounce(self):
        message_id = await self.invite()
        lines = "ORGANIZER:mailto:alice@penncloud", "ATTENDEE;PARTSTAT=ACCEPTED:mailto:ann@x.org"
        answer = vcalendar(vevent(*lines, uid=UID), method="REPLY")
        await self.receive("alice", message=mail_with(answer, "ann@x.org"))
        await self.bounce(message_id)
        self.assertEqual(await self.statuses(), ["2.0", "1.1"])

    async def test_an_invitation_that_a_colleague_has_sent_for_the_organizer(self):
        cloud = self.world.cloud
        view = await cloud.calendars.as_owner("alice")
        await cloud.feature(CalendarsFeature).sharing.share(view, ["bob"], "write")
        self.relay.replies["kim@x.org"] = UNKNOWN
        await self.bounce(await self.invite("bob", f"alice{SEPARATOR}default"))
        self.assertEqual(await self.statuses(), ["5.1", "5.1"])

    async def test_an_answer_that_does_not_reach_the_organizer(self):
        event = vevent("ORGANIZER:mailto:ann@x.org", "ATTENDEE:mailto:alice@penncloud")
        await self.receive(
            "alice", message=mail_with(vcalendar(event, method="REQUEST"), "ann@x.org")
        )
        view = await self.world.cloud.calendars.open("alice")
        await self.world.cloud.scheduling.answer(
            view, (await view.find("meeting")).name, "ACCEPTED"
        )
        self.relay.replies["ann@x.org"] = UNKNOWN
        await self.sent()
        organizer = (await view.find("meeting")).content.main.get("ORGANIZER")
        self.assertEqual(organizer.parameter("SCHEDULE-STATUS"), "5.1")
