"""Meetings with users of Gmail and Outlook: from an SMTP connection to the calendar, and out of the queue.

The library icalendar reads what we send.
"""

import email
import email.policy
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import icalendar
from prometheus_client import CollectorRegistry
from twisted.internet.address import IPv4Address
from twisted.internet.testing import StringTransport

from penncloud.platform.config import Cluster, Smtp
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.fields import Attendee, EventFields, attendees_of
from penncloud.smtp.server import SmtpServer
from tests.smtp.forwarding_case import ForwardingCase
from tests.smtp.provider_invitations import Exchange, Google
from tests.smtp.sample_messages import SERVER

NEW_YORK = ZoneInfo("America/New_York")
MARCH = [datetime(2024, month, 1, tzinfo=UTC).timestamp() for month in (3, 4)]


class MeetingChecks:
    async def arrive(self, mail):
        """Send a mail as the server of x.org, whose SPF record proves the sender."""
        limit = Cluster().max_message_bytes
        server = SmtpServer(
            self.world.environment, self.delivery, CollectorRegistry(), Smtp(), limit
        )
        peer = IPv4Address("TCP", SERVER, 40000)
        session, transport = server.buildProtocol(peer), StringTransport(peerAddress=peer)
        session.makeConnection(transport)
        envelope = b"EHLO x.org", b"MAIL FROM:<ann@x.org>", b"RCPT TO:<bob@penncloud>", b"DATA"
        for line in (*envelope, mail + b"."):
            transport.clear()
            session.dataReceived(line + b"\r\n")
        self.assertRegex(transport.value(), b"^250 ")
        session.connectionLost(None)

    async def view(self):
        return await self.world.cloud.calendars.open("bob")

    async def shown(self, address="bob@penncloud"):
        """Return day, hour in UTC and an attendee's answer for each occurrence that takes place."""
        return [
            (each.occurrence.start.day, each.occurrence.start.astimezone(UTC).hour, person.status)
            for each in await (await self.view()).occurrences(*MARCH)
            if each.occurrence.component.word("STATUS") != "CANCELLED"
            for person in attendees_of(each.occurrence.component)
            if person.address.lower() == address
        ]

    async def outgoing(self, method):
        """Return the only event of the only mail that leaves."""
        [(_, recipients, raw)] = await self.sent()
        self.assertEqual([each.lower() for each in recipients], ["ann@x.org"])
        mail = email.message_from_bytes(raw, policy=email.policy.default)
        self.assertEqual(mail["From"].addresses[0].addr_spec.lower(), "bob@penncloud")
        [part] = [each for each in mail.walk() if each.get_content_type() == "text/calendar"]
        calendar = icalendar.Calendar.from_ical(part.get_content())
        self.assertEqual((part.get_param("method"), calendar["METHOD"]), (method, method))
        self.assertEqual(calendar.get_missing_tzids(), set())
        [event] = calendar.walk("VEVENT")
        return event

    async def accept_series(self):
        await self.arrive(self.ann.request(self.ann.until(25)))
        self.item = await (await self.view()).find(self.ann.uid)
        await self.world.cloud.scheduling.answer(await self.view(), self.item.name, "ACCEPTED")
        return await self.outgoing("REPLY")

    async def test_an_invitation_is_accepted_updated_and_canceled(self):
        ann, reply = self.ann, await self.accept_series()
        self.assertEqual(self.item.content.main.text("SUMMARY"), "Jour fixe im Café")
        self.assertNotIn("unproven", self.item.notes)
        self.assertEqual(
            (reply["UID"], reply["SEQUENCE"], reply["ATTENDEE"].params["PARTSTAT"]),
            (ann.uid, 0, "ACCEPTED"),
        )
        self.assertEqual(reply["DTSTART"].dt, datetime(2024, 3, 4, 9, tzinfo=NEW_YORK))
        accepted = [(4, 14, "ACCEPTED"), *((day, 13, "ACCEPTED") for day in (11, 18, 25))]
        self.assertEqual(await self.shown(), accepted)
        await self.arrive(ann.request(ann.until(25), "LOCATION:Lab", "CLASS:PRIVATE"))
        content = (await (await self.view()).find(ann.uid)).content
        self.assertEqual((content.main.text("LOCATION"), content.is_private), ("Lab", True))
        self.assertEqual(await self.shown(), accepted)
        await self.arrive(ann.request(ann.until(11), hour=8, sequence=1))
        self.assertEqual(await self.shown(), [(4, 13, "NEEDS-ACTION"), (11, 12, "NEEDS-ACTION")])
        await self.arrive(ann.request(ann.until(11), hour=8, sequence=2, method="CANCEL"))
        self.assertEqual((await self.shown(), await self.sent()), ([], []))

    async def test_single_occurrences_are_moved_answered_and_canceled(self):
        ann = self.ann
        await self.accept_series()
        await self.arrive(ann.request(day=12, hour=15, original=11, sequence=1))
        await self.arrive(ann.request(day=18, original=18, sequence=1, method="CANCEL"))
        self.assertEqual(
            await self.shown(),
            [(4, 14, "ACCEPTED"), (12, 19, "NEEDS-ACTION"), (25, 13, "ACCEPTED")],
        )
        scheduling, key = self.world.cloud.scheduling, "20240311T130000Z"
        await scheduling.answer(await self.view(), self.item.name, "DECLINED", key)
        reply = await self.outgoing("REPLY")
        self.assertEqual(
            (reply["RECURRENCE-ID"].dt, reply["SEQUENCE"], reply["ATTENDEE"].params["PARTSTAT"]),
            (datetime(2024, 3, 11, 9, tzinfo=NEW_YORK), 1, "DECLINED"),
        )

    async def test_an_earlier_end_removes_also_a_moved_occurrence(self):
        ann = self.ann
        await self.accept_series()
        await self.arrive(ann.request(day=12, original=11, sequence=1))
        await self.arrive(ann.request(day=26, original=25, sequence=1))
        await self.arrive(ann.request(ann.until(18), sequence=1))
        self.assertEqual([day for day, _, _ in await self.shown()], [4, 12, 18])

    async def test_our_invitation_is_answered_changed_and_canceled(self):
        editor, view = self.world.cloud.feature(CalendarsFeature).editor, await self.view()
        start, guests = datetime(2024, 3, 4, 9, tzinfo=NEW_YORK), [Attendee("ann@x.org")]
        fields = EventFields("Review", start, rule="FREQ=WEEKLY;COUNT=3", attendees=guests)
        item = await editor.create(view, fields)
        self.assertEqual((await self.outgoing("REQUEST"))["UID"], item.uid)
        await self.arrive(self.ann.reply(item.uid, "ACCEPTED"))
        await self.arrive(self.ann.reply(item.uid, "DECLINED", day=11, original=11))
        answers = [answer for _, _, answer in await self.shown("ann@x.org")]
        self.assertEqual(answers, ["ACCEPTED", "DECLINED", "ACCEPTED"])
        last, moved = "20240318T130000Z", EventFields(start=start.replace(day=19))
        await editor.update(view, item.name, moved, key=last, scope="this")
        update = await self.outgoing("REQUEST")
        self.assertEqual(
            (update["RECURRENCE-ID"].dt, update["DTSTART"].dt, update["SEQUENCE"]),
            (start.replace(day=18), start.replace(day=19), 1),
        )
        await editor.delete(view, item.name)
        self.assertNotIn("RECURRENCE-ID", await self.outgoing("CANCEL"))


class GmailTests(MeetingChecks, ForwardingCase):
    def setUp(self):
        super().setUp()
        self.ann = Google()


class OutlookTests(MeetingChecks, ForwardingCase):
    def setUp(self):
        super().setUp()
        self.ann = Exchange()
