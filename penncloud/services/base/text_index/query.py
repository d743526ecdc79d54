"""Parses search queries such as `"cold room" -test from:@grace`, and matches and highlights them in text.

Results appear while the user types. So the last word also matches longer words unless a space follows, and a
missing quotation mark is no error.
"""

from __future__ import annotations

import re
import unicodedata
from bisect import bisect_left, bisect_right
from collections.abc import Collection, Mapping, Sequence
from itertools import accumulate
from typing import Any, Final

from attrs import field, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.text_index.segments import Document, TermRange, beginning_with, only
from penncloud.services.base.text_index.words import Phrase, is_punctuation, parse_phrase
from penncloud.services.formats.folding import fold

MAX_CHARS: Final = 500
MAX_WORDS: Final = 60
# The index is asked for the longest words. The others are checked in the hits.
_MAX_RANGES: Final = 4

_DOUBLE: Final = '"\u201c\u201d\u201e\u201f\uff02'
# Opening quotation mark -> closing quotation marks.
QUOTES: Final[Mapping[str, str]] = {
    **dict.fromkeys(_DOUBLE, _DOUBLE),
    **dict.fromkeys("«»", "«»"),
    **dict.fromkeys("\u2018\u201a", "\u2018\u2019"),
    "\u2039": "\u203a",
    "\uff62": "\uff63",
    "「": "」",
    "『": "』",
}
_QUOTED: Final = "|".join(f"{start}[^{stop}]*[{stop}]?" for start, stop in QUOTES.items())
# Any other word with a colon is text, such as "Re:" and "http://x".
_FILTERS: Final = (
    "in|from|to|cc|bcc|is|has|subject|body|filename|label|folder|list|deliveredto|rfc822msgid|before|after"
    "|older|newer|since|until|on|date|older_than|newer_than|larger|smaller|size"
)
_PART: Final = re.compile(
    rf"(?P<minus>[-\u2013\u2212](?![-\s\d]|\Z))?"
    rf"(?:(?P<filter>{_FILTERS}):(?:\s+(?=[#@]))?(?=\S|\Z))?(?P<value>{_QUOTED}|\S+|\Z)",
    re.IGNORECASE,
)
# The wide forms of ASCII, which input methods type.
_NARROW: Final = {code + 0xFEE0: code for code in range(0x21, 0x7F)}
_POSITION: Final = re.compile(r"(-?\d{1,18})-(.+)")

_SNIPPET_CHARS: Final = 160
_CHARS_BEFORE: Final = 30
_WINDOW_CHARS: Final = 2000


class BadQuery(PennCloudError):
    """The search contains an invalid value. The text is shown to the user."""


@frozen
class SearchQuery:
    """A parsed search query. A matching text contains all `phrases` and no `excluded` phrase.

    text: as it was entered, for a feature with a syntax of its own.
    words: the phrases as they were entered, without quotation marks.
    filters: the values of `in:`, `from:` and so on, by names such as `in` and `-in`. A feature finds nothing
        if it does not know one of them.
    is_for_page: items that the pages hide are left out.
    shared: where the kinds of a feature leave what they have read for each other, during one search.
    """

    text: str
    words: Sequence[str] = ()
    phrases: Sequence[Phrase] = ()
    excluded: Sequence[Phrase] = ()
    filters: Mapping[str, Sequence[str]] = field(factory=dict)
    is_for_page: bool = False
    shared: dict[str, Any] | None = field(default=None, eq=False, repr=False)

    @property
    def ranges(self) -> list[TermRange]:
        """The term ranges to look up in the index. A matching text has a term in each range."""
        found = {
            beginning_with(word) if each.is_prefix and word == each.words[-1] else only(word)
            for each in self.phrases
            for word in each.words
        }
        first = sorted(found, key=lambda each: (-len(each.start), each.start))[:_MAX_RANGES]
        # The first letter of an additional word excludes little, and would read a large part of the index.
        return [*first[:1], *(x for x in first[1:] if len(x.start) > 1 or x == only(x.start))]

    def is_in(self, text: str) -> bool:
        """Return whether a text matches, apart from the filters."""
        folded = fold(text)
        return all(each.is_in(folded) for each in self.phrases) and not self.excludes(text)

    def excludes(self, text: str) -> bool:
        """Return whether a text has one of the `excluded` phrases."""
        return any(each.is_in(fold(text)) for each in self.excluded)


def parse_position(text: str) -> Document | None:
    """Parse the paging cursor `TIME-ID` of search results into (time, id); None for "". Raises BadQuery."""
    match = _POSITION.fullmatch(text)
    if text and match is None:
        raise BadQuery(tr("This position in the results is invalid."))
    return (int(match[1]), match[2]) if match else None


def parse_search(text: str) -> SearchQuery:
    """Parse the text of the search field. Raises BadQuery if it is too long."""
    if len(text) > MAX_CHARS:
        raise BadQuery(tr("A search can have at most {limit} characters.", limit=MAX_CHARS))
    wanted: dict[str, Phrase] = {}
    excluded: list[Phrase] = []
    filters: dict[str, list[str]] = {}
    for part in _PART.finditer(text.translate(_NARROW)):
        value = text[part.start("value") : part.end()]
        is_open = part.end() == len(text)
        if value[:1] in QUOTES:
            closing = QUOTES[value[0]]
            is_open = is_open and not value[1:].endswith(tuple(closing))
            value = value[1:].rstrip(closing)
        if part["filter"]:
            if value := value.strip():
                name = ("-" if part["minus"] else "") + part["filter"].lower()
                filters.setdefault(name, []).append(value.translate(_NARROW))
        elif phrase := parse_phrase(value, is_prefix=is_open and not part["minus"]):
            if part["minus"]:
                excluded.append(phrase)
            else:
                wanted[value] = phrase
    # As in "Invoice - March", punctuation next to words only separates them.
    wanted = {word: each for word, each in wanted.items() if not is_punctuation(word)} or wanted
    if len(wanted) + len(excluded) + sum(map(len, filters.values())) > MAX_WORDS:
        raise BadQuery(tr("A search can have at most {limit} words.", limit=MAX_WORDS))
    return SearchQuery(text, [*wanted], [*wanted.values()], excluded, filters)


def without_filters(text: str, names: Collection[str]) -> str:
    """Remove the filters with these names from the text of a query."""
    for part in reversed(list(_PART.finditer(text.translate(_NARROW)))):
        if (part["filter"] or "").lower() in names:
            text = text[: part.start()] + text[part.end() :].lstrip()
    return text


def quoted(value: str) -> str:
    """Return a filter's value as it has to be typed, with quotation marks if it needs them."""
    if value.split() == [value] and value[0] not in QUOTES:
        return value
    for opening, closing in QUOTES.items():
        if not set(closing).intersection(value):
            return f"{opening}{value}{closing[0]}"
    return value


def highlight(text: str, query: SearchQuery) -> list[tuple[str, bool]]:
    """Split a short text into pieces, each with a flag that tells whether it matches the search."""
    parts, at = [], 0
    for start, stop in _spans(text, query):
        if stop > at:
            parts += [(text[at:start], False), (text[max(at, start) : stop], True)]
            at = stop
    return [each for each in (*parts, (text[at:], False)) if each[0]]


def snippet(text: str, query: SearchQuery) -> str:
    """Return one line of a text, from shortly before the first word of the search."""
    text, start = unicodedata.normalize("NFC", " ".join(text.split())), 0
    for offset in range(0, len(text), _WINDOW_CHARS):
        window = text[offset : offset + _WINDOW_CHARS + _SNIPPET_CHARS]
        folded = fold(window)
        if any(each.is_in(folded) for each in query.phrases) and (spans := _spans(window, query)):
            found = offset + spans[0][0]
            if found > 2 * _CHARS_BEFORE:
                start = text.find(" ", found - _CHARS_BEFORE, found) + 1 or found - _CHARS_BEFORE
            break
    stop = start + _SNIPPET_CHARS
    return ("…" if start else "") + text[start:stop] + ("…" if stop < len(text) else "")


def _spans(text: str, query: SearchQuery) -> list[tuple[int, int]]:
    # Folding changes the length, so each character is folded separately.
    characters = [fold(each) for each in text]
    folded, ends = "".join(characters), list(accumulate(map(len, characters)))
    return sorted(
        (bisect_right(ends, start), max(bisect_left(ends, stop) + 1, bisect_right(ends, stop)))
        for phrase in query.phrases
        for start, stop in phrase.spans(folded)
    )
