"""Asks the machines for leftovers: earlier data that was set aside, and that no purge reaches."""

from __future__ import annotations

from typing import Final

from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr, trc
from penncloud.rpc.errors import RpcError
from penncloud.services.base.agents import call_agent
from penncloud.services.base.concurrency import gather
from penncloud.services.base.findings import Finding
from penncloud.services.cluster.agent_calls import Leftover, Leftovers, ListLeftovers
from penncloud.store.client.directory import ClusterView, NodeInfo
from penncloud.store.coordinator.machines import machine_of

SUBJECT: Final = trc("what is checked", "leftovers")
_TIMEOUT_S: Final = 5.0


@frozen
class LeftoverSurvey:
    """The leftovers by machine, and the machines that could not tell theirs."""

    found: dict[str, list[Leftover]]
    unchecked: list[str]

    def findings(self) -> list[Finding]:
        return [finding_of(x, machine) for machine, found in self.found.items() for x in found]


def finding_of(leftover: Leftover, machine: str) -> Finding:
    text = tr(
        "{path} on {machine} has {contents}",
        path=leftover.path,
        machine=machine,
        contents=leftover.contents,
    )
    advice = tr("delete it when you no longer need it, because no purge erases it")
    return Finding("warn", SUBJECT, text, advice, key=f"{machine}:{leftover.path}")


async def survey_leftovers(environment: Environment, view: ClusterView) -> LeftoverSurvey:
    survey = LeftoverSurvey({}, [])

    async def ask(agent: NodeInfo) -> list[Leftover] | None:
        if agent.state == "dead":
            return None
        try:
            answer = await call_agent(environment, agent, ListLeftovers(), Leftovers, _TIMEOUT_S)
        except RpcError:
            return None
        return answer.leftovers

    agents = [each for each in view.nodes if each.role == "agent"]
    for agent, found in zip(agents, await gather(map(ask, agents)), strict=True):
        if found is None:
            survey.unchecked.append(machine_of(agent))
        else:
            survey.found[machine_of(agent)] = found
    return survey
