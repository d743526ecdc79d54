"""The occurrences in the public calendars of `recurring-ical-events`, compared with those that it finds.

Two kinds of invalid events are read differently on purpose, and `theirs` makes up for it: one whose dates of
start and end are the same lasts that day, and an UNTIL without a time includes its day.
"""

import re
from collections import Counter
from datetime import UTC, datetime, timedelta
from pathlib import Path

import icalendar
import recurring_ical_events
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.calendars.ical.calendar_files import CalendarFile, Unreadable
from penncloud.services.calendars.ical.objects import KINDS, CalendarObject
from penncloud.services.calendars.ical.times import instant
from tests.services.calendars.case import listed
from tests.web.frontend import environment_for

FILES = sorted((Path(recurring_ical_events.__file__).parent / "test" / "calendars").glob("*.ics"))
FIRST_YEAR, LAST_YEAR = 1970, 2030
# The comparison of a file ends with the year in which it has this many occurrences.
ENOUGH = 3000


def new_year(year):
    return datetime(year, 1, 1, tzinfo=UTC)


def row(title, start, end):
    return title.strip(), isinstance(start, datetime), instant(start), instant(end)


def theirs(data, end_year):
    icalendar.use_zoneinfo()  # It forgets the zones of earlier files.
    if b"RANGE=THISANDFUTURE" in data:  # the only file in which this makes a difference
        data = re.sub(rb"UNTIL=[0-9]{8}(?!T)", rb"\g<0>T235959Z", data)
    calendar, found = icalendar.Calendar.from_ical(data), Counter()
    query = recurring_ical_events.of(calendar, components=list(KINDS), skip_bad_series=True)
    for each in query.between(new_year(FIRST_YEAR - 1), new_year(end_year) + timedelta(days=2)):
        start, end = each["DTSTART"].dt, each.get("DTEND", each.get("DUE"))
        if instant(new_year(FIRST_YEAR)) <= instant(start) < instant(new_year(end_year)):
            day = timedelta(days=0 if isinstance(start, datetime) else 1)
            is_empty = end is None or (each.name == "VEVENT" and end.dt == start)
            found[
                row(str(each.get("SUMMARY", "")), start, start + day if is_empty else end.dt)
            ] += 1
    return found


class RecurrenceTests(SynchronousTestCase):
    def ours(self, data):
        """Return the occurrences, the year before which they begin, and the reasons of refusals."""
        file = self.successResultOf(CalendarFile.read(environment_for(Clock()), data))
        results, found = self.successResultOf(listed(file.objects())), Counter()
        stored = [CalendarObject(x.data) for x in results if not isinstance(x, Unreadable)]
        for year in range(FIRST_YEAR, LAST_YEAR + 1):
            low_s, high_s = instant(new_year(year)), instant(new_year(year + 1))
            for content in (x for x in stored if x.bounds[0] <= high_s and x.bounds[1] >= low_s):
                for each in content.occurrences(low_s - 1, high_s + 1):
                    if low_s <= each.span()[0] < high_s:
                        found[row(each.component.text("SUMMARY"), each.start, each.end)] += 1
            if found.total() > ENOUGH:
                break
        return found, year + 1, [x.reason for x in results if isinstance(x, Unreadable)]

    def test_occurrences_agree(self):
        self.assertGreaterEqual(len(FILES), 96)
        for path in FILES:
            found, end_year, problems = self.ours(path.read_bytes())
            self.assertEqual(found, theirs(path.read_bytes(), end_year), path.name)
            # It leaves out this series, too.
            self.assertEqual(
                len(problems), path.name == "bad_rrule_missing_until_event.ics", problems
            )
