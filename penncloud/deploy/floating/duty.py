"""The agent's background task for the floating address. If none is set, it only polls a record."""

from __future__ import annotations

from typing import Final

import msgspec
from twisted.logger import Logger

from penncloud.deploy.agents.agent import SupervisingAgent
from penncloud.deploy.cloud_access import as_administrator
from penncloud.deploy.data_directory.configuration import read_cluster
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.floating.choice import Claim, with_rivals
from penncloud.deploy.floating.keeper_link import KeeperLink
from penncloud.deploy.floating.orders import Connection, Order, Status
from penncloud.deploy.loop import Loop
from penncloud.deploy.serving import probe, public_ports, withdrawal
from penncloud.platform.addresses import is_loopback, local_address
from penncloud.platform.connections.floating_ports import announce_floating
from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr, with_advice
from penncloud.platform.i18n.encoding import encode_worded
from penncloud.rpc.client import RpcClient
from penncloud.rpc.endpoints import address_text
from penncloud.rpc.protocol import RpcProtocol
from penncloud.services.cluster.floating_address import (
    REPORT_RECORD,
    STARTING,
    Fitness,
    Floating,
    MachineReport,
    read_floating,
    running_agents,
)
from penncloud.store.client.directory import NodeInfo
from penncloud.store.coordinator.cluster_records import update_record
from penncloud.store.coordinator.machines import machine_of

IDLE_S: Final = 4.0
_ORDER_S: Final = 0.5
_WEB_PROBE_S: Final = 1.0
_MAIL_PROBE_S: Final = 3.0
_VIEW_S: Final = 2.0
_AFTER_DEFECT_S: Final = 10.0
_CALL_TIMEOUT_S: Final = 2.0
# A new holder passes the connections of the previous one in this many orders, because packets get lost.
_ORPHAN_ORDERS: Final = 10
# If the holder answers so many calls while no VRRP arrives, a firewall is between us. This machine then
# stands back, before its keepalived would take over.
_UNHEARD_ANSWERS: Final = 3
_ON_LOOPBACK: Final = with_advice(
    tr("it listens on a loopback address"), tr("start it with `--host ADDRESS`")
)
_SUBJECT: Final = "floating address"

_log = Logger()


class ListConnections(msgspec.Struct, tag="list-floating-connections", frozen=True):
    """RPC request for the open client connections of the machine that holds the floating IP.

    A standby sends it to the holder's agent. The response is the last Status of the holder's keeper.
    """

    machine: str
    can_take_over: bool


class FloatingDuty:
    """Lets this machine compete for the floating address while one is set. A `local_cluster.Duty`."""

    def __init__(self, environment: Environment, layout: Layout, agent: SupervisingAgent) -> None:
        self._environment = environment
        self._layout = layout
        self._agent = agent
        self._loop = Loop(environment.reactor, _SUBJECT, IDLE_S, self._step)
        self._candidate: _Candidate | None = None
        agent.calls.on_call(ListConnections, self._list_connections, frozenset(("admin",)))

    def start(self) -> None:
        self._loop.start()

    async def stop(self) -> None:
        self._loop.stop()
        await self._resign()

    async def _resign(self) -> None:
        candidate, self._candidate = self._candidate, None
        if candidate is not None:
            await candidate.stop()

    async def _step(self) -> None:
        # This fails in a minority. The claim then expires, and the keeper gives the address up.
        floating = await read_floating(self._agent.cloud)
        self._loop.pause_s = _ORDER_S if floating else IDLE_S
        if self._candidate and (floating is None or floating.setting != self._candidate.setting):
            await self._resign()
        is_public = not is_loopback(self._agent.topology.host)
        announce_floating(
            self._layout.tls, floating.setting.address if floating and is_public else ""
        )
        if floating is not None:
            if self._candidate is None:
                self._candidate = _Candidate(self._environment, self._layout, self._agent, floating)
            self._candidate.note_read(floating)

    def _list_connections(self, connection: RpcProtocol, call: ListConnections) -> Status:
        return self._candidate.answer(call) if self._candidate else Status()


class _Candidate:
    """Takes part, for this machine, in the election of the machine that holds one floating IP.

    Each slow step has a separate loop.
    """

    def __init__(
        self, environment: Environment, layout: Layout, agent: SupervisingAgent, floating: Floating
    ) -> None:
        self.setting = floating.setting
        self.status = Status()
        self._environment = environment
        self._layout = layout
        self._agent = agent
        self._name = agent.topology.machine
        self._keeper = KeeperLink(environment.reactor)
        self._claim = Claim(environment.reactor.seconds())
        self._retry_at = 0.0
        self._reports = floating.reports
        self._own: MachineReport | None = None
        self._agents: dict[str, NodeInfo] | None = None
        self._ports = public_ports(layout)
        self._web_problem = self._mail_problem = STARTING
        self._holder: RpcClient | None = None
        self._orphans: list[Connection] = []
        self._orders_as_holder = 0
        self._unheard_answers = 0
        self._loops = [
            Loop(environment.reactor, _SUBJECT, _WEB_PROBE_S, self._probe_web),
            Loop(environment.reactor, _SUBJECT, _MAIL_PROBE_S, self._probe_mail),
            Loop(environment.reactor, _SUBJECT, _VIEW_S, self._read_view),
            Loop(environment.reactor, _SUBJECT, _ORDER_S, self._give_order),
            Loop(environment.reactor, _SUBJECT, _ORDER_S, self._report),
            Loop(environment.reactor, _SUBJECT, _ORDER_S, self._copy_connections),
        ]
        for loop in self._loops:
            loop.start()

    async def stop(self) -> None:
        for loop in self._loops:
            loop.stop()
        await self._keeper.close()
        if self._holder is not None:
            await self._holder.stop()

    def note_read(self, floating: Floating) -> None:
        self._reports = floating.reports
        self._claim.read_at = self._environment.reactor.seconds()

    def answer(self, call: ListConnections) -> Status:
        now = self._environment.reactor.seconds()
        self._claim.note_standby(call.machine, now, can_take_over=call.can_take_over)
        return self.status

    async def _give_order(self) -> None:
        now, topology = self._environment.reactor.seconds(), self._agent.topology
        if is_loopback(topology.host):
            self._note(Status(_ON_LOOPBACK))
        elif now >= self._retry_at:
            self._orders_as_holder = self._orders_as_holder + 1 if self.status.holds else 0
            if self._orders_as_holder > _ORPHAN_ORDERS:
                self._orphans = []
            self._own = self._describe()
            may_hold, age_s = self._claim.decide(self._own, self._others(), now)
            order = Order(
                str(self.setting),
                topology.number,
                may_hold=may_hold,
                age_s=age_s,
                orphans=self._orphans,
            )
            self._note(await self._keeper.give(order))
            self._retry_at = now + _AFTER_DEFECT_S if self.status.defect else 0.0
        self._own = self._describe()

    def _note(self, status: Status) -> None:
        if status.defect not in ("", self.status.defect):
            _log.warn(
                "cannot take {address}: {why}", address=self.setting.address, why=status.defect
            )
        if status.holds != self.status.holds:
            verb = "has taken" if status.holds else "has given up"
            _log.info("this machine {verb} {address}", verb=verb, address=self.setting.address)
        if status.hears or status.holds or status.defect:
            self._unheard_answers = 0
        self.status = status

    def _others(self) -> dict[str, MachineReport]:
        running = self._reports if self._agents is None else self._agents
        return {
            name: each
            for name, each in self._reports.items()
            if name != self._name and name in running
        }

    def _describe(self) -> MachineReport:
        problems = {
            Fitness.NO_WEB: self._web_problem,
            Fitness.WITHDRAWN: withdrawal(self._layout),
            Fitness.NO_MAIL: self._mail_problem,
        }
        fitness = min((each for each, text in problems.items() if text), default=Fitness.READY)
        was_deaf = self._own is not None and self._own.is_deaf
        own = MachineReport(
            str(self.setting),
            holds=self.status.holds,
            defect=self.status.defect,
            fitness=fitness,
            problem=problems.get(fitness, ""),
            is_deaf=was_deaf or self._unheard_answers >= _UNHEARD_ANSWERS,
        )
        return with_rivals(self._name, own, self._others(), hears=self.status.hears)

    async def _report(self) -> None:
        own = self._own
        if own is not None and own != self._reports.get(self._name):
            await update_record(
                self._agent.cloud,
                REPORT_RECORD + self._name,
                lambda _: encode_worded(own),
            )

    async def _read_view(self) -> None:
        nodes = (await self._agent.cloud.view()).nodes
        self._agents = running_agents(nodes)
        self._claim.peers = {*map(machine_of, nodes), *self._reports} - {self._name}
        if self.status.holds:
            for removed in self._reports.keys() - {node.machine for node in nodes}:
                await update_record(self._agent.cloud, REPORT_RECORD + removed, lambda _: b"")

    async def _probe_web(self) -> None:
        self._web_problem = await self._probe(slice(1))

    async def _probe_mail(self) -> None:
        self._ports = public_ports(self._layout)
        self._mail_problem = await self._probe(slice(1, None))

    async def _probe(self, ports: slice) -> str:
        address = local_address(self._agent.topology.host)
        return await probe(self._environment.reactor, address, self._ports[ports])

    async def _copy_connections(self) -> None:
        """Fetch the client connections of the machine with the floating IP, to reset them if it dies."""
        agents = self._agents or {}
        holders = [agents[name] for name, each in self._others().items() if each.holds and agents]
        addresses = [address_text(each.host, each.port) for each in holders]
        if self._holder is not None and self._holder.address not in addresses:
            previous, self._holder = self._holder, None
            self._unheard_answers = 0
            await previous.stop()
        if not holders:
            return
        if self._holder is None:
            administrator = as_administrator(self._environment, read_cluster(self._layout))
            self._holder = RpcClient(
                administrator, holders[0].host, holders[0].port, roles=("agent",)
            )
            self._holder.start()
        connection = await self._holder.when_connected(_CALL_TIMEOUT_S)
        now = self._environment.reactor.seconds()
        is_able = self._own is not None and self._claim.can_take_over(
            self._own, self._others(), now
        )
        status = await connection.call(
            ListConnections(self._name, is_able), Status, _CALL_TIMEOUT_S
        )
        if status.holds:
            self._orphans = status.connections
            # Two holders settle it in `with_rivals`.
            self._unheard_answers += not (self.status.hears or self.status.holds)
