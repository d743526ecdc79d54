"""Terms of the search index. No I/O.

A term is a field and a word (see `words`), such as `subject:invoice`. The fields are:

    body                    all texts of the message and its attachments
    from, to, cc, bcc, subject, filename
    head                    all fields of the previous line together
    header                  the rest of the header sections, with the names of the fields
    day                     when the message was received, in days since 1970
    size                    number of binary digits of its size
    has                     `has:attachment`, and `has:more` if the index lacks words of the message
    id                      id of the message in `bodies`
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from attrs import frozen

from penncloud.services.mail.headers import MAX_FIELDS
from penncloud.services.mail.mailbox_cells import Entry
from penncloud.services.mail.search.texts import BODY, FILENAME, MessageTexts, read_texts
from penncloud.services.mail.search.words import indexed_words

# Names for `MessageTexts.values`, and their fields in the index.
HEAD_FIELDS: Final[Mapping[str, str]] = {
    **{name: f"{name}:" for name in ("from", "to", "cc", "bcc", "subject")},
    FILENAME: "filename:",
}
HAS_ATTACHMENT: Final = "has:attachment"
HAS_MORE: Final = "has:more"

# Terms of one message. Each search for words reads the messages that have more.
_MAX_TERMS: Final = 100_000
_DAY_S: Final = 86_400
_MAX_DAY: Final = 9_999_999


@frozen
class TermRange:
    """All terms with start <= term < stop. A message matches if it has one of them."""

    start: str
    stop: str


def only(term: str) -> TermRange:
    return TermRange(term, term + "\0")


def beginning_with(prefix: str) -> TermRange:
    return TermRange(prefix, prefix + "\U0010ffff")


def day_term(unix_s: float) -> str:
    return f"day:{min(max(int(unix_s // _DAY_S), 0), _MAX_DAY):07}"


def size_term(size_bytes: float) -> str:
    return f"size:{int(size_bytes).bit_length():03}"


def terms_of(entry: Entry, message: bytes) -> set[str]:
    """Return the terms of a message. `message` can be empty."""
    texts = read_texts(message)
    found = {f"id:{entry.id}", day_term(entry.date), size_term(entry.size)}
    if texts.has_attachments:
        found.add(HAS_ATTACHMENT)
    if not message or len(texts.headers.fields) >= MAX_FIELDS:
        found.add(HAS_MORE)  # Its entry may have fields that are missing here.
    for field, word in _words(texts):
        found.add(field + word)
        if len(found) > _MAX_TERMS:
            return found | {HAS_MORE}
    return found


def _words(texts: MessageTexts) -> Iterator[tuple[str, str]]:
    head: set[str] = set()
    for name, field in HEAD_FIELDS.items():
        for words in indexed_words(" ".join(texts.values(name))):
            head |= words
            yield from ((field, word) for word in words)
    yield from (("head:", word) for word in head)
    for words in indexed_words(" ".join(texts.header_lines())):
        yield from (("header:", word) for word in words - head)
    for text in texts.values(BODY):
        for words in indexed_words(text):
            yield from (("body:", word) for word in words)
