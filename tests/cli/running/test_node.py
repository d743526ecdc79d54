from __future__ import annotations

import contextlib
import io
from typing import Any

import msgspec
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._main import parser
from penncloud.cli.diagnosis import tablet
from penncloud.cli.running import node
from penncloud.deploy.agent_client import NOT_SUPERVISED, SupervisedServer
from penncloud.platform.config import Cluster
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.rpc.errors import CallFailed
from penncloud.store.client.directory import ClusterView, NodeInfo, NoSuchNode, TabletInfo
from penncloud.store.table import Unavailable
from tests.harness.environment import environment
from tests.harness.memory_connector import MemoryConnector
from tests.harness.memory_directory import MemoryDirectory


class _Directory(MemoryDirectory):
    """Records calls. If `gone` is set, the coordinators do not know the server."""

    def __init__(self) -> None:
        super().__init__()
        self.calls: list[object] = []
        self.gone = False

    async def drain_server(self, node_id: str, draining: bool) -> None:
        self.calls.append(("drain", node_id, draining))

    async def remove_server(self, node_id: str, accept_data_loss: bool = False) -> None:
        self.calls.append(("remove", node_id, accept_data_loss))
        if self.gone:
            raise CallFailed("NO_SUCH_NODE", "it is not there")


class _Control:
    """Stands in for the agents. A stopped server is dead in the directory. `refusal` makes `remove` fail."""

    def __init__(self, directory: MemoryDirectory) -> None:
        self._directory = directory
        self.refusal = ""
        self.stopped: list[str] = []

    async def remove(self, node_id: str) -> None:
        if self.refusal:
            raise CallFailed(self.refusal, "no")
        await self.stop(node_id)

    async def add(self, role: str) -> SupervisedServer:
        return SupervisedServer(f"{role}-2", role, "running", 77, 0, "")

    async def stop(self, node_id: str) -> None:
        self.stopped.append(node_id)
        state: Any = {"state": "dead"}
        nodes = self._directory.current.nodes
        self._directory.set(
            *(msgspec.structs.replace(n, **state) if n.id == node_id else n for n in nodes)
        )


def _tablet(number: int, *members: str, **more: Any) -> TabletInfo:
    return TabletInfo(number, 0, 1, 3, members[0], list(members), {}, "ok", **more)


class NodeCommandTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.environment = environment(self.clock)
        self.directory = _Directory()
        self.control = _Control(self.directory)
        self.connector = MemoryConnector()
        self.out = io.StringIO()
        self._set_tablets(_tablet(1, "storage-1", "storage-2"), _tablet(2, "storage-1"))

    def _set_tablets(self, *tablets: TabletInfo) -> None:
        nodes = [
            NodeInfo("storage", f"storage-{n}", "127.0.0.1", 8700, n, "live", agent="127.0.0.1:1")
            for n in (1, 2)
        ]
        nodes.append(NodeInfo("coordinator", "coordinator-1", "127.0.0.1", 8600, 9, "live"))
        nodes.append(NodeInfo("http", "http-1", "127.0.0.1", 8081, 9, "live"))
        self.directory.current = ClusterView(nodes, [], list(tablets))

    def _start(self, *arguments: str) -> Deferred[int]:
        parsed = self.connector.parse("node", *arguments)
        directory: Any = self.directory
        self.connector.control = self.control
        self.connector.cluster = Cluster(coordinators=["10.0.0.1:8600", "10.0.0.2:8600"])
        with contextlib.redirect_stdout(self.out):
            return Deferred.fromCoroutine(node.execute(parsed, directory, self.environment))

    def _advance(self, seconds: float = 0.5) -> None:
        with contextlib.redirect_stdout(self.out):
            self.clock.advance(seconds)

    def test_add(self) -> None:
        """`add` waits until the server has registered and the tablets are balanced."""
        self.connector.agents = ["127.0.0.1:1"]
        known = self.directory.current
        self.directory.set(*(one for one in known.nodes if one.id != "storage-2"))
        done = self._start("add")
        for _ in range(120):
            self._advance()
        self.assertNoResult(done)
        self.directory.current = msgspec.structs.replace(known, balanced=True)
        self._advance()
        self.successResultOf(done)
        self.assertEqual(
            self.out.getvalue().splitlines(),
            ["Started storage-2 (pid 77)", "Waiting for its registration"],
        )

    def test_drain(self) -> None:
        """`drain` prints its progress until the server has no tablets."""
        done = self._start("drain", "storage-2")
        self._advance()
        self._set_tablets(_tablet(1, "storage-1", "storage-2", learners=["storage-3"]))
        self._advance()
        self.assertNoResult(done)
        self._set_tablets(_tablet(1, "storage-1", "storage-3"))
        self._advance()
        self.successResultOf(done)
        self.assertEqual(
            self.out.getvalue().splitlines(),
            [
                "storage-2 has 1 tablets, moving 0",
                "storage-2 has 1 tablets, moving 1",
                "Drained storage-2",
            ],
        )
        self.assertEqual(self.directory.calls, [("drain", "storage-2", True)])

    def test_drain_options(self) -> None:
        """`drain` can stop waiting, not wait at all, or be undone."""
        done = self._start("drain", "storage-2", "--wait-timeout", "1")
        for _ in range(4):
            self._advance()
        self.assertIn("still in progress", str(self.failureResultOf(done, Unavailable).value))
        self.successResultOf(self._start("drain", "storage-2", "--no-wait"))
        self.successResultOf(self._start("drain", "storage-2", "--undo"))
        self.assertEqual(self.directory.calls[-1], ("drain", "storage-2", False))

    def test_remove(self) -> None:
        """The agent stops the server, and the coordinators remove it."""
        self._set_tablets(_tablet(1, "storage-1"))
        self.successResultOf(self._start("remove", "storage-2"))
        self.assertEqual(self.control.stopped, ["storage-2"])
        self.assertEqual(self.directory.calls, [("remove", "storage-2", False)])

    def test_remove_again(self) -> None:
        """`remove` succeeds if an earlier attempt has removed the server."""
        self._set_tablets()
        self.directory.gone = True
        self.successResultOf(self._start("remove", "storage-2"))

    def test_remove_with_tablets(self) -> None:
        """A server with tablets is removed only with --accept-data-loss."""
        text = str(self.failureResultOf(self._start("remove", "storage-1"), PennCloudError).value)
        self.assertIn("has 2 tablets; first run `penncloud node drain storage-1`", text)
        self.assertEqual(self.control.stopped, [])
        self.successResultOf(self._start("remove", "storage-1", "--accept-data-loss"))
        self.assertEqual(self.directory.calls, [("remove", "storage-1", True)])

    def test_remove_with_systemd(self) -> None:
        """The server is stopped, and the administrator has to disable its unit."""
        self._set_tablets()
        self.control.refusal = NOT_SUPERVISED
        self.successResultOf(self._start("remove", "storage-2"))
        self.assertEqual(self.control.stopped, ["storage-2"])
        self.assertIn("Disable its systemd unit", self.out.getvalue())

    def test_remove_a_frontend(self) -> None:
        self.successResultOf(self._start("remove", "http-1"))
        self.assertEqual(self.directory.calls, [("remove", "http-1", False)])

    def test_remove_others(self) -> None:
        self.directory.current.nodes.append(NodeInfo("lb", "lb-1", "127.0.0.1", 8080, 9, "live"))
        for node_id, text in (
            ("coordinator-1", "penncloud coordinator remove"),
            ("lb-1", "not a storage server"),
        ):
            failure = self.failureResultOf(self._start("remove", node_id), PennCloudError)
            self.assertIn(text, str(failure.value))
        self.failureResultOf(self._start("remove", "storage-9"), NoSuchNode)

    def test_wait_until_balanced(self) -> None:
        """`add` prints its progress until the tablets are balanced."""
        self.connector.agents = ["127.0.0.1:1"]
        done = self._start("add")
        for _ in range(60):
            self._advance(0.5)
        self._set_tablets(_tablet(1, "storage-1", learners=["storage-2"]))
        self._advance()
        self._set_tablets(_tablet(1, "storage-1", "storage-2"))
        self._advance()
        self.assertNoResult(done)
        self.directory.current = msgspec.structs.replace(self.directory.current, balanced=True)
        self._advance()
        self.successResultOf(done)
        self.assertEqual(
            self.out.getvalue().splitlines(),
            [
                "Started storage-2 (pid 77)",
                "storage-2 has 1 of 2 tablets, copying 0",
                "storage-2 has 0 of 1 tablets, copying 1",
                "storage-2 has 1 of 1 tablets, copying 0",
            ],
        )

    def test_manual_instructions(self) -> None:
        """The instructions for other machines include the configuration file."""
        self.connector.agents = []
        self.successResultOf(self._start("add"))
        text = self.out.getvalue()
        self.assertIn('coordinators = ["10.0.0.1:8600", "10.0.0.2:8600"]', text)
        self.assertIn("twistd -n penncloud-storage", text)

    def test_force_primary_needs_confirmation(self) -> None:
        parsed = parser("tablet").parse_args(["tablet", "force-primary", "3", "storage-1"])
        with self.assertRaisesRegex(ConfigurationError, "would be lost"):
            tablet.run(parsed)
