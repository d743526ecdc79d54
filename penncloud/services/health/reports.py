"""Reads each server's metrics, readiness and release from its metrics port."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec
from attrs import frozen
from prometheus_client.parser import text_string_to_metric_families
from twisted.internet.defer import Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.error import ConnectError, ConnectingCancelledError, DNSLookupError
from twisted.web.client import Agent, RequestTransmissionFailed, ResponseFailed, readBody
from twisted.web.iweb import IAgentEndpointFactory
from zope.interface import implementer

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.releases import Release
from penncloud.rpc.endpoints import address_text, internal_endpoint
from penncloud.services.base.concurrency import gather
from penncloud.store.client.directory import NodeInfo
from penncloud.store.coordinator.machines import Machine, by_machine

TIMEOUT_S: Final = 5.0

_METRIC: Final = "penncloud_release_seconds"
# A firewall may drop the connections to metrics ports.
_PATIENCE_S: Final = 2.0


class ServerReport(msgspec.Struct, frozen=True):
    """Values from a server's metrics port.

    error: why the metrics could not be read, or "".
    not_ready: the reason that /readyz gives, or "".
    clock_offset_s: the server's clock minus the clock of this host.
    samples: the metrics by name, including labels.
    """

    id: str
    error: str = ""
    not_ready: str = ""
    clock_offset_s: float = 0.0
    samples: dict[str, float] = {}

    @property
    def version(self) -> str:
        return self.info("penncloud_build_info").get("version", "")

    def highest(self, name: str) -> float:
        """Return the highest value of a metric among the server's processes, or 0.0."""
        return max(self._of(name).values(), default=0.0)

    def info(self, name: str) -> Mapping[str, str]:
        """Return the labels of a metric, or nothing if the server does not have it."""
        for key in self._of(name):
            for family in text_string_to_metric_families(f"{key} 1\n"):
                return family.samples[0].labels
        return {}

    def _of(self, name: str) -> dict[str, float]:
        return {key: x for key, x in self.samples.items() if key.partition("{")[0] == name}


def parse_metrics(text: str) -> dict[str, float]:
    """Parse Prometheus's text format. Return values by name, including labels.

    The many metrics of caches are left out, because no check reads them.
    """
    samples = {}
    for line in text.splitlines():
        name, space, value = line.rpartition(" ")
        if space and not line.startswith(("#", "penncloud_cache_")):
            try:
                samples[name] = float(value)
            except ValueError:
                continue
    return samples


def is_running(node: NodeInfo) -> bool:
    return node.state in ("live", "suspected")


async def read_reports(environment: Environment, nodes: Iterable[NodeInfo]) -> list[ServerReport]:
    """Return a report for each running server that has a metrics port."""
    return await gather(_read(environment, x) for x in nodes if is_running(x) and x.metrics_port)


@implementer(IAgentEndpointFactory)
@frozen
class _MetricsEndpoint:
    """Connects HTTP requests to the metrics port of a server, with TLS if the cluster uses it."""

    _environment: Environment
    _node: NodeInfo

    def endpointForURI(self, uri: Any) -> Any:
        node = self._node
        return internal_endpoint(
            self._environment,
            node.host,
            node.metrics_port,
            TIMEOUT_S,
            (node.role,),
            any_version=True,
        )


async def _read(environment: Environment, node: NodeInfo) -> ServerReport:
    clock = environment.reactor
    agent = Agent.usingEndpointFactory(clock, _MetricsEndpoint(environment, node))
    url = f"http://{address_text(node.host, node.metrics_port)}"

    async def get(path: str) -> str:
        body = await readBody(await agent.request(b"GET", (url + path).encode()))
        return body.decode(errors="replace")

    try:
        began = environment.now()
        text = await Deferred.fromCoroutine(get("/metrics")).addTimeout(TIMEOUT_S, clock)
        ended = environment.now()
        ready = await Deferred.fromCoroutine(get("/readyz")).addTimeout(TIMEOUT_S, clock)
    except (ResponseFailed, RequestTransmissionFailed) as error:
        reason = error.reasons[0].getErrorMessage()
        return ServerReport(node.id, f"{url}: {reason or 'no response'}")
    except DeferredTimeout, ConnectingCancelledError:
        return ServerReport(node.id, f"{url}: no response")
    except (ConnectError, DNSLookupError, PennCloudError) as error:
        return ServerReport(node.id, f"{url}: {error}")
    samples = parse_metrics(text)
    # The server has read its clock at some moment of the request, so a slow answer is no wrong clock.
    time = samples.get("penncloud_clock_seconds", began)
    return ServerReport(
        node.id,
        not_ready="" if ready.strip() == "ready" else ready.strip(),
        clock_offset_s=time - min(max(time, began), ended),
        samples=samples,
    )


def machine_releases(
    nodes: Sequence[NodeInfo], reports: Mapping[str, ServerReport]
) -> dict[str, Release]:
    """Return the oldest release on each machine that has reported one. `reports` are by server id."""
    found = {}
    for machine in by_machine(nodes):
        own = [_release(reports[node.id]) for node in machine.nodes if node.id in reports]
        if known := [each for each in own if each.version]:
            found[machine.name] = min(known, key=lambda each: each.date)
    return found


def _release(report: ServerReport) -> Release:
    return Release(report.version, report.info(_METRIC).get("build", ""), report.highest(_METRIC))


async def read_releases(environment: Environment, nodes: Sequence[NodeInfo]) -> dict[str, Release]:
    """Return each machine's release, asking one server per machine. Slow machines are left out."""

    async def ask(machine: Machine) -> list[ServerReport]:
        live = [node for node in machine.nodes if node.state == "live" and node.metrics_port]
        reading = Deferred.fromCoroutine(read_reports(environment, live[:1]))
        return await reading.addTimeout(_PATIENCE_S, environment.reactor, lambda *_: [])

    answers = await gather(map(ask, by_machine(nodes)))
    return machine_releases(nodes, {each.id: each for answer in answers for each in answer})
