"""A load balancer and a frontend with `lb_url`, and requests as various proxies send them."""

import json
from base64 import b64encode

from msgspec.structs import replace
from prometheus_client import CollectorRegistry, generate_latest
from twisted.internet import reactor
from twisted.trial.unittest import TestCase

from penncloud.lb.node import LbNode
from penncloud.platform.config import Cluster, Http, Lb
from penncloud.services.health import proxy_findings
from penncloud.services.health import proxy_probe as probe
from penncloud.services.health.proxy_findings import check_address
from penncloud.services.health.reports import ServerReport, parse_metrics
from penncloud.store.client.directory import NodeInfo
from tests.web.frontend import environment_for, start_frontend

PUBLIC = "https://cloud.test:8443"
RELAYED = {"X-Forwarded-For": "192.0.2.1"}
BALANCER = NodeInfo("lb", "lb-1", "127.0.0.1", 1, 1, "live")


class PublicAddressTests(TestCase):
    async def start(self, url="HTTPS://Cloud.Test:8443"):
        self.config = Http(
            id="http-1", port=0, lb_url=url, host_names=["other.test"], sign_up="open"
        )
        self.frontend = start_frontend(reactor, config=self.config, proxy_token="secret")
        directory = self.frontend.directory
        self.node = LbNode(
            environment_for(reactor),
            Cluster(),
            Lb(id="lb-1", port=0),
            directory,
            CollectorRegistry(),
        )
        await self.node.start()
        directory.set(
            NodeInfo(
                "http", "http-1", "127.0.0.1", self.frontend.port, 1, "live", proxy_token="secret"
            )
        )
        self.browser = self.frontend.browser()
        self.browser.base = f"http://127.0.0.1:{self.node.port}"

    async def tearDown(self):
        await self.browser.close()
        await self.node.stop()
        await self.frontend.stop()

    async def address_for_apps(self, host, headers):
        answer = await self.browser.send(
            "POST", "/index.php/login/v2", b"", {"Host": host, **headers}
        )
        return json.loads(answer.body)["login"].partition("/connect")[0]

    async def test_apps_get_the_public_address_unless_they_use_another(self):
        await self.start()
        for host, headers, expected in (
            ("cloud.test:8443", {}, PUBLIC),
            ("cloud.test", RELAYED, PUBLIC),
            ("127.0.0.1:8080", RELAYED, PUBLIC),
            ("localhost:8080", {}, "http://localhost:8080"),
            ("localhost:8080", {"X-Penncloud-Relay": "unencrypted-hop"}, "http://localhost:8080"),
            ("other.test", RELAYED, "http://other.test"),
        ):
            self.assertEqual(await self.address_for_apps(host, headers), expected)

    async def test_the_default_password_does_not_pass_an_untrusted_proxy(self):
        await self.start()
        accounts = self.frontend.context.cloud.accounts
        await accounts.create("admin", "password", reserved_names=True, default_password=True)
        basic = {"Authorization": "Basic " + b64encode(b"admin:password").decode()}
        await self.browser.get("/login")
        for clients in ("127.0.0.1, 192.0.2.1", "::1"):
            headers = {"X-Forwarded-For": clients}
            app = await self.browser.send("GET", "/api/v1/account", None, basic | headers)
            page = await self.browser.post(
                "/login", {"name": "admin", "password": "password"}, **headers
            )
            self.assertEqual((app.status, page.status), (401, 403))

    async def test_the_balancers_own_address_does_not_replace_that_of_a_proxy(self):
        await self.start("http://cloud.test:8080/")
        self.assertEqual(await self.address_for_apps("cloud.test", RELAYED), "http://cloud.test")

    async def test_cookies_are_secure_only_with_a_sign_of_https(self):
        await self.start("https://cloud.test:443/")
        for host, headers, expected in (
            ("cloud.test", {}, False),
            ("cloud.test", {"X-Forwarded-Proto": "http"}, False),
            ("localhost", {"Sec-Fetch-Site": "none"}, False),
            ("cloud.test", {"Sec-Fetch-Site": "none"}, True),
            ("cloud.test", {"X-Forwarded-Proto": "HTTPS, http"}, True),
            ("localhost", {"Origin": "https://cloud.test"}, True),
        ):
            self.browser = self.frontend.browser()
            self.browser.base = f"http://127.0.0.1:{self.node.port}"
            answer = await self.browser.get("/login", Host=host, **headers)
            [cookie] = (x for x in answer.headers.getRawHeaders("set-cookie") if "visitor" in x)
            self.assertEqual((answer.status, "Secure" in cookie), (200, expected), headers)
            await self.browser.close()

    async def test_origins_destinations_and_links_when_the_host_is_replaced(self):
        await self.start()
        await self.browser.sign_up("ann")
        self.browser.headers["Authorization"] = "Basic " + b64encode(b"ann:correct horse").decode()
        for origin, expected in (
            ("https://cloud.test", (403, 502)),
            ("http://cloud.test:8443", (403, 502)),
            (PUBLIC, (204, 201)),
        ):
            await self.browser.send("PUT", "/dav/a", b"a")
            put = await self.browser.send("PUT", "/dav/a", b"b", {"Origin": origin})
            move = await self.browser.send(
                "MOVE", "/dav/a", None, {"Destination": f"{origin}/dav/b"}
            )
            self.assertEqual((put.status, move.status), expected)
        shares = "/ocs/v2.php/apps/files_sharing/api/v1/shares"
        link = await self.browser.post(
            shares, {"path": "/b", "shareType": "3"}, OCS_APIRequest="true"
        )
        self.assertIn(f"{PUBLIC}/s/", link.text)

    async def test_the_check_answers_only_its_own_tokens(self):
        await self.start()
        tokens = self.frontend.context.cloud.authenticator.tokens
        for token, status in (
            ("wrong", 404),
            (await tokens.create("other", "", 60), 404),
            (await tokens.create(probe.TOKEN_PURPOSE, "", -1), 404),
            (await tokens.create(probe.TOKEN_PURPOSE, "", 60), 200),
        ):
            answer = await self.browser.get(probe.PATH, **{probe.TOKEN_HEADER: token})
            self.assertEqual(answer.status, status)

    async def findings(self, url):
        samples = parse_metrics(generate_latest(self.frontend.registry).decode())
        reports = {"http-1": ServerReport("http-1", samples=samples)}
        config = replace(self.config, lb_url=url)
        found = await check_address(self.frontend.context.cloud, config, [BALANCER], reports)
        return "".join(f"{each.level}: {each.text}" for each in found)

    async def test_a_proxy_without_a_public_address_is_noticed(self):
        await self.start(url := "http://localhost:1/")
        await self.browser.get("/login")
        self.assertEqual(await self.findings(url), "")
        self.assertIn("lb_url", (await self.browser.get("/", Host="cloud.test", **RELAYED)).text)
        self.assertRegex(await self.findings(url), "warn: .* links begin with http://localhost:1")

    async def test_the_address_of_another_cloud_is_noticed(self):
        await self.start()
        other = start_frontend(reactor)
        self.addCleanup(other.stop)
        self.assertRegex(await self.findings(other.url), "warn: .* not lead to this cloud")

    async def test_each_address_of_the_name_is_asked(self):
        async def addresses(_reactor, _host):
            return ["127.0.0.2", "127.0.0.1", "::1"]

        await self.start()
        self.config = replace(self.config, max_upload_bytes=1)
        self.patch(proxy_findings, "host_addresses", addresses)
        found = await self.findings(f"http://other.test:{self.node.port}/")
        self.assertIn("(127.0.0.2) does not answer", found)
        self.assertEqual(found.count("does not"), 1)
