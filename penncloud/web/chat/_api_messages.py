"""The API endpoints for reading and writing chat messages, for example by bots."""

from __future__ import annotations

import hashlib
from datetime import datetime
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from penncloud.services.base.records import AccountKey
from penncloud.services.chat import model
from penncloud.services.chat.model import (
    BadMessage,
    Channel,
    NoSuchMessage,
)
from penncloud.services.chat.posting.expiry import KEPT_DAYS
from penncloud.services.chat.posting.messages import MAX_CHARACTERS
from penncloud.services.cooperation import BadPoll, Poll
from penncloud.services.formats.times import utc_time
from penncloud.web.chat._attachments import ChatAttachment, public_attachment
from penncloud.web.chat._pages import BAD_CHANNEL, NO_SUCH_CHANNEL, NOT_ALLOWED, open_for
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Page, Paging, Refusal

api = Endpoints("chat")

_CHANNEL: Final = "/chat/channels/{name}"
_MESSAGE: Final = _CHANNEL + "/messages/{message_id}"
_NOT_FOUND: Final = (NO_SUCH_CHANNEL, Refusal(404, "no_such_message", NoSuchMessage))
_REFUSALS: Final = (*_NOT_FOUND, NOT_ALLOWED, Refusal(409, "bad_message", BadMessage), BAD_CHANNEL)
_START: Final = "start"

_Text = Annotated[str, Meta(max_length=MAX_CHARACTERS, description="Markdown")]
_Id = Annotated[str, Meta(max_length=100)]
_Key = Annotated[str, Meta(max_length=200)]


class ChatMessage(msgspec.Struct):
    """A chat message.

    `thread` is the id of the message that it replies to. `reactions` lists the users for each emoji.

    A webhook, or an imported person without an account, is `shown_as` a name. The `author` is then
    "NAME (bot)" or "NAME (imported)", which is no username. A `deleted` message is listed as long as it has
    replies. A reply that was also sent to the channel has a copy there, which has its id in `copy_of`.
    `poll` is the id of a form whose question is the text.
    """

    id: str
    author: AccountKey
    text: str
    sent: datetime
    edited: datetime | None
    shown_as: str | None
    thread: str | None
    replies: int
    mentions: tuple[AccountKey, ...]
    reactions: dict[str, tuple[AccountKey, ...]]
    pinned: bool
    deleted: bool
    url: str
    attachments: list[ChatAttachment]
    copy_of: str | None
    poll: str | None


class NewChatPoll(Body, frozen=True):
    """A poll to post. With `is_multiple`, each person can choose several options."""

    question: _Text
    options: list[str]
    is_multiple: bool = False


class NewChatMessage(Body, frozen=True):
    """A message to post. `thread` is the id of the message that it replies to.

    `attachments` are the ids of uploaded files. With one, the text can be empty.
    With `also_to_channel`, a reply also gets a copy in the channel.
    """

    text: _Text = ""
    thread: _Id | None = None
    attachments: list[_Id] = []
    also_to_channel: bool = False


class ChatMessageChange(Body, frozen=True):
    text: _Text


class ChatChanges(msgspec.Struct):
    """Changed messages and replies, in their current state. After a `reset`, list the messages again."""

    new: list[ChatMessage]
    changed: list[ChatMessage]
    cursor: str
    more: bool
    reset: bool


class ReadPosition(msgspec.Struct):
    last_read: str | None
    unread: int


class NewReadPosition(Body, frozen=True):
    """The last message that you have read. Without `last_read`, all messages are marked as read."""

    last_read: _Id | None = None


def _public(channel: Channel, message: model.Message) -> ChatMessage:
    kind = "bot" if message.author else "imported"
    return ChatMessage(
        id=message.id,
        author=f"{message.shown_as} ({kind})" if message.shown_as else message.author,
        text=message.text,
        sent=utc_time(message.sent),
        edited=utc_time(message.edited) if message.edited else None,
        shown_as=message.shown_as or None,
        thread=message.thread or None,
        replies=message.replies,
        mentions=message.mentions,
        reactions=message.reactions,
        pinned=bool(message.pinned_by),
        deleted=message.is_deleted,
        url=channel.url(message.id),
        attachments=[public_attachment(each) for each in message.attachments],
        copy_of=message.twin if message.copied_from else None,
        poll=message.poll or None,
    )


@api.route("GET", _CHANNEL + "/messages", *_NOT_FOUND)
async def list_chat_messages(
    call: Call, name: str, paging: Paging, *, before: _Id = "", after: _Id = "", thread: _Id = ""
) -> Page[ChatMessage]:
    """List the newest messages of a channel, or the replies in a `thread`. Each page has the oldest first.

    `name` can also be the id of a channel or direct conversation. `next_cursor` leads to older messages, as
    does the id of a message in `before`. With an id or `start` in `after`, the pages lead to newer ones.
    """
    access = await open_for(call, name)
    history = access.history
    if paging.after.startswith(">") or (after and not paging.after):
        last = paging.after[1:] or after
        found = await history.following(
            "" if last == _START else last, thread=thread, limit=paging.limit
        )
        messages = [each for each in found.messages if not before or each.id < before]
        has_more = found.more and len(messages) == len(found.messages)
        position = f">{messages[-1].id}" if has_more and messages else ""
    else:
        first = paging.after[1:] or before
        found = await history.latest(first, thread=thread, limit=paging.limit)
        messages = list(found.messages)
        position = f"<{messages[0].id}" if found.more and messages else ""
    return Page([_public(access.channel, each) for each in messages], position)


@api.route("POST", _CHANNEL + "/messages", *_REFUSALS, status=201, key_days=KEPT_DAYS)
async def post_chat_message(
    call: Call, name: str, body: NewChatMessage, idempotency_key: _Key = ""
) -> ChatMessage:
    """Write a message or a reply. This makes you a member of a public channel.

    With the `Idempotency-Key` header, you can repeat the request for a week, and it is stored only once.
    """
    access = await open_for(call, name)
    key = idempotency_key.encode() or call.context.environment.entropy(16)
    client_id = hashlib.sha256(key).hexdigest()[:32]
    messages = call.cloud.chat.messages
    posted = await messages.post(
        access,
        body.text,
        client_id,
        thread=body.thread or "",
        attachments=body.attachments,
        also_to_channel=body.also_to_channel,
    )
    return _public(access.channel, posted)


@api.route(
    "POST",
    _CHANNEL + "/polls",
    *_REFUSALS,
    Refusal(409, "bad_poll", BadPoll),
    status=201,
    key_days=KEPT_DAYS,
)
async def post_chat_poll(
    call: Call, name: str, body: NewChatPoll, idempotency_key: _Key = ""
) -> ChatMessage:
    """Post a poll, only once for each Idempotency-Key. The endpoints of forms take and count the votes."""
    access, poll = await open_for(call, name), Poll(body.question, body.options, body.is_multiple)
    key = idempotency_key or call.context.environment.entropy(16).hex()
    return _public(access.channel, await call.cloud.chat.messages.post_poll(access, poll, key))


@api.route("GET", _MESSAGE, *_NOT_FOUND)
async def get_chat_message(call: Call, name: str, message_id: str) -> ChatMessage:
    """Return a message or a reply."""
    access = await open_for(call, name)
    return _public(access.channel, await access.history.get(message_id))


@api.route("PATCH", _MESSAGE, *_REFUSALS)
async def edit_chat_message(
    call: Call, name: str, message_id: str, body: ChatMessageChange
) -> ChatMessage:
    """Replace the text of one of your messages."""
    access = await open_for(call, name)
    edited = await call.cloud.chat.messages.edit(access, message_id, body.text)
    return _public(access.channel, edited)


@api.route("DELETE", _MESSAGE, *_REFUSALS)
async def delete_chat_message(call: Call, name: str, message_id: str) -> None:
    """Delete one of your messages, or any as a manager of the channel. Its replies stay."""
    await call.cloud.chat.messages.delete(await open_for(call, name), message_id)


@api.route("PUT", _MESSAGE + "/reactions/{emoji}", *_REFUSALS)
async def add_chat_reaction(call: Call, name: str, message_id: str, emoji: str) -> ChatMessage:
    """React with an emoji, or its name such as `tada`."""
    access = await open_for(call, name)
    changed = await call.cloud.chat.messages.react(access, message_id, emoji, is_on=True)
    return _public(access.channel, changed)


@api.route("DELETE", _MESSAGE + "/reactions/{emoji}", *_REFUSALS)
async def remove_chat_reaction(call: Call, name: str, message_id: str, emoji: str) -> None:
    """Remove your reaction from a message."""
    await call.cloud.chat.messages.react(await open_for(call, name), message_id, emoji, is_on=False)


@api.route("GET", _CHANNEL + "/pins", *_NOT_FOUND, items="messages")
async def list_chat_pins(call: Call, name: str, paging: Paging) -> Page[ChatMessage]:
    """List the pinned messages of a channel, the oldest first."""
    access = await open_for(call, name)
    pinned = await access.history.pinned()
    return paging.cut((_public(access.channel, each) for each in pinned), lambda each: each.id)


@api.route("PUT", _CHANNEL + "/pins/{message_id}", *_REFUSALS)
async def pin_chat_message(call: Call, name: str, message_id: str) -> None:
    """Pin a message for everybody in the channel."""
    await call.cloud.chat.messages.pin(await open_for(call, name), message_id, is_on=True)


@api.route("DELETE", _CHANNEL + "/pins/{message_id}", *_REFUSALS)
async def unpin_chat_message(call: Call, name: str, message_id: str) -> None:
    """Unpin a message."""
    await call.cloud.chat.messages.pin(await open_for(call, name), message_id, is_on=False)


@api.route("GET", _CHANNEL + "/changes", NO_SUCH_CHANNEL)
async def list_chat_changes(call: Call, name: str, cursor: _Id = "") -> ChatChanges:
    """Return what was written, changed and deleted since the `cursor` of an earlier response.

    Without a cursor, with one that is older than a week, and after an import, the response is a `reset`.
    """
    access = await open_for(call, name)
    changes = await access.history.changes(cursor)
    new, changed = (
        [_public(access.channel, x) for x in each] for each in (changes.new, changes.changed)
    )
    return ChatChanges(new, changed, changes.cursor, changes.more, changes.is_reset)


@api.route("GET", _CHANNEL + "/read", NO_SUCH_CHANNEL)
async def get_chat_read_position(call: Call, name: str) -> ReadPosition:
    """Return the id of the last message that you have read, and how many follow."""
    access = await open_for(call, name)
    listed = await call.cloud.chat.lists.get(access)
    return ReadPosition(listed.entry.read_id or None, listed.unread if access.is_member else 0)


@api.route("PUT", _CHANNEL + "/read", *_NOT_FOUND)
async def set_chat_read_position(call: Call, name: str, body: NewReadPosition) -> ReadPosition:
    """Mark the messages up to `last_read` as read, on all your devices. The position only moves forward."""
    access, chat = await open_for(call, name), call.cloud.chat
    if body.last_read:
        await access.history.get(body.last_read)
    listed = await chat.lists.mark_read(access, body.last_read or "")
    return ReadPosition(listed.entry.read_id or None, listed.unread)
