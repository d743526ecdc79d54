"""Machines that have only IPv6, in network namespaces."""

import imaplib
import smtplib
import subprocess
from contextlib import closing

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from tests.harness.ipv6 import NO_IPV6
from tests.harness.torture.network import NamespacesUnavailable
from tests.processes.machines import FEW_HEARTBEATS, PASSWORD, Machines
from tests.processes.user import connect
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until


def use_only(prefix, *addresses):
    subprocess.run([*prefix, "ip", "-4", "address", "flush", "dev", "eth0"], check=True)
    for each in addresses:
        subprocess.run(
            [*prefix, "ip", "address", "add", f"{each}/64", "dev", "eth0", "nodad"], check=True
        )


@second_tier
class IPv6OnlyTests(SynchronousTestCase):
    skip = NO_IPV6

    def test_joined_machine_serves_at_all_its_addresses(self):
        try:
            machines = Machines(self, namespaces=True)
        except NamespacesUnavailable as error:
            raise SkipTest(str(error)) from error
        first, second = machines.new(), machines.new()
        use_only(machines.user_prefix, "fd78::c")
        use_only(first.prefix, "fd77::a")
        use_only(second.prefix, "fd77::b", "fd78::b")
        common = ("--detach", f"--timeout={PATIENCE_S}")
        options = ("--single", "--host=[::]", "--advertise=FD77:0::A", "--admin-password-stdin")
        output = first.run("up", *common, *options, *FEW_HEARTBEATS, stdin=PASSWORD)
        self.assertIn("ready at https://[fd77::a]:8080/", output)
        output = second.run("join", first.invite(), "--host=::", *common)
        self.assertIn("https://[fd77::b]:8080/", output)

        def serves():
            try:
                imaplib.IMAP4("fd78::b", 8143, PATIENCE_S).logout()
            except imaplib.IMAP4.error:
                return False  # The balancer does not know the server yet.
            with closing(connect("https://[fd78::b]:8080", PATIENCE_S)) as web:
                web.request("GET", "/login")
                return web.getresponse().status == 200

        wait_until(serves, "no login page or no IMAP", PATIENCE_S)
        smtplib.SMTP("fd78::b", 2500, "client.test", PATIENCE_S).quit()
