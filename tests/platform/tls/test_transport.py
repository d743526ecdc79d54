"""Tests of the TLS transport. Its peer is the standard library's TLS."""

from __future__ import annotations

import contextlib
import random
import ssl

from OpenSSL import SSL
from twisted.internet.protocol import Factory, Protocol
from twisted.internet.task import Clock
from twisted.internet.testing import StringTransport
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.tls.contexts import ReplaceableCertificate, over_tls

DATA = random.Random(1).randbytes(1_000_001)


class Recorder(Protocol):
    def connectionMade(self):
        self.pieces = []

    def dataReceived(self, data):
        self.pieces.append(data)

    def connectionLost(self, reason):
        self.reason = reason


class Wire(StringTransport):
    writes = 0

    def write(self, data):
        self.writes += 1
        super().write(data)


class TransportTests(SynchronousTestCase):
    def setUp(self):
        self.clock, self.wire, self.protocol = Clock(), Wire(), Recorder()
        certificate = ReplaceableCertificate(["cloud.test"], 1_800_000_000)
        factory = over_tls(self.clock, certificate, Factory.forProtocol(lambda: self.protocol))
        self.server = factory.buildProtocol(None)
        self.server.makeConnection(self.wire)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.client = context.wrap_bio(self.incoming, self.outgoing)

    def shake_hands(self):
        for _ in range(2):
            self.deliver()
            with contextlib.suppress(ssl.SSLWantReadError):
                self.client.do_handshake()
            self.server.dataReceived(self.outgoing.read())

    def deliver(self):
        self.clock.advance(0)
        self.incoming.write(self.wire.value())
        self.wire.clear()

    def encrypted(self, data):
        self.client.write(data)
        return self.outgoing.read()

    def received(self):
        self.deliver()
        data = bytearray()
        with contextlib.suppress(ssl.SSLWantReadError):
            while piece := self.client.read(20_000):
                data += piece
        return data

    def test_records_of_one_read_arrive_together(self):
        self.shake_hands()
        sent = self.encrypted(DATA)
        self.server.dataReceived(sent[:100_000])
        self.server.dataReceived(sent[100_000:])
        self.assertEqual(len(self.protocol.pieces), 2)
        self.assertEqual(b"".join(self.protocol.pieces), DATA)

    def test_data_before_the_end_of_tls_arrives(self):
        self.shake_hands()
        self.client.write(b"last")
        with contextlib.suppress(ssl.SSLWantReadError):
            self.client.unwrap()
        self.server.dataReceived(self.outgoing.read())
        self.assertEqual(self.protocol.pieces, [b"last"])
        self.assertTrue(self.wire.disconnecting)

    def test_damaged_record_ends_the_connection(self):
        self.shake_hands()
        good, bad, later = (bytearray(self.encrypted(x)) for x in (b"good", b"bad", b"later"))
        bad[-1] ^= 1
        self.server.dataReceived(bytes(good + bad + later))
        self.assertTrue(self.wire.disconnecting)
        self.server.connectionLost()
        self.assertEqual(self.protocol.pieces, [b"good"])
        self.assertTrue(self.protocol.reason.check(SSL.Error))

    def test_nothing_arrives_after_an_abort(self):
        self.shake_hands()
        self.server.abortConnection()
        self.server.dataReceived(self.encrypted(b"late"))
        self.assertEqual(self.protocol.pieces, [])

    def test_large_write_is_sent_in_few_pieces_and_in_order(self):
        self.shake_hands()
        self.wire.writes = 0
        for data in (b"head", DATA, b"tail"):
            self.server.write(data)
        self.server.loseConnection()
        self.assertEqual(self.received(), b"head" + DATA + b"tail")
        self.assertLess(self.wire.writes, 12)

    def test_large_write_waits_for_the_handshake(self):
        self.server.write(DATA)
        self.shake_hands()
        self.assertEqual(self.received(), DATA)
