"""Converts the mailboxes of version 0.2, which had two lists of messages, `inbox` and `sent`.

Each mutation moves some messages to the new format, on condition that no other server has moved them.
`format` is written at the end.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Final

import msgspec

from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import MARK, TEXT, Columns, Row, json_of
from penncloud.services.identity.quotas import add_to_used
from penncloud.services.mail.mailbox.cells import (
    FOLDERS,
    FORMAT,
    FORMAT_VERSION,
    MAILBOX_ROWS,
    SEEN,
    Entry,
    ReferenceKind,
    add_message,
    change_counters,
)
from penncloud.services.mail.mailbox.folders import default_folders
from penncloud.store.table import Conflict, SubOperation

# One mutation may have 256 sub-operations.
_MESSAGES_PER_MUTATION: Final = 22
_columns = MAILBOX_ROWS.columns
_BOXES: Final[Mapping[ReferenceKind, Columns[str, Entry]]] = {
    "inbox": _columns("inbox/POSITION", json_of(Entry), "version 0.2: a received message"),
    "sent": _columns("sent/POSITION", json_of(Entry), "version 0.2: a sent message"),
}
_PLACES: Final = _columns(
    "at/ID/PLACE", MARK, "version 0.2: PLACE is `i` or `s` and the position", key=(TEXT, TEXT)
)
_THREADS: Final = _columns(
    "thread/THREAD/PLACE", MARK, "version 0.2: finds the messages of a thread", key=(TEXT, TEXT)
)
_UNREAD: Final = _columns("unread/POSITION", MARK, "version 0.2: the received message is unread")
_COUNTED: Final = MAILBOX_ROWS.column(
    "counted", MARK, "version 0.2: `used` is the size of all messages"
)
# Earlier conversions wrote these for the URLs of that version.
CONVERTED: Final = _columns(
    "converted/BOX/POSITION",
    TEXT,
    "versions 0.4 to 0.8: id of the message that had this position in version 0.2",
    key=(TEXT, TEXT),
)


async def convert_boxes(row: Row, now: float) -> None:
    """Convert the messages of a row that is not empty, and give it the default folders if it has none."""
    is_counted = await row.get(_COUNTED) is not None
    for box in _BOXES:
        while await _convert(row, box, is_counted):
            pass
    creation = [FORMAT.put(FORMAT_VERSION), FOLDERS.put(default_folders(now))]
    with suppress(Conflict):  # It has its folders.
        await row.mutate([FORMAT.if_missing(), *creation])
    if is_counted:
        await row.delete(_COUNTED)


@retry_on_conflict
async def _convert(row: Row, box: ReferenceKind, is_counted: bool) -> bool:
    """Convert the oldest messages of a 0.2 box (`inbox` or `sent`). Return False if it is empty."""
    page = await row.page(_BOXES[box], _MESSAGES_PER_MUTATION)
    if not page:
        return False
    positions = page.keys()
    marks = await row.page(_UNREAD.since(positions[0]).through(positions[-1]), len(positions))
    unread = marks.keys() if box == "inbox" else []
    operations: list[SubOperation] = []
    size = 0
    for old, position in zip(page, positions, strict=True):
        entry = msgspec.structs.replace(old.value, reference=box)
        flags = frozenset() if position in unread else frozenset({SEEN})
        size += entry.size
        operations += [
            *old.replace(None),
            _UNREAD[position].delete(),
            _PLACES[entry.id, box[0] + position].delete(),
            _THREADS[entry.thread, box[0] + position].delete(),
            *add_message(box, entry, flags),
        ]
    operations += change_counters(box, [set() if each in unread else {SEEN} for each in positions])
    if not is_counted:
        operations += add_to_used(size)
    await row.mutate(operations)
    return True
