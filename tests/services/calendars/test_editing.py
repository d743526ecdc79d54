"""Tests of changing events through plain fields."""

from datetime import UTC, date, datetime

from attrs import evolve

from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.fields import (
    Alarm,
    Attendee,
    BadEvent,
    EventFields,
    alarms_of,
    attendees_of,
    rule_of,
)
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.times import time_text
from penncloud.services.calendars.view import NoSuchObject, ObjectChanged
from tests.services.calendars.case import CalendarCase, berlin, component, event, ics, listed


class EditingTests(CalendarCase):
    def setUp(self):
        super().setUp()
        self.editor = self.cloud.feature(CalendarsFeature).editor

    def create(self, rule="FREQ=WEEKLY;BYDAY=MO;COUNT=4", start=berlin(3, 16), **fields):  # noqa: B008
        item = self.do(self.editor.create(self.view, EventFields("a", start, rule=rule, **fields)))
        self.name = item.name
        return item

    def update(self, original, scope, **fields):
        key = time_text(original) if original else ""
        return self.do(
            self.editor.update(self.view, self.name, EventFields(**fields), key=key, scope=scope)
        )

    def delete(self, original, scope):
        self.do(self.editor.delete(self.view, self.name, key=time_text(original), scope=scope))

    def test_fields_are_read_as_they_were_written(self):
        item = self.create(
            place="Room 1, left; back",
            description="Two\nlines: \\n " + "ü" * 80,
            attendees=[Attendee("kim@example.org", 'Lee, "Kim"')],
            alarms=[Alarm(10), Alarm(1440, "EMAIL")],
            is_private=True,
        )
        content = CalendarObject(item.data)
        first, main = content.find(""), content.main
        fields = EventFields(
            title=main.text("SUMMARY"),
            start=first.start,
            end=first.end,
            place=main.text("LOCATION"),
            description=main.text("DESCRIPTION"),
            rule=rule_of(content),
            attendees=attendees_of(main),
            alarms=alarms_of(main),
            is_private=content.is_private,
            is_busy=True,
        )
        self.assertEqual((fields.start, fields.end), (berlin(3, 16), berlin(3, 16, 10)))
        self.assertEqual(fields.place, "Room 1, left; back")
        self.assertEqual(fields.description, "Two\nlines: \\n " + "ü" * 80)
        self.assertEqual([x.status for x in fields.attendees], ["ACCEPTED", "NEEDS-ACTION"])
        self.assertEqual(fields.attendees[1].name, 'Lee, "Kim"')
        self.assertEqual(
            (fields.alarms, fields.is_private), ([Alarm(10), Alarm(1440, "EMAIL")], True)
        )
        self.assertIn(b"RRULE:FREQ=YEARLY;BYMONTH=3;BYDAY=-1SU", item.data)
        self.assertEqual(self.do(self.editor.update(self.view, item.name, fields)).etag, item.etag)

    def test_unknown_properties_and_answers_stay(self):
        kept = ['X-THING;X-A="b:c":d', "ATTENDEE;PARTSTAT=ACCEPTED;X-B=1:MAILTO:Kim@example.org"]
        # The scheduler would invite Kim, who has not been asked yet.
        self.view = evolve(self.view, scheduler=None)
        self.name = "a.ics"
        self.do(self.view.put("a.ics", event("DTSTART:20260105T090000Z", *kept)))
        people = [Attendee("kim@example.org"), Attendee("lee@example.org")]
        item = self.update(None, "all", title="New", attendees=people)
        self.assertEqual([line for line in kept if line.encode() not in item.data], [])
        self.assertIn(
            "mailto:lee@example.org", [x.value for x in item.content.main.all("ATTENDEE")]
        )

    def test_series_begins_with_a_day_of_its_rule(self):
        self.create("FREQ=WEEKLY;BYDAY=TU;UNTIL=20260324")
        self.assertEqual(self.shown(), ["03-17 09 a", "03-24 09 a"])

    def test_this_one(self):
        self.create()
        self.update(berlin(3, 23), "this", title="b", start=berlin(3, 24, 11))
        self.delete(berlin(3, 30), "this")
        self.assertEqual(self.shown(), ["03-16 09 a", "03-24 11 b", "04-06 09 a"])
        self.assertRaises(NoSuchObject, self.delete, berlin(3, 30), "this")

    def test_the_following_keep_the_count_and_their_exceptions(self):
        self.create("FREQ=WEEKLY;COUNT=5")
        self.delete(berlin(4, 6), "this")
        self.update(
            berlin(3, 23),
            "following",
            title="b",
            start=berlin(3, 24, 10),
            rule="FREQ=WEEKLY;COUNT=5",
        )
        self.assertEqual(self.shown(), ["03-16 09 a", "03-24 10 b", "03-31 10 b", "04-14 10 b"])

    def test_all_move_with_their_exceptions(self):
        self.create("FREQ=WEEKLY;BYDAY=MO;UNTIL=20260406")
        self.update(berlin(3, 23), "this", title="b")
        self.delete(berlin(3, 30), "this")
        self.update(berlin(4, 6), "all", title="a", start=berlin(4, 8, 15))
        self.assertEqual(self.shown(), ["03-18 15 a", "03-25 15 b", "04-08 15 a"])

    def test_a_new_end_for_all_moves_no_start(self):
        self.name = "a.ics"
        dates = "RRULE:FREQ=WEEKLY;COUNT=2", "RDATE;TZID=Europe/Berlin:20260401T170000"
        self.do(
            self.view.put(
                "a.ics", event("DTSTART;TZID=Europe/Berlin:20260316T090000", "SUMMARY:a", *dates)
            )
        )
        self.update(berlin(3, 23), "this", start=berlin(3, 24, 11), end=berlin(3, 24, 12))
        item = self.update(berlin(3, 23), "all", end=berlin(3, 24, 13))
        self.assertEqual(self.shown(), ["03-16 09 a", "03-24 11 a", "04-01 17 a"])
        self.assertEqual(item.content.find("").end, berlin(3, 16, 11))

    def test_monthly_series_moves_to_another_weekday(self):
        self.create("FREQ=MONTHLY;BYDAY=2TU;UNTIL=20260512", berlin(3, 10))
        self.delete(berlin(4, 14), "this")
        self.update(berlin(5, 12), "all", start=berlin(5, 8))
        self.assertEqual(self.shown(), ["03-13 09 a", "05-08 09 a"])

    def test_series_becomes_all_day_and_then_single(self):
        self.create()
        self.delete(berlin(3, 23), "this")
        self.update(berlin(3, 16), "all", start=date(2026, 3, 16))
        self.assertEqual(self.shown(), ["03-16 00 a", "03-30 00 a", "04-06 00 a"])
        self.update(date(2026, 3, 30), "all", rule="")
        self.assertEqual(self.shown(), ["03-30 00 a"])

    def test_new_rule_drops_overrides_without_an_occurrence(self):
        self.create()
        self.update(berlin(3, 23), "this", title="b")
        self.update(berlin(3, 30), "this", title="c")
        self.update(None, "all", rule="FREQ=WEEKLY;INTERVAL=2;COUNT=2")
        self.assertEqual(self.shown(), ["03-16 09 a", "03-30 09 c"])

    def test_deleting_the_last_occurrences_deletes_the_object(self):
        self.create()
        self.delete(berlin(3, 23), "following")
        self.assertEqual(self.shown(), ["03-16 09 a"])
        self.delete(berlin(3, 16), "this")
        self.assertEqual(self.do(listed(self.view.entries())), [])

    def test_this_one_leaves_a_range_to_the_following(self):
        self.name = "a.ics"
        master = component("DTSTART:20260105T090000Z", "RRULE:FREQ=DAILY;COUNT=4", "SUMMARY:a")
        later = component(
            "RECURRENCE-ID;RANGE=THISANDFUTURE:20260106T090000Z",
            "DTSTART:20260106T110000Z",
            "SUMMARY:b",
        )
        self.do(self.view.put("a.ics", CalendarObject(ics(master, later))))
        self.update(datetime(2026, 1, 6, 9, tzinfo=UTC), "this", title="c")
        self.assertEqual(self.shown(), ["01-05 09 a", "01-06 11 c", "01-07 11 b", "01-08 11 b"])

    def test_time_with_an_offset_keeps_the_zone(self):
        self.create()
        self.update(None, "all", start=datetime(2026, 3, 16, 9, tzinfo=UTC))
        self.assertEqual(self.shown(), ["03-16 10 a", "03-23 10 a", "03-30 10 a", "04-06 10 a"])

    def test_move_to_another_calendar(self):
        item, other = self.create(""), self.do(self.calendars.create("ann", "Other"))
        self.do(self.editor.update(self.view, item.name, EventFields(title="b"), target=other))
        self.assertEqual((self.shown(), self.shown(other)), ([], ["03-16 09 b"]))

    def test_refusals(self):
        item = self.create()
        for fields in (
            {"end": berlin(3, 15)},
            {"end": date(2026, 3, 17)},
            {"rule": "FREQ=DAILY;UNTIL=20250101"},
            {"attendees": [Attendee("kim\r\nX:y@example.org")]},
        ):
            self.assertRaises(BadEvent, self.update, None, "all", **fields)
        stale = self.editor.update(self.view, item.name, EventFields("b"), etag="old")
        self.assertRaises(ObjectChanged, self.do, stale)
