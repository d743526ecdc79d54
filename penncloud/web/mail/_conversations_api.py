"""Endpoints of the JSON API for the conversations of a mailbox."""

from __future__ import annotations

from typing import Annotated, Final, Literal

import msgspec
from msgspec import UNSET, Meta, UnsetType

from penncloud.services.base.rights import Edit, Manage
from penncloud.services.mail.bulk_changes import MAX_SELECTED, BulkChange, Uid
from penncloud.services.mail.conversations.lists import Conversation, NotGroupedYet
from penncloud.services.mail.mailbox.cells import MAX_UID
from penncloud.services.mail.mailbox.listings import with_unread_counts
from penncloud.services.mail.mailbox.mailbox import find_status
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Name, Page, Paging, Refusal
from penncloud.web.mail._mailbox_api import (
    MAILBOX,
    NOT_FOUND,
    READ_ONLY,
    MessageInfo,
    message_info,
    open_mailbox,
)

api = Endpoints("mail")

_CONVERSATIONS: Final = MAILBOX + "/folders/{folder}/conversations"
# How long a request changes messages.
_SECONDS: Final = 10.0


class ConversationInfo(msgspec.Struct):
    """A conversation in a folder. `last_uid` is the folder's highest UID when it was listed.

    Only `messages` and `participants` (the latest senders) include other folders.
    """

    id: str
    newest: MessageInfo
    participants: list[str]
    messages: int
    unread: int
    starred: bool
    has_attachments: bool
    last_uid: int


class ConversationChange(Body, frozen=True):
    """A change to conversations, each identified by one message in `uids`.

    Pass `last_uid` from the listing to leave later replies untouched. `target` is the folder for the action
    `move`.
    """

    action: Literal["move", "read", "unread", "starred", "unstarred"]
    uids: Annotated[list[Uid], Meta(min_length=1, max_length=MAX_SELECTED)]
    target: Name = "archive"
    last_uid: Uid = MAX_UID


class ChangedMessages(msgspec.Struct):
    """The number of messages changed. If the change is not complete, the servers finish it within minutes."""

    messages: int
    is_complete: bool


class MailView(msgspec.Struct):
    """Whether webmail lists conversations, and shows messages next to the list."""

    conversations: bool
    reading_pane: bool


class MailViewChange(Body, frozen=True):
    """Changes to your webmail view settings. Omitted fields stay unchanged."""

    conversations: bool | UnsetType = UNSET
    reading_pane: bool | UnsetType = UNSET


@api.route("GET", _CONVERSATIONS, *NOT_FOUND[:2], Refusal(409, "not_grouped_yet", NotGroupedYet))
async def list_conversations(
    call: Call, owner: Name, folder: Name, paging: Paging
) -> Page[ConversationInfo]:
    """List the conversations of a folder, the newest first."""
    mailbox = (await open_mailbox(call, owner)).mailbox
    folders = (await with_unread_counts(mailbox, await mailbox.overview())).folders
    found, after = await call.cloud.mail.conversations(mailbox).page(
        folders, folder, before=paging.after, limit=paging.limit
    )
    last_uid = find_status(folders, folder).last_uid
    return Page([_info(each, last_uid) for each in found], after)


@api.route("POST", _CONVERSATIONS + "/change", *NOT_FOUND[:2], READ_ONLY)
async def change_conversations(
    call: Call, owner: Name, folder: Name, body: ConversationChange
) -> ChangedMessages:
    """Move or mark the messages of conversations in a folder."""
    access = await open_mailbox(call, owner)
    changes = call.cloud.mail.bulk_changes(access.require(Edit))
    change = BulkChange(
        body.action,
        target=body.target if body.action == "move" else "",
        messages=[(folder, uid) for uid in body.uids],
        conversations=body.last_uid,
    )
    change = await changes.run(await changes.start(change), _SECONDS)
    return ChangedMessages(change.done, change.is_complete)


@api.route("GET", "/mail/view")
async def get_mail_view(call: Call) -> MailView:
    """Return your webmail view settings."""
    overview = await call.cloud.mail.shared.own(call.user).mailbox.overview()
    return MailView(overview.shows_conversations, overview.has_reading_pane)


@api.route("PATCH", "/mail/view")
async def change_mail_view(call: Call, body: MailViewChange) -> MailView:
    """Change your webmail view settings. They also apply when you view your groups' mail."""
    folder_list = call.cloud.mail.shared.own(call.user).require(Manage).folder_list
    if body.conversations is not UNSET:
        await folder_list.set_conversations(are_shown=body.conversations)
    if body.reading_pane is not UNSET:
        await folder_list.set_reading_pane(is_shown=body.reading_pane)
    return await get_mail_view(call)


def _info(conversation: Conversation, last_uid: int) -> ConversationInfo:
    return ConversationInfo(
        id=conversation.newest.entry.thread,
        newest=message_info(conversation.newest),
        participants=[each.entry.sender for each in conversation.participants],
        messages=conversation.messages,
        unread=conversation.unread,
        starred=conversation.is_starred,
        has_attachments=conversation.has_attachments,
        last_uid=last_uid,
    )
