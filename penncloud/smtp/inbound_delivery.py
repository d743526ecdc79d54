"""Delivery of received messages to the mailboxes of their recipients."""

from __future__ import annotations

import hashlib
import re
from codecs import BOM_UTF8
from collections.abc import Collection, Iterable, Mapping, Sequence
from email.utils import formatdate
from functools import partial
from typing import Any, Final

from attrs import evolve, frozen
from twisted.internet.defer import Deferred, DeferredLock, TimeoutError
from twisted.logger import Logger

from penncloud.platform.addresses import is_public
from penncloud.platform.cache import memoized
from penncloud.platform.dns.lookups import DnsClient, LookupFailed
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.monitoring import tracing
from penncloud.services.base.concurrency import both, gather
from penncloud.services.base.virus_scanner import (
    ScanIncomplete,
    ScannerUnavailable,
    VirusFound,
    VirusScanner,
)
from penncloud.services.formats.addresses import Address
from penncloud.services.mail.addresses.destinations import (
    Destination,
    MembersOnly,
    Resolved,
    delivered_to,
    named_owners,
    old_targets,
    owners_of,
)
from penncloud.services.mail.addresses.notice_causes import ticket_in
from penncloud.services.mail.authentication.srs import is_rewritten
from penncloud.services.mail.authentication.wanted_records import REPORTS_NAME
from penncloud.services.mail.delivery.forwarding import ListFull, Origin
from penncloud.services.mail.delivery.local_delivery import LocalDelivery
from penncloud.services.mail.domain_reports.intake import MAX_MESSAGE_BYTES, NotNow, ReportIntake
from penncloud.services.mail.domain_reports.parsing import BadReport
from penncloud.services.mail.domain_reports.store import Reporter
from penncloud.services.mail.junk.judging import reason_field
from penncloud.services.mail.junk.reasons import (
    FORGED_SENDER,
    HIDDEN_SENDER,
    RSPAMD,
    SEVERAL_SENDERS,
)
from penncloud.services.mail.mailbox.additions import Evidence, NewEntry
from penncloud.services.mail.mailbox.folders import INBOX, JUNK
from penncloud.services.mail.mailbox.references import mailbox_reference
from penncloud.services.mail.message import login_links
from penncloud.services.mail.message.mime import Structure
from penncloud.services.mail.message.summary import HEAD_BYTES, Summary, parse_head, summarize
from penncloud.services.mail.queue.items import queue_reference, submission_id
from penncloud.services.mail.sending.outbox import Outbox
from penncloud.services.mail.settings.mail_settings import Vacation
from penncloud.services.mail.storage.bodies import BodyWriter
from penncloud.services.mail.trace.recorder import Traced
from penncloud.smtp.admission import admit, mailbox_full, unverified
from penncloud.smtp.client_trust import ClientKind, ClientTrust
from penncloud.smtp.commands import Refusal, qualified
from penncloud.smtp.dsn import StatusNotifier
from penncloud.smtp.old_server import Caller, OldServer
from penncloud.smtp.rspamd import MAX_SCANNED_BYTES, Rspamd, SpamVerdict
from penncloud.smtp.sender_check import SenderCheck, SenderVerdict

# A message with this many Received headers is in a loop (RFC 5321, 6.3).
MAX_RECEIVED = 100
# The header section is held in memory.
MAX_HEADER_BYTES = 256 * 1024

# Mailboxes forget confirmed deliveries after this time.
_FORGET_AFTER_S: Final = 1.0
_CLIENT_NAME_TIMEOUT_S: Final = 10.0
# Smaller messages are summarized in the reactor's thread, because changing the thread takes longer.
_MAX_DIRECT_BYTES: Final = 16 * 1024

_CALENDAR: Final = b"text/calendar"
_FIELD = re.compile(rb"([!-9;-~]+)[ \t]*:")
# The line that begins a message in an mbox file.
_MBOX_LINE = re.compile(rb">?From \S+ .*\d:\d\d")
_MESSAGE_ID = re.compile(rb"[ \t]*(<[^<>\s]+>)")
_CHECK_RESULT = re.compile(rb";\s*((?:spf|dkim|dmarc)=[a-z]+)")
_SPAM_SCORE = re.compile(rb"score=(-?[\d.]+)")
_COMMENT_PART = re.compile(rb"\\.|[()]|[^()\\]+", re.S)
_QUOTED_PAIR = re.compile(rb"\\(.)", re.S)
# A quoted string or a token (RFC 2045, 5.1).
_SERVER = re.compile(rb'\s*(?:"((?:[^"\\]|\\.)+)"|([^\s()<>@,;:\\"/\[\]?=]+))', re.S)

_format_date: Final = memoized(1)(formatdate)

# A logger in the class would be created anew for each message.
_log = Logger(f"{__name__}.IncomingMessage")


@frozen
class Envelope:
    sender: Address | None
    recipients: Mapping[Address, Destination]
    client: str  # IP address
    helo: str
    protocol: str  # as in the `with` clause of Received (RFC 3848): SMTP, ESMTP, UTF8SMTPS


class InboundDelivery:
    def __init__(
        self,
        environment: Environment,
        local_delivery: LocalDelivery,
        outbox: Outbox,
        hostname: str,
        dns: DnsClient,
        *,
        rspamd: Rspamd | None = None,
        virus_scanner: VirusScanner | None = None,
        old_server: OldServer | None = None,
        reports: ReportIntake | None = None,
        is_private: bool = False,
    ) -> None:
        self.outbox = outbox
        self.hostname = hostname
        self.dns = dns
        self.rspamd = rspamd
        self.virus_scanner = virus_scanner
        self.old_server = old_server
        self.reports = reports
        self.environment = environment
        self.local_delivery = local_delivery
        self.trust = ClientTrust(environment.now, is_private=is_private)
        self.notifier = StatusNotifier(environment, local_delivery, outbox, hostname)
        self.confirmed = ConfirmedDeliveries(environment, local_delivery)

    async def stop(self) -> None:
        await self.confirmed.stop()

    async def resolve(
        self, recipient: Address, size_bytes: int = 0, known: Resolved | None = None
    ) -> Destination:
        """Return where the mail for this address goes. Raises Refusal, Unavailable.

        `size_bytes` is the size of the message, if the client has told it.
        """
        if not self.local_delivery.addresses.is_local(recipient):
            raise Refusal(550, "5.7.1", "Relaying denied")
        if ticket_in(recipient.local) is not None:
            return Destination()
        is_return = is_rewritten(recipient.local)
        # Obsolete ways to name a system behind this one.
        if not is_return and re.search(r"[%!@]", recipient.local):
            raise Refusal(550, "5.7.1", "Relaying denied: use the recipient's own domain")
        if self.is_for_reports(recipient):
            return await self._mailboxes_behind(recipient, size_bytes)
        found = await self.local_delivery.addresses.route(
            qualified(recipient, self.local_delivery.domain), known
        )
        if is_return and not found.is_active:
            raise Refusal(550, "5.1.1", "This return address is not valid, or has expired")
        return await self._check_mailboxes(found, size_bytes)

    def is_for_reports(self, recipient: Address) -> bool:
        return self.reports is not None and recipient.local.lower() == REPORTS_NAME

    async def _mailboxes_behind(self, recipient: Address, size_bytes: int) -> Destination:
        """Return the mailboxes behind the address for DMARC and TLS reports, which get its other mail.

        There may be none.
        """
        addresses = self.local_delivery.addresses
        found = await addresses.resolve(qualified(recipient, addresses.domain))
        try:
            return await self._check_mailboxes(found, size_bytes)
        except Refusal:
            return Destination()

    async def verify(self, recipient: Address, found: Destination, caller: Caller) -> Destination:
        """Check that a recipient on the old server can get mail, and return the final destination.

        `found` is a result of `resolve` that has `old_addresses`. Raises Refusal, Unavailable.
        """
        addresses, has_space = self.local_delivery.addresses, self.local_delivery.has_space
        address = qualified(recipient, addresses.domain)
        if not (
            found.not_moved or (self.old_server and await self.old_server.has(address, caller))
        ):
            catch_all = await addresses.divert(address, await addresses.resolve(address))
            found = await self._check_mailboxes(catch_all, 0)
            if not found.not_moved:
                return found
        # Somebody has to keep the message if the old server refuses it later.
        owners = Destination([*found.recipients, *found.not_moved])
        if await has_space(owners if found.not_moved else await addresses.administrators()):
            return found
        raise mailbox_full()

    async def _check_mailboxes(self, found: Destination, size_bytes: int) -> Destination:
        if not found.is_active:
            if not found.recipients:
                raise Refusal(550, "5.1.1", "No such user here")
            raise Refusal(550, "5.2.1", "This mailbox is disabled", mailbox=found.only_recipient)
        if found.has_list_that_is_off:
            raise Refusal(550, "5.2.1", "This mailing list is switched off")
        if await self.local_delivery.has_space(found, size_bytes):
            return found
        if forwarder := await self.local_delivery.only_forwarding(found, size_bytes):
            return evolve(found, full_forwarder=forwarder)
        raise mailbox_full(found.only_recipient)

    async def begin(self, envelope: Envelope) -> IncomingMessage:
        """Prepare to store a message. Raises Unavailable."""
        writer = await self.local_delivery.bodies.open()
        headers = HeaderFilter(
            self._received_field(envelope, writer.message_id),
            self.hostname,
            has_spam_filter=self.rspamd is not None,
        )
        return IncomingMessage(self, envelope, writer, headers)

    def _received_field(self, envelope: Envelope, message_id: str) -> bytes:
        """Return our Received header (RFC 5321, 4.4). It names a recipient only if there are no others."""
        helo = re.sub(r"[^!-'*-\[\]-~]", "?", envelope.helo)[:255] or "unknown"
        client = f"IPv6:{envelope.client}" if ":" in envelope.client else envelope.client
        recipients = list(envelope.recipients)
        recipient = f"\r\n\tfor <{recipients[0]}>" if len(recipients) == 1 else ""
        return (
            f"Received: from {helo} ([{client}])\r\n"
            f"\tby {self.hostname} (PennCloud) with {envelope.protocol} id {message_id}{recipient};\r\n"
            f"\t{_format_date(int(self.environment.now()))}\r\n"
        ).encode()


class IncomingMessage:
    """Message that is being received. `size_bytes` is its size on the wire so far."""

    def __init__(
        self,
        delivery: InboundDelivery,
        envelope: Envelope,
        writer: BodyWriter,
        headers: HeaderFilter,
    ) -> None:
        self.id = writer.message_id
        self.size_bytes = 0
        self._delivery = delivery
        self._envelope = envelope
        self._client_kind = delivery.trust.classify(envelope.client)
        self._writer = writer
        self._headers = headers
        # The beginning of the message, for its summary and for the spam filter.
        self._head = bytearray()
        self._max_head_bytes = HEAD_BYTES if delivery.rspamd is None else MAX_SCANNED_BYTES
        self._may_be_report = any(map(delivery.is_for_reports, envelope.recipients))
        if self._may_be_report:
            self._max_head_bytes = max(self._max_head_bytes, MAX_MESSAGE_BYTES)
        self._digest = hashlib.sha256(str(envelope.sender or "").encode() + b"\x00")
        self._sender_check: SenderCheck | None = None
        self._mentions_calendar = False
        self._tail = b""  # of the data so far
        # The beginning of a reply that may quote a login link, until that is removed.
        self._reply: bytearray | None = None
        self._may_be_delivered = False
        self._token = ""
        self._verdicts = ""  # for the mail log
        self._owners: Sequence[str] = ()  # without those whose delivery is postponed
        self._mailbox_count = 0
        self._refused: dict[Address, Refusal] = {}

    @property
    def message_id(self) -> str:
        """The Message-ID header, as far as it has been received."""
        return self._headers.message_id.decode(errors="replace")

    async def write(self, content: bytes) -> None:
        """Store the next part of the message. Raises Refusal, Unavailable."""
        self.size_bytes += len(content)
        self._digest.update(content)
        had_header = self._headers.is_finished
        data = self._headers.feed(content)
        if had_header:
            self._check_body(data)
        elif self._headers.is_finished:
            self._begin_sender_check()
            self._check_body(data[self._headers.stored_bytes :])
            if login_links.is_reply_to_link(
                self._headers.original_fields, self._envelope.recipients
            ):
                self._reply = bytearray()
        if self._reply is None:
            await self._store(data)
            return
        self._reply += data
        if len(self._reply) >= login_links.MAX_CLEANED_BYTES:
            await self._store_reply(is_complete=False)

    async def _store_reply(self, *, is_complete: bool) -> None:
        reply, self._reply = bytes(self._reply or b""), None
        clean = partial(login_links.without_secrets, reply, is_complete=is_complete)
        await self._store(await self._delivery.environment.run_in_thread(clean))

    async def _take_notice_bounces(self) -> bool:
        """Handle and remove the recipients that are return addresses of notices. Return whether all are."""
        tickets = {each: ticket_in(each.local) for each in self._envelope.recipients}
        for ticket in filter(None, tickets.values()):
            await self._delivery.notifier.take_notice_bounce(ticket, bytes(self._head[:HEAD_BYTES]))
            self._record_without_mailbox("", "Bounce of a mail that the cloud has sent")
        others = {x: to for x, to in self._envelope.recipients.items() if tickets[x] is None}
        if len(others) == len(tickets):
            return False
        self._envelope = evolve(self._envelope, recipients=others)
        return not others

    def _record_without_mailbox(self, recipient: str, detail: str) -> None:
        """Record a message that the cloud reads itself. Strangers can send those at will."""
        traced = Traced(message_id=self.message_id, sender=str(self._envelope.sender or ""))
        trace, client = self._delivery.local_delivery.trace, self._envelope.client
        trace.record_refusal("accepted", traced, [recipient], detail, remote=client)

    def _begin_sender_check(self) -> None:
        """Check the sender, unless the client is in a trusted network.

        A group that accepts mail only from members always needs the check, and so do lists and reports.
        """
        destinations = self._envelope.recipients.values()
        is_trusted = self._client_kind is ClientKind.TRUSTED
        if (
            not is_trusted
            or self._may_be_report
            or any(each.closed_groups or each.lists for each in destinations)
        ):
            delivery = self._delivery
            self._sender_check = SenderCheck(
                delivery.environment,
                delivery.dns,
                delivery.hostname,
                (delivery.local_delivery.domain, *delivery.local_delivery.addresses.other_domains),
                self._headers.original_fields,
            )

    def _check_body(self, data: bytes) -> None:
        if self._sender_check is not None:
            self._sender_check.feed(data)

    async def _store(self, data: bytes) -> None:
        if data:
            # Google puts the calendar part behind a long text, where the summary does not see it.
            if self._writer.size + len(data) > HEAD_BYTES:
                seam = self._tail + data[: len(_CALENDAR)]
                self._mentions_calendar |= _CALENDAR in data or _CALENDAR in seam
            self._tail = data[-len(_CALENDAR) :]
            self._head += data[: self._max_head_bytes - len(self._head)]
            await self._writer.write(data)

    async def deliver(self) -> None:
        """Deliver the message to all recipients. Raises Refusal, Unavailable.

        After Unavailable some recipients may have the message. If the client sends it again, they do not
        receive a second copy. Until `confirm` is called, a repeated message is treated as a retry.
        """
        delivery = self._delivery
        with tracing.context(self.id):
            if not self._headers.is_finished:
                await self._store(self._headers.finish())
                self._begin_sender_check()
            if self._reply is not None:
                await self._store_reply(is_complete=True)
            if await self._take_notice_bounces():
                await self.abort()
                return
            if delivery.virus_scanner is not None:
                await self._check_for_viruses(delivery.virus_scanner)
            if self._may_be_report and delivery.reports:
                verdict = await self._finish_sender_check()
                await self._take_report(delivery.reports, verdict)
                if not self._envelope.recipients:
                    await self.abort()
                    return
                rspamd = delivery.rspamd
                spam_verdict = await self._scan(rspamd) if rspamd else SpamVerdict()
            elif delivery.rspamd is None:
                verdict, spam_verdict = await self._finish_sender_check(), SpamVerdict()
            else:
                verdict, spam_verdict = await both(
                    self._finish_sender_check(), self._scan(delivery.rspamd)
                )
            fields = verdict.field + spam_verdict.fields
            new_entry = await self._new_entry(verdict, len(fields))
            if verdict.imitates_us:
                verdict, new_entry = await self._excuse_own_post(verdict, new_entry)
            is_junk = verdict.is_junk or spam_verdict.is_junk
            if is_junk:
                reason = reason_field(_why_junk(verdict))
                new_entry = evolve(new_entry, junk_reason=reason)
            self._verdicts = _describe_checks(delivery, verdict, spam_verdict)
            vacations = await self._distribute(new_entry, fields, verdict, is_junk=is_junk)
            await self._writer.settle()
            self._token = new_entry.token
            count = self._mailbox_count
            _log.info(
                "{id}: delivered {size} bytes from <{sender}> at {client} to {mailboxes}",
                id=self.id,
                size=self._writer.size,
                sender=new_entry.return_path,
                client=self._envelope.client,
                mailboxes="1 mailbox" if count == 1 else f"{count} mailboxes",
            )
            if vacations:  # The client does not wait for the replies.
                Deferred.fromCoroutine(delivery.outbox.vacation_replies.send(vacations, new_entry))

    async def _check_for_viruses(self, scanner: VirusScanner) -> None:
        """Raise Refusal unless the message passes the virus scan. If clamd is down, the client retries."""
        writer, client = self._writer, self._envelope.client
        try:
            await scanner.check(writer.read, writer.size, name=self.id, client=client)
        except VirusFound as error:
            if error.is_encrypted:
                text = "The message has an encrypted file, which cannot be checked for viruses"
            else:
                text = f"The message contains a virus: {error.signature[:200]}"
            raise Refusal(554, "5.7.1", text) from error
        except ScanIncomplete as error:
            text = "The message is too large, or contains too much, to be checked for viruses"
            raise Refusal(552, "5.3.4", text) from error
        except ScannerUnavailable as error:
            raise Refusal(451, "4.3.0", "Cannot check for viruses now, try again later") from error

    async def _take_report(self, reports: ReportIntake, verdict: SenderVerdict) -> None:
        """Store an incoming DMARC or TLS report, and drop the recipients that need no copy of the mail.

        Raises Refusal.
        """
        addresses = self._delivery.local_delivery.addresses
        remaining = {each: to for each, to in self._envelope.recipients.items() if to.is_active}
        if verdict.is_undecided:
            raise unverified()
        try:
            reporter = Reporter(verdict.author.lower(), verdict.is_signed)
            await reports.take(bytes(self._head), self._writer.size, reporter)
        except NotNow as error:
            raise Refusal(451, "4.3.2", f"Try again later: {error}") from error
        except BadReport as error:
            _log.info("{id}: report not stored: {reason}", id=self.id, reason=str(error))
            refusal = Refusal(550, "5.6.0", f"Report not accepted: {error}")
            for each in self._envelope.recipients:
                if each not in remaining:
                    address = qualified(each, addresses.domain)
                    has_mailbox = (await addresses.resolve(address)).is_active
                    self._refused[address] = mailbox_full() if has_mailbox else refusal
            if not remaining:
                raise next(iter(self._refused.values())) from error
        else:
            _log.info("{id}: stored a report of <{author}>", id=self.id, author=verdict.author)
            for each in filter(self._delivery.is_for_reports, self._envelope.recipients):
                self._record_without_mailbox(str(each), "DMARC or TLS report")
            for each in filter(self._delivery.is_for_reports, list(remaining)):
                if not await addresses.is_alias(qualified(each, addresses.domain)):
                    del remaining[each]
        self._envelope = evolve(self._envelope, recipients=remaining)

    async def _excuse_own_post(
        self, verdict: SenderVerdict, entry: NewEntry
    ) -> tuple[SenderVerdict, NewEntry]:
        """Keep a user's own post, returning from a mailing list, out of Junk despite failed checks.

        The same holds for mail of colleagues that comes from the old server.
        """
        evidence, returning = entry.evidence, self._delivery.outbox.returning_mail
        if evidence and (
            await self._is_from_old_server()
            or await returning.is_own_post(entry.summary, evidence.head, verdict.comes_from)
        ):
            evidence = evolve(evidence, is_unproven=False, failed_check="")
            return evolve(verdict, is_junk=False), evolve(entry, evidence=evidence)
        return verdict, entry

    async def _is_from_old_server(self) -> bool:
        old_server = self._delivery.old_server
        return old_server is not None and await old_server.is_at(self._envelope.client)

    def _is_sender_proven(self, verdict: SenderVerdict) -> bool:
        """Return whether the envelope sender is authenticated.

        A trusted server vouches only for senders in our domains.
        """
        sender = self._envelope.sender
        if sender and self._client_kind is ClientKind.TRUSTED:
            return self._delivery.local_delivery.addresses.is_local(sender)
        return verdict.sender_spf == "pass" or verdict.author == str(sender)

    async def _distribute(
        self, new_entry: NewEntry, fields: bytes, verdict: SenderVerdict, *, is_junk: bool
    ) -> Mapping[str, Vacation]:
        """Prepend `fields`, then store, deliver and forward the message. Return the vacation replies."""
        delivery, local_delivery = self._delivery, self._delivery.local_delivery
        origin = Origin(
            local_delivery.addresses.author_of(verdict.author),
            is_sender_proven=self._is_sender_proven(verdict),
            client=self._envelope.client,
            may_be_altered=verdict.may_be_altered,
        )
        # With our return address, a forged From of our domain would pass DMARC at the next server.
        may_forward = not is_junk and not verdict.imitates_us
        may_pass_on = may_forward or (not is_junk and await self._is_from_old_server())
        accepted, refused = admit(
            {
                qualified(each, local_delivery.domain): to
                if may_pass_on
                else to.without_old_system()
                for each, to in self._envelope.recipients.items()
            },
            new_entry,
            origin.author,
            verdict,
            await self._ask_lists(new_entry, origin),
            may_forward=may_forward,
            already_refused=self._refused,
        )
        owners = owners_of(accepted.values())
        self._mailbox_count = len(owners)
        if reached := delivered_to(accepted, local_delivery.addresses.domains):
            new_entry = evolve(new_entry, delivered_to=reached)
        if new_entry.summary.has_calendar:
            new_entry = evolve(new_entry, named=named_owners(accepted.values()))
        outside = {each: to.outside for each, to in accepted.items() if to.outside}
        returns = {each: to[0] for each, to in outside.items() if is_rewritten(each.local)}
        lists = {str(each): to for each, to in outside.items() if each not in returns}
        old = old_targets(accepted)
        posts = [(x, each) for each, to in accepted.items() for x in to.lists if may_forward]
        # Keeps the body for what belongs to no mailbox. There is never an item with this id.
        held = (
            [queue_reference(submission_id("held", self.id))]
            if outside or old or refused or posts
            else []
        )
        # An error in one of the following writes does not mean that nothing was stored.
        self._may_be_delivered = True
        await self._writer.finish(
            [*held, *(mailbox_reference("inbox", each) for each in owners)], fields
        )
        self._record_reception(new_entry, accepted, refused)
        await delivery.confirmed.forget([(each, new_entry.token) for each in owners])
        if old:
            await local_delivery.pass_to_old_server(old, new_entry, origin, held[0])
        folder_id = JUNK if is_junk else INBOX
        owners, members = await local_delivery.postponed.split(owners, new_entry)
        self._owners = owners
        if may_forward:
            vacations = await local_delivery.receive(owners, new_entry, origin, lists, *held)
        else:
            vacations = await local_delivery.deliver(owners, new_entry, folder_id)
        await local_delivery.postponed.add(
            members, new_entry, origin, folder_id, may_forward=may_forward
        )
        for address, to in accepted.items() if not may_forward else ():
            if to.outside or to.lists:
                detail = "Junk and forged mail is not passed to lists and outside addresses"
                local_delivery.trace.record(
                    "not_forwarded", Traced.of(new_entry), str(address), detail
                )
        for target, address in posts:
            try:
                await local_delivery.lists.take(target, address, new_entry, origin, held[0])
            except (MembersOnly, ListFull) as error:  # The list has changed since it was asked.
                await local_delivery.bodies.release(self.id, held[0])
                raise mailbox_full() from error
        for address, sender in returns.items():
            await delivery.notifier.take_bounce(new_entry, address, sender)
        if refused:
            await delivery.notifier.refuse(new_entry, refused)
        for each in held:
            await local_delivery.bodies.release(self.id, each)
        return vacations

    def _record_reception(
        self,
        entry: NewEntry,
        accepted: Mapping[Address, Destination],
        refused: Mapping[Address, Refusal],
    ) -> None:
        trace, client = self._delivery.local_delivery.trace, self._envelope.client
        traced = Traced.of(entry)
        for address, to in accepted.items():
            owner = to.only_recipient
            trace.record(
                "received", traced, str(address), self._verdicts, remote=client, mailbox=owner
            )
        for address, refusal in refused.items():
            trace.record("refused", traced, str(address), f"After DATA: {refusal}", remote=client)

    async def _ask_lists(
        self, entry: NewEntry, origin: Origin
    ) -> dict[Address, MembersOnly | ListFull]:
        """Return the recipients whose mailing lists refuse the message."""
        local_delivery = self._delivery.local_delivery
        errors: dict[Address, MembersOnly | ListFull] = {}
        for recipient, destination in self._envelope.recipients.items():
            for target in destination.lists:
                address = qualified(recipient, local_delivery.domain)
                try:
                    await local_delivery.lists.check(target, address, entry, origin)
                except (MembersOnly, ListFull) as error:
                    errors[address] = error
        return errors

    async def _finish_sender_check(self) -> SenderVerdict:
        """Return the verdict on the sender. Raises Refusal if there is none, so that the client retries."""
        if self._sender_check is None:
            return SenderVerdict(b"")
        envelope = self._envelope
        client = None if self._client_kind is ClientKind.HIDDEN else envelope.client
        try:
            verdict = await self._sender_check.finish(client, envelope.sender, envelope.helo)
        except Exception as error:
            _log.failure("{id}: cannot check the sender", id=self.id)
            raise unverified() from error
        if self._client_kind is not ClientKind.TRUSTED:
            if verdict.is_undecided:  # RFC 7208, 8.6; RFC 7489, 6.6.3
                raise unverified()
            return verdict
        return SenderVerdict(
            b"",
            author=verdict.author,
            is_undecided=verdict.is_undecided,
            is_signed=verdict.is_signed,
        )

    async def _scan(self, rspamd: Rspamd) -> SpamVerdict:
        """Ask the spam filter. Raises Refusal if the message is spam, or cannot be scanned now."""
        envelope, delivery = self._envelope, self._delivery
        users = owners_of(envelope.recipients.values())
        return await rspamd.scan(
            bytes(self._head),
            is_complete=len(self._head) == self._writer.size,
            client=envelope.client,
            helo=envelope.helo,
            sender=str(envelope.sender or ""),
            recipients=[str(each) for each in envelope.recipients],
            client_name=await self._client_name(),
            server_name=delivery.hostname,
            message_id=self.id,
            mailbox=f"{users[0]}@{delivery.local_delivery.domain}" if len(users) == 1 else "",
        )

    async def _client_name(self) -> str:
        """Return the client's confirmed name in DNS, or ""."""
        delivery = self._delivery
        if not is_public(self._envelope.client):
            return ""  # rspamd does not judge the names of clients in the private network.
        finding = Deferred.fromCoroutine(delivery.dns.confirmed_name(self._envelope.client))
        try:
            return await finding.addTimeout(_CLIENT_NAME_TIMEOUT_S, delivery.environment.reactor)
        except LookupFailed, TimeoutError:
            return ""

    async def _new_entry(self, verdict: SenderVerdict, prefix_bytes: int) -> NewEntry:
        """Build the record (summary, duplicate token, spam evidence) to add to each recipient's mailbox."""
        head = bytes(self._head[:HEAD_BYTES])
        size = prefix_bytes + self._writer.size
        if len(head) <= _MAX_DIRECT_BYTES:
            structure, summary = _examine(head, size)
        else:
            run_in_thread = self._delivery.environment.run_in_thread
            structure, summary = await run_in_thread(_examine, head, size)
        if verdict.verifies(summary.sender):
            summary = evolve(summary, is_external=False)
        if self._mentions_calendar:
            summary = evolve(summary, has_calendar=True)
        # A client that did not receive our reply sends the same message again. An equal digest identifies it.
        # Without a Message-ID, different messages may have the same content.
        has_message_id = bool(self._headers.message_id)
        token = self._digest.hexdigest()[:40] if has_message_id else self.id
        return NewEntry(
            token=f"smtp-{token}",
            id=self.id,
            summary=summary,
            return_path=str(self._envelope.sender or ""),
            token_is_digest=has_message_id,
            author=verdict.author,
            evidence=Evidence(
                head,
                structure,
                is_unproven=verdict.is_unproven,
                failed_check=verdict.failed_check,
                start=prefix_bytes,
            ),
        )

    def confirm(self) -> None:
        """Record that the client got our reply, so an identical later message is not taken for a retry."""
        self._delivery.confirmed.add(self._token, self._owners)

    async def abort(self) -> None:
        """Remove the stored part of the message, unless it may have been delivered."""
        if not self._may_be_delivered:
            await self._writer.abort()


def _examine(head: bytes, size: int) -> tuple[Structure, Summary]:
    structure = parse_head(head)
    return structure, summarize(head, size, structure)


def _describe_checks(delivery: InboundDelivery, verdict: SenderVerdict, spam: SpamVerdict) -> str:
    """Return the results of the checks of the sender, for spam and for viruses, for the mail log."""
    results = [b" ".join(_CHECK_RESULT.findall(verdict.field)).decode() or "sender not checked"]
    if verdict.is_junk or spam.is_junk:
        results.append(f"junk: {_why_junk(verdict)}")
    if delivery.rspamd is not None:
        score = _SPAM_SCORE.search(spam.fields)
        results.append(f"rspamd score {score[1].decode()}" if score else "no score from rspamd")
    if delivery.virus_scanner is not None:
        results.append("passed the virus scan")
    return "; ".join(results)


def _why_junk(verdict: SenderVerdict) -> str:
    """Return why a message is junk for all its recipients."""
    if not verdict.is_junk:
        return RSPAMD
    if verdict.fails_dmarc:
        return FORGED_SENDER
    if verdict.needs_address:
        return HIDDEN_SENDER
    return SEVERAL_SENDERS


class ConfirmedDeliveries:
    """Tracks deliveries that the client saw acknowledged, so an identical message is not taken for a retry.

    The mailboxes forget them a moment later, many at once.
    """

    log = Logger()

    def __init__(self, environment: Environment, local_delivery: LocalDelivery) -> None:
        self._clock = environment.reactor
        self._local_delivery = local_delivery
        self._deliveries: set[tuple[str, str]] = set()  # user and token
        # Makes a message wait until an equal one is forgotten, so that its own mark is not deleted.
        self._lock = DeferredLock()
        self._timer: Any = None

    def add(self, token: str, users: Iterable[str]) -> None:
        self._deliveries.update((user, token) for user in users)
        if self._timer is None:
            self._timer = self._clock.callLater(
                _FORGET_AFTER_S, lambda: Deferred.fromCoroutine(self._forget_all())
            )

    async def forget(self, deliveries: Collection[tuple[str, str]]) -> None:
        """Delete the duplicate-detection records of acknowledged deliveries from the mailboxes.

        `deliveries` are pairs of a user and a token. Those that are not confirmed keep their marks.

        Raises Unavailable.
        """
        if self._deliveries.isdisjoint(deliveries):
            return
        async with self._lock:
            tokens: dict[str, list[str]] = {}
            for user, token in sorted(self._deliveries.intersection(deliveries)):
                tokens.setdefault(user, []).append(token)
            await gather(self._forget_in_mailbox(user, each) for user, each in tokens.items())

    async def _forget_in_mailbox(self, user: str, tokens: Sequence[str]) -> None:
        await self._local_delivery.mailbox(user).additions.delivered.delete(tokens)
        self._deliveries.difference_update((user, token) for token in tokens)

    async def _forget_all(self) -> None:
        self._timer = None
        try:
            await self.forget(frozenset(self._deliveries))
        except PennCloudError as error:
            # They are forgotten together with the next ones.
            self.log.info("cannot delete marks of deliveries: {error}", error=str(error))

    async def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            await self._forget_all()


class HeaderFilter:
    """Adds our Received header and removes forged fields while a message passes through. No I/O.

    Removed are Return-Path and X-Junk-Reason (the mailbox adds its own), Authentication-Results in our name
    (RFC 8601, 5), and the results of other spam filters if rspamd is used. If the first lines are not a
    header section, an empty line is inserted before them. Scripts send files as they are: a byte order mark
    before the first field is removed, and the first line of an mbox file becomes a field.

    `original_fields` are all fields as the client sent them. `stored_bytes` is the size of the resulting
    header section with the empty line, once `is_finished`.
    """

    def __init__(self, received: bytes, hostname: str, *, has_spam_filter: bool = False) -> None:
        self.message_id = b""
        self.original_fields: list[bytes] = []
        self.stored_bytes = 0
        self.is_finished = False
        self._hostname = hostname.lower().encode()
        self._has_spam_filter = has_spam_filter
        self._fields = [received]
        self._field = bytearray()  # possibly continued by the next line
        self._line = bytearray()  # incomplete
        self._received_count = 0
        self._size_bytes = 0

    def feed(self, data: bytes) -> bytes:
        """Return the bytes to store for a chunk; nothing until the header section ends. Raises Refusal."""
        if self.is_finished:
            return data
        start = 0
        while start < len(data):
            end = data.find(b"\n", start) + 1 or len(data)
            self._line += data[start:end]
            start = end
            if not self._line.endswith(b"\n") and len(self._line) <= MAX_HEADER_BYTES:
                break
            line = bytes(self._line) if self._size_bytes else _first_line(bytes(self._line))
            self._line.clear()
            if line == b"\r\n":
                return self._finish() + line + data[end:]
            if line[:1] in (b" ", b"\t") and self._field:
                self._field += line
            elif _FIELD.match(line):
                self._end_field()
                self._field = bytearray(line)
            else:
                return self._finish() + b"\r\n" + line + data[end:]
            self._size_bytes += len(line)
            if self._size_bytes > MAX_HEADER_BYTES:
                raise Refusal(554, "5.6.0", "The header section is too large")
        return b""

    def finish(self) -> bytes:
        """Return the data that remains to be stored at the end of the message. Raises Refusal."""
        return b"" if self.is_finished else self._finish() + b"\r\n" + self._line

    def _finish(self) -> bytes:
        self._end_field()
        self.is_finished = True
        header = b"".join(self._fields)
        self.stored_bytes = len(header) + 2
        return header

    def _end_field(self) -> None:
        field = bytes(self._field)
        if field:
            self.original_fields.append(field)
        name, _, value = field.partition(b":")
        match name.strip().lower():
            case b"return-path" | b"x-junk-reason":
                return
            case b"x-spam-flag" | b"x-spam-status" if self._has_spam_filter:
                return
            case b"authentication-results":
                if _authentication_server(value) == self._hostname:
                    return
            case b"received":
                self._received_count += 1
                if self._received_count >= MAX_RECEIVED:
                    raise Refusal(554, "5.4.6", "Too many Received fields: mail loop")
            case b"message-id" if not self.message_id:
                found = _MESSAGE_ID.match(value.replace(b"\r\n", b""))
                self.message_id = found[1] if found else b""
        self._fields.append(field)


def _first_line(line: bytes) -> bytes:
    """Return a message's first line, without a byte order mark, and with an mbox line made a header."""
    text = line.removeprefix(BOM_UTF8)
    if _FIELD.match(text):
        return text
    return b"X-Mailbox-Line: " + text if _MBOX_LINE.match(text) else line


def _authentication_server(results: bytes) -> bytes:
    """Return the server that an Authentication-Results header names, in lower case (RFC 8601, 2.2).

    Comments, which can be nested, may precede the name, and it may be quoted.
    """
    depth = 0
    for part in _COMMENT_PART.finditer(results):
        if part[0] == b"(":
            depth += 1
        elif part[0] == b")":
            depth -= 1
        elif depth == 0 and part[0].strip():
            found = _SERVER.match(results, part.start())
            server = found[1] or found[2] if found else b""
            return _QUOTED_PAIR.sub(rb"\1", server).lower()
    return b""
