"""Exports calendars, transfers them to a new owner (the heir), and cleans up after deleted users."""

from __future__ import annotations

import hashlib
import re
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import suppress
from datetime import UTC
from typing import Final

from penncloud.platform.i18n import speaking, tr, translate
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.declarations import ExportedFile
from penncloud.services.base.rights import Manage
from penncloud.services.calendars.calendars import (
    FEATURE,
    MAX_TITLE_CHARACTERS,
    Calendars,
    busy_item,
)
from penncloud.services.calendars.ical.alarms import has_alarms_of, seen_by, without_alarms_of
from penncloud.services.calendars.ical.calendar_files import join_objects
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.todo_details import with_former_assignee
from penncloud.services.calendars.importing import add_missing
from penncloud.services.calendars.notes_index import AUDIENCE_KEY, audience_name, inherited_key
from penncloud.services.calendars.subscriptions import subscription_of
from penncloud.services.calendars.view import (
    AUTHOR,
    COLOR,
    COMPONENTS,
    LINK,
    ORGANIZER,
    SOURCE,
    BusyTimes,
    CalendarView,
)
from penncloud.services.collections.collections import (
    DEFAULT,
    MAX_COLLECTIONS,
    BadCollection,
    Delete,
    NoSuchCollection,
    ObjectTooLarge,
    Put,
    batches,
)
from penncloud.services.common import Common
from penncloud.services.cooperation import SharedDocuments
from penncloud.services.identity.rows import read_all_groups

_AT_ONCE: Final = 200


def as_file(view: CalendarView[BusyTimes]) -> AsyncGenerator[bytes, None]:
    """Yield what the user sees of a calendar as an iCalendar file."""
    objects = (item.content async for item in view.items())
    return join_objects(objects, view.title, view.description, view.color)


def file_name(view: CalendarView[BusyTimes]) -> str:
    return view.title.replace("/", "-")[:100] + ".ics"


async def exported_files(calendars: Calendars, owner: str) -> AsyncIterator[ExportedFile]:
    """Yield the export files: the owner's calendars, private events in group calendars, and subscriptions."""
    names: set[str] = set()

    def unique(name: str) -> str:
        while name.casefold() in names:
            name = f"{name.removesuffix('.ics')} {len(names) + 1}.ics"
        names.add(name.casefold())
        return name

    for view in await _with_own_objects(calendars, owner):
        yield ExportedFile(unique(file_name(view)), as_file(view))
    async for view in calendars.visited(owner):
        if [each.uid async for each in _private_events(view, owner)]:
            title = f"Private events in {view.owner}"
            yield ExportedFile(
                unique(f"{title}.ics"), join_objects(_private_events(view, owner), title)
            )
    if any(map(subscription_of, views := await calendars.owned_by(owner))):
        yield ExportedFile("Subscriptions.txt", _subscription_lines(views))


async def _private_events(view: CalendarView[Manage], user: str) -> AsyncIterator[CalendarObject]:
    async for stored in view.stored().all_objects():
        if stored.notes.get(AUTHOR) == user:
            yield CalendarObject(seen_by(stored.data, user))


async def _subscription_lines(views: list[CalendarView[Manage]]) -> AsyncIterator[bytes]:
    """List subscriptions for an export. URL passwords are omitted, since administrators can export too."""
    for each in filter(None, map(subscription_of, views)):
        yield f"{each.title}: {re.sub('://[^/]*@', '://', each.url, count=1)}\n".encode()


async def check_transfer(calendars: Calendars, owner: str, heir: str) -> None:
    """Raise BadCollection if an owner's data would appear in a calendar that the heir shares."""
    own, of_heir = await calendars.owned_by(owner), await calendars.owned_by(heir)
    has_birthdays = any(each.has_birthdays for each in own)
    lacks_room = len(of_heir) + len(await _with_own_objects(calendars, owner)) > MAX_COLLECTIONS
    for view in of_heir:
        gets_birthdays = has_birthdays and view.has_birthdays
        gets_events = lacks_room and view.collection.name == DEFAULT
        if gets_birthdays or gets_events:
            await _check_not_shared(calendars, view, owner)


async def _check_not_shared(calendars: Calendars, target: CalendarView[Manage], owner: str) -> None:
    if LINK in target.collection.properties or await calendars.grants_of(target.collection):
        raise BadCollection(
            tr(
                "Data of {name} would appear in the calendar “{title}” of {heir}, which is shared or"
                " published. End its shares and its link, or choose another new owner.",
                name=owner,
                title=target.shown_title,
                heir=target.owner,
            )
        )


async def hand_over(common: Common, calendars: Calendars, owner: str, heir: str) -> None:
    """Copy an owner's calendars and their shares to the new owner `heir`, without private events or tasks."""
    items: dict[str, str] = {}
    keys: dict[str, str] = {}
    meetings: list[tuple[CalendarView[Manage], str]] = []
    for view in await _with_own_objects(calendars, owner):
        with speaking(await common.locales.of(heir)):
            own = translate(view.shown_title)[: MAX_TITLE_CHARACTERS - 40]
            title = translate(tr("{calendar} (from {user})", calendar=own, user=owner))
        target = await _inherited(calendars, view, heir, title[:MAX_TITLE_CHARACTERS])
        puts = list[Put]()
        async for item in view.items():
            if not item.content.is_private:
                notes = dict(item.notes)
                if key := notes.get(AUDIENCE_KEY):
                    notes[AUDIENCE_KEY] = keys[key] = inherited_key(key, heir)
                puts.append(target.as_put(item.name, item.content, notes, source=item.header))
                if ORGANIZER in item.notes:
                    meetings.append((view, item.name))
            if len(puts) == _AT_ONCE:
                await _add(target, puts)
                puts = []
        await _add(target, puts)
        old, new = view.collection, target.collection
        if new.name != DEFAULT:  # whose other events are not for these people
            items |= {old.id: new.id, busy_item(old): busy_item(new)}
    await common.grants.hand_over(FEATURE, owner, heir, items)
    documents = common.offered(SharedDocuments)
    for old_key, new_key in keys.items():
        await documents.rename_audience(audience_name(old_key), audience_name(new_key))
    # The heir continues these meetings. If they stayed here, deleting the owner would cancel them.
    for view, name in meetings:
        await retry_on_conflict(view.write)([Delete(name)])


async def remove_personal(view: CalendarView[Manage], user: str) -> None:
    """Delete a user's alarms and private events, which a later account with that name would get."""
    with suppress(NoSuchCollection):
        async for stored in view.stored().all_objects():
            if stored.notes.get(AUTHOR) == user or has_alarms_of(stored.data, user):
                await _remove_from(view, stored.name, user)


@retry_on_conflict
async def _remove_from(view: CalendarView[Manage], name: str, user: str) -> None:
    for stored in await view.stored().objects([name]):
        if stored.notes.get(AUTHOR) == user:
            await view.write([Delete(name)])
        else:
            others = without_alarms_of(stored.data, user)
            for item in await view.get_many([name]):
                put = view.as_put(name, item.content, item.notes, others)
                await view.write([put], ignores_quota=True)


async def end_assignments(common: Common, calendars: Calendars, user: str) -> None:
    """Mark a deleted user as a former assignee, so that a new account with the name gets no tasks.

    It reads the tasks of all groups, because the user can have left a group earlier.
    """
    domain, key = common.cluster.domain, common.renamed.key
    for group in await read_all_groups(common.table):
        views = await _with_own_objects(calendars, group.name)
        for view in views + await calendars.deleted_of(group.name):
            with suppress(NoSuchCollection):
                async for item in view.of_kind("VTODO", UTC):
                    # A task without room for the mark must not stop the deletion.
                    with suppress(ObjectTooLarge):
                        if with_former_assignee(item.content, user, domain, key):
                            await _end_assignment(view, item.name, user, domain, key)


@retry_on_conflict
async def _end_assignment(
    view: CalendarView[Manage], name: str, user: str, domain: str, key: Callable[[str], str]
) -> None:
    for stored in await view.stored().objects([name]):
        seen = CalendarObject(seen_by(stored.data, view.whose))
        if task := with_former_assignee(seen, user, domain, key):
            put = view.as_put(name, task, stored.notes, stored.data)
            await view.write([put], ignores_quota=True)


async def _add(target: CalendarView[Manage], puts: list[Put]) -> None:
    for batch in batches(puts):
        await add_missing(target, batch, ignores_quota=True)


async def _with_own_objects(calendars: Calendars, owner: str) -> list[CalendarView[Manage]]:
    views = await calendars.owned_by(owner)
    return [x for x in views if x.collection.count and SOURCE not in x.collection.properties]


async def _inherited(
    calendars: Calendars, view: CalendarView[Manage], heir: str, title: str
) -> CalendarView[Manage]:
    """Find or create the new owner's calendar into which a transferred calendar is copied.

    A retry finds the same calendar.
    """
    old = view.collection
    name = "from-" + hashlib.sha256(f"{old.owner}/{old.id}/{old.epoch}".encode()).hexdigest()[:16]
    properties = {key: x for key, x in old.properties.items() if key in (COLOR, COMPONENTS)}
    with suppress(BadCollection):  # It exists, or the heir has too many.
        await calendars.create(
            heir, title, name=name, description=old.description, properties=properties, source=old
        )
    try:
        return await calendars.as_owner(heir, name)
    except NoSuchCollection:
        default = await calendars.as_owner(heir)
    await _check_not_shared(calendars, default, old.owner)
    return default
