"""Stored state of the floating IP address: the administrator's setting and each machine's report.

keepalived (VRRP) moves the floating address to a healthy machine when its holder fails.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from enum import IntEnum
from typing import Final, Protocol

import msgspec
from attrs import frozen

from penncloud.platform.i18n import Listed, prefixed, split_advice, tr, with_advice
from penncloud.platform.i18n.encoding import decode_worded
from penncloud.services.base.findings import Finding
from penncloud.store.coordinator.cluster_records import PUBLIC, RecordReader
from penncloud.store.coordinator.machines import by_machine, machine_of
from penncloud.store.coordinator.messages import ClusterView, NodeInfo

_PREFIX: Final = PUBLIC + "floating/"
ADDRESS_RECORD: Final = _PREFIX + "address"
# The name of the machine follows.
REPORT_RECORD: Final = _PREFIX + "reports/"
STARTING: Final = "it is starting"
_DEAF: Final = with_advice(
    tr("VRRP does not arrive from the holder"), tr("allow multicast with IP protocol 112")
)


class FloatingAddress(msgspec.Struct, frozen=True):
    address: str
    prefix_length: int

    def __str__(self) -> str:
        return f"{self.address}/{self.prefix_length}"


class Fitness(IntEnum):
    """How well a machine can serve clients. The floating address goes to one of the fittest machines."""

    NO_WEB = 0
    WITHDRAWN = 1
    NO_MAIL = 2
    READY = 3


class MachineReport(msgspec.Struct, frozen=True):
    """An agent's latest report about `address`. It counts only while the agent runs.

    defect: why keepalived does not run there, with the remedy.
    problem: why its fitness is not READY.
    rivals: the other machines that say that they have the address, while this one has it.
    is_deaf: it stands back, because VRRP does not arrive from the holder.
    """

    address: str
    holds: bool = False
    defect: str = ""
    fitness: Fitness = Fitness.READY
    problem: str = ""
    rivals: list[str] = []
    is_deaf: bool = False


@frozen
class Floating:
    """The floating address, and the reports about it by machine."""

    setting: FloatingAddress
    reports: Mapping[str, MachineReport]


async def read_floating(records: RecordReader) -> Floating | None:
    """Return the floating address with its reports, or None if unset. Raises CallFailed, Unavailable."""
    found = await records.read_records(_PREFIX)
    if ADDRESS_RECORD not in found:
        return None
    setting = msgspec.json.decode(found[ADDRESS_RECORD].value, type=FloatingAddress)
    reports = {
        name.removeprefix(REPORT_RECORD): decode_worded(record.value, MachineReport)
        for name, record in found.items()
        if name.startswith(REPORT_RECORD)
    }
    current = {name: each for name, each in reports.items() if each.address == str(setting)}
    return Floating(setting, current)


def running_agents(nodes: Iterable[NodeInfo]) -> dict[str, NodeInfo]:
    """Return the agents among `nodes` that are not dead, by machine name."""
    return {
        machine_of(node): node for node in nodes if node.role == "agent" and node.state != "dead"
    }


@frozen
class Placement:
    """Where the floating address is. `reports` has each running machine, with None if it has not reported."""

    setting: FloatingAddress
    machines: Sequence[str]
    reports: Mapping[str, MachineReport | None]

    @property
    def holders(self) -> list[str]:
        return [name for name, each in self.reports.items() if each and each.holds]

    @property
    def holder(self) -> str | None:
        return next(iter(self.holders), None)

    @property
    def is_complete(self) -> bool:
        """Whether each running machine has said if it can take the address."""
        return all(each and each.problem != STARTING for each in self.reports.values())

    @property
    def is_hopeless(self) -> bool:
        return all(each and each.defect for each in self.reports.values())

    @property
    def sentence(self) -> str:
        return f"The floating address {self._whereabouts}."

    @property
    def _whereabouts(self) -> str:
        address, machines = self.setting, Listed.of(self.holders)
        return (
            tr("{address} is on {machines}", address=address, machines=machines)
            if self.holders
            else tr("{address} is on no machine", address=address)
        )

    def describe(self, machine: str) -> str:
        state, problem = self._state(machine)
        return f"{state}: {problem}" if problem else state

    def _state(self, machine: str) -> tuple[str, str]:
        if machine not in self.reports:
            return "down", ""
        report = self.reports[machine]
        if report is None:
            return "unable", tr("it has not reported")
        if report.holds:
            return "holder", report.problem
        if report.defect or report.problem:
            return "unable", report.defect or report.problem
        return "standby", _DEAF if report.is_deaf else ""

    def as_document(self) -> dict[str, object]:
        """Return the JSON document, whose keys scripts rely on."""
        states = {name: self._state(name) for name in self.machines}
        machines = [{"name": name, "state": x[0], "problem": x[1]} for name, x in states.items()]
        return {"address": str(self.setting), "holder": self.holder, "machines": machines}

    def findings(self) -> list[Finding]:
        subject, show = tr("floating address"), tr("see `penncloud address show`")
        if len(self.holders) == 1:
            found = [Finding("ok", subject, self._whereabouts)]
        else:
            found = [Finding("bad", subject, self._whereabouts, show, "holder")]
        for name, report in self.reports.items():
            state, problem = self._state(name)
            is_passing = report and (report.fitness == Fitness.WITHDRAWN or problem == STARTING)
            if problem and not is_passing:
                text, advice = split_advice(problem)
                start = tr("{name} cannot take it", name=name) if state == "unable" else name
                found.append(Finding("warn", subject, prefixed(start, text), advice or show, name))
        return found


class _Directory(RecordReader, Protocol):
    async def view(self) -> ClusterView: ...


async def read_placement(directory: _Directory) -> Placement | None:
    """Return where the floating address is, or None if the cloud has none. Raises Unavailable."""
    floating = await read_floating(directory)
    if floating is None:
        return None
    nodes = (await directory.view()).nodes
    machines = [each.name for each in by_machine(nodes)]
    running = running_agents(nodes)
    reports = {name: floating.reports.get(name) for name in machines if name in running}
    return Placement(floating.setting, machines, reports)
