"""Reading the messages of a channel, and what has changed since a cursor.

A cursor is `MESSAGE_CHANGE`: the id of the last message and the version of the last entry of the change log.
A post needs no entry. The two ranges are not always read at the
same moment, so a single number could skip something in one of them.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Sequence
from operator import attrgetter
from typing import Any, Final

from attrs import field, frozen
from msgspec import Struct

from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import LogExpired, ReadOnlyRow
from penncloud.services.chat.model import (
    ANY_CHANGES,
    CHANGE_LOG,
    CHANGES,
    COUNT,
    FLOOR,
    INFO,
    MESSAGES,
    NO_ID,
    PINS,
    REMOVALS,
    REPLIES,
    Message,
    NoSuchMessage,
    gone_message,
    is_message_id,
    message_column,
    posted_id,
    stamp_of,
    thread_columns,
)

PAGE_SIZE: Final = 50
_MAX_CHANGES: Final = 100
_CURSOR: Final = re.compile(r"([0-9a-f]{16}(?:\.[0-9a-f]{14})?)_([0-9a-f]{16})")
# The cursor before everything.
START: Final = f"{NO_ID}_{NO_ID}"


@frozen
class MessagePage:
    """Messages, oldest first. `more`: there may be more messages in the requested direction."""

    messages: tuple[Message, ...]
    more: bool


class Changes(Struct, frozen=True):
    """The changes of a channel between two cursors. All messages have their current state.

    new: messages in their order, and then replies in theirs.
    changed: other messages and replies. One that is not known yet will be among later `new` ones.
    is_reset: more has changed than this tells, so earlier messages have to be read again.
    stamp: `stamp_of` the channel at a moment when all of this had happened, or "" if that is not known.
    """

    cursor: str
    new: tuple[Message, ...] = ()
    changed: tuple[Message, ...] = ()
    more: bool = False
    is_reset: bool = False
    stamp: str = ""


class Post(Struct, frozen=True):
    """What the write of a message has shown: no post lies between it and the message `previous`.

    `stamp` is `stamp_of` the channel at that write.
    """

    version: int
    message: Message
    previous: str
    stamp: str

    def changes(self, cursor: str) -> Changes | None:
        """Return the message as the change after a cursor, or None if only the store can tell.

        The entries of the change log stay ahead of the new cursor, for the next `History.changes`.
        """
        match = _CURSOR.fullmatch(cursor)
        # A later entry may have deleted the message.
        if match is None or match[1] != self.previous or int(match[2], 16) >= self.version:
            return None
        return Changes(f"{self.message.id}_{match[2]}", (self.message,), stamp=self.stamp)


@frozen
class History:
    """Reads the messages of one channel; see `Access.history`. The methods raise Unavailable."""

    # Compared by its name, so that a history can be the key of a cache.
    _row: ReadOnlyRow = field(eq=attrgetter("name"))

    async def get(self, message_id: str) -> Message:
        """Return a message or a reply. Raises NoSuchMessage."""
        found = await self.get_many([message_id])
        if not found:
            raise NoSuchMessage
        return found[0]

    async def get_many(self, ids: Sequence[str]) -> list[Message]:
        """Return the messages and replies with these ids, skipping missing ones."""
        columns = [message_column(each) for each in ids if is_message_id(each)]
        return [each for each in await self._row.get_many(columns) if each is not None]

    async def latest(
        self, before: str = "", *, thread: str = "", limit: int = PAGE_SIZE
    ) -> MessagePage:
        """Return the newest messages of a channel or thread, or those before a message.

        Raises NoSuchMessage for an id that is invalid or belongs to another thread.
        """
        span = thread_columns(thread).before(_key_in(thread, before))
        page = await self._row.page(span, limit + 1, reverse=True)
        return MessagePage(tuple(reversed(page.values()[:limit])), page.more or len(page) > limit)

    async def following(
        self, last: str = "", *, thread: str = "", limit: int = PAGE_SIZE
    ) -> MessagePage:
        """Return the first messages of a channel or thread, or those after a message. See `latest`."""
        page = await self._row.page(thread_columns(thread).after(_key_in(thread, last)), limit + 1)
        return MessagePage(tuple(page.values()[:limit]), page.more or len(page) > limit)

    async def skip_imported(self, last: str) -> str:
        """Advance the message id `last` past any imported messages that directly follow it."""
        span = MESSAGES.before(posted_id(int(last[:16] or NO_ID, 16) + 1))
        found = await self._row.last(span, max_value=0)
        return max(last, found.key) if found else last

    async def pinned(self) -> list[Message]:
        return await self.get_many(await self._row.keys(PINS))

    async def everything(self) -> AsyncIterator[Message]:
        """Yield all messages, and then all replies."""
        for pages in (self._row.pages(MESSAGES), self._row.pages(REPLIES)):
            async for page in pages:
                for message in page.values():
                    yield message

    async def position(self) -> str:
        """Return the current cursor. Call this before reading the messages that it is to follow."""
        # The log is often empty, and `CHANGE_LOG.position` would then make a page wait twice.
        reads: list[Any] = [
            self._row.last(MESSAGES, max_value=0),
            self._row.last(CHANGES, max_value=0),
            self._row.get(FLOOR, 0),
        ]
        message, change, floor = await gather(reads)
        return _cursor(message.key if message else NO_ID, max(change.key if change else 0, floor))

    async def changes(self, cursor: str) -> Changes:
        """Return a limited number of the changes after a cursor. An invalid cursor gives a reset."""
        match = _CURSOR.fullmatch(cursor)
        if match is None:
            return await self._reset()
        last_message, last_change = match[1], int(match[2], 16)
        later, cells = MESSAGES.after(last_message), (COUNT, INFO, REMOVALS)
        try:
            log, loaded = await CHANGE_LOG.read_with(
                self._row, last_change, _MAX_CHANGES, cells, [later.first(_MAX_CHANGES)]
            )
        except LogExpired:
            return await self._reset()
        posts = loaded.page(later)
        # The pages can be newer than the single cells. A post changes the counter, so that tells.
        is_stamped = not log and all(each.version <= loaded[COUNT].version for each in posts)
        new = {each.id: each for each in posts.values()}
        last_message = max(new, default=last_message)
        changed: dict[str, Message] = {}
        for entry in log:
            last_change, subject = entry.key, entry.value
            if subject == ANY_CHANGES:
                return await self._reset()
            if subject.endswith("-"):
                reply_id = posted_id(last_change, subject.removesuffix("-"))
                new[reply_id] = changed[reply_id] = gone_message(reply_id)
            # A change of a reply can change the number of replies.
            for each in filter(None, (subject.removesuffix("-"), subject.rpartition("-")[0])):
                changed[each] = gone_message(each)
        if changed:
            changed |= {each.id: each for each in await self.get_many(list(changed))}
        return Changes(
            _cursor(last_message, last_change),
            tuple(changed.get(each.id, each) for each in new.values()),
            tuple(each for each in changed.values() if each.id not in new),
            posts.more or log.more,
            stamp=stamp_of(loaded[INFO], loaded[REMOVALS]) if is_stamped else "",
        )

    async def _reset(self) -> Changes:
        return Changes(await self.position(), is_reset=True)


def _cursor(last_message: str, last_change: int) -> str:
    return f"{last_message}_{last_change:016x}"


def _key_in(thread: str, message: str) -> str | None:
    """Validate that a message id belongs to a thread or channel, and return its column key there.

    The key is for `thread_columns`, and is None for "". Raises NoSuchMessage.
    """
    is_in_thread = is_message_id(message) and message.rpartition("-")[0] == thread
    if (thread and not is_message_id(thread)) or (message and not is_in_thread):
        raise NoSuchMessage
    return message.rpartition("-")[2] or None
