"""Upgrade from the previous release, machine by machine, while the cloud is in use."""

from __future__ import annotations

import json
import os
import re
import ssl
import subprocess
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, TypeVar
from urllib.request import urlopen

import tomli_w
from twisted.trial.unittest import SynchronousTestCase

from tests.certificates import TestAuthority
from tests.compatibility.cloud import name_server
from tests.packaging.releases import PREVIOUS
from tests.processes.cluster import ROOT, TIMERS, RunningCluster
from tests.processes.ports import free_ports
from tests.processes.role_process import start_role
from tests.processes.upgrade_load import ATTEMPT_S, PASSWORD, STORE, Load
from tests.processes.user import RequestFailed, User
from tests.waiting import PATIENCE_S, wait_until

# Roles of each machine. They have the loopback addresses 127.0.0.1, 127.0.0.2 ...
MACHINES = (STORE, (*STORE, "http", "smtp", "lb"), (*STORE, "imap"))
MEMTABLE_BYTES = 128 * 1024

_Result = TypeVar("_Result")


class Machine:
    """The servers at one loopback address, with a common configuration file."""

    def __init__(
        self, number: int, directory: Path, cluster: dict[str, Any], ports: dict[str, int]
    ):
        self.address = f"127.0.0.{number}"
        self.ports = ports
        self.roles = MACHINES[number - 1]
        self._directory = directory / f"machine-{number}"
        self._directory.mkdir()
        self._tls = Path(cluster["tls_dir"])
        self._configuration = self._directory / "penncloud.toml"
        self._processes: list[subprocess.Popen[bytes]] = []
        sections: dict[str, dict[str, Any]] = {
            role: {"id": f"{role}-{number}", "host": self.address, "port": ports[role]}
            for role in self.roles
        }
        for role in STORE:
            sections[role]["data_dir"] = str(self._directory / role)
        sections["coordinator"] |= TIMERS | {"initial_tablets": len(MACHINES)}
        sections["storage"] |= {"memtable_bytes": MEMTABLE_BYTES, "metrics_port": ports["metrics"]}
        if "http" in self.roles:
            sections["http"]["workers"] = 0
            sections["smtp"]["resolver"] = f"127.0.0.1:{ports['dns']}"
        self._configuration.write_text(tomli_w.dumps({"cluster": cluster, **sections}))

    def start(self, code: Path) -> None:
        """Start all servers with the code in a directory."""
        self._processes = [
            start_role(role, ["--config", str(self._configuration)], self._directory, code=code)
            for role in self.roles
        ]

    def run(self, *arguments: str, code: Path = ROOT, expect: int | None = 0) -> str:
        """Run a command with the code in a directory, and return its output."""
        prefix = [] if code == ROOT else ["env", f"--chdir={code}", f"PYTHONPATH={code}"]
        options = [*arguments, "--config", str(self._configuration)]
        done = RunningCluster(str(self._directory)).command(options, expect=expect, prefix=prefix)
        return done.stdout.decode()

    def has_received_tablets(self) -> bool:
        context = ssl.create_default_context(cafile=self._tls / "ca.pem")
        context.load_cert_chain(self._tls / "admin.pem", self._tls / "admin.key")
        url = f"https://{self.address}:{self.ports['metrics']}/metrics"
        with urlopen(url, timeout=PATIENCE_S, context=context) as page:
            return bool(re.search(rb'transferred_bytes.*"received"} [1-9]', page.read()))

    def data_finding(self) -> str:
        """Return what `penncloud doctor` says about the version of the data."""
        findings = json.loads(self.run("doctor", "--json", expect=None))["findings"]
        return "".join(each["text"] for each in findings if each["subject"] == "data")

    def stop(self) -> None:
        for process in self._processes:
            process.terminate()
        for process in self._processes:
            process.communicate(timeout=PATIENCE_S)

    def kill(self) -> None:
        for process in self._processes:
            process.kill()
            process.communicate()


class UpgradeTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.directory = Path(self.mktemp()).absolute()
        self.directory.mkdir()
        self.authority = TestAuthority(str(self.directory))
        self.machines = self.create_machines()
        for machine in self.machines:
            self.addCleanup(machine.kill)

    def create_machines(self) -> list[Machine]:
        first_port = free_ports(20)
        names = (*MACHINES[1], "imap", "metrics")
        ports = {name: first_port + index for index, name in enumerate(names)}
        ports["dns"] = self.enterContext(name_server({}))
        numbers = range(1, len(MACHINES) + 1)
        cluster = {
            "coordinators": [f"127.0.0.{number}:{ports['coordinator']}" for number in numbers],
            "domain": "example.org",
            "tls_dir": str(self.authority.out),
        }
        for number in numbers:
            for role in MACHINES[number - 1]:
                self.authority.issue(role, f"{role}-{number}", f"127.0.0.{number}")
        self.authority.issue("admin", "admin")
        return [Machine(number, self.directory, cluster, ports) for number in numbers]

    def test_upgrade_under_load(self) -> None:
        """Requests continue after the upgrade of each machine, and no confirmed write is lost."""
        old, backups = PREVIOUS.source(), str(self.directory / "backups")
        for machine in self.machines:
            machine.start(old)
        first, second, third = self.machines
        url = f"http://{second.address}:{second.ports['lb']}"
        alice = User(url, "alice", timeout_s=ATTEMPT_S)
        self.retry(partial(alice.sign_up, PASSWORD))
        load = Load(alice, (second.address, second.ports["smtp"]))
        self.addCleanup(load.stop)
        self.wait_for_rounds(load)
        large: dict[str, bytes] = {}

        def upload_large() -> None:
            name, content = os.urandom(8).hex(), os.urandom(MEMTABLE_BYTES).hex().encode()
            alice.upload(name, content)
            large[name] = content

        def restart(machine: Machine, code: Path, *, misses_the_log: bool = False) -> None:
            machine.stop()
            for _ in range(8 if misses_the_log else 0):
                self.retry(upload_large)
            machine.start(code)
            self.wait_for_tablets()
            if misses_the_log:
                wait_until(machine.has_received_tablets, "no tablet was copied", PATIENCE_S, 1.0)
            self.wait_for_rounds(load)

        # A new server returns to old primaries, and then its upgrade goes back.
        restart(first, ROOT, misses_the_log=True)
        first.run("backup", backups)
        restart(first, old)
        restart(second, ROOT)
        restart(third, ROOT)
        # An old server returns to new primaries.
        restart(first, old, misses_the_log=True)
        first.run("backup", backups, code=old)
        self.assertRegex(first.data_finding(), "older release: storage-1$")
        restart(first, ROOT)
        self.assertIn("can be rolled back", second.data_finding())
        second.run("upgrade", "--finalize")
        wait_until(lambda: "the latest" in second.data_finding(), "not migrated", PATIENCE_S, 2.0)
        self.wait_for_rounds(load)
        load.stop()

        # Otherwise nothing would read the copies of the first machine.
        self.wait_for_tablets(primaries=len(MACHINES))
        first.run("backup", backups)
        self.assertEqual(first.run("backup", backups, "--verify").count(": ok"), 3)
        for name, content in large.items():
            self.assertEqual(self.retry(partial(alice.download, name)), content)
        confirmed = {str(number) for number in range(load.confirmed)}
        self.assertLessEqual(confirmed, set(self.retry(alice.chat_messages)))
        self.assertLessEqual(confirmed, set(self.retry(alice.inbox)))
        for name in load.files:
            content = self.retry(partial(alice.download, name))
            self.assertEqual(content, name.encode())

    def wait_for_tablets(self, primaries: int = 1) -> None:
        """Wait until all copies are complete, and at least so many servers are primaries."""
        tablets: list[dict[str, Any]] = []

        def are_ready() -> bool:
            status = json.loads(self.machines[0].run("status", "--json", expect=None) or "{}")
            tablets[:] = status.get("tablets", ())
            are_complete = all(each["state"] == "ok" for each in tablets)
            return are_complete and len({each["primary"] for each in tablets}) >= primaries

        wait_until(are_ready, lambda: str(tablets), PATIENCE_S, 2.0)

    def wait_for_rounds(self, load: Load) -> None:
        """Wait until rounds that have begun after this call are confirmed."""
        target = load.confirmed + 2
        wait_until(lambda: load.confirmed >= target, lambda: load.last_error, PATIENCE_S)

    def retry(self, request: Callable[[], _Result]) -> _Result:
        """Repeat a request until it succeeds, and return its result."""
        results: list[_Result] = []
        errors = [""]

        def done() -> bool:
            try:
                results.append(request())
            except RequestFailed as error:
                errors.append(str(error))
            return bool(results)

        wait_until(done, lambda: errors[-1], PATIENCE_S)
        return results[0]
