"""Endpoints of the JSON API for reading and organizing mail, the user's own and that of groups."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from penncloud.services.base.records import AccountKey
from penncloud.services.base.rights import Edit, NotAllowed
from penncloud.services.base.text_index.query import MAX_CHARS, BadQuery
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.mail.mailbox.cells import FLAGGED, MAX_UID, SEEN
from penncloud.services.mail.mailbox.folders import NoSuchFolder
from penncloud.services.mail.mailbox.mailbox import MailboxMessage, NoSuchEntry
from penncloud.services.mail.mailbox.marks import marked
from penncloud.services.mail.mailbox.row import MailboxClosed
from penncloud.services.mail.search import query
from penncloud.services.mail.sharing.exchange import MailFolder
from penncloud.services.mail.sharing.shared_mailboxes import (
    ListedMailbox,
    MailboxAccess,
    NoSuchMailbox,
)
from penncloud.services.mail.sharing.teamwork import (
    ANSWERED_BY,
    SENT_BY,
    members_in,
    scheduled_replies,
)
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.endpoints import Body, Name, Page, Paging, Refusal
from penncloud.web.mail._layout import sorted_folders
from penncloud.web.mail._messages import MessageNotFound, Messages
from penncloud.web.mail._search import POSITION, parse_position

api = Endpoints("mail")

MAILBOX: Final = "/mail/mailboxes/{owner}"
_MESSAGES: Final = MAILBOX + "/folders/{folder}/messages"
_MESSAGE: Final = _MESSAGES + "/{uid}"
NOT_FOUND: Final = (
    Refusal(404, "no_such_mailbox", (NoSuchMailbox, MailboxClosed)),
    Refusal(404, "no_such_folder", NoSuchFolder),
    Refusal(404, "no_such_message", (NoSuchEntry, MessageNotFound)),
)
READ_ONLY: Final = Refusal(403, "read_only", NotAllowed)
# The end of the year 9999. An imported message can claim any date.
_LATEST_S: Final = 253_402_300_799
_Uid = Annotated[int, Meta(ge=1, le=MAX_UID)]


class MailFolderInfo(msgspec.Struct):
    """A mail folder. `name` includes its parent folders, as in `Projects/2026`."""

    id: str
    name: str
    messages: int
    unread: int


class MailboxInfo(msgspec.Struct):
    """A mailbox. If it is `shared`, `owner` is a group, or a user whose delegate you are."""

    owner: AccountKey
    address: str
    shared: bool
    can_edit: bool
    folders: list[MailFolderInfo]


class ScheduledReply(msgspec.Struct):
    """A member's reply that waits to be sent."""

    user: AccountKey
    send_at: datetime


class MessageInfo(msgspec.Struct):
    """A message in a folder. In a group's mailbox, `answered_by` and `sent_by` have names of members."""

    folder: str
    uid: int
    message_id: str
    sender: str = msgspec.field(name="from")
    to: str
    subject: str
    snippet: str
    date: datetime
    size: int
    read: bool
    starred: bool
    deleted: bool
    forwarded: bool
    answered: bool
    answered_by: list[AccountKey]
    sent_by: AccountKey | None
    scheduled_replies: list[ScheduledReply]


class MessageText(MessageInfo):
    """A message with its plain text, which `is_cut` if it is very long, and the names of its files.

    In the folder Junk, `junk_reason` tells why it was delivered there.
    """

    text: str
    is_cut: bool
    attachments: list[str]
    junk_reason: str | None


class MessageMarks(Body, frozen=True):
    """Changes to a message's read and starred flags. Omitted fields stay unchanged."""

    read: bool | msgspec.UnsetType = msgspec.UNSET
    starred: bool | msgspec.UnsetType = msgspec.UNSET


class MessageMove(Body, frozen=True):
    """The destination of a move: a folder's id, and its `mailbox` if it is in a different mailbox."""

    folder: Name
    mailbox: Annotated[str, Meta(max_length=254)] = ""


@api.route("GET", "/mail/mailboxes")
async def list_mailboxes(call: Call, paging: Paging) -> Page[MailboxInfo]:
    """List your mailbox and those that are shared with you, with their folders."""
    found = [_mailbox_info(call, each) for each in await call.cloud.mail.shared.all(call.user)]
    return paging.cut(found, lambda each: f"{each.shared:d}{each.owner}")


@api.route("GET", _MESSAGES, *NOT_FOUND[:2])
async def list_messages(call: Call, owner: Name, folder: Name, paging: Paging) -> Page[MessageInfo]:
    """List the messages of a folder, the newest first."""
    mailbox = (await open_mailbox(call, owner)).mailbox
    await mailbox.folder(folder)
    messages, more = await mailbox.page(folder, before=paging.after, limit=paging.limit)
    return Page(
        list(map(message_info, messages)), messages[-1].position if more and messages else ""
    )


@api.route(
    "GET",
    MAILBOX + "/search",
    NOT_FOUND[0],
    Refusal(409, "bad_query", BadQuery),
    items="messages",
)
async def search_messages(
    call: Call,
    owner: Name,
    paging: Paging,
    q: Annotated[str, Meta(max_length=MAX_CHARS)] = "",
) -> Page[MessageInfo]:
    """Search a mailbox as webmail does, newest message first. Dates are in your time zone."""
    mail, mailbox = call.cloud.mail, (await open_mailbox(call, owner)).mailbox
    addresses = (await mail.addresses.sender_addresses(mailbox.name))[: query.MAX_ADDRESSES]
    zone = (await call.cloud.people.get(call.user)).zone
    circumstances = query.Circumstances(
        int(call.cloud.environment.now()), str(zone), tuple(addresses)
    )
    parsed = query.parse_query(q, circumstances)
    if paging.after and not POSITION.fullmatch(paging.after):
        return Page([])  # The cursor of another list.
    found = await mail.searcher(mailbox).search(
        parsed, before=parse_position(paging.after), limit=paging.limit
    )
    return Page(list(map(message_info, found.messages)), "-".join(map(str, found.next or ())))


@api.route("GET", _MESSAGE, NOT_FOUND[0], NOT_FOUND[2])
async def get_message(call: Call, owner: Name, folder: Name, uid: _Uid) -> MessageText:
    """Get a message with its text. It is not marked as read."""
    messages = Messages(call.cloud)
    parsed = await messages.open((await open_mailbox(call, owner)).mailbox, folder, uid)
    text, is_cut = await messages.text(parsed)
    names = [each.part.download_name for each in parsed.contents.attachments]
    fields = msgspec.structs.asdict(message_info(parsed.message))
    reason = parsed.message.junk_reason or None
    return MessageText(**fields, text=text, is_cut=is_cut, attachments=names, junk_reason=reason)


@api.route("PATCH", _MESSAGE, NOT_FOUND[0], NOT_FOUND[2], READ_ONLY)
async def mark_message(
    call: Call, owner: Name, folder: Name, uid: _Uid, body: MessageMarks
) -> MessageInfo:
    """Mark a message as read or unread, or change its star.

    In a group's mailbox, this affects all members.
    """
    mailbox = (await open_mailbox(call, owner)).require(Edit)

    def change(flags: frozenset[str]) -> frozenset[str]:
        for flag, is_set in ((SEEN, body.read), (FLAGGED, body.starred)):
            if isinstance(is_set, bool):
                flags = marked(flags, flag, is_set=is_set)
        return flags

    await mailbox.editor.change_flags(folder, [uid], change)
    return message_info(await mailbox.get(folder, uid))


@api.route(
    "POST",
    _MESSAGE + "/move",
    *NOT_FOUND,
    READ_ONLY,
    Refusal(409, "quota_exceeded", QuotaExceeded),
)
async def move_message(
    call: Call, owner: Name, folder: Name, uid: _Uid, body: MessageMove
) -> MessageInfo:
    """Move a message, which gives it a new `uid`. To delete it, move it to the folder `trash`."""
    source, target = (
        await open_mailbox(call, owner),
        await open_mailbox(call, body.mailbox or owner),
    )
    moved = await call.cloud.mail.shared.exchange.move(
        MailFolder(source.require(Edit), folder),
        [uid],
        MailFolder(target.require(Edit), body.folder),
        adapts_flags=True,
    )
    if uid not in moved:
        raise NoSuchEntry("this message has been moved or deleted")
    return message_info(await target.mailbox.get(body.folder, moved[uid]))


async def open_mailbox(call: Call, owner: str) -> MailboxAccess:
    return await call.cloud.mail.shared.open(call.name(owner), call.user)


def _mailbox_info(call: Call, listed: ListedMailbox) -> MailboxInfo:
    access = listed.access
    folders = [
        MailFolderInfo(each.folder.id, each.folder.name, each.messages, each.unread)
        for each in sorted_folders(listed.overview)
        if each.folder.is_selectable
    ]
    address = call.cloud.renamed.address(access.owner)
    return MailboxInfo(access.owner, address, access.is_shared, access.can_edit, folders)


def message_info(message: MailboxMessage) -> MessageInfo:
    entry, flags = message.entry, message.flags
    return MessageInfo(
        folder=message.folder,
        uid=message.uid,
        message_id=entry.message_id,
        sender=entry.sender,
        to=entry.to,
        subject=entry.subject,
        snippet=entry.snippet,
        date=datetime.fromtimestamp(int(min(max(0, entry.date), _LATEST_S)), UTC),
        size=entry.size,
        read=not message.unread,
        starred=message.is_starred,
        deleted=message.is_deleted,
        forwarded=message.is_forwarded,
        answered=message.is_answered,
        answered_by=members_in(flags, ANSWERED_BY),
        sent_by=next(iter(members_in(flags, SENT_BY)), None),
        scheduled_replies=[
            ScheduledReply(name, datetime.fromtimestamp(at, UTC))
            for name, at in scheduled_replies(flags)
        ],
    )
