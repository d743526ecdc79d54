from __future__ import annotations

import argparse
import contextlib
import io
import json
from collections.abc import Awaitable, Callable
from functools import partial

import msgspec
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._main import parser
from penncloud.cli.diagnosis import status
from penncloud.cli.running import lb
from penncloud.store.client.directory import (
    ClusterView,
    CoordinatorInfo,
    NodeInfo,
    NoSuchNode,
    ServerDirectory,
    TabletInfo,
    Worker,
)
from tests.harness.environment import environment
from tests.harness.memory_directory import MemoryDirectory
from tests.lb.proxy_case import http

Command = Callable[[ServerDirectory, argparse.Namespace], Awaitable[int]]
show_status = partial(status.show, environment=environment(Clock()))


class DirectoryCommandTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.directory = MemoryDirectory()
        storage = msgspec.structs.replace(http(1, role="storage"), state="suspected")
        coordinator = CoordinatorInfo("coordinator-1", "127.0.0.1", 8600, 7, "leader", 3)
        tablet = TabletInfo(
            id=4,
            lo=0,
            hi=2**31,
            epoch=2,
            primary="storage-1",
            members=["storage-1", "storage-2"],
            lag={"storage-2": 5},
            state="degraded",
        )
        self.directory.current = ClusterView([http(2), http(1), storage], [coordinator], [tablet])

    def run_command(self, command: Command, *arguments: str) -> str:
        """Return the output."""
        parsed = parser(arguments[0]).parse_args(arguments)
        out = io.StringIO()

        async def run() -> int:
            return await command(self.directory, parsed)

        with contextlib.redirect_stdout(out):
            self.assertEqual(self.successResultOf(Deferred.fromCoroutine(run())), 0)
        return out.getvalue()

    def test_disable_and_enable(self) -> None:
        """`lb list` shows which frontends are enabled."""
        self.successResultOf(
            Deferred.fromCoroutine(lb.set_enabled(self.directory, "http-2", False))
        )
        rows = json.loads(self.run_command(lb.list_frontends, "lb", "list", "--json"))
        self.assertEqual(
            [(row["id"], row["enabled"]) for row in rows], [("http-1", True), ("http-2", False)]
        )
        self.assertEqual(rows[0]["port"], 8081)
        text = self.run_command(lb.list_frontends, "lb", "list")
        self.assertRegex(text, r"http-2 +127\.0\.0\.1:8082 +live +disabled")
        self.successResultOf(Deferred.fromCoroutine(lb.set_enabled(self.directory, "http-2", True)))
        self.assertNotIn("disabled", self.run_command(lb.list_frontends, "lb", "list"))

    def test_only_frontends(self) -> None:
        """Only web frontends can be enabled."""
        for node_id in ("storage-1", "http-9"):
            failure = self.failureResultOf(
                Deferred.fromCoroutine(lb.set_enabled(self.directory, node_id, True)), NoSuchNode
            )
            self.assertIn(node_id, str(failure.value))

    def test_workers(self) -> None:
        """`status` shows the number of workers by state, and each worker in JSON."""
        workers = (
            Worker(1, 51, "serving"),
            Worker(1, 50, "retiring"),
            Worker(2, 52, "serving"),
            Worker(3, 0, "waiting"),
        )
        node = NodeInfo("http", "http-1", "127.0.0.1", 8081, 5, "live", workers=workers)
        self.directory.set(node)
        text = self.run_command(show_status, "status")
        self.assertIn("live, 2 workers, 1 retiring, 1 waiting", text)
        [http_1] = json.loads(self.run_command(show_status, "status", "--json"))["nodes"]
        self.assertEqual(http_1["workers"][1], {"number": 1, "pid": 50, "state": "retiring"})

    def test_status_json(self) -> None:
        """The document has the keys that scripts rely on."""
        document = json.loads(self.run_command(show_status, "status", "--json"))
        self.assertEqual(
            set(document),
            {"balanced", "nodes", "coordinators", "tablets", "machines", "survives", "space"},
        )
        self.assertEqual(
            document["nodes"][2],
            {
                "role": "storage",
                "id": "storage-1",
                "host": "127.0.0.1",
                "port": 8081,
                "pid": 1001,
                "machine": "127.0.0.1",
                "state": "suspected",
                "mail": "",
                "workers": [],
            },
        )
        self.assertEqual(
            document["coordinators"],
            [
                {
                    "id": "coordinator-1",
                    "host": "127.0.0.1",
                    "port": 8600,
                    "pid": 7,
                    "role": "leader",
                    "term": 3,
                }
            ],
        )
        self.assertEqual(
            document["tablets"],
            [
                {
                    "id": 4,
                    "range": [0, 2**31],
                    "epoch": 2,
                    "primary": "storage-1",
                    "members": ["storage-1", "storage-2"],
                    "learners": [],
                    "leaving": [],
                    "lag": {"storage-2": 5},
                    "state": "degraded",
                }
            ],
        )

    def test_status_text(self) -> None:
        first, second, storage = self.directory.current.nodes
        second = msgspec.structs.replace(second, mail="stands by for mail")
        self.directory.set(first, second, storage)
        text = self.run_command(show_status, "status")
        self.assertRegex(text, r"storage +storage-1 +127\.0\.0\.1:8081 +1001 +suspected")
        self.assertRegex(text, r"http +http-1 .* live, stands by for mail\n")
        self.assertRegex(text, r"coordinator-1 +127\.0\.0\.1:8600 +7 +leader +3")
        self.assertRegex(
            text, r"4 +00000000-80000000 +2 +storage-1 +storage-2 +storage-2:5 +degraded"
        )
