"""Several messages in one connection, and commands that are sent together."""

from itertools import count

from attrs import evolve
from msgspec.structs import replace
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.internet.testing import StringTransport
from twisted.trial.unittest import SynchronousTestCase

from penncloud.smtp import idle_sessions
from penncloud.smtp.client import ClientSession, Timeouts
from penncloud.smtp.idle_sessions import IDLE_S, MAX_IDLE_SESSIONS, IdleSessions, OpenSession
from penncloud.smtp.relay import Relay
from tests.harness.environment import environment
from tests.smtp.outbound_fixtures import RelayCase, transaction_to

PIPELINING = "250-there\r\n250 PIPELINING"


def only_the_second(usual, reply):
    """Return a step of a script that gives another reply the second time."""
    numbers = count(1)
    return lambda _: reply if next(numbers) == 2 else usual


class ReuseTests(RelayCase):
    def start(self, **script):
        self.patch(idle_sessions, "IDLE_S", 600)
        server = self.serve("127.0.0.2", **script)
        self.zone.a.update({"x.org": ["127.0.0.2"], "y.org": ["127.0.0.2"]})
        self.config = replace(self.config, relay_port=self.port)
        self.idle = IdleSessions()
        world = self.world
        self.relay = Relay(world.environment, self.config, self.dns, world.table, idle=self.idle)
        return server

    async def tearDown(self):
        self.idle.close()
        await super().tearDown()

    async def codes_of(self, *recipients):
        codes = []
        for each in recipients:
            sent = transaction_to(each, content=f"To: {each}\r\n\r\nx\r\n".encode())
            codes.append((await self.relay.send(each.partition("@")[2], sent))[each].code)
        return codes

    async def test_each_domain_gets_its_messages_in_one_connection(self):
        server = self.start(EHLO=PIPELINING)
        recipients = "a@x.org", "b@y.org", "c@x.org", "d@y.org", "e@x.org"
        self.assertEqual(await self.codes_of(*recipients), [250] * 5)
        self.assertEqual(server.connections, 2)
        self.assertEqual([x.split()[1].decode() for x in server.messages], list(recipients))

    async def test_smart_host_gets_all_messages_in_one_connection(self):
        server = self.start()
        self.relay.configure(replace(self.config, smart_host=f"127.0.0.2:{self.port}"))
        self.assertEqual(await self.codes_of("a@x.org", "b@y.org"), [250, 250])
        self.assertEqual(server.connections, 1)

    async def test_changed_configuration_applies_to_the_next_message(self):
        server = self.start()
        await self.codes_of("a@x.org")
        self.relay.configure(replace(self.config, private_mx_networks=[]))
        self.assertEqual((await self.codes_of("b@x.org"), len(server.messages)), ([550], 1))

    async def test_limit_of_a_session_neither_delays_nor_returns_a_message(self):
        server = self.start()
        usual = dict(server.script)
        for step, reply in (
            ("MAIL", "421 4.7.0 too many messages"),
            ("MAIL", "550 5.7.0 too many messages"),
            ("MAIL", None),
            ("RCPT", "451 4.7.0 too many messages"),
            ("DATA", None),
        ):
            server.script = usual | {step: only_the_second(usual[step], reply)}
            server.messages.clear()
            self.assertEqual(await self.codes_of("a@x.org", "b@x.org"), [250, 250], reply)
            self.assertEqual(len(server.messages), 2, reply)

    async def test_refused_recipient_is_asked_for_once(self):
        server = self.start(RCPT=only_the_second("250 ok", "550 5.1.1 unknown"))
        self.assertEqual(await self.codes_of("a@x.org", "b@x.org", "c@x.org"), [250, 550, 250])
        self.assertEqual(server.lines.count("RCPT TO:<b@x.org>"), 1)

    async def test_announced_limit_of_messages_is_kept(self):
        server = self.start(EHLO="250-there\r\n250 LIMITS RCPTMAX=9 MAILMAX=2")
        await self.codes_of(*["a@x.org"] * 5)
        self.assertEqual(server.connections, 3)


class SessionTests(SynchronousTestCase):
    def setUp(self):
        self.clock = Clock()
        self.idle = IdleSessions()

    def converse(self, *replies, transaction=None):
        session = ClientSession(environment(self.clock), "us", Timeouts())
        session.makeConnection(StringTransport())
        sending = session.transact(transaction or transaction_to("b@x.org"))
        self.sending = Deferred.fromCoroutine(sending)
        for reply in ("220 there", PIPELINING, *replies):
            session.dataReceived(f"{reply}\r\n".encode())
        return session

    def commands(self, session):
        return session.transport.value().decode().splitlines()[1:]

    def kept(self):
        session = self.converse("250 ok", "250 ok", "354 go", "250 taken")
        self.idle.keep(OpenSession("route", "host", session))
        return session

    def test_envelope_of_one_recipient_is_sent_at_once(self):
        session = self.converse()
        envelope = ["MAIL FROM:<alice@penncloud>", "RCPT TO:<b@x.org>", "DATA"]
        self.assertEqual(self.commands(session), envelope)
        session.dataReceived(b"250 ok\r\n250 ok\r\n354 go\r\n")
        self.assertEqual(self.commands(session), [*envelope, "Subject: s", "", "x", "."])

    def test_refusal_in_an_envelope_counts_although_later_commands_succeed(self):
        for replies in (["550 no", "250 ok", "354 go"], ["250 ok", "550 no", "354 go"]):
            session = self.converse(*replies)
            reply = self.successResultOf(self.sending).replies["b@x.org"]
            self.assertEqual((reply.code, session.is_reusable), (550, False))
            self.assertEqual(self.commands(session)[-1], "DATA")

    def test_probe_and_several_recipients_wait_for_each_reply(self):
        probe = evolve(transaction_to("b@x.org"), is_probe=True)
        for transaction in (probe, transaction_to("a@x.org", "b@x.org")):
            self.assertEqual(len(self.commands(self.converse(transaction=transaction))), 1)

    def test_idle_session_ends_politely(self):
        session = self.kept()
        self.clock.advance(IDLE_S)
        self.assertEqual((self.commands(session)[-1], self.idle.take("route")), ("QUIT", None))

    def test_session_that_the_server_ends_is_not_used(self):
        self.kept().dataReceived(b"421 timeout\r\n")
        self.assertIsNone(self.idle.take("route"))

    def test_the_oldest_of_too_many_sessions_ends(self):
        sessions = [self.kept() for _ in range(MAX_IDLE_SESSIONS + 1)]
        self.assertEqual([x for x in sessions if x.transport.disconnecting], sessions[:1])


class AddressTests(RelayCase):
    async def test_ipv6_addresses_are_looked_up_only_if_the_first_others_fail(self):
        server = self.serve("127.0.0.2")
        self.zone.a["x.org"] = ["127.0.0.2"]
        await self.send("x.org", transaction_to("b@x.org"))
        self.assertNotIn("AAAA x.org", self.zone.asked)
        server.script["CONNECT"] = "421 busy"
        await self.send("x.org", transaction_to("b@x.org"))
        self.assertEqual(("AAAA x.org" in self.zone.asked, server.connections), (True, 2))
