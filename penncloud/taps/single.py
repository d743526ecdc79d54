"""`twistd penncloud-single`: all servers in one process, with web workers on a larger machine.

It runs the cloud in a data directory, and creates one if the directory is empty. `penncloud up --single` does
the same, and has options to configure it.
"""

from __future__ import annotations

import gc
import os
import signal
from collections.abc import Callable
from importlib import import_module
from typing import Any, Final

from attrs import evolve
from twisted.application.service import Service
from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.task import deferLater
from twisted.logger import Logger
from twisted.python import usage

from penncloud.deploy.data_directory import cluster_file
from penncloud.deploy.data_directory.configuration import workers_of
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.legacy import plan_conversion
from penncloud.deploy.data_directory.topology import Options as ClusterOptions
from penncloud.deploy.data_directory.topology import Server
from penncloud.deploy.local_cluster import LocalCluster
from penncloud.deploy.machines.directory_lock import lock_directory
from penncloud.platform.allocator import return_memory_when_idle
from penncloud.platform.children.supervisor import ChildProcess, Launch, ProcessExit, Signal
from penncloud.platform.disks.disk_problems import (
    explained,
    remedy_for,
)
from penncloud.platform.disks.lockfile import DirectoryLock
from penncloud.platform.environment import Environment, LocalServers
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.monitoring.service_manager import ServiceManager
from penncloud.platform.process import choose_reactor, real_environment, use_monotonic_clock
from penncloud.taps._service import RoleServer, start_failed

_START_TIMEOUT_S: Final = 120.0
# Servers in one process fail together. So while the cloud has no other machine, frequent heartbeats would
# only cost CPU time.
_SLOW_HEARTBEATS: Final = {
    "heartbeat-ms": "1000",
    "raft-heartbeat-ms": "1000",
    "election-timeout-ms": "4000",
}

_log = Logger()


class InProcessLauncher:
    """Runs servers in this process. A `local_cluster.Launcher`."""

    def __init__(self, environment: Environment, layout: Layout) -> None:
        self._environment = evolve(environment, local_servers=LocalServers())
        self._layout = layout

    async def start(self) -> None:
        pass

    async def stop(self) -> None:
        pass

    def launch(self, server: Server) -> Launch:
        def launch(ended: Callable[[ProcessExit], None]) -> ChildProcess:
            return _InProcessServer(self._environment, lambda: self._create(server), ended)

        return launch

    def _create(self, server: Server) -> RoleServer:
        tap: Any = import_module(f"penncloud.taps.{server.role}")
        options = tap.Options()
        options["config"] = str(self._layout.configuration(server.id))
        if server.role == "http":
            options["workers"] = str(workers_of(self._layout, server.id))
            options.balancer = self._layout.first_configuration("lb").stem
        elif server.role == "coordinator" and not cluster_file.other_servers(self._layout):
            options.update(_SLOW_HEARTBEATS)
        options.load()
        created: RoleServer = tap.create_server(options)
        return created


class _InProcessServer:
    """A server in this process. Implements `ChildProcess`.

    Its supervisor kills it if it does not stop. That ends the whole process, because the state of such a
    server is unknown.
    """

    def __init__(
        self,
        environment: Environment,
        create: Callable[[], RoleServer],
        ended: Callable[[ProcessExit], None],
    ) -> None:
        self.pid = os.getpid()
        self._environment = environment
        self._create = create
        self._ended = ended
        self._server: RoleServer | None = None
        self._is_starting = True
        self._exit_status: Deferred[ProcessExit] = Deferred()
        self._running = Deferred.fromCoroutine(self._run())

    async def _run(self) -> None:
        status = ProcessExit(1, None)
        try:
            # The supervisor expects that `ended` is called later.
            await deferLater(self._environment.reactor, 0)
            self._server = self._create()
            await self._server.start(self._environment, self._failed)
            self._is_starting = False
            status = await self._exit_status
        except CancelledError:
            status = await self._exit_status
        except (ConfigurationError, usage.UsageError) as error:
            status = ProcessExit(1, None, explained(error))
        except Exception as error:  # noqa: BLE001 - only this server is restarted
            if remedy_for(error):
                status = ProcessExit(1, None, explained(error))
            else:
                _log.failure("server failed")
        self._is_starting = False
        try:
            if self._server is not None:
                await self._server.stop()
        except Exception:  # noqa: BLE001
            _log.failure("server did not stop in order")
        # The objects of this server are garbage now. The next start freezes the others again.
        gc.unfreeze()
        self._ended(status)

    def signal(self, name: Signal) -> None:
        if name == "KILL":
            os._exit(1)
        elif name == "HUP":
            if self._server is not None:
                self._server.reload()
        else:
            self._stop(ProcessExit(0, None))

    def _failed(self, reason: str) -> None:
        self._stop(ProcessExit(1, None, reason))

    def _stop(self, status: ProcessExit) -> None:
        if self._exit_status.called:
            return
        self._exit_status.callback(status)
        if self._is_starting:
            self._running.cancel()


class Options(usage.Options):
    """Options of `twistd penncloud-single`."""

    synopsis = "Usage: twistd [options] penncloud-single [--data DIR]"
    longdesc = "Configure the cloud with `penncloud up --single`, or in DIR/etc."
    optParameters = [("data", "d", "penncloud-data", "data directory")]

    def postOptions(self) -> None:
        choose_reactor("prompt")


def makeService(options: Options) -> SingleService:
    return SingleService(Layout.at(options["data"]))


class SingleService(Service):
    """The `twistd` service that runs all servers of a cloud in one process, from one data directory.

    It reports its state to systemd.
    """

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self._lock: DirectoryLock | None = None
        self._cluster: LocalCluster | None = None
        self._manager: ServiceManager | None = None
        self._stopping: Deferred[None] = Deferred()
        self._is_ready = False

    def startService(self) -> None:
        super().startService()
        Deferred.fromCoroutine(self._start()).addErrback(start_failed, "penncloud")

    async def _start(self) -> None:
        from twisted.internet import reactor

        use_monotonic_clock(reactor)
        return_memory_when_idle(reactor)
        core: Any = reactor
        signal.signal(signal.SIGHUP, lambda *_: core.callFromThread(self._reload))
        self._manager = ServiceManager(reactor, "penncloud")
        self._manager.starting()
        self._lock = lock_directory(self._layout)
        for line in plan_conversion(self._layout).apply():
            _log.warn("{line}", line=line)
        environment = real_environment(reactor)
        launcher = InProcessLauncher(environment, self._layout)
        self._cluster = LocalCluster(environment, self._layout, launcher, _log.info)
        await self._cluster.start(ClusterOptions(single=True), ())
        if await self._cluster.wait_until_ready(_START_TIMEOUT_S, self._stopping):
            self._is_ready = True
            self._manager.ready()

    def _reload(self) -> None:
        if self._is_ready and self._manager is not None and self._cluster is not None:
            self._manager.reloading()
            for process in self._cluster.agent.processes.values():
                process.reload()
            self._manager.ready()

    def stopService(self) -> Deferred[None]:
        super().stopService()
        return Deferred.fromCoroutine(self._stop())

    async def _stop(self) -> None:
        self._is_ready = False
        self._stopping.callback(None)
        if self._manager is not None:
            self._manager.stopping()
        if self._cluster is not None:
            await self._cluster.stop()
        if self._lock is not None:
            self._lock.release()
        if self._manager is not None:
            self._manager.stopped()
