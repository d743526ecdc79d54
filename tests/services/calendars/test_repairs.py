"""An import of events repairs what it can, and names each guess with its line."""

import contextlib

from hypothesis import given, settings, strategies

from penncloud.services.calendars.ical.calendar_files import read_sent
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.importing import import_file
from penncloud.services.collections.collections import BadObject
from penncloud.services.collections.file_ledger import FileLedger
from tests.services.calendars.case import CalendarCase, at, component, ics, starts

TEN_PM = "DTSTART:20270304T220000Z"
EASTERN = "(UTC-05:00) Eastern Time (US & Canada)"
ODD_LINES = strategies.tuples(
    strategies.sampled_from(
        ["DTSTART", "DTEND", "EXDATE", "RECURRENCE-ID", "RRULE", "DURATION", " BEGIN", "END", "UID"]
    ),
    strategies.sampled_from([":", f";TZID={EASTERN}:", ";TZID=Asia/Tokyo:", "\1"]),
    strategies.sampled_from(
        [
            "",
            "VEVENT",
            "PT1D",
            "20270304",
            "20270304T0100Z",
            "0001-01-01T00:00+14:00",
            "9999-12-31 24:00-12",
            "FREQ=DAILY;INTERVAL=0;UNTIL=2028-01-01T00:00+01",
        ]
    ),
).map("".join)


class RepairTests(CalendarCase):
    def load(self, data):
        """Return the event with the UID `one`, and the notes. Its given lines begin at line 5."""
        view = self.do(self.calendars.create("ann", "Imported"))
        self.do(import_file(self.calendars, "ann", data, ledger := FileLedger(), view))
        self.assertEqual(ledger.problems, [])
        return self.do(view.find("one")).content, ledger.remarks

    def test_other_event_with_a_stored_uid_is_named(self):
        def notes(*lines):
            ledger = FileLedger()
            self.do(import_file(self.calendars, "ann", ics(component(*lines)), ledger))
            return ledger.remarks

        self.assertEqual(notes(TEN_PM), [])
        self.assertEqual(notes(TEN_PM, "DTSTAMP:20270101T000000Z"), [])
        for lines in (["DTSTART:20270304T090000Z"], [TEN_PM, "SUMMARY:Other"]):
            self.assertRegex("".join(notes(*lines)), "Line 3: an event is left out, because")

    def test_night_ends_on_the_next_day(self):
        content, notes = self.load(ics(component(TEN_PM, "DTEND:20270304T010000Z", "SUMMARY:x")))
        self.assertEqual(content.bounds, (at("20270304T2200"), at("20270305T0100")))
        self.assertRegex(*notes, "Line 6: “x” of 2027-03-04 ends before its start.*next day")

    def test_times_of_other_standards_are_converted(self):
        for line in (
            "DTSTART:2027-03-04T09:00:00+01:00",
            "DTSTART:20270304T030000-0500",
            "DTSTART:2027-03-04T08:00:00.000Z",
            "DTSTART:2027-03-03T24:00-08",
            "DTSTART;TZID=Europe/Berlin:2027-03-04 09:00:00",
            "DTSTART;TZID=Asia/Tokyo:2027-03-04T09:00:00+01:00",
            f"DTSTART;TZID={EASTERN}:20270304T030000",
        ):
            content, (note,) = self.load(ics(component(line)))
            self.assertEqual((content.bounds[0], note[:7]), (at("20270304T0800"), "Line 5:"), line)

    def test_series_with_an_offset_keeps_its_weekday(self):
        lines = "DTSTART:2027-03-04T08:00:00+09:00", "RRULE:FREQ=WEEKLY;BYDAY=TH;COUNT=2"
        content, _ = self.load(ics(component(*lines)))
        self.assertEqual(starts(content), ["2027-03-04 08:00", "2027-03-11 08:00"])

    def test_each_repair_of_a_line_is_named(self):
        for lines, stored, note in (
            ("DTEND:20270304T210000Z", "DTSTART:20270304T210000Z", "Line 6: .*swapped"),
            ("DTEND:", f"{TEN_PM}\r\nEND", "Line 6: an empty DTEND"),
            ("DURATION:PT2D", "DURATION:P2D", "Line 6: “PT2D” is read as “P2D”"),
            ("DTEND:20270305T000000Z\nDURATION:PT0S", "Z\r\nEND", "Line 7: a DURATION"),
            ("RRULE:FREQ=WEEKLY\\;INTERVAL=0", "RRULE:FREQ=WEEKLY\r", "Line 6: .*is read as"),
            ("SUMMARY:a\n b\n\nLOCATION:c\2d", "LOCATION:cd", "Line 9: control characters"),
            ("SUMMARY:a\nb c", "SUMMARY:a\\nb c", "Line 7: a line that is not a property"),
            ("SUMMARY:a\nSUMMARY:b", "SUMMARY:a", "Line 7: only the first SUMMARY"),
            ("SUMMARY:Café", "SUMMARY:Café", "read as Windows-1252: “Café”"),
            ("BEGIN:VALARM\nEND:VALRM", "END:VALARM", "Line 7: this is read as END:VALARM"),
        ):
            content, (found,) = self.load(ics(component(TEN_PM, lines)).decode().encode("cp1252"))
            self.assertIn(stored, content.data.decode())
            self.assertRegex(found, note)

    def test_what_is_left_out_or_renamed_is_named(self):
        for other, note in (
            (component(TEN_PM, "SEQUENCE:1"), "Line 3: a duplicate or an older version"),
            (component(TEN_PM, "SUMMARY:b"), "Line 7: an event with a duplicate UID"),
            (component(TEN_PM, uid=""), "Line 7: an event without a UID"),
            (component(kind="VFREEBUSY"), "Line 7: a VFREEBUSY is left out"),
            (component(TEN_PM)[1:], "Lines 7-8: a line outside of the events"),
            (["X-WR-TIMEZONE:Mars"], "Line 7: the unknown time zone “Mars”"),
        ):
            self.assertIn(note, self.load(ics(component(TEN_PM), other))[1][0])
        self.assertIn("cut off", self.load(ics(component(TEN_PM))[:-15])[1][0])

    def test_indented_template_is_read_with_its_folds(self):
        data = ics(component(TEN_PM, "SUMMARY:a", " B:c")).replace(b"\n", b"\n    ")
        content, (note,) = self.load(data)
        self.assertEqual((content.main.text("SUMMARY"), note[:15]), ("aB:c", "Lines 2-6, 8-9:"))

    def test_notes_of_a_large_file_are_bounded(self):
        _, notes = self.load(ics(component(TEN_PM), ["junk"] * 20_005))
        self.assertEqual((notes[0][:14], notes[1:]), ("Lines 7-20006:", ["More notes: 5."]))

    def test_work_for_the_definitions_of_zones_is_bounded(self):
        lines = [f'EXDATE;TZID="{EASTERN} {number}":20270101T000000' for number in range(30)]
        content, _ = self.load(ics(component(TEN_PM, *lines)))
        self.assertEqual(len(content.calendar.named("VTIMEZONE")), 20)

    def test_sound_file_has_no_notes(self):
        content, notes = self.load(ics(component(TEN_PM, "SUMMARY:" + "é" * 33, " END:VEVENT")))
        self.assertEqual((content.main.text("SUMMARY"), notes), ("é" * 33 + "END:VEVENT", []))

    def test_whatever_is_repaired_needs_no_repair_when_it_is_read_again(self):
        @settings(max_examples=150, derandomize=True, deadline=None)
        @given(strategies.lists(ODD_LINES, max_size=4))
        def check(lines):
            content, data = None, ics(component(*lines, TEN_PM))
            with contextlib.suppress(BadObject):
                content = self.do(read_sent(self.cloud.environment, data, "spare"))
            if content:
                CalendarObject(content.data).check()

        check()
