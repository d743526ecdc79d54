"""Extracts the texts, attachments and attached messages that a reader sees in a message.

`mime` finds the parts as they are declared. This module corrects their types, chooses the texts, and opens
parts that contain others: attached messages, winmail.dat, signed S/MIME and broken multiparts.

The parts of the message itself keep their numbers. Those found inside them get the following numbers. One
`Budget` covers a message with all that is nested in it; a part that exceeds it stays a file.

IMAP uses only `mime`, because apps make their own guesses. The stored message never changes, so better
guesses apply to old mail too, except for its summary. Other formats become MIME in memory, so downloads and
forwards need no cases for them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from attrs import define, evolve, field, frozen

from penncloud.services.formats.media_types import UNKNOWN
from penncloud.services.formats.rtf import read_rtf
from penncloud.services.mail.message import converted_parts, html, mime, part_types, smime, tnef
from penncloud.services.mail.message.converted_parts import text_part
from penncloud.services.mail.message.headers import Headers, decode_text, parse_headers
from penncloud.services.mail.message.layout import Layout
from penncloud.services.mail.message.part_types import (
    BODY_TYPES,
    MESSAGE,
    SIGNATURE_TYPES,
    SMIME,
    TNEF,
    UNSPLIT,
)
from penncloud.services.mail.message.transfer_encodings import method_of

# Messages and other containers inside each other.
MAX_NESTING: Final = 20
# Characters of two texts that are compared to find out whether one repeats the other.
_COMPARED_CHARS: Final = 200_000
# What each text counts in addition to its characters.
_TEXT_OVERHEAD_CHARS: Final = 100
# Bytes of a text that is examined to find out whether it is empty.
_MAX_BLANK_BYTES: Final = 1000
# Parts of reports (RFC 6522) that people can read.
_REPORTS: Final = re.compile(
    r"message/(?:global-)?(?:delivery-status|disposition-notification|feedback-report)"
)
_HEADER_SECTIONS: Final = ("text/rfc822-headers", "message/global-headers")
_SEARCHED_FIELDS: Final = ("from", "to", "cc", "subject", "date")
# Exchange turns text that follows an attachment into a file, such as ATT00001.txt.
_DETACHED_TEXT: Final = re.compile(r"ATT[0-9]{5,}\.(?:txt|html?)")


@define
class Budget(mime.Budget):
    """How many more bytes and parts may be decoded for one message, which bounds the work."""

    copied_bytes: int = 256 * 1024 * 1024  # total for containers that have to be decoded
    rtf_bytes: int = 1024 * 1024  # compressed
    rtf_body_bytes: int = 2 * 1024 * 1024
    compared_chars: int = 4 * _COMPARED_CHARS


@frozen
class Item:
    """A MIME part with its corrected type, and the bytes to which its offsets refer."""

    source: bytes = field(repr=False, eq=False)
    part: mime.Part

    @property
    def size(self) -> int:
        return mime.decoded_size(self.source, self.part)

    @property
    def is_html(self) -> bool:
        return self.part.content_type == "text/html"

    def content(self) -> bytes:
        return mime.content(self.source, self.part)

    def text(self, at_most: int) -> tuple[str, bool]:
        """Return the beginning of the part's text, and whether it was truncated."""
        text, is_cut = mime.text(self.source, self.part, at_most)
        return _without_commands(text) if _is_enriched(self.part) else text, is_cut

    def plain_text(self, at_most: int) -> str:
        """Return the beginning of the part's text, with any HTML markup removed."""
        text = self.text(at_most)[0]
        return html.as_text(text, at_most) if self.is_html else text


@define
class Contents:
    """The readable contents of a message, or of an attachment that is displayed below its text.

    `plain` and `formatted` are the texts to show if plain text or HTML is preferred. `items` are all parts,
    also the hidden ones. `enclosed` are those attachments that are also shown, with their contents:
    messages, reports, and text files that the sender wants to be shown.
    """

    headers: Headers
    plain: list[Item] = field(factory=list)
    formatted: list[Item] = field(factory=list)
    attachments: list[Item] = field(factory=list)
    items: list[Item] = field(factory=list)
    enclosed: list[tuple[Item, Contents]] = field(factory=list)
    opened: set[int] = field(factory=set)  # numbers of the parts whose own parts were read
    is_signed: bool = False  # The signature has not been verified.
    is_encrypted: bool = False
    is_cut: bool = False

    @property
    def has_html(self) -> bool:
        return any(each.is_html for each in self.formatted)

    def walk(self) -> Iterator[Contents]:
        """Yield these contents and all that are enclosed in them."""
        yield self
        for _, inner in self.enclosed:
            yield from inner.walk()

    def find(self, number: int) -> Item | None:
        """Return the part with this number, at any depth."""
        items = (item for each in self.walk() for item in each.items)
        return next((item for item in items if item.part.number == number), None)


def read(
    message: bytes, structure: mime.Structure | None = None, budget: Budget | None = None
) -> Contents:
    """Return the contents of a message. `structure` saves parsing it again. Accepts any bytes."""
    structure, budget = structure or mime.parse(message), budget or Budget()
    budget.parts -= len(structure.parts)
    return _Reader(budget).read(message, structure, 0)


def all_texts(message: bytes, contents: Contents | None = None) -> Iterator[str]:
    """Yield all readable text of a message without cutting it, except for its own header fields.

    These are all alternatives of the text, attached text files, and attached messages with their main
    header fields. HTML is converted to text. `contents` saves reading the message again.
    """
    contents = contents or read(message)
    for each in contents.walk():
        if each is not contents:
            fields = each.headers.fields
            for value in (value for name, value in fields if name in _SEARCHED_FIELDS):
                yield decode_text(value, each.headers.charset)
        for item in each.items:
            part = item.part
            is_readable = part.number not in each.opened and part_types.is_text(item.source, part)
            if is_readable and not _is_cryptographic(part, each):
                # No encoding has more characters than bytes, but joining flowed lines may add spaces.
                yield item.plain_text(2 * (part.end - part.start))


def _is_cryptographic(part: mime.Part, contents: Contents) -> bool:
    if part.content_type in SIGNATURE_TYPES:
        return True
    return contents.is_encrypted and not part.content_type.startswith("text/")


@define
class _Reader:
    _budget: Budget
    _next_number: int = 0

    def read(self, source: bytes, structure: mime.Structure, depth: int) -> Contents:
        layout = Layout([part_types.corrected(source, each) for each in structure.parts])
        if isinstance(structure.root, mime.Part) and not layout.parts[0].is_attachment:
            return self._read_text(source, structure, layout.parts[0])
        layout.arrange(structure.root)
        contents = Contents(
            structure.headers,
            is_signed=layout.is_signed,
            is_encrypted=layout.is_encrypted,
            is_cut=structure.is_cut,
        )
        first = self._next_number
        self._next_number += len(layout.parts)
        items = [
            Item(source, evolve(each, number=first + each.number) if first else each)
            for each in layout.parts
        ]
        contents.items = list(items)
        arranged = evolve(structure, parts=tuple(layout.parts))
        contents.plain = [items[each.number] for each in arranged.texts("text/plain")]
        contents.formatted = [items[each.number] for each in arranged.texts("text/html")]
        # Some programs fill only one of the alternatives.
        if contents.plain != contents.formatted:
            if all(map(_is_blank, contents.plain)):
                contents.plain = list(contents.formatted)
            elif all(map(_is_blank, contents.formatted)):
                contents.formatted = list(contents.plain)
        for number, item in enumerate(items):
            if number in layout.named_texts:
                named = evolve(item.part, filename=structure.parts[number].filename)
                contents.items[number] = Item(source, named)
                if number in layout.also_listed:
                    contents.attachments.append(contents.items[number])
            elif item.part.is_attachment and number not in layout.hidden:
                self._add_attachment(contents, item, depth)
        rich = next((each for each in items if _is_rtf_body(each.part)), None)
        if rich is not None and all(map(_is_blank, contents.plain)):
            self._show_rtf(contents, rich, depth)
        return contents

    def _show_rtf(self, contents: Contents, item: Item, depth: int) -> None:
        """Use an RTF part as the body text. It also stays attached, for its pictures and formatting."""
        data, limit = item.content(), self._budget.rtf_body_bytes
        if not data.startswith(b"{\\rtf"):
            return
        self._budget.rtf_body_bytes -= min(len(data), limit)
        contents.is_cut |= len(data) > limit
        rich = read_rtf(data[:limit])
        subtype = "html" if rich.is_html else "plain"
        inner = self._nested(text_part(rich.text.encode(), subtype, "utf-8"), depth + 1)
        contents.plain, contents.formatted = inner.plain, inner.formatted
        contents.items += inner.items
        contents.opened.add(item.part.number)

    def _read_text(self, source: bytes, structure: mime.Structure, part: mime.Part) -> Contents:
        """Return the contents of a message that consists of a single text part."""
        number = self._next_number
        self._next_number += 1
        item = Item(source, evolve(part, number=number) if number else part)
        return Contents(structure.headers, [item], [item], items=[item], is_cut=structure.is_cut)

    def _add_attachment(self, contents: Contents, item: Item, depth: int) -> None:
        part = item.part
        if part.content_type in (MESSAGE, *_HEADER_SECTIONS, TNEF, SMIME, UNSPLIT):
            size = 0 if _is_read_in_place(part) else part.end - part.start
            budget = self._budget
            if depth < MAX_NESTING and not budget.is_used_up and size <= budget.copied_bytes:
                budget.copied_bytes -= size
                self._open(contents, item, depth + 1)
                return
            contents.is_cut = True
        contents.attachments.append(item)
        if _is_shown_file(item, contents):
            contents.enclosed.append((item, Contents(Headers(()), [item], [item])))

    def _open(self, contents: Contents, item: Item, depth: int) -> None:
        """Unpack a container part, such as winmail.dat or signed S/MIME, and add its parts."""
        part = item.part
        if part.content_type == TNEF:
            converted = tnef.to_mime(item.content(), self._budget.rtf_bytes)
            if converted is not None:
                self._budget.rtf_bytes -= converted.rtf_bytes
                inner = self._nested(converted.message, depth)
                _merge(contents, item, inner, self._budget)
                if converted.is_complete and not inner.is_cut:
                    return
        elif part.content_type == SMIME:
            data = item.content()
            contents.is_encrypted |= smime.is_encrypted(data) and _is_whole_message(part)
            signed = smime.signed_content(data)
            # Other signed files, such as invoices, contain no MIME entity.
            if signed is not None and _is_entity(signed, part):
                contents.is_signed = True
                _merge(contents, item, self._nested(signed, depth), self._budget)
                return
        elif part.content_type == UNSPLIT:
            inner = self._nested(converted_parts.to_mime(item.source, part), depth)
            _merge(contents, item, inner, self._budget)
            return
        else:
            if _is_read_in_place(part):
                inner = self._nested(item.source, depth, part.start, part.end)
            else:
                inner = self._nested(part_types.with_line_feeds(item.content()), depth)
            contents.enclosed.append((item, inner))
            contents.opened.add(part.number)
        contents.attachments.append(item)

    def _nested(
        self, source: bytes, depth: int, start: int = 0, end: int | None = None
    ) -> Contents:
        return self.read(source, mime.parse(source, start, end, self._budget), depth)


def _is_rtf_body(part: mime.Part) -> bool:
    """Return whether a part is the message's text. readpst gives it the name `rtf-body.rtf`."""
    if part.filename or part.disposition == "attachment":
        return part.filename == "rtf-body.rtf"
    return part.content_type in ("text/rtf", "application/rtf")


def _is_blank(item: Item) -> bool:
    if item.part.end - item.part.start > _MAX_BLANK_BYTES:
        return False
    content = item.content().decode("latin-1")
    return not (
        html.as_text(content) or "<img" in content.lower() if item.is_html else content.strip()
    )


def _is_read_in_place(part: mime.Part) -> bool:
    return part.content_type == MESSAGE and method_of(part.encoding) == "none"


def _is_whole_message(part: mime.Part) -> bool:
    """Return whether a part is an S/MIME message, not a signed or encrypted file (RFC 8551, 3.2.1)."""
    return part.filename.lower() in ("", "smime.p7m") or "smime-type" in part.parameters


def _is_entity(signed: bytes, part: mime.Part) -> bool:
    headers, body = parse_headers(signed)
    if part.filename.lower() in ("", "smime.p7m"):
        return bool(body) or b"\x00" not in signed[:1000]
    return headers.raw("content-type") is not None


def _is_shown_file(item: Item, contents: Contents) -> bool:
    part = item.part
    if _REPORTS.fullmatch(part.content_type):
        return True
    if part.content_type == UNKNOWN and not part.filename and part.disposition != "attachment":
        return not contents.plain and part_types.is_text(item.source, part)
    if _DETACHED_TEXT.fullmatch(part.filename) and part.content_type in BODY_TYPES:
        return not _is_blank(item)
    # RFC 2183, 2.1
    is_text = part.content_type in (*BODY_TYPES, "text/x-diff", "text/x-patch", "text/markdown")
    return is_text and part.disposition == "inline" and not part.content_id


def _merge(outer: Contents, container: Item, inner: Contents, budget: Budget) -> None:
    """Merge the contents found inside a container part into the `outer` contents."""
    outer.opened |= inner.opened | {container.part.number}
    outer.items += inner.items
    outer.attachments += inner.attachments
    outer.enclosed += inner.enclosed
    outer.is_signed |= inner.is_signed
    outer.is_encrypted |= inner.is_encrypted
    outer.is_cut |= inner.is_cut
    if container.part.content_type == TNEF and budget.compared_chars > 0:
        # Outlook usually sends the same text without formatting next to winmail.dat.
        own, packed = _words(outer.plain, budget), _words(inner.plain, budget)
        if packed and own <= packed and not outer.has_html:
            outer.formatted = inner.formatted
            outer.plain = outer.plain if own == packed else inner.plain
            return
        if packed <= own:
            return
    for texts, added in ((outer.plain, inner.plain), (outer.formatted, inner.formatted)):
        later = (
            position
            for position, each in enumerate(texts)
            if each.source is container.source and each.part.start > container.part.start
        )
        at = next(later, len(texts))
        texts[at:at] = added


def _words(texts: list[Item], budget: Budget) -> set[str]:
    found: set[str] = set()
    remaining = _COMPARED_CHARS
    for each in texts:
        if remaining > 0:
            found.update(re.findall(r"\w+", each.plain_text(remaining)))
            size = each.part.end - each.part.start + _TEXT_OVERHEAD_CHARS
            budget.compared_chars -= min(size, remaining)
            remaining -= size
    return found


def _is_enriched(part: mime.Part) -> bool:
    return (part.headers.raw("content-type") or b"").lower().startswith(b"text/enriched")


def _without_commands(enriched: str) -> str:
    """Convert text/enriched to plain text (RFC 1896). A single line break becomes a space."""
    text = re.sub(r"\n(\n*)", lambda breaks: breaks[1] or " ", enriched)
    commands = r"(?i)<(<)|<param>[^<]*+</param>|</?[a-z0-9-]{1,60}>"
    return re.sub(commands, lambda command: command[1] or "", text)
