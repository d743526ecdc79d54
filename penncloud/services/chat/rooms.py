"""Chat rooms. The store determines the order of the messages.

The order of the columns is the order of the commits. The cursor of a message is its version. A message is
only appended if its `sent/` cell is missing; the same mutation writes that cell. So a client that received no
response can send the message again without duplicating it.

The messages of a deleted account stay. Their author becomes "NAME (former member)", which is nobody's name.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.store.table import (
    AppendCell,
    Cell,
    Conflict,
    IfVersion,
    PutCell,
    SubOperation,
    Table,
    after,
    appended_column,
    delete_all,
    prefix_stop,
    scan_all,
)

MAX_CHARACTERS: Final = 4000
_PAGE_SIZE: Final = 50
_MESSAGES: Final = b"m/"
_ID: Final = re.compile(r"[A-Za-z0-9-]{8,64}")
_CURSOR: Final = re.compile(r"[0-9a-f]{16}")
# Control characters except newline and tab, and characters that change the direction of the text.
_FORBIDDEN: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f\u202a-\u202e\u2066-\u2069]")


class BadMessage(PennCloudError):
    """The message cannot be posted. The error text is shown to the author."""


class Message(msgspec.Struct, frozen=True):
    """One message. Sorting by `cursor` gives the order of the messages."""

    author: str
    text: str
    sent: float  # Unix seconds
    id: str = ""  # chosen by the client
    cursor: str = ""


@frozen
class MessagePage:
    """Messages, oldest first. `more`: there are further messages in the requested direction."""

    messages: tuple[Message, ...]
    more: bool


def is_cursor(text: str) -> bool:
    return _CURSOR.fullmatch(text) is not None


class Chat:
    """One chat room. Every method raises Unavailable when the store does not answer in time."""

    def __init__(self, table: Table, environment: Environment, room: str = "main") -> None:
        self._table = table
        self._environment = environment
        self.row = b"chat/" + room.encode()

    async def post(self, author: str, text: str, client_id: str) -> Message:
        """Append a message and return it. If it was appended before, return the existing message.

        `client_id` identifies the message among those of the author: 8 to 64 letters, digits and hyphens.
        Raises BadMessage for an empty or too long text or an invalid id.
        """
        text = _FORBIDDEN.sub("", text.replace("\r\n", "\n").replace("\r", "\n")).strip()
        if not text:
            raise BadMessage("The message is empty.")
        if len(text) > MAX_CHARACTERS:
            raise BadMessage(f"Messages can have at most {MAX_CHARACTERS} characters.")
        if not _ID.fullmatch(client_id):
            raise BadMessage("The message has no valid id.")
        message = Message(author, text, self._environment.now(), client_id)
        sent = f"sent/{author}/{client_id}".encode()
        operations: list[SubOperation] = [
            IfVersion(sent, 0),
            PutCell(sent, b""),
            AppendCell(_MESSAGES, msgspec.json.encode(message)),
        ]
        try:
            result = await self._table.mutate(self.row, operations)
        except Conflict as conflict:
            cell = await self._table.get(self.row, appended_column(_MESSAGES, conflict.version))
            if cell is None:
                raise BadMessage("This message has been deleted.") from conflict
            return _message(cell)
        cursor = appended_column(b"", result.version).decode()
        return msgspec.structs.replace(message, cursor=cursor)

    async def latest(self, before: str = "", limit: int = _PAGE_SIZE) -> MessagePage:
        """Return the newest messages, or those before the cursor `before`."""
        stop = _MESSAGES + before.encode() if before else prefix_stop(_MESSAGES)
        page = await self._table.scan(self.row, _MESSAGES, stop, limit=limit, reverse=True)
        messages = [_message(cell) for cell in reversed(page.cells)]
        return MessagePage(tuple(messages), page.more)

    async def following(self, cursor: str, limit: int = 100) -> MessagePage:
        """Return the messages after a cursor."""
        start = after(_MESSAGES + cursor.encode())
        page = await self._table.scan(self.row, start, prefix_stop(_MESSAGES), limit=limit)
        return MessagePage(tuple(_message(cell) for cell in page.cells), page.more)

    async def messages_of(self, author: str) -> AsyncIterator[Message]:
        """Yield the messages of a user, oldest first. This reads the whole room."""
        async for cell in scan_all(self._table, self.row, _MESSAGES):
            message = _message(cell)
            if message.author == author:
                yield message

    async def mark_former_member(self, author: str) -> None:
        """Separate the messages of a deleted user from the name, which somebody else may get."""
        async for message in self.messages_of(author):
            marked = msgspec.structs.replace(message, author=f"{author} (former member)", cursor="")
            column = _MESSAGES + message.cursor.encode()
            await self._table.put(self.row, column, msgspec.json.encode(marked))
        sent = f"sent/{author}/".encode()
        await delete_all(self._table, self.row, sent, prefix_stop(sent))


def _message(cell: Cell) -> Message:
    message = msgspec.json.decode(cell.value, type=Message)
    return msgspec.structs.replace(message, cursor=cell.col.removeprefix(_MESSAGES).decode())
