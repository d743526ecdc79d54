from __future__ import annotations

from pathlib import Path

from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.deploy.agent_client import AgentControl, SupervisedServer
from penncloud.deploy.agents.systemd_agent import (
    SystemctlError,
    SystemdAgent,
    Unit,
    real_systemctl,
    units_in,
)
from penncloud.platform.config import Agent, Cluster
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.process import real_environment
from penncloud.rpc.errors import CallFailed
from penncloud.store.client.directory import NoSuchNode
from tests.harness.memory_directory import MemoryDirectory

DOCUMENT = {"storage": {"id": "storage-7"}, "lb": {"id": "lb-1"}, "smtp": {}}


class FakeSystemctl:
    """Records calls. `output` is the output of `show`; if `error` is set, all calls fail with it."""

    def __init__(self) -> None:
        self.calls: list[tuple[str, ...]] = []
        self.output = (
            "ActiveState=active\nMainPID=42\nNRestarts=3\nResult=success\nLoadState=loaded"
        )
        self.error = ""

    async def __call__(self, *arguments: str) -> str:
        self.calls.append(arguments[:2])
        if self.error:
            raise SystemctlError(self.error)
        return self.output if arguments[0] == "show" else ""


class UnitTests(TestCase):
    async def describe(self, text: str) -> SupervisedServer:
        systemctl = FakeSystemctl()
        systemctl.output = text
        return await Unit("lb-1", "lb", systemctl).describe()

    async def test_running(self) -> None:
        found = await self.describe("ActiveState=active\nMainPID=42\nNRestarts=3\nResult=success")
        self.assertEqual(found, SupervisedServer("lb-1", "lb", "running", 42, 3, ""))

    async def test_waiting(self) -> None:
        """A service that systemd will restart has the reason why it ended."""
        found = await self.describe(
            "ActiveState=activating\nMainPID=0\nNRestarts=9\nResult=exit-code\nExecMainStatus=1"
        )
        expected = SupervisedServer("lb-1", "lb", "waiting", None, 9, "exit-code (status 1)")
        self.assertEqual(found, expected)

    async def test_down(self) -> None:
        for state in ("inactive", "failed", ""):
            found = await self.describe(f"ActiveState={state}\nMainPID=0\nNRestarts=0")
            self.assertEqual((found.state, found.pid), ("down", None))

    async def test_not_installed(self) -> None:
        with self.assertRaises(SystemctlError) as caught:
            await self.describe("LoadState=not-found\nActiveState=inactive")
        self.assertIn("penncloud install --role lb", str(caught.exception))


class AgentTests(TestCase):
    async def setUp(self) -> None:  # type: ignore[override]
        self.environment = real_environment(reactor)
        self.systemctl = FakeSystemctl()
        self.agent = SystemdAgent(
            self.environment, DOCUMENT, Cluster(), Agent(port=0), self.systemctl
        )
        await self.agent.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(self.agent.stop()))
        self.address = f"127.0.0.1:{self.agent.port}"
        self.control = AgentControl(self.environment, MemoryDirectory(), [self.address])

    async def test_stop_start_restart(self) -> None:
        await self.control.stop("storage-7")
        await self.control.start("storage-7")
        await self.control.restart("lb-1")
        calls = [call for call in self.systemctl.calls if call[0] != "show"]
        self.assertEqual(
            calls,
            [
                ("stop", "penncloud-storage.service"),
                ("start", "penncloud-storage.service"),
                ("restart", "penncloud-lb.service"),
            ],
        )

    async def test_restart_web_frontend(self) -> None:
        """A web frontend with workers replaces them at a reload."""
        for workers, verb in ((2, "reload-or-restart"), (0, "restart")):
            document = {"http": {"id": "http-1", "workers": workers}}
            agent = SystemdAgent(
                self.environment, document, Cluster(), Agent(port=0), self.systemctl
            )
            await agent.start()
            control = AgentControl(self.environment, MemoryDirectory(), [f"127.0.0.1:{agent.port}"])
            await control.restart("http-1")
            await agent.stop()
            self.assertIn((verb, "penncloud-http.service"), self.systemctl.calls)

    async def test_list(self) -> None:
        found = await self.control.servers(self.address)
        self.assertEqual({server.id for server in found}, {"storage-7", "lb-1"})

    async def test_systemctl_error(self) -> None:
        """The client gets systemd's error message."""
        self.systemctl.error = "Interactive authentication required."
        with self.assertRaises(CallFailed) as caught:
            await self.control.stop("lb-1")
        self.assertIn("Interactive authentication", str(caught.exception))

    async def test_other_service(self) -> None:
        """The agent manages only PennCloud servers."""
        with self.assertRaises(NoSuchNode):
            await self.control.stop("ssh")
        self.assertEqual(self.systemctl.calls, [])

    def test_servers(self) -> None:
        """A section without an id is not a server. A host without servers cannot have an agent."""
        units = units_in(DOCUMENT, self.systemctl)
        names = {node_id: unit.name for node_id, unit in units.items()}
        expected = {"lb-1": "penncloud-lb.service", "storage-7": "penncloud-storage.service"}
        self.assertEqual(names, expected)
        with self.assertRaises(ConfigurationError):
            SystemdAgent(self.environment, {}, Cluster(), Agent(port=0), self.systemctl)


class SystemctlTests(TestCase):
    def program(self, script: str) -> str:
        path = Path(self.mktemp()).absolute()
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)
        return str(path)

    async def test_output(self) -> None:
        systemctl = real_systemctl(reactor, self.program('echo "$@"'))
        self.assertEqual(await systemctl("show", "x"), "--no-ask-password --no-pager show x")

    async def test_failure(self) -> None:
        """The error is the program's output."""
        systemctl = real_systemctl(reactor, self.program("echo no such unit >&2; exit 5"))
        with self.assertRaises(SystemctlError) as caught:
            await systemctl("stop", "x")
        self.assertEqual(str(caught.exception), "no such unit")
