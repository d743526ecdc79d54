"""The notifications of calendars. Each lasts only while its user can see the calendar and the event."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Awaitable, Callable, Sequence
from typing import Final
from urllib.parse import unquote

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.base.notifications import (
    Kind,
    Notification,
    Settings,
    Source,
    SourceNotifications,
)
from penncloud.services.calendars.calendars import FEATURE, Calendars
from penncloud.services.calendars.cells import CALENDAR_ROWS
from penncloud.services.calendars.ical.todo_details import assignees_of
from penncloud.services.calendars.ical.todos import is_done
from penncloud.services.calendars.view import (
    SEPARATOR,
    BusyTimes,
    CalendarView,
    Item,
    calendar_path,
    event_url,
)
from penncloud.services.collections.collections import Collection
from penncloud.services.identity.renamed_users import shown_name

REMINDER: Final = Kind("reminder", tr("Reminders of events and tasks"), is_mailed=False)
ASSIGNED: Final = Kind("task", tr("Tasks assigned to you"))
SHARED: Final = Kind("calendar_share", tr("Calendars shared with you"))
INVITATION: Final = Kind("invitation", tr("Event invitations and updates"))
ANSWER: Final = Kind("invitation_answer", tr("Responses to your invitations"), is_mailed=False)
_MAX_KEY_BYTES: Final = 200
_PROBLEM_IN: Final = "problem-in"
# Keys with such a prefix name their calendar. For other keys, the notification's URL does.
_OWNER_IN_URL: Final = re.compile(rf"(?<=^/calendar/)[^/]+?(?={SEPARATOR})")
_BY_KEY: Final = tuple(f"{FEATURE}/{each}/" for each in (REMINDER.name, SHARED.name, _PROBLEM_IN))
_EVENTS: Final = "/events/"


def share_key(owner: str, collection_id: str) -> str:
    return f"{FEATURE}/{SHARED.name}/{_digest(owner, collection_id)}"


def problem_key(cause: str, shared: Collection | None) -> str:
    """Return the notification key for a failed invitation. `shared`: its calendar, if somebody else's."""
    place = f"{_PROBLEM_IN}/{_digest(shared.owner, shared.id)}" if shared else "problem"
    return f"{FEATURE}/{place}/{cause}"


def reminder_key(view: CalendarView[BusyTimes], name: str, digest: str) -> str:
    """Return a reminder's notification key. It ends with the object's name, unless that is too long."""
    key = f"{FEATURE}/{REMINDER.name}/{_digest(view.owner, view.collection.id)}/{digest}/"
    return key + name if len((key + name).encode()) <= _MAX_KEY_BYTES else key


def assignment_keys(view: CalendarView[BusyTimes], name: str, token: str) -> tuple[str, str]:
    """Return the notification key for a task assignment, and the prefix of all such keys of the task.

    They have the form of a reminder's, so the same check of the right applies.
    """
    task = _digest(ASSIGNED.name, name)
    key = reminder_key(view, name, f"{task}-{token}")
    return key, reminder_key(view, "", task).removesuffix("/")


@frozen
class CalendarNotifications(Source):
    name = FEATURE
    kinds = (REMINDER, INVITATION, ANSWER, SHARED, ASSIGNED)

    _calendars: Calendars
    _domain: str
    _key: Callable[[str], str]
    _awaits_response: Callable[[CalendarView[BusyTimes], Item], Awaitable[bool]]

    async def current(
        self, user: str, stored: Sequence[Notification], settings: Settings
    ) -> SourceNotifications:
        stored = [replace(each, url=self._with_username(each.url)) for each in stored]
        found, rows, by_calendar = [], list[bytes](), dict[str, list[Notification]]()
        for each in stored:
            if calendar := _calendar_of(each):
                by_calendar.setdefault(calendar, []).append(each)
            else:
                found.append(each)
        response_urls: dict[str, str] = {}
        for view in await self._calendars.of(user) if by_calendar else ():
            places = _digest(view.owner, view.collection.id), calendar_path(view)
            checked = [each for place in places for each in by_calendar.get(place, ())]
            names = {x.key: name for x in checked if (name := _object_in(view, x)) is not None}
            own = [each for each in checked if each.key in names]
            if not view.can_read:
                own = [each for each in own if each.kind == SHARED.name]
            items = await view.get_many(sorted(set(names.values()) - {""}))
            visible = {item.name: item for item in items if not item.is_masked}
            found += [
                each
                for each in own
                if not names[each.key] or self._applies(each, user, visible.get(names[each.key]))
            ]
            rows += [CALENDAR_ROWS.row(view.owner)] if own else []
            for each in own:
                item = visible.get(names[each.key]) if each.kind == INVITATION.name else None
                if item and await self._awaits_response(view, item):
                    response_urls[each.key] = event_url(view, item.name, action="answer")
        return SourceNotifications(found, len(found), rows, response_urls=response_urls)

    def _with_username(self, url: str) -> str:
        """Return the URL of a shared calendar's page with the owner's current name, as `event_url` does."""
        return _OWNER_IN_URL.sub(lambda found: shown_name(self._key(found[0])), url)

    def subject_of(self, notification: Notification) -> str:
        """Return the calendar and the name of the event or task, in the form of `event_url`."""
        return notification.url.partition("?")[0]

    def _applies(self, notification: Notification, user: str, item: Item | None) -> bool:
        """Return whether a notification is still relevant.

        A notification about a task ends when the task is done, or is assigned to somebody else.
        """
        if item is None or not _is_of_task(notification):
            return item is not None
        is_assigned = user in assignees_of(item.content, self._domain, self._key)
        return not is_done(item.content) and (is_assigned or notification.kind != ASSIGNED.name)


def _is_of_task(notification: Notification) -> bool:
    return notification.url.split("/")[3:4] == ["tasks"]


def _calendar_of(notification: Notification) -> str:
    """Return the digest or the path of the calendar on which a notification depends, or ""."""
    if notification.key.startswith(_BY_KEY):
        return notification.key.split("/")[2]
    return "/".join(notification.url.split("/")[:3]) if _EVENTS in notification.url else ""


def _object_in(view: CalendarView[BusyTimes], notification: Notification) -> str | None:
    """Return the name of the event or task in its calendar that a notification is about.

    The result is "" if it is about none, and None if its URL should name one but does not.
    """
    path = notification.url.partition("?")[0]
    prefix = event_url(view, "", action="tasks" if _is_of_task(notification) else "events")
    name = unquote(path.removeprefix(prefix)) if path.startswith(prefix) else None
    if not notification.key.startswith(_BY_KEY):
        return name
    return "".join(notification.key.split("/")[4:]) or name or ""


def _digest(owner: str, collection_id: str) -> str:
    return hashlib.sha256(f"{owner}/{collection_id}".encode()).hexdigest()[:16]
