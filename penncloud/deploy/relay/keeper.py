"""The part of an agent that runs this machine's relay.

An agent may not read the store, so frontends tell it whether calls are on, and give it the secret.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import msgspec
from twisted.internet.defer import DeferredLock
from twisted.internet.task import deferLater

from penncloud.deploy.relay.orders import READY, Order
from penncloud.platform.addresses import ALL_ADDRESSES, ALL_IPV4, ip_version, is_loopback
from penncloud.platform.children.child import Child
from penncloud.platform.children.commands import python_command
from penncloud.platform.children.supervisor import ProcessExit, RestartPolicy, SupervisedProcess
from penncloud.platform.config import Agent, Cluster, Lb, cluster_section, read_file, section
from penncloud.platform.connections.floating_ports import announced_floating
from penncloud.rpc.protocol import Calls, RpcProtocol
from penncloud.services.calls.relay_reports import START_S, RelayReport, RunRelay

_MODULE: Final = "penncloud.taps.relay"
_POLL_S: Final = 0.05


def find_coturn() -> str:
    """Return the path of coturn's server, or "" if it is not installed."""
    return shutil.which("turnserver") or ""


class _RelayProcess:
    """The process of a relay, which is restarted when it dies."""

    def __init__(self, reactor: Any, order: Order) -> None:
        self.order = order
        self._reactor = reactor
        self._child: Child | None = None
        policy = RestartPolicy.of(Agent())
        self.process = SupervisedProcess("relay", self._launch, reactor, policy, lambda _: None)

    @property
    def _is_ready(self) -> bool:
        is_running = self.process.state == "running"
        return is_running and self._child is not None and self._child.output == READY

    async def failure(self) -> str:
        """Wait for the start. Return why the process keeps ending, or "" if it serves or is about to."""
        deadline = self._reactor.seconds() + START_S
        while not self._is_ready and self._reactor.seconds() < deadline:
            if self.process.deaths > 1:
                return str(self.process.last_exit)
            await deferLater(self._reactor, _POLL_S)
        return ""

    def _launch(self, ended: Callable[[ProcessExit], None]) -> Child:
        self._child = Child(self._reactor, ended, request=msgspec.json.encode(self.order))
        self._child.spawn(python_command(_MODULE), directory="/")
        return self._child


class RelayKeeper:
    """Serves `RunRelay` between `start` and `stop`. A `local_cluster.Duty`.

    `configuration` is the file of this machine's load balancer, beside which the relay listens.
    """

    def __init__(self, reactor: Any, calls: Calls, configuration: Path) -> None:
        self._reactor = reactor
        self._configuration = str(configuration)
        self._relay: _RelayProcess | None = None
        self._changing = DeferredLock()
        self._is_serving = False
        calls.on_call(RunRelay, self._run)

    def start(self) -> None:
        self._is_serving = True

    async def stop(self) -> None:
        self._is_serving = False
        await self._apply(None)

    async def _run(self, connection: RpcProtocol, call: RunRelay) -> RelayReport:
        document = read_file(self._configuration)
        cluster = cluster_section(document, f"{self._configuration}: ")
        lb = section(Lb, document.get("lb", {}), f"{self._configuration}: [lb]")
        is_on = call.secret and (call.switched_on or "calls" not in cluster.disabled_parts)
        if not (is_on and lb.id and lb.turn_port) or is_loopback(lb.host):
            await self._apply(None)
            return RelayReport()
        program = find_coturn()
        order = Order(os.getpid(), program, _hosts(cluster, lb), lb.turn_port, call.secret)
        await self._apply(order if program else None)
        has_tls = bool(lb.tls_cert or cluster.acme_names) and lb.mode == "proxy"
        return RelayReport(
            host=lb.public_host,
            port=lb.turn_port,
            has_tls=has_tls,
            is_installed=bool(program),
            failure=await self._relay.failure() if self._relay else "",
        )

    async def _apply(self, order: Order | None) -> None:
        async with self._changing:
            if self._relay is not None and self._relay.order != order:
                await self._relay.process.stop()
                self._relay = None
            if self._relay is None and order is not None and self._is_serving:
                self._relay = _RelayProcess(self._reactor, order)
                self._relay.process.start()


def _hosts(cluster: Cluster, lb: Lb) -> tuple[str, ...]:
    """Return the addresses to listen on: that of the load balancer, and the floating one if it is another."""
    floating = announced_floating(Path(cluster.tls_dir)) if cluster.tls_dir else ""
    is_covered = lb.host == ALL_ADDRESSES or (lb.host == ALL_IPV4 and ip_version(floating) == 4)
    return (lb.host, floating) if floating and not is_covered else (lb.host,)
