"""Channels and messages as they are stored, and the errors of chat.

A channel is one row, so a message, the counters and the change log change in one mutation.

The id of a message sorts in the order of the channel. It is the version of its mutation, in 16 hexadecimal
digits. An imported message has the id `ANCHOR.TIME`: that of the last message written here before its time
(`NO_ID` if there is none), and 14 hexadecimal digits. The id of a reply is `ROOT-OWN`, where ROOT is the id
of the thread's first message, and OWN has one of the two forms.

A reply that is also sent to the channel has a *copy* there, which the same mutation appends. So the id of
the copy is OWN.
"""

from __future__ import annotations

import re
from typing import Annotated, Final, Literal
from urllib.parse import quote

import msgspec
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.base.blobs import BLOB_CELLS
from penncloud.services.base.records import (
    COUNTER,
    HEX,
    MARK,
    TEXT,
    AccountKey,
    ChangeLog,
    Codec,
    Column,
    Columns,
    Identity,
    Row,
    RowKind,
    Slot,
    digest,
    json_of,
)
from penncloud.services.base.strictness import EITHER, INTERSECTION
from penncloud.services.base.trash_list import TRASH_LIST
from penncloud.store.table import IfVersion, PutCell, Table

GENERAL_ID: Final = "C000000000000"
GENERAL_NAME: Final = "general"
NO_ID: Final = "0" * 16
_CHANNEL_ID: Final = re.compile(r"[CD][0-9A-F]{12}")
_PART: Final = r"[0-9a-f]{16}(?:\.[0-9a-f]{14})?"
_MESSAGE_ID: Final = re.compile(rf"{_PART}(?:-{_PART})?")


class NoSuchChannel(PennCloudError):
    """The channel does not exist, or the user may not see it."""

    def __init__(self) -> None:
        super().__init__(tr("There is no such channel, or you are not a member of it."))


class BadChannel(PennCloudError):
    """A channel cannot have these settings or members. The message gives the reason."""


class ChannelNameTaken(BadChannel):
    """Another channel has the name."""


class PublishingNotConfirmed(PennCloudError):
    """A private channel with messages becomes public only with a confirmation."""

    def __init__(self, name: str) -> None:
        super().__init__(
            tr(
                "Everybody in this cloud will be able to read all earlier messages and files of #{name}.",
                name=name,
            )
        )


class NoSuchMessage(PennCloudError):
    """The channel has no message with this id."""

    def __init__(self) -> None:
        super().__init__(tr("This message does not exist, or has been deleted."))


class BadMessage(PennCloudError):
    """The message cannot be stored. The error text is shown to the author."""


class Channel(Stored, frozen=True, omit_defaults=True):
    """A channel, or a direct conversation, which has `people` and no name."""

    id: str
    name: str = ""
    topic: str = ""
    is_private: Annotated[bool, EITHER] = False
    is_archived: Annotated[bool, EITHER] = False
    group: str = ""  # whose members are the members of the channel
    people: tuple[AccountKey, ...] = ()  # in alphabetical order
    managers: Annotated[
        tuple[AccountKey, ...], INTERSECTION
    ] = ()  # without any, only administrators
    created: float = 0.0  # Unix seconds
    is_followed: bool = False  # see `channels.membership`

    @property
    def row(self) -> bytes:
        """The name of the row, for those who watch it."""
        return CHANNEL_ROWS.row(_row_key(self.id))

    @property
    def is_general(self) -> bool:
        return self.id == GENERAL_ID

    @property
    def is_direct(self) -> bool:
        return bool(self.people)

    @property
    def takes_guests(self) -> bool:
        """Whether guests can be added to this channel itself."""
        return self.is_private and self.has_own_members

    @property
    def admits_guests(self) -> bool:
        """Whether guests can be among the members, also through the channel's group."""
        return self.is_private and (self.has_own_members or bool(self.group))

    @property
    def has_own_members(self) -> bool:
        """Whether people join and leave this channel, unlike `general`, group channels and direct ones."""
        return not (self.is_general or self.is_direct or self.group)

    def url(self, message_id: str = "") -> str:
        """Return the URL of the channel or a message. A message's URL survives renaming the channel."""
        if message_id:
            return f"/chat/c/{self.id}?m={message_id}"
        return "/chat" if self.is_general else f"/chat/c/{quote(self.name or self.id)}"


class TrashedChannel(Stored, frozen=True):
    channel: Channel
    deleted_ms: int
    group: Identity
    departed: tuple[str, ...] = ()  # the members who were deleted since, as `former_member`

    @property
    def deleted_at(self) -> float:
        return self.deleted_ms / 1000

    @property
    def entry(self) -> Column[Literal[True]]:
        """The column that lists this channel in the trash."""
        return TRASH_LIST[self.deleted_ms, self.channel.id]


class Attachment(Stored, frozen=True, omit_defaults=True):
    """A file in a message. `width` and `height` are those of its preview in pixels, or 0 if it has none."""

    id: str
    name: str
    size: int
    width: int = 0
    height: int = 0


class Message(Stored, frozen=True, omit_defaults=True, rename={"client_id": "id", "id": "cursor"}):
    """A chat message, or a reply in a thread. Its two id fields have other names in the stored JSON."""

    author: AccountKey
    text: str
    sent: float  # Unix seconds
    client_id: str = ""
    id: str = ""  # not stored: it follows from the column
    edited: float = 0.0  # Unix seconds; 0 if never
    is_deleted: bool = False  # it has no content, and stays only while it has replies
    shown_as: str = ""  # the name of a bot, or of an imported person without an account
    mentions: tuple[AccountKey, ...] = ()  # users, groups, and words of `markup.EVERYBODY`
    channels: dict[str, str] = msgspec.field(default_factory=dict)  # ids by the names after `#`
    attachments: tuple[Attachment, ...] = ()
    reactions: dict[str, tuple[str, ...]] = msgspec.field(default_factory=dict)  # users by emoji
    pinned_by: AccountKey = ""
    replies: int = 0
    repliers: tuple[str, ...] = ()  # the latest one last
    last_reply: float = 0.0  # Unix seconds
    has_copy: bool = False  # of a reply: it was also sent to the channel
    copied_from: str = ""  # of a copy: ROOT
    quoted: tuple[str, ...] = ()  # the mentions in a forwarded text, which notify nobody
    poll: str = ""  # the id of the poll whose question is the text

    @property
    def shown_mentions(self) -> tuple[str, ...]:
        return self.mentions + self.quoted

    @property
    def thread(self) -> str:
        """The id of the message to which this is a reply, or ""."""
        return self.id.rpartition("-")[0]

    @property
    def twin(self) -> str:
        """For a reply also sent to the channel, the id of that copy; for the copy, the reply's id; or ""."""
        if self.copied_from:
            return f"{self.copied_from}-{self.id}"
        return self.id.rpartition("-")[2] if self.has_copy else ""

    @property
    def is_gone(self) -> bool:
        """Whether this is only a tombstone for a deleted message, in the results of `History.changes`."""
        return self.is_deleted and not self.replies


GENERAL: Final = Channel(GENERAL_ID, GENERAL_NAME)

CHANNEL_ROWS: Final = RowKind(
    "chat/{channel}",
    "A channel or direct conversation, by its id. The row of `general` is `chat/main`.",
    includes=[BLOB_CELLS],
)
INFO: Final = CHANNEL_ROWS.column("info", json_of(Channel), "the settings")
TRASHED: Final = CHANNEL_ROWS.column(
    "trashed", json_of(TrashedChannel), "the settings, while the channel is in the trash"
)
MEMBERS: Final = CHANNEL_ROWS.columns("member/USER", MARK, "a member")
MEMBER_COUNT: Final = CHANNEL_ROWS.column("members", COUNTER, "the cells `member/`")
REMOVALS: Final = CHANNEL_ROWS.column("removals", COUNTER, "increases whenever a member leaves")
_MESSAGE: Final = json_of(Message, stored=lambda message: replace(message, id=""))
MESSAGES: Final = CHANNEL_ROWS.columns(
    "m/ID", _MESSAGE, "a message", complete=lambda message, key, _: replace(message, id=key)
)
REPLIES: Final = CHANNEL_ROWS.columns(
    "t/ROOT/OWN",
    _MESSAGE,
    "a reply",
    key=(TEXT, TEXT),
    complete=lambda reply, key, _: replace(reply, id="-".join(key)),
)
COUNT: Final = CHANNEL_ROWS.column(
    "count", COUNTER, "all messages that were posted, without replies and imported ones"
)
MAX_DELETED: Final = 100
DELETED_IDS: Final = CHANNEL_ROWS.column(
    "deleted-ids",
    Codec[tuple[str, ...]](
        "ids, separated by spaces",
        lambda ids: " ".join(ids).encode(),
        lambda data: tuple(data.decode().split()),
    ),
    "the newest messages that `count` includes but that were deleted, so that they are not unread",
)
SENT: Final = CHANNEL_ROWS.columns(
    "sent/AUTHOR/ID",
    TEXT,
    "the client has chosen ID for a message; ROOT if that is a reply",
    key=(TEXT, TEXT),
)
PINS: Final = CHANNEL_ROWS.columns("pin/ID", MARK, "a pinned message")
PIN_COUNT: Final = CHANNEL_ROWS.column("pins", COUNTER, "the cells `pin/`")
CHANGES: Final = CHANNEL_ROWS.columns(
    "c/VERSION",
    TEXT,
    "change log: the id of a changed message, `ROOT-` for a new reply, `*` for any changes",
    key=HEX,
)
FLOOR: Final = CHANNEL_ROWS.column(
    "floor", HEX, "VERSION of the last entry that was removed from the change log"
)
CHANGE_LOG: Final = ChangeLog(CHANGES, FLOOR)
# The entry of the change log after which readers have to start over.
ANY_CHANGES: Final = "*"

DIRECTORY: Final = RowKind(
    "chat-directory", "The ids of all channels and direct conversations, except `general`."
)
BY_NAME: Final = DIRECTORY.columns("name/NAME", TEXT, "the id of a channel")
BY_GROUP: Final = DIRECTORY.columns("group/GROUP", TEXT, "the id of a group's channel")
RECEIVED: Final = DIRECTORY.columns(
    "received/GROUP/ID",
    TEXT,
    "the id of a further channel, which was transferred to the group",
    key=(TEXT, TEXT),
)
_BY_PEOPLE: Final = DIRECTORY.columns(
    "direct/HASH", TEXT, "the id of a direct conversation, by its members' names", key=digest()
)


def is_channel_id(text: str) -> bool:
    return _CHANNEL_ID.fullmatch(text) is not None


def is_message_id(text: str) -> bool:
    return _MESSAGE_ID.fullmatch(text) is not None


def channel_row(table: Table, channel_id: str) -> Row:
    """Return the row of a channel without any check. Pages and commands use an `Access` instead."""
    return CHANNEL_ROWS.open(table, _row_key(channel_id))


def _row_key(channel_id: str) -> str:
    return "main" if channel_id == GENERAL_ID else channel_id


def audience_of(channel_id: str) -> str:
    """Return the name under which files are shared with the members of a channel."""
    return f"chat:{channel_id}"


def notification_prefix(channel_id: str) -> str:
    """Return the prefix of a channel's notification keys. The message id follows it."""
    return f"chat/{channel_id}/"


def channel_in(info: Slot[Channel], channel_id: str) -> Channel | None:
    """Return the channel stored in an `info` cell. The channel `general` exists without that cell."""
    return info.value_or(GENERAL if channel_id == GENERAL_ID else None)


def stamp_of(info: Slot[Channel], removals: Slot[int]) -> str:
    """Return a string that changes with each write to a channel's row that can end somebody's access."""
    return f"{info.version} {removals.version}"


def if_stamp(stamp: str) -> list[IfVersion]:
    """Return the conditions that a channel still has a result of `stamp_of`."""
    info, removals = map(int, stamp.split())
    return [INFO.if_version(info), REMOVALS.if_version(removals)]


def by_people(people: tuple[str, ...]) -> Column[str]:
    """Return the index column that maps these participants to the id of their direct conversation."""
    return _BY_PEOPLE[" ".join(people)]


def thread_columns(root_id: str) -> Columns[str, Message]:
    """Return the columns of a thread's replies; for "", those of the channel's messages."""
    return REPLIES.under(root_id) if root_id else MESSAGES


def message_column(message_id: str) -> Column[Message]:
    root, _, own = message_id.rpartition("-")
    return REPLIES[root, own] if root else MESSAGES[own]


def put_message(message: Message) -> PutCell:
    return message_column(message.id).put(message)


def posted_id(version: int, thread: str = "") -> str:
    """Return the id of a new message or reply, derived from the version of the write that stored it."""
    return f"{thread}-{version:016x}" if thread else f"{version:016x}"


def gone_message(message_id: str) -> Message:
    return Message("", "", 0.0, id=message_id, is_deleted=True)
