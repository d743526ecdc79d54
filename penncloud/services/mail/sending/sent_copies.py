"""Stores the author's copy of a sent message. It alone names the Bcc recipients (RFC 5322, 3.6.3)."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import aclosing
from typing import Final

from attrs import evolve

from penncloud.services.base.rights import Edit
from penncloud.services.formats.addresses import parse_address_list
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.cells import SEEN
from penncloud.services.mail.mailbox.folders import SENT
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.mailbox.row import MailboxClosed
from penncloud.services.mail.message.compose import address_field
from penncloud.services.mail.message.headers import Headers
from penncloud.services.mail.message.summary import Summary
from penncloud.services.mail.queue.items import Item
from penncloud.services.mail.sharing.teamwork import mark_originals, record_sent
from penncloud.services.mail.storage.bodies import Bodies

_MAX_HIDDEN: Final = 100


async def keep_copy(mailbox: Mailbox[Edit], item: Item, summary: Summary, token: str) -> None:
    """Add a submission to the Sent folder of its author or group, once for each `token`.

    Without Bcc recipients, the copy shares the body that the recipients get.
    """
    sent = NewEntry(token, item.message_id, summary, reference="sent", flags=frozenset({SEEN}))
    if not item.bcc:
        await _add(mailbox, item, sent)
        return
    async with mailbox.storing(with_bcc(mailbox.bodies, item), "sent") as stored:
        own = evolve(sent, id=stored.id, summary=stored.summary)
        await _add(mailbox, item, own)
        await mailbox.references.release_unused("sent", own.id)  # if this is a repetition
    await mailbox.references.release_unused("sent", item.message_id)


def bcc_text(headers: Headers) -> str:
    """Return the addresses in a `Bcc` header, for `Item.bcc`."""
    return ", ".join(str(each) for each in headers.addresses("bcc", _MAX_HIDDEN) if each.address)


async def with_bcc(bodies: Bodies, item: Item) -> AsyncIterator[bytes]:
    """Yield a submitted message with its `Bcc` header."""
    bcc = address_field("Bcc", parse_address_list(item.bcc)) + b"\r\n" if item.bcc else b""
    async with aclosing(bodies.read(item.message_id)) as pieces:
        yield bcc + await anext(pieces)
        async for piece in pieces:
            yield piece


async def _add(mailbox: Mailbox[Edit], item: Item, sent: NewEntry) -> None:
    try:
        if item.group:
            await record_sent(mailbox, item.user, sent)
        else:
            await mailbox.additions.add(SENT, sent)
            await mark_originals(mailbox, sent.summary)
    except MailboxClosed:  # The author has left, but the message is still sent.
        await mailbox.references.release_unused("sent", sent.id)
