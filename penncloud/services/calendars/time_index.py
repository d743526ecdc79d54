"""A calendar's time index, which finds the events and tasks in a time range.

Each object has one entry for the span from its first to its last occurrence. Spans are sorted into classes by
their length, and within a class by their start, so a query reads each class from one such length before its
range. The longest spans, among them series without an end, are sorted by their end.

A series without an end can be in any range. So an anniversary, such as a birthday, has its day of the year
after that end, and all others have `ANY_DAY`.

Each task has a second entry: an open one by its due date, and any other by when it was done. A subtask also
has an entry by its parent.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date, timedelta, tzinfo
from math import inf
from typing import Final

from msgspec.structs import replace

from penncloud.platform.stored import Stored
from penncloud.services.base.records import BYTES, json_of
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.series import overlaps
from penncloud.services.calendars.ical.times import (
    DAY_S,
    clock_in_utc,
    instant,
    wall_clock,
    zone_of,
)
from penncloud.services.calendars.ical.todo_details import parent_of
from penncloud.services.calendars.ical.todos import completed_s, due_of, is_done
from penncloud.services.collections.collections import Collection, etag_of
from penncloud.services.collections.contents import Contents

_CLASSES: Final = {"t0": 2 * DAY_S, "t1": 32 * DAY_S, "t2": 400 * DAY_S}
_LONGEST: Final = "t3"
_FAR_S: Final = 2**39  # beyond the year 9999, and before the year 1
ENDLESS: Final = f"{_LONGEST}/{2 * _FAR_S:011x}"
ANY_DAY: Final = f"{ENDLESS}/0000"
# A longer range reads the anniversaries of all days.
_MAX_DAYS: Final = 350
_OPEN: Final = "k/open/"
_DONE: Final = "k/done/"
_PARENT: Final = "k/parent/"
MAX_DUE_TASKS: Final = 100
_COMPLETE: Final = 2  # a `Collection.index_level`


class Span(Stored, frozen=True, array_like=True):
    """An object's entry in the time index: from its first to its last occurrence.

    `is_exact`: the object is one event at just this time. `is_floating`: the times have no zone.
    """

    kind: str
    start_s: int
    end_s: int
    is_exact: bool
    is_floating: bool


_SPAN: Final = json_of(Span)


def index_entries(content: CalendarObject) -> dict[str, bytes]:
    start_s, end_s = map(_bounded, content.bounds)
    first = content.series.first
    is_exact = (
        content.kind == "VEVENT"
        and not content.series.repeats
        and any(content.occurrences(-inf, inf))
    )
    span = Span(
        content.kind, start_s, end_s, is_exact, first is None or zone_of(first.start) is None
    )
    name = next((name for name, most_s in _CLASSES.items() if end_s - start_s <= most_s), None)
    key = _key(name, start_s) if name else _key(_LONGEST, end_s)
    if not name and first and _is_anniversary(content):
        key = _day_key(first.start)
    return {ANY_DAY if key == ENDLESS else key: _SPAN.encode(span)}


async def candidates(
    contents: Contents,
    start_s: float,
    end_s: float,
    *,
    zone: tzinfo,
    kind: str,
    due: Sequence[tuple[float, float]] = (),
) -> dict[str, bool]:
    """Return the names of the objects that may be in a range, and for each whether that is certain.

    The same request adds the first open tasks whose `task_key` is in each of the ranges `due`.
    """
    found: dict[str, bool] = {}
    if not contents.collection.count or start_s > end_s:
        return found
    low_s, high_s = start_s - DAY_S, end_s + DAY_S  # for floating times
    ranges = _ranges(low_s, high_s, ANY_DAY)
    day_ranges, days_beside = _anniversaries(start_s, end_s, zone)
    heads = [(_open_key(first_s), _open_key(stop_s), MAX_DUE_TASKS) for first_s, stop_s in due]
    async for key, name, value in contents.index_ranges(BYTES, ranges + day_ranges, heads=heads):
        if key.startswith(_OPEN):
            found[name] = False
            continue
        span = _SPAN.decode(value)
        if kind not in ("", span.kind) or span.end_s < low_s or span.start_s > high_s:
            continue
        if span.is_floating and key in days_beside:
            continue
        first_s, last_s = float(span.start_s), float(span.end_s)
        if span.is_exact and span.is_floating:
            first_s, last_s = (instant(clock_in_utc(each), zone) for each in (first_s, last_s))
        if not span.is_exact or overlaps(first_s, last_s, start_s, end_s):
            found[name] = span.is_exact
    return found


async def spanning(contents: Contents, low_s: float, high_s: float, limit: int) -> list[str] | None:
    """Return the objects that begin before the end of a range, and end after its start; None if too many."""
    names, count = [], 0
    async for _, name, span in contents.index_ranges(_SPAN, _ranges(low_s, high_s, ENDLESS)):
        if (count := count + 1) > limit:
            return None
        if span.start_s <= high_s and span.end_s >= low_s:
            names.append(name)
    return names


def task_key(content: CalendarObject) -> str:
    """Return a task's sort key: its due time if it is open, or else its completion time, latest first.

    Dates and floating times count as UTC.
    """
    if is_done(content):
        return f"{_DONE}{_FAR_S - int(completed_s(content)):011x}"
    due = due_of(content)
    return _open_key(instant(due) if due else inf)


def task_entries(content: CalendarObject) -> dict[str, bytes]:
    if content.kind != "VTODO":
        return {}
    parent = parent_of(content)
    return {task_key(content): b""} | ({_parent_key(parent): b""} if parent else {})


def marked_as_indexed(collection: Collection) -> Collection:
    """Return a calendar's record with the marks that tell migrations that its index is complete."""
    return replace(collection, index_level=_COMPLETE, has_parent_index=True)


def marked_if_empty(collection: Collection) -> Collection:
    return collection if collection.count else marked_as_indexed(collection)


async def first_tasks(contents: Contents, limit: int, *, are_done: bool) -> list[str]:
    found = await contents.index_after(_DONE if are_done else _OPEN, "", limit)
    return [name for _, name, _ in found]


def task_rank(key: str) -> float:
    """Convert a task's sort key (`task_key`) to a number with the same order, open tasks first."""
    return int(key.rpartition("/")[2], 16) + key.startswith(_DONE) * 16**11


async def task_ranks(contents: Contents, limit: int) -> dict[str, float]:
    """Return numeric sort keys by object name for the first `limit` open and `limit` done tasks."""
    return {
        name: task_rank(prefix + rest)
        for prefix in (_OPEN, _DONE)
        for rest, name, _ in await contents.index_after(prefix, "", limit)
    }


async def child_names(contents: Contents, uid: str, limit: int) -> list[str]:
    return [name for _, name, _ in await contents.index_after(_parent_key(uid), "", limit)]


def _open_key(unix_s: float) -> str:
    return _key(_OPEN.removesuffix("/"), unix_s)


def _parent_key(uid: str) -> str:
    return _PARENT + etag_of(uid.encode())


def _ranges(low_s: float, high_s: float, last_key: str) -> list[tuple[str, str]]:
    ranges = [(_key(x, low_s - most_s), _key(x, high_s) + "~") for x, most_s in _CLASSES.items()]
    return [*ranges, (_key(_LONGEST, low_s), last_key + "~")]


def _is_anniversary(content: CalendarObject) -> bool:
    """Return whether an event recurs yearly within one fixed calendar day, like a birthday.

    That day has the `_day_key` of the first occurrence.
    """
    series, first = content.series, content.series.first
    if content.kind != "VEVENT" or first is None or len(series.rules) != 1:
        return False
    start, rule = first.start, series.rules[0]
    days = [{start.day}, {-1}] if start.month == 2 and start.day >= 28 else [{start.day}]
    return (
        rule.frequency == "YEARLY"
        and rule.numbers in [{"BYMONTH": {start.month}, "BYMONTHDAY": each} for each in days]
        and not (series.overrides or first.component.get("RDATE"))
        and (first.is_all_day or zone_of(start) is not None)
        and zone_of(first.end) == zone_of(start)
        and wall_clock(first.end) <= wall_clock(wall_clock(start).date()) + timedelta(1)
    )


def _anniversaries(
    start_s: float, end_s: float, zone: tzinfo
) -> tuple[list[tuple[str, str]], set[str]]:
    """Return the index key ranges of the anniversaries that a time range may contain in any zone.

    The second result has the keys among them that lie outside the range in `zone`.
    """
    january, december = f"{ENDLESS}/01", f"{ENDLESS}/13"
    first, last = clock_in_utc(start_s - DAY_S).date(), clock_in_utc(end_s + DAY_S).date()
    if (last - first).days > _MAX_DAYS:
        return [(january, december)], set()
    start, stop = _day_key(first), _day_key(last) + "~"
    edges = {first, first + timedelta(1), last - timedelta(1), last}
    beside = {
        _day_key(day)
        for day in edges
        if not (day.month == 2 and day.day >= 28)
        and not overlaps(instant(day, zone), instant(day + timedelta(1), zone), start_s, end_s)
    }
    return [(start, stop)] if start < stop else [(january, stop), (start, december)], beside


def _day_key(day: date) -> str:
    """Return the index key for a day of the year. 28 and 29 February share one, for leap-day birthdays."""
    return f"{ENDLESS}/{day.month:02}{min(day.day, 28) if day.month == 2 else day.day:02}"


def _bounded(unix_s: float) -> int:
    return int(min(max(unix_s, -_FAR_S), _FAR_S))


def _key(name: str, unix_s: float) -> str:
    return f"{name}/{_bounded(unix_s) + _FAR_S:011x}"
