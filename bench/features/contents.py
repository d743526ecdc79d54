"""Texts and numbers that depend only on a seed."""

from __future__ import annotations

from itertools import accumulate, product
from random import Random

_SYLLABLES = "ba", "de", "fi", "go", "lu", "ma", "ne", "pi", "ro", "su", "ta", "vo"
# As in a real language, the nth word is n times as rare as the first.
_WORDS = ["report", *map("".join, product(_SYLLABLES, repeat=3))]
_WEIGHTS = list(accumulate(1 / rank for rank in range(1, len(_WORDS) + 1)))


class Contents(Random):
    def words(self, usual: int) -> str:
        """Return about so many words."""
        count = max(1, round(usual * self.lognormvariate(0, 0.5)))
        return " ".join(self.choices(_WORDS, cum_weights=_WEIGHTS, k=count))

    def name(self) -> str:
        return " ".join(self.sample(_WORDS[1:], 2)).title()
