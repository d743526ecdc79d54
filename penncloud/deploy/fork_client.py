"""The agent's side of the fork server (see `fork_server`)."""

from __future__ import annotations

import json
import os
import socket
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from twisted.internet.process import Process
from twisted.internet.protocol import ProcessProtocol
from twisted.internet.task import deferLater
from twisted.logger import Logger

from penncloud.deploy.layout import Layout
from penncloud.deploy.processes import server_launch, spawn
from penncloud.deploy.topology import Server
from penncloud.platform.config import Agent
from penncloud.platform.process import adopting_orphans
from penncloud.platform.python_children import python_command
from penncloud.platform.supervisor import (
    ChildProcess,
    Launch,
    ProcessExit,
    RestartPolicy,
    SupervisedProcess,
)

MODULE: Final = "penncloud.deploy.fork_server"
# Descriptor of the channel in the fork server, and its first message.
CHANNEL_FD: Final = 3
READY: Final = b"ready"
MAX_MESSAGE_BYTES: Final = 65536

_START_TIMEOUT_S: Final = 30.0
_POLL_S: Final = 0.02
# The agent waits for the answer, which takes some milliseconds.
_FORK_TIMEOUT_S: Final = 5.0
# For the command lines of servers, which contain two paths.
_PADDING: Final = " " * 4096


class ForkServer:
    """Starts Python modules in processes that the fork server creates. A `local_cluster.Launcher`.

    `spawnProcess` is that of IReactorProcess. While the fork server does not run, for example because it has
    been killed, it executes a new interpreter.
    """

    log = Logger()

    def __init__(self, reactor: Any, layout: Layout) -> None:
        self._reactor = reactor
        self._layout = layout
        self._channel: socket.socket | None = None
        self._is_ready = False
        self._process = SupervisedProcess(
            "fork-server", self._launch, reactor, RestartPolicy.of(Agent()), lambda _: None
        )

    async def start(self) -> None:
        """Start the fork server and wait until it is ready, or for _START_TIMEOUT_S."""
        self._process.start()
        deadline = self._reactor.seconds() + _START_TIMEOUT_S
        while not self._check_ready() and self._reactor.seconds() < deadline:
            await deferLater(self._reactor, _POLL_S)

    async def stop(self) -> None:
        await self._process.stop()

    def launch(self, server: Server) -> Launch:
        return server_launch(self, self._layout, server)

    def spawnProcess(
        self,
        protocol: ProcessProtocol,
        executable: str,
        arguments: Sequence[str],
        *,
        env: Mapping[str, str],
        path: str,
        childFDs: Mapping[int, int | str],
    ) -> Process:
        """Start `python -m MODULE ARGUMENTS`: the fork server calls the module's `main(ARGUMENTS)`.

        `env` and `path` must be those of the fork server.
        """
        return _ForkedProcess(
            self, self._reactor, executable, arguments, env, path, protocol, childFDs=childFDs
        )

    def fork(self, arguments: Sequence[str], descriptors: Sequence[int]) -> int | None:
        """Return the pid of a new process, or None if the fork server cannot create it."""
        if not self._check_ready() or self._channel is None:
            return None
        try:
            with adopting_orphans():
                request = json.dumps(arguments).encode()
                socket.send_fds(self._channel, [request], descriptors)
                return int(self._channel.recv(MAX_MESSAGE_BYTES))
        except (OSError, ValueError) as error:
            self.log.warn("the fork server does not answer: {error}", error=str(error))
            self._process.kill()
            return None

    def _launch(self, ended: Callable[[ProcessExit], None]) -> ChildProcess:
        if self._channel is not None:
            self._channel.close()
        self._is_ready = False
        self._channel, other = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._channel.settimeout(_FORK_TIMEOUT_S)
        with other:
            return spawn(
                self._reactor,
                self._layout,
                "fork-server",
                python_command(MODULE, str(os.getpid()), _PADDING),
                ended,
                descriptors={CHANNEL_FD: other.fileno()},
            )

    def _check_ready(self) -> bool:
        if not self._is_ready and self._channel is not None:
            try:
                message = self._channel.recv(MAX_MESSAGE_BYTES, socket.MSG_DONTWAIT)
            except OSError:
                return False
            self._is_ready = message == READY
        return self._is_ready


class _ForkedProcess(Process):
    """Process that is created by the fork server if possible, and by Twisted otherwise."""

    def __init__(self, fork_server: ForkServer, *arguments: Any, **options: Any) -> None:
        self._fork_server = fork_server
        super().__init__(*arguments, **options)

    def _trySpawnInsteadOfFork(self, *details: Any) -> bool:
        *_, command, _, descriptors = details
        fds = [descriptor for _, descriptor in sorted(descriptors["fdmap"].items())]
        pid = self._fork_server.fork(command, fds)
        if pid is None:
            return False
        self.pid, self.status = pid, -1
        return True
