"""Other accounts at a provider that runs the real Dovecot and Postfix."""

import imaplib
import os
import smtplib
import socket
import time
from functools import partial
from unittest import mock

from msgspec.structs import replace
from prometheus_client import CollectorRegistry
from twisted.internet.defer import Deferred
from twisted.internet.protocol import Factory, Protocol
from twisted.internet.threads import blockingCallFromThread, deferToThread
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Cluster, Http, Smtp
from penncloud.platform.http.outside_http import OutsideHttp
from penncloud.services.base.edits import NO_BASE
from penncloud.services.base.rights import SYSTEM
from penncloud.services.cloud import Cloud
from penncloud.services.formats.addresses import parse_address
from penncloud.services.formats.sources import SourceError
from penncloud.services.mail.imports.logins import Password
from penncloud.services.mail.other_accounts.accounts import TypedAccount
from penncloud.services.mail.other_accounts.arrivals import Arrivals
from penncloud.services.mail.other_accounts.feature import OtherAccountsFeature
from penncloud.services.mail.other_accounts.fetching import RUNS_OF_FAILING, RUNS_PER_OWNER, Fetcher
from penncloud.services.mail.other_accounts.rows import (
    ACCOUNT_ROWS,
    ACCOUNTS,
    CHECK,
    FETCHED,
    MailServer,
)
from penncloud.services.mail.other_accounts.servers import BadAccount
from penncloud.services.mail.other_accounts.store import MARKS_KEPT_S, AccountStore
from penncloud.services.mail.sending.sending import ForeignSender, Recipients
from penncloud.services.mail.settings.mail_settings import Vacation, change_settings
from penncloud.smtp import other_servers
from penncloud.smtp.client import Timeouts
from penncloud.smtp.node import SmtpNode
from penncloud.smtp.other_servers import AccountClient
from penncloud.web.mail._other_accounts import accounts_of
from tests.certificates import TestAuthority
from tests.processes.ports import free_ports
from tests.services.mail import dovecot, world
from tests.services.mail.token_server import TokenServer
from tests.smtp import postfix
from tests.smtp.fake_servers import NameServer, reactor
from tests.smtp.inbound_fixtures import MemoryTableClient
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

PHASE = "servers"

ADDRESS = "alice@uni.test"
LOOPBACK = ["127.0.0.0/8"]
_DELIVERY = """\
myhostname = mx.uni.test
mydestination =
relay_domains = penncloud
virtual_mailbox_domains = uni.test
virtual_mailbox_base = {mail}
virtual_mailbox_maps = inline:{{alice@uni.test=alice/, both@uni.test=alice/,
  grace@uni.test=grace/, ada@uni.test=ada/}}
virtual_alias_maps = inline:{{ {{both@uni.test = both@uni.test, alice@penncloud}} }}
virtual_minimum_uid = 1
virtual_uid_maps = static:{uid}
virtual_gid_maps = static:{gid}
transport_maps = inline:{{penncloud=smtp:[127.0.0.1]:{port}}}
default_transport = error
smtp_dns_support_level = disabled
smtpd_sender_login_maps = inline:{{alice@uni.test=alice, ada@uni.test=ada, grace@uni.test=grace}}
"""
_LOGIN = "smtpd_tls_security_level=encrypt smtpd_sasl_auth_enable=yes"
_SERVICES = {
    "mx": "",
    "submission": f"{_LOGIN} smtpd_sender_restrictions=reject_sender_login_mismatch",
    "anonymous": "smtpd_tls_security_level=encrypt",
    "plain": "smtpd_sasl_auth_enable=yes",
}


def mail(subject, to=ADDRESS, text="hello"):
    return (
        f"From: ann@x.test\r\nTo: {to}\r\nSubject: {subject}\r\n"
        f"Message-ID: <{subject}@x.test>\r\n\r\n{text}\r\n"
    ).encode()


@second_tier
class OtherAccountTests(TestCase):
    skip = postfix.missing() or dovecot.MISSING or None

    async def setUp(self):
        self.world = world.MailWorld(reactor)
        self.world.offset_s = time.time() - reactor.seconds()
        self.port, self.submission_port = (first := free_ports(2)), first + 1
        self.start_provider()
        self.cloud = self.frontend("http-1")
        self.accounts = accounts_of(self.cloud, "alice", SYSTEM)
        names = NameServer()
        self.addCleanup(names.stop)
        role = Smtp(
            id="smtp-1",
            port=self.port,
            submission_port=self.submission_port,
            hostname="mx.penncloud",
            resolver=names.address,
            private_mx_networks=LOOPBACK,
            smart_host=f"127.0.0.1:{self.postfix.ports['mx']}",
        )
        table = MemoryTableClient(self.world.table)
        node = SmtpNode(self.world.environment, Cluster(), role, table, CollectorRegistry())
        await node.start()
        self.addCleanup(node.stop)

    def start_provider(self):
        authority = TestAuthority(os.path.abspath(self.mktemp()))
        authority.issue("imap", "imap-1", "127.0.0.1")
        self.tokens = TokenServer(self)
        token_url = f"{self.tokens.url}/info/"
        self.dovecot = dovecot.Dovecot(authority.out / "imap-1.pem", token_url=token_url)
        self.addCleanup(self.dovecot.stop)
        base = self.dovecot.maildir("")
        owner = base.stat()
        settings = _DELIVERY.format(mail=base, uid=owner.st_uid, gid=owner.st_gid, port=self.port)
        with mock.patch.object(postfix, "PASSWORD", dovecot.PASSWORD):
            self.postfix = postfix.Postfix(_SERVICES, settings, token_url=token_url)
        self.addCleanup(self.postfix.stop)
        trusted = self.postfix.path / "trusted.pem"
        authorities = authority.out / "ca.pem", self.postfix.authority
        trusted.write_bytes(b"".join(each.read_bytes() for each in authorities))
        self.enterContext(mock.patch.dict(os.environ, SSL_CERT_FILE=str(trusted)))

    def frontend(self, name, networks=LOOPBACK):
        role = Http(id=name, private_calendar_networks=networks)
        cloud = Cloud(self.world.table, self.world.environment, Cluster(), role)
        self.addCleanup(cloud.feature(OtherAccountsFeature).connections.close_all)
        self.addCleanup(cloud.stop)
        return cloud

    def typed(self, address=ADDRESS, password=dovecot.PASSWORD, smtp="submission", imap=0):
        return TypedAccount(
            address=address,
            imap_server=f"127.0.0.1:{imap or self.dovecot.tls_port}",
            smtp_server=f"127.0.0.1:{self.postfix.ports[smtp]}",
            username="alice",
            login=Password(password),
        )

    async def connect(self):
        self.account_id = (await self.accounts.connect(self.typed())).id

    async def check(self, cloud=None):
        """Run the job, and return the seconds until its next run."""
        again = await (cloud or self.cloud).job_runner.run_now(CHECK, f"alice/{self.account_id}")
        return again and again - self.world.environment.now()

    def append(self, content, date=None):
        with self.dovecot.client("alice") as client:
            client.append("INBOX", None, imaplib.Time2Internaldate(date or time.time()), content)

    async def inbox(self, user="alice"):
        return (await self.cloud.mail.mailbox(user).page("inbox"))[0]

    async def subjects(self, user="alice"):
        return sorted(each.entry.subject for each in await self.inbox(user))

    async def arrives(self, user, *, here=0, there=0):
        def has_arrived():
            inbox = blockingCallFromThread(reactor, self.inbox, user)
            return len(inbox) >= here and len(self.files(user)) >= there

        await deferToThread(wait_until, has_arrived, f"no mail for {user}", PATIENCE_S)

    def files(self, user):
        folder = self.dovecot.maildir(user)
        return [*folder.glob("new/*"), *folder.glob("cur/*")]

    async def receive(self, port, to, subject):
        def send():
            with smtplib.SMTP("127.0.0.1", port, "x.test", PATIENCE_S) as client:
                client.sendmail("ann@x.test", to, mail(subject, to))

        await deferToThread(send)

    async def send(self, *to, token="t", delay_s=0.0, sender=ADDRESS):
        recipients = Recipients((), (), (), tuple(map(parse_address, to)))
        message = self.world.message()
        await self.cloud.mail.sending.send(
            "alice", token, sender, recipients, message, delay_s=delay_s
        )

    async def test_new_mail_arrives_once_and_stays_unread_there(self):
        self.append(mail("old"))
        await self.connect()
        self.append(b"Return-Path: <ann@x.test>\r\n" + mail("new"))
        vacation = Vacation("Away", until=time.time() + 86_400, addresses=(ADDRESS,))
        mailbox = self.cloud.mail.mailbox("alice")
        await change_settings(mailbox, lambda old: replace(old, vacation=vacation))
        self.assertLess(await self.check(), 60)
        await self.check(self.frontend("http-2"))
        [message] = await self.inbox()
        self.assertEqual((message.entry.subject, message.entry.delivered_to), ("new", ADDRESS))
        self.assertEqual(message.flags, {ADDRESS})
        self.assertEqual([each async for each in self.cloud.mail.queue.all()], [])
        with self.dovecot.client("alice") as client:
            status = client.status("INBOX", "(MESSAGES UNSEEN)")[1][0]
        self.assertIn(b"MESSAGES 2 UNSEEN 2", status)

    async def test_fetching_and_sending_go_on_after_a_rename(self):
        await self.connect()
        await self.cloud.renaming.rename("admin", "alice", "alicia")
        self.append(mail("new"))
        await self.check()
        self.assertEqual(await self.subjects(), ["new"])
        await self.send("grace@uni.test")
        await self.arrives("grace", there=1)

    async def test_crash_after_the_delivery_doubles_nothing(self):
        await self.connect()
        self.append(b"Subject: no id\r\n\r\nx\r\n")
        deliver = Arrivals._deliver

        async def crash(*arguments):
            await deliver(*arguments)
            raise ZeroDivisionError

        with mock.patch.object(Arrivals, "_deliver", crash), self.assertRaises(ZeroDivisionError):
            await self.check()
        await self.check(self.frontend("http-2"))
        self.assertEqual(await self.subjects(), ["no id"])

    async def test_renumbered_inbox_brings_only_what_is_new(self):
        self.append(mail("old"), time.time() - 60)
        await self.connect()
        self.append(b"Subject: fetched\r\n\r\nx\r\n")
        await self.check()
        self.cloud.feature(OtherAccountsFeature).connections.close_all()
        self.append(mail("new"))
        self.append(mail("older"), time.time() - 90)
        folder = self.dovecot.maildir("alice")
        for each in folder.glob("dovecot.*index*"):
            each.unlink()
        (folder / "dovecot-uidlist").write_text("3 V7 N1\n")
        await self.check()
        self.assertEqual(await self.subjects(), ["fetched", "new"])

    async def test_full_mailbox_loses_nothing(self):
        await self.connect()
        self.append(mail("large", text="x" * 2000))
        await self.cloud.user_admin.set_quota("admin", "alice", 1000)
        await self.check()
        self.assertEqual((await self.accounts.get(self.account_id)).state, "failing")
        self.assertEqual(await self.subjects(), [])
        await self.cloud.user_admin.set_quota("admin", "alice", None)
        await self.check()
        self.assertEqual(await self.subjects(), ["large"])

    async def test_forwarding_loops_end_with_one_copy(self):
        await self.connect()
        forward = partial(
            self.cloud.mail.rules.set_forwarding,
            "alice",
            self.cloud.mail.mailbox("alice"),
            keep_copy=True,
            requester=SYSTEM,
        )
        await self.receive(self.postfix.ports["mx"], "both@uni.test", "there-to-here")
        await self.arrives("alice", here=1, there=1)
        await forward([ADDRESS])
        await self.receive(self.port, "alice@penncloud", "here-to-there")
        await self.arrives("alice", here=2, there=2)
        await self.receive(self.postfix.ports["mx"], ADDRESS, "fetched")
        await self.arrives("alice", there=3)
        await self.check()
        self.assertEqual(await self.subjects(), ["fetched", "here-to-there", "there-to-here"])
        await forward(["both@uni.test"])
        await self.receive(self.port, "alice@penncloud", "both")
        await self.arrives("alice", here=5, there=4)  # Forwarding keeps the copy that returns.
        await self.check()
        self.assertEqual((len(await self.inbox()), len(self.files("alice"))), (5, 4))

    async def test_forwarded_copy_of_fetched_mail_is_left_out(self):
        await self.connect()
        self.append(mail("same"))
        await self.check()

        def forward(text):
            with smtplib.SMTP("127.0.0.1", self.port, "x.test", PATIENCE_S) as client:
                copy = b"Received: by mx.uni.test\r\n" + mail("same", text=text)
                client.sendmail("ann@x.test", "alice@penncloud", copy)

        for text in ("hello", "another text with the same Message-ID"):
            await deferToThread(forward, text)
        snippets = sorted(each.entry.snippet[:5] for each in await self.inbox())
        self.assertEqual(snippets, ["anoth", "hello"])

    async def test_old_marks_are_deleted(self):
        await self.connect()
        row = ACCOUNT_ROWS.open(self.world.table, "alice")
        for subject, marks in (("a", 1), ("b", 2), ("c", 2)):
            self.append(mail(subject))
            await self.check()
            self.assertEqual(len(await row.keys(FETCHED)), marks)
            self.world.offset_s += MARKS_KEPT_S + 1

    async def test_hanging_hosts_leave_runs_for_others(self):
        await self.connect()
        [account] = await self.cloud.feature(OtherAccountsFeature).store.all("alice")
        waiting = []

        def hang(*_):
            waiting.append(Deferred())
            return waiting[-1]

        async def start(owner, number, failures):
            servers = replace(account.servers, imap=MailServer(f"{number}.test", 993))
            stored = replace(account, servers=servers, failures=failures)
            await ACCOUNT_ROWS.open(self.world.table, owner).put(ACCOUNTS[self.account_id], stored)
            Deferred.fromCoroutine(self.cloud.jobs.handlers[CHECK](f"{owner}/{self.account_id}"))

        is_active = mock.patch.object(AccountStore, "is_owner_active", mock.AsyncMock())
        with is_active, mock.patch.object(Fetcher, "_check", hang):
            for number in range(CHECK.runs):
                await start(f"user{number}", number, failures=1)
                await start("bob", number, failures=0)
        self.assertEqual(len(waiting), RUNS_OF_FAILING + RUNS_PER_OWNER)
        self.append(mail("new"))
        await self.check()
        self.assertEqual(await self.subjects(), ["new"])
        for each in waiting:
            each.callback(True)

    async def test_mail_goes_through_the_provider_also_to_our_users(self):
        await self.connect()
        await self.send("grace@uni.test", "bob@penncloud", delay_s=0.01)
        await self.arrives("grace", there=1)
        await self.arrives("bob", here=1)
        [received] = await self.inbox("bob")
        ours = await self.world.bodies.read_all(received.entry.id, 10_000)
        for raw in (self.files("grace")[0].read_bytes(), ours):
            self.assertIn(b"by mx.uni.test (Postfix) with ESMTPSA", raw)
            self.assertNotIn(b"DKIM-Signature", raw)
        self.assertEqual(len((await self.cloud.mail.mailbox("alice").page("sent"))[0]), 1)

    async def test_mail_client_sends_through_the_provider_whatever_its_envelope(self):
        await self.connect()

        def submit(sender, authors):
            with smtplib.SMTP("127.0.0.1", self.submission_port, "x.test", PATIENCE_S) as client:
                client.login("alice", world.PASSWORD)
                client.sendmail(sender, "bob@penncloud", f"From: {authors}\r\n\r\nhi\r\n")

        for sender in (ADDRESS, "alice@penncloud", ""):
            await deferToThread(submit, sender, ADDRESS)
        for authors in ("grace@uni.test", f"alice@penncloud, {ADDRESS}"):
            with self.assertRaises(smtplib.SMTPDataError):
                await deferToThread(submit, ADDRESS, authors)
        await self.arrives("bob", here=3)
        for each in await self.inbox("bob"):
            raw = await self.world.bodies.read_all(each.entry.id, 10_000)
            self.assertIn(b"by mx.uni.test (Postfix) with ESMTPSA", raw)

    async def test_nothing_is_stored_unless_both_servers_agree(self):
        for typed, cause in (
            (self.typed(password="wrong"), "login failed"),
            (self.typed("grace@uni.test"), "not owned by user"),
            (self.typed(smtp="anonymous"), "offers no login"),
            (self.typed(smtp="plain"), "does not offer STARTTLS"),
            (self.typed("Bob <bob@PennCloud>"), "address of this cloud"),
            (
                replace(self.typed(), imap_server=f"localhost:{self.dovecot.tls_port}"),
                "certificate",
            ),
            (
                replace(self.typed(), smtp_server=f"localhost:{self.postfix.ports['submission']}"),
                "certificate",
            ),
        ):
            with self.assertRaisesRegex(BadAccount, cause):
                await self.accounts.connect(typed)
        self.assertEqual(await self.accounts.all(), [])

    async def test_private_addresses_are_refused_at_each_connection(self):
        await self.connect()
        strict = self.frontend("http-2", networks=[])
        await self.check(strict)
        self.assertIn("not a public server", (await self.accounts.get(self.account_id)).problem)
        feature = strict.feature(OtherAccountsFeature)
        [account] = await feature.store.all("alice")
        client = AccountClient(self.world.environment, feature.connections.guard, "penncloud")
        with self.assertRaisesRegex(SourceError, "not a public server"):
            await client.check(ADDRESS, account.servers, Password(dovecot.PASSWORD))

    async def change_stored_password(self):
        store = self.cloud.feature(OtherAccountsFeature).store
        [account] = await store.all("alice")
        key_id = account.login.key_id
        login = await store.credentials.seal_with(key_id, account.servers, Password("outdated"))
        await store.change("alice", account, lambda old: replace(old, login=login))

    async def test_refused_login_is_reported_once_and_fixed_without_loss(self):
        await self.connect()
        await self.change_stored_password()
        self.append(mail("meanwhile"))
        with mock.patch("socket.create_connection", wraps=socket.create_connection) as connecting:
            self.assertEqual([await self.check() for _ in range(4)], [None] * 4)
        self.assertEqual(connecting.call_count, 1)
        self.assertEqual(await self.subjects(), [f"Problem with your account {ADDRESS}"])
        [notice] = await self.inbox()
        raw = await self.world.bodies.read_all(notice.entry.id, 10_000)
        self.assertIn(b"If your password there has changed", raw)
        self.assertEqual((await self.accounts.get(self.account_id)).state, "needs_login")
        await self.connect()
        await self.check()
        self.assertIn("meanwhile", await self.subjects())

    async def test_login_refused_for_sending_returns_the_mail_and_stops_the_account(self):
        await self.connect()
        await self.change_stored_password()
        for count in (1, 2):
            await self.send("grace@uni.test", token=str(count))
            await self.arrives("alice", here=count)
        self.assertEqual(set(await self.subjects()), {"Undelivered mail returned to sender"})
        self.assertEqual((await self.accounts.get(self.account_id)).state, "needs_login")
        self.assertEqual((self.postfix.path / "log").read_text().count("authentication failed"), 1)

    async def test_oauth_fetches_sends_and_renews_its_token(self):
        request = OutsideHttp.request

        def local_request(http, url, *arguments, **options):
            return request(http, self.tokens.local(url), *arguments, **options)

        self.enterContext(mock.patch.object(OutsideHttp, "request", local_request))
        pending = await self.accounts.consent("example.org", "app")
        login = await self.accounts.consent("example.org", "app", pending.user_code)
        typed = replace(self.typed("ada@uni.test"), username="ada", login=login)
        self.account_id = (await self.accounts.connect(typed)).id
        await self.send("ada@uni.test", sender="ada@uni.test")
        await self.arrives("ada", there=1)
        await self.check()
        self.assertEqual(await self.subjects(), ["hi"])
        self.world.offset_s += 2 * 86_400
        self.tokens.refusal = 200, {"access_token": "a", "expires_in": 9, "refresh_token": "next"}
        await self.check()
        store = self.cloud.feature(OtherAccountsFeature).store
        renewed = await store.credentials.open(await store.get("alice", self.account_id))
        self.assertEqual(renewed.refresh_token, "next")

    async def test_hanging_server_delays_nobody_else(self):
        await self.connect()
        accepted = Deferred()

        class Silent(Protocol):
            def connectionMade(self):
                accepted.callback(self.transport)

        port = reactor.listenTCP(0, Factory.forProtocol(Silent), interface="127.0.0.1")
        self.addCleanup(port.stopListening)
        store = self.cloud.feature(OtherAccountsFeature).store
        [account] = await store.all("alice")
        servers = replace(account.servers, imap=MailServer("127.0.0.1", port.getHost().port))
        login = await store.credentials.seal(servers, Password("x"))
        hanging = replace(account, servers=servers, login=login)
        await ACCOUNT_ROWS.open(self.world.table, "bob").put(ACCOUNTS[self.account_id], hanging)
        before = set(reactor.getDelayedCalls())
        waiting = Deferred.fromCoroutine(self.cloud.jobs.handlers[CHECK](f"bob/{self.account_id}"))
        [timeout] = set(reactor.getDelayedCalls()) - before
        self.addCleanup((await accepted).abortConnection)
        self.append(mail("new"))
        await self.check()
        self.assertEqual((await self.subjects(), waiting.called), (["new"], False))
        timeout.reset(0)
        self.assertGreater(await waiting, self.world.environment.now() + 30)
        self.assertIn("is not responding", (await store.get("bob", self.account_id)).problem_text)

    async def test_silent_smtp_server_is_named_as_the_cause(self):
        port = reactor.listenTCP(0, Factory.forProtocol(Protocol), interface="127.0.0.1")
        self.addCleanup(port.stopListening)
        self.patch(other_servers, "_PROBE_TIMEOUTS", Timeouts(greeting=0.01))
        server = f"127.0.0.1:{port.getHost().port}"
        with self.assertRaisesRegex(BadAccount, f"{server} is not responding"):
            await self.accounts.connect(replace(self.typed(), smtp_server=server))

    async def test_idle_checks_need_no_new_connection(self):
        await self.connect()
        await self.check()
        with mock.patch("socket.create_connection", wraps=socket.create_connection) as connecting:
            for _ in range(3):
                await self.check()
        self.assertEqual(connecting.call_count, 0)

    async def test_pause_and_switch_stop_fetching(self):
        await self.connect()
        self.append(mail("new"))
        await self.accounts.pause(self.account_id, is_paused=True)
        self.assertIsNone(await self.check())
        await self.accounts.pause(self.account_id, is_paused=False)
        switch = partial(
            self.cloud.settings.switch_parts,
            "admin",
            configured=self.cloud.parts.configured,
            base=NO_BASE,
        )
        await switch({"other_accounts": False})
        await self.check()
        self.assertEqual(await self.subjects(), [])
        with self.assertRaises(ForeignSender):
            await self.send("grace@uni.test")
        await switch({"other_accounts": True})
        await self.check()
        self.assertEqual(await self.subjects(), ["new"])
