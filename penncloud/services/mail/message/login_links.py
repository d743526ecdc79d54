"""Removes the secrets of private links, such as login links, from replies to system mail. No I/O.

A mail with such a link has a mark in its Message-ID. Mail clients repeat that in the header of a reply.
Providers such as Amazon SES replace the Message-ID, so the address in Reply-To has a tag as well.
"""

from __future__ import annotations

import quopri
import re
from base64 import encodebytes
from collections.abc import Iterable
from functools import cache
from typing import Final

from penncloud.services.formats.addresses import Address
from penncloud.services.mail.message import mime
from penncloud.services.mail.message.headers import decode_text
from penncloud.services.mail.message.transfer_encodings import method_of

# The texts of a reply come before its attachments. Only this much of it is held in memory.
MAX_CLEANED_BYTES: Final = 1024 * 1024

REPLY_TAG: Final = "+via-cloud"

_MARK: Final = ".private-link"
_PROGRAM: Final = re.compile(r"(?i)(?:^|<)(?:postmaster|mailer-daemon)@")
_FORWARD: Final = re.compile(r"(?i)\b(?:fwd?|wg|tr|rv|转发)\s*[:\uff1a]")
_REPLY_FIELD: Final = re.compile(rb"(?is)(?:in-reply-to|references)[ \t]*:(.*)")
# Mail clients break a long link anywhere, and quote each of its lines.
_BREAK: Final = rb"(?:[\s>]|&gt;|<w?br ?/?>){0,12}+"
# Link scanners of providers put the whole link into a parameter of their own.
_EQUALS: Final = rb"(?:=|%3D|-3D|&#61;|&#x3D;)"
_HEX: Final = rb"[0-9a-f]"
_CODE_GROUP: Final = [rb"[a-z2-9]"] * 4
# A pattern for each character of the secrets, by their parameters. Links to other sites must stay.
_SHAPES: Final = {
    b"code": [*_CODE_GROUP, b"-"] * 3 + _CODE_GROUP,
    b"token": [_HEX] * 48,
    b"receipt": [_HEX] * 24 + [rb"\."] + [_HEX] * 24,
}
_MAX_SECRETS: Final = 20
_MAX_PARTS: Final = 50


def _with_breaks(text: bytes) -> bytes:
    """Return a regex that matches a string even if line breaks are inserted anywhere in it."""
    return _BREAK.join(re.escape(bytes([each])) for each in text)


@cache
def _parameters() -> re.Pattern[bytes]:
    """Return the pattern for the parameters of private links. The group that matches is the secret."""
    patterns = (
        _BREAK.join([_with_breaks(name), _EQUALS, b"(%b)" % _BREAK.join(shape)])
        for name, shape in _SHAPES.items()
    )
    return re.compile(rb"(?i)(?:%b)(?!%b)" % (b"|".join(patterns), _HEX))


def mark_for(text: str) -> str:
    """Return the marker to put before the @ of the Message-ID if the text has a private link, or ""."""
    return _MARK if _parameters().search(text.encode(errors="replace")) else ""


def has_mark(fields: str) -> bool:
    """Return whether header fields name the Message-ID of a mail with a private link."""
    return f"{_MARK}@" in fields.lower()


def may_lack_mark(sender: str, subject: str) -> bool:
    """Return whether a message may be system mail that has lost its mark, or a bounce or forward of it."""
    return bool(_PROGRAM.search(sender) or _FORWARD.search(subject))


def has_secrets(message: bytes) -> bool:
    """Return whether a message, or its beginning, has a private link or names a mail with one."""
    return (
        has_mark(message.decode("latin-1")) or without_secrets(message, is_complete=True) != message
    )


def is_reply_to_link(fields: Iterable[bytes], recipients: Iterable[Address]) -> bool:
    """Return whether a message with these headers may be a reply to a mail with a private link."""
    names = (each.local.lower() for each in recipients)
    is_to_sender = any(each == "postmaster" or each.endswith(REPLY_TAG) for each in names)
    return is_to_sender or any(map(_has_mark, fields))


def _has_mark(field: bytes) -> bool:
    found = _REPLY_FIELD.match(field)
    if found is None:
        return False
    mark = f"{_MARK}@"
    return mark.encode() in found[1].lower() or mark in decode_text(found[1]).lower()


def without_secrets(message: bytes, *, is_complete: bool, is_attached: bool = False) -> bytes:
    """Return a message, or its beginning, with the secrets of the links in its texts replaced."""
    parts = mime.parse(message, budget=mime.Budget(_MAX_PARTS)).parts
    # The last part may continue after the beginning.
    for part in reversed(parts if is_complete else parts[:-1]):
        is_original = part.content_type == "message/rfc822" and not is_attached
        if not (is_original or part.content_type.startswith("text/")):
            continue
        old = mime.decode(message[part.start : part.end], part.encoding)
        if is_original:
            new = without_secrets(old, is_complete=True, is_attached=True)
        else:
            new = _replace_secrets(old)
        if new != old:
            message = message[: part.start] + _encode(new, part.encoding) + message[part.end :]
    return message


def _replace_secrets(text: bytes) -> bytes:
    quoted = dict.fromkeys(b"".join(groups) for groups in _parameters().findall(text))
    for secret in list(quoted)[:_MAX_SECRETS]:
        text = text.replace(secret, b"removed")
        # The mail to a guest also shows the code without its link.
        text = text.replace(re.sub(_BREAK, b"", secret), b"removed")
    return text


def _encode(text: bytes, encoding: str) -> bytes:
    if method_of(encoding) == "base64":
        return encodebytes(text).replace(b"\n", b"\r\n")
    if method_of(encoding) == "quoted-printable":
        return quopri.encodestring(text.replace(b"\r\n", b"\n")).replace(b"\n", b"\r\n")
    return text
