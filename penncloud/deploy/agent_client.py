"""Client of the agents, which start and stop the servers of their hosts, and its messages.

The coordinators know the address of each server's agent. If none of them answers, perhaps because it
is the one to be started, the client uses the last known addresses and those that the caller knows.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec
from twisted.internet.defer import Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout

from penncloud.platform.config import parse_address
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.rpc.client import RpcClient
from penncloud.rpc.errors import CallFailed, CallTimedOut, Disconnected, RpcError
from penncloud.store.client.connect import started
from penncloud.store.client.directory import NoSuchNode, ServerDirectory
from penncloud.store.table import Unavailable

# Longer than an agent waits for a server to stop before it kills it.
CALL_TIMEOUT_S: Final = 30.0
CONNECT_TIMEOUT_S: Final = 3.0

NO_SUCH_SERVER: Final = "NO_SUCH_SERVER"
# Error code of an agent whose servers are started by systemd.
NOT_SUPERVISED: Final = "NOT_SUPERVISED"


class StartServer(msgspec.Struct, tag="agent-start", frozen=True):
    """Call: start a server, unless it is already running."""

    id: str


class StopServer(msgspec.Struct, tag="agent-stop", frozen=True):
    """Call: stop a server until it is started again. Answered when it has stopped."""

    id: str


class RestartServer(msgspec.Struct, tag="agent-restart", frozen=True):
    """Call: stop and start a server. Answered when it has been started."""

    id: str


class RenewCertificates(msgspec.Struct, tag="renew-certificates", frozen=True):
    """Call: bring the machine's certificates up to date with the authority; the response is Servers."""


class AddServer(msgspec.Struct, tag="agent-add", frozen=True):
    """Call: configure and start another server of this role. Only storage servers can be added.

    Errors: WRONG_ROLE, NOT_POSSIBLE (for example no free port), NOT_SUPERVISED.
    """

    role: str


class RemoveServer(msgspec.Struct, tag="agent-remove", frozen=True):
    """Call: stop a server and remove it from the agent's configuration. Its data remains on the disk.

    Answered when it has stopped. Errors: NO_SUCH_SERVER, WRONG_ROLE, NOT_SUPERVISED.
    """

    id: str


class ListServers(msgspec.Struct, tag="agent-list", frozen=True):
    """Call: list the servers of the agent."""


class SupervisedServer(msgspec.Struct, frozen=True):
    """State of a server: "down", "running", "waiting" (for the next start) or "stopping"."""

    id: str
    role: str
    state: str
    pid: int | None
    deaths: int  # unexpected ends since it last ran for a while
    last_end: str  # reason of the last end, or ""


class Servers(msgspec.Struct, tag="agent-servers", frozen=True):
    """Response to all agent calls. Except for ListServers, it contains only the affected server."""

    servers: list[SupervisedServer]


Action = StartServer | StopServer | RestartServer | RemoveServer


class AgentUnreachable(PennCloudError):
    """None of the agents that might supervise the server responds."""

    retryable = True


class AgentControl:
    """Starts, stops, adds and removes servers.

    `fallback` are addresses (host:port) of agents to call if the coordinators do not tell the right one.
    """

    def __init__(
        self, environment: Environment, directory: ServerDirectory, fallback: Sequence[str] = ()
    ) -> None:
        self._environment = environment
        self._directory = directory
        self._fallback = [address for address in fallback if address]
        self._agents: dict[str, str] = {}
        self._busy_until_s: dict[str, float] = {}

    async def start(self, node_id: str) -> None:
        """Start a server and wait until its process runs. Raises NoSuchNode, AgentUnreachable."""
        await self._act(StartServer(node_id))

    async def stop(self, node_id: str) -> None:
        """Stop a server until it is started again, and wait until its process has ended."""
        await self._act(StopServer(node_id))

    async def restart(self, node_id: str) -> None:
        """Restart a server and wait until its new process runs."""
        await self._act(RestartServer(node_id))

    async def remove(self, node_id: str) -> None:
        """Stop a server and remove it from its agent. Its data remains.

        Raises NoSuchNode, AgentUnreachable, CallFailed.
        """
        await self._act(RemoveServer(node_id))

    async def add(self, role: str) -> SupervisedServer:
        """Add and start a server through the first of the configured agents that responds.

        Raises AgentUnreachable, CallFailed.
        """
        failures = []
        for agent in self._fallback:
            try:
                [server] = (await self._call(agent, AddServer(role))).servers
            except (CallTimedOut, Disconnected) as error:
                failures.append(f"the agent at {agent}: {error}")
            else:
                return server
        raise AgentUnreachable("; ".join(failures) or "no agent is known")

    async def servers(self, agent: str) -> list[SupervisedServer]:
        """Return the servers of the agent at host:port."""
        return (await self._call(agent, ListServers())).servers

    async def _act(self, action: Action) -> None:
        failures = []
        for agent in await self._agents_of(action.id):
            try:
                await self._call(agent, action)
            except CallFailed as error:
                if error.code != NO_SUCH_SERVER:
                    raise
            except RpcError as error:
                failures.append(f"the agent at {agent}: {error}")
            else:
                return
        if failures:
            raise AgentUnreachable(f"{action.id}: {'; '.join(failures)}")
        raise NoSuchNode(f"no reachable agent has a server {action.id}")

    async def _agents_of(self, node_id: str) -> list[str]:
        """Return the addresses of the agents that may supervise a server, the most likely first."""
        viewing = Deferred.fromCoroutine(self._directory.view())
        if self._fallback or self._agents:
            viewing.addTimeout(CONNECT_TIMEOUT_S, self._environment.reactor)
        try:
            view = await viewing
        except Unavailable, DeferredTimeout:
            last_known = [self._agents[node_id]] if node_id in self._agents else []
            others = [*self._fallback, *self._agents.values()]
            return list(dict.fromkeys(last_known + others))
        self._agents = {node.id: node.agent for node in view.nodes if node.agent}
        if node_id in self._agents:
            return [self._agents[node_id]]
        # The coordinators do not know a server that has never registered.
        return list(dict.fromkeys([*self._fallback, *self._agents.values()]))

    async def _call(self, agent: str, call: Action | AddServer | ListServers) -> Servers:
        host, port = parse_address(agent)
        clock = self._environment.reactor
        wait_s = max(CONNECT_TIMEOUT_S, self._busy_until_s.get(agent, 0.0) - clock.seconds())
        async with started(RpcClient(self._environment, host, port, roles=("agent",))) as client:
            connection = await client.when_connected(wait_s)
            answer = await connection.call(call, Servers, CALL_TIMEOUT_S)
        if isinstance(call, StartServer | RestartServer):
            # In a single process, a starting server keeps the agent from answering.
            self._busy_until_s[agent] = clock.seconds() + CALL_TIMEOUT_S
        return answer
