"""Recognizes the forwarded copy of a message that has already been fetched from another account.

A fetched message is delivered with a token that its copies share. A copy that gets this token is a repeated
delivery, for as long as the mailbox keeps its idempotency marks.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable
from contextlib import aclosing
from typing import Final

from attrs import evolve

from penncloud.services.base.rights import Edit
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.cells import PLACES
from penncloud.services.mail.mailbox.folders import JUNK
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.mailbox.threads import find_threaded
from penncloud.services.mail.message.summary import Summary
from penncloud.services.mail.storage.bodies import Bodies, NoSuchMessage

# Some scripts use one Message-ID for all their mail.
_COMPARED_FIELDS: Final = ("from", "to", "cc", "subject", "content-type")
_EMPTY_LINE: Final = re.compile(rb"\n\r?\n")


class _ContentDigest:
    """Hashes what copies of a message share: the author's main header fields, and the whole body."""

    def __init__(self, summary: Summary) -> None:
        fields = [summary.headers.text(each) for each in _COMPARED_FIELDS]
        self._hash = hashlib.sha256(ascii((summary.message_id, summary.sent, fields)).encode())
        self._header_tail: bytes | None = b""  # None in the body

    def add(self, piece: bytes) -> None:
        if self._header_tail is not None:
            header, *body = _EMPTY_LINE.split(self._header_tail + piece, maxsplit=1)
            self._header_tail = None if body else header[-2:]
            piece = b"".join(body)
        self._hash.update(piece)

    @property
    def token(self) -> str:
        return f"fetched-{self._hash.hexdigest()[:40]}"


def fetched_token(summary: Summary, pieces: Iterable[bytes]) -> str:
    """Return the token of a fetched message that has a Message-ID."""
    digest = _ContentDigest(summary)
    for piece in pieces:
        digest.add(piece)
    return digest.token


async def stored_token(summary: Summary, bodies: Bodies, body_id: str) -> str:
    """Return the `fetched_token` of a stored message. Raises NoSuchMessage."""
    digest = _ContentDigest(summary)
    async with aclosing(bodies.read(body_id)) as pieces:
        async for piece in pieces:
            digest.add(piece)
    return digest.token


async def is_in_junk(mailbox: Mailbox[Edit], body_id: str) -> bool:
    """Return whether a received message is in Junk, where it does not stand for its copies."""
    return await mailbox.row.has_any(PLACES.under(body_id).under("i").under(JUNK))


async def repeat_if_fetched(
    mailbox: Mailbox[Edit], bodies: Bodies, entry: NewEntry, own_domains: Iterable[str]
) -> NewEntry:
    """Return the entry, with the token of its fetched copy if there is one.

    Mail is looked up only if it may have been forwarded, so that most deliveries need no read. Its body is
    read only if the mailbox knows its Message-ID.
    """
    summary = entry.summary
    if not (entry.evidence and summary.message_id and _may_be_forwarded(summary, own_domains)):
        return entry
    if summary.message_id not in await find_threaded(mailbox.row, [summary.message_id]):
        return entry
    try:
        token = await stored_token(summary, bodies, entry.id)
    except NoSuchMessage:
        return entry
    first = await mailbox.additions.delivered.get(token)
    if first is None or await is_in_junk(mailbox, first):
        return entry
    return evolve(entry, token=token, token_is_digest=False)


def _may_be_forwarded(summary: Summary, own_domains: Iterable[str]) -> bool:
    """Return whether a server before ours has received a message that does not name us in To or Cc."""
    hops = sum(name == "received" for name, _ in summary.headers.fields)
    named = f"{summary.headers.text('to')} {summary.headers.text('cc')}".lower()
    return hops > 1 and not any(f"@{each}" in named for each in own_domains)
