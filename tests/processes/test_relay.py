"""The agents run relays with the real coturn, in network namespaces."""

import json
import os
import re
import shutil
import socket
import ssl
import subprocess
from html import unescape
from pathlib import Path

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from penncloud.deploy.relay.keeper import find_coturn
from tests.deploy.relay.client import TurnClient
from tests.harness.torture.network import NamespacesUnavailable
from tests.processes.machines import PASSWORD, Machines
from tests.processes.systemd_machine import SystemdMachine, missing_requirement
from tests.processes.user import User, url_of
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

ADDRESS = "10.77.0.50"
MANUAL_CLUSTER = """
cluster = {coordinators = ["127.0.0.1:8600"], replication_factor = 1}
coordinator = {id = "coordinator-1", data_dir = "/var/lib/penncloud/coordinator", expect_storage = 1}
storage = {id = "storage-1", data_dir = "/var/lib/penncloud/storage"}
http = {id = "http-1"}
lb = {id = "lb-1", host = "0.0.0.0", advertise = "127.0.0.1"}
agent = {id = "agent-1"}
"""


@second_tier
class RelayTests(SynchronousTestCase):
    if not find_coturn():
        skip = "coturn is not installed"

    def start(self, *options):
        try:
            self.machines = Machines(self, namespaces=True)
        except NamespacesUnavailable as error:
            raise SkipTest(str(error)) from error
        self.machine = self.machines.up("--single", *options)
        self.admin = User(url_of(self.machine.host, self.machine.port), "admin")
        self.admin.log_in(PASSWORD)
        self.room = self.post("/call/rooms")["url"]
        self.room = self.room[self.room.index("/call/") :]

    def post(self, path, **fields):
        headers = {"Content-Type": "application/json", "X-Csrf-Token": self.admin.csrf}
        answer = self.admin.request("POST", path, json.dumps(fields).encode(), headers)
        return json.loads(answer.body)

    def server_with(self, url):
        """Wait until a browser is told this URL, and return its entry of `iceServers`."""

        def servers():
            return self.post(f"{self.room}/sync", secret="x" * 16)["relays"]

        wait_until(lambda: any(url in x["urls"] for x in servers()), servers, PATIENCE_S, 0.5)
        return servers()[0]

    def is_listening(self, machine):
        command = [*machine.prefix, "ss", "-Hlun", "sport = 3478"]
        return bool(subprocess.check_output(command))

    def allocate(self, url):
        server = self.server_with(url)
        scheme, host, port, transport = re.fullmatch(
            r"(\w+):(.+):(\d+)\?transport=(.+)", url
        ).groups()
        connection = socket.socket(
            type=socket.SOCK_DGRAM if transport == "udp" else socket.SOCK_STREAM
        )
        if scheme == "turns":
            connection = ssl._create_unverified_context().wrap_socket(connection)
        self.addCleanup(connection.close)
        connection.connect((host, int(port)))
        client = TurnClient(connection, server["username"], server["credential"])
        self.assertEqual((client.allocate(), client.permit(client.address)), (0, 0))
        return client

    def assert_connects(self, machine, *urls):
        udp = f"turn:{machine.host}:3478?transport=udp"
        self.server_with(udp)
        wait_until(lambda: self.is_listening(machine), "no relay", PATIENCE_S)
        first = self.allocate(udp)
        for url in urls:
            other = self.allocate(url)
            first.send(b"there", other.address)
            self.assertEqual(other.receive(), b"there")
            other.send(b"back", first.address)
            self.assertEqual(first.receive(), b"back")

    def certificate_options(self):
        directory = Path(self.mktemp()).absolute()
        directory.mkdir()
        command = (
            "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=cloud.test -keyout key -out cert"
        )
        subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)
        return [f"--set=lb.tls_{each}={directory / each}" for each in ("cert", "key")]

    def test_all_three_transports_also_with_workers_until_calls_are_turned_off(self):
        self.start("--set=http.workers=1", *self.certificate_options())
        machine = self.machine
        tcp = f"turn:{machine.host}:3478?transport=tcp"
        self.assert_connects(machine, tcp, f"turns:{machine.host}:{machine.port}?transport=tcp")
        self.assertIn("it listens on port 3478", machine.run("doctor", expect=None))

        listing = subprocess.check_output(
            [*machine.prefix, "ss", "-Hlunp", "sport = 3478"], text=True
        )
        os.kill(int(re.search(r"pid=(\d+)", listing)[1]), 9)
        self.assert_connects(machine, tcp)

        page = self.admin.request("GET", "/admin/settings?section=parts").body.decode()
        form = page[page.index('action="/admin/settings/parts"') :]
        base = unescape(re.search(r'name="base" value="(.*?)"', form)[1])
        self.admin.post_form("/admin/settings/parts", {"chat": "on", "base": base})
        self.assertNotIn("relay for calls", machine.run("doctor", expect=None))
        self.assertFalse(self.is_listening(machine))

    def test_browsers_learn_the_relay_of_each_machine(self):
        self.start()
        second = self.machines.join(self.machine)
        self.assert_connects(second, f"turn:{second.host}:3478?transport=tcp")

    def test_the_floating_address_has_the_relay(self):
        if shutil.which("keepalived") is None:
            raise SkipTest("keepalived is not installed")
        self.start()
        self.machine.run("address", "set", f"{ADDRESS}/24")
        self.admin.url = url_of(ADDRESS, self.machine.port)
        self.assertIn("it listens on port 3478", self.machine.run("doctor", expect=None))
        for transport in ("udp", "tcp"):
            self.allocate(f"turn:{ADDRESS}:3478?transport={transport}")


@second_tier
class SystemdTests(SynchronousTestCase):
    skip = missing_requirement() or (None if find_coturn() else "coturn is not installed")

    def test_the_agent_of_a_manual_cluster_runs_the_relay_within_its_unit(self):
        machine = SystemdMachine(private_network=True)
        self.addCleanup(machine.destroy)
        machine.run("ip", "link", "set", "lo", "up")
        machine.write("/etc/penncloud/penncloud.toml", MANUAL_CLUSTER)
        config = "--config=/etc/penncloud/penncloud.toml"
        machine.run(
            "penncloud", "install", config, "--bin=/opt/penncloud/bin", "--now", timeout_s=180
        )

        def doctor():
            return machine.run("penncloud", "doctor", config, expect=None).stdout

        wait_until(lambda: "it listens on port 3478" in doctor(), doctor, PATIENCE_S)
        wait_until(
            lambda: machine.run("ss", "-Hltn", "src 127.64.0.0/10").stdout, "no coturn", PATIENCE_S
        )
        self.assertIn("turnserver", machine.run("systemctl", "status", "penncloud-agent").stdout)
        machine.run("systemctl", "stop", "penncloud-agent")
        self.assertEqual(machine.run("ss", "-Hlun").stdout, "")
