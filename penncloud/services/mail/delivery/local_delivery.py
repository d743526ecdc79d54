"""Delivers a message to the mailboxes of this cloud, from another server or from one of our users.

1. Resolve: `addresses.route` and `has_space`, while the sender can still be refused. It then stores the
   body, with a reference for each owner (see `mailbox_reference`), and calls `receive`. It can
   leave the members of a large group to `postponed`.
2. Judge: the spam filter of each mailbox can choose the folder Junk.
3. Filter: the owner's filters choose the folder, flags and forwarding addresses. `sorting` adds keywords.
4. Store: one mutation adds all messages that have arrived for a mailbox at the same time.
5. Forward: a mailbox that forwards the message stores its copy only afterwards, see `forwarding`.
6. Announce: calendars and devices learn of it when it is stored. The sender sends the vacation replies.

The settings of a mailbox are remembered from the last delivery, and the mutation requires that they are
unchanged. So they are read only if they have changed, and a change applies at once.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from attrs import define, evolve
from twisted.internet.defer import DeferredSemaphore
from twisted.logger import Logger

from penncloud.platform.cache import Cache
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, account_name, tr
from penncloud.services.base.concurrency import gather
from penncloud.services.base.notifications import PUSH
from penncloud.services.base.rights import Edit, Read
from penncloud.services.common import Common
from penncloud.services.cooperation import CalendarReceiver
from penncloud.services.formats.addresses import Address, parse_address, parse_address_list
from penncloud.services.mail.addresses.destinations import Destination
from penncloud.services.mail.addresses.local_addresses import LocalAddresses
from penncloud.services.mail.delivery.batches import Batches
from penncloud.services.mail.delivery.fetched_copies import repeat_if_fetched
from penncloud.services.mail.delivery.forwarding import Forwarding, ListReceiver, Origin, Outcome
from penncloud.services.mail.delivery.postponed import PostponedDeliveries
from penncloud.services.mail.junk.judging import Judge, reason_field
from penncloud.services.mail.mailbox.additions import MAX_ADDED, NewEntry
from penncloud.services.mail.mailbox.apart import KEYWORDS, MUTED, with_category
from penncloud.services.mail.mailbox.folders import INBOX, JUNK, TRASH, NoSuchFolder
from penncloud.services.mail.mailbox.mailbox import Mailbox, OpenMailbox
from penncloud.services.mail.mailbox.references import mailbox_reference
from penncloud.services.mail.mailbox.row import MAINTENANCE, MailboxClosed
from penncloud.services.mail.mailbox.sent_records import SentRecords, address_digest
from penncloud.services.mail.message import contents
from penncloud.services.mail.message.invitation import calendar_text
from penncloud.services.mail.queue.items import Queue
from penncloud.services.mail.settings.ended_forwards import end_forwards
from penncloud.services.mail.settings.filters import MailFilter
from penncloud.services.mail.settings.mail_settings import (
    AutoForward,
    KnownSettings,
    MailSettings,
    Vacation,
    read_settings,
)
from penncloud.services.mail.sharing.teamwork import inherited_assignment
from penncloud.services.mail.sorting.answers import category_in
from penncloud.services.mail.sorting.muting import apply_muting
from penncloud.services.mail.storage.bodies import Bodies, MessageExpired, NoSuchMessage
from penncloud.services.mail.trace.recorder import MessageTrace, Traced
from penncloud.services.mail.trace.redaction import redact_junk_reason
from penncloud.store.table import SubOperation, Unavailable

# The calendar part precedes the attachments.
_READ_BYTES: Final = 2 * 1024 * 1024

_log = Logger()

MAX_SETTINGS_BYTES: Final = 8 * 1024 * 1024
# Larger settings are read for each batch.
_MAX_REMEMBERED_BYTES: Final = 2048
# Memory for the stored and the decoded form, for each stored byte.
_MEMORY_FACTOR: Final = 4
# Mailboxes written at the same time for one message.
_CONCURRENT_DELIVERIES: Final = 16


class RecipientsLeft(PennCloudError):
    """The mailboxes of `owners` were closed after they were chosen, and nobody takes their mail.

    All others have the message. The references of `owners` are not released yet.
    """

    def __init__(self, owners: Sequence[str]) -> None:
        super().__init__(
            tr(
                "there is no longer a mailbox of {owners}",
                owners=Listed.of(map(account_name, owners), ", "),
            )
        )
        self.owners = owners


class _Arrival(NamedTuple):
    """A message waiting to be delivered into a folder of one mailbox."""

    entry: NewEntry
    folder_id: str
    may_forward: bool


@define
class _Decision:
    """The result of judging and filtering. `actions` is None if filters do not apply, as for junk."""

    entry: NewEntry
    folder_id: str
    settings: MailSettings
    actions: MailFilter | None = None
    forwarding: AutoForward | None = None  # It precedes the storing.
    junk_reason: str = ""
    is_folder_gone: bool = False  # The inbox has taken the message instead.

    @property
    def explanation(self) -> str:
        """Why the message is in its folder, for the mail log."""
        if self.junk_reason:
            return f"Spam filter: {redact_junk_reason(self.junk_reason)}"
        if self.is_folder_gone:
            return "The folder of a filter no longer exists"
        if self.actions and self.actions.move_to:
            return "Moved by a filter"
        if KEYWORDS[MUTED] in self.entry.flags:
            return "The conversation is muted"
        return "Marked by a filter" if self.entry.is_filtered else ""


# With the new UID, or None if the message was not added.
_Stored = tuple[_Decision, int | None]


class LocalDelivery:
    """Delivers messages. If some mailboxes fail, the others are completed before the first error is raised.

    Repeating a call delivers only what is missing. After MessageExpired the message has to be sent again
    with another id. Mail for a closed mailbox goes to the new owner, or raises RecipientsLeft.
    """

    def __init__(
        self,
        common: Common,
        addresses: LocalAddresses,
        mailbox: OpenMailbox,
        bodies: Bodies,
        queue: Queue,
        *,
        max_settings_bytes: int = MAX_SETTINGS_BYTES,
    ) -> None:
        self.addresses = addresses
        self.domain = addresses.domain
        self.mailbox = mailbox
        self.bodies = bodies
        self.judge = Judge(common)
        self.trace = MessageTrace(common, bodies)
        self.quotas = common.quotas
        self.postponed = PostponedDeliveries(common)
        self._common = common
        self._queue = queue
        self._settings: Cache[str, KnownSettings] = Cache("mail_settings", max_settings_bytes)
        self._batches = Batches(common.environment, MAX_ADDED, self._store_batch)

    @property
    def lists(self) -> ListReceiver:
        return self._common.offered(ListReceiver)

    async def receive(
        self,
        owners: Sequence[str],
        entry: NewEntry,
        origin: Origin,
        lists: Mapping[str, Sequence[str]] | None = None,
        held: str = "",
    ) -> dict[str, Vacation]:
        """Deliver a message to inboxes and forward it. Return the vacation replies to send, by user.

        `lists` has the outside addresses behind its recipients. For them, the caller keeps the reference
        `held` to the body until this returns.
        """
        outcome = await self.to_mailboxes(owners, entry, may_forward=True)
        if outcome.forwarders or lists:
            forwarding = Forwarding(self._common.environment, self, self._queue, entry, origin)
            outcome = await forwarding.run(owners, outcome, lists or {}, held)
        if outcome.left:
            raise RecipientsLeft(outcome.left)
        return outcome.vacations

    async def pass_to_old_server(
        self, targets: Mapping[str, str], entry: NewEntry, origin: Origin, held: str
    ) -> None:
        """Queue a message for recipients who are still on the mail server being migrated from.

        `targets` comes from `old_targets`. The caller keeps the reference `held` meanwhile.
        """
        forwarding = Forwarding(self._common.environment, self, self._queue, entry, origin)
        await forwarding.pass_to_old_server(targets, (), held)

    async def deliver(
        self, owners: Iterable[str], entry: NewEntry, folder_id: str = INBOX
    ) -> dict[str, Vacation]:
        """Deliver a message to the owners' inboxes or another default folder, without forwarding it.

        Otherwise, this is like `receive`.
        """
        outcome = await self.to_mailboxes(list(owners), entry, folder_id)
        if outcome.left:
            raise RecipientsLeft(outcome.left)
        return outcome.vacations

    async def to_mailboxes(
        self,
        owners: Sequence[str],
        entry: NewEntry,
        folder_id: str = INBOX,
        *,
        may_forward: bool = False,
    ) -> Outcome:
        """Spam-check, filter, store and announce a message in the mailbox of each owner."""
        arrival, outcome = _Arrival(entry, folder_id, may_forward), Outcome()
        closed: list[str] = []

        async def deliver(owner: str) -> None:
            try:
                await self._to_mailbox(owner, arrival, outcome)
            except MailboxClosed:
                closed.append(owner)

        if len(owners) == 1:
            await deliver(owners[0])
        else:
            await self._common.jobs.prepare_changes(MAINTENANCE, owners)
            slots = DeferredSemaphore(_CONCURRENT_DELIVERIES)

            async def deliver_in_turn(owner: str) -> None:
                async with slots:
                    await deliver(owner)

            await gather(map(deliver_in_turn, owners))
        for owner in closed:
            if not await self._to_new_owners(owner, entry, folder_id):
                outcome.left.append(owner)
                address = entry.recipient(owner, self.domain)
                detail = "The account has been deleted"
                self.trace.record("failed", Traced.of(entry), address, detail, mailbox=owner)
        return outcome

    async def _to_mailbox(self, owner: str, arrival: _Arrival, outcome: Outcome) -> None:
        entry = arrival.entry
        try:
            decision, uid = await self._batches.join(owner, entry.token, arrival)  # `_store_batch`
        except MessageExpired:
            # The garbage collector may have checked this mailbox before the body was stored.
            await self.bodies.release(entry.id, mailbox_reference("inbox", owner))
            raise
        actions, vacation = decision.actions, decision.settings.vacation
        if decision.forwarding:
            outcome.forwarders[owner] = decision.forwarding
        else:
            self._record_arrival(owner, decision, is_new=uid is not None)
            await self._announce(owner, decision, is_new=uid is not None)
            if uid is None:
                await self.mailbox(owner).references.release_unused("inbox", entry.id)
                return
        is_wanted = actions and decision.folder_id not in (JUNK, TRASH)
        if is_wanted and vacation and vacation.includes(self._common.environment.now()):
            outcome.vacations[owner] = vacation

    def _record_arrival(self, owner: str, decision: _Decision, *, is_new: bool) -> None:
        traced, address = Traced.of(decision.entry), decision.entry.recipient(owner, self.domain)
        if is_new:
            folder = INBOX if decision.is_folder_gone else decision.folder_id
            detail = decision.explanation
            self.trace.record("delivered", traced, address, detail, mailbox=owner, folder=folder)
        else:
            self.trace.record("duplicate", traced, address, mailbox=owner)

    async def _store_batch(
        self, owner: str, arrivals: Sequence[_Arrival]
    ) -> Sequence[_Stored | Exception]:
        """Store messages together. If that is not possible, read the settings again and store each alone."""
        mailbox = self.mailbox(owner)
        known = self._settings.get(owner) or await self._read_settings(mailbox)
        decisions = [await self._decide(owner, known.settings, each) for each in arrivals]
        if uids := await _add_together(mailbox, decisions, known.if_unchanged):
            return list(zip(decisions, uids, strict=True))
        settings = (await self._read_settings(mailbox)).settings

        async def store_alone(arrival: _Arrival) -> _Stored | Exception:
            try:
                decision = await self._decide(owner, settings, arrival)
                return decision, await _add_alone(mailbox, decision)
            except Exception as error:  # noqa: BLE001 - only its own sender gets it
                return error

        return await gather(map(store_alone, arrivals))

    async def _decide(self, owner: str, settings: MailSettings, arrival: _Arrival) -> _Decision:
        """Apply the spam filter and the owner's filters to a message, if it is for the inbox."""
        entry = arrival.entry
        if arrival.folder_id != INBOX:
            return _Decision(entry, arrival.folder_id, settings)
        if reason := await self.judge.why_junk(owner, settings, entry):
            entry = evolve(entry, junk_reason=reason_field(reason))
            return _Decision(entry, JUNK, settings, junk_reason=reason)
        actions = settings.actions_for(entry.summary, entry.recipient(owner, self.domain))
        if actions.flags or actions.move_to:
            entry = evolve(entry, flags=entry.flags | actions.flags, is_filtered=True)
        sorting = settings.sorting
        if sorting.has_categories and actions.move_to in ("", INBOX):
            category = await category_in(self.mailbox(owner), entry.summary, sorting, actions)
            entry = evolve(entry, flags=with_category(entry.flags, category))
        if sorting.has_muted and await apply_muting(
            self.mailbox(owner), self.addresses, entry.summary
        ):
            entry = evolve(entry, flags=entry.flags | {KEYWORDS[MUTED]})
        if sorting.has_assigned:
            assignment = await inherited_assignment(self.mailbox(owner), entry.summary)
            entry = evolve(entry, flags=entry.flags | assignment)
        forwarding = (
            await self._forwarding(owner, settings, actions) if arrival.may_forward else None
        )
        if arrival.may_forward and not forwarding:
            domains = self._common.cluster.domains
            entry = await repeat_if_fetched(self.mailbox(owner), self.bodies, entry, domains)
        return _Decision(entry, actions.move_to or INBOX, settings, actions, forwarding)

    async def _forwarding(
        self, owner: str, settings: MailSettings, actions: MailFilter
    ) -> AutoForward | None:
        """Return where a message is forwarded. If an address has changed hands, the mailbox keeps it."""
        wanted = settings.forwarding_for(actions)
        if wanted is None:
            return None
        ended = await self._common.references.ended(wanted.addresses, settings.bindings)
        if not ended:
            return wanted
        mailbox = self.mailbox(owner)
        # Remembered settings can be older than a new forward to the same address.
        if await read_settings(mailbox) == settings:
            await end_forwards(self._common, mailbox, ended)
        others = tuple(each for each in wanted.addresses if each not in ended)
        return AutoForward(others, keep_copy=True) if others else None

    async def _announce(self, owner: str, decision: _Decision, *, is_new: bool) -> None:
        """Trigger the push notification and the calendar processing for a delivered message.

        Calendars also get repeated deliveries, because they may have failed the first time.
        """
        if decision.entry.summary.report:
            await self._take_bounce(owner, decision.entry, is_new=is_new)
        if decision.actions is None:
            return
        if decision.entry.summary.has_calendar and decision.folder_id not in (JUNK, TRASH):
            await _pass_to_calendars(self._common, self.bodies, owner, decision.entry)
        if is_new and decision.settings.has_push:
            await self._common.jobs.report_change(PUSH, owner)

    async def _take_bounce(self, owner: str, entry: NewEntry, *, is_new: bool) -> None:
        """If a message is the bounce of the owner's mail, tell the mail log and the calendars."""
        report = entry.summary.report
        if report is None or not (report.failed and report.message_id):
            return
        id_ = report.message_id
        bounced: set[str] = set()
        for sent in await SentRecords(self.mailbox(owner).row).find(id_):
            failed = [x for x in report.failed if address_digest(id_, x) in sent.recipients]
            bounced.update(failed)
            if sent.event and failed:
                for receiver in self._common.all_offered(CalendarReceiver):
                    await receiver.receive_bounce(owner, sent.event, failed)
        # The log already has the cause of our own bounces.
        is_from_elsewhere = entry.summary.is_external or entry.summary.headers.raw("received")
        if is_new and is_from_elsewhere:
            for each in sorted(bounced):
                self.trace.record("bounced", Traced(entry.id, id_), each, user=owner)

    async def _to_new_owners(self, owner: str, entry: NewEntry, folder_id: str) -> bool:
        """Deliver to the new owners of a closed mailbox's address. Return False if there are none."""
        if await self.mailbox(owner).references.has("inbox", entry.id):
            return True  # An earlier attempt has delivered it.
        found = await self.addresses.find_users(Address(owner, self.domain))
        new_owners = [each.user for each in found if not each.is_disabled and each.user != owner]
        address = entry.recipient(owner, self.domain)
        entry = evolve(entry, delivered_to=dict.fromkeys(new_owners, address))
        held = mailbox_reference("inbox", owner)
        arrival = _Arrival(entry, folder_id, may_forward=False)
        for new_owner in new_owners:
            if await self.bodies.share(entry.id, held, mailbox_reference("inbox", new_owner)):
                await self._to_mailbox(new_owner, arrival, Outcome())
        if new_owners:
            await self.bodies.release(entry.id, held)
        return bool(new_owners)

    async def _read_settings(self, mailbox: Mailbox[Read]) -> KnownSettings:
        self._settings.discard(mailbox.name)
        known = await KnownSettings.read(mailbox)
        if known.stored_bytes <= _MAX_REMEMBERED_BYTES:
            self._settings.put(mailbox.name, known, size_bytes=_MEMORY_FACTOR * known.stored_bytes)
        return known

    async def has_space(self, destination: Destination, size_bytes: int = 0) -> bool:
        """Return whether any recipient of a destination has quota for this size. Raises Unavailable.

        A group gets mail even if the quota of some members is used up.
        """
        for each in destination.enabled:
            if await self.quotas.can_store(each.user, each.quota, size_bytes):
                return True
        return not destination.enabled

    async def only_forwarding(self, destination: Destination, size_bytes: int = 0) -> str:
        """Return the address of a destination's only mailbox if it forwards without keeping copies, or "".

        Such a mailbox needs no space for ordinary mail. It would keep what a local target refuses, so all
        local targets must be able to accept the message. Raises Unavailable.
        """
        if len(destination.owners) != 1 or destination.is_only_kept:
            return ""
        [owner] = destination.owners
        settings = await read_settings(self.mailbox(owner))
        if not settings.only_forwards:
            return ""
        for address in filter(
            self.addresses.is_local, map(parse_address, settings.forwarding_targets)
        ):
            target = await self.addresses.resolve(address)
            may_refuse = target.closed_groups or target.lists
            is_open = target.is_active and not may_refuse and owner not in target.owners
            if not (is_open and await self.has_space(target, size_bytes)):
                return ""
        return self.addresses.renamed.address(owner)


async def _add_together(
    mailbox: Mailbox[Edit], decisions: Sequence[_Decision], condition: SubOperation
) -> Sequence[int]:
    """Add all messages and return their UIDs, or none if the condition fails or one cannot be added now."""
    if any(each.forwarding for each in decisions):
        return ()
    try:
        return await mailbox.additions.add_all(
            [(x.folder_id, x.entry) for x in decisions], condition
        )
    except Unavailable:
        raise
    except PennCloudError:
        return ()


async def _add_alone(mailbox: Mailbox[Edit], decision: _Decision) -> int | None:
    if decision.forwarding:
        return None
    try:
        return await mailbox.additions.add(decision.folder_id, decision.entry)
    except NoSuchFolder:  # The folder of the filter has been deleted, or moved to the trash.
        decision.is_folder_gone = True
        return await mailbox.additions.add(INBOX, decision.entry)


async def _pass_to_calendars(common: Common, bodies: Bodies, owner: str, entry: NewEntry) -> None:
    """Pass on the calendar part of a message (iMIP, RFC 6047). Raises Unavailable."""
    if not await common.parts.is_on_now("calendars"):
        return  # Once they are on, the page of the mail offers its event.
    try:
        raw = await bodies.read_all(entry.id, _READ_BYTES)
        text = await common.environment.run_in_thread(lambda: calendar_text(contents.read(raw)))
        if text:
            senders = parse_address_list(entry.summary.sender, 1)
            sender = senders[0].address if senders else ""
            is_named = entry.named is None or owner in entry.named
            receiver = common.offered(CalendarReceiver)
            recipient = entry.delivered_to.get(owner, "")
            await receiver.receive_mail(
                owner, text, sender, entry.author, is_named, recipient=recipient
            )
    except NoSuchMessage:
        pass  # The user has deleted it already.
    except Unavailable:
        raise  # The sender tries again.
    except Exception:  # noqa: BLE001 - an invitation must not prevent the delivery of its mail
        _log.failure("cannot pass {id} to the calendar", id=entry.id)
