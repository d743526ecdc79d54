"""Removes deleted data from all files of a storage server, periodically and on request.

docs/decisions/purge.md explains the steps and the times.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from twisted.internet.defer import Deferred, DeferredLock
from twisted.internet.task import deferLater
from twisted.logger import Logger

from penncloud.platform.errors import PennCloudError
from penncloud.rpc.errors import CallFailed
from penncloud.rpc.protocol import Calls, RpcProtocol
from penncloud.store.lsm.errors import Overloaded
from penncloud.store.server.context import ServerContext
from penncloud.store.server.purge_messages import Purge, Purged, ReadVersions, Versions
from penncloud.store.server.replica_driver import ReplicaDriver
from penncloud.store.server.replicas import Replicas
from penncloud.store.server.tablet import decode_meta

CALLER_ROLES: Final = frozenset(("admin",))
# How long a purge waits until the replicas have applied their entries.
CATCH_UP_S: Final = 10.0
# Our clients repeat a mutation for so long, so its reply must not expire earlier.
REPLY_GRACE_S: Final = 15.0
# Delay after the start, and after the first incomplete purge. It doubles with each incomplete purge.
FIRST_PAUSE_S: Final = 10.0
MAX_WAITING: Final = 4
_POLL_S: Final = 0.1
_ANSWERED: Final = (
    "its quarantine has confirmed writes that may be nowhere else:"
    " read them with `penncloud lsm quarantine`, and delete the files"
)


class Purger:
    """Erases deleted data from the files within `within_s` of its deletion. `now` returns the Unix time."""

    log = Logger()

    def __init__(
        self, context: ServerContext, replicas: Replicas, now: Callable[[], float], within_s: float
    ) -> None:
        self._context = context
        self._engine = context.engine
        self._clock = context.clock
        self._replicas = replicas
        self._now = now
        # The remaining quarter is for a second attempt, and for the work.
        self._interval_s = within_s * 3 / 4
        self._soon_s = within_s / 8
        self._pause_s = min(FIRST_PAUSE_S, self._soon_s)
        self._not_before = self._clock.seconds() + self._pause_s
        # On the monotonic clock, because the time of day can be set back.
        self._due_at = self._clock.seconds() + self._interval_s
        # Replicas have joined or left during the current purge.
        self._has_changed = False
        self._lock = DeferredLock()

    def serve(self, calls: Calls) -> None:
        calls.on_call(ReadVersions, self._read_versions, CALLER_ROLES)
        calls.on_call(Purge, self._requested, CALLER_ROLES)

    async def when_ended(self) -> None:
        """Wait for the current purge. It ends early when the replicas and the engine are stopped."""
        async with self._lock:
            pass

    def _read_versions(self, _connection: RpcProtocol, _call: ReadVersions) -> Versions:
        members = filter(self._is_member, self._replicas.drivers.values())
        return Versions({driver.id: driver.replica.log.last_version for driver in members})

    async def _requested(self, _connection: RpcProtocol, call: Purge) -> Purged:
        if len(self._lock.waiting) >= MAX_WAITING:
            raise CallFailed("LIMIT", f"{MAX_WAITING} other purges are waiting")
        return await self._run(call.versions)

    # -- schedule -----------------------------------------------------------------------------

    def check(self, now: float) -> None:
        """Start a purge if one is due. Call this periodically."""
        due_in_s = self._interval_s - abs(self._now() - self._engine.purged_at)
        self._due_at = min(self._due_at, now + due_in_s)
        if now >= max(self._due_at, self._not_before) and not self._lock.locked:
            running = Deferred.fromCoroutine(self._run({}))
            running.addErrback(lambda failure: self.log.failure("the purge has failed", failure))

    def assignment_changed(self) -> None:
        """Purge soon after copying from another server, whose checkpoint and log can have deleted data."""
        if any(each.replica.role_name == "learner" for each in self._replicas.drivers.values()):
            self._has_changed = True
            self._engine.backdate_purge(self._now() - self._interval_s + self._soon_s)

    async def _run(self, versions: Mapping[int, int]) -> Purged:
        async with self._lock:
            due_at, started_at = self._clock.seconds() + self._interval_s, self._now()
            try:
                result = await self._purge(versions)
                await self._engine.record_purge(started_at)
                self._due_at, self._pause_s = due_at, FIRST_PAUSE_S
            except PennCloudError as error:
                result = Purged(str(error), is_temporary=True)
                self._due_at = self._clock.seconds()
            finally:
                pause_s = min(self._pause_s, self._soon_s)
                self._not_before, self._pause_s = self._clock.seconds() + pause_s, 2 * pause_s
        if result.obstacle and not self._replicas.is_stopped:
            self.log.warn("deleted data may remain on the disk: {why}", why=result.obstacle)
        return result

    # -- steps --------------------------------------------------------------------------------

    async def _purge(self, versions: Mapping[int, int]) -> Purged:
        """Run one purge. Raises a PennCloudError if another attempt is needed."""
        drivers = self._replicas.drivers
        behind = await self._catch_up(versions)
        self._has_changed, tablets = False, set(drivers)
        await self._drop_abandoned_transfers()
        has_answered = await self._context.quarantine.purge(except_tablets=behind)
        await self._engine.purge()
        await self._expire_replies()
        if behind:
            raise Overloaded(f"its copy of tablet {min(behind)} is not up to date")
        if self._has_changed or drivers.keys() - tablets:
            raise Overloaded("tablets were copied or split meanwhile")
        return Purged(_ANSWERED if has_answered else "")

    async def _catch_up(self, versions: Mapping[int, int]) -> list[int]:
        """Wait until the entries so far are applied. Return the tablets for which that takes too long."""
        drivers = self._replicas.drivers
        logged = {tablet: driver.replica.log.last_version for tablet, driver in drivers.items()}

        def is_behind(driver: ReplicaDriver) -> bool:
            if not self._is_member(driver):
                return driver.assignment is not None or self._engine.has(driver.id)
            # A new primary can have removed entries meanwhile.
            last = min(logged.get(driver.id, 0), driver.replica.log.last_version)
            wanted = max(last, versions.get(driver.id, 0))
            return driver.tablet.committed < wanted or driver.tablet.is_frozen

        await self._wait(CATCH_UP_S, lambda: not any(map(is_behind, drivers.values())))
        return [tablet for tablet, driver in drivers.items() if is_behind(driver)]

    def _is_member(self, driver: ReplicaDriver) -> bool:
        members = () if driver.assignment is None else driver.assignment.members
        return self._context.server_id in members and not driver.uninitialized

    async def _drop_abandoned_transfers(self) -> None:
        transfers = self._context.transfers
        transfers.close_unwanted()
        for tablet in transfers.incoming:
            driver = self._replicas.drivers.get(tablet)
            if driver is not None:
                if driver.replica.role_name == "learner":
                    continue
                if driver.write_queue.is_storing:
                    raise Overloaded(f"tablet {tablet} is being copied")
                driver.replica.state.staged = driver.replica.state.partial = None
            await transfers.forget(tablet)

    async def _expire_replies(self) -> None:
        """Remove from the checkpoints the replies, kept for deduplication, that contain cell data."""
        drivers = self._replicas.drivers
        quoting = {}
        for tablet in list(drivers):
            await deferLater(self._clock, 0)
            if self._engine.has(tablet):
                stored = decode_meta(self._engine.read_meta(tablet), tablet)
                if ids := stored.request_ids.find_quoting():
                    quoting[tablet] = ids
        await self._wait(REPLY_GRACE_S, lambda: not quoting)
        for tablet, ids in quoting.items():
            driver = drivers.get(tablet)
            if driver is not None and self._is_member(driver):
                await driver.tablet.expire_replies(ids)
            elif self._engine.has(tablet):
                self._has_changed = True

    async def _wait(self, timeout_s: float, is_done: Callable[[], bool]) -> None:
        deadline = self._clock.seconds() + timeout_s
        while not self._replicas.is_stopped:
            if is_done() or self._clock.seconds() >= deadline:
                return
            await deferLater(self._clock, _POLL_S)
        raise Overloaded("it is stopping")
