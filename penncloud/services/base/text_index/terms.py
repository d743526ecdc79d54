"""Ranges of terms, which is what an index looks up. A term is any short text, mostly a word. No I/O."""

from __future__ import annotations

from attrs import frozen


@frozen
class TermRange:
    """All terms with start <= term < stop. A document matches if it has one of them."""

    start: str
    stop: str

    @property
    def prefix(self) -> str:
        """A text with which all its terms begin."""
        prefix = self.start
        while not self.stop.startswith(prefix):
            prefix = prefix[:-1]
        return prefix


def only(term: str) -> TermRange:
    return TermRange(term, term + "\0")


def beginning_with(prefix: str) -> TermRange:
    return TermRange(prefix, prefix + "\U0010ffff")
