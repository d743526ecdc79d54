"""A calendar's word index for search. Each entry holds its object's time, by which results are ordered.

The entries of a word are in the order of their objects' names. So `hits` reads all of them. For a common
word, `nearest` asks the index by time which objects are near, and reads only their entries.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import chain, islice, zip_longest
from typing import Final

from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import json_of
from penncloud.services.base.text_index.segments import TermRange
from penncloud.services.base.text_index.words import indexed_words
from penncloud.services.calendars.ical.fields import written_address
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.ical.times import DAY_S
from penncloud.services.calendars.time_index import spanning
from penncloud.services.collections.contents import Contents
from penncloud.services.formats.folding import fold

MAX_INDEXED_WORDS: Final = 60
MAX_HITS: Final = 2000
_PREFIX: Final = "w/"
_MAX_WORD_CHARACTERS: Final = 40
_MAX_TEXT_CHARACTERS: Final = 4000
# Beyond these, `nearest` would read about as much as `hits`.
_MAX_NEAR_WORDS: Final = 6
_MAX_NEAR_OBJECTS: Final = 300
_FIRST_NAMES: Final = 32
_NEAR_DAYS: Final = (7, 30, 120, 500)

# The start and end of an object, where None is infinite, and who has made it private.
_Span = tuple[float | None, float | None, str]
_SPAN: Final = json_of(tuple[float | None, float | None, str])


def texts_of(content: CalendarObject) -> tuple[str, str, str]:
    """Return the searchable texts of an object: titles and locations, descriptions, and people."""

    def lines(name: str) -> list[str]:
        return list(dict.fromkeys(each.text(name) for each in content.components))

    people = content.main.all("ORGANIZER") + content.main.all("ATTENDEE")
    return (
        "\n".join(lines("SUMMARY") + lines("LOCATION")),
        "\n".join(lines("DESCRIPTION")),
        "\n".join(f"{each.parameter('CN')} {written_address(each)}" for each in people),
    )


def word_entries(content: CalendarObject, author: str = "") -> dict[str, bytes]:
    """Return an object's entries for the word index. `author` is the user who made it private, if any."""
    titles, descriptions, people = map(_keys_in, texts_of(content))
    # Descriptions and people take turns, so that neither displaces the other.
    others = filter(None, chain.from_iterable(zip_longest(descriptions, people)))
    keys = dict.fromkeys(chain(titles, others))
    return dict.fromkeys(islice(keys, MAX_INDEXED_WORDS), _SPAN.encode((*content.bounds, author)))


def _keys_in(text: str) -> list[str]:
    """Return the index keys of the words at the beginning of a text, in their order."""
    folded = fold(text[:_MAX_TEXT_CHARACTERS])
    words = [x for portion in indexed_words(folded) for x in portion if x.isprintable()]
    words.sort(key=lambda word: (folded.find(word), word))
    return list(dict.fromkeys(_PREFIX + word[:_MAX_WORD_CHARACTERS] for word in words))


async def hits(
    contents: Contents, terms: TermRange, now: float, user: str, limit: int
) -> tuple[dict[str, float], bool]:
    """Return the objects indexed under a term range with their time from now, and whether that is all."""
    found: dict[str, float] = {}
    count = 0
    async for _, name, span in contents.index_ranges(_SPAN, [_keys(terms)], limit):
        if _is_visible(contents, span, user):
            found[name] = _distance(span, now)
            if (count := count + 1) == limit:
                return found, False
    return found, True


async def nearest(
    contents: Contents, ranges: Sequence[TermRange], now: float, user: str, wanted: int
) -> dict[str, float]:
    """Return the events and tasks nearest to now that match all search terms, with their time distances.

    If they are fewer than `wanted`, the others take many reads.
    """
    words = await gather(_words(contents, each) for each in ranges)
    if not all(words) or sum(map(len, words)) > _MAX_NEAR_WORDS:
        return {}
    running = await _running(contents, words, now, user)
    if len(running) >= wanted:
        return running
    found: dict[str, float] = {}
    checked: set[str] = set()
    reached_s = -1.0
    for distance_s in (days * DAY_S for days in _NEAR_DAYS):
        # The index by time has whole seconds.
        around = now - distance_s - 1, now + distance_s + 1
        if (names := await spanning(contents, *around, _MAX_NEAR_OBJECTS)) is None:
            break
        found |= await _with_words(contents, words, sorted({*names} - checked), now, user)
        checked, reached_s = {*names}, distance_s
        if sum(each <= reached_s for each in found.values()) >= wanted:
            break
    return running | {name: each for name, each in found.items() if each <= reached_s}


async def _running(
    contents: Contents, words: Sequence[Sequence[str]], now: float, user: str
) -> dict[str, float]:
    """Return the first search matches, by name, that have begun and not ended, such as birthdays."""
    pages = await gather(contents.index_after(key + "\0", "", _FIRST_NAMES) for key in words[0])
    names = sorted({name for page in pages for name, _, _ in page})[:_FIRST_NAMES]
    found = await _with_words(contents, words, names, now, user)
    return {name: distance for name, distance in found.items() if not distance}


async def _words(contents: Contents, terms: TermRange) -> list[str]:
    """Return the index keys of the words in a term range, or none if there are too many."""
    (start, stop), keys = _keys(terms), list[str]()
    while start < stop and (key := await contents.first_key(start, stop)):
        if len(keys) == _MAX_NEAR_WORDS:
            return []
        keys.append(key)
        start = key + "\1"
    return keys


async def _with_words(
    contents: Contents, words: Sequence[Sequence[str]], names: Sequence[str], now: float, user: str
) -> dict[str, float]:
    """Filter event and task `names` to those with a word of each list; return their time from now."""
    spans: dict[str, _Span] = {}
    for keys in words:
        read = await gather(contents.index_values(_SPAN, key, names) for key in keys)
        spans = {name: span for each in read for name, span in each.items()}
        names = list(spans)
    return {name: _distance(x, now) for name, x in spans.items() if _is_visible(contents, x, user)}


def _keys(terms: TermRange) -> tuple[str, str]:
    start = terms.start[:_MAX_WORD_CHARACTERS]
    stop = terms.stop if start == terms.start else start
    # The name of the object follows the key after a NUL, so "\1" ends the entries of exactly one word.
    stop = start + "\1" if stop in (start, start + "\0") else stop
    return _PREFIX + start, _PREFIX + stop


def _is_visible(contents: Contents, span: _Span, user: str) -> bool:
    """Return whether the user may find an entry. Even a "more results" link would leak a private word."""
    return span[2] in ("", user) or user == contents.collection.owner


def _distance(span: _Span, now: float) -> float:
    first_s, last_s, _ = span
    return max((first_s or now) - now, now - (last_s or now), 0)
