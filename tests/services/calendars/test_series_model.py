"""Random edits of a series with an attendee, compared with a model that knows no recurrence rules.

The model is a plain list of occurrences, which dateutil expands once. The attendee's calendar is compared
with what the organizer's says about the attendee.
"""

from dataclasses import dataclass
from datetime import datetime, time, timedelta
from zoneinfo import ZoneInfo

from dateutil.rrule import rrulestr
from hypothesis import example, given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.fields import Attendee, EventFields, attendees_of
from tests.services.calendars.invitations import YEAR, InvitationCase

HOUR = timedelta(hours=1)
# The clocks of all these zones change during the series, at different times.
ZONES = ("Europe/Berlin", "America/New_York", "Australia/Sydney")
FIRST = datetime(2027, 3, 22, 9)  # a Monday
RULES = (
    "FREQ=DAILY;COUNT=9",
    "FREQ=DAILY;INTERVAL=3;UNTIL=20270410",
    "FREQ=WEEKLY;COUNT=5",
    "FREQ=WEEKLY;BYDAY=MO,WE,SA;UNTIL=20270411",
    "FREQ=WEEKLY;INTERVAL=2;BYDAY=MO,FR;COUNT=6",
)


@dataclass(frozen=True)
class Edit:
    """The organizer changes an occurrence. What is None or 0 stays."""

    number: int
    scope: str
    days: int = 0
    hour: int | None = None
    hours: int | None = None
    title: str | None = None


@dataclass(frozen=True)
class Deletion:
    user: str
    number: int
    scope: str


@dataclass(frozen=True)
class Answer:
    number: int
    scope: str
    answer: str


NUMBERS, SCOPES = st.integers(0, 8), st.sampled_from(["this", "following", "all"])
STEPS = st.one_of(
    st.builds(
        Edit,
        NUMBERS,
        SCOPES,
        st.just(0) | st.integers(-3, 3),
        st.none() | st.integers(6, 20),
        st.none() | st.integers(1, 3),
        st.none() | st.sampled_from("bcd"),
    ),
    st.builds(Edit, NUMBERS, SCOPES, title=st.sampled_from("bcd")),
    st.builds(
        Deletion, st.sampled_from(["ada", "bob"]), NUMBERS, st.sampled_from(["this", "following"])
    ),
    st.builds(
        Answer,
        NUMBERS,
        st.sampled_from(["this", "all"]),
        st.sampled_from(["ACCEPTED", "TENTATIVE"]),
    ),
)


@dataclass
class Slot:
    """An occurrence. `usual` are the start and length that its series gives it."""

    uid: str
    usual: tuple[datetime, timedelta]
    times: tuple[datetime, timedelta]
    title: str = "a"


class Model:
    def __init__(self, rule, uid):
        whole_day = rule.replace("UNTIL=20270410", "UNTIL=20270410T235959")
        self.slots = [Slot(uid, (x, HOUR), (x, HOUR)) for x in rrulestr(whole_day, dtstart=FIRST)]

    def reached(self, chosen, scope):
        series = [each for each in self.slots if each.uid == chosen.uid]
        if scope == "following":
            return [each for each in series if each.usual[0] >= chosen.usual[0]]
        return series if scope == "all" else [chosen]

    def edit(self, chosen, step, uid):
        (start, length), title = chosen.times, chosen.title
        new_start, new_length = times_after(chosen, step)
        for each in self.reached(chosen, step.scope):
            each.uid = uid
            if step.title not in (None, title):
                each.title = step.title
            if step.scope != "this":
                day = each.usual[0].date() + timedelta(days=step.days)
                clock = each.usual[0].time() if new_start.hour == start.hour else new_start.time()
                usual = (
                    datetime.combine(day, clock),
                    each.usual[1] if new_length == length else new_length,
                )
                each.times = usual if each.times == each.usual else each.times
                each.usual = usual
        chosen.times = new_start, new_length

    def delete(self, chosen, scope):
        gone = list(map(id, self.reached(chosen, scope)))
        self.slots = [each for each in self.slots if id(each) not in gone]


def times_after(slot, step):
    start, length = slot.times
    day = start.date() + timedelta(days=step.days)
    clock = start.time() if step.hour is None else time(step.hour)
    return datetime.combine(day, clock), length if step.hours is None else step.hours * HOUR


class Trial(InvitationCase):
    """ada organizes, and bob attends."""

    async def play(self, rule, zone, steps):
        await self.setUp()
        self.editor, self.zone = self.cloud.feature(CalendarsFeature).editor, ZoneInfo(zone)
        people = [Attendee(self.address("bob"))]
        fields = EventFields("a", FIRST.replace(tzinfo=self.zone), rule=rule, attendees=people)
        item = await self.editor.create(await self.cloud.calendars.open("ada"), fields)
        self.model = Model(rule, item.uid)
        await self.take(Answer(0, "all", "ACCEPTED"))
        for step in steps:
            if self.model.slots:
                self.clock.advance(60)
                await self.take(step)
                await self.compare()

    async def shown(self, user):
        """Return a user's occurrences by their UIDs and original starts."""
        found = await (await self.cloud.calendars.open(user)).occurrences(*YEAR)
        return {
            (x.item.uid, self.local(x.occurrence.original)): x
            for x in found
            if x.occurrence.component.word("STATUS") != "CANCELLED"
        }

    def local(self, value):
        return value.astimezone(self.zone).replace(tzinfo=None)

    async def take(self, step):
        slot = self.model.slots[step.number % len(self.model.slots)]
        user = "ada" if isinstance(step, Edit) else getattr(step, "user", "bob")
        view = await self.cloud.calendars.open(user)
        if (shown := (await self.shown(user)).get((slot.uid, slot.usual[0]))) is None:
            return
        name, key = shown.item.name, shown.occurrence.key
        if isinstance(step, Answer):
            await self.scheduling.answer(view, name, step.answer, key * (step.scope == "this"))
        elif isinstance(step, Deletion):
            await self.editor.delete(view, name, key=key, scope=step.scope)
            if user == "ada":
                self.model.delete(slot, step.scope)
        else:
            start, length = times_after(slot, step)
            start = start.replace(tzinfo=self.zone)
            fields = EventFields(step.title or slot.title, start, start + length)
            item = await self.editor.update(view, name, fields, key=key, scope=step.scope)
            self.model.edit(slot, step, item.uid)

    def facts(self, shown):
        start, end = self.local(shown.occurrence.start), self.local(shown.occurrence.end)
        return (start, end - start), shown.occurrence.component.text("SUMMARY")

    def answer_of(self, shown):
        people = attendees_of(shown.occurrence.component)
        return next(each.status for each in people if each.address == self.address("bob"))

    async def compare(self):
        organized, attended = await self.shown("ada"), await self.shown("bob")
        self.assertEqual(
            {key: self.facts(each) for key, each in organized.items()},
            {(x.uid, x.usual[0]): (x.times, x.title) for x in self.model.slots},
        )
        self.assertEqual(self.not_declined(attended), self.not_declined(organized))

    def not_declined(self, shown):
        answered = {key: (self.facts(x), self.answer_of(x)) for key, x in shown.items()}
        return {key: each for key, each in answered.items() if each[1] != "DECLINED"}


class SeriesModelTests(SynchronousTestCase):
    @settings(database=None)
    @given(st.sampled_from(RULES), st.sampled_from(ZONES), st.lists(STEPS, min_size=2, max_size=6))
    @example(RULES[2], ZONES[0], [Edit(1, "this", hour=14), Edit(1, "all", hours=2)])
    @example(RULES[2], ZONES[0], [Edit(1, "this", hour=14, hours=3), Edit(1, "all", days=1)])
    @example(RULES[2], ZONES[0], [Deletion("bob", 2, "following"), Edit(0, "all", title="b")])
    def test_organizer_and_attendee_see_what_the_model_says(self, rule, zone, steps):
        self.successResultOf(Trial().play(rule, zone, steps))
