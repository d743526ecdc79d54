"""The floating address with the real keepalived: in network namespaces, and under systemd."""

import imaplib
import json
import os
import re
import shutil
import signal
import smtplib
import socket
import subprocess

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from penncloud.deploy.serving import public_ports, withdrawn
from tests.disasters import disaster
from tests.harness.torture.network import NamespacesUnavailable
from tests.processes.machines import PASSWORD, Machines
from tests.processes.systemd_machine import SystemdMachine, missing_requirement
from tests.processes.user import User
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

ADDRESS = "10.77.0.50"


@second_tier
class MachineTests(SynchronousTestCase):
    if shutil.which("keepalived") is None:
        skip = "keepalived is not installed"

    def setUp(self):
        try:
            self.machines = Machines(self, namespaces=True)
        except NamespacesUnavailable as error:
            raise SkipTest(str(error)) from error
        self.first = self.machines.up("--single")
        self.assertIn("is on machine-1", self.first.run("address", "set", f"{ADDRESS}/24"))

    def join(self):
        machine = self.machines.new()
        machine.run("join", self.first.invite(), "--detach", f"--timeout={PATIENCE_S}")
        wait_until(lambda: "unable" not in machine.run("address", "show"), "unable", PATIENCE_S)
        return machine

    def holders(self):
        return [
            each
            for each in self.machines.all
            if ADDRESS in subprocess.check_output([*each.prefix, "ip", "address"], text=True)
        ]

    def successor_of(self, machine):
        wait_until(
            lambda: len(now := self.holders()) == 1 and machine not in now, "not moved", PATIENCE_S
        )
        return self.holders()[0]

    def wait_until_connections_are_copied(self, holder):
        """Wait until the others know the holder's connections, for which they keep asking its agent."""
        command = ["ss", "-Hti", "dst", f"{holder.host}:{holder.document.agent.port}"]

        def received(machine):
            sockets = subprocess.check_output([*machine.prefix, *command], text=True)
            return sum(map(int, re.findall(r"data_segs_in:(\d+)", sockets)))

        # More packets than a handshake and the answers with an older list need.
        goals = {each: received(each) + 10 for each in self.machines.all if each is not holder}
        wait_until(lambda: all(received(x) >= goals[x] for x in goals), "not copied", PATIENCE_S)

    @disaster
    def test_a_machine_that_joins_later_takes_over_all_ports(self):
        first, second = self.first, self.join()
        web, smtp, submission, imap = (each.port for each in public_ports(first.layout))
        user = User(f"https://{ADDRESS}:{web}/", "ada", timeout_s=PATIENCE_S)
        user.sign_up(PASSWORD)
        with withdrawn(first.layout, "it is being upgraded"):
            self.assertIs(self.successor_of(first), second)
            user.upload("a.txt", b"a")
            imaplib.IMAP4(ADDRESS, imap, PATIENCE_S).logout()
            for port in (smtp, submission):
                smtplib.SMTP(ADDRESS, port, "user.test", PATIENCE_S).quit()
            status = json.loads(first.run("status", "--json"))
            self.assertEqual(status["floating_address"]["address"], f"{ADDRESS}/24")
            self.assertIn("floating address", first.run("doctor", expect=None))
        first.run("address", "remove")
        wait_until(lambda: not self.holders(), "the address stays", PATIENCE_S)

    @disaster
    def test_the_holder_hangs_and_then_loses_power(self):
        self.join()
        self.join()
        wait_until(lambda: "any one" in self.first.run("status"), "copying", PATIENCE_S)
        hung = self.successor_of(None)
        os.kill(hung.document.agent.pid, signal.SIGSTOP)
        self.successor_of(hung)
        os.kill(hung.document.agent.pid, signal.SIGCONT)
        wait_until(lambda: "any one" in hung.run("status"), "copying", PATIENCE_S)
        wait_until(lambda: hung.run("address", "show").count("standby") == 2, "unable", PATIENCE_S)
        # Until now, the address could move on to a machine that had recovered sooner.
        holder = self.successor_of(None)
        with socket.create_connection((ADDRESS, self.first.smtp_port), PATIENCE_S) as waiting:
            waiting.recv(100)
            self.wait_until_connections_are_copied(holder)
            self.machines.unplug(holder)
            self.successor_of(holder)
            self.assertRaises(ConnectionResetError, waiting.recv, 100)

    @disaster
    def test_machines_agree_if_a_firewall_blocks_vrrp(self):
        second = self.join()
        subprocess.run(
            [*second.prefix, "iptables", "-A", "INPUT", "-p", "112", "-j", "DROP"], check=True
        )
        wait_until(
            lambda: "protocol 112" in second.run("doctor", expect=None), "no warning", PATIENCE_S
        )
        self.assertIs(self.successor_of(second), self.first)
        logs = "".join(each.read_text() for each in (second.layout.root / "logs").iterdir())
        self.assertFalse(f"has taken {ADDRESS}" in logs)


@second_tier
class SystemdTests(SynchronousTestCase):
    @disaster
    def test_a_service_takes_the_address_without_root(self):
        if missing := missing_requirement() or getattr(MachineTests, "skip", ""):
            raise SkipTest(missing)
        machine = SystemdMachine(private_network=True)
        self.addCleanup(machine.destroy)

        def shell(command, expect=0):
            done = machine.run("sh", "-ec", command, expect=expect, timeout_s=PATIENCE_S)
            return done.stdout + done.stderr

        data = "--data=/var/lib/penncloud"
        shell(
            "ip link add eth0 type veth peer name peer; ip address add 10.77.0.2/24 dev eth0;"
            " ip link set peer up; ip link set eth0 up;"
            f" echo {PASSWORD} | penncloud up {data} --single --detach --host=10.77.0.2"
            f" --admin-password-stdin --timeout={PATIENCE_S}; penncloud down {data};"
            f" penncloud install {data} --bin=/opt/penncloud/bin; systemctl start penncloud.target"
        )
        self.assertIn("is on machine-1", shell(f"penncloud address set {ADDRESS}/24 {data}"))
        self.assertIn("<form", shell(f"curl -sSL http://{ADDRESS}:8080/"))
        [user] = set(shell("ps -C keepalived -o uid=").split())
        self.assertNotIn(user, ("0", shell("id -u penncloud").strip()))
        shell("systemctl reload 'penncloud-*'")
        shell("systemctl stop penncloud-single")
        wait_until(lambda: ADDRESS not in shell("ip address"), "the address stays", PATIENCE_S)
        shell("systemctl start penncloud-single")
        wait_until(lambda: ADDRESS in shell("ip address"), "the address is missing", PATIENCE_S)
