"""Keeps access to an event's notes document in step with changes of the event, see `event_notes`.

"Undo" stores a deleted event like a new one, and so does an app that moves it. Therefore the event's
audience key is kept in the row of the user who deleted it. The same event from anybody else gets no key.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.records import TEXT, Identity, Row, json_of, name_of
from penncloud.services.calendars.cells import CALENDAR_ROWS, PERSONAL_ROWS
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.notes_index import (
    AUDIENCE_KEY,
    audience_name,
    document_urls,
)
from penncloud.services.calendars.scheduling.addresses import AT_ONCE, MAX_LISTED, Addresses, Route
from penncloud.services.calendars.scheduling.participants import attendees
from penncloud.services.calendars.scheduling.versions import organizer_of
from penncloud.services.calendars.view import Change, Item
from penncloud.services.collections.collections import etag_of
from penncloud.services.common import Common
from penncloud.services.cooperation import SharedDocuments
from penncloud.services.identity.accounts import Account, find_account
from penncloud.services.identity.rows import is_guest
from penncloud.store.table import StorageFailed, Unavailable

# Keys of `Item.notes`.
_LISTED: Final = "listed"
# The outside attendees who were given the notes, by the `_digest` of their addresses: the name of a
# guest, or the identity of the user that the guest has become.
_GUESTS: Final = "guests"
_ROUND: Final = "guests-round"  # the value of `WITHDRAWALS` when they were given the notes
_CLOCK_SKEW_S: Final = 5.0
_KEPT_S: Final = 3600.0
_MAX_KEPT: Final = 50


class _DeletedEvent(Stored, frozen=True):
    event: str  # see `_identify`
    key: str
    until: float  # Unix seconds


_DELETED: Final = PERSONAL_ROWS.column(
    "deleted-with-notes",
    json_of(list[_DeletedEvent]),
    "the audiences of the events that the user has deleted last",
)


# It is outside the events, so that it covers all parts of a split series, and outlasts a restore.
WITHDRAWALS: Final = CALENDAR_ROWS.columns(
    "notes-withdrawn/KEY",
    json_of(int),
    "how often the notes with this audience key were taken from the outside attendees",
    key=TEXT,
)


@frozen
class _Holder:
    """The groups, or else the accounts, to which a mail address resolves."""

    groups: Sequence[Identity]
    accounts: Sequence[Account]

    @property
    def digest(self) -> str:
        return _digest(" ".join(sorted([*self.groups, *(x.identity for x in self.accounts)])))

    def entry(self, now: int) -> tuple[int, str]:
        """Return the record to store for a new attendee address: the time, and a digest of its holders.

        The time is never before an account's creation, because the clock may have been ahead at the sign-up.

        See `_listed`.
        """
        return max([now, *(int(each.created) for each in self.accounts)]), self.digest


@frozen
class NotesRights:
    """Keeps the access rights to an event's meeting notes up to date when the event is written.

    The `Scheduler` calls these steps. An event without a document costs no read.
    """

    _common: Common
    _addresses: Addresses

    async def prepare(self, change: Change) -> None:
        """Before an event is written, update the metadata that controls access to its meeting notes.

        Call this after groups have been replaced by their members.

        This saves or restores the event's audience key, and updates its list of attendees.
        """
        old, new, now = change.old, change.new, self._common.environment.now()
        if old and not new and (key := old.notes.get(AUDIENCE_KEY)):
            event = _identify(change, old.uid)
            await self._replace(change, event, _DeletedEvent(event, key, now + _KEPT_S))
        if new and not old and document_urls(new):
            for each in await self._row(change).get(_DELETED, []):
                if each.event == _identify(change, new.uid) and each.until > now:
                    change.notes[AUDIENCE_KEY] = each.key
        if new and AUDIENCE_KEY in change.notes:
            change.notes |= await self.listing(new, change.notes, change.view.owner)
        if (
            new and _GUESTS in change.notes
        ):  # An attendee who is removed and added again starts without.
            change.notes[_GUESTS] = _encoded(_attending_guests(new, change.notes))

    async def follow(self, change: Change) -> None:
        if change.old and (key := change.old.notes.get(AUDIENCE_KEY)):
            await self._common.offered(SharedDocuments).audience_changed(audience_name(key))
        elif change.new and AUDIENCE_KEY in change.notes:
            with suppress(Unavailable, StorageFailed):  # The event is stored, and the key expires.
                await self._replace(change, _identify(change, change.new.uid))

    async def listing(
        self, content: CalendarObject, notes: Mapping[str, str], owner: str
    ) -> dict[str, str]:
        """Return updated event metadata that records when each attendee was added, and who that was.

        It is an entry of `Item.notes`, which `invited` reads.
        """
        old, now = _listed(notes), int(self._common.environment.now())
        routes = await self._routes(content, owner)
        added = await self._holders({key: x for key, x in routes.items() if key not in old})
        new = {key: old.get(key) or added[key].entry(now) for key in routes}
        return {_LISTED: msgspec.json.encode(new).decode()}

    async def invited(self, item: Item, owner: str) -> tuple[set[str], set[str]]:
        """Return the users among the attendees, and the groups through which some of them are.

        Users who merely inherited an attendee's address are left out. An address passes to a new owner, or to
        a new account or group with the same name.
        """
        listed = _listed(item.notes)
        users: set[str] = set()
        groups: set[str] = set()
        routes = await self._routes(item.content, owner)
        for key, holder in (await self._holders(routes)).items():
            time_s, digest = listed.get(key, (0, ""))
            if digest != holder.digest:
                continue
            if holder.groups:
                users.update(routes[key].users)
                groups.update(map(name_of, holder.groups))
            # See `Account.is_meant_by` for the time.
            users.update(x.name for x in holder.accounts if x.created <= time_s + _CLOCK_SKEW_S)
        return users, groups

    def outside_attendees(self, content: CalendarObject) -> list[str]:
        """Return the addresses of the attendees outside this cloud."""
        listed = {each for event in content.components for each in attendees(event)}
        return sorted(x for x in listed if "@" in x and not self._addresses.post.is_local(x))

    async def guests(self, item: Item, owner: str) -> set[str]:
        """Return the names of the outside attendees who have an event's notes."""
        return {name_of(Identity(each)) for each in (await self.given(item, owner)).values()}

    async def given(self, item: Item, owner: str) -> dict[str, str]:
        """Return the valid part of what `giving` has stored, by the addresses of the present attendees."""
        stored = _attending_guests(item.content, item.notes)
        if not stored or item.notes.get(_ROUND) != await self._round(item, owner):
            return {}
        found = {x: stored.get(_digest(x)) for x in self.outside_attendees(item.content)}
        return {x: holder for x, holder in found.items() if holder and await self._exists(holder)}

    async def _exists(self, holder: str) -> bool:
        """Return False for a user who has been deleted, even if another one has the name now."""
        if is_guest(name := name_of(Identity(holder))):
            return True
        account = await find_account(self._common.table, name)
        return account is not None and account.identity == holder

    async def giving(self, item: Item, owner: str, guests: Mapping[str, str]) -> dict[str, str]:
        """Return the entries of `Item.notes` that give the notes to exactly these guests, by addresses."""
        by_digest = {_digest(address): name for address, name in guests.items()}
        return {_GUESTS: _encoded(by_digest), _ROUND: await self._round(item, owner)}

    async def withdraw(self, item: Item, owner: str) -> None:
        """Make all earlier results of `giving` invalid for the events with the same notes."""
        row = CALENDAR_ROWS.open(self._common.table, owner)
        await row.update(WITHDRAWALS[item.notes[AUDIENCE_KEY]], lambda old: (old or 0) + 1)

    async def _round(self, item: Item, owner: str) -> str:
        row = CALENDAR_ROWS.open(self._common.table, owner)
        return str(await row.get(WITHDRAWALS[item.notes[AUDIENCE_KEY]], 0))

    async def _holders(self, routes: Mapping[str, Route]) -> dict[str, _Holder]:
        users = {key: () if route.groups else route.users for key, route in routes.items()}
        names = sorted({name for each in users.values() for name in each})
        found = await gather_limited(AT_ONCE, (find_account(self._common.table, x) for x in names))
        accounts = {each.name: each for each in found if each}
        return {
            key: _Holder(route.groups, [accounts[x] for x in users[key] if x in accounts])
            for key, route in routes.items()
        }

    async def _routes(self, content: CalendarObject, owner: str) -> dict[str, Route]:
        """Resolve an event's local attendee addresses to their recipients, keyed by address digest."""
        listed = {each for event in content.components for each in attendees(event)}
        local = sorted(filter(self._addresses.post.is_local, listed))[:MAX_LISTED]
        if not local:
            return {}
        host = (await self._addresses.route(organizer_of(content), owner)).user
        routes = await self._addresses.routes(local, host or owner)
        return {_digest(address): route for address, route in routes.items()}

    async def _replace(self, change: Change, event: str, *added: _DeletedEvent) -> None:
        def replaced(old: list[_DeletedEvent] | None) -> list[_DeletedEvent] | None:
            others = (each for each in old or () if each.event != event)
            return [*others, *added][-_MAX_KEPT:] or None

        await self._row(change).update(_DELETED, replaced)

    def _row(self, change: Change) -> Row:
        return PERSONAL_ROWS.open(self._common.table, change.view.user)


def _attending_guests(content: CalendarObject, notes: Mapping[str, str]) -> dict[str, str]:
    if _GUESTS not in notes:
        return {}
    listed = {_digest(each) for event in content.components for each in attendees(event)}
    guests = msgspec.json.decode(notes[_GUESTS], type=dict[str, str])
    return {key: name for key, name in guests.items() if key in listed}


def _encoded(guests: Mapping[str, str]) -> str:
    return msgspec.json.encode(guests).decode()


def _identify(change: Change, uid: str) -> str:
    return etag_of(f"{change.view.owner} {uid}".encode())


def _listed(notes: Mapping[str, str]) -> dict[str, tuple[int, str]]:
    """Decode from an event's metadata when each attendee address was added, and who held it then.

    The keys are the `_digest` of each address; the holder is given as a `_Holder.digest`.
    """
    return msgspec.json.decode(notes.get(_LISTED, "{}"), type=dict[str, tuple[int, str]])


def _digest(text: str) -> str:
    return etag_of(text.encode())[:10]
