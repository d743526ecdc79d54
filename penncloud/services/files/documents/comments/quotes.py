"""Keeps comment threads from quoting text that was removed before their reader got access.

A thread that is older than the reader's access quotes the present text of its passage. If that is gone,
the thread is shown only to those who have written in it or are mentioned in it, and without a quote.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from penncloud.platform.environment import Environment
from penncloud.services.base.records import Row
from penncloud.services.base.rights import Read
from penncloud.services.files.documents.access import Document
from penncloud.services.files.documents.comments.people import mentioned_names, present_users
from penncloud.services.files.documents.comments.rows import (
    INDEX,
    MAX_QUOTE_CHARS,
    THREADS,
    Anchor,
    Author,
    Index,
    Passage,
    Thread,
)
from penncloud.services.files.documents.replica import Replica
from penncloud.services.files.documents.rows import DOCUMENT_ROWS, HEAD, Head
from penncloud.services.files.documents.shared_text import find_ranges
from penncloud.services.files.history.past import may_see
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.entries import Moment
from penncloud.services.files.tree.tree import Tree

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
    answers = await document.may_see(trees, _moments(head, threads))
    older = [each for each, is_visible in zip(threads, answers, strict=True) if not is_visible]
    row = DOCUMENT_ROWS.open(trees.table, document.id)
    passages = await _find_passages(trees.environment, row, head, older, anchors)
    return _with_passages(threads, passages, reader)


async def threads_for_export(tree: Tree[Read], file_id: str, row: Row) -> list[Thread]:
    """Like `as_seen`, for all threads of a file and its owner, who may have moved it out of a share."""
    threads = await row.values(THREADS)
    head, index = await row.read_many((HEAD, INDEX))
    if not threads or head.value is None:
        return []
    answers = await may_see(tree, file_id, _moments(head.value, threads))
    older = [each for each, is_visible in zip(threads, answers, strict=True) if not is_visible]
    anchors = {key: each.anchor for key, each in index.value_or(Index()).threads.items()}
    passages = await _find_passages(tree.environment, row, head.value, older, anchors)
    owner = next(iter(await present_users(tree.table, [tree.user])), None)  # None for a group
    return _with_passages(threads, passages, owner)


def _moments(head: Head, threads: Sequence[Thread]) -> list[Moment]:
    return [each.moment or head.unknown_moment for each in threads]


async def _find_passages(
    environment: Environment,
    row: Row,
    head: Head,
    threads: Sequence[Thread],
    anchors: Mapping[str, Anchor | None],
) -> dict[str, Passage | None]:
    """Load a document, and return the `_present_passages` of some of its threads."""
    if not threads:
        return {}
    cut = (await Replica.load(environment, row)).cut()
    is_same_generation = cut.head.generation == head.generation
    return await environment.run_in_thread(
        _present_passages, cut.text, cut.state, threads, anchors if is_same_generation else {}
    )


def _with_passages(
    threads: Sequence[Thread], passages: Mapping[str, Passage | None], reader: Author | None
) -> list[Thread]:
    """Replace the passages of threads. Leave out a thread without one, unless it involves the reader."""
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
