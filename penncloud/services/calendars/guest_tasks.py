"""The tasks of a group's guests. Their assignee is the guest's name in the cloud's domain, as for users."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC
from urllib.parse import urlencode

from penncloud.platform.i18n import tr, translate
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.declarations import GuestItem
from penncloud.services.base.rights import Manage
from penncloud.services.calendars.calendars import Calendars
from penncloud.services.calendars.ical.alarms import seen_by
from penncloud.services.calendars.ical.components import Property
from penncloud.services.calendars.ical.fields import person_property
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.todo_details import assignees_of, with_replaced_assignee
from penncloud.services.calendars.view import BusyTimes, CalendarView
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.common import Common
from penncloud.services.identity.skipped_items import skipping


def task_list_item(view: CalendarView[BusyTimes]) -> GuestItem:
    title = translate(tr("Tasks in {list}", list=view.list_title))
    return GuestItem(title, f"/tasks?{urlencode({'list': view.key})}", "tasks", view.owner)


async def reassign_tasks(common: Common, calendars: Calendars, guest: str, user: str) -> None:
    """Reassign a guest's tasks to `user`, who replaces the guest. If `user` is "", unassign them.

    It reads the tasks of all groups, because the guest can have left a group earlier.
    """
    line = None
    if user:
        name = (await common.people.get(user)).full_name
        line = person_property("ATTENDEE", common.renamed.address(user), name)
        line = line.with_parameters(schedule_agent="NONE")
    for group in await common.groups.all():
        for view in await calendars.owned_by(group.name):
            with suppress(NoSuchCollection):
                async for item in view.of_kind("VTODO", UTC):
                    async with skipping(common.table, guest, f"{group.name}/{item.name}"):
                        if guest in assignees_of(item.content, common.cluster.domain, str):
                            await _reassign(view, item.name, guest, common.cluster.domain, line)


@retry_on_conflict
async def _reassign(
    view: CalendarView[Manage], name: str, guest: str, domain: str, line: Property | None
) -> None:
    for stored in await view.stored().objects([name]):
        seen = CalendarObject(seen_by(stored.data, view.whose))
        task = with_replaced_assignee(seen, guest, domain, line)
        await view.write([view.as_put(name, task, stored.notes, stored.data)], ignores_quota=True)
