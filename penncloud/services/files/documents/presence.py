"""The people who have a document open, and their cursors.

Within a process, cursors are only in memory. Each process has one cell with its people. It writes their
moves only while another process has such a cell, too.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from penncloud.platform.environment import Environment
from penncloud.platform.stored import Stored
from penncloud.services.base.records import Columns, Records, Row, msgpack_of
from penncloud.services.files.documents.messages import Person
from penncloud.services.files.documents.rows import DOCUMENT_ROWS, HEAD
from penncloud.services.files.tree.cells import new_id
from penncloud.store.table import Conflict

MOVES_S: Final = 0.25
RENEW_S: Final = 20.0
EXPIRE_S: Final = 60.0
MAX_PROCESSES: Final = 100


class Present(Stored, frozen=True):
    written: float  # Unix seconds
    people: dict[str, Person]


PRESENT: Final = DOCUMENT_ROWS.columns(
    "present/ROOM", msgpack_of(Present), "who has the document open at one process"
)


class Presence:
    """One process's list of the people who have a document open."""

    def __init__(self, environment: Environment, row: Row, cells: Columns[str, Present]) -> None:
        self.people: dict[str, Person] = {}
        self._environment = environment
        self._row = row
        self._cells = cells
        self._id = new_id(environment)
        self._own: dict[str, Person] = {}
        self._stored: dict[str, Person] = {}
        self._stored_s = -math.inf
        self.has_others = False  # whether another process has people
        self._expired: list[str] = []

    def update(
        self, own: Mapping[str, Person], cells: Records[str, Present]
    ) -> dict[str, Person | None]:
        """Merge the lists of present editors from all server processes. Return the people who changed."""
        oldest = self._environment.now() - EXPIRE_S
        others = sorted((x for x in cells if x.key != self._id), key=lambda x: x.value.written)
        self._expired = [each.key for each in others if each.value.written < oldest]
        people: dict[str, Person] = {}
        for each in others[len(self._expired) :]:
            people |= each.value.people
        old, self._own, self.has_others = self.people, dict(own), bool(people)
        self.people = people = people | self._own
        if people == old:
            return {}
        return {key: people.get(key) for key in old | people if old.get(key) != people.get(key)}

    @property
    def own_part(self) -> float:
        """The fraction of the people that this process serves."""
        return len(self._own) / len(self.people) if self._own else 1.0

    @property
    def due_s(self) -> float:
        """The reactor time at which this process next has to store its list of present editors."""
        has_moved = self.has_others and self._own != self._stored
        has_news = has_moved or self._own.keys() != self._stored.keys()
        return self._stored_s + (MOVES_S if has_news else RENEW_S)

    async def store(self, head_version: int) -> None:
        own = self._cells[self._id].put(Present(self._environment.now(), self._own))
        expired = [self._cells[each].delete() for each in self._expired]
        # Without the condition, a cell could be left in the row of a deleted document.
        with suppress(Conflict):
            await self._row.mutate([HEAD.if_version(head_version), own, *expired])
            self._stored, self._stored_s = self._own, self._environment.reactor.seconds()

    async def leave(self) -> None:
        await self._row.delete(self._cells[self._id])
