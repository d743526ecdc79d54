"""Main program of a frontend's worker process (see `web.workers`).

    python -m penncloud.taps.http_worker PARENT_PID REACTOR ID [CONFIGURATION]

ID and CONFIGURATION only identify the process in process lists. The worker reads its configuration from
stdin.
"""

from __future__ import annotations

import os
import signal
import sys
from importlib import import_module
from socket import socket
from typing import TYPE_CHECKING, Any

from penncloud.platform.garbage import freeze_heap, loading_code
from penncloud.platform.process import choose_reactor

# Klein imports the reactor, so it must be installed before the following imports.
if __name__ == "__main__":
    choose_reactor(sys.argv[2])
    with loading_code():
        import_module("penncloud.web.server")

import msgspec
from attrs import evolve
from twisted.internet.defer import Deferred
from twisted.internet.task import LoopingCall
from twisted.logger import Logger, globalLogBeginner
from twisted.python.failure import Failure

from penncloud.platform.allocator import return_memory_when_idle
from penncloud.platform.children.supervisor import GRACE_S
from penncloud.platform.config import Lb
from penncloud.platform.dns.lookups import DnsClient, configured_resolver
from penncloud.platform.environment import Environment, LocalServers
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.json_log import JsonLog
from penncloud.platform.monitoring.metrics import clock_registry, families_of, process_registry
from penncloud.platform.process import end_with_parent, real_environment, use_monotonic_clock
from penncloud.platform.shared_cache import SharedMemory
from penncloud.platform.shared_log import SharedLog
from penncloud.services.base.concurrency import gather
from penncloud.services.cluster.certificates import read_certificate
from penncloud.store.client.connect import connect_directory
from penncloud.taps._service import stop_with_error, with_credentials
from penncloud.taps.http import connect_backend
from penncloud.web.core.handover import Handover
from penncloud.web.server import SiteServer
from penncloud.web.workers import (
    INBOX_FD,
    LISTENING_FD,
    REPORT_INTERVAL_S,
    Report,
    WorkerConfiguration,
)

# Only the workers beside a load balancer import its code.
if TYPE_CHECKING:
    from penncloud.lb.worker_front import WorkerFront


class Worker:
    log = Logger()

    def __init__(self, reactor: Any, configuration: WorkerConfiguration) -> None:
        """Create the worker's backend client and web server. Raises ConfigurationError."""
        cluster, role = configuration.cluster, configuration.role
        shared = evolve(
            real_environment(reactor),
            workers=configuration.inboxes,
            shared_memory=SharedMemory(configuration.memory_fd),
            shared_log=SharedLog(configuration.log_fd),
        )
        os.close(configuration.memory_fd)
        os.set_inheritable(configuration.log_fd, False)
        if configuration.balancer:
            shared = evolve(shared, local_servers=LocalServers())
        environment = with_credentials(shared, cluster, role)
        self._reactor = reactor
        self._drain_s = role.drain_s
        self._registry = process_registry(environment.now)
        self._backend = connect_backend(environment, cluster, role)
        self._server = SiteServer(
            environment,
            cluster,
            role,
            self._backend,
            self._registry,
            proxy_token=configuration.proxy_token,
            dns=DnsClient(configured_resolver(reactor, configuration.resolver)),
        )
        self._reports = LoopingCall(self._report)
        inbox, *ends = (socket(fileno=INBOX_FD + x) for x in range(1 + configuration.inboxes))
        for each in (inbox, *ends):
            each.set_inheritable(False)
        site = self._server.site
        site.handover = Handover(reactor, site, inbox, ends, configuration.number - 1)
        self._front_registry = clock_registry(environment.now)
        self._front = self._create_front(shared, configuration) if configuration.balancer else None

    def _create_front(self, shared: Environment, configuration: WorkerConfiguration) -> WorkerFront:
        from penncloud.lb.worker_front import WorkerFront

        cluster = configuration.cluster
        environment = with_credentials(shared, cluster, Lb(id=configuration.balancer))
        inbox = socket(fileno=configuration.clients_fd)
        inbox.set_inheritable(False)
        return WorkerFront(
            environment,
            cluster,
            connect_directory(environment, cluster),
            self._front_registry,
            inbox=inbox,
            read_certificate=lambda: read_certificate(self._backend.table),
            on_ready=self._report,
        )

    def start(self) -> None:
        Deferred.fromCoroutine(self._start()).addErrback(self._start_failed)

    async def _start(self) -> None:
        self._backend.start()
        if handover := self._server.site.handover:
            handover.start()
        await self._server.start(LISTENING_FD)
        if self._front is not None:
            self._front.start()
        self._reports.start(REPORT_INTERVAL_S)

    def _start_failed(self, failure: Failure) -> None:
        if not failure.check(ConfigurationError):
            self.log.failure("cannot start", failure)
        print(failure.getErrorMessage(), file=sys.stderr, flush=True)
        stop_with_error(self._reactor)

    def _report(self) -> None:
        report = Report(families_of(self._registry))
        if self._front is not None:
            report = Report(report.metrics, families_of(self._front_registry), self._front.is_ready)
        sys.stdout.write(msgspec.json.encode(report).decode() + "\n")
        sys.stdout.flush()

    def drain(self) -> None:
        """Complete the requests in progress, then exit."""
        draining = Deferred.fromCoroutine(self._end_requests(self._drain_s, keep_idle=True))
        draining.addBoth(lambda _: self._reactor.stop() if self._reactor.running else None)

    def stop(self) -> Deferred[None]:
        """Complete the requests in progress within GRACE_S."""
        return Deferred.fromCoroutine(self._stop())

    async def _stop(self) -> None:
        await self._end_requests(GRACE_S, keep_idle=False)
        if self._front is not None:
            await self._front.stop()
        await self._backend.stop()

    async def _end_requests(self, timeout_s: float, *, keep_idle: bool) -> None:
        ends = (
            [self._server.stop] if self._front is None else [self._front.drain, self._server.stop]
        )
        await gather(end(timeout_s, keep_idle=keep_idle) for end in ends)


def main() -> None:
    # Ctrl-C in a terminal must reach only the parent, which stops its workers.
    os.setsid()
    end_with_parent(int(sys.argv[1]))
    configuration = msgspec.json.decode(sys.stdin.buffer.read(), type=WorkerConfiguration)
    from twisted.internet import reactor

    core: Any = reactor
    use_monotonic_clock(core)
    globalLogBeginner.beginLoggingTo([JsonLog(sys.stdout)], redirectStandardIO=False)
    try:
        worker = Worker(core, configuration)
    except ConfigurationError as error:
        raise SystemExit(str(error)) from error
    freeze_heap()
    return_memory_when_idle(reactor)
    signal.signal(signal.SIGQUIT, lambda *_: core.callFromThread(worker.drain))
    core.addSystemEventTrigger("before", "shutdown", worker.stop)
    core.callWhenRunning(worker.start)
    core.run()


if __name__ == "__main__":
    main()
