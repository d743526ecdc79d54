"""Handles what earlier releases have stored: indexes, private meetings, rules of tasks, groups' birthdays."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import UTC
from math import inf
from typing import Final

from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.records import BYTES, TEXT
from penncloud.services.base.rights import Read
from penncloud.services.calendars.cells import PERSONAL_ROWS
from penncloud.services.calendars.ical import series_changes
from penncloud.services.calendars.ical.components import PRODUCT
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.rules import without_gaps
from penncloud.services.calendars.ical.todo_details import parent_of
from penncloud.services.calendars.ical.todos import change_rule
from penncloud.services.calendars.time_index import (
    ANY_DAY,
    BEGUN,
    COMPLETE,
    ENDLESS,
    candidates,
    has_task_index,
    index_entries,
    task_entries,
)
from penncloud.services.calendars.view import (
    AUTHOR,
    FROM_CONTACTS,
    ORGANIZER,
    SOURCE,
    CalendarView,
    Item,
)
from penncloud.services.collections.collections import (
    BadObject,
    Collection,
    NoSuchCollection,
    Put,
    batches,
)
from penncloud.services.collections.store import Collections
from penncloud.services.common import Common
from penncloud.services.identity.rows import Group

_OBJECTS_AT_ONCE: Final = 20
_PRIVACY_CHECKED: Final = PERSONAL_ROWS.column(
    "privacy-checked",
    TEXT,
    "the copies of the owner's private meetings were checked `before` or `after` the finalization",
)


async def hide_copies_of_private_meetings(
    common: Common,
    collections: Collections,
    owner: str,
    pass_on_privacy: Callable[[str, CalendarObject], Awaitable[None]],
) -> None:
    """Pass on the privacy of meetings to the attendees, which version 0.8 does only with another change.

    That version can run until the upgrade is finalized, so an owner is checked once before, and once after.
    """
    calendars = [each for each in await collections.all(owner) if each.count]
    if not calendars:
        return
    row = PERSONAL_ROWS.open(common.table, owner)
    stage = "after" if await common.migrations.is_finalized(NEW_FORMATS) else "before"
    if await row.get(_PRIVACY_CHECKED) == stage:
        return
    for calendar in calendars:
        async for stored in collections.contents(calendar).all_objects():
            if AUTHOR in stored.notes and ORGANIZER in stored.notes:
                with suppress(BadObject):
                    await pass_on_privacy(stored.notes[AUTHOR], CalendarObject(stored.data))
    await row.put(_PRIVACY_CHECKED, stage)


async def complete_indexes(collections: Collections, owner: str) -> None:
    """Complete the indexes of the calendars that version 0.4 has written to."""
    for collection in await collections.all(owner):
        if collection.count:
            await _add_days(collections, collection)
            await _add_tasks(collections, collection)


async def _add_days(collections: Collections, collection: Collection) -> None:
    """Reindex the endlessly recurring objects that version 0.4 has indexed in its old format."""

    @retry_on_conflict
    async def move(names: list[str]) -> None:
        present = await collections.refreshed(collection)
        contents, puts = collections.contents(present), []
        spans = await contents.index_values(BYTES, ENDLESS, names)
        async for each in paced(collections.environment, await contents.objects(list(spans))):
            entries = {ANY_DAY: spans[each.name]}
            with suppress(BadObject):
                entries = index_entries(CalendarObject(each.data))
            puts.append(Put(each.name, each.uid, each.data, entries))
        for batch in batches(puts):
            moved = {each.name: each.index for each in batch}
            present = await collections.move_in_index(present, ENDLESS, moved)

    found = collections.contents(collection).index(BYTES, ENDLESS, f"{ENDLESS}/")
    with suppress(NoSuchCollection):
        for some in chunks([name async for _, name, _ in found], _OBJECTS_AT_ONCE):
            await move(some)


async def _add_tasks(collections: Collections, collection: Collection) -> None:
    """Add the entries of the tasks that version 0.4 has written."""

    @retry_on_conflict
    async def advance(old_level: int, new_level: int) -> Collection:
        present = await collections.refreshed(collection)
        if present.index_level != old_level:
            return present
        return await collections.update(present, index_level=new_level)

    @retry_on_conflict
    async def add(names: list[str]) -> None:
        present, puts = await collections.refreshed(collection), []
        stored = await collections.contents(present).objects(names)
        async for each in paced(collections.environment, stored):
            with suppress(BadObject):
                entries = task_entries(CalendarObject(each.data))
                puts.append(Put(each.name, each.uid, each.data, entries))
        for batch in batches(puts):
            present = await collections.move_in_index(present, "", {x.name: x.index for x in batch})

    if has_task_index(collection):
        return
    with suppress(NoSuchCollection):
        contents = collections.contents(await advance(0, BEGUN))
        found, _ = await candidates(contents, -inf, inf, zone=UTC, kind="VTODO")
        for some in chunks(found, _OBJECTS_AT_ONCE):
            await add(some)
        await advance(BEGUN, COMPLETE)


def with_short_months(content: CalendarObject) -> CalendarObject:
    """Correct a rule that our form wrote up to release 0.5, which leaves out short months."""
    first = content.series.first
    if first is None or content.calendar.text("PRODID") != PRODUCT:
        return content
    components = [each.copy() for each in content.components]
    change_rule(components[content.components.index(first.component)], without_gaps, first.start)
    return series_changes.rebuilt(content, components)


def may_have_shared_with_self(group: Group | None, user: str) -> bool:
    """Return whether a share whose creator was not recorded counts as created by the user.

    Version 0.4 lets managers share with themselves, and does not store who has made a share.
    """
    return group is not None and user in (*group.managers, *group.former_managers)


async def unindexed_subtasks(view: CalendarView[Read], limit: int) -> dict[str, list[Item]]:
    """Return open tasks by their parents, if version 0.5 may have stored some without an index entry."""
    found: dict[str, list[Item]] = {}
    if not view.collection.has_parent_index:
        async for item in paced(view.environment, await view.tasks(limit, are_done=False)):
            found.setdefault(parent_of(item.content), []).append(item)
    return found


def is_withheld(collection: Collection, *, is_of_group: bool) -> bool:
    """Return whether a calendar has birthdays from inaccessible address books.

    Version 0.4 makes one for a group that inherits contacts.
    """
    return is_of_group and collection.properties.get(SOURCE) == FROM_CONTACTS
