"""A real cluster for tests, started with `penncloud up --detach` on free ports.

    cluster = RunningCluster(self.mktemp())
    self.addCleanup(cluster.kill_all)
    cluster.start()
    cluster.url                         # http://localhost:PORT/
    cluster.document                    # cluster.json
    cluster.penncloud("kv", "get", ...) # run a command
    cluster.kill_all()
    cluster.start()                     # restart with the same data

All calls block.
"""

from __future__ import annotations

import contextlib
import json
import os
import select
import signal
import socket
import ssl
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from penncloud.deploy.agents.processes import find_orphans
from penncloud.deploy.data_directory import cluster_file
from penncloud.deploy.data_directory.cluster_file import ClusterFile
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.config import Coordinator
from tests import IS_MEASURED
from tests.processes.fork_parent import open_pidfd
from tests.processes.forked_python import start_python
from tests.processes.ports import free_base_port, port_options
from tests.waiting import PATIENCE_S

ROOT = Path(__file__).parent.parent.parent
# Options for tests that stop no storage server or coordinator. They take half the CPU time.
WITHOUT_REPLICAS = ("--coordinators=1", "--storage=1")
# Heartbeats are most of the work of an idle cloud. Tests with `DEFAULT_HEARTBEATS` have more of them.
TIMERS = {"heartbeat_ms": 250, "raft_heartbeat_ms": 250, "election_timeout_ms": 1000}
FEW_HEARTBEATS = tuple(f"--set=coordinator.{key}={TIMERS[key]}" for key in TIMERS)
DEFAULT_HEARTBEATS = tuple(f"--set=coordinator.{x}={getattr(Coordinator(), x)}" for x in TIMERS)
# Commands with the option --timeout, whose default can be too short on a busy machine.
_WITH_TIMEOUT = ("coordinator", "kv", "lb", "mail", "node", "status", "tablet", "user")
# Commands that may keep running as the agent. With --detach, they leave that to a child.
_STARTING = ("agent", "join", "setup", "up")
# `penncloud join` has no option for their number.
NO_WORKERS = """
try:
    from penncloud.deploy.data_directory import configuration
except ImportError:  # 0.5 and earlier
    from penncloud.deploy import configuration
configuration._MAX_WORKERS = 0
from penncloud.platform import resources
resources.MAX_AUTOMATIC_WORKERS = 0"""
_MAIN = "from penncloud.cli import main; main()"


def program_environment(code: Path = ROOT) -> dict[str, str]:
    """Return environment variables with which a process in any directory imports the code in `code`."""
    paths = [str(code), *filter(None, [os.environ.get("PYTHONPATH")])]
    return {**os.environ, "PYTHONPATH": os.pathsep.join(paths)}


class CommandFailed(AssertionError):
    """A command had an unexpected exit code. The text includes its output."""


class RunningCluster:
    """A cluster in `directory`. `options` are additional options of `penncloud up`."""

    before_start = ""  # Python code that `penncloud up` executes first
    test_settings: Sequence[str] = (
        # The default depends on the number of processors.
        "--set=http.workers=0",
        # Enough for a primary on each storage server.
        "--set=coordinator.initial_tablets=6",
    )

    def __init__(self, directory: str, options: Sequence[str] = ()) -> None:
        self.layout = Layout.at(directory)
        self._options = list(options)
        self._ports: list[str] = []
        # The files of the namespaces in which commands run, by their kind.
        self.namespaces: dict[str, str] = {}

    def start(self, stdin: bytes = b"") -> None:
        """Start the cluster and wait until it is ready."""
        for attempt in range(3):
            if not self._ports:
                self._ports = port_options(free_base_port())
            try:
                self._up(stdin)
            except CommandFailed as failed:
                # Another process may have taken a port in the meantime.
                if "already in use" not in str(failed) or attempt == 2:
                    raise
                self._ports = []
            else:
                return

    def _up(self, stdin: bytes) -> None:
        up = ["up", "--detach", f"--data={self.layout.root}", f"--timeout={PATIENCE_S}"]
        settings = list(self.test_settings)
        if not IS_MEASURED:
            settings += FEW_HEARTBEATS
            if set(WITHOUT_REPLICAS) <= set(self._options):
                settings.append("--set=coordinator.heartbeat_ms=500")
        arguments = [*up, *self._ports, *settings, *self._options]
        self.command(arguments, stdin, timeout_s=PATIENCE_S + 60, before=self.before_start)

    def invite(self) -> str:
        """Return a token with which a machine can join."""
        return self.penncloud("node", "invite").stdout.split()[-1].decode()

    def join(self, token: str, *options: str, expect: int | None = 0) -> str:
        """Join a cloud with this directory, on free ports unless `options` has others. Return the output."""
        ports = port_options(free_base_port())
        join = ["join", token, "--detach", "--no-systemd", f"--timeout={PATIENCE_S}", *ports]
        join += [f"--data={self.layout.root}", *options]
        done = self.command(join, expect=expect, timeout_s=2 * PATIENCE_S, before=NO_WORKERS)
        return (done.stdout + done.stderr).decode()

    def stop(self) -> None:
        self.command(["down", f"--data={self.layout.root}"], timeout_s=PATIENCE_S)

    # -- state -----------------------------------------------------------------------------------

    @property
    def document(self) -> ClusterFile:
        """The present content of cluster.json."""
        found = cluster_file.read(self.layout)
        assert found is not None, f"no cluster.json in {self.layout.root}"
        return found

    @property
    def url(self) -> str:
        """The URL of the load balancer."""
        return f"http://localhost:{self.document.lb[0].port}/"

    def tls_context(self, certificate: str = "admin") -> ssl.SSLContext:
        """Return a TLS context for internal ports, with the certificate of a server or the administrator."""
        tls = self.document.tls
        assert tls is not None, "this cluster does not use TLS"
        context = ssl.create_default_context(cafile=tls.ca)
        path = self.layout.tls / certificate
        context.load_cert_chain(f"{path}.pem", f"{path}.key")
        return context

    def pid(self, node_id: str) -> int:
        """Return the process id of a server."""
        pids = {entry.id: entry.pid for entry in self.document.servers}
        pid = pids[node_id]
        assert pid is not None, f"{node_id} was not started"
        return pid

    @property
    def status(self) -> dict[str, Any]:
        """The output of `penncloud status --json`."""
        found: dict[str, Any] = json.loads(self.penncloud("status", "--json").stdout)
        return found

    def state(self, node_id: str) -> str:
        """Return the state of a server in `penncloud status`."""
        states = {node["id"]: node["state"] for node in self.status["nodes"]}
        return str(states.get(node_id, "unknown"))

    def is_listening(self, node_id: str) -> bool:
        """Return whether a server accepts connections."""
        (server,) = (entry for entry in self.document.servers if entry.id == node_id)
        try:
            socket.create_connection((server.host, server.port)).close()
        except ConnectionRefusedError:
            return False
        return True

    # -- actions ---------------------------------------------------------------------------------

    def penncloud(
        self, *arguments: str, stdin: bytes = b"", expect: int | None = 0
    ) -> subprocess.CompletedProcess[bytes]:
        """Run a `penncloud` command on this cluster.

        Raises CommandFailed for another exit code than `expect`.
        """
        timeout = [f"--timeout={PATIENCE_S // 3}"] if arguments[0] in _WITH_TIMEOUT else []
        return self.command([*arguments, f"--data={self.layout.root}", *timeout], stdin, expect)

    def command(
        self,
        arguments: Sequence[str],
        stdin: bytes = b"",
        expect: int | None = 0,
        timeout_s: float = 180,
        *,
        prefix: Sequence[str] = (),
        before: str = "",
    ) -> subprocess.CompletedProcess[bytes]:
        """Run a `penncloud` command. `prefix` is a command that runs the rest of its arguments.

        With a prefix, the command runs in a new interpreter. Most others are forked. `before` is Python
        code that the process executes first.
        """
        # Benchmarks measure the memory of the agent, which a fork would change.
        is_forked = not IS_MEASURED or arguments[0] not in _STARTING
        program = ["-c", f"{before}\n{_MAIN}"] if before else ["-m", "penncloud.cli"]
        with start_python(
            [*program, *arguments],
            is_forked=is_forked,
            prefix=prefix,
            namespaces=self.namespaces,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=program_environment(),
        ) as process:
            try:
                streams = process.communicate(stdin, timeout_s)
            finally:
                process.kill()
        done = subprocess.CompletedProcess(arguments, process.returncode, *streams)
        if expect is not None and done.returncode != expect:
            output = (done.stdout + done.stderr).decode("utf-8", "replace")
            raise CommandFailed(f"penncloud {' '.join(arguments)}: {done.returncode}\n{output}")
        return done

    def kill(self, node_id: str) -> None:
        """Kill a server, and wait until its connections are closed. The agent restarts it."""
        pid = self.pid(node_id)
        process = open_pidfd(pid)
        os.kill(pid, signal.SIGKILL)
        poller = select.poll()
        poller.register(process, select.POLLIN)
        poller.poll(PATIENCE_S * 1000)
        os.close(process)

    def kill_all(self) -> None:
        """Kill the agent and all servers, and wait until they have ended."""
        if not self.layout.cluster_file.exists():
            return
        agent = self.document.agent.pid
        pids = [pid for pid in (agent,) if pid is not None and self._is_agent(pid)]
        deadline = time.monotonic() + PATIENCE_S
        while pids := [*pids, *find_orphans(self.layout)]:
            for pid in pids:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            assert time.monotonic() < deadline, f"cannot kill {pids}"
            pids = [pid for pid in pids[:1] if pid == agent and self._is_agent(pid)]
            time.sleep(0.02)

    def _is_agent(self, pid: int) -> bool:
        """Return whether `pid` is still the agent, because process ids are reused."""
        try:
            arguments = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
        except OSError:
            return False
        return bytes(self.layout.root) in (each.removeprefix(b"--data=") for each in arguments)
