"""Three PostgreSQL servers with synchronous replication, managed by Patroni with etcd."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.request import urlopen

from tests.processes.ports import free_ports
from tests.processes.postgres import BINARIES
from tests.waiting import PATIENCE_S, wait_until

PROGRAMS = (shutil.which("patroni"), shutil.which("etcd"))
MISSING = "" if BINARIES and all(PROGRAMS) else "Patroni, etcd or PostgreSQL is not installed"
NODES = ("pg1", "pg2", "pg3")
# The shortest time that Patroni allows until a dead leader is replaced.
_TTL_S = 20


class PatroniCluster:
    """Runs until `stop`."""

    def __init__(self) -> None:
        self._directory = tempfile.mkdtemp(prefix="penncloud-patroni-")
        self._user = "postgres" if os.geteuid() == 0 else None
        if self._user:
            shutil.chown(self._directory, self._user)
        self._passfile = f"{self._directory}/passwords"
        Path(self._passfile).write_text("*:*:*:postgres:secret\n")
        Path(self._passfile).chmod(0o600)
        first = free_ports(10)
        self._etcd_port = first
        self._ports = dict(zip(NODES, range(first + 2, first + 5), strict=True))
        self._rest_ports = dict(zip(NODES, range(first + 5, first + 8), strict=True))
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        client, peer = (f"http://127.0.0.1:{port}" for port in (first, first + 1))
        self._start(
            "etcd",
            [
                *("etcd", "--data-dir", f"{self._directory}/etcd", "--name", "etcd"),
                *("--listen-client-urls", client, "--advertise-client-urls", client),
                *("--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer),
                *("--initial-cluster", f"etcd={peer}"),
            ],
        )
        for name in NODES:
            self.start_node(name)
        self._wait_until(lambda: len(self._members()) == 3, "no cluster")
        self._wait_until(self._has_standby, "no synchronous standby")

    @property
    def url(self) -> str:
        hosts = ",".join(f"127.0.0.1:{port}" for port in self._ports.values())
        return f"postgresql://postgres@{hosts}/postgres?passfile={self._passfile}"

    def _start(self, name: str, command: list[str]) -> None:
        with open(f"{self._directory}/{name}.log", "ab") as log:
            self._processes[name] = subprocess.Popen(
                command,
                # A server that inherits trial's pipe would keep trial from ending.
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self._directory,
                # Trial's workers set PYTHONPATH for their own version of Python.
                env={**os.environ, "PYTHONPATH": ""},
                user=self._user,
                start_new_session=True,
            )

    def start_node(self, name: str) -> None:
        """Start Patroni, which starts its PostgreSQL server."""
        file = Path(self._directory, f"{name}.json")
        file.write_text(json.dumps(self._configuration(name)))
        self._start(name, ["patroni", str(file)])

    def _configuration(self, name: str) -> dict[str, Any]:
        rest = f"127.0.0.1:{self._rest_ports[name]}"
        server = f"127.0.0.1:{self._ports[name]}"
        accounts = {
            "superuser": {"username": "postgres", "password": "secret"},
            "replication": {"username": "replicator", "password": "secret"},
        }
        return {
            "scope": "test",
            "name": name,
            "restapi": {"listen": rest, "connect_address": rest},
            "etcd3": {"host": f"127.0.0.1:{self._etcd_port}"},
            "bootstrap": {
                "dcs": {
                    "ttl": _TTL_S,
                    "loop_wait": 2,
                    "retry_timeout": 5,
                    "synchronous_mode": True,
                    "synchronous_mode_strict": True,
                    "postgresql": {"use_pg_rewind": True},
                },
                "initdb": [{"encoding": "UTF8"}, "data-checksums", "no-sync"],
            },
            "postgresql": {
                "listen": server,
                "connect_address": server,
                "data_dir": f"{self._directory}/{name}",
                "bin_dir": str(BINARIES[0]),
                "pgpass": f"{self._directory}/{name}.pgpass",
                "authentication": accounts,
                "parameters": {"unix_socket_directories": self._directory},
                "pg_hba": [
                    "host replication replicator 127.0.0.1/32 md5",
                    "host all all 127.0.0.1/32 md5",
                    "local all all trust",
                ],
            },
        }

    def _members(self) -> dict[str, str]:
        """Return the roles of the running servers."""
        for port in self._rest_ports.values():
            with contextlib.suppress(OSError), urlopen(f"http://127.0.0.1:{port}/cluster") as page:
                members = json.load(page)["members"]
                return {
                    each["name"]: each["role"] for each in members if each["state"] == "running"
                }
        return {}

    def _has_standby(self) -> bool:
        return "sync_standby" in self._members().values()

    @property
    def leader(self) -> str:
        return next((name for name, role in self._members().items() if role == "leader"), "")

    def kill_leader(self) -> str:
        """Kill the leader, and return its name."""
        # Patroni promotes no other server than the synchronous standby.
        self._wait_until(
            lambda: bool(self.leader) and self._has_standby(), "no leader with standby"
        )
        self.kill(name := self.leader)
        return name

    def wait_for_successor(self, killed: str) -> None:
        self._wait_until(lambda: self.leader not in ("", killed), f"no successor of {killed}")

    def _wait_until(self, condition: Callable[[], bool], problem: str) -> None:
        wait_until(condition, lambda: f"{problem}\n{self._log_ends()}", PATIENCE_S, look_s=0.5)

    def _log_ends(self) -> str:
        logs = sorted(Path(self._directory).glob("*.log"))
        return "".join(
            f"-- {log.name}\n{log.read_text('utf-8', 'replace')[-3000:]}" for log in logs
        )

    def kill(self, name: str) -> None:
        """Kill Patroni and its PostgreSQL server, as if the machine had lost power."""
        pidfile = Path(self._directory, name, "postmaster.pid")
        postmaster = int(pidfile.read_text("ascii").split()[0])
        children = Path(f"/proc/{postmaster}/task/{postmaster}/children").read_text("ascii")
        os.killpg(self._processes[name].pid, signal.SIGKILL)
        # A process that waits for the standby does not notice the end of the postmaster.
        for pid in (postmaster, *map(int, children.split())):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def stop(self) -> None:
        for name in NODES:
            with contextlib.suppress(OSError):
                self.kill(name)
        self._processes["etcd"].kill()
        for process in self._processes.values():
            process.wait()
        shutil.rmtree(self._directory, ignore_errors=True)
