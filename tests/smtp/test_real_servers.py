"""Stored messages are signed and sent to Postfix and aiosmtpd, which offer different extensions."""

from __future__ import annotations

import logging
import os
import ssl
from base64 import b64encode
from typing import Any
from unittest import mock

import dkim
from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Smtp
from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.mail.authentication.dkim_keys import DkimKeys
from penncloud.smtp import relay
from penncloud.smtp.client import Reply, Transaction
from penncloud.smtp.outgoing import OutgoingContent
from penncloud.smtp.signer import Signer
from penncloud.smtp.stored_message import StoredMessage
from tests.certificates import TestAuthority
from tests.processes.ports import free_ports
from tests.services.dns_zone import Zone
from tests.services.mail.world import MailWorld
from tests.smtp import postfix
from tests.smtp.fake_servers import reactor
from tests.smtp.sample_messages import GREETING, HTML, TEXT, contents, multipart, read
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S

PHASE = "servers"

FROM = b"From: alice@penncloud\r\n"
LOGIN: dict[str, Any] = {"smart_host_user": postfix.USER, "smart_host_password": postfix.PASSWORD}


class SendingCase(TestCase):
    async def setUp(self) -> None:  # type: ignore[override]
        self.world = world = MailWorld(reactor)
        world.offset_s = 0.0  # Signatures must not be from the future.
        zone = Zone({})
        self.dns = DnsClient(zone)
        keys = [DkimKeys(world.table, world.environment, self.dns, "penncloud")]
        (self.key,) = await keys[0].all()
        zone.records[self.key.dns_name] = [("TXT", self.key.dns_record)]
        self.signer = Signer(world.environment, keys)

    def trust(self, authority: object) -> None:
        patch = mock.patch.dict(os.environ, SSL_CERT_FILE=str(authority))
        patch.start()
        self.addCleanup(patch.stop)

    async def send(
        self,
        port: int,
        message: bytes = FROM + b"\r\nx\r\n",
        recipients: tuple[str, ...] = ("bob@penncloud",),
        **config: Any,
    ) -> list[Reply]:
        world, sender = self.world, "alice@penncloud"
        writer = await world.bodies.open()
        await writer.write(message)
        await writer.finish([])
        stored = StoredMessage(world.environment, world.bodies, writer.message_id)
        content = OutgoingContent(stored, self.signer, sender)
        smtp = Smtp(hostname="mx.test", smart_host=f"127.0.0.1:{port}", **config)
        transaction = Transaction(sender, recipients, content.prepare)
        replies = await relay.Relay(world.environment, smtp, self.dns, world.table).send(
            "", transaction
        )
        return list(replies.values())

    def check_received(self, received: bytes, message: bytes) -> None:
        self.assertEqual(contents(received), contents(message))
        self.assertTrue(
            dkim.verify(received, dnsfunc=lambda *_, **__: self.key.dns_record.encode())
        )


@second_tier
class PostfixTests(SendingCase):
    skip = postfix.missing()

    def start(self, **services: str) -> postfix.Postfix:
        server = postfix.Postfix(services)
        self.addCleanup(server.stop)
        self.trust(server.authority)
        return server

    async def test_logins(self) -> None:
        """Postfix offers the login only after STARTTLS and a second EHLO."""
        common = (
            "smtpd_tls_security_level=encrypt smtpd_sasl_auth_enable=yes"
            " smtpd_relay_restrictions=permit_sasl_authenticated,reject"
        )
        server = self.start(
            plain=f"{common} smtpd_sasl_mechanism_filter=plain",
            login=f"{common} smtpd_sasl_mechanism_filter=login",
            cram=f"{common} smtpd_sasl_mechanism_filter=cram-md5",
            old_form=f"{common} smtpd_sasl_mechanism_filter=login broken_sasl_auth_clients=yes",
            implicit=f"{common} smtpd_tls_wrappermode=yes",
        )
        self.patch(relay, "_SUBMISSIONS_PORT", server.ports["implicit"])
        for name, port in server.ports.items():
            (reply,) = await self.send(port, recipients=("kim@maße.test",), **LOGIN)
            self.assertEqual(reply.code, 250, (name, reply))
            self.assertEqual(server.queued(reply.text).recipients, ["kim@xn--mae-6ka.test"])
        (reply,) = await self.send(
            server.ports["cram"], **{**LOGIN, "smart_host_password": "wrong"}
        )
        self.assertEqual((reply.code, reply.status), (0, "4.7.8"))

    async def test_contents_and_limits(self) -> None:
        server = self.start(
            seven_bit="smtpd_discard_ehlo_keywords=8bitmime,smtputf8,size",
            modern="smtpd_recipient_limit=2 strict_smtputf8=yes",
            implicit="smtpd_tls_wrappermode=yes",
        )
        self.patch(relay, "_SUBMISSIONS_PORT", server.ports["implicit"])
        message = FROM + "Subject: Grüße\r\n".encode() + multipart(TEXT + GREETING, TEXT + HTML)
        for name, port in server.ports.items():
            (reply,) = await self.send(port, message)
            received = server.queued(reply.text).content
            self.check_received(received, message)
            self.assertEqual(read(received)["Subject"], "Grüße")
            self.assertEqual(received.isascii(), name == "seven_bit")
        recipients = ("bob+1@penncloud", "bob+2@penncloud", "bob+ü@penncloud")
        first, _, last = await self.send(server.ports["modern"], recipients=recipients)
        found = [server.queued(reply.text).recipients for reply in (first, last)]
        self.assertEqual(found, [list(recipients[:2]), [recipients[2]]])


class Handler:
    """Keeps what aiosmtpd receives. `offers` replace its extensions, except STARTTLS."""

    def __init__(self, offers: list[str] | None) -> None:
        self.envelopes: list[Any] = []
        self.offers = offers

    async def handle_EHLO(self, server: Any, session: Any, _: Any, name: str, lines: Any) -> Any:
        session.host_name = name
        if self.offers is None:
            return lines
        kept = [lines[0], *(each for each in lines if "STARTTLS" in each)]
        return [*kept, *(f"250-{each}" for each in self.offers), "250 HELP"]

    async def handle_DATA(self, server: Any, session: Any, envelope: Any) -> str:
        self.envelopes.append(envelope)
        return "250 OK"


class AiosmtpdTests(SendingCase):
    """aiosmtpd refuses lines of more than 998 bytes."""

    def start(self, offers: list[str] | None = None, **options: Any) -> int:
        self.handler = Handler(offers)
        self.patch(logging.getLogger("mail.log"), "disabled", True)
        port = free_ports(1)
        server = Controller(
            self.handler,
            "127.0.0.1",
            port,
            server_hostname="mx",
            ready_timeout=PATIENCE_S,
            **options,
        )
        server.start()
        self.addCleanup(server.stop)
        return port

    def start_with_login(self, offers: list[str], working: str, *, is_trusted: bool = True) -> int:
        authority = TestAuthority(self.mktemp())
        authority.issue("smtp", "smtp-1", "127.0.0.1")
        if is_trusted:
            self.trust(authority.out / "ca.pem")
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        context.load_cert_chain(authority.out / "smtp-1.pem", authority.out / "smtp-1.key")
        self.logins: list[tuple[str, bytes, bytes]] = []

        def check(server: Any, session: Any, envelope: Any, mechanism: str, data: Any) -> Any:
            self.logins.append((mechanism, data.login, data.password))
            return AuthResult(success=mechanism == working, handled=False)

        return self.start(offers, tls_context=context, authenticator=check, auth_required=True)

    async def test_long_lines_arrive_whole_and_signed(self) -> None:
        port = self.start()
        references = b"References:" + b" <1@x.test>" * 500 + b"\r\n"
        for body in (HTML, b"." * 3000, b"x" * 2_000_000, b"x" * 999, b"x" * 998):
            message = FROM + references + b"Content-Type: text/html\r\n\r\n" + body + b"\r\n"
            self.assertEqual((await self.send(port, message))[0].code, 250)
            envelope = self.handler.envelopes.pop()
            self.check_received(envelope.content, message)
            self.assertEqual(envelope.mail_options, [f"SIZE={len(envelope.content)}"])

    async def test_8_bit_text_is_declared_and_unchanged(self) -> None:
        message = FROM + TEXT + GREETING
        await self.send(self.start(), message)
        (envelope,) = self.handler.envelopes
        self.assertTrue(envelope.content.endswith(message))
        self.assertEqual(envelope.mail_options[1:], ["BODY=8BITMIME"])

    async def test_international_address_in_the_header_is_declared(self) -> None:
        message = FROM + "Cc: jörg@x.test\r\n\r\nx\r\n".encode()
        await self.send(self.start(), message)
        (envelope,) = self.handler.envelopes
        self.assertTrue(envelope.content.endswith(message))
        self.assertEqual(envelope.mail_options[1:], ["BODY=8BITMIME", "SMTPUTF8"])

    async def test_server_without_8bitmime_gets_7_bits(self) -> None:
        message = FROM + "Cc: jörg@x.test\r\n".encode() + TEXT + GREETING
        for offers in ([], ["SMTPUTF8"]):
            await self.send(self.start(offers), message)
            (envelope,) = self.handler.envelopes
            self.assertEqual((envelope.content.isascii(), envelope.mail_options), (True, []))
            self.check_received(envelope.content, message)

    async def test_signed_8_bit_text_is_returned_with_the_cause(self) -> None:
        head = FROM + b"Content-Type: multipart/signed; boundary=b\r\n\r\n"
        (reply,) = await self.send(self.start([]), multipart(TEXT + GREETING, head=head))
        self.assertEqual((reply.code, reply.status, self.handler.envelopes), (554, "5.6.3", []))
        self.assertIn("8BITMIME", reply.text)

    async def test_no_line_of_the_text_ends_the_message(self) -> None:
        """Some servers ignore NUL, or take a bare LF for a line end."""
        port = self.start()
        for dot in (b"\n.\n", b"\r.\r", b"\r\n.\n", b"\r\n\0.\r\n"):
            await self.send(port, FROM + b"\r\nx" + dot + b"MAIL FROM:<a@b>\r\n")
            content = self.handler.envelopes.pop().content
            self.assertIn(b"\r\nMAIL FROM:<a@b>\r\n", content)
            self.assertNotRegex(content, rb"\0|\r(?!\n)|(?<!\r)\n")

    async def test_forms_of_the_offer_to_log_in(self) -> None:
        for offers, tried in (
            (["AUTH LOGIN XOAUTH2"], ["LOGIN"]),
            (["AUTH=LOGIN"], ["LOGIN"]),
            (["auth gssapi", "auth=login"], ["LOGIN"]),
            (["AUTH LOGIN PLAIN"], ["PLAIN", "LOGIN"]),
        ):
            (reply,) = await self.send(self.start_with_login(offers, "LOGIN"), **LOGIN)
            self.assertEqual(reply.code, 250, reply)
            self.assertEqual(self.logins, [(each, b"alice", b"correct horse") for each in tried])

    async def test_long_password_is_sent_in_a_line_of_its_own(self) -> None:
        password = "ü" * 250
        port = self.start_with_login(["AUTH PLAIN"], "PLAIN")
        (reply,) = await self.send(port, **{**LOGIN, "smart_host_password": password})
        self.assertEqual((reply.code, self.logins), (250, [("PLAIN", b"alice", password.encode())]))

    async def test_mail_waits_with_the_cause_if_the_login_is_impossible(self) -> None:
        for offers, is_trusted, cause in (
            (["AUTH LOGIN"], False, "certificate"),
            (["AUTH XOAUTH2 GSSAPI"], True, "XOAUTH2, GSSAPI"),
            ([], True, "offers no login"),
            (["AUTH LOGIN"], True, "credentials invalid"),
        ):
            port = self.start_with_login(offers, "", is_trusted=is_trusted)
            (reply,) = await self.send(port, **LOGIN)
            self.assertEqual(reply.code, 0)
            self.assertIn(cause, reply.text)
            self.assertNotIn(b64encode(postfix.PASSWORD.encode()).decode(), reply.text)
            self.assertEqual(bool(self.logins), "credentials" in cause)

    async def test_password_is_not_sent_without_tls(self) -> None:
        (reply,) = await self.send(self.start(["AUTH PLAIN LOGIN CRAM-MD5"]), **LOGIN)
        self.assertEqual((reply.code, reply.status), (0, "4.7.5"))
