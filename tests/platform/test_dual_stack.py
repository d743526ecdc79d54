"""Ports on `::`. Their sockets are made in a network namespace."""

import errno
import os
import socket
from pathlib import Path

from twisted.internet.address import IPv4Address, IPv6Address
from twisted.internet.defer import Deferred
from twisted.internet.protocol import Factory, Protocol
from twisted.internet.selectreactor import SelectReactor
from twisted.internet.testing import MemoryReactor
from twisted.trial.unittest import SkipTest, SynchronousTestCase

from penncloud.deploy.data_directory.topology import is_port_free
from penncloud.platform.connections.floating_ports import FloatingPorts, announce_floating
from penncloud.platform.connections.listening import accept_from, hold_port, listen
from penncloud.platform.errors import ConfigurationError
from tests.harness.ipv6 import NO_IPV6
from tests.harness.torture.network import NamespaceNetwork, NamespacesUnavailable
from tests.processes.hosts import NetworkThread


class _Reactor(SelectReactor):
    def installWaker(self):
        """It never runs."""


class DualStackTests(SynchronousTestCase):
    skip = NO_IPV6

    def setUp(self):
        try:
            lan = NamespaceNetwork()
        except NamespacesUnavailable as error:
            raise SkipTest(str(error)) from error
        self.addCleanup(lan.remove)
        self.host = NetworkThread(lan)
        self.addCleanup(self.host.stop)
        self.reactor = _Reactor()
        self.addCleanup(self.reactor.disconnectAll)
        self.factory = Factory.forProtocol(lambda: self.protocol)

    def opened(self, listening):
        return self.successResultOf(self.host.call(Deferred.fromCoroutine, listening))

    def switch_on(self, name):
        self.host.call(Path("/proc/sys/net/ipv6", name).write_text, "1")

    def assert_served(self, address, kind):
        self.protocol = Protocol()
        with self.host.call(socket.create_connection, (address, 25)) as client:
            while self.protocol.transport is None:
                self.reactor.doIteration(None)
            transport = self.protocol.transport
            self.assertEqual(transport.getPeer(), kind("TCP", *client.getsockname()))
            self.assertEqual(transport.getHost(), kind("TCP", address, 25))

    def test_both_kinds_of_clients_have_their_plain_address(self):
        self.switch_on("bindv6only")
        self.opened(listen(self.reactor, "[0::0]", 25, self.factory))
        self.assert_served("127.0.0.1", IPv4Address)
        self.assert_served("::1", IPv6Address)

    def test_inherited_port(self):
        held = self.opened(hold_port(self.reactor, "::", 25))
        self.addCleanup(held.socket.close)
        accept_from(self.reactor, os.dup(held.fileno()), self.factory)
        self.assert_served("127.0.0.1", IPv4Address)

    def test_ipv6_is_switched_off(self):
        self.switch_on("conf/all/disable_ipv6")
        self.opened(listen(self.reactor, "::", 25, self.factory))
        self.assert_served("127.0.0.1", IPv4Address)

    def test_port_of_either_kind_is_not_free(self):
        self.switch_on("bindv6only")
        for port, host in enumerate(("127.0.0.1", "::1"), 25):
            self.opened(listen(self.reactor, host, port, self.factory))
            self.assertFalse(self.host.call(is_port_free, "::", port))

    def test_server_for_ipv4_listens_on_a_floating_ipv6_address(self):
        directory = Path(self.mktemp())
        directory.mkdir()
        announce_floating(directory, "fd77::50")
        port = self.opened(listen(self.reactor, "0.0.0.0", 25, self.factory))
        self.host.call(FloatingPorts(self.reactor, str(directory), "0.0.0.0", lambda: [port]).start)
        self.assertIn("fd77::50", [each.getHost().host for each in self.reactor.getReaders()])


class KernelWithoutIPv6Tests(SynchronousTestCase):
    def setUp(self):
        def refuse(family):
            raise OSError(errno.EAFNOSUPPORT, os.strerror(errno.EAFNOSUPPORT))

        self.patch(socket, "socket", refuse)

    def test_all_addresses_are_those_of_ipv4(self):
        reactor = MemoryReactor()
        self.successResultOf(listen(reactor, "::", 25, Factory()))
        self.assertEqual(reactor.tcpServers[0][-1], "0.0.0.0")

    def test_ipv6_address_is_explained(self):
        with self.assertRaisesRegex(ConfigurationError, "--host ::1: .*not supported"):
            is_port_free("::1", 25)
