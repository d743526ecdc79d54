"""Reports failed forwarding to whoever set it up, and returns the message to the forwarding mailbox.

Reports go to the mailbox's user, or to the postmaster for aliases and groups. Nobody else may learn the
address behind a forward. What a user gets here is not forwarded, and reports have no sender, so there is no
loop.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import AsyncIterator, Sequence
from contextlib import aclosing, suppress
from typing import Final, Literal

from attrs import evolve, frozen

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import Listed, speaking, tr, translate
from penncloud.services.base.idempotency import day_of
from penncloud.services.formats.addresses import Address, NamedAddress, parse_address
from penncloud.services.mail.delivery.local_delivery import LocalDelivery, RecipientsLeft
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.references import mailbox_reference
from penncloud.services.mail.message.automatic import REPLIED_FIELDS
from penncloud.services.mail.message.compose import OutgoingMessage, compose
from penncloud.services.mail.message.headers import clean_text
from penncloud.services.mail.message.summary import HEAD_BYTES, Summary, summarize
from penncloud.services.mail.queue.items import Forward, Item, Recipient
from penncloud.services.mail.sending.outbox import Outbox
from penncloud.services.mail.settings.mail_settings import read_settings
from penncloud.services.mail.storage.bodies import NoSuchMessage
from penncloud.smtp.explanations import explanation
from penncloud.smtp.outgoing import LOOP_STATUS

Action = Literal["failed", "delayed"]

MAIL_SYSTEM: Final = tr("Mail Delivery System")
_ONCE_A_DAY: Final = tr("Further messages that meet the same problem today are not reported.")
_MAX_REPLY_CHARS: Final = 600
_MAX_BOUNCE_LINES: Final = 20
_ACTION: Final = re.compile(rb"(?im)^action:[ \t]*(failed|delayed|delivered|relayed|expanded)\b")
_CAUSE: Final = re.compile(
    rb"(?im)^(?:final-recipient|diagnostic-code|x-failed-recipients):.*(?:\n[ \t].*){0,5}"
)
_DAEMON: Final = re.compile(r"(?i)mailer.daemon|post_?master|mail.delivery.(?:sub)?system")
# Only at the beginning, because a bounce can repeat the subject of our mail.
_DELAY_SUBJECT: Final = re.compile(
    r"(?i)(?:(?:mail )?delivery (?:status notification\W+)?)?(?:warning|delay)"
)
_BOUNCE_SUBJECT: Final = re.compile(r"(?i)undeliver|returned mail|(mail )?delivery fail|failure")


@frozen
class ForwardFailures:
    """Handles failures of forwarded mail. Methods are idempotent, and raise Unavailable."""

    _environment: Environment
    _delivery: LocalDelivery
    _outbox: Outbox

    async def report(
        self, item: Item, forward: Forward, recipients: Sequence[Recipient], action: Action
    ) -> None:
        """Report the result of our own attempts to forward a message."""
        address = forward.via[-1]
        causes = [
            Listed.of((each.address, explanation(each.remote, each.reply)), ": ")
            for each in recipients
        ]
        with suppress(NoSuchMessage):
            summary = await self._summarize(item.message_id)
            user = await self._user_at(address)
            if user and await self._has_space(user, 0 if forward.has_copy else summary.size):
                if action == "failed" and not forward.has_copy:
                    await self._keep(user, item, is_external=not forward.is_own)
                ending = (
                    tr(
                        "It was delivered to your mailbox here. Check the address in your mail settings."
                    )
                    if action == "failed"
                    else tr(
                        "Delivery is retried for several days. If all attempts fail, the "
                        "message is in your mailbox here."
                    )
                )
                which = tr(
                    "The message is “{subject}” from {sender}.",
                    subject=summary.subject,
                    sender=summary.sender,
                )
                text = Listed.of((which, ending), " ")
                token = _token(action, item.id, *sorted(each.address for each in recipients))
                await self._add(
                    user, token, await self._notice(user, address, action, causes, text)
                )
                return
        await self._report_daily(address, item.domain, action, causes)

    async def take_back(
        self, item: Item, forward: Forward, result: Recipient, *, tells_sender: bool
    ) -> bool:
        """Store locally a message that the old server refuses. Return whether that counts as delivered.

        It goes to the recipient's mailbox here. Without one, it goes to the administrators, unless its sender
        is told. A recipient for whom the old server sends mail back reads it here already.
        """
        addresses = self._delivery.addresses
        is_notice = forward.is_own and not item.sender  # A report about it could fail in turn.
        owners = await self._owners_here(result.address, forward)
        if tells_sender or is_notice:  # Otherwise nobody would learn what a full mailbox misses.
            owners = [each for each in owners if await self._has_space(each, 0)]
        reads_here = result.status == LOOP_STATUS or not await addresses.old_system.server()
        has_arrived = bool(owners) and reads_here
        is_reported = not (has_arrived or tells_sender or is_notice)
        if is_reported and not owners:
            owners = (await addresses.administrators()).owners
        with suppress(NoSuchMessage):
            for owner in owners:
                await self._keep(owner, item, is_external=not forward.is_own)
        if is_reported:
            kept = tr(
                "The message is in the mailbox of {owners} here.",
                owners=Listed.of(map(addresses.renamed.username, owners), ", "),
            )
            text = Listed.of((kept, _ONCE_A_DAY), " ")
            causes = [explanation(result.remote, result.reply)]
            notice = await self._notice("postmaster", result.address, "failed", causes, text)
            token = _token("old", *owners, str(day_of(self._environment.now())))
            await self._outbox.send_notice(Address("postmaster", addresses.domain), notice, token)
        return has_arrived

    async def _owners_here(self, old_address: str, forward: Forward) -> list[str]:
        """Return the owners for whom a message to the old server was meant."""
        addresses = self._delivery.addresses
        written = parse_address(forward.via[-1])
        here = await addresses.resolve(written)
        found = await addresses.divert(written, here)
        pairs = zip(found.not_moved, found.old_addresses, strict=True)
        owners = [each.user for each, address in pairs if address == old_address]
        if not owners:  # The mark is gone, or there was none.
            is_personal = len(here.owners) == 1
            owners = (
                here if is_personal else await addresses.resolve(parse_address(old_address))
            ).owners
        return owners

    async def take_bounce(self, address: str, bounce: NewEntry) -> bool:
        """Handle mail to the return address of a message that `address` has forwarded.

        Return whether the sender of that message needs to know that it has not arrived.
        """
        head = await self._delivery.bodies.read_all(bounce.id, HEAD_BYTES)
        has_failed = reports_failure(head, bounce.summary)
        user = await self._user_at(address)
        if user and await self._has_space(user, bounce.summary.size):
            async with aclosing(self._delivery.bodies.read(bounce.id)) as content:
                await self._add(user, _token("bounce", bounce.token), content, is_external=True)
        elif has_failed:
            lines = _CAUSE.findall(head)[:_MAX_BOUNCE_LINES]
            causes = [" ".join(each.decode(errors="replace").split()) for each in lines]
            causes.append(tr("Reported by {sender}", sender=bounce.summary.sender))
            await self._report_daily(address, "", "failed", causes)
        if has_failed and user:
            return not (await read_settings(self._delivery.mailbox(user))).forwarding.keep_copy
        return has_failed

    async def _report_daily(
        self, address: str, domain: str, action: Action, causes: Sequence[str]
    ) -> None:
        """Report only the causes, once a day, to the postmaster or to a user whose mailbox is full."""
        token = _token(action, address, domain, str(day_of(self._environment.now())))
        text: str = _ONCE_A_DAY
        if user := await self._user_at(address):
            full = tr("Your mailbox here could not take the message, and may be full.")
            text = Listed.of((full, text), " ")
            await self._add(user, token, await self._notice(user, address, action, causes, text))
        else:
            postmaster = Address("postmaster", self._delivery.domain)
            notice = await self._notice(postmaster.local, address, action, causes, text)
            await self._outbox.send_notice(postmaster, notice, token)

    async def _user_at(self, address: str) -> str:
        name = address.rpartition("@")[0]
        return name if await self._delivery.addresses.is_enabled(name) else ""

    async def _has_space(self, user: str, size_bytes: int) -> bool:
        destination = await self._delivery.addresses.resolve(Address(user, self._delivery.domain))
        return await self._delivery.has_space(destination, size_bytes)

    async def _keep(self, user: str, item: Item, *, is_external: bool) -> None:
        """Put a message whose forwarding failed into the user's mailbox, unless it is already there.

        The body is copied, because the delivery may just be releasing the mailbox's reference.
        """
        if not await self._delivery.mailbox(user).references.has("inbox", item.message_id):
            token = _token("kept", item.message_id)
            async with aclosing(self._delivery.bodies.read(item.message_id)) as content:
                await self._add(user, token, content, item.sender, is_external=is_external)

    async def _add(
        self,
        user: str,
        token: str,
        content: AsyncIterator[bytes],
        sender: str = "",
        *,
        is_external: bool = False,
    ) -> None:
        bodies, reference = self._delivery.bodies, mailbox_reference("inbox", user)
        writer = await bodies.open()
        async for piece in content:
            await writer.write(piece)
        await writer.finish([reference])
        summary = evolve(await self._summarize(writer.message_id), is_external=is_external)
        try:
            await self._delivery.deliver(
                [user], NewEntry(token, writer.message_id, summary, sender)
            )
        except RecipientsLeft:
            await bodies.release(writer.message_id, reference)
        await writer.settle()

    async def _summarize(self, message_id: str) -> Summary:
        bodies = self._delivery.bodies
        head, body = await bodies.read_all(message_id, HEAD_BYTES), await bodies.find(message_id)
        summary: Summary = await self._environment.run_in_thread(summarize, head, body.size)
        return summary

    async def _notice(
        self, to: str, address: str, action: Action, causes: Sequence[str], text: str
    ) -> AsyncIterator[bytes]:
        domain = self._delivery.domain
        with speaking(await self._delivery.addresses.locale_of(Address(to, domain))):
            subject = translate(
                tr("Forwarding of mail for {address} has failed", address=address)
                if action == "failed"
                else tr("Forwarding of mail for {address} is delayed", address=address)
            )
            lines = "".join(f"  {clean_text(translate(x)[:_MAX_REPLY_CHARS])}\n" for x in causes)
            sender, text = translate(MAIL_SYSTEM), translate(text)
        message = OutgoingMessage(
            sender=NamedAddress(sender, f"mailer-daemon@{domain}"),
            to=(NamedAddress("", f"{to}@{domain}"),),
            subject=subject,
            text=f"{subject}:\n\n{lines}\n{text}\n",
            date=self._environment.now(),
            message_id=f"<{self._environment.entropy(16).hex()}@{domain}>",
            extra=REPLIED_FIELDS,  # RFC 3834, 5.2
        )
        return compose(message, "notice")


def reports_failure(head: bytes, summary: Summary) -> bool:
    """Return whether a message is a bounce, not a delay warning or auto-reply. Not all follow RFC 3464."""
    if actions := {each.lower() for each in _ACTION.findall(head)}:
        return b"failed" in actions
    if summary.report and summary.report.failed:
        return True
    if _DELAY_SUBJECT.match(summary.subject):
        return False
    return bool(_DAEMON.search(summary.sender) or _BOUNCE_SUBJECT.match(summary.subject))


def _token(*parts: str) -> str:
    return "forward-" + hashlib.sha256("\n".join(parts).encode()).hexdigest()[:32]
