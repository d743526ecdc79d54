"""Exports calendars, transfers them to a new owner (the new owner), and cleans up after deleted users."""

from __future__ import annotations

import hashlib
import re
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import suppress
from datetime import UTC
from typing import Final

from attrs import evolve

from penncloud.platform.i18n import account_name, speaking, tr, translate
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.declarations import ExportedFile, json_file
from penncloud.services.base.rights import Manage
from penncloud.services.calendars.board_columns import columns_of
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
from penncloud.services.calendars.invited_groups import tell_organizers
from penncloud.services.calendars.notes_index import AUDIENCE_KEY, audience_name, inherited_key
from penncloud.services.calendars.scheduling.addresses import Addresses
from penncloud.services.calendars.scheduling.dispatch import Dispatch
from penncloud.services.calendars.scheduling.participants import set_attendees
from penncloud.services.calendars.scheduling.reception import TAG
from penncloud.services.calendars.scheduling.versions import draft_of, organizer_of
from penncloud.services.calendars.subscriptions import subscription_of
from penncloud.services.calendars.view import (
    AUTHOR,
    BOARD_COLUMNS,
    COLOR,
    COMPONENTS,
    INVITED,
    LINK,
    ORGANIZER,
    SOURCE,
    BusyTimes,
    CalendarView,
    Item,
    NoSuchObject,
)
from penncloud.services.collections.collections import (
    DEFAULT,
    MAX_COLLECTIONS,
    BadCollection,
    BadObject,
    Delete,
    NoSuchCollection,
    Put,
    batches,
)
from penncloud.services.collections.damage import with_losses
from penncloud.services.common import Common
from penncloud.services.cooperation import SharedDocuments
from penncloud.services.identity.groups import find_group
from penncloud.services.identity.rows import DELETION_ROW, DELETIONS, read_all_groups
from penncloud.services.identity.skipped_items import skipping

_AT_ONCE: Final = 200
INHERITED: Final = "from-"


def as_file(view: CalendarView[BusyTimes]) -> AsyncGenerator[bytes]:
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
        name = unique(file_name(view))
        yield ExportedFile(name, with_losses(as_file(view), view.stored()))
        if BOARD_COLUMNS in view.collection.properties:
            columns = [{"id": each.id, "name": each.title} for each in columns_of(view)]
            yield json_file(f"{name.removesuffix('.ics')} board.json", columns)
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


async def check_transfer(calendars: Calendars, owner: str, new_owner: str) -> None:
    """Raise BadCollection if an owner's data would appear in a calendar that the new owner shares."""
    own, of_new_owner = await calendars.owned_by(owner), await calendars.owned_by(new_owner)
    has_birthdays = any(each.has_birthdays for each in own)
    lacks_room = (
        len(of_new_owner) + len(await _with_own_objects(calendars, owner)) > MAX_COLLECTIONS
    )
    for view in of_new_owner:
        gets_birthdays = has_birthdays and view.has_birthdays
        gets_events = lacks_room and view.collection.name == DEFAULT
        if gets_birthdays or gets_events:
            await _check_not_shared(calendars, view, owner)


async def _check_not_shared(calendars: Calendars, target: CalendarView[Manage], owner: str) -> None:
    if LINK in target.collection.properties or await calendars.grants_of(target.collection):
        raise BadCollection(
            tr(
                "Data of {name} would appear in the calendar “{title}” of {new_owner}, which is shared or"
                " published. End its shares and its link, or choose another new owner.",
                name=account_name(owner),
                title=target.shown_title,
                new_owner=account_name(target.owner),
            )
        )


async def hand_over(common: Common, calendars: Calendars, owner: str, new_owner: str) -> None:
    """Copy an owner's calendars and their shares to `new_owner`, without private events or tasks."""
    items: dict[str, str] = {}
    keys: dict[str, str] = {}
    meetings: list[tuple[CalendarView[Manage], CalendarView[Manage], str, str]] = []
    skipped: set[str] = set()
    for view in await _with_own_objects(calendars, owner):
        with speaking(await common.locales.of(new_owner)):
            own = translate(view.shown_title)[: MAX_TITLE_CHARACTERS - 40]
            title = translate(
                tr("{calendar} (from {user})", calendar=own, user=account_name(owner))
            )
        target = await _inherited(calendars, view, new_owner, title[:MAX_TITLE_CHARACTERS])
        puts = list[Put]()
        async for item in view.items():
            async with skipping(common.table, owner, _label(view, item.name)):
                if item.content.is_private or await is_out_of_reach(
                    common, calendars, target, item
                ):
                    continue
                notes = dict(item.notes)
                if key := notes.get(AUDIENCE_KEY):
                    notes[AUDIENCE_KEY] = keys[key] = inherited_key(key, new_owner)
                puts.append(target.as_put(item.name, item.content, notes, source=item.header))
                if ORGANIZER in item.notes:
                    meetings.append((view, target, item.name, item.uid))
            if len(puts) == _AT_ONCE:
                skipped |= await _add(common, view, target, puts)
                puts = []
        skipped |= await _add(common, view, target, puts)
        old, new = view.collection, target.collection
        if new.name != DEFAULT:  # whose other events are not for these people
            items |= {old.id: new.id, busy_item(old): busy_item(new)}
    await common.grants.hand_over(FEATURE, owner, new_owner, items)
    documents = common.offered(SharedDocuments)
    for old_key, new_key in keys.items():
        await documents.rename_audience(audience_name(old_key), audience_name(new_key))
    # The new owner continues these meetings. If they stayed here, deleting the owner would cancel them.
    for view, target, name, uid in meetings:
        if _label(view, name) not in skipped:
            async with skipping(common.table, owner, _label(view, name)):
                await absorb_invitation(calendars, target, uid)
            await retry_on_conflict(view.write)([Delete(name)])


@retry_on_conflict
async def absorb_invitation(calendars: Calendars, target: CalendarView[Manage], uid: str) -> None:
    """Delete the new owner's invitation to a meeting that they now own. The meeting gets its alarms."""
    meeting = await target.find(uid)
    if meeting is None or ORGANIZER not in meeting.notes:
        return
    for view in await _with_own_objects(calendars, target.owner):
        copy = await view.find(uid)
        if copy is None or not _is_invitation_to(copy, meeting):
            continue
        if any(each.named("VALARM") for each in copy.content.components):
            await _rewrite(target, meeting, _with_alarms_of(copy.content, meeting.content))
        await view.write([Delete(copy.name)])


def _with_alarms_of(source: CalendarObject, content: CalendarObject) -> CalendarObject:
    alarms = {each.word("RECURRENCE-ID"): each.named("VALARM") for each in source.components}
    draft = draft_of(content)
    for event in draft.components:
        own = alarms.get(event.word("RECURRENCE-ID"), source.main.named("VALARM"))
        event.children = [each for each in event.children if each.name != "VALARM"] + own
    return CalendarObject.build(draft.calendar)


async def is_out_of_reach(
    common: Common, calendars: Calendars, target: CalendarView[Manage], item: Item
) -> bool:
    """Return whether an item is a coming invitation whose updates would not reach a transferred calendar.

    The organizer's messages change only one copy of each user, and none of a group.
    """
    if INVITED not in item.notes or not _is_coming(common, item):
        return False
    if await find_group(common.table, target.owner):
        return True
    others = [x for x in await calendars.owned_by(target.owner) if x.key != target.key]
    return any([await each.find(item.uid) for each in others])


def _is_coming(common: Common, item: Item) -> bool:
    return item.content.bounds[1] > common.environment.now()


async def decline_inherited(
    common: Common, calendars: Calendars, addresses: Addresses, leaver: str
) -> None:
    """Mark the new owner's copies of coming invitations as declined for the leaver by `end_meetings`.

    A group cannot decline, so without a new owner, those who have invited it are notified.
    """
    deletion = await DELETION_ROW.open(common.table).get(DELETIONS[leaver])
    if deletion is None or not deletion.new_owner:
        async with skipping(common.table, leaver, "calendars/messages to organizers"):
            await tell_organizers(common, calendars, leaver)
        return
    of_new_owner = await _with_own_objects(calendars, deletion.new_owner)
    for view in await _with_own_objects(calendars, leaver):
        async for item in view.of_kind("VEVENT", UTC):
            async with skipping(common.table, leaver, _label(view, item.name)):
                if INVITED in item.notes and _is_coming(common, item):
                    own = await addresses.own_to_decline(leaver, item.content)
                    for target in of_new_owner:
                        await _record_decline(target, item, own)


@retry_on_conflict
async def _record_decline(view: CalendarView[Manage], invitation: Item, own: list[str]) -> None:
    copy = await view.find(invitation.uid)
    if copy is None or not _is_invitation_to(copy, invitation):
        return
    draft = draft_of(copy.content)
    for event in draft.components:
        set_attendees(event, own, partstat="DECLINED", rsvp="")
    await _rewrite(view, copy, CalendarObject.build(draft.calendar))


def _is_invitation_to(copy: Item, meeting: Item) -> bool:
    return INVITED in copy.notes and organizer_of(copy.content) == organizer_of(meeting.content)


async def _rewrite(view: CalendarView[Manage], item: Item, content: CalendarObject) -> None:
    """Replace the content of an event without sending messages."""
    notes = {key: value for key, value in item.notes.items() if key != TAG}
    put = view.as_put(item.name, content, notes, await view.stored().data_of(item.name))
    await view.write([put], ignores_quota=True)


async def end_meetings(common: Common, view: CalendarView[Manage], leaver: str) -> None:
    """Cancel or decline a deleted owner's coming meetings. In another owner's calendar, cancel private ones.

    `view` is that of the calendar's owner. Imported meetings stay, because nobody was invited from here.
    """
    is_own = view.owner == leaver
    async for item in view.of_kind("VEVENT", UTC):
        is_organized = ORGANIZER in item.notes and (is_own or item.notes.get(AUTHOR) == leaver)
        if is_organized or (is_own and INVITED in item.notes):
            # Otherwise a group's mailbox could keep the cancellation of a private meeting.
            sender = item.notes.get(AUTHOR, view.user) if is_organized else view.user
            async with skipping(common.table, leaver, _label(view, item.name)):
                if _is_coming(common, item):
                    with suppress(NoSuchObject):
                        await evolve(view, user=sender).delete(item.name)


async def send_pending(common: Common, dispatch: Dispatch, owner: str, leaver: str) -> None:
    """Deliver an owner's waiting invitations and cancellations before `leaver` is deleted."""
    async with skipping(common.table, leaver, f"calendars/{owner}/messages to attendees"):
        await dispatch.run(owner)


async def remove_personal(common: Common, view: CalendarView[Manage], user: str) -> None:
    """Delete a user's alarms and private events, which a later account with that name would get."""
    with suppress(NoSuchCollection):
        async for stored in view.stored().all_objects():
            if stored.notes.get(AUTHOR) == user or has_alarms_of(stored.data, user):
                async with skipping(common.table, user, _label(view, stored.name)):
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
                    async with skipping(common.table, user, _label(view, item.name)):
                        if with_former_assignee(item.content, user, domain, key):
                            await _end_assignment(common, view, item.name, user)


@retry_on_conflict
async def _end_assignment(common: Common, view: CalendarView[Manage], name: str, user: str) -> None:
    domain, renamed = common.cluster.domain, common.renamed
    for stored in await view.stored().objects([name]):
        seen = CalendarObject(seen_by(stored.data, view.whose))
        if task := with_former_assignee(seen, user, domain, renamed.key, renamed.username(user)):
            put = view.as_put(name, task, stored.notes, stored.data)
            await view.write([put], ignores_quota=True)


async def _add(
    common: Common, source: CalendarView[Manage], target: CalendarView[Manage], puts: list[Put]
) -> set[str]:
    """Copy events and tasks to `target`. Return the labels of those that were skipped."""
    skipped = set()
    for batch in batches(puts):
        try:
            await add_missing(target, batch, ignores_quota=True)
        except BadObject:
            for put in batch:
                label = _label(source, put.name)
                skipped.add(label)
                async with skipping(common.table, source.owner, label):
                    await add_missing(target, [put], ignores_quota=True)
                    skipped.remove(label)
    return skipped


def _label(view: CalendarView[Manage], name: str) -> str:
    return f"calendars/{view.owner}/{view.collection.name}/{name}"


async def _with_own_objects(calendars: Calendars, owner: str) -> list[CalendarView[Manage]]:
    views = await calendars.owned_by(owner)
    return [x for x in views if x.collection.count and SOURCE not in x.collection.properties]


async def _inherited(
    calendars: Calendars, view: CalendarView[Manage], new_owner: str, title: str
) -> CalendarView[Manage]:
    """Find or create the new owner's calendar into which a transferred calendar is copied.

    A retry finds the same calendar.
    """
    old = view.collection
    name = INHERITED + hashlib.sha256(f"{old.owner}/{old.id}/{old.epoch}".encode()).hexdigest()[:16]
    kept = COLOR, COMPONENTS, BOARD_COLUMNS
    properties = {key: x for key, x in old.properties.items() if key in kept}
    with suppress(BadCollection):  # It exists, or the new owner has too many.
        await calendars.create(
            new_owner,
            title,
            name=name,
            description=old.description,
            properties=properties,
            source=old,
        )
    try:
        return await calendars.as_owner(new_owner, name)
    except NoSuchCollection:
        default = await calendars.as_owner(new_owner)
    await _check_not_shared(calendars, default, old.owner)
    return default
