"""Bounded parser for the MIME parts of a message.

`parse` reads the lines of a message once, however its multiparts are nested. A part is a byte range of the
message, so nothing is copied until its content is needed. Parts have the types that they declare;
`contents` corrects them for readers.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from itertools import pairwise

from attrs import define, evolve, field, frozen

from penncloud.platform.scheduling.long_bytes import find_bytes
from penncloud.platform.text.charset_labels import codec_of
from penncloud.services.formats.mail_charsets import decode_bytes, header_charset
from penncloud.services.mail.message import transfer_encodings
from penncloud.services.mail.message.headers import (
    Headers,
    clean_text,
    decode_text,
    parse_headers,
    parse_parameters,
)

# Maximum depth of multiparts. A deeper multipart becomes one attachment.
MAX_DEPTH = 30
# Parts of one message; the last one contains everything that follows.
MAX_PARTS = 500
# Bytes of the header section of one part.
MAX_PART_HEADER_BYTES = 16 * 1024
# Lines of one message that are examined: those of header sections, and those that begin with "--".
MAX_LINES = 200_000
# Characters of an attachment's name.
MAX_NAME_CHARS = 150
# Bytes at the beginning of a text that are examined to find its character set.
_SAMPLE_BYTES = 8 * 1024

_OPAQUE = "application/octet-stream"
_TEXT_TYPES = ("text/plain", "text/html")
_FOOTER = re.compile(rb"\n(?:--|__)")
_META_CHARSET = re.compile(
    rb"""(?i)<(?:meta\s[^<>]*?charset|\?xml\s[^<>]*?encoding)\s*+=[\s"']*+([\w.:-]++)"""
)


@define
class Budget:
    """How many more parts and lines the parser may read in a message, including its attached messages."""

    parts: int = MAX_PARTS
    multiparts: int = MAX_PARTS
    lines: int = MAX_LINES

    @property
    def is_used_up(self) -> bool:
        return self.parts <= 0 or self.lines <= 0


@frozen
class Part:
    """One leaf of the MIME tree.

    `start` and `end` are the offsets of its encoded content, `header_start` is that of its header section.
    """

    number: int  # counted from 0 in the order of the message
    headers: Headers
    content_type: str
    charset: str
    encoding: str  # Content-Transfer-Encoding, in lower case
    disposition: str  # "attachment", "inline" or ""
    filename: str  # cleaned; empty when none was given
    content_id: str
    header_start: int
    start: int
    end: int
    parameters: Mapping[str, str] = field(factory=dict, hash=False)  # of Content-Type

    @property
    def is_attachment(self) -> bool:
        """Return whether the part is an attachment, not a part of the text."""
        if self.disposition == "attachment" or self.filename:
            return True
        return self.content_type not in _TEXT_TYPES

    @property
    def download_name(self) -> str:
        if self.filename:
            return self.filename
        ending = {
            "application/pdf": ".pdf",
            "message/delivery-status": ".txt",
            "message/disposition-notification": ".txt",
            "message/global": ".eml",
            "message/rfc822": ".eml",
            "text/calendar": ".ics",
            "text/html": ".html",
            "text/plain": ".txt",
            "text/rfc822-headers": ".txt",
        }
        kind, _, subtype = self.content_type.partition("/")
        if kind == "image":
            return f"image-{self.number + 1}.{subtype.partition('+')[0]}"
        return f"part-{self.number + 1}{ending.get(self.content_type, '.bin')}"


@frozen
class Multipart:
    """An inner node of the MIME tree."""

    headers: Headers
    content_type: str
    children: tuple[Part | Multipart, ...]
    header_start: int
    start: int
    end: int


@frozen
class Structure:
    """The headers and parts of a message. `root` is the MIME tree.

    `alternatives` has an entry for each multipart/alternative: the numbers of the parts with which its
    alternatives begin, and the number after its last part. `is_cut`: a limit was exceeded, so that some
    part contains others.
    """

    headers: Headers
    root: Part | Multipart
    parts: tuple[Part, ...]
    alternatives: tuple[tuple[int, ...], ...]
    is_cut: bool

    def texts(self, preferred: str) -> list[Part]:
        """Return the text parts to show, in order.

        Of each multipart/alternative only one alternative is shown: the last one with text of the
        `preferred` content type, otherwise the last one with any text.
        """

        def rank(alternative: tuple[int, int]) -> int:
            parts = self.parts[slice(*alternative)]
            types = {part.content_type for part in parts if not part.is_attachment}
            return 2 if preferred in types else 1 if types else 0

        hidden: set[int] = set()
        for bounds in self.alternatives:
            chosen = max(reversed(list(pairwise(bounds))), key=rank)
            hidden.update(set(range(bounds[0], bounds[-1])) - set(range(*chosen)))
        return [part for part in self.parts if not part.is_attachment and part.number not in hidden]

    @property
    def attachments(self) -> list[Part]:
        return [part for part in self.parts if part.is_attachment]


@define
class _Multipart:
    """A multipart whose end has not been found yet."""

    delimiter: bytes
    headers: Headers
    content_type: str
    header_start: int
    start: int
    children: list[Part | Multipart] = field(factory=list)
    first_parts: list[int] = field(factory=list)  # the number of the first part of each child


@define
class _Entity:
    """A part whose end has not been found yet, or the preamble of the innermost multipart."""

    headers: Headers
    content_type: str
    parameters: Mapping[str, str]
    header_start: int
    start: int
    is_multipart: bool = False


class _Parser:
    def __init__(self, message: bytes, start: int, stop: int, budget: Budget) -> None:
        self._message = message
        self._start = start
        self._stop = stop
        self._budget = budget
        self._charset = ""  # of the first part that has one
        self._parts: list[Part] = []
        self._alternatives: list[tuple[int, ...]] = []
        self._open: list[_Multipart] = []
        self._roots: list[Part | Multipart] = []
        self._levels: dict[bytes, int] = {}  # delimiter -> index in `_open`
        self._entity: _Entity | None = None
        self._is_cut = False

    def parse(self) -> Structure:
        headers, body = parse_headers(self._message, self._start, self._stop)
        self._begin(headers, self._start, body, "text/plain")
        at = body
        while self._open:
            start = find_bytes(self._message, b"\n--", at - 1, self._stop) + 1
            if not start:
                break
            self._budget.lines -= 1
            if self._budget.lines < 0:
                self._is_cut = True
                break
            at = self._line_end(start)
            line = self._message[start:at].rstrip()
            level = self._levels.get(line)
            is_last = level is None and line.endswith(b"--")
            if is_last:
                level = self._levels.get(line[:-2])
            if level is None:
                continue
            self._end(start, level)
            self._close(level + 1, self._before_delimiter(start))
            if is_last:
                self._close(level, at)
                continue
            if self._budget.parts <= 1:
                self._is_cut = True
                self._entity = _Entity(Headers(()), _OPAQUE, {}, start, start)
                break
            at = self._begin_part(at, self._open[level])
        self._end(self._stop)
        self._close(0, self._stop)
        if not self._message[self._start : body].isascii():
            fields = b"\n".join(value for _, value in headers.fields if not value.isascii())
            sample = self._message[body : min(body + _SAMPLE_BYTES, self._stop)]
            headers = evolve(headers, charset=header_charset(fields, self._charset, sample))
        parts, alternatives = tuple(self._parts), tuple(self._alternatives)
        return Structure(headers, self._roots[0], parts, alternatives, self._is_cut)

    def _begin_part(self, at: int, parent: _Multipart) -> int:
        """Read the headers of the part at `at`. Return the offset of its body."""
        parent.first_parts.append(len(self._parts))
        limit = min(at + MAX_PART_HEADER_BYTES, self._stop)
        headers, body = parse_headers(self._message, at, limit)
        is_digest = parent.content_type == "multipart/digest"
        self._begin(headers, at, body, "message/rfc822" if is_digest else "text/plain")
        return body

    def _begin(self, headers: Headers, at: int, body: int, default_type: str) -> None:
        self._budget.lines -= self._message.count(b"\n", at, body)
        given, params = parse_parameters(
            headers.raw("content-type") or default_type.encode(), self._charset
        )
        self._charset = self._charset or params.get("charset", "")
        content_type = given if re.fullmatch(r"[\w.+-]+/[\w.+-]+", given) else default_type
        boundary = params.get("boundary", "").rstrip()
        is_open = False
        if content_type.startswith("multipart/"):
            if boundary and (len(self._open) == MAX_DEPTH or self._budget.multiparts <= 0):
                self._is_cut = True
                content_type = _OPAQUE
            else:
                is_open = boundary != ""
                if is_open:
                    self._budget.multiparts -= 1
                    delimiter = b"--" + boundary.encode("utf-8", "replace")
                    self._levels[delimiter] = len(self._open)
                    self._open.append(_Multipart(delimiter, headers, content_type, at, body))
                content_type = "text/plain"  # if no delimiter follows
        self._entity = _Entity(
            headers=headers,
            content_type=content_type,
            parameters=params,
            header_start=at,
            start=body,
            is_multipart=is_open,
        )

    def _end(self, at: int, level: int = -1) -> None:
        """Finish the MIME part being parsed at offset `at`, where a boundary or the message's end is.

        `level` is that of the multipart whose boundary follows.
        """
        entity, self._entity = self._entity, None
        if level >= 0:
            at = self._before_delimiter(at)
        if entity is None:
            # The text after a multipart's last delimiter is no part, but belongs to the multipart.
            closed = self._siblings()[-1]
            self._siblings()[-1] = evolve(closed, end=max(closed.end, at))
            return
        if entity.is_multipart and level == len(self._open) - 1:
            return  # Ignore the text before the first part (RFC 2046, 5.1.1).
        self._budget.parts -= 1
        self._parts.append(_leaf(len(self._parts), entity, max(entity.start, at), self._charset))
        self._siblings().append(self._parts[-1])

    def _before_delimiter(self, at: int) -> int:
        """Return the offset before the line break that precedes a delimiter, and so belongs to it."""
        return at - (2 if self._message[at - 2 : at] == b"\r\n" else 1)

    def _siblings(self) -> list[Part | Multipart]:
        return self._open[-1].children if self._open else self._roots

    def _close(self, level: int, at: int) -> None:
        """Close the multiparts from `level` on, which end at `at`."""
        while len(self._open) > level:
            closed = self._open.pop()
            if closed.content_type == "multipart/alternative" and closed.first_parts:
                self._alternatives.append((*closed.first_parts, len(self._parts)))
            self._siblings().append(
                Multipart(
                    headers=closed.headers,
                    content_type=closed.content_type,
                    children=tuple(closed.children),
                    header_start=closed.header_start,
                    start=closed.start,
                    end=max([at, closed.start, *(each.end for each in closed.children[-1:])]),
                )
            )
        # If nested multiparts have the same boundary, the innermost gets the delimiters.
        self._levels = {each.delimiter: n for n, each in enumerate(self._open)}

    def _line_end(self, at: int) -> int:
        return self._message.find(b"\n", at, self._stop) + 1 or self._stop


def parse(
    message: bytes, start: int = 0, end: int | None = None, budget: Budget | None = None
) -> Structure:
    """Find the parts of the message from `start` to `end`. Offsets are those in `message`.

    Accepts any bytes.
    """
    return _Parser(message, start, len(message) if end is None else end, budget or Budget()).parse()


def _leaf(number: int, entity: _Entity, end: int, charset: str) -> Part:
    headers = entity.headers
    disposition, disposition_params = parse_parameters(
        headers.raw("content-disposition") or b"", charset
    )
    name = disposition_params.get("filename") or entity.parameters.get("name", "")
    encoding, _ = parse_parameters(headers.raw("content-transfer-encoding") or b"7bit")
    return Part(
        number=number,
        headers=headers,
        content_type=entity.content_type,
        charset=entity.parameters.get("charset", ""),
        encoding=encoding,
        disposition=disposition if disposition in ("attachment", "inline") else "",
        filename=clean_name(decode_text(name.encode("utf-8", "replace"))) if name else "",
        content_id=headers.text("content-id").strip("<> "),
        header_start=entity.header_start,
        start=entity.start,
        end=end,
        parameters=entity.parameters,
    )


def content(message: bytes, part: Part) -> bytes:
    """Return the decoded content of a part. Invalid characters of its encoding are ignored."""
    return b"".join(transfer_encodings.decoded(message, part.start, part.end, part.encoding))


def decode(data: bytes, encoding: str) -> bytes:
    """Decode the content of a part. `encoding` is its Content-Transfer-Encoding in lower case."""
    return b"".join(transfer_encodings.decoded(data, 0, len(data), encoding))


def decoded_size(message: bytes, part: Part) -> int:
    """Return the size of the decoded content, which is approximate for quoted-printable."""
    return transfer_encodings.decoded_size(message, part.start, part.end, part.encoding)


def text(message: bytes, part: Part, at_most: int) -> tuple[str, bool]:
    """Return the first `at_most` characters of a text part, and whether it was cut.

    Lines end in LF, and flowed lines are joined.
    """
    # Mailing lists append their footer without encoding it.
    is_base64 = transfer_encodings.method_of(part.encoding) == "base64"
    footer = _FOOTER.search(message, part.start, part.end) if is_base64 else None
    end = footer.start() if footer else part.end
    is_flowed = part.content_type == "text/plain" and _has(part, "format", "flowed")
    data = bytearray()
    is_cut = False
    for piece in transfer_encodings.decoded(
        message, part.start, end, part.encoding, is_flowed=is_flowed
    ):
        data += piece
        if len(data) > at_most * 4:
            del data[at_most * 4 :]
            is_cut = True
            break
    decoded = decode_bytes(bytes(data), _charset(part, data), is_cut=is_cut)
    decoded = decoded.replace("\r\n", "\n").replace("\r", "\n").replace("\x00", "")
    if is_flowed:
        decoded = transfer_encodings.join_flowed(decoded, deletes_space=_has(part, "delsp", "yes"))
    return decoded[:at_most], is_cut or len(decoded) > at_most


def _has(part: Part, parameter: str, value: str) -> bool:
    return part.parameters.get(parameter, "").lower().startswith(value)


def _charset(part: Part, data: bytearray) -> str:
    """Return the charset label of a text part. HTML may declare its own."""
    if part.content_type != "text/html" or codec_of(part.charset):
        return part.charset
    meta = _META_CHARSET.search(data, 0, _SAMPLE_BYTES)
    codec = codec_of(meta[1].decode()) if meta else ""
    # The element was found as ASCII, so the text cannot be UTF-16.
    return "" if codec.startswith(("utf-16", "utf-32")) else codec


def clean_name(name: str) -> str:
    """Return a safe file name: without path, control characters and direction overrides, and not too long."""
    last = re.split(r"[/\\]", clean_text(name).replace("\x00", ""))[-1]
    safe = re.sub(r'[<>:"|?*;]', "_", last).strip(" .")
    if len(safe) <= MAX_NAME_CHARS:
        return safe
    stem, dot, ending = safe.rpartition(".")
    if not dot or len(ending) > 10:
        return safe[:MAX_NAME_CHARS]
    return f"{stem[: MAX_NAME_CHARS - len(ending) - 1]}.{ending}"
