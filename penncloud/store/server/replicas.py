"""Manages all replicas of a storage server: delivers their messages and schedules their work.

Each event, such as a request or a message, schedules the affected replicas. They work at the end of the
reactor's iteration. Their entries share an append to the log, and their messages to a server are sent
together.

While an append is in progress, mutations are decided, but not replicated. They become the next batch, for
the disk and for the other members. So batches grow with the load.

Ordinary writes need no round of work, see `fast_path`.

Replicas that wait for something also work every 50 ms. Idle ones cost nothing: heartbeats between the servers
renew the leases of all tablets, and the coordinators only get the status of replicas that have changed.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import takewhile
from typing import Any, Final

from twisted.logger import Logger

from penncloud.platform.scheduling.periodic import Periodic
from penncloud.rpc.registration import Assign, ReplicaChanges
from penncloud.store.lsm.engine import TabletRecovery
from penncloud.store.lsm.manifest import TabletState
from penncloud.store.replication.leases import Servers
from penncloud.store.replication.messages import Configuration, Message, Sync
from penncloud.store.replication.primary import NotAccepted
from penncloud.store.server.context import ServerContext
from penncloud.store.server.fast_path import FastPath
from penncloud.store.server.log_writer import LogWriter
from penncloud.store.server.peer_messages import ServerHeartbeat
from penncloud.store.server.replica_driver import ReplicaDriver
from penncloud.store.server.replica_metadata import ReplicaMetadataFile
from penncloud.store.server.tablet import TabletRange

# Interval at which the status of replicas with continuous writes is reported.
REPORT_INTERVAL_S: Final = 1.0


class Replicas:
    log = Logger()

    def __init__(self, context: ServerContext) -> None:
        # By tablet.
        self.drivers: dict[int, ReplicaDriver] = {}
        # Addresses of the storage servers, and the ids of dead ones.
        self.addresses: dict[str, str] = {}
        self.suspects: frozenset[str] = frozenset()
        # Called after each round of heartbeats.
        self.on_heartbeat: Callable[[float], None] = lambda _now: None
        self._context = context
        self._server_id = context.server_id
        self._clock = context.clock
        self._tracer = context.tracer
        self._log_writer = context.log_writer = LogWriter(
            context.engine, self.run, on_append_finished=self._release_held
        )
        # Replicas that have work to do. Dicts are used as ordered sets.
        self._scheduled: dict[ReplicaDriver, None] = {}
        # Primaries with mutations that wait for the next append.
        self._held: dict[ReplicaDriver, None] = {}
        # Functions that add entries to the next append.
        self._joining: list[Callable[[], None]] = []
        # Replicas that need ticks.
        self._active: dict[ReplicaDriver, None] = {}
        self._run_call: Any = None
        self._tick_call: Any = None
        self._is_running = False
        self.is_stopped = False
        # Revision of the latest change of each tablet, in the order of the changes.
        self._revisions: dict[int, int] = {}
        self.revision = 0
        # Replicas with stored entries that are not reported yet.
        self._written: dict[ReplicaDriver, None] = {}
        self._reported_at = float("-inf")
        # In async replication, a failover loses the least if the coordinators know the latest entries.
        on_stored = self.changed if context.options.mode == "async" else self._written.setdefault
        self._fast_path = FastPath(context, self.schedule, on_stored)
        # How many tablets this server leads. None: this was logged since the last assignment.
        self._leading: int | None = None
        self._heartbeat = Periodic(
            context.clock, context.options.heartbeat_s, self._send_heartbeats
        )
        context.engine.on_checkpoint(self._checkpointed)

    # -- lifecycle ----------------------------------------------------------------------------

    def open(
        self, incarnation: int, metadata: ReplicaMetadataFile, found: list[TabletRecovery]
    ) -> None:
        """Start the replicas of all tablets that were found on disk."""
        context = self._context
        context.incarnation = incarnation
        context.metadata = metadata
        context.servers = Servers(incarnation, context.options.leases)
        for tablet in found:
            if tablet.damaged:
                self.log.critical(
                    "tablet {tablet} is damaged: {reason}",
                    tablet=tablet.tablet,
                    reason=tablet.damaged,
                )
            self.add(TabletRange(tablet.tablet, tablet.lo, tablet.hi), tablet)

    def start(self) -> None:
        """Start heartbeats and ticks."""
        self._heartbeat.start()
        self._schedule_tick()

    def stop(self) -> None:
        self.is_stopped = True
        self._heartbeat.stop()
        for call in (self._run_call, self._tick_call):
            if call is not None:
                call.cancel()
        self._run_call = self._tick_call = None
        for driver in self.drivers.values():
            driver.end()
        # The writer is idle only when it has seen that the waiting entries are abandoned.
        self._log_writer.write()

    def add(
        self,
        range_: TabletRange,
        recovery: TabletRecovery | None,
        promised_until: float | None = None,
    ) -> ReplicaDriver:
        """Start a replica. See `ReplicaDriver.start` for the arguments."""
        driver = ReplicaDriver(self._context, range_, self.schedule, self._schedule_proposal)
        driver.start(recovery, promised_until=promised_until)
        self.drivers[range_.tablet] = driver
        self.changed(driver)
        return driver

    @property
    def leading(self) -> int:
        """Number of tablets of which this server is primary."""
        return sum(driver.tablet.is_serving for driver in self.drivers.values())

    @property
    def in_flight(self) -> int:
        """Number of mutations that are not yet answered."""
        return sum(driver.tablet.in_flight for driver in self.drivers.values())

    def hand_over(self) -> bool:
        """Ask other members to take over all primary replicas. Return False if there are none."""
        has_any = False
        for driver in self.drivers.values():
            primary, config = driver.replica.primary, driver.replica.config
            if primary is None or config is None:
                continue
            lag = driver.replica.lag()
            others = [peer for peer in lag if peer in config.members]
            if others:
                has_any = True
                driver.replica.tick(self._clock.seconds())
                try:
                    primary.hand_over(min(others, key=lambda peer: lag[peer]))
                except NotAccepted:
                    continue
                self.schedule(driver)
        return has_any

    # -- coordinators -------------------------------------------------------------------------

    def configure(self, assign: Assign) -> None:
        """Apply the coordinators' list of this server's tablets and peers, which is already on disk."""
        now = self._clock.seconds()
        context = self._context
        has_same_peers = self.addresses == assign.peers and self.suspects == set(assign.suspects)
        self.addresses = dict(assign.peers)
        self.suspects = frozenset(assign.suspects)
        for server_id in self.addresses:
            context.servers[server_id].is_suspected = server_id in self.suspects
        context.peers.connect(self.addresses, assign.outranked)
        for assignment in assign.tablets:
            driver = self.drivers.get(assignment.id)
            if driver is None:
                range_ = TabletRange(assignment.id, assignment.lo, assignment.hi)
                driver = self.add(range_, None)
            if not (has_same_peers and driver.is_steady and driver.assignment == assignment):
                driver.configure(assignment, now)
        self._leading = -1
        assigned = {assignment.id for assignment in assign.tablets}
        for tablet, driver in self.drivers.items():
            if tablet not in assigned:
                driver.unassign(now)

    def proposal_applied(self, configuration: Configuration) -> None:
        """Pass a configuration that the coordinators have accepted to the replica that proposed it."""
        driver = self.drivers.get(configuration.tablet)
        if driver is not None:
            driver.proposal_applied(configuration, self._clock.seconds())

    def changed(self, driver: ReplicaDriver) -> None:
        """Report the status of a replica to the coordinators."""
        self.revision += 1
        self._revisions.pop(driver.id, None)
        self._revisions[driver.id] = self.revision

    def _report_written(self, now: float) -> None:
        """Report the status of replicas that have stored entries on the fast path."""
        self._reported_at = now
        for driver in self._written:
            self.changed(driver)
        self._written.clear()

    def changed_since(self, revision: int) -> list[int]:
        """Return the tablets that have changed after a revision."""
        newest_first = reversed(self._revisions.items())
        return [
            tablet for tablet, _ in takewhile(lambda change: change[1] > revision, newest_first)
        ]

    def changes(self, revision: int) -> ReplicaChanges:
        """Return the status of the replicas that have changed after a revision, or of all for revision 0."""
        changed, removed = [], []
        for tablet in self.changed_since(revision):
            driver = self.drivers.get(tablet)
            if driver is None:
                removed.append(tablet)
            else:
                changed.append(driver.status())
        return ReplicaChanges(self.revision, changed, removed)

    # -- other storage servers ----------------------------------------------------------------

    def receive(self, messages: list[Message]) -> None:
        """Handle messages from one server, in order."""
        now = self._clock.seconds()
        drivers, receive_fast = self.drivers, self._fast_path.receive
        for message in messages:
            driver = drivers.get(message.tablet)
            if driver is None or (driver.is_steady and receive_fast(driver, message, now)):
                continue
            if isinstance(message, Sync):
                driver.on_sync(message)
            elif driver.replica.step(message, now):
                self.schedule(driver)
        if self._log_writer.can_write:
            self._run_soon()

    def reconnected(self, server_id: str) -> None:
        """Tell the active replicas about a new connection to a server.

        Idle replicas had nothing in flight.
        """
        now = self._clock.seconds()
        for driver in self._active:
            driver.replica.reconnected(server_id, now)
            self.schedule(driver)

    def receive_heartbeat(self, sender: str, message: ServerHeartbeat) -> None:
        """Renew leases, and handle revoked ones."""
        now = self._clock.seconds()
        self._context.space.set_level(sender, message.space)
        self._context.space.set_exhausted(sender, message.is_exhausted)
        is_complete = self._context.servers.receive(sender, message.heartbeat, now)
        for tablet, sealed in message.heartbeat.revoked:
            driver = self.drivers.get(tablet)
            if driver is not None:
                driver.replica.on_lease_revoked(sender, sealed, now)
                self.schedule(driver)
        if not is_complete:
            self._report_written(now)
            self._schedule_primaries(sender)

    def _schedule_primaries(self, server_id: str) -> None:
        """Schedule the primaries that have a replica on another server."""
        for driver in self.drivers.values():
            if driver.replica.leads_with(server_id):
                self.schedule(driver)

    def _send_heartbeats(self) -> None:
        now = self._clock.seconds()
        context = self._context
        must_report = now - self._reported_at >= REPORT_INTERVAL_S
        for server_id in self.addresses:
            if server_id != self._server_id:
                server = context.servers[server_id]
                # If it has failed, the coordinators will compare the logs of its secondaries.
                must_report = must_report or server.missed > 1
                was_silent = server.is_silent
                heartbeat = context.servers.next_heartbeat(server_id, now)
                message = ServerHeartbeat(
                    heartbeat, context.space.level, context.space.is_exhausted
                )
                context.peers.send_heartbeat(server_id, message)
                if server.is_silent and not was_silent:
                    self._schedule_primaries(server_id)
        if must_report:
            self._report_written(now)
        self.on_heartbeat(now)

    # -- work ---------------------------------------------------------------------------------

    def schedule(self, driver: ReplicaDriver) -> None:
        """Run a replica at the end of this reactor iteration."""
        driver.is_steady = False
        self._scheduled[driver] = None
        self._run_soon()

    def _schedule_proposal(self, driver: ReplicaDriver) -> None:
        """Schedule a replica's new mutation. It waits if an append is in progress."""
        is_first = not self._held
        self._held[driver] = None
        if is_first and not self._log_writer.is_appending:
            self._run_soon()

    def before_append(self, propose: Callable[[], None]) -> None:
        """Call `propose` when the next append is about to begin. It can add entries with `release`."""
        self._joining.append(propose)
        if not self._log_writer.is_appending:
            self._run_soon()

    def _run_soon(self) -> None:
        if self._run_call is None and not self._is_running and not self.is_stopped:
            self._run_call = self._clock.callLater(0, self._run_scheduled)

    def _run_scheduled(self) -> None:
        self._run_call = None
        self.run()

    def run(self, first: Callable[[], None] = lambda: None) -> None:
        """Call `first`, then process the scheduled replicas: store their changes and send their messages."""
        if self._is_running:
            first()
            return
        self._is_running = True
        try:
            first()
            writer = self._log_writer
            while (can_release := self._can_release()) or self._scheduled or writer.can_write:
                if can_release:
                    self._release_all()
                if self._scheduled:
                    self._work_scheduled()
                writer.write()
            self._context.peers.flush()
        finally:
            self._is_running = False

    def _release_held(self) -> None:
        """Start the mutations that were held back during a log write, now that the write has finished."""
        if not self._can_release():
            return
        was_running, self._is_running = self._is_running, True
        try:
            self._release_all()
        finally:
            self._is_running = was_running

    def _can_release(self) -> bool:
        return bool(self._held or self._joining) and not self._log_writer.is_appending

    def _release_all(self) -> None:
        self.release()
        joining, self._joining = self._joining, []
        for propose in joining:
            propose()

    def release(self) -> None:
        """Start to store and replicate the mutations that were held back for batching."""
        now = self._clock.seconds()
        due, self._held = self._held, {}
        for driver in due:
            if self.drivers.get(driver.id) is not driver:
                continue
            if not (driver.is_steady and self._fast_path.release(driver, now)):
                self._work(driver, now)
            elif driver not in self._active and self._fast_path.needs_ticks(driver):
                self._active[driver] = None
        self._schedule_tick()

    def _work_scheduled(self) -> None:
        now = self._clock.seconds()
        due, self._scheduled = self._scheduled, {}
        for driver in due:
            if self.drivers.get(driver.id) is driver:
                self._work(driver, now)

    def _work(self, driver: ReplicaDriver, now: float) -> None:
        try:
            if driver.work(now, hold=self._log_writer.is_appending):
                self._held[driver] = None
        except Exception:  # noqa: BLE001 - an error of one replica must not affect others
            driver.fail_by_exception()
        driver.is_steady = driver not in self._scheduled and driver.can_be_steady
        self.changed(driver)
        if driver.is_idle:
            self._active.pop(driver, None)
        else:
            self._active[driver] = None
            self._schedule_tick()

    def _schedule_tick(self) -> None:
        if self._active and self._tick_call is None and self._heartbeat.is_running:
            interval_s = self._context.options.heartbeat_s / 2
            self._tick_call = self._clock.callLater(interval_s, self._tick)

    def _tick(self) -> None:
        self._tick_call = None
        now = self._clock.seconds()
        for driver in list(self._active):
            if self.drivers.get(driver.id) is not driver:
                del self._active[driver]
            elif not (driver.is_steady and self._fast_path.can_wait(driver, now)):
                self._scheduled[driver] = None
        self.run()
        self._schedule_tick()

    @property
    def active(self) -> list[ReplicaDriver]:
        """The replicas that are not idle."""
        return list(self._active)

    def _checkpointed(self, tablet: int, state: TabletState) -> None:
        driver = self.drivers.get(tablet)
        if driver is not None:
            if self._tracer.is_on:
                detail = f"number {state.checkpoint_no}"
                self._tracer.event(
                    "CHECKPOINT", detail, driver, epoch=state.entry_epoch, version=state.version
                )
            driver.checkpointed(state)
            self.changed(driver)

    def log_leading(self) -> None:
        """After a new assignment, log how many tablets this server leads when that no longer changes."""
        if self._leading is not None:
            before, self._leading = self._leading, self.leading
            if self._leading == before:
                self.log.info("primary tablets: {count}", count=before)
                self._leading = None
