"""Previews the effects of an action on the shares and public links of calendars, and to future meetings."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection
from contextlib import suppress
from datetime import UTC
from functools import partial
from math import inf
from typing import Final

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.calendars.calendars import FEATURE, Calendars, busy_item
from penncloud.services.calendars.ical.rules import TooManyRepetitions
from penncloud.services.calendars.ical.todo_details import assignees_of
from penncloud.services.calendars.ical.todos import is_done
from penncloud.services.calendars.invited_groups import meetings_of_group
from penncloud.services.calendars.public_links import CalendarLinks
from penncloud.services.calendars.scheduling.participants import participants
from penncloud.services.calendars.view import INVITED, ORGANIZER, SOURCE, Item
from penncloud.services.common import Common
from penncloud.services.formats.times import day_message, utc_time
from penncloud.services.identity.consequences import ShareConsequences, link_consequences
from penncloud.services.identity.groups import find_group

_YEAR_S: Final = 366 * 86400


async def calendar_consequences(
    common: Common, calendars: Calendars, links: CalendarLinks, action: Action
) -> AsyncIterator[Consequence]:
    shares = ShareConsequences(common, FEATURE, partial(_titles, calendars), _including_items)
    transferred = await _transferred_items(common, calendars, action)
    for found in (
        shares.given(action, transferred.__contains__),
        shares.received(action),
        link_consequences(common, links, action, are_transferred=False),
    ):
        async for each in found:
            yield each
    if action.verb == "remove":
        return
    if action.verb == "delete":
        async for each in _as_attendee_or_assignee(common, calendars, action):
            yield each
    for view in await calendars.owned_by(action.name):
        async for item in view.between(common.environment.now(), inf, kind="VEVENT"):
            for each in _of_event(item, action, common.environment.now()):
                yield each


async def _as_attendee_or_assignee(
    common: Common, calendars: Calendars, action: Action
) -> AsyncIterator[Consequence]:
    """Yield the meetings of others that lose a deleted group, and the groups whose tasks lose a user."""
    name = action.name
    if not action.new_owner:
        async for item in meetings_of_group(common, calendars, name):
            day = _next_day(item, common.environment.now())
            text = tr("The members get no more updates of a meeting on {day}.", day=day)
            yield Consequence("loss", "meeting", item.uid, text)
    for group in await common.groups.of(name):
        if await _has_open_task(common, calendars, group, name):
            text = tr(
                "The open tasks of {user} in {group} lose their assignee.",
                user=account_name(name),
                group=group,
            )
            yield Consequence("change", "task", group, text)


async def _has_open_task(common: Common, calendars: Calendars, group: str, user: str) -> bool:
    for view in await calendars.owned_by(group):
        async for item in view.of_kind("VTODO", UTC):
            assignees = assignees_of(item.content, common.cluster.domain, common.renamed.key)
            if user in assignees and not is_done(item.content):
                return True
    return False


def _of_event(item: Item, action: Action, now: float) -> list[Consequence]:
    event = item.content.main
    # Administrators cannot read calendars, so meetings are named by their day and not by their title.
    day = _next_day(item, now)
    if INVITED in item.notes and action.verb == "delete":
        text = tr("An invitation to a meeting on {day} is declined.", day=day)
        return [Consequence("change", "meeting", item.uid, text)]
    if ORGANIZER not in item.notes:
        return []
    if action.verb == "disable":
        text = tr("A meeting on {day} stays, but its organizer cannot change it.", day=day)
        return [Consequence("change", "meeting", item.uid, text)]
    if action.new_owner and not item.content.is_private:
        text = tr(
            "{new_owner} takes over a meeting on {day}.",
            new_owner=account_name(action.new_owner),
            day=day,
        )
        return [Consequence("change", "meeting", item.uid, text)]
    text = tr("A meeting on {day} is canceled for all attendees.", day=day)
    found = [Consequence("loss", "meeting", item.uid, text)]
    for room in (each for each in participants(event) if each.is_room):
        text = tr("The booking of {room} on {day} ends.", room=room.name or room.address, day=day)
        found.append(Consequence("change", "room", room.address, text))
    return found


def _next_day(item: Item, now: float) -> str:
    """Return the day in UTC on which an event takes place next."""
    start_s = item.content.bounds[0]
    with suppress(TooManyRepetitions):
        if occurrence := next(item.content.occurrences(now, now + _YEAR_S), None):
            start_s = occurrence.span(UTC)[0]
    return day_message(utc_time(max(start_s, now)))


async def _titles(calendars: Calendars, owner: str, items: Collection[str]) -> dict[str, str]:
    views = await calendars.owned_by(owner) if items else []
    return {
        item: view.shown_title
        for view in views
        for item in (view.collection.id, busy_item(view.collection))
    }


async def _including_items(_owner: str, items: Collection[str]) -> dict[str, list[str]]:
    """Return the items whose shares include each item. A share of the events also shows the busy times."""
    return {item: sorted({item, item.partition(":")[0]}) for item in items}


async def _transferred_items(common: Common, calendars: Calendars, action: Action) -> set[str]:
    """Return the items whose shares work after a transfer. Empty and subscribed calendars are not copied."""
    group = await find_group(common.table, action.new_owner)
    if not action.new_owner or (group is not None and not group.has_calendar):
        return set()
    owned = [view.collection for view in await calendars.owned_by(action.name)]
    copied = [each for each in owned if each.count and SOURCE not in each.properties]
    return {item for each in copied for item in (each.id, busy_item(each))}
