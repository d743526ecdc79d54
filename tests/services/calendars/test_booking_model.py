"""Visitors book at once on two frontends, which crash, and a model says which slots are free.

The model shares no code with the service. It reads the wall clock of every quarter hour, and keeps its own
list of events.
"""

import random
import re
from datetime import UTC, date, datetime, timedelta
from zoneinfo import ZoneInfo

from attrs import define
from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import Cluster
from penncloud.services.calendars.booking.feature import BookingFeature
from penncloud.services.calendars.booking.slots import CLAIM_S, SlotTaken
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.series_changes import set_times
from penncloud.services.calendars.scheduling.versions import draft_of
from penncloud.services.cloud import Cloud
from penncloud.store.table import Unavailable
from tests.harness.jobs import run_due_jobs
from tests.harness.memory_table import MemoryTable
from tests.services.calendars.case import component, ics
from tests.services.leaving_world import LeavingWorld
from tests.tiers import second_tier

QUARTER_S = 900
DAY_S = 86_400
HORIZON_DAYS = 3
INSTRUMENTS = ("microscope", "centrifuge")
HOURS = ("0-4, 23-24", "01-02:30", "02:15-05, 22-24", "22:30-03:15")
# Each zone changes its clocks within two days of the date. Lord Howe moves them by half an hour.
CHANGES = (
    ("Europe/Berlin", "2024-03-30"),
    ("Europe/Berlin", "2024-10-26"),
    ("America/New_York", "2024-11-02"),
    ("Australia/Lord_Howe", "2024-10-04"),
    ("America/Santiago", "2024-09-07"),
    ("America/Santiago", "2024-04-05"),
)


class Frontend:
    """One server's way to the store. Its calls take random times, and it can die after some writes."""

    def __init__(self, world, generator):
        self._world, self._random = world, generator
        self.writes_left, self.is_dead = None, False
        self.cloud = Cloud(self, world.environment, Cluster())
        self.booking = self.cloud.feature(BookingFeature)

    def __getattr__(self, name):
        method = getattr(self._world.table, name)
        if not name.startswith(("get", "scan", "put", "mutate", "delete")):
            return method

        async def call(*arguments, **options):
            pause = Deferred()
            self._world.clock.callLater(self._random.random() / 1000, pause.callback, None)
            await pause
            if self.is_dead:
                raise Unavailable("killed")
            result = await method(*arguments, **options)
            if self.writes_left is not None and not name.startswith(("get", "scan")):
                self.writes_left -= 1
                if not self.writes_left:
                    self.is_dead = True
                    raise Unavailable("killed")
            return result

        return call


@define
class Event:
    owner: str
    start: int
    end: int
    page: object = None


def needs_of(page):
    """Return the people and things that a booking occupies."""
    if page.settings.room in INSTRUMENTS:
        return {page.settings.room}
    return {page.owner, page.settings.room} - {""}


def gap_between(page, event):
    pages = [page, event.page] if event.page else [page]
    return 60 * max(each.settings.buffer_minutes for each in pages)


def model_slots(page, events, now, without=None):
    """Return the free starts. A booking that is moved, `without`, keeps its length."""
    settings, zone = page.settings, ZoneInfo(page.settings.time_zone)
    length, buffer = settings.duration_minutes * 60, settings.buffer_minutes * 60
    step = length + buffer
    length = without.end - without.start if without else length
    others = [each for each in events if each is not without]
    blocking = [x for x in others if needs_of(page) & (needs_of(x.page) if x.page else {x.owner})]
    today = datetime.fromtimestamp(now, zone).date().toordinal()
    first = int(now) // QUARTER_S * QUARTER_S - 2 * DAY_S
    clock = []
    for tick in range(first, first + (HORIZON_DAYS + 5) * DAY_S, QUARTER_S):
        local = datetime.fromtimestamp(tick, zone)
        clock.append((tick, local.toordinal() * 1440 + local.hour * 60 + local.minute))
    booked_days = [
        datetime.fromtimestamp(x.start, zone).toordinal() for x in others if x.page is page
    ]
    special = {date.fromisoformat(each[:10]).toordinal(): each[10:] for each in settings.dates}
    free = set()
    for day in range(today - 1, today + HORIZON_DAYS + 1):
        hours = special.get(day, settings.hours[(day - 1) % 7])
        for period in re.findall(r"(..):(..)-(..):(..)", hours):
            opens, closes = (day * 1440 + int(h) * 60 + int(m) for h, m in (period[:2], period[2:]))
            start, closing = (
                next(tick for tick, shown in clock if shown >= each)
                for each in (opens, closes if closes > opens else closes + 1440)
            )
            while start + length <= closing:
                own_day = datetime.fromtimestamp(start, zone).toordinal()
                is_full = 0 < settings.daily_limit <= booked_days.count(own_day)
                is_clear = all(
                    max(start - x.end, x.start - start - length) >= gap_between(page, x)
                    for x in blocking
                )
                is_offered = start >= now + settings.notice_hours * 3600
                if is_clear and is_offered and not is_full and own_day <= today + HORIZON_DAYS:
                    free.add(start)
                start += step
    return sorted(free)


class Run:
    def __init__(self, case, seed):
        self.case, self.random = case, random.Random(seed)
        self.zone, day = CHANGES[seed % len(CHANGES)]
        self.world = LeavingWorld(MemoryTable(), seed)
        self.do, self.cloud, self.now = self.world.run, self.world.cloud, self.world.environment.now
        self.world.clock.advance(datetime.fromisoformat(f"{day}T00:01Z").timestamp() - self.now())
        self.booking = self.cloud.feature(BookingFeature)
        self.events, self.booked, self.number = [], {}, 0
        self.outcomes = set()
        for name in ("ada", "bob"):
            self.do(self.cloud.accounts.create_without_password(name))
        self.do(self.cloud.scheduling.rooms.put("admin", "laser"))
        for name in INSTRUMENTS:
            self.do(self.cloud.scheduling.rooms.put("admin", name, kind="instrument"))
        self.do(self.cloud.groups.create("lab", members=["ada", "bob"]))
        self.do(self.cloud.groups.update("lab", has_calendar=True, managers=["ada"]))
        self.today = date.fromisoformat(day)
        second = self.do(self.cloud.calendars.create("ada", "Second")).key
        self.pages = [
            self.new_page("ada", "default", ""),
            self.new_page("ada", second, "laser"),
            self.new_page("bob", "default", "laser"),
            self.new_page("ada", "lab~default", "microscope"),
            self.new_page("ada", "lab~default", "centrifuge"),
            self.new_page("bob", "default", "microscope"),
        ]

    def new_page(self, owner, calendar, room):
        choice = self.random.choice
        settings = {
            "title": "Hours",
            "time_zone": self.zone,
            "hours": tuple(choice(HOURS) for _ in range(7)),
            "dates": (f"{self.today + timedelta(choice((1, 2)))} {choice(('', '10-13'))}",),
            "duration_minutes": choice((30, 45, 60)),
            "buffer_minutes": choice((0, 15, 45)),
            "notice_hours": choice((0, 5)),
            "horizon_days": HORIZON_DAYS,
            "daily_limit": choice((0, 2)),
            "room": room,
        }
        return self.do(self.booking.pages.create(owner, calendar, settings))

    def free(self, page, without=None):
        return model_slots(page, self.events, self.now(), without)

    def request(self, page, start):
        """Return the secret in the mail to a new visitor."""
        self.number += 1
        opened = self.do(self.booking.pages.open_link(page.owner, page.secret))
        address = f"v{self.number}@example.org"
        self.do(
            self.booking.bookings.request(
                opened, start, name="Kim", address=address, time_zone=self.zone, client="192.0.2.1"
            )
        )
        return self.do(secret_mailed_to(self.cloud, address))

    def race(self):
        """Let two visitors, who may have a booking already, take slots that are as close as possible."""
        tries, near = [], None
        for page in self.random.choices(self.pages, k=2):
            movable = [key for key, x in self.booked.items() if x.page is page and self.is_ahead(x)]
            movable = [key for key in movable if key not in [each[1] for each in tries]]
            secret = self.random.choice(movable) if movable and self.random.random() < 0.4 else None
            old = self.booked.get(secret)
            free = [
                x
                for x in self.free(page, old)
                if x > self.now() + 60 and not (old and x == old.start)
            ]
            if free:
                near = near or self.random.choice(free)
                start = min(free, key=lambda each: abs(each - near))
                tries.append((page, secret or self.request(page, start), start))
        frontends = [Frontend(self.world, self.random) for _ in tries]
        if has_crash := bool(tries) and self.random.random() < 0.5:
            self.random.choice(frontends).writes_left = self.random.randint(1, 8)
        running = [
            Deferred.fromCoroutine(book(x, *y)) for x, y in zip(frontends, tries, strict=True)
        ]
        results = [self.do(wait_for(each)) for each in running]
        self.outcomes.update(results)
        self.settle(tries, results, has_crash)

    def settle(self, tries, results, has_crash):
        """Add the successful attempts to the model, in an order in which each found its slot free."""
        won = []
        for (page, secret, start), result in zip(tries, results, strict=True):
            visit = self.do(self.booking.visits.open(page.owner, secret))
            is_booked = (visit.state, visit.start_s) == ("confirmed", start)
            if result != "crashed":
                self.case.assertEqual(is_booked, result == "booked")
            if is_booked:
                won.append((page, secret, start))
        if tries and not has_crash:
            self.case.assertTrue(won, "both visitors were refused")
        while won:
            possible = [x for x in won if x[2] in self.free(x[0], self.booked.get(x[1]))]
            self.case.assertTrue(possible, f"a taken slot was booked: {won}")
            won.remove(possible[0])
            page, secret, start = possible[0]
            old = self.booked.get(secret)
            length = old.end - old.start if old else page.settings.duration_minutes * 60
            self.forget(secret)
            self.booked[secret] = Event(page.owner, start, start + length, page)
            self.events.append(self.booked[secret])
        if has_crash:
            self.world.clock.advance(180)
            self.do(run_due_jobs(self.cloud.jobs, self.world.table, self.world.environment))
            self.world.clock.advance(CLAIM_S)

    def is_ahead(self, event):
        return event.start > self.now() + 60

    def forget(self, secret):
        old = self.booked.pop(secret, None)
        self.events = [each for each in self.events if each is not old]

    def add_event(self):
        """Store an event on another frontend, as a CalDAV PUT does."""
        page = self.random.choice([each for each in self.pages if each.owner != "lab"])
        start = self.random.choice(self.free(page) or [int(self.now())]) + self.random.choice(
            (-600, 600)
        )
        end, self.number = start + 1200, self.number + 1
        times = (f"{datetime.fromtimestamp(each, UTC):%Y%m%dT%H%M%SZ}" for each in (start, end))
        lines = map(":".join, zip(("DTSTART", "DTEND"), times, strict=True))
        content = CalendarObject(ics(component(*lines, uid=f"e{self.number}")))
        view = self.do(Frontend(self.world, self.random).cloud.calendars.open(page.owner))
        self.do(view.put(f"{self.number}.ics", content))
        self.events.append(Event(page.owner, start, end))

    def remove_booking(self):
        if secrets := [key for key, each in self.booked.items() if self.is_ahead(each)]:
            secret = self.random.choice(secrets)
            visit = self.do(self.booking.visits.open(self.booked[secret].owner, secret))
            view, item = visit.event
            by_visitor = self.random.random() < 0.5
            self.do(self.booking.bookings.cancel(visit) if by_visitor else view.delete(item.name))
            self.forget(secret)

    def extend_booking(self):
        """Make a booking without a room longer, as its owner can."""
        secrets = [
            k for k, x in self.booked.items() if self.is_ahead(x) and not x.page.settings.room
        ]
        if secrets:
            event = self.booked[secret := self.random.choice(secrets)]
            event.end += QUARTER_S
            view, item = self.do(self.booking.visits.open(event.owner, secret)).event
            draft = draft_of(item.content)
            set_times(
                draft.main, *(datetime.fromtimestamp(x, UTC) for x in (event.start, event.end))
            )
            self.do(view.put(item.name, CalendarObject.build(draft.calendar)))

    def step(self):
        others = self.add_event, self.remove_booking, self.extend_booking
        self.random.choice((self.race,) * 4 + others)()
        for page in self.pages:
            found = self.do(self.booking.slots.free(page, 0, self.now() + 9 * DAY_S))
            self.case.assertEqual(found, self.free(page))


async def secret_mailed_to(cloud, address):
    async for item in cloud.mail.queue.all():
        raw = (await cloud.mail.bodies.read_all(item.message_id, 10**6)).replace(b"=\r\n", b"")
        if address.encode() in raw and (found := re.search(rb"/booking/([0-9a-f]{32})", raw)):
            return found[1].decode()
    raise AssertionError(f"{address} got no link")


async def book(frontend, page, secret, start):
    bookings, visits = frontend.booking.bookings, frontend.booking.visits
    try:
        await bookings.book(await visits.open(page.owner, secret), start)
    except SlotTaken:
        return "refused"
    except Unavailable:
        return "crashed"
    return "booked"


async def wait_for(deferred):
    return await deferred


class ModelTests(SynchronousTestCase):
    def check(self, seeds, steps):
        outcomes = set()
        for seed in seeds:
            run = Run(self, seed)
            for _ in range(steps):
                run.step()
            outcomes |= run.outcomes
        self.assertEqual(outcomes, {"booked", "refused", "crashed"})

    def test_slots_match_the_model(self):
        self.check([1], 12)

    @second_tier
    def test_slots_match_the_model_for_all_changes_of_the_clocks(self):
        self.check(range(2, 14), 12)
