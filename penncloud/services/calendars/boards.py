"""Shows a task list as a board, and moves its cards.

A *card* is a task with its subtasks. Its column is derived at each read: a completed task is in the last
column, and an open one in the column that it names, or else in the first. So an app moves a card by
completing or reopening the task, without knowing of boards.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import tzinfo
from decimal import Decimal
from typing import Final

from attrs import evolve, field, frozen

from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.long_work import paced
from penncloud.services.base.concurrency import both
from penncloud.services.base.rights import Edit, Read
from penncloud.services.calendars.board_columns import (
    IN_PROGRESS,
    BoardColumn,
    columns_of,
    position_of,
)
from penncloud.services.calendars.ical.cards import Place, order_between, place_of, placed
from penncloud.services.calendars.ical.todo_details import parent_of
from penncloud.services.calendars.ical.todos import completed_s
from penncloud.services.calendars.subtasks import tick_with_subtasks
from penncloud.services.calendars.tasks import MAX_LISTED_TASKS, BadTask, Task, Tasks
from penncloud.services.calendars.time_index import subtask_names
from penncloud.services.calendars.undo import Step
from penncloud.services.calendars.view import CalendarView, Item, retry_on_change

MAX_DONE_CARDS: Final = 100
# Bounds for the subtasks that are not among those tasks.
_MAX_INDEX_ENTRIES: Final = 20_000
_MAX_FURTHER_SUBTASKS: Final = 2000
_MAX_DEPTH: Final = 5


@frozen
class Card:
    task: Task
    subtasks: list[Task] = field(factory=list)


@frozen
class Board:
    """The columns of a list, and the ordered cards by the ID of their column.

    `lacks_open` and `lacks_done` tell that the list has more such tasks than a board shows.
    """

    columns: Sequence[BoardColumn]
    cards: Mapping[str, Sequence[Card]]
    lacks_open: bool
    lacks_done: bool


async def read_board(view: CalendarView[Read]) -> Board:
    open_items, done_items = await both(
        view.tasks(MAX_LISTED_TASKS + 1, are_done=False),
        view.tasks(MAX_DONE_CARDS + 1, are_done=True),
    )
    items = [*open_items[:MAX_LISTED_TASKS], *done_items[:MAX_DONE_CARDS]]
    if len(items) < len(open_items) + len(done_items):
        items += await _missing_subtasks(view, items)
    columns = columns_of(view)
    cards = {column.id: list[Card]() for column in columns}
    for card in await _cards(view, items):
        cards[column_of(card.task, columns).id].append(card)
    return Board(
        columns,
        cards,
        lacks_open=len(open_items) > MAX_LISTED_TASKS,
        lacks_done=len(done_items) > MAX_DONE_CARDS,
    )


def column_of(task: Task, columns: Sequence[BoardColumn]) -> BoardColumn:
    return columns[-1] if task.is_done else _open_column(task, columns)


async def place_in(view: CalendarView[Read], column_id: str, uid: str, after: str | None) -> Place:
    """Return a place for the task with a UID. Raises NoSuchColumn and BadTask.

    after: the object name of the card above it, or "" for the top. With None, or a card that has left the
    column, the place is at the bottom.
    """
    columns = columns_of(view)
    position_of(columns[:-1], column_id)
    items = await view.tasks(MAX_LISTED_TASKS, are_done=False)
    others = [
        card.task.item
        for card in await _cards(view, items)
        if card.task.item.uid != uid and column_of(card.task, columns).id == column_id
    ]
    names = ["", *(each.name for each in others)]
    index = names.index(after) if after in names else len(others)
    orders = [None, *(place_of(each.content).order for each in others), None]
    order = order_between(orders[index], orders[index + 1], uid)
    if order is None:
        raise BadTask(tr("there is no room between these two tasks; move one of them first"))
    return Place(column_id, order)


@retry_on_change
async def move_card(
    tasks: Tasks,
    view: CalendarView[Edit],
    name: str,
    column_id: str,
    *,
    after: str | None,
    key: str | None,
    zone: tzinfo,
) -> list[Step]:
    """Move a task to a column, and return the undo steps. Other changes of the task are kept.

    The last column completes the task, which keeps its place for the case that it is reopened.
    after: see `place_in`. key: see `Tasks.set_done`; None stands for the present occurrence.
    """
    await view.refresh()
    task, columns = await tasks.open(view, name), columns_of(view)
    if column_id == columns[-1].id:
        return await tick_with_subtasks(tasks, task, task.key if key is None else key, zone)
    item = await tasks.set_place(task, await place_in(view, column_id, task.item.uid, after))
    # Without a place of its own, the earlier version would keep the new one.
    old_place = evolve(place_of(task.item.content), column=_open_column(task, columns).id)
    return [Step(view.key, name, item.etag, placed(task.item.content, old_place).data)]


def _open_column(task: Task, columns: Sequence[BoardColumn]) -> BoardColumn:
    by_id = {column.id: column for column in columns[:-1]}
    column_id = place_of(task.item.content).column
    if not column_id and task.component.word("STATUS") == "IN-PROCESS":
        column_id = IN_PROGRESS
    return by_id.get(column_id, columns[0])


async def _missing_subtasks(view: CalendarView[Read], items: Sequence[Item]) -> list[Item]:
    """Return the subtasks of some tasks that are not among them, such as those completed long ago."""
    known, found, parents = {each.name for each in items}, list[Item](), items
    for _ in range(_MAX_DEPTH):
        names = await subtask_names(view.stored(), (x.uid for x in parents), _MAX_INDEX_ENTRIES)
        missing = [x for x in names if x not in known][: _MAX_FURTHER_SUBTASKS - len(found)]
        if not missing:
            break
        parents = await view.get_many(missing)
        known.update(missing)
        found += parents
    return found


async def _cards(view: CalendarView[Read], items: Sequence[Item]) -> list[Card]:
    """Group tasks into sorted cards."""
    shown = [each for each in items if not each.is_masked]
    tasks = {x.uid: Task.of(view, x) async for x in paced(view.environment, shown)}
    parents = {}
    for uid, task in tasks.items():
        parent = tasks.get(parent_of(task.item.content))
        # Open work must not disappear in the last column.
        if parent and (task.is_done or not parent.is_done):
            parents[uid] = parent.item.uid
    tops = {uid: _top(uid, parents) async for uid in paced(view.environment, list(tasks))}
    cards = {uid: Card(tasks[uid]) for uid, top in tops.items() if top == uid}
    for uid, top in tops.items():
        if top != uid:
            cards[top].subtasks.append(tasks[uid])
    return sorted(cards.values(), key=lambda card: _sort_key(card.task))


def _top(uid: str, parents: Mapping[str, str]) -> str:
    """Return the UID of the card that has a task. In a cycle of parents, that is the smallest one."""
    passed = dict[str, int]()
    while uid in parents:
        if uid in passed:
            return min(list(passed)[passed[uid] :])
        passed[uid] = len(passed)
        uid = parents[uid]
    return uid


def _sort_key(task: Task) -> tuple[Decimal, str]:
    content = task.item.content
    order = Decimal(-completed_s(content)) if task.is_done else place_of(content).order
    return order, task.item.uid
