"""Events and tasks in the search of the whole cloud. Events near today and open tasks come first."""

from __future__ import annotations

import heapq
from collections.abc import Hashable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import tzinfo
from itertools import islice, repeat
from math import inf
from typing import Final

from attrs import frozen

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import tr, translate, trc
from penncloud.services.base.concurrency import both, gather, gather_limited
from penncloud.services.base.records import valid_until
from penncloud.services.base.rights import Read
from penncloud.services.base.search_results import Found, Result, ResultKind
from penncloud.services.base.text_index.query import BadQuery, SearchQuery, snippet
from penncloud.services.base.text_index.segments import TermRange
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.ical.rules import TooManyRepetitions
from penncloud.services.calendars.ical.times import instant, zone_of
from penncloud.services.calendars.tasks import Task
from penncloud.services.calendars.time_index import first_tasks, has_task_index
from penncloud.services.calendars.view import CalendarView, Item, event_title, event_url
from penncloud.services.calendars.word_index import MAX_HITS, hits, nearest, texts_of
from penncloud.services.common import Common

EVENT: Final = ResultKind("event", tr("Events"), "calendar")
TASK: Final = ResultKind("task", tr("Tasks"), "tasks")
MAX_SEARCHED_TASKS: Final = 1000  # of the open ones in a calendar, and of those that are done
_MAX_CHECKED: Final = 200  # objects that one page reads
_MAX_TEXT_CHARACTERS: Final = 20_000
# If one word is in fewer events, reading these is faster than looking up the other words.
_FEW_HITS: Final = 16
# If each word is in so many events, the nearest are looked up by time.
_MANY_HITS: Final = 100
_KEPT_BYTES: Final = 4 * 1024 * 1024
_HIT_BYTES: Final = 200
# For the order, time passes in such steps. So the suggestions and pages of a search can share it.
_KEPT_S: Final = 300


@frozen
class _Candidates:
    """The objects of one calendar that may match, by their distance from now.

    `are_first`: a lookup of more may find others, which follow these.
    """

    distances: Sequence[float]
    names: Sequence[str]
    is_complete: bool
    are_first: bool

    def lacks(self, wanted: int) -> bool:
        return self.are_first and len(self.names) < wanted


class EventSearch:
    def __init__(self, common: Common, calendars: Calendars) -> None:
        self._common = common
        self._calendars = calendars
        self._kept: Cache[Hashable, _Candidates] = Cache("event_search", _KEPT_BYTES)

    async def find(
        self, user: str, query: SearchQuery, *, limit: int, after: str, kind: ResultKind = EVENT
    ) -> Found:
        if after and not (after.isdecimal() and len(after) < 9):
            raise BadQuery(tr("This position in the results is invalid."))
        if query.filters or not (ranges := tuple(query.ranges)):
            return Found()
        seen, person = await both(self._calendars.of(user), self._common.people.get(user))
        views = [each.require(Read) for each in seen if each.can_read and each.collection.count]
        now = self._common.environment.now()
        valid_until(0)  # Each result has its next occurrence.
        position, results, found = int(after or 0), list[Result](), list[_Candidates]()
        end, ordered_at = position + _MAX_CHECKED, now - now % _KEPT_S
        ordered: Iterator[tuple[float, int, str]] = iter(())
        candidates, result_of = (
            (self._tasks, _task_result) if kind is TASK else (self._candidates, _result)
        )
        while position < (stop := min(end, position + limit - len(results))):
            # One more tells whether a page follows.
            if not found or any(each.lacks(stop + 1) for each in found):
                lookups = (candidates(view, ranges, ordered_at, stop + 1) for view in views)
                found = await gather_limited(8, lookups)
                lists = (zip(x.distances, repeat(i), x.names) for i, x in enumerate(found))
                ordered = islice(heapq.merge(*lists), position, None)
            if not (some := [each[1:] for each in islice(ordered, stop - position)]):
                break
            items = await _read(views, some)
            for number, name in some:
                item = items.get((number, name))
                if item and (result := result_of(views[number], item, query, now, person.zone)):
                    results.append(result)
            position += len(some)
        has_more = position < sum(len(each.names) for each in found)
        is_complete = all(each.is_complete for each in found)
        note = (
            "" if is_complete else translate(tr("Very many events match. Add a word to see all."))
        )
        return Found(results, has_more, str(position) if has_more else "", note)

    async def _candidates(
        self, view: CalendarView[Read], ranges: tuple[TermRange, ...], now: float, wanted: int
    ) -> _Candidates:
        key, version = (view.user, view.key, ranges), (view.collection.id, view.token, now)
        found = self._kept.get(key, version)
        if found is None or found.lacks(wanted):
            found = await _look_up(view, ranges, now, wanted)
            texts = [*found.names, *(each.start + each.stop for each in ranges)]
            size_bytes = _HIT_BYTES * len(texts) + sum(map(len, texts))
            self._kept.put(key, found, version, size_bytes=size_bytes)
        return found

    async def _tasks(
        self, view: CalendarView[Read], ranges: tuple[TermRange, ...], now: float, wanted: int
    ) -> _Candidates:
        """The index by words does not tell tasks from events, so its hits are compared with the lists."""
        key, version = (view.user, view.key), (view.collection.id, view.token)
        if (tasks := self._kept.get(key, version)) is None:
            tasks = await _listed_tasks(view)
            self._kept.put(key, tasks, version, size_bytes=_HIT_BYTES * len(tasks.names))
        if not tasks.names:
            return tasks
        # If the words have more hits, checking each task is faster.
        limit = min(MAX_HITS, _FEW_HITS * len(tasks.names))
        found, is_complete = await _with_all(view, ranges, now, limit)
        ranks = zip(tasks.names, tasks.distances, strict=True)
        return _ordered({name: rank for name, rank in ranks if name in found or not is_complete})


async def _listed_tasks(view: CalendarView[Read]) -> _Candidates:
    """Return tasks with their positions in the lists as distances."""
    ranks: dict[str, float] = {}
    for are_done in (False, True):
        if has_task_index(view.collection):
            names = await first_tasks(view.stored(), MAX_SEARCHED_TASKS, are_done=are_done)
        else:
            names = [x.name for x in await view.tasks(MAX_SEARCHED_TASKS, are_done=are_done)]
        ranks |= {name: rank for rank, name in enumerate(names, are_done * MAX_SEARCHED_TASKS)}
    return _ordered(ranks)


async def _look_up(
    view: CalendarView[Read], ranges: Sequence[TermRange], now: float, wanted: int
) -> _Candidates:
    for limit in (_FEW_HITS, _MANY_HITS) if len(ranges) > 1 else (_MANY_HITS,):
        found, is_complete = await _with_all(view, ranges, now, limit)
        if is_complete:
            return _ordered(found)
    near = await nearest(view.stored(), ranges, now, view.user, wanted)
    if len(near) >= wanted:
        return _ordered(near, are_first=True)
    found, is_complete = await _with_all(view, ranges, now, MAX_HITS)
    # Earlier pages have counted the nearest ones, so these keep their positions.
    last = max(zip(near.values(), near, strict=True), default=(-inf, ""))
    later = {name: distance for name, distance in found.items() if (distance, name) > last}
    return _ordered(near | later, is_complete=is_complete)


async def _with_all(
    view: CalendarView[Read], ranges: Sequence[TermRange], now: float, limit: int
) -> tuple[dict[str, float], bool]:
    """Return `hits` for all ranges together. Those with `limit` hits are left to the check of each object."""
    found = await gather(hits(view.stored(), x, now, view.user, limit) for x in ranges)
    complete = [names for names, is_complete in found if is_complete]
    first, *others = complete or [found[0][0]]
    return {name: first[name] for name in set(first).intersection(*others)}, bool(complete)


def _ordered(
    distances: Mapping[str, float], *, is_complete: bool = True, are_first: bool = False
) -> _Candidates:
    names = sorted(sorted(distances), key=distances.__getitem__)
    return _Candidates([distances[name] for name in names], names, is_complete, are_first)


async def _read(
    views: Sequence[CalendarView[Read]], wanted: Sequence[tuple[int, str]]
) -> dict[tuple[int, str], Item]:
    """Return objects by the number of their calendar and their name, with one request for each calendar."""
    numbers = sorted({number for number, _ in wanted})
    found = await gather(views[i].get_many([x for at, x in wanted if at == i]) for i in numbers)
    return {(i, x.name): x for i, items in zip(numbers, found, strict=True) for x in items}


def _matches(item: Item, kind: str, query: SearchQuery) -> bool:
    if item.is_masked or item.content.kind != kind:
        return False
    return query.is_in("\n".join(texts_of(item.content))[:_MAX_TEXT_CHARACTERS])


def _task_result(
    view: CalendarView[Read], item: Item, query: SearchQuery, _now: float, zone: tzinfo
) -> Result | None:
    if not _matches(item, "VTODO", query):
        return None
    task = Task.of(view, item)
    place = [view.shown_title, trc("task", "Done")] if task.is_done else [view.shown_title]
    return Result(
        TASK.name,
        task.title or translate(tr("Untitled")),
        event_url(view, item.name, action="tasks"),
        snippet(task.component.text("DESCRIPTION")[:_MAX_TEXT_CHARACTERS], query),
        " · ".join(map(translate, place)),
        instant(task.due, zone) if task.due else None,
        task.due.isoformat() if task.due and not zone_of(task.due) else "",
    )


def _result(
    view: CalendarView[Read], item: Item, query: SearchQuery, now: float, zone: tzinfo
) -> Result | None:
    content = item.content
    if not _matches(item, "VEVENT", query):
        return None
    shown = content.find("")
    with suppress(TooManyRepetitions):
        coming = content.occurrences(now, inf, zone)
        # The overrides come first, and then the earliest of the others.
        some = [x for x, _ in zip(coming, range(len(content.components)), strict=False)]
        shown = min(some, key=lambda each: each.span(zone), default=shown)
    assert shown is not None
    event = shown.component
    details = " · ".join(filter(None, (event.text("LOCATION"), event.text("DESCRIPTION"))))
    return Result(
        EVENT.name,
        translate(event_title(view, item, event) or tr("Untitled")),
        event_url(view, item.name, shown.key),
        snippet(details[:_MAX_TEXT_CHARACTERS], query),
        translate(view.shown_title),
        shown.span(zone)[0],
        "" if zone_of(shown.start) else shown.start.isoformat(),
    )
