"""Finds sections of the manual, with the words and phrases of the text index. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from string import ascii_letters
from typing import Final

from attrs import evolve, frozen

from penncloud.services.base.text_index.query import SearchQuery, highlight, parse_search, snippet
from penncloud.services.base.text_index.words import Phrase, parse_phrase
from penncloud.services.formats.folding import fold
from penncloud.web.core.help_links import Reader
from penncloud.web.help._pages import Page, Section

MAX_RESULTS: Final = 30
# People type questions, whose answers need not have these words.
_FILLER: Final = re.compile(r"(?i)an?|are|can|do|does|how|i|is|my|the|to|what|where|why")
_STEM: Final = re.compile(r"(?i)([a-z]{4,}?)(?:ing|ed|es|e|s)?\??")
_OPERATOR: Final = re.compile(r'(?<!\S)\w+:[^\s"]*')
# Results in these directories follow those in the guides.
_LATER: Final = {"reference": 1, "developing": 2, "decisions": 2}


@frozen
class Hit:
    """The title and the snippet are in parts, each with whether it is a word of the search."""

    url: str
    title: Sequence[tuple[str, bool]]
    place: str
    snippet: Sequence[tuple[str, bool]]


def parse_question(text: str) -> SearchQuery:
    """Return a search in which "sharing" also finds "shares". Raises BadQuery."""
    # An operator such as `from:` is something to look up here.
    query = parse_search(_OPERATOR.sub(r'"\g<0>"', text))
    phrases = [
        _any_form(word) or phrase
        for word, phrase in zip(query.words, query.phrases, strict=True)
        if not _FILLER.fullmatch(word)
    ]
    return evolve(query, phrases=phrases or query.phrases)


def _any_form(word: str) -> Phrase | None:
    found = _STEM.fullmatch(word)
    return parse_phrase(found[1], is_prefix=True) if found else None


def search(pages: Iterable[Page], reader: Reader, query: SearchQuery) -> tuple[list[Hit], bool]:
    """Return the best sections, and whether there are more."""
    found = [
        (page, section)
        for page in pages
        for section in page.sections_for(reader)
        if _matches(page, section, query)
    ]
    found.sort(key=lambda each: _rank(each[0], each[1], query))
    return [_hit(*each, query) for each in found[:MAX_RESULTS]], len(found) > MAX_RESULTS


def _matches(page: Page, section: Section, query: SearchQuery) -> bool:
    """Some of the words can be in the title of the page instead."""
    missing = [each for each in query.phrases if not each.is_in(section.folded)]
    if len(missing) == len(query.phrases):
        return False
    is_excluded = any(each.is_in(section.folded) for each in query.excluded)
    return not is_excluded and all(each.is_in(fold(page.title)) for each in missing)


def _rank(page: Page, section: Section, query: SearchQuery) -> tuple[int, ...]:
    directory = page.name.partition("/")[0]
    in_heading = sum(each.is_in(fold(section.title)) for each in query.phrases)
    in_title = sum(each.is_in(fold(f"{page.title} {page.name}")) for each in query.phrases)
    mentions = sum(len(each.spans(section.folded)) for each in query.phrases)
    return _LATER.get(directory, 0), -2 * in_heading - in_title, section.level > 1, -mentions


def _marked(text: str, query: SearchQuery) -> list[tuple[str, bool]]:
    """Like `highlight`, but a stem is marked together with its ending."""
    parts: list[tuple[str, bool]] = []
    for part, is_found in highlight(text, query):
        if parts and not is_found:
            stem, _ = parts.pop()
            rest = part.lstrip(ascii_letters)
            parts += [(stem + part.removesuffix(rest), True), (rest, False)]
        else:
            parts.append((part, is_found))
    return parts


def _hit(page: Page, section: Section, query: SearchQuery) -> Hit:
    is_top = section.level == 1
    return Hit(
        f"/help/{page.name}" if is_top else f"/help/{page.name}#{section.anchor}",
        _marked(section.title, query),
        "" if is_top else page.title,
        _marked(snippet(section.text, query), query),
    )
