"""Routes the requests of clients to the tablets of this server, or tells clients which server to ask."""

from __future__ import annotations

from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any, Final, TypeVar, cast

from twisted.internet.defer import Deferred, fail, gatherResults
from twisted.python.failure import Failure

from penncloud.store.lsm.errors import Overloaded, TabletDamaged
from penncloud.store.lsm.values import NotCached
from penncloud.store.placement.tablets import row_hash
from penncloud.store.server.context import ServerContext
from penncloud.store.server.errors import error_reply
from penncloud.store.server.joint_writes import JointWrites
from penncloud.store.server.reads import NOT_SERVING_RETRY_MS, RETRY_MS, ReadResult
from penncloud.store.server.replica_driver import ReplicaDriver
from penncloud.store.server.replicas import Replicas
from penncloud.store.server.tablet import Tablet
from penncloud.store.server.uncommitted import Respond
from penncloud.store.server.watches import Watcher
from penncloud.store.wire.messages import (
    Busy,
    Get,
    GetMany,
    Moved,
    Mutation,
    Ok,
    Read,
    Reply,
    RequestId,
    Scan,
    ScanTablet,
    Stamps,
    Unwatch,
    Value,
    Watch,
)

# Time after which clients should try again when the server stops. By then there may be another primary.
STOPPING_RETRY_MS: Final = 100
# The same when the disk has failed, and the server is about to stop.
FAILED_RETRY_MS: Final = 1000

_R = TypeVar("_R", Get, GetMany, Scan, ScanTablet)


class RequestRouter:
    """Routes requests to tablets and executes them. Requests can raise TabletDamaged and DiskError.

    Mutations can be held for a moment, so that a backup gets a consistent state of all tablets.
    """

    def __init__(self, replicas: Replicas, context: ServerContext) -> None:
        self._replicas = replicas
        self._context = context
        self._watches = context.watches
        # The assigned tablets, ordered by `lo`, and their values of `lo`.
        self._drivers: list[ReplicaDriver] = []
        self._starts: list[int] = []
        self._held: deque[tuple[Mutation, RequestId | None, Respond]] = deque()
        self._is_holding = False
        self.is_stopping = False
        self.joint_writes = JointWrites(self._writable_replica, replicas, context)
        # Number of requests since the start, by kind.
        self.counts = {"get": 0, "mutate": 0, "scan": 0}
        self._reads: dict[type[Read], Callable[[Any], ReadResult]] = {
            Get: self.get,
            GetMany: self.get_many,
            Scan: self.scan,
            ScanTablet: self.scan_tablet,
            Stamps: self.stamps,
        }

    @property
    def served_tablets(self) -> list[Tablet]:
        """The tablets of which this server is primary."""
        return [driver.tablet for driver in self._drivers if driver.tablet.is_serving]

    @property
    def watched_rows(self) -> int:
        return len(self._watches)

    def assignment_changed(self) -> None:
        """Serve the tablets in the latest assignment."""
        drivers = self._replicas.drivers.values()
        assigned = [driver for driver in drivers if driver.assignment is not None]
        self._drivers = sorted(assigned, key=lambda driver: driver.lo)
        self._starts = [driver.lo for driver in self._drivers]
        for row in self._watches.rows:
            if self._find(row) is None:
                # The watchers read the row again, and find its new server.
                self._watches.notify(row, 0)

    # -- requests -----------------------------------------------------------------------------

    def read(self, request: Read) -> ReadResult:
        return self._reads[type(request)](request)

    def stamps(self, request: Stamps) -> ReadResult:
        self.counts["get"] += 1
        by_driver: dict[ReplicaDriver | None, list[bytes]] = {}
        for row in request.rows:
            by_driver.setdefault(self._find(row), []).append(row)
        found = dict.fromkeys(request.rows, 0)

        def collect(reply: ReadResult, rows: list[bytes]) -> None:
            if type(reply) is Ok:
                found.update(zip(rows, reply.sums, strict=True))

        def reply(_: object = None) -> Reply:
            return Ok(0, sums=tuple(map(found.__getitem__, request.rows)))

        waiting = []
        for driver, rows in by_driver.items():
            if driver is None or self.is_stopping:
                continue
            if driver.tablet.is_serving and not driver.tablet.damage:
                result = driver.tablet.stamps(rows)
                if type(result) is Deferred:
                    waiting.append(result.addCallback(collect, rows))
                else:
                    collect(result, rows)
        return gatherResults(waiting).addCallback(reply) if waiting else reply()

    def get(self, request: Get) -> ReadResult:
        self.counts["get"] += 1
        return self._read_cells(Tablet.get, request)

    def get_copy(self, request: Get) -> Value | Deferred[Value | None] | None:
        """Return a cell of a secondary, see `Tablet.get_copy`. The Deferred can fail with Overloaded."""
        try:
            return self._get_copy(request)
        except NotCached as missing:
            repeat = self._context.engine.cached_reads.repeat
            return Deferred.fromCoroutine(repeat(lambda: self._get_copy(request), missing))

    def _get_copy(self, request: Get) -> Value | None:
        driver = self._find(request.row)
        if driver is None or self.is_stopping:
            return None
        return driver.tablet.get_copy(request)

    def get_many(self, request: GetMany) -> ReadResult:
        self.counts["get"] += 1
        return self._read_cells(Tablet.get_many, request)

    def _read_cells(self, read: Callable[[Tablet, _R], ReadResult], request: _R) -> ReadResult:
        """Execute a read. If it needs large values from the disk, repeat it when they are loaded."""
        try:
            result = self._read_at_primary(read, request)
        except NotCached:
            result = fail()
        if type(result) is Deferred:
            result.addErrback(self._repeat, lambda: self._read_at_primary(read, request))
        return result

    def _read_at_primary(self, read: Callable[[Tablet, _R], ReadResult], request: _R) -> ReadResult:
        if isinstance(request, ScanTablet):
            driver = self._replicas.drivers.get(request.tablet)
        else:
            driver = self._find(request.row)
        if driver is not None and driver.tablet.is_serving and not self.is_stopping:
            return read(driver.tablet, request)
        return self._refuse(driver)

    def _repeat(self, failure: Failure, execute: Callable[[], ReadResult]) -> Deferred[Reply]:
        failure.trap(NotCached)
        missing = cast(NotCached, failure.value)
        repeating: Coroutine[Any, Any, Reply]
        repeating = self._context.engine.cached_reads.repeat(execute, missing)
        return Deferred.fromCoroutine(repeating).addErrback(_busy_if_overloaded)

    def mutate(self, mutation: Mutation, request_id: RequestId | None, respond: Respond) -> None:
        """Execute a mutation. `respond` is called once, with the reply."""
        # While the queue is emptied, a reply can lead to the next mutation, which must wait for the others.
        if self._is_holding or self._held:
            self._held.append((mutation, request_id, respond))
        else:
            self._mutate(mutation, request_id, respond)

    def _mutate(self, mutation: Mutation, request_id: RequestId | None, respond: Respond) -> None:
        self.counts["mutate"] += 1
        driver = self._find(mutation.row)
        if driver is None or not driver.tablet.is_serving or self.is_stopping:
            respond(self._refuse(driver))
        elif self._context.log_writer.has_failed:
            respond(Busy(FAILED_RETRY_MS))
        else:
            driver.tablet.mutate(mutation, request_id, respond)

    def scan(self, request: Scan) -> ReadResult:
        self.counts["scan"] += 1
        return self._read_cells(Tablet.scan, request)

    def scan_tablet(self, request: ScanTablet) -> ReadResult:
        self.counts["scan"] += 1
        return self._read_cells(Tablet.scan_all, request)

    def watch(self, request: Watch, watcher: Watcher) -> Reply:
        driver = self._find(request.row)
        if driver is None or not driver.tablet.is_serving or self.is_stopping:
            return self._refuse(driver)
        if not driver.tablet.may_watch():
            return Busy(NOT_SERVING_RETRY_MS)
        self._watches.add(request.row, watcher)
        return Ok(driver.tablet.committed)

    def unwatch(self, request: Unwatch, watcher: Watcher) -> Reply:
        """End a watch. This succeeds wherever the row is now."""
        self._watches.remove(request.row, watcher)
        driver = self._find(request.row)
        return Ok(0 if driver is None else driver.tablet.committed)

    def _find(self, row: bytes) -> ReplicaDriver | None:
        """Return the replica with a row, or None if it is not on this server."""
        place = row_hash(row)
        index = bisect_right(self._starts, place) - 1
        if index < 0:
            return None
        driver = self._drivers[index]
        return driver if place < driver.hi else None

    def _refuse(self, driver: ReplicaDriver | None) -> Reply:
        """Return the reply to a request that this server cannot execute. Raises TabletDamaged."""
        if self.is_stopping:
            return Busy(STOPPING_RETRY_MS)
        if driver is None:
            return Moved("", 0)
        config = driver.replica.config
        if config is not None and config.primary != self._context.server_id:
            replicas = self._replicas
            # Only the coordinators know who replaces a dead primary.
            is_dead = config.primary in replicas.suspects
            address = "" if is_dead else replicas.addresses.get(config.primary, "")
            return Moved(address, config.epoch)
        if driver.tablet.damage:
            raise TabletDamaged(driver.id, driver.tablet.damage)
        return Busy(NOT_SERVING_RETRY_MS)

    # -- backups ------------------------------------------------------------------------------

    def writable_tablet(self, tablet: int) -> Tablet | None:
        """Return a tablet if this server is its primary, and executes mutations now."""
        if self._is_holding or self.is_stopping or self._context.log_writer.has_failed:
            return None
        driver = self._replicas.drivers.get(tablet)
        if driver is None or driver.assignment is None or not driver.tablet.is_serving:
            return None
        return driver.tablet

    def _writable_replica(self, row: bytes) -> ReplicaDriver | None:
        """Return the replica with a row if its tablet is writable, see `writable_tablet`."""
        driver = self._find(row)
        return driver if driver is not None and self.writable_tablet(driver.id) else None

    def hold_mutations(self) -> None:
        """Queue mutations from now on. The pipeline depth of the connections limits their number."""
        self._is_holding = True

    async def wait_for_answered_writes(self) -> None:
        """Wait until the engine has the writes that async replication has answered before their commit."""
        waits = [tablet.when_answered_writes_end() for tablet in self.served_tablets]
        for each in waits:
            if each is not None:
                await each

    def release_mutations(self) -> None:
        """Execute the queued mutations in order."""
        self._is_holding = False
        while self._held:
            mutation, request_id, respond = self._held.popleft()
            try:
                self._mutate(mutation, request_id, respond)
            except Exception as error:  # noqa: BLE001 - one request must not affect others
                respond(error_reply(error, type(mutation).__name__))


def _busy_if_overloaded(failure: Failure) -> Reply:
    failure.trap(Overloaded)
    return Busy(RETRY_MS)
