"""Events in the search of the whole cloud. Those nearest to today come first."""

from __future__ import annotations

from contextlib import suppress
from datetime import tzinfo
from math import inf
from typing import Final

from penncloud.services.base.concurrency import both, gather, gather_limited
from penncloud.services.base.records import valid_until
from penncloud.services.base.rights import Read
from penncloud.services.base.search_results import Found, Result, ResultKind
from penncloud.services.base.text_index.highlights import snippet
from penncloud.services.base.text_index.query import BadQuery, SearchQuery
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.ical.rules import TooManyRepetitions
from penncloud.services.calendars.view import CalendarView, Item, event_url
from penncloud.services.calendars.word_index import hits, texts_of
from penncloud.services.common import Common

EVENT: Final = ResultKind("event", "Events", "calendar")
_MAX_CHECKED: Final = 200  # objects that one page reads
_MAX_TEXT_CHARACTERS: Final = 20_000


async def search_events(
    common: Common, calendars: Calendars, user: str, query: SearchQuery, *, limit: int, after: str
) -> Found:
    if after and not (after.isdecimal() and len(after) < 9):
        raise BadQuery("This position in the results is invalid.")
    if query.filters or not query.ranges:
        return Found()
    seen, person = await both(calendars.of(user), common.people.get(user))
    views = [each.require(Read) for each in seen if each.can_read and each.collection.count]
    now = common.environment.now()
    valid_until(0)  # The order depends on the time.
    found = await gather_limited(8, (_candidates(view, query, now) for view in views))
    ordered = sorted(
        (distance, number, name)
        for number, (names, _) in enumerate(found)
        for name, distance in names.items()
    )
    position, results = int(after or 0), list[Result]()
    stop = min(len(ordered), position + _MAX_CHECKED)
    while position < stop and len(results) < limit:
        some = ordered[position : min(stop, position + limit - len(results))]
        items = await gather(views[number].get_many([name]) for _, number, name in some)
        for (_, number, _), item in zip(some, items, strict=True):
            if item and (result := _result(views[number], item[0], query, now, person.zone)):
                results.append(result)
        position += len(some)
    has_more = position < len(ordered)
    note = "" if all(x for _, x in found) else "Very many events match. Add a word to see all."
    return Found(results, has_more, str(position) if has_more else "", note)


async def _candidates(
    view: CalendarView[Read], query: SearchQuery, now: float
) -> tuple[dict[str, float], bool]:
    found = await gather(hits(view.stored(), x, now, view.user) for x in query.ranges)
    complete = [names for names, is_complete in found if is_complete]
    first, *others = complete or [found[0][0]]
    return {x: first[x] for x in first if all(x in each for each in others)}, bool(complete)


def _result(
    view: CalendarView[Read], item: Item, query: SearchQuery, now: float, zone: tzinfo
) -> Result | None:
    content = item.content
    if item.is_masked or content.kind != "VEVENT":
        return None
    if not query.is_in("\n".join(texts_of(content))[:_MAX_TEXT_CHARACTERS]):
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
        event.text("SUMMARY") or "Untitled",
        event_url(view, item.name, shown.key),
        snippet(details[:_MAX_TEXT_CHARACTERS], query),
        view.title,
        shown.span(zone)[0],
    )
