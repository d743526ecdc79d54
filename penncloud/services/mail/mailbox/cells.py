"""The storage layout of a mailbox. Each owner has one row, whose cells list the messages by folder.
Other modules declare the columns that only they use.

UIDs count up in each folder, as IMAP requires; columns contain them as 16 hexadecimal digits. A message
that is moved gets a new UID. The version of its cell is its modification sequence (RFC 7162).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence, Set
from typing import Final, Literal, NamedTuple

import msgspec

from penncloud.platform.cache import memoized
from penncloud.platform.stored import Stored, decode_json
from penncloud.services.base.records import (
    COUNTER,
    HEX,
    INTEGER,
    MARK,
    TEXT,
    WHOLE_ROW,
    ChangeLog,
    Codec,
    Column,
    Layout,
    RowKind,
    digest,
    hex_digits,
    json_of,
)
from penncloud.services.base.text_index.segments import SEGMENT_CELLS
from penncloud.services.mail.mailbox.folders import DEFAULT_FOLDERS, Folder
from penncloud.services.mail.storage.bodies import TOMBSTONE_CELLS
from penncloud.store.table import AddToCell, MutationResult, SubOperation

# Kinds of references from a mailbox to a body: "inbox" for received and imported mail in any folder, "sent"
# for the author's copy. They differ because the same message may also be delivered to the author.
ReferenceKind = Literal["inbox", "sent"]

SEEN: Final = "\\Seen"
ANSWERED: Final = "\\Answered"
FORWARDED: Final = "$Forwarded"
DELETED: Final = "\\Deleted"  # The next EXPUNGE of a mail client removes the message.
DRAFT: Final = "\\Draft"
FLAGGED: Final = "\\Flagged"  # a star
SCHEDULED: Final = "$Scheduled"
SNOOZED_UNTIL: Final = "$snoozed-until-"  # followed by a Unix time
MAX_UID: Final = 2**32 - 1
# The latest date by which messages can be sorted, in milliseconds.
MAX_MS: Final = 2**48 - 1

# Stands for the flags in a value that was truncated before their end.
CUT_OFF: Final = frozenset({""})
# The operation of a `Change` that reverses an earlier one.
UNDO: Final = "undo"


class Entry(Stored, frozen=True, omit_defaults=True):
    """The stored metadata of a message in a mailbox, such as the sender and subject that lists show."""

    id: str  # id of the message in `bodies`
    parent: str  # id of the message it replies to, or "0"
    thread: str
    sender: str
    to: str
    subject: str
    date: float  # when it was received, in Unix seconds. Imported messages keep their date
    snippet: str
    size: int  # bytes of the stored message
    message_id: str  # the Message-ID header
    has_attachments: bool = False
    return_path: str | None = None  # the sender of the envelope; None for sent messages
    is_external: bool = False  # see `Summary`
    reference: ReferenceKind = "inbox"
    sent: float | None = None  # see `Summary`
    added: float | None = None  # when it was added to its folder; None: at its delivery
    moved: tuple[str, str] | None = None  # the operation that moved it, and its previous folder
    fields: str = ""  # see `Summary`
    junk_reason: str = ""  # why it was delivered to Junk, as the value of a header field
    first_date: float | None = None  # `date` before it left the folder Snoozed or Scheduled
    # The recipient of the envelope that reached this mailbox. Empty: the owner's main address, or unknown.
    delivered_to: str = ""
    former_places: tuple[tuple[str, int], ...] = ()  # folders and UIDs, see `former_places`
    preview: str | None = None  # see `Summary`; None: the same as `snippet`
    # When it was delivered, if it had reached another provider at `date`.
    fetched: float | None = None

    @property
    def delivered(self) -> float:
        """When the message reached this mailbox, or returned from Snoozed, in Unix seconds."""
        return max(self.date, self.fetched or self.date)

    @property
    def filed(self) -> float:
        """When the message was put into its folder, in Unix seconds."""
        return self.delivered if self.added is None else self.added

    @property
    def own_text(self) -> str:
        """The beginning of the text for display, see `shown_snippet`."""
        return self.snippet if self.preview is None else self.preview


class Revision(Stored, frozen=True, omit_defaults=True):
    """Identifies one save of a draft: the browser session, and the time of the edit by its clock."""

    session: str
    changed_ms: int
    window: str = ""  # the open form that has saved it; empty if unknown


class ThreadedMessage(Stored, frozen=True, omit_defaults=True):
    """The id and thread of a message, as looked up by its `Message-ID` header.

    `topic` is the `topic_checksum` of its subject, or None if that has to be read from its entry.
    """

    id: str
    thread: str
    revision: Revision | None = None
    topic: int | None = None


class Change(Stored, frozen=True):
    """A change log entry: the UIDs in a folder whose flags changed, and those deleted or moved.

    `operation` is the id of a `BulkChange`, which can be undone, or `UNDO`. `sizes` has the `message_size` of
    each deleted message, or is empty if they are unknown.
    """

    folder: str
    time: float  # Unix seconds
    changed: list[int] = []
    deleted: list[int] = []
    operation: str = ""
    sizes: list[int] = []
    is_move: bool = False  # also False if unknown


class MessageFlags(msgspec.Struct, frozen=True, gc=False):
    """Flags of a message, and its modification sequence. The garbage collector skips long lists of them."""

    uid: int
    flags: frozenset[str]
    modseq: int


StoredMessage = tuple[frozenset[str], Entry]

# A message as it was read: its UID, its value, and the version of its cell.
ReadMessage = tuple[int, StoredMessage, int]


def _decode_flags(value: bytes) -> frozenset[str]:
    """Decode stored flags. Messages with equal flags share the result, which saves memory in long lists."""
    return (_few_flags if len(value) <= _FEW_FLAGS_BYTES else _many_flags)(value)


def _split_flags(value: bytes) -> frozenset[str]:
    return frozenset(value.decode().split())


_FEW_FLAGS_BYTES: Final = 100
_few_flags: Final = memoized(4096)(_split_flags)
_many_flags: Final = memoized(8)(_split_flags)
_decode_entry: Final = msgspec.json.Decoder(Entry).decode


def _encode_message(message: StoredMessage) -> bytes:
    flags, entry = message
    return _encode_flags(flags) + msgspec.json.encode(entry)


def _decode_message(value: bytes) -> StoredMessage:
    flags, _, entry = value.partition(b"\n")
    try:
        return _decode_flags(flags), _decode_entry(entry)
    except msgspec.ValidationError:
        return _decode_flags(flags), decode_json(entry, Entry)


def _encode_flags(flags: frozenset[str]) -> bytes:
    return " ".join(sorted(flags)).encode() + b"\n"


def _decode_first_line(value: bytes) -> frozenset[str]:
    flags, line_break, _ = value.partition(b"\n")
    return _decode_flags(flags) if line_break else CUT_OFF


def reference_kind(text: str) -> ReferenceKind:
    """Expand a stored abbreviation to "sent" or "inbox", the two ways a mailbox can hold a message body.

    Only the first letter of `text` counts.
    """
    return "sent" if text.startswith("s") else "inbox"


_MESSAGE: Final = Codec("flags, a line break, `Entry` as JSON", _encode_message, _decode_message)
_FLAGS: Final = Codec("flags", _encode_flags, _decode_first_line)

FORMAT_VERSION: Final = "2"
MAILBOX_ROWS: Final = RowKind(
    "mail/{owner}",
    "A mailbox: its folders, the entries of its messages, and its owner's settings for mail.",
    includes=[TOMBSTONE_CELLS],
    is_counted=True,
)
INDEX_ROWS: Final = RowKind(
    "mail-index/{owner}",
    "The search index, listings and conversations of a mailbox, which follow from its messages.",
    includes=[SEGMENT_CELLS],
)
_column, _columns = MAILBOX_ROWS.column, MAILBOX_ROWS.columns

FORMAT: Final = _column("format", TEXT, "`2`, or `closed` while the owner leaves")

# What every page of webmail shows is in one range.
OVERVIEW: Final = WHOLE_ROW.starting_with("folders")
FOLDERS: Final = _column("folders", json_of(list[Folder]), "the folders")
READING_PANE: Final = _column(
    "folders/reading-pane", TEXT, "`off`: webmail does not show messages next to the list"
)
CONVERSATIONS: Final = _column(
    "folders/conversations", TEXT, "`off`: webmail lists single messages for the owner"
)
SHARED: Final = _columns(
    "folders/shared/GROUP", MARK, "this group or user shares or has shared a mailbox with the owner"
)
_COUNTERS: Final = (
    _columns("folders/FOLDER/last-uid", COUNTER, "UID of the newest message"),
    _columns("folders/FOLDER/messages", COUNTER, "the messages"),
    _columns("folders/FOLDER/unread", COUNTER, "the unread messages"),
    _columns("folders/FOLDER/unread-kept", COUNTER, "those of them that are not marked as deleted"),
    _columns("folders/FOLDER/listed-uid", INTEGER, "the newest UID that a mail client has listed"),
)

MESSAGES: Final = _columns("message/FOLDER/UID", _MESSAGE, "a message", key=(TEXT, HEX))
DATED: Final = _columns(
    "dated/FOLDER/TIME/UID",
    _MESSAGE,
    "a message without `Entry.fields`, sorted by date in milliseconds",
    key=(TEXT, hex_digits(12), HEX),
)
PLACES: Final = _columns(
    "at/ID/REFERENCE/FOLDER/UID",
    MARK,
    "finds the entries of a body. REFERENCE is `i` or `s`",
    key=(TEXT, TEXT, TEXT, HEX),
)
THREADS: Final = _columns(
    "thread/THREAD/FOLDER/UID", MARK, "finds the entries of a thread", key=(TEXT, TEXT, HEX)
)
BY_MESSAGE_ID: Final = _columns(
    "mid/DIGEST", json_of(ThreadedMessage), "finds the thread of a Message-ID", key=digest(32)
)
CHANGE_START: Final = _column(
    "change-start", INTEGER, "the newest VERSION of `change` that has been deleted"
)
CHANGES: Final = ChangeLog(
    _columns("change/VERSION", json_of(Change), "changed flags and deleted messages", key=HEX),
    CHANGE_START,
)

# Other ways to read cells that are declared above.
_views = Layout().columns
MESSAGE_FLAGS: Final = _views(
    "message/FOLDER/UID",
    _FLAGS,
    "the flags in a truncated value, or `CUT_OFF`",
    key=(TEXT, HEX),
)
BY_POSITION: Final = _views(
    "dated/FOLDER/POSITION", _MESSAGE, "a message by its `position_of`", key=(TEXT, TEXT)
)
ALL_COUNTERS: Final = _views("folders/FOLDER/NAME", COUNTER, "any counter", key=(TEXT, TEXT))


class Counters(NamedTuple):
    """The store columns that hold a folder's counters, such as its last UID and its unseen messages.

    `listings` explains `unread_kept`.
    """

    last_uid: Column[int]
    messages: Column[int]
    unseen: Column[int]
    unread_kept: Column[int]
    listed_uid: Column[int]


def _counters(folder_id: str) -> Counters:
    return Counters._make([each[folder_id] for each in _COUNTERS])


_DEFAULT_COUNTERS: Final[Mapping[str, Counters]] = {x: _counters(x) for x in DEFAULT_FOLDERS}


def counters_of(folder_id: str) -> Counters:
    return _DEFAULT_COUNTERS.get(folder_id) or _counters(folder_id)


def position_of(time_ms: int, uid: int) -> str:
    """Return a message's sort key by date and UID, as a string that clients keep as a paging cursor."""
    return f"{time_ms:012x}/{uid:016x}"


def uid_at(position: str) -> int:
    return int(position[-16:], 16)


def message_size(entry: Entry) -> int:
    """Return a message's size as clients see it: the stored body plus the `added_fields`."""
    return len(added_fields(entry)) + entry.size


def added_fields(entry: Entry) -> bytes:
    """Return the header fields that are in front of the stored body when a message is read."""
    if entry.return_path is None:
        return b""
    reason = f"X-Junk-Reason: {entry.junk_reason}\r\n" if entry.junk_reason else ""
    return f"Return-Path: <{entry.return_path}>\r\n{reason}".encode()


def date_ms(date: float) -> int:
    """Return the number by which a message with this date is sorted."""
    return min(max(0, int(date * 1000)), MAX_MS)


def change_message(
    folder_id: str, message: ReadMessage, flags: frozenset[str]
) -> list[SubOperation]:
    """Return the operations that replace the flags of a message, if it has not been changed since."""
    uid, (_, entry), version = message
    column, dated = MESSAGES[folder_id, uid], DATED[folder_id, date_ms(entry.date), uid]
    return [
        column.if_version(version),
        column.put((flags, entry)),
        dated.put((flags, _listed(entry))),
    ]


def is_unread(flags: Set[str]) -> bool:
    """Return whether webmail shows a message as unread. Unlike IMAP's "unseen", deleted ones are not."""
    return SEEN not in flags and DELETED not in flags


def wake_time(flags: Set[str]) -> int | None:
    """Return the wake-up time in a snoozed message's keywords, or None. Clients can write any keyword."""
    times = (x[len(SNOOZED_UNTIL) :] for x in flags if x.lower().startswith(SNOOZED_UNTIL))
    return min((int(each) for each in times if each.isdecimal() and len(each) <= 10), default=None)


def change_counters(
    folder_id: str, added: Collection[Set[str]] = (), removed: Collection[Set[str]] = ()
) -> list[SubOperation]:
    """Return the operations that update a folder's counters for added and removed messages' flags.

    Include them in every change of a folder: the newest version of a counter is the folder's modification
    sequence.
    """
    unseen = sum(SEEN not in each for each in added) - sum(SEEN not in each for each in removed)
    unread = sum(map(is_unread, added)) - sum(map(is_unread, removed))
    counters = counters_of(folder_id)
    return [
        counters.messages.add(len(added) - len(removed)),
        counters.unseen.add(unseen),
        counters.unread_kept.add(unread),
    ]


def add_message(folder_id: str, entry: Entry, flags: frozenset[str]) -> list[SubOperation]:
    """Return the operations that add a message to a folder. The first operation returns its UID."""
    last_uid = counters_of(folder_id).last_uid
    return [
        last_uid.add(1, MAX_UID),
        MESSAGES.under(folder_id).append((flags, entry), last_uid),
        DATED.under(folder_id).under(date_ms(entry.date)).append((flags, _listed(entry)), last_uid),
        PLACES.under(entry.id).under(entry.reference[0]).under(folder_id).append(True, last_uid),
        THREADS.under(entry.thread).under(folder_id).append(True, last_uid),
    ]


def added_uids(operations: Sequence[SubOperation], result: MutationResult) -> list[int]:
    """Return the UIDs of the messages that a mutation has added, in any folder."""
    additions = (each for each in operations if isinstance(each, AddToCell))
    sums = zip(additions, result.sums, strict=True)
    return [uid for addition, uid in sums if addition.maximum == MAX_UID]


def delete_message(folder_id: str, message: ReadMessage) -> list[SubOperation]:
    """Return the operations that delete a message, if it has not been changed since."""
    uid, (_, entry), version = message
    column = MESSAGES[folder_id, uid]
    return [
        column.if_version(version),
        column.delete(),
        DATED[folder_id, date_ms(entry.date), uid].delete(),
        PLACES[entry.id, entry.reference[0], folder_id, uid].delete(),
        THREADS[entry.thread, folder_id, uid].delete(),
    ]


def _listed(entry: Entry) -> Entry:
    return msgspec.structs.replace(entry, fields="", former_places=())
