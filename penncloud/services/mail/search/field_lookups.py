"""Uses the search index to find the messages that may have a string, such as a Message-ID, in a header.

The text can begin and end within words. But the words and addresses in its middle are whole, so the index
has them.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import chain
from typing import Final

from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.base.rights import Read
from penncloud.services.base.text_index.segments import Segment, decode_block, decode_numbers, only
from penncloud.services.base.text_index.words import MAX_WORD_CHARS, indexed_words
from penncloud.services.mail.mailbox.cells import MAX_UID
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.search.index import MailIndex
from penncloud.services.mail.search.places import find_uids
from penncloud.services.mail.search.terms import HAS_MORE

_INNER_WORD: Final = re.compile(r"(?<=[ -/:-@\[-`{-~])[a-z0-9]+(?=[ -/:-@\[-`{-~])")
_IN_BRACKETS: Final = re.compile(r"<([!-;=?-~]{1,1000})>")
# Further words are looked up until a segment has only few messages with all of them.
_MAX_WORDS: Final = 4
_FEW_HITS: Final = 4
# With more, the words are too frequent to tell much.
_MAX_HITS: Final = 100


@frozen
class FieldHits:
    """The UIDs of the messages that may contain a string, and the ranges of UIDs that are not indexed."""

    uids: Sequence[int]
    not_indexed: Sequence[tuple[int, int]]


@retry_on_conflict
async def find_in_field(
    index: MailIndex, mailbox: Mailbox[Read], folder_id: str, text: str
) -> FieldHits | None:
    """Use the search index to find a folder's messages whose header may contain a string.

    The string is case-folded, and the header must be one that `is_indexed_whole`. Return None if the index
    cannot help.
    """
    words = _whole_words(text)
    if not words:
        return None
    _, state = await index.read_state()
    progress = await index.progress(state, folder_id)
    if progress.first > progress.last:
        return None
    environment = mailbox.environment
    numbers = await gather(_find(index, environment, each, words) for each in state.segments)
    if sum(map(len, numbers)) > _MAX_HITS:
        return None
    ids = await gather(
        map(index.segments.ids, state.segments, ([sorted(x)] for x in numbers), strict=False)
    )
    await index.check_not_merged(state)
    distinct = {id_ for (each,) in ids for id_ in each}
    uids = await find_uids(mailbox, folder_id, distinct)
    return FieldHits(uids, [(0, progress.first - 1), (progress.last + 1, MAX_UID)])


def _whole_words(text: str) -> list[str]:
    """Return the words that any message containing `text` must have in the index, longest first."""
    words = {each[:MAX_WORD_CHARS] for each in _INNER_WORD.findall(text)}
    for inner in _IN_BRACKETS.findall(text)[:_MAX_WORDS]:
        words.update(*indexed_words(inner))
    return sorted(words, key=lambda word: (-len(word), word))[:_MAX_WORDS]


async def _find(
    index: MailIndex, environment: Environment, segment: Segment, words: Sequence[str]
) -> set[int]:
    """Return the numbers of the messages in a segment that may have all words in their header sections."""

    async def with_any(*terms: str) -> set[int]:
        blocks = await index.segments.read_ranges(segment, [only(each) for each in terms])
        return await environment.run_in_thread(_numbers, set(chain(*blocks.values())), terms)

    found = await with_any(f"head:{words[0]}", f"header:{words[0]}")
    for word in words[1:]:
        if len(found) > _FEW_HITS:
            found &= await with_any(f"head:{word}", f"header:{word}")
    return found | await with_any(HAS_MORE) if segment.has_more else found


def _numbers(blocks: set[bytes], terms: Sequence[str]) -> set[int]:
    found: set[int] = set()
    for block in blocks:
        postings = decode_block(block)
        for term in postings.keys() & terms:
            found.update(decode_numbers(postings[term]))
    return found
