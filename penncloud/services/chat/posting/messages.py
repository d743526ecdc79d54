"""Posts, edits and deletes chat messages. The store determines their order.

`Messages.post` and the three methods after it are the whole path of a message: check, wait, join, resolve the
names, append, notify, index. Open pages watch the row, and read it with `History.changes`.
Those of the author's process get a `Post` instead, which saves that read.

A message is only appended if its cell `sent/` is missing, which the same mutation writes. So a client that
got no response can send it again without duplicating it. Every other change rewrites the message on
condition of its version, and appends its id to the change log.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Sequence
from contextlib import suppress
from typing import Final, Protocol

from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.platform.text.typed_text import with_newlines
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.records import Column
from penncloud.services.base.rights import Edit, Manage, NotAllowed, Read
from penncloud.services.chat.access import Access
from penncloud.services.chat.channels.channels import Channels
from penncloud.services.chat.channels.lists import Lists
from penncloud.services.chat.history import Post
from penncloud.services.chat.indexing import INDEXING
from penncloud.services.chat.model import (
    CHANGES,
    COUNT,
    DELETED_IDS,
    MAX_DELETED,
    MESSAGES,
    PIN_COUNT,
    PINS,
    SENT,
    BadMessage,
    Message,
    NoSuchMessage,
    audience_of,
    if_stamp,
    is_message_id,
    message_column,
    posted_id,
    put_message,
    thread_columns,
)
from penncloud.services.chat.posting.attachments import Attachments
from penncloud.services.chat.posting.expiry import EXPIRY
from penncloud.services.chat.posting.flood import MAX_WAIT_S, FloodLimit, wait_for_turn
from penncloud.services.chat.posting.mentions import only_quoted, resolve_names
from penncloud.services.chat.posting.notifier import (
    MARKS,
    NOTIFYING,
    Mark,
    Notifier,
    mark_of_change,
    mark_of_post,
)
from penncloud.services.chat.text.emojis import emoji_for, one_emoji
from penncloud.services.common import Common
from penncloud.services.cooperation import Poll, Polls
from penncloud.store.table import (
    Conflict,
    IfVersion,
    LimitExceeded,
    MutationResult,
    SubOperation,
    Unavailable,
)

MAX_CHARACTERS: Final = 4000
MAX_REACTIONS: Final = 50
MAX_PINS: Final = 100
MAX_REPLIERS: Final = 100
_CLIENT_ID: Final = re.compile(r"[A-Za-z0-9-]{8,64}")
# Control characters except newline and tab, and characters that change the direction of the text.
_FORBIDDEN: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")


def clean_text(text: str) -> str:
    """Return the text of a message as it is stored. The first of several lines keeps its indentation."""
    text = _FORBIDDEN.sub("", with_newlines(text)).rstrip()
    space = text[: len(text) - len(text.lstrip())]
    text = text.lstrip()
    return space.rpartition("\n")[2] + text if "\n" in text else text


class PostListener(Protocol):
    """Learns of the posts that this process writes to the rows of channels."""

    def expect(self, row: bytes, draft: Message) -> None:
        """Called before a message or reply is written, which can still fail."""

    def announce(self, row: bytes, version: int, change: Post) -> None:
        """Called after the write, if that has shown what precedes the message."""


class Messages:
    """Posts and changes messages. A user who writes in a public channel joins it.

    The methods raise Unavailable, and NotAllowed in an archived channel. All but `delete` slow down a fast
    sender, and also raise TooManyMessages, NoSuchChannel, and BadChannel if the user cannot join.
    """

    def __init__(
        self,
        common: Common,
        channels: Channels,
        lists: Lists,
        notifier: Notifier,
        attachments: Attachments,
    ) -> None:
        self._common = common
        self._table = common.table
        self._jobs = common.jobs
        self._audit = common.audit
        self._environment = common.environment
        self._channels = channels
        self._lists = lists
        self._notifier = notifier
        self._attachments = attachments
        self._flood = FloodLimit(common.environment, "chat_rates")
        self.post_listeners: list[PostListener] = []

    async def post(
        self,
        access: Access[Read],
        text: str,
        client_id: str,
        *,
        thread: str = "",
        shown_as: str = "",
        attachments: Sequence[str] = (),
        also_to_channel: bool = False,
        quote: str = "",
        quoted: tuple[str, ...] = (),
        is_watched: bool = False,
    ) -> Message:
        """Append a message, or a reply to `thread`, and return it. A retry returns the stored message.

        `client_id` identifies the message among those of the author: 8 to 64 letters, digits and hyphens.
        `attachments` are the ids of the author's unsent files. `also_to_channel` gives a reply a copy there.
        `quote` follows the text as far as it fits, and notifies nobody; `quoted` are its mentions.
        `is_watched`: the author's page shows the channel and stores the read position, which saves a write.
        Raises BadMessage, NoSuchMessage.
        """
        text = _checked_text(text, may_be_empty=bool(attachments or quote))
        if not _CLIENT_ID.fullmatch(client_id):
            raise BadMessage(tr("The message has no valid id."))
        # A webhook has its own limit.
        editor = await self._begin(access, is_limited=not shown_as)
        names = await resolve_names(
            self._table, self._common.renamed, access.user, text, access.channel
        )
        message = Message(
            access.user,
            _with_quote(text, quote) if quote else text,
            self._environment.now(),
            client_id,
            shown_as=shown_as,
            mentions=names.mentions,
            channels=names.channels,
            has_copy=also_to_channel and bool(thread),
            quoted=quoted,
        )
        # A reply to a reply belongs to the same thread.
        posted = await self._append(editor, message, thread.partition("-")[0], attachments)
        if not is_watched:
            await self._skip_own(editor, posted)
        return posted

    async def _skip_own(self, access: Access[Edit], message: Message) -> None:
        id_in_channel = message.twin if message.thread else message.id
        # Who runs a bot is not the author of its messages.
        if id_in_channel and not message.shown_as:
            with suppress(Unavailable):  # The message is stored, so the author must not repeat it.
                await self._lists.skip_own(access, id_in_channel)

    async def _begin(self, access: Access[Read], *, is_limited: bool = True) -> Access[Edit]:
        """Prepare to post: check the right to write, wait for the rate limit, and join the channel."""
        editor = await access.require(Edit)
        if is_limited and (wait_s := self._flood.take(access.user, MAX_WAIT_S)):
            later = await wait_for_turn(self._common, access, wait_s)
            editor = await later.require(Edit)
        await self._channels.join(editor)
        return editor

    async def _append(
        self, access: Access[Edit], message: Message, thread: str, files: Sequence[str]
    ) -> Message:
        """Store a message with its files, and count it in its thread or in the channel."""
        for listener in self.post_listeners:
            listener.expect(access.channel.row, message)
        if access.stamp and not thread:
            with suppress(Conflict):
                return await self._try_append(access, message, thread, files, access.stamp)
        return await retry_on_conflict(self._try_append)(access, message, thread, files, "")

    async def _try_append(
        self, access: Access[Edit], message: Message, thread: str, files: Sequence[str], stamp: str
    ) -> Message:
        """Append once. With a `stamp`, do so only if the channel still has it, and announce the post."""
        sent = SENT[message.author, message.client_id]
        try:
            attachments, sending = await self._attachments.sending(access, files)
            message = replace(message, attachments=attachments)
            operations: list[SubOperation] = [
                sent.if_missing(),
                sent.put(thread),
                thread_columns(thread).append(message),
                *sending,
                *(if_stamp(stamp) if stamp else ()),
            ]
            if thread:
                root, unchanged = await self._read(access, thread, may_be_deleted=True)
                root = _with_reply(root, message)
                operations += [unchanged, put_message(root), CHANGES.append(f"{thread}-")]
            else:
                operations.append(COUNT.add(1))
            if message.has_copy:
                copy = replace(message, client_id="", has_copy=False, copied_from=thread)
                operations += [MESSAGES.append(copy), COUNT.add(1)]
            mark = mark_of_post(access.channel, message, thread)
            result = await self._write(access, operations, mark)
        except BadMessage, Conflict:
            if earlier := await self._sent_before(access, sent):
                return earlier
            raise
        message = replace(message, id=posted_id(result.version, thread))
        if stamp and result.sums == (access.count + 1,):
            post = Post(result.version, message, access.last_post, stamp)
            for listener in self.post_listeners:
                listener.announce(access.channel.row, result.version, post)
        await self._follow_up(access, result.version, mark)
        return message

    async def _write(
        self, access: Access[Edit], operations: Sequence[SubOperation], mark: Mark | None
    ) -> MutationResult:
        """Execute a mutation with its mark. Call `_follow_up` afterwards."""
        channel = access.channel
        await self._jobs.expect_change(EXPIRY, channel.id)
        if mark is not None:
            await self._jobs.expect_change(NOTIFYING, channel.id)
            operations = [*operations, MARKS.append(mark)]
        return await access.writable_row().mutate(operations)

    async def _follow_up(self, access: Access[Edit], version: int, mark: Mark | None) -> None:
        """Start the notifications and the indexing for a mutation."""
        if mark is not None:
            await self._notifier.start(access, version, mark)
        await self._jobs.report_change(INDEXING, access.channel.id)

    async def _sent_before(self, access: Access[Read], column: Column[str]) -> Message | None:
        row = access.row
        sent = await row.read(column)
        if sent.value is None:
            return None
        message = await row.get(message_column(posted_id(sent.version, sent.value)))
        if message is None:
            raise BadMessage(tr("This message has been deleted."))
        return message

    async def post_poll(self, access: Access[Read], poll: Poll, request_id: str) -> Message:
        """Create a poll and post it like `post`, idempotently. Also raises the errors of `Polls.create`."""
        access.require_user()  # A poll takes space, and guests have none.
        text = _checked_text(poll.question, may_be_empty=False)
        client_id = hashlib.sha256(repr((request_id, *poll)).encode()).hexdigest()
        editor = await self._begin(access)
        # Otherwise a repeated request would create the poll of a deleted message again.
        if earlier := await self._sent_before(access, SENT[access.user, client_id]):
            return earlier
        names = await resolve_names(
            self._table, self._common.renamed, access.user, text, access.channel
        )
        poll_id = await self._common.offered(Polls).create(
            access.user, audience_of(access.channel.id), poll, client_id
        )
        message = Message(
            access.user,
            text,
            self._environment.now(),
            client_id,
            mentions=names.mentions,
            channels=names.channels,
            poll=poll_id,
        )
        posted = await self._append(editor, message, "", ())
        await self._skip_own(editor, posted)
        return posted

    async def edit(
        self, access: Access[Read], message_id: str, text: str, base: Base = NO_BASE
    ) -> Message:
        """Edit one of the user's messages. Raises BadMessage, EditConflict, NoSuchMessage, NotAllowed."""
        editor = await self._begin(access)
        edited = await self._edit(editor, message_id, clean_text(text), base)
        # A mutation has only one entry in the change log, so the twin needs its own.
        if edited.twin:
            with suppress(NoSuchMessage):
                await self._edit(editor, edited.twin, edited.text, NO_BASE)
        return edited

    @retry_on_conflict
    async def _edit(self, access: Access[Edit], message_id: str, typed: str, base: Base) -> Message:
        message, unchanged = await self._read(access, message_id)
        if message.author != access.user:
            raise NotAllowed(tr("You can only edit your own messages."))
        if message.poll:
            raise NotAllowed(tr("The question of a poll cannot be changed."))
        text = base.merge({"text": typed}, {"text": message.text})["text"]
        text = _checked_text(text, may_be_empty=bool(message.attachments))
        if message.text == typed:
            return message
        if message.text == text:
            # The author's page already shows the typed text, and learns of the kept one from the log.
            return await self._store(access, message, [unchanged])
        names = await resolve_names(
            self._table, self._common.renamed, access.user, text, access.channel
        )
        quoted = only_quoted(self._common.renamed, message.quoted, text)
        edited = replace(
            message,
            text=text,
            edited=self._environment.now(),
            mentions=tuple(each for each in names.mentions if each not in quoted),
            quoted=quoted,
            channels=names.channels,
        )
        mark = mark_of_change(access.channel, message, edited)
        return await self._store(access, edited, [unchanged], mark)

    async def delete(self, access: Access[Read], message_id: str) -> None:
        """Delete one of the user's messages, or any message as a manager.

        Its replies stay. Raises NoSuchMessage, NotAllowed.
        """
        await self._delete(access, message_id, with_twin=True)

    @retry_on_conflict
    async def _delete(self, access: Access[Read], message_id: str, *, with_twin: bool) -> None:
        channel, editor = access.channel, await access.require(Edit)
        message, unchanged = await self._read(access, message_id)
        is_audited = False
        if message.author != access.user:
            manager = await access.require(Manage, tr("You can only delete your own messages."))
            is_audited = with_twin and manager.is_audited()
        # The twin is first, so that a request that is repeated after a crash still finds its message.
        if with_twin and message.twin:
            with suppress(NoSuchMessage):
                await self._delete(access, message.twin, with_twin=False)
        if message.poll:
            for polls in self._common.all_offered(Polls):
                await polls.delete(message.poll)
        operations = [unchanged, *await self._attachments.deleting(channel.id, message.attachments)]
        if message.pinned_by:
            operations += _pin_operations(message_id, is_pinned=False)
        if message.thread:
            root, unchanged = await self._read(access, message.thread, may_be_deleted=True)
            operations += [unchanged, _put_or_delete(await self._without(access, root, message))]
        elif "." not in message_id:  # Imported messages are not counted.
            deleted = await access.row.read(DELETED_IDS)
            newest = sorted((*deleted.value_or(()), message_id))[-MAX_DELETED:]
            operations += deleted.replace(tuple(newest))
        empty = Message(
            "",
            "",
            message.sent,
            id=message_id,
            is_deleted=True,
            replies=message.replies,
            repliers=message.repliers,
            last_reply=message.last_reply,
        )
        await self._store(editor, empty, operations, mark_of_change(channel, message, empty))
        if is_audited:
            action = f"delete a message of {message.author or message.shown_as} in channel"
            await self._audit.record(access.user, action, channel.name)
        if message.attachments:
            with suppress(Unavailable):  # A job does it later.
                await self._attachments.release(channel.id)

    async def _without(self, access: Access[Read], root: Message, reply: Message) -> Message:
        """Return a thread's root message with its reply count and repliers updated for a deleted reply."""
        page = await access.history.latest(thread=root.id)
        others = [each for each in page.messages if each.id != reply.id]
        # The replies before this page are not read, so their authors stay.
        authors = [*(root.repliers if page.more else ()), *(x.author for x in others if x.author)]
        return replace(
            root,
            replies=root.replies - 1,
            repliers=tuple(dict.fromkeys(reversed(authors)))[:MAX_REPLIERS][::-1],
            last_reply=max((each.sent for each in others), default=0.0),
        )

    async def react(
        self, access: Access[Read], message_id: str, emoji: str, *, is_on: bool
    ) -> Message:
        """Add or remove the user's reaction to a message. `emoji` is an emoji or its name.

        Raises BadMessage, NoSuchMessage.
        """
        standard = one_emoji(emoji) or emoji_for(emoji[:100])
        if standard is None and is_on:
            raise BadMessage(tr("A reaction must be a single emoji."))
        emoji = standard or emoji
        editor = await self._begin(access)
        return await self._react(editor, message_id, emoji, is_on)

    @retry_on_conflict
    async def _react(
        self, access: Access[Edit], message_id: str, emoji: str, is_on: bool
    ) -> Message:
        message, unchanged = await self._read(access, message_id)
        users = message.reactions.get(emoji, ())
        if (access.user in users) == is_on:
            return message
        if not users and len(message.reactions) >= MAX_REACTIONS:
            raise BadMessage(
                tr("A message can have at most {limit} different reactions.", limit=MAX_REACTIONS)
            )
        users = (*users, access.user) if is_on else tuple(x for x in users if x != access.user)
        reactions = {
            key: each for key, each in (message.reactions | {emoji: users}).items() if each
        }
        changed = replace(message, reactions=reactions)
        return await self._store(access, changed, [unchanged])

    async def pin(self, access: Access[Read], message_id: str, *, is_on: bool) -> Message:
        """Pin a message for everybody, or unpin it. Raises BadMessage, NoSuchMessage."""
        editor = await self._begin(access)
        try:
            return await self._pin(editor, message_id, is_on)
        except LimitExceeded as error:
            raise BadMessage(
                tr("A channel can have at most {limit} pinned messages.", limit=MAX_PINS)
            ) from error

    @retry_on_conflict
    async def _pin(self, access: Access[Edit], message_id: str, is_on: bool) -> Message:
        message, unchanged = await self._read(access, message_id)
        if bool(message.pinned_by) == is_on:
            return message
        changed = replace(message, pinned_by=access.user if is_on else "")
        operations = [unchanged, *_pin_operations(message_id, is_pinned=is_on)]
        return await self._store(access, changed, operations)

    async def _read(
        self, access: Access[Read], message_id: str, *, may_be_deleted: bool = False
    ) -> tuple[Message, IfVersion]:
        """Return a message, and the condition that it is unchanged."""
        if is_message_id(message_id):
            slot = await access.row.read(message_column(message_id))
            if slot.value is not None and (may_be_deleted or not slot.value.is_deleted):
                return slot.value, slot.if_unchanged()
        raise NoSuchMessage

    async def _store(
        self,
        access: Access[Edit],
        message: Message,
        operations: Sequence[SubOperation],
        mark: Mark | None = None,
    ) -> Message:
        changes = _put_or_delete(message), CHANGES.append(message.id)
        result = await self._write(access, [*operations, *changes], mark)
        await self._follow_up(access, result.version, mark)
        return message


def _checked_text(typed: str, *, may_be_empty: bool) -> str:
    text = clean_text(typed)
    if not text and not may_be_empty:
        raise BadMessage(tr("The message is empty."))
    if len(text) > MAX_CHARACTERS:
        raise BadMessage(tr("Messages can have at most {limit} characters.", limit=MAX_CHARACTERS))
    return text


def _with_quote(text: str, quote: str) -> str:
    whole = clean_text(f"{text}\n\n{quote}")
    if len(text) > MAX_CHARACTERS // 2 and len(whole) > MAX_CHARACTERS:
        raise BadMessage(tr("Your note leaves too little room for the message. Shorten it."))
    return whole if len(whole) <= MAX_CHARACTERS else whole[: MAX_CHARACTERS - 1] + "…"


def _with_reply(root: Message, reply: Message) -> Message:
    others = [each for each in root.repliers if each != reply.author]
    repliers = (*others, reply.author)[-MAX_REPLIERS:]
    return replace(root, replies=root.replies + 1, repliers=repliers, last_reply=reply.sent)


def _put_or_delete(message: Message) -> SubOperation:
    return message_column(message.id).delete() if message.is_gone else put_message(message)


def _pin_operations(message_id: str, *, is_pinned: bool) -> list[SubOperation]:
    if is_pinned:
        return [PIN_COUNT.add(1, MAX_PINS), PINS[message_id].mark()]
    return [PIN_COUNT.add(-1), PINS[message_id].delete()]
