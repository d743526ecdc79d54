"""Finds the message bodies that a backup must contain for its mailboxes and its outgoing queue.

The structures here have only the fields that all releases have written.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from penncloud.services.base.records import Codec, Columns, Layout, json_of
from penncloud.services.base.references import BackupCell, Reference, ReferenceFinder
from penncloud.services.mail.delivery.postponed import BATCHES, POSTPONED_ROW
from penncloud.services.mail.lists.rows import LIST_ROWS, POSTS
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS
from penncloud.services.mail.queue.items import QUEUE_ROWS
from penncloud.services.mail.storage.bodies import BODY, BODY_ROWS, RAW


class _Message(msgspec.Struct):
    id: str
    subject: str = ""


class _QueueItem(msgspec.Struct):
    id: str
    message_id: str


def entries_as[T](kind: type[T]) -> Mapping[str, Columns[str, T]]:
    """Return the store columns of message metadata by prefix, set up to decode only the fields of `kind`.

    An entry is the last line of its cell. The oldest backups have it in `inbox/` or `sent/`, without flags.
    """
    entry = json_of(kind)
    last_line = Codec("entry", entry.encode, lambda value: entry.decode(value.rpartition(b"\n")[2]))
    return {
        x: Layout().columns(f"{x}/REST", last_line, "an entry")
        for x in ("message", "inbox", "sent")
    }


_MESSAGES: Final = entries_as(_Message)
_ITEMS: Final = Layout().columns("item/ID", json_of(_QueueItem), "some fields of `ITEMS`")


class MailReferences(ReferenceFinder):
    referring = (*_MESSAGES.values(), _ITEMS, POSTS, BATCHES)
    remembered = ()
    contents = (RAW,)
    links = (BODY,)

    def find(self, cell: BackupCell) -> Reference | None:
        if owner := cell.row_of(MAILBOX_ROWS):
            for each in filter(None, map(cell.value, _MESSAGES.values())):
                return _body(cell, each.id, f"{owner}: message {each.subject!r} ({each.id})")
        elif cell.row_of(QUEUE_ROWS) and (item := cell.value(_ITEMS)):
            return _body(cell, item.message_id, f"mail queue: item {item.id}")
        elif cell.row_of(POSTPONED_ROW) is not None and (batch := cell.value(BATCHES)):
            # A batch holds no reference, so it can outlast its body.
            if cell.other(BODY_ROWS, batch.arrival.id, BODY):
                return _body(cell, batch.arrival.id, f"mail to {batch.address}")
        elif (
            (group := cell.row_of(LIST_ROWS))
            and (post := cell.value(POSTS))
            and post.stage != "done"
        ):
            return _body(cell, post.copy or post.id, f"{group}: post {post.subject!r}")
        return None


def _body(cell: BackupCell, message_id: str, needed_by: str) -> Reference | None:
    if cell.other(BODY_ROWS, message_id, RAW):
        return None
    link = cell.other(BODY_ROWS, message_id, BODY)
    if link and (body := link.value(BODY)) and body.blob:
        return Reference(needed_by, body.blob)
    return Reference.missing(needed_by, BODY_ROWS, message_id, RAW)
