"""The relay's process with the real coturn, on a loopback address."""

from __future__ import annotations

import os
import socket
import subprocess
import time
from pathlib import Path
from unittest import skipUnless

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.relay.coturn import PERSON_ALLOCATIONS
from penncloud.deploy.relay.gate import PERSON_BYTES_PER_S
from penncloud.deploy.relay.keeper import find_coturn
from penncloud.deploy.relay.orders import READY, Order
from penncloud.platform.children.commands import python_command
from penncloud.platform.turn_credentials import Ticket
from tests.deploy.relay.client import (
    PATIENCE_S,
    TurnClient,
    channel_data,
    decode,
    encode,
    plain_address,
)

SECRET = "the-secret-of-this-test"
UDP, TCP = socket.SOCK_DGRAM, socket.SOCK_STREAM


@skipUnless(find_coturn(), "coturn is not installed")
class RelayCase(SynchronousTestCase):
    def setUp(self):
        with socket.create_server(("127.0.0.1", 0)) as probe:
            self.port = probe.getsockname()[1]
        self.relay = self.start_relay()
        self.assertEqual(self.relay.stdout.readline(), READY)

    def start_relay(self):
        order = Order(os.getpid(), find_coturn(), ("127.0.0.1",), self.port, SECRET)
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        relay = subprocess.Popen(python_command("penncloud.taps.relay"), **pipes)
        self.enterContext(relay)
        self.addCleanup(relay.terminate)
        relay.stdin.write(msgspec.json.encode(order))
        relay.stdin.close()
        return relay

    def enterContext(self, manager):
        self.addCleanup(manager.__exit__, None, None, None)
        return manager.__enter__()

    def connect(self, kind):
        connection = self.enterContext(socket.socket(type=kind))
        connection.connect(("127.0.0.1", self.port))
        return connection

    def client(self, person, call="room", *, kind=UDP, lifetime_s=600, secret=SECRET):
        ticket = Ticket.issue(SECRET, person, int(time.time()) + lifetime_s, call)
        return TurnClient(self.connect(kind), ticket.username, ticket.password(secret))

    def allocated(self, *arguments, **keys):
        client = self.client(*arguments, **keys)
        self.assertEqual(client.allocate(), 0)
        self.assertEqual(client.permit(client.address), 0)
        return client


class ServerTests(RelayCase):
    def coturn_pid(self):
        pid = self.relay.pid
        return int(Path(f"/proc/{pid}/task/{pid}/children").read_text())

    def test_one_port_connects_udp_and_tcp_clients(self):
        ada, bob = self.allocated("ada"), self.allocated("bob", kind=TCP)
        self.assertEqual(ada.address[0], "192.0.2.1")
        ada.send(b"hello", bob.address)
        self.assertEqual(bob.receive(), b"hello")
        bob.ask_for_channel(0x4000, ada.address)
        self.assertEqual(bob.read()[:2], b"\x01\x09")
        bob.connection.sendall(channel_data(0x4000, b"odd"))
        self.assertEqual(ada.receive(), b"odd")
        ada.send(b"again", bob.address)
        self.assertEqual(bob.receive(), b"again")

    def test_stun_reports_the_address_of_the_client(self):
        client = TurnClient(self.connect(UDP), "", "")
        client.connection.send(encode(0x01, []))
        self.assertEqual(
            plain_address(decode(client.read())[0x20]), client.connection.getsockname()
        )

    def test_wrong_and_expired_credentials_are_refused(self):
        self.assertEqual(self.client("ada", secret="guessed").allocate(), 401)
        self.assertEqual(self.client("ada", lifetime_s=-5).allocate(), 401)

    def test_other_addresses_and_services_are_not_reached(self):
        ada, bob = self.allocated("ada"), self.allocated("bob")
        # coturn alone delivers to this address, as it does to services that listen on all addresses.
        command_line = Path(f"/proc/{self.coturn_pid()}/cmdline").read_text().split("\0")
        settings = Path(command_line[2].replace("self", str(self.coturn_pid()))).read_text()
        relay_ip = settings.partition("relay-ip=")[2].split()[0]
        services = [self.enterContext(socket.socket(type=UDP)) for _ in range(2)]
        for service, host in zip(services, (relay_ip, "127.0.0.1"), strict=True):
            service.bind((host, 0))
            service.setblocking(False)
        own, other = (each.getsockname() for each in services)
        self.assertEqual(ada.permit(other), 403)
        ada.ask_for_channel(0x4000, bob.address)
        for number, target in enumerate([own, (ada.address[0], own[1]), other], 0x4001):
            ada.send(b"forbidden", target)
            ada.send(b"forbidden", target, bob.address)
            ada.ask_for_channel(number, target)
            ada.ask_for_channel(0x4000, target)
            ada.permit(bob.address)  # waits for coturn
            ada.connection.send(channel_data(number, b"forbidden"))
        ada.connection.send(channel_data(0x4000, b"allowed"))
        first = bob.receive()
        for service in services:
            self.assertRaises(BlockingIOError, service.recv, 100)
        self.assertEqual(first, b"allowed")

    def test_nothing_passes_between_calls(self):
        ada, bob = self.allocated("ada"), self.allocated("bob")
        eve = self.allocated("eve", "another room")
        eve.send(b"forbidden", bob.address)
        eve.permit(bob.address)  # waits for coturn
        ada.send(b"allowed", bob.address)
        self.assertEqual(bob.receive(), b"allowed")

    def test_allocation_ends_with_its_credentials(self):
        ada = self.allocated("ada", kind=TCP, lifetime_s=3)
        self.assertRaises((EOFError, ConnectionResetError), ada.read)

    def test_quota_counts_the_allocations_of_a_person_in_all_calls(self):
        for number in range(PERSON_ALLOCATIONS):
            client = self.client("ada", f"room {number}", lifetime_s=600 + number)
            self.assertEqual(client.allocate(), 0)
        self.assertEqual(self.client("ada", "one more").allocate(), 486)
        self.assertEqual(self.client("bob").allocate(), 0)

    def test_bandwidth_of_a_person_is_limited(self):
        ada, bob = self.allocated("ada", kind=TCP), self.allocated("bob", kind=TCP)
        cleo = self.allocated("cleo", kind=TCP)
        started, received = time.monotonic(), 0
        for _ in range(100):  # In small bursts, so that no buffer overflows.
            for _ in range(20):
                ada.send(bytes(4000), bob.address)
            cleo.send(b"end", bob.address)
            while (data := bob.receive()) != b"end":
                received += len(data)
        seconds = int(time.monotonic() - started) + 2
        self.assertLessEqual(received, seconds * PERSON_BYTES_PER_S)
        self.assertGreater(received, PERSON_BYTES_PER_S / 2)

    def test_garbage_ends_only_its_own_connection(self):
        ada, bob = self.allocated("ada"), self.allocated("bob", kind=TCP)
        for garbage in (b"", b"\0", b"\0\x03\xff\xff", b"\0\x01\0\0" + bytes(16)):
            ada.connection.send(garbage)
        stranger = TurnClient(self.connect(TCP), "", "")
        stranger.connection.sendall(b"GET / HTTP/1.1\r\n\r\n")
        self.assertRaises((EOFError, ConnectionResetError), stranger.read)
        ada.send(b"hello", bob.address)
        self.assertEqual(bob.receive(), b"hello")

    def test_coturn_is_unprivileged_and_the_relay_ends_with_it(self):
        process = Path(f"/proc/{self.coturn_pid()}")
        self.assertNotIn(SECRET, (process / "cmdline").read_text())
        self.assertNotIn("Uid:\t0\t", (process / "status").read_text())
        os.kill(int(process.name), 9)
        self.relay.wait(PATIENCE_S)
        self.assertIn(b"coturn has ended", self.relay.stderr.read())

    def test_a_used_port_is_named(self):
        error = self.start_relay().stderr.read().decode()
        self.assertEqual(error, f"port {self.port}: Address already in use\n")
