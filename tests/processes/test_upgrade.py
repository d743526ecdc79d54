"""Upgrade from an earlier release, machine by machine, while the cloud is in use.

The archives have the code of releases, which runs with the present dependencies. `RELEASE` is the last one
whose data needs a migration. Replace `LAST_RELEASE` as docs/developing/releasing.md says.
"""

from __future__ import annotations

import json
import os
import smtplib
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from threading import Event
from typing import Any, TypeVar

from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.data_directory.configuration import to_toml
from tests.certificates import TestAuthority
from tests.long import IS_LONG
from tests.packaging.builds import unpacked
from tests.processes.cluster import ROOT, TIMERS, RunningCluster
from tests.processes.ports import free_ports
from tests.processes.role_process import start_role
from tests.processes.user import RequestFailed, User
from tests.waiting import PATIENCE_S, wait_until

RELEASE = Path(__file__).parent / "penncloud-0.3.0.tar.xz"
LAST_RELEASE = Path(__file__).parent / "penncloud-0.4.0.tar.xz"
PASSWORD = "alice's password"
STORE = ("coordinator", "storage")
# Roles of each machine. They have the loopback addresses 127.0.0.1, 127.0.0.2 ...
MACHINES = (STORE, (*STORE, "http", "smtp", "lb"), (*STORE, "imap"))
ATTEMPT_S = 5.0
# Between two rounds of requests.
PAUSE_S = 0 if IS_LONG else 0.3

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
        self._configuration = self._directory / "penncloud.toml"
        self._processes: list[subprocess.Popen[bytes]] = []
        sections: dict[str, dict[str, Any]] = {
            role: {"id": f"{role}-{number}", "host": self.address, "port": ports[role]}
            for role in self.roles
        }
        for role in STORE:
            sections[role]["data_dir"] = str(self._directory / role)
        sections["coordinator"] |= TIMERS
        if "http" in self.roles:
            sections["http"]["workers"] = 0
        self._configuration.write_text(to_toml({"cluster": cluster, **sections}))

    def start(self, code: Path) -> None:
        """Start all servers with the code in a directory."""
        self._processes = [
            start_role(role, ["--config", str(self._configuration)], self._directory, code=code)
            for role in self.roles
        ]

    def data_finding(self) -> str:
        """Return what `penncloud doctor` says about the version of the data."""
        options = ["doctor", "--json", "--config", str(self._configuration)]
        output = RunningCluster(str(self._directory)).command(options, expect=None).stdout
        findings = json.loads(output)["findings"]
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


class Load:
    """Posts chat messages, uploads files and sends mail to alice, until it is stopped.

    `confirmed` is the number of completed rounds. Messages contain the number of their round, and `files` has
    the names of the uploaded files. Requests are repeated until they succeed.
    """

    def __init__(self, alice: User, mail_server: tuple[str, int]) -> None:
        self.confirmed = 0
        self.files: list[str] = []
        self.last_error = ""
        self._alice = alice
        self._mail_server = mail_server
        self._is_stopped = Event()
        self._thread = ThreadPoolExecutor(1)
        self._running = self._thread.submit(self._run)

    def stop(self) -> None:
        self._is_stopped.set()
        self._thread.shutdown()
        self._running.result()

    def _run(self) -> None:
        while not self._is_stopped.wait(PAUSE_S):
            text = str(self.confirmed)
            steps = (
                partial(self._alice.post_chat, text, os.urandom(16).hex()),
                self._upload,
                partial(self._send_mail, text),
            )
            if all(self._repeat(step) for step in steps):
                self.confirmed += 1

    def _repeat(self, step: Callable[[], object]) -> bool:
        """Repeat a step until it is confirmed. Return False if the load was stopped before."""
        while not self._is_stopped.is_set():
            try:
                step()
            except (RequestFailed, OSError, smtplib.SMTPException) as error:
                self.last_error = str(error)
                self._is_stopped.wait(0.05)
            else:
                return True
        return False

    def _upload(self) -> None:
        # Another name for each attempt, because a file may exist although its upload was not confirmed.
        name = os.urandom(8).hex()
        self._alice.upload(name, name.encode())
        self.files.append(name)

    def _send_mail(self, subject: str) -> None:
        with smtplib.SMTP(*self._mail_server, timeout=ATTEMPT_S) as client:
            text = f"Subject: {subject}\r\n\r\nhello\r\n"
            client.sendmail("x@example.com", ["alice@example.org"], text)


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
        ports = {role: first_port + index for index, role in enumerate((*MACHINES[1], "imap"))}
        numbers = range(1, len(MACHINES) + 1)
        cluster = {
            "coordinators": [f"127.0.0.{number}:{ports['coordinator']}" for number in numbers],
            "domain": "example.org",
            "tls_dir": str(self.authority.out),
        }
        for number in numbers:
            for role in MACHINES[number - 1]:
                self.authority.issue(role, f"{role}-{number}")
        self.authority.issue("admin", "admin")
        return [Machine(number, self.directory, cluster, ports) for number in numbers]

    def test_upgrade_under_load(self) -> None:
        """Requests continue after the upgrade of each machine, and no confirmed write is lost."""
        for machine in self.machines:
            machine.start(unpacked(RELEASE))
        second = self.machines[1]
        url = f"http://{second.address}:{second.ports['lb']}"
        alice = User(url, "alice", timeout_s=ATTEMPT_S)
        self.retry(partial(alice.sign_up, PASSWORD))
        load = Load(alice, (second.address, second.ports["smtp"]))
        self.addCleanup(load.stop)
        self.wait_for_rounds(load)
        for machine in self.machines:
            if "imap" in machine.roles:
                # The only frontend is upgraded by now, and could migrate.
                self.assertRegex(machine.data_finding(), "version 0; .* older release: .*imap-3")
            machine.stop()
            machine.start(ROOT)
            self.wait_for_rounds(load)
        wait_until(lambda: "the latest" in second.data_finding(), "not migrated", PATIENCE_S, 2.0)
        load.stop()

        confirmed = {str(number) for number in range(load.confirmed)}
        self.assertLessEqual(confirmed, set(self.retry(alice.chat_messages)))
        self.assertLessEqual(confirmed, set(self.retry(alice.inbox)))
        for name in load.files:
            content = self.retry(partial(alice.download, name))
            self.assertEqual(content, name.encode())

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
