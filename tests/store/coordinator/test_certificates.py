"""Calls that each certificate role may send to a coordinator."""

from __future__ import annotations

import random
from typing import Any

import msgspec
from attrs import evolve
from prometheus_client import CollectorRegistry
from twisted.internet import reactor as real_reactor
from twisted.internet.defer import Deferred
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Cluster, Coordinator
from penncloud.platform.environment import Environment
from penncloud.rpc.client import RpcClient
from penncloud.rpc.errors import CallFailed
from penncloud.rpc.registration import Identity, Register, Registered, RoleName
from penncloud.store.coordinator.cluster_records import (
    ReadRecords,
    RecordsRead,
    RecordWritten,
    WriteRecord,
)
from penncloud.store.coordinator.commands import SetEnabled
from penncloud.store.coordinator.messages import (
    AddCoordinator,
    ClusterView,
    CoordinatorStatus,
    Enabled,
    EnableNode,
    Execute,
    GetStatus,
    NodesChanged,
    Subscribe,
    ViewCluster,
)
from penncloud.store.coordinator.node import CoordinatorNode
from tests.certificates import TestAuthority
from tests.harness.environment import environment
from tests.harness.memory_disk import MemoryDisk

reactor: Any = real_reactor


class CertificateTests(TestCase):
    async def setUp(self) -> None:  # type: ignore[override]
        self.ca = TestAuthority(self.mktemp())
        role = Coordinator(id="coordinator-1", port=0, expect_storage=1)
        self.node = CoordinatorNode(
            self.as_("coordinator", "coordinator-1"),
            Cluster(coordinators=["127.0.0.1:1"], tls_dir=str(self.ca.out)),
            role,
            CollectorRegistry(),
            MemoryDisk(reactor, random.Random(3)),
        )
        await self.node.start()
        self.addCleanup(lambda: Deferred.fromCoroutine(self.node.stop()))

    def as_(self, role: str, node_id: str) -> Environment:
        return evolve(environment(reactor), credentials=self.ca.issue(role, node_id))

    async def ask(self, role: str, node_id: str, call: msgspec.Struct, answer: Any) -> Any:
        """Return the reply to a call with this certificate, or the code of its error."""
        client = RpcClient(
            self.as_(role, node_id), "127.0.0.1", self.node.port, roles=("coordinator",)
        )
        client.start()
        try:
            return await client.call(call, answer, 10)
        except CallFailed as error:
            return error.code
        finally:
            await client.stop()

    async def test_raft_calls_need_a_coordinator(self) -> None:
        decide = Execute(SetEnabled(1.0, "http-1", False, ""))
        for role in ("http", "storage", "admin", "lb", "smtp", "agent"):
            self.assertEqual(
                await self.ask(role, "x", GetStatus(), CoordinatorStatus), "FORBIDDEN", role
            )
            self.assertEqual(await self.ask(role, "x", decide, ClusterView), "FORBIDDEN", role)
        who = await self.ask("coordinator", "coordinator-2", GetStatus(), CoordinatorStatus)
        self.assertEqual(who.id, "coordinator-1")

    async def test_roles_that_may_change_group_and_servers(self) -> None:
        add = AddCoordinator("coordinator-2", "127.0.0.1", 1)
        for role in ("http", "storage", "lb"):
            self.assertEqual(await self.ask(role, "x", add, ClusterView), "FORBIDDEN", role)
        disable = EnableNode("http-9", False, "")
        for role, code in (("storage", "FORBIDDEN"), ("lb", "FORBIDDEN"), ("http", "NO_SUCH_NODE")):
            self.assertEqual(await self.ask(role, "x", disable, Enabled), code, role)
        self.assertEqual(await self.ask("admin", "admin", disable, Enabled), "NO_SUCH_NODE")
        view = await self.ask("lb", "lb-1", ViewCluster(), ClusterView)
        self.assertEqual([each.id for each in view.coordinators], ["coordinator-1"])

    async def test_frontends_write_no_records_and_read_only_public_ones(self) -> None:
        for name in ("public/a", "secret"):
            write = WriteRecord(name, b"value", 0)
            self.assertEqual(await self.ask("http", "x", write, RecordWritten), "FORBIDDEN")
            self.assertEqual(await self.ask("admin", "x", write, RecordWritten), RecordWritten())
        for prefix in ("", "p", "secret"):
            read = ReadRecords(prefix)
            self.assertEqual(await self.ask("http", "x", read, RecordsRead), "FORBIDDEN")
        public = await self.ask("http", "x", ReadRecords("public/"), RecordsRead)
        self.assertEqual(list(public.records), ["public/a"])

    async def test_only_balancers_receive_proxy_tokens(self) -> None:
        frontend = Identity("http", "http-1", "127.0.0.1", 7001, 1, proxy_token="secret")
        await self.ask("http", "http-1", Register(frontend, 5), Registered)
        for role, token in (("lb", "secret"), ("http", ""), ("storage", ""), ("admin", "")):
            news = await self.ask(role, "x", Subscribe(), NodesChanged)
            self.assertEqual({one.id: one.proxy_token for one in news.nodes}["http-1"], token, role)
            view = await self.ask(role, "x", ViewCluster(), ClusterView)
            self.assertEqual({one.proxy_token for one in view.nodes}, {""}, role)

    async def test_registration_needs_the_certificate_of_the_server(self) -> None:
        async def register(role: RoleName, node_id: str) -> Any:
            call = Register(Identity(role, node_id, "127.0.0.1", 7001, 1), 5)
            return await self.ask("storage", "storage-1", call, Registered)

        self.assertEqual(await register("storage", "storage-2"), "FORBIDDEN")
        self.assertEqual(await register("http", "storage-1"), "FORBIDDEN")
        self.assertIsInstance(await register("storage", "storage-1"), Registered)
