"""Subscriptions to external calendars (iCalendar feeds).

A subscription is a stored calendar whose `SOURCE` is a URL, so apps and pages read it like any other. If
a refresh fails, its events stay, and the reason is kept for the user.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import suppress
from datetime import datetime
from typing import Final
from urllib.parse import urlsplit

import msgspec
from twisted.internet.defer import Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout

from penncloud.platform.http.outside_http import Answer, RequestFailed
from penncloud.platform.i18n import Wording, message_of, tr, translate, trn, wording_of
from penncloud.platform.scheduling.awaiting import cancellable
from penncloud.platform.scheduling.wall_clock import is_ahead
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.parts import PAUSE_WHILE_OFF_S
from penncloud.services.base.rights import Manage
from penncloud.services.base.throttle import Limit
from penncloud.services.calendars.calendars import MAX_TITLE_CHARACTERS, Calendars
from penncloud.services.calendars.feeds import (
    BadSubscription,
    content_of,
    download,
    feed_url,
    is_page,
)
from penncloud.services.calendars.ical.calendar_files import CalendarFile, Unreadable
from penncloud.services.calendars.ical.components import clean_text
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.importing import mirror
from penncloud.services.calendars.view import COLOR, SOURCE, BusyTimes, CalendarView
from penncloud.services.collections.collections import BadObject, NoSuchCollection
from penncloud.services.common import Common
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.quotas import QuotaExceeded

REFRESH: Final = JobKind(
    "calendars-subscriptions",
    "Refreshes the external calendars that a user has subscribed to.",
    is_per_owner=True,
    runs=4,
)
MAX_SUBSCRIPTIONS: Final = 20
MAX_FEED_BYTES: Final = 10_000_000
MAX_FETCHES_PER_MINUTE: Final = 10
TIMEOUT_S: Final = 30
REFRESH_MINUTES: Final = 60
_FETCHES: Final = Limit("calendar-fetch", MAX_FETCHES_PER_MINUTE, 60.0)
# Keys of `Collection.properties`.
_CHECKED: Final = "source-checked"
_UPDATED: Final = "source-updated"
_PROBLEM: Final = "source-problem"
_WORDING: Final = "source-problem-wording"
_CONDITIONS: Final = {"etag": "if-none-match", "last-modified": "if-modified-since"}


class Subscription(msgspec.Struct, frozen=True):
    """A subscribed feed. `updated`: its last successful fetch. `problem`: the last error, or ""."""

    key: str
    title: str
    url: str
    updated: datetime | None
    problem: str


def subscription_of(view: CalendarView[BusyTimes]) -> Subscription | None:
    """Return a calendar's subscription, or None if it is not a subscription of the view's own user."""
    properties = view.properties if view.is_own else {}
    if not properties.get(SOURCE, "").startswith(("https://", "http://")):
        return None
    updated = utc_time(float(properties[_UPDATED])) if _UPDATED in properties else None
    problem = properties.get(_PROBLEM, "")
    if problem and _WORDING in properties:
        message = msgspec.json.decode(properties[_WORDING], type=Wording).message()
        # The wording can be that of a previous problem.
        problem = translate(message) if message == problem else problem
    return Subscription(view.key, view.title, properties[SOURCE], updated, problem)


class Subscriptions:
    """Adds and refreshes subscriptions. Deleting its calendar ends a subscription.

    The methods raise Unavailable.
    """

    def __init__(self, common: Common, calendars: Calendars) -> None:
        self._common = common
        self._calendars = calendars
        self._now = common.environment.now
        networks = common.http.private_calendar_networks
        self._http = common.outside.http(networks, "private_calendar_networks")

    async def all(self, user: str) -> list[Subscription]:
        return list(filter(None, map(subscription_of, await self._calendars.owned_by(user))))

    async def subscribe(self, user: str, address: str, title: str = "") -> CalendarView[BusyTimes]:
        """Fetch a calendar, and add it if that succeeds. Raises BadSubscription and TooManyAttempts."""
        url = await self._new_url(user, address)
        await self._count_fetch(user)
        answer = await self._fetch(url, {})
        file = await self._read(answer)
        view = await self._create(user, url, title.strip() or file.title, file.color)
        await self._store(view, answer, file)
        return view

    async def subscribe_later(
        self, user: str, address: str, title: str = ""
    ) -> CalendarView[BusyTimes]:
        """Add a subscription without fetching it; a frontend does that later. Raises BadSubscription."""
        view = await self._create(user, await self._new_url(user, address), title.strip(), "")
        await self._common.jobs.schedule(REFRESH, user)
        return view

    async def refresh(self, view: CalendarView[BusyTimes]) -> None:
        """Fetch a subscription now, and record any problem. Raises BadSubscription and TooManyAttempts."""
        if subscription_of(view) is None:
            raise BadSubscription(tr("“{title}” is not a subscription of yours", title=view.title))
        await self._count_fetch(view.user)
        await self._refresh(view.require(Manage))

    async def run(self, user: str) -> float | None:
        """Run the `REFRESH` job, which fetches subscriptions periodically."""
        views = [each for each in await self._calendars.owned_by(user) if subscription_of(each)]
        account = await self._common.accounts.get(user) if views else None
        if account is None or account.disabled:
            return None
        if not self._common.parts.is_on("calendars"):
            return self._now() + PAUSE_WHILE_OFF_S
        times = []
        for view in views:
            with suppress(NoSuchCollection):
                if _due_s(view) <= self._now():
                    await self._refresh(view)
                times.append(_due_s(view))
        return min(times, default=None)

    async def _new_url(self, user: str, address: str) -> str:
        url, present = feed_url(address), await self.all(user)
        for each in present:
            if each.url == url:
                raise BadSubscription(
                    tr("you have this calendar already, as “{title}”", title=each.title)
                )
        if len(present) >= MAX_SUBSCRIPTIONS:
            raise BadSubscription(
                tr("you can have at most {limit} subscriptions", limit=MAX_SUBSCRIPTIONS)
            )
        return url

    async def _create(self, user: str, url: str, title: str, color: str) -> CalendarView[Manage]:
        await self._common.jobs.expect_change(REFRESH, user)
        title = " ".join(clean_text(title).split()) or urlsplit(url).hostname or ""
        properties = {SOURCE: url} | ({COLOR: color} if color else {})
        return await self._calendars.create(
            user, title[:MAX_TITLE_CHARACTERS], properties=properties
        )

    async def _count_fetch(self, user: str) -> None:
        await self._common.throttle.take(_FETCHES, user)

    async def _refresh(self, view: CalendarView[Manage]) -> None:
        stored = view.properties
        conditions = {
            x: stored[f"source-{x}"] for x in _CONDITIONS.values() if f"source-{x}" in stored
        }
        try:
            answer = await self._fetch(stored[SOURCE], conditions)
            if answer.status == 304 and conditions:
                await self._note(view, {_PROBLEM: None, _UPDATED: str(self._now())})
            else:
                await self._store(view, answer, await self._read(answer))
        except BadSubscription as error:
            await self._note(view, {_PROBLEM: message_of(error)})

    async def _store(self, view: CalendarView[Manage], answer: Answer, file: CalendarFile) -> None:
        # Without conditions, the next refresh gets all again, and reports a remaining problem again.
        state: dict[str, str | None] = {f"source-{each}": None for each in _CONDITIONS.values()}
        try:
            ledger = await mirror(view, _objects(file))
        except QuotaExceeded:
            state[_PROBLEM] = tr("your storage is full")
        else:
            state |= {_UPDATED: str(self._now()), _PROBLEM: None}
            if ledger.total.failed:
                state[_PROBLEM] = trn(
                    "{count} of its events cannot be read, such as {example}",
                    "{count} of its events cannot be read, such as {example}",
                    ledger.total.failed,
                    example=ledger.failures[0].problem,
                )
            else:
                for header, condition in _CONDITIONS.items():
                    value = answer.header(header)
                    if 0 < len(value) < 500 and value.isascii() and value.isprintable():
                        state[f"source-{condition}"] = value
        await self._note(view, state)

    async def _note(self, view: CalendarView[BusyTimes], state: Mapping[str, str | None]) -> None:
        if _PROBLEM in state:
            problem = state[_PROBLEM]
            wording = wording_of(problem or "")
            stored = msgspec.json.encode(wording).decode() if wording else None
            state = {**state, _PROBLEM: problem and str(problem), _WORDING: stored}
        await self._calendars.update(view, properties={**state, _CHECKED: str(self._now())})

    async def _read(self, answer: Answer) -> CalendarFile:
        if answer.status != 200:
            known = {
                401: tr("the server responded with status 401: it requires a password"),
                403: tr("the server responded with status 403: it is not public"),
                404: tr("the server responded with status 404: there is no such calendar"),
            }
            other = tr("the server responded with status {status}", status=answer.status)
            raise BadSubscription(known.get(answer.status, other))
        if is_page(answer):
            raise BadSubscription(
                tr(
                    "the response is a web page, not an iCalendar file; use the URL that the "
                    "provider calls ICS or iCal, which needs no login"
                )
            )
        try:
            file = await CalendarFile.read(self._common.environment, content_of(answer))
        except BadObject as error:
            raise BadSubscription(tr("the response cannot be used: {error}", error=error)) from None
        # The events that a cut file lacks would be deleted.
        if b"END:VCALENDAR" not in answer.body[-2000:].replace(b"\0", b"").upper():
            raise BadSubscription(tr("the calendar is incomplete"))
        return file

    async def _fetch(self, url: str, conditions: Mapping[str, str]) -> Answer:
        fetching = cancellable(
            Deferred.fromCoroutine(download(self._http, url, conditions, MAX_FEED_BYTES))
        )
        try:
            return await fetching.addTimeout(TIMEOUT_S, self._common.environment.reactor)
        except DeferredTimeout:
            raise BadSubscription(
                tr("the server did not respond within {seconds} seconds", seconds=TIMEOUT_S)
            ) from None
        except RequestFailed as error:
            raise BadSubscription(message_of(error)) from None


def _due_s(view: CalendarView[BusyTimes]) -> float:
    checked = float(view.properties.get(_CHECKED, 0))
    return 0.0 if is_ahead(checked, view.environment.now()) else checked + REFRESH_MINUTES * 60


async def _objects(file: CalendarFile) -> AsyncIterator[CalendarObject | Unreadable]:
    """Yield the objects without their alarms, so that a publisher cannot make the user's devices ring."""
    async for each in file.objects():
        if isinstance(each, Unreadable):
            yield each
        else:
            for component in each.components:
                component.children = [x for x in component.children if x.name != "VALARM"]
            yield CalendarObject(each.calendar.encode(), each.calendar)
