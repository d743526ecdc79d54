"""Server processes of a local cluster: start them, and end those that an earlier agent has left."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from twisted.internet.error import ProcessDone, ProcessExitedAlready, ProcessTerminated
from twisted.internet.protocol import ProcessProtocol
from twisted.internet.task import deferLater
from twisted.logger import Logger
from twisted.python.failure import Failure

from penncloud.deploy.layout import Layout
from penncloud.deploy.topology import Server
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.python_children import child_environment, python_command
from penncloud.platform.supervisor import ChildProcess, Launch, ProcessExit, Signal

CHILD_MODULE: Final = "penncloud.deploy.child"
WORKER_MODULE: Final = "penncloud.taps.http_worker"
# Size of the end of a process's output that is kept to explain why it ended.
_OUTPUT_BYTES: Final = 4096

_POLL_S: Final = 0.05
# A killed process ends at once, unless it is blocked in disk I/O.
_KILL_TIMEOUT_S: Final = 5.0

_log = Logger()


# -- starting ----------------------------------------------------------------------------------------


class _ServerProtocol(ProcessProtocol):
    def __init__(self, node_id: str, ended: Callable[[ProcessExit], None]) -> None:
        self._id = node_id
        self._ended = ended
        self._output = b""

    def outReceived(self, data: bytes) -> None:
        self._output = (self._output + data)[-_OUTPUT_BYTES:]

    def errReceived(self, data: bytes) -> None:
        self.outReceived(data)
        text = data[-_OUTPUT_BYTES:].decode("utf-8", "replace").rstrip()
        _log.warn("{id} stderr: {text}", id=self._id, text=text)

    def processEnded(self, reason: Failure) -> None:
        result = reason.value
        assert isinstance(result, ProcessDone | ProcessTerminated)
        output = self._output.decode("utf-8", "replace")
        self._ended(ProcessExit(result.exitCode, result.signal, output))


class _ServerProcess:
    """Implements `ChildProcess` with a Twisted process transport."""

    def __init__(self, transport: Any) -> None:
        self._transport = transport
        self.pid: int = transport.pid

    def signal(self, name: Signal) -> None:
        with contextlib.suppress(ProcessExitedAlready):
            self._transport.signalProcess(name)


def spawn(
    reactor: Any,
    layout: Layout,
    node_id: str,
    command: Sequence[str],
    ended: Callable[[ProcessExit], None],
    *,
    variables: Mapping[str, str] = {},
    descriptors: Mapping[int, int] = {},
) -> ChildProcess:
    """Start a process in the data directory.

    variables: additional environment variables.
    descriptors: additional file descriptors that the process inherits, by their number in it.
    """
    stdin = os.open(os.devnull, os.O_RDONLY | os.O_CLOEXEC)
    try:
        transport = reactor.spawnProcess(
            _ServerProtocol(node_id, ended),
            command[0],
            command,
            env={**child_environment(os.environ), **variables},
            path=str(layout.root),
            childFDs={0: stdin, 1: "r", 2: "r", **descriptors},
        )
    finally:
        os.close(stdin)
    return _ServerProcess(transport)


def server_launch(
    reactor: Any,
    layout: Layout,
    server: Server,
    *,
    prefix: Sequence[str] = (),
    variables: Mapping[str, str] = {},
    module: str = CHILD_MODULE,
) -> Launch:
    """Return a function that starts the process of `server`.

    reactor: implements IReactorProcess.
    prefix: a command that executes the rest of its arguments, such as `ip netns exec NAME`.
    variables: additional environment variables.
    module: the main program, with the arguments of `penncloud.deploy.child`.
    """

    def launch(ended: Callable[[ProcessExit], None]) -> ChildProcess:
        arguments = [
            *prefix,
            *python_command(module),
            str(os.getpid()),
            str(layout.log(server.id)),
            f"penncloud-{server.role}",
            "--config",
            str(layout.configuration(server.id)),
        ]
        return spawn(reactor, layout, server.id, arguments, ended, variables=variables)

    return launch


# -- orphans -----------------------------------------------------------------------------------------


def find_orphans(layout: Layout, proc: Path = Path("/proc")) -> list[int]:
    """Return the pids of server and worker processes that use this data directory.

    They are recognized by their command line, which contains the path of their configuration file.
    """
    programs = {CHILD_MODULE.encode(), WORKER_MODULE.encode()}
    etc = f"{layout.etc}{os.sep}".encode()
    found = []
    for entry in proc.iterdir():
        if not entry.name.isdecimal() or int(entry.name) == os.getpid():
            continue
        try:
            arguments = (entry / "cmdline").read_bytes().split(b"\0")
        except OSError:
            continue  # The process has ended, or belongs to another user.
        if programs & set(arguments) and any(part.startswith(etc) for part in arguments):
            found.append(int(entry.name))
    return found


async def end_orphans(layout: Layout, clock: Any, timeout_s: float) -> int:
    """Wait until the processes of an earlier agent have ended, and return their number.

    The kernel sends them SIGTERM when their agent dies. They still hold their ports until they have ended.
    Kills them after `timeout_s`. Raises ConfigurationError if that fails.
    """
    orphans = find_orphans(layout)
    if orphans:
        _log.warn("waiting for processes of an earlier agent: {pids}", pids=orphans)
    if not await _wait_for_end(layout, clock, timeout_s):
        for pid in find_orphans(layout):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        if not await _wait_for_end(layout, clock, _KILL_TIMEOUT_S):
            raise ConfigurationError(
                f"cannot end processes of an earlier agent: {find_orphans(layout)}"
            )
    return len(orphans)


async def _wait_for_end(layout: Layout, clock: Any, timeout_s: float) -> bool:
    deadline = clock.seconds() + timeout_s
    while find_orphans(layout):
        if clock.seconds() >= deadline:
            return False
        await deferLater(clock, _POLL_S)
    return True
