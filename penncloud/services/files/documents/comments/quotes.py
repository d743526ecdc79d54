"""Keeps comment threads from quoting text that was removed before their reader got access.

A thread that is older than the reader's access quotes the present text of its passage. If that is gone,
the thread is shown only to those who have written in it or are mentioned in it, and without a quote.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from penncloud.services.base.rights import Read
from penncloud.services.files.documents.access import Document
from penncloud.services.files.documents.comments.people import mentioned_names
from penncloud.services.files.documents.comments.rows import (
    MAX_QUOTE_CHARS,
    Anchor,
    Author,
    Passage,
    Thread,
)
from penncloud.services.files.documents.replica import Replica
from penncloud.services.files.documents.rows import DOCUMENT_ROWS, Head
from penncloud.services.files.documents.shared_text import find_ranges
from penncloud.services.files.home.trees import Trees

# No place in a text beats this `rival`, so editors do not attach the thread to one.
_REMOVED: Final = Passage("…", 1, rival=64)


async def as_seen(
    trees: Trees,
    document: Document[Read],
    head: Head,
    threads: Sequence[Thread],
    anchors: Mapping[str, Anchor | None],
    *,
    reader: Author | None,
) -> list[Thread]:
    """Return the threads that the visitor of a document may see, with the quotes that they may see."""
    moments = [each.moment or head.unknown_moment for each in threads]
    answers = await document.may_see(trees, moments)
    older = [each for each, is_visible in zip(threads, answers, strict=True) if not is_visible]
    if not older:
        return list(threads)
    row = DOCUMENT_ROWS.open(trees.table, document.id)
    cut = (await Replica.load(trees.environment, row)).cut()
    is_same_generation = cut.head.generation == head.generation
    passages = await trees.environment.run_in_thread(
        _present_passages, cut.text, cut.state, older, anchors if is_same_generation else {}
    )
    seen = []
    for thread in threads:
        if thread.id not in passages:
            seen.append(thread)
        elif (passage := passages[thread.id]) or _involves(thread, reader):
            passage = passage or _REMOVED
            seen.append(replace(thread, quote=passage.quote, passage=passage))
    return seen


def _present_passages(
    text: str, state: bytes, threads: Sequence[Thread], anchors: Mapping[str, Anchor | None]
) -> dict[str, Passage | None]:
    """Return the passage of each thread as the text has it now, or None if it is gone."""
    anchored = {each.id: anchor for each in threads if (anchor := anchors.get(each.id))}
    ranges = dict(zip(anchored, find_ranges(state, list(anchored.values())), strict=True))
    units = text.encode("utf-16-le")
    passages: dict[str, Passage | None] = {}
    for thread in threads:
        old, found = thread.passage, ranges.get(thread.id)
        if old.before + old.quote + old.after in text:
            passages[thread.id] = old
        elif found:
            quote = units[2 * found.start : 2 * found.stop].decode("utf-16-le", "replace")
            passages[thread.id] = Passage(quote[:MAX_QUOTE_CHARS], len(found))
        elif old.quote in text and not anchored.get(thread.id):
            passages[thread.id] = replace(old, before="", after="")
        else:
            passages[thread.id] = None
    return passages


def _involves(thread: Thread, reader: Author | None) -> bool:
    if reader is None:
        return False
    if any(reader.is_same(each.author) for each in thread.events):
        return True
    mentioned = (name for each in thread.comments for name in mentioned_names(each.text))
    return not reader.is_guest and reader.name in mentioned
