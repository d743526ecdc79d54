"""Sends the mail of local users. A message is sent exactly once, despite crashes and repeated requests.

1. Store the body, with references for the sent copy, the local recipients and the queue items.
2. Add a submission to the queue. Its id is derived from the token of the form.
3. Process the submission: add the sent copy, deliver to local recipients and forward for them, and replace
   the submission by one queue item per external domain.

The message is accepted with step 2. If this server fails afterwards, another one processes the submission
when its lease has expired; each part of step 3 can be repeated. If step 2 comes so late that the body has
been deleted as garbage, it fails and the user has to send the message again (see `bodies`).

For messages that can be undone, mail servers do step 3 after a delay (see `delayed`), and `Drafts.undo_send`
cancels it.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial

import msgspec
from attrs import define, evolve, field, frozen
from twisted.internet.defer import Deferred
from twisted.logger import Logger

from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Number, tr
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.formats.addresses import Address, NamedAddress, comparable, parse_address
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.mail.addresses.destinations import (
    Author,
    Destination,
    ListsAreOff,
    MembersOnly,
    Resolved,
    as_configured,
    delivered_to,
    named_owners,
    old_targets,
    owners_of,
)
from penncloud.services.mail.addresses.local_addresses import LocalAddresses
from penncloud.services.mail.addresses.notice_causes import return_address
from penncloud.services.mail.delivery.forwarding import ListFull, Origin, count_waiting
from penncloud.services.mail.delivery.local_delivery import LocalDelivery, RecipientsLeft
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.delegates import find_delegate
from penncloud.services.mail.mailbox.references import mailbox_reference
from penncloud.services.mail.mailbox.row import MailboxClosed
from penncloud.services.mail.message.summary import HEAD_BYTES, Summary, summarize
from penncloud.services.mail.queue.items import (
    MAX_DOMAINS,
    AlreadyQueued,
    Claimed,
    Item,
    LeaseLost,
    Queue,
    Recipient,
    queue_reference,
    submission_id,
)
from penncloud.services.mail.sending.returning_mail import ReturningMail
from penncloud.services.mail.sending.sent_copies import keep_copy
from penncloud.services.mail.sending.vacation import VacationReplies
from penncloud.services.mail.sending_limits import SendingLimits, TooManyRecipients
from penncloud.services.mail.settings.mail_settings import SenderNames, Vacation
from penncloud.services.mail.storage.bodies import Bodies, BodyWriter, MessageExpired
from penncloud.services.mail.trace.recorder import MessageTrace, Traced
from penncloud.services.mail.trace.steps import Event
from penncloud.store.table import Conflict, Unavailable

# Recipients of one message.
MAX_RECIPIENTS = 100


class UnknownRecipients(PennCloudError):
    """Some local addresses have no enabled account. Nothing was sent."""

    def __init__(self, addresses: Sequence[str]) -> None:
        super().__init__(
            tr(
                "there is no active account with the address {address}",
                address=", ".join(addresses),
            )
        )
        self.addresses = list(addresses)


class MailboxesFull(PennCloudError):
    """Local recipients have no space for more mail. Nothing was sent."""

    def __init__(self, addresses: Sequence[str]) -> None:
        super().__init__(
            tr(
                "there is no space for more mail in the mailbox of {addresses}",
                addresses=", ".join(addresses),
            )
        )


class TooLarge(PennCloudError):
    """The message is larger than allowed. It was neither sent nor saved."""

    def __init__(self, max_bytes: int) -> None:
        most_mb = round(max_attachment_bytes(max_bytes) / 1e6, 1)
        size = Number(most_mb, len(f"{most_mb:g}".partition(".")[2]))
        super().__init__(tr("the attachments are larger than {size} MB", size=size))


_REFUSALS = (
    UnknownRecipients,
    ListsAreOff,
    MembersOnly,
    MailboxesFull,
    QuotaExceeded,
    TooManyRecipients,
    TooLarge,
)


@frozen
class Submission:
    """A message to send: its envelope, and a function that returns the content for a message id.

    Mail servers send it after `delay_s`. Without a delay, this server sends it at once. `bcc` contains the
    hidden recipients as in a header field, for the copy in Sent, or the draft if sending is undone.
    """

    user: str
    sender: str
    recipients: tuple[Address, ...]
    write: Callable[[str], AsyncIterator[bytes]]
    delay_s: float = 0.0
    bcc: str = ""
    keeps_copy: bool = True


@define
class Outbox:
    """Sends messages. `max_bytes` limits each message, `max_recipients_per_day` each user (0: no limit)."""

    _environment: Environment
    _bodies: Bodies
    _local_delivery: LocalDelivery
    _queue: Queue
    _names: SenderNames
    max_bytes: int = Cluster().max_message_bytes
    max_recipients_per_day: int = 0

    @property
    def addresses(self) -> LocalAddresses:
        return self._local_delivery.addresses

    @property
    def trace(self) -> MessageTrace:
        return self._local_delivery.trace

    async def delegating_owner(self, user: str, sender: str) -> str:
        """Return the user on whose behalf a delegate sends from this address, or "".

        Only the owner's personal addresses count, not those of their groups and other accounts.
        """
        if not sender or sender.rpartition("@")[0].lower() == user:
            return ""
        address = parse_address(sender)
        if not self.addresses.is_local(address):
            return ""
        found = await self.addresses.about(user).resolve(address, catches_all=False)
        owner = found.only_recipient
        if owner in ("", user) or found.groups or not found.recipients[0].is_used_by(owner):
            return ""
        if not await self.addresses.is_named_for(owner, address):
            return ""
        row = self._local_delivery.mailbox(owner).row
        return owner if await find_delegate(row, owner, user, row.now()) else ""

    async def named_address(self, user: str) -> NamedAddress:
        return NamedAddress(await self._names.get(user), self.addresses.renamed.address(user))

    async def can_send_from(self, user: str, address: Address) -> bool:
        """Return whether a user can write mail from this address, also as a delegate."""
        is_own = await self.addresses.can_send_from(user, address)
        return is_own or bool(await self.delegating_owner(user, str(address)))

    async def shared_mailbox_for(self, user: str, sender: str) -> str:
        """Return the group or the delegating user whose mailbox keeps what is sent from an address, or ""."""
        group = await self.addresses.sending_group(user, sender)
        return group or await self.delegating_owner(user, sender)

    async def send(self, token: str, submission: Submission) -> bool:
        """Send a message. Return False if the user has sent a message with this token before.

        Returns when the sent copy, the local deliveries and the queue items are stored; with a delay, as soon
        as the message is accepted. The members of a large group get it afterwards.

        Raises TooLarge and the errors of `begin`; then nothing was sent. After
        Unavailable the message may have been accepted, and calling this again with the same token is safe.
        """
        if await self.was_sent(submission.user, token):
            return False
        try:
            return await self._send_new(token, submission)
        except _REFUSALS as error:
            traced, detail = Traced(sender=submission.sender), f"{_origin_of(token)}: {error}"
            recipients = list(map(str, submission.recipients))
            self.trace.record_refusal("refused", traced, recipients, detail, user=submission.user)
            raise

    async def _send_new(self, token: str, submission: Submission) -> bool:
        user = submission.user
        message = await self.begin(
            user, submission.sender, submission.recipients, keeps_copy=submission.keeps_copy
        )
        try:
            async for piece in submission.write(message.id):
                await message.write(piece)
            return await self.finish(token, message, submission.delay_s, submission.bcc)
        except BaseException:
            message.abort()
            raise

    async def was_sent(self, user: str, token: str) -> bool:
        """Return whether the user has sent a message with this token in the last days."""
        sent_token = sent_mark(user, token)
        delivered = self._local_delivery.mailbox(user).additions.delivered
        return await self.is_waiting(user, token) or await delivered.find(sent_token) is not None

    async def is_waiting(self, user: str, token: str) -> bool:
        """Return whether a message has been accepted, but not processed."""
        return await self._queue.has(submission_id(user, token))

    async def count_waiting(self, item: Item) -> Item:
        return await count_waiting(self._local_delivery.mailbox, item)

    async def check_recipients(self, user: str, recipients: Sequence[Address]) -> None:
        """Validate a message's recipients as `begin` does, but without the daily limit."""
        await self._classify(user, self._complete(recipients))

    def _complete(self, recipients: Sequence[Address]) -> list[Address]:
        domain = self._local_delivery.domain
        # Only `postmaster` has no domain.
        addresses = list(
            dict.fromkeys(
                each if each.domain else evolve(each, domain=domain) for each in recipients
            )
        )
        if not 0 < len(addresses) <= MAX_RECIPIENTS:
            raise TooManyRecipients(
                tr("a message must have 1 to {limit} recipients", limit=MAX_RECIPIENTS)
            )
        return addresses

    async def begin(
        self, user: str, sender: str, recipients: Sequence[Address], *, keeps_copy: bool = True
    ) -> SubmittedMessage:
        """Check the recipients and limits of a new outgoing message, and return a writer for its content.

        The mailbox of a group keeps a copy of all that is sent from its addresses.
        Raises UnknownRecipients, ListsAreOff, MembersOnly, MailboxesFull, QuotaExceeded, TooManyRecipients,
        Unavailable.

        With `keeps_copy`, a copy goes to the folder Sent.
        """
        addresses = self._complete(recipients)
        group = await self.shared_mailbox_for(user, sender)
        await self._local_delivery.quotas.check(group or user)
        local: dict[Address, Destination] = {}
        external = addresses[:1]  # Another account's server gets all recipients in one item.
        if not self.addresses.is_elsewhere(sender):
            local, external = await self._classify(user, addresses)
        domains = {address.domain for address in external}
        # Check the limit before the attachments are transferred, and count the recipients afterwards.
        limits = SendingLimits(self._local_delivery.mailbox(user))
        await limits.check_recipients(len(addresses), self.max_recipients_per_day)
        references = [mailbox_reference("inbox", name) for name in owners_of(local.values())]
        writer = await self._bodies.open()
        return SubmittedMessage(
            outbox=self,
            writer=writer,
            user=user,
            sender=sender,
            addresses=addresses,
            domains=len(domains),
            references=references,
            keeps_copy=keeps_copy,
            group=group,
            lists=_lists(local),
            old_targets=old_targets(local),
        )

    async def finish(
        self, token: str, message: SubmittedMessage, delay_s: float = 0.0, bcc: str = ""
    ) -> bool:
        """Commit a fully written outgoing message to the store, and queue it for delivery. See `send`."""
        user, writer, count = message.user, message.writer, len(message.addresses)
        limits = SendingLimits(self._local_delivery.mailbox(user))
        await self._local_delivery.quotas.check(message.group or user, writer.size)
        await limits.count_recipients(count, self.max_recipients_per_day)
        message.is_finished = True
        item_id = submission_id(user, token)
        references = [
            *message.references,
            queue_reference(item_id),
            *(queue_reference(f"{item_id}.{n}") for n in range(message.domains)),
        ]
        if message.group or message.keeps_copy:
            references.append(mailbox_reference("sent", message.group or user))
        await writer.finish(references)
        names = [user, message.group, *message.lists, *_mailboxes_in(references)]
        bindings = await self.addresses.references.bind(names)
        now = self._environment.now()
        item = Item(
            id=item_id,
            message_id=writer.message_id,
            user=user,
            sender=message.sender,
            recipients=[Recipient(str(address)) for address in message.addresses],
            created=now,
            # With a delay, other servers have to find it at once, also if the clock of this one is wrong.
            due=0.0 if delay_s else now,
            delay_s=delay_s,
            keeps_copy=message.keeps_copy,
            bcc=bcc,
            group=message.group,
            lists=message.lists,
            old_targets=message.old_targets,
            daily_limit=self.max_recipients_per_day,
            is_from_other_account=self.addresses.is_elsewhere(message.sender) or msgspec.UNSET,
            bindings=bindings,
        )
        claimed = None
        try:
            if delay_s:
                await self._queue.schedule(item)
            else:
                claimed = await self._queue.submit(item)
        except (AlreadyQueued, MessageExpired) as error:
            for each in references:
                await self._bodies.release(writer.message_id, each)
            await writer.settle()
            await limits.count_recipients(-count, self.max_recipients_per_day)
            if isinstance(error, MessageExpired):
                raise
            self.trace.record_queued("duplicate", message.traced, item, _origin_of(token))
            return False
        self.trace.record_queued("submitted", message.traced, item, _origin_of(token))
        if claimed is not None:
            try:
                await self.process(claimed)
            except LeaseLost:
                # Another server has taken over the submission.
                return True
        await writer.settle()
        return True

    async def claim_unsent(self, user: str, token: str) -> Claimed | None:
        """Take the lease on a delayed message, so that it is not sent. Return None if it is too late."""
        return await self._queue.claim_unsent(submission_id(user, token))

    async def has_begun(self, item: Item) -> bool:
        """Return whether `process` has begun with a submission that keeps a copy."""
        delivered = self._local_delivery.mailbox(item.user).additions.delivered
        return await delivered.find(_sent_token(item.id)) is not None

    async def cancel(self, claimed: Claimed, detail: str) -> None:
        """Delete a claimed submission, with a `detail` for the mail log. Raises LeaseLost."""
        item = claimed.item
        traced = await self.trace.identify(item.message_id, item.sender)
        # Before the last reference to the queue is gone, because this server may fail at any time.
        await self._bodies.collect_later(item.message_id)
        await self._queue.finish(claimed)
        self.trace.record_queued("canceled", traced, item, detail)
        if item.user:
            limits = SendingLimits(self._local_delivery.mailbox(item.user))
            await limits.count_recipients(-len(item.recipients), self.max_recipients_per_day)

    async def send_notice(
        self,
        recipient: Address,
        content: AsyncIterator[bytes],
        token: str = "",
        *,
        cause: MailCause | None = None,
        subject: str = "",
        is_reply: bool = False,
    ) -> None:
        """Send a message that no user has written. With a `token`, a repeated call has no effect.

        If it fails, its `cause` is told, with the `subject`. Only reports of failures have no cause. They
        have the null sender (RFC 5321, 4.5.5), as does a message that `is_reply` (RFC 5230, 5.1).
        """
        writer = await self._bodies.open()
        message_id = writer.message_id
        item_id = submission_id("", token or message_id)
        references = [queue_reference(item_id)]
        local: dict[Address, Destination] = {}
        if not self.addresses.is_local(recipient):
            references.append(queue_reference(f"{item_id}.0"))
        elif (found := await self.addresses.route(recipient)).admits(Author()):
            references += [mailbox_reference("inbox", each.user) for each in found.recipients]
            local[recipient] = found
        ticket = (
            await self._ticket(cause, recipient, subject, local.get(recipient)) if cause else ""
        )
        # The old server has our domain too, and may refuse a sender in it that it does not know.
        has_sender = cause is not None and not is_reply and not old_targets(local)
        async for piece in content:
            await writer.write(piece)
        await writer.finish(references)
        now = self._environment.now()
        recipients = [Recipient(str(recipient))]
        item = Item(
            item_id,
            message_id,
            "",
            return_address(self.addresses.domain, ticket) if has_sender else "",
            recipients,
            created=now,
            due=now,
            lists=_lists(local),
            old_targets=old_targets(local),
            ticket=ticket or msgspec.UNSET,
        )
        try:
            await self.process(await self._queue.submit(item))
        except AlreadyQueued:
            for each in references:
                await self._bodies.release(message_id, each)
        await writer.settle()

    async def _ticket(
        self, cause: MailCause, recipient: Address, subject: str, found: Destination | None
    ) -> str:
        """Record who triggered a system mail to an external address; return an id to trace its bounces.

        A local address gets no ticket. If it refuses the notice, those users are notified at once.
        """
        causes = self.addresses.notice_causes
        if not self.addresses.is_local(recipient):
            try:
                return await causes.remember(cause, str(recipient), subject)
            except Unavailable:
                if cause.users:  # A notice to administrators may be about this very outage.
                    raise
        elif found is None or (found.is_empty and not found.old_addresses):
            ticket = await causes.remember(cause, str(recipient), subject)
            await causes.tell(ticket, tr("This address does not exist, or is only for members."))
        return ""

    async def process(self, claimed: Claimed) -> None:
        """Deliver a submission locally and queue it for external domains. Raises LeaseLost, Unavailable."""
        item = claimed.item
        head = await self._bodies.read_all(item.message_id, HEAD_BYTES)
        size = (await self._bodies.find(item.message_id)).size
        summary = await self._environment.run_in_thread(summarize, head, size)
        if item.user:
            # The user has logged in, also if a mail client has sent the message.
            summary = evolve(summary, is_external=False)
        if item.group or (item.user and item.keeps_copy):
            await self._keep_copy(item, summary)
        if item.is_from_other_account:
            recipients = [parse_address(each.address) for each in item.recipients]
            await self.returning_mail.remember(item, recipients, summary, head)
            await self._queue_for_other_account(claimed)
        else:
            await self._route(claimed, summary, head)

    async def mailboxes_of(self, item: Item) -> list[str]:
        """Return the owners of the local mailboxes that get a submission."""
        return _mailboxes_in(await self._bodies.references(item.message_id))

    async def _route(self, claimed: Claimed, summary: Summary, head: bytes) -> None:
        """Deliver a submission to its local recipients, and replace it by an item for each other domain."""
        item = claimed.item
        addresses = [parse_address(recipient.address) for recipient in item.recipients]
        local = list(filter(self.addresses.is_local, addresses))
        author = f"{item.user}@{self._local_delivery.domain}" if item.user else ""
        token = f"submission-{item.id}"
        inbox = NewEntry(token, item.message_id, summary, item.sender, author=author)
        # The accounts were found when the message was accepted. Groups may have changed since.
        names = await self.mailboxes_of(item)
        vacations: Mapping[str, Vacation] = {}
        left: Sequence[str] = ()
        known: Resolved = {}
        resolve = partial(self.addresses.resolve, known=known)
        inbox = evolve(inbox, delivered_to=await self._delivered_to(addresses, names, known))
        if summary.has_calendar:
            inbox = evolve(inbox, named=named_owners([await resolve(each) for each in local]))
        lists = {each: (await resolve(parse_address(each))).outside for each in item.lists}
        limit = self.max_recipients_per_day if item.daily_limit is None else item.daily_limit
        origin = Origin(Author(item.user), is_own=True, daily_limit=limit, counted=len(local))
        if item.old_targets:
            await self._local_delivery.pass_to_old_server(
                item.old_targets, inbox, origin, item.reference
            )
        owners, members = await self._local_delivery.postponed.split(sorted(names), inbox)
        try:
            vacations = await self._local_delivery.receive(
                owners, inbox, origin, lists, item.reference
            )
        except RecipientsLeft as error:
            left = error.owners
        # The delivery above may have used the outside targets that are free.
        counted = 0 if owners or lists else origin.counted
        await self._local_delivery.postponed.add(members, inbox, evolve(origin, counted=counted))
        direct = evolve(origin, is_submitted=bool(item.user))
        posts = [
            (x, to) for to in map(parse_address, item.lists) for x in (await resolve(to)).lists
        ]
        for target, to in posts:
            with suppress(MembersOnly, ListFull):  # Only a notice can still be refused.
                await self._local_delivery.lists.take(target, to, inbox, direct, item.reference)
        await self.returning_mail.remember(item, addresses, summary, head)
        by_domain: dict[str, list[Recipient]] = {}
        for address in addresses:
            if not self.addresses.is_local(address):
                by_domain.setdefault(address.domain, []).append(Recipient(str(address)))
        now = self._environment.now()
        successors = [
            msgspec.structs.replace(
                item,
                id=f"{item.id}.{n}",
                domain=domain,
                recipients=recipients,
                created=now,
                due=now,
                delay_s=0.0,
                bcc="",
                lists=(),
                old_targets={},
                lease=None,
            )
            for n, (domain, recipients) in enumerate(by_domain.items())
        ]
        gone: set[str] = set()
        if left:
            successors.append(await self._returned_item(item, left))
            gone = {str(each) for each in local if not (await self.addresses.route(each)).is_active}
        await self._queue.finish(claimed, successors)
        self._record_routing(item, inbox, {str(to) for _, to in posts}, successors, gone)
        for name in left:
            await self._bodies.release(item.message_id, mailbox_reference("inbox", name))
        await self._bodies.release_done(item.message_id, item.reference)
        await self.vacation_replies.send(vacations, inbox)

    def _record_routing(
        self,
        item: Item,
        entry: NewEntry,
        list_addresses: set[str],
        successors: Sequence[Item],
        gone: set[str],
    ) -> None:
        """Record the steps from which the author learns what has become of a submission.

        `gone` has the addresses that no longer reach anybody. Their bounce may name other addresses.
        """
        traced = Traced.of(entry)
        # Not a group with a member on the old system, since the author must not learn of members.
        old = {
            to for target, to in item.old_targets.items() if comparable(target) == comparable(to)
        }
        for each in item.recipients:
            if each.address in gone:
                detail = "The account has been deleted"
                self.trace.record("failed", traced, each.address, detail, user=item.user)
            elif self.addresses.is_local(parse_address(each.address)):
                event: Event = "accepted" if each.address in list_addresses | old else "routed"
                self.trace.record(event, traced, each.address, user=item.user)
        for successor in successors:
            self.trace.record_queued("queued", traced, successor)

    async def _queue_for_other_account(self, claimed: Claimed) -> None:
        """Replace a submission by one item for all recipients.

        Local ones are among them, because only the account's server can vouch for the sender.
        """
        item, now = claimed.item, self._environment.now()
        successor = msgspec.structs.replace(
            item,
            id=f"{item.id}.0",
            domain=parse_address(item.sender).domain,
            created=now,
            due=now,
            delay_s=0.0,
            bcc="",
            lease=None,
        )
        traced = await self.trace.identify(item.message_id, item.sender)
        self.trace.record_queued("queued", traced, successor)
        await self._queue.finish(claimed, [successor])
        await self._bodies.release_done(item.message_id, item.reference)

    async def _delivered_to(
        self, recipients: Sequence[Address], owners: Sequence[str], known: Resolved
    ) -> dict[str, str]:
        """Return the address at which the message reaches each owner, for `NewEntry.delivered_to`.

        A single local address, or only main ones, need no reads.

        After a failure, `owners` includes those to whom a recipient forwards. They must not learn of a Bcc.
        """
        addresses = self.addresses
        local = {comparable(str(each)): each for each in recipients if addresses.is_local(each)}
        is_single = len(local) == 1
        others = [x for x in owners if not local.pop(comparable(f"{x}@{addresses.domain}"), None)]
        if is_single or not others:
            reached = [as_configured(each, addresses.domains) for each in local.values()]
            return dict.fromkeys(others, reached[0]) if reached else {}
        destinations = {each: await addresses.resolve(each, known) for each in local.values()}
        found = delivered_to(destinations, addresses.domains)
        return {each: found[each] for each in others if each in found}

    async def _keep_copy(self, item: Item, summary: Summary) -> None:
        token = _sent_token(item.id)
        await keep_copy(self._local_delivery.mailbox(item.group or item.user), item, summary, token)
        if item.group:
            own = self._local_delivery.mailbox(item.user)
            with suppress(Conflict, MailboxClosed):  # `was_sent` looks for the mark there.
                await own.row.change(own.additions.delivered.put(token, ""))

    async def _returned_item(self, submission: Item, owners: Sequence[str]) -> Item:
        """Return a queue item that bounces a message for local recipients whose accounts are gone."""
        domain = self._local_delivery.domain
        item = msgspec.structs.replace(
            submission,
            id=f"{submission.id}.left",
            domain=domain,
            recipients=[Recipient(f"{each}@{domain}") for each in owners],
            due=self._environment.now(),
            is_deleted=True,
            has_left=True,
            delay_s=0.0,
            lease=None,
        )
        # This server may fail before it has released their references.
        await self._bodies.collect_later(item.message_id)
        await self._bodies.share(item.message_id, submission.reference, item.reference)
        return item

    @property
    def vacation_replies(self) -> VacationReplies:
        return VacationReplies(
            self._environment, self._local_delivery, self._names, self.send_notice
        )

    @property
    def returning_mail(self) -> ReturningMail:
        return ReturningMail(self._environment, self._local_delivery)

    async def _classify(
        self, user: str, addresses: Sequence[Address]
    ) -> tuple[dict[Address, Destination], list[Address]]:
        """Return the local addresses with their destinations, and the external ones."""
        local: dict[Address, Destination] = {}
        unknown: list[str] = []
        closed: list[str] = []
        full: list[str] = []
        external: list[Address] = []
        known: Resolved = {}
        for address in addresses:
            if not self.addresses.is_local(address):
                external.append(address)
                continue
            local[address] = found = await self.addresses.route(address, known)
            if found.has_list_that_is_off:
                raise ListsAreOff(str(address))
            if not found.is_active:
                unknown.append(str(address))
            elif not found.admits(Author(user)):
                closed.append(str(address))
            elif not (
                await self._local_delivery.has_space(found)
                or await self._local_delivery.only_forwarding(found)
            ):
                full.append(str(address))
            try:
                for target in found.lists:
                    await self._local_delivery.lists.check_user(target, user)
            except ListFull:
                full.append(str(address))
        if unknown:
            raise UnknownRecipients(unknown)
        if closed:
            raise MembersOnly(closed)
        if full:
            raise MailboxesFull(full)
        if len({address.domain for address in external}) > MAX_DOMAINS:
            raise TooManyRecipients(
                tr("a message can go to at most {limit} domains", limit=MAX_DOMAINS)
            )
        return local, external


@define(eq=False)
class SubmittedMessage:
    """An outgoing message while it is being written to the store. `domains` counts its external domains."""

    _outbox: Outbox
    writer: BodyWriter
    user: str
    sender: str
    addresses: Sequence[Address]
    domains: int
    references: Sequence[str]
    keeps_copy: bool
    group: str  # see `Outbox.shared_mailbox_for`
    lists: tuple[str, ...]  # see `Item`
    old_targets: dict[str, str]
    is_finished: bool = field(default=False, init=False)
    _head: bytes = field(default=b"", init=False)

    _log = Logger()

    @property
    def id(self) -> str:
        return self.writer.message_id

    @property
    def traced(self) -> Traced:
        return Traced.from_head(self.id, self._head, self.sender)

    async def write(self, piece: bytes) -> None:
        """Append data. Raises TooLarge, MessageExpired, Unavailable."""
        if b"\r\n\r\n" not in self._head:
            self._head += piece[: HEAD_BYTES - len(self._head)]
        await self.writer.write(piece)
        if self.writer.size > self._outbox.max_bytes:
            raise TooLarge(self._outbox.max_bytes)

    async def set_author(self, address: str) -> None:
        """Set the address in the `From` header, which decides which mailbox keeps the sent copy.

        An address at another provider also becomes the sender, so that the message goes through its account.
        """
        if self._outbox.addresses.is_elsewhere(address):
            self.sender = address
            self.domains = 1
            self.references = self.lists = ()
            self.old_targets = {}
            self.group = ""
        if address != self.sender:
            self.group = await self._outbox.shared_mailbox_for(self.user, address)

    async def send(self, token: str, bcc: str = "") -> bool:
        """Send the complete message, see `Outbox.send` and `Submission`."""
        return await self._outbox.finish(token, self, bcc=bcc)

    def abort(self) -> None:
        """Delete the message in the background, unless it is complete."""
        if not self.is_finished:
            # Do not wait: if the store is unavailable, this takes as long as its deadlines.
            Deferred.fromCoroutine(self.writer.abort()).addErrback(
                lambda failure: self._log.failure("could not delete an unfinished message", failure)
            )


def max_attachment_bytes(message_bytes: int) -> int:
    """Return the size of the attachments that fit into a message of this size.

    Base64 encodes 57 bytes as a line of 78 bytes. The rest is for the text.
    """
    return message_bytes * 5 // 7


def _origin_of(token: str) -> str:
    """Return from where a message was sent, for the mail log. Each caller has its own form of tokens."""
    origins = {"smtp-": "Mail client", "api ": "API", "scheduled ": "Scheduled message"}
    return next((name for start, name in origins.items() if token.startswith(start)), "Web app")


def _mailboxes_in(references: Iterable[str]) -> list[str]:
    prefix = mailbox_reference("inbox", "")
    return [each.removeprefix(prefix) for each in references if each.startswith(prefix)]


def _lists(local: Mapping[Address, Destination]) -> tuple[str, ...]:
    return tuple(str(address) for address, to in local.items() if to.outside or to.lists)


def sent_mark(user: str, token: str) -> str:
    """Return the delivery token that marks a message as sent in the user's mailbox, for `Outbox.was_sent`."""
    return _sent_token(submission_id(user, token))


def _sent_token(item_id: str) -> str:
    return f"sent-{item_id}"
