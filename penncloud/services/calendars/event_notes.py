"""Meeting notes: a document that is attached to an event and shared with the event's audience.

The audience is the attendees in this cloud, and the users who can change the event. A guest belongs to it as
a member of such a group, or as an outside attendee who has been given the notes (see `notes_guests`). Only
the organizer's copy counts, because attendees can write anything into their own.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import suppress
from functools import partial
from typing import Final

from attrs import define, field, frozen

from penncloud.platform.i18n import tr, translate
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import RowCache
from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.calendars.calendars import FEATURE, Calendars
from penncloud.services.calendars.editing import Editor
from penncloud.services.calendars.ical.fields import BadEvent, EventFields
from penncloud.services.calendars.ical.links import MAX_ATTACHMENTS, Attachment, attachments_of
from penncloud.services.calendars.notes_index import (
    AUDIENCE_KEY,
    audience_name,
    document_urls,
    names_with_key,
    owner_of,
)
from penncloud.services.calendars.scheduling.notes_rights import NotesRights
from penncloud.services.calendars.scheduling.texts import title_of
from penncloud.services.calendars.view import (
    AUTHOR,
    INVITED,
    SEPARATOR,
    BusyTimes,
    CalendarView,
    Item,
    ObjectChanged,
)
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.common import Common
from penncloud.services.cooperation import Document, DocumentFolder, SharedDocuments
from penncloud.services.identity.audiences import AudienceSource
from penncloud.services.identity.group_changes import AccessStamp, read_group_states
from penncloud.services.identity.groups import group_members
from penncloud.services.identity.rows import is_guest

_ATTEMPTS: Final = 4
_KEPT_BYTES: Final = 4 * 1024 * 1024


def can_add_notes(view: CalendarView[BusyTimes], item: Item) -> bool:
    is_event = not item.is_masked and item.content.kind == "VEVENT"
    return view.can_write and is_event and INVITED not in item.notes and not is_guest(view.user)


@frozen
class EventNotes:
    _documents: SharedDocuments
    _editor: Editor
    _rights: NotesRights

    async def find(self, item: Item) -> Document | None:
        """Return the notes document of an event. An event without an attached document costs no read."""
        key, urls = item.notes.get(AUDIENCE_KEY), document_urls(item.content)[:MAX_ATTACHMENTS]
        return await self._documents.find(audience_name(key), urls) if key and urls else None

    async def create(self, view: CalendarView[BusyTimes], name: str) -> Document:
        """Create and attach a notes document for an event or series, unless it has one. Return the notes.

        Raises the errors of `Editor.update` and `SharedDocuments.create`.
        """
        for _ in range(_ATTEMPTS - 1):
            with suppress(ObjectChanged):
                return await self._create(view, name)
        return await self._create(view, name)

    async def _create(self, view: CalendarView[BusyTimes], name: str) -> Document:
        item = await view.get(name)
        if not can_add_notes(view, item):
            raise NotAllowed(
                tr("only those who can change the organizer's event can add notes to it")
            )
        if document := await self.find(item):
            return document
        series, first = item.content.series, item.content.find("")
        if first is None:
            raise BadEvent(tr("an event without a date cannot have notes"))
        # `Editor.update` compares the attachments with those of this occurrence.
        shown = ((series.repeats and series.find(first.start)) or first).component
        title = title_of(first.component)
        label = title[:100] if series.repeats else f"{first.start:%Y-%m-%d} {title[:100]}"
        audience = audience_name(await _ensure_key(self._rights, view.require(Edit), item))
        folder = DocumentFolder(audience, label, label, parent=translate(tr("Meeting notes")))
        document = await self._documents.create(
            view.user, folder, translate(tr("Notes - {title}", title=title))
        )
        attachments = [each for each in attachments_of(shown) if each.url]
        attachments.append(Attachment(document.url, document.name, "text/html"))
        await self._editor.update(view, name, EventFields(attachments=attachments), etag=item.etag)
        return document


@retry_on_conflict
async def _ensure_key(rights: NotesRights, view: CalendarView[Edit], item: Item) -> str:
    """Return the key that grants an event's attendees access to its notes, creating it if necessary.

    Raises ObjectChanged.
    """
    stored = next(iter(await view.stored().objects([item.name])), None)
    if stored is None or stored.etag != item.etag:
        raise ObjectChanged(tr("the event has been changed in the meantime"))
    if key := stored.notes.get(AUDIENCE_KEY):
        return key
    key = f"{view.owner}:{view.environment.entropy(16).hex()}"
    listing = await rights.listing(item.content, {}, view.owner)
    notes = {**stored.notes, **listing, AUDIENCE_KEY: key}
    await view.write([view.as_put(item.name, item.content, notes, stored.data)])
    return key


@define
class _People:
    """The people and calendars that determine who may open a meeting notes document.

    `calendars` has the name and id of each event's calendar, and its author if it is private.

    They come from all events that share one audience key.
    """

    owner: str
    attendees: set[str] = field(factory=set)
    groups: set[str] = field(factory=set)  # whose members are among them
    calendars: set[tuple[str, str, str]] = field(factory=set)


class EventAudiences(AudienceSource):
    """Tells who may open an event's notes document, given the audience key (see `notes_index`)."""

    def __init__(self, common: Common, calendars: Calendars, rights: NotesRights) -> None:
        self._common = common
        self._calendars = calendars
        self._rights = rights
        self._kept: RowCache[str, _People] = RowCache(
            "event_note_people", common.table, _KEPT_BYTES, common.environment.now
        )

    async def includes(self, key: str, user: str) -> bool:
        people = await self._people(key)
        if user in people.attendees or (people.calendars and user == people.owner):
            return True
        for name in sorted({name for name, _, author in people.calendars if author in ("", user)}):
            with suppress(NoSuchCollection):
                view = await self._calendars.open(user, people.owner + SEPARATOR + name)
                if view.can_write and (view.is_of_own_group or not is_guest(user)):
                    return True
        return False

    async def members(self, key: str) -> Collection[str]:
        people = await self._people(key)
        if await self._common.accounts.exists(people.owner):
            hosts: Collection[str] = [people.owner]
        else:
            hosts = await group_members(self._common.table, people.owner)
        return [*hosts, *sorted(people.attendees.difference(hosts))]

    async def stamp(self, key: str) -> AccessStamp:
        people = await self._people(key)
        calendars = sorted(people.calendars)
        text = repr((sorted(people.attendees), [author for *_, author in calendars]))
        stamp = AccessStamp(text, await read_group_states(self._common.table, people.groups))
        for _, calendar_id, _ in calendars:
            stamp += await self._common.grants.stamp(FEATURE, people.owner, calendar_id)
        return stamp

    async def _people(self, key: str) -> _People:
        return await self._kept.get(key, partial(self._read, key))

    async def _read(self, key: str) -> _People:
        people = _People(owner_of(key))
        for view in await self._calendars.owned_by(people.owner):
            calendar = view.collection
            names = await names_with_key(view.stored(), key) if calendar.count else []
            for item in await view.get_many(names):
                if INVITED not in item.notes:
                    people.calendars.add((calendar.name, calendar.id, item.notes.get(AUTHOR, "")))
                    users, groups = await self._rights.invited(item, people.owner)
                    people.attendees |= users | await self._rights.guests(item, people.owner)
                    people.groups |= groups
        for group in await self._common.groups.find_all(sorted(people.groups)):
            people.attendees.update(group.guests)
        return people
