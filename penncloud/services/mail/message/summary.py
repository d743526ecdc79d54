"""Summaries of messages for the list of a mailbox, made from their first bytes."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from attrs import field, frozen

from penncloud.services.mail.message import contents, html, mime
from penncloud.services.mail.message.automatic import is_automatic
from penncloud.services.mail.message.headers import Headers, parse_date, select_fields
from penncloud.services.mail.message.invitation import CALENDAR_TYPES
from penncloud.services.mail.message.quotations import own_lines, without_attribution
from penncloud.services.mail.message.reports import Report, read_report

# Part of a message that is read: normal headers and the beginning of the text fit.
HEAD_BYTES = 64 * 1024
# Header fields that mail clients read for their lists of messages.
LISTED_FIELDS: Final = frozenset(
    {
        "from",
        "sender",
        "reply-to",
        "to",
        "cc",
        "bcc",
        "subject",
        "date",
        "message-id",
        "in-reply-to",
        "references",
        "content-type",
        "priority",
        "x-priority",
        "importance",
        "newsgroups",
        "lines",
        "list-post",
        "list-subscribe",
        "list-unsubscribe",
        "x-label",
        "x-original-to",
        "content-description",
    }
)
# If they are longer, they are read from the message.
_MAX_LISTED_BYTES: Final = 2000
_SUBJECT_CHARS = 300
_MAX_REFERENCES = 1000
_ADDRESSES_CHARS = 500
_SNIPPET_CHARS = 140
# Part of the text that is searched for the snippet. HTML mail often begins with style sheets.
_SNIPPET_SOURCE_CHARS = 20_000
# Summaries are made in the reactor's thread, so they get a smaller budget than pages.
_MAX_PARTS = 16
_MAX_RTF_BYTES = 4 * 1024
# Markdown, as the text versions of many newsletters have it. The end of a snippet can cut a link.
_LINK: Final = re.compile(r"!?\[([^][]*)\]\((?:https?:|mailto:|/)[^)]*(?:\)|…$)")
_EMPHASIS: Final = re.compile(r"(?<![\w*])(\*{1,3}|~~|`)(?=[^\s*.])(.+?)(?<=[^\s*])\1(?![\w*])")
_HEADING_OR_RULE: Final = re.compile(r"^# |(?<!\S)(?:#{2,6}|[-=_`]{3,})(?: |$)")


@frozen
class Summary:
    """Summary of a message.

    Message-IDs include their angle brackets. `is_external`: the message came from another mail server and has
    not passed DMARC, so its From field may be forged. `sent` is the time in the Date field, in Unix seconds.
    `fields` are the `LISTED_FIELDS` as they were received, decoded as latin-1, or "" if they are too long.
    `headers` are all fields, for filters and forwarding.
    """

    sender: str
    to: str
    subject: str
    snippet: str  # It detects duplicates, so all releases must derive it alike.
    size: int
    message_id: str
    in_reply_to: tuple[str, ...] = ()
    references: tuple[str, ...] = ()
    has_attachments: bool = False
    # From a program or a mailing list, which must not get automatic replies.
    is_automatic: bool = False
    is_external: bool = False
    has_calendar: bool = False  # It may be an invitation, or the answer to one.
    sent: float | None = None
    fields: str = ""
    headers: Headers = field(default=Headers(()), eq=False, repr=False)
    report: Report | None = None  # if it is a bounce, or the like
    preview: str | None = None  # `snippet` without the lines that introduce quotations


def parse_head(head: bytes) -> mime.Structure:
    """Parse the MIME structure of a message's beginning, for its summary and the spam filter."""
    return mime.parse(head[:HEAD_BYTES], budget=mime.Budget(_MAX_PARTS))


def summarize(head: bytes, size: int, structure: mime.Structure | None = None) -> Summary:
    """Summarize a message of `size` bytes that starts with `head`. Accepts any bytes.

    `structure` is the result of `parse_head`, if the caller has it.
    """
    structure = structure or parse_head(head)
    budget = contents.Budget(_MAX_PARTS, copied_bytes=2 * HEAD_BYTES, rtf_bytes=_MAX_RTF_BYTES)
    found = contents.read(head[:HEAD_BYTES], structure, budget)
    headers = structure.headers
    senders = headers.addresses("from", 1) or headers.addresses("sender", 1)
    to = ", ".join(str(shown) for shown in headers.addresses("to", 20))
    mixed = headers.raw("content-type") or b""
    references = headers.message_ids("references", _MAX_REFERENCES)
    del references[1:-19]  # Threads need the first message and the nearest ones.
    snippet, preview = _snippet_and_preview(found)
    return Summary(
        sender=str(senders[0])[:_ADDRESSES_CHARS] if senders else "",
        to=to[:_ADDRESSES_CHARS],
        subject=listed_subject(headers),
        snippet=snippet,
        preview=preview,
        size=size,
        message_id=message_id_of(headers),
        in_reply_to=tuple(headers.message_ids("in-reply-to", 5)),
        references=tuple(references),
        # Further parts may follow after the head.
        has_attachments=(size > len(head[:HEAD_BYTES]) and b"multipart/mixed" in mixed.lower())
        or _has_files(found),
        is_automatic=is_automatic(headers),
        # Our SMTP server adds Received above all other fields; messages written here begin with Date.
        is_external=any(name == "received" for name, _ in headers.fields[:1]),
        has_calendar=any(each.part.content_type in CALENDAR_TYPES for each in found.items),
        sent=parse_date(headers.text("date")),
        fields=_listed_fields(head, structure.root.start, size),
        headers=headers,
        report=read_report(head, structure),
    )


def shown_snippet(snippet: str) -> str:
    """Return a snippet for display, without Markdown and attribution. The stored one detects duplicates."""
    text = _HEADING_OR_RULE.sub("", _LINK.sub(r"\1", without_attribution(snippet)))
    return _EMPHASIS.sub(r"\2", text).strip()


def listed_subject(headers: Headers) -> str:
    return headers.text("subject")[:_SUBJECT_CHARS]


def message_id_of(headers: Headers) -> str:
    return next(iter(headers.message_ids("message-id")), "")


def _has_files(found: contents.Contents) -> bool:
    """Return whether there are attachments besides the images in the HTML."""
    ids = {each.part.content_id for each in found.attachments}
    if ids and "" not in ids:
        for item in found.formatted:
            ids -= html.embedded_images(item.text(HEAD_BYTES)[0])
    return bool(ids)


def _listed_fields(head: bytes, header_bytes: int, size: int) -> str:
    fields = select_fields(head[:header_bytes], LISTED_FIELDS, excluded=False)
    is_complete = header_bytes < len(head) or size <= len(head)
    return fields.decode("latin-1") if is_complete and len(fields) <= _MAX_LISTED_BYTES else ""


def _unquoted_lines(text: str) -> Iterator[str]:
    """Yield the first lines that are neither quoted nor empty, until they exceed a snippet."""
    chars = 0
    for raw in text.split("\n"):
        if not raw.startswith(">") and (line := " ".join(raw.split())):
            yield line
            chars += len(line)
            if chars > _SNIPPET_CHARS:
                return


def _snippet_and_preview(found: contents.Contents) -> tuple[str, str]:
    """Return the beginning of the text without quoted lines, and also without their attributions."""
    snippet = preview = ""
    for item in found.plain:
        text = item.plain_text(_SNIPPET_SOURCE_CHARS)
        snippet = " ".join((snippet, *_unquoted_lines(text))).lstrip()
        preview = " ".join((preview, *own_lines(text, _SNIPPET_CHARS))).lstrip()
        if min(len(snippet), len(preview)) > _SNIPPET_CHARS:
            break
    return _shortened(snippet), _shortened(preview)


def _shortened(text: str) -> str:
    return text[: _SNIPPET_CHARS - 1] + "…" if len(text) > _SNIPPET_CHARS else text
