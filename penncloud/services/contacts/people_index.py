"""Finds the users whose cards contain a text, without building the cards.

CardDAV matches any part of a word, which the stored index of `People` cannot find. So a process keeps the
texts of all cards in memory. Each search checks the directory's version, and reads only who has changed.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import reduce
from itertools import compress, repeat
from operator import and_
from typing import Final

from attrs import define, field, frozen

from penncloud.platform.cache import Cache
from penncloud.platform.environment import Environment
from penncloud.platform.scheduling.long_work import Pace
from penncloud.services.base.concurrency import KeyedLock
from penncloud.services.base.records import ReadOnlyRow
from penncloud.services.formats.folding import ascii_casemap, unicode_casemap
from penncloud.services.identity.profiles import PERSONS, Person, changed_since

_MAX_KEPT_BYTES: Final = 64 * 1024 * 1024
_PERSON_BYTES: Final = 600
_TRIGRAM_BYTES: Final = 130
_BLOCK_USERS: Final = 32
# Only the beginning of a long search text selects the blocks.
_SEARCHED_CHARS: Final = 64
# Marks the beginning and the end of a value.
_EDGE: Final = "\0"


@frozen
class Substring:
    """A text in the values of a vCard property. It is collated, but ASCII letters can have any case."""

    property_name: str
    text: str
    is_at_start: bool = False
    is_at_end: bool = False


@define
class _Property:
    """The collated values of one property. The users are in numbered blocks.

    `_masks` has a bit for each block in which a trigram has occurred. A search compares only the values in
    the blocks that have all of its trigrams.
    """

    _blocks: defaultdict[int, dict[str, str]] = field(factory=lambda: defaultdict(dict))
    _masks: dict[str, int] = field(factory=dict)

    @property
    def mask_bytes(self) -> int:
        return len(self._masks) * (_TRIGRAM_BYTES + len(self._blocks) // 8)

    def put(self, block: int, user: str, value: str) -> None:
        self._blocks[block][user] = value
        bit = 1 << block
        for trigram in _trigrams(value):
            self._masks[trigram] = self._masks.get(trigram, 0) | bit

    def remove(self, block: int, user: str) -> None:
        self._blocks[block].pop(user, None)

    def users_with(self, text: str) -> set[str]:
        numbers: Iterable[int] = self._blocks
        if trigrams := _trigrams(text[:_SEARCHED_CHARS]):
            numbers = _bits(reduce(and_, (self._masks.get(each, 0) for each in trigrams)))
        found: set[str] = set()
        for number in numbers:
            block = self._blocks[number]
            found.update(compress(block, map(str.__contains__, block.values(), repeat(text))))
        return found


def _trigrams(text: str) -> list[str]:
    return [text[start : start + 3] for start in range(len(text) - 2)]


def _bits(mask: int) -> Iterator[int]:
    """Yield the positions of the bits that are set."""
    while mask:
        position = mask.bit_length() - 1
        yield position
        mask ^= 1 << position


@define
class CardTexts:
    """The collated values of the directory's cards at a `version`, by property and user."""

    version: int
    _properties: defaultdict[str, _Property] = field(
        factory=lambda: defaultdict(_Property), init=False
    )
    _block_of: dict[str, int] = field(factory=dict, init=False)

    @property
    def size_bytes(self) -> int:
        mask_bytes = sum(each.mask_bytes for each in self._properties.values())
        return _PERSON_BYTES * len(self._block_of) + mask_bytes

    def put(self, user: str, values: Mapping[str, str]) -> None:
        """Replace the values of a user's card. Without any, the user has no card."""
        block = self._block_of.setdefault(user, len(self._block_of) // _BLOCK_USERS)
        for each in self._properties.values():
            each.remove(block, user)
        for name, value in values.items():
            spellings = dict.fromkeys((ascii_casemap(value), unicode_casemap(value)))
            self._properties[name].put(block, user, _EDGE.join(("", *spellings, "")))

    def users_with(self, wanted: Substring) -> set[str]:
        """Return the users whose card has a substring in any collation."""
        start = _EDGE if wanted.is_at_start else ""
        end = _EDGE if wanted.is_at_end else ""
        values = self._properties.get(wanted.property_name)
        return values.users_with(start + ascii_casemap(wanted.text) + end) if values else set()


class PeopleIndex:
    """Keeps the `CardTexts` up to date. `values_of` returns the values of a card, by property."""

    def __init__(
        self,
        directory: ReadOnlyRow,
        environment: Environment,
        values_of: Callable[[Person], Mapping[str, str]],
    ) -> None:
        self._directory = directory
        self._environment = environment
        self._values_of = values_of
        self._kept: Cache[None, CardTexts] = Cache("people_cards", _MAX_KEPT_BYTES)
        self._lock = KeyedLock(environment.reactor)

    async def texts(self, version: int) -> CardTexts:
        """Return texts that are not older than a version of the directory. Raises Unavailable."""
        texts = self._kept.get(None)
        if texts is not None and texts.version == version:
            return texts
        async with self._lock.hold():
            texts = self._kept.peek(None)
            if texts is None or not await self._update(texts, version):
                texts = await self._read_all(version)
            self._kept.put(None, texts, size_bytes=texts.size_bytes)
            return texts

    async def _update(self, texts: CardTexts, version: int) -> bool:
        """Read the users who have changed. Return False if the directory no longer lists them."""
        users = await changed_since(self._directory, texts.version)
        if users is None:
            return False
        people = await self._directory.get_many([PERSONS[each] for each in users])
        for user, person in zip(users, people, strict=True):
            texts.put(user, self._values_of(person) if person else {})
        texts.version = version
        return True

    async def _read_all(self, version: int) -> CardTexts:
        texts, pace = CardTexts(version), Pace(self._environment)
        async for record in self._directory.scan(PERSONS):
            texts.put(record.key, self._values_of(record.value))
            await pace.step()
        return texts
