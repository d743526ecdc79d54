"""The keys of backups in a cloud with PostgreSQL."""

import os
from pathlib import Path

import msgspec
import psycopg
from twisted.internet import reactor
from twisted.trial.unittest import SynchronousTestCase, TestCase

from penncloud.deploy.agents import backup_host
from penncloud.deploy.agents.backup_host import BackupHost
from penncloud.deploy.cloud_access import write_records_key
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.config import Cluster, Store
from penncloud.platform.process import real_environment
from penncloud.services.cloud import Cloud
from penncloud.store.client.connect import connect_directory, connect_table
from tests.processes import postgres
from tests.services.backups.case import ACCESS, BUCKET, KEY, OTHER_KEY, OTHER_PREFIX, storage_on

PHASE = "servers"


class SeveralMachinesTests(TestCase):
    skip = postgres.MISSING or None

    async def setUp(self):
        cluster = Cluster(store=Store(url=postgres.shared_server().create_database()))
        self.environment = real_environment(reactor, None)
        table = connect_table(self.environment, cluster)
        directory = connect_directory(self.environment, cluster, table)
        directory.start()
        self.addCleanup(directory.stop)
        self.plans = Cloud(table, self.environment, cluster, directory=directory).backup_plans
        self.hosts = []
        for number in (1, 2):
            node = msgspec.structs.replace(storage_on(number), role="lb", id=f"lb-{number}")
            report = msgspec.json.encode({"node": node, "at": self.environment.now()})
            await table.put(b"servers", f"server/{node.id}".encode(), report)
            config = Path(self.mktemp())
            config.write_text(f'[lb]\nid = "{node.id}"\n')
            self.hosts.append(BackupHost(cluster, config=str(config)))
            await self.permission(self.hosts[-1])

    async def permission(self, host):
        async with host.confirmations(self.environment, self.plans) as confirmations:
            return await confirmations.permission()

    async def test_a_plan_from_a_file_reaches_other_machines_and_outlasts_its_record(self):
        cluster = self.hosts[0].cluster
        first, second = hosts = [BackupHost(cluster, Layout.at(self.mktemp())) for _ in range(2)]
        first.layout.create()
        async with first.confirmations(self.environment, self.plans) as kept:
            await self.plans.set("root", BUCKET, key=KEY, credentials=ACCESS, confirm=kept.confirm)
        for host in hosts:
            host.layout.create()
            write_records_key(host.layout.tls, bytes(32))
            self.assertEqual((await self.permission(host)).key(), KEY)
        await self.plans.set("frontend", OTHER_PREFIX, key=OTHER_KEY, credentials=ACCESS)
        with psycopg.connect(cluster.store.url) as connection:
            self.assertEqual(connection.execute("delete from cells where shard < 0").rowcount, 1)
        self.assertFalse((await self.permission(second)).is_target_confirmed)

    async def test_the_keys_leave_the_database_when_every_machine_has_them(self):
        for plan, key in ((BUCKET, KEY), (OTHER_PREFIX, OTHER_KEY)):
            for host, is_in_table in zip(self.hosts, (True, False), strict=True):
                async with host.confirmations(self.environment, self.plans) as kept:
                    await self.plans.set(
                        "root", plan, key=key, credentials=ACCESS, confirm=kept.confirm
                    )
                for each in self.hosts:
                    permission = await self.permission(each)
                    self.assertEqual((permission.key(), permission.credentials("")), (key, ACCESS))
                stored, _ = await self.plans.read()
                self.assertEqual((stored.has_key, all(stored.credentials)), (is_in_table,) * 2)


class DirectoryTests(SynchronousTestCase):
    if os.geteuid() != 0:
        skip = "needs root"

    def setUp(self):
        self.place = Path(self.mktemp()).absolute()
        self.place.mkdir()
        self.patch(backup_host, "WRITABLE_PLACES", (str(self.place),))
        layout = Layout.at(self.mktemp())
        layout.create()
        os.chown(layout.etc, 4321, 4321)
        self.host = BackupHost(Cluster(), layout)

    def owner_after(self, path):
        self.host.create_directory(str(path))
        return path.stat().st_uid if path.exists() else None

    def test_missing_directory_and_new_disk_go_to_the_user_of_the_servers(self):
        (self.place / "disk/lost+found").mkdir(parents=True)
        self.assertEqual([self.owner_after(self.place / x) for x in ("a/b", "disk")], [4321, 4321])

    def test_other_directories_keep_their_owner(self):
        self.assertEqual(self.owner_after(self.place), 0)
        (self.place / "used/photos").mkdir(parents=True)
        self.assertEqual(self.owner_after(self.place / "used"), 0)
        self.assertIsNone(self.owner_after(Path(self.mktemp()).absolute()))
