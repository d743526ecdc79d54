"""Finds messages that contain a text anywhere, also within words, as IMAP clients expect (RFC 9051, 6.4.4).

The index has whole words. So all of its words are compared with the text, which takes longer than looking up
one word, but much less time than reading the messages.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import accumulate
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.mail.search.index import MailIndex
from penncloud.services.mail.search.segments import Segment, unpack
from penncloud.services.mail.search.terms import HAS_MORE, beginning_with, only
from penncloud.services.mail.search.words import MAX_PART_CHARS, searched_words
from penncloud.store.table import Conflict

# A folded text, and whether it may also be in the header sections.
Text = tuple[str, bool]

_BODY: Final = ("body",)
_EVERYWHERE: Final = ("body", "head", "header")
# Words of one text that are looked up. Reading the messages tells the rest.
_MAX_WORDS: Final = 8
_decode_numbers: Final = msgspec.msgpack.Decoder(list[int]).decode


@frozen
class Matches:
    """Ids of messages that contain a text. Those in `possible` have to be read to be sure."""

    certain: set[str]
    possible: set[str]


@frozen
class IndexedMessages:
    """The messages of one folder that are in the index, by UID, and which of them contain some texts."""

    first: int
    last: int
    matches: Mapping[Text, Matches]

    def contains(self, uid: int, message_id: str, text: str, *, in_headers: bool) -> bool | None:
        """Return whether a message contains a text, or None if it has to be read."""
        matches = self.matches.get((text, in_headers))
        if matches is None or not self.first <= uid <= self.last or message_id in matches.possible:
            return None
        return message_id in matches.certain


@retry_on_conflict
async def find_texts(
    index: MailIndex, environment: Environment, folder_id: str, texts: Sequence[Text]
) -> IndexedMessages | None:
    """Look up texts in the index. Return None if it cannot tell anything about the folder."""
    _, state = await index.read_state()
    progress = await index.progress(state, folder_id)
    words = {each: _parts(each[0]) for each in texts if each[0].strip()}
    if progress.first > progress.last or not words:
        return None
    found = await gather(_find(index, environment, each, words) for each in state.segments)
    # If a segment was merged meanwhile, some of its terms may have been missing.
    _, new_state = await index.read_state()
    if not set(state.segments) <= set(new_state.segments):
        raise Conflict(0, None)
    matches = {text: Matches(set(), set()) for text in words}
    for each in found:
        for text, (certain, possible) in each.items():
            matches[text].certain.update(certain)
            matches[text].possible.update(possible)
    return IndexedMessages(progress.first, progress.last, matches)


def _parts(text: str) -> list[str]:
    """Return strings that are in the terms of each message with this text."""
    parts = dict.fromkeys(word[:MAX_PART_CHARS] for word in searched_words(text))
    return sorted(parts, key=len, reverse=True)[:_MAX_WORDS]


async def _find(
    index: MailIndex, environment: Environment, segment: Segment, words: Mapping[Text, list[str]]
) -> dict[Text, tuple[list[str], list[str]]]:
    """Return the ids of the messages in a segment that contain each text, and of others that may."""
    fields = _EVERYWHERE if any(in_headers for _, in_headers in words) else _BODY
    ranges = {only(HAS_MORE), *(beginning_with(f"{each}:") for each in fields)}
    blocks = {
        block
        for each in (await index.segments.read_ranges(segment, ranges)).values()
        for block in each
    }
    numbers = await environment.run_in_thread(_find_numbers, blocks, words)
    if not any(certain or possible for certain, possible in numbers.values()):
        return {}
    ids = [id_ for _, id_ in await index.segments.all_documents(segment)]
    return {
        text: ([ids[each] for each in certain], [ids[each] for each in possible])
        for text, (certain, possible) in numbers.items()
    }


def _find_numbers(
    blocks: Iterable[bytes], words: Mapping[Text, Collection[str]]
) -> dict[Text, tuple[set[int], set[int]]]:
    searched = {word for each in words.values() for word in each}
    found: dict[tuple[str, str], set[int]] = defaultdict(set)  # by field and word
    incomplete: set[int] = set()
    for block in blocks:
        # Most terms do not match, so their numbers are not decoded.
        terms = unpack(block, dict[str, msgspec.Raw])
        if HAS_MORE in terms:
            incomplete.update(accumulate(_decode_numbers(terms[HAS_MORE])))
        for word in searched:
            for term in [each for each in terms if word in each]:
                field, _, value = term.partition(":")
                if word in value:
                    found[field, word].update(accumulate(_decode_numbers(terms[term])))
    numbers = {}
    for (text, in_headers), parts in words.items():
        fields = _EVERYWHERE if in_headers else _BODY
        matching = set.intersection(
            *(set[int]().union(*(found[field, word] for field in fields)) for word in parts)
        )
        # With several words, their order and the characters between them matter.
        certain = matching if text in parts else set()
        numbers[text, in_headers] = certain, (matching | incomplete) - certain
    return numbers
