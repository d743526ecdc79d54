"""Keeps the rights to the notes of an event in step with its changes, see `event_notes`.

"Undo" stores a deleted event like a new one, and so does an app that moves it. Therefore its key waits in the
row of the user who has deleted it. The same event from anybody else gets no key.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Final

import msgspec
from attrs import frozen

from penncloud.services.base.records import Row, json_of
from penncloud.services.calendars.cells import PERSONAL_ROWS
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.notes_index import (
    AUDIENCE_KEY,
    audience_name,
    document_urls,
)
from penncloud.services.calendars.scheduling.addresses import MAX_LISTED
from penncloud.services.calendars.scheduling.participants import attendees
from penncloud.services.calendars.view import Change
from penncloud.services.collections.collections import etag_of
from penncloud.services.common import Common
from penncloud.services.cooperation import SharedDocuments
from penncloud.store.table import StorageFailed, Unavailable

_LISTED: Final = "listed-since"  # a key of `Item.notes`
_KEPT_S: Final = 3600.0
_MAX_KEPT: Final = 50


class _DeletedEvent(msgspec.Struct, frozen=True):
    event: str  # see `_identify`
    key: str
    until: float  # Unix seconds


_DELETED: Final = PERSONAL_ROWS.column(
    "deleted-with-notes",
    json_of(list[_DeletedEvent]),
    "the audiences of the events that the user has deleted last",
)


@frozen
class NotesRights:
    """The steps of a `Scheduler`. An event without a document takes no read."""

    _common: Common

    async def prepare(self, change: Change) -> None:
        """Call this after groups have been replaced by their members."""
        old, new, now = change.old, change.new, self._common.environment.now()
        if old and not new and (key := old.notes.get(AUDIENCE_KEY)):
            event = _identify(change, old.uid)
            await self._replace(change, event, _DeletedEvent(event, key, now + _KEPT_S))
        if new and not old and document_urls(new):
            for each in await self._row(change).get(_DELETED, []):
                if each.event == _identify(change, new.uid) and each.until > now:
                    change.notes[AUDIENCE_KEY] = each.key
        if new and AUDIENCE_KEY in change.notes:
            change.notes |= listing_note(new, change.notes, now)

    async def follow(self, change: Change) -> None:
        if change.old and (key := change.old.notes.get(AUDIENCE_KEY)):
            await self._common.offered(SharedDocuments).audience_changed(audience_name(key))
        elif change.new and AUDIENCE_KEY in change.notes:
            with suppress(Unavailable, StorageFailed):  # The event is stored, and the key expires.
                await self._replace(change, _identify(change, change.new.uid))

    async def _replace(self, change: Change, event: str, *added: _DeletedEvent) -> None:
        def replaced(old: list[_DeletedEvent] | None) -> list[_DeletedEvent] | None:
            others = (each for each in old or () if each.event != event)
            return [*others, *added][-_MAX_KEPT:] or None

        await self._row(change).update(_DELETED, replaced)

    def _row(self, change: Change) -> Row:
        return PERSONAL_ROWS.open(self._common.table, change.view.user)


def _identify(change: Change, uid: str) -> str:
    return etag_of(f"{change.view.owner} {uid}".encode())


def listed_since(
    addresses: Iterable[str], notes: Mapping[str, str], default_s: float
) -> dict[str, float]:
    """Return the Unix time since which each address is an attendee of an event with a key."""
    stored = msgspec.json.decode(notes.get(_LISTED, "{}"), type=dict[str, int])
    return {each: stored.get(_digest(each), default_s) for each in addresses}


def listing_note(content: CalendarObject, notes: Mapping[str, str], now: float) -> dict[str, str]:
    """Return the entry of `Item.notes` that `listed_since` reads, for a new version of an event."""
    listed = sorted({each for event in content.components for each in attendees(event)})
    times = listed_since(listed[:MAX_LISTED], notes, now)
    return {_LISTED: msgspec.json.encode({_digest(x): int(times[x]) for x in times}).decode()}


def _digest(address: str) -> str:
    return etag_of(address.encode())[:10]
