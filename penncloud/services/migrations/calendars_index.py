"""Completes the indexes of the calendars that releases 0.4 and 0.5 have written to."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC
from functools import partial
from math import inf
from typing import Final

from penncloud.platform.scheduling.long_work import chunks, paced
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import BYTES
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.time_index import (
    ANY_DAY,
    ENDLESS,
    candidates,
    index_entries,
    marked_as_indexed,
    task_entries,
)
from penncloud.services.collections.collections import (
    BadObject,
    Collection,
    NoSuchCollection,
    Put,
    batches,
)
from penncloud.services.collections.store import Collections
from penncloud.services.migrations.failures import convert_each

_OBJECTS_AT_ONCE: Final = 20


async def complete_indexes(collections: Collections, owner: str) -> None:
    found = [*await collections.all(owner), *await collections.trash(owner).collections()]
    # Both releases drop the marks when they write, and an empty calendar gets them with its first object.
    old = [each for each in found if each.count and each != marked_as_indexed(each)]
    await convert_each(old, partial(_complete_index, collections))


async def _complete_index(collections: Collections, collection: Collection) -> None:
    @retry_on_conflict
    async def mark() -> None:
        await collections.update(marked_as_indexed(await collections.refreshed(collection)))

    with suppress(NoSuchCollection):
        await _add_days(collections, collection)
        await _add_tasks(collections, collection)
        await mark()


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
    for some in chunks([name async for _, name, _ in found], _OBJECTS_AT_ONCE):
        await move(some)


async def _add_tasks(collections: Collections, collection: Collection) -> None:
    """Add the entries by due date, which 0.4 did not write, and by parent, which 0.5 did not write."""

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

    found = await candidates(collections.contents(collection), -inf, inf, zone=UTC, kind="VTODO")
    for some in chunks(found, _OBJECTS_AT_ONCE):
        await add(some)
