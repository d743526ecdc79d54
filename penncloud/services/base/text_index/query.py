"""Parses the text of the search field, such as `"cold room" -test from:@grace`. No I/O.

Results appear while the user types. So the last word also matches longer words unless a space follows, and a
missing quotation mark is no error.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final

from attrs import field, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.text_index.segments import Document
from penncloud.services.base.text_index.terms import TermRange, beginning_with, only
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


class BadQuery(PennCloudError):
    """The search contains an invalid value. The text is shown to the user."""


@frozen
class SearchQuery:
    """A text has to contain all `phrases`, and none of those that are `excluded`.

    text: as it was entered, for a feature with a syntax of its own.
    words: the phrases as they were entered, without quotation marks.
    filters: the values of `in:`, `from:` and so on, by names such as `in` and `-in`. A feature finds nothing
        if it does not know one of them.
    is_for_page: items that the pages hide are left out.
    """

    text: str
    words: Sequence[str] = ()
    phrases: Sequence[Phrase] = ()
    excluded: Sequence[Phrase] = ()
    filters: Mapping[str, Sequence[str]] = field(factory=dict)
    is_for_page: bool = False

    @property
    def ranges(self) -> list[TermRange]:
        """The ranges to look up. A matching text has a term in each of them."""
        found = {
            beginning_with(word) if each.is_prefix and word == each.words[-1] else only(word)
            for each in self.phrases
            for word in each.words
        }
        first = sorted(found, key=lambda each: (-len(each.start), each.start))[:_MAX_RANGES]
        # The first letter of a further word excludes little, and would read a large part of the index.
        return [*first[:1], *(x for x in first[1:] if len(x.start) > 1 or x == only(x.start))]

    def is_in(self, text: str) -> bool:
        """Return whether a text matches, apart from the filters."""
        folded = fold(text)
        return all(each.is_in(folded) for each in self.phrases) and not self.excludes(text)

    def excludes(self, text: str) -> bool:
        """Return whether a text has one of the `excluded` phrases."""
        return any(each.is_in(fold(text)) for each in self.excluded)


def parse_position(text: str) -> Document | None:
    """Return the document for `TIME-ID`, where a page of results ends; None for "". Raises BadQuery."""
    match = _POSITION.fullmatch(text)
    if text and match is None:
        raise BadQuery(tr("This position in the results is invalid."))
    return (int(match[1]), match[2]) if match else None


def parse_search(text: str) -> SearchQuery:
    """Raises BadQuery if the search is too long."""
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
