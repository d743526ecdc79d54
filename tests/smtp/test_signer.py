"""The choice of the key that signs a message."""

from __future__ import annotations

from twisted.trial.unittest import TestCase

from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.mail.authentication.dkim import BodyHash
from penncloud.services.mail.authentication.dkim_keys import DkimKeys
from penncloud.smtp.signer import Signer
from tests.services.dns_zone import Zone
from tests.services.mail.world import MailWorld


class SignerTests(TestCase):
    async def setUp(self):
        self.world, self.zone = MailWorld(), Zone({})
        keys = [
            DkimKeys(self.world.table, self.world.environment, DnsClient(self.zone), domain)
            for domain in ("x.org", "y.org")
        ]
        for each in keys:
            [key] = await each.all()
            self.zone.records[key.dns_name] = [("TXT", key.dns_record)]
        self.signer = Signer(self.world.environment, keys)

    async def sign(self, sender):
        fields = [b"Subject: s\r\n", b"FROM: Ann\r\n <ann@Y.org>\r\n"]
        return await self.signer.sign(sender, fields, BodyHash("relaxed").finish())

    async def test_domain_in_from_signs_whatever_the_envelope_says(self):
        for sender in ("", "ann@x.org"):
            self.assertIn(b"d=y.org;", await self.sign(sender))

    async def test_message_is_signed_if_the_first_lookup_of_the_key_fails(self):
        self.zone.records = {name: [("TXT", "TIMEOUT")] for name in self.zone.records}
        self.assertIn(b"d=y.org;", await self.sign("ann@y.org"))
        self.zone.records = {}
        self.world.clock.advance(60)
        self.assertEqual(await self.sign("ann@y.org"), b"")
