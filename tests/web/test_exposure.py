"""What a cloud permits only while it is private: open sign-up, and the passwords from the manual."""

from base64 import b64encode
from itertools import count

from prometheus_client import CollectorRegistry
from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.lb.node import LbNode
from penncloud.platform.config import Cluster, Http, Lb
from penncloud.services.base.rights import SYSTEM
from penncloud.services.health.data_findings import check_password
from penncloud.services.identity.logins.published_passwords import mark_demo_users
from penncloud.store.client.directory import NodeInfo
from tests.harness.memory_table import MemoryTable
from tests.web.frontend import environment_for, start_frontend

PUBLISHED = {"admin": "password", "ada": "sample-cloud"}
PUBLIC = {"lb_url": "https://cloud.test/"}


def basic(name, password):
    return {"Authorization": "Basic " + b64encode(f"{name}:{password}".encode()).decode()}


class ExposureTests(TestCase):
    async def setUp(self):
        self.table = MemoryTable()
        self.numbers = count()
        self.private = self.start()
        self.cloud = self.private.context.cloud
        accounts = self.cloud.accounts
        await accounts.create("admin", "password", reserved_names=True, default_password=True)
        await accounts.create("ada", "sample-cloud")

    def start(self, cluster=None, **keys):
        config = Http(id="http-1", port=0, **keys)
        frontend = start_frontend(
            reactor, table=self.table, config=config, cluster=cluster, proxy_token="secret"
        )
        self.addCleanup(lambda: Deferred.fromCoroutine(frontend.stop()))
        return frontend

    async def balancer(self, **keys):
        """Return the URL of a load balancer in front of the private frontend."""
        directory, role = self.private.directory, Lb(id="lb-1", port=0, **keys)
        node = LbNode(environment_for(reactor), Cluster(), role, directory, CollectorRegistry())
        await node.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(node.stop()))
        port = self.private.port
        directory.set(
            NodeInfo("http", "http-1", "127.0.0.1", port, 1, "live", proxy_token="secret")
        )
        return f"http://127.0.0.1:{node.port}"

    async def ways_in(self, frontend, url="", **headers):
        """Return what works for a visitor who has only read the manual."""

        def visitor():
            browser = frontend.browser()
            browser.base, browser.headers = url or browser.base, headers
            return browser

        found = []
        for name, password in PUBLISHED.items():
            if (await visitor().log_in(name, password)).status == 303:
                found.append(name)
            app = await visitor().send("GET", "/api/v1/account", None, basic(name, password))
            if app.status == 200:
                found.append(f"{name}'s app")
        if "/signup" in (await visitor().get("/login")).text:
            found.append("link")
        stranger = visitor()
        await stranger.get("/login")
        if (await stranger.sign_up(f"stranger{next(self.numbers)}")).status == 303:
            found.append("sign-up")
        for browser in frontend.browsers:
            await browser.close()
        return found

    async def test_a_private_cloud_is_open(self):
        everything = ["admin", "admin's app", "ada", "ada's app", "link", "sign-up"]
        self.assertEqual(await self.ways_in(self.private), everything)
        self.assertEqual(await self.ways_in(self.private, await self.balancer()), everything)
        ada = self.private.browser()
        await ada.log_in("ada", "sample-cloud")
        self.assertNotIn("default password", (await ada.get("/")).text)

    async def test_each_public_name_or_address_closes_it(self):
        for cluster, keys in (
            (None, PUBLIC),
            (None, {"host_names": ["cloud.test"]}),
            (None, {"advertise": "cloud.test"}),
            (Cluster(acme_names=["cloud.test"]), {}),
            (Cluster(coordinators=["192.0.2.1:8600"]), {}),
        ):
            self.assertEqual(await self.ways_in(self.start(cluster, **keys)), [], (cluster, keys))

    async def test_a_balancer_that_others_can_reach_closes_it(self):
        for keys in ({"trusted_proxies": ["127.0.0.1"]}, {"advertise": "cloud.test"}):
            url = await self.balancer(**keys)
            self.assertEqual(await self.ways_in(self.private, url), [], keys)

    async def test_a_request_from_elsewhere_finds_it_closed(self):
        await self.ways_in(self.private)  # Remembered passwords make no difference.
        for url in ("", await self.balancer()):
            for headers in (
                {"X-Forwarded-For": "127.0.0.1"},
                {"Forwarded": "for=192.0.2.1"},
                {"Host": "autoconfig.penncloud"},
            ):
                self.assertEqual(await self.ways_in(self.private, url, **headers), [], headers)

    async def test_an_administrator_can_choose_open_sign_up(self):
        chosen = self.start(sign_up="open", **PUBLIC)
        self.assertEqual(await self.ways_in(chosen), ["link", "sign-up"])
        await self.cloud.settings.change("admin", sign_up="open")
        self.assertEqual(await self.ways_in(self.start(**PUBLIC)), ["link", "sign-up"])

    async def test_an_invitation_works_in_a_public_cloud(self):
        token = await self.cloud.invitations.create("admin")
        browser = self.start(**PUBLIC).browser()
        await browser.get("/login")
        fields = {"name": "ben", "password": "correct horse", "again": "correct horse"}
        self.assertEqual(
            (await browser.post("/signup", fields | {"invitation": token})).status, 303
        )

    async def test_the_refusal_names_the_way_forward(self):
        browser = self.start(**PUBLIC).browser()
        self.assertIn(
            "penncloud user passwd admin", (await browser.log_in("admin", "password")).text
        )
        await self.cloud.accounts.set_password("admin", "correct horse")
        self.assertEqual((await browser.log_in("admin")).status, 303)

    async def test_a_common_first_password_works_only_while_the_cloud_is_private(self):
        await self.cloud.accounts.set_password("admin", "admin123", may_be_common=True)
        for frontend, status in ((self.private, 303), (self.start(**PUBLIC), 403)):
            self.assertEqual((await frontend.browser().log_in("admin", "admin123")).status, status)

    async def test_sessions_of_published_passwords_give_no_access_from_outside(self):
        public = self.start(**PUBLIC)
        for name, password in PUBLISHED.items():
            browser = self.private.browser()
            await browser.log_in(name, password)
            relayed = await browser.send("GET", "/", None, {"X-Forwarded-For": "192.0.2.1"})
            copy = public.browser()
            await browser.log_in(name, password)
            copy.cookies = browser.cookies
            self.assertEqual((relayed.status, (await copy.get("/")).status), (303, 303))

    async def test_what_a_stranger_made_with_the_demos_password_stops_working(self):
        accounts = self.cloud.accounts
        grace = await accounts.create("grace", "her own password")
        own = await self.cloud.sessions.start(grace)
        stolen = await self.cloud.sessions.start(await accounts.get("ada"))
        app_passwords, tokens = self.cloud.authenticator.app_passwords, self.cloud.api_tokens
        app_password = await app_passwords.create("ada", "x", requester=SYSTEM)
        token, _ = await tokens.create("ada", "x", ["account"], actor="ada", requester=SYSTEM)
        public = self.start(**PUBLIC)
        browser = public.browser()

        async def statuses():
            logins = basic("ada", app_password), {"Authorization": f"Bearer {token}"}
            return [(await browser.send("GET", "/api/v1/account", None, x)).status for x in logins]

        self.assertEqual(await statuses(), [200, 200])
        await mark_demo_users(accounts)
        self.assertEqual(await statuses(), [401, 401])
        findings = await check_password(public.context.cloud)
        self.assertEqual(
            [x.subject for x in findings if "cannot log in" in x.text], ["admin", "ada"]
        )
        self.assertIsNone(await self.cloud.sessions.find(stolen.cookie))
        self.assertIsNotNone(await self.cloud.sessions.find(own.cookie))
