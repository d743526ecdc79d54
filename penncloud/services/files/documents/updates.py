"""Checks the updates of editors before a library applies them.

The libraries trust their input: they keep an update whose predecessors are missing, accept other data than
text, and disagree about half a surrogate pair. So only a small part of Yjs's format 1 is accepted. In it,
each unit of UTF-16 has an id, which consists of the client that has inserted it and that client's clock.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from attrs import define, field

from penncloud.services.files.tree.entries import FilesError

TEXT_NAME: Final = "text"
# The largest text, and room for its ids. It has to fit into a cell.
MAX_UPDATE_BYTES: Final = 1_030_000
MAX_INSERTIONS: Final = 2000
MAX_DELETIONS: Final = 50_000
SURROGATE_PAIR: Final = re.compile("[\U00010000-\U0010ffff]")

_DELETED: Final = 1
_STRING: Final = 4
_HAS_LEFT: Final = 0x80
_HAS_RIGHT: Final = 0x40
_MAX_NUMBER: Final = 2**53 - 1
_MAX_CLOCK: Final = 2**30

Id = tuple[int, int]


class BadUpdate(FilesError):
    """An edit is refused. The message tells why."""

    def __init__(self, text: str = "this change is damaged") -> None:
        super().__init__(text)


class _Insertion(NamedTuple):
    client: int
    clock: int
    length: int
    text: str  # empty if it is deleted
    left: Id | None
    right: Id | None

    def second_halves(self) -> Iterator[Id]:
        for count, match in enumerate(SURROGATE_PAIR.finditer(self.text), 1):
            yield self.client, self.clock + match.start() + count


@define
class _Reader:
    data: bytes
    at: int = 0

    def take(self, size: int) -> bytes:
        self.at += size
        if self.at > len(self.data):
            raise BadUpdate
        return self.data[self.at - size : self.at]

    def number(self, maximum: int = _MAX_NUMBER) -> int:
        value = 0
        for count, byte in enumerate(self.data[self.at : self.at + 8]):
            value |= (byte & 0x7F) << 7 * count
            if byte < 0x80:
                if value > maximum or (count and not byte):
                    break
                self.at += count + 1
                return value
        raise BadUpdate

    def id(self) -> Id:
        return self.number(), self.number(_MAX_CLOCK)

    def string(self) -> str:
        try:
            return self.take(self.number()).decode()
        except UnicodeDecodeError as error:
            raise BadUpdate from error

    def insertions(self, max_clients: int, max_count: int) -> Iterator[_Insertion]:
        for _ in range(self.number(max_clients)):
            count, (client, clock) = self.number(max_count), self.id()
            if not count:
                raise BadUpdate
            for _ in range(count):
                yield (found := self._insertion(client, clock))
                clock += found.length

    def _insertion(self, client: int, clock: int) -> _Insertion:
        flags = self.take(1)[0]
        left = self.id() if flags & _HAS_LEFT else None
        right = self.id() if flags & _HAS_RIGHT else None
        if not (left or right) and (self.number(), self.string()) != (1, TEXT_NAME):
            raise BadUpdate
        kind = flags & ~(_HAS_LEFT | _HAS_RIGHT)
        text = self.string() if kind == _STRING else ""
        length = self.number() if kind == _DELETED else len(text.encode("utf-16-le")) // 2
        if not 0 < length <= _MAX_CLOCK - clock or "\r" in text or "\0" in text:
            raise BadUpdate
        return _Insertion(client, clock, length, text, left, right)

    def deletions(self) -> Iterator[tuple[int, int, int]]:
        """Yield the client, start and end of each range. They are ordered, and do not overlap."""
        remaining, clients = MAX_DELETIONS, set()
        for _ in range(self.number(remaining)):
            client, count, end = self.number(), self.number(remaining), 0
            if not count or client in clients:
                raise BadUpdate
            clients.add(client)
            remaining -= count
            for _ in range(count):
                start, length = self.number(), self.number()
                if start < end or not length:
                    raise BadUpdate
                yield client, start, (end := start + length)


@define
class KnownIds:
    """The next clock of each client of a text, and the ids of the second halves of its surrogate pairs."""

    clocks: dict[int, int] = field(factory=dict)
    halves: set[Id] = field(factory=set)

    def add(self, update: bytes) -> None:
        """Note the ids of a valid update."""
        for each in _Reader(update).insertions(_MAX_NUMBER, _MAX_NUMBER):
            self.clocks[each.client] = max(self._clock(each.client), each.clock + each.length)
            self.halves.update(each.second_halves())

    def check(self, update: bytes) -> Id | None:
        """Raise BadUpdate unless an update fits the text. Return its first new id, if it has one."""
        if len(update) > MAX_UPDATE_BYTES:
            raise BadUpdate("this change is too large")
        reader, new, first = _Reader(update), KnownIds(), None

        def check_boundary(client: int, clock: int, following: int = 0) -> None:
            if clock + following > max(self._clock(client), new._clock(client)):
                raise BadUpdate("this change refers to text that the document does not have")
            if (client, clock) in self.halves or (client, clock) in new.halves:
                raise BadUpdate("this change divides a character")

        for each in reader.insertions(1, MAX_INSERTIONS):
            check_boundary(each.client, each.clock)
            if each.left:
                check_boundary(each.left[0], each.left[1] + 1)
            if each.right:
                check_boundary(*each.right, following=1)
            new.clocks[each.client] = each.clock + each.length
            new.halves.update(each.second_halves())
            if first is None and each.clock + each.length > self._clock(each.client):
                first = each.client, self._clock(each.client)
                check_boundary(*first)
        for client, start, end in reader.deletions():
            check_boundary(client, start)
            check_boundary(client, end)
        if reader.at != len(update):
            raise BadUpdate
        return first

    def covers(self, state_vector: bytes) -> bool:
        """Return whether a state vector is valid, and names only known ids."""
        try:
            clocks = read_clocks(state_vector).items()
        except BadUpdate:
            return False
        return all(x[1] <= self._clock(x[0]) and x not in self.halves for x in clocks)

    def _clock(self, client: int) -> int:
        return self.clocks.get(client, 0)


def read_clocks(state_vector: bytes) -> dict[int, int]:
    reader = _Reader(state_vector)
    return dict(reader.id() for _ in range(reader.number()))
