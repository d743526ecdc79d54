"""The agent and its client, on real sockets. The processes are fakes."""

from __future__ import annotations

import os

import msgspec
from attrs import evolve
from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater
from twisted.trial.unittest import TestCase

from penncloud.deploy import agent_client
from penncloud.deploy.agent_client import AgentControl, AgentUnreachable
from penncloud.deploy.agents.agent import SupervisingAgent
from penncloud.deploy.data_directory import cluster_file
from penncloud.deploy.data_directory.configuration import read_cluster, read_topology
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import Server, Topology, is_port_free
from penncloud.platform.children.supervisor import ProcessExit, SupervisedProcess
from penncloud.platform.config import Agent, Cluster
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.process import real_environment
from penncloud.rpc.errors import CallFailed
from penncloud.store.client.directory import NodeInfo, NoSuchNode
from penncloud.store.table import Unavailable
from tests.harness.memory_directory import MemoryDirectory
from tests.platform.fake_process import FakeLauncher
from tests.processes.ports import free_ports

PHASE = "servers"


class _UnavailableDirectory(MemoryDirectory):
    async def view(self) -> object:  # type: ignore[override]
        raise Unavailable("no coordinator answers")


class AgentTests(TestCase):
    async def setUp(self) -> None:  # type: ignore[override]
        self.environment = real_environment(reactor)
        self.layout = Layout.at(self.mktemp())
        self.layout.create()
        self.cluster = Cluster()
        self.port = free_ports(1)
        servers = (
            Server("coordinator", "coordinator-1", 8600),
            Server("storage", "storage-1", 8700),
            Server("http", "http-1", 8081),
            Server("lb", "lb-1", 8080),
        )
        self.launchers = {server.id: FakeLauncher() for server in servers}
        self.events: list[tuple[str, str]] = []
        self.agent = self.make_agent(Topology("penncloud", "127.0.0.1", "", self.port, servers))
        await self.agent.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(self.agent.stop()))
        self.address = f"127.0.0.1:{self.port}"
        self.directory = MemoryDirectory()
        self.directory.set(
            NodeInfo("storage", "storage-1", "127.0.0.1", 8700, 1, "live", agent=self.address)
        )

    def make_agent(self, topology: Topology) -> SupervisingAgent:
        def on_change(process: SupervisedProcess) -> None:
            self.events.append((process.id, process.state))

        return SupervisingAgent(
            self.environment,
            self.layout,
            topology,
            cluster=self.cluster,
            config=Agent(restart_first_s=1000, restart_longest_s=1000),
            launch=lambda server: self.launchers[server.id].launch,
            on_change=on_change,
        )

    def control(self, *fallback: str) -> AgentControl:
        return AgentControl(self.environment, self.directory, fallback)

    def state(self, node_id: str) -> str:
        return self.agent.processes[node_id].state

    async def test_stop_start_restart(self) -> None:
        """The client finds the agent of a server by the server's id."""
        control = self.control()
        await control.stop("storage-1")
        self.assertEqual(self.state("storage-1"), "down")
        await control.start("storage-1")
        self.assertEqual(self.state("storage-1"), "running")
        await control.restart("storage-1")
        self.assertEqual(len(self.launchers["storage-1"].started), 3)
        self.assertEqual(self.state("lb-1"), "running")

    async def test_restart_web_frontend(self) -> None:
        """A process with workers replaces them (SIGHUP). Others are stopped and started."""
        control = self.control(self.address)
        launcher = self.launchers["http-1"]
        configuration = self.layout.configuration("http-1")
        await control.restart("http-1")
        self.assertEqual((len(launcher.started), launcher.started[0].signals), (2, ["TERM"]))
        configuration.write_text('[http]\nid = "http-1"\nworkers = 2\n')
        await control.restart("http-1")
        self.assertEqual((len(launcher.started), launcher.started[1].signals), (3, ["TERM"]))
        configuration.write_text('[http]\nid = "http-1"\nworkers = 0\n')
        await control.restart("http-1")
        self.assertEqual((len(launcher.started), launcher.last.signals), (3, ["HUP"]))
        await control.stop("http-1")
        await control.restart("http-1")
        self.assertEqual(len(launcher.started), 4)

    async def test_list(self) -> None:
        self.launchers["storage-1"].last.end(ProcessExit(1, None, "disk full\n"))
        found = {server.id: server for server in await self.control().servers(self.address)}
        self.assertEqual(found["lb-1"].state, "running")
        self.assertEqual(found["storage-1"].state, "waiting")
        self.assertEqual(found["storage-1"].last_end, "disk full (exit code 1)")

    async def test_unknown_server(self) -> None:
        with self.assertRaises(NoSuchNode) as caught:
            await self.control(self.address).stop("storage-9")
        self.assertIn("storage-9", str(caught.exception))

    async def test_start_without_coordinators(self) -> None:
        """If no coordinator answers, the client asks the agents that it knows otherwise."""
        self.directory = _UnavailableDirectory()
        await self.control(self.address).stop("coordinator-1")
        self.assertEqual(self.state("coordinator-1"), "down")
        await self.control(self.address).start("coordinator-1")
        self.assertEqual(self.state("coordinator-1"), "running")

    async def test_agent_is_down(self) -> None:
        address = f"127.0.0.1:{free_ports(1)}"
        node = self.directory.current.nodes[0]
        self.directory.set(msgspec.structs.replace(node, agent=address))
        with self.assertRaises(AgentUnreachable) as caught:
            await self.control().stop("storage-1")
        self.assertIn(address, str(caught.exception))

    async def test_an_agent_that_is_starting_a_server_may_answer_late(self) -> None:
        control = self.control()
        await control.restart("storage-1")
        self.patch(agent_client, "CONNECT_TIMEOUT_S", 0.0)
        await control.stop("storage-1")
        self.assertEqual(self.state("storage-1"), "down")

    async def test_cluster_file_is_updated(self) -> None:
        """cluster.json has the current pids."""
        document = cluster_file.read(self.layout)
        assert document is not None
        self.assertEqual(document.agent.pid, os.getpid())
        self.assertEqual(document.storage[0].pid, 100)
        await self.control().restart("storage-1")
        document = cluster_file.read(self.layout)
        assert document is not None
        self.assertEqual(document.storage[0].pid, 101)

    async def test_add_server(self) -> None:
        """A new storage server is started, and is in cluster.json and in the configuration."""
        self.launchers["storage-2"] = FakeLauncher()
        server = await self.control(self.address).add("storage")
        self.assertEqual((server.id, server.state, server.pid), ("storage-2", "running", 100))
        document = cluster_file.read(self.layout)
        assert document is not None
        self.assertEqual([one.id for one in document.storage], ["storage-1", "storage-2"])
        remembered = read_topology(self.layout)
        assert remembered is not None
        self.assertEqual([one.id for one in remembered.of("storage")], ["storage-1", "storage-2"])
        await self.control().stop("storage-1")
        with self.assertRaisesRegex(CallFailed, "WRONG_ROLE"):
            await self.control(self.address).add("http")

    async def test_remove_server(self) -> None:
        """A removed server is stopped and not started again, and its configuration file is deleted."""
        self.launchers["storage-2"] = FakeLauncher()
        control = self.control(self.address)
        await control.add("storage")
        self.directory.set()
        await control.remove("storage-2")
        self.assertFalse(self.launchers["storage-2"].last.alive)
        self.assertNotIn("storage-2", self.agent.processes)
        self.assertFalse(self.layout.configuration("storage-2").exists())
        self.assertTrue(self.layout.configuration("storage-1").exists())
        document = cluster_file.read(self.layout)
        assert document is not None
        self.assertEqual([one.id for one in document.storage], ["storage-1"])
        with self.assertRaises(NoSuchNode):
            await control.remove("storage-2")
        with self.assertRaisesRegex(CallFailed, "WRONG_ROLE"):
            await control.remove("lb-1")
        await self.agent.stop()

    async def test_single_process_adds_and_removes_a_coordinator(self) -> None:
        self.agent.topology = evolve(self.agent.topology, single=True)
        self.launchers["coordinator-2"] = FakeLauncher()
        await self.agent.add_server("coordinator")
        self.assertEqual(len(read_cluster(self.layout).coordinators), 2)
        with self.assertRaisesRegex(CallFailed, "WRONG_ROLE"):
            await self.control(self.address).remove("coordinator-1")
        await self.agent.remove_server("coordinator-1")
        self.assertEqual(self.state("coordinator-2"), "running")
        self.assertEqual(len(read_cluster(self.layout).coordinators), 1)

    async def test_start_while_removing(self) -> None:
        """A server cannot be started while it is being removed: it would run unsupervised."""
        launcher = self.launchers["storage-2"] = FakeLauncher(stubborn=True)
        await self.control(self.address).add("storage")
        self.directory.set()
        removing = Deferred.fromCoroutine(self.agent.remove_server("storage-2"))
        with self.assertRaises(NoSuchNode):
            await self.control(self.address).start("storage-2")
        launcher.last.end(ProcessExit(0, None))
        await removing
        self.assertEqual([process.alive for process in launcher.started], [False])

    async def test_remove_while_stopping(self) -> None:
        """The agent stops all servers even if one is removed at the same time."""
        launcher = self.launchers["storage-2"] = FakeLauncher(stubborn=True)
        await self.control(self.address).add("storage")
        self.launchers["lb-1"].last.stubborn = True
        removing = Deferred.fromCoroutine(self.agent.remove_server("storage-2"))
        stopping = Deferred.fromCoroutine(self.agent.stop())
        while self.state("lb-1") != "stopping":
            await deferLater(reactor, 0.01)
        launcher.last.end(ProcessExit(0, None))
        await removing
        self.launchers["lb-1"].last.end(ProcessExit(0, None))
        await stopping
        self.assertEqual({process.state for process in self.agent.processes.values()}, {"down"})

    async def test_stops_in_order(self) -> None:
        """A server stops before the servers that it depends on."""
        self.events.clear()
        await self.agent.stop()
        down = [node_id for node_id, state in self.events if state == "down"]
        self.assertEqual(down, ["lb-1", "http-1", "storage-1", "coordinator-1"])
        self.assertTrue(is_port_free("127.0.0.1", self.port))

    async def test_port_taken(self) -> None:
        """If the agent's port is in use it starts no servers."""
        count = len(self.launchers["lb-1"].started)
        topology = Topology("penncloud", "127.0.0.1", "", self.port, (Server("lb", "lb-1", 8080),))
        with self.assertRaises(ConfigurationError) as caught:
            await self.make_agent(topology).start()
        self.assertIn(str(self.port), str(caught.exception))
        self.assertEqual(len(self.launchers["lb-1"].started), count)
