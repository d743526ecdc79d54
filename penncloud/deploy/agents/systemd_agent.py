"""The agent of a host whose servers run under systemd: it forwards requests to `systemctl`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final, Protocol

from attrs import frozen

from penncloud.deploy.agent_client import (
    NOT_SUPERVISED,
    AddServer,
    RemoveServer,
    Servers,
    SupervisedServer,
)
from penncloud.deploy.agents.agent import HostAgent
from penncloud.deploy.data_directory.topology import ROLES
from penncloud.deploy.systemd_units import unit_name
from penncloud.platform.children.child import Child
from penncloud.platform.config import Agent, Cluster, Http, section
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.resources import worker_count
from penncloud.rpc.errors import CallFailed
from penncloud.rpc.protocol import RpcProtocol
from penncloud.services.cluster.agent_calls import Leftovers, ListLeftovers

SYSTEMCTL: Final = "/bin/systemctl"
# `systemctl stop` returns when the unit is down: longer than TimeoutStopSec of our units.
_TIMEOUT_S: Final = 40.0
_MAX_OUTPUT_BYTES: Final = 64 * 1024

_STATES: Final = {
    "active": "running",
    "reloading": "running",
    "activating": "waiting",
    "deactivating": "stopping",
}
_PROPERTIES: Final = "ActiveState,MainPID,NRestarts,Result,LoadState,ExecMainStatus"


class SystemctlError(PennCloudError):
    """`systemctl` failed. The text is its output."""


class Systemctl(Protocol):
    """Runs `systemctl ARGUMENTS` and returns its output. Raises SystemctlError."""

    async def __call__(self, *arguments: str) -> str: ...


def real_systemctl(reactor: Any, program: str = SYSTEMCTL) -> Systemctl:
    """Return a function that runs `program`. It kills a call that takes longer than `_TIMEOUT_S`."""

    async def systemctl(*arguments: str) -> str:
        child = Child(reactor)
        command = [program, "--no-ask-password", "--no-pager", *arguments]
        status = await child.run(command, {"LC_ALL": "C"}, _TIMEOUT_S)
        output = child.output[:_MAX_OUTPUT_BYTES].decode("utf-8", "replace") + status.output
        if status.exit_code != 0:
            raise SystemctlError(output.strip() or f"systemctl has ended with {status.cause}")
        return output.strip()

    return systemctl


@frozen
class Unit:
    """A server that runs as a systemd service. Methods raise SystemctlError."""

    id: str
    role: str
    systemctl: Systemctl
    has_workers: bool = False

    @property
    def name(self) -> str:
        return unit_name(self.role)

    async def start(self) -> None:
        """Start the server and wait until it is ready."""
        await self.systemctl("start", self.name)

    async def stop(self) -> None:
        """Stop the server, also if systemd was about to restart it."""
        await self.systemctl("stop", self.name)

    async def restart(self) -> None:
        """Restart the server, or reload it if it has workers, which then are replaced one by one."""
        await self.systemctl("reload-or-restart" if self.has_workers else "restart", self.name)

    async def describe(self) -> SupervisedServer:
        output = await self.systemctl("show", self.name, f"--property={_PROPERTIES}")
        properties = dict(line.partition("=")[::2] for line in output.splitlines())
        if properties.get("LoadState") == "not-found":
            raise SystemctlError(
                f"{self.name} is not installed; run `penncloud install --role {self.role}`"
            )
        result = properties.get("Result", "")
        status = properties.get("ExecMainStatus", "")
        return SupervisedServer(
            id=self.id,
            role=self.role,
            state=_STATES.get(properties.get("ActiveState", ""), "down"),
            pid=int(properties.get("MainPID") or 0) or None,
            deaths=int(properties.get("NRestarts") or 0),
            last_end="" if result in ("", "success") else f"{result} (status {status})",
        )


def units_in(document: Mapping[str, Any], systemctl: Systemctl) -> dict[str, Unit]:
    """Return the unit of each server (by id) in a host's configuration. Raises ConfigurationError.

    A section describes a server if it has the key `id`.
    """
    http = section(Http, document.get("http", {}), "[http]")
    units = {}
    for role in ROLES:
        node_id = document.get(role, {}).get("id", "")
        if node_id:
            has_workers = role == "http" and worker_count(http.workers) > 0
            units[node_id] = Unit(node_id, role, systemctl, has_workers)
    if not units:
        raise ConfigurationError("the configuration has no server: no section of a role has an id")
    return units


class SystemdAgent(HostAgent):
    """Manages the servers in `document`, the configuration of the host."""

    def __init__(
        self,
        environment: Environment,
        document: Mapping[str, Any],
        cluster: Cluster,
        config: Agent,
        systemctl: Systemctl,
    ) -> None:
        units = units_in(document, systemctl)
        super().__init__(
            environment,
            cluster,
            units,
            node_id=config.id,
            host=config.host,
            advertise=config.advertise,
            port=config.port,
        )
        # On a host that is configured by hand, no rollback or removal sets data aside.
        self.calls.on_call(ListLeftovers, lambda *_: Leftovers([]))
        self.calls.on_call(AddServer, self._refuse)
        self.calls.on_call(RemoveServer, self._refuse)

    async def stop(self) -> None:
        """Stop the agent. The servers keep running."""
        await super().stop()
        self.close_connections()

    def _refuse(self, connection: RpcProtocol, call: AddServer | RemoveServer) -> Servers:
        raise CallFailed(
            NOT_SUPERVISED,
            "systemd runs the servers of this host: use `penncloud install` and `systemctl` there",
        )
