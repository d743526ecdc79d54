"""The columns of a task list's board, which the list's record stores.

A board has at least two columns. The last one has the completed tasks, and can only be renamed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr, translate, trc
from penncloud.platform.stored import Stored, decode_json
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.rights import Edit, NotAllowed, Read
from penncloud.services.calendars.ical.components import clean_text
from penncloud.services.calendars.view import BOARD_COLUMNS, CalendarView
from penncloud.services.collections.collections import BadCollection
from penncloud.services.collections.store import Collections

MAX_COLUMNS: Final = 20
MAX_NAME_CHARS: Final = 60
IN_PROGRESS: Final = "doing"
_DEFAULT_NAMES: Final = {
    "todo": tr("To do"),
    IN_PROGRESS: trc("task", "In progress"),
    "done": trc("task", "Done"),
}


class NoSuchColumn(PennCloudError):
    """The board has no column with this ID."""


class BoardColumn(Stored, frozen=True):
    """A column. A default column has no `name` until it is renamed, so that it is translated."""

    id: str
    name: str = ""

    @property
    def title(self) -> str:
        return self.name or _DEFAULT_NAMES.get(self.id, self.id)


def columns_of(view: CalendarView[Read]) -> list[BoardColumn]:
    stored = view.collection.properties.get(BOARD_COLUMNS)
    return (
        decode_json(stored.encode(), list[BoardColumn])
        if stored
        else [*map(BoardColumn, _DEFAULT_NAMES)]
    )


def position_of(columns: Sequence[BoardColumn], column_id: str) -> int:
    """Return the index of a column. Raises NoSuchColumn."""
    for position, column in enumerate(columns):
        if column.id == column_id:
            return position
    raise NoSuchColumn(tr("this column no longer exists"))


class BoardColumns:
    """Changes columns, one at a time, so that the changes of several users merge.

    The methods raise NotAllowed, NoSuchColumn and BadCollection.
    """

    def __init__(self, collections: Collections) -> None:
        self._collections = collections

    async def add(self, view: CalendarView[Edit], name: str, column_id: str = "") -> str:
        """Add a column before the last one, unless one has this ID already. Return the ID."""
        column = BoardColumn(column_id or view.environment.entropy(6).hex(), _checked(name))

        def change(columns: list[BoardColumn]) -> None:
            if any(each.id == column.id for each in columns):
                return
            if len(columns) >= MAX_COLUMNS:
                raise BadCollection(
                    tr("a board can have at most {limit} columns", limit=MAX_COLUMNS)
                )
            _check_free(column.name, columns)
            columns.insert(-1, column)

        await self._change(view, change)
        return column.id

    async def update(
        self, view: CalendarView[Edit], column_id: str, *, name: str | None, position: int | None
    ) -> None:
        """Rename a column, or move it to an index. None changes nothing."""

        def change(columns: list[BoardColumn]) -> None:
            old = position_of(columns, column_id)
            if name is not None:
                columns[old] = replace(columns[old], name=_checked(name))
                _check_free(columns[old].name, [each for each in columns if each.id != column_id])
            if position is not None and position != old:
                if max(old, position) >= len(columns) - 1:
                    raise BadCollection(tr("the column for completed tasks is always the last one"))
                columns.insert(position, columns.pop(old))

        await self._change(view, change)

    async def remove(self, view: CalendarView[Edit], column_id: str) -> None:
        """Delete a column. Its tasks are not written, and appear in the first column."""

        def change(columns: list[BoardColumn]) -> None:
            position = position_of(columns, column_id)
            if position == len(columns) - 1 or len(columns) == 2:
                raise BadCollection(
                    tr("a board needs a column for open tasks and one for completed tasks")
                )
            del columns[position]

        await self._change(view, change)

    @retry_on_conflict
    async def _change(
        self, view: CalendarView[Edit], change: Callable[[list[BoardColumn]], None]
    ) -> None:
        if not view.shows_tasks:
            raise NotAllowed(tr("guests cannot change boards outside their groups"))
        collection = await view.refresh()
        columns = columns_of(view)
        change(columns)
        properties = collection.properties | {BOARD_COLUMNS: msgspec.json.encode(columns).decode()}
        view.collection = await self._collections.update(collection, properties=properties)


def _checked(name: str) -> str:
    name = " ".join(clean_text(name).split())
    if not 0 < len(name) <= MAX_NAME_CHARS:
        raise BadCollection(
            tr("a column needs a name of at most {limit} characters", limit=MAX_NAME_CHARS)
        )
    return name


def _check_free(name: str, others: Sequence[BoardColumn]) -> None:
    """Refuse a name that the user sees on another column, because "Move to" shows only the names."""
    if any(translate(each.title).casefold() == name.casefold() for each in others):
        raise BadCollection(tr("this board already has a column “{name}”", name=name))
