"""Searches events and tasks for the cloud-wide search. Events near today and open tasks come first.

Events are ordered by their *distance*: how far in time they are from now. Tasks are ordered by their *rank*
in the task lists. The word index yields candidates, which are then read and checked.
"""

from __future__ import annotations

import heapq
from collections.abc import Hashable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, tzinfo
from functools import partial
from itertools import islice, repeat
from math import inf
from typing import Final

from attrs import define, field, frozen
from twisted.internet.defer import DeferredLock

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import tr, translate, trc
from penncloud.services.base.concurrency import both, gather, gather_limited
from penncloud.services.base.records import valid_until
from penncloud.services.base.rights import Read
from penncloud.services.base.search_results import Found, Result, ResultKind
from penncloud.services.base.text_index.query import BadQuery, SearchQuery, snippet
from penncloud.services.base.text_index.segments import TermRange
from penncloud.services.calendars.calendars import FEATURE, Calendars
from penncloud.services.calendars.ical.locations import location_of
from penncloud.services.calendars.ical.rules import TooManyRepetitions
from penncloud.services.calendars.ical.times import instant, zone_of
from penncloud.services.calendars.tasks import Task
from penncloud.services.calendars.time_index import task_key, task_rank, task_ranks
from penncloud.services.calendars.view import CalendarView, Item, event_title, event_url
from penncloud.services.calendars.word_index import MAX_HITS, hits, nearest, texts_of
from penncloud.services.common import Common

EVENT: Final = ResultKind("event", tr("Events"), "calendar")
TASK: Final = ResultKind("task", tr("Tasks"), "tasks")
MAX_SEARCHED_TASKS: Final = 1000  # in each calendar: this many open tasks, and this many done ones
_MAX_CHECKED: Final = 200  # objects that one page reads
_MAX_TEXT_CHARACTERS: Final = 20_000
# If one word is in fewer events, reading these is faster than looking up the other words.
_FEW_HITS: Final = 16
# If each word is in this many events, the nearest are looked up by time.
_MANY_HITS: Final = 100
_KEPT_BYTES: Final = 4 * 1024 * 1024
_HIT_BYTES: Final = 200
# Ranking rounds the current time to this step, so a search's suggestions and pages share one order.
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


@define
class _Reads:
    """The reads of one search. Events and tasks share them, so nothing is read twice."""

    turn: DeferredLock = field(factory=DeferredLock)
    views: Sequence[CalendarView[Read]] | None = None
    zone: tzinfo = UTC
    items: dict[tuple[str, str], Item] = field(factory=dict)  # by the calendar's key and the name

    async def add(self, view: CalendarView[Read], names: Sequence[str]) -> None:
        if missing := [name for name in names if (view.key, name) not in self.items]:
            found = await view.get_many(missing)
            self.items.update({(view.key, each.name): each for each in found})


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
        if query.filters or not query.ranges:
            return Found()
        shared = {} if query.shared is None else query.shared
        reads: _Reads = shared.setdefault(FEATURE, _Reads())
        async with reads.turn:
            if reads.views is None:
                seen, person = await both(self._calendars.of(user), self._common.people.get(user))
                views = [
                    each.require(Read) for each in seen if each.can_read and each.collection.count
                ]
                reads.views, reads.zone = views, person.zone
            return await self._page(reads, query, limit, int(after or 0), kind)

    async def _page(
        self, reads: _Reads, query: SearchQuery, limit: int, position: int, kind: ResultKind
    ) -> Found:
        views = [each for each in reads.views or () if kind is not TASK or each.shows_tasks]
        ranges, now = tuple(query.ranges), self._common.environment.now()
        valid_until(0)  # Each result has its next occurrence.
        results, found = list[Result](), list[_Candidates]()
        end, ordered_at = position + _MAX_CHECKED, now - now % _KEPT_S
        ordered: Iterator[tuple[float, int, str]] = iter(())
        candidates = partial(self._tasks, reads) if kind is TASK else self._candidates
        result_of = _task_result if kind is TASK else _result
        while position < (stop := min(end, position + limit - len(results))):
            # One more tells whether a page follows.
            if not found or any(each.lacks(stop + 1) for each in found):
                lookups = (candidates(view, ranges, ordered_at, stop + 1) for view in views)
                found = await gather_limited(8, lookups)
                lists = (zip(x.distances, repeat(i), x.names) for i, x in enumerate(found))
                ordered = islice(heapq.merge(*lists), position, None)
            if not (some := [each[1:] for each in islice(ordered, stop - position)]):
                break
            numbers = sorted({number for number, _ in some})
            await gather(reads.add(views[i], [x for at, x in some if at == i]) for i in numbers)
            for number, name in some:
                item = reads.items.get((views[number].key, name))
                if item and (result := result_of(views[number], item, query, now, reads.zone)):
                    results.append(result)
            position += len(some)
        has_more = position < sum(len(each.names) for each in found)
        is_complete = all(each.is_complete for each in found)
        note = (
            ""
            if is_complete
            else translate(tr("Too many events match. Add a word to narrow the search."))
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
        self,
        reads: _Reads,
        view: CalendarView[Read],
        ranges: tuple[TermRange, ...],
        now: float,
        wanted: int,
    ) -> _Candidates:
        """Return the tasks of a calendar that may match a search, ordered by rank.

        The word index does not tell tasks from events, so its hits are compared with the task lists.
        """
        any_kind = await self._candidates(view, ranges, now, wanted)
        found, is_complete = set(any_kind.names), any_kind.is_complete and not any_kind.are_first
        if is_complete and all((view.key, name) in reads.items for name in found):
            return _by_rank([reads.items[view.key, name] for name in found])
        key, version = (view.user, view.key), (view.collection.id, view.token)
        if (tasks := self._kept.get(key, version)) is None:
            tasks = await _listed_tasks(view)
            self._kept.put(key, tasks, version, size_bytes=_HIT_BYTES * len(tasks.names))
        if tasks.names and not is_complete:
            # If the words have more hits, checking each task is faster.
            limit = min(MAX_HITS, _FEW_HITS * len(tasks.names))
            distances, is_complete = await _with_all(view, ranges, now, limit)
            found = set(distances)
        ranks = zip(tasks.names, tasks.distances, strict=True)
        return _ordered({name: rank for name, rank in ranks if name in found or not is_complete})


async def _listed_tasks(view: CalendarView[Read]) -> _Candidates:
    """Return a calendar's tasks as search candidates, ordered as in the task list."""
    return _ordered(await task_ranks(view.stored(), MAX_SEARCHED_TASKS))


def _by_rank(items: Sequence[Item]) -> _Candidates:
    tasks = [each for each in items if each.content.kind == "VTODO"]
    return _ordered({each.name: task_rank(task_key(each.content)) for each in tasks})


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
    """Return the objects that match all search terms with their time from now, and whether that is all.

    A range with `limit` hits is not intersected; it is left to the later check of each object.
    """
    found = await gather(hits(view.stored(), x, now, view.user, limit) for x in ranges)
    complete = [names for names, is_complete in found if is_complete]
    first, *others = complete or [found[0][0]]
    return {name: first[name] for name in set(first).intersection(*others)}, bool(complete)


def _ordered(
    distances: Mapping[str, float], *, is_complete: bool = True, are_first: bool = False
) -> _Candidates:
    names = sorted(sorted(distances), key=distances.__getitem__)
    return _Candidates([distances[name] for name in names], names, is_complete, are_first)


def _matches(item: Item, kind: str, query: SearchQuery) -> bool:
    if item.is_masked or item.content.kind != kind:
        return False
    return query.is_in("\n".join(each[:_MAX_TEXT_CHARACTERS] for each in texts_of(item.content)))


def _task_result(
    view: CalendarView[Read], item: Item, query: SearchQuery, _now: float, zone: tzinfo
) -> Result | None:
    if not _matches(item, "VTODO", query):
        return None
    task = Task.of(view, item)
    place = [view.list_title, trc("task", "Done")] if task.is_done else [view.list_title]
    return Result(
        kind=TASK.name,
        title=task.title or translate(tr("Untitled")),
        url=event_url(view, item.name, action="tasks"),
        snippet=snippet(task.component.text("DESCRIPTION")[:_MAX_TEXT_CHARACTERS], query),
        place=" · ".join(map(translate, place)),
        time=instant(task.due, zone) if task.due else None,
        clock=task.due.isoformat() if task.due and not zone_of(task.due) else "",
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
    details = " · ".join(filter(None, (location_of(event), event.text("DESCRIPTION"))))
    return Result(
        kind=EVENT.name,
        title=translate(event_title(view, item, event) or tr("Untitled")),
        url=event_url(view, item.name, shown.key),
        snippet=snippet(details[:_MAX_TEXT_CHARACTERS], query),
        place=translate(view.shown_title),
        time=shown.span(zone)[0],
        clock="" if zone_of(shown.start) else shown.start.isoformat(),
    )
