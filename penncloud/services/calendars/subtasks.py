"""Ticking off, moving and deleting a task together with its subtasks.

Each task is an object of its own. The parent is ticked off or deleted last, so that a request which is
repeated after a failure finds the remaining subtasks. The functions return the steps that undo them.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import tzinfo
from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.rights import Edit
from penncloud.services.calendars.alarms_of_others import AlarmsOfOthers
from penncloud.services.calendars.tasks import BadTask, Task, Tasks
from penncloud.services.calendars.time_index import child_names
from penncloud.services.calendars.undo import Step
from penncloud.services.calendars.view import BusyTimes, CalendarView, Item

MAX_SUBTASKS: Final = 100


async def subtasks_of(task: Task) -> list[Task]:
    """Return the first `MAX_SUBTASKS` of a task's subtasks at any depth, parents first."""
    return await _subtasks(task, MAX_SUBTASKS)


async def _all_subtasks(task: Task) -> list[Task]:
    """Return a task's subtasks. Raises BadTask if they are too many to change together."""
    subtasks = await _subtasks(task, MAX_SUBTASKS + 1)
    if len(subtasks) > MAX_SUBTASKS:
        raise BadTask(
            tr(
                "this task has more than {limit} subtasks; delete or move some of them first",
                limit=MAX_SUBTASKS,
            )
        )
    return subtasks


async def _subtasks(task: Task, limit: int) -> list[Task]:
    """Return up to `limit` subtasks. Cycles are tolerated."""
    view, found, parents = task.view, {task.item.uid: task}, [task.item.uid]
    while parents and (room := limit + 1 - len(found)):
        names = await gather_limited(8, (child_names(view.stored(), x, room) for x in parents))
        items = await view.get_many([name for some in names for name in some][:room])
        new = {x.uid: x for x in items if x.uid not in found and not x.is_masked}
        parents = list(new)[:room]
        found |= {uid: Task.of(view, new[uid]) for uid in parents}
    return list(found.values())[1:]


async def tick_with_subtasks(
    tasks: Tasks,
    task: Task,
    key: str,
    zone: tzinfo,
    was_seen: Callable[[Task], bool] = lambda _: True,
) -> list[Step]:
    """Complete a task and its subtasks, and return the undo steps. See `Tasks.set_done`.

    If the task recurs, its subtasks are reopened for the next occurrence. Otherwise, a subtask stays
    open unless it `was_seen` by the user.
    """
    task.view.require(Edit)
    if task.is_done or key != task.key:
        return []
    steps, is_final = [], task.is_last
    subtasks = [each for each in await _all_subtasks(task) if not is_final or was_seen(each)]
    for each in [*subtasks, task]:
        item = await tasks.set_done(each, each.key, is_done=is_final or each is task, zone=zone)
        if item is not each.item:
            steps.append(Step(task.view.key, item.name, item.etag, each.item.data))
    return steps


async def delete_with_subtasks(alarms: AlarmsOfOthers, task: Task) -> list[Step]:
    view = task.view.require(Edit)
    return await _delete(alarms, view, [each.item for each in (task, *await _all_subtasks(task))])


async def move_with_subtasks(
    alarms: AlarmsOfOthers, task: Task, earlier: Item, to: CalendarView[BusyTimes]
) -> list[Step]:
    """Move a task and its subtasks to another list, and return the undo steps.

    `earlier` is the version of the task that the steps restore.
    """
    source, target = task.view.require(Edit), to.require(Edit)
    items, steps = [each.item for each in (task, *await _all_subtasks(task))], []
    # An attempt that has failed can have left copies.
    copies = {each.name: each for each in await target.get_many(x.name for x in items)}
    for item in items:
        target.check(item.content)
        if copies.get(item.name, item).content.calendar != item.content.calendar:
            raise BadTask(tr("the other list has another version of this task"))
    for item in items:
        copy = copies.get(item.name) or await alarms.copy(source, item, target)
        steps.append(Step(target.key, copy.name, copy.etag, b""))
    _, *restoring = await _delete(alarms, source, items, is_final=source.owner == target.owner)
    return [Step(source.key, earlier.name, "", earlier.data), *restoring, *steps]


async def _delete(
    alarms: AlarmsOfOthers, view: CalendarView[Edit], items: list[Item], *, is_final: bool = False
) -> list[Step]:
    await alarms.keep(view, items)
    for item in reversed(items):
        await view.delete(item.name, item.etag, is_final=is_final)
    return [Step(view.key, item.name, "", item.data) for item in items]
