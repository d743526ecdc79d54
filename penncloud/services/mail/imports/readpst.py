"""Reads the output of `readpst`, which converts Outlook data files (PST) to these layouts.

    Lab.mbox                                     without options: all folders side by side
    STORE/Lab/mbox                               -r, -u
    .STORE.directory/.Lab.directory/Lab.mbox     -k
    STORE/Lab/1                                  -M
    STORE/Lab/1, 1-report.pdf                    -S: attachments are files of their own
    STORE/Lab/1.eml, 1.msg                       -e; -m also writes each message as MSG

If the name of an mbox file is taken, eight digits follow it.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from typing import Final

from attrs import evolve

from penncloud.services.formats.archives import File
from penncloud.services.formats.mail_charsets import decode_bytes
from penncloud.services.formats.media_types import media_type
from penncloud.services.formats.sources import Skipped, Unreadable
from penncloud.services.mail.imports.source import EMPTY_LINE, Content, SourceMessage, note_message
from penncloud.services.mail.message.converted_parts import file_part

_BOUNDARY: Final = re.compile(rb'boundary="(--boundary-LibPST-iamunique-\d+_-_-)"')
MESSAGE_NAME: Final = re.compile(r"\d+(\.eml)?")
_COMPANION_NAME: Final = re.compile(r"(\d+)(?:(\.msg)|-.+)", re.DOTALL)
# Random numbers, the time of the conversion, and the flag of read messages.
_CHANGING: Final = re.compile(
    rb'LibPST-iamunique-\d+|name="i\d+\.ics"|\nDTSTAMP:\w+\r|^Status: RO\r\n', re.MULTILINE
)
# Outlook's Content-IDs begin with the name of the file.
_IMAGE_LINK: Final = re.compile(rb"""cid:(([^\s"'<>@]+)[^\s"'<>]*)""")


def has_written(name: str, head: bytes) -> bool:
    """Return whether a mail file was written directly by readpst."""
    has_form = head.startswith(b'From "') or MESSAGE_NAME.fullmatch(name)
    return bool(has_form and _BOUNDARY.search(EMPTY_LINE.split(head, 1)[0]))


def find_companions(files: Iterable[File]) -> dict[str, list[File]]:
    """Return the files that are named like attachments or MSG copies, by their message's name."""
    found: dict[str, list[File]] = {}
    for file in sorted(files, key=lambda each: each.name):
        if match := _COMPANION_NAME.fullmatch(file.name):
            found.setdefault(match[1] + (".eml" if match[2] else ""), []).append(file)
    return found


def complete(
    message: SourceMessage, attachments: Sequence[File], max_bytes: int
) -> Iterator[SourceMessage]:
    """Yield a readpst message with its attachments reattached, and a digest stable across conversions.

    Warnings about what it lacks follow it.
    """
    if message.problem or message.note or message.digest:
        yield message
        return
    content = message.content
    text = b"".join(content.pieces())
    warnings: list[str] = []
    if attachments and (boundary := _BOUNDARY.search(text)):
        with closing(content):
            text, warnings = _attach(text, boundary[1], attachments, max_bytes)
        content = Content(max_bytes)
        content.write(text)
    yield evolve(
        message,
        content=content,
        date=None,  # The separator repeats the Date header, in local time without a zone.
        digest=hashlib.sha256(_CHANGING.sub(b"", text).rstrip()).hexdigest()[:32],
        former_digest=message.content.digest,
    )
    for warning in warnings:
        note = Skipped(message.position, warning, is_failure=False, is_warning=True)
        yield note_message(note, message.progress)


def _attach(
    text: bytes, boundary: bytes, attachments: Sequence[File], max_bytes: int
) -> tuple[bytes, list[str]]:
    """Return a message with the attachments that are readable and fit, and warnings."""
    warnings = []
    start, end, rest = text.rpartition(b"\r\n--%b--" % boundary)
    if not end:
        warnings.append("the message is cut off, and is imported without its end")
        start, end, rest = text, b"\r\n--%b--" % boundary, b"\r\n"
    room = max_bytes - len(start) - len(end) - len(rest)
    content_ids = {name: whole.decode("latin-1") for whole, name in _IMAGE_LINK.findall(text)}
    names = {each.name for each in attachments}
    parts = []
    for file in attachments:
        # A second attachment with the same name is `1-report.pdf-1`.
        first = re.sub(r"-\d+$", "", file.name)
        numbered = first if first in names else file.name
        raw_name = numbered.partition("-")[2].encode("utf-8", "surrogateescape")
        name, part = decode_bytes(raw_name, ""), b""
        content_id = content_ids.pop(raw_name, "")
        cause = f"it would be larger than {max_bytes:,} bytes"
        try:
            if file.size <= room:
                data = b"".join(file.read())
                part = b"\r\n--%b\r\n%b" % (
                    boundary,
                    file_part(data, name, media_type(name), content_id),
                )
        except Unreadable as error:
            cause = str(error)
        if 0 < len(part) <= room:
            parts.append(part)
            room -= len(part)
        else:
            warnings.append(f"the message is imported without its attachment {name}: {cause}")
    return b"".join((start, *parts, end, rest)) if parts else text, warnings
