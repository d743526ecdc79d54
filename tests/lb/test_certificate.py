"""The public certificate: ordered by a frontend, verified through the load balancer, used by both."""

from __future__ import annotations

import socket
import ssl

import msgspec
from twisted.internet.threads import deferToThread

from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.base.concurrency import gather
from penncloud.services.cloud import Cloud
from penncloud.services.cluster import certificate_orders
from penncloud.services.cluster.certificate_orders import OrderFailed
from penncloud.services.cluster.certificate_renewal import CertificateRenewal
from penncloud.services.cluster.certificate_schedule import make_due
from penncloud.services.cluster.certificates import (
    ACCOUNT,
    CERTIFICATE_ROW,
    CURRENT,
    RENEWAL,
    RenewalState,
    read_certificate,
    read_renewal_state,
)
from penncloud.services.health.thefts import Thefts
from tests.lb.pebble_case import NAMES, PebbleTestCase
from tests.services.dns_zone import Zone
from tests.waiting import PATIENCE_S, wait_until

PHASE = "servers"


class PublicCertificateTests(PebbleTestCase):
    async def test_order(self) -> None:
        """One server orders the certificate. The load balancer uses it without a restart."""
        balancer = await self.start_balancer()
        context = ssl.create_default_context(cadata=self.pebble.root())

        def is_trusted() -> bool:
            for name in NAMES:
                with socket.create_connection(("127.0.0.1", balancer.port), PATIENCE_S) as client:
                    try:
                        context.wrap_socket(client, server_hostname=name).close()
                    except ssl.SSLCertVerificationError:
                        return False
            return True

        self.assertFalse(await deferToThread(is_trusted))
        other_server = CertificateRenewal(self.environment, self.frontend.table, self.cluster)
        results = await gather([self.renewal.renew(), other_server.renew()])
        self.assertEqual(sorted(results), [False, True])
        await deferToThread(wait_until, is_trusted, "the old certificate is used", PATIENCE_S)

    async def test_a_stolen_certificate_is_revoked_when_it_has_a_successor(self):
        table, lines = self.frontend.table, []
        row, thefts = (
            CERTIFICATE_ROW.open(table),
            Thefts(Cloud(table, self.environment, self.cluster)),
        )
        await self.start_balancer()
        await self.renewal.renew()
        old, account = await read_certificate(table), await row.get(ACCOUNT)
        await thefts.shut_out("root", "machine-2", lines.append)
        await row.put(RENEWAL, RenewalState(self.environment.now() + 600, is_ordering=True))
        self.assertFalse(await thefts.replace("root", (), lambda *_: False, lines.append))
        self.assertEqual(self.pebble.status(old.chain), "Valid")
        await row.delete(RENEWAL)
        await self.renewal.renew()
        self.assertNotEqual((await read_certificate(table)).key, old.key)
        self.assertTrue(await thefts.replace("root", (), lambda *_: False, lines.append), lines)
        self.assertEqual(self.pebble.status(old.chain), "Revoked")

        # A restore brings both back.
        await row.mutate([ACCOUNT.put(account), CURRENT.put(old)])
        await make_due(table, old)
        with self.assertRaisesRegex(OrderFailed, "deactivated"):
            await self.renewal.renew(ignore_pause=True)
        await thefts.shut_out("root", "machine-2", lines.append, again=True)
        self.assertTrue(await thefts.replace("root", (), lambda *_: False, lines.append), lines)
        self.assertEqual(self.pebble.status((await read_certificate(table)).chain), "Valid")

    async def test_name_for_mta_sts_is_added_once_it_leads_to_the_cloud(self):
        zone = Zone({NAMES[0]: [{"A": "192.0.2.1"}], "mta-sts.example.org": [{"A": "192.0.2.2"}]})
        cluster = msgspec.structs.replace(self.cluster, domain="example.org")
        renewal = CertificateRenewal(
            self.environment, self.frontend.table, cluster, DnsClient(zone)
        )
        await self.start_balancer()
        await renewal.renew()
        self.assertEqual((await read_certificate(self.frontend.table)).names, NAMES)
        zone.records["mta-sts.example.org"] = [("CNAME", NAMES[0])]
        await renewal.renew(ignore_pause=True)
        extended = await read_certificate(self.frontend.table)
        self.assertEqual(extended.names, [*NAMES, "mta-sts.example.org"])
        await renewal.renew(ignore_pause=True)
        self.assertEqual(await read_certificate(self.frontend.table), extended)

    async def test_late_names_do_not_wait_unless_another_one_would_be_lost(self):
        aliases = [f"{each}.example.org" for each in ("mta-sts", "autoconfig", "autodiscover")]
        zone, table = Zone({NAMES[0]: [{"A": "192.0.2.1"}]}), self.frontend.table
        cluster = msgspec.structs.replace(self.cluster, domain="example.org")
        renewal = CertificateRenewal(self.environment, table, cluster, DnsClient(zone))
        await self.start_balancer()
        await renewal.renew()
        for each in aliases[:2]:
            zone.records[each] = [("CNAME", NAMES[0])]
            self.assertTrue(await renewal.renew())
        zone.records[aliases[2]] = zone.records.pop(aliases[0])
        self.assertFalse(await renewal.renew())
        self.assertEqual((await read_certificate(table)).names, NAMES + aliases[:2])

    async def renewal_for(self, domains, *aliases):
        records = {name: [{"A": "192.0.2.1"}] for name in (NAMES[0], *aliases)}
        cluster = msgspec.structs.replace(self.cluster, other_domains=domains)
        renewal = CertificateRenewal(
            self.environment, self.frontend.table, cluster, DnsClient(Zone(records))
        )
        await self.start_balancer()
        return renewal

    async def test_names_for_mail_programs_are_added(self):
        aliases = ["autoconfig.example.org", "autodiscover.example.org"]
        renewal = await self.renewal_for(["example.org", "example.net"], *aliases)
        await self.renewal.renew()
        await renewal.renew(ignore_pause=True)
        self.assertEqual((await read_certificate(self.frontend.table)).names, NAMES + aliases)

    async def test_optional_names_are_redirected_to_the_public_one(self):
        await self.start_balancer()

        def ask(host):
            with socket.create_connection(
                ("127.0.0.1", self.pebble.http_port), PATIENCE_S
            ) as client:
                client.sendall(b"GET / HTTP/1.0\r\nHost: %b.penncloud\r\n\r\n" % host)
                return client.recv(4096)

        for host in (b"autoconfig", b"autodiscover", b"mta-sts"):
            self.assertIn(b"https://cloud.example.org:", await deferToThread(ask, host))

    async def test_refused_name_for_mail_programs_delays_no_other(self):
        renewal = await self.renewal_for(
            ["example.org", "a_b.org"], "mta-sts.example.org", "autoconfig.a_b.org"
        )
        self.assertTrue(await renewal.renew())
        self.assertEqual(
            (await read_certificate(self.frontend.table)).names, [*NAMES, "mta-sts.example.org"]
        )
        state = await read_renewal_state(self.frontend.table)
        self.assertEqual((state.error, state.app_hosts_at > 0), ("", True))
        self.assertTrue(await renewal.renew(ignore_pause=True))
        self.assertEqual(await read_renewal_state(self.frontend.table), state)

    async def test_outage_of_the_authority_costs_no_name(self):
        alias, table = "autoconfig.example.org", self.frontend.table
        renewal = await self.renewal_for(["example.org"], alias)
        order, attempts = certificate_orders.order_certificate, []

        async def fail_once(*arguments, **options):
            attempts.append(options["names"])
            if len(attempts) == 1:
                raise OrderFailed("down for maintenance", "serverInternal", retry_after_s=1800)
            return await order(*arguments, **options)

        self.patch(certificate_orders, "order_certificate", fail_once)
        with self.assertRaisesRegex(OrderFailed, "maintenance"):
            await renewal.renew()
        self.assertFalse(await renewal.renew())
        self.assertEqual(len(attempts), 1)
        self.assertTrue(await renewal.renew(ignore_pause=True))
        self.assertEqual((await read_certificate(table)).names, [*NAMES, alias])

    async def test_unreachable_authority(self) -> None:
        self.pebble.stop()
        with self.assertRaises(OrderFailed) as raised:
            await self.renewal.renew()
        self.assertEqual(str(raised.exception), f"{self.pebble.url}: Connection refused")

    async def test_name_that_does_not_lead_to_the_cloud(self) -> None:
        """The error names the host. The order is retried after a pause, or when an administrator asks."""
        with self.assertRaisesRegex(OrderFailed, r"cloud\.example\.org: .*refused"):
            await self.renewal.renew()
        state = await read_renewal_state(self.frontend.table)
        assert state is not None
        self.assertEqual(state.failures, 1)
        self.assertIn("cloud.example.org", state.error)
        self.assertFalse(await self.renewal.renew())
        await self.start_balancer()
        self.assertTrue(await self.renewal.renew(ignore_pause=True))
