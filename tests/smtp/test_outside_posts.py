"""Posts of outside subscribers to a group's list, over SMTP and with a name server on loopback."""

import smtplib

from prometheus_client import CollectorRegistry
from twisted.internet.threads import deferToThread
from twisted.names import dns, server
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Cluster, Smtp
from penncloud.services.base.rights import SYSTEM
from penncloud.services.mail.list_feature import ListsFeature
from penncloud.smtp.node import SmtpNode
from tests.harness.memory_directory import MemoryDirectory
from tests.services.dns_zone import Zone
from tests.services.mail.world import MailWorld
from tests.smtp.fake_servers import ScriptedMailServer, reactor
from tests.smtp.inbound_fixtures import MemoryTableClient
from tests.smtp.sample_messages import KEY, read, signed
from tests.waiting import PATIENCE_S, wait_until

PHASE = "servers"

# The domain x.org signs its mail. SPF proves nothing for a client on loopback, see `test_lists` for that.
ANN, KIM, LEE = "ann@x.org", "kim@x.org", "lee@plain.example"
STRANGER = "eve@x.org"


def post(author, subject):
    head = f"From: {author}\r\nTo: choir@penncloud\r\nSubject: {subject}\r\n"
    return f"{head}Message-ID: <{subject}@x.org>\r\n\r\nWho sings on Friday?\r\n".encode()


class OutsidePostTests(TestCase):
    """The list has the manager alice, the member bob, an archive, and the subscribers ANN, KIM and LEE."""

    async def setUp(self):
        self.world = world = MailWorld(reactor)
        world.offset_s = 0.0
        self.remote = ScriptedMailServer()
        role = Smtp(
            id="smtp-1",
            port=0,
            resolver=self.start_name_server(),
            relay_port=self.remote.listen(),
            private_mx_networks=["127.0.0.0/8"],
        )
        self.addCleanup(self.remote.stop)
        self.node = SmtpNode(
            world.environment,
            Cluster(coordinators=["127.0.0.1:1"]),
            role,
            MemoryTableClient(world.table),
            CollectorRegistry(),
            directory=MemoryDirectory(),
            may_be_private=False,
        )
        await self.node.start()
        self.addCleanup(self.node.stop)
        await world.cloud.groups.create("choir", members=["alice", "bob"])
        await world.cloud.groups.update("choir", managers=["alice"], is_list=True, has_mailbox=True)
        self.list = await world.cloud.feature(ListsFeature).manage(SYSTEM, "choir", "test")
        await self.list.add(f"{ANN}\n{KIM}\n{LEE}".encode())

    def start_name_server(self):
        zone = Zone({each: [{"A": "127.0.0.1"}] for each in ("x.org", "plain.example")})
        zone.records["_dmarc.x.org"] = [("TXT", "v=DMARC1; p=reject")]
        zone.records[KEY.dns_name] = [("TXT", KEY.dns_record)]
        protocol = dns.DNSDatagramProtocol(server.DNSServerFactory(clients=[zone]))
        port = reactor.listenUDP(0, protocol, interface="127.0.0.1")
        self.addCleanup(port.stopListening)
        return f"127.0.0.1:{port.getHost().port}"

    async def send(self, sender, message):
        def run():
            with smtplib.SMTP("127.0.0.1", self.node.port, "client.example", PATIENCE_S) as client:
                client.sendmail(sender, ["choir@penncloud"], message)

        await deferToThread(run)
        await self.world.run_jobs(0)

    async def subjects(self, owner):
        return [each.entry.subject async for each in self.world.mail.mailbox(owner).all("inbox")]

    async def held(self):
        return {each.subject: each for each in (await self.list.overview()).held}

    async def assert_distributed(self, *subjects):
        for owner in ("alice", "bob", "choir"):
            self.assertEqual(await self.subjects(owner), list(subjects))
        self.assertEqual(await self.subjects("carol"), [])
        await deferToThread(
            wait_until,
            lambda: len(self.copies()) >= 3 * len(subjects),
            "copies are missing",
            PATIENCE_S,
        )
        self.assertEqual(sorted(each["subject"] for each in self.copies()), sorted(3 * subjects))
        for each in (ANN, KIM, LEE):
            self.assertIn(f"RCPT TO:<{each}>", self.remote.lines)

    def copies(self):
        return [each for each in map(read, self.remote.messages) if each["list-id"]]

    async def test_a_signed_post_reaches_everybody_from_the_list(self):
        await self.send(ANN, signed(post(ANN, "first")))
        await self.send(KIM, signed(post(KIM, "second")))
        self.assertEqual(await self.held(), {})
        await self.assert_distributed("first", "second")
        self.assertEqual(
            {(x["from"].addresses[0].addr_spec, x["reply-to"]) for x in self.copies()},
            {("choir@penncloud", ANN), ("choir@penncloud", KIM)},
        )

    async def test_other_posts_wait_for_a_manager_unless_they_are_forged(self):
        await self.send(LEE, post(LEE, "unproven"))
        await self.send(STRANGER, signed(post(STRANGER, "stranger")))
        with self.assertRaisesRegex(smtplib.SMTPDataError, "550"):
            await self.send(ANN, signed(post(ANN, "altered")).replace(b"Friday", b"Monday"))
        held = await self.held()
        self.assertEqual([x.reason for x in held.values()], ["unproven", "not_allowed"])
        self.assertEqual(await self.subjects("bob"), [])
        await self.list.decide(held["stranger"].id, is_approved=False)
        await self.list.decide(held["unproven"].id, is_approved=True)
        await self.world.run_jobs(0)
        await self.assert_distributed("unproven")

    async def test_the_groups_rules_apply_to_verified_subscribers(self):
        await self.world.cloud.groups.update("choir", outside=[KIM], members_only=True)
        await self.list.change({"posters": "members"})
        await self.send(KIM, signed(post(KIM, "member")))
        await self.send(ANN, signed(post(ANN, "subscriber")))
        with self.assertRaisesRegex(smtplib.SMTPDataError, "550"):
            await self.send(STRANGER, signed(post(STRANGER, "stranger")))
        self.assertEqual(list(await self.held()), ["subscriber"])
        await self.assert_distributed("member")
