"""Splits tablets that have become too large, see `placement.split_policy`.

1. The primary writes a log entry that lets all members make a checkpoint. It determines the hash that
   divides the tablet into two halves of similar size, and reserves two tablet ids at the coordinators.
2. It writes the split to the log (see `split`), and refuses further mutations. Reads continue.
3. When the entry is committed, the primary, or a later one, asks the coordinators to replace the tablet by
   the two new ones, until they have done it.
4. Each server splits its copy when it learns about the new tablets (see `lifecycle`).
5. The new tablets share files. They are compacted later, one at a time, so that each has only its own cells.

A restore asks for splits of empty tablets, which begin with the ids.

docs/developing/replication.md explains why failures in between are harmless.

A split cannot be undone: only the coordinators can confirm that no primary has asked them, so an abort would
need the same majority. While they lack it, the tablet is read-only; reserving the ids directly before step 2
makes that unlikely. Ids are never reused, so a replica that finds them in the map knows that its entry was
committed.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, Final

from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.platform.errors import PennCloudError
from penncloud.platform.scheduling.periodic import Periodic
from penncloud.rpc.registration import Proposed, ProposeSplit, Reserved, ReserveTablets
from penncloud.store.placement.split_policy import SplitPolicy
from penncloud.store.server.context import ServerContext
from penncloud.store.server.proposals import CALL_TIMEOUT_S
from penncloud.store.server.replica_driver import ReplicaDriver
from penncloud.store.server.replicas import Replicas
from penncloud.store.server.tablet import Tablet

CHECK_INTERVAL_S: Final = 0.1
# Time for the checkpoints of the other members.
CHECKPOINT_S: Final = 2.0
RECHECK_INTERVAL_S: Final = 5.0
# A tablet that cannot be split, because nearly all of it is one row, is checked again after this growth.
_GROWTH: Final = 1.25
# A split makes a copy of the tablet start again, so it waits for one up to this fullness.
_FULLNESS_WHILE_COPIED: Final = 2

# Calls the coordinators: (message, type of the answer, timeout).
Call = Callable[[Any, type[Any], float], Awaitable[Any]]


class Splitter:
    log = Logger()

    def __init__(self, context: ServerContext, replicas: Replicas, policy: SplitPolicy) -> None:
        self._context = context
        self._engine = context.engine
        self._replicas = replicas
        self._policy = policy
        self._call: Call | None = None
        self._tablet_bytes = 0
        # The tablet that is being prepared for its split, and the splits proposed to the coordinators.
        self._preparing: ReplicaDriver | None = None
        self._proposing: set[int] = set()
        # Fullness of tablets that could not be split.
        self._indivisible: dict[int, float] = {}
        self._is_compacting = False
        # Tablets are checked while they are not idle, and when they have changed after this revision.
        self._revision = 0
        # These are checked again until they need neither a split nor a compaction.
        self._unfinished: set[int] = set()
        self._recheck_at = 0.0
        self._loop = Periodic(context.clock, CHECK_INTERVAL_S, self._check)

    def start(self, call: Call) -> None:
        """Start to check tablets. `call` calls the coordinators."""
        self._call = call
        self._loop.start()

    def stop(self) -> None:
        self._loop.stop()

    def set_tablet_bytes(self, tablet_bytes: int) -> None:
        """Set the coordinators' limit for the size of tablets with their large values; 0 for none."""
        if tablet_bytes == self._tablet_bytes:
            return
        self._tablet_bytes = tablet_bytes
        # Tablets that were compared with the previous limit start again.
        self._indivisible.clear()
        self._unfinished.update(self._replicas.drivers)

    def _check(self) -> None:
        now = self._context.clock.seconds()
        replicas = self._replicas
        due = replicas.changed_since(self._revision)
        self._revision = replicas.revision
        self._unfinished.update(due)
        if now >= self._recheck_at:
            self._recheck_at = now + RECHECK_INTERVAL_S
            self._unfinished = set(filter(self._is_unfinished, self._unfinished))
            due = sorted(self._unfinished)
            self._compact_shared(due)
        drivers = [*replicas.active, *filter(None, map(replicas.drivers.get, due))]
        largest: ReplicaDriver | None = None
        for driver in drivers:
            if not driver.tablet.is_serving:
                continue
            if driver.tablet.committed_split is not None:
                if driver.id not in self._proposing:
                    self._proposing.add(driver.id)
                    self._run(self._propose(driver), driver)
            elif self._is_due(driver) and (
                largest is None or driver.size_bytes > largest.size_bytes
            ):
                largest = driver
        if largest is not None and self._preparing is None:
            self._preparing = largest
            self._run(self._split(largest), largest)

    def _is_unfinished(self, tablet: int) -> bool:
        driver = self._replicas.drivers.get(tablet)
        return driver is not None and (self._is_too_large(driver) or self._shares_files(driver))

    # -- splits -------------------------------------------------------------------------------

    def _fullness(self, driver: ReplicaDriver) -> float:
        hashes, servers = driver.hi - driver.lo, len(self._replicas.addresses)
        fullness = self._policy.fullness(driver.cell_bytes, driver.size_bytes, hashes, servers)
        if self._tablet_bytes:
            return max(fullness, driver.size_bytes / self._tablet_bytes)
        return fullness

    def _is_too_large(self, driver: ReplicaDriver) -> bool:
        return (
            self._fullness(driver) > max(1, self._indivisible.get(driver.id, 0) * _GROWTH)
            and not driver.tablet.is_frozen
            and not driver.tablet.damage
        )

    def _is_due(self, driver: ReplicaDriver) -> bool:
        primary = driver.replica.primary
        if primary is None or not self._is_too_large(driver):
            return False
        is_copied = any(peer.state == "checkpoint" for peer in primary.peers.values())
        return not is_copied or self._fullness(driver) > _FULLNESS_WHILE_COPIED

    async def _split(self, driver: ReplicaDriver) -> None:
        try:
            if not driver.tablet.prepare_split():
                return
            await deferLater(self._context.clock, CHECKPOINT_S)
            await self._engine.checkpoint(driver.id)
            at = self._engine.split_point(driver.id)
            if at is None:
                self._indivisible[driver.id] = self._fullness(driver)
                self.log.info(
                    "tablet {tablet} cannot be split: it has one large row", tablet=driver.id
                )
                return
            assert self._call is not None
            reserved = await self._call(ReserveTablets(2), Reserved, CALL_TIMEOUT_S)
            # A copy can have begun meanwhile, or have been between two of its rounds.
            if self._is_due(driver) and driver.tablet.begin_split(at, reserved.first):
                self.log.info(
                    "splitting tablet {tablet} ({size} bytes) into {left} and {right}",
                    tablet=driver.id,
                    size=driver.size_bytes,
                    left=reserved.first,
                    right=reserved.first + 1,
                )
        finally:
            self._preparing = None

    async def split_at(self, tablet: Tablet, at: int, min_version: int) -> bool:
        """Begin a split whatever the size, see `Tablet.begin_split`. Raises the errors of coordinators."""
        if self._call is None or tablet.is_frozen:
            return False
        reserved = await self._call(ReserveTablets(2), Reserved, CALL_TIMEOUT_S)
        return tablet.is_serving and tablet.begin_split(at, reserved.first, min_version)

    async def _propose(self, driver: ReplicaDriver) -> None:
        """Ask the coordinators to replace a tablet, whose split is committed."""
        try:
            split, config = driver.tablet.committed_split, driver.replica.config
            if split is None or config is None:
                return
            assert self._call is not None
            proposal = ProposeSplit(
                sender=self._context.server_id,
                sender_incarnation=self._context.incarnation,
                tablet=driver.id,
                expected_epoch=config.epoch,
                at=split.at,
                low=split.left,
                high=split.right,
            )
            answer = await self._call(proposal, Proposed, CALL_TIMEOUT_S)
            if not answer.applied:
                self.log.warn(
                    "tablet {tablet}: the split in epoch {epoch} was rejected: {reason}",
                    tablet=driver.id,
                    epoch=config.epoch,
                    reason=answer.text or f"the epoch is {answer.epoch}",
                )
            self._context.proposals.fetch()
        finally:
            self._proposing.discard(driver.id)

    def _run(self, coroutine: Any, driver: ReplicaDriver) -> None:
        Deferred.fromCoroutine(coroutine).addErrback(self._failed, driver)

    def _failed(self, failure: Failure, driver: ReplicaDriver) -> None:
        """Log a failure. The next check tries again."""
        if failure.check(PennCloudError):
            error = failure.getErrorMessage()
            self.log.info("cannot split tablet {tablet}: {error}", tablet=driver.id, error=error)
        else:
            self.log.failure("cannot split tablet {tablet}", failure, tablet=driver.id)

    # -- shared files -------------------------------------------------------------------------

    def prepare_load(self, tablet: Tablet) -> None:
        """Compact a tablet now if it shares files. Later, that would copy the loaded cells, too."""
        self._compact_shared([tablet.id])

    def _shares_files(self, driver: ReplicaDriver) -> bool:
        engine, tablet = self._engine, driver.id
        if driver.uninitialized or not engine.has(tablet) or engine.damage(tablet):
            return False
        return engine.has_foreign_rows(tablet)

    def _compact_shared(self, tablets: list[int]) -> None:
        """Compact a tablet whose files have rows of other tablets."""
        if self._is_compacting:
            return
        drivers = self._replicas.drivers
        self._indivisible = {t: size for t, size in self._indivisible.items() if t in drivers}
        for tablet in tablets:
            if self._shares_files(drivers[tablet]):
                self._is_compacting = True
                self._engine.compact(tablet).addBoth(self._compacted, tablet)
                return

    def _compacted(self, result: object, tablet: int) -> None:
        self._is_compacting = False
        if isinstance(result, Failure):
            error = result.getErrorMessage()
            self.log.info("cannot compact tablet {tablet}: {error}", tablet=tablet, error=error)
        elif (driver := self._replicas.drivers.get(tablet)) and not self._shares_files(driver):
            # Shared files keep the large values of tablets that have moved away, so the next one follows.
            self._recheck_at = 0.0
