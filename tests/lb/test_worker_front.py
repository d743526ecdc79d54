"""A load balancer passes its connections to a `WorkerFront`, which here is in the same process."""

import socket

from attrs import evolve
from prometheus_client import CollectorRegistry
from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.endpoints import SSL4ClientEndpoint, connectProtocol
from twisted.internet.protocol import Factory
from twisted.internet.ssl import CertificateOptions
from twisted.internet.task import deferLater
from twisted.trial.unittest import TestCase

from penncloud.lb.worker_front import WorkerFront
from penncloud.platform.config import Cluster
from penncloud.platform.connections.connection_passing import ConnectionSender
from penncloud.platform.connections.dual_stack import adopt_connection
from penncloud.platform.environment import LocalServers
from penncloud.platform.http.direct_http import FrontendWorkers
from tests.certificates import issue_certificate
from tests.harness.ipv6 import NO_IPV6
from tests.lb.proxy_case import OK, ProxyCase, Wire, get

PHASE = "servers"


class OneWorker(FrontendWorkers):
    takes_clients = True

    def __init__(self):
        self.sender = ConnectionSender()

    def take_client(self, descriptor, note):
        return self.sender.send(descriptor, note)

    def balancer_metrics(self):
        return {}


class WorkerFrontTests(ProxyCase):
    def start_worker(self, cluster=None, read_certificate=None):
        self.workers, self.registry, self.readiness = OneWorker(), CollectorRegistry(), []
        self.front = WorkerFront(
            self.world,
            cluster or Cluster(),
            self.directory,
            self.registry,
            inbox=self.workers.sender.receiving_end,
            read_certificate=read_certificate,
            on_ready=lambda: self.readiness.append(self.front.is_ready),
        )
        self.front.start()
        self.world = evolve(self.world, local_servers=LocalServers())
        self.world.local_servers.add("workers", self.workers)

    async def tearDown(self):
        await super().tearDown()
        await self.front.drain(0)
        await self.front.stop()
        await deferLater(reactor, 0)
        self.workers.sender.receiving_end.close()
        self.workers.sender.close()

    def served_by_worker(self):
        return self.registry.get_sample_value("penncloud_lb_answers_total", {"outcome": "proxied"})

    async def test_worker_sees_the_address_of_the_client(self):
        self.start_worker()
        await self.start()
        frontend = self.frontend(lambda wire: wire.answer(OK))
        await (await self.client(get("/"))).until(b"hi")
        self.assertIn(b"x-forwarded-for: 127.0.0.1\r\n", frontend.heads[0].lower())
        self.assertEqual(self.served_by_worker(), 1)

    async def test_restarted_balancer_brings_its_new_settings(self):
        self.start_worker()
        frontend = self.frontend(lambda wire: wire.answer(OK))
        request = get("/", "X-Forwarded-For: 192.0.2.7")
        await self.start()
        await (await self.client(request)).until(b"hi")
        await self.node.stop()
        await self.start(trusted_proxies=["127.0.0.1"])
        await (await self.client(request)).until(b"hi")
        self.assertEqual([b"192.0.2.7" in each for each in frontend.heads], [False, True])
        self.assertEqual(self.served_by_worker(), 2)

    async def test_client_from_before_the_workers_moves_to_them(self):
        self.start_worker()
        self.workers.takes_clients = False
        await self.start()
        self.frontend(lambda wire: wire.answer(OK))
        client = await self.client(get("/"))
        self.assertNotIn(b"close", await client.until(b"hi"))
        self.workers.takes_clients = True
        client.send(get("/"))
        await client.lost
        self.assertEqual(client.data.count(b"hi"), 2)
        self.assertIsNone(self.served_by_worker())

    async def test_draining_worker_completes_its_requests_and_the_balancer_takes_over(self):
        self.start_worker()
        await self.start()
        frontend = self.frontend(lambda wire: b"/slow" in wire.data or wire.answer(OK))
        idle = await self.client(get("/"))
        await idle.until(b"hi")
        waiting = await self.client(get("/slow"))
        while len(frontend.heads) < 2:
            await deferLater(reactor, 0.001)
        [slow] = [each for each in frontend.wires if each.has_head]
        draining = Deferred.fromCoroutine(self.front.drain(300, keep_idle=True))
        await (await self.client(get("/"))).until(b"hi")
        self.assertEqual(self.served_by_worker(), 1)
        slow.answer(OK)
        idle.send(get("/"))
        await waiting.lost
        await idle.lost
        await draining
        self.assertEqual([each.data.count(b"hi") for each in (waiting, idle)], [1, 2])

    async def test_ready_only_with_a_frontend_and_the_public_certificate(self):
        reading = Deferred()
        self.start_worker(Cluster(acme_names=["cloud.example"]), lambda: reading)
        await self.start()
        self.frontend(lambda wire: None)
        self.assertEqual(self.readiness, [])
        reading.callback(None)
        self.assertEqual(self.readiness, [True])

    async def start_with_certificate(self):
        """Return the path of the balancer's key."""
        _, authority = issue_certificate(self.mktemp())
        key = authority.with_name("smtp-1.key")
        self.start_worker()
        await self.start(tls_cert=str(key.with_suffix(".pem")), tls_key=str(key))
        self.frontend(lambda wire: wire.answer(OK))
        return key

    async def ask_over_tls(self):
        """Return whether a request on a new connection gets its response."""
        endpoint = SSL4ClientEndpoint(reactor, "127.0.0.1", self.node.port, CertificateOptions())
        wire = await connectProtocol(endpoint, Wire())
        wire.send(get("/", "Connection: close"))
        await wire.lost
        return wire.data.endswith(b"hi")

    async def test_balancer_serves_clients_while_its_certificate_files_are_invalid(self):
        key = await self.start_with_certificate()
        content = key.read_bytes()
        for damage in (key.unlink, lambda: key.write_bytes(content[:50])):
            damage()
            self.assertTrue(await self.ask_over_tls())
        self.assertIsNone(self.served_by_worker())
        key.write_bytes(content)
        self.assertTrue(await self.ask_over_tls())
        self.assertEqual(self.served_by_worker(), 1)

    async def test_worker_that_reads_the_files_in_the_middle_of_a_renewal_takes_later_clients(self):
        key = await self.start_with_certificate()
        content, take_client = key.read_bytes(), self.workers.take_client

        def take_client_and_begin_renewal(descriptor, note):
            key.unlink()
            return take_client(descriptor, note)

        self.workers.take_client = take_client_and_begin_renewal
        self.assertFalse(await self.ask_over_tls())
        self.workers.take_client = take_client
        key.write_bytes(content)
        self.assertTrue(await self.ask_over_tls())
        self.assertEqual(self.served_by_worker(), 1)


class AdoptionTests(TestCase):
    skip = NO_IPV6

    async def test_ipv4_client_of_a_port_for_both_protocols_has_its_plain_address(self):
        port = socket.create_server(
            ("::ffff:127.0.0.1", 0), family=socket.AF_INET6, dualstack_ipv6=True
        )
        with port, socket.create_connection(("127.0.0.1", port.getsockname()[1])):
            wire = Wire()
            adopt_connection(reactor, port.accept()[0], Factory.forProtocol(lambda: wire))
            ends = wire.transport.getPeer(), wire.transport.getHost()
        await wire.lost
        self.assertEqual([each.host for each in ends], ["127.0.0.1", "127.0.0.1"])
