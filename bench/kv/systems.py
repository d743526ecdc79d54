"""Starts each system on this machine and measures the resources of its servers."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
import urllib.request
from bisect import bisect_right
from itertools import count
from pathlib import Path
from typing import Protocol

import mmh3
from attrs import define, field

from tests.processes.ports import free_ports
from tests.waiting import PATIENCE_S

_HERE = Path(__file__).parent.parent.parent
_TWISTD = "from twisted.scripts.twistd import run; run()"
# The variants of PennCloud, with the options of their storage servers.
MODES = {
    "penncloud": [],
    "async": ["--cluster-replication=async"],
    "checkpoints": ["--checkpoint-writes=10"],
}


class SystemUnavailable(Exception):
    """A program is not installed or does not start."""


class System(Protocol):
    """A cluster with three copies. `start` returns when it accepts writes."""

    name: str
    servers: dict[str, Server]

    def start(self) -> None: ...

    def targets(self) -> tuple[list[str], list[tuple[int, int]]]:
        """Return server addresses, and (lo, index of address) per tablet (empty: use the first address)."""
        ...

    def leader(self) -> str:
        """Return the name of the server whose failure affects writes."""
        ...

    def stop(self) -> None: ...


@define(eq=False)
class Server:
    """One server process."""

    command: list[str]
    directory: Path
    process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        with (self.directory / "log").open("ab") as log:
            self.process = subprocess.Popen(
                self.command,
                cwd=self.directory,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                env={**os.environ, "PYTHONPATH": str(_HERE)},
            )

    def kill(self) -> None:
        if self.process is not None:
            self.process.send_signal(signal.SIGKILL)
            self.process.wait()

    def cpu_s(self) -> float:
        """Return the CPU seconds of this process and its finished children."""
        assert self.process is not None
        text = Path(f"/proc/{self.process.pid}/stat").read_text()
        fields = text.rpartition(")")[2].split()
        return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")

    def memory_mb(self, peak: bool) -> float:
        """Return the resident memory, now or at its peak."""
        assert self.process is not None
        wanted = "VmHWM" if peak else "VmRSS"
        for line in Path(f"/proc/{self.process.pid}/status").read_text().splitlines():
            if line.startswith(f"{wanted}:"):
                return int(line.split()[1]) / 1024
        raise SystemUnavailable(f"no {wanted} of {self.process.pid}")


def _ports(count: int) -> list[int]:
    first = free_ports(count)
    return list(range(first, first + count))


def _wait(what: str, ready: object, log: Path) -> None:
    deadline = time.monotonic() + PATIENCE_S
    assert callable(ready)
    while not ready():
        if time.monotonic() > deadline:
            tail = log.read_text("utf-8", "replace")[-2000:] if log.exists() else ""
            raise SystemUnavailable(f"{what} is not ready after {PATIENCE_S} s\n{tail}")
        time.sleep(0.1)


def _ask(port: int, request: bytes, until: bytes) -> bytes:
    """Return the reply to a request, or nothing if the server does not reply."""
    answer = b""
    with (
        contextlib.suppress(OSError),
        socket.create_connection(("127.0.0.1", port), timeout=2) as connection,
    ):
        connection.sendall(request)
        while until not in answer and (data := connection.recv(65_536)):
            answer += data
    return answer


def _leads(tablets: list[tuple[int, str]], index: int) -> bool:
    """Return whether the primary of a tablet answers reads. `tablets` has (lo, address) of each."""
    starts = [lo for lo, _ in tablets]
    rows = (b"%d" % number for number in count())
    row = next(r for r in rows if bisect_right(starts, mmh3.hash(r, 0, signed=False)) == index + 1)
    port = int(tablets[index][1].rpartition(":")[2])
    answer = _ask(port, b"GET;%b;v\r\n" % row, b"\r\n")
    return bool(answer) and not answer.startswith((b"-BUSY", b"-MOVED"))


@define(eq=False)
class _Cluster:
    root: Path
    servers: dict[str, Server] = field(factory=dict)

    def _add(self, name: str, command: list[str]) -> None:
        directory = self.root / name
        directory.mkdir(parents=True)
        self.servers[name] = Server(command, directory)

    def _start_all(self) -> None:
        for server in self.servers.values():
            server.start()

    def stop(self) -> None:
        for server in self.servers.values():
            server.kill()
        shutil.rmtree(self.root, ignore_errors=True)


@define(eq=False)
class PennCloud(_Cluster):
    """Three storage servers and three coordinators, as separate processes."""

    name: str = "penncloud"
    ports: dict[str, int] = field(factory=dict)
    metrics_ports: dict[str, int] = field(factory=dict)
    options: list[str] = field(factory=list)
    mode: str = "penncloud"
    # 0: as the configuration says.
    tablets: int = 0

    def start(self) -> None:
        names = [f"{role}-{n}" for role in ("coordinator", "storage") for n in (1, 2, 3)]
        ports = _ports(9)
        self.ports = dict(zip(names, ports[:6], strict=True))
        self.metrics_ports = dict(zip(names[3:], ports[6:], strict=True))
        coordinators = ",".join(self.coordinators())
        for name, port in self.ports.items():
            role = name.partition("-")[0]
            command = [sys.executable, "-c", _TWISTD, "-n", "--pidfile=", f"penncloud-{role}"]
            command += [f"--id={name}", f"--port={port}", f"--data-dir={self.root / name / 'data'}"]
            if role == "coordinator" and self.tablets:
                command.append(f"--initial-tablets={self.tablets}")
            if role == "storage":
                command += [f"--metrics-port={self.metrics_ports[name]}", *MODES[self.mode]]
            self._add(name, [*command, f"--cluster-coordinators={coordinators}", *self.options])
        self._start_all()
        self._served_map()

    def coordinators(self) -> list[str]:
        return [f"127.0.0.1:{port}" for name, port in self.ports.items() if name[0] == "c"]

    def checkpoints(self) -> float:
        """Return how many checkpoints a storage server has made, on average."""
        request = b"GET /metrics HTTP/1.0\r\n\r\n"
        pages = [_ask(port, request, b"\0") for port in self.metrics_ports.values()]
        counts = re.findall(rb"\npenncloud_lsm_checkpoints_total (\S+)", b"".join(pages))
        if not counts:
            raise SystemUnavailable(f"{self.name} does not report its checkpoints")
        return sum(map(float, counts)) / len(counts)

    def _served_map(self) -> list[tuple[int, str]]:
        """Wait for a map whose primaries all answer. On a busy machine, a failover can happen at any time."""
        tablets: list[tuple[int, str]] = []

        def serves() -> bool:
            tablets[:] = self._map()
            if not tablets or not all(address for _, address in tablets):
                return False
            return all(_leads(tablets, index) for index in range(len(tablets)))

        _wait("PennCloud", serves, self.root / "storage-1" / "log")
        return tablets

    def _map(self) -> list[tuple[int, str]]:
        """Return (lo, address of the primary) of each tablet."""
        for name, port in self.ports.items():
            if not name.startswith("coordinator"):
                continue
            answer = _ask(port, b"MAP\r\nWHERE;x;y\r\n", b"+AT")
            lines = answer.decode().split("\r\n")
            if lines[0].startswith("+MAP;"):
                rows = [line.split(";") for line in lines[1 : 1 + int(lines[0].split(";")[2])]]
                return sorted((int(row[1]), row[4]) for row in rows)
        return []

    def targets(self) -> tuple[list[str], list[tuple[int, int]]]:
        tablets = self._served_map()
        targets = sorted({address for _, address in tablets})
        return targets, [(lo, targets.index(address)) for lo, address in tablets]

    def leader(self) -> str:
        return self.primary_of(0)

    def primary_of(self, place: int) -> str:
        """Return the primary of the tablet that contains a hash."""
        address = [address for lo, address in self._map() if lo <= place][-1]
        port = int(address.rpartition(":")[2] or 0)
        return next((name for name, its in self.ports.items() if its == port), "")


@define(eq=False)
class Etcd(_Cluster):
    """Three members."""

    name = "etcd"
    clients: dict[str, int] = field(factory=dict)

    def start(self) -> None:
        if shutil.which("etcd") is None:
            raise SystemUnavailable("etcd (Debian: etcd-server) is not installed")
        names = [f"etcd-{n}" for n in (1, 2, 3)]
        ports = _ports(6)
        self.clients = dict(zip(names, ports[:3], strict=True))
        peers = dict(zip(names, ports[3:], strict=True))
        members = ",".join(f"{name}=http://127.0.0.1:{port}" for name, port in peers.items())
        for name in names:
            here, peer = f"http://127.0.0.1:{self.clients[name]}", f"http://127.0.0.1:{peers[name]}"
            command = ["etcd", f"--name={name}", f"--data-dir={self.root / name / 'data'}"]
            command += [f"--listen-client-urls={here}", f"--advertise-client-urls={here}"]
            command += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
            command += [f"--initial-cluster={members}", "--initial-cluster-state=new"]
            command += ["--quota-backend-bytes=8589934592", "--log-level=error"]
            self._add(name, command)
        self._start_all()
        _wait("etcd", self.leader, self.root / "etcd-1" / "log")

    def leader(self) -> str:
        for name, port in self.clients.items():
            url = f"http://127.0.0.1:{port}/v3/maintenance/status"
            with contextlib.suppress(OSError, ValueError):
                request = urllib.request.Request(url, data=b"{}", method="POST")
                with urllib.request.urlopen(request, timeout=2) as answer:
                    status = json.load(answer)
                if status.get("leader") == status["header"]["member_id"]:
                    return name
        return ""

    def targets(self) -> tuple[list[str], list[tuple[int, int]]]:
        _wait("etcd", self.leader, self.root / "etcd-1" / "log")
        return [f"127.0.0.1:{self.clients[self.leader()]}"], []


@define(eq=False)
class Redis(_Cluster):
    """A primary and two replicas that sync every write."""

    name = "redis"
    ports: list[int] = field(factory=list)

    def start(self) -> None:
        if shutil.which("redis-server") is None:
            raise SystemUnavailable("redis-server (Debian: redis-server) is not installed")
        self.ports = _ports(3)
        for number, port in enumerate(self.ports):
            command = ["redis-server", "--port", str(port), "--bind", "127.0.0.1", "--save", ""]
            command += ["--appendonly", "yes", "--appendfsync", "always", "--loglevel", "warning"]
            if number:
                command += ["--replicaof", f"127.0.0.1 {self.ports[0]}"]
            self._add(f"redis-{number + 1}", command)
        self._start_all()
        _wait("Redis", self._serves, self.root / "redis-1" / "log")

    def _serves(self) -> bool:
        request = b"SET ready 1\r\nWAIT 2 1000\r\n"
        return _ask(self.ports[0], request, b":") == b"+OK\r\n:2\r\n"

    def targets(self) -> tuple[list[str], list[tuple[int, int]]]:
        return [f"127.0.0.1:{self.ports[0]}"], []

    def leader(self) -> str:
        return "redis-1"


SYSTEMS: dict[str, type[PennCloud | Etcd | Redis]] = {
    **dict.fromkeys(MODES, PennCloud),
    "etcd": Etcd,
    "redis": Redis,
}
