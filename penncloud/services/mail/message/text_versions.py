"""Compares and joins two versions of a text that a user writes. HTML has to come from `html.clean`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import takewhile
from typing import Final, NamedTuple

from penncloud.services.mail.message import plain_text
from penncloud.services.mail.message.html import attributes, tokens, unescape

_SYNONYMS: Final = {"strong": "b", "em": "i", "strike": "s"}
# Editors add and exchange these without a change by the user.
_NEUTRAL: Final = frozenset({"br", "div", "p", "span", "tbody"})
_WITHOUT_END: Final = frozenset({"area", "br", "col", "hr", "img", "wbr"})
_VISIBLE_ATTRIBUTES: Final = ("style", "src", "href", "color")


class Appearance(NamedTuple):
    """What a reader sees of a text, whichever editor has written it."""

    words: str
    formats: tuple[tuple[int, str], ...] = ()  # tags, with the number of letters before them

    @staticmethod
    def of_text(text: str) -> Appearance:
        return Appearance("\n".join(" ".join(line.split()) for line in text.strip().split("\n")))

    @staticmethod
    def of_html(source: str) -> Appearance:
        formats, letters = [], 0
        for kind, name, value in tokens(source):
            if kind == "text":
                letters += len("".join(unescape(value).split()))
                continue
            given = attributes(value)
            details = "".join(given.get(each, "") for each in _VISIBLE_ATTRIBUTES)
            if details or name not in _NEUTRAL:
                formats.append((letters, f"{kind} {_SYNONYMS.get(name, name)} {details}"))
        return Appearance(Appearance.of_text(plain_text.from_html(source)).words, tuple(formats))

    def begins_with(self, other: Appearance) -> bool:
        return self.words.startswith(other.words) and set(self.formats) >= set(other.formats)


def join_texts(first: str, second: str) -> str:
    """Return both texts. The lines with which both begin or end, such as a quote, appear once."""
    return _join(first.split("\n"), second.split("\n"), "\n", Appearance.of_text)


def join_html(first: str, second: str) -> str:
    """Like `join_texts`."""
    return _join(_blocks(first), _blocks(second), "", Appearance.of_html)


def _join(
    first: list[str], second: list[str], separator: str, look: Callable[[str], Appearance]
) -> str:
    def count_equal(ones: Sequence[str], others: Sequence[str]) -> int:
        are_equal = (look(one) == look(other) for one, other in zip(ones, others, strict=False))
        return sum(takewhile(bool, are_equal))

    head = count_equal(first, second)
    tail = count_equal(first[head:][::-1], second[head:][::-1])
    end = len(first) - tail
    added = second[head : len(second) - tail]
    one, other = look(separator.join(first[head:end])), look(separator.join(added))
    if one.begins_with(other):
        return separator.join(first)
    if other.begins_with(one):
        return separator.join(second)
    return separator.join([*first[:end], *added, *first[end:]])


def _blocks(source: str) -> list[str]:
    """Split HTML after each outermost paragraph."""
    blocks, depth = [], 0
    pieces: list[str] = []
    for kind, name, value in tokens(source):
        if kind == "text":
            pieces.append(value)
        elif kind == "start":
            pieces.append(f"<{name}{value}>")
            if name not in _WITHOUT_END:
                depth += 1
        elif kind == "end":
            pieces.append(f"</{name}>")
            depth -= 1
            if depth == 0 and name in ("div", "p", "ul", "ol", "blockquote"):
                blocks.append("".join(pieces))
                pieces = []
    if rest := "".join(pieces).strip():
        blocks.append(f"<div>{rest}</div>")
    return blocks
