"""Admin pages: access, contents and actions."""

from __future__ import annotations

import re
from collections.abc import Callable

import msgspec
from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Cluster, Store
from penncloud.platform.errors import PennCloudError
from penncloud.store.client.directory import (
    ClusterView,
    CoordinatorInfo,
    NodeInfo,
    TabletInfo,
    Worker,
)
from tests.web.frontend import Browser, start_frontend


class AdminPagesTests(TestCase):
    """The frontend http-1 of a small cluster."""

    def setUp(self) -> None:
        self.frontend = start_frontend(reactor)
        self.addCleanup(lambda: Deferred.fromCoroutine(self.frontend.stop()))
        nodes = [
            NodeInfo("http", "http-1", "127.0.0.1", 8081, 11, "live"),
            NodeInfo(
                "http",
                "http-2",
                "127.0.0.1",
                8082,
                12,
                "live",
                mail="serves mail",
                workers=(Worker(1, 51, "serving"), Worker(2, 0, "waiting")),
            ),
            NodeInfo("storage", "storage-1", "127.0.0.1", 8700, 13, "live"),
            NodeInfo("storage", "storage-2", "127.0.0.1", 8701, 14, "dead"),
        ]
        tablet = TabletInfo(0, 0, 2**32, 1, "storage-1", ["storage-1"], {}, "ok")
        self.frontend.directory.current = ClusterView(nodes, [], [tablet])

    async def admin(self) -> Browser:
        """Return the administrator, logged in."""
        await self.frontend.context.cloud.accounts.create(
            "admin", "correct horse", reserved_names=True
        )
        browser = self.frontend.browser()
        await browser.log_in("admin")
        return browser

    async def test_only_machine_has_no_command_for_its_removal(self) -> None:
        page = (await (await self.admin()).get("/admin/removal/127.0.0.1")).text
        self.assertIn("is the only machine", page)
        self.assertNotRegex(page, "other machines|penncloud node")

    async def test_access(self) -> None:
        """Other users get status 403, and visitors the login page."""
        member = self.frontend.browser()
        await member.sign_up("ada")
        visitor = self.frontend.browser()
        for path in (
            "/admin",
            "/admin/servers",
            "/admin/servers/trace",
            "/admin/tablets",
            "/admin/cells",
            "/admin/cells/value?row=YQ&col=YQ",
            "/admin/audit",
            "/admin/servers/storage-1/stop",
        ):
            self.assertEqual((await member.get(path)).status, 403, path)
            self.assertEqual((await visitor.get(path)).status, 303, path)
        answer = await member.post("/admin/servers/storage-1/stop", {"confirm": "storage-1"})
        self.assertEqual(answer.status, 403)
        self.assertEqual(self.frontend.control.calls, [])

    async def test_servers(self) -> None:
        """Each server has only the actions that are possible in its state."""
        browser = await self.admin()
        page = (await browser.get("/admin/servers")).text
        for text in (
            "storage-1",
            "127.0.0.1:8700",
            "Offline",
            "Frontend",
            "14",
            "serves mail",
            "1: 51, 2: - waiting",
        ):
            self.assertIn(text, page)
        actions = re.findall('href="/admin/servers/([a-z0-9-]+)/([a-z]+)"', page)
        self.assertEqual([does for id_, does in actions if id_ == "storage-2"], ["start"])
        self.assertEqual(
            [does for id_, does in actions if id_ == "http-2"], ["restart", "stop", "disable"]
        )

    async def test_diagram_shows_who_leads_and_who_catches_up(self) -> None:
        ids = ("coordinator-1", "coordinator-2", "storage-1", "storage-2", "storage-3")
        nodes = [NodeInfo(each[:-2], each, "127.0.0.1", 1, 1, "live") for each in ids]
        coordinators = [
            CoordinatorInfo(ids[0], "127.0.0.1", 1, 1, "follower", 4),
            CoordinatorInfo(ids[1], "127.0.0.1", 1, 1, "leader", 4),
        ]
        tablet = TabletInfo(1, 0, 2**32, 1, ids[3], [ids[2], ids[3]], {}, "degraded", [ids[4]])
        self.frontend.directory.current = ClusterView(nodes, coordinators, [tablet])
        page = (await (await self.admin()).get("/admin/servers")).text
        statuses = re.findall(r'(?s)data-server=".*?class="state \w+">(.*?)<', page)
        self.assertEqual(statuses, ["Follower", "Leader", "Secondary", "Primary", "Catching up"])
        self.assertIn("Raft term 4", page)

    async def test_postgresql_has_no_trace(self) -> None:
        await self.frontend.stop()
        cluster = Cluster(store=Store(url="postgresql:///cloud"))
        self.frontend = start_frontend(reactor, cluster=cluster)
        browser = await self.admin()
        page = (await browser.get("/admin/servers")).text
        self.assertIn("stores its data in PostgreSQL", page)
        self.assertNotRegex(page, 'id="trace"|Coordinators|Tablets')
        self.assertNotIn("<li", (await browser.get("/admin/servers/trace")).text)

    async def test_abbreviation_in_a_role(self) -> None:
        imap = NodeInfo("imap", "imap-1", "127.0.0.1", 1143, 15, "live")
        self.frontend.directory.current = ClusterView([imap], [], [])
        browser = await self.admin()
        self.assertIn("IMAP server", (await browser.get("/admin/servers")).text)

    async def test_degraded_tablets(self) -> None:
        """The page shows the number of degraded tablets, and joining and leaving replicas."""
        browser = await self.admin()
        self.assertNotIn("not healthy", (await browser.get("/admin/tablets")).text)
        current = self.frontend.directory.current
        members = ["storage-1", "storage-2"]
        degraded = TabletInfo(
            7,
            0,
            2**32,
            2,
            "storage-1",
            members,
            {"storage-3": 12},
            "degraded",
            ["storage-3"],
            ["storage-2"],
        )
        self.frontend.directory.current = msgspec.structs.replace(current, tablets=[degraded])
        text = " ".join((await browser.get("/admin/tablets")).text.split())
        self.assertIn("1 of 1 tablets is not healthy:", text)
        self.assertIn('<span class="state warn">1 degraded</span>', text)
        self.assertIn("storage-1, storage-2 is leaving, storage-3 (12) is joining", text)

    async def test_destructive_action_needs_the_name(self) -> None:
        """A server is only stopped if its name was entered."""
        browser = await self.admin()
        page = (await browser.get("/admin/servers/storage-1/stop")).text
        self.assertIn("1 tablet becomes unavailable", page)
        for confirm in ("", "storage-2"):
            answer = await browser.post("/admin/servers/storage-1/stop", {"confirm": confirm})
            self.assertEqual(answer.status, 422)
            self.assertIn("Nothing was changed", answer.text)
        self.assertEqual(self.frontend.control.calls, [])
        answer = await browser.post("/admin/servers/storage-1/stop", {"confirm": "storage-1"})
        self.assertEqual(answer.status, 303)
        self.assertEqual(self.frontend.control.calls, [("stop", "storage-1")])
        self.assertRegex(answer.header("location"), r"^/admin/servers\?")
        followed = await browser.get(answer.header("location"))
        self.assertIn("Stopped storage-1.", followed.text)
        self.assertIn("storage-1", (await browser.get("/admin/audit")).text)

    async def test_stopping_the_last_balancer_or_frontend_warns_first(self) -> None:
        browser = await self.admin()
        directory = self.frontend.directory
        directory.set(*directory.current.nodes, NodeInfo("lb", "lb-1", "127.0.0.1", 1, 1, "live"))
        self.assertNotIn("Warning", (await browser.get("/admin/servers/http-2/stop")).text)
        self.assertNotIn("Warning", (await browser.get("/admin/servers/lb-1/restart")).text)
        await browser.post("/admin/servers/http-1/disable")
        for server, text in (("lb-1", "running load balancer"), ("http-2", "enabled frontend")):
            page = (await browser.get(f"/admin/servers/{server}/stop")).text
            self.assertIn(f"{server} is the last {text}", page)
            self.assertIn(f"penncloud node start {server}", page)
        self.assertEqual(self.frontend.control.calls, [])
        answer = await browser.post("/admin/servers/lb-1/stop", {"confirm": "lb-1"})
        self.assertEqual((answer.status, self.frontend.control.calls), (303, [("stop", "lb-1")]))

    async def test_action_needs_the_csrf_token(self) -> None:
        """Neither forms of other sites nor links have an effect."""
        browser = await self.admin()
        answer = await browser.post(
            "/admin/servers/storage-2/start", {"csrf": "x" * len(browser.csrf)}
        )
        self.assertEqual(answer.status, 403)
        await browser.get("/admin/servers/storage-2/start")
        self.assertEqual(self.frontend.control.calls, [])

    async def test_frontends_are_disabled_and_enabled(self) -> None:
        """If another frontend is live, disabling one needs no confirmation."""
        browser = await self.admin()
        await browser.post("/admin/servers/http-2/disable")
        enabled = {node.id: node.enabled for node in self.frontend.directory.current.nodes}
        self.assertFalse(enabled["http-2"])
        answer = await browser.post("/admin/servers/http-1/disable")
        self.assertEqual(answer.status, 422)
        self.assertIn("new users cannot log in", answer.text)
        await browser.post("/admin/servers/http-2/enable")
        enabled = {node.id: node.enabled for node in self.frontend.directory.current.nodes}
        self.assertTrue(enabled["http-2"])

    async def test_own_frontend_responds_before_it_stops(self) -> None:
        """The response leads to the load balancer, although the agent's call does not return."""
        browser = await self.admin()
        self.frontend.control.blocked_by = Deferred()
        answer = await browser.post("/admin/servers/http-1/restart", {"confirm": "http-1"})
        balancer = self.frontend.context.config.lb_url
        self.assertEqual((answer.status, answer.header("refresh")), (200, f"1; url={balancer}"))
        self.assertIn(f'href="{balancer}"', answer.text)
        self.assertEqual(self.frontend.control.calls, [("restart", "http-1")])

    async def test_last_frontend_does_not_promise_another_one(self) -> None:
        browser = await self.admin()
        await browser.post("/admin/servers/http-2/disable")
        answer = await browser.post("/admin/servers/http-1/stop", {"confirm": "http-1"})
        self.assertNotIn("being redirected", answer.text)
        self.assertIn("penncloud node start http-1", answer.text)
        self.assertFalse(answer.header("refresh"))

    async def test_shutdown_of_the_own_frontend_is_not_logged_as_a_failure(self) -> None:
        """The agent cannot respond to a process that it has stopped."""
        browser = await self.admin()
        response: Deferred[None] = Deferred()
        self.frontend.control.blocked_by = response
        triggers: list[Callable[[], None]] = []
        reactor = self.frontend.context.environment.reactor
        self.patch(
            reactor, "addSystemEventTrigger", lambda phase, event, call: triggers.append(call)
        )
        await browser.post("/admin/servers/http-1/restart", {"confirm": "http-1"})
        for stop in triggers:
            stop()
        response.errback(PennCloudError("the connection was lost"))
        page = (await browser.get("/admin/audit")).text
        self.assertIn("<td>started</td>", page)
        self.assertNotIn("failed", page)

    async def test_errors(self) -> None:
        """Unknown servers and actions, actions that are not possible, and errors of the agent."""
        browser = await self.admin()
        for path, status in (
            ("/admin/servers/storage-9/stop", 404),
            ("/admin/servers/storage-1/explode", 404),
            ("/admin/servers/storage-1/start", 409),
        ):
            self.assertEqual((await browser.get(path)).status, status, path)
            self.assertEqual((await browser.post(path)).status, status, path)
        self.frontend.control.error = PennCloudError("no agent answers")
        answer = await browser.post("/admin/servers/storage-2/start")
        self.assertEqual(answer.status, 502)
        self.assertIn("no agent answers", answer.text)

    async def test_cells_say_what_their_row_is(self) -> None:
        await self.frontend.table.put(b"user-of-a-program", b"c", b"v")
        page = (await (await self.admin()).get("/admin/cells?prefix=user")).text
        self.assertEqual(page.count("An account, with everything that it needs to log in."), 1)
        self.assertEqual(page.count("Written by another program."), 1)

    async def test_cells_say_what_their_column_means(self) -> None:
        for column in (b"accepted/dns", b"unknown\xff"):
            await self.frontend.table.put(b"health", column, b"ada")
        page = (await (await self.admin()).get("/admin/cells?prefix=health")).text
        self.assertEqual(page.count("accepted/ID: the administrator who has accepted"), 1)
        self.assertIn("unknown%FF", page)

    async def test_cells_are_escaped_paged_and_downloadable(self) -> None:
        """Markup in a value is text on the page, and a download is a file, never a page."""
        table = self.frontend.table
        evil = b"<script>alert(1)</script>"
        await table.put(b"evil/<b>", b"c", evil)
        for number in range(120):
            await table.put(b"many/%d" % number, b"c", b"v")
        browser = await self.admin()
        page = (await browser.get("/admin/cells?prefix=evil")).text
        self.assertNotIn(evil.decode(), page)
        self.assertIn("&lt;script&gt;", page)
        link = re.search(r'href="(/admin/cells/value[^"]+)"', page)
        assert link is not None
        answer = await browser.get(link[1].replace("&amp;", "&"))
        self.assertEqual(answer.body, evil)
        self.assertEqual(answer.header("content-type"), "application/octet-stream")
        self.assertTrue(answer.header("content-disposition").startswith("attachment"))
        seen = 0
        path = "/admin/cells?prefix=many%2F"
        for _ in range(10):
            page = (await browser.get(path)).text
            seen += page.count("<td>1</td>")
            following = re.search(r'rel="next"\s+href="([^"]+)"', page)
            if following is None:
                break
            path = following[1].replace("&amp;", "&")
        self.assertEqual(seen, 120)

    async def test_an_invalid_prefix_can_be_corrected(self) -> None:
        """The page keeps the search form with the text that the user typed."""
        browser = await self.admin()
        answer = await browser.get("/admin/cells?prefix=100%25")
        self.assertEqual(answer.status, 400)
        self.assertIn("is not a valid prefix", answer.text)
        self.assertIn('name="prefix" value="100%"', answer.text)

    async def test_damaged_addresses_are_refused(self) -> None:
        """Cursors, prefixes and names from elsewhere give 400 or 404, never 500."""
        browser = await self.admin()
        for path, status in (
            ("/admin/cells?at=nonsense", 400),
            ("/admin/cells?at=1.%21.x", 400),
            ("/admin/cells?prefix=100%25", 400),
            ("/admin/cells/value?row=YQ", 400),
            ("/admin/cells/value?row=&col=", 400),
            ("/admin/cells/value?row=YQ&col=YQ", 404),
            ("/admin/audit?older=%C3%A4", 400),
        ):
            self.assertEqual((await browser.get(path)).status, status, path)

    async def test_the_log_of_an_unavailable_store(self) -> None:
        """The response is 503. The table of servers still works."""
        browser = await self.admin()
        await browser.get("/admin")
        self.frontend.table.unavailable = True
        self.assertEqual((await browser.get("/admin/audit")).status, 503)
        self.assertEqual((await browser.get("/admin")).status, 200)
