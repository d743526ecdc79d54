"""Upgrade of three machines that each run all servers, as docs/running/upgrade.md describes it."""

from __future__ import annotations

import imaplib
import itertools
import json
import re
import ssl
import subprocess
from collections import Counter
from functools import partial
from pathlib import Path

import tomli_w
from twisted.trial.unittest import SynchronousTestCase

from tests.certificates import TestAuthority
from tests.compatibility.cloud import name_server
from tests.disasters import disaster
from tests.long import IS_LONG
from tests.packaging.releases import PREVIOUS, RELEASES
from tests.processes import postgres
from tests.processes.cluster import ROOT, TIMERS, RunningCluster
from tests.processes.ports import free_ports
from tests.processes.role_process import start_role
from tests.processes.upgrade_load import ATTEMPT_S, PASSWORD, STORE, Load, retry
from tests.processes.user import GENERAL_CHAT, User
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

ROLES = (*STORE, "http", "smtp", "imap", "lb")
ADDRESSES = ("127.0.0.1", "127.0.0.2", "127.0.0.3")
_INTERNAL_ERROR = re.compile(r".*(?:#critical\]|Unhandled [Ee]rror|Traceback \(most recent).*")


class Host:
    def __init__(self, number, directory, authority, ports, store_url):
        self.directory = directory / f"machine-{number}"
        self.directory.mkdir()
        self._options = ["--config", str(self.directory / "penncloud.toml")]
        self._processes = []
        sections = {
            "cluster": {
                "coordinators": [f"{address}:{ports['coordinator']}" for address in ADDRESSES],
                "domain": "example.org",
                "tls_dir": str(authority.out),
            }
        }
        self._roles = ROLES
        if store_url:
            self._roles = [each for each in ROLES if each not in STORE]
            sections["store"] = {"url": store_url}
            del sections["cluster"]["coordinators"]
        for role in self._roles:
            own = authority.issue(role, f"{role}-{number}")
            sections[role] = {
                "id": f"{role}-{number}",
                "host": ADDRESSES[number - 1],
                "port": ports[role],
                "metrics_port": ports[role] + 10,
            }
            if role in STORE:
                sections[role]["data_dir"] = str(self.directory / role)
            if role == "imap":
                sections[role] |= {"tls_cert": own.certificate, "tls_key": own.key}
            if role == "coordinator":
                sections[role] |= TIMERS
        sections["http"] |= {"workers": 0, "host_names": list(ADDRESSES)}
        sections["smtp"]["resolver"] = f"127.0.0.1:{ports['dns']}"
        sections["lb"]["imap_port"] = ports["balanced imap"]
        (self.directory / "penncloud.toml").write_text(tomli_w.dumps(sections))

    def start(self, code):
        self._processes = [
            start_role(x, self._options, self.directory, code=code) for x in self._roles
        ]

    def stop(self, end=subprocess.Popen.terminate):
        for process in self._processes:
            end(process)
        while self._processes:
            self._processes.pop().communicate(timeout=PATIENCE_S)

    def run(self, *arguments, expect=0):
        cluster = RunningCluster(str(self.directory))
        return cluster.command([*arguments, *self._options], expect=expect).stdout

    def findings(self):
        return json.loads(self.run("doctor", "--json", expect=None))["findings"]


class SpreadLoad(Load):
    """Sends each attempt to the next machine, as clients do whose cloud has an address for each."""

    def __init__(self, alice, ports, chat_path):
        self._ports = ports
        self._addresses = itertools.cycle(ADDRESSES * 2 + ADDRESSES[:1])
        super().__init__(alice, (ADDRESSES[0], ports["smtp"]), chat_path)

    def _repeat(self, step):
        def at_next_machine():
            address = next(self._addresses)
            self._alice.url = f"http://{address}:{self._ports['lb']}"
            self._mail_server = address, self._ports["smtp"]
            step()

        return super()._repeat(at_next_machine)


@disaster
class ClusterCase(SynchronousTestCase):
    store_url = ""
    # The findings of `penncloud doctor` that have to be in order before the next machine is upgraded.
    awaited = frozenset({"servers", "coordinators", "tablets", "machines"})

    def setUp(self):
        directory = Path(self.mktemp()).absolute()
        directory.mkdir()
        authority = TestAuthority(str(directory))
        authority.issue("admin", "admin")
        self.ports = dict(zip((*ROLES, "balanced imap"), itertools.count(free_ports(20))))
        self.ports["dns"] = self.enterContext(name_server({}))
        self.hosts = [
            Host(number, directory, authority, self.ports, self.store_url) for number in (1, 2, 3)
        ]
        for host in self.hosts:
            self.addCleanup(host.stop, subprocess.Popen.kill)

    def start_with_load(self, release, chat_path=GENERAL_CHAT):
        for host in self.hosts:
            host.start(release.source())
        alice = User(f"http://{ADDRESSES[0]}:{self.ports['lb']}", "alice", timeout_s=PATIENCE_S)
        retry(partial(alice.sign_up, PASSWORD))
        alice.timeout_s = ATTEMPT_S
        load = SpreadLoad(alice, self.ports, chat_path)
        self.addCleanup(load.stop)
        self.check_each_machine(load)
        return alice, load

    def check_converted_data(self, alice, load):
        self.wait_for_doctor(self.hosts[0], data="the latest")
        self.wait_for_rounds(load)
        load.stop()

        confirmed = Counter(map(str, range(load.confirmed)))
        chat = Counter(retry(alice.chat_messages))
        self.assertEqual({text: chat[text] for text in confirmed}, confirmed)
        self.assertLessEqual(set(confirmed), set(retry(alice.inbox)))
        for name in load.files:
            self.assertEqual(retry(partial(alice.download, name)), name.encode())
        logs = [log for host in self.hosts for log in host.directory.glob("*.out")]
        self.assertEqual([x for log in logs for x in _INTERNAL_ERROR.findall(log.read_text())], [])

    def wait_for_rounds(self, load):
        target = load.confirmed + 3
        wait_until(lambda: load.confirmed >= target, lambda: load.last_error, PATIENCE_S)

    def check_each_machine(self, load):
        """Each balancer leads to each frontend and each IMAP server, and they have the confirmed mail."""
        self.wait_for_rounds(load)
        confirmed = load.confirmed
        for address in ADDRESSES:
            frontends = set()

            def reaches_all(url=f"http://{address}:{self.ports['lb']}", frontends=frontends):
                visitor = User(url, "")
                retry(partial(visitor.get, "/login"))
                frontends.update(x for x in visitor.cookies.values() if x.startswith("http-"))
                return len(frontends) == len(ADDRESSES)

            wait_until(reaches_all, f"{address} does not reach all frontends", PATIENCE_S)
            for _ in ADDRESSES:
                self.assertGreaterEqual(retry(partial(self.count_mail, address)), confirmed)

    def count_mail(self, address):
        with imaplib.IMAP4(address, self.ports["balanced imap"], timeout=PATIENCE_S) as client:
            client.starttls(ssl._create_unverified_context())
            client.login("alice", PASSWORD)
            return int(client.select()[1][0])

    def wait_for_doctor(self, host, data=""):
        findings = []

        def is_ready():
            findings[:] = host.findings()
            good = {each["subject"] for each in findings if each["level"] == "ok"}
            others = {each["subject"] for each in findings if each["level"] != "ok"}
            is_bad = any(each["level"] == "bad" for each in findings)
            has_data = any(x["subject"] == "data" and re.search(data, x["text"]) for x in findings)
            return (
                good - others >= self.awaited and "copies" not in others and has_data and not is_bad
            )

        wait_until(is_ready, lambda: str(findings), PATIENCE_S, 2.0)


@second_tier
class ClusterUpgradeTests(ClusterCase):
    def test_cloud_serves_throughout(self):
        """It serves while each machine is down, and with every mix of old and new servers."""
        alice, load = self.start_with_load(PREVIOUS)
        for host in self.hosts:
            host.stop()
            self.wait_for_rounds(load)
            host.start(ROOT)
            is_last = host is self.hosts[-1]
            data = "can be rolled back" if is_last else "older release: .*imap-3"
            self.wait_for_doctor(host, data)
            self.check_each_machine(load)
        self.hosts[0].run("upgrade", "--finalize")
        self.check_converted_data(alice, load)


@second_tier
class UpgradeWithPostgresTests(ClusterUpgradeTests):
    skip = postgres.MISSING or None
    awaited = frozenset({"servers"})

    def setUp(self):
        self.store_url = postgres.shared_server().create_database()
        super().setUp()


@second_tier
class StoppedClusterTests(ClusterCase):
    """A cluster skips releases if all its machines are stopped first. That upgrade is final at once."""

    def upgrade_from(self, name, chat_path=GENERAL_CHAT):
        alice, load = self.start_with_load(RELEASES[name], chat_path)
        for host in self.hosts:
            host.stop()
        load.chat_path = GENERAL_CHAT
        for host in self.hosts:
            host.start(ROOT)
        self.check_each_machine(load)
        self.check_converted_data(alice, load)

    def test_from_0_3_whose_data_has_no_version(self):
        self.upgrade_from("0.3", chat_path="/chat/messages")

    def test_from_0_6(self):
        self.upgrade_from("0.6")

    if IS_LONG:

        def test_from_0_4(self):
            self.upgrade_from("0.4")

        def test_from_0_5(self):
            self.upgrade_from("0.5")
