"""Gives a meeting's notes to its outside attendees, who become guests.

It happens only on request, because the notes may have been written for colleagues. An attendee who is added
later needs another request, and one who is removed loses the notes.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.event_notes import EventNotes, can_add_notes
from penncloud.services.calendars.ical.fields import BadEvent
from penncloud.services.calendars.notes_index import AUDIENCE_KEY, audience_name, names_with_notes
from penncloud.services.calendars.scheduling.notes_rights import NotesRights
from penncloud.services.calendars.view import BusyTimes, CalendarView, Item, ObjectChanged
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.common import Common
from penncloud.services.cooperation import Document, SharedDocuments
from penncloud.services.identity.guests.recipients import invite_addresses
from penncloud.services.identity.rows import is_guest
from penncloud.services.identity.skipped_items import skipping

MAX_NOTES_GUESTS: Final = 50


@frozen
class OutsideAttendees:
    """How many attendees of an event are outside the cloud, and how many of them have its notes."""

    count: int
    with_notes: int


@frozen
class NotesGuests:
    """The methods that write raise BadEvent, NoSuchObject, NotAllowed and ObjectChanged."""

    _common: Common
    _notes: EventNotes
    _rights: NotesRights

    async def count(self, view: CalendarView[BusyTimes], item: Item) -> OutsideAttendees:
        addresses = self._rights.outside_attendees(item.content)
        return OutsideAttendees(len(addresses), len(await self._rights.guests(item, view.owner)))

    async def give(self, view: CalendarView[BusyTimes], name: str) -> list[str]:
        """Let the present outside attendees edit an event's notes, and mail the link to the new ones.

        Return their addresses.
        """
        item, document = await self._open(view, name)
        addresses = self._rights.outside_attendees(item.content)
        if len(addresses) > MAX_NOTES_GUESTS:
            raise BadEvent(
                tr(
                    "notes can be given to at most {limit} outside attendees",
                    limit=MAX_NOTES_GUESTS,
                )
            )
        guests = self._common.guests
        given = await self._rights.given(item, view.owner)
        users = {address: holder for address, holder in given.items() if not is_guest(holder)}
        others = [each for each in addresses if each not in users]
        names = await invite_addresses(guests, view.user, others, BadEvent)
        await self._give(view.require(Edit), item, users | dict(zip(others, names, strict=True)))
        for each in sorted({*names} - {*given.values()}):
            await guests.tell(view.user, each, document.name, document.path)
        return addresses

    async def withdraw(self, view: CalendarView[BusyTimes], name: str) -> None:
        """End the access of all outside attendees to an event's notes."""
        item, _ = await self._open(view, name)
        await self._rights.withdraw(item, view.owner)
        documents = self._common.offered(SharedDocuments)
        await documents.audience_changed(audience_name(item.notes[AUDIENCE_KEY]))
        await self._give(view.require(Edit), item, {})

    async def pass_on(self, calendars: Calendars, guest: str, user: str) -> None:
        """Give a guest's notes to the user that the guest has become. It reads all events with notes."""
        common = self._common
        if (account := await common.accounts.get(user)) is None:
            return
        owners = [each async for each in common.accounts.names()]
        owners += [each.name for each in await common.groups.all()]
        for owner in owners:
            for view in await calendars.owned_by(owner):
                with suppress(NoSuchCollection):
                    for name in await names_with_notes(view.stored()):
                        async with skipping(common.table, guest, f"{owner}/{name}"):
                            await self._replace(view, name, guest, account.identity)

    async def _replace(self, view: CalendarView[Edit], name: str, guest: str, user: str) -> None:
        for item in await view.get_many([name]):
            given = await self._rights.given(item, view.owner)
            if guest in given.values():
                await self._give(
                    view, item, {x: user if y == guest else y for x, y in given.items()}
                )

    async def _open(self, view: CalendarView[BusyTimes], name: str) -> tuple[Item, Document]:
        item = await view.get(name)
        if not can_add_notes(view, item):
            raise NotAllowed(
                tr("only those who can change the organizer's event can share its notes")
            )
        if (document := await self._notes.find(item)) is None:
            raise BadEvent(tr("this event has no notes"))
        return item, document

    @retry_on_conflict
    async def _give(self, view: CalendarView[Edit], item: Item, guests: Mapping[str, str]) -> None:
        stored = next(iter(await view.stored().objects([item.name])), None)
        if stored is None or stored.etag != item.etag:
            raise ObjectChanged(tr("the event has been changed in the meantime"))
        notes = {**stored.notes, **await self._rights.giving(item, view.owner, guests)}
        put = view.as_put(item.name, item.content, notes, stored.data)
        await view.write([put], ignores_quota=True)
