"""Copies a document's comments into an export, another document, or the document's next generation."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from msgspec.structs import replace

from penncloud.platform.environment import Environment
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.records import ReadOnlyRow, Row
from penncloud.services.files.documents.comments.rows import (
    INDEX,
    THREADS,
    BadComment,
    Comment,
    StoredThread,
    Thread,
)
from penncloud.services.files.documents.replica import DocumentState
from penncloud.services.files.documents.rows import COMMENT_CHANGES
from penncloud.services.files.documents.shared_text import find_ranges
from penncloud.services.formats.times import utc_time
from penncloud.store.table import SubOperation


def exported_comments(threads: Iterable[Thread]) -> list[dict[str, Any]]:
    """Return threads for JSON, the oldest first."""
    return [
        {
            "id": thread.id,
            "quote": thread.quote,
            "resolved": thread.resolution and _signature(thread.resolution),
            "comments": [
                _signature(each) | {"text": each.text, "edited": each.is_edited}
                for each in thread.comments
            ],
        }
        for thread in sorted(threads, key=lambda each: each.comments[0].time)
    ]


def _signature(comment: Comment) -> dict[str, Any]:
    author = comment.author
    return {"author": author.name, "guest": author.is_guest, "time": utc_time(comment.time)}


async def copy_comments(source_row: ReadOnlyRow, target_row: Row) -> None:
    """Copy the comment threads that the target document lacks, as far as its limits allow.

    Editors place them by their quotes. Raises NoSuchDocument if the target has no head.
    """
    async for each in source_row.scan(THREADS):
        with suppress(BadComment):
            await _add(target_row, each.value)


@retry_on_conflict
async def _add(row: Row, thread: Thread) -> None:
    stored = await StoredThread.read(row, thread.id)
    if stored.thread is None:
        stored.check_room(thread)
        await row.mutate(stored.replace(thread))


async def carry_anchors(
    environment: Environment, cut: DocumentState, client: int
) -> list[SubOperation]:
    """Return the operations that keep comments attached to their text when a document is compacted.

    In that generation, the Yjs client `client` has inserted the whole text of `cut`.
    """
    slot = await cut.row.read(INDEX)
    if slot.value is None:
        return [slot.if_unchanged()]
    threads = dict(slot.value.threads)
    anchors = {key: each.anchor for key, each in threads.items() if each.anchor}
    ranges = await environment.run_in_thread(find_ranges, cut.state, list(anchors.values()))
    for key, found in zip(anchors, ranges, strict=True):
        anchor = ((client, found[0]), (client, found[-1])) if found else None
        threads[key] = replace(threads[key], anchor=anchor)
    return [*slot.replace(replace(slot.value, threads=threads)), COMMENT_CHANGES.add(1)]
