"""A post goes to the real Postfix, and the real rspamd checks what has arrived there."""

import json
from urllib.request import ProxyHandler, Request, build_opener

from twisted.internet.threads import deferToThread
from twisted.names import dns, server
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Smtp
from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.base.rights import SYSTEM
from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.list_feature import ListsFeature
from penncloud.smtp.client import Transaction
from penncloud.smtp.inbound_delivery import Envelope, InboundDelivery
from penncloud.smtp.outgoing import OutgoingContent
from penncloud.smtp.relay import Relay
from penncloud.smtp.signer import Signer
from penncloud.smtp.stored_message import StoredMessage
from tests.services.dns_zone import Zone
from tests.services.mail.world import MailWorld
from tests.smtp import postfix, rspamd_server
from tests.smtp.fake_servers import reactor
from tests.smtp.sample_messages import SERVER
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S

PHASE = "servers"

AUTHOR_IP, CLOUD_IP, OTHER_IP = SERVER, "192.0.2.77", "192.0.2.78"
POST = "From: Änn <ann@x.org>\r\nTo: team@club.org\r\nSubject: Grüße\r\n\r\nHello\r\n".encode()


@second_tier
class ReceiverTests(TestCase):
    skip = postfix.missing() or rspamd_server.MISSING or None

    async def setUp(self):
        self.world = world = MailWorld(reactor, domain="club.org")
        world.offset_s = 0.0  # Signatures must not be from the future.
        zone = Zone({})
        self.dns = DnsClient(zone)
        keys = world.mail.dkim_keys(self.dns, "club.org")
        self.signer = Signer(world.environment, [keys])
        [key] = await keys.all()
        zone.records[key.dns_name] = [("TXT", [key.dns_record[:250], key.dns_record[250:]])]
        for domain, address in (("x.org", AUTHOR_IP), ("club.org", CLOUD_IP)):
            zone.records[domain] = [("TXT", f"v=spf1 ip4:{address} -all")]
            zone.records[f"_dmarc.{domain}"] = [("TXT", "v=DMARC1; p=reject")]
        protocol = dns.DNSDatagramProtocol(server.DNSServerFactory(clients=[zone]))
        port = reactor.listenUDP(0, protocol, interface="127.0.0.1")
        self.addCleanup(port.stopListening)
        self.rspamd = rspamd_server.RspamdServer(port.getHost().port)
        self.addCleanup(self.rspamd.stop)
        self.postfix = postfix.Postfix({"mx": ""})
        self.addCleanup(self.postfix.stop)

    async def symbols(self, message, sender, client):
        request = Request(f"{self.rspamd.url}/checkv2", message, {"From": sender, "IP": client})

        def check():
            with build_opener(ProxyHandler({})).open(request, timeout=PATIENCE_S) as answer:
                return set(json.load(answer)["symbols"])

        return await deferToThread(check)

    async def pass_through_list(self):
        world, to = self.world, parse_address("team@club.org")
        await world.cloud.groups.create("team")
        await world.cloud.groups.update("team", is_list=True, outside=["ann@x.org"])
        managed = await world.cloud.feature(ListsFeature).manage(SYSTEM, "team", "test")
        await managed.add(b"bob@penncloud")
        await managed.change({"subject_prefix": "[team]"})
        inbound = InboundDelivery(
            world.environment, world.local_delivery, world.outbox, "mx.club.org", self.dns
        )
        recipients = {to: await inbound.resolve(to)}
        incoming = await inbound.begin(
            Envelope(parse_address("ann@x.org"), recipients, AUTHOR_IP, "x.org", "ESMTP")
        )
        await incoming.write(POST)
        await incoming.deliver()
        await world.run_jobs(0)
        [item] = [x async for x in world.queue.all() if x.domain == "penncloud"]
        content = OutgoingContent(
            StoredMessage(world.environment, world.bodies, item.message_id),
            self.signer,
            item.sender,
            list_fields=item.list_fields.encode(),
        )
        config = Smtp(hostname="mx.club.org", smart_host=f"127.0.0.1:{self.postfix.ports['mx']}")
        replies = await Relay(world.environment, config, self.dns, world.table).send(
            "", Transaction(item.sender, ["bob@penncloud"], content.prepare)
        )
        return self.postfix.queued(replies["bob@penncloud"].text)

    async def test_post_of_an_author_with_a_strict_policy_passes_dmarc(self):
        copy = await self.pass_through_list()
        self.assertIn("DMARC_POLICY_REJECT", await self.symbols(POST, copy.sender, CLOUD_IP))
        found = await self.symbols(copy.content, copy.sender, CLOUD_IP)
        self.assertLessEqual({"DMARC_POLICY_ALLOW", "R_DKIM_ALLOW", "R_SPF_ALLOW"}, found)
        self.assertIn("DMARC_POLICY_ALLOW", await self.symbols(copy.content, copy.sender, OTHER_IP))
        for signed in (b"/unsubscribe/", b"One-Click"):
            changed = copy.content.replace(signed, b"other")
            self.assertIn("R_DKIM_REJECT", await self.symbols(changed, copy.sender, CLOUD_IP))
