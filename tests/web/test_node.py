from __future__ import annotations

import tempfile
from collections.abc import Sequence
from pathlib import Path

from argon2 import PasswordHasher
from attrs import evolve
from prometheus_client import CollectorRegistry
from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import TestCase

from penncloud.lb.certificate import CertificateClient, CertificateUnavailable
from penncloud.lb.rotation import Frontends
from penncloud.platform.config import Cluster, Http
from penncloud.platform.environment import LocalServers
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.exposure import is_private
from penncloud.services.base.migrations import DataVersion
from penncloud.services.base.rights import SYSTEM
from penncloud.services.cloud import Cloud
from penncloud.services.cluster.certificates import (
    CERTIFICATE_ROW,
    CURRENT,
    MAX_STARTUP_WAIT_S,
    PublicCertificate,
)
from penncloud.services.identity.accounts import Accounts
from penncloud.services.identity.logins.published_passwords import DEMO_USERS
from penncloud.services.identity.rows import USER_INDEX_ROW, USER_ROWS
from penncloud.store.placement.tablets import TabletMap
from penncloud.web.job_metrics import JobMetrics
from penncloud.web.node import HttpNode, ensure_admin
from penncloud.web.server import Backend, SiteServer
from tests.harness.memory_directory import MemoryDirectory
from tests.harness.memory_raw_cells import MemoryRawCells
from tests.harness.memory_table import MemoryTable
from tests.services.fake_server_control import FakeServerControl
from tests.web.frontend import QUICK, environment_for

LOCAL = Cluster(coordinators=["127.0.0.1:8600"])


class FirstAdminTests(TestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.table = MemoryTable()
        self.environment = environment_for(self.clock)
        self.cloud = Cloud(self.table, self.environment, LOCAL, hasher=QUICK)
        self.accounts = self.cloud.accounts

    async def ensure(self, cluster: Cluster, config: Http) -> None:
        await ensure_admin(self.cloud, cluster, config)

    async def test_loopback_cluster_gets_the_known_password(self) -> None:
        """The default password has to be changed."""
        await self.ensure(LOCAL, Http(id="http-1"))
        account = await self.accounts.verify("admin", "password")
        assert account is not None
        self.assertTrue(account.default_password)

    async def test_public_cluster_requires_a_password(self) -> None:
        """If other machines can reach the cluster, the password has to be configured."""
        for cluster, config in (
            (Cluster(coordinators=["192.0.2.1:8600"]), Http(id="http-1")),
            (LOCAL, Http(id="http-1", host="0.0.0.0")),
            (LOCAL, Http(id="http-1", advertise="cloud.example")),
        ):
            self.assertFalse(is_private(cluster, config))
            with self.assertRaisesRegex(ConfigurationError, "admin_password"):
                await self.ensure(cluster, config)
        self.assertFalse(await self.accounts.exists("admin"))

    async def test_password_of_the_configuration(self) -> None:
        config = Http(id="http-1", host="0.0.0.0", admin_password="correct horse")
        await self.ensure(LOCAL, config)
        account = await self.accounts.verify("admin", "correct horse")
        assert account is not None
        self.assertFalse(account.default_password)

    async def test_name_of_the_configuration(self) -> None:
        """The first administrator can have another name. There is no account `admin` then."""
        await self.ensure(LOCAL, Http(id="http-1", admin_name="chair"))
        [account] = await self.accounts.administrators()
        self.assertEqual(account.name, "chair")

    async def test_configured_password_has_to_be_acceptable(self) -> None:
        with self.assertRaisesRegex(ConfigurationError, "admin_password"):
            await self.ensure(LOCAL, Http(id="http-1", admin_password="short"))

    async def test_common_password_only_where_other_machines_cannot_connect(self) -> None:
        with self.assertRaisesRegex(ConfigurationError, "most common"):
            await self.ensure(LOCAL, Http(id="http-1", host="0.0.0.0", admin_password="admin123"))
        await self.ensure(LOCAL, Http(id="http-1", admin_password="admin123"))
        self.assertIsNotNone(await self.accounts.verify("admin", "admin123"))

    async def test_common_password_replaces_the_default_on_a_local_cloud(self) -> None:
        await self.ensure(LOCAL, Http(id="http-1"))
        with self.assertRaisesRegex(ConfigurationError, "most common"):
            await self.ensure(LOCAL, Http(id="http-1", host="0.0.0.0", admin_password="admin123"))
        await self.ensure(LOCAL, Http(id="http-1", admin_password="admin123"))
        self.assertIsNotNone(await self.accounts.verify("admin", "admin123"))

    async def test_existing_admin_is_left_alone(self) -> None:
        await self.ensure(LOCAL, Http(id="http-1", admin_password="correct horse"))
        await self.ensure(LOCAL, Http(id="http-1", host="0.0.0.0"))
        self.assertIsNotNone(await self.accounts.verify("admin", "correct horse"))

    async def test_configured_password_replaces_only_the_default(self) -> None:
        await self.ensure(LOCAL, Http(id="http-1"))
        await self.ensure(LOCAL, Http(id="http-1", admin_password="correct horse"))
        await self.ensure(LOCAL, Http(id="http-1", admin_password="battery staple"))
        self.assertIsNotNone(await self.accounts.verify("admin", "correct horse"))

    async def test_replacing_the_default_is_a_revocation(self) -> None:
        await self.ensure(LOCAL, Http(id="http-1"))
        tokens = self.cloud.api_tokens
        await tokens.create("admin", "stranger", ["admin"], 1, actor="admin", requester=SYSTEM)
        await self.ensure(LOCAL, Http(id="http-1", admin_password="correct horse"))
        self.assertEqual(await tokens.all("admin"), [])

    async def test_administrator_with_another_name(self) -> None:
        """No account is added to a restored cloud whose administrator has another name."""
        await self.accounts.create("chair", "correct horse", administrator=True)
        await self.ensure(LOCAL, Http(id="http-1"))
        self.assertFalse(await self.accounts.exists("admin"))

    def test_store_is_awaited(self) -> None:
        """The account is created when the store becomes available."""
        self.table.unavailable = True
        made = Deferred.fromCoroutine(self.ensure(LOCAL, Http(id="http-1")))
        self.clock.pump([0.25, 0.5, 1.0])
        self.assertNoResult(made)
        self.table.unavailable = False
        self.clock.advance(2.0)
        self.successResultOf(made)


class _Connection:
    """Records when it is started and stopped."""

    def __init__(self, notes: list[str]) -> None:
        self._notes = notes

    def start(self) -> None:
        self._notes.append("start")

    def use_coordinators(self, addresses: Sequence[str]) -> None:
        self._notes.append("use")

    def stop(self) -> None:
        self._notes.append("stop")


class HttpNodeTests(TestCase):
    def node(
        self,
        table: MemoryTable,
        local_servers: LocalServers | None = None,
        *,
        may_be_private: bool = True,
        **options: object,
    ) -> HttpNode:
        hasher: PasswordHasher = QUICK
        role = {"id": "http-1", "port": 0, **options}
        self.notes: list[str] = []
        environment = evolve(environment_for(reactor), local_servers=local_servers)
        cluster = Cluster()
        config = Http(**role)  # type: ignore[arg-type]
        backend = Backend(
            table,
            MemoryRawCells(table, TabletMap(1, ())),
            MemoryDirectory(),
            FakeServerControl(),
            connections=[_Connection(self.notes)],
        )
        server = SiteServer(
            environment, cluster, config, backend, CollectorRegistry(), hasher=hasher
        )
        return HttpNode(
            environment,
            cluster,
            config,
            backend,
            server,
            hasher=hasher,
            may_be_private=may_be_private,
        )

    async def test_demo_users_are_marked_behind_a_trusted_proxy(self) -> None:
        for may_be_private in (True, False):
            node = self.node(MemoryTable(), may_be_private=may_be_private)
            await node.cloud.accounts.create("ada", "sample-cloud")
            await node.start()
            await node.stop()
            ada = await node.cloud.accounts.get("ada")
            assert ada is not None
            self.assertEqual(ada.default_password, not may_be_private)

    async def test_starts_although_some_accounts_and_their_list_are_damaged(self) -> None:
        table = MemoryTable()
        node = self.node(table, may_be_private=False)
        damaged, intact = DEMO_USERS[0], DEMO_USERS[-1]
        await ensure_admin(node.cloud, LOCAL, Http(id="http-1", port=0))
        for name in (damaged, intact):
            await node.cloud.accounts.create(name, "sample-cloud")
        for row in (USER_INDEX_ROW.row(), USER_ROWS.row("admin"), USER_ROWS.row(damaged)):
            for column in table.rows()[row]:
                table.damage(row, column)
        admin = dict(table.rows()[USER_ROWS.row("admin")])
        self.addCleanup(lambda: Deferred.fromCoroutine(node.stop()))
        await node.start()
        self.assertEqual(table.rows()[USER_ROWS.row("admin")], admin)
        account = await node.cloud.accounts.get(intact)
        assert account is not None
        self.assertTrue(account.default_password)

    async def test_starts_serves_and_stops(self) -> None:
        table = MemoryTable()
        node = self.node(table)
        await node.start()
        self.assertGreater(node.port, 0)
        self.assertTrue(await Accounts(table, environment_for(reactor)).exists("admin"))
        self.assertEqual(self.notes, ["start"])
        await node.stop()
        self.assertEqual(self.notes, ["start", "stop"])

    async def test_balancer_in_its_process_gets_the_certificate_before_the_frontend_serves(
        self,
    ) -> None:
        """Workers can take longer to start than the balancer keeps its clients waiting."""
        table, clock, local_servers = MemoryTable(), Clock(), LocalServers()
        certificate = PublicCertificate("https://ca.example", ["a.example"], 0, 1, "chain", "key")
        await CERTIFICATE_ROW.open(table).put(CURRENT, certificate)
        environment = evolve(environment_for(clock), local_servers=local_servers)
        client = CertificateClient(environment, Frontends(clock))
        node = self.node(table, local_servers)
        await node.start()
        too_early = Deferred.fromCoroutine(client.fetch())
        clock.advance(MAX_STARTUP_WAIT_S - 5)
        in_time = Deferred.fromCoroutine(client.fetch())
        await node.stop()
        self.failureResultOf(too_early, CertificateUnavailable)
        self.assertEqual(await in_time, certificate)
        self.failureResultOf(Deferred.fromCoroutine(client.fetch()), CertificateUnavailable)

    async def test_start_removes_the_temporary_files_of_a_killed_frontend(self) -> None:
        left = Path(self.mktemp(), "penncloud-preview-1")
        (left / "document").mkdir(parents=True)
        self.patch(tempfile, "tempdir", str(left.parent))
        node = self.node(MemoryTable())
        await node.start()
        await node.stop()
        self.assertFalse(left.exists())

    async def test_runs_jobs_and_migrates(self) -> None:
        node = self.node(MemoryTable())
        registry = CollectorRegistry()
        registry.register(JobMetrics(node.cloud.job_runner, node.cloud.environment.now))
        await node.start()
        labels = {"kind": "owner-migration", "outcome": "success"}
        while not registry.get_sample_value("penncloud_job_runs_total", labels):
            await _turn()
        await node.stop()
        migrations = node.cloud.migrations
        self.assertEqual((await migrations.version()).begun, migrations.latest)

    async def test_refuses_newer_data(self) -> None:
        table = MemoryTable()
        node = self.node(table)
        await node.cloud.migrations.advance(DataVersion(begun=1000))
        with self.assertRaisesRegex(ConfigurationError, "the data has version 1000"):
            await node.start()
        self.assertEqual(node.readiness_error(), "not started")
        await node.stop()
        self.assertEqual(list(table.rows()), [b"migrations"])

    async def test_can_be_stopped_while_it_waits_for_the_store(self) -> None:
        table = MemoryTable(unavailable=True)
        node = self.node(table)
        starting = Deferred.fromCoroutine(node.start())
        while node.readiness_error() == "not started":
            await _turn()
        await node.stop()
        await starting

    async def test_port_that_is_taken(self) -> None:
        """The error contains the port."""
        first = self.node(MemoryTable())
        await first.start()
        second = self.node(MemoryTable(), port=first.port)
        with self.assertRaisesRegex(ConfigurationError, str(first.port)):
            await second.start()
        await first.stop()
        await second.stop()


async def _turn() -> None:
    turned: Deferred[None] = Deferred()
    reactor.callLater(0, turned.callback, None)
    await turned
