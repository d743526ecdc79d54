"""Worker processes that serve the requests of a frontend.

The frontend's main process opens the port and accepts no connections. Its workers inherit the listening
socket and accept from it. While there is no worker, connections wait in the socket's queue, so none is
refused when a worker dies or is replaced.

If the load balancer runs in the frontend's process, it also passes its web clients' connections to the
workers in turn (see `lb.worker_front`). Those that a worker does not read go to another one.

A worker reads its configuration from stdin. It writes lines of JSON to stdout: log events, and every few
seconds its metrics, which also show that it is alive. On SIGQUIT it completes its requests and exits, on
SIGTERM it does so within `GRACE_S`.

With `SO_REUSEPORT`, the queue of a dying worker would be lost, and a proxy would pass all data through one
core. A replaced worker keeps idle connections until their next use or timeout, because a request may be on
its way. Metrics have the label `worker`: in a sum, one death would look like a restart of all counters.
"""

from __future__ import annotations

import itertools
import os
from collections.abc import Callable, Sequence
from functools import partial
from socket import socket
from typing import Any, Final

import msgspec
from attrs import define, field
from prometheus_client import CollectorRegistry, Gauge
from twisted.internet.defer import Deferred, DeferredList, DeferredLock, FirstError, maybeDeferred
from twisted.internet.interfaces import IDelayedCall, IListeningPort
from twisted.internet.task import LoopingCall
from twisted.logger import Logger, LogLevel

from penncloud.platform.children.child import Child
from penncloud.platform.children.supervisor import (
    GRACE_S,
    ChildProcess,
    ProcessExit,
    RestartPolicy,
    SupervisedProcess,
)
from penncloud.platform.config import Cluster, Http, Role
from penncloud.platform.connections.connection_passing import ConnectionSender
from penncloud.platform.connections.listening import descriptor_of, hold_port, port_of
from penncloud.platform.environment import LocalServers
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.http.direct_http import FrontendWorkers
from penncloud.platform.i18n import tr
from penncloud.platform.monitoring import tracing
from penncloud.platform.monitoring.metrics import Family
from penncloud.platform.monitoring.saturation import FAILING_WORKERS_METRIC
from penncloud.platform.shared_cache import create_shared_memory
from penncloud.platform.shared_log import create_shared_log
from penncloud.rpc.registration import Worker
from penncloud.web.core.handover import new_inbox

# File descriptor of the listening socket in a worker.
LISTENING_FD: Final = 3
# That of its inbox, see `handover`. It sends to the inbox of worker N at this descriptor plus N.
INBOX_FD: Final = 4
REPORT_INTERVAL_S: Final = 5.0
# A worker without a report for this time is killed. systemd has the same limit for whole servers.
REPORT_TIMEOUT_S: Final = 20.0
# A worker that leaves connections unread for this time loses them, and gets none until its next report.
UNREAD_TIMEOUT_S: Final = 1.0
# Time until the first report, for each worker of the frontend: on a busy machine, they share one core.
START_TIMEOUT_S: Final = 60.0
# Time until a worker is killed when the frontend stops. Less than the agent's `stop_wait_s`.
_KILL_AFTER_S: Final = 9.0
# Restarts of a worker that died. The first is quick, because people may be waiting.
_MIN_RESTART_S: Final = 0.1
_MAX_RESTART_S: Final = 10.0
_STEADY_S: Final = 30.0
# A worker is failing after so many deaths without a steady run between them.
_FAILING_DEATHS: Final = 3
# Keys of [http] that only the main process uses.
_FIXED_KEYS: Final = frozenset(
    {
        *("id", "host", "advertise", "port", "metrics_port", "agent", "workers"),
        *("smtp_standby", "admin_name", "admin_password", "tls_cert", "tls_key"),
    }
)
# Fields that every line of the log has, see `platform.json_log`.
_LOG_FIELDS: Final = frozenset({"time", "level", "logger", "message", "request", "traceback"})

_log = Logger()


class WorkerConfiguration(msgspec.Struct, frozen=True):
    """Configuration of a worker, read from stdin."""

    number: int
    cluster: Cluster
    role: Http
    proxy_token: str
    resolver: str
    inboxes: int
    # The id of the load balancer whose clients the worker serves, if any.
    balancer: str
    # Descriptors for that balancer's connections, `SharedMemory` and `SharedLog`.
    clients_fd: int
    memory_fd: int
    log_fd: int


class Report(msgspec.Struct, frozen=True):
    """The status line that a worker writes once it is serving, and then every REPORT_INTERVAL_S."""

    metrics: list[Family]
    balancer_metrics: list[Family] = []
    takes_clients: bool = False


class StartFailed(PennCloudError):
    """A worker exited before it served requests."""


class _WorkerProcess(Child):
    """Reads the output of a worker."""

    def __init__(
        self,
        reactor: Any,
        configuration: WorkerConfiguration,
        on_report: Callable[[Report], None],
        on_exit: Callable[[ProcessExit], None],
    ) -> None:
        super().__init__(reactor, on_exit, request=msgspec.json.encode(configuration))
        self._configuration = configuration
        self._on_report = on_report
        self._partial_line = b""

    def outReceived(self, data: bytes) -> None:
        *lines, self._partial_line = (self._partial_line + data).split(b"\n")
        for line in lines:
            if line.startswith(b'{"metrics":'):
                self._on_report(msgspec.json.decode(line, type=Report))
            else:
                self._log_event(line)

    def _log_event(self, line: bytes) -> None:
        """Write a line of the worker's log to the log of this process."""
        try:
            event = msgspec.json.decode(line, type=dict[str, Any])
            level = LogLevel.levelWithName(event["level"])
        except msgspec.MsgspecError, ValueError, KeyError:
            event = {"message": line.decode("utf-8", "replace")}
            level = LogLevel.warn
        text = "\n".join(filter(None, (event.get("message"), event.get("traceback"))))
        fields = {name: value for name, value in event.items() if name not in _LOG_FIELDS}
        fields |= {"worker": self._configuration.number, "text": text}
        with tracing.context(event.get("request", "")):
            Logger(event.get("logger", "")).emit(level, "worker {worker}: {text}", **fields)


@define(eq=False)
class _Worker:
    """Supervised worker process. After a crash, a new process with the same configuration replaces it."""

    number: int
    process: SupervisedProcess = field(init=False)
    child: ChildProcess | None = None
    # Fires with the first report. Fails with StartFailed.
    started: Deferred[None] = field(factory=Deferred)
    # Since the last report, or the start of the process. Only the time in which this process has run counts.
    silent_s: float = 0.0
    report: Report = field(factory=lambda: Report([]))
    clients: ConnectionSender | None = None
    # When it got a connection after it had read all earlier ones.
    unread_since: float = 0.0
    is_stalled: bool = False
    is_serving: bool = False
    is_retiring: bool = False

    @property
    def label(self) -> str:
        return f"{self.number} retiring" if self.is_retiring else str(self.number)

    @property
    def takes_clients(self) -> bool:
        return self.is_serving and self.report.takes_clients and not self.is_retiring

    @property
    def backlog_bytes(self) -> int:
        return 0 if self.clients is None else self.clients.backlog_bytes()

    def describe(self) -> Worker:
        if self.is_retiring:
            return Worker(self.number, self.process.pid or 0, "retiring")
        if self.is_serving:
            return Worker(self.number, self.process.pid or 0, "serving")
        is_waiting = self.process.state == "waiting"
        return Worker(self.number, self.process.pid or 0, "waiting" if is_waiting else "starting")


class WorkerPool(FrontendWorkers):
    """Implements `RequestServer` with `count` worker processes.

    reactor: has IReactorTime, IReactorTCP and IReactorProcess.
    command: program and arguments of a worker.
    resolver: the key of this name in [smtp].
    balancer: the id of a load balancer that finds the workers in `local_servers`.
    """

    def __init__(
        self,
        reactor: Any,
        cluster: Cluster,
        role: Http,
        registry: CollectorRegistry,
        *,
        count: int,
        command: Sequence[str],
        proxy_token: str = "",
        resolver: str = "",
        balancer: str = "",
        local_servers: LocalServers | None = None,
    ) -> None:
        self._reactor = reactor
        self._cluster = cluster
        self._role = role
        self._count = count
        self._command = command
        self._proxy_token = proxy_token
        self._resolver = resolver
        self._balancer = balancer
        self._local_servers = local_servers
        self._turns = itertools.count()
        self._listening: IListeningPort | None = None
        self._inboxes: list[tuple[socket, socket]] = []
        self._memory_fd: int | None = None
        self._log_fd: int | None = None
        self._workers: list[_Worker] = []
        self._renewal = DeferredLock()
        self._is_stopping = False
        self._checks = LoopingCall(self._kill_unresponsive)
        self._checks.clock = reactor
        self._unread_check: IDelayedCall | None = None
        for state in ("starting", "serving", "retiring", "waiting"):
            name = f"penncloud_http_workers_{state}"
            gauge = Gauge(name, f"Workers that are {state}.", registry=registry)
            gauge.set_function(partial(self._count_in_state, state))
        failing = Gauge(FAILING_WORKERS_METRIC, "Workers that keep dying.", registry=registry)
        failing.set_function(self._count_failing)

    @property
    def port(self) -> int:
        return port_of(self._listening)

    @property
    def workers(self) -> list[Worker]:
        """All workers, ordered by number. A retiring worker comes after its replacement."""
        ordered = sorted(self._workers, key=lambda worker: (worker.number, worker.is_retiring))
        return [worker.describe() for worker in ordered]

    def metrics(self) -> dict[str, Sequence[Family]]:
        """Return each worker's last reported metrics, by worker number."""
        return {each.label: each.report.metrics for each in self._workers if each.is_serving}

    def balancer_metrics(self) -> dict[str, Sequence[Family]]:
        return {x.label: x.report.balancer_metrics for x in self._workers if x.is_serving}

    @property
    def takes_clients(self) -> bool:
        return not self._is_stopping and any(each.takes_clients for each in self._workers)

    def take_client(self, descriptor: int, note: bytes) -> bool:
        """Pass a connection to the next worker, but pass over those that have not read earlier ones yet."""
        ready = [each for each in self._workers if each.takes_clients]
        if not ready:
            return False
        first = next(self._turns) % len(ready)
        in_turn = ready[first:] + ready[:first]
        in_turn.sort(key=lambda worker: (worker.is_stalled, worker.backlog_bytes))
        return any(self._pass_to(each, descriptor, note) for each in in_turn)

    def _pass_to(self, worker: _Worker, descriptor: int, note: bytes) -> bool:
        if not worker.backlog_bytes:
            worker.unread_since = self._reactor.seconds()
        self._check_unread_later()
        return worker.clients is not None and worker.clients.send(descriptor, note)

    def _check_unread_later(self) -> None:
        if self._unread_check is None and not self._is_stopping:
            self._unread_check = self._reactor.callLater(UNREAD_TIMEOUT_S, self._check_unread)

    def _check_unread(self) -> None:
        """Give the connections of stalled workers to others. They wait while all workers are stalled."""
        self._unread_check = None
        behind = [each for each in self._workers if each.backlog_bytes]
        for worker in behind:
            if self._reactor.seconds() >= worker.unread_since + UNREAD_TIMEOUT_S:
                worker.is_stalled = True
        if any(each.takes_clients and not each.is_stalled for each in self._workers):
            for worker in behind:
                if worker.is_stalled and worker.clients is not None:
                    self._pass_on(worker.clients)
        if behind:
            self._check_unread_later()

    def _pass_on(self, clients: ConnectionSender) -> None:
        """Pass a worker's unread connections to other workers. Those that none takes are closed."""
        for connection, note in clients.take_back():
            with connection:
                self.take_client(connection.fileno(), note)

    def _count_in_state(self, state: str) -> int:
        return sum(worker.state == state for worker in self.workers)

    def _count_failing(self) -> int:
        return sum(worker.process.deaths >= _FAILING_DEATHS for worker in self._workers)

    def readiness_error(self) -> str:
        is_ready = any(worker.state == "serving" for worker in self.workers)
        return "" if is_ready else tr("no worker is running")

    async def start(self) -> None:
        """Open the port and start the workers. Return when the first one serves requests.

        Raises ConfigurationError if one cannot start.
        """
        self._listening = await hold_port(self._reactor, self._role.host, self._role.port)
        self._inboxes = [new_inbox() for _ in range(self._count)]
        self._memory_fd = create_shared_memory()
        self._replace_log()
        workers = [self._add(number, self._role) for number in range(1, self._count + 1)]
        if self._local_servers is not None:
            self._local_servers.add(f"workers of {self._role.id}", self)
        self._checks.start(REPORT_INTERVAL_S, now=False)
        try:
            await DeferredList(
                [worker.started for worker in workers],
                fireOnOneCallback=True,
                fireOnOneErrback=True,
                consumeErrors=True,
            )
        except FirstError as error:
            raise ConfigurationError(str(error.subFailure.value)) from error

    async def stop(self) -> None:
        """Stop all workers within little more than GRACE_S."""
        self._is_stopping = True
        if self._checks.running:
            self._checks.stop()
        if self._unread_check is not None:
            self._unread_check.cancel()
            self._unread_check = None
        workers = list(self._workers)
        for worker in workers:
            if worker.is_retiring and worker.child is not None:
                worker.child.signal("TERM")
        stopping = [worker.process.stop() for worker in workers]
        kill = self._reactor.callLater(_KILL_AFTER_S, self._kill, workers)
        await DeferredList(stopping)
        if kill.active():
            kill.cancel()
        if self._local_servers is not None:
            self._local_servers.remove(self)
        for descriptor in filter(None, (self._memory_fd, self._log_fd)):
            os.close(descriptor)
        self._memory_fd = self._log_fd = None
        while self._inboxes:
            for end in self._inboxes.pop():
                end.close()
        if self._listening is not None:
            await maybeDeferred(self._listening.stopListening)

    def reload(self, role: Role) -> frozenset[str]:
        """Replace the workers by new ones with the new configuration. Return the keys that these use."""
        assert isinstance(role, Http)
        fixed = {key: getattr(self._role, key) for key in _FIXED_KEYS}
        self._renew(self._cluster, msgspec.structs.replace(role, **fixed))
        return frozenset(role.__struct_fields__) - _FIXED_KEYS

    def use_coordinators(self, addresses: Sequence[str]) -> None:
        """Replace the workers by new ones that connect to these coordinators."""
        if set(addresses) != set(self._cluster.coordinators):
            cluster = msgspec.structs.replace(self._cluster, coordinators=list(addresses))
            self._renew(cluster, self._role)

    def _renew(self, cluster: Cluster, role: Http) -> None:
        renewal: Deferred[None] = self._renewal.run(
            lambda: Deferred.fromCoroutine(self._replace_workers(cluster, role))
        )
        renewal.addErrback(lambda failure: _log.failure("cannot replace the workers", failure))

    async def _replace_workers(self, cluster: Cluster, role: Http) -> None:
        """Replace the workers one at a time. Each finishes its requests once its replacement is serving.

        If a new worker cannot start, the old ones and their configuration stay in use.
        """
        if self._log_fd is not None:
            self._replace_log()  # The program's files may have changed.
        previous = self._cluster, self._role
        self._cluster, self._role = cluster, role
        for number in range(1, self._count + 1):
            if self._is_stopping:
                return
            for worker in self._workers:
                # Only one worker of each number can retire at a time.
                if worker.number == number and worker.is_retiring and worker.child is not None:
                    worker.child.signal("TERM")
            old = next(w for w in self._workers if w.number == number and not w.is_retiring)
            successor = self._add(number, role)
            try:
                await successor.started
            except StartFailed as error:
                self._cluster, self._role = previous
                successor.process.stop()
                if not self._is_stopping:
                    _log.error("{id}: workers not replaced: {error}", id=role.id, error=str(error))
                return
            old.is_retiring = True
            old.process.stop("QUIT")
        _log.info("{id}: workers replaced", id=role.id)

    def _replace_log(self) -> None:
        """Create an empty `SharedLog` for the workers that start from now on."""
        previous, self._log_fd = self._log_fd, create_shared_log()
        if previous is not None:
            os.close(previous)

    def _add(self, number: int, role: Http) -> _Worker:
        worker = _Worker(number)
        configuration = WorkerConfiguration(
            number=number,
            cluster=self._cluster,
            role=role,
            proxy_token=self._proxy_token,
            resolver=self._resolver,
            inboxes=self._count,
            balancer=self._balancer,
            clients_fd=INBOX_FD + self._count + 1,
            memory_fd=INBOX_FD + self._count + 2,
            log_fd=INBOX_FD + self._count + 3,
        )
        policy = RestartPolicy(_MIN_RESTART_S, _MAX_RESTART_S, _STEADY_S, role.drain_s + GRACE_S)

        worker.process = SupervisedProcess(
            f"{role.id} worker {number}",
            partial(self._spawn, worker, configuration),
            self._reactor,
            policy,
            lambda process: self._state_changed(worker, process),
        )
        self._workers.append(worker)
        worker.process.start()
        return worker

    def _spawn(
        self,
        worker: _Worker,
        configuration: WorkerConfiguration,
        ended: Callable[[ProcessExit], None],
    ) -> ChildProcess:
        def reported(report: Report) -> None:
            worker.silent_s = 0.0
            worker.report = report
            worker.is_serving = True
            worker.is_stalled = False
            if not worker.started.called:
                worker.started.callback(None)

        def exited(status: ProcessExit) -> None:
            worker.child = None
            worker.is_serving = False
            worker.clients = None
            self._pass_on(clients)
            clients.close()
            ended(status)

        clients = ConnectionSender()
        child = _WorkerProcess(self._reactor, configuration, reported, exited)
        ends = self._inboxes[worker.number - 1][0], *(sending for _, sending in self._inboxes)
        descriptors = {at: end.fileno() for at, end in enumerate(ends, INBOX_FD)}
        descriptors[LISTENING_FD] = descriptor_of(self._listening)
        assert self._memory_fd is not None
        assert self._log_fd is not None
        descriptors[configuration.log_fd] = self._log_fd
        descriptors[configuration.memory_fd] = self._memory_fd
        if configuration.balancer:
            descriptors[configuration.clients_fd] = clients.receiving_end.fileno()
        child.spawn(self._command, descriptors=descriptors)
        worker.child = child
        worker.clients = clients
        worker.silent_s = 0.0
        return child

    def _state_changed(self, worker: _Worker, process: SupervisedProcess) -> None:
        if process.state in ("waiting", "down") and not worker.started.called:
            worker.started.errback(
                StartFailed(f"worker {worker.number} cannot start: {process.last_exit}")
            )
        if process.state == "down" and worker in self._workers:
            self._workers.remove(worker)

    def _kill_unresponsive(self) -> None:
        for worker in self._workers:
            # By the clock, all workers would seem to hang after a pause of the container or of this process.
            worker.silent_s += REPORT_INTERVAL_S
            timeout_s = REPORT_TIMEOUT_S if worker.is_serving else START_TIMEOUT_S * self._count
            if worker.child is not None and worker.silent_s > timeout_s:
                _log.error(
                    "worker {number} (pid {pid}) has not responded for {seconds:.0f} s: killed",
                    number=worker.number,
                    pid=worker.process.pid,
                    seconds=worker.silent_s,
                )
                worker.process.kill()

    def _kill(self, workers: Sequence[_Worker]) -> None:
        for worker in workers:
            if worker.child is not None:
                _log.warn("worker {number} did not stop: killed", number=worker.number)
                worker.process.kill()
