"""Turns each change of an event with attendees into scheduling messages, for pages, API and CalDAV alike.

The messages are iTIP invitations, updates, cancellations and replies (RFC 5546). A *draft* is a mutable
copy of the event that is about to be stored. A *route* tells where the messages for an address go, see
`addresses`. A *letter* is a message with its recipients, which `dispatch` delivers. In a *takeover*, a user
becomes the organizer in place of one who has left. A *hidden* group is one whose members the author may not
see.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from math import inf
from typing import Final

from attrs import evolve
from msgspec.structs import replace
from twisted.logger import Logger

from penncloud.platform.i18n import tr, wording_of
from penncloud.platform.scheduling.long_work import Pace
from penncloud.services.base.rights import Edit, Manage, NotAllowed
from penncloud.services.calendars.alarms_of_others import AlarmsOfOthers
from penncloud.services.calendars.booked import BookingVisitors
from penncloud.services.calendars.busy import RoomBookings
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.editing import Editor
from penncloud.services.calendars.ical.components import MAX_LINES, TOO_MANY_LINES, Component
from penncloud.services.calendars.ical.fields import (
    MAX_ATTENDEES,
    OPTIONAL,
    answers_of,
    person_property,
    write_alarms,
)
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.times import DAY_S, parse_time, time_text
from penncloud.services.calendars.preferences import default_alarms
from penncloud.services.calendars.scheduling import outgoing, texts
from penncloud.services.calendars.scheduling.absences import Absences
from penncloud.services.calendars.scheduling.addresses import MAX_LISTED, Addresses, Route
from penncloud.services.calendars.scheduling.assignments import note_assignment, tell_assignees
from penncloud.services.calendars.scheduling.availability import Availability
from penncloud.services.calendars.scheduling.bindings import add_bindings, rebind
from penncloud.services.calendars.scheduling.booked_rooms import BookedRooms
from penncloud.services.calendars.scheduling.dispatch import (
    MAX_PENDING_BYTES,
    SENDING,
    Dispatch,
    Letter,
    Pending,
    notification_prefix,
    pending_cell,
)
from penncloud.services.calendars.scheduling.notes_rights import NotesRights
from penncloud.services.calendars.scheduling.participants import (
    DELIVERED,
    FAILED,
    SENT,
    UNANSWERED,
    UNKNOWN,
    Answer,
    address_of,
    answer_of,
    attendees,
    find_attendee,
    is_optional,
    is_served,
    new_attendee,
    set_attendees,
)
from penncloud.services.calendars.scheduling.proposals import Proposals
from penncloud.services.calendars.scheduling.reception import (
    INVITED_AS,
    ORGANIZER_PRIVATE,
    TAG,
    UNPROVEN,
    Reception,
)
from penncloud.services.calendars.scheduling.rooms import Rooms
from penncloud.services.calendars.scheduling.versions import (
    as_private,
    draft_of,
    organizer_line,
    organizer_of,
    own_component,
    with_organizer,
)
from penncloud.services.calendars.view import (
    ALIASES,
    AUTHOR,
    BOOKING_PREFIX,
    INVITED,
    ORGANIZER,
    SEPARATOR,
    STAMP,
    UNTOUCHED,
    BusyTimes,
    CalendarView,
    Change,
    Item,
    NoSuchObject,
    retry_on_change,
)
from penncloud.services.collections.collections import (
    BadObject,
    NoSuchCollection,
    ObjectTooLarge,
    etag_of,
)
from penncloud.services.common import Common
from penncloud.services.cooperation import CalendarMailer
from penncloud.store.table import Unavailable

# An invitation can name one user with any number of plus tags.
_MAX_ALIASES: Final = 4
# The key in `Item.notes` of the addresses in this cloud that are no longer invited, but keep a canceled copy.
_UNINVITED: Final = "former-attendees"
_MAX_UNINVITED: Final = 100
# Keys of `Item.notes`.
_FORMER: Final = "former-organizer"  # the address from which the current organizer has taken over


class TooManyAttendees(BadObject):
    """The event has more than `MAX_ATTENDEES` besides its organizer, or its messages are too large."""


class Scheduling:
    """The `Scheduler` of all calendars: sends invitations and replies. Every method raises Unavailable."""

    _log = Logger()

    def __init__(self, common: Common, calendars: Calendars, post: CalendarMailer) -> None:
        self._common = common
        self._calendars = calendars
        self.rooms = Rooms(common, calendars)
        self.addresses = Addresses(
            post, self.rooms, common.cluster.domain, common.locales, common.renamed
        )
        self.notes_rights = NotesRights(common, self.addresses)
        bookings = partial(common.offered, RoomBookings)
        self.availability = Availability(calendars, self.addresses, common.people, bookings)
        self.reception = Reception(common, calendars, self.addresses)
        editor = Editor(common, AlarmsOfOthers(common, calendars), BookedRooms(common, self.rooms))
        self.proposals = Proposals(common.environment, self.addresses, editor, common.references)
        self.dispatch = Dispatch(common, calendars, self.addresses, self.reception)

    @retry_on_change
    async def answer(
        self, view: CalendarView[BusyTimes], name: str, answer: Answer, key: str = ""
    ) -> Item:
        """Reply to an invitation or one occurrence as the calendar's owner. Raises as `CalendarView.put`."""
        item = await view.get(name)
        draft = draft_of(item.content)
        events = draft.components
        if key:
            if (occurrence := draft.series.find(parse_time(key))) is None:
                raise NoSuchObject(tr("the event does not take place at this time"))
            events = [own_component(draft, occurrence)]
        own = await self.addresses.own(view.owner, draft)
        if not any(find_attendee(each, own) for each in events):
            raise NotAllowed(tr("you are not invited to this event"))
        if answer != "DECLINED":
            await self._add_default_reminder(view, events, own)
        for event in events:
            set_attendees(event, own, partstat=answer, rsvp="")
        return await view.require(Edit).put(name, CalendarObject.build(draft.calendar), item.etag)

    async def own_answer(self, view: CalendarView[BusyTimes], item: Item, event: Component) -> str:
        """Return the calendar owner's reply status in a component, or "" if no reply is expected."""
        if not organizer_of(item.content) or await self._organizes(view, item.content, item.notes):
            return ""
        line = find_attendee(event, await self.addresses.own(view.owner, item.content))
        return answer_of(line) if line else ""

    async def awaits_response(self, view: CalendarView[BusyTimes], item: Item) -> bool:
        """Return whether an event is an open invitation that is known to be from its organizer."""
        event = item.content.main
        if UNPROVEN in item.notes or event.word("STATUS") == "CANCELLED":
            return False
        return await self.own_answer(view, item, event) == UNANSWERED

    async def can_restore(self, view: CalendarView[BusyTimes], item: Item) -> bool:
        """Return whether undoing an event's deletion would also put it back in the attendees' calendars.

        The right to send messages for a colleague's event ends with the event.
        """
        return ORGANIZER not in item.notes or await self._organizes(view, item.content, {})

    async def prepare(self, change: Change) -> None:
        if change.new and INVITED in change.notes and ORGANIZER_PRIVATE in change.notes:
            change.new = as_private(change.new)
        await self._prepare_messages(change)
        await self.notes_rights.prepare(change)
        note_assignment(change, self._common)
        if change.new and change.new.uid.startswith(BOOKING_PREFIX) and INVITED not in change.notes:
            await self._common.offered(BookingVisitors).expect_change(change.view.owner, change.new)

    async def _prepare_messages(self, change: Change) -> None:
        view, notes = change.view, change.notes
        for key in (TAG, UNTOUCHED, UNPROVEN):
            notes.pop(key, None)
        old, new = _scheduled(change.old.content if change.old else None), _scheduled(change.new)
        if (content := new or old) is None:
            return
        # Apps move an event to another calendar by storing it there and deleting it here.
        if not (change.old and change.new) and (twin := await self._twin(change, content)):
            if change.new is None:
                return
            old = twin.content
            notes |= twin.notes
        # An undo brings back a version from before the takeover.
        is_undo = new is not None and organizer_of(new) == notes.get(_FORMER)
        if old and new and (is_undo or self._is_renamed(organizer_of(old), organizer_of(new))):
            content = change.new = new = with_organizer(new, organizer_line(old))
        if old and new and organizer_of(old) != organizer_of(new):
            old = None
            notes.pop(INVITED, None)
        references = self._common.references
        ended = await rebind(references, change, old, new)
        # Messages of the same second still need an order.
        stamp_s = max(int(self._common.environment.now()), int(notes.get(STAMP, 0)) + 1)
        draft, former = new and draft_of(new), ""
        if await self._organizes(view, content, notes):
            notes[ORGANIZER] = organizer_of(content)
            letters = await self._as_organizer(change, old, draft, stamp_s, ended)
            if letters and await self._has_left(view, notes[ORGANIZER], ended):
                notes[_FORMER] = former = notes[ORGANIZER]
                draft, letters = await self._take_over(change, old, new, stamp_s, ended)
            # The members who have replaced a group, and the one who has just sent as the organizer.
            listed = outgoing.invited(draft).keys() - outgoing.invited(new).keys()
            await add_bindings(
                references, notes, [*listed, notes[ORGANIZER]] if letters else listed
            )
            await self._follow_former_attendees(change, old, draft)
        else:
            letters = await self._as_attendee(change, old, draft, stamp_s, ended)
        if new and draft:
            if draft.calendar != new.calendar:
                change.new = new = CalendarObject.build(draft.calendar)
            notes[TAG] = etag_of(new.data)
        if letters:
            notes[STAMP] = str(stamp_s)
            pending = Pending(view.user, view.collection.name, change.name, letters, former)
            pending.bindings = await references.bind(pending.recipients)
            token = self._common.environment.entropy(8).hex()
            change.operations.append(pending_cell(content.uid, stamp_s, token, pending))
            await self._common.jobs.expect_change(SENDING, view.owner)

    async def _follow_former_attendees(
        self, change: Change, old: CalendarObject | None, draft: CalendarObject | None
    ) -> None:
        """Remember who is no longer invited, and hide their canceled copies when the meeting is private."""
        if old is None or draft is None:
            return
        former = change.notes.pop(_UNINVITED, "").split()
        if draft.is_private:
            await self.reception.hide_copies(change.view.user, old, former)
            return
        current = outgoing.invited(draft)
        local = filter(self.addresses.post.is_local, outgoing.invited(old))
        if former := [x for x in dict.fromkeys((*former, *local)) if x not in current]:
            change.notes[_UNINVITED] = " ".join(former[-_MAX_UNINVITED:])

    def _is_renamed(self, old: str, new: str) -> bool:
        """Return whether two addresses are names of one user. Attendees and rooms know only the first."""
        return old != new and {old, new} <= set(self.addresses.personal(self.addresses.key_of(old)))

    async def follow(self, change: Change) -> None:
        await self.notes_rights.follow(change)
        if change.new:
            await tell_assignees(self._common, change.view, change.name, change.new, change.notes)
        content = change.new or (change.old and change.old.content)
        if not change.operations or not content:
            return
        try:
            if INVITED in change.notes:
                prefix = notification_prefix(content.uid)
                await self._common.notifications.clear(change.view.owner, prefix)
            await self.dispatch.begin(change.view.owner, content.uid)
        except Unavailable as error:  # The change is stored, so the user must not repeat it.
            self._log.warn("invitations are left to a job: {error}", error=str(error))

    async def forget(self, view: CalendarView[Manage]) -> None:
        """Cancel and delete the coming meetings of a calendar.

        `view` is that of the owner. Imported meetings stay, because nobody was invited from here.
        """
        async for item in view.between(self._common.environment.now(), inf, kind="VEVENT"):
            if ORGANIZER in item.notes:
                # Otherwise a group's mailbox could keep the cancellation of a private meeting.
                own = evolve(view, user=item.notes.get(AUTHOR, view.user))
                with suppress(NoSuchObject, TooManyAttendees):
                    await own.delete(item.name)

    async def _add_default_reminder(
        self, view: CalendarView[BusyTimes], events: Iterable[Component], own: Collection[str]
    ) -> None:
        """Add the user's default reminder to events that the user is accepting.

        A change between Yes and Maybe does not bring back a reminder that the user has removed.
        """
        lacking = [
            event
            for event in events
            if answers_of(event, own) & {UNANSWERED, "DECLINED"}
            and "T" in event.word("DTSTART")
            and not event.named("VALARM")
        ]
        if lacking and view.is_own:
            alarms = await default_alarms(self._calendars, view.user)
            for event in lacking:
                write_alarms(event, alarms, "")

    async def _twin(self, change: Change, content: CalendarObject) -> Item | None:
        """Find a duplicate of an event in another calendar that the user can change, or return None.

        It has the same UID and organizer, and is the copy of the same person.
        """
        view = change.view
        views = [each for each in await self._calendars.of(view.user) if each.key != view.key]
        for copy in await self.reception.copies(views, content.uid):
            # A copy in the calendar of another owner must not take along the right to use the address.
            is_organized = ORGANIZER in copy.item.notes and await self._organizes(
                view, content, change.notes
            )
            is_same = organizer_of(copy.item.content) == organizer_of(content)
            # A new owner can have a meeting, and also the invitation to it.
            if change.old and (INVITED in copy.item.notes) != (INVITED in change.notes):
                continue
            if is_same and (copy.view.owner == view.owner or is_organized):
                return copy.item
        return None

    async def _organizes(
        self, view: CalendarView[BusyTimes], content: CalendarObject, notes: Mapping[str, str]
    ) -> bool:
        organizer = organizer_of(content)
        return INVITED not in notes and (
            notes.get(ORGANIZER) == organizer or await self._speaks_for(view, organizer)
        )

    async def _speaks_for(self, view: CalendarView[BusyTimes], address: str) -> bool:
        return await self.addresses.speaks_for(view.owner, address) or (
            not view.is_own and await self.addresses.speaks_for(view.user, address)
        )

    async def _has_left(
        self, view: CalendarView[BusyTimes], organizer: str, ended: Collection[str]
    ) -> bool:
        """Return whether the organizer has lost the address, or the right to change the calendar."""
        if await self._speaks_for(view, organizer):
            return False
        if organizer in ended:
            return True
        key = view.owner + SEPARATOR + view.collection.name
        for user in (await self.addresses.route(organizer, view.user)).users:
            with suppress(NoSuchCollection):
                if (await self._calendars.open(user, key)).can_write:
                    return False
        return True

    async def _take_over(
        self,
        change: Change,
        old: CalendarObject | None,
        new: CalendarObject | None,
        stamp_s: int,
        ended: Collection[str],
    ) -> tuple[CalendarObject | None, list[Letter]]:
        """Make the editor of an event its new organizer. Return the event, and invitations for everybody."""
        host = change.view.host
        change.notes[ORGANIZER] = address = self.addresses.main(host)
        line = person_property(
            "ORGANIZER", address, (await self._common.people.get(host)).full_name
        )
        draft = new and draft_of(with_organizer(new, line))
        for event in draft.components if draft else ():
            set_attendees(event, attendees(event), schedule_force_send="REQUEST")
        old = old and with_organizer(old, line)
        return draft, await self._as_organizer(change, old, draft, stamp_s, ended)

    async def _as_organizer(
        self,
        change: Change,
        old: CalendarObject | None,
        draft: CalendarObject | None,
        stamp_s: int,
        ended: Collection[str],
    ) -> list[Letter]:
        """Return the messages to the attendees. The `ended` addresses have changed hands, and get none."""
        content, actor = draft or old, change.view.user
        assert content is not None
        organizer, before = organizer_of(content), outgoing.invited(old)
        host = (await self.addresses.route(organizer, actor)).user
        routes = await self._routes(actor, host, before, draft, organizer=organizer, ended=ended)
        own = {organizer, *(key for key, route in routes.items() if host and route.user == host)}
        if organizer not in self.addresses.personal(host):
            # The new owner of an organizer's address can have an invitation from before the transfer.
            own -= _delivered_to(old) - {organizer}
        is_over = all(self._is_over(each) for each in (old, draft) if each)
        if is_over and old is None:
            return []  # Its answers are history, and stay.
        if draft:
            outgoing.update_answered(old, draft)
            outgoing.revise_as_organizer(old, draft, own)
            outgoing.locate_in_rooms(old, draft, [x for x, route in routes.items() if route.room])
        after, repeated = outgoing.invited(draft), _to_repeat(old, draft)
        groups: dict[object, list[Letter]] = {}
        statuses: dict[str, set[str]] = {SENT: set(), DELIVERED: set(), UNKNOWN: set()}
        pace, size = Pace(self._common.environment), 0
        guests = {address: route for address, route in routes.items() if address not in own}
        # Otherwise a member would take a line for which nothing is sent as a personal invitation.
        for_members = outgoing.only_served(old), outgoing.only_served(draft)
        for addresses, route in _deliveries(guests, host, after):
            address = addresses[0]
            if route.is_mailed and is_over:
                continue
            if not routes[address]:
                statuses[UNKNOWN].add(address)
                continue
            is_again = any(each in repeated and each in after for each in addresses)
            had, has = for_members if route.is_hidden else (old, draft)
            # Attendees of the same occurrences get the same messages.
            keys = _keys_of(addresses, before), _keys_of(addresses, after)
            group = (keys, is_again, route.is_mailed, had is old and has is draft)
            if group not in groups:
                await pace.step()
                messages = outgoing.messages_to(
                    addresses, None if is_again else had, has, stamp_s, is_mail=route.is_mailed
                )
                groups[group] = list(map(_letter, messages))
                size += sum(len(each.data) for each in groups[group])
                if size > MAX_PENDING_BYTES:
                    raise TooManyAttendees(tr("the event is too large to be sent to its attendees"))
            for letter in groups[group]:
                _address_to(letter, address, route)
                if letter.news != "refreshed" and not route.is_hidden:
                    statuses[SENT if route.is_mailed else DELIVERED].add(address)
        for event in draft.components if draft else ():
            set_attendees(event, repeated, schedule_force_send="")
            for status, reached in statuses.items():
                set_attendees(event, reached & after.keys(), schedule_status=status)
        letters = [letter for each in groups.values() for letter in each]
        mailed = [each for each in letters if each.mailed]
        unlisted = await self._unlisted_in_mail(guests, (old, draft), actor) if mailed else []
        mailed = [replace(each, unlisted=unlisted) for each in mailed]
        # A member of a list keeps the copy that arrives first, so the complete one goes before the mail.
        return [each for each in letters if not each.mailed] + mailed

    async def _unlisted_in_mail(
        self, guests: Mapping[str, Route], versions: Iterable[CalendarObject | None], actor: str
    ) -> list[str]:
        """Return the attendees whom a mail shows only to themselves.

        Those are the members that have replaced a group. While a list or a hidden group is invited, it is
        everybody, because its subscribers and members join the attendees when they reply.
        """
        for address, route in guests.items():
            if await self.addresses.is_shared(address, route, actor):
                return [key for key, each in guests.items() if not each.room]
        events = [event for each in versions if each for event in each.components]
        lines = [line for event in events for line in event.all("ATTENDEE")]
        return sorted({address_of(line) for line in lines if line.parameter("MEMBER")})

    async def _routes(
        self,
        actor: str,
        host: str,
        before: Mapping[str, object],
        draft: CalendarObject | None,
        *,
        organizer: str,
        ended: Collection[str],
    ) -> dict[str, Route]:
        """Resolve the addresses of all former and current attendees to where their messages are delivered.

        A group in the draft becomes its members, if the actor and the host are among them.
        """
        routes = dict.fromkeys(sorted(ended), Route())
        for _ in ("as written", "with the members"):
            listed = outgoing.invited(draft)
            _check_number(listed.keys() - {organizer})
            wanted = [*list(before)[:MAX_LISTED], *listed]
            routes |= await self.addresses.routes(
                {x: 0 for x in wanted if x not in routes}, actor, host
            )
            lines = 0
            for event in draft.components if draft else ():
                await self._describe(event, routes, before)
                # A short line with a group becomes hundreds, in each changed occurrence.
                if (lines := lines + len(event.properties)) > MAX_LINES:
                    raise ObjectTooLarge(TOO_MANY_LINES)
        if draft:
            added = [routes[address] for address in listed if address not in before]
            _check_number(self._unlisted_members(draft, added) - {host})
        return _without_replaced_groups(routes, before)

    def _unlisted_members(self, draft: CalendarObject, routes: Iterable[Route]) -> set[str]:
        """Return the users who would be added to the attendees if their groups were not hidden."""
        listed = {address for event in draft.components for address in attendees(event)}
        members = {user for route in routes if route.is_hidden for user in route.users}
        return {
            user for user in members if not any(x in listed for x in self.addresses.personal(user))
        }

    async def _describe(
        self, event: Component, routes: Mapping[str, Route], before: Mapping[str, object]
    ) -> None:
        lines = attendees(event)
        known = {routes[each].user for each in lines if each in routes}
        for address, line in lines.items():
            route = routes.get(address)
            if not route or not is_served(line):
                continue
            if route.room:
                kind = "ROOM" if route.room.kind == "room" else "RESOURCE"
                set_attendees(event, [address], cn=route.room.title, cutype=kind)
            elif route.members and not (route.is_mailed and address in before):
                new = {x: self.addresses.main(x) for x in route.users if x not in known}
                known.update(new)
                people = await self._common.people.get_many(list(new)[:MAX_LISTED])
                role = OPTIONAL if is_optional(line) else ""
                event.properties += [
                    new_attendee(main, people[user].full_name, member=line.value, role=role)
                    for user, main in new.items()
                    if main not in lines
                ]
                if not route.is_mailed:
                    event.properties.remove(line)

    async def _as_attendee(
        self,
        change: Change,
        old: CalendarObject | None,
        draft: CalendarObject | None,
        stamp_s: int,
        ended: Collection[str],
    ) -> list[Letter]:
        view, content = change.view, draft or old
        assert content is not None
        if draft is None:
            own = await self.addresses.own_to_decline(view.owner, content)
        else:
            own = await self.addresses.own(view.owner, old, draft)
        change.notes.pop(ALIASES, None)
        if aliases := own[1 : 1 + _MAX_ALIASES]:
            change.notes[ALIASES] = " ".join(aliases)
        before = after = Absences.read(change.notes, old)
        if old and draft:
            outgoing.revise_as_attendee(old, draft, own)
            after = Absences.read(change.notes, draft).after_edit(old, draft, stamp_s)
            after.write(change.notes)
        line = organizer_line(content)
        is_forced = line.parameter("SCHEDULE-FORCE-SEND").upper() == "REPLY"
        answered = None if is_forced and draft else old
        message = outgoing.reply_for(answered, draft, own, stamp_s, absences=(before, after))
        # Deleting spam must not tell its sender that the address exists.
        is_spam = draft is None and change.old is not None and UNPROVEN in change.old.notes
        if message is None or not is_served(line) or is_spam or self._is_over(content):
            return []
        route = await self.addresses.route(address_of(line), view.user)
        if address_of(line) in ended:
            route = Route()
        elif route.is_mailed and await self.addresses.is_shared(address_of(line), route, view.user):
            route = Route(route.users)  # A mail would show the attendee to all subscribers.
        elif route and change.notes.get(INVITED) == "mail":
            route = Route(is_mailed=True)  # The organizer's calendar may be elsewhere.
        status = SENT if route.is_mailed else DELIVERED if route.users else UNKNOWN
        for event in draft.components if draft else ():
            event.set(line.with_parameters(schedule_status=status, schedule_force_send=""))
        if status == UNKNOWN:
            return []
        # The organizer waits for a reply from the address that was invited.
        invited_as = change.notes.get(INVITED_AS) if route.is_mailed and view.is_own else None
        if invited_as and await self.addresses.belongs_to(view.user, invited_as):
            attendee = find_attendee(message.about.component, [invited_as])
            message = outgoing.sent_from(message, attendee or new_attendee(invited_as))
        letters = list(
            map(_letter, outgoing.split_for_mail(message) if route.is_mailed else [message])
        )
        for letter in letters:
            _address_to(letter, address_of(line), route)
        return letters

    def _is_over(self, content: CalendarObject) -> bool:
        """Return whether an event ended over a day ago, so that uploading old calendars sends no mail."""
        return content.bounds[1] < self._common.environment.now() - DAY_S


def _check_number(guests: Collection[str]) -> None:
    if len(guests) > MAX_ATTENDEES:
        raise TooManyAttendees(
            tr("an event can have at most {limit} attendees", limit=MAX_ATTENDEES)
        )


def _scheduled(content: CalendarObject | None) -> CalendarObject | None:
    return content if content and content.kind == "VEVENT" and organizer_of(content) else None


def _delivered_to(content: CalendarObject | None) -> set[str]:
    return {
        address
        for event in (content.components if content else ())
        for address, line in attendees(event).items()
        if line.parameter("SCHEDULE-STATUS") not in ("", UNKNOWN)
    }


def _to_repeat(old: CalendarObject | None, draft: CalendarObject | None) -> set[str]:
    """Return the addresses to invite again: failed deliveries, and SCHEDULE-FORCE-SEND (RFC 6638, 7.2)."""
    return {
        address
        for content, name, values in (
            (old, "SCHEDULE-STATUS", (FAILED, UNKNOWN)),
            (draft, "SCHEDULE-FORCE-SEND", ("REQUEST",)),
        )
        for event in (content.components if content else ())
        for address, line in attendees(event).items()
        if line.parameter(name).upper() in values
    }


def _without_replaced_groups(
    routes: Mapping[str, Route], before: Collection[str]
) -> dict[str, Route]:
    """Leave out the groups that were replaced by their members, unless they also have mail recipients."""
    kept = {}
    for address, route in routes.items():
        if route.is_mailed or not route.members:
            kept[address] = route
        elif address in before:  # It was hidden then, so the members have their copies through it.
            kept[address] = evolve(route, is_hidden=True)
    return kept


def _deliveries(
    routes: Mapping[str, Route], host: str, after: Collection[str]
) -> Iterator[tuple[list[str], Route]]:
    """Split an event's recipients into local and mail deliveries, and yield each with its addresses.

    The members of a hidden group can also be listed by name, or in another group. Each gets a hidden route
    with all these addresses, so that the removal of one cancels nothing.

    Failures are reported for the first address of a delivery.
    """
    members = {user: list[str]() for x in routes.values() if x.is_hidden for user in x.users}
    for address, route in routes.items():
        if route.is_hidden or not route.is_mailed:
            yield [address], Route([x for x in route.users if x not in members], room=route.room)
            for user in members.keys() & route.users:
                members[user].append(address)
        if route.is_mailed:
            yield [address], Route(is_mailed=True)
    for user, addresses in members.items():
        if user != host:
            addresses.sort(key=lambda each: (each not in after, routes[each].is_hidden))
            yield addresses, Route([user], is_hidden=True)


def _keys_of(addresses: Iterable[str], invited: Mapping[str, frozenset[str]]) -> frozenset[str]:
    return frozenset[str]().union(*{invited[each] for each in addresses if each in invited})


def _letter(message: outgoing.Message) -> Letter:
    about = message.about
    times = time_text(about.start), time_text(about.end)
    when = texts.when(about)
    return Letter(
        message.news, message.content.data, times, str(when), when_wording=wording_of(when)
    )


def _address_to(letter: Letter, address: str, route: Route) -> None:
    if route.is_mailed:
        letter.mailed.append(address)
    elif route.room:
        letter.rooms.append((address, route.room.name))
    else:
        letter.users += [(address, user) for user in route.users]
