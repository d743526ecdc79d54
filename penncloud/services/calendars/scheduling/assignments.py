"""Tells the members of a group about the tasks that they are given, in a page or in an app."""

from __future__ import annotations

from twisted.logger import Logger

from penncloud.platform.i18n import tr
from penncloud.services.base.notifications import Notification
from penncloud.services.calendars.ical.todo_details import assignees_of
from penncloud.services.calendars.ical.todos import is_done
from penncloud.services.calendars.notifications import ASSIGNED, assignment_keys
from penncloud.services.calendars.scheduling.texts import title_of
from penncloud.services.calendars.view import Change, event_url
from penncloud.services.common import Common
from penncloud.services.identity.groups import find_group
from penncloud.store.table import Unavailable

_log = Logger()


async def tell_assignees(common: Common, change: Change) -> None:
    """Notify the members whom a stored change has added to an open task."""
    view, task, domain = change.view, change.new, common.cluster.domain
    if not (view.is_of_group and task and task.kind == "VTODO") or task.is_private or is_done(task):
        return
    before = assignees_of(change.old.content, domain) if change.old else []
    if not (added := {*assignees_of(task, domain)} - {*before, view.user}):
        return
    key, earlier = assignment_keys(view, change.name)
    url = event_url(view, change.name, action="tasks")
    try:
        group = await find_group(common.table, view.owner)
        title = tr("{name} assigned a task to you", name=(await common.people.get(view.user)).label)
        news = Notification(key, ASSIGNED.name, title, title_of(task.main), url, view.user)
        for user in sorted(added.intersection(group.members if group else ())):
            await common.notifications.clear(user, earlier)
            await common.notifications.add(user, news)
    except Unavailable as error:  # The change is stored, so the user must not repeat it.
        _log.warn("the assignee of a task was not notified: {error}", error=str(error))
