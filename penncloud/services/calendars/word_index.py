"""The index of a calendar by words. Each entry has the time of its object, by which results are ordered."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Final

from penncloud.services.base.records import json_of
from penncloud.services.base.text_index.terms import TermRange
from penncloud.services.base.text_index.words import indexed_words
from penncloud.services.calendars.ical.fields import written_address
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.collections.contents import Contents
from penncloud.services.formats.folding import fold

MAX_INDEXED_WORDS: Final = 60
MAX_HITS: Final = 2000
_PREFIX: Final = "w/"
_MAX_WORD_CHARACTERS: Final = 40
_MAX_TEXT_CHARACTERS: Final = 4000
_SPAN: Final = json_of(tuple[float | None, float | None, str])  # None is infinite


def texts_of(content: CalendarObject) -> Iterator[str]:
    """Yield what a search looks at, the most telling first."""
    for name in ("SUMMARY", "LOCATION", "DESCRIPTION"):
        yield from dict.fromkeys(each.text(name) for each in content.components)
    people = content.main.all("ORGANIZER") + content.main.all("ATTENDEE")
    yield from (f"{each.parameter('CN')} {written_address(each)}" for each in people)


def word_entries(content: CalendarObject, author: str = "") -> dict[str, bytes]:
    """`author` is the user who has made it private."""
    text = fold("\n".join(islice(filter(None, texts_of(content)), 100))[:_MAX_TEXT_CHARACTERS])
    words = [x for portion in indexed_words(text) for x in portion if x.isprintable()]
    words.sort(key=lambda word: (text.find(word), word))
    keys = dict.fromkeys(_PREFIX + word[:_MAX_WORD_CHARACTERS] for word in words)
    return dict.fromkeys(islice(keys, MAX_INDEXED_WORDS), _SPAN.encode((*content.bounds, author)))


async def hits(
    contents: Contents, terms: TermRange, now: float, user: str, limit: int
) -> tuple[dict[str, float], bool]:
    """Return the objects with one of the terms, each with its distance from now, and whether that is all."""
    start = terms.start[:_MAX_WORD_CHARACTERS]
    stop = terms.stop if start == terms.start else start
    # The name of the object follows the key after a NUL, so "\1" ends the entries of exactly one word.
    stop = start + "\1" if stop in (start, start + "\0") else stop
    found: dict[str, float] = {}
    count = 0
    ranges = [(_PREFIX + start, _PREFIX + stop)]
    async for _, name, span in contents.index_ranges(_SPAN, ranges, limit):
        first_s, last_s, author = span
        if author not in ("", user) and user != contents.collection.owner:
            continue  # Even a link to more results would tell that a private event has the word.
        found[name] = max((first_s or now) - now, now - (last_s or now), 0)
        if (count := count + 1) == limit:
            return found, False
    return found, True
