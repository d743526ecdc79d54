"""Whose mail is checked, what is checked behind a gateway, and what `doctor` says about it."""

from prometheus_client import CollectorRegistry, generate_latest

from penncloud.deploy.data_directory.configuration import parse_setting
from penncloud.platform.config import Smtp
from penncloud.platform.errors import ConfigurationError
from penncloud.services.health.mail_findings import HIDDEN_WARN_S, check_trust
from penncloud.services.health.reports import ServerReport, parse_metrics
from penncloud.smtp.client_trust import ClientTrust
from penncloud.smtp.server import SmtpServer
from tests.smtp.forwarding_case import PRIVATE, ForwardingCase, letter
from tests.smtp.sample_messages import STRANGER, signed


class TrustCase(ForwardingCase):
    def setUp(self):
        super().setUp(other_domains=["us.org"])
        self.registry = CollectorRegistry()
        self.server = SmtpServer(self.world.environment, self.delivery, self.registry, Smtp(), 9999)

    def trust(self, *networks):
        self.server.configure(Smtp(trusted_networks=list(networks)))

    async def deliver(self, message=None, sender="ann@x.org", client=PRIVATE):
        """Return the folder, the entry and the content that a message gets."""
        await self.receive("bob", message=message, sender=sender, client=client)
        box = self.world.mail.mailbox("bob")
        [(folder, found)] = [
            (x, each) for x in ("inbox", "junk") for each in (await box.page(x))[0]
        ]
        content = self.raw(found)
        await box.editor.delete(folder, [found.uid])
        return folder, found.entry, content

    async def is_checked(self, client):
        return b"Authentication-Results" in (await self.deliver(client=client))[2]

    def findings(self):
        samples = parse_metrics(generate_latest(self.registry).decode())
        return check_trust([ServerReport("smtp-1", samples=samples)], self.world.environment.now())


class NetworkTests(TrustCase):
    async def test_by_default_forged_mail_is_junk_from_every_address(self):
        for client in (PRIVATE, "127.0.0.1", "::1", STRANGER):
            self.assertEqual((await self.deliver(client=client))[0], "junk", client)

    async def test_loopback_is_trusted_by_default_only_if_others_cannot_reach_the_cloud(self):
        self.trust("127.0.0.0/8", "::1", PRIVATE)  # Earlier releases wrote the first two unasked.
        clients = ("127.0.0.1", "::1", PRIVATE)
        self.assertEqual([await self.is_checked(x) for x in clients], [True, True, False])
        self.delivery.trust = ClientTrust(self.world.environment.now, is_private=True)
        self.assertEqual([await self.is_checked(x) for x in clients], [False, False, True])
        self.trust()
        self.assertTrue(await self.is_checked("127.0.0.1"))

    async def test_program_on_the_machine_can_be_trusted_by_its_address(self):
        self.trust("127.0.0.1")
        self.assertFalse(await self.is_checked("127.0.0.1"))

    async def test_all_private_addresses_can_be_trusted_with_a_warning(self):
        self.trust("private")
        self.assertFalse(await self.is_checked(PRIVATE))
        self.assertTrue(await self.is_checked(STRANGER))
        [finding] = self.findings()
        self.assertEqual((finding.level, finding.key), ("warn", "trusted-networks"))
        self.assertIn(PRIVATE, finding.text)

    async def test_only_named_networks_are_trusted(self):
        self.trust(STRANGER)
        self.assertFalse(await self.is_checked(STRANGER))
        self.assertEqual(self.findings(), [])
        for client in (PRIVATE, "127.0.0.1", "fd00::1", "fe80::1%eth0", "100.64.0.1"):
            self.assertTrue(await self.is_checked(client), client)

    async def test_untidy_values(self):
        for text in (
            *(" 10.0.0.1 ", "10.0.0.7/24", "10.0.0.0 / 24", "10.0.0.0/255.255.255.0"),
            *("::FFFF:10.0.0.1", "[::ffff:10.0.0.0]/120", "::1, 10.0.0.1;"),
        ):
            self.trust(text, "")
            clients = (PRIVATE, f"::ffff:{PRIVATE}", "10.0.1.1")
            self.assertEqual(
                [await self.is_checked(x) for x in clients], [False, False, True], text
            )

    def test_wrong_value_is_named(self):
        for text in ("mail.example.org", "10.0.0.0/33", "10.0.0.*", "10.0.0.1:25"):
            for error in (
                self.assertRaises(ConfigurationError, self.trust, text),
                self.assertRaises(
                    ConfigurationError, parse_setting, f"smtp.trusted_networks={text}"
                ),
            ):
                self.assertIn(f"trusted_networks: “{text}” is neither", str(error))

    def test_empty_option_trusts_nobody(self):
        self.assertEqual(parse_setting("smtp.trusted_networks=").value, [])


class HiddenAddressTests(TrustCase):
    def setUp(self):
        super().setUp()
        self.trust()

    async def test_signature_proves_the_author(self):
        folder, entry, _ = await self.deliver(signed(letter()))
        self.assertEqual((folder, entry.is_external), ("inbox", False))

    async def test_unsigned_mail_is_junk_if_its_domain_forbids_unverified_mail(self):
        folder, entry, _ = await self.deliver()
        self.assertEqual(folder, "junk")
        self.assertIn("cannot be verified", entry.junk_reason)

    async def test_other_mail_that_may_pass_spf_is_neither_junk_nor_proven(self):
        self.zone.records["_dmarc.x.org"] = [("TXT", "v=DMARC1; p=none")]
        await self.group(members=["carol"], outside=["ann@x.org"], members_only=True)
        for record in (
            "v=spf1 mx -all",
            f"v=spf1 ip4:{PRIVATE}",
            "v=spf1 redirect=y.org",
            "TIMEOUT",
        ):
            self.zone.records["x.org"] = [("TXT", record)]
            for sender in ("ann@x.org", ""):
                folder, entry, content = await self.deliver(sender=sender)
                self.assertEqual((folder, entry.is_external), ("inbox", True))
                self.assertIn(b'dmarc=none reason="client address is hidden"', content)
            self.assertRegex(await self.refusal("team", client=PRIVATE), "^550 5.7.2")

    async def test_mail_that_would_fail_from_every_address_is_junk(self):
        self.assertEqual((await self.deliver(sender="eve@y.org"))[0], "junk")
        self.zone.records["x.org"] = [("TXT", "v=spf1 -all")]
        self.assertEqual((await self.deliver())[0], "junk")

    async def test_unsigned_mail_from_our_domain_is_junk(self):
        await self.forward("bob", "bob@far.org")
        for terms in ("mx", "mx include:y.org"):
            self.zone.records["us.org"] = [("TXT", f"v=spf1 {terms} -all")]
            found, entry, _ = await self.deliver(letter("alice@us.org"), "alice@us.org")
            self.assertEqual((found, entry.is_external), ("junk", True))
        self.assertEqual(await self.sent(), [])

    async def test_doctor_names_the_address_until_it_is_trusted_or_silent(self):
        await self.deliver()
        [finding] = self.findings()
        self.assertEqual((finding.level, finding.key), ("warn", "hidden-addresses"))
        self.assertIn(PRIVATE, finding.text)
        self.trust(PRIVATE)
        self.assertEqual(self.findings(), [])
        self.trust()
        self.world.offset_s += HIDDEN_WARN_S + 1
        self.assertEqual(self.findings(), [])

    def test_doctor_warns_if_every_address_is_trusted(self):
        self.trust("0.0.0.0/0")
        self.assertEqual([each.key for each in self.findings()], ["trusted-networks"])
