"""Stores the work of all replicas of a server, with one sync of the log for many of them (group commit).

One append to the log is in progress at a time. Entries that arrive meanwhile are in the next one, so
batches grow with the load. The work of each replica is stored in order.

Some work needs more than an append, for example a new epoch or a checkpoint. It starts when the earlier
work of the same replica is finished, and later work of this replica waits for it. Other replicas continue.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, Final, Protocol, TypeVar

import msgspec
from attrs import define, field
from twisted.internet.defer import Deferred, maybeDeferred
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.errors import DiskFailed, DiskFull
from penncloud.store.lsm.engine import Engine
from penncloud.store.lsm.entry import Entry
from penncloud.store.lsm.errors import NoSuchTablet, Overloaded, TabletDamaged
from penncloud.store.replication.messages import Ready

# Entries of all tablets that wait for the disk. New mutations are refused above this limit.
MAX_QUEUED_BYTES: Final = 16 * 1024 * 1024
# Entries in one append, unless a single one is larger. Four chunks of a file fit, and share their syncs.
MAX_APPEND_BYTES: Final = 4 * 1024 * 1024 + 256 * 1024

_T = TypeVar("_T")


class Owner(Protocol):
    """The callbacks by which `LogWriter` reports to a replica whose changes it stores (`replica_driver`)."""

    id: int

    def needs_more_than_log(self, ready: Ready) -> bool:
        """Return whether `ready` has more to persist than log entries, and so needs a call of `store`."""
        ...

    def store(self, ready: Ready) -> Coroutine[Deferred[Any], Any, bool]:
        """Persist everything in `ready` except its log entries. Return whether these were stored as well.

        Raises DiskError, TabletDamaged.
        """
        ...

    def stored(self, ready: Ready) -> None:
        """Called when all the changes in `ready` have been synced to disk."""
        ...

    def replace_entries(self, entries: Sequence[Entry]) -> None:
        """Called with the entries as logged, with references in place of large values."""
        ...

    def disk_full(self) -> None:
        """Called when the disk is full. None of the work in progress was stored."""
        ...

    def damaged(self, reason: str) -> None:
        """Called when the tablet is damaged. None of the work in progress was stored."""
        ...

    def disk_failed(self) -> None:
        """Called when the disk has failed. Work in progress may or may not have been stored."""
        ...

    def fail(self, reason: str) -> None:
        """Called when the work cannot be stored because of an internal error."""
        ...


@define(eq=False)
class WriteQueue:
    """The ordered queue of one replica's work that waits to be stored."""

    owner: Owner
    # Work that is not yet in the queue for the log. The first one may be in `Owner.store`.
    waiting: deque[Ready] = field(factory=deque, init=False)
    # Number of items that wait for the log, or are being appended.
    in_log: int = field(default=0, init=False)
    is_storing: bool = field(default=False, init=False)
    # Increases when all work in progress is abandoned.
    generation: int = field(default=0, init=False)

    @property
    def is_busy(self) -> bool:
        return bool(self.waiting or self.in_log or self.is_storing)

    def abandon(self) -> None:
        """Drop the queued changes, and ignore the results of the disk writes in progress."""
        self.generation += 1
        self.waiting.clear()
        self.in_log = 0


class _LogItem(msgspec.Struct, eq=False):
    """Entries for the log. `report(work)` is called when they are durable."""

    queue: WriteQueue
    generation: int
    entries: Sequence[Any]
    size_bytes: int
    report: Callable[[Any], None]
    work: Any

    @property
    def is_abandoned(self) -> bool:
        return self.generation != self.queue.generation


class LogWriter:
    log = Logger()

    def __init__(
        self,
        engine: Engine,
        run: Callable[[Callable[[], None]], None],
        max_queued_bytes: int = MAX_QUEUED_BYTES,
        max_append_bytes: int = MAX_APPEND_BYTES,
        on_append_finished: Callable[[], None] = lambda: None,
    ) -> None:
        """Set up the log writer.

        `run(f)` calls `f`, which reports results to owners, and then does the resulting work.

        Work that is submitted by `on_append_finished` is in the next append.
        """
        self._engine = engine
        self._run = run
        self._on_append_finished = on_append_finished
        self._max_queued_bytes = max_queued_bytes
        self._max_append_bytes = max_append_bytes
        self._queued_bytes = 0
        self._queue: deque[_LogItem] = deque()
        # The append in progress.
        self._appending: list[_LogItem] = []
        # Stored work that was not yet reported.
        self._stored: deque[_LogItem] = deque()
        # Number of replicas in `Owner.store`.
        self._storing = 0
        self._on_idle: list[Deferred[None]] = []
        # The disk has failed: nothing is written any more.
        self.has_failed = False

    @property
    def is_appending(self) -> bool:
        return bool(self._appending)

    @property
    def can_write(self) -> bool:
        """Whether `write` would start an append."""
        return bool(self._queue) and not self._appending

    @property
    def queued_bytes(self) -> int:
        """Size of the log entries that wait for the disk."""
        return self._queued_bytes

    @property
    def is_full(self) -> bool:
        """Whether the log entries that wait for the disk have reached their size limit."""
        return self._queued_bytes >= self._max_queued_bytes

    def has_room(self, size_bytes: int) -> bool:
        """Return whether the next append would take entries of this size, with a wide margin."""
        return self._queued_bytes + size_bytes <= self._max_append_bytes // 2

    def submit(self, queue: WriteQueue, ready: Ready) -> None:
        """Queue a replica's changes for the disk, after earlier ones in `queue`. Call `write` afterwards."""
        if not self.has_failed:
            queue.waiting.append(ready)
            self._advance(queue)

    def append(
        self,
        queue: WriteQueue,
        entries: Sequence[Any],
        size_bytes: int,
        report: Callable[[_T], None],
        work: _T,
    ) -> None:
        """Store entries, and then call `report(work)`. Call `write` afterwards.

        All earlier work in `queue` must have reached the log.
        """
        if not self.has_failed:
            self._queued_bytes += size_bytes
            queue.in_log += 1
            self._queue.append(
                _LogItem(
                    queue=queue,
                    generation=queue.generation,
                    entries=entries,
                    size_bytes=size_bytes,
                    report=report,
                    work=work,
                )
            )

    def write(self) -> None:
        """Start an append, unless one is in progress."""
        if self._queue and not self._appending:
            self._append()

    def when_idle(self) -> Deferred[None]:
        """Fire when nothing is being stored."""
        idle: Deferred[None] = Deferred()
        self._on_idle.append(idle)
        self._check_idle()
        return idle

    def _check_idle(self) -> None:
        if not self._queue and not self._appending and not self._storing:
            waiting, self._on_idle = self._on_idle, []
            for idle in waiting:
                if not idle.called:  # it may have timed out
                    idle.callback(None)

    # -- queues -------------------------------------------------------------------------------

    def _advance(self, queue: WriteQueue) -> None:
        """Start to store a replica's queued changes in order, until one has to wait."""
        while queue.waiting and not queue.is_storing:
            ready = queue.waiting[0]
            if queue.owner.needs_more_than_log(ready):
                if not queue.in_log:
                    self._store(queue, ready)
                return
            queue.waiting.popleft()
            if ready.entries or queue.in_log:
                self._enqueue(queue, ready)
            else:
                queue.owner.stored(ready)

    def _enqueue(self, queue: WriteQueue, ready: Ready) -> None:
        self.append(queue, ready.entries, ready.entries_bytes, queue.owner.stored, ready)

    def _store(self, queue: WriteQueue, ready: Ready) -> None:
        queue.is_storing = True
        self._storing += 1
        done = Deferred.fromCoroutine(queue.owner.store(ready))
        done.addBoth(self._store_ended, queue, queue.generation, ready)
        done.addErrback(lambda failure: self.log.failure("cannot report stored data", failure))

    def _store_ended(self, result: Any, queue: WriteQueue, generation: int, ready: Ready) -> None:
        self._run(lambda: self._handle_store(result, queue, generation, ready))
        self.write()
        self._check_idle()

    def _handle_store(
        self, result: bool | Failure, queue: WriteQueue, generation: int, ready: Ready
    ) -> None:
        queue.is_storing = False
        self._storing -= 1
        if queue.generation != generation:
            pass
        elif isinstance(result, Failure):
            self._handle_failure(result, [queue])
        else:
            queue.waiting.popleft()
            if result or not ready.entries:
                queue.owner.stored(ready)
            else:
                self._enqueue(queue, ready)
        self._advance(queue)

    # -- log ----------------------------------------------------------------------------------

    def _append(self) -> None:
        """Append waiting entries, up to the maximum size of one append."""
        size, queue, appending = 0, self._queue, self._appending
        while queue and (size + queue[0].size_bytes <= self._max_append_bytes or not appending):
            item = queue.popleft()
            if item.generation == item.queue.generation:
                size += item.size_bytes
                appending.append(item)
            else:
                self._queued_bytes -= item.size_bytes
        if not self._appending:
            return
        done: Deferred[Any] | None = None
        for entries in self._divide(size):
            if done is not None:
                if isinstance(getattr(done, "result", None), Failure):
                    break  # it was refused immediately, and the next entries depend on it
                # If it fails later, so does the next one, whose failure is handled.
                done.addErrback(lambda _failure: None)
            done = maybeDeferred(self._engine.append, entries)
            done.addCallback(self._replace_entries, entries)
        if done is None:
            self._appended(None)
        else:
            done.addCallbacks(self._appended, self._append_failed)
            done.addErrback(lambda failure: self.log.failure("cannot report an append", failure))

    def _divide(self, size: int) -> list[Sequence[Entry]]:
        """Return the entries to append, in several parts if a single item is too large."""
        entries: list[Any] = [entry for item in self._appending for entry in item.entries]
        if size <= self._max_append_bytes:
            return [entries] if entries else []
        parts: list[Sequence[Entry]] = []
        part: list[Entry] = []
        part_bytes = 0
        for entry in entries:
            if part and part_bytes + entry.size_bytes > self._max_append_bytes:
                parts.append(part)
                part, part_bytes = [], 0
            part.append(entry)
            part_bytes += entry.size_bytes
        return [*parts, part]

    def _replace_entries(self, stored: Sequence[Entry], entries: Sequence[Entry]) -> None:
        """Give replicas their entries as stored, with references in place of large values, to save memory."""
        if stored is entries:
            return
        owners = {item.queue.owner.id: item.queue.owner for item in self._appending}
        for entry, original in zip(stored, entries, strict=True):
            if entry is not original:
                owners[entry.tablet].replace_entries((entry,))

    def _appended(self, _: None) -> None:
        self._stored.extend(self._appending)
        self._queued_bytes -= sum([item.size_bytes for item in self._appending])
        self._appending = []
        # Start the next append before results are reported, so that the disk does not wait.
        self._on_append_finished()
        self.write()
        self._run(self._report_stored)
        self.write()
        self._check_idle()

    def _report_stored(self) -> None:
        while self._stored:
            item = self._stored.popleft()
            queue = item.queue
            if item.generation == queue.generation:
                queue.in_log -= 1
                item.report(item.work)
                if queue.waiting:
                    self._advance(queue)

    # -- failures -----------------------------------------------------------------------------

    def _append_failed(self, failure: Failure) -> None:
        self._run(lambda: self._handle_append_failure(failure))
        self.write()
        self._check_idle()

    def _handle_append_failure(self, failure: Failure) -> None:
        error = failure.value
        if isinstance(error, TabletDamaged | NoSuchTablet):
            # Nothing was appended. Try again without this tablet.
            items, self._appending = self._appending, []
            self._queue.extendleft(reversed(items))
            for item in items:
                if item.queue.owner.id == error.tablet and not item.is_abandoned:
                    self._abandon([item.queue], lambda owner: owner.damaged(str(error)))
            return
        # Later entries depend on the failed ones.
        items = [*self._appending, *self._queue]
        self._appending = []
        self._queue.clear()
        self._queued_bytes = 0
        queues = dict.fromkeys(item.queue for item in items if not item.is_abandoned)
        self._handle_failure(failure, list(queues))

    def _handle_failure(self, failure: Failure, queues: list[WriteQueue]) -> None:
        error = failure.value
        if isinstance(error, TabletDamaged):
            reason = error.reason
            self._abandon(queues, lambda owner: owner.damaged(reason))
        elif isinstance(error, DiskFull | Overloaded):
            self.log.warn("data was not stored: {error}", error=str(error))
            self._abandon(queues, lambda owner: owner.disk_full())
        elif isinstance(error, DiskFailed):
            if not self.has_failed:
                self.has_failed = True
                self.log.failure("the disk has failed", failure)
            self._abandon(queues, lambda owner: owner.disk_failed())
        else:
            self.log.failure("data of replicas was not stored", failure)
            self._abandon(queues, lambda owner: owner.fail("internal error, see the server's log"))

    @staticmethod
    def _abandon(queues: list[WriteQueue], report: Callable[[Owner], None]) -> None:
        for queue in queues:
            queue.abandon()
            report(queue.owner)
