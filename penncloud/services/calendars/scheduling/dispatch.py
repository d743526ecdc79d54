"""Reliably delivers the scheduling messages (invitations, replies, cancellations) for a change of an event.

They are stored as one cell in the mutation that changes the event, and the request delivers a few itself.
Then the cell is deleted. A job delivers many, and what a failure has left, so every step can be repeated. The
cells of one event are delivered in the order of their changes.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import lru_cache
from typing import Final, TypeAlias

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import NEUTRAL, Wording, as_sentence, speaking, tr, translate, trn
from penncloud.platform.i18n.locales import choose_locale
from penncloud.platform.scheduling.long_work import Pace, paced
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import gather_limited, retry_on_conflict
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.notifications import Notification
from penncloud.services.base.records import TEXT, AccountKey, Row, digits, msgpack_of
from penncloud.services.base.rights import Edit
from penncloud.services.calendars.booked import BookingVisitors, MailedVisitor
from penncloud.services.calendars.calendars import FEATURE, Calendars
from penncloud.services.calendars.cells import CALENDAR_ROWS
from penncloud.services.calendars.ical.components import Component, Property
from penncloud.services.calendars.ical.fields import visitor_language
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.times import parse_time
from penncloud.services.calendars.notifications import ANSWER, INVITATION, problem_key
from penncloud.services.calendars.scheduling import texts
from penncloud.services.calendars.scheduling.addresses import AT_ONCE, Addresses
from penncloud.services.calendars.scheduling.outgoing import News, without_attendees
from penncloud.services.calendars.scheduling.participants import (
    FAILED,
    address_of,
    attendees,
    label_of,
    set_attendees,
)
from penncloud.services.calendars.scheduling.reception import Copy, Origin, Reception, write_copy
from penncloud.services.calendars.scheduling.room_replies import (
    RoomReply,
    room_reply,
    with_room_replies,
)
from penncloud.services.calendars.scheduling.versions import draft_of
from penncloud.services.calendars.view import BOOKING_PREFIX, SEPARATOR, CalendarView, event_url
from penncloud.services.collections.collections import BadObject, NoSuchCollection
from penncloud.services.common import Common
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.identity.bindings import Bindings
from penncloud.services.identity.profiles import find_zone
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.identity.skipped_items import list_as_skipped
from penncloud.store.table import PutCell

SENDING: Final = JobKind(
    "calendars-invitations",
    "Delivers the messages of large meetings, and those that a failed server has left.",
    delay_s=120.0,
    is_per_owner=True,
)
MAX_PENDING_BYTES: Final = 1_000_000
# A request itself delivers up to this many messages and bytes. It leaves larger changes to the job.
MAX_IN_REQUEST: Final = 30
MAX_BYTES_IN_REQUEST: Final = 500_000
# With more undelivered changes of an owner, each request delivers one, so that the backlog cannot grow.
MAX_WAITING_CHANGES: Final = 20
_NOT_TOLD: Final = "not all participants have been told"


class Letter(Stored):
    """A scheduling message with its recipients.

    times: start and end of what it is about, for `parse_time`. when: the same as a text for people.
    users: pairs of an address and a user. rooms: pairs of an address and a name.
    unlisted: the attendees whom the mails show only to themselves.
    """

    news: News
    data: bytes
    times: tuple[str, str]
    when: str
    users: list[tuple[str, str]] = []
    rooms: list[tuple[str, str]] = []
    mailed: list[str] = []
    when_wording: Wording | None = None
    unlisted: list[str] = []

    @property
    def time(self) -> str:
        return self.when_wording.message() if self.when_wording else self.when

    @property
    def copies(self) -> int:
        return len(self.users) + len(self.rooms) + len(self.mailed)


class Pending(Stored):
    """The messages for a change that `actor` has made to the object `name` in `calendar`.

    former: the address of the organizer from whom this change takes the event over.
    """

    actor: AccountKey
    calendar: str
    name: str
    letters: list[Letter]
    former: str = ""
    bindings: Bindings = ()  # of the `recipients`

    @property
    def recipients(self) -> set[str]:
        """The users and mail addresses that get a message."""
        users = (user for letter in self.letters for _, user in letter.users)
        return {*users, *(each for letter in self.letters for each in letter.mailed)}

    def without(self, ended: Collection[str]) -> Pending:
        letters = [
            replace(
                letter,
                users=[(address, user) for address, user in letter.users if user not in ended],
                mailed=[each for each in letter.mailed if each not in ended],
            )
            for letter in self.letters
        ]
        return replace(self, letters=letters)


_PENDING: Final = CALENDAR_ROWS.columns(
    "send/HASH/TIME-ID",
    msgpack_of(Pending),
    "undelivered messages about the event with a UID",
    key=(TEXT, digits(12), TEXT),
)
_Key: TypeAlias = tuple[str, int, str]


def pending_cell(uid: str, stamp_s: float, token: str, pending: Pending) -> PutCell:
    return _PENDING[_digest(uid), int(stamp_s), token].put(pending)


def notification_prefix(uid: str) -> str:
    return f"{FEATURE}/invitation/{_digest(uid)}/"


@frozen
class Dispatch:
    """Delivers pending scheduling messages, in the request or in a job. Every method raises Unavailable."""

    _common: Common
    _calendars: Calendars
    _addresses: Addresses
    _reception: Reception

    async def begin(self, owner: str, uid: str) -> None:
        """Deliver a changed event's pending messages now, or schedule the job if there are many."""
        changes: dict[_Key, Pending] = {}
        async for record in self._row(owner).scan(_PENDING.starting_with(_digest(uid))):
            changes[record.key] = record.value
            if _is_much([each for change in changes.values() for each in change.letters]):
                await self._leave_to_job(owner, uid, *next(iter(changes.items())))
                return
        for key, pending in changes.items():
            await self._complete(owner, key, pending)

    async def run(self, owner: str) -> None:
        """Deliver the pending messages of all events of an owner."""
        async for record in self._row(owner).scan(_PENDING):
            await self._complete(owner, record.key, record.value)

    def _row(self, owner: str) -> Row:
        return CALENDAR_ROWS.open(self._common.table, owner)

    async def _leave_to_job(self, owner: str, uid: str, key: _Key, pending: Pending) -> None:
        """Schedule the job to deliver an event's messages. `pending` is the event's oldest change."""
        waiting = [each.key async for each in self._row(owner).scan(_PENDING, max_value=0)]
        # The organizer learns at once whether a room is free, unless that would overtake another change.
        is_alone = [each for each in waiting if each[0] == _digest(uid)] == [key]
        if len(waiting) > MAX_WAITING_CHANGES:
            await self._complete(owner, key, pending)
        elif is_alone and not _is_much([replace(x, users=[], mailed=[]) for x in pending.letters]):
            replies = await self._book_rooms(owner, key, pending)
            await self._record_rooms(owner, key, pending, replies)
        await self._common.jobs.schedule(SENDING, owner)

    async def _complete(self, owner: str, key: _Key, pending: Pending) -> None:
        problems: dict[str, str] = {}
        references = self._common.references
        pending = pending.without(
            await references.ended(pending.recipients, pending.bindings, key[1])
        )
        if pending.former:
            await self._reception.drop_invitation(
                CalendarObject(pending.letters[0].data), pending.former
            )
        # Rooms answer first, so that no invitation names a room that is taken.
        replies = await self._book_rooms(owner, key, pending)
        for number, letter in enumerate(pending.letters):
            message = with_room_replies(CalendarObject(letter.data), replies)
            token = f"{_token(key)}-{number}"
            problems |= await self._deliver(owner, pending, letter, message, token)
        await self._record_rooms(owner, key, pending, replies)
        if problems:
            await self._report(owner, key, pending, problems)
        await self._row(owner).delete(_PENDING[key])

    async def _deliver(
        self, owner: str, pending: Pending, letter: Letter, message: CalendarObject, token: str
    ) -> dict[str, str]:
        """Deliver a scheduling message to local calendars and by mail. Return the errors by address."""
        problems: dict[str, str] = {}
        pace, taken = Pace(self._common.environment), set[str]()

        async def to_user(address: str, user: str) -> None:
            await pace.step()
            try:
                effect = await self._reception.receive(
                    user, message, Origin("local", former=pending.former)
                )
            except BadObject, QuotaExceeded, NoSuchCollection:
                problems[address] = tr("the calendar has no space for it")
            else:
                if effect.is_foreign:
                    taken.add(address)
                elif effect.stored and letter.news != "refreshed" and user != pending.actor:
                    await self._notify(
                        user, effect.stored, letter, message, token=token, actor=pending.actor
                    )

        # Two deliveries to one user would take each other's copy for a foreign event.
        addresses: dict[str, str] = {}
        for address, user in letter.users:
            addresses.setdefault(user, address)
        await gather_limited(AT_ONCE, (to_user(x, user) for user, x in addresses.items()))
        for address, route in (await self._addresses.routes(sorted(taken), pending.actor)).items():
            if not route.is_hidden:  # The organizer may know who has that event.
                problems[address] = tr("the calendar has another event with the same UID")
        if letter.mailed:
            problems |= await self._mail(owner, pending.actor, token, letter, message)
        return problems

    async def _notify(
        self,
        user: str,
        copy: Copy,
        letter: Letter,
        message: CalendarObject,
        *,
        token: str,
        actor: str,
    ) -> None:
        # Push notifications and mails have this text. Pages convert it to the zone of the browser.
        person = await self._common.people.get(user)
        zone = find_zone(
            person.time_zone
            or person.browser_zone
            or (await self._common.notifications.settings(user)).browser_zone
        )
        start, end = map(parse_time, letter.times)
        span = texts.time_span(start, end, zone) if zone else letter.time
        time, period = texts.notified_time(start, end, span)
        prefix = notification_prefix(message.uid)
        event = await self._with_author_name(letter.news, message.components[0])
        notification = Notification(
            key=prefix + _digest(token),
            kind=ANSWER.name if letter.news == "answered" else INVITATION.name,
            title=texts.headline(letter.news, event)[1],
            text=time,
            url=event_url(copy.view, copy.item.name),
            actor=actor,
            period=period,
        )
        if letter.news != "answered":
            await self._common.notifications.clear(user, prefix, notification.key.__ne__)
        await self._common.notifications.add(user, notification)

    async def _with_author_name(self, news: News, event: Component) -> Component:
        """Return the event with its sender's full name added from the profile, if it has only an address."""
        line = texts.author_of(news, event)
        if line and not line.parameter("CN"):
            user = self._common.renamed.parse(address_of(line))
            if "@" not in user:
                event = event.copy()
                event.set(line.with_parameters(cn=(await self._common.people.get(user)).full_name))
        return event

    async def _mail(
        self, owner: str, actor: str, token: str, letter: Letter, message: CalendarObject
    ) -> dict[str, str]:
        """Send a letter by mail. Return the failure reasons by refused address."""
        event = await self._with_author_name(letter.news, message.components[0])
        problems: dict[str, str] = {}
        author = texts.author_of(letter.news, event)
        lines, heading = attendees(event), texts.headline(letter.news, event)[0]
        actor_locale = await self._common.locales.of(actor)  # Users get notifications instead.

        @lru_cache(maxsize=8)
        def write(
            language: str, unlisted: frozenset[str], visitor: MailedVisitor | None
        ) -> tuple[str, str, bytes]:
            """Write the mail to the visitor of a booking page, or without a language, to anybody else."""
            shown, time = without_attendees(message, unlisted), letter.time
            with speaking(choose_locale(language) if language else actor_locale):
                if visitor and not event.get("RRULE"):
                    start, end = map(parse_time, letter.times)
                    time = texts.time_span(start, end, visitor.zone)
                if visitor and visitor.url and letter.news != "cancelled":
                    shown = _with_paragraph(shown, translate(texts.link_to_booking(visitor.url)))
                described = shown.components[0].copy()
                if author:
                    described.set(author)
                subject = f"{translate(heading)} \N{EN DASH} {translate(time)}"
                text = texts.mail_text(letter.news, described, time, is_for_visitor=bool(language))
            return subject, text, shown.data

        # Otherwise deleting an account would cancel events that are now kept in another system.
        if letter.mailed and not await self._common.parts.is_on_now("calendars"):
            return problems | dict.fromkeys(letter.mailed, tr("calendars are turned off"))
        async for address in paced(self._common.environment, letter.mailed):
            unlisted = frozenset(letter.unlisted) - {address}
            visitor = await self._visitor((owner, actor), message.uid, address)
            subject, text, data = write(visitor_language(lines.get(address)), unlisted, visitor)
            problem = await self._addresses.post.send(
                actor,
                f"{token}-{address}",
                _named(author, address_of(author)),
                _named(lines.get(address) or event.get("ORGANIZER"), address),
                subject=subject,
                text=text,
                calendar=(message.calendar.word("METHOD"), data),
                is_asked_for=visitor is not None,
            )
            if problem:
                problems[address] = problem
        return problems

    async def _visitor(self, owners: Sequence[str], uid: str, address: str) -> MailedVisitor | None:
        """Return the visitor with an address, if the event is a booking with one of the owners."""
        for owner in dict.fromkeys(owners) if uid.startswith(BOOKING_PREFIX) else ():
            if found := await self._common.offered(BookingVisitors).visitor(owner, uid, address):
                return found
        return None

    async def _book_rooms(self, owner: str, key: _Key, pending: Pending) -> list[RoomReply]:
        """Deliver the messages for rooms, and return their replies."""

        async def is_due() -> bool:
            return bool(await self._row(owner).read(_PENDING[key]))

        replies = []
        for letter in pending.letters:
            for address, room in letter.rooms:
                message = CalendarObject(letter.data)
                actor = await self._common.people.get(pending.actor)
                try:
                    verdict = await self._addresses.rooms.book(
                        room, message, actor.zone, is_due, pending.former
                    )
                except NoSuchCollection:
                    continue
                if verdict is not None:
                    has_reasons = verdict.refusal or verdict.taken
                    with speaking(await self._common.locales.of(actor) if has_reasons else NEUTRAL):
                        replies.append(room_reply(room, address, message, verdict, actor.zone))
        return replies

    async def _record_rooms(
        self, owner: str, key: _Key, pending: Pending, replies: Sequence[RoomReply]
    ) -> None:
        """Store the replies of rooms in the event, and notify the actor of refusals."""
        for each in replies:
            try:
                view = await self._calendars.as_owner(owner, pending.calendar)
            except NoSuchCollection:
                return
            await self._reception.record_answer(view, pending.name, each.message, each.address)
            if each.news:
                event = each.message.components[0]
                title = tr(
                    "{room} is not available for “{title}”",
                    room=label_of(event.get("ATTENDEE")),
                    title=texts.title_of(event),
                )
                await self._tell_actor(owner, _token(key) + each.name, pending, title, each.news)

    async def _report(
        self, owner: str, key: _Key, pending: Pending, problems: dict[str, str]
    ) -> None:
        message = CalendarObject(pending.letters[0].data)
        with suppress(NoSuchCollection, BadObject):
            view = await self._calendars.as_owner(owner, pending.calendar)
            await _mark_failed(view, pending.name, problems)
        # Somebody who is being deleted cannot read the notification below.
        item = f"{FEATURE}/{owner}/{pending.calendar}/{pending.name}"
        for each in dict.fromkeys((owner, pending.actor)):
            await list_as_skipped(self._common.table, each, item, _NOT_TOLD)
        address, reason = next(iter(problems.items()))
        name = texts.title_of(message.components[0])
        title = tr("“{title}” has not reached {address}", title=name, address=address)
        if more := len(problems) - 1:
            title = trn(
                "“{title}” has not reached {address} and {count} more",
                "“{title}” has not reached {address} and {count} more",
                more,
                title=name,
                address=address,
            )
        await self._tell_actor(owner, _token(key), pending, title, as_sentence(reason))

    async def _tell_actor(
        self, owner: str, cause: str, pending: Pending, title: str, text: str
    ) -> None:
        url, shared = "/calendar", None
        with suppress(NoSuchCollection):
            prefix = "" if owner == pending.actor else owner + SEPARATOR
            if prefix:
                shared = await self._calendars.collections.get(owner, pending.calendar)
            view = await self._calendars.open(pending.actor, prefix + pending.calendar)
            if await view.get_many([pending.name]):
                url = event_url(view, pending.name)
        key = problem_key(_digest(cause), shared)
        await self._common.notifications.add(
            pending.actor, Notification(key, ANSWER.name, title, text, url)
        )


@retry_on_conflict
async def _mark_failed(view: CalendarView[Edit], name: str, addresses: dict[str, str]) -> None:
    for item in await view.get_many([name]):
        draft = draft_of(item.content)
        for event in draft.components:
            set_attendees(event, addresses, schedule_status=FAILED)
            if (line := event.get("ORGANIZER")) and address_of(line) in addresses:
                event.set(line.with_parameters(schedule_status=FAILED))
        content = CalendarObject.build(draft.calendar)
        await write_copy(view, name, content, item.notes, ignores_quota=True)


def _with_paragraph(message: CalendarObject, text: str) -> CalendarObject:
    draft = draft_of(message)
    for event in draft.components:
        event.set_text("DESCRIPTION", f"{event.text('DESCRIPTION')}\n\n{text}".strip())
        event.remove("X-ALT-DESC")  # Outlook would show it instead.
    return CalendarObject.build(draft.calendar)


def _is_much(letters: Sequence[Letter]) -> bool:
    size = sum(each.copies * len(each.data) for each in letters)
    return sum(each.copies for each in letters) > MAX_IN_REQUEST or size > MAX_BYTES_IN_REQUEST


def _token(key: _Key) -> str:
    """Return the idempotency token for a change's mail and notifications. It is stable across releases."""
    return "send/{}/{:012}-{}".format(*key)


def _named(line: Property | None, address: str) -> NamedAddress:
    name = " ".join(line.parameter("CN").split())[:100] if line else ""
    return NamedAddress("" if "@" in name else name, address)


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:24]
