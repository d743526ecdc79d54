"""Sends the messages in the outgoing queue.

The runner scans a shard of the queue when it changes, when its next item is due, and periodically.
It claims due items (with a lease, see `services.mail.queue.items`) and processes a limited number at a
time. If the lease cannot be renewed, the runner stops before the message is committed, and another
server takes over.

Due items for which no slot is free wait in memory, without a lease, and take the slots that become free. So
a long queue is not read again for each item. Items that send the same message at the same time share its
preparation, and release its body together.

After an attempt each recipient has succeeded, failed or is delayed. Delayed recipients stay in the
queue and are retried at increasing intervals until the message expires. The author is notified of
failed recipients before they leave the queue, so a crash cannot lose the notification; repeating it
has no effect.
"""

from __future__ import annotations

from collections import Counter as Tally
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from random import Random
from typing import Any, Final, NamedTuple

import msgspec
from attrs import define, field
from prometheus_client import CollectorRegistry, Counter, Gauge
from twisted.internet.defer import Deferred, DeferredLock
from twisted.internet.interfaces import IDelayedCall
from twisted.internet.task import LoopingCall, deferLater
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.config import Smtp
from penncloud.platform.environment import Environment
from penncloud.platform.monitoring import tracing
from penncloud.platform.scheduling.wall_clock import ClockWatch
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.jobs.retention import Retention
from penncloud.services.mail.queue.items import (
    LIST_KEY_PREFIX,
    RENEW_S,
    SHARDS,
    Claimed,
    Item,
    LeaseLost,
    Queue,
    Recipient,
)
from penncloud.services.mail.sending.delayed import DelayedMail
from penncloud.services.mail.sending.outbox import Outbox
from penncloud.services.mail.storage.bodies import REFERENCES_PER_MUTATION, Bodies, NoSuchMessage
from penncloud.services.mail.trace.recorder import Traced
from penncloud.services.mail.trace.redaction import without_subject
from penncloud.smtp.client import Reply, Transaction
from penncloud.smtp.dsn import StatusNotifier
from penncloud.smtp.old_server import OldServer
from penncloud.smtp.outgoing import OutgoingContent
from penncloud.smtp.relay import Relay
from penncloud.smtp.signer import Signer
from penncloud.smtp.stored_message import StoredMessage
from penncloud.store.table import Subscription, Unavailable

MAX_ACTIVE_ITEMS: Final = 20
MAX_ACTIVE_ITEMS_PER_DOMAIN: Final = 4
# Copies of posts to mailing lists, in addition to the other items.
MAX_ACTIVE_COPIES: Final = 10
# Due items read per scan of a shard.
_SCAN_LIMIT: Final = 100
_SCAN_INTERVAL_S: Final = 30.0
# Items of one shard that wait in memory.
_MAX_WAITING: Final = 2 * _SCAN_LIMIT
# While items wait, most changes are the runner's own. So it collects them for this time before a scan.
_BUSY_SCAN_S: Final = 0.25
_RETRY_SCAN_S: Final = 2.0
# Attempts to record a result, one per second.
_RECORD_ATTEMPTS: Final = 20
_STOP_TIMEOUT_S: Final = 10.0


@define
class _Slots:
    """Limits the items that are being sent: in all, and for each value of `Item.concurrency_key`."""

    _keys: dict[str, str] = field(factory=dict)  # by item id
    _tally: Tally[str] = field(factory=Tally)
    _copies: int = 0

    @property
    def is_full(self) -> bool:
        return len(self._keys) - self._copies >= MAX_ACTIVE_ITEMS

    def is_busy(self, key: str) -> bool:
        """Return whether the items with a key have reached a limit of their own."""
        if self._copies >= MAX_ACTIVE_COPIES and key.startswith(LIST_KEY_PREFIX):
            return True
        return bool(key) and self._tally.get(key, 0) >= MAX_ACTIVE_ITEMS_PER_DOMAIN

    def take(self, item_id: str, key: str) -> None:
        self._keys[item_id] = key
        self._tally[key] += 1
        self._copies += key.startswith(LIST_KEY_PREFIX)

    def free(self, item_id: str) -> None:
        """Free an item's slot, if it has one."""
        if (key := self._keys.pop(item_id, None)) is not None:
            self._tally[key] -= 1
            if not self._tally[key]:
                del self._tally[key]
            self._copies -= key.startswith(LIST_KEY_PREFIX)


class _Waiting(NamedTuple):
    """A due item as it was read. If it has changed since, the claim fails."""

    item: Item
    version: int
    shard: int
    key: str


@define(eq=False)
class _Shared:
    """The shared state of one message's active items. The last of them releases the body for all."""

    message: StoredMessage
    items: int = 0
    finished: list[str] = field(factory=list)  # the references of finished items


@define(eq=False)
class QueueRunner:
    _environment: Environment
    _queue: Queue
    _bodies: Bodies
    _outbox: Outbox
    _delayed: DelayedMail
    _signer: Signer
    _relay: Relay
    _notifier: StatusNotifier
    _registry: CollectorRegistry
    _retention: Retention
    config: Smtp
    _old_server: OldServer | None = None
    # Sends a user's queue item, which has the given id, through their account at another provider.
    _send_through_account: Callable[[str, str, Transaction], Awaitable[dict[str, Reply]]] | None = (
        None
    )

    _is_running: bool = field(default=False, init=False)
    _watches: list[Subscription] = field(factory=list, init=False)
    _wakeups: dict[int, Deferred[None]] = field(factory=dict, init=False)  # by shard
    _active: set[str] = field(factory=set, init=False)  # item ids
    _slots: _Slots = field(factory=_Slots, init=False)
    _shared: dict[str, _Shared] = field(factory=dict, init=False)  # by message id
    _waiting: dict[str, _Waiting] = field(factory=dict, init=False)  # by item id, the oldest first
    _is_starting: bool = field(default=False, init=False)
    # Shards whose last scan may have left out due items. They are scanned again when an item ends.
    _incomplete_shards: set[int] = field(factory=set, init=False)
    _claim_errors: dict[int, Exception] = field(factory=dict, init=False)  # by shard
    _changed_shards: set[int] = field(factory=set, init=False)
    _scan_timer: IDelayedCall | None = field(default=None, init=False)  # for the changed shards
    # Shards that may have times from a wrong clock.
    _unchecked_shards: set[int] = field(factory=lambda: set(range(SHARDS)), init=False)
    _results: Counter = field(init=False)

    log = Logger()

    def __attrs_post_init__(self) -> None:
        self._results = Counter(
            "penncloud_smtp_relay_recipients",
            "Recipients of delivery attempts by outcome.",
            ["outcome"],
            registry=self._registry,
        )
        Gauge(
            "penncloud_smtp_relay_active", "Queue items being processed.", registry=self._registry
        ).set_function(lambda: len(self._active))

    def start(self) -> None:
        self._is_running = True
        for shard in range(SHARDS):
            Deferred.fromCoroutine(self._run_shard(shard)).addErrback(
                lambda failure: self.log.failure("cannot scan the queue", failure)
            )
            self._watches.append(self._queue.watch(shard, lambda _, n=shard: self._scan_soon(n)))

    async def stop(self) -> None:
        """Claim no more items, and wait for the active ones.

        Items that do not end in time are not lost: their leases expire, and another server takes
        over.
        """
        self._is_running = False
        for watch in self._watches:
            watch.stop()
        self._waiting.clear()
        self._scan_soon(*self._wakeups)
        reactor = self._environment.reactor
        deadline_s = reactor.seconds() + _STOP_TIMEOUT_S
        while self._active and reactor.seconds() < deadline_s:
            await deferLater(reactor, 0.05, lambda: None)

    # -- scanning the queue -------------------------------------------------------------------------

    async def _run_shard(self, shard: int) -> None:
        """Scan a shard when it changes, when its next item is due, and periodically."""
        clock = ClockWatch(self._environment)
        while self._is_running:
            if clock.has_jumped():
                self._unchecked_shards.add(shard)
            wakeup = self._wakeups[shard] = Deferred()  # a change during the scan counts, too
            wait_s = await self._scan(shard)
            wakeup.addTimeout(wait_s, self._environment.reactor, lambda *_: None)
            await wakeup

    def _scan_soon(self, *shards: int) -> None:
        self._changed_shards.update(shards)
        if not self._waiting:
            self._scan_changed()
        elif self._scan_timer is None:
            reactor = self._environment.reactor
            self._scan_timer = reactor.callLater(_BUSY_SCAN_S, self._scan_changed)

    def _scan_changed(self) -> None:
        if self._scan_timer is not None and self._scan_timer.active():
            self._scan_timer.cancel()
        self._scan_timer = None
        shards, self._changed_shards = self._changed_shards, set()
        for shard in sorted(shards):
            if not self._wakeups[shard].called:
                self._wakeups[shard].callback(None)

    async def _scan(self, shard: int) -> float:
        """Find the due items of a shard, and start them. Return the seconds until the next scan."""
        try:
            if shard in self._claim_errors:
                raise self._claim_errors.pop(shard)
            items, next_due = await self._queue.due(shard, _SCAN_LIMIT, self._skipped_keys(shard))
            self._add_waiting(shard, items)
            if next_due is not None and shard in self._unchecked_shards:
                await self._queue.correct_times(shard, longest_backoff_s(self.config))
            self._unchecked_shards.discard(shard)
        except Unavailable as error:
            self.log.info("cannot read queue shard {shard}: {error}", shard=shard, error=str(error))
            return _RETRY_SCAN_S
        except Exception:  # noqa: BLE001 - the next scan may succeed
            self.log.failure("cannot read queue shard {shard}", shard=shard)
            return _SCAN_INTERVAL_S
        if next_due is None:
            return _SCAN_INTERVAL_S
        pause_s = _BUSY_SCAN_S if self._waiting else 0.05
        return min(_SCAN_INTERVAL_S, max(pause_s, next_due - self._environment.now()))

    def _waiting_in(self, shard: int) -> list[_Waiting]:
        return [each for each in self._waiting.values() if each.shard == shard]

    def _skipped_keys(self, shard: int) -> Callable[[str], bool]:
        """Return which concurrency keys a scan leaves out, so that a long backlog hides no other mail."""
        waiting = self._waiting_in(shard)
        # A submission's delay begins when a scan sees it.
        keys = {each.key for each in waiting if each.key}
        if waiting:
            self._incomplete_shards.add(shard)
        if len(waiting) < _SCAN_LIMIT:
            return keys.__contains__
        return lambda key: key in keys or self._slots.is_busy(key)

    def _add_waiting(self, shard: int, items: Iterable[tuple[Item, int]]) -> None:
        if not self._is_running:
            return
        for item, version in items:
            if item.id not in self._active:
                self._waiting[item.id] = _Waiting(item, version, shard, item.concurrency_key)
        self._start_waiting()
        for surplus in self._waiting_in(shard)[_MAX_WAITING:]:
            del self._waiting[surplus.item.id]
            self._incomplete_shards.add(shard)

    def _start_waiting(self) -> None:
        """Give the free slots to the items that have waited longest."""
        if self._is_starting:  # An item has ended without waiting, and the loop below continues.
            return
        self._is_starting = True
        try:
            while (waiting := self._next_waiting()) is not None:
                item = self._waiting.pop(waiting.item.id).item
                self._active.add(item.id)
                self._slots.take(item.id, waiting.key)
                running = Deferred.fromCoroutine(self._run(waiting))
                running.addErrback(self._log_failure, item).addBoth(self._item_ended, waiting)
        finally:
            self._is_starting = False

    def _next_waiting(self) -> _Waiting | None:
        if self._slots.is_full:
            return None
        busy: set[str] = set()
        for each in self._waiting.values():
            if each.key not in busy:
                if not self._slots.is_busy(each.key):
                    return each
                busy.add(each.key)
        return None

    def _free_slot(self, item: Item) -> None:
        self._slots.free(item.id)
        self._start_waiting()

    def _item_ended(self, _: object, ended: _Waiting) -> None:
        self._active.remove(ended.item.id)
        self._free_slot(ended.item)
        incomplete, self._incomplete_shards = self._incomplete_shards, set()
        self._scan_soon(*incomplete)

    def _log_failure(self, failure: Failure, item: Item) -> None:
        # The lease expires, and the item is claimed again.
        if failure.check(LeaseLost):
            self.log.info("{id}: another server has taken over", id=item.id)
        elif failure.check(Unavailable):
            self.log.warn("{id}: will be retried: {error}", id=item.id, error=str(failure.value))
        else:
            self.log.failure("{id}: processing failed", failure, id=item.id)

    # -- processing an item -------------------------------------------------------------------------

    async def _run(self, waiting: _Waiting) -> None:
        message_id = waiting.item.message_id
        if message_id not in self._shared:
            message = StoredMessage(self._environment, self._bodies, message_id)
            self._shared[message_id] = _Shared(message)
        shared = self._shared[message_id]
        shared.items += 1
        try:
            if claimed := await self._claim(waiting):
                await self._process(claimed, shared)
        finally:
            shared.items -= 1
            if not shared.items:
                del self._shared[message_id]
            if not shared.items or len(shared.finished) >= REFERENCES_PER_MUTATION:
                finished, shared.finished = shared.finished, []
                await self._bodies.release_done(message_id, *finished)

    async def _claim(self, waiting: _Waiting) -> Claimed | None:
        """Claim an item. If the store fails, the next scan reports the error, and the shard backs off."""
        try:
            return await self._queue.claim(waiting.item, waiting.version)
        except Exception as error:  # noqa: BLE001 - `_scan` raises it
            for each in self._waiting_in(waiting.shard):
                del self._waiting[each.item.id]
            self._claim_errors[waiting.shard] = error
            self._incomplete_shards.add(waiting.shard)
            return None

    async def _process(self, claimed: Claimed, shared: _Shared) -> None:
        lease = _LeaseRenewal(self._environment, self._queue, claimed)
        lease.start()
        try:
            with tracing.context(claimed.item.message_id):
                if claimed.item.domain or claimed.item.is_deleted:
                    await self._send(claimed, lease, shared)
                else:
                    await lease.run_last(lambda: self._delayed.process(self._outbox, claimed))
        finally:
            lease.stop()

    async def _send(self, claimed: Claimed, lease: _LeaseRenewal, shared: _Shared) -> None:
        item = claimed.item
        if not item.is_deleted:
            item = await self._outbox.count_waiting(item)
        trace = self._outbox.trace
        found = await shared.message.identify()
        traced = (found or Traced(item.message_id)).sent_by(item.sender)
        timeline = await self._retention.timeline()
        message = shared.message if found else None
        replies = await self._attempt(claimed, item, traced.subject, message)
        now = self._environment.now()
        age_s = timeline.age_s(item.released or item.created)
        failed: list[Recipient] = []
        delayed: list[Recipient] = []
        for recipient in item.recipients:
            reply = replies[recipient.address]
            text = f"{reply.code} {reply.text}" if reply.code else reply.text
            result = keep_unknown(
                recipient, Recipient(recipient.address, reply.status, text, reply.host)
            )
            if reply.is_success:
                self._results.labels("delivered").inc()
                trace.record_attempt("sent", traced, item, [result])
            elif reply.is_permanent:
                self._results.labels("refused").inc()
                failed.append(result)
            elif is_given_up(self.config, age_s):
                self._results.labels("expired").inc()
                failed.append(msgspec.structs.replace(result, status="4.4.7"))
            else:
                self._results.labels("put_off").inc()
                delayed.append(result)
        trace.record_attempt("failed", traced, item, failed)
        trace.record_attempt("deferred", traced, item, delayed)
        is_delay_notice_due = (
            bool(delayed) and age_s > self.config.delay_notice_hours * 3600 and not item.told_delay
        )
        remaining = _storable(failed + delayed, traced.subject)
        if (failed or is_delay_notice_due) and len(remaining) < len(item.recipients):
            # Notifications may have to wait for the author's mailbox. If this server crashes
            # meanwhile, the message must not be sent again to recipients that have it.
            await self._record(lambda: lease.run(lambda: self._queue.keep(claimed, remaining)))
        if failed:
            await self._record(lambda: self._notifier.notify(item, failed, "failed"))
        if not delayed:
            if not item.domain:
                # A deleted submission: the local recipients have not received the message.
                await self._record(lambda: self._bodies.collect_later(item.message_id))
            # The claim of the next item then shares a write to the disk with this mutation.
            self._free_slot(item)
            await self._record(lambda: lease.run_last(lambda: self._queue.finish(claimed)))
            shared.finished.append(item.reference)
            return
        if is_delay_notice_due:
            await self._record(lambda: self._notifier.notify(item, delayed, "delayed"))
        retry = msgspec.structs.replace(
            item,
            recipients=_storable(delayed, traced.subject),
            attempts=item.attempts + 1,
            told_delay=item.told_delay or is_delay_notice_due,
            due=now + backoff_s(self.config, item.attempts, self._environment.random),
        )
        await self._record(lambda: lease.run_last(lambda: self._queue.put_back(claimed, retry)))

    async def _attempt(
        self, claimed: Claimed, item: Item, subject: str, message: StoredMessage | None
    ) -> dict[str, Reply]:
        """Send the message once. Return a reply for each recipient, also after unexpected errors."""
        recipients = [recipient.address for recipient in item.recipients]
        if item.is_deleted:
            reply = Reply(554, "5.7.1", "An administrator deleted the message")
            if item.has_left:
                reply = Reply(550, "5.1.1", "The account has been deleted")
            return dict.fromkeys(recipients, reply)
        if item.forward and item.forward.charge:
            text = f"{item.forward.charge.user} has reached the daily limit of recipients"
            return dict.fromkeys(recipients, Reply(451, "4.5.3", text))
        try:
            if message is None:
                raise NoSuchMessage(item.message_id)
            content = OutgoingContent(
                message=message,
                signer=self._signer,
                sender=item.sender,
                forward=item.forward,
                old_address=item.old_address,
                list_fields=(item.list_fields or "").encode(),
                may_sign=not item.is_from_other_account,
            )
            transaction = Transaction(
                sender=item.forward.sender if item.forward else item.sender,
                recipients=recipients,
                prepare=content.prepare,
                may_commit=lambda: self._queue.holds(claimed),
                subject=subject,
            )
            if item.is_from_other_account:
                assert self._send_through_account is not None
                references = self._outbox.addresses.references
                has_left = await references.ended([item.user], item.bindings, item.created)
                user = "" if has_left else item.user
                return await self._send_through_account(user, item.id, transaction)
            if item.old_address and self._old_server:
                return await self._old_server.send(item.domain, transaction)
            return await self._relay.send(item.domain, transaction)
        except NoSuchMessage:
            self.log.error(
                "{id}: message {message} is missing", id=item.id, message=item.message_id
            )
            reply = Reply(554, "5.3.0", "The message is missing in the store")
        except Unavailable:
            raise
        except Exception:  # noqa: BLE001 - without a reply, the message would be retried every few seconds
            self.log.failure("{id}: the attempt failed", id=item.id)
            reply = Reply(451, "4.3.0", "Internal error")
        return dict.fromkeys(recipients, reply)

    async def _record(self, step: Callable[[], Awaitable[None]]) -> None:
        """Run a step that records a result, and repeat it while the store is unavailable."""
        for _ in range(_RECORD_ATTEMPTS - 1):
            try:
                await step()
                return
            except Unavailable as error:
                self.log.warn("result not recorded yet: {error}", error=str(error))
                await deferLater(self._environment.reactor, 1.0, lambda: None)
        await step()


class _LeaseRenewal:
    """Renews an item's lease periodically. Changes of the item go through `run`, which excludes renewals."""

    log = Logger()

    def __init__(self, environment: Environment, queue: Queue, claimed: Claimed) -> None:
        self._queue = queue
        self._claimed = claimed
        self._lock = DeferredLock()
        self._timer = LoopingCall(self._renew)
        self._timer.clock = environment.reactor

    def start(self) -> None:
        self._timer.start(RENEW_S, now=False).addErrback(self._failed)

    def stop(self) -> None:
        if self._timer.running:
            self._timer.stop()

    async def run(self, change: Callable[[], Coroutine[Any, Any, None]]) -> None:
        await self._lock.run(change)

    async def run_last(self, change: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Run the final update of a queue item, which gives up its lease, and stop renewing the lease."""

        async def change_and_stop() -> None:
            await change()
            self.stop()

        await self.run(change_and_stop)

    async def _renew(self) -> None:
        if self._lock.locked:
            return
        try:
            await self.run(lambda: self._queue.renew(self._claimed))
        except Unavailable as error:
            # The next renewal may be in time. If not, `Queue.holds` prevents the commit.
            self.log.info("lease not renewed: {error}", error=str(error))

    def _failed(self, failure: Failure) -> None:
        if not failure.check(LeaseLost):
            self.log.failure("cannot renew a lease", failure)


def _storable(results: Iterable[Recipient], subject: str) -> list[Recipient]:
    """Return results for the queue, whose replies get into the reports for administrators."""
    return [msgspec.structs.replace(x, reply=without_subject(x.reply, subject)) for x in results]


def backoff_s(config: Smtp, attempts: int, random: Random) -> float:
    steps_s = config.retry_seconds or Smtp().retry_seconds
    return steps_s[min(attempts, len(steps_s) - 1)] * random.uniform(0.9, 1.1)


def longest_backoff_s(config: Smtp) -> float:
    return max(config.retry_seconds or Smtp().retry_seconds) * 1.1


def is_given_up(config: Smtp, age_s: float) -> bool:
    return age_s > config.expire_hours * 3600
