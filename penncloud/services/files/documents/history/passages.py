"""Folds long unchanged passages, so that the changes around them are near each other."""

from __future__ import annotations

from typing import Final

_CONTEXT_LINES: Final = 3
_CONTEXT_CHARACTERS: Final = 300
_FOLDED_LINES: Final = 5
_FOLDED_CHARACTERS: Final = 500


def fold(text: str, is_first: bool, is_last: bool) -> tuple[str, str, str]:
    """Return the beginning of an unchanged passage, the part to fold, if any, and its end."""
    start = 0 if is_first else _context_length(text[:_CONTEXT_CHARACTERS]) + 1
    end = len(text) - (0 if is_last else _context_length(text[-_CONTEXT_CHARACTERS:][::-1]))
    is_long = end - start >= _FOLDED_CHARACTERS or text.count("\n", start, end) >= _FOLDED_LINES
    if is_long and not (is_first and is_last):
        return text[:start], text[start:end], text[end:]
    return text, "", ""


def _context_length(text: str) -> int:
    """Return the length of a few lines, or else of whole words."""
    lines = text.split("\n", _CONTEXT_LINES)
    if len(lines) > _CONTEXT_LINES:
        return len(text) - len(lines[-1]) - 1
    return len(text.rpartition(" ")[0] or text)
