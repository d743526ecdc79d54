"""The queue of outgoing mail. It is in the store, so any server can continue the work of a failed one.

An item without `domain` is a submission: a message as the user sent it. Processing it delivers the message to
local recipients and replaces it by one item per external domain, in one mutation. All items of a submission
are in the same row. The mutation that finishes an item adds `done/`, so an id is executed once.

A server that works on an item has a lease: it writes `lease` into the item and renews it. Each of its
mutations requires the version that it wrote last, so only one server can continue. Since the clocks of
servers differ, another server takes over only after it has seen the lease unchanged for `LEASE_S` on its own
monotonic clock. The owner of the lease counts from before the last renewal was sent, so it stops before that.

Administrators change items without a lease, by the same rule: only if no server has one. A deleted item stays
until a mail server has notified the author.

A submission can have a delay, in which its author can claim it to cancel the message. Mail servers count the
delay on their monotonic clocks, too, from the time when they first see the submission.

The coordinators' failure detection cannot replace leases, because a paused server may continue and send. So
the lease is checked again just before the end of a message's data.
"""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from itertools import starmap
from typing import Any, Final

import msgspec
from attrs import define, field
from msgspec.structs import replace
from twisted.internet.task import deferLater

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr, trn
from penncloud.platform.scheduling.long_work import chunks
from penncloud.platform.scheduling.wall_clock import is_ahead
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import gather
from penncloud.services.base.idempotency import DAY_AND_ID, day_of, days_with_marks
from penncloud.services.base.records import (
    MARK,
    TEXT,
    AccountKey,
    Column,
    Row,
    RowKind,
    hex_digits,
    json_of,
)
from penncloud.services.identity.bindings import Bindings
from penncloud.services.mail.storage.bodies import (
    TOMBSTONE_CELLS,
    TOMBSTONES,
    MessageExpired,
)
from penncloud.store.table import Conflict, SubOperation, Table

SHARDS = 8
# Duration of a lease, and time between renewals.
LEASE_S = 8.0
RENEW_S = 2.5
# External domains of one submission. Each takes two sub-operations of the mutation that replaces it.
MAX_DOMAINS = 100
# That mutation has room to list this many of them for `waiting`. Others are listed when they are claimed.
_LISTED_AT_ONCE = 45
# Each new item takes nine sub-operations.
_SCHEDULED_AT_ONCE = 25
LIST_KEY_PREFIX: Final = "list "  # see `Item.concurrency_key`


class Recipient(Stored, frozen=True):
    """One address with the result of the last attempt (empty before the first)."""

    address: str
    status: str = ""  # enhanced status code, e.g. "4.4.1"
    reply: str = ""  # reply of the remote server, or a local error
    remote: str = ""  # the server that sent the reply


class Lease(Stored, frozen=True):
    """Identifies the server process that has claimed a queue item for exclusive processing.

    `incarnation` changes when the server is restarted.
    """

    node: str
    incarnation: int


class Charge(Stored, frozen=True):
    """Recipients to count towards a user's daily limit."""

    user: AccountKey
    count: int
    limit: int


class Forward(Stored, frozen=True):
    """Options for sending a forwarded message, see `forwarding`."""

    via: tuple[str, ...]  # the local addresses that have forwarded it, for the Delivered-To headers
    sender: str  # for the envelope, see `srs`
    is_own: bool  # It was written in this cloud.
    has_copy: bool = False  # The mailbox that forwards it is set to keep it.
    charge: Charge | None = None  # The message waits until the limit has room for this.
    # It goes to its one recipient on the old system, with its own sender.
    is_for_old_server: bool = False
    is_sender_proven: bool = False  # Only then the sender learns that the old server refuses it.


class Item(Stored, frozen=True):
    """A queue item: a message for the recipients in one domain, or a submission if `domain` is empty."""

    id: str
    message_id: str  # id of the stored body
    # The local sender, who gets delivery reports. With `forward`, the last of its addresses.
    # Empty: there are no reports.
    user: AccountKey
    sender: str  # sender of the envelope; empty for the null sender
    recipients: list[Recipient]
    created: float  # Unix seconds
    due: float  # Unix seconds
    domain: str = ""
    attempts: int = 0
    told_delay: bool = False
    keeps_copy: bool = True  # in the author's folder Sent
    is_held: bool = False  # not sent until an administrator releases it
    # A restore has held it, because it may have been sent after the backup.
    is_restored: bool | msgspec.UnsetType = msgspec.UNSET
    is_deleted: bool = False  # returned to the author instead of being sent
    # With `is_deleted`: the local recipients were deleted before the delivery.
    has_left: bool = False
    delay_s: float = 0.0  # submissions only
    bcc: str = ""  # submissions only; as the author has written it
    lease: Lease | None = None
    # Submissions only: the recipients with outside addresses or mailing lists behind them.
    lists: tuple[str, ...] = ()
    forward: Forward | None = None
    # The group whose mailbox gets the copy and the delivery reports, instead of that of `user`.
    group: AccountKey = ""
    # Submissions only: `max_recipients_per_day` of the server that has accepted it.
    daily_limit: int | None = None
    # Submissions only: see `old_targets`.
    old_targets: dict[str, str] = msgspec.field(default_factory=dict)
    # For a subscriber's copy of a post: the header fields that replace the first line of the message.
    list_fields: str | msgspec.UnsetType = msgspec.UNSET
    # Only the cloud's own mail has a ticket. `notice_causes` finds by it whom to tell of a failure.
    ticket: str | msgspec.UnsetType = msgspec.UNSET
    # All recipients get it through the SMTP server of the user's account at `sender`. `domain` is its domain.
    is_from_other_account: bool | msgspec.UnsetType = msgspec.UNSET
    # Unix time at which it was last taken off hold. The time until it expires begins again then.
    released: float | msgspec.UnsetType = msgspec.UNSET
    bindings: Bindings = ()  # of `user`, `group`, `lists`, and the mailboxes of the local recipients

    @property
    def concurrency_key(self) -> str:
        """The key of the group of queue items that share a few connections, one group for each domain.

        List posts have separate groups, so they do not delay other mail. So has each user's mail from other
        accounts, because the user chooses its server, whatever the domain is.
        """
        if self.is_from_other_account and self.domain:
            return f"account {self.user} {self.domain}"
        return LIST_KEY_PREFIX + self.domain if self.list_fields else self.domain

    @property
    def reference(self) -> str:
        """Name of the reference from this item to the body."""
        return queue_reference(self.id)

    @property
    def old_address(self) -> str:
        """The recipient if the item is for the old server, or else ""."""
        return self.recipients[0].address if self.forward and self.forward.is_for_old_server else ""

    @property
    def due_ms(self) -> int:
        return int(self.due * 1000)

    @property
    def is_waiting(self) -> bool:
        """Whether the item is waiting for delivery to another mail server, or for an administrator."""
        return (bool(self.domain) or self.is_held) and not self.is_deleted

    @property
    def recipients_text(self) -> str:
        """The recipients for display: the first address, and how many more there are."""
        more = len(self.recipients) - 1
        first = self.recipients[0].address
        if not more:
            return first
        return trn("{address} and {count} more", "{address} and {count} more", more, address=first)

    @property
    def envelope_text(self) -> str:
        """Sender and recipients, for the audit log."""
        return f"{self.sender or '<>'} to {self.recipients_text}"


class Done(Stored, frozen=True):
    """The record that a queue item is finished, naming the message body that it must still release."""

    message_id: str


QUEUE_ROWS: Final = RowKind(
    "queue/{shard}", "A part of the queue of outgoing mail.", includes=[TOMBSTONE_CELLS]
)
ITEMS: Final = QUEUE_ROWS.columns("item/ID", json_of(Item), "a message to send")
WAITING: Final = QUEUE_ROWS.columns(
    "waiting/POSITION",
    MARK,
    "the item waits for another server. POSITION is the time in milliseconds, `-` and its id",
)
_DUE: Final = QUEUE_ROWS.columns(
    "due/MS/ID",
    TEXT,
    "the item's domain, after `list ` for a post. MS is the time of the next attempt; none while on hold",
    key=(hex_digits(12), TEXT),
)
DONE: Final = QUEUE_ROWS.columns(
    "done/DAY/ID", json_of(Done), "idempotency mark of a finished item", key=DAY_AND_ID
)


class AlreadyQueued(PennCloudError):
    """An item with this id has been queued before."""


class LeaseLost(PennCloudError):
    """Another server has taken over the item. Stop working on it."""


class NotChanged(PennCloudError):
    """An administrator's change to a queue item is not possible. The message says why."""


@define
class Claimed:
    """An item with a lease of this server. `version` is the version of its cell as last written."""

    item: Item
    version: int
    valid_until: float  # end of the lease, in seconds of the reactor's clock


@define
class Queue:
    """The queue, used by the server `node`. `incarnation` changes when the server is restarted."""

    _table: Table
    _environment: Environment
    node: str
    incarnation: int
    # Leases of other servers: version of the item, and the time when this version was first seen.
    _observed: dict[str, tuple[int, float]] = field(factory=dict, init=False)

    async def submit(self, item: Item) -> Claimed:
        """Queue a newly submitted message, already leased to this server for processing.

        Raises AlreadyQueued, MessageExpired.
        """
        before = self._monotonic()
        item = self._leased(item)
        return Claimed(item, await self.schedule(item), before + LEASE_S)

    async def schedule(self, item: Item) -> int:
        """Add an item, which any server may claim after its delay. Return the version of its cell.

        Raises AlreadyQueued, MessageExpired.
        """
        row = self.row_of(item.id)
        try:
            result = await row.mutate(self._additions(item))
        except Conflict as conflict:
            if await row.get(TOMBSTONES[item.message_id]):
                raise MessageExpired from conflict
            raise AlreadyQueued(f"{item.id} has been queued before") from conflict
        return result.version

    async def schedule_all(self, items: Iterable[Item]) -> None:
        """Add those of some items that were not queued before, in few mutations. Raises MessageExpired."""

        async def add_to_shard(shard: int, items: list[Item]) -> None:
            for some in chunks(items, _SCHEDULED_AT_ONCE):
                try:
                    await self.row(shard).mutate(
                        [x for each in some for x in self._additions(each)]
                    )
                except Conflict:
                    for each in some:
                        with contextlib.suppress(AlreadyQueued):
                            await self.schedule(each)

        await gather(starmap(add_to_shard, _by_shard(items, lambda item: item.id).items()))

    def _additions(self, item: Item) -> list[SubOperation]:
        days = days_with_marks(self._environment.now())
        return [
            TOMBSTONES[item.message_id].if_missing(),
            ITEMS[item.id].if_missing(),
            *(DONE[day, item.id].if_missing() for day in days),
            *_puts(item),
        ]

    async def due(
        self, shard: int, limit: int, is_skipped: Callable[[str], bool] = lambda _: False
    ) -> tuple[list[tuple[Item, int]], float | None]:
        """Return items that can be claimed now with their versions, and the Unix time to ask again.

        There are at most `limit` items, and none whose `concurrency_key` `is_skipped`.
        """
        row = self.row(shard)
        now = self._environment.now()
        claimable: list[tuple[Item, int]] = []
        retry_times: list[float] = []
        seen: set[str] = set()
        unread: list[Column[Item]] = []

        async def read_items() -> None:
            for found in await row.read_many(unread):
                item = found.value
                if item is None or item.is_held:
                    continue  # since the scan
                wait = self._wait_left(item, found.version)
                if wait > 0:
                    retry_times.append(now + wait)
                else:
                    claimable.append((item, found.version))
            unread.clear()

        async for listed in row.scan(_DUE):
            due_ms, item_id = listed.key
            due = due_ms / 1000
            if due > now or len(claimable) == limit:
                retry_times.append(max(due, now))
                break
            seen.add(item_id)
            if not is_skipped(listed.value):
                unread.append(ITEMS[item_id])
                if len(claimable) + len(unread) == limit:
                    await read_items()
        await read_items()
        for known in [key for key in self._observed if key not in seen]:
            if shard_of(known) == shard:
                del self._observed[known]
        return claimable, min(retry_times, default=None)

    async def correct_times(self, shard: int, longest_backoff_s: float) -> None:
        """Make items due now if their times came from a clock that was ahead. Their leases are kept."""
        row = self.row(shard)
        async for found in row.scan(ITEMS):
            item, now = found.value, self._environment.now()
            ahead_s = longest_backoff_s if item.lease is None else LEASE_S
            if is_ahead(item.created, now) or is_ahead(item.due, now + ahead_s):
                # `created` stays: if this clock is the wrong one, the item would be given up early.
                changed = replace(item, due=now)
                with contextlib.suppress(Conflict):
                    await row.mutate([found.if_unchanged(), *_unlist(item), *_puts(changed)])

    async def claim(self, item: Item, version: int) -> Claimed | None:
        """Take the lease on an item that was read with this version. Return None if it has changed."""
        before = self._monotonic()
        leased = self._leased(item)
        try:
            result = await self.row_of(item.id).mutate(
                [ITEMS[item.id].if_version(version), *_unlist(item), *_puts(leased)],
            )
        except Conflict:
            return None
        self._observed.pop(item.id, None)
        return Claimed(leased, result.version, before + LEASE_S)

    async def claim_unsent(self, item_id: str) -> Claimed | None:
        """Take the lease on a submission. Return None if a server has begun to send it, or if it is done."""
        found = await self.row_of(item_id).read(ITEMS[item_id])
        item = found.value
        if item is None or item.lease is not None or item.is_deleted:
            return None
        return await self.claim(item, found.version)

    async def renew(self, claimed: Claimed) -> None:
        """Renew the lease. Raises LeaseLost."""
        before = self._monotonic()
        await self._replace(claimed, self._leased(claimed.item))
        claimed.valid_until = before + LEASE_S

    def holds(self, claimed: Claimed) -> bool:
        """Return whether this server's lease on a claimed item is still valid."""
        return self._monotonic() < claimed.valid_until

    async def keep(self, claimed: Claimed, recipients: list[Recipient]) -> None:
        """Save which recipients of a queued message remain, without giving up its lease.

        Raises LeaseLost.
        """
        rest = replace(claimed.item, recipients=recipients)
        await self._replace(claimed, self._leased(rest))

    async def put_back(self, claimed: Claimed, item: Item) -> None:
        """Store the changed item and release its lease. Raises LeaseLost."""
        await self._replace(claimed, replace(item, lease=None))

    async def finish(self, claimed: Claimed, successors: Sequence[Item] = ()) -> None:
        """Mark a queue item as done, and atomically queue the follow-up items `successors`.

        They belong to the same submission. Raises LeaseLost.
        """
        item_id = claimed.item.id
        operations: list[SubOperation] = [
            ITEMS[item_id].delete(),
            DONE[day_of(self._environment.now()), item_id].put(Done(claimed.item.message_id)),
        ]
        for number, item in enumerate(successors):
            assert shard_of(item.id) == shard_of(item_id), "a successor belongs to another row"
            operations += _puts(item, is_listed=number < _LISTED_AT_ONCE)
        await self._change(claimed, operations)

    async def retry(self, item_id: str) -> Item:
        """Schedule the next attempt for now, and return the changed item. Raises NotChanged."""

        def change(item: Item) -> Item:
            if item.is_held:
                raise NotChanged(tr("the message is on hold; release it first"))
            return replace(item, due=self._environment.now())

        return await self._change_idle(item_id, change)

    async def hold(self, item_id: str) -> Item:
        """Schedule no attempts until the item is released. Raises NotChanged."""
        return await self._change_idle(item_id, lambda item: replace(item, is_held=True))

    async def release(self, item_id: str) -> Item:
        """Take a queued message off hold, and make it due for delivery now. Raises NotChanged."""

        def change(item: Item) -> Item:
            if not item.is_held:
                raise NotChanged(tr("the message is not on hold"))
            now = self._environment.now()
            return replace(item, is_held=False, due=now, released=now)

        return await self._change_idle(item_id, change)

    async def delete(self, item_id: str, *, notify: bool = True) -> Item:
        """Stop sending the item. A server notifies the author and removes it. Raises NotChanged."""

        def change(item: Item) -> Item:
            return replace(
                item,
                is_held=False,
                is_deleted=True,
                user=item.user if notify else "",
                ticket=item.ticket if notify else msgspec.UNSET,
                due=self._environment.now(),
            )

        return await self._change_idle(item_id, change)

    async def _change_idle(self, item_id: str, change: Callable[[Item], Item]) -> Item:
        """Replace an item that no server is working on. Raises NotChanged.

        If a server has the lease, wait until it ends or expires, but not if the server renews it.
        """
        row, column = self.row_of(item_id), ITEMS[item_id]
        leased_version, leased_since = 0, 0.0
        while True:
            found = await row.read(column)
            item = found.value
            if item is None or item.is_deleted:
                break
            if item.lease is not None:
                if not leased_version:
                    leased_version, leased_since = found.version, self._monotonic()
                if found.version != leased_version:
                    raise NotChanged(
                        tr(
                            "the server {server} is sending the message now; try again in a few minutes",
                            server=item.lease.node,
                        )
                    )
                if self._monotonic() < leased_since + LEASE_S:
                    await deferLater(self._environment.reactor, 1.0)
                    continue
            changed = replace(change(item), lease=None)
            with contextlib.suppress(Conflict):
                await row.mutate([found.if_unchanged(), *_unlist(item), *_puts(changed)])
                return changed
        raise NotChanged(tr("the message is not in the queue"))

    async def all(self) -> AsyncIterator[Item]:
        """Yield all items of the queue."""
        for shard in range(SHARDS):
            async for each in self.row(shard).scan(ITEMS):
                yield each.value

    async def find(self, item_id: str) -> Item | None:
        """Return an item, or None if it does not exist or is finished."""
        return await self.row_of(item_id).get(ITEMS[item_id])

    async def find_all(self, item_ids: Iterable[str]) -> list[Item]:
        """Return those of some items that are not finished, in any order."""
        found = await gather(
            self.row(shard).get_many([ITEMS[each] for each in ids])
            for shard, ids in _by_shard(item_ids, str).items()
        )
        return [item for items in found for item in items if item is not None]

    async def has(self, item_id: str) -> bool:
        """Return whether the item exists and is not finished."""
        return bool(await self.row_of(item_id).read(ITEMS[item_id]))

    async def put_tombstone(self, item_id: str, message_id: str) -> None:
        """Prevent a message from being queued from now on. `has` tells whether it was queued before."""
        await self.row_of(item_id).mutate([TOMBSTONES[message_id].mark()])

    def watch(self, shard: int, callback: Any) -> Any:
        """Call `callback` at every change in a shard."""
        return self.row(shard).watch(callback)

    def row(self, shard: int) -> Row:
        return QUEUE_ROWS.open(self._table, f"{shard:02}")

    def row_of(self, item_id: str) -> Row:
        return self.row(shard_of(item_id))

    async def _replace(self, claimed: Claimed, item: Item) -> None:
        claimed.version = await self._change(claimed, _puts(item))
        claimed.item = item

    async def _change(self, claimed: Claimed, operations: Sequence[SubOperation]) -> int:
        """Update a queue item in the store while this server holds its lease. Raises LeaseLost.

        If the item has another version but still this server's lease, an earlier renewal succeeded although
        it was reported as failed. Then the mutation is repeated with the current version.
        """
        row, column = self.row_of(claimed.item.id), ITEMS[claimed.item.id]
        for _ in range(2):
            condition = column.if_version(claimed.version)
            try:
                result = await row.mutate([condition, *_unlist(claimed.item), *operations])
                return result.version
            except Conflict:
                found = await row.read(column)
            item = found.value
            if item is None or item.lease != self._lease():
                break
            claimed.item, claimed.version = item, found.version
        claimed.valid_until = self._monotonic()
        raise LeaseLost(f"{claimed.item.id} has been taken over by another server")

    def _wait_left(self, item: Item, version: int) -> float:
        """Return the number of seconds until this server may claim the item."""
        lease = item.lease
        wait_s = LEASE_S if lease is not None else item.delay_s
        if not wait_s or (
            lease is not None and lease.node == self.node and lease.incarnation != self.incarnation
        ):
            self._observed.pop(item.id, None)
            return 0.0
        known, since = self._observed.get(item.id, (-1, 0.0))
        if known != version:
            self._observed[item.id] = (version, self._monotonic())
            return wait_s
        return max(0.0, since + wait_s - self._monotonic())

    def _leased(self, item: Item) -> Item:
        return replace(item, lease=self._lease(), due=self._environment.now() + LEASE_S)

    def _lease(self) -> Lease:
        return Lease(self.node, self.incarnation)

    def _monotonic(self) -> float:
        seconds: float = self._environment.reactor.seconds()
        return seconds


def queue_reference(item_id: str) -> str:
    """Return the name of the reference from an item to a body."""
    return f"queue/{item_id}"


def submission_id(user: str, token: str) -> str:
    """Return the id of the submission for a form with this token."""
    return hashlib.sha256(f"{user}\x00{token}".encode()).hexdigest()[:32]


def shard_of(item_id: str) -> int:
    """Return the queue shard for an item id. Items derived from one message (`ID.N`) share its shard."""
    return hashlib.sha256(item_id.partition(".")[0].encode()).digest()[0] % SHARDS


def _by_shard[T](values: Iterable[T], id_of: Callable[[T], str]) -> dict[int, list[T]]:
    groups: dict[int, list[T]] = {}
    for each in values:
        groups.setdefault(shard_of(id_of(each)), []).append(each)
    return groups


def queue_position(item: Item) -> str:
    """Return the string by which queue items are sorted, the oldest first."""
    return f"{int(item.created * 1000):013}-{item.id}"


def item_id_at(position: str) -> str:
    return position.partition("-")[2]


def _puts(item: Item, *, is_listed: bool = True) -> list[SubOperation]:
    puts: list[SubOperation] = [ITEMS[item.id].put(item)]
    if not item.is_held:
        puts.append(_DUE[item.due_ms, item.id].put(item.concurrency_key))
    if item.is_waiting and is_listed:
        puts.append(WAITING[queue_position(item)].mark())
    return puts


def _unlist(item: Item) -> list[SubOperation]:
    """Return the operations that delete an item's index cells."""
    due = _DUE[item.due_ms, item.id].delete()
    return [due, WAITING[queue_position(item)].delete()] if item.is_waiting else [due]
