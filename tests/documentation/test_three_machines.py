"""Runs the commands of docs/running/machines.md on three containers with systemd.

Their network has no way out. The test's own namespace in it has BIND, Pebble and another mail server.
The third machine repeats the steps of the second, so only --long has it.
"""

import imaplib
import re
import smtplib
import socket
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import dkim
from aiosmtpd.controller import Controller
from twisted.trial.unittest import SkipTest, SynchronousTestCase

from tests.deploy.dns.servers import Bind
from tests.disasters import disaster
from tests.documentation.commands import commands
from tests.documentation.generated import DOCS
from tests.long import IS_LONG
from tests.processes.cluster import FEW_HEARTBEATS
from tests.processes.machines import PASSWORD, Machines
from tests.processes.systemd_machine import SystemdMachine, missing_requirement
from tests.services.cluster.pebble import MISSING, Pebble
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

PHASE = "servers"

DOMAIN, HOST, OUTSIDE = "example.test", "cloud.example.test", "10.77.0.1"
ADMIN, FRIEND = f"admin@{DOMAIN}", "friend@other.test"
# Makes the repository. It has the libraries for browsers, because npm has no network.
PREPARE = f"""source /opt/checkout/tests/documentation/_container.sh
git init -q
git add -f -- . ':!tests' ':!docs' ':!bench' ':!*.pyc'
git -c user.name=a -c user.email=a@example.test commit -qm all
mv .git /root/origin
cd /root
rm -r penncloud
echo nameserver {OUTSIDE} >/etc/resolv.conf
systemctl set-environment REQUESTS_CA_BUNDLE=/etc/pebble.pem
"""


@second_tier
@disaster
class ThreeMachinesTests(SynchronousTestCase):
    def setUp(self):
        if missing := MISSING or missing_requirement():
            raise SkipTest(missing)
        network = Machines(self, namespaces=True)
        places = [network.new() for _ in range(3 if IS_LONG else 2)]
        self.addresses = [each.host for each in places]
        # The search for a DMARC policy goes up to the top-level domain.
        zones = {"test": "", "other.test": "@ MX 10 ns", "0.77.10.in-addr.arpa": f"* PTR {HOST}."}
        self.bind = Bind(self, host=OUTSIDE, zones=zones)
        # It looks for HTTP challenges at a port on which nobody listens.
        self.pebble = Pebble(self.mktemp(), host=OUTSIDE, dns=self.bind.provider.server)
        self.addCleanup(self.pebble.stop)
        self.received = []
        other = Controller(
            self, OUTSIDE, 25, server_hostname="ns.other.test", ready_timeout=PATIENCE_S
        )
        other.start()
        self.addCleanup(other.stop)
        self.machines = [self.boot(each) for each in places]

    async def handle_DATA(self, server, session, envelope):
        self.received.append((session.peer[0], envelope.content))
        return "250 OK"

    def boot(self, place):
        # The containers have one machine id, from which udev would derive the same address for all.
        address = f"02:00:00:00:01:0{place.host[-1]}"
        subprocess.run([*place.prefix, "ip", "link", "set", "eth0", "address", address], check=True)
        machine = SystemdMachine(network=place.prefix[-1])
        self.addCleanup(machine.destroy)
        machine.write("/etc/pebble.pem", Path(self.pebble.ca).read_text())
        return machine

    def type(self, machine, command):
        variables = [
            "HOME=/root",
            "PATH=/usr/local/bin:/usr/sbin:/usr/bin",
            "REQUESTS_CA_BUNDLE=/etc/pebble.pem",
        ]
        line = f"cd; {command} <<<'{PASSWORD}'"
        return machine.run("env", *variables, "bash", "-c", line, timeout_s=5 * PATIENCE_S).stdout

    def test_from_nothing_to_working_mail(self):
        try:
            self.follow_the_page()
        except Exception as error:
            logs = (
                x.run("journalctl", "-n60", "-u", "penncloud*", expect=None).stdout
                for x in self.machines
            )
            raise AssertionError("\n".join([str(error), *logs])) from error

    def follow_the_page(self):
        page = (DOCS / "running/machines.md").read_text().replace("example.org", DOMAIN)
        text = page.split("## Install a new cloud on three machines")[1].split("\n## ")[0]
        text = text.replace("192.0.2.1", self.addresses[0]).replace("URL", "/root/origin")
        *installation, setup, join = (line for line, is_whole in commands(text) if is_whole)
        first, *others = self.machines

        def install(machine):
            machine.run("bash", "-c", PREPARE, timeout_s=PATIENCE_S)
            for each in installation:
                self.type(machine, each)

        with ThreadPoolExecutor() as pool:
            list(pool.map(install, self.machines))
        first.write("/root/penncloud.key", self.bind.provider.key)
        output = self.type(
            first,
            f"{setup} --set cluster.acme_url={self.pebble.url} --set smtp.probe_domains=other.test"
            " --backup /var/backups/penncloud --backup-key-file /root/recovery-key.txt"
            f" --set smtp.private_mx_networks={OUTSIDE}/32 {' '.join(FEW_HEARTBEATS)}",
        )
        self.assertIn("Backups: ok", output)
        self.assertRegex(output, rf"add +MX:{DOMAIN}")
        self.assertEqual(output.count("v=DMARC1"), 1)
        self.assertIn("Everything is set up", output)
        joins = re.findall(join.replace("TOKEN", r"\S+"), output)
        self.assertEqual(len(set(joins)), 2)
        self.assertEqual(3 * len(installation) + len([setup, *joins]), 9)
        joins = [f"{each} --timeout={PATIENCE_S}" for each in joins]
        outputs = [output, *(self.type(*each) for each in zip(others, joins, strict=False))]
        for address, output in zip(self.addresses, outputs, strict=True):
            self.assertRegex(output, f"warn +has the private address {address}")
            self.assertRegex(output, "ok +port 25 leads out")
        published = partial(self.bind.lookup, HOST, "A")
        wait_until(lambda: published() == self.addresses, lambda: f"DNS: {published()}", PATIENCE_S)
        self.check_certificates()
        self.check_mail()
        self.check_doctor_names_the_machine_with_a_blocked_port()

    def check_certificates(self):
        context = ssl.create_default_context(cadata=self.pebble.root())

        # Each server looks for a new certificate at its own times.
        served = [(443, name) for name in (HOST, f"mta-sts.{DOMAIN}", f"autoconfig.{DOMAIN}")]
        served += (465, HOST), (993, HOST)

        def refusal():
            for address in self.addresses:
                for port, name in served:
                    try:
                        with socket.create_connection((address, port), PATIENCE_S) as client:
                            context.wrap_socket(client, server_hostname=name).close()
                    except OSError as error:
                        return f"{name} at {address}:{port}: {error}"
            return ""

        wait_until(lambda: not refusal(), refusal, PATIENCE_S)
        # An order that adds names can follow the first one, and has challenges of its own.
        challenges = partial(self.bind.lookup, f"_acme-challenge.{HOST}", "TXT")
        wait_until(lambda: not challenges(), lambda: f"{challenges()} is left", PATIENCE_S)

    def check_mail(self):
        self.assertEqual(self.bind.lookup(DOMAIN, "MX"), [f"10 {HOST}."])
        context = ssl.create_default_context(cadata=self.pebble.root())
        context.check_hostname = False  # The clients use addresses.
        for address in self.addresses:
            with smtplib.SMTP(address, 25, "ns.other.test", PATIENCE_S) as smtp:
                smtp.sendmail(
                    FRIEND, ADMIN, f"From: {FRIEND}\r\nSubject: to {address}\r\n\r\nHi\r\n"
                )
            with smtplib.SMTP_SSL(
                address, 465, "a.test", timeout=PATIENCE_S, context=context
            ) as smtp:
                smtp.login("admin", PASSWORD)
                smtp.sendmail(ADMIN, FRIEND, f"From: {ADMIN}\r\nSubject: {address}\r\n\r\nHi\r\n")
        with imaplib.IMAP4_SSL(self.addresses[-1], ssl_context=context, timeout=PATIENCE_S) as imap:
            imap.login("admin", PASSWORD)
            imap.select()
            self.assertEqual(
                len(imap.search(None, "FROM", FRIEND)[1][0].split()), len(self.machines)
            )
        wait_until(lambda: len(self.received) >= len(self.machines), "no mail has left", PATIENCE_S)
        for sender, message in self.received:
            self.assertIn(f"ip4:{sender}".encode(), self.text(DOMAIN.encode()).split())
            self.assertTrue(dkim.verify(message, dnsfunc=self.text), (sender, message))

    def text(self, name, **_):
        return "".join(re.findall('"(.*?)"', self.bind.lookup(name.decode(), "TXT")[0])).encode()

    def check_doctor_names_the_machine_with_a_blocked_port(self):
        first, name = self.machines[0], f"machine-{len(self.machines)}"
        self.machines[-1].run(
            "ip", "rule", "add", "to", OUTSIDE, "ipproto", "tcp", "dport", "25", "prohibit"
        )

        outputs = []

        def is_named():
            doctor = f"penncloud doctor --data /var/lib/penncloud --timeout={PATIENCE_S}"
            outputs.append(self.type(first, doctor))
            return re.findall(r"warn +network of (\S+) +port 25 does not", outputs[-1]) == [name]

        wait_until(is_named, lambda: outputs[-1], PATIENCE_S)
