"""Servers and jobs through the API."""

from penncloud.services.leaving.deletions import DELETION
from penncloud.store.client.directory import ClusterView, NodeInfo
from tests.web.api.case import ApiCase


class ServerTests(ApiCase):
    def setUp(self):
        ready = super().setUp()
        nodes = [
            NodeInfo("smtp", "smtp-1", "127.0.0.1", 2500, 11, "live"),
            NodeInfo("storage", "storage-1", "127.0.0.1", 8700, 12, "dead"),
        ]
        self.frontend.directory.current = ClusterView(nodes, [], [])
        return ready

    async def test_listed(self):
        servers = (await self.admin.call("GET", "/servers"))["servers"]
        self.assertEqual(
            [(each["id"], each["address"], each["state"], each["actions"]) for each in servers],
            [
                ("smtp-1", "127.0.0.1:2500", "live", ["restart", "stop"]),
                ("storage-1", "127.0.0.1:8700", "dead", ["start"]),
            ],
        )

    async def test_destructive_action_needs_a_confirmation(self):
        path = "/servers/smtp-1/stop"
        self.assertEqual(await self.admin.refusal("POST", path), (409, "not_confirmed"))
        self.assertIn("No mail is received", self.admin.message)
        await self.admin.call("POST", f"{path}?confirm=smtp-1")
        await self.admin.call("POST", "/servers/storage-1/start")
        self.assertEqual(self.frontend.control.calls, [("stop", "smtp-1"), ("start", "storage-1")])

    async def test_refusals(self):
        for path, expected in (
            ("/servers/smtp-2/start", (404, "no_such_server")),
            ("/servers/smtp-1/start", (409, "not_applicable")),
            ("/servers/smtp-1/kill", (400, "invalid_request")),
        ):
            self.assertEqual(await self.admin.refusal("POST", path), expected)


class JobTests(ApiCase):
    async def test_listed_and_retried(self):
        async def due():
            jobs = (await self.admin.call("GET", "/jobs"))["jobs"]
            return [
                each["due"] for each in jobs if (each["kind"], each["key"]) == ("deletion", "x")
            ]

        await self.cloud.jobs.schedule(DELETION, "x", 3600)
        self.assertEqual(await due(), ["2023-11-14T23:13:21Z"])
        await self.admin.call("POST", "/jobs/retry", {"kind": "deletion", "key": "x"})
        self.assertEqual(await due(), ["2023-11-14T22:13:21Z"])
        refusal = await self.admin.refusal("POST", "/jobs/retry", {"kind": "deletion"})
        self.assertEqual(refusal, (404, "no_such_job"))
