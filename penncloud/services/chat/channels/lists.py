"""Each user's list of channels, with read positions and per-channel settings.

The list gives no right. An entry is written before a membership and removed after it, and those that a crash
leaves are not shown.

Nobody can leave a direct conversation. So a full list drops a hidden one, which its next message lists again.

The unread messages of a channel are its counter minus the user's position, so a post writes nothing per
member. Later messages that were deleted, or that the user wrote, are subtracted by their ids.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from typing import Final, Literal

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import account_name, tr
from penncloud.platform.scheduling.long_work import chunks
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import gather_limited, retry_on_conflict
from penncloud.services.base.notifications import Notifications
from penncloud.services.base.records import MARK, WHOLE_ROW, Row, RowCache, RowKind, Span, json_of
from penncloud.services.base.rights import SYSTEM, Actor, Read
from penncloud.services.chat.access import Access, find_access, unchecked_access
from penncloud.services.chat.channels.membership import end_webhooks, set_following
from penncloud.services.chat.channels.threads import Threads
from penncloud.services.chat.model import (
    COUNT,
    DELETED_IDS,
    GENERAL_ID,
    MESSAGES,
    BadChannel,
    Channel,
    Message,
    NoSuchMessage,
    channel_row,
    is_message_id,
    notification_prefix,
)
from penncloud.services.formats.folding import fold
from penncloud.services.identity.logins.credential_issuer import announcement_prefix
from penncloud.services.identity.rows import is_guest
from penncloud.store.table import Table

MAX_CHANNELS_PER_USER: Final = 500
# A position that is set further back counts at most this many messages as unread.
_MAX_MARKED_UNREAD: Final = 500
_MAX_OWN: Final = 100
_AT_ONCE: Final = 16
_CACHED_BYTES: Final = 16 * 1024 * 1024

Level = Literal["all", "mentions", "muted"]


class Entry(Stored, frozen=True, omit_defaults=True):
    """A user's read position and settings for a channel."""

    read_id: str = ""  # of the last message that was read
    read_count: int = 0  # the channel's counter after that message
    level: Level | None = None  # None: the default
    is_closed: bool = False  # a direct conversation, which is listed again at its next message
    is_new: bool = False  # somebody else has added the user, who has not opened it since
    own: tuple[str, ...] = ()  # the ids of the user's messages that follow unread ones

    def unread(self, count: int, deleted: Sequence[str]) -> int:
        """Return the number of unread messages, given the channel's `COUNT` and `DELETED_IDS`."""
        if count <= self.read_count:
            return 0
        return max(0, count - self.read_count - self.skipped(deleted))

    def skipped(self, deleted: Sequence[str]) -> int:
        """Return how many of the messages after the position need no reading."""
        return len({each for each in (*deleted, *self.own) if each > self.read_id})

    def advanced(self, read_id: str, read_count: int) -> Entry:
        """Return the entry with its position at a message, unless it is further already."""
        return replace(
            self,
            read_id=max(self.read_id, read_id),
            read_count=max(self.read_count, read_count),
            own=tuple(each for each in self.own if each > read_id),
        )


LIST_ROWS: Final = RowKind("chat-lists/{owner}", "The channels and direct conversations of a user.")
_ENTRIES: Final = LIST_ROWS.columns("in/CHANNEL", json_of(Entry), "the read position and settings")
_FORMER: Final = LIST_ROWS.columns(
    "was/CHANNEL", MARK, "the user has left this channel, and may have written in it"
)


@frozen
class Listed:
    """A channel in a user's channel list, with that user's read position and settings for it."""

    access: Access[Read]
    entry: Entry

    @property
    def channel(self) -> Channel:
        return self.access.channel

    @property
    def unread(self) -> int:
        return self.entry.unread(self.access.count, self.access.deleted)

    @property
    def level(self) -> Level:
        """The notification level: which messages of the channel notify the user."""
        return self.entry.level or ("all" if self.channel.is_direct else "mentions")

    @property
    def is_hidden(self) -> bool:
        """Whether this is a direct conversation that is hidden until its next message."""
        return self.entry.is_closed and not self.unread

    @property
    def is_shown(self) -> bool:
        return not self.channel.is_archived and not self.is_hidden


class Lists:
    """Reads and changes users' channel lists. The methods raise Unavailable."""

    def __init__(
        self, table: Table, notifications: Notifications, now: Callable[[], float]
    ) -> None:
        self._table = table
        self._notifications = notifications
        self.threads = Threads(table, now)
        self._accesses: RowCache[tuple[Actor, str], Access[Read] | None] = RowCache(
            "channel_rights", table, _CACHED_BYTES, now
        )

    async def entries(self, user: str) -> dict[str, Entry]:
        """Return a user's read position and settings for each channel id, without checking access."""
        found = await self._row(user).take(_ENTRIES, MAX_CHANNELS_PER_USER)
        general = {} if is_guest(user) else {GENERAL_ID: Entry()}
        return general | dict(zip(found.keys(), found.values(), strict=True))

    async def of(self, user: str) -> list[Listed]:
        """Return a user's channels: `general`, the others by name, then direct ones."""
        entries = await self.entries(user)
        listed = await self._listed(user, entries, list(entries))
        return sorted(listed, key=lambda each: _order(each.channel))

    async def after(self, user: str, last_id: str, limit: int) -> list[Listed]:
        """Return up to `limit` of a user's channels whose ids sort after `last_id`."""
        entries = await self.entries(user)
        listed: list[Listed] = []
        for ids in chunks(sorted(each for each in entries if each > last_id), limit):
            listed += await self._listed(user, entries, ids)
            if len(listed) >= limit:
                break
        return listed[:limit]

    async def _listed(
        self, user: str, entries: dict[str, Entry], ids: Sequence[str]
    ) -> list[Listed]:
        """Return the given channels of which the user is a member."""
        found = await self.readable(user, ids)
        return [Listed(each, entries[each.channel.id]) for each in found if each.is_member]

    async def readable(self, user: Actor, ids: Iterable[str]) -> list[Access[Read]]:
        """Return the given channels that a user may read. Only changed channels are read again."""
        keys = [(user, each) for each in ids]
        found = await self._accesses.get_each(keys, lambda key: find_access(self._table, *key))
        return [each for each in found if each is not None]

    async def entries_for(self, user: str, ids: Sequence[str]) -> list[Entry]:
        """Return a user's entries for some channels, without checking access."""
        found = await self._row(user).get_many([_ENTRIES[each] for each in ids])
        return [each or Entry() for each in found]

    async def get(self, access: Access[Read]) -> Listed:
        entry = await self._row(access.user).get(_ENTRIES[access.channel.id], Entry())
        return Listed(access, entry)

    async def all_ever(self, user: str) -> AsyncIterator[str]:
        """Yield the ids of all channels in which a user can have written."""
        seen = {GENERAL_ID}
        yield GENERAL_ID
        async for each in self._row(user).scan(WHOLE_ROW, max_value=0):
            for columns in (_ENTRIES, _FORMER):
                if columns.has(each.key) and (channel_id := columns.key_of(each.key)) not in seen:
                    seen.add(channel_id)
                    yield channel_id

    async def has_been_in(self, user: str, channel_id: str) -> bool:
        """Return whether a channel was ever listed for this account, not for an earlier owner of its name."""
        return any(await self._row(user).read_many((_ENTRIES[channel_id], _FORMER[channel_id])))

    @retry_on_conflict
    async def add(self, user: str, channel: Channel, *, is_closed: bool = False) -> None:
        """Add a channel to a user's channel list if it is missing, with its existing messages marked read.

        Raises BadChannel if the list is full.
        """
        entries = await self.entries(user)
        if channel.id in entries:
            return
        if not await self._make_room(user, entries):
            raise BadChannel(
                tr(
                    "{user} is in {limit} channels and conversations, which is the limit.",
                    user=account_name(user),
                    limit=MAX_CHANNELS_PER_USER,
                )
            )
        read_id, read_count = await self._end(channel)
        entry = Entry(read_id, read_count, is_closed=is_closed)
        column = _ENTRIES[channel.id]
        await self._row(user).mutate([column.if_missing(), column.put(entry)])

    async def note_author(self, user: str, channel_id: str) -> None:
        """Remember that a channel has messages of a user who need not be a member."""
        await self._row(user).mark(_FORMER[channel_id])

    async def _make_room(self, user: str, entries: dict[str, Entry]) -> bool:
        """Return whether a user's list has room for an entry, first dropping dispensable entries if full."""
        if len(entries) < MAX_CHANNELS_PER_USER:
            return True
        found = await gather_limited(
            _AT_ONCE, (find_access(self._table, SYSTEM, x) for x in entries)
        )
        # Channels that do not exist are first, and then the hidden conversations with the fewest messages.
        spare = [
            (-1 if access is None else access.count, channel_id)
            for (channel_id, entry), access in zip(entries.items(), found, strict=True)
            if access is None or (entry.level is None and Listed(access, entry).is_hidden)
        ]
        if spare:
            await self._drop(user, min(spare)[1])
        return bool(spare)

    async def level_for_message(self, user: str, channel: Channel, message_id: str) -> Level:
        """Return a recipient's notification setting for the channel of a new message.

        A direct conversation that was dropped from the recipient's channel list is added again.
        """
        access = unchecked_access(self._table, channel, user)
        entry = await self._row(user).get(_ENTRIES[channel.id])
        if entry is None and channel.is_direct:
            is_reply = "-" in message_id
            await (self.mark_read(access) if is_reply else self.mark_unread(access, message_id))
        return Listed(access, entry or Entry()).level

    async def remove(self, user: str, channel_id: str) -> None:
        """Remove a channel from a user's channel list, and record that it may hold the user's messages."""
        await self._end_membership(user, channel_id)
        await self._drop(user, channel_id)

    async def remove_if_listed(self, user: str, channel_id: str) -> None:
        """Remove a channel from a user's list, without creating data for a user who may have been deleted."""
        await self._end_membership(user, channel_id)
        if await self._row(user).read(_ENTRIES[channel_id]):
            await self._drop(user, channel_id)

    async def _end_membership(self, user: str, channel_id: str) -> None:
        await set_following(self._table, channel_id, user, is_on=False)
        await end_webhooks(self._table, channel_id, user)
        await self._notifications.clear(user, announcement_prefix(channel_id))
        await self._notifications.clear(user, notification_prefix(channel_id))

    async def _drop(self, user: str, channel_id: str) -> None:
        await self._row(user).mutate([_ENTRIES[channel_id].delete(), _FORMER[channel_id].mark()])

    async def mark_read(self, access: Access[Read], up_to: str = "") -> Listed:
        """Advance the read position to a message, by default the newest. Raises NoSuchMessage.

        A reply moves the position in its thread instead.
        """
        if "-" in up_to and is_message_id(up_to):
            await self.threads.mark_read(access.user, access.channel.id, up_to)
            await self._clear_notifications(access, up_to)
            return await self.get(access)
        if not up_to:
            read_id, read_count = await self._end(access.channel)
        elif up_to == access.last_post:
            read_id, read_count = up_to, access.count
        else:
            read_id = up_to
            read_count = await self._count_after(access.channel, up_to, access.deleted)

        listed = await self._change(
            access, lambda entry: replace(entry.advanced(read_id, read_count), is_new=False)
        )
        await self._clear_notifications(access, read_id)
        return listed

    async def skip_own(self, author: Access[Read], message_id: str) -> None:
        """Stop counting a user's own message as unread. Those of others before it stay unread."""
        access = await find_access(self._table, author.user, author.channel.id)
        if access is None:
            return

        def skip(entry: Entry) -> Entry:
            if message_id <= entry.read_id:
                return entry
            own = tuple(sorted({*entry.own, message_id}))[-_MAX_OWN:]
            entry = replace(entry, own=own, is_closed=False)
            if entry.unread(access.count, access.deleted):
                return entry
            return entry.advanced(access.last_post, access.count)

        await self._change(access, skip)

    async def _clear_notifications(self, access: Access[Read], up_to: str) -> None:
        """Clear the notifications up to a message, in its thread or else outside of threads."""

        def is_read(key: str) -> bool:
            message = key.split("/")[2]
            return message <= up_to and message.rpartition("-")[0] == up_to.rpartition("-")[0]

        await self._notifications.clear(
            access.user, notification_prefix(access.channel.id), is_read
        )

    async def mark_unread(self, access: Access[Read], first: str) -> Listed:
        """Move the read position to just before a message. Raises NoSuchMessage."""
        deleted = await channel_row(self._table, access.channel.id).get(DELETED_IDS, ())
        count = await self._count_after(access.channel, first, deleted) - 1
        read_id = await self._last_id(access.channel, MESSAGES.before(first))
        read_id = max([read_id, *(each for each in deleted if each < first)])
        return await self._change(
            access, lambda entry: replace(entry, read_id=read_id, read_count=count, own=())
        )

    async def count_as_unread(self, access: Access[Read]) -> None:
        """Give a channel at least one unread message, until the user opens it."""

        def lower(entry: Entry) -> Entry:
            highest = access.count - entry.skipped(access.deleted) - 1
            return replace(entry, read_count=min(entry.read_count, highest))

        await self._change(access, lower)

    async def set_level(self, access: Access[Read], level: Level) -> Listed:
        # In this order, a crash leaves at most a follower without the level, who is not notified.
        if level == "all" and access.is_member:
            await set_following(self._table, access.channel.id, access.user, is_on=True)
        listed = await self._change(access, lambda x: replace(x, level=level))
        if level != "all":
            await set_following(self._table, access.channel.id, access.user, is_on=False)
        return listed

    async def set_new(self, access: Access[Read]) -> None:
        await self._change(access, lambda x: replace(x, is_new=True))

    async def set_closed(self, access: Access[Read], is_closed: bool) -> Listed:
        """Hide a direct conversation until its next message, or show it."""
        if is_closed:
            await self.mark_read(access)
        return await self._change(access, lambda x: replace(x, is_closed=is_closed))

    @retry_on_conflict
    async def _change(self, access: Access[Read], change: Callable[[Entry], Entry]) -> Listed:
        """Apply `change` to a member's read position and settings for a channel.

        A missing entry is added if the user's channel list has room.
        """
        if not access.is_member:
            return Listed(access, Entry(read_count=access.count))
        row = self._row(access.user)
        stored = await row.read(_ENTRIES[access.channel.id])
        old = stored.value_or(Entry())
        entry = change(old)
        if old.is_closed and old.unread(access.count, access.deleted):
            entry = replace(entry, is_closed=False)
        is_missing = not stored and not access.channel.is_general
        if is_missing and not await self._make_room(access.user, await self.entries(access.user)):
            await self.note_author(access.user, access.channel.id)
        elif entry != old or is_missing:
            await row.put_if_version(stored.column, stored.version, entry)
        return Listed(access, entry)

    def _row(self, user: str) -> Row:
        return LIST_ROWS.open(self._table, user)

    async def _end(self, channel: Channel) -> tuple[str, int]:
        """Return the read position after a channel's newest message."""
        count, deleted = await channel_row(self._table, channel.id).read_many((COUNT, DELETED_IDS))
        last_id = await self._last_id(channel, MESSAGES)
        return max([last_id, *deleted.value_or(())]), count.value_or(0)

    async def _last_id(self, channel: Channel, messages: Span[str, Message]) -> str:
        last = await channel_row(self._table, channel.id).last(messages, max_value=0)
        return last.key if last else ""

    async def _count_after(self, channel: Channel, last_id: str, deleted: Sequence[str]) -> int:
        """Return the channel's message count at the time just after a given message was posted."""
        if not is_message_id(last_id) or "-" in last_id:
            raise NoSuchMessage
        row, later = channel_row(self._table, channel.id), MESSAGES.after(last_id)
        loaded = await row.load([COUNT], [later.first(_MAX_MARKED_UNREAD)], max_value=20)
        # The page can be newer than the counter. Imported messages are not counted.
        count, ids = loaded[COUNT], loaded.page(later).keys()
        counted = {x for x in ids if "." not in x and int(x, 16) <= count.version}
        counted.update(each for each in deleted if each > last_id)
        return count.value_or(0) - len(counted)


def _order(channel: Channel) -> tuple[bool, bool, str, tuple[str, ...]]:
    return not channel.is_general, channel.is_direct, fold(channel.name), channel.people
