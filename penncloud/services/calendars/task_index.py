"""The index of a calendar's tasks: the open ones by their due dates, and the others by when they were done.

Version 0.4 writes no such entries, and each of its writes resets `Collection.index_level`. Lists then read
the whole index by time, until `legacy` has added the entries.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.times import instant
from penncloud.services.calendars.ical.todos import completed_s, due_of, is_done
from penncloud.services.collections.collections import (
    Collection,
)
from penncloud.services.collections.contents import Contents

_OPEN: Final = "k/open/"
_DONE: Final = "k/done/"
# Values of `Collection.index_level`.
BEGUN: Final = 1
COMPLETE: Final = 2
_FAR_S: Final = 2**39  # beyond the year 9999, and before the year 1


def task_key(content: CalendarObject) -> str:
    """Return the position of a task in the lists. Dates and floating times count as UTC."""
    if is_done(content):
        return f"{_DONE}{_FAR_S - int(completed_s(content)):011x}"
    due = due_of(content)
    return f"{_OPEN}{_FAR_S + (int(instant(due)) if due else _FAR_S):011x}"


def task_entries(content: CalendarObject) -> dict[str, bytes]:
    return {task_key(content): b""} if content.kind == "VTODO" else {}


def has_task_index(collection: Collection) -> bool:
    return collection.index_level >= COMPLETE


def marked_if_empty(collection: Collection) -> Collection:
    """Return a collection for a write. The index of one without objects is complete."""
    return collection if collection.count else replace(collection, index_level=COMPLETE)


async def first_tasks(contents: Contents, limit: int, *, are_done: bool) -> list[str]:
    found = await contents.index_after(_DONE if are_done else _OPEN, "", limit)
    return [name for _, name, _ in found]
