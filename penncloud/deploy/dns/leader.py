"""Elects the agent that manages DNS. The lease holder probes the machines and updates the records."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from penncloud.deploy.dns.addresses import OUT_AFTER_S, Observation
from penncloud.deploy.dns.keeper import Keeper
from penncloud.deploy.dns.lease import LEASE_S, Lease, Superseded
from penncloud.deploy.dns.machine import Machine, machine_names
from penncloud.deploy.dns.state import Connection, DnsState, read_state, update_state
from penncloud.deploy.dns.survey import Facts
from penncloud.deploy.loop import Loop
from penncloud.platform.dns.dns_record import DnsRecord
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import gather
from penncloud.services.cluster import dns_report
from penncloud.store.client.directory import ClusterView
from penncloud.store.coordinator.cluster_records import update_record
from penncloud.store.coordinator.machines import machine_of

PROBE_PAUSE_S: Final = 2.0
KEYS_INTERVAL_S: Final = 5.0
# A withdrawn machine that is down for longer has failed.
MAX_PLANNED_SILENCE_S: Final = 300.0
_STEP_S: Final = 1.0
# After so many failures of the provider, another machine tries: the cause may be this one's network.
_FAILURES_PER_TURN: Final = 2


class Candidate:
    """Takes part in electing the agent that manages DNS, and does that work while elected.

    It also announces its machine's withdrawal.
    """

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        self._clock = machine.environment.reactor
        self._lease = Lease(machine.environment, machine.cloud, machine.name)
        self._loop = Loop(self._clock, "DNS", _STEP_S, self._step)
        self._leader: _Leader | None = None
        self._abstains_until = 0.0
        self._may_have_report = True

    def start(self) -> None:
        self._loop.start()

    def stop(self) -> None:
        self._loop.stop()
        self._resign()

    async def _step(self) -> None:
        state = await read_state(self._machine.cloud)
        if self._leader is not None and self._leader.connection != state.connection:
            self._resign()
        if state.connection is None:
            if self._may_have_report:  # A pass may have ended after the command has deleted it.
                await update_record(self._machine.cloud, dns_report.RECORD, lambda _: b"")
                self._may_have_report = False
            return
        self._may_have_report = True
        await self._tell_withdrawal(state)
        leader = self._leader
        if leader and not leader.is_alone and leader.keeper.failures >= _FAILURES_PER_TURN:
            self._abstains_until = self._clock.seconds() + 2 * LEASE_S
        is_willing = self._clock.seconds() >= self._abstains_until
        if not (
            is_willing and await self._lease.acquire(is_alone=bool(leader and leader.is_alone))
        ):
            self._resign()
        elif leader is None:
            self._leader = _Leader(self._machine, self._lease, state.connection)
            self._leader.start()

    async def _tell_withdrawal(self, state: DnsState) -> None:
        name, reason = self._machine.name, self._machine.withdrawal()

        def tell(present: DnsState) -> DnsState:
            reasons = present.withdrawn | {name: reason}
            return replace(present, withdrawn={key: each for key, each in reasons.items() if each})

        if state.withdrawn.get(name, "") != reason:
            await update_state(self._machine.cloud, tell)

    def _resign(self) -> None:
        if self._leader is not None:
            self._leader.stop()
            self._leader = None


class _Leader:
    """The work of the agent elected to manage DNS: health-checking machines and updating the records.

    It runs three loops, so that slow probes, a slow store and a slow provider do not delay each other.
    """

    def __init__(self, machine: Machine, lease: Lease, connection: Connection) -> None:
        self.connection = connection
        self.keeper = Keeper(machine, lease, connection)
        self.is_alone = False
        self._machine = machine
        self._lease = lease
        self._clock = clock = machine.environment.reactor
        self._site = machine.site()
        self._keys: Sequence[DnsRecord] = ()
        self._addresses: dict[str, list[str]] = {}
        self._floating: Sequence[str] = ()
        self._names: Sequence[str] = ()
        self._watched_revision = -1
        # Whether each machine serves, and since when that is so.
        self._since: dict[str, tuple[bool, float]] = {}
        self._loops = (
            Loop(clock, "DNS", KEYS_INTERVAL_S, self._read_site),
            Loop(clock, "DNS", PROBE_PAUSE_S, self._watch),
            Loop(clock, "DNS", _STEP_S, self._keep),
        )

    def start(self) -> None:
        for each in self._loops:
            each.start()

    def stop(self) -> None:
        for each in self._loops:
            each.stop()

    async def _read_site(self) -> None:
        site, state = self._machine.site(), await read_state(self._machine.cloud)
        self._site, self._keys = site, await self._machine.key_records(site, state.owned)

    async def _keep(self) -> None:
        state = await read_state(self._machine.cloud)
        if state.connection == self.connection and state.revision == self._watched_revision:
            facts = Facts(self._site, self._keys, self._addresses, self._floating, self._names)
            with suppress(Superseded):
                await self.keeper.keep(state, facts)

    async def _watch(self) -> None:
        machine = self._machine
        state, view = await read_state(machine.cloud), await machine.cloud.view()
        addresses = await machine.addresses(view, state.addresses)
        if machine.name not in addresses:
            return  # The view is incomplete.
        self.is_alone = len(addresses) == 1
        floating = await machine.floating_addresses(state)
        names = [name for name, own in addresses.items() if own and not floating]
        observations = await self._observe(names, view, state)
        rotation = state.rotation.after(observations, machine.environment.now())
        if rotation != state.rotation:
            await self._lease.confirm()
            await update_state(machine.cloud, lambda each: replace(each, rotation=rotation))
        self._addresses, self._floating, self._names = addresses, floating, machine_names(view)
        self._watched_revision = state.revision

    async def _observe(
        self, names: Sequence[str], view: ClusterView, state: DnsState
    ) -> dict[str, Observation]:
        began = self._clock.seconds()
        found = await gather(self._look_at(name, view, state) for name in names)
        if not any(serves for serves, _ in self._since.values()) and not all(
            x.problem for x in found
        ):
            self._since = {}  # After an outage of the whole cloud, each machine gets time to recover.
        observations = {}
        for name, seen in zip(names, found, strict=True):
            serves = not seen.problem
            if name not in self._since or self._since[name][0] != serves:
                self._since[name] = (serves, began)
            for_s = max(seen.for_s, self._clock.seconds() - self._since[name][1])
            observations[name] = Observation(seen.problem, for_s, seen.is_withdrawn)
        self._since = {name: self._since[name] for name in names}
        return observations

    async def _look_at(self, name: str, view: ClusterView, state: DnsState) -> Observation:
        if self.is_alone:
            return Observation()
        nodes = [each for each in view.nodes if machine_of(each) == name]
        silent_s = min(each.seen_s if each.state == "dead" else 0.0 for each in nodes)
        if name in state.withdrawn and silent_s < MAX_PLANNED_SILENCE_S:
            return Observation(state.withdrawn[name], is_withdrawn=True)
        if silent_s >= OUT_AFTER_S:
            return Observation(tr("it is down or cut off"), silent_s)
        began = self._clock.seconds()
        problem = await self._machine.probe(name, view)
        return Observation(problem, silent_s + self._clock.seconds() - began if problem else 0.0)
