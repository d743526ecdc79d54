"""Signing keys: creation by several servers, and rotation."""

from __future__ import annotations

from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.base.concurrency import gather
from penncloud.services.mail.authentication.dkim_keys import DkimKeys, KeyNotPublished
from tests.services.dns_zone import Zone
from tests.services.mail.world import MailWorld


class DkimKeysTests(TestCase):
    def setUp(self) -> None:
        self.world = MailWorld()
        self.zone = Zone({})
        self.keys = self.server()

    def server(self) -> DkimKeys:
        dns = DnsClient(self.zone)
        return DkimKeys(self.world.table, self.world.environment, dns, "x.org")

    async def published(self) -> str:
        """Return the selector of the key that another server uses."""
        key = await self.server().find_published()
        return "" if key is None else key.selector

    async def test_servers_agree_on_the_first_key(self) -> None:
        self.world.table.hold = lambda row: True
        creating = Deferred.fromCoroutine(
            gather(keys.all() for keys in (self.server(), self.server()))
        )
        while not creating.called:
            held, self.world.table.held = self.world.table.held, []
            for call in held:
                call.callback(None)
        (one,), (other,) = await creating
        self.assertEqual(one.dns_record, other.dns_record)
        self.assertRegex(one.dns_name, r"^20231114-[0-9a-f]{4}\._domainkey\.x\.org$")

    async def test_rotation(self) -> None:
        """The old key is used until the record of the new one exists."""
        (old,) = await self.keys.all()
        self.assertIsNone(await self.keys.find_published())
        with self.assertRaises(KeyNotPublished):
            await self.keys.rotate()
        self.zone.records[old.dns_name] = [("TXT", old.dns_record)]
        new = await self.keys.rotate()
        self.assertEqual(await self.published(), old.selector)
        self.zone.records[new.dns_name] = [("TXT", new.dns_record)]
        self.assertEqual(await self.published(), new.selector)
        newest = await self.keys.rotate()
        self.assertEqual(await self.keys.all(), [new, newest])
