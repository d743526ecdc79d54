"""Finds text that a save has added to somebody's tracked changes.

The editor tracks nothing. So an author's tracked text can shrink, move or be split, but it grows only if the
user undoes a deletion or pastes a copy. The tab counts those characters.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element

from penncloud.services.word.contents import Contents, descendants
from penncloud.services.word.package import attribute

_TRACKED_TEXTS: Final = frozenset({"ins", "del", "moveFrom", "moveTo"})
# Each of these elements counts as one character, as in static/js/word/editor/authorship.js.
_SIGNS: Final = frozenset({"tab", "br", "drawing", "footnoteReference", "endnoteReference"})


def count_misattributed(old: Contents, new: Contents) -> int:
    """Count the characters that the new file attributes to an author, and the old one does not."""
    added = Counter(_attributions(new)) - Counter(_attributions(old))
    return added.total()


def _attributions(contents: Contents) -> Iterator[tuple[str, str, str]]:
    """Yield the kind of change, the author and the character for all tracked text."""
    for part in contents.stories:
        for paragraph in contents.package.tree(part).iter("p"):
            # The editor updates the page numbers in a table of contents by itself.
            skips_digits = any("PAGEREF" in (x.text or "") for x in paragraph.iter("instrText"))
            for change in _changes_in(paragraph):
                author = attribute(change, "author")
                for character in _characters(change):
                    if not (skips_digits and character.isdigit()):
                        yield change.tag, author, character


def _changes_in(parent: Element) -> Iterator[Element]:
    """Yield the outermost tracked texts of a paragraph, without those of its text boxes."""
    for child in parent:
        if child.tag in _TRACKED_TEXTS:
            yield child
        elif child.tag != "p":
            yield from _changes_in(child)


def _characters(change: Element) -> Iterator[str]:
    for element in descendants(change):
        if element.tag in ("t", "delText"):
            yield from element.text or ""
        elif element.tag in _SIGNS:
            yield element.tag
