"""Single servers: configuration errors, and the order in which they are started."""

from __future__ import annotations

import json
import os
import socket
import subprocess
import time
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.disks.lockfile import DirectoryLock
from tests.certificates import TestAuthority
from tests.processes.cluster import RunningCluster
from tests.processes.ports import free_ports
from tests.processes.role_process import (
    ROLES,
    start_role,
    wait_for_exit,
    write_configuration,
)
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S

CLUSTER = {"coordinators": ["127.0.0.1:1"]}
WITH_DATA = ("coordinator", "storage")


class ConfigurationErrorTests(SynchronousTestCase):
    """Each error is a single line on stderr. The servers run in parallel to save time."""

    def setUp(self) -> None:
        self.directory = Path(self.mktemp()).absolute()
        self.directory.mkdir()

    def keys(self, role: str, **more: Any) -> dict[str, Any]:
        keys: dict[str, Any] = {"id": f"{role}-1", "port": free_ports(1), **more}
        if role in WITH_DATA:
            keys.setdefault("data_dir", str(self.directory / f"{role}-data"))
        return keys

    def start_all(
        self,
        roles: tuple[str, ...] = ROLES,
        cluster: dict[str, Any] = CLUSTER,
        *,
        is_forked: bool = True,
        **more: Any,
    ) -> dict[str, str]:
        """Start servers with invalid settings. Return the error message of each."""
        processes = {}
        for role in roles:
            path = self.directory / f"{role}.toml"
            write_configuration(path, role, self.keys(role, **more), cluster)
            processes[role] = start_role(
                role, ["--config", str(path)], self.directory, is_forked=is_forked
            )
        return {role: self.error_message(role, process) for role, process in processes.items()}

    def error_message(self, role: str, process: subprocess.Popen[bytes]) -> str:
        code, lines = wait_for_exit(process)
        self.assertEqual((code, len(lines)), (1, 1), f"{role}: {code}: {lines}")
        self.assertIn(role, lines[0])
        return lines[0]

    def test_unknown_key(self) -> None:
        """The message names the file, the section and the key."""
        for role, line in self.start_all(ROLES, is_forked=False, colour="blue").items():
            self.assertIn(f"{role}.toml: [{role}]", line)
            self.assertIn("colour", line)

    def test_wrong_type(self) -> None:
        for line in self.start_all(port="eighty").values():
            self.assertIn("port", line)

    def test_no_coordinators(self) -> None:
        for line in self.start_all(cluster={}).values():
            self.assertIn("coordinators", line)

    def test_unknown_option(self) -> None:
        processes = {role: start_role(role, ["--colour", "x"], self.directory) for role in ROLES}
        for role, process in processes.items():
            self.assertIn("colour", self.error_message(role, process))

    def test_port_taken(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as taken:
            port = taken.getsockname()[1]
            for line in self.start_all(ROLES, port=port).values():
                self.assertIn(f"cannot listen on 127.0.0.1:{port}: Address already in use", line)

    def test_invalid_address(self) -> None:
        """192.0.2.1 is not an address of this machine (RFC 5737)."""
        ca = TestAuthority(str(self.directory))
        for role in ROLES:
            ca.issue(role, f"{role}-1")
        cluster = {**CLUSTER, "tls_dir": str(ca.out)}
        for line in self.start_all(cluster=cluster, host="192.0.2.1").values():
            self.assertIn("192.0.2.1", line)

    def test_certificates(self) -> None:
        """Other addresses than loopback need a certificate, which must be that of the server."""
        for line in self.start_all(host="192.0.2.1").values():
            self.assertIn("tls_dir", line)
        ca = TestAuthority(str(self.directory))
        cluster = {**CLUSTER, "tls_dir": str(ca.out)}
        for role, line in self.start_all(cluster=cluster).items():
            self.assertRegex(line, f"(ca|{role}-1).pem: No such file")
        for role in ROLES:
            ca.issue("monitor", f"{role}-1")
        for role, line in self.start_all(cluster=cluster).items():
            self.assertIn(f"the certificate is for {role}-1 (monitor)", line)

    def test_data_directory_not_writable(self) -> None:
        """The data directory cannot be created below a file."""
        file = self.directory / "file"
        file.write_bytes(b"")
        for line in self.start_all(WITH_DATA, data_dir=str(file / "data")).values():
            self.assertIn(str(file / "data"), line)

    def test_data_directory_locked(self) -> None:
        """The message has the id of the process that uses the data directory."""
        used = self.directory / "used"
        lock = DirectoryLock(str(used))
        self.addCleanup(lock.release)
        for line in self.start_all(WITH_DATA, data_dir=str(used)).values():
            self.assertIn(f"{used}: in use by another process (pid {os.getpid()})", line)


@second_tier
class StartOrderTests(SynchronousTestCase):
    def test_coordinator_last(self) -> None:
        """All servers wait for the coordinator. They are configured with options only."""
        directory = Path(self.mktemp()).absolute()
        directory.mkdir()
        first = free_ports(len(ROLES))
        coordinator = f"127.0.0.1:{first}"
        for offset, role in reversed(list(enumerate(ROLES))):
            options = [
                f"--id={role}-1",
                f"--port={first + offset}",
                f"--cluster-coordinators={coordinator}",
            ]
            if role in WITH_DATA:
                options.append(f"--data-dir={directory / role}")
            if role == "coordinator":
                options.append("--expect-storage=1")
            process = start_role(role, options, directory, is_forked=False)
            self.addCleanup(process.communicate)
            self.addCleanup(process.kill)
        cluster = RunningCluster(str(directory))
        deadline = time.monotonic() + PATIENCE_S
        while True:
            status = cluster.command(
                ["status", "--json", "--coordinators", coordinator], expect=None
            )
            if status.returncode == 0:
                document = json.loads(status.stdout)
                live = {node["role"] for node in document["nodes"] if node["state"] == "live"}
                available = {tablet["state"] for tablet in document["tablets"]} == {"ok"}
                if available and live >= {"storage", "http", "smtp", "lb"}:
                    break
            self.assertLess(time.monotonic(), deadline, status)
            time.sleep(0.3)
