"""Calendar support for date polls: finds a user's conflicts, and creates the event for the chosen time."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import tzinfo
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import speaking, tr, translate
from penncloud.services.calendars.busy import busy_kind, is_of_other_member
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.editing import Editor
from penncloud.services.calendars.ical.components import Component, Property, new_calendar
from penncloud.services.calendars.ical.fields import Attendee, EventFields, person_property
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.rules import TooManyRepetitions
from penncloud.services.calendars.ical.series_changes import set_times
from penncloud.services.calendars.ical.times import DAY_S, stamp_property
from penncloud.services.calendars.preferences import (
    calendar_for_invitations,
    default_alarms,
    opaque_calendars,
)
from penncloud.services.calendars.scheduling import texts
from penncloud.services.calendars.scheduling.addresses import Addresses
from penncloud.services.calendars.scheduling.versions import written
from penncloud.services.calendars.view import (
    BUSY,
    BusyTimes,
    CalendarView,
    NoSuchObject,
    event_title,
)
from penncloud.services.collections.collections import BadObject
from penncloud.services.common import Common
from penncloud.services.cooperation import CannotPlan, PlannedEvent, Planner
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.identity.quotas import QuotaExceeded

_READ_AT_ONCE_S: Final = 14 * DAY_S
_MAX_TITLES: Final = 3
_MAX_TITLE_CHARS: Final = 80


@frozen
class CalendarPlanner(Planner):
    _common: Common
    _calendars: Calendars
    _editor: Editor
    _addresses: Addresses

    async def conflicts(
        self, user: str, spans: Sequence[tuple[float, float]], zone: tzinfo
    ) -> list[list[str]]:
        views = await opaque_calendars(self._calendars, user)
        groups: list[list[tuple[float, float]]] = []
        for span in sorted(set(spans)):
            if not groups or span[0] > groups[-1][0][0] + _READ_AT_ONCE_S:
                groups.append([])
            groups[-1].append(span)
        found: dict[tuple[float, float], list[str]] = {}
        for group in groups:
            first_s, last_s = group[0][0], max(end_s for _, end_s in group)
            events = [x for view in views for x in await self._busy(view, first_s, last_s, zone)]
            for start_s, end_s in group:
                titles = (
                    title
                    for since_s, until_s, title in events
                    if since_s < end_s and until_s > start_s
                )
                found[start_s, end_s] = list(dict.fromkeys(titles))[:_MAX_TITLES]
        return [found[each] for each in spans]

    async def _busy(
        self, view: CalendarView[BusyTimes], start_s: float, end_s: float, zone: tzinfo
    ) -> list[tuple[float, float, str]]:
        try:
            shown = await view.occurrences(start_s, end_s, zone)
        except TooManyRepetitions:
            return [(start_s, end_s, BUSY)]
        own = self._addresses.personal(view.user)
        return [
            (
                x.start_s,
                x.end_s,
                event_title(view, x.item, x.occurrence.component, _MAX_TITLE_CHARS) or BUSY,
            )
            for x in shown
            if busy_kind(x.occurrence.component, x.item.with_aliases(own))
            and not is_of_other_member(view, x.item)
        ]

    async def create(
        self, user: str, event: PlannedEvent, users: Sequence[str], addresses: Sequence[str]
    ) -> None:
        if await self._exists(user, event.uid):
            return
        people = await self._common.people.get_many(users)
        attendees = [Attendee(self._addresses.main(x), people[x].full_name) for x in users]
        fields = EventFields(
            event.title,
            event.start,
            event.end,
            description=event.description,
            attendees=[*map(Attendee, addresses), *attendees],
            alarms=await default_alarms(self._calendars, user),
        )
        try:
            await self._editor.create(
                await calendar_for_invitations(self._calendars, user), fields, event.uid
            )
        except (BadObject, QuotaExceeded) as error:
            if not await self._exists(user, event.uid):  # Another server can have been faster.
                raise CannotPlan(*error.args) from error

    async def _exists(self, user: str, uid: str) -> bool:
        try:
            await self._calendars.find(user, uid)
        except NoSuchObject:
            return False
        return True

    async def send_copy(self, user: str, event: PlannedEvent, address: str) -> bool:
        post = self._addresses.post
        # A stranger has typed the address, and must not reach a group or a list in the user's name.
        if not await post.is_personal(address, user, if_unknown=False):
            return False
        person, sender = await self._common.people.get(user), self._addresses.main(user)
        content = _published(
            event,
            person_property("ORGANIZER", sender, person.full_name),
            self._common.environment.now(),
        )
        with speaking(await self._addresses.locale_of(address, user)):
            subject = translate(tr("The date for “{title}” is chosen", title=event.title))
            paragraphs = (
                subject,
                tr("When: {time}", time=texts.when(written(content)[0])),
                event.description,
                tr(
                    "You are receiving this email because your address was entered in the "
                    "poll. The attachment adds the event to your calendar."
                ),
            )
            text = "\n\n".join(translate(each) for each in paragraphs if each)
        return not await post.send(
            user,
            f"{event.uid}-{address}",
            NamedAddress(person.full_name, sender),
            NamedAddress("", address),
            subject=subject,
            text=text,
            calendar=("PUBLISH", content.data),
        )


def _published(event: PlannedEvent, organizer: Property, now: float) -> CalendarObject:
    """Build an iCalendar PUBLISH message for an event: no attendees, and no reply (RFC 5546, 3.2.1)."""
    component = Component(
        "VEVENT", [Property("UID", event.uid), stamp_property("DTSTAMP", now), organizer]
    )
    set_times(component, event.start, event.end)
    component.set_text("SUMMARY", event.title)
    component.set_text("DESCRIPTION", event.description)
    calendar = new_calendar([component])
    calendar.properties.append(Property("METHOD", "PUBLISH"))
    return CalendarObject.build(calendar)
