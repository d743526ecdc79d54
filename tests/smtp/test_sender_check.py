"""Received mail with genuine and forged senders."""

from __future__ import annotations

from typing import Any

from attrs import evolve
from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Smtp
from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.base.declarations import Feature
from penncloud.services.cooperation import CalendarReceiver
from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.addresses.destinations import Destination, LocalRecipient
from penncloud.services.mail.authentication.dkim import SigningKey
from penncloud.services.mail.mailbox.mailbox import MailboxMessage
from penncloud.services.mail.storage.bodies import INLINE_BYTES
from penncloud.smtp.commands import Refusal
from penncloud.smtp.inbound_delivery import Envelope, InboundDelivery
from penncloud.smtp.sender_check import TIMEOUT_S
from tests.services.calendars.invitations import mail_with
from tests.services.dns_zone import Zone
from tests.services.mail.world import MailWorld
from tests.smtp.sample_messages import KEY, SERVER, STRANGER, signed

MESSAGE = b"From: Ann <ann@x.org>\r\nSubject: hi\r\n\r\nhello\r\n"


class SenderCheckTests(TestCase):
    def setUp(self, **settings: Any) -> None:
        self.world = MailWorld(**settings)
        self.zone = Zone(
            {
                "x.org": [{"TXT": f"v=spf1 ip4:{SERVER} -all"}],
                "_dmarc.x.org": [{"TXT": "v=DMARC1; p=reject"}],
                KEY.dns_name: [{"TXT": KEY.dns_record}],
                "y.org": [{"TXT": "v=spf1 +all"}],
            }
        )
        self.delivery = InboundDelivery(
            self.world.environment,
            self.world.local_delivery,
            self.world.outbox,
            "mx.penncloud",
            DnsClient(self.zone),
        )

    async def receive(
        self, message: bytes, client: str = SERVER, sender: str = "ann@x.org", piece: int = 1 << 20
    ) -> None:
        envelope = Envelope(
            parse_address(sender) if sender else None,
            {parse_address("bob@penncloud"): Destination([LocalRecipient("bob")])},
            client,
            "mail.x.org",
            "ESMTP",
        )
        incoming = await self.delivery.begin(envelope)
        for start in range(0, len(message), piece):
            await incoming.write(message[start : start + piece])
        await incoming.deliver()

    async def test_calendars_get_the_proven_author_also_behind_a_long_text(self) -> None:
        authors = []

        class Calendars(Feature, CalendarReceiver):
            name = "listener"

            def offers(self):
                return [self]

            async def receive_mail(self, owner, text, sender, author, is_named, *, recipient):
                authors.append(author)

        self.world.cloud.features.insert(0, Calendars(self.world.table))
        invitation = mail_with("BEGIN:VCALENDAR", "ann@x.org", "a long text\r\n" * 6000)
        await self.receive(MESSAGE)
        await self.receive(invitation, piece=invitation.index(b"/calendar"))
        await self.receive(invitation, client=STRANGER)  # junk
        await self.receive(invitation.replace(b"ann@x.org", b"ann@z.org"), sender="ann@y.org")
        self.assertEqual(authors, ["ann@x.org", ""])

    async def only(self, folder: str) -> tuple[MailboxMessage, list[str]]:
        """Return the only message of a folder, and its lines."""
        ((found,), _) = await self.world.local_delivery.mailbox("bob").page(folder)
        content = await self.world.bodies.read_all(found.entry.id, 10_000_000)
        self.assertEqual(len(content), found.entry.size)
        return found, content.decode().split("\r\n")

    async def test_genuine_message(self) -> None:
        await self.receive(signed(MESSAGE))
        found, lines = await self.only("inbox")
        self.assertEqual(
            lines[:4],
            [
                "Authentication-Results: mx.penncloud;",
                "\tspf=pass smtp.mailfrom=x.org;",
                "\tdkim=pass header.d=x.org header.s=s1;",
                "\tdmarc=pass header.from=x.org",
            ],
        )
        self.assertTrue(lines[4].startswith("Received: "))
        self.assertFalse(found.entry.is_external)

    async def test_forged_message_is_junk(self) -> None:
        await self.receive(MESSAGE, STRANGER, "eve@y.org")
        found, lines = await self.only("junk")
        self.assertEqual(
            lines[1:4],
            [
                "\tspf=pass smtp.mailfrom=y.org;",
                "\tdkim=none;",
                "\tdmarc=fail header.from=x.org",
            ],
        )
        self.assertTrue(found.entry.is_external)

    async def test_forwarded_message_needs_its_signature(self) -> None:
        await self.receive(signed(MESSAGE), STRANGER, "list@y.org")
        self.assertFalse((await self.only("inbox"))[0].entry.is_external)
        await self.receive(signed(MESSAGE) + b"added\r\n", STRANGER, "list@y.org")
        _, lines = await self.only("junk")
        self.assertEqual(
            lines[2],
            '\tdkim=fail reason="body hash does not match" header.d=x.org header.s=s1;',
        )

    async def test_message_from_a_domain_without_policy(self) -> None:
        await self.receive(b"From: eve@y.org\r\n\r\nx\r\n", sender="")
        found, lines = await self.only("inbox")
        self.assertEqual(
            lines[1:4],
            ["\tspf=none smtp.helo=mail.x.org;", "\tdkim=none;", "\tdmarc=none header.from=y.org"],
        )
        self.assertTrue(found.entry.is_external)

    async def test_forged_local_sender(self) -> None:
        """The local domain is protected, unless its DMARC record says otherwise."""
        await self.receive(b"From: alice@penncloud\r\n\r\nx\r\n", STRANGER, "eve@y.org")
        await self.only("junk")
        self.zone.records["_dmarc.penncloud"] = [("TXT", "v=DMARC1; p=none")]
        await self.receive(b"From: alice@penncloud\r\n\r\ny\r\n", STRANGER, "eve@y.org")
        found, _ = await self.only("inbox")
        self.assertTrue(found.entry.is_external)

    async def test_local_domain_in_the_envelope_is_judged_like_any_other(self) -> None:
        """A shop may send in our name if SPF allows it. A forwarder keeps the author's signature."""
        self.setUp(domain="cloud.test", other_domains=["maße.test"])
        mailbox = self.world.local_delivery.mailbox("bob")
        for domain in ("cloud.test", "xn--mae-6ka.test"):
            self.zone.records[domain] = [("TXT", f"v=spf1 ip4:{SERVER} -all")]
            own = f"From: shop@{domain}\r\n\r\nx\r\n".encode()
            for message, client, folder, spf, dmarc in (
                (own, SERVER, "inbox", "pass", "pass"),
                (own, STRANGER, "junk", "fail", "fail"),
                (signed(MESSAGE), STRANGER, "inbox", "fail", "pass"),
            ):
                await self.receive(message, client, f"shop@{domain}")
                found, lines = await self.only(folder)
                self.assertEqual(lines[1], f"\tspf={spf} smtp.mailfrom={domain};")
                self.assertIn(f"dmarc={dmarc}", lines[3])
                self.assertEqual(found.entry.is_external, dmarc == "fail")
                await mailbox.editor.delete(folder, [found.uid])

    async def test_signature_of_a_long_line_that_arrives_in_pieces(self) -> None:
        await self.receive(signed(MESSAGE + b"<td>  x \t</td> " * 2000 + b"\r\n\r\n"), piece=7)
        self.assertIn("dkim=pass", (await self.only("inbox"))[1][2])

    async def test_signature_with_an_international_domain(self) -> None:
        key = SigningKey("maße.test", "s1", KEY.private_key)
        self.zone.records["s1._domainkey.xn--mae-6ka.test"] = [("TXT", key.dns_record)]
        await self.receive(signed("From: kim@maße.test\r\n\r\nx\r\n".encode(), key))
        self.assertIn("dkim=pass header.d=xn--mae-6ka.test", (await self.only("inbox"))[1][2])

    async def test_several_authors(self) -> None:
        """A forged author must not escape the check because of a genuine one."""
        for head in (b"From: ann@x.org, eve@y.org", b"From: ann@x.org\r\nFrom: eve@y.org"):
            with self.subTest(head):
                await self.receive(head + b"\r\n\r\nx\r\n", STRANGER, "eve@y.org")
                found, lines = await self.only("junk")
                self.assertEqual(lines[3], "\tdmarc=permerror")
                await self.world.local_delivery.mailbox("bob").editor.delete("junk", [found.uid])

    async def test_message_without_author(self) -> None:
        await self.receive(b"Subject: hi\r\n\r\nx\r\n")
        found, lines = await self.only("inbox")
        self.assertEqual(lines[3], "\tdmarc=permerror")
        self.assertTrue(found.entry.is_external)

    async def test_shown_sender_is_not_the_checked_one(self) -> None:
        """Lines that begin with "--" end a header section for mail programs, but not for signatures."""
        head = b"Sender: alice@penncloud\r\n--x: y\r\nFrom: ann@x.org\r\n\r\nx\r\n"
        await self.receive(head)
        found, lines = await self.only("inbox")
        self.assertIn("dmarc=pass", lines[3])
        self.assertEqual(found.entry.sender, "alice@penncloud")
        self.assertTrue(found.entry.is_external)

    async def assert_deferred(self, receiving) -> None:
        with self.assertRaisesRegex(Refusal, "^451 4.7.0"):
            await receiving
        for folder in ("inbox", "junk"):
            self.assertEqual((await self.world.mail.mailbox("bob").page(folder))[0], [])

    async def test_failed_lookups_defer_a_message(self) -> None:
        for name in ("x.org", KEY.dns_name, "_dmarc.x.org"):
            records = self.zone.records[name]
            self.zone.records[name] = [("TIMEOUT", "TIMEOUT")]
            message = signed(MESSAGE).replace(b"hello", b"hallo")
            if name != KEY.dns_name:
                message = MESSAGE
            await self.assert_deferred(self.receive(message, STRANGER))
            self.zone.records[name] = records

    async def test_message_that_passes_every_policy_needs_no_policy(self) -> None:
        self.zone.records["_dmarc.x.org"] = [("TIMEOUT", "TIMEOUT")]
        self.zone.records["news.x.org"] = [("TXT", "v=spf1 +all")]
        await self.assert_deferred(self.receive(MESSAGE, sender="ann@news.x.org"))
        await self.receive(MESSAGE)
        self.assertIn("dmarc=temperror", (await self.only("inbox"))[1][3])

    async def test_error_in_a_check_defers_a_message(self) -> None:
        self.zone.records["_dmarc.x.org"] = [("TXT", "v=DMARC1; p=quarantine")]
        self.delivery.environment = evolve(self.world.environment, random=None)
        await self.assert_deferred(self.receive(MESSAGE, STRANGER))
        self.assertTrue(self.flushLoggedErrors(AttributeError))

    async def test_broken_name_server_of_a_forger_does_not_prevent_the_verdict(self) -> None:
        key = evolve(KEY, domain="y.org")
        self.zone.records["y.org"] = self.zone.records[key.dns_name] = [("TIMEOUT", "TIMEOUT")]
        await self.receive(signed(MESSAGE, key), STRANGER, "eve@y.org")
        _, lines = await self.only("junk")
        results = [each.split()[0] for each in lines[1:4]]
        self.assertEqual(results, ["spf=temperror", "dkim=temperror", "dmarc=fail"])

    async def test_forged_message_is_no_junk_while_a_quarantine_is_tested(self) -> None:
        self.zone.records["_dmarc.x.org"] = [("TXT", "v=DMARC1; p=quarantine; t=y")]
        await self.receive(MESSAGE, STRANGER)
        self.assertIn("dmarc=fail", (await self.only("inbox"))[1][3])

    async def test_subdomain_authenticates_a_local_domain_without_policy(self) -> None:
        self.zone.records["news.penncloud"] = [("TXT", "v=spf1 +all")]
        await self.receive(b"From: alice@penncloud\r\n\r\nx\r\n", STRANGER, "b@news.penncloud")
        self.assertIn("dmarc=pass", (await self.only("inbox"))[1][3])

    async def test_silent_name_server(self) -> None:
        self.zone.is_silent = True
        receiving = Deferred.fromCoroutine(self.receive(signed(MESSAGE), STRANGER))
        self.assertFalse(receiving.called)
        self.world.clock.advance(TIMEOUT_S)
        await self.assert_deferred(receiving)

    async def test_large_message(self) -> None:
        """The body is stored while it arrives, and the results of the checks are prepended."""
        message = signed(MESSAGE + b"some  text\r\n" * INLINE_BYTES)
        await self.receive(message, piece=10_007)
        found, lines = await self.only("inbox")
        self.assertIn("dkim=pass", lines[2])
        content = await self.world.bodies.read_all(found.entry.id, 10_000_000)
        self.assertTrue(content.endswith(message))
        for offset, length in ((0, 10), (5, 400), (100, 100_000), (1000, 10), (300_000, None)):
            pieces = self.world.bodies.read(found.entry.id, offset, length)
            stop = None if length is None else offset + length
            self.assertEqual(b"".join([each async for each in pieces]), content[offset:stop])

    async def test_trusted_clients_are_not_checked_and_need_no_dns(self) -> None:
        self.delivery.trust.configure(Smtp(trusted_networks=["10.0.0.1"]))
        self.zone.is_silent = True
        await self.receive(MESSAGE, "10.0.0.1")
        found, lines = await self.only("inbox")
        self.assertTrue(lines[0].startswith("Received: "))
        self.assertTrue(found.entry.is_external)
