"""The gate's bounds, and its parser. test_server.py has what needs coturn."""

import contextlib

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.relay import gate, messages
from penncloud.platform.turn_credentials import Ticket
from tests.deploy.relay.client import channel_data, encode, xor_address

ATTRIBUTES = st.lists(st.tuples(st.sampled_from([6, 12, 18, 19]), st.binary(max_size=9)))
MESSAGES = st.one_of(
    st.builds(encode, st.sampled_from([1, 3, 4, 8, 9, 0x16]), ATTRIBUTES),
    st.builds(channel_data, st.integers(0x4000, 0x7FFF), st.binary(max_size=9)),
)
quick = settings(max_examples=100, derandomize=True, deadline=None, database=None)


def address(port):
    return xor_address(("192.0.2.1", port))


def naming(person, expires_at=600):
    return encode(
        0x03, [(0x06, Ticket.issue("secret", person, expires_at, "room").username.encode())]
    )


def data_for(port, size=1):
    return encode(0x16, [(0x12, address(port)), (0x13, bytes(size))])


class GateTests(SynchronousTestCase):
    def setUp(self):
        self.clock = Clock()
        self.gate = gate.Gate(self.clock.seconds)
        self.closed = []

    def open(self, name):
        return self.gate.open(lambda: self.closed.append(name))

    def allocated(self, person, port):
        session = self.open(person)
        self.assertTrue(self.gate.admits(session, naming(person)))
        self.gate.note_response(session, encode(0x103, [(0x16, address(port))]))
        self.refresh(session, 600)
        return session

    def refresh(self, session, lifetime_s):
        self.gate.note_response(session, encode(0x104, [(0x0D, lifetime_s.to_bytes(4))]))

    def test_strangers_displace_only_each_other_and_not_for_long(self):
        self.allocated("ada", 1)
        for number in range(gate.MAX_PENDING + 1):
            self.open(number)
        self.assertEqual(self.closed, [0])
        self.clock.advance(gate.PENDING_S)
        self.gate.tick()
        self.assertEqual(self.closed, list(range(gate.MAX_PENDING + 1)))

    def test_neither_a_refresh_nor_another_name_extends_a_session(self):
        ada = self.allocated("ada", 1)
        self.assertFalse(self.gate.admits(ada, naming("ada", expires_at=9999)))
        self.clock.advance(599)
        self.refresh(ada, 600)
        self.clock.advance(1)
        self.gate.tick()
        self.assertEqual(self.closed, ["ada"])

    def test_the_port_of_a_released_allocation_gets_nothing(self):
        ada, bob = self.allocated("ada", 1), self.allocated("bob", 2)
        self.assertTrue(self.gate.admits(ada, encode(9, [(12, b"\x40\0\0\0"), (18, address(2))])))
        both = (data_for(2), channel_data(0x4000, b"x"))
        self.assertEqual([self.gate.admits(ada, each) for each in both], [True, True])
        self.refresh(bob, 0)
        self.assertEqual([self.gate.admits(ada, each) for each in both], [False, False])

    def test_all_people_together_have_a_budget_for_each_second(self):
        sessions = [self.allocated(f"person {port}", port) for port in range(30)]
        data = data_for(0, 4000)
        passed = sum(self.gate.admits(each, data) for each in sessions for _ in range(250))
        self.assertEqual(passed, gate.MACHINE_BYTES_PER_S // len(data))
        self.gate.tick()
        self.assertTrue(self.gate.admits(sessions[-1], data))

    @quick
    @given(st.lists(MESSAGES), st.integers(0, 300))
    def test_a_stream_may_be_cut_anywhere(self, sent, cut):
        stream = b"".join(sent)
        first, rest = messages.split_stream(stream[:cut])
        second, rest = messages.split_stream(rest + stream[cut:])
        self.assertEqual((first + second, rest), (sent, b""))

    @quick
    @given(MESSAGES, st.integers(0, 60), st.binary(max_size=4))
    def test_no_datagram_of_a_stranger_carries_data(self, message, place, damage):
        datagram = message[:place] + damage + message[place + len(damage) :]
        with contextlib.suppress(messages.BadMessage):
            if self.gate.admits(self.open("stranger"), messages.from_datagram(datagram)):
                self.assertIn(int.from_bytes(datagram[:2]), (3, 4, 8))
