"""Writes scheduling mail in the forms that Google Calendar and Exchange send. The samples are our own.

Both describe a weekly meeting on Mondays from 9:00 to 10:00 in New York, where the clocks change on
10 March 2024.
"""

from base64 import encodebytes

from tests.services.calendars.invitations import vcalendar


def _folded(text):
    lines = text.split("\r\n")
    pieces = ([line[at : at + 73] for at in range(0, len(line), 73)] for line in lines)
    return "\r\n".join("\r\n ".join(each) for each in pieces)


def _base64(text):
    return encodebytes(text.encode()).decode().replace("\n", "\r\n")


def _zone(name, standard, daylight):
    return [
        *("BEGIN:VTIMEZONE", f"TZID:{name}", "BEGIN:STANDARD", f"DTSTART:{standard}T020000"),
        *("TZOFFSETFROM:-0400", "TZOFFSETTO:-0500", "RRULE:FREQ=YEARLY;BYDAY=1SU;BYMONTH=11"),
        *("END:STANDARD", "BEGIN:DAYLIGHT", f"DTSTART:{daylight}T020000", "TZOFFSETFROM:-0500"),
        *("TZOFFSETTO:-0400", "RRULE:FREQ=YEARLY;BYDAY=2SU;BYMONTH=3", "END:DAYLIGHT"),
        "END:VTIMEZONE",
    ]


class Provider:
    """The calendar of ann@x.org. Each message has a later DTSTAMP than the one before."""

    def __init__(self):
        self._count = 0

    def time(self, name, day, hour=9):
        return f"{name};TZID={self.zone_name}:202403{day:02}T{hour:02}0000"

    def _mail(self, method, lines, *, uid, day, hour, original, sequence):
        self._count += 1
        event = [
            *("BEGIN:VEVENT", f"UID:{uid}", f"SEQUENCE:{sequence}"),
            *(self.time("DTSTART", day, hour), self.time("DTEND", day, hour + 1)),
            *([self.time("RECURRENCE-ID", original)] if original else []),
            f"DTSTAMP:20231114T22{self._count:02}00Z",
            *lines,
            "END:VEVENT",
        ]
        calendar = _folded(vcalendar([f"PRODID:{self.product}", *self.zone], event, method=method))
        head = (
            "From: Ann Lee <ann@x.org>\r\nTo: bob@penncloud\r\nSubject: Jour fixe\r\n"
            f"Message-ID: <{self._count}@x.org>\r\nMIME-Version: 1.0\r\n"
        )
        return (head + self.body(method, calendar)).encode()

    def request(self, *lines, day=4, hour=9, original=0, sequence=0, method="REQUEST"):
        lines = [*self.organized(method, is_occurrence=bool(original)), *lines]
        return self._mail(
            method, lines, uid=self.uid, day=day, hour=hour, original=original, sequence=sequence
        )

    def reply(self, uid, answer, day=4, original=0):
        lines = self.answered(answer)
        return self._mail("REPLY", lines, uid=uid, day=day, hour=9, original=original, sequence=0)


class Google(Provider):
    product = "-//Google Inc//Google Calendar 70.9054//EN"
    uid = "4k1q7b0t9v2m5c8d3f6h0j2l4n@google.com"
    zone_name = "America/New_York"
    zone = _zone(zone_name, "19701101", "19700308")
    rule = "RRULE:FREQ=WEEKLY;WKST=SU;UNTIL=202403{day:02}T035959Z;BYDAY=MO"
    _attendee = (
        "ATTENDEE;CUTYPE=INDIVIDUAL;ROLE=REQ-PARTICIPANT;PARTSTAT={};X-NUM-GUESTS=0:mailto:{}"
    )

    def until(self, day):
        return self.rule.format(day=day + 1)

    def organized(self, method, *, is_occurrence):
        return [
            "ORGANIZER;CN=Ann Lee:mailto:ann@x.org",
            self._attendee.format("ACCEPTED;RSVP=TRUE;CN=Ann Lee", "ann@x.org"),
            self._attendee.format("NEEDS-ACTION;RSVP=TRUE;CN=bob@penncloud", "bob@penncloud"),
            "X-GOOGLE-CONFERENCE:https://meet.google.com/abc-defg-hij",
            "DESCRIPTION:-::~:~::~:~:~::-\\nJoin with Google Meet\\n-::~:~::~:~:~::-",
            f"STATUS:{'CANCELLED' if method == 'CANCEL' else 'CONFIRMED'}",
            *("SUMMARY:Jour fixe im Café", "TRANSP:OPAQUE", "CREATED:20231114T220000Z"),
        ]

    def answered(self, answer):
        return [
            "ORGANIZER;CN=bob@penncloud:mailto:bob@penncloud",
            self._attendee.format(f"{answer};CN=Ann Lee", "ann@x.org"),
            *("DESCRIPTION:", "LOCATION:", "STATUS:CONFIRMED", "SUMMARY:Review", "TRANSP:OPAQUE"),
        ]

    def body(self, method, calendar):
        """The calendar is there twice: as an alternative, and as an attachment."""
        return (
            "Sender: Google Calendar <calendar-notification@google.com>\r\n"
            'Auto-Submitted: auto-generated\r\nContent-Type: multipart/mixed; boundary="m"\r\n\r\n'
            '--m\r\nContent-Type: multipart/alternative; boundary="a"\r\n\r\n'
            '--a\r\nContent-Type: text/plain; charset="UTF-8"; format=flowed\r\n\r\nJour fixe\r\n'
            '--a\r\nContent-Type: text/html; charset="UTF-8"\r\n\r\n<p>Jour fixe</p>\r\n'
            f'--a\r\nContent-Type: text/calendar; charset="UTF-8"; method={method}\r\n'
            "Content-Transfer-Encoding: quoted-printable\r\n\r\n"
            f"{calendar.replace('=', '=3D').replace('é', '=C3=A9')}\r\n--a--\r\n"
            '--m\r\nContent-Type: application/ics; name="invite.ics"\r\n'
            'Content-Disposition: attachment; filename="invite.ics"\r\n'
            f"Content-Transfer-Encoding: base64\r\n\r\n{_base64(calendar)}--m--\r\n"
        )


class Exchange(Provider):
    product = "Microsoft Exchange Server 2010"
    uid = "040000008200E00074C5B7101A82E00800000000" + "5A3C91D07E17DA01" + "0" * 16 + "1F" * 20
    zone_name = "Eastern Standard Time"
    zone = _zone(zone_name, "16010101", "16010101")

    def until(self, day):
        return f"RRULE:FREQ=WEEKLY;UNTIL=202403{day:02}T140000Z;INTERVAL=1;BYDAY=MO;WKST=SU"

    def organized(self, method, *, is_occurrence):
        is_cancelled = method == "CANCEL"
        return [
            'ORGANIZER;CN="Lee, Ann":mailto:Ann@x.org',
            "ATTENDEE;ROLE=REQ-PARTICIPANT;PARTSTAT=NEEDS-ACTION;RSVP=TRUE;CN=Bob:MAILTO:Bob@penncloud",
            f"SUMMARY;LANGUAGE=en-US:{'Canceled: ' if is_cancelled else ''}Jour fixe im Café",
            f"STATUS:{'CANCELLED' if is_cancelled else 'CONFIRMED'}",
            *("DESCRIPTION;LANGUAGE=en-US:\\n", "PRIORITY:5", "TRANSP:OPAQUE"),
            *("X-MICROSOFT-CDO-BUSYSTATUS:TENTATIVE", "X-MICROSOFT-CDO-INTENDEDSTATUS:BUSY"),
            f"X-MICROSOFT-CDO-INSTTYPE:{3 if is_occurrence else 1}",
            *("BEGIN:VALARM", "DESCRIPTION:REMINDER", "TRIGGER;RELATED=START:-PT15M"),
            *("ACTION:DISPLAY", "END:VALARM"),
        ]

    def answered(self, answer):
        """A reply has no ORGANIZER."""
        return [
            f'ATTENDEE;PARTSTAT={answer};CN="Lee, Ann":MAILTO:Ann@x.org',
            *("COMMENT;LANGUAGE=en-US:\\n", "SUMMARY;LANGUAGE=en-US:Accepted: Review"),
            *("CLASS:PUBLIC", "STATUS:CONFIRMED", "X-MICROSOFT-CDO-APPT-SEQUENCE:0"),
        ]

    def body(self, method, calendar):
        return (
            'Content-Type: multipart/alternative; boundary="_000_"\r\n\r\n'
            '--_000_\r\nContent-Type: text/plain; charset="iso-8859-1"\r\n\r\n\r\n'
            '--_000_\r\nContent-Type: text/html; charset="iso-8859-1"\r\n\r\n<html></html>\r\n'
            f'--_000_\r\nContent-Type: text/calendar; charset="utf-8"; method={method}\r\n'
            f"Content-Transfer-Encoding: base64\r\n\r\n{_base64(calendar)}\r\n--_000_--\r\n"
        )
