"""The targets for calendar objects and files."""

from contextlib import suppress
from itertools import count, islice
from types import SimpleNamespace

from attrs import evolve
from twisted.internet.defer import Deferred, maybeDeferred, succeed
from twisted.python.failure import Failure

from penncloud.services.calendars.ical.calendar_files import CalendarFile
from penncloud.services.calendars.ical.cards import place_of, placed
from penncloud.services.calendars.ical.fields import alarms_of, attendees_of
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.time_index import index_entries
from penncloud.services.calendars.word_index import word_entries
from penncloud.services.collections.collections import BadObject
from tests.harness.environment import environment
from tests.harness.fuzzing.time_limits import LIMIT

_ZONE = (
    b"BEGIN:VTIMEZONE\r\nTZID:Mine\r\nBEGIN:STANDARD\r\nDTSTART:16011025T030000\r\nTZOFFSETFROM:+0200\r\n"
    b"TZOFFSETTO:+0100\r\nRRULE:FREQ=YEARLY;BYMONTH=10;BYDAY=-1SU\r\nEND:STANDARD\r\nEND:VTIMEZONE\r\n"
)
SAMPLES = [
    b"BEGIN:VCALENDAR\r\n%s\r\nEND:VCALENDAR\r\n" % each
    for each in (
        _ZONE + b"BEGIN:VEVENT\r\nUID:a\r\nDTSTART;TZID=Mine:20260504T100000\r\nDURATION:PT1H\r\n"
        b"RRULE:FREQ=MONTHLY;BYDAY=MO,TU;BYSETPOS=1,-1;COUNT=9\r\nEXDATE:20260601T090000Z\r\n"
        b"RDATE;VALUE=PERIOD:20260510T100000Z/PT2H\r\nEND:VEVENT\r\nBEGIN:VEVENT\r\nUID:a\r\n"
        b"RECURRENCE-ID;RANGE=THISANDFUTURE:20260526T090000Z\r\nDTSTART:20260527\r\nEND:VEVENT",
        b"X-WR-TIMEZONE:Asia/Tokyo\r\nBEGIN:VTODO\r\nUID:b\r\nDUE:20260504T100000Z\r\nSUMMARY:\\,\r\n c\r\n"
        b'RRULE:FREQ=HOURLY;INTERVAL=5;UNTIL=20270101\r\nATTENDEE;CN="A":mailto:a@a.test\r\n'
        b"BEGIN:VALARM\r\nACTION:DISPLAY\r\nTRIGGER:-PT5M\r\nEND:VALARM\r\nEND:VTODO",
    )
]
CARDS = [
    b"X-PENNCLOUD-COLUMN:a\r\nX-PENNCLOUD-ORDER:-1.25",
    b"X-APPLE-SORT-ORDER:7\r\nCREATED:20260504T100000Z",
]
_MAY_2026 = 1_777_593_600, 1_780_272_000
# On this clock each slice has ended, so the work gives way wherever it can.
_PACED = evolve(
    environment(SimpleNamespace(seconds=count().__next__)),
    give_way=lambda: succeed(LIMIT.give_way()),
    run_in_thread=maybeDeferred,
)


def calendar_object(given):
    """Whatever is accepted can be indexed and shown."""
    try:
        content = CalendarObject(given)
        content.check()
    except BadObject:
        return
    _use(content)


def calendar_file(given):
    async def read():
        with suppress(BadObject):
            file = await CalendarFile.read(_PACED, given)
            return [each async for each in file.objects() if isinstance(each, CalendarObject)]
        return []

    results = []
    Deferred.fromCoroutine(read()).addBoth(results.append)
    if isinstance(results[0], Failure):
        results[0].raiseException()
    for content in results[0]:
        LIMIT.give_way()
        _use(CalendarObject(content.data))


def _use(content):
    index_entries(content)
    word_entries(content)
    content.times_only().check()
    for each in islice(content.occurrences(*_MAY_2026), 100):
        attendees_of(each.component)
        alarms_of(each.component)
        for name in ("SUMMARY", "LOCATION", "DESCRIPTION"):
            each.component.text(name)
        assert content.bounds[0] <= each.span()[0] <= each.span()[1] <= content.bounds[1]


def board_card(given):
    """Check that any task has a position on its board, and that a written position is read back."""
    try:
        task = CalendarObject(
            b"BEGIN:VCALENDAR\r\nBEGIN:VTODO\r\nUID:a\r\n%b\r\nEND:VTODO\r\nEND:VCALENDAR\r\n"
            % given
        )
        task.check()
    except BadObject:
        return
    place = place_of(task)
    assert place_of(CalendarObject(placed(task, place).data)).order == place.order
