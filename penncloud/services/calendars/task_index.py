"""The index of a calendar's tasks: the open ones by their due dates, and the others by when they were done.

Version 0.4 writes no such entries, and each of its writes resets `Collection.index_level`. Lists then read
the whole index by time, until `add_tasks` has added the entries.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC
from math import inf
from typing import Final

from msgspec.structs import replace

from penncloud.platform.long_work import chunks, paced
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.times import instant
from penncloud.services.calendars.ical.todos import completed_s, due_of, is_done
from penncloud.services.calendars.time_index import candidates
from penncloud.services.collections.collections import (
    BadObject,
    Collection,
    NoSuchCollection,
    Put,
    batches,
)
from penncloud.services.collections.contents import Contents
from penncloud.services.collections.store import Collections

_OPEN: Final = "k/open/"
_DONE: Final = "k/done/"
# Values of `Collection.index_level`.
_BEGUN: Final = 1
_COMPLETE: Final = 2
_FAR_S: Final = 2**39  # beyond the year 9999, and before the year 1
_ADDED_AT_ONCE: Final = 20


def task_key(content: CalendarObject) -> str:
    """Return the position of a task in the lists. Dates and floating times count as UTC."""
    if is_done(content):
        return f"{_DONE}{_FAR_S - int(completed_s(content)):011x}"
    due = due_of(content)
    return f"{_OPEN}{_FAR_S + (int(instant(due)) if due else _FAR_S):011x}"


def task_entries(content: CalendarObject) -> dict[str, bytes]:
    return {task_key(content): b""} if content.kind == "VTODO" else {}


def has_task_index(collection: Collection) -> bool:
    return collection.index_level >= _COMPLETE


def marked_if_empty(collection: Collection) -> Collection:
    """Return a collection for a write. The index of one without objects is complete."""
    return collection if collection.count else replace(collection, index_level=_COMPLETE)


async def first_tasks(contents: Contents, limit: int, *, are_done: bool) -> list[str]:
    found = await contents.index_after(_DONE if are_done else _OPEN, "", limit)
    return [name for _, name, _ in found]


async def add_tasks(collections: Collections, collection: Collection) -> None:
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
        contents = collections.contents(await advance(0, _BEGUN))
        found, _ = await candidates(contents, -inf, inf, zone=UTC, kind="VTODO")
        for some in chunks(found, _ADDED_AT_ONCE):
            await add(some)
        await advance(_BEGUN, _COMPLETE)
