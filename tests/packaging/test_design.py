"""The packages and classes that PennCloud is built on do its work.

Most tests run a part of the product, and look at which functions of a package it calls.
"""

from __future__ import annotations

import re
import sys
import tomllib
from pathlib import Path

from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.internet.testing import StringTransport
from twisted.protocols.basic import LineReceiver
from twisted.scripts._twistd_unix import ServerOptions
from twisted.trial.unittest import SynchronousTestCase, TestCase
from twisted.web.resource import Resource
from twisted.web.server import Site
from twisted.web.static import Data

from penncloud.imap.connection import Connection
from penncloud.platform.connections.connection_table import ConnectionTable
from penncloud.platform.http.http_server import ClientSite
from penncloud.smtp.rspamd import Rspamd
from penncloud.store.coordinator.text_protocol import TextProtocol
from penncloud.store.lsm.bloom import probe_of
from penncloud.store.lsm.memtable import Memtable
from penncloud.store.placement.tablets import row_hash
from penncloud.store.server.protocol import KeyValueProtocol
from tests.services.mail.world import MailWorld
from tests.smtp.inbound_fixtures import ServerCase, SubmissionCase
from tests.smtp.outbound_fixtures import RelayCase, transaction_to
from tests.web.core.case import GET, ConnectionCase

ROOT = Path(__file__).parents[2]
PACKAGES = [
    "twisted",
    "txaio",
    "klein",
    "pyopenssl",
    "service-identity",
    "sortedcontainers",
    "mmh3",
    "treq",
]


class Calls:
    """Records the functions that this thread calls, as `module:qualified name`."""

    def __enter__(self):
        self.names = set()
        sys.setprofile(self._record)
        return self

    def __exit__(self, *_):
        sys.setprofile(None)

    def _record(self, frame, event, function):
        if event == "call":
            self.names.add(f"{frame.f_globals.get('__name__')}:{frame.f_code.co_qualname}")
        elif event == "c_call":
            self.names.add(f"{function.__module__}:{function.__name__}")

    def check(self, *prefixes):
        missing = [each for each in prefixes if not any(n.startswith(each) for n in self.names)]
        assert not missing, f"not called: {missing}"


def borrow(case, kind):
    """Return a case of another module, for its set-up and helpers."""
    other = kind()
    other.addCleanup, other.mktemp = case.addCleanup, case.mktemp
    return other


class DeclarationTests(SynchronousTestCase):
    def test_packages_are_dependencies(self):
        declared = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
        self.assertLessEqual(set(PACKAGES), {re.match(r"[\w.-]+", each)[0] for each in declared})

    def test_trial_runs_the_tests(self):
        self.assertIn("-m twisted.trial", (ROOT / "scripts" / "test").read_text())

    def test_twistd_has_a_plugin_for_each_role(self):
        options = {name: load for name, _, load, _ in ServerOptions().subCommands}
        for role in ("coordinator", "storage", "http", "smtp", "imap", "lb"):
            self.assertIn("config", options[f"penncloud-{role}"]())


class StoreTests(SynchronousTestCase):
    def test_wire_format_is_served_by_line_receivers(self):
        for protocol in (KeyValueProtocol, TextProtocol):
            self.assertTrue(issubclass(protocol, LineReceiver), protocol)

    def test_mmh3_hashes_rows_and_keys(self):
        for function in (row_hash, probe_of):
            with Calls() as calls:
                function(b"row")
            calls.check("mmh3:")

    def test_sortedcontainers_orders_the_memtable(self):
        memtable = Memtable(0)
        with Calls() as calls:
            list(memtable.runs(b"a", b"z"))
        calls.check("sortedcontainers.")


class WebTests(TestCase):
    def test_klein_routes_requests(self):
        web = borrow(self, ConnectionCase)
        web.setUp()
        channel, _ = web.connect()
        with Calls() as calls:
            channel.dataReceived(GET)
        self.assertEqual(len(web.answers), 1)
        calls.check("klein._resource:KleinResource.render")

    async def test_treq_asks_the_spam_filter(self):
        root = Resource()
        root.putChild(b"checkv2", answer := Data(b'{"action": "add header"}', "application/json"))
        answer.render_POST = answer.render_GET
        port = reactor.listenTCP(0, Site(root, timeout=None), interface="127.0.0.1")
        self.addCleanup(port.stopListening)
        url = f"http://127.0.0.1:{port.getHost().port}"
        envelope = {"client": "127.0.0.1", "helo": "me", "sender": "", "recipients": []}
        with Calls() as calls:
            rspamd = Rspamd(MailWorld(reactor).environment, url, "")
            verdict = await rspamd.scan(b"\r\n", is_complete=True, **envelope)
        self.assertTrue(verdict.is_junk)
        calls.check("treq.client:")


class TimeoutTests(ServerCase):
    def test_txaio_batches_the_idle_timeouts_of_each_server(self):
        clock = Clock()
        self.patch(self.server, "environment", MailWorld(clock).environment)
        site = ClientSite(Resource(), reactor=clock, connections=ConnectionTable(100))

        def imap(_):
            connection = Connection(self.server.environment)
            connection.setTimeout(60)
            return connection

        for build in (self.server.buildProtocol, site.buildProtocol, imap):
            with Calls() as calls:
                protocols = [build(None) for _ in range(10)]
                for protocol in protocols:
                    protocol.makeConnection(StringTransport())
            calls.check("txaio.")
            self.assertEqual(len(clock.getDelayedCalls()), 1)
            for protocol in protocols:
                protocol.connectionLost()


class MailTests(RelayCase):
    async def test_twisted_mail_finds_the_server_and_sends_to_it(self):
        self.serve("127.0.0.1")
        self.zone.mx["x.org"], self.zone.a["a.org"] = [(1, "a.org")], ["127.0.0.1"]
        with Calls() as calls:
            replies = await self.send("x.org", transaction_to("b@x.org"))
        self.assertEqual(replies["b@x.org"].code, 250)
        calls.check(
            "twisted.mail.relaymanager:MXCalculator.getMX",
            "twisted.mail.relaymanager:MXCalculator._cbMX",
            "twisted.mail.smtp:ESMTPClient.esmtpState_ehlo",
            "twisted.mail.smtp:SMTPClient.lineReceived",
            "twisted.mail.smtp:SMTPClient.smtpState_toOrData",
        )

    async def test_twisted_mail_logs_in_over_verified_tls_and_receives(self):
        submission = borrow(self, SubmissionCase)
        await submission.setUp()
        self.addCleanup(lambda: Deferred.fromCoroutine(submission.tearDown()))
        with Calls() as calls:
            await submission.check_smart_host()
        calls.check(
            "OpenSSL.SSL:Connection.do_handshake",
            "service_identity.",
            "twisted.mail.smtp:ESMTPClient.esmtpState_starttls",
            "twisted.mail.smtp:ESMTPClient.authenticate",
            "twisted.mail.smtp:SMTPFactory.buildProtocol",
            "twisted.mail.smtp:SMTP.state_COMMAND",
            "twisted.mail.smtp:SMTP.sendCode",
            "twisted.mail.smtp:ESMTP.do_EHLO",
            "twisted.mail.smtp:ESMTP.ext_STARTTLS",
            "twisted.mail.smtp:ESMTP.state_AUTH",
        )
