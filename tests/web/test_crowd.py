"""A thousand sync clients and a thousand mail programs connect from one address, and hashes take time."""

from base64 import b64encode

from attrs import evolve
from prometheus_client import CollectorRegistry
from twisted.internet.address import IPv4Address
from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater
from twisted.internet.testing import MemoryReactorClock, StringTransport
from twisted.trial.unittest import SynchronousTestCase

from penncloud.imap.context import ImapContext
from penncloud.imap.node import ImapServer
from penncloud.imap.open_connections import (
    MAX_WAIT_S,
    MAX_WAITING_PER_CLIENT,
    TIME_TO_LOG_IN_S,
    ImapConnections,
)
from penncloud.platform.config import Cluster, Imap
from penncloud.services.base.rights import SYSTEM
from penncloud.services.cloud import Cloud
from penncloud.services.identity.logins.authentication import MAX_WAITING_LOGINS_PER_CLIENT
from penncloud.services.identity.logins.sessions import csrf_token
from tests.tiers import second_tier
from tests.web.frontend import QUICK, environment_for, start_frontend

PASSWORD = "correct horse battery"
NAMES = [f"user{number}" for number in range(1000)]
OFFICE, ELSEWHERE = "127.0.0.1", "127.0.0.2"


class CrowdTests(SynchronousTestCase):
    def setUp(self):
        self.clock, self.hash_s, self.hashes = MemoryReactorClock(), 0, 0
        self.environment = evolve(
            environment_for(self.clock), hash_in_thread=self.hash, max_clients=10_000
        )
        self.frontend = start_frontend(self.clock, environment=self.environment)
        self.cloud = self.frontend.context.cloud
        self.start_imap()

    def start_imap(self, **keys):
        config = Imap(**keys)
        cloud = Cloud(self.cloud.table, self.environment, Cluster(), hasher=QUICK)
        connections = ImapConnections(self.clock, CollectorRegistry(), config)
        self.imap = ImapServer(ImapContext(cloud, config, None), connections, is_encrypted=False)

    async def hash(self, function, *args):
        if self.hash_s:
            self.hashes += 1
            await deferLater(self.clock, self.hash_s)
        return function(*args)

    def do(self, coroutine):
        return self.successResultOf(Deferred.fromCoroutine(coroutine))

    def create(self, names):
        self.do(self.cloud.accounts.passwords.prepare())
        for name in names:
            self.do(self.cloud.accounts.create(name, PASSWORD))
        self.hash_s = 0.08

    def wait(self, seconds):
        self.clock.pump([0.1] * int(10 * seconds))

    def connect(self, server, text="", address=OFFICE):
        transport = StringTransport(peerAddress=IPv4Address("TCP", address, 1), lenient=True)
        transport.protocol = server.buildProtocol(None)
        transport.protocol.makeConnection(transport)
        transport.protocol.dataReceived(text.encode())
        return transport

    def poll(self, name, password=PASSWORD, address=OFFICE):
        login = b64encode(f"{name}:{password}".encode()).decode()
        head = f"PROPFIND /remote.php/dav/files/{name}/ HTTP/1.1\r\nHost: localhost\r\nDepth: 0\r\n"
        return self.connect(
            self.frontend.site, f"{head}Authorization: Basic {login}\r\n\r\n", address
        )

    @second_tier
    def test_nobody_gets_an_error(self):
        self.create(NAMES)
        polls, programs = [], []
        for name in NAMES:
            polls.append(self.poll(name))
            programs.append(self.connect(self.imap, f'a LOGIN {name} "{PASSWORD}"\r\n'))
            self.clock.advance(0.002)
        self.wait(55)
        self.assertEqual({status(each) for each in polls}, {b"207"})
        self.assertEqual(sum(b"\r\na OK " in each.value() for each in programs), len(NAMES))
        self.assertFalse(any(each.disconnecting for each in (*polls, *programs)))

    def test_waiting_is_bounded_and_allows_no_more_guesses(self):
        self.create(["anna"])
        guesses = [
            self.poll("anna", f"guess {n}") for n in range(MAX_WAITING_LOGINS_PER_CLIENT + 50)
        ]
        self.wait(2)
        self.assertEqual(self.hashes, 10)
        self.assertEqual({status(each) for each in guesses}, {b"401", b"429", b"503"})

    def test_waiting_browsers_are_refused_in_a_row_without_overflowing_the_stack(self):
        self.create(["anna"])
        visitor = "a" * 32
        form = f"csrf={csrf_token(visitor)}&name=anna&password=wrong"
        text = (
            f"POST /login HTTP/1.1\r\nHost: localhost\r\nCookie: penncloud_visitor={visitor}\r\n"
            f"Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {len(form)}\r\n\r\n{form}"
        )
        for count in (9, 100):
            guesses = [self.connect(self.frontend.site, text) for _ in range(count)]
            self.wait(2)
        self.assertEqual([status(each) for each in guesses[1:]], [b"429"] * 99)

    def test_app_passwords_and_other_addresses_do_not_wait_for_a_flood(self):
        self.create(["anna"])
        app_password = self.do(
            self.cloud.authenticator.app_passwords.create("anna", "phone", requester=SYSTEM)
        )
        for name in NAMES:
            self.poll(name)
        self.assertEqual(status(self.poll("anna", app_password)), b"207")
        other = self.poll("anna", address=ELSEWHERE)
        self.wait(0.5)
        self.assertEqual(status(other), b"207")
        self.wait(20)
        self.assertLess(self.hashes, 220)

    def test_silent_connections_make_room_only_after_their_time_to_log_in(self):
        self.start_imap(max_connections_per_client=1)
        first, gone, waiting = (self.connect(self.imap) for _ in range(3))
        gone.protocol.connectionLost()
        self.assertIn(b"* OK", self.connect(self.imap, address=ELSEWHERE).value())
        self.wait(TIME_TO_LOG_IN_S - 1)
        self.assertEqual((first.disconnecting, waiting.value()), (False, b""))
        first.protocol.dataReceived(b"a NOOP\r\n")
        self.wait(2)
        self.assertIn(b"* BYE", first.value())
        self.assertIn(b"* OK", waiting.value())

    def test_number_and_time_of_connections_without_a_greeting_are_bounded(self):
        self.start_imap(max_connections_per_client=1)
        *_, last, surplus = (self.connect(self.imap) for _ in range(MAX_WAITING_PER_CLIENT + 2))
        self.assertEqual((last.value(), surplus.value()), (b"", b"* BYE Too many connections\r\n"))
        self.wait(MAX_WAIT_S + 1)
        self.assertEqual(last.value(), surplus.value())

    def test_waiting_connections_count_for_the_total_and_are_closed_first(self):
        self.start_imap(max_connections_per_client=1, max_connections=4)
        crowd = [self.connect(self.imap) for _ in range(10)]
        self.assertIn(b"* OK", self.connect(self.imap, address=ELSEWHERE).value())
        self.assertEqual([each for each in crowd if not each.disconnecting], crowd[:3])


def status(transport):
    return transport.value()[9:12]
