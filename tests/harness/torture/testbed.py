"""The cluster of a torture run: supervised server processes, and the faults that can be applied to them.

Each server has its own data directory and clock, and where possible its own host address.
"""

from __future__ import annotations

import os
import shutil
import signal
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, Literal

import tomli_w
from attrs import define, frozen
from twisted.internet.defer import gatherResults

from penncloud.deploy.agents.processes import CHILD_MODULE, ServerChild, server_arguments
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import Server
from penncloud.platform import config
from penncloud.platform.children.commands import python_command
from penncloud.platform.children.supervisor import (
    Launch,
    ProcessExit,
    RestartPolicy,
    SupervisedProcess,
)
from penncloud.platform.disks.plain_files import replace_file
from penncloud.platform.tls.authority import CertificateAuthority
from tests.harness.torture import clock_skew
from tests.harness.torture.network import LoopbackNetwork, Network
from tests.harness.torture.tmpfs import TmpfsDisks, unmount
from tests.processes.ports import free_ports

Role = Literal["coordinator", "storage"]

# Ports on separate hosts. If all servers share one host, free ports are used.
_PORTS: Final[dict[Role, int]] = {"coordinator": 8600, "storage": 8700}
# Like an agent's policy, with shorter delays.
_PACE: Final = RestartPolicy(
    restart_first_s=0.25, restart_longest_s=2.0, steady_s=10.0, stop_wait_s=10.0
)


@frozen
class Size:
    """Number of hosts of each kind."""

    coordinators: int = 3
    storages: int = 3
    clients: int = 3


@define(eq=False)
class ServerProcess:
    server: Server
    address: str
    process: SupervisedProcess


class Testbed:
    """`disks` None: disks cannot be filled. `clocks`: whether wall clocks can be set. `now` is the
    wall clock.

    All files are below `layout.root`. `remove` deletes everything except logs and configuration.
    """

    def __init__(
        self,
        reactor: Any,
        layout: Layout,
        network: Network,
        size: Size,
        *,
        now: Callable[[], float],
        disks: TmpfsDisks | None = None,
        clocks: bool = False,
        settings: Sequence[tuple[Role, str, Any]] = (),
        changed: Callable[[SupervisedProcess], None] = lambda _: None,
    ) -> None:
        self._reactor = reactor
        self._layout = layout
        self._network = network
        self._size = size
        self._authority = CertificateAuthority(layout.authority, now)
        self._disks = disks
        self._clocks = clocks
        self._settings = settings
        self._changed = changed
        self._cuts: Counter[tuple[str, str]] = Counter()
        self.servers: dict[str, ServerProcess] = {}
        self.clients = [f"client-{n + 1}" for n in range(size.clients)]
        self.auditor = "auditor"
        self.cluster = config.Cluster()

    # -- setup -----------------------------------------------------------------------------------

    def make(self) -> None:
        """Create hosts, directories and configuration.

        Raises ConfigurationError, NamespacesUnavailable, MountError.
        """
        self._layout.create()
        if not self._authority.exists:
            self._authority.init()
        servers = self._servers()
        addresses = {server.id: self._network.add(server.id) for server in servers}
        for name in (*self.clients, self.auditor):
            self._network.add(name)
            self.certify("http", name)
        self.cluster = config.Cluster(
            coordinators=[
                f"{addresses[server.id]}:{server.port}"
                for server in servers
                if server.role == "coordinator"
            ],
            tls_dir=str(self._layout.tls),
        )
        for server in servers:
            self.certify(server.role, server.id)
            self._configure(server, addresses[server.id])
            self.servers[server.id] = ServerProcess(
                server,
                addresses[server.id],
                SupervisedProcess(
                    server.id, self._launch(server), self._reactor, _PACE, self._changed
                ),
            )

    def certify(self, role: str, node_id: str) -> None:
        """Issue a certificate, without which other servers reject connections."""
        self._authority.ensure(self._layout.tls, role, node_id, ())

    def _servers(self) -> list[Server]:
        counts: dict[Role, int] = {
            "coordinator": self._size.coordinators,
            "storage": self._size.storages,
        }
        one_host = isinstance(self._network, LoopbackNetwork)
        servers = []
        for role, count in counts.items():
            first = free_ports(count) if one_host else 0
            for number in range(1, count + 1):
                port = first + number - 1 if one_host else _PORTS[role]
                servers.append(Server(role, f"{role}-{number}", port))
        return servers

    def _configure(self, server: Server, address: str) -> None:
        data = self._layout.data(server.id)
        keys: dict[str, Any] = {
            "id": server.id,
            "host": address,
            "port": server.port,
            "data_dir": str(data),
        }
        if server.role == "coordinator":
            keys["expect_storage"] = self._size.storages
        keys |= {key: value for role, key, value in self._settings if role == server.role}
        cluster = {
            "coordinators": self.cluster.coordinators,
            "tls_dir": self.cluster.tls_dir,
        }
        text = tomli_w.dumps({"cluster": cluster, server.role: keys})
        replace_file(self._layout.configuration(server.id), text.encode(), 0o600)
        unmount(data)
        shutil.rmtree(data, ignore_errors=True)
        data.mkdir(mode=0o700)
        if self._disks is not None and server.role == "storage":
            self._disks.add(data)
        if self._clocks:
            clock_skew.set_clock(self._clock(server.id), 0)

    def _launch(self, server: Server) -> Launch:
        variables, module = {}, CHILD_MODULE
        if self._clocks:
            variables = {clock_skew.VARIABLE: str(self._clock(server.id))}
            module = clock_skew.MODULE
        command_prefix = self._network.command_prefix(server.id)
        command = python_command(module, *server_arguments(self._layout, server))

        def launch(ended: Callable[[ProcessExit], None]) -> ServerChild:
            child = ServerChild(self._reactor, server.id, ended)
            child.spawn(
                [*command_prefix, *command],
                os.environ | variables,
                directory=str(self._layout.root),
            )
            return child

        return launch

    def _clock(self, server_id: str) -> Path:
        return self._layout.etc / f"{server_id}.clock"

    def start(self) -> None:
        """Start every server."""
        for server in self.servers.values():
            server.process.start()

    async def remove(self) -> None:
        """Kill all processes and remove namespaces and mounts. Can be called twice."""
        for server in self.servers.values():
            server.process.kill()
        await gatherResults([server.process.stop() for server in self.servers.values()])
        if self._disks is not None:
            self._disks.remove()
        self._network.remove()

    # -- hosts -----------------------------------------------------------------------------------

    def of(self, role: Role) -> list[str]:
        """Return the ids of all servers of one role."""
        return [name for name, server in self.servers.items() if server.server.role == role]

    def command_prefix(self, name: str) -> list[str]:
        """Return the prefix that makes a command run on the given host."""
        return self._network.command_prefix(name)

    def log(self, server_id: str) -> Path:
        return self._layout.log(server_id)

    def data(self, server_id: str) -> Path:
        return self._layout.data(server_id)

    # -- faults ----------------------------------------------------------------------------------

    async def kill(self, *server_ids: str) -> None:
        """Kill servers (SIGKILL) and wait for their end. They stay down until `restart`."""
        processes = [self.servers[server_id].process for server_id in server_ids]
        for process in processes:
            process.kill()
        await gatherResults([process.stop() for process in processes])

    def restart(self, server_id: str) -> None:
        self.servers[server_id].process.start()

    def pause(self, server_id: str) -> None:
        """Pause a server (SIGSTOP), if it runs."""
        self._signal(server_id, signal.SIGSTOP)

    def resume(self, server_id: str) -> None:
        self._signal(server_id, signal.SIGCONT)

    def _signal(self, server_id: str, number: signal.Signals) -> None:
        process = self.servers[server_id].process
        if process.state == "running" and process.pid is not None:
            # A server with a full disk may just have ended, and its supervisor does not know that yet.
            with suppress(ProcessLookupError):
                os.kill(process.pid, number)

    def cut(self, source: str, target: str) -> None:
        """Drop all packets from `source` to `target`. Each cut needs its own `mend`."""
        self._cuts[source, target] += 1
        if self._cuts[source, target] == 1:
            self._network.cut(source, target)

    def mend(self, source: str, target: str) -> None:
        self._cuts[source, target] -= 1
        if not self._cuts[source, target]:
            self._network.mend(source, target)

    def wipe(self, server_id: str) -> None:
        """Delete all data of a server that is down."""
        assert self.servers[server_id].process.state == "down"
        data = self._layout.data(server_id)
        for path in data.iterdir():
            if path.is_dir():
                shutil.rmtree(path)
            else:
                path.unlink()

    def fill_disk(self, server_id: str) -> None:
        assert self._disks is not None
        self._disks.shrink(self._layout.data(server_id))
        self._disks.fill(self._layout.data(server_id))

    def free_disk(self, server_id: str) -> None:
        assert self._disks is not None
        self._disks.free_disk(self._layout.data(server_id))

    def set_clock(self, server_id: str, ahead_s: int) -> None:
        assert self._clocks
        clock_skew.set_clock(self._clock(server_id), ahead_s)
