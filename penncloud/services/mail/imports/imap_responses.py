"""Parses the responses of other IMAP servers (RFC 3501, 7), including sloppy ones."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import UTC
from email.utils import parsedate_to_datetime
from typing import Final, TypeAlias

from attrs import frozen

from penncloud.services.mail.imports.source import Content, as_keywords

Value: TypeAlias = "bytes | Content | list[Value]"
Items: TypeAlias = dict[bytes, Value]

_TOKEN: Final = re.compile(rb'[()]|"(?:[^"\\]++|\\.)*+"?|[^ ()]+')
_ESCAPED: Final = re.compile(rb"\\(.)")
_FETCHED: Final = re.compile(rb"(\d{1,10}) +FETCH ", re.I)
_FETCHED_BY_UID: Final = re.compile(rb"(\d{1,10}) +UIDFETCH ", re.I)
# Flags, delimiter, and the name with or without quotes.
_LISTED: Final = re.compile(
    rb'LIST +\(([^)]{0,1000})\) +(?:"\\?(.?)"|NIL) +(?:"((?:[^"\\]++|\\.)*+)".*|(.+))', re.I
)
_SYSTEM_FLAGS: Final = frozenset({"\\Seen", "\\Answered", "\\Flagged", "\\Draft", "\\Deleted"})


@frozen
class Response:
    """An untagged IMAP response without its leading `*`. In `text`, `{SIZE}` stands for each literal."""

    text: bytes
    literals: Sequence[bytes | Content] = ()

    def values(self) -> list[Value]:
        """Parse the response into strings and lists. Numbers and NIL stay strings: they can be names too."""
        literals = iter(self.literals)
        lists: list[list[Value]] = [[]]
        for token in _TOKEN.findall(self.text):
            first = token[:1]
            if first == b"(":
                lists.append([])
                lists[-2].append(lists[-1])
            elif first == b")":
                del lists[max(1, len(lists) - 1) :]
            elif first == b'"':
                lists[-1].append(_unescaped(token[1:-1]))
            else:
                lists[-1].append(next(literals, token) if first == b"{" else token)
        return lists[0]

    def items(self) -> Items:
        """Return the name-value pairs at the end of a FETCH or STATUS response."""
        pairs = as_list(self.values()[-1])
        return {
            name.upper(): value
            for name, value in zip(pairs[::2], pairs[1::2], strict=False)
            if isinstance(name, bytes)
        }

    def is_a(self, name: bytes) -> bool:
        return self.text[: len(name) + 1].upper() == name + b" "

    def fetched_number(self) -> int:
        """Return the message's sequence number if this is a FETCH response, or else 0."""
        match = _FETCHED.match(self.text)
        return int(match[1]) if match else 0

    def fetched_uid(self) -> int:
        """Return the UID in a FETCH or UIDFETCH response (RFC 9586, 3.3), or 0."""
        if match := _FETCHED_BY_UID.match(self.text):
            return int(match[1])
        return as_number(self.items().get(b"UID")) if self.fetched_number() else 0

    def listed(self) -> tuple[set[str], str, bytes] | None:
        """Parse a LIST response into the folder's lower-case flags, delimiter and name."""
        match = _LISTED.fullmatch(self.text)
        if match is None:
            return None
        flags = set(match[1].decode("ascii", "replace").lower().split())
        name = match[4] if match[3] is None else _unescaped(match[3])
        literal = self.literals[0] if self.literals else None
        delimiter = (match[2] or b"").decode("latin-1")
        return flags, delimiter, literal if isinstance(literal, bytes) else name


def _unescaped(text: bytes) -> bytes:
    return _ESCAPED.sub(rb"\1", text) if b"\\" in text else text


def as_list(value: Value | None) -> list[Value]:
    return value if isinstance(value, list) else []


def as_strings(value: Value | None) -> list[bytes]:
    return [each for each in as_list(value) if isinstance(each, bytes)]


def as_number(value: Value | None) -> int:
    """Convert a response value to an integer, or return 0 if it is not a number."""
    return int(value) if isinstance(value, bytes) and value.isdigit() and len(value) < 19 else 0


def as_seconds(value: Value | None) -> float | None:
    """Return the Unix time of a date, or None if it is missing or impossible."""
    if not isinstance(value, bytes):
        return None
    try:
        date = parsedate_to_datetime(value.decode())
        return (date if date.tzinfo else date.replace(tzinfo=UTC)).timestamp()
    except ValueError, OverflowError, IndexError:
        return None


def as_flags(value: Value | None) -> frozenset[str]:
    names = [each.decode("utf-8", "replace") for each in as_strings(value)]
    keywords = as_keywords(name for name in names if not name.startswith("\\"))
    return keywords | ({name.title() for name in names} & _SYSTEM_FLAGS)


def header_fields(items: Items) -> bytes | None:
    """Return the headers in the response to a `HEADER.FIELDS` request."""
    # `Response.items` reads `BODY[HEADER.FIELDS (…)] TEXT` as two pairs, so TEXT has the name "]".
    fields = items.get(b"]")
    return fields if isinstance(fields, bytes) else None
