"""The agent's background task that runs this machine's relay while calls are on."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack
from typing import Any, Final

import msgspec

from penncloud.deploy.agents.agent import SupervisingAgent
from penncloud.deploy.data_directory.configuration import read_cluster
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.loop import Loop
from penncloud.deploy.relay.orders import READY, Order
from penncloud.platform.addresses import ALL_ADDRESSES, ALL_IPV4, ip_version, is_loopback
from penncloud.platform.children.child import Child
from penncloud.platform.children.commands import python_command
from penncloud.platform.children.supervisor import ProcessExit, RestartPolicy, SupervisedProcess
from penncloud.platform.config import Agent, Lb, read_file, section
from penncloud.platform.environment import Environment
from penncloud.services.base.signed_tokens import SignedTokens
from penncloud.services.cluster.floating_address import read_floating
from penncloud.services.cluster.relay_reports import RECORD, RelayReport, read_secret
from penncloud.services.common import Common
from penncloud.store.coordinator.cluster_records import update_record
from penncloud.store.table import Table

CHECK_S: Final = 3.0
_MODULE: Final = "penncloud.taps.relay"


def find_coturn() -> str:
    """Return the path of coturn's server, or "" if it is not installed."""
    return shutil.which("turnserver") or ""


class RelayProcess:
    """The process of a relay, which is restarted when it dies."""

    def __init__(self, reactor: Any, order: Order) -> None:
        self.order = order
        self._reactor = reactor
        self._child: Child | None = None
        policy = RestartPolicy.of(Agent())
        self.process = SupervisedProcess("relay", self._launch, reactor, policy, lambda _: None)

    @property
    def is_ready(self) -> bool:
        is_running = self.process.state == "running"
        return is_running and self._child is not None and self._child.output == READY

    @property
    def failure(self) -> str:
        """Why the process keeps ending, or "" if it serves or is about to."""
        has_failed = self.process.deaths > 1 and not self.is_ready
        return str(self.process.last_exit) if has_failed else ""

    def _launch(self, ended: Callable[[ProcessExit], None]) -> Child:
        self._child = Child(self._reactor, ended, request=msgspec.json.encode(self.order))
        self._child.spawn(python_command(_MODULE), directory="/")
        return self._child


class RelayDuty:
    """Starts and stops the relay, and reports on it in a cluster record. A `local_cluster.Duty`.

    While the store does not answer, the relay stays as it is.
    """

    def __init__(
        self,
        environment: Environment,
        layout: Layout,
        agent: SupervisingAgent,
        open_table: Callable[[], AbstractAsyncContextManager[Table]],
    ) -> None:
        self._environment = environment
        self._layout = layout
        self._agent = agent
        self._open_table = open_table
        self._loop = Loop(environment.reactor, "relay", CHECK_S, self._step)
        self._resources = AsyncExitStack()
        self._common: Common | None = None
        self._relay: RelayProcess | None = None
        self._reported: bytes | None = None

    def start(self) -> None:
        self._loop.start()

    async def stop(self) -> None:
        self._loop.stop()
        await self._run(None)
        await self._resources.aclose()

    async def _step(self) -> None:
        if is_loopback(self._agent.topology.host):
            await self._report(None)
            self._loop.stop()  # Only a restart changes the address.
            return
        cluster = read_cluster(self._layout)
        lb = section(
            Lb, read_file(str(self._layout.first_configuration("lb"))).get("lb", {}), "[lb]"
        )
        if self._common is None:
            table = await self._resources.enter_async_context(self._open_table())
            self._common = Common(table, self._environment, cluster)
        is_on = await self._common.settings.may_relay_calls(cluster.disabled_parts)
        if not (is_on and lb.turn_port):
            await self._run(None)
            await self._report(None)
            return
        program = find_coturn()
        await self._run(await self._order(self._common, program, lb) if program else None)
        has_tls = bool(lb.tls_cert or cluster.acme_names) and lb.mode == "proxy"
        report = RelayReport(
            host=self._agent.topology.public_host,
            port=lb.turn_port,
            https_port=lb.port if has_tls else 0,
            is_installed=bool(program),
            failure=self._relay.failure if self._relay else "",
        )
        await self._report(report)

    async def _order(self, common: Common, program: str, lb: Lb) -> Order:
        hosts = [lb.host]
        if lb.host != ALL_ADDRESSES and (floating := await read_floating(self._agent.cloud)):
            address = floating.setting.address
            if lb.host != ALL_IPV4 or ip_version(address) == 6:
                hosts.append(address)
        secret = await read_secret(SignedTokens(common.table, self._environment))
        number = self._agent.topology.number
        return Order(os.getpid(), program, tuple(hosts), lb.turn_port, secret, number)

    async def _run(self, order: Order | None) -> None:
        if self._relay is not None and self._relay.order != order:
            await self._relay.process.stop()
            self._relay = None
        if self._relay is None and order is not None:
            self._relay = RelayProcess(self._environment.reactor, order)
            self._relay.process.start()

    async def _report(self, report: RelayReport | None) -> None:
        value = msgspec.json.encode(report) if report else b""
        if value != self._reported:
            name = RECORD + self._agent.topology.machine
            await update_record(self._agent.cloud, name, lambda _: value)
            self._reported = value
