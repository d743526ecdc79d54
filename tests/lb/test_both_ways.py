"""Clients see the same, whether a real frontend is in the balancer's process or behind a connection."""

from attrs import evolve
from msgspec.structs import replace
from prometheus_client import CollectorRegistry
from twisted.internet import reactor
from twisted.internet.defer import Deferred, DeferredQueue
from twisted.internet.task import deferLater
from twisted.internet.tcp import Connection

from penncloud.lb.node import LbNode
from penncloud.lb.proxy import RESPONSE_TIMEOUT_S
from penncloud.platform.config import Cluster, Http, Lb
from penncloud.platform.environment import LocalServers
from penncloud.platform.tls import UnverifiedTls
from penncloud.store.client.directory import NodeInfo
from penncloud.web.core.errors import AccessEnded, ClientGone
from penncloud.web.server import Backend, SiteServer
from tests.certificates import TestAuthority
from tests.lb.proxy_case import OK, Flood, ProxyCase, Wire, get, put
from tests.web.frontend import QUICK, FakeServerControl, MemoryTable, environment_for

LARGE = 64 * 1024 * 1024
OURS = "Cookie: penncloud_frontend=http-0"
CLAIMS = "X-Forwarded-For: 192.0.2.6", "X-Forwarded-Proto: https", "X-Real-Ip: 192.0.2.6"


class ConnectedTests(ProxyCase):
    is_direct = False

    async def start(self, machine="", **keys):
        servers = LocalServers() if self.is_direct else None
        self.world = evolve(
            environment_for(self.world.reactor), local_servers=servers, max_clients=8
        )
        self.registry = CollectorRegistry()
        role = Lb(id="lb-1", port=0, mode="proxy", **keys)
        self.node = LbNode(
            self.world, Cluster(machine=machine), role, self.directory, self.registry
        )
        await self.node.start()
        self.server = SiteServer(
            self.world,
            Cluster(),
            Http(id="http-0", port=0, host_names=("cloud.example",)),
            Backend(MemoryTable(), None, self.directory, FakeServerControl()),
            CollectorRegistry(),
            hasher=QUICK,
            proxy_token="secret",
        )
        self.arrived = DeferredQueue()
        route = self.server.site.application.route
        route("/hi", access="open")(lambda _: b"hi")

        @route("/x", methods=["GET", "PUT"], access="open", streamed=True, max_body_bytes=LARGE)
        def wait(request):
            response = Deferred()
            reactor.callLater(0, self.arrived.put, (request, response))
            return response

        await self.server.start()
        self.info = NodeInfo(
            "http", "http-0", "127.0.0.1", self.server.port, 1, "live", proxy_token="secret"
        )
        self.announce()

    def announce(self, **changes):
        self.directory.set(replace(self.info, **changes), *(each.info() for each in self.frontends))

    async def tearDown(self):
        await super().tearDown()
        await self.server.stop(0)
        while any(isinstance(each, Connection) for each in reactor.getReaders()):
            await deferLater(reactor, 0.001)

    async def begin(self, data):
        """Return the client, the frontend's request, and a Deferred for the result of its route."""
        return await self.client(data), *await self.arrived.get()

    async def again(self, client, data, last=b"\r\n\r\nhi"):
        client.data.clear()
        client.send(data)
        return await client.until(last)

    def count(self, outcome):
        return self.registry.get_sample_value("penncloud_lb_answers_total", {"outcome": outcome})

    async def test_only_a_frontend_in_another_process_gets_a_connection(self):
        await self.start()
        await self.ask(get("/hi"))
        self.assertEqual(len(self.server.site.channels), 0 if self.is_direct else 1)

    async def test_headers_routes_and_metrics_on_one_connection(self):
        await self.start()
        client = await self.client()
        first = await self.again(client, get("/hi", "X-Request-Id: r1"))
        for line in (b"X-Request-Id: r1", b"X-Frame-Options: DENY", b"penncloud_frontend=http-0;"):
            self.assertEqual(first.count(line), 1)
        await self.again(client, get("/healthz"), b"ok\n")
        await self.again(
            client, b"GET /hi HTTP/1.1\r\n\r\n", b"Exactly one Host header is required"
        )
        later = await self.again(client, get("http://other.example/hi", OURS))
        self.assertNotRegex(later, b"Set-Cookie|Keep-Alive|Connection|Strict")
        self.assertEqual(list(map(self.count, ("proxied", "health", "bad_request"))), [2, 1, 1])

    async def test_forged_headers_are_ignored(self):
        await self.start()
        token = "X-PennCloud-Proxy-Token: secret"
        _, request, _ = await self.begin(get("/x", *CLAIMS, token, "Connection: own", "Own: 1"))
        self.assertEqual((request.client_address, request.is_encrypted), ("127.0.0.1", False))
        self.assertEqual([request.getHeader("own"), request.getHeader("x-real-ip")], [None, None])
        self.assertTrue(request.is_proxied)
        forged = get("/hi", "X-PennCloud-Balancer-Host: cloud.example").replace(
            b"cloud.e", b"bad.e"
        )
        self.assertIn(b" 421 ", await self.ask(forged, b"</html>"))

    async def test_name_of_the_balancer_is_accepted(self):
        await self.start(advertise="lb.example")
        await self.ask(get("/hi").replace(b"cloud.e", b"lb.e"))

    async def test_trusted_proxy_describes_the_client(self):
        await self.start(trusted_proxies=("127.0.0.0/8",))
        _, request, _ = await self.begin(get("/x", *CLAIMS))
        self.assertEqual((request.client_address, request.is_encrypted), ("192.0.2.6", True))

    async def test_https(self):
        files = TestAuthority(self.mktemp()).issue("lb", "public")
        await self.start(tls_cert=files.certificate, tls_key=files.key)
        client = await self.client()
        client.transport.startTLS(UnverifiedTls("public"))
        answer = await self.again(client, get("/login"), b"</html>")
        self.assertEqual(answer.count(b"; Secure"), 2)
        self.assertIn(b"Strict-Transport-Security: max-age", answer)

    async def test_each_request_of_a_connection_finds_a_frontend_that_can_take_it(self):
        await self.start()
        other = self.frontend(lambda wire: wire.answer(OK))
        client = await self.client()

        async def ours(*headers):
            answers = [await self.again(client, get("/hi", *headers)) for _ in range(2)]
            return sum(b"Server: PennCloud" in each for each in answers)

        self.assertEqual([await ours(), await ours(OURS)], [1, 2])
        self.announce(enabled=False)
        self.assertEqual([await ours(), await ours(OURS)], [0, 2])
        self.announce(state="dead")
        self.assertEqual(await ours(OURS), 0)
        self.announce()
        await self.server.stop(0)
        self.assertEqual(await ours(OURS), 0)
        self.directory.set(replace(other.info(), state="dead"))
        self.assertIn(b" 503 ", await self.again(client, get("/hi"), b"</html>"))

    async def test_disabling_the_last_frontend_stops_only_new_clients(self):
        await self.start()
        self.announce(enabled=False)
        client = await self.client()
        for known in (OURS, "Authorization: Bearer token"):
            self.assertIn(b" 200 ", await self.again(client, get("/hi", known), b"\r\n\r\n"))
            client = await self.client()
        self.assertIn(b"has disabled all", await self.again(client, get("/hi"), b"</html>"))
        # Otherwise the machine would lose its DNS records or its floating address.
        probe = await self.again(await self.client(), get("/healthz?store"), b"\r\n\r\n")
        self.assertIn(b" 200 ", probe)
        self.assertNotIn("frontend", self.node.readiness_error())

    async def test_a_stalled_frontend_is_better_than_none(self):
        await self.start(machine="machine-1")
        client = await self.client()
        for state in ("suspected", "dead"):
            self.announce(state=state, machine="machine-1")
        self.assertIn(b" 200 ", await self.again(client, get("/hi")))
        await self.server.stop(0)
        self.assertIn(b" 503 ", await self.again(client, get("/hi"), b"</html>"))

    async def test_stopping_frontend_completes_its_requests(self):
        await self.start()
        client, _, response = await self.begin(get("/x"))
        stopping = Deferred.fromCoroutine(self.server.stop())
        await self.ask(get("/healthz"), b"ok\n")
        self.assertNoResult(stopping)
        response.callback(b"hi")
        await stopping
        await client.until(b"\r\n\r\nhi")
        await self.again(client, get("/healthz"), b"ok\n")

    async def test_only_safe_requests_of_a_stopped_frontend_are_repeated(self):
        await self.start()
        reader, _, late = await self.begin(get("/x"))
        writer, *_ = await self.begin(put(4) + b"ab")
        begun, request, _ = await self.begin(get("/x"))
        request.write(b"part")
        await begun.until(b"part")
        other = self.frontend(lambda wire: wire.answer(OK))
        await self.server.stop(0)
        late.callback(b"late")
        self.assertNotIn(b"late", await reader.until(b"\r\n\r\nhi"))
        self.assertIn(b" 502 ", await writer.until(b"</html>"))
        writer.send(b"cd")
        await writer.lost
        await begun.lost
        self.assertEqual(len(other.heads), 1)
        self.assertEqual(list(map(self.count, ("retried", "bad_gateway", "broken"))), [1, 1, 1])

    async def test_only_a_response_that_has_not_begun_times_out(self):
        await self.start()
        client, _, late = await self.begin(get("/x"))
        stream, request, _ = await self.begin(get("/x"))
        request.write(b"first")
        await stream.until(b"first")
        self.world.reactor.advance(RESPONSE_TIMEOUT_S + 2)
        self.assertIn(b" 504 ", await client.until(b"</html>"))
        late.callback(b"late")
        self.assertNotIn(b"late", await self.again(client, get("/hi")))
        request.write(b"second")
        await stream.until(b"second")

    async def test_failure_within_a_response_aborts_the_connection(self):
        await self.start()
        client, request, response = await self.begin(get("/x"))
        request.write(b"part")
        await client.until(b"part")
        response.errback(AccessEnded(403, "ended"))
        await client.lost
        self.assertTrue(client.data.endswith(b"part\r\n"))

    async def test_route_learns_that_its_client_has_gone(self):
        await self.start()
        client, request, _ = await self.begin(put(4))
        client.transport.abortConnection()
        with self.assertRaises(ClientGone):
            await request.body.read()

    async def test_chunked_body_after_continue(self):
        await self.start()
        head = get("/x", "Expect: 100-continue", "Transfer-Encoding: chunked")
        client, request, response = await self.begin(head.replace(b"GET", b"PUT"))
        await client.until(b"100 Continue")
        client.send(b"2\r\nhi\r\n0\r\n\r\n")
        await request.load()
        response.callback(request.data)
        self.assertEqual((await client.until(b"\r\n\r\nhi")).count(b"Continue"), 1)

    async def test_response_before_the_end_of_the_body(self):
        await self.start()
        answer = await self.ask(put(LARGE + 1) + bytes(100_000), b"</html>")
        self.assertRegex(answer, b"(?s) 413 .*Connection: close")

    async def test_refused_small_request_keeps_its_connection(self):
        await self.start()
        client = await self.client()
        poll = put(2, "PROPFIND").replace(b"/x", b"/dav/") + b"ab"
        self.assertIn(b" 401 ", await self.again(client, poll + get("/hi")))

    async def test_upload_is_read_only_as_fast_as_the_route_reads(self):
        await self.start()
        client, request, _ = await self.begin(put(LARGE))
        flood = Flood(client, LARGE)
        await flood.stalls()
        self.assertLess(flood.sent, LARGE / 2)
        self.assertEqual(sum([len(piece) async for piece in request.body]), LARGE)

    async def test_download_is_written_only_as_fast_as_the_client_reads(self):
        await self.start()
        client, request, _ = await self.begin(get("/x"))
        client.transport.pauseProducing()
        Deferred.fromCoroutine(request.send_large(bytes(LARGE)))
        for _ in range(2000):  # enough turns of the reactor to write everything
            await deferLater(reactor, 0)
        self.assertLess(request.sentLength, LARGE / 2)
        client.transport.resumeProducing()
        await client.has(LARGE)

    async def test_pipelined_request_is_answered_after_a_large_response(self):
        files = TestAuthority(self.mktemp()).issue("lb", "public")
        await self.start(tls_cert=files.certificate, tls_key=files.key)
        client = await self.client()
        client.transport.startTLS(UnverifiedTls("public"))
        client.send(get("/x") + get("/hi"))
        _, response = await self.arrived.get()
        response.callback(bytes(1_000_000))
        self.assertEqual((await client.until(b"\r\n\r\nhi")).count(0), 1_000_000)

    async def test_used_connections_stay_within_the_balancers_limits(self):
        await self.start()
        for _ in range(5):
            await self.ask(get("/hi"))
        await self.clients[0].lost
        self.assertFalse(self.clients[1].is_lost)
        self.world.reactor.advance(62)
        await self.clients[-1].lost

    async def open_websocket(self):
        """Return both ends."""
        head = get("/x", "Connection: keep-alive, Upgrade", "Upgrade: WebSocket")
        client, request, response = await self.begin(head + b"early")
        self.assertEqual(request.getHeader("upgrade"), "websocket")
        server = Wire()
        request.channel.upgrade(server)
        server.send(b"HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nhello")
        response.callback(None)
        self.assertRegex(await client.until(b"\r\n\r\nhello"), b"(?is)^HTTP/1.1 101 .*upgrade: web")
        await server.until(b"early")
        return client, server

    async def test_websocket_outlasts_the_timeouts_of_http(self):
        await self.start()
        client, server = await self.open_websocket()
        for number in range(3):
            self.world.reactor.advance(200)
            client.data.clear()
            server.send(b"ping")
            self.assertEqual(await client.until(b"ping"), b"ping")
            client.send(b"pong %d" % number)
            await server.until(b"pong %d" % number)
        server.send(b"bye")
        server.transport.loseConnection()
        await client.lost
        self.assertEqual(client.data, b"pingbye")

    async def test_websocket_has_flow_control(self):
        await self.start()
        client, server = await self.open_websocket()
        for sender, receiver in (client, server), (server, client):
            receiver.transport.pauseProducing()
            flood = Flood(sender, LARGE)
            await flood.stalls()
            self.assertLess(flood.sent, LARGE / 2)
            receiver.transport.resumeProducing()
            await receiver.has(LARGE)

    async def test_websocket_ends_with_its_client_or_frontend(self):
        await self.start()
        for end in (
            lambda client: client.transport.loseConnection(),
            lambda _: self.announce(state="dead"),
            lambda _: Deferred.fromCoroutine(self.server.stop(3600)),
        ):
            self.announce()
            client, server = await self.open_websocket()
            end(client)
            await client.lost
            await server.lost

    async def test_other_upgrades_are_not_forwarded(self):
        await self.start()
        _, request, _ = await self.begin(get("/x", "Connection: Upgrade", "Upgrade: h2c"))
        self.assertIsNone(request.getHeader("upgrade"))


class DirectTests(ConnectedTests):
    is_direct = True
