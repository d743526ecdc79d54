"""Forwards a message to the forwarding targets of users, groups and aliases.

Local targets get the message at once, with the same token. Targets elsewhere get a queue item for each
domain, whose id is derived from the token. So a repeated delivery completes what is missing and doubles
nothing. A mailbox that forwards gets its copy, or releases its reference to the body, only afterwards.

A mailbox that wants no copy still keeps a message that one of its targets cannot take. That is also how loops
end: a message is not passed to a mailbox that is just forwarding it, and not forwarded by an address in one
of its Delivered-To headers (RFC 9228), which are added when it leaves.

The mailbox of a user who is disabled or gone forwards nothing, also if the message was accepted before.

The outside targets of mail that was written here count towards the daily limit of its author. Beyond it,
they wait in the queue. Mail from other servers does not count, or strangers could use up a user's limit.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, Protocol
from urllib.parse import quote

from attrs import define, evolve, field, frozen
from msgspec.structs import replace

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.services.base.concurrency import TaskPool
from penncloud.services.formats.addresses import Address, BadAddress, comparable, parse_address
from penncloud.services.mail.addresses.destinations import (
    Author,
    Destination,
    ListAddress,
    MembersOnly,
    delivered_to,
    old_targets,
)
from penncloud.services.mail.addresses.local_addresses import LocalAddresses
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.mailbox import OpenMailbox
from penncloud.services.mail.mailbox.references import mailbox_reference
from penncloud.services.mail.mailbox.row import MailboxClosed
from penncloud.services.mail.message.summary import Summary
from penncloud.services.mail.queue.items import (
    AlreadyQueued,
    Charge,
    Forward,
    Item,
    Queue,
    Recipient,
    queue_reference,
    submission_id,
)
from penncloud.services.mail.sending_limits import SendingLimits, TooManyToday
from penncloud.services.mail.settings.mail_settings import AutoForward, Vacation
from penncloud.services.mail.storage.bodies import Bodies, MessageExpired
from penncloud.services.mail.trace.recorder import MessageTrace, Traced
from penncloud.services.mail.trace.steps import Event

# A message with more Received headers is not forwarded. This ends loops through servers that remove
# Delivered-To.
MAX_HOPS: Final = 30
# Local addresses that forward a message one after the other.
MAX_CHAIN: Final = 10
_CONCURRENT_WRITES: Final = 16


@frozen
class Origin:
    """The author and provenance of a message being delivered, and the sending limit that applies to it.

    `is_own`: it was written in this cloud, so it is signed when it leaves.
    `daily_limit` applies to its outside targets (0: none). `counted` of them are free, because they stand for
    local recipients that have been counted.
    """

    author: Author
    is_own: bool = False
    daily_limit: int = 0
    counted: int = 1
    is_sender_proven: bool = False  # refers to the envelope sender
    is_submitted: bool = False  # A user has sent it after a login, to this very recipient.
    client: str = ""  # the IP address of the other server
    may_be_altered: bool = False  # The proof of the author leaves out recipients or the subject.


class ListFull(PennCloudError):
    """Too many posts are waiting in a mailing list, or its group is out of storage."""


class ListReceiver(Protocol):
    """Interface for receiving mail to mailing lists. The first three methods raise MembersOnly, ListFull."""

    async def check_user(self, target: ListAddress, user: str) -> None:
        """Check that a local user may send a message to a list."""

    async def check(
        self, target: ListAddress, to: Address, entry: NewEntry, origin: Origin
    ) -> None:
        """Raise an error if the mailing list at `to` refuses a message, before any recipient gets it."""

    async def take(
        self, target: ListAddress, to: Address, entry: NewEntry, origin: Origin, held: str
    ) -> bool:
        """Handle a message to a mailing list, at most once, and return whether the list stores it.

        The reference `held` keeps its body.
        """

    async def take_failure(self, item: Item, failed: Sequence[Recipient]) -> None:
        """Note that the copy of a post cannot be delivered."""


def is_looping(summary: Summary, address: str) -> bool:
    """Return whether an address must not forward a message, because it has probably done so before."""
    fields = summary.headers.fields
    earlier = (value.strip().lower() for name, value in fields if name == "delivered-to")
    return _trace(address).encode() in earlier or (
        sum(name == "received" for name, _ in fields) > MAX_HOPS
    )


def old_server_field(address: str) -> bytes:
    """Return the header by which we recognize mail that the old server sends back.

    Postfix would take a Delivered-To with the recipient's own address for a loop.
    """
    return f"X-Passed-On-For: {_trace(address)}\r\n".encode()


def _why_forwarded(owner: str, *, has_copy: bool) -> str:
    if not owner:
        return "Outside address of a group, an alias or a disabled user"
    return "By a setting or filter, " + ("with a copy" if has_copy else "without a copy")


def _trace(address: str) -> str:
    """Format an address for the `Delivered-To` header, in ASCII so that every server accepts it."""
    return quote(comparable(address), safe="@+=!#$&'*/?^`{|}").lower()


@define
class Outcome:
    """The vacation replies and forwarding still to do after a local delivery, by mailbox owner.

    `forwarders` hold a reference to the body, but have not stored the message yet. `left` are the owners
    who have left, and whose mail nobody receives.
    """

    vacations: dict[str, Vacation] = field(factory=dict)
    forwarders: dict[str, AutoForward] = field(factory=dict)
    left: list[str] = field(factory=list)


class Delivery(Protocol):
    """The interface of `LocalDelivery` that forwarding uses to deliver to local targets."""

    addresses: LocalAddresses
    bodies: Bodies
    mailbox: OpenMailbox
    trace: MessageTrace

    @property
    def lists(self) -> ListReceiver: ...

    async def has_space(self, destination: Destination, size_bytes: int) -> bool: ...

    async def to_mailboxes(
        self, owners: Sequence[str], entry: NewEntry, *, may_forward: bool = False
    ) -> Outcome: ...


async def count_waiting(mailbox: OpenMailbox, item: Item) -> Item:
    """Try to count a delayed forwarded message against its user's daily sending limit.

    What is still to be counted is the queued item's pending `charge`.
    Return the item without the charge if the limit had room, or else unchanged.
    """
    forward = item.forward
    if forward and forward.charge and await _count(mailbox, forward.charge):
        return replace(item, forward=replace(forward, charge=None))
    return item


async def _count(mailbox: OpenMailbox, charge: Charge) -> bool:
    """Count a charge against the user's daily sending limit. Return False if the limit is exhausted."""
    try:
        await SendingLimits(mailbox(charge.user)).count_recipients(charge.count, charge.limit)
    except TooManyToday:
        return False
    except MailboxClosed:
        pass  # The author has left, but the message is still sent.
    return True


@define
class Forwarding:
    """The forwarding of one message. A `path` has the local addresses that have forwarded it so far."""

    _environment: Environment
    _delivery: Delivery
    _queue: Queue
    _entry: NewEntry
    _origin: Origin
    _vacations: dict[str, Vacation] = field(factory=dict, init=False)
    # Mailboxes and lists that were reached. False: it is just forwarding the message, or could not take it.
    _owners: dict[str, bool] = field(factory=dict, init=False)
    _lists: dict[str, bool] = field(factory=dict, init=False)
    _outside: set[str] = field(factory=set, init=False)
    _queued: int = field(default=0, init=False)  # outside targets
    # Mailboxes that have a reference to the body, and still have to forward the message.
    _forwarders: dict[str, AutoForward] = field(factory=dict, init=False)

    async def run(
        self, owners: Sequence[str], outcome: Outcome, lists: Mapping[str, Sequence[str]], held: str
    ) -> Outcome:
        """Forward the message after its delivery to the direct recipients. See `LocalDelivery.receive`."""
        self._note(owners, outcome)
        left = [owner for owner in owners if not await self._complete(owner, ())]
        for address, outside in lists.items():
            await self._expand(address, outside, (), held)
        return Outcome(self._vacations, left=left)

    def _note(self, owners: Sequence[str], outcome: Outcome) -> None:
        self._owners |= dict.fromkeys(owners, True) | dict.fromkeys(outcome.left, False)
        self._forwarders |= outcome.forwarders
        if not outcome.left:
            self._vacations |= outcome.vacations

    async def _complete(self, owner: str, path: Sequence[str]) -> bool:
        """Do a mailbox's pending forwarding, if any. Return whether the message was stored or passed on."""
        wanted = self._forwarders.pop(owner, None)
        if wanted is not None:
            self._owners[owner] = False
            address = self._delivery.addresses.renamed.address(owner)
            held = mailbox_reference("inbox", owner)
            can_forward = await self._delivery.addresses.can_forward(owner)
            if not can_forward:
                self._record("not_forwarded", address, wanted.addresses, "The account is disabled")
            is_passed = can_forward and await self._pass_on(
                address, wanted.addresses, path, held, owner=owner, has_copy=wanted.keep_copy
            )
            # If a message has no sender, nobody could be told that the next server has refused it.
            if wanted.keep_copy or not is_passed or not self._entry.return_path:
                self._owners[owner] = await self._keep(owner) or is_passed
            else:
                references = self._delivery.mailbox(owner).references
                await references.release_unused("inbox", self._entry.id)
                self._owners[owner] = True
        return self._owners[owner]

    def _record(self, event: Event, via: str, targets: Sequence[str], detail: str) -> None:
        for each in targets:
            self._delivery.trace.record(event, Traced.of(self._entry), each, detail, via=via)

    async def _keep(self, owner: str) -> bool:
        """Store the message in a mailbox, or in its new owner's. Return False if neither exists."""
        if (await self._delivery.to_mailboxes([owner], self._entry)).left:
            await self._release(owner)
            return False
        return True

    async def _expand(
        self, address: str, outside: Sequence[str], path: Sequence[str], held: str
    ) -> bool:
        """Pass the message to the outside addresses of a group or alias. Return whether all get it."""
        key = comparable(address)
        if key not in self._lists:
            self._lists[key] = False
            self._lists[key] = await self._pass_on(address, outside, path, held)
        return self._lists[key]

    async def _pass_on(
        self,
        address: str,
        targets: Sequence[str],
        path: Sequence[str],
        held: str,
        *,
        owner: str = "",
        has_copy: bool = False,
    ) -> bool:
        """Forward the message to the `targets` of a mailbox or list; return whether all get it now.

        `owner` is the owner of the forwarding mailbox.
        """
        if len(path) == MAX_CHAIN or is_looping(self._entry.summary, address):
            self._record("not_forwarded", address, targets, "Mail loop")
            return False
        self._record("forwarded", address, targets, _why_forwarded(owner, has_copy=has_copy))
        path = (*path, _trace(address))
        local: list[Address] = []
        by_domain: dict[str, list[Recipient]] = {}
        for target in map(parse_address, targets):
            if self._delivery.addresses.is_local(target):
                local.append(target)
            elif (key := comparable(str(target))) not in self._outside:
                self._outside.add(key)
                by_domain.setdefault(target.domain, []).append(Recipient(str(target)))
        is_sent = True
        if by_domain:
            forward = Forward(path, await self._return_address(path), self._origin.is_own, has_copy)
            is_sent = await self._queue_all(owner, by_domain, forward, held)
        return all([await self._pass_to_local(each, path, held) for each in local]) and is_sent

    async def _pass_to_local(self, address: Address, path: Sequence[str], held: str) -> bool:
        destination = await self._delivery.addresses.route(address)
        if not (
            destination.is_active
            and not destination.has_list_that_is_off
            and destination.admits(self._origin.author)
            and await self._delivery.has_space(destination, self._entry.summary.size)
        ):
            detail = "The address does not exist, is disabled, full or only for members"
            self._record("not_forwarded", path[-1], [str(address)], detail)
            return False
        new = [each for each in destination.owners if each not in self._owners]
        pool = TaskPool(_CONCURRENT_WRITES)
        for owner in new:
            await pool.start(self._share, held, mailbox_reference("inbox", owner))
        await pool.finish()
        reached = delivered_to({address: destination}, self._delivery.addresses.domains)
        added = {each: reached[each] for each in new if each in reached}
        self._entry = evolve(self._entry, delivered_to={**self._entry.delivered_to, **added})
        outcome = await self._delivery.to_mailboxes(new, self._entry, may_forward=True)
        self._note(new, outcome)
        for owner in outcome.left:
            await self._release(owner)
        results = [await self._complete(each, path) for each in destination.owners]
        if destination.outside:
            results.append(await self._expand(str(address), destination.outside, path, held))
        for each in destination.lists:
            origin = evolve(self._origin, is_submitted=False)
            try:
                results.append(
                    await self._delivery.lists.take(each, address, self._entry, origin, held)
                )
            except MembersOnly, ListFull:
                results.append(False)
        await self.pass_to_old_server(old_targets({address: destination}), path, held)
        return all(results)

    async def pass_to_old_server(
        self, targets: Mapping[str, str], path: Sequence[str], held: str
    ) -> None:
        """Queue the message for the mail server being migrated from, separately for each address there.

        `targets` comes from `old_targets`.
        With a shared item, `old_server_field` would reveal a Bcc.
        """
        now, sender = self._environment.now(), self._entry.return_path or ""
        pool, origin = TaskPool(_CONCURRENT_WRITES), self._origin
        for target, written in targets.items():
            item = Item(
                id=submission_id(f"old {comparable(target)}", self._entry.token),
                message_id=self._entry.id,
                user=written,
                sender=sender,
                recipients=[Recipient(target)],
                created=now,
                due=now,
                domain=self._delivery.addresses.domain,
                forward=Forward(
                    (*path, written),
                    sender,
                    origin.is_own,
                    is_for_old_server=True,
                    is_sender_proven=origin.is_own or origin.is_sender_proven,
                ),
            )
            await pool.start(self._queue_once, item, held, None)
        await pool.finish()

    async def _queue_all(
        self, owner: str, by_domain: Mapping[str, list[Recipient]], forward: Forward, held: str
    ) -> bool:
        """Queue the message once per target domain. Return False if the daily limit delays any item."""
        now, sender = self._environment.now(), self._entry.return_path or ""
        name = f"{'mailbox' if owner else 'list'} {forward.via[-1]}"
        pool, is_sent = TaskPool(_CONCURRENT_WRITES), True
        bindings = await self._delivery.addresses.references.bind([forward.via[-1]])
        for domain, recipients in by_domain.items():
            item = Item(
                id=submission_id(f"{name} {domain}", self._entry.token),
                message_id=self._entry.id,
                user=forward.via[-1],
                sender=sender,
                recipients=recipients,
                created=now,
                due=now,
                domain=domain,
                forward=forward,
                bindings=bindings,
            )
            charge = self._charge(owner, len(recipients))
            if charge and not await _count(self._delivery.mailbox, charge):
                item = replace(item, forward=replace(forward, charge=charge))
                charge, is_sent = None, False
            await pool.start(self._queue_once, item, held, charge)
        await pool.finish()
        return is_sent

    def _charge(self, owner: str, more: int) -> Charge | None:
        """Return how many of `more` external recipients count toward whose daily sending limit, or None.

        System mail is charged to `owner`.
        """
        origin = self._origin
        self._queued += more
        # More than the limit would wait for ever.
        count = min(more, self._queued - origin.counted, origin.daily_limit)
        user = origin.author.user or owner
        return Charge(user, count, origin.daily_limit) if user and count > 0 else None

    async def _queue_once(self, item: Item, held: str, counted: Charge | None) -> None:
        await self._share(held, queue_reference(item.id))
        try:
            await self._queue.schedule(item)
            detail = "For the previous mail system" if item.old_address else ""
            self._delivery.trace.record_queued("queued", Traced.of(self._entry), item, detail)
        except AlreadyQueued:
            if counted:
                await _count(self._delivery.mailbox, replace(counted, count=-counted.count))
            queued = await self._queue.find(item.id)
            if queued is None or queued.message_id != item.message_id:
                await self._delivery.bodies.release(item.message_id, item.reference)

    async def _return_address(self, path: Sequence[str]) -> str:
        """Return the envelope sender. It is in our domain, so that receivers check our SPF record."""
        sender = self._entry.return_path
        if not sender:
            return ""
        try:
            address = parse_address(sender)
            rewritten = await self._delivery.addresses.return_addresses.issue(address, path)
            if self._origin.is_own and self._delivery.addresses.is_local(address):
                # DMARC counts SPF only for the author's domain, and we can have several.
                return str(Address(rewritten.local, address.domain))
            return str(rewritten)
        except BadAddress:  # No bounce could reach it.
            return ""

    async def _share(self, held: str, new: str) -> None:
        if not await self._delivery.bodies.share(self._entry.id, held, new):
            raise MessageExpired

    async def _release(self, owner: str) -> None:
        await self._delivery.bodies.release(self._entry.id, mailbox_reference("inbox", owner))
