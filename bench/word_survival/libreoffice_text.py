"""Compares the text that LibreOffice finds in a document before and after all edits.

Only letters count, because the numbers of notes, lists and pages change with the edits.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Final
from xml.etree.ElementTree import Element

from rapidfuzz.distance import Indel

from bench.word_survival.xml_diff import Document, W, letters, parse

# Everything that `editing` types or pastes.
_TYPED: Final = re.compile("Qzä|Qzm|Qzi|QzpboldQzlQze")
_SKIPPED: Final = (
    *("binary-data", "meta", "settings", "change-info"),
    *("number", "note-citation", "date", "time", "file-name"),
)


def read_letters(path: Path) -> str | None:
    """Return the letters of a flat OpenDocument file, or None if LibreOffice has not written it."""
    return letters("".join(_texts(parse(path.read_bytes())))) if path.exists() else None


def _texts(element: Element) -> Iterator[str]:
    if element.tag.rpartition("}")[2] not in _SKIPPED:
        yield element.text or ""
        for child in element:
            yield from _texts(child)
            yield child.tail or ""


def find_problem(old: str, new: str | None, typed: int, deleted: str) -> str:
    """Return what is wrong with the new text, or "". `deleted` has the letters that may be missing."""
    if new is None:
        return "LibreOffice cannot open the saved file"
    found = 0
    while _TYPED.search(new):  # One text can be typed into another.
        new = _TYPED.sub("", new, count=1)
        found += 1
    if found != typed:
        return f"LibreOffice shows {found} of {typed} typed texts"
    steps = Indel.opcodes(old, new)
    missing = "".join(old[x.src_start : x.src_end] for x in steps if x.tag == "delete")
    added = "".join(new[x.dest_start : x.dest_end] for x in steps if x.tag == "insert")
    if added:
        return f"LibreOffice shows other text: {added[:60]!r}"
    if Counter(missing) - Counter(deleted):
        return f"LibreOffice lacks text: {missing[:60]!r}"
    return ""


def deleted_letters(old: Document, new: Document) -> str:
    """Return the letters that a deletion has removed from the body, with its notes and descriptions."""
    return "".join((_letters_shown(old) - _letters_shown(new)).elements())


def _letters_shown(document: Document) -> Counter[str]:
    notes = {
        (note.tag + "Reference", note.get(f"{W}id")): note
        for part, content in document.parts.items()
        if part.endswith(("notes.xml", "/comments.xml"))
        for note in parse(content)
    }
    texts = []
    for each in document.root.iter():
        texts += [each.text or "", each.get("descr", ""), each.get("title", "")]
        if (note := notes.get((each.tag, each.get(f"{W}id")))) is not None:
            texts += [*note.itertext(), note.get(f"{W}author", ""), note.get(f"{W}initials", "")]
    return Counter(letters("".join(texts)))
