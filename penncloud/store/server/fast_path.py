"""Replicates ordinary writes with little work for each tablet.

With many tablets, nearly every write is alone in its tablet. A round of `ReplicaDriver.work` checks all
that a replica may have to do, and costs several times as much as such a write. So a replica skips these
rounds while it is *steady*: its last round left nothing to do but to replicate, and it was not scheduled
since. Then

- a primary sends its new entries in one PREP, which is encoded once for all members, and commits them when
  the ACKs arrive
- a secondary appends a PREP that continues its log, and applies committed entries in groups.

The messages and the state of the replica are the same as in a round, so one can follow at any time. That
happens for everything else: a gap, another epoch, a late ACK, or a tablet whose writes have stopped.

With 100 tablets, this saves about half of the servers' CPU time for a write (`bench.kv`), and 46 % of
their function calls (`bench.write_path`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from penncloud.store.replication.messages import Ack, Message, Prep
from penncloud.store.replication.primary import Primary
from penncloud.store.replication.secondary import Secondary
from penncloud.store.server.context import ServerContext
from penncloud.store.server.replica_driver import ReplicaDriver
from penncloud.store.server.trace import trace_ack, trace_prep

# A secondary applies committed entries when it has so many, or gets a PREP of this size.
APPLY_ENTRIES: Final = 32
APPLY_BYTES: Final = 16 * 1024
# Time without writes after which a primary tells the secondaries of its last commit.
QUIET_S: Final = 0.5


class FastPath:
    """Replicates ordinary writes without the costly general checks of `ReplicaDriver.work`.

    It handles only steady replicas. The caller then starts the append, and sends the messages.
    """

    def __init__(
        self,
        context: ServerContext,
        schedule: Callable[[ReplicaDriver], None],
        on_stored: Callable[[ReplicaDriver], object],
    ) -> None:
        """Set up the fast path.

        `schedule` requests a round of a replica. `on_stored` is called when its stored log has grown.
        """
        self._context = context
        self._tracer = context.tracer
        self._schedule = schedule
        self._on_stored = on_stored
        self._answers_early = context.options.mode == "async"
        # In async replication, entries that are not known to be committed end up in the quarantine.
        self._apply_entries = 1 if self._answers_early else APPLY_ENTRIES

    def release(self, driver: ReplicaDriver, now: float) -> bool:
        """Store a primary's new log entries and send them to the other replicas.

        Return False if that needs a full round of work.
        """
        replica = driver.replica
        primary = replica.role
        if type(primary) is not Primary:
            return False
        replica.state.now = now
        released = primary.release_to_all()
        if released is None:
            return False
        prep, size = released
        context = self._context
        if self._tracer.is_on:
            for peer in primary.membership.peers:
                trace_prep(self._tracer, driver, prep, peer)
        context.peers.send_to_all(prep, primary.membership.peers)
        context.log_writer.append(driver.write_queue, prep.entries, size, self._stored, driver)
        return True

    def receive(self, driver: ReplicaDriver, message: Message, now: float) -> bool:
        """Handle a replication message cheaply. Return False if it needs the general code path."""
        replica = driver.replica
        role, log = replica.role, replica.log
        replica.state.now = now
        if type(message) is Ack and type(role) is Primary:
            if role.on_ack(message):
                self._schedule(driver)
        elif type(message) is Prep and type(role) is Secondary:
            accepted = role.on_next_prep(message)
            if accepted is None:
                return False
            ack, size = accepted
            self._context.log_writer.append(
                driver.write_queue, message.entries, size, self._acknowledge, (driver, ack)
            )
            if message.committed - log.committed < self._apply_entries and size < APPLY_BYTES:
                return True
            role.work()
        else:
            return False
        if log.committed > driver.tablet.committed:
            driver.apply()
        return True

    def needs_ticks(self, driver: ReplicaDriver) -> bool:
        """Return whether a primary needs timer calls after a write: it has peers, or is being split."""
        primary: Any = driver.replica.role
        return bool(primary.peers) or driver.tablet.is_frozen

    def can_wait(self, driver: ReplicaDriver, now: float) -> bool:
        """Return whether a primary can still put off asking for ACKs or announcing its latest commit."""
        primary, log = driver.replica.role, driver.replica.log
        wait_s = QUIET_S if log.committed == log.last_version else self._context.options.heartbeat_s
        return type(primary) is Primary and now - primary.progressed_at < wait_s

    def _acknowledge(self, stored: tuple[ReplicaDriver, Ack]) -> None:
        """Send a secondary's ACK, after it has stored the entries of a PREP."""
        driver, ack = stored
        log = driver.replica.log
        if self._tracer.is_on:
            trace_ack(self._tracer, driver, ack, log.between(log.stable, ack.version))
        log.stored()
        self._context.peers.send(ack)
        self._on_stored(driver)
        if not driver.is_steady:
            self._schedule(driver)

    def _stored(self, driver: ReplicaDriver) -> None:
        """Commit and apply what is possible, after a primary has stored the entries that it released."""
        replica = driver.replica
        replica.log.stored()
        self._on_stored(driver)
        if self._answers_early or not driver.is_steady:
            self._schedule(driver)
            return
        primary: Any = replica.role
        primary.advance_commit()
        if replica.log.committed > driver.tablet.committed:
            driver.apply()
