"""Delivers a fetched message to its owner's mailbox, through the spam filter and the filters.

The other provider has already accepted the message. So it gets no vacation reply, and is not
forwarded, which could cause a bounce or a loop.
"""

from __future__ import annotations

import re
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from attrs import evolve, frozen

from penncloud.platform.i18n import message_of, tr
from penncloud.services.base.blobs import skipping_lost
from penncloud.services.base.virus_scanner import ScanRefused
from penncloud.services.common import Common
from penncloud.services.formats.addresses import parse_address_list
from penncloud.services.mail.delivery.fetched_copies import fetched_token, is_in_junk, stored_token
from penncloud.services.mail.delivery.forwarding import is_looping
from penncloud.services.mail.delivery.local_delivery import LocalDelivery
from penncloud.services.mail.mailbox.additions import Evidence, NewEntry
from penncloud.services.mail.mailbox.cells import PLACES
from penncloud.services.mail.mailbox.references import mailbox_reference
from penncloud.services.mail.mailbox.threads import find_threaded
from penncloud.services.mail.message.summary import HEAD_BYTES, Summary, parse_head, summarize
from penncloud.services.mail.other_accounts.rows import ACCOUNT_ROWS, FETCHED, OtherAccount
from penncloud.services.mail.other_accounts.store import AccountStore
from penncloud.services.mail.storage.bodies import BodyWriter, NoSuchMessage
from penncloud.services.mail.trace.recorder import Traced
from penncloud.services.mail.trace.steps import Event

if TYPE_CHECKING:
    from penncloud.services.mail.imports.source import Content, SourceMessage

# The mailbox adds these headers itself.
_OUR_FIELD: Final = re.compile(rb"(?im)^(?:return-path|x-junk-reason)[ \t]*:.*\n(?:[ \t].*\n)*")
_EMPTY_LINE: Final = re.compile(rb"(?m)^\r?\n")


@frozen
class Arrivals:
    _common: Common
    _delivery: LocalDelivery
    _store: AccountStore

    async def take(self, owner: str, account: OtherAccount, message: SourceMessage) -> None:
        """Deliver a message once, or tell the owner why not. Raises QuotaExceeded, ScannerUnavailable."""
        if omission := message.omission:
            await self._report(owner, account, omission.position, omission.problem)
            self._record("refused", Traced(), owner, account, "Too large, or not readable")
            return
        row = ACCOUNT_ROWS.open(self._common.table, owner)
        mark = FETCHED[account.id, message.content.digest]
        if await row.get(mark) is not None:
            return
        try:
            await self._deliver(owner, account, message.content)
        except ScanRefused as error:
            await self._report(owner, account, message.position, message_of(error))
        await row.put(mark, self._common.environment.now())

    async def _deliver(self, owner: str, account: OtherAccount, content: Content) -> None:
        head, in_thread = content.head(), self._common.environment.run_in_thread
        structure = await in_thread(parse_head, head)
        summary = await in_thread(summarize, head, content.size, structure)
        evidence = Evidence(head, structure)
        traced = Traced.from_head("", head, "")
        token = await self._token(owner, summary, content)
        if await self._is_duplicate(owner, summary, token):
            self._record("duplicate", traced, owner, account, "Fetched from another account")
            return
        await self._common.quotas.check(owner, content.size)
        writer = await self._delivery.bodies.open()
        try:
            await self._write(writer, owner, content)
            if scanner := self._common.virus_scanner:
                await scanner.check(writer.read, writer.size, name=summary.subject, client=owner)
        except BaseException as error:
            if isinstance(error, ScanRefused):  # Its text has the subject.
                self._record("refused", traced, owner, account, "Did not pass the virus scan")
            await writer.abort()
            raise
        await writer.finish([mailbox_reference("inbox", owner)])
        entry = NewEntry(
            token=token,
            id=writer.message_id,
            summary=evolve(summary, size=writer.size, is_external=True),
            return_path=_return_path(summary),
            flags=frozenset({account.label}),
            evidence=evidence,
            delivered_to={owner: account.address},
        )
        self._record("received", Traced.of(entry), owner, account, "Fetched from another account")
        await self._delivery.deliver([owner], entry)
        await writer.settle()

    def _record(
        self, event: Event, message: Traced, owner: str, account: OtherAccount, detail: str
    ) -> None:
        trace, host = self._delivery.trace, account.servers.imap.host
        trace.record(event, message, account.address, detail, mailbox=owner, remote=host)

    async def _write(self, writer: BodyWriter, owner: str, content: Content) -> None:
        """Store a message behind our mark, so that none of its own headers seems to be ours."""
        await writer.write(f"X-Fetched-For: {self._mark(owner)}\r\n".encode())
        for number, piece in enumerate(content.pieces()):
            await writer.write(piece if number else _without_our_fields(piece))

    def _mark(self, owner: str) -> str:
        return f"{owner}@{self._delivery.domain}"

    async def _token(self, owner: str, summary: Summary, content: Content) -> str:
        """Return the token that copies share, unless there is no Message-ID or the first copy is in Junk."""
        if summary.message_id:
            in_thread = self._common.environment.run_in_thread
            token = await in_thread(fetched_token, summary, content.pieces())
            mailbox = self._delivery.mailbox(owner)
            first = await mailbox.additions.delivered.get(token)
            if first is None or not await is_in_junk(mailbox, first):
                return token
        return f"fetched-{content.digest}"

    async def _is_duplicate(self, owner: str, summary: Summary, token: str) -> bool:
        """Return whether the mailbox has received a message in another way, as by forwarding."""
        marks = (value for name, value in summary.headers.fields if name == "x-fetched-for")
        if self._mark(owner).encode() in map(bytes.strip, marks):
            return True  # The other account fetches from here.
        if not summary.message_id:
            return False
        row = self._delivery.mailbox(owner).row
        known = (await find_threaded(row, [summary.message_id])).get(summary.message_id)
        # A copy in Sent does not count: a mailing list may have sent the message back.
        if known is None or not await row.has_any(PLACES.under(known.id).under("i")):
            return False
        if await is_in_junk(self._delivery.mailbox(owner), known.id):
            return False
        if is_looping(summary, self._mark(owner)):
            return True
        bodies, in_thread = self._delivery.bodies, self._common.environment.run_in_thread
        with suppress(NoSuchMessage), skipping_lost():
            head = await bodies.read_all(known.id, HEAD_BYTES)
            other = await in_thread(summarize, head, len(head))
            return await stored_token(other, bodies, known.id) == token
        return False

    async def _report(self, owner: str, account: OtherAccount, position: str, cause: str) -> None:
        subject = tr("A message to {address} was not fetched", address=account.address)
        text = tr(
            "You can read this message only at the provider of {address}:\n\n{message}: {cause}",
            address=account.address,
            message=position,
            cause=cause,
        )
        await self._store.send_notice(owner, subject, text, f"{account.id} {position}")


def _return_path(summary: Summary) -> str:
    """Return the envelope sender. Without the header, a person's mail gets its author: "" means a bounce."""
    text = summary.headers.text("return-path")
    if not (text or summary.is_automatic or summary.report):
        text = summary.sender
    found = (each.address for each in parse_address_list(text, 1))
    return next((each for each in found if each.strip("@")), "")


def _without_our_fields(start: bytes) -> bytes:
    """Remove `_OUR_FIELD` from the first piece of a message. Some providers keep bare line feeds."""
    empty_line = _EMPTY_LINE.search(start)
    end = empty_line.end() if empty_line else len(start)
    return _OUR_FIELD.sub(b"", start[:end]) + start[end:]
