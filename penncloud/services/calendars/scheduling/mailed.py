"""Compares the calendar part of a mail with the reader's calendars, and applies it on request.

The calendar part is the iCalendar attachment of an invitation, a reply or a cancellation. If the sender of
the mail is not verified, the reader decides whether it applies, see `reception`.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import tzinfo
from math import inf
from typing import Final, Literal

from attrs import evolve, frozen

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import message_of, tr
from penncloud.services.base.rights import NotAllowed
from penncloud.services.calendars.busy import busy_kind, is_of_other_member
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.series import Occurrence
from penncloud.services.calendars.preferences import calendar_for_invitations, opaque_calendars
from penncloud.services.calendars.scheduling.counters import read_proposals
from penncloud.services.calendars.scheduling.incoming import method_of, read_message
from penncloud.services.calendars.scheduling.participants import Answer
from penncloud.services.calendars.scheduling.proposals import ShownProposal, describe
from penncloud.services.calendars.scheduling.reception import Copy, Origin
from penncloud.services.calendars.scheduling.scheduler import Scheduling
from penncloud.services.calendars.scheduling.texts import headline, title_of
from penncloud.services.calendars.scheduling.versions import (
    counterpart,
    is_cancelled,
    is_moved,
    organizer_of,
    written,
)
from penncloud.services.calendars.view import NoSuchObject, event_url, name_for
from penncloud.services.collections.collections import BadObject
from penncloud.services.formats.addresses import comparable

MAX_OTHER_EVENTS: Final = 5
# `open`: it can be answered. `unconfirmed`: the reader decides whether it applies. `foreign`: the calendar
# has an event of somebody else with its UID. `offered`: it is no invitation, but can be added.
# `proposed`: an attendee asks for another time.
State = Literal[
    "none",
    "open",
    "unconfirmed",
    "applied",
    "moved",
    "cancelled",
    "foreign",
    "offered",
    "proposed",
    "unreadable",
]


@frozen
class OtherEvent:
    title: str
    start_s: float
    is_all_day: bool
    url: str


@frozen
class Review:
    """What the mail page shows for an attached invitation: its status in the reader's calendars.

    `url` leads to the event, if it is in a calendar. `text` is the reply, or why the part is unreadable.
    """

    state: State
    url: str = ""
    text: str = ""
    answer: str = ""
    others: Sequence[OtherEvent] = ()
    proposals: Sequence[ShownProposal] = ()


@frozen
class MailedEvents:
    """Reviews and applies the calendar part of a mail. Every method raises Unavailable.

    `text` is the calendar part, and `sender` the address in the `From` header.
    """

    _environment: Environment
    _calendars: Calendars
    _scheduling: Scheduling

    async def review(self, user: str, text: str, sender: str, zone: tzinfo) -> Review:
        try:
            return await self._review(user, read_message(text), comparable(sender), zone)
        except BadObject as error:
            return Review("unreadable", text=message_of(error))

    async def confirm(
        self,
        user: str,
        text: str,
        sender: str,
        answer: Answer | None = None,
        *,
        recipient: str = "",
    ) -> None:
        """Apply a message from an unverified sender, and reply to it. Raises as `CalendarView.put`.

        For `recipient`, see `Origin`.
        """
        message, reception = read_message(text), self._scheduling.reception
        if _is_plain_event(message):
            if await reception.find(user, message.uid) is None:
                message.calendar.remove("METHOD")
                view = await calendar_for_invitations(self._calendars, user)
                event = CalendarObject.build(message.calendar)
                await view.put(name_for(event.uid), event, "", schedules=False)
            return
        origin = Origin("confirmed", comparable(sender), recipient=comparable(recipient))
        effect = await reception.receive(user, message, origin)
        if effect.is_foreign:
            raise NotAllowed(tr("your calendar has this event with another organizer"))
        if answer and effect.stored and method_of(message) == "REQUEST":
            view, item = effect.stored.view, effect.stored.item
            found = counterpart(item.content, written(message)[0].recurrence_id)
            await self._scheduling.answer(view, item.name, answer, found.key if found else "")

    async def decide(
        self, user: str, text: str, sender: str, proposal_id: str, *, accepts: bool
    ) -> None:
        """Accept or decline a proposed time, also of an unproven sender. Raises as `CalendarView.put`."""
        message = read_message(text)
        if (copy := await self._countered(user, message)) is None:
            raise NoSuchObject(tr("this message proposes no time for an event of yours"))
        mailed = read_proposals(copy.item.content, message, comparable(sender))
        await self._scheduling.proposals.decide(copy, proposal_id, accepts=accepts, mailed=mailed)

    async def _countered(self, user: str, message: CalendarObject) -> Copy | None:
        """Return the event of the user for which a message proposes a time."""
        if (method_of(message), message.kind) != ("COUNTER", "VEVENT"):
            return None
        return await self._scheduling.reception.find(user, message.uid, is_organized=True)

    async def _review(
        self, user: str, message: CalendarObject, sender: str, zone: tzinfo
    ) -> Review:
        reception, method = self._scheduling.reception, method_of(message)
        if _is_plain_event(message):
            message.check()
            copy = await reception.find(user, message.uid)
            return Review("applied", _url(copy)) if copy else Review("offered")
        if copy := await self._countered(user, message):
            return await self._of_counter(message, sender, copy, zone)
        if method == "COUNTER":
            return Review("proposed")
        effect = await reception.effect(user, message, Origin("confirmed", sender))
        copy = effect.stored
        if effect.is_foreign:
            is_own = organizer_of(message) in self._scheduling.addresses.personal(user)
            return Review("none" if is_own else "foreign", _url(copy))
        if method == "REQUEST" and (copy or effect.result):
            review = await self._of_request(user, message, copy, zone)
            return evolve(review, state="unconfirmed") if copy and effect.result else review
        if copy is None:
            return Review("none")
        text = headline("answered", message.components[0])[1] if method == "REPLY" else ""
        return Review("unconfirmed" if effect.result else "applied", _url(copy), text)

    async def _of_counter(
        self, message: CalendarObject, sender: str, copy: Copy, zone: tzinfo
    ) -> Review:
        proposals = read_proposals(copy.item.content, message, sender)
        shown, others = [describe(copy.item, each, zone) for each in proposals], []
        if any(each.state in ("open", "unconfirmed") for each in shown):
            others = await self._others(copy.view.user, message.uid, written(message)[0], zone)
        url = event_url(copy.view, copy.item.name, proposals[0].key if proposals else "")
        return Review("proposed", url, others=others, proposals=shown)

    async def _of_request(
        self, user: str, message: CalendarObject, copy: Copy | None, zone: tzinfo
    ) -> Review:
        asked = written(message)[0]
        coming = next(message.occurrences(self._environment.now(), inf, zone), asked)
        others = await self._others(user, message.uid, coming, zone)
        if copy is None:
            return Review("open", others=others)
        found = counterpart(copy.item.content, asked.recurrence_id)
        if found is None or is_cancelled(found.component):
            return Review("cancelled", _url(copy), others=others)
        answer = await self._scheduling.own_answer(copy.view, copy.item, found.component)
        return Review("moved" if is_moved(found, asked) else "open", _url(copy), "", answer, others)

    async def _others(
        self, user: str, uid: str, asked: Occurrence, zone: tzinfo
    ) -> list[OtherEvent]:
        own = self._scheduling.addresses.personal(user)
        found = [
            OtherEvent(
                title_of(event), x.start_s, x.occurrence.is_all_day, event_url(view, x.item.name)
            )
            for view in await opaque_calendars(self._calendars, user)
            for x in await view.occurrences(*asked.span(zone), zone)
            if x.item.uid != uid
            and not is_of_other_member(view, x.item)
            and busy_kind(event := x.occurrence.component, x.item.with_aliases(own))
        ]
        return sorted(found, key=lambda each: each.start_s)[:MAX_OTHER_EVENTS]


def _is_plain_event(message: CalendarObject) -> bool:
    """Return whether a message is a plain event, such as a ticket or booking, and not an invitation."""
    method = method_of(message)
    return method in ("", "PUBLISH") or (method == "REQUEST" and not organizer_of(message))


def _url(copy: Copy | None) -> str:
    return event_url(copy.view, copy.item.name) if copy else ""
