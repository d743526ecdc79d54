"""The endpoints for the boards of task lists."""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from penncloud.services.base.records import AccountKey
from penncloud.services.base.rights import Edit, NotAllowed, Read
from penncloud.services.calendars.board_columns import (
    MAX_COLUMNS,
    MAX_NAME_CHARS,
    BoardColumns,
    NoSuchColumn,
    columns_of,
    position_of,
)
from penncloud.services.calendars.boards import Card, move_card, read_board
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.ical.todo_details import assignees_of
from penncloud.services.calendars.tasks import Task
from penncloud.services.calendars.view import CalendarView, NoSuchObject
from penncloud.services.collections.collections import BadCollection, BadObject, NoSuchCollection
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, IdempotencyKey, Refusal

board_api = Endpoints("calendars")

_BOARD: Final = "/calendars/{calendar}/board"
_COLUMN: Final = _BOARD + "/columns/{column}"
_OF_LIST: Final = (
    Refusal(404, "no_such_calendar", NoSuchCollection),
    Refusal(403, "not_allowed", NotAllowed),
)
_NO_COLUMN: Final = Refusal(404, "no_such_column", NoSuchColumn)
_BAD_COLUMN: Final = Refusal(409, "bad_column", BadCollection)

_ColumnName = Annotated[str, Meta(min_length=1, max_length=MAX_NAME_CHARS)]


class BoardTask(msgspec.Struct):
    """A task. `due` is a date or a time. `occurrence` identifies the next date of a repeating task."""

    name: str
    uid: str
    title: str
    done: bool
    due: str | None
    occurrence: str | None
    assignees: list[AccountKey]


class BoardCard(BoardTask):
    """A task with its subtasks at any depth."""

    subtasks: list[BoardTask]


class BoardColumn(msgspec.Struct):
    id: str
    name: str


class FilledBoardColumn(BoardColumn):
    cards: list[BoardCard]


class Board(msgspec.Struct):
    """A task list as columns. The last one has the completed tasks.

    `truncated` tells that the list has more open or completed tasks than a board shows.
    """

    columns: list[FilledBoardColumn]
    truncated: bool


class NewBoardColumn(Body, frozen=True):
    name: _ColumnName


class BoardColumnChange(Body, frozen=True):
    """Changes to a column. `position` counts from 0."""

    name: _ColumnName | None = None
    position: Annotated[int, Meta(ge=0, lt=MAX_COLUMNS)] | None = None


class CardMove(Body, frozen=True):
    """A new place. `after` is the name of the card above it, "" for the top, or null for the bottom.

    With `occurrence`, the last column completes a repeating task only if that date is still the next one.
    """

    column: Annotated[str, Meta(max_length=100)]
    after: Annotated[str, Meta(max_length=255)] | None = None
    occurrence: Annotated[str, Meta(max_length=100)] | None = None


@board_api.route("GET", _BOARD, *_OF_LIST)
async def get_board(call: Call, calendar: str) -> Board:
    """Return the tasks of a calendar as a board."""
    view = await call.cloud.calendars.open(call.user, calendar)
    board = await read_board(view.require(Read))
    columns = [
        FilledBoardColumn(x.id, x.title, [_card(call, card) for card in board.cards[x.id]])
        for x in board.columns
    ]
    return Board(columns, board.lacks_open or board.lacks_done)


@board_api.route(
    "POST",
    _BOARD + "/cards/{name}/move",
    *_OF_LIST,
    _NO_COLUMN,
    Refusal(404, "no_such_task", NoSuchObject),
    Refusal(409, "bad_task", BadObject),
)
async def move_board_card(call: Call, calendar: str, name: str, body: CardMove) -> None:
    """Move a card. The last column completes its task, and any other column reopens it."""
    await move_card(
        call.cloud.feature(CalendarsFeature).tasks,
        await _open(call, calendar),
        name,
        body.column,
        after=body.after,
        key=body.occurrence,
        zone=(await call.cloud.people.get(call.user)).zone,
    )


@board_api.route("POST", _BOARD + "/columns", *_OF_LIST, _BAD_COLUMN, status=201)
async def create_board_column(
    call: Call, calendar: str, body: NewBoardColumn, idempotency_key: IdempotencyKey = ""
) -> BoardColumn:
    """Add a column before the last one, only once for each Idempotency-Key."""
    view = await _open(call, calendar)
    return _column(view, await _columns(call).add(view, body.name, call.uid(idempotency_key)))


@board_api.route("PATCH", _COLUMN, *_OF_LIST, _NO_COLUMN, _BAD_COLUMN)
async def change_board_column(
    call: Call, calendar: str, column: str, body: BoardColumnChange
) -> BoardColumn:
    """Rename or move a column. The last column cannot move."""
    view = await _open(call, calendar)
    await _columns(call).update(view, column, name=body.name, position=body.position)
    return _column(view, column)


@board_api.route("DELETE", _COLUMN, *_OF_LIST, _NO_COLUMN, _BAD_COLUMN)
async def delete_board_column(call: Call, calendar: str, column: str) -> None:
    """Delete a column. Its cards move to the first column."""
    await _columns(call).remove(await _open(call, calendar), column)


async def _open(call: Call, calendar: str) -> CalendarView[Edit]:
    return (await call.cloud.calendars.open(call.user, calendar)).require(Edit)


def _columns(call: Call) -> BoardColumns:
    return BoardColumns(call.cloud.calendars.collections)


def _column(view: CalendarView[Read], column_id: str) -> BoardColumn:
    columns = columns_of(view)
    return BoardColumn(column_id, columns[position_of(columns, column_id)].title)


def _card(call: Call, card: Card) -> BoardCard:
    subtasks = [_task(call, each) for each in card.subtasks]
    return BoardCard(**msgspec.structs.asdict(_task(call, card.task)), subtasks=subtasks)


def _task(call: Call, task: Task) -> BoardTask:
    cloud, assignees = call.cloud, []
    if task.view.is_of_group:
        assignees = assignees_of(task.item.content, cloud.cluster.domain, cloud.renamed.key)
    return BoardTask(
        name=task.item.name,
        uid=task.item.uid,
        title=task.title,
        done=task.is_done,
        due=task.due.isoformat() if task.due else None,
        occurrence=task.key or None,
        assignees=assignees,
    )
