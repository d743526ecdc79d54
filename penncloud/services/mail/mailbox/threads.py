"""Finds the thread of a new message by the Message-IDs that it replies to.

A reply with a new subject begins a new thread, but a ticket number does not make a subject new. A bounce or a
receipt counts as a reply to the message that it concerns. A stored message never changes its thread.
"""

from __future__ import annotations

import hashlib
import zlib
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Final

from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import HEX, json_of, msgpack_of
from penncloud.services.base.rights import Read
from penncloud.services.mail.mailbox.cells import (
    BY_MESSAGE_ID,
    MAILBOX_ROWS,
    MESSAGES,
    PLACES,
    THREADS,
    Entry,
    ReferenceKind,
    Revision,
    ThreadedMessage,
)
from penncloud.services.mail.mailbox.folders import JUNK, TRASH
from penncloud.services.mail.mailbox.row import MailboxRow
from penncloud.services.mail.message.automatic import is_automatic_reply, is_from_program
from penncloud.services.mail.message.headers import Headers
from penncloud.services.mail.message.subjects import (
    is_same_topic,
    last_part,
    last_part_without_ticket,
    topic_of,
)
from penncloud.services.mail.message.summary import Summary
from penncloud.store.table import SubOperation

# Message-IDs that are looked up to find the parent of a message.
_MAX_PARENT_LOOKUPS: Final = 6

SNOOZED_THREADS: Final = MAILBOX_ROWS.column(
    "snoozed-threads", msgpack_of(list[int]), "checksums of the threads that have snoozed messages"
)
REPLIED: Final = MAILBOX_ROWS.columns(
    "replied/VERSION", json_of(list[str]), "snoozed threads that a reply has to wake", key=HEX
)


class Threads:
    """Assigns a batch of new messages to conversations, by looking up the messages that they reply to.

    The batch is added to a mailbox with one mutation.
    """

    def __init__(self, known: dict[str, ThreadedMessage], snoozed: Collection[int] = ()) -> None:
        self._known = known
        self._snoozed = snoozed
        # The subjects of known messages by their ids, where checksums are not enough.
        self._subjects: dict[str, str] = {}
        self._ticket_threads: set[str] = set()  # existing threads whose ids include a ticket number

    @classmethod
    async def of(cls, row: MailboxRow[Read], summaries: Iterable[Summary]) -> Threads:
        """Look up the parents of the given messages, and the snoozed threads for `wake`.

        That takes one read, unless a reply has changed its subject.
        """
        replies = [each for each in summaries if _parents(each)]
        columns = {id_: BY_MESSAGE_ID[id_] for x in replies for id_ in (*_parents(x), x.message_id)}
        if not columns:
            return cls({})
        spans = {
            thread: THREADS.under(thread)
            for each in replies
            if (thread := _new_thread(each, "", last_part)) != _new_thread(each, "")
        }
        loaded = await row.load(
            [*columns.values(), SNOOZED_THREADS], [x.first(1) for x in spans.values()]
        )
        known = {id_: found for id_, column in columns.items() if (found := loaded[column].value)}
        threads = cls(known, loaded[SNOOZED_THREADS].value or ())
        threads._ticket_threads = {thread for thread, span in spans.items() if loaded.page(span)}
        await threads._read_subjects(row, replies)
        return threads

    async def _read_subjects(self, row: MailboxRow[Read], replies: Iterable[Summary]) -> None:
        """Read the subjects of the ancestors that are nearer than the first one with an equal checksum."""
        wanted: dict[str, None] = {}
        for reply in replies:
            checksum = topic_checksum(reply.subject)
            for each in self.ancestors(reply):
                if each.topic == checksum:
                    break
                wanted[each.id] = None
        found = zip(wanted, await gather(_find_subject(row, id_) for id_ in wanted), strict=True)
        self._subjects = {id_: subject for id_, subject in found if subject is not None}

    def wake(self, delivered: Iterable[tuple[str, Summary]]) -> list[SubOperation]:
        """Return the operation that wakes the snoozed threads to which the given messages reply.

        Call it before `add`, because a known message is no reply: a mailing list may have returned it.
        """
        if not self._snoozed:
            return []
        threads = {
            self.thread_of(each, "")
            for folder_id, each in delivered
            if folder_id not in (JUNK, TRASH)
            and each.message_id not in self._known
            and (each.in_reply_to or each.references)
            and not (each.report or is_from_program(each.headers))
        }
        woken = sorted(each for each in threads if thread_checksum(each) in self._snoozed)
        return [REPLIED.append(woken)] if woken else []

    def ancestors(self, summary: Summary) -> list[ThreadedMessage]:
        """Return the stored messages to which a message refers, the nearest first."""
        return [self._known[id_] for id_ in _parents(summary) if id_ in self._known]

    def thread_of(self, summary: Summary, id_: str, *, is_draft: bool = False) -> str:
        """Return the thread for a new message: that of its nearest ancestor with the same topic, if any.

        A draft stays below the message that it answers while its author edits the subject.
        """
        ancestors = self.ancestors(summary)
        if not (ancestors or self._ticket_threads):
            return _new_thread(summary, id_)
        topic = topic_of(summary.subject)
        is_automatic = summary.report or is_automatic_reply(summary.headers)
        if ancestors and (is_draft or is_automatic or not topic):
            return ancestors[0].thread
        checksum = topic_checksum(summary.subject)
        for each in ancestors:
            subject = self._subjects.get(each.id)
            if subject is None and each.topic in (checksum, None):
                return each.thread
            if subject is not None and is_same_topic(subject, summary.subject):
                return each.thread
        thread = _new_thread(summary, id_, last_part)
        if thread not in self._ticket_threads:
            thread = _new_thread(summary, id_)
        if any(each.thread == thread for each in ancestors):
            return _thread_id(thread, topic)  # The subjects differ in what the id leaves out.
        return thread

    def add(self, entry: Entry, revision: Revision | None = None) -> list[SubOperation]:
        """Return the operations that index a message by Message-ID, so that its replies find it."""
        if not entry.message_id:
            return []
        threaded = ThreadedMessage(entry.id, entry.thread, revision, topic_checksum(entry.subject))
        self._known[entry.message_id] = threaded
        self._subjects[entry.id] = entry.subject
        return [BY_MESSAGE_ID[entry.message_id].put(threaded)]


def thread_checksum(thread: str) -> int:
    return zlib.crc32(thread.encode())


def topic_checksum(subject: str) -> int:
    return zlib.crc32(topic_of(subject).encode(errors="replace"))


async def _find_subject(row: MailboxRow[Read], id_: str) -> str | None:
    """Return the subject of a message, unless it has just been moved or deleted."""
    for place in await row.page(PLACES.under(id_), 1):
        _, folder_id, uid = place.key
        if stored := await row.get(MESSAGES[folder_id, uid]):
            return stored[1].subject
    return None


def _new_thread(
    summary: Summary, id_: str, part_of: Callable[[str], str] = last_part_without_ticket
) -> str:
    """Return the thread id for a message that has no parent with its topic in the mailbox.

    It follows from the first Message-ID of the conversation. So a parent that arrives later gets the same
    one, without a read. It also follows from the subject, because some scripts repeat their Message-ID.
    Threads of earlier releases have the id that results with `last_part`.
    """
    first = next(iter((*summary.references, *summary.in_reply_to)), summary.message_id)
    subject = summary.subject
    if summary.report and (returned := _returned_ids(summary.report.original)):
        first, subject = returned[0], summary.report.original.text("subject")
    if not first:
        return id_
    # Stored threads have ids of this form, so it does not use `topic_of`.
    return _thread_id(first, part_of(subject))


def _thread_id(first: str, topic: str) -> str:
    return hashlib.sha256(f"{first} {topic}".encode(errors="replace")).hexdigest()[:32]


async def find_threaded(
    row: MailboxRow[Read], message_ids: Iterable[str]
) -> dict[str, ThreadedMessage]:
    """Look up messages by Message-ID, and return the id and thread of each one in the mailbox."""
    ids = list(dict.fromkeys(message_ids))
    found = await row.get_many([BY_MESSAGE_ID[each] for each in ids])
    return {id_: each for id_, each in zip(ids, found, strict=True) if each is not None}


async def uids_of(
    row: MailboxRow[Read], message: ThreadedMessage | None, folder_id: str, kind: ReferenceKind
) -> list[int]:
    """Return the UIDs that the copies of a message have in a folder."""
    if message is None:
        return []
    return await row.keys(PLACES.under(message.id).under(kind[0]).under(folder_id))


async def stop_threading(
    row: MailboxRow[Read], folder_id: str, deleted: Mapping[int, Entry]
) -> list[SubOperation]:
    """Return the operations that stop deleted messages, given by UID, from being parents of replies.

    A message stays a parent while the mailbox contains another copy.
    """
    deleted_columns = {PLACES[x.id, x.reference[0], folder_id, uid] for uid, x in deleted.items()}
    message_ids = {entry.id: entry.message_id for entry in deleted.values() if entry.message_id}
    operations: list[SubOperation] = []
    for message_id, threaded in (await find_threaded(row, message_ids.values())).items():
        if threaded.id in message_ids and all(
            [copy.column in deleted_columns async for copy in row.scan(PLACES.under(threaded.id))]
        ):
            operations.append(BY_MESSAGE_ID[message_id].delete())
    return operations


def _parents(summary: Summary) -> list[str]:
    """Return possible parents of a message, nearest first: by In-Reply-To and then References in reverse."""
    ids = [*summary.references, *summary.in_reply_to]
    if summary.report and summary.report.message_id:
        ids += [*_returned_ids(summary.report.original), summary.report.message_id]
    return list(dict.fromkeys(reversed(ids)))[:_MAX_PARENT_LOOKUPS]


def _returned_ids(original: Headers) -> list[str]:
    """Return the Message-IDs in the header that a report has returned, the oldest first."""
    names = "references", "in-reply-to", "message-id"
    return [id_ for name in names for id_ in original.message_ids(name)]
