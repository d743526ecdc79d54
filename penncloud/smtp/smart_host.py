"""Sending through a smart host (a provider's relay).

Distinguishes refusals by the smart host itself from refusals of a recipient, and records the former for
administrators.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Final

from attrs import evolve

from penncloud.platform.config import Smtp
from penncloud.platform.dns.lookups import DnsClient
from penncloud.platform.environment import Environment
from penncloud.services.mail.addresses.notice_causes import return_address, ticket_in
from penncloud.services.mail.authentication.srs import is_rewritten
from penncloud.services.mail.queue.refusals import HostRefusals, Refused
from penncloud.services.mail.trace.redaction import without_subject
from penncloud.smtp.client import Reply, Transaction
from penncloud.smtp.explanations import without_links
from penncloud.smtp.idle_sessions import IdleSessions
from penncloud.smtp.relay import Relay
from penncloud.store.table import Table, Unavailable

# Amazon SES and others send no enhanced status codes, so their words have to tell.
_QUOTA: Final = re.compile(
    r"(?i)throttl|rate.?limit|too many (?:messages|e?mails)|too much mail|credits exceeded"
    r"|(?:send|daily|hourly|message|submission|relay).{0,23}(?:quota|limit) ?exce"
    r"|(?:reached|exceeded).{0,30}(?:sending (?:quota|limit)|(?:mails|messages) per (?:hour|day))"
    r"|number of allowed outgoing messages|only \d+ (?:e?mails|messages) per|your account reached"
)
_SENDER: Final = re.compile(
    r"(?i)not verified|send ?as ?denied|sender (?:address|identity)|not owned"
    r"|sender (?:verify failed|rejected)"
)
_LOGIN: Final = re.compile(
    r"(?i)relay(?:ing)? (?:(?:access )?denied|not permitted)|authentication (?:is )?required"
)
# The address or mailbox of the recipient, and the size of the message (RFC 3463).
_NOT_THE_HOST: Final = re.compile(r"[45]\.(?:1\.(?:[1-6]|10)|2\.[1-3]|3\.4|6\.\d+)")


def what_is_refused(reply: Reply) -> Refused | None:
    """Classify a smart host's refusal, such as "quota". Return None if it does not concern the host."""
    if reply.is_success or _NOT_THE_HOST.fullmatch(reply.status):
        return None
    if "relay quota" in reply.text.lower():
        return "quota"
    if reply.code == 552:  # Any other quota with this code is that of the recipient's mailbox.
        return None
    if reply.status[1:] == ".4.5" or _QUOTA.search(reply.text):
        return "quota"
    if reply.status in ("4.7.5", "4.7.8") or reply.code == 530 or _LOGIN.search(reply.text):
        return "login"
    if not reply.is_permanent:
        return None
    if reply.step == "MAIL" or _SENDER.search(reply.text):
        return "sender"
    if reply.step in ("greeting", "EHLO", "HELO"):
        return "login"
    if reply.step in ("DATA", "end of message") or reply.status.startswith("5.7."):
        return "message"
    return None


class OutgoingRelay(Relay):
    """The relay for mail to other domains, which goes through `smart_host` if that is set."""

    def __init__(
        self,
        environment: Environment,
        config: Smtp,
        dns: DnsClient,
        table: Table,
        domain: str,
        *,
        idle: IdleSessions | None = None,
    ) -> None:
        super().__init__(environment, config, dns, table, idle=idle)
        self._refusals = HostRefusals(table, environment)
        self._domain = domain

    async def send(self, domain: str, transaction: Transaction) -> dict[str, Reply]:
        replies = await super().send(domain, transaction)
        if not self._config.smart_host:
            return replies
        if not transaction.sender and _is_sender_refused(replies):
            # Amazon SES takes no null sender. An address whose mail is dropped prevents loops as well.
            transaction = evolve(transaction, sender=return_address(self._domain))
            replies = await super().send(domain, transaction)
        with suppress(Unavailable):  # Without its replies, the message would be sent again.
            await self._note(transaction, replies.values())
        if ticket_in(transaction.sender.rpartition("@")[0]) and _is_sender_refused(replies):
            # A host that ties senders to logins may take the null sender. The refusal stays noted,
            # because a bounce of this notice reaches nobody.
            second = await super().send(domain, evolve(transaction, sender=""))
            if not _is_sender_refused(second):
                replies = second
        return {recipient: _blaming_host(reply) for recipient, reply in replies.items()}

    async def _note(self, transaction: Transaction, replies: Collection[Reply]) -> None:
        sender = transaction.sender
        if any(each.is_success for each in replies):
            await self._refusals.note_success(self._shown(sender))
            return
        for reply in replies:
            if what := what_is_refused(reply):
                said = without_subject(reply.text, transaction.subject)
                text = without_links(f"{reply.code or reply.status} {said}")
                await self._refusals.note(what, self._shown(sender), reply.host, text)
                return

    def _shown(self, sender: str) -> str:
        """Return a sender address without its per-message tag, such as a `+suffix` or an SRS hash."""
        local, _, domain = sender.rpartition("@")
        if ticket_in(local) is not None:
            return return_address(domain)
        if is_rewritten(local):
            return f"{local[:5]}…@{domain}"
        return f"{local.partition('+')[0]}@{domain}" if sender else "<>"


def _is_sender_refused(replies: Mapping[str, Reply]) -> bool:
    return all(what_is_refused(each) == "sender" for each in replies.values())


def _blaming_host(reply: Reply) -> Reply:
    """Rewrite a smart host's refusal so that no mailing list counts it as a subscriber's bounce.

    Mail that exceeds a sending limit is retried later.
    """
    what = what_is_refused(reply)
    if what == "quota":
        return evolve(reply, code=0, status="4.4.5", text=f"Limit reached: {reply.text}")
    if what and reply.is_permanent and not reply.status.startswith("5.7."):
        return evolve(reply, status="5.7.1")
    return reply
