"""A calendar's time index, which finds the events and tasks in a time range.

Each event and task has one entry with its `Span`. The key depends on the length of the span:

    t0/START, t1/START, t2/START    up to 2, 32 and 400 days
    t3/END                          longer
    t3/NEVER/MMDD                   an anniversary, such as a birthday, by its day of the year
    t3/NEVER/0000                   any other series without an end

A span of up to 2 days can overlap a range only if it starts at most 2 days before it. So a query reads only
the keys near its range in t0, t1 and t2, and the spans that have not ended yet in t3.

Tasks have further entries, without a value:

    k/open/DUE                      an open task, the earliest first
    k/done/COMPLETED                any other task, the latest first
    k/parent/HASH                   a subtask, by the UID of its parent

Times in keys are written by `_sortable`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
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

_MAX_LENGTHS_S: Final = {"t0/": 2 * DAY_S, "t1/": 32 * DAY_S, "t2/": 400 * DAY_S}
_LONGER: Final = "t3/"
_OPEN: Final = "k/open/"
_DONE: Final = "k/done/"
_PARENT: Final = "k/parent/"
_LAST: Final = "~"  # sorts after the rest of any key, so that a range includes its last prefix

_MAX_TIME_S: Final = 2**39  # This and its negative lie outside the years 1 to 9999.
_NEVER: Final = 2 * _MAX_TIME_S  # the largest number in a key
ENDLESS: Final = f"{_LONGER}{_NEVER:011x}"
ANY_DAY: Final = f"{ENDLESS}/0000"

MAX_DUE_TASKS: Final = 100
_MAX_ANNIVERSARY_DAYS: Final = 350  # A longer range reads all anniversaries.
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
    """Return the entry with an object's span."""
    start_s, end_s = map(_bounded, content.bounds)
    first = content.series.first
    is_single_event = content.kind == "VEVENT" and not content.series.repeats
    is_exact = is_single_event and any(content.occurrences(-inf, inf))
    is_floating = first is None or zone_of(first.start) is None
    span = Span(content.kind, start_s, end_s, is_exact, is_floating)
    return {_span_key(content, span): _SPAN.encode(span)}


def _span_key(content: CalendarObject, span: Span) -> str:
    for prefix, max_length_s in _MAX_LENGTHS_S.items():
        if span.end_s - span.start_s <= max_length_s:
            return prefix + _sortable(span.start_s)
    if content.series.first and _is_anniversary(content):
        return _day_key(content.series.first.start)
    return ANY_DAY if span.end_s == _MAX_TIME_S else _LONGER + _sortable(span.end_s)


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

    For each time range in `due`, the same request adds the first open tasks that are due in it.
    """
    found: dict[str, bool] = {}
    if not contents.collection.count or start_s > end_s:
        return found
    low_s, high_s = start_s - DAY_S, end_s + DAY_S  # Floating times are stored as if in UTC.
    first_day, last_day = clock_in_utc(low_s).date(), clock_in_utc(high_s).date()
    ranges = _span_ranges(low_s, high_s, ANY_DAY) + _anniversary_ranges(first_day, last_day)
    days_outside = _days_outside(first_day, last_day, start_s, end_s, zone)
    heads = [(_open_key(first_s), _open_key(stop_s), MAX_DUE_TASKS) for first_s, stop_s in due]
    async for key, name, value in contents.index_ranges(BYTES, ranges, heads=heads):
        if key.startswith(_OPEN):
            found[name] = False
            continue
        span = _SPAN.decode(value)
        if kind not in ("", span.kind) or span.end_s < low_s or span.start_s > high_s:
            continue
        if span.is_floating and key in days_outside:
            continue
        first_s, last_s = float(span.start_s), float(span.end_s)
        if span.is_exact and span.is_floating:
            first_s, last_s = (instant(clock_in_utc(each), zone) for each in (first_s, last_s))
        if not span.is_exact or overlaps(first_s, last_s, start_s, end_s):
            found[name] = span.is_exact
    return found


async def spanning(contents: Contents, low_s: float, high_s: float, limit: int) -> list[str] | None:
    """Return the objects whose spans overlap a range, or None if that takes more than `limit` entries."""
    names, count = [], 0
    async for _, name, span in contents.index_ranges(_SPAN, _span_ranges(low_s, high_s, ENDLESS)):
        count += 1
        if count > limit:
            return None
        if span.start_s <= high_s and span.end_s >= low_s:
            names.append(name)
    return names


def task_key(content: CalendarObject) -> str:
    """Return a task's sort key: its due time if it is open, or else its completion time, latest first.

    Dates and floating times count as UTC.
    """
    if is_done(content):
        return _DONE + _sortable(-completed_s(content))
    due = due_of(content)
    return _open_key(instant(due) if due else inf)


def task_entries(content: CalendarObject) -> dict[str, bytes]:
    if content.kind != "VTODO":
        return {}
    entries = {task_key(content): b""}
    if parent := parent_of(content):
        entries[_parent_key(parent)] = b""
    return entries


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
    number = int(key.rpartition("/")[2], 16)
    return _NEVER + 1 + number if key.startswith(_DONE) else number


async def task_ranks(contents: Contents, limit: int) -> dict[str, float]:
    """Return numeric sort keys by object name for the first `limit` open and `limit` done tasks."""
    return {
        name: task_rank(prefix + rest)
        for prefix in (_OPEN, _DONE)
        for rest, name, _ in await contents.index_after(prefix, "", limit)
    }


async def child_names(contents: Contents, uid: str, limit: int) -> list[str]:
    return [name for _, name, _ in await contents.index_after(_parent_key(uid), "", limit)]


async def subtask_names(contents: Contents, uids: Iterable[str], limit: int) -> list[str]:
    """Return the object names of the direct subtasks of many tasks. Only `limit` subtasks are considered."""
    keys = set(map(_parent_key, uids))
    found = await contents.index_after(_PARENT, "", limit)
    return [name for rest, name, _ in found if _PARENT + rest in keys]


def _open_key(unix_s: float) -> str:
    return _OPEN + _sortable(unix_s)


def _parent_key(uid: str) -> str:
    return _PARENT + etag_of(uid.encode())


def _span_ranges(low_s: float, high_s: float, last_key: str) -> list[tuple[str, str]]:
    """Return the key ranges of the spans that may overlap a time range. That of t3 ends with `last_key`."""
    by_start = [
        (prefix + _sortable(low_s - max_length_s), prefix + _sortable(high_s) + _LAST)
        for prefix, max_length_s in _MAX_LENGTHS_S.items()
    ]
    return [*by_start, (_LONGER + _sortable(low_s), last_key + _LAST)]


def _is_anniversary(content: CalendarObject) -> bool:
    """Return whether an event recurs yearly within one fixed calendar day, like a birthday.

    That day has the `_day_key` of the first occurrence.
    """
    series, first = content.series, content.series.first
    if content.kind != "VEVENT" or first is None or len(series.rules) != 1:
        return False
    start, rule = first.start, series.rules[0]
    days = [{start.day}, {-1}] if _ends_february(start) else [{start.day}]  # -1 is the last day.
    return (
        rule.frequency == "YEARLY"
        and rule.numbers in [{"BYMONTH": {start.month}, "BYMONTHDAY": each} for each in days]
        and not (series.overrides or first.component.get("RDATE"))
        and (first.is_all_day or zone_of(start) is not None)
        and zone_of(first.end) == zone_of(start)
        and wall_clock(first.end) <= wall_clock(wall_clock(start).date()) + timedelta(1)
    )


def _anniversary_ranges(first: date, last: date) -> list[tuple[str, str]]:
    """Return the key ranges of the anniversaries from one day to another."""
    year_start, year_end = f"{ENDLESS}/01", f"{ENDLESS}/13"
    if (last - first).days > _MAX_ANNIVERSARY_DAYS:
        return [(year_start, year_end)]
    start, stop = _day_key(first), _day_key(last) + _LAST
    return [(start, stop)] if start < stop else [(year_start, stop), (start, year_end)]


def _days_outside(first: date, last: date, start_s: float, end_s: float, zone: tzinfo) -> set[str]:
    """Return the keys of the days next to `first` and `last` that lie outside a time range in `zone`."""
    if (last - first).days > _MAX_ANNIVERSARY_DAYS:
        return set()
    return {
        _day_key(day)
        for day in (first, first + timedelta(1), last - timedelta(1), last)
        if not _ends_february(day)
        and not overlaps(instant(day, zone), instant(day + timedelta(1), zone), start_s, end_s)
    }


def _day_key(day: date) -> str:
    """Return the key of an anniversary. February 28 and 29 share one, for birthdays on a leap day."""
    return f"{ENDLESS}/0228" if _ends_february(day) else f"{ENDLESS}/{day.month:02}{day.day:02}"


def _ends_february(day: date) -> bool:
    return day.month == 2 and day.day >= 28


def _bounded(unix_s: float) -> int:
    return int(min(max(unix_s, -_MAX_TIME_S), _MAX_TIME_S))


def _sortable(unix_s: float) -> str:
    """Return a time as 11 hex digits, whose order is that of the times. The offset avoids a minus sign."""
    return f"{_bounded(unix_s) + _MAX_TIME_S:011x}"
