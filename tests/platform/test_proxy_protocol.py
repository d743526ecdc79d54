from __future__ import annotations

from typing import Any, cast

from hypothesis import given
from hypothesis import strategies as st
from twisted.internet.address import IPv4Address
from twisted.internet.protocol import Factory, Protocol
from twisted.internet.task import Clock
from twisted.internet.testing import StringTransport
from twisted.protocols.haproxy._v2parser import V2Parser
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.connections.proxy_protocol import (
    ForwardedConnections,
    InvalidHeader,
    ProxyHeader,
    decode_header,
)

HEADER = ProxyHeader(("192.0.2.7", 50123), ("203.0.113.1", 993), "imaps")


class HeaderTests(SynchronousTestCase):
    def test_other_implementation(self) -> None:
        """Twisted's parser of the PROXY protocol reads the addresses."""
        info = V2Parser.parse(HEADER.encode("token"))
        self.assertEqual(info.source, IPv4Address("TCP", "192.0.2.7", 50123))
        self.assertEqual(info.destination, IPv4Address("TCP", "203.0.113.1", 993))

    @given(
        st.one_of(
            st.tuples(st.ip_addresses(v=4), st.ip_addresses(v=4)),
            st.tuples(st.ip_addresses(v=6), st.ip_addresses(v=6)),
        ),
        st.binary(max_size=9),
    )
    def test_round_trip(self, addresses: tuple[object, object], rest: bytes) -> None:
        """The header is complete with its last byte."""
        client, destination = map(str, addresses)
        header = ProxyHeader((client, 1), (destination, 65535), "imap")
        data = header.encode("token")
        self.assertEqual(decode_header(data + rest, "token"), (header, rest))
        for end in range(len(data)):
            self.assertIsNone(decode_header(data[:end], "token"))

    def test_forged_header(self) -> None:
        """A header with another token, or a changed address, is rejected."""
        data = HEADER.encode("token")
        changed = data.replace(b"\xc0\x00\x02\x07", b"\x7f\x00\x00\x01")
        for forged, token in (data, "other"), (changed, "token"):
            with self.assertRaises(InvalidHeader):
                decode_header(forged, token)

    def test_no_header(self) -> None:
        for data in b"a1 LOGIN", b"PROXY TCP4 1.1.1.1 2.2.2.2 1 2\r\n":
            with self.assertRaises(InvalidHeader):
                decode_header(data, "token")


class _Recorder(Protocol):
    transport: Any

    def __init__(self) -> None:
        self.peer = ""
        self.received = b""

    def connectionMade(self) -> None:
        self.peer = self.transport.getPeer().host

    def dataReceived(self, data: bytes) -> None:
        self.received += data


class ServerTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.recorder = _Recorder()
        imap = Factory.forProtocol(lambda: self.recorder)
        self.server = ForwardedConnections(self.clock, "token", {"imap": imap})

    def connect(self, data: bytes, balancer: str = "127.0.0.1") -> StringTransport:
        transport: Any = StringTransport(peerAddress=IPv4Address("TCP", balancer, 4000))
        transport.protocol = self.server.buildProtocol(None)
        transport.protocol.makeConnection(transport)
        for index in range(len(data)):
            if not transport.disconnecting:
                transport.protocol.dataReceived(data[index : index + 1])
        return cast(StringTransport, transport)

    def test_client_address(self) -> None:
        """The service sees the address of the client, and the data after the header."""
        header = ProxyHeader(("192.0.2.7", 1), ("203.0.113.1", 143), "imap")
        self.connect(header.encode("token") + b"a1 NOOP\r\n")
        self.assertEqual(
            (self.recorder.peer, self.recorder.received), ("192.0.2.7", b"a1 NOOP\r\n")
        )

    def test_loopback_client_of_another_machine(self) -> None:
        """A client on a remote balancer's machine is not local: its password would cross the network."""
        header = ProxyHeader(("127.0.0.1", 1), ("127.0.0.1", 143), "imap")
        self.connect(header.encode("token"))
        self.assertEqual(self.recorder.peer, "127.0.0.1")
        self.connect(header.encode("token"), "10.0.0.5")
        self.assertEqual(self.recorder.peer, "10.0.0.5")

    def test_rejected_connections(self) -> None:
        """Connections without a valid header, for an unknown service, or without data are closed."""
        unknown = ProxyHeader(("192.0.2.7", 1), ("203.0.113.1", 143), "submission")
        for data in b"a1 LOGIN bob x\r\n", HEADER.encode("other"), unknown.encode("token"):
            self.assertTrue(self.connect(data).disconnecting)
        silent = self.connect(b"")
        self.clock.advance(9)
        self.assertFalse(silent.disconnecting)
        self.clock.advance(1)
        self.assertTrue(silent.disconnecting)
        self.assertEqual(self.recorder.peer, "")
