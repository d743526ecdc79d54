"""Internal notes on the conversations of a shared mailbox.

A note is a cell beside the messages, and no part of one. So replies, forwards and mail clients cannot include
it. It stays in its mailbox, and maintenance deletes it after the last message of its conversation.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator
from typing import Final

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import TEXT, Identity, json_of
from penncloud.services.base.rights import Edit, NotAllowed, Read
from penncloud.services.identity.accounts import find_identity
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS, THREADS
from penncloud.services.mail.mailbox.mailbox import Mailbox

MAX_NOTES: Final = 100
MAX_NOTE_CHARS: Final = 4000
_ID: Final = re.compile(r"[\w.-]{1,100}", re.ASCII)


class InternalNote(Stored, frozen=True):
    id: str
    author: Identity
    time: float  # Unix seconds
    text: str


NOTES: Final = MAILBOX_ROWS.columns(
    "note/THREAD/ID", json_of(InternalNote), "an internal note on a conversation", key=(TEXT, TEXT)
)


class BadNote(PennCloudError):
    """The note cannot be added. The message says why."""


def is_id(text: str) -> bool:
    """Return whether a string from a request can be the id of a conversation or a note."""
    return _ID.fullmatch(text) is not None


async def notes_on(mailbox: Mailbox[Read], thread: str) -> list[InternalNote]:
    """Return the notes on a conversation, the oldest first."""
    return sorted(await mailbox.row.values(NOTES.under(thread)), key=lambda each: each.time)


@retry_on_conflict
async def add_note(
    mailbox: Mailbox[Edit], thread: str, author: str, text: str, id_: str
) -> InternalNote:
    """Add a note. A repeated call returns the first one. Raises BadNote."""
    text = text.replace("\r\n", "\n").strip()
    if not 0 < len(text) <= MAX_NOTE_CHARS:
        raise BadNote(tr("enter text of up to {limit} characters", limit=MAX_NOTE_CHARS))
    column, existing = NOTES[thread, id_], await notes_on(mailbox, thread)
    if earlier := next((each for each in existing if each.id == id_), None):
        return earlier
    if len(existing) >= MAX_NOTES:
        raise BadNote(tr("a conversation can have at most {limit} notes", limit=MAX_NOTES))
    note = InternalNote(
        id_, await find_identity(mailbox.row.table, author), mailbox.row.now(), text
    )
    await mailbox.row.change([column.if_missing(), column.put(note)])
    return note


async def delete_note(mailbox: Mailbox[Edit], thread: str, id_: str, user: str) -> None:
    """Delete a note of the user, or any note in the user's own mailbox. Raises NotAllowed."""
    note = await mailbox.row.get(NOTES[thread, id_]) if is_id(id_) else None
    if note is None:
        return
    if user != mailbox.name and note.author != await find_identity(mailbox.row.table, user):
        raise NotAllowed(tr("you can only delete your own notes"))
    await mailbox.row.write([NOTES[thread, id_].delete()])


async def delete_orphaned_notes(mailbox: Mailbox[Edit]) -> None:
    """Delete the notes on conversations that have no messages."""
    checked = ""
    async for each in mailbox.row.scan(NOTES, max_value=0):
        thread = each.key[0]
        if thread != checked and not await mailbox.row.has_any(THREADS.under(thread)):
            await mailbox.row.even_if_closed.delete_all(NOTES.under(thread))
        checked = thread


async def all_notes(mailbox: Mailbox[Read]) -> AsyncIterator[tuple[str, InternalNote]]:
    """Yield each note with the Message-ID of a message in its conversation, for the export."""
    async for each in mailbox.row.scan(NOTES):
        for place in await mailbox.row.page(THREADS.under(each.key[0]), 1):
            folder_id, uid = place.key
            for message in await mailbox.get_many(folder_id, [uid]):
                yield message.entry.message_id, each.value
