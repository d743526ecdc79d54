"""Anniversaries in the index by time."""

from datetime import UTC, date, timedelta
from zoneinfo import ZoneInfo

from penncloud.services.calendars.ical.times import DAY_S, instant
from tests.services.calendars.case import CalendarCase, at, event, listed

_YEARLY = "RRULE:FREQ=YEARLY"
_SERIES = [
    *((f"DTSTART:2000{day}", _YEARLY) for day in ("0101", "0228", "0229", "0301", "1231")),
    ("DTSTART:20000229", f"{_YEARLY};BYMONTH=2;BYMONTHDAY=-1"),
    ("DTSTART:20000101", f"{_YEARLY};COUNT=28"),
    ("DTSTART:20000101", f"{_YEARLY};BYMONTH=1,3"),
    ("DTSTART:20000601", f"{_YEARLY};BYMONTH=3"),
    ("DTSTART:20000601", _YEARLY, "RDATE:20280301"),
    ("DTSTART:20001220", "DTEND:20010102", _YEARLY),
    ("DTSTART:20001231T233000", _YEARLY),
    ("DTSTART;TZID=Pacific/Kiritimati:20000101T000000", _YEARLY),
    ("DTSTART;TZID=Pacific/Pago_Pago:20001231T230000", "DURATION:PT1H", _YEARLY),
    ("DTSTART:20000601", "RRULE:FREQ=MONTHLY"),
]


class AnniversaryTests(CalendarCase):
    def add_birthdays(self, days):
        for number in days:
            day = date(1990, 1, 1) + timedelta(number)
            put = self.view.as_put(f"{number}", event(f"DTSTART:{day}", _YEARLY, uid=str(day)))
            self.do(self.view.write([put]))

    def cells_of_new_year(self):
        self.table.cost.clear()
        found = self.do(self.view.occurrences(at("20260101"), at("20260102")))
        self.assertEqual([each.item.name for each in found], ["0"])
        return self.table.cost["cells"]

    def test_index_finds_what_the_rules_give(self):
        events = {str(i): event(*lines, uid=str(i)) for i, lines in enumerate(_SERIES)}
        for name, content in events.items():
            self.do(self.view.put(name, content))
        firsts = date(2027, 2, 27), date(2027, 12, 30), date(2028, 2, 27)
        for zone in UTC, ZoneInfo("Pacific/Kiritimati"), ZoneInfo("Pacific/Pago_Pago"):
            for day in (first + timedelta(i) for first in firsts for i in range(5)):
                for days in 0.1, 1, 307, 365:
                    span = instant(day, zone), instant(day, zone) + days * DAY_S, zone
                    found = {each.name for each in self.do(listed(self.view.between(*span)))}
                    expected = {name for name, x in events.items() if x.overlaps(*span)}
                    self.assertEqual(found, expected, (day, days, zone))

    def test_day_reads_no_birthdays_of_other_days(self):
        self.add_birthdays(range(5))
        few = self.cells_of_new_year()
        self.add_birthdays(range(5, 50))
        self.assertEqual(self.cells_of_new_year(), few)
