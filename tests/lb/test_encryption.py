"""Passwords and cookies cross no network without TLS, also if the cloud has no public certificate."""

from attrs import evolve
from prometheus_client import CollectorRegistry
from treq.client import HTTPClient
from twisted.internet import reactor, ssl
from twisted.internet.address import IPv4Address
from twisted.internet.task import Clock
from twisted.internet.testing import StringTransportWithDisconnection
from twisted.trial.unittest import SynchronousTestCase, TestCase
from twisted.web.client import Agent, BrowserLikePolicyForHTTPS

from penncloud.lb.encryption import BalancerSite, with_own_tls
from penncloud.lb.rotation import endpoint_of
from penncloud.lb.web_front import WebFront
from penncloud.platform.config import Cluster, Imap, Lb, Smtp
from penncloud.platform.tls import ServerCertificate, TlsEndpoint
from penncloud.services.cluster.certificates import create_server_certificate
from penncloud.store.client.directory import NodeInfo
from tests.certificates import TestAuthority
from tests.web.core.case import FrontendCase
from tests.web.frontend import environment_for

OWN, OTHER = "192.0.2.1", "192.0.2.2"


def ask(site, peer, *headers, line="GET /files?a=b", host="cloud.test:8080", port=8080):
    """Return the response to an unencrypted request from the address `peer`."""
    address = IPv4Address("TCP", peer, 4711)
    channel = site.buildProtocol(address)
    transport = StringTransportWithDisconnection(IPv4Address("TCP", OWN, port), address)
    transport.protocol = channel
    channel.makeConnection(transport)
    lines = [f"{line} HTTP/1.1", f"Host: {host}", *headers, "", ""]
    channel.dataReceived("\r\n".join(lines).encode())
    response = transport.value().decode()
    transport.loseConnection()
    return response


def web_front(environment):
    return WebFront(environment, Cluster(), CollectorRegistry(), max_clients=10)


class ProxyModeTests(SynchronousTestCase):
    """There is no frontend, so an accepted request gets status 503."""

    def site(self, **keys):
        return web_front(environment_for(Clock())).proxy_site(Lb(**keys), lambda: False)

    def test_a_browser_is_sent_to_https_and_loses_its_exposed_cookies(self):
        response = ask(self.site(), OTHER, "Cookie: penncloud_session=ada:secret; other=1")
        self.assertIn("Location: https://cloud.test:8080/files?a=b\r\n", response)
        self.assertRegex(response, "Set-Cookie: penncloud_session=;.* Max-Age=0")
        self.assertNotIn("other=", response)

    def test_the_plain_port_leads_to_the_port_with_https(self):
        response = ask(self.site(port=443, plain_port=8080), OTHER)
        self.assertIn("Location: https://cloud.test/files?a=b\r\n", response)

    def test_a_secret_is_refused_with_the_url_to_use(self):
        for response in (
            ask(self.site(), OTHER, "Authorization: Basic YTpi"),
            ask(self.site(), OTHER, "Authorization: Bearer a", line="GET /api/v1/account"),
            ask(self.site(), OTHER, line="POST /login"),
        ):
            self.assertRegex(response, r"(?s)^HTTP/1.1 403.*Please use https://cloud.test:8080 ")

    def test_a_proxy_has_to_be_trusted(self):
        header = "X-Forwarded-Proto: https"
        response = ask(self.site(), OTHER, header)
        self.assertRegex(response, f"(?s)^HTTP/1.1 403.*{OTHER}.*trusted_proxies")
        self.assertIn("HTTP/1.1 503", ask(self.site(trusted_proxies=[OTHER]), OTHER, header))

    def test_this_machine_and_health_checks_need_no_encryption(self):
        self.assertIn("HTTP/1.1 503", ask(self.site(), "127.0.0.1"))
        self.assertIn("HTTP/1.1 503", ask(self.site(), OWN))
        self.assertIn("HTTP/1.1 503", ask(self.site(), "172.17.0.1", host="localhost:8080"))
        self.assertIn("HTTP/1.1 200", ask(self.site(), OTHER, line="GET /healthz"))

    def test_an_invalid_host_is_refused(self):
        for host in ("", "a/b", "a:99999", "ü"):
            self.assertIn("HTTP/1.1 400", ask(self.site(), OTHER, host=host))


class RedirectModeTests(ProxyModeTests):
    def site(self, **keys):
        environment = environment_for(Clock())
        front = web_front(environment)
        return BalancerSite(front.balancer, Lb(**keys), environment.reactor, front.clients)


class FrontendTests(FrontendCase):
    def test_its_own_port_serves_no_other_machine_without_tls(self):
        site = self.frontend.site
        self.assertRegex(ask(site, OTHER, host=OWN), "(?s)^HTTP/1.1 403.*not encrypted")
        self.assertIn("HTTP/1.1 404", ask(site, OWN, host=OWN, line="GET /nothing"))


class OwnCertificateTests(TestCase):
    def setUp(self):
        self.authority = TestAuthority(self.mktemp())
        credentials = self.authority.issue("lb", "lb-1", "127.0.0.1")
        self.environment = evolve(environment_for(reactor), credentials=credentials)

    async def test_a_public_port_serves_https_with_a_certificate_from_the_clouds_ca(self):
        role = Lb(host="0.0.0.0")
        site = web_front(self.environment).proxy_site(role, lambda: True)
        factory = with_own_tls(self.environment, role, site)
        listening = reactor.listenTCP(0, factory, interface="127.0.0.1")
        self.addCleanup(listening.stopListening)
        root = ssl.Certificate.loadPEM((self.authority.out / "ca.pem").read_bytes())
        client = HTTPClient(Agent(reactor, BrowserLikePolicyForHTTPS(root)))
        for scheme in ("https", "http"):
            response = await client.get(f"{scheme}://127.0.0.1:{listening.getHost().port}/healthz")
            self.assertEqual(await response.content(), b"ok\n")

    def test_public_mail_servers_offer_tls(self):
        for kind in (Imap, Smtp):
            public = create_server_certificate(self.environment, Cluster(), kind(host=OWN), "")
            self.assertIsInstance(public, ServerCertificate)
            self.assertIsNone(create_server_certificate(self.environment, Cluster(), kind(), ""))

    def test_servers_without_a_machine_name_are_reached_over_tls(self):
        for host, machine, is_encrypted in (
            (OTHER, "", True),
            (OTHER, "b", True),
            ("127.0.0.1", "", False),
            (OWN, "a", False),
        ):
            node = NodeInfo("http", "http-1", host, 1, 1, "live", machine=machine)
            endpoint = endpoint_of(self.environment, "a", node, 1)
            self.assertEqual(isinstance(endpoint, TlsEndpoint), is_encrypted, (host, machine))
