"""Keepers with the real keepalived, in network namespaces. The tests play the agents."""

import contextlib
import os
import shutil
import signal
import socket
import subprocess
from pathlib import Path

import msgspec
from msgspec.structs import replace
from twisted.trial.unittest import SkipTest, SynchronousTestCase

from penncloud.deploy.floating.keeper_link import KEEPER_COMMAND
from penncloud.deploy.floating.orders import HOLD_S, Order, Status
from tests.harness.ipv6 import NO_IPV6
from tests.harness.torture.network import NamespaceNetwork, NamespacesUnavailable
from tests.processes.hosts import NetworkThread
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

PHASE = "servers"

ADDRESS = "10.77.0.50"


class Keeper:
    def __init__(self, case, host, address=f"{ADDRESS}/24", **order):
        self.order = Order(address, may_hold=True, **order)
        directory = Path(case.mktemp()).absolute()
        directory.mkdir()
        self.process = subprocess.Popen(
            [*case.lan.command_prefix(host), *KEEPER_COMMAND],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=os.environ | {"TMPDIR": str(directory)},
        )
        case.addCleanup(self.process.communicate)

    def ask(self, **changes):
        self.process.stdin.write(msgspec.json.encode(replace(self.order, **changes)) + b"\n")
        self.process.stdin.flush()
        return msgspec.json.decode(self.process.stdout.readline(), type=Status)

    def keepalived_group(self):
        pid = self.process.pid
        return int(Path(f"/proc/{pid}/task/{pid}/children").read_text().split()[0])

    @contextlib.contextmanager
    def slow_keepalived(self):
        group = self.keepalived_group()
        os.killpg(group, signal.SIGSTOP)
        try:
            yield
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(group, signal.SIGCONT)


def adding(interface):
    return (
        f"ip link add {interface} type veth peer name peer; ip link set peer up;"
        f" ip link set {interface} up; ip address add 10.77.0.9/24 dev {interface}"
    )


def until(condition):
    wait_until(condition, "not reached", PATIENCE_S)


@second_tier
class KeeperTests(SynchronousTestCase):
    if not (shutil.which("keepalived") and shutil.which("iptables")):
        skip = "keepalived or iptables is not installed"

    def setUp(self):
        try:
            self.lan = NamespaceNetwork()
        except NamespacesUnavailable as error:
            raise SkipTest(str(error)) from error
        self.addCleanup(self.lan.remove)
        self.a = self.host("a")
        self.lan.add("b")

    def host(self, name):
        thread = NetworkThread(self.lan, name)
        self.addCleanup(thread.stop)
        return thread

    def shell(self, host, command):
        return subprocess.check_output(
            [*self.lan.command_prefix(host), "sh", "-ec", command], text=True
        )

    def test_refuses_addresses_that_would_harm_the_machine(self):
        self.shell("a", "ip route add default via 10.77.0.254")
        for address, reason in {
            "10.77.0.1/24": "machine's own",
            "10.77.0.254/24": "router's",
            "10.78.0.50/24": "(10.77.0.0/24)",
            "10.77.0.50/8": "(10.77.0.0/24)",
            "10.77.0.50/24\n}": "not an address",
        }.items():
            self.assertIn(reason, Keeper(self, "a", address).ask().defect)
        self.assertIn("in use", Keeper(self, "a", "10.77.0.2/24").ask(check="free").defect)

    def test_ipv6_address_moves_and_its_clients_learn_it(self):
        if NO_IPV6:
            raise SkipTest(NO_IPV6)
        client = self.host("client")
        for number, host in enumerate(("a", "b", "client"), 1):
            self.shell(host, f"ip address add fd77::{number}/64 dev eth0 nodad")
        until(lambda: not any(self.shell(host, "ip -6 address show tentative") for host in "ab"))
        self.assertIn("in use", Keeper(self, "a", "fd77::2/64").ask(check="free").defect)
        first, second = (
            Keeper(self, "a", "[FD77::50]/64"),
            Keeper(self, "b", "fd77::50/64", machine_number=2),
        )
        self.assertEqual(first.ask(check="free").defect, "")
        until(lambda: first.ask().holds and second.ask(may_hold=False).hears)
        self.assertEqual(first.ask(check="possible").defect, "")
        self.assertIn("src fd77::1 ", self.shell("a", "ip route get fd77::51"))
        self.addCleanup(
            self.a.call(lambda: socket.create_server(("", 143), family=socket.AF_INET6)).close
        )
        until(lambda: first.ask().holds)
        with client.call(socket.create_connection, ("fd77::50", 143)) as waiting:
            orphans = first.ask().connections
            self.assertEqual(orphans, [(143, *waiting.getsockname()[:2])])
            self.shell("a", "ip6tables -A INPUT -j DROP; ip6tables -A OUTPUT -j DROP")
            until(
                lambda: (
                    second.ask(orphans=orphans).holds
                    and waiting.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
                )
            )
        until(lambda: "fd77::50" not in self.shell("a", "ip address"))

    def test_the_address_leaves_a_silent_agent_and_does_not_return(self):
        first, second = Keeper(self, "a"), Keeper(self, "b", machine_number=2)
        until(lambda: first.ask().holds)
        until(lambda: second.ask().holds)
        self.assertNotIn(ADDRESS, self.shell("a", "ip address"))
        until(lambda: second.ask().holds and first.ask().hears)
        self.assertFalse(first.ask().holds)

    def test_a_holder_that_is_cut_off_gives_up_before_another_takes_over(self):
        first, second = Keeper(self, "a"), Keeper(self, "b", machine_number=2)
        until(lambda: first.ask().holds)
        until(lambda: first.ask().holds & second.ask().hears)
        self.shell("b", "iptables -A INPUT -j DROP; iptables -A OUTPUT -j DROP")
        until(lambda: second.ask().holds)
        self.assertNotIn(ADDRESS, self.shell("a", "ip address"))

    def test_one_of_two_holders_keeps_the_address_when_they_meet(self):
        for host in "ab":
            self.shell(host, "iptables -A INPUT -j DROP")
        first, second = Keeper(self, "a"), Keeper(self, "b", machine_number=2)
        until(lambda: first.ask().holds & second.ask().holds)
        self.shell("a", "iptables -R INPUT 1 -s 10.77.0.2 -p 112")
        while int(self.shell("a", "iptables -nvxL INPUT 1").split()[0]) < 4:  # advertisements
            self.assertTrue(first.ask().holds & second.ask().holds)
        self.shell("b", "iptables -F")
        until(lambda: not (second.ask().holds | first.ask().hears))
        self.assertTrue(first.ask().holds)
        self.assertFalse(first.ask(age_s=HOLD_S).holds)

    def test_two_clouds_are_independent_and_killed_processes_leave_no_address(self):
        one, other = Keeper(self, "a"), Keeper(self, "a", "10.77.0.51/24")
        until(lambda: one.ask().holds & other.ask().holds)
        group = one.keepalived_group()
        one.process.send_signal(signal.SIGSTOP)
        os.killpg(group, signal.SIGKILL)
        one.process.kill()
        until(lambda: other.ask().holds and ADDRESS not in self.shell("a", "ip address"))

    def test_a_client_behind_a_router_learns_that_the_holder_has_lost_power(self):
        client = self.host("client")
        self.lan.add("router")
        outside = self.lan.command_prefix("client")[-1]
        self.shell(
            "router",
            f"ip link add wan type veth peer name wan netns {outside}; ip link set wan up;"
            " ip address add 192.0.2.1/24 dev wan; echo 1 > /proc/sys/net/ipv4/ip_forward;"
            f" iptables -t nat -A PREROUTING -i wan -j DNAT --to {ADDRESS};"
            " iptables -A FORWARD -m conntrack --ctstate INVALID -j DROP",
        )
        self.shell(
            "client", "ip link del eth0; ip link set wan up; ip address add 192.0.2.2/24 dev wan"
        )
        for host in "ab":
            self.shell(host, "ip route add default via 10.77.0.4")
        first, second = Keeper(self, "a"), Keeper(self, "b", machine_number=2)
        until(lambda: first.ask().holds)
        self.addCleanup(self.a.call(socket.create_server, ("", 143)).close)
        with client.call(socket.create_connection, ("192.0.2.1", 143)) as waiting:
            orphans = first.ask().connections
            self.assertEqual(orphans, [(143, *waiting.getsockname())])
            # This does no harm where the connection exists.
            self.assertEqual(first.ask(orphans=orphans).connections, orphans)
            self.shell("a", "iptables -A INPUT -j DROP; iptables -A OUTPUT -j DROP")
            until(
                lambda: (
                    second.ask(orphans=orphans).holds
                    and waiting.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
                )
            )

    def test_a_client_that_reconnects_at_once_does_not_reach_the_leaving_holder(self):
        client, keeper = self.host("client"), Keeper(self, "a")
        until(lambda: keeper.ask().holds)
        self.addCleanup(self.a.call(socket.create_server, ("", 443)).close)
        with (
            client.call(socket.create_connection, (ADDRESS, 443), PATIENCE_S) as first,
            client.call(socket.socket) as second,
        ):
            second.setblocking(False)
            keeper.process.terminate()
            self.assertRaises(ConnectionResetError, first.recv, 1)
            second.connect_ex((ADDRESS, 443))
            keeper.process.wait()
            self.assertEqual(self.shell("client", "ss -Htn state established"), "")

    def test_a_slow_keepalived_is_no_defect_when_an_order_is_taken_back(self):
        first, second = Keeper(self, "a"), Keeper(self, "b", machine_number=2)
        first.ask()
        until(lambda: first.ask().holds | second.ask().holds)
        with second.slow_keepalived():
            second.ask(may_hold=False)
            second.ask()
        self.shell("b", "iptables -A INPUT -j DROP")
        until(lambda: (status := second.ask()).holds or self.assertEqual(status.defect, ""))

    def test_the_own_address_survives_a_restart_of_the_network(self):
        self.shell("a", "echo 0 | tee /proc/sys/net/ipv4/conf/*/promote_secondaries")
        keeper = Keeper(self, "a")
        until(lambda: keeper.ask().holds)
        with keeper.slow_keepalived():
            self.shell("a", "ip address flush dev eth0")
            until(lambda: not keeper.ask().holds or ADDRESS in self.shell("a", "ip address"))
            self.shell("a", "ip address add 10.77.0.1/24 dev eth0")
            keeper.ask(may_hold=False)
        self.assertIn("10.77.0.1/24", self.shell("a", "ip address"))

    def test_an_interface_that_is_made_again_ends_the_keeper(self):
        keeper = Keeper(self, "a")
        keeper.ask(may_hold=False)
        with keeper.slow_keepalived():
            self.shell("a", f"ip link delete eth0; {adding('eth0')}")
            self.assertIn("eth0 was removed", keeper.ask().defect)

    def test_an_adapter_with_a_long_name_replaces_one_without_a_link(self):
        self.shell("a", f"ip link set eth0 down; {adding('enx001122334455')}")
        keeper = Keeper(self, "a")
        until(lambda: (status := keeper.ask()).holds or self.assertEqual(status.defect, ""))
        self.assertEqual(keeper.ask(check="possible").defect, "")
