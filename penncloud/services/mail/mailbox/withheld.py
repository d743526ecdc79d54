"""Keeps mail with private links, such as those of password resets, out of a mailbox that has delegates.

A withheld message has no entry and no body, but only the cells below. So no list, index, conversation or
protocol needs a filter, and none can show it. Only the owner's page of delegates and their export read it.

The mutation that adds a message requires that `DELEGATES` is as it was read. So a private one is either
withheld on arrival, or was there before a new delegate, whom `mail.delegation` admits after a search.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing
from functools import partial
from hashlib import sha256
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.base.records import BYTES, HEX, TEXT, json_of
from penncloud.services.base.rights import Edit, Manage
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS, Entry
from penncloud.services.mail.mailbox.delegates import DELEGATES
from penncloud.services.mail.mailbox.row import MailboxRow
from penncloud.services.mail.message import login_links
from penncloud.services.mail.storage.bodies import Bodies
from penncloud.store.table import SubOperation

_PIECE_BYTES: Final = 512 * 1024
# Twice as long as the longest-lived link that sets a password.
_VALID_LINKS_S: Final = 28 * 86_400


class PrivateLink(PennCloudError):
    """A message was not stored, because it would be withheld, and could then not be edited or sent."""

    def __init__(self) -> None:
        super().__init__(
            tr(
                "a message with a private link cannot be saved or scheduled while the mailbox"
                " has a delegate. Send it now, or remove the link"
            )
        )


class WithheldMessage(Stored, frozen=True):
    """A withheld message, with the folder and the flags that it gets when it returns.

    Its entry has an id of its own, because several copies can share a body.
    """

    folder: str
    flags: list[str]
    entry: Entry


WITHHELD: Final = MAILBOX_ROWS.columns(
    "withheld/ID", json_of(WithheldMessage), "a message that delegates must not see"
)
PIECES: Final = MAILBOX_ROWS.columns(
    "withheld-piece/ID/NUMBER", BYTES, "a part of its content", key=(TEXT, HEX)
)


def may_be_private(entry: Entry, now: float) -> bool:
    """Return whether the search in a mailbox has to read a message.

    It reads all mail whose links can still be valid, and of older mail what its header points to.
    """
    if entry.delivered > now - _VALID_LINKS_S or not entry.fields:
        return True
    return login_links.has_mark(entry.fields) or login_links.may_lack_mark(
        entry.sender, entry.subject
    )


@frozen
class Withholding:
    """Recognizes and stores the private mail of one mailbox. Every method raises Unavailable."""

    _row: MailboxRow[Edit]
    _bodies: Bodies

    async def is_private(self, id_: str) -> bool:
        """Return whether a message has a private link, or answers or forwards a message with one."""
        start = await self._bodies.read_all(id_, login_links.MAX_CLEANED_BYTES)
        return await self._row.environment.run_in_thread(partial(login_links.has_secrets, start))

    async def refuse_private(self, id_: str) -> None:
        """Raise PrivateLink if the mailbox would withhold a message."""
        if await self._row.get(DELEGATES) and await self.is_private(id_):
            raise PrivateLink

    async def store(self, message: WithheldMessage, copy: str) -> SubOperation:
        """Copy the content of a message. Return the operation that completes the withholding.

        `copy` tells it from the other messages with the same body.
        """
        id_, number = f"{message.entry.id}-{sha256(copy.encode()).hexdigest()[:12]}", 0
        async with aclosing(self._bodies.read(message.entry.id)) as pieces:
            async for piece in pieces:
                for start in range(0, len(piece), _PIECE_BYTES):
                    content = piece[start : start + _PIECE_BYTES]
                    await self._row.write([PIECES[id_, number].put(content)])
                    number += 1
        return WITHHELD[id_].put(replace(message, entry=replace(message.entry, id=id_)))


async def read_withheld(row: MailboxRow[Manage], id_: str) -> AsyncGenerator[bytes]:
    """Yield the content of a withheld message. Only the owner has the right `Manage`."""
    async for each in row.scan(PIECES.under(id_)):
        yield each.value
