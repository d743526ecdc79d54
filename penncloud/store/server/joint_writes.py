"""A fast path that stores a new cell and a mutation of another row with one sync: both or neither.

Usually no write covers two rows, because their tablets have different members. But tablets that are only on
this server share its log, and a record of the log is atomic. So a joint write waits until the next append
begins, and adds its entries to it: the cell, the mutation, and the deletion of the cell if the mutation has
failed. The cell comes first, so whatever happens, the mutation is never durable without it.

A joint write has no request id. If its outcome is unknown, it must not be repeated.

With it, a file of up to one chunk takes one append instead of two or three, see `blobs.HeldBlobWriter`.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from attrs import frozen

from penncloud.store.server.context import ServerContext
from penncloud.store.server.errors import error_reply
from penncloud.store.server.reads import RETRY_MS
from penncloud.store.server.replica_driver import ReplicaDriver
from penncloud.store.server.replicas import Replicas
from penncloud.store.server.uncommitted import Respond
from penncloud.store.wire.messages import Busy, CompareVersionAndPut, Delete, Mutation, Put


@frozen
class JointWrites:
    _writable_replica: Callable[[bytes], ReplicaDriver | None]  # by row
    _replicas: Replicas
    _context: ServerContext

    def is_only_here(self, row: bytes) -> bool:
        """Return whether this server executes the mutations of a row, and needs only its log for them."""
        return self._sole_replica(row) is not None

    def write(self, new: Put, mutation: Mutation, respond: Respond) -> None:
        """Execute `mutation`, and create the cell `new` if that succeeds.

        `respond` gets the reply to the mutation, or Busy if the two have to be written separately.
        """
        self._replicas.before_append(partial(self._write, new, mutation, respond))

    def _write(self, new: Put, mutation: Mutation, respond: Respond) -> None:
        holder, changed = self._sole_replica(new.row), self._sole_replica(mutation.row)
        if not (holder and changed and self._context.log_writer.has_room(len(new.value))):
            respond(Busy(RETRY_MS))
            return
        is_created = is_executed = False
        try:
            creation = CompareVersionAndPut(new.row, new.col, 0, new.value)
            is_created = self._propose(holder, creation)
            if is_created and _is_in_log_writer(holder):
                is_executed = self._propose(changed, mutation, respond)
            else:
                respond(Busy(RETRY_MS))
        except Exception as error:  # noqa: BLE001 - one request must not affect others
            respond(error_reply(error, type(mutation).__name__))
        if is_created and not is_executed:
            self._propose(holder, Delete(new.row, new.col))

    def _propose(
        self, driver: ReplicaDriver, mutation: Mutation, respond: Respond = lambda _reply: None
    ) -> bool:
        """Execute a mutation, and pass its entry to the log writer. Return False if it has no entry."""
        log = driver.replica.log
        before = log.last_version
        # Without a request id, a failed mutation gets no entry.
        driver.tablet.mutate(mutation, None, respond)
        is_proposed = log.last_version > before
        self._replicas.release()
        return is_proposed

    def _sole_replica(self, row: bytes) -> ReplicaDriver | None:
        driver = self._writable_replica(row)
        if driver is None or not driver.is_steady:
            return None
        primary = driver.replica.primary
        is_alone = primary is not None and not primary.peers
        return driver if is_alone and not self._context.engine.damage(driver.id) else None


def _is_in_log_writer(driver: ReplicaDriver) -> bool:
    """Return whether all entries of a replica are ahead of those that others propose from now on."""
    log = driver.replica.log
    return log.submitted == log.last_version and not driver.write_queue.waiting
