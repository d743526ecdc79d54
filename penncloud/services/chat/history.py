"""Reading the messages of a channel, and what has changed since a cursor.

A cursor is `MESSAGE_CHANGE`: the id of the last message and the version of the last entry of the change log.
A post needs no entry, so servers of version 0.3 need not write one. The two ranges are not always read at the
same moment, so a single number could skip something in one of them.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Sequence
from typing import Final

from attrs import frozen

from penncloud.services.base.concurrency import gather
from penncloud.services.chat.model import (
    ANY_CHANGES,
    CHANGE,
    FLOOR,
    MESSAGE,
    NO_ID,
    PIN,
    REPLY,
    Message,
    NoSuchMessage,
    channel_row,
    decode_message,
    gone_message,
    is_message_id,
    message_column,
    message_id,
    thread_prefix,
)
from penncloud.store.table import Range, Table, after, prefix_stop, scan_all

PAGE_SIZE: Final = 50
_MAX_CHANGES: Final = 100
_CURSOR: Final = re.compile(r"([0-9a-f]{16}(?:\.[0-9a-f]{14})?)_([0-9a-f]{16})")
# The cursor before everything.
START: Final = f"{NO_ID}_{NO_ID}"


@frozen
class MessagePage:
    """Messages, oldest first. `more`: there may be further messages in the requested direction."""

    messages: tuple[Message, ...]
    more: bool


@frozen
class Changes:
    """The changes of a channel between two cursors. All messages have their present state.

    new: messages in their order, and then replies in theirs.
    changed: other messages and replies. One that is not known yet will be among later `new` ones.
    is_reset: more has changed than this tells, so earlier messages have to be read again.
    """

    cursor: str
    new: tuple[Message, ...] = ()
    changed: tuple[Message, ...] = ()
    more: bool = False
    is_reset: bool = False


class History:
    """Reads channels by their ids, without checking access. The methods raise Unavailable."""

    def __init__(self, table: Table) -> None:
        self._table = table

    async def get(self, channel_id: str, message_id: str) -> Message:
        """Return a message or a reply. Raises NoSuchMessage."""
        found = await self.get_many(channel_id, [message_id])
        if not found:
            raise NoSuchMessage
        return found[0]

    async def get_many(self, channel_id: str, ids: Sequence[str]) -> list[Message]:
        """Return those of some messages and replies that exist."""
        columns = [message_column(each) for each in ids if is_message_id(each)]
        cells = await self._table.get_many(channel_row(channel_id), columns) if columns else []
        return [decode_message(cell) for cell in cells if cell is not None]

    async def latest(
        self, channel_id: str, before: str = "", *, thread: str = "", limit: int = PAGE_SIZE
    ) -> MessagePage:
        """Return the newest messages of a channel or thread, or those before a message.

        Raises NoSuchMessage for an id that is invalid or belongs to another thread.
        """
        prefix = _prefix(thread, before)
        stop = message_column(before) if before else prefix_stop(prefix)
        row = channel_row(channel_id)
        page = await self._table.scan(row, prefix, stop, limit=limit + 1, reverse=True)
        cells = reversed(page.cells[:limit])
        return MessagePage(tuple(map(decode_message, cells)), page.more or len(page.cells) > limit)

    async def following(
        self, channel_id: str, last: str = "", *, thread: str = "", limit: int = PAGE_SIZE
    ) -> MessagePage:
        """Return the first messages of a channel or thread, or those after a message. See `latest`."""
        prefix = _prefix(thread, last)
        start = after(message_column(last)) if last else prefix
        row = channel_row(channel_id)
        page = await self._table.scan(row, start, prefix_stop(prefix), limit=limit + 1)
        messages = tuple(map(decode_message, page.cells[:limit]))
        return MessagePage(messages, page.more or len(page.cells) > limit)

    async def skip_imported(self, channel_id: str, last: str) -> str:
        """Return the id of the last imported message that directly follows `last`, or else `last`."""
        stop = MESSAGE + b"%016x" % (int(last[:16] or NO_ID, 16) + 1)
        row = channel_row(channel_id)
        page = await self._table.scan(row, MESSAGE, stop, limit=1, reverse=True, max_value=0)
        return max([last, *(message_id(cell.col) for cell in page.cells)])

    async def pinned(self, channel_id: str) -> list[Message]:
        cells = scan_all(self._table, channel_row(channel_id), PIN)
        ids = [cell.col.removeprefix(PIN).decode() async for cell in cells]
        return await self.get_many(channel_id, ids)

    async def everything(self, channel_id: str) -> AsyncIterator[Message]:
        """Yield all messages, and then all replies."""
        for prefix in (MESSAGE, REPLY):
            async for cell in scan_all(self._table, channel_row(channel_id), prefix):
                yield decode_message(cell)

    async def position(self, channel_id: str) -> str:
        """Return the cursor of this moment. Get it before the messages that it is to continue."""
        row = channel_row(channel_id)

        async def last(prefix: bytes) -> str:
            page = await self._table.scan(
                row, prefix, prefix_stop(prefix), limit=1, reverse=True, max_value=0
            )
            return message_id(page.cells[0].col) if page.cells else NO_ID

        async def floor() -> str:
            cell = await self._table.get(row, FLOOR)
            return NO_ID if cell is None else cell.value.decode()

        message, *changes = await gather([last(MESSAGE), last(CHANGE), floor()])
        return f"{message}_{max(changes)}"

    async def changes(self, channel_id: str, cursor: str) -> Changes:
        """Return a limited number of the changes after a cursor. An invalid cursor gives a reset."""
        match = _CURSOR.fullmatch(cursor)
        if match is None:
            return Changes(await self.position(channel_id), is_reset=True)
        last_message, last_change = match.groups()
        ranges = [
            Range(after(prefix + last.encode()), prefix_stop(prefix), _MAX_CHANGES)
            for prefix, last in ((MESSAGE, last_message), (CHANGE, last_change))
        ]
        (floor,), (posts, log) = await self._table.get_with_ranges(
            channel_row(channel_id), [FLOOR], ranges
        )
        has_expired = floor is not None and floor.value.decode() > last_change
        if has_expired or any(cell.value == ANY_CHANGES for cell in log.cells):
            return Changes(await self.position(channel_id), is_reset=True)
        new = {each.id: each for each in map(decode_message, posts.cells)}
        last_message = max(new, default=last_message)
        changed: dict[str, Message] = {}
        for cell in log.cells:
            last_change, subject = message_id(cell.col), cell.value.decode()
            if subject.endswith("-"):
                new[subject + last_change] = gone_message(subject + last_change)
                changed[subject + last_change] = new[subject + last_change]
            # A change of a reply can change the number of replies.
            for each in filter(None, (subject.removesuffix("-"), subject.rpartition("-")[0])):
                changed[each] = gone_message(each)
        changed |= {each.id: each for each in await self.get_many(channel_id, list(changed))}
        return Changes(
            f"{last_message}_{last_change}",
            tuple(changed.get(each.id, each) for each in new.values()),
            tuple(each for each in changed.values() if each.id not in new),
            posts.more or log.more,
        )


def _prefix(thread: str, message: str) -> bytes:
    is_in_thread = is_message_id(message) and message.rpartition("-")[0] == thread
    if (thread and not is_message_id(thread)) or (message and not is_in_thread):
        raise NoSuchMessage
    return thread_prefix(thread)
