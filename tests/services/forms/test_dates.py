"""Polls for a date, with calendars on a table in memory."""

from datetime import UTC, date, datetime
from itertools import count
from random import Random
from zoneinfo import ZoneInfo

from twisted.internet.defer import Deferred

from penncloud.services.base.rights import NotAllowed
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.fields import EventFields, attendees_of
from penncloud.services.cooperation import CalendarMailer, CannotPlan
from penncloud.services.forms.dates import offered_time
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.forms.questions import BadForm
from penncloud.store.table import Unavailable
from tests.harness.jobs import run_due_jobs
from tests.services.forms.case import FormsCase

BERLIN, HONOLULU = ZoneInfo("Europe/Berlin"), ZoneInfo("Pacific/Honolulu")


class DateCase(FormsCase):
    def setUp(self):
        super().setUp()
        self.dates, self.mails = self.feature.dates, {}

        async def send(_self, user, token, sender, recipient, *, subject, text, calendar, **_):
            self.mails.setdefault(
                token, (recipient.address, f"{recipient} {subject} {text} {calendar}")
            )
            return ""

        self.patch(type(self.cloud.offered(CalendarMailer)), "send", send)

    def offer(self, *starts, **settings):
        times = [offered_time(each, BERLIN) for each in starts]
        self.form = self.do(
            self.dates.create(
                "ada", {"title": "Retreat", "is_public": True, **settings}, times, BERLIN, ""
            )
        ).form

    def events(self, user):
        view = self.do(self.cloud.calendars.open(user))
        return [each.occurrence for each in self.do(view.occurrences(1.89e9, 1.93e9, UTC))]

    def recipients(self):
        return sorted(address for address, _ in self.mails.values())

    def run_later_jobs(self):
        for _ in range(2):
            self.clock.advance(3600)
            self.do(run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment))


class DateTests(DateCase):
    def test_times_stay_on_the_clock_when_it_changes(self):
        for day, in_utc in ((26, "05:30"), (27, "06:30"), (28, "06:30")):
            option = offered_time(f"2030-10-{day}T07:30", BERLIN, 90)
            self.assertRegex(option.text(BERLIN), "07:30.09:00$")
            self.assertIn(in_utc, option.text(UTC))
        self.assertRegex(offered_time("2030-10-27T02:30", BERLIN).text(BERLIN), r"\(CEST . CET\)")
        for impossible in ("2030-03-31T02:30", "2030-02-30", "9999-12-31", "soon"):
            self.assertRaises(BadForm, offered_time, impossible, BERLIN)

    def test_a_whole_day_is_the_same_day_everywhere(self):
        self.assertEqual(
            {offered_time("2030-10-27", BERLIN).text(x) for x in (BERLIN, HONOLULU)},
            {"Sun 27 Oct 2030"},
        )
        self.offer("2030-10-27")
        self.do(self.dates.choose(self.open(), "1"))
        self.assertEqual(
            [(x.start, x.end) for x in self.events("ada")],
            [(date(2030, 10, 27), date(2030, 10, 28))],
        )

    def test_conflicts_are_the_occurrences_that_overlap(self):
        view, start = (
            self.do(self.cloud.calendars.open("ada")),
            datetime(2030, 10, 1, 15, tzinfo=HONOLULU),
        )
        for fields in (
            EventFields("Choir", start, rule="FREQ=WEEKLY"),
            EventFields("Free", start, rule="FREQ=DAILY", is_busy=False),
            EventFields("Jubilee", date(2020, 12, 5), rule="FREQ=YEARLY"),
        ):
            self.do(self.cloud.feature(CalendarsFeature).editor.create(view, fields))
        expected = {
            "10-08T14:00": [],
            "10-08T14:30": ["Choir"],
            "10-08T16:00": [],
            "10-15": ["Choir"],
            "10-16": [],
            "12-05T23:00": ["Jubilee"],
        }
        times = [offered_time(f"2030-{each}", HONOLULU) for each in expected]
        self.assertEqual(
            list(self.do(self.dates.conflicts("ada", times, HONOLULU)).values()),
            list(expected.values()),
        )

    def test_a_stranger_reaches_nobody_with_text_and_no_group(self):
        self.do(self.cloud.groups.create("lab", members=["cyd", "dan"]))
        self.offer("2030-10-28T09:00")
        self.do(self.answer("bob", when=["1:yes"]))
        domain = self.cloud.cluster.domain
        addresses = (
            "eve@a.example",
            "Eve+2@a.example",
            "fay@b.example",
            "pills@c.example",
            f"lab@{domain}",
            "",
        )
        for number, address in enumerate(addresses):
            self.clock.advance(1)
            self.do(self.stranger(f"pills{number}", address, when=["1:maybe"]))
        form = self.do(
            self.dates.choose(self.open(), "1", ["fay@b.example", "other@b.example", ""])
        )
        self.run_later_jobs()
        self.assertEqual(self.recipients(), ["eve@a.example", "fay@b.example", "pills@c.example"])
        self.assertEqual(
            [x for x, text in self.mails.values() if "pills" in text], ["pills@c.example"]
        )
        self.assertEqual(
            [x for x, text in self.mails.values() if "bob@" in text], ["fay@b.example"]
        )
        self.assertNotIn(f"lab@{domain}", dict(self.around.mails.values()))
        [event] = self.events("bob")
        self.assertEqual(
            sorted(x.address[:3] for x in attendees_of(event.component)), ["ada", "bob", "fay"]
        )
        self.assertEqual(
            (event.start.isoformat(), len(form.event.unreached)), ("2030-10-28T09:00:00+01:00", 2)
        )

    def test_the_successor_of_a_name_is_not_invited(self):
        self.offer("2030-10-28")
        self.do(self.answer("bob", when=["1:yes"]))
        self.set_account("bob", tag="2")
        self.do(self.cloud.people.follow("bob"))
        self.do(self.dates.choose(self.open(), "1"))
        self.assertEqual(self.events("bob"), [])

    def test_the_first_choice_stays(self):
        self.offer("2030-10-28", "2030-10-29")
        access = self.open()
        self.do(self.dates.choose(access, "2"))
        self.failureResultOf(self.dates.choose(access, "1"), CannotPlan)
        self.failureResultOf(self.forms.set_closed(access, is_closed=False), NotAllowed)
        view, item = self.do(self.cloud.calendars.find("ada", self.open().form.event.uid))
        self.do(view.delete(item.name))
        self.do(self.dates.choose(access, "2"))
        self.assertEqual(self.events("ada"), [])

    def test_two_choices_at_once_make_one_event(self):
        for seed, second in enumerate("1212"):
            self.setUp()
            self.offer("2030-10-28", "2030-10-29")
            self.do(self.answer("bob", when=["1:yes"]))
            self.do(self.stranger("Eve", "eve@a.example", when=["1:yes"]))
            access, order = self.open(), Random(seed)
            self.table.hold = lambda _: True
            calls = [
                Deferred.fromCoroutine(
                    FormsFeature(self.cloud).dates.choose(access, each, ["eve@a.example"])
                )
                for each in ("1", second)
            ]
            while self.table.held:
                self.table.release_one(order.randrange(len(self.table.held)))
                self.clock.advance(0.01)
            self.table.hold = lambda _: False
            results = [self.do(each.addErrback(lambda x: x.trap(CannotPlan))) for each in calls]
            self.assertEqual(results.count(CannotPlan), int(second == "2"))
            self.assertEqual(
                (len(self.events("ada")), len(self.events("bob")), len(self.mails)), (1, 1, 1)
            )

    def test_a_job_completes_the_choice_after_a_failure_at_any_write(self):
        for writes in count():
            self.setUp()
            self.offer("2030-10-28T09:00")
            self.do(self.answer("bob", when=["1:yes"]))
            self.do(self.stranger("Eve", "eve@a.example", when=["1:yes"]))
            self.table.mutations_left = writes
            self.do(
                Deferred.fromCoroutine(self.dates.choose(self.open(), "1")).addErrback(
                    lambda x: x.trap(Unavailable)
                )
            )
            left, self.table.mutations_left = self.table.mutations_left, None
            self.run_later_jobs()
            counts = len(self.events("ada")), len(self.events("bob")), len(self.mails)
            self.assertEqual(counts, (1, 1, 1) if self.open().form.outcome else (0, 0, 0), writes)
            if left:
                break
        self.assertEqual(counts, (1, 1, 1))


class FullCalendarTests(DateCase):
    quota_bytes = 10_000

    def test_a_refused_event_takes_the_choice_back(self):
        self.offer("2030-10-28", description="x" * 6000)
        self.failureResultOf(self.dates.choose(self.open(), "1"), CannotPlan)
        self.assertEqual((self.open().form.outcome, self.open().form.event), ("", None))
