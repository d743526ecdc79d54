"""The words that a user has added to the spell check. They are in the user's row, and end with it."""

from __future__ import annotations

from typing import Final

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Number, tr
from penncloud.services.base.records import json_of
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import Table

MAX_WORDS: Final = 3000
MAX_WORD_CHARS: Final = 60

_WORDS: Final = USER_ROWS.column(
    "personal-dictionary",
    json_of(list[str]),
    "the words that the user has added to the spell check",
)


class BadWord(PennCloudError):
    """The word cannot be added. The message gives the reason."""


class PersonalDictionary:
    """One user's words. The methods raise Unavailable."""

    def __init__(self, table: Table, user: str) -> None:
        self._row = USER_ROWS.open(table, user)

    async def words(self) -> list[str]:
        return await self._row.get(_WORDS) or []

    async def add(self, word: str) -> list[str]:
        """Add a word unless it is there, and return all words. Raises BadWord."""
        if word.split() != [word] or not word.isprintable() or len(word) > MAX_WORD_CHARS:
            raise BadWord(tr("add one word of at most {limit} characters", limit=MAX_WORD_CHARS))

        def change(words: list[str] | None) -> list[str]:
            words = words or []
            if word in words:
                return words
            if len(words) >= MAX_WORDS:
                limit = Number(MAX_WORDS, has_commas=True)
                raise BadWord(
                    tr("your dictionary has {limit} words; remove one first", limit=limit)
                )
            return sorted([*words, word])

        return await self._row.update(_WORDS, change) or []

    async def remove(self, word: str) -> list[str]:
        """Remove a word if it is there, and return the other words."""

        def change(words: list[str] | None) -> list[str] | None:
            return [each for each in words or () if each != word] or None

        return await self._row.update(_WORDS, change) or []
