"""The WebSockets of a document meet in one process. Here are two frontends with two workers each."""

from prometheus_client import CollectorRegistry
from twisted.internet import reactor
from twisted.internet.task import deferLater
from twisted.internet.tcp import Connection

from penncloud.lb.node import LbNode
from penncloud.platform.config import Cluster, Http, Lb
from penncloud.store.client.directory import NodeInfo
from penncloud.web.core.handover import ANSWER_S, Handover, new_inbox
from tests.lb.test_proxy import ProxyCase, get
from tests.web.frontend import environment_for, start_frontend

ROLE = Http(id="http", port=0, host_names=("cloud.example",))
UPGRADE = "Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13"
KEY = f"Sec-WebSocket-Key: {'A' * 22}=="
# Without a login, the socket opens, and sends this.
ENDED = b"You are logged out"
# Documents of the worker that accepts the connections, and of the other one.
OWN, OTHER = "/file/document/d/socket", "/file/document/a/socket"


class AffinityTests(ProxyCase):
    async def start(self):
        self.world = environment_for(self.world.reactor)
        role = Lb(id="lb-1", port=0, mode="proxy")
        self.node = LbNode(self.world, Cluster(), role, self.directory, CollectorRegistry())
        await self.node.start()
        self.workers = [*self.start_workers(), *self.start_workers()]
        ports = [each.listening.getHost().port for each in self.workers[::2]]
        self.directory.set(
            *(
                NodeInfo("http", f"http-{at}", "127.0.0.1", x, 1, "live", proxy_token="secret")
                for at, x in enumerate(ports)
            )
        )

    def start_workers(self):
        inboxes, ends = zip(new_inbox(), new_inbox(), strict=True)
        for index, inbox in enumerate(inboxes):
            worker = start_frontend(
                reactor, config=ROLE, environment=self.world, proxy_token="secret"
            )
            worker.site.handover = Handover(reactor, worker.site, inbox, ends, index)
            worker.site.handover.start()
            for end in (
                inbox.close,
                ends[index].close,
                worker.site.handover.stop,
                worker.listening.stopListening,
            ):
                self.addCleanup(end)
            yield worker

    async def tearDown(self):
        await super().tearDown()
        while any(isinstance(each, Connection) for each in reactor.getReaders()):
            await deferLater(reactor, 0.001)

    def counts(self):
        sample = "penncloud_http_requests_total", {"method": "GET", "status": "101"}
        return [each.registry.get_sample_value(*sample) or 0 for each in self.workers]

    async def open_from_both_frontends(self, target):
        """Return how many of the sockets each worker has served."""
        before = self.counts()
        for name in ("http-0", "http-1"):
            client = await self.client(
                get(target, *UPGRADE, KEY, f"Cookie: penncloud_frontend={name}")
            )
            await client.lost
            self.assertIn(ENDED, client.data)
        return [new - old for old, new in zip(before, self.counts(), strict=True)]

    async def test_editors_meet_unless_they_ask_for_any_process(self):
        await self.start()
        self.assertIn(2, (await self.open_from_both_frontends(OWN))[::2])
        self.assertIn(2, (await self.open_from_both_frontends(f"{OTHER}?user=ann"))[1::2])
        self.assertEqual(await self.open_from_both_frontends(f"{OTHER}?anywhere=1"), [1, 0, 1, 0])

    async def test_refused_handshake_leaves_no_relay_and_no_cookie(self):
        await self.start()
        client = await self.client(get(OTHER, *UPGRADE))
        self.assertNotIn(b"penncloud_frontend", await client.until(b"Invalid WebSocket handshake"))
        while any(each.site.channels for each in self.workers):
            await deferLater(reactor, 0.001)

    async def test_worker_serves_the_socket_if_the_other_does_not_answer(self):
        await self.start()
        for each in self.workers:
            each.site.handover.stop()
        client = await self.client(get(OTHER, *UPGRADE, KEY))
        while not any(x.requests for each in self.workers for x in each.site.channels):
            await deferLater(reactor, 0.001)
        self.world.reactor.advance(ANSWER_S + 1)
        await client.until(ENDED)
        self.assertEqual(sum(self.counts()[::2]), 1)
